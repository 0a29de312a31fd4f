// The calls through which store.c starts and stops the commit.
#pragma once

#include "storage/store.h"

// Makes store->commit. Call commit_deinit also after a failure. ERR_MEMORY.
int commit_init(struct store *store) MUST_CHECK;
void commit_deinit(struct store *store);
// Ends store_wait_commit.
void commit_interrupt(struct store *store);

int store_recover(struct store *store, struct store_recovery *recovery, bool *lost_out,
                  struct reason *reason) MUST_CHECK;
// Sets the lease back to the clock and says that the log was closed as it should be.
int store_mark_clean(struct store *store) MUST_CHECK;

// Publishes which events are visible, after the recovery. ERR_*.
int commit_load_holdback(struct store *store) MUST_CHECK;
// Sets system_events in the totals, after the recovery. ERR_*.
int store_count_system_events(struct store *store) MUST_CHECK;
// Records the ranges that versions without such records gave up. ERR_*.
int commit_record_old_losses(struct store *store) MUST_CHECK;
int commit_load_spared(struct store *store) MUST_CHECK; // ERR_*
// Copies the changes that older versions stored without a copy. ERR_*.
int commit_copy_old_changes(struct store *store) MUST_CHECK;
