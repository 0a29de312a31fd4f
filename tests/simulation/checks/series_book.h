// The series as the observer knows them: their voters, the promises that were made for them, and
// which losses the design admits.
#pragma once

#include "proto/model/cluster/peer_message.h"
#include "tests/simulation/checks/operations.h"

struct machine;

// A run of chunks that were in a log once, and are in none at the end.
struct series_loss {
    struct event_id first;
    uint64_t last;
    struct instant from;  // the first of them was written
    struct instant until; // the next chunk that stayed was written
    bool is_admitted;     // a majority of the first chunk's voters have lost their disks since
};

struct series_promise {
    struct promise promise;
    unsigned machine; // that sent it first
};

// The first chunk of a second history.
struct series_fork {
    uint64_t common; // the end of the last chunk that both have
    struct event_id first;
    struct hash128 hash;
};

struct series_book {
    struct world *world;
    bool may_fork;  // a voter was reverted, and does not know it
    bool is_forked; // the observer has stopped, because it follows only one history
    struct series_fork fork;
    struct term_event *terms; // also the admissions, usually with a counter of 0
    uint32_t terms_count;
    uint32_t terms_capacity;
    struct series_promise *promises; // the highest for each head
    uint32_t promises_count;
    uint32_t promises_capacity;
    struct series_loss *losses;
    uint32_t losses_count;
    uint32_t losses_capacity;
};

void series_book_deinit(struct series_book *book);

// Takes a system event that a disk holds for the first time.
void series_book_take(struct series_book *book, struct event_id id, const struct event *event);

// Checks a chunk of a series that a disk holds for the first time.
void series_book_check_new(struct series_book *book, const struct machine *machine,
                           const struct chunk_header *header);

// Checks a promise that a machine sends, if it is for a series.
void series_book_check_promise(struct series_book *book, unsigned machine,
                               const struct promise *promise);

// The newest TERM of any series. NULL: no series was admitted.
const struct term_event *series_book_newest(const struct series_book *book);

// Whether the actor was a majority of some TERM, alone or with voters that are retired by now.
bool series_book_had_majority(const struct series_book *book, uint16_t actor);

// Whether one of the voters that chose this event was retired by force.
bool series_book_has_forced_voter(const struct series_book *book, struct event_id id);

// Notes that the disk of this actor's node is lost, or went back.
void series_book_lose_disk(struct series_book *book, uint16_t actor);

// Notes that the torn log of this actor's node had the only copy of a chunk of the series.
void series_book_tear_chunk(struct series_book *book, uint16_t actor, uint16_t series,
                            uint32_t chunk);

// Whether a majority of the voters lost the chunk after this actor's seal, one by a torn log.
bool series_book_is_torn_off(const struct series_book *book, uint16_t actor);

// Whether the machine has this event of a series, and no seal has cut it off. Accepts the none id.
bool series_book_has_stayed(const struct machine *machine, struct event_id id);

// Whether the machine lacks this event of a series, and a majority of its voters have lost it.
bool series_book_admits_loss(const struct series_book *book, const struct machine *machine,
                             struct event_id id);

// Finds the losses, by what this machine holds at the end. The functions below need that.
void series_book_settle(struct series_book *book, const struct machine *machine);

// Whether the operation was under way while the lost events may have been in a log.
bool series_loss_overlaps(const struct series_loss *loss, const struct operation *operation);

// The loss of events that the operation may have depended on, or NULL. Only a read can depend on
// events that no majority held.
const struct series_loss *series_book_loss_during(const struct series_book *book,
                                                  const struct operation *operation);
