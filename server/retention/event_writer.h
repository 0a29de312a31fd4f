// Collects events of the system, such as removals, and stores them in one append. A full disk does
// not refuse them.
#pragma once

#include "proto/model/removal/removal.h"
#include "storage/store.h"

struct service;

// Zero-initialised and with `done` set, it is empty.
struct event_writer {
    // Called when the append is durable or has failed. The writer is empty again, and may be freed.
    void (*done)(struct event_writer *writer, int err);
    struct event_id first; // of the last append that succeeded
    struct event_id last;
    bool is_patient; // its events may wait 200 ms to share a commit
    bool is_writing;
    bool has_ended_chunk;
    uint32_t count;
    struct buffer events;
    struct buffer runs; // struct append_run
    struct buffer data; // scratch
    struct append_record record;
    struct append append;
};

void event_writer_deinit(struct event_writer *writer);

// ERR_MEMORY leaves the writer as it was.
int event_writer_add(struct event_writer *writer, const char *name, struct bytes data) MUST_CHECK;
// The same, and ERR_LIMIT as removal_encode.
int event_writer_add_removal(struct event_writer *writer, const struct removal *removal) MUST_CHECK;

// The same for any event, even if the writer is full: the caller bounds the append. ERR_MEMORY.
int event_writer_add_event(struct event_writer *writer, struct bytes name, struct bytes data,
                           struct bytes attributes) MUST_CHECK;

// The next event begins a new chunk. It may be added even if the writer is full.
void event_writer_end_chunk(struct event_writer *writer);

// Drops the events that it has collected. It must not be writing.
void event_writer_clear(struct event_writer *writer);

// Whether it must be submitted before more is added.
bool event_writer_is_full(const struct event_writer *writer);

// The writer must have an event, and must be left alone until `done` is called.
void event_writer_submit(struct event_writer *writer, struct service *service);

// Stores a record of this node instead of events. The bytes must stay until `done` is called.
void event_writer_submit_record(struct event_writer *writer, struct service *service,
                                struct append_record record);
