// All texts of a subscription lie in one piece of memory that is filled once, so that the views of
// the request stay valid.

#include "client/standing.h"

#include <stdlib.h>

#include "client/matches.h"
#include "client/size.h"
#include "proto/base/limits.h"
#include "proto/model/reading/glob.h"
#include "proto/model/reading/opaque_cursor.h"

enum { OPEN_PRODUCE_WAIT_MS = 20000 };

// Appends what has been made room for.
static struct bytes keep(struct buffer *texts, struct bytes bytes)
{
    size_t at = texts->length;
    int err = buffer_append(texts, bytes);
    (void)err; // there is room
    return bytes_of(texts->data + at, texts->length - at);
}

int standing_check_entry(struct bytes text, bool is_exact, struct reason *reason)
{
    struct glob *glob;
    int err = is_exact ? glob_of_name(text, &glob, reason) : glob_compile(text, &glob, reason);
    if (err == 0) {
        glob_free(glob);
    }
    return err;
}

static int keep_entries(struct standing *standing, const char *const *texts, size_t count,
                        bool is_exact, struct reason *reason)
{
    struct request_subscribe *request = &standing->request;
    for (size_t i = 0; i < count; i++) {
        struct bytes text = bytes_of_text(texts[i]);
        int err = standing_check_entry(text, is_exact, reason);
        if (err != 0) {
            return err;
        }
        request->entries[request->entries_count++] =
            (struct filter_entry){.text = keep(&standing->texts, text), .is_exact = is_exact};
    }
    return 0;
}

static int keep_attributes(struct standing *standing, const struct weir_subscribe_options *options,
                           struct reason *reason)
{
    struct request_subscribe *request = &standing->request;
    request->attributes_count =
        matches_keep(WANTED_ATTRIBUTES(options), &standing->texts, request->attributes);
    request->timestamp_min_ms = options->time_min_ms;
    return attribute_matches_check(request->attributes, request->attributes_count, reason);
}

int standing_encode_cursor(const char *text, struct buffer *out, struct reason *reason)
{
    struct version_vector vector = {0};
    int err = cursor_parse_any(text, &vector, NULL, reason);
    if (err == 0) {
        err = version_vector_encode(&vector, out);
    }
    version_vector_deinit(&vector);
    return err;
}

// Cursors have an unknown length, so they come first, when nothing has been kept yet.
static int keep_cursors(struct standing *standing, const struct weir_subscribe_options *options,
                        size_t more, struct reason *reason)
{
    const char *texts[] = {
        options->after,
        options->start == WEIR_START_CURSOR ? options->start_cursor : NULL,
        options->stop == WEIR_STOP_CURSOR ? options->stop_cursor : NULL,
    };
    size_t ends[3];
    for (size_t i = 0; i < 3; i++) {
        int err = texts[i] ? standing_encode_cursor(texts[i], &standing->texts, reason) : 0;
        if (err != 0) {
            return err;
        }
        ends[i] = standing->texts.length;
    }
    int err = buffer_reserve(&standing->texts, more + 1);
    if (err != 0) {
        return err;
    }
    const uint8_t *data = standing->texts.data;
    standing->request.after.cursor = bytes_of(data, ends[0]);
    standing->request.start_cursor = bytes_of(data + ends[0], ends[1] - ends[0]);
    standing->request.end_cursor = bytes_of(data + ends[1], ends[2] - ends[1]);
    return 0;
}

static int keep_accounted(struct standing *standing, const struct weir_subscribe_options *options,
                          struct reason *reason)
{
    if (options->start != WEIR_START_CURSOR) {
        return 0;
    }
    struct version_vector vector = {0};
    int err = cursor_parse_any(options->start_cursor, &vector, &standing->accounted, reason);
    version_vector_deinit(&vector);
    return err;
}

static int check_numbers(const struct weir_subscribe_options *options, struct reason *reason)
{
    if (options->start == WEIR_START_NUMBER) {
        return reason_set(reason, ERR_INVALID,
                          "WEIR_START_NUMBER is for durable subscriptions: set number_min instead");
    }
    if (options->start > WEIR_START_LAST || options->stop > WEIR_STOP_CURSOR ||
        options->order > WEIR_ORDER_STABLE) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          "libweir %s does not know this start, stop or order", WEIR_VERSION);
    }
    if (options->patterns_count > PATTERNS_MAX || options->names_count > PATTERNS_MAX ||
        options->patterns_count + options->names_count > PATTERNS_MAX) {
        return reason_set(reason, ERR_LIMIT, "more than %d patterns and names", PATTERNS_MAX);
    }
    if (matches_check_count(WANTED_ATTRIBUTES(options), reason)) {
        return ERR_LIMIT;
    }
    if ((options->start == WEIR_START_CURSOR && !options->start_cursor) ||
        (options->stop == WEIR_STOP_CURSOR && !options->stop_cursor)) {
        return reason_set(reason, ERR_INVALID, "a start or stop at a cursor needs the cursor");
    }
    bool is_at_id = options->start == WEIR_START_AFTER_ID || options->start == WEIR_START_AT_ID;
    if (is_at_id && (options->start_id.actor == 0 || options->start_id.counter == 0 ||
                     options->start_id.counter > COUNTER_MAX)) {
        return reason_set(reason, ERR_INVALID, "a start at an id needs the id");
    }
    if (options->start == WEIR_START_LAST &&
        (options->start_last == 0 || options->start_last > LAST_EVENTS_MAX)) {
        return reason_set(reason, ERR_LIMIT, "a start with the last %llu events; 1 to %d can be",
                          (unsigned long long)options->start_last, LAST_EVENTS_MAX);
    }
    if (options->credit_bytes > SUBSCRIPTION_CREDIT_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT, "credit of more than %llu bytes",
                          (unsigned long long)SUBSCRIPTION_CREDIT_BYTES_MAX);
    }
    return 0;
}

static size_t texts_length(const char *const *texts, size_t count)
{
    size_t length = 0;
    for (size_t i = 0; i < count; i++) {
        length += strlen(texts[i]);
    }
    return length;
}

static int fill(struct standing *standing, const struct weir_subscribe_options *options,
                struct reason *reason)
{
    int err = check_numbers(options, reason);
    if (err != 0) {
        return err;
    }
    size_t length = texts_length(options->patterns, options->patterns_count) +
                    texts_length(options->names, options->names_count) +
                    matches_length(WANTED_ATTRIBUTES(options));
    err = keep_cursors(standing, options, length, reason);
    err = err ? err
              : keep_entries(standing, options->patterns, options->patterns_count, false, reason);
    err = err ? err : keep_entries(standing, options->names, options->names_count, true, reason);
    err = err ? err : keep_attributes(standing, options, reason);
    if (err == 0) {
        err = keep_accounted(standing, options, reason);
    }
    struct request_subscribe *request = &standing->request;
    request->after.timeout_ms = options->after_timeout_ms;
    request->start = (enum start_kind)options->start;
    request->start_id =
        (struct event_id){.counter = options->start_id.counter, .actor = options->start_id.actor};
    request->start_time_ms = options->start_time_ms;
    request->start_last = options->start_last;
    request->number_min = options->number_min;
    request->before_id =
        (struct event_id){.counter = options->before_id.counter, .actor = options->before_id.actor};
    request->before_time_ms = options->before_time_ms;
    request->is_latest = options->is_latest;
    request->safe_point_events =
        options->safe_point_events < UINT32_MAX ? (uint32_t)options->safe_point_events : UINT32_MAX;
    request->end = (enum end_kind)options->stop;
    request->credit_bytes = options->credit_bytes;
    request->heartbeat_ms = options->heartbeat_ms;
    request->is_stable_order = options->order == WEIR_ORDER_STABLE;
    request->wants_marks = options->has_marks;
    standing->limit = options->limit;
    standing->context = options->context;
    return err;
}

int standing_new(const struct weir_subscribe_options *options, uint64_t number,
                 struct standing **standing_out, struct reason *reason)
{
    struct weir_subscribe_options read = {0};
    int err = options ? size_read(options, &read, sizeof read, reason) : 0;
    if (err != 0) {
        return err;
    }
    struct standing *standing = calloc(1, sizeof *standing);
    if (!standing) {
        return ERR_MEMORY;
    }
    list_init(&standing->node);
    standing->number = number;
    err = fill(standing, &read, reason);
    if (err != 0) {
        standing_free(standing);
        return err;
    }
    *standing_out = standing;
    return 0;
}

int standing_new_attached(const struct weir_attach_options *options, uint64_t number,
                          struct standing **standing_out, struct reason *reason)
{
    struct standing *standing = calloc(1, sizeof *standing);
    if (!standing) {
        return ERR_MEMORY;
    }
    list_init(&standing->node);
    standing->number = number;
    int err = attachment_new(options, standing, &standing->attachment, reason);
    if (err != 0) {
        standing_free(standing);
        return err;
    }
    standing->context = options->context;
    *standing_out = standing;
    return 0;
}

void standing_free(struct standing *standing)
{
    if (standing) {
        list_remove(&standing->node);
        attachment_free(standing->attachment);
        version_vector_deinit(&standing->cursor);
        buffer_deinit(&standing->accounted);
        buffer_deinit(&standing->texts);
        buffer_deinit(&standing->encoded);
        buffer_deinit(&standing->held);
        free(standing);
    }
}

bool standing_has_safe_points(const struct standing *standing)
{
    return standing->request.safe_point_events > 0;
}

// A node that refuses the subscription may not know its cluster yet, so the next node chooses anew.
static void choose_dots(struct standing *standing, enum dot_rule node_dots)
{
    struct request_subscribe *request = &standing->request;
    enum cursor_dots start = accounted_dots(buffer_bytes(&standing->accounted));
    standing->dots = cursor_dots_rule(standing->set_dots, cursor_dots_rule(start, node_dots));
    standing->depends_on_dots =
        filter_entries_depend_on_dots(request->entries, request->entries_count);
    filter_entries_set_dots(request->entries, request->entries_count, standing->dots);
}

int standing_begin(struct standing *standing, struct core *core, enum dot_rule node_dots)
{
    if (standing->attachment) {
        struct definition *definition = &standing->attachment->definition;
        subscription_definition_set_dots(
            &definition->wanted, definition_dots(definition, standing->set_dots, node_dots));
        int err =
            attachment_begin(standing->attachment, core, standing->number, &standing->core_id);
        standing->core = err == 0 ? core : NULL;
        return err;
    }
    if (!standing->has_begun) {
        choose_dots(standing, node_dots);
    }
    struct request request = {.kind = REQUEST_SUBSCRIBE, .subscribe = standing->request};
    if (standing->has_cursor) {
        buffer_clear(&standing->encoded);
        int err = version_vector_encode(&standing->cursor, &standing->encoded);
        if (err != 0) {
            return err;
        }
        request.subscribe.start = START_AT_CURSOR;
        request.subscribe.start_cursor = buffer_bytes(&standing->encoded);
    }
    request.subscribe.accounted = buffer_bytes(&standing->accounted);
    if (standing->has_begun) {
        request.subscribe.after = (struct request_after){0};
    }
    if (standing_has_safe_points(standing) && standing->delivered > standing->safe_count) {
        // A node that lacks a produce cannot know that the cursor is inside it.
        request.subscribe.after =
            (struct request_after){request.subscribe.start_cursor, OPEN_PRODUCE_WAIT_MS};
    }
    if (standing->limit > 0) {
        request.subscribe.limit = standing->limit - standing->delivered;
    }
    int err = core_subscribe(core, &request, standing->number);
    if (err == 0) {
        standing->core = core;
        standing->core_id = request.id;
    }
    return err;
}

const struct version_vector *standing_cursor(struct standing *standing)
{
    if (!standing->core) {
        return standing->has_cursor ? &standing->cursor : NULL;
    }
    return core_cursor(standing->core, standing->core_id);
}

static struct bytes standing_accounted(const struct standing *standing)
{
    return standing->core ? core_accounted(standing->core, standing->core_id)
                          : buffer_bytes(&standing->accounted);
}

// A program that sets the rule has its own record of it.
int standing_write_accounted(const struct standing *standing, struct buffer *out)
{
    bool needs_rule = standing->depends_on_dots && standing->set_dots == CURSOR_DOTS_OPEN;
    return accounted_with_dots(standing_accounted(standing), standing->dots, needs_rule, out);
}

// The end stays what the first node held: the next one may be behind.
static int keep_end(struct standing *standing)
{
    const struct version_vector *end;
    if (!core_has_begun(standing->core, standing->core_id, &end)) {
        return 0;
    }
    standing->has_begun = true;
    if (!end) {
        return 0;
    }
    buffer_clear(&standing->held);
    int err = version_vector_encode(end, &standing->held);
    if (err == 0) {
        standing->request.end = END_CURSOR;
        standing->request.end_cursor = buffer_bytes(&standing->held);
    }
    return err;
}

int standing_leave(struct standing *standing)
{
    int err = standing->core && !standing->attachment ? keep_end(standing) : 0;
    if (err != 0) {
        return err;
    }
    const struct version_vector *cursor = standing->core ? standing_cursor(standing) : NULL;
    if (cursor) {
        err = version_vector_copy(&standing->cursor, cursor);
        if (err != 0) {
            return err;
        }
        standing->has_cursor = true;
        buffer_clear(&standing->accounted);
        if (buffer_append(&standing->accounted, standing_accounted(standing))) {
            return ERR_MEMORY;
        }
    }
    standing->core = NULL;
    return 0;
}

bool standing_settle(struct standing *standing)
{
    if (!standing->is_over && standing->is_stopping) {
        standing_end(standing, WEIR_END_STOPPED, 0, (struct bytes){0});
    } else if (!standing->is_over && standing->limit > 0 &&
               standing->delivered >= standing->limit) {
        standing_end(standing, WEIR_END_REACHED, 0, (struct bytes){0});
    }
    return standing->is_over;
}

void standing_end(struct standing *standing, enum weir_end_reason reason, int err,
                  struct bytes text)
{
    standing->is_over = true;
    if (standing->attachment) {
        attachment_give_up(standing->attachment);
    }
    standing->end = (struct weir_end){.reason = reason, .err = err};
    standing->end.delivered = standing->delivered;
    if (err != 0) {
        reason_set(&standing->reason, err, "%.*s", (int)text.length, (const char *)text.data);
        standing->end.text = standing->reason.text[0] ? standing->reason.text : weir_err_text(err);
    }
}
