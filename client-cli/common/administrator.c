// The node says where its socket is. It may be on another machine, or in a container: then the path
// leads nowhere, or to another node. Then the client stays where it is, and what it asks is refused
// with the remedy.

#include "client-cli/common/administrator.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { SOCKET_WAIT_MS = 2000 }; // a node that is stuck still tells its status

// Empty: the node has none that can be used from here.
static void find_socket(struct weir *weir, int64_t timeout_ms, const char **access_out,
                        char path[CONNECTION_ADDRESS_SIZE])
{
    const struct weir_access_action action = {.size = sizeof action, .kind = WEIR_ACCESS_SOCKET};
    const struct weir_result *result;
    uint64_t ticket = 0;
    path[0] = '\0';
    *access_out = NULL;
    if (weir_access(weir, &action, NULL, &ticket) == 0 &&
        weir_wait_result(weir, ticket, timeout_ms, &result) == 0 && result->err == 0) {
        struct weir_bytes text = result->access->text;
        *access_out = result->access->is_on ? "on" : "off";
        snprintf(path, CONNECTION_ADDRESS_SIZE, "%.*s", (int)text.length,
                 text.length > 0 ? (const char *)text.data : "");
        path[path[0] == '/' && access(path, W_OK) == 0 ? strlen(path) : 0] = '\0';
    }
}

static int open_at_any(const struct cli *cli, const char *const *list, size_t count, bool always,
                       const char **access_out, struct weir **weir_out)
{
    char path[CONNECTION_ADDRESS_SIZE];
    struct cli_peer peer = {0};
    struct cli_peer found = {0};
    const char *addresses[] = {path};
    struct weir_options named = {.reconnect = WEIR_RECONNECT_NEVER,
                                 .addresses = list,
                                 .addresses_count = count,
                                 .begins_with_first = true};
    struct weir_options at_socket = {
        .reconnect = WEIR_RECONNECT_NEVER, .addresses = addresses, .addresses_count = 1};
    int status = cli_open_peer(cli, &named, -1, weir_out, &peer);
    if (status != 0) {
        return status;
    }
    find_socket(*weir_out, always ? -1 : SOCKET_WAIT_MS, access_out, path);
    bool needs_it = always || (*access_out && strcmp(*access_out, "on") == 0);
    if (!needs_it || !path[0] || connection_options_has_credential(&cli->connection)) {
        return 0;
    }
    struct weir *other;
    status = cli_open_peer(cli, &at_socket, -1, &other, &found);
    if (status == 0 && strcmp(found.node, peer.node) != 0) {
        weir_free(other);
        return 0;
    }
    weir_free(*weir_out);
    *weir_out = status == 0 ? other : NULL;
    return status;
}

// A node that is retired, or has not caught up, accepts the connection but no token.
static bool refuses_tokens(const struct cli *cli, struct weir *weir)
{
    const struct weir_cluster_action action = {.size = sizeof action, .kind = WEIR_CLUSTER_STATUS};
    const struct weir_result *result;
    uint64_t ticket = 0;
    if (!connection_options_has_credential(&cli->connection) ||
        weir_cluster(weir, &action, NULL, &ticket) != 0 ||
        weir_wait_result(weir, ticket, SOCKET_WAIT_MS, &result) != 0 ||
        result->err != WEIR_ERR_BUSY) {
        return false;
    }
    cli_remark(cli, "%s accepts no token now: trying the next address", weir_address(weir));
    return true;
}

int administrator_open(const struct cli *cli, bool always, const char **access_out,
                       struct weir **weir_out)
{
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    for (size_t first = 0;; first++) {
        size_t count = addresses.count - first;
        int status = open_at_any(cli, addresses.list + first, count, always, access_out, weir_out);
        if (status != 0 || count == 1 || !refuses_tokens(cli, *weir_out)) {
            return status;
        }
        weir_free(*weir_out);
        *weir_out = NULL;
    }
}

int administrator_open_at(const struct cli *cli, const char *address, bool always,
                          struct weir **weir_out)
{
    const char *access_state;
    return address ? open_at_any(cli, &address, 1, always, &access_state, weir_out)
                   : administrator_open(cli, always, &access_state, weir_out);
}
