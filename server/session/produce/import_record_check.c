// The node sets the writer and its rights, so that a token cannot make the import of another client
// skip events that it could not have stored itself. Readers get whole events, so each right has a
// copy of its own, which shows neither the writer nor its other rights.

#include "server/session/produce/import_record_check.h"

#include <assert.h>

#include "proto/model/access/rights.h"
#include "proto/model/events/import_record.h"
#include "server/session/access/access.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

bool produce_is_import_record(const struct produce_input *input)
{
    struct bytes rest = input->events;
    struct event event;
    return input->count == 1 && event_next(&rest, &event) == 0 && rest.length == 0 &&
           namespace_is_imports(event.name);
}

static bool is_record_data(struct bytes data)
{
    for (size_t i = 0; i < data.length; i++) {
        if (data.data[i] != ' ' && (data.data[i] < '0' || data.data[i] > '9')) {
            return false;
        }
    }
    return data.length > 0 && data.length <= IMPORT_RECORD_BYTES_MAX;
}

// A claim has five numbers, and a list of events has pairs.
static bool is_claim(struct bytes data)
{
    size_t numbers_count = 0;
    for (size_t i = 0; i < data.length; i++) {
        numbers_count += data.data[i] == ' ';
    }
    return numbers_count % 2 == 1;
}

// Appends an event with one attribute, and adds it to the runs.
static int append_event(struct buffer *out, struct bytes data, const char *key, struct bytes value,
                        struct append_run *runs, uint32_t *runs_count)
{
    static_assert(1 + RIGHTS_ENTRIES_MAX <= CHUNK_EVENTS_MAX && 1 + RIGHTS_ENTRIES_MAX <= RUNS_MAX,
                  "a record and its copies fit one run, or a run each");
    const struct attribute attribute = {.key = bytes_of_text(key), .value = value};
    size_t start = out->length;
    struct buffer attributes = {0};
    int err = attributes_append(&attributes, &attribute, 1, (struct event_id){0});
    if (err == 0) {
        err = event_append(out, bytes_of_text(IMPORTS_NAMESPACE), data, buffer_bytes(&attributes));
    }
    buffer_deinit(&attributes);
    if (err != 0) {
        return err;
    }
    size_t length = out->length - start;
    if (*runs_count == 0 || runs[*runs_count - 1].length + length > CHUNK_BODY_BYTES_CLOSE) {
        runs[(*runs_count)++] = (struct append_run){0};
    }
    runs[*runs_count - 1].count++;
    runs[*runs_count - 1].length += (uint32_t)length;
    return 0;
}

static int append_record(struct buffer *out, struct bytes data, const struct session *session,
                         uint32_t *runs_count)
{
    const struct rights *rights = session->rights;
    struct append_run *runs = session->service->runs;
    struct bytes writer =
        rights ? session_token_name(session) : bytes_of_text(IMPORT_WRITER_UNLIMITED);
    int err = append_event(out, data, IMPORT_RECORD_WRITER, writer, runs, runs_count);
    uint32_t copies_count = rights && !is_claim(data) ? rights->produce.count : 0;
    for (uint32_t i = 0; err == 0 && i < copies_count; i++) {
        const struct filter_entry *right = &rights->produce.entries[i];
        const char *key = right->is_exact ? IMPORT_RECORD_NAME : IMPORT_RECORD_SUBTREE;
        err = append_event(out, data, key, right->text, runs, runs_count);
    }
    return err;
}

enum wire_error import_record_check(struct session *session, const struct produce_input *input,
                                    struct buffer *out, struct produce_draft *draft_out,
                                    struct reason *reason)
{
    assert(produce_is_import_record(input) && out->length == 0);
    const struct rights *rights = input->rights;
    struct bytes rest = input->events;
    struct event event;
    event_next_trusted(&rest, &event);
    if (!is_record_data(event.data)) {
        reason_set(reason, 0, IMPORTS_NAMESPACE " is reserved for weir import: nothing was stored");
        return WIRE_INVALID_NAMESPACE;
    }
    if (session->derived) {
        reason_set(reason, 0, "a derived token cannot import: nothing was stored");
        return WIRE_DENIED;
    }
    if (rights && (rights->produce.count == 0 || rights->consume.count + rights->read.count == 0)) {
        reason_set(reason, 0, "an import needs a token with rights to produce and to consume");
        return WIRE_DENIED;
    }
    uint32_t runs_count = 0;
    if (append_record(out, event.data, session, &runs_count)) {
        reason_set(reason, 0, "out of memory: nothing was stored");
        return WIRE_BUSY;
    }
    *draft_out = (struct produce_draft){.runs_count = runs_count, .is_system = true};
    return 0;
}
