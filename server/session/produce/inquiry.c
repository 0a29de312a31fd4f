// An inquiry keeps its session in memory, like a read in the store, so its owner may go first.

#include "server/session/produce/inquiry.h"

#include <stdlib.h>

#include "server/session/session.h"

struct inquiry *inquiry_send(struct session *session, const struct inquiry *question,
                             inquiry_done *done, void *owner)
{
    struct inquiry *inquiry = malloc(sizeof *inquiry);
    if (!inquiry) {
        return NULL;
    }
    *inquiry = *question;
    inquiry->letter =
        (struct letter){.kind = LETTER_INQUIRY, .service = session->service, .session = session};
    list_init(&inquiry->letter.link);
    inquiry->done = done;
    inquiry->owner = owner;
    if (!letter_send(session->service, &inquiry->letter)) {
        free(inquiry);
        return NULL;
    }
    session_launched(session);
    return inquiry;
}

void inquiry_abandon(struct inquiry *inquiry)
{
    if (inquiry) {
        atomic_store(&inquiry->is_abandoned, true);
    }
}

void inquiry_returned(struct letter *letter)
{
    struct inquiry *inquiry = container_of(letter, struct inquiry, letter);
    struct session *session = letter->session;
    if (!atomic_load(&inquiry->is_abandoned)) {
        inquiry->done(inquiry->owner, inquiry);
    }
    free(inquiry);
    session_landed(session);
}
