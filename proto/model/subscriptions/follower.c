// Notes and rows are big-endian numbers, followed by texts with a length of two bytes. Decoders
// ignore further bytes, which leaves room for later fields.

#include "proto/model/subscriptions/follower.h"

#include <assert.h>

#include "proto/base/bookmark_name.h"
#include "proto/base/utf8.h"
#include "proto/model/events/namespace.h"
#include "proto/model/subscriptions/parked_event.h"
#include "proto/model/subscriptions/subscription_event.h"

enum {
    OWNER_DIGITS = 8,
    NOTE_MARK = 0x80,        // in the place of the layout version of checkpoint_tail.h
    NOTE_HEARD_LATER = 0x80, // added to the phase
    NOTE_HEAD_LENGTH = 14,
    NOTE_FAILURES_LENGTH = 32, // an optional second part, before its text
    ROW_HEAD_LENGTH = 41,
    ROW_SKIPPED_LENGTH = 8, // optional, after the texts
    TEXT_HEAD_LENGTH = 2,
};

enum { ROW_STALLED = 1 << 0, ROW_LAG_PARTIAL = 1 << 1, ROW_PARKED_PARTIAL = 1 << 2 };

#define TEXT_LONG_PAUSE                                                                            \
    "a job has waited for over 15 minutes: end the pause with `weir subscriptions set NAME "       \
    "--resume'"

// --- Kinds -------------------------------------------------------------------------------------

bool name_has_prefix(struct bytes name, const char *prefix)
{
    return name.length >= strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}

bool name_is_link_bookmark(struct bytes name)
{
    // A Redis group is named GROUP@KEY.
    return name_has_prefix(name, LINK_BOOKMARK_PREFIX) && !memchr(name.data, '@', name.length);
}

// The digits tell an owner from a worker's attribute such as "processor-id".
static bool is_owner(struct bytes key, const char *prefix)
{
    const size_t length = strlen(prefix) + OWNER_DIGITS;
    if (key.length < length || !name_has_prefix(key, prefix)) {
        return false;
    }
    const struct bytes suffix = bytes_of(key.data + length, key.length - length);
    if (suffix.length > 0 && !bytes_equal(suffix, bytes_of_text(OWNER_DOTS_SUFFIX))) {
        return false;
    }
    for (size_t i = strlen(prefix); i < length; i++) {
        uint8_t digit = key.data[i];
        if ((digit < '0' || digit > '9') && (digit < 'a' || digit > 'f')) {
            return false;
        }
    }
    return true;
}

static bool is_replay(struct bytes name, const struct subscription_definition *definition)
{
    const struct filter_entry *entry = &definition->entries[0];
    if (definition->entries_count != 1 || !entry->is_exact || !namespace_is_parked(entry->text)) {
        return false;
    }
    const size_t prefix = sizeof PARKED_NAMESPACE - 1;
    const struct bytes parker = bytes_of(entry->text.data + prefix, entry->text.length - prefix);
    struct replay_name room;
    return bytes_equal(name, replay_name(parker, &room));
}

enum follower_kind follower_kind_of(struct bytes name,
                                    const struct subscription_definition *definition)
{
    const struct bytes key = definition->key_attribute;
    if (is_replay(name, definition)) {
        return FOLLOWER_NONE;
    }
    if (name_is_link_bookmark(name)) {
        return FOLLOWER_LINK;
    }
    if (name_has_prefix(name, ARCHIVE_BOOKMARK_PREFIX) &&
        name_has_prefix(key, ARCHIVE_OWNER_PREFIX)) {
        return FOLLOWER_ARCHIVE;
    }
    if (name_has_prefix(name, BACKUP_BOOKMARK_PREFIX) && is_owner(key, BACKUP_OWNER_PREFIX)) {
        return FOLLOWER_BACKUP;
    }
    if (name_has_prefix(name, PROCESSOR_BOOKMARK_PREFIX) && is_owner(key, PROCESSOR_OWNER_PREFIX)) {
        return FOLLOWER_PROCESSOR;
    }
    return FOLLOWER_WORKER;
}

const char *follower_kind_name(enum follower_kind kind)
{
    static const char NAMES[][sizeof "processor"] = {
        [FOLLOWER_WORKER] = "worker",       [FOLLOWER_LINK] = "link",
        [FOLLOWER_ARCHIVE] = "archive",     [FOLLOWER_BACKUP] = "backup",
        [FOLLOWER_PROCESSOR] = "processor",
    };
    assert(kind != FOLLOWER_NONE && kind <= FOLLOWER_PROCESSOR);
    return NAMES[kind];
}

// --- Texts -------------------------------------------------------------------------------------

struct bytes follower_clean_reason(struct bytes text, uint8_t out[FOLLOWER_REASON_BYTES_MAX])
{
    size_t length = 0;
    for (size_t at = 0; at < text.length;) {
        size_t step = utf8_sequence(text.data + at, text.length - at);
        struct bytes character = bytes_of(text.data + at, step);
        if (step == 0 || utf8_is_hidden(character.data, step)) {
            character = bytes_of_text(step == 0 ? "?" : " ");
        }
        if (length + character.length > FOLLOWER_REASON_BYTES_MAX) {
            break;
        }
        memcpy(out + length, character.data, character.length);
        length += character.length;
        at += step > 0 ? step : 1;
    }
    return bytes_of(out, length);
}

static int append_text(struct buffer *out, struct bytes text)
{
    uint8_t head[TEXT_HEAD_LENGTH];
    assert(text.length <= FOLLOWER_REASON_BYTES_MAX);
    store_be16(head, (uint16_t)text.length);
    int err = buffer_append(out, bytes_of(head, sizeof head));
    return err ? err : buffer_append(out, text);
}

static bool take_text(struct bytes *rest, struct bytes *text_out)
{
    if (rest->length < TEXT_HEAD_LENGTH) {
        return false;
    }
    const struct bytes text = bytes_of(rest->data + TEXT_HEAD_LENGTH, load_be16(rest->data));
    size_t left = rest->length - TEXT_HEAD_LENGTH;
    if (text.length > left || text.length > FOLLOWER_REASON_BYTES_MAX || !utf8_is_valid(text)) {
        return false;
    }
    *rest = bytes_of(text.data + text.length, left - text.length);
    *text_out = text;
    return true;
}

// --- Notes -------------------------------------------------------------------------------------

bool follower_is_failing(const struct follower_failures *failures, uint64_t now_ms,
                         uint64_t timeout_ms)
{
    return failures->count >= FOLLOWER_FAILURES_MIN && now_ms >= failures->first_ms &&
           now_ms - failures->first_ms >= timeout_ms;
}

static struct bytes stored_reason(struct bytes reason)
{
    return bytes_of_text(reason.length > 0 ? FOLLOWER_TEXT_STUCK : "");
}

static int append_failures(const struct follower_note *note, struct buffer *out)
{
    uint8_t head[NOTE_FAILURES_LENGTH];
    if (note->skipped == 0 && note->failures.count == 0) {
        return 0;
    }
    store_be64(head, note->skipped);
    store_be64(head + 8, note->failures.count);
    store_be64(head + 16, note->failures.first_ms);
    store_be64(head + 24, note->failures.last_ms);
    int err = buffer_append(out, bytes_of(head, sizeof head));
    return err ? err : append_text(out, bytes_of_text(""));
}

static void take_failures(struct bytes rest, struct follower_note *note)
{
    if (rest.length < NOTE_FAILURES_LENGTH) {
        return;
    }
    const uint8_t *head = rest.data;
    rest = bytes_of(head + NOTE_FAILURES_LENGTH, rest.length - NOTE_FAILURES_LENGTH);
    struct bytes ignored;
    if (take_text(&rest, &ignored)) {
        note->skipped = load_be64(head);
        note->failures.count = load_be64(head + 8);
        note->failures.first_ms = load_be64(head + 16);
        note->failures.last_ms = load_be64(head + 24);
    }
}

int follower_note_encode(const struct follower_note *note, struct buffer *out)
{
    assert(note->phase != FOLLOWER_UNHEARD);
    uint8_t head[NOTE_HEAD_LENGTH] = {NOTE_MARK, (uint8_t)note->phase};
    head[1] |= note->may_be_heard_later ? NOTE_HEARD_LATER : 0;
    store_be64(head + 2, note->heard_ms);
    store_be32(head + 10, note->behind_ms);
    if (buffer_append(out, bytes_of(head, sizeof head)) ||
        append_text(out, stored_reason(note->reason))) {
        return ERR_MEMORY;
    }
    return append_failures(note, out);
}

bool follower_note_decode(struct bytes tail, struct follower_note *note_out)
{
    if (tail.length < NOTE_HEAD_LENGTH || tail.data[0] != NOTE_MARK) {
        return false;
    }
    int phase = tail.data[1] & ~NOTE_HEARD_LATER;
    if (phase < FOLLOWER_RUNNING || phase > FOLLOWER_SILENT) {
        return false;
    }
    struct follower_note note = {.phase = (enum follower_phase)phase,
                                 .may_be_heard_later = tail.data[1] & NOTE_HEARD_LATER,
                                 .heard_ms = load_be64(tail.data + 2),
                                 .behind_ms = load_be32(tail.data + 10)};
    struct bytes rest = bytes_of(tail.data + NOTE_HEAD_LENGTH, tail.length - NOTE_HEAD_LENGTH);
    if (!take_text(&rest, &note.reason)) {
        return false;
    }
    note.reason = stored_reason(note.reason);
    take_failures(rest, &note);
    *note_out = note;
    return true;
}

// --- Rows --------------------------------------------------------------------------------------

void follower_row_judge(struct follower_row *row, enum follower_phase phase, struct bytes failure,
                        bool is_behind)
{
    if (row->is_paused) { // its jobs are meant to wait, but the pause may have been forgotten
        row->is_failing = false;
        row->is_stalled = is_behind;
        row->reason = is_behind ? bytes_of_text(TEXT_LONG_PAUSE) : (struct bytes){0};
        row->state = bytes_of_text("paused");
        return;
    }
    bool is_stuck = row->reason.length > 0;
    row->is_failing = !is_stuck && phase != FOLLOWER_SILENT && failure.length > 0;
    row->reason = row->is_failing ? failure : row->reason;
    row->is_stalled = is_stuck || phase == FOLLOWER_SILENT || row->is_failing || is_behind;
    row->state = bytes_of_text(is_stuck                    ? "stuck"
                               : phase == FOLLOWER_SILENT  ? "silent"
                               : row->is_failing           ? "failing"
                               : is_behind                 ? "behind"
                               : phase == FOLLOWER_UNHEARD ? "unknown"
                               : phase == FOLLOWER_ENDED   ? "away"
                                                           : "ok");
}

int follower_row_encode(const struct follower_row *row, struct buffer *out)
{
    uint8_t head[ROW_HEAD_LENGTH];
    store_be64(head, row->lag_events);
    store_be64(head + 8, row->lag_ms);
    store_be64(head + 16, row->heard_ago_ms);
    store_be64(head + 24, row->parked);
    store_be32(head + 32, row->consumers);
    store_be32(head + 36, row->report_every_ms);
    head[40] = (uint8_t)((row->is_stalled ? ROW_STALLED : 0) |
                         (row->is_lag_partial ? ROW_LAG_PARTIAL : 0) |
                         (row->is_parked_partial ? ROW_PARKED_PARTIAL : 0));
    if (buffer_append(out, bytes_of(head, sizeof head)) || append_text(out, row->name) ||
        append_text(out, row->kind) || append_text(out, row->state) ||
        append_text(out, row->reason)) {
        return ERR_MEMORY;
    }
    uint8_t skipped[ROW_SKIPPED_LENGTH];
    store_be64(skipped, row->skipped);
    return row->skipped > 0 ? buffer_append(out, bytes_of(skipped, sizeof skipped)) : 0;
}

int follower_row_decode(struct bytes encoded, struct follower_row *row_out)
{
    if (encoded.length < ROW_HEAD_LENGTH) {
        return ERR_INVALID;
    }
    const uint8_t *head = encoded.data;
    struct follower_row row = {
        .lag_events = load_be64(head),
        .lag_ms = load_be64(head + 8),
        .heard_ago_ms = load_be64(head + 16),
        .parked = load_be64(head + 24),
        .consumers = load_be32(head + 32),
        .report_every_ms = load_be32(head + 36),
        .is_stalled = head[40] & ROW_STALLED,
        .is_lag_partial = head[40] & ROW_LAG_PARTIAL,
        .is_parked_partial = head[40] & ROW_PARKED_PARTIAL,
    };
    struct bytes rest = bytes_of(head + ROW_HEAD_LENGTH, encoded.length - ROW_HEAD_LENGTH);
    if (!take_text(&rest, &row.name) || !take_text(&rest, &row.kind) ||
        !take_text(&rest, &row.state) || !take_text(&rest, &row.reason)) {
        return ERR_INVALID;
    }
    row.skipped = rest.length >= ROW_SKIPPED_LENGTH ? load_be64(rest.data) : 0;
    *row_out = row;
    return 0;
}
