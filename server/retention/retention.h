// Retention and removal in the first loop: the administrators' requests, the policies, and the
// keeper that enforces them. All of these only write removals; the store hides and sweeps.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/event_id.h"

struct append;
struct letter;
struct read;
struct replica;
struct retention;
struct service;

// The replica must outlive it. ERR_MEMORY.
int retention_new(struct service *service, const struct replica *replica,
                  struct retention **retention_out) MUST_CHECK;
void retention_free(struct retention *retention); // NULL is fine; nothing may be in the store

// Takes any event of the system that the log has brought, and ignores those that do not concern it.
// ERR_MEMORY.
int retention_take_event(struct retention *retention, struct bytes name, struct event_id id,
                         struct bytes data) MUST_CHECK;

// Takes over a letter with REMOVE or RETENTION, and answers it, now or later.
void retention_take_request(struct retention *retention, struct letter *letter);

// Call it in every turn of the first loop, after the log's news.
void retention_turn(struct retention *retention);

// Answers every request that does not wait for the store, and begins nothing new.
void retention_shut_down(struct retention *retention);

// Completions of READ_OF_RETENTION and APPEND_OF_RETENTION.
void retention_read_done(struct read *read);
void retention_append_done(struct append *append);
