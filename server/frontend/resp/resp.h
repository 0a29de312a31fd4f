// The Redis protocol over one connection (docs/redis.md). This header is the interface between the
// connection and the files that implement commands.
//
// Each received command becomes a call. Calls are answered in order. A call starts when all earlier
// calls have finished, unless it and they have the same pipeline class.
#pragma once

#include "proto/base/instant.h"
#include "proto/base/list.h"
#include "server/frontend/frontend.h"
#include "server/frontend/resp/reply.h"
#include "server/frontend/resp/settings.h"
#include "server/session/service.h"

// Clients choose their features by this version.
#define RESP_REDIS_VERSION "7.0.0"

struct resp_call;

// Results of a command's functions. A negative error is answered as an error of that call.
enum {
    RESP_DONE = 0,                  // call->reply holds the whole answer
    RESP_AGAIN = SESSION_SATURATED, // call `run` again when the session has room
    RESP_WAITING = 2,               // for the replies to its requests, or for its deadline
    RESP_CLOSE = 3,                 // send call->reply, which may be empty, and end the connection
};

enum resp_pipeline {
    RESP_ALONE,   // starts after all earlier calls, and holds back all later ones
    RESP_APPENDS, // submits one numbered request, and the session keeps these in order
    RESP_CONTROL, // as ALONE, but MULTI does not collect it: EXEC, DISCARD, MULTI, QUIT, RESET
    RESP_ACKS,    // its order among its neighbours of this class does not matter
    RESP_READS,   // has a short reply and no state; it runs again if it may have overtaken another
};

// The right that a command needs. The session checks it, and a test compares the two.
enum resp_right {
    RESP_RIGHT_NONE,  // allowed before AUTH
    RESP_RIGHT_TOKEN, // any accepted token
    RESP_RIGHT_CONSUME,
    RESP_RIGHT_PRODUCE,
    RESP_RIGHT_TRIM,
};

struct resp_handler {
    // Answers at once, or submits requests with resp_submit.
    int (*run)(struct resp_call *call);

    // Receives an item of the request that was submitted with `tag`. The connection releases the
    // item's block afterwards; take a reference to keep it. May be NULL if `run` submits nothing.
    int (*take)(struct resp_call *call, uint32_t tag, const struct session_item *item);

    // Called once when call->deadline is reached. May be NULL if no deadline is set.
    int (*expire)(struct resp_call *call);

    // Frees the state's memory and stops open subscriptions, when the call has finished or the
    // client has left. Not called if `run` never was. May be NULL.
    void (*end)(struct resp_call *call);

    // Whether this call, which is not checked yet, must run as RESP_ALONE. May be NULL.
    bool (*runs_alone)(const struct resp_call *call);

    bool checks_existence; // the answer says whether a key or a group exists: see cluster_wait.c
    bool is_atomic;    // EXEC stores such commands together, so MULTI takes no others beside them
    bool keeps_budget; // the handler checks the budget itself, because OOM would lose entries
    size_t state_size; // of call->state
};

// A row of the table in commands.c.
struct resp_command {
    const char *name; // in lower case
    int arity;        // as in Redis: the number of words with the name; negative: at least so many
    enum resp_right right;
    enum resp_pipeline pipeline;
    const struct resp_handler *handler; // NULL: refused
    const char *refusal;                // the reason and the remedy
};

enum resp_stage { // cluster_wait.c
    RESP_STAGE_BARRIER,
    RESP_STAGE_CATCHING_UP,
    RESP_STAGE_HANDLER,
    RESP_STAGE_SPREADING,
};

struct resp_call {
    struct resp *resp;
    const struct resp_command *command;
    const struct bytes *args; // args[0] is the name; valid as long as the call
    uint32_t args_count;
    struct resp_reply reply;
    struct instant deadline; // INSTANT_NEVER at first; counts once all earlier calls are answered
    void *state;             // the handler's; zeroed at first
    bool may_block;          // false inside EXEC
    bool is_blocked; // set by the handler: it waits for new entries, so closing loses nothing
    bool has_changed_group; // set by the handler: the reply waits for the linked members
    bool has_missed_group;  // set by the handler with NOGROUP: it may run again, with a new state

    // The connection's.
    struct list_node link;
    uint32_t serial;
    size_t charged_bytes;
    uint64_t log_version; // when a read began before earlier calls were answered; otherwise 0
    enum resp_stage stage;
    bool has_passed_barrier; // one that began after the command had arrived
    bool is_repeated;        // after has_missed_group
    bool has_started;
    bool has_submitted_write; // so the session records its refusal
    bool is_queued;           // `run` is due
    bool is_finished;
    bool closes;
};

// Receives the items of subscriptions that outlive their call: MeiliES's SUBSCRIBE.
struct resp_listener {
    // Writes messages for the client into `out`. Returns 0, RESP_CLOSE or a negative error.
    int (*take)(struct resp_listener *listener, uint32_t tag, const struct session_item *item,
                struct resp_reply *out);
    void (*free)(struct resp_listener *listener);
};

struct resp {
    struct frontend frontend;
    struct frontend_config config;
    const struct resp_settings *settings; // never NULL
    struct session *session;
    struct instant now;

    uint64_t client_id;
    unsigned protocol;              // 2 or 3
    bool is_beyond_rule_limit;      // its certificate's rule had no place, and no AUTH has followed
    bool has_token;                 // AUTH was accepted, or the client has a certificate
    bool is_redis_library;          // it has sent HELLO or CLIENT, so its SUBSCRIBE means pub/sub
    bool has_other_database;        // its last SELECT named a database other than 0
    struct buffer name;             // of CLIENT SETNAME
    struct resp_listener *listener; // owned; may be NULL

    // After MULTI, calls are collected here instead of being started (transaction.c).
    bool is_in_multi;
    bool has_multi_failed; // a command was refused while queueing
    struct list_node multi_calls;
    size_t multi_bytes;

    // calls.c
    struct list_node calls;      // not answered yet, in order
    struct resp_call *next_call; // the first that has not started, or NULL
    size_t calls_bytes;          // their memory, without replies
    uint32_t running_count;      // started and not finished
    uint32_t queued_count;       // of those: their `run` is due
    enum resp_pipeline running_class;
    uint32_t serial;
    uint32_t barrier_serial;   // of the newest call when the last barrier began
    struct resp_reply answers; // of finished calls, not yet handed to the network
    size_t sending_bytes;      // of the answers that the network has now
    size_t budget_bytes;       // charged to the node's budget
    bool is_closing;           // a call ends the connection, so no later one starts
    bool is_over;              // `answers` has the last bytes
};

// --- call.c ------------------------------------------------------------------------------------

enum { RESP_TAG_MAX = 0xffffff }; // cluster_wait.c uses the two highest tags

// Submits a request, whose id it sets. Items come to the handler's `take` with `tag`, which must be
// unique among the call's open requests. CREDIT and STOP name their subscription by its tag. Items
// that arrive after the call has finished are dropped. Returns RESP_WAITING, RESP_AGAIN if the
// request was not taken, or a negative error.
int resp_submit(struct resp_call *call, uint32_t tag, struct request *request) MUST_CHECK;

// The same for a request whose items go to resp->listener.
int resp_submit_for_listener(struct resp *resp, uint32_t tag, struct request *request) MUST_CHECK;

// Drops resp->next_call, which must follow `call` directly. `call` then owes the replies to both,
// or must close the connection.
void resp_absorb_next(struct resp_call *call);

// Moves resp->multi_calls behind `call`, where they run in order, without blocking.
void resp_run_multi_calls(struct resp_call *call);

// Frees resp->multi_calls.
void resp_drop_multi_calls(struct resp *resp);

// --- gate.c ------------------------------------------------------------------------------------

// Returns true if the node refuses the whole connection, with the error's text in `error_out`.
bool resp_gate_refuses(const struct resp *resp, struct reason *error_out);

// Answers a call that this client may not make: RESP_DONE or RESP_CLOSE. Else RESP_WAITING.
int resp_gate(struct resp_call *call);

// Replaces the session by one with this token, or without a token if it is empty. Drops the
// listener. If the node does not accept the token, the old session stays, and it returns
// ERR_DENIED, or ERR_BUSY for a token at its limit of connections, with the client's error.
// ERR_MEMORY.
int resp_use_token(struct resp *resp, struct bytes token, struct reason *error_out) MUST_CHECK;

// Frees resp->listener, if there is one.
void resp_drop_listener(struct resp *resp);

// --- commands.c --------------------------------------------------------------------------------

// Finds a command, ignoring case. Returns NULL if the name is unknown.
const struct resp_command *resp_command_find(struct bytes name);

// --- errors.c ----------------------------------------------------------------------------------

// Replaces the call's reply by an error that begins with its prefix, such as "ERR no such key".
// Line breaks become blanks. Returns RESP_DONE.
int resp_fail(struct resp_call *call, const char *format, ...) PRINTF_LIKE(2, 3);

// The same for a REPLY_ERROR of the service: NOPERM, TRYAGAIN, OOM or ERR, with the service's text.
// A denial is NOAUTH if the session's token is no longer valid.
int resp_fail_with(struct resp_call *call, const struct reply *error);

// Answers NOAUTH, or LOADING if the node does not know its tokens yet. The session must be denied.
int resp_fail_denied(struct resp_call *call);

// Records the error in the call's reply as the refusal of a produce. Does nothing for other
// replies.
void resp_record_refusal(const struct resp_call *call);

// "ERR syntax error", and "ERR value is not an integer or out of range".
int resp_fail_syntax(struct resp_call *call);
int resp_fail_integer(struct resp_call *call);

// "ERR wrong number of arguments for 'NAME' command"; the name of a subcommand is "xgroup|create".
int resp_fail_arity(struct resp_call *call, const char *name);
