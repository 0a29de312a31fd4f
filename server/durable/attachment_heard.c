// What groups say to consumers of other nodes goes over the link at once; what asks for an answer
// of this node, an end or a creation, is kept until the attachments' turn, so that no group calls
// into what calls it.

#include "proto/model/subscriptions/subscription_row.h"
#include "server/durable/attachments_state.h"

enum wire_error change_error(int err)
{
    return err == 0               ? 0
           : err == ERR_DENIED    ? WIRE_NOT_MEMBER
           : err == ERR_NOT_FOUND ? WIRE_NOT_FOUND
           : err == ERR_INVALID   ? WIRE_INVALID_ARGUMENT
           : err == ERR_CLOSED    ? WIRE_SHUTTING_DOWN
                                  : WIRE_BUSY;
}

// --- Of an attachment --------------------------------------------------------------------------

void guest_answer(struct peer_forwards *peer, struct letter *letter)
{
    if (!peer || peer->state != FORWARDS_LINKED) {
        letter_free(letter);
        return;
    }
    peer->answers_count += !letter->block;
    list_append(&peer->outbox, &letter->link);
    peer_forwards_mark_ready(peer);
}

// To a guest.
static void say_guest(struct recipient *recipient, struct letter *letter)
{
    struct attachment *attachment = container_of(recipient, struct attachment, recipient);
    letter->channel = attachment->channel;
    letter->id = attachment->request->request.id;
    attachment->waiting += letter->length;
    guest_answer(attachment->peer, letter);
}

static void hear_end(struct recipient *recipient, uint32_t reason, enum wire_error error,
                     const char *text)
{
    struct attachment *attachment = container_of(recipient, struct attachment, recipient);
    attachment->place = PLACE_NOWHERE;
    attachment->end_reason = reason;
    attachment->end_error = error;
    reason_set(&attachment->end_text, 0, "%s", text);
    list_append(&attachment->attachments->ended, &attachment->ended_link);
}

const struct recipient_ops ATTACHMENT_OPS = {.say = say_guest, .ended = hear_end};

void attachment_hear_created(void *context, int err, const char *text)
{
    struct attachment *attachment = context;
    attachment->end_error = change_error(err);
    reason_set(&attachment->end_text, 0, "%s", text);
    list_append(&attachment->attachments->ended, &attachment->ended_link);
    service_wake(attachment->attachments->service);
}

// --- Of requests without a consumer ------------------------------------------------------------

void ask_hear_lag(void *context, int err, uint64_t events)
{
    struct call *call = context;
    struct attachments *attachments = call->attachments;
    bool is_complete = err == 0 && !atomic_load(&attachments->node->view.may_lack_events);
    subscription_row_set_lag(&call->rows, events, is_complete);
    const struct gone_notice *notice =
        err == ERR_CLOSED
            ? NULL
            : groups_last_notice(attachments->groups, call->request.subscriptions.name);
    if (notice && kept_notice_set(&call->letter.gone, notice)) {
        call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
    }
    list_append(&attachments->shown, &call->letter.link);
    service_wake(attachments->service);
}
