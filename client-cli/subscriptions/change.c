// A dry run first counts the unfinished jobs that the change gives up. A deletion always asks. A
// new start asks only if a policy would remove these jobs, because otherwise a reset undoes it.

#include "client-cli/subscriptions/change.h"

#include <stdio.h>
#include <string.h>

#include "client-cli/common/confirm.h"
#include "client-cli/subscriptions/definition_found.h"
#include "proto/text/subscription_json.h"

enum { QUESTION_SIZE = 1024 };

struct preview {
    struct skipped_jobs jobs;
    uint64_t stale_events; // counted by the node, but the coordinator knows them to be finished
    struct reason text;
};

int change_report_refusal(const char *name, const struct weir_result *result)
{
    bool is_named = result->err == WEIR_ERR_NOT_FOUND; // by the text
    cli_say("%s%s%s", is_named ? "" : name, is_named ? "" : ": ", result->text);
    return cli_status(result->err);
}

// The node may have counted from the last checkpoint, but the lag comes from the coordinator.
static bool has_no_lag(struct weir *weir, const char *name)
{
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    return weir_subscriptions_show(weir, name, NULL, &ticket) == 0 &&
           weir_wait_result(weir, ticket, -1, &result) == 0 && result->err == 0 &&
           weir_result_subscription(result, &row) == 0 && row->lag_events == 0 &&
           !row->is_lag_unknown;
}

static int find_preview(const struct cli *cli, struct weir *weir,
                        const struct change_options *options, struct preview *preview)
{
    struct weir_change change = options->change;
    const struct weir_result *result = NULL;
    const struct weir_skipped *skipped;
    uint64_t ticket = 0;
    change.is_dry_run = true;
    int err = weir_subscriptions_change(weir, &change, &options->request, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != 0) {
        return change_report_refusal(change.name, result);
    }
    if (weir_result_skipped(result, &skipped) != 0) {
        cli_say("nothing was done: the node's answer cannot be read");
        return STATUS_FAILURE;
    }
    preview->jobs = (struct skipped_jobs){.events = skipped->events,
                                          .removed = skipped->removed,
                                          .is_at_least = skipped->is_at_least,
                                          .has_policy = skipped->has_policy,
                                          .replays_nothing = skipped->replays_nothing};
    reason_set(&preview->text, 0, "%s", result->remark ? result->remark : "");
    if (change.kind == WEIR_CHANGE_RESET && skipped->events > 0 && !skipped->is_at_least &&
        skipped->is_from_checkpoint && has_no_lag(weir, change.name)) {
        *preview = (struct preview){.stale_events = preview->jobs.events};
    }
    return *cli->signal ? cli_status_of_signal(cli) : 0;
}

static int print_preview(struct output *output, enum format format, const struct preview *preview)
{
    const char *text = preview->text.text;
    if (format != FORMAT_JSON) {
        return output_end(
            output, output_text(output, "%s\n",
                                text[0] != '\0' ? text : "no unfinished job would be skipped"));
    }
    struct json_writer to = {.out = &output->buffer};
    skipped_json_write(&to, &preview->jobs, bytes_of_text(text));
    json_write(&to, "\n");
    return output_end(output, to.err);
}

static bool may_lose_jobs(const struct skipped_jobs *jobs)
{
    return jobs->removed > 0 || (jobs->has_policy && jobs->is_at_least);
}

static int confirm_change(const struct cli *cli, const struct change_options *options,
                          const struct preview *preview)
{
    const struct skipped_jobs *jobs = &preview->jobs;
    const char *name = options->change.name;
    char question[QUESTION_SIZE];
    if (options->change.kind == WEIR_CHANGE_DELETE) {
        if (preview->text.text[0] != '\0' && !options->is_sure) {
            cli_say("%s: %s", name, preview->text.text);
        }
        snprintf(question, sizeof question,
                 "This deletes subscription \"%s\" with its position, and stops its consumers. "
                 "Continue?",
                 name);
        return confirm(cli, question, options->is_sure);
    }
    if (!may_lose_jobs(jobs)) {
        return 0;
    }
    snprintf(question, sizeof question, "For subscription \"%s\", %s. Continue?", name,
             preview->text.text);
    return confirm(cli, question, options->is_sure);
}

static int apply_change(const struct cli *cli, struct weir *weir,
                        const struct change_options *options, const struct preview *preview,
                        struct output *output)
{
    static const char *const VERBS[] = {[WEIR_CHANGE_CREATE] = "created",
                                        [WEIR_CHANGE_RESET] = "reset",
                                        [WEIR_CHANGE_DELETE] = "deleted"};
    struct weir_change checked = options->change;
    const struct weir_change *change = &checked;
    const struct weir_result *result = NULL;
    const struct weir_skipped *skipped;
    uint64_t ticket = 0;
    // Jobs may have arrived since the dry run, and nobody has confirmed their loss.
    checked.must_be_harmless =
        !options->is_sure && !may_lose_jobs(&preview->jobs) && preview->stale_events == 0;
    int err = weir_subscriptions_change(weir, change, &options->request, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != 0) {
        return change_report_refusal(change->name, result);
    }
    bool is_stale = preview->stale_events > 0 && weir_result_skipped(result, &skipped) == 0 &&
                    skipped->events == preview->stale_events;
    if (result->remark && !is_stale) {
        cli_say("%s: %s", change->name, result->remark);
    } else if (preview->jobs.replays_nothing) {
        // The node takes a confirmed reset to a cursor for a move by the bookmark's owner.
        cli_say("%s: %s", change->name, preview->text.text);
    }
    if (options->format == FORMAT_JSON) {
        return STATUS_OK;
    }
    return output_end(output, output_text(output, "%s %s\n", VERBS[change->kind], change->name));
}

static int apply_tuning(const struct cli *cli, struct weir *weir,
                        const struct change_options *options)
{
    const struct weir_definition *given = options->change.definition;
    const struct weir_tuning tuning = {
        .size = sizeof tuning,
        .concurrency = given->concurrency,
        .attempts = given->attempts,
        .ack_wait_ms = given->ack_wait_ms,
        .retry_delay_ms = given->retry_delay_ms,
        .retry_delay_max_ms = given->retry_delay_max_ms,
        .pause = options->pacing.pause,
        .rate_events = options->pacing.rate_events,
        .rate_period_ms = options->pacing.rate_period_ms,
    };
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    int err =
        weir_subscriptions_set(weir, options->change.name, &tuning, &options->request, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status == 0 && result->err == 0 && result->remark) {
        cli_say("%s: %s", options->change.name, result->remark);
    }
    if (status != 0 || result->err == 0) {
        return status;
    }
    return change_report_refusal(options->change.name, result);
}

// A definition has no rate, so `create --rate' takes a second request.
static int apply_rate(const struct cli *cli, struct weir *weir,
                      const struct change_options *options)
{
    const struct weir_definition unchanged = {0};
    struct change_options only_rate = *options;
    only_rate.change.definition = &unchanged;
    int status = apply_tuning(cli, weir, &only_rate);
    if (status != 0) {
        cli_say("the subscription exists, but may have no rate limit: run `weir subscriptions set "
                "%s --rate'",
                options->change.name);
    }
    return status;
}

// The subscription may have existed already, or have taken the rule from its start cursor.
static void warn_of_dots(struct weir *weir, const char *name)
{
    const struct weir_subscription_row *row;
    if (weir_get_dots(weir) == WEIR_DOTS_MATCH &&
        definition_find_row(NULL, weir, name, &row) == 0 && row && row->skips_leading_dots) {
        cli_say("%s: it skips leading dots, as in /files/.env. The manual's page \"Upgrading\" "
                "says how to change that without losing jobs",
                name);
    }
}

static int run_connected(const struct cli *cli, struct weir *weir,
                         const struct change_options *options, struct output *output)
{
    struct preview preview = {0};
    int status = find_preview(cli, weir, options, &preview);
    if (status != 0) {
        return status;
    }
    if (options->change.is_dry_run) {
        return print_preview(output, options->format, &preview);
    }
    status = confirm_change(cli, options, &preview);
    if (status == 0) {
        status = apply_change(cli, weir, options, &preview, output);
    }
    bool has_rate = options->pacing.rate_events != 0 && options->pacing.rate_events != WEIR_NO_RATE;
    return status == 0 && has_rate ? apply_rate(cli, weir, options) : status;
}

int change_run(const struct cli *cli, const struct change_options *options)
{
    const struct weir_change *change = &options->change;
    if (change->kind == WEIR_CHANGE_DELETE && !change->is_dry_run && !options->is_sure &&
        !confirm_can_ask()) {
        return confirm_change(cli, options, &(struct preview){0}); // refuses without a node
    }
    struct weir *weir = NULL;
    struct weir_options client = {.reconnect = WEIR_RECONNECT_NEVER};
    int status = definition_open_node(cli, &client, options->change.name, &weir, NULL);
    if (status != 0) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    status = run_connected(cli, weir, options, &output);
    if (change->kind == WEIR_CHANGE_CREATE && !*cli->signal) {
        warn_of_dots(weir, change->name);
    }
    output_deinit(&output);
    weir_free(weir);
    return status;
}

int change_run_set(const struct cli *cli, const struct change_options *options)
{
    struct weir *weir = NULL;
    struct weir_options client = {.reconnect = WEIR_RECONNECT_NEVER};
    int status = definition_open_node(cli, &client, options->change.name, &weir, NULL);
    if (status != 0) {
        return status;
    }
    status = apply_tuning(cli, weir, options);
    weir_free(weir);
    if (status != 0 || options->format == FORMAT_JSON) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    const char *done = options->pacing.pause == WEIR_PAUSE    ? "paused"
                       : options->pacing.pause == WEIR_RESUME ? "resumed"
                                                              : "changed";
    status = output_end(&output, output_text(&output, "%s %s\n", done, options->change.name));
    output_deinit(&output);
    return status;
}
