// A read of several namespaces up to the end of one node's log. It must show each transaction as a
// whole or not at all. After a barrier it must also be linearizable (linearizable.h).
#pragma once

#include "proto/base/random.h"
#include "proto/model/reading/glob.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "tests/simulation/checks/history.h"

struct plain_client;

enum scan_kind {
    SCAN_RANGE,  // a subscription from an id on
    SCAN_LATEST, // a subscription with `--latest`
    SCAN_LAST,   // the last events, in one reply
};

struct scan {
    enum scan_kind kind;
    bool is_linearizable;
    const char *const *patterns; // ends with NULL
    enum dot_rule dots;
    uint32_t names;       // a bit for each name that they match
    struct event_id from; // the scan does not ask for lower ids
    uint32_t events_max;  // SCAN_LAST

    // The answer.
    struct event_id *ids; // of the events of a series, in order
    uint32_t ids_count;
    uint32_t ids_capacity;
    struct event_id highest[NAMES_COUNT]; // of all events
    bool was_told;                        // of removed events
};

// Chooses a scan. A range begins at `recent`, or at the beginning if that is the none id.
struct scan *scan_new(struct random *random, struct event_id recent, bool is_http);
void scan_free(struct scan *scan); // accepts NULL

// Fills in all but the id of the request.
void scan_fill_request(const struct scan *scan, struct request *request);

// Takes a reply other than an error. Returns whether it is the last one.
bool scan_take(struct scan *scan, const struct plain_client *client, const struct reply *reply);
// Tells the checker of causes about the events of a finished scan.
void scan_note_shown(const struct scan *scan, struct world *world, unsigned machine,
                     struct instant asked_at);

// Whether a scan that ended at this time shows that its node did not have this event of a series.
bool scan_lacks(const struct scan *scan, struct instant ended_at, uint16_t actor,
                const struct history_event *event);

// Returns an event that the scan lacks although it has another event of the same produce or
// transaction, or else the none id. Call it when the scan ends.
struct event_id scan_find_cut(const struct scan *scan, const struct world *world);
