// `weir mqtt`: lists and deletes MQTT sessions. A list is printed page by page, as it comes.

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/calendar.h"
#include "proto/text/json.h"

enum { ACTION_SESSIONS, ACTION_DELETE };

struct options {
    int action;
    enum format format;
    const char *client_id;
};

static const struct action actions[] = {
    [ACTION_SESSIONS] = {"sessions", "", "list the sessions that are connected or can be resumed"},
    [ACTION_DELETE] = {"delete", "CLIENT_ID", "delete a session, and disconnect its client"},
    {0},
};

static void set_client_id(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (parser->action != ACTION_DELETE || options->client_id) {
        option_refuse(parser, "unexpected argument '%s'", text);
    }
    options->client_id = text;
}

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->action = parser->action;
    if (options->action == ACTION_DELETE && (!options->client_id || !options->client_id[0])) {
        option_refuse(parser, "delete: missing client id");
    }
}

static const struct option_row rows[] = {{0}};

static const struct syntax mqtt_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct options, format)}},
    .actions = actions,
    .operand = set_client_id,
    .description = "List the MQTT sessions of the cluster, or delete one.",
    .notes = "A deleted session loses its filters and its queue; the events stay. Its client may "
             "connect again, unless you remove its token. Neither action needs a majority. While "
             "access is on, listing needs a token with --monitor. Deleting needs the token of an "
             "administrator, or the node's own machine and its user or root.",
    .examples = {"weir mqtt sessions", "weir mqtt sessions -o json | jq -r .client_id",
                 "weir mqtt delete door7"},
};

// --- Listing -----------------------------------------------------------------------------------

#define TIMES_FORMAT "%-9s  %5s  %-24s  %-24s  %7s  "

enum { TOKEN_WIDTH = 12, ADDRESS_WIDTH = 21 };

static int print_cell(struct output *output, struct weir_bytes text, size_t width)
{
    text = text.length > 0 ? text : bytes_to(bytes_of_text("-"));
    int err = status_append_plain(&output->buffer, text);
    int padding = text.length < width ? (int)(width - text.length) : 0;
    return err ? err : output_text(output, "%*s  ", padding, "");
}

// The client id comes last, because it may be long and have spaces.
static int print_row(struct output *output, const struct weir_mqtt_session *session)
{
    char node[8];
    char filters[12];
    char since[TIMESTAMP_TEXT_LENGTH + 1];
    char expires[TIMESTAMP_TEXT_LENGTH + 1] = "-";
    (void)snprintf(node, sizeof node, "%u", session->actor);
    (void)snprintf(filters, sizeof filters, "%" PRIu32, session->filters_count);
    timestamp_format(session->since_ms, since);
    if (!session->is_connected) {
        timestamp_format(session->expires_ms, expires);
    }
    if (output_text(output, TIMES_FORMAT, session->is_connected ? "connected" : "offline", node,
                    since, expires, filters) ||
        print_cell(output, session->token, TOKEN_WIDTH) ||
        print_cell(output, session->address, ADDRESS_WIDTH) ||
        status_append_plain(&output->buffer, session->client_id)) {
        return ERR_MEMORY;
    }
    return output_text(output, "\n");
}

static void write_text(struct json_writer *to, const char *key, struct bytes text)
{
    if (text.length > 0) {
        json_write_field(to, key, text);
    } else {
        json_write_format(to, "%snull", key);
    }
}

static int print_json(struct output *output, const struct weir_mqtt_session *session)
{
    struct json_writer to = {.out = &output->buffer};
    char since[TIMESTAMP_TEXT_LENGTH + 1];
    char expires[TIMESTAMP_TEXT_LENGTH + 1] = "";
    timestamp_format(session->since_ms, since);
    if (!session->is_connected) {
        timestamp_format(session->expires_ms, expires);
    }
    json_write_field(&to, "{\"client_id\":", bytes_from(session->client_id));
    write_text(&to, ",\"token\":", bytes_from(session->token));
    json_write_format(&to, ",\"state\":\"%s\",\"actor\":%u",
                      session->is_connected ? "connected" : "offline", session->actor);
    json_write_field(&to, ",\"address\":", bytes_from(session->address));
    write_text(&to, ",\"since\":", bytes_of_text(since));
    write_text(&to, ",\"expires\":", bytes_of_text(expires));
    json_write_format(&to, ",\"filters\":%" PRIu32 "}\n", session->filters_count);
    return to.err;
}

static int print_page(struct output *output, enum format format, const struct weir_result *page)
{
    const struct weir_mqtt_session *session;
    int outcome = 0;
    while (outcome == 0 && (outcome = weir_result_mqtt_session(page, &session)) == 0) {
        outcome = format == FORMAT_JSON ? print_json(output, session) : print_row(output, session);
    }
    return outcome == WEIR_NOTHING ? 0 : outcome;
}

// Returns 0, or says what is wrong and returns the exit status.
static int ask_node(const struct cli *cli, struct weir *weir, enum weir_access_kind kind,
                    const char *name, const struct weir_result **result_out)
{
    const struct weir_access_action action = {.size = sizeof action, .kind = kind, .name = name};
    uint64_t ticket = 0;
    int err = weir_access(weir, &action, NULL, &ticket);
    return cli_result(cli, weir, err, ticket, result_out);
}

static int list_sessions(const struct cli *cli, enum format format, struct weir *weir,
                         struct output *output)
{
    char next[128] = "";
    int err = format == FORMAT_JSON ? 0
                                    : output_text(output, TIMES_FORMAT "%-*s  %-*s  CLIENT ID\n",
                                                  "STATE", "ACTOR", "SINCE", "EXPIRES", "FILTERS",
                                                  TOKEN_WIDTH, "TOKEN", ADDRESS_WIDTH, "ADDRESS");
    int status;
    do {
        const struct weir_result *page;
        status = ask_node(cli, weir, WEIR_ACCESS_SESSIONS, next, &page);
        if (status == 0) {
            const struct weir_bytes text = page->access->text;
            (void)snprintf(next, sizeof next, "%.*s", (int)text.length, (const char *)text.data);
            status = output_end(output, err ? err : print_page(output, format, page));
        }
    } while (status == 0 && next[0] != '\0');
    return status;
}

// --- Deleting ----------------------------------------------------------------------------------

static int delete_session(const struct cli *cli, const struct options *options, struct weir *weir,
                          struct output *output)
{
    const struct weir_result *result;
    int status = ask_node(cli, weir, WEIR_ACCESS_DELETE_SESSION, options->client_id, &result);
    if (status != 0) {
        return status;
    }
    const bool is_json = options->format == FORMAT_JSON;
    struct json_writer to = {.out = &output->buffer};
    if (is_json) {
        json_write_field(&to, "{\"client_id\":", bytes_of_text(options->client_id));
        json_write(&to, ",\"unreached\":[");
    } else if (!cli->connection.is_quiet) {
        to.err = status_append_lines(&output->buffer, result->access->text);
    }
    bool is_partial = false;
    for (uint16_t actor; weir_result_unreached(result, &actor) == 0; is_partial = true) {
        cli_say("the member with actor %u was not reached, and keeps the session until it has the "
                "deletion: see `weir cluster status'",
                actor);
        if (is_json) {
            json_write_format(&to, "%s%u", is_partial ? "," : "", actor);
        }
    }
    json_write(&to, is_json ? "]}\n" : "");
    status = output_end(output, to.err);
    return status == 0 && is_partial ? STATUS_NOT_CURRENT : status;
}

// --- The command -------------------------------------------------------------------------------

static int run_mqtt(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_mqtt, cli, argc, argv, &options);
    const bool is_deletion = options.action == ACTION_DELETE;
    struct weir *weir = NULL;
    int status = administrator_open_at(cli, NULL, is_deletion, &weir);
    if (status == 0) {
        struct output output;
        output_init(&output, cli->signal);
        status = is_deletion ? delete_session(cli, &options, weir, &output)
                             : list_sessions(cli, options.format, weir, &output);
        output_deinit(&output);
    }
    weir_free(weir);
    return status;
}

const struct command command_mqtt = {
    .name = "mqtt",
    .summary = "list and delete the sessions of MQTT devices",
    .task = TASK_WORK,
    .syntax = &mqtt_syntax,
    .run = run_mqtt,
};
