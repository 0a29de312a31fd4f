// A token is what the latest grant says that the machine holds, unless it holds a removal, too.
#include "tests/simulation/checks/access_book.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/access/access_event.h"
#include "proto/model/access/rights.h"
#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { GRACE_MS = 1000 }; // by then a change that a machine holds has effect

struct rule {
    enum access_event_kind kind;
    struct event_id id;
    struct uuid about;
    uint32_t chunk;
    uint32_t rights;
    uint8_t hash[HMAC_LENGTH];
    struct instant held_at[HOSTS_WITH_PATHS_MAX]; // since when, by machine
};

struct access_book {
    struct world *world;
    struct rule *rules;
    uint32_t count;
    uint32_t capacity;
    struct instant changed_at[HOSTS_WITH_PATHS_MAX];                     // by machine
    struct instant hello_at[HOSTS_WITH_PATHS_MAX][HOSTS_WITH_PATHS_MAX]; // the last one: from, to
};

struct access_book *access_book_new(struct world *world)
{
    struct access_book *book = memory_new(1, sizeof *book);
    book->world = world;
    return book;
}

void access_book_free(struct access_book *book)
{
    free(book->rules);
    free(book);
}

static uint32_t bits_of(const struct rights *rights)
{
    uint32_t bits = rights->is_admin ? ACCESS_ALL : ACCESS_VALID;
    for (unsigned i = 0; i < NAMES_UNTIMED; i++) {
        struct bytes name = bytes_of_text(HISTORY_NAMES[i]);
        bits |= (uint32_t)rights_cover_name(&rights->consume, name) << i;
        bits |= (uint32_t)rights_cover_name(&rights->produce, name) << (ACCESS_WRITES + i);
    }
    return bits;
}

void access_book_take(struct access_book *book, struct event_id id, uint32_t chunk,
                      const struct event *event)
{
    struct access_event access;
    struct rights rights;
    if (!bytes_equal(event->name, bytes_of_text(ACCESS_NAMESPACE))) {
        return;
    }
    memory_must(access_event_decode(event->data, &access));
    struct rule rule = {.kind = access.kind, .id = id, .about = access.about, .chunk = chunk};
    if (access.kind == ACCESS_GRANTED) {
        memory_must(rights_decode(&access.rights, &rights));
        memcpy(rule.hash, access.hash, sizeof rule.hash);
        rule.rights = bits_of(&rights);
    }
    book->rules = memory_grow(book->rules, &book->capacity, book->count + 1, sizeof *book->rules);
    book->rules[book->count++] = rule;
    world_trace(book->world, "access", rule.kind, id.counter, id.actor);
}

void access_book_hold(struct access_book *book, unsigned machine, uint16_t actor, uint32_t chunk)
{
    for (uint32_t i = book->count; i > 0; i--) {
        if (book->rules[i - 1].id.actor == actor && book->rules[i - 1].chunk == chunk) {
            book->rules[i - 1].held_at[machine] = book->world->schedule.now;
            book->changed_at[machine] = book->world->schedule.now;
        }
    }
}

void access_book_note_hello(struct access_book *book, unsigned from, unsigned to)
{
    if (from < HOSTS_WITH_PATHS_MAX && to < HOSTS_WITH_PATHS_MAX) {
        book->hello_at[from][to] = book->world->schedule.now;
    }
}

static bool is_held(const struct access_book *book, const struct machine *machine,
                    const struct rule *rule)
{
    return version_vector_covers(&machine->store->published.vector, rule->id) &&
           !book->world->history.strands[rule->id.actor]->chunks[rule->chunk].is_lost;
}

// Whether the machine holds the end of that token or ON, and held it at that time already.
static bool was_over(const struct access_book *book, const struct machine *machine,
                     const struct uuid *about, struct instant at)
{
    for (uint32_t i = 0; i < book->count; i++) {
        const struct rule *rule = &book->rules[i];
        if (rule->kind == ACCESS_ENDED && uuid_equal(&rule->about, about) &&
            is_held(book, machine, rule) && instant_reached(rule->held_at[machine->index], at)) {
            return true;
        }
    }
    return false;
}

static bool is_over(const struct access_book *book, const struct machine *machine,
                    const struct uuid *about)
{
    return was_over(book, machine, about, book->world->schedule.now);
}

uint32_t access_book_rights(const struct access_book *book, const struct machine *machine,
                            const uint8_t hash[HMAC_LENGTH])
{
    const struct rule *latest = NULL;
    for (uint32_t i = 0; i < book->count; i++) {
        const struct rule *rule = &book->rules[i];
        bool counts =
            hash ? rule->kind == ACCESS_GRANTED && memcmp(rule->hash, hash, sizeof rule->hash) == 0
                 : rule->kind == ACCESS_SWITCHED_ON;
        if (counts && is_held(book, machine, rule) && !is_over(book, machine, &rule->about) &&
            (!latest || event_id_compare(rule->id, latest->id) > 0)) {
            latest = rule;
        }
    }
    return latest ? latest->rights : hash ? 0 : ACCESS_ALL;
}

bool access_book_is_lost(const struct access_book *book, const struct uuid *on)
{
    const struct world *world = book->world;
    bool was_stored = false;
    for (uint32_t i = 0; i < book->count; i++) {
        const struct rule *rule = &book->rules[i];
        if (rule->kind != ACCESS_SWITCHED_ON || !uuid_equal(&rule->about, on)) {
            continue;
        }
        was_stored = true;
        for (unsigned k = 0; k < world->machines_count; k++) {
            if (!world->machines[k]->is_up || is_held(book, world->machines[k], rule)) {
                return false;
            }
        }
    }
    return was_stored;
}

void access_book_check(const struct access_book *book, const struct machine *machine,
                       const uint8_t hash[HMAC_LENGTH], uint32_t needed, struct instant at)
{
    struct instant changed = book->changed_at[machine->index];
    changed = changed.ns > machine->frozen_until.ns ? changed : machine->frozen_until;
    if (machine->branch || !instant_reached(instant_add(changed, duration_ms(GRACE_MS)), at)) {
        return;
    }
    uint32_t missing = needed & ~access_book_rights(book, machine, hash);
    for (unsigned i = 0; i < 2 * NAMES_UNTIMED; i++) {
        if (missing & 1U << i) {
            world_violation(book->world, "access", "m%u lets somebody with %s token %s %s",
                            machine->index, hash ? "a" : "no", i < ACCESS_WRITES ? "read" : "write",
                            HISTORY_NAMES[i % NAMES_UNTIMED]);
        }
    }
}

// Whether the other machine was held to tokens, when it said hello, by what is not over on this
// one. Nobody believes a newcomer, who may know it from a backup. A hello names only one ON, so of
// two concurrent ones it may name the one that is over here.
static bool has_heard(const struct access_book *book, const struct machine *machine,
                      const struct machine *other, const struct link *link)
{
    struct instant hello_at =
        instant_earlier(book->hello_at[other->index][machine->index], link->since);
    bool has_heard = false;
    for (uint32_t i = 0; i < book->count; i++) {
        const struct rule *rule = &book->rules[i];
        if (rule->kind != ACCESS_SWITCHED_ON || !is_held(book, other, rule) ||
            was_over(book, other, &rule->about, hello_at)) {
            continue;
        }
        if (is_over(book, machine, &rule->about)) {
            return false;
        }
        struct instant known_at = instant_add(rule->held_at[other->index], duration_ms(GRACE_MS));
        has_heard |= instant_reached(known_at, hello_at) && !is_over(book, other, &rule->about) &&
                     other->identity.actor != 0 &&
                     instant_reached(other->has_actor_since, hello_at);
    }
    return has_heard;
}

void access_book_check_open(const struct access_book *book, const struct machine *machine)
{
    const struct world *world = book->world;
    const struct cluster *cluster = machine->service->cluster;
    const struct replica *replica = cluster->replica;
    bool is_open = !cluster->access.is_on && !cluster->access.is_closed && !machine->branch;
    for (unsigned i = 0; i < world->machines_count && is_open; i++) {
        const struct machine *other = world->machines[i];
        for (uint32_t k = 0; k < replica->links_count && other->is_up && !other->branch; k++) {
            if (uuid_equal(&replica->links[k].node, &other->identity.node) &&
                has_heard(book, machine, other, &replica->links[k])) {
                world_violation(book->world, "access",
                                "m%u serves everybody, and has heard from m%u that tokens are "
                                "needed",
                                machine->index, i);
            }
        }
    }
}

bool access_book_is_behind(const struct access_book *book, const struct machine *machine)
{
    for (uint32_t i = 0; i < book->count; i++) {
        if (!version_vector_covers(&machine->store->published.vector, book->rules[i].id)) {
            return true;
        }
    }
    return false;
}
