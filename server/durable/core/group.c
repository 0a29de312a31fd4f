// A group holds what the reader has brought and is not done, nothing else: memory follows what is
// open, and every call costs O(log n) for each run that it concerns.
//
// Who may take something is in a tree by how much he has in flight and by who waited longest, so
// the first of it gets the next. With keys there are two: when all that waits belongs to keys that
// somebody has, only those are asked who have one of them.
//
// Runs are handed out whole as long as there is enough for everybody; without a key a run is
// divided when consumers would go empty, so that a few slow events do not end up with one of them.

#include "server/durable/core/group.h"

#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "server/durable/core/group_state.h"

static void configure(struct group *group, const struct subscription_definition *definition)
{
    assert(definition->concurrency >= 1 && definition->ack_wait_ms >= 1);
    assert(definition->checkpoint_every >= 1 && definition->checkpoint_after_ms >= 1);
    group->has_key = definition->key != GROUP_KEY_NONE;
    group->concurrency = definition->concurrency;
    group->attempts = definition->attempts;
    group->checkpoint_every = definition->checkpoint_every;
    group->queue = definition->queue;
    group->ack_wait = duration_ms(definition->ack_wait_ms);
    group->backoff = definition->backoff;
    group->is_redis_group = definition->is_numbered;
    group->checkpoint_after = duration_ms(definition->checkpoint_after_ms);
    pace_configure(&group->pace, definition);
}

static int set_done(struct group *group, const struct position *done)
{
    int err = version_vector_copy(&group->cursor, &done->vector);
    for (uint32_t i = 0; i < done->ranges_count && err == 0; i++) {
        const struct done_range *range = &done->ranges[i];
        uint64_t count = 0;
        err = segments_fill_done(group, range->actor, range->first, range->last, &count);
    }
    return err;
}

int group_new(const struct group_config *config, struct group **group_out)
{
    struct group *group = calloc(1, sizeof *group);
    if (!group) {
        return ERR_MEMORY;
    }
    configure(group, config->definition);
    group->pace.inherited_at = config->paced_at;
    pool_init(&group->segments_pool, sizeof(struct segment));
    pool_init(&group->lanes_pool, sizeof(struct lane));
    lane_init(&group->plain);
    lane_init(&group->plain_suspect);
    list_init(&group->clients_by_turn);
    list_init(&group->changed);
    list_init(&group->claiming);
    list_init(&group->lanes);
    list_init(&group->suspects);
    group->alone_late = INSTANT_NEVER;
    list_init(&group->in_flight);
    list_init(&group->to_park);
    group->held_until = INSTANT_NEVER;
    group->park_after = BEFORE_ALL;
    group->checkpoint_not_before = BEFORE_ALL;
    group->many_not_before = BEFORE_ALL;
    group->records_not_before = BEFORE_ALL;
    group->records_due = INSTANT_NEVER;
    int err = set_done(group, config->done);
    if (err) {
        group_free(group);
        return err;
    }
    *group_out = group;
    return 0;
}

void group_free(struct group *group)
{
    if (!group) {
        return;
    }
    struct tree_node *node = group->segments.first;
    while (node) {
        struct segment *segment = segment_of(node);
        node = node->next;
        reason_unref(segment->reason);
        pool_give(&group->segments_pool, segment);
    }
    node = group->lanes_by_key.first;
    while (node) {
        struct lane *lane = container_of(node, struct lane, by_key);
        node = node->next;
        pool_give(&group->lanes_pool, lane);
    }
    reason_unref(group->last_reason);
    node = group->consumers.first;
    while (node) {
        struct consumer *consumer = container_of(node, struct consumer, by_id);
        node = node->next;
        free(consumer);
    }
    clients_free(group);
    records_free(group);
    pool_deinit(&group->segments_pool);
    pool_deinit(&group->lanes_pool);
    version_vector_deinit(&group->cursor);
    pace_deinit(&group->pace);
    free(group);
}

static void prolong_ack_wait(struct group *group, struct consumer *consumer, struct instant now)
{
    LIST_FOR_EACH(&consumer->in_flight, link)
    {
        struct segment *segment = container_of(link, struct segment, list);
        segment->due.ns += group->ack_wait.ns - consumer->ack_wait.ns;
        group->is_in_flight_unsorted = true;
        if (consumer->is_holder && !segment->is_inherited) {
            segment_note_change(group, segment, now);
        }
    }
    consumer->ack_wait = group->ack_wait;
}

static struct duration pause_after(const struct group *group, uint32_t failures)
{
    int64_t pause_ms = IS_PLANTED(PLANTED_NO_PAUSE) ? 1 : PAUSE_FIRST_MS;
    for (uint32_t i = 1; i < failures && pause_ms < PAUSE_MAX_MS; i++) {
        pause_ms *= 2;
    }
    pause_ms = pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS;
    bool is_last = group->attempts > 0 && failures >= group->attempts;
    int64_t backoff_ms = is_last ? 0 : retry_backoff_ms(group->backoff, failures - 1);
    return duration_ms(pause_ms > backoff_ms ? pause_ms : backoff_ms);
}

static void shorten_backoffs(struct group *group, struct instant now)
{
    for (struct tree_node *node = group->delayed.first; node;) {
        struct segment *segment = container_of(node, struct segment, place);
        node = node->next; // the segment may move towards the front
        if (segment->backoff_from.ns == INSTANT_NEVER.ns) {
            continue;
        }
        struct duration pause = segment->ended == ENDED_REFUSED
                                    ? pause_after_nack(group, segment->failures - 1)
                                    : pause_after(group, segment->failures);
        struct instant due = instant_add(segment->backoff_from, pause);
        if (due.ns < segment->due.ns) {
            segment_shorten_delay(group, segment, due, now);
        }
    }
    for (struct tree_node *node = group->delayed.first; node; node = node->next) {
        const struct segment *segment = container_of(node, struct segment, place);
        if (segment->delay_end.ns > segment->lane->delay_end.ns) {
            segment->lane->delay_end = segment->delay_end;
        }
    }
}

void group_tune(struct group *group, const struct subscription_definition *definition,
                struct instant now)
{
    assert(group->has_key == (definition->key != GROUP_KEY_NONE));
    configure(group, definition);
    shorten_backoffs(group, now);
    for (struct tree_node *node = group->consumers.first; node; node = node->next) {
        struct consumer *consumer = container_of(node, struct consumer, by_id);
        if (consumer->ack_wait.ns < group->ack_wait.ns) {
            prolong_ack_wait(group, consumer, now);
        }
    }
}

bool group_can_shrink(const struct group *group)
{
    return group->segments_pool.free_count + group->lanes_pool.free_count > SPARE_ITEMS_MAX;
}

void group_shrink(struct group *group)
{
    pool_shrink(&group->segments_pool);
    pool_shrink(&group->lanes_pool);
}

// --- Events ------------------------------------------------------------------------------------

bool group_wants(const struct group *group)
{
    return group->first_waiting < group->queue &&
           group->first_waiting_bytes < GROUP_WAITING_BYTES_MAX &&
           group->open_events < GROUP_OPEN_MAX;
}

uint32_t group_room(const struct group *group, uint32_t count)
{
    if (!group_wants(group)) {
        return 0;
    }
    uint64_t queue = group->queue - group->first_waiting;
    uint64_t open = GROUP_OPEN_MAX - group->open_events;
    uint64_t room = queue < open ? queue : open;
    if (count <= room) {
        return count;
    }
    return group->has_key || group->first_waiting == 0 ? (uint32_t)room : 0;
}

// A part of the run of which nothing is known yet.
static int offer_part(struct group *group, const struct group_run *run, uint64_t first,
                      uint64_t last)
{
    struct lane *lane;
    int err = pool_reserve(&group->segments_pool, 1);
    err = err ? err : lane_get(group, run->key, &lane);
    if (err) {
        return err;
    }
    struct group_run part = *run;
    part.first = first;
    part.id.number += run->id.number > 0 ? first - run->first : 0;
    part.count = (uint32_t)(last - first + 1);
    part.bytes = run->bytes * part.count / run->count;
    segment_offer(group, lane, &part);
    return 0;
}

int group_offer(struct group *group, const struct group_run *run)
{
    assert(run->actor != 0 && run->first != 0 && run->count != 0);
    uint64_t last = run->first + (run->count - 1);
    uint64_t cursor = version_vector_get(&group->cursor, run->actor);
    uint64_t at = run->first > cursor ? run->first : cursor + 1;
    while (at <= last) {
        const struct segment *segment = segment_find(group, run->actor, at, last);
        uint64_t behind = segment ? segment_first(segment) : last + 1;
        int err = at < behind ? offer_part(group, run, at, behind - 1) : 0;
        if (err) {
            return err;
        }
        at = segment ? segment_last(segment) + 1 : last + 1;
    }
    return group->inherited_count > 0 ? records_apply(group, run->actor, run->first, last) : 0;
}

bool group_has_waiting(struct group *group, uint16_t actor, uint64_t first, uint64_t last)
{
    struct segment *segment = segment_find(group, actor, first, last);
    while (segment && segment->state != SEGMENT_WAITING) {
        segment = segment_in(segment_next(segment), actor, last);
    }
    return segment != NULL;
}

// The first segment of the next actor that is not done; NULL: none is.
static struct segment *first_open(struct segment *segment)
{
    while (segment && segment->state == SEGMENT_DONE) {
        segment = segment_next(segment);
    }
    return segment;
}

uint64_t group_oldest_ms(struct group *group)
{
    uint64_t oldest = 0;
    struct segment *segment = first_open(segment_of(group->segments.first));
    while (segment) {
        uint64_t timestamp_ms = segment->timestamp_ms > 0 ? segment->timestamp_ms : 1;
        oldest = oldest == 0 || timestamp_ms < oldest ? timestamp_ms : oldest;
        struct tree_node *last =
            tree_at_or_below(&group->segments, segment_actor(segment), UINT64_MAX);
        segment = first_open(segment_of(last->next));
    }
    return oldest;
}

uint64_t group_ready_ms(struct group *group, struct instant now, uint64_t now_ms)
{
    uint64_t earliest_ms = UINT64_MAX;
    struct segment *segment = first_open(segment_of(group->segments.first));
    while (segment) {
        struct instant end = group->has_key ? segment->lane->delay_end : segment->delay_end;
        uint64_t ms = end.ns != 0 ? now_ms + (uint64_t)((end.ns - now.ns) / 1000000) : 0;
        struct tree_node *last = &segment->by_id;
        if (ms <= segment->timestamp_ms) { // the actor's later events are younger
            ms = segment->timestamp_ms;
            last = tree_at_or_below(&group->segments, segment_actor(segment), UINT64_MAX);
        }
        earliest_ms = ms < earliest_ms ? ms : earliest_ms;
        segment = first_open(segment_of(last->next));
    }
    return earliest_ms;
}

// --- Consumers ---------------------------------------------------------------------------------

struct consumer *consumer_find(struct group *group, consumer_id id)
{
    struct tree_node *node = tree_at_or_below(&group->consumers, 0, id);
    return node && node->low == id ? container_of(node, struct consumer, by_id) : NULL;
}

static void take_place(struct tree *tree, struct tree_node *node, bool *is_in, bool is_to_be_in,
                       uint64_t high, uint64_t low)
{
    if (*is_in && is_to_be_in) {
        tree_move(tree, node, high, low);
    } else if (*is_in) {
        tree_remove(tree, node);
    } else if (is_to_be_in) {
        node->high = high;
        node->low = low;
        tree_insert(tree, node);
    }
    *is_in = is_to_be_in;
}

void consumer_place(struct group *group, struct consumer *consumer)
{
    bool has_none = consumer->in_flight_count == 0;
    bool may_take = consumer->credit > 0 && !consumer->is_leaving && !consumer->client->is_alone &&
                    consumer->in_flight_count < consumer->in_flight_max &&
                    list_is_empty(&consumer->claiming);
    bool is_ready = may_take && !consumer->is_silent;
    bool is_bound = is_ready && !list_is_empty(&consumer->lanes);
    bool is_able = !consumer->is_silent && !consumer->is_leaving && !consumer->is_passive &&
                   (consumer->credit > 0 || !has_none);
    group->able_count = group->able_count + is_able - consumer->is_able;
    consumer->is_able = is_able;
    if (consumer->is_ready) {
        consumer->client->ready_count--;
        group->ready_count--;
        group->ready_in_flight -= consumer->ready.high;
    }
    uint64_t has = consumer->in_flight_count;
    uint64_t turn = consumer->turn;
    take_place(&group->ready, &consumer->ready, &consumer->is_ready, is_ready, has, turn);
    take_place(&group->bound, &consumer->bound, &consumer->is_bound, is_bound, has, turn);
    take_place(&group->silent, &consumer->silent, &consumer->is_tried,
               may_take && consumer->is_silent && has == consumer->worked_count,
               instant_number(consumer->trial_at), turn);
    if (consumer->is_ready) {
        consumer->client->ready_count++;
        group->ready_count++;
        group->ready_in_flight += consumer->ready.high;
    }
}

void consumer_changed(struct group *group, struct consumer *consumer)
{
    struct group_client *client = consumer->client;
    if (client->in_flight == 0) {
        client->is_excused = false;
        client_ends_alone(group, client);
    }
    consumer_place(group, consumer);
}

void consumer_spoke(struct group *group, struct consumer *consumer, struct instant now)
{
    if (consumer) {
        consumer->client->spoke_at = now;
    }
    if (consumer && consumer->is_silent) {
        consumer->is_silent = consumer->client->is_excused = false;
        consumer->silences = 0;
        consumer_changed(group, consumer);
    }
}

// Whether its client has had time for nothing but this event. One that says what it works on would
// have said so; and one that has answered others since may have been busy with them.
static bool was_begun(const struct segment *segment)
{
    const struct group_client *client = segment->consumer->client;
    bool was_busy = instant_add(client->spoke_at, segment->consumer->ack_wait).ns > segment->due.ns;
    return segment->is_worked || (!client->has_extended && !was_busy);
}

// Whether the client has answered what came later to others of its consumers, while this one, which
// takes one event at a time, had nothing else to do.
static bool is_ignored(const struct segment *segment)
{
    const struct consumer *consumer = segment->consumer;
    return segment->turn < consumer->client->answered && consumer->in_flight_max == 1 &&
           !consumer->is_silent;
}

// Whether it can be held against the event that its client was stopped, or died. Not the first
// time: it comes again alone, and only then we know. Nor if the client had other events, or may
// never have begun with this one.
static bool is_failure(const struct segment *segment, enum segment_end ended, bool is_passed_over)
{
    const struct group_client *client = segment->consumer->client;
    bool is_silent = ended == ENDED_SILENT;
    bool is_alone =
        client->in_flight == 1 && !client->is_excused && (!is_silent || was_begun(segment));
    return (segment->is_suspect &&
            (is_alone || is_passed_over || (is_silent && is_ignored(segment)))) ||
           IS_PLANTED(PLANTED_COMPANY_COUNTS);
}

struct ending consumer_ending(const struct group *group, const struct segment *segment,
                              enum segment_end ended, bool is_passed_over, struct instant now)
{
    bool counts = is_failure(segment, ended, is_passed_over);
    return (struct ending){
        .ended = ended,
        .is_failure = counts,
        .is_backoff = true,
        .is_suspect = !IS_PLANTED(PLANTED_SUSPECTS_TOGETHER),
        .due = counts ? instant_add(now, pause_after(group, segment->failures + 1)) : now,
    };
}

// --- Coming and going --------------------------------------------------------------------------

static bool is_full(const struct group *group)
{
    return group->consumers_count - group->passive_count >= group->concurrency;
}

bool group_admits_visitors(const struct group *group)
{
    return group->reserved_count > 0 && is_full(group);
}

int group_join(struct group *group, const struct group_consumer *joining, struct instant now)
{
    assert(joining->id != 0 && !consumer_find(group, joining->id));
    assert(joining->in_flight_max >= 1 && joining->in_flight_max <= GROUP_IN_FLIGHT_MAX);
    pace_end_margin(&group->pace);
    if (!joining->is_passive && !joining->is_restored && is_full(group)) {
        return ERR_BUSY;
    }
    struct consumer *consumer = calloc(1, sizeof *consumer);
    if (!consumer) {
        return ERR_MEMORY;
    }
    consumer->id = joining->id;
    consumer->ack_wait = group->ack_wait;
    consumer->in_flight_max = joining->is_passive ? 0 : joining->in_flight_max;
    consumer->per_key_max = joining->per_key_max > 0 ? joining->per_key_max : UINT32_MAX;
    consumer->is_passive = joining->is_passive;
    consumer->is_holder = joining->is_holder;
    consumer->may_claim = joining->may_claim;
    consumer->turn = ++group->turn;
    list_init(&consumer->in_flight);
    list_init(&consumer->lanes);
    list_init(&consumer->changed);
    list_init(&consumer->claiming);
    if (client_add(group, joining->client, consumer)) {
        free(consumer);
        return ERR_MEMORY;
    }
    consumer->by_id.low = consumer->id;
    tree_insert(&group->consumers, &consumer->by_id);
    group->consumers_count++;
    group->passive_count += consumer->is_passive;
    group->visitors_count += consumer->is_passive && !consumer->is_holder;
    return 0;
}

// How much there is does not matter to the consumer's place, only whether there is any.
static void set_credit(struct group *group, struct consumer *consumer, int64_t credit)
{
    bool is_change = (credit > 0) != (consumer->credit > 0);
    consumer->credit = credit;
    if (is_change) {
        consumer_changed(group, consumer);
    }
}

void group_credit(struct group *group, consumer_id id, uint64_t bytes)
{
    struct consumer *consumer = consumer_find(group, id);
    if (consumer) {
        // Never above the maximum, so that no sum overflows.
        int64_t room = (int64_t)SUBSCRIPTION_CREDIT_BYTES_MAX - consumer->credit;
        int64_t more = bytes < (uint64_t)room ? (int64_t)bytes : room;
        set_credit(group, consumer, consumer->credit + more);
    }
}

void group_spend(struct group *group, consumer_id id, uint64_t bytes)
{
    struct consumer *consumer = consumer_find(group, id);
    if (consumer) {
        set_credit(group, consumer, consumer->credit - (int64_t)bytes);
    }
}

static struct ending ending_of(const struct group *group, const struct segment *segment,
                               enum group_farewell how, struct instant now)
{
    if (how == GROUP_LOST) {
        return consumer_ending(group, segment, ENDED_GONE, false, now);
    }
    return (struct ending){
        .ended = ENDED_GONE,
        .is_failure = how == GROUP_LEFT,
        .is_suspect = how == GROUP_MOVED && segment->is_suspect,
        .due = now,
    };
}

void group_leave(struct group *group, consumer_id id, enum group_farewell how, struct instant now)
{
    struct consumer *consumer = consumer_find(group, id);
    if (!consumer) {
        return;
    }
    struct group_client *client = consumer->client;
    how = how == GROUP_LEFT && consumer->is_leaving ? GROUP_LOST : how;
    client->is_excused |= how == GROUP_LOST && client->in_flight > 1;
    struct list_node *link;
    while ((link = list_first(&consumer->in_flight)) != NULL) {
        struct segment *segment = container_of(link, struct segment, list);
        segment->is_done_elsewhere |= IS_PLANTED(PLANTED_DEAD_CONSUMER_DONE);
        const struct ending ending = ending_of(group, segment, how, now);
        segment_again(group, segment, &ending, now);
    }
    assert(consumer->in_flight_count == 0 && list_is_empty(&consumer->lanes));
    consumer->credit = 0;
    consumer_changed(group, consumer);
    list_remove(&consumer->changed);
    list_remove(&consumer->claiming);
    tree_remove(&group->consumers, &consumer->by_id);
    client_remove(group, consumer);
    group->consumers_count--;
    group->passive_count -= consumer->is_passive;
    group->visitors_count -= consumer->is_passive && !consumer->is_holder;
    if (group->consumers_count == 0 && !consumer->is_holder) {
        due_flush(group);
    }
    free(consumer);
}

uint32_t group_consumers(const struct group *group, struct group_consumer_counts *out, uint32_t max)
{
    uint32_t count = 0;
    for (struct tree_node *node = group->consumers.first; node && count < max; node = node->next) {
        const struct consumer *consumer = container_of(node, struct consumer, by_id);
        out[count++] = (struct group_consumer_counts){
            .id = consumer->id,
            .in_flight = consumer->in_flight_count,
            .delivered = consumer->delivered,
            .acked = consumer->acked,
        };
    }
    return group->consumers_count;
}

// --- Handing out -------------------------------------------------------------------------------

static struct lane *lane_of(struct list_node *ready)
{
    return ready ? container_of(ready, struct lane, ready) : NULL;
}

// Of the lanes of nobody and those of the consumer, the one whose next event came first.
static struct lane *choose_lane(const struct group *group, const struct consumer *consumer)
{
    struct lane *free_lane = lane_of(list_first(&group->lanes));
    struct lane *own = lane_of(list_first(&consumer->lanes));
    if (!free_lane || !own) {
        return free_lane ? free_lane : own;
    }
    bool is_own_first = lane_head(group, own)->sequence < lane_head(group, free_lane)->sequence;
    return is_own_first ? own : free_lane;
}

// Credit may be overdrawn by a run as it was offered, not by several.
static uint64_t with_credit(const struct consumer *consumer, const struct segment *segment)
{
    if (!segment->is_joined || (int64_t)segment->bytes <= consumer->credit) {
        return segment->count;
    }
    uint64_t count = segment->count * (uint64_t)consumer->credit / segment->bytes;
    return count > 0 ? count : 1;
}

// How many events of the segment the consumer gets now: without a key as many as it has then when
// all that may take something have equally many.
static uint64_t piece(const struct group *group, const struct consumer *consumer,
                      const struct segment *segment)
{
    uint64_t count = consumer->in_flight_max - consumer->in_flight_count;
    uint64_t affordable = with_credit(consumer, segment);
    count = affordable < count ? affordable : count;
    if (!group->has_key) {
        uint64_t average = (group->takeable + group->ready_in_flight) / group->ready_count;
        uint64_t has = consumer->in_flight_count;
        uint64_t missing = average > has ? average - has : 1;
        count = missing < count ? missing : count;
    } else if (!IS_PLANTED(PLANTED_KEY_TO_TWO)) {
        uint64_t room = consumer->per_key_max - segment->lane->in_flight;
        count = room < count ? room : count;
    }
    return count;
}

// What a silent consumer would get. It only gets suspects if nobody else can take them.
static struct lane *lane_for_silent(const struct group *group)
{
    struct lane *free_lane = lane_of(list_first(&group->lanes));
    struct lane *suspect = group->ready.first ? NULL : lane_of(list_first(&group->suspects));
    return suspect && (group->is_suspect_next || !free_lane) ? suspect : free_lane;
}

// The silent consumer that is tried next; NULL: no silent one can take an event.
static struct consumer *silent_first(const struct group *group)
{
    return group->silent.first ? container_of(group->silent.first, struct consumer, silent) : NULL;
}

struct instant consumers_deadline(const struct group *group)
{
    const struct consumer *silent = silent_first(group);
    bool waits = !list_is_empty(&group->suspects) && group->ready.first;
    struct instant due = waits ? group->alone_late : INSTANT_NEVER;
    due = silent && lane_for_silent(group) ? instant_earlier(due, silent->trial_at) : due;
    return instant_earlier(due, clients_deadline(group));
}

// Whether that client gets a suspect now; else it gets nothing until it has nothing.
static bool takes_suspect(struct group *group, const struct group_client *fewest,
                          struct instant now)
{
    if (fewest->in_flight == 0) {
        group->alone_late = INSTANT_NEVER;
        return true;
    }
    if (group->alone_late.ns == INSTANT_NEVER.ns) {
        group->alone_late = instant_add(now, duration_ms(ALONE_MS));
    }
    return instant_reached(group->alone_late, now);
}

// The consumer that is first in group.ready, or group.bound, but for those of one client.
static struct consumer *first_ready(const struct group *group, const struct group_client *but)
{
    struct tree_node *node = group->ready.first;
    while (node && container_of(node, struct consumer, ready)->client == but) {
        node = node->next;
    }
    return node ? container_of(node, struct consumer, ready) : NULL;
}

static struct consumer *first_bound(const struct group *group, const struct group_client *but)
{
    struct tree_node *node = group->bound.first;
    while (node && container_of(node, struct consumer, bound)->client == but) {
        node = node->next;
    }
    return node ? container_of(node, struct consumer, bound) : NULL;
}

// Of this client, the one who would be next.
static struct consumer *ready_of(const struct group_client *client)
{
    struct consumer *found = NULL;
    LIST_FOR_EACH((struct list_node *)&client->consumers, link)
    {
        struct consumer *consumer = container_of(link, struct consumer, of_client);
        bool is_before =
            !found || consumer->in_flight_count < found->in_flight_count ||
            (consumer->in_flight_count == found->in_flight_count && consumer->turn < found->turn);
        found = consumer->is_ready && is_before ? consumer : found;
    }
    return found;
}

// Who gets something next, and of which lane. NULL: there is nobody, or nothing.
static struct consumer *choose(struct group *group, struct instant now, struct lane **lane_out)
{
    struct lane *suspect = lane_of(list_first(&group->suspects));
    struct lane *free_lane = lane_of(list_first(&group->lanes));
    struct consumer *silent = silent_first(group);
    const struct group_client *fewest = suspect ? client_with_fewest(group) : NULL;
    const struct group_client *emptying = NULL;
    *lane_out = lane_for_silent(group);
    if (silent && *lane_out && (group->able_count == 0 || instant_reached(silent->trial_at, now))) {
        CODE_PROBE(group->able_count == 0, "every consumer is silent, so one of them is tried");
        return silent;
    }
    if (!suspect) {
        group->alone_late = INSTANT_NEVER;
    }
    // Suspects and other events take turns while every client has something: events that are never
    // answered might fill all places.
    bool is_others_turn = free_lane && !group->is_suspect_next && fewest && fewest->in_flight > 0 &&
                          instant_reached(group->alone_late, now);
    if (fewest && !is_others_turn) {
        if (takes_suspect(group, fewest, now)) {
            *lane_out = suspect;
            return ready_of(fewest);
        }
        emptying = fewest;
    }
    struct consumer *consumer = free_lane ? first_ready(group, emptying) : NULL;
    consumer = consumer ? consumer : first_bound(group, emptying);
    *lane_out = consumer ? choose_lane(group, consumer) : NULL;
    return consumer;
}

// Hands out the next piece. False: there is nobody, or nothing.
static bool deliver(struct group *group, struct instant now, struct group_action *action_out)
{
    struct lane *lane;
    struct consumer *consumer;
    while ((consumer = choose(group, now, &lane)) && claims_await(group, consumer, now)) {
    }
    if (!consumer) {
        return false;
    }
    struct segment *segment = lane_head(group, lane);
    bool is_single = segment->is_suspect || consumer->is_silent;
    uint64_t count = is_single ? 1 : piece(group, consumer, segment);
    uint64_t room = pace_room(&group->pace, consumer, now);
    count = count < room ? count : room;
    if (count < segment->count && !due_divide(group, segment, count, now)) {
        return false;
    }
    bool is_alone = segment->is_suspect && consumer->client->in_flight == 0 && !consumer->is_silent;
    group->is_suspect_next = !segment->is_suspect;
    segment_leave_state(group, segment);
    consumer->turn = ++group->turn;
    consumer->credit -= (int64_t)segment->bytes;
    segment->handed = consumer->delivered;
    consumer->delivered += segment->count;
    segment_hand_out(group, segment, consumer, now);
    client_was_given(group, consumer, is_alone ? segment : NULL, now);
    group->counts.delivered += segment->count;
    pace_spend(&group->pace, consumer, segment->count, now);
    group->pace.unsure =
        (struct done_range){segment_actor(segment), segment_first(segment), segment_last(segment)};
    group->pace.unsure_to = consumer->id;
    group->counts.redelivered += segment->attempts > 1 ? segment->count : 0;
    lane = segment->lane;
    if (lane->ready_in) { // others first
        list_remove(&lane->ready);
        list_append(lane->ready_in, &lane->ready);
    }
    *action_out = (struct group_action){
        .kind = GROUP_DELIVER,
        .consumer = consumer->id,
        .run = segment_run(segment),
        .attempt = segment->attempts,
    };
    return true;
}

// --- What is to be done ------------------------------------------------------------------------

bool group_next_action(struct group *group, struct instant now, struct group_action *action_out)
{
    due_look(group, now);
    if (instant_reached(group->held_until, now)) {
        group->held_until = INSTANT_NEVER;
    }
    if (due_checkpoint(group, now)) {
        *action_out = (struct group_action){.kind = GROUP_CHECKPOINT};
        return true;
    }
    bool may_deliver = pace_may_deliver(group, now);
    bool is_found =
        due_park(group, now, action_out) || (may_deliver && deliver(group, now, action_out));
    if (!is_found && group->is_short && instant_reached(group->divide_after, now)) {
        group->is_short = false; // nothing is to be divided any more
    }
    return is_found;
}

const struct version_vector *group_read(const struct group *group)
{
    return &group->cursor;
}

struct group_counts group_counts(const struct group *group)
{
    struct group_counts counts = group->counts;
    counts.waiting = group->first_waiting;
    counts.again = group->open_events - counts.in_flight - counts.waiting;
    return counts;
}
