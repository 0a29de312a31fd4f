// Asks: the requests of a session that the first loop answers and that need no attached consumer.
#pragma once

#include "server/session/call.h"

struct denial;

// Takes an admitted request, which is answered once, now or later.
void ask_submit(struct session *session, const struct request *request);

// Makes the first loop answer the session's open TAKEs with this error. `text` must be static.
void asks_cancel_takes(struct session *session, enum wire_error error, const char *text);

// The session's rights have changed: refuses the asks that wait, and the open TAKEs.
void asks_deny(struct session *session, const struct denial *why);

// The session ends.
void asks_close(struct session *session);

// --- Shared with consumer.c --------------------------------------------------------------------

// Returns a call with a copy of the request, or NULL without memory. The copy has the session's
// rights, whatever the client has sent. They are empty if the client needs no token.
struct call *ask_call_new(const struct session *session, const struct request *request);

void ask_answer_no_memory(struct session *session, uint64_t id);

// The first loop takes no letters.
enum wire_error ask_closed_error(const struct service *service);
const char *ask_closed_text(const struct service *service);
void ask_answer_closed(struct session *session, uint64_t id);

// A wait for `after` has ended with this result, or could not begin.
enum wire_error ask_wait_error(int result);
const char *ask_wait_text(const struct session *session, int result);
void ask_answer_not_waiting(struct session *session, uint64_t id, int err);
