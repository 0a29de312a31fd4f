// The validation of produced events, plain or numbered. Only the service validates events; the
// leader validates forwarded events again.
#pragma once

#include "proto/model/numbered/numbered.h"
#include "proto/model/requests/reply.h"

struct event;
struct rights;
struct service;

// The findings of a validation.
struct produce_draft {
    uint32_t runs_count; // in service->runs
    bool has_parents;    // some that are not here; in service->parents
    bool has_orphans;    // parents that cannot be awaited
    bool has_ttl;        // some events have a time to live
    bool has_mqtt;       // some events are in the folders of MQTT
    bool must_unmark;    // the events may be stored only after produce_unmark_copies
    bool may_be_mixed;   // some namespaces may have numbered events
    bool is_system;      // the event is an import record
    struct bytes name;   // of a numbered produce or a transaction: of its first event, if any
    uint8_t key_hash[KEY_HASH_LENGTH]; // of a local key
    uint32_t steps_count;              // with steps that are not parts, `name` is empty
    bool has_bad_part;                 // a transaction is refused because of one part,
    uint32_t bad_part;                 // which has this index
};

struct produce_input {
    struct bytes events;
    uint32_t count;
    struct bytes steps; // of a numbered produce
    uint64_t data_bytes_max;
    const struct rights *rights; // NULL: all
    bool is_of_mqtt; // it may use the folders of MQTT, and needs no right for a time to live
    bool are_plain;  // not numbered, keyed or timers, so transient copies need no such right either
};

// Checks the limits, every event and the rights, and cuts the events into runs. Returns 0, or the
// error for the client with its text.
enum wire_error produce_check(struct service *service, const struct produce_input *input,
                              struct produce_draft *draft_out, struct reason *reason) MUST_CHECK;

// The same for a numbered produce, which has further limits. For a transaction, see
// transaction_check.h.
enum wire_error produce_check_numbered(struct service *service, const struct produce_input *input,
                                       const struct produce_conditions *conditions,
                                       struct produce_draft *draft_out,
                                       struct reason *reason) MUST_CHECK;

// The same for a plain produce with a local key. Appends the events to `out`, with the key in the
// last of them, and cuts those into runs.
enum wire_error produce_check_local(struct service *service, const struct produce_input *input,
                                    struct bytes key, struct buffer *out,
                                    struct produce_draft *draft_out,
                                    struct reason *reason) MUST_CHECK;

// A token without the right to trim may store transient copies, but they expire only if it is a
// link's and no policy matches their name. Writes the checked events to the empty `out`, with such
// copies as lasting events, and points the input at them. The caller checks it again. Returns 0 or
// WIRE_BUSY.
enum wire_error produce_unmark_copies(struct service *service, struct produce_input *input,
                                      struct buffer *out, struct reason *reason) MUST_CHECK;

// Returns ERR_INVALID, with a reason, if the event has a time to live and the rights lack the right
// to trim it. `rights` may be NULL.
int produce_check_ttl(const struct rights *rights, const struct event *event,
                      struct reason *reason) MUST_CHECK;

// Returns a hash of the checked events, which tells a repeat from another produce under the same
// tag. It samples them, and leaves out their attributes, because proxies change tracing headers.
uint64_t produce_digest(const struct service *service, const struct produce_input *input,
                        const struct produce_draft *draft);

// Whether this node lacks the parent of any event. The events need not be valid.
bool produce_lacks_parent(const struct service *service, struct bytes events);
