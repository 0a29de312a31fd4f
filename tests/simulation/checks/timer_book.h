// The timers as the clients and the observer know them: each request with its answer, and each
// firing and cancel that a disk has held. The model shares only the codec with the server, and does
// not use the position to decide whether a timer has fired.
//
// timer_book.c judges each new record. check_timers.c judges the answers, and the log at rest.
#pragma once

#include "proto/model/numbered/step.h"
#include "proto/model/requests/reply.h"
#include "tests/simulation/checks/history.h"

#define TRUSTED_GAP_MS (31LL * 24 * 3600 * 1000) // a lone node fires at once after it

enum {
    TIMER_PARTS_MAX = 4,
    NO_TIMER_KEY = 0,
    CANCEL_KEPT_MS = 10 * 60 * 1000, // after its timer's due time
};

// An event of a request. Each has a produce of its own, because timers fire one by one.
struct timed_event {
    uint32_t request;
    uint32_t part;
    uint32_t produce;
    struct event_id id; // of the timer, or of an event that is stored at once; none until then
    uint64_t due_ms;    // as stored
    bool came_as_hole;  // to some machine
};

struct timer_part {
    enum step_kind kind; // PART_TIMER, PART_PLAIN or PART_CANCEL
    uint8_t name;
    uint32_t first; // index of its first event; PART_CANCEL: of the timer
    uint32_t count;
    uint64_t at_ms;
    uint64_t delay_ms;
    uint64_t ttl_ms;
    bool has_result; // PART_CANCEL
    bool is_cancelled;
    uint64_t remarks; // PART_TIMER
};

enum timer_answer { TIMER_UNKNOWN, TIMER_STORED, TIMER_REPEATED, TIMER_REFUSED, TIMER_KEY_TAKEN };

struct timer_request {
    struct timer_part parts[TIMER_PARTS_MAX];
    uint32_t parts_count;
    uint32_t key;     // the attempts with one key have the same parts, but events of their own
    bool reuses_key;  // other parts: it cancels the timer that has the key, and sets another
    bool is_of_probe; // nobody cancels its timer
    struct instant sent_at;
    struct instant answered_at;
    enum timer_answer answer;
    struct event_id told; // the first id of the verdict
    uint64_t position_ms; // of the book, when the answer came
};

// A firing or a cancel.
struct timer_ending {
    uint32_t timer;
    bool is_firing;
    struct event_id id;
    uint64_t number;
    struct instant at;
};

struct timer_book {
    struct world *world;
    struct timer_request *requests;
    uint32_t requests_count;
    uint32_t requests_capacity;
    struct timed_event *events;
    uint32_t events_count;
    uint32_t events_capacity;
    struct timer_ending *endings; // in the order in which they were stored
    uint32_t endings_count;
    uint32_t endings_capacity;
    struct event_id last_fired; // the newest FIRED
    uint64_t position_ms;       // the highest due time in any FIRED
};

void timer_book_deinit(struct timer_book *book);

// Adds a request that is sent to this machine now, and its events. Returns its index.
uint32_t timer_book_add(struct timer_book *book, const struct timer_request *request,
                        const struct machine *machine);

// Takes an event that a disk holds for the first time, unless it was stored again.
void timer_book_take(struct timer_book *book, struct event_id id, struct history_event *added,
                     const struct event *event);

// Whether the sweep may drop this SET, CANCEL or FIRED without a removal.
bool timer_book_may_sweep(const struct timer_book *book, const struct history_event *record);

// Returns the first firing or cancel of the timer that has stayed at this machine, or NULL. If
// `machine` is NULL, lost ones count too.
const struct timer_ending *timer_book_find_ending(const struct timer_book *book, uint32_t timer,
                                                  const struct machine *machine);

// Returns the index of the timer with this id, or UINT32_MAX.
uint32_t timer_book_find(const struct timer_book *book, struct event_id id);

// Returns the machine that has made the newest slot, or NULL if its disk is lost.
// A series must exist.
struct machine *timer_book_leader(const struct world *world);

// Fails the run. The text follows the timer's id and due time.
void timer_book_complain(const struct timer_book *book, uint32_t timer, const char *format, ...)
    PRINTF_LIKE(3, 4);

static inline const struct timer_part *timer_book_part(const struct timer_book *book,
                                                       uint32_t event)
{
    return &book->requests[book->events[event].request].parts[book->events[event].part];
}

// --- check_timers.c

// Takes the reply to a request, and compares it with the stored records.
void timers_check_answer(struct timer_book *book, uint32_t request, const struct reply *reply);

// Checks a whole list of the timers of these names. The machine held `held` when it was asked.
void timers_check_list(const struct timer_book *book, const struct version_vector *held,
                       uint32_t names, struct bytes rows);

// Checks that an answered `rm` of a whole namespace has erased its waiting timers inside `held`.
void timers_check_erased(const struct timer_book *book, const struct version_vector *held,
                         uint32_t names);

// Lets time pass until no timer is due soon. The machines must have converged. Returns false after
// a violation.
bool timers_await_firings(struct world *world);

// Judges all requests by the log at rest.
void check_timers(struct world *world);
