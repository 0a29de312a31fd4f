// Ranges of strands that are lost everywhere. Where this node holds the strand beyond one, but
// damaged, the range gives way at once. Where its copy ends in front of one, the strand goes on
// behind it as soon as the hash that is lost is known. The member from which the strand is pulled
// says it (LOST), and the next chunk names it; and behind the seal of a
// retired actor, where nobody has anything more, the seal does.

#include <stdlib.h>

#include "server/cluster/cluster_state.h"
#include "server/cluster/lost_commands.h"
#include "server/retention/retention.h"

struct hollow_append {
    struct append append;
    struct hash128 hash;
    bool is_told; // by a member, which says it again if it was too early or too late
};

static void forget(struct cluster *cluster, uint16_t actor, uint64_t first, uint64_t last)
{
    for (uint32_t i = 0; i < HOLLOWS_MAX; i++) {
        struct damaged_chunk *known = &cluster->hollows[i];
        if (known->actor == actor && known->first == first && known->last == last) {
            *known = (struct damaged_chunk){0};
        }
    }
}

void cluster_hollow_appended(struct cluster *cluster, struct append *append)
{
    struct hollow_append *filling = container_of(append, struct hollow_append, append);
    if (append->result == 0) {
        retention_take_loss(cluster->retention, append->actor, append->first, append->last);
        cluster->lost_changes.stage = LOST_CHANGES_TO_FOLD;
    }
    if (append->result < 0) {
        service_log(cluster->service, LOG_WARNING,
                    "cannot give up events %llu to %llu of actor %u on this node: %s",
                    (unsigned long long)append->first, (unsigned long long)append->last,
                    append->actor, err_text(append->result));
        cluster->cannot_give_up = append->result == ERR_CORRUPT;
        forget(cluster, append->actor, append->first, append->last);
    } else if (filling->is_told) {
        // the event about the range, which comes later, says the rest
    } else if (append->result == 0) {
        service_log(cluster->service, LOG_INFO, "skipped a lost range of actor %u", append->actor);
    } else {
        service_log(cluster->service, LOG_WARNING,
                    "not skipping events %llu to %llu of actor %u on this node: %s",
                    (unsigned long long)append->first, (unsigned long long)append->last,
                    append->actor, lost_refusal_text(append->result));
        forget(cluster, append->actor, append->first, append->last); // so that it can be said again
    }
    free(filling);
}

// Returns false without memory.
static bool submit(struct cluster *cluster, const struct damaged_chunk *hollow,
                   const struct hash128 *hash, bool is_told)
{
    struct hollow_append *filling = calloc(1, sizeof *filling);
    if (!filling) {
        service_log(cluster->service, LOG_WARNING,
                    "out of memory while skipping lost events: run weir cluster lost again");
        return false;
    }
    filling->hash = hash ? *hash : (struct hash128){{0}};
    filling->is_told = is_told;
    filling->append = (struct append){
        .kind = APPEND_HOLLOW,
        .bytes = bytes_of(filling->hash.bytes, hash ? sizeof filling->hash.bytes : 0),
        .actor = hollow->actor,
        .first = hollow->first,
        .last = hollow->last,
    };
    service_append(cluster->service, &filling->append, APPEND_OF_HOLLOW);
    return true;
}

void cluster_hollow(struct cluster *cluster, uint16_t actor, uint64_t first, uint64_t last)
{
    for (uint32_t i = 0; i < HOLLOWS_MAX; i++) {
        const struct damaged_chunk *known = &cluster->hollows[i];
        if (known->actor == actor && known->first == first && known->last == last) {
            return;
        }
    }
    const struct damaged_chunk hollow = {.actor = actor, .first = first, .last = last};
    const struct strand_end *end = cluster_end(cluster, actor);
    cluster->hollows[cluster->hollows_next++ % HOLLOWS_MAX] = hollow;
    if (!end || end->last < last) {
        return;
    }
    bool is_submitted = submit(cluster, &hollow, NULL, false);
    if (!is_submitted) {
        forget(cluster, actor, first, last);
    }
    LIST_FOR_EACH(&cluster->commands, link)
    {
        struct call *call = call_of_link(link);
        if (!lost_command_is_for(call, actor, first, last)) {
            continue;
        }
        call->token = LOST_TOKEN_WAITING;
        if (!is_submitted) {
            list_remove(link);
            call_refuse(cluster->node, call, WIRE_BUSY, TEXT_NO_MEMORY);
        }
    }
}

void cluster_skip(struct cluster *cluster, const struct peer_lost *lost)
{
    const struct damaged_chunk hollow = {
        .actor = lost->actor, .first = lost->first, .last = lost->last};
    forget(cluster, lost->actor, lost->first, lost->last); // or the next chunk fills it, too
    submit(cluster, &hollow, &lost->hash, true);
}

void cluster_fill_hollow(struct cluster *cluster, const struct chunk_header *next)
{
    const struct strand_end *end = NULL;
    const struct damaged_chunk *hollow = NULL;
    for (uint32_t i = 0; i < HOLLOWS_MAX && !hollow; i++) {
        const struct damaged_chunk *known = &cluster->hollows[i];
        hollow = known->actor == next->actor && known->last == next->prev ? known : NULL;
    }
    if (hollow) {
        end = cluster_end(cluster, next->actor);
    }
    if (!hollow || (end ? end->last : 0) != hollow->first - 1) {
        return;
    }
    submit(cluster, hollow, &next->prev_hash, false);
}

static void fill_sealed(struct cluster *cluster, struct damaged_chunk *hollow)
{
    const struct strand_end *end = cluster_end(cluster, hollow->actor);
    if ((end ? end->last : 0) != hollow->first - 1) {
        return;
    }
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.actor == hollow->actor && member.state == MEMBER_GONE &&
            member.seal == hollow->last) {
            const struct damaged_chunk lost = *hollow;
            *hollow = (struct damaged_chunk){0}; // once
            submit(cluster, &lost, &member.seal_hash, false);
            return;
        }
    }
}

void cluster_fill_sealed(struct cluster *cluster)
{
    for (uint32_t i = 0; i < HOLLOWS_MAX && i < cluster->hollows_next; i++) {
        if (cluster->hollows[i].actor != 0) {
            fill_sealed(cluster, &cluster->hollows[i]);
        }
    }
}
