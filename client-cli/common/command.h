// A subcommand of `weir`, and what every one of them is given.
#pragma once

#include <argp.h>
#include <signal.h>

#include "client-cli/common/connection_options.h"
#include "client-cli/common/print_event.h"
#include "client/weir.h"
#include "proto/base/err.h"

// Exit statuses; scripts rely on them.
enum {
    STATUS_OK = 0,
    STATUS_FAILURE = 1,
    STATUS_USAGE = 2,
    STATUS_CANNOT_CONNECT = 3,
    STATUS_FEWER_REPLICAS = 4, // produced, but on fewer nodes than asked for
    STATUS_NOT_FOUND = 5,
    STATUS_NOT_EQUAL = 6, // the members of the cluster do not hold the same
    STATUS_TIMED_OUT = 7,
    STATUS_SKIPPED = 8,       // produced, but for lines that were passed over as asked
    STATUS_NOT_CURRENT = 9,   // saved or removed, but other members may have newer events
    STATUS_CONFLICT = 10,     // the namespace is not at the expected version
    STATUS_FENCED = 11,       // the producer's epoch is stale, or its sequence has a gap
    STATUS_GONE = 12,         // --on-gone fail: events were removed or lost
    STATUS_NO_RESOURCES = 13, // link: out of memory or threads, so a restart may help
    STATUS_SIGNAL = 128,      // plus the signal's number
};

// The key of --output. A command lists the option in its table, with its own help text, and
// command_parse reads the value. The keys of a command's own options begin at 0x200.
enum { OPTION_OUTPUT = 0x1ff };

// The row of --data in the table of a command that prints events. command_parse reads the value.
enum { OPTION_DATA_FORM = 0x1fe };
#define DATA_FORM_OPTION                                                                           \
    {                                                                                              \
        "data", OPTION_DATA_FORM, "FORM", 0,                                                       \
            "text, or json: print data that is JSON as a value, not as a string; json "            \
            "implies --output json (default: text)",                                               \
            0                                                                                      \
    }

struct cli {
    struct connection_options connection;
    const volatile sig_atomic_t *signal;   // the signal that asked us to end, 0: none
    int wake_fd;                           // readable from then on
    const struct command *const *commands; // all, NULL at the end
    int (*help)(void);                     // prints that of `weir' itself
};

// The kind of argument that follows a command or an action, for shell completion.
enum operand { OPERAND_OTHER, OPERAND_FILE, OPERAND_DIRECTORY, OPERAND_SUBSCRIPTION };

// A word that selects what a command does: the `list' of `weir access list'.
struct action {
    const char *name;
    enum operand
        operand; // OPERAND_OTHER, OPERAND_FILE, or OPERAND_SUBSCRIPTION for one that exists
};

// The names of actions for a message: "list, add or remove".
struct action_names {
    char text[256];
};

struct command {
    const char *name;
    const char *summary;
    const struct argp *argp;
    const struct action *actions; // ended by one without a name; NULL: it has none
    enum operand operand;         // OPERAND_OTHER, OPERAND_FILE or OPERAND_DIRECTORY
    bool prints_events;           // --output may also be raw or data
    // argv[0] is "weir NAME". Returns the exit status.
    int (*run)(struct cli *cli, int argc, char **argv);
};

extern const struct command command_access;
extern const struct command command_backup;
extern const struct command command_bench;
extern const struct command command_blob;
extern const struct command command_cluster;
extern const struct command command_completion;
extern const struct command command_consume;
extern const struct command command_exec;
extern const struct command command_export;
extern const struct command command_followers;
extern const struct command command_get;
extern const struct command command_help;
extern const struct command command_import;
extern const struct command command_last;
extern const struct command command_link;
extern const struct command command_namespaces;
extern const struct command command_ping;
extern const struct command command_produce;
extern const struct command command_request;
extern const struct command command_restore;
extern const struct command command_retention;
extern const struct command command_rm;
extern const struct command command_run;
extern const struct command command_status;
extern const struct command command_subscriptions;
extern const struct command command_top;
extern const struct command command_trace;
extern const struct command command_transact;

// Parses the arguments of a command that has --output. `input` is for the command's own parser.
// `format` holds the default, and is set if the option is given. A usage error ends the program.
void command_parse(const struct command *command, int argc, char **argv, void *input,
                   enum format *format);

// The index of the action with this name, or -1.
int actions_find(const struct action *actions, const char *name);
// The same, but an unknown name ends the program with a usage error that lists the actions.
int actions_parse(const struct action *actions, const char *name, struct argp_state *state);
struct action_names actions_names(const struct action *actions);

// A line on stderr that begins with "weir: ": what went wrong.
void cli_say(const char *format, ...) PRINTF_LIKE(1, 2);
// The same for what is good to know and no error: not with --quiet.
void cli_remark(const struct cli *cli, const char *format, ...) PRINTF_LIKE(2, 3);
// The same, with -v only.
void cli_say_verbose(const struct cli *cli, const char *format, ...) PRINTF_LIKE(2, 3);

// The exit status for an error.
int cli_status(int err);

// The exit status after a signal.
int cli_status_of_signal(const struct cli *cli);

// Connects, or says why not. `silence_ms` as in struct weir_options. Returns 0 or the exit status.
int cli_open(const struct cli *cli, enum weir_reconnect reconnect, uint32_t silence_ms,
             struct weir **weir_out);
// The same with all options but the name, which are completed. The addresses are cli's, in their
// order, unless they have some.
int cli_open_with(const struct cli *cli, struct weir_options *options, struct weir **weir_out);
// The same; gives up after `timeout_ms` (-1: as the options say).
int cli_open_within(const struct cli *cli, struct weir_options *options, int64_t timeout_ms,
                    struct weir **weir_out);
// The same; also gives the uuid of the node.
int cli_open_known(const struct cli *cli, struct weir_options *options, int64_t timeout_ms,
                   struct weir **weir_out, char node_out[WEIR_UUID_TEXT_SIZE]);
// Like cli_open_with; also gives the uuid of the cluster.
int cli_open_cluster(const struct cli *cli, struct weir_options *options, struct weir **weir_out,
                     char cluster_out[WEIR_UUID_TEXT_SIZE]);

// The uuids that a node gives when it accepts a connection.
struct cli_peer {
    char node[WEIR_UUID_TEXT_SIZE];
    char cluster[WEIR_UUID_TEXT_SIZE];
    char former_cluster[WEIR_UUID_TEXT_SIZE]; // of the backup that was restored; or empty
};
// Like cli_open_within; also gives these uuids.
int cli_open_peer(const struct cli *cli, struct weir_options *options, int64_t timeout_ms,
                  struct weir **weir_out, struct cli_peer *peer_out);

// Why the last call failed with `err`, or why the client has ended; returns the exit status.
int cli_failed(const struct weir *weir, int err);

// Waits for the result of a request, whose call returned `err` and the ticket. Returns 0, or says
// what is wrong and returns the exit status.
int cli_result(const struct cli *cli, struct weir *weir, int err, uint64_t ticket,
               const struct weir_result **result_out);
