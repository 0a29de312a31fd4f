#include "tests/unit/replication/series_fixture.h"

#include <check.h>

#include "proto/model/events/chunk.h"

struct series_fixture fixture;

static const struct uuid CLUSTER = {{9}};

static struct uuid node_of(uint16_t actor)
{
    return (struct uuid){{(uint8_t)actor, (uint8_t)(actor >> 8), 1}};
}

static void keep_record(struct bytes value)
{
    buffer_clear(&fixture.record);
    ck_assert_int_eq(buffer_append(&fixture.record, value), 0);
}

static void note_sent(link_id to, const struct peer_message *message)
{
    if (message->kind == PEER_ASK) {
        fixture.ask[to] = message->ask;
    } else if (message->kind == PEER_ANSWER) {
        fixture.answer[to] = message->answer;
    } else if (message->kind == PEER_VOTING) {
        struct peer_voting *kept = &fixture.voting[to][message->voting.step];
        *kept = message->voting;
        fixture.slots_bytes[to] += kept->slot.length;
        fixture.votes_count[to] += kept->step == VOTING_VOTE;
        if (kept->step != VOTING_STATUS) {
            ck_assert_int_eq(proposal_of_bytes(&fixture.slots[to], kept->slot), 0);
            kept->slot = proposal_bytes(&fixture.slots[to]);
        }
    }
}

// Returns whether the action leads to another event, and fills that in.
static bool carry_out(const struct replica_action *action, struct replica_event *next)
{
    const struct bytes key = bytes_of_text(VOTE_RECORD_KEY);
    if (action->kind == REPLICA_SEND) {
        note_sent(action->send.link, &action->send.message);
    } else if (action->kind == REPLICA_VOTE) {
        ck_assert(!fixture.is_writing);
        fixture.is_writing = true;
        fixture.write = action->vote;
    } else if (action->kind == REPLICA_SYSTEM_EVENT) {
        fixture.written = action->member;
    } else if (action->kind == REPLICA_DROP) {
        fixture.dropped = action->drop.link;
    } else if (action->kind == REPLICA_ANSWER) {
        fixture.answered = action->answer.result;
    } else if (action->kind == REPLICA_RECORD && bytes_equal(action->record.key, key)) {
        keep_record(action->record.value);
        *next = (struct replica_event){.kind = REPLICA_SAVED, .saved = {key}};
        return true;
    } else if (action->kind == REPLICA_RECORD) {
        fixture.promise_records += bytes_equal(action->record.key, bytes_of_text("promises"));
    }
    return false;
}

void fixture_step(struct replica_event event)
{
    static struct replica_actions actions;
    for (bool has_event = true; has_event;) {
        event.now = fixture.now;
        event.has_all_news = true;
        ck_assert_int_eq(replica_step(fixture.replica, &event, &actions), 0);
        has_event = false;
        for (uint32_t i = 0; i < actions.count; i++) {
            has_event |= carry_out(&actions.items[i], &event);
        }
    }
}

void fixture_send(uint16_t from, struct peer_message message)
{
    fixture_step((struct replica_event){.kind = REPLICA_MESSAGE, .message = {from, &message}});
}

void fixture_send_voting(uint16_t from, struct peer_voting voting)
{
    voting.series = SERIES;
    fixture_send(from, (struct peer_message){.kind = PEER_VOTING, .voting = voting});
}

void fixture_send_status(uint16_t from, uint64_t incarnation, struct ballot ballot)
{
    fixture_send_voting(from, (struct peer_voting){.step = VOTING_STATUS,
                                                   .flags = VOTING_ABLE,
                                                   .incarnation = incarnation,
                                                   .ballot = ballot});
}

void fixture_run(int64_t ms)
{
    for (int64_t passed = 0; passed < ms; passed += 10) {
        fixture.now = instant_add(fixture.now, duration_ms(10));
        for (uint16_t actor = 2; actor <= 3; actor++) {
            if (!fixture.is_silent[actor]) {
                fixture_send(actor, (struct peer_message){.kind = PEER_HEARTBEAT});
            }
        }
        fixture_step((struct replica_event){.kind = REPLICA_TICK});
    }
}

static void append_chunks(struct bytes chunks)
{
    struct proposal slot = {0};
    ck_assert_int_eq(proposal_of_bytes(&slot, chunks), 0);
    ck_assert_uint_eq(slot.prev, fixture.head.last);
    fixture.head = (struct strand_head){.actor = SERIES, .last = slot.last, .hash = slot.hash};
    if (slot.is_term) {
        struct bytes body =
            bytes_of(chunks.data + CHUNK_HEADER_LENGTH, chunks.length - CHUNK_HEADER_LENGTH);
        struct event event;
        event_next_trusted(&body, &event);
        ck_assert_int_eq(term_event_decode(event.data, &fixture.term), 0);
        fixture.term.id = (struct event_id){.counter = slot.last, .actor = SERIES};
        fixture_step((struct replica_event){.kind = REPLICA_TERM_EVENT, .term = fixture.term});
    }
    fixture_step((struct replica_event){.kind = REPLICA_COMMITTED,
                                        .committed = {&fixture.head, 1, slot.last}});
    proposal_clear(&slot);
}

void fixture_finish_write(int result)
{
    ck_assert(fixture.is_writing);
    if (result == 0 && fixture.write.record.length > 0) {
        keep_record(fixture.write.record);
    }
    if (result == 0 && fixture.write.chunks.length > 0) {
        append_chunks(fixture.write.chunks);
    }
    fixture.is_writing = false;
    fixture_step((struct replica_event){.kind = REPLICA_VOTED, .result = result});
}

void fixture_tell_member(struct member_event event)
{
    event.id = (struct event_id){.counter = event.actor % 10 + 10U * event.kind, .actor = 1};
    event.node = node_of(event.actor);
    event.by = node_of(1);
    fixture_step((struct replica_event){.kind = REPLICA_MEMBER_EVENT, .member = event});
}

static void tell_series(void)
{
    const struct voters voters = {
        {{1, fixture.incarnation}, {2, INCARNATION_2}, {3, INCARNATION_3}}, 3};
    fixture_tell_member(
        (struct member_event){.kind = MEMBER_ADMITTED,
                              .actor = SERIES,
                              .is_series = true,
                              .term = {.voters = voters, .is_unused = fixture.is_unused}});
}

void fixture_link_up(uint16_t actor, uint32_t abilities)
{
    const struct peer_hello hello = {.abilities = abilities,
                                     .cluster = CLUSTER,
                                     .node = node_of(actor),
                                     .actor = actor,
                                     .run_number = 1,
                                     .runs_count = 1};
    fixture_step(
        (struct replica_event){.kind = REPLICA_LINK_UP, .link_up = {.id = actor, .hello = &hello}});
    fixture_send(actor, (struct peer_message){.kind = PEER_NOTE, .note = {.flags = NOTE_WHOLE}});
}

static void start(bool is_restored)
{
    const struct replica_config config = {
        .now = fixture.now,
        .node = node_of(1),
        .cluster = CLUSTER,
        .actor = 1,
        .run = {.number = 1},
        .seed = (uint64_t)fixture.now.ns,
        .heads = &fixture.head,
        .heads_count = fixture.head.last > 0,
        .clock = 100,
        .start_wait = fixture.start_wait,
        .is_restored = is_restored,
    };
    ck_assert_int_eq(replica_new(&config, &fixture.replica), 0);
    fixture_step((struct replica_event){
        .kind = REPLICA_RECORD_FOUND,
        .record = {bytes_of_text(VOTE_RECORD_KEY), buffer_bytes(&fixture.record)}});
    fixture_tell_member((struct member_event){.kind = MEMBER_ADMITTED, .actor = 2});
    fixture_tell_member((struct member_event){.kind = MEMBER_ADMITTED, .actor = 3});
    if (fixture.incarnation != 0) {
        tell_series();
    }
    if (fixture.term.id.counter != 0) {
        fixture_step((struct replica_event){.kind = REPLICA_TERM_EVENT, .term = fixture.term});
    }
    fixture_step((struct replica_event){.kind = REPLICA_START});
    fixture_link_up(2, 0);
    fixture_link_up(3, 0);
    fixture_run(20);
}

void fixture_open_without_series(void)
{
    fixture = (struct series_fixture){.now = {.ns = 1000000000}};
    start(false);
}

static void open_series(bool is_unused)
{
    fixture_open_without_series();
    fixture.is_unused = is_unused;
    const struct peer_ask ask = {.kind = ASK_SERIES, .actor = SERIES, .counter = 3 << 16};
    fixture_send(2, (struct peer_message){.kind = PEER_ASK, .ask = ask});
    ck_assert_int_eq(fixture.answer[2].result, ANSWER_OK);
    fixture.incarnation = fixture.answer[2].counter;
    tell_series();
}

void fixture_open(void)
{
    open_series(false);
}

void fixture_open_unused(void)
{
    open_series(true);
}

void fixture_restart(bool is_restored)
{
    replica_free(fixture.replica);
    fixture.is_writing = false;
    start(is_restored);
}

void fixture_close(void)
{
    replica_free(fixture.replica);
    buffer_deinit(&fixture.record);
    proposal_clear(&fixture.slots[2]);
    proposal_clear(&fixture.slots[3]);
}

struct proposal fixture_slot(const struct proposal *after, uint64_t counter)
{
    struct chunk_header header = {
        .actor = SERIES,
        .count = 1,
        .first = counter,
        .prev = after ? after->last : fixture.head.last,
        .prev_hash = after ? after->hash : fixture.head.hash,
        .timestamp_ms = (uint64_t)fixture.now.ns,
    };
    struct buffer body = {0};
    struct buffer chunk = {0};
    struct proposal slot = {0};
    ck_assert_int_eq(event_append_plain(&body, bytes_of_text("/a"), bytes_of_text("x")), 0);
    ck_assert_int_eq(chunk_append(&chunk, &header, buffer_bytes(&body), NULL), 0);
    ck_assert_int_eq(proposal_of_bytes(&slot, buffer_bytes(&chunk)), 0);
    buffer_deinit(&body);
    buffer_deinit(&chunk);
    return slot;
}

struct peer_voting fixture_grant(uint16_t from, enum voting_step step)
{
    return (struct peer_voting){
        .step = VOTING_VOTE,
        .flags = VOTING_GRANTED,
        .incarnation = from == 2 ? INCARNATION_2 : INCARNATION_3,
        .ballot = fixture.voting[from][step].ballot,
        .serial = fixture.voting[from][step].serial,
    };
}

void fixture_stand(void)
{
    struct peer_voting *prepare = &fixture.voting[2][VOTING_PREPARE];
    *prepare = (struct peer_voting){0};
    fixture_send_status(2, INCARNATION_2, (struct ballot){0});
    fixture_send_status(3, INCARNATION_3, (struct ballot){0});
    for (int i = 0; i < 100 && prepare->ballot.round == 0; i++) {
        fixture_run(10);
    }
    ck_assert_uint_ne(prepare->ballot.round, 0);
}

void fixture_finish_round(void)
{
    struct peer_voting vote = fixture_grant(2, VOTING_ACCEPT);
    if (fixture.is_writing) {
        fixture_finish_write(0);
    }
    fixture_send_voting(2, vote);
}

void fixture_lead(void)
{
    fixture_stand();
    fixture_send_voting(2, fixture_grant(2, VOTING_PREPARE));
    fixture_finish_write(0);
    fixture_finish_round(); // chooses the TERM
    fixture_finish_round(); // appends it
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADING);
}

struct series_status fixture_status(void)
{
    struct series_status status;
    replica_series(fixture.replica, &status);
    return status;
}
