// A holder is a recipient that keeps its deliveries until its TAKE is answered. After that it keeps
// no events, only its place in the group: a repeated TAKE reads them from the log again.

#include "server/durable/holders.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/requests/request_type.h"

enum {
    NAMED_HASH_KEY = 1,      // so that a named holder and another holder can have the same name
    CHECKED_AT_ONCE_MAX = 2, // leased events; reading so few costs less than a search for removals
};

// --- Life --------------------------------------------------------------------------------------

static struct holder *holder_of(struct tree_node *by_number)
{
    return container_of(by_number, struct holder, by_number);
}

struct holder *holder_find(struct hosting *hosting, uint64_t number)
{
    struct tree_node *node = tree_at_or_below(&hosting->holders, 0, number);
    return node && node->low == number ? holder_of(node) : NULL;
}

void holder_wake(struct holder *holder)
{
    if (list_is_empty(&holder->awake_link)) {
        list_append(&holder->hosting->awake_holders, &holder->awake_link);
    }
    if (holder->job) {
        lease_job_wake(holder->job);
    }
}

uint32_t holder_in_flight(const struct holder *holder)
{
    return group_in_flight(holder->hosting->group, holder->recipient.id);
}

void holder_drop_deliveries(struct holder *holder)
{
    LIST_FOR_EACH(&holder->deliveries, link)
    {
        list_remove(link);
        letter_free(container_of(link, struct letter, link));
    }
}

static void holder_free(struct holder *holder)
{
    if (holder->job) {
        lease_job_wake(holder->job);
        holder->job->holder = NULL;
    }
    list_remove(&holder->awake_link);
    list_remove(&holder->named_link);
    holder_drop_deliveries(holder);
    tree_remove(&holder->hosting->holders, &holder->by_number);
    holder->groups->holders_count--;
    holder->hosting->holders_count--;
    holder->hosting->passive_count -= holder->recipient.is_passive;
    holder->hosting->named_count -= holder->state == HOLDER_NAMED;
    free(holder);
}

static void keep_delivery(struct recipient *recipient, struct letter *letter)
{
    struct holder *holder = container_of(recipient, struct holder, recipient);
    if (letter->kind == LETTER_ASSIGNED && holder->state != HOLDER_WORKING) {
        list_append(&holder->deliveries, &letter->link);
    } else {
        letter_free(letter);
    }
}

// A group that ends finishes its jobs first, so a holder with a job ends only for lack of memory.
static void end_holder(struct recipient *recipient, uint32_t reason, enum wire_error error,
                       const char *text)
{
    struct holder *holder = container_of(recipient, struct holder, recipient);
    if (holder->job) {
        lease_job_finish(holder->job, holder->groups, WIRE_BUSY, TEXT_NO_MEMORY);
    }
    holder_free(holder);
}

static const struct recipient_ops HOLDER_OPS = {.say = keep_delivery, .ended = end_holder};

// Each TAKE of a named holder comes here, and snprintf would be a large part of its attachment.
static void set_client(struct holder *holder, struct bytes client)
{
    static const char PREFIX[] = "lease of ";
    if (client.length == 0) {
        memcpy(holder->client, "lease", sizeof "lease");
        return;
    }
    size_t room = sizeof holder->client - sizeof PREFIX;
    size_t length = client.length < room ? client.length : room;
    memcpy(holder->client, PREFIX, sizeof PREFIX - 1);
    memcpy(holder->client + sizeof PREFIX - 1, client.data, length);
    holder->client[sizeof PREFIX - 1 + length] = '\0';
}

// The holder is passive if `events_max` is 0. Without a job it is restored from a tail.
static int attach_holder(struct hosting *hosting, const struct lease_job *job, uint64_t number,
                         uint32_t events_max, struct holder **holder_out, struct reason *reason)
{
    assert(!holder_find(hosting, number));
    if (hosting->groups->holders_count >= HOLDERS_MAX) {
        return reason_set(reason, ERR_BUSY,
                          "the coordinator has %d workers with unfinished events: finish some of "
                          "them, or try again later",
                          HOLDERS_MAX);
    }
    struct holder *holder = calloc(1, sizeof *holder);
    if (!holder) {
        return reason_set(reason, ERR_MEMORY, TEXT_NO_MEMORY);
    }
    bool is_take = job && job->call->request.kind == REQUEST_TAKE;
    set_client(holder, is_take ? job->call->request.take.client : bytes_of(NULL, 0));
    holder->recipient = (struct recipient){
        .ops = &HOLDER_OPS,
        .client = bytes_of_text(holder->client),
        .in_flight_max = events_max > 0 ? events_max : 1,
        .per_key_max = is_take ? lease_job_per_key_max(job) : 0,
        .actor = job ? job->actor : node_actor(hosting->groups->service->node),
        .leaves_early = true,
        .is_holder = true,
        .is_passive = events_max == 0,
        .is_restored = !job,
    };
    int err =
        groups_attach(hosting->groups, durable_name(hosting->durable), &holder->recipient, reason);
    if (err) {
        free(holder);
        return err;
    }
    holder->groups = hosting->groups;
    holder->hosting = hosting;
    holder->by_number.low = number;
    list_init(&holder->deliveries);
    list_init(&holder->awake_link);
    list_init(&holder->named_link);
    holder_wake(holder);
    tree_insert(&hosting->holders, &holder->by_number);
    hosting->groups->holders_count++;
    hosting->holders_count++;
    hosting->passive_count += holder->recipient.is_passive;
    *holder_out = holder;
    return 0;
}

int holder_new(const struct lease_job *job, uint64_t number, uint32_t events_max,
               struct holder **holder_out, struct reason *reason)
{
    return attach_holder(job->hosting, job, number, events_max, holder_out, reason);
}

struct holder *holder_restore(struct hosting *hosting, uint64_t number)
{
    struct holder *holder = holder_find(hosting, number);
    if (!holder && attach_holder(hosting, NULL, number, 1, &holder, NULL) == 0) {
        group_stop_delivering(hosting->group, holder->recipient.id);
        holder->state = HOLDER_WORKING;
    }
    if (!holder || holder->state != HOLDER_WORKING || holder->recipient.is_passive) {
        return NULL;
    }
    holder->recipient.is_restored = hosting->has_leased = true;
    return holder;
}

void holder_release(struct holder *holder)
{
    groups_detach(&holder->recipient, GROUP_MOVED);
    holder_free(holder);
}

void holder_give_back(struct holder *holder)
{
    groups_give_back_last(&holder->recipient, UINT32_MAX);
    holder_release(holder);
}

uint64_t holder_unused_number(struct hosting *hosting)
{
    uint64_t number = hosting->groups->consumer_last;
    while (holder_find(hosting, number)) {
        number++;
    }
    return number;
}

// --- Named holders -----------------------------------------------------------------------------

struct holder *holder_find_named(struct hosting *hosting, struct bytes name)
{
    struct holder *holder = holder_find(hosting, hash64_keyed(name, NAMED_HASH_KEY));
    return holder && holder->state == HOLDER_NAMED ? holder : NULL;
}

// A name may have any bytes, but `subscriptions show` prints the client.
static void set_name(struct holder *holder, struct bytes name)
{
    static const char PREFIX[] = "consumer ";
    static_assert(sizeof PREFIX + sizeof holder->name <= sizeof holder->client, "the name fits");
    assert(name.length <= sizeof holder->name);
    memcpy(holder->client, PREFIX, sizeof PREFIX);
    char *shown = holder->client + sizeof PREFIX - 1;
    for (size_t i = 0; i < name.length; i++) {
        holder->name[i] = name.data[i];
        *shown++ = (char)(name.data[i] >= ' ' && name.data[i] <= '~' ? name.data[i] : '?');
    }
    *shown = '\0';
    holder->name_length = (uint8_t)name.length;
    holder->recipient.client = bytes_of_text(holder->client);
}

static void note_request(struct holder *holder)
{
    holder->seen_at = holder->groups->service->now;
    list_remove(&holder->named_link);
    list_append(&holder->hosting->named, &holder->named_link);
}

int holder_get_named(const struct lease_job *job, struct bytes name, struct holder **holder_out,
                     struct reason *reason)
{
    struct hosting *hosting = job->hosting;
    uint64_t number = hash64_keyed(name, NAMED_HASH_KEY);
    struct holder *holder = holder_find(hosting, number);
    if (holder && holder->state != HOLDER_NAMED) {
        return reason_set(reason, ERR_BUSY, TEXT_HOLDER_IN_USE);
    }
    if (!holder) {
        int err = holder_new(job, number, 0, &holder, reason);
        if (err) {
            return err;
        }
        holder->state = HOLDER_NAMED;
        hosting->named_count++;
        set_name(holder, name);
    }
    note_request(holder);
    *holder_out = holder;
    return 0;
}

struct holder *holder_restore_named(struct hosting *hosting, struct bytes name)
{
    uint64_t number = hash64_keyed(name, NAMED_HASH_KEY);
    struct holder *holder = holder_find(hosting, number);
    if (holder) {
        return holder->state == HOLDER_NAMED ? holder : NULL;
    }
    if (!hosting->definition.is_numbered || hosting->definition.key != GROUP_KEY_NONE ||
        hosting->named_count >= NAMED_HOLDERS_MAX ||
        attach_holder(hosting, NULL, number, 0, &holder, NULL)) {
        return NULL;
    }
    holder->state = HOLDER_NAMED;
    note_request(holder);
    hosting->named_count++;
    hosting->has_leased = true;
    set_name(holder, name);
    return holder;
}

// Returns the first named holder of the list that has no events, or NULL.
static struct holder *first_idle(struct list_node *named)
{
    LIST_FOR_EACH(named, link)
    {
        struct holder *holder = container_of(link, struct holder, named_link);
        if (holder_in_flight(holder) == 0) {
            return holder;
        }
    }
    return NULL;
}

int holder_admit_named(const struct lease_job *job, struct bytes name, struct holder **holder_out,
                       struct reason *reason)
{
    struct hosting *hosting = job->hosting;
    while (hosting->named_count >= NAMED_HOLDERS_MAX && !holder_find_named(hosting, name)) {
        struct holder *idle = first_idle(&hosting->overdue);
        idle = idle ? idle : first_idle(&hosting->named);
        if (!idle) {
            return reason_set(reason, ERR_BUSY,
                              "the group has %d consumers with pending events: use one of their "
                              "names to claim or acknowledge these events",
                              NAMED_HOLDERS_MAX);
        }
        holder_release(idle);
    }
    return holder_get_named(job, name, holder_out, reason);
}

// --- Events ------------------------------------------------------------------------------------

// Returns the runs that the holder has in flight, to be freed, or NULL without memory.
static struct group_action *list_runs(const struct holder *holder, uint32_t *count_out)
{
    uint32_t most = holder_in_flight(holder);
    struct group_action *runs = calloc(most + 1, sizeof *runs);
    if (runs) {
        *count_out = group_list_in_flight(holder->hosting->group, holder->recipient.id, runs, most);
    }
    return runs;
}

int holder_resend(struct holder *holder, uint32_t events_max)
{
    uint32_t count;
    struct group_action *runs = list_runs(holder, &count);
    if (!runs) {
        return ERR_MEMORY;
    }
    holder->state = HOLDER_COLLECTING;
    holder->recipient.was_repeated = true;
    holder->recipient.has_missed = false;
    uint64_t bytes = 0;
    // EXTEND, or the answers of two coordinators, can give a holder more than one TAKE would.
    for (uint32_t i = 0, left = events_max; i < count && left > 0; i++) {
        struct group_run *run = &runs[i].run;
        run->count = run->count < left ? run->count : left;
        left -= run->count;
        bytes += run->bytes;
        if (i > 0 && bytes > TAKEN_BYTES_MAX) {
            break;
        }
        deliver_from_log(holder->hosting, &holder->recipient, &runs[i]);
    }
    free(runs);
    return 0;
}

int holder_new_reading(const struct lease_job *job, struct holder **holder_out,
                       struct reason *reason)
{
    struct holder *holder = NULL;
    int err = holder_new(job, holder_unused_number(job->hosting), 0, &holder, reason);
    if (err) {
        return err;
    }
    assert(holder);
    holder->state = HOLDER_COLLECTING;
    holder->recipient.was_repeated = true;
    for (size_t at = 0; at < job->runs.length; at += sizeof(struct group_run)) {
        struct group_action action = {.kind = GROUP_DELIVER, .consumer = holder->recipient.id};
        memcpy(&action.run, job->runs.data + at, sizeof action.run);
        deliver_from_log(job->hosting, &holder->recipient, &action);
    }
    *holder_out = holder;
    return 0;
}

static struct bytes slices_of(const struct letter *delivery)
{
    assert(delivery->block->kind == BLOCK_SLICES);
    return bytes_of(delivery->block->data + delivery->offset, delivery->length);
}

static void give_back_delivery(struct holder *holder, const struct letter *delivery)
{
    struct bytes rest = slices_of(delivery);
    while (rest.length > 0) {
        struct block_run run;
        block_run_next(BLOCK_SLICES, &rest, &run);
        const struct done_range range = {run.actor, run.first, run.first + run.count - 1};
        groups_give_back(&holder->recipient, &range);
    }
}

// A very large event after other events might not fit into a frame, so it waits for the next TAKE.
// Returns the length of the deliveries that remain.
static size_t trim_deliveries(struct holder *holder)
{
    size_t kept = 0;
    size_t total = 0;
    LIST_FOR_EACH(&holder->deliveries, link)
    {
        struct letter *delivery = container_of(link, struct letter, link);
        total += delivery->length;
        if (kept == 0 || total <= TAKEN_BYTES_MAX) {
            kept = total;
            continue;
        }
        if (!holder->recipient.was_repeated) {
            give_back_delivery(holder, delivery);
        }
        list_remove(link);
        letter_free(delivery);
    }
    return kept;
}

static int append_attempts(struct buffer *attempts, const struct letter *delivery)
{
    uint8_t attempt[4];
    struct bytes rest = slices_of(delivery);
    store_be32(attempt, delivery->attempt);
    while (rest.length > 0) {
        struct block_run run;
        block_run_next(BLOCK_SLICES, &rest, &run);
        if (buffer_append(attempts, bytes_of(attempt, sizeof attempt))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int holder_fill_answer(struct holder *holder, struct call *call)
{
    assert(!list_is_empty(&holder->deliveries) && !call->letter.block);
    struct block *block = block_new(BLOCK_SLICES, trim_deliveries(holder));
    if (!block) {
        return ERR_MEMORY;
    }
    buffer_clear(&call->rows);
    LIST_FOR_EACH(&holder->deliveries, link)
    {
        const struct letter *delivery = container_of(link, struct letter, link);
        int err = deliver_check_rights(holder->hosting, request_rights_of(&call->request),
                                       BLOCK_SLICES, slices_of(delivery));
        if (err == 0 && call->request.kind == REQUEST_TAKE) {
            err = append_attempts(&call->rows, delivery);
        }
        if (err) {
            block_unref(block);
            return err;
        }
        memcpy(block->data + block->length, slices_of(delivery).data, delivery->length);
        block->length += delivery->length;
        block->events += (uint32_t)delivery->count;
    }
    call->letter.block = block;
    call->letter.length = block->length;
    call->letter.count = block->events;
    return 0;
}

// --- Removed events ----------------------------------------------------------------------------

// Without memory a lease lasts until its ack wait ends.
static void check_leases(struct holder *holder)
{
    struct hosting *hosting = holder->hosting;
    uint32_t count = 0;
    struct group_action *runs = list_runs(holder, &count);
    for (uint32_t i = 0; runs && i < count; i++) {
        const struct group_run *run = &runs[i].run;
        const struct done_range range = {run->actor, run->first, run->first + run->count - 1};
        if (host_may_be_gone(hosting, range, hosting->leases_serial)) {
            deliver_check(hosting, run);
        }
    }
    free(runs);
}

bool holder_awaits_checks(const struct holder *holder)
{
    const struct hosting *hosting = holder->hosting;
    if (hosting->leases_checked >= holder->gone_serial) {
        return false;
    }
    uint32_t count = 0;
    struct group_action *runs = list_runs(holder, &count);
    bool may_be_gone = !runs;
    for (uint32_t i = 0; !may_be_gone && i < count; i++) {
        const struct group_run *run = &runs[i].run;
        const struct done_range range = {run->actor, run->first, run->first + run->count - 1};
        may_be_gone = host_may_be_gone(hosting, range, hosting->leases_checked);
    }
    free(runs);
    return may_be_gone;
}

void holders_watch_gone(struct hosting *hosting)
{
    uint64_t serial = store_port_gone_serial(hosting->groups->service->port);
    if (hosting->checks_count > 0 || hosting->is_searching_removals) {
        return;
    }
    if (hosting->leases_checked < hosting->leases_serial) {
        hosting->leases_checked = hosting->leases_serial;
    }
    if (hosting->leases_serial == serial) {
        return;
    }
    // A group may have thousands of leased runs. All are read only if the removals are no longer in
    // memory, and one of them takes an open event.
    if (host_visit_removed(hosting, hosting->leases_serial, recheck_leases_in)) {
        if (!hosting->are_leases_doubted && group_open_retries(hosting->group) == 0 &&
            group_counts(hosting->group).in_flight > CHECKED_AT_ONCE_MAX &&
            host_search_removals(hosting)) {
            return;
        }
        for (struct tree_node *node = hosting->holders.first; node; node = node->next) {
            check_leases(holder_of(node));
        }
    }
    hosting->leases_serial = serial;
    hosting->are_leases_doubted = false;
    if (hosting->checks_count == 0) {
        hosting->leases_checked = serial;
    }
}
