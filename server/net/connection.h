// One connection: a socket, a front end, and the bytes between them. Internal to server/net.
#pragma once

#include <ev.h>

#include "proto/base/instant.h"
#include "proto/base/list.h"
#include "server/net/inbox.h"
#include "server/net/net.h"
#include "server/net/silent.h"
#include "server/net/tls.h"
#include "server/net/uploads.h"

struct frontend;
struct loop;

enum {
    PEER_NAME_MAX = 127,
    RECEIVE_BYTES = 256 * 1024,         // one piece, where there is that much
    RECEIVE_BYTES_SCARCE = 4 * 1024,    // when unfinished frames have used up their memory
    RECEIVE_BYTES_GREETING = 16 * 1024, // before it is known what a connection speaks
    TURN_BYTES = 1024 * 1024,           // received or sent per connection before others follow
    SEND_PIECES = 64,
    PEER_CONNECTIONS_MAX = 64, // peers that came in or were dialled
    PEERS_COME_IN_MAX = 32,    // of those: strangers that only greet must not keep out dials
};

// Which limit a connection counts against, until it becomes a peer.
enum connection_place {
    PLACE_CLIENT, // connections_max
    PLACE_OWNER,  // beyond it: root and the node's own user, through a Unix socket
    PLACE_SPARE,  // beyond it, for a moment: a peer may stay, a probe is answered, others are told
    // Any loop may move a connection from a spare place to one of these.
    PLACE_ADMIN,   // only RESERVED_FOR_ADMIN
    PLACE_MONITOR, // RESERVED_FOR_MONITOR, and administrators when their own places are taken
    PLACE_SCRAPE,  // RESERVED_FOR_SCRAPE
    PLACES,
};

enum connection_state {
    CONNECTION_GREETING,  // in the first loop, until its first bytes say what it speaks
    CONNECTION_SECURING,  // in another loop, until TLS is set up and says what it speaks
    CONNECTION_OPEN,      //
    CONNECTION_ENDING,    // reads no more; sends what there is
    CONNECTION_LINGERING, // all is sent and said so; waits for the peer to close, or some time
    CONNECTION_DEAD,      // freed at the end of the turn
};

struct connection {
    struct list_node node; // in loop->connections, or on the way to another loop
    struct list_node work; // in loop->flush, ->later or ->dead
    struct loop *loop;
    const struct frontend_ops *ops; // NULL while greeting
    struct frontend *frontend;      // NULL while greeting
    struct tls *tls;                // NULL: plain text
    struct buffer certificates;     // the client's, for frontend_config
    uint64_t dial;                  // of a peer that this node has dialled; else 0
    ev_io readable;
    ev_io writable;
    ev_timer timer;
    struct instant armed;       // when timer fires; may be earlier than what is due
    struct instant look_at;     // whether the other machine is there
    struct instant end_by;      // GREETING, SECURING, ENDING, LINGERING: dies then
    struct instant spare_since; // PLACE_SPARE, PLACE_SCRAPE: when it was accepted
    struct inbox inbox;
    struct upload upload;
    struct silent_entry silent;
    int fd;
    enum connection_state state;
    enum connection_place place;
    enum net_accepts accepts; // its listener
    bool is_greeting;         // in the greeter's set
    bool is_saturated;        // the front end takes nothing until its session is ready
    bool is_refused;          // the front end gave up: what is unanswered stays so
    bool has_ended;           // the peer sends no more
    bool gives_way;           // it was closed because a new client wants its place
    bool is_counted;          // in loop->connections_count
    bool is_peer;             // counts in net->peers_count, not in net->places_taken
    char peer_name[PEER_NAME_MAX + 1];
};

// Takes fd over, in the first loop. NULL: no memory, fd is closed.
struct connection *connection_new(struct loop *loop, int fd, const char *peer_name,
                                  enum net_accepts accepts, enum connection_place place);

// A peer that this node has dialled: is open at once, or dead and the dial reported as failed.
// NULL: as above, and nothing is reported.
struct connection *connection_new_dialed(struct loop *loop, int fd, const char *peer_name,
                                         uint64_t dial);

// The connection waits for its first bytes without a deadline, unless its place is a reserved one.
void connection_begin_silence(struct connection *connection);
// Its first bytes have come, so it has a deadline again. Does nothing if it was not silent.
void connection_end_silence(struct connection *connection);
// Closes the loop's oldest silent connection, if it has one that is old enough. Clears
// is_place_wanted when the place is free, or at once.
void connection_close_silent(struct loop *loop);

// From now on it is a peer. false: there are too many.
bool connection_become_peer(struct connection *connection);

// Gives it to `loop`, whose thread calls this: opens its front end and feeds what was received,
// `fresh` behind what the inbox holds.
void connection_attach(struct connection *connection, struct loop *loop, struct bytes fresh);

// Takes it out of the loop it is in, for another thread.
void connection_detach(struct connection *connection);

// The session has something to send, or is not saturated any more.
void connection_on_ready(struct connection *connection);
void connection_on_readable(struct connection *connection);
void connection_on_writable(struct connection *connection);
void connection_on_timer(struct connection *connection);

// Sees to it that connection_flush is called at the end of the turn.
void connection_touch(struct connection *connection);

// Sends what there is, within bounds, and then what follows from the state: ends what is done,
// sets the timer. Returns whether it sent any bytes.
bool connection_flush(struct connection *connection);

// Feeds what is lying in the inbox, and `fresh` behind it.
void connection_feed(struct connection *connection, struct bytes fresh);

// What the connection speaks, by its first bytes: those in the inbox, and `fresh` behind them.
const struct frontend_ops *connection_choose(const struct connection *connection,
                                             struct bytes fresh);

// connection_tls.c. Whether the first byte, which stays in the socket, is that of TLS.
bool connection_begins_tls(const struct connection *connection);
// Gives it to a loop of clients, which calls connection_secure.
void connection_give_tls(struct connection *connection);
void connection_secure(struct connection *connection, struct loop *loop);
void connection_shake_hands(struct connection *connection); // is readable
// Sends what TLS has kept. false: the socket is full, or the connection dead.
bool connection_unblock(struct connection *connection);
void connection_log_tls(const struct connection *connection); // why it has failed, if it has
// Links begin in plain text. Goes over to TLS if that is what both sides have said.
void connection_upgrade(struct connection *connection);
// After a read: tells the front end that TLS is set up, or that it will not be.
void connection_tell_upgraded(struct connection *connection, bool has_ended);
// What a client is told instead of a welcome; NULL: it is welcome.
const char *connection_refusal(const struct connection *connection);

// No more requests; ends when everything is sent, or after a while. `is_refused`: as above.
void connection_end(struct connection *connection, bool is_refused);
// Sends no more, and waits for the peer to close, or some time.
void connection_linger(struct connection *connection);
// A lingering connection has received bytes. During a stop, an HTTP client gets more time then.
void connection_note_discarded(struct connection *connection);
// At once.
void connection_kill(struct connection *connection);
// Only the end of a turn calls this, and net_free.
void connection_free(struct connection *connection);
