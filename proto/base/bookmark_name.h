// The names of bookmarks: the durable subscriptions that links and archives move by resets.
#pragma once

#define LINK_BOOKMARK_PREFIX "link."
#define ARCHIVE_BOOKMARK_PREFIX "export."
#define ARCHIVE_OWNER_PREFIX "archive-" // of the group key of an archive's bookmark
