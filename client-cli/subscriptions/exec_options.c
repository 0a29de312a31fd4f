// Everything behind the first word that is no option is the command, with its own options.

#include "client-cli/subscriptions/exec_options.h"

#include "client-cli/common/gone_notices.h"
#include "client-cli/common/option_values.h"
#include "proto/base/utf8.h"
#include "proto/text/parse.h"

enum {
    ACK_WAIT_DEFAULT_MS = 30000,
    ACK_WAIT_BEYOND_TIMEOUT_MS = 10000,
};

enum { TYPE_LENGTH_MAX = 255, IN_FLIGHT_MAX = 16384 };

static const struct option_group reply_group = {"Replies, for `weir request'"};

static void check_together(void *input, struct option_parser *parser)
{
    const struct exec_options *options = input;
    if (!options->subscription) {
        option_refuse(parser, "missing --subscription NAME");
    }
    if (!options->command) {
        option_refuse(parser, "missing command: -- COMMAND [ARGUMENT...]");
    }
    if (options->is_existing && definition_options_are_given(parser)) {
        option_refuse(parser, "--no-create cannot be combined with options for new subscriptions");
    }
    if (options->in_flight > 0 && options->in_flight < options->jobs) {
        option_refuse(parser, "--in-flight must be at least --jobs");
    }
    if (options->has_park_status && options->reply.has_errors) {
        option_refuse(
            parser,
            "--park-status cannot be combined with --reply-errors, which answers every failure");
    }
    if (!options->reply.is_on && (options->reply.has_errors || options->reply.type)) {
        option_refuse(parser, "%s needs --reply",
                      options->reply.type ? "--reply-type" : "--reply-errors");
    }
}

// Tells whether the next word looks like a namespace, and the command begins later, after "--".
static bool is_namespace_next(const struct argp_state *state)
{
    for (int i = state->next + 1; i < state->argc; i++) {
        if (strcmp(state->argv[i], "--") == 0) {
            return state->argv[state->next][0] == '/';
        }
    }
    return false;
}

static void set_reply(void *input, const char *text, struct option_parser *parser)
{
    struct exec_options *options = input;
    const struct argp_state *state = parser->state;
    options->reply.name = text ? option_namespace(text, parser) : NULL;
    if (!text && is_namespace_next(state)) {
        option_refuse(parser, "--reply: write --reply=%s, or put -- before the command",
                      state->argv[state->next]);
    }
}

static void check_reply_type(void *input, const char *text, struct option_parser *parser)
{
    if (!strchr(text, '/') || strlen(text) > TYPE_LENGTH_MAX ||
        !ascii_is_printable((const uint8_t *)text, strlen(text))) {
        option_refuse(parser, "--reply-type: '%s' is not a media type (text/html)", text);
    }
}

static void add_park_status(void *input, const char *text, struct option_parser *parser)
{
    struct exec_options *options = input;
    uint64_t status = 0;
    if (!parse_number(text, 1, UINT8_MAX, &status)) {
        option_refuse(parser, "--park-status: '%s' is not an exit status from 1 to 255", text);
    }
    options->parks_at[status] = options->has_park_status = true;
}

static void set_command(void *input, const char *text, struct option_parser *parser)
{
    struct exec_options *options = input;
    options->command = &parser->state->argv[parser->state->next - 1];
    parser->state->next = parser->state->argc;
}

static const struct option_choice trial_choices[] = {{"watch", TRIAL_WATCH},
                                                     {"exit", TRIAL_EXIT},
                                                     {"return", TRIAL_RETURN},
                                                     {"runnable", TRIAL_RUNNABLE},
                                                     {0}};

static const struct option_row rows[] = {
    {"subscription", 0, "NAME", NULL,
     "The durable subscription to take events from; with -n, created if need be",
     AS_TEXT(struct exec_options, subscription), .complete = COMPLETE_SUBSCRIPTION,
     .is_usual = true},
    {"no-create", 0, NULL, NULL, "Fail if the subscription does not exist",
     AS_FLAG(struct exec_options, is_existing)},
    {"standby", 0, NULL, NULL, STANDBY_HELP, AS_FLAG(struct exec_options, is_standby)},
    {"jobs", 'j', "N", NULL, "Run up to N commands at a time (default: 1)",
     AS_NUMBER(struct exec_options, jobs, 1, EXEC_JOBS_MAX), .is_usual = true},
    {"limit", 'l', "N", NULL, "Stop after N commands",
     AS_NUMBER(struct exec_options, limit, 1, INT64_MAX)},
    {"stop-when-empty", 0, NULL, NULL,
     "Stop once the events that exist now are done. Events count as done if any consumer has "
     "finished them, or if they are parked",
     AS_FLAG(struct exec_options, stops_when_empty), .is_usual = true},
    {"timeout", 0, "DURATION", NULL,
     "Terminate a command that takes longer; kill it 5 s later (default: none)",
     AS_DURATION(struct exec_options, timeout_ms, 1, INT32_MAX), .is_usual = true},
    {"retry-delay", 0, "DURATION", NULL,
     "Wait this long before trying a failed event again, twice as long each time, up to 5m "
     "(default: the subscription's retry delay)",
     AS_DURATION(struct exec_options, retry_delay_ms, 0, INT32_MAX)},
    {"park-status", 0, "N", NULL,
     "Park the event at once, without further attempts, if the command exits with N; repeatable",
     .set = add_park_status},
    {"in-flight", 0, "N", NULL, "Take up to N events, running or waiting here (default: as --jobs)",
     AS_NUMBER(struct exec_options, in_flight, 1, IN_FLIGHT_MAX)},
    {"reply", 0, "NS", &reply_group,
     "Store the output of a successful command as a reply. It is a child of the event, and is "
     "stored before the event is done (default: in the event's namespace followed by /reply)",
     AS_FLAG(struct exec_options, reply.is_on), .set = set_reply, .has_optional_argument = true,
     .is_usual = true},
    {"reply-errors", 0, NULL, &reply_group,
     "Answer a failure with a reply that has the attribute `error', instead of trying again",
     AS_FLAG(struct exec_options, reply.has_errors)},
    {"reply-type", 0, "TYPE", &reply_group,
     "Give replies this attribute content-type, such as application/json",
     AS_TEXT(struct exec_options, reply.type), .set = check_reply_type},
    {"x-trial", 0, "MODE", NULL, NULL, AS_CHOICE(struct exec_options, trial, trial_choices)},
    {0},
};

const struct syntax exec_syntax = {
    .options = {rows, check_together},
    .uses = {{&start_option_set, offsetof(struct exec_options, definition)},
             {&selection_option_set, offsetof(struct exec_options, definition)},
             {&sharing_option_set, offsetof(struct exec_options, definition)},
             {&tuning_option_set, offsetof(struct exec_options, definition)},
             {&gone_option_set}},
    .operand = set_command,
    .is_in_order = true,
    .usage = "-- COMMAND [ARGUMENT...]",
    .description =
        "Run a command for each event of a durable subscription. The command gets the data on "
        "standard input, and the rest in WEIR_ID, WEIR_NAMESPACE, WEIR_TIMESTAMP, WEIR_PARENT, "
        "WEIR_NUMBER, WEIR_ATTEMPT, WEIR_SUBSCRIPTION and WEIR_ATTRIBUTE_<KEY>. If it exits with 0 "
        "the event is done; otherwise it is tried again, and parked after --attempts.",
    .notes =
        "Run it several times, on any node, to share the events. The first SIGINT or SIGTERM is "
        "passed on to the commands, and no more are started; the second one kills them.\n\n"
        "The connection options are passed on in WEIR_HOST and WEIR_PORT or WEIR_SOCKET, "
        "WEIR_TLS, WEIR_CA, WEIR_CERT and WEIR_KEY, so `weir' in the command uses the same nodes. "
        "--token-file is not passed on: "
        "write `weir --token-file FILE produce' in the command, which also works after the token "
        "is rotated. An inherited WEIR_TOKEN stays, but is never renewed.\n\n"
        "The data is passed on as it is: if it does not end with a newline, `read' in a shell "
        "returns 1 although it has read it. Use `read -r line || [ -n \"$line\" ]'.",
    .examples = {"weir exec --subscription mail -n '/orders/**' -- ./send-mail",
                 "weir exec --subscription thumbs -n /photos -j 8 --timeout 1m -- ./thumbnail",
                 "weir exec --subscription upper -n /upper --reply -- tr a-z A-Z",
                 "weir exec --subscription mail --stop-when-empty -- ./send-mail   # from cron"},
};

struct weir_definition exec_definition(const struct exec_options *options)
{
    struct weir_definition definition = options->definition.definition;
    uint32_t needed_ms = (uint32_t)options->timeout_ms + ACK_WAIT_BEYOND_TIMEOUT_MS;
    if (definition.ack_wait_ms == 0) {
        definition.ack_wait_ms = needed_ms > ACK_WAIT_DEFAULT_MS ? needed_ms : ACK_WAIT_DEFAULT_MS;
    }
    return definition;
}

uint32_t exec_retry_delay_ms(const struct exec_options *options, struct retry_backoff backoff,
                             uint32_t attempt)
{
    if (options->retry_delay_ms == UINT64_MAX) {
        return retry_backoff_nack_ms(backoff, attempt - 1);
    }
    const struct retry_backoff own = {.delay_ms = (uint32_t)options->retry_delay_ms};
    return own.delay_ms > 0 ? retry_backoff_ms(own, attempt - 1) : NACK_AT_ONCE_MS;
}
