// One step: the event is taken apart, the files are called in turn, then those whose time has come,
// then what was left for the end: links that ended, the clock, alarms for the log.
//
// The list of actions is bounded. A call of a file's function pushes at most ACTIONS_PER_CALL; no
// event calls more functions than fit, and ticks are called only while there is room. What finds
// no room is due at once. A link that is dropped stays in the table until the end of the step, so
// that nobody's pointer dangles; `is_ended` keeps it from being used.

#include "replication/replica.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "replication/replica_state.h"

static_assert(9 * ACTIONS_PER_CALL + ACTIONS_RESERVED <= REPLICA_ACTIONS_MAX,
              "every function that an event concerns may push");

// --- Life --------------------------------------------------------------------------------------

int replica_new(const struct replica_config *config, struct replica **replica_out)
{
    assert(config->peers_count <= PEER_ADDRESSES_MAX);
    struct replica *replica = calloc(1, sizeof *replica);
    if (!replica) {
        return ERR_MEMORY;
    }
    replica->config = *config;
    for (uint32_t i = 0; i < config->peers_count; i++) {
        replica->peers[i] = config->peers[i];
    }
    replica->config.peers = replica->peers;
    replica->config.heads = NULL;
    replica->now = config->now;
    random_init(&replica->random, config->seed);
    replica->cluster = config->cluster;
    memcpy(replica->cluster_name, config->cluster_name, sizeof replica->cluster_name);
    replica->actor = config->actor;
    replica->clock = config->clock;
    replica->counters.known = config->clock;
    replica->links_state.version = 1;
    replica->promises.version = 1;
    replica->promises.is_changed = true;
    replica->notes.due = INSTANT_NEVER;
    replica->notes.ahead_since = INSTANT_NEVER;
    replica->joining.due = INSTANT_NEVER;
    replica->retiring.due = INSTANT_NEVER;
    replica->forking.due = INSTANT_NEVER;
    replica->verifying.due = INSTANT_NEVER;
    series_init(replica);
    peers_init(replica);
    replica->config.missing_removals = (struct version_vector){0};
    int err = version_vector_copy(&replica->config.missing_removals, &config->missing_removals);
    for (uint32_t i = 0; err == 0 && i < config->heads_count; i++) {
        const struct strand_head *head = &config->heads[i];
        err = strands_set(&replica->held, &replica->hashes, &replica->hashes_capacity, head->actor,
                          head->last, &head->hash);
    }
    if (err) {
        replica_free(replica);
        return err;
    }
    *replica_out = replica;
    return 0;
}

void replica_free(struct replica *replica)
{
    if (!replica) {
        return;
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        link_deinit(&replica->links[i]);
    }
    version_vector_deinit(&replica->config.missing_removals);
    round_close(&replica->joining.admission.round);
    round_close(&replica->starting.round);
    round_close(&replica->retiring.retirement.round);
    round_close(&replica->retiring.agreement.round);
    version_vector_deinit(&replica->retiring.leaving.legacy);
    round_close(&replica->forking.round);
    round_close(&replica->leftovers.round);
    round_close(&replica->verifying.round);
    series_deinit(replica);
    free(replica->limits.entries);
    free(replica->links_state.members);
    free(replica->sources.entries);
    free(replica->promises.entries);
    free(replica->joining.consents);
    buffer_deinit(&replica->joining.known_entries);
    version_vector_deinit(&replica->joining.catch_up.target);
    free(replica->starting.runs);
    membership_deinit(&replica->members);
    version_vector_deinit(&replica->held);
    free(replica->hashes);
    arena_free(replica);
    free(replica);
}

// --- Events ------------------------------------------------------------------------------------

static void on_record(struct replica *replica, const struct replica_record *record)
{
    joining_record(replica, record->key, record->value);
    starting_record(replica, record->key, record->value);
    retiring_record(replica, record->key, record->value);
    forking_record(replica, record->key, record->value);
    promises_record(replica, record->key, record->value);
    ticks_record(replica, record->key, record->value);
    voting_record(replica, record->key, record->value);
}

static int on_member_event(struct replica *replica, const struct member_event *event)
{
    int outcome = membership_apply(&replica->members, event);
    if (outcome < 0) {
        return outcome;
    }
    series_member_event(replica, event);
    admitting_member_event(replica, event);
    joining_member_event(replica, event);
    retiring_member_event(replica, event);
    if (outcome != MEMBERSHIP_SAME) { // a repeated seal must not clear the alarm of a rescue
        forking_member_event(replica, event);
    }
    verifying_member_event(replica, event);
    links_membership_changed(replica);
    promises_membership_changed(replica);
    return 0;
}

static void on_start(struct replica *replica)
{
    replica->has_started = true;
    voting_start(replica);
    joining_start(replica);
    starting_start(replica);
    retiring_start(replica);
    links_start(replica);
    promises_membership_changed(replica);
}

static void on_link_up(struct replica *replica, const struct replica_link_up *up)
{
    struct link *link = links_up(replica, up);
    if (!link) {
        return;
    }
    if (!starting_link_up(replica, link, up->hello)) {
        push_drop(replica, link->id, REFUSAL_DUPLICATE, "the node has started again");
        return;
    }
    links_accepted(replica, link);
    if (link->is_ended) {
        return;
    }
    joining_link_up(replica, link, up->hello);
    notes_send_whole(replica, link);
    promises_link_up(replica, link);
    sources_noted(replica, link);
}

static void on_ask(struct replica *replica, struct link *link, const struct peer_ask *ask)
{
    bool is_open = ask->kind == ASK_ADMIT || ask->kind == ASK_JOINED ||
                   (ask->kind == ASK_HEAD && ask->counter > 0); // see joining_home.c
    if (link->is_newcomer && !is_open) {
        answer_text(replica, link, ask->token, ANSWER_REFUSED, "only members may ask this");
        return;
    }
    switch (ask->kind) {
    case ASK_ADMIT:
    case ASK_JOINED:
        admitting_ask(replica, link, ask);
        break;
    case ASK_CONSENT:
        admitting_ask_consent(replica, link, ask);
        break;
    case ASK_HOLDS: {
        if (!uuid_is_zero(&ask->node)) {
            agreement_ask(replica, link, ask);
            break;
        }
        bool is_held = version_vector_get(&replica->held, ask->actor) >= ask->counter;
        answer_text(replica, link, ask->token, is_held ? ANSWER_OK : ANSWER_LATER, "");
        break;
    }
    case ASK_HEAD:
        if (ask->counter == 0) {
            starting_ask(replica, link, ask);
        } else {
            forking_ask(replica, link, ask);
        }
        break;
    case ASK_FENCE:
        retiring_ask_fence(replica, link, ask);
        break;
    case ASK_RETIRE:
        retiring_ask_retire(replica, link, ask);
        break;
    case ASK_NOTE:
        notes_send_whole(replica, link);
        if (ask->actor == 0) {
            answer_text(replica, link, ask->token, ANSWER_OK, "");
        } else {
            leftovers_ask(replica, link, ask);
        }
        break;
    case ASK_SERIES:
        series_ask_consent(replica, link, ask);
        break;
    case ASK_CHUNK: // the driver's
    case ASK_COUNTS:
    case ASK_ECHO:
        break;
    }
}

static void on_answer(struct replica *replica, struct link *link, const struct peer_answer *answer)
{
    struct ask *found = ask_find(replica, answer->token);
    if (!found || found->link != link->id) {
        return;
    }
    struct ask ask = *found;
    switch (ask.kind) {
    case ASK_CONSENT:
        admitting_answer(replica, &ask, answer);
        break;
    case ASK_ADMIT:
    case ASK_JOINED:
        joining_answer(replica, link, &ask, answer);
        break;
    case ASK_HEAD: // with a counter: of a fork
        starting_answer(replica, link, &ask, answer);
        forking_answer(replica, link, &ask, answer);
        home_answer(replica, &ask, answer);
        series_comparing_answer(replica, link, &ask, answer);
        break;
    case ASK_FENCE:
        retiring_answer(replica, &ask, answer);
        break;
    case ASK_NOTE:
        verifying_answer(replica, link, &ask);
        leftovers_answer(replica, link, &ask, answer);
        break;
    case ASK_SERIES:
        series_consent_answered(replica, link, &ask, answer);
        break;
    case ASK_HOLDS:
        agreement_answer(replica, link, &ask, answer);
        break;
    case ASK_RETIRE: // the event decides
    case ASK_CHUNK:
    case ASK_COUNTS:
    case ASK_ECHO:
        break;
    }
    if (found->token == ask.token) {
        ask_free(found);
    }
}

static void on_message(struct replica *replica, link_id id, const struct peer_message *message)
{
    struct link *link = link_find(replica, id);
    if (!link || link->is_ended) {
        return; // late, of a connection that was given up
    }
    link->heard = link->whole_heard = replica->now;
    switch (message->kind) {
    case PEER_NOTE:
        link->note_heard = replica->now;
        notes_received(replica, link, &message->note);
        return;
    case PEER_PROMISES:
        if (!link->is_newcomer) {
            promises_received(replica, link, &message->promises);
        }
        return;
    case PEER_MEMBERS:
        if (!link->is_newcomer) {
            links_members(replica, link, &message->members);
            starting_members(replica, link, &message->members);
        }
        return;
    case PEER_CREDIT:
        if (!link->is_newcomer) {
            notes_credit(replica, link, &message->credit);
        }
        return;
    case PEER_PULL: // without memory, a circle of sources only lasts longer
        (void)!version_vector_set(&link->pulls, message->pull.actor, 1);
        return;
    case PEER_UNPULL:
        (void)!version_vector_set(&link->pulls, message->unpull.actor, 0);
        return;
    case PEER_LOST:
        sources_lost(replica, link, &message->lost);
        return;
    case PEER_ASK:
        on_ask(replica, link, &message->ask);
        return;
    case PEER_ANSWER:
        on_answer(replica, link, &message->answer);
        return;
    case PEER_VOTING:
        series_message(replica, link, &message->voting);
        return;
    case PEER_HELLO: // the rest is the driver's
    case PEER_PROOF:
    case PEER_CHUNKS:
    case PEER_HEARTBEAT:
    case PEER_REFUSE:
    case PEER_FORWARD:
    case PEER_FORWARDED:
    case PEER_FORWARD_END:
    case PEER_NUMBERED:
    case PEER_JUDGED:
    case PEER_CAUSES:
    case PEER_REMOVALS:
    case PEER_POLICIES:
    case PEER_SHOWN:
    case PEER_TAG:
    case PEER_TAG_ANSWER:
        return;
    }
}

static void on_chunks_heard(struct replica *replica, link_id id, bool is_whole)
{
    struct link *link = link_find(replica, id);
    if (link) {
        link->heard = replica->now;
        link->chunks_heard = replica->now;
        link->whole_heard = is_whole ? replica->now : link->whole_heard;
    }
}

static void on_transit(struct replica *replica, link_id id)
{
    on_chunks_heard(replica, id, false);
    sources_in_transit(replica, id);
}

static void on_applied(struct replica *replica, const struct replica_applied *applied)
{
    on_chunks_heard(replica, applied->link, true);
    if (applied->outcome == APPLIED) {
        replica->counts.events_applied += applied->events;
    } else if (applied->outcome == APPLIED_DUPLICATE && applied->actor != replica->series.open) {
        // A voter that catches up gets some slots by ACCEPT as well, which is not an error.
        replica->counts.events_duplicate += applied->events;
    } else if (applied->outcome == APPLIED_FORK) {
        forking_applied(replica, applied);
    }
    sources_applied(replica, applied);
}

static int on_committed(struct replica *replica, const struct replica_committed *committed)
{
    for (uint32_t i = 0; i < committed->count; i++) {
        const struct strand_head *head = &committed->heads[i];
        int err = strands_set(&replica->held, &replica->hashes, &replica->hashes_capacity,
                              head->actor, head->last, &head->hash);
        if (err) {
            return err; // given again: what is set already is set to the same
        }
    }
    if (committed->clock > replica->clock) {
        replica->clock = committed->clock;
    }
    promises_committed(replica, committed);
    notes_committed(replica);
    starting_committed(replica);
    retiring_committed(replica);
    sources_committed(replica, committed);
    leftovers_committed(replica, committed);
    return 0;
}

static void on_command(struct replica *replica, const struct replica_command *command)
{
    switch (command->kind) {
    case COMMAND_RETIRE:
        agreement_retire(replica, command);
        return;
    case COMMAND_LEAVE:
        leaving_command(replica, command);
        return;
    case COMMAND_HANDED_OVER:
        agreement_handed_over(replica);
        return;
    case COMMAND_RESCUE:
        if (!rejoining_take_command(replica, command)) {
            rescuing_command(replica, command);
        }
        return;
    case COMMAND_VERIFY:
        verifying_verify(replica, command);
        return;
    case COMMAND_LOST:
        verifying_lose(replica, command);
        return;
    case COMMAND_FORGIVE:
        verifying_forgive(replica, command);
        return;
    }
}

static void on_promised(struct replica *replica, const struct promise *own)
{
    struct promise of_series;
    promises_made(replica, own);
    if (leading_promise(replica, own->counter, &of_series)) {
        promises_made(replica, &of_series);
    }
    retiring_promised(replica);
}

static void on_saved(struct replica *replica, struct bytes key)
{
    retiring_saved(replica, key);
    promises_saved(replica, key);
    unconfirmed_saved(replica, key);
}

static void on_became(struct replica *replica)
{
    uint16_t former_actor = replica->actor;
    joining_became(replica);
    starting_became(replica, former_actor);
    retiring_became(replica, former_actor);
    leaving_end(replica);
    agreement_cancel(replica, "this node has got another actor meanwhile: try again");
    forking_became(replica);
    links_membership_changed(replica);
    promises_membership_changed(replica);
}

static void on_raised(struct replica *replica, uint64_t counter)
{
    if (counter > replica->clock) {
        replica->clock = counter;
    }
    promises_clock_raised(replica);
    starting_raised(replica);
}

static void on_found(struct replica *replica, const struct replica_found *found)
{
    forking_found(replica, found);
    home_found(replica, found);
    series_comparing_found(replica, found);
}

static void on_wants(struct replica *replica, struct replica_wants wants)
{
    replica->wants = wants;
    notes_committed(replica);
    promises_clock_raised(replica);
}

static int take_event(struct replica *replica, const struct replica_event *event)
{
    switch (event->kind) {
    case REPLICA_RECORD_FOUND:
        on_record(replica, &event->record);
        return 0;
    case REPLICA_MEMBER_EVENT:
        return on_member_event(replica, &event->member);
    case REPLICA_START:
        on_start(replica);
        return 0;
    case REPLICA_TICK:
        return 0;
    case REPLICA_LINK_UP:
        on_link_up(replica, &event->link_up);
        return 0;
    case REPLICA_LINK_DOWN:
        links_down(replica, &event->link_down);
        return 0;
    case REPLICA_MESSAGE:
        on_message(replica, event->message.link, event->message.message);
        return 0;
    case REPLICA_APPLIED:
        on_applied(replica, &event->applied);
        return 0;
    case REPLICA_TRANSIT:
        on_transit(replica, event->transit);
        return 0;
    case REPLICA_COMMITTED:
        return on_committed(replica, &event->committed);
    case REPLICA_PROMISED:
        on_promised(replica, &event->promised);
        return 0;
    case REPLICA_SAVED:
        on_saved(replica, event->saved.key);
        return 0;
    case REPLICA_BECAME:
        on_became(replica);
        return 0;
    case REPLICA_KEPT:
        joining_kept(replica);
        return 0;
    case REPLICA_RAISED:
        on_raised(replica, event->raised);
        return 0;
    case REPLICA_FOUND:
        on_found(replica, &event->found);
        return 0;
    case REPLICA_REISSUED:
        forking_reissued(replica);
        leftovers_reissued(replica);
        return 0;
    case REPLICA_COMMAND:
        on_command(replica, &event->command);
        return 0;
    case REPLICA_WANTS:
        on_wants(replica, event->wants);
        return 0;
    case REPLICA_RESOLVED:
        peers_resolved(replica, &event->resolved);
        return 0;
    case REPLICA_TERM_EVENT:
    case REPLICA_VOTED:
    case REPLICA_PROPOSE:
    case REPLICA_WANT_SERIES:
    case REPLICA_MAKE_WAY:
    case REPLICA_LOG_STATE:
        break; // see series_take
    }
    return 0;
}

// --- A step ------------------------------------------------------------------------------------

struct file_clock {
    void (*tick)(struct replica *replica);
    struct instant (*deadline)(const struct replica *replica);
};

// The steps of a retirement share one deadline.
static void tick_retirements(struct replica *replica)
{
    bool is_busy = agreement_tick(replica);
    retiring_tick(replica);
    is_busy |= leaving_tick(replica);
    is_busy |= rejoining_tick(replica);
    if (is_busy) {
        replica->retiring.due = instant_add(replica->now, duration_ms(TICK_MS));
    }
}

static const struct file_clock clocks[] = {
    {links_tick, links_deadline},
    {joining_tick, joining_deadline},
    {starting_tick, starting_deadline},
    {runs_tick, runs_deadline},
    {tick_retirements, retiring_deadline},
    {forking_tick, forking_deadline},
    {leftovers_tick, leftovers_deadline},
    {verifying_tick, verifying_deadline},
    {ticks_tick, ticks_deadline},
    {notes_tick, notes_deadline},
    {promises_tick, promises_deadline},
    {promises_record_tick, promises_record_deadline}, // after the promises, which would wait for it
    {sources_tick, sources_deadline},
};

static void tick_files(struct replica *replica)
{
    for (size_t i = 0; replica->has_started && i < sizeof clocks / sizeof *clocks; i++) {
        if (!instant_reached(clocks[i].deadline(replica), replica->now)) {
            continue;
        }
        if (!has_room(replica)) {
            replica->is_unfinished = true;
            return;
        }
        clocks[i].tick(replica);
    }
}

// Tells all files which links have ended, while these are still in the table.
static void sweep_links(struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count;) {
        struct link *link = &replica->links[i];
        if (!link->is_ended) {
            i++;
            continue;
        }
        uint32_t room = REPLICA_ACTIONS_MAX - ACTIONS_RESERVED - replica->actions->count;
        if (replica->actions->count > REPLICA_ACTIONS_MAX - ACTIONS_RESERVED ||
            room < 4 * ACTIONS_PER_CALL) {
            replica->is_unfinished = true;
            return;
        }
        ticks_note_contact(replica);
        sources_link_down(replica, link->id);
        joining_link_down(replica);
        starting_link_down(replica, link);
        for (uint32_t k = 0; k < ASKS_MAX; k++) {
            if (replica->asks[k].link == link->id) {
                ask_free(&replica->asks[k]);
            }
        }
        links_remove(replica, link);
    }
}

static void finish_step(struct replica *replica)
{
    sweep_links(replica);
    if (replica->raise_to > 0) {
        // A far jump that is believed: the cluster was restored, or the actor forgiven.
        bool is_far = replica->actor != 0 && replica->raise_to > replica->clock &&
                      replica->raise_to - replica->clock > COUNTER_JUMP_MAX;
        push(replica, is_far ? REPLICA_JUMP : REPLICA_RAISE_CLOCK)->counter = replica->raise_to;
        replica->raise_to = 0;
    }
    // Before the start, a later record or event may still change an alarm, or clear it.
    for (uint32_t i = 0; replica->has_started && i < replica->alarms.count; i++) {
        struct alarm *alarm = &replica->alarms.alarms[i];
        if (alarm->is_logged) {
            continue;
        }
        if (replica->actions->count == REPLICA_ACTIONS_MAX) {
            replica->is_unfinished = true;
            return;
        }
        bool is_of_leaving = alarm->kind == ALARM_FENCED || alarm->kind == ALARM_RETIRED;
        push_report(replica, is_of_leaving ? SEVERITY_WARNING : SEVERITY_ERROR, "%s: %s",
                    alarm_code(alarm->kind), alarm->text.text);
        alarm->is_logged = true;
    }
}

int replica_step(struct replica *replica, const struct replica_event *event,
                 struct replica_actions *actions)
{
    actions->count = 0;
    arena_reset(replica);
    replica->now = event->now;
    replica->actions = actions;
    replica->is_unfinished = false;
    replica->alarms.has_news = false;
    series_take(replica, event);
    int err = take_event(replica, event);
    if (err == 0) {
        series_step(replica);
        unconfirmed_step(replica);
        fitness_step(replica);
        tick_files(replica);
        finish_step(replica);
    } else {
        actions->count = 0;
        replica->is_unfinished = true;
    }
    replica->actions = NULL;
    if (IS_CHECKED) {
        replica_check(replica);
    }
    return err;
}

void replica_check(const struct replica *replica)
{
    joining_check(replica);
    strand_limits_check(replica);
    series_check(replica);
}

struct instant replica_deadline(const struct replica *replica)
{
    if (!replica->has_started) {
        return INSTANT_NEVER;
    }
    struct instant due =
        replica->is_unfinished || replica->alarms.has_news ? replica->now : replica->series.due;
    due = instant_earlier(due, fitness_deadline(replica));
    for (size_t i = 0; i < sizeof clocks / sizeof *clocks; i++) {
        due = instant_earlier(due, clocks[i].deadline(replica));
    }
    return due;
}
