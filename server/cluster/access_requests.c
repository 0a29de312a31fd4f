// Requests of administrators. A change is one event for each token of that name, or each ON: where
// parts of the cluster have lost sight of each other there may be several. It is answered when this
// node and every member that is linked know it, or have not said so in time; the answer names those
// that do not.
//
// A change of a token is checked against the fold, and copies from it the parts that it does not
// name. So it waits until the fold has this node's earlier changes of that token. Sources, rules
// and blocks depend on each other, so their changes wait for all earlier changes of logins.

#include <stdarg.h>
#include <stdlib.h>

#include "proto/base/message.h"
#include "proto/model/events/event.h"
#include "replication/fitness.h"
#include "replication/spread.h"
#include "server/cluster/access_change.h"
#include "server/cluster/access_rows.h"
#include "server/cluster/issuer_probes.h"
#include "server/session/access/audit.h"

enum {
    SEED_AGAIN_MS = 10000,       // after a failure
    ENDS_MAX = CHUNK_EVENTS_MAX, // of one name, or of ONs
};

// --- Answers -----------------------------------------------------------------------------------

// The text for people is in the call's `details`.
static void answer_call(struct cluster *cluster, struct call *call)
{
    call->reply.access.text = buffer_bytes(&call->details);
    call->reply.access.is_on = cluster->access.is_on || cluster->access.is_closed ||
                               cluster_access_is_forced(&cluster->access);
    call_answer(cluster->node, call);
}

// Adds to the text for people. Without memory it is cut.
static void say_more(struct buffer *out, const char *format, ...) PRINTF_LIKE(2, 3);
static void say_more(struct buffer *out, const char *format, ...)
{
    char text[2 * PEER_ADDRESS_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)!buffer_append(out, bytes_of_text(text));
}

// --- Members -----------------------------------------------------------------------------------

// A full member is awaited, so that it is told to close before the answer says so.
static bool is_change_known(const struct cluster *cluster, struct event_id id)
{
    const struct spread spread = {.id = id, .full_members = FULL_MEMBERS_AWAITED};
    return version_vector_covers(&cluster->scan.seen, id) &&
           spread_is_complete(&spread, cluster->replica);
}

// Whether the member cannot store the latest change, and has been told that it lacks it. A member
// that is only slow may lose its link before it is told.
static bool is_told_to_close(const struct cluster *cluster, const struct replica_member *member)
{
    const struct peer *peer = member->is_connected ? cluster_peer(cluster, member->link) : NULL;
    return peer && cluster->access.is_on && !peer->access_to_tell &&
           peer->access_events_told == cluster->access.events_taken &&
           replica_fitness(cluster->replica, member->link) == FITNESS_CANNOT_STORE;
}

// "; 2 of 3 members know it. Until they are connected, these do not: actor 3 (db3:3000)"
// `consequence` follows "do not". Returns whether all members know it.
static bool say_who_knows(const struct cluster *cluster, struct event_id id,
                          const char *consequence, struct buffer *out)
{
    struct member_names others = {0};
    struct member_names full = {0};
    struct replica_member member;
    while (member_names_next(&others, cluster, &member)) {
        if (!spread_has_reached(&(struct spread){.id = id}, &member)) {
            member_names_add(is_told_to_close(cluster, &member) ? &full : &others, &member, "");
        }
    }
    uint32_t members = others.members;
    uint32_t missing = others.count + full.count;
    if (missing == 0 && members > 1) {
        say_more(out, "; all %u members know it", members);
    } else if (missing > 0) {
        say_more(out, "; %u of %u members know it", members - missing, members);
    }
    if (others.count > 0) {
        say_more(out, ". Until they are connected, these do not%s: ", consequence);
        (void)!buffer_append(out, buffer_bytes(&others.text));
    }
    if (full.count > 0) {
        say_more(
            out,
            ". These have a full disk, so until you free space they refuse all tokens, also those "
            "of administrators, and serve only their Unix socket: ");
        (void)!buffer_append(out, buffer_bytes(&full.text));
    }
    buffer_deinit(&others.text);
    buffer_deinit(&full.text);
    return missing == 0;
}

// Whether clients can need a token from now on: every member must be there to check them, and have
// proved that it knows the secret.
static enum wire_error check_members(const struct cluster *cluster, struct reason *reason)
{
    struct member_names unable = {0};
    member_names_add_unable(&unable, cluster, FORMAT_RELEASED);
    bool is_wrong = true;
    if (unable.count > 0) {
        reason_set(reason, 0, "not all members can check tokens now: %.*s", (int)unable.text.length,
                   (const char *)unable.text.data);
    } else if (unable.members > 1 && cluster->config.secret.length == 0) {
        reason_set(reason, 0,
                   "the members have no secret, so anyone who can connect could become one: set "
                   "cluster_secret_file on every member, and restart them");
    } else {
        is_wrong = false;
    }
    buffer_deinit(&unable.text);
    return is_wrong ? WIRE_REFUSED : 0;
}

// --- What a request asks for -------------------------------------------------------------------

static bool is_switch(const struct request_access *request)
{
    return request->which == ACCESS_ON || request->which == ACCESS_OFF;
}

// The next that holds of what the request names: tokens, sources and rules, or the ONs; *next is 0
// at first.
static bool next_named(const struct cluster *cluster, const struct request_access *request,
                       uint32_t *next, struct access_event *event_out)
{
    const struct access_fold *fold = &cluster->access.fold;
    return is_switch(request) ? access_fold_next(fold, ACCESS_SWITCHED_ON, next, event_out)
                              : access_fold_next_named(fold, request->name, next, event_out);
}

// Returns the kind of the thing that the request is about. If a name has several kinds, a source
// comes first, so that its removal takes its rules along.
static enum access_event_kind kind_of(const struct cluster *cluster,
                                      const struct request_access *request)
{
    if (is_switch(request)) {
        return ACCESS_SWITCHED_ON;
    }
    if (request->which == ACCESS_BLOCK || request->which == ACCESS_UNBLOCK) {
        return ACCESS_BLOCKED;
    }
    if (request->which == ACCESS_TRUST) {
        return ACCESS_TRUSTED;
    }
    if (request->which == ACCESS_ADD) {
        return access_grant_of(request->rights).has_terms ? ACCESS_RULED : ACCESS_GRANTED;
    }
    enum access_event_kind kind = ACCESS_GRANTED;
    struct access_event event;
    uint32_t next = 0;
    while (kind != ACCESS_TRUSTED && next_named(cluster, request, &next, &event)) {
        kind = event.kind == ACCESS_GRANTED ? kind : event.kind;
    }
    return kind;
}

// Checks that the name is free or taken, as the request needs it, and gives its first event.
static enum wire_error check_name(const struct cluster *cluster,
                                  const struct request_access *request, uint64_t now_ms,
                                  struct access_event *named_out, struct reason *reason)
{
    const int length = (int)request->name.length;
    const char *name = (const char *)request->name.data;
    bool is_new = request->which == ACCESS_ADD || request->which == ACCESS_TRUST;
    uint32_t next = 0;
    bool is_taken = next_named(cluster, request, &next, named_out);
    if (is_new && is_taken) {
        bool has_expired = named_out->expires_ms != 0 && named_out->expires_ms <= now_ms;
        reason_set(reason, 0,
                   "there is a %s %.*s already%s: change or remove it, or choose another name",
                   access_kind_noun(named_out->kind), length, name,
                   has_expired ? ", which has expired" : "");
        return WIRE_EXISTS;
    }
    if (!is_new && !is_taken) {
        bool has_terms = access_grant_of(request->rights).has_terms;
        reason_set(reason, 0, "there is no %s %.*s", has_terms ? "rule or source" : "token", length,
                   name);
        return WIRE_NOT_FOUND;
    }
    struct access_event other;
    while (request->which == ACCESS_CHANGE && next_named(cluster, request, &next, &other)) {
        if (other.kind != named_out->kind) {
            reason_set(reason, 0,
                       "members that were cut off have given the name %.*s to both a %s and a %s: "
                       "remove it, and add each under its own name",
                       length, name, access_kind_noun(named_out->kind),
                       access_kind_noun(other.kind));
            return WIRE_INVALID_ARGUMENT;
        }
    }
    if (is_new) {
        *named_out = (struct access_event){0};
    }
    return 0;
}

static enum wire_error check_named(const struct cluster *cluster, enum access_event_kind kind,
                                   const struct request_access *request, struct reason *reason)
{
    const struct node_env *env = &cluster->service->env;
    const uint64_t now_ms = env->wall_ms(env->context);
    if (!access_name_is_valid(request->name, reason)) {
        if (kind != ACCESS_GRANTED) {
            reason_set(reason, 0,
                       "the name of a source or rule must have 1 to %d characters of A-Z a-z 0-9 "
                       ". _ -",
                       ACCESS_NAME_BYTES_MAX);
        }
        return WIRE_INVALID_ARGUMENT;
    }
    struct access_event named = {0};
    enum wire_error wrong =
        kind == ACCESS_BLOCKED ? 0 : check_name(cluster, request, now_ms, &named, reason);
    if (wrong || request->which == ACCESS_REMOVE) {
        return wrong;
    }
    if (kind != ACCESS_GRANTED) {
        return login_request_check(&cluster->access.fold, kind, request, now_ms, reason);
    }
    return grant_check(request, named, now_ms, reason) ? 0 : WIRE_INVALID_ARGUMENT;
}

static enum wire_error check_change(const struct cluster *cluster,
                                    const struct request_access *request, struct reason *reason)
{
    // First, because a node that is still starting may not know the token that the request names.
    if (!atomic_load(&cluster->node->view.may_produce)) {
        cluster_why_not(cluster->node, reason);
        return WIRE_NOT_MEMBER;
    }
    if (is_switch(request)) {
        return request->which == ACCESS_ON ? check_members(cluster, reason) : 0;
    }
    const enum access_event_kind kind = kind_of(cluster, request);
    if (access_kind_is_of_logins(kind) &&
        identity_format(node_identity(cluster->node)) < FORMAT_LOGINS) {
        reason_set(reason, 0,
                   "logins need format %d. Once all members run this version: weir cluster upgrade",
                   FORMAT_LOGINS);
        return WIRE_NEEDS_UPGRADE;
    }
    return check_named(cluster, kind, request, reason);
}

// --- Events ------------------------------------------------------------------------------------

// A node that holds what it names knows all that this node knows of access.
static int add_on(struct access_change *change, struct access_event *event)
{
    struct buffer cursor = {0};
    int err = cluster_access_append_held(&change->cluster->access, &cursor);
    event->kind = ACCESS_SWITCHED_ON;
    event->cursor = buffer_bytes(&cursor);
    err = err ? err : access_change_add(change, event);
    buffer_deinit(&cursor);
    return err;
}

static int end_named(struct access_change *change)
{
    struct access_event event;
    uint32_t next = 0;
    int err = 0;
    while (err == 0 && change->events_count < ENDS_MAX &&
           next_named(change->cluster, &change->call->request.access, &next, &event)) {
        err = access_change_add_end(change, &event.about);
    }
    return err;
}

static int add_switch(struct access_change *change)
{
    const struct request_access *request = &change->call->request.access;
    const struct cluster_access *access = &change->cluster->access;
    int err = 0;
    if (request->which == ACCESS_ON) {
        err = add_on(change, &(struct access_event){.about = access_change_draw_id(change)});
    }
    if (err == 0 && !access_fold_knows(&access->fold, &access->heard)) {
        err = access_change_add_end(change, &access->heard); // it may be lost
    }
    if (err == 0 && request->which == ACCESS_OFF && cluster_access_is_forced(access)) {
        err = access_change_add_end(change, &ACCESS_SEEDED_ON);
    }
    return err ? err : end_named(change);
}

static int add_events(struct access_change *change, struct bytes fetched_keys)
{
    const bool is_removal = change->call->request.access.which == ACCESS_REMOVE;
    if (change->kind == ACCESS_SWITCHED_ON) {
        return add_switch(change);
    }
    if (is_removal && end_named(change)) {
        return ERR_MEMORY;
    }
    if (change->kind != ACCESS_GRANTED) {
        return login_request_add_events(change, fetched_keys);
    }
    return is_removal ? 0 : token_request_add_events(change);
}

// --- Changes -----------------------------------------------------------------------------------

static void change_free(struct access_change *change)
{
    if (!change) {
        return;
    }
    list_remove(&change->link);
    timer_clear(&change->cluster->service->timers, &change->timer);
    buffer_deinit(&change->events);
    buffer_deinit(&change->runs);
    free(change);
}

static void say_what_was_done(const struct access_change *change, struct buffer *out)
{
    const struct request_access *request = &change->call->request.access;
    const int length = (int)request->name.length;
    const char *name = (const char *)request->name.data;
    struct login_terms terms;
    if (is_switch(request)) {
        say_more(out, "access is %s", request->which == ACCESS_ON ? "on" : "off");
    } else if (request->which == ACCESS_TRUST) {
        say_more(out, "trusted %.*s", length, name);
    } else if (change->kind == ACCESS_BLOCKED && access_terms_of(request->rights, &terms) == 0) {
        const struct bytes who =
            terms.subject.length > 0 ? terms.subject : bytes_of_text("the nameless certificates");
        say_more(out, "%s %.*s of %.*s", request->which == ACCESS_BLOCK ? "blocked" : "unblocked",
                 (int)who.length, (const char *)who.data, length, name);
    } else {
        const char *verb = request->which == ACCESS_ADD      ? "added"
                           : request->which == ACCESS_CHANGE ? "changed"
                                                             : "removed";
        say_more(out, "%s %s %.*s", verb, access_kind_noun(change->kind), length, name);
    }
    if (change->rules_ended > 0) {
        say_more(out, " and its %u rule%s", change->rules_ended,
                 change->rules_ended == 1 ? "" : "s");
    }
    if (change->blocks_left > 0) {
        say_more(out, "; its blocks count again if you trust a source with this name");
    }
    if (change->dropped[0] != '\0') {
        say_more(out, "; it no longer has: ");
        (void)!buffer_append(out, bytes_of_text(change->dropped));
    }
}

static const char *consequence_of_ignorance(const struct access_change *change)
{
    const enum access_request_kind which = change->call->request.access.which;
    if (which == ACCESS_REMOVE) {
        return change->kind == ACCESS_GRANTED ? ", and accept the token"
                                              : ", and accept its logins";
    }
    return which == ACCESS_BLOCK ? ", and accept the login" : "";
}

static void change_done(struct access_change *change)
{
    struct call *call = change->call;
    if (!call) {
        change->cluster->access.seed_at = change->cluster->service->now;
        change_free(change);
        return;
    }
    say_what_was_done(change, &call->details);
    call->reply.access.has_unreached = !say_who_knows(
        change->cluster, change->last, consequence_of_ignorance(change), &call->details);
    answer_call(change->cluster, call);
    change_free(change);
}

static void waited_enough(struct timer *timer)
{
    change_done(container_of(timer, struct access_change, timer));
}

// NULL: no memory.
static struct access_change *change_new(struct cluster *cluster, struct call *call)
{
    struct access_change *change = calloc(1, sizeof *change);
    if (!change) {
        return NULL;
    }
    list_init(&change->link);
    change->cluster = cluster;
    change->call = call;
    change->kind = call ? kind_of(cluster, &call->request.access) : ACCESS_GRANTED;
    change->timer.expired = waited_enough;
    return change;
}

void cluster_access_store_seed(struct cluster *cluster)
{
    struct cluster_access *access = &cluster->access;
    const struct cluster_view *view = &cluster->node->view;
    if (uuid_is_zero(&access->seeded_token) || access->is_closed || cluster->is_over ||
        !list_is_empty(&access->changes) || atomic_load(&view->may_lack_tokens) ||
        !atomic_load(&view->may_produce) ||
        !instant_reached(access->seed_at, cluster->service->now)) {
        return;
    }
    struct access_event token;
    bool stores_token = cluster_access_has_unstored_token(access, &token);
    bool stores_on = cluster_access_is_forced(access) && check_members(cluster, NULL) == 0;
    if (!stores_token && !stores_on) {
        // Most turns end here: do not search the fold in each of them.
        if (!cluster_access_is_forced(access)) {
            access->seed_at = INSTANT_NEVER;
        }
        return;
    }
    access->seed_at = instant_add(cluster->service->now, duration_ms(SEED_AGAIN_MS));
    struct access_change *change = change_new(cluster, NULL);
    if (!change) {
        return;
    }
    token.cluster = node_identity(cluster->node)->cluster;
    if ((stores_token && access_change_add(change, &token) != 0) ||
        (stores_on && add_on(change, &(struct access_event){.about = ACCESS_SEEDED_ON}) != 0)) {
        change_free(change);
        return;
    }
    access_change_store(change);
}

int cluster_access_store_keys(struct cluster *cluster, const struct access_event *source,
                              const struct login_terms *terms, struct bytes keys)
{
    struct access_change *change = change_new(cluster, NULL);
    if (!change) {
        return ERR_MEMORY;
    }
    change->kind = ACCESS_KEYS;
    if (access_change_add_keys(change, source, terms, keys)) {
        change_free(change);
        return ERR_MEMORY;
    }
    access_change_store(change);
    return 0;
}

static void audit_seed(const struct access_change *change)
{
    struct bytes rest = buffer_bytes(&change->events);
    while (rest.length > 0) {
        struct event event;
        struct access_event seed = {0};
        event_next_trusted(&rest, &event);
        int err = access_event_decode(event.data, &seed);
        assert(err == 0);
        const struct request request = {
            .kind = REQUEST_ACCESS,
            .access = {.which = seed.kind == ACCESS_GRANTED ? ACCESS_ADD : ACCESS_ON,
                       .name = seed.name,
                       .rights = seed.rights},
        };
        audit_record_configured(change->cluster->service, &request);
    }
}

void cluster_access_appended(struct append *append)
{
    struct access_change *change = container_of(append, struct access_change, append);
    struct service *service = change->cluster->service;
    int err = append->result;
    if (change->kind == ACCESS_KEYS) {
        issuer_keys_stored(&change->cluster->access, err,
                           (struct event_id){.counter = append->first, .actor = append->actor});
        change_free(change);
        return;
    }
    if (err && !change->call) {
        service_log(service, LOG_WARNING,
                    "cannot store the events of admin_token_file: %s: trying again",
                    err_text(err < 0 ? err : ERR_UNKNOWN));
        change_free(change);
        return;
    }
    if (err) {
        call_refuse(service->node, change->call,
                    err == ERR_FULL ? WIRE_DISK_FULL : WIRE_UNKNOWN_OUTCOME,
                    err_text(err < 0 ? err : ERR_UNKNOWN));
        change_free(change);
        return;
    }
    if (!change->call) {
        audit_seed(change);
    }
    change->last = (struct event_id){.counter = append->first + change->events_count - 1,
                                     .actor = append->actor};
    if (change->cluster->is_over ||
        timer_set(&service->timers, &change->timer, service_timeout_at(service, SPREAD_WAIT_MS))) {
        change_done(change);
    }
}

static bool must_wait(struct cluster *cluster, const struct request_access *request)
{
    if (is_switch(request)) {
        return false;
    }
    const bool is_of_logins = access_kind_is_of_logins(kind_of(cluster, request));
    LIST_FOR_EACH(&cluster->access.changes, link)
    {
        const struct access_change *change = container_of(link, struct access_change, link);
        bool is_related =
            change->call && (bytes_equal(change->call->request.access.name, request->name) ||
                             (is_of_logins && access_kind_is_of_logins(change->kind)));
        if (is_related && (event_id_is_none(change->last) ||
                           !version_vector_covers(&cluster->scan.seen, change->last))) {
            return true;
        }
    }
    return false;
}

// Refuses or begins a call of the waiting list, unless it has to wait for an issuer's keys. It is
// checked again when they are there, because other changes do not wait for it.
static void try_call(struct cluster *cluster, struct call *call)
{
    const struct request_access *request = &call->request.access;
    struct reason reason = {.text = "this node is stopping"};
    struct login_terms source;
    struct bytes keys = {0};
    enum wire_error wrong =
        cluster->is_over ? WIRE_SHUTTING_DOWN : check_change(cluster, request, &reason);
    if (!wrong && kind_of(cluster, request) == ACCESS_TRUSTED &&
        login_request_needs_keys(&cluster->access.fold, request, &source)) {
        int result = issuer_probe_ask(cluster, call, &source, &keys, &reason);
        if (result == KEY_FETCH_RUNNING) {
            return;
        }
        wrong = result == 0 ? 0 : result == ERR_BUSY ? WIRE_BUSY : WIRE_REFUSED;
    }
    list_remove(&call->letter.link);
    struct access_change *change = wrong ? NULL : change_new(cluster, call);
    if (!wrong && (!change || add_events(change, keys))) {
        wrong = WIRE_BUSY;
        reason_set(&reason, 0, TEXT_NO_MEMORY);
    }
    issuer_probe_end(cluster, call);
    if (wrong) {
        change_free(change);
        call_refuse(cluster->node, call, wrong, reason.text);
    } else {
        access_change_store(change);
    }
}

static void begin_waiting(struct cluster *cluster)
{
    LIST_FOR_EACH(&cluster->access.waiting, link)
    {
        struct call *call = call_of_link(link);
        if (cluster->is_over || (!issuer_probe_is_running(cluster, call) &&
                                 !must_wait(cluster, &call->request.access))) {
            try_call(cluster, call);
        }
    }
}

void cluster_access_answer_due(struct cluster *cluster)
{
    LIST_FOR_EACH(&cluster->access.changes, link)
    {
        struct access_change *change = container_of(link, struct access_change, link);
        bool is_durable = !event_id_is_none(change->last);
        if (is_durable && (cluster->is_over || is_change_known(cluster, change->last))) {
            change_done(change);
        }
    }
    begin_waiting(cluster);
}

// --- Requests ----------------------------------------------------------------------------------

void cluster_access_take_request(struct cluster *cluster, struct call *call)
{
    const struct request_access *request = &call->request.access;
    const struct cluster_access *access = &cluster->access;
    struct buffer *text = &call->details;
    struct reason reason = {0};
    enum wire_error wrong = 0;
    if (request->which == ACCESS_SOCKET) {
        say_more(text, "%s", cluster->config.socket ? cluster->config.socket : "");
    } else if (request->which == ACCESS_LIST || request->which == ACCESS_LOGINS) {
        int err = request->which == ACCESS_LIST
                      ? access_rows_of_tokens(&access->fold, &call->rows)
                      : access_rows_of_logins(&access->fold, cluster->node, &call->rows);
        wrong = err ? WIRE_BUSY : 0;
        call->reply.access.rows = buffer_bytes(&call->rows);
        reason_set(&reason, 0, TEXT_NO_MEMORY);
    } else if (request->which == ACCESS_ON && access->is_on && !access->is_closed) {
        say_more(text, "access is on already");
    } else if (request->which == ACCESS_OFF && uuid_is_zero(&access->heard) &&
               !cluster_access_is_forced(access)) {
        say_more(text, "access is off already");
    } else {
        list_append(&cluster->access.waiting, &call->letter.link);
        begin_waiting(cluster);
        return;
    }
    if (wrong) {
        call_refuse(cluster->node, call, wrong, reason.text);
    } else {
        answer_call(cluster, call);
    }
}
