#include "server/session/letter.h"

#include <assert.h>
#include <stdlib.h>

static size_t letter_bytes(enum letter_kind kind)
{
    switch (kind) {
    case LETTER_ASK:
    case LETTER_RETURN:
        break;
    case LETTER_ATTACH:
    case LETTER_CREDIT:
    case LETTER_ACK:
    case LETTER_NACK:
    case LETTER_ACKED:
    case LETTER_ANSWERED:
        return offsetof(struct letter, cluster);
    case LETTER_UNTAKEN:
    case LETTER_CANCEL:
    case LETTER_DETACH:
    case LETTER_ATTACHED:
    case LETTER_ASSIGNED:
    case LETTER_CAUGHT_UP:
    case LETTER_MOVED:
    case LETTER_NOTICE:
    case LETTER_ENDED:
    case LETTER_GONE:
        return offsetof(struct letter, request.attach); // behind kind and id
    }
    return sizeof(struct letter);
}

struct letter *letter_new(enum letter_kind kind)
{
    struct letter *letter = calloc(1, letter_bytes(kind));
    if (letter) {
        letter->kind = kind;
        list_init(&letter->link);
    }
    return letter;
}

void letter_free(struct letter *letter)
{
    if (letter) {
        block_unref(letter->block);
        buffer_deinit(&letter->text);
        buffer_deinit(&letter->rows);
        buffer_deinit(&letter->consumers);
        kept_notice_deinit(&letter->gone);
        free(letter);
    }
}

// --- Copies ------------------------------------------------------------------------------------

// Moves a view's bytes to the end of `text`, which has room.
static void keep(struct buffer *text, struct bytes *view)
{
    if (view->length > 0) {
        uint8_t *at = text->data + text->length;
        memcpy(at, view->data, view->length);
        text->length += view->length;
        *view = bytes_of(at, view->length);
    }
}

static size_t definition_length(const struct subscription_definition *definition)
{
    size_t length = definition->key_attribute.length;
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        length += definition->entries[i].text.length;
    }
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        length += definition->attributes[i].name.length + definition->attributes[i].value.length;
    }
    return length;
}

static void keep_definition(struct buffer *text, struct subscription_definition *definition)
{
    keep(text, &definition->key_attribute);
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        keep(text, &definition->entries[i].text);
    }
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        keep(text, &definition->attributes[i].name);
        keep(text, &definition->attributes[i].value);
    }
}

static size_t views_length(const struct request *request)
{
    const struct request_attach *attach = &request->attach;
    const struct request_subscriptions *subscriptions = &request->subscriptions;
    if (request->kind == REQUEST_ATTACH) {
        return attach->name.length + attach->rights.length + attach->start.cursor.length +
               definition_length(&attach->definition);
    }
    if (request->kind == REQUEST_SUBSCRIPTIONS) {
        return subscriptions->name.length + subscriptions->after_name.length +
               subscriptions->first_key.length + subscriptions->last_key.length +
               subscriptions->rights.length + subscriptions->start.cursor.length +
               definition_length(&subscriptions->definition);
    }
    if (request->kind == REQUEST_ACCESS) {
        return request->access.name.length + request->access.rights.length;
    }
    if (request->kind == REQUEST_REMOVE) {
        return request->remove.name.length;
    }
    if (request->kind == REQUEST_RETENTION) {
        return request->retention.policy.glob.length;
    }
    if (request->kind == REQUEST_TAKE) {
        const struct request_take *take = &request->take;
        return take->name.length + take->holder.length + take->client.length + take->rights.length;
    }
    if (request->kind == REQUEST_SETTLE) {
        const struct request_settle *settle = &request->settle;
        return settle->name.length + settle->leases.length + settle->reason.length +
               settle->rights.length;
    }
    if (request->kind == REQUEST_PENDING) {
        const struct request_pending *pending = &request->pending;
        return pending->name.length + pending->holder.length + pending->ids.length +
               pending->rights.length;
    }
    if (request->kind == REQUEST_ACK) {
        return request->ack.ranges.length;
    }
    if (request->kind == REQUEST_EXTEND) {
        return request->extend.ranges.length;
    }
    return request->kind == REQUEST_NACK ? request->nack.ranges.length + request->nack.reason.length
                                         : 0;
}

// ERR_MEMORY.
static int copy_request(struct letter *letter, const struct request *request)
{
    struct buffer *text = &letter->text;
    if (buffer_reserve(text, views_length(request) + 1)) {
        return ERR_MEMORY;
    }
    letter->request = *request;
    struct request *copy = &letter->request;
    if (copy->kind == REQUEST_ATTACH) {
        copy->attach.client = bytes_of(NULL, 0); // is the letter's reason
        keep(text, &copy->attach.name);
        keep(text, &copy->attach.rights);
        keep(text, &copy->attach.start.cursor);
        keep_definition(text, &copy->attach.definition);
    } else if (copy->kind == REQUEST_SUBSCRIPTIONS) {
        keep(text, &copy->subscriptions.name);
        keep(text, &copy->subscriptions.after_name);
        keep(text, &copy->subscriptions.first_key);
        keep(text, &copy->subscriptions.last_key);
        keep(text, &copy->subscriptions.rights);
        keep(text, &copy->subscriptions.start.cursor);
        keep_definition(text, &copy->subscriptions.definition);
    } else if (copy->kind == REQUEST_ACCESS) {
        keep(text, &copy->access.name);
        keep(text, &copy->access.rights);
    } else if (copy->kind == REQUEST_REMOVE) {
        keep(text, &copy->remove.name);
    } else if (copy->kind == REQUEST_RETENTION) {
        keep(text, &copy->retention.policy.glob);
    } else if (copy->kind == REQUEST_TAKE) {
        keep(text, &copy->take.name);
        keep(text, &copy->take.holder);
        keep(text, &copy->take.client);
        keep(text, &copy->take.rights);
    } else if (copy->kind == REQUEST_SETTLE) {
        keep(text, &copy->settle.name);
        keep(text, &copy->settle.leases);
        keep(text, &copy->settle.reason);
        keep(text, &copy->settle.rights);
    } else if (copy->kind == REQUEST_PENDING) {
        keep(text, &copy->pending.name);
        keep(text, &copy->pending.holder);
        keep(text, &copy->pending.ids);
        keep(text, &copy->pending.rights);
    } else if (copy->kind == REQUEST_ACK) {
        keep(text, &copy->ack.ranges);
    } else if (copy->kind == REQUEST_EXTEND) {
        keep(text, &copy->extend.ranges);
    } else if (copy->kind == REQUEST_NACK) {
        keep(text, &copy->nack.ranges);
        keep(text, &copy->nack.reason);
    }
    return 0;
}

struct letter *letter_of(enum letter_kind kind, const struct request *request)
{
    struct letter *letter = letter_new(kind);
    if (letter && copy_request(letter, request)) {
        letter_free(letter);
        letter = NULL;
    }
    return letter;
}

// --- As a reply --------------------------------------------------------------------------------

static void fill_error(const struct letter *letter, struct reply *head)
{
    head->kind = REPLY_ERROR;
    head->error.code = letter->error;
    head->error.text = bytes_of_text(letter->reason.text);
}

static void fill_ended(const struct letter *letter, uint64_t delivered, struct reply *head)
{
    if (letter->end_reason == 0) {
        fill_error(letter, head);
        return;
    }
    head->kind = DELIVERY_END;
    head->end.reason = letter->end_reason;
    head->end.delivered = delivered;
}

static void fill_answer(const struct letter *letter, struct reply *head)
{
    if (letter->error) {
        fill_error(letter, head);
    } else if (letter->kind == LETTER_ACKED) {
        head->kind = REPLY_ACKED;
        head->acked.count = letter->count;
    } else if (letter->request.kind == REQUEST_CLUSTER) {
        head->kind = REPLY_CLUSTER;
        head->cluster_status = letter->cluster;
    } else if (letter->request.kind == REQUEST_ACCESS) {
        head->kind = REPLY_ACCESS;
        head->access = letter->access;
    } else if (letter->request.kind == REQUEST_REMOVE || letter->request.kind == REQUEST_ERASE) {
        head->kind = REPLY_REMOVED;
        head->removed = letter->removed;
    } else if (letter->request.kind == REQUEST_RETENTION) {
        head->kind = REPLY_RETENTION;
        head->retention = letter->retention;
    } else if (letter->request.kind == REQUEST_TAKE) {
        head->kind = REPLY_TAKEN;
        head->taken = letter->taken;
        head->taken.attempts = buffer_bytes(&letter->rows);
        head->taken.gone = letter->gone.notice;
    } else if (letter->request.kind == REQUEST_PENDING) {
        head->kind = REPLY_PENDING;
        head->pending = letter->pending;
        head->pending.rows = buffer_bytes(&letter->rows);
    } else if (letter->request.kind == REQUEST_SETTLE) {
        head->kind = REPLY_SETTLED;
        head->settled.outcomes = buffer_bytes(&letter->rows);
    } else {
        head->kind = REPLY_SUBSCRIPTIONS;
        head->subscriptions.text = bytes_of_text(letter->reason.text);
        head->subscriptions.more = letter->more;
        head->subscriptions.rows = buffer_bytes(&letter->rows);
        head->subscriptions.consumers = buffer_bytes(&letter->consumers);
        head->subscriptions.gone = letter->gone.notice;
    }
}

void letter_fill(const struct letter *letter, uint64_t delivered, struct reply *head)
{
    if (letter->kind == LETTER_ATTACHED) {
        const struct uuid *node = &letter->coordinator;
        head->kind = REPLY_ATTACHED;
        head->cursor = buffer_bytes(&letter->rows);
        head->attached.generation = letter->generation;
        head->attached.is_created = letter->is_created;
        head->attached.remark = bytes_of_text(letter->reason.text);
        head->attached.coordinator = bytes_of(node->bytes, sizeof node->bytes);
    } else if (letter->kind == LETTER_ASSIGNED) {
        bool is_chunks = letter->block && letter->block->kind == BLOCK_CHUNKS;
        head->kind = is_chunks ? DELIVERY_ASSIGNED_CHUNKS : DELIVERY_ASSIGNED;
        head->assigned.attempt = letter->attempt;
    } else if (letter->kind == LETTER_CAUGHT_UP || letter->kind == LETTER_MOVED) {
        head->kind = DELIVERY_MARK;
        head->mark.kind = letter->kind == LETTER_MOVED ? MARK_MOVED : MARK_CAUGHT_UP;
    } else if (letter->kind == LETTER_NOTICE) {
        head->kind = DELIVERY_MARK;
        head->mark.kind = MARK_GONE;
        head->mark.gone = letter->gone.notice;
    } else if (letter->kind == LETTER_ENDED) {
        fill_ended(letter, delivered, head);
    } else {
        assert(letter->kind == LETTER_ACKED || letter->kind == LETTER_ANSWERED);
        fill_answer(letter, head);
    }
}
