// An entry of a position is harmless once the actor's next id lies above it. That is so if the
// actor has issued that id, or has promised to stay above it, as after a restart or a restore. Only
// the actor's own node knows that neither is true; any other node may simply not have heard yet.
// But members announce their last ids to each other, so a lag that lasts longer than a dead
// connection can is proof too.

#include "client-cli/common/position_check.h"

#include <inttypes.h>

#include "client-cli/common/answer.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/cluster_table.h"
#include "proto/base/limits.h"
#include "proto/model/reading/resume_cursor.h"

enum {
    CATCH_UP_MS = 1000,
    LINKED_WAIT_MS = 25000, // above the highest cluster_timeout
    REQUEST_TIMEOUT_MS = 30000,
};

// --- Judging -----------------------------------------------------------------------------------

static bool is_living(const struct weir_member *member)
{
    return member->state == WEIR_MEMBER_ACTIVE || member->state == WEIR_MEMBER_JOINING;
}

static bool has_passed(const struct weir_member *member, uint64_t counter)
{
    return member->held >= counter || member->claimed >= counter || member->promised >= counter;
}

static enum position_verdict judge_member(const struct weir_member *member, uint64_t counter,
                                          const struct position_witness *witness)
{
    if (!is_living(member) || has_passed(member, counter)) {
        return POSITION_REACHED;
    }
    return member->is_self && witness->may_produce ? POSITION_AHEAD : POSITION_NODE_LAGS;
}

// Numbered events have an actor that is not a member, and take their ids from the members' clocks.
// With a retired member, such an actor may have been retired too.
static enum position_verdict judge_unlisted(uint64_t counter,
                                            const struct position_witness *witness)
{
    for (size_t i = 0; i < witness->members_count; i++) {
        const struct weir_member *member = &witness->members[i];
        if (!is_living(member) || has_passed(member, counter)) {
            return POSITION_REACHED;
        }
    }
    bool is_alone = witness->members_count == 1 && witness->may_produce;
    return is_alone ? POSITION_AHEAD : POSITION_NODE_LAGS;
}

static enum position_verdict judge_entry(const struct version_entry *entry,
                                         const struct position_witness *witness)
{
    if (version_vector_get(witness->held, entry->actor) >= entry->counter) {
        return POSITION_REACHED;
    }
    for (size_t i = 0; i < witness->members_count; i++) {
        if (witness->members[i].actor == entry->actor) {
            return judge_member(&witness->members[i], entry->counter, witness);
        }
    }
    return judge_unlisted(entry->counter, witness);
}

// Any member may have issued the ids of an actor that is not listed.
static bool is_linked_to(uint16_t actor, const struct position_witness *witness)
{
    bool are_all_linked = witness->may_produce;
    for (size_t i = 0; i < witness->members_count; i++) {
        const struct weir_member *member = &witness->members[i];
        bool is_linked = member->is_connected && member->state == WEIR_MEMBER_ACTIVE;
        if (member->actor == actor) {
            return is_linked && witness->may_produce;
        }
        are_all_linked &= is_linked || member->is_self;
    }
    return are_all_linked;
}

struct position_finding position_judge(const struct version_vector *position,
                                       const struct position_witness *witness)
{
    struct position_finding finding = {.verdict = POSITION_REACHED};
    for (uint32_t i = 0; i < position->count; i++) {
        const struct version_entry *entry = &position->entries[i];
        enum position_verdict verdict = judge_entry(entry, witness);
        bool is_linked = verdict == POSITION_NODE_LAGS && is_linked_to(entry->actor, witness);
        if (verdict < finding.verdict ||
            (verdict == finding.verdict && (!is_linked || finding.is_linked))) {
            continue;
        }
        finding.is_linked = is_linked;
        finding.verdict = verdict;
        finding.actor = entry->actor;
        reason_set(&finding.cause, 0, "the position covers event %" PRIu64 ".%u, which %s",
                   entry->counter, entry->actor,
                   verdict == POSITION_AHEAD ? "that actor's own node has not issued"
                                             : "has not reached this node");
    }
    return finding;
}

// --- Asking ------------------------------------------------------------------------------------

int position_read_held(const struct weir_result *result, struct version_vector *held)
{
    const char *cursor = "@";
    int err = weir_result_cursor(result, &cursor);
    return err < 0 ? err : version_vector_parse(bytes_of_text(cursor), held, NULL);
}

static int ask_node(struct weir *weir, const struct version_vector *position,
                    struct position_finding *finding_out, struct reason *reason)
{
    const struct weir_cluster_action action = {
        .size = sizeof action, .kind = WEIR_CLUSTER_STATUS, .is_forced = true};
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    int err = weir_cluster(weir, &action, NULL, &ticket);
    int outcome = answer_await(weir, err, ticket, REQUEST_TIMEOUT_MS, &result, reason);
    if (outcome != 0) {
        return outcome;
    }
    if (result->err == WEIR_ERR_DENIED || result->err == WEIR_ERR_UNSUPPORTED) {
        *finding_out = (struct position_finding){.verdict = POSITION_REACHED};
        return 0; // a derived token, or a node with --read-only
    }
    if (result->err != 0) {
        return reason_set(reason, result->err, "%s", result->text);
    }
    struct version_vector held = {0};
    struct cluster_table table = {0};
    err = position_read_held(result, &held);
    err = err != 0 ? err : cluster_table_read(&table, result);
    if (err == 0) {
        const struct position_witness witness = {
            .held = &held,
            .members = table.members,
            .members_count = table.members_count,
            .may_produce = result->cluster->may_produce,
        };
        *finding_out = position_judge(position, &witness);
    }
    version_vector_deinit(&held);
    cluster_table_deinit(&table);
    return err == 0 ? 0 : reason_set(reason, err, "%s", err_text(err));
}

int position_send_wait(struct weir *weir, const struct version_vector *position,
                       uint32_t timeout_ms, bool never_moves, uint64_t *ticket_out)
{
    struct buffer cursor = {0};
    int err = ERR_MEMORY;
    if (version_vector_format(position, &cursor) == 0 &&
        buffer_append(&cursor, bytes_of("", 1)) == 0) {
        const struct weir_request_options options = {.size = sizeof options,
                                                     .after = (const char *)cursor.data,
                                                     .after_timeout_ms = timeout_ms,
                                                     .never_moves = never_moves};
        const struct weir_id unlikely = {.counter = 1, .actor = ACTORS_MAX};
        err = weir_get(weir, unlikely, &options, ticket_out);
    }
    buffer_deinit(&cursor);
    return err;
}

static int check_vector(struct weir *weir, const struct version_vector *position,
                        struct position_finding *finding_out, struct reason *reason)
{
    struct position_finding first;
    int outcome = ask_node(weir, position, &first, reason);
    if (outcome != 0) {
        return outcome;
    }
    if (first.verdict == POSITION_REACHED) {
        *finding_out = first;
        return 0;
    }
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = position_send_wait(weir, position, CATCH_UP_MS, true, &ticket);
    outcome = answer_await(weir, err, ticket, REQUEST_TIMEOUT_MS, &result, reason);
    return outcome != 0 ? outcome : ask_node(weir, position, finding_out, reason);
}

int position_check_briefly(struct weir *weir, const char *cursor,
                           struct position_finding *finding_out, struct reason *reason)
{
    struct version_vector position = {0};
    int outcome = resume_cursor_parse(bytes_of_text(cursor), &position, NULL, reason);
    if (outcome == 0) {
        outcome = check_vector(weir, &position, finding_out, reason);
    }
    version_vector_deinit(&position);
    return outcome;
}

int position_check(struct weir *weir, const char *cursor, struct position_finding *finding_out,
                   struct reason *reason)
{
    int outcome = position_check_briefly(weir, cursor, finding_out, reason);
    uint16_t actor = outcome == 0 ? finding_out->actor : 0;
    struct instant until = instant_add(clock_now(), duration_ms(LINKED_WAIT_MS));
    while (outcome == 0 && finding_out->is_linked && finding_out->actor == actor) {
        if (instant_reached(until, clock_now())) {
            *finding_out = (struct position_finding){.verdict = POSITION_AHEAD, .actor = actor};
            return reason_set(&finding_out->cause, 0,
                              "the position covers events of actor %u that its own node has not "
                              "announced, although it is connected",
                              actor);
        }
        outcome = position_check_briefly(weir, cursor, finding_out, reason);
    }
    return outcome;
}
