// Rows and events are taken off the answer one by one: a page is not unpacked into memory of its
// own. A struct weir_result is the first thing that programs see of a struct asked, which remembers
// what was taken.

#include "client/result.h"

#include "client/event_view.h"
#include "proto/model/access/access_rows.h"
#include "proto/model/access/client_row.h"
#include "proto/model/access/rights_text.h"
#include "proto/model/cluster/alarm.h"
#include "proto/model/cluster/cluster_row.h"
#include "proto/model/cluster/format.h"
#include "proto/model/mqtt/session_row.h"
#include "proto/model/reading/namespace_row.h"
#include "proto/model/subscriptions/follower.h"
#include "proto/model/subscriptions/follower_names.h"
#include "proto/model/subscriptions/skipped_jobs.h"
#include "proto/model/subscriptions/subscription_row.h"

static_assert(WEIR_UUID_TEXT_SIZE == UUID_TEXT_LENGTH + 1, "a uuid fits");
static_assert(WEIR_MEMBER_RETIRED == (int)CLUSTER_RETIRED &&
                  WEIR_MEMBER_RETIRING == (int)CLUSTER_RETIRING &&
                  WEIR_MEMBER_JOINING == (int)CLUSTER_JOINING &&
                  WEIR_MEMBER_ACTIVE == (int)CLUSTER_ACTIVE,
              "states pass through");
static_assert(WEIR_VERDICT_UNKNOWN == (int)CLUSTER_UNKNOWN &&
                  WEIR_VERDICT_EQUAL == (int)CLUSTER_EQUAL &&
                  WEIR_VERDICT_BEHIND == (int)CLUSTER_BEHIND &&
                  WEIR_VERDICT_AHEAD == (int)CLUSTER_AHEAD &&
                  WEIR_VERDICT_DIVERGED == (int)CLUSTER_DIVERGED,
              "verdicts pass through");

static struct weir_bytes view(struct bytes bytes)
{
    return (struct weir_bytes){.data = bytes.data, .length = bytes.length};
}

static struct weir_id id_view(struct event_id id)
{
    return (struct weir_id){.counter = id.counter, .actor = id.actor};
}

// Zeros where the node sent something else.
static const char *uuid_text(struct bytes uuid, char out[UUID_TEXT_LENGTH + 1])
{
    struct uuid value = {0};
    if (uuid.length == sizeof value.bytes) {
        memcpy(value.bytes, uuid.data, sizeof value.bytes);
    }
    uuid_format(&value, out);
    return out;
}

static void fill_status(struct asked *asked)
{
    const struct reply_status *status = &asked->reply.status;
    asked->alarms = status->alarms;
    asked->status = (struct weir_node_status){
        .version = view(status->version),
        .uptime_ms = status->uptime_ms,
        .cluster_name = view(status->cluster_name),
        .cluster = uuid_text(status->cluster, asked->cluster_uuid),
        .node = uuid_text(status->node, asked->node_uuid),
        .actor = status->actor,
        .events = status->events,
        .bytes = status->bytes,
        .namespaces = status->namespaces,
        .connections = status->connections,
        .subscriptions = status->subscriptions,
        .memory_bytes = status->memory_bytes,
        .disk_used_bytes = status->disk_used_bytes,
        .disk_free_bytes = status->disk_free_bytes,
        .index_behind = status->index_behind,
        .format = status->format != 0 ? status->format : FORMAT_FIRST,
        .log_bytes = status->log_bytes,
        .removals_pending = status->removals_pending,
        .compaction_bytes = status->compaction_bytes,
        .has_user_counts = status->has_user_counts,
        .user_events = status->user_events,
        .user_namespaces = status->user_namespaces,
        .missing_removals = view(status->missing_removals),
        .resident_bytes = status->resident_bytes,
        .has_traffic = status->has_traffic,
        .events_received = status->events_received,
        .events_sent = status->events_sent,
        .devices = status->devices,
    };
    asked->result.status = &asked->status;
}

static void fill_cluster(struct asked *asked)
{
    const struct reply_cluster *cluster = &asked->reply.cluster_status;
    asked->rest = cluster->members;
    asked->alarms = cluster->alarms;
    asked->cluster = (struct weir_cluster_status){
        .cluster_name = view(cluster->cluster_name),
        .cluster = uuid_text(cluster->cluster, asked->cluster_uuid),
        .node = uuid_text(cluster->node, asked->node_uuid),
        .actor = cluster->actor,
        .phase = view(cluster->phase),
        .may_produce = cluster->may_produce,
        .why_not = view(cluster->why_not),
        .frontier = cluster->frontier,
        .waits_for = cluster->waits_for,
        .events_applied = cluster->events_applied,
        .events_duplicate = cluster->events_duplicate,
        .damaged_chunks = cluster->damaged_chunks,
        .repaired_chunks = cluster->repaired_chunks,
        .scrub_checked = cluster->scrub_checked,
        .scrub_total = cluster->scrub_total,
        .text = view(cluster->text),
        .format = cluster->format != 0 ? cluster->format : FORMAT_FIRST,
        .leader = cluster->leader,
        .voters = cluster->voters,
        .voters_count = cluster->voters_count,
        .checksum = cluster->checksum,
        .why_no_leader = view(cluster->why_no_leader),
    };
    asked->result.cluster = &asked->cluster;
}

static bool is_counted_change(const struct asked *asked)
{
    return asked->request.kind == REQUEST_SUBSCRIPTIONS &&
           asked->request.subscriptions.mode != CHANGE_PLAIN;
}

static void fill_subscriptions(struct asked *asked)
{
    struct bytes text = asked->reply.subscriptions.text;
    asked->rest = is_counted_change(asked) ? (struct bytes){0} : asked->reply.subscriptions.rows;
    asked->consumers = asked->reply.subscriptions.consumers;
    asked->result.has_more = asked->reply.subscriptions.more && asked->rest.length > 0;
    if (text.length > 0) {
        reason_set(&asked->reason, 0, "%.*s", (int)text.length, (const char *)text.data);
        asked->result.remark = asked->reason.text;
    }
}

static bool lists_clients(const struct asked *asked)
{
    return asked->request.access.which == ACCESS_CLIENTS;
}

static void fill_access(struct asked *asked)
{
    const struct reply_access *access = &asked->reply.access;
    bool has_token = access->token.length == TOKEN_LENGTH;
    if (has_token) {
        token_format(access->token.data, asked->token_text);
    }
    asked->rest = access->rows;
    asked->access = (struct weir_access_answer){
        .is_on = access->is_on,
        .token = has_token ? asked->token_text : NULL,
        .text = view(access->text),
    };
    if (lists_clients(asked)) { // if the rows are too short, weir_result_client says so
        (void)!client_rows_begin(&asked->rest, &asked->access.clients_omitted);
    }
    asked->result.access = &asked->access;
}

static void fill_removed(struct asked *asked, const struct removal_count *count, struct bytes text,
                         struct bytes rows)
{
    asked->rest = rows;
    asked->removed = (struct weir_removed){
        .events = count->events,
        .bytes = count->bytes,
        .is_at_least = count->is_at_least,
        .text = view(text),
    };
    asked->result.removed = &asked->removed;
}

void result_fill(struct asked *asked)
{
    switch (asked->result.kind) {
    case WEIR_RESULT_PONG:
    case WEIR_RESULT_BARRIER:
        break;
    case WEIR_RESULT_VERSION:
        asked->result.version = asked->reply.version.version;
        asked->result.has_sequence = asked->reply.version.has_producer;
        asked->result.epoch = asked->reply.version.epoch;
        asked->result.sequence = asked->reply.version.sequence;
        break;
    case WEIR_RESULT_SUBSCRIPTIONS:
        fill_subscriptions(asked);
        break;
    case WEIR_RESULT_ACCESS:
        fill_access(asked);
        break;
    case WEIR_RESULT_REMOVED:
        fill_removed(asked, &asked->reply.removed.count, asked->reply.removed.text,
                     asked->reply.removed.unreached);
        asked->removed.id = (struct weir_id){.counter = asked->reply.removed.id.counter,
                                             .actor = asked->reply.removed.id.actor};
        asked->removed.timers = asked->reply.removed.timers;
        break;
    case WEIR_RESULT_RETENTION:
        fill_removed(asked, &asked->reply.retention.count, asked->reply.retention.text,
                     asked->reply.retention.rows);
        break;
    case WEIR_RESULT_EVENTS:
        events_init(&asked->walk, asked->reply.events, false, &asked->scratch, NULL);
        break;
    case WEIR_RESULT_NAMESPACES:
        asked->rest = asked->reply.namespaces.rows;
        asked->versions = asked->reply.namespaces.versions;
        asked->flags = asked->reply.namespaces.flags;
        asked->result.has_more = asked->reply.namespaces.more && asked->rest.length > 0;
        break;
    case WEIR_RESULT_STATUS:
        fill_status(asked);
        break;
    case WEIR_RESULT_CLUSTER:
        fill_cluster(asked);
        break;
    case WEIR_RESULT_TIMERS:
        asked->rest = asked->reply.timers.rows;
        asked->result.has_more = asked->reply.timers.next.length > 0;
        break;
    case WEIR_RESULT_STRAND:
        asked->result.chunks = view(asked->reply.events);
        break;
    }
}

// Every result that programs have is in a struct asked of this library, which is not constant.
static struct asked *asked_of(const struct weir_result *result)
{
    return container_of(result, struct asked, result);
}

int weir_result_event(const struct weir_result *result, const struct weir_event **event_out)
{
    struct asked *asked = asked_of(result);
    struct received_event received;
    if (result->kind != WEIR_RESULT_EVENTS || result->err != 0) {
        return WEIR_NOTHING;
    }
    int outcome = events_next(&asked->walk, &received);
    if (outcome != 0) {
        return outcome == EVENTS_END ? WEIR_NOTHING : outcome;
    }
    event_view(&received, 0, &asked->event);
    *event_out = &asked->event;
    return 0;
}

int weir_result_namespace(const struct weir_result *result, const struct weir_namespace **row_out)
{
    struct asked *asked = asked_of(result);
    struct namespace_row row;
    if (result->kind != WEIR_RESULT_NAMESPACES || asked->rest.length == 0) {
        return WEIR_NOTHING;
    }
    if (namespace_row_next(&asked->rest, &row) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    asked->row = (struct weir_namespace){
        .name = view(row.name),
        .events = row.events,
        .bytes = row.bytes,
        .first = id_view(row.first),
        .last = id_view(row.last),
        .first_timestamp_ms = row.first_timestamp_ms,
        .last_timestamp_ms = row.last_timestamp_ms,
        .version = namespace_version_next(&asked->versions),
        .is_at_most = namespace_flags_next(&asked->flags) & NAMESPACE_AT_MOST,
    };
    *row_out = &asked->row;
    return 0;
}

int weir_result_member(const struct weir_result *result, const struct weir_member **row_out)
{
    struct asked *asked = asked_of(result);
    struct cluster_row row;
    if (result->kind != WEIR_RESULT_CLUSTER || asked->rest.length == 0) {
        return WEIR_NOTHING;
    }
    if (cluster_row_next(&asked->rest, &row) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    struct bytes alarms = {0};
    bool knows_alarms =
        cluster_alarms_find(asked->reply.cluster_status.member_alarms, row.actor, &alarms);
    asked->member = (struct weir_member){
        .actor = row.actor,
        .state = (enum weir_member_state)row.state,
        .verdict = (enum weir_verdict)row.verdict,
        .is_self = row.flags & CLUSTER_ROW_SELF,
        .is_connected = row.flags & CLUSTER_ROW_CONNECTED,
        .is_source_direct = row.flags & CLUSTER_ROW_SOURCE_DIRECT,
        .source = row.source,
        .run = row.run,
        .held = row.held,
        .claimed = row.claimed,
        .lag_ms = row.lag_ms,
        .promised = row.promised,
        .seal = row.seal,
        .diverged_actor = row.diverged_actor,
        .diverged_since = row.diverged_since,
        .address = view(row.address),
        .version = view(row.version),
        .is_encrypted = row.flags & CLUSTER_ROW_ENCRYPTED,
        .is_lag_unknown = row.flags & CLUSTER_ROW_LAG_UNKNOWN,
        .knows_alarms = knows_alarms,
        .is_copy = row.flags & CLUSTER_ROW_COPY,
        .alarms = view(alarms),
    };
    uuid_format(&row.node, asked->member.node);
    *row_out = &asked->member;
    return 0;
}

int result_write_cursor(struct bytes encoded, struct buffer *out)
{
    struct version_vector vector = {0};
    int err = version_vector_decode(&encoded, &vector);
    err = err == 0 || err == ERR_MEMORY ? err : ERR_CORRUPT;
    buffer_clear(out);
    err = err ? err : version_vector_format(&vector, out);
    err = err ? err : buffer_append(out, bytes_of("", 1));
    version_vector_deinit(&vector);
    if (err) {
        buffer_clear(out);
    }
    return err;
}

int result_view_gone(const struct gone_notice *notice, struct buffer *text,
                     struct weir_gone *gone_out)
{
    bool has_cursor = notice->up_to.length > 0;
    int err = has_cursor ? result_write_cursor(notice->up_to, text) : 0;
    if (err != 0) {
        return err;
    }
    *gone_out = (struct weir_gone){
        .names = view(notice->names),
        .up_to = has_cursor ? (const char *)text->data : "@",
        .is_partial = notice->flags & GONE_PARTLY,
        .is_lost = notice->flags & GONE_LOST,
        .has_others = notice->flags & GONE_SEVERAL,
        .first_number = notice->numbers.first,
        .last_number = notice->numbers.last,
        .is_uncertain = notice->flags & GONE_MAYBE,
        .is_erased = notice->flags & GONE_ERASED,
    };
    return 0;
}

int weir_result_subscription(const struct weir_result *result,
                             const struct weir_subscription_row **row_out)
{
    struct asked *asked = asked_of(result);
    struct subscription_row row;
    struct bytes rest = asked->rest;
    if (result->kind != WEIR_RESULT_SUBSCRIPTIONS || rest.length == 0 ||
        request_is_about_follower(&asked->request)) {
        return WEIR_NOTHING;
    }
    if (subscription_row_next(&rest, &row) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    int err = definition_write(&row.definition, &asked->wanted_memory, &asked->wanted);
    err = err ? err : result_write_cursor(row.cursor, &asked->position_text);
    const struct gone_notice *gone = &asked->reply.subscriptions.gone;
    if (err == 0 && gone->names.length > 0) {
        err = result_view_gone(gone, &asked->gone_text, &asked->gone);
    }
    if (err != 0) {
        return err;
    }
    asked->rest = rest;
    asked->subscription = (struct weir_subscription_row){
        .name = view(row.name),
        .generation = id_view(row.generation),
        .definition = &asked->wanted,
        .skips_leading_dots = subscription_definition_skips_dots(&row.definition),
        .cursor = (const char *)asked->position_text.data,
        .lag_events = row.lag_events,
        .lag_ms = row.lag_ms,
        .voids = row.voids,
        .void_last = id_view(row.void_last),
        .is_coordinated = row.flags & SUBSCRIPTION_ROW_COORDINATED,
        .coordinator = row.coordinator,
        .consumers = row.consumers,
        .in_flight = row.in_flight,
        .waiting = row.waiting,
        .delivered = row.delivered,
        .redelivered = row.redelivered,
        .acked = row.acked,
        .parked = row.parked,
        .gone = gone->names.length > 0 ? &asked->gone : NULL,
        .is_lag_unknown = row.flags & SUBSCRIPTION_ROW_LAG_UNKNOWN,
        .is_at_open_limit = row.flags & SUBSCRIPTION_ROW_AT_OPEN_LIMIT,
        .is_delayed_known = row.flags & SUBSCRIPTION_ROW_DELAYED_KNOWN,
        .is_redis_group = row.definition.is_numbered,
        .delayed = row.delayed,
        .is_paused = row.definition.is_paused != 0,
        .rate_events = row.definition.rate_events,
        .rate_period_ms = row.definition.rate_period_ms,
    };
    *row_out = &asked->subscription;
    return 0;
}

int weir_result_consumer(const struct weir_result *result,
                         const struct weir_subscription_consumer **consumer_out)
{
    struct asked *asked = asked_of(result);
    struct subscription_consumer consumer;
    if (result->kind != WEIR_RESULT_SUBSCRIPTIONS || asked->consumers.length == 0) {
        return WEIR_NOTHING;
    }
    if (subscription_consumer_next(&asked->consumers, &consumer) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    asked->consumer = (struct weir_subscription_consumer){
        .client = view(consumer.client),
        .number = consumer.id,
        .actor = consumer.actor,
        .in_flight = consumer.in_flight,
        .attached_ms = consumer.attached_ms,
        .delivered = consumer.delivered,
        .acked = consumer.acked,
    };
    *consumer_out = &asked->consumer;
    return 0;
}

int weir_result_follower_name(const struct weir_result *result, const char **name_out)
{
    struct asked *asked = asked_of(result);
    if (!request_lists_followers(&asked->request) || asked->rest.length == 0) {
        return WEIR_NOTHING;
    }
    const char *name = follower_names_next(&asked->rest);
    if (!name) {
        return WEIR_ERR_CORRUPT;
    }
    *name_out = name;
    return 0;
}

int weir_result_follower(const struct weir_result *result, const struct weir_follower **row_out)
{
    struct asked *asked = asked_of(result);
    struct follower_row row;
    if (!request_is_about_follower(&asked->request) || request_lists_followers(&asked->request) ||
        asked->rest.length == 0) {
        return WEIR_NOTHING;
    }
    if (follower_row_decode(asked->rest, &row) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    asked->rest = (struct bytes){0};
    asked->follower = (struct weir_follower){
        .name = view(row.name),
        .kind = view(row.kind),
        .state = view(row.state),
        .reason = view(row.reason),
        .lag_events = row.lag_events,
        .lag_ms = row.lag_ms,
        .heard_ago_ms = row.heard_ago_ms,
        .parked = row.parked,
        .consumers = row.consumers,
        .report_every_ms = row.report_every_ms,
        .is_stalled = row.is_stalled,
        .is_lag_partial = row.is_lag_partial,
        .is_parked_partial = row.is_parked_partial,
        .skipped = row.skipped,
    };
    *row_out = &asked->follower;
    return 0;
}

int weir_result_skipped(const struct weir_result *result, const struct weir_skipped **skipped_out)
{
    struct asked *asked = asked_of(result);
    struct skipped_jobs jobs;
    if (result->kind != WEIR_RESULT_SUBSCRIPTIONS || result->err != 0 ||
        !is_counted_change(asked)) {
        return WEIR_NOTHING;
    }
    if (!skipped_jobs_decode(asked->reply.subscriptions.rows, &jobs)) {
        return WEIR_ERR_CORRUPT;
    }
    asked->skipped = (struct weir_skipped){.events = jobs.events,
                                           .removed = jobs.removed,
                                           .is_at_least = jobs.is_at_least,
                                           .has_policy = jobs.has_policy,
                                           .is_from_checkpoint = jobs.is_from_checkpoint,
                                           .replays_nothing = jobs.replays_nothing};
    *skipped_out = &asked->skipped;
    return 0;
}

// `texts` must have room, because the views point into it.
static size_t view_list(const struct rights_list *list, struct buffer *texts,
                        struct weir_bytes *out)
{
    for (uint32_t i = 0; i < list->count; i++) {
        out[i] = view(rights_entry_text(&list->entries[i], texts->data + texts->length));
        texts->length += out[i].length;
    }
    return list->count;
}

static int view_token(struct asked *asked, const struct access_event *event)
{
    struct access_grant grant = access_grant_of(event->rights);
    struct rights rights;
    if (rights_decode(&grant.rights, &rights) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    struct buffer *texts = &asked->scratch;
    buffer_clear(texts);
    if (buffer_reserve(texts, 2 * event->rights.length) != 0) {
        return WEIR_ERR_MEMORY;
    }
    asked->token = (struct weir_token){
        .name = view(event->name),
        .produce = asked->token_produce,
        .produce_count = view_list(&rights.produce, texts, asked->token_produce),
        .consume = asked->token_consume,
        .consume_count = view_list(&rights.consume, texts, asked->token_consume),
        .read = asked->token_read,
        .read_count = view_list(&rights.read, texts, asked->token_read),
        .trim = asked->token_trim,
        .trim_count = view_list(&rights.trim, texts, asked->token_trim),
        .is_admin = rights.is_admin,
        .is_for_url = rights.is_for_url,
        .may_monitor = rights.may_monitor,
        .may_delegate = rights.may_delegate,
        .expires_ms = event->expires_ms,
        .connections_max = grant.connections_max,
    };
    return 0;
}

int weir_result_token(const struct weir_result *result, const struct weir_token **token_out)
{
    struct asked *asked = asked_of(result);
    struct bytes rest = asked->rest;
    struct access_event event;
    if (result->kind != WEIR_RESULT_ACCESS || rest.length == 0 ||
        asked->request.access.which != ACCESS_LIST) {
        return WEIR_NOTHING;
    }
    if (access_rows_take(&rest, &event) != 0 || event.kind != ACCESS_GRANTED) {
        return WEIR_ERR_CORRUPT;
    }
    int err = view_token(asked, &event);
    if (err == 0) {
        asked->rest = rest;
        *token_out = &asked->token;
    }
    return err;
}

static int view_login(struct asked *asked, const struct access_event *event)
{
    struct login_terms terms;
    bool is_rule = event->kind == ACCESS_RULED;
    if (!access_kind_is_of_logins(event->kind) || access_terms_of(event->rights, &terms) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    for (uint32_t i = 0; i < terms.claims_count; i++) {
        asked->login_claims[i] = view(terms.claims[i]);
    }
    asked->login = (struct weir_login_row){
        .kind = is_rule                         ? WEIR_LOGIN_RULE
                : event->kind == ACCESS_BLOCKED ? WEIR_LOGIN_BLOCK
                                                : WEIR_LOGIN_SOURCE,
        .name = view(event->name),
        .expires_ms = event->expires_ms,
        .issuer = view(terms.issuer),
        .audience = view(terms.audience),
        .issuer_ca = view(terms.issuer_ca),
        .keys = view(access_rows_keys(asked->reply.access.rows, event)),
        .has_fixed_keys = terms.keys.length > 0,
        .authority = view(terms.authority),
        .source = view(terms.source),
        .claims = asked->login_claims,
        .claims_count = terms.claims_count,
        .is_for_anyone = terms.is_for_anyone,
        .rights = is_rule ? &asked->token : NULL,
        .login = view(terms.subject),
    };
    return is_rule ? view_token(asked, event) : 0;
}

int weir_result_login(const struct weir_result *result, const struct weir_login_row **row_out)
{
    struct asked *asked = asked_of(result);
    if (result->kind != WEIR_RESULT_ACCESS || asked->request.access.which != ACCESS_LOGINS) {
        return WEIR_NOTHING;
    }
    for (struct bytes rest = asked->rest; rest.length > 0; asked->rest = rest) {
        struct access_event event;
        if (access_rows_take(&rest, &event) != 0) {
            return WEIR_ERR_CORRUPT;
        }
        if (event.kind == ACCESS_KEYS) { // they are shown with their source
            continue;
        }
        int err = view_login(asked, &event);
        if (err == 0) {
            asked->login.encoded =
                view(bytes_of(asked->rest.data, asked->rest.length - rest.length));
            asked->rest = rest;
            *row_out = &asked->login;
        }
        return err;
    }
    return WEIR_NOTHING;
}

int weir_result_client(const struct weir_result *result, const struct weir_client_usage **usage_out)
{
    struct asked *asked = asked_of(result);
    struct client_row row;
    if (result->kind != WEIR_RESULT_ACCESS || asked->rest.length == 0 || !lists_clients(asked)) {
        return WEIR_NOTHING;
    }
    if (client_row_next(&asked->rest, &row) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    asked->client_usage = (struct weir_client_usage){
        .token = view(row.token),
        .connections = row.connections,
        .connections_max = row.connections_max,
        .received_bytes = row.received_bytes,
        .sent_bytes = row.sent_bytes,
        .refused = row.refused,
        .devices = row.devices,
    };
    *usage_out = &asked->client_usage;
    return 0;
}

int weir_result_mqtt_session(const struct weir_result *result,
                             const struct weir_mqtt_session **session_out)
{
    struct asked *asked = asked_of(result);
    struct session_row row;
    if (result->kind != WEIR_RESULT_ACCESS || asked->rest.length == 0 ||
        asked->request.access.which != ACCESS_SESSIONS) {
        return WEIR_NOTHING;
    }
    if (session_row_next(&asked->rest, &row) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    asked->mqtt_session = (struct weir_mqtt_session){
        .client_id = view(row.client_id),
        .token = view(row.token),
        .address = view(row.address),
        .is_connected = row.is_connected,
        .actor = row.actor,
        .since_ms = row.since_ms,
        .expires_ms = row.expires_ms,
        .filters_count = row.filters_count,
    };
    *session_out = &asked->mqtt_session;
    return 0;
}

int weir_result_unreached(const struct weir_result *result, uint16_t *actor_out)
{
    struct asked *asked = asked_of(result);
    bool is_policy = result->kind == WEIR_RESULT_RETENTION && result->err == 0;
    struct bytes *rest = is_policy ? &asked->reply.retention.unreached : &asked->rest;
    bool is_session =
        result->kind == WEIR_RESULT_ACCESS && asked->request.access.which == ACCESS_DELETE_SESSION;
    if ((result->kind != WEIR_RESULT_REMOVED && !is_policy && !is_session) ||
        rest->length < sizeof *actor_out) {
        return WEIR_NOTHING;
    }
    *actor_out = load_be16(rest->data);
    *rest = bytes_of(rest->data + sizeof *actor_out, rest->length - sizeof *actor_out);
    return 0;
}

int weir_result_policy(const struct weir_result *result, const struct weir_policy **policy_out)
{
    struct asked *asked = asked_of(result);
    struct policy policy;
    if (result->kind != WEIR_RESULT_RETENTION || asked->rest.length == 0) {
        return WEIR_NOTHING;
    }
    int err = policy_next(&asked->rest, &policy);
    if (err != 0) {
        return err == ERR_MEMORY ? err : WEIR_ERR_CORRUPT;
    }
    asked->policy = (struct weir_policy){
        .pattern = view(policy.glob),
        .age_ms = policy.age_ms,
        .events = policy.events,
        .bytes = policy.bytes,
        .last = policy.last,
        .done_by = asked->policy_done_by,
        .keep_ms = policy.keep_ms,
        .obstacle = view(policy.obstacle),
        .keep_after_done_ms = policy.keep_after_done_ms,
        .spares_links = policy.dots == DOTS_MATCHED_BUT_LINKS,
        .skips_leading_dots = glob_pattern_skips_dots(policy.glob, policy.dots),
    };
    struct bytes name;
    while (policy_next_name(&policy.done_by, &name)) {
        asked->policy_done_by[asked->policy.done_by_count++] = view(name);
    }
    *policy_out = &asked->policy;
    return 0;
}

int weir_result_alarm(const struct weir_result *result, const struct weir_alarm **alarm_out)
{
    struct asked *asked = asked_of(result);
    struct alarm_line alarm;
    if (!alarm_next_line(&asked->alarms, &alarm)) {
        return WEIR_NOTHING;
    }
    asked->alarm = (struct weir_alarm){
        .line = view(alarm.line),
        .code = view(alarm.code),
        .text = view(alarm.text),
    };
    *alarm_out = &asked->alarm;
    return 0;
}

int weir_result_cursor(const struct weir_result *result, const char **cursor_out)
{
    struct asked *asked = asked_of(result);
    struct bytes encoded = asked->reply.cursor;
    if (result->err != 0 || encoded.length == 0) {
        return WEIR_NOTHING;
    }
    int err =
        asked->cursor_text.length == 0 ? result_write_cursor(encoded, &asked->cursor_text) : 0;
    if (err != 0) {
        return err;
    }
    *cursor_out = (const char *)asked->cursor_text.data;
    return 0;
}
