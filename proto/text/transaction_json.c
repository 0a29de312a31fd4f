// The text is scanned in place, and each event is encoded as soon as it is read. So no tree of the
// whole transaction is built, and memory is that of the request plus that of one event.
//
// Whatever could silently weaken a condition is refused: an unknown or repeated key, a null for
// `expect` or for the time of a timer, and an expectation beside a trim.

#include "proto/text/transaction_json.h"

#include <assert.h>
#include <inttypes.h>
#include <strings.h>

#include "proto/base/utf8.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/calendar.h"
#include "proto/text/event_json.h"
#include "proto/text/json_scan.h"
#include "proto/text/parse.h"
#include "proto/text/timer_time.h"

enum { SHOWN_BYTES_MAX = 60 }; // of a name or key in a message

// The values of a part's members, as JSON. The data of an absent member is NULL.
struct members {
    struct bytes name;
    struct bytes expect;
    struct bytes events;
    struct bytes trim;
    struct bytes delay;
    struct bytes at;
    struct bytes cancel;
};

struct parts_reader {
    struct transaction_json *transaction;
    const uint8_t *at;  // where a fault is reported
    struct buffer name; // of the current part, once it is known to be valid
    struct buffer attributes;
    struct event_json event;
};

void transaction_json_deinit(struct transaction_json *transaction)
{
    buffer_deinit(&transaction->steps);
    buffer_deinit(&transaction->events);
}

// --- Values ------------------------------------------------------------------------------------

static int shown_length(struct bytes text)
{
    return text.length < SHOWN_BYTES_MAX ? (int)text.length : SHOWN_BYTES_MAX;
}

// Keys may be in any case, as those of events. Both texts have their quotes.
static bool is_key(struct bytes key, const char *wanted)
{
    return key.length == strlen(wanted) &&
           strncasecmp((const char *)key.data, wanted, key.length) == 0;
}

static bool is_text(struct bytes value, const char *text)
{
    return bytes_equal(value, bytes_of_text(text));
}

static bool is_absent(struct bytes value)
{
    return value.data == NULL || is_text(value, "null");
}

// Returns the inside of a string, with its escapes. Any other value gives no bytes.
static struct bytes inside_of(struct bytes value)
{
    return value.data[0] == '"' ? bytes_of(value.data + 1, value.length - 2) : bytes_of(NULL, 0);
}

static bool read_number(struct bytes value, uint64_t *number_out)
{
    char text[24] = "";
    if (value.length < sizeof text) {
        memcpy(text, value.data, value.length);
    }
    return parse_number(text, 0, SEQUENCE_MAX, number_out);
}

// --- Events ------------------------------------------------------------------------------------

static int check_size(const struct transaction_json *transaction, struct reason *reason)
{
    if (transaction->parts_count < STEPS_MAX && transaction->events_count <= PRODUCE_EVENTS_MAX &&
        transaction->steps.length + transaction->events.length <= NUMBERED_BYTES_MAX) {
        return 0;
    }
    return reason_set(reason, ERR_LIMIT,
                      "a transaction has at most %d parts, %d events and %d MiB; split it",
                      STEPS_MAX, PRODUCE_EVENTS_MAX, (int)(NUMBERED_BYTES_MAX / MIB));
}

static int parse_event(struct event_json *event, struct bytes json, struct reason *reason)
{
    int outcome = json.data[0] == '{'
                      ? event_json_read(event, json, (struct event_id){0}, NULL, 0, reason)
                      : EVENT_JSON_NONE;
    if (outcome == EVENT_JSON_NONE) {
        return reason_set(reason, ERR_INVALID, "not an event; write it as {\"data\": ...}");
    }
    if (outcome == 0 && (event->has_id || event->has_timestamp || event->number > 0)) {
        return reason_set(reason, ERR_INVALID,
                          "the node gives an event its id, timestamp and number; omit these keys, "
                          "or put them into attributes");
    }
    return outcome;
}

static int read_event(struct parts_reader *reader, struct bytes json, enum step_kind kind,
                      struct reason *reason)
{
    struct event_json *event = &reader->event;
    int err = parse_event(event, json, reason);
    if (err != 0) {
        return err;
    }
    struct bytes name = event->name.data != NULL ? event->name : buffer_bytes(&reader->name);
    if (name.length == 0) {
        return reason_set(reason, ERR_INVALID, "missing namespace, in the event or in its part");
    }
    if (kind != PART_PLAIN && !bytes_equal(name, buffer_bytes(&reader->name))) {
        return reason_set(reason, ERR_INVALID,
                          "a part with %s has one namespace; give this event its own part",
                          kind == PART_TIMER ? "delay or at" : "expect");
    }
    buffer_clear(&reader->attributes);
    if (event->attributes_count > 0 || !event_id_is_none(event->parent) || event->ttl_ms != 0) {
        err = attributes_append_ttl(&reader->attributes, event->attributes, event->attributes_count,
                                    event->parent, event->ttl_ms);
    }
    if (err != 0) {
        return err;
    }
    struct transaction_json *transaction = reader->transaction;
    transaction->events_count++;
    err = event_append(&transaction->events, name, event->data, buffer_bytes(&reader->attributes));
    return err != 0 ? err : check_size(transaction, reason);
}

static int read_events(struct parts_reader *reader, struct bytes array, struct step *step,
                       struct reason *reason)
{
    if (is_absent(array)) {
        return 0;
    }
    if (array.data[0] != '[') {
        return reason_set(reason, ERR_INVALID, "events is not an array, such as [{\"data\": 1}]");
    }
    struct json_items items = json_items_begin(array);
    struct bytes no_name;
    struct bytes json;
    while (json_items_next(&items, &no_name, &json)) {
        step->count++;
        int err = read_event(reader, json, step->kind, reason);
        if (err != 0) {
            const struct reason why = *reason;
            reader->at = json.data;
            return reason_set(reason, err, "event %" PRIu64 ": %s", step->count, why.text);
        }
    }
    return 0;
}

// --- Parts -------------------------------------------------------------------------------------

static int find_members(struct bytes part, struct members *members, struct reason *reason)
{
    if (part.data[0] != '{') {
        return reason_set(reason, ERR_INVALID, "not a JSON object");
    }
    struct json_items items = json_items_begin(part);
    struct bytes key;
    struct bytes value;
    while (json_items_next(&items, &key, &value)) {
        struct bytes *member = is_key(key, "\"namespace\"") ? &members->name
                               : is_key(key, "\"expect\"")  ? &members->expect
                               : is_key(key, "\"events\"")  ? &members->events
                               : is_key(key, "\"trim\"")    ? &members->trim
                               : is_key(key, "\"delay\"")   ? &members->delay
                               : is_key(key, "\"at\"")      ? &members->at
                               : is_key(key, "\"cancel\"")  ? &members->cancel
                                                            : NULL;
        if (member == NULL) {
            return reason_set(
                reason, ERR_INVALID,
                "unknown key %.*s (known: namespace, expect, events, trim, delay, at, cancel)",
                shown_length(key), (const char *)key.data);
        }
        if (member->data != NULL) {
            return reason_set(reason, ERR_INVALID, "duplicate key %.*s", shown_length(key),
                              (const char *)key.data);
        }
        *member = value;
    }
    return 0;
}

static int read_name(struct parts_reader *reader, struct bytes value, struct reason *reason)
{
    if (is_absent(value)) {
        return 0;
    }
    int err = value.data[0] == '"' ? json_append_unescaped(&reader->name, value) : ERR_INVALID;
    if (err == ERR_INVALID) {
        return reason_set(reason, err, "namespace is not a string of Unicode characters");
    }
    if (err == 0 && namespace_validate(buffer_bytes(&reader->name), reason) != 0) {
        buffer_clear(&reader->name);
        return ERR_INVALID;
    }
    return err;
}

static int read_expect(struct bytes value, struct step *step, struct reason *reason)
{
    if (is_text(value, "\"any\"")) {
        step->expect = EXPECT_ANY;
    } else if (is_text(value, "\"exists\"")) {
        step->expect = EXPECT_EXISTS;
    } else if (is_text(value, "\"none\"") || read_number(value, &step->number)) {
        step->expect = EXPECT_VERSION;
    } else {
        return reason_set(reason, ERR_INVALID,
                          "expect is %.*s, not a version such as 3, \"none\", \"exists\" or "
                          "\"any\"; for plain events, omit it",
                          shown_length(value), (const char *)value.data);
    }
    return 0;
}

static int read_trim(const struct members *members, struct step *step, struct reason *reason)
{
    if (members->expect.data != NULL || !is_absent(members->events)) {
        return reason_set(reason, ERR_INVALID,
                          "a trim cannot have expect or events; give them their own part");
    }
    struct json_items items =
        json_items_begin(members->trim.data[0] == '{' ? members->trim : bytes_of_text("{}"));
    struct bytes key;
    struct bytes value;
    if (json_items_next(&items, &key, &value) && items.rest.length == 0 &&
        (is_key(key, "\"keep\"") || is_key(key, "\"before\"")) &&
        read_number(value, &step->number)) {
        step->kind = is_key(key, "\"keep\"") ? PART_TRIM_KEEP : PART_TRIM_BEFORE;
        return 0;
    }
    return reason_set(reason, ERR_INVALID, "trim is not {\"keep\": COUNT} or {\"before\": NUMBER}");
}

static int read_numbered(struct parts_reader *reader, const struct members *members,
                         struct step *step, struct reason *reason)
{
    int err = read_expect(members->expect, step, reason);
    if (err != 0) {
        return err;
    }
    step->kind = PART_APPEND;
    err = read_events(reader, members->events, step, reason);
    if (step->count == 0) {
        step->kind = PART_CHECK;
    }
    return err;
}

static int read_plain(struct parts_reader *reader, const struct members *members, struct step *step,
                      struct reason *reason)
{
    step->kind = PART_PLAIN;
    int err = read_events(reader, members->events, step, reason);
    if (err == 0 && step->count == 0) {
        return reason_set(reason, ERR_INVALID, "nothing to do: give it events, expect or trim");
    }
    return err;
}

// Some encoders write the + of a zone as an escape.
static int read_time(const struct members *members, struct step *step, struct reason *reason)
{
    bool is_delay = members->delay.data != NULL;
    struct bytes value = is_delay ? members->delay : members->at;
    struct buffer text = {0};
    if (value.data[0] == '"' && json_append_unescaped(&text, value) == ERR_MEMORY) {
        buffer_deinit(&text);
        return ERR_MEMORY;
    }
    struct reason why;
    int err = is_delay ? timer_delay_parse(buffer_bytes(&text), &step->number, &why)
                       : timer_time_parse(buffer_bytes(&text), &step->time_ms, &why);
    buffer_deinit(&text);
    if (err != 0) {
        return reason_set(reason, err, "%s is %.*s, %s", is_delay ? "delay" : "at",
                          shown_length(value), (const char *)value.data, why.text);
    }
    return 0;
}

static int read_timer(struct parts_reader *reader, const struct members *members, struct step *step,
                      struct reason *reason)
{
    if (members->delay.data != NULL && members->at.data != NULL) {
        return reason_set(reason, ERR_INVALID, "give either delay or at");
    }
    if (!is_absent(members->trim)) {
        return reason_set(reason, ERR_INVALID, "a trim cannot have delay or at");
    }
    if (members->expect.data != NULL && !is_text(members->expect, "\"any\"")) {
        return reason_set(reason, ERR_INVALID,
                          "a timer fires later, so it can only expect \"any\"; give a condition "
                          "its own part");
    }
    step->kind = PART_TIMER;
    step->expect = members->expect.data != NULL ? EXPECT_ANY : EXPECT_NO_NUMBER;
    int err = read_time(members, step, reason);
    if (err == 0) {
        err = read_events(reader, members->events, step, reason);
    }
    return err != 0 ? err : part_check(step, reason);
}

static int read_cancel(const struct members *members, struct step *step, struct reason *reason)
{
    if (members->expect.data != NULL || members->delay.data != NULL || members->at.data != NULL ||
        !is_absent(members->events) || !is_absent(members->trim)) {
        return reason_set(reason, ERR_INVALID,
                          "a cancel has only a namespace; give the other keys their own part");
    }
    struct event_id id;
    if (event_id_parse(inside_of(members->cancel), &id, NULL) != 0) {
        return reason_set(reason, ERR_INVALID, "cancel is %.*s, not a string with a timer's id",
                          shown_length(members->cancel), (const char *)members->cancel.data);
    }
    *step = part_cancel_of(step->name, id);
    return 0;
}

static int read_step(struct parts_reader *reader, const struct members *members, struct step *step,
                     struct reason *reason)
{
    bool is_trim = !is_absent(members->trim);
    bool is_timer = members->delay.data != NULL || members->at.data != NULL;
    bool is_cancel = members->cancel.data != NULL;
    if (!is_trim && !is_timer && !is_cancel && members->expect.data == NULL) {
        return read_plain(reader, members, step, reason);
    }
    step->name = buffer_bytes(&reader->name);
    if (step->name.length == 0) {
        return reason_set(reason, ERR_INVALID, "missing namespace");
    }
    if (is_cancel) {
        return read_cancel(members, step, reason);
    }
    if (is_timer) {
        return read_timer(reader, members, step, reason);
    }
    return is_trim ? read_trim(members, step, reason)
                   : read_numbered(reader, members, step, reason);
}

static int read_part(struct parts_reader *reader, struct bytes json, struct reason *reason)
{
    struct members members = {0};
    int err = find_members(json, &members, reason);
    if (err != 0) {
        return err;
    }
    err = read_name(reader, members.name, reason);
    if (err != 0) {
        return err;
    }
    struct step step = {0};
    err = read_step(reader, &members, &step, reason);
    if (err != 0) {
        return err;
    }
    err = step_append(&reader->transaction->steps, &step);
    return err != 0 ? err : check_size(reader->transaction, reason);
}

// --- The text ----------------------------------------------------------------------------------

// Removes the token, and the whitespace after it, if *rest begins with it.
static bool take_token(struct bytes *rest, const char *token)
{
    size_t length = strlen(token);
    if (rest->length < length || memcmp(rest->data, token, length) != 0) {
        return false;
    }
    *rest = bytes_of(rest->data + length, rest->length - length);
    json_skip_blanks(rest);
    return true;
}

// `rest` begins at the fault.
static int explain_syntax(struct bytes rest, struct reason *reason)
{
    const uint8_t *end = memchr(rest.data, '\n', rest.length);
    struct bytes line = bytes_of(rest.data, end ? (size_t)(end - rest.data) : rest.length);
    uint8_t first = rest.data[0];
    const char *hint = first == '}' || first == ']'   ? ": a comma too many, or a wrong bracket"
                       : first == '{' || first == '[' ? ": a missing comma, or too many levels"
                                                      : "";
    return reason_set(reason, ERR_INVALID, "not JSON at '%.*s'%s", shown_length(line),
                      (const char *)line.data, hint);
}

static int take_part(struct parts_reader *reader, struct bytes *rest, struct reason *reason)
{
    struct transaction_json *transaction = reader->transaction;
    struct bytes json;
    int err;
    buffer_clear(&reader->name);
    reader->at = rest->data;
    if (json_take_value(rest, &json)) {
        err = read_part(reader, json, reason);
    } else if (rest->length == 0) {
        err = reason_set(reason, ERR_INVALID, "the text ends before the part does");
    } else {
        reader->at = rest->data;
        err = explain_syntax(*rest, reason);
    }
    transaction->has_bad_part = err != 0;
    transaction->parts_count += err == 0;
    return err;
}

// The opening bracket is already taken.
static int read_array(struct parts_reader *reader, struct bytes rest, struct reason *reason)
{
    for (bool is_first = true; !take_token(&rest, "]"); is_first = false) {
        reader->at = rest.data;
        if (!is_first && !take_token(&rest, ",")) {
            return reason_set(reason, ERR_INVALID, "missing , or ] after part %u",
                              reader->transaction->parts_count);
        }
        int err = take_part(reader, &rest, reason);
        if (err != 0) {
            return err;
        }
    }
    reader->at = rest.data;
    return rest.length == 0 ? 0
                            : reason_set(reason, ERR_INVALID, "text follows the array of parts");
}

static int read_parts(struct parts_reader *reader, struct bytes rest, struct reason *reason)
{
    (void)take_token(&rest, "\xef\xbb\xbf"); // a byte order mark
    json_skip_blanks(&rest);
    if (take_token(&rest, "[")) {
        return read_array(reader, rest, reason);
    }
    int err = 0;
    while (err == 0 && rest.length > 0) {
        err = take_part(reader, &rest, reason);
    }
    return err;
}

// Puts the line and the part in front of the reason.
static int locate_fault(const struct parts_reader *reader, struct bytes text, int err,
                        struct reason *reason)
{
    const struct reason why = *reason;
    struct bytes name = buffer_bytes(&reader->name);
    uint32_t part = reader->transaction->parts_count + 1;
    size_t line = 1;
    for (const uint8_t *at = text.data; at < reader->at; at++) {
        line += *at == '\n';
    }
    if (!reader->transaction->has_bad_part) {
        reason_set(reason, err, "line %zu: %s", line, why.text);
    } else if (name.length == 0) {
        reason_set(reason, err, "line %zu, part %u: %s", line, part, why.text);
    } else {
        reason_set(reason, err, "line %zu, part %u (%.*s): %s", line, part, shown_length(name),
                   (const char *)name.data, why.text);
    }
    utf8_clean(reason->text); // it may quote the text
    return err;
}

int transaction_json_read(struct transaction_json *transaction, struct bytes text,
                          struct reason *reason)
{
    assert(transaction->parts_count == 0 && transaction->events_count == 0 && reason != NULL);
    struct parts_reader reader = {.transaction = transaction};
    reason_clear(reason);
    int err = read_parts(&reader, text, reason);
    if (err == ERR_MEMORY) {
        reason_set(reason, err, "%s", err_text(err));
    } else if (err != 0) {
        err = locate_fault(&reader, text, err, reason);
    } else if (transaction->parts_count == 0) {
        err = reason_set(reason, ERR_INVALID,
                         "the transaction has no parts; a part is a JSON object such as "
                         "{\"namespace\":\"/a\",\"expect\":3,\"events\":[{\"data\":\"x\"}]}");
    }
    event_json_deinit(&reader.event);
    buffer_deinit(&reader.attributes);
    buffer_deinit(&reader.name);
    return err;
}

// --- Results -----------------------------------------------------------------------------------

static void write_first(struct json_writer *to, struct event_id id, uint64_t number)
{
    if (event_id_is_none(id)) {
        json_write(to, "\"id\":null");
    } else {
        char text[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format(id, text);
        json_write_format(to, "\"id\":\"%s\"", text);
    }
    if (number == 0) {
        json_write(to, ",\"number\":null");
    } else {
        json_write_format(to, ",\"number\":%" PRIu64, number);
    }
}

void transaction_json_write_timer(struct json_writer *to, struct event_id id, uint64_t due_ms,
                                  bool is_cancelled)
{
    if (event_id_is_none(id)) {
        json_write(to, ",\"timer\":null");
        return;
    }
    char text[EVENT_ID_TEXT_LENGTH + 1];
    event_id_format(id, text);
    json_write_format(to, ",\"timer\":\"%s\"", text);
    if (due_ms > 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(due_ms, time);
        json_write_format(to, ",\"due\":\"%s\"", time);
    }
    json_write(to, is_cancelled ? ",\"cancelled\":true" : "");
}

static void write_part(struct json_writer *to, const struct part_result *result, bool is_repeat)
{
    enum step_kind kind = result->part.kind;
    json_write(to, "{");
    write_first(to, result->first, result->number);
    json_write_format(to, ",\"count\":%u", result->count);
    if ((kind == PART_APPEND || kind == PART_CHECK) && !is_repeat) {
        json_write_format(to, ",\"version\":%" PRIu64, result->version);
    } else {
        json_write(to, ",\"version\":null");
    }
    if (part_kind_is_trim(kind) && !is_repeat) {
        json_write_format(to, ",\"removed\":%" PRIu64, result->removed);
    } else if (kind == PART_TIMER) {
        transaction_json_write_timer(to, result->first, result->due_ms, result->is_cancelled);
    } else if (kind == PART_CANCEL) {
        json_write_format(to, ",\"cancelled\":%s", result->is_cancelled ? "true" : "false");
    }
    json_write(to, "}");
}

void transaction_json_write_result(struct json_writer *to, const struct produce_verdict *verdict,
                                   part_result_source *next, void *context)
{
    assert(verdict->outcome == OUTCOME_STORED || verdict->outcome == OUTCOME_REPEATED);
    write_first(to, verdict->first, verdict->number);
    if (verdict->number > 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(verdict->time_ms, time);
        json_write_format(to, ",\"timestamp\":\"%s\"", time);
    }
    const bool is_repeat = verdict->outcome == OUTCOME_REPEATED;
    json_write_format(to, ",\"repeated\":%s,\"parts\":", is_repeat ? "true" : "false");
    if (next == NULL) {
        json_write(to, "null");
        return;
    }
    json_write(to, "[");
    struct part_result result;
    for (bool is_first = true; next(context, &result); is_first = false) {
        json_write(to, is_first ? "" : ",");
        write_part(to, &result, is_repeat);
    }
    json_write(to, "]");
}
