// Creates, tunes, resets and deletes subscriptions, with one event each. A start is a cursor there.
// A request is answered when its event is durable and the groups have taken it, so that the
// client's next request finds it. Creations of one name are written one at a time: of several that
// come together the first counts, and the others find that the subscription exists.

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/events/event.h"
#include "server/durable/groups_state.h"
#include "server/session/reported_end.h"
#include "server/session/start_read.h"
#include "server/session/subscription/subscription.h"

enum {
    COUNT_STEPS_MAX = 8192, // see LAG_STEP_BYTES
    START_WAIT_MS = 2500,   // a link that brings no report ends before that
    START_POLL_MS = 10,
};

// The wait until the cluster has reached a start, and this node can count the jobs before it.
struct start_wait {
    struct request_start start; // without its cursor, which is in the change's read
    struct timer timer;
    struct instant until;
    bool awaits_peers; // the node had just started, and could not write yet
    bool is_trusted;
    bool *is_unchecked;
    bool is_behind;    // this node lacks events that lie before the start, and that a member holds
    bool lacks_events; // it is behind, and must count these events
};

struct change {
    struct tree_node node; // of groups.changes
    struct groups *groups;
    enum subscription_event_kind kind;
    uint32_t name_length;
    char name[SUBSCRIPTION_NAME_BYTES_MAX];
    struct subscription_definition definition; // points into `definition_text`
    struct buffer definition_text;             // CREATED, RESET: the event as it will be, decoded
    struct event_id origin;                    // RESET
    struct tuning tuning;                      // TUNED
    struct read read; // CREATED, RESET: finds the start; its vector is what lies before it
    struct start_wait wait;
    uint64_t number; // the number to start at
    struct number_lookup number_rows;
    struct filter *names; // holds the name of the namespace in which that number counts
    struct append append;
    struct append_run run;
    struct buffer event;
    enum change_mode mode;
    struct skipped_jobs *skipped;    // the caller's, so it is valid only until the answer
    struct skipped_jobs own_skipped; // if the caller wants no count
    struct lag_bounds bounds;        // of the running count
    bool is_in_store;                // being read, counted or appended
    bool waits;                      // for another creation of that name
    groups_done *done;               // NULL: answered
    void *context;
};

static struct bytes change_name(const struct change *change)
{
    return bytes_of(change->name, change->name_length);
}

static void change_free(struct change *change)
{
    tree_remove(&change->groups->changes, &change->node);
    timer_clear(&change->groups->service->timers, &change->wait.timer);
    read_deinit(&change->read);
    filter_unref(change->names);
    buffer_deinit(&change->definition_text);
    buffer_deinit(&change->event);
    free(change);
}

static void change_end(struct change *change, int err, const char *text)
{
    groups_done *done = change->done;
    change->done = NULL;
    if (done) {
        done(change->context, err, text);
    }
    if (!change->is_in_store) {
        change_free(change);
    }
}

// --- Writing it --------------------------------------------------------------------------------

static bool is_creation_of(const struct change *change, struct bytes name)
{
    return change->kind == SUBSCRIPTION_CREATED && bytes_equal(change_name(change), name);
}

// Returns the oldest change whose name has the same hash as that of `change`.
static struct tree_node *first_namesake(struct change *change)
{
    struct tree *changes = &change->groups->changes;
    struct tree_node *before = tree_at_or_below(changes, change->node.high, 0);
    return before ? before->next : changes->first;
}

static bool has_written_rival(struct change *change)
{
    for (const struct tree_node *node = first_namesake(change);
         node && node->high == change->node.high; node = node->next) {
        const struct change *other = container_of(node, struct change, node);
        bool is_written = other->is_in_store && other->event.length > 0;
        if (is_written && is_creation_of(other, change_name(change))) {
            return true;
        }
    }
    return false;
}

// On the other nodes, the ids of this node's branch name other events.
static void cut_at_branch(const struct groups *groups, struct version_vector *vector)
{
    if (version_vector_get(vector, groups->branch.actor) > groups->branch.counter) {
        int err = version_vector_set(vector, groups->branch.actor, groups->branch.counter);
        assert(err == 0); // the entry exists
    }
}

// Encodes the removals so far, of which a start at the beginning needs no notice. ERR_MEMORY.
static int encode_accounted(const struct groups *groups, struct buffer *out)
{
    struct gone_view view = {0};
    int err = gone_view_begin(&view, groups->service->port, true);
    if (err == 0) {
        cut_at_branch(groups, &view.accounted.removals);
        err = accounted_encode(&view.accounted, 0, out);
    }
    gone_view_deinit(&view);
    return err;
}

static int encode_event(struct change *change)
{
    struct buffer start = {0};
    struct buffer accounted = {0};
    struct buffer data = {0};
    cut_at_branch(change->groups, &change->read.vector);
    int err = version_vector_encode(&change->read.vector, &start);
    if (err == 0 && change->read.vector.count == 0) {
        err = encode_accounted(change->groups, &accounted);
    }
    const struct subscription_event event = {
        .kind = change->kind,
        .definition = change->definition,
        .origin = change->origin,
        .tuning = change->tuning,
        .start = buffer_bytes(&start),
        .accounted = buffer_bytes(&accounted),
    };
    err = err ? err : subscription_event_encode(&event, &data);
    err = err ? err
              : writer_event(&change->event, SUBSCRIPTIONS_NAMESPACE, change_name(change),
                             buffer_bytes(&data), bytes_of(NULL, 0));
    buffer_deinit(&data);
    buffer_deinit(&accounted);
    buffer_deinit(&start);
    return err;
}

static void change_write(struct change *change)
{
    struct groups *groups = change->groups;
    bool is_new = change->kind == SUBSCRIPTION_CREATED;
    if (is_new && groups_has(groups, change_name(change))) {
        change_end(change, 0, TEXT_SUBSCRIPTION_EXISTS);
        return;
    }
    change->waits = is_new && has_written_rival(change);
    if (change->waits) {
        return;
    }
    if (!writer_may_write(groups)) {
        struct reason why_not;
        cluster_why_not(groups->service->node, &why_not);
        change_end(change, ERR_DENIED, why_not.text);
        return;
    }
    int err = change->kind == SUBSCRIPTION_CHECKPOINT ? 0 : encode_event(change);
    if (err) {
        change_end(change, err, err_text(err));
        return;
    }
    change->is_in_store = true;
    service_append_events(groups->service, &change->append, &change->run,
                          buffer_bytes(&change->event), 1, APPEND_OF_CHANGE);
}

void groups_change_appended(struct append *append)
{
    struct change *change = container_of(append, struct change, append);
    const struct event_id id = {.counter = append->first, .actor = append->actor};
    struct bytes rest = buffer_bytes(&change->event);
    struct event event;
    int err = append->result;
    change->is_in_store = false;
    if (!change->done) {
        change_free(change);
        return;
    }
    if (err == 0) { // the news of the log bring it again, which changes nothing
        event_next_trusted(&rest, &event);
        err = groups_take_event(change->groups, event.name, id, event.data);
    }
    if (err == 0 && change->kind != SUBSCRIPTION_DELETED &&
        !groups_has_room(change->groups, durable_find(change->groups, change_name(change)))) {
        err = ERR_LIMIT; // there are too many by now
    }
    for (struct tree_node *node = first_namesake(change);
         node && node->high == change->node.high;) {
        struct change *other = container_of(node, struct change, node);
        node = node->next; // `other` may be freed
        if (!other->waits || !is_creation_of(other, change_name(change))) {
            continue;
        }
        if (append->result == 0 && err) { // it is in the log, and would be so for the others
            change_end(other, err, err_text(err));
        } else {
            change_write(other);
        }
    }
    change_end(change, err, err ? err_text(err) : "");
}

// --- Counting the skipped jobs ------------------------------------------------------------------

static void explain_missing(struct bytes name, struct reason *reason)
{
    reason_set(reason, ERR_NOT_FOUND, "there is no subscription %.*s", (int)name.length,
               (const char *)name.data);
}

// Returns false if the change has ended meanwhile. A log that cannot be counted must not keep a
// subscription from moving.
static bool end_count(struct change *change, int err)
{
    change->is_in_store = false;
    if (!change->done) {
        change_free(change);
        return false;
    }
    change->skipped->is_at_least |= err != 0;
    return true;
}

static void skipped_counted(void *context, int err, uint64_t events)
{
    struct change *change = context;
    struct reason reason;
    if (!end_count(change, err)) {
        return;
    }
    change->skipped->events = events > change->skipped->removed ? events : change->skipped->removed;
    if (change->kind != SUBSCRIPTION_CREATED && !groups_has(change->groups, change_name(change))) {
        explain_missing(change_name(change), &reason);
        change_end(change, ERR_NOT_FOUND, reason.text);
    } else if (change->mode == CHANGE_DRY_RUN) {
        change_end(change, 0, "");
    } else if (change->mode == CHANGE_HARMLESS && change->skipped->removed > 0) {
        reason_set(&reason, ERR_INVALID,
                   "nothing was done: this start lets a policy remove %" PRIu64
                   " unfinished job%s for good. Choose an earlier start, or use weir subscriptions "
                   "%s with --yes",
                   change->skipped->removed, change->skipped->removed == 1 ? "" : "s",
                   change->kind == SUBSCRIPTION_CREATED ? "create" : "reset");
        change_end(change, ERR_INVALID, reason.text);
    } else if (change->mode == CHANGE_HARMLESS && change->skipped->has_policy &&
               change->wait.lacks_events) {
        change_end(change, ERR_BUSY,
                   "nothing was done: this node lacks events before that start, and a policy would "
                   "remove the unfinished jobs among them. Try again, or use another node");
    } else {
        change_write(change);
    }
}

// Without patterns, it counts all events that the subscription wants.
static void begin_count(struct change *change, const struct filter_entry *patterns,
                        uint32_t patterns_count, groups_counted *counted)
{
    const struct unfinished_query query = {
        .name = change_name(change),
        .patterns = patterns,
        .patterns_count = patterns_count,
        .upper = change->kind == SUBSCRIPTION_DELETED ? NULL : &change->read.vector,
    };
    change->bounds = (struct lag_bounds){.steps_max = COUNT_STEPS_MAX};
    change->is_in_store = true;
    groups_count_unfinished(change->groups, &query, &change->bounds, counted, change);
}

static void removed_counted(void *context, int err, uint64_t events)
{
    struct change *change = context;
    if (!end_count(change, err)) {
        return;
    }
    change->skipped->removed = events;
    if (change->kind == SUBSCRIPTION_CREATED) { // only a policy makes its start a loss
        skipped_counted(change, 0, events);
    } else {
        begin_count(change, NULL, 0, skipped_counted);
    }
}

// Goes on once the start is known.
static void count_and_write(struct change *change)
{
    struct filter_entry patterns[PATTERNS_MAX];
    if (change->mode == CHANGE_PLAIN) {
        change_write(change);
        return;
    }
    bool is_deletion = change->kind == SUBSCRIPTION_DELETED;
    uint32_t count = groups_find_policies(change->groups, change_name(change),
                                          is_deletion ? NULL : &change->definition, patterns);
    const struct durable *durable = durable_find(change->groups, change_name(change));
    // --done-by removes nothing for a Redis group.
    if (is_deletion && groups_has(change->groups, change_name(change)) &&
        durable_is_numbered(durable)) {
        count = 0;
    }
    *change->skipped = (struct skipped_jobs){.is_at_least = change->wait.lacks_events,
                                             .has_policy = count > 0,
                                             .is_from_checkpoint = durable && !durable->hosting};
    if (count > 0 && !is_deletion) {
        begin_count(change, patterns, count, removed_counted);
    } else {
        removed_counted(change, 0, 0);
    }
}

// --- The start ---------------------------------------------------------------------------------

static void find_number(struct change *change, uint64_t number)
{
    const struct subscription_definition *definition = &change->definition;
    struct service *service = change->groups->service;
    struct reason reason;
    int err = filter_new(definition->entries, definition->entries_count, &change->names, &reason);
    if (err) {
        change_end(change, err, err_text(err));
        return;
    }
    struct bytes name;
    bool has_name = filter_only_name(change->names, &name);
    if (!has_name || number == 0) {
        change_end(change, ERR_INVALID, has_name ? "numbers begin at 1" : TEXT_NUMBER_NEEDS_NAME);
        return;
    }
    change->number = number;
    change->is_in_store = true;
    number_lookup_prepare(&change->number_rows, &change->read, service, name, number);
    service_read(service, &change->read, READ_OF_CHANGE);
}

// A start at an id or a time needs a search.
static void find_start(struct change *change, const struct request_start *start)
{
    struct service *service = change->groups->service;
    if (start->kind == START_BEGINNING || start->kind == START_END ||
        start->kind == START_AT_CURSOR) {
        count_and_write(change);
        return;
    }
    int err = start_read(&change->read, start->kind, start->id, start->time_ms,
                         store_port_served(service->port));
    if (err) {
        change_end(change, err, err_text(err));
        return;
    }
    change->is_in_store = true;
    service_read(service, &change->read, READ_OF_CHANGE);
}

// The index has forgotten the id of the removed event. The subscription must still start before
// that event to be told of it, so it starts after the numbered event that precedes the gap.
static void find_before_gap(struct change *change)
{
    struct service *service = change->groups->service;
    const struct filter_entry entry = {.text = change->number_rows.rows[0].name, .is_exact = true};
    const struct filter_conditions numbered = {.number_min = 1};
    struct read *read = &change->read;
    struct reason reason;
    read_deinit(read);
    read_init(read, READ_NEIGHBOR);
    read->neighbor.direction = -1;
    read->neighbor.position = number_lookup_id(&change->number_rows);
    if (filter_new_with(&entry, 1, &numbered, &read->filter, &reason) ||
        version_vector_copy(&read->upper, store_port_served(service->port))) {
        change_end(change, ERR_MEMORY, TEXT_NO_MEMORY);
        return;
    }
    change->is_in_store = true;
    service_read(service, read, READ_OF_CHANGE);
}

static void found_before_gap(struct change *change)
{
    struct read *read = &change->read;
    assert(read->kind == READ_NEIGHBOR);
    if (read->result == 0 && !read->done) {
        change->is_in_store = true;
        service_read(change->groups->service, read, READ_OF_CHANGE);
        return;
    }
    // A start at the very beginning would ignore earlier removals. Counter 1 is the system's.
    const struct event_id first = {.counter = 1, .actor = ACTORS_MAX};
    const struct request_start start = {.kind = START_AT_AFTER_ID,
                                        .id = read->result == 0 ? read->neighbor.found : first};
    find_start(change, &start);
}

// The next number does not exist yet, so that start is after the last numbered event. The node's
// end would not do: the next number may have arrived since the rows were read.
static void number_found(struct change *change)
{
    uint64_t version = number_lookup_version(&change->number_rows);
    if (change->number - 1 > version) {
        struct reason reason;
        reason_set(&reason, ERR_INVALID,
                   "cannot start at number %" PRIu64 ": the namespace is at version %" PRIu64
                   " on this node, so use a number up to %" PRIu64,
                   change->number, version, version + 1);
        change_end(change, ERR_INVALID, reason.text);
        return;
    }
    if (number_lookup_is_gone(&change->number_rows)) {
        find_before_gap(change);
        return;
    }
    struct request_start start = {.kind = START_AT_ID,
                                  .id = number_lookup_id(&change->number_rows)};
    if (change->number > version) {
        start.kind = version > 0 ? START_AT_AFTER_ID : START_BEGINNING;
        start.id = number_lookup_last_id(&change->number_rows);
    }
    find_start(change, &start);
}

void groups_change_read(struct read *read)
{
    struct change *change = container_of(read, struct change, read);
    change->is_in_store = false;
    if (!change->done) {
        change_free(change);
    } else if (read->kind == READ_NEIGHBOR && read->result >= 0) {
        found_before_gap(change);
    } else if (read->result) {
        change_end(change, ERR_BUSY, read->reason.text);
    } else if (read->kind == READ_ROWS) {
        number_found(change);
    } else {
        count_and_write(change);
    }
}

// --- Checking the start ------------------------------------------------------------------------

void groups_set_start_judge(struct groups *groups, start_judge *judge, void *context)
{
    groups->judge_start = judge;
    groups->judge_context = context;
}

static bool counts_skipped_jobs(struct change *change)
{
    struct filter_entry patterns[PATTERNS_MAX];
    return change->mode != CHANGE_PLAIN &&
           (change->kind == SUBSCRIPTION_RESET ||
            groups_find_policies(change->groups, change_name(change), &change->definition,
                                 patterns) > 0);
}

// Also sets `is_behind` and `lacks_events`. ERR_MEMORY.
static int judge_start(struct change *change, enum start_verdict *verdict_out, struct reason *why)
{
    const struct groups *groups = change->groups;
    const struct request_start *start = &change->wait.start;
    struct version_vector known = {0};
    int err = reported_end_copy(groups->service, &known);
    if (err == 0) {
        const struct start_claim claim = {
            .kind = start->kind, .cursor = &change->read.vector, .id = start->id, .known = &known};
        bool is_named = start->kind == START_AT_CURSOR || start->kind == START_AT_ID ||
                        start->kind == START_AT_AFTER_ID;
        *verdict_out = is_named && groups->judge_start && !change->wait.is_trusted
                           ? groups->judge_start(groups->judge_context, &claim, why)
                           : START_REACHED;
        version_vector_cut(&known, &change->read.vector);
        change->wait.is_behind =
            !version_vector_includes(store_port_served(groups->service->port), &known);
        change->wait.lacks_events = change->wait.is_behind && counts_skipped_jobs(change);
    }
    version_vector_deinit(&known);
    return err;
}

// A consumer that creates its subscription cannot be warned, so the log is.
static void warn_unchecked(struct change *change)
{
    const struct node_env *env = &change->groups->service->env;
    if (change->wait.is_unchecked) {
        *change->wait.is_unchecked = true;
        return;
    }
    env->log(env->context, LOG_WARNING, "subscriptions",
             "subscription \"%.*s\": " TEXT_START_UNCHECKED, (int)change->name_length,
             change->name);
}

// After a start at the end, a read of this node should have the events that the start skips.
static bool awaits_events(const struct start_wait *wait)
{
    return wait->lacks_events || (wait->is_behind && wait->start.kind == START_END);
}

static void check_again_soon(struct change *change)
{
    struct service *service = change->groups->service;
    struct instant due = instant_add(service->now, duration_ms(START_POLL_MS));
    if (timer_set(&service->timers, &change->wait.timer, due)) {
        change_end(change, ERR_MEMORY, TEXT_NO_MEMORY);
    }
}

// The node learns of its backlog from its peers, so it takes the end anew when they have answered.
static int end_wait_for_peers(struct change *change)
{
    change->wait.awaits_peers = false;
    return change->wait.start.kind == START_END
               ? reported_end_copy(change->groups->service, &change->read.vector)
               : 0;
}

// Runs again and again while a report or an event may still change the outcome.
static void check_start(struct timer *timer)
{
    struct change *change = container_of(timer, struct change, wait.timer);
    struct service *service = change->groups->service;
    bool is_late = instant_reached(change->wait.until, service->now);
    enum start_verdict verdict = START_REACHED;
    struct reason why = {0};
    struct reason reason;
    if (change->wait.awaits_peers && !is_late && !writer_may_write(change->groups)) {
        check_again_soon(change);
    } else if ((change->wait.awaits_peers && end_wait_for_peers(change)) ||
               judge_start(change, &verdict, &why)) {
        change_end(change, ERR_MEMORY, TEXT_NO_MEMORY);
    } else if (change->kind == SUBSCRIPTION_RESET &&
               !groups_has(change->groups, change_name(change))) {
        explain_missing(change_name(change), &reason);
        change_end(change, ERR_NOT_FOUND, reason.text);
    } else if (verdict == START_FOREIGN || (verdict == START_UNREPORTED && is_late)) {
        reason_set(&reason, ERR_INVALID,
                   "nothing was done: the start %s. A position of another cluster would skip "
                   "jobs: use one of this cluster, or a time",
                   why.text);
        change_end(change, ERR_INVALID, reason.text);
    } else if (!is_late && (verdict != START_REACHED || awaits_events(&change->wait))) {
        check_again_soon(change);
    } else {
        if (verdict == START_UNCHECKED) {
            warn_unchecked(change);
        }
        find_start(change, &change->wait.start);
    }
}

// The end is taken now, so that the wait skips no event that is produced meanwhile.
static void take_start(struct change *change, const struct change_order *order)
{
    struct service *service = change->groups->service;
    const struct request_start *start = order->start;
    struct bytes cursor = start->cursor;
    const char *wrong = start_is_wrong(start->kind, start->id);
    int err = 0;
    if (start->kind == START_END) {
        err = reported_end_copy(service, &change->read.vector);
    } else if (start->kind == START_AT_CURSOR) {
        err = version_vector_decode(&cursor, &change->read.vector);
        err = err == 0 && cursor.length > 0 ? ERR_INVALID : err;
        wrong = err == ERR_INVALID ? TEXT_CURSOR_INVALID : NULL;
    }
    if (wrong || err) {
        change_end(change, wrong ? ERR_INVALID : err, wrong ? wrong : err_text(err));
        return;
    }
    change->wait = (struct start_wait){
        .start = {.kind = start->kind, .id = start->id, .time_ms = start->time_ms},
        .timer.expired = check_start,
        .until = service_timeout_at(service, START_WAIT_MS),
        .awaits_peers = atomic_load(&service->node->view.is_comparing),
        .is_trusted = order->is_start_trusted,
        .is_unchecked = order->is_start_unchecked,
    };
    check_start(&change->wait.timer);
}

// --- Asking for a change -----------------------------------------------------------------------

// `definition`: of CREATED and RESET; copied by way of its encoding. NULL: no memory.
static struct change *change_new(struct groups *groups, enum subscription_event_kind kind,
                                 struct bytes name,
                                 const struct subscription_definition *definition)
{
    struct change *change = calloc(1, sizeof *change);
    if (!change) {
        return NULL;
    }
    change->node.high = hash64(name);
    change->node.low = ++groups->changes_serial;
    tree_insert(&groups->changes, &change->node);
    read_init(&change->read, READ_START);
    change->groups = groups;
    change->kind = kind;
    change->name_length = (uint32_t)name.length;
    memcpy(change->name, name.data, name.length);
    if (kind == SUBSCRIPTION_CREATED || kind == SUBSCRIPTION_RESET) {
        int err = subscription_definition_encode(definition, &change->definition_text);
        struct bytes rest = buffer_bytes(&change->definition_text);
        err = err ? err : subscription_definition_decode(&rest, &change->definition);
        if (err) {
            change_free(change);
            return NULL;
        }
    }
    return change;
}

// Whether the request comes to nothing; it is answered then.
static bool is_answered(struct groups *groups, enum subscription_event_kind kind, struct bytes name,
                        groups_done *done, void *context)
{
    bool is_new = kind == SUBSCRIPTION_CREATED;
    struct reason reason;
    if (is_new && groups_has(groups, name)) {
        done(context, 0, TEXT_SUBSCRIPTION_EXISTS);
    } else if (!is_new && !groups_has(groups, name)) {
        explain_missing(name, &reason);
        done(context, ERR_NOT_FOUND, reason.text);
    } else if (!groups_has_room(groups, durable_find(groups, name))) {
        done(context, ERR_LIMIT,
             "the cluster has reached its maximum number of subscriptions: delete one first");
    } else {
        return false;
    }
    return true;
}

// A mistyped id would skip the jobs below its counter. Returns whether the reset was refused.
static bool refuse_unknown_actor(struct groups *groups, const struct change_order *order,
                                 groups_done *done, void *context)
{
    if (order->kind != SUBSCRIPTION_RESET ||
        (order->start->kind != START_AT_ID && order->start->kind != START_AT_AFTER_ID) ||
        service_knows_actor(groups->service, order->start->id.actor)) {
        return false;
    }
    struct reason reason;
    reason_set(&reason, ERR_INVALID,
               "nothing was reset: the start is an id of actor %u, but this node has no events of "
               "that actor. Copy the id of an event, or start at a time or a cursor",
               order->start->id.actor);
    done(context, ERR_INVALID, reason.text);
    return true;
}

// The client has met a member that has the format, so this one will have it soon.
static bool refuse_dots(struct groups *groups, const struct change_order *order, groups_done *done,
                        void *context)
{
    if (order->kind != SUBSCRIPTION_CREATED || node_has_dots(groups->service->node) ||
        subscription_definition_dots(order->definition) == DOTS_SKIPPED) {
        return false;
    }
    done(context, ERR_BUSY,
         "nothing was created: patterns that match leading dots need cluster format 5. Try again "
         "when this node has it, or run weir cluster upgrade");
    return true;
}

void groups_order_change(struct groups *groups, const struct change_order *order, groups_done *done,
                         void *context)
{
    const struct subscription_definition *definition = order->definition;
    struct subscription_definition before;
    struct event_id origin = {0};
    if (is_answered(groups, order->kind, order->name, done, context) ||
        refuse_unknown_actor(groups, order, done, context) ||
        refuse_dots(groups, order, done, context)) {
        return;
    }
    if (order->kind == SUBSCRIPTION_RESET) {
        const struct subscription_fold *fold = durable_find(groups, order->name)->fold;
        subscription_fold_definition(fold, &before);
        origin = subscription_fold_origin(fold);
        definition = &before;
    }
    struct change *change = change_new(groups, order->kind, order->name, definition);
    if (!change) {
        done(context, ERR_MEMORY, TEXT_NO_MEMORY);
        return;
    }
    change->mode = order->mode;
    change->skipped = order->skipped ? order->skipped : &change->own_skipped;
    change->done = done;
    change->context = context;
    change->origin = origin;
    if (order->kind == SUBSCRIPTION_TUNED) {
        change->tuning = *order->tuning;
        change_write(change);
    } else if (order->kind == SUBSCRIPTION_DELETED) {
        count_and_write(change);
    } else if (order->start->kind == START_AT_NUMBER) {
        find_number(change, order->start->number);
    } else {
        take_start(change, order);
    }
}

void groups_change(struct groups *groups, enum subscription_event_kind kind, struct bytes name,
                   const struct subscription_definition *definition,
                   const struct request_start *start, groups_done *done, void *context)
{
    struct filter_entry patterns[PATTERNS_MAX];
    bool may_lose_jobs =
        kind == SUBSCRIPTION_CREATED && groups_find_policies(groups, name, NULL, patterns) > 0;
    const struct change_order order = {.kind = kind,
                                       .name = name,
                                       .definition = definition,
                                       .start = start,
                                       .mode = may_lose_jobs ? CHANGE_HARMLESS : CHANGE_PLAIN};
    groups_order_change(groups, &order, done, context);
}

static int encode_checkpoint(const struct durable *durable, struct bytes tail, struct buffer *out)
{
    struct position position = {0};
    struct buffer encoded = {0};
    struct buffer data = {0};
    int err = subscription_fold_position(durable->fold, &position);
    (void)position_cut(&position, durable->groups->branch); // see cut_at_branch
    err = err ? err : position_encode(&position, &encoded);
    const struct subscription_event event = {
        .kind = SUBSCRIPTION_CHECKPOINT,
        .generation = subscription_fold_generation(durable->fold),
        .position = buffer_bytes(&encoded),
        .tail = tail,
    };
    err = err ? err : subscription_event_encode(&event, &data);
    if (err == 0) {
        err = writer_event(out, SUBSCRIPTIONS_NAMESPACE, durable_name(durable), buffer_bytes(&data),
                           bytes_of(NULL, 0));
    }
    buffer_deinit(&data);
    buffer_deinit(&encoded);
    position_deinit(&position);
    return err;
}

void durable_write_tail(struct durable *durable, struct bytes tail, groups_done *done,
                        void *context)
{
    assert(!durable->hosting);
    struct change *change =
        change_new(durable->groups, SUBSCRIPTION_CHECKPOINT, durable_name(durable), NULL);
    if (!change) {
        done(context, ERR_MEMORY, TEXT_NO_MEMORY);
        return;
    }
    change->done = done;
    change->context = context;
    int err = encode_checkpoint(durable, tail, &change->event);
    if (err) {
        change_end(change, err, err_text(err));
    } else {
        change_write(change);
    }
}

void changes_close(struct groups *groups)
{
    for (struct tree_node *node = groups->changes.first; node;) {
        struct change *change = container_of(node, struct change, node);
        node = node->next;
        change_end(change, ERR_CLOSED, "this node is stopping");
    }
}
