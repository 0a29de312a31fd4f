// `weir followers`: one list of everything that follows the log.

#include "client-cli/admin/follower_list.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/views.h"
#include "proto/text/follower_json.h"

struct options {
    enum format format;
    bool is_check;
};

static const struct option_row rows[] = {
    {"check", 0, NULL, NULL, "Exit with 1 if a follower is stalled; with 5 if there is no follower",
     AS_FLAG(struct options, is_check), .is_usual = true},
    {0},
};

static const struct syntax followers_syntax = {
    .options = {rows},
    .uses = {{&report_option_set, offsetof(struct options, format)}},
    .surplus = ": this command lists all followers",
    .description = "List the workers, links, archives, backups and processors that follow the log.",
    .notes = "Stalled followers come first. They are stuck or failing (a line below says why), "
             "silent, or "
             "far behind. LAG counts the events that wait, and LAG TIME is the age of the oldest. "
             "HEARD is the time since the follower's last sign of life. A count with + is a lower "
             "bound, and - is unknown. A token without --monitor sees only the followers whose "
             "events it may consume.\n\n"
             "`weir subscriptions delete NAME' forgets a follower that has ended for good.",
    .examples = {"weir followers", "weir followers --check",
                 "weir followers -o json | jq 'select(.parked > 0)'"},
};

static int print_json(const struct follower_list *list, struct output *output)
{
    struct json_writer to = {.out = &output->buffer};
    for (size_t i = 0; i < list->count; i++) {
        const struct weir_follower *from = list->rows[i];
        const struct follower_row row = {
            .name = bytes_from(from->name),
            .kind = bytes_from(from->kind),
            .state = bytes_from(from->state),
            .reason = bytes_from(from->reason),
            .lag_events = from->lag_events,
            .lag_ms = from->lag_ms,
            .heard_ago_ms = from->heard_ago_ms,
            .parked = from->parked,
            .skipped = from->skipped,
            .consumers = from->consumers,
            .report_every_ms = from->report_every_ms,
            .is_stalled = from->is_stalled,
            .is_lag_partial = from->is_lag_partial,
            .is_parked_partial = from->is_parked_partial,
        };
        follower_json_write(&to, &row);
        json_write(&to, "\n");
    }
    return to.err;
}

static int print_list(const struct cli *cli, const struct follower_list *list, enum format format)
{
    struct output output;
    output_init(&output, cli->signal);
    int status = output_end(&output, format == FORMAT_JSON ? print_json(list, &output)
                                                           : follower_list_print(list, &output));
    output_deinit(&output);
    return status;
}

// An empty list fails, or a check with the wrong token would pass for ever.
static int check_list(const struct follower_list *list)
{
    if (list->count == 0) {
        cli_say("there is no follower, or the token may not see any");
        return STATUS_NOT_FOUND;
    }
    if (list->stalled_count > 0) {
        cli_say("stalled followers: %zu of %zu", list->stalled_count, list->count);
        return STATUS_FAILURE;
    }
    return STATUS_OK;
}

// A node that is cut off judges the followers by old events. A client at the node's socket stays
// there, because it has no token for the other nodes. Returns the exit status.
static int open_best_node(const struct cli *cli, struct weir **weir_out)
{
    struct weir *weir;
    int status = administrator_open_at(cli, NULL, false, &weir);
    if (status != 0) {
        return status;
    }
    int outcome = weir_wait_best_node(weir, -1);
    if (outcome != 0) {
        status = cli_waited(cli, weir, outcome);
        weir_free(weir);
        return status;
    }
    struct weir_reason why;
    if (weir_is_cut_off(weir, &why)) {
        cli_say("the list may be outdated: %s. See `weir cluster status'", why.text);
    }
    *weir_out = weir;
    return 0;
}

static int run_followers(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_followers, cli, argc, argv, &options);
    struct weir *weir = NULL;
    int status = open_best_node(cli, &weir);
    if (status != 0) {
        return status;
    }
    struct follower_list list = {0};
    struct reason reason;
    int outcome = follower_list_load(&list, weir, &reason);
    weir_free(weir);
    if (outcome != 0) {
        status = cli_end_wait(cli, outcome, reason.text);
    } else {
        status = print_list(cli, &list, options.format);
    }
    if (status == 0 && options.is_check) {
        status = check_list(&list);
    }
    follower_list_deinit(&list);
    return status;
}

const struct command command_followers = {
    .name = "followers",
    .summary = "list workers, links, archives, backups and processors",
    .task = TASK_OPERATE,
    .syntax = &followers_syntax,
    .run = run_followers,
};
