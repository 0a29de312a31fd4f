// What the events of one durable subscription amount to, in whatever order they come
// (docs/internals/groups.md, "Which of several states holds"). Two folds that were given the same
// events are equal.
#pragma once

#include "proto/model/subscriptions/subscription_event.h"

struct subscription_fold;

int subscription_fold_new(struct subscription_fold **fold_out) MUST_CHECK;
void subscription_fold_free(struct subscription_fold *fold);

// Takes one event that was decoded, copied; one that was taken before changes nothing. ERR_LIMIT:
// one of a definition that is longer than SUBSCRIPTION_EVENT_BYTES_MAX. It and ERR_MEMORY leave it
// as it was.
int subscription_fold_add(struct subscription_fold *fold,
                          const struct subscription_event *event) MUST_CHECK;

// Whether there is a subscription: the id of the event that made its generation, else none
// (event_id_is_none), also when the last word is DELETED.
struct event_id subscription_fold_generation(const struct subscription_fold *fold);

// Returns the id of the newest RESET or DELETED event, or the none id.
struct event_id subscription_fold_barrier(const struct subscription_fold *fold);

// Returns the id of the DELETED event if the fold keeps nothing else, and otherwise the none id.
struct event_id subscription_fold_only_deletion(const struct subscription_fold *fold);

// Of the generation, with its tunings; views into the fold until the next add. Only while there is
// one. (The fold keeps its bytes alone: there are many folds.)
void subscription_fold_definition(const struct subscription_fold *fold,
                                  struct subscription_definition *definition_out);

// Returns the id of the subscription's creation, which each reset hands on. The tunings with higher
// ids count. There must be a generation.
struct event_id subscription_fold_origin(const struct subscription_fold *fold);

// Returns the options that the TUNED event `by` decides, or with the none id, that any one decides.
// The result is empty without a generation.
struct tuning subscription_fold_tuning(const struct subscription_fold *fold, struct event_id by);

// Returns the generation's `accounted`, under the same conditions.
struct bytes subscription_fold_accounted(const struct subscription_fold *fold);

// The start, and the last checkpoint of each writer in this generation, united. Only while there
// is one; `position` must be empty. ERR_MEMORY: it has a part of it.
int subscription_fold_position(const struct subscription_fold *fold,
                               struct position *position) MUST_CHECK;

// Iterates over those checkpoints in the order of their ids. Set *id to zero before the first call.
// Returns false at the end. The tail may be empty, and is valid until the next add.
bool subscription_fold_next_tail(const struct subscription_fold *fold, struct event_id *id,
                                 struct bytes *tail_out);

// Whether the generation has a checkpoint of that actor with a higher counter.
bool subscription_fold_has_checkpoint_after(const struct subscription_fold *fold,
                                            struct event_id id);

// Creations that are void because another holds: how many, and the highest.
uint32_t subscription_fold_void(const struct subscription_fold *fold, struct event_id *last_out);

size_t subscription_fold_bytes(const struct subscription_fold *fold); // memory that it takes
