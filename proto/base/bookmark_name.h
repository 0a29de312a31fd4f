// The names of bookmarks: the durable subscriptions that links, archives, backups and processors
// move by resets. An owner prefix begins the attribute of a bookmark's group key.
#pragma once

#define LINK_BOOKMARK_PREFIX "link."
#define LINK_OWNER_HALTED "link-halted"
#define ARCHIVE_BOOKMARK_PREFIX "export."
#define ARCHIVE_OWNER_PREFIX "archive-"
#define BACKUP_BOOKMARK_PREFIX "backup."
#define BACKUP_OWNER_PREFIX "backup-" // before eight hex digits in lower case
#define PROCESSOR_BOOKMARK_PREFIX "process."
#define PROCESSOR_OWNER_PREFIX "processor-" // likewise
