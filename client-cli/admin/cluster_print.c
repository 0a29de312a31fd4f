// Counters have gaps, of millions at a start, so the distance between two of them does not say how
// many events are missing: only the nodes that have them know. What can be said is whether any are,
// and for how long; in JSON as `lag`, 0 or 1, and `lag_ms`.
//
// In JSON, a member's `held` is the counter of its last event that this node has, and `claimed`
// that of its last event that exists.
// Nodes with equal logs have the same `checksum`, whichever removals they have swept.

#include "client-cli/admin/cluster_print.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/model/cluster/alarm.h"
#include "proto/model/cluster/format.h"

static bool is_equal(const struct weir_member *row)
{
    return row->verdict == WEIR_VERDICT_EQUAL ||
           (row->is_self && row->verdict == WEIR_VERDICT_UNKNOWN);
}

static bool counts(const struct weir_member *row)
{
    return row->state != WEIR_MEMBER_RETIRED || row->verdict == WEIR_VERDICT_DIVERGED;
}

// Whether this node lacks events of the member.
static bool has_lag(const struct weir_member *row)
{
    return row->claimed > row->held;
}

static bool has_own_row(const struct cluster_table *table)
{
    size_t i = 0;
    while (i < table->members_count && !table->members[i].is_self) {
        i++;
    }
    return i < table->members_count;
}

// Members with equal logs are not the whole story if a configured peer is outside their cluster.
static bool tells_of_split(struct bytes code)
{
    return bytes_equal(code, bytes_of_text(alarm_code(ALARM_ANOTHER_CLUSTER))) ||
           bytes_equal(code, bytes_of_text(alarm_code(ALARM_RESTORED_ALONE)));
}

// Finds the first such alarm, of this node or else of a member. `actor_out` gets 0 for this node.
static bool find_split(const struct cluster_table *table, struct alarm_line *alarm_out,
                       uint16_t *actor_out)
{
    *actor_out = 0;
    for (size_t i = 0; i < table->alarms_count; i++) {
        struct bytes rest = bytes_from(table->alarms[i].line);
        if (alarm_next_line(&rest, alarm_out) && tells_of_split(alarm_out->code)) {
            return true;
        }
    }
    for (size_t i = 0; i < table->members_count; i++) {
        struct bytes rest = bytes_from(table->members[i].alarms);
        while (counts(&table->members[i]) && alarm_next_line(&rest, alarm_out)) {
            if (tells_of_split(alarm_out->code)) {
                *actor_out = table->members[i].actor;
                return true;
            }
        }
    }
    return false;
}

bool cluster_are_equal(const struct cluster_table *table)
{
    struct alarm_line alarm;
    uint16_t actor;
    bool equal = has_own_row(table) && !find_split(table, &alarm, &actor);
    for (size_t i = 0; i < table->members_count; i++) {
        equal = equal && (!counts(&table->members[i]) || is_equal(&table->members[i]));
    }
    return equal;
}

// --- The table ---------------------------------------------------------------------------------

// --- For people --------------------------------------------------------------------------------

enum { CELL_LENGTH = 16, OVERDUE_MS = 1000 };

static void lag_format(const struct weir_member *row, char out[CELL_LENGTH])
{
    if (!has_lag(row)) {
        snprintf(out, CELL_LENGTH, "%s", row->is_lag_unknown ? "unknown" : "-");
    } else {
        snprintf(out, CELL_LENGTH, "%.1f s", (double)row->lag_ms / 1000);
    }
}

static void source_format(const struct weir_member *row, char out[CELL_LENGTH])
{
    if (row->is_source_direct || row->is_self || row->source == 0) {
        snprintf(out, CELL_LENGTH, "%s", row->is_source_direct && !row->is_self ? "direct" : "-");
    } else {
        snprintf(out, CELL_LENGTH, "%u", row->source);
    }
}

// Fits 80 columns as long as the address, which is the last, is no longer than 28.
static int print_row(struct output *output, const struct weir_member *row)
{
    char behind[CELL_LENGTH];
    char source[CELL_LENGTH];
    lag_format(row, behind);
    source_format(row, source);
    int err = output_text(output, "%c%5u  %-8s  %-4s  %-9s  %-6s  %-8s  ", row->is_self ? '*' : ' ',
                          row->actor, status_state_name((uint8_t)row->state),
                          row->is_self        ? "self"
                          : row->is_connected ? "up"
                                              : "down",
                          behind, source, status_verdict_name((uint8_t)row->verdict, row->is_self));
    if (err != 0 || status_append_plain(&output->buffer, row->address) != 0) {
        return ERR_MEMORY;
    }
    return output_text(output, "\n");
}

static int print_divergences(struct output *output, const struct cluster_table *table)
{
    const char *before = "\n";
    for (size_t i = 0; i < table->members_count; i++) {
        const struct weir_member *row = &table->members[i];
        if (row->verdict != WEIR_VERDICT_DIVERGED) {
            continue;
        }
        if (output_text(
                output, "%sactor %u: %sDIVERGED%s in events of actor %u from %" PRIu64 " on\n",
                before, row->actor, output_paint(output, PAINT_ALARM),
                output_paint(output, PAINT_NONE), row->diverged_actor, row->diverged_since) != 0) {
            return ERR_MEMORY;
        }
        before = "";
    }
    return 0;
}

static int print_rows(struct output *output, const struct cluster_table *table)
{
    int err = output_text(output, "\n%6s  %-8s  %-4s  %-9s  %-6s  %-8s  %s\n", "ACTOR", "STATE",
                          "LINK", "LAG", "SOURCE", "VERIFIED", "ADDRESS");
    for (size_t i = 0; err == 0 && i < table->members_count; i++) {
        err = print_row(output, &table->members[i]);
    }
    return err != 0 ? err : print_divergences(output, table);
}

// After every event, the frontier briefly waits for some member. That is worth a warning only if
// the member has no link, or its events are overdue.
static bool is_keeping_up(const struct weir_member *row)
{
    return row && row->is_connected && row->lag_ms < OVERDUE_MS;
}

static int print_frontier_line(struct output *output, const struct cluster_table *table)
{
    const struct weir_cluster_status *cluster = table->status;
    if (cluster->waits_for == 0) {
        return output_text(output, "Frontier:  %" PRIu64 "\n", cluster->frontier);
    }
    const struct weir_member *row = cluster_table_find(table, cluster->waits_for);
    if (!row && cluster->voters_count > 0) { // the series
        return output_text(output, "Frontier:  %" PRIu64 ", %s\n", cluster->frontier,
                           cluster->leader != 0 ? "advances with the next update from the leader"
                                                : "held back until there is a leader");
    }
    return output_text(output, "Frontier:  %" PRIu64 ", %s actor %u\n", cluster->frontier,
                       is_keeping_up(row) ? "advances with the next update from" : "held back by",
                       cluster->waits_for);
}

// Scripts may parse the labelled line, so the explanation has a line of its own.
static int print_frontier(struct output *output, const struct cluster_table *table)
{
    int err = print_frontier_line(output, table);
    if (err != 0) {
        return err;
    }
    return output_text(output, "           (the counter up to which stable order is settled)\n");
}

// Nothing if no member is connected.
static int print_links(struct output *output, const struct cluster_table *table)
{
    const char *between = "Links:     plain text to actor ";
    bool is_any = false;
    int err = 0;
    for (size_t i = 0; err == 0 && i < table->members_count; i++) {
        const struct weir_member *row = &table->members[i];
        is_any |= row->is_connected;
        if (row->is_connected && !row->is_encrypted) {
            err = output_text(output, "%s%u", between, row->actor);
            between = ", ";
        }
    }
    if (err != 0 || !is_any) {
        return err;
    }
    return output_text(output, between[0] == ',' ? "\n" : "Links:     encrypted\n");
}

// A node that accepts no events may only be joining, and not know the voters yet. The first format
// has no voters.
static int print_no_voters(struct output *output, const struct cluster_table *table)
{
    if (table->status->format == FORMAT_FIRST || !table->status->may_produce) {
        return 0;
    }
    size_t members = 0;
    for (size_t i = 0; i < table->members_count; i++) {
        members += table->members[i].state != WEIR_MEMBER_RETIRED;
    }
    const char *remark =
        "           (they are chosen once all members are connected, upgraded and have disk\n"
        "           space. Until then, timers, keys, numbered events and Redis writes fail\n"
        "           if any member is down)\n";
    return output_text(output, "Voters:    none chosen yet\n%s", members > 2 ? remark : "");
}

// A node without a cluster has no format yet, and one or two members have no voters before the
// first request that needs a majority.
static int print_numbering(struct output *output, const struct cluster_table *table)
{
    const struct weir_cluster_status *cluster = table->status;
    if (cluster->actor == 0) {
        return 0;
    }
    const char *advice =
        cluster->format < FORMAT_NEWEST ? " (newer features need: weir cluster upgrade)" : "";
    int err = output_text(output, "Format:    %" PRIu32 "%s\n", cluster->format, advice);
    if (err != 0 || cluster->voters_count == 0) {
        return err != 0 ? err : print_no_voters(output, table);
    }
    err = cluster->leader != 0 ? output_text(output, "Leader:    actor %u", cluster->leader)
                               : output_text(output, "Leader:    none");
    for (size_t i = 0; err == 0 && i < cluster->voters_count; i++) {
        err = output_text(output, "%s%u", i == 0 ? "; voters: " : ", ", cluster->voters[i]);
    }
    return err != 0 ? err : output_text(output, "\n");
}

static int print_alarms(struct output *output, const struct cluster_table *table)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < table->alarms_count; i++) {
        err = output_text(output, "%sALARM:%s     ", output_paint(output, PAINT_ALARM),
                          output_paint(output, PAINT_NONE));
        if (err == 0) {
            err = status_append_lines(&output->buffer, table->alarms[i].line);
        }
    }
    return err;
}

static int print_member_alarms(struct output *output, const struct weir_member *row)
{
    struct bytes rest = bytes_from(row->alarms);
    while (rest.length > 0) {
        const uint8_t *end = memchr(rest.data, '\n', rest.length);
        size_t length = end ? (size_t)(end - rest.data) + 1 : rest.length;
        const struct weir_bytes line = {.data = rest.data, .length = length - (end != NULL)};
        rest = bytes_of(rest.data + length, rest.length - length);
        if (output_text(output, "%sALARM:%s     actor %u: ", output_paint(output, PAINT_ALARM),
                        output_paint(output, PAINT_NONE), row->actor) != 0 ||
            status_append_lines(&output->buffer, line) != 0) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Names the members whose alarms are not known, either those with a link or those without.
static int print_unknown(struct output *output, const struct cluster_table *table,
                         bool is_connected)
{
    bool is_any = false;
    for (size_t i = 0; i < table->members_count; i++) {
        const struct weir_member *row = &table->members[i];
        if (row->is_self || row->knows_alarms || row->state == WEIR_MEMBER_RETIRED ||
            row->is_connected != is_connected) {
            continue;
        }
        if (output_text(output, "%s%u", is_any ? ", " : "Unknown:   the health of actor ",
                        row->actor) != 0) {
            return ERR_MEMORY;
        }
        is_any = true;
    }
    if (!is_any) {
        return 0;
    }
    return output_text(output, " (%s)\n", is_connected ? "not reported yet" : "no link");
}

static int print_health_of_others(struct output *output, const struct cluster_table *table)
{
    for (size_t i = 0; i < table->members_count; i++) {
        if (!table->members[i].is_self && print_member_alarms(output, &table->members[i]) != 0) {
            return ERR_MEMORY;
        }
    }
    int err = print_unknown(output, table, false);
    return err != 0 ? err : print_unknown(output, table, true);
}

static int print_outage(struct output *output, const struct weir_cluster_status *cluster)
{
    if (cluster->why_no_leader.length == 0) {
        return 0;
    }
    if (output_text(output,
                    "%sFailing:%s   numbered produces (--expect, --key, --producer), Redis writes "
                    "such as\n           XADD, and linearizable reads\n",
                    output_paint(output, PAINT_ALARM), output_paint(output, PAINT_NONE)) != 0 ||
        status_append_labelled(&output->buffer, "Cause:     ", cluster->why_no_leader) != 0) {
        return ERR_MEMORY;
    }
    return output_text(
        output, "\n%s",
        cluster->may_produce
            ? "Working:   plain produces, and reads and subscriptions in arrival order\n"
            : "");
}

static int print_scrub(struct output *output, const struct weir_cluster_status *cluster)
{
    double percent = cluster->scrub_total > 0
                         ? 100 * (double)cluster->scrub_checked / (double)cluster->scrub_total
                         : 100;
    return output_text(output,
                       "Scrub:     %" PRIu64 " of %" PRIu64 " checked (%.1f %%), %" PRIu64
                       " damaged, %" PRIu64 " repaired\n"
                       "           (background check of the disk, in groups of up to 64 events)\n",
                       cluster->scrub_checked, cluster->scrub_total, percent,
                       cluster->damaged_chunks, cluster->repaired_chunks);
}

static int print_head(struct output *output, const struct weir_cluster_status *cluster)
{
    struct buffer *out = &output->buffer;
    const char *produce = cluster->may_produce ? "\nProduce:   yes" : "\nProduce:   no: ";
    if (status_append_labelled(out, "Cluster:   ", cluster->cluster_name) != 0 ||
        output_text(output, " (%s)\nNode:      actor %u (%s)", cluster->cluster, cluster->actor,
                    cluster->node) != 0 ||
        status_append_labelled(out, ", ", cluster->phase) != 0 ||
        status_append_labelled(out, produce, cluster->why_not) != 0) {
        return ERR_MEMORY;
    }
    return output_text(output, "\n");
}

int cluster_print_status(struct output *output, const struct cluster_table *table)
{
    const struct weir_cluster_status *cluster = table->status;
    int err = print_head(output, cluster);
    err = err != 0 ? err : print_frontier(output, table);
    err = err != 0 ? err
                   : output_text(output,
                                 "Events:    %" PRIu64 " from other nodes, %" PRIu64
                                 " duplicates (%.3f copies per event)\n",
                                 cluster->events_applied, cluster->events_duplicate,
                                 status_copies_per_event(cluster->events_applied,
                                                         cluster->events_duplicate));
    err = err != 0 ? err : print_links(output, table);
    err = err != 0 ? err : print_scrub(output, cluster);
    err = err != 0 ? err : print_numbering(output, table);
    if (err != 0 || print_outage(output, cluster) != 0 || print_alarms(output, table) != 0 ||
        print_health_of_others(output, table) != 0) {
        return ERR_MEMORY;
    }
    if (cluster->text.length > 0) {
        err = status_append_lines(&output->buffer, cluster->text);
    }
    return err != 0 ? err : print_rows(output, table);
}

static int print_verdict(struct output *output, const struct weir_member *row)
{
    int err = output_text(output, "actor %u: ", row->actor);
    if (err != 0) {
        return err;
    }
    switch (row->verdict) {
    case WEIR_VERDICT_DIVERGED:
        if (row->diverged_since == 0) {
            return output_text(output, "DIVERGED in the number of events of actor %u\n",
                               row->diverged_actor);
        }
        return output_text(output, "DIVERGED since %" PRIu64 " of actor %u\n", row->diverged_since,
                           row->diverged_actor);
    case WEIR_VERDICT_EQUAL:
        return output_text(output, "equal\n");
    case WEIR_VERDICT_BEHIND:
        return output_text(output, "behind this node\n");
    case WEIR_VERDICT_AHEAD:
        return output_text(output, "ahead of this node\n");
    case WEIR_VERDICT_UNKNOWN:
        break;
    }
    return output_text(
        output, "%s\n",
        row->is_self ? "equal (this node)"
        : row->is_copy
            ? "not compared: it runs from a copy of its data directory (see weir cluster status)"
        : row->is_connected ? "did not answer"
                            : "cannot be reached");
}

static int print_split(struct output *output, const struct cluster_table *table)
{
    struct alarm_line alarm;
    uint16_t actor;
    if (!find_split(table, &alarm, &actor)) {
        return 0;
    }
    if (output_text(output, "%sALARM:%s ", output_paint(output, PAINT_ALARM),
                    output_paint(output, PAINT_NONE)) != 0 ||
        (actor != 0 && output_text(output, "actor %u: ", actor) != 0)) {
        return ERR_MEMORY;
    }
    return status_append_lines(&output->buffer, bytes_to(alarm.line));
}

int cluster_print_verdicts(struct output *output, const struct cluster_table *table)
{
    struct weir_bytes text = table->status->text;
    int err = has_own_row(table)
                  ? 0
                  : output_text(output, "this node is not a member of a cluster yet\n");
    for (size_t i = 0; err == 0 && i < table->members_count; i++) {
        const struct weir_member *row = &table->members[i];
        if (counts(row)) {
            err = print_verdict(output, row);
        }
        if (err == 0 && has_lag(row)) {
            err = output_text(output, "this node is missing events of actor %u\n", row->actor);
        }
    }
    if (err == 0 && text.length > 0) {
        err = status_append_lines(&output->buffer, text);
    }
    if (err == 0 && table->status->checksum != 0) {
        err = output_text(output, "checksum of this node's log: %016" PRIx64 "\n",
                          table->status->checksum);
    }
    return err != 0 ? err : print_split(output, table);
}

// --- JSON --------------------------------------------------------------------------------------

// libweir's states and verdicts have the numbers of the protocol.
static struct cluster_row row_from(const struct weir_member *member)
{
    return (struct cluster_row){
        .node = status_uuid(member->node),
        .actor = member->actor,
        .state = (uint8_t)member->state,
        .verdict = (uint8_t)member->verdict,
        .flags = (member->is_self ? (uint32_t)CLUSTER_ROW_SELF : 0) |
                 (member->is_connected ? (uint32_t)CLUSTER_ROW_CONNECTED : 0) |
                 (member->is_source_direct ? (uint32_t)CLUSTER_ROW_SOURCE_DIRECT : 0) |
                 (member->is_encrypted ? (uint32_t)CLUSTER_ROW_ENCRYPTED : 0) |
                 (member->is_lag_unknown ? (uint32_t)CLUSTER_ROW_LAG_UNKNOWN : 0),
        .source = member->source,
        .run = member->run,
        .held = member->held,
        .claimed = member->claimed,
        .lag_ms = member->lag_ms,
        .promised = member->promised,
        .seal = member->seal,
        .diverged_actor = member->diverged_actor,
        .diverged_since = member->diverged_since,
        .address = bytes_from(member->address),
        .version = bytes_from(member->version),
    };
}

static void write_members(struct json_writer *to, const struct cluster_table *table, bool has_all)
{
    const char *comma = "";
    json_write(to, ",\"members\":[");
    for (size_t i = 0; i < table->members_count; i++) {
        if (has_all || counts(&table->members[i])) {
            const struct cluster_row row = row_from(&table->members[i]);
            const struct bytes alarms = bytes_from(table->members[i].alarms);
            json_write(to, comma);
            status_json_write_member(to, &row, table->members[i].knows_alarms ? &alarms : NULL);
            comma = ",";
        }
    }
    json_write(to, "]");
}

// Returns the line of the node's own alarm, or nothing.
static struct bytes find_alarm(const struct cluster_table *table, const char *code)
{
    for (size_t i = 0; i < table->alarms_count; i++) {
        if (bytes_equal(bytes_from(table->alarms[i].code), bytes_of_text(code))) {
            return bytes_from(table->alarms[i].line);
        }
    }
    return bytes_of(NULL, 0);
}

int cluster_print_status_json(struct output *output, const struct cluster_table *table)
{
    const struct weir_cluster_status *status = table->status;
    const struct uuid cluster = status_uuid(status->cluster);
    const struct uuid node = status_uuid(status->node);
    struct reply_cluster reply = {
        .cluster_name = bytes_from(status->cluster_name),
        .cluster = bytes_of(cluster.bytes, sizeof cluster.bytes),
        .node = bytes_of(node.bytes, sizeof node.bytes),
        .actor = status->actor,
        .phase = bytes_from(status->phase),
        .may_produce = status->may_produce,
        .why_not = bytes_from(status->why_not),
        .frontier = status->frontier,
        .waits_for = status->waits_for,
        .events_applied = status->events_applied,
        .events_duplicate = status->events_duplicate,
        .damaged_chunks = status->damaged_chunks,
        .repaired_chunks = status->repaired_chunks,
        .scrub_checked = status->scrub_checked,
        .scrub_total = status->scrub_total,
        .text = bytes_from(status->text),
        .format = status->format,
        .leader = status->leader,
        .why_no_leader = bytes_from(status->why_no_leader),
    };
    for (size_t i = 0; i < status->voters_count && i < VOTERS_MAX; i++) {
        reply.voters[reply.voters_count++] = status->voters[i];
    }
    reply.alarms = find_alarm(table, "disk_full"); // decides which services are unavailable
    struct json_writer to = {.out = &output->buffer};
    status_json_open_cluster(&to, &reply);
    write_members(&to, table, true);
    json_write(&to, ",\"alarms\":[");
    for (size_t i = 0; i < table->alarms_count; i++) {
        const struct weir_alarm *alarm = &table->alarms[i];
        json_write(&to, i > 0 ? "," : "");
        status_json_write_alarm(&to, bytes_from(alarm->code), bytes_from(alarm->text));
    }
    json_write(&to, "]}\n");
    return to.err;
}

int cluster_print_verdicts_json(struct output *output, const struct cluster_table *table)
{
    struct json_writer to = {.out = &output->buffer};
    json_write_format(&to, "{\"equal\":%s", cluster_are_equal(table) ? "true" : "false");
    json_write_field(&to, ",\"text\":", bytes_from(table->status->text));
    if (table->status->checksum != 0) {
        json_write_format(&to, ",\"checksum\":\"%016" PRIx64 "\"", table->status->checksum);
    }
    write_members(&to, table, false);
    struct alarm_line alarm;
    uint16_t actor;
    if (find_split(table, &alarm, &actor)) {
        json_write(&to, ",\"alarm\":");
        status_json_write_alarm(&to, alarm.code, alarm.text);
    }
    json_write(&to, "}\n");
    return to.err;
}
