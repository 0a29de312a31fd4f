// Requests of administrators. A change is one event for each token of that name, or each ON: where
// parts of the cluster have lost sight of each other there may be several. It is answered when this
// node and every member that is linked know it, or have not said so in time; the answer names those
// that do not.
//
// A change of a token is checked against the fold, and copies from it the parts that it does not
// name. So it waits until the fold has this node's earlier changes of that token.

#include <stdarg.h>
#include <stdlib.h>

#include "proto/base/hmac.h"
#include "proto/base/message.h"
#include "proto/model/access/derived_token.h"
#include "proto/model/access/rights_text.h"
#include "proto/model/events/event.h"
#include "replication/fitness.h"
#include "replication/spread.h"
#include "server/cluster/cluster_state.h"
#include "server/session/access/audit.h"

enum {
    SEED_AGAIN_MS = 10000,         // after a failure
    EVENTS_MAX = CHUNK_EVENTS_MAX, // of one change
};

struct access_change {
    struct list_node link;
    struct cluster *cluster;
    struct call *call; // NULL: the change is of admin_token_file
    struct buffer events;
    uint32_t events_count;
    struct append append;
    struct append_run run;
    struct event_id last; // of its events, once they are durable; none: they are in the store
    struct timer timer;   // then it is answered, even if members do not know it
    char dropped[RIGHTS_SUMMARY_SIZE]; // the rights that the token loses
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
// Returns whether all members know it.
static bool say_who_knows(const struct cluster *cluster, struct event_id id, bool is_removal,
                          struct buffer *out)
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
        say_more(out, ". Until they are connected, these do not%s: ",
                 is_removal ? ", and accept the token" : "");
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

// The next that holds of what the request names: tokens, or the ONs; *next is 0 at first.
static bool next_named(const struct cluster *cluster, const struct request_access *request,
                       uint32_t *next, struct access_event *event_out)
{
    const struct access_fold *fold = &cluster->access.fold;
    return is_switch(request) ? access_fold_next(fold, ACCESS_SWITCHED_ON, next, event_out)
                              : access_fold_next_named(fold, request->name, next, event_out);
}

// Sets the token's expiry, and returns its parts, as the request changes them. The parts that the
// request does not name stay.
static struct access_grant change_token(const struct request_access *request,
                                        struct access_event *token)
{
    struct access_grant grant = access_grant_of(token->rights);
    struct access_grant asked = access_grant_of(request->rights);
    if (asked.rights.length > 0) {
        grant.rights = asked.rights;
    }
    if (asked.has_limit) {
        grant.connections_max = asked.connections_max;
    }
    if (request->expires_ms != ACCESS_SAME_EXPIRY) {
        token->expires_ms = request->expires_ms;
    }
    return grant;
}

// ERR_MEMORY.
static int encode_grant(const struct access_grant *grant, struct buffer *out)
{
    if (buffer_append(out, grant->rights) || (grant->key && access_key_append(out, grant->key))) {
        return ERR_MEMORY;
    }
    return grant->connections_max > 0 ? access_limit_append(out, grant->connections_max) : 0;
}

static enum wire_error check_token(const struct cluster *cluster,
                                   const struct request_access *request, struct reason *reason)
{
    const struct node_env *env = &cluster->service->env;
    bool is_new = request->which == ACCESS_ADD;
    struct access_event token = {0};
    struct rights rights;
    uint32_t next = 0;
    if (!access_name_is_valid(request->name, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    if (next_named(cluster, request, &next, &token) == is_new) {
        bool has_expired = token.expires_ms != 0 && token.expires_ms <= env->wall_ms(env->context);
        reason_set(reason, 0,
                   is_new ? "there is a token %.*s already%s: change or remove it, or choose "
                            "another name"
                          : "there is no token %.*s%s",
                   (int)request->name.length, (const char *)request->name.data,
                   is_new && has_expired ? ", which has expired" : "");
        return is_new ? WIRE_EXISTS : WIRE_NOT_FOUND;
    }
    if (request->which == ACCESS_REMOVE) {
        return 0;
    }
    struct access_grant grant = change_token(request, &token);
    if (rights_decode(&grant.rights, &rights) || grant.rights.length > 0 ||
        access_grant_of(request->rights).key) {
        reason_set(reason, 0, "these rights are not valid, or of a newer version of weir");
    } else if (rights.is_admin && grant.connections_max > 0) {
        reason_set(reason, 0,
                   "an administrator's token cannot have a limit of connections: use --connections "
                   "unlimited, or fewer rights");
    } else if (rights.may_delegate && !is_new && !grant.key) {
        reason_set(reason, 0,
                   "this token has no key to delegate with, because it was not added with "
                   "--delegate: add a new token");
    } else if (request->expires_ms != 0 && request->expires_ms <= env->wall_ms(env->context)) {
        reason_set(reason, 0, "the token would have expired already");
    } else if (rights.is_for_url && token.expires_ms == 0) {
        reason_set(reason, 0,
                   "others may see a token for URLs, so it must expire: add --expires 1d");
    } else {
        return 0;
    }
    return WIRE_INVALID_ARGUMENT;
}

static enum wire_error check_change(const struct cluster *cluster,
                                    const struct request_access *request, struct reason *reason)
{
    // First, because a node that is still starting may not know the token that the request names.
    if (!atomic_load(&cluster->node->view.may_produce)) {
        cluster_why_not(cluster->node, reason);
        return WIRE_NOT_MEMBER;
    }
    return request->which == ACCESS_ON    ? check_members(cluster, reason)
           : request->which == ACCESS_OFF ? 0
                                          : check_token(cluster, request, reason);
}

// --- Events ------------------------------------------------------------------------------------

static int add_event(struct access_change *change, const struct access_event *event)
{
    struct buffer data = {0};
    int err = access_event_encode(event, &data);
    err = err ? err
              : event_append_plain(&change->events, bytes_of_text(ACCESS_NAMESPACE),
                                   buffer_bytes(&data));
    buffer_deinit(&data);
    change->events_count += err == 0;
    return err;
}

static int add_end(struct access_change *change, const struct uuid *about)
{
    return add_event(change, &(struct access_event){.kind = ACCESS_ENDED, .about = *about});
}

// A change replaces all rights, which is easy to overlook.
static void note_dropped(struct access_change *change, const struct access_event *token)
{
    struct bytes before = access_event_rights(token);
    struct bytes after = change->call->request.access.rights;
    struct rights had;
    struct rights has;
    if (change->dropped[0] == '\0' && rights_decode(&before, &had) == 0 &&
        rights_decode(&after, &has) == 0) {
        rights_summarize(&had, &has, change->dropped);
    }
}

// Adds a token as the request changes it. `key` may be NULL.
static int add_token(struct access_change *change, struct access_event event, const uint8_t *key)
{
    struct buffer rights = {0};
    struct access_grant grant = change_token(&change->call->request.access, &event);
    grant.key = key;
    int err = encode_grant(&grant, &rights);
    if (err == 0) {
        event.rights = buffer_bytes(&rights);
        err = add_event(change, &event);
    }
    buffer_deinit(&rights);
    return err;
}

static bool needs_key(struct bytes encoded)
{
    struct rights rights;
    return rights_decode(&encoded, &rights) == 0 && rights.may_delegate;
}

// The token itself is shown once, in the answer.
static int add_new_token(struct access_change *change, struct access_event *event)
{
    const struct cluster *cluster = change->cluster;
    const struct node_env *env = &cluster->service->env;
    struct call *call = change->call;
    uint8_t token[TOKEN_LENGTH] = {0};
    uint8_t key[ED25519_KEY_LENGTH];
    bool has_key = needs_key(call->request.access.rights);
    event->kind = ACCESS_GRANTED;
    event->cluster = node_identity(cluster->node)->cluster;
    event->name = call->request.access.name;
    env->random(env->context, token, sizeof token);
    int err = sha256(bytes_of(token, sizeof token), event->hash);
    if (err == 0 && has_key) {
        err = derived_token_key(token, key);
    }
    err = err ? err : buffer_append(&call->rows, bytes_of(token, sizeof token));
    call->reply.access.token = buffer_bytes(&call->rows);
    explicit_bzero(token, sizeof token);
    return err ? err : add_token(change, *event, has_key ? key : NULL);
}

// A node that holds what it names knows all that this node knows of access.
static int add_on(struct access_change *change, struct access_event *event)
{
    struct buffer cursor = {0};
    int err = cluster_access_append_held(&change->cluster->access, &cursor);
    event->kind = ACCESS_SWITCHED_ON;
    event->cursor = buffer_bytes(&cursor);
    err = err ? err : add_event(change, event);
    buffer_deinit(&cursor);
    return err;
}

static int add_events(struct access_change *change)
{
    const struct request_access *request = &change->call->request.access;
    const struct cluster_access *access = &change->cluster->access;
    const struct node_env *env = &change->cluster->service->env;
    struct access_event event = {0};
    uint32_t next = 0;
    int err = 0;
    env->random(env->context, event.about.bytes, sizeof event.about.bytes);
    if (request->which == ACCESS_ADD) {
        return add_new_token(change, &event);
    }
    if (request->which == ACCESS_ON) {
        err = add_on(change, &event);
    }
    if (err == 0 && is_switch(request) && !access_fold_knows(&access->fold, &access->heard)) {
        err = add_end(change, &access->heard); // it may be lost
    }
    if (err == 0 && request->which == ACCESS_OFF && cluster_access_is_forced(access)) {
        err = add_end(change, &ACCESS_SEEDED_ON);
    }
    while (err == 0 && change->events_count < EVENTS_MAX &&
           next_named(change->cluster, request, &next, &event)) {
        if (request->which == ACCESS_CHANGE) {
            note_dropped(change, &event);
            err = add_token(change, event, access_event_key(&event));
        } else {
            err = add_end(change, &event.about);
        }
    }
    return err;
}

// --- Changes -----------------------------------------------------------------------------------

static void change_free(struct access_change *change)
{
    list_remove(&change->link);
    timer_clear(&change->cluster->service->timers, &change->timer);
    buffer_deinit(&change->events);
    free(change);
}

static void change_done(struct access_change *change)
{
    static const char *const done[] = {
        [ACCESS_ADD] = "added token ",      [ACCESS_CHANGE] = "changed token ",
        [ACCESS_REMOVE] = "removed token ", [ACCESS_ON] = "access is on",
        [ACCESS_OFF] = "access is off",
    };
    struct call *call = change->call;
    if (!call) {
        change->cluster->access.seed_at = change->cluster->service->now;
        change_free(change);
        return;
    }
    const struct request_access *request = &call->request.access;
    say_more(&call->details, "%s%.*s", done[request->which], (int)request->name.length,
             (const char *)request->name.data);
    if (change->dropped[0] != '\0') {
        say_more(&call->details, "; it no longer has: ");
        (void)!buffer_append(&call->details, bytes_of_text(change->dropped));
    }
    call->reply.access.has_unreached = !say_who_knows(
        change->cluster, change->last, request->which == ACCESS_REMOVE, &call->details);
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
    change->timer.expired = waited_enough;
    return change;
}

static void change_store(struct access_change *change)
{
    list_append(&change->cluster->access.changes, &change->link);
    service_append_events(change->cluster->service, &change->append, &change->run,
                          buffer_bytes(&change->events), change->events_count, APPEND_OF_ACCESS);
}

static void change_begin(struct cluster *cluster, struct call *call)
{
    struct access_change *change = change_new(cluster, call);
    if (!change) {
        call_refuse(cluster->node, call, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    if (add_events(change)) {
        call_refuse(cluster->node, call, WIRE_BUSY, TEXT_NO_MEMORY);
        change_free(change);
        return;
    }
    change_store(change);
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
    if ((stores_token && add_event(change, &token) != 0) ||
        (stores_on && add_on(change, &(struct access_event){.about = ACCESS_SEEDED_ON}) != 0)) {
        change_free(change);
        return;
    }
    change_store(change);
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
    LIST_FOR_EACH(&cluster->access.changes, link)
    {
        const struct access_change *change = container_of(link, struct access_change, link);
        if (change->call && bytes_equal(change->call->request.access.name, request->name) &&
            (event_id_is_none(change->last) ||
             !version_vector_covers(&cluster->scan.seen, change->last))) {
            return true;
        }
    }
    return false;
}

static void begin_waiting(struct cluster *cluster)
{
    LIST_FOR_EACH(&cluster->access.waiting, link)
    {
        struct call *call = call_of_link(link);
        if (!cluster->is_over && must_wait(cluster, &call->request.access)) {
            continue;
        }
        list_remove(link);
        struct reason reason = {.text = "this node is stopping"};
        enum wire_error wrong = cluster->is_over
                                    ? WIRE_SHUTTING_DOWN
                                    : check_change(cluster, &call->request.access, &reason);
        if (wrong) {
            call_refuse(cluster->node, call, wrong, reason.text);
        } else {
            change_begin(cluster, call);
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

static int append_rows(const struct cluster *cluster, struct buffer *rows)
{
    struct access_event event;
    uint32_t next = 0;
    int err = 0;
    while (err == 0 && access_fold_next(&cluster->access.fold, ACCESS_GRANTED, &next, &event)) {
        size_t before = rows->length;
        uint8_t length[4] = {0};
        memset(event.hash, 0, sizeof event.hash);
        struct access_grant grant = access_grant_of(event.rights);
        grant.key = NULL;
        event.rights = (struct bytes){0}; // they end the row
        err = buffer_append(rows, bytes_of(length, sizeof length));
        err = err ? err : access_event_encode(&event, rows);
        err = err ? err : encode_grant(&grant, rows);
        if (err == 0) {
            store_be32(rows->data + before, (uint32_t)(rows->length - before - sizeof length));
        }
    }
    return err;
}

void cluster_access_take_request(struct cluster *cluster, struct call *call)
{
    const struct request_access *request = &call->request.access;
    const struct cluster_access *access = &cluster->access;
    struct buffer *text = &call->details;
    struct reason reason = {0};
    enum wire_error wrong = 0;
    if (request->which == ACCESS_SOCKET) {
        say_more(text, "%s", cluster->config.socket ? cluster->config.socket : "");
    } else if (request->which == ACCESS_LIST) {
        wrong = append_rows(cluster, &call->rows) ? WIRE_BUSY : 0;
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
