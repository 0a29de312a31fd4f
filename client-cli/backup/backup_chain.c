// The last object holds all state of a generation, so any run on any machine can continue it.

#include "client-cli/backup/backup_chain.h"

#include <assert.h>

#include "client-cli/common/option_values.h"

#define BLOATED_BYTES_MIN (1024 * MIB)

void backup_chain_init(struct backup_chain *chain, struct bucket *bucket, uint64_t generation)
{
    assert(generation >= 1);
    *chain = (struct backup_chain){.bucket = bucket, .head.generation = generation};
}

void backup_chain_deinit(struct backup_chain *chain)
{
    backup_list_deinit(&chain->saved);
    backup_list_deinit(&chain->list);
    buffer_deinit(&chain->pending);
    *chain = (struct backup_chain){0};
}

int backup_chain_catch_up(struct backup_chain *chain, struct reason *reason)
{
    uint64_t generation = chain->head.generation;
    struct backup_extent extent = {.last = chain->head.number};
    struct backup_head head;
    struct backup_list list = {0};
    int err = backup_extent_scan(chain->bucket, generation, &extent, reason);
    if (err || extent.last == chain->head.number) {
        return err;
    }
    if (extent.missing != 0) {
        return backup_object_missing(chain->bucket, generation, extent.missing, reason);
    }
    err = backup_object_read(chain->bucket, generation, extent.last, &head, &list, reason);
    if (err) {
        return err;
    }
    backup_list_deinit(&chain->saved);
    chain->saved = list;
    chain->head = head;
    return 0;
}

int backup_chain_check(const struct backup_chain *chain, bool lists, struct reason *reason)
{
    uint64_t generation = chain->head.generation;
    uint64_t number = 1;
    if (chain->head.number == 0) {
        return 0;
    }
    int outcome = backup_object_probe(chain->bucket, generation, number, reason);
    if (outcome == 0 && chain->head.number > 1) {
        number = chain->head.number;
        outcome = backup_object_probe(chain->bucket, generation, number, reason);
    }
    if (outcome == 0 && lists) {
        struct backup_extent extent = {0};
        outcome = backup_extent_scan(chain->bucket, generation, &extent, reason);
        number = extent.missing;
        outcome = outcome == 0 && number != 0 ? BUCKET_MISSING : outcome;
    }
    return outcome == BUCKET_MISSING
               ? backup_object_missing(chain->bucket, generation, number, reason)
               : outcome;
}

int backup_chain_rewind(struct backup_chain *chain)
{
    buffer_deinit(&chain->pending);
    chain->pending_events = 0;
    return backup_list_copy(&chain->saved, &chain->list);
}

static struct backup_head next_head(const struct backup_chain *chain, enum backup_mark mark,
                                    uint64_t log_bytes)
{
    struct backup_head head = chain->head;
    uint64_t now_ms = moment_now_ms();
    head.number++;
    head.time_ms = now_ms > head.time_ms ? now_ms : head.time_ms + 1;
    head.time_ms += head.time_ms == chain->previous_ms; // --until must tell the two apart
    head.events += chain->pending_events;
    if (mark != BACKUP_UNFINISHED) {
        head.point = head.number;
        head.point_ms = head.time_ms;
        head.is_partial = mark == BACKUP_PARTIAL_POINT;
    }
    if (mark == BACKUP_CURRENT_POINT) {
        head.current_ms = head.time_ms;
    }
    if (mark != BACKUP_UNFINISHED && !head.is_partial && head.first_ms == 0) {
        head.first_ms = head.time_ms;
        head.first_bytes = head.bytes + chain->pending.length;
        head.first_log_bytes = log_bytes;
    }
    return head;
}

int backup_chain_commit(struct backup_chain *chain, enum backup_mark mark, uint64_t log_bytes,
                        struct reason *reason)
{
    struct backup_head head = next_head(chain, mark, log_bytes);
    if (head.generation > BACKUP_GENERATIONS_MAX || head.number > BACKUP_OBJECTS_MAX) {
        return reason_set(reason, ERR_LIMIT, "%s has used up its numbers: name a new location",
                          bucket_location(chain->bucket));
    }
    chain->list.time_ms = head.time_ms;
    if (backup_object_wrap(&chain->pending, &head, &chain->list) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    chain->may_lag = true;
    int outcome = bucket_put(chain->bucket, backup_key(head.generation, head.number).text,
                             buffer_bytes(&chain->pending), reason);
    buffer_clear(&chain->pending);
    chain->pending_events = 0;
    if (outcome != 0) {
        return outcome;
    }
    if (backup_list_copy(&chain->list, &chain->saved) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    chain->head = head;
    chain->may_lag = false;
    return 0;
}

// The node may compress its log better than chunks are, and then even a new generation has twice
// the size of the log. So the measure is the ratio at the first point.
bool backup_head_is_bloated(const struct backup_head *head, uint64_t log_bytes)
{
    if (head->bytes <= BLOATED_BYTES_MIN || log_bytes == 0 || head->first_log_bytes == 0) {
        return false;
    }
    double ratio = (double)head->first_bytes / (double)head->first_log_bytes;
    return (double)head->bytes > 2 * (double)log_bytes * (ratio > 1 ? ratio : 1);
}
