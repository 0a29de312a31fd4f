// The comparison is that of `weir cluster verify`, which also reaches members without a link in a
// large cluster. A busy cluster is never equal, so a member that is ahead is not a problem yet: the
// node only has to reach the counters that were announced at the time of the comparison. The table
// of members has no counters for numbered events, so a barrier waits for these.

#include "client-cli/follow/freshness.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/cluster_table.h"
#include "client-cli/common/position_check.h"
#include "client-cli/common/status_text.h"
#include "proto/base/limits.h"
#include "proto/base/message.h"
#include "proto/model/events/version_vector.h"

enum { CATCH_UP_MS = 5000, PROBLEMS_NAMED_MAX = 8, PROBLEM_TEXT_SIZE = 120 };

struct comparison {
    struct version_vector announced;
    uint64_t checksum; // of the node's log
    bool may_lack_numbered;
};

static PRINTF_LIKE(2, 3) void add_problem(struct freshness_report *report, const char *format, ...)
{
    char problem[PROBLEM_TEXT_SIZE];
    va_list arguments;
    if (++report->problems > PROBLEMS_NAMED_MAX) {
        return;
    }
    va_start(arguments, format);
    message_format_list(problem, sizeof problem, format, arguments);
    va_end(arguments);
    size_t length = strlen(report->text);
    snprintf(report->text + length, sizeof report->text - length, "%s%s", length ? "; " : "",
             problem);
}

static void add_member(struct freshness_report *report, const struct weir_member *member,
                       const char *problem)
{
    struct buffer address = {0};
    bool has_address = status_append_plain(&address, member->address) == 0 && address.length > 0;
    if (has_address) {
        add_problem(report, "actor %u (%.*s) %s", member->actor, (int)address.length,
                    (const char *)address.data, problem);
    } else {
        add_problem(report, "actor %u %s", member->actor, problem);
    }
    buffer_deinit(&address);
}

// The announced counters that the node has not reached. ERR_MEMORY.
static int find_announced(const struct cluster_table *table, struct version_vector *announced)
{
    for (size_t i = 0; i < table->members_count; i++) {
        const struct weir_member *member = &table->members[i];
        bool is_sealed = member->state == WEIR_MEMBER_RETIRED && member->seal < member->claimed;
        uint64_t last = is_sealed ? member->seal : member->claimed;
        if (last > member->held && version_vector_set(announced, member->actor, last) != 0) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// The node may hold some of its events back until their causes arrive. ERR_MEMORY.
static int add_held(const struct cluster_table *table, struct version_vector *awaited)
{
    for (size_t i = 0; table->members_count > 1 && i < table->members_count; i++) {
        if (version_vector_raise(awaited, table->members[i].actor, table->members[i].held)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static void judge_members(const struct cluster_table *table, bool is_fetching,
                          struct freshness_report *report)
{
    bool is_member = false;
    for (size_t i = 0; i < table->members_count; i++) {
        const struct weir_member *member = &table->members[i];
        is_member |= member->is_self;
        if (member->is_self || member->state == WEIR_MEMBER_RETIRED) {
            continue;
        }
        if (member->verdict == WEIR_VERDICT_UNKNOWN) {
            add_member(report, member, "cannot be reached");
        } else if (member->verdict == WEIR_VERDICT_DIVERGED) {
            add_member(report, member, "has diverged from this node");
        } else if (member->verdict == WEIR_VERDICT_AHEAD && member->is_connected && !is_fetching) {
            add_member(report, member, "has events that this node does not fetch");
        }
    }
    if (!is_member) {
        add_problem(report, "this node is not a member of a cluster yet");
    }
}

static bool hides_events(const struct cluster_table *table)
{
    for (size_t i = 0; i < table->alarms_count; i++) {
        const struct weir_bytes code = table->alarms[i].code;
        if (bytes_equal(bytes_of(code.data, code.length), bytes_of_text("hidden_events"))) {
            return true;
        }
    }
    return false;
}

static bool may_lack_numbered(const struct cluster_table *table)
{
    for (size_t i = 0; table->status->leader != 0 && i < table->members_count; i++) {
        if (table->members[i].verdict == WEIR_VERDICT_AHEAD) {
            return true;
        }
    }
    return false;
}

// Replaces the report. `comparison` is zeroed, or has the result of an earlier call.
static int compare_members(const struct cli *cli, struct weir *weir,
                           struct freshness_report *report, struct comparison *comparison)
{
    const struct weir_cluster_action action = {.size = sizeof action, .kind = WEIR_CLUSTER_VERIFY};
    struct cluster_table table;
    uint64_t ticket = 0;
    *report = (struct freshness_report){0};
    version_vector_clear(&comparison->announced);
    int err = weir_cluster(weir, &action, NULL, &ticket);
    const struct weir_result *result;
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    report->is_denied = result->err == WEIR_ERR_DENIED;
    if (report->is_denied || result->err == WEIR_ERR_UNSUPPORTED) { // --read-only has no members
        return 0;
    }
    if (result->err != 0) {
        add_problem(report, "this node cannot compare itself with the others: %s", result->text);
        return 0;
    }
    if (result->cluster->actor != 0) {
        snprintf(report->cluster, sizeof report->cluster, "%s", result->cluster->cluster);
    }
    err = cluster_table_read(&table, result);
    if (err == 0) {
        uint64_t checksum = table.status->checksum;
        bool has_grown = comparison->checksum != 0 && comparison->checksum != checksum;
        err = find_announced(&table, &comparison->announced);
        judge_members(&table, comparison->announced.count > 0 || has_grown, report);
        comparison->checksum = checksum;
        comparison->may_lack_numbered = may_lack_numbered(&table);
        report->hides_events = hides_events(&table);
    }
    if (err == 0) {
        err = add_held(&table, &comparison->announced);
    }
    cluster_table_deinit(&table);
    return err != 0 ? cli_fail(err, NULL) : 0;
}

static int name_missing(const struct cli *cli, struct weir *weir,
                        const struct version_vector *announced, struct freshness_report *report)
{
    const struct weir_cluster_action action = {.size = sizeof action, .kind = WEIR_CLUSTER_STATUS};
    const struct weir_result *result;
    const struct weir_member *member;
    uint64_t ticket = 0;
    int err = weir_cluster(weir, &action, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    while ((err = weir_result_member(result, &member)) == 0) {
        if (member->held < version_vector_get(announced, member->actor)) {
            add_member(report, member, "has events that have not reached this node");
        }
    }
    return err < 0 ? cli_fail(err, NULL) : 0;
}

static int await_announced(const struct cli *cli, struct weir *weir,
                           const struct version_vector *announced, struct freshness_report *report)
{
    uint64_t ticket = 0;
    int err = position_send_wait(weir, announced, CATCH_UP_MS, false, &ticket);
    const struct weir_result *result;
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0 || result->err == 0 || result->err == WEIR_ERR_NOT_FOUND) {
        return status;
    }
    bool is_late = result->err == WEIR_ERR_TIMEOUT;
    status = name_missing(cli, weir, announced, report);
    if (is_late && report->text[0] == '\0') {
        add_problem(report, "this node holds events back until their causes have arrived");
    }
    return status;
}

// Compares again after the barrier. A member may still be ahead, but if the log has grown, the node
// does fetch.
static int await_numbered(const struct cli *cli, struct weir *weir, struct freshness_report *report,
                          struct comparison *comparison)
{
    const struct weir_request_options options = {.size = sizeof options, .never_moves = true};
    uint64_t ticket = 0;
    int err = weir_barrier(weir, &options, &ticket);
    const struct weir_result *result;
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != 0) {
        add_problem(report, "this node may lack numbered events: %s", result->text);
        return 0;
    }
    return compare_members(cli, weir, report, comparison);
}

static int examine_node(const struct cli *cli, struct weir *weir, struct freshness_report *report)
{
    struct comparison comparison = {0};
    int status = compare_members(cli, weir, report, &comparison);
    if (status == 0 && comparison.may_lack_numbered) {
        status = await_numbered(cli, weir, report, &comparison);
    }
    if (status == 0 && comparison.announced.count > 0) {
        status = await_announced(cli, weir, &comparison.announced, report);
    }
    version_vector_deinit(&comparison.announced);
    return status;
}

// --- Choosing a node ---------------------------------------------------------------------------

// Makes freshness->cli name `count` addresses, from the one at `first` on and then around.
static void use_addresses(struct freshness *freshness, size_t first, size_t count)
{
    struct connection_options *connection = &freshness->cli.connection;
    connection_addresses_rotate(&freshness->addresses, first, connection->hosts);
    connection->hosts_count = connection->addresses_count = count;
}

// A node that has founded a cluster of its own has no problems, but not the events either.
static bool is_better(const struct freshness_report *other, const struct freshness_report *best)
{
    bool is_same_cluster = !best->cluster[0] || strcmp(other->cluster, best->cluster) == 0;
    return other->cluster[0] && is_same_cluster && other->problems < best->problems;
}

// Whether the node at that address is better; then it replaces *weir.
static bool try_address(struct freshness *freshness, size_t index, bool as_administrator,
                        struct weir **weir)
{
    const struct cli *cli = &freshness->cli;
    struct freshness_report report;
    struct weir *other;
    const char *access;
    use_addresses(freshness, index, 1);
    int status = as_administrator ? administrator_open(cli, true, &access, &other)
                                  : cli_open(cli, WEIR_RECONNECT_NEVER, 0, &other);
    if (status != 0) {
        return false;
    }
    if (examine_node(cli, other, &report) != 0 || !is_better(&report, &freshness->report)) {
        weir_free(other);
        return false;
    }
    cli_say_verbose(cli, "using %s: %s", freshness->addresses.list[index], freshness->report.text);
    weir_free(*weir);
    *weir = other;
    freshness->report = report;
    return true;
}

int freshness_check(struct freshness *freshness, const struct cli *cli, bool as_administrator,
                    struct weir **weir)
{
    assert(*weir);
    freshness->cli = *cli;
    connection_options_addresses(&cli->connection, &freshness->addresses);
    size_t count = freshness->addresses.count;
    int status = examine_node(cli, *weir, &freshness->report);
    if (status != 0 || count == 1) {
        return status;
    }
    size_t chosen = connection_addresses_find(&freshness->addresses, *weir);
    for (size_t i = chosen + 1; i < count && freshness->report.problems > 0 && !*cli->signal; i++) {
        chosen = try_address(freshness, i, as_administrator, weir) ? i : chosen;
    }
    use_addresses(freshness, chosen, count);
    return *cli->signal ? cli_status_of_signal(cli) : 0;
}

int freshness_status(const struct freshness *freshness, const char *what)
{
    const struct freshness_report *report = &freshness->report;
    if (report->is_denied) {
        cli_remark(&freshness->cli,
                   "the %s has the events of this node; only with the token of an administrator "
                   "can weir check that no other member has newer ones",
                   what);
    }
    if (report->problems == 0) {
        return STATUS_OK;
    }
    cli_say("the %s has the events of this node, but newer ones may be missing: %s%s. See `weir "
            "cluster status', and run the same command again when that is solved",
            what, report->text, report->problems > PROBLEMS_NAMED_MAX ? "; and more" : "");
    return STATUS_NOT_CURRENT;
}
