// The sweep takes removed events out of the log and returns their space. store.h has its step.
#pragma once

#include "storage/store.h"

struct chunk_header;
struct disk_batch;

// Reads the sweep's records, at a start and after the recovery. ERR_*.
int sweep_open(struct store *store) MUST_CHECK;
void sweep_close(struct store *store); // also if sweep_open was not called, or failed

// Fills the sweep's fields of the status, and subtracts the swept events from its totals.
void sweep_status(struct store *store, struct store_status *status);

// The sweep is not woken for trims until so many removals are pending.
enum { SWEEP_TRIMS_GATHERED = 256 };

// The commit calls these three: when it puts a new chunk into its batch, when
// it has written the batch but still holds chunks_lock, and when it has published the batch.
void sweep_note_chunk(struct store *store, struct disk_batch *batch,
                      const struct chunk_header *header, bool is_unlisted);
void sweep_note_write(struct store *store, const struct append *appends);
void sweep_note_publish(struct store *store, bool has_thin_chunk, bool is_urgent);

// The commit calls this for each new chunk of MQTT's folders.
void sweep_note_mqtt(struct store *store, struct disk_batch *batch);

// The commit calls this for each verified chunk that it writes, as timer_lists_add.
int sweep_list_timers(struct store *store, struct disk_batch *batch,
                      const struct chunk_header *header, struct bytes chunk,
                      bool *is_unlisted_out) MUST_CHECK;

// Ends store_wait_sweep, because there may be new work. Any thread.
void sweep_wake(struct store *store);
