// Decides when stored chunks become visible: after their causes. It does no I/O, and belongs to the
// commit, which adds its chunks, plans, writes the record, and then applies the plan or undoes it.
#pragma once

#include "proto/model/events/chunk.h"
#include "storage/causal/delivery_map.h"
#include "storage/causal/recorded_causes.h"
#include "storage/causal/view.h"

// A zero-initialised struct may be opened or deinitialised.
struct holdback {
    size_t bytes_max;
    struct causal_view view; // as of the last commit
    struct buffer strands;   // struct held_strand, sorted by actor; none is empty after a commit
    struct version_vector waived; // the skipped causes whose strands have not grown since
    struct version_vector causes; // of the chunks that are added next
    struct version_vector slots;  // the causes of the accepted slots, also the visible ones
    struct recorded_causes recorded;
    struct causal_view plan;      // the view after the commit that is being built
    struct buffer runs;           // struct delivery_run: the chunks that the plan makes visible
    struct buffer released;       // scratch
    struct buffer record;         // a copy of the stored record; empty if there is none
    struct buffer planned_record; // the record that this commit must store
};

// Continues from a log with the events `held`, and its record, which may be empty. Delivery
// ordinals follow `ordinal`. Beyond `bytes_max` of memory, events become visible in larger steps.
// ERR_MEMORY, ERR_INVALID (the record is malformed).
int holdback_open(struct holdback *holdback, const struct version_vector *held, uint64_t ordinal,
                  struct bytes record, size_t bytes_max) MUST_CHECK;
void holdback_deinit(struct holdback *holdback);

// The functions that build a commit fail only with ERR_MEMORY. holdback_undo must then follow.
int holdback_begin(struct holdback *holdback) MUST_CHECK;

// Records the causes of all accepted slots, so that the node knows them after a restart.
int holdback_set_slot_causes(struct holdback *holdback,
                             const struct version_vector *causes) MUST_CHECK;

// Remembers the causes, and lets the actor's next chunks wait for them. NULL means none.
int holdback_set_causes(struct holdback *holdback, uint16_t actor,
                        const struct version_vector *causes) MUST_CHECK;
void holdback_clear_causes(struct holdback *holdback);

// Adds the next chunk of a strand, with its arrival ordinal and its offset in its block.
int holdback_add(struct holdback *holdback, const struct chunk_header *header, uint64_t arrival,
                 size_t offset) MUST_CHECK;

// Stops waiting for a strand's missing events up to this id, until that strand grows.
int holdback_skip(struct holdback *holdback, struct event_id cause) MUST_CHECK;

enum { HOLDBACK_MISFIT = 1 };
// Makes events visible that include all their causes, except for the `skipped` ones.
// HOLDBACK_MISFIT: some are not stored, or the vector ends inside a produce; nothing has changed.
int holdback_show(struct holdback *holdback, const struct version_vector *events,
                  const struct version_vector *skipped) MUST_CHECK;

// Fills `plan`, `runs` and `planned_record`.
int holdback_plan(struct holdback *holdback) MUST_CHECK;

void holdback_apply(struct holdback *holdback); // the commit is durable
void holdback_undo(struct holdback *holdback);
