// The rules of MQTT's two folders: each namespace keeps its last event, and an older one never
// comes back.
#pragma once

#include "proto/model/events/event_id.h"
#include "server/retention/event_writer.h"

struct replica_member;
struct retention;

// Whether the member is another node that can still write events.
bool mqtt_folders_is_other_node(const struct replica_member *member);

// Whether this node is the one to remove the events that `newest` has replaced.
bool mqtt_folders_may_trim(const struct retention *retention, struct event_id newest);

// Takes the place of an expiry's removal of one name in these folders. It adds a removal of all
// events up to the expired ones, or nothing if that must wait. ERR_MEMORY.
int mqtt_folders_expire(const struct retention *retention, const struct removal *expired,
                        struct event_writer *writer) MUST_CHECK;

// Raises the entries of `vector` to all events of `held` up to the id. ERR_MEMORY.
int mqtt_folders_add_older(struct version_vector *vector, const struct version_vector *held,
                           struct event_id id) MUST_CHECK;
