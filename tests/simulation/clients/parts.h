// The parts of a simulated transaction: how a client chooses and sends them, and what it is told.
#pragma once

#include "proto/base/random.h"
#include "proto/model/numbered/step.h"
#include "proto/model/requests/reply.h"
#include "tests/simulation/checks/history.h"

// The names that plain parts use besides those of numbered events, a bit for each.
enum { PARTS_PLAIN_NAMES = 1 << 1 | 1 << 5 | 1 << NAME_KEYED };

struct part {
    enum step_kind kind;     // one of PART_*
    uint8_t name;            // PART_PLAIN: of its first event
    bool is_mixed;           // PART_PLAIN: its events go round PARTS_PLAIN_NAMES
    enum expect_kind expect; // PART_APPEND and PART_CHECK
    uint64_t number;         // the expected version, or the bound of a trim
    uint32_t count;          // of events

    // From the answer to a stored transaction.
    struct {
        struct event_id first;
        uint64_t number;
        uint64_t version;
    } told;
};

struct parts {
    struct part *items;
    uint32_t count;
};

static inline bool part_has_version(const struct part *part)
{
    return part->kind == PART_APPEND || part->kind == PART_CHECK;
}

// Chooses parts for a client that believes in these versions, and raises the versions by the parts.
// The caller frees the items.
struct parts parts_choose(struct random *random, uint64_t versions[NAMES_COUNT], bool may_trim);
struct parts parts_copy(struct parts parts);

uint32_t parts_count_events(struct parts parts);
// Returns the name of the first event, or of the first part if there are no events.
uint8_t parts_first_name(struct parts parts);
// Returns the name of each event, or NULL if there are no events. The caller frees them.
uint8_t *parts_list_names(struct parts parts);

void parts_encode(struct parts parts, struct buffer *steps);

// Notes the results of a stored transaction. Returns false if they do not fit the parts.
bool parts_take_results(struct parts parts, const struct reply_numbered *reply);

// Describes the first parts, for people.
void parts_describe(struct parts parts, char *text, size_t length);
