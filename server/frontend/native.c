// The native protocol over one connection. Frames are decoded where they lie in the receive buffer
// and submitted at once: the service copies what it keeps. What the service has to say is asked for
// when the network wants to send, and only while less than a bounded amount waits, so a client that
// does not read costs a position in the service, and its last item here.
//
// Errors about one request are replies like any other and go through the session, in order. Errors
// that end the connection are appended behind what is already on its way, and nothing more is taken
// from the session then.

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/list.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "proto/wire/piece.h"
#include "server/frontend/frontend.h"
#include "server/frontend/output.h"
#include "server/frontend/piece_table.h"
#include "server/session/access/access.h"
#include "server/session/access/token_limit.h"
#include "server/session/produce/refusals.h"
#include "server/session/service.h"
#include "server/turn.h"

enum {
    TLS_FIRST_BYTE = 0x16,
    HELLO_DEADLINE_MS = 10000,
    FRAME_DEADLINE_MS = 30000, // without a further byte
    RESERVED_IDLE_MS = 10000,  // without a request, in a reserved place
    PROGRESS_EVERY_MS = 1000,
    ANSWERS_DEADLINE_MS = 10000, // for the requests before a frame that was refused
    ENVELOPE_BYTES_MAX = 32,     // of a message up to its id
    HEAD_BYTES_MAX = 512,        // of a message without its views: numbers, names, uuids
    SERVER_FEATURES = FEATURE_LZ4 | FEATURE_CHUNKS | FEATURE_EXTEND | FEATURE_NUMBERS |
                      FEATURE_GONE | FEATURE_ACCOUNTED | FEATURE_TRANSACTIONS | FEATURE_PROGRESS |
                      FEATURE_SAFE_POINTS | FEATURE_LAST_ID | FEATURE_QUEUES | FEATURE_ADMINISTERS |
                      FEATURE_ONCE,
};

static const char NOT_WEIR[] = "not the weir protocol";
static const char NO_TLS[] = "the client uses TLS: set tls_certificate_file and tls_key_file";

// The request whose pieces a connection sends.
struct resumed_request {
    uint64_t id; // 0: none
    struct piece_key key;
    uint32_t offset; // of the next piece
};

struct native {
    struct frontend frontend;
    struct service *service;
    struct session *session;
    const char *peer_name; // may be NULL
    const char *refusal;   // NULL: welcome
    const char *no_place;  // likewise; after the hello, the connection has a reserved place
    struct bytes certificates;
    bool (*take_reserved_place)(void *owner, enum reserved_for client);
    void *owner;
    struct instant served_at; // in a reserved place: when it last had a request, other than a ping
    struct output output;
    uint64_t sent;  // bytes of it
    bool has_clock; // the first tick has told the time
    bool has_hello;
    bool is_half;          // a frame is begun, the rest has not come
    struct instant opened; // or when the client lost its access
    bool had_access;       // at its hello, and native_tick has not yet seen it denied
    struct instant half_grew_at;
    bool wants_progress; // FEATURE_PROGRESS
    struct instant progress_due;
    size_t half_length; // of what is here
    bool is_ending;     // a frame was refused: nothing more is taken
    struct instant ends_by;
    struct piece_table *pieces; // may be NULL
    struct resumed_request resumed;
    int failure; // the connection ends with it
};

static struct native *native_of(struct frontend *frontend)
{
    assert(frontend->ops == &FRONTEND_NATIVE);
    return container_of(frontend, struct native, frontend);
}

static const struct native *native_of_const(const struct frontend *frontend)
{
    assert(frontend->ops == &FRONTEND_NATIVE);
    return (const struct native *)frontend; // its first member
}

static int native_open(const struct frontend_config *config, struct frontend **frontend_out)
{
    struct native *native = calloc(1, sizeof *native);
    if (!native) {
        return ERR_MEMORY;
    }
    native->frontend.ops = &FRONTEND_NATIVE;
    native->service = config->service;
    native->peer_name = config->peer_name;
    native->refusal = config->refusal;
    native->no_place = config->no_place;
    native->take_reserved_place = config->take_reserved_place;
    native->owner = config->owner;
    const struct native_settings *settings = config->settings;
    native->pieces = settings ? settings->pieces : NULL;
    native->certificates = config->certificates;
    struct frontend_config nameless = *config; // a token in the hello goes before a certificate
    nameless.certificates = (struct bytes){0};
    int err =
        frontend_open_session(&nameless, PROTOCOL_NATIVE, bytes_of(NULL, 0), &native->session);
    if (err) {
        free(native);
        return err;
    }
    if (settings && settings->is_local_only && !config->is_local) {
        session_require_access_on(native->session);
    }
    (void)token_place_move(&native->frontend.place, config->service, NULL, 0);
    *frontend_out = &native->frontend;
    return 0;
}

static void native_close(struct frontend *frontend)
{
    struct native *native = native_of(frontend);
    session_close(native->session);
    token_place_leave(&frontend->place);
    output_deinit(&native->output);
    free(native);
}

// --- Out ---------------------------------------------------------------------------------------

// An upper bound of what the views of a reply take in its head.
static size_t views_length(const struct reply *reply)
{
    switch ((enum reply_kind)reply->kind) {
    case REPLY_HELLO:
        return reply->hello.server_version.length + reply->hello.cluster_name.length +
               reply->hello.formers.length + reply->hello.seals.length;
    case REPLY_NAMESPACES:
        return reply->namespaces.rows.length + reply->namespaces.versions.length +
               reply->namespaces.flags.length;
    case REPLY_STATUS:
        return reply->status.version.length + reply->status.cluster_name.length +
               reply->status.alarms.length;
    case REPLY_CLUSTER:
        return reply->cluster_status.cluster_name.length + reply->cluster_status.phase.length +
               reply->cluster_status.why_not.length + reply->cluster_status.text.length +
               reply->cluster_status.members.length + reply->cluster_status.alarms.length;
    case REPLY_ERROR:
        return reply->error.text.length;
    case REPLY_ATTACHED:
        return reply->attached.remark.length;
    case REPLY_SUBSCRIPTIONS:
        return reply->subscriptions.text.length + reply->subscriptions.rows.length +
               reply->subscriptions.consumers.length + reply->subscriptions.gone.names.length +
               reply->subscriptions.gone.up_to.length;
    case REPLY_REMOVED:
        return reply->removed.text.length + reply->removed.unreached.length;
    case REPLY_RETENTION:
        return reply->retention.text.length + reply->retention.rows.length;
    case REPLY_TAKEN:
        return reply->taken.attempts.length + reply->taken.gone.names.length +
               reply->taken.gone.up_to.length;
    case REPLY_PENDING:
        return reply->pending.rows.length;
    case REPLY_TIMERS:
        return reply->timers.rows.length + reply->timers.next.length;
    case REPLY_SETTLED:
        return reply->settled.outcomes.length;
    case DELIVERY_MARK:
        return reply->mark.round.length +
               (reply->mark.kind == MARK_GONE
                    ? reply->mark.gone.names.length + reply->mark.gone.up_to.length
                    : 0);
    case REPLY_ACCESS:
        return reply->access.text.length + reply->access.token.length + reply->access.rows.length;
    case REPLY_SUBSCRIBED:
        return reply->subscribed.entries.length + reply->subscribed.replayed.length;
    case REPLY_NUMBERED:
        return reply->numbered.results.length;
    case REPLY_ACKED:
    case REPLY_PONG:
    case REPLY_BARRIER:
    case REPLY_VERSION:
    case REPLY_PRODUCED:
    case REPLY_EVENTS:
    case REPLY_STRAND:
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
    case DELIVERY_END:
    case DELIVERY_ASSIGNED:
    case DELIVERY_ASSIGNED_CHUNKS:
        break;
    }
    return 0;
}

static bool has_events(const struct reply *reply)
{
    return reply->kind == REPLY_EVENTS || reply->kind == REPLY_STRAND ||
           reply->kind == DELIVERY_CHUNKS || reply->kind == DELIVERY_SLICES ||
           reply->kind == DELIVERY_ASSIGNED || reply->kind == DELIVERY_ASSIGNED_CHUNKS ||
           reply->kind == REPLY_TAKEN || reply->kind == REPLY_PENDING;
}

static int send_item(struct native *native, const struct session_item *item)
{
    const struct reply *head = &item->head;
    struct buffer *buffer = output_begin(
        &native->output, HEAD_BYTES_MAX + head->cursor.length + head->accounted.length +
                             views_length(head) + output_room_for(item->block, item->length));
    int err = ERR_MEMORY;
    if (buffer) {
        err = has_events(head) ? reply_encode_head(head, item->length, buffer)
                               : reply_encode(head, buffer);
    }
    if (err == 0) {
        err = output_commit(&native->output);
    }
    if (!item->block) {
        return err;
    }
    if (err) {
        block_unref(item->block);
        return err;
    }
    return output_add_block(&native->output, item->block, item->offset, item->length);
}

static size_t native_peek(struct frontend *frontend, struct iovec *out, size_t max)
{
    struct native *native = native_of(frontend);
    struct session_item item;
    while (native->failure == 0 && native->output.bytes < OUTPUT_BATCH_BYTES &&
           session_take(native->session, &item)) {
        session_count_sent(native->session, &item);
        if (native->no_place != NULL && item.head.kind != REPLY_PONG &&
            item.head.kind != REPLY_ERROR) {
            native->served_at = service_now(native->service);
        }
        native->failure = send_item(native, &item);
        if (item.end_out) {
            *item.end_out = native->sent + native->output.bytes;
        }
    }
    return output_peek(&native->output, out, max);
}

static void native_sent(struct frontend *frontend, size_t length)
{
    struct native *native = native_of(frontend);
    output_sent(&native->output, length);
    native->sent += length;
    if (native->output.bytes > 0) {
        session_sending(native->session, native->sent);
    }
}

static bool native_is_patient(const struct frontend *frontend)
{
    const struct native *native = native_of_const(frontend);
    return native->failure == 0 && native->output.bytes == 0 && session_is_patient(native->session);
}

static bool native_is_idle(const struct frontend *frontend)
{
    const struct native *native = native_of_const(frontend);
    return native->output.bytes == 0 && (native->failure != 0 || session_is_idle(native->session));
}

// --- In ----------------------------------------------------------------------------------------

// Ends the connection with a last message; returns the error for net.
static int end_with(struct native *native, uint64_t id, enum wire_error code, int err,
                    const char *text)
{
    struct session_item item = {.head = {.kind = REPLY_ERROR, .id = id}};
    item.head.error.code = code;
    item.head.error.detail =
        native->session ? session_denial_detail(native->session, code) : DETAIL_NONE;
    item.head.error.text = bytes_of_text(text);
    if (!native->has_hello && (code == WIRE_MALFORMED || code == WIRE_FRAME_TOO_LARGE)) {
        native->frontend.why = NOT_WEIR;
    }
    native->failure = send_item(native, &item);
    if (native->failure == 0) {
        native->failure = err;
    }
    return native->failure;
}

static void name_client(struct native *native, struct bytes name)
{
    struct reason text;
    reason_set(&text, 0, "%.*s%s%s", (int)name.length,
               name.length > 0 ? (const char *)name.data : "", name.length > 0 ? " " : "",
               native->peer_name ? native->peer_name : "");
    session_set_client(native->session, text.text);
}

// Other clients are refused at their hello, so that they try another node or fail at once.
static bool find_reserved_place(struct native *native, uint32_t features)
{
    const struct session *session = native->session;
    if (!(features & FEATURE_ADMINISTERS) || !session_valid_token(session) ||
        !session_may_monitor(session)) {
        return false;
    }
    native->served_at = service_now(native->service);
    return native->take_reserved_place(native->owner, session_rights(session) ? RESERVED_FOR_MONITOR
                                                                              : RESERVED_FOR_ADMIN);
}

// Ends the connection if the node or the client's token has no place for it.
static int claim_places(struct native *native, const struct request *request)
{
    uint64_t id = request->id;
    struct reason why;
    if (native->no_place != NULL && !find_reserved_place(native, request->hello.features)) {
        return end_with(native, id, WIRE_BUSY, ERR_BUSY, native->no_place);
    }
    if (!session_take_place(native->session, &native->frontend.place, &why)) {
        native->frontend.is_beyond_limit = true;
        return end_with(native, id, WIRE_BUSY, ERR_BUSY, why.text);
    }
    return 0;
}

// Whether a reserved place is closed to the request, because it moves events, and may do so for
// long.
static bool is_client_work(const struct request *request)
{
    return request->kind == REQUEST_PRODUCE || request->kind == REQUEST_NUMBERED ||
           request->kind == REQUEST_SUBSCRIBE || request->kind == REQUEST_ATTACH ||
           request->kind == REQUEST_TAKE || request->kind == REQUEST_STRAND;
}

static int take_hello(struct native *native, const struct request *request)
{
    const struct request_hello *hello = &request->hello;
    if (native->refusal != NULL) {
        return end_with(native, request->id, WIRE_NEEDS_TLS, ERR_DENIED, native->refusal);
    }
    if (hello->version_max < PROTOCOL_VERSION_MIN || hello->version_min > PROTOCOL_VERSION_MAX ||
        hello->version_min > hello->version_max) {
        struct reason reason;
        reason_set(&reason, 0,
                   "this node speaks protocol versions %d to %d, the client %" PRIu32 " to %" PRIu32
                   ": upgrade the older side",
                   PROTOCOL_VERSION_MIN, PROTOCOL_VERSION_MAX, hello->version_min,
                   hello->version_max);
        return end_with(native, request->id, WIRE_VERSION, ERR_VERSION, reason.text);
    }
    name_client(native, hello->client_name);
    session_set_features(native->session, hello->features & SERVER_FEATURES);
    native->failure = frontend_log_in(native->session, hello->token, native->certificates);
    if (native->failure != 0 || claim_places(native, request) != 0) {
        return native->failure;
    }
    struct session_item item = {0};
    service_describe(native->service, &item.head);
    item.head.id = request->id;
    item.head.cursor = session_cursor(native->session);
    item.head.hello.version =
        hello->version_max < PROTOCOL_VERSION_MAX ? hello->version_max : PROTOCOL_VERSION_MAX;
    item.head.hello.features = hello->features & SERVER_FEATURES;
    if (service_dots(native->service) == DOTS_MATCHED) {
        item.head.hello.features |= hello->features & FEATURE_DOTS;
    }
    uint8_t lane_seed[sizeof(struct hash128)];
    if ((hello->features & FEATURE_ONCE) &&
        service_random(native->service, lane_seed, sizeof lane_seed)) {
        item.head.hello.lane_seed = bytes_of(lane_seed, sizeof lane_seed);
    }
    native->had_access = session_denial(native->session) == NULL;
    item.head.hello.tells_seals &= native->had_access;
    native->wants_progress = (hello->features & FEATURE_PROGRESS) != 0;
    native->resumed.key.token =
        hash128(hello->token.length > 0 ? hello->token : native->certificates);
    native->has_hello = true;
    native->failure = send_item(native, &item);
    return native->failure;
}

static int take_request(struct native *native, const struct request *request, struct instant now)
{
    if (!native->has_hello) {
        if (request->kind == REQUEST_HELLO) {
            return take_hello(native, request);
        }
        return end_with(native, request->id, WIRE_NO_HELLO, ERR_INVALID,
                        "the first message must be hello");
    }
    if (request->kind == REQUEST_HELLO) {
        return session_refuse(native->session, request->id, WIRE_INVALID_ARGUMENT,
                              "hello was already sent: it can only be the first message");
    }
    if (native->no_place != NULL && is_client_work(request)) {
        // Like a node that is not ready: clients know that nothing was done, and use another node.
        enum wire_error code = request->kind == REQUEST_ATTACH ? WIRE_REFUSED : WIRE_BUSY;
        return session_refuse(native->session, request->id, code, native->no_place);
    }
    return session_submit(native->session, request, now);
}

static void record_refusal(const struct native *native, const struct request *request,
                           enum wire_error code, const char *text)
{
    if (native->has_hello &&
        (request->kind == REQUEST_PRODUCE || request->kind == REQUEST_NUMBERED)) {
        session_record_refusal(native->session, code, text);
    }
}

static int tell_held(struct native *native)
{
    const struct resumed_request *resumed = &native->resumed;
    const struct piece_message held = {PIECE_HELD, resumed->id, .length = resumed->offset};
    struct buffer *buffer = output_begin(&native->output, HEAD_BYTES_MAX);
    int err = buffer ? piece_encode(&held, buffer) : ERR_MEMORY;
    return err ? err : output_commit(&native->output);
}

static bool may_write(const struct session *session)
{
    const struct rights *rights = session_rights(session);
    return !session_denial(session) && (!rights || rights->produce.count > 0);
}

// After a refusal the client sends the whole request, whose answer has any better reason.
static int take_resume(struct native *native, const struct piece_message *piece, struct instant now)
{
    struct resumed_request *resumed = &native->resumed;
    resumed->key.message = piece->hash;
    resumed->key.length = piece->length;
    bool is_kept = native->pieces && !native->no_place && may_write(native->session) &&
                   native->output.bytes < OUTPUT_BATCH_BYTES &&
                   piece_table_resume(native->pieces, &resumed->key, now, &resumed->offset) == 0;
    resumed->id = is_kept ? piece->id : 0;
    return is_kept ? tell_held(native)
                   : session_refuse(native->session, piece->id, WIRE_BUSY,
                                    "this node has no room for pieces: send the whole request");
}

static int take_resumed(struct native *native, struct bytes message, struct instant now)
{
    struct resumed_request *resumed = &native->resumed;
    const struct hash128 hash = hash128(message);
    struct request request;
    struct reason reason;
    if (!hash128_equal(&hash, &resumed->key.message) ||
        request_decode(message, &request, &reason) != 0 || request.kind != REQUEST_NUMBERED) {
        return end_with(native, resumed->id, WIRE_MALFORMED, ERR_INVALID,
                        "the pieces are not the numbered request that was announced");
    }
    request.id = resumed->id;
    int outcome = take_request(native, &request, now);
    if (outcome != SESSION_SATURATED) {
        resumed->id = 0;
    }
    return outcome;
}

// A last piece that finds the session saturated comes again. The table keeps the others meanwhile,
// so that they stay within its bound.
static int take_piece(struct native *native, const struct piece_message *piece, struct instant now)
{
    struct resumed_request *resumed = &native->resumed;
    if (piece->kind == PIECE_RESUME && piece->length > 0) {
        return take_resume(native, piece, now);
    }
    if (piece->kind != PIECE_BYTES || resumed->id == 0 || piece->id != resumed->id ||
        piece->bytes.length > resumed->key.length - resumed->offset) {
        return end_with(native, piece->id, WIRE_MALFORMED, ERR_INVALID,
                        "a piece belongs to no request that was announced");
    }
    struct buffer whole = {0};
    if (piece_table_add(native->pieces, &resumed->key, resumed->offset, piece->bytes, now,
                        &whole) != 0) {
        return end_with(native, 0, WIRE_BUSY, ERR_BUSY, "the earlier pieces of a request are gone");
    }
    if (!whole.data) {
        resumed->offset += (uint32_t)piece->bytes.length;
        return native->output.bytes == 0 ? tell_held(native) : 0;
    }
    int outcome = take_resumed(native, buffer_bytes(&whole), now);
    if (outcome == SESSION_SATURATED) {
        piece_table_take_back(native->pieces, &resumed->key, resumed->offset, now, &whole);
    }
    buffer_deinit(&whole);
    return outcome;
}

// 0, SESSION_SATURATED: not taken; negative: the connection ends.
static int take_message(struct native *native, struct bytes message, struct instant now)
{
    struct request request;
    struct reason reason;
    request.kind = REQUEST_HELLO; // decoding may fail before it knows the kind
    int outcome = request_decode(message, &request, &reason);
    if (outcome == 0) {
        return take_request(native, &request, now);
    }
    if (outcome == MESSAGE_UNKNOWN_KIND && native->has_hello) {
        struct piece_message piece;
        int as_piece = piece_decode(message, &piece, &reason);
        if (as_piece == 0) {
            return take_piece(native, &piece, now);
        }
        outcome = as_piece < 0 ? as_piece : outcome;
    }
    bool is_bearable =
        outcome == MESSAGE_UNKNOWN_KIND || outcome == ERR_LIMIT || outcome == ERR_UNSUPPORTED;
    if (outcome == MESSAGE_UNKNOWN_KIND && !native->has_hello) {
        return end_with(native, request.id, WIRE_NO_HELLO, ERR_INVALID,
                        "the first message must be hello");
    }
    if (is_bearable && native->has_hello) {
        enum wire_error code = outcome == MESSAGE_UNKNOWN_KIND ? WIRE_UNKNOWN_MESSAGE
                               : outcome == ERR_LIMIT          ? WIRE_INVALID_ARGUMENT
                                                               : WIRE_UNSUPPORTED;
        int err = session_refuse(native->session, request.id, code, reason.text);
        if (err == 0) {
            record_refusal(native, &request, outcome == ERR_LIMIT ? WIRE_TOO_LARGE : code,
                           reason.text);
        }
        return err;
    }
    if (outcome == ERR_MEMORY) {
        return outcome;
    }
    record_refusal(native, &request, WIRE_MALFORMED, reason.text);
    return end_with(native, request.id, WIRE_MALFORMED, ERR_INVALID, reason.text);
}

static int end_at_frame(struct native *native, int err, size_t length, size_t length_max)
{
    struct reason reason;
    if (!native->has_hello && length > FRAME_BYTES_MAX) { // the first letters of a text
        int failure = end_with(native, 0, WIRE_FRAME_TOO_LARGE, err, NOT_WEIR);
        native->frontend.why = length >> 24 == TLS_FIRST_BYTE ? NO_TLS : NOT_WEIR;
        return failure;
    }
    if (err == ERR_LIMIT) {
        reason_set(&reason, 0, "a frame is longer than %zu bytes, the maximum%s", length_max,
                   native->has_hello ? "" : " before hello");
        if (native->has_hello) { // its kind may not have arrived, but only produces are so large
            session_record_refusal(native->session, WIRE_FRAME_TOO_LARGE, reason.text);
        }
        return end_with(native, 0, WIRE_FRAME_TOO_LARGE, err, reason.text);
    }
    return end_with(native, 0, WIRE_MALFORMED, err, "an empty frame is not a message");
}

// A client cannot tell a slow line from a dead node: its ping waits behind the frame, and buffers
// on the way hide how much has arrived. Other output does as well, so none piles up.
static int tell_progress(struct native *native, struct instant now)
{
    if (!native->wants_progress || native->output.bytes > 0 ||
        !instant_reached(native->progress_due, now)) {
        return 0;
    }
    native->progress_due = instant_add(now, duration_ms(PROGRESS_EVERY_MS));
    const struct session_item pong = {
        .head = {.kind = REPLY_PONG, .cursor = session_cursor(native->session)}};
    return send_item(native, &pong);
}

// Records whether the connection is in the middle of receiving a client's frame. A frame may take
// any time while it grows: server/net/uploads.c refuses slow ones when memory is short, and a
// client without access is closed after HELLO_DEADLINE_MS anyway.
static int note_half(struct native *native, size_t length, struct instant now)
{
    bool is_new = length > 0 && !native->is_half;
    bool has_grown = native->is_half && length > native->half_length;
    native->is_half = length > 0;
    native->half_length = length;
    if (is_new || has_grown) {
        native->half_grew_at = now;
    }
    if (is_new) {
        native->progress_due = instant_add(now, duration_ms(PROGRESS_EVERY_MS));
    }
    return has_grown ? tell_progress(native, now) : 0;
}

static int native_feed(struct frontend *frontend, struct bytes bytes, struct instant now,
                       size_t *taken_out, size_t *wanted_out)
{
    struct native *native = native_of(frontend);
    struct bytes rest = bytes;
    size_t wanted = 0;
    int outcome = 0;
    if (native->failure != 0) {
        return native->failure;
    }
    if (native->is_ending) {
        *taken_out = 0;
        *wanted_out = 0;
        return 0;
    }
    while (outcome == 0) {
        size_t length_max = native->has_hello ? FRAME_BYTES_MAX : FRAME_BYTES_MAX_BEFORE_HELLO;
        struct bytes behind = rest;
        struct bytes message;
        int framed = frame_next(&behind, length_max, &message, &wanted);
        if (framed == FRAME_INCOMPLETE) {
            break;
        }
        wanted = 0;
        outcome = framed < 0 ? end_at_frame(native, framed, load_be32(rest.data), length_max)
                             : take_message(native, message, now);
        if (outcome == 0) {
            native->is_half = false;
            rest = behind;
        }
    }
    if (outcome >= 0) {
        outcome = note_half(native, outcome == SESSION_SATURATED ? 0 : rest.length, now);
    }
    if (outcome < 0) {
        native->failure = outcome;
        return outcome;
    }
    *taken_out = bytes.length - rest.length;
    *wanted_out = wanted;
    return 0;
}

static void native_input_ended(struct frontend *frontend)
{
    session_hurry_takes(native_of(frontend)->session);
}

static bool native_waits_for_cluster(const struct frontend *frontend)
{
    return session_waits_for_cluster(native_of_const(frontend)->session);
}

// The connection ends, so that later produces cannot overtake the refused one. Earlier requests are
// answered first, so that the client knows what to send again.
static int native_refuse(struct frontend *frontend, struct bytes begun, const char *why,
                         struct instant now)
{
    struct native *native = native_of(frontend);
    struct request request = {0};
    struct reason reason;
    if (native->failure != 0) {
        return native->failure;
    }
    size_t length = begun.length > FRAME_HEADER_LENGTH ? begun.length - FRAME_HEADER_LENGTH : 0;
    length = length < ENVELOPE_BYTES_MAX ? length : ENVELOPE_BYTES_MAX;
    // Decoding the first bytes fails, but only after the id.
    if (length == 0 || request_decode(bytes_of(begun.data + FRAME_HEADER_LENGTH, length), &request,
                                      &reason) == 0) {
        request.id = 0;
    }
    record_refusal(native, &request, WIRE_BUSY, why);
    if (!native->has_hello || request.id == 0 ||
        session_refuse(native->session, request.id, WIRE_BUSY, why) != 0) {
        return end_with(native, request.id, WIRE_BUSY, ERR_BUSY, why);
    }
    native->is_half = false;
    native->is_ending = true;
    native->ends_by = instant_add(now, duration_ms(ANSWERS_DEADLINE_MS));
    return 0;
}

// --- Time --------------------------------------------------------------------------------------

static struct instant half_deadline(const struct native *native)
{
    return instant_add(native->half_grew_at, duration_ms(FRAME_DEADLINE_MS));
}

static struct instant reserved_deadline(const struct native *native)
{
    return native->no_place != NULL && native->has_hello
               ? instant_add(native->served_at, duration_ms(RESERVED_IDLE_MS))
               : INSTANT_NEVER;
}

static bool has_just_lost_access(const struct native *native)
{
    const struct denial *denial = native->had_access ? session_denial(native->session) : NULL;
    return denial && (denial->code == WIRE_DENIED || denial == &TOKEN_LIMIT_EXCEEDED);
}

static bool must_yield_place(const struct native *native)
{
    return !native->is_half && !native->is_ending && token_limit_wants_place(native->session);
}

// A node that stops accepting all tokens still answers the open requests, such as `cluster leave`.
static bool is_owed_answers(const struct native *native)
{
    return native->had_access && !session_is_idle(native->session);
}

static struct instant native_deadline(const struct frontend *frontend)
{
    const struct native *native = native_of_const(frontend);
    struct instant deadline = INSTANT_NEVER;
    if (!native->has_clock || native->failure != 0 || has_just_lost_access(native) ||
        must_yield_place(native)) {
        return (struct instant){.ns = INT64_MIN}; // a tick at once
    }
    if (native->is_ending) {
        return session_is_idle(native->session) ? (struct instant){.ns = INT64_MIN}
                                                : native->ends_by;
    }
    if (!native->has_hello || (session_denial(native->session) && !is_owed_answers(native))) {
        deadline = instant_add(native->opened, duration_ms(HELLO_DEADLINE_MS));
    }
    deadline = instant_earlier(deadline, reserved_deadline(native));
    return native->is_half ? instant_earlier(deadline, half_deadline(native)) : deadline;
}

static int native_tick(struct frontend *frontend, struct instant now)
{
    struct native *native = native_of(frontend);
    if (!native->has_clock) {
        native->has_clock = true;
        native->opened = now;
    }
    if (native->failure != 0) {
        return native->failure;
    }
    if (native->is_ending && instant_reached(native_deadline(frontend), now)) {
        return end_with(native, 0, WIRE_BUSY, ERR_BUSY,
                        "a request arrived too slowly while memory was short, and was refused");
    }
    if (!native->has_hello &&
        instant_reached(instant_add(native->opened, duration_ms(HELLO_DEADLINE_MS)), now)) {
        return end_with(native, 0, WIRE_NO_HELLO, ERR_TIMEOUT, "no hello within 10 seconds");
    }
    if (must_yield_place(native) && session_yield_place(native->session)) {
        native->had_access = true;
    }
    const struct denial *denial = session_denial(native->session);
    if (has_just_lost_access(native)) {
        // Closing at once would leave the client in doubt about the produces that it has sent.
        native->had_access = false;
        native->opened = now;
    }
    if (denial && !is_owed_answers(native) &&
        instant_reached(instant_add(native->opened, duration_ms(HELLO_DEADLINE_MS)), now)) {
        return end_with(native, 0, denial->code, ERR_DENIED, denial->text);
    }
    if (instant_reached(reserved_deadline(native), now)) {
        if (native_is_idle(frontend)) {
            return end_with(native, 0, WIRE_BUSY, ERR_BUSY, native->no_place);
        }
        native->served_at = now;
    }
    if (native->is_half && instant_reached(half_deadline(native), now)) {
        return end_with(native, 0, WIRE_MALFORMED, ERR_TIMEOUT,
                        "no more of a frame has arrived for 30 seconds");
    }
    return 0;
}

const struct frontend_ops FRONTEND_NATIVE = {
    .name = "native",
    .protocol = PROTOCOL_NATIVE,
    .open = native_open,
    .feed = native_feed,
    .sees_progress = true, // a frame has time as long as it grows
    .refuse = native_refuse,
    .input_ended = native_input_ended,
    .waits_for_cluster = native_waits_for_cluster,
    .peek = native_peek,
    .sent = native_sent,
    .is_patient = native_is_patient,
    .is_idle = native_is_idle,
    .deadline = native_deadline,
    .tick = native_tick,
    .close = native_close,
};
