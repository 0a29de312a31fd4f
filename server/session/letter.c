#include "server/session/letter.h"

#include <stdlib.h>

#include "server/session/call.h"

struct letter *letter_new(enum letter_kind kind)
{
    assert(kind != LETTER_CALL);
    struct letter *letter = calloc(1, sizeof *letter);
    if (letter) {
        letter->kind = kind;
        list_init(&letter->link);
    }
    return letter;
}

void letter_free(struct letter *letter)
{
    if (!letter) {
        return;
    }
    if (letter->kind == LETTER_CALL) {
        buffer_deinit(&letter_call(letter)->rows);
        buffer_deinit(&letter_call(letter)->details);
    }
    block_unref(letter->block);
    buffer_deinit(&letter->cursor);
    kept_notice_deinit(&letter->gone);
    free(letter);
}

static void fill_ended(const struct letter *letter, uint64_t delivered, struct reply *head)
{
    if (letter->end_reason == 0) {
        head->kind = REPLY_ERROR;
        head->error.code = letter->error;
        head->error.detail = letter->detail;
        head->error.text = bytes_of_text(letter->reason.text);
        return;
    }
    head->kind = DELIVERY_END;
    head->end.reason = letter->end_reason;
    head->end.delivered = delivered;
}

void letter_fill(struct letter *letter, uint64_t delivered, struct reply *head)
{
    const struct bytes cursor = head->cursor;
    const struct uuid *node = &letter->coordinator;
    switch (letter->kind) {
    case LETTER_CALL:
        *head = letter_call(letter)->reply;
        head->cursor = cursor;
        return;
    case LETTER_ATTACHED:
        head->kind = REPLY_ATTACHED;
        head->cursor = buffer_bytes(&letter->cursor);
        head->attached.generation = letter->generation;
        head->attached.is_created = letter->is_created;
        head->attached.remark = bytes_of_text(letter->reason.text);
        head->attached.coordinator = bytes_of(node->bytes, sizeof node->bytes);
        return;
    case LETTER_ASSIGNED:
        head->kind = letter->block && letter->block->kind == BLOCK_CHUNKS ? DELIVERY_ASSIGNED_CHUNKS
                                                                          : DELIVERY_ASSIGNED;
        head->assigned.attempt = letter->attempt;
        return;
    case LETTER_CAUGHT_UP:
    case LETTER_MOVED:
        head->kind = DELIVERY_MARK;
        head->mark.kind = letter->kind == LETTER_MOVED ? MARK_MOVED : MARK_CAUGHT_UP;
        return;
    case LETTER_NOTICE:
        head->kind = DELIVERY_MARK;
        head->mark.kind = MARK_GONE;
        head->mark.gone = letter->gone.notice;
        return;
    case LETTER_ENDED:
        fill_ended(letter, delivered, head);
        return;
    case LETTER_INQUIRY:
    case LETTER_CANCEL:
    case LETTER_CREDIT:
    case LETTER_UNTAKEN:
    case LETTER_DETACH:
    case LETTER_GONE:
        break;
    }
    assert(!"this letter is not for a client");
}
