// Each delivery is judged when it comes, by what the coordinator must have known when it handed it
// out: so nothing is said of what was under way, or of a process that stood still meanwhile.
#include <inttypes.h>
#include <stdio.h>

#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/clients/group_consumer.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/narration.h"

#define GRACE_NS LEDGER_GRACE_NS
#define KNOWN_NS LEDGER_KNOWN_NS
#define SOUND_NS ((int64_t)1000000)          // a sound path takes less time
#define FORWARDED_NS ((int64_t)3000000000)   // a link is dead before what it carries is so late
#define IDLE_NS ((int64_t)9000000000)        // a group without consumers is let go a little later
#define BEHIND_END_NS ((int64_t)10000000000) // what was sent before an end may be read so late

static int64_t now_of(const struct ledger *ledger)
{
    return ledger->world->schedule.now.ns;
}

// --- Coordinators ------------------------------------------------------------------------------

uint64_t ledger_epoch(struct ledger *ledger, unsigned coordinator)
{
    if (coordinator == COORDINATOR_UNKNOWN) {
        return 0;
    }
    struct ledger_view *view = &ledger->views[coordinator];
    const struct machine *machine = ledger->world->machines[coordinator];
    if (view->life != machine->life || view->epoch == 0) {
        view->life = machine->life;
        view->epoch = ++ledger->epoch;
        view->attached = 0;
    }
    int64_t changed_ns = view->changed_ns;
    if (machine->frozen_until.ns > changed_ns && changed_ns > 0) {
        changed_ns = machine->frozen_until.ns;
    }
    return changed_ns > 0 && changed_ns + GRACE_NS > now_of(ledger) ? 0 : view->epoch;
}

uint64_t ledger_attached(struct ledger *ledger, unsigned coordinator)
{
    bool is_known = coordinator != COORDINATOR_UNKNOWN; // else it may be any
    for (unsigned i = 0; i < ledger->world->machines_count; i++) {
        struct ledger_view *view = &ledger->views[i];
        if (is_known && i != coordinator) {
            continue;
        }
        (void)ledger_epoch(ledger, i);
        bool is_new = ledger->definition.is_transient || now_of(ledger) - view->idle_ns > IDLE_NS ||
                      (view->closes_ns > 0 && now_of(ledger) >= view->closes_ns);
        // A consumer that was moved gets its mark only when another node has a place for it.
        if ((view->attached == 0 && is_new) || view->has_closed) {
            view->epoch = ++ledger->epoch;
            view->has_closed &= !is_known;
            view->closes_ns = is_known ? 0 : view->closes_ns;
        }
        view->attached += is_known;
    }
    return ++ledger->attachment;
}

// Answers overtake the mark MOVED, and a connection may end before it: what was answered shortly
// before may have been done by the next coordinator already, not by this one.
static void doubt_answers(struct ledger *ledger, unsigned machine, uint64_t attachment)
{
    for (uint32_t actor = 0; actor < ledger->actors; actor++) {
        for (uint32_t i = 0; i < ledger->items_capacity[actor]; i++) {
            struct ledger_item *item = &ledger->items[actor][i];
            if (item->acked_for == attachment &&
                (now_of(ledger) < item->acked_ns + GRACE_NS ||
                 ledger_is_disturbed(ledger->world, machine, item->acked_ns))) {
                item->acked_epoch = 0;
            }
        }
    }
}

void ledger_detached(struct ledger *ledger, unsigned coordinator, unsigned machine,
                     uint64_t attachment)
{
    doubt_answers(ledger, machine, attachment);
    if (coordinator != COORDINATOR_UNKNOWN) {
        struct ledger_view *view = &ledger->views[coordinator];
        view->attached -= view->attached > 0;
        view->idle_ns = now_of(ledger);
    }
}

bool ledger_has_moved(const struct ledger *ledger, unsigned coordinator, int64_t since_ns)
{
    for (unsigned i = 0; i < ledger->world->machines_count; i++) {
        const struct ledger_view *view = &ledger->views[i];
        if (i != coordinator && (view->attached > 0 || view->idle_ns > since_ns)) {
            return true;
        }
    }
    return ledger->moved_ns > since_ns;
}

static bool was_held_up(const struct ledger *ledger, const struct ledger_delivery *delivery,
                        int64_t since_ns)
{
    return ledger_was_held_up(ledger->world, (unsigned)delivery->coordinator, delivery->machine,
                              since_ns);
}

// Whether what it did since then may have come late.
static bool is_late(const struct ledger *ledger, const struct ledger_delivery *delivery,
                    int64_t since_ns)
{
    return now_of(ledger) < since_ns + GRACE_NS || was_held_up(ledger, delivery, since_ns);
}

// --- What is given -----------------------------------------------------------------------------

static bool is_same(const struct history_event *known, const struct ledger_delivery *delivery)
{
    return known->name != NAME_SYSTEM && delivery->data.length >= EVENT_MARK_LENGTH &&
           load_be64(delivery->data.data) == known->produce &&
           load_be32((const uint8_t *)delivery->data.data + 8) == known->place &&
           bytes_equal(delivery->name, bytes_of_text(HISTORY_NAMES[known->name]));
}

void ledger_complain(struct ledger *ledger, const struct ledger_delivery *delivery,
                     const char *check, const char *what)
{
    world_violation(ledger->world, check,
                    "consumer %u of %s at m%u gets event %" PRIu64
                    ".%u (attempt %u, coordinator %d), %s",
                    delivery->consumer, ledger->name, delivery->machine, delivery->id.counter,
                    delivery->id.actor, delivery->attempt, (int)delivery->coordinator, what);
}

// It is in the log, and wanted.
static bool judge_event(struct ledger *ledger, const struct ledger_delivery *delivery,
                        struct ledger_place *place_out)
{
    if (!ledger_find(ledger, delivery->id, place_out)) {
        ledger_complain(ledger, delivery, "groups", "which nobody issued");
        return false;
    }
    const struct history_event *event =
        &history_strand(&ledger->world->history, place_out->actor)->events[place_out->index];
    if (!ledger_matches(ledger, event)) {
        ledger_complain(ledger, delivery, "groups", "which does not match");
    } else if (!is_same(event, delivery)) {
        ledger_complain(ledger, delivery, "identity", "which is not what was issued");
    }
    if (delivery->coordinator != COORDINATOR_UNKNOWN) {
        const struct serving serving = {.machine = delivery->coordinator,
                                        .host = delivery->machine,
                                        .asked_ns = delivery->asked_ns,
                                        .who = ledger->name};
        removal_book_check_served(ledger->world, &serving, delivery->id.actor, event);
        causes_note_shown(ledger->world, delivery->coordinator, delivery->id, delivery->asked_ns);
    }
    // A worker cannot tell that its own node has only forwarded the event.
    causes_note_shown(ledger->world, delivery->machine, delivery->id, delivery->asked_ns);
    return ledger_matches(ledger, event);
}

// Whether the delivery was on its way while the coordinator's disks were replaced. Those disks do
// not show what the coordinator knew.
static bool is_from_former_disks(const struct ledger *ledger,
                                 const struct ledger_delivery *delivery, int64_t since_ns)
{
    const struct machine *coordinator = ledger->world->machines[delivery->coordinator];
    return coordinator->replaced_ns > 0 && coordinator->replaced_ns >= since_ns &&
           (!coordinator->is_up || coordinator->life != delivery->life);
}

// After a seal has taken its generation back, a coordinator serves that generation until it has
// read the earlier one from its log.
static bool may_be_refolding(const struct ledger *ledger, unsigned coordinator)
{
    int64_t sealed_ns = ledger->views[coordinator].sealed_ns;
    return sealed_ns > 0 && now_of(ledger) < sealed_ns + GRACE_NS;
}

// What was acknowledged comes again only from who could not know of it.
static void judge_again(struct ledger *ledger, const struct ledger_delivery *delivery,
                        const struct ledger_item *item, uint64_t epoch)
{
    int64_t before_ns = now_of(ledger) - GRACE_NS;
    bool has_lagged = delivery->coordinator != COORDINATOR_UNKNOWN &&
                      ledger->views[delivery->coordinator].lagged_ns >= delivery->asked_ns;
    if (before_ns < delivery->asked_ns - KNOWN_NS && !has_lagged) {
        before_ns = delivery->asked_ns - KNOWN_NS; // all it gets was handed out later
    }
    if (epoch != 0 && item->acked_epoch == epoch && !is_late(ledger, delivery, item->acked_ns)) {
        ledger_complain(ledger, delivery, "repeats",
                        "which was acknowledged at that coordinator, without any change");
        return;
    }
    if (delivery->coordinator == COORDINATOR_UNKNOWN || was_held_up(ledger, delivery, before_ns) ||
        network_is_backed_up(&ledger->world->network, delivery->coordinator, delivery->machine,
                             before_ns) ||
        is_from_former_disks(ledger, delivery, before_ns)) {
        return;
    }
    const struct ledger_record *now = ledger_generation(ledger, delivery->coordinator, INT64_MAX);
    const struct ledger_record *before =
        ledger_generation(ledger, delivery->coordinator, before_ns);
    if (!now || now != before || may_be_refolding(ledger, delivery->coordinator)) {
        return;
    }
    if (version_vector_covers(&now->position.vector, delivery->id)) {
        ledger_complain(ledger, delivery, "groups", "which is before the start");
    } else if (item->counts_until_ns > 0 &&
               ledger_is_covered(ledger, delivery->coordinator, now->id, delivery->id, before_ns)) {
        ledger_complain(ledger, delivery, "repeats",
                        "which a checkpoint that the coordinator holds says is done");
    }
}

static bool may_be_done_since(const struct ledger_item *item, int64_t given_ns)
{
    return item->parked_ns > 0 || item->unknown > 0 ||
           (item->counts_until_ns > 0 && item->counts_until_ns + GRACE_NS > given_ns);
}

bool ledger_may_be_done(const struct ledger_item *item)
{
    return may_be_done_since(item, item->given_ns);
}

bool ledger_may_be_settled(const struct ledger_item *item, int64_t came_ns)
{
    int64_t given_ns = came_ns < item->given_ns ? came_ns : item->given_ns;
    return may_be_done_since(item, given_ns) ||
           (item->nacked_ns > 0 && item->nacked_ns + GRACE_NS > given_ns);
}

// Attempts may have been made of which its consumers know nothing: what a link had taken that died,
// or a connection. It was parked then, or comes again.
static bool may_have_gone_unseen(const struct ledger *ledger, const struct ledger_item *item)
{
    return ledger->definition.attempts > 0 &&
           (item->nacked_ns > item->given_ns || now_of(ledger) > item->given_ns + GRACE_NS ||
            item->holder == LEDGER_WORKER ||
            group_consumer_attachment(ledger->consumers[item->holder]) != item->attachment);
}

// The event was removed, or finished by another consumer, while it was under way. So it did not
// hold its key when a later event was handed out.
static bool is_overtaken_when_done(const struct ledger *ledger,
                                   const struct ledger_delivery *delivery,
                                   const struct ledger_item *item, int64_t later_ns)
{
    int64_t removed_ns = history_find(&ledger->world->history, delivery->id)->removed_ns;
    bool was_removed = removed_ns > 0 && removed_ns < later_ns;
    return (was_removed || ledger_may_be_done(item)) && is_late(ledger, delivery, later_ns);
}

// A coordinator counts an event as done if it is removed, or hidden after a seal.
static bool may_be_gone(const struct ledger *ledger, unsigned coordinator, struct event_id id)
{
    const struct history *history = &ledger->world->history;
    const struct machine *machine = ledger->world->machines[coordinator];
    return history_find(history, id)->removed_ns > 0 ||
           (history->strands[id.actor]->is_retired &&
            id.counter > history->strands[id.actor]->seal &&
            (!machine->is_up || ledger_knows_seal_before(machine, id)));
}

// Of one key nothing is handed out for the first time to one consumer while another has something
// of it, or something of it is to come again; but for what was done at another coordinator.
static void judge_owner(struct ledger *ledger, const struct ledger_delivery *delivery,
                        const struct ledger_item *item, uint64_t epoch)
{
    uint32_t attempts = ledger->definition.attempts;
    bool is_forwarded = delivery->coordinator != delivery->machine;
    int64_t held_up_ns = delivery->delay_ns > SOUND_NS ? delivery->delay_ns - SOUND_NS : 0;
    int64_t until_ns = now_of(ledger) - held_up_ns - (is_forwarded ? FORWARDED_NS : 0);
    const struct ledger_record *generation =
        ledger_generation(ledger, delivery->coordinator, INT64_MAX);
    for (uint32_t i = 0; i < ledger->open_count; i++) {
        struct ledger_item *other = ledger_item(ledger, ledger->open[i]);
        bool may_be_parked = attempts > 0 && other->attempt >= attempts;
        bool is_gone =
            may_be_gone(ledger, delivery->coordinator, ledger_id(ledger, ledger->open[i]));
        if (other != item && !is_gone && other->given_ns <= until_ns && !may_be_parked &&
            other->key == item->key && other->epoch == epoch &&
            other->attachment != delivery->attachment && !ledger_may_be_done(other) &&
            !is_overtaken_when_done(ledger, delivery, item, other->given_ns) &&
            (!generation || other->counts_until_ns < generation->at_ns)) {
            if (may_have_gone_unseen(ledger, other)) {
                other->overtaken_epoch = epoch;
                other->overtaken_ns = now_of(ledger);
                continue;
            }
            struct event_id id = ledger_id(ledger, ledger->open[i]);
            char what[160];
            snprintf(what, sizeof what,
                     "while %" PRIu64 ".%u of the same key, given to consumer %u at %.6f s "
                     "(attempt %u), is not done",
                     id.counter, id.actor, other->holder, (double)other->given_ns / 1e9,
                     other->attempt);
            ledger_complain(ledger, delivery, "key", what);
            return;
        }
    }
}

// What was overtaken is parked, and does not come again.
static void judge_overtaken(struct ledger *ledger, const struct ledger_delivery *delivery,
                            struct ledger_item *item, uint64_t epoch)
{
    bool is_forwarded = delivery->coordinator != delivery->machine;
    int64_t since_ns = item->overtaken_ns;
    bool was_elsewhere = delivery->attempt > item->attempt + 1; // perhaps with the other one
    if (!was_elsewhere && epoch != 0 && item->overtaken_epoch == epoch &&
        now_of(ledger) > since_ns + (is_forwarded ? FORWARDED_NS : 0) &&
        !ledger_is_disturbed(ledger->world, delivery->machine, since_ns)) {
        char what[120];
        snprintf(what, sizeof what,
                 "when one of the same key was given to another consumer at %.6f s before it",
                 (double)since_ns / 1e9);
        ledger_complain(ledger, delivery, "key", what);
    }
    item->overtaken_epoch = 0;
}

static void judge_order(struct ledger *ledger, const struct ledger_delivery *delivery,
                        const struct ledger_item *item, uint64_t epoch)
{
    struct ledger_view *view = &ledger->views[delivery->coordinator];
    if (view->first_epoch != epoch) {
        memset(view->first_last, 0, sizeof view->first_last);
        memset(view->first_by_actor, 0, sizeof view->first_by_actor);
        for (unsigned key = 0; key < LEDGER_KEYS_MAX; key++) {
            passed_causes_deinit(&view->first_causes[key]);
        }
        view->first_epoch = epoch;
    }
    const struct passed_cause *passed =
        passed_causes_take(&view->first_causes[item->key], ledger->world, delivery->id);
    if (passed && !is_overtaken_when_done(ledger, delivery, item, passed->at_ns)) {
        causes_judge_reversal(ledger->world, delivery->coordinator, ledger->name, passed->effect,
                              delivery->id);
    }
    struct event_id *last = &view->first_last[item->key];
    uint16_t actor = delivery->id.actor;
    uint64_t *last_of_actor =
        actor < LEDGER_ACTORS_MAX ? &view->first_by_actor[item->key][actor] : NULL;
    bool is_behind = last_of_actor && delivery->id.counter < *last_of_actor;
    if (is_behind ||
        (ledger->definition.is_stable_order && event_id_compare(delivery->id, *last) < 0)) {
        int64_t later_ns =
            is_behind ? view->first_by_actor_ns[item->key][actor] : view->first_ns[item->key];
        if (is_overtaken_when_done(ledger, delivery, item, later_ns)) {
            return;
        }
        char what[160];
        snprintf(what, sizeof what,
                 "behind a later one of the same key: %" PRIu64 ".%u, %" PRIu64 " of its actor",
                 last->counter, last->actor, last_of_actor ? *last_of_actor : 0);
        ledger_complain(ledger, delivery, "key", what);
    }
    *last = delivery->id;
    view->first_ns[item->key] = now_of(ledger);
    if (last_of_actor) {
        *last_of_actor = delivery->id.counter;
        view->first_by_actor_ns[item->key][actor] = now_of(ledger);
    }
}

static void note_open(struct ledger *ledger, struct ledger_item *item, struct ledger_place place)
{
    if (item->place == 0) {
        ledger->open = memory_grow(ledger->open, &ledger->open_capacity, ledger->open_count + 1,
                                   sizeof *ledger->open);
        ledger->open[ledger->open_count++] = place;
        item->place = ledger->open_count;
    }
}

static void note_closed(struct ledger *ledger, struct ledger_item *item)
{
    if (item->place > 0) {
        struct ledger_place moved = ledger->open[--ledger->open_count];
        ledger->open[item->place - 1] = moved;
        ledger_item(ledger, moved)->place = item->place;
        item->place = 0;
    }
}

// It was handed out before the coordinator's last start, or before the reset or creation that holds
// there now: it is before that one's start, or comes to who was attached before and has not heard
// of the mark MOVED yet. It is nothing of the group that there is.
static bool is_of_earlier(const struct ledger *ledger, const struct ledger_delivery *delivery)
{
    if (delivery->coordinator == COORDINATOR_UNKNOWN) {
        return false;
    }
    if (ledger->world->machines[delivery->coordinator]->life != delivery->life) {
        return true;
    }
    const struct ledger_record *generation =
        ledger_generation(ledger, delivery->coordinator, INT64_MAX);
    return generation && (version_vector_covers(&generation->position.vector, delivery->id) ||
                          generation->held_ns[delivery->coordinator] > delivery->attached_ns);
}

// A job for another node leaves its coordinator only when a majority has it on disk.
static bool may_have_awaited_disks(const struct ledger *ledger,
                                   const struct ledger_delivery *delivery, int64_t since_ns)
{
    const struct world *world = ledger->world;
    bool is_slow = false;
    for (unsigned i = 0; i < world->machines_count; i++) {
        is_slow |= now_of(ledger) < since_ns + GRACE_NS + 2 * world->machines[i]->commit_ns;
    }
    return is_slow && delivery->coordinator != delivery->machine;
}

// Whether the same group has handed the event out again since this delivery, which was slower.
static bool is_outdated(const struct ledger *ledger, const struct ledger_delivery *delivery,
                        const struct ledger_item *item, uint64_t epoch)
{
    if (epoch == 0) {
        return false;
    }
    const struct ledger_seen *seen = &item->seen[delivery->coordinator];
    if (seen->epoch != epoch || delivery->attempt > seen->attempt || item->was_unread) {
        return false;
    }
    return (item->known_epoch == epoch || delivery->asked_ns <= seen->at_ns) &&
           (is_late(ledger, delivery, seen->at_ns + delivery->delay_ns) ||
            (delivery->attempt < seen->attempt &&
             may_have_awaited_disks(ledger, delivery, seen->at_ns)) ||
            network_is_backed_up(&ledger->world->network, delivery->coordinator, delivery->machine,
                                 seen->at_ns));
}

// `epoch` is 0 for a while after a change or a pause, when the coordinator's group is only likely.
static void note_seen(const struct ledger *ledger, const struct ledger_delivery *delivery,
                      struct ledger_item *item, uint64_t epoch)
{
    if (delivery->coordinator == COORDINATOR_UNKNOWN || is_of_earlier(ledger, delivery)) {
        return;
    }
    struct ledger_seen *seen = &item->seen[delivery->coordinator];
    uint64_t likely = ledger->views[delivery->coordinator].epoch;
    if (epoch != 0 || seen->epoch != likely || delivery->attempt >= seen->attempt) {
        *seen = (struct ledger_seen){
            .epoch = likely, .at_ns = now_of(ledger), .attempt = delivery->attempt};
    }
    item->known_epoch = epoch != 0 ? epoch : item->known_epoch;
}

bool ledger_give(struct ledger *ledger, const struct ledger_delivery *delivery,
                 struct ledger_place *place_out)
{
    struct world *world = ledger->world;
    if (world_is_told(world)) {
        narrate_events(world, delivery->id, delivery->id.counter,
                       "comes to consumer %u of %s at m%u, attempt %u; coordinator: m%d",
                       delivery->consumer, ledger->name, delivery->machine, delivery->attempt,
                       (int)delivery->coordinator);
    }
    if (!judge_event(ledger, delivery, place_out)) {
        return false;
    }
    struct ledger_item *item = ledger_item(ledger, *place_out);
    uint64_t epoch = ledger_epoch(ledger, delivery->coordinator);
    if (delivery->attempt == 0) {
        ledger_complain(ledger, delivery, "groups", "for the time before the first");
    } else if (item->attachment == delivery->attachment && delivery->attempt <= item->attempt) {
        ledger_complain(ledger, delivery, "groups", "with an attempt that it has had already");
    }
    if (!is_outdated(ledger, delivery, item, epoch)) {
        judge_again(ledger, delivery, item, epoch);
        epoch = is_of_earlier(ledger, delivery) ? 0 : epoch;
        ledger_judge_attempt(ledger, delivery, item, epoch);
        judge_overtaken(ledger, delivery, item, epoch);
        if (ledger->definition.key != GROUP_KEY_NONE && delivery->attempt == 1 && epoch != 0 &&
            !item->was_given_back) {
            judge_owner(ledger, delivery, item, epoch);
            judge_order(ledger, delivery, item, epoch);
        }
        item->was_unread = false;
        item->epoch = epoch;
        note_seen(ledger, delivery, item, epoch);
        item->given_ns = now_of(ledger);
        item->holder = delivery->consumer;
        item->attempt = delivery->attempt;
        item->attachment = delivery->attachment;
        note_open(ledger, item, *place_out);
    }
    ledger->given++;
    return !world->violation.check;
}

// --- What is said ------------------------------------------------------------------------------

static void narrate_said(const struct ledger *ledger, struct ledger_place place, const char *what)
{
    if (world_is_told(ledger->world)) {
        struct event_id id = ledger_id(ledger, place);
        narrate_events(ledger->world, id, id.counter, "%s %s", what, ledger->name);
    }
}

void ledger_ack(struct ledger *ledger, struct ledger_place place, uint64_t attachment)
{
    struct ledger_item *item = ledger_item(ledger, place);
    narrate_said(ledger, place, "is acknowledged by a consumer of");
    item->unknown++;
    ledger_ceased_by(ledger, place, attachment);
    note_closed(ledger, item);
}

static struct ledger_item *take_answer(struct ledger *ledger, struct ledger_place place,
                                       int64_t counts_until_ns)
{
    struct ledger_item *item = ledger_item(ledger, place);
    item->unknown--;
    if (item->counts_until_ns < counts_until_ns) {
        item->counts_until_ns = counts_until_ns;
    }
    return item;
}

void ledger_acked(struct ledger *ledger, struct ledger_place place, unsigned coordinator,
                  uint64_t counted_for)
{
    narrate_said(ledger, place, "counts as done, by the answer to a consumer of");
    struct ledger_item *item = take_answer(ledger, place, now_of(ledger));
    uint64_t epoch = counted_for > 0 ? ledger_epoch(ledger, coordinator) : 0;
    if (epoch != 0) {
        item->acked_epoch = epoch;
        item->acked_ns = now_of(ledger);
        item->acked_for = counted_for;
    }
    ledger->acked++;
}

void ledger_not_acked(struct ledger *ledger, struct ledger_place place)
{
    take_answer(ledger, place, 0);
}

void ledger_ack_lost(struct ledger *ledger, struct ledger_place place)
{
    take_answer(ledger, place, now_of(ledger) + BEHIND_END_NS);
}

// If it was handed out elsewhere meanwhile, and has come back from there, the consumer has its key
// again, and gets what follows.
void ledger_claimed(struct ledger *ledger, struct ledger_place place, uint64_t attachment)
{
    struct ledger_item *item = ledger_item(ledger, place);
    if (item->attachment != attachment) {
        note_closed(ledger, item);
    }
}

void ledger_unread(struct ledger *ledger, struct ledger_place place)
{
    struct ledger_item *item = ledger_item(ledger, place);
    item->was_unread = item->was_given_back = true;
    note_closed(ledger, item);
}

// --- What is written ---------------------------------------------------------------------------

void ledger_judge_checkpoint(struct ledger *ledger, const struct ledger_record *checkpoint)
{
    struct event_id undone;
    if (ledger->definition.is_transient) {
        world_violation(ledger->world, "transient",
                        "checkpoint %" PRIu64 ".%u of %s is written, which is transient",
                        checkpoint->id.counter, checkpoint->id.actor, ledger->name);
    }
    for (uint32_t i = 0; i < ledger->changes.count; i++) {
        const struct ledger_record *generation = &ledger->changes.items[i];
        if (event_id_compare(generation->id, checkpoint->generation) == 0 &&
            ledger_first_undone(ledger, generation, &checkpoint->position, &undone)) {
            world_violation(ledger->world, "ahead",
                            "event %" PRIu64 ".%u is done, says checkpoint %" PRIu64
                            ".%u of %s, and nobody acknowledged it",
                            undone.counter, undone.actor, checkpoint->id.counter,
                            checkpoint->id.actor, ledger->name);
        }
    }
}
