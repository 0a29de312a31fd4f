#include "client-cli/common/cluster_table.h"

#include <stdlib.h>

// Room for one more. NULL: no memory.
static void *grow(void *rows, size_t count, size_t size)
{
    bool is_full = (count & (count - 1)) == 0; // a power of two, or none
    return is_full ? reallocarray(rows, count ? 2 * count : 1, size) : rows;
}

static int read_members(struct cluster_table *table, const struct weir_result *result)
{
    for (;;) {
        const struct weir_member *member;
        int outcome = weir_result_member(result, &member);
        if (outcome != 0) {
            return outcome == WEIR_NOTHING ? 0 : outcome;
        }
        void *rows = grow(table->members, table->members_count, sizeof *member);
        if (!rows) {
            return ERR_MEMORY;
        }
        table->members = rows;
        table->members[table->members_count++] = *member;
    }
}

static int read_alarms(struct cluster_table *table, const struct weir_result *result)
{
    for (;;) {
        const struct weir_alarm *alarm;
        int outcome = weir_result_alarm(result, &alarm);
        if (outcome != 0) {
            return outcome == WEIR_NOTHING ? 0 : outcome;
        }
        void *rows = grow(table->alarms, table->alarms_count, sizeof *alarm);
        if (!rows) {
            return ERR_MEMORY;
        }
        table->alarms = rows;
        table->alarms[table->alarms_count++] = *alarm;
    }
}

int cluster_table_read(struct cluster_table *table, const struct weir_result *result)
{
    *table = (struct cluster_table){.status = result->cluster};
    int err = read_members(table, result);
    return err != 0 ? err : read_alarms(table, result);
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
