// The node sets the scope, so that a token cannot make another token's import skip events. Every
// token may read the records, so the scope has hashes and not the names themselves.

#include "server/session/import_record_check.h"

#include <assert.h>

#include "proto/base/hash.h"
#include "proto/model/import_record.h"
#include "proto/model/rights.h"
#include "server/session/service_state.h"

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

static int append_record(struct buffer *out, struct bytes data, const struct rights *rights)
{
    uint8_t hashes[RIGHTS_ENTRIES_MAX * IMPORT_SCOPE_LENGTH];
    size_t count = rights ? rights->produce.count : 1;
    for (size_t i = 0; i < count; i++) {
        struct bytes right =
            rights ? rights->produce.entries[i].text : bytes_of_text(IMPORT_SCOPE_ALL);
        store_be64(hashes + i * IMPORT_SCOPE_LENGTH, hash64(right));
    }
    const struct attribute scope = {.key = bytes_of_text(IMPORT_RECORD_SCOPE),
                                    .value = bytes_of(hashes, count * IMPORT_SCOPE_LENGTH)};
    struct buffer attributes = {0};
    int err = attributes_append(&attributes, &scope, 1, (struct event_id){0});
    if (err == 0) {
        err = event_append(out, bytes_of_text(IMPORTS_NAMESPACE), data, buffer_bytes(&attributes));
    }
    buffer_deinit(&attributes);
    return err;
}

enum wire_error import_record_check(struct service *service, const struct produce_input *input,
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
    if (rights && (rights->produce.count == 0 || rights->consume.count == 0)) {
        reason_set(reason, 0, "an import needs a token with rights to produce and to consume");
        return WIRE_DENIED;
    }
    if (append_record(out, event.data, rights)) {
        reason_set(reason, 0, "out of memory: nothing was stored");
        return WIRE_BUSY;
    }
    service->runs[0] = (struct append_run){.count = 1, .length = (uint32_t)out->length};
    *draft_out = (struct produce_draft){.runs_count = 1, .is_system = true};
    return 0;
}
