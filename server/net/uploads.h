// The memory that a loop's connections hold for received bytes, and which large unfinished messages
// (uploads) may go on when it runs out. Internal to server/net.
#pragma once

#include <ev.h>
#include <stdatomic.h>

#include "proto/base/instant.h"
#include "proto/base/list.h"

struct connection;
struct loop;

// Part of a connection.
struct upload {
    struct list_node node;    // in uploads->all while a large message is arriving
    struct list_node waiting; // in one of uploads->waiting while it is not read for lack of memory
    struct instant began;     // moved forward by the time that it has waited
    struct instant waits_since;
    struct instant read_at;   // when bytes last arrived, or its wait ended
    size_t length_before;     // of the message, when the current measurement began
    size_t charged_bytes;     // of uploads->charged_bytes; also for messages that are not large
    bool was_read_throughout; // the current measurement: it did not begin or wait during it
    bool must_not_pause;      // it was in a long queue when a leader paused
};

enum upload_size { UPLOAD_ORDINARY, UPLOAD_HUGE, UPLOAD_SIZES };

// Part of a loop.
struct uploads {
    struct list_node all;
    struct list_node waiting[UPLOAD_SIZES];
    struct connection *leader; // may exceed the budget; NULL: none does
    size_t charged_bytes;
    size_t share_bytes;          // this loop's part of receive_bytes_max
    atomic_size_t counted_bytes; // charged_bytes without the leader's; other loops read it
    struct instant eager_until;  // see choose_leader
    ev_timer timer;              // runs while uploads wait
    unsigned ticks;              // of the timer in the current measurement
    bool has_refused;            // while this leader has kept others waiting
    bool has_waited;             // since the last tick
};

void uploads_init(struct uploads *uploads, size_t share_bytes);

// Whether the budget is used up, so that reads should be small.
bool uploads_are_scarce(const struct loop *loop);

// At the end of a turn: reads again from the waiting connections for which there is memory.
void uploads_resume(struct loop *loop);

void upload_init(struct upload *upload);

// Accounts for the bytes in the connection's inbox. Call it after they have changed.
void upload_charge(struct connection *connection);

// Whether the connection may be read from. If not, it waits until uploads_resume.
bool upload_may_read(struct connection *connection);

// The message was taken, or will not be. Its bytes stay charged until the next upload_charge.
void upload_end(struct connection *connection);
