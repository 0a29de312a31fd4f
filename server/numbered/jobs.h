// The requests that one node has submitted to this node's leader service, and their results until
// that node takes them. This node has such a queue for itself, too. First loop only.
#pragma once

#include "proto/model/cluster/peer_message.h"

struct jobs;
struct leader;
struct numbered_request;
struct produce_draft;

// A node has at most so many requests without a result at one leader, with so many bytes of events
// and steps (or a single larger request).
enum { JOBS_MAX = 16384, JOBS_BYTES_MAX = 8 * 1024 * 1024 };

static inline bool jobs_have_room(uint32_t count, size_t bytes, size_t more_bytes)
{
    return count == 0 || (count < JOBS_MAX && bytes + more_bytes <= JOBS_BYTES_MAX);
}

struct jobs *jobs_new(struct leader *leader); // NULL: no memory

// Drops the results. The memory is freed once the leader has finished every job. NULL is fine.
void jobs_close(struct jobs *jobs);

// Submits a valid request to the leader. With an `owner`, the job takes a reference to it and uses
// the views in place; without one it copies them. With a `refusal`, the request fails with
// that text and WIRE_NO_LEADER. ERR_LIMIT: the sender has too many requests here. ERR_MEMORY.
int jobs_submit(struct jobs *jobs, const struct peer_numbered *numbered,
                const struct produce_draft *draft, struct numbered_request *owner,
                const char *refusal) MUST_CHECK;

bool jobs_are_idle(const struct jobs *jobs); // every result was taken
bool jobs_have_results(const struct jobs *jobs);

// Takes the next result; its views are valid until the next call. Returns false if none is ready.
bool jobs_take_result(struct jobs *jobs, struct peer_judged *judged_out);
