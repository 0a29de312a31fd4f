// The version is read first. Every page then waits for the cursor of that answer, so a node that
// takes over cannot leave numbers out. The node cuts a page of large events down to its size limit,
// but only after reading all of it; so each page asks for twice as many events as the last brought.

#include "client-cli/consume/backwards.h"

#include <inttypes.h>
#include <stdlib.h>

enum { PAGE_EVENTS_FIRST = 64, PAGE_EVENTS_MAX = 8192 };

struct backwards {
    const struct cli *cli;
    const struct backwards_options *options;
    struct weir *weir;
    struct output output;
    struct weir_event *events; // room for PAGE_EVENTS_MAX; views of the current page
    uint64_t next;             // the highest number that is not printed yet; 0: the end
    uint64_t expected;         // one below the last printed number; above `next` after empty pages
    uint64_t left;             // events until the limit
    uint32_t page_events;
    bool has_failed; // at a gap, with --on-gone fail
};

static int find_first(struct backwards *backwards)
{
    const struct backwards_options *options = backwards->options;
    const struct weir_request_options request = read_options_request(options->read);
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_namespace_version(backwards->weir, options->name, NULL, &request, &ticket);
    int status = cli_result(backwards->cli, backwards->weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    uint64_t version = result->version;
    backwards->next = options->from > 0 && options->from < version ? options->from : version;
    backwards->expected = backwards->next;
    return read_options_raise(options->read, result);
}

// Takes at most `asked` events of the page.
static int take_events(struct backwards *backwards, const struct weir_result *page, uint32_t asked,
                       uint32_t *count_out)
{
    const struct weir_event *event;
    uint32_t count = 0;
    int outcome;
    while ((outcome = weir_result_event(page, &event)) == 0) {
        if (count == asked || event->number == 0 || event->number > backwards->next) {
            return ERR_CORRUPT;
        }
        backwards->events[count++] = *event;
    }
    *count_out = count;
    return outcome == WEIR_NOTHING ? 0 : outcome;
}

// Numbers have no gaps, so the events between `number` and the last printed number were removed or
// lost. Returns whether to go on.
static bool pass_gap(struct backwards *backwards, uint64_t number)
{
    if (number >= backwards->expected) {
        return true;
    }
    cli_say("events of %s with the numbers %" PRIu64 " to %" PRIu64 " are gone",
            backwards->options->name, number + 1, backwards->expected);
    backwards->has_failed = backwards->cli->connection.fails_on_gone;
    return !backwards->has_failed;
}

static int print_page(struct backwards *backwards, const struct weir_result *page, uint32_t asked)
{
    uint32_t count = 0;
    int err = take_events(backwards, page, asked, &count);
    for (uint32_t i = count; err == 0 && i > 0; i--) {
        const struct weir_event *event = &backwards->events[i - 1];
        if (!pass_gap(backwards, event->number)) {
            return 0;
        }
        backwards->expected = event->number - 1;
        err = print_event(&backwards->output, backwards->options->format, event);
    }
    if (err != 0) {
        return err;
    }
    backwards->next = count > 0 ? backwards->expected : 0; // a page skips numbers that are gone
    backwards->left -= count;
    uint32_t more = 2 * count;
    backwards->page_events = more < PAGE_EVENTS_MAX ? more : PAGE_EVENTS_MAX;
    if (backwards->next == 0) {
        (void)pass_gap(backwards, 0);
    }
    return 0;
}

static int print_pages(struct backwards *backwards)
{
    const struct weir_request_options request = read_options_request(backwards->options->read);
    int status = STATUS_OK;
    // Output stays in the buffer only if its reader has gone.
    while (status == STATUS_OK && backwards->output.buffer.length == 0 && backwards->next > 0 &&
           backwards->left > 0 && !backwards->has_failed) {
        uint64_t most = backwards->next < backwards->left ? backwards->next : backwards->left;
        uint32_t asked = most < backwards->page_events ? (uint32_t)most : backwards->page_events;
        const struct weir_result *page;
        uint64_t ticket = 0;
        int err = weir_page(backwards->weir, backwards->options->name, backwards->next, asked,
                            &request, &ticket);
        status = cli_result(backwards->cli, backwards->weir, err, ticket, &page);
        if (status == STATUS_OK) {
            status = output_end(&backwards->output, print_page(backwards, page, asked));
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
    return status != 0 ? status : print_pages(backwards);
}

int backwards_run(const struct cli *cli, const struct backwards_options *options)
{
    struct backwards backwards = {
        .cli = cli,
        .options = options,
        .events = calloc(PAGE_EVENTS_MAX, sizeof(struct weir_event)),
        .left = options->limit > 0 ? options->limit : UINT64_MAX,
        .page_events = PAGE_EVENTS_FIRST,
    };
    output_init(&backwards.output, cli->signal);
    int status =
        backwards.events ? read_backwards(&backwards) : output_end(&backwards.output, ERR_MEMORY);
    weir_free(backwards.weir);
    output_deinit(&backwards.output);
    free(backwards.events);
    return status;
}
