// All events are read, because those that a restore has kept carry no mark. The second reading goes
// on until the frontier has passed the last imported event. By then every member has delivered
// what it stored before that event, so of two imports at any two nodes, at least the one with the
// later copy sees both copies.

#include "client-cli/import/import_target.h"

#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/export_marks.h"
#include "proto/model/events/import_record.h"
#include "proto/model/reading/glob.h"

enum {
    // The events of an import that was killed a moment ago may still be on their way into the
    // store.
    SETTLE_MS = 500,
    LINKS_WAIT_MS = 5000, // a node that has just started has no links yet
    LINKS_POLL_MS = 200,
    FRONTIER_WAIT_MS = 10000,
};

struct reading {
    struct import_target *target;
    struct producer *producer;
    uint64_t frontier_wanted; // ends the reading early; UINT64_MAX: only quiet time does
    int64_t quiet_ms;         // the reading ends after so long without a copy from the source
    uint64_t subscription;
    uint64_t frontier;
    bool has_caught_up;
    struct instant until;
};

static size_t readable_count(const struct import_target *target)
{
    return target->readable.length / sizeof(struct glob *);
}

static struct glob *readable_at(const struct import_target *target, size_t i)
{
    struct glob *glob;
    memcpy(&glob, target->readable.data + i * sizeof(struct glob *), sizeof(struct glob *));
    return glob;
}

static void forget_readable(struct import_target *target)
{
    for (size_t i = 0; i < readable_count(target); i++) {
        glob_free(readable_at(target, i));
    }
    buffer_deinit(&target->readable);
}

void import_target_deinit(struct import_target *target)
{
    forget_readable(target);
    buffer_deinit(&target->reads);
    free(target->cursor);
}

// `reads`: the patterns that the token may read, one per line; NULL: everything.
static int note_readable(struct import_target *target, const char *reads, struct reason *reason)
{
    target->has_limited_reads = reads != NULL;
    while (reads && *reads) {
        struct glob *glob;
        size_t length = strcspn(reads, "\n");
        int err = glob_compile(bytes_of(reads, length), &glob, reason);
        if (err != 0) {
            return err;
        }
        if (buffer_append(&target->readable, bytes_of(&glob, sizeof(struct glob *))) != 0) {
            glob_free(glob);
            return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
        }
        reads += length + (reads[length] == '\n');
    }
    return 0;
}

// The cursor has passed the events that the first rights did not cover, so a token with other
// rights cannot tell which events are there.
static int check_same_reads(struct import_target *target, const char *reads, struct reason *reason)
{
    struct buffer marks = {0};
    if (export_marks_append_reads(&marks, reads) != 0) {
        buffer_deinit(&marks);
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    if (target->reads.length == 0) {
        target->reads = marks;
        return note_readable(target, reads, reason);
    }
    bool is_same = export_marks_equal(buffer_bytes(&marks), buffer_bytes(&target->reads));
    buffer_deinit(&marks);
    if (is_same || target->is_forced) {
        return 0;
    }
    return reason_set(reason, ERR_DENIED,
                      "the rights of the token have changed during the import: run it again");
}

static bool is_in_subtree(const struct glob *right, const char *name)
{
    bool is_exact;
    struct bytes prefix = glob_prefix(right, &is_exact);
    return !is_exact && strncmp(name, (const char *)prefix.data, prefix.length) == 0;
}

int import_target_check_name(const struct import_target *target, const char *name,
                             struct reason *reason)
{
    if (namespace_is_imports(bytes_of_text(name))) {
        return reason_set(reason, ERR_INVALID, "%s is reserved for the system", name);
    }
    if (!target->has_limited_reads || target->is_forced) {
        return 0;
    }
    for (size_t i = 0; i < readable_count(target); i++) {
        const struct glob *right = readable_at(target, i);
        if (glob_matches(right, bytes_of_text(name)) || is_in_subtree(right, name)) {
            return 0;
        }
    }
    return reason_set(reason, ERR_INVALID,
                      "the event may be there already: the token needs --consume for its namespace "
                      "to check that (or import with --force): %s",
                      name);
}

static int check_cluster(struct import_target *target, struct weir *weir)
{
    uint64_t ticket = 0;
    const struct weir_result *result;
    int err = weir_status(weir, NULL, &ticket);
    int status = cli_result(target->cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    const char *cluster = result->status->cluster;
    if (strcmp(cluster, target->copies->cluster) == 0 ||
        strcmp(cluster, target->last_source) == 0) {
        cli_say("these events were exported from this cluster, and import copies only between "
                "clusters. To store some of them again, give their lines to weir produce --json");
        return STATUS_FAILURE;
    }
    if (target->cluster[0] && strcmp(cluster, target->cluster) != 0) {
        cli_say("%s belongs to another cluster than the node at which the import began",
                weir_address(weir));
        return STATUS_FAILURE;
    }
    memcpy(target->cluster, cluster, strnlen(cluster, sizeof target->cluster - 1));
    return 0;
}

// A member that may have events and has no link to the node; 0: none. In a large cluster, missing
// links are normal.
static uint16_t unlinked_member(const struct weir_result *result)
{
    const struct weir_member *member;
    uint16_t unlinked = 0;
    size_t count = 0;
    while (weir_result_member(result, &member) == 0) {
        count += member->state != WEIR_MEMBER_RETIRED;
        if (member->state != WEIR_MEMBER_RETIRED && member->state != WEIR_MEMBER_JOINING &&
            !member->is_self && !member->is_connected) {
            unlinked = member->actor;
        }
    }
    return count <= LINKS_FULL_MESH ? unlinked : 0;
}

// Only administrators may ask. For other tokens, a missing member shows at the end.
static int check_members(const struct import_target *target, struct weir *weir)
{
    const struct weir_cluster_action action = {.size = sizeof action, .kind = WEIR_CLUSTER_STATUS};
    struct instant until = instant_add(clock_now(), duration_ms(LINKS_WAIT_MS));
    for (;;) {
        uint64_t ticket = 0;
        const struct weir_result *result;
        int err = weir_cluster(weir, &action, NULL, &ticket);
        int outcome = err != 0 ? err : weir_wait_result(weir, ticket, -1, &result);
        if (outcome == WEIR_WOKEN || *target->cli->signal) {
            return cli_status_of_signal(target->cli);
        }
        if (outcome != 0) {
            return cli_failed(weir, outcome);
        }
        uint16_t actor = result->err == 0 ? unlinked_member(result) : 0;
        if (actor == 0) {
            return 0;
        }
        if (instant_reached(until, clock_now())) {
            cli_say(
                "member %u cannot be reached, and may have some of these events already. Import "
                "when it is back or retired, or with --force if no import went to that member",
                actor);
            return STATUS_FAILURE;
        }
        (void)poll(&(struct pollfd){.fd = target->cli->wake_fd, .events = POLLIN}, 1,
                   LINKS_POLL_MS);
    }
}

static void extend_deadline(struct reading *reading)
{
    if (reading->has_caught_up) {
        reading->until = instant_add(clock_now(), duration_ms(reading->quiet_ms));
    }
}

// 0 or the exit status.
static int take_notice(struct reading *reading, const struct weir_notice *notice)
{
    struct reason reason = {0};
    bool is_progress = false;
    int err = 0;
    if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
        reading->producer->is_lost = true;
        cli_say("%s", notice->connection->text);
        return STATUS_CANNOT_CONNECT;
    }
    if (notice->subscription != reading->subscription) {
        return 0; // late, from the reading before: this one delivers those events again
    }
    if (notice->kind == WEIR_NOTICE_END) { // it has no other end than an error
        cli_say("%s", notice->end->text);
        if (notice->end->err == WEIR_ERR_DENIED) {
            cli_say(
                "an import reads the cluster to skip the events that it has, so its token needs "
                "--consume as well as --produce");
        }
        return cli_status(notice->end->err);
    }
    if (notice->kind == WEIR_NOTICE_EVENT) {
        err = copies_note_stored(reading->target->copies, notice->event, &is_progress, &reason);
    } else if (notice->kind == WEIR_NOTICE_SUBSCRIBED) {
        err = check_same_reads(reading->target, notice->reads, &reason);
    } else if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_CAUGHT_UP) {
        reading->has_caught_up = true;
        is_progress = true;
    } else if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_FRONTIER) {
        reading->frontier = notice->mark->at.counter;
    }
    if (err != 0) {
        return cli_fail(err, reason.text);
    }
    if (is_progress) {
        extend_deadline(reading);
    }
    return 0;
}

static int take_notices(struct reading *reading)
{
    const struct cli *cli = reading->target->cli;
    struct weir *weir = reading->producer->weir;
    while (!reading->has_caught_up || (reading->frontier < reading->frontier_wanted &&
                                       !instant_reached(reading->until, clock_now()))) {
        const struct weir_notice *notice;
        int64_t timeout_ms = reading->has_caught_up ? clock_timeout_ms(reading->until) : -1;
        int outcome = weir_wait_next(weir, timeout_ms, &notice);
        if (outcome == WEIR_WOKEN || *cli->signal) {
            return cli_status_of_signal(cli);
        }
        if (outcome < 0) {
            return cli_failed(weir, outcome);
        }
        int status = outcome == WEIR_LATE ? 0 : take_notice(reading, notice);
        if (status != 0) {
            return status;
        }
    }
    return 0;
}

static int save_cursor(struct reading *reading)
{
    const char *cursor;
    int outcome = weir_cursor(reading->producer->weir, reading->subscription, &cursor);
    if (outcome != 0) {
        return outcome == WEIR_NOTHING ? 0 : outcome;
    }
    free(reading->target->cursor);
    reading->target->cursor = strdup(cursor);
    return reading->target->cursor ? 0 : WEIR_ERR_MEMORY;
}

// Goes on where the last reading ended. 0 or the exit status.
static int read_events(struct reading *reading)
{
    struct weir *weir = reading->producer->weir;
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .start = reading->target->cursor ? WEIR_START_CURSOR : WEIR_START_BEGINNING,
        .start_cursor = reading->target->cursor,
        .has_marks = reading->frontier_wanted != UINT64_MAX,
    };
    int err = weir_subscribe(weir, &options, &reading->subscription);
    if (err != 0) {
        return cli_failed(weir, err);
    }
    int status = take_notices(reading);
    if (status != 0 && !reading->producer->is_lost) {
        return status;
    }
    err = save_cursor(reading);
    err = err != 0 ? err : weir_unsubscribe(weir, reading->subscription);
    if (err != 0) {
        reading->producer->is_lost = false; // without the cursor, it cannot go on
        return cli_failed(weir, err);
    }
    return status;
}

int import_target_read(struct import_target *target, struct producer *producer)
{
    int status = check_cluster(target, producer->weir);
    if (status == 0 && !target->is_forced) {
        status = check_members(target, producer->weir);
    }
    return status != 0 ? status : import_target_read_again(target, producer, true);
}

int import_target_read_again(struct import_target *target, struct producer *producer, bool settles)
{
    return read_events(&(struct reading){.target = target,
                                         .producer = producer,
                                         .frontier_wanted = UINT64_MAX,
                                         .quiet_ms = settles ? SETTLE_MS : 0});
}

int import_target_read_rest(struct import_target *target, struct producer *producer)
{
    struct reading reading = {
        .target = target,
        .producer = producer,
        .frontier_wanted = target->is_forced ? 0 : target->copies->highest,
        .quiet_ms = FRONTIER_WAIT_MS,
    };
    int status = read_events(&reading);
    target->is_unconfirmed = reading.frontier < reading.frontier_wanted;
    return status;
}
