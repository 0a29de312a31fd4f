// The options of `weir run`. `add` checks them as `weir exec` would, so that a mistake shows where
// it is made, and not later on every machine that serves the program.

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/run/pipeline.h"
#include "client-cli/run/publish.h"
#include "client-cli/run/serve.h"
#include "client-cli/subscriptions/exec_options.h"
#include "proto/model/glob.h"
#include "proto/text/calendar.h"

enum run_action { ACTION_ADD, ACTION_REMOVE, ACTION_SERVE, ACTIONS_COUNT };

static const struct action actions[] = {
    [ACTION_ADD] = {"add"}, [ACTION_REMOVE] = {"remove"}, [ACTION_SERVE] = {"serve"}, {0}};

enum {
    OPTION_SIGN_KEY = 0x200,
    OPTION_ON,
    OPTION_REPLY,
    OPTION_REPLY_ERRORS,
    OPTION_REPLY_TYPE,
    OPTION_TIMEOUT,
    OPTION_INPUT,
    OPTION_OUTPUT_NAMESPACE,
    OPTION_FROM,
    OPTION_SINCE,
    OPTION_GROUP_KEY,
    OPTION_TRUST,
    OPTION_STATE_DIR,
    OPTION_STOP_TIMEOUT,
    OPTION_AS_ROOT,
    STOP_TIMEOUT_DEFAULT_MS = 10000,
};

enum { GROUP_SIGN = 1, GROUP_HANDLER, GROUP_LINES, GROUP_EVENTS, GROUP_SERVE, GROUPS_COUNT };

static const struct argp_option option_table[] = {
    {NULL, 0, NULL, 0, "For add and remove:", GROUP_SIGN},
    {"sign-key", OPTION_SIGN_KEY, "FILE", 0, "Sign with this Ed25519 private key (PEM)",
     GROUP_SIGN},

    {NULL, 0, NULL, 0, "For add, to run the program once for each event:", GROUP_HANDLER},
    {"on", OPTION_ON, "PATTERN", 0, "Run it with `weir exec' for the events that match",
     GROUP_HANDLER},
    {"reply", OPTION_REPLY, "NS", OPTION_ARG_OPTIONAL,
     "Store its output as a reply (default: in the event's namespace followed by /reply)",
     GROUP_HANDLER},
    {"reply-errors", OPTION_REPLY_ERRORS, NULL, 0,
     "Answer a failure with an error reply, instead of trying again", GROUP_HANDLER},
    {"reply-type", OPTION_REPLY_TYPE, "TYPE", 0, "Give replies this content type", GROUP_HANDLER},
    {"jobs", 'j', "N", 0, "Run it for up to N events at a time (default: 1)", GROUP_HANDLER},
    {"timeout", OPTION_TIMEOUT, "DURATION", 0,
     "Terminate it if an event takes longer (default: none)", GROUP_HANDLER},

    {NULL, 0, NULL, 0, "For add, to keep the program running:", GROUP_LINES},
    {"input", OPTION_INPUT, "PATTERN", 0,
     "Write the data of each matching event, and a newline, to its standard input", GROUP_LINES},
    {"output", OPTION_OUTPUT_NAMESPACE, "NS", 0,
     "Store each line of its standard output as an event", GROUP_LINES},

    {NULL, 0, NULL, 0,
     "For add with --on or --input, if the program's subscription is new:", GROUP_EVENTS},
    {"from", OPTION_FROM, "WHERE", 0,
     "Start at the beginning of the log (the default), or at its end when the program is first "
     "served",
     GROUP_EVENTS},
    {"since", OPTION_SINCE, "TIME", 0,
     "Start at a time: now, 10m (ago), yesterday or 2026-11-21T10:00:00Z", GROUP_EVENTS},
    {"group-key", OPTION_GROUP_KEY, "KEY", 0,
     "With --on: events with the same key go to one copy of the program at a time, in order. KEY "
     "is "
     "namespace, N (the first N components of the namespace), attribute:NAME, or none (default: "
     "none)",
     GROUP_EVENTS},

    {NULL, 0, NULL, 0, "For serve:", GROUP_SERVE},
    {"trust", OPTION_TRUST, "FILE", 0,
     "Run versions that the public keys in this file (PEM) have signed; repeatable", GROUP_SERVE},
    {"state-dir", OPTION_STATE_DIR, "DIR", 0,
     "Keep the programs and their version numbers here (default: weir/run in $XDG_STATE_HOME or "
     "~/.local/state)",
     GROUP_SERVE},
    {"stop-timeout", OPTION_STOP_TIMEOUT, "DURATION", 0,
     "Kill a program that takes longer to stop (default: 10s)", GROUP_SERVE},
    {"as-root", OPTION_AS_ROOT, NULL, 0, "Allow running programs as root", GROUP_SERVE},

    {NULL, 0, NULL, 0, "Connection:", 90},
    {"si", OPTION_SIGN_KEY, "FILE", OPTION_HIDDEN, NULL, GROUP_SIGN}, // once short for --sign-key
    {0},
};

struct run_options {
    struct connection_options *connection;
    enum run_action action;          // ACTIONS_COUNT: not given
    const char *given[GROUPS_COUNT]; // the name of an option of each group, or NULL
    const char *key_path;
    const char *program_path;
    struct manifest manifest;
    struct serve_options serve; // its names are those of every action
};

static void set_field(struct run_options *options, enum manifest_field field, const char *value,
                      const char *option, struct argp_state *state)
{
    if (manifest_get(&options->manifest, field)) {
        argp_error(state, "%s can be given only once", option);
    }
    if (!manifest_set(&options->manifest, field, bytes_of_text(value))) {
        argp_error(state, "%s: '%s' is empty, too long, or has control characters", option, value);
    }
}

static const char *checked_pattern(const char *text, const char *option, struct argp_state *state)
{
    struct weir_reason reason;
    if (weir_pattern_check(text, &reason) != 0) {
        argp_error(state, "%s: %s", option, reason.text);
    }
    return text;
}

static error_t parse_subscription_option(int key, const char *argument, struct run_options *options,
                                         struct argp_state *state)
{
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    uint64_t since_ms;
    switch (key) {
    case OPTION_FROM:
        if (strcmp(argument, "beginning") != 0 && strcmp(argument, "end") != 0) {
            argp_error(state, "--from: '%s' is not beginning or end; for a time, use --since",
                       argument);
        }
        set_field(options, MANIFEST_FROM, argument, "--from", state);
        return 0;
    case OPTION_SINCE:
        since_ms = moment_of_option(argument, "--since", state);
        if (since_ms > moment_now_ms()) {
            argp_error(state,
                       "--since: '%s' is in the future, but the program would get every event "
                       "from now on; add it at that time",
                       argument);
        }
        timestamp_format(since_ms, time);
        set_field(options, MANIFEST_SINCE, time, "--since", state);
        return 0;
    case OPTION_GROUP_KEY:
        definition_options_set_key(&(struct definition_options){0}, argument, state); // checks it
        set_field(options, MANIFEST_GROUP_KEY, argument, "--group-key", state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static error_t parse_program_option(int key, const char *argument, struct run_options *options,
                                    struct argp_state *state)
{
    switch (key) {
    case OPTION_ON:
        set_field(options, MANIFEST_ON, checked_pattern(argument, "--on", state), "--on", state);
        return 0;
    case OPTION_REPLY:
        set_field(options, MANIFEST_REPLY, "yes", "--reply", state);
        if (argument) {
            set_field(options, MANIFEST_REPLY_TO, option_namespace(argument, "--reply", state),
                      "--reply", state);
        }
        return 0;
    case OPTION_REPLY_ERRORS:
        set_field(options, MANIFEST_REPLY_ERRORS, "yes", "--reply-errors", state);
        return 0;
    case OPTION_REPLY_TYPE:
        set_field(options, MANIFEST_REPLY_TYPE, argument, "--reply-type", state);
        return 0;
    case 'j':
        set_field(options, MANIFEST_JOBS, argument, "--jobs", state);
        return 0;
    case OPTION_TIMEOUT:
        set_field(options, MANIFEST_TIMEOUT, argument, "--timeout", state);
        return 0;
    case OPTION_INPUT:
        set_field(options, MANIFEST_INPUT, checked_pattern(argument, "--input", state), "--input",
                  state);
        return 0;
    case OPTION_OUTPUT_NAMESPACE:
        set_field(options, MANIFEST_OUTPUT, option_namespace(argument, "--output", state),
                  "--output", state);
        return 0;
    default:
        return parse_subscription_option(key, argument, options, state);
    }
}

static void add_name(struct serve_options *serve, const char *name, struct argp_state *state)
{
    if (!program_name_is_valid(name)) {
        argp_error(state,
                   "'%s' is not a program's name: use 1 to %d letters, digits, '_' and '-', and do "
                   "not begin with '-'",
                   name, PROGRAM_NAME_LENGTH_MAX);
    }
    for (size_t i = 0; i < serve->names_count; i++) {
        if (strcmp(serve->names[i], name) == 0) {
            argp_error(state, "%s is named twice", name);
        }
    }
    if (serve->names_count == SERVE_PROGRAMS_MAX) {
        argp_error(state, "at most %d programs can be served", SERVE_PROGRAMS_MAX);
        return;
    }
    serve->names[serve->names_count++] = name;
}

static void parse_operand(struct run_options *options, const char *argument,
                          struct argp_state *state)
{
    if (options->action == ACTIONS_COUNT) {
        options->action = (enum run_action)actions_parse(actions, argument, state);
    } else if (options->action == ACTION_SERVE || options->serve.names_count == 0) {
        add_name(&options->serve, argument, state);
    } else if (options->action == ACTION_ADD && !options->program_path) {
        options->program_path = argument;
    } else {
        bool may_be_reply = manifest_get(&options->manifest, MANIFEST_REPLY);
        argp_error(state, "unexpected argument '%s'%s", argument,
                   may_be_reply ? "; for the namespace of replies, write --reply=NS" : "");
    }
}

// Gives the command line that `serve` will use to the parser of `weir exec`.
static void check_handler(const struct run_options *options, struct argp_state *state)
{
    struct connection_options connection = {0};
    struct pipeline pipeline;
    if (pipeline_init(&pipeline, &options->manifest, "program", &connection) != 0) {
        argp_failure(state, STATUS_FAILURE, 0, "%s", err_text(ERR_MEMORY));
    }
    struct stage *stage = &pipeline.stages[STAGE_MAIN];
    stage->arguments[1] = state->name;
    struct exec_options exec = {.connection = &connection, .jobs = 1};
    definition_options_init(&exec.definition);
    argp_parse(&exec_argp, (int)stage->arguments_count - 1, (char **)stage->arguments + 1,
               ARGP_IN_ORDER, NULL, &exec);
    struct replier replier = {.options = &exec.reply};
    replier_check(&replier, &exec.definition.definition);
    replier_deinit(&replier);
    if (replier.err != 0) {
        argp_error(state, "%s", replier.reason.text);
    }
}

static void check_lines(const struct run_options *options, struct argp_state *state)
{
    const char *input = manifest_get(&options->manifest, MANIFEST_INPUT);
    const char *output = manifest_get(&options->manifest, MANIFEST_OUTPUT);
    if (!input || !output) {
        return;
    }
    struct glob *glob;
    struct reason reason;
    if (glob_compile(bytes_of_text(input), &glob, &reason) != 0) {
        argp_failure(state, STATUS_FAILURE, 0, "--input: %s", reason.text);
        return;
    }
    bool is_loop = glob_matches(glob, bytes_of_text(output));
    glob_free(glob);
    if (is_loop) {
        argp_error(state, "--input matches --output, so the program would read its own lines");
    }
}

static void check_add(const struct run_options *options, struct argp_state *state)
{
    const char *const *given = options->given;
    if (!options->program_path) {
        argp_error(state, "missing FILE: the program to add");
    }
    if (given[GROUP_HANDLER] && given[GROUP_LINES]) {
        argp_error(state, "--%s cannot be combined with --%s", given[GROUP_HANDLER],
                   given[GROUP_LINES]);
    }
    const struct manifest *manifest = &options->manifest;
    if (given[GROUP_EVENTS] && !manifest_get(manifest, MANIFEST_ON) &&
        !manifest_get(manifest, MANIFEST_INPUT)) {
        argp_error(state, "--%s needs --on PATTERN or --input PATTERN", given[GROUP_EVENTS]);
    }
    if (manifest_get(manifest, MANIFEST_GROUP_KEY) && !manifest_get(manifest, MANIFEST_ON)) {
        argp_error(state, "--group-key needs --on PATTERN: with --input, an event is done once it "
                          "is in the pipe, so the key would keep nothing in order");
    }
    if (manifest_get(manifest, MANIFEST_FROM) && manifest_get(manifest, MANIFEST_SINCE)) {
        argp_error(state, "--from and --since cannot be combined: both say where to start");
    }
    if (!given[GROUP_HANDLER]) {
        check_lines(options, state);
    } else if (manifest_get(manifest, MANIFEST_ON)) {
        check_handler(options, state);
    } else {
        argp_error(state, "--%s needs --on PATTERN", given[GROUP_HANDLER]);
    }
}

static void check_action(struct run_options *options, struct argp_state *state)
{
    static const bool ALLOWED[ACTIONS_COUNT][GROUPS_COUNT] = {
        [ACTION_ADD] = {[GROUP_SIGN] = true,
                        [GROUP_HANDLER] = true,
                        [GROUP_LINES] = true,
                        [GROUP_EVENTS] = true},
        [ACTION_REMOVE] = {[GROUP_SIGN] = true},
        [ACTION_SERVE] = {[GROUP_SERVE] = true},
    };
    if (options->action == ACTIONS_COUNT) {
        argp_error(state, "missing action: %s", actions_names(actions).text);
        return;
    }
    if (options->serve.names_count == 0) {
        argp_error(state, "missing NAME of a program");
        return;
    }
    for (int group = GROUP_SIGN; group < GROUPS_COUNT; group++) {
        if (options->given[group] && !ALLOWED[options->action][group]) {
            argp_error(state, "--%s is not an option of %s", options->given[group],
                       actions[options->action].name);
        }
    }
    if (options->action == ACTION_SERVE) {
        if (options->serve.trust_paths_count == 0) {
            argp_error(state, "missing --trust FILE: the public keys whose programs may run");
        }
        return;
    }
    if (!options->key_path) {
        argp_error(state, "missing --sign-key FILE; make a key with `openssl genpkey -algorithm "
                          "ed25519 -out me.pem'");
    }
    set_field(options, MANIFEST_NAME, options->serve.names[0], "NAME", state);
    if (options->action == ACTION_ADD) {
        check_add(options, state);
    }
}

static error_t parse_run(int key, char *argument, struct argp_state *state)
{
    struct run_options *options = state->input;
    struct serve_options *serve = &options->serve;
    for (const struct argp_option *option = option_table; option->doc; option++) {
        if (option->name && option->key == key) {
            options->given[option->group] = option->name;
        }
    }
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        return 0;
    case OPTION_SIGN_KEY:
        options->key_path = argument;
        return 0;
    case OPTION_TRUST:
        if (serve->trust_paths_count == TRUSTED_KEYS_MAX) {
            argp_error(state, "at most %d keys can be trusted", TRUSTED_KEYS_MAX);
            return 0;
        }
        serve->trust_paths[serve->trust_paths_count++] = argument;
        return 0;
    case OPTION_STATE_DIR:
        serve->state_dir = argument;
        return 0;
    case OPTION_STOP_TIMEOUT:
        serve->stop_timeout_ms = option_duration_ms(argument, 1, "--stop-timeout", state);
        return 0;
    case OPTION_AS_ROOT:
        serve->allows_root = true;
        return 0;
    case ARGP_KEY_ARG:
        parse_operand(options, argument, state);
        return 0;
    case ARGP_KEY_END:
        check_action(options, state);
        return 0;
    default:
        return parse_program_option(key, argument, options, state);
    }
}

static const struct argp run_argp = {
    .options = option_table,
    .parser = parse_run,
    .args_doc = "add NAME FILE\nremove NAME\nserve NAME...",
    .doc = "Distribute small programs through the log, and keep them running. `add' and `remove' "
           "store a signed version in /programs/NAME. Only `serve' runs anything: the highest "
           "version that a trusted key has signed for this name and cluster, and never a lower "
           "one afterwards.\v"
           "`serve' restarts a program with growing pauses, replaces it when a new version comes, "
           "and records starts and exits in /programs/NAME/state. Programs run with its user and "
           "environment, without a sandbox. The first SIGINT or SIGTERM stops them; the second "
           "kills them.\n\n"
           "Examples:\n"
           "  openssl genpkey -algorithm ed25519 -out me.pem\n"
           "  openssl pkey -in me.pem -pubout -out me.pub\n"
           "  weir run add upper ./upper.sh --on /upper --reply --sign-key me.pem\n"
           "  weir run add mail ./mail.sh --on '/orders/*' --since now --sign-key me.pem\n"
           "  weir run add calc ./calc.sh --input /in --output /out --sign-key me.pem\n"
           "  weir run serve --trust me.pub upper calc\n"
           "  weir run remove calc --sign-key me.pem",
    .children = connection_children,
};

static int run_action(struct cli *cli, int argc, char **argv)
{
    struct run_options options = {
        .connection = &cli->connection,
        .action = ACTIONS_COUNT,
        .serve = {.stop_timeout_ms = STOP_TIMEOUT_DEFAULT_MS},
    };
    argp_parse(&run_argp, argc, argv, 0, NULL, &options);
    return options.action == ACTION_SERVE
               ? serve_programs(cli, &options.serve)
               : publish_program(cli, &options.manifest, options.program_path, options.key_path);
}

const struct command command_run = {
    .name = "run",
    .summary = "distribute signed programs through the log, and run them",
    .argp = &run_argp,
    .actions = actions,
    .run = run_action,
};
