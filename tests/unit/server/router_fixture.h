// One real node with two loops, whose series and leader service the test scripts. The member that
// is played by hand (hand.h) can be its leader or its follower.
#pragma once

#include "server/numbered/leader.h"
#include "tests/unit/server/hand.h"

enum { ROUTED_MAX = 20000, ROUTED_CLIENTS = 3 };

struct routed_answer {
    uint32_t kind; // 0: there is no answer yet
    uint32_t code;
    uint64_t number;
    uint64_t own_head; // the cursor's counter of actor 1
    uint32_t remarks;
    char text[REASON_LENGTH_MAX + 1];
};

struct routed {
    struct series_status series;
    unsigned series_wanted;
    bool is_full; // this node's disk

    struct service *second; // the other loop
    // Client 0 is in the first loop, the others in the second. Client 2 does not pipeline.
    struct session *clients[ROUTED_CLIENTS];
    uint64_t id_last;
    struct routed_answer answers[ROUTED_MAX]; // by id

    struct leader_request *submitted[ROUTED_MAX]; // to this node's leader; NULL once finished
    unsigned submitted_count;
    struct peer_numbered forwarded[ROUTED_MAX]; // as the hand heard them; the views are stale
    unsigned forwarded_count;
    struct peer_judged judged[ROUTED_MAX]; // likewise
    unsigned judged_count;
};
extern struct routed routed;

void routed_setup(void); // without a leader
void routed_teardown(void);
void routed_pass_ms(unsigned ms);

void routed_lead(uint64_t round);   // this node leads, with a ballot of that round
void routed_follow(uint64_t round); // the hand does

// A NUMBERED with one event in "/a" with that much data. Its views are valid until the next call.
struct request routed_request(size_t data_length);
// Gives the request the next id, submits it, and lets the node work. Returns the id.
uint64_t routed_submit(unsigned client, struct request request);
uint64_t routed_produce(unsigned client); // a small NUMBERED
uint64_t routed_produce_plain(unsigned client);
uint64_t routed_barrier(unsigned client);

// This node's leader finishes a request, or the hand does. The verdict's number is index + 1, and
// the head is that counter of actor 1.
void routed_finish(unsigned index, enum wire_error error, uint64_t head);
void routed_judge(unsigned index, enum wire_error error, uint64_t head);

#define assert_unanswered(id) ck_assert_uint_eq(routed.answers[id].kind, 0)
#define assert_answer(id, expected) ck_assert_uint_eq(routed.answers[id].kind, expected)
#define assert_error(id, expected) ck_assert_uint_eq(routed.answers[id].code, expected)
