// Handing an archive over to a cluster that was restored from a backup of its owner.
#pragma once

#include "client-cli/archive/archive_export_state.h"
#include "client-cli/common/ancestry.h"

// Zero-initialised, nothing is to be taken over. Free `ancestry` afterwards.
struct takeover {
    struct ancestry ancestry; // `former` is the owner, or empty if the nodes' cluster is
    bool is_confirmed;
};

// These functions need an exporter that stands after the last file. They return the exit status.

// Before connecting: checks that the nodes descend from the owner, and gives the exporter their
// cluster.
int takeover_begin(struct takeover *takeover, struct exporter *exporter);

// Checks the token, the bookmark and the archive's last events, asks, and puts the file of the
// takeover. 0 also if another export has put that file first, so read the last file again.
int takeover_attempt(struct takeover *takeover, struct exporter *exporter);
