#include "tests/unit/server/durable/groups_fixture.h"

#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"

void groups_open(struct cluster_fixture *fixture)
{
    cluster_fixture_init(fixture, 1, test_seed());
    cluster_node_open(fixture, 0, 0, NULL);
    cluster_pass_ms(fixture, 10);
    ck_assert(atomic_load(&fixture->nodes[0].node->view.may_produce));
}

void groups_close(struct cluster_fixture *fixture)
{
    cluster_fixture_deinit(fixture);
}

void groups_restart(struct cluster_fixture *fixture)
{
    cluster_node_close(fixture, 0);
    cluster_node_open(fixture, 0, 0, NULL);
    for (unsigned waited = 0; !atomic_load(&fixture->nodes[0].node->view.may_produce); waited++) {
        ck_assert_uint_lt(waited, 200);
        cluster_pass_ms(fixture, 100);
    }
}

struct groups *groups_of(const struct cluster_fixture *fixture)
{
    return fixture->nodes[0].service->cluster->groups;
}

void definition_begin(struct subscription_definition *definition)
{
    subscription_definition_init(definition);
    definition->entries[0] = (struct filter_entry){.text = bytes_of_text(EVENTS_SPACE)};
    definition->entries_count = 1;
    definition->backoff.is_none = true;
}

void told_done(void *context, int err, const char *text)
{
    struct told *told = context;
    ck_assert(!told->is_told);
    told->is_told = true;
    told->err = err;
    snprintf(told->text, sizeof told->text, "%s", text);
}

void create(struct cluster_fixture *fixture, const struct subscription_definition *definition)
{
    create_named(fixture, GROUP_NAME, definition);
}

void create_named(struct cluster_fixture *fixture, const char *name,
                  const struct subscription_definition *definition)
{
    const struct request_start start = {.kind = START_BEGINNING};
    struct told told = {0};
    groups_change(groups_of(fixture), SUBSCRIPTION_CREATED, bytes_of_text(name), definition, &start,
                  told_done, &told);
    cluster_settle(fixture);
    ck_assert(told.is_told);
    ck_assert_int_eq(told.err, 0);
}

static void take_event(struct cluster_fixture *fixture, enum subscription_event_kind kind,
                       const struct subscription_definition *definition, struct event_id id)
{
    struct version_vector nothing = {0};
    struct buffer start = {0};
    struct buffer data = {0};
    ck_assert_int_eq(version_vector_encode(&nothing, &start), 0);
    const struct subscription_event event = {
        .kind = kind,
        .definition = *definition,
        .start = buffer_bytes(&start),
    };
    ck_assert_int_eq(subscription_event_encode(&event, &data), 0);
    ck_assert_int_eq(groups_take_event(groups_of(fixture),
                                       bytes_of_text(SUBSCRIPTIONS_NAMESPACE GROUP_NAME), id,
                                       buffer_bytes(&data)),
                     0);
    buffer_deinit(&start);
    buffer_deinit(&data);
}

void take_reset(struct cluster_fixture *fixture, uint16_t actor, uint32_t concurrency)
{
    struct group_row row = look(fixture);
    row.definition.concurrency = concurrency;
    const struct event_id id = {.counter = held(fixture) + 1000, .actor = actor};
    take_event(fixture, SUBSCRIPTION_RESET, &row.definition, id);
    version_vector_deinit(&row.cursor);
}

void take_change(struct cluster_fixture *fixture, enum subscription_event_kind kind,
                 struct event_id id)
{
    struct subscription_definition definition;
    definition_begin(&definition);
    take_event(fixture, kind, &definition, id);
}

// --- Consumers ---------------------------------------------------------------------------------

static bool refuses;
static enum letter_kind refused;

void refuse_letter(enum letter_kind kind)
{
    refuses = true;
    refused = kind;
}

// Linked with --wrap.
struct letter *__real_letter_new(enum letter_kind kind);
struct letter *__wrap_letter_new(enum letter_kind kind);

struct letter *__wrap_letter_new(enum letter_kind kind)
{
    bool is_refused = refuses && kind == refused;
    refuses = refuses && !is_refused;
    return is_refused ? NULL : __real_letter_new(kind);
}

static void take_events(struct taker *taker, const struct letter *letter)
{
    struct bytes rest = bytes_of(letter->block->data + letter->offset, letter->length);
    uint32_t before = taker->count;
    while (rest.length > 0) {
        struct slice slice;
        ck_assert_int_eq(slice_next(&rest, &slice), 0);
        for (uint32_t i = 0; i < slice.count; i++) {
            ck_assert_uint_lt(taker->count, TAKEN_MAX);
            taker->events[taker->count++] = (struct taken){
                .id = {.counter = slice.first + i, .actor = slice.actor},
                .attempt = letter->attempt,
            };
        }
    }
    ck_assert_uint_eq(taker->count - before, letter->count);
}

static void taker_say(struct recipient *recipient, struct letter *letter)
{
    struct taker *taker = container_of(recipient, struct taker, recipient);
    if (letter->kind == LETTER_ASSIGNED) {
        take_events(taker, letter);
    }
    taker->caught_up += letter->kind == LETTER_CAUGHT_UP;
    taker->notices += letter->kind == LETTER_NOTICE;
    taker->renewed += letter->kind == LETTER_MOVED;
    letter_free(letter);
}

static void taker_ended(struct recipient *recipient, uint32_t reason, enum wire_error error,
                        const char *text)
{
    struct taker *taker = container_of(recipient, struct taker, recipient);
    ck_assert(!taker->is_ended);
    taker->is_ended = true;
    taker->end_reason = reason;
    taker->error = error;
    snprintf(taker->text, sizeof taker->text, "%s", text);
}

const struct recipient_ops TAKER_OPS = {.say = taker_say, .ended = taker_ended};

void taker_attach(struct cluster_fixture *fixture, struct taker *taker, uint32_t in_flight_max)
{
    taker_attach_named(fixture, GROUP_NAME, taker, in_flight_max);
}

void taker_attach_named(struct cluster_fixture *fixture, const char *name, struct taker *taker,
                        uint32_t in_flight_max)
{
    taker_attach_with(fixture, name, taker, in_flight_max, SUBSCRIPTION_CREDIT_BYTES_MAX);
}

void taker_attach_with(struct cluster_fixture *fixture, const char *name, struct taker *taker,
                       uint32_t in_flight_max, uint64_t credit_bytes)
{
    struct reason reason = {0};
    *taker = (struct taker){
        .recipient =
            {
                .ops = &TAKER_OPS,
                .client = bytes_of_text("a taker"),
                .in_flight_max = in_flight_max,
                .actor = 9,
            },
        .events = calloc(TAKEN_MAX, sizeof *taker->events),
    };
    ck_assert_ptr_nonnull(taker->events);
    groups_credit(&taker->recipient, credit_bytes);
    int err = groups_attach(groups_of(fixture), bytes_of_text(name), &taker->recipient, &reason);
    ck_assert_msg(err == 0, "%s", reason.text);
    cluster_settle(fixture);
}

void taker_detach(struct taker *taker)
{
    if (taker->recipient.hosting) {
        groups_detach(&taker->recipient, GROUP_LEFT);
    }
}

void taker_deinit(struct taker *taker)
{
    taker_detach(taker);
    free(taker->events);
    *taker = (struct taker){0};
}

int taker_answer(struct taker *taker, struct event_id id, const char *reason, unsigned delay_ms,
                 uint64_t *counted)
{
    const struct done_range range = {.actor = id.actor, .first = id.counter, .last = id.counter};
    struct request request = {.kind = reason ? REQUEST_NACK : REQUEST_ACK};
    uint8_t ranges[DONE_RANGE_LENGTH];
    store_be16(ranges, range.actor);
    store_be64(ranges + 2, range.first);
    store_be64(ranges + 10, range.last);
    if (reason) {
        request.nack.delay_ms = delay_ms;
        request.nack.reason = bytes_of_text(reason);
    }
    return groups_ack(&taker->recipient, &request, bytes_of(ranges, sizeof ranges), counted);
}

uint64_t taker_ack(struct taker *taker, uint32_t first, uint32_t count)
{
    uint64_t counted = 0;
    ck_assert_uint_le(first + count, taker->count);
    for (uint32_t i = first; i < first + count; i++) {
        ck_assert_int_eq(taker_answer(taker, taker->events[i].id, NULL, 0, &counted), 0);
    }
    return counted;
}

void taker_nack(struct taker *taker, uint32_t index, unsigned delay_ms, const char *reason)
{
    uint64_t counted = 0;
    ck_assert_uint_lt(index, taker->count);
    ck_assert_int_eq(taker_answer(taker, taker->events[index].id, reason, delay_ms, &counted), 0);
    ck_assert_uint_eq(counted, 1);
}

// --- What there is -----------------------------------------------------------------------------

void produce_events(struct cluster_fixture *fixture, struct bytes events, uint32_t count)
{
    struct cluster_node *node = &fixture->nodes[0];
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = ++node->request_id,
        .produce = {.events = events, .events_count = count},
    };
    ck_assert_int_eq(session_submit(node->session, &request, fixture->now), 0);
    node->is_woken = true;
    cluster_settle(fixture);
}

void produce_to(struct cluster_fixture *fixture, const char *space, struct bytes attributes,
                uint32_t count)
{
    struct buffer events = {0};
    for (uint32_t i = 0; i < count; i++) {
        ck_assert_int_eq(
            event_append(&events, bytes_of_text(space), bytes_of_text("a small one"), attributes),
            0);
    }
    produce_events(fixture, buffer_bytes(&events), count);
    buffer_deinit(&events);
}

uint32_t produce(struct cluster_fixture *fixture, uint32_t count)
{
    cluster_produce(fixture, 0, count, 10);
    cluster_settle(fixture);
    return count;
}

static void lag_counted(void *context, int err, uint64_t events)
{
    ck_assert_int_eq(err, 0);
    *(uint64_t *)context = events;
}

uint64_t count_lag(struct cluster_fixture *fixture)
{
    uint64_t events = UINT64_MAX;
    groups_count_lag(groups_of(fixture), bytes_of_text(GROUP_NAME), lag_counted, &events);
    cluster_settle(fixture);
    ck_assert_uint_ne(events, UINT64_MAX);
    return events;
}

struct group_row look(struct cluster_fixture *fixture)
{
    struct group_row row = {0};
    ck_assert_int_eq(groups_look(groups_of(fixture), bytes_of_text(GROUP_NAME), false, &row), 0);
    return row;
}

void rot(struct cluster_fixture *fixture, struct event_id first)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(first, key);
    ck_assert_int_eq(disk_medium_flip(fixture->nodes[0].log_medium, LOG_CHUNKS,
                                      bytes_of(key, sizeof key), 8 * CHUNK_HEADER_LENGTH + 3),
                     0);
}

struct block *last_event(struct cluster_fixture *fixture, const char *space,
                         struct event *event_out)
{
    struct session *session;
    struct session_item item;
    struct slice slice;
    struct request request = {.kind = REQUEST_LAST, .id = 1};
    request.last.events_max = 1;
    request.last.entries[0] = (struct filter_entry){.text = bytes_of_text(space)};
    request.last.entries_count = 1;
    ck_assert_int_eq(session_open(fixture->nodes[0].service, fixture, &session), 0);
    ck_assert_int_eq(session_submit(session, &request, fixture->now), 0);
    fixture->nodes[0].is_woken = true;
    cluster_settle(fixture);
    ck_assert(session_take(session, &item));
    ck_assert_uint_eq(item.head.kind, REPLY_EVENTS);
    struct bytes rest = bytes_of(item.block->data + item.offset, item.length);
    ck_assert_int_eq(slice_next(&rest, &slice), 0);
    ck_assert_int_eq(event_next(&slice.events, event_out), 0);
    session_close(session);
    return item.block;
}

uint64_t held(const struct cluster_fixture *fixture)
{
    const struct service *service = fixture->nodes[0].service;
    return version_vector_get(store_port_vector(service->port), node_actor(service->node));
}
