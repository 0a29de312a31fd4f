// The attributes are first gathered as views, and then moved into one allocation together with the
// name and the data. `copied-via` lists the links that an event has passed, separated by commas.
// `copied-from` describes only the last link, as CLUSTER:ID:TIMESTAMP_MS.

#include "client-cli/link/link_copy.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/event_identity.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/views.h"
#include "proto/base/hash.h"
#include "proto/base/message.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/calendar.h"

enum {
    ARRAY_HEAD_BYTES = 3,
    PAIR_HEAD_BYTES = 5, // at most, of a key and its value
    EVENT_HEAD_BYTES = 8,
    FROM_SIZE = LINK_CLUSTER_DIGITS + sizeof ":18446744073709551615.65535:18446744073709551615",
};

struct attribute_list {
    struct weir_attribute items[ATTRIBUTES_MAX];
    size_t count;
    size_t bytes; // at most, when encoded
    size_t count_max;
    size_t bytes_max;
    struct weir_attribute *via; // the last `copied-via`, without this link's name
    bool has_origin;            // an earlier link or an import has added original-id

    // The values of the added attributes.
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    char id[WEIR_ID_TEXT_SIZE];
    char parent[WEIR_ID_TEXT_SIZE];
    char number[sizeof "18446744073709551615"];
    char from[FROM_SIZE];
};

static int read_attributes(struct attribute_list *list, const struct weir_event *event)
{
    bool has_ttl = weir_event_ttl(event) > 0;
    bool is_numbered = event->number > 0;
    list->count = 0;
    list->bytes = ARRAY_HEAD_BYTES + (has_ttl ? TTL_ATTRIBUTE_BYTES : 0);
    list->count_max = ATTRIBUTES_MAX - (size_t)has_ttl - (is_numbered ? WEIR_LEADER_ATTRIBUTES : 0);
    list->bytes_max = ATTRIBUTES_BYTES_MAX - (is_numbered ? WEIR_LEADER_ATTRIBUTES_BYTES : 0);
    list->via = NULL;
    list->has_origin = false;
    size_t position = 0;
    struct weir_attribute attribute;
    int outcome;
    while ((outcome = weir_event_attribute(event, &position, &attribute)) == 0) {
        if (attribute_has_key(&attribute, ATTRIBUTE_PARENT)) {
            continue; // the id means nothing in another cluster
        }
        if (attribute_has_key(&attribute, ATTRIBUTE_COPIED_FROM)) {
            continue;
        }
        if (list->count == ATTRIBUTES_MAX) {
            return ERR_CORRUPT;
        }
        list->via = attribute_has_key(&attribute, ATTRIBUTE_COPIED_VIA) ? &list->items[list->count]
                                                                        : list->via;
        list->has_origin |= attribute_has_key(&attribute, ATTRIBUTE_ORIGINAL_ID);
        list->items[list->count++] = attribute;
        list->bytes += PAIR_HEAD_BYTES + attribute.key.length + attribute.value.length;
    }
    return outcome == WEIR_NOTHING ? 0 : outcome;
}

// Adds an attribute if there is room, and returns it. The value is not copied.
static struct weir_attribute *add_attribute(struct attribute_list *list, const char *key,
                                            const char *value)
{
    const struct weir_attribute attribute = {weir_text(key), weir_text(value), .is_text = true};
    size_t bytes = PAIR_HEAD_BYTES + attribute.key.length + attribute.value.length;
    if (list->count >= list->count_max || list->bytes + bytes > list->bytes_max) {
        return NULL;
    }
    list->bytes += bytes;
    list->items[list->count] = attribute;
    return &list->items[list->count++];
}

// Counts the link's name, which move_attributes appends to the path.
static bool make_room_for_link(struct attribute_list *list, const char *name)
{
    if (!list->via) {
        list->via = add_attribute(list, ATTRIBUTE_COPIED_VIA, "");
    }
    list->bytes += strlen(",") + strlen(name);
    return list->via && list->count <= list->count_max && list->bytes <= list->bytes_max;
}

static void add_origin(struct attribute_list *list, const struct weir_event *event)
{
    timestamp_format(event->timestamp_ms, list->time);
    add_attribute(list, ATTRIBUTE_ORIGINAL_TIME, list->time);
    weir_id_format(event->id, list->id);
    add_attribute(list, ATTRIBUTE_ORIGINAL_ID, list->id);
    if (!id_is_none(event->parent)) {
        weir_id_format(event->parent, list->parent);
        add_attribute(list, ATTRIBUTE_ORIGINAL_PARENT, list->parent);
    }
    if (event->number > 0) {
        snprintf(list->number, sizeof list->number, "%" PRIu64, event->number);
        add_attribute(list, ATTRIBUTE_ORIGINAL_NUMBER, list->number);
    }
}

static void add_from(struct attribute_list *list, const char *cluster,
                     const struct weir_event *event)
{
    snprintf(list->from, sizeof list->from, "%s:%" PRIu64 ".%u:%" PRIu64, cluster,
             event->id.counter, event->id.actor, event->timestamp_ms);
    add_attribute(list, ATTRIBUTE_COPIED_FROM, list->from);
}

enum passage { PASSED_NEVER, PASSED_EARLIER, PASSED_LAST };

static enum passage find_passage(struct bytes path, const char *name)
{
    enum passage passage = PASSED_NEVER;
    for (size_t start = 0, end = 0; start < path.length; start = ++end) {
        while (end < path.length && path.data[end] != ',') {
            end++;
        }
        if (bytes_equal(bytes_of(path.data + start, end - start), bytes_of_text(name))) {
            passage = end == path.length ? PASSED_LAST : PASSED_EARLIER;
        }
    }
    return passage;
}

static struct weir_bytes put_bytes(char **at, struct weir_bytes bytes)
{
    const struct weir_bytes moved = {.data = *at, .length = bytes.length};
    if (bytes.length > 0) {
        memcpy(*at, bytes.data, bytes.length);
    }
    *at += bytes.length;
    return moved;
}

static void move_attributes(const struct attribute_list *list, const char *link,
                            struct weir_attribute *out, char **at)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct weir_attribute *from = &list->items[i];
        out[i].key = put_bytes(at, from->key);
        out[i].value = put_bytes(at, from->value);
        out[i].is_text = from->is_text;
        if (from == list->via) {
            out[i].value.length +=
                put_bytes(at, weir_text(from->value.length > 0 ? "," : "")).length;
            out[i].value.length += put_bytes(at, weir_text(link)).length;
        }
    }
}

static int fill_copy(struct link_copy *copy, const struct link_copy_rules *rules,
                     const struct weir_event *event, const struct attribute_list *list,
                     uint64_t now_ms)
{
    struct weir_bytes into = weir_text(rules->into);
    bool needs_slash = into.length > 0 && ((const char *)event->name.data)[0] != '/';
    size_t bytes =
        EVENT_HEAD_BYTES + into.length + event->name.length + event->data.length + list->bytes;
    struct weir_attribute *attributes = malloc(list->count * sizeof *attributes + bytes);
    if (!attributes) {
        return ERR_MEMORY;
    }
    char *at = (char *)(attributes + list->count);
    const char *name = at;
    put_bytes(&at, into);
    put_bytes(&at, weir_text(needs_slash ? "/" : ""));
    put_bytes(&at, event->name);
    *at++ = '\0';
    const struct weir_bytes data = put_bytes(&at, event->data);
    move_attributes(list, rules->name, attributes, &at);
    assert(at <= name + bytes);
    *copy = (struct link_copy){
        .draft = {.size = sizeof copy->draft,
                  .name = name,
                  .data = data,
                  .attributes = attributes,
                  .attributes_count = list->count,
                  .ttl_ms = ttl_left_ms(weir_event_ttl(event), event->timestamp_ms, now_ms)},
        .memory = attributes,
        .original = event->id,
        .age = {weir_event_ttl(event), event->timestamp_ms, now_ms},
        .bytes = bytes,
        .number = event->number,
        .has_added_slash = needs_slash,
    };
    return 0;
}

static int make_copy(struct link_copy *copy, const struct link_copy_rules *rules,
                     const struct weir_event *event, bool is_returned, uint64_t now_ms,
                     struct reason *reason)
{
    assert(event->name.length > 0);
    if (link_folder_has(event->name.data, event->name.length)) {
        return LINK_COPY_LEFT_OUT;
    }
    struct attribute_list list;
    if (read_attributes(&list, event) != 0) {
        return reason_set(reason, LINK_COPY_MISFIT, "its attributes are damaged");
    }
    if (is_returned) {
        assert(list.via);
        list.bytes -= list.via->value.length;
        list.via->value.length = 0;
    }
    enum passage passage =
        list.via ? find_passage(bytes_from(list.via->value), rules->name) : PASSED_NEVER;
    if (passage == PASSED_LAST && rules->has_both_directions) {
        return LINK_COPY_LEFT_OUT;
    }
    if (passage != PASSED_NEVER) {
        return reason_set(reason, LINK_COPY_MISFIT,
                          "its " ATTRIBUTE_COPIED_VIA " already has this link's name, so the links "
                          "form a circle, or two links have the same name. Retire one link of the "
                          "circle, or give each link its own name");
    }
    if (!make_room_for_link(&list, rules->name)) {
        return reason_set(reason, LINK_COPY_MISFIT,
                          "its attributes leave no room for " ATTRIBUTE_COPIED_VIA);
    }
    if (!rules->is_bare && !rules->has_prefix) {
        add_from(&list, rules->source, event);
    }
    if (!rules->is_bare && !list.has_origin) {
        add_origin(&list, event);
    }
    return fill_copy(copy, rules, event, &list, now_ms);
}

int link_copy_init(struct link_copy *copy, const struct link_copy_rules *rules,
                   const struct weir_event *event, uint64_t now_ms, struct reason *reason)
{
    return make_copy(copy, rules, event, false, now_ms, reason);
}

int link_copy_init_returned(struct link_copy *copy, const struct link_copy_rules *rules,
                            const struct weir_event *event, uint64_t now_ms, struct reason *reason)
{
    return make_copy(copy, rules, event, true, now_ms, reason);
}

// Any producer can write the attribute.
static bool parse_origin(struct bytes value, struct link_origin *origin)
{
    char text[FROM_SIZE];
    if (value.length <= LINK_CLUSTER_DIGITS || value.length >= sizeof text ||
        value.data[LINK_CLUSTER_DIGITS] != ':') {
        return false;
    }
    memcpy(text, value.data, value.length);
    text[value.length] = '\0';
    memcpy(origin->cluster, text, LINK_CLUSTER_DIGITS);
    origin->cluster[LINK_CLUSTER_DIGITS] = '\0';
    char *id = text + LINK_CLUSTER_DIGITS + 1;
    char *time = strchr(id, ':');
    if (!time) {
        return false;
    }
    *time++ = '\0';
    char *end;
    origin->timestamp_ms = strtoull(time, &end, 10);
    return end != time && *end == '\0' && weir_id_parse(id, &origin->id, NULL) == 0;
}

bool link_copy_read_origin(const struct link_copy_rules *rules, const struct weir_event *event,
                           struct link_origin *origin_out)
{
    struct bytes via = {0};
    struct bytes from = {0};
    size_t position = 0;
    struct weir_attribute attribute;
    while (!rules->has_prefix && weir_event_attribute(event, &position, &attribute) == 0) {
        via =
            attribute_has_key(&attribute, ATTRIBUTE_COPIED_VIA) ? bytes_from(attribute.value) : via;
        from = attribute_has_key(&attribute, ATTRIBUTE_COPIED_FROM) ? bytes_from(attribute.value)
                                                                    : from;
    }
    if (via.length == 0) {
        return false;
    }
    bool is_own = rules->has_both_directions && bytes_equal(via, bytes_of_text(rules->name));
    origin_out->kind = is_own ? LINK_ORIGIN_OWN : LINK_ORIGIN_OTHER_LINK;
    return (is_own || find_passage(via, rules->name) == PASSED_NEVER) &&
           parse_origin(from, origin_out);
}

struct weir_bytes link_copy_route(const struct weir_event *event)
{
    struct weir_bytes route = weir_text("");
    size_t position = 0;
    struct weir_attribute attribute;
    while (weir_event_attribute(event, &position, &attribute) == 0) {
        route = attribute_has_key(&attribute, ATTRIBUTE_COPIED_VIA) ? attribute.value : route;
    }
    return route;
}

bool link_copy_is_left_out(const struct link_copy_rules *rules, const struct weir_event *event)
{
    return link_folder_has(event->name.data, event->name.length) ||
           (rules->has_both_directions &&
            find_passage(bytes_from(link_copy_route(event)), rules->name) == PASSED_LAST);
}

bool link_copy_has_passed(const struct link_copy_rules *rules, const struct weir_event *event)
{
    return find_passage(bytes_from(link_copy_route(event)), rules->name) != PASSED_NEVER;
}

static bool read_first_original(const struct weir_event *event, struct link_lineage *lineage)
{
    struct weir_attribute id;
    struct weir_attribute time;
    char text[WEIR_ID_TEXT_SIZE];
    if (weir_event_find(event, ATTRIBUTE_ORIGINAL_ID, &id) != 0) {
        lineage->original = event->id;
        lineage->original_ms = event->timestamp_ms;
        return !lineage->route[0];
    }
    if (id.value.length >= sizeof text ||
        weir_event_find(event, ATTRIBUTE_ORIGINAL_TIME, &time) != 0) {
        return false;
    }
    snprintf(text, sizeof text, "%.*s", (int)id.value.length, (const char *)id.value.data);
    return weir_id_parse(text, &lineage->original, NULL) == 0 &&
           timestamp_parse(bytes_from(time.value), &lineage->original_ms);
}

bool link_copy_read_lineage(const struct link_copy_rules *rules, const struct weir_event *event,
                            struct link_lineage *lineage_out)
{
    if (link_folder_has(event->name.data, event->name.length) ||
        link_copy_has_passed(rules, event)) {
        return false;
    }
    struct weir_bytes route = link_copy_route(event);
    lineage_out->id = event->id;
    lineage_out->data_hash = hash64(bytes_from(event->data));
    snprintf(lineage_out->name, sizeof lineage_out->name, "%.*s", (int)event->name.length,
             (const char *)event->name.data);
    message_format(lineage_out->route, sizeof lineage_out->route, "%.*s", (int)route.length,
                   (const char *)route.data);
    return read_first_original(event, lineage_out);
}

void link_copy_deinit(struct link_copy *copy)
{
    free(copy->memory);
}

const char *link_copy_original_name(const struct link_copy *copy,
                                    const struct link_copy_rules *rules)
{
    return copy->draft.name + strlen(rules->into) + copy->has_added_slash;
}
