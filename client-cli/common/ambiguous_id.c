// The node has events of an actor if its cursor has an entry for that actor.

#include "client-cli/common/ambiguous_id.h"

#include <string.h>

#include "client-cli/common/read_start.h"
#include "proto/text/moment.h"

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
    struct version_vector held = {0};
    status = read_start_ask_held(cli, weir, &held);
    bool exists = version_vector_get(&held, id.actor) > 0;
    version_vector_deinit(&held);
    weir_free(weir);
    if (status != 0 || exists) {
        return status;
    }
    char digits[EVENT_ID_TEXT_LENGTH + 1];
    event_id_format(id, digits);
    bool is_until = strcmp(option, "--until") == 0;
    cli_say("%s: '%s' looks like a time, but is read as an id, and this node has no events of "
            "actor %u. To %s at a time, use %s 2026-11-21; for the id, write %s",
            option, text, id.actor, is_until ? "end" : "start", is_until ? option : "--since",
            digits);
    return STATUS_USAGE;
}
