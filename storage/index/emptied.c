// A name is emptied when the sweep has taken all its events. A rebuilt index would not have it, so
// walks of names and the count leave it out until then. The marks are a bitmap in memory, by
// number.
//
// A place in the log never regains an event while the process runs, so only a new event ends a
// mark. The indexing thread sets and clears marks. It judges by the view, and clears a mark before
// it publishes a view with a new event of that name.

#include "storage/index/internal.h"

#include <stdlib.h>

enum {
    PAGE_WORDS = (1 << EMPTIED_PAGE_BITS) / 64,
    STEP_HITS_MAX = 4096, // a name with more stays until the index is rebuilt
    LIVE_NAME_WORK = 4,
    FREE_HITS =
        16, // of a name that may be emptied; an append has to come before it is marked again
    // A round misses the events that are added but not in the view yet, and the next one has them.
    ROUNDS_AFTER_SWEEP = 2,
};

// --- Marks -------------------------------------------------------------------------------------

static _Atomic uint64_t *word_of(const struct emptied_names *emptied, uint32_t number)
{
    _Atomic uint64_t *page = atomic_load(&emptied->pages[number >> EMPTIED_PAGE_BITS]);
    return page ? &page[number / 64 % PAGE_WORDS] : NULL;
}

bool emptied_has(const struct emptied_names *emptied, uint32_t number)
{
    _Atomic uint64_t *word = word_of(emptied, number);
    return word && (atomic_load(word) >> number % 64 & 1);
}

static int mark_name(struct index *index, uint32_t number)
{
    struct emptied_names *emptied = &index->emptied;
    if (!word_of(emptied, number)) {
        _Atomic uint64_t *page = calloc(PAGE_WORDS, sizeof *page);
        if (!page) {
            return ERR_MEMORY;
        }
        atomic_store(&emptied->pages[number >> EMPTIED_PAGE_BITS], page);
    }
    atomic_fetch_or(word_of(emptied, number), (uint64_t)1 << number % 64);
    atomic_fetch_add(&emptied->count, 1);
    index->system_names.is_stale |= number < index->system_names.numbers_end;
    return 0;
}

void index_revive_names(struct index *index)
{
    struct emptied_names *emptied = &index->emptied;
    const struct accumulator *added = &index->added;
    if (atomic_load(&emptied->count) == 0) {
        return;
    }
    for (size_t i = index->view->state.events - index->state.events; i < added->events_count; i++) {
        uint32_t number = added->events[i].number;
        if (emptied_has(emptied, number)) {
            atomic_fetch_and(word_of(emptied, number), ~((uint64_t)1 << number % 64));
            atomic_fetch_sub(&emptied->count, 1);
            index->system_names.is_stale |= number < index->system_names.numbers_end;
        }
    }
}

// Readers may be looking at the pages, so they stay.
void emptied_clear(struct emptied_names *emptied)
{
    for (size_t i = 0; i < EMPTIED_PAGES; i++) {
        _Atomic uint64_t *page = atomic_load(&emptied->pages[i]);
        for (size_t j = 0; page && j < PAGE_WORDS; j++) {
            atomic_store_explicit(&page[j], 0, memory_order_relaxed);
        }
    }
    atomic_store(&emptied->count, 0);
    emptied->is_surveying = false;
    emptied->rounds_due = ROUNDS_AFTER_SWEEP;
}

void emptied_deinit(struct emptied_names *emptied)
{
    for (size_t i = 0; i < EMPTIED_PAGES; i++) {
        free((void *)atomic_load(&emptied->pages[i]));
    }
}

uint64_t index_emptied_count(const struct index *index)
{
    return atomic_load(&index->emptied.count);
}

// --- The survey --------------------------------------------------------------------------------

// The members of one group that are being looked at.
struct group_survey {
    struct index_survey *survey;
    uint64_t swept[GROUP_BITMAP_WORDS]; // no remaining event was found so far
    uint64_t open[GROUP_BITMAP_WORDS];  // of those: they have events between their ends
    struct index_extent extent;         // of the open ones
    uint64_t open_hits;
};

static void keep_member(struct group_survey *group, unsigned member)
{
    group->survey->work += LIVE_NAME_WORK + FREE_HITS;
    group->swept[member / 64] &= ~((uint64_t)1 << member % 64);
    group->open[member / 64] &= ~((uint64_t)1 << member % 64);
}

static bool has_open_members(const struct group_survey *group)
{
    const uint64_t none[GROUP_BITMAP_WORDS] = {0};
    return memcmp(group->open, none, sizeof none) != 0;
}

static bool is_event_swept(struct index_survey *survey, struct event_id id)
{
    const struct index_hit hit = {.first = id.counter, .actor = id.actor, .positions = 1};
    return survey->is_swept(survey->context, &hit);
}

// Most names are decided by their first and last event.
static void check_ends(struct group_survey *group, unsigned member,
                       const struct posting_totals *totals)
{
    if (totals->events == 0 || totals->hits > STEP_HITS_MAX ||
        !is_event_swept(group->survey, totals->last) ||
        !is_event_swept(group->survey, totals->first)) {
        group->survey->work += LIVE_NAME_WORK;
        return;
    }
    bitmap_set(group->swept, member);
    if (totals->events <= 2) {
        return;
    }
    struct index_extent *extent = &group->extent;
    struct index_extent own = index_extent_of(totals, UINT32_MAX);
    extent->window_first =
        own.window_first < extent->window_first ? own.window_first : extent->window_first;
    extent->window_last =
        own.window_last > extent->window_last ? own.window_last : extent->window_last;
    bitmap_set(group->open, member);
    group->open_hits += totals->hits;
    group->survey->work += totals->hits > FREE_HITS ? totals->hits - FREE_HITS : 0;
}

static int check_section(void *context, uint8_t member, const struct posting_block *block,
                         struct bytes bytes)
{
    struct group_survey *group = context;
    struct posting_section section;
    struct index_hit hit;
    int result = posting_section_parse(block, bytes, &section);
    while (result == 0 && (result = posting_section_next(&section, &hit)) == 0) {
        if (!group->survey->is_swept(group->survey->context, &hit)) {
            keep_member(group, member);
            return 0;
        }
    }
    return result == POSTING_END ? 0 : result;
}

static int check_postings(struct index *index, struct group_survey *group, uint32_t group_number)
{
    struct group_read read = {
        .disk = index->disk,
        .view = index->view,
        .wanted = group->open,
        .group = group_number,
        .section = check_section,
        .context = group,
    };
    struct buffer places = {0};
    int err = index_places_find(&read, &group->extent, 0, POSTING_WINDOW_MAX, &places);
    for (size_t at = 0; err == 0 && at < places.length && has_open_members(group);
         at += sizeof(struct block_place)) {
        struct block_place place;
        memcpy(&place, places.data + at, sizeof place);
        err = group_read_place(&read, &place);
        group->survey->work++;
    }
    buffer_deinit(&places);
    buffer_deinit(&read.value);
    return err;
}

static int check_tail(struct index *index, struct group_survey *group, uint32_t group_number)
{
    struct buffer hits = {0};
    int err = 0;
    for (unsigned member = 0; err == 0 && member < GROUP_MEMBERS; member++) {
        buffer_clear(&hits);
        if (bitmap_has(group->open, member)) {
            err = index_tail_hits(index->view, group_number * GROUP_MEMBERS + member, &hits);
        }
        for (size_t at = 0; at < hits.length && bitmap_has(group->open, member);
             at += sizeof(struct index_hit)) {
            struct index_hit hit;
            memcpy(&hit, hits.data + at, sizeof hit);
            if (!group->survey->is_swept(group->survey->context, &hit)) {
                keep_member(group, member);
            }
        }
    }
    buffer_deinit(&hits);
    return err;
}

// Looks at the names from `next` to the end of its group, or at fewer if they have many hits.
static int survey_group(struct index *index, struct index_survey *survey)
{
    struct emptied_names *emptied = &index->emptied;
    struct posting_totals totals[GROUP_MEMBERS];
    uint64_t wanted[GROUP_BITMAP_WORDS];
    struct group_survey group = {.survey = survey,
                                 .extent = {.window_first = UINT64_MAX, .part_first = UINT32_MAX}};
    const uint32_t group_number = emptied->next / GROUP_MEMBERS;
    const uint32_t first = group_number * GROUP_MEMBERS;
    memset(wanted, 0xff, sizeof wanted);
    int err = index_group_totals(index->disk, index->view, group_number, wanted, totals);
    if (err) {
        return err == INDEX_OUTDATED ? ERR_CORRUPT : err; // this thread has the newest view
    }
    for (; emptied->next < emptied->end && emptied->next - first < GROUP_MEMBERS &&
           group.open_hits < STEP_HITS_MAX;
         emptied->next++) {
        if (!emptied_has(emptied, emptied->next)) {
            check_ends(&group, emptied->next - first, &totals[emptied->next - first]);
        }
    }
    if (has_open_members(&group) && ((err = check_tail(index, &group, group_number)) != 0 ||
                                     (err = check_postings(index, &group, group_number)) != 0)) {
        return err;
    }
    for (unsigned member = 0; err == 0 && member < GROUP_MEMBERS; member++) {
        err = bitmap_has(group.swept, member) ? mark_name(index, first + member) : 0;
    }
    return err;
}

bool index_begin_survey(struct index *index, bool has_swept)
{
    struct emptied_names *emptied = &index->emptied;
    emptied->rounds_due = has_swept ? ROUNDS_AFTER_SWEEP : emptied->rounds_due;
    if (!emptied->is_surveying && emptied->rounds_due > 0) {
        emptied->rounds_due--;
        emptied->is_surveying = true;
        emptied->next = 0;
        emptied->end = index->view->state.names;
    }
    return emptied->is_surveying;
}

int index_step_survey(struct index *index, struct index_survey *survey)
{
    struct emptied_names *emptied = &index->emptied;
    while (emptied->is_surveying && emptied->next < emptied->end &&
           emptied_has(emptied, emptied->next)) {
        bool is_word_full = emptied->next % 64 == 0 && emptied->end - emptied->next >= 64 &&
                            atomic_load(word_of(emptied, emptied->next)) == UINT64_MAX;
        emptied->next += is_word_full ? 64 : 1;
    }
    emptied->is_surveying &= emptied->next < emptied->end;
    if (emptied->is_surveying) {
        return survey_group(index, survey);
    }
    // The round may have passed names that the sweep has emptied since.
    return emptied->rounds_due == ROUNDS_AFTER_SWEEP && index_begin_survey(index, false)
               ? 0
               : INDEX_END;
}
