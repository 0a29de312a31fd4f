// POST /subscriptions/NAME/replay: produces parked events again. It shares the subscription
// NAME.replay with `weir subscriptions replay`, so neither repeats what the other has done. Each
// event is leased, produced and acknowledged, with the client's rights.

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/events/slice.h"
#include "proto/model/removal/ttl.h"
#include "proto/model/subscriptions/parked_event.h"
#include "proto/model/subscriptions/subscription_row.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/next_request.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/subscriptions.h"

// Each names the request that is under way.
enum replay_stage {
    REPLAY_LOOKING,  // LAST: is anything parked?
    REPLAY_FINDING,  // SHOW of the subscription, if nothing is
    REPLAY_CREATING, // of NAME.replay
    REPLAY_CHECKING, // SHOW of NAME.replay
    REPLAY_TAKING,
    REPLAY_PRODUCING,
    REPLAY_ACKING,
    REPLAY_RETURNING, // NACK of the last event
    REPLAY_ENDING,    // SHOW of NAME.replay: does another replay hold events?
};

struct replay {
    enum replay_stage stage;
    struct http_subscription_name name;
    struct buffer parked;       // the namespace
    struct buffer progress;     // the name NAME.replay
    struct version_vector held; // events that are parked later are left for the next replay
    uint8_t lease[LEASE_LENGTH];
    uint64_t limit;
    uint64_t replayed;
    uint64_t skipped;
    enum wire_error error; // RETURNING; 0 if the replay is complete
    struct reason reason;
};

void http_replay_end(struct http *http)
{
    struct replay *replay = http->kept;
    if (replay != NULL) {
        buffer_deinit(&replay->parked);
        buffer_deinit(&replay->progress);
        version_vector_deinit(&replay->held);
        free(replay);
        http->kept = NULL;
    }
}

static struct filter_entry parked_entry(const struct replay *replay)
{
    return (struct filter_entry){.text = buffer_bytes(&replay->parked), .is_exact = true};
}

int http_replay(struct http *http, struct http_request *asked)
{
    struct replay *replay = http->kept = calloc(1, sizeof *replay);
    if (replay == NULL) {
        return ERR_MEMORY;
    }
    replay->limit = UINT64_MAX;
    int err = http_subscription_name_read(http, asked, &replay->name);
    if (err == 0) {
        err = http_strict_body_read(http, asked);
    }
    if (err == 0) {
        err = http_number_read(http, &asked->target, "limit", 1, INT64_MAX, &replay->limit);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err != 0) {
        return err;
    }
    struct bytes name = http_name_bytes(&replay->name);
    struct replay_name progress;
    if (buffer_append(&replay->parked, bytes_of_text(PARKED_NAMESPACE)) ||
        buffer_append(&replay->parked, name) ||
        buffer_append(&replay->progress, replay_name(name, &progress))) {
        return ERR_MEMORY;
    }
    const struct request last = {
        .kind = REQUEST_LAST,
        .id = http->request_id,
        .last = {.entries = {parked_entry(replay)}, .entries_count = 1, .events_max = 1},
    };
    session_set_features(http->session, FEATURE_NUMBERS | FEATURE_GONE);
    return session_submit(http->session, &last, asked->now);
}

// --- The answer --------------------------------------------------------------------------------

static void answer_replay(struct http *http, enum wire_error error, struct bytes text)
{
    const struct replay *replay = http->kept;
    char counts[96];
    int length = snprintf(counts, sizeof counts, ",\"replayed\":%" PRIu64 ",\"skipped\":%" PRIu64,
                          replay->replayed, replay->skipped);
    if (error == 0 && replay->skipped == 0) {
        counts[0] = '{';
        memcpy(counts + length, "}\n", sizeof "}\n");
        http_answer(http, 200, "application/json", bytes_of_text(counts));
    } else if (error == 0) {
        http_answer_problem(http, &(struct http_problem){409, "skipped", counts},
                            "some events came from weir's own namespaces, and stay parked");
    } else if (replay->replayed + replay->skipped == 0) {
        http_answer_error(http, error, text);
    } else {
        struct http_problem problem = http_problem_of(error);
        problem.members = counts;
        http_answer_problem(http, &problem, "%.*s", (int)text.length, (const char *)text.data);
    }
}

// --- Steps -------------------------------------------------------------------------------------

static void begin_stage(struct http *http, enum replay_stage stage, struct request *request)
{
    ((struct replay *)http->kept)->stage = stage;
    request->id = http->request_id;
    (void)http_submit_next(http, request);
}

static void ask_to_show(struct http *http, enum replay_stage stage, struct bytes name,
                        struct bytes after)
{
    begin_stage(
        http, stage,
        &(struct request){
            .kind = REQUEST_SUBSCRIPTIONS,
            .subscriptions = {.after = {.cursor = after, .timeout_ms = HTTP_OWN_CHANGE_WAIT_MS},
                              .which = SUBSCRIPTIONS_SHOW,
                              .name = name}});
}

static void ask_to_settle(struct http *http, enum replay_stage stage, enum settle_kind which)
{
    const struct replay *replay = http->kept;
    begin_stage(
        http, stage,
        &(struct request){.kind = REQUEST_SETTLE,
                          .settle = {.name = buffer_bytes(&replay->progress),
                                     .which = which,
                                     .delay_ms = which == SETTLE_NACK ? NACK_AT_ONCE_MS : 0,
                                     .leases = bytes_of(replay->lease, sizeof replay->lease)}});
}

// Leaves the leased event for a later replay, and then answers.
static void give_back(struct http *http, enum wire_error error, struct bytes text)
{
    struct replay *replay = http->kept;
    replay->error = error;
    reason_set(&replay->reason, 0, "%.*s", (int)text.length, (const char *)text.data);
    ask_to_settle(http, REPLAY_RETURNING, SETTLE_NACK);
}

static void take_next(struct http *http)
{
    const struct replay *replay = http->kept;
    if (replay->replayed + replay->skipped == replay->limit) {
        answer_replay(http, 0, bytes_of_text(""));
        return;
    }
    begin_stage(
        http, REPLAY_TAKING,
        &(struct request){.kind = REQUEST_TAKE,
                          .take = {.name = buffer_bytes(&replay->progress), .events_max = 1}});
}

static void create_progress(struct http *http, struct bytes cursor)
{
    struct replay *replay = http->kept;
    struct request create = {
        .kind = REQUEST_SUBSCRIPTIONS,
        .subscriptions = {.which = SUBSCRIPTIONS_CREATE, .name = buffer_bytes(&replay->progress)},
    };
    struct subscription_definition *definition = &create.subscriptions.definition;
    if (version_vector_decode(&cursor, &replay->held) != 0) {
        answer_replay(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
        return;
    }
    subscription_definition_init(definition);
    definition->entries[definition->entries_count++] = parked_entry(replay);
    definition->attempts = 0;
    begin_stage(http, REPLAY_CREATING, &create);
}

// Somebody's own subscription may have that name, and its events must not be acknowledged.
static void check_progress(struct http *http, struct bytes rows)
{
    const struct replay *replay = http->kept;
    struct subscription_row row;
    if (subscription_row_next(&rows, &row) == 0 && row.definition.entries_count == 1 &&
        row.definition.entries[0].is_exact &&
        bytes_equal(row.definition.entries[0].text, buffer_bytes(&replay->parked))) {
        take_next(http);
        return;
    }
    answer_replay(http, WIRE_EXISTS,
                  bytes_of_text("nothing was replayed: a replay keeps its position in the "
                                "subscription NAME" REPLAY_SUFFIX
                                ", but one of that name reads other events"));
}

static void ask_for_end(struct http *http)
{
    const struct replay *replay = http->kept;
    ask_to_show(http, REPLAY_ENDING, buffer_bytes(&replay->progress), bytes_of(NULL, 0));
}

// A replay whose client has left keeps its lease until the ack wait ends.
static void check_end(struct http *http, struct bytes rows)
{
    struct subscription_row row;
    if (subscription_row_next(&rows, &row) != 0) {
        answer_replay(http, WIRE_INTERNAL, bytes_of_text(TEXT_COORDINATOR_MALFORMED));
    } else if (row.in_flight > 0) {
        answer_replay(http, WIRE_BUSY,
                      bytes_of_text("another replay is running or was interrupted, and still holds "
                                    "some events: try again in 30 seconds"));
    } else {
        answer_replay(http, 0, bytes_of_text(""));
    }
}

static void produce_original(struct http *http, const struct event *parked, uint64_t timestamp_ms,
                             struct original_event *original)
{
    struct buffer attributes = {0};
    struct buffer event = {0};
    struct event_id parent = event_parent(parked);
    uint64_t ttl_ms =
        ttl_left_ms(event_ttl_ms(parked), timestamp_ms, service_wall_ms(http->config.service));
    char id[EVENT_ID_TEXT_LENGTH + 1];
    original_event_mark(original, REPLAY_ATTRIBUTE, ttl_ms != 0, id);
    bool has_attributes =
        original->attributes_count > 0 || ttl_ms != 0 || !event_id_is_none(parent);
    if ((has_attributes && attributes_append_ttl(&attributes, original->attributes,
                                                 original->attributes_count, parent, ttl_ms)) ||
        event_append(&event, original->name, parked->data, buffer_bytes(&attributes))) {
        give_back(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    } else {
        begin_stage(
            http, REPLAY_PRODUCING,
            &(struct request){.kind = REQUEST_PRODUCE,
                              .produce = {.events_count = 1, .events = buffer_bytes(&event)}});
    }
    buffer_deinit(&attributes);
    buffer_deinit(&event);
}

static void put_back(struct http *http, const struct session_item *item)
{
    struct replay *replay = http->kept;
    struct bytes slices = bytes_of(item->block->data + item->offset, item->length);
    struct original_event original;
    struct slice slice;
    struct event parked;
    if (slice_next(&slices, &slice) != 0 || event_next(&slice.events, &parked) != 0) {
        answer_replay(http, WIRE_INTERNAL, bytes_of_text(TEXT_COORDINATOR_MALFORMED));
        return;
    }
    const struct lease lease = {.generation = item->head.taken.generation,
                                .holder = item->head.taken.holder,
                                .event = {.counter = slice.first, .actor = slice.actor}};
    lease_encode(&lease, replay->lease);
    if (!version_vector_covers(&replay->held, lease.event)) {
        give_back(http, 0, bytes_of_text(""));
    } else if (parked_event_decode(&parked, &original) != 0 || namespace_is_system(original.name)) {
        replay->skipped++;
        ask_to_settle(http, REPLAY_ACKING, SETTLE_ACK);
    } else if (original.may_lack_attributes) {
        give_back(http, WIRE_UNSUPPORTED,
                  bytes_of_text("the next event was parked without some of its attributes: replay "
                                "it with `weir subscriptions replay`, which fetches them"));
    } else {
        produce_original(http, &parked, slice.timestamp_ms, &original);
    }
}

static void take_success(struct http *http, const struct session_item *item)
{
    struct replay *replay = http->kept;
    const struct reply *reply = &item->head;
    bool has_event = item->block != NULL && item->length > 0;
    switch (replay->stage) {
    case REPLAY_LOOKING:
        if (has_event) {
            create_progress(http, reply->cursor);
        } else {
            ask_to_show(http, REPLAY_FINDING, http_name_bytes(&replay->name), bytes_of(NULL, 0));
        }
        return;
    case REPLAY_CREATING:
        ask_to_show(http, REPLAY_CHECKING, buffer_bytes(&replay->progress), reply->cursor);
        return;
    case REPLAY_CHECKING:
        check_progress(http, reply->subscriptions.rows);
        return;
    case REPLAY_TAKING:
        if (has_event) {
            put_back(http, item);
        } else {
            ask_for_end(http);
        }
        return;
    case REPLAY_PRODUCING:
        replay->replayed++;
        ask_to_settle(http, REPLAY_ACKING, SETTLE_ACK);
        return;
    case REPLAY_ACKING:
        take_next(http);
        return;
    case REPLAY_RETURNING:
        if (replay->error != 0) {
            answer_replay(http, replay->error, bytes_of_text(replay->reason.text));
        } else {
            ask_for_end(http);
        }
        return;
    case REPLAY_ENDING:
        check_end(http, reply->subscriptions.rows);
        return;
    case REPLAY_FINDING:
        answer_replay(http, 0, bytes_of_text(""));
        return;
    }
}

void http_replay_take(struct http *http, struct session_item *item)
{
    const struct replay *replay = http->kept;
    const struct reply *reply = &item->head;
    if (reply->kind != REPLY_ERROR || replay->stage == REPLAY_RETURNING ||
        (replay->stage == REPLAY_CREATING && reply->error.code == WIRE_EXISTS)) {
        take_success(http, item);
    } else if (replay->stage == REPLAY_PRODUCING) {
        give_back(http, reply->error.code, reply->error.text);
    } else {
        answer_replay(http, reply->error.code, reply->error.text);
    }
    block_unref(item->block);
}
