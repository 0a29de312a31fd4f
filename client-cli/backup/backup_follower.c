// A run looks for the work of rivals, connects to a node, adds a point, and disconnects: a node
// keeps the stubs of removed events while a connection that has fetched chunks is open. For the
// same reason the bucket does not wait out an outage; the run fails, and the next one starts from
// the last object that the store has.
//
// While a new generation is being filled, each run first adds a point to the old one, and then
// works on the new one until the next run is due. A restore takes the new one from its first point
// on, so it waits for a node that has all events of the old one.
//
// A follower that loses a put goes on from the winner's object, and stands by for as long as new
// objects appear. So neither a manual run nor the late put of a killed process stops it.

#include <inttypes.h>

#include "client-cli/backup/backup_follower_state.h"
#include "client-cli/backup/backup_takeover.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/confirm.h"
#include "client-cli/common/option_values.h"

#define OBJECT_BYTES (8 * MIB) // about, unless one produce is larger

enum {
    IDLE_MS = 10 * 60 * 1000, // between points without new events
    KEEP_PAUSE_MS = 1000,     // before --keep is compared once more after a rival
    REVIEW_MS = 3600 * 1000,  // between checks that all objects still exist
    LONG_PAUSE_MS = 60 * 1000,
};

// For when a rival may be at work, which can change the record of --keep.
static void compare_keep_soon(struct follower *follower)
{
    follower->keep_at = clock_now();
    follower->keep_pause_ms = KEEP_PAUSE_MS;
}

static bool is_open(const struct backup_chain *chain)
{
    return chain->head.generation != 0;
}

static struct backup_chain *newest_chain(struct follower *follower)
{
    return is_open(&follower->next) ? &follower->next : &follower->current;
}

static int store_failed(struct follower *follower, int err, const struct reason *reason)
{
    // If the store has never answered, its address is probably wrong.
    follower->ending = err == ERR_CONNECT && follower->bucket ? ENDING_PLAIN : ENDING_REFUSED;
    return bucket_failed(follower->cli, err, reason);
}

// --- Generations -------------------------------------------------------------------------------

static void begin_generation(struct follower *follower, const char *why)
{
    uint64_t generation = newest_chain(follower)->head.generation + 1;
    cli_remark(follower->cli, "beginning generation %" PRIu64 ": %s", generation, why);
    backup_chain_deinit(&follower->next);
    backup_chain_init(&follower->next, follower->bucket, generation);
    follower->added = (struct backup_summary){0};
    follower->shortage = SHORTAGE_NONE;
}

static void switch_to_next(struct follower *follower)
{
    backup_chain_deinit(&follower->current);
    follower->current = follower->next;
    follower->next = (struct backup_chain){0};
    follower->pruner.due_ms = 0;
}

// Gives up a generation that cannot be continued.
static void abandon_chain(struct follower *follower, const struct backup_chain *chain)
{
    bool is_current = chain == &follower->current;
    if (chain == newest_chain(follower)) {
        begin_generation(follower, "the last one cannot be continued");
    }
    if (is_current) {
        switch_to_next(follower);
    }
}

static int abandon_if_damaged(struct follower *follower, const struct backup_chain *chain, int err,
                              const struct reason *reason)
{
    if (err != ERR_CORRUPT) {
        return err;
    }
    cli_say("%s. The later points of its generation cannot be restored", reason->text);
    abandon_chain(follower, chain);
    return 0;
}

// Opens the newest generation, and the one that it is to replace if it has no point yet.
static int open_chains(struct follower *follower, const struct backup_generations *generations,
                       struct reason *reason)
{
    size_t count = generations->count;
    struct backup_chain *current = &follower->current;
    backup_chain_init(current, follower->bucket, count ? generations->numbers[count - 1] : 1);
    int err = backup_chain_catch_up(current, reason);
    if (err == ERR_CORRUPT) {
        err = abandon_if_damaged(follower, current, err, reason);
        return err ? err
                   : backup_owner_find(follower->bucket, generations, &follower->owner, reason);
    }
    if (err || current->head.first_ms != 0 || count < 2) {
        return err;
    }
    follower->next = *current;
    for (size_t i = count - 1; !err && i > 0; i--) {
        backup_chain_init(current, follower->bucket, generations->numbers[i - 1]);
        err = backup_chain_catch_up(current, reason);
        if (!err && current->head.first_ms != 0) {
            return 0;
        }
        backup_chain_deinit(current);
    }
    switch_to_next(follower);
    return err == ERR_CORRUPT ? 0 : err;
}

static void close_chains(struct follower *follower)
{
    backup_chain_deinit(&follower->current);
    backup_chain_deinit(&follower->next);
}

static int read_location(struct follower *follower, struct reason *reason)
{
    struct backup_generations generations = {0};
    const char *location = bucket_location(follower->bucket);
    close_chains(follower);
    int err = backup_generations_list(follower->bucket, &generations, reason);
    if (!err && generations.has_files) {
        err = reason_set(reason, ERR_FOREIGN,
                         "%s has a backup without points, which cannot follow or be renewed: name "
                         "a new or empty location",
                         location);
    } else if (!err && generations.count == 0 && follower->plan->takes_over) {
        err = reason_set(reason, ERR_NOT_FOUND, "%s has no backup to take over: check the name",
                         location);
    } else if (!err && generations.count == 0 && generations.has_others) {
        err =
            reason_set(reason, ERR_FOREIGN,
                       "%s is not empty and has no backup: name a new or empty location", location);
    }
    err = err ? err : open_chains(follower, &generations, reason);
    if (!err && generations.count == 0 && follower->pruner.keep.origin == BACKUP_KEEP_RECORDED) {
        follower->pruner.keep.origin = BACKUP_KEEP_DEFAULT;
    }
    if (follower->renew_up_to == 0 && generations.count > 0 && follower->looked_ms == 0) {
        follower->renew_up_to = generations.numbers[generations.count - 1];
    }
    backup_generations_deinit(&generations);
    follower->pruner.due_ms = 0;
    compare_keep_soon(follower);
    follower->review_at = instant_add(clock_now(), duration_ms(REVIEW_MS));
    if (err) {
        close_chains(follower);
    }
    return err;
}

// Returns 0 if a later generation exists, BUCKET_MISSING or an error. A held generation can outlast
// its successor, so only a listing is certain; but it costs more.
static int find_later(struct bucket *bucket, uint64_t generation, bool lists, struct reason *reason)
{
    if (!lists) {
        return backup_object_probe(bucket, generation + 1, 1, reason);
    }
    struct backup_generations all = {0};
    int outcome = backup_generations_list(bucket, &all, reason);
    if (outcome == 0 && (all.count == 0 || all.numbers[all.count - 1] <= generation)) {
        outcome = BUCKET_MISSING;
    }
    backup_generations_deinit(&all);
    return outcome;
}

// Whether a rival has begun a newer generation, or objects were deleted. After a long pause both
// may have happened, and a put would then succeed where nobody can restore it.
static int is_outdated(struct follower *follower, bool *is_outdated_out, struct reason *reason)
{
    uint64_t pause_ms = moment_now_ms() - follower->looked_ms;
    *is_outdated_out = true;
    if (!is_open(&follower->current) || pause_ms > REVIEW_MS) {
        return 0;
    }
    const struct backup_chain *newest = newest_chain(follower);
    bool reviews = instant_reached(follower->review_at, clock_now());
    bool was_away = pause_ms > LONG_PAUSE_MS || pause_ms > 2 * follower->plan->every_ms;
    int outcome =
        find_later(follower->bucket, newest->head.generation, reviews || was_away, reason);
    if (outcome != BUCKET_MISSING) {
        return outcome;
    }
    int err = backup_chain_check(newest, reviews, reason);
    if (err == ERR_CORRUPT) {
        cli_say("%s: something has deleted objects of this backup, and the points that need them "
                "are lost",
                reason->text);
        close_chains(follower);
        bucket_close(follower->bucket); // a directory may have been deleted too
        follower->bucket = NULL;
    } else if (!err && newest != &follower->current) {
        err = backup_chain_check(&follower->current, reviews, reason); // a rival may delete it
    }
    if (!err && reviews) {
        follower->review_at = instant_add(clock_now(), duration_ms(REVIEW_MS));
    }
    *is_outdated_out = err != 0;
    return err == ERR_CORRUPT ? 0 : err;
}

// Whether to leave the chain to another process, which has added objects since the last run.
static bool has_rival(const struct follower *follower, const struct backup_chain *chain)
{
    return chain->may_lag && follower->has_met_rival;
}

// Sets ENDING_RIVAL if the current chain has one. A single run that renews adds only to the next.
static int catch_up(struct follower *follower, struct backup_chain *chain, struct reason *reason)
{
    uint64_t before = chain->head.number;
    if (!chain->may_lag) {
        return 0;
    }
    int err = backup_chain_catch_up(chain, reason);
    if (err) {
        return abandon_if_damaged(follower, chain, err, reason);
    }
    chain->may_lag = chain->head.number != before;
    if (chain == &follower->current && has_rival(follower, chain)) {
        follower->ending = ENDING_RIVAL;
    }
    return 0;
}

// Comes before the first put, because a full store makes the pruner run.
static int confirm_keep(struct follower *follower)
{
    struct reason reason = {0};
    bool deletes_now;
    if (follower->pruner.keep.origin != BACKUP_KEEP_GIVEN || follower->is_keep_confirmed) {
        return 0;
    }
    int err = backup_pruner_announce(&follower->pruner, follower->bucket, &deletes_now, &reason);
    if (err) {
        return store_failed(follower, err, &reason);
    }
    bool asks = deletes_now && confirm_can_ask();
    int status = asks ? confirm(follower->cli, "shorten it?", follower->plan->is_sure) : 0;
    if (status != 0) {
        follower->ending = ENDING_REFUSED;
    }
    follower->is_keep_confirmed = status == 0;
    return status;
}

// Brings the chains up to what the store has. Returns 0 or the exit status.
static int prepare_chains(struct follower *follower)
{
    const struct backup_plan *plan = follower->plan;
    struct reason reason = {0};
    uint64_t now_ms = moment_now_ms();
    bool must_read = false;
    int err = is_outdated(follower, &must_read, &reason);
    if (!err && !follower->bucket) {
        struct bucket_options options = plan->bucket;
        options.reporter = backup_bookmark_reporter(follower->bookmark);
        err = bucket_open(follower->cli, plan->location, &options, &follower->bucket, &reason);
    }
    if (!err && must_read) {
        err = read_location(follower, &reason);
    }
    err = err ? err : catch_up(follower, &follower->current, &reason);
    err = err ? err : catch_up(follower, &follower->next, &reason);
    if (err) {
        return store_failed(follower, err, &reason);
    }
    const struct backup_chain *next = &follower->next;
    bool is_takeover = next->head.number > 0 &&
                       !uuid_equal(&next->saved.cluster, &follower->current.saved.cluster);
    if (next->head.first_ms != 0 || is_takeover) {
        switch_to_next(follower);
    }
    follower->looked_ms = now_ms;
    return confirm_keep(follower);
}

static void renew_if_due(struct follower *follower)
{
    const struct backup_head *head = &follower->current.head;
    uint64_t renew_ms = follower->plan->renew_ms;
    if (is_open(&follower->next) || head->number == 0) {
        return;
    }
    if (renew_ms == 0 && head->generation <= follower->renew_up_to) {
        begin_generation(follower, "--renew now");
    } else if (renew_ms > 0 && head->first_ms != 0 &&
               moment_now_ms() >= head->first_ms + renew_ms) {
        begin_generation(follower, "the last one has reached the age of --renew");
    } else if (backup_head_is_bloated(head, follower->log_bytes)) {
        begin_generation(follower, "most events in the last one have been removed");
    }
}

// --- The node ----------------------------------------------------------------------------------

static bool has_new_owner(const struct follower *follower)
{
    return follower->current.head.number > 0 && !uuid_is_zero(&follower->served) &&
           !uuid_equal(&follower->served, &follower->current.saved.cluster);
}

// The caller frees *weir_out in any case. A node that answers may belong to the new owner.
static int connect_node(struct follower *follower, struct weir **weir_out)
{
    int status = backup_node_connect(&follower->node, !follower->has_begun, weir_out);
    if (status != 0 && has_new_owner(follower)) {
        return backup_takeover_yield(follower, &follower->current.saved.cluster);
    }
    if (status != 0 && follower->node.failure != BACKUP_NODE_UNAVAILABLE) {
        follower->ending =
            follower->node.failure == BACKUP_NODE_GONE ? ENDING_LOST : ENDING_REFUSED;
    }
    return status;
}

// Stops at a generation that is ahead of the node. --reset gives the generation up instead.
static int stop_or_reset(struct follower *follower, const struct backup_chain *chain,
                         const char *cause)
{
    const struct backup_plan *plan = follower->plan;
    uint64_t generation = chain->head.generation;
    struct reason reason = {0};
    follower->ending = ENDING_REFUSED;
    if (!plan->resets) {
        cli_say("%s is ahead of this node: %s. " BACKUP_AHEAD_CAUSES ". Give each clone a location "
                "of its own, or begin a new generation from this node with `weir backup --reset'",
                plan->location, cause);
        int err = backup_stop_mark(follower->bucket, &reason);
        return err ? bucket_failed(follower->cli, err, &reason) : STATUS_FAILURE;
    }
    cli_say("generation %" PRIu64 " has events that this node lacks. If you need them, restore it "
            "with --until %s before --keep deletes it",
            generation, backup_time(chain->head.time_ms).text);
    int status = confirm(follower->cli, "replace that generation?", plan->is_sure);
    if (status != 0) {
        return status;
    }
    backup_stop_clear(follower->bucket);
    abandon_chain(follower, chain);
    follower->ending = ENDING_AGAIN;
    return STATUS_FAILURE;
}

// For a node that differs from the generation. After a stop, that no longer passes for a restore.
static int check_earlier_stop(struct follower *follower, const struct backup_chain *chain)
{
    struct reason reason = {0};
    int outcome = backup_stop_find(follower->bucket, &reason);
    if (outcome != 0) {
        return outcome == BUCKET_MISSING ? 0 : store_failed(follower, outcome, &reason);
    }
    return stop_or_reset(follower, chain, "a run was stopped for that, and no reset has followed");
}

// A node that only lags can still add the events of the other actors.
static int check_position(struct follower *follower, const struct backup_chain *chain,
                          struct weir *weir, const struct backup_source *source)
{
    struct position_finding finding;
    int status = backup_position_check(&chain->saved, source, follower->cli, weir, &finding);
    if (status != 0) {
        return status;
    }
    bool lags = finding.verdict == POSITION_NODE_LAGS;
    if (finding.verdict == POSITION_AHEAD || (lags && follower->plan->resets)) {
        return stop_or_reset(follower, chain, finding.cause.text);
    }
    if (chain == &follower->current && follower->ending != ENDING_RIVAL) {
        if (follower->plan->follows && finding.actor != follower->position.actor) {
            (void)backup_position_status(&finding);
        }
        follower->position = finding;
    }
    follower->node.first_address += lags; // the actor's own node can tell
    bool differs = !lags && backup_position_exceeds(&chain->saved, source);
    return differs ? check_earlier_stop(follower, chain) : 0;
}

static bool may_lack_events(const struct follower *follower)
{
    return follower->node.freshness.report.problems > 0 ||
           follower->position.verdict != POSITION_REACHED;
}

// --- Adding a point ----------------------------------------------------------------------------

struct filling {
    struct follower *follower;
    struct backup_chain *chain;
};

static int record_keep(struct follower *follower)
{
    struct reason reason = {0};
    if (!instant_reached(follower->keep_at, clock_now())) {
        return 0;
    }
    int err = backup_keep_save(&follower->pruner.keep, follower->cli, follower->bucket, &reason);
    if (err) {
        follower->may_be_full = true;
        return store_failed(follower, err, &reason);
    }
    // A rival records its --keep only after its point, so one comparison may come too early.
    int64_t pause_ms = follower->keep_pause_ms > 0 ? follower->keep_pause_ms : REVIEW_MS;
    follower->keep_pause_ms = 2 * pause_ms < REVIEW_MS ? 2 * pause_ms : 0;
    follower->keep_at = instant_add(clock_now(), duration_ms(pause_ms));
    follower->pruner.due_ms = 0; // another run may have shortened it
    return 0;
}

static int commit_object(struct follower *follower, struct backup_chain *chain,
                         enum backup_mark mark)
{
    struct reason reason = {0};
    uint64_t events = chain->pending_events;
    uint64_t bytes = chain->pending.length;
    follower->next.previous_ms = follower->current.head.time_ms;
    int outcome = backup_chain_commit(chain, mark, follower->log_bytes, &reason);
    if (outcome == BUCKET_EXISTS) {
        follower->ending = follower->plan->follows ? ENDING_RIVAL : ENDING_AGAIN;
        compare_keep_soon(follower);
        return STATUS_FAILURE;
    }
    if (outcome != 0) {
        follower->may_be_full = true;
        return store_failed(follower, outcome, &reason);
    }
    if (chain == newest_chain(follower)) {
        follower->added.events += events;
        follower->added.new_bytes += bytes;
    }
    return record_keep(follower);
}

static int commit_unfinished(struct backup_fetch *fetch)
{
    const struct filling *filling = fetch->context;
    return commit_object(filling->follower, filling->chain, BACKUP_UNFINISHED);
}

static int append_chunks(struct backup_fetch *fetch, struct bytes chunks, uint64_t events)
{
    const struct filling *filling = fetch->context;
    struct follower *follower = filling->follower;
    struct backup_chain *chain = filling->chain;
    if (buffer_append(&chain->pending, chunks) != 0) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    chain->pending_events += events;
    if (chain->pending.length < OBJECT_BYTES) {
        return 0;
    }
    int status = backup_fetch_save(fetch, commit_unfinished);
    if (status == 0 && chain == &follower->next &&
        instant_reached(follower->next_run, clock_now())) {
        follower->ending = ENDING_AGAIN; // the old generation is due
        return STATUS_FAILURE;
    }
    return status;
}

// A new generation helps only if the node differs from the backup, and not from itself. Returns
// an exit status that replaces that of the fetch, or 0.
static int meet_obstacle(struct follower *follower, const struct backup_chain *chain,
                         const struct backup_fetch *fetch)
{
    bool is_repeated = chain->head.first_ms == 0 && fetch->broken.actor == follower->broken.actor &&
                       fetch->broken.last == follower->broken.last;
    if (fetch->obstacle == BACKUP_NODE_LOST) {
        follower->ending = ENDING_LOST;
    } else if (fetch->obstacle == BACKUP_NODE_DIFFERS && chain->head.number > 0 &&
               !fetch->has_continued && !is_repeated) {
        int status = check_earlier_stop(follower, chain);
        if (status != 0) {
            return status;
        }
        cli_say("generation %" PRIu64 " ends with event %" PRIu64 ".%u, and this node does not "
                "continue from there: it was restored or repaired. That generation may have events "
                "that no node has: restore it with --until %s before --keep deletes it",
                chain->head.generation, fetch->broken.last, fetch->broken.actor,
                backup_time(chain->head.time_ms).text);
        follower->broken = fetch->broken;
        abandon_chain(follower, chain);
        follower->ending = ENDING_AGAIN;
    } else if (fetch->obstacle == BACKUP_NODE_DIFFERS) {
        cli_say("the events of actor %u on this node do not continue after %" PRIu64
                ": see `weir cluster status', or use another node",
                fetch->broken.actor, fetch->broken.last);
    }
    return 0;
}

static int check_cluster(struct follower *follower, const struct backup_chain *chain,
                         const struct backup_source *source)
{
    struct backup_list *owner = &follower->owner;
    if (chain->head.number > 0) {
        owner->cluster = chain->saved.cluster;
        memcpy(owner->cluster_name, chain->saved.cluster_name, sizeof owner->cluster_name);
    }
    if (uuid_is_zero(&owner->cluster) || uuid_equal(&owner->cluster, &source->cluster)) {
        follower->served = source->cluster;
        return 0;
    }
    int status = backup_takeover_meet(follower, newest_chain(follower), source);
    if (follower->ending == ENDING_AGAIN) {
        close_chains(follower);
    }
    return status;
}

// Ends a fetch with a point, unless the last one is recent and nothing is new.
static int commit_point(struct follower *follower, struct backup_chain *chain, bool is_partial)
{
    const struct backup_head *head = &chain->head;
    bool is_current = !is_partial && !may_lack_events(follower);
    bool is_same = chain->pending.length == 0 && head->point != 0 && head->point == head->number &&
                   head->is_partial == is_partial &&
                   (!is_current || head->current_ms == head->point_ms);
    if (is_same && follower->plan->follows && (follower->has_begun || is_partial) &&
        moment_now_ms() - head->point_ms < IDLE_MS) {
        return 0;
    }
    enum backup_mark mark = is_partial   ? BACKUP_PARTIAL_POINT
                            : is_current ? BACKUP_CURRENT_POINT
                                         : BACKUP_POINT;
    if (is_partial && chain == &follower->next) {
        if (chain->pending.length == 0) {
            return 0;
        }
        mark = BACKUP_UNFINISHED; // a restore must prefer the old generation, which lacks nothing
    }
    int status = commit_object(follower, chain, mark);
    if (status == 0 && mark != BACKUP_UNFINISHED) {
        cli_say_verbose(follower->cli, "point %s at %s",
                        backup_key(head->generation, head->number).text,
                        backup_time(head->time_ms).text);
    }
    return status;
}

static int fetch_point(struct follower *follower, struct backup_chain *chain, struct weir *weir,
                       const struct backup_source *source)
{
    struct filling filling = {.follower = follower, .chain = chain};
    struct backup_fetch fetch = {.cli = follower->cli,
                                 .weir = weir,
                                 .list = &chain->list,
                                 .append = append_chunks,
                                 .context = &filling};
    bool is_partial = false;
    if (backup_chain_rewind(chain) != 0) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    chain->list.cluster = source->cluster;
    memcpy(chain->list.cluster_name, source->cluster_name, sizeof source->cluster_name);
    follower->log_bytes = source->log_bytes;
    bucket_set_progress(follower->bucket, &fetch.progress);
    int status = backup_fetch_all(&fetch, source, &is_partial);
    bucket_set_progress(follower->bucket, NULL);
    if (status != 0) {
        int stopped = meet_obstacle(follower, chain, &fetch);
        return stopped != 0 ? stopped : status;
    }
    bool had_point = chain->head.first_ms != 0;
    status = commit_point(follower, chain, is_partial);
    buffer_deinit(&chain->pending);
    if (!had_point && chain->head.first_ms != 0) {
        follower->pruner.due_ms = 0;
    }
    return status == 0 && is_partial ? STATUS_FAILURE : status;
}

// Compares the node with the old generation, and reports each change of the result.
static enum shortage check_shortage(struct follower *follower, const struct backup_source *source)
{
    const struct backup_chain *old = &follower->current;
    const struct backup_held *lacking = NULL;
    for (uint32_t i = 0; !lacking && i < old->saved.held_count; i++) {
        const struct backup_held *held = &old->saved.held[i];
        lacking = version_vector_get(&source->cursor, held->actor) < held->last ? held : NULL;
    }
    if (!lacking) {
        return follower->shortage = SHORTAGE_NONE;
    }
    // With a partial point, a restore takes the new generation already.
    bool waits = may_lack_events(follower) && follower->next.head.point == 0;
    if (waits && follower->shortage != SHORTAGE_PASSING) {
        cli_say("generation %" PRIu64 " must wait: this node lacks event %" PRIu64 ".%u, which "
                "generation %" PRIu64 " has. Use another node, or see `weir cluster status'",
                follower->next.head.generation, lacking->last, lacking->actor,
                old->head.generation);
    } else if (!waits && follower->shortage != SHORTAGE_FINAL) {
        cli_say("this node lacks event %" PRIu64 ".%u, so generation %" PRIu64 " may have events "
                "that no member has: restore it with --until %s before --keep deletes it",
                lacking->last, lacking->actor, old->head.generation,
                backup_time(old->head.time_ms).text);
    }
    return follower->shortage = waits ? SHORTAGE_PASSING : SHORTAGE_FINAL;
}

static int add_point(struct follower *follower, struct backup_chain *chain, struct weir *weir)
{
    struct backup_source source;
    int status = backup_source_ask(&source, follower->cli, weir);
    status = status ? status : check_cluster(follower, chain, &source);
    if (status == 0) {
        backup_bookmark_note_node(follower->bookmark, weir, &source.cluster, follower->bucket);
    }
    status = status ? status : check_position(follower, chain, weir, &source);
    if (status == 0 && follower->ending == ENDING_RIVAL) {
        status = record_keep(follower);
    } else if (status == 0 && chain == &follower->next &&
               check_shortage(follower, &source) == SHORTAGE_PASSING) {
        chain->may_lag = true; // no put would tell us that a rival has completed it
    } else if (status == 0) {
        status = fetch_point(follower, chain, weir, &source);
    }
    backup_source_deinit(&source);
    return status;
}

// A standby also asks its node, because the rival may be saving a clone.
static int run_once(struct follower *follower)
{
    struct weir *weir;
    follower->ending = ENDING_PLAIN;
    follower->may_be_full = false;
    int status = prepare_chains(follower);
    if (status != 0) {
        return status;
    }
    status = connect_node(follower, &weir);
    struct instant began = clock_now();
    status = status ? status : add_point(follower, &follower->current, weir);
    bool may_renew = status == 0 && !follower->is_stopping && follower->ending != ENDING_RIVAL;
    if (may_renew) {
        renew_if_due(follower);
    }
    if (may_renew && is_open(&follower->next) && !has_rival(follower, &follower->next)) {
        // With no more time than the old generation, the new one might never catch up.
        struct instant now = clock_now();
        struct instant share = instant_add(now, (struct duration){.ns = 2 * (now.ns - began.ns)});
        if (instant_reached(follower->next_run, share)) {
            follower->next_run = share;
        }
        status = add_point(follower, &follower->next, weir);
        if (follower->next.head.first_ms != 0) {
            switch_to_next(follower);
        }
    }
    weir_free(weir);
    return status;
}

int follower_prune(struct follower *follower)
{
    struct reason reason = {0};
    bool was_whole = follower->pruner.damaged == 0; // a store that spoils all must not be filled
    int err = backup_pruner_run(&follower->pruner, follower->cli, follower->bucket,
                                follower->next_run, &reason);
    if (err == ERR_CORRUPT) {
        bool renews = follower->plan->follows && was_whole &&
                      follower->pruner.damaged == follower->current.head.generation;
        cli_say("%s. The older generations stay until a newer one is whole%s", reason.text,
                renews ? "" : ": run `weir backup --renew now'");
        if (renews) {
            abandon_chain(follower, &follower->current);
        }
    } else if (err && !*follower->cli->signal) {
        cli_say("%san old generation was not deleted: %s",
                follower->may_be_full ? "" : "the backup is current, but ",
                reason.text[0] ? reason.text : err_text(err));
    }
    return *follower->cli->signal ? cli_status_of_signal(follower->cli) : cli_status(err);
}

// Stores report in many ways that they are full, so any failed put lets overdue generations go.
int follower_run(struct follower *follower)
{
    int status = run_once(follower);
    uint64_t deleted = follower->pruner.deleted;
    if (follower->may_be_full && !follower->is_stopping && follower_prune(follower) == 0 &&
        follower->pruner.deleted > deleted) {
        follower->ending = ENDING_AGAIN;
    }
    return status;
}

void follower_deinit(struct follower *follower)
{
    close_chains(follower);
    backup_pruner_deinit(&follower->pruner);
    backup_list_deinit(&follower->owner);
    bucket_close(follower->bucket);
}
