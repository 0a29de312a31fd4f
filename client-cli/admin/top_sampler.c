// One node tells the members, their alarms and the followers. Only a member itself knows its
// traffic, so each has a connection of its own. Rates are measured by the member's uptime, and so
// do not depend on how long the answers take.

#include "client-cli/admin/top_sampler.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/admin/cluster_print.h"
#include "client-cli/admin/follower_list.h"
#include "client-cli/admin/screen.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/cell.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"

enum { MEMBER_WAIT_MS = 2000, NODE_WAIT_MS = 5000, RETRY_AFTER_WAITS = 5 };

// Each value may be CELL_UNKNOWN.
struct reading {
    uint64_t uptime_ms;
    uint64_t received;
    uint64_t sent;
    uint64_t events;
    uint64_t disk_free_bytes;
};

static const struct reading NO_READING = {CELL_UNKNOWN, CELL_UNKNOWN, CELL_UNKNOWN, CELL_UNKNOWN,
                                          CELL_UNKNOWN};

struct probe {
    uint16_t actor;
    struct weir *weir; // NULL while it is not connected
    struct instant retry_at;
    struct reason problem; // of the last attempt, or empty
    struct reading reading;
};

struct top_sampler {
    const struct cli *cli;
    struct weir *weir;                    // NULL while it is not connected
    char socket[CONNECTION_ADDRESS_SIZE]; // if the first connection ended up at one
    char cluster[WEIR_UUID_TEXT_SIZE];    // as the node has last told it
    struct probe *probes;
    size_t probes_count;
};

int top_sampler_open(const struct cli *cli, struct top_sampler **sampler_out)
{
    struct top_sampler *sampler = calloc(1, sizeof *sampler);
    if (!sampler) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    sampler->cli = cli;
    int status = administrator_open_at(cli, NULL, false, &sampler->weir);
    if (status != 0) {
        free(sampler);
        return status;
    }
    const char *address = weir_address(sampler->weir);
    snprintf(sampler->socket, sizeof sampler->socket, "%s", address[0] == '/' ? address : "");
    *sampler_out = sampler;
    return 0;
}

void top_sampler_close(struct top_sampler *sampler)
{
    for (size_t i = 0; i < sampler->probes_count; i++) {
        weir_free(sampler->probes[i].weir);
    }
    weir_free(sampler->weir);
    free(sampler->probes);
    free(sampler);
}

static void drop_client(struct weir **weir)
{
    weir_free(*weir);
    *weir = NULL;
}

// Connects to the address, or if that is empty, to any node that the user has named.
static int connect_to(const struct top_sampler *sampler, const char *address,
                      struct weir **weir_out, struct reason *reason)
{
    const struct connection_options *connection = &sampler->cli->connection;
    struct connection_addresses named;
    connection_options_addresses(connection, &named);
    struct weir_options options = {
        .size = sizeof options,
        .addresses = address[0] ? &address : named.list,
        .addresses_count = address[0] ? 1 : named.count,
        .begins_with_first = true,
        .name = "weir top",
        .cluster = sampler->cluster[0] ? sampler->cluster : connection->cluster,
        .connect_timeout_ms = MEMBER_WAIT_MS,
        .wake_fd = sampler->cli->wake_fd,
        .reconnect = WEIR_RECONNECT_NEVER,
        .only_administers = true,
    };
    char token[CONNECTION_TOKEN_SIZE];
    struct weir_reason why = {0};
    int outcome = connection_options_secure(connection, &options, token, reason);
    if (outcome != 0) {
        return outcome;
    }
    outcome = weir_open(&options, -1, weir_out, &why);
    if (outcome == 0) {
        connection_options_follow_token(connection, *weir_out);
    }
    return outcome < 0 ? reason_set(reason, outcome, "%s", why.text) : outcome;
}

// Waits for a request, whose call has returned `err` and the ticket.
static int wait_for(struct weir *weir, int err, uint64_t ticket, int timeout_ms,
                    const struct weir_result **result_out, struct reason *reason)
{
    int outcome = err != 0 ? err : weir_wait_result(weir, ticket, timeout_ms, result_out);
    if (outcome == WEIR_LATE) {
        return reason_set(reason, ERR_TIMEOUT, "%s does not answer", weir_address(weir));
    }
    if (outcome == 0 && (*result_out)->err != 0) {
        return reason_set(reason, (*result_out)->err, "%s", (*result_out)->text);
    }
    return outcome < 0 ? reason_set(reason, outcome, "%s", weir_reason_text(weir)) : outcome;
}

// NULL without memory.
static struct probe *probe_of(struct top_sampler *sampler, uint16_t actor)
{
    for (size_t i = 0; i < sampler->probes_count; i++) {
        if (sampler->probes[i].actor == actor) {
            return &sampler->probes[i];
        }
    }
    struct probe *probes = reallocarray(sampler->probes, sampler->probes_count + 1, sizeof *probes);
    if (!probes) {
        return NULL;
    }
    sampler->probes = probes;
    probes[sampler->probes_count] = (struct probe){.actor = actor, .reading = NO_READING};
    return &probes[sampler->probes_count++];
}

static int probe_read(struct probe *probe, const struct weir_member *member)
{
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    int err = weir_status(probe->weir, NULL, &ticket);
    int outcome = wait_for(probe->weir, err, ticket, MEMBER_WAIT_MS, &result, &probe->problem);
    if (outcome != 0) {
        return outcome;
    }
    assert(result);
    const struct weir_node_status *status = result->status;
    if (strcmp(status->node, member->node) != 0) {
        return reason_set(&probe->problem, ERR_FOREIGN, "from here, its address is another node's");
    }
    if (status->memory_bytes == 0) {
        return reason_set(&probe->problem, ERR_DENIED, "its numbers need a token with --monitor");
    }
    probe->reading = (struct reading){
        .uptime_ms = status->uptime_ms,
        .received = status->has_traffic ? status->events_received : CELL_UNKNOWN,
        .sent = status->has_traffic ? status->events_sent : CELL_UNKNOWN,
        .events = status->events,
        .disk_free_bytes = status->disk_free_bytes,
    };
    return 0;
}

// A member that has kept the page waiting is left alone for some times as long. A refusal is not
// repeated at once either, because the member may log it.
static void probe_update(struct probe *probe, const struct top_sampler *sampler,
                         const struct weir_member *member)
{
    const struct instant began = clock_now();
    if (!instant_reached(probe->retry_at, began)) {
        return;
    }
    const struct weir_bytes text =
        member->is_self ? weir_text(weir_address(sampler->weir)) : member->address;
    char address[CONNECTION_ADDRESS_SIZE];
    snprintf(address, sizeof address, "%.*s", (int)text.length, (const char *)text.data);
    probe->problem.text[0] = '\0';
    int outcome = probe->weir ? 0 : connect_to(sampler, address, &probe->weir, &probe->problem);
    if (outcome == 0) {
        outcome = probe_read(probe, member);
    }
    if (outcome != 0) {
        const struct instant now = clock_now();
        int64_t waited_ns =
            outcome == ERR_DENIED ? duration_ms(NODE_WAIT_MS).ns : now.ns - began.ns;
        probe->retry_at.ns = now.ns + RETRY_AFTER_WAITS * waited_ns;
        probe->reading = NO_READING;
        drop_client(&probe->weir);
    }
}

// A restart ends the connection, so both totals are of one run.
static struct cell cell_of_rate(uint64_t before, uint64_t after, uint64_t ms)
{
    bool is_known = before <= after && after != CELL_UNKNOWN && ms > 0;
    return cell_of_count(is_known ? ((after - before) * 1000 + ms - 1) / ms : CELL_UNKNOWN, false);
}

static const char *state_of(const struct weir_member *member, const struct probe *probe,
                            uint16_t leader)
{
    if (!member->is_self && !member->is_connected) {
        return probe->weir ? "no link" : "missing";
    }
    if (member->state != WEIR_MEMBER_ACTIVE) {
        return member->state == WEIR_MEMBER_JOINING ? "joining" : "leaving";
    }
    return member->actor == leader ? "leader" : "up";
}

static int print_member(struct top_sampler *sampler, const struct weir_member *member,
                        uint16_t leader, struct output *page)
{
    struct probe *probe = probe_of(sampler, member->actor);
    if (!probe) {
        return ERR_MEMORY;
    }
    if (member->state == WEIR_MEMBER_RETIRED && !member->is_self) {
        drop_client(&probe->weir);
        return 0;
    }
    const struct reading before = probe->reading;
    probe_update(probe, sampler, member);
    const struct reading *now = &probe->reading;
    const uint64_t ms = now->uptime_ms - before.uptime_ms;
    bool is_missing = !member->is_self && !member->is_connected && !probe->weir;
    bool is_unwell = is_missing || member->alarms.length > 0;
    if (output_text(
            page, "%c%3u  %s%-7s%s %8s %8s %11s %11s  ", member->is_self ? '*' : ' ', member->actor,
            is_unwell ? output_paint(page, PAINT_ALARM) : "", state_of(member, probe, leader),
            output_paint(page, PAINT_NONE), cell_of_rate(before.received, now->received, ms).text,
            cell_of_rate(before.sent, now->sent, ms).text, cell_of_count(now->events, false).text,
            cell_of_bytes(now->disk_free_bytes).text) != 0 ||
        status_append_plain(&page->buffer, member->address) != 0 || output_text(page, "\n") != 0 ||
        screen_print_note(page, bytes_of_text(probe->problem.text)) != 0) {
        return ERR_MEMORY;
    }
    return screen_print_note(page, bytes_from(member->alarms));
}

// Prints nothing if `why` is empty.
static int print_warning(struct output *page, const char *title, struct bytes why)
{
    if (why.length > 0 && output_text(page, "%s%s%s\n", output_paint(page, PAINT_ALARM), title,
                                      output_paint(page, PAINT_NONE)) != 0) {
        return ERR_MEMORY;
    }
    return screen_print_note(page, why);
}

static int print_cluster(struct top_sampler *sampler, const struct cluster_table *table,
                         struct output *page)
{
    const struct weir_cluster_status *status = table->status;
    if (status->actor != 0) { // a node that has not joined yet may get another cluster
        snprintf(sampler->cluster, sizeof sampler->cluster, "%s", status->cluster);
    }
    if (status_append_labelled(&page->buffer, "Cluster: ", status->cluster_name) != 0 ||
        output_text(page, ", as node %u sees it\n", status->actor) != 0 ||
        print_warning(page, "This node refuses events", bytes_from(status->why_not)) != 0 ||
        print_warning(page, "Numbered produces fail", bytes_from(status->why_no_leader)) != 0) {
        return ERR_MEMORY;
    }
    int err = output_text(page, "%sNODE  %-7s %8s %8s %11s %11s  ADDRESS%s\n",
                          output_paint(page, PAINT_HEAD), "STATE", "IN/S", "OUT/S", "EVENTS",
                          "DISK FREE", output_paint(page, PAINT_NONE));
    for (size_t i = 0; err == 0 && i < table->members_count; i++) {
        err = print_member(sampler, &table->members[i], status->leader, page);
    }
    return err;
}

static int with_reason(int err, struct reason *reason)
{
    return err == 0 ? 0 : reason_set(reason, err, "%s", err_text(err));
}

static int take_nodes(struct top_sampler *sampler, struct output *page, struct reason *reason)
{
    const struct weir_cluster_action action = {.size = sizeof action, .kind = WEIR_CLUSTER_STATUS};
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    int err = weir_cluster(sampler->weir, &action, NULL, &ticket);
    int outcome = wait_for(sampler->weir, err, ticket, NODE_WAIT_MS, &result, reason);
    if (outcome != 0) {
        return outcome;
    }
    struct cluster_table table;
    err = cluster_table_read(&table, result);
    if (err == 0) {
        err = print_cluster(sampler, &table, page);
    }
    cluster_table_deinit(&table);
    return with_reason(err, reason);
}

static int print_followers(const struct follower_list *list, struct output *page)
{
    int err = output_text(page, "\nFollowers: %zu, %s%zu stalled%s\n", list->count,
                          list->stalled_count > 0 ? output_paint(page, PAINT_ALARM) : "",
                          list->stalled_count, output_paint(page, PAINT_NONE));
    return err != 0 || list->count == 0 ? err : follower_list_print(list, page);
}

static int take_followers(struct top_sampler *sampler, struct output *page, struct reason *reason)
{
    struct follower_list list = {0};
    int outcome = follower_list_load(&list, sampler->weir, reason);
    if (outcome == 0) {
        outcome = with_reason(print_followers(&list, page), reason);
    } else if (outcome == ERR_UNSUPPORTED || outcome == ERR_BUSY || outcome == ERR_DENIED) {
        drop_client(&sampler->weir); // drops the other requests of the list
        int err = print_warning(page, "\nFollowers: unknown", bytes_of_text(reason->text));
        outcome = with_reason(err, reason);
    }
    follower_list_deinit(&list);
    return outcome;
}

int top_sampler_take(struct top_sampler *sampler, struct output *page, struct reason *reason)
{
    buffer_clear(&page->buffer);
    int outcome = sampler->weir ? 0 : connect_to(sampler, sampler->socket, &sampler->weir, reason);
    if (outcome == 0) {
        outcome = take_nodes(sampler, page, reason);
    }
    if (outcome == 0) {
        outcome = take_followers(sampler, page, reason);
    }
    if (outcome != 0) {
        drop_client(&sampler->weir);
    }
    return outcome;
}
