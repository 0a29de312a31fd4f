// `weir trace`: the ancestors of an event are fetched one by one. Its descendants are looked up by
// their parents, and then fetched in the order of their ids, so a binary search finds a parent. If
// that takes too many reads, they come from one scan of the later events instead. Other formats
// print each event when it is added; the tree for people is printed at the end.

#include <stdlib.h>

#include "client-cli/common/gone_notices.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/read_options.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/calendar.h"

enum { TRACE_EVENTS_MAX = 100000, PREVIEW_BYTES = 60, INDENT_LEVELS_MAX = 32 };

// Each lookup is a scan at a node that does not index parents, so there must be few.
enum {
    LOOKUPS_MAX = 64,
    PARENTS_PER_LOOKUP = 16,
    LOOKED_UP_MAX = LOOKUPS_MAX * PARENTS_PER_LOOKUP
};

struct options {
    enum format format;
    struct weir_id id;
    struct patterns patterns;
    struct read_options read;
};

// Links are indexes into the nodes. The root has index 0, so 0 also means "no child or sibling".
struct node {
    struct weir_id id;
    uint32_t parent;
    uint32_t first_child;
    uint32_t last_child;
    uint32_t next_sibling;
    size_t line_offset; // in `lines`
    size_t line_length;
};

struct trace {
    const struct cli *cli;
    const struct options *options;
    struct weir *weir;
    struct output output;
    struct node *nodes; // the ancestors from the root down, the traced event, its descendants
    uint32_t count;
    uint32_t traced; // index
    struct buffer lines;
    struct weir_id found[LOOKED_UP_MAX]; // the traced event and its descendants
    uint32_t found_count;                // may exceed the array
    uint64_t last_gone;
};

typedef int event_handler(struct trace *trace, const struct weir_event *event);

static void set_id(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->id = option_id(text, parser);
}

static const struct option_row rows[] = {
    {"namespace", 'n', "PATTERN", NULL, "Look for descendants only in these namespaces. Repeatable",
     AS_PATTERNS(struct options, patterns), .is_usual = true},
    {"output", 'o', "FORMAT", NULL,
     "human (a tree) or json; json has whole events, each after its parent (default: human)",
     AS_FORMAT(struct options, format, report_formats), .is_usual = true},
    {0},
};

static const struct syntax trace_syntax = {
    .options = {rows},
    .uses = {{&after_option_set, offsetof(struct options, read.after)},
             {&read_option_set, offsetof(struct options, read)}},
    .operand = set_id,
    .missing = "id",
    .surplus = ": trace takes one id",
    .usage = "ID",
    .description = "Show the events that caused an event, and the events that it caused.",
    .notes = "It follows the parents of events, and marks the event itself with *.",
    .examples = {"weir trace 1042.1", "weir trace 1042.1 -n '/orders/**' -o json"},
};

static int fail_at_limit(void)
{
    cli_say("the trace has more than %d events: trace another event, or select namespaces with -n",
            TRACE_EVENTS_MAX);
    return STATUS_FAILURE;
}

static int append_line(struct buffer *out, const struct weir_event *event)
{
    char id[WEIR_ID_TEXT_SIZE];
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    struct bytes data = bytes_from(event->data);
    size_t length = data.length < PREVIEW_BYTES ? data.length : PREVIEW_BYTES;
    for (int i = 0; i < 3 && length < data.length && (data.data[length] & 0xc0) == 0x80; i++) {
        length--; // to the start of a character
    }
    weir_id_format(event->id, id);
    timestamp_format(event->timestamp_ms, time);
    if (buffer_append(out, bytes_of_text(id)) != 0 ||
        status_append_labelled(out, "  ", weir_text(time)) != 0 ||
        status_append_labelled(out, "  ", event->name) != 0 ||
        buffer_append(out, bytes_of_text(length > 0 ? "  " : "")) != 0 ||
        status_append_shown(out, bytes_of(data.data, length), "") != 0) {
        return ERR_MEMORY;
    }
    return buffer_append(out, bytes_of_text(length < data.length ? "...\n" : "\n"));
}

static int add_event(struct trace *trace, const struct weir_event *event, uint32_t parent)
{
    if (trace->count == TRACE_EVENTS_MAX) {
        return fail_at_limit();
    }
    uint32_t index = trace->count++;
    struct node *node = &trace->nodes[index];
    *node = (struct node){.id = event->id, .parent = parent, .line_offset = trace->lines.length};
    if (index > 0) {
        struct node *above = &trace->nodes[parent];
        *(above->first_child == 0 ? &above->first_child
                                  : &trace->nodes[above->last_child].next_sibling) = index;
        above->last_child = index;
    }
    if (trace->options->format != FORMAT_HUMAN) {
        return output_end(&trace->output, print_event(&trace->output, FORMAT_JSON, event));
    }
    int err = append_line(&trace->lines, event);
    node->line_length = trace->lines.length - node->line_offset;
    return output_end(&trace->output, err);
}

// Sets *event_out to NULL if the event does not exist.
static int fetch_event(struct trace *trace, struct weir_id id, const struct weir_event **event_out)
{
    const struct weir_request_options request = after_options_request(&trace->options->read.after);
    const struct weir_result *result;
    uint64_t ticket = 0;
    *event_out = NULL;
    int err = weir_get(trace->weir, id, &request, &ticket);
    int status = cli_answer(trace->cli, trace->weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err == WEIR_ERR_NOT_FOUND) {
        return 0;
    }
    if (result->err != 0) {
        return cli_fail(result->err, result->text);
    }
    err = weir_result_event(result, event_out);
    return err < 0 ? output_end(&trace->output, err) : 0;
}

static int report_missing(struct weir_id id, bool is_parent)
{
    char text[WEIR_ID_TEXT_SIZE];
    weir_id_format(id, text);
    if (is_parent) {
        cli_say("the trace begins after %s, which is removed or cannot be read here", text);
        return 0;
    }
    cli_say("event %s was not found on this node", text);
    return STATUS_NOT_FOUND;
}

static bool has_id(const struct weir_id *ids, uint32_t count, struct weir_id id)
{
    for (uint32_t i = 0; i < count; i++) {
        if (weir_id_compare(ids[i], id) == 0) {
            return true;
        }
    }
    return false;
}

// Lists the traced event and its ancestors, upwards. A producer may name any id as a parent, so
// parents can form a cycle; an id below all others cannot be a repeat.
static int list_ancestors(struct trace *trace, struct weir_id *ids, uint32_t *count)
{
    struct weir_id id = trace->options->id;
    struct weir_id lowest = id;
    while (!id_is_none(id) && (weir_id_compare(id, lowest) < 0 || !has_id(ids, *count, id))) {
        const struct weir_event *event;
        int status = *count < TRACE_EVENTS_MAX ? fetch_event(trace, id, &event) : fail_at_limit();
        if (status != 0) {
            return status;
        }
        if (event == NULL) {
            return report_missing(id, *count > 0);
        }
        ids[(*count)++] = id;
        lowest = weir_id_compare(id, lowest) < 0 ? id : lowest;
        id = event->parent;
    }
    return 0;
}

// Each ancestor is fetched again, so that only one event is in memory.
static int add_ancestors(struct trace *trace, struct weir_id *ids)
{
    uint32_t count = 0;
    int status = list_ancestors(trace, ids, &count);
    for (; status == 0 && count > 0; count--) {
        const struct weir_event *event;
        status = fetch_event(trace, ids[count - 1], &event);
        if (status == 0) {
            status = event != NULL ? add_event(trace, event, trace->traced)
                                   : report_missing(ids[count - 1], false);
            trace->traced = trace->count - 1;
        }
    }
    return status;
}

static int compare_with_node(const void *id, const void *node)
{
    return weir_id_compare(*(const struct weir_id *)id, ((const struct node *)node)->id);
}

static int add_if_descendant(struct trace *trace, const struct weir_event *event)
{
    const struct node *parent =
        bsearch(&event->parent, trace->nodes + trace->traced, trace->count - trace->traced,
                sizeof *parent, compare_with_node);
    return parent != NULL ? add_event(trace, event, (uint32_t)(parent - trace->nodes)) : 0;
}

// Reads the events after the traced one that have one of these parents, or all if `count` is 0.
static int read_later(struct trace *trace, const struct weir_attribute *parents, size_t count,
                      event_handler *handle)
{
    const struct options *options = trace->options;
    const struct weir_subscribe_options scan = {
        .size = sizeof scan,
        .patterns = options->patterns.texts,
        .patterns_count = options->patterns.count,
        .any_attributes = parents,
        .any_attributes_count = count,
        .start = WEIR_START_AFTER_ID,
        .start_id = options->id,
        .stop = WEIR_STOP_NOW,
    };
    uint64_t subscription;
    const struct weir_notice *notice;
    int outcome = weir_subscribe(trace->weir, &scan, &subscription);
    while (outcome == 0 && (outcome = weir_wait_next(trace->weir, -1, &notice)) == 0) {
        int status = notice->kind == WEIR_NOTICE_EVENT ? handle(trace, notice->event) : 0;
        if (status != 0) {
            return status;
        }
        if (notice->kind == WEIR_NOTICE_MARK && notice->mark->gone != NULL) {
            gone_say(notice->mark->gone, &trace->last_gone);
        }
        if (notice->kind == WEIR_NOTICE_END && notice->end->reason == WEIR_END_ERROR) {
            gone_say_error(notice->end->text);
            return cli_status(notice->end->err);
        }
        if (notice->kind == WEIR_NOTICE_END) {
            return 0;
        }
    }
    return cli_waited(trace->cli, trace->weir, outcome);
}

static int note_found(struct trace *trace, const struct weir_event *event)
{
    if (trace->found_count < LOOKED_UP_MAX) {
        trace->found[trace->found_count] = event->id;
    }
    return ++trace->found_count > TRACE_EVENTS_MAX ? fail_at_limit() : 0;
}

// Fills `found`, level by level. Sets *is_complete_out to false if the descendants are too many.
static int look_up_descendants(struct trace *trace, bool *is_complete_out)
{
    uint32_t next = 0;
    int status = 0;
    trace->found[trace->found_count++] = trace->options->id;
    for (unsigned i = 0; status == 0 && i < LOOKUPS_MAX && next < trace->found_count &&
                         trace->found_count <= LOOKED_UP_MAX;
         i++) {
        uint8_t keys[PARENTS_PER_LOOKUP][EVENT_ID_KEY_LENGTH];
        struct weir_attribute parents[PARENTS_PER_LOOKUP];
        size_t count = 0;
        for (; count < PARENTS_PER_LOOKUP && next < trace->found_count; count++) {
            parents[count] = attribute_of_parent(trace->found[next++], keys[count]);
        }
        status = read_later(trace, parents, count, note_found);
    }
    *is_complete_out = next == trace->found_count;
    return status;
}

static int compare_ids(const void *left, const void *right)
{
    return weir_id_compare(*(const struct weir_id *)left, *(const struct weir_id *)right);
}

static int add_descendants(struct trace *trace)
{
    bool is_complete;
    int status = look_up_descendants(trace, &is_complete);
    if (status != 0 || !is_complete) {
        return status != 0 ? status : read_later(trace, NULL, 0, add_if_descendant);
    }
    qsort(trace->found, trace->found_count, sizeof *trace->found, compare_ids);
    for (uint32_t i = 1; status == 0 && i < trace->found_count; i++) {
        const struct weir_event *event;
        status = fetch_event(trace, trace->found[i], &event);
        if (status == 0 && event != NULL) {
            status = add_if_descendant(trace, event);
        }
    }
    return status;
}

// Very deep levels get their number instead of more indentation.
static int print_node(struct trace *trace, uint32_t index, int depth)
{
    const struct node *node = &trace->nodes[index];
    struct output *output = &trace->output;
    int levels = depth < INDENT_LEVELS_MAX ? depth : INDENT_LEVELS_MAX;
    if (output_text(output, "%c %*s", index == trace->traced ? '*' : ' ', 2 * levels, "") != 0 ||
        (depth > levels && output_text(output, "[%d] ", depth) != 0)) {
        return ERR_MEMORY;
    }
    return buffer_append(&output->buffer,
                         bytes_of(trace->lines.data + node->line_offset, node->line_length));
}

static int print_tree(struct trace *trace)
{
    const struct node *nodes = trace->nodes;
    uint32_t index = 0;
    int depth = 0;
    int err;
    do {
        err = print_node(trace, index, depth);
        if (nodes[index].first_child != 0) {
            index = nodes[index].first_child;
            depth++;
            continue;
        }
        for (; index != 0 && nodes[index].next_sibling == 0; depth--) {
            index = nodes[index].parent;
        }
        index = nodes[index].next_sibling;
    } while (err == 0 && index != 0);
    return output_end(&trace->output, err);
}

static int print_trace(struct trace *trace)
{
    struct weir_id *ids = calloc(TRACE_EVENTS_MAX, sizeof *ids);
    trace->nodes = calloc(TRACE_EVENTS_MAX, sizeof *trace->nodes);
    int status = ids != NULL && trace->nodes != NULL ? add_ancestors(trace, ids)
                                                     : output_end(&trace->output, ERR_MEMORY);
    free(ids);
    if (status == 0) {
        status = add_descendants(trace);
    }
    if (status == 0 && trace->options->format == FORMAT_HUMAN) {
        status = print_tree(trace);
    }
    free(trace->nodes);
    return status;
}

static int run_trace(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_trace, cli, argc, argv, &options);
    struct trace trace = {.cli = cli, .options = &options};
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &trace.weir);
    if (status != 0) {
        return status;
    }
    output_init(&trace.output, cli->signal);
    status = read_options_await(&options.read, cli, trace.weir);
    if (status == 0) {
        status = print_trace(&trace);
    }
    buffer_deinit(&trace.lines);
    output_deinit(&trace.output);
    read_options_deinit(&options.read);
    weir_free(trace.weir);
    return status;
}

const struct command command_trace = {
    .name = "trace",
    .summary = "show the causes and the effects of an event",
    .task = TASK_READ,
    .syntax = &trace_syntax,
    .run = run_trace,
};
