// `weir link`: its options, and a thread for each direction. When one direction stops, or a signal
// arrives, an eventfd wakes the others.

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client-cli/common/gone_notices.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/pattern_hint.h"
#include "client-cli/common/unit_status.h"
#include "client-cli/common/views.h"
#include "client-cli/follow/link_end.h"
#include "client-cli/link/direction.h"
#include "client-cli/link/link_list.h"

enum { ACTION_RUN, ACTION_RESET, ACTION_LIST };
enum { SEND, RECEIVE, DIRECTIONS_COUNT };
enum { HEARTBEAT_MIN_MS = 100 };

struct options {
    struct connection_options remote;
    int action;
    const char *name;
    struct patterns patterns[DIRECTIONS_COUNT];
    const char *into[DIRECTIONS_COUNT];
    struct weir_subscribe_options subscribe;
    struct copier_config copier;
    bool is_sure;
    uint64_t stale_ms;
    enum format format;
};

static const struct action actions[] = {
    [ACTION_RUN] = {"run", "NAME --remote HOST --send|--receive PATTERN",
                    "copy events until it is stopped, and wait through any outage"},
    [ACTION_RESET] = {"reset", "NAME --remote HOST --send|--receive PATTERN",
                      "accept new patterns, prefixes or a start; take over a bookmark"},
    [ACTION_LIST] = {"list", "[NAME] [--stale DURATION]",
                     "show the links that copy into this cluster"},
    {0},
};

static const struct option_group copy_group = {"Copying", FOR(ACTION_RUN) | FOR(ACTION_RESET)};
static const struct option_group remote_group = {"The remote cluster",
                                                 FOR(ACTION_RUN) | FOR(ACTION_RESET)};

static void add_pattern(struct patterns *patterns, const char *text, struct option_parser *parser)
{
    if (strncmp(text, "/$", 2) == 0 || link_folder_has(text, strlen(text))) {
        option_refuse(parser, "'%s': a link never copies /$... or " LINK_FOLDER, text);
    }
    patterns_add(patterns, text, parser);
}

static void check_prefix(void *input, const char *text, struct option_parser *parser)
{
    size_t length = strlen(option_namespace(text, parser));
    if (text[0] != '/' || text[length - 1] == '/' || strchr(text, '*')) {
        option_refuse(parser, "%s: '%s' is not a prefix such as /shops/7", parser->label, text);
    }
    if (strcmp(text, LINK_FOLDER) == 0 || link_folder_has(text, length)) {
        option_refuse(parser, "%s: " LINK_FOLDER " is reserved for positions", parser->label);
    }
}

static void parse_start(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct weir_subscribe_options *subscribe = &options->subscribe;
    if (options->copier.has_start) {
        option_refuse(parser, "give only one --from or --since");
    }
    options->copier.has_start = true;
    options->copier.start = text;
    if (strcmp(parser->label, "--since") == 0) {
        subscribe->start = WEIR_START_TIME;
        subscribe->start_time_ms = moment_of_option(text, parser);
        if (subscribe->start_time_ms > moment_now_ms()) {
            option_refuse(parser, "--since: '%s' is in the future", text);
        }
    } else if (strcmp(text, "beginning") == 0) {
        options->copier.start = "the beginning";
    } else if (strcmp(text, "end") == 0) {
        subscribe->start = WEIR_START_END;
        options->copier.start = "the end";
    } else if (option_is_cursor(text)) {
        subscribe->start = WEIR_START_CURSOR;
        option_cursor(&subscribe->start_cursor, CURSOR_START, text, parser);
    } else {
        option_refuse(parser, "--from: '%s' is not beginning, end or a cursor such as @120.1",
                      text);
    }
}

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->action = parser->action;
    bool sends = options->patterns[SEND].count > 0;
    bool receives = options->patterns[RECEIVE].count > 0;
    parser->cursors[CURSOR_START].label = NULL; // the source judges it, if it is needed
    if (options->action == ACTION_LIST) {
        return;
    }
    if (options->copier.older != COPIER_OLDER_REFUSE && options->copier.has_start) {
        option_refuse(parser, "--older is only for a reset without --from or --since");
    } else if (!options->name) {
        option_refuse(parser, "missing name of the link");
    } else if (options->remote.hosts_count == 0) {
        option_refuse(parser, "missing --remote");
    } else if (!sends && !receives) {
        option_refuse(parser, "missing --send or --receive");
    } else if ((options->into[SEND] && !sends) || (options->into[RECEIVE] && !receives)) {
        option_refuse(parser, "--send-into needs --send, and --receive-into needs --receive");
    } else if (options->copier.on_lost != COPIER_LOST_WAIT &&
               (!sends || !receives || options->into[SEND] || options->into[RECEIVE])) {
        option_refuse(parser,
                      "--on-lost is only for a link with both directions and without a prefix");
    } else if (sends && receives && options->action == ACTION_RESET && options->copier.has_start) {
        option_refuse(parser,
                      "a new start repeats or skips events, so reset one direction at a time: "
                      "give either --send or --receive");
    } else if (sends && receives && options->subscribe.start == WEIR_START_CURSOR) {
        option_refuse(parser,
                      "a cursor belongs to one cluster: set it with `weir link reset' for that "
                      "direction, and run the link without --from");
    }
}

static void add_send(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    add_pattern(&options->patterns[SEND], text, parser);
}

static void add_receive(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    add_pattern(&options->patterns[RECEIVE], text, parser);
}

static void add_remote(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    connection_options_add_hosts(&options->remote, text, parser->label, parser);
}

static void set_heartbeat(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->copier.heartbeat =
        duration_ms((int64_t)option_duration_ms(text, HEARTBEAT_MIN_MS, parser));
}

static void set_name(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (options->name) {
        option_refuse(parser, "unexpected argument '%s'%s", text,
                      strchr(text, '/') ? ": quote patterns, or the shell expands them" : "");
    }
    if (!link_name_is_valid(text)) {
        option_refuse(parser, "'%s' is not a link's name: " LINK_NAME_RULE, text);
    }
    options->name = text;
}

static const struct option_choice misfit_choices[] = {{"wait", false}, {"skip", true}, {0}};

static const struct option_choice lost_choices[] = {
    {"wait", COPIER_LOST_WAIT}, {"return", COPIER_LOST_RETURN}, {"skip", COPIER_LOST_SKIP}, {0}};

static const struct option_choice older_choices[] = {
    {"copy", COPIER_OLDER_COPY}, {"skip", COPIER_OLDER_SKIP}, {0}};

static const struct option_row rows[] = {
    {"stale", 0, "DURATION", NULL,
     "Fail if a position is older than this; also if a link is stuck, or if no link exists",
     AS_DURATION(struct options, stale_ms, 1, INT32_MAX), .actions = FOR(ACTION_LIST),
     .is_usual = true},
    {"output", 'o', "FORMAT", NULL, "human or json (one object per line) (default: human)",
     AS_FORMAT(struct options, format, report_formats), .actions = FOR(ACTION_LIST),
     .is_usual = true},
    {"send", 0, "PATTERN", &copy_group, "Copy these events to the remote cluster; repeatable",
     .set = add_send, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"send-into", 0, "PREFIX", &copy_group, "Put this before the namespaces of sent events",
     AS_TEXT(struct options, into[SEND]), .set = check_prefix, .is_usual = true},
    {"receive", 0, "PATTERN", &copy_group, "Copy these events from the remote cluster; repeatable",
     .set = add_receive, .is_usual = true},
    {"receive-into", 0, "PREFIX", &copy_group, "Put this before the namespaces of received events",
     AS_TEXT(struct options, into[RECEIVE]), .set = check_prefix, .is_usual = true},
    {"from", 0, "WHERE", &copy_group,
     "Start at: beginning, end or a cursor of the source. It applies to the first run, whose "
     "default is the beginning, and to a reset",
     .set = parse_start, .choices = start_choices, .is_usual = true},
    {"since", 0, "TIME", &copy_group, "Start at a time: 10m (ago), yesterday or 2026-11-21",
     .set = parse_start},
    {"order", 0, "ORDER", &copy_group, "arrival, or stable (default: arrival)",
     AS_CHOICE(struct options, subscribe.order, order_choices)},
    {"bare", 0, NULL, &copy_group,
     "Add only the attribute copied-via, not original-* and copied-from",
     AS_FLAG(struct options, copier.rules.is_bare)},
    {"on-misfit", 0, "ACTION", &copy_group,
     "If an event cannot be copied: wait, or skip (after a line on standard error) (default: wait)",
     AS_CHOICE(struct options, copier.skips_misfits, misfit_choices)},
    {"on-lost", 0, "ACTION", &copy_group,
     "If a restored or wiped cluster lacks events that this link has copied from it: wait, return "
     "them, or skip them (default: wait)",
     AS_CHOICE(struct options, copier.on_lost, lost_choices)},
    {"heartbeat", 0, "DURATION", &copy_group,
     "How often an idle link writes its position (default: 5m)", .set = set_heartbeat},
    {"older", 0, "ACTION", &copy_group,
     "Older events that new patterns match: copy or skip (default: refuse)",
     AS_CHOICE(struct options, copier.older, older_choices), .actions = FOR(ACTION_RESET),
     .is_usual = true},
    {"yes", 'y', NULL, &copy_group,
     "Do not ask before setting a new start or taking over a bookmark; needed without a terminal",
     AS_FLAG(struct options, is_sure), .actions = FOR(ACTION_RESET)},
    {"remote", 0, "HOST[,...]", &remote_group, "The remote cluster's nodes, as HOST or HOST:PORT",
     .set = add_remote, .is_usual = true},
    {"remote-token-file", 0, "FILE", &remote_group, "Like --token-file",
     AS_TEXT(struct options, remote.token_file), .complete = COMPLETE_FILE},
    {"remote-ca", 0, "FILE", &remote_group, "Like --ca; implies --remote-tls",
     AS_TEXT(struct options, remote.ca_file), .complete = COMPLETE_FILE},
    {"remote-cert", 0, "FILE", &remote_group, "Like --cert; implies --remote-tls",
     AS_TEXT(struct options, remote.certificate_file), .complete = COMPLETE_FILE},
    {"remote-cert-key", 0, "FILE", &remote_group, "Like --cert-key",
     AS_TEXT(struct options, remote.key_file), .complete = COMPLETE_FILE},
    {"remote-tls", 0, NULL, &remote_group, "Like --tls", AS_FLAG(struct options, remote.has_tls)},
    {"remote-insecure", 0, NULL, &remote_group, "Like --insecure",
     AS_FLAG(struct options, remote.is_insecure)},
    {0},
};

static const struct syntax link_syntax = {
    .options = {rows, check_together},
    .uses = {{&gone_option_set, .actions = FOR(ACTION_RUN) | FOR(ACTION_RESET)}},
    .actions = actions,
    .operand = set_name,
    .description = "Copy namespaces between this cluster and another one, each event exactly once.",
    .notes = "The connection options are for the local cluster.",
    .examples = {"weir link run shop7 --remote hub --send '/sales/**' --send-into /shops/7",
                 "weir link list --stale 15m",
                 "weir link run prices --remote hub --receive '/prices/**'",
                 "weir link reset prices --remote hub --receive '/prices/**' --from end"},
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

static void tell_skipped_names(const char *name, const char *word, const struct patterns *patterns)
{
    const char *const *texts = patterns->texts;
    if (texts_contain(texts, patterns->count, "/**") &&
        !texts_contain(texts, patterns->count, "**") &&
        !texts_contain(texts, patterns->count, "/**/*")) {
        cli_say("link %s, %s: '/**' skips names without a leading slash, such as the Redis key "
                "orders:eu. To copy all namespaces, use '**'",
                name, word);
    }
}

static int run_command(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .remote = {.is_remote = true},
        .copier = {.start = "the beginning", .heartbeat = duration_ms(LINK_HEARTBEAT_MS_DEFAULT)},
    };
    command_parse(&command_link, cli, argc, argv, &options);
    if (options.action == ACTION_LIST) {
        return link_list(cli, options.name, options.stale_ms, options.format);
    }
    if (check_files(&cli->connection) != 0 || check_files(&options.remote) != 0) {
        return STATUS_FAILURE;
    }
    tell_skipped_names(options.name, "send", &options.patterns[SEND]);
    tell_skipped_names(options.name, "receive", &options.patterns[RECEIVE]);
    for (size_t i = 0; i < DIRECTIONS_COUNT; i++) {
        pattern_hint(cli, options.patterns[i].texts, options.patterns[i].count);
    }
    return options.action == ACTION_RUN ? run_link(cli, &options) : reset_link(cli, &options);
}

const struct command command_link = {
    .name = "link",
    .summary = "copy namespaces between this cluster and another one",
    .task = TASK_COPY,
    .syntax = &link_syntax,
    .run = run_command,
};
