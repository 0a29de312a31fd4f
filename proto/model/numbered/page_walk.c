#include "proto/model/numbered/page_walk.h"

#include <assert.h>

static bool take_oldest(struct page_walk *walk, struct page_event *event_out)
{
    struct slice *slice = &walk->slice;
    if (slice->events.length == 0) {
        if (walk->rest.length == 0) {
            return false;
        }
        int err = slice_next(&walk->rest, slice);
        assert(err == 0);
    }
    event_next_trusted(&slice->events, &event_out->event);
    event_out->slice = *slice;
    event_out->slice.count = 1;
    event_out->slice.events = event_out->event.encoded;
    slice->first++;
    bool has_number = event_number_of(&event_out->event, &event_out->number);
    assert(has_number);
    return true;
}

static void load_next(struct page_walk *walk)
{
    struct buffer *stack = &walk->stack;
    if (stack->length == 0) {
        walk->has_next = take_oldest(walk, &walk->next);
        return;
    }
    stack->length -= sizeof walk->next;
    memcpy(&walk->next, stack->data + stack->length, sizeof walk->next);
    walk->has_next = true;
}

int page_walk_begin(struct page_walk *walk, const struct number_page *page, struct bytes slices)
{
    *walk = (struct page_walk){.page = *page, .rest = slices, .stack = walk->stack};
    buffer_clear(&walk->stack);
    struct page_event event;
    while (!page->is_forward && take_oldest(walk, &event)) {
        if (buffer_append(&walk->stack, bytes_of(&event, sizeof event))) {
            return ERR_MEMORY;
        }
    }
    load_next(walk);
    return 0;
}

void page_walk_deinit(struct page_walk *walk)
{
    buffer_deinit(&walk->stack);
    *walk = (struct page_walk){0};
}

static uint64_t next_number(const struct page_walk *walk)
{
    return walk->has_next ? walk->next.number.number : 0;
}

struct number_range page_walk_gap(const struct page_walk *walk)
{
    struct number_page page = walk->page;
    return number_page_pass(&page, next_number(walk));
}

void page_walk_pass_gap(struct page_walk *walk)
{
    struct number_range *covered = &walk->page.covered;
    if (!walk->has_next) {
        *covered = (struct number_range){0};
    } else if (walk->page.is_forward) {
        covered->first = next_number(walk);
    } else {
        covered->last = next_number(walk);
    }
}

bool page_walk_next(struct page_walk *walk, struct page_event *event_out)
{
    (void)number_page_pass(&walk->page, next_number(walk));
    if (!walk->has_next) {
        return false;
    }
    *event_out = walk->next;
    load_next(walk);
    return true;
}

uint64_t slices_first_number(struct bytes slices)
{
    struct page_walk walk = {.rest = slices};
    struct page_event event;
    bool has_event = take_oldest(&walk, &event);
    assert(has_event);
    return event.number.number;
}

uint64_t slices_last_number(struct bytes slices)
{
    struct slice slice;
    do {
        int err = slice_next(&slices, &slice);
        assert(err == 0);
    } while (slices.length > 0);
    struct event event;
    do {
        event_next_trusted(&slice.events, &event);
    } while (slice.events.length > 0);
    return event_number_or_0((struct event_id){.actor = slice.actor}, &event);
}
