// The node does the work, so the command only sends the ids, in as many requests as they need.

#include "client-cli/subscriptions/unpark.h"

#include <inttypes.h>

#include "client-cli/common/administrator.h"

static int ask_for_part(const struct cli *cli, struct weir *weir,
                        const struct unpark_options *options, const struct weir_id *ids,
                        size_t count, uint64_t *events, bool *lacks_some)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = (options->is_discard ? weir_subscriptions_discard : weir_subscriptions_retry)(
        weir, options->name, ids, count, &options->request, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    const struct weir_bytes remark = result->removed->text;
    if (remark.length > 0) {
        cli_say("%.*s", (int)remark.length, (const char *)remark.data);
    }
    *lacks_some |= count > 0 && remark.length > 0; // with ids, a node has no other remark
    *events += result->removed->events;
    return 0;
}

static int print_summary(const struct cli *cli, const struct unpark_options *options,
                         uint64_t events)
{
    const char *verb = options->is_discard ? "discarded" : "retried";
    struct output output;
    output_init(&output, cli->signal);
    int err = options->format == FORMAT_JSON
                  ? output_text(&output, "{\"%s\":%" PRIu64 "}\n", verb, events)
                  : output_text(&output, "%s %" PRIu64 " event%s\n", verb, events,
                                events == 1 ? "" : "s");
    int status = output_end(&output, err);
    output_deinit(&output);
    return status;
}

int unpark_run(const struct cli *cli, const struct unpark_options *options)
{
    const struct weir_id *ids = (const void *)options->ids.data;
    const size_t count = options->ids.length / sizeof *ids;
    struct weir *weir = NULL;
    const char *access;
    uint64_t events = 0;
    bool lacks_some = false;
    int status = administrator_open(cli, true, &access, &weir);
    if (status == 0 && count == 0) {
        status = ask_for_part(cli, weir, options, NULL, 0, &events, &lacks_some);
    }
    for (size_t at = 0; status == 0 && at < count; at += WEIR_PARKED_IDS_MAX) {
        size_t part = count - at < WEIR_PARKED_IDS_MAX ? count - at : WEIR_PARKED_IDS_MAX;
        status = ask_for_part(cli, weir, options, ids + at, part, &events, &lacks_some);
    }
    weir_free(weir);
    if (status == 0 || events > 0) {
        int ended = print_summary(cli, options, events);
        status = status != 0 ? status : ended;
    }
    return status == 0 && lacks_some ? cli_status(WEIR_ERR_NOT_FOUND) : status;
}
