// Which durable subscriptions there are: a fold of events for each name, in the order of names; and
// how they are created, reset and deleted.

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/event.h"
#include "proto/model/subscription_row.h"
#include "server/durable/groups_state.h"
#include "server/session/start_read.h"
#include "server/session/subscription/subscription.h"

int groups_new(struct service *service, struct groups **groups_out)
{
    struct groups *groups = calloc(1, sizeof *groups);
    if (!groups) {
        return ERR_MEMORY;
    }
    groups->service = service;
    groups->start_ordinal = store_port_ordinal(service->port);
    groups->ranking = 1;
    groups->started_at = service->now;
    list_init(&groups->hostings);
    list_init(&groups->ready);
    list_init(&groups->holding);
    list_init(&groups->lag_counts);
    *groups_out = groups;
    return 0;
}

// --- Names -------------------------------------------------------------------------------------

static int make_room(struct groups *groups)
{
    if (groups->durables_count < groups->durables_capacity) {
        return 0;
    }
    uint32_t capacity = groups->durables_capacity > 0 ? 2 * groups->durables_capacity : 16;
    struct durable **durables = realloc(groups->durables, capacity * sizeof(struct durable *));
    if (!durables) {
        return ERR_MEMORY;
    }
    groups->durables = durables;
    struct durable **by_key = realloc(groups->by_key, capacity * sizeof(struct durable *));
    if (!by_key) {
        return ERR_MEMORY;
    }
    groups->by_key = by_key;
    struct durable **by_prefix = realloc(groups->by_prefix, capacity * sizeof(struct durable *));
    if (!by_prefix) {
        return ERR_MEMORY;
    }
    groups->by_prefix = by_prefix;
    groups->durables_capacity = capacity;
    return 0;
}

static int durable_add(struct groups *groups, struct bytes name, struct durable **durable_out)
{
    assert(name.length <= SUBSCRIPTION_NAME_BYTES_MAX);
    if (make_room(groups)) {
        return ERR_MEMORY;
    }
    struct durable *durable = calloc(1, sizeof *durable + name.length);
    int err = durable ? subscription_fold_new(&durable->fold) : ERR_MEMORY;
    if (err) {
        free(durable);
        return err;
    }
    if (groups->refold.is_running && subscription_fold_new(&durable->next_fold)) {
        subscription_fold_free(durable->fold);
        free(durable);
        return ERR_MEMORY;
    }
    durable->groups = groups;
    list_init(&durable->metrics.link);
    durable->name_length = (uint32_t)name.length;
    memcpy(durable->name, name.data, name.length);
    uint32_t place = groups_place_of(groups, name);
    struct durable **at = groups->durables + place;
    memmove(at + 1, at, (groups->durables_count - place) * sizeof(struct durable *));
    *at = durable;
    groups_add_by_key(groups, durable);
    groups->durables_count++;
    *durable_out = durable;
    return 0;
}

// --- Events ------------------------------------------------------------------------------------

// The name is left out if it is not valid. (service_log would cut the text behind a long one.)
static void complain(struct groups *groups, struct bytes name, struct event_id id, const char *why)
{
    const struct node_env *env = &groups->service->env;
    char text[EVENT_ID_SHORT_LENGTH_MAX + 1];
    event_id_format_short(id, text);
    env->log(env->context, LOG_WARNING, "cluster", "ignoring event %s about %s%.*s: %s", text,
             name.length > 0 ? "the subscription " : "a subscription", (int)name.length,
             (const char *)name.data, why);
}

// What another coordinator of this generation has done, or this node: the last checkpoint of a
// group that was let go may come when the next one has begun without it.
static int take_done(struct hosting *hosting, const struct subscription_event *event)
{
    struct position done = {0};
    struct bytes rest = event->position;
    if (event_id_compare(event->generation, hosting->generation) != 0) {
        return 0;
    }
    int err = position_decode(&rest, &done);
    hosting->handover.has_news |= err == 0;
    if (err == 0 && event_id_compare(event->id, hosting->last_checkpoint) == 0) {
        reader_note_done(hosting, &done); // the group itself has all of it
        host_mark(hosting);
    } else if (err == 0) {
        host_changed(hosting, &done);
    }
    position_deinit(&done);
    return err == ERR_INVALID ? 0 : err;
}

static int take(struct groups *groups, struct durable *durable,
                const struct subscription_event *event)
{
    struct event_id last;
    struct event_id before = subscription_fold_generation(durable->fold);
    uint32_t voids = subscription_fold_void(durable->fold, &last);
    if (durable->next_fold && subscription_fold_add(durable->next_fold, event)) {
        return ERR_MEMORY;
    }
    int err = subscription_fold_add(durable->fold, event);
    if (err) {
        return err;
    }
    durable_note_event(durable, event);
    if (subscription_fold_void(durable->fold, &last) > voids) {
        // one alone: the event, or what held until it came
        struct event_id holds = subscription_fold_generation(durable->fold);
        bool has_come_second = event_id_compare(holds, event->id) != 0;
        complain(groups, durable_name(durable), has_come_second ? event->id : before,
                 "it creates a subscription that already exists");
    }
    if (event_id_compare(subscription_fold_generation(durable->fold), before) != 0) {
        durable_reset_gone(durable);
        durable_pin_key(durable);
        durable_sort_by_prefix(durable);
    }
    if (!durable->hosting) {
        return 0;
    }
    if (event->kind == SUBSCRIPTION_CHECKPOINT) {
        return take_done(durable->hosting, event);
    }
    host_changed(durable->hosting, NULL);
    return 0;
}

// An old creation or reset stays out of the live fold, which may have forgotten its deletion.
static int take_replayed(struct groups *groups, struct durable *durable,
                         const struct subscription_event *event)
{
    struct event_id generation = subscription_fold_generation(durable->fold);
    bool is_progress = event->kind == SUBSCRIPTION_CHECKPOINT &&
                       event_id_compare(event->generation, generation) == 0;
    groups->refold.replayed = event->id;
    return is_progress || event->kind == SUBSCRIPTION_DELETED
               ? take(groups, durable, event)
               : subscription_fold_add(durable->next_fold, event);
}

int groups_fold_event(struct groups *groups, struct bytes space, struct event_id id,
                      struct bytes data, bool is_replayed)
{
    size_t prefix = sizeof SUBSCRIPTIONS_NAMESPACE - 1;
    struct subscription_event event;
    struct reason reason;
    if (space.length < prefix || memcmp(space.data, SUBSCRIPTIONS_NAMESPACE, prefix) != 0) {
        groups->parkings_heard += namespace_is_parked(space);
        return 0;
    }
    struct bytes name = bytes_of((const uint8_t *)space.data + prefix, space.length - prefix);
    if (!subscription_name_is_valid(name, &reason)) {
        complain(groups, bytes_of_text(""), id, reason.text);
        return 0;
    }
    int err = subscription_event_decode(data, &event);
    if (err == ERR_INVALID || err == ERR_VERSION) {
        complain(groups, name, id, "a newer version of weir wrote it");
        return 0;
    }
    event.id = id;
    if (err) {
        return err;
    }
    groups_forget_deleted(groups);
    struct durable *durable = durable_find(groups, name);
    bool has_room = is_replayed ? durable || groups_has_room_to_replay(groups)
                                : groups_has_room(groups, durable);
    if (event.kind != SUBSCRIPTION_DELETED && !has_room) {
        groups->refold.lacks_events = true;
        groups->refold.is_worth_trying |= !is_replayed;
        complain(groups, name, id, "there are too many subscriptions");
        return 0;
    }
    if (!durable && (err = durable_add(groups, name, &durable)) == 0 && is_replayed) {
        durable->is_only_replayed = true;
        groups->only_replayed_count++;
    }
    if (err || is_replayed) {
        return err ? err : take_replayed(groups, durable, &event);
    }
    bool existed = !event_id_is_none(subscription_fold_generation(durable->fold));
    err = take(groups, durable, &event);
    groups->refold.is_worth_trying |= existed && durable->deletion_serial != 0;
    return err;
}

int groups_take_event(struct groups *groups, struct bytes space, struct event_id id,
                      struct bytes data)
{
    return groups_fold_event(groups, space, id, data, false);
}

bool groups_is_deletion(struct groups *groups, struct bytes space, struct bytes data)
{
    const size_t prefix = sizeof SUBSCRIPTIONS_NAMESPACE - 1;
    struct subscription_event event;
    return namespace_is_subscription(space) &&
           durable_find(groups, bytes_of(space.data + prefix, space.length - prefix)) &&
           subscription_event_decode(data, &event) == 0 && event.kind == SUBSCRIPTION_DELETED;
}

int groups_repeat_checkpoints(struct groups *groups, struct event_id seal)
{
    for (uint32_t i = 0; i < groups->durables_count && !groups->is_over; i++) {
        struct durable *durable = groups->durables[i];
        if (!subscription_fold_has_checkpoint_after(durable->fold, seal)) {
            continue;
        }
        if (!durable->hosting && host_open(durable)) {
            return ERR_MEMORY;
        }
        group_repeat_checkpoint(durable->hosting->group, groups->service->now);
        host_mark(durable->hosting);
    }
    return 0;
}

// --- Creating, resetting and deleting ----------------------------------------------------------

// One event each, with the start as a cursor. A request is answered when its event is durable and
// the groups have taken it, so that what the client asks next finds it. Creations of one name are
// written one at a time: of several that come together the first counts, and the others find that
// the subscription exists.
struct change {
    struct tree_node node; // of groups.changes
    struct groups *groups;
    enum subscription_event_kind kind;
    uint32_t name_length;
    char name[SUBSCRIPTION_NAME_BYTES_MAX];
    struct subscription_definition definition; // points into `definition_text`
    struct buffer definition_text;             // CREATED, RESET: the event as it will be, decoded
    struct read read; // CREATED, RESET: finds the start; its vector is what lies before it
    uint64_t number;  // the number to start at
    struct number_lookup number_rows;
    struct filter *names; // holds the name of the namespace in which that number counts
    struct append append;
    struct append_run run;
    struct buffer event;
    bool is_in_store;  // being read or appended
    bool waits;        // for another creation of that name
    groups_done *done; // NULL: answered
    void *context;
};

static struct bytes change_name(const struct change *change)
{
    return bytes_of(change->name, change->name_length);
}

static void change_free(struct change *change)
{
    tree_remove(&change->groups->changes, &change->node);
    read_deinit(&change->read);
    filter_unref(change->names);
    buffer_deinit(&change->definition_text);
    buffer_deinit(&change->event);
    free(change);
}

static void change_end(struct change *change, int err, const char *text)
{
    groups_done *done = change->done;
    change->done = NULL;
    if (done) {
        done(change->context, err, text);
    }
    if (!change->is_in_store) {
        change_free(change);
    }
}

static bool is_there(struct groups *groups, struct bytes name)
{
    const struct durable *durable = durable_find(groups, name);
    return durable && !event_id_is_none(subscription_fold_generation(durable->fold));
}

// --- Writing it --------------------------------------------------------------------------------

static bool is_creation_of(const struct change *change, struct bytes name)
{
    return change->kind == SUBSCRIPTION_CREATED && bytes_equal(change_name(change), name);
}

// Returns the oldest change whose name has the same hash as that of `change`.
static struct tree_node *first_namesake(struct change *change)
{
    struct tree *changes = &change->groups->changes;
    struct tree_node *before = tree_at_or_below(changes, change->node.high, 0);
    return before ? before->next : changes->first;
}

static bool has_written_rival(struct change *change)
{
    for (const struct tree_node *node = first_namesake(change);
         node && node->high == change->node.high; node = node->next) {
        const struct change *other = container_of(node, struct change, node);
        bool is_written = other->is_in_store && other->event.length > 0;
        if (is_written && is_creation_of(other, change_name(change))) {
            return true;
        }
    }
    return false;
}

static int encode_event(struct change *change)
{
    struct buffer start = {0};
    struct buffer data = {0};
    // On the other nodes, the ids of this node's branch name other events.
    const struct event_id branch = change->groups->branch;
    if (version_vector_get(&change->read.vector, branch.actor) > branch.counter) {
        int err = version_vector_set(&change->read.vector, branch.actor, branch.counter);
        assert(err == 0); // the entry exists
    }
    int err = version_vector_encode(&change->read.vector, &start);
    const struct subscription_event event = {
        .kind = change->kind,
        .definition = change->definition,
        .start = buffer_bytes(&start),
    };
    err = err ? err : subscription_event_encode(&event, &data);
    err = err ? err
              : writer_event(&change->event, SUBSCRIPTIONS_NAMESPACE, change_name(change),
                             buffer_bytes(&data), bytes_of(NULL, 0));
    buffer_deinit(&data);
    buffer_deinit(&start);
    return err;
}

static void change_write(struct change *change)
{
    struct groups *groups = change->groups;
    bool is_new = change->kind == SUBSCRIPTION_CREATED;
    if (is_new && is_there(groups, change_name(change))) {
        change_end(change, 0, TEXT_SUBSCRIPTION_EXISTS);
        return;
    }
    change->waits = is_new && has_written_rival(change);
    if (change->waits) {
        return;
    }
    if (!writer_may_write(groups)) {
        change_end(change, ERR_DENIED,
                   "this node cannot write now: run weir cluster status to see why");
        return;
    }
    int err = encode_event(change);
    if (err) {
        change_end(change, err, err_text(err));
        return;
    }
    change->is_in_store = true;
    service_append_events(groups->service, &change->append, &change->run,
                          buffer_bytes(&change->event), 1, APPEND_OF_CHANGE);
}

void groups_change_appended(struct append *append)
{
    struct change *change = container_of(append, struct change, append);
    const struct event_id id = {.counter = append->first, .actor = append->actor};
    struct bytes rest = buffer_bytes(&change->event);
    struct event event;
    int err = append->result;
    change->is_in_store = false;
    if (!change->done) {
        change_free(change);
        return;
    }
    if (err == 0) { // the news of the log bring it again, which changes nothing
        event_next_trusted(&rest, &event);
        err = groups_take_event(change->groups, event.name, id, event.data);
    }
    if (err == 0 && change->kind != SUBSCRIPTION_DELETED &&
        !groups_has_room(change->groups, durable_find(change->groups, change_name(change)))) {
        err = ERR_LIMIT; // there are too many by now
    }
    for (struct tree_node *node = first_namesake(change);
         node && node->high == change->node.high;) {
        struct change *other = container_of(node, struct change, node);
        node = node->next; // `other` may be freed
        if (!other->waits || !is_creation_of(other, change_name(change))) {
            continue;
        }
        if (append->result == 0 && err) { // it is in the log, and would be so for the others
            change_end(other, err, err_text(err));
        } else {
            change_write(other);
        }
    }
    change_end(change, err, err ? err_text(err) : "");
}

// --- The start ---------------------------------------------------------------------------------

static void find_number(struct change *change, uint64_t number)
{
    const struct subscription_definition *definition = &change->definition;
    struct service *service = change->groups->service;
    struct reason reason;
    int err = filter_new(definition->entries, definition->entries_count, &change->names, &reason);
    if (err) {
        change_end(change, err, err_text(err));
        return;
    }
    struct bytes name;
    bool has_name = filter_only_name(change->names, &name);
    if (!has_name || number == 0) {
        change_end(change, ERR_INVALID, has_name ? "numbers begin at 1" : TEXT_NUMBER_NEEDS_NAME);
        return;
    }
    change->number = number;
    change->is_in_store = true;
    number_lookup_prepare(&change->number_rows, &change->read, service, name, number);
    service_read(service, &change->read, READ_OF_CHANGE);
}

static void find_start(struct change *change, const struct request_start *start)
{
    struct service *service = change->groups->service;
    const struct version_vector *held = store_port_served(service->port);
    struct version_vector *before = &change->read.vector;
    struct bytes cursor = start->cursor;
    const char *wrong = start_is_wrong(start->kind, start->id);
    int err = 0;
    if (start->kind == START_END) {
        err = version_vector_copy(before, held);
    } else if (start->kind == START_AT_CURSOR) {
        err = version_vector_decode(&cursor, before);
        err = err == 0 && cursor.length > 0 ? ERR_INVALID : err;
        wrong = err == ERR_INVALID ? TEXT_CURSOR_INVALID : NULL;
    } else if (start->kind != START_BEGINNING && !wrong) {
        err = start_read(&change->read, start->kind, start->id, start->time_ms, held);
        change->is_in_store = err == 0;
    }
    if (wrong) {
        change_end(change, ERR_INVALID, wrong);
    } else if (err) {
        change_end(change, err, err_text(err));
    } else if (change->is_in_store) {
        service_read(service, &change->read, READ_OF_CHANGE);
    } else {
        change_write(change);
    }
}

// The index has forgotten the id of the removed event. The subscription must still start before
// that event to be told of it, so it starts after the numbered event that precedes the gap.
static void find_before_gap(struct change *change)
{
    struct service *service = change->groups->service;
    const struct filter_entry entry = {.text = change->number_rows.rows[0].name, .is_exact = true};
    const struct filter_conditions numbered = {.number_min = 1};
    struct read *read = &change->read;
    struct reason reason;
    read_deinit(read);
    read_init(read, READ_NEIGHBOR);
    read->direction = -1;
    read->position = number_lookup_id(&change->number_rows);
    if (filter_new_with(&entry, 1, &numbered, &read->filter, &reason) ||
        version_vector_copy(&read->upper, store_port_served(service->port))) {
        change_end(change, ERR_MEMORY, TEXT_NO_MEMORY);
        return;
    }
    change->is_in_store = true;
    service_read(service, read, READ_OF_CHANGE);
}

static void found_before_gap(struct change *change)
{
    struct read *read = &change->read;
    if (read->result == 0 && !read->done) {
        change->is_in_store = true;
        service_read(change->groups->service, read, READ_OF_CHANGE);
        return;
    }
    // A start at the very beginning would ignore earlier removals. Counter 1 is the system's.
    const struct event_id first = {.counter = 1, .actor = ACTORS_MAX};
    const struct request_start start = {.kind = START_AT_AFTER_ID,
                                        .id = read->result == 0 ? read->found : first};
    find_start(change, &start);
}

// The next number does not exist yet, so that start is after the last numbered event. The node's
// end would not do: the next number may have arrived since the rows were read.
static void number_found(struct change *change)
{
    uint64_t version = number_lookup_version(&change->number_rows);
    if (change->number - 1 > version) {
        struct reason reason;
        reason_set(&reason, ERR_INVALID,
                   "cannot start at number %" PRIu64 ": the namespace is at version %" PRIu64
                   " on this node, so use a number up to %" PRIu64,
                   change->number, version, version + 1);
        change_end(change, ERR_INVALID, reason.text);
        return;
    }
    if (number_lookup_is_gone(&change->number_rows)) {
        find_before_gap(change);
        return;
    }
    struct request_start start = {.kind = START_AT_ID,
                                  .id = number_lookup_id(&change->number_rows)};
    if (change->number > version) {
        start.kind = version > 0 ? START_AT_AFTER_ID : START_BEGINNING;
        start.id = number_lookup_last_id(&change->number_rows);
    }
    find_start(change, &start);
}

void groups_change_read(struct read *read)
{
    struct change *change = container_of(read, struct change, read);
    change->is_in_store = false;
    if (!change->done) {
        change_free(change);
    } else if (read->kind == READ_NEIGHBOR && read->result >= 0) {
        found_before_gap(change);
    } else if (read->result) {
        change_end(change, ERR_BUSY, read->reason.text);
    } else if (read->kind == READ_ROWS) {
        number_found(change);
    } else {
        change_write(change);
    }
}

// --- Asking for a change -----------------------------------------------------------------------

// `definition`: not of DELETED; copied by way of its encoding. NULL: no memory.
static struct change *change_new(struct groups *groups, enum subscription_event_kind kind,
                                 struct bytes name,
                                 const struct subscription_definition *definition)
{
    struct change *change = calloc(1, sizeof *change);
    if (!change) {
        return NULL;
    }
    change->node.high = hash64(name);
    change->node.low = ++groups->changes_serial;
    tree_insert(&groups->changes, &change->node);
    read_init(&change->read, READ_START);
    change->groups = groups;
    change->kind = kind;
    change->name_length = (uint32_t)name.length;
    memcpy(change->name, name.data, name.length);
    if (kind != SUBSCRIPTION_DELETED) {
        int err = subscription_definition_encode(definition, &change->definition_text);
        struct bytes rest = buffer_bytes(&change->definition_text);
        err = err ? err : subscription_definition_decode(&rest, &change->definition);
        if (err) {
            change_free(change);
            return NULL;
        }
    }
    return change;
}

// Whether the request comes to nothing; it is answered then.
static bool is_answered(struct groups *groups, enum subscription_event_kind kind, struct bytes name,
                        groups_done *done, void *context)
{
    bool is_new = kind == SUBSCRIPTION_CREATED;
    const char *refusal = groups_refuse_creation(groups, durable_find(groups, name));
    struct reason reason;
    if (is_new && is_there(groups, name)) {
        done(context, 0, TEXT_SUBSCRIPTION_EXISTS);
    } else if (!is_new && !is_there(groups, name)) {
        reason_set(&reason, ERR_NOT_FOUND, "there is no subscription %.*s", (int)name.length,
                   (const char *)name.data);
        done(context, ERR_NOT_FOUND, reason.text);
    } else if (refusal) {
        done(context, ERR_LIMIT, refusal);
    } else {
        return false;
    }
    return true;
}

void groups_change(struct groups *groups, enum subscription_event_kind kind, struct bytes name,
                   const struct subscription_definition *definition,
                   const struct request_start *start, groups_done *done, void *context)
{
    struct subscription_definition before;
    if (is_answered(groups, kind, name, done, context)) {
        return;
    }
    if (kind == SUBSCRIPTION_RESET) {
        subscription_fold_definition(durable_find(groups, name)->fold, &before);
        definition = &before;
    }
    struct change *change = change_new(groups, kind, name, definition);
    if (!change) {
        done(context, ERR_MEMORY, TEXT_NO_MEMORY);
        return;
    }
    change->done = done;
    change->context = context;
    if (kind == SUBSCRIPTION_DELETED) {
        change_write(change);
    } else if (start->kind == START_AT_NUMBER) {
        find_number(change, start->number);
    } else {
        find_start(change, start);
    }
}

// --- What there is -----------------------------------------------------------------------------

// Of a reader that is behind and has nothing open, the place counts.
static uint64_t lag_ms_of(const struct hosting *hosting)
{
    const struct service *service = hosting->groups->service;
    uint64_t now_ms = service->env.wall_ms(service->env.context);
    uint64_t oldest_ms = group_oldest_ms(hosting->group);
    if (oldest_ms == 0 && !hosting->has_caught_up) {
        oldest_ms = hosting->reader_at_ms;
    }
    return oldest_ms > 0 && oldest_ms < now_ms ? now_ms - oldest_ms : 0;
}

static int stored_cursor(const struct durable *durable, struct version_vector *cursor)
{
    struct position position = {0};
    int err = subscription_fold_position(durable->fold, &position);
    if (err == 0) {
        err = version_vector_copy(cursor, &position.vector);
    }
    position_deinit(&position);
    return err;
}

int groups_look(struct groups *groups, struct bytes name, bool after, struct group_row *row_out)
{
    uint32_t place = groups_place_of(groups, name);
    if (after && place < groups->durables_count &&
        bytes_equal(durable_name(groups->durables[place]), name)) {
        place++;
    }
    while (after && place < groups->durables_count &&
           event_id_is_none(subscription_fold_generation(groups->durables[place]->fold))) {
        place++;
    }
    struct durable *durable = place < groups->durables_count ? groups->durables[place] : NULL;
    if (!durable || (!after && !bytes_equal(durable_name(durable), name))) {
        return ERR_NOT_FOUND;
    }
    struct event_id generation = subscription_fold_generation(durable->fold);
    if (event_id_is_none(generation)) {
        return ERR_NOT_FOUND;
    }
    *row_out = (struct group_row){
        .name = durable_name(durable),
        .generation = generation,
    };
    subscription_fold_definition(durable->fold, &row_out->definition);
    row_out->voids = subscription_fold_void(durable->fold, &row_out->void_last);
    struct hosting *hosting = durable->hosting;
    if (!hosting) {
        return stored_cursor(durable, &row_out->cursor);
    }
    reader_note(hosting); // what did not match since the last event is no lag
    row_out->is_coordinated = true;
    row_out->consumers = hosting->recipients_count;
    row_out->counts = group_counts(hosting->group);
    const struct group_counts *counts = &row_out->counts;
    row_out->open = counts->waiting + counts->in_flight + counts->again;
    row_out->lag_ms = lag_ms_of(hosting);
    row_out->is_at_open_limit = row_out->open >= GROUP_OPEN_MAX;
    int err = group_cursor(hosting->group, &row_out->cursor);
    retries_hold_back(hosting, &row_out->cursor);
    return err;
}

static int append_consumer(const struct recipient *recipient,
                           const struct group_consumer_counts *counts, struct buffer *out)
{
    const struct service *service = recipient->hosting->groups->service;
    const struct subscription_consumer row = {
        .id = recipient->id,
        .actor = recipient->actor,
        .in_flight = counts->in_flight,
        .attached_ms = (uint64_t)(service->now.ns - recipient->since.ns) / 1000000,
        .delivered = counts->delivered,
        .acked = counts->acked,
        .client = recipient->client,
    };
    return subscription_consumer_append(out, &row);
}

int groups_append_consumers(struct groups *groups, struct bytes name, struct buffer *out)
{
    const struct durable *durable = durable_find(groups, name);
    if (!durable || !durable->hosting || durable->hosting->recipients_count == 0) {
        return 0;
    }
    struct hosting *hosting = durable->hosting;
    uint32_t most = hosting->recipients_count;
    struct group_consumer_counts *counts = malloc(most * sizeof *counts);
    if (!counts) {
        return ERR_MEMORY;
    }
    uint32_t count = group_consumers(hosting->group, counts, most);
    assert(count <= most);
    int err = 0;
    for (uint32_t i = 0; i < count && err == 0; i++) { // ids rise in the order of attachment
        err = append_consumer(host_recipient(hosting, counts[i].id), &counts[i], out);
    }
    free(counts);
    return err;
}

// --- The end -----------------------------------------------------------------------------------

void groups_shut_down(struct groups *groups)
{
    if (groups->is_over) {
        return;
    }
    groups->is_over = true;
    for (struct tree_node *node = groups->changes.first; node;) {
        struct change *change = container_of(node, struct change, node);
        node = node->next;
        change_end(change, ERR_CLOSED, "this node is stopping");
    }
    lag_counts_close(groups);
    LIST_FOR_EACH(&groups->hostings, hosting_link)
    {
        struct hosting *hosting = container_of(hosting_link, struct hosting, link);
        if (hosting->durable) {
            host_close(hosting, END_SHUTDOWN, 0, "");
        }
    }
}

void groups_free(struct groups *groups)
{
    if (!groups) {
        return;
    }
    groups_shut_down(groups);
    assert(list_is_empty(&groups->hostings) && !groups->changes.first);
    for (uint32_t i = 0; i < groups->durables_count; i++) {
        durable_free(groups->durables[i]);
    }
    free(groups->durables);
    free(groups->by_key);
    free(groups->by_prefix);
    free(groups);
}
