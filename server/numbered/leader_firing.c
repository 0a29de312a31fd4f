// Fires the due timers, in one cycle at a time:
//   1. The horizon is set to the present. No new timer gets an earlier due time from then on.
//   2. Once the log holds all earlier SET and CANCEL records, the timers up to the horizon are
//   read.
//   3. Their events are submitted as a transaction, so they wait for rows and room like any others.
//   4. When that batch is judged, it loses the timers that were cancelled or erased meanwhile. Its
//      last part stores the new position.
// After any failure, the next cycle begins at the position.

#include <stdlib.h>

#include "server/numbered/leader_step.h"

enum {
    BATCH_TIMERS_MAX = 4096,
    BATCH_BYTES_MAX = MIB,    // only a single timer makes a batch larger
    LATE_CANCELS_MAX = 16384, // more make the cycle void
    RETRY_MS = 1000,
    UNKNOWN_TIME_POLL_MS = 500,
    WAIT_MS_MAX = 10000, // a clock may be set forward
};

// --- Cycles ------------------------------------------------------------------------------------

static void free_buffers(struct firing *firing)
{
    buffer_deinit(&firing->late_cancels);
    buffer_deinit(&firing->query.rows);
    buffer_deinit(&firing->query.from);
    buffer_deinit(&firing->steps);
    buffer_deinit(&firing->events);
    buffer_deinit(&firing->results);
    buffer_deinit(&firing->places);
}

// `next_due_ms` is that of the timers that the cycle leaves, or 0 if some of them may be due.
static void end_cycle(struct leader *leader, uint64_t next_due_ms)
{
    struct firing *firing = &leader->firing;
    if (next_due_ms < leader->timers.next_due_ms) {
        leader->timers.next_due_ms = next_due_ms;
    }
    firing->phase = FIRING_IDLE;
    firing->is_void = false;
    firing->horizon_ms = 0;
    free_buffers(firing);
}

static void fail_cycle(struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    leader->firing.has_failed = !leader->firing.is_void;
    leader->firing.failed_at_ms = env->slot_time_ms(env->context);
    end_cycle(leader, 0);
}

// The batch of an interrupted term may still be submitted, and its ballot may still be valid.
void leader_firing_reset(struct leader *leader)
{
    struct firing *firing = &leader->firing;
    leader->timers = (struct term_timers){0};
    firing->has_failed = false;
    firing->is_void = firing->phase != FIRING_IDLE;
    if (firing->phase == FIRING_SUBMITTED) {
        request_fail(leader, &firing->batch, WIRE_NO_LEADER, "the term has ended");
    } else if (firing->phase == FIRING_AWAITS_LOG) {
        end_cycle(leader, 0);
    }
}

void leader_firing_deinit(struct leader *leader)
{
    assert(leader->firing.phase == FIRING_IDLE || leader->firing.phase == FIRING_AWAITS_LOG);
    free_buffers(&leader->firing);
}

// --- The batch ---------------------------------------------------------------------------------

static const struct timer_place *places_of(const struct buffer *buffer, size_t *count_out)
{
    *count_out = buffer->length / sizeof(struct timer_place);
    return (const void *)buffer->data;
}

static int add_part(struct firing *firing, const struct step *part, struct timer_place place)
{
    int err = step_append(&firing->steps, part);
    return err ? err : buffer_append(&firing->places, bytes_of(&place, sizeof place));
}

// Timers that do not fit are left for the next cycle. ERR_MEMORY, ERR_INVALID.
static int build_batch(struct firing *firing)
{
    struct timers_query *query = &firing->query;
    struct timer_place last = {0};
    for (struct bytes rest = buffer_bytes(&query->rows); rest.length > 0;) {
        struct timer_row row;
        int err = timer_row_next(&rest, &row);
        if (err) {
            return err;
        }
        const size_t length = firing->events.length;
        if (length > 0 && length + row.event.encoded.length > BATCH_BYTES_MAX) {
            query->passed = last;
            query->has_more = true;
            break;
        }
        const struct step part = {.kind = PART_FIRE,
                                  .name = row.event.name,
                                  .expect = row.is_numbered ? EXPECT_ANY : EXPECT_NO_NUMBER,
                                  .count = 1};
        if (timer_fired_append(&firing->events, &row) || add_part(firing, &part, row.place)) {
            return ERR_MEMORY;
        }
        last = row.place;
    }
    return add_part(firing, &(struct step){.kind = PART_FIRE}, query->passed);
}

static void batch_finished(struct leader_request *batch)
{
    struct leader *leader = container_of(batch, struct leader, firing.batch);
    const struct firing *firing = &leader->firing;
    if (batch->error != 0) {
        fail_cycle(leader);
        return;
    }
    bool is_whole = !firing->is_void && !firing->query.has_more &&
                    timer_place_compare(firing->reached, firing->query.passed) == 0;
    end_cycle(leader, is_whole ? firing->query.next_due_ms : 0);
}

static int submit_batch(struct leader *leader)
{
    struct firing *firing = &leader->firing;
    int err = build_batch(firing);
    if (err) {
        return err;
    }
    size_t count;
    (void)places_of(&firing->places, &count);
    if (buffer_reserve(&firing->results, count * STEP_RESULT_LENGTH)) {
        return ERR_MEMORY;
    }
    buffer_deinit(&firing->query.rows);
    firing->batch = (struct leader_request){
        .ballot = leader->series.ballot,
        .events = buffer_bytes(&firing->events),
        .events_count = (uint32_t)count - 1,
        .steps = buffer_bytes(&firing->steps),
        .steps_count = (uint32_t)count,
        .results = firing->results.data,
        .finished = batch_finished,
    };
    firing->phase = FIRING_SUBMITTED;
    leader_submit(leader, &firing->batch);
    return 0;
}

void leader_firing_note_cancel(struct leader *leader, struct timer_place place)
{
    struct firing *firing = &leader->firing;
    if (place.due_ms > firing->horizon_ms) {
        return;
    }
    if (firing->late_cancels.length == LATE_CANCELS_MAX * sizeof place) {
        firing->is_void = true;
        return;
    }
    int err = buffer_append(&firing->late_cancels, bytes_of(&place, sizeof place));
    assert(err == 0);
}

static int compare_places(const void *a, const void *b)
{
    return timer_place_compare(*(const struct timer_place *)a, *(const struct timer_place *)b);
}

// A removal that the read has not seen may have erased the timer. Only a new read can tell.
static bool may_be_erased(const struct leader *leader, const struct step *part)
{
    const struct leader_env *env = &leader->config.env;
    return part->count > 0 &&
           env->timer_removals_serial(env->context, part->name) > leader->firing.query.hides_by;
}

void leader_firing_judge(struct leader *leader)
{
    struct firing *firing = &leader->firing;
    size_t count;
    size_t cancels_count;
    const struct timer_place *places = places_of(&firing->places, &count);
    const struct timer_place *cancels = places_of(&firing->late_cancels, &cancels_count);
    if (cancels_count > 0) {
        qsort(firing->late_cancels.data, cancels_count, sizeof *cancels, compare_places);
    }
    bool is_cut = firing->is_void;
    firing->reached = leader->timers.position;
    for (size_t i = 0; i < count; i++) {
        struct leader_step *step = &firing->batch.plan[i];
        is_cut = is_cut || may_be_erased(leader, &step->step);
        bool rises = !is_cut && timer_place_compare(places[i], firing->reached) > 0;
        firing->reached = rises ? places[i] : firing->reached;
        step->is_skipped =
            !rises || (cancels_count > 0 && bsearch(&places[i], cancels, cancels_count,
                                                    sizeof *cancels, compare_places));
    }
    firing->batch.plan[count - 1].is_skipped =
        timer_place_compare(firing->reached, leader->timers.position) == 0;
}

// --- Reads -------------------------------------------------------------------------------------

static void begin_read(struct leader *leader, enum firing_phase phase)
{
    const struct leader_env *env = &leader->config.env;
    struct firing *firing = &leader->firing;
    firing->phase = phase;
    firing->query = (struct timers_query){
        .kind = TIMERS_DUE,
        .after = leader->timers.position,
        .until_ms = firing->horizon_ms,
        .rows_max = phase == FIRING_READING ? BATCH_TIMERS_MAX : 0,
        .bytes_max = BATCH_BYTES_MAX,
    };
    read_init(&firing->read, READ_ROWS);
    firing->read.rows.timers = &firing->query;
    firing->read.rows.ordinal_min = env->ordinal(env->context);
    env->read(env->context, &firing->read);
}

static void fail_timer_requests(struct leader *leader)
{
    LIST_FOR_EACH(&leader->prepared, link)
    {
        struct leader_request *request = container_of(link, struct leader_request, link);
        if (request->has_timers) {
            request_fail_for_read(leader, request, &leader->firing.read);
        }
    }
}

static void take_position(struct leader *leader)
{
    const struct firing *firing = &leader->firing;
    if (firing->read.result != 0) {
        fail_timer_requests(leader);
        fail_cycle(leader);
        return;
    }
    leader->timers = (struct term_timers){
        .is_loaded = true, .position = firing->query.position, .next_due_ms = TIMER_NONE_DUE};
    end_cycle(leader, firing->query.next_due_ms);
}

static void take_due_timers(struct leader *leader)
{
    const struct firing *firing = &leader->firing;
    bool has_passed = timer_place_compare(firing->query.passed, leader->timers.position) > 0;
    if (firing->read.result == 0 && !has_passed) {
        end_cycle(leader, firing->query.next_due_ms);
    } else if (firing->read.result != 0 || submit_batch(leader) != 0) {
        fail_cycle(leader);
    }
}

void leader_firing_read(struct leader *leader)
{
    struct firing *firing = &leader->firing;
    assert(firing->phase == FIRING_LOADING || firing->phase == FIRING_READING);
    if (firing->is_void || leader->term != TERM_SERVING) {
        end_cycle(leader, 0);
    } else if (firing->phase == FIRING_LOADING) {
        take_position(leader);
    } else {
        take_due_timers(leader);
    }
    read_deinit(&firing->read);
}

// --- Turns -------------------------------------------------------------------------------------

// Returns 0 once the pause after a failure is over. A clock that is set back ends it too.
static uint64_t pause_left_ms(struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    struct firing *firing = &leader->firing;
    if (!firing->has_failed) {
        return 0;
    }
    uint64_t paused_ms = env->slot_time_ms(env->context) - firing->failed_at_ms;
    firing->has_failed = paused_ms < RETRY_MS;
    return firing->has_failed ? RETRY_MS - paused_ms : 0;
}

// This and begin_cycle_if_due return the ms until they must be called again.
static uint64_t load_if_needed(struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    const struct leader_request *first = request_first(&leader->prepared);
    if (!first || !first->has_timers) {
        if (!env->has_timers(env->context)) {
            return UINT64_MAX;
        }
        uint64_t left_ms = pause_left_ms(leader);
        if (left_ms > 0) {
            return left_ms;
        }
    }
    leader->firing.has_failed = false;
    begin_read(leader, FIRING_LOADING);
    return UINT64_MAX;
}

static uint64_t begin_cycle_if_due(struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    struct term_timers *timers = &leader->timers;
    if (timers->next_due_ms == TIMER_NONE_DUE) {
        return UINT64_MAX;
    }
    uint64_t left_ms = pause_left_ms(leader);
    if (left_ms > 0) {
        return left_ms;
    }
    uint64_t now_ms = env->timer_time_ms(env->context);
    if (now_ms == 0) {
        return UNKNOWN_TIME_POLL_MS;
    }
    if (now_ms < timers->next_due_ms) {
        left_ms = timers->next_due_ms - now_ms;
        return left_ms < WAIT_MS_MAX ? left_ms : WAIT_MS_MAX;
    }
    struct reason why;
    if (env->refusal(env->context, &why) != 0) {
        return RETRY_MS; // the batch would be read in vain
    }
    leader->firing.phase = FIRING_AWAITS_LOG;
    leader->firing.horizon_ms = now_ms;
    leader->firing.awaited_record = timers->last_record;
    timers->next_due_ms = TIMER_NONE_DUE;
    return UINT64_MAX;
}

void leader_firing_turn(struct leader *leader)
{
    struct firing *firing = &leader->firing;
    firing->wait_ms = UINT64_MAX;
    if (leader->term != TERM_SERVING) {
        return;
    }
    if (firing->phase == FIRING_IDLE) {
        firing->wait_ms =
            leader->timers.is_loaded ? begin_cycle_if_due(leader) : load_if_needed(leader);
    }
    if (firing->phase == FIRING_AWAITS_LOG &&
        leader_log_counter(leader) >= firing->awaited_record) {
        begin_read(leader, FIRING_READING);
    }
}

uint64_t leader_deadline_ms(const struct leader *leader)
{
    return leader->firing.wait_ms;
}
