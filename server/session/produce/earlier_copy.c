// The members are asked as soon as a repeat arrives, so a whole pipeline needs one round trip. If
// they cannot settle it, its local key may still show that it is stored. That result goes into the
// produce's lane: a member that lacks the key would store a repeat after later produces.

#include "server/session/produce/earlier_copy.h"

#include <stdlib.h>

#include "server/session/node.h"
#include "server/session/produce/inquiry.h"
#include "server/session/produce/local_key.h"
#include "server/session/produce/produce_check.h"
#include "server/session/produce/produce_queue.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

struct earlier_copy {
    void (*resume)(struct session *session);
    struct inquiry *inquiry; // under way; NULL: the verdict holds
    enum tag_verdict verdict;
    struct reason *why; // of UNSETTLED and LATER; may be NULL
    struct local_key *key;
};

static bool needs_members(const struct session *session, const struct produce_tag *tag)
{
    const struct uuid *own = &node_identity(session->service->node)->node;
    return lane_attempt_is_repeat(&tag->attempt) &&
           !(tag->nodes_count == 1 && produce_tag_names(tag, own));
}

bool earlier_copy_is_possible(const struct session *session, const struct request_produce *request)
{
    return request->local_key.length > 0 || needs_members(session, &request->tag);
}

static void mark_found(struct append *append, struct event_id first, uint32_t count)
{
    append->kind = APPEND_FOUND;
    append->needs_space = false;
    append->first = first.counter;
    append->actor = first.actor;
    append->events = count;
}

static void members_answered(void *owner, const struct inquiry *inquiry)
{
    struct queued_produce *queued = owner;
    struct earlier_copy *search = queued->earlier_copy;
    search->inquiry = NULL;
    search->verdict = inquiry->verdict;
    if (inquiry->verdict == TAG_FOUND) {
        mark_found(queued->append, inquiry->id, inquiry->count);
        queued->append->tag = (struct append_tag){0}; // the next repeat asks that member again
    } else if (inquiry->verdict != TAG_ABSENT && (search->why = malloc(sizeof *search->why))) {
        *search->why = inquiry->letter.reason;
    }
    search->resume(queued->session);
}

int earlier_copy_begin(struct queued_produce *queued, const struct request_produce *request,
                       const struct produce_draft *draft, void (*resume)(struct session *session))
{
    struct session *session = queued->session;
    struct earlier_copy *search = queued->earlier_copy = calloc(1, sizeof *search);
    if (!search) {
        return ERR_MEMORY;
    }
    search->resume = resume;
    if (request->local_key.length > 0 &&
        !(search->key = local_key_new(session, draft->name, draft->key_hash, resume))) {
        return ERR_MEMORY;
    }
    if (needs_members(session, &request->tag)) {
        const struct inquiry question = {.tag = request->tag,
                                         .digest = queued->append->tag.digest,
                                         .arrived = session->service->now};
        search->verdict = TAG_LATER;
        search->inquiry = inquiry_send(session, &question, members_answered, queued);
    }
    return 0;
}

enum earlier_copy_outcome earlier_copy_await_members(struct queued_produce *queued)
{
    return queued->earlier_copy->inquiry ? EARLIER_COPY_WAITING : EARLIER_COPY_DONE;
}

static enum earlier_copy_outcome look_up_key(struct queued_produce *queued,
                                             enum wire_error *error_out, struct reason *reason)
{
    struct row row;
    struct reason why;
    int result = local_key_advance(queued->earlier_copy->key, &row, &why);
    if (result < 0) {
        *error_out = result == ERR_CORRUPT ? WIRE_NOT_MEMBER : wire_error_of(result);
        reason_set(reason, 0, "nothing was stored: %s", why.text);
        return EARLIER_COPY_REFUSED;
    }
    if (result == LOCAL_KEY_FOUND) {
        const struct event_id first = {row.id.counter - (row.count - 1), row.id.actor};
        mark_found(queued->append, first, row.count);
    }
    return result == LOCAL_KEY_WAITING ? EARLIER_COPY_WAITING : EARLIER_COPY_DONE;
}

enum earlier_copy_outcome earlier_copy_settle(struct queued_produce *queued,
                                              enum wire_error *error_out, struct reason *reason)
{
    const struct earlier_copy *search = queued->earlier_copy;
    assert(!search->inquiry);
    if (search->key && queued->append->kind != APPEND_FOUND) {
        enum earlier_copy_outcome outcome = look_up_key(queued, error_out, reason);
        if (outcome != EARLIER_COPY_DONE) {
            return outcome;
        }
    }
    if (queued->append->kind == APPEND_FOUND || search->verdict == TAG_ABSENT) {
        return EARLIER_COPY_DONE;
    }
    *error_out = search->verdict == TAG_LATER ? WIRE_OUT_OF_REACH : WIRE_UNSETTLED;
    reason_set(reason, 0, TEXT_REPEAT_UNSETTLED "%s",
               search->why ? search->why->text : "this node cannot ask the other members now");
    return EARLIER_COPY_REFUSED;
}

void earlier_copy_end(struct queued_produce *queued)
{
    struct earlier_copy *search = queued->earlier_copy;
    if (search) {
        inquiry_abandon(search->inquiry);
        local_key_free(search->key);
        free(search->why);
        free(search);
        queued->earlier_copy = NULL;
    }
}
