// A subcommand of `weir`, and what every one of them is given.
#pragma once

#include <signal.h>

#include "client-cli/common/connection_options.h"
#include "client-cli/common/option.h"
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
    STATUS_DOUBLED = 14,      // produced, but some lines may be stored twice
    STATUS_SIGNAL = 128,      // plus the signal's number
};

enum cursor_use { CURSOR_START, CURSOR_AFTER, CURSOR_USES_COUNT };

struct cli {
    struct connection_options connection;
    const volatile sig_atomic_t *signal;      // the signal that asked us to end, 0: none
    int wake_fd;                              // readable from then on
    const struct command *const *commands;    // all, NULL at the end
    const struct command *program;            // `weir' itself
    struct buffer cursors[CURSOR_USES_COUNT]; // see ancestry_convert_option
    char cursors_cluster[WEIR_UUID_TEXT_SIZE];
    bool only_administers; // as in struct weir_options
};

// The headings under which `weir --help' lists the commands.
enum task { TASK_WRITE, TASK_READ, TASK_WORK, TASK_OPERATE, TASK_COPY, TASK_OTHER, TASKS_COUNT };

struct command {
    const char *name;
    const char *summary;
    enum task task;
    const struct syntax *syntax;
    // argv[0] is "weir NAME". Returns the exit status.
    int (*run)(struct cli *cli, int argc, char **argv);
};

extern const struct command command_access;
extern const struct command command_backup;
extern const struct command command_bench;
extern const struct command command_blob;
extern const struct command command_clients;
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
extern const struct command command_mqtt;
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
extern const struct command command_timers;
extern const struct command command_top;
extern const struct command command_trace;
extern const struct command command_transact;
extern const struct command command_version;

// Parses the arguments into `input`, which holds the defaults, and into cli->connection. Help and
// errors end the program. It connects only to check an opaque cursor.
void command_parse(const struct command *command, struct cli *cli, int argc, char **argv,
                   void *input);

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

// Prints the text, or the error's own if that is NULL or empty, and returns the exit status.
int cli_fail(int err, const char *text);

// The exit status for the outcome of a wait: 0, WEIR_WOKEN, or an error, which is printed with this
// text or with the client's reason.
int cli_end_wait(const struct cli *cli, int outcome, const char *text);
int cli_waited(const struct cli *cli, const struct weir *weir, int outcome);

// Why the last call failed with `err`, or why the client has ended; returns the exit status.
int cli_failed(const struct weir *weir, int err);

// Waits for the result of a request, whose call returned `err` and the ticket. Returns 0, or says
// what is wrong and returns the exit status.
int cli_result(const struct cli *cli, struct weir *weir, int err, uint64_t ticket,
               const struct weir_result **result_out);
// The same, but the caller handles a refusal.
int cli_answer(const struct cli *cli, struct weir *weir, int err, uint64_t ticket,
               const struct weir_result **result_out);
