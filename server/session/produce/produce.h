// The way of a plain produce: validated in the loop, waits for what it must come after, goes to the
// store, and is answered when it is durable.
#pragma once

#include "storage/store.h"

struct request;
struct session;

// Takes an admitted request: answers it, now or later.
void produce_submit(struct session *session, const struct request *request);
void produce_completed(struct append *append);
