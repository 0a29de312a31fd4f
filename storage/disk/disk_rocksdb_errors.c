// Interprets the error messages of RocksDB, whose C API has no error codes.
#include <stdlib.h>
#include <string.h>

#include "storage/disk/disk_rocksdb_state.h"

// A table that is missing is looked for under the name that it would have had in LevelDB.
const char *rocksdb_table_suffix(const char *message)
{
    const char *found = strstr(message, ".sst");
    return found ? found : strstr(message, ".ldb");
}

bool rocksdb_is_of_table(const char *message)
{
    return rocksdb_table_suffix(message) || strstr(message, "Corrupt or unsupported");
}

// RocksDB calls tables of a later format corrupt. A number far above today's is damage.
static bool is_of_later_format(const char *message)
{
    static const char WORDS[] = "unsupported format_version";
    const char *found = strstr(message, WORDS);
    return found && strtoul(found + strcspn(found, "0123456789"), NULL, 10) < 16;
}

// Messages are "Kind: detail"; only texts tell one IO error from another.
int rocksdb_error_of(const char *message)
{
    if (is_of_later_format(message)) {
        return ERR_VERSION;
    }
    if (strncmp(message, "Corruption", strlen("Corruption")) == 0) {
        return ERR_CORRUPT;
    }
    if (strstr(message, "No such file") &&
        (rocksdb_table_suffix(message) || strstr(message, "/MANIFEST-"))) {
        return ERR_CORRUPT; // a table is missing, or the list of them
    }
    if (strstr(message, "lock hold by current process") || strstr(message, "While lock file")) {
        return ERR_LOCKED;
    }
    if (strstr(message, "Column families not opened") ||
        strncmp(message, "Not implemented", strlen("Not implemented")) == 0) {
        return ERR_VERSION;
    }
    if (strstr(message, "No space left") || strstr(message, "quota exceeded")) {
        return ERR_FULL;
    }
    if (strstr(message, "Read-only file system") || strstr(message, "ermission denied")) {
        return ERR_DENIED;
    }
    return ERR_IO;
}
