// The newest generation names the owner of a location. So putting the first object of the next one
// is the whole takeover: only one rival can do that, and every writer looks for that object before
// each point. The object has no chunks, and any run of the new owner fills its generation.

#include "client-cli/backup/backup_takeover.h"

#include <inttypes.h>

#include "client-cli/backup/backup_lineage.h"
#include "client-cli/common/ancestry.h"
#include "client-cli/common/confirm.h"
#include "client-cli/common/option_values.h"

// --- Taking over -------------------------------------------------------------------------------

static int ask_descent(const struct cli *cli, const struct uuid *node_cluster,
                       const struct uuid *cluster, bool *descends_out)
{
    if (uuid_equal(node_cluster, cluster)) {
        *descends_out = true;
        return 0;
    }
    struct ancestry ancestry = {0};
    char name[WEIR_UUID_TEXT_SIZE];
    uuid_format(cluster, name);
    int status = ancestry_ask(cli, (struct saved_position){"@", name}, &ancestry);
    *descends_out = status == 0 && ancestry.verdict != RESUME_FOREIGN &&
                    strcmp(ancestry.cluster, backup_cluster(node_cluster).text) == 0;
    ancestry_deinit(&ancestry);
    return status;
}

// Any generation counts, so that a second restore can follow the first, and a mistaken takeover can
// be undone. Returns 0 or the exit status.
static int check_related(const struct follower *follower, const struct backup_source *source,
                         bool *is_related_out)
{
    struct backup_lineage lineage = {0};
    struct reason reason = {0};
    int err = backup_lineage_read(&lineage, follower->bucket, &reason);
    int status = err ? bucket_failed(follower->cli, err, &reason) : 0;
    *is_related_out = false;
    for (size_t i = 0; status == 0 && !*is_related_out && i < lineage.generations.count; i++) {
        const struct uuid *cluster = &lineage.origins[i].cluster;
        if (!uuid_is_zero(cluster)) {
            status = ask_descent(follower->cli, &source->cluster, cluster, is_related_out);
        }
    }
    backup_lineage_deinit(&lineage);
    return status;
}

static int confirm_takeover(const struct follower *follower, const struct backup_source *source)
{
    const struct backup_plan *plan = follower->plan;
    uint64_t written_ms = follower->current.head.time_ms;
    uint64_t now_ms = moment_now_ms();
    cli_say("%s passes from cluster %s to this node's cluster %s. %s", plan->location,
            backup_cluster(&follower->owner.cluster).text, backup_cluster(&source->cluster).text,
            plan->bucket.is_only_writer
                ? "Stop the old cluster's writers first: with --only-writer they may overwrite it"
                : "The old cluster's writers stop");
    if (written_ms != 0) {
        cli_say("the old cluster last wrote to it %" PRIu64 " s ago",
                now_ms > written_ms ? (now_ms - written_ms) / 1000 : 0);
    }
    return confirm(follower->cli, "take the backup over?", plan->is_sure);
}

static int claim_generation(struct follower *follower, uint64_t generation,
                            const struct backup_source *source)
{
    struct reason reason = {0};
    struct backup_chain chain;
    backup_chain_init(&chain, follower->bucket, generation);
    chain.list.format = source->format;
    chain.list.cluster = source->cluster;
    chain.list.node = source->node;
    memcpy(chain.list.cluster_name, source->cluster_name, sizeof source->cluster_name);
    int outcome = backup_chain_commit(&chain, BACKUP_UNFINISHED, source->log_bytes, &reason);
    backup_chain_deinit(&chain);
    if (outcome < 0) {
        return bucket_failed(follower->cli, outcome, &reason);
    }
    if (outcome == 0) {
        follower->served = source->cluster;
        cli_remark(follower->cli,
                   "taken over with generation %" PRIu64 ". The old cluster's last one is held "
                   "until you delete it with --delete-generation",
                   generation);
        backup_stop_clear(follower->bucket);
    }
    follower->ending = ENDING_AGAIN;
    return STATUS_FAILURE;
}

int backup_takeover_yield(struct follower *follower, const struct uuid *owner)
{
    cli_say("cluster %s has taken %s over: to back up this node's cluster, name another location",
            backup_cluster(owner).text, bucket_location(follower->bucket));
    follower->ending = ENDING_TAKEN;
    return STATUS_FAILURE;
}

// Returns 0 if the node may take the location from its present owner, or else the exit status.
static int permit_takeover(struct follower *follower, const struct backup_source *source)
{
    const struct backup_list *owner = &follower->owner;
    const char *location = bucket_location(follower->bucket);
    if (uuid_equal(&follower->served, &source->cluster) || !uuid_is_zero(&follower->replaced)) {
        return backup_takeover_yield(follower, &owner->cluster);
    }
    bool is_related;
    int status = check_related(follower, source, &is_related);
    if (status != 0) {
        return status;
    }
    if (is_related && follower->plan->takes_over) {
        return confirm_takeover(follower, source);
    }
    cli_say("%s has a backup of cluster '%s' (%s), and this node is in another one%s", location,
            owner->cluster_name, backup_cluster(&owner->cluster).text,
            is_related ? ": name another location, or if it replaces that cluster, run `weir "
                         "backup --take-over' once"
                       : ", which does not descend from it: name another location");
    return STATUS_FAILURE;
}

int backup_takeover_meet(struct follower *follower, const struct backup_chain *newest,
                         const struct backup_source *source)
{
    assert(!uuid_equal(&follower->owner.cluster, &source->cluster));
    // The old owner may have begun a generation just before our put.
    bool is_confirmed = uuid_equal(&follower->replaced, &follower->owner.cluster) &&
                        uuid_is_zero(&follower->served);
    follower->ending = ENDING_REFUSED;
    int status = is_confirmed ? 0 : permit_takeover(follower, source);
    if (status != 0) {
        return status;
    }
    follower->replaced = follower->owner.cluster;
    return claim_generation(follower, newest->head.generation + (newest->head.number > 0), source);
}

// --- Deleting ----------------------------------------------------------------------------------

// The generations that this one has replaced go first, or the last of them would become held.
static int delete_held(const struct cli *cli, const struct backup_plan *plan, struct bucket *bucket,
                       const struct backup_lineage *lineage, size_t last)
{
    const uint32_t *numbers = lineage->generations.numbers;
    size_t first = last;
    cli_say("generation %" PRIu32 " may have the only copy of the last events of cluster %s",
            numbers[last], backup_cluster(&lineage->origins[last].cluster).text);
    while (first > 0 && !lineage->origins[first - 1].is_held) {
        cli_say("the older generation %" PRIu32 " goes with it", numbers[--first]);
    }
    int status = confirm(cli, "delete it?", plan->is_sure);
    if (status != 0) {
        return status;
    }
    struct reason reason = {0};
    int err = backup_pruner_delete(cli, bucket, &lineage->generations, first, last, &reason);
    if (err == ERR_CORRUPT) {
        cli_say("%s. Nothing was deleted: run `weir backup --renew now' first", reason.text);
        return STATUS_FAILURE;
    }
    return err ? bucket_failed(cli, err, &reason) : 0;
}

static int find_held(struct backup_lineage *lineage, struct bucket *bucket, uint64_t generation,
                     size_t *index_out, struct reason *reason)
{
    int err = backup_lineage_read(lineage, bucket, reason);
    if (err) {
        return err;
    }
    size_t i = 0;
    while (i < lineage->generations.count && lineage->generations.numbers[i] != generation) {
        i++;
    }
    if (i == lineage->generations.count) {
        return reason_set(reason, ERR_NOT_FOUND,
                          "%s has no generation %" PRIu64 ": see `weir backup --list'",
                          bucket_location(bucket), generation);
    }
    if (!lineage->origins[i].is_held) {
        return reason_set(reason, ERR_INVALID,
                          "generation %" PRIu64 " is not held after a takeover, so only --keep "
                          "deletes it: see `weir backup --list'",
                          generation);
    }
    *index_out = i;
    return 0;
}

int backup_takeover_delete(const struct cli *cli, const struct backup_plan *plan,
                           uint64_t generation)
{
    struct bucket *bucket;
    struct reason reason = {0};
    int err = bucket_open(cli, plan->location, &plan->bucket, &bucket, &reason);
    if (err) {
        return bucket_failed(cli, err, &reason);
    }
    struct backup_lineage lineage = {0};
    size_t index = 0;
    err = find_held(&lineage, bucket, generation, &index, &reason);
    int status =
        err ? bucket_failed(cli, err, &reason) : delete_held(cli, plan, bucket, &lineage, index);
    backup_lineage_deinit(&lineage);
    bucket_close(bucket);
    return status;
}
