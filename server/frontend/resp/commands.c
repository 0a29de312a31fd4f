// The table of commands: arity, right, pipeline class and handler. It is searched from the top, so
// the frequent commands come first.

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/handlers.h"

static const struct resp_command COMMANDS[] = {
    // Writing to streams

    // Reading streams and keys

    // Consumer groups

    // Transactions

    // The connection
    {"ping", -1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_PING},

    // MeiliES and EventflowDB

    // Refused
};

const struct resp_command *resp_command_find(struct bytes name)
{
    for (size_t i = 0; i < sizeof COMMANDS / sizeof *COMMANDS; i++) {
        if (resp_argument_is(name, COMMANDS[i].name)) {
            return &COMMANDS[i];
        }
    }
    return NULL;
}
