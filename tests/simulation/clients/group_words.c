// What a consumer of a group says of the events that it holds: done, to come again, still worked
// on.
#include <inttypes.h>
#include <stdlib.h>

#include "tests/simulation/clients/group_consumer_state.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

void words_act_in(struct group_consumer *consumer, int64_t ms_max)
{
    struct world *world = world_of(consumer);
    schedule_hasten(&world->schedule, &consumer->act,
                    world_after(world, between(consumer, 100000, ms_max * 1000000)));
}

// --- Acknowledgements --------------------------------------------------------------------------

static struct said *said_free(struct group_consumer *consumer)
{
    for (unsigned i = 0; i < SAID_MAX; i++) {
        if (consumer->said[i].id == 0) {
            return &consumer->said[i];
        }
    }
    return NULL;
}

static int64_t now_of(const struct group_consumer *consumer)
{
    return world_of(consumer)->schedule.now.ns;
}

static int compare_places(const void *a, const void *b)
{
    const struct ledger_place *left = a;
    const struct ledger_place *right = b;
    if (left->actor != right->actor) {
        return left->actor < right->actor ? -1 : 1;
    }
    return left->index < right->index ? -1 : left->index > right->index;
}

// Takes what is chosen out of what is held, in the order in which it came.
static struct held *take_chosen(struct group_consumer *consumer, uint32_t *count_out)
{
    struct held *chosen = memory_new(consumer->held_count + 1, sizeof *chosen);
    uint32_t left = 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        if (consumer->held[i].is_chosen) {
            chosen[count++] = consumer->held[i];
        } else {
            consumer->held[left++] = consumer->held[i];
        }
    }
    consumer->held_count = left;
    *count_out = count;
    return chosen;
}

// Events with consecutive ids as one range.
static void append_ranges(const struct ledger *ledger, const struct held *held, uint32_t count,
                          struct buffer *out)
{
    struct ledger_place *places = memory_new(count + 1, sizeof *places);
    for (uint32_t i = 0; i < count; i++) {
        places[i] = held[i].place;
    }
    qsort(places, count, sizeof *places, compare_places);
    for (uint32_t i = 0; i < count;) {
        struct event_id first = ledger_id(ledger, places[i]);
        struct done_range range = {first.actor, first.counter, first.counter};
        for (i++; i < count && places[i].actor == range.actor &&
                  ledger_id(ledger, places[i]).counter == range.last + 1;
             i++) {
            range.last++;
        }
        memory_must(done_range_append(out, &range));
    }
    free(places);
}

// It is silent no more, for its coordinator.
static void note_word(struct group_consumer *consumer)
{
    group_consumer_note_silence(consumer);
    consumer->word_at_ns = now_of(consumer);
    consumer->hung_until_ns = consumer->has_hung ? consumer->word_at_ns : consumer->hung_until_ns;
    consumer->has_hung = false;
}

static void say_ack(struct group_consumer *consumer, struct said *said, struct event_id up_to)
{
    struct ledger *ledger = consumer->ledger;
    struct request request = {.kind = REQUEST_ACK, .id = ++consumer->request_last};
    struct buffer ranges = {0};
    note_word(consumer);
    said->id = request.id;
    said->attachment = consumer->attachment;
    said->held = take_chosen(consumer, &said->count);
    said->is_exact = event_id_is_none(up_to);
    for (uint32_t i = 0; i < said->count; i++) {
        ledger_ack(ledger, said->held[i].place, consumer->attachment);
    }
    if (said->is_exact) {
        append_ranges(ledger, said->held, said->count, &ranges);
    }
    request.ack.attachment = consumer->attach;
    request.ack.up_to = up_to;
    request.ack.ranges = buffer_bytes(&ranges);
    world_trace(world_of(consumer), said->is_exact ? "ack" : "ack up to",
                ledger->index * 10 + consumer->index, request.id, said->count);
    plain_client_send(&consumer->client, &request);
    buffer_deinit(&ranges);
}

static void say_nack(struct group_consumer *consumer)
{
    struct request request = {.kind = REQUEST_NACK, .id = ++consumer->request_last};
    struct buffer ranges = {0};
    uint32_t count;
    note_word(consumer);
    struct held *chosen = take_chosen(consumer, &count);
    append_ranges(consumer->ledger, chosen, count, &ranges);
    for (uint32_t i = 0; i < count; i++) {
        ledger_nack(consumer->ledger, chosen[i].place, consumer->attachment);
    }
    request.nack.attachment = consumer->attach;
    request.nack.ranges = buffer_bytes(&ranges);
    request.nack.delay_ms = chance(consumer, 50) ? 0 : (uint32_t)between(consumer, 1, 2000);
    request.nack.reason = chance(consumer, 50) ? bytes_of_text(LEDGER_REASON) : (struct bytes){0};
    world_trace(world_of(consumer), "nack", consumer->ledger->index * 10 + consumer->index,
                request.id, count);
    plain_client_send(&consumer->client, &request);
    buffer_deinit(&ranges);
    free(chosen);
}

static bool is_worked_on(const struct group_consumer *consumer, const struct held *held)
{
    return held->work_until_ns > now_of(consumer);
}

// Of what is not worked on, about so many of a hundred; at least one. False: there is nothing.
static bool choose(struct group_consumer *consumer, unsigned percent)
{
    struct held *last = NULL;
    bool is_any = false;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        struct held *held = &consumer->held[i];
        bool is_free = !is_worked_on(consumer, held);
        held->is_chosen = is_free && (percent == 100 || chance(consumer, percent));
        is_any |= held->is_chosen;
        last = is_free && (!last || chance(consumer, 30)) ? held : last;
    }
    if (last && !is_any) {
        last->is_chosen = true;
    }
    return last != NULL;
}

// Everything of this attachment up to one of them; false: that cannot be said now.
static bool choose_up_to(struct group_consumer *consumer, struct event_id *up_to_out)
{
    uint32_t last = (uint32_t)random_below(&consumer->random, consumer->held_count);
    bool can_be_said = consumer->held[last].attachment == consumer->attachment;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        struct held *held = &consumer->held[i];
        held->is_chosen = i <= last && held->attachment == consumer->attachment;
        can_be_said &= !held->is_chosen || !is_worked_on(consumer, held);
    }
    *up_to_out = ledger_id(consumer->ledger, consumer->held[last].place);
    return can_be_said;
}

static void say_something(struct group_consumer *consumer, struct said *said)
{
    uint64_t kind = random_below(&consumer->random, consumer->is_settled ? 80 : 100);
    struct event_id up_to = {0};
    if (kind >= 50 && kind < 70 && choose_up_to(consumer, &up_to)) {
        say_ack(consumer, said, up_to);
    } else if (kind < 80 && choose(consumer, kind < 30 ? 100 : kind < 50 ? 30 : 0)) {
        say_ack(consumer, said, (struct event_id){0});
    } else if (kind >= 80 && kind < 88 && choose(consumer, 20)) {
        say_nack(consumer);
    }
}

static void on_act(struct happening *happening)
{
    struct group_consumer *consumer = container_of(happening, struct group_consumer, act);
    struct said *said = said_free(consumer);
    bool is_silent = consumer->silent_until.ns > now_of(consumer);
    if (!consumer->is_attached || consumer->held_count == 0 || consumer->is_dying) {
        return;
    }
    if (!said || is_silent) {
        words_act_in(consumer, 100);
        return;
    }
    say_something(consumer, said);
    words_act_in(consumer, consumer->is_settled ? 20 : 150);
}

// --- Still at it -------------------------------------------------------------------------------

static int64_t ack_wait_ns(const struct group_consumer *consumer)
{
    return (int64_t)consumer->ledger->definition.ack_wait_ms * 1000000;
}

static void extension_forget(struct group_consumer *consumer)
{
    free(consumer->extension.places);
    consumer->extension = (struct extension){0};
}

static void say_extend(struct group_consumer *consumer)
{
    struct request request = {.kind = REQUEST_EXTEND, .id = ++consumer->request_last};
    struct extension *extension = &consumer->extension;
    struct held *worked = memory_new(consumer->held_count + 1, sizeof *worked);
    struct buffer ranges = {0};
    extension_forget(consumer);
    extension->places = memory_new(consumer->held_count + 1, sizeof *extension->places);
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        if (is_worked_on(consumer, &consumer->held[i])) {
            ledger_claimed(consumer->ledger, consumer->held[i].place, consumer->attachment);
            consumer->held[i].extended_for = consumer->attachment;
            worked[extension->count] = consumer->held[i];
            extension->places[extension->count++] = consumer->held[i].place;
        }
    }
    if (extension->count > 0) {
        extension->id = request.id;
        extension->at_ns = now_of(consumer);
        extension->attachment = consumer->attachment;
        append_ranges(consumer->ledger, worked, extension->count, &ranges);
        request.extend.attachment = consumer->attach;
        request.extend.ranges = buffer_bytes(&ranges);
        world_trace(world_of(consumer), "extend", consumer->ledger->index * 10 + consumer->index,
                    request.id, extension->count);
        plain_client_send(&consumer->client, &request);
        buffer_deinit(&ranges);
    }
    free(worked);
}

static void on_extend(struct happening *happening)
{
    struct group_consumer *consumer = container_of(happening, struct group_consumer, extend);
    struct world *world = world_of(consumer);
    bool can_say = consumer->is_attached && !consumer->is_stopping && knows_extend(consumer) &&
                   consumer->silent_until.ns <= now_of(consumer);
    if (can_say) {
        say_extend(consumer);
    }
    schedule_set(&world->schedule, happening,
                 world_after(world, ack_wait_ns(consumer) / between(consumer, 3, 6)));
}

static void take_extended(struct group_consumer *consumer, const struct reply *reply)
{
    struct extension *extension = &consumer->extension;
    bool counts = reply->kind == REPLY_ACKED && reply->acked.count == extension->count;
    // After a partition, the answer may overtake the mark MOVED by any time.
    bool was_held_up = consumer->coordinator != COORDINATOR_UNKNOWN &&
                       ledger_was_held_up(world_of(consumer), consumer->coordinator,
                                          consumer->client.machine, extension->at_ns);
    // The next coordinator answers the open requests of a consumer that its node has moved.
    bool is_moved =
        !ledger_keeps_route(consumer->ledger, consumer->client.machine, consumer->route);
    // No mark follows a STOP, so only the other clients can show that the group has moved.
    bool may_miss_mark =
        consumer->is_stopping &&
        ledger_has_moved(consumer->ledger, consumer->coordinator, consumer->attached_at.ns);
    for (uint32_t i = 0; i < extension->count && extension->attachment == consumer->attachment;
         i++) {
        if (!words_holds(consumer, extension->places[i])) {
            continue; // something else was said of it since
        }
        if (was_held_up || is_moved || may_miss_mark) {
            ledger_ceased_by(consumer->ledger, extension->places[i], consumer->attachment);
        } else if (!ledger_worked(consumer->ledger, extension->places[i], consumer->coordinator,
                                  consumer->attachment, extension->at_ns, counts)) {
            break;
        }
    }
    extension_forget(consumer);
}

// --- Leaving, and silence ----------------------------------------------------------------------

void words_stop(struct group_consumer *consumer)
{
    struct request stop = {.kind = REQUEST_STOP, .id = consumer->attach};
    consumer->is_stopping = true;
    if (knows_extend(consumer) && chance(consumer, 80)) {
        struct request read = {.kind = REQUEST_EXTEND, .id = ++consumer->request_last};
        struct buffer ranges = {0};
        uint32_t count = 0;
        for (uint32_t i = 0; i < consumer->held_count; i++) {
            consumer->held[i].is_chosen = chance(consumer, 50);
        }
        struct held *chosen = take_chosen(consumer, &count);
        append_ranges(consumer->ledger, chosen, count, &ranges);
        for (uint32_t i = 0; i < consumer->held_count; i++) {
            ledger_unread(consumer->ledger, consumer->held[i].place);
        }
        read.extend.attachment = consumer->attach;
        read.extend.ranges = buffer_bytes(&ranges);
        read.extend.is_leaving = true;
        plain_client_send(&consumer->client, &read);
        buffer_deinit(&ranges);
        free(chosen);
        consumer->has_named_read = true;
    } else { // what is on its way to it counts, and may be parked before the end comes
        consumer->ledger->silences += consumer->in_flight_max;
        for (uint32_t i = 0; i < consumer->held_count; i++) {
            const struct held *held = &consumer->held[i];
            if (held->attachment != consumer->attachment &&
                held->extended_for == consumer->attachment) {
                ledger_left(consumer->ledger, held->place); // claimed, beyond in_flight_max
            }
        }
    }
    plain_client_send(&consumer->client, &stop);
}

void group_consumer_note_silence(struct group_consumer *consumer)
{
    int64_t since_ns = now_of(consumer) - ack_wait_ns(consumer) + LEDGER_GRACE_NS;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        const struct held *held = &consumer->held[i];
        bool is_trial =
            held->at_ns > consumer->hung_at_ns + ack_wait_ns(consumer) - LEDGER_GRACE_NS;
        if (held->attachment == consumer->attachment && held->at_ns < since_ns &&
            (!consumer->has_hung || is_trial)) {
            consumer->has_hung = true;
            consumer->hung_at_ns = held->at_ns;
            consumer->ledger->silences++;
        }
    }
}

// It went silent: for others got it while this one was there and said no word, or nobody did it.
static bool has_gone_silent(const struct group_consumer *consumer, const struct held *held)
{
    struct ledger *ledger = consumer->ledger;
    const struct ledger_item *item = ledger_item(ledger, held->place);
    return item->attachment == held->attachment
               ? !ledger_may_be_done(item)
               : item->epoch != 0 && item->epoch == ledger_epoch(ledger, consumer->coordinator);
}

// Something went silent, and no word was said since, nor was there time for a trial.
bool group_consumer_is_silent(const struct group_consumer *consumer)
{
    int64_t since_ns = now_of(consumer) - ack_wait_ns(consumer) - LEDGER_GRACE_NS;
    int64_t trial_ns = now_of(consumer) - 2 * ack_wait_ns(consumer) + LEDGER_GRACE_NS;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        const struct held *held = &consumer->held[i];
        if (held->attachment == consumer->attachment && held->at_ns < since_ns &&
            held->at_ns > trial_ns && held->work_until_ns == 0 &&
            consumer->word_at_ns < held->at_ns && has_gone_silent(consumer, held)) {
            return true;
        }
    }
    return false;
}

bool group_consumer_is_able(const struct group_consumer *consumer, unsigned coordinator)
{
    int64_t now_ns = now_of(consumer);
    int64_t since_ns = now_ns - ack_wait_ns(consumer) / 2;
    bool is_there = consumer->is_attached && consumer->coordinator == coordinator &&
                    consumer->client.machine == coordinator && !consumer->is_stopping &&
                    consumer->credit_bytes == 0 &&
                    consumer->attached_at.ns < now_ns - 2 * LEDGER_GRACE_NS &&
                    !consumer->has_hung && consumer->hung_until_ns < now_ns - 2 * LEDGER_GRACE_NS &&
                    !ledger_was_held_up(world_of(consumer), coordinator, coordinator, since_ns);
    for (uint32_t i = 0; i < consumer->held_count && is_there; i++) {
        const struct held *held = &consumer->held[i];
        is_there = held->attachment != consumer->attachment || held->at_ns > since_ns;
    }
    return is_there;
}

// --- Answers -----------------------------------------------------------------------------------

bool words_holds(const struct group_consumer *consumer, struct ledger_place place)
{
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        if (compare_places(&consumer->held[i].place, &place) == 0) {
            return true;
        }
    }
    return false;
}

// What was named last is not in flight here any more, or was counted alone: all the others still
// are, but for what has come again meanwhile.
static void hold_again(struct group_consumer *consumer, struct said *said)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < said->count; i++) {
        if (!words_holds(consumer, said->held[i].place)) {
            said->held[left++] = said->held[i];
        }
    }
    said->count = left;
    uint32_t count = consumer->held_count + said->count;
    consumer->held =
        memory_grow(consumer->held, &consumer->held_capacity, count, sizeof *consumer->held);
    memmove(consumer->held + said->count, consumer->held,
            consumer->held_count * sizeof *consumer->held);
    memcpy(consumer->held, said->held, said->count * sizeof *said->held);
    consumer->held_count = count;
}

static void take_answer(struct group_consumer *consumer, struct said *said,
                        const struct reply *reply)
{
    struct ledger *ledger = consumer->ledger;
    bool is_error = reply->kind == REPLY_ERROR;
    bool is_refused = is_error && reply->error.code == WIRE_NOT_IN_FLIGHT;
    if (is_error && reply->error.code == WIRE_INVALID_ARGUMENT) {
        world_violation(world_of(consumer), "groups",
                        "consumer %u of %s said what is refused: %.*s", consumer->index,
                        ledger->name, (int)reply->error.text.length,
                        (const char *)reply->error.text.data);
    }
    // Where it was forwarded, another coordinator may have counted it, whose answer was lost.
    bool is_certain = consumer->coordinator == consumer->client.machine &&
                      said->attachment == consumer->attachment;
    // An acknowledgement up to an event that was delivered before counts only for that event.
    bool is_single = !said->is_exact && is_certain && said->held[said->count - 1].attempt > 1;
    uint64_t count_max = is_single ? 1 : said->is_exact ? said->count : UINT64_MAX;
    if (!is_error && said->attachment == consumer->attachment && reply->acked.count > count_max) {
        world_violation(world_of(consumer), "groups",
                        "an acknowledgement of %u events of %s counts for %" PRIu64, said->count,
                        ledger->name, reply->acked.count);
    }
    bool is_counted = !is_error && said->is_exact && reply->acked.count == said->count;
    for (uint32_t k = 0; k < said->count; k++) {
        if (is_refused && is_certain) {
            ledger_not_acked(ledger, said->held[k].place);
        } else {
            ledger_acked(ledger, said->held[k].place, consumer->coordinator,
                         is_counted ? said->attachment : 0);
        }
    }
    bool is_partial = !is_error && reply->acked.count < said->count;
    if ((is_refused || is_partial) && !said->is_exact) {
        hold_again(consumer, said);
    }
    free(said->held);
    *said = (struct said){0};
}

void words_take_answer(struct group_consumer *consumer, const struct reply *reply)
{
    if (consumer->extension.id == reply->id) {
        take_extended(consumer, reply);
        return;
    }
    for (unsigned i = 0; i < SAID_MAX; i++) {
        if (consumer->said[i].id == reply->id) {
            take_answer(consumer, &consumer->said[i], reply);
        }
    }
}

// --- Life --------------------------------------------------------------------------------------

void words_forget(struct group_consumer *consumer)
{
    for (unsigned i = 0; i < SAID_MAX; i++) {
        struct said *said = &consumer->said[i];
        for (uint32_t k = 0; k < said->count; k++) {
            ledger_ack_lost(consumer->ledger, said->held[k].place);
        }
        free(said->held);
        *said = (struct said){0};
    }
    extension_forget(consumer);
}

void words_init(struct group_consumer *consumer)
{
    consumer->act.happen = on_act;
    consumer->extend.happen = on_extend;
}

void words_start(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    schedule_set(&world->schedule, &consumer->extend, world_after(world, ack_wait_ns(consumer)));
}

void words_deinit(struct group_consumer *consumer)
{
    schedule_clear(&world_of(consumer)->schedule, &consumer->act);
    schedule_clear(&world_of(consumer)->schedule, &consumer->extend);
}
