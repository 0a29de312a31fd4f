// A source delivers the events of each actor in the order of their counters. So a cursor that is
// raised by the ids of the first copies is the exact place to go on after them.

#include "client-cli/link/link_batch.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/reading/resume_cursor.h"

enum { PART_HEAD_BYTES = 28 }; // without its namespace

static_assert(LINK_BATCH_PARTS_MAX + 2 <= WEIR_PARTS_MAX &&
                  LINK_BATCH_COPIES_MAX + 2 <= PRODUCE_EVENTS_MAX,
              "a position and a trim also fit");

void link_batch_clear(struct link_batch *batch)
{
    batch->chosen = batch->count;
    link_batch_drop_chosen(batch);
    batch->is_trial = false;
}

void link_batch_deinit(struct link_batch *batch)
{
    link_batch_clear(batch);
    free(batch->copies);
    free(batch->drafts);
}

static int grow_arrays(struct link_batch *batch)
{
    size_t capacity = batch->capacity > 0 ? 2 * batch->capacity : 16;
    struct link_copy *copies = realloc(batch->copies, capacity * sizeof *copies);
    if (!copies) {
        return ERR_MEMORY;
    }
    batch->copies = copies;
    struct weir_draft *drafts = realloc(batch->drafts, capacity * sizeof *drafts);
    if (!drafts) {
        return ERR_MEMORY;
    }
    batch->drafts = drafts;
    batch->capacity = capacity;
    return 0;
}

// A single copy always counts as fitting, because only the target can refuse it.
static bool exceeds_transaction(size_t copies, size_t parts, size_t bytes)
{
    return copies > 1 && (copies > LINK_BATCH_COPIES_MAX || parts > LINK_BATCH_PARTS_MAX ||
                          bytes > LINK_BATCH_BYTES_MAX);
}

// The parts are not known until the copies are chosen.
static bool is_overfull(const struct link_batch *batch)
{
    return exceeds_transaction(batch->count, 0, batch->bytes);
}

bool link_batch_has_room(const struct link_batch *batch, size_t bytes_max)
{
    return !is_overfull(batch) && (batch->open > 0 || batch->bytes < bytes_max);
}

int link_batch_take(struct link_batch *batch, struct link_copy *copy)
{
    assert(batch->chosen == 0 && !batch->is_trial && !is_overfull(batch));
    if (batch->first > 0) {
        memmove(batch->copies, batch->copies + batch->first, batch->count * sizeof *copy);
        batch->first = 0;
    }
    if (batch->count == batch->capacity && grow_arrays(batch) != 0) {
        link_copy_deinit(copy);
        return ERR_MEMORY;
    }
    batch->copies[batch->count++] = *copy;
    batch->bytes += copy->bytes;
    batch->open++;
    return 0;
}

void link_batch_note_safe_point(struct link_batch *batch)
{
    if (batch->open > 0) {
        batch->copies[batch->first + batch->count - 1].is_safe = true;
        batch->open = 0;
    }
}

void link_batch_drop_open(struct link_batch *batch)
{
    assert(batch->chosen == 0 && batch->suspects == 0);
    for (; batch->open > 0; batch->open--) {
        struct link_copy *copy = &batch->copies[batch->first + --batch->count];
        batch->bytes -= copy->bytes;
        link_copy_deinit(copy);
    }
}

bool link_batch_is_ready(const struct link_batch *batch)
{
    return batch->count > batch->open || batch->suspects > 0 || is_overfull(batch);
}

// Plain copies share a part whatever their namespaces; numbered ones need one namespace.
static bool continues_part(const struct link_copy *last, const struct link_copy *copy,
                           bool keeps_numbers)
{
    if (last->number == 0 || copy->number == 0) {
        return last->number == copy->number;
    }
    return strcmp(last->draft.name, copy->draft.name) == 0 &&
           (!keeps_numbers || copy->number == last->number + 1);
}

static int append_parts(const struct link_batch *batch, bool keeps_numbers, struct buffer *parts)
{
    for (size_t start = 0, end = 0; start < batch->chosen; start = end) {
        const struct link_copy *copies = batch->copies + batch->first;
        do {
            end++;
        } while (end < batch->chosen &&
                 continues_part(&copies[end - 1], &copies[end], keeps_numbers));
        uint64_t number = copies[start].number;
        const struct weir_part part = {
            .size = sizeof part,
            .expect = number == 0     ? WEIR_EXPECT_NO_NUMBER
                      : keeps_numbers ? WEIR_EXPECT_VERSION
                                      : WEIR_EXPECT_ANY,
            .version = number > 0 && keeps_numbers ? number - 1 : 0,
            .drafts = batch->drafts + start,
            .drafts_count = end - start,
        };
        if (buffer_append(parts, bytes_of(&part, sizeof part)) != 0) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Returns how many of the copies fit into one transaction.
static size_t count_fitting(const struct link_batch *batch, bool keeps_numbers)
{
    size_t parts = 0;
    size_t bytes = 0;
    for (size_t i = 0; i < batch->count; i++) {
        const struct link_copy *copy = &batch->copies[batch->first + i];
        if (i == 0 || !continues_part(copy - 1, copy, keeps_numbers)) {
            parts++;
            bytes += PART_HEAD_BYTES + strlen(copy->draft.name);
        }
        bytes += copy->bytes;
        if (exceeds_transaction(i + 1, parts, bytes)) {
            return i;
        }
    }
    return batch->count;
}

// Returns the number of copies before the best safe point among the fitting ones, or 0. Only the
// first safe point may lie beyond `count_max`.
static size_t find_safe_point(const struct link_batch *batch, size_t fitting, size_t count_max,
                              size_t bytes_max)
{
    size_t safe = 0;
    size_t bytes = 0;
    for (size_t i = 0; i < fitting && (safe == 0 || i < count_max); i++) {
        const struct link_copy *copy = &batch->copies[batch->first + i];
        bytes += copy->bytes;
        safe = copy->is_safe ? i + 1 : safe;
        if (copy->is_safe && bytes >= bytes_max) {
            break;
        }
    }
    return safe;
}

int link_batch_choose(struct link_batch *batch, size_t bytes_max, bool keeps_numbers,
                      struct buffer *parts)
{
    assert(bytes_max > 0 && batch->suspects <= batch->count);
    size_t fitting = count_fitting(batch, keeps_numbers);
    size_t half = batch->suspects > 0 ? (batch->suspects + 1) / 2 : batch->count;
    size_t safe = find_safe_point(batch, fitting, batch->is_wary ? 1 : half, bytes_max);
    batch->chosen = safe;
    batch->cut = LINK_CUT_NONE;
    if (batch->suspects > 0 && (safe == 0 || (safe > half && safe >= batch->suspects))) {
        batch->chosen = half < fitting ? half : fitting;
        batch->cut = LINK_CUT_SEARCH;
    } else if (safe == 0 && fitting < batch->count) {
        batch->chosen = fitting;
        batch->cut = LINK_CUT_LIMIT;
    }
    batch->chosen_bytes = 0;
    for (size_t i = 0; i < batch->chosen; i++) {
        batch->drafts[i] = batch->copies[batch->first + i].draft;
        batch->chosen_bytes += batch->copies[batch->first + i].bytes;
    }
    return append_parts(batch, keeps_numbers, parts);
}

uint64_t link_batch_count_skipped(const struct link_batch *batch)
{
    uint64_t skipped = 0;
    for (size_t i = 0; i < batch->chosen; i++) {
        skipped += batch->copies[batch->first + i].skipped;
    }
    return skipped;
}

char *link_batch_raise_cursor(const struct link_batch *batch, const char *cursor)
{
    struct version_vector vector = {0};
    struct buffer accounted = {0};
    struct buffer text = {0};
    int err = resume_cursor_parse(bytes_of_text(cursor), &vector, &accounted, NULL);
    assert(err == 0 || err == ERR_MEMORY);
    for (size_t i = 0; err == 0 && i < batch->chosen; i++) {
        struct weir_id id = batch->copies[batch->first + i].original;
        err = version_vector_raise(&vector, id.actor, id.counter);
    }
    if (err != 0 || resume_cursor_format(&vector, buffer_bytes(&accounted), &text) != 0 ||
        buffer_append(&text, bytes_of("", 1)) != 0) {
        buffer_deinit(&text);
        text.data = NULL;
    }
    version_vector_deinit(&vector);
    buffer_deinit(&accounted);
    return (char *)text.data;
}

void link_batch_drop_chosen(struct link_batch *batch)
{
    assert(batch->chosen <= batch->count);
    for (size_t i = 0; i < batch->chosen; i++) {
        struct link_copy *copy = &batch->copies[batch->first + i];
        batch->bytes -= copy->bytes;
        link_copy_deinit(copy);
    }
    batch->count -= batch->chosen;
    batch->first = batch->count > 0 ? batch->first + batch->chosen : 0;
    batch->suspects = batch->suspects > batch->chosen ? batch->suspects - batch->chosen : 0;
    batch->open = batch->open < batch->count ? batch->open : batch->count;
    batch->is_wary = false;
    batch->chosen = 0;
    batch->chosen_bytes = 0;
    batch->cut = LINK_CUT_NONE;
}

const struct link_copy *link_batch_blame_chosen(struct link_batch *batch)
{
    assert(batch->chosen > 0);
    batch->suspects = batch->chosen;
    return batch->chosen == 1 ? &batch->copies[batch->first] : NULL;
}

void link_batch_skip_misfit(struct link_batch *batch)
{
    assert(batch->chosen == 1);
    bool is_inside_produce = !batch->copies[batch->first].is_safe;
    link_batch_drop_chosen(batch);
    batch->suspects = is_inside_produce && batch->count > 0 ? 1 : 0;
    batch->is_wary = batch->count > 0;
}

void link_batch_make_plain(struct link_batch *batch, const char *name)
{
    for (size_t i = 0; i < batch->count; i++) {
        struct link_copy *copy = &batch->copies[batch->first + i];
        copy->number = strcmp(copy->draft.name, name) == 0 ? 0 : copy->number;
    }
}
