// The node sets the writer and its rights, so that a token cannot make the import of another client
// skip events that it could not have stored itself.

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

static int append_record(struct buffer *out, struct bytes data, const struct session *session)
{
    static_assert(1 + RIGHTS_ENTRIES_MAX <= ATTRIBUTES_MAX &&
                      (1 + RIGHTS_ENTRIES_MAX) * (NAMESPACE_BYTES_MAX + 32) <= ATTRIBUTES_BYTES_MAX,
                  "a record has room for all rights");
    const struct rights *rights = session->rights;
    struct attribute list[1 + RIGHTS_ENTRIES_MAX] = {{
        .key = bytes_of_text(IMPORT_RECORD_WRITER),
        .value = rights ? session_token_name(session) : bytes_of_text(IMPORT_WRITER_UNLIMITED),
    }};
    uint32_t rights_count = rights ? rights->produce.count : 0;
    for (uint32_t i = 0; i < rights_count; i++) {
        const struct filter_entry *right = &rights->produce.entries[i];
        list[1 + i] = (struct attribute){
            .key = bytes_of_text(right->is_exact ? IMPORT_RECORD_NAME : IMPORT_RECORD_SUBTREE),
            .value = right->text,
        };
    }
    struct buffer attributes = {0};
    int err = attributes_append(&attributes, list, 1 + rights_count, (struct event_id){0});
    if (err == 0) {
        err = event_append(out, bytes_of_text(IMPORTS_NAMESPACE), data, buffer_bytes(&attributes));
    }
    buffer_deinit(&attributes);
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
    if (append_record(out, event.data, session)) {
        reason_set(reason, 0, "out of memory: nothing was stored");
        return WIRE_BUSY;
    }
    session->service->runs[0] = (struct append_run){.count = 1, .length = (uint32_t)out->length};
    *draft_out = (struct produce_draft){.runs_count = 1, .is_system = true};
    return 0;
}
