// A cluster's restores are only told to a new connection, and a node that is catching up cannot
// tell them. So a second connection asks, and may change nodes. One answer lasts for the whole run,
// because a restore ends the worker's connection for good.

#include "client-cli/connect/webhook/webhook_ids.h"

#include "client-cli/follow/attempts.h"
#include "client-cli/follow/link_end.h"

enum { SILENCE_MS = 20000 };

bool webhook_ids_are_unique(const struct connect_options *options,
                            const struct weir_definition *definition)
{
    return connect_ids_are_unique(options, definition->queue == WEBHOOK_QUEUE);
}

// Has the results of a link_end function. ERR_FOREIGN: the worker is at another cluster.
static int ask_node(struct link_end *node, struct weir *worker, struct message_ids *ids)
{
    int result = link_end_open(node);
    if (result != 0) {
        return result;
    }
    const char *cursor;
    if (weir_cursor_carry(worker, node->cluster.id, "@", &cursor) == ERR_FOREIGN) {
        return link_end_fail(node, ERR_FOREIGN,
                             "the addresses lead to different clusters: check --host");
    }
    struct reason reason = {0};
    int err = message_ids_init(ids, &node->cluster, &reason);
    return err ? link_end_fail(node, err, reason.text[0] ? reason.text : err_text(err)) : 0;
}

int webhook_ids_prepare(const struct cli *cli, const struct connect_options *options,
                        struct weir *worker, uint32_t failures_max, struct message_ids *ids)
{
    struct link_end node = {
        .options = &cli->connection, .silence_ms = SILENCE_MS, .wake_fd = cli->wake_fd};
    struct attempts attempts = {.wake_fd = cli->wake_fd, .node = &node.first};
    while (attempts_next(&attempts)) {
        int result = ask_node(&node, worker, ids);
        link_end_close(&node);
        if (result == 0) {
            return 0;
        }
        if (result == WEIR_WOKEN) {
            break;
        }
        attempts_say(&attempts, "%s", node.failure);
        if (result == ERR_FOREIGN || result == ERR_MEMORY) {
            return result == ERR_MEMORY ? STATUS_NO_RESOURCES : STATUS_FAILURE;
        }
        attempts_fail(&attempts, NULL);
        if (options->is_once && attempts.failures >= failures_max) {
            return STATUS_CANNOT_CONNECT;
        }
    }
    return cli_status_of_signal(cli);
}
