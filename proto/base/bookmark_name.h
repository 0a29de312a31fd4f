// The names of bookmarks: the durable subscriptions that links, archives, backups and processors
// move by resets. An owner prefix begins the attribute of a bookmark's group key.
#pragma once

#define LINK_BOOKMARK_PREFIX "link."
#define LINK_OWNER_HALTED "link-halted"
#define ARCHIVE_BOOKMARK_PREFIX "export."
#define ARCHIVE_OWNER_PREFIX "archive-"
#define BACKUP_BOOKMARK_PREFIX "backup."
#define BACKUP_OWNER_PREFIX "backup-"    // before eight hex digits in lower case
#define BACKUP_RUN_PREFIX "weir-backup-" // before a random number: the client name of one run
#define PROCESSOR_BOOKMARK_PREFIX "process."
#define PROCESSOR_OWNER_PREFIX "processor-" // likewise
// Ends the owner if wildcards match leading dots, so older programs do not move such a bookmark.
#define OWNER_DOTS_SUFFIX "-dots"

// Markers of a webhook's outage, and of a connector's position at a full node. They follow the name
// of a processor's bookmark; the names of projections and connectors have no dots.
#define OUTAGE_SUFFIX ".outage"
#define SENT_SUFFIX ".sent"
