// The inside of a peer, shared by peer*.c and cluster*.c and nobody else.
#pragma once

#include "proto/base/hmac.h"
#include "proto/base/limits.h"
#include "proto/base/list.h"
#include "replication/replica.h"
#include "server/cluster/peer.h"
#include "server/cluster/peer_parcel.h"
#include "server/cluster/send_window.h"
#include "server/durable/peer_forwards.h"
#include "server/session/service_state.h"

struct cluster;
struct router_link;

enum {
    PEERS_MAX = 64, // connections, those that have not proved themselves too
    PEER_QUEUE_BYTES_MAX = 8 * 1024 * 1024, // messages that wait: a link that is slower ends
    PEER_HANDSHAKE_MS = 5000,
    PEER_HEARD_MS = 200,     // at this pace a message on its way counts as a sign of life
    PEER_FIRST_CLOCK_MS = 1, // a new link may end soon: it gets the clock after the first note
    PEER_DURABLE_MAX = 16,   // actors whose durable counters are told in one turn
    PEER_NAME_BYTES_MAX = 127,
};

enum peer_state {
    PEER_HELLO_DUE, // the other side's hello has not come
    PEER_TLS_DUE,   // nor anything encrypted, and nothing else will do
    PEER_PROOF_DUE, // nor its proof
    PEER_LINKED,
    PEER_ENDED, // nothing more is taken; what is queued is sent
};

// A strand that the other side pulls.
enum pull_state {
    PULL_WAITS, // this node has nothing (more) that it may send
    PULL_READS, // from the disk, until it is level
    PULL_LIVE,  // takes recent blocks as they come
};

struct pull {
    uint16_t actor;
    enum pull_state state;
    bool is_checked;            // the chain at the position is the same on both sides
    bool was_overtaken;         // a removal made its last block stale
    uint64_t position;          // last counter that the other side holds or was sent
    struct hash128 hash;        // of the chunk there, as it said; until it is checked
    struct instant retry_at;    // WAITS: not before; after a read that failed
    struct version_vector told; // the causes that were named with its chunks
};

struct peer_out {
    struct pull *pulls; // sorted by actor
    uint32_t count;
    uint32_t capacity;
    uint32_t live_count;
    uint32_t waits_count;
    uint32_t turn; // whose turn it is to be read
    uint32_t reads_count;
    int64_t credit;
    struct send_window window;
    size_t live_bytes; // sent since a block from the disk last had its turn

    uint64_t ordinal;    // live: everything up to it was looked at
    struct block *block; // live: being looked through
    size_t offset;
    uint64_t gone_serial; // of the port, when `block` was taken

    struct read read; // of the actor in read.strand.position
    bool is_reading;
    bool is_read_stale;       // its actor was pulled anew, or is no longer
    bool is_read_open;        // initialised
    struct block *read_block; // what it brought, to be sent; of the actor in read.strand.position
    bool is_block_final;      // newer removals do not discard `read_block`

    struct version_vector removals; // as last sent in REMOVALS

    // peer_chunk.c
    struct read chunk_read; // for ASK_CHUNK
    bool is_chunk_reading;
    uint64_t chunk_token;

    // cluster_counts.c
    struct read counts_read; // for ASK_COUNTS
    bool is_counting;
    uint64_t counts_token;
};

struct peer_durable {
    uint16_t actor;
    uint64_t counter;
};

struct peer_in {
    int64_t allowance; // what the other side may still send
    uint64_t credit_due;
    struct peer_durable durable[PEER_DURABLE_MAX];
    uint32_t durable_count;
    struct buffer scratch;               // bodies
    struct version_vector removals;      // all that REMOVALS has named on this link
    struct version_vector causes;        // named for the next message; see peer_causes.c
    struct version_vector unheld_causes; // of its requests, which are refused meanwhile
};

struct peer_shown_state {
    bool is_greeted;  // the link's first SHOWN was sent
    bool has_greeted; // and has come
    bool is_asked;
    struct version_vector events; // that the member shows; empty once they are used
    struct version_vector lacking;
};

struct peer_causes_out {
    struct version_vector told; // with requests and slots
    struct version_vector news; // scratch
    struct buffer encoded;      // of the last CAUSES
    bool has_postponed;
    struct peer_item postponed; // the message that must follow that CAUSES
};

struct peer_distance {
    struct instant due; // of the next echo; INSTANT_NEVER: one is under way, or none is needed
    struct instant sent_at;
    uint32_t echoes;
    struct duration quickest;
};

struct peer {
    struct list_node link; // of the cluster's
    struct list_node ready_link;
    struct cluster *cluster;
    void *owner;
    link_id id;
    uint64_t dial;
    bool is_local;
    bool has_tls;   // this side can encrypt the link, and says so
    bool is_up;     // the replica knows it
    bool is_told;   // the replica knows that it is down
    bool is_closed; // the connection is gone; freed once nothing is in flight
    uint32_t in_flight;
    enum peer_state state;
    uint32_t refusal; // enum peer_refusal, given by either side
    char name[PEER_NAME_BYTES_MAX + 1];
    struct timer timer; // of the handshake
    struct instant heard;
    struct instant clock_due; // of the first HEARTBEAT; INSTANT_NEVER: it was sent

    struct list_node parcels;
    size_t parcels_bytes;      // without their slots
    size_t slots_bytes;        // see cluster_send_voting
    struct peer_parcel *taken; // the last that was given out

    struct buffer own_hello; // as they were on the wire
    struct buffer other_hello;
    uint64_t access_events_told; // cluster_access.events_taken at the own hello, or its repeat
    struct peer_parcel *hello;   // the other side's
    uint8_t binding[32];         // of an encrypted link
    bool has_other_secret;       // the dialer has proved that it knows cluster_secret_other_file
    size_t binding_length;       // 0: it is plain

    struct peer_parcel *access_to_tell; // a HEARTBEAT that waits for `access_due`; NULL: none
    struct instant access_due;
    struct peer_parcel *access_heard; // the other side's last HEARTBEAT with access; NULL: none

    // peer_policies.c
    uint64_t policies_told;             // see retention_policies_serial
    struct peer_parcel *policies_heard; // the other side's POLICIES, until they are folded
    uint64_t policies_receipt;          // their serial, until the receipt is sent; or 0

    // peer_health.c
    uint64_t alarms_version_told; // see cluster.health; 0: none were told
    uint64_t pace_told;
    struct instant pace_due; // it is told again then, unless it was and is 0
    bool is_low_on_space;    // the other side, as it has told with its alarms
    bool has_told_alarms;    // the other side has, over this link
    struct buffer alarms;    // of the other side
    uint64_t wall_ms;        // its clock at `wall_at`; 0: it has not told it
    struct instant wall_at;

    uint32_t note_flags; // of the last note that was queued, without NOTE_WHOLE

    struct peer_distance distance;
    uint32_t tags_asked;     // this node's questions without an answer
    uint32_t tags_looked_up; // the other side's questions in the store

    struct peer_in in;
    struct peer_out out;
    struct version_vector shown_with_job; // when the newest forwarded job was first checked
    struct peer_causes_out causes_out;
    struct peer_shown_state shown;
    struct peer_forwards forwards;
    size_t forwarded_bytes; // since chunks last had their turn

    struct router_link *routed; // while the state is PEER_LINKED; else NULL
    bool is_numbered_announced; // the network was woken for its messages, and has taken none since
    size_t numbered_bytes;      // of events sent in NUMBERED since chunks last had their turn
    bool is_member;             // false: not known yet
};

static inline bool peer_knows_tags(const struct peer *peer)
{
    return (peer->hello->message.hello.abilities & PEER_KNOWS_TAGS) != 0;
}

static inline size_t slot_length(const struct peer_message *message)
{
    return message->kind == PEER_VOTING ? message->voting.slot.length : 0;
}

// --- peer.c ------------------------------------------------------------------------------------

// Sends a HEARTBEAT if the link is new and has not had this node's clock yet.
void peer_tell_clock(struct peer *peer);

// Wakes the link if it has held forwarded events back that may leave now; each turn.
void peer_resume_forwards(struct peer *peer);

// Ends all links, because the hellos of this node are out of date.
void peers_end(struct cluster *cluster, const char *text);

// Sends the ends of channels that the durable subscriptions have queued for any link, and ends the
// links that they have asked to close.
void peers_flush_forwards(struct cluster *cluster);

// --- peer_access.c -------------------------------------------------------------------------------

// Repeats what the hello says about access, if that has changed; each turn.
void peer_tell_access(struct peer *peer);

// Takes the other side's clock and alarms, and what it repeats about access. An error ends the
// link.
int peer_take_heartbeat(struct peer *peer, const struct peer_message *message) MUST_CHECK;

// --- peer_health.c -----------------------------------------------------------------------------

// Sends this node's alarms and pace if the other side is a member and lacks the newest; each turn.
void peer_tell_alarms(struct peer *peer);

// Keeps the other side's clock and alarms. An error ends the link.
int peer_take_health(struct peer *peer, const struct peer_heartbeat *heartbeat) MUST_CHECK;

// --- peer_queue.c ------------------------------------------------------------------------------

// Notes wait for the disk after a record, but the other side must learn just then that this node is
// unfit. So this sends changed flags ahead, in a note without entries; each turn.
void peer_tell_flags(struct peer *peer);

// Queues a message. Without memory, or beyond what may wait, the link ends.
void peer_send(struct peer *peer, const struct peer_message *message);

// Ends the link from inside: says why, if `refusal` is not 0.
void peer_end(struct peer *peer, uint32_t refusal, const char *text);
// Returns the reason to log for a refusal that the peer has sent.
struct bytes peer_refusal_text(const struct peer *peer, const struct peer_refuse *refuse);
void peer_landed(struct peer *peer);  // one thing less is in flight; may free the peer
void peer_release(struct peer *peer); // frees it, if nobody needs it any more
void peer_clear_queue(struct peer *peer);

// --- peer_proof.c ------------------------------------------------------------------------------

struct cluster_config;

// Copies the configuration's secrets into the cluster, until they are wiped. ERR_MEMORY.
int cluster_keep_secrets(struct cluster *cluster, const struct cluster_config *config) MUST_CHECK;
void cluster_wipe_secrets(struct cluster *cluster);

// Makes this side's proof, over both hellos and the link's binding. It is empty without a secret.
// ERR_MEMORY.
int peer_make_proof(const struct peer *peer, uint8_t mac[HMAC_LENGTH],
                    struct bytes *proof_out) MUST_CHECK;

// Checks the other side's proof. ERR_DENIED if it is wrong; ERR_MEMORY.
int peer_check_proof(struct peer *peer, struct bytes proof) MUST_CHECK;

// --- peer_in.c ---------------------------------------------------------------------------------

// Validates the chunks of a slot. An error ends the link.
int peer_check_slot(struct peer *peer, const struct peer_voting *voting) MUST_CHECK;
int peer_take_chunks(struct peer *peer, const struct peer_chunks *chunks) MUST_CHECK;
// Merges the encoded vector of a REMOVALS or CAUSES into `to`. An error ends the link.
int peer_take_vector(struct peer *peer, struct bytes encoded, struct version_vector *to) MUST_CHECK;
void peer_return_credit(struct peer *peer); // what has become due in this turn

// --- peer_validate.c ---------------------------------------------------------------------------

struct chunks_traits {
    bool has_holes; // a chunk is thin
    bool has_ttl;
};

// Checks that these are whole chunks of that actor, in order, and that the last one ends a produce
// or the rest of one. Fills first, last, events, and the traits.
int peer_validate_chunks(struct peer *peer, const struct peer_chunks *chunks,
                         struct replica_applied *out, struct chunks_traits *traits,
                         struct reason *reason) MUST_CHECK;

// --- peer_out.c --------------------------------------------------------------------------------

int peer_pull(struct peer *peer, const struct peer_pull *pull) MUST_CHECK;
void peer_unpull(struct peer *peer, uint16_t actor);
void peer_add_credit(struct peer *peer, uint64_t bytes);
void peer_has_news(struct peer *peer); // the log has grown
// Queues REMOVALS in front of the block of this read, if the peer needs it. May end the link.
void peer_send_removals(struct peer *peer, const struct version_vector *removals);
bool peer_next_chunks(struct peer *peer, struct peer_item *item_out);
// Returns up to where the other side had the strand or was sent it, or 0 if it does not pull it.
uint64_t peer_sent_up_to(const struct peer *peer, uint16_t actor);
bool peer_out_is_idle(const struct peer *peer);
// Returns the causes that the strand's pull has had, or NULL if the strand is not pulled any more.
struct version_vector *peer_told_causes(struct peer *peer, uint16_t actor);
void peer_out_stop(struct peer *peer); // gives up what is not sent
void peer_out_deinit(struct peer *peer);

// --- peer_causes.c -----------------------------------------------------------------------------

static inline bool peer_has_causes_by_strand(const struct peer *peer)
{
    return (peer->hello->message.hello.abilities & PEER_CAUSES_BY_STRAND) != 0;
}

// If the item needs a CAUSES first, postpones it and puts that CAUSES in its place. ERR_MEMORY.
int peer_prepend_causes(struct peer *peer, struct peer_item *item) MUST_CHECK;
// At the start, after the replica has got its records. ERR_MEMORY.
int cluster_restore_causes(struct cluster *cluster) MUST_CHECK;
// Before this node changes its actor, and becomes a relay of its former strand. ERR_MEMORY.
int cluster_keep_own_causes(struct cluster *cluster) MUST_CHECK;
// Adds the causes of this node's requests, and the earlier series, to series.causes. ERR_MEMORY.
int cluster_update_series_causes(struct cluster *cluster) MUST_CHECK;
// Keeps the causes of a received message's events, to name them again later. ERR_MEMORY, ERR_LIMIT.
int peer_note_causes(struct peer *peer, const struct peer_message *message) MUST_CHECK;
// A message has been arriving for a while, and may have a missing cause.
void peer_note_slow_message(struct peer *peer);

// Whether a forwarded reply has a job that replica_may_relay refuses. The link must end then.
bool peer_has_impossible_job(struct peer *peer, const struct reply *reply);
void peer_drop_postponed(struct peer *peer);
void peer_causes_deinit(struct peer *peer);

// --- peer_shown.c ------------------------------------------------------------------------------

// Sends SHOWN, if the other side knows it.
void peer_tell_shown(struct peer *peer, bool asks);
// Events have waited for a while: asks the members that have no open question.
void cluster_ask_what_is_shown(struct cluster *cluster);
// ERR_MEMORY, ERR_INVALID (the vectors are malformed).
int peer_take_shown(struct peer *peer, const struct peer_shown *message) MUST_CHECK;
// Each turn: shows the events that the member shows, once all of them are stored.
void peer_show_same(struct peer *peer);
void peer_shown_deinit(struct peer *peer);

// --- peer_chunk.c ------------------------------------------------------------------------------

void peer_ask_chunk(struct peer *peer, const struct peer_ask *ask);

// --- peer_numbered.c ---------------------------------------------------------------------------

// Whether a majority holds these causes of the member's request. It has checked that itself, unless
// it has too few links.
bool peer_has_held_causes(const struct peer *peer, const struct version_vector *causes);

// Takes a NUMBERED or a JUDGED; outcomes as router_link_receive.
int peer_receive_numbered(struct peer *peer, const struct peer_message *message,
                          struct reason *reason) MUST_CHECK;
bool peer_next_numbered(struct peer *peer, struct peer_item *item_out);
