// A reply names its request by id, but may arrive before the result of the produce tells that id.
// So an unknown reply is kept until all requests that were sent before it have their results.
//
// A request is never stored twice: if its outcome is unknown, the HTTP client decides.

#include "client-cli/serve/relay.h"

#include <stdlib.h>

#include "client-cli/common/views.h"
#include "client-cli/serve/expiry.h"
#include "proto/base/hash.h"

enum { PROBE_TIMEOUT_MS = 3000 };

static const char UNREACHABLE_CURSOR[] = "@140737488355328.65535";

static const struct refusal TOO_LARGE = {413, "the body is larger than an event may be\n"};
static const struct refusal NOT_STORED = {503, "the request was not stored: try again later\n"};
static const struct refusal UNKNOWN = {504, "the request may or may not be stored\n"};
static const struct refusal LATE = {
    504, "no worker has replied: the request may still run, or may be parked\n"};

struct early_reply {
    struct list_node node;
    uint64_t last_ticket; // when it arrived
    size_t size;
    struct weir_event event;
    uint8_t bytes[];
};

static int fail_subscription(const struct relay *relay, const struct weir_end *end)
{
    cli_say("cannot read the replies in %s: %s", relay->options->reply_name,
            end->text ? end->text : "the subscription has ended");
    return STATUS_FAILURE;
}

// A token cannot list its rights, so this produces after a cursor that no node reaches. The node
// checks the rights before it waits, and stores nothing. Only a denial counts. The probe has its
// own connection, so that it is not retried and cannot hold up requests.
static int probe_rights(const struct cli *cli, const struct gateway_options *options)
{
    struct weir *weir = NULL;
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    const struct weir_draft draft = {
        .size = sizeof draft, .name = options->name, .ttl_ms = options->ttl_ms};
    const struct weir_produce_options never = {
        .size = sizeof never, .after = UNREACHABLE_CURSOR, .after_timeout_ms = 1};
    struct weir_produced produced = {0};
    uint64_t ticket;
    int outcome = weir_produce(weir, &draft, 1, &never, &ticket);
    if (outcome != 0) {
        status = cli_failed(weir, outcome);
    } else if (weir_wait_produced(weir, ticket, PROBE_TIMEOUT_MS, &produced) == WEIR_WOKEN) {
        status = cli_status_of_signal(cli);
    } else if (produced.err == WEIR_ERR_DENIED) {
        cli_say("cannot store requests in %s: %s", options->name, produced.text);
        status = STATUS_FAILURE;
    }
    weir_free(weir);
    return status;
}

static int follow_replies(struct relay *relay)
{
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .names = &relay->options->reply_name,
        .names_count = 1,
        .start = WEIR_START_END,
    };
    const struct weir_notice *notice;
    uint64_t subscription;
    int outcome = weir_subscribe(relay->weir, &options, &subscription);
    while (outcome == 0 && (outcome = weir_wait_next(relay->weir, -1, &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_END) {
            return fail_subscription(relay, notice->end);
        }
        if (notice->kind == WEIR_NOTICE_SUBSCRIBED) {
            return 0;
        }
    }
    return cli_waited(relay->cli, relay->weir, outcome);
}

int relay_open(struct relay *relay, const struct cli *cli, const struct gateway_options *options,
               relay_on_end *on_end)
{
    *relay = (struct relay){.cli = cli, .options = options, .on_end = on_end, .is_connected = true};
    list_init(&relay->early);
    // After an outage, all waiting requests are sent at once.
    uint64_t head_max = HEAD_TARGET_BYTES_MAX + sizeof(struct request_attributes);
    uint64_t pending_max = (uint64_t)options->buffer_mb_max * MIB + options->waiting_max * head_max;
    struct weir_options client = {
        .reconnect = WEIR_RECONNECT_LATER, .retries = true, .pending_bytes_max = pending_max};
    int status = probe_rights(cli, options);
    if (status == 0) {
        status = cli_open_with(cli, &client, &relay->weir);
    }
    if (status == 0) {
        status = follow_replies(relay);
    }
    if (status == 0) {
        status = expiry_ensure_policy(cli, options);
    }
    return status;
}

// Frees the early replies that cannot belong to a request after this ticket.
static void drop_early(struct relay *relay, uint64_t ticket)
{
    LIST_FOR_EACH(&relay->early, node)
    {
        struct early_reply *early = container_of(node, struct early_reply, node);
        if (early->last_ticket > ticket) {
            return;
        }
        relay->early_bytes -= early->size;
        list_remove(node);
        free(early);
    }
}

void relay_close(struct relay *relay)
{
    assert(relay->sent.count == 0 && relay->stored.count == 0);
    drop_early(relay, UINT64_MAX);
    hash_table_deinit(&relay->sent, NULL);
    hash_table_deinit(&relay->stored, NULL);
    weir_free(relay->weir);
}

static void fail_produce(struct relay *relay, struct relay_call *call, int err, const char *text)
{
    if (err != relay->produce_err) {
        cli_say("cannot store a request: %s", text);
    }
    relay->produce_err = err;
    const struct refusal *refusal = err == WEIR_ERR_LIMIT ? &TOO_LARGE : &NOT_STORED;
    relay->on_end(call, NULL, err == WEIR_ERR_UNKNOWN ? &UNKNOWN : refusal);
}

void relay_send(struct relay *relay, struct relay_call *call, const struct request_head *head,
                struct bytes body)
{
    assert(call->state == CALL_UNSENT);
    struct request_attributes attributes;
    request_head_convert(head, &relay->options->headers, &attributes);
    const struct weir_draft draft = {
        .size = sizeof draft,
        .name = relay->options->name,
        .data = bytes_to(body),
        .attributes = attributes.list,
        .attributes_count = attributes.count,
        .ttl_ms = relay->options->ttl_ms,
    };
    // All later requests wait while this one is repeated.
    const struct weir_produce_options options = {.size = sizeof options, .timeout_ms = 1000};
    int err = weir_produce(relay->weir, &draft, 1, &options, &call->ticket);
    if (err != 0) {
        fail_produce(relay, call, err,
                     err == WEIR_ERR_BUSY
                         ? "the node has not taken earlier requests; see `weir status'"
                         : weir_reason_text(relay->weir));
        return;
    }
    call->state = CALL_SENT;
    relay->last_ticket = call->ticket;
    hash_table_insert(&relay->sent, &call->node, call->ticket);
}

void relay_give_up(struct relay *relay, struct relay_call *call)
{
    switch (call->state) {
    case CALL_UNSENT:
        relay->on_end(call, NULL, &NOT_STORED);
        break;
    case CALL_SENT:
        hash_table_remove(&relay->sent, &call->node);
        relay->on_end(call, NULL, &UNKNOWN);
        break;
    case CALL_STORED:
        hash_table_remove(&relay->stored, &call->node);
        relay->on_end(call, NULL, &LATE);
        break;
    }
}

static uint64_t hash_id(struct weir_id id)
{
    return hash64(bytes_of(&id.counter, sizeof id.counter));
}

static void keep_early(struct relay *relay, const struct weir_event *reply)
{
    size_t size = sizeof(struct early_reply) + reply->data.length + reply->attributes.length;
    bool has_room = relay->early_bytes < (size_t)relay->options->buffer_mb_max * MIB;
    struct early_reply *early = has_room ? malloc(size) : NULL;
    if (!early) {
        return; // if the request is ours, it gets 504
    }
    *early = (struct early_reply){.last_ticket = relay->last_ticket, .size = size};
    uint8_t *data = mempcpy(early->bytes, reply->attributes.data, reply->attributes.length);
    if (reply->data.length > 0) {
        memcpy(data, reply->data.data, reply->data.length);
    }
    early->event = (struct weir_event){.parent = reply->parent,
                                       .attributes = {early->bytes, reply->attributes.length},
                                       .data = {data, reply->data.length}};
    list_init(&early->node);
    list_append(&relay->early, &early->node);
    relay->early_bytes += size;
}

static void on_reply(struct relay *relay, const struct weir_event *reply)
{
    struct hash_node *node = hash_table_find(&relay->stored, hash_id(reply->parent));
    for (; node; node = hash_table_find_next(node)) {
        struct relay_call *call = container_of(node, struct relay_call, node);
        if (weir_id_compare(call->id, reply->parent) == 0) {
            hash_table_remove(&relay->stored, node);
            relay->on_end(call, reply, NULL);
            return;
        }
    }
    if (relay->sent.count > 0 && !id_is_none(reply->parent)) {
        keep_early(relay, reply);
    }
}

static void on_produced(struct relay *relay, const struct weir_produced *produced)
{
    struct hash_node *found = hash_table_find(&relay->sent, produced->ticket);
    if (!found) {
        return;
    }
    struct relay_call *call = container_of(found, struct relay_call, node);
    hash_table_remove(&relay->sent, found);
    if (produced->err != 0) {
        fail_produce(relay, call, produced->err, produced->text);
        return;
    }
    relay->produce_err = 0;
    call->state = CALL_STORED;
    call->id = produced->first;
    LIST_FOR_EACH(&relay->early, node)
    {
        const struct weir_event *reply = &container_of(node, struct early_reply, node)->event;
        if (weir_id_compare(call->id, reply->parent) == 0) {
            relay->on_end(call, reply, NULL);
            return;
        }
    }
    hash_table_insert(&relay->stored, found, hash_id(call->id));
}

int relay_turn(struct relay *relay)
{
    const struct weir_notice *notice;
    int outcome;
    weir_turn(relay->weir);
    while ((outcome = weir_next(relay->weir, &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_EVENT) {
            on_reply(relay, notice->event);
        } else if (notice->kind == WEIR_NOTICE_PRODUCED) {
            on_produced(relay, notice->produced);
            drop_early(relay, notice->produced->ticket);
        } else if (notice->kind == WEIR_NOTICE_END) {
            return fail_subscription(relay, notice->end);
        } else if (notice->kind == WEIR_NOTICE_CONNECTED) {
            relay->is_connected = true;
            cli_remark(relay->cli, "connected to %s", notice->connection->address);
        } else if (notice->kind == WEIR_NOTICE_DISCONNECTED && relay->is_connected) {
            relay->is_connected = false;
            cli_remark(relay->cli, "%s; reconnecting", notice->connection->text);
        }
    }
    return outcome < 0 ? cli_failed(relay->weir, outcome) : 0;
}
