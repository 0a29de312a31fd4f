// Removed and lost events in a group. The group's reader reports those that it has not brought yet.
// Events that it has brought are read from the log again (group_recheck.c), and count as done if
// the log lacks them. An event in flight stays open, so that its consumer can still acknowledge
// it. A read of its own finds the notice for these events.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/durable/groups_state.h"

enum { CHECK_REPEATS_MAX = 3 };

struct gone_check {
    struct hosting *hosting;
    struct event_id generation;
    bool is_for_leases; // and not for a notice
    uint64_t after;     // the serial at which it began
    unsigned failures;  // of the earlier attempts
    struct read read;
};

// --- Notices -----------------------------------------------------------------------------------

const struct gone_notice *groups_last_notice(struct groups *groups, struct bytes name)
{
    struct durable *durable = durable_find(groups, name);
    return durable ? &durable->gone.notice : NULL;
}

// A generation that starts at the beginning needs no notice of earlier removals. Old events do
// not record those, so they are known only while its event arrives, and not after a restart.
void durable_reset_gone(struct durable *durable)
{
    struct store_port *port = durable->groups->service->port;
    struct event_id generation = subscription_fold_generation(durable->fold);
    struct position start = {0};
    bool is_fresh =
        !event_id_is_none(generation) && subscription_fold_accounted(durable->fold).length == 0 &&
        store_port_ordinal(port) > durable->groups->start_ordinal &&
        subscription_fold_position(durable->fold, &start) == 0 && start.vector.count == 0;
    position_deinit(&start);
    kept_notice_deinit(&durable->gone);
    durable->told_serial = is_fresh ? store_port_gone_before(port, generation.counter) : 0;
}

int durable_begin_view(const struct durable *durable, struct gone_view *view)
{
    int err = accounted_decode(subscription_fold_accounted(durable->fold), 0, &view->accounted);
    if (err || (err = gone_view_begin(view, durable->groups->service->port, false))) {
        return err;
    }
    view->generation = subscription_fold_generation(durable->fold);
    if (view->told_serial < durable->told_serial) {
        view->told_serial = durable->told_serial;
    }
    return 0;
}

void durable_keep_report(struct durable *durable, const struct gone_report *report)
{
    (void)!kept_notice_make(&durable->gone, buffer_bytes(&report->names), &report->up_to,
                            report->flags);
}

void recipient_tell_gone(struct recipient *recipient, const struct gone_notice *notice)
{
    struct letter *letter = letter_new(LETTER_NOTICE);
    if (!letter || kept_notice_set(&letter->gone, notice)) {
        letter_free(letter);
        return;
    }
    recipient_say(recipient, letter, LETTER_NOTICE);
}

void host_tell_gone(struct hosting *hosting, const struct gone_notice *notice)
{
    struct durable *durable = hosting->durable;
    (void)!kept_notice_set(&durable->gone, notice); // without memory the older notice stays
    if (hosting->has_leased) {
        struct kept_notice *kept = &hosting->take_notice;
        (void)!(kept->notice.names.length > 0 ? kept_notice_merge(kept, notice)
                                              : kept_notice_set(kept, notice));
    }
    if (notice->flags & GONE_LOST) {
        service_log(hosting->groups->service, LOG_WARNING,
                    "subscription \"%.*s\" skips events that are lost everywhere",
                    (int)durable->name_length, durable->name);
    }
    if (hosting->recipients_count == hosting->holders_count) {
        return; // workers get the notice with the answer to a TAKE
    }
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        struct recipient *recipient = container_of(link, struct recipient, link);
        if (!recipient->is_holder) {
            recipient_tell_gone(recipient, notice);
        }
    }
}

void host_tell_trims(struct hosting *hosting)
{
    struct kept_notice kept = {0};
    if (trims_take_notice(hosting, &kept)) {
        host_tell_gone(hosting, &kept.notice);
    }
    kept_notice_deinit(&kept);
}

// --- Events that were read ---------------------------------------------------------------------

static void check_free(struct gone_check *check)
{
    read_deinit(&check->read);
    free(check);
}

// Returns a search for the removals above `serial` of the events up to `upper` that are not done.
// Returns NULL without memory.
static struct gone_check *check_new(struct hosting *hosting, const struct position *done,
                                    const struct version_vector *upper, uint64_t serial,
                                    bool is_for_leases)
{
    struct gone_check *check = malloc(sizeof *check);
    if (!check) {
        return NULL;
    }
    check->hosting = hosting;
    check->generation = hosting->generation;
    check->is_for_leases = is_for_leases;
    check->after = serial;
    check->failures = 0;
    read_init(&check->read, READ_CANONICAL);
    check->read.filter = filter_ref(hosting->filter);
    check->read.view.mode = VIEW_REPORTS_ONLY;
    check->read.view.told_serial = serial;
    // A removed lease must end, also if its removal needs no notice.
    check->read.view.generation = is_for_leases ? (struct event_id){0} : hosting->generation;
    check->read.view.skips_transient = !is_for_leases;
    // The reader has dealt with the holes that it passed, but a repair may have added others since.
    check->read.view.holes_serial = serial;
    check->read.view.holes_before = HOLES_REPORTED;
    if (version_vector_copy(&check->read.lower, &done->vector) ||
        position_merge(&check->read.view.finished, done) ||
        version_vector_copy(&check->read.upper, upper)) {
        check_free(check);
        return NULL;
    }
    return check;
}

// Takes the check. Returns false if it is NULL.
static bool check_launch(struct gone_check *check)
{
    if (!check) {
        return false;
    }
    check->hosting->in_flight++;
    service_read(check->hosting->groups->service, &check->read, READ_OF_GONE_CHECK);
    return true;
}

// A notice ends the consumers that must not skip events, so a single failed read must not cause
// one. Returns whether the search is under way again.
static bool check_repeat(const struct gone_check *failed)
{
    if (failed->failures == CHECK_REPEATS_MAX) {
        return false;
    }
    struct gone_check *check = check_new(failed->hosting, &failed->read.view.finished,
                                         &failed->read.upper, failed->after, false);
    if (check) {
        check->failures = failed->failures + 1;
    }
    return check_launch(check);
}

// A removal that is not reported yet holds the read's serial back.
static void end_search(struct hosting *hosting, const struct gone_check *check)
{
    const struct read *read = &check->read;
    hosting->is_searching_removals = false;
    if (read->result != 0 || read->gone.names.length > 0 || read->gone.awaited.count > 0 ||
        read->view.told_serial < read->view.hides_by || read->view.told_serial <= check->after) {
        hosting->are_leases_doubted = true;
    } else if (hosting->leases_serial == check->after) {
        uint64_t newest = store_port_gone_serial(hosting->groups->service->port);
        hosting->leases_serial = read->view.told_serial < newest ? read->view.told_serial : newest;
    }
    host_mark(hosting);
}

// The open events end whether or not their removal was found, so a failed search must not be
// silent.
static void tell_maybe_gone(struct hosting *hosting, const struct version_vector *up_to)
{
    struct kept_notice kept = {0};
    if (kept_notice_make(&kept, bytes_of_text("**"), up_to, GONE_PARTLY | GONE_MAYBE) == 0) {
        host_tell_gone(hosting, &kept.notice);
    }
    kept_notice_deinit(&kept);
}

void groups_gone_check_read(struct read *read)
{
    struct gone_check *check = container_of(read, struct gone_check, read);
    struct hosting *hosting = check->hosting;
    const struct gone_report *report = &read->gone;
    struct kept_notice kept = {0};
    bool is_current =
        hosting->durable && event_id_compare(check->generation, hosting->generation) == 0;
    if (is_current && check->is_for_leases) {
        end_search(hosting, check);
    } else if (is_current && read->result < 0) {
        if (!check_repeat(check)) {
            tell_maybe_gone(hosting, &read->upper);
        }
    } else if (is_current && report->names.length > 0 &&
               kept_notice_make(&kept, buffer_bytes(&report->names), &report->up_to,
                                report->flags) == 0) {
        host_tell_gone(hosting, &kept.notice);
    }
    kept_notice_deinit(&kept);
    check_free(check);
    host_landed(hosting);
}

bool host_search_removals(struct hosting *hosting)
{
    struct position done = {0};
    hosting->is_searching_removals = group_position(hosting->group, &done) == 0 &&
                                     check_launch(check_new(hosting, &done, reader_reach(hosting),
                                                            hosting->leases_serial, true));
    position_deinit(&done);
    return hosting->is_searching_removals;
}

bool host_visit_removed(struct hosting *hosting, uint64_t serial, removed_range_visit *visit)
{
    struct position removed = {0};
    bool is_over = !store_port_list_removed(hosting->groups->service->port, hosting->filter,
                                            reader_reach(hosting), serial, &removed);
    for (uint32_t i = 0; !is_over && i < position_spans_count(&removed); i++) {
        is_over = visit(hosting, position_span(&removed, i));
    }
    position_deinit(&removed);
    return is_over;
}

// The events above the group's cursor may be in the block that is being offered.
static bool has_open_event(struct hosting *hosting, struct done_range range)
{
    struct group_action found;
    uint64_t reach = version_vector_get(reader_reach(hosting), range.actor);
    uint64_t last = range.last < reach ? range.last : reach;
    return (range.first <= last &&
            last > version_vector_get(group_read(hosting->group), range.actor)) ||
           group_find_open(hosting->group, range, &found);
}

// Removals may have taken open events within `removed`, which is NULL if their ranges are not
// known. `first` and `last` are the lowest and highest counter of these events, over all actors. A
// later removal gets a check of its own, so this check may treat the other events as done.
static void doubt_open_events(struct hosting *hosting, const struct position *removed,
                              uint64_t first, uint64_t last)
{
    uint64_t serial = hosting->gone_serial;
    struct position done = {0};
    if (removed ? group_position_within(hosting->group, removed, &done)
                : group_position(hosting->group, &done)) {
        position_clear(&done); // without memory, all events count as open
    }
    if (store_port_may_be_gone(hosting->groups->service->port, hosting->filter, &done.vector,
                               reader_reach(hosting), &serial)) {
        reader_distrust_held(hosting, first, last);
        if (!check_launch(
                check_new(hosting, &done, reader_reach(hosting), hosting->gone_serial, false))) {
            tell_maybe_gone(hosting, reader_reach(hosting));
        }
        recheck_note_removals(hosting, hosting->gone_serial);
    }
    position_deinit(&done);
}

// Workers usually delete events that are done, and a whole position costs as much as the open
// events.
static void check_open_events(struct hosting *hosting)
{
    struct store_port *port = hosting->groups->service->port;
    struct position removed = {0};
    uint64_t first = UINT64_MAX;
    uint64_t last = 0;
    bool is_listed = store_port_list_removed(port, hosting->filter, reader_reach(hosting),
                                             hosting->gone_serial, &removed);
    bool may_take_leases = false;
    trims_raise_floor(hosting, hosting->gone_serial);
    host_tell_trims(hosting);
    for (uint32_t i = 0; is_listed && i < position_spans_count(&removed); i++) {
        if (!has_open_event(hosting, position_span(&removed, i))) {
            continue;
        }
        may_take_leases = true;
        const struct done_range span = trims_above_floor(hosting, position_span(&removed, i));
        if (span.first <= span.last && has_open_event(hosting, span)) {
            first = span.first < first ? span.first : first;
            last = span.last > last ? span.last : last;
        }
    }
    if (!is_listed) {
        doubt_open_events(hosting, NULL, 0, UINT64_MAX);
    } else if (first <= last) {
        doubt_open_events(hosting, &removed, first, last);
    } else if (!may_take_leases && hosting->leases_serial >= hosting->gone_serial) {
        hosting->leases_serial = store_port_gone_serial(port); // leased events are open too
    }
    // The store may be ahead of the port, but the reader's next block is checked only up to here.
    hosting->gone_serial = store_port_gone_serial(port);
    position_deinit(&removed);
}

void host_watch_gone(struct hosting *hosting)
{
    // The originals of events that are stored again count as done, like removed events.
    if (hosting->tails_version != hosting->groups->service->tails_version) {
        hosting->tails_version = hosting->groups->service->tails_version;
        reader_distrust_held(hosting, 0, UINT64_MAX);
    }
    if (hosting->gone_serial < store_port_gone_serial(hosting->groups->service->port) &&
        !IS_PLANTED(PLANTED_CACHE_KEEPS_GONE)) {
        check_open_events(hosting);
    }
}

void host_pass_gone(struct hosting *hosting, struct done_range range, uint64_t serial)
{
    if (hosting->gone_serial < serial) {
        check_open_events(hosting); // before the position passes the removal
    }
    hosting->durable->follower.gone_at = hosting->groups->service->now;
    group_pass_removed(hosting->group, &range, hosting->groups->service->now);
}

bool host_may_be_gone(const struct hosting *hosting, struct done_range range, uint64_t serial)
{
    struct store_port *port = hosting->groups->service->port;
    struct version_entry before = {.actor = range.actor, .counter = range.first - 1};
    struct version_entry last = {.actor = range.actor, .counter = range.last};
    const struct version_vector lower = {.entries = &before, .count = range.first > 1};
    const struct version_vector upper = {.entries = &last, .count = 1};
    if (serial >= store_port_gone_serial(port)) {
        return false;
    }
    bool is_retry = group_is_retry(hosting->group, (struct event_id){range.first, range.actor});
    return store_port_may_be_gone(port, is_retry ? hosting->retry_filter : hosting->filter, &lower,
                                  &upper, &serial);
}
