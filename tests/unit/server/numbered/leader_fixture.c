// The index answers by searching the events up to its ordinal, so a row that the leader drops too
// early is missed, as it would be in a real index.

#include "tests/unit/server/numbered/leader_fixture.h"

#include "proto/model/events/chunk.h"
#include "proto/model/events/namespace.h"
#include "proto/model/removal/removal.h"
#include "tests/unit/check_main.h"

// --- The series --------------------------------------------------------------------------------

static void note_timer(struct leader_fixture *fixture, const struct event *event,
                       struct logged *logged)
{
    struct timer_row row;
    struct timer_note note;
    if (timer_set_decode(event, (struct event_id){.counter = logged->counter, .actor = SERIES},
                         &row)) {
        logged->is_set = true;
        logged->is_numbered = row.is_numbered;
        logged->place = row.place;
        fixture->has_timers = true;
    } else if (timer_note_decode(event, &note)) {
        logged->note = note.kind;
        logged->place = note.place;
    }
}

static void note_event(struct leader_fixture *fixture, const struct event *event, uint64_t counter,
                       bool is_system)
{
    ck_assert(fixture->events_count < LOGGED_MAX && event->name.length < TEXT_BYTES_MAX);
    struct logged *logged = &fixture->events[fixture->events_count++];
    *logged = (struct logged){.counter = counter, .tag = load_be32(event->data.data)};
    memcpy(logged->name, event->name.data, event->name.length);
    event_number_of(event, &logged->number);
    ck_assert(is_system == namespace_is_system(event->name));
    note_timer(fixture, event, logged);
    if (bytes_equal(event->name, bytes_of_text(REMOVALS_NAMESPACE))) {
        buffer_clear(&fixture->removal);
        (void)!buffer_append(&fixture->removal, event->data); // a test may let allocations fail
    }
    if (event_origin_of(event, &logged->origin)) {
        struct bytes *producer = &logged->origin.producer;
        producer->data = memcpy(logged->producer, producer->data, producer->length);
    }
}

static void note_slot(struct leader_fixture *fixture, const struct block *slot)
{
    uint64_t prev = fixture->series.head;
    struct hash128 hash = fixture->series.hash;
    for (struct bytes rest = block_bytes(slot); rest.length > 0;) {
        struct chunk_header header;
        struct bytes chunk;
        ck_assert_int_eq(chunk_next(&rest, &header, &chunk), 0);
        ck_assert(header.actor == SERIES && header.first > fixture->series.counter);
        ck_assert(header.prev == prev && hash128_equal(&header.prev_hash, &hash));
        ck_assert_int_eq(header.encoding, CHUNK_PLAIN);
        struct bytes body = bytes_of(chunk.data + CHUNK_HEADER_LENGTH, header.plain_length);
        for (uint32_t i = 0; i < header.count; i++) {
            struct event event;
            ck_assert_int_eq(event_next(&body, &event), 0);
            note_event(fixture, &event, header.first + i, header.flags & CHUNK_HAS_SYSTEM);
        }
        prev = chunk_last(&header);
        hash = chunk_hash(chunk.data);
    }
    fixture->proposed_hash = hash;
}

static void choose_slot(struct leader_fixture *fixture)
{
    if (fixture->chosen_count < fixture->events_count) {
        fixture->chosen_count = fixture->events_count;
        fixture->series.head = fixture->events[fixture->events_count - 1].counter;
        fixture->series.hash = fixture->proposed_hash;
        fixture->series.counter = fixture->series.head + fixture->series.round % 3;
    }
}

static void log_chosen(struct leader_fixture *fixture)
{
    fixture->ordinal++; // with a chunk of another strand if there is no slot
    while (fixture->logged_count < fixture->chosen_count) {
        fixture->events[fixture->logged_count++].ordinal = fixture->ordinal;
    }
    fixture->series.confirmed_head = fixture->series.head;
    fixture->head = (struct version_entry){.actor = SERIES, .counter = fixture->series.head};
    fixture->vector = (struct version_vector){.entries = &fixture->head, .count = 1};
}

void fixture_end_round(struct leader_fixture *fixture)
{
    struct series_status *series = &fixture->series;
    if (series->may_propose) {
        return;
    }
    if (fixture->is_sole_voter) {
        choose_slot(fixture);
    }
    log_chosen(fixture);
    choose_slot(fixture);
    series->confirmed_round = series->round;
    series->may_propose = true;
    series->must_propose = series->head > series->confirmed_head;
}

void fixture_new_term(struct leader_fixture *fixture, bool is_slot_chosen)
{
    if (is_slot_chosen) {
        choose_slot(fixture);
    }
    fixture->events_count = fixture->chosen_count;
    log_chosen(fixture);
    struct series_status *series = &fixture->series;
    series->phase = SERIES_LEADING;
    series->ballot.round++;
    series->round = 1;
    series->confirmed_round = 1;
    series->may_propose = true;
    series->must_propose = false;
}

// --- The index ---------------------------------------------------------------------------------

const struct logged *fixture_last_number(const struct leader_fixture *fixture, uint32_t count,
                                         struct bytes name)
{
    while (count-- > 0) {
        const struct logged *logged = &fixture->events[count];
        if (logged->number.number > 0 && bytes_equal(bytes_of_text(logged->name), name)) {
            return logged;
        }
    }
    return NULL;
}

const struct logged *fixture_last_origin(const struct leader_fixture *fixture, uint32_t count,
                                         struct bytes name, enum producer_kind kind,
                                         struct bytes producer, const uint64_t *sequence)
{
    while (count-- > 0) {
        const struct logged *logged = &fixture->events[count];
        if (logged->origin.kind == kind && bytes_equal(logged->origin.producer, producer) &&
            bytes_equal(bytes_of_text(logged->name), name) &&
            (!sequence || logged->origin.sequence == *sequence)) {
            return logged;
        }
    }
    return NULL;
}

static bool row_of(const struct logged *logged, struct row *row_out)
{
    if (!logged) {
        return false;
    }
    *row_out = (struct row){
        .id = {.counter = logged->counter, .actor = SERIES},
        .number = logged->number.number,
        .time_ms = logged->number.time_ms,
        .epoch = logged->origin.epoch,
        .sequence = logged->origin.sequence,
        .count = logged->origin.count,
    };
    return true;
}

// The index knows no trims, and each event is a run.
static void look_up_runs(const struct leader_fixture *fixture, uint32_t count,
                         struct row_lookup *lookup)
{
    struct number_runs *runs = lookup->runs;
    if (lookup->are_runs_optional && fixture_last_number(fixture, count, lookup->name)) {
        return;
    }
    buffer_clear(&runs->rows);
    runs->first = 1;
    runs->last = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct row row;
        if (bytes_equal(bytes_of_text(fixture->events[i].name), lookup->name) &&
            fixture->events[i].number.number > fixture->forgotten) {
            row_of(&fixture->events[i], &row);
            row.count = 1;
            runs->last = row.number;
            ck_assert_int_eq(buffer_append(&runs->rows, bytes_of(&row, sizeof row)), 0);
        }
    }
}

static struct timer_place position_of(const struct leader_fixture *fixture, uint32_t count)
{
    while (count-- > 0) {
        if (fixture->events[count].note == TIMER_FIRED) {
            return fixture->events[count].place;
        }
    }
    return (struct timer_place){0};
}

static bool is_cancelled(const struct leader_fixture *fixture, uint32_t count,
                         const struct logged *set)
{
    for (const struct logged *logged = set; logged < fixture->events + count; logged++) {
        if (logged->note == TIMER_CANCEL && timer_place_compare(logged->place, set->place) == 0) {
            return true;
        }
    }
    return false;
}

static void look_up_timer(const struct leader_fixture *fixture, uint32_t count,
                          struct row_lookup *lookup)
{
    const struct event_id id = event_id_decode_key(lookup->producer.data);
    for (const struct logged *set = fixture->events; set < fixture->events + count; set++) {
        if (set->is_set && event_id_compare(set->place.id, id) == 0 && !set->is_erased) {
            const struct bytes target = timer_target_of(bytes_of_text(set->name));
            const bool has_cancel = is_cancelled(fixture, count, set);
            lookup->is_known =
                has_cancel || timer_place_compare(set->place, position_of(fixture, count)) > 0;
            lookup->is_found = lookup->is_known && bytes_equal(target, lookup->name);
            lookup->is_cancelled = lookup->is_found && has_cancel;
            lookup->row = (struct row){.id = id, .time_ms = set->place.due_ms};
        }
    }
}

static const struct logged *next_timer(const struct leader_fixture *fixture, uint32_t count,
                                       struct timer_place after)
{
    const struct logged *next = NULL;
    for (const struct logged *set = fixture->events; set < fixture->events + count; set++) {
        if (set->is_set && timer_place_compare(set->place, after) > 0 &&
            (!next || timer_place_compare(set->place, next->place) < 0)) {
            next = set;
        }
    }
    return next;
}

static int add_timer_row(const struct logged *set, struct buffer *rows)
{
    static const uint8_t no_attributes[] = {0x90};
    uint8_t tag[4];
    store_be32(tag, set->tag);
    const struct timer_row row = {
        .place = set->place,
        .is_numbered = set->is_numbered,
        .event = {.name = timer_target_of(bytes_of_text(set->name)),
                  .data = bytes_of(tag, sizeof tag),
                  .attributes = bytes_of(no_attributes, sizeof no_attributes)},
    };
    return timer_row_append(rows, &row);
}

// An answer has at most three timers, so that few timers need several cycles.
static int find_due_timers(const struct leader_fixture *fixture, uint32_t count,
                           struct timers_query *query)
{
    query->hides_by = fixture->removal_serial;
    query->position = position_of(fixture, count);
    bool is_ahead = timer_place_compare(query->after, query->position) > 0;
    query->passed = is_ahead ? query->after : query->position;
    const struct logged *set = next_timer(fixture, count, query->passed);
    for (uint32_t i = 0;
         i < 3 && i < query->rows_max && set && set->place.due_ms <= query->until_ms; i++) {
        if (!set->is_erased && !is_cancelled(fixture, count, set) &&
            add_timer_row(set, &query->rows)) {
            return ERR_MEMORY;
        }
        query->passed = set->place;
        set = next_timer(fixture, count, set->place);
    }
    query->next_due_ms = set ? set->place.due_ms : TIMER_NONE_DUE;
    query->has_more = query->next_due_ms <= query->until_ms;
    return 0;
}

static void look_up(const struct leader_fixture *fixture, uint32_t count, struct row_lookup *lookup)
{
    if (lookup->kind == ROW_TIMER) {
        look_up_timer(fixture, count, lookup);
        return;
    }
    if (lookup->runs) {
        look_up_runs(fixture, count, lookup);
    }
    if (lookup->kind == ROW_VERSION) {
        lookup->is_found = row_of(fixture_last_number(fixture, count, lookup->name), &lookup->row);
        lookup->is_known =
            lookup->is_found || (bytes_equal(lookup->name, bytes_of_text(PLAIN_NAME)) &&
                                 fixture->plain_ordinal <= fixture->index_ordinal);
        return;
    }
    lookup->is_found = row_of(fixture_last_origin(fixture, count, lookup->name,
                                                  lookup->producer_kind, lookup->producer, NULL),
                              &lookup->row);
    lookup->has_older = lookup->is_found && lookup->row.epoch == lookup->epoch &&
                        lookup->row.sequence > lookup->sequence &&
                        row_of(fixture_last_origin(fixture, count, lookup->name, PRODUCER_NAMED,
                                                   lookup->producer, &lookup->sequence),
                               &lookup->older);
}

static uint32_t indexed_count(const struct leader_fixture *fixture)
{
    uint32_t count = fixture->logged_count;
    while (count > 0 && fixture->events[count - 1].ordinal > fixture->index_ordinal) {
        count--;
    }
    return count;
}

static void env_probe_keys(void *context, uint64_t ordinal, struct key_probe *probes,
                           uint32_t count)
{
    const struct leader_fixture *fixture = context;
    bool answers = fixture->answers_probes && ordinal <= fixture->index_ordinal;
    for (uint32_t i = 0; answers && i < count; i++) {
        probes[i].is_new =
            !fixture_last_origin(fixture, indexed_count(fixture), probes[i].name, PRODUCER_KEY,
                                 bytes_of(probes[i].key, KEY_HASH_LENGTH), NULL);
    }
}

void fixture_answer_read(struct leader_fixture *fixture, unsigned which, int err)
{
    struct read *read = fixture->reads[which];
    if (read && fixture->is_index_lazy && read->rows.ordinal_min > fixture->index_ordinal) {
        fixture->index_ordinal = fixture->ordinal;
    }
    if (!read || fixture->is_answered[which] ||
        (err == 0 && read->rows.ordinal_min > fixture->index_ordinal)) {
        return;
    }
    fixture->is_answered[which] = true;
    read->result = err;
    read->rows.ordinal = fixture->index_ordinal;
    uint32_t count = indexed_count(fixture);
    for (uint32_t i = 0; err == 0 && i < read->rows.lookups_count; i++) {
        look_up(fixture, count, &read->rows.lookups[i]);
    }
    if (err == 0 && read->rows.timers) {
        read->result = find_due_timers(fixture, count, read->rows.timers);
    }
}

void fixture_return_read(struct leader_fixture *fixture, unsigned which)
{
    struct read *read = fixture->reads[which];
    if (read && fixture->is_answered[which]) {
        fixture->reads[which] = NULL;
        fixture->is_answered[which] = false;
        fixture->is_woken = true;
        leader_read(fixture->leader, read);
    }
}

// --- The leader's environment ------------------------------------------------------------------

static void env_series(void *context, struct series_status *status_out)
{
    *status_out = ((struct leader_fixture *)context)->series;
}

static void env_propose(void *context, struct block *slot)
{
    struct leader_fixture *fixture = context;
    ck_assert(fixture->series.phase == SERIES_LEADING && fixture->series.may_propose);
    fixture->series.may_propose = false;
    fixture->series.round++;
    if (slot) {
        note_slot(fixture, slot);
    } else if (fixture->is_sole_voter) {
        fixture_end_round(fixture);
    }
}

static void env_read(void *context, struct read *read)
{
    struct leader_fixture *fixture = context;
    unsigned which = read->rows.timers ? TIMERS_READ : read->rows.lookups_count > 0 ? 0 : 1;
    ck_assert(read->kind == READ_ROWS && !fixture->reads[which]);
    fixture->reads[which] = read;
    fixture->reads_count++;
    fixture->lookups_count += read->rows.lookups_count;
}

static uint64_t env_ordinal(void *context)
{
    return ((struct leader_fixture *)context)->ordinal;
}

static uint64_t env_foreign_ordinal(void *context, uint16_t series)
{
    return ((struct leader_fixture *)context)->plain_ordinal;
}

static const struct version_vector *env_vector(void *context)
{
    return &((struct leader_fixture *)context)->vector;
}

static uint64_t env_series_start(void *context, uint16_t series)
{
    return 0;
}

static uint64_t env_holes_serial(void *context, struct bytes name)
{
    (void)context;
    (void)name;
    return 0;
}

static uint64_t env_timer_ms(void *context)
{
    return ((struct leader_fixture *)context)->timer_ms;
}

static uint64_t env_timer_removals_serial(void *context, struct bytes target)
{
    const struct leader_fixture *fixture = context;
    const char *erased = fixture->erased_name;
    return erased && bytes_equal(target, bytes_of_text(erased)) ? fixture->removal_serial : 0;
}

static bool env_has_timers(void *context)
{
    return ((struct leader_fixture *)context)->has_timers;
}

static uint64_t env_delay_start_ms(void *context)
{
    return ((struct leader_fixture *)context)->delay_start_ms;
}

static bool env_doubts_clock(void *context)
{
    return ((struct leader_fixture *)context)->doubts_clock;
}

static size_t env_removals_pending(void *context)
{
    return ((struct leader_fixture *)context)->removals_pending;
}

static uint64_t env_clock(void *context)
{
    return ((struct leader_fixture *)context)->clock;
}

static int env_refusal(void *context, struct reason *reason)
{
    return reason_set(reason, ((struct leader_fixture *)context)->refusal, "the disk is full");
}

static uint64_t env_wall_ms(void *context)
{
    return ((struct leader_fixture *)context)->wall_ms;
}

static void *env_compress_state(void *context)
{
    return NULL;
}

static void env_wake(void *context)
{
    ((struct leader_fixture *)context)->is_woken = true;
}

struct leader_fixture *fixture_new(struct leader_config limits)
{
    struct leader_fixture *fixture = calloc(1, sizeof *fixture);
    ck_assert_ptr_nonnull(fixture);
    fixture->events = calloc(LOGGED_MAX, sizeof *fixture->events);
    ck_assert_ptr_nonnull(fixture->events);
    fixture->series = (struct series_status){.actor = SERIES, .leader = 1, .head = 5, .counter = 9};
    fixture->wall_ms = 1000;
    fixture_new_term(fixture, false);
    fixture->index_ordinal = fixture->ordinal;
    struct leader_config config = {
        .env = {fixture,
                env_series,
                env_propose,
                env_read,
                env_ordinal,
                env_clock,
                env_refusal,
                env_wall_ms,
                env_compress_state,
                env_wake,
                env_foreign_ordinal,
                env_vector,
                env_removals_pending,
                env_series_start,
                env_probe_keys,
                env_holes_serial,
                env_timer_ms,
                env_timer_removals_serial,
                env_has_timers,
                env_delay_start_ms,
                env_doubts_clock},
        .cache_bytes_max = limits.cache_bytes_max ? limits.cache_bytes_max : 16 * MIB,
        .lag_events_max = limits.lag_events_max ? limits.lag_events_max : 1000000,
        .request_bytes_max = limits.request_bytes_max ? limits.request_bytes_max : 16 * MIB,
    };
    ck_assert_int_eq(leader_new(&config, &fixture->leader), 0);
    return fixture;
}

void fixture_free(struct leader_fixture *fixture)
{
    leader_shut_down(fixture->leader);
    for (unsigned which = 0; which < READS_COUNT; which++) {
        fixture_answer_read(fixture, which, ERR_CLOSED);
        fixture_return_read(fixture, which);
    }
    leader_free(fixture->leader);
    buffer_deinit(&fixture->removal);
    free(fixture->events);
    free(fixture);
}

// --- Requests ----------------------------------------------------------------------------------

static void request_done(struct leader_request *done)
{
    struct test_request *request = container_of(done, struct test_request, request);
    ck_assert(!request->is_done);
    request->is_done = true;
    if (request->fixture->check_done) {
        request->fixture->check_done(request);
    }
}

void fixture_submit(struct leader_fixture *fixture, struct test_request *request, const char *name,
                    uint32_t count, struct produce_conditions conditions,
                    struct leader_chain *chain)
{
    *request = (struct test_request){
        .fixture = fixture, .tag = ++fixture->tags, .round_before = fixture->series.round};
    snprintf(request->name, sizeof request->name, "%s", name);
    if (conditions.producer.length > 0) {
        conditions.producer.data =
            memcpy(request->producer, conditions.producer.data, conditions.producer.length);
    }
    uint8_t tag[4];
    store_be32(tag, request->tag);
    struct buffer events = {.data = request->events, .capacity = sizeof request->events};
    ck_assert_uint_le(count, 4);
    for (uint32_t i = 0; i < count; i++) {
        ck_assert_int_eq(event_append_plain(&events, bytes_of_text(name), bytes_of(tag, 4)), 0);
    }
    request->request = (struct leader_request){
        .ballot = fixture->series.ballot,
        .is_barrier = count == 0,
        .name = bytes_of_text(request->name),
        .events = buffer_bytes(&events),
        .events_count = count,
        .conditions = conditions,
        .chain = chain,
        .finished = request_done,
    };
    leader_submit(fixture->leader, &request->request);
    ck_assert(!request->is_done);
}

void fixture_settle_reads(struct leader_fixture *fixture)
{
    fixture->is_woken = true;
    for (int turns = 0; fixture->is_woken; turns++) {
        ck_assert_int_lt(turns, 10000);
        fixture->is_woken = false;
        leader_turn(fixture->leader);
        for (unsigned which = 0; which < READS_COUNT; which++) {
            fixture_answer_read(fixture, which, 0);
            fixture_return_read(fixture, which);
        }
    }
}

void fixture_settle(struct leader_fixture *fixture)
{
    fixture_settle_reads(fixture);
    for (int rounds = 0; !fixture->series.may_propose; rounds++) {
        ck_assert_int_lt(rounds, 10000);
        fixture_end_round(fixture);
        fixture_settle_reads(fixture);
    }
}
