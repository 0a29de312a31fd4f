// The events that one request about access stores, and the functions that check such a request and
// make its events. access_requests.c stores them and answers.
#pragma once

#include "proto/model/access/access_fold.h"
#include "proto/model/access/rights_text.h"
#include "proto/model/requests/request.h"
#include "server/cluster/cluster_state.h"

struct access_change {
    struct list_node link;
    struct cluster *cluster;
    struct call *call;           // NULL: the change is of admin_token_file, or of keys
    enum access_event_kind kind; // of the thing that the request adds, changes or ends
    struct buffer events;
    uint32_t events_count;
    struct append append;
    struct buffer runs;   // struct append_run
    struct event_id last; // of its events, once they are durable; none: they are in the store
    struct timer timer;   // then it is answered, even if members do not know it
    char dropped[RIGHTS_SUMMARY_SIZE]; // the rights that the token or rule loses
    uint32_t rules_ended;              // together with their source
    uint32_t blocks_left;              // by a source that ends
};

// --- access_change.c ---------------------------------------------------------------------------

// Each appends one event. ERR_MEMORY.
int access_change_add(struct access_change *change, const struct access_event *event) MUST_CHECK;
int access_change_add_end(struct access_change *change, const struct uuid *about) MUST_CHECK;
// The grant replaces the event's `rights`. `terms` replaces those of the grant, unless it is NULL.
int access_change_add_grant(struct access_change *change, struct access_event event,
                            struct access_grant grant, const struct login_terms *terms) MUST_CHECK;

// Appends the keys of a source with these terms. ERR_MEMORY.
int access_change_add_keys(struct access_change *change, const struct access_event *source,
                           const struct login_terms *terms, struct bytes keys) MUST_CHECK;

// Stores the events in one append, whose outcome goes to cluster_access_appended.
void access_change_store(struct access_change *change);

// Encodes an event with that grant and those terms, as above. ERR_MEMORY.
int access_event_encode_with(struct access_event event, struct access_grant grant,
                             const struct login_terms *terms, struct buffer *out) MUST_CHECK;

// Returns a random id for a new token, ON, source, rule or block.
struct uuid access_change_draw_id(const struct access_change *change);

// Whether the terms are those of an issuer without fixed keys.
static inline bool login_terms_need_fetch(const struct login_terms *source)
{
    return source->issuer.length > 0 && source->keys.length == 0;
}

// Returns "token", "source" or "rule".
const char *access_kind_noun(enum access_event_kind kind);

// --- token_requests.c --------------------------------------------------------------------------

// Checks the rights, limit and expiry that a token or a rule has after the request. `before` is its
// event, and zero for ADD. Returns false with a reason.
bool grant_check(const struct request_access *request, struct access_event before, uint64_t now_ms,
                 struct reason *reason);

// Sets the expiry of a token or a rule, and returns its parts, as the request changes them. The
// parts that the request does not name stay.
struct access_grant grant_change(const struct request_access *request, struct access_event *event);

// Notes the rights that a CHANGE takes from this token or rule.
void grant_note_dropped(struct access_change *change, const struct access_event *before);

// Adds the events of an ADD or a CHANGE of a token. ERR_MEMORY.
int token_request_add_events(struct access_change *change) MUST_CHECK;

// --- login_requests.c --------------------------------------------------------------------------

// Checks a request about a source, a rule or a block. The caller has checked that the name of a
// source or rule is free or taken, as the request needs it.
enum wire_error login_request_check(const struct access_fold *fold, enum access_event_kind kind,
                                    const struct request_access *request, uint64_t now_ms,
                                    struct reason *reason) MUST_CHECK;

// Whether a checked request about a source needs fetched keys. If so, gives the source's terms
// after the request, which point into the fold and the request.
bool login_request_needs_keys(const struct access_fold *fold, const struct request_access *request,
                              struct login_terms *terms_out);

// Adds the events of a checked request, with the keys that it needs. For REMOVE, these are only the
// ends of a source's rules and keys. ERR_MEMORY.
int login_request_add_events(struct access_change *change, struct bytes fetched_keys) MUST_CHECK;
