// What RocksDB does not say of its log of writes: where it is damaged, and that its newest file is
// missing.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

struct write_log_damage {
    char path[PATH_MAX];
    uint64_t offset; // of the damaged record
    uint64_t bytes;  // from there on, in this file and in newer ones
};

// Looks through the files NNNNNN.log of a database that is not open, oldest first. True: found a
// record that is neither whole nor merely cut short by the end of its file.
bool write_log_find_damage(const char *database_path, struct write_log_damage *damage_out);

// Whether the header of a record in the newest file is damaged, and not by a torn end. RocksDB
// takes some such headers for the end of the file or block, and drops what follows without an
// error. Takes about as long as reading the file.
bool write_log_has_bad_header(const char *database_path);

// Removes a torn end from the newest file of a database that is not open: a last write of which a
// crash left some sectors zero. That write was never acknowledged. False: the file has no such end
// (it is whole, or damaged in another way) and is unchanged, or it could not be cut.
bool write_log_cut_torn_end(const char *database_path);

// The newest file, NNNNNN.log, is remembered beside it in the file `newest-log`: without it RocksDB
// opens, too, and what was written last is gone. 0: there is none, or nothing is remembered.
uint64_t write_log_newest(int directory_fd);
uint64_t write_log_remembered(int directory_fd);
void write_log_remember(int directory_fd, uint64_t newest); // where that fails, an older one stays
void write_log_forget(int directory_fd);                    // nothing is in it that is missed

// Of a database that is not open. True: the newest file is missing, `path_out` names it.
bool write_log_is_missing(const char *database_path, char path_out[PATH_MAX]);
