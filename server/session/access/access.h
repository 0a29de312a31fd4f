// Who may do what, as of some moment: whether a token is needed, and what each token may do. It
// never changes, so loops share it by reference (counted, thread-safe); when something changes, the
// first loop publishes another one, and each loop looks up its sessions' tokens anew.
#pragma once

#include "proto/model/access/access_fold.h"
#include "proto/model/access/rights.h"
#include "proto/model/events/event.h"
#include "proto/model/requests/request.h"

struct access_token;
struct node;
struct service;
struct session;
struct token_table;
struct trust_table;

// What the events of access amount to at that time counts in the node from now on: wakes every
// loop, whose sessions have it from their next turn on. `is_on`: who gives no token may do nothing.
// `is_closed`: nobody may do anything, but who comes through the node's own socket: the node does
// not know yet who may do what. Lowers *until_ms to when a token expires. The first loop's thread,
// or before the loops run. Until the first call access is off. ERR_MEMORY: nothing has changed.
// It consumes the fold's list of changes, so a fold can serve only one node.
int node_set_access(struct node *node, struct access_fold *fold, bool is_on, bool is_closed,
                    uint64_t now_ms, uint64_t *until_ms) MUST_CHECK;

// Returns the rights of the session's client, or NULL if the client is not restricted. They are
// valid until the service adopts another access.
const struct rights *session_rights(const struct session *session);

// The name of the session's token or login, which must be valid. It lives as long as the rights.
struct bytes session_token_name(const struct session *session);

// Returns the session's token, the maker of its derived token, or the first rule of its login.
// NULL: it has no valid token.
const struct access_token *session_valid_token(const struct session *session);

// Sets the client's address, for the log. It is copied, and may be cut.
void session_set_address(struct session *session, const char *address);

// Denies the session everything whenever access is off, whatever its token.
void session_require_access_on(struct session *session);

// --- For the service ---------------------------------------------------------------------------

struct access;
void access_unref(struct access *access);           // NULL is fine
bool access_is_closed(const struct access *access); // see node_set_access; NULL: it is not
const struct token_table *access_tokens(const struct access *access);
const struct trust_table *access_trust(const struct access *access);

// Returns the time until the session's derived token or login expires; 0: it has expired.
uint64_t session_left_ms(const struct session *session);

// The service has the node's access from now on. Returns the one before, to be unreferenced once
// its sessions have been looked up; may be NULL.
struct access *service_take_access(struct service *service) MUST_CHECK;

// Finds out anew what the session may do. Whether that has changed.
bool session_look_up(struct session *session);

// Why the session may not ask for that at all; NULL: it may. Names are looked at where they are
// taken.
const struct denial *access_refuses(const struct session *session, const struct request *request);

// As filter_new_with, for what a client asks to read; a client with few rights that names nothing
// gets all that it may read. `conditions` NULL: names alone are read. ERR_DENIED: it has no right
// to all of it.
int access_filter(const struct session *session, const struct filter_entry *entries, size_t count,
                  const struct filter_conditions *conditions, struct filter **filter_out,
                  struct reason *reason) MUST_CHECK;

// Whether the session may still read all that the filter of such a request lets through.
bool access_covers(const struct session *session, const struct filter *filter);

// Appends the names and subtrees that a session with few rights may read. ERR_MEMORY.
int access_append_entries(const struct session *session, const char *between,
                          struct buffer *out) MUST_CHECK;

// Whether the event exists for the session.
bool access_shows(const struct session *session, const struct event *event);
