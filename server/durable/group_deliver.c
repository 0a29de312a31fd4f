// What goes out to consumers: slices of the blocks that the reader brought, as they stand, where a
// whole slice goes to one consumer; copied where it is parted; read again where it comes again.
// To one consumer all goes out in the order in which the group handed it out: what the reader has
// brought waits behind what is being read.

#include <stdlib.h>

#include "proto/model/access/rights.h"
#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "server/durable/holders.h"

enum { SPARE_BYTES_MAX = 1024 }; // so few unused bytes of a block are not worth a copy

// A run that comes again, being read, or waiting for that; or that follows one to the same
// consumer.
struct redelivery {
    struct list_node link;
    struct hosting *hosting;
    bool is_reading;
    bool is_read;    // and waits for those before it
    bool is_dropped; // its group is gone
    bool is_behind;  // one of its key before it was given back, and so is this
    bool is_check;   // see deliver_check; it has no consumer
    bool is_retry;   // the run is a retry copy
    consumer_id consumer;
    uint32_t attempt;
    struct group_run run;
    struct piece piece;    // the run, if it is not to be read
    uint64_t piece_serial; // the piece has no event that a removal up to this serial takes
    struct read read;
};

static struct done_range range_of(const struct group_run *run)
{
    return (struct done_range){
        .actor = run->actor,
        .first = run->first,
        .last = run->first + run->count - 1,
    };
}

// Returns NULL unless the recipient collects events for the TAKE of a named holder.
static struct holder *collector_of(struct recipient *recipient)
{
    struct holder *holder =
        recipient->is_holder ? container_of(recipient, struct holder, recipient) : NULL;
    return holder && holder->is_collector ? holder : NULL;
}

// --- Pieces ------------------------------------------------------------------------------------

// Nothing goes to it any more, because what follows would overtake something; host_turn detaches
// it.
static void make_short(struct hosting *hosting, struct recipient *recipient)
{
    recipient->is_short = true;
    hosting->is_short = true;
    host_mark(hosting);
}

// The consumer gets nothing: what it was to get comes again, to it too if it is still there.
// Without memory for that, when it is detached.
static void take_back(struct hosting *hosting, consumer_id consumer, const struct group_run *run,
                      uint32_t attempt)
{
    const struct done_range range = range_of(run);
    struct instant now = hosting->groups->service->now;
    struct recipient *recipient = host_recipient(hosting, consumer);
    if (recipient && recipient->was_repeated) {
        recipient->has_missed = true;
        return;
    }
    group_refund(hosting->group, consumer, &range);
    bool is_back =
        group_give_back(hosting->group, consumer, &range, attempt, duration_ms(HOST_RETRY_MS), now);
    if (recipient && !is_back) {
        make_short(hosting, recipient);
    }
    group_credit(hosting->group, consumer, run->bytes);
}

// What is to be handed out behind it to this consumer; with a key, no more than that is.
static void take_back_behind(struct hosting *hosting, consumer_id consumer, struct list_node *link,
                             const uint64_t *key)
{
    for (; link != &hosting->redeliveries; link = link->next) {
        struct redelivery *later = container_of(link, struct redelivery, link);
        if (later->consumer == consumer && !later->is_behind && (!key || later->run.key == *key)) {
            later->is_behind = true;
            take_back(hosting, later->consumer, &later->run, later->attempt);
        }
    }
}

// Workers of a Redis group rely on the order of its entries. So after a failed delivery, nothing
// else goes out until those events are due again. `next` is the first redelivery after them.
static void keep_numbers_in_order(struct hosting *hosting, const struct recipient *recipient,
                                  struct list_node *next)
{
    if (hosting->definition.is_numbered && recipient->is_holder && !recipient->was_repeated) {
        take_back_behind(hosting, recipient->id, next, NULL);
        group_hold_back(hosting->group,
                        instant_add(hosting->groups->service->now, duration_ms(HOST_RETRY_MS)));
    }
}

static void take_back_piece(struct hosting *hosting, consumer_id consumer,
                            const struct piece *piece)
{
    struct bytes rest = bytes_of(piece->block->data + piece->offset, piece->length);
    while (rest.length > 0) {
        struct block_run there;
        block_run_next(piece->block->kind, &rest, &there);
        const struct group_run run = {
            .actor = there.actor, .first = there.first, .count = there.count};
        take_back(hosting, consumer, &run, piece->attempt);
    }
}

static bool covers_events(const struct rights_list *consume, struct bytes events)
{
    while (events.length > 0) {
        struct event event;
        event_next_trusted(&events, &event);
        if (!rights_cover_event(consume, &event)) {
            return false;
        }
    }
    return true;
}

int deliver_check_rights(const struct hosting *hosting, struct bytes encoded, enum block_kind kind,
                         struct bytes rest)
{
    struct rights rights;
    if (encoded.length == 0 || !filter_wants_system(hosting->filter)) {
        return 0;
    }
    int err = rights_decode(&encoded, &rights);
    struct buffer scratch = {0};
    while (err == 0 && !rights.is_admin && rest.length > 0) {
        struct block_run run;
        struct slice slice;
        block_run_next(kind, &rest, &run);
        err = block_run_slice(kind, &run, &scratch, &slice);
        if (err == 0 && !covers_events(&rights.consume, slice.events)) {
            err = ERR_DENIED;
        }
    }
    buffer_deinit(&scratch);
    return err;
}

// A worker that stops reading would keep the whole block, but its window counts only the piece.
// Without memory the piece stays as it is.
static void copy_if_small_part(struct piece *piece)
{
    bool is_small_part = piece->block->capacity - piece->length > piece->length + SPARE_BYTES_MAX;
    struct block *copy = is_small_part ? block_new(piece->block->kind, piece->length) : NULL;
    if (!copy) {
        return;
    }
    memcpy(copy->data, piece->block->data + piece->offset, piece->length);
    copy->length = piece->length;
    copy->events = (uint32_t)piece->events;
    copy->lacks_ttl = piece->block->lacks_ttl;
    block_unref(piece->block);
    piece->block = copy;
    piece->offset = 0;
}

void deliver_flush(struct hosting *hosting)
{
    struct recipient *recipient = hosting->piece_to;
    if (!recipient) {
        return;
    }
    struct piece piece = hosting->piece;
    hosting->piece_to = NULL;
    hosting->piece.block = NULL;
    int err = deliver_check_rights(hosting, recipient->rights, piece.block->kind,
                                   bytes_of(piece.block->data + piece.offset, piece.length));
    recipient->is_denied |= err == ERR_DENIED;
    struct letter *letter = err || recipient->is_short ? NULL : letter_new(LETTER_ASSIGNED);
    if (letter) {
        if (!recipient->is_holder) { // the answer to a TAKE is a copy anyway
            copy_if_small_part(&piece);
        }
        letter->block = piece.block;
        letter->offset = piece.offset;
        letter->length = piece.length;
        letter->count = piece.events;
        letter->attempt = piece.attempt;
        recipient->credit -= (int64_t)piece.length;
        recipient_say(recipient, letter, LETTER_ASSIGNED);
    } else {
        make_short(hosting, recipient);
        take_back_piece(hosting, recipient->id, &piece);
        take_back_behind(hosting, recipient->id, hosting->redeliveries.next, NULL);
        keep_numbers_in_order(hosting, recipient, &hosting->redeliveries);
        block_unref(piece.block);
    }
}

// The group has spent as much as the run may take; what goes out may be less, compressed, or more:
// a part of a run is counted with its share of the bytes.
static void settle(struct hosting *hosting, struct recipient *recipient, uint64_t spent,
                   size_t length)
{
    if (spent > length) {
        group_credit(hosting->group, recipient->id, spent - length);
    } else if (spent < length) {
        group_spend(hosting->group, recipient->id, length - spent);
    }
}

// Takes over the reference.
static void deliver_piece(struct hosting *hosting, struct recipient *recipient,
                          const struct piece *piece)
{
    struct piece *before = &hosting->piece;
    bool follows = hosting->piece_to == recipient && before->block == piece->block &&
                   before->attempt == piece->attempt &&
                   before->offset + before->length == piece->offset &&
                   before->length + piece->length <= BLOCK_BYTES_MAX;
    if (follows) {
        before->length += piece->length;
        before->events += piece->events;
        block_unref(piece->block);
        return;
    }
    deliver_flush(hosting);
    hosting->piece_to = recipient;
    hosting->piece = *piece;
}

// The events of a run out of the held slice, as a block of one slice; NULL: no memory. Workers that
// take one event at a time need the next event, so a cut starts where the last one ended.
static struct block *cut(struct held_run *held, const struct slice *slice,
                         const struct group_run *run)
{
    if (run->first < slice->first + held->cut_events) {
        held->cut_events = held->cut_bytes = 0;
    }
    assert(held->cut_bytes <= slice->events.length);
    struct bytes rest =
        bytes_of(slice->events.data + held->cut_bytes, slice->events.length - held->cut_bytes);
    struct event event;
    for (uint64_t counter = slice->first + held->cut_events; counter < run->first; counter++) {
        event_next_trusted(&rest, &event);
    }
    const uint8_t *begin = rest.data;
    for (uint32_t i = 0; i < run->count; i++) {
        event_next_trusted(&rest, &event);
    }
    held->cut_events = (uint32_t)(run->first + run->count - slice->first);
    held->cut_bytes = (uint32_t)(slice->events.length - rest.length);
    struct slice part = {
        .actor = slice->actor,
        .count = (uint16_t)run->count,
        .first = run->first,
        .timestamp_ms = slice->timestamp_ms,
        .events = bytes_of(begin, (size_t)((const uint8_t *)rest.data - begin)),
    };
    struct buffer bytes = {0};
    struct block *block = NULL;
    if (slice_append(&bytes, &part) == 0) {
        block = block_new(BLOCK_SLICES, bytes.length);
    }
    if (block) {
        memcpy(block->data, bytes.data, bytes.length);
        block->length = bytes.length;
        block->events = run->count;
    }
    buffer_deinit(&bytes);
    return block;
}

// The run by itself, with a reference to its block; NULL: no memory.
static struct piece piece_of(struct held_run *held, const struct group_run *run, bool takes_chunks)
{
    struct piece piece = {.events = run->count, .attempt = 1};
    enum block_kind kind = held->block->kind;
    bool is_whole = held->run.first == run->first && held->run.count == run->count;
    if (is_whole && (takes_chunks || kind == BLOCK_SLICES)) {
        piece.block = block_ref(held->block);
        piece.offset = held->offset;
        piece.length = held->run.bytes.length;
        return piece;
    }
    struct buffer scratch = {0};
    struct slice slice;
    int err = block_run_slice(kind, &held->run, &scratch, &slice);
    piece.block = err ? NULL : cut(held, &slice, run);
    piece.length = piece.block ? piece.block->length : 0;
    buffer_deinit(&scratch);
    return piece;
}

// --- What comes again --------------------------------------------------------------------------

static void redeliveries_launch(struct hosting *hosting);

static void redelivery_free(struct redelivery *redelivery)
{
    list_remove(&redelivery->link);
    block_unref(redelivery->piece.block);
    block_unref(redelivery->read.block);
    redelivery->read.block = NULL;
    read_deinit(&redelivery->read);
    free(redelivery);
}

// Of several chunks one may be unreadable, or lost: then the halves come again each by itself, so
// that in the end only what is in that one waits.
static void take_back_failed(struct redelivery *failed)
{
    struct group_run first = failed->run;
    struct group_run second = failed->run;
    if (!failed->run.is_joined || failed->run.count == 1) {
        take_back(failed->hosting, failed->consumer, &failed->run, failed->attempt);
        return;
    }
    first.count = failed->run.count / 2;
    first.bytes = failed->run.bytes / 2;
    second.first += first.count;
    second.count -= first.count;
    second.bytes -= first.bytes;
    take_back(failed->hosting, failed->consumer, &first, failed->attempt);
    take_back(failed->hosting, failed->consumer, &second, failed->attempt);
}

uint64_t deliver_give_back(struct hosting *hosting, const struct recipient *recipient)
{
    uint64_t count = 0;
    if (recipient->redeliveries == 0 || recipient->was_repeated) {
        return 0;
    }
    LIST_FOR_EACH(&hosting->redeliveries, link)
    {
        struct redelivery *redelivery = container_of(link, struct redelivery, link);
        count += redelivery->consumer == recipient->id ? redelivery->run.count : 0;
        if (redelivery->consumer == recipient->id && !redelivery->is_behind) {
            const struct done_range range = range_of(&redelivery->run);
            redelivery->is_behind =
                group_give_back(hosting->group, recipient->id, &range, redelivery->attempt,
                                duration_ms(0), hosting->groups->service->now);
        }
    }
    return count;
}

// With a key, what follows it to this consumer would go out before it.
static void take_back_in_order(struct redelivery *failed)
{
    struct hosting *hosting = failed->hosting;
    take_back_failed(failed);
    if (hosting->definition.key != GROUP_KEY_NONE) {
        take_back_behind(hosting, failed->consumer, failed->link.next, &failed->run.key);
    }
}

// The check is repeated later, memory permitting (group_recheck.c).
static void note_failed_check(struct hosting *hosting, struct done_range range)
{
    hosting->failed_checks++;
    hosting->failed_retry_at =
        instant_add(hosting->groups->service->now, duration_ms(HOST_RETRY_MS));
    (void)!position_add(&hosting->failed_ranges, range.actor, range.first, range.last);
}

static void pass_range(struct redelivery *redelivery, struct done_range missing)
{
    struct hosting *hosting = redelivery->hosting;
    const struct recipient *recipient = host_recipient(hosting, redelivery->consumer);
    if (recipient && !recipient->was_repeated) {
        group_refund(hosting->group, recipient->id, &missing);
    }
    host_pass_gone(hosting, missing, redelivery->read.view.hides_by);
}

// Counts the events of the run that its finished read did not find as done.
static void pass_missing(struct redelivery *redelivery)
{
    const struct read *read = &redelivery->read;
    struct done_range left = range_of(&redelivery->run);
    struct bytes rest = read->block ? block_bytes(read->block) : (struct bytes){0};
    while (rest.length > 0) {
        struct block_run found;
        block_run_next(read->block->kind, &rest, &found);
        if (found.first > left.first) {
            pass_range(redelivery, (struct done_range){left.actor, left.first, found.first - 1});
        }
        left.first = found.first + found.count;
    }
    if (left.first <= left.last) {
        pass_range(redelivery, left);
    }
}

static bool has_read_whole_run(const struct redelivery *redelivery)
{
    const struct read *read = &redelivery->read;
    const struct done_range range = range_of(&redelivery->run);
    return read->result == 0 &&
           (read->done || version_vector_get(&read->vector, range.actor) >= range.last ||
            (read->block && read->block->events == redelivery->run.count));
}

// Returns false if the run is taken back, because a removal has come since it was read. Later
// entries of a Redis group would overtake it then. So a collector keeps the run, and ends its batch
// with it: the batch is checked against removals as a whole (holder_takes.c).
static bool keep_run(struct redelivery *redelivery, struct recipient *recipient)
{
    struct hosting *hosting = redelivery->hosting;
    uint64_t serial =
        redelivery->piece.block ? redelivery->piece_serial : redelivery->read.view.hides_by;
    if (!host_may_be_gone(hosting, range_of(&redelivery->run), serial)) {
        return true;
    }
    struct holder *collector = collector_of(recipient);
    if (!collector || redelivery->is_retry) { // the check of a batch misses removed retry copies
        take_back_in_order(redelivery);
        return false;
    }
    collector->is_overtaken = true;
    group_stop_delivering(hosting->group, recipient->id);
    return true;
}

static void redelivered(struct redelivery *redelivery)
{
    struct hosting *hosting = redelivery->hosting;
    struct recipient *recipient = host_recipient(hosting, redelivery->consumer);
    struct block *block = redelivery->read.block;
    if (redelivery->is_check) {
        hosting->checks_count--;
        if (has_read_whole_run(redelivery)) {
            pass_missing(redelivery);
        } else {
            note_failed_check(hosting, range_of(&redelivery->run));
        }
        return;
    }
    if (!recipient) {
        return; // it comes again elsewhere: the group knows that it is gone
    }
    recipient->redeliveries--;
    if (redelivery->is_behind || recipient->is_short || !keep_run(redelivery, recipient)) {
        return;
    }
    if (redelivery->piece.block) {
        settle(hosting, recipient, redelivery->run.bytes, redelivery->piece.length);
        deliver_piece(hosting, recipient, &redelivery->piece);
        redelivery->piece.block = NULL;
        deliver_flush(hosting);
        return;
    }
    if (!has_read_whole_run(redelivery)) {
        take_back_in_order(redelivery);
        keep_numbers_in_order(hosting, recipient, redelivery->link.next);
        return;
    }
    pass_missing(redelivery);
    if (!block) {
        group_credit(hosting->group, redelivery->consumer, redelivery->run.bytes);
        return;
    }
    if (redelivery->is_retry && retry_unwrap(hosting, &redelivery->read.block)) {
        take_back_in_order(redelivery);
        return;
    }
    block = redelivery->read.block;
    settle(hosting, recipient, redelivery->run.bytes, block->length);
    deliver_piece(hosting, recipient,
                  &(struct piece){
                      .block = block_ref(block),
                      .length = block->length,
                      .events = block->events,
                      .attempt = redelivery->attempt,
                  });
    deliver_flush(hosting);
}

// In the order in which they were handed out, in whatever order reads come back.
static void redeliveries_hand_out(struct hosting *hosting)
{
    while (!list_is_empty(&hosting->redeliveries)) {
        struct redelivery *redelivery =
            container_of(hosting->redeliveries.next, struct redelivery, link);
        if (!redelivery->is_read) {
            return;
        }
        hosting->redeliveries_reading -= redelivery->piece.block == NULL;
        redelivered(redelivery);
        redelivery_free(redelivery);
    }
}

void groups_redelivery_read(struct read *read)
{
    struct redelivery *redelivery = container_of(read, struct redelivery, read);
    struct hosting *hosting = redelivery->hosting;
    redelivery->is_read = true;
    if (redelivery->is_dropped) {
        redelivery_free(redelivery);
    } else {
        redeliveries_hand_out(hosting);
        redeliveries_launch(hosting);
        host_mark(hosting);
    }
    host_landed(hosting);
}

static int prepare(struct redelivery *redelivery)
{
    struct read *read = &redelivery->read;
    assert(read->kind == READ_CANONICAL);
    const struct hosting *hosting = redelivery->hosting;
    const struct group_run *run = &redelivery->run;
    int err = 0;
    if (run->first > 1) {
        err = version_vector_set(&read->lower, run->actor, run->first - 1);
    }
    // Without a filter a read brings no events of the system.
    redelivery->is_retry =
        group_is_retry(hosting->group, (struct event_id){run->first, run->actor});
    struct filter *filter = redelivery->is_retry ? hosting->retry_filter : hosting->filter;
    read->filter = filter_wants_system(filter) ? filter_ref(filter) : NULL;
    read->bytes_max = BLOCK_BYTES_MAX;
    read->canonical.slices_only = true;
    if (err || version_vector_set(&read->upper, run->actor, run->first + run->count - 1)) {
        return ERR_MEMORY;
    }
    store_port_cut_tails(hosting->groups->service->port, &read->upper);
    return 0;
}

static void redeliveries_launch(struct hosting *hosting)
{
    struct service *service = hosting->groups->service;
    LIST_FOR_EACH(&hosting->redeliveries, link)
    {
        struct redelivery *redelivery = container_of(link, struct redelivery, link);
        if (hosting->redeliveries_reading == REDELIVERIES_MAX) {
            return;
        }
        if (redelivery->is_reading) {
            continue;
        }
        redelivery->is_reading = true;
        hosting->redeliveries_reading++;
        hosting->in_flight++;
        service_read(service, &redelivery->read, READ_OF_REDELIVERY);
    }
}

// NULL: no memory.
static struct redelivery *redelivery_new(struct hosting *hosting, const struct group_action *action)
{
    struct redelivery *redelivery = calloc(1, sizeof *redelivery);
    if (!redelivery) {
        return NULL;
    }
    redelivery->hosting = hosting;
    redelivery->consumer = action->consumer;
    redelivery->attempt = action->attempt;
    redelivery->run = action->run;
    list_init(&redelivery->link);
    read_init(&redelivery->read, READ_CANONICAL);
    return redelivery;
}

void deliver_from_log(struct hosting *hosting, struct recipient *recipient,
                      const struct group_action *action)
{
    struct redelivery *redelivery = redelivery_new(hosting, action);
    if (!redelivery || prepare(redelivery)) {
        if (redelivery) {
            redelivery_free(redelivery);
        }
        take_back(hosting, action->consumer, &action->run, action->attempt);
        keep_numbers_in_order(hosting, recipient, &hosting->redeliveries);
        return;
    }
    list_append(&hosting->redeliveries, &redelivery->link);
    recipient->redeliveries++;
    redeliveries_launch(hosting);
}

void deliver_check(struct hosting *hosting, const struct group_run *run)
{
    struct redelivery *check = redelivery_new(hosting, &(struct group_action){.run = *run});
    if (!check) {
        note_failed_check(hosting, range_of(run));
        return;
    }
    if (prepare(check)) {
        note_failed_check(hosting, range_of(run));
        redelivery_free(check);
        return;
    }
    check->is_check = true;
    hosting->checks_count++;
    list_append(&hosting->redeliveries, &check->link);
    redeliveries_launch(hosting);
}

// Behind what is being read for this consumer. Takes over the reference. False: no memory.
static bool queue(struct hosting *hosting, struct recipient *recipient,
                  const struct group_action *action, const struct piece *piece)
{
    struct redelivery *redelivery = redelivery_new(hosting, action);
    if (!redelivery) {
        block_unref(piece->block);
        return false;
    }
    redelivery->piece = *piece;
    redelivery->piece_serial = hosting->gone_serial;
    redelivery->is_reading = true;
    redelivery->is_read = true;
    list_append(&hosting->redeliveries, &redelivery->link);
    recipient->redeliveries++;
    return true;
}

// --- Actions -----------------------------------------------------------------------------------

static void note_collected_run(struct hosting *hosting, struct holder *collector)
{
    const struct recipient *recipient = &collector->recipient;
    collector->last_run_serial = store_port_gone_serial(hosting->groups->service->port);
    if (list_is_empty(&collector->deliveries) && recipient->redeliveries == 0 &&
        hosting->piece_to != recipient) {
        collector->first_run_serial = collector->last_run_serial;
        collector->first_run_at = hosting->groups->service->now;
    }
}

void deliver_run(struct hosting *hosting, const struct group_action *action)
{
    struct recipient *recipient = host_recipient(hosting, action->consumer);
    struct group_action left = *action;
    assert(recipient);
    if (recipient->is_short) {
        take_back(hosting, left.consumer, &left.run, left.attempt);
        return;
    }
    struct holder *collector = collector_of(recipient);
    if (collector) {
        note_collected_run(hosting, collector);
    }
    while (left.run.count > 0) {
        const struct event_id next = {.counter = left.run.first, .actor = left.run.actor};
        struct held_run *held = left.attempt > 1 ? NULL : reader_find(hosting, next);
        if (!held) {
            deliver_from_log(hosting, recipient, &left);
            return;
        }
        // as much as is held as one chunk or slice
        struct group_action part = left;
        uint64_t there = held->run.first + held->run.count - left.run.first;
        part.run.count = left.run.count < there ? left.run.count : (uint32_t)there;
        const struct piece piece = piece_of(held, &part.run, recipient->takes_chunks);
        if (part.run.count < left.run.count && piece.length < left.run.bytes) {
            part.run.bytes = piece.length; // what was spent and not used is settled with the rest
        }
        if (piece.block && recipient->redeliveries == 0) {
            settle(hosting, recipient, part.run.bytes, piece.length);
            deliver_piece(hosting, recipient, &piece);
        } else if (!piece.block || !queue(hosting, recipient, &part, &piece)) {
            take_back(hosting, left.consumer, &left.run, left.attempt); // also what is behind it
            keep_numbers_in_order(hosting, recipient, &hosting->redeliveries);
            return;
        }
        left.run.first += part.run.count;
        left.run.count -= part.run.count;
        left.run.bytes -= part.run.bytes;
    }
}

void deliver_close(struct hosting *hosting)
{
    deliver_flush(hosting);
    LIST_FOR_EACH(&hosting->redeliveries, link)
    {
        struct redelivery *redelivery = container_of(link, struct redelivery, link);
        list_remove(link);
        redelivery->is_dropped = true;
        if (!redelivery->is_reading || redelivery->is_read) {
            redelivery_free(redelivery);
        }
    }
    hosting->redeliveries_reading = 0;
    hosting->checks_count = 0;
    hosting->is_searching_removals = false;
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        container_of(link, struct recipient, link)->redeliveries = 0;
    }
}
