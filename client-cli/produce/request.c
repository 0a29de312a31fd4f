// Produces one event and waits for its reply.
//
// A subscription that ends at once comes first. It fails if the token may not read the replies, and
// it gives a cursor from before the request: the cursor of the produce could already cover the
// reply.

#include <assert.h>
#include <stdio.h>

#include "client-cli/common/best_node.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "client-cli/produce/produce_file.h"
#include "proto/text/replies.h"

struct options {
    enum format format;
    const char *name;
    const char *data;
    const char *file;
    struct attribute_options attributes;
    struct weir_id parent;
    const char *reply_name;
    char default_reply_name[NAMESPACE_BYTES_MAX + sizeof REPLIES_SUFFIX];
    uint64_t timeout_ms;
};

struct call {
    const struct cli *cli;
    const struct options *options;
    struct weir *weir;
    struct instant deadline;
    struct buffer cursor; // from before the request, with a NUL
    struct weir_id id;    // of the request, once it is stored
    char id_text[WEIR_ID_TEXT_SIZE];
};

static void complete_options(void *input, struct option_parser *parser)
{
    struct options *options = input;
    if (!options->name) {
        option_refuse(parser, "missing namespace: -n NS");
    }
    if (!options->reply_name) {
        snprintf(options->default_reply_name, sizeof options->default_reply_name,
                 "%s" REPLIES_SUFFIX, options->name);
        parser->label = "--reply";
        options->reply_name = option_namespace(options->default_reply_name, parser);
    }
}

static void set_body(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (options->data || options->file) {
        option_refuse(parser, "a request is one event: give either -d or --file, once");
    }
    *(strcmp(parser->label, "--file") == 0 ? &options->file : &options->data) = text;
}

static const struct option_row rows[] = {
    {"namespace", 'n', "NS", NULL, "Namespace for the request", AS_NAMESPACE(struct options, name),
     .label = "-n", .is_usual = true},
    {"data", 'd', "DATA", NULL, "The body of the request (default: empty)", .set = set_body,
     .is_usual = true},
    {"file", 0, "FILE|-", NULL, "Send a whole file as the body; - is standard input",
     .set = set_body, .complete = COMPLETE_FILE, .is_usual = true},
    {"parent", 'P', "ID", NULL, "The event that caused the request", AS_ID(struct options, parent),
     .label = "-P"},
    {"attr", 0, "KEY=VALUE", NULL, "An attribute; repeatable",
     AS_ATTRIBUTES(struct options, attributes)},
    {"reply", 0, "NS", NULL,
     "Wait for the reply in this namespace, which the worker chooses (default: the request's "
     "namespace followed by /reply)",
     AS_NAMESPACE(struct options, reply_name)},
    {"timeout", 0, "DURATION", NULL, "Wait this long for the reply (default: 5s)",
     AS_DURATION(struct options, timeout_ms, 1, INT32_MAX), .is_usual = true},
    {"output", 'o', "FORMAT", NULL,
     "data (byte for byte), raw, human or json; raw is the data and a newline, and the last two "
     "print the whole event (default: data)",
     AS_FORMAT(struct options, format, event_formats), .is_usual = true},
    {0},
};

static const struct syntax request_syntax = {
    .options = {rows, complete_options},
    .surplus = ": use -n for the namespace, -d for the body",
    .description = "Produce one event, wait for its reply, and print the reply's data. A reply is "
                   "an event whose parent is the request, as `weir exec --reply' stores it.",
    .notes = "The exit status is 1 if the reply has the attribute `error', and 7 if no reply comes "
             "in time. The request stays stored then, and may still be answered: `weir consume "
             "--parent ID' finds the reply.",
    .examples = {"weir exec --subscription upper -n /upper --reply -- tr a-z A-Z &",
                 "weir request -n /upper -d hello",
                 "weir request -n /thumbs --file a.jpg --timeout 1m > small.jpg"},
};

// --- Waiting -----------------------------------------------------------------------------------

static int say_late(const struct call *call)
{
    if (id_is_none(call->id)) {
        cli_say("nothing was stored: no node answered in time; try a longer --timeout");
    } else {
        cli_say("no reply to request %s in %s in time: is a worker running, or has it parked the "
                "request? The request is stored, and `weir consume --parent %s' finds a late reply",
                call->id_text, call->options->reply_name, call->id_text);
    }
    return STATUS_TIMED_OUT;
}

// Subscribes to the reply namespace and waits for the first event, or else for the regular end.
// Returns 0 or the exit status.
static int await_notice(struct call *call, struct weir_subscribe_options *subscribe,
                        const struct weir_notice **notice_out)
{
    uint64_t subscription;
    subscribe->size = sizeof *subscribe;
    subscribe->names = &call->options->reply_name;
    subscribe->names_count = 1;
    int outcome = weir_subscribe(call->weir, subscribe, &subscription);
    while (outcome == 0) {
        outcome = weir_wait_next(call->weir, clock_timeout_ms(call->deadline), notice_out);
        if (outcome != 0) {
            break;
        }
        const struct weir_notice *notice = *notice_out;
        if (notice->kind == WEIR_NOTICE_END && notice->end->reason == WEIR_END_ERROR) {
            bool is_sent = !id_is_none(call->id);
            cli_say("%s%s, %s replies in %s cannot be read: %s",
                    is_sent ? "stored as " : "the request was not sent", call->id_text,
                    is_sent ? "but" : "because", call->options->reply_name, notice->end->text);
            return cli_status(notice->end->err);
        }
        if (notice->kind == WEIR_NOTICE_END || notice->kind == WEIR_NOTICE_EVENT) {
            return 0;
        }
    }
    if (outcome == WEIR_LATE) {
        return say_late(call);
    }
    return cli_waited(call->cli, call->weir, outcome);
}

static int take_cursor(struct call *call)
{
    struct weir_subscribe_options subscribe = {.start = WEIR_START_END, .stop = WEIR_STOP_NOW};
    const struct weir_notice *notice = NULL;
    const char *cursor;
    int status = await_notice(call, &subscribe, &notice);
    if (status != 0) {
        return status;
    }
    assert(notice);
    if (weir_cursor(call->weir, notice->subscription, &cursor) != 0 ||
        buffer_append(&call->cursor, bytes_of(cursor, strlen(cursor) + 1)) != 0) {
        cli_say("%s", weir_err_text(WEIR_ERR_MEMORY));
        return STATUS_FAILURE;
    }
    return 0;
}

static int store_request(struct call *call, struct bytes data)
{
    const struct options *options = call->options;
    const struct weir_draft draft = {
        .size = sizeof draft,
        .name = options->name,
        .data = bytes_to(data),
        .parent = options->parent,
        .attributes = options->attributes.list,
        .attributes_count = options->attributes.count,
    };
    struct weir_produced produced;
    uint64_t ticket;
    int outcome = weir_produce(call->weir, &draft, 1, NULL, &ticket);
    if (outcome != 0) {
        return cli_failed(call->weir, outcome);
    }
    outcome = weir_wait_produced(call->weir, ticket, clock_timeout_ms(call->deadline), &produced);
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(call->cli);
    }
    if (outcome == WEIR_LATE) {
        cli_say("no node confirmed the request in time: it may or may not be stored");
        return STATUS_TIMED_OUT;
    }
    if (outcome != 0) {
        return cli_failed(call->weir, outcome);
    }
    if (produced.err != 0) {
        return cli_fail(produced.err, produced.text);
    }
    call->id = produced.first;
    weir_id_format(call->id, call->id_text);
    cli_say_verbose(call->cli, "stored request %s", call->id_text);
    return 0;
}

static void say_error(const struct call *call, struct bytes error)
{
    struct buffer text = {0};
    if (status_append_shown(&text, error, "") != 0) {
        buffer_clear(&text);
    }
    cli_say("request %s failed: %.*s", call->id_text, (int)text.length,
            text.length > 0 ? (const char *)text.data : "");
    buffer_deinit(&text);
}

// The data of an error reply is not printed on its own: a script would take it for the result.
static int print_reply(const struct call *call, const struct weir_event *reply)
{
    enum format format = call->options->format;
    struct weir_attribute error;
    struct output output;
    bool is_error = weir_event_find(reply, REPLIES_ERROR, &error) == 0;
    if (is_error) {
        say_error(call, bytes_from(error.value));
    }
    if (is_error && (format == FORMAT_DATA || format == FORMAT_RAW)) {
        return STATUS_FAILURE;
    }
    output_init(&output, call->cli->signal);
    struct bytes data = bytes_from(reply->data);
    if (format == FORMAT_DATA && output.is_terminal && data.length > 0 &&
        data.data[data.length - 1] != '\n') {
        format = FORMAT_RAW; // the prompt gets a line of its own
    }
    int status = output_end(&output, print_event(&output, format, reply));
    output_deinit(&output);
    return is_error ? STATUS_FAILURE : status;
}

static int await_reply(struct call *call)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    const struct weir_attribute parent = attribute_of_parent(call->id, key);
    struct weir_subscribe_options subscribe = {
        .attributes = &parent,
        .attributes_count = 1,
        .start = WEIR_START_CURSOR,
        .start_cursor = (const char *)call->cursor.data,
    };
    const struct weir_notice *notice = NULL;
    int status = await_notice(call, &subscribe, &notice);
    if (status != 0) {
        return status;
    }
    assert(notice);
    return notice->kind == WEIR_NOTICE_EVENT ? print_reply(call, notice->event) : say_late(call);
}

static int send_and_wait(const struct cli *cli, const struct options *options, struct bytes data)
{
    struct call call = {.cli = cli, .options = options};
    struct weir_options client = {.reconnect = WEIR_RECONNECT_LATER};
    int status = cli_open_with(cli, &client, &call.weir);
    if (status != 0) {
        return status;
    }
    status = best_node_choose(cli, call.weir); // the workers leave a node that is cut off
    call.deadline = instant_add(clock_now(), duration_ms((int64_t)options->timeout_ms));
    if (status == 0) {
        status = take_cursor(&call);
    }
    if (status == 0) {
        status = store_request(&call, data);
    }
    if (status == 0) {
        status = await_reply(&call);
    }
    buffer_deinit(&call.cursor);
    weir_free(call.weir);
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {.format = FORMAT_DATA, .timeout_ms = REPLIES_TIMEOUT_MS};
    command_parse(&command_request, cli, argc, argv, &options);
    if (options.data) {
        return send_and_wait(cli, &options, bytes_of_text(options.data));
    }
    if (!options.file) {
        int refusal = produce_file_refuse_unread(cli, "--file - to send it");
        return refusal != 0 ? refusal : send_and_wait(cli, &options, bytes_of_text(""));
    }
    struct buffer data = {0};
    struct reason reason = {0};
    int err = produce_file_read(options.file, cli->signal, &data, &reason);
    int status = STATUS_FAILURE;
    if (err == 0) {
        status = send_and_wait(cli, &options, buffer_bytes(&data));
    } else if (err == ERR_CLOSED) {
        status = cli_status_of_signal(cli);
    } else {
        cli_say("%s", reason.text);
    }
    buffer_deinit(&data);
    return status;
}

const struct command command_request = {
    .name = "request",
    .summary = "produce an event and print its reply",
    .task = TASK_WORK,
    .syntax = &request_syntax,
    .run = run,
};
