// The option `keep_after_done` (docs/internals/groups.md, "Removing finished events"). Nothing in
// the log says when an event was finished, so each node takes marks of the finished events, and
// lets a policy remove only the events of a mark that is old enough.
//
// A mark ages only while this node runs, so no wrong clock can make it older. A record of the store
// carries the marks over a restart. Losing a mark or the record only keeps events longer.

#include <stdlib.h>

#include "proto/model/subscriptions/subscription_event.h"
#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

#define RECORD_KEY "done history 1"

enum {
    MARKS_PER_DELAY = 32,
    MARKS_MAX = MARKS_PER_DELAY + 2,
    MARK_RANGES_MAX = 1024,
    SAVE_MS_MIN = 1000,
    SAVE_MS_MAX = 5 * 60 * 1000,
    NS_PER_MS = 1000000,
};

struct done_mark {
    uint64_t age_ms;
    struct position finished;
};

// It outlives the enforcement, so setting a policy again does not restart the delay.
struct done_history {
    struct list_node link;
    struct policy policy;              // points into `encoded`
    struct buffer encoded;             // of the policy that began the history
    struct version_vector seen;        // the marks already reflect the resets up to here
    struct instant aged_at;            // 0 until the first pass of this run
    struct done_mark marks[MARKS_MAX]; // the oldest first
    uint32_t marks_count;
};

static struct done_history *history_of(struct list_node *link)
{
    return container_of(link, struct done_history, link);
}

static void drop_mark(struct done_history *history, uint32_t index)
{
    struct done_mark *mark = &history->marks[index];
    position_deinit(&mark->finished);
    memmove(mark, mark + 1, (--history->marks_count - index) * sizeof *mark);
}

static void history_free(struct done_history *history)
{
    while (history->marks_count > 0) {
        drop_mark(history, history->marks_count - 1);
    }
    list_remove(&history->link);
    version_vector_deinit(&history->seen);
    buffer_deinit(&history->encoded);
    free(history);
}

// Returns NULL without memory.
static struct done_history *history_new(struct retention *retention, const struct policy *policy)
{
    struct done_history *history = calloc(1, sizeof *history);
    if (!history) {
        return NULL;
    }
    list_init(&history->link);
    list_append(&retention->done_histories.list, &history->link);
    int err = policy_encode(policy, &history->encoded);
    struct bytes rest = buffer_bytes(&history->encoded);
    if (err || policy_next(&rest, &history->policy)) {
        history_free(history);
        return NULL;
    }
    return history;
}

static bool history_serves(const struct done_history *history, const struct policy *policy)
{
    return policy->keep_after_done_ms != 0 && bytes_equal(history->policy.glob, policy->glob) &&
           history->policy.dots == policy->dots &&
           bytes_equal(history->policy.done_by, policy->done_by);
}

static struct done_history *find_history(struct retention *retention, const struct policy *policy)
{
    LIST_FOR_EACH(&retention->done_histories.list, link)
    {
        if (history_serves(history_of(link), policy)) {
            return history_of(link);
        }
    }
    return NULL;
}

void done_histories_deinit(struct retention *retention)
{
    LIST_FOR_EACH(&retention->done_histories.list, link)
    {
        history_free(history_of(link));
    }
    event_writer_deinit(&retention->done_histories.writer);
    buffer_deinit(&retention->done_histories.record);
}

// --- Marks ---------------------------------------------------------------------------------------

static void age_marks(struct done_history *history, struct instant now)
{
    if (history->aged_at.ns == 0) {
        history->aged_at = now;
    }
    int64_t passed_ms = (now.ns - history->aged_at.ns) / NS_PER_MS;
    history->aged_at = instant_add(history->aged_at, duration_ms(passed_ms));
    for (uint32_t i = 0; i < history->marks_count; i++) {
        history->marks[i].age_ms += (uint64_t)passed_ms;
    }
}

// The marks fill up only after the delay was made longer. Drops the mark whose neighbours are
// closest together, which delays its events the least.
static void drop_closest_mark(struct done_history *history)
{
    const struct done_mark *marks = history->marks;
    uint32_t closest = 1;
    for (uint32_t i = 2; i + 1 < history->marks_count; i++) {
        if (marks[i - 1].age_ms - marks[i + 1].age_ms <
            marks[closest - 1].age_ms - marks[closest + 1].age_ms) {
            closest = i;
        }
    }
    drop_mark(history, closest);
}

static int add_mark(struct done_history *history, const struct position *finished, uint64_t step_ms)
{
    struct position kept = *finished; // a view
    kept.ranges_count = kept.ranges_count < MARK_RANGES_MAX ? kept.ranges_count : MARK_RANGES_MAX;
    if (history->marks_count > 0) {
        const struct done_mark *newest = &history->marks[history->marks_count - 1];
        if (newest->age_ms < step_ms || position_equal(&newest->finished, &kept)) {
            return 0;
        }
    }
    if (history->marks_count == MARKS_MAX) {
        drop_closest_mark(history);
    }
    struct done_mark *mark = &history->marks[history->marks_count++];
    *mark = (struct done_mark){0};
    return position_merge(&mark->finished, &kept);
}

static void schedule_save(struct retention *retention, uint64_t wait_ms)
{
    struct done_histories *histories = &retention->done_histories;
    wait_ms = wait_ms < SAVE_MS_MIN ? SAVE_MS_MIN : wait_ms > SAVE_MS_MAX ? SAVE_MS_MAX : wait_ms;
    struct instant due = instant_add(retention->service->now, duration_ms((int64_t)wait_ms));
    if (instant_reached(due, histories->save_at)) {
        histories->save_at = due;
    }
}

static int advance_history(struct retention *retention, struct done_history *history,
                           const struct position *finished, uint64_t delay_ms)
{
    uint64_t step_ms = delay_ms / MARKS_PER_DELAY;
    age_marks(history, retention->service->now);
    while (history->marks_count > 1 && history->marks[1].age_ms >= delay_ms) {
        drop_mark(history, 0);
    }
    if (add_mark(history, finished, step_ms) ||
        version_vector_copy(&history->seen, retention->heard)) {
        return ERR_MEMORY;
    }
    if (history->marks[history->marks_count - 1].age_ms < delay_ms) {
        schedule_save(retention, step_ms);
    }
    return 0;
}

int done_history_delay(const struct enforcement *enforcement, struct position *finished)
{
    struct retention *retention = enforcement->retention;
    uint64_t delay_ms = enforcement->policy.keep_after_done_ms;
    struct done_history *history = find_history(retention, &enforcement->policy);
    assert(delay_ms != 0);
    if (!enforcement->is_dry_run) {
        history = history ? history : history_new(retention, &enforcement->policy);
        if (!history || advance_history(retention, history, finished, delay_ms)) {
            return ERR_MEMORY;
        }
    }
    for (uint32_t i = history ? history->marks_count : 0; i-- > 0;) {
        if (history->marks[i].age_ms >= delay_ms) {
            return position_keep(finished, &history->marks[i].finished, true);
        }
    }
    position_clear(finished);
    return 0;
}

// Events after a new start are delivered again, so their delay must begin again.
static int cut_marks(struct retention *retention, struct done_history *history, struct bytes data)
{
    struct subscription_event event;
    if (subscription_event_decode(data, &event) != 0 ||
        (event.kind != SUBSCRIPTION_CREATED && event.kind != SUBSCRIPTION_RESET)) {
        return 0;
    }
    struct position start = {0};
    int err = version_vector_decode(&event.start, &start.vector);
    for (uint32_t i = 0; err == 0 && i < history->marks_count; i++) {
        struct position *finished = &history->marks[i].finished;
        if (finished->ranges_count > 0 ||
            !version_vector_includes(&start.vector, &finished->vector)) {
            err = position_keep(finished, &start, true);
            schedule_save(retention, 0);
        }
    }
    position_deinit(&start);
    return err;
}

int done_histories_take_event(struct retention *retention, struct bytes space, struct event_id id,
                              struct bytes data)
{
    const size_t prefix = sizeof SUBSCRIPTIONS_NAMESPACE - 1;
    const struct bytes name = bytes_of(space.data + prefix, space.length - prefix);
    LIST_FOR_EACH(&retention->done_histories.list, link)
    {
        struct done_history *history = history_of(link);
        if (policy_names_include(history->policy.done_by, name) &&
            !version_vector_covers(&history->seen, id) && cut_marks(retention, history, data)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// --- The record ----------------------------------------------------------------------------------
// For each history: its policy, `seen`, u8 number of marks, and each mark's u64 age and position.

static int encode_history(const struct done_history *history, struct buffer *out)
{
    const uint8_t count = (uint8_t)history->marks_count;
    if (buffer_append(out, buffer_bytes(&history->encoded)) ||
        version_vector_encode(&history->seen, out) || buffer_append(out, bytes_of(&count, 1))) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint8_t age[sizeof(uint64_t)];
        store_be64(age, history->marks[i].age_ms);
        if (buffer_append(out, bytes_of(age, sizeof age)) ||
            position_encode(&history->marks[i].finished, out)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static bool decode_history(struct retention *retention, struct bytes *rest)
{
    struct policy policy;
    struct done_history *history =
        policy_next(rest, &policy) ? NULL : history_new(retention, &policy);
    if (!history || version_vector_decode(rest, &history->seen) || rest->length == 0 ||
        rest->data[0] > MARKS_MAX) {
        return false;
    }
    uint32_t count = rest->data[0];
    *rest = bytes_of(rest->data + 1, rest->length - 1);
    for (; history->marks_count < count; history->marks_count++) {
        struct done_mark *mark = &history->marks[history->marks_count];
        if (rest->length < sizeof(uint64_t)) {
            return false;
        }
        mark->age_ms = load_be64(rest->data);
        *rest = bytes_of(rest->data + sizeof(uint64_t), rest->length - sizeof(uint64_t));
        if (position_decode(rest, &mark->finished)) {
            return false;
        }
    }
    return true;
}

static int record_found(void *context, struct bytes key, struct bytes value)
{
    struct retention *retention = context;
    while (bytes_equal(key, bytes_of_text(RECORD_KEY)) && value.length > 0) {
        if (!decode_history(retention, &value)) {
            done_histories_deinit(retention);
            break;
        }
    }
    return 0;
}

static void record_written(struct event_writer *writer, int err)
{
    if (err) {
        schedule_save(container_of(writer, struct retention, done_histories.writer), SAVE_MS_MAX);
    }
}

int done_histories_init(struct retention *retention)
{
    retention->done_histories =
        (struct done_histories){.save_at = INSTANT_NEVER, .writer.done = record_written};
    list_init(&retention->done_histories.list);
    return store_records(retention->service->node->store, record_found, retention);
}

static void save_record(struct retention *retention)
{
    struct done_histories *histories = &retention->done_histories;
    buffer_clear(&histories->record);
    LIST_FOR_EACH(&histories->list, link)
    {
        if (encode_history(history_of(link), &histories->record)) {
            return;
        }
    }
    histories->save_at = INSTANT_NEVER;
    const struct append_record record = {bytes_of_text(RECORD_KEY),
                                         buffer_bytes(&histories->record)};
    event_writer_submit_record(&histories->writer, retention->service, record);
}

static bool has_policy_for(const struct retention *retention, const struct done_history *history)
{
    LIST_FOR_EACH(&retention->enforcements, link)
    {
        if (history_serves(history, &container_of(link, struct enforcement, link)->policy)) {
            return true;
        }
    }
    return false;
}

void done_histories_turn(struct retention *retention)
{
    struct done_histories *histories = &retention->done_histories;
    LIST_FOR_EACH(&histories->list, link)
    {
        if (policies_are_known(retention) && !has_policy_for(retention, history_of(link))) {
            history_free(history_of(link));
            histories->save_at = retention->service->now;
        }
    }
    if (!retention->is_over && !histories->writer.is_writing &&
        instant_reached(histories->save_at, retention->service->now)) {
        save_record(retention);
    }
}
