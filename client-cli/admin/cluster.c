// One request, for verify perhaps several: the node answers when it has done what was asked,
// however long the others take.

#include <stdio.h>
#include <unistd.h>

#include "client-cli/admin/cluster_dots.h"
#include "client-cli/admin/cluster_options.h"
#include "client-cli/admin/cluster_presence.h"
#include "client-cli/admin/cluster_print.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "client-cli/common/confirm.h"
#include "client-cli/common/status_text.h"

// Between two questions of verify --wait.
enum { PAUSE_MS_FIRST = 50, PAUSE_MS_MAX = 1000 };

// 0: somebody says yes. Else the exit status.
static int make_sure(const struct cli *cli, const struct cluster_options *options,
                     const char *address, const char *presence)
{
    if (!options->is_dangerous) {
        return 0;
    }
    char consequence[CLUSTER_CONSEQUENCE_LENGTH];
    char text[2 * CLUSTER_CONSEQUENCE_LENGTH + CLUSTER_PRESENCE_LENGTH];
    const char *question = cluster_options_question(options, address, consequence);
    if (options->is_sure && options->request.kind != WEIR_CLUSTER_UPGRADE) {
        cli_remark(cli, "%s%s", consequence, presence);
    }
    snprintf(text, sizeof text, "%s%s %s", consequence, presence, question);
    return confirm(cli, text, options->is_sure);
}

// Asks; the answer is valid until the next question. 0 or the exit status.
static int ask(const struct cli *cli, const struct cluster_options *options, struct weir *weir,
               const struct weir_result **result_out)
{
    struct weir_cluster_action action = options->request;
    uint64_t ticket = 0;
    action.size = sizeof action;
    int err = weir_cluster(weir, &action, NULL, &ticket);
    return cli_result(cli, weir, err, ticket, result_out);
}

// Nothing is awaited meanwhile. 0 or the exit status.
static int pause_until(const struct cli *cli, struct weir *weir, struct instant until)
{
    for (;;) {
        const struct weir_notice *notice;
        int outcome = weir_wait_next(weir, clock_timeout_ms(until), &notice);
        if (outcome < 0 || outcome == WEIR_WOKEN) {
            return cli_waited(cli, weir, outcome);
        }
        if (outcome == WEIR_LATE) {
            return 0;
        }
    }
}

// The advice goes to standard error, because scripts compare the lines of the verdicts.
static void advise_on_silent(const struct cli *cli, const struct cluster_table *table)
{
    for (size_t i = 0; i < table->members_count; i++) {
        const struct weir_member *row = &table->members[i];
        if (row->verdict != WEIR_VERDICT_UNKNOWN || row->is_self || row->is_copy ||
            row->state == WEIR_MEMBER_RETIRED) {
            continue;
        }
        if (row->is_connected) {
            cli_remark(cli,
                       "actor %u is connected, but its answer did not come in time: it is frozen "
                       "or busy, or its line is slow or has just been cut. Repeat with `--wait "
                       "30s'. If it stays silent, check that node's log and its network",
                       row->actor);
        } else {
            cli_remark(cli,
                       "actor %u has no connection to this node: it is down or cut off. Start or "
                       "reconnect it. If it is gone for good, run `weir cluster retire %u'",
                       row->actor, row->actor);
        }
    }
}

static int verify(const struct cli *cli, const struct cluster_options *options, struct weir *weir,
                  struct output *output)
{
    struct instant until = instant_add(clock_now(), duration_ms((int64_t)options->wait_ms));
    int64_t pause_ms = PAUSE_MS_FIRST;
    for (bool has_said = false;; has_said = true) {
        const struct weir_result *result;
        int status = ask(cli, options, weir, &result);
        if (status != 0) {
            return status;
        }
        struct cluster_table table = {0};
        int err = cluster_table_read(&table, result);
        bool equal = err == 0 && cluster_are_equal(&table);
        if (err != 0 || equal || !options->waits || instant_reached(until, clock_now())) {
            struct weir_bytes text = result->cluster->text;
            cli_say_verbose(cli, "%.*s", (int)text.length, (const char *)text.data);
            err = err != 0                         ? err
                  : options->format == FORMAT_JSON ? cluster_print_verdicts_json(output, &table)
                                                   : cluster_print_verdicts(output, &table);
            status = output_end(output, err);
            if (status == 0) {
                advise_on_silent(cli, &table);
            }
            cluster_table_deinit(&table);
            return status != 0 || equal ? status : STATUS_NOT_EQUAL;
        }
        cluster_table_deinit(&table);
        if (!has_said) {
            cli_say_verbose(cli, "the members do not hold the same events yet; waiting");
        }
        struct instant next = instant_add(clock_now(), duration_ms(pause_ms));
        status = pause_until(cli, weir, instant_earlier(next, until));
        if (status != 0) {
            return status;
        }
        pause_ms = 2 * pause_ms < PAUSE_MS_MAX ? 2 * pause_ms : PAUSE_MS_MAX;
    }
}

static int print_done(struct output *output, const struct weir_result *result)
{
    struct weir_bytes said = result->cluster->text;
    struct weir_bytes text = said.length > 0 ? said : weir_text("done");
    return status_append_lines(&output->buffer, text);
}

static int print_answer(struct output *output, const struct cluster_options *options,
                        const struct weir_result *result)
{
    bool is_json = options->format == FORMAT_JSON;
    if (!is_json && options->request.kind != WEIR_CLUSTER_STATUS) {
        return print_done(output, result);
    }
    struct cluster_table table = {0};
    int err = cluster_table_read(&table, result);
    err = err != 0  ? err
          : is_json ? cluster_print_status_json(output, &table)
                    : cluster_print_status(output, &table);
    cluster_table_deinit(&table);
    return err;
}

static int act(const struct cli *cli, const struct cluster_options *options, struct weir *weir,
               struct output *output)
{
    const struct weir_result *result = NULL;
    bool is_status = options->request.kind == WEIR_CLUSTER_STATUS;
    if (!is_status && (cli->connection.is_verbose || isatty(STDERR_FILENO))) {
        cli_remark(cli, "%s: waiting for the members of the cluster", options->action);
    }
    int status = ask(cli, options, weir, &result);
    return status != 0 ? status : output_end(output, print_answer(output, options, result));
}

// Asks for the state of the member that `retire` or `lost` names. 0 or the exit status.
static int find_presence(const struct cli *cli, const struct cluster_options *options,
                         char out[CLUSTER_PRESENCE_LENGTH])
{
    const struct cluster_options asking = {.request = {.kind = WEIR_CLUSTER_STATUS}};
    const struct weir_result *result;
    struct weir *weir;
    int status = administrator_open_at(cli, NULL, false, &weir);
    if (status != 0) {
        return status;
    }
    status = ask(cli, &asking, weir, &result);
    struct cluster_table table = {0};
    if (status == 0 && cluster_table_read(&table, result) == 0) {
        cluster_presence_describe(&table, &options->request, out);
    }
    cluster_table_deinit(&table);
    weir_free(weir); // the answer of a person may take longer than a connection lasts
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct cluster_options options = {0};
    command_parse(&command_cluster, cli, argc, argv, &options);
    // If the first node has left or stopped, a second address would name another node.
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    const char *address = options.is_about_this_node ? addresses.list[0] : NULL;
    enum weir_cluster_kind kind = options.request.kind;
    char presence[CLUSTER_PRESENCE_LENGTH] = "";
    int status = kind == WEIR_CLUSTER_RETIRE || kind == WEIR_CLUSTER_LOST
                     ? find_presence(cli, &options, presence)
                 : kind == WEIR_CLUSTER_UPGRADE ? cluster_dots_tell(cli)
                                                : 0;
    // A missing --yes is wrong usage, whether or not a node answers.
    if (status == 0 || (!options.is_sure && !confirm_can_ask())) {
        status = make_sure(cli, &options, address, presence);
    }
    struct weir *weir;
    status = status != 0 ? status : administrator_open_at(cli, address, false, &weir);
    if (status != 0) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    status = kind == WEIR_CLUSTER_VERIFY ? verify(cli, &options, weir, &output)
                                         : act(cli, &options, weir, &output);
    output_deinit(&output);
    weir_free(weir);
    return status;
}

const struct command command_cluster = {
    .name = "cluster",
    .summary = "show the cluster; retire, leave, rescue, upgrade",
    .task = TASK_OPERATE,
    .syntax = &cluster_syntax,
    .run = run,
};
