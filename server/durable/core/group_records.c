// Saves a group's attempts, delays and leases as records in a checkpoint's tail, and restores them
// from the tails of other coordinators. An inherited record waits until the reader brings its
// event, so a tail can never make a group deliver an event that it does not want, or that is
// removed.
//
// A new lease is recorded only after a second. If its answer was lost in a crash, the event would
// otherwise wait for a worker that has never seen it.

#include <stdlib.h>

#include "proto/model/subscriptions/checkpoint_tail.h"
#include "server/durable/core/group_state.h"

enum {
    RECORDS_UNPACED = 512,     // a tail with more records delays the next checkpoint
    RECORDS_PER_SECOND = 5000, // by this rate
    PACE_MS_MAX = 4000,
};

struct inherited {
    struct tree_node by_id;     // of group.inherited: the actor, the counter
    struct group_record record; // of one event
};

static struct inherited *inherited_of(struct tree_node *by_id)
{
    return by_id ? container_of(by_id, struct inherited, by_id) : NULL;
}

// --- Recording ---------------------------------------------------------------------------------

static bool is_leased(const struct segment *segment)
{
    return segment->state == SEGMENT_IN_FLIGHT && segment->consumer->is_holder;
}

static bool needs_record(const struct group *group, const struct segment *segment,
                         struct instant now)
{
    if (segment->state == SEGMENT_DONE || segment->is_done_elsewhere) {
        return false;
    }
    if (segment->is_recorded || segment->failures > 0 || segment->is_suspect ||
        segment->state == SEGMENT_DELAYED) {
        return true;
    }
    if (!is_leased(segment)) {
        return false;
    }
    struct instant since = {.ns = segment->due.ns - segment->consumer->ack_wait.ns};
    return group->is_paused || segment->is_worked ||
           instant_reached(instant_add(since, duration_ms(RECORD_AFTER_MS)), now);
}

// The event of an attached consumer is recorded as one that may be delivered again at once.
static struct group_record record_of(const struct segment *segment)
{
    bool waits = is_leased(segment) || segment->state == SEGMENT_DELAYED;
    return (struct group_record){
        .first = {.counter = segment_first(segment), .actor = segment_actor(segment)},
        .count = (uint32_t)segment->count,
        .attempts = segment->attempts,
        .failures = segment->failures,
        .ending = (segment->ended == ENDED_REFUSED ? TAIL_REFUSED : 0) |
                  (segment->ended == ENDED_SILENT ? TAIL_SILENT : 0) |
                  (segment->has_failed ? TAIL_FAILED : 0) |
                  (segment->is_suspect ? TAIL_SUSPECT : 0) |
                  (segment->is_hopeless ? TAIL_HOPELESS : 0),
        .is_retry = segment->is_retry,
        .holder = is_leased(segment) ? segment->consumer->id : 0,
        .due = waits ? segment->due : BEFORE_ALL,
    };
}

// Joins neighbouring records with the same state before it passes them on.
struct recorder {
    group_record_visit *visit;
    void *context;
    struct group_record open; // its count is 0 at first
    uint32_t count;           // of the records that were passed on
    int result;
};

static void pass_record(struct recorder *recorder)
{
    if (recorder->open.count > 0 && recorder->result == 0) {
        recorder->result = recorder->visit(recorder->context, &recorder->open);
        recorder->count++;
    }
}

static void add_record(struct recorder *recorder, const struct group_record *next)
{
    struct group_record *open = &recorder->open;
    if (open->count > 0 && open->first.actor == next->first.actor &&
        open->first.counter + open->count == next->first.counter &&
        open->count + next->count <= TAIL_RUN_EVENTS_MAX && open->attempts == next->attempts &&
        open->failures == next->failures && open->ending == next->ending &&
        open->is_retry == next->is_retry && open->holder == next->holder &&
        open->due.ns == next->due.ns) {
        open->count += next->count;
        return;
    }
    pass_record(recorder);
    *open = *next;
}

int group_record_all(struct group *group, struct instant now, group_record_visit *visit,
                     void *context)
{
    struct recorder recorder = {.visit = visit, .context = context};
    group->records_due = INSTANT_NEVER;
    for (struct tree_node *node = group->segments.first; node; node = node->next) {
        struct segment *segment = segment_of(node);
        if (needs_record(group, segment, now)) {
            const struct group_record record = record_of(segment);
            add_record(&recorder, &record);
            segment->is_recorded = true;
            segment->is_changed = false;
            segment->is_inherited |= group->is_paused;
        } else if (is_leased(segment) && !segment->is_done_elsewhere) {
            segment_note_change(group, segment, now);
        }
    }
    for (struct tree_node *node = group->inherited.first; node; node = node->next) {
        add_record(&recorder, &inherited_of(node)->record);
    }
    pass_record(&recorder);
    int64_t pace_ms =
        recorder.count > RECORDS_UNPACED ? recorder.count * INT64_C(1000) / RECORDS_PER_SECOND : 0;
    group->records_not_before =
        instant_add(now, duration_ms(pace_ms < PACE_MS_MAX ? pace_ms : PACE_MS_MAX));
    return recorder.result < 0 ? recorder.result : 0;
}

struct instant group_records_due(const struct group *group)
{
    return group->records_due;
}

void group_look_at_records(struct group *group, struct instant now)
{
    bool is_urgent = group->is_paused && group->records_due.ns != INSTANT_NEVER.ns;
    if (!is_urgent && !instant_reached(group->records_due, now)) {
        return;
    }
    group->records_due = INSTANT_NEVER;
    for (struct tree_node *node = group->segments.first; node; node = node->next) {
        struct segment *segment = segment_of(node);
        if (segment->is_changed && needs_record(group, segment, now)) {
            group->has_stale_records = true;
            return;
        }
        if (is_leased(segment) && !segment->is_recorded && !segment->is_done_elsewhere) {
            segment_note_change(group, segment, now);
        }
    }
}

// --- Inheriting --------------------------------------------------------------------------------

// Of two states of an event, the one with more of these failures is the later one. The worker may
// still take back a failure that it has not reported itself.
static uint32_t count_certain(uint32_t failures, uint8_t ending)
{
    bool may_be_revoked = (ending & (TAIL_FAILED | TAIL_REFUSED)) == TAIL_FAILED;
    return failures - (may_be_revoked && failures > 0);
}

static bool is_behind(const struct group_record *record, const struct group_record *other)
{
    return count_certain(record->failures, record->ending) <
           count_certain(other->failures, other->ending);
}

// Between equals the newer record wins, but not against what has happened here.
static bool is_replaced(const struct segment *segment, const struct group_record *record)
{
    const struct group_record own = record_of(segment);
    if (segment->state == SEGMENT_WAITING || segment->state == SEGMENT_PARKING) {
        return segment->state == SEGMENT_WAITING;
    }
    if (segment->state == SEGMENT_IN_FLIGHT && !segment_is_inherited_lease(segment)) {
        return false;
    }
    // The last tail of the previous coordinator may arrive late. It is older than a lease that this
    // group has made since, and has recorded for the next coordinator.
    bool is_own_lease = segment->state == SEGMENT_IN_FLIGHT && !segment->is_claimed;
    if (is_own_lease && record->attempts < own.attempts) {
        return false;
    }
    if (segment->is_inherited || is_behind(record, &own)) {
        return !is_behind(record, &own);
    }
    // A claim adds no attempt, so only its time shows that a reservation is the later one.
    bool is_reserved_again = ((own.ending | record->ending) & ~TAIL_SUSPECT) == 0 &&
                             record->attempts == own.attempts && record->due.ns > own.due.ns;
    return is_behind(&own, record) || record->attempts > own.attempts || is_reserved_again;
}

// Whether the record describes the delay that the segment waits out here. Its writer may have
// inherited that delay, and shortened it by a clock that is ahead.
static bool is_same_delay(const struct segment *segment, const struct group_record *record)
{
    const struct group_record own = record_of(segment);
    return segment->state == SEGMENT_DELAYED && (own.ending & (TAIL_REFUSED | TAIL_FAILED)) &&
           record->ending == own.ending && record->attempts == own.attempts &&
           record->failures == own.failures;
}

// A consumer that got the event here keeps it, and only the failures carry over. ERR_MEMORY.
static int apply_record(struct group *group, struct segment *segment,
                        const struct group_record *record)
{
    bool replaces = segment->state != SEGMENT_DONE && is_replaced(segment, record);
    bool adds_failures =
        segment->state == SEGMENT_IN_FLIGHT && record->failures > segment->failures;
    if (segment->is_done_elsewhere || segment->is_unwanted || (!replaces && !adds_failures)) {
        return 0;
    }
    if (pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE)) {
        return ERR_MEMORY;
    }
    segment = segment_cut(group, segment, record->first.counter, record->first.counter);
    if (replaces) {
        struct consumer *holder = consumer_find(group, record->holder);
        struct group_record restored = *record;
        restored.due = record->is_pending && !holder ? BEFORE_ALL : record->due;
        if (is_same_delay(segment, record) && segment->due.ns > restored.due.ns) {
            restored.due = segment->due;
        }
        restored.attempts =
            record->attempts > segment->attempts ? record->attempts : segment->attempts;
        segment_restore(group, segment, &restored, holder);
    } else {
        segment->failures = record->failures;
        segment->attempts =
            record->attempts > segment->attempts ? record->attempts : segment->attempts;
    }
    return 0;
}

static int keep_record(struct group *group, const struct group_record *record)
{
    const struct event_id id = record->first;
    struct inherited *kept =
        inherited_of(tree_at_or_below(&group->inherited, id.actor, id.counter));
    if (kept && event_id_compare(kept->record.first, id) == 0) {
        if (record->is_retry == kept->record.is_retry && !is_behind(record, &kept->record)) {
            kept->record = *record;
        }
        return 0;
    }
    if (group->inherited_count >= GROUP_OPEN_MAX) {
        return 0;
    }
    kept = malloc(sizeof *kept);
    if (!kept) {
        return ERR_MEMORY;
    }
    *kept = (struct inherited){.by_id = {.high = id.actor, .low = id.counter}, .record = *record};
    tree_insert(&group->inherited, &kept->by_id);
    group->inherited_count++;
    group->inherited_retries += record->is_retry;
    return 0;
}

int group_inherit(struct group *group, const struct group_record *run)
{
    struct group_record record = *run;
    const uint16_t actor = run->first.actor;
    struct consumer *holder = consumer_find(group, run->holder);
    if (holder && holder->ack_wait.ns < duration_ms(run->wait_ms).ns) {
        holder->ack_wait = duration_ms(run->wait_ms);
    }
    int err = 0;
    record.count = 1;
    for (uint32_t i = 0; i < run->count && err == 0; i++, record.first.counter++) {
        struct segment *segment =
            segment_find(group, actor, record.first.counter, record.first.counter);
        if (segment && segment->state != SEGMENT_DONE) {
            err = apply_record(group, segment, &record);
        } else if (record.is_retry ||
                   (!segment && !version_vector_covers(&group->cursor, record.first))) {
            err = keep_record(group, &record);
        }
    }
    return err;
}

bool group_has_inherited(const struct group *group)
{
    return group->inherited_count > 0;
}

static void drop_inherited(struct group *group, struct inherited *kept)
{
    tree_remove(&group->inherited, &kept->by_id);
    group->inherited_count--;
    group->inherited_retries -= kept->record.is_retry;
    free(kept);
}

// Returns the first inherited record of these events, or NULL.
static struct inherited *first_inherited(struct group *group, uint16_t actor, uint64_t first,
                                         uint64_t last)
{
    struct tree_node *node = tree_at_or_below(&group->inherited, actor, first - 1);
    node = node ? node->next : group->inherited.first;
    return node && node->high == actor && node->low <= last ? inherited_of(node) : NULL;
}

int records_apply(struct group *group, uint16_t actor, uint64_t first, uint64_t last)
{
    struct inherited *kept;
    while ((kept = first_inherited(group, actor, first, last)) != NULL) {
        uint64_t counter = kept->record.first.counter;
        struct segment *segment = segment_find(group, actor, counter, counter);
        if (segment && apply_record(group, segment, &kept->record)) {
            return ERR_MEMORY;
        }
        drop_inherited(group, kept);
    }
    return 0;
}

void records_drop(struct group *group, uint16_t actor, uint64_t first, uint64_t last)
{
    struct inherited *kept;
    while (first <= last && (kept = first_inherited(group, actor, first, last)) != NULL) {
        first = kept->record.first.counter + 1;
        if (!kept->record.is_retry) {
            drop_inherited(group, kept);
        }
    }
}

void group_forget_retries(struct group *group)
{
    for (struct tree_node *node = group->inherited.first; group->inherited_retries > 0;) {
        struct inherited *kept = inherited_of(node);
        node = node->next;
        if (kept->record.is_retry) {
            drop_inherited(group, kept);
        }
    }
}

void records_free(struct group *group)
{
    while (group->inherited.first) {
        drop_inherited(group, inherited_of(group->inherited.first));
    }
}
