// The state that the files of this folder share.
#pragma once

#include "replication/replica.h"
#include "server/retention/event_writer.h"
#include "server/retention/retention.h"
#include "server/session/letter.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

// A read whose completion goes to a function of this folder.
struct retention_read {
    struct read read;
    void (*done)(struct retention_read *read);
};

// The search for parked copies of erased events (parked_copies.c).
struct parked_copies {
    struct retention_read reading;
    struct event_writer writer;
    struct version_vector checked; // parked events up to here are no copies of erased events
    struct instant due;            // of the next search; INSTANT_NEVER if none is needed
    struct timer timer;
    bool has_new_erasure; // the next search begins at the start of the log
    bool is_running;
    uint64_t searching_serial; // of the store, when the last search from the start began
    uint64_t searched_serial;  // the erasures up to it have no parked copies left
    int error;                 // of the last search
};

struct retention {
    struct service *service;
    const struct replica *replica;
    bool is_over;
    struct list_node removes; // requests under way (remove.c)
    uint32_t removes_count;
    struct parked_copies parked;
};

// --- retention.c ---------------------------------------------------------------------------------

// Submits the next step of the read.
void retention_read_step(struct retention *retention, struct retention_read *read);

// Returns 0 if this node may write removals and policies now, or else the error, with a reason.
enum wire_error retention_check_node(const struct retention *retention, struct reason *why_not);

// Answers the letter with an error, and gives it back to its loop.
void retention_refuse(struct retention *retention, struct letter *letter, enum wire_error error,
                      const char *text);

// Whether every linked member holds the event.
bool retention_is_spread(const struct retention *retention, struct event_id id);

// --- remove.c ------------------------------------------------------------------------------------

void removes_take_request(struct retention *retention, struct letter *letter);
void removes_turn(struct retention *retention);

// --- parked_copies.c -----------------------------------------------------------------------------

void parked_copies_init(struct retention *retention);
void parked_copies_deinit(struct retention *retention);
void parked_copies_note_erasure(struct retention *retention);
void parked_copies_note_parking(struct retention *retention);
void parked_copies_turn(struct retention *retention);
