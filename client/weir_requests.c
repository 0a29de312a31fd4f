// What a program asks the nodes.

#include "client/size.h"
#include "client/weir_state.h"
#include "proto/base/limits.h"

int weir_ask(struct weir *weir, int err, struct asked *asked, uint64_t *ticket_out,
             struct reason *reason)
{
    uint64_t ticket;
    if (err != 0) {
        asked_free(asked);
    } else {
        asked->set_dots = weir->dots;
        err = requests_add(&weir->requests, asked, &ticket, reason);
    }
    if (err == 0 && ticket_out) {
        *ticket_out = ticket;
    }
    return weir_refused(weir, err, reason);
}

bool weir_is_event_id(struct weir_id id)
{
    return id.actor != 0 && id.counter != 0 && id.counter <= COUNTER_MAX;
}

static int ask_plain(struct weir *weir, enum request_kind kind,
                     const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(kind, options, &asked, &reason);
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_ping(struct weir *weir, const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask_plain(weir, REQUEST_PING, options, ticket_out);
}

int weir_status(struct weir *weir, const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask_plain(weir, REQUEST_STATUS, options, ticket_out);
}

int weir_barrier(struct weir *weir, const struct weir_request_options *options,
                 uint64_t *ticket_out)
{
    return ask_plain(weir, REQUEST_BARRIER, options, ticket_out);
}

static int keep_version(struct asked *asked, const char *name, const char *producer,
                        struct reason *reason)
{
    struct request_version *version = &asked->request.version;
    int err = standing_check_entry(bytes_of_text(name), true, reason);
    if (err != 0) {
        return err;
    }
    err = asked_keep(asked, bytes_of_text(name), &version->name);
    if (err != 0 || !producer) {
        return err;
    }
    struct produce_conditions named = {.producer_kind = PRODUCER_NAMED,
                                       .producer = bytes_of_text(producer)};
    err = produce_conditions_check(&named, reason);
    return err != 0 ? err : asked_keep(asked, named.producer, &version->producer);
}

int weir_namespace_version(struct weir *weir, const char *name, const char *producer,
                           const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_VERSION, options, &asked, &reason);
    if (err == 0) {
        err = keep_version(asked, name, producer, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_get(struct weir *weir, struct weir_id id, const struct weir_request_options *options,
             uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = weir_is_event_id(id) ? asked_new(REQUEST_GET, options, &asked, &reason)
                                   : reason_set(&reason, ERR_INVALID, "the id is not valid");
    if (err == 0) {
        asked->request.get.event = (struct event_id){.counter = id.counter, .actor = id.actor};
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

static int check_events_max(uint32_t events_max, struct reason *reason)
{
    if (events_max == 0 || events_max > LAST_EVENTS_MAX) {
        return reason_set(reason, ERR_LIMIT, "the last %u events requested; it must be 1 to %d",
                          events_max, LAST_EVENTS_MAX);
    }
    return 0;
}

int weir_last(struct weir *weir, uint32_t events_max, const struct weir_request_options *options,
              uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = check_events_max(events_max, &reason);
    if (err == 0) {
        err = asked_new(REQUEST_LAST, options, &asked, &reason);
    }
    if (err == 0) {
        asked->request.last.events_max = events_max;
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_page(struct weir *weir, const char *name, uint64_t last, uint32_t events_max,
              const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    struct bytes text = bytes_of_text(name ? name : "");
    if (weir->err != 0) {
        return weir->err;
    }
    int err = check_events_max(events_max, &reason);
    if (err == 0) {
        err = standing_check_entry(text, true, &reason);
    }
    if (err == 0) {
        err = asked_new(REQUEST_PAGE, options, &asked, &reason);
    }
    if (err == 0) {
        asked->request.page.last = last;
        asked->request.page.events_max = events_max;
        err = asked_keep(asked, text, &asked->request.page.name);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_neighbor(struct weir *weir, enum weir_neighbor which, struct weir_id id,
                  const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    int err = 0;
    if (weir->err != 0) {
        return weir->err;
    }
    if (which > WEIR_NEIGHBOR_PREVIOUS) {
        err = reason_set(&reason, ERR_UNSUPPORTED, "libweir %s does not know this neighbour",
                         WEIR_VERSION);
    } else if (which != WEIR_NEIGHBOR_FIRST && !weir_is_event_id(id)) {
        err = reason_set(&reason, ERR_INVALID, "the id is not valid");
    }
    err = err ? err : asked_new(REQUEST_NEIGHBOR, options, &asked, &reason);
    if (err == 0) {
        asked->request.neighbor.which = (enum neighbor_kind)which;
        asked->request.neighbor.event = (struct event_id){.counter = id.counter, .actor = id.actor};
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_namespaces(struct weir *weir, const char *pattern, struct weir_bytes after_name,
                    uint32_t rows_max, const struct weir_request_options *options,
                    uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    struct bytes text = bytes_of_text(pattern ? pattern : "");
    if (weir->err != 0) {
        return weir->err;
    }
    int err = pattern ? standing_check_entry(text, false, &reason) : 0;
    err = err ? err : asked_new(REQUEST_NAMESPACES, options, &asked, &reason);
    if (err == 0) {
        struct request_namespaces *namespaces = &asked->request.namespaces;
        namespaces->page_max = rows_max < NAMESPACES_PAGE_MAX ? rows_max : 0;
        err = asked_keep(asked, text, &namespaces->pattern);
        err = err ? err
                  : asked_keep(asked, bytes_of(after_name.data, after_name.length),
                               &namespaces->after_name);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_strand(struct weir *weir, uint16_t actor, uint64_t after,
                const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = actor > 0 && after <= COUNTER_MAX
                  ? asked_new(REQUEST_STRAND, options, &asked, &reason)
                  : reason_set(&reason, ERR_INVALID, "the actor or the counter is not valid");
    if (err == 0) {
        asked->request.strand = (struct request_strand){.actor = actor, .after = after};
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

static int check_action(const struct weir *weir, const struct weir_cluster_action *action,
                        struct reason *reason)
{
    bool is_read = action->kind == WEIR_CLUSTER_STATUS || action->kind == WEIR_CLUSTER_VERIFY;
    bool has_actor = action->kind == WEIR_CLUSTER_RETIRE || action->kind == WEIR_CLUSTER_LOST ||
                     action->kind == WEIR_CLUSTER_FORGIVE;
    if (action->kind > WEIR_CLUSTER_UPGRADE) {
        return reason_set(reason, ERR_UNSUPPORTED, "libweir %s does not know this action",
                          WEIR_VERSION);
    }
    if (has_actor && action->actor == 0) {
        return reason_set(reason, ERR_INVALID, "the actor is missing");
    }
    if (action->kind == WEIR_CLUSTER_LOST &&
        (action->first == 0 || action->last < action->first || action->last > COUNTER_MAX)) {
        return reason_set(reason, ERR_INVALID, "the range of lost events is not valid");
    }
    if (!is_read && !weir_is_serving(weir)) {
        return reason_set(reason, ERR_CLOSED, "not connected: an action is for the connected node");
    }
    return 0;
}

int weir_cluster(struct weir *weir, const struct weir_cluster_action *action,
                 const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct weir_cluster_action read;
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = size_read(action, &read, sizeof read, &reason);
    err = err ? err : check_action(weir, &read, &reason);
    err = err ? err : asked_new(REQUEST_CLUSTER, options, &asked, &reason);
    if (err == 0) {
        asked->is_once = read.kind > WEIR_CLUSTER_VERIFY;
        asked->is_here = asked->is_once;
        asked->request.cluster = (struct request_cluster){
            .which = (enum cluster_request_kind)read.kind,
            .actor = read.actor,
            .first = read.first,
            .last = read.last,
            .is_forced = read.is_forced,
        };
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}
