// Who copies a whole cluster gets new ids that follow each other as the old ones did, so that a few
// runs hold them all. A child whose parent is still on its way waits for that one's answer.
//
// An import skips the events whose identity the target has. A crowded event may have lost its
// identity, so crowded events are also counted by content: as many as the target has are skipped,
// as doubtful. It also skips the events that a link with --bare has brought, and those that its
// history lists, which the target has removed.

#include "client-cli/produce/copies.h"

#include <assert.h>
#include <stdlib.h>

#include "client-cli/common/views.h"
#include "proto/base/hash.h"
#include "proto/base/link_folder.h"
#include "proto/base/list.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/calendar.h"

struct run {
    struct tree_node node; // by the old actor and the first old counter
    struct weir_id first;  // new
    uint64_t count;
};

// The crowded events with one content.
struct crowd {
    struct tree_node node; // by content
    struct weir_id first;  // in the target
    uint64_t stored;       // in the target
    uint64_t read;         // from the file so far
    bool is_sent;
};

// The copy with the highest number in a namespace of the target.
struct last_numbered {
    struct tree_node node; // by the hash of the namespace
    uint64_t number;
    uint64_t old_counter;
};

static struct crowd *crowd_of(struct tree_node *node)
{
    return container_of(node, struct crowd, node);
}

static struct run *run_of(struct tree_node *node)
{
    return node ? container_of(node, struct run, node) : NULL;
}

void copies_deinit(struct copies *copies)
{
    while (copies->runs.first) {
        struct run *run = run_of(copies->runs.first);
        tree_remove(&copies->runs, &run->node);
        free(run);
    }
    while (copies->crowded.first) {
        struct crowd *crowd = crowd_of(copies->crowded.first);
        tree_remove(&copies->crowded, &crowd->node);
        free(crowd);
    }
    while (copies->last_numbered.first) {
        struct tree_node *node = copies->last_numbered.first;
        tree_remove(&copies->last_numbered, node);
        free(container_of(node, struct last_numbered, node));
    }
    import_history_deinit(&copies->history);
    buffer_deinit(&copies->awaiting);
    identity_table_deinit(&copies->identities);
    bare_copies_deinit(&copies->bare);
}

void copies_restart(struct copies *copies)
{
    buffer_clear(&copies->awaiting);
    copies->settled = 0;
    copies->present = 0;
    copies->doubtful = 0;
    copies->removed = 0;
    copies->erased = 0;
    copies->erased_present = 0;
    copies->expired = 0;
    copies->is_whole = false;
    bare_copies_restart(&copies->bare);
    for (struct tree_node *node = copies->crowded.first; node; node = node->next) {
        crowd_of(node)->read = 0;
    }
}

void copies_follow_restore(struct copies *copies, const struct version_vector *seals)
{
    struct copies next = {.cluster = copies->cluster,
                          .stores_removed = copies->stores_removed,
                          .allows_duplicates = copies->allows_duplicates};
    for (struct tree_node *node = copies->runs.first; node;) {
        struct run *run = run_of(node);
        uint64_t seal = version_vector_get(seals, (uint16_t)node->high);
        node = node->next;
        if (run->node.low > seal) {
            tree_remove(&copies->runs, &run->node);
            free(run);
        } else if (run->count > seal - run->node.low) {
            run->count = seal - run->node.low + 1;
        }
    }
    next.runs = copies->runs;
    copies->runs = (struct tree){0};
    copies_deinit(copies);
    *copies = next;
}

// Finds or adds the count for this content. NULL: no memory.
static struct crowd *crowd_get(struct copies *copies, uint64_t content)
{
    struct tree_node *node = tree_at_or_below(&copies->crowded, 0, content);
    if (node && node->low == content) {
        return crowd_of(node);
    }
    struct crowd *crowd = calloc(1, sizeof *crowd);
    if (crowd) {
        crowd->node.low = content;
        tree_insert(&copies->crowded, &crowd->node);
    }
    return crowd;
}

// The run that holds the old id, or ends right in front of it.
static struct run *run_at(struct copies *copies, struct weir_id old)
{
    struct run *run = run_of(tree_at_or_below(&copies->runs, old.actor, old.counter));
    return run && run->node.high == old.actor && old.counter - run->node.low <= run->count ? run
                                                                                           : NULL;
}

// The id that the old event has in the target; none if that is not known.
static struct weir_id new_id_of(struct copies *copies, struct weir_id old)
{
    struct run *run = id_is_none(old) ? NULL : run_at(copies, old);
    uint64_t offset = run ? old.counter - run->node.low : 0;
    if (!run || offset == run->count) {
        return (struct weir_id){0};
    }
    return (struct weir_id){.counter = run->first.counter + offset, .actor = run->first.actor};
}

static int note_new_id(struct copies *copies, struct weir_id old, struct weir_id new)
{
    struct run *run = run_at(copies, old);
    uint64_t offset = run ? old.counter - run->node.low : 0;
    if (run && offset < run->count) {
        return 0; // copied twice: children belong to the first
    }
    if (run && run->first.actor == new.actor && run->first.counter + offset == new.counter) {
        run->count++;
        return 0;
    }
    run = malloc(sizeof *run);
    if (!run) {
        return ERR_MEMORY;
    }
    *run = (struct run){.node = {.high = old.actor, .low = old.counter}, .first = new, .count = 1};
    tree_insert(&copies->runs, &run->node);
    return 0;
}

static bool is_awaiting(const struct copies *copies, struct weir_id old)
{
    for (size_t at = copies->awaiting.length; at > copies->settled; at -= sizeof old) {
        struct weir_id each;
        memcpy(&each, copies->awaiting.data + at - sizeof each, sizeof each);
        if (each.counter == old.counter && each.actor == old.actor) {
            return true;
        }
    }
    return false;
}

// --- What the target has -----------------------------------------------------------------------

// All but the parent. False: they cannot be read.
static bool take_attributes(const struct weir_event *event,
                            struct weir_attribute attributes[ATTRIBUTES_MAX], size_t *count_out)
{
    struct weir_attribute attribute;
    size_t position = 0;
    size_t count = 0;
    int outcome;
    while ((outcome = weir_event_attribute(event, &position, &attribute)) == 0 &&
           count < ATTRIBUTES_MAX) {
        attributes[count] = attribute;
        count += !bytes_equal(bytes_from(attribute.key), bytes_of_text(ATTRIBUTE_PARENT));
    }
    *count_out = count;
    return outcome == WEIR_NOTHING;
}

// `is_counted`: the event was counted as doubled already.
static int count_stored_crowded(struct copies *copies, uint64_t content, struct weir_id id,
                                bool is_counted)
{
    struct crowd *crowd = crowd_get(copies, content);
    if (!crowd) {
        return ERR_MEMORY;
    }
    if (crowd->stored++ == 0) {
        crowd->first = id;
    }
    copies->doubled += !is_counted && crowd->is_sent && crowd->stored > crowd->read;
    return 0;
}

static struct last_numbered *find_last_numbered(struct copies *copies, struct bytes name)
{
    uint64_t hash = hash64(name);
    struct tree_node *node = tree_at_or_below(&copies->last_numbered, 0, hash);
    return node && node->low == hash ? container_of(node, struct last_numbered, node) : NULL;
}

static int note_numbered(struct copies *copies, const struct weir_event *event, struct weir_id old)
{
    struct last_numbered *last = find_last_numbered(copies, bytes_from(event->name));
    if (!last) {
        last = calloc(1, sizeof *last);
        if (!last) {
            return ERR_MEMORY;
        }
        last->node.low = hash64(bytes_from(event->name));
        tree_insert(&copies->last_numbered, &last->node);
    }
    if (event->number > last->number) {
        last->number = event->number;
        last->old_counter = old.counter;
    }
    return 0;
}

int copies_note_stored(struct copies *copies, const struct weir_event *event,
                       bool *is_from_source_out, struct reason *reason)
{
    assert(copies->cluster);
    size_t count;
    if (!take_attributes(event, copies->attributes, &count)) {
        return reason_set(reason, ERR_CORRUPT, "the node sent an event with invalid attributes");
    }
    struct event_identity identity = event_identity_of(event, copies->attributes, count);
    struct weir_id old = event_id_in_cluster(copies->attributes, count, copies->cluster);
    if (!id_is_none(old) && !identity.is_copy && identity.time_ms != 0) {
        // 0.2.0 recorded only copied-id for an event that had an original-id of its own.
        identity.id = old;
        identity.time_ms = 0;
    }
    struct identity_entry *entry = identity_table_find(&copies->identities, &identity);
    bool is_doubled = entry && entry->is_stored && entry->is_sent;
    copies->doubled += is_doubled;
    if (entry && !entry->is_stored) {
        entry->is_stored = true;
        entry->counter = event->id.counter;
        entry->actor = event->id.actor;
    }
    int err =
        entry ? 0 : identity_table_add(&copies->identities, &identity, event->id, true, reason);
    if (err == 0 && identity.bare_link != 0 && !identity.is_crowded) {
        err = bare_copies_note_stored(&copies->bare, identity.content, identity.bare_link, reason);
    }
    if (err != 0) {
        return err;
    }
    if ((link_folder_has(event->name.data, event->name.length) &&
         bare_copies_note_position(&copies->bare, event, copies->cluster) != 0) ||
        (!id_is_none(old) && note_new_id(copies, old, event->id) != 0) ||
        (!id_is_none(old) && event->number > 0 && note_numbered(copies, event, old) != 0) ||
        (identity.is_crowded &&
         count_stored_crowded(copies, identity.content, event->id, is_doubled) != 0)) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    *is_from_source_out = !id_is_none(old);
    return 0;
}

// --- What is sent ------------------------------------------------------------------------------

static int identify_draft(struct copies *copies, struct weir_id old, struct weir_bytes timestamp,
                          const struct weir_draft *draft, struct reason *reason)
{
    struct weir_event event = {.id = old, .name = weir_text(draft->name), .data = draft->data};
    if (id_is_none(old)) {
        return reason_set(reason, ERR_INVALID,
                          "the event has no valid id; `weir produce --json' stores such events");
    }
    if (!timestamp_parse(bytes_from(timestamp), &event.timestamp_ms)) {
        event.timestamp_ms = 0; // an edited file: the id and the content decide
    }
    copies->identity = event_identity_of(&event, draft->attributes, draft->attributes_count);
    return 0;
}

// For the event that was identified last. 0: it is to be stored; else as copies_prepare.
static int skip_if_stored(struct copies *copies, struct weir_id old, bool is_recorded)
{
    const struct event_identity *identity = &copies->identity;
    const struct identity_entry *entry = identity_table_find(&copies->identities, identity);
    struct weir_id new = {0};
    if (entry) {
        struct weir_id id = {.counter = entry->counter, .actor = entry->actor};
        new = entry->is_stored ? id : new_id_of(copies, id);
        if (id_is_none(new) && is_awaiting(copies, id)) {
            return COPIES_WAIT;
        }
    }
    bool is_sure = !id_is_none(new);
    // A copy with this cluster and id, but another time or content: a fork, or an edited file.
    new = is_sure ? new : new_id_of(copies, old);
    if (identity->is_crowded) {
        struct crowd *crowd = crowd_get(copies, identity->content);
        if (!crowd) {
            return ERR_MEMORY;
        }
        new = id_is_none(new) && crowd->read < crowd->stored ? crowd->first : new;
        crowd->read += !id_is_none(new);
    }
    if (id_is_none(new)) {
        return 0;
    }
    copies->present += is_sure;
    copies->doubtful += !is_sure;
    if (is_sure && !is_recorded && import_history_add(&copies->history, old) != 0) {
        return ERR_MEMORY;
    }
    return note_new_id(copies, old, new) != 0 ? ERR_MEMORY : COPIES_SKIP;
}

// Numbers are imported without gaps, so a later copy proves that this event was imported too. That
// matters for the imports of 0.3.0, which left no records.
static bool precedes_numbered_copy(struct copies *copies, struct weir_id old, const char *name)
{
    const struct last_numbered *last =
        copies->number > 0 ? find_last_numbered(copies, bytes_of_text(name)) : NULL;
    return last && copies->number < last->number && old.counter < last->old_counter;
}

// Returns as skip_if_stored. An event that `is_stored` also uses up its bare copy, so that this
// copy cannot stand for another event.
static int skip_if_linked(struct copies *copies, struct weir_id old, bool is_stored,
                          struct reason *reason)
{
    const struct event_identity *identity = &copies->identity;
    bool is_claimed = false;
    int err = copies->allows_duplicates
                  ? 0
                  : bare_copies_claim(&copies->bare, identity->content, old, &is_claimed, reason);
    bool is_same_copy = is_stored && identity->bare_link != 0 &&
                        weir_id_compare(new_id_of(copies, old), old) == 0; // kept by a restore
    if (err == 0 && (is_claimed || is_same_copy)) {
        err = bare_copies_note_matched(&copies->bare, identity->content, reason);
    }
    copies->bare.skipped += is_claimed && !is_stored;
    return err != 0 ? err : is_stored || is_claimed ? COPIES_SKIP : 0;
}

// Returns as skip_if_stored. An expired event that keeps its number is stored once, because the
// next event of its namespace could not get its own number otherwise.
static int skip_unless_new(struct copies *copies, struct weir_id old, const char *name,
                           struct reason *reason)
{
    bool is_recorded = import_history_has(&copies->history, old, bytes_of_text(name));
    int outcome = skip_if_stored(copies, old, is_recorded);
    if (outcome == 0 || outcome == COPIES_SKIP) {
        outcome = skip_if_linked(copies, old, outcome == COPIES_SKIP, reason);
    }
    if (outcome != 0) {
        copies->erased_present += outcome == COPIES_SKIP && copies->is_erased;
        return outcome;
    }
    if (copies->is_erased) {
        copies->erased++;
        return COPIES_SKIP;
    }
    copies->was_removed = is_recorded || precedes_numbered_copy(copies, old, name);
    if (copies->was_removed && !copies->stores_removed) {
        copies->removed++;
        int err = is_recorded ? 0 : import_history_add(&copies->history, old);
        return err != 0 ? err : COPIES_SKIP;
    }
    if (copies->is_expired && copies->number == 0) {
        copies->expired++;
        return COPIES_SKIP;
    }
    return 0;
}

// The place of the attribute, or that behind the last.
static size_t find_attribute(const struct copies *copies, const struct weir_draft *draft,
                             const char *key)
{
    size_t i = 0;
    while (i < draft->attributes_count &&
           !bytes_equal(bytes_from(copies->attributes[i].key), bytes_of_text(key))) {
        i++;
    }
    return i;
}

static bool has_room(const struct copies *copies, const struct weir_draft *draft, const char *key,
                     size_t value_length)
{
    bool has_parent = !id_is_none(draft->parent);
    size_t added = 0; // attributes that the draft does not list
    if (copies->is_for_leader) {
        added += WEIR_LEADER_ATTRIBUTES;
        value_length += WEIR_LEADER_ATTRIBUTES_BYTES;
    }
    if (draft->ttl_ms != 0) {
        added++;
        value_length += TTL_ATTRIBUTE_BYTES;
    }
    if (added > 0 && draft->attributes_count + has_parent + added >= ATTRIBUTES_MAX) {
        return false;
    }
    return event_attributes_have_room(copies->attributes, draft->attributes_count, has_parent, key,
                                      value_length);
}

// With `replaces`, takes the place of an attribute with this key. False: there is no room.
static bool put_attribute(struct copies *copies, struct weir_draft *draft, bool replaces,
                          const char *key, struct weir_bytes value)
{
    size_t count = draft->attributes_count;
    size_t i = replaces ? find_attribute(copies, draft, key) : count;
    bool keeps_size = i < count && copies->attributes[i].value.length >= value.length;
    if (!keeps_size && !has_room(copies, draft, key, value.length)) {
        return false;
    }
    copies->attributes[i] =
        (struct weir_attribute){.key = weir_text(key), .value = value, .is_text = true};
    draft->attributes_count += i == count;
    return true;
}

// Adds the attributes that say where the copy is from, the most important first. An import keeps
// the application's own attributes of the same names.
static void mark_draft(struct copies *copies, struct weir_id old, struct weir_id old_parent,
                       struct weir_bytes timestamp, struct weir_draft *draft)
{
    bool is_copy = copies->cluster ? copies->identity.is_copy
                                   : find_attribute(copies, draft, ATTRIBUTE_ORIGINAL_ID) <
                                         draft->attributes_count;
    bool replaces = is_copy || !copies->cluster;
    bool fits = true;
    if (!id_is_none(old)) {
        weir_id_format(old, copies->id);
        fits = put_attribute(copies, draft, replaces,
                             is_copy ? ATTRIBUTE_COPIED_ID : ATTRIBUTE_ORIGINAL_ID,
                             weir_text(copies->id));
    }
    copies->is_unmarked = !fits && copies->cluster && copies->identity.is_crowded;
    if (fits && timestamp.length > 0 && !is_copy) {
        fits = put_attribute(copies, draft, replaces, ATTRIBUTE_ORIGINAL_TIME, timestamp);
    }
    if (fits && copies->cluster) {
        fits = put_attribute(copies, draft, replaces,
                             is_copy ? ATTRIBUTE_COPIED_CLUSTER : ATTRIBUTE_ORIGINAL_CLUSTER,
                             weir_text(copies->cluster));
    }
    if (fits && !id_is_none(old_parent) && id_is_none(draft->parent) && !is_copy) {
        weir_id_format(old_parent, copies->parent);
        fits = put_attribute(copies, draft, replaces, ATTRIBUTE_ORIGINAL_PARENT,
                             weir_text(copies->parent));
    }
    copies->is_incomplete = !fits;
}

int copies_prepare(struct copies *copies, struct weir_id old, struct weir_bytes timestamp,
                   struct weir_draft *draft, struct reason *reason)
{
    assert(draft->attributes_count <= ATTRIBUTES_MAX);
    if (copies->cluster) {
        int err = identify_draft(copies, old, timestamp, draft, reason);
        int outcome = err != 0 ? err : skip_unless_new(copies, old, draft->name, reason);
        if (outcome != 0) {
            return outcome;
        }
    }
    struct weir_id parent = draft->parent;
    draft->parent = new_id_of(copies, parent);
    copies->is_orphan = !id_is_none(parent) && id_is_none(draft->parent);
    if (copies->is_orphan && is_awaiting(copies, parent)) {
        return COPIES_WAIT;
    }
    for (size_t i = 0; i < draft->attributes_count; i++) {
        copies->attributes[i] = draft->attributes[i];
    }
    draft->attributes = copies->attributes;
    mark_draft(copies, old, parent, timestamp, draft);
    return 0;
}

static int note_sent(struct copies *copies, struct weir_id old, struct reason *reason)
{
    if (copies->identity.is_crowded) {
        struct crowd *crowd = crowd_get(copies, copies->identity.content);
        assert(crowd); // copies_prepare has made it
        crowd->read++;
        crowd->is_sent = true;
    }
    if (identity_table_find(&copies->identities, &copies->identity)) {
        return 0; // it was sent on an earlier connection, in vain
    }
    int err = bare_copies_note_sent(&copies->bare, copies->identity.content, reason);
    return err != 0
               ? err
               : identity_table_add(&copies->identities, &copies->identity, old, false, reason);
}

int copies_sent(struct copies *copies, struct weir_id old, struct reason *reason)
{
    copies->incomplete += copies->is_incomplete;
    copies->unmarked += copies->is_unmarked;
    if (copies->is_orphan) { // an import may send an event again on a new connection
        copies->orphans +=
            !copies->cluster || !identity_table_find(&copies->identities, &copies->identity);
    }
    int err = buffer_append(&copies->awaiting, bytes_of(&old, sizeof old));
    return err == 0 && copies->cluster ? note_sent(copies, old, reason) : err;
}

int copies_stored(struct copies *copies, const struct weir_produced *produced)
{
    struct weir_id new = produced->first;
    bool has_ids = produced->err == 0 && !id_is_none(new);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < produced->count; i++, new.counter++) {
        struct weir_id old;
        memcpy(&old, copies->awaiting.data + copies->settled, sizeof old);
        copies->settled += sizeof old;
        err = has_ids && !id_is_none(old) ? note_new_id(copies, old, new) : 0;
        if (err == 0 && produced->err == 0 && copies->cluster) {
            err = import_history_add(&copies->history, old);
        }
    }
    if (has_ids && produced->count > 0 && new.counter > copies->highest) {
        copies->highest = new.counter - 1;
    }
    if (copies->settled > copies->awaiting.length / 2) {
        buffer_consume(&copies->awaiting, copies->settled);
        copies->settled = 0;
    }
    return err;
}
