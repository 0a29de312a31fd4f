#include "client-cli/common/best_node.h"

// After this time the command goes on with the client as it is, and meets any trouble itself.
enum { CHOICE_MS = 30000 };

int best_node_choose(const struct cli *cli, struct weir *weir)
{
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    int outcome = addresses.count > 1 ? weir_wait_best_node(weir, CHOICE_MS) : 0;
    if (outcome < 0 || outcome == WEIR_WOKEN) {
        return cli_waited(cli, weir, outcome);
    }
    const struct weir_notice *notice;
    while (weir_next(weir, &notice) == 0) {
        if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
            cli_say_verbose(cli, "%s", notice->connection->text);
        }
    }
    return 0;
}
