// The keeper writes the removals that policies ask for. It works in rounds, and does one duty after
// the other. After each write it waits until the first loop has heard of its own removals, so that
// the next step counts without their events.
//
// Every node has a keeper and none is elected, because a full node refuses the chunks of others and
// must free itself. Keepers rarely repeat each other, because their reads hide removed events.

#include "proto/base/planted.h"
#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"
#include "storage/mqtt_use.h"

enum {
    ROUND_MS = 500,
    COUNTING_MS = 500, // a round spends no longer on counting unfinished events
    WARNING_MS = 60000,
    CATCH_UP_STALL_MS = 5000, // a round waits no longer for events that have stopped coming
    CATCH_UP_LONG_MS = 2000,  // after that, slower producers would not help
    PAUSE_MS_MIN = 100,       // a round that is later shows that the process was paused
    POSTPONE_MS_MAX = 3000,   // enough to make the links again
    POSTPONEMENTS_MAX = 2,    // of one round, so a node that is always late still does its work
};

// --- Policies ------------------------------------------------------------------------------------

// Without memory, the next turn tries again.
static void add_built_in_policies(struct retention *retention)
{
    static const char *const PATTERNS[MQTT_FOLDERS_COUNT] = {RETAINED_PREFIX "**",
                                                             SESSIONS_PREFIX "**"};
    for (size_t i = 0; i < MQTT_FOLDERS_COUNT; i++) {
        struct enforcement **folder = &retention->keeper.built_in[i];
        if (*folder || !store_has_mqtt(retention->service->node->store)) {
            continue;
        }
        const struct policy policy = {
            .glob = bytes_of_text(PATTERNS[i]), .dots = DOTS_MATCHED_BUT_LINKS, .last = 1};
        if (enforcement_new(retention, &policy, false, folder) == 0) {
            (*folder)->is_built_in = true;
            list_append(&retention->enforcements, &(*folder)->link);
        }
    }
}

static bool has_policies(const struct retention *retention)
{
    return !list_is_empty(&retention->enforcements);
}

static bool has_age_policy(const struct retention *retention)
{
    LIST_FOR_EACH(&retention->enforcements, link)
    {
        const struct policy *policy = &container_of(link, struct enforcement, link)->policy;
        if (policy->age_ms != 0 || policy->keep_ms != 0) {
            return true;
        }
    }
    return false;
}

static struct enforcement *next_enforcement(const struct retention *retention)
{
    LIST_FOR_EACH(&retention->enforcements, link)
    {
        struct enforcement *enforcement = container_of(link, struct enforcement, link);
        if (enforcement->round != retention->keeper.round &&
            !policies_is_paused(retention, enforcement)) {
            return enforcement;
        }
    }
    return NULL;
}

static void end_pass(struct retention *retention, struct enforcement *enforcement, int err)
{
    const struct bytes glob = enforcement->policy.glob;
    struct instant now = retention->service->now;
    if (err && instant_reached(enforcement->next_warning, now)) {
        enforcement->next_warning = instant_add(now, duration_ms(WARNING_MS));
        service_log(retention->service, LOG_WARNING,
                    "cannot enforce the retention policy of %.*s (%s): trying again",
                    (int)glob.length, (const char *)glob.data,
                    err == ERR_CORRUPT ? enforcement->scan.reason.text : err_text(err));
    }
    if (err || !enforcement->is_behind) {
        enforcement->judged_bytes = retention->keeper.round_bytes;
    }
    enforcement->is_behind = false;
    enforcement->round = retention->keeper.round;
}

// Policies that had no pass in this round are not enforced, because a change may be unread.
static uint64_t find_judged_bytes(const struct retention *retention)
{
    uint64_t bytes = retention->keeper.round_bytes;
    LIST_FOR_EACH(&retention->enforcements, link)
    {
        const struct enforcement *enforcement = container_of(link, struct enforcement, link);
        if (enforcement->round == retention->keeper.round && enforcement->judged_bytes < bytes) {
            bytes = enforcement->judged_bytes;
        }
    }
    return bytes;
}

static enum duty_outcome step_policies(struct retention *retention, struct event_writer *writer)
{
    struct keeper *keeper = &retention->keeper;
    if (!keeper->current || keeper->current->round == keeper->round) {
        keeper->current = policies_are_known(retention) ? next_enforcement(retention) : NULL;
    }
    if (!keeper->current) {
        return DUTY_DONE;
    }
    int result = enforcement_step(keeper->current, writer);
    if (result <= 0) {
        end_pass(retention, keeper->current, result);
    }
    return result == SCAN_WAITS ? DUTY_WAITS : DUTY_GOES_ON;
}

static void forget_policy_step(struct retention *retention)
{
    if (retention->keeper.current) {
        enforcement_reset(retention->keeper.current);
    }
}

void keeper_note_ended(struct retention *retention, const struct enforcement *enforcement)
{
    struct keeper *keeper = &retention->keeper;
    if (keeper->current != enforcement) {
        return;
    }
    keeper->current = NULL;
    if (!keeper->writer.is_writing) {
        event_writer_clear(&keeper->writer);
    }
}

// --- Duties --------------------------------------------------------------------------------------

static const struct duty {
    // While no duty is wanted, the keeper has no timer. Call keeper_wake when a duty becomes
    // wanted.
    bool (*is_wanted)(const struct retention *retention);
    bool (*needs_clock)(const struct retention *retention); // then a jump raises the alarm
    // Is called in each turn until it returns DUTY_DONE. Unless it returns DUTY_WAITS, the removals
    // that it has added to the writer are stored before the next step.
    enum duty_outcome (*step)(struct retention *retention, struct event_writer *writer);
    void (*write_failed)(struct retention *retention); // the last step's removals may be lost
    bool counts_unfinished; // subscriptions should not lose events to it (unfinished.c)
} DUTIES[] = {
    {has_policies, has_age_policy, step_policies, forget_policy_step, true},
    {expiry_is_wanted, expiry_is_wanted, expiry_step, expiry_end_pass, false},
};

enum { DUTIES_COUNT = sizeof DUTIES / sizeof *DUTIES };

static bool is_wanted(const struct retention *retention)
{
    for (size_t i = 0; i < DUTIES_COUNT; i++) {
        if (DUTIES[i].is_wanted(retention)) {
            return true;
        }
    }
    return false;
}

bool keeper_needs_clock(const struct retention *retention)
{
    for (size_t i = 0; i < DUTIES_COUNT; i++) {
        if (DUTIES[i].needs_clock(retention)) {
            return true;
        }
    }
    return false;
}

// --- Rounds --------------------------------------------------------------------------------------

// The members spread their rounds over the wall clock, so that each sees the others' removals.
static void end_round(struct retention *retention)
{
    const struct service *service = retention->service;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(retention->replica, links);
    uint64_t rank = 0;
    for (uint32_t i = 0; i < count; i++) {
        rank += links[i].actor < node_actor(service->node);
    }
    uint64_t phase_ms = service->env.wall_ms(service->env.context) + rank * ROUND_MS / (count + 1);
    retention->keeper.stage = KEEPER_RESTING;
    retention->keeper.due =
        instant_add(service->now, duration_ms(ROUND_MS - (int64_t)(phase_ms % ROUND_MS)));
}

static void drop_count(struct keeper *keeper)
{
    unfinished_free(keeper->unfinished);
    keeper->unfinished = NULL;
}

static void abandon_round(struct retention *retention)
{
    drop_count(&retention->keeper);
    event_writer_clear(&retention->keeper.writer);
    DUTIES[retention->keeper.writing_duty].write_failed(retention);
    pacer_note_judged(retention, retention->keeper.round_bytes);
    end_round(retention);
}

static void removals_written(struct event_writer *writer, int err)
{
    struct retention *retention = container_of(writer, struct retention, keeper.writer);
    if (err && err != retention->keeper.write_error && !retention->is_over) {
        service_log(retention->service, LOG_WARNING,
                    "cannot store the removals of retention (%s): trying again", err_text(err));
    }
    retention->keeper.write_error = err;
    if (err) {
        abandon_round(retention);
    } else if (retention->keeper.unfinished && !retention->is_over) {
        unfinished_report(retention->keeper.unfinished);
    }
    drop_count(&retention->keeper);
}

// Submits the writer once the unfinished events are counted. Its policy may have ended meanwhile.
static void submit_removals(struct retention *retention)
{
    struct keeper *keeper = &retention->keeper;
    struct reason ignored;
    keeper->is_counting = keeper->unfinished && !unfinished_step(keeper->unfinished);
    if (keeper->is_counting) {
        return;
    }
    keeper->counting_left.ns = keeper->counting_end.ns - retention->service->now.ns;
    if (keeper->writer.count == 0 || retention_check_removal(retention, &ignored) ||
        (keeper->current && !done_limit_confirm(keeper->current))) {
        abandon_round(retention);
    } else {
        event_writer_submit(&keeper->writer, retention->service);
    }
}

static void step_duties(struct retention *retention)
{
    struct keeper *keeper = &retention->keeper;
    if (keeper->is_counting) {
        submit_removals(retention);
        return;
    }
    while (keeper->duty < DUTIES_COUNT) {
        const struct duty *duty = &DUTIES[keeper->duty];
        enum duty_outcome outcome = duty->step(retention, &keeper->writer);
        if (outcome == DUTY_WAITS) {
            return;
        }
        keeper->writing_duty = keeper->duty;
        keeper->duty += outcome == DUTY_DONE;
        if (keeper->writer.count == 0) {
            continue;
        }
        keeper->counting_end = instant_add(retention->service->now, keeper->counting_left);
        if (duty->counts_unfinished && keeper->current && !keeper->current->is_built_in) {
            keeper->unfinished = unfinished_new(retention, buffer_bytes(&keeper->writer.events),
                                                &keeper->current->removed, keeper->counting_end);
        }
        submit_removals(retention);
        return;
    }
    pacer_note_judged(retention, find_judged_bytes(retention));
    end_round(retention);
}

// Sets `awaited` to the events of the linked members. Returns false if a member has not told them.
static bool find_awaited(struct retention *retention)
{
    struct version_vector *awaited = &retention->keeper.awaited;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(retention->replica, links);
    if (version_vector_copy(awaited, store_port_vector(retention->service->port))) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!links[i].held || version_vector_merge(awaited, links[i].held)) {
            return false;
        }
    }
    return true;
}

// Returns the sum of the counters by which this node is behind `awaited`.
static uint64_t find_lag(const struct retention *retention)
{
    const struct version_vector *awaited = &retention->keeper.awaited;
    uint64_t lag = 0;
    for (uint32_t i = 0; i < awaited->count; i++) {
        const struct version_entry *entry = &awaited->entries[i];
        uint64_t limit = replica_takes_up_to(retention->replica, entry->actor);
        uint64_t last = entry->counter < limit ? entry->counter : limit;
        uint64_t heard = version_vector_get(retention->heard, entry->actor);
        lag += last > heard ? last - heard : 0;
    }
    return lag;
}

// A member that was away may hold a policy that was deleted or relaxed meanwhile. So a round first
// waits for the events of the linked members, unless a full disk keeps them out.
static void begin_round(struct retention *retention)
{
    struct keeper *keeper = &retention->keeper;
    struct node *node = retention->service->node;
    struct reason ignored;
    bool is_full = store_refusal(node->store, NULL) == ERR_FULL;
    end_round(retention);
    keeper->began = retention->service->now;
    keeper->round_bytes = pacer_written_bytes(retention);
    if (retention_check_removal(retention, &ignored) || !find_awaited(retention) ||
        (is_full && IS_PLANTED(PLANTED_FULL_NODE_WAITS)) ||
        (!is_full && atomic_load(&node->view.may_lack_tokens))) {
        pacer_note_judged(retention, keeper->round_bytes);
        return;
    }
    keeper->stage = is_full ? KEEPER_WORKING : KEEPER_CATCHING_UP;
    keeper->lag = UINT64_MAX;
    keeper->round++;
    keeper->counting_left = duration_ms(COUNTING_MS);
    keeper->duty = 0;
}

// After a pause, this node has not heard yet which removals the other members have written. If it
// removed the same events again, readers that began meanwhile would be told of a loss.
static void begin_or_postpone_round(struct retention *retention)
{
    struct keeper *keeper = &retention->keeper;
    struct instant now = retention->service->now;
    int64_t late_ms = (now.ns - keeper->due.ns) / 1000000;
    if (late_ms <= PAUSE_MS_MIN || keeper->postponements == POSTPONEMENTS_MAX ||
        replica_members_count(retention->replica) == 1) {
        keeper->postponements = 0;
        begin_round(retention);
        return;
    }
    int64_t wait_ms = ROUND_MS + (late_ms < POSTPONE_MS_MAX ? late_ms : POSTPONE_MS_MAX);
    keeper->due = instant_add(now, duration_ms(wait_ms));
    keeper->postponements++;
}

static void catch_up(struct retention *retention)
{
    struct keeper *keeper = &retention->keeper;
    struct instant now = retention->service->now;
    uint64_t lag = find_lag(retention);
    if (lag < keeper->lag) {
        keeper->lag = lag;
        keeper->due = instant_add(now, node_timeout(retention->service->node, CATCH_UP_STALL_MS));
    }
    keeper->round_bytes = pacer_written_bytes(retention);
    if (instant_reached(instant_add(keeper->began, duration_ms(CATCH_UP_LONG_MS)), now)) {
        pacer_note_judged(retention, keeper->round_bytes);
    }
    if (lag == 0 || instant_reached(keeper->due, now)) {
        keeper->stage = KEEPER_WORKING;
    }
}

void keeper_turn(struct retention *retention)
{
    struct keeper *keeper = &retention->keeper;
    struct service *service = retention->service;
    add_built_in_policies(retention);
    if (retention->is_over || (keeper->stage == KEEPER_RESTING && !is_wanted(retention))) {
        keeper->is_scheduled = false;
        keeper->postponements = 0;
        timer_clear(&service->timers, &keeper->timer);
        return;
    }
    if (!keeper->is_scheduled) {
        keeper->is_scheduled = true;
        end_round(retention);
    }
    if (keeper->stage == KEEPER_RESTING && instant_reached(keeper->due, service->now)) {
        begin_or_postpone_round(retention);
    }
    if (keeper->stage == KEEPER_CATCHING_UP) {
        catch_up(retention);
    }
    if (keeper->stage == KEEPER_WORKING && !keeper->writer.is_writing &&
        version_vector_covers(retention->heard, keeper->writer.last)) {
        step_duties(retention);
    }
    if (keeper->stage != KEEPER_WORKING &&
        timer_set(&service->timers, &keeper->timer, keeper->due)) {
        service_wake(service);
    }
}

void keeper_wake(struct retention *retention, bool is_urgent)
{
    struct keeper *keeper = &retention->keeper;
    if (keeper->stage != KEEPER_RESTING) {
        return;
    }
    if (is_urgent) {
        keeper->due = retention->service->now;
        keeper->is_scheduled = true;
    }
    service_wake(retention->service);
}

static void timer_expired(struct timer *timer)
{
    service_wake(container_of(timer, struct retention, keeper.timer)->service);
}

void keeper_init(struct retention *retention)
{
    retention->keeper = (struct keeper){.writer = {.done = removals_written, .is_patient = true},
                                        .timer.expired = timer_expired};
}

void keeper_deinit(struct retention *retention)
{
    timer_clear(&retention->service->timers, &retention->keeper.timer);
    for (size_t i = 0; i < MQTT_FOLDERS_COUNT; i++) {
        enforcement_free(retention->keeper.built_in[i]);
    }
    expiry_end_pass(retention);
    drop_count(&retention->keeper);
    event_writer_deinit(&retention->keeper.writer);
    version_vector_deinit(&retention->keeper.awaited);
}
