// The options of `weir run`. `add` checks them as `weir exec` would, so that a mistake shows where
// it is made, and not later on every machine that serves the program.

#include "client-cli/common/ambiguous_id.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/run/pipeline.h"
#include "client-cli/run/program_list.h"
#include "client-cli/run/publish.h"
#include "client-cli/run/serve.h"
#include "client-cli/subscriptions/exec_options.h"
#include "proto/text/calendar.h"

enum run_action { ACTION_ADD, ACTION_REMOVE, ACTION_SERVE, ACTION_LIST };

static const struct action actions[] = {
    [ACTION_ADD] = {"add", "NAME FILE --sign-key FILE", "store a signed version of a program"},
    [ACTION_REMOVE] = {"remove", "NAME --sign-key FILE",
                       "store a signed version that stops a program"},
    [ACTION_SERVE] = {"serve", "NAME... --trust FILE",
                      "run the newest trusted version of each program"},
    [ACTION_LIST] = {"list", "[NAME...]", "show the programs, and their last state on each host"},
    {0},
};

enum { STOP_TIMEOUT_DEFAULT_MS = 10000, WARM_UP_DEFAULT_MS = 10000 };

static const struct option_group handler_group = {"To run the program once for each event",
                                                  FOR(ACTION_ADD)};
static const struct option_group lines_group = {"To keep the program running", FOR(ACTION_ADD)};
static const struct option_group events_group = {"If the subscription of --on or --input is new",
                                                 FOR(ACTION_ADD)};
static const struct option_group serve_group = {"Running programs", FOR(ACTION_SERVE)};

enum fallback { FALLBACK_AT_FAILURE, FALLBACK_IF_UNRUNNABLE };

static const struct option_choice fallback_choices[] = {
    {FALLBACK_UNRUNNABLE, FALLBACK_IF_UNRUNNABLE}, {"failure", FALLBACK_AT_FAILURE}, {0}};

struct run_options {
    enum run_action action;
    const char *key_path;
    const char *program_path;
    const char *from_id; // as it was typed
    enum format format;
    enum fallback fallback;
    struct manifest manifest;
    struct serve_options serve; // its names are those of every action
};

static void set_field(struct run_options *options, enum manifest_field field, const char *value,
                      const char *option, struct option_parser *parser)
{
    if (manifest_get(&options->manifest, field)) {
        option_refuse(parser, "%s can be given only once", option);
    }
    if (!manifest_set(&options->manifest, field, bytes_of_text(value))) {
        option_refuse(parser, "%s: '%s' is empty, too long, or has control characters", option,
                      value);
    }
}

static const char *checked_pattern(const char *text, const char *option,
                                   struct option_parser *parser)
{
    struct weir_reason reason;
    if (weir_pattern_check(text, &reason) != 0) {
        option_refuse(parser, "%s: %s", option, reason.text);
    }
    return text;
}

static void add_name(struct serve_options *serve, const char *name, struct option_parser *parser)
{
    if (!program_name_is_valid(name)) {
        option_refuse(
            parser,
            "'%s' is not a program's name: use 1 to %d letters, digits, '_' and '-', and do "
            "not begin with '-'",
            name, PROGRAM_NAME_LENGTH_MAX);
    }
    for (size_t i = 0; i < serve->names_count; i++) {
        if (strcmp(serve->names[i], name) == 0) {
            option_refuse(parser, "%s is named twice", name);
        }
    }
    if (serve->names_count == SERVE_PROGRAMS_MAX) {
        option_refuse(parser, "at most %d programs can be served", SERVE_PROGRAMS_MAX);
    }
    serve->names[serve->names_count++] = name;
}

static void parse_operand(void *input, const char *argument, struct option_parser *parser)
{
    struct run_options *options = input;
    if (parser->action == ACTION_SERVE || parser->action == ACTION_LIST ||
        options->serve.names_count == 0) {
        add_name(&options->serve, argument, parser);
    } else if (parser->action == ACTION_ADD && !options->program_path) {
        options->program_path = argument;
    } else {
        bool may_be_reply = manifest_get(&options->manifest, MANIFEST_REPLY);
        option_refuse(parser, "unexpected argument '%s'%s", argument,
                      may_be_reply ? "; for the namespace of replies, write --reply=NS" : "");
    }
}

// Gives the command line that `serve` will use to the parser of `weir exec`.
static void check_handler(const struct run_options *options, struct option_parser *parser)
{
    struct cli scratch = {0};
    struct pipeline pipeline;
    if (pipeline_init(&pipeline, &options->manifest, "program", TRIAL_NONE, &scratch.connection) !=
        0) {
        argp_failure(parser->state, STATUS_FAILURE, 0, "%s", err_text(ERR_MEMORY));
    }
    struct stage *stage = &pipeline.stages[STAGE_MAIN];
    stage->arguments[1] = parser->state->name;
    struct exec_options exec = {.jobs = 1};
    definition_options_init(&exec.definition);
    command_parse(&command_exec, &scratch, (int)stage->arguments_count - 1,
                  (char **)stage->arguments + 1, &exec);
    struct replier replier = {.options = &exec.reply};
    replier_check(&replier, &exec.definition.definition, DOTS_MATCHED);
    replier_deinit(&replier);
    if (replier.err != 0) {
        option_refuse(parser, "%s", replier.reason.text);
    }
}

static void check_lines(const struct run_options *options, struct option_parser *parser)
{
    bool is_loop;
    struct reason reason;
    if (pipeline_reads_own_lines(&options->manifest, &is_loop, &reason) != 0) {
        argp_failure(parser->state, STATUS_FAILURE, 0, "--input: %s", reason.text);
    } else if (is_loop) {
        option_refuse(parser, "--input matches --output, so the program would read its own lines");
    }
}

static void check_add(const struct run_options *options, struct option_parser *parser)
{
    const char *handler = option_given(parser, &handler_group);
    const char *lines =
        option_value(parser, "output") ? "--output" : option_given(parser, &lines_group);
    const char *events = option_given(parser, &events_group);
    if (!options->program_path) {
        option_refuse(parser, "missing FILE: the program to add");
    }
    if (handler && lines) {
        option_refuse(parser, "%s cannot be combined with %s", handler, lines);
    }
    const struct manifest *manifest = &options->manifest;
    if (events && !manifest_get(manifest, MANIFEST_ON) && !manifest_get(manifest, MANIFEST_INPUT)) {
        option_refuse(parser, "%s needs --on PATTERN or --input PATTERN", events);
    }
    if (manifest_get(manifest, MANIFEST_GROUP_KEY) && !manifest_get(manifest, MANIFEST_ON)) {
        option_refuse(parser,
                      "--group-key needs --on PATTERN: with --input, an event is done once it "
                      "is in the pipe, so the key would keep nothing in order");
    }
    if (manifest_get(manifest, MANIFEST_FROM) && manifest_get(manifest, MANIFEST_SINCE)) {
        option_refuse(parser, "--from and --since cannot be combined: both say where to start");
    }
    if (!handler) {
        check_lines(options, parser);
    } else if (manifest_get(manifest, MANIFEST_ON)) {
        check_handler(options, parser);
    } else {
        option_refuse(parser, "%s needs --on PATTERN", handler);
    }
    if (handler && !option_value(parser, "fallback")) {
        option_refuse(parser, "--on needs --fallback unrunnable if the program may reject an "
                              "event, or --fallback failure to give the event to the last good "
                              "version if this one fails before its first success");
    }
}

// The meaning of --output depends on the action, which is known only after the options.
static void apply_output(struct run_options *options, struct option_parser *parser)
{
    static const struct option_row format_row = {
        AS_FORMAT(struct run_options, format, report_formats)};
    const char *text = option_value(parser, "output");
    if (!text) {
        return;
    }
    parser->label = "--output";
    if (parser->action == ACTION_LIST) {
        option_store(&format_row, options, text, parser);
    } else {
        set_field(options, MANIFEST_OUTPUT, option_namespace(text, parser), parser->label, parser);
    }
}

static void check_action(void *input, struct option_parser *parser)
{
    struct run_options *options = input;
    options->action = (enum run_action)parser->action;
    apply_output(options, parser);
    if (parser->action == ACTION_LIST) {
        return;
    }
    if (options->serve.names_count == 0) {
        option_refuse(parser, "missing NAME of a program");
    }
    if (parser->action == ACTION_SERVE) {
        if (options->serve.trust_paths_count == 0) {
            option_refuse(parser, "missing --trust FILE: the public keys whose programs may run");
        }
        return;
    }
    if (!options->key_path) {
        option_refuse(parser,
                      "missing --sign-key FILE; make a key with `openssl genpkey -algorithm "
                      "ed25519 -out me.pem'");
    }
    set_field(options, MANIFEST_NAME, options->serve.names[0], "NAME", parser);
    if (options->fallback == FALLBACK_IF_UNRUNNABLE) {
        set_field(options, MANIFEST_FALLBACK, FALLBACK_UNRUNNABLE, "--fallback", parser);
    }
    if (parser->action == ACTION_ADD) {
        check_add(options, parser);
    }
}

static void set_on(void *input, const char *text, struct option_parser *parser)
{
    set_field(input, MANIFEST_ON, checked_pattern(text, parser->label, parser), parser->label,
              parser);
}

static void set_input(void *input, const char *text, struct option_parser *parser)
{
    set_field(input, MANIFEST_INPUT, checked_pattern(text, parser->label, parser), parser->label,
              parser);
}

static void set_reply_type(void *input, const char *text, struct option_parser *parser)
{
    set_field(input, MANIFEST_REPLY_TYPE, text, parser->label, parser);
}

static void set_jobs(void *input, const char *text, struct option_parser *parser)
{
    set_field(input, MANIFEST_JOBS, text, parser->label, parser);
}

static void set_timeout(void *input, const char *text, struct option_parser *parser)
{
    set_field(input, MANIFEST_TIMEOUT, text, parser->label, parser);
}

static void set_reply(void *input, const char *text, struct option_parser *parser)
{
    set_field(input, MANIFEST_REPLY, "yes", parser->label, parser);
    if (text) {
        set_field(input, MANIFEST_REPLY_TO, option_namespace(text, parser), parser->label, parser);
    }
}

static void set_reply_errors(void *input, const char *text, struct option_parser *parser)
{
    set_field(input, MANIFEST_REPLY_ERRORS, "yes", parser->label, parser);
}

static void check_output(void *input, const char *text, struct option_parser *parser)
{
    if (strcmp(text, "json") != 0 && strcmp(text, "human") != 0) {
        (void)option_namespace(text, parser);
    }
}

static void set_from(void *input, const char *text, struct option_parser *parser)
{
    struct run_options *options = input;
    struct weir_id id;
    char digits[WEIR_ID_TEXT_SIZE];
    if (weir_id_parse(text, &id, NULL) == 0) {
        options->from_id = text;
        weir_id_format(definition_options_start_id(text, "--from", parser), digits);
        text = digits;
    } else if (strcmp(text, "beginning") != 0 && strcmp(text, "end") != 0) {
        option_refuse(parser,
                      "--from: '%s' is not beginning, end or an event ID; for a time, use --since",
                      text);
    }
    set_field(input, MANIFEST_FROM, text, parser->label, parser);
}

static void set_since(void *input, const char *text, struct option_parser *parser)
{
    uint64_t since_ms = moment_of_option(text, parser);
    if (since_ms > moment_now_ms()) {
        option_refuse(parser,
                      "--since: '%s' is in the future, but the program would get every event from "
                      "now on; add it at that time",
                      text);
    }
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(since_ms, time);
    set_field(input, MANIFEST_SINCE, time, parser->label, parser);
}

static void set_group_key(void *input, const char *text, struct option_parser *parser)
{
    definition_options_set_key(&(struct definition_options){0}, text, parser); // checks it
    set_field(input, MANIFEST_GROUP_KEY, text, parser->label, parser);
}

static void add_trust(void *input, const char *text, struct option_parser *parser)
{
    struct run_options *options = input;
    if (options->serve.trust_paths_count == TRUSTED_KEYS_MAX) {
        option_refuse(parser, "at most %d keys can be trusted", TRUSTED_KEYS_MAX);
    }
    options->serve.trust_paths[options->serve.trust_paths_count++] = text;
}

static const struct option_row rows[] = {
    {"sign-key", 0, "FILE", NULL, "Sign with this Ed25519 private key (PEM)",
     AS_TEXT(struct run_options, key_path), .actions = FOR(ACTION_ADD) | FOR(ACTION_REMOVE),
     .complete = COMPLETE_FILE, .is_usual = true},
    {"on", 0, "PATTERN", &handler_group, "Run it with `weir exec' for the events that match",
     .set = set_on, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"reply", 0, "NS", &handler_group,
     "Store its output as a reply (default: in the event's namespace followed by /reply)",
     .set = set_reply, .has_optional_argument = true, .is_usual = true},
    {"reply-errors", 0, NULL, &handler_group,
     "Answer a failure with an error reply, instead of trying again", .set = set_reply_errors},
    {"reply-type", 0, "TYPE", &handler_group, "Give replies this content type",
     .set = set_reply_type},
    {"jobs", 'j', "N", &handler_group, "Run it for up to N events at a time (default: 1)",
     .set = set_jobs, .is_usual = true},
    {"timeout", 0, "DURATION", &handler_group,
     "Terminate it if an event takes longer (default: none)", .set = set_timeout},
    {"fallback", 0, "WHEN", &handler_group,
     "When to go back: unrunnable or failure. Required. The last good version runs again only if "
     "this one cannot run, or after any failure before its first success",
     AS_CHOICE(struct run_options, fallback, fallback_choices), .is_once = true, .is_usual = true},
    {"input", 0, "PATTERN", &lines_group,
     "Write matching events to its standard input. It gets the data of each, and a newline",
     .set = set_input, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"output", 'o', "NS|FORMAT", NULL, "Store the program's lines in NS, or list as json",
     .actions = FOR(ACTION_ADD) | FOR(ACTION_LIST), .complete = COMPLETE_NAMESPACE,
     .set = check_output, .is_once = true, .is_usual = true},
    {"from", 0, "WHERE", &events_group,
     "Start at the beginning of the log (the default), at an event ID, or at the end when the "
     "program is first served",
     .set = set_from, .choices = start_choices},
    {"since", 0, "TIME", &events_group,
     "Start at a time: now, 10m (ago), yesterday or 2026-11-21T10:00:00Z", .set = set_since},
    {"group-key", 0, "KEY", &events_group,
     "With --on: events with the same key go to one copy of the program at a time, in order. KEY "
     "is namespace, N (the first N components of the namespace), attribute:NAME, or none (default: "
     "none)",
     .set = set_group_key, .choices = group_key_choices},
    {"trust", 0, "FILE", NULL, "Accept versions that these public keys (PEM) signed; repeatable",
     .set = add_trust, .actions = FOR(ACTION_SERVE) | FOR(ACTION_LIST), .complete = COMPLETE_FILE,
     .is_usual = true},
    {"state-dir", 0, "DIR", &serve_group,
     "Keep the programs and their version numbers here (default: weir/run in $XDG_STATE_HOME or "
     "~/.local/state)",
     AS_TEXT(struct run_options, serve.state_dir), .complete = COMPLETE_DIRECTORY,
     .is_usual = true},
    {"warm-up", 0, "DURATION", &serve_group,
     "A version without --on is good once it has run this long (default: 10s)",
     AS_DURATION(struct run_options, serve.warm_up_ms, 1, INT32_MAX)},
    {"stop-timeout", 0, "DURATION", &serve_group,
     "Kill a program that takes longer to stop (default: 10s)",
     AS_DURATION(struct run_options, serve.stop_timeout_ms, 1, INT32_MAX)},
    {"as-root", 0, NULL, &serve_group, "Allow running programs as root",
     AS_FLAG(struct run_options, serve.allows_root)},
    {0},
};

static const struct syntax run_syntax = {
    .options = {rows, check_action},
    .actions = actions,
    .operand = parse_operand,
    .description = "Distribute small programs through the log, and keep them running. `add' and "
                   "`remove' store a signed version in /programs/NAME. Only `serve' runs anything: "
                   "the highest version that a trusted key has signed for this name and cluster, "
                   "or the last good one if that fails at its start.",
    .notes = "`serve' restarts a program with growing pauses, replaces it when a new version "
             "comes, and records starts and exits in /programs/NAME/state. Programs run with its "
             "user and environment, without a sandbox. The first SIGINT or SIGTERM stops them; the "
             "second kills them.",
    .examples = {"openssl genpkey -algorithm ed25519 -out me.pem",
                 "openssl pkey -in me.pem -pubout -out me.pub",
                 "weir run add upper up.sh --on /up --reply --fallback failure --sign-key me.pem",
                 "weir run add vet ./vet.sh --on /loans --fallback unrunnable --sign-key me.pem",
                 "weir run add calc ./calc.sh --input /in --output /out --sign-key me.pem",
                 "weir run serve --trust me.pub upper calc", "weir run list",
                 "weir run remove calc --sign-key me.pem"},
};

static int run_action(struct cli *cli, int argc, char **argv)
{
    struct run_options options = {
        .format = FORMAT_HUMAN,
        .serve = {.warm_up_ms = WARM_UP_DEFAULT_MS, .stop_timeout_ms = STOP_TIMEOUT_DEFAULT_MS},
    };
    command_parse(&command_run, cli, argc, argv, &options);
    if (options.action == ACTION_LIST) {
        return list_programs(cli, &options.serve, options.format);
    }
    if (options.action == ACTION_SERVE) {
        return serve_programs(cli, &options.serve);
    }
    int status = ambiguous_id_check(cli, "--from", options.from_id);
    return status != 0
               ? status
               : publish_program(cli, &options.manifest, options.program_path, options.key_path);
}

const struct command command_run = {
    .name = "run",
    .summary = "distribute signed programs through the log, and run them",
    .task = TASK_WORK,
    .syntax = &run_syntax,
    .run = run_action,
};
