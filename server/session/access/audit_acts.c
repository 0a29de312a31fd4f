// The switches have no default, so the compiler asks about each new kind of request.

#include "server/session/access/audit_acts.h"

#include <assert.h>

#include "proto/model/access/access_event.h"
#include "proto/model/access/rights_text.h"
#include "proto/text/calendar.h"

// --- Names -------------------------------------------------------------------------------------

static const char *access_act(enum access_request_kind which)
{
    switch (which) {
    case ACCESS_ADD:
        return "access-add";
    case ACCESS_CHANGE:
        return "access-change";
    case ACCESS_REMOVE:
        return "access-remove";
    case ACCESS_ON:
        return "access-on";
    case ACCESS_OFF:
        return "access-off";
    case ACCESS_DELETE_SESSION:
        return "mqtt-session-delete";
    case ACCESS_TRUST:
        return "access-trust";
    case ACCESS_BLOCK:
        return "access-block";
    case ACCESS_UNBLOCK:
        return "access-unblock";
    case ACCESS_LIST:
    case ACCESS_LOGINS:
    case ACCESS_SOCKET:
    case ACCESS_CLIENTS:
    case ACCESS_SESSIONS:
        break;
    }
    return NULL;
}

static const char *cluster_act(enum cluster_request_kind which)
{
    switch (which) {
    case CLUSTER_RETIRE:
        return "cluster-retire";
    case CLUSTER_LEAVE:
        return "cluster-leave";
    case CLUSTER_RESCUE:
        return "cluster-rescue";
    case CLUSTER_LOST:
        return "cluster-lost";
    case CLUSTER_FORGIVE:
        return "cluster-forgive";
    case CLUSTER_UPGRADE:
        return "cluster-upgrade";
    case CLUSTER_STATUS:
    case CLUSTER_VERIFY:
        break;
    }
    return NULL;
}

static const char *subscriptions_act(enum subscriptions_request_kind which)
{
    switch (which) {
    case SUBSCRIPTIONS_CREATE:
        return "subscription-create";
    case SUBSCRIPTIONS_RESET:
        return "subscription-reset";
    case SUBSCRIPTIONS_DELETE:
        return "subscription-delete";
    case SUBSCRIPTIONS_TUNE:
        return "subscription-set";
    case SUBSCRIPTIONS_LIST:
    case SUBSCRIPTIONS_SHOW:
    case SUBSCRIPTIONS_FOLLOWER:
    case SUBSCRIPTIONS_REPORT:
        break;
    }
    return NULL;
}

static const char *retention_act(enum retention_request_kind which)
{
    switch (which) {
    case RETENTION_SET:
        return "retention-set";
    case RETENTION_DELETE:
        return "retention-delete";
    case RETENTION_LIST:
        break;
    }
    return NULL;
}

static const char *parked_act(enum parked_request_kind which)
{
    switch (which) {
    case PARKED_RETRY:
        return "parked-retry";
    case PARKED_DISCARD:
        return "parked-discard";
    }
    return NULL;
}

static const char *pending_act(enum pending_kind which)
{
    switch (which) {
    case PENDING_DELETE_HOLDER: // gives up the holder's jobs
        return "consumer-delete";
    case PENDING_SUMMARY:
    case PENDING_LIST:
    case PENDING_LIST_HOLDER:
    case PENDING_RESEND:
    case PENDING_CLAIM:
    case PENDING_CLAIM_RANGE:
    case PENDING_ACK:
    case PENDING_ADD_HOLDER:
        break;
    }
    return NULL;
}

const char *audit_act_of(const struct request *request)
{
    switch (request->kind) {
    case REQUEST_ACCESS:
        return access_act(request->access.which);
    case REQUEST_CLUSTER:
        return cluster_act(request->cluster.which);
    case REQUEST_SUBSCRIPTIONS:
        return request->subscriptions.mode == CHANGE_DRY_RUN
                   ? NULL
                   : subscriptions_act(request->subscriptions.which);
    case REQUEST_RETENTION:
        return request->retention.which == RETENTION_SET && request->retention.is_dry_run
                   ? NULL
                   : retention_act(request->retention.which);
    case REQUEST_PARKED:
        return parked_act(request->parked.which);
    case REQUEST_PENDING:
        return pending_act(request->pending.which);
    case REQUEST_REMOVE:
        return request->remove.is_dry_run ? NULL : "remove";
    case REQUEST_ERASE:
        return "erase";
    case REQUEST_STRAND:
        return "backup-start";
    case REQUEST_HELLO:
    case REQUEST_PING:
    case REQUEST_PRODUCE:
    case REQUEST_SUBSCRIBE:
    case REQUEST_CREDIT:
    case REQUEST_STOP:
    case REQUEST_GET:
    case REQUEST_LAST:
    case REQUEST_NEIGHBOR:
    case REQUEST_NAMESPACES:
    case REQUEST_STATUS:
    case REQUEST_ATTACH:
    case REQUEST_ACK:
    case REQUEST_NACK:
    case REQUEST_EXTEND:
    case REQUEST_NUMBERED:
    case REQUEST_BARRIER:
    case REQUEST_VERSION:
    case REQUEST_PAGE:
    case REQUEST_TAKE:
    case REQUEST_SETTLE:
    case REQUEST_TIMERS:
        break;
    }
    return NULL;
}

// --- Objects -----------------------------------------------------------------------------------

static void add_unless_zero(struct audit_line *line, const char *key, uint64_t number)
{
    if (number != 0) {
        audit_line_add_number(line, key, number);
    }
}

static void add_id(struct audit_line *line, const char *key, struct event_id id)
{
    char text[EVENT_ID_TEXT_LENGTH + 1];
    if (!event_id_is_none(id)) {
        event_id_format(id, text);
        audit_line_add(line, key, bytes_of_text(text));
    }
}

static void add_time(struct audit_line *line, const char *key, uint64_t ms)
{
    char text[TIMESTAMP_TEXT_LENGTH + 1];
    if (ms != 0) {
        timestamp_format(ms, text);
        audit_line_add(line, key, bytes_of_text(text));
    }
}

static void add_grant(struct audit_line *line, struct access_grant grant)
{
    struct rights rights;
    char text[RIGHTS_SUMMARY_SIZE];
    if (rights_decode(&grant.rights, &rights) == 0) {
        rights_summarize(&rights, NULL, text);
        audit_line_add(line, "rights", bytes_of_text(text));
    }
    if (grant.has_limit && grant.connections_max == 0) {
        audit_line_add(line, "connections", bytes_of_text("unlimited"));
    }
    add_unless_zero(line, "connections", grant.connections_max);
}

static void add_unless_empty(struct audit_line *line, const char *key, struct bytes text)
{
    if (text.length > 0) {
        audit_line_add(line, key, text);
    }
}

static void add_if_given(struct audit_line *line, const char *key, struct bytes file)
{
    if (file.length > 0) {
        audit_line_add_word(line, key, "given");
    }
}

// The claims share one field, because a line has few.
static void add_terms(struct audit_line *line, const struct login_terms *terms)
{
    add_unless_empty(line, "issuer", terms->issuer);
    add_unless_empty(line, "audience", terms->audience);
    add_if_given(line, "issuer_ca", terms->issuer_ca);
    add_if_given(line, "keys", terms->keys);
    add_if_given(line, "authority", terms->authority);
    add_unless_empty(line, "from", terms->source);
    if (terms->claims_count > 0) {
        audit_line_add(line, "claims", terms->claims[0]);
    }
    for (uint32_t i = 1; i < terms->claims_count; i++) {
        audit_line_extend(line, bytes_of_text(", "));
        audit_line_extend(line, terms->claims[i]);
    }
    if (terms->is_for_anyone) {
        audit_line_add_word(line, "anyone", "true");
    }
}

static void describe_access(const struct request_access *access, struct audit_line *line)
{
    if (access->which == ACCESS_ON || access->which == ACCESS_OFF) {
        return;
    }
    if (access->which == ACCESS_DELETE_SESSION) {
        audit_line_add(line, "client_id", access->name);
        return;
    }
    struct login_terms terms;
    if (access_terms_of(access->rights, &terms) != 0) {
        terms = (struct login_terms){0};
    }
    if (access->which == ACCESS_BLOCK || access->which == ACCESS_UNBLOCK) {
        audit_line_add(line, "from", access->name);
        audit_line_add(line, "subject", terms.subject);
    } else {
        audit_line_add(line, "name", access->name);
    }
    if (access->which == ACCESS_REMOVE || access->which == ACCESS_UNBLOCK) {
        return;
    }
    if (access->which != ACCESS_BLOCK) {
        add_terms(line, &terms);
        add_grant(line, access_grant_of(access->rights));
    }
    if (access->which == ACCESS_TRUST) {
        return;
    }
    if (access->expires_ms == 0) {
        audit_line_add(line, "expires", bytes_of_text("never"));
    } else if (access->expires_ms != ACCESS_SAME_EXPIRY) {
        add_time(line, "expires", access->expires_ms);
    }
}

static void describe_cluster(const struct request_cluster *cluster, struct audit_line *line)
{
    add_unless_zero(line, "actor", cluster->actor);
    add_unless_zero(line, "first", cluster->first);
    add_unless_zero(line, "last", cluster->last);
    if (cluster->is_forced) {
        audit_line_add_word(line, "forced", "true");
    }
}

static void add_start(struct audit_line *line, const struct request_start *start)
{
    switch (start->kind) {
    case START_BEGINNING:
        audit_line_add(line, "from", bytes_of_text("beginning"));
        break;
    case START_END:
        audit_line_add(line, "from", bytes_of_text("end"));
        break;
    case START_AT_CURSOR:
        audit_line_add(line, "from", bytes_of_text("cursor"));
        break;
    case START_AT_ID:
        add_id(line, "from", start->id);
        break;
    case START_AT_AFTER_ID:
        add_id(line, "after", start->id);
        break;
    case START_AT_TIME:
        add_time(line, "from", start->time_ms);
        break;
    case START_AT_NUMBER:
        audit_line_add_number(line, "from_number", start->number);
        break;
    case START_LAST:
        break;
    }
}

static void add_tuning(struct audit_line *line, const struct tuning *tuning)
{
    static const char *const KEYS[] = {
        [TUNING_CONCURRENCY] = "concurrency",
        [TUNING_ATTEMPTS] = "attempts",
        [TUNING_ACK_WAIT] = "ack_wait_ms",
        [TUNING_RETRY_DELAY] = "retry_delay_ms",
        [TUNING_RETRY_DELAY_MAX] = "retry_delay_max_ms",
        [TUNING_PAUSED] = "paused",
        [TUNING_RATE_EVENTS] = "rate_events",
        [TUNING_RATE_PERIOD] = "rate_period_ms",
    };
    static_assert(sizeof KEYS / sizeof *KEYS == TUNING_OPTIONS, "each option has a key");
    for (unsigned option = 0; option < TUNING_OPTIONS; option++) {
        if (tuning_has(tuning, option)) {
            audit_line_add_number(line, KEYS[option], tuning->values[option]);
        }
    }
}

static void describe_subscription(const struct request_subscriptions *change,
                                  struct audit_line *line)
{
    audit_line_add(line, "subscription", change->name);
    if (change->which == SUBSCRIPTIONS_TUNE) {
        add_tuning(line, &change->tuning);
    } else if (change->which != SUBSCRIPTIONS_DELETE) {
        add_start(line, &change->start);
    }
}

static void describe_policy(const struct request_retention *retention, struct audit_line *line)
{
    const struct policy *policy = &retention->policy;
    audit_line_add(line, "pattern", policy->glob);
    if (retention->which == RETENTION_DELETE) {
        return;
    }
    add_unless_zero(line, "age_ms", policy->age_ms);
    add_unless_zero(line, "events", policy->events);
    add_unless_zero(line, "bytes", policy->bytes);
    add_unless_zero(line, "last", policy->last);
    if (policy->done_by.length > 0) {
        audit_line_add(line, "done_by", policy->done_by);
    }
    add_unless_zero(line, "keep_ms", policy->keep_ms);
    add_unless_zero(line, "keep_after_done_ms", policy->keep_after_done_ms);
}

static void describe_parked(const struct request_parked *parked, struct audit_line *line)
{
    audit_line_add(line, "subscription", parked->name);
    audit_line_add(line, "ids", bytes_of_text(parked->ids.length == 0 ? "all" : ""));
    for (size_t at = 0; at + EVENT_ID_KEY_LENGTH <= parked->ids.length; at += EVENT_ID_KEY_LENGTH) {
        char text[1 + EVENT_ID_TEXT_LENGTH + 1] = " ";
        event_id_format(event_id_decode_key(parked->ids.data + at), text + 1);
        audit_line_extend(line, bytes_of_text(at == 0 ? text + 1 : text));
    }
}

static void describe_removal(const struct request_remove *remove, struct audit_line *line)
{
    add_id(line, "event", remove->event);
    if (remove->name.length > 0) {
        audit_line_add(line, remove->is_tree ? "tree" : "namespace", remove->name);
    }
    add_id(line, "before_id", remove->before_id);
    add_time(line, "before", remove->before_time_ms);
}

void audit_act_add_removed(const struct reply_removed *removed, struct audit_line *line)
{
    audit_line_add_number(line, removed->count.is_at_least ? "events_at_least" : "events",
                          removed->count.events);
    add_id(line, "removal", removed->id);
}

void audit_act_describe(const struct request *request, struct audit_line *line_out)
{
    const char *act = audit_act_of(request);
    assert(act);
    audit_line_init(line_out, act);
    if (request->kind == REQUEST_ACCESS) {
        describe_access(&request->access, line_out);
    } else if (request->kind == REQUEST_CLUSTER) {
        describe_cluster(&request->cluster, line_out);
    } else if (request->kind == REQUEST_SUBSCRIPTIONS) {
        describe_subscription(&request->subscriptions, line_out);
    } else if (request->kind == REQUEST_RETENTION) {
        describe_policy(&request->retention, line_out);
    } else if (request->kind == REQUEST_PARKED) {
        describe_parked(&request->parked, line_out);
    } else if (request->kind == REQUEST_PENDING) {
        audit_line_add(line_out, "subscription", request->pending.name);
        audit_line_add(line_out, "consumer", request->pending.holder);
    } else if (request->kind == REQUEST_REMOVE) {
        describe_removal(&request->remove, line_out);
    } else if (request->kind == REQUEST_ERASE) {
        add_id(line_out, "removal", request->erase.removal);
    }
}
