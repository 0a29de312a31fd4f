// Whether a node has all events of its cluster, so that a backup or an export from it is current.
#pragma once

#include "client-cli/common/command.h"

enum { FRESHNESS_TEXT_SIZE = 1024 };

// The result of comparing one node with the other members.
struct freshness_report {
    char cluster[WEIR_UUID_TEXT_SIZE]; // empty: the node did not say
    uint32_t problems;                 // 0: none was found
    bool is_denied;                    // the client may not ask, so nothing was compared
    bool hides_events;                 // a backup gets them, but an export does not
    char text[FRESHNESS_TEXT_SIZE];    // names the first problems
};

// Must not be moved: `cli` points into `addresses`.
struct freshness {
    struct cli cli; // the caller's, with the address of the chosen node first
    struct connection_addresses addresses;
    struct freshness_report report; // of the chosen node
};

// Has the node of *weir compare itself with the other members, and waits a few seconds for events
// that are on their way to it. Without problems, the node then has every event that any member had
// acknowledged before the call. With problems, the remaining addresses of `cli` are tried (with
// administrator_open if `as_administrator`), and *weir is replaced by a connection to the node with
// the fewest. The caller frees *weir in any case. Returns 0, or says why the node could not be
// asked and returns the exit status.
int freshness_check(struct freshness *freshness, const struct cli *cli, bool as_administrator,
                    struct weir **weir) MUST_CHECK;

// Call it when the events are saved in `what` ("backup", "export"). Returns STATUS_OK, or names the
// problems and returns STATUS_NOT_CURRENT.
int freshness_status(const struct freshness *freshness, const char *what) MUST_CHECK;
