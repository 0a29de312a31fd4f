// The history has exact ids, not a cursor. A file may hold any selection of the source's events,
// and a cursor would make a later import skip those that an earlier selection left out.
//
// The ids of another token are filed under each of its rights. So a lookup tries the namespace
// itself, and each subtree that contains it.

#include "client-cli/produce/import_history.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/views.h"
#include "proto/base/hash.h"
#include "proto/base/list.h"
#include "proto/model/events/import_record.h"

enum { PAIR_TEXT_SIZE = 2 * 21 + 1 };

struct id_run {
    struct tree_node node; // by the actor and the first counter
    uint64_t end;          // after the last counter
};

static struct id_run *run_of(struct tree_node *node, uint64_t actor)
{
    return node && node->high == actor ? container_of(node, struct id_run, node) : NULL;
}

static void remove_run(struct tree *runs, struct tree_node *node)
{
    tree_remove(runs, node);
    free(container_of(node, struct id_run, node));
}

void import_history_deinit(struct import_history *history)
{
    while (history->recorded.first) {
        remove_run(&history->recorded, history->recorded.first);
    }
    while (history->by_right.first) {
        remove_run(&history->by_right, history->by_right.first);
    }
    while (history->unsaved.first) {
        remove_run(&history->unsaved, history->unsaved.first);
    }
}

// Merges the run with those that it overlaps or touches.
static int add_run(struct tree *runs, uint64_t actor, uint64_t first, uint64_t end)
{
    struct id_run *run = run_of(tree_at_or_below(runs, actor, first), actor);
    if (!run || run->end < first) {
        run = malloc(sizeof *run);
        if (!run) {
            return ERR_MEMORY;
        }
        *run = (struct id_run){.node = {.high = actor, .low = first}, .end = end};
        tree_insert(runs, &run->node);
    }
    run->end = end > run->end ? end : run->end;
    struct id_run *next;
    while ((next = run_of(run->node.next, actor)) != NULL && next->node.low <= run->end) {
        run->end = next->end > run->end ? next->end : run->end;
        remove_run(runs, &next->node);
    }
    return 0;
}

// --- Reading -----------------------------------------------------------------------------------

bool import_history_take_number(struct bytes *rest, uint64_t *number_out)
{
    uint64_t number = 0;
    size_t i = 0;
    for (; i < rest->length && rest->data[i] >= '0' && rest->data[i] <= '9'; i++) {
        if (__builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, rest->data[i] - '0', &number)) {
            return false;
        }
    }
    if (i == 0 || i == rest->length || rest->data[i] != ' ') {
        return false;
    }
    *rest = bytes_of(rest->data + i + 1, rest->length - i - 1);
    *number_out = number;
    return true;
}

static int read_runs(struct tree *runs, uint64_t actor, struct bytes rest)
{
    uint64_t end = 0;
    uint64_t distance;
    uint64_t length;
    while (import_history_take_number(&rest, &distance) &&
           import_history_take_number(&rest, &length)) {
        uint64_t first;
        if (__builtin_add_overflow(end, distance, &first) ||
            __builtin_add_overflow(first, length, &end)) {
            return 0;
        }
        int err = add_run(runs, actor, first, end);
        if (err) {
            return err;
        }
    }
    return 0;
}

// `text` is a name, or a subtree without its "**".
static uint64_t key_of_right(struct bytes text, bool is_subtree, uint64_t actor)
{
    return hash64_keyed(text, 2 * actor + is_subtree);
}

static int read_for_rights(struct import_history *history, const struct weir_event *record,
                           uint64_t actor, struct bytes runs)
{
    struct weir_attribute attribute;
    size_t position = 0;
    int err = 0;
    while (err == 0 && weir_event_attribute(record, &position, &attribute) == 0) {
        struct bytes key = bytes_from(attribute.key);
        struct bytes text = bytes_from(attribute.value);
        if (bytes_equal(key, bytes_of_text(IMPORT_RECORD_NAME))) {
            err = read_runs(&history->by_right, key_of_right(text, false, actor), runs);
        } else if (bytes_equal(key, bytes_of_text(IMPORT_RECORD_SUBTREE)) && text.length >= 2) {
            text.length -= 2;
            err = read_runs(&history->by_right, key_of_right(text, true, actor), runs);
        }
    }
    return err;
}

int import_history_read(struct import_history *history, const char *cluster,
                        const struct weir_event *record, bool is_trusted)
{
    struct bytes rest = bytes_from(record->data);
    uint64_t source;
    uint64_t actor;
    if (!import_history_take_number(&rest, &source) || source != hash64(bytes_of_text(cluster)) ||
        !import_history_take_number(&rest, &actor)) {
        return 0;
    }
    return is_trusted ? read_runs(&history->recorded, actor, rest)
                      : read_for_rights(history, record, actor, rest);
}

static bool has_counter(struct tree *runs, uint64_t key, uint64_t counter)
{
    const struct id_run *run = run_of(tree_at_or_below(runs, key, counter), key);
    return run && counter < run->end;
}

bool import_history_has(struct import_history *history, struct weir_id id, struct bytes name)
{
    if (has_counter(&history->recorded, id.actor, id.counter)) {
        return true;
    }
    struct tree *runs = &history->by_right;
    if (!runs->first) {
        return false;
    }
    for (size_t length = 0; length <= name.length; length++) {
        if ((length == 0 || name.data[length - 1] == '/') &&
            has_counter(runs, key_of_right(bytes_of(name.data, length), true, id.actor),
                        id.counter)) {
            return true;
        }
    }
    return has_counter(runs, key_of_right(name, false, id.actor), id.counter);
}

// --- Writing -----------------------------------------------------------------------------------

int import_history_add(struct import_history *history, struct weir_id id)
{
    assert(!id_is_none(id));
    return add_run(&history->unsaved, id.actor, id.counter, id.counter + 1);
}

static int append_pair(struct buffer *out, uint64_t first, uint64_t second)
{
    char text[PAIR_TEXT_SIZE];
    snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64 " ", first, second);
    return buffer_append(out, bytes_of_text(text));
}

int import_history_write(struct import_history *history, const char *cluster, size_t length_max,
                         struct buffer *out)
{
    assert(!import_history_is_saved(history) && out->length == 0);
    uint64_t actor = history->unsaved.first->high;
    uint64_t end = 0;
    struct id_run *run;
    int err = append_pair(out, hash64(bytes_of_text(cluster)), actor);
    while (err == 0 && (run = run_of(history->unsaved.first, actor)) != NULL &&
           (end == 0 || out->length + PAIR_TEXT_SIZE <= length_max)) {
        err = append_pair(out, run->node.low - end, run->end - run->node.low);
        end = run->end;
        remove_run(&history->unsaved, &run->node);
    }
    return err;
}
