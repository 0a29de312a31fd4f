// A batch is what there is without waiting: one event when lines trickle in, up to a quarter of
// what may be in flight when they pour. So latency stays low and throughput high, with nothing to
// tune. Lines are handed to libweir many at a time, where they were read; what they are checked for
// does not depend on the line.

#include "client-cli/produce/produce_input.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/export_marks.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/views.h"
#include "client-cli/produce/name_slips.h"
#include "proto/base/utf8.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/calendar.h"
#include "proto/text/event_json.h"

enum { BATCH_EVENTS_MAX = 1024, BATCH_BYTES_CLOSE = 256 * 1024 };

// Beyond these a line of JSON cannot hold an event that is accepted: six bytes for one (\u0000).
enum { JSON_BYTES_PER_BYTE = 6, JSON_BYTES_EXTRA = 1024 * 1024 };

struct stream {
    const struct produce_input *input;
    struct producer *producer;
    struct line_source source;
    struct event_json json;
    struct weir_attribute attributes[ATTRIBUTES_MAX]; // of the last JSON
    struct weir_draft *drafts; // lines that are not added yet; batch_max of them
    uint32_t drafts_count;
    size_t drafts_bytes;
    size_t attributes_bytes; // that each line gets
    uint32_t batch_max;
    uint32_t added;   // events since the last turn
    bool is_full;     // libweir takes no more now
    bool has_ended;   // nothing more is read
    uint64_t skipped; // lines
    bool has_warned;  // that what comes is no text
    bool has_remarked_on_timestamp;
    struct name_slips slips;
    struct buffer *name;
    bool *names_several;
};

static void note_name(struct stream *stream, const char *name)
{
    if (stream->name->length == 0) {
        (void)!buffer_append(stream->name, bytes_of_text(name));
    } else if (!bytes_equal(bytes_of_text(name), buffer_bytes(stream->name))) {
        *stream->names_several = true;
    }
}

static int add(struct stream *stream, const struct weir_draft *drafts, uint32_t count,
               uint64_t number, struct reason *reason)
{
    struct reason slip;
    const struct producer_options *options = stream->producer->options;
    bool is_slip = !options->is_quiet && !options->is_import &&
                   name_slips_find(&stream->slips, stream->producer->weir, drafts[0].name, &slip);
    uint64_t last = stream->source.number + stream->input->is_json; // that line is not taken yet
    stream->producer->lines = (struct line_range){last - count + 1, last};
    int err = producer_add(stream->producer, drafts, count, number, reason);
    if (err != 0) {
        return err;
    }
    if (is_slip) {
        progress_clear(&stream->producer->progress);
        cli_say("%s", slip.text);
    }
    stream->added += count;
    note_name(stream, drafts[0].name);
    return 0;
}

static struct weir_draft draft_of(const struct stream *stream, struct bytes line)
{
    const struct produce_input *input = stream->input;
    return (struct weir_draft){
        .size = sizeof(struct weir_draft),
        .name = input->name,
        .data = bytes_to(line),
        .parent = input->parent,
        .attributes = input->attributes,
        .attributes_count = input->attributes_count,
        .ttl_ms = input->ttl_ms,
    };
}

// An import must not guess: with a time that it cannot read, it would store an expired event.
static int check_expiry(const struct event_json *json, bool *is_expired_out, struct reason *reason)
{
    uint64_t timestamp_ms;
    if (json->ttl_ms == 0 || json->timestamp.length == 0) {
        *is_expired_out = false;
        return 0;
    }
    if (!timestamp_parse(json->timestamp, &timestamp_ms)) {
        return reason_set(reason, ERR_INVALID,
                          "cannot tell whether the event has expired: write its timestamp as weir "
                          "does, like 2026-01-31T12:00:00.000Z");
    }
    *is_expired_out = timestamp_ms + json->ttl_ms <= moment_now_ms();
    return 0;
}

static int add_copy(struct stream *stream, struct weir_draft *draft, struct reason *reason)
{
    struct copies *copies = stream->input->copies;
    struct weir_id old = id_to(stream->json.id);
    const struct producer_options *options = stream->producer->options;
    uint64_t number = options->is_import ? stream->json.number : 0;
    copies->is_for_leader = number > 0 || producer_has_conditions(options);
    copies->number = options->renumbers ? 0 : number;
    if (options->is_import && check_expiry(&stream->json, &copies->is_expired, reason) != 0) {
        return ERR_INVALID;
    }
    const struct produce_input *input = stream->input;
    copies->is_erased =
        input->is_erased && input->is_erased(input->context, bytes_of_text(draft->name),
                                             stream->json.id, stream->json.timestamp);
    int outcome = copies_prepare(copies, old, bytes_to(stream->json.timestamp), draft, reason);
    if (outcome != 0) {
        return outcome == COPIES_WAIT ? ERR_BUSY : outcome == COPIES_SKIP ? 0 : outcome;
    }
    int err = input->check_copy ? input->check_copy(input->context, draft->name, old, reason) : 0;
    if (err != 0) {
        return err == ERR_BUSY ? err : ERR_INVALID;
    }
    err = add(stream, draft, 1, number, reason);
    return err != 0 ? err : copies_sent(copies, old, reason);
}

// A copy expires together with its original. If that is due already, the copy expires at once.
static uint64_t ttl_of_copy(const struct event_json *json)
{
    uint64_t timestamp_ms;
    return timestamp_parse(json->timestamp, &timestamp_ms)
               ? ttl_left_ms(json->ttl_ms, timestamp_ms, moment_now_ms())
               : json->ttl_ms;
}

static void remark_on_timestamp(struct stream *stream)
{
    if (!stream->json.has_timestamp || stream->has_remarked_on_timestamp ||
        stream->producer->options->is_quiet) {
        return;
    }
    stream->has_remarked_on_timestamp = true;
    progress_clear(&stream->producer->progress);
    cli_say("line %" PRIu64 ": timestamp is ignored, here and in later lines: an event gets the "
            "time at which it is stored. --copy keeps a string in the attribute original-time",
            stream->source.number + 1);
}

static int add_json(struct stream *stream, struct bytes line, struct reason *reason)
{
    const struct produce_input *input = stream->input;
    struct copies *copies = input->copies;
    struct weir_draft draft = draft_of(stream, line);
    struct event_json *json = &stream->json;
    int err = event_json_read(json, line, id_from(input->parent), NULL, 0, reason);
    if (copies && copies->cluster && err >= 0) {
        int other = export_mark_follow(line, copies->cluster, &copies->is_whole, reason);
        err = other != 0 ? other : err;
    }
    if (err == EVENT_JSON_NONE && input->note_mark &&
        input->note_mark(input->context, line, reason) != 0) {
        return ERR_INVALID;
    }
    if (err != 0) {
        return err;
    }
    if (!json->name.data && !input->name) {
        return reason_set(reason, ERR_INVALID, "missing namespace; -n NS sets one for all lines");
    }
    draft.name = json->name.data ? (const char *)json->name.data : input->name;
    draft.data = bytes_to(json->data);
    draft.parent = id_to(json->parent);
    if (json->ttl_ms != 0) {
        draft.ttl_ms = copies ? ttl_of_copy(json) : json->ttl_ms;
    }
    if (json->attributes) {
        for (size_t i = 0; i < json->attributes_count; i++) {
            stream->attributes[i] = attribute_to(&json->attributes[i]);
        }
        draft.attributes = stream->attributes;
        draft.attributes_count = json->attributes_count;
    }
    if (input->check_name && input->check_name(input->context, draft.name, reason) != 0) {
        return ERR_INVALID;
    }
    if (copies) {
        return add_copy(stream, &draft, reason);
    }
    remark_on_timestamp(stream);
    return add(stream, &draft, 1, 0, reason);
}

static void end_with(struct stream *stream, const char *text)
{
    progress_clear(&stream->producer->progress);
    cli_say("%s", text);
    stream->producer->status = stream->producer->status ? stream->producer->status : STATUS_FAILURE;
    stream->has_ended = true;
}

// The next line cannot be an event. Whether to go on behind it.
static bool pass_over(struct stream *stream, const char *text)
{
    char said[REASON_LENGTH_MAX + 64];
    bool skips = stream->input->skips_bad_lines;
    snprintf(said, sizeof said, "line %" PRIu64 "%s: %s", stream->source.number + 1,
             skips ? " was skipped" : "", text);
    if (!skips) {
        end_with(stream, said);
        return false;
    }
    progress_clear(&stream->producer->progress);
    cli_say("%s", said);
    stream->skipped++;
    return true;
}

// Once: it may be meant.
static void warn_of_bytes(struct stream *stream, struct bytes line)
{
    if (stream->has_warned || !stream->source.is_text ||
        ascii_is_printable(line.data, line.length) ||
        (weir_is_text(bytes_to(line)) && !memchr(line.data, 0, line.length))) {
        return;
    }
    stream->has_warned = true;
    progress_clear(&stream->producer->progress);
    cli_say("line %" PRIu64
            " is not UTF-8 text, and is stored unchanged. If it is text, name its encoding, for "
            "example --encoding windows-1252; otherwise use --encoding binary",
            stream->source.number + 1);
}

// Hands over the lines that were collected. false: nothing is to be added now.
static bool add_drafts(struct stream *stream)
{
    struct reason reason = {0};
    int err = stream->drafts_count > 0
                  ? add(stream, stream->drafts, stream->drafts_count, 0, &reason)
                  : 0;
    if (err == ERR_BUSY) {
        stream->is_full = true;
        return false;
    }
    stream->drafts_count = 0;
    stream->drafts_bytes = 0;
    if (err != 0) {
        end_with(stream, reason.text);
    }
    return err == 0;
}

static bool add_line(struct stream *stream, struct bytes line)
{
    struct reason reason = {0};
    if (!stream->input->is_json) {
        size_t length = line.length + stream->attributes_bytes;
        if (stream->drafts_bytes + length > BATCH_BYTES_CLOSE && !add_drafts(stream)) {
            return false;
        }
        warn_of_bytes(stream, line);
        stream->drafts[stream->drafts_count++] = draft_of(stream, line);
        stream->drafts_bytes += length;
        line_source_take(&stream->source);
        return true;
    }
    int err = add_json(stream, line, &reason);
    bool is_bad = err == ERR_INVALID || err == ERR_LIMIT;
    if (err == ERR_BUSY) {
        stream->is_full = true;
        return false;
    }
    if (err < 0 && !is_bad) {
        end_with(stream, reason.text[0] ? reason.text : err_text(err));
        return false;
    }
    if (is_bad && !pass_over(stream, reason.text)) {
        return false;
    }
    line_source_take(&stream->source);
    return true;
}

// False: the next line is too long, or missing.
static bool take_long(struct stream *stream)
{
    char text[160];
    size_t max = stream->source.line_max;
    bool has_cr = memchr(stream->source.buffer.data + stream->source.start, '\r', max);
    snprintf(text, sizeof text, "longer than %zu bytes, the most that this node takes%s", max,
             has_cr ? "; if its lines end in carriage returns, convert them: tr '\\r' '\\n'" : "");
    if (!pass_over(stream, text)) {
        return false;
    }
    line_source_skip(&stream->source);
    return true;
}

// One line, or a read. false: nothing is to be added now.
static bool add_more(struct stream *stream)
{
    struct bytes line;
    struct reason reason = {0};
    int outcome = line_source_peek(&stream->source, &line);
    if (outcome == 0) {
        return add_line(stream, line);
    }
    if (!add_drafts(stream)) {
        return false; // they point to where a read would put more
    }
    if (outcome == LINE_NONE) {
        if (!line_source_is_readable(&stream->source)) {
            return false;
        }
        if (line_source_read(&stream->source, &reason) != 0) {
            end_with(stream, reason.text);
        }
        return true;
    }
    if (outcome == ERR_LIMIT) {
        return take_long(stream);
    }
    if (outcome == ERR_INVALID) {
        char said[REASON_LENGTH_MAX + 64];
        snprintf(said, sizeof said, "line %" PRIu64 ": %s", stream->source.number + 1,
                 stream->source.broken.text);
        end_with(stream, said);
    }
    stream->has_ended = true;
    return false;
}

static bool has_room(const struct stream *stream)
{
    uint32_t count = stream->drafts_count;
    return !stream->has_ended && !stream->is_full && stream->added + count < stream->batch_max &&
           weir_pending(stream->producer->weir) + count < stream->input->in_flight_max &&
           producer_has_room(stream->producer, stream->drafts_bytes);
}

static bool has_line(struct stream *stream)
{
    struct bytes line;
    return line_source_peek(&stream->source, &line) != LINE_NONE;
}

static int run(struct stream *stream)
{
    static const struct pollfd none = {.fd = -1};
    struct producer *producer = stream->producer;
    for (;;) {
        while (has_room(stream) && add_more(stream)) {
        }
        (void)!add_drafts(stream);
        if (stream->has_ended) {
            return producer_finish(producer);
        }
        struct pollfd readable = {.fd = stream->source.fd, .events = POLLIN};
        stream->added = 0;
        bool wants_more = has_room(stream);
        stream->is_full = false;
        bool waits = !wants_more || !has_line(stream);
        bool is_idle = wants_more && waits && weir_pending(producer->weir) == 0;
        const struct produce_input *input = stream->input;
        int status = input->before_turn
                         ? input->before_turn(input->context, producer, is_idle ? readable.fd : -1)
                         : 0;
        if (status == 0) {
            waits = waits && (wants_more || weir_pending(producer->weir) > 0);
            status = producer_turn(producer, wants_more ? &readable : &none, waits);
        }
        if (status != 0) {
            return status;
        }
        stream->has_ended = stream->has_ended || producer->status != 0;
    }
}

uint32_t produce_input_batch_max(uint64_t in_flight_max)
{
    uint64_t batch_max = in_flight_max / 4;
    return batch_max < 1                  ? 1
           : batch_max < BATCH_EVENTS_MAX ? (uint32_t)batch_max
                                          : BATCH_EVENTS_MAX;
}

// What the whole has come to.
static int say_what_is_missing(const struct stream *stream, int status)
{
    const struct copies *copies = stream->input->copies;
    if (copies && copies->incomplete > 0) {
        cli_say("%" PRIu64 " event%s no room for all attributes that say where a copy is from: an "
                "event has at most %d, of %d KiB together",
                copies->incomplete, copies->incomplete == 1 ? " has" : "s have", ATTRIBUTES_MAX,
                (int)(ATTRIBUTES_BYTES_MAX / KIB));
    }
    if (copies && copies->unmarked > 0) {
        cli_say("%" PRIu64 " of them can only be recognised by content if you repeat the import",
                copies->unmarked);
    }
    if (copies && copies->orphans > 0) {
        cli_say("%" PRIu64 " event%s parent, which was not copied before: copy parents first, or "
                "together with their children",
                copies->orphans, copies->orphans == 1 ? " has lost its" : "s have lost their");
    }
    if (stream->skipped == 0) {
        return status;
    }
    cli_say("%" PRIu64 " line%s skipped", stream->skipped,
            stream->skipped == 1 ? " was" : "s were");
    return status ? status : STATUS_SKIPPED;
}

static int open_source(struct stream *stream, struct reason *reason)
{
    const struct produce_input *input = stream->input;
    struct line_source *source = &stream->source;
    size_t line_max = weir_data_bytes_max(stream->producer->weir);
    if (input->is_json) {
        line_max = line_max * JSON_BYTES_PER_BYTE + JSON_BYTES_EXTRA;
    }
    if (input->source) {
        *source = *input->source;
        *input->source = (struct line_source){.fd = -1};
        source->line_max = line_max;
        return 0;
    }
    int err = line_source_open(source, input->path, line_max, reason);
    source->is_text = !input->encoding || strcmp(input->encoding, "binary") != 0;
    return err != 0 ? err : text_decoder_init(&source->text, input->encoding, reason);
}

int produce_input_run(const struct produce_input *input, struct producer *producer,
                      struct buffer *name_out, bool *names_several_out)
{
    struct stream stream = {
        .input = input,
        .producer = producer,
        .batch_max = produce_input_batch_max(input->in_flight_max),
        .name = name_out,
        .names_several = names_several_out,
        .has_warned = producer->options->is_quiet,
    };
    for (size_t i = 0; i < input->attributes_count; i++) {
        stream.attributes_bytes += input->attributes[i].key.length;
        stream.attributes_bytes += input->attributes[i].value.length;
    }
    struct reason reason = {0};
    int status = STATUS_FAILURE;
    stream.drafts = calloc(stream.batch_max, sizeof *stream.drafts);
    if (!stream.drafts) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    producer->copies = input->copies;
    if (open_source(&stream, &reason) == 0) {
        status = say_what_is_missing(&stream, run(&stream));
    } else {
        cli_say("%s", reason.text);
    }
    producer->copies = NULL;
    line_source_close(&stream.source);
    event_json_deinit(&stream.json);
    name_slips_deinit(&stream.slips);
    free(stream.drafts);
    return status;
}
