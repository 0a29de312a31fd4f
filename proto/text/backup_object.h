// An object of a backup that has points: a head, the list of the backup as it is after this object
// (backup_list.h, without files), an empty line, and chunks. The head is text: a title, one line
// "NAME NUMBER" for each member of struct backup_head, and a check like that of the list.
#pragma once

#include "proto/text/backup_list.h"

enum { BACKUP_HEAD_BYTES_MAX = 512, BACKUP_GENERATIONS_MAX = 999999 };
#define BACKUP_OBJECTS_MAX UINT64_C(9999999999) // in one generation

// Times are UTC milliseconds. Totals are those of the generation, up to and including this object.
struct backup_head {
    uint64_t generation;
    uint64_t number;  // from 1
    uint64_t time_ms; // read after the last fetch, and later than that of the object before
    uint64_t events;  // total
    uint64_t bytes;   // total of the lists and chunks
    uint64_t point;   // the number of the latest point, perhaps this object; 0: none yet
    uint64_t point_ms;
    uint64_t is_partial; // 1: that point lacks events that were damaged on the node
    uint64_t current_ms; // of the last point whose node had the events of all members; 0: none
    // Of the first point that is not partial; 0: none yet.
    uint64_t first_ms;
    uint64_t first_bytes;     // `bytes` then
    uint64_t first_log_bytes; // the size of the node's log then
    uint64_t list_length;     // with the empty line
    uint64_t chunks_length;
};

// Takes the head off the front of *rest. ERR_CORRUPT, ERR_VERSION (of a newer weir).
int backup_head_parse(struct bytes *rest, struct backup_head *head_out,
                      struct reason *reason) MUST_CHECK;

// Splits a whole object. The chunks point into it, and are not checked. *list_out must be empty,
// and stays so on failure: ERR_CORRUPT, ERR_VERSION, ERR_MEMORY.
int backup_object_parse(struct bytes object, struct backup_head *head_out,
                        struct backup_list *list_out, struct bytes *chunks_out,
                        struct reason *reason) MUST_CHECK;

// Turns the chunks in `object` into an object, and sets the lengths of *head and adds them to its
// `bytes`. ERR_MEMORY.
int backup_object_wrap(struct buffer *object, struct backup_head *head,
                       const struct backup_list *list) MUST_CHECK;
