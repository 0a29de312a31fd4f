// Which durable subscriptions there are: a fold of events for each name, in the order of names.

#include <assert.h>
#include <stdlib.h>

#include "proto/model/events/event.h"
#include "proto/model/removal/removal.h"
#include "proto/model/subscriptions/subscription_row.h"
#include "server/durable/groups_state.h"

int groups_new(struct service *service, struct groups **groups_out)
{
    struct groups *groups = calloc(1, sizeof *groups);
    if (!groups) {
        return ERR_MEMORY;
    }
    groups->service = service;
    groups->ranked_at = service->now;
    groups->start_ordinal = store_port_ordinal(service->port);
    groups->start_counter = version_vector_highest(store_port_vector(service->port));
    groups->ranking = 1;
    groups->started_at = service->now;
    list_init(&groups->hostings);
    list_init(&groups->ready);
    list_init(&groups->holding);
    list_init(&groups->lag_counts);
    list_init(&groups->incoming.calls);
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

static void publish_filter(struct durable *durable)
{
    if (event_id_is_none(subscription_fold_generation(durable->fold))) {
        reply_guard_withdraw(&durable->guarded);
        return;
    }
    struct subscription_definition definition;
    subscription_fold_definition(durable->fold, &definition);
    reply_guard_publish(durable->groups->service->node->reply_guard, &durable->guarded,
                        durable_name(durable), &definition);
}

void durable_note_generation(struct durable *durable)
{
    durable_reset_gone(durable);
    lag_segments_deinit(&durable->lag_segments);
    durable_pin_key(durable);
    durable_sort_by_prefix(durable);
    follower_note_generation(durable);
    publish_filter(durable);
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
        durable_note_generation(durable);
    } else if (!durable->guarded.guard) {
        publish_filter(durable); // there may have been no memory for it
    }
    if (event->kind == SUBSCRIPTION_CHECKPOINT) {
        follower_note_checkpoint(durable);
    }
    if (event->kind == SUBSCRIPTION_TUNED && tuning_has(&event->tuning, TUNING_RATE_EVENTS) &&
        event->id.counter > groups->start_counter) {
        durable->rate_set_at = groups->service->now;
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
        if (bytes_equal(space, bytes_of_text(REMOVALS_NAMESPACE)) && removal_is_erasure(data)) {
            groups->followers.erased_at = groups->service->now;
        }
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
        .tuned = subscription_fold_tuning(durable->fold, (struct event_id){0}).given,
    };
    subscription_fold_definition(durable->fold, &row_out->definition);
    row_out->voids = subscription_fold_void(durable->fold, &row_out->void_last);
    struct hosting *hosting = durable->hosting;
    if (!hosting) {
        row_out->is_delayed_known =
            !after && durable_count_delayed(durable, &row_out->delayed) == 0;
        return stored_cursor(durable, &row_out->cursor);
    }
    reader_note(hosting); // what did not match since the last event is no lag
    row_out->is_coordinated = true;
    row_out->consumers = hosting->recipients_count;
    row_out->counts = group_counts(hosting->group);
    const struct group_counts *counts = &row_out->counts;
    row_out->open = counts->waiting + counts->in_flight + counts->again;
    row_out->is_delayed_known = true;
    row_out->delayed = group_delayed_count(hosting->group);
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
    timer_clear(&groups->service->timers, &groups->followers.round);
    changes_close(groups);
    lag_counts_close(groups);
    incoming_links_close(groups);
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
    incoming_links_deinit(&groups->incoming);
    absences_deinit(&groups->followers.absences);
    free(groups->durables);
    free(groups->by_key);
    free(groups->by_prefix);
    free(groups);
}
