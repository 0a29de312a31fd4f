// A mistyped actor, or a node that is only being restarted, looks like any other request to the
// cluster. So the question tells what the asked node sees of that member.

#include "client-cli/admin/cluster_presence.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "proto/base/limits.h"

static bool is_running(const struct weir_member *row)
{
    return row && (row->is_self || (row->is_connected && !row->is_copy));
}

// In a large cluster most running members have no connection to a given node.
static bool is_mesh(const struct cluster_table *table)
{
    size_t count = 0;
    for (size_t i = 0; i < table->members_count; i++) {
        count += table->members[i].state != WEIR_MEMBER_RETIRED;
    }
    return count <= LINKS_FULL_MESH;
}

// Whether the running voters are a majority with this one, but not without it.
static bool is_needed_voter(const struct cluster_table *table, uint16_t actor)
{
    const struct weir_cluster_status *status = table->status;
    size_t running = 0;
    bool is_voter = false;
    for (size_t i = 0; i < status->voters_count; i++) {
        const struct weir_member *row = cluster_table_find(table, status->voters[i]);
        running += is_running(row) && row->state == WEIR_MEMBER_ACTIVE;
        is_voter |= status->voters[i] == actor;
    }
    return is_voter && running < status->voters_count && running == status->voters_count / 2 + 1;
}

// Returns another member that may hold the events without anybody knowing, or 0.
static uint16_t find_absent_holder(const struct cluster_table *table, uint16_t actor)
{
    bool is_known = is_mesh(table);
    for (size_t i = 0; is_known && i < table->members_count; i++) {
        const struct weir_member *row = &table->members[i];
        if (row->actor != actor && row->state != WEIR_MEMBER_RETIRED && !is_running(row)) {
            return row->actor;
        }
    }
    return 0;
}

static void describe_member(const struct cluster_table *table, const struct weir_member *row,
                            bool is_retire, char *out, size_t size)
{
    unsigned actor = row->actor;
    if (is_running(row)) {
        snprintf(out, size, " Actor %u is running%s.", actor,
                 !is_retire ? ""
                 : is_needed_voter(table, row->actor)
                     ? ", and numbered events have no majority without it"
                     : ", and can leave by itself with weir cluster leave");
    } else if (is_mesh(table)) {
        snprintf(out, size,
                 " Actor %u is not connected, but may only be stopped or cut off: if it still has "
                 "its disk, start it instead.",
                 actor);
    } else {
        snprintf(out, size,
                 " Actor %u may be running, or may only be stopped: weir cluster verify shows "
                 "whether it answers.",
                 actor);
    }
}

void cluster_presence_describe(const struct cluster_table *table,
                               const struct weir_cluster_action *request,
                               char out[CLUSTER_PRESENCE_LENGTH])
{
    bool is_retire = request->kind == WEIR_CLUSTER_RETIRE;
    assert(is_retire || request->kind == WEIR_CLUSTER_LOST);
    const struct weir_member *row = cluster_table_find(table, request->actor);
    out[0] = '\0';
    if (row && row->state != WEIR_MEMBER_RETIRED) {
        describe_member(table, row, is_retire, out, CLUSTER_PRESENCE_LENGTH);
    }
    unsigned holder = is_retire ? 0 : find_absent_holder(table, request->actor);
    if (holder != 0) {
        size_t length = strlen(out);
        snprintf(out + length, CLUSTER_PRESENCE_LENGTH - length,
                 " Actor %u is not connected, and may only be stopped with a copy of these events.",
                 holder);
    }
}
