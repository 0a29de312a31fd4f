// The inside of a struct weir, for the files that make it up.
#pragma once

#include "client/core/core.h"
#include "client/produces.h"
#include "client/requests.h"
#include "client/roster.h"
#include "client/standing.h"
#include "client/watch_state.h"
#include "client/weir.h"
#include "proto/base/list.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/reading/position_resume.h"

struct driver;

enum { WEIR_QUIET = 100 }; // positive outcome of steps: nothing to hand out, go on

// One connection. When it is over it stays among the draining ones until all of it is handed out.
struct connection {
    struct list_node node;
    struct core *core;
    uint64_t credential;         // the number of its token or certificate
    struct instant renewable_at; // before this, its JWT is too fresh to be replaced
    bool has_worked;             // the node has served a request
    bool is_token_replaced;      // it is being left for that reason
};

// A notice about a connection, with its texts.
struct connection_news {
    bool is_due;
    struct weir_connection news;
    char cluster[UUID_TEXT_LENGTH + 1];
    char node[UUID_TEXT_LENGTH + 1];
    struct lineage lineage;
    struct lineage_texts texts; // of `lineage`
    struct reason reason;
};

// The readiness of the connected node, judged by its answers to produces.
enum node_readiness {
    READINESS_UNKNOWN,
    READINESS_AWAITED, // it accepts no events yet, and the client leaves it to send them again
    READINESS_SETTLED, // a produce has its result, so later refusals are results too
};

struct weir {
    struct roster roster;
    char name[NAME_BYTES_MAX + 1];
    struct buffer token; // as a hello has it; empty: none
    uint64_t credential; // grows when the token, or else the certificate, is replaced
    bool is_renewing;    // the last connection ended for a new credential
    bool (*refresh_certificate)(struct driver *driver); // NULL: the client has none
    struct instant token_spread_at;  // from then on, all nodes should know a replaced token
    weir_token_source *token_source; // NULL: the token never changes
    void *token_context;
    uint32_t connect_timeout_ms;
    uint32_t silence_ms;
    int wake_fd;
    enum weir_reconnect reconnect;
    bool continues_on_gone;
    bool only_administers;
    enum cursor_dots dots;   // as the program has set it
    enum dot_rule node_dots; // of the last connected node

    enum weir_want want;
    struct instant now;   // as it was told last
    struct instant until; // of a pause, or of connecting
    struct connection *connection;
    bool is_ready;  // the node has answered hello
    bool was_ready; // some node has, once
    struct instant ready_at;
    bool is_good;                   // events or results came over it
    bool is_refused;                // the node had no room for a subscription
    bool is_redirected;             // the node cannot serve a request yet: see weir_try_next_node
    struct instant redirects_until; // the client connects again until then, in any mode
    enum node_readiness readiness;
    bool is_leaving; // it is closed when what was sent is answered, or at leave_until
    struct instant leave_until;
    uint64_t stream_sent; // bytes taken from this connection's output
    int lost_err;         // why closing is wanted
    struct reason lost_reason;
    enum weir_detail lost_detail;
    enum weir_detail last_detail; // of the last error from a node
    struct list_node draining;    // struct connection, oldest first
    struct uuid cluster;          // zeros: not known yet
    struct uuid node;             // of the connection before; zeros: none
    uint64_t data_bytes_max;

    struct produces produces;
    struct requests requests;
    struct instant requests_paused_until; // see weir_wait_for_node
    struct list_node standings;
    struct list_node sending;  // attachments that have something to send
    struct list_node telling;  // or to hand out
    bool acks_due;             // some of that is due
    struct instant retry_at;   // a refused attachment is asked for again; INSTANT_NEVER: none is
    bool are_attachments_held; // until no produce is in doubt
    struct standing *held;     // whose event was handed out last, to be acknowledged with the next
    struct event_id held_id;   // notice; NULL: none
    uint32_t standings_count;
    uint32_t ends_due; // standings that are over and not told
    uint64_t number_last;

    struct events *walk; // events that are being handed out
    struct standing *walked;
    bool is_run; // an event of `walked` was handed out last, and nothing else has come since
    struct standing *ended; // its end was handed out last

    struct connection_news lost;
    struct connection_news made;
    struct weir_notice notice;
    struct weir_event event;
    struct weir_produced produced;
    struct weir_mark mark;
    struct weir_gone gone;
    struct buffer gone_text; // of `gone`: its cursor
    struct weir_attached attached;
    struct weir_acked acked;

    int err; // it has ended
    struct reason reason;
    struct buffer cursor_text;
    struct buffer accounted; // scratch
    struct buffer after;     // scratch
    struct buffer reads;     // of a notice: what the token may read

    struct driver *driver;   // of the blocking layer
    struct watch *watch;     // NULL: the client never looks for a better node
    struct instant watch_at; // when the watch needs a tick
    void (*driver_free)(struct driver *driver);
};

// Wants the connection closed, because of that.
void weir_drop(struct weir *weir, int err, const char *text);

// Goes on elsewhere once what was sent is answered.
void weir_begin_leaving(struct weir *weir, const char *text);
void weir_check_leaving(struct weir *weir);

// How long a request waits for a node that refuses it with this `enum wire_error`.
int64_t weir_patience_ms(const struct weir *weir, uint32_t code);

// The node cannot serve a request yet, for the reason `text`. Leaves it, unless the request has
// been refused once per address and for `wait_ms`. Whether the request is to be sent again.
bool weir_try_next_node(struct weir *weir, struct refusals *refusals, int64_t wait_ms,
                        struct bytes text);

// Whether the program relies on having all further answers from the connected node.
bool weir_must_stay(const struct weir *weir);

// Like weir_try_next_node, for a client that must stay: pauses its requests, unless this one has
// been refused for `wait_ms`. Whether the request is to be sent again.
bool weir_wait_for_node(struct weir *weir, struct refusals *refusals, int64_t wait_ms);

// Takes what the core has of hello and answers to produces, past all else. Returns whether it
// has taken anything.
bool weir_pump(struct weir *weir);

// The outcome of a call, with its reason kept.
int weir_refused(struct weir *weir, int err, const struct reason *reason);

// Adds the request, or frees it if `err` is not 0. Returns the outcome of the program's call.
int weir_ask(struct weir *weir, int err, struct asked *asked, uint64_t *ticket_out,
             struct reason *reason);

bool weir_is_event_id(struct weir_id id);

// Whether a node is connected, and takes requests.
static inline bool weir_is_serving(const struct weir *weir)
{
    return weir->is_ready && !weir->is_leaving && weir->want == WEIR_WANT_BYTES;
}

// Whether one more subscription or attachment may be: 0, ERR_LIMIT, or why the client has ended.
int weir_may_stand(struct weir *weir);
// Takes it over, and begins it if a node is connected. ERR_MEMORY: it is freed.
int weir_stand(struct weir *weir, struct standing *standing, uint64_t *number_out);

// The node has answered hello / anything else.
void weir_on_ready(struct weir *weir, const struct reply_hello *hello);
void weir_on_answer(struct weir *weir, const struct notice *notice);

// --- Tokens ------------------------------------------------------------------------------------

static inline bool weir_has_jwt(const struct weir *weir)
{
    return weir->token.length > TOKEN_LENGTH;
}

// Makes the text the client's token. ERR_INVALID with a reason, ERR_MEMORY.
int weir_take_token(struct weir *weir, const char *text, struct reason *reason) MUST_CHECK;

// Takes the program's current token for a new connection, if it has a source.
void weir_choose_token(struct weir *weir, struct connection *connection);

// Reads the certificate's files again, if the client has any and they have changed.
void weir_refresh_certificate(struct weir *weir);

// Call this first for each notice of a core. It makes a denial retryable if there is a newer token.
void weir_check_denial(struct weir *weir, struct connection *connection, struct notice *notice);

// Whether the connection ends because of its token; if so, sets the reason of the loss.
enum token_ending { TOKEN_UNINVOLVED, TOKEN_REPLACED, TOKEN_UNKNOWN };
enum token_ending weir_ends_for_token(struct weir *weir);

// --- Attachments -------------------------------------------------------------------------------

// One that is not over; NULL if there is none.
struct standing *weir_find_attachment(const struct weir *weir, uint64_t number);

// The program has come back for the next notice: what it was handed out last is done. ERR_MEMORY.
int weir_ack_held(struct weir *weir) MUST_CHECK;

// All that is to be sent is due; sends what is due; when it is.
void weir_flush_acks(struct weir *weir);
void weir_send_acks(struct weir *weir, struct core *core);
struct instant weir_acks_deadline(const struct weir *weir);

// An answer to an ACK or NACK.
void weir_on_acked(struct weir *weir, const struct notice *notice);

// What a node says of a standing that is an attachment. False: it is none, or that is to be handed
// out as it comes.
bool weir_on_attachment(struct weir *weir, struct standing *standing, const struct notice *notice);

// The connection is over, with what it had in flight.
void weir_lose_attachments(struct weir *weir, const struct core *core);

// Whether an event of it is to be handed out, which then has been.
bool weir_hands_out(struct weir *weir, struct standing *standing, struct event_id id);

// Hands out what nodes have said. WEIR_NOTHING: they have not.
int weir_next_told(struct weir *weir) MUST_CHECK;

// --- Subscriptions -----------------------------------------------------------------------------

// The one of a connection; NULL if there is none.
struct standing *weir_find_served(const struct weir *weir, const struct core *core, uint64_t id);

// It may be over, since no connection serves it.
void weir_note_ends(struct weir *weir, struct standing *standing);

// Asks for the subscriptions that no connection serves, if it can be done now.
void weir_resume(struct weir *weir);

// A draining connection has been handed out.
void weir_drained(struct weir *weir, struct connection *connection);

// Fills in the members of made->news that describe former clusters.
void weir_tell_formers(struct connection_news *made, const struct reply_hello *hello);

// When weir_resume has an attachment to begin.
static inline struct instant weir_attach_deadline(const struct weir *weir)
{
    bool is_released = weir->are_attachments_held && weir->produces.doubts.count == 0;
    return is_released && weir->want == WEIR_WANT_BYTES ? weir->now : weir->retry_at;
}
