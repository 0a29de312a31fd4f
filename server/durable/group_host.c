// A group that this node coordinates: opened when somebody attaches, let go some time after the
// last one has left, begun anew when its subscription is reset.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/durable/coordinators.h"
#include "server/durable/groups_state.h"
#include "server/durable/holders.h"

static void timer_expired(struct timer *timer)
{
    host_mark(container_of(timer, struct hosting, timer));
}

static void free_if_idle(struct hosting *hosting)
{
    if (hosting->durable || hosting->in_flight > 0) {
        return;
    }
    list_remove(&hosting->link);
    list_remove(&hosting->ready_link);
    filter_unref(hosting->filter);
    filter_unref(hosting->retry_filter);
    buffer_deinit(&hosting->definition_text);
    free(hosting);
}

void host_landed(struct hosting *hosting)
{
    assert(hosting->in_flight > 0);
    hosting->in_flight--;
    free_if_idle(hosting);
}

void host_mark(struct hosting *hosting)
{
    if (hosting->durable && list_is_empty(&hosting->ready_link)) {
        list_append(&hosting->groups->ready, &hosting->ready_link);
        service_wake(hosting->groups->service);
    }
}

void host_keep_open(struct hosting *hosting)
{
    if (hosting->recipients_count == 0) {
        hosting->idle_since = hosting->groups->service->now;
    }
    hosting->handover.requested_at = hosting->groups->service->now;
    host_mark(hosting);
}

// --- Generations -------------------------------------------------------------------------------

void host_definition(const struct hosting *hosting, struct subscription_definition *definition_out)
{
    struct bytes rest = buffer_bytes(&hosting->definition_text);
    int err = subscription_definition_decode(&rest, definition_out);
    assert(err == 0);
}

// Copies the fold's definition by way of its bytes, and makes its filter.
static int take_definition(struct hosting *hosting, struct subscription_definition *definition)
{
    struct reason reason;
    subscription_fold_definition(hosting->durable->fold, definition);
    buffer_clear(&hosting->definition_text);
    int err = subscription_definition_encode(definition, &hosting->definition_text);
    if (err) {
        return err;
    }
    host_definition(hosting, definition);
    filter_unref(hosting->filter);
    hosting->filter = NULL;
    err = filter_new(definition->entries, definition->entries_count, &hosting->filter, &reason);
    if (err) {
        return err;
    }
    hosting->definition = (struct short_definition){
        .is_transient = definition->is_transient,
        .is_numbered = definition->is_numbered,
        .takes_retries =
            subscription_takes_retries(durable_name(hosting->durable), definition, hosting->filter),
        .concurrency = definition->concurrency,
        .ack_wait_ms = definition->ack_wait_ms,
        .retry_delay_ms = definition->backoff.delay_ms,
        .key = definition->key,
        .key_components = definition->key_components,
        .key_attribute = definition->key_attribute,
    };
    return 0;
}

// A group of the generation that holds now, without consumers. ERR_MEMORY.
static int make_group(struct hosting *hosting)
{
    const struct subscription_fold *fold = hosting->durable->fold;
    struct position done = {0};
    struct subscription_definition definition;
    struct group *group = NULL;
    int err = subscription_fold_position(fold, &done);
    err = err ? err : take_definition(hosting, &definition);
    if (err == 0) {
        struct group_config config = {
            .definition = &definition, .done = &done, .paced_at = hosting->durable->paced_at};
        err = group_new(&config, &group);
    }
    position_deinit(&done);
    if (err == 0) {
        hosting->generation = subscription_fold_generation(fold);
        hosting->group = group;
        hosting->handover.has_news = true;
        hosting->gone_serial = store_port_gone_serial(hosting->groups->service->port);
        host_watch_removals(hosting);
    }
    return err;
}

int host_open(struct durable *durable)
{
    assert(!durable->hosting);
    struct groups *groups = durable->groups;
    struct hosting *hosting = calloc(1, sizeof *hosting);
    if (!hosting) {
        return ERR_MEMORY;
    }
    hosting->groups = groups;
    hosting->durable = durable;
    hosting->idle_since = groups->service->now; // until somebody is attached
    hosting->shrink_at = INSTANT_NEVER;
    hosting->timer.expired = timer_expired;
    list_init(&hosting->link);
    list_init(&hosting->ready_link);
    list_init(&hosting->recipients);
    list_init(&hosting->held);
    list_init(&hosting->holding_link);
    list_init(&hosting->redeliveries);
    list_init(&hosting->parkings);
    list_init(&hosting->awake_holders);
    list_init(&hosting->named);
    list_init(&hosting->overdue);
    list_init(&hosting->jobs);
    list_init(&hosting->told_queue);
    int err = make_group(hosting);
    if (err) {
        filter_unref(hosting->filter);
        buffer_deinit(&hosting->definition_text);
        free(hosting);
        return err;
    }
    list_append(&groups->hostings, &hosting->link);
    durable->hosting = hosting;
    host_mark(hosting);
    return 0;
}

// What runs for the generation that was.
static void stop_group(struct hosting *hosting)
{
    lease_jobs_close(hosting);
    reader_close(hosting);
    deliver_close(hosting);
    recheck_close(hosting);
    writer_close(hosting);
    retries_close(hosting);
    host_unwatch_removals(hosting);
    if (hosting->group) {
        struct group_counts counts = group_counts(hosting->group);
        hosting->durable->metrics.acked += counts.acked;
        hosting->durable->metrics.redelivered += counts.redelivered;
        hosting->durable->metrics.parked += counts.parked;
        hosting->durable->paced_at = group_paced_at(hosting->group);
    }
    group_free(hosting->group);
    hosting->group = NULL;
    version_vector_deinit(&hosting->handover.inherited);
    buffer_deinit(&hosting->inherited_note);
    hosting->handover = (struct handover){.requested_at = hosting->handover.requested_at};
    hosting->has_caught_up = false;
    hosting->untold_count = hosting->recipients_count;
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        container_of(link, struct recipient, link)->is_told = false;
    }
}

// Out of the group, which may have forgotten it already.
static void unlist(struct recipient *recipient)
{
    struct hosting *hosting = recipient->hosting;
    list_remove(&recipient->link);
    tree_remove(&hosting->recipients_by_id, &recipient->by_id);
    hosting->recipients_count--;
    hosting->untold_count -= !recipient->is_told;
    if (!recipient->is_holder) {
        follower_hear_worker(hosting->durable, false);
    }
    recipient->hosting = NULL;
}

static void end_recipient(struct recipient *recipient, uint32_t reason, enum wire_error error,
                          const char *text)
{
    unlist(recipient);
    recipient->ops->ended(recipient, reason, error, text);
}

static void reserve_events(struct recipient *recipient)
{
    struct hosting *hosting = recipient->hosting;
    if (!recipient->is_holder) {
        deliver_give_back(hosting, recipient);
        group_reserve(hosting->group, recipient->id, recipient->is_cut_off,
                      hosting->groups->service->now);
    }
}

void host_close(struct hosting *hosting, uint32_t reason, enum wire_error error, const char *text)
{
    assert(hosting->durable);
    timer_clear(&hosting->groups->service->timers, &hosting->timer);
    if (reason == END_SHUTDOWN && hosting->group) {
        LIST_FOR_EACH(&hosting->recipients, link)
        {
            reserve_events(container_of(link, struct recipient, link));
        }
    }
    if (reason != END_DELETED && hosting->group) {
        reader_note(hosting);
        writer_last_checkpoint(hosting);
    }
    stop_group(hosting);
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        end_recipient(container_of(link, struct recipient, link), reason, error, text);
    }
    hosting->durable->hosting = NULL;
    hosting->durable = NULL;
    list_remove(&hosting->ready_link);
    free_if_idle(hosting);
}

static int join(struct hosting *hosting, const struct recipient *recipient)
{
    const struct group_consumer consumer = {
        .id = recipient->id,
        .in_flight_max = recipient->in_flight_max,
        .per_key_max = recipient->per_key_max,
        .client = recipient->client_number,
        .is_holder = recipient->is_holder,
        .is_passive = recipient->is_passive,
        .is_restored = recipient->is_restored,
        .may_claim = !recipient->is_holder,
    };
    int err = group_join(hosting->group, &consumer, hosting->groups->service->now);
    if (err == 0 && recipient->credit > 0) {
        group_credit(hosting->group, recipient->id, (uint64_t)recipient->credit);
    }
    return err;
}

void recipient_say(struct recipient *recipient, struct letter *letter, enum letter_kind kind)
{
    letter->kind = kind;
    if (recipient->consumer) {
        letter->consumer = recipient->consumer;
        letter->service = recipient->service;
        letter_reply(letter->service->node, letter);
    } else {
        recipient->ops->say(recipient, letter);
    }
}

static void tell(struct recipient *recipient, enum letter_kind kind)
{
    struct letter *letter = letter_new(kind);
    if (letter) { // else it is not said
        recipient_say(recipient, letter, kind);
    }
}

static int explain_full(const struct hosting *hosting, struct recipient *recipient,
                        struct reason *reason)
{
    const struct bytes name = durable_name(hosting->durable);
    const struct tuning tuning =
        subscription_fold_tuning(hosting->durable->fold, (struct event_id){0});
    bool is_changed = tuning_has(&tuning, TUNING_CONCURRENCY);
    recipient->full_detail = is_changed ? DETAIL_CONCURRENCY_CHANGED : DETAIL_NONE;
    return reason_set(reason, ERR_BUSY,
                      "%ssubscription \"%.*s\" already has its maximum number of consumers (%u): "
                      "stop one, or raise --concurrency with weir subscriptions set",
                      is_changed ? "after a change, " : "", (int)name.length,
                      (const char *)name.data, hosting->definition.concurrency);
}

// Those that are more than there may be now are ended. So are those of other nodes, which attach
// again: what such a node said before, and may have said to another coordinator since, must not
// count for the new generation. And those with few rights: the new one may want more than they
// have.
static int rejoin(struct hosting *hosting)
{
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        struct recipient *recipient = container_of(link, struct recipient, link);
        int err = recipient->leaves_early ? 0 : join(hosting, recipient);
        if (recipient->leaves_early) {
            end_recipient(recipient, 0, 0, "");
        } else if (err == ERR_BUSY) {
            struct reason reason;
            (void)explain_full(hosting, recipient, &reason);
            end_recipient(recipient, 0, WIRE_BUSY, reason.text);
        } else if (err) {
            return err;
        } else {
            recipient->was_moved = true;
            tell(recipient, LETTER_MOVED);
        }
    }
    hosting->idle_since =
        hosting->recipients_count > 0 ? INSTANT_NEVER : hosting->groups->service->now;
    return 0;
}

static void take_tuning(struct hosting *hosting)
{
    struct subscription_definition definition;
    subscription_fold_definition(hosting->durable->fold, &definition);
    if (definition.concurrency < hosting->definition.concurrency ||
        definition.ack_wait_ms < hosting->definition.ack_wait_ms) {
        hosting->has_lower_limits = true;
    }
    hosting->definition.concurrency = definition.concurrency;
    hosting->definition.ack_wait_ms = definition.ack_wait_ms;
    hosting->definition.retry_delay_ms = definition.backoff.delay_ms;
    group_tune(hosting->group, &definition, hosting->groups->service->now);
}

void host_changed(struct hosting *hosting, const struct position *done)
{
    const struct subscription_fold *fold = hosting->durable->fold;
    struct event_id generation = subscription_fold_generation(fold);
    int err = 0;
    if (event_id_is_none(generation)) {
        host_close(hosting, END_DELETED, 0, "");
        return;
    }
    if (event_id_compare(generation, hosting->generation) != 0) {
        stop_group(hosting);
        err = make_group(hosting);
        err = err ? err : rejoin(hosting);
    } else if (done) {
        reader_note_done(hosting, done);
        err = group_merge(hosting->group, done, hosting->groups->service->now);
    } else {
        take_tuning(hosting);
    }
    if (err) {
        host_close(hosting, 0, 0, ""); // without memory: its consumers attach again
        return;
    }
    host_mark(hosting);
}

// --- Consumers ---------------------------------------------------------------------------------

struct recipient *host_recipient(struct hosting *hosting, consumer_id id)
{
    struct tree_node *node = tree_at_or_below(&hosting->recipients_by_id, 0, id);
    return node && node->low == id ? container_of(node, struct recipient, by_id) : NULL;
}

// What a node tells of its client ends with the address and the port, unless it was cut.
static uint64_t number_client(const struct recipient *recipient)
{
    struct bytes client = recipient->client;
    bool has_port = client.length > 0 && client.length < CONSUMER_CLIENT_BYTES_MAX &&
                    client.data[client.length - 1] >= '0' && client.data[client.length - 1] <= '9';
    return has_port ? hash64_keyed(client, recipient->actor) : 0;
}

static bool is_handed_over(const struct durable *durable)
{
    const struct groups *groups = durable->groups;
    return groups->is_resigning ||
           (durable->hosting && durable->hosting->handover.state == HANDOVER_YIELDED &&
            coordinators_choose(groups->coordinators, durable_name(durable)) != 0);
}

int groups_attach(struct groups *groups, struct bytes name, struct recipient *recipient,
                  struct reason *reason)
{
    struct durable *durable = durable_find(groups, name);
    recipient->full_detail = DETAIL_NONE;
    if (!durable || event_id_is_none(subscription_fold_generation(durable->fold))) {
        return reason_set(reason, ERR_NOT_FOUND,
                          "there is no subscription %.*s: create it first, or attach with `create`",
                          (int)name.length, (const char *)name.data);
    }
    if (!recipient->is_holder && is_handed_over(durable)) {
        if (durable->hosting) {
            host_keep_open(durable->hosting); // see end_yielding
        }
        return reason_set(reason, ERR_CLOSED, TEXT_MOVED);
    }
    recipient->id = ++groups->consumer_last;
    recipient->since = groups->service->now;
    recipient->client_number = recipient->is_holder ? 0 : number_client(recipient);
    recipient->is_told = recipient->is_holder;
    recipient->is_short = false;
    recipient->is_denied = false;
    recipient->redeliveries = 0;
    int err = durable->hosting ? 0 : host_open(durable);
    struct hosting *hosting = durable->hosting;
    if (err == 0 && !recipient->is_holder) {
        recipient->is_passive = group_admits_visitors(hosting->group);
    }
    err = err ? err : join(hosting, recipient);
    if (err == ERR_BUSY) {
        return explain_full(hosting, recipient, reason);
    }
    if (err) {
        return reason_set(reason, err, "out of memory");
    }
    recipient->hosting = hosting;
    list_init(&recipient->link);
    list_append(&hosting->recipients, &recipient->link);
    recipient->by_id.low = recipient->id;
    tree_insert(&hosting->recipients_by_id, &recipient->by_id);
    hosting->recipients_count++;
    hosting->untold_count += !recipient->is_told;
    hosting->idle_since = INSTANT_NEVER;
    if (!recipient->is_holder) {
        follower_hear_worker(durable, true);
    }
    host_mark(hosting);
    return 0;
}

// Out of the group: what it had in flight comes again.
static void leave(struct recipient *recipient, enum group_farewell how)
{
    struct hosting *hosting = recipient->hosting;
    struct instant now = hosting->groups->service->now;
    deliver_give_back(hosting, recipient);
    unlist(recipient);
    group_leave(hosting->group, recipient->id, how, now);
    if (hosting->recipients_count == 0) {
        hosting->idle_since = now;
        reader_note(hosting);
    }
    if (hosting->recipients_count == 0 && !recipient->is_holder) {
        group_flush(hosting->group);
    }
    host_mark(hosting); // release_empty takes this mark back if no turn is needed
}

void groups_detach(struct recipient *recipient, enum group_farewell how)
{
    assert(!recipient->hosting->piece_to); // nothing is on its way to it
    if (how == GROUP_MOVED) {
        reserve_events(recipient);
    }
    leave(recipient, how);
}

void host_dismiss_attached(struct hosting *hosting)
{
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        struct recipient *recipient = container_of(link, struct recipient, link);
        if (!recipient->is_holder) {
            groups_detach(recipient, GROUP_MOVED);
            recipient->ops->ended(recipient, 0, 0, "");
        }
    }
}

bool host_awaits_inherited(const struct hosting *hosting)
{
    return group_has_inherited(hosting->group) &&
           ((!hosting->has_caught_up && !reader_is_blocked(hosting)) ||
            retries_are_awaited(hosting));
}

// Those that something could not go to. They attach again, when there is memory for that.
static void detach_short(struct hosting *hosting)
{
    if (!hosting->is_short) {
        return;
    }
    hosting->is_short = false;
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        struct recipient *recipient = container_of(link, struct recipient, link);
        if (recipient->is_short) {
            leave(recipient, GROUP_MOVED);
            recipient->ops->ended(recipient, 0, recipient->is_denied ? WIRE_DENIED : 0,
                                  recipient->is_denied ? TEXT_PARKED_DENIED : "");
        }
    }
}

// Ends the visitors that have nothing left to claim or finish. They then ask for a place again.
static void dismiss_visitors(struct hosting *hosting)
{
    if (!group_has_visitors(hosting->group) || group_admits_visitors(hosting->group)) {
        return;
    }
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        struct recipient *recipient = container_of(link, struct recipient, link);
        if (recipient->is_passive && !recipient->is_holder &&
            group_in_flight(hosting->group, recipient->id) == 0) {
            leave(recipient, GROUP_MOVED);
            recipient->ops->ended(recipient, 0, 0, "");
        }
    }
}

void groups_credit(struct recipient *recipient, uint64_t bytes)
{
    int64_t room = (int64_t)SUBSCRIPTION_CREDIT_BYTES_MAX - recipient->credit;
    recipient->credit += bytes < (uint64_t)room ? (int64_t)bytes : room;
    if (recipient->hosting) {
        group_credit(recipient->hosting->group, recipient->id, bytes);
        host_mark(recipient->hosting);
    }
}

void groups_sending(struct recipient *recipient)
{
    struct hosting *hosting = recipient->hosting;
    group_sending(hosting->group, recipient->id, hosting->groups->service->now);
    host_mark(hosting);
}

int groups_ack(struct recipient *recipient, const struct request *request, struct bytes ranges,
               uint64_t *counted)
{
    struct hosting *hosting = recipient->hosting;
    struct group *group = hosting->group;
    const struct service *service = hosting->groups->service;
    const struct instant now = service->now;
    const consumer_id id = recipient->id;
    enum group_ack_result result = GROUP_ACKED;
    struct done_range range;
    uint64_t count = 0;
    assert(!hosting->piece_to); // nothing is on its way to it
    host_mark(hosting);
    follower_hear_worker(hosting->durable, true);
    if (request->kind == REQUEST_EXTEND && request->extend.is_leaving) {
        group_read_only(group, id, ranges, now);
        return 0;
    }
    if (request->kind == REQUEST_ACK && !event_id_is_none(request->ack.up_to)) {
        result = group_ack_up_to(group, id, request->ack.up_to, now, &count);
        *counted += count;
    }
    while (result != GROUP_NO_MEMORY && ranges.length > 0 &&
           done_range_next(&ranges, &range) == 0) {
        // what this node does not hold nobody was handed out by it, or before it
        uint64_t last = version_vector_get(store_port_vector(service->port), range.actor);
        range.last = range.last < last ? range.last : last;
        if (range.last < range.first) {
            continue;
        }
        count = 0;
        if (request->kind == REQUEST_ACK) {
            result = group_ack(group, id, &range, now, &count);
        } else if (request->kind == REQUEST_EXTEND) {
            result = group_extend(group, id, &range, now, &count);
        } else if (request->nack.parks) {
            result = group_give_up(group, id, &range, request->nack.reason, now);
            count = result == GROUP_ACKED;
        } else {
            result = group_nack(group, id, &range, duration_ms(request->nack.delay_ms),
                                request->nack.reason, now);
            count = result == GROUP_ACKED;
        }
        *counted += count;
    }
    return result == GROUP_NO_MEMORY ? ERR_MEMORY : 0;
}

void groups_give_back(struct recipient *recipient, const struct done_range *range)
{
    struct hosting *hosting = recipient->hosting;
    (void)group_give_back(hosting->group, recipient->id, range, 0, duration_ms(0),
                          hosting->groups->service->now);
    host_mark(hosting);
}

void groups_give_back_last(struct recipient *recipient, uint64_t count)
{
    struct hosting *hosting = recipient->hosting;
    count += deliver_give_back(hosting, recipient);
    group_give_back_last(hosting->group, recipient->id, count, hosting->groups->service->now);
    host_mark(hosting);
}

// --- Turns -------------------------------------------------------------------------------------

static void run_actions(struct hosting *hosting)
{
    struct instant now = hosting->groups->service->now;
    struct group_action action;
    host_tell_trims(hosting);
    while (!hosting->is_short && group_next_action(hosting->group, now, &action)) {
        switch (action.kind) {
        case GROUP_DELIVER:
            deliver_run(hosting, &action);
            break;
        case GROUP_PARK:
            writer_park(hosting, &action);
            break;
        case GROUP_CHECKPOINT:
            writer_checkpoint(hosting);
            break;
        }
    }
}

// When a group that nobody is attached to goes.
static struct instant idle_until(const struct hosting *hosting)
{
    return instant_add(hosting->idle_since, duration_ms(HOST_IDLE_MS));
}

// Nobody has been here for a while, and all that the group knows is written.
static bool is_to_be_let_go(struct hosting *hosting)
{
    return hosting->idle_since.ns != INSTANT_NEVER.ns && hosting->in_flight == 0 &&
           list_is_empty(&hosting->jobs) && group_is_saved(hosting->group) &&
           !hosting->handover.is_announced && retries_are_settled(hosting) &&
           instant_reached(idle_until(hosting), hosting->groups->service->now);
}

// The delay lets a busy group use its spare memory again, instead of allocating for each event.
static void shrink_when_due(struct hosting *hosting)
{
    struct instant now = hosting->groups->service->now;
    if (instant_reached(hosting->shrink_at, now)) {
        group_shrink(hosting->group);
        hosting->shrink_at = INSTANT_NEVER;
    } else if (hosting->shrink_at.ns == INSTANT_NEVER.ns && group_can_shrink(hosting->group)) {
        hosting->shrink_at = instant_add(now, duration_ms(HOST_SHRINK_MS));
    }
}

void host_arm(struct hosting *hosting, struct instant jobs_due)
{
    struct service *service = hosting->groups->service;
    struct instant due = instant_earlier(jobs_due, group_deadline(hosting->group));
    shrink_when_due(hosting);
    due = instant_earlier(due, hosting->shrink_at);
    if (!hosting->session) {
        due = instant_earlier(due, hosting->open_at);
    }
    if (hosting->recheck.is_put_off) {
        due = instant_earlier(due, hosting->recheck.next);
    }
    if (position_spans_count(&hosting->failed_ranges) > 0 && hosting->checks_count == 0) {
        due = instant_earlier(due, hosting->failed_retry_at);
    }
    if (hosting->idle_since.ns != INSTANT_NEVER.ns) {
        bool is_overdue = instant_reached(idle_until(hosting), service->now); // a write is missing
        due =
            instant_earlier(due, is_overdue ? instant_add(service->now, duration_ms(HOST_RETRY_MS))
                                            : idle_until(hosting));
    }
    if (due.ns == INSTANT_NEVER.ns) {
        timer_clear(&service->timers, &hosting->timer);
        return;
    }
    if (instant_reached(due, service->now)) {
        due = instant_add(service->now, duration_ms(1));
    }
    if (timer_set(&service->timers, &hosting->timer, due)) {
        host_mark(hosting);
    }
}

// Once what the reader had brought by then is handed out.
static void tell_caught_up(struct hosting *hosting)
{
    if (!hosting->has_caught_up || hosting->untold_count == 0 ||
        group_counts(hosting->group).waiting > 0 || retries_are_awaited(hosting)) {
        return;
    }
    hosting->untold_count = 0;
    LIST_FOR_EACH(&hosting->recipients, link)
    {
        struct recipient *recipient = container_of(link, struct recipient, link);
        if (!recipient->is_told) {
            recipient->is_told = true;
            tell(recipient, LETTER_CAUGHT_UP);
        }
    }
}

bool host_turn(struct hosting *hosting)
{
    if (is_to_be_let_go(hosting)) {
        host_close(hosting, 0, 0, "");
        return false;
    }
    detach_short(hosting);
    host_watch_gone(hosting);
    run_actions(hosting); // what was said since may make room
    for (int i = 0; i == 0 || reader_has_room(hosting); i++) {
        if (i == HOST_ROUNDS_PER_TURN_MAX) {
            host_mark(hosting);
            break;
        }
        reader_run(hosting);
        run_actions(hosting);
    }
    deliver_flush(hosting);
    dismiss_visitors(hosting);
    recheck_turn(hosting);
    reader_drop_held(hosting);
    tell_caught_up(hosting);
    return true;
}
