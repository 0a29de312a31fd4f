// A session can change at two nodes that have not met. Its filters are therefore an observed-remove
// set: each change has a dot, and a set knows the dots that it has seen. A filter that the other
// side lacks was removed there if that side has seen its dot, and is new to it otherwise.

#include "server/frontend/mqtt/filter_set.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "server/frontend/mqtt/topic_filter.h"

#define OWNED_VECTOR __attribute__((cleanup(version_vector_deinit))) struct version_vector

void filter_set_init(struct filter_set *set, size_t *total_bytes, uint64_t seed)
{
    *set = (struct filter_set){.total_bytes = total_bytes, .seed = seed};
    list_init(&set->exact);
    list_init(&set->wildcards);
}

void filter_set_deinit(struct filter_set *set)
{
    struct mqtt_filter *filter;
    while ((filter = filter_set_next(set, NULL)) != NULL) {
        filter_set_remove(set, filter);
    }
    hash_table_deinit(&set->table, NULL);
    version_vector_deinit(&set->cursor);
    version_vector_deinit(&set->seen);
    window_deinit(&set->window);
}

struct mqtt_filter *filter_set_find(const struct filter_set *set, struct bytes text)
{
    for (struct hash_node *node = hash_table_find(&set->table, hash64_keyed(text, set->seed)); node;
         node = hash_table_find_next(node)) {
        struct mqtt_filter *filter = container_of(node, struct mqtt_filter, node);
        if (bytes_equal(mqtt_filter_text(filter), text)) {
            return filter;
        }
    }
    return NULL;
}

struct mqtt_filter *filter_set_next(const struct filter_set *set, const struct mqtt_filter *filter)
{
    struct list_node *link = filter ? filter->link.next : set->wildcards.next;
    link = link == &set->wildcards ? set->exact.next : link;
    return link == &set->exact ? NULL : container_of(link, struct mqtt_filter, link);
}

struct mqtt_filter *filter_set_next_match(const struct filter_set *set,
                                          const struct mqtt_filter *filter, struct bytes topic)
{
    if (filter && bytes_equal(mqtt_filter_text(filter), topic)) {
        return NULL; // the exact filter comes last
    }
    for (struct list_node *link = filter ? filter->link.next : set->wildcards.next;
         link != &set->wildcards; link = link->next) {
        struct mqtt_filter *next = container_of(link, struct mqtt_filter, link);
        if (!next->is_suspended && topic_filter_matches(mqtt_filter_text(next), topic)) {
            return next;
        }
    }
    struct mqtt_filter *exact = list_is_empty(&set->exact) ? NULL : filter_set_find(set, topic);
    return exact && !exact->is_suspended ? exact : NULL;
}

static size_t filter_bytes(size_t length)
{
    return sizeof(struct mqtt_filter) + length;
}

bool filter_set_has_room(const struct filter_set *set, struct bytes text)
{
    return set->table.count < FILTERS_MAX &&
           set->bytes + filter_bytes(text.length) <= FILTERS_BYTES_MAX &&
           (set->wildcards_count < FILTERS_WITH_WILDCARDS_MAX || !topic_filter_has_wildcard(text));
}

// --- Positions ---------------------------------------------------------------------------------

static int copy_acknowledged(const struct filter_set *set, struct version_vector *out)
{
    int err = version_vector_copy(out, &set->cursor);
    window_lower(&set->window, out);
    return err;
}

// Adds the filter's position to `out`, which may be its start.
static int add_position(const struct filter_set *set, const struct mqtt_filter *filter,
                        struct version_vector *out)
{
    OWNED_VECTOR done = {0};
    if ((!filter->is_suspended && copy_acknowledged(set, &done)) ||
        version_vector_merge(&done, &filter->start)) {
        return ERR_MEMORY;
    }
    return version_vector_merge(out, &done);
}

int filter_set_reach(struct filter_set *set, const struct version_vector *position)
{
    if (set->table.count == set->suspended_count) {
        return version_vector_copy(&set->cursor, position) ? ERR_MEMORY : FILTER_SET_REWOUND;
    }
    if (version_vector_includes(position, &set->cursor)) {
        return 0;
    }
    OWNED_VECTOR done = {0};
    int err = copy_acknowledged(set, &done);
    for (struct mqtt_filter *filter = filter_set_next(set, NULL); filter && err == 0;
         filter = filter_set_next(set, filter)) {
        err = filter->is_suspended ? 0 : version_vector_merge(&filter->start, &done);
    }
    if (err) {
        return err;
    }
    version_vector_cut(&set->cursor, position);
    return FILTER_SET_REWOUND;
}

int filter_set_catch_up(struct filter_set *set)
{
    const struct mqtt_filter *filter = filter_set_next(set, NULL);
    while (filter && filter->is_suspended) {
        filter = filter_set_next(set, filter);
    }
    OWNED_VECTOR lowest = {0};
    if (filter && version_vector_copy(&lowest, &filter->start)) {
        return ERR_MEMORY;
    }
    for (; filter; filter = filter_set_next(set, filter)) {
        if (!filter->is_suspended) {
            version_vector_cut(&lowest, &filter->start);
        }
    }
    return version_vector_merge(&set->cursor, &lowest);
}

int filter_set_suspend(struct filter_set *set, struct mqtt_filter *filter)
{
    if (add_position(set, filter, &filter->start)) {
        return ERR_MEMORY;
    }
    set->suspended_count += !filter->is_suspended;
    filter->is_suspended = true;
    return 0;
}

void filter_set_resume(struct filter_set *set, struct mqtt_filter *filter)
{
    assert(filter->is_suspended && version_vector_includes(&filter->start, &set->cursor));
    set->suspended_count--;
    filter->is_suspended = false;
}

// --- Changes -----------------------------------------------------------------------------------

struct mqtt_filter *filter_set_add(struct filter_set *set, struct bytes text,
                                   const struct version_vector *position)
{
    assert(text.length <= UINT16_MAX && version_vector_includes(position, &set->cursor));
    struct mqtt_filter *filter = calloc(1, filter_bytes(text.length));
    bool needs_start = set->window.open_count > 0 || !version_vector_equal(&set->cursor, position);
    if (!filter || (needs_start && version_vector_copy(&filter->start, position))) {
        free(filter);
        return NULL;
    }
    filter->length = (uint16_t)text.length;
    memcpy(filter->text, text.data, text.length);
    bool has_wildcard = topic_filter_has_wildcard(text);
    list_init(&filter->link);
    list_append(has_wildcard ? &set->wildcards : &set->exact, &filter->link);
    hash_table_insert(&set->table, &filter->node, hash64_keyed(text, set->seed));
    set->wildcards_count += has_wildcard;
    set->bytes += filter_bytes(text.length);
    *set->total_bytes += filter_bytes(text.length);
    return filter;
}

void filter_set_change(struct filter_set *set, struct mqtt_filter *filter, uint8_t options,
                       uint32_t subscription_id, struct event_id dot)
{
    set->no_local_count -= (filter->options & FILTER_NO_LOCAL) != 0;
    set->no_local_count += (options & FILTER_NO_LOCAL) != 0;
    filter->was_qos_1 |= (options & FILTER_QOS_1) != 0;
    filter->options = options | (filter->options & FILTER_WANTS_RETAINED);
    filter->subscription_id = subscription_id;
    filter->dot = dot;
}

void filter_set_remove(struct filter_set *set, struct mqtt_filter *filter)
{
    set->no_local_count -= (filter->options & FILTER_NO_LOCAL) != 0;
    set->suspended_count -= filter->is_suspended;
    set->wildcards_count -= topic_filter_has_wildcard(mqtt_filter_text(filter));
    set->bytes -= filter_bytes(filter->length);
    *set->total_bytes -= filter_bytes(filter->length);
    hash_table_remove(&set->table, &filter->node);
    list_remove(&filter->link);
    version_vector_deinit(&filter->start);
    free(filter);
}

// A new session does not know this node's earlier dots, but the old session beyond a cut does. The
// node's counter keeps them apart, because unlike the time it never goes back.
int filter_set_make_dot(struct filter_set *set, uint16_t actor, uint64_t clock,
                        struct event_id *dot_out)
{
    uint64_t last = version_vector_get(&set->seen, actor);
    *dot_out = (struct event_id){last < clock ? clock : last + 1, actor};
    return version_vector_set(&set->seen, actor, dot_out->counter);
}

// --- Records -----------------------------------------------------------------------------------

static int decode_vector(struct bytes encoded, struct version_vector *out)
{
    version_vector_clear(out);
    return encoded.length > 0 ? version_vector_decode(&encoded, out) : 0;
}

struct merge {
    struct filter_set *set;
    struct version_vector cursor; // of the record
    struct version_vector seen;
    struct event_id new_dot; // for the filters that both sides have changed
    bool needs_new_dot;
    bool owes_more; // retained values
};

static void merge_deinit(struct merge *merge)
{
    version_vector_deinit(&merge->cursor);
    version_vector_deinit(&merge->seen);
}

// If both sides have subscribed, the filter needs the events that either of them still needs.
// Nobody knows which SUBSCRIBE was the later one, so the higher QoS counts.
static int merge_both(struct merge *merge, struct mqtt_filter *own, uint8_t options,
                      const struct version_vector *position)
{
    if (options & FILTER_SUSPENDED ? filter_set_suspend(merge->set, own)
                                   : add_position(merge->set, own, &own->start)) {
        return ERR_MEMORY;
    }
    version_vector_cut(&own->start, position);
    filter_set_change(merge->set, own,
                      own->options | (options & (FILTER_QOS_1 | FILTER_WANTS_RETAINED)),
                      own->subscription_id, merge->new_dot);
    merge->needs_new_dot = true;
    return 0;
}

// A record that is behind the filter may owe retained values that a later connection has sent.
static int merge_progress(struct merge *merge, struct mqtt_filter *own, uint8_t options,
                          const struct version_vector *position)
{
    if (options & ~own->options & FILTER_WANTS_RETAINED) {
        OWNED_VECTOR done = {0};
        if (add_position(merge->set, own, &done)) {
            return ERR_MEMORY;
        }
        if (!version_vector_includes(&done, position) || version_vector_equal(&done, position)) {
            own->options |= FILTER_WANTS_RETAINED;
            merge->owes_more = true;
        }
    }
    return version_vector_merge(&own->start, position);
}

static int merge_filter(struct merge *merge, const struct record_filter *theirs)
{
    struct filter_set *set = merge->set;
    struct mqtt_filter *own = filter_set_find(set, theirs->text);
    if (own) {
        own->is_in_record = true;
    }
    const bool is_suspended = theirs->options & FILTER_SUSPENDED;
    OWNED_VECTOR position = {0};
    if (decode_vector(theirs->start, &position) ||
        (!is_suspended && version_vector_merge(&position, &merge->cursor))) {
        return ERR_MEMORY;
    }
    if (own && event_id_compare(own->dot, theirs->dot) == 0) {
        return merge_progress(merge, own, theirs->options, &position);
    }
    if (version_vector_covers(&set->seen, theirs->dot)) {
        return 0;
    }
    if (!is_suspended && filter_set_reach(set, &merge->cursor) < 0) {
        return ERR_MEMORY;
    }
    if (own && !version_vector_covers(&merge->seen, own->dot)) {
        return merge_both(merge, own, theirs->options, &position);
    }
    if (own) {
        filter_set_remove(set, own);
    }
    own = filter_set_add(set, theirs->text, is_suspended ? &set->cursor : &position);
    if (!own || (is_suspended &&
                 (filter_set_suspend(set, own) || version_vector_copy(&own->start, &position)))) {
        return ERR_MEMORY;
    }
    own->is_in_record = true;
    filter_set_change(set, own, theirs->options & (uint8_t)~FILTER_SUSPENDED,
                      theirs->subscription_id, theirs->dot);
    return 0;
}

static void remove_unsubscribed(struct filter_set *set, const struct version_vector *seen)
{
    struct mqtt_filter *next = filter_set_next(set, NULL);
    while (next) {
        struct mqtt_filter *filter = next;
        next = filter_set_next(set, filter);
        bool is_removed = !filter->is_in_record && version_vector_covers(seen, filter->dot);
        filter->is_in_record = false;
        if (is_removed) {
            filter_set_remove(set, filter);
        }
    }
}

int filter_set_merge(struct filter_set *set, const struct session_record *record, uint16_t actor,
                     uint64_t clock)
{
    __attribute__((cleanup(merge_deinit))) struct merge merge = {.set = set};
    if (decode_vector(record->seen, &merge.seen) || decode_vector(record->cursor, &merge.cursor)) {
        return ERR_MEMORY;
    }
    bool has_changes = !version_vector_includes(&set->seen, &merge.seen);
    uint64_t own = version_vector_get(&set->seen, actor);
    uint64_t theirs = version_vector_get(&merge.seen, actor);
    uint64_t last = own > theirs ? own : theirs;
    merge.new_dot = (struct event_id){last < clock ? clock : last + 1, actor};
    struct bytes rest = record->filters;
    for (uint32_t i = 0; i < record->filters_count; i++) {
        const struct record_filter filter = record_filter_next(&rest);
        if (merge_filter(&merge, &filter)) {
            return ERR_MEMORY;
        }
    }
    remove_unsubscribed(set, has_changes ? &merge.seen : &(struct version_vector){0});
    if (version_vector_merge(&set->seen, &merge.seen) ||
        (merge.needs_new_dot && version_vector_raise(&set->seen, actor, merge.new_dot.counter))) {
        return ERR_MEMORY;
    }
    return has_changes || merge.owes_more ? FILTER_SET_MERGED : 0;
}

int filter_set_discard(struct filter_set *set, const struct session_record *record)
{
    OWNED_VECTOR seen = {0};
    int err = decode_vector(record->seen, &seen);
    return err ? err : version_vector_merge(&set->seen, &seen);
}

static int encode_filter(struct mqtt_filter *filter, const struct version_vector *done,
                         struct buffer *start, struct buffer *out)
{
    if (!filter->is_suspended && version_vector_includes(done, &filter->start)) {
        version_vector_deinit(&filter->start);
    }
    buffer_clear(start);
    if (filter->start.count > 0 && version_vector_encode(&filter->start, start)) {
        return ERR_MEMORY;
    }
    bool is_owed = filter->is_reading_retained || filter->may_lack_retained;
    const struct record_filter stored = {
        .text = mqtt_filter_text(filter),
        .options = filter->options | (is_owed ? FILTER_WANTS_RETAINED : 0) |
                   (filter->is_suspended ? FILTER_SUSPENDED : 0),
        .subscription_id = filter->subscription_id,
        .dot = filter->dot,
        .start = buffer_bytes(start),
    };
    return record_filter_append(out, &stored);
}

int filter_set_encode(struct filter_set *set, bool with_filters, struct buffer *room,
                      struct session_record *record)
{
    assert(room->length == 0);
    OWNED_VECTOR done = {0};
    __attribute__((cleanup(buffer_deinit))) struct buffer start = {0};
    if (copy_acknowledged(set, &done) || version_vector_encode(&done, room)) {
        return ERR_MEMORY;
    }
    size_t seen_at = room->length;
    int err = version_vector_encode(&set->seen, room);
    size_t filters_at = room->length;
    for (struct mqtt_filter *filter = with_filters ? filter_set_next(set, NULL) : NULL;
         filter && err == 0; filter = filter_set_next(set, filter)) {
        err = encode_filter(filter, &done, &start, room);
    }
    size_t deliveries_at = room->length;
    if (err == 0 && with_filters) {
        err = window_encode(&set->window, room);
    }
    record->first_packet_id = set->window.first_packet_id;
    record->deliveries = bytes_of(room->data + deliveries_at, room->length - deliveries_at);
    record->cursor = bytes_of(room->data, seen_at);
    record->seen = bytes_of(room->data + seen_at, filters_at - seen_at);
    record->filters = bytes_of(room->data + filters_at, deliveries_at - filters_at);
    record->filters_count = with_filters ? (uint32_t)set->table.count : 0;
    return err;
}
