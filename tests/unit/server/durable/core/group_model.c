#include "tests/unit/server/durable/core/group_model.h"

#include <stdlib.h>

#define EACH_EVENT(model, event)                                                                   \
    for (struct model_event *event = (model)->events;                                              \
         event < (model)->events + MODEL_ACTORS * MODEL_COUNTERS; event++)

static bool is_open(const struct model_event *event)
{
    return event->is_offered && !event->is_done;
}

// It may be handed out as far as it is concerned.
static bool is_takeable(const struct model_event *event)
{
    return is_open(event) && event->holder == 0 && !event->is_delayed && !event->is_to_park &&
           !event->is_parking;
}

static bool has_key(const struct model *model)
{
    return model->definition->key != GROUP_KEY_NONE;
}

struct model_consumer *model_consumer(struct model *model, consumer_id id)
{
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        if (id != 0 && model->consumers[i].id == id) {
            return &model->consumers[i];
        }
    }
    return NULL;
}

// --- How events end ----------------------------------------------------------------------------

static void land(struct model *model, struct model_event *event)
{
    struct model_consumer *consumer = model_consumer(model, event->holder);
    if (consumer) {
        struct model_client *client = consumer->client;
        consumer->in_flight--;
        client->in_flight--;
        client->is_alone = client->is_alone && client->in_flight > 0;
        client->is_excused = client->is_excused && client->in_flight > 0;
    }
    event->holder = 0;
}

static void done(struct model *model, struct model_event *event)
{
    land(model, event);
    model->parkings -= event->is_parking;
    event->is_done = true;
    event->is_delayed = event->is_to_park = event->is_parking = event->is_done_elsewhere = false;
}

static bool has_failed_enough(const struct model *model, const struct model_event *event)
{
    return model->definition->attempts > 0 && model_failures(event) >= model->definition->attempts;
}

static void wait_over(const struct model *model, struct model_event *event)
{
    event->is_delayed = false;
    event->is_to_park = has_failed_enough(model, event);
}

// An end that says nothing against the event.
static void again(struct model *model, struct model_event *event, struct instant due)
{
    land(model, event);
    if (event->is_done_elsewhere) {
        done(model, event);
        return;
    }
    event->due = due;
    if (due.ns > model->now.ns) {
        event->is_delayed = true;
    } else {
        wait_over(model, event);
    }
}

static void refused(struct model *model, struct model_event *event, struct duration delay)
{
    event->refusals++;
    event->was_silent = event->is_suspect = false;
    bool is_last = has_failed_enough(model, event);
    again(model, event, is_last ? model->now : instant_add(model->now, delay));
}

// Whether the event is to blame for that: it came alone, and its client had begun with it; or the
// client went on with what came later.
static bool is_blamed(struct model *model, const struct model_event *event, bool is_lost,
                      bool is_passed_over)
{
    const struct model_consumer *consumer = model_consumer(model, event->holder);
    const struct model_client *client = consumer->client;
    int64_t since_ns = event->due.ns - (int64_t)model->definition->ack_wait_ms * 1000000;
    bool was_busy = client->spoke_at.ns > since_ns;
    bool was_begun = is_lost || event->is_worked || (!client->has_extended && !was_busy);
    bool is_alone = client->in_flight == 1 && !client->is_excused;
    bool is_ignored = !is_lost && consumer->in_flight_max == 1 && !consumer->is_silent &&
                      client->answered > event->turn;
    return event->is_suspect && ((is_alone && was_begun) || is_passed_over || is_ignored);
}

// Its consumer has said nothing.
static void ended_silently(struct model *model, struct model_event *event, bool is_blamed)
{
    static const int64_t pauses_ms[] = {1000, 2000, 4000, 8000, 16000, 32000, 60000};
    uint32_t failures = model_failures(event) < 6 ? model_failures(event) : 6;
    event->silences += is_blamed;
    event->was_silent = is_blamed;
    event->is_suspect = true;
    again(model, event, instant_add(model->now, duration_ms(is_blamed ? pauses_ms[failures] : 0)));
}

// Its consumer has said that it leaves, and nothing of what it has read; or it is elsewhere now.
static void left(struct model *model, struct model_event *event, bool is_moved)
{
    event->silences += !is_moved;
    event->was_silent = !is_moved;
    event->is_suspect &= is_moved;
    again(model, event, model->now);
}

static void spoke(struct model *model, consumer_id id)
{
    struct model_consumer *consumer = model_consumer(model, id);
    if (consumer) {
        consumer->client->spoke_at = model->now;
    }
    if (consumer && consumer->is_silent) {
        consumer->is_silent = consumer->client->is_excused = false;
        consumer->silences = 0;
    }
}

static void answered(struct model *model, const struct model_event *event, consumer_id id)
{
    struct model_consumer *consumer = model_consumer(model, id);
    bool is_clear = event->attempts == 1 && !event->is_claimed; // not of an earlier delivery
    if (consumer && event->holder == id && is_clear) {
        uint64_t turn = event->turn;
        struct model_client *client = consumer->client;
        consumer->answered = turn > consumer->answered ? turn : consumer->answered;
        client->answered = turn > client->answered ? turn : client->answered;
    }
}

static void went_silent(struct model *model, struct model_consumer *consumer)
{
    struct model_client *client = consumer->client;
    consumer->silences += !client->is_excused || consumer->silences == 0;
    int64_t pause_ms = model->definition->ack_wait_ms;
    for (uint32_t i = 1; i < consumer->silences && i < 7; i++) {
        pause_ms *= 2;
    }
    consumer->trial_at = instant_add(model->now, duration_ms(pause_ms));
    client->is_excused = client->in_flight > 1;
    consumer->is_silent = true;
}

static void count_done(struct model *model, uint64_t count)
{
    if (model->uncovered == 0) {
        model->uncovered_since = model->now;
    }
    model->uncovered += count;
}

// --- What is said ------------------------------------------------------------------------------

void model_offer(struct model *model, const struct group_run *run)
{
    for (uint64_t counter = run->first; counter < run->first + run->count; counter++) {
        struct model_event *event = &model->events[model_index(run->actor, counter)];
        ck_assert(event->matches && (!has_key(model) || event->key == run->key));
        if (!event->is_offered && !event->is_done && counter > model->cursor[run->actor]) {
            event->is_offered = true;
            event->brought = ++model->brought;
        }
    }
}

// Of that number, or a new one.
static struct model_client *join_client(struct model *model, uint64_t number)
{
    struct model_client *found = NULL;
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        struct model_client *client = &model->clients[i];
        if (number != 0 && client->consumers > 0 && client->number == number) {
            client->consumers++;
            return client;
        }
        found = client->consumers == 0 ? client : found;
    }
    *found = (struct model_client){.number = number, .consumers = 1, .turn = ++model->client_turn};
    return found;
}

void model_join(struct model *model, const struct group_consumer *joining)
{
    struct model_consumer *consumer = model->consumers;
    while (consumer->id != 0) {
        consumer++;
    }
    *consumer = (struct model_consumer){
        .id = joining->id,
        .client = join_client(model, joining->client),
        .in_flight_max = joining->in_flight_max,
        .turn = ++model->turn,
    };
}

void model_leave(struct model *model, consumer_id id, enum group_farewell how)
{
    struct model_consumer *consumer = model_consumer(model, id);
    struct model_client *client = consumer->client;
    client->is_excused |= how == GROUP_LOST && client->in_flight > 1;
    EACH_EVENT(model, event)
    {
        if (event->holder == id && how == GROUP_LOST) {
            ended_silently(model, event, is_blamed(model, event, true, false));
        } else if (event->holder == id) {
            left(model, event, how == GROUP_MOVED);
        }
    }
    ck_assert_uint_eq(consumer->in_flight, 0);
    consumer->id = 0;
    client->consumers--;
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        if (model->consumers[i].id != 0) {
            return;
        }
    }
    model->is_flushing = model->uncovered > 0;
}

void model_read_only(struct model *model, consumer_id id, const struct done_range *read)
{
    EACH_EVENT(model, event)
    {
        size_t index = (size_t)(event - model->events);
        bool is_read = index / MODEL_COUNTERS + 1 == read->actor &&
                       index % MODEL_COUNTERS + 1 >= read->first &&
                       index % MODEL_COUNTERS + 1 <= read->last;
        if (event->holder == id && !is_read) {
            event->attempts--;
            again(model, event, model->now);
        }
    }
}

// Of a key, by another client than this one: then it stays there.
static bool is_worked_on_elsewhere(struct model *model, const struct model_event *event,
                                   consumer_id id)
{
    const struct model_consumer *consumer = model_consumer(model, id);
    const struct model_consumer *holder = model_consumer(model, event->holder);
    return has_key(model) && consumer && holder && holder->client != consumer->client;
}

uint64_t model_ack(struct model *model, consumer_id id, const struct done_range *range)
{
    spoke(model, id);
    uint64_t count = 0;
    for (uint64_t counter = range->first; counter <= range->last; counter++) {
        struct model_event *event = &model->events[model_index(range->actor, counter)];
        bool is_ahead = !event->is_offered && counter > model->cursor[range->actor];
        if (is_worked_on_elsewhere(model, event, id)) {
            count += !event->is_done_elsewhere;
            event->is_done_elsewhere = true;
        } else if (!event->is_done && (event->is_offered || is_ahead)) {
            answered(model, event, id);
            done(model, event);
            count++;
        }
    }
    count_done(model, count);
    model->counts.acked += count;
    return count;
}

uint64_t model_ack_up_to(struct model *model, consumer_id id, struct event_id id_of_event)
{
    const struct model_event *last =
        &model->events[model_index(id_of_event.actor, id_of_event.counter)];
    uint64_t count = 0;
    spoke(model, id);
    if (last->holder != id || id == 0) {
        return 0;
    }
    uint64_t handed = last->handed;
    EACH_EVENT(model, event)
    {
        bool counts = last->attempts > 1 || last->is_claimed
                          ? event == last
                          : event->handed <= handed && !event->is_claimed;
        if (event->holder == id && counts) {
            answered(model, event, id);
            done(model, event);
            count++;
        }
    }
    count_done(model, count);
    model->counts.acked += count;
    return count;
}

bool model_nack(struct model *model, consumer_id id, const struct done_range *range,
                struct duration delay)
{
    bool is_any = false;
    spoke(model, id);
    for (uint64_t counter = range->first; counter <= range->last; counter++) {
        struct model_event *event = &model->events[model_index(range->actor, counter)];
        if (event->holder == id && id != 0) {
            answered(model, event, id);
            refused(model, event, delay);
            is_any = true;
        }
    }
    return is_any;
}

void model_parked(struct model *model, struct event_id id, bool is_durable)
{
    struct model_event *event = &model->events[model_index(id.actor, id.counter)];
    if (!event->is_parking) {
        return;
    }
    if (is_durable) {
        done(model, event);
        count_done(model, 1);
        model->counts.parked++;
        return;
    }
    model->parkings--;
    event->is_parking = false;
    event->is_to_park = true;
    model->park_after = instant_add(model->now, duration_ms(1000));
}

void model_merge(struct model *model, const struct position *position)
{
    for (uint16_t actor = 1; actor <= MODEL_ACTORS; actor++) {
        for (uint64_t counter = 1; counter <= MODEL_COUNTERS; counter++) {
            struct model_event *event = &model->events[model_index(actor, counter)];
            struct event_id id = {.actor = actor, .counter = counter};
            if (!position_is_done(position, id) || event->is_done) {
                continue;
            }
            if (event->holder != 0) {
                event->is_done_elsewhere = true;
            } else if (event->is_offered || counter > model->cursor[actor]) {
                done(model, event);
            }
        }
    }
}

// --- Checkpoints -------------------------------------------------------------------------------

void model_flush(struct model *model)
{
    model->is_flushing = model->uncovered > 0;
    model->not_before.ns = INT64_MIN;
}

void model_checkpointed(struct model *model, bool is_durable)
{
    model->is_covering = false;
    if (!is_durable) {
        model->uncovered += model->covering;
        model->is_flushing = true;
        model->not_before =
            instant_add(model->now, duration_ms(model->definition->checkpoint_after_ms));
    }
}

static struct instant checkpoint_due(const struct model *model)
{
    if (model->is_covering || model->uncovered == 0) {
        return INSTANT_NEVER;
    }
    struct instant due =
        instant_add(model->uncovered_since, duration_ms(model->definition->checkpoint_after_ms));
    if (model->uncovered >= model->definition->checkpoint_every) {
        due = instant_earlier(due, model->many_not_before);
    }
    return model->is_flushing || due.ns < model->not_before.ns ? model->not_before : due;
}

// --- Actions -----------------------------------------------------------------------------------

static struct model_event *next_silent(struct model *model)
{
    struct model_event *found = NULL;
    EACH_EVENT(model, event)
    {
        if (event->holder != 0 && instant_reached(event->due, model->now) &&
            (!found || event->heard < found->heard)) {
            found = event;
        }
    }
    return found;
}

void model_look(struct model *model)
{
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        struct model_client *client = &model->clients[i];
        client->is_alone &= !instant_reached(client->alone_until, model->now);
    }
    struct model_event *silent;
    while ((silent = next_silent(model)) != NULL) {
        struct model_consumer *consumer = model_consumer(model, silent->holder);
        bool is_passed_over = silent->turn < consumer->answered;
        bool is_to_blame = is_blamed(model, silent, false, is_passed_over);
        if (!is_passed_over) {
            went_silent(model, consumer);
        }
        ended_silently(model, silent, is_to_blame);
    }
    EACH_EVENT(model, event)
    {
        if (event->is_delayed && instant_reached(event->due, model->now)) {
            wait_over(model, event);
        }
    }
}

// What comes next of a key, or without keys of all; of the latter those that come alone are by
// themselves. NULL: nothing.
static struct model_event *head(struct model *model, uint64_t key, bool is_suspect)
{
    struct model_event *returned = NULL;
    struct model_event *waiting = NULL;
    uint64_t delayed_from = UINT64_MAX;
    EACH_EVENT(model, event)
    {
        bool is_of = has_key(model) ? event->key == key : event->is_suspect == is_suspect;
        struct model_event **first = event->was_handed && !has_key(model) ? &returned : &waiting;
        if (is_of && is_takeable(event) && (!*first || event->brought < (*first)->brought)) {
            *first = event;
        }
        bool holds_back = has_key(model) && event->key == key && event->is_delayed;
        delayed_from = holds_back && event->brought < delayed_from ? event->brought : delayed_from;
    }
    struct model_event *next = returned ? returned : waiting;
    bool waits = next && next->brought > delayed_from;
    return next && next->is_suspect == is_suspect && !waits ? next : NULL;
}

static consumer_id owner(struct model *model, uint64_t key)
{
    consumer_id found = 0;
    EACH_EVENT(model, event)
    {
        if (has_key(model) && event->key == key && event->holder != 0) {
            ck_assert(found == 0 || found == event->holder);
            found = event->holder;
        }
    }
    return found;
}

// Whether there is something for the consumer, or of no key that anybody has (0).
static bool has_something(struct model *model, consumer_id id, bool is_suspect)
{
    for (uint64_t key = 0; key < (has_key(model) ? MODEL_KEYS : 1); key++) {
        if (owner(model, key) == id && head(model, key, is_suspect)) {
            return true;
        }
    }
    return false;
}

static bool is_before(const struct model_consumer *a, const struct model_consumer *b)
{
    return !b || a->in_flight < b->in_flight || (a->in_flight == b->in_flight && a->turn < b->turn);
}

static bool may_take(const struct model_consumer *consumer)
{
    return consumer->id != 0 && !consumer->client->is_alone && consumer->credit > 0 &&
           consumer->in_flight < consumer->in_flight_max;
}

// Who has the fewest in flight, of equals who waited longest, among those who may take something
// and are not silent; but for those of one client, which waits until it has nothing.
static struct model_consumer *fewest(struct model *model, const struct model_client *but,
                                     bool has_key_of_its_own)
{
    struct model_consumer *found = NULL;
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        struct model_consumer *consumer = &model->consumers[i];
        bool is_found =
            may_take(consumer) && consumer->client != but && !consumer->is_silent &&
            (!has_key_of_its_own || (has_key(model) && has_something(model, consumer->id, false)));
        found = is_found && is_before(consumer, found) ? consumer : found;
    }
    return found;
}

// The same, of the client that has the fewest in flight.
static struct model_consumer *fewest_of_clients(struct model *model)
{
    struct model_consumer *found = NULL;
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        struct model_consumer *consumer = &model->consumers[i];
        if (!may_take(consumer) || consumer->is_silent) {
            continue;
        }
        const struct model_client *a = consumer->client;
        const struct model_client *b = found ? found->client : NULL;
        bool is_found = !b || a->in_flight < b->in_flight ||
                        (a->in_flight == b->in_flight && a->turn < b->turn) ||
                        (a == b && is_before(consumer, found));
        found = is_found ? consumer : found;
    }
    return found;
}

// Whether it works on all that it has, or so it says.
static bool works_on_all(const struct model *model, consumer_id id)
{
    for (size_t i = 0; i < MODEL_ACTORS * MODEL_COUNTERS; i++) {
        if (model->events[i].holder == id && !model->events[i].is_worked) {
            return false;
        }
    }
    return true;
}

// Whose pause ends first, of the silent ones who have nothing else.
static struct model_consumer *first_silent(struct model *model)
{
    struct model_consumer *found = NULL;
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        struct model_consumer *consumer = &model->consumers[i];
        if (may_take(consumer) && consumer->is_silent && works_on_all(model, consumer->id) &&
            (!found || consumer->trial_at.ns < found->trial_at.ns ||
             (consumer->trial_at.ns == found->trial_at.ns && consumer->turn < found->turn))) {
            found = consumer;
        }
    }
    return found;
}

// Whether there is something for a silent one: what comes alone only if nobody else may take it,
// and then in turn with the rest.
static bool is_for_silent(struct model *model, bool *is_suspect_out)
{
    bool has_free = has_something(model, 0, false);
    bool has_suspect = has_something(model, 0, true) && !fewest(model, NULL, false);
    *is_suspect_out = has_suspect && (!has_free || model->is_suspect_next);
    return has_free || has_suspect;
}

static bool are_all_silent(const struct model *model)
{
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        const struct model_consumer *consumer = &model->consumers[i];
        if (consumer->id != 0 && !consumer->is_silent &&
            (consumer->credit > 0 || consumer->in_flight > 0)) {
            return false;
        }
    }
    return true;
}

// Who gets something next, and whether it comes alone; NULL: nobody.
static struct model_consumer *next_taker(struct model *model, bool *is_suspect_out)
{
    bool has_free = has_something(model, 0, false);
    const struct model_client *emptying = NULL;
    struct model_consumer *first = first_silent(model);
    if (first && is_for_silent(model, is_suspect_out) &&
        (are_all_silent(model) || instant_reached(first->trial_at, model->now))) {
        return first;
    }
    *is_suspect_out = has_something(model, 0, true);
    first = fewest_of_clients(model);
    if (!*is_suspect_out) {
        model->alone_late = INSTANT_NEVER;
    } else if (first) {
        if (first->client->in_flight == 0) {
            model->alone_late = INSTANT_NEVER;
            return first;
        }
        if (model->alone_late.ns == INSTANT_NEVER.ns) {
            model->alone_late = instant_add(model->now, duration_ms(1000));
        }
        bool is_late = instant_reached(model->alone_late, model->now);
        if (is_late && (model->is_suspect_next || !has_free)) {
            return first;
        }
        emptying = is_late ? NULL : first->client;
    }
    *is_suspect_out = false;
    first = has_free ? fewest(model, emptying, false) : NULL;
    return first ? first : fewest(model, emptying, true);
}

// From the second attempt on, twice as long each time.
static void alone_for(struct model_client *client, uint32_t attempt, int64_t first_ms,
                      int64_t most_ns)
{
    int64_t alone_ns = first_ms * 1000000;
    for (; attempt > 2 && alone_ns < most_ns; attempt--) {
        alone_ns *= 2;
    }
    alone_ns = alone_ns < most_ns ? alone_ns : most_ns;
    client->alone_until = instant_add(client->alone_at, (struct duration){.ns = alone_ns});
}

uint64_t model_extend(struct model *model, consumer_id id, const struct done_range *range)
{
    struct model_consumer *consumer = model_consumer(model, id);
    uint64_t count = 0;
    if (!consumer) {
        return 0;
    }
    consumer->client->has_extended = true;
    model->turn++;
    for (uint64_t counter = range->first; counter <= range->last; counter++) {
        struct model_event *event = &model->events[model_index(range->actor, counter)];
        consumer_id has = has_key(model) ? owner(model, event->key) : 0;
        bool is_free = event->holder == 0 && (has == 0 || has == id);
        if (!is_open(event) || event->is_parking || !(event->holder == id || is_free)) {
            continue;
        }
        if (event->holder == 0) {
            event->is_claimed = true;
            event->silences -= event->was_silent; // it was no end
            event->was_silent = event->is_suspect = event->is_delayed = event->is_to_park = false;
            event->was_handed = true;
            event->attempts++;
            event->holder = id;
            event->handed = ++model->handed;
            event->turn = model->turn;
            consumer->in_flight++;
            consumer->client->in_flight++;
            consumer->client->is_alone = false;
        } else if (consumer->client->is_alone) {
            alone_for(consumer->client, event->attempts, model->definition->ack_wait_ms,
                      (int64_t)86400 * 1000000000);
        }
        event->is_worked = true;
        event->due = instant_add(model->now, duration_ms(model->definition->ack_wait_ms));
        event->heard = ++model->handed;
        count++;
    }
    return count;
}

static void take_delivery(struct model *model, const struct group_action *action)
{
    const struct group_run *run = &action->run;
    struct model_consumer *consumer = model_consumer(model, action->consumer);
    bool is_suspect;
    ck_assert_ptr_eq(consumer, next_taker(model, &is_suspect));
    ck_assert(run->count == 1 || !(is_suspect || consumer->is_silent));
    struct model_client *client = consumer->client;
    bool is_alone = is_suspect && client->in_flight == 0 && !consumer->is_silent;
    ck_assert_uint_eq(run->bytes, 10 * run->count);
    model->is_suspect_next = !is_suspect;
    consumer->turn = ++model->turn;
    client->turn = ++model->client_turn;
    for (uint64_t counter = run->first; counter < run->first + run->count; counter++) {
        struct model_event *event = &model->events[model_index(run->actor, counter)];
        consumer_id has = owner(model, event->key);
        ck_assert(has == 0 || has == consumer->id);
        ck_assert(!has_key(model) || event->key == run->key);
        ck_assert_ptr_eq(event, head(model, event->key, is_suspect));
        ck_assert_uint_eq(action->attempt, ++event->attempts);
        event->was_handed = true;
        event->holder = consumer->id;
        event->is_worked = event->is_claimed = false;
        event->handed = event->heard = ++model->handed;
        event->turn = consumer->turn;
        event->due = instant_add(model->now, duration_ms(model->definition->ack_wait_ms));
        consumer->in_flight++;
        client->in_flight++;
        model->counts.delivered++;
        model->counts.redelivered += event->attempts > 1;
    }
    ck_assert_uint_le(consumer->in_flight, consumer->in_flight_max);
    client->is_alone = is_alone;
    if (is_alone) {
        client->alone_at = model->now;
        alone_for(client, action->attempt, 1000, (int64_t)model->definition->ack_wait_ms * 500000);
    }
    consumer->credit -= (int64_t)run->bytes;
}

void model_take(struct model *model, const struct group_action *action)
{
    struct model_event *event = NULL;
    switch (action->kind) {
    case GROUP_DELIVER:
        take_delivery(model, action);
        break;
    case GROUP_PARK:
        event = &model->events[model_index(action->run.actor, action->run.first)];
        ck_assert(event->is_to_park && instant_reached(model->park_after, model->now));
        ck_assert_uint_eq(action->run.count, 1);
        ck_assert_uint_eq(action->attempt, model_failures(event));
        ck_assert_uint_ge(model_failures(event), model->definition->attempts);
        event->is_to_park = false;
        event->is_parking = true;
        model->parkings++;
        break;
    case GROUP_CHECKPOINT:
        ck_assert(instant_reached(checkpoint_due(model), model->now));
        model->is_covering = true;
        model->is_flushing = false;
        model->many_not_before = instant_add(model->now, duration_ms(20));
        model->covering = model->uncovered;
        model->uncovered = 0;
        break;
    }
}

// --- After them --------------------------------------------------------------------------------

void model_check(struct model *model, struct group *group)
{
    group_check(group);
    struct instant due = checkpoint_due(model);
    struct group_counts counts = model->counts;
    bool is_to_park = false;
    ck_assert(!instant_reached(due, model->now));
    bool is_suspect;
    ck_assert_ptr_null(next_taker(model, &is_suspect));
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++) {
        const struct model_client *client = &model->clients[i];
        if (client->consumers > 0 && client->is_alone) {
            due = instant_earlier(due, client->alone_until);
        }
    }
    if (has_something(model, 0, true) && fewest(model, NULL, false)) {
        due = instant_earlier(due, model->alone_late);
    }
    const struct model_consumer *silent = first_silent(model);
    if (silent && is_for_silent(model, &is_suspect)) {
        due = instant_earlier(due, silent->trial_at);
    }
    EACH_EVENT(model, event)
    {
        if (event->holder != 0 || (event->is_delayed && is_open(event))) {
            due = instant_earlier(due, event->due);
        }
        is_to_park |= event->is_to_park;
        counts.in_flight += event->holder != 0;
        counts.waiting += is_open(event) && !event->was_handed;
        counts.again += is_open(event) && event->was_handed && event->holder == 0;
    }
    if (is_to_park && model->parkings < 16) {
        due = instant_earlier(due, model->park_after);
    }
    ck_assert(!instant_reached(due, model->now));
    ck_assert_int_eq(group_deadline(group).ns, due.ns);
    struct group_counts got = group_counts(group);
    ck_assert_int_eq(memcmp(&counts, &got, sizeof counts), 0);
    ck_assert(group_wants(group) == (counts.waiting < model->definition->queue));
}

static bool is_done(const struct model *model, struct event_id id)
{
    const struct model_event *event = &model->events[model_index(id.actor, id.counter)];
    if (event->is_done || event->is_done_elsewhere) {
        return true;
    }
    return !event->is_offered && id.counter <= model->cursor[id.actor];
}

void model_check_position(const struct model *model, struct group *group)
{
    struct position position = {0};
    ck_assert_int_eq(group_position(group, &position), 0);
    for (uint16_t actor = 1; actor <= MODEL_ACTORS; actor++) {
        for (uint64_t counter = 1; counter <= MODEL_COUNTERS; counter++) {
            struct event_id id = {.actor = actor, .counter = counter};
            ck_assert_int_eq(position_is_done(&position, id), is_done(model, id));
        }
        ck_assert_uint_le(version_vector_get(&position.vector, actor), MODEL_COUNTERS);
    }
    struct version_vector cursor = {0};
    ck_assert_int_eq(group_cursor(group, &cursor), 0);
    ck_assert(version_vector_equal(&cursor, &position.vector));
    version_vector_deinit(&cursor);
    position_deinit(&position);
}
