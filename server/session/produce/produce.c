// After validation (produce_check.c) all bytes are copied in one piece into the object that goes to
// the store, and nobody looks at single events again until they are read. produce_queue.c decides
// when that object goes.

#include "server/session/produce/produce.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/events/chunk.h"
#include "server/session/node.h"
#include "server/session/produce/earlier_copy.h"
#include "server/session/produce/import_record_check.h"
#include "server/session/produce/mixed_events.h"
#include "server/session/produce/produce_check.h"
#include "server/session/produce/produce_state.h"
#include "server/session/produce/refusals.h"
#include "server/session/produce/replica_wait.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

// --- The object that goes to the store ---------------------------------------------------------

// Copies the events run by run. A run that will be a chunk of its own is compressed instead, here,
// because the commit is one thread for all loops. Returns how many bytes they take.
static size_t copy_runs(struct service *service, const struct produce_draft *draft,
                        const uint8_t *events, uint8_t *out)
{
    struct append_run *runs = service->runs;
    const uint32_t count = draft->runs_count;
    bool may_compress = service->compress_state && service->node->compress && !draft->has_mqtt;
    size_t length = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct append_run *run = &runs[i];
        struct bytes plain = bytes_of(events, run->length);
        bool is_full = run->count == CHUNK_EVENTS_MAX || i + 1 < count;
        if (is_full && may_compress) {
            run->compressed_length =
                (uint32_t)chunk_compress_body(service->compress_state, plain, out + length);
        }
        if (run->compressed_length == 0) {
            memcpy(out + length, plain.data, plain.length);
        }
        length += run->compressed_length > 0 ? run->compressed_length : run->length;
        events += run->length;
    }
    return length;
}

static uint32_t count_events(const struct append_run *runs, uint32_t runs_count)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < runs_count; i++) {
        count += runs[i].count;
    }
    return count;
}

static struct append_tag tag_of(const struct service *service, const struct produce_tag *tag,
                                const struct produce_input *input,
                                const struct produce_draft *draft)
{
    if (tag->attempt.first == 0) {
        return (struct append_tag){0};
    }
    return (struct append_tag){.attempt = tag->attempt,
                               .digest = produce_digest(service, input, draft),
                               .sent_ms = (int64_t)service_uptime_ms(service) - tag->age_ms};
}

// One allocation: the object, its runs, its bytes.
static struct produce *produce_new(struct session *session, const struct request *request,
                                   struct bytes events, const struct produce_draft *draft)
{
    uint32_t runs_count = draft->runs_count;
    struct service *service = session->service;
    const struct produce_input stored = {.events = events, .count = request->produce.events_count};
    bool wants_second_copy = produce_wants_second_copy(service, request);
    size_t runs_length = runs_count * sizeof(struct append_run);
    struct produce *produce = malloc(sizeof *produce + runs_length + events.length);
    if (!produce) {
        return NULL;
    }
    uint8_t *runs = (uint8_t *)(produce + 1);
    uint8_t *bytes = runs + runs_length;
    size_t length = copy_runs(service, draft, events.data, bytes);
    memcpy(runs, service->runs, runs_length);
    *produce = (struct produce){
        .append =
            {
                .kind = draft->is_system ? APPEND_SYSTEM : APPEND_PRODUCE,
                .needs_space = true, // also an import record: the reserve is not for clients
                .bytes = bytes_of(bytes, length),
                .runs = (const struct append_run *)(const void *)runs,
                .runs_count = runs_count,
                .is_separate = request->produce.is_separate && !draft->is_system &&
                               request->produce.local_key.length == 0,
                .tag = tag_of(service, &request->produce.tag, &stored, draft),
                .events = count_events(service->runs, runs_count),
                .pipeline_error = session->is_unpipelined ? NULL : &session->pipeline_error,
                .is_patient = request->produce.is_patient,
                .has_ttl = draft->has_ttl,
                .has_mqtt = draft->has_mqtt,
                .owner = APPEND_OF_PRODUCE,
            },
        .queued =
            {
                .session = session,
                .append = &produce->append,
                .id = request->id,
                .remarks = draft->may_be_mixed ? mixed_events_remark(service, events) : 0,
                .memory_bytes = events.length,
                .may_wait = produce_may_wait(session, request) || draft->has_parents,
                .needs_replicas = request->produce.replicas > 1 || wants_second_copy,
                .wants_second_copy = wants_second_copy,
            },
        .replicas = request->produce.replicas,
        .replicas_timeout_ms = request->produce.replicas_timeout_ms,
        .is_import_record = draft->is_system,
    };
    list_init(&produce->replica_link);
    return produce;
}

// --- Results -----------------------------------------------------------------------------------

// The reason may be gone by now.
static void answer_refused(struct produce *produce)
{
    struct session *session = produce->queued.session;
    struct reason why = {0};
    int err = store_refusal(session->service->node->store, &why);
    if (err == 0 && session->has_unsettled) {
        session_refuse_produce(session, produce->queued.id, WIRE_NOT_MEMBER, TEXT_EARLIER_REFUSED);
        return;
    }
    produces_refuse_next(session);
    session_refuse_produce(session, produce->queued.id,
                           err == 0 || err == ERR_FULL ? WIRE_DISK_FULL : WIRE_NOT_MEMBER,
                           "nothing was stored: %s",
                           err == 0 ? "the disk does not have enough space for them" : why.text);
}

static void answer_failed(struct produce *produce)
{
    struct session *session = produce->queued.session;
    int result = produce->append.result;
    if (result == STORE_OBSOLETE || result == STORE_FORGOTTEN) {
        produces_refuse_rest(session);
        session_answer_error(
            session, produce->queued.id, WIRE_UNSETTLED, TEXT_REPEAT_UNSETTLED "%s",
            result == STORE_FORGOTTEN ? "this node does not remember so far back"
                                      : "its lane has had a later attempt, or other events");
    } else if (result == ERR_FULL) {
        answer_refused(produce);
    } else if (result == ERR_UNKNOWN) {
        session_answer_error(session, produce->queued.id, WIRE_UNKNOWN_OUTCOME,
                             "the log failed while storing these events: they may or may not be "
                             "there after the restart");
    } else if (result == ERR_INVALID) {
        produces_refuse_next(session);
        session_refuse_produce(
            session, produce->queued.id, WIRE_NOT_MEMBER,
            "nothing was stored: this node is joining a cluster; produce on another node, or wait");
    } else {
        produces_refuse_next(session);
        session_refuse_produce(session, produce->queued.id, wire_error_of(result),
                               "nothing was stored: %s", err_text(result));
    }
}

// The store has returned a produce. May free the session.
static void produce_landed(struct session *session)
{
    if (--session->plain_launched == 0) {
        session->pipeline_error = 0;
        produces_advance(session);
    }
    session_landed(session);
}

void produce_completed(struct append *append)
{
    struct produce *produce = container_of(append, struct produce, append);
    struct session *session = produce->queued.session;
    earlier_copy_end(&produce->queued);
    if (append->result == 0 || append->result == STORE_REPEATED) {
        replica_wait_begin(produce);
    } else {
        answer_failed(produce);
        produce_discharge(&produce->queued);
        free(produce);
    }
    produce_landed(session);
}

// --- Requests ----------------------------------------------------------------------------------

static enum wire_error check_replicas(const struct node *node, uint32_t replicas,
                                      struct reason *reason)
{
    uint32_t members = atomic_load_explicit(&node->view.members, memory_order_relaxed);
    if (replicas > REPLICAS_MAX || (replicas > 1 && replicas > members)) {
        reason_set(reason, 0,
                   "%u replicas were requested, but the cluster has %u member%s and the "
                   "limit is %u: nothing was stored",
                   replicas, members, members == 1 ? "" : "s", REPLICAS_MAX);
        return WIRE_INVALID_ARGUMENT;
    }
    return 0;
}

static enum wire_error check_and_enqueue(struct session *session, const struct request *request,
                                         struct reason *reason)
{
    struct service *service = session->service;
    struct produce_input input = {
        .events = request->produce.events,
        .count = request->produce.events_count,
        .data_bytes_max = service->node->data_bytes_max,
        .rights = session->rights,
        .are_plain = request->produce.local_key.length == 0,
        .is_of_mqtt = session->protocol == PROTOCOL_MQTT && request->produce.local_key.length == 0,
    };
    struct produce_draft draft;
    struct buffer record = {0};
    const struct bytes key = request->produce.local_key;
    enum wire_error error = key.length > 0
                                ? produce_check_local(service, &input, key, &record, &draft, reason)
                                : produce_check(service, &input, &draft, reason);
    if (error == WIRE_INVALID_NAMESPACE && key.length == 0 && produce_is_import_record(&input)) {
        error = import_record_check(session, &input, &record, &draft, reason);
    }
    if (!error && draft.must_unmark) {
        error = produce_unmark_copies(service, &input, &record, reason);
        error = error ? error : produce_check(service, &input, &draft, reason);
    }
    if (error) {
        buffer_deinit(&record);
        return error;
    }
    struct bytes events = record.length > 0 ? buffer_bytes(&record) : input.events;
    struct produce *produce = produce_new(session, request, events, &draft);
    buffer_deinit(&record);
    if (produce && earlier_copy_is_possible(session, &request->produce) &&
        earlier_copy_begin(&produce->queued, &request->produce, &draft, produces_advance)) {
        earlier_copy_end(&produce->queued);
        free(produce);
        produce = NULL;
    }
    if (!produce) {
        reason_set(reason, 0, "out of memory: nothing was stored");
        return WIRE_BUSY;
    }
    produce_enqueue(&produce->queued, &request->produce.after, &request->produce.last_id, &draft);
    return 0;
}

void produce_submit(struct session *session, const struct request *request)
{
    if (!produce_is_allowed(session, request->id)) {
        return;
    }
    struct reason reason;
    enum wire_error error =
        check_replicas(session->service->node, request->produce.replicas, &reason);
    error = error ? error : check_and_enqueue(session, request, &reason);
    if (error) {
        session_refuse_produce(session, request->id, error, "%s", reason.text);
        produces_note_refusal(session, &request->produce.tag.attempt, error);
    }
}
