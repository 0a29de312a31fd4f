// A comparison with members that have problems waits for them, so it is not repeated in each run.

#include "client-cli/backup/backup_node.h"

#include <stdio.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/clock.h"
#include "proto/base/limits.h"

enum { COMPARE_MS = 60 * 1000 };

void backup_node_init(struct backup_node *node, const struct cli *cli, bool reports_changes)
{
    *node = (struct backup_node){.cli = cli, .reports_changes = reports_changes};
    connection_options_addresses(&cli->connection, &node->addresses);
}

// Compares the node with the other members, and may replace *weir by a better node.
static int compare_node(struct backup_node *node, const struct cli *cli, struct weir **weir)
{
    struct freshness *freshness = &node->freshness;
    const struct freshness_report before = freshness->report;
    if (before.problems > 0 && !instant_reached(node->compare_at, clock_now()) &&
        strcmp(node->compared, weir_address(*weir)) == 0) {
        return 0; // it would wait for the same members again
    }
    int status = freshness_check(freshness, cli, true, weir);
    if (status != 0) {
        return status;
    }
    snprintf(node->compared, sizeof node->compared, "%s", weir_address(*weir));
    node->compare_at = instant_add(clock_now(), duration_ms(COMPARE_MS));
    for (size_t i = 0; node->addresses.count > 1 && i < node->addresses.count; i++) {
        if (strcmp(node->addresses.list[i], freshness->cli.connection.hosts[0]) == 0) {
            node->first_address = i;
        }
    }
    if (node->reports_changes && strcmp(before.text, freshness->report.text) != 0) {
        if (freshness->report.problems > 0) {
            cli_say("newer events may be missing in the backup: %s. See `weir cluster status'",
                    freshness->report.text);
        } else {
            cli_remark(cli, "the node has the events of all members again");
        }
    }
    return 0;
}

// Tells a wrong token from an outage, also if the backup lacks nothing and no fetch follows.
static int check_rights(struct backup_node *node, struct weir *weir)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int outcome = weir_strand(weir, ACTORS_MAX, COUNTER_MAX, NULL, &ticket); // no such chunk
    outcome = outcome != 0 ? outcome : weir_wait_result(weir, ticket, -1, &result);
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(node->cli);
    }
    if (outcome != 0) {
        node->failure = outcome == WEIR_ERR_DENIED ? BACKUP_NODE_REFUSES : BACKUP_NODE_GONE;
        return cli_failed(weir, outcome);
    }
    if (result->err != WEIR_ERR_DENIED) {
        return 0;
    }
    cli_say("%s", result->text);
    node->failure = BACKUP_NODE_REFUSES;
    return STATUS_FAILURE;
}

int backup_node_connect(struct backup_node *node, bool checks_rights, struct weir **weir_out)
{
    const struct connection_addresses *addresses = &node->addresses;
    struct cli cli = *node->cli;
    const char *access;
    if (addresses->count > 1) {
        connection_addresses_rotate(addresses, node->first_address, cli.connection.hosts);
        cli.connection.hosts_count = cli.connection.addresses_count = addresses->count;
    }
    *weir_out = NULL;
    node->failure = BACKUP_NODE_UNAVAILABLE;
    int status = administrator_open(&cli, true, &access, weir_out);
    if (status == STATUS_FAILURE) {
        node->failure = BACKUP_NODE_REFUSES;
    }
    status = status != 0 || !checks_rights ? status : check_rights(node, *weir_out);
    return status != 0 ? status : compare_node(node, &cli, weir_out);
}
