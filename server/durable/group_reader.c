// What is read for a group: an ordinary subscription of this service, in a session of its own, from
// the group's position on. It is asked for more only while the group wants it, so a group that
// takes nothing costs a place in the log.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "server/durable/groups_state.h"
#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum {
    READER_ID = 1,
    READER_CREDIT_BYTES = 1024 * 1024, // given back as it is spent
};

// --- Life --------------------------------------------------------------------------------------

static void try_again(struct hosting *hosting, const char *why)
{
    struct service *service = hosting->groups->service;
    reader_close(hosting);
    hosting->open_at = instant_add(service->now, duration_ms(HOST_RETRY_MS));
    service_log(service, LOG_WARNING, "cannot read for subscription \"%.*s\" (%s): trying again",
                (int)hosting->durable->name_length, hosting->durable->name, why);
}

void reader_note_done(struct hosting *hosting, const struct position *done)
{
    struct subscription *subscription =
        hosting->session ? session_subscription(hosting->session, READER_ID) : NULL;
    for (uint32_t i = 0; subscription && i < position_spans_count(done); i++) {
        const struct done_range span = position_span(done, i);
        if (span.last > version_vector_get(&subscription->cursor, span.actor) &&
            position_add(&subscription->removals.finished, span.actor, span.first, span.last)) {
            return;
        }
    }
}

static int subscribe(struct hosting *hosting)
{
    struct subscription_definition definition;
    host_definition(hosting, &definition);
    struct position position = {0};
    struct buffer cursor = {0};
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = READER_ID};
    int err = group_position(hosting->group, &position);
    err = err ? err : version_vector_encode(&position.vector, &cursor);
    if (err == 0) {
        request.subscribe.start = START_AT_CURSOR;
        request.subscribe.start_cursor = buffer_bytes(&cursor);
        request.subscribe.credit_bytes = READER_CREDIT_BYTES;
        request.subscribe.is_stable_order = definition.is_stable_order;
        request.subscribe.entries_count = definition.entries_count;
        memcpy(request.subscribe.entries, definition.entries,
               definition.entries_count * sizeof definition.entries[0]);
        if (IS_PLANTED(PLANTED_OWN_CHECKPOINTS_SEEN) && definition.entries_count > 0) {
            request.subscribe.entries[request.subscribe.entries_count++] =
                (struct filter_entry){.text = bytes_of_text(SUBSCRIPTIONS_NAMESPACE "*")};
        }
        request.subscribe.attributes_count = definition.attributes_count;
        memcpy(request.subscribe.attributes, definition.attributes,
               definition.attributes_count * sizeof definition.attributes[0]);
        request.subscribe.timestamp_min_ms = definition.timestamp_min_ms;
        request.subscribe.number_min = definition.is_numbered ? 1 : 0;
        err = session_submit(hosting->session, &request, hosting->groups->service->now);
    }
    if (err == 0) {
        reader_note_done(hosting, &position);
    }
    buffer_deinit(&cursor);
    position_deinit(&position);
    return err;
}

static bool looks_at_events(const struct hosting *hosting)
{
    return hosting->definition.key != GROUP_KEY_NONE || hosting->definition.is_numbered;
}

// Whether chunks can be sent unchanged. A group that inspects each event sends decoded events.
static bool all_take_chunks(const struct hosting *hosting)
{
    bool all = !looks_at_events(hosting);
    LIST_FOR_EACH((struct list_node *)&hosting->recipients, link)
    {
        all &= container_of(link, struct recipient, link)->takes_chunks;
    }
    return all;
}

static void reader_open(struct hosting *hosting)
{
    struct service *service = hosting->groups->service;
    if (session_open(service, hosting, &hosting->session)) {
        try_again(hosting, "out of memory");
        return;
    }
    session_set_inside(hosting->session);
    uint32_t chunks = all_take_chunks(hosting) ? FEATURE_CHUNKS | FEATURE_LZ4 : 0;
    session_set_features(hosting->session, FEATURE_GONE | chunks);
    if (subscribe(hosting) != 0) {
        try_again(hosting, "out of memory");
        return;
    }
    struct subscription *subscription = session_subscription(hosting->session, READER_ID);
    // The subscription has not read yet.
    if (subscription && durable_begin_view(hosting->durable, &subscription->removals)) {
        try_again(hosting, "out of memory");
    }
}

static void drop(struct hosting *hosting, struct held *held)
{
    if (hosting->find_held == held) {
        hosting->find_held = NULL;
    }
    if (hosting->offering.held == held) {
        hosting->offering.held = NULL;
    } else {
        hosting->groups->held_bytes -= held->bytes;
    }
    hosting->held_bytes -= held->bytes;
    list_remove(&held->link);
    block_unref(held->block);
    free(held);
}

void reader_close(struct hosting *hosting)
{
    session_close(hosting->session);
    hosting->session = NULL;
    list_remove(&hosting->holding_link);
    struct list_node *link;
    while ((link = list_first(&hosting->held)) != NULL) {
        drop(hosting, container_of(link, struct held, link));
    }
}

// Whether anything of it waits; passes over the slices of which nothing does.
static bool still_waits(struct hosting *hosting, struct held *held)
{
    struct bytes rest = bytes_of(held->block->data + held->offset, held->end - held->offset);
    while (rest.length > 0) {
        struct block_run run;
        block_run_next(held->block->kind, &rest, &run);
        if (group_has_waiting(hosting->group, run.actor, run.first, run.first + run.count - 1)) {
            return true;
        }
        held->offset = held->end - rest.length;
    }
    return false;
}

// What waits behind a key that somebody has may stay for long, while much else comes and goes.
static void sweep(struct hosting *hosting)
{
    LIST_FOR_EACH(&hosting->held, link)
    {
        struct held *held = container_of(link, struct held, link);
        if (held != hosting->offering.held && !still_waits(hosting, held)) {
            drop(hosting, held);
        }
    }
    hosting->sweep_bytes =
        hosting->held_bytes < HELD_BYTES_MAX / 2 ? 2 * hosting->held_bytes : HELD_BYTES_MAX;
}

const struct version_vector *reader_reach(const struct hosting *hosting)
{
    // The group has not passed the block that is being offered.
    const struct subscription *subscription =
        hosting->offering.held ? session_subscription(hosting->session, READER_ID) : NULL;
    if (subscription) {
        return &subscription->cursor;
    }
    return hosting->offering.held ? store_port_vector(hosting->groups->service->port)
                                  : group_read(hosting->group);
}

// The block that is being offered does not know all its counters yet.
void reader_distrust_held(struct hosting *hosting, uint64_t first, uint64_t last)
{
    hosting->find_held = NULL;
    LIST_FOR_EACH(&hosting->held, link)
    {
        struct held *held = container_of(link, struct held, link);
        if (held == hosting->offering.held) {
            held->is_stale = true;
        } else if (held->first <= last && first <= held->last) {
            drop(hosting, held);
        }
    }
}

// Events that wait without their block are read from the log again when their turn comes.
static void drop_blocks_of_idle_groups(struct groups *groups)
{
    size_t bytes_max = 2 * groups->service->node->step_budget.bytes_max;
    struct list_node *link;
    while (groups->held_bytes > bytes_max && (link = list_first(&groups->holding)) != NULL) {
        struct hosting *idle = container_of(link, struct hosting, holding_link);
        struct list_node *newest = list_last(&idle->held);
        if (newest && container_of(newest, struct held, link) == idle->offering.held) {
            newest = newest->previous != &idle->held ? newest->previous : NULL;
        }
        if (newest) {
            drop(idle, container_of(newest, struct held, link));
        } else {
            list_remove(link);
        }
    }
}

void reader_drop_held(struct hosting *hosting)
{
    struct list_node *link;
    bool is_all = hosting->group && group_counts(hosting->group).waiting == 0;
    if (!is_all && hosting->held_bytes > HELD_SWEEP_BYTES &&
        hosting->held_bytes > hosting->sweep_bytes) {
        sweep(hosting);
    }
    while ((link = list_first(&hosting->held)) != NULL &&
           container_of(link, struct held, link) != hosting->offering.held &&
           (is_all || hosting->held_bytes > HELD_BYTES_MAX)) {
        drop(hosting, container_of(link, struct held, link));
    }
    hosting->sweep_bytes = is_all ? 0 : hosting->sweep_bytes;
    list_remove(&hosting->holding_link);
    if (!list_is_empty(&hosting->held)) {
        list_append(&hosting->groups->holding, &hosting->holding_link);
    }
    drop_blocks_of_idle_groups(hosting->groups);
}

// --- Events ------------------------------------------------------------------------------------

// Event by event, where there are keys or numbers: runs of one key, or of one time.
static int offer_events(struct hosting *hosting, const struct slice *slice, uint32_t begin,
                        uint32_t end)
{
    struct group_run run = {.actor = slice->actor};
    struct bytes rest = slice->events;
    int err = 0;
    for (uint32_t i = 0; i < end && err == 0; i++) {
        struct event event;
        event_next_trusted(&rest, &event);
        if (i < begin) {
            continue;
        }
        uint64_t key = host_key_hash(hosting, &event);
        struct event_number id = {0};
        bool is_new_time = hosting->definition.is_numbered && event_number_of(&event, &id) &&
                           (id.time_ms != run.id.time_ms || id.number != run.id.number + run.count);
        if (run.count > 0 && (key != run.key || is_new_time)) {
            err = group_offer(hosting->group, &run);
            run.count = 0;
        }
        if (run.count == 0) {
            run.first = slice->first + i;
            run.key = key;
            run.id = id;
            run.bytes = SLICE_HEADER_LENGTH;
            run.timestamp_ms = slice->timestamp_ms;
        }
        run.count++;
        run.bytes += event.encoded.length;
    }
    return err || run.count == 0 ? err : group_offer(hosting->group, &run);
}

// The events from number `begin` on, up to `end`, each key by itself.
static int offer_keys(struct hosting *hosting, enum block_kind kind, const struct block_run *whole,
                      uint32_t begin, uint32_t end)
{
    struct buffer scratch = {0};
    struct slice slice;
    int err = block_run_slice(kind, whole, &scratch, &slice);
    err = err ? err : offer_events(hosting, &slice, begin, end);
    buffer_deinit(&scratch);
    return err;
}

// The events from number `begin` on. Without keys they are not looked at.
static struct group_run run_of(const struct block_run *whole, uint32_t begin, uint32_t count)
{
    // it may go out compressed, or as a slice: the longer of the two counts
    size_t length = whole->bytes.length;
    uint64_t bytes = length > whole->plain_length ? length : whole->plain_length;
    return (struct group_run){
        .actor = whole->actor,
        .first = whole->first + begin,
        .count = count,
        .bytes = bytes * count / whole->count,
        .timestamp_ms = whole->timestamp_ms,
    };
}

// To be offered; other things are taken when all of it is.
static int hold(struct hosting *hosting, const struct session_item *item)
{
    struct held *held = malloc(sizeof *held);
    if (!held) {
        return ERR_MEMORY;
    }
    *held = (struct held){
        .block = block_ref(item->block),
        .offset = item->offset,
        .end = item->offset + item->length,
        .bytes = sizeof *held + sizeof *item->block + item->block->capacity,
        .first = UINT64_MAX,
    };
    list_init(&held->link);
    list_append(&hosting->held, &held->link);
    hosting->held_bytes += held->bytes;
    hosting->offering.held = held;
    hosting->offering.offset = item->offset;
    hosting->offering.count = 0;
    hosting->offering.spent = item->length;
    return 0;
}

// Everything that the subscription has passed is offered.
static int note_cursor(struct hosting *hosting, uint64_t spent)
{
    struct subscription *subscription = session_subscription(hosting->session, READER_ID);
    if (!subscription) {
        return 0;
    }
    if (spent > 0) {
        subscription_credit(subscription, spent);
    }
    subscription_update_cursor(subscription);
    return group_passed(hosting->group, &subscription->cursor);
}

// As much as the group has room for. What is left waits in its block, and nothing else is taken.
static int offer_held(struct hosting *hosting)
{
    struct held *held = hosting->offering.held;
    while (hosting->offering.offset < held->end) {
        struct bytes rest = bytes_of(held->block->data + hosting->offering.offset,
                                     held->end - hosting->offering.offset);
        struct block_run run;
        block_run_next(held->block->kind, &rest, &run);
        uint32_t begin = hosting->offering.count;
        uint32_t count = group_room(hosting->group, run.count - begin);
        hosting->offering.left = run.count - begin;
        if (count == 0) {
            return 0;
        }
        uint64_t last = run.first + run.count - 1;
        held->first = run.first < held->first ? run.first : held->first;
        held->last = last > held->last ? last : held->last;
        hosting->reader_at_ms = run.timestamp_ms;
        const struct group_run part = run_of(&run, begin, count);
        int err = !looks_at_events(hosting)
                      ? group_offer(hosting->group, &part)
                      : offer_keys(hosting, held->block->kind, &run, begin, begin + count);
        trims_finish_offered(hosting, &part); // a failed offer may have opened some events too
        if (err) {
            return err;
        }
        hosting->offering.count += count;
        if (hosting->offering.count == run.count) {
            hosting->offering.count = 0;
            hosting->offering.offset = held->end - rest.length;
        }
    }
    hosting->offering.held = NULL;
    block_discharge(held->block); // from now on it counts against the groups' own limit
    hosting->groups->held_bytes += held->bytes;
    return note_cursor(hosting, hosting->offering.spent);
}

// --- Taking ------------------------------------------------------------------------------------

void reader_note(struct hosting *hosting)
{
    if (hosting->session && !hosting->offering.held && note_cursor(hosting, 0)) {
        return; // without memory less is said to be done
    }
}

// What is new comes in small chunks, and with checkpoints in between: selected once for all groups
// that want the same it costs less than chunks that each would have to look through.
static void go_live(struct hosting *hosting)
{
    struct subscription *subscription = session_subscription(hosting->session, READER_ID);
    if (subscription) {
        subscription->options.slices_only = true;
    }
}

// A later reader does not repeat the notice, so a consumer that it has ended can attach again.
static void take_gone(struct hosting *hosting, const struct gone_notice *notice)
{
    const struct subscription *subscription = session_subscription(hosting->session, READER_ID);
    if (subscription) {
        hosting->durable->told_serial = subscription->removals.told_serial < hosting->gone_serial
                                            ? subscription->removals.told_serial
                                            : hosting->gone_serial;
    }
    host_tell_gone(hosting, notice);
}

// False: the reader is gone.
static bool take_item(struct hosting *hosting, const struct session_item *item)
{
    int err = 0;
    switch (item->head.kind) {
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
        err = hold(hosting, item);
        err = err ? err : offer_held(hosting);
        break;
    case DELIVERY_MARK:
        err = note_cursor(hosting, 0);
        if (item->head.mark.kind == MARK_CAUGHT_UP) {
            hosting->has_caught_up = true;
            go_live(hosting);
        } else if (item->head.mark.kind == MARK_GONE) {
            take_gone(hosting, &item->head.mark.gone);
        }
        break;
    case REPLY_ERROR: {
        struct reason why;
        reason_set(&why, 0, "%.*s", (int)item->head.error.text.length,
                   (const char *)item->head.error.text.data);
        try_again(hosting, why.text);
        return false;
    }
    case DELIVERY_END:
        try_again(hosting, "its stream of events ended");
        return false;
    default:
        break;
    }
    if (err) {
        try_again(hosting, err_text(err)); // from the position, which is behind what was offered
        return false;
    }
    return true;
}

void reader_run(struct hosting *hosting)
{
    struct service *service = hosting->groups->service;
    hosting->has_left_some = false;
    if ((hosting->recipients_count == 0 && list_is_empty(&hosting->jobs)) ||
        service->is_shutting_down) {
        return;
    }
    if (!hosting->session) {
        if (!instant_reached(hosting->open_at, service->now)) {
            return;
        }
        reader_open(hosting);
    }
    if (hosting->offering.held) {
        int err = offer_held(hosting);
        if (err) {
            try_again(hosting, err_text(err));
            return;
        }
    }
    struct session_item item;
    for (int i = 0; hosting->session && !hosting->offering.held && group_wants(hosting->group);
         i++) {
        if (i == HOST_PARTS_PER_TURN_MAX) {
            host_mark(hosting);
            return;
        }
        trims_keep_step(hosting, session_subscription(hosting->session, READER_ID));
        if (!session_take(hosting->session, &item)) {
            return;
        }
        bool goes_on = take_item(hosting, &item);
        block_unref(item.block);
        if (!goes_on) {
            return;
        }
    }
    hosting->has_left_some = hosting->session != NULL;
}

bool reader_has_room(const struct hosting *hosting)
{
    uint32_t left = hosting->offering.held ? hosting->offering.left : 1;
    return hosting->has_left_some && hosting->session && group_room(hosting->group, left) > 0;
}

// --- Finding -----------------------------------------------------------------------------------

static bool is_in(const struct block_run *run, struct event_id event)
{
    return run->actor == event.actor && run->first <= event.counter &&
           event.counter - run->first < run->count;
}

// From `offset` on.
static bool find_in(struct hosting *hosting, struct held *held, size_t offset,
                    struct event_id event)
{
    struct held_run *found = &hosting->found;
    struct bytes rest = bytes_of(held->block->data + offset, held->end - offset);
    // of a replay blocks hardly overlap, and most are passed over
    if (held->is_stale || event.counter < held->first || event.counter > held->last) {
        return false;
    }
    while (rest.length > 0) {
        hosting->find_held = held;
        *found = (struct held_run){.block = held->block, .offset = held->end - rest.length};
        block_run_next(held->block->kind, &rest, &found->run);
        if (is_in(&found->run, event)) {
            return true;
        }
    }
    return false;
}

// Runs go out mostly in the order in which they came in: the search begins where the last ended.
struct held_run *reader_find(struct hosting *hosting, struct event_id event)
{
    struct held_run *found = &hosting->found;
    struct held *last = hosting->find_held;
    if (version_vector_covers(&hosting->trim_floor, event)) {
        return NULL; // it was in flight during its trim, and has come back
    }
    if (last && (is_in(&found->run, event) ||
                 find_in(hosting, last, found->offset + found->run.bytes.length, event))) {
        return found;
    }
    struct list_node *begin = last ? last->link.next : hosting->held.next;
    struct list_node *link = begin;
    do {
        if (link != &hosting->held) {
            struct held *held = container_of(link, struct held, link);
            if (find_in(hosting, held, held->offset, event)) {
                return found;
            }
        }
        link = link->next;
    } while (link != begin);
    return NULL;
}
