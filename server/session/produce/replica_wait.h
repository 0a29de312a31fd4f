// The end of a plain produce that is stored: it waits until other nodes hold it, and is answered.
#pragma once

struct produce;
struct service;
struct session;

// Takes over the produce, and answers it now or later.
void replica_wait_begin(struct produce *produce);

// Answers the produces that need not wait any more.
void replica_waits_check(struct service *service);

// Frees the session's waiting produces without an answer.
void replica_waits_drop(struct session *session);
