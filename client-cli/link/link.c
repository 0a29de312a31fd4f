// `weir link`: its options, and a thread for each direction. When one direction stops, or a signal
// arrives, an eventfd wakes the others.

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client-cli/common/gone_notices.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/unit_status.h"
#include "client-cli/link/direction.h"
#include "client-cli/link/link_end.h"
#include "client-cli/link/link_list.h"
#include "proto/model/glob.h"

enum {
    OPTION_REMOTE = 0x200,
    OPTION_REMOTE_TOKEN_FILE,
    OPTION_REMOTE_CA,
    OPTION_REMOTE_TLS,
    OPTION_REMOTE_INSECURE,
    OPTION_SEND,
    OPTION_SEND_INTO,
    OPTION_RECEIVE,
    OPTION_RECEIVE_INTO,
    OPTION_FROM,
    OPTION_SINCE,
    OPTION_ORDER,
    OPTION_BARE,
    OPTION_ON_MISFIT,
    OPTION_ON_LOST,
    OPTION_HEARTBEAT,
    OPTION_STALE,
    OPTION_OLDER,
};
enum { ACTION_RUN, ACTION_RESET, ACTION_LIST };
enum { SEND, RECEIVE, DIRECTIONS_COUNT };
enum { HEARTBEAT_MS = 5 * 60 * 1000, HEARTBEAT_MIN_MS = 100 };

struct options {
    struct connection_options *connection;
    struct connection_options remote;
    int action;
    const char *name;
    struct patterns patterns[DIRECTIONS_COUNT];
    const char *into[DIRECTIONS_COUNT];
    struct weir_subscribe_options subscribe;
    struct copier_config copier;
    bool has_copy_option;
    bool is_sure;
    uint64_t stale_ms;
    enum format format;
};

static const struct action actions[] = {
    [ACTION_RUN] = {"run"}, [ACTION_RESET] = {"reset"}, [ACTION_LIST] = {"list"}, {0}};

static const struct argp_option option_table[] = {
    {NULL, 0, NULL, 0, "For run and reset:", 1},
    {"send", OPTION_SEND, "PATTERN", 0, "Copy these events to the remote cluster; repeatable", 1},
    {"send-into", OPTION_SEND_INTO, "PREFIX", 0, "Put this before their namespaces", 1},
    {"receive", OPTION_RECEIVE, "PATTERN", 0,
     "Copy these events from the remote cluster; repeatable", 1},
    {"receive-into", OPTION_RECEIVE_INTO, "PREFIX", 0, "Put this before their namespaces", 1},
    {"from", OPTION_FROM, "WHERE", 0,
     "Start the first run, or a reset, at the beginning (the default of a first run), the end, or "
     "after a CURSOR of the source",
     1},
    {"since", OPTION_SINCE, "TIME", 0, "Start it at a time: 10m (ago), yesterday or 2026-11-21", 1},
    {"order", OPTION_ORDER, "ORDER", 0, "arrival, or stable (default: arrival)", 1},
    {"bare", OPTION_BARE, NULL, 0,
     "Add only the attribute copied-via, not original-* and copied-from", 1},
    {"on-misfit", OPTION_ON_MISFIT, "ACTION", 0,
     "If an event cannot be copied: wait, or skip (after a line on standard error) (default: wait)",
     1},
    {"on-lost", OPTION_ON_LOST, "ACTION", 0,
     "If a restored or wiped cluster lacks events that this link has copied from it: wait, return "
     "them, or skip them (default: wait)",
     1},
    {"heartbeat", OPTION_HEARTBEAT, "DURATION", 0,
     "How often an idle link writes its position (default: 5m)", 1},
    {"older", OPTION_OLDER, "ACTION", 0,
     "reset: if new patterns match older events, copy or skip them (default: refuse)", 1},
    {"yes", 'y', NULL, 0,
     "reset with a new start, or that takes over a bookmark: do not ask; needed without a terminal",
     1},

    {NULL, 0, NULL, 0, "The remote cluster:", 2},
    {"remote", OPTION_REMOTE, "HOST[,...]", 0, "Its nodes, as HOST or HOST:PORT", 2},
    {"remote-token-file", OPTION_REMOTE_TOKEN_FILE, "FILE", 0, "Like --token-file", 2},
    {"remote-ca", OPTION_REMOTE_CA, "FILE", 0, "Like --ca; implies --remote-tls", 2},
    {"remote-tls", OPTION_REMOTE_TLS, NULL, 0, "Like --tls", 2},
    {"remote-insecure", OPTION_REMOTE_INSECURE, NULL, 0, "Like --insecure", 2},

    {NULL, 0, NULL, 0, "For list:", 3},
    {"stale", OPTION_STALE, "DURATION", 0,
     "Fail if a position is older than this, if a link is stuck, or if no link exists", 3},
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (one object per line) (default: human)",
     3},

    {NULL, 0, NULL, 0, "The local cluster:", 90},
    {0},
};

static void add_pattern(struct patterns *patterns, const char *text, struct argp_state *state)
{
    if (strncmp(text, "/$", 2) == 0 || link_folder_has(text, strlen(text))) {
        argp_error(state, "'%s': a link never copies /$... or " LINK_FOLDER, text);
    }
    patterns_add(patterns, text, state);
}

static const char *parse_prefix(const char *text, const char *option, struct argp_state *state)
{
    size_t length = strlen(option_namespace(text, option, state));
    if (text[0] != '/' || text[length - 1] == '/' || strchr(text, '*')) {
        argp_error(state, "%s: '%s' is not a prefix such as /shops/7", option, text);
    }
    if (strcmp(text, LINK_FOLDER) == 0 || link_folder_has(text, length)) {
        argp_error(state, "%s: " LINK_FOLDER " is reserved for positions", option);
    }
    return text;
}

static void parse_start(struct options *options, int key, const char *text,
                        struct argp_state *state)
{
    struct weir_subscribe_options *subscribe = &options->subscribe;
    if (options->copier.has_start) {
        argp_error(state, "give only one --from or --since");
    }
    options->copier.has_start = true;
    options->copier.start = text;
    if (key == OPTION_SINCE) {
        subscribe->start = WEIR_START_TIME;
        subscribe->start_time_ms = moment_of_option(text, "--since", state);
        if (subscribe->start_time_ms > moment_now_ms()) {
            argp_error(state, "--since: '%s' is in the future", text);
        }
    } else if (strcmp(text, "beginning") == 0) {
        options->copier.start = "the beginning";
    } else if (strcmp(text, "end") == 0) {
        subscribe->start = WEIR_START_END;
        options->copier.start = "the end";
    } else if (text[0] == '@' && weir_cursor_check(text, NULL) == 0) {
        subscribe->start = WEIR_START_CURSOR;
        subscribe->start_cursor = text;
    } else {
        argp_error(state, "--from: '%s' is not beginning, end or a cursor such as @120.1", text);
    }
}

// Returns whether the text is the second word.
static bool parse_choice(const char *text, const char *option, const char *first,
                         const char *second, struct argp_state *state)
{
    if (strcmp(text, first) != 0 && strcmp(text, second) != 0) {
        argp_error(state, "%s: '%s' is not one of %s, %s", option, text, first, second);
    }
    return strcmp(text, second) == 0;
}

static enum copier_on_lost parse_on_lost(const char *text, struct argp_state *state)
{
    if (strcmp(text, "return") == 0) {
        return COPIER_LOST_RETURN;
    }
    if (strcmp(text, "skip") == 0) {
        return COPIER_LOST_SKIP;
    }
    if (strcmp(text, "wait") != 0) {
        argp_error(state, "--on-lost: '%s' is not one of wait, return, skip", text);
    }
    return COPIER_LOST_WAIT;
}

static error_t parse_copy_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case OPTION_REMOTE:
        connection_options_add_hosts(&options->remote, argument, "--remote", state);
        break;
    case OPTION_REMOTE_TOKEN_FILE:
        options->remote.token_file = argument;
        break;
    case OPTION_REMOTE_CA:
        options->remote.ca_file = argument;
        break;
    case OPTION_REMOTE_TLS:
        options->remote.has_tls = true;
        break;
    case OPTION_REMOTE_INSECURE:
        options->remote.is_insecure = true;
        break;
    case OPTION_SEND:
    case OPTION_RECEIVE:
        add_pattern(&options->patterns[key == OPTION_SEND ? SEND : RECEIVE], argument, state);
        break;
    case OPTION_SEND_INTO:
        options->into[SEND] = parse_prefix(argument, "--send-into", state);
        break;
    case OPTION_RECEIVE_INTO:
        options->into[RECEIVE] = parse_prefix(argument, "--receive-into", state);
        break;
    case OPTION_FROM:
    case OPTION_SINCE:
        parse_start(options, key, argument, state);
        break;
    case OPTION_ORDER:
        options->subscribe.order = parse_choice(argument, "--order", "arrival", "stable", state)
                                       ? WEIR_ORDER_STABLE
                                       : WEIR_ORDER_ARRIVAL;
        break;
    case OPTION_BARE:
        options->copier.rules.is_bare = true;
        break;
    case OPTION_ON_MISFIT:
        options->copier.skips_misfits =
            parse_choice(argument, "--on-misfit", "wait", "skip", state);
        break;
    case OPTION_ON_LOST:
        options->copier.on_lost = parse_on_lost(argument, state);
        break;
    case OPTION_OLDER:
        options->copier.older = parse_choice(argument, "--older", "copy", "skip", state)
                                    ? COPIER_OLDER_SKIP
                                    : COPIER_OLDER_COPY;
        break;
    case OPTION_HEARTBEAT:
        options->copier.heartbeat = duration_ms(
            (int64_t)option_duration_ms(argument, HEARTBEAT_MIN_MS, "--heartbeat", state));
        break;
    default:
        return ARGP_ERR_UNKNOWN;
    }
    options->has_copy_option = true;
    return 0;
}

static void check_together(const struct options *options, struct argp_state *state)
{
    bool sends = options->patterns[SEND].count > 0;
    bool receives = options->patterns[RECEIVE].count > 0;
    if (options->is_sure && options->action != ACTION_RESET) {
        argp_error(state, "--yes is only for reset");
    } else if (options->copier.older != COPIER_OLDER_REFUSE &&
               (options->action != ACTION_RESET || options->copier.has_start)) {
        argp_error(state, "--older is only for a reset without --from or --since");
    } else if (options->action == ACTION_LIST) {
        if (options->has_copy_option || options->connection->has_on_gone) {
            argp_error(state, "list takes only --stale, --output and the local cluster's options");
        }
    } else if (!options->name) {
        argp_error(state, "missing name of the link");
    } else if (options->stale_ms > 0 || options->format != FORMAT_HUMAN) {
        argp_error(state, "--stale and --output are only for list");
    } else if (options->remote.hosts_count == 0) {
        argp_error(state, "missing --remote");
    } else if (!sends && !receives) {
        argp_error(state, "missing --send or --receive");
    } else if ((options->into[SEND] && !sends) || (options->into[RECEIVE] && !receives)) {
        argp_error(state, "--send-into needs --send, and --receive-into needs --receive");
    } else if (options->copier.on_lost != COPIER_LOST_WAIT &&
               (!sends || !receives || options->into[SEND] || options->into[RECEIVE])) {
        argp_error(state, "--on-lost is only for a link with both directions and without a prefix");
    } else if (sends && receives && options->action == ACTION_RESET && options->copier.has_start) {
        argp_error(state, "a new start repeats or skips events, so reset one direction at a time: "
                          "give either --send or --receive");
    } else if (sends && receives && options->subscribe.start == WEIR_START_CURSOR) {
        argp_error(state, "a cursor belongs to one cluster: set it with `weir link reset' for that "
                          "direction, and run the link without --from");
    }
}

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        state->child_inputs[1] = options->connection;
        return 0;
    case 'y':
        options->is_sure = true;
        return 0;
    case OPTION_STALE:
        options->stale_ms = option_duration_ms(argument, 1, "--stale", state);
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num == 0) {
            options->action = actions_parse(actions, argument, state);
        } else if (options->name) {
            argp_error(state, "unexpected argument '%s'%s", argument,
                       strchr(argument, '/') ? ": quote patterns, or the shell expands them" : "");
        } else if (!link_name_is_valid(argument)) {
            argp_error(state, "'%s' is not a link's name: " LINK_NAME_RULE, argument);
        } else {
            options->name = argument;
        }
        return 0;
    case ARGP_KEY_NO_ARGS:
        argp_error(state, "missing action: %s", actions_names(actions).text);
        return 0;
    case ARGP_KEY_END:
        check_together(options, state);
        return 0;
    default:
        return parse_copy_option(key, argument, state);
    }
}

static const struct argp_child children[] = {
    {&connection_options_argp, 0, NULL, 0}, {&gone_options_argp, 0, NULL, 1}, {0}};

static const struct argp link_argp = {
    .options = option_table,
    .parser = parse_option,
    .args_doc = "run NAME --remote HOST --send|--receive PATTERN\n"
                "reset NAME --remote HOST --send|--receive PATTERN\n"
                "list [NAME] [--stale DURATION]",
    .doc = "Copy namespaces between this cluster and another one, each event exactly once.\v"
           "run    copy until it is stopped; it waits for a line or a node for ever\n"
           "reset  accept new patterns or prefixes, set a new start, or take over a bookmark\n"
           "list   show the links that copy into this cluster\n\n"
           "Examples:\n"
           "  weir link run shop7 --remote hub --send '/sales/**' --send-into /shops/7\n"
           "  weir link list --stale 15m",
    .children = children,
};

// --- Running -----------------------------------------------------------------------------------

struct worker {
    struct direction_config config;
    pthread_t thread;
    int status;
};

static size_t make_workers(const struct cli *cli, const struct options *options, int wake_fd,
                           struct worker workers[DIRECTIONS_COUNT])
{
    size_t count = 0;
    for (int i = SEND; i < DIRECTIONS_COUNT; i++) {
        if (options->patterns[i].count == 0) {
            continue;
        }
        struct copier_config copier = options->copier;
        copier.rules.name = options->name;
        copier.rules.into = options->into[i] ? options->into[i] : "";
        copier.rules.has_both_directions = options->patterns[i == SEND ? RECEIVE : SEND].count > 0;
        copier.rules.has_prefix = options->into[SEND] || options->into[RECEIVE];
        copier.patterns = options->patterns[i].texts;
        copier.patterns_count = options->patterns[i].count;
        copier.is_reset = options->action == ACTION_RESET;
        copier.fails_on_gone = cli->connection.fails_on_gone;
        workers[count++].config = (struct direction_config){
            .cli = cli,
            .word = i == SEND ? "send" : "receive",
            .copier = copier,
            .source = i == SEND ? &cli->connection : &options->remote,
            .target = i == SEND ? &options->remote : &cli->connection,
            .subscribe = options->subscribe,
            .is_sure = options->is_sure,
            .wake_fd = wake_fd,
        };
    }
    return count;
}

static void *run_worker(void *context)
{
    struct worker *worker = context;
    worker->status = direction_run(&worker->config);
    (void)eventfd_write(worker->config.wake_fd, 1);
    return NULL;
}

static int run_link(const struct cli *cli, const struct options *options)
{
    int stop_fd = eventfd(0, EFD_CLOEXEC);
    int error = stop_fd < 0 ? errno : 0;
    struct worker workers[DIRECTIONS_COUNT];
    size_t count = make_workers(cli, options, stop_fd, workers);
    struct unit_status unit = UNIT_STATUS_INIT;
    size_t started = 0;
    while (error == 0 && started < count) {
        workers[started].config.unit = &unit;
        error = pthread_create(&workers[started].thread, NULL, run_worker, &workers[started]);
        started += error == 0;
    }
    struct pollfd wakes[] = {{.fd = cli->wake_fd, .events = POLLIN},
                             {.fd = stop_fd, .events = POLLIN}};
    while (error == 0 && poll(wakes, 2, -1) < 0 && errno == EINTR) {
    }
    int status = 0;
    if (error != 0) {
        cli_say("cannot start the link: %s", strerror(error));
        status = STATUS_NO_RESOURCES;
    }
    for (size_t i = 0; i < started; i++) {
        (void)eventfd_write(stop_fd, 1);
        pthread_join(workers[i].thread, NULL);
        status = status != 0 ? status : workers[i].status;
    }
    if (stop_fd >= 0) {
        close(stop_fd);
    }
    return status != 0 ? status : cli_status_of_signal(cli);
}

static int reset_direction(const struct cli *cli, struct direction_config *config,
                           bool only_reviews)
{
    config->copier.only_reviews = only_reviews;
    int status = direction_run(config);
    config->is_reviewed = true;
    return *cli->signal ? cli_status_of_signal(cli) : status;
}

// The second direction is reviewed before the first is reset, so that a refusal changes nothing. A
// direction that is being added has no position yet.
static int reset_link(const struct cli *cli, const struct options *options)
{
    struct worker workers[DIRECTIONS_COUNT];
    size_t count = make_workers(cli, options, cli->wake_fd, workers);
    int second = count > 1 ? reset_direction(cli, &workers[1].config, true) : STATUS_NOT_FOUND;
    if (second != 0 && second != STATUS_NOT_FOUND) {
        return second;
    }
    int first = reset_direction(cli, &workers[0].config, false);
    if (second != 0 || (first != 0 && first != STATUS_NOT_FOUND)) {
        return first;
    }
    return reset_direction(cli, &workers[1].config, false);
}

// A running link would retry for ever, but at its start a missing or malformed file is a mistake.
static int check_files(const struct connection_options *connection)
{
    struct link_end end = {.options = connection};
    if (link_end_check_files(&end) != 0) {
        cli_say("%s", end.failure);
        return STATUS_FAILURE;
    }
    return 0;
}

// Returns whether the pattern is '**' or means the same.
static bool inspect_pattern(const char *pattern, bool *has_wildcards_out)
{
    struct glob *glob;
    if (glob_compile(bytes_of_text(pattern), &glob, NULL) != 0) {
        return false;
    }
    bool is_exact;
    (void)glob_prefix(glob, &is_exact);
    *has_wildcards_out = !is_exact;
    bool is_everything = glob_is_everything(glob);
    glob_free(glob);
    return is_everything;
}

static void tell_skipped_names(const struct cli *cli, const char *name, const char *word,
                               const struct patterns *patterns)
{
    const char *example = NULL;
    for (size_t i = 0; i < patterns->count; i++) {
        bool has_wildcards = false;
        if (inspect_pattern(patterns->texts[i], &has_wildcards)) {
            return;
        }
        if (has_wildcards && (!example || strcmp(patterns->texts[i], "/**") == 0)) {
            example = patterns->texts[i];
        }
    }
    if (example && strcmp(example, "/**") == 0) {
        cli_say("link %s, %s: '/**' does not copy everything. It skips name parts that begin with "
                "a dot, such as /files/.env, and names without a leading slash, such as the Redis "
                "key orders:eu. To copy all namespaces, use '**'",
                name, word);
    } else if (example && !cli->connection.is_quiet) {
        cli_say("link %s, %s: the wildcards of '%s' skip name parts that begin with a dot, such as "
                ".env. Those namespaces need a pattern of their own, or '**'",
                name, word, example);
    }
}

static int run_command(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .connection = &cli->connection,
        .remote = {.is_remote = true},
        .copier = {.start = "the beginning", .heartbeat = duration_ms(HEARTBEAT_MS)},
    };
    command_parse(&command_link, argc, argv, &options, &options.format);
    if (options.action == ACTION_LIST) {
        return link_list(cli, options.name, options.stale_ms, options.format);
    }
    if (check_files(&cli->connection) != 0 || check_files(&options.remote) != 0) {
        return STATUS_FAILURE;
    }
    tell_skipped_names(cli, options.name, "send", &options.patterns[SEND]);
    tell_skipped_names(cli, options.name, "receive", &options.patterns[RECEIVE]);
    return options.action == ACTION_RUN ? run_link(cli, &options) : reset_link(cli, &options);
}

const struct command command_link = {
    .name = "link",
    .summary = "copy namespaces between this cluster and another one",
    .argp = &link_argp,
    .actions = actions,
    .run = run_command,
};
