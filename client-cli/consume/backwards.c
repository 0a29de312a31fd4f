// The version is read first. Every page then waits for the cursor of that answer, so a node that
// takes over cannot leave numbers out. The native protocol carries only a page's events, so the
// rest of the page is worked out here, as the node does for its own front ends.

#include "client-cli/consume/backwards.h"

#include <stdlib.h>

#include "client-cli/common/read_start.h"
#include "proto/model/numbered/number_page.h"

enum { PAGE_EVENTS_FIRST = 64, PAGE_EVENTS_MAX = 8192 };

struct backwards {
    const struct cli *cli;
    const struct backwards_options *options;
    struct weir *weir;
    struct output output;
    struct weir_event *events; // room for PAGE_EVENTS_MAX; views of the current page
    uint64_t version;
    struct request_page request; // the numbers of the next page
    bool has_pages;
    uint64_t left;   // events until the limit
    bool has_failed; // at a gap, with --on-gone fail
};

static int find_first(struct backwards *backwards)
{
    const struct backwards_options *options = backwards->options;
    const struct weir_request_options request = after_options_request(&options->read->after);
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_namespace_version(backwards->weir, options->name, NULL, &request, &ticket);
    int status = cli_result(backwards->cli, backwards->weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    uint64_t version = backwards->version = result->version;
    backwards->request = (struct request_page){
        .last = options->from > 0 && options->from < version ? options->from : version,
        .events_max =
            backwards->left < PAGE_EVENTS_FIRST ? (uint32_t)backwards->left : PAGE_EVENTS_FIRST,
    };
    backwards->has_pages = version > 0;
    return read_options_raise(options->read, result);
}

// Keeps the events of the result, and describes their page.
static int take_page(struct backwards *backwards, const struct weir_result *result,
                     struct number_page *page_out, uint32_t *count_out)
{
    const struct request_page *request = &backwards->request;
    const struct weir_event *event;
    uint32_t count = 0;
    size_t bytes = 0;
    int outcome;
    while ((outcome = weir_result_event(result, &event)) == 0) {
        if (count == request->events_max || event->number == 0 || event->number > request->last) {
            return ERR_CORRUPT;
        }
        backwards->events[count++] = *event;
        bytes += event->data.length;
    }
    *page_out =
        number_page_of(request, backwards->version, backwards->events[0].number, count, bytes);
    *count_out = count;
    return outcome == WEIR_NOTHING ? 0 : outcome;
}

// Returns whether to go on.
static bool pass_gap(struct backwards *backwards, struct number_range gap)
{
    if (gap.last == 0) {
        return true;
    }
    char numbers[NUMBER_RANGE_TEXT_SIZE];
    number_range_describe(gap, numbers);
    bool is_single = gap.first == gap.last;
    cli_say("%s of %s %s %s gone", is_single ? "the event" : "events", backwards->options->name,
            numbers, is_single ? "is" : "are");
    backwards->has_failed = backwards->cli->connection.fails_on_gone;
    return !backwards->has_failed;
}

static int print_page(struct backwards *backwards, const struct weir_result *result)
{
    struct number_page page;
    uint32_t count = 0;
    int err = take_page(backwards, result, &page, &count);
    for (uint32_t i = count; err == 0 && i > 0; i--) {
        const struct weir_event *event = &backwards->events[i - 1];
        if (!pass_gap(backwards, number_page_pass(&page, event->number))) {
            return 0;
        }
        err = print_event(&backwards->output, backwards->options->format, event);
    }
    if (err != 0) {
        return err;
    }
    (void)pass_gap(backwards, number_page_pass(&page, 0));
    backwards->left -= count;
    uint64_t most = backwards->left < PAGE_EVENTS_MAX ? backwards->left : PAGE_EVENTS_MAX;
    backwards->has_pages = number_page_continue(&page, most, &backwards->request);
    return 0;
}

static int print_pages(struct backwards *backwards)
{
    const struct weir_request_options options =
        after_options_request(&backwards->options->read->after);
    int status = STATUS_OK;
    // Output stays in the buffer only if its reader has gone.
    while (status == STATUS_OK && backwards->output.buffer.length == 0 && backwards->has_pages &&
           !backwards->has_failed) {
        const struct weir_result *page;
        uint64_t ticket = 0;
        int err = weir_page(backwards->weir, backwards->options->name, backwards->request.last,
                            backwards->request.events_max, &options, &ticket);
        status = cli_result(backwards->cli, backwards->weir, err, ticket, &page);
        if (status == STATUS_OK) {
            status = output_end(&backwards->output, print_page(backwards, page));
        }
    }
    return status == STATUS_OK && backwards->has_failed ? STATUS_GONE : status;
}

static int read_backwards(struct backwards *backwards)
{
    const struct backwards_options *options = backwards->options;
    int status =
        cli_open(backwards->cli, options->reconnects ? WEIR_RECONNECT_LATER : WEIR_RECONNECT_NEVER,
                 0, &backwards->weir);
    if (status != 0) {
        return status;
    }
    status = read_options_await(options->read, backwards->cli, backwards->weir);
    if (status != 0) {
        return status;
    }
    status = find_first(backwards);
    if (status == 0 && backwards->version == 0) {
        (void)read_start_remark_on_plain(backwards->cli, backwards->weir, options->pattern);
    }
    return status != 0 ? status : print_pages(backwards);
}

int backwards_run(const struct cli *cli, const struct backwards_options *options)
{
    struct backwards backwards = {
        .cli = cli,
        .options = options,
        .events = calloc(PAGE_EVENTS_MAX, sizeof(struct weir_event)),
        .left = options->limit > 0 ? options->limit : UINT64_MAX,
    };
    output_init(&backwards.output, cli->signal);
    int status =
        backwards.events ? read_backwards(&backwards) : output_end(&backwards.output, ERR_MEMORY);
    weir_free(backwards.weir);
    output_deinit(&backwards.output);
    free(backwards.events);
    return status;
}
