#include "client-cli/common/cluster_table.h"

#include <stdlib.h>

#include "proto/base/bytes.h"

int cluster_table_read(struct cluster_table *table, const struct weir_result *result)
{
    struct buffer members = {0};
    struct buffer alarms = {0};
    const struct weir_member *member;
    const struct weir_alarm *alarm;
    int outcome = 0;
    while (outcome == 0 && (outcome = weir_result_member(result, &member)) == 0) {
        outcome = buffer_append(&members, bytes_of(member, sizeof *member));
    }
    outcome = outcome == WEIR_NOTHING ? 0 : outcome;
    while (outcome == 0 && (outcome = weir_result_alarm(result, &alarm)) == 0) {
        outcome = buffer_append(&alarms, bytes_of(alarm, sizeof *alarm));
    }
    *table = (struct cluster_table){.status = result->cluster,
                                    .members = (void *)members.data,
                                    .members_count = members.length / sizeof *member,
                                    .alarms = (void *)alarms.data,
                                    .alarms_count = alarms.length / sizeof *alarm};
    return outcome == WEIR_NOTHING ? 0 : outcome;
}

void cluster_table_deinit(struct cluster_table *table)
{
    free(table->members);
    free(table->alarms);
}

const struct weir_member *cluster_table_find(const struct cluster_table *table, uint16_t actor)
{
    for (size_t i = 0; i < table->members_count; i++) {
        if (table->members[i].actor == actor) {
            return &table->members[i];
        }
    }
    return NULL;
}
