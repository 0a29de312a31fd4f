// Who may do what on each machine, by the events of access that its log holds: counted apart from
// production code, which is judged by it.
#pragma once

#include "proto/base/hmac.h"
#include "proto/model/events/event.h"
#include "tests/simulation/checks/history.h"

struct machine;
struct uuid;
struct world;

struct access_book;
struct access_book *access_book_new(struct world *world);
void access_book_free(struct access_book *book);

// An event that some disk holds for the first time, in that chunk of its strand. Of any namespace.
void access_book_take(struct access_book *book, struct event_id id, uint32_t chunk,
                      const struct event *event);
// A machine holds that chunk from now on.
void access_book_hold(struct access_book *book, unsigned machine, uint16_t actor, uint32_t chunk);
void access_book_note_hello(struct access_book *book, unsigned from, unsigned to);

// What a token is good for on a machine that is up: bits of names (HISTORY_NAMES) that it may read,
// above them of those that it may write, and one that it is valid at all. NULL: no token.
enum {
    ACCESS_WRITES = NAMES_UNTIMED,
    ACCESS_VALID = 1 << 2 * NAMES_UNTIMED,
    ACCESS_ALL = ACCESS_VALID | (ACCESS_VALID - 1),
};
uint32_t access_book_rights(const struct access_book *book, const struct machine *machine,
                            const uint8_t hash[HMAC_LENGTH]);

// Whether some disk has stored an event of access that this running machine lacks.
bool access_book_is_behind(const struct access_book *book, const struct machine *machine);

// Whether this ON was stored, all machines are up, and none of them holds it.
bool access_book_is_lost(const struct access_book *book, const struct uuid *on);

// Somebody was served at that instant, and needed those rights. Changes that had just come to the
// machine are passed over.
void access_book_check(const struct access_book *book, const struct machine *machine,
                       const uint8_t hash[HMAC_LENGTH], uint32_t needed, struct instant at);

// After a turn of the machine: if a member to which it is linked needed tokens when the link began,
// it serves nobody without one, unless it holds what has ended that.
void access_book_check_open(const struct access_book *book, const struct machine *machine);
