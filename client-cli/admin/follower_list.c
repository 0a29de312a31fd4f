// Each follower is judged by its own coordinator. So the list takes a page of names, and asks
// about many of them at once.

#include "client-cli/admin/follower_list.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/admin/screen.h"
#include "client-cli/common/answer.h"
#include "client-cli/common/cell.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"

enum { ASKED_AT_ONCE = 64 };

void follower_list_deinit(struct follower_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        free(list->rows[i]);
    }
    free(list->rows);
    *list = (struct follower_list){0};
}

static void move_text(struct weir_bytes *text, char **place)
{
    if (text->length > 0) {
        memcpy(*place, text->data, text->length);
    }
    text->data = *place;
    *place += text->length;
}

// The copy and its texts are one allocation.
static int add_row(struct follower_list *list, const struct weir_follower *row)
{
    void *rows = reallocarray(list->rows, list->count + 1, sizeof(struct weir_follower *));
    if (!rows) {
        return ERR_MEMORY;
    }
    list->rows = rows;
    struct weir_follower *copy = malloc(sizeof *copy + row->name.length + row->kind.length +
                                        row->state.length + row->reason.length);
    if (!copy) {
        return ERR_MEMORY;
    }
    *copy = *row;
    char *place = (char *)(copy + 1);
    move_text(&copy->name, &place);
    move_text(&copy->kind, &place);
    move_text(&copy->state, &place);
    move_text(&copy->reason, &place);
    list->rows[list->count++] = copy;
    list->stalled_count += row->is_stalled;
    return 0;
}

static int take_row(struct follower_list *list, struct weir *weir, uint64_t ticket,
                    struct reason *reason)
{
    const struct weir_result *result = NULL;
    const struct weir_follower *row;
    int outcome = answer_await_success(weir, 0, ticket, -1, &result, reason);
    if (outcome != 0) {
        // It was deleted meanwhile.
        return outcome == WEIR_ERR_NOT_FOUND ? 0 : outcome;
    }
    int err = weir_result_follower(result, &row) == 0 ? add_row(list, row) : ERR_CORRUPT;
    return err == 0 ? 0 : reason_set(reason, err, "%s", err_text(err));
}

// `names` has C strings, one after the other.
static int load_rows(struct follower_list *list, struct weir *weir, struct bytes names,
                     struct reason *reason)
{
    int outcome = 0;
    for (size_t at = 0; outcome == 0 && at < names.length;) {
        uint64_t tickets[ASKED_AT_ONCE];
        size_t count = 0;
        for (; count < ASKED_AT_ONCE && at < names.length; count++) {
            const char *name = (const char *)names.data + at;
            int err = weir_followers_show(weir, name, NULL, &tickets[count]);
            if (err != 0) {
                return reason_set(reason, err, "%s", weir_reason_text(weir));
            }
            at += strlen(name) + 1;
        }
        for (size_t i = 0; outcome == 0 && i < count; i++) {
            outcome = take_row(list, weir, tickets[i], reason);
        }
    }
    return outcome;
}

struct name_page {
    struct buffer names;
    struct weir_bytes last; // points into `names`
    bool has_more;
};

static int turn_page(struct name_page *page, struct weir *weir, struct reason *reason)
{
    const struct weir_result *result = NULL;
    const char *name;
    uint64_t ticket;
    int outcome = weir_followers_list(weir, page->last, NULL, &ticket);
    if (outcome != 0) {
        return reason_set(reason, outcome, "%s", weir_reason_text(weir));
    }
    outcome = answer_await_success(weir, 0, ticket, -1, &result, reason);
    if (outcome != 0) {
        return outcome;
    }
    page->has_more = result->has_more;
    buffer_clear(&page->names);
    while ((outcome = weir_result_follower_name(result, &name)) == 0) {
        size_t start = page->names.length;
        if (buffer_append(&page->names, bytes_of(name, strlen(name) + 1)) != 0) {
            return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
        }
        page->last = (struct weir_bytes){page->names.data + start, strlen(name)};
    }
    return outcome < 0 ? reason_set(reason, outcome, "%s", weir_err_text(outcome)) : 0;
}

static bool has_parked(const struct weir_follower *row)
{
    return row->parked > 0 && row->parked != WEIR_FOLLOWER_UNKNOWN;
}

static int urgency_of(const struct weir_follower *row)
{
    return row->is_stalled ? 2 : has_parked(row);
}

static int compare_rows(const void *left, const void *right)
{
    const struct weir_follower *a = *(struct weir_follower *const *)left;
    const struct weir_follower *b = *(struct weir_follower *const *)right;
    int order = urgency_of(b) - urgency_of(a);
    return order != 0 ? order : bytes_compare(bytes_from(a->name), bytes_from(b->name));
}

int follower_list_load(struct follower_list *list, struct weir *weir, struct reason *reason)
{
    assert(list->count == 0);
    struct name_page page = {.has_more = true};
    int outcome = 0;
    while (outcome == 0 && page.has_more) {
        outcome = turn_page(&page, weir, reason);
        if (outcome == 0) {
            outcome = load_rows(list, weir, buffer_bytes(&page.names), reason);
        }
    }
    buffer_deinit(&page.names);
    if (list->count > 1) {
        qsort(list->rows, list->count, sizeof(struct weir_follower *), compare_rows);
    }
    return outcome;
}

static int print_word(struct output *output, struct weir_bytes word, size_t width, bool is_alarming)
{
    if (output_text(output, "%s", is_alarming ? output_paint(output, PAINT_ALARM) : "") != 0 ||
        status_append_plain(&output->buffer, word) != 0) {
        return ERR_MEMORY;
    }
    return output_text(output, "%s%*s ", is_alarming ? output_paint(output, PAINT_NONE) : "",
                       word.length < width ? (int)(width - word.length) : 0, "");
}

static int print_row(struct output *output, const struct weir_follower *row)
{
    if (print_word(output, row->kind, 9, false) != 0 ||
        print_word(output, row->state, 7, row->is_stalled) != 0 ||
        output_text(output, "%9s %9s %8s %s%7s%s  ",
                    cell_of_count(row->lag_events, row->is_lag_partial).text,
                    cell_of_duration(row->lag_ms).text, cell_of_duration(row->heard_ago_ms).text,
                    has_parked(row) ? output_paint(output, PAINT_ALARM) : "",
                    cell_of_count(row->parked, row->is_parked_partial).text,
                    output_paint(output, PAINT_NONE)) != 0 ||
        status_append_plain(&output->buffer, row->name) != 0 || output_text(output, "\n") != 0) {
        return ERR_MEMORY;
    }
    if (row->skipped > 0 && output_text(output, "  skipped %" PRIu64 " event%s\n", row->skipped,
                                        row->skipped == 1 ? "" : "s") != 0) {
        return ERR_MEMORY;
    }
    return screen_print_note(output, bytes_from(row->reason));
}

int follower_list_print(const struct follower_list *list, struct output *output)
{
    int err = output_text(output, "%s%-9s %-7s %9s %9s %8s %7s  NAME%s\n",
                          output_paint(output, PAINT_HEAD), "KIND", "STATE", "LAG", "LAG TIME",
                          "HEARD", "PARKED", output_paint(output, PAINT_NONE));
    for (size_t i = 0; err == 0 && i < list->count; i++) {
        err = print_row(output, list->rows[i]);
    }
    return err;
}
