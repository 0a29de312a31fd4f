// The store reports every removal that may concern a read. Numbers have no gaps, so a subscription
// with a lowest number can do better. It keeps the report as a doubt, and checks each step before
// it passes it: the step's own events first, and then pages up to the first event after the step.
// The doubt ends at the first event after the report's position. Checking step by step keeps the
// cost linear, however often the store reports.
//
// A gap is told, and its step is dropped and read again. A client that can only get an error has
// its whole replay checked first, so that the error comes before any event.
//
// After a start at a cursor, the subscription does not know its last number. It takes the last
// event that it can still see there. The gap after that event may have been delivered before, so
// the notice is only as certain as the report. The same holds if a filter may reject the events.
//
// A node that catches up may have bare holes in place of the last numbers of a namespace, and then
// finds no gap. So a cursor carries an open doubt to the next read, with the last known number.

#include "server/session/subscription/numbers.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/numbered/page_walk.h"
#include "server/session/query/page_read.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum { CHECK_EVENTS_FIRST = 256 };

enum check_phase {
    CHECK_ANCHOR, // looks for the last event at the cursor
    CHECK_PAGES,
    CHECK_END, // looks whether `last_gap` begins before the subscription's end
};

enum check_outcome { CHECK_READS = 0, CHECK_DONE = 1 };

struct number_check {
    struct read step; // the subscription's read, while the check uses its place
    enum check_phase phase;
    struct request_page request;
    struct page_read page;
    uint64_t next;            // the first number that is not looked at yet
    bool is_exact;            // the subscription has not passed `next`
    uint64_t left;            // events until the subscription's limit
    struct event_id previous; // the last event that was looked at
    struct number_range last_gap;
    bool is_settled; // an event after the report's position was reached

    // what is to be told
    struct number_range found;
    bool is_first_unknown;
    bool is_partly;
    bool is_certain;
};

static void check_free(struct number_check *check)
{
    if (check) {
        read_deinit(&check->step);
        page_read_deinit(&check->page);
        free(check);
    }
}

static void report_deinit(struct gone_report *report)
{
    buffer_deinit(&report->names);
    version_vector_deinit(&report->up_to);
    *report = (struct gone_report){0};
}

void subscription_numbers_deinit(struct subscription_numbers *numbers)
{
    check_free(numbers->check);
    report_deinit(&numbers->doubt);
    version_vector_deinit(&numbers->sound);
}

// Returns the highest id of a numbered event that the vector may hold, or the none id.
static struct event_id series_end(const struct version_vector *vector)
{
    struct event_id end = {0};
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct event_id id = {.counter = vector->entries[i].counter,
                                    .actor = vector->entries[i].actor};
        end = id.actor >= SERIES_ACTOR_MIN && event_id_compare(id, end) > 0 ? id : end;
    }
    return end;
}

static bool includes_series(const struct version_vector *vector, const struct version_vector *other)
{
    for (uint32_t i = 0; i < other->count; i++) {
        const struct version_entry *entry = &other->entries[i];
        if (entry->actor >= SERIES_ACTOR_MIN &&
            entry->counter > version_vector_get(vector, entry->actor)) {
            return false;
        }
    }
    return true;
}

static const struct version_vector *end_of(const struct subscription *subscription)
{
    assert(subscription->end.kind != END_NEVER);
    if (subscription->end.kind == END_CURSOR) {
        return &subscription->end.cursor;
    }
    bool has_goal = subscription->options.is_stable && subscription->state != SUBSCRIPTION_STARTING;
    return has_goal ? &subscription->frontier.goal : &subscription->upper;
}

void subscription_note_numbers(struct subscription *subscription, const struct block *block)
{
    assert(subscription->options.number_min > 0 && block->kind == BLOCK_SLICES);
    subscription->numbers.passed = slices_last_number(block_bytes(block));
    subscription->numbers.is_exact = !subscription->options.skips_numbers;
}

// --- Reports -----------------------------------------------------------------------------------

static int doubt_add(struct subscription *subscription, const struct gone_report *report)
{
    struct gone_report *doubt = &subscription->numbers.doubt;
    bool is_open = !includes_series(&subscription->cursor, &doubt->up_to);
    doubt->flags = is_open ? doubt->flags | report->flags : report->flags;
    doubt->covers_filter =
        report->covers_filter && version_vector_includes(&report->up_to, &doubt->up_to);
    version_vector_clear(&subscription->numbers.sound);
    buffer_clear(&doubt->names);
    if (buffer_append(&doubt->names, buffer_bytes(&report->names))) {
        return ERR_MEMORY;
    }
    return version_vector_merge(&doubt->up_to, &report->up_to);
}

// A group keeps its own account of removals.
static bool checks_numbers(const struct subscription *subscription)
{
    const struct session *session = subscription->session;
    return subscription->options.number_min > 0 && !session->ignores_gaps && !session->is_inside;
}

// The first event after `up_to` is to be checked, and `number` comes before it. ERR_MEMORY.
static int doubt_tail(struct subscription *subscription, const struct version_vector *up_to,
                      uint64_t number, bool is_exact)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    struct bytes name;
    bool has_name = filter_only_name(subscription->filter, &name);
    assert(has_name);
    numbers->tail.is_known = true;
    numbers->tail.is_exact = is_exact && !subscription->options.skips_numbers;
    numbers->tail.number = number;
    if (buffer_append(&numbers->doubt.names, name)) {
        return ERR_MEMORY;
    }
    return version_vector_copy(&numbers->doubt.up_to, up_to);
}

int subscription_doubt_version(struct subscription *subscription)
{
    if (!checks_numbers(subscription) ||
        store_port_gone_serial(subscription->session->service->port) == 0) {
        return 0;
    }
    return doubt_tail(subscription, &subscription->upper, subscription->options.number_min - 1,
                      true);
}

// An error passes the gap that it names, or leaves the cursor where the client had it.
struct open_tail subscription_open_tail(const struct subscription *subscription)
{
    const struct subscription_numbers *numbers = &subscription->numbers;
    bool has_failed = subscription->state == SUBSCRIPTION_OVER && subscription->outcome.reason == 0;
    bool is_open = subscription_numbers_are_in_doubt(numbers) && numbers->tail.is_known &&
                   numbers->passed <= numbers->tail.number &&
                   (event_id_is_none(numbers->tail.id) ||
                    version_vector_covers(&subscription->cursor, numbers->tail.id));
    if (!is_open || has_failed) {
        return (struct open_tail){0};
    }
    return (struct open_tail){.number = numbers->tail.number,
                              .at = series_end(&subscription->cursor),
                              .is_exact = numbers->tail.is_exact};
}

int subscription_resume_tail(struct subscription *subscription, const struct open_tail *tail)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    if (!checks_numbers(subscription) || event_id_is_none(tail->at) ||
        event_id_compare(tail->at, series_end(&subscription->cursor)) != 0) {
        return 0;
    }
    uint64_t before = subscription->options.number_min - 1;
    numbers->passed = tail->number > before ? tail->number : before;
    numbers->is_exact = tail->is_exact && !subscription->options.skips_numbers;
    numbers->doubt.flags = GONE_MAYBE; // counts only if the number is not exact
    return doubt_tail(subscription, &subscription->cursor, numbers->passed, tail->is_exact);
}

void subscription_doubt_report(struct subscription *subscription)
{
    struct gone_report *report = &subscription->read.gone;
    if (!checks_numbers(subscription)) {
        return;
    }
    subscription->numbers.missing = (struct number_range){0};
    if (!includes_series(&subscription->cursor, &report->up_to)) {
        // A lost range may take the version with it, and then it leaves no gap.
        if (report->flags & GONE_LOST || doubt_add(subscription, report)) {
            return;
        }
    }
    buffer_clear(&report->names);
}

// --- Looking at numbers --------------------------------------------------------------------------

static void add_gap(const struct subscription *subscription, struct number_check *check,
                    struct number_range gap, bool is_certain)
{
    const struct number_range told = subscription->numbers.told;
    if (told.first <= gap.first && gap.last <= told.last) {
        return;
    }
    if (check->found.last == 0) {
        check->found.first = gap.first;
        check->is_first_unknown = !check->is_exact;
    } else {
        check->is_partly = true;
    }
    check->found.last = gap.last;
    check->is_certain |= is_certain && !subscription->options.skips_numbers;
}

// Takes a gap that ends before the event `after`, or with that event if it had the last number.
static enum check_outcome take_gap(struct subscription *subscription, struct number_check *check,
                                   struct number_range gap, struct event_id after, bool is_tail)
{
    if (!check->is_exact && version_vector_covers(&subscription->cursor, after)) {
        return CHECK_READS;
    }
    if (subscription->end.kind != END_NEVER &&
        !version_vector_covers(end_of(subscription), after)) {
        check->last_gap = gap;
        return CHECK_DONE;
    }
    add_gap(subscription, check, gap, check->is_exact || is_tail);
    // An error names the first gap, so that the client can go on after it.
    bool takes_marks = (subscription->session->features & FEATURE_GONE) != 0;
    return takes_marks || check->found.last == 0 ? CHECK_READS : CHECK_DONE;
}

// The check covers the events up to this vector.
static const struct version_vector *bound_of(const struct subscription *subscription,
                                             const struct number_check *check)
{
    const struct read *step = &check->step;
    bool is_limited =
        subscription->options.limit > 0 && step->block &&
        step->block->events >= subscription->options.limit - subscription->output.delivered;
    bool is_last = subscription->state == SUBSCRIPTION_STARTING || (step->done && !is_limited);
    return is_last ? &subscription->upper : &step->vector;
}

static enum check_outcome take_events(struct subscription *subscription, struct number_check *check,
                                      const struct number_page *page, const struct block *block)
{
    struct page_walk walk = {0};
    int err = page_walk_begin(&walk, page, block ? block_bytes(block) : (struct bytes){0});
    assert(err == 0); // a forward walk needs no memory
    while (walk.has_next) {
        struct number_range gap = page_walk_gap(&walk);
        struct page_event event;
        (void)page_walk_next(&walk, &event);
        const struct event_id id = {.counter = event.slice.first, .actor = event.slice.actor};
        if (gap.last > 0 && take_gap(subscription, check, gap, id, false) == CHECK_DONE) {
            return CHECK_DONE;
        }
        check->next = event.number.number + 1;
        check->is_exact = !version_vector_covers(&subscription->cursor, id);
        check->previous = id;
        check->is_settled =
            event_id_compare(id, series_end(&subscription->numbers.doubt.up_to)) >= 0;
        if (check->is_settled || --check->left == 0 ||
            !version_vector_covers(bound_of(subscription, check), id)) {
            return CHECK_DONE;
        }
    }
    return CHECK_READS;
}

// --- The reads of a check ------------------------------------------------------------------------

static int begin_page(struct subscription *subscription, struct number_check *check)
{
    check->phase = CHECK_PAGES;
    return page_read_begin(&check->page, &subscription->read, subscription->session->service,
                           &check->request);
}

static int begin_anchor(struct subscription *subscription, struct number_check *check)
{
    const struct version_vector *held = store_port_served(subscription->session->service->port);
    const struct filter_entry entry = {.text = check->request.name, .is_exact = true};
    const struct filter_conditions numbered = {.number_min = 1};
    struct read *read = &subscription->read;
    struct reason reason;
    check->phase = CHECK_ANCHOR;
    read_init(read, READ_NEIGHBOR);
    read->neighbor.direction = -1;
    read->neighbor.position = series_end(&subscription->cursor);
    read->neighbor.position.counter++;
    for (uint32_t i = 0; i < held->count; i++) {
        const struct version_entry *here = &held->entries[i];
        uint64_t counter = version_vector_get(&subscription->cursor, here->actor);
        if (version_vector_set(&read->upper, here->actor,
                               counter < here->counter ? counter : here->counter)) {
            return ERR_MEMORY;
        }
    }
    return filter_new_with(&entry, 1, &numbered, &read->filter, &reason);
}

// Looks at the step's own events, and then prepares the pages after them.
static int begin_numbers(struct subscription *subscription, struct number_check *check)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    const struct block *block = subscription->options.skips_numbers ? NULL : check->step.block;
    const struct number_page step = {.covered = {check->next, UINT64_MAX}, .is_forward = true};
    if (take_events(subscription, check, &step, block) == CHECK_DONE) {
        return CHECK_DONE;
    }
    if (includes_series(&numbers->sound, bound_of(subscription, check))) {
        return CHECK_DONE;
    }
    check->request.first = check->next;
    check->request.events_max = block ? 1 : CHECK_EVENTS_FIRST;
    return begin_page(subscription, check);
}

static int take_anchor(struct subscription *subscription, struct number_check *check)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    const struct read *read = &subscription->read;
    assert(read->kind == READ_NEIGHBOR);
    if (read->result == 0 && !read->done) {
        return CHECK_READS;
    }
    if (read->block) {
        uint64_t number = slices_last_number(block_bytes(read->block));
        numbers->passed = number > numbers->passed ? number : numbers->passed;
        check->next = numbers->passed + 1;
        check->is_exact =
            event_id_compare(read->neighbor.found, series_end(&subscription->cursor)) == 0;
        check->previous = read->neighbor.found;
    }
    return begin_numbers(subscription, check);
}

static void note_tail(struct subscription_numbers *numbers, const struct number_check *check)
{
    uint64_t version = check->page.page.version;
    numbers->tail.is_known = true;
    numbers->tail.is_exact = check->is_exact;
    numbers->tail.number = version >= check->next ? version : check->next - 1;
    numbers->tail.id = check->page.version_id;
}

static int take_page(struct subscription *subscription, struct number_check *check)
{
    const struct service *service = subscription->session->service;
    struct page_read *page = &check->page;
    int result = page_read_advance(page, &subscription->read, service);
    if (result != PAGE_READ_DONE) {
        return result;
    }
    if (page->block) {
        if (take_events(subscription, check, &page->page, page->block) == CHECK_DONE) {
            return CHECK_DONE;
        }
        if (number_page_continue(&page->page, check->left, &check->request)) {
            return begin_page(subscription, check);
        }
    } else if (page->page.covered.last > 0 && take_gap(subscription, check, page->page.covered,
                                                       page->version_id, true) == CHECK_DONE) {
        return CHECK_DONE;
    }
    // The version is at least as new as the bound, so all numbers up to the bound were looked at.
    note_tail(&subscription->numbers, check);
    if (version_vector_copy(&subscription->numbers.sound, bound_of(subscription, check))) {
        return ERR_MEMORY;
    }
    return CHECK_DONE;
}

// Only the index can still know the id of a removed event. Without that id, the gap is told
// although it may begin after the end: its numbers are gone in either case.
static void take_end(struct subscription *subscription, struct number_check *check)
{
    const struct number_lookup *rows = &check->page.rows;
    bool is_known = !number_lookup_is_gone(rows);
    if (!is_known || version_vector_covers(end_of(subscription), number_lookup_id(rows))) {
        add_gap(subscription, check, check->last_gap, check->is_exact);
    }
}

// If the last gap may begin after the subscription's end, prepares the read that decides it.
static int look_at_end(struct subscription *subscription, struct number_check *check)
{
    if (check->last_gap.last == 0 ||
        event_id_compare(check->previous, series_end(end_of(subscription))) >= 0) {
        return CHECK_DONE;
    }
    check->phase = CHECK_END;
    number_lookup_prepare(&check->page.rows, &subscription->read, subscription->session->service,
                          check->request.name, check->last_gap.first);
    return CHECK_READS;
}

// --- The result ----------------------------------------------------------------------------------

// Puts the notice into the subscription's read. ERR_MEMORY.
static int make_notice(struct subscription *subscription, const struct number_check *check)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    struct gone_report *report = &subscription->read.gone;
    struct number_range told = check->found;
    bool is_partly = check->is_partly;
    // An earlier gap that is still ahead must stay told, or the two would be told in turns.
    if (numbers->told.last > numbers->passed) {
        is_partly |= numbers->is_told_partly || told.first > numbers->told.last + 1 ||
                     told.last + 1 < numbers->told.first;
        told.first = told.first < numbers->told.first ? told.first : numbers->told.first;
        told.last = told.last > numbers->told.last ? told.last : numbers->told.last;
    }
    numbers->told = told;
    numbers->is_told_partly = is_partly;
    numbers->missing = (struct number_range){check->is_first_unknown ? 0 : told.first, told.last};
    report->flags =
        (is_partly ? GONE_PARTLY : 0) | (check->is_certain ? 0 : numbers->doubt.flags & GONE_MAYBE);
    report->covers_filter = numbers->doubt.covers_filter;
    buffer_clear(&report->names);
    if (buffer_append(&report->names, check->request.name)) {
        return ERR_MEMORY;
    }
    return version_vector_copy(&report->up_to, &numbers->doubt.up_to);
}

// Gives the subscription its read back.
static int check_end(struct subscription *subscription)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    struct number_check *check = numbers->check;
    read_deinit(&subscription->read);
    subscription->read = check->step;
    check->step = (struct read){0};
    bool has_gap = check->found.last > 0;
    int err = has_gap ? make_notice(subscription, check) : 0;
    if (check->is_settled) {
        report_deinit(&numbers->doubt);
    }
    numbers->check = NULL;
    check_free(check);
    return err ? err : has_gap ? NUMBERS_MISSING : NUMBERS_SOUND;
}

// Takes an enum check_outcome or an error. Ends the check unless it needs another read.
static int check_continue(struct subscription *subscription, int outcome)
{
    if (outcome == CHECK_DONE) {
        outcome = look_at_end(subscription, subscription->numbers.check);
    }
    if (outcome == CHECK_DONE) {
        return check_end(subscription);
    }
    return outcome == CHECK_READS ? NUMBERS_READ : outcome;
}

// Moves `passed` to the start, and over a gap that was told.
static void update_passed(struct subscription *subscription)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    bool has_exact_start = numbers->is_exact && !subscription->options.skips_numbers &&
                           numbers->passed == subscription->options.number_min - 1;
    if (numbers->passed < subscription->options.number_min && !has_exact_start) {
        numbers->passed = subscription->options.number_min - 1;
        numbers->is_exact =
            series_end(&subscription->cursor).counter == 0 ||
            (subscription->start.kind == START_BEGINNING && !subscription->options.skips_numbers);
    }
    const struct number_range told = numbers->told;
    if (!numbers->is_told_partly && told.first <= numbers->passed + 1 &&
        told.last > numbers->passed) {
        numbers->passed = told.last;
        numbers->is_exact = !subscription->options.skips_numbers;
    }
}

int subscription_check_numbers(struct subscription *subscription)
{
    struct subscription_numbers *numbers = &subscription->numbers;
    const struct read *read = &subscription->read;
    bool has_moved = read->done || read->vector.count > 0;
    if (!subscription_numbers_are_in_doubt(numbers) || !has_moved ||
        (!read->block && includes_series(&subscription->cursor, &numbers->doubt.up_to))) {
        return NUMBERS_SOUND;
    }
    struct number_check *check = calloc(1, sizeof *check);
    if (!check) {
        return ERR_MEMORY;
    }
    update_passed(subscription);
    bool has_name = filter_only_name(subscription->filter, &check->request.name);
    assert(has_name);
    check->request.is_forward = true;
    check->next = numbers->passed + 1;
    check->is_exact = numbers->is_exact;
    check->left = subscription->options.limit > 0 && !subscription->options.skips_numbers
                      ? subscription->options.limit - subscription->output.delivered
                      : UINT64_MAX;
    // The store's iterators stay with the read, which returns to the same address.
    check->step = *read;
    subscription->read = (struct read){0};
    numbers->check = check;
    return check_continue(subscription, check->is_exact ? begin_numbers(subscription, check)
                                                        : begin_anchor(subscription, check));
}

int subscription_continue_check(struct subscription *subscription)
{
    struct number_check *check = subscription->numbers.check;
    assert(check && subscription->read.result >= 0);
    if (check->phase == CHECK_END) {
        take_end(subscription, check);
        return check_end(subscription);
    }
    return check_continue(subscription, check->phase == CHECK_ANCHOR
                                            ? take_anchor(subscription, check)
                                            : take_page(subscription, check));
}
