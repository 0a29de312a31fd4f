// A device is owed each stored message of QoS 1 or 2 that was first sent after a SUBACK for its
// topic, for as long as nothing may have ended that subscription. The final check finds the losses.
// A message that overtakes an owed one of the same publisher is found at once.
#include "tests/simulation/checks/check_session.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

const struct device_filter DEVICE_FILTERS[DEVICE_FILTERS_COUNT] = {
    {"metrics/d/0", 0x001}, {"metrics/d/+", 0x003},   {"metrics/d/#", 0x007},
    {"orders/d/#", 0x038},  {"orders/d/1/a*", 0x010}, {"users/d/+/status", 0xfc0},
    {"+/d/#", 0xfff},
};

void session_view_deinit(struct session_view *view)
{
    free(view->receipts);
}

static int64_t now_ns(const struct session_view *view)
{
    return view->book->world->schedule.now.ns;
}

// --- Requests ----------------------------------------------------------------------------------

void session_view_doubt(struct session_view *view, unsigned filter)
{
    assert(filter < DEVICE_FILTERS_COUNT);
    view->filters[filter] = (struct filter_view){.absent_ns = view->filters[filter].absent_ns};
}

void session_view_doubt_all(struct session_view *view)
{
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        session_view_doubt(view, i);
    }
}

void session_view_approach(struct session_view *view, unsigned machine)
{
    bool is_sound = health_are_all_sound(view->book->world, machine, now_ns(view));
    view->has_strayed |= !is_sound && view->book->moves[view->device] > 0;
    for (unsigned i = 0; is_sound && i < DEVICE_FILTERS_COUNT; i++) {
        view->filters[i].known_at = UINT32_MAX;
    }
}

// A record from beyond a cut may bring back a filter, but not into a session that began empty and
// ends with its connection.
static void note_absent(struct session_view *view, unsigned filter)
{
    if ((!view->has_strayed || !view->is_lasting) && view->filters[filter].absent_ns == INT64_MAX) {
        view->filters[filter].absent_ns = now_ns(view);
    }
}

void session_view_connect(struct session_view *view, unsigned machine, bool is_clean,
                          bool is_lasting)
{
    assert(is_clean || is_lasting);
    view->connection++;
    view->machine = machine;
    view->is_lasting = is_lasting;
    view->has_values = view->followed = 0;
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        if (is_lasting && view->has_strayed) {
            view->filters[i].absent_ns = INT64_MAX;
        } else if (is_clean) {
            note_absent(view, i);
        }
    }
}

void session_view_disconnect(struct session_view *view)
{
    if (!view->is_lasting) {
        session_view_doubt_all(view);
    }
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        view->filters[i].is_confirmed = view->filters[i].has_retained = false;
    }
}

void session_view_ask(struct session_view *view, unsigned filter)
{
    assert(filter < DEVICE_FILTERS_COUNT);
    view->filters[filter].absent_ns = INT64_MAX;
}

static uint32_t find_sure_topics(const struct session_view *view)
{
    uint32_t topics = 0;
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        const struct filter_view *filter = &view->filters[i];
        topics |= filter->is_confirmed || filter->is_owed ? DEVICE_FILTERS[i].topics : 0;
    }
    return topics;
}

void session_view_subscribe(struct session_view *view, unsigned index, bool is_owed,
                            bool has_retained)
{
    assert(index < DEVICE_FILTERS_COUNT);
    struct filter_view *filter = &view->filters[index];
    if (view->has_strayed) {
        // Earlier values may have come for a filter that a record from beyond a cut has removed.
        view->followed &= ~DEVICE_FILTERS[index].topics | find_sure_topics(view);
    }
    filter->is_confirmed = true;
    filter->has_retained |= has_retained;
    if (is_owed && !filter->is_owed) {
        filter->is_owed = true;
        filter->owed_ns = now_ns(view);
        filter->known_at = 1U << view->machine;
    }
}

void session_view_unsubscribe(struct session_view *view, unsigned filter)
{
    assert(filter < DEVICE_FILTERS_COUNT);
    note_absent(view, filter);
    view->followed &= ~DEVICE_FILTERS[filter].topics;
}

// --- Deliveries --------------------------------------------------------------------------------

static struct receipt *receipt_of(struct session_view *view, uint32_t number)
{
    view->receipts =
        memory_grow(view->receipts, &view->receipts_capacity, number + 1, sizeof *view->receipts);
    return &view->receipts[number];
}

// Returns a filter for which the device must get the message, and that these machines know.
static const struct filter_view *find_owing(const struct session_view *view,
                                            const struct device_message *message, uint32_t machines)
{
    for (unsigned i = 0; message->qos > 0 && i < DEVICE_FILTERS_COUNT; i++) {
        const struct filter_view *filter = &view->filters[i];
        if ((DEVICE_FILTERS[i].topics >> message->topic & 1) && filter->is_owed &&
            filter->owed_ns < message->sent_ns && (filter->known_at & machines) == machines) {
            return filter;
        }
    }
    return NULL;
}

static bool is_wanted(const struct session_view *view, const struct device_message *message)
{
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        if ((DEVICE_FILTERS[i].topics >> message->topic & 1) &&
            message->sent_ns < view->filters[i].absent_ns) {
            return true;
        }
    }
    return false;
}

// Nothing can keep the order of messages that went to both sides of a cut.
static bool have_one_order(const struct session_view *view, const struct device_message *earlier,
                           const struct device_message *later)
{
    return __builtin_popcount(earlier->machines | later->machines) == 1 ||
           health_are_all_sound(view->book->world, view->machine, earlier->sent_ns);
}

static void check_order(struct session_view *view, uint32_t number)
{
    const struct device_book *book = view->book;
    const struct device_message *later = &book->messages[number];
    for (uint32_t i = 0; i < number && machines_lost_disks(book->world) == 0; i++) {
        const struct device_message *earlier = &book->messages[i];
        if (earlier->device == later->device && earlier->state == PRODUCE_ACKED &&
            receipt_of(view, i)->connection == 0 &&
            find_owing(view, earlier, 1U << view->machine) &&
            have_one_order(view, earlier, later)) {
            struct event_id id = book->stored[earlier->last_stored].id;
            world_violation(book->world, "session",
                            "device %u gets message %u of device %u from m%u, but not its earlier "
                            "message %u, event %" PRIu64 ".%u",
                            view->device, number, later->device, view->machine, i, id.counter,
                            id.actor);
            return;
        }
    }
}

// A retained value may also come for a SUBSCRIBE, or to correct a stale one.
static void check_delivery(struct session_view *view, const struct control_message *delivered,
                           uint32_t number)
{
    struct world *world = view->book->world;
    const struct device_message *message = &view->book->messages[number];
    uint32_t earlier = receipt_of(view, number)->connection;
    const char *fault = NULL;
    if (message->stored_count == 0) {
        fault = "which no disk has";
    } else if (!is_wanted(view, message)) {
        fault = "for which it has no filter";
    } else if (delivered->qos > message->qos || delivered->is_retained > message->is_retained) {
        fault = "with a higher QoS than it had, or a retain flag that it lacked";
    } else if (message->qos == 0 && !message->is_retained && earlier == view->connection) {
        fault = "of QoS 0, twice on one connection";
    }
    if (fault) {
        world_violation(world, "session", "device %u gets message %u from m%u, %s", view->device,
                        number, view->machine, fault);
    } else if (delivered->qos > 0 && !message->is_retained) {
        check_order(view, number);
    }
}

void session_view_receive(struct session_view *view, const struct control_message *delivered,
                          uint8_t topic, uint32_t number)
{
    if (number != NO_MESSAGE) {
        check_delivery(view, delivered, number);
        receipt_of(view, number)->connection = view->connection;
    }
    if (number == NO_MESSAGE || view->book->messages[number].is_retained) {
        view->values[topic] = number;
        view->has_values |= 1U << topic;
        view->followed |= 1U << topic;
    }
}

// --- After healing -----------------------------------------------------------------------------

static bool find_missing(struct session_view *view, struct reason *why_out)
{
    const struct device_book *book = view->book;
    for (uint32_t i = 0; i < book->stored_count; i++) {
        const struct stored_message *stored = &book->stored[i];
        if (stored->message == NO_MESSAGE || receipt_of(view, stored->message)->connection != 0) {
            continue;
        }
        const struct filter_view *filter = find_owing(view, &book->messages[stored->message], 0);
        if (filter && device_book_is_kept(book, stored->id)) {
            (void)reason_set(why_out, 0,
                             "device %u at m%u lacks message %u, event %" PRIu64
                             ".%u, although it has had the filter %s since %.6f s",
                             view->device, view->machine, stored->message, stored->id.counter,
                             stored->id.actor, DEVICE_FILTERS[filter - view->filters].text,
                             (double)filter->owed_ns / 1e9);
            return true;
        }
    }
    return false;
}

// A value that came on an earlier connection proves nothing, because its successor may have been
// lost with that connection.
static bool find_stale_value(struct session_view *view, struct reason *why_out)
{
    uint32_t topics = 0;
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        const struct filter_view *filter = &view->filters[i];
        if (filter->is_confirmed || filter->is_owed) {
            topics |= DEVICE_FILTERS[i].topics & (filter->has_retained ? ~0U : view->followed);
        }
    }
    for (uint8_t topic = 0; topic < TOPICS_COUNT; topic++) {
        uint32_t value = view->has_values >> topic & 1 ? view->values[topic] : NO_MESSAGE;
        uint32_t newest = topics >> topic & 1 ? device_book_newest(view->book, topic) : value;
        if (value != NO_MESSAGE && view->book->messages[value].has_plain_copy) {
            continue; // the device cannot tell that copy from a value
        }
        if (newest == NO_MESSAGE && !(view->followed >> topic & 1)) {
            continue; // a SUBSCRIBE gets nothing for a value that was cleared before it
        }
        if (value != newest) {
            (void)reason_set(why_out, 0,
                             "device %u at m%u has message %d as the value of %s, but message %d "
                             "is the newest (-1: none)",
                             view->device, view->machine, (int)value, DEVICE_TOPICS[topic],
                             (int)newest);
            return true;
        }
    }
    return false;
}

const char *session_view_find_lack(struct session_view *view, struct reason *why_out)
{
    if (find_missing(view, why_out)) {
        return "session";
    }
    return find_stale_value(view, why_out) ? "retained" : NULL;
}
