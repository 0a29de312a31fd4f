// The other addresses are asked by scouts: clients of their own, which only ping. So the client
// keeps its connection while the other nodes are down, and it leaves only for a node that has just
// said that it reaches more members. A program waits for a single descriptor, so a timer turns the
// scouts.

#include "client/blocking/watch.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/blocking/driver.h"
#include "client/weir_state.h"

enum { ASK_EVERY_MS = 3000, SCOUTS_TURN_MS = 10 };

#define REACHES_MAJORITY UINT32_MAX

static uint32_t rank_of(struct reach reach)
{
    return reach.members == 0 ? REACHES_MAJORITY : reach.reached;
}

static void end_scouts(struct watch *watch)
{
    while (watch->scouts_count > 0) {
        weir_free(watch->scouts[--watch->scouts_count].weir);
    }
}

struct watch *watch_new(int (*turn)(struct weir *weir))
{
    struct watch *watch = malloc(sizeof *watch);
    if (watch) {
        *watch = (struct watch){.turn = turn, .ask_at = INSTANT_NEVER};
    }
    return watch;
}

void watch_reset(struct weir *weir)
{
    struct watch *watch = weir->watch;
    if (watch) {
        end_scouts(watch);
        watch->better.rank = 0;
        watch->is_asking = false;
        watch->answers_count = 0;
        watch->ask_at = weir->watch_at = INSTANT_NEVER;
    }
}

bool weir_is_cut_off(const struct weir *weir, struct weir_reason *reason)
{
    struct reach reach = {0};
    if (weir->connection) {
        core_reach(weir->connection->core, &reach);
    }
    if (reach.members > 0 && reason) {
        if (reach.reached == 0) {
            snprintf(reason->text, sizeof reason->text, "%.100s is not ready", weir_address(weir));
        } else {
            snprintf(reason->text, sizeof reason->text, "%.100s reaches only %u of %u members",
                     weir_address(weir), reach.reached, reach.members);
        }
    }
    return reach.members > 0;
}

// --- Scouts ------------------------------------------------------------------------------------

// Without memory, the address is left out of this round.
static void add_scout(struct watch *watch, const struct weir *weir, uint32_t index)
{
    const char *address = weir->roster.addresses[index];
    const struct weir_options options = {
        .size = sizeof options,
        .addresses = &address,
        .addresses_count = 1,
        .name = weir->name,
        .connect_timeout_ms = weir->connect_timeout_ms,
        .reconnect = WEIR_RECONNECT_NEVER,
    };
    struct weir *scout;
    if (weir_new(&options, weir->now.ns, &scout, NULL) != 0) {
        return;
    }
    scout->cluster = weir->cluster;
    scout->driver = driver_new_like(weir->driver);
    scout->driver_free = driver_free;
    if (!scout->driver || buffer_append(&scout->token, buffer_bytes(&weir->token)) != 0) {
        weir_free(scout);
        return;
    }
    watch->scouts[watch->scouts_count++] = (struct scout){.weir = scout, .address = index};
}

static void begin_scouts(struct watch *watch, const struct weir *weir)
{
    assert(watch->scouts_count == 0);
    const struct roster *roster = &weir->roster;
    watch->better.rank = 0;
    watch->scouts_until = instant_add(weir->now, duration_ms(weir->connect_timeout_ms));
    for (uint32_t i = 1; i < roster->count; i++) {
        uint32_t index = (roster->at + i) % roster->count;
        if (!roster->is_useless[index]) {
            add_scout(watch, weir, index);
        }
    }
}

// Returns whether the scout is done.
static bool turn_scout(struct watch *watch, struct scout *scout, uint32_t own_rank)
{
    (void)watch->turn(scout->weir);
    if (!weir_is_serving(scout->weir)) {
        return scout->weir->err != 0;
    }
    struct core *core = scout->weir->connection->core;
    if (!scout->has_asked) {
        scout->has_asked = true;
        return core_ask_reach(core) != 0;
    }
    struct reach reach;
    weir_pump(scout->weir);
    if (core_reach(core, &reach) == 0) {
        return false;
    }
    struct better_node *better = &watch->better;
    struct bytes held = core_held(core);
    if (rank_of(reach) > own_rank && rank_of(reach) > better->rank) {
        version_vector_deinit(&better->held);
        bool is_read = held.length == 0 || version_vector_decode(&held, &better->held) == 0;
        better->address = scout->address;
        better->rank = is_read ? rank_of(reach) : 0;
    }
    return true;
}

static void turn_scouts(struct watch *watch, uint32_t own_rank, struct instant now)
{
    for (uint32_t i = watch->scouts_count; i-- > 0;) {
        if (turn_scout(watch, &watch->scouts[i], own_rank)) {
            weir_free(watch->scouts[i].weir);
            watch->scouts[i] = watch->scouts[--watch->scouts_count];
        }
    }
    if (watch->better.rank == REACHES_MAJORITY || instant_reached(watch->scouts_until, now)) {
        end_scouts(watch);
    }
}

// --- Moving ------------------------------------------------------------------------------------

// A read with an end would wait at another node for the events that only this one has.
static bool only_follows(const struct weir *weir)
{
    LIST_FOR_EACH((struct list_node *)&weir->standings, node)
    {
        const struct standing *standing = container_of(node, struct standing, node);
        if (!standing->attachment && standing->request.end != END_NEVER) {
            return false;
        }
    }
    return weir->standings_count > 0;
}

// Whether a node with the events `held` could go on with it now. That node must know the jobs that
// are running, or it would refuse their acknowledgements, and they would run again later.
static bool may_move(struct standing *standing, const struct version_vector *held)
{
    const struct attachment *attachment = standing->attachment;
    const struct version_vector *end;
    if (!standing->core) {
        return true;
    }
    if (attachment) {
        return handed_are_covered(&attachment->handed, held) &&
               acks_are_covered(&attachment->acks, held);
    }
    bool is_inside_produce =
        standing_has_safe_points(standing) && standing->delivered > standing->safe_count;
    return core_has_begun(standing->core, standing->core_id, &end) && !is_inside_produce;
}

// A subscription that was created or reset during the cut is unknown to the other nodes.
static bool is_known(const struct attachment *attachment, const struct version_vector *held)
{
    return !attachment || version_vector_covers(held, attachment->generation);
}

// A node that is only not ready may still reach the coordinator, which would give the running jobs
// to other workers. So a worker leaves such a node only while it has no job.
static bool may_all_move(struct weir *weir, struct reach own)
{
    static const struct version_vector nothing = {0};
    const struct version_vector *held = own.reached > 0 ? &weir->watch->better.held : &nothing;
    if (weir->standings_count > 0 && !only_follows(weir)) {
        return false;
    }
    LIST_FOR_EACH(&weir->standings, node)
    {
        struct standing *standing = container_of(node, struct standing, node);
        if (!is_known(standing->attachment, &weir->watch->better.held) ||
            !may_move(standing, held)) {
            return false;
        }
    }
    return true;
}

// The program finishes its jobs at the next node. So this node gets them back as unread: otherwise
// it would count them as failed, and might park them.
static void give_jobs_back(struct weir *weir)
{
    LIST_FOR_EACH(&weir->standings, node)
    {
        const struct standing *standing = container_of(node, struct standing, node);
        if (standing->core && standing->attachment && standing->attachment->is_attached) {
            const struct request_extend leave = {.attachment = standing->core_id,
                                                 .is_leaving = true};
            (void)!core_extend(standing->core, &leave);
        }
    }
}

static void move(struct weir *weir, const struct watch *watch)
{
    struct weir_reason own;
    struct reason why;
    weir_is_cut_off(weir, &own);
    reason_set(&why, 0, "%s, and %s reaches more members", own.text,
               weir->roster.addresses[watch->better.address]);
    give_jobs_back(weir);
    weir->roster.chosen_plus_1 = watch->better.address + 1;
    weir->is_redirected = watch->is_awaited;
    weir->lost_detail = WEIR_DETAIL_CUT_OFF;
    weir_begin_leaving(weir, why.text);
}

// --- Turns -------------------------------------------------------------------------------------

static void ask_if_due(struct watch *watch, struct weir *weir)
{
    bool is_needed = watch->is_awaited || weir->standings_count > 0;
    bool is_resting = watch->ask_at.ns == INSTANT_NEVER.ns;
    if (!instant_reached(watch->ask_at, weir->now) && !(is_resting && is_needed)) {
        return;
    }
    watch->ask_at = is_needed ? instant_add(weir->now, duration_ms(ASK_EVERY_MS)) : INSTANT_NEVER;
    if (!watch->is_asking && (watch->is_awaited || only_follows(weir))) {
        struct reach ignored;
        watch->answers_count = core_reach(weir->connection->core, &ignored);
        watch->is_asking = core_ask_reach(weir->connection->core) == 0;
    }
}

bool watch_turn(struct weir *weir)
{
    struct watch *watch = weir->watch;
    assert(watch);
    if (!weir_is_serving(weir)) {
        return false;
    }
    struct reach reach;
    uint64_t answers_count = core_reach(weir->connection->core, &reach);
    bool is_news = watch->is_asking && answers_count > watch->answers_count;
    watch->is_asking &= !is_news;
    ask_if_due(watch, weir);
    if (is_news && reach.members > 0 && watch->scouts_count == 0) {
        begin_scouts(watch, weir);
    }
    if (watch->scouts_count > 0) {
        turn_scouts(watch, rank_of(reach), weir->now);
    }
    if (watch->scouts_count > 0) {
        weir->watch_at = instant_add(weir->now, duration_ms(SCOUTS_TURN_MS));
        return false;
    }
    weir->watch_at = watch->ask_at;
    bool is_wanted = watch->is_awaited || weir->standings_count > 0;
    if (is_wanted && watch->better.rank > rank_of(reach) && may_all_move(weir, reach)) {
        move(weir, watch);
        return true;
    }
    bool is_settled = watch->is_awaited && !watch->is_asking;
    watch->is_awaited &= !is_settled;
    return is_settled;
}
