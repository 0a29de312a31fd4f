// An import records the old id in `original-id`, and a member that stores an event again records it
// in `was`. Both append their attribute, so the earlier of the two holds the first id. Applications
// may use these keys as well: only values in weir's own form count.

#include "client-cli/common/event_identity.h"

#include "client-cli/common/views.h"
#include "proto/base/hash.h"
#include "proto/text/calendar.h"

enum {
    ARRAY_HEAD_BYTES = 3,
    PAIR_HEAD_BYTES = 5, // at most, of a key and its value
    PARENT_BYTES = PAIR_HEAD_BYTES + 1 + EVENT_ID_KEY_LENGTH,
};

// The last attribute with this key, or NULL.
static const struct weir_attribute *find_last(const struct weir_attribute *attributes, size_t count,
                                              const char *key)
{
    while (count-- > 0) {
        if (attribute_has_key(&attributes[count], key)) {
            return &attributes[count];
        }
    }
    return NULL;
}

static bool is_added_by_weir(const struct weir_attribute *attribute)
{
    static const char *const keys[] = {
        ATTRIBUTE_ORIGINAL_CLUSTER, ATTRIBUTE_ORIGINAL_ID,
        ATTRIBUTE_ORIGINAL_PARENT,  ATTRIBUTE_ORIGINAL_TIME,
        ATTRIBUTE_COPIED_ID,        ATTRIBUTE_COPIED_CLUSTER,
        ATTRIBUTE_COPIED_VIA,       ATTRIBUTE_COPIED_FROM,
        ATTRIBUTE_ORIGINAL_NUMBER,  PARKED_WAS,
    };
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (attribute_has_key(attribute, keys[i])) {
            return true;
        }
    }
    return false;
}

// Zeros unless the attribute is there and holds the 25 digits of an id.
static struct weir_id id_of_text(const struct weir_attribute *attribute)
{
    struct event_id id;
    struct reason reason;
    bool is_id = attribute && attribute->value.length == EVENT_ID_TEXT_LENGTH &&
                 event_id_parse(bytes_from(attribute->value), &id, &reason) == 0;
    return is_id ? id_to(id) : (struct weir_id){0};
}

// Zeros unless this is the attribute of an event that was stored again. Ten bytes of text are not
// taken for an id: no counter is high enough to begin with a printable byte.
static struct weir_id id_of_was(const struct weir_attribute *attribute)
{
    const uint8_t *value = attribute->value.data;
    if (!attribute_has_key(attribute, PARKED_WAS) ||
        attribute->value.length != EVENT_ID_KEY_LENGTH || value[0] >= '\t') {
        return (struct weir_id){0};
    }
    struct event_id id = event_id_decode_key(value);
    return id.counter > 0 && id.actor > 0 ? id_to(id) : (struct weir_id){0};
}

bool event_attributes_have_room(const struct weir_attribute *attributes, size_t count,
                                bool has_parent, const char *key, size_t value_length)
{
    size_t bytes = ARRAY_HEAD_BYTES + PAIR_HEAD_BYTES + strlen(key) + value_length;
    bytes += has_parent ? PARENT_BYTES : 0;
    for (size_t i = 0; i < count; i++) {
        bytes += PAIR_HEAD_BYTES + attributes[i].key.length + attributes[i].value.length;
    }
    return count + has_parent < ATTRIBUTES_MAX && bytes <= ATTRIBUTES_BYTES_MAX;
}

// Takes the first id and time from the attributes. False: they do not say any.
static bool read_origin(const struct weir_attribute *attributes, size_t count,
                        struct event_identity *identity)
{
    const struct weir_attribute *id = find_last(attributes, count, ATTRIBUTE_ORIGINAL_ID);
    const struct weir_attribute *time = find_last(attributes, count, ATTRIBUTE_ORIGINAL_TIME);
    struct weir_id original = id_of_text(id);
    // A copy has more than original-id, unless there was no room.
    identity->is_copy =
        !id_is_none(original) &&
        (time || find_last(attributes, count, ATTRIBUTE_ORIGINAL_CLUSTER) ||
         !event_attributes_have_room(attributes, count, true, ATTRIBUTE_ORIGINAL_TIME,
                                     TIMESTAMP_TEXT_LENGTH));
    for (size_t i = 0; i < count; i++) {
        bool is_original = identity->is_copy && &attributes[i] == id;
        struct weir_id first = is_original ? original : id_of_was(&attributes[i]);
        if (id_is_none(first)) {
            continue;
        }
        identity->id = first;
        if (!is_original || !time ||
            !timestamp_parse(bytes_from(time->value), &identity->time_ms)) {
            identity->time_ms = 0;
        }
        return true;
    }
    return false;
}

static uint64_t hash_last_link(struct bytes via)
{
    size_t start = via.length;
    while (start > 0 && via.data[start - 1] != ',') {
        start--;
    }
    return start < via.length ? hash64(bytes_of(via.data + start, via.length - start)) : 0;
}

struct event_identity event_identity_of(const struct weir_event *event,
                                        const struct weir_attribute *attributes, size_t count)
{
    assert(count <= ATTRIBUTES_MAX);
    struct event_identity identity = {
        .content = hash64_keyed(bytes_from(event->data), hash64(bytes_from(event->name))),
        .id = event->id,
        .time_ms = event->timestamp_ms,
    };
    struct weir_attribute own[ATTRIBUTES_MAX];
    size_t own_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (!is_added_by_weir(&attributes[i])) {
            // A sum, because JSON does not keep the order of attributes with repeated keys.
            identity.content += hash64_keyed(bytes_from(attributes[i].value),
                                             hash64(bytes_from(attributes[i].key)));
            own[own_count++] = attributes[i];
        }
    }
    // The parent's place always counts: a copy has no parent if that was not copied.
    bool has_origin = read_origin(attributes, count, &identity);
    const struct weir_attribute *via = find_last(attributes, count, ATTRIBUTE_COPIED_VIA);
    identity.bare_link = !has_origin && via ? hash_last_link(bytes_from(via->value)) : 0;
    identity.is_crowded =
        count > 0 &&
        !event_attributes_have_room(has_origin ? own : attributes, has_origin ? own_count : count,
                                    true, ATTRIBUTE_ORIGINAL_ID, EVENT_ID_TEXT_LENGTH);
    return identity;
}

struct weir_id event_id_in_cluster(const struct weir_attribute *attributes, size_t count,
                                   const char *cluster)
{
    static const char *const keys[][2] = {
        {ATTRIBUTE_COPIED_CLUSTER, ATTRIBUTE_COPIED_ID},
        {ATTRIBUTE_ORIGINAL_CLUSTER, ATTRIBUTE_ORIGINAL_ID},
    };
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const struct weir_attribute *named = find_last(attributes, count, keys[i][0]);
        if (named && bytes_equal(bytes_from(named->value), bytes_of_text(cluster))) {
            return id_of_text(find_last(attributes, count, keys[i][1]));
        }
    }
    return (struct weir_id){0};
}
