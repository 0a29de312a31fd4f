// The search for a filter's names may walk through millions of them, so it runs in steps. Names
// that the index gains meanwhile, or later, are left out. They have no event inside the watermark
// at which the search began, so the selection stays right for that watermark.

#include "storage/index/internal.h"

#include <stdlib.h>

#include "proto/base/planted.h"

enum { EXAMINED_PER_STEP = IS_CHECKED ? 32 : 16384 };

void index_selection_deinit(struct index_selection *selection)
{
    version_vector_deinit(&selection->watermark);
    buffer_deinit(&selection->after_name);
    buffer_deinit(&selection->numbers);
    *selection = (struct index_selection){0};
}

static int selection_begin(struct index_selection *selection, const struct index *index,
                           const struct index_view *view)
{
    index_selection_deinit(selection);
    selection->state = SELECTION_WALKING;
    selection->generation = index->generation;
    selection->revision = view->revision;
    selection->names_count = view->state.names;
    return version_vector_copy(&selection->watermark, &view->state.vector);
}

static int compare_numbers(const void *left, const void *right)
{
    uint32_t a = *(const uint32_t *)left;
    uint32_t b = *(const uint32_t *)right;
    return a < b ? -1 : a > b;
}

static size_t numbers_count(const struct index_selection *selection)
{
    return selection->numbers.length / sizeof(uint32_t);
}

static void selection_complete(struct index_selection *selection)
{
    selection->state = SELECTION_COMPLETE;
    buffer_deinit(&selection->after_name);
    if (numbers_count(selection) > 1) {
        qsort(selection->numbers.data, numbers_count(selection), sizeof(uint32_t), compare_numbers);
    }
}

static void selection_give_up(struct index_selection *selection)
{
    selection->state = SELECTION_TOO_COSTLY;
    buffer_deinit(&selection->after_name);
    buffer_deinit(&selection->numbers);
}

static int take_names(struct index_selection *selection, struct name_walk *walk,
                      struct selection_limits limits)
{
    struct bytes name;
    uint32_t number;
    int result;
    while ((result = name_walk_next(walk, &name, &number)) == 0 &&
           numbers_count(selection) < limits.selected_max) {
        if (buffer_append(&selection->numbers, bytes_of(&number, sizeof number))) {
            return ERR_MEMORY;
        }
    }
    selection->examined += walk->examined;
    if (result < 0) {
        return result;
    }
    if (result == NAME_WALK_PAUSE && selection->examined < limits.examined_max) {
        buffer_clear(&selection->after_name);
        return buffer_append(&selection->after_name, name);
    }
    if (result == NAME_WALK_END) {
        selection_complete(selection);
    } else {
        selection_give_up(selection);
    }
    return 0;
}

static int selection_walk(struct index_selection *selection, const struct index *index,
                          const struct filter *filter, struct selection_limits limits)
{
    uint64_t examined_max =
        limits.examined_max > selection->examined ? limits.examined_max - selection->examined : 0;
    if (limits.may_pause && examined_max > EXAMINED_PER_STEP) {
        examined_max = EXAMINED_PER_STEP;
    }
    struct name_walk walk;
    int err = name_walk_open(&walk, index, filter, selection->names_count, examined_max);
    if (err) {
        return err;
    }
    name_walk_seek(&walk, buffer_bytes(&selection->after_name));
    err = take_names(selection, &walk, limits);
    name_walk_close(&walk);
    return err;
}

int index_select(struct index *index, const struct index_view *view, const struct filter *filter,
                 struct selection_limits limits, struct index_selection *selection)
{
    bool is_valid = selection->state != SELECTION_NEW &&
                    selection->generation == index->generation &&
                    selection->revision == view->revision;
    int err = is_valid ? 0 : selection_begin(selection, index, view);
    if (err == 0 && selection->state == SELECTION_WALKING) {
        err = selection_walk(selection, index, filter, limits);
    }
    if (err) {
        index_selection_deinit(selection);
        return err;
    }
    if (selection->state == SELECTION_WALKING) {
        return INDEX_PAUSE;
    }
    return selection->state == SELECTION_COMPLETE ? 0 : INDEX_SCAN;
}
