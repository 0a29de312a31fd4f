// The work queues of HTTP, against a model of docs/http.md. Either leases end and attempts have no
// limit, or leases last and events are parked: the manual leaves open which silences count.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/simulation/dialogue/dialogue.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum {
    JOBS_MAX = 13 * DIALOGUE_STEPS,
    LIMIT_MAX = 5,
    TICKETS_MAX = 4 * LIMIT_MAX * DIALOGUE_STEPS,
    KEYS = 3, // namespaces that the subscription wants
    MARGIN_MS = 40,
    SHORT_WAIT_MS = 1500,
    FULL_MS = 3000, // a node notices within this time that its disk has room again
    HEALED_MS = 6000,
    RECHECK_MS = 200, // a group learns within this time that an open event was removed
    KEEPER_MS = 4000, // for a checkpoint, and some rounds of the keeper
    LONG_WAIT_MS = 3600000,
    LONG_DELAY_MS = 40000, // it outlasts a restart
    RETRY_DEFAULT_MS = 1000,
    RETRY_MAX_MS = 2500,
};

// An inherited lease gives way to the ACK or EXTEND of an earlier holder. A restart of one node
// among several may or may not have moved the group, and the first such answer tells which.
enum inheritance { NOT_INHERITED, PERHAPS_INHERITED, INHERITED };

struct job {
    char id[DIALOGUE_ID_LENGTH];
    unsigned key; // KEYS: it is not wanted
    bool is_removed;
    enum { JOB_WAITING, JOB_LEASED, JOB_DONE } state;
    unsigned holder;
    unsigned attempts;            // deliveries
    bool is_recounted;            // an extension has revived its lease, so `attempts` is uncertain
    unsigned refusals;            // all
    enum inheritance inheritance; // of its lease
    bool is_refused;              // the last delivery
    unsigned silences;            // leases that have ended
    uint64_t due_ms;              // the end of its lease, or of its delay
    uint64_t backoff_from_ms;     // of its last refusal; 0 if that had a delay of its own
    uint64_t acked_ms;            // 0 unless an acknowledgement has finished it
    uint64_t overdue_ms;          // JOB_WAITING: its pause has ended for certain
};

// A lease that the client has got.
struct ticket {
    char text[LEASE_TEXT_LENGTH + 1];
    unsigned job;
    unsigned holder;
    unsigned generation;
};

struct queue {
    struct dialogue *dialogue;
    bool has_key;
    unsigned attempts_max; // 0: leases end
    unsigned ack_wait_ms;
    unsigned retry_delay_ms;
    unsigned checkpoint_every;
    unsigned checkpoint_after_ms;
    unsigned generation;
    unsigned holders_count;
    unsigned parked_count;
    bool has_removals;
    struct job jobs[JOBS_MAX]; // the data of each is its index
    unsigned jobs_count;
    struct ticket tickets[TICKETS_MAX];
    unsigned tickets_count;
};

static bool is_open(const struct job *job)
{
    return job->state != JOB_DONE && job->key < KEYS && !job->is_removed;
}

// Ends the leases that are over. No lease or delay ends during the next request.
static void catch_up(struct queue *queue)
{
    for (unsigned i = 0; i < queue->jobs_count; i++) {
        uint64_t now_ms = dialogue_now_ms(queue->dialogue);
        uint64_t due_ms = queue->jobs[i].due_ms;
        if (due_ms + MARGIN_MS > now_ms && due_ms < now_ms + MARGIN_MS &&
            world_pass(queue->dialogue->world, 2 * MARGIN_MS)) {
            i = UINT32_MAX; // begins again
        }
    }
    for (struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        if (job->state == JOB_LEASED && job->due_ms < dialogue_now_ms(queue->dialogue)) {
            job->state = JOB_WAITING;
            job->silences++;
            job->overdue_ms =
                job->due_ms + MARGIN_MS + (1000U << MIN(job->silences + job->refusals, 6));
        }
    }
}

// --- The operator ------------------------------------------------------------------------------

static void produce(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    for (unsigned left = 1 + dialogue_below(dialogue, 3); left > 0; left--) {
        struct job *job = &queue->jobs[queue->jobs_count];
        char data[16];
        job->key = dialogue_below(dialogue, KEYS + 1);
        job->key += job->key == 0 && dialogue->restarting; // the first number needs all members
        snprintf(data, sizeof data, "%u", queue->jobs_count++);
        dialogue_begin(dialogue, "POST /events/%s/%u%s", job->key < KEYS ? "jobs" : "other",
                       job->key, job->key == 0 ? "?expect=any" : "");
        dialogue_http(dialogue, "", bytes_of_text(data));
        dialogue_require(dialogue, dialogue->status == 201, "has the status %u", dialogue->status);
        snprintf(job->id, sizeof job->id, "%s", member_text(dialogue->answer, "id").data);
        dialogue_spread(dialogue);
    }
}

static void clear_deliveries(struct job *job)
{
    struct job cleared = {.key = job->key, .is_removed = job->is_removed};
    memcpy(cleared.id, job->id, sizeof job->id);
    *job = cleared;
}

static void add_start(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    unsigned first = dialogue_below(dialogue, queue->jobs_count + 1);
    text_add(&dialogue->request, "from=%s",
             first == 0                   ? "beginning"
             : first == queue->jobs_count ? "end"
                                          : queue->jobs[first].id);
    queue->generation++;
    for (unsigned i = 0; i < queue->jobs_count; i++) {
        clear_deliveries(&queue->jobs[i]);
        queue->jobs[i].state = i < first ? JOB_DONE : JOB_WAITING;
    }
}

static void create(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    dialogue_begin(dialogue, "PUT /subscriptions/q?namespace=/jobs/*&attempts=%u&ack-wait=%ums&%s",
                   queue->attempts_max, queue->ack_wait_ms,
                   queue->has_key ? "group-key=namespace&" : "");
    text_add(&dialogue->request, "checkpoint-every=%u&checkpoint-after=%ums&",
             queue->checkpoint_every, queue->checkpoint_after_ms);
    if (queue->retry_delay_ms != RETRY_DEFAULT_MS) {
        text_add(&dialogue->request, "retry-delay=%ums&", queue->retry_delay_ms);
    }
    text_add(&dialogue->request, "retry-delay-max=%ums&", RETRY_MAX_MS);
    add_start(queue);
    dialogue_call(dialogue, 201);
    dialogue_spread(dialogue);
}

static void reset(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    if (dialogue_chance(dialogue, 30)) {
        dialogue_begin(dialogue, "DELETE /subscriptions/q");
        dialogue_call(dialogue, 204);
        dialogue_spread(dialogue);
        create(queue);
        return;
    }
    dialogue_begin(dialogue, "POST /subscriptions/q/reset?");
    add_start(queue);
    dialogue_call(dialogue, 200);
    dialogue_spread(dialogue);
}

static void remove_job(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    struct job *job =
        &queue->jobs[queue->jobs_count - 1 - dialogue_below(dialogue, MIN(queue->jobs_count, 8))];
    if (is_open(job)) {
        dialogue_begin(dialogue, "DELETE /event/%s", job->id);
        dialogue_call(dialogue, 200);
        dialogue_spread(dialogue);
        job->is_removed = queue->has_removals = true;
        world_pass(dialogue->world, RECHECK_MS);
    }
}

// Exactly the finished jobs go. Their parked copies stay, which `show` checks.
static void remove_finished(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    const struct policy policy = {.glob = bytes_of_text("/jobs/*"), .done_by = bytes_of_text("q")};
    dialogue_set_policy(dialogue, &policy, KEEPER_MS);
    dialogue_set_policy(dialogue, &(struct policy){.glob = policy.glob}, RECHECK_MS);
    for (struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        if (job->is_removed || !dialogue_goes_on(dialogue)) {
            continue;
        }
        job->is_removed = job->state == JOB_DONE && job->key < KEYS;
        dialogue_begin(dialogue, "GET /event/%s", job->id);
        dialogue_http(dialogue, "", bytes_of(NULL, 0));
        dialogue_require(dialogue, (dialogue->status == 200) != job->is_removed,
                         "has the status %u", dialogue->status);
    }
}

// An erased event takes its parked copies with it.
static void show(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    unsigned open_count = 0;
    unsigned leased_count = 0;
    for (const struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        open_count += is_open(job);
        leased_count += is_open(job) && job->state == JOB_LEASED;
    }
    dialogue_begin(dialogue, "GET /subscriptions/q");
    dialogue_call(dialogue, 200);
    uint64_t lag = member_number(dialogue->answer, "lag_events");
    uint64_t in_flight = member_number(dialogue->answer, "in_flight");
    dialogue_require(dialogue, lag == open_count, "has the lag %" PRIu64 ", not %u", lag,
                     open_count);
    dialogue_require(dialogue, in_flight == leased_count, "has %" PRIu64 " in flight, not %u",
                     in_flight, leased_count);
    dialogue_begin(dialogue, "GET /events/$weir/parked/q?on-gone=continue");
    dialogue_http(dialogue, "Accept: application/json\r\n", bytes_of(NULL, 0));
    size_t parked = json_array_size(json_object_get(dialogue->answer, "events"));
    dialogue_require(dialogue,
                     parked == queue->parked_count ||
                         (queue->has_removals && parked < queue->parked_count),
                     "has %zu events, not %u", parked, queue->parked_count);
}

// The newest record of the subscription tells which acknowledgements are not saved yet.
static void check_saved(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    uint64_t before_ms = dialogue_now_ms(dialogue) - MARGIN_MS;
    unsigned count = 0;
    dialogue_begin(dialogue, "GET /events/$weir/subscriptions/q?last=1&on-gone=continue");
    dialogue_http(dialogue, "Accept: application/json\r\n", bytes_of(NULL, 0));
    uint64_t saved_ms =
        member_time_ms(json_array_get(json_object_get(dialogue->answer, "events"), 0));
    for (const struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        if (job->acked_ms > saved_ms && job->acked_ms < before_ms) {
            dialogue_require(dialogue,
                             ++count < queue->checkpoint_every &&
                                 job->acked_ms + queue->checkpoint_after_ms > before_ms,
                             "is older than the acknowledgement of event %s", job->id);
        }
    }
}

static unsigned backoff_ms(const struct queue *queue, unsigned earlier_refusals)
{
    return MIN(queue->retry_delay_ms << MIN(earlier_refusals, 16), RETRY_MAX_MS);
}

// A new coordinator does not know that the backoff has begun a pause, and lets it run.
static void shorten_backoffs(struct queue *queue)
{
    for (struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        if (job->state != JOB_WAITING || !job->is_refused || job->backoff_from_ms == 0) {
            continue;
        }
        job->due_ms = MIN(job->due_ms, job->backoff_from_ms + backoff_ms(queue, job->refusals - 1));
        if (job->inheritance == NOT_INHERITED) {
            job->overdue_ms = job->due_ms + MARGIN_MS;
        }
    }
}

// Every open job keeps an attempt, and no lease ends. The change must not hide a missing
// checkpoint.
static void tune(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    unsigned refusals = 0;
    for (const struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        refusals = MAX(refusals, is_open(job) ? job->refusals : 0);
    }
    world_pass(dialogue->world, queue->checkpoint_after_ms + 2 * MARGIN_MS);
    check_saved(queue);
    queue->attempts_max = refusals + 1 + dialogue_below(dialogue, 3);
    queue->ack_wait_ms = LONG_WAIT_MS + dialogue_below(dialogue, LONG_WAIT_MS);
    queue->retry_delay_ms = dialogue_below(dialogue, 1000);
    dialogue_begin(dialogue, "PATCH /subscriptions/q?attempts=%u&ack-wait=%ums&retry-delay=%ums",
                   queue->attempts_max, queue->ack_wait_ms, queue->retry_delay_ms);
    dialogue_call(dialogue, 200);
    dialogue_require(dialogue, member_number(dialogue->answer, "ack_wait_ms") == queue->ack_wait_ms,
                     "has the old ack wait");
    dialogue_spread(dialogue);
    shorten_backoffs(queue);
}

// --- Getting events ----------------------------------------------------------------------------

// Whether the job would go to a new holder for certain.
static bool is_ready(const struct queue *queue, const struct job *job)
{
    uint64_t now_ms = dialogue_now_ms(queue->dialogue);
    for (const struct job *other = queue->jobs; other < queue->jobs + queue->jobs_count; other++) {
        bool matters = other == job || (queue->has_key && other->key == job->key);
        if (matters && is_open(other) &&
            (other->state == JOB_LEASED || other->overdue_ms >= now_ms)) {
            return false;
        }
    }
    return is_open(job);
}

// First deliveries keep the order of the log. With keys, all deliveries of a key do.
static void check_order(struct queue *queue, const struct job *job, unsigned holder)
{
    for (const struct job *other = queue->jobs; other < job; other++) {
        bool is_with_it = other->state == JOB_LEASED && other->holder == holder;
        bool is_passed = queue->has_key ? other->key == job->key && !is_with_it
                                        : other->attempts == 0 && !other->is_recounted;
        dialogue_require(queue->dialogue, !is_open(other) || !is_passed, "has event %s before %s",
                         job->id, other->id);
    }
}

static void take_job(struct queue *queue, const json_t *event, unsigned holder)
{
    struct dialogue *dialogue = queue->dialogue;
    unsigned index = (unsigned)strtoul((const char *)member_text(event, "data").data, NULL, 10);
    struct job *job = &queue->jobs[MIN(index, JOBS_MAX - 1)];
    uint64_t now_ms = dialogue_now_ms(dialogue);
    unsigned attempt = (unsigned)member_number(event, "attempt");
    dialogue_require(dialogue,
                     bytes_are(member_text(event, "id"), job->id) && is_open(job) &&
                         job->state == JOB_WAITING && job->due_ms < now_ms,
                     "has event %s, which is not due", job->id);
    dialogue_require(dialogue, job->is_recounted || attempt == job->attempts + 1,
                     "has attempt %u of event %s after attempt %u", attempt, job->id,
                     job->attempts);
    if (queue->has_key || (attempt == 1 && !job->is_recounted)) {
        check_order(queue, job, holder);
    }
    job->state = JOB_LEASED;
    job->holder = holder;
    job->attempts = attempt;
    job->is_refused = job->is_recounted = false;
    job->inheritance = NOT_INHERITED;
    job->due_ms = now_ms + queue->ack_wait_ms;
    struct ticket *ticket = &queue->tickets[queue->tickets_count++];
    *ticket = (struct ticket){.job = index, .holder = holder, .generation = queue->generation};
    snprintf(ticket->text, sizeof ticket->text, "%s", member_text(event, "lease").data);
}

// Returns 0 if the holder's requests leave the parameter out.
static unsigned per_key_of(unsigned holder)
{
    return holder % 2 == 0 ? 0 : 1 + holder % LIMIT_MAX;
}

static void check_per_key(struct queue *queue, unsigned holder)
{
    unsigned counts[KEYS] = {0};
    for (const struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        if (queue->has_key && is_open(job) && job->state == JOB_LEASED && job->holder == holder) {
            counts[job->key]++;
            dialogue_require(queue->dialogue, counts[job->key] <= MAX(per_key_of(holder), 1),
                             "has too many events of the key of %s", job->id);
        }
    }
}

static const json_t *ask_next(struct queue *queue, unsigned holder, unsigned limit)
{
    dialogue_begin(queue->dialogue, "POST /subscriptions/q/next?limit=%u&request=r%u", limit,
                   holder);
    if (per_key_of(holder) > 0) {
        text_add(&queue->dialogue->request, "&per-key=%u", per_key_of(holder));
    }
    dialogue_call(queue->dialogue, 200);
    return json_object_get(queue->dialogue->answer, "events");
}

static void take(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    unsigned limit = 1 + dialogue_below(dialogue, LIMIT_MAX);
    unsigned holder = ++queue->holders_count;
    bool has_ready = false;
    for (unsigned i = 0; i < queue->jobs_count && !has_ready; i++) {
        has_ready = is_open(&queue->jobs[i]) && is_ready(queue, &queue->jobs[i]);
    }
    const json_t *events = ask_next(queue, holder, limit);
    size_t count = json_array_size(events);
    dialogue_require(dialogue, count <= limit && (count > 0 || !has_ready), "has %zu events",
                     count);
    for (size_t i = 0; i < count && dialogue_goes_on(dialogue); i++) {
        take_job(queue, json_array_get(events, i), holder);
    }
    check_per_key(queue, holder);
}

// The last request is repeated. It gets the events that it still holds, and renews no lease.
static void take_again(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    unsigned holder = queue->holders_count;
    size_t held_count = 0;
    for (const struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        held_count += is_open(job) && job->state == JOB_LEASED && job->holder == holder;
    }
    if (held_count == 0) {
        return;
    }
    const json_t *events = ask_next(queue, holder, LIMIT_MAX);
    dialogue_require(dialogue, json_array_size(events) == held_count, "has %zu events, not %zu",
                     json_array_size(events), held_count);
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        size_t index = strtoul((const char *)member_text(event, "data").data, NULL, 10);
        const struct job *job = &queue->jobs[MIN(index, JOBS_MAX - 1)];
        dialogue_require(
            dialogue,
            is_open(job) && job->state == JOB_LEASED && job->holder == holder &&
                (job->is_recounted || member_number(event, "attempt") == job->attempts),
            "differs from the first one in event %s", job->id);
    }
}

// --- Finishing events --------------------------------------------------------------------------

static void refuse(struct queue *queue, struct job *job, uint64_t due_ms)
{
    job->state = JOB_WAITING;
    job->is_refused = true;
    job->due_ms = due_ms;
    job->overdue_ms = job->due_ms + MARGIN_MS;
    if (++job->refusals == queue->attempts_max) {
        job->state = JOB_DONE;
        queue->parked_count++;
    }
}

static bool has_other_owner(const struct queue *queue, const struct job *job, unsigned holder)
{
    for (const struct job *other = queue->jobs; other < queue->jobs + queue->jobs_count; other++) {
        if (queue->has_key && other != job && other->key == job->key && is_open(other) &&
            other->state == JOB_LEASED && other->holder != holder) {
            return true;
        }
    }
    return false;
}

struct settling {
    enum settle_kind which;
    unsigned delay_ms;
    bool has_delay;
    uint64_t sent_ms;
    const struct ticket *tickets[LIMIT_MAX];
    unsigned count;
};

// Returns the type of the failure that is due, or "settled". `answered` is what the node said.
static const char *apply_settle(struct queue *queue, const struct settling *settling,
                                const struct ticket *ticket, const char *answered)
{
    struct job *job = &queue->jobs[ticket->job];
    enum settle_kind which = settling->which;
    bool is_at_other = job->state == JOB_LEASED && job->holder != ticket->holder;
    if (ticket->generation != queue->generation) {
        return "reset";
    }
    if (is_at_other && which != SETTLE_NACK && job->inheritance == PERHAPS_INHERITED) {
        job->inheritance = strcmp(answered, "taken_over") == 0 ? NOT_INHERITED : INHERITED;
    }
    if (is_at_other && (which == SETTLE_NACK || job->inheritance == NOT_INHERITED)) {
        return "taken_over";
    }
    if (which == SETTLE_ACK) {
        job->acked_ms = job->state == JOB_DONE ? job->acked_ms : settling->sent_ms;
        job->state = JOB_DONE;
        return "settled";
    }
    if (job->state == JOB_DONE) {
        return "finished";
    }
    if (job->state == JOB_WAITING && (which == SETTLE_NACK || job->is_refused)) {
        return "ended";
    }
    if ((job->state == JOB_WAITING || is_at_other) && has_other_owner(queue, job, ticket->holder)) {
        return "ended";
    }
    if (which == SETTLE_NACK) {
        unsigned delay_ms =
            settling->has_delay ? settling->delay_ms : backoff_ms(queue, job->refusals);
        job->backoff_from_ms = settling->has_delay ? 0 : settling->sent_ms;
        // Leases that have ended may count as failures, and so prolong the backoff.
        unsigned longest_ms =
            settling->has_delay ? delay_ms : backoff_ms(queue, job->refusals + job->silences);
        refuse(queue, job, settling->sent_ms + delay_ms);
        job->overdue_ms += longest_ms - delay_ms;
        return "settled";
    }
    job->is_recounted |= job->state == JOB_WAITING || is_at_other;
    job->state = JOB_LEASED;
    job->holder = ticket->holder;
    job->inheritance = NOT_INHERITED;
    job->due_ms = settling->sent_ms + queue->ack_wait_ms;
    return "settled";
}

static void check_outcomes(struct queue *queue, const struct settling *settling)
{
    struct dialogue *dialogue = queue->dialogue;
    const json_t *failures = json_object_get(dialogue->answer, "failed");
    struct buffer words = {0};
    size_t failed = 0;
    for (unsigned i = 0; i < settling->count; i++) {
        const struct ticket *ticket = settling->tickets[i];
        const json_t *failure = json_array_get(failures, failed);
        bool has_failed = bytes_are(member_text(failure, "lease"), ticket->text);
        const char *word = has_failed ? (const char *)member_text(failure, "type").data : "settled";
        text_add(&words, "%s ", word);
        text_add(&dialogue->expected, "%s ", apply_settle(queue, settling, ticket, word));
        failed += has_failed;
    }
    dialogue_require(dialogue, dialogue->status == (failed > 0 ? 409 : 200), "has the status %u",
                     dialogue->status);
    dialogue_compare(dialogue, buffer_bytes(&words));
    buffer_deinit(&words);
}

// Mostly recent leases, each of another event.
static void settle(struct queue *queue)
{
    static const char *const VERBS[] = {"ack", "nack", "extend"};
    struct dialogue *dialogue = queue->dialogue;
    enum settle_kind which = (enum settle_kind)dialogue_below(dialogue, 3);
    unsigned delay_ms = dialogue_chance(dialogue, 50) ? 0 : dialogue_below(dialogue, 1000);
    delay_ms += dialogue_chance(dialogue, 15) ? dialogue_below(dialogue, LONG_DELAY_MS) : 0;
    unsigned back_max = dialogue_chance(dialogue, 70) ? 5 : 20;
    unsigned first =
        queue->tickets_count - 1 - dialogue_below(dialogue, MIN(queue->tickets_count, back_max));
    unsigned end = first + 1 + dialogue_below(dialogue, LIMIT_MAX);
    struct settling settling = {.which = which,
                                .delay_ms = delay_ms,
                                .has_delay = delay_ms > 0 || first % 4 == 0,
                                .sent_ms = dialogue_now_ms(dialogue)};
    dialogue_begin(dialogue, "POST /subscriptions/q/%s", VERBS[which]);
    for (unsigned i = first; i < MIN(end, queue->tickets_count); i++) {
        const struct ticket *ticket = &queue->tickets[i];
        bool is_left_out = queue->jobs[ticket->job].is_removed;
        for (unsigned k = 0; k < settling.count; k++) {
            is_left_out |= settling.tickets[k]->job == ticket->job;
        }
        if (!is_left_out) {
            text_add(&dialogue->request, "%clease=%s", settling.count == 0 ? '?' : '&',
                     ticket->text);
            settling.tickets[settling.count++] = ticket;
        }
    }
    if (settling.count == 0) {
        return;
    }
    if (which == SETTLE_NACK && settling.has_delay) {
        text_add(&dialogue->request, "&delay=%ums", delay_ms);
    }
    dialogue_http(dialogue, "", bytes_of(NULL, 0));
    check_outcomes(queue, &settling);
    if (which == SETTLE_NACK) {
        dialogue_spread(dialogue);
    }
}

// Parked copies and checkpoints must be written when the disk has room again.
static void settle_with_full_disk(struct queue *queue)
{
    struct world *world = queue->dialogue->world;
    machine_fill_disk(world->machines[0], 0);
    settle(queue);
    world_pass(world, dialogue_below(queue->dialogue, FULL_MS));
    disk_medium_set_free(world->machines[0]->log_medium, UINT64_MAX);
    world_pass(world, FULL_MS);
    catch_up(queue);
    show(queue);
    check_saved(queue);
}

// A short lease may get another ack wait at the next coordinator, so the model lets it end. Long
// leases, attempts and delays stay exactly as they are.
static void end_short_leases(struct queue *queue)
{
    if (queue->ack_wait_ms == SHORT_WAIT_MS) {
        world_pass(queue->dialogue->world, 2 * SHORT_WAIT_MS + MARGIN_MS);
    }
}

static void work_after_change(void *context)
{
    struct queue *queue = context;
    produce(queue);
    catch_up(queue);
    take(queue);
    end_short_leases(queue);
}

static void raise_inheritance(struct queue *queue, enum inheritance inheritance)
{
    for (struct job *job = queue->jobs; job < queue->jobs + queue->jobs_count; job++) {
        job->inheritance = MAX(job->inheritance, inheritance);
    }
}

static void restart(struct queue *queue, bool is_planned)
{
    end_short_leases(queue);
    if (!is_planned || queue->dialogue->world->machines_count == 1) {
        raise_inheritance(queue, INHERITED);
    }
    if (is_planned) {
        dialogue_roll(queue->dialogue, work_after_change, queue);
    } else {
        dialogue_restart(queue->dialogue);
        work_after_change(queue);
    }
    if (is_planned && queue->dialogue->world->machines_count > 1) {
        raise_inheritance(queue, PERHAPS_INHERITED);
    }
}

// Both sides of a partition change the subscription. In the end all nodes must list the same one.
static void change_on_both_sides(struct dialogue *dialogue)
{
    static const char *const CHANGES[] = {
        "DELETE /subscriptions/q", "PUT /subscriptions/q", "POST /subscriptions/q/reset?from=end",
        "PATCH /subscriptions/q?concurrency=5", "PATCH /subscriptions/q?concurrency=6&attempts=7"};
    uint64_t concurrency = 0;
    uint64_t attempts = 0;
    char first[DIALOGUE_ID_LENGTH] = "";
    dialogue_part_first_machine(dialogue, true);
    for (unsigned i = 0; i < 8; i++) {
        dialogue_begin(dialogue, "%s", CHANGES[dialogue_below(dialogue, 5)]);
        dialogue_http(dialogue, "", bytes_of(NULL, 0));
    }
    dialogue_part_first_machine(dialogue, false);
    world_pass(dialogue->world, HEALED_MS);
    for (unsigned i = 0; i < 6; i++) {
        dialogue_begin(dialogue, "GET /subscriptions");
        dialogue_call(dialogue, 200);
        struct bytes generation = member_text(dialogue->answer, "generation");
        if (i == 0) {
            snprintf(first, sizeof first, "%s", generation.data);
            concurrency = member_number(dialogue->answer, "concurrency");
            attempts = member_number(dialogue->answer, "attempts");
        }
        dialogue_require(dialogue,
                         bytes_are(generation, first) &&
                             member_number(dialogue->answer, "concurrency") == concurrency &&
                             member_number(dialogue->answer, "attempts") == attempts,
                         "differs between the nodes");
    }
}

// --- The dialogue ------------------------------------------------------------------------------

static void take_step(struct queue *queue)
{
    struct dialogue *dialogue = queue->dialogue;
    unsigned kind = dialogue_below(dialogue, 200);
    catch_up(queue);
    if (kind < 22) {
        produce(queue);
    } else if (kind < 80 || queue->tickets_count == 0) {
        take(queue);
    } else if (kind < 90 &&
               dialogue->world->machines_count == 1) { // a cluster would move the group
        settle_with_full_disk(queue);
    } else if (kind < 157) {
        settle(queue);
    } else if (kind < 160) {
        restart(queue, true);
    } else if (kind < 170) {
        take_again(queue);
    } else if (kind < 173) {
        remove_finished(queue);
    } else if (kind < 178 && queue->attempts_max > 0) {
        tune(queue);
    } else if (kind < 184) {
        world_pass(dialogue->world, dialogue_below(dialogue, SHORT_WAIT_MS));
        check_saved(queue);
    } else if (kind < 192) {
        show(queue);
        check_saved(queue);
    } else if (kind < 195) {
        remove_job(queue);
    } else if (kind < 199) {
        reset(queue);
    } else {
        restart(queue, false);
    }
}

void dialogue_about_queue(struct dialogue *dialogue)
{
    struct queue *queue = memory_new(1, sizeof *queue);
    queue->dialogue = dialogue;
    queue->has_key = dialogue_chance(dialogue, 40);
    queue->attempts_max = dialogue_chance(dialogue, 50) ? 1 + dialogue_below(dialogue, 3) : 0;
    queue->ack_wait_ms = queue->attempts_max > 0 ? LONG_WAIT_MS : SHORT_WAIT_MS;
    queue->checkpoint_every = 2 + dialogue_below(dialogue, 12);
    queue->checkpoint_after_ms = 50 + dialogue_below(dialogue, 950);
    queue->retry_delay_ms = queue->checkpoint_after_ms % 2 == 0 ? RETRY_DEFAULT_MS : 0;
    produce(queue);
    create(queue);
    produce(queue);
    produce(queue);
    for (unsigned step = 0; step < DIALOGUE_STEPS && dialogue_goes_on(dialogue); step++) {
        take_step(queue);
    }
    if (dialogue->world->machines_count > 1) {
        change_on_both_sides(dialogue);
    }
    free(queue);
}
