// Attempts as consumers know them. A refusal counts, and so does what ended without a word again,
// while its consumer had nothing else: so each such end counts for one event at most, whichever it
// was. More must never be held against an event. What a coordinator believes is not looked at.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/clients/group_consumer.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/narration.h"

#define GRACE_NS LEDGER_GRACE_NS
#define PAUSE_NS ((int64_t)1000000000) // the shortest

enum { POISON_ATTEMPTS_MAX = 4, POISON_ONE_OF = 37, POISON_SLACK = 5 };

static int64_t now_of(const struct ledger *ledger)
{
    return ledger->world->schedule.now.ns;
}

// --- What consumers do -------------------------------------------------------------------------

void ledger_nack(struct ledger *ledger, struct ledger_place place, uint64_t attachment)
{
    struct ledger_item *item = ledger_item(ledger, place);
    if (world_is_told(ledger->world)) {
        struct event_id id = ledger_id(ledger, place);
        narrate_events(ledger->world, id, id.counter, "is refused by a consumer of %s",
                       ledger->name);
    }
    item->nacked_ns = now_of(ledger);
    item->attempts.refusals++;
    item->attempts.lost_epoch = 0;
    ledger_ceased_by(ledger, place, attachment);
}

void ledger_left(struct ledger *ledger, struct ledger_place place)
{
    struct ledger_attempts *attempts = &ledger_item(ledger, place)->attempts;
    attempts->refusals++;
    attempts->lost_epoch = 0;
}

void ledger_failed_alone(struct ledger *ledger, struct ledger_place place, unsigned coordinator)
{
    struct ledger_item *item = ledger_item(ledger, place);
    struct ledger_attempts *attempts = &item->attempts;
    uint64_t epoch = ledger_epoch(ledger, coordinator);
    if (!ledger_may_be_done(item) && epoch != 0 && attempts->lost_epoch == epoch) {
        attempts->paused_epoch = epoch;
        attempts->paused_until_ns = now_of(ledger) + PAUSE_NS;
    }
    attempts->lost_epoch = epoch;
}

bool ledger_worked(struct ledger *ledger, struct ledger_place place, unsigned coordinator,
                   uint64_t attachment, int64_t said_ns, bool counts)
{
    struct ledger_item *item = ledger_item(ledger, place);
    struct ledger_attempts *attempts = &item->attempts;
    int64_t now_ns = now_of(ledger);
    uint64_t epoch = ledger_epoch(ledger, coordinator);
    bool goes_on = attempts->worked_for == attachment && attempts->worked_until_ns > 0;
    attempts->lost_epoch = 0;
    if (goes_on && attempts->taken_ns > 0 && now_ns > attempts->taken_ns + GRACE_NS) {
        struct event_id id = ledger_id(ledger, place);
        world_violation(ledger->world, "attempts",
                        "event %" PRIu64 ".%u of %s was %s at %.6f s, while a consumer worked on "
                        "it and said so in time",
                        id.counter, id.actor, ledger->name,
                        item->parked_ns == attempts->taken_ns ? "parked" : "given to another one",
                        (double)attempts->taken_ns / 1e9);
        return false;
    }
    if (goes_on && attempts->taken_ns > 0) {
        return true; // the next answer tells whether he is there still
    }
    if (!counts || epoch == 0) {
        ledger_ceased(ledger, place);
        return true;
    }
    if (!goes_on || attempts->worked_epoch != epoch || attempts->worked_until_ns < said_ns) {
        attempts->worked_since_ns = now_ns;
        attempts->taken_ns = 0;
    }
    attempts->worked_for = attachment;
    attempts->worked_epoch = epoch;
    attempts->worked_until_ns = said_ns + (int64_t)ledger->definition.ack_wait_ms * 1000000;
    return true;
}

void ledger_ceased(struct ledger *ledger, struct ledger_place place)
{
    struct ledger_attempts *attempts = &ledger_item(ledger, place)->attempts;
    attempts->worked_until_ns = attempts->taken_ns = 0;
}

void ledger_ceased_by(struct ledger *ledger, struct ledger_place place, uint64_t attachment)
{
    const struct ledger_attempts *attempts = &ledger_item(ledger, place)->attempts;
    if (attempts->taken_ns == 0 || attempts->worked_for == attachment) {
        ledger_ceased(ledger, place);
    }
}

// It is found after one death among others and one for each attempt; or a few more, when nobody had
// nothing else.
bool ledger_is_deadly(struct ledger *ledger, struct ledger_place place, unsigned coordinator)
{
    struct event_id id = ledger_id(ledger, place);
    uint32_t attempts = ledger->definition.attempts;
    uint64_t epoch = ledger_epoch(ledger, coordinator);
    if (attempts == 0 || attempts > POISON_ATTEMPTS_MAX) {
        return false;
    }
    if (event_id_is_none(ledger->poison) && id.counter % POISON_ONE_OF == 0) {
        ledger->poison = id;
    }
    if (event_id_compare(ledger->poison, id) != 0) {
        return false;
    }
    if (epoch != 0) {
        ledger->deaths = ledger->deaths_epoch == epoch ? ledger->deaths + 1 : 1;
        ledger->deaths_epoch = epoch;
    }
    if (ledger->deaths > 2 * attempts + POISON_SLACK) {
        world_violation(ledger->world, "attempts",
                        "%u consumers of %s have died of event %" PRIu64 ".%u, and it still comes",
                        ledger->deaths, ledger->name, id.counter, id.actor);
    }
    return true;
}

// --- What they are given -----------------------------------------------------------------------

// Somebody works on it, and its coordinator knows. Whether he has been moved meanwhile, and so has
// it no more, he will hear: so it is judged when he is answered again.
static void note_taken(const struct ledger *ledger, struct ledger_item *item, uint64_t epoch)
{
    struct ledger_attempts *attempts = &item->attempts;
    int64_t now_ns = now_of(ledger);
    if (epoch != 0 && attempts->worked_epoch == epoch && attempts->taken_ns == 0 &&
        now_ns > attempts->worked_since_ns + GRACE_NS && now_ns < attempts->worked_until_ns) {
        attempts->taken_ns = now_ns;
    }
}

// It came again because it was refused: there was nothing else of which it could.
static bool came_for_refusal(const struct ledger *ledger, const struct ledger_delivery *delivery,
                             const struct ledger_item *item)
{
    if (item->holder == LEDGER_WORKER) {
        return false; // its lease may have ended before the refusal
    }
    const struct group_consumer *holder = ledger->consumers[item->holder];
    int64_t silence_ns = (int64_t)ledger->definition.ack_wait_ms * 1000000;
    return item->nacked_ns > item->given_ns && delivery->attempt == item->attempt + 1 &&
           group_consumer_attachment(holder) == item->attachment &&
           group_consumer_is_direct(holder) &&
           now_of(ledger) < item->given_ns + silence_ns - GRACE_NS;
}

static void judge_refusals(struct ledger *ledger, const struct ledger_delivery *delivery,
                           struct ledger_item *item, uint64_t epoch)
{
    struct ledger_attempts *attempts = &item->attempts;
    if (attempts->refused_epoch != epoch) {
        attempts->refused_epoch = epoch;
        attempts->refused = 0;
    }
    if (item->epoch != epoch || !came_for_refusal(ledger, delivery, item)) {
        return;
    }
    attempts->refused++;
    if (ledger->definition.attempts > 0 && attempts->refused >= ledger->definition.attempts) {
        ledger_complain(ledger, delivery, "attempts", "which was refused as often as it may be");
    }
}

// Who let an event go silent gets no other, while somebody is there who did not.
static void judge_silent(struct ledger *ledger, const struct ledger_delivery *delivery)
{
    if (delivery->consumer == LEDGER_WORKER ||
        !group_consumer_is_silent(ledger->consumers[delivery->consumer])) {
        return;
    }
    for (unsigned i = 0; i < ledger->consumers_count; i++) {
        const struct group_consumer *other = ledger->consumers[i];
        if (i != delivery->consumer && group_consumer_is_able(other, delivery->coordinator)) {
            char what[100];
            snprintf(what, sizeof what,
                     "although it let one go silent, and consumer %u is there and did not", i);
            ledger_complain(ledger, delivery, "attempts", what);
            return;
        }
    }
}

void ledger_judge_attempt(struct ledger *ledger, const struct ledger_delivery *delivery,
                          struct ledger_item *item, uint64_t epoch)
{
    const struct ledger_attempts *attempts = &item->attempts;
    if (epoch == 0) {
        return;
    }
    note_taken(ledger, item, epoch);
    judge_refusals(ledger, delivery, item, epoch);
    if (delivery->machine != delivery->coordinator) {
        return;
    }
    judge_silent(ledger, delivery);
    if (attempts->paused_epoch == epoch && now_of(ledger) < attempts->paused_until_ns) {
        ledger_complain(ledger, delivery, "attempts",
                        "less than a second after its consumer died of it");
    }
}

// --- What is parked ----------------------------------------------------------------------------

// A machine that runs on a copy of another one's disk has the same actor.
static unsigned machine_of(const struct world *world, uint16_t actor)
{
    unsigned found = COORDINATOR_UNKNOWN;
    unsigned count = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i]->identity.actor == actor) {
            found = i;
            count++;
        }
    }
    return count == 1 ? found : COORDINATOR_UNKNOWN;
}

// Whether its consumers have failed so often as it is said. What was no refusal may have been any
// end without a word that has not been counted for another event. Two coordinators that know the
// same failures may both park the event.
static bool is_justified(struct ledger *ledger, struct ledger_item *item, uint32_t attempts)
{
    for (unsigned i = 0; i < ledger->consumers_count; i++) {
        group_consumer_note_silence(ledger->consumers[i]);
    }
    uint32_t known = item->attempts.refusals + item->attempts.silences;
    uint32_t silences = attempts > known ? attempts - known : 0;
    if (silences > ledger->silences) {
        return false;
    }
    ledger->silences -= silences;
    item->attempts.silences += silences;
    return true;
}

void ledger_judge_parked(struct ledger *ledger, struct event_id id, struct event_id was,
                         struct bytes attempts)
{
    struct world *world = ledger->world;
    struct ledger_place place;
    unsigned count = 0;
    char text[16] = "";
    memcpy(text, attempts.data, attempts.length < sizeof text ? attempts.length : 0);
    count = (unsigned)strtoul(text, NULL, 10);
    if (!ledger_find(ledger, was, &place) || count == 0 || count < ledger->definition.attempts) {
        world_violation(world, "groups", "%s parks event %" PRIu64 ".%u after %u attempts, not %u",
                        ledger->name, was.counter, was.actor, count, ledger->definition.attempts);
        return;
    }
    struct ledger_item *item = ledger_item(ledger, place);
    uint64_t epoch = ledger_epoch(ledger, machine_of(world, id.actor));
    if (!is_justified(ledger, item, count)) {
        world_violation(world, "attempts",
                        "%s parks event %" PRIu64 ".%u after %u attempts: it was refused %u times, "
                        "and %" PRIu64 " other ends may have been failures",
                        ledger->name, was.counter, was.actor, count, item->attempts.refusals,
                        ledger->silences);
    } else if (epoch != 0 && item->acked_epoch == epoch &&
               now_of(ledger) > item->acked_ns + GRACE_NS) {
        world_violation(world, "attempts",
                        "%s parks event %" PRIu64 ".%u, which was acknowledged at %.6f s",
                        ledger->name, was.counter, was.actor, (double)item->acked_ns / 1e9);
    }
    note_taken(ledger, item, epoch);
    item->parked_ns = now_of(ledger);
    if (event_id_compare(ledger->poison, was) == 0) {
        ledger->poison = (struct event_id){0}; // the next
        ledger->deaths = 0;
    }
}
