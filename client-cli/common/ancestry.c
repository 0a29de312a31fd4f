// All addresses are asked, because one of them may lead to a trial restore while the original
// cluster still runs at another.

#include "client-cli/common/ancestry.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/option_parser.h"
#include "proto/model/reading/opaque_cursor.h"

enum { CONNECT_TIMEOUT_MS = 10000, PATIENCE_MS = 10000, PAUSE_MS = 100 };

// One round of questions to all addresses.
struct survey {
    struct saved_position saved;
    struct ancestry *best;
    bool has_answer;
    char rival[WEIR_UUID_TEXT_SIZE]; // a second restored cluster; or empty
    struct weir_reason failure;
};

void ancestry_deinit(struct ancestry *ancestry)
{
    free(ancestry->seals);
    buffer_deinit(&ancestry->next);
    *ancestry = (struct ancestry){0};
}

static int judge(const struct lineage *node, struct saved_position saved, struct ancestry *out)
{
    struct resumption found;
    int err = position_resume(node, saved, &out->next, &found);
    if (err != 0) {
        return cli_fail(err, NULL);
    }
    out->verdict = found.verdict;
    out->cause = found.cause;
    snprintf(out->cluster, sizeof out->cluster, "%s", node->cluster);
    snprintf(out->former, sizeof out->former, "%s", found.former ? found.former : "");
    out->seals = found.seals ? strdup(found.seals) : NULL;
    return found.seals && !out->seals ? cli_fail(ERR_MEMORY, NULL) : 0;
}

static int take_answer(struct survey *survey, const struct weir_connection *connection)
{
    struct lineage node = {.cluster = connection->cluster,
                           .is_incomplete = connection->may_lack_seals};
    for (size_t i = 0; i < connection->former_clusters_count; i++) {
        node.formers[node.formers_count++] = connection->former_clusters[i];
        node.seals[i] = connection->former_seals ? connection->former_seals[i] : NULL;
    }
    struct ancestry *best = survey->best;
    struct ancestry answer = {0};
    int status = judge(&node, survey->saved, &answer);
    if (!survey->has_answer || answer.verdict > best->verdict) {
        struct ancestry worse = *best;
        *best = answer;
        answer = worse;
    }
    if (answer.verdict >= RESUME_UNTOLD && strcmp(answer.cluster, best->cluster) != 0) {
        memcpy(survey->rival, answer.cluster, sizeof survey->rival);
    }
    survey->has_answer = true;
    ancestry_deinit(&answer);
    return status;
}

// Returns 0, also if the node does not answer, or the exit status.
static int ask_node(const struct cli *cli, const char *address, struct survey *survey)
{
    struct weir_options options = {
        .size = sizeof options,
        .addresses = &address,
        .addresses_count = 1,
        .name = "weir " WEIR_VERSION,
        .connect_timeout_ms = CONNECT_TIMEOUT_MS,
        .wake_fd = cli->wake_fd,
        .reconnect = WEIR_RECONNECT_NEVER,
    };
    char token[CONNECTION_TOKEN_SIZE];
    struct reason why;
    int err = connection_options_secure(&cli->connection, &options, token, &why);
    if (err != 0) {
        return cli_fail(err, why.text);
    }
    struct weir *weir;
    int outcome = weir_open(&options, -1, &weir, &survey->failure);
    if (outcome != 0) {
        return outcome == WEIR_WOKEN ? cli_status_of_signal(cli) : 0;
    }
    const struct weir_notice *notice;
    int status = 0;
    while (status == 0 && weir_next(weir, &notice) == 0) {
        if (notice->kind == WEIR_NOTICE_CONNECTED) {
            status = take_answer(survey, notice->connection);
        }
    }
    weir_free(weir);
    return status;
}

static int ask_all(const struct cli *cli, struct saved_position saved, struct ancestry *out)
{
    struct survey survey = {.saved = saved, .best = out};
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    for (size_t i = 0; i < addresses.count; i++) {
        int status = ask_node(cli, addresses.list[i], &survey);
        if (status != 0 || out->verdict == RESUME_GO) {
            return status;
        }
    }
    if (!survey.has_answer) {
        cli_say("%s", survey.failure.text[0] ? survey.failure.text : err_text(ERR_CONNECT));
        return STATUS_CANNOT_CONNECT;
    }
    if (survey.rival[0]) {
        cli_say("the addresses lead to two clusters that were restored from %s: %s and %s. Name "
                "the nodes of only one",
                out->former, out->cluster, survey.rival);
        return STATUS_FAILURE;
    }
    return 0;
}

int ancestry_ask(const struct cli *cli, struct saved_position saved, struct ancestry *out)
{
    uint32_t wait_ms = out->wait_ms;
    struct instant deadline =
        instant_add(clock_now(), duration_ms(wait_ms > 0 ? wait_ms : PATIENCE_MS));
    for (;;) {
        ancestry_deinit(out);
        int status = ask_all(cli, saved, out);
        if (status != 0 || out->verdict != RESUME_WAIT) {
            return status;
        }
        if (instant_reached(deadline, clock_now())) {
            return cli_fail(wait_ms > 0 ? ERR_TIMEOUT : ERR_CONNECT, out->cause);
        }
        if (poll(&(struct pollfd){.fd = cli->wake_fd, .events = POLLIN}, 1, PAUSE_MS) > 0) {
            return cli_status_of_signal(cli);
        }
    }
}

int ancestry_open(const struct cli *cli, const struct weir_options *options, int64_t timeout_ms,
                  struct saved_position saved, struct weir **weir_out, struct ancestry *out)
{
    struct cli_peer peer = {0};
    struct weir_options completed = *options;
    *weir_out = NULL;
    int status = cli_open_peer(cli, &completed, timeout_ms, weir_out, &peer);
    status = status != 0 ? status : judge(&(struct lineage){peer.cluster}, saved, out);
    if (status == 0 && out->verdict == RESUME_GO) {
        return 0;
    }
    weir_free(*weir_out);
    *weir_out = NULL;
    status = status != 0 ? status : ancestry_ask(cli, saved, out);
    if (status != 0 || out->verdict < RESUME_RESTORED_WITH_LOSS) {
        return status;
    }
    if (cli->connection.cluster && strcmp(cli->connection.cluster, out->cluster) != 0) {
        return cli_fail(ERR_FOREIGN, "the cursors are of two clusters: name the nodes of only one");
    }
    completed = *options;
    completed.cluster = out->cluster;
    return cli_open_within(cli, &completed, timeout_ms, weir_out);
}

// A trial restore claims a cursor file as well as a real one. So the messages have the former
// cursor, with which the user can set the file back.
int ancestry_accept(const struct cli *cli, const struct ancestry *ancestry, const char *label,
                    const char *cursor, enum on_loss on_loss)
{
    static const char *const ways_on[] = {
        [ON_LOSS_ADVISE_START] = "to go on, start after",
        [ON_LOSS_ADVISE_OPTION] = "--on-restore continue goes on after",
        [ON_LOSS_CONTINUE] = "going on after",
    };
    bool has_loss = ancestry->verdict == RESUME_RESTORED_WITH_LOSS;
    if (ancestry->verdict == RESUME_RESTORED) {
        cli_remark(cli, "%s: this cluster was restored from a backup of %s; going on after %s",
                   label, ancestry->former, cursor);
    } else if (has_loss && on_loss != ON_LOSS_FAIL) {
        struct buffer next = {0};
        int err = cursor_to_opaque((const char *)ancestry->next.data, ancestry->cluster, &next);
        cli_say("%s (%s in %s): %s; %s %s", label, cursor, ancestry->former, ancestry->cause,
                ways_on[on_loss], (const char *)(err == 0 ? next.data : ancestry->next.data));
        buffer_deinit(&next);
    } else if (ancestry->verdict == RESUME_FOREIGN) {
        cli_say("%s: %s, which is %s. Check the address, or %s", label, ancestry->cause,
                ancestry->cluster,
                label[0] == '-' ? "leave the option out" : "delete the file to start over here");
    } else if (ancestry->verdict != RESUME_GO) {
        cli_say("%s: %s%s", label, ancestry->cause,
                has_loss ? "; to go on, leave the option out" : "");
    }
    bool goes_on = has_loss ? on_loss == ON_LOSS_CONTINUE : ancestry->verdict >= RESUME_RESTORED;
    return goes_on ? 0 : STATUS_FAILURE;
}

int ancestry_convert_option(const struct option_parser *parser, enum cursor_use use)
{
    struct cli *cli = parser->cli;
    const struct cursor_option *option = &parser->cursors[use];
    const char **place = option->place;
    uint64_t patience_ms = parser->patience_ms;
    const struct weir_options options = {.reconnect = patience_ms > 0 ? WEIR_RECONNECT_ALWAYS
                                                                      : WEIR_RECONNECT_NEVER};
    struct ancestry ancestry = {.wait_ms = option->wait_ms};
    struct weir *weir;
    int status = ancestry_open(cli, &options, patience_ms > 0 ? (int64_t)patience_ms : -1,
                               (struct saved_position){*place}, &weir, &ancestry);
    weir_free(weir);
    if (status == 0) {
        status = ancestry_accept(cli, &ancestry, option->label, *place,
                                 use == CURSOR_START ? ON_LOSS_ADVISE_START : ON_LOSS_FAIL);
    }
    if (status == 0) {
        cli->connection.cluster =
            memcpy(cli->cursors_cluster, ancestry.cluster, sizeof ancestry.cluster);
        cli->cursors[use] = ancestry.next;
        ancestry.next = (struct buffer){0};
        *place = (const char *)cli->cursors[use].data;
    }
    ancestry_deinit(&ancestry);
    return status;
}
