// The requests of the numbered clients, and the answers that they got. check_numbered.c judges the
// cluster by these and by one final read.
#pragma once

#include "proto/model/requests/reply.h"
#include "tests/simulation/checks/history.h"
#include "tests/simulation/checks/scan.h"
#include "tests/simulation/clients/parts.h"

enum { NO_OPERATION = UINT32_MAX };

enum operation_kind {
    OPERATION_PRODUCE, // or a transaction. A retry is another operation, with other events
    OPERATION_READ,    // a barrier, and then a read of the version at the same node
    OPERATION_PLAIN,   // a plain produce on the same connection
    OPERATION_SCAN,    // a read of several namespaces, perhaps after a barrier
};

// The conditions of a produce. The key or the name of the producer is made from `producer`. A
// transaction expects any version here, and has the name of its first event.
struct intent {
    uint8_t name;
    enum expect_kind expect;
    uint64_t version;
    enum producer_kind producer_kind;
    uint32_t producer;
    uint64_t epoch;
    uint64_t sequence;
};

struct operation {
    enum operation_kind kind;
    struct intent intent; // READ: the name, and perhaps a named producer
    struct parts parts;   // PRODUCE; a produce has one part, which follows from its intent
    struct scan *scan;    // SCAN
    uint32_t produce;     // its number in the history, if it has events
    uint32_t count;       // of events
    bool is_transaction;
    unsigned machine;
    uint32_t previous; // the numbered produce before it on its connection, or NO_OPERATION
    bool is_redis;     // an XADD, which may be stored although an earlier one has failed
    bool is_http;      // a refusal tells only a part of the producer's state
    struct instant sent_at;
    struct instant answered_at;     // INSTANT_NEVER: no answer came
    enum wire_error error;          // 0: none
    struct produce_verdict verdict; // READ: the version, and the state of the producer
    uint32_t failed_part;           // of a conflict
};

// Zero-initialised is empty.
struct operations {
    struct operation *items; // in the order of sending
    uint32_t count;
    uint32_t capacity;
    uint32_t *answered; // indices, in the order of the answers
    uint32_t answered_count;
    uint32_t answered_capacity;
};

// The data of an operation's event has the history's mark, and then the index of the operation.
enum { OPERATION_DATA_LENGTH = EVENT_MARK_LENGTH + 4 };

void operations_deinit(struct operations *operations);
// Takes the parts and the scan, and returns the index. Pointers to other operations become invalid.
uint32_t operations_add(struct operations *operations, const struct operation *operation);
void operations_answer(struct operations *operations, uint32_t index, struct instant now);

static inline bool operation_is_answered(const struct operation *operation)
{
    return operation->answered_at.ns != INSTANT_NEVER.ns;
}

static inline bool operation_has_verdict(const struct operation *operation)
{
    return operation_is_answered(operation) && operation->error == 0;
}

static inline bool operation_is_read(const struct operation *operation)
{
    return operation->kind == OPERATION_READ || operation->kind == OPERATION_SCAN;
}

static inline bool operation_is_linearizable(const struct operation *operation)
{
    return operation->kind == OPERATION_SCAN ? operation->scan->is_linearizable
                                             : operation->kind != OPERATION_PLAIN;
}

// Whether the client was told that nothing was stored, and that the leader did not judge it.
bool operation_was_turned_away(const struct operation *operation);

// Describes the request and its answer, for people.
void operation_describe(const struct operations *operations, uint32_t index, struct reason *out);
