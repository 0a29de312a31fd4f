// The service: the one interface for requests and subscriptions; every front end is a translation
// of it. One service per loop, owned by that loop's thread; no locks. A session is one client's.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/instant.h"
#include "proto/model/events/block.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"

// What clients are told from several places.
#define TEXT_NODE_STOPPING "this node is stopping: use another one"
#define TEXT_NO_MEMORY "the node is out of memory: try again"
#define TEXT_CURSOR_INVALID "the start or end is not a valid cursor"
#define TEXT_AFTER_INVALID "`after` is not a valid cursor"
#define TEXT_AFTER_LATE "timed out: this node has not caught up with the `after` cursor yet"
#define TEXT_SUBSCRIPTION_EXISTS                                                                   \
    "the subscription already exists: it keeps the start and options it was created with"

enum protocol {
    PROTOCOL_NATIVE,
    PROTOCOL_HTTP,
    PROTOCOL_PEER,
    PROTOCOL_RESP,
    PROTOCOL_MQTT, // its sessions may use the folders of retained copies and of records
    PROTOCOLS_COUNT,
};

struct number_page;
struct node_env;
struct service;
struct uuid;
struct session;
struct store;
struct identity;
struct token_place;

// What all services of a node share; written before the loops start, then only the counters.
struct node;

struct node_config {
    const struct identity *identity; // copied
    struct store *store;             // outlives the node
    uint64_t data_bytes_max;         // per event
    uint64_t append_bytes_max;       // of each of node->append_bytes; 0: no limit
    size_t reader_bytes_max;         // sizes all budgets of subscriptions; 0: the default
    bool compress;                   // bodies, with LZ4
    bool has_one_replica;            // by default, produces wait for no second copy
    uint32_t after_timeout_ms;       // default of `after` and of waiting for a parent
    uint32_t cluster_timeout_ms;     // 0: the default
    uint32_t follower_timeout_ms;    // 0: the default
    uint64_t seed;                   // for keyed hashes
    struct instant started;
    uint64_t connections_max;         // of clients, for the alarm; 0: no limit
    uint32_t services_max;            // loops
    uint64_t (*resident_bytes)(void); // of the process, for the status; may be NULL
};

int node_new(const struct node_config *config, struct node **node_out) MUST_CHECK;
void node_free(struct node *node); // after its services

// server/turn.h runs a service and frees it.
int service_new(struct node *node, const struct node_env *env,
                struct service **service_out) MUST_CHECK;

// Whether clients may do everything without a token.
bool service_is_open(const struct service *service);

// The time, for those who are not told.
struct instant service_now(const struct service *service);
uint64_t service_wall_ms(const struct service *service); // the wall clock, UTC

// Whether this node's log has an event of the actor.
bool service_knows_actor(const struct service *service, uint16_t actor);

// Whether nothing is in flight in the store any more.
bool service_is_idle(const struct service *service);

// Set once the store cannot commit any more: the process must end with `fatal_out`'s text.
bool service_is_fatal(const struct service *service, struct reason *fatal_out);

// Fills the bytes with numbers that nobody can guess. Returns false if the node has no such source.
bool service_random(struct service *service, uint8_t *out, size_t length);

// Fills REPLY_HELLO but for id, cursor, version and features.
void service_describe(struct service *service, struct reply *hello_out);
// Returns false if the node has no cluster yet, or no events, so that it may join another cluster.
bool service_lasting_cluster(struct service *service, struct uuid *cluster_out);

// The rule for the patterns of a new reader or subscription.
enum dot_rule service_dots(const struct service *service);

const struct uuid *service_node(const struct service *service);

bool service_has_other_members(const struct service *service);

// Whether other members may have acknowledged numbered events, and a barrier can find that out,
// because this node reaches a majority of the voters.
bool service_can_ask_majority(const struct service *service);

// --- Sessions ----------------------------------------------------------------------------------

int session_open(struct service *service, void *owner, struct session **session_out) MUST_CHECK;
void session_close(struct session *session);

// Whether it has something to take, but nothing that does not wait (see service_take_ready).
bool session_is_patient(const struct session *session);

// Who the client is, for people; kept, cut.
void session_set_client(struct session *session, const char *text);

// The protocol under which metrics count the session's events. The default is PROTOCOL_NATIVE.
void session_set_protocol(struct session *session, enum protocol protocol);

// The client's token, which decides what it may do; empty: none. Once, at hello. ERR_MEMORY.
int session_set_token(struct session *session, struct bytes token) MUST_CHECK;

// The same for the text of a JWT, or else the certificates of frontend_config, on a session without
// a token. Call session_check_expiry after it, and before each request of HTTP. ERR_MEMORY.
int session_set_login(struct session *session, struct bytes jwt,
                      struct bytes certificates) MUST_CHECK;

// The subjects of the authorities whose certificates are logins, in DER and back to back. They are
// valid until the service adopts another access. Empty: no authority is trusted.
struct bytes service_authority_names(const struct service *service);

// The same for the bytes of a derived token, on a session without a token. Call
// session_check_expiry before each request. ERR_INVALID: they are not a derived token. ERR_MEMORY.
int session_set_derived_token(struct session *session, struct bytes token) MUST_CHECK;

// Counts the client's connection for its token, also after changes of access. The place must
// outlive session_close. Returns false, with the text for the client, if the token has its maximum
// of connections: the front end then refuses the client, and closes the connection.
bool session_take_place(struct session *session, struct token_place *place, struct reason *why_out);

// Returns the bytes of the client's derived token; empty: it has none.
struct bytes session_derived_token(const struct session *session);

// Replaces the text of the TIMEOUT for an `after` that was not reached, because that parameter has
// another name in the client's protocol. The text must be static. Call it before any request.
void session_set_late_text(struct session *session, const char *text);

// The client is on this machine, and may ask for the node's own socket.
void session_set_local(struct session *session);

// The client's produces are independent: it sends each after the answer to the one before, so a
// refusal does not extend to the next.
void session_set_unpipelined(struct session *session);

// For Redis clients. From now on, a numbered produce that fails on its way to the leader or back
// does not stop the later ones, which keep their order. A produce whose verdict is known gets it
// after the timeout, even if this node lacks its events.
void session_set_failing_alone(struct session *session);

// Whether this node lacks the events of a numbered produce that it has answered in this session. A
// barrier ends that state.
bool session_lacks_own_writes(const struct session *session);

// Makes the session's next read wait for the client's last write, which may have gone to another
// node. Returns SESSION_SATURATED while that wait lasts, or else 0.
int session_await_last_id(struct session *session, const struct last_id *last_id,
                          struct instant now) MUST_CHECK;

// The client goes on in a new session, whose reads must see the writes of the `earlier` session.
void session_inherit_writes(struct session *session, const struct session *earlier);

enum awaited {
    AWAITED_NOTHING,
    MEMBERS_HOLD_OURS, // the linked members hold the events that this node has written
    WE_HOLD_THEIRS,    // this node holds the events that the linked members have announced
    WE_SHOW_THEIRS,    // and its clients can read them, because it has their causes too
};

// Waits for that state, for two seconds at most, and not for a node that is known to be sick. The
// reply is an empty REPLY_SUBSCRIPTIONS, also after the timeout, or an error. ERR_MEMORY.
int session_await_members(struct session *session, uint64_t id, enum awaited awaited) MUST_CHECK;

// Whether the session refuses all further numbered produces, because an earlier one has failed.
bool session_refuses_numbered(const struct session *session);

// The client came through the node's own socket, and may do everything.
void session_set_administrator(struct session *session);

// Why the client may do nothing at all, as it is; NULL: something.
struct denial {
    enum wire_error code;
    const char *text;
    enum error_detail detail;
};
const struct denial *session_denial(const struct session *session);

// Returns the detail for an error with this code, if the session's denial explains the error.
enum error_detail session_denial_detail(const struct session *session, enum wire_error code);

// Whether the client may read metrics and the whole status.
bool session_may_monitor(const struct session *session);

// Whether the client's token may stand in a URL.
bool session_has_url_token(const struct session *session);

// What the node has, for the client; one that may do nothing does not learn it. Empty: no memory.
// Valid until the next item.
struct bytes session_cursor(struct session *session);

// What the client said in hello: decides how events are delivered to it.
void session_set_features(struct session *session, uint32_t features);

// Says that the owner drops notices, so its subscriptions neither wait for removals nor check
// numbers.
void session_ignore_gaps(struct session *session);

// Says that the owner confirms no start to its client, so its tails from the end skip all events
// that members have reported, even if the node still lacks them.
void session_skip_backlog(struct session *session);

// Submits a request; what must be kept is copied. Everything that is wrong with a request is
// answered by a reply (REPLY_ERROR), also ERR_MEMORY. HELLO is the front end's own, not for here.
// Positive outcome SESSION_SATURATED: not taken; submit again when the session is ready.
enum { SESSION_SATURATED = 1 };
int session_submit(struct session *session, const struct request *request,
                   struct instant now) MUST_CHECK;

enum { SESSION_TAKES_MAX = 64 }; // open at once

// Ends the session's open TAKEs. Each still gets one answer: an error, or its events if they were
// already on their way.
void session_cancel_takes(struct session *session);

// The session's open TAKEs wait no longer: each is answered with the events that are ready now. For
// a client that may be gone, because it would hold later events until their leases end.
void session_hurry_takes(struct session *session);

// Answers a request that the front end itself refuses, in order with the other replies; outcomes as
// session_submit.
int session_refuse(struct session *session, uint64_t id, enum wire_error code,
                   const char *text) MUST_CHECK;

// One thing to send. `head` is a reply whose views stay valid until the next session_take;
// `block` (with a reference for the taker), offset and length are the events of EVENTS, CHUNKS
// and SLICES, to be sent behind reply_encode_head(&head, length); block NULL: none.
struct session_item {
    struct reply head;
    struct block *block;
    size_t offset;
    size_t length;
    uint64_t *end_out; // gets where the item ends, in bytes of the whole output; NULL: need not
    const struct number_page *page; // of the EVENTS that answer a PAGE; otherwise NULL
    bool ends_slot;     // SLICES: no transaction goes on in a later item; false: unknown
    bool is_plain_only; // a WIRE_REFUSED to NUMBERED: the namespace has only plain events
};

// The next item; false: nothing now. The front end bounds the memory of a client that does not
// read: it takes no further item while a large one waits to be sent.
bool session_take(struct session *session, struct session_item *item_out);

// Frees the last taken item, whose views become invalid. The next session_take does that too.
void session_release_taken(struct session *session);

// Counts the events of a taken item for metrics.
void session_count_sent(const struct session *session, const struct session_item *item);

// So many bytes of the whole output have gone out, and more are to: consumers whose last events are
// not all among them are not silent.
void session_sending(struct session *session, uint64_t sent);

// Nothing submitted is unanswered and no subscription is open; consumers of durable subscriptions
// may be.
bool session_is_idle(const struct session *session);

// Whether a saturated session is held up by produces that wait for a cursor, a parent or replicas.
// That can last as long as their clients' timeouts.
bool session_waits_for_cluster(const struct session *session);

// --- Counters for status -----------------------------------------------------------------------
// Net counts the connections and bytes of its loop here; only the loop's thread writes.
void service_count_connection(struct service *service, enum protocol protocol, int change);
void service_count_received(struct service *service, enum protocol protocol, size_t bytes);
void service_count_sent(struct service *service, enum protocol protocol, size_t bytes);
