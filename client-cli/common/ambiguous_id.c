// The node has events of an actor if its cursor has an entry for that actor.

#include "client-cli/common/ambiguous_id.h"

#include <stdlib.h>

#include "proto/text/moment.h"

// A cursor is written as "@1042.1,998.2".
static bool has_actor(const char *cursor, uint16_t actor)
{
    for (const char *dot = strchr(cursor, '.'); dot; dot = strchr(dot + 1, '.')) {
        if (strtoul(dot + 1, NULL, 10) == actor) {
            return true;
        }
    }
    return false;
}

static int ask_for_actor(const struct cli *cli, struct weir *weir, uint16_t actor, bool *exists_out)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_ping(weir, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    const char *cursor = "@";
    err = weir_result_cursor(result, &cursor);
    if (err < 0) {
        cli_say("cannot read the node's cursor: %s", err_text(err));
        return STATUS_FAILURE;
    }
    *exists_out = has_actor(cursor, actor);
    return 0;
}

int ambiguous_id_check(const struct cli *cli, const char *option, const char *text)
{
    struct event_id id;
    if (!text || !moment_resembles_id(bytes_of_text(text), &id)) {
        return 0;
    }
    struct weir *weir = NULL;
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    bool exists = false;
    status = ask_for_actor(cli, weir, id.actor, &exists);
    weir_free(weir);
    if (status != 0 || exists) {
        return status;
    }
    char digits[EVENT_ID_TEXT_LENGTH + 1];
    event_id_format(id, digits);
    cli_say("%s: '%s' looks like a time, but %s takes an id, and this node has no events of "
            "actor %u. To start at a time, use --since 2026-11-21; for the id, write %s",
            option, text, option, id.actor, digits);
    return STATUS_USAGE;
}
