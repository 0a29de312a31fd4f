// A generation is deleted from its last object to its first, so that the rest is a valid backup
// at every moment, and the next run finds it. Before that, every byte of the newest generation is
// read, because the old one may be the only one that can be restored.
//
// A generation may have been written with a wrong clock. So times in the future do not count where
// there is another, and no generation was replaced before its own last object.

#include "client-cli/backup/backup_pruner.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/backup/backup_lineage.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"

enum { PAUSE_MS = 3600 * 1000 };
enum { DELETES_MIN = 4 }; // a follower without spare time still deletes faster than it adds

// Raises *ms_io to the time of that object, unless it is unreadable or in the future.
static int raise_to_object(struct bucket *bucket, uint64_t generation, uint64_t number,
                           uint64_t *ms_io, struct reason *reason)
{
    struct backup_head head;
    int err = backup_head_read(bucket, generation, number, &head, reason);
    if (!err && head.time_ms > *ms_io && head.time_ms <= moment_now_ms()) {
        *ms_io = head.time_ms;
    }
    return err == ERR_CORRUPT ? 0 : err;
}

// Begins to check the newest generation that has a point. A check that is under way or done stays,
// or frequent renewals would keep any check from ending.
static int choose_check(struct backup_pruner *pruner, struct bucket *bucket,
                        const struct backup_generations *generations, struct reason *reason)
{
    uint64_t first_ms = 0;
    uint64_t last = 0;
    if (pruner->check.generation > pruner->generation) {
        int err =
            backup_first_point_find(bucket, pruner->check.generation, &first_ms, &last, reason);
        if (err || (first_ms == pruner->check_first_ms && last >= pruner->check.last)) {
            return err;
        }
    }
    backup_reading_deinit(&pruner->check);
    for (size_t i = generations->count; i > 0 && generations->numbers[i - 1] > pruner->generation;
         i--) {
        uint64_t generation = generations->numbers[i - 1];
        int err = backup_first_point_find(bucket, generation, &first_ms, &last, reason);
        if (err) {
            return err;
        }
        if (first_ms != 0) {
            pruner->check = (struct backup_reading){.generation = generation, .last = last};
            pruner->check_first_ms = first_ms;
            return 0;
        }
    }
    return reason_set(reason, ERR_BUSY,
                      "no newer generation is complete: run `weir backup' to its end first");
}

// `replaced_ms` is UINT64_MAX if no generation has been replaced.
static int find_due_ms(struct backup_pruner *pruner, struct bucket *bucket, uint64_t replaced_ms,
                       struct reason *reason)
{
    uint64_t keep_ms;
    pruner->due_ms = UINT64_MAX;
    if (replaced_ms == UINT64_MAX) {
        return 0;
    }
    int err = backup_keep_find(&pruner->keep, bucket, &keep_ms, reason);
    if (!err && keep_ms == BACKUP_KEEP_UNKNOWN) {
        cli_say(
            "%s has no record of its --keep, so no old generation is deleted: run `weir backup' "
            "once with --keep (earlier versions had the default 7d)",
            bucket_location(bucket));
    } else if (!err) {
        pruner->due_ms = replaced_ms + keep_ms;
    }
    return err;
}

// Chooses the oldest generation that is not held if it is due, or sets the time to look again.
static int choose_generation(struct backup_pruner *pruner, struct bucket *bucket,
                             struct reason *reason)
{
    struct backup_lineage lineage = {0};
    struct backup_generations *generations = &lineage.generations;
    struct backup_extent extent = {0};
    uint64_t oldest = 0;
    uint64_t replaced_ms = UINT64_MAX;
    int err = backup_generations_list(bucket, generations, reason);
    size_t count = generations->count > 1 ? generations->count : 0;
    if (!err && count > 0) {
        err = backup_lineage_trace(&lineage, bucket, reason);
    }
    for (size_t i = 0; !err && i < count && replaced_ms > moment_now_ms(); i++) {
        uint64_t first_ms = 0;
        uint64_t last;
        if (extent.last != 0) { // a folder may hold only foreign files
            err =
                backup_first_point_find(bucket, generations->numbers[i], &first_ms, &last, reason);
        } else if (!lineage.origins[i].is_held) {
            oldest = generations->numbers[i];
            err = backup_extent_scan(bucket, oldest, &extent, reason);
        }
        replaced_ms = first_ms != 0 && first_ms < replaced_ms ? first_ms : replaced_ms;
    }
    if (!err && replaced_ms != UINT64_MAX) {
        err = raise_to_object(bucket, oldest, extent.last, &replaced_ms, reason);
    }
    err = err ? err : find_due_ms(pruner, bucket, replaced_ms, reason);
    if (!err && moment_now_ms() >= pruner->due_ms) {
        pruner->generation = oldest;
        pruner->left = extent.last;
        err = choose_check(pruner, bucket, generations, reason);
    } else if (!err) {
        backup_reading_deinit(&pruner->check);
    }
    backup_lineage_deinit(&lineage);
    return err;
}

struct checking {
    struct instant deadline;
    struct progress progress;
    uint64_t objects;
};

enum { CHECK_PAUSED = 1 };

static int count_checked(void *context, struct bytes chunks, uint64_t events)
{
    struct checking *checking = context;
    struct instant now = clock_now();
    (void)chunks;
    (void)events;
    progress_update(&checking->progress, ++checking->objects, now);
    return instant_reached(checking->deadline, now) ? CHECK_PAUSED : 0;
}

// CHECK_PAUSED at the deadline, after at least one object, unless that was the last.
static int continue_check(struct backup_pruner *pruner, struct bucket *bucket,
                          struct instant deadline, struct reason *reason)
{
    struct checking checking = {.deadline = deadline};
    progress_init_count(&checking.progress, "objects checked", clock_now());
    int outcome = backup_reading_continue(&pruner->check, bucket, count_checked, &checking, reason);
    progress_clear(&checking.progress);
    if (outcome == ERR_CORRUPT) {
        pruner->damaged = pruner->check.generation;
    } else if (pruner->check.intact.number == pruner->check.last) {
        pruner->damaged = 0;
        outcome = 0;
    }
    if (outcome < 0 && outcome != ERR_CONNECT) {
        backup_reading_deinit(&pruner->check);
    }
    return outcome;
}

static int delete_last(struct backup_pruner *pruner, struct bucket *bucket, struct reason *reason)
{
    int err = bucket_delete(bucket, backup_key(pruner->generation, pruner->left).text, reason);
    pruner->deleted += !err;
    return err;
}

void backup_pruner_deinit(struct backup_pruner *pruner)
{
    backup_reading_deinit(&pruner->check);
}

int backup_pruner_run(struct backup_pruner *pruner, const struct cli *cli, struct bucket *bucket,
                      struct instant deadline, struct reason *reason)
{
    struct progress progress;
    uint64_t deleted = 0;
    int err = 0;
    if (pruner->due_ms == 0) {
        pruner->generation = 0; // the location has changed, so choose again
    }
    progress_init_count(&progress, "objects deleted", clock_now());
    while (!err && !*cli->signal && moment_now_ms() >= pruner->due_ms) {
        if (pruner->generation == 0) {
            err = choose_generation(pruner, bucket, reason);
            continue;
        }
        if (pruner->check.intact.number < pruner->check.last) {
            err = continue_check(pruner, bucket, deadline, reason);
            continue;
        }
        err = delete_last(pruner, bucket, reason);
        progress_update(&progress, ++deleted, clock_now());
        if (!err && --pruner->left == 0) {
            progress_clear(&progress);
            cli_remark(cli, "deleted generation %" PRIu64, pruner->generation);
            pruner->generation = 0;
        }
        if (deleted >= DELETES_MIN && instant_reached(deadline, clock_now())) {
            break;
        }
    }
    progress_clear(&progress);
    if (err < 0) {
        pruner->generation = 0; // the newer generation may not outlast the pause
        pruner->due_ms = moment_now_ms() + (err == ERR_CONNECT ? 0 : PAUSE_MS);
    }
    return err < 0 ? err : 0;
}

static int delete_whole(const struct cli *cli, struct bucket *bucket, uint64_t generation,
                        struct reason *reason)
{
    struct backup_extent extent = {0};
    struct progress progress;
    int err = backup_extent_scan(bucket, generation, &extent, reason);
    progress_init_count(&progress, "objects deleted", clock_now());
    for (uint64_t number = extent.last; !err && number > 0; number--) {
        progress_update(&progress, extent.last - number, clock_now());
        err = *cli->signal ? ERR_CLOSED
                           : bucket_delete(bucket, backup_key(generation, number).text, reason);
    }
    progress_clear(&progress);
    if (!err) {
        cli_remark(cli, "deleted generation %" PRIu64, generation);
    }
    return err;
}

int backup_pruner_delete(const struct cli *cli, struct bucket *bucket,
                         const struct backup_generations *generations, size_t first, size_t last,
                         struct reason *reason)
{
    assert(first <= last && last < generations->count);
    struct backup_pruner pruner = {.generation = generations->numbers[last]};
    int err = choose_check(&pruner, bucket, generations, reason);
    if (!err) {
        err = continue_check(&pruner, bucket, INSTANT_NEVER, reason);
    }
    backup_pruner_deinit(&pruner);
    for (size_t i = first; !err && i <= last; i++) {
        err = delete_whole(cli, bucket, generations->numbers[i], reason);
    }
    return err;
}

// `replaced_ms` is UINT64_MAX for the newest generation. Returns whether it is deleted at once.
static bool announce_generation(uint64_t generation, const struct backup_head *head,
                                uint64_t replaced_ms, uint64_t keep_ms)
{
    char points[128] = "";
    char when[64] = "now";
    bool is_due = keep_ms == 0;
    if (head->first_ms != 0) {
        snprintf(points, sizeof points, ", with the points from %s to %s,",
                 backup_time(head->first_ms).text, backup_time(head->point_ms).text);
    }
    if (replaced_ms == UINT64_MAX) {
        snprintf(when, sizeof when, "%s after a newer one is complete",
                 backup_keep_text(keep_ms).text);
    } else {
        bool ends_later = head->time_ms > replaced_ms && head->time_ms <= moment_now_ms();
        uint64_t due_ms = (ends_later ? head->time_ms : replaced_ms) + keep_ms;
        is_due = due_ms <= moment_now_ms();
        if (!is_due) {
            snprintf(when, sizeof when, "at %s", backup_time(due_ms).text);
        }
    }
    cli_say("generation %" PRIu64 "%s is deleted %s", generation, points, when);
    return is_due;
}

// The head is zero if the generation is empty or its last object is damaged.
static int read_last_head(struct bucket *bucket, uint64_t generation, struct backup_head *head_out,
                          struct backup_extent *extent_out, struct reason *reason)
{
    *head_out = (struct backup_head){0};
    *extent_out = (struct backup_extent){0};
    int err = backup_extent_scan(bucket, generation, extent_out, reason);
    if (err || extent_out->last == 0) {
        return err;
    }
    err = backup_head_read(bucket, generation, extent_out->last, head_out, reason);
    if (err == ERR_CORRUPT) {
        *head_out = (struct backup_head){0};
        return 0;
    }
    return err;
}

int backup_pruner_announce(const struct backup_pruner *pruner, struct bucket *bucket,
                           bool *deletes_now_out, struct reason *reason)
{
    assert(pruner->keep.origin == BACKUP_KEEP_GIVEN);
    const uint64_t keep_ms = pruner->keep.ms;
    uint64_t recorded_ms;
    *deletes_now_out = false;
    int err = backup_keep_find(&(struct backup_keep){0}, bucket, &recorded_ms, reason);
    if (err || recorded_ms == BACKUP_KEEP_UNKNOWN || recorded_ms <= keep_ms) {
        return err;
    }
    cli_say("this run shortens --keep of %s from %s to %s", bucket_location(bucket),
            backup_keep_text(recorded_ms).text, backup_keep_text(keep_ms).text);
    struct backup_lineage lineage = {0};
    uint64_t replaced_ms = UINT64_MAX;
    err = backup_lineage_read(&lineage, bucket, reason);
    for (size_t i = lineage.generations.count; !err && i > 0; i--) {
        uint64_t generation = lineage.generations.numbers[i - 1];
        struct backup_head head;
        struct backup_extent extent;
        err = read_last_head(bucket, generation, &head, &extent, reason);
        if (err || extent.last == 0) {
            continue;
        }
        if (!lineage.origins[i - 1].is_held) {
            *deletes_now_out |= announce_generation(generation, &head, replaced_ms, keep_ms);
        }
        if (extent.missing == 0 && head.first_ms != 0 && head.first_ms < replaced_ms) {
            replaced_ms = head.first_ms;
        }
    }
    backup_lineage_deinit(&lineage);
    return err;
}
