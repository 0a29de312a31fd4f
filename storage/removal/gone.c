// Pending removals with an exact name are in a hash table, because a policy with `--last` writes
// one for each changed namespace. Those with a pattern are few, and are in a list. Each chain has
// its newest removal first.

#include "storage/removal/gone.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/numbered/numbered.h"
#include "storage/waiting.h"

enum {
    BUCKETS_FIRST = 16,
    LINGERING_BYTES_MAX = 4096, // of a trim's numbers
    FEW_REMOVALS = 16,          // up to so many are asked one by one whether they reach a chunk
};

int pending_removal_new(uint64_t serial, struct event_id id, struct bytes data,
                        struct pending_removal **pending_out)
{
    struct removal removal;
    struct reason ignored;
    int err = removal_decode(data, &removal);
    if (err) {
        return err;
    }
    struct bytes name = removal.names.text;
    struct bytes rest = removal.trimmed.length > 0 ? removal.trimmed : removal.details;
    struct pending_removal *pending = malloc(sizeof *pending + name.length + rest.length);
    if (!pending) {
        removal_deinit(&removal);
        return ERR_MEMORY;
    }
    *pending = (struct pending_removal){.serial = serial, .id = id, .removal = removal};
    list_init(&pending->link);
    memcpy(pending->name, name.data, name.length);
    pending->removal.names.text = bytes_of(pending->name, name.length);
    if (rest.length > 0) {
        struct bytes *view =
            removal.trimmed.length > 0 ? &pending->removal.trimmed : &pending->removal.details;
        view->data = memcpy(pending->name + name.length, rest.data, rest.length);
    }
    err = removal.names.is_exact
              ? 0
              : glob_compile_with(name, removal.names.dots, &pending->glob, &ignored);
    if (err) {
        pending_removal_free(pending);
        return err;
    }
    *pending_out = pending;
    return 0;
}

void pending_removal_free(struct pending_removal *pending)
{
    list_remove(&pending->link);
    removal_deinit(&pending->removal);
    glob_free(pending->glob);
    version_vector_deinit(&pending->swept);
    free(pending);
}

bool pending_removal_gap(const struct pending_removal *pending, struct gap *gap_out)
{
    struct bytes data = pending->removal.trimmed;
    return pending->id.actor >= SERIES_ACTOR_MIN && trimmed_is_stored_gap(data) &&
           gap_decode(data.data, gap_out) == 0;
}

static struct pending_removal *pending_of(struct list_node *link)
{
    return container_of(link, struct pending_removal, link);
}

void pending_removals_free(struct list_node *list)
{
    LIST_FOR_EACH(list, link)
    {
        pending_removal_free(pending_of(link));
    }
}

int gone_state_copy(struct gone_state *to, const struct gone_state *from)
{
    to->serial = from->serial;
    to->unexplained_serial = from->unexplained_serial;
    to->orphaned_below = from->orphaned_below;
    to->doubted_serial = from->doubted_serial;
    to->repaired_serial = from->repaired_serial;
    to->losses = from->losses;
    bool has_failed = version_vector_copy(&to->ids, &from->ids) ||
                      version_vector_copy(&to->bound, &from->bound) ||
                      version_vector_copy(&to->unexplained, &from->unexplained) ||
                      version_vector_copy(&to->needed, &from->needed) ||
                      version_vector_copy(&to->orphaned, &from->orphaned) ||
                      version_vector_copy(&to->skipped_firsts, &from->skipped_firsts) ||
                      version_vector_copy(&to->skipped_lasts, &from->skipped_lasts) ||
                      version_vector_copy(&to->doubted, &from->doubted) ||
                      version_vector_copy(&to->unexplained_firsts, &from->unexplained_firsts) ||
                      version_vector_copy(&to->postponed, &from->postponed);
    return has_failed ? ERR_MEMORY : 0;
}

static bool reaches_above(const struct version_vector *vector, struct event_id id)
{
    return id.actor != 0 && version_vector_get(vector, id.actor) > id.counter;
}

bool own_branches_reach(const struct own_branches *branches, const struct version_vector *removals)
{
    return reaches_above(removals, branches->spared) || reaches_above(removals, branches->rescued);
}

void gone_state_deinit(struct gone_state *state)
{
    version_vector_deinit(&state->ids);
    version_vector_deinit(&state->bound);
    version_vector_deinit(&state->unexplained);
    version_vector_deinit(&state->needed);
    version_vector_deinit(&state->orphaned);
    version_vector_deinit(&state->skipped_firsts);
    version_vector_deinit(&state->skipped_lasts);
    version_vector_deinit(&state->doubted);
    version_vector_deinit(&state->unexplained_firsts);
    version_vector_deinit(&state->postponed);
}

uint32_t lost_range_digest(struct done_range range)
{
    uint8_t bytes[16];
    store_be64(bytes, range.first);
    store_be64(bytes + 8, range.last);
    return (uint32_t)hash64_keyed(bytes_of(bytes, sizeof bytes), range.actor) | 1;
}

struct gone *gone_new(uint64_t seed)
{
    struct gone *gone = calloc(1, sizeof *gone);
    if (gone == NULL) {
        return NULL;
    }
    gone->buckets_count = BUCKETS_FIRST;
    gone->seed = seed;
    rwlock_init_writer_first(&gone->lock);
    list_init(&gone->pending);
    gone->buckets = calloc(gone->buckets_count, sizeof(struct pending_removal *));
    gone->recent = calloc(GONE_RECENT_MAX, sizeof *gone->recent);
    if (gone->buckets == NULL || gone->recent == NULL) {
        gone_free(gone);
        return NULL;
    }
    return gone;
}

void gone_free(struct gone *gone)
{
    if (gone == NULL) {
        return;
    }
    pending_removals_free(&gone->pending);
    for (size_t i = 0; i < GONE_LINGERING_MAX; i++) {
        if (gone->lingering[i]) {
            pending_removal_free(gone->lingering[i]);
        }
    }
    gone_state_deinit(&gone->state);
    version_vector_deinit(&gone->reach);
    version_vector_deinit(&gone->older_ids);
    version_vector_deinit(&gone->seals);
    for (size_t i = 0; i < GONE_MARKS_MAX; i++) {
        version_vector_deinit(&gone->marks[i].ids);
        version_vector_deinit(&gone->marks[i].bound);
    }
    free(gone->recent);
    free(gone->buckets);
    pthread_rwlock_destroy(&gone->lock);
    free(gone);
}

// --- Changes -------------------------------------------------------------------------------------

uint64_t gone_hash_name(const struct gone *gone, struct bytes name)
{
    return hash64_keyed(name, gone->seed) | 1;
}

static struct pending_removal **bucket_of(struct gone *gone, struct bytes name)
{
    return &gone->buckets[hash64_keyed(name, gone->seed) & (gone->buckets_count - 1)];
}

static struct pending_removal **chain_of(struct gone *gone, const struct pending_removal *pending)
{
    return pending->glob ? &gone->patterns : bucket_of(gone, pending->removal.names.text);
}

static void link_removal(struct gone *gone, struct pending_removal *pending)
{
    struct pending_removal **chain = chain_of(gone, pending);
    pending->next = *chain;
    pending->place = chain;
    if (pending->next) {
        pending->next->place = &pending->next;
    }
    *chain = pending;
    gone->is_reach_unknown |= removal_raise_bound(&pending->removal, &gone->reach) != 0;
}

// Builds the table and the reach anew. Without memory the table keeps its size.
static void link_all(struct gone *gone)
{
    size_t count = BUCKETS_FIRST;
    while (count < atomic_load(&gone->pending_count)) {
        count *= 2;
    }
    struct pending_removal **buckets = calloc(count, sizeof(struct pending_removal *));
    if (buckets) {
        free(gone->buckets);
        gone->buckets = buckets;
        gone->buckets_count = count;
    } else {
        memset(gone->buckets, 0, gone->buckets_count * sizeof(struct pending_removal *));
    }
    gone->patterns = NULL;
    version_vector_clear(&gone->reach);
    gone->is_reach_unknown = false;
    LIST_FOR_EACH(&gone->pending, link)
    {
        link_removal(gone, pending_of(link));
    }
}

// Makes room for the serials up to `newest`, and gives them zero ids. ERR_MEMORY.
static int recent_advance(struct gone *gone, uint64_t newest)
{
    for (uint64_t serial = gone->state.serial + 1; serial <= newest; serial++) {
        struct event_id *id = &gone->recent[serial % GONE_RECENT_MAX];
        if (serial - gone->recent_after > GONE_RECENT_MAX) {
            if (id->actor != 0 && version_vector_raise(&gone->older_ids, id->actor, id->counter)) {
                return ERR_MEMORY;
            }
            gone->recent_after++;
        }
        *id = (struct event_id){0};
    }
    return 0;
}

// At a start, and after very many new removals, all of them count as older ones. Without memory no
// serial is known any more, and searches take longer.
static void recent_add(struct gone *gone, struct list_node *removals,
                       const struct gone_state *state)
{
    if (!gone->recent) {
        return;
    }
    bool is_reset = gone->state.serial == 0 || state->serial - gone->state.serial > GONE_RECENT_MAX;
    if (is_reset ? version_vector_copy(&gone->older_ids, &state->ids)
                 : recent_advance(gone, state->serial)) {
        free(gone->recent);
        gone->recent = NULL;
        return;
    }
    if (is_reset) {
        gone->recent_after = state->serial;
        return;
    }
    LIST_FOR_EACH(removals, link)
    {
        gone->recent[pending_of(link)->serial % GONE_RECENT_MAX] = pending_of(link)->id;
    }
}

bool gone_are_doubts_accounted(const struct gone_state *state, const struct accounted *accounted)
{
    for (uint32_t i = 0; state->doubted.count > 0 && i < state->skipped_lasts.count; i++) {
        const struct version_entry *last = &state->skipped_lasts.entries[i];
        uint64_t newest = version_vector_get(&state->ids, last->actor);
        uint64_t known = version_vector_get(&accounted->removals, last->actor);
        if (known < newest && known < last->counter) {
            return false;
        }
    }
    return true;
}

uint64_t gone_accounted_serial(const struct gone *gone, const struct accounted *accounted)
{
    const struct gone_state *state = &gone->state;
    if (accounted->losses != state->losses) {
        return 0;
    }
    if (version_vector_includes(&accounted->removals, &state->ids)) {
        return state->serial;
    }
    if (!gone->recent || !version_vector_includes(&accounted->removals, &gone->older_ids)) {
        return 0;
    }
    uint64_t serial = gone->recent_after;
    while (
        serial < state->serial &&
        version_vector_covers(&accounted->removals, gone->recent[(serial + 1) % GONE_RECENT_MAX])) {
        serial++;
    }
    bool passes_doubts =
        serial >= state->doubted_serial && !gone_are_doubts_accounted(state, accounted);
    return passes_doubts ? state->doubted_serial - 1 : serial;
}

static void note_name(struct gone *gone, const struct pending_removal *pending)
{
    struct removed_name *name = &gone->names[pending->serial % GONE_NAMES_MAX];
    *name = (struct removed_name){.serial = pending->serial};
    name->hash = pending->glob ? 0 : gone_hash_name(gone, pending->removal.names.text);
    bool is_exact;
    struct bytes prefix =
        pending->glob ? glob_prefix(pending->glob, &is_exact) : pending->removal.names.text;
    for (; name->prefix_length < prefix.length && name->prefix_length < sizeof name->prefix;
         name->prefix_length++) {
        name->prefix[name->prefix_length] = prefix.data[name->prefix_length];
    }
}

static void note_erasure(struct gone *gone, const struct pending_removal *pending)
{
    if (pending->removal.is_erasure) {
        gone->erasures[gone->erasures_count++ % GONE_ERASURES_MAX] = (struct erased_name){
            .serial = pending->serial,
            .hash = pending->glob ? 0 : gone_hash_name(gone, pending->removal.names.text),
        };
    }
}

void gone_add(struct gone *gone, struct list_node *removals, struct gone_state *state)
{
    uint64_t count = 0;
    pthread_rwlock_wrlock(&gone->lock);
    LIST_FOR_EACH(removals, link)
    {
        count++;
        note_name(gone, pending_of(link));
        note_erasure(gone, pending_of(link));
        replaced_names_add(&gone->replaced, pending_of(link));
        if (pending_of(link)->removal.is_behind_seals) {
            gone->behind_seals_serial = pending_of(link)->serial;
        }
    }
    if (gone->state.serial + count != state->serial) {
        gone->all_pending_after = state->serial; // a loss, holes, or settled removals at a start
    }
    if (gone->state.serial == 0 && count != state->serial) {
        replaced_names_restore(&gone->replaced, &state->ids);
    }
    recent_add(gone, removals, state);
    gone_set_mark(gone, state);
    LIST_FOR_EACH(removals, link)
    {
        link_removal(gone, pending_of(link));
        atomic_fetch_add(&gone->pending_count, 1);
        atomic_fetch_add(&gone->pending_trims, pending_of(link)->removal.trimmed.length > 0);
    }
    list_append_all(&gone->pending, removals);
    if (atomic_load(&gone->pending_count) > 2 * gone->buckets_count) {
        link_all(gone);
    }
    struct gone_state before = gone->state;
    gone->state = *state;
    *state = before;
    pthread_rwlock_unlock(&gone->lock);
}

void gone_set_branches(struct gone *gone, const struct own_branches *branches)
{
    if (event_id_compare(branches->spared, gone->branches.spared) != 0 ||
        event_id_compare(branches->rescued, gone->branches.rescued) != 0) {
        pthread_rwlock_wrlock(&gone->lock);
        gone->branches = *branches;
        pthread_rwlock_unlock(&gone->lock);
    }
}

static void linger_or_free(struct gone *gone, struct pending_removal *settled)
{
    struct pending_removal **place = &gone->lingering[settled->serial % GONE_LINGERING_MAX];
    size_t length = settled->removal.trimmed.length;
    struct pending_removal *freed = settled;
    if (length > 0 && length <= LINGERING_BYTES_MAX &&
        (!*place || (*place)->serial < settled->serial)) {
        list_remove(&settled->link);
        freed = *place;
        *place = settled;
    }
    if (freed) {
        pending_removal_free(freed);
    }
}

void gone_drop(struct gone *gone, struct pending_removal *const *settled, size_t count)
{
    pthread_rwlock_wrlock(&gone->lock);
    for (size_t i = 0; i < count; i++) {
        *settled[i]->place = settled[i]->next;
        if (settled[i]->next) {
            settled[i]->next->place = settled[i]->place;
        }
        atomic_fetch_sub(&gone->pending_trims, settled[i]->removal.trimmed.length > 0);
        if (settled[i]->serial > gone->all_pending_after) {
            gone->all_pending_after = settled[i]->serial;
        }
        linger_or_free(gone, settled[i]);
    }
    size_t left = atomic_fetch_sub(&gone->pending_count, count) - count;
    if (left <= FEW_REMOVALS || left < gone->buckets_count / 4) {
        link_all(gone);
    }
    pthread_rwlock_unlock(&gone->lock);
}

// --- Hiding --------------------------------------------------------------------------------------

uint64_t gone_serial(struct gone *gone)
{
    pthread_rwlock_rdlock(&gone->lock);
    uint64_t serial = gone->state.serial;
    pthread_rwlock_unlock(&gone->lock);
    return serial;
}

const struct pending_removal *gone_chain(struct gone *gone, struct bytes name)
{
    return name.length == 0 ? gone->patterns : *bucket_of(gone, name);
}

// The positions of the chunk that lie inside the removal's position and are not swept yet.
static uint64_t positions_reached(const struct pending_removal *pending,
                                  const struct chunk_header *header)
{
    if (version_vector_get(&pending->swept, header->actor) >= chunk_last(header)) {
        return 0;
    }
    struct event_id first = {.counter = header->first, .actor = header->actor};
    return removal_positions(&pending->removal, first, header->count) & ~header->gone;
}

static bool may_hide_locked(struct gone *gone, const struct chunk_header *header)
{
    if (!gone->is_reach_unknown &&
        version_vector_get(&gone->reach, header->actor) < header->first) {
        return false;
    }
    if (atomic_load(&gone->pending_count) > FEW_REMOVALS) {
        return header->gone != chunk_positions(header);
    }
    LIST_FOR_EACH(&gone->pending, link)
    {
        if (positions_reached(pending_of(link), header) != 0) {
            return true;
        }
    }
    return false;
}

bool gone_may_hide(struct gone *gone, const struct chunk_header *header)
{
    if (atomic_load(&gone->pending_count) == 0) {
        return false;
    }
    pthread_rwlock_rdlock(&gone->lock);
    bool may_hide = may_hide_locked(gone, header);
    pthread_rwlock_unlock(&gone->lock);
    return may_hide;
}

// Returns those of the positions in `left` that a removal of this chain takes.
static uint64_t mask_by_chain(const struct pending_removal *pending, uint64_t serial,
                              const struct chunk_header *header, const struct event *events,
                              uint64_t left)
{
    uint64_t mask = 0;
    for (; pending && left != 0; pending = pending->next) {
        int from = __builtin_ctzll(left);
        const struct event_id first = {.counter = header->first + (unsigned)from,
                                       .actor = header->actor};
        unsigned count = (unsigned)(64 - __builtin_clzll(left) - from);
        uint64_t inside = pending->serial <= serial
                              ? removal_positions(&pending->removal, first, count) << from
                              : 0;
        for (inside &= left; inside != 0; inside &= inside - 1) {
            int i = __builtin_ctzll(inside);
            if (removal_matches(&pending->removal, NULL, &events[i], header->timestamp_ms)) {
                mask |= (uint64_t)1 << i;
            }
        }
        left &= ~mask;
    }
    return mask;
}

// A name may have very many pending removals, so its events share one walk through a long chain.
static uint64_t mask_by_names(struct gone *gone, uint64_t serial, const struct chunk_header *header,
                              const struct event *events, uint64_t left)
{
    uint64_t mask = 0;
    while (left != 0) {
        struct bytes name = events[__builtin_ctzll(left)].name;
        const struct pending_removal *chain = *bucket_of(gone, name);
        uint64_t same = left & -left;
        bool is_long = chain && chain->next && chain->next->next;
        for (uint64_t rest = is_long ? left : 0; rest != 0; rest &= rest - 1) {
            same |= bytes_equal(events[__builtin_ctzll(rest)].name, name) ? rest & -rest : 0;
        }
        mask |= mask_by_chain(chain, serial, header, events, same);
        left &= ~same;
    }
    return mask;
}

static uint64_t mask_locked(struct gone *gone, uint64_t serial, const struct chunk_header *header,
                            const struct event *events)
{
    uint64_t mask = header->gone;
    for (const struct pending_removal *pending = gone->patterns; pending; pending = pending->next) {
        uint64_t left = pending->serial <= serial ? positions_reached(pending, header) & ~mask : 0;
        for (; left != 0; left &= left - 1) {
            int i = __builtin_ctzll(left);
            if (removal_matches(&pending->removal, pending->glob, &events[i],
                                header->timestamp_ms)) {
                mask |= (uint64_t)1 << i;
            }
        }
    }
    return mask | mask_by_names(gone, serial, header, events, chunk_positions(header) & ~mask);
}

int gone_mask(struct gone *gone, uint64_t serial, const struct chunk_header *header,
              struct bytes chunk, struct buffer *scratch, uint64_t *mask_out)
{
    struct event events[CHUNK_EVENTS_MAX];
    struct bytes body;
    *mask_out = header->gone;
    if (!gone_may_hide(gone, header)) {
        return 0;
    }
    int err = chunk_body(header, chunk, scratch, &body);
    if (err) {
        return err;
    }
    for (unsigned i = 0; i < header->count; i++) {
        if (event_next(&body, &events[i])) {
            return ERR_CORRUPT;
        }
    }
    pthread_rwlock_rdlock(&gone->lock);
    *mask_out = mask_locked(gone, serial, header, events);
    pthread_rwlock_unlock(&gone->lock);
    return 0;
}
