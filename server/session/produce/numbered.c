// A request is validated and copied once, waits in the session's queue like a plain produce, and
// then joins the list that its loop hands to the router at the end of the turn. The router returns
// every request exactly once. Until then it counts as in flight, which keeps its session in memory.

#include "server/session/produce/numbered.h"

#include <assert.h>

#include "proto/model/access/rights.h"
#include "proto/model/cluster/format.h"
#include "proto/model/numbered/transaction.h"
#include "server/session/access/audit.h"
#include "server/session/node.h"
#include "server/session/produce/mixed_events.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/produce/produce_check.h"
#include "server/session/produce/refusals.h"
#include "server/session/produce/transaction_check.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

// A request and its job at the leader are much larger than a small event, so they are charged too.
enum { REQUEST_OVERHEAD_BYTES = 1024 };

// --- Submitting --------------------------------------------------------------------------------

// Whether this node can take the request to a leader. If not, the request is answered.
static bool can_reach_leader(struct session *session, uint64_t id, bool is_barrier)
{
    const struct cluster_view *view = &session->service->node->view;
    void (*refuse)(struct session *, uint64_t, enum wire_error, const char *, ...)
        PRINTF_LIKE(4, 5) = is_barrier ? session_answer_error : session_refuse_produce;
    if (!atomic_load_explicit(&view->has_cluster, memory_order_relaxed)) {
        refuse(session, id, WIRE_REFUSED,
               "this node only reads its own log, and has no link to a leader: use "
               "another node, or restart it without --read-only");
        return false;
    }
    return true;
}

// Answers the request and returns NULL if there is no memory.
static struct numbered_request *request_new(struct session *session, uint64_t id,
                                            struct slab_source *slabs, size_t length)
{
    struct numbered_request *request = slab_alloc(slabs, sizeof *request + length);
    if (!request) {
        session_answer_error(session, id, WIRE_BUSY, "out of memory: nothing was stored");
        return NULL;
    }
    *request = (struct numbered_request){.queued = {.session = session, .id = id}};
    atomic_init(&request->references, 1);
    list_init(&request->queued.link);
    return request;
}

static void submit_barrier(struct session *session, uint64_t id)
{
    const struct rights *rights = session->rights;
    if (rights && rights->consume.count + rights->read.count + rights->produce.count == 0) {
        session_answer_error(session, id, WIRE_DENIED,
                             "this token has no right to consume or produce: ask an administrator");
        return;
    }
    if (!can_reach_leader(session, id, true)) {
        return;
    }
    struct numbered_request *request = request_new(session, id, NULL, 0);
    if (!request) {
        return;
    }
    request->is_barrier = true;
    session_launched(session);
    session->service->numbered_count++;
    list_append(&session->service->numbered_outbox, &request->queued.link);
}

static struct bytes copy_view(uint8_t **at, struct bytes view)
{
    struct bytes copy = bytes_of(*at, view.length);
    if (view.length > 0) {
        memcpy(*at, view.data, view.length);
    }
    *at += view.length;
    return copy;
}

static void copy_produce(struct numbered_request *request, const struct request_numbered *from,
                         const struct produce_draft *draft)
{
    uint8_t *at = request->data;
    request->events = copy_view(&at, from->events);
    request->events_count = from->events_count;
    request->conditions = from->conditions;
    request->conditions.producer = copy_view(&at, from->conditions.producer);
    request->steps = copy_view(&at, from->steps);
    request->steps_count = draft->steps_count;
    request->results = at;
    if (draft->name.length > 0) {
        request->name =
            bytes_of(request->data + (draft->name.data - from->events.data), draft->name.length);
    }
}

static void refuse_part(struct session *session, uint64_t id, enum wire_error error, uint32_t part,
                        const struct reason *reason)
{
    session_record_refusal(session, error, reason->text);
    session_answer(session, &(struct answer){.id = id,
                                             .kind = REPLY_ERROR,
                                             .code = error,
                                             .remarks = error == WIRE_REFUSED,
                                             .part_plus_1 = part + 1,
                                             .text = strdup(reason->text)});
}

// Only a deep pipeline is charged enough memory for a slab. A request that waits in the session's
// queue may stay much longer than its neighbours.
static struct slab_source *slabs_for(struct session *session,
                                     const struct request_numbered *numbered,
                                     const struct produce_draft *draft)
{
    bool is_deep = session->numbered_launched >= SLAB_BYTES / REQUEST_OVERHEAD_BYTES;
    bool may_wait = numbered->after.cursor.length > 0 || draft->has_parents ||
                    !list_is_empty(&session->produces);
    return is_deep && !may_wait ? &session->numbered_slabs : NULL;
}

// May point the request at changed events, which it writes to `unmarked`.
static enum wire_error check_produce(struct session *session, struct request_numbered *numbered,
                                     struct buffer *unmarked, struct produce_draft *draft,
                                     struct reason *reason)
{
    struct service *service = session->service;
    struct produce_input input = {
        .events = numbered->events,
        .count = numbered->events_count,
        .steps = numbered->steps,
        .data_bytes_max = service->node->data_bytes_max,
        .rights = session->rights,
    };
    if (!steps_are_transaction(input.steps)) {
        return produce_check_numbered(service, &input, &numbered->conditions, draft, reason);
    }
    enum wire_error error =
        transaction_check(service, &input, &numbered->conditions, draft, reason);
    if (error || !draft->must_unmark) {
        return error;
    }
    error = produce_unmark_copies(service, &input, unmarked, reason);
    numbered->events = input.events;
    return error ? error : transaction_check(service, &input, &numbered->conditions, draft, reason);
}

static void submit_produce(struct session *session, uint64_t id, struct request_numbered *numbered)
{
    if (!produce_is_allowed_numbered(session, id) || !can_reach_leader(session, id, false)) {
        return;
    }
    __attribute__((cleanup(buffer_deinit))) struct buffer unmarked = {0};
    struct produce_draft draft = {0};
    struct reason reason;
    enum wire_error error = check_produce(session, numbered, &unmarked, &draft, &reason);
    if (error == WIRE_DENIED && !numbered->is_audited) {
        audit_trims(session, numbered->steps, (struct bytes){0}, error, reason.text);
    }
    if (error == WIRE_BUSY) {
        produces_break_pipeline(session);
    }
    if (error && draft.has_bad_part) {
        refuse_part(session, id, error, draft.bad_part, &reason);
        return;
    }
    if (error) {
        session_refuse_produce(session, id, error, "%s", reason.text);
        return;
    }
    struct numbered_request *request =
        request_new(session, id, slabs_for(session, numbered, &draft),
                    numbered->events.length + numbered->conditions.producer.length +
                        numbered->steps.length + (size_t)draft.steps_count * STEP_RESULT_LENGTH);
    if (!request) {
        session_record_refusal(session, WIRE_BUSY, TEXT_NO_MEMORY);
        produces_break_pipeline(session);
        return;
    }
    copy_produce(request, numbered, &draft);
    request->pipeline = session->is_unpipelined ? NULL : &session->pipeline;
    request->is_audited = numbered->is_audited;
    request->fails_alone = session->fails_alone;
    request->queued.memory_bytes = numbered->events.length + REQUEST_OVERHEAD_BYTES +
                                   steps_memory_bytes(numbered->steps, draft.steps_count);
    request->queued.may_wait = true;
    produce_enqueue(&request->queued, &numbered->after, &numbered->last_id, &draft);
}

void numbered_submit(struct session *session, const struct request *request)
{
    if (request->kind == REQUEST_BARRIER) {
        submit_barrier(session, request->id);
    } else {
        struct request_numbered numbered = request->numbered;
        submit_produce(session, request->id, &numbered);
    }
}

void numbered_flush(struct service *service)
{
    struct list_node *outbox = &service->numbered_outbox;
    if (list_is_empty(outbox) || mailbox_send_numbered(service->node, outbox)) {
        return;
    }
    LIST_FOR_EACH(outbox, link)
    {
        struct numbered_request *request = numbered_request_of(link);
        request->error = WIRE_SHUTTING_DOWN;
        request->text = strdup("nothing was stored: " TEXT_NODE_STOPPING);
    }
    struct list_node refused;
    list_init(&refused);
    list_append_all(&refused, outbox);
    numbered_answer_all(&refused);
}

// --- Answering ---------------------------------------------------------------------------------

// The leader reports two faults as conflicts that no retry can resolve: a namespace of plain
// events, and a trim whose bound is a time. Answers these with an error, and returns whether it
// did.
static bool refuse_if_hopeless(struct numbered_request *request)
{
    if (request->error || request->verdict.outcome != OUTCOME_CONFLICT ||
        !steps_are_transaction(request->steps)) {
        return false;
    }
    const struct bytes results = bytes_of(request->results, numbered_results_length(request));
    uint32_t part = transaction_failed_part(results);
    bool is_plain_only = step_result_at(results, part).outcome == STEP_PLAIN_ONLY;
    if (!is_plain_only && transaction_part_at(request->steps, part).kind != PART_TRIM_BEFORE) {
        return false;
    }
    struct reason reason;
    transaction_explain_conflict(request->steps, results, &reason);
    request->error = is_plain_only ? WIRE_REFUSED : WIRE_INVALID_ARGUMENT;
    refuse_part(request->queued.session, request->queued.id, request->error, part, &reason);
    return true;
}

// An answer that the client does not take must not keep the request's events in memory, so it gets
// its own copy of the verdict.
static enum wire_error answer_request(struct numbered_request *request)
{
    struct session *session = request->queued.session;
    struct answer answer = {.id = request->queued.id, .kind = REPLY_BARRIER};
    if (request->error) {
        if (!request->is_barrier) {
            session_record_refusal(session, request->error, request->text);
        }
        answer.kind = REPLY_ERROR;
        answer.code = request->error;
        answer.remarks = request->error == WIRE_REFUSED; // a leader refuses nothing else
        answer.text = request->text;
        request->text = NULL;
    } else if (!request->is_barrier) {
        answer.kind = REPLY_NUMBERED;
        answer.remarks =
            request->queued.remarks | mixed_events_remark_on_verdict(session->service, request);
        answer.code = (uint32_t)numbered_results_length(request);
        answer.verdict = malloc(sizeof *answer.verdict + answer.code);
        if (!answer.verdict) {
            session_answer_error(session, answer.id, WIRE_UNKNOWN_OUTCOME,
                                 "out of memory: the events may or may not be stored");
            return WIRE_UNKNOWN_OUTCOME;
        }
        *answer.verdict = request->verdict;
        memcpy(answer.verdict + 1, request->results, answer.code);
    }
    session_answer(session, &answer);
    return request->error;
}

static void record_verdict(const struct numbered_request *request)
{
    const struct produce_verdict *verdict = &request->verdict;
    struct loop_metrics *metrics = &request->queued.session->service->counters->metrics;
    metrics_count_produce(&request->queued,
                          verdict->outcome == OUTCOME_STORED ? verdict->count : 0);
    counter_add(&metrics->conflicts, verdict->outcome == OUTCOME_CONFLICT);
}

// Clients repeat a request that has stored nothing, so that is not logged.
static void audit_verdict(const struct numbered_request *request)
{
    bool may_be_stored = request->error ? request->error == WIRE_UNKNOWN_OUTCOME
                                        : request->verdict.outcome == OUTCOME_STORED;
    if (may_be_stored && !request->is_audited) {
        audit_trims(request->queued.session, request->steps,
                    bytes_of(request->results, numbered_results_length(request)), request->error,
                    request->text ? request->text : "");
    }
}

static void finish_request(struct numbered_request *request)
{
    audit_verdict(request);
    struct session *session = request->queued.session;
    enum wire_error error = refuse_if_hopeless(request) ? WIRE_REFUSED : answer_request(request);
    session->service->numbered_count--;
    if (!request->error) {
        session->numbered_head = request->head;
    }
    if (!request->is_barrier) {
        if (!request->error) {
            record_verdict(request);
        }
        if (numbered_request_stops_others(request) && numbered_error_breaks(error)) {
            produces_break_pipeline(session);
        }
        produce_discharge(&request->queued);
        if (--session->numbered_launched == 0) {
            slab_source_release(&session->numbered_slabs);
            produces_advance(session);
        }
    }
    numbered_request_unref(request);
    session_landed(session);
}

void numbered_answer_all(struct list_node *requests)
{
    struct list_node *link;
    while ((link = list_first(requests)) != NULL) {
        list_remove(link);
        finish_request(numbered_request_of(link));
    }
}

bool session_lacks_own_writes(const struct session *session)
{
    const struct event_id head = session->numbered_head;
    return head.counter > 0 &&
           !version_vector_covers(store_port_shown(session->service->port), head);
}

void session_inherit_writes(struct session *session, const struct session *earlier)
{
    session->numbered_head = earlier->numbered_head;
}
