// Derives the seals of each former cluster from the events about members. The seals are a cursor
// that covers exactly those events of that cluster that the restore has brought.
#pragma once

#include "proto/model/cluster/member_event.h"
#include "server/session/former_clusters.h"

// Zero-initialised is empty.
struct former_seals {
    struct buffer endings; // at most one retirement and one loss for each actor and author
};

void former_seals_deinit(struct former_seals *seals);

// Takes the events in any order, also repeatedly. ERR_MEMORY.
int former_seals_note(struct former_seals *seals, const struct member_event *event) MUST_CHECK;

// Appends one encoded version vector for each of the clusters, in their order. All events that the
// restores wrote must have been noted. ERR_MEMORY.
int former_seals_encode(const struct former_seals *seals, const struct former_clusters *formers,
                        struct buffer *out) MUST_CHECK;
