// One real replica, actor 1, in a cluster whose actors 2 and 3 are played by the test. Each has the
// link with its own number. The series has all three as its first voters.
#pragma once

#include "replication/replica_state.h"

enum { SERIES = 60001, INCARNATION_2 = 22, INCARNATION_3 = 33 };

struct series_fixture {
    struct replica *replica;
    struct instant now;
    uint64_t incarnation;
    struct duration start_wait;
    bool is_silent[4]; // by actor: it sends no heartbeats
    bool is_unused;    // no client has asked for the series

    // the disk
    struct buffer record;
    struct strand_head head;
    struct term_event term; // the newest in the log; counter 0: none
    bool is_writing;
    struct replica_vote write;
    uint32_t promise_records; // that the replica has begun; only the test makes them durable

    // the last that the replica has sent to each actor
    struct peer_voting voting[4][VOTING_VOTE + 1]; // by step; `slot` points into `slots`
    struct proposal slots[4];
    uint32_t votes_count[4];
    size_t slots_bytes[4]; // of all messages
    struct peer_ask ask[4];
    struct peer_answer answer[4];
    struct member_event written; // the last event of members that it wrote
    link_id dropped;             // the last link that it ended
    int answered;                // the result of the last command
};

extern struct series_fixture fixture;

void fixture_open_without_series(void);
void fixture_open(void);
void fixture_open_unused(void);
void fixture_restart(bool is_restored);
void fixture_close(void);

void fixture_step(struct replica_event event);
void fixture_run(int64_t ms);
void fixture_finish_write(int result);
void fixture_tell_member(struct member_event event);
void fixture_link_up(uint16_t actor, uint32_t abilities); // the first links have no abilities

void fixture_send(uint16_t from, struct peer_message message);
void fixture_send_voting(uint16_t from, struct peer_voting voting);
void fixture_send_status(uint16_t from, uint64_t incarnation, struct ballot ballot);
// Grants the last PREPARE or ACCEPT that this actor got.
struct peer_voting fixture_grant(uint16_t from, enum voting_step step);

// A slot of one event with this counter, after that slot; NULL: after the fixture's head.
struct proposal fixture_slot(const struct proposal *after, uint64_t counter);

void fixture_stand(void);        // runs until the replica sends a PREPARE
void fixture_finish_round(void); // actor 2 and the disk answer
void fixture_lead(void);

struct series_status fixture_status(void);
