// All produces that wait for one strand share a deadline, so an unreachable member delays this node
// only once. Clients can invent their last ids. These therefore have their own deadlines, delay
// only the connection that names them, and raise the clock only within an allowance. It grows more
// slowly than COUNTERS_PER_MS_MAX, on which restores and the members' checks of counters rely.

#include "server/session/produce/missing_causes.h"

#include <assert.h>
#include <sys/param.h>

#include "proto/base/code_probe.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/requests/request.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "storage/causal/relayed_events.h"

static_assert(4 * LAST_ID_ALLOWANCE_PER_MS <= COUNTERS_PER_MS_MAX, "most counters are for events");

// A skip raises the clock only in memory, until the next commit. So each start repeats the raise.
static uint64_t raise_clock_again(struct store *store, const struct version_vector *overtaken)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < overtaken->count; i++) {
        uint64_t counter = overtaken->entries[i].counter;
        if (counter > highest && counter <= store_clock(store) + COUNTER_JUMP_MAX) {
            highest = counter;
        }
    }
    store_clock_raise(store, highest);
    return highest;
}

void missing_causes_init(struct missing_causes *causes, struct store *store, struct instant now)
{
    struct relayed_events *kept = store_relayed_events(store);
    CODE_PROBE(kept->awaited.count > 0, "a relayed event is still missing after a clean stop");
    *causes = (struct missing_causes){
        .has_relayed = kept->awaited.count > 0,
        .has_overtaken = kept->overtaken.count > 0,
        .skipped = raise_clock_again(store, &kept->overtaken),
        .reported = kept->awaited,
        .overtaken = kept->overtaken,
        .allowance = LAST_ID_ALLOWANCE_AT_START,
        .allowance_at = now,
    };
    *kept = (struct relayed_events){0};
    pthread_mutex_init(&causes->lock, NULL);
}

void missing_causes_deinit(struct missing_causes *causes, struct store *store)
{
    struct relayed_events *kept = store_relayed_events(store);
    assert(kept->awaited.count == 0 && kept->overtaken.count == 0);
    (void)!version_vector_merge(&causes->relayed, &causes->reported); // or lost, as in a crash
    version_vector_deinit(&causes->reported);
    *kept = (struct relayed_events){.awaited = causes->relayed, .overtaken = causes->overtaken};
    pthread_mutex_destroy(&causes->lock);
}

// --- Under the lock ----------------------------------------------------------------------------

static uint64_t distance_from_clock(const struct node *node, uint64_t counter)
{
    uint64_t stored = store_clock(node->store); // it follows a raise only at the next commit
    uint64_t skipped = atomic_load(&node->causes.skipped);
    uint64_t clock = stored > skipped ? stored : skipped;
    return counter > clock ? counter - clock : 0;
}

// A client that alternates between the sides of a partition brings each tick a moment early. Only
// that moment is gained, and not the whole tick.
static uint64_t cost_of_raise(const struct node *node, uint64_t counter)
{
    uint64_t ticking = atomic_load_explicit(&node->causes.ticking, memory_order_relaxed);
    return MIN(distance_from_clock(node, counter), counter > ticking ? counter - ticking : 0);
}

static void refill_allowance(struct node *node, struct instant now)
{
    struct missing_causes *causes = &node->causes;
    int64_t elapsed_ms = (now.ns - causes->allowance_at.ns) / duration_ms(1).ns;
    if (elapsed_ms <= 0) {
        return;
    }
    uint32_t members = atomic_load(&node->view.members);
    causes->allowance += (uint64_t)elapsed_ms * LAST_ID_ALLOWANCE_PER_MS / (members ? members : 1);
    if (causes->allowance > LAST_ID_ALLOWANCE_MAX) {
        causes->allowance = LAST_ID_ALLOWANCE_MAX;
    }
    causes->allowance_at = instant_add(causes->allowance_at, duration_ms(elapsed_ms));
}

static bool is_plausible(const struct node *node, enum cause_source source, uint64_t distance)
{
    return distance <= (source == CAUSE_LAST_ID ? node->causes.allowance : COUNTER_JUMP_MAX);
}

static struct version_vector *noted_of(struct missing_causes *causes, enum cause_source source)
{
    assert(source == CAUSE_RELAYED || source == CAUSE_REPORTED);
    return source == CAUSE_RELAYED ? &causes->relayed : &causes->reported;
}

static void forget_noted(struct missing_causes *causes, enum cause_source source, uint16_t actor)
{
    int err = version_vector_set(noted_of(causes, source), actor, 0);
    assert(err == 0);
    atomic_store(&causes->has_relayed, causes->relayed.count + causes->reported.count > 0);
}

static void skip(struct service *service, enum cause_source source, struct event_id id)
{
    struct node *node = service->node;
    struct missing_causes *causes = &node->causes;
    struct loop_metrics *metrics = &service->counters->metrics;
    uint64_t distance = cost_of_raise(node, id.counter);
    CODE_PROBE(source == CAUSE_RELAYED, "a produce goes on without a relayed event");
    counter_add(source == CAUSE_LAST_ID ? &metrics->last_ids_skipped : &metrics->relayed_skipped,
                1);
    if (is_plausible(node, source, distance) && id.counter > atomic_load(&causes->skipped)) {
        causes->allowance -= source == CAUSE_LAST_ID ? distance : 0;
        store_clock_raise(node->store, id.counter);
        atomic_store(&causes->skipped, id.counter);
    }
    if (source != CAUSE_LAST_ID &&
        version_vector_raise(&causes->overtaken, id.actor, id.counter) == 0) {
        atomic_store(&causes->has_overtaken, true);
    }
    // Only now, because other loops stop taking the lock once nothing is noted.
    if (source != CAUSE_LAST_ID &&
        version_vector_get(noted_of(causes, source), id.actor) <= id.counter) {
        forget_noted(causes, source, id.actor);
    }
}

// Returns the actor's entry, or else the entry to replace.
static struct cause_gap *find_gap(struct cause_gap gaps[CAUSE_GAPS_MAX], uint16_t actor)
{
    struct cause_gap *oldest = gaps;
    for (struct cause_gap *gap = gaps; gap < gaps + CAUSE_GAPS_MAX; gap++) {
        if (gap->awaited.actor == actor || gap->awaited.actor == 0) {
            return gap;
        }
        oldest = gap->until.ns < oldest->until.ns ? gap : oldest;
    }
    return oldest;
}

// A gap lasts until its event arrives. That event may be invented, so a growing strand gets a new
// chance to supply an earlier event.
static bool gap_includes(const struct cause_gap *gap, struct event_id id, uint64_t head)
{
    return gap->awaited.actor == id.actor && head < gap->awaited.counter &&
           (id.counter >= gap->awaited.counter || head <= gap->head);
}

static struct instant join_gap_of(const struct service *service,
                                  struct cause_gap gaps[CAUSE_GAPS_MAX], struct event_id id,
                                  struct instant until)
{
    uint64_t head = version_vector_get(store_port_shown(service->port), id.actor);
    struct cause_gap *gap = find_gap(gaps, id.actor);
    if (!gap_includes(gap, id, head)) {
        *gap = (struct cause_gap){.awaited = id, .head = head, .until = until};
    }
    return instant_earlier(gap->until, until);
}

static struct instant join_gap(struct service *service, enum cause_source source,
                               struct event_id id, struct instant arrived)
{
    struct duration timeout = node_timeout(
        service->node, source == CAUSE_LAST_ID ? LAST_ID_WAIT_MS : CLUSTER_TIMEOUT_MS_DEFAULT);
    return join_gap_of(service, service->node->causes.gaps[source], id,
                       instant_add(arrived, timeout));
}

// A node with a full disk fetches nothing, so the wait for a relayed event begins anew when the
// disk has room. That does not prolong the wait of a single produce, which is refused instead.
static struct instant await_room(struct service *service, struct instant until,
                                 struct instant arrived)
{
    struct missing_causes *causes = &service->node->causes;
    struct store *store = service->node->store;
    struct duration timeout = node_timeout(service->node, CLUSTER_TIMEOUT_MS_DEFAULT);
    if (store_space_changes(store) % 2 != 0 && store_refusal(store, NULL) == ERR_FULL) {
        return INSTANT_NEVER;
    }
    uint64_t changes = store_space_changes(store);
    if (causes->space_changes != changes) {
        causes->space_changes = changes;
        causes->room_due = instant_add(service->now, timeout);
    }
    if (instant_reached(causes->room_due, service->now) ||
        instant_reached(causes->room_due, until)) {
        return until;
    }
    struct instant limit = instant_add(arrived, timeout);
    return instant_reached(limit, service->now) ? INSTANT_NEVER
                                                : instant_earlier(causes->room_due, limit);
}

// --- Any loop ----------------------------------------------------------------------------------

static void note_event(struct service *service, enum cause_source source, struct event_id id)
{
    struct missing_causes *causes = &service->node->causes;
    if (id.actor == 0 || id.counter > COUNTER_MAX ||
        version_vector_covers(store_port_shown(service->port), id)) {
        return;
    }
    pthread_mutex_lock(&causes->lock);
    CODE_PROBE(source == CAUSE_REPORTED, "after a crash, produces wait for a reported event");
    CODE_PROBE(source == CAUSE_RELAYED && version_vector_get(&causes->reported, id.actor) > 0,
               "a node relays an event while it waits for the reported ones of that strand");
    if (version_vector_raise(noted_of(causes, source), id.actor, id.counter) == 0) {
        atomic_store(&causes->has_relayed, true);
    } else {
        skip(service, source, id);
    }
    pthread_mutex_unlock(&causes->lock);
}

void missing_causes_note_relayed(struct service *service, struct event_id id)
{
    note_event(service, CAUSE_RELAYED, id);
}

void missing_causes_note_reported(struct service *service, struct event_id id)
{
    note_event(service, CAUSE_REPORTED, id);
}

void missing_causes_cut_reported(struct service *service, const struct version_vector *kept)
{
    struct missing_causes *causes = &service->node->causes;
    pthread_mutex_lock(&causes->lock);
    for (uint32_t i = causes->reported.count; i > 0; i--) {
        struct version_entry *entry = &causes->reported.entries[i - 1];
        if (entry->actor >= SERIES_ACTOR_MIN) {
            continue;
        }
        uint64_t counter = version_vector_get(kept, entry->actor);
        if (counter == 0) {
            forget_noted(causes, CAUSE_REPORTED, entry->actor);
        } else if (counter < entry->counter) {
            entry->counter = counter;
        }
    }
    pthread_mutex_unlock(&causes->lock);
}

uint64_t missing_causes_reported_up_to(struct service *service, uint16_t actor)
{
    struct missing_causes *causes = &service->node->causes;
    pthread_mutex_lock(&causes->lock);
    uint64_t counter = version_vector_get(&causes->reported, actor);
    pthread_mutex_unlock(&causes->lock);
    return counter;
}

// An event that one loop has seen in the store precedes the later appends of all loops.
int missing_causes_copy(struct service *service, enum cause_source source,
                        struct version_vector *out)
{
    struct missing_causes *causes = &service->node->causes;
    const struct version_vector *noted = noted_of(causes, source);
    pthread_mutex_lock(&causes->lock);
    for (uint32_t i = noted->count; i > 0; i--) {
        struct version_entry entry = noted->entries[i - 1];
        if (version_vector_get(store_port_shown(service->port), entry.actor) >= entry.counter) {
            forget_noted(causes, source, entry.actor);
        }
    }
    int err = version_vector_copy(out, noted);
    pthread_mutex_unlock(&causes->lock);
    return err;
}

int missing_causes_add_overtaken(struct service *service, struct version_vector *out)
{
    struct missing_causes *causes = &service->node->causes;
    if (!atomic_load(&causes->has_overtaken)) {
        return 0;
    }
    pthread_mutex_lock(&causes->lock);
    store_port_cut_at_seals(service->port, &causes->overtaken);
    version_vector_drop_covered(&causes->overtaken, store_port_shown(service->port));
    atomic_store(&causes->has_overtaken, causes->overtaken.count > 0);
    int err = version_vector_merge(out, &causes->overtaken);
    pthread_mutex_unlock(&causes->lock);
    return err;
}

static bool has_held_back(const struct store_port *port, const struct version_vector *events)
{
    for (uint32_t i = 0; i < events->count; i++) {
        uint16_t actor = events->entries[i].actor;
        uint64_t shown = version_vector_get(store_port_shown(port), actor);
        if (shown < events->entries[i].counter &&
            shown < version_vector_get(store_port_vector(port), actor)) {
            return true;
        }
    }
    return false;
}

bool missing_causes_are_held_back(struct service *service)
{
    struct missing_causes *causes = &service->node->causes;
    if (!atomic_load(&causes->has_relayed) && !atomic_load(&causes->has_overtaken)) {
        return false;
    }
    pthread_mutex_lock(&causes->lock);
    bool is_held_back = has_held_back(service->port, &causes->relayed) ||
                        has_held_back(service->port, &causes->reported) ||
                        has_held_back(service->port, &causes->overtaken);
    pthread_mutex_unlock(&causes->lock);
    return is_held_back;
}

struct instant missing_causes_await(struct service *service, enum cause_source source,
                                    struct event_id id, struct instant arrived)
{
    assert(id.actor != 0 && id.counter <= COUNTER_MAX);
    struct node *node = service->node;
    pthread_mutex_lock(&node->causes.lock);
    refill_allowance(node, service->now);
    struct instant until = is_plausible(node, source, cost_of_raise(node, id.counter))
                               ? join_gap(service, source, id, arrived)
                               : service->now;
    if (source != CAUSE_LAST_ID) {
        until = await_room(service, until, arrived);
    }
    if (instant_reached(until, service->now)) {
        skip(service, source, id);
    }
    pthread_mutex_unlock(&node->causes.lock);
    return until;
}

// This node's own events are in the store, even if this loop has not seen them yet. The ids of a
// restored cluster lie above those of its former cluster, so these need no wait either.
bool missing_causes_lack_last_id(const struct service *service, const struct last_id *last_id)
{
    const struct event_id id = last_id->id;
    if (id.actor == 0 || version_vector_covers(store_port_shown(service->port), id)) {
        return false;
    }
    const struct identity *identity = node_identity(service->node);
    return id.actor != identity->actor && id.counter <= COUNTER_MAX &&
           uuid_equal(&last_id->cluster, &identity->cluster);
}

// While the node hears from everybody, no member is absent, and an invented id must not end the
// waits of other readers.
struct instant missing_causes_await_read(struct service *service, struct event_id id)
{
    struct missing_causes *causes = &service->node->causes;
    struct version_entry entry = {.actor = id.actor, .counter = id.counter};
    struct version_vector possible = {.entries = &entry, .count = 1, .capacity = 1};
    store_port_cut_at_seals(service->port, &possible);
    if (!version_vector_covers(&possible, id)) {
        return service->now; // it was lost with a retired member
    }
    struct instant until = service_timeout_at(service, LAST_ID_WAIT_MS);
    if (!service->is_in_touch) {
        pthread_mutex_lock(&causes->lock);
        until = join_gap_of(service, causes->read_gaps, id, until);
        pthread_mutex_unlock(&causes->lock);
    }
    return until;
}

void missing_causes_skip_last_id(struct service *service, struct event_id id)
{
    assert(id.actor != 0 && id.counter <= COUNTER_MAX);
    struct node *node = service->node;
    pthread_mutex_lock(&node->causes.lock);
    refill_allowance(node, service->now);
    skip(service, CAUSE_LAST_ID, id);
    pthread_mutex_unlock(&node->causes.lock);
}
