// Stores requests as events and finds their replies, with one connection and one subscription.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/serve/request_head.h"
#include "proto/base/hash_table.h"
#include "proto/base/list.h"

enum call_state { CALL_UNSENT, CALL_SENT, CALL_STORED };

// A request, as a member of the caller's struct. Zero-initialised is unsent.
struct relay_call {
    enum call_state state;
    uint64_t ticket;   // from CALL_SENT on
    struct weir_id id; // CALL_STORED
    struct hash_node node;
};

// Ends a call with either a reply or a refusal. The relay has already forgotten the call.
typedef void relay_on_end(struct relay_call *call, const struct weir_event *reply,
                          const struct refusal *refusal);

struct relay {
    const struct cli *cli;
    const struct gateway_options *options;
    relay_on_end *on_end;
    struct weir *weir;
    bool is_connected;
    int produce_err; // of the last produce, so that an error is logged once
    uint64_t last_ticket;
    struct hash_table sent;   // calls by ticket
    struct hash_table stored; // calls by id
    struct list_node early;   // replies that may belong to sent calls, oldest first
    size_t early_bytes;
};

// Connects, checks the token's rights and subscribes to the replies. Returns 0, or prints the error
// and returns the exit status. Close the relay in either case.
int relay_open(struct relay *relay, const struct cli *cli, const struct gateway_options *options,
               relay_on_end *on_end) MUST_CHECK;
void relay_close(struct relay *relay);

// Produces an unsent request, which is copied. If that fails, the call ends before this returns.
void relay_send(struct relay *relay, struct relay_call *call, const struct request_head *head,
                struct bytes body);

// Ends a call that has not ended yet, with the refusal that tells how far it came.
void relay_give_up(struct relay *relay, struct relay_call *call);

// Receives without waiting, and ends the answered calls. Returns 0 or, if no reply can come any
// more, prints the error and returns the exit status.
int relay_turn(struct relay *relay) MUST_CHECK;
