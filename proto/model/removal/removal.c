// Encodes removals and decides which events they take. Every node must come to the same decision,
// so nothing here depends on a clock or on the node's state.

#include "proto/model/removal/removal.h"

#include <assert.h>

#include "proto/base/code_probe.h"
#include "proto/model/events/import_record.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/trimmed.h"
#include "proto/model/subscriptions/subscription_event.h"

enum {
    REMOVAL_VERSION = 1,
    HEAD_LENGTH = 12,
    FLAG_EXACT = 1 << 0,
    FLAG_ERASURE = 1 << 1,
    FLAG_BEHIND_SEALS = 1 << 2,
    FLAG_TRIM = 1 << 3,
    FLAG_DOTS = 1 << 4, // DOTS_MATCHED_BUT_LINKS
    FLAG_TRANSIENT = 1 << 5,
    FLAGS_KNOWN =
        FLAG_EXACT | FLAG_ERASURE | FLAG_BEHIND_SEALS | FLAG_TRIM | FLAG_DOTS | FLAG_TRANSIENT,
};

void removal_deinit(struct removal *removal)
{
    position_deinit(&removal->position);
}

static bool is_removable(struct bytes name)
{
    return !namespace_is_system(name) || namespace_is_parked(name) || namespace_is_retry(name) ||
           namespace_is_imports(name);
}

// Only the node writes the removals of timers and of MQTT's folders. No client may name these
// events, and no pattern takes them.
static bool is_internal(const struct removal *removal)
{
    return removal->names.is_exact &&
           (namespace_is_timer(removal->names.text) || namespace_is_of_mqtt(removal->names.text));
}

int removal_names_check(const struct filter_entry *names, struct reason *reason)
{
    if (!is_removable(names->text)) {
        return reason_set(reason, ERR_INVALID,
                          "events of the system cannot be removed, except those in %s, %s and %s",
                          PARKED_NAMESPACE, RETRY_NAMESPACE, IMPORTS_NAMESPACE);
    }
    if (names->is_exact) {
        return namespace_validate(names->text, reason);
    }
    struct glob *glob;
    int err = glob_compile(names->text, &glob, reason);
    if (err == 0) {
        glob_free(glob);
    }
    return err;
}

// position_encode might leave out ranges of a larger position.
static bool is_too_large(const struct position *position)
{
    size_t entries = (size_t)position->vector.count + position->ranges_count;
    return entries * DONE_RANGE_LENGTH > POSITION_BYTES_MAX / 2;
}

int removal_encode(const struct removal *removal, struct buffer *out)
{
    const struct position *position = &removal->position;
    if (is_too_large(position)) {
        return ERR_LIMIT;
    }
    assert(removal->names.dots != DOTS_MATCHED);
    bool has_dots = !removal->names.is_exact && removal->names.dots != DOTS_SKIPPED;
    uint8_t head[HEAD_LENGTH] = {
        REMOVAL_VERSION,
        (removal->names.is_exact ? FLAG_EXACT : 0) | (removal->is_erasure ? FLAG_ERASURE : 0) |
            (removal->is_behind_seals ? FLAG_BEHIND_SEALS : 0) |
            (removal->trimmed.length > 0 ? FLAG_TRIM : 0) | (has_dots ? FLAG_DOTS : 0) |
            (removal->is_transient ? FLAG_TRANSIENT : 0),
    };
    assert(removal->names.text.length <= UINT16_MAX);
    assert(removal->trimmed.length == 0 || removal->details.length == 0);
    store_be16(head + 2, (uint16_t)removal->names.text.length);
    store_be64(head + 4, removal->due_ms);
    size_t before = out->length;
    if (buffer_append(out, bytes_of(head, sizeof head)) ||
        buffer_append(out, removal->names.text) || position_encode(position, out) ||
        buffer_append(out, removal->trimmed) || buffer_append(out, removal->details)) {
        out->length = before;
        return ERR_MEMORY;
    }
    return 0;
}

// Only a removal of a pattern with a due time may list namespaces.
static bool accepts_details(const struct removal *removal, struct bytes details)
{
    return details_are_valid(details) && (!details_have_flag(details, DETAILS_NAMED) ||
                                          (removal->due_ms != 0 && !removal->names.is_exact));
}

int removal_decode(struct bytes data, struct removal *removal_out)
{
    if (data.length < HEAD_LENGTH || load_be16(data.data + 2) > data.length - HEAD_LENGTH) {
        return ERR_INVALID;
    }
    if (data.data[0] != REMOVAL_VERSION || (data.data[1] & ~FLAGS_KNOWN)) {
        return ERR_VERSION;
    }
    struct removal removal = {
        .names = {.text = bytes_of(data.data + HEAD_LENGTH, load_be16(data.data + 2)),
                  .is_exact = data.data[1] & FLAG_EXACT,
                  .dots = data.data[1] & FLAG_DOTS ? DOTS_MATCHED_BUT_LINKS : DOTS_SKIPPED},
        .due_ms = load_be64(data.data + 4),
        .is_behind_seals = data.data[1] & FLAG_BEHIND_SEALS,
        .is_transient = data.data[1] & FLAG_TRANSIENT,
        .is_erasure = data.data[1] & FLAG_ERASURE,
    };
    bool is_expiry =
        removal.due_ms != 0 && !(data.data[1] & (FLAG_ERASURE | FLAG_BEHIND_SEALS | FLAG_TRIM));
    if ((removal.names.is_exact && removal.names.dots != DOTS_SKIPPED) ||
        (removal.is_transient && !is_expiry)) {
        return ERR_INVALID;
    }
    struct reason ignored;
    int err = is_internal(&removal) ? namespace_validate(removal.names.text, &ignored)
                                    : removal_names_check(&removal.names, &ignored);
    if (err) {
        return err == ERR_MEMORY ? err : ERR_INVALID;
    }
    size_t used = HEAD_LENGTH + removal.names.text.length;
    struct bytes rest = bytes_of(data.data + used, data.length - used);
    err = position_decode(&rest, &removal.position);
    bool is_trim = data.data[1] & FLAG_TRIM;
    removal.trimmed = is_trim ? rest : bytes_of(NULL, 0);
    removal.details = !is_trim && accepts_details(&removal, rest) ? rest : bytes_of(NULL, 0);
    if (err == 0 && (is_too_large(&removal.position) ||
                     (is_trim && (rest.length == 0 || !removal.names.is_exact)))) {
        err = ERR_INVALID;
    }
    if (err) {
        removal_deinit(&removal);
        return err;
    }
    *removal_out = removal;
    return 0;
}

bool removal_is_erasure(struct bytes data)
{
    return data.length >= HEAD_LENGTH && (data.data[1] & FLAG_ERASURE);
}

struct bytes removal_erased_name(struct bytes data)
{
    if (!removal_is_erasure(data) || !(data.data[1] & FLAG_EXACT) ||
        load_be16(data.data + 2) > data.length - HEAD_LENGTH) {
        return (struct bytes){0};
    }
    return bytes_of(data.data + HEAD_LENGTH, load_be16(data.data + 2));
}

uint64_t removal_positions(const struct removal *removal, struct event_id first, unsigned count)
{
    assert(count >= 1 && count <= CHUNK_EVENTS_MAX);
    uint64_t positions = 0;
    uint64_t last = first.counter + count - 1;
    for (uint64_t at = 0; at < count;) {
        bool is_inside;
        uint64_t run =
            position_run(&removal->position, first.actor, first.counter + at, last, &is_inside);
        positions |= is_inside ? UINT64_MAX >> (64 - run) << at : 0;
        at += run;
    }
    return positions;
}

bool removal_matches_name(const struct removal *removal, const struct glob *glob, struct bytes name)
{
    assert((glob == NULL) == removal->names.is_exact);
    if (!is_removable(name) && !is_internal(removal)) {
        return false;
    }
    return glob ? glob_matches(glob, name) : bytes_equal(removal->names.text, name);
}

bool removal_matches(const struct removal *removal, const struct glob *glob,
                     const struct event *event, uint64_t timestamp_ms)
{
    if (!removal_matches_name(removal, glob, event->name)) {
        return false;
    }
    struct event_number number;
    if (removal->trimmed.length > 0 && !event_number_of(event, &number)) {
        return false;
    }
    if (removal->due_ms == 0) {
        return true;
    }
    if (removal->is_behind_seals) {
        return timestamp_ms < removal->due_ms;
    }
    uint64_t due_ms = event_due_ms(event, timestamp_ms);
    return due_ms != 0 && due_ms <= removal->due_ms &&
           (!removal->is_transient || event_is_transient(event));
}

bool removal_covers(const struct removal *later, const struct removal *earlier)
{
    assert(later->names.is_exact == earlier->names.is_exact &&
           bytes_equal(later->names.text, earlier->names.text));
    if (later->names.dots != earlier->names.dots) {
        return false; // each rule matches names that the other does not
    }
    if (later->due_ms != 0 && (earlier->due_ms == 0 || earlier->due_ms > later->due_ms)) {
        return false;
    }
    if (later->is_behind_seals != earlier->is_behind_seals ||
        later->is_transient != earlier->is_transient) {
        return false;
    }
    if ((later->trimmed.length > 0) != (earlier->trimmed.length > 0)) {
        return false; // a trim leaves plain events, and only a trim tells the trimmed numbers
    }
    if (trimmed_is_stored_gap(later->trimmed) && !trimmed_is_stored_gap(earlier->trimmed)) {
        return false; // a stored gap does not tell the length
    }
    if (earlier->is_erasure && !later->is_erasure) {
        return false; // a member that was away must still learn that it has to erase
    }
    return position_includes(&later->position, &earlier->position);
}

bool removal_cut(struct removal *removal, struct event_id last)
{
    bool is_cut = position_cut(&removal->position, last);
    if (is_cut) {
        // The old details may name events that are cut off. Without any details, the position of
        // one name would claim to end at an event of that name.
        bool is_vague = removal->names.is_exact && removal->trimmed.length == 0;
        CODE_PROBE(is_vague, "a removal of one name is cut at a fork");
        removal->details = is_vague ? details_incomplete() : (struct bytes){0};
    }
    return is_cut;
}

int removal_raise_bound(const struct removal *removal, struct version_vector *bound)
{
    int err = version_vector_merge(bound, &removal->position.vector);
    for (uint32_t i = 0; i < removal->position.ranges_count && err == 0; i++) {
        const struct done_range *range = &removal->position.ranges[i];
        err = version_vector_raise(bound, range->actor, range->last);
    }
    return err;
}
