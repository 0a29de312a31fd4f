// Page by page, printed as it comes: there may be millions.

#include <inttypes.h>

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/pattern_hint.h"
#include "client-cli/common/print_event.h"
#include "client-cli/common/read_options.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/calendar.h"
#include "proto/text/json.h"

struct options {
    enum format format;
    const char *pattern;
    struct read_options read;
};

static void set_pattern(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->pattern = option_pattern(text, parser);
}

static const struct syntax namespaces_syntax = {
    .uses = {{&report_option_set, offsetof(struct options, format)},
             {&after_option_set, offsetof(struct options, read.after)},
             {&read_option_set, offsetof(struct options, read)}},
    .operand = set_pattern,
    .surplus = ": namespaces takes one pattern",
    .usage = "[PATTERN]",
    .notes = "A namespace with numbered events also shows its version: its last number. Counts "
             "that may still include removed events are marked \"at most\".",
    .examples = {"weir namespaces", "weir namespaces '/food/**'",
                 "weir namespaces -o json | jq -r .namespace"},
};

static int print_header(struct output *output)
{
    return output_text(output, "%12s %15s  %-24s  %s\n", "EVENTS", "BYTES", "LAST", "NAMESPACE");
}

static int print_row_human(struct output *output, const struct weir_namespace *row)
{
    char last[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(row->last_timestamp_ms, last);
    int err =
        output_text(output, "%12" PRIu64 " %15" PRIu64 "  %s  ", row->events, row->bytes, last);
    err = err != 0 ? err : status_append_plain(&output->buffer, row->name);
    if (err == 0 && row->version > 0) { // after the name, so that scripts keep their columns
        err = output_text(output, "  (version %" PRIu64 ")", row->version);
    }
    if (err == 0 && row->is_at_most) {
        err = output_text(output, "  (at most)");
    }
    return err != 0 ? err : output_text(output, "\n");
}

static int print_row_json(struct output *output, const struct weir_namespace *row)
{
    char first_id[WEIR_ID_TEXT_SIZE];
    char last_id[WEIR_ID_TEXT_SIZE];
    char first[TIMESTAMP_TEXT_LENGTH + 1];
    char last[TIMESTAMP_TEXT_LENGTH + 1];
    weir_id_format(row->first, first_id);
    weir_id_format(row->last, last_id);
    timestamp_format(row->first_timestamp_ms, first);
    timestamp_format(row->last_timestamp_ms, last);
    int err = json_append(&output->buffer, "{\"namespace\":");
    err = err != 0 ? err : json_append_string(&output->buffer, bytes_from(row->name));
    if (err == 0 && row->version > 0) {
        err = output_text(output, ",\"version\":%" PRIu64, row->version);
    }
    if (err == 0 && row->is_at_most) {
        err = output_text(output, ",\"at_most\":true");
    }
    return err != 0 ? err
                    : output_text(output,
                                  ",\"events\":%" PRIu64 ",\"bytes\":%" PRIu64
                                  ",\"first\":{\"id\":\"%s\",\"timestamp\":\"%s\"}"
                                  ",\"last\":{\"id\":\"%s\",\"timestamp\":\"%s\"}}\n",
                                  row->events, row->bytes, first_id, first, last_id, last);
}

// Prints a page and keeps its last name. ERR_*, or a positive outcome of flushing.
static int print_page(const struct options *options, struct output *output,
                      const struct weir_result *page, struct buffer *last_name)
{
    const struct weir_namespace *row;
    int outcome;
    while ((outcome = weir_result_namespace(page, &row)) == 0) {
        int err = weir_is_text(row->name) ? 0 : ERR_INVALID;
        if (err == 0) {
            err = options->format == FORMAT_JSON ? print_row_json(output, row)
                                                 : print_row_human(output, row);
        }
        buffer_clear(last_name);
        err = err != 0 ? err : buffer_append(last_name, bytes_from(row->name));
        if (err != 0) {
            cli_say("%s", err_text(err));
            return err;
        }
    }
    if (outcome < 0) {
        cli_say("%s", err_text(outcome));
        return outcome;
    }
    return output_flush(output);
}

static int list(const struct cli *cli, const struct options *options, struct weir *weir,
                struct output *output)
{
    const struct weir_request_options request = after_options_request(&options->read.after);
    struct buffer last_name = {0};
    int status = STATUS_OK;
    bool has_more = true;
    if (options->format == FORMAT_HUMAN && print_header(output) != 0) {
        return STATUS_FAILURE;
    }
    while (status == STATUS_OK && has_more) {
        const struct weir_result *page;
        uint64_t ticket = 0;
        int err = weir_namespaces(weir, options->pattern, bytes_to(buffer_bytes(&last_name)), 0,
                                  &request, &ticket);
        status = cli_result(cli, weir, err, ticket, &page);
        if (status != STATUS_OK) {
            break;
        }
        has_more = page->has_more;
        int outcome = print_page(options, output, page, &last_name);
        if (outcome != 0) {
            status = outcome == OUTPUT_CLOSED        ? STATUS_OK
                     : outcome == OUTPUT_INTERRUPTED ? cli_status_of_signal(cli)
                                                     : STATUS_FAILURE;
            has_more = false;
        }
    }
    if (status == STATUS_OK && options->pattern && last_name.length == 0) {
        pattern_hint(cli, &options->pattern, 1);
    }
    buffer_deinit(&last_name);
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_namespaces, cli, argc, argv, &options);
    struct weir *weir;
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    status = read_options_await(&options.read, cli, weir);
    if (status == 0) {
        status = list(cli, &options, weir, &output);
    }
    read_options_deinit(&options.read);
    output_deinit(&output);
    weir_free(weir);
    return status;
}

const struct command command_namespaces = {
    .name = "namespaces",
    .summary = "list namespaces, with their size and latest event",
    .task = TASK_READ,
    .syntax = &namespaces_syntax,
    .run = run,
};
