// Answers FOLLOWER and REPORT. A FOLLOWER counts the lag in the log, and then the parked events.
// Consoles ask about every follower every few seconds, so both counts are bounded, and an expensive
// one is used again for a while. The subscription may be deleted during a count, so each step looks
// it up by its name.

#include <stdlib.h>

#include "proto/model/subscriptions/follower_names.h"
#include "server/durable/attachments_state.h"

enum {
    NAMES_PAGE_MAX = 1000,
    COUNT_STEPS_MAX = 1024, // see LAG_STEP_BYTES
    CHEAP_STEPS_MAX = 16,
    PAUSE_FACTOR = 50, // an expensive count is valid for this multiple of its duration
};

struct follower_inquiry {
    struct call *call;
    struct event_id generation;
    struct instant begun; // the running count
    struct lag_bounds bounds;
    struct follower_count lag;
};

static void refuse_unknown(struct call *call)
{
    const struct bytes name = call->request.subscriptions.name;
    struct reason reason;
    reason_set(&reason, 0, "there is no follower %.*s", (int)name.length, (const char *)name.data);
    call_set_error(call, WIRE_NOT_FOUND, reason.text);
}

// Returns NULL if it has made the reply an error.
static struct durable *find_follower(struct call *call)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    struct groups *groups = call->attachments->groups;
    struct reason reason;
    if (groups->is_over) {
        call_set_error(call, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return NULL;
    }
    enum wire_error wrong =
        check_request(call->attachments, request->name, request->rights, NULL, &reason);
    if (wrong) {
        call_set_error(call, wrong, reason.text);
        return NULL;
    }
    struct durable *durable = durable_find(groups, request->name);
    if (!durable || durable->follower.kind == FOLLOWER_NONE) {
        refuse_unknown(call);
        return NULL;
    }
    return durable;
}

static void put_row(struct call *call, const struct durable *durable, uint64_t ready_ms,
                    struct follower_row *row)
{
    bool is_stand_in =
        call->token == 0 && attachments_coordinator(call->attachments, durable_name(durable));
    uint8_t room[FOLLOWER_REASON_BYTES_MAX];
    follower_describe(durable, is_stand_in, ready_ms, row, room);
    if (follower_row_encode(row, &call->rows)) {
        call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
    }
}

static void queue_answer(struct call *call)
{
    list_append(&call->attachments->shown, &call->letter.link);
    service_wake(call->attachments->service);
}

// --- FOLLOWER ----------------------------------------------------------------------------------

// A token sees an incoming link if it may consume the link's position, as the link's own token may.
static enum wire_error check_link(const struct call *call, const struct incoming_link *link,
                                  struct reason *reason)
{
    struct subscription_definition definition = {.entries_count = 1};
    char room[INCOMING_NAMESPACE_SIZE];
    definition.entries[0] =
        (struct filter_entry){.text = incoming_link_namespace(link, room), .is_exact = true};
    return check_rights(call->attachments, incoming_link_name(link),
                        call->request.subscriptions.rights, &definition, reason);
}

// The places in the two sorted tables of names.
struct name_merge {
    uint32_t durable;
    size_t link;
};

// Takes the lowest name of both tables. It is empty if the call must not list it.
static struct bytes next_name(const struct call *call, struct name_merge *merge)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    struct groups *groups = call->attachments->groups;
    const struct incoming_link *link = incoming_links_at(&groups->incoming, merge->link);
    const struct durable *durable =
        merge->durable < groups->durables_count ? groups->durables[merge->durable] : NULL;
    struct reason ignored;
    assert(link || durable);
    if (durable && (!link || bytes_compare(durable_name(durable), incoming_link_name(link)) <= 0)) {
        const struct bytes name = durable_name(durable);
        merge->durable++;
        bool is_listed = durable->follower.kind != FOLLOWER_NONE &&
                         bytes_compare(name, request->after_name) > 0 &&
                         !check_request(call->attachments, name, request->rights, NULL, &ignored);
        return is_listed ? name : (struct bytes){0};
    }
    const struct bytes name = incoming_link_name(link);
    merge->link++;
    bool is_listed = bytes_compare(name, request->after_name) > 0 &&
                     incoming_links_own_name(groups, name) && !check_link(call, link, &ignored);
    return is_listed ? name : (struct bytes){0};
}

static void list_names(struct call *call)
{
    const struct groups *groups = call->attachments->groups;
    struct name_merge merge = {0};
    uint32_t names_count = 0;
    while (merge.durable < groups->durables_count ||
           incoming_links_at(&groups->incoming, merge.link)) {
        const struct bytes name = next_name(call, &merge);
        if (name.length == 0) {
            continue;
        }
        if (names_count++ == NAMES_PAGE_MAX) {
            call->reply.subscriptions.more = true;
            return;
        }
        if (buffer_append(&call->rows, name) || buffer_append(&call->rows, bytes_of("", 1))) {
            call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
            return;
        }
    }
}

static void show_link(struct call *call)
{
    const struct groups *groups = call->attachments->groups;
    const struct bytes name = call->request.subscriptions.name;
    const struct incoming_link *link = incoming_links_find(&groups->incoming, name);
    struct reason reason;
    if (!link) {
        refuse_unknown(call);
        return;
    }
    enum wire_error wrong = check_link(call, link, &reason);
    const struct follower_row row = incoming_link_describe(groups, link);
    if (wrong) {
        call_set_error(call, wrong, reason.text);
    } else if (follower_row_encode(&row, &call->rows)) {
        call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
    }
}

// The call may have an error already.
static void answer_with_links(struct call *call)
{
    if (!call_error(call) && request_lists_followers(&call->request)) {
        list_names(call);
    } else if (!call_error(call)) {
        show_link(call);
    }
    queue_answer(call);
}

static void inquiry_end(struct follower_inquiry *inquiry)
{
    queue_answer(inquiry->call);
    free(inquiry);
}

static uint64_t known_events(const struct follower_count *count)
{
    return count->is_exact || count->events > 0 ? count->events : FOLLOWER_UNKNOWN;
}

// The count has not seen the events that the group had read already.
static uint64_t lag_ms_of(const struct durable *durable, const struct follower_count *lag)
{
    if (lag->events == 0) {
        return known_events(lag);
    }
    uint64_t now_ms = service_wall_ms(durable->groups->service);
    uint64_t read_ms = durable->hosting ? group_oldest_ms(durable->hosting->group) : 0;
    uint64_t oldest_ms = read_ms > 0 && read_ms < lag->oldest_ms ? read_ms : lag->oldest_ms;
    return oldest_ms < now_ms ? now_ms - oldest_ms : 0;
}

static void inquiry_answer(struct follower_inquiry *inquiry, const struct durable *durable,
                           const struct follower_count *parked)
{
    struct follower_row row = {
        .lag_events = known_events(&inquiry->lag),
        .lag_ms = lag_ms_of(durable, &inquiry->lag),
        .is_lag_partial = !inquiry->lag.is_exact && inquiry->lag.events > 0,
        .parked = known_events(parked),
        .is_parked_partial = !parked->is_exact && parked->events > 0,
    };
    put_row(inquiry->call, durable, inquiry->lag.ready_ms, &row);
    inquiry_end(inquiry);
}

// Returns false if the last count is still valid.
static bool begin_count(struct follower_inquiry *inquiry, const struct follower_count *last)
{
    inquiry->begun = inquiry->call->attachments->service->now;
    inquiry->bounds = (struct lag_bounds){.steps_max = COUNT_STEPS_MAX, .oldest_ms = UINT64_MAX};
    return instant_reached(last->valid_until, inquiry->begun);
}

static struct follower_count end_count(const struct follower_inquiry *inquiry, int err,
                                       uint64_t events)
{
    const struct attachments *attachments = inquiry->call->attachments;
    struct follower_count count = {
        .events = events,
        .oldest_ms = inquiry->bounds.oldest_ms,
        .ready_ms = inquiry->bounds.ready_ms,
        .is_exact = err == 0 && !atomic_load(&attachments->node->view.may_lack_events),
    };
    if (inquiry->bounds.steps > CHEAP_STEPS_MAX) {
        struct instant now = attachments->service->now;
        struct duration pause = {(now.ns - inquiry->begun.ns) * PAUSE_FACTOR};
        struct duration longest = duration_ms(followers_interval_ms(attachments->groups));
        count.valid_until = instant_add(now, pause.ns < longest.ns ? pause : longest);
    }
    return count;
}

static void parked_counted(void *context, int err, uint64_t events)
{
    struct follower_inquiry *inquiry = context;
    struct durable *durable = find_follower(inquiry->call);
    if (!durable) {
        inquiry_end(inquiry);
        return;
    }
    durable->follower.parked = end_count(inquiry, err, events);
    inquiry_answer(inquiry, durable, &durable->follower.parked);
}

static void count_parked(struct follower_inquiry *inquiry, struct durable *durable)
{
    struct subscription_definition definition;
    struct position replayed = {0};
    if (!begin_count(inquiry, &durable->follower.parked)) {
        inquiry_answer(inquiry, durable, &durable->follower.parked);
    } else if (groups_look_at_parked(durable->groups, durable_name(durable), &definition,
                                     &replayed)) {
        parked_counted(inquiry, ERR_MEMORY, 0);
    } else {
        durable_count_parked(durable, &replayed, &inquiry->bounds, parked_counted, inquiry);
    }
    position_deinit(&replayed);
}

static void lag_counted(void *context, int err, uint64_t events)
{
    struct follower_inquiry *inquiry = context;
    struct durable *durable = find_follower(inquiry->call);
    if (!durable) {
        inquiry_end(inquiry);
        return;
    }
    inquiry->lag = end_count(inquiry, err, events);
    if (event_id_compare(inquiry->generation, subscription_fold_generation(durable->fold)) == 0) {
        durable->follower.lag = inquiry->lag;
    }
    count_parked(inquiry, durable);
}

static void inquiry_begin(struct call *call, struct durable *durable)
{
    struct follower_inquiry *inquiry = calloc(1, sizeof *inquiry);
    if (!inquiry) {
        call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
        queue_answer(call);
        return;
    }
    inquiry->call = call;
    inquiry->generation = subscription_fold_generation(durable->fold);
    inquiry->lag = durable->follower.lag;
    if (begin_count(inquiry, &inquiry->lag)) {
        durable_count_lag(durable, &inquiry->bounds, lag_counted, inquiry);
    } else {
        count_parked(inquiry, durable);
    }
}

// --- REPORT ------------------------------------------------------------------------------------

// ERR_MEMORY.
static int take_end_of_run(struct durable *durable, uint32_t behind_ms)
{
    if (!worker_hear_end(durable, behind_ms)) {
        return 0;
    }
    if (!durable->hosting && host_open(durable)) {
        return ERR_MEMORY;
    }
    group_repeat_checkpoint(durable->hosting->group, durable->groups->service->now);
    host_mark(durable->hosting);
    return 0;
}

static void take_report(struct call *call, struct durable *durable)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    struct follower_row row = {
        .lag_events = FOLLOWER_UNKNOWN, .lag_ms = FOLLOWER_UNKNOWN, .parked = FOLLOWER_UNKNOWN};
    bool is_worker = durable->follower.kind == FOLLOWER_WORKER;
    if (rights_are_for_url(request->rights)) {
        call_set_error(call, WIRE_DENIED,
                       "others may see a token for URLs, so it may not report: use a token that "
                       "was made without --url");
    } else if (is_worker && (!request->has_ended || request->reason.length > 0)) {
        call_set_error(call, WIRE_INVALID_ARGUMENT,
                       "this subscription is not a bookmark: a worker is heard when it consumes, "
                       "and reports only the end of a scheduled run, without a reason");
    } else if (is_worker ? take_end_of_run(durable, request->definition.ack_wait_ms)
                         : follower_hear_report(durable, request)) {
        call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        put_row(call, durable, UINT64_MAX, &row);
        if (!is_worker) {
            follower_save(durable);
        }
    }
}

bool is_about_incoming_link(struct groups *groups, const struct request *request)
{
    return request->kind == REQUEST_SUBSCRIPTIONS &&
           request->subscriptions.which == SUBSCRIPTIONS_FOLLOWER &&
           incoming_links_own_name(groups, request->subscriptions.name);
}

bool follower_call_begin(struct call *call)
{
    assert(call->attachments && request_is_about_follower(&call->request));
    struct groups *groups = call->attachments->groups;
    if (request_lists_followers(&call->request) || is_about_incoming_link(groups, &call->request)) {
        incoming_links_await(groups, call, answer_with_links);
        return false;
    }
    struct durable *durable = find_follower(call);
    if (durable && call->request.subscriptions.which == SUBSCRIPTIONS_FOLLOWER) {
        inquiry_begin(call, durable);
        return false;
    }
    if (durable) {
        take_report(call, durable);
    }
    return true;
}
