// The state that the files of a producer share: producer.c has the connection and the requests, and
// producer_answers.c takes the answers.
#pragma once

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "tests/simulation/clients/producer.h"
#include "tests/simulation/harness/world.h"

enum { OUTSTANDING_MAX = 4 };

// A produce that is not answered.
struct outstanding {
    uint32_t number;
    uint64_t above; // the highest counter that the node must hold first; 0: it need not wait
    struct request_produce request; // without its views
    struct buffer events;
    struct buffer cursor;
    struct instant first_at;
    struct instant sent_at; // of the last attempt
    bool is_sent;           // on this connection
    bool is_in_doubt;       // the next attempt is a repeat
    bool is_duplicated;     // the last attempt
    bool has_many_nodes;    // a repeat names none
};

// How the attempts of a connection are delivered.
enum delivery { DELIVERY_DIRECT, DELIVERY_LATE, DELIVERY_TWICE };

struct producer {
    struct endpoint endpoint;
    struct world *world;
    unsigned index;
    unsigned machine;
    uint32_t life;             // of the machine it is connected to
    const struct token *token; // NULL: it is an administrator there
    struct http_gateway *http; // NULL: it speaks natively
    struct buffer out;
    struct buffer in;
    struct outstanding outstanding[OUTSTANDING_MAX]; // in the order of their numbers
    unsigned outstanding_count;
    bool is_stopped;
    bool is_ready;    // hello is answered
    bool has_replied; // in place of its next produce
    struct happening next;

    // Only a producer with tags has these.
    struct stragglers *stragglers;
    bool is_behind_balancer;
    struct uuid node; // of the connection
    struct last_id last_id;
    uint32_t pipeline; // see struct history_produce
    uint64_t last_attempt;
    struct hash128 idle_lane;
    bool has_idle_lane;
    enum delivery delivery;
    struct happening loss;      // of the connection
    struct happening reconnect; // for repeats
};

// Produces with a tag stay outstanding, unless the producer is stopped.
void producer_disconnect(struct producer *producer);

// Ends the produce with this state in the history.
void producer_finish(struct producer *producer, struct outstanding *outstanding,
                     enum produce_state state);

// The produce may be stored at the connection's node.
void producer_doubt(const struct producer *producer, struct outstanding *outstanding);

// Takes the answer to a produce. May disconnect.
void producer_take_answer(struct producer *producer, const struct reply *reply);
