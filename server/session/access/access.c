// A session's rights are those of a token here: so each loop holds what its sessions have, until it
// has looked all of them up in what comes after it.

#include "server/session/access/access.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/model/access/rights_text.h"
#include "proto/model/events/import_record.h"
#include "proto/model/events/namespace.h"
#include "proto/model/removal/misdating.h"
#include "proto/model/removal/removal.h"
#include "proto/model/requests/request_type.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "proto/text/calendar.h"
#include "server/session/access/client_login.h"
#include "server/session/access/derived_access.h"
#include "server/session/access/token_limit.h"
#include "server/session/access/token_log.h"
#include "server/session/access/token_place.h"
#include "server/session/access/token_table.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

static const struct rights NO_RIGHTS;

static const struct denial NEEDS_TOKEN = {
    WIRE_DENIED,
    "this node needs a token: set WEIR_TOKEN to yours, or ask an "
    "administrator for one (weir access add). On its machine, root and the node's user need none "
    "with --socket DATA_DIR/socket",
    DETAIL_NEEDS_TOKEN};
static const struct denial NEEDS_ACCESS_ON = {
    WIRE_DENIED,
    "clients on other machines are refused while access is off: give yours tokens (weir access "
    "add) and run weir access on, or start this node with native: open (WEIR_NATIVE=open)"};
static const struct denial UNKNOWN_TOKEN = {
    WIRE_DENIED,
    "this token is not valid here: it was removed, has expired or is of another cluster; ask an "
    "administrator of the cluster for a new one (weir access add)",
    DETAIL_UNKNOWN_TOKEN};
static const struct denial UNKNOWN_MAKER = {
    WIRE_DENIED,
    "the maker of this derived token is not valid here: it lacks the right --delegate, "
    "was removed, has expired or is of another cluster"};
static const struct denial ACCESS_CLOSED = {
    WIRE_BUSY, // another node may know it
    "this node has not caught up with the cluster, and does not know yet who may do what: use "
    "another one, or try again"};
// The missing change may remove any token, so even those of administrators are refused.
static const struct denial ACCESS_CLOSED_AND_FULL = {
    WIRE_BUSY,
    "this node's disk is full, so it lacks a change of access and accepts no token: use another "
    "node, or free disk space. On its machine, root and the node's user can still use weir "
    "--socket DATA_DIR/socket"};
static const struct denial ACCESS_RETIRED = {
    WIRE_BUSY, "this node is retired, and no longer learns which tokens are valid: use another "
               "node. On its machine, root and the node's user can use --socket DATA_DIR/socket"};

struct access {
    atomic_uint references;
    bool is_on;
    bool is_closed;
    bool is_retired;
    bool may_lack_tokens; // an unknown token may be valid
    struct token_table tokens;
    struct trust_table *trust;
};

void access_unref(struct access *access)
{
    if (!access || atomic_fetch_sub_explicit(&access->references, 1, memory_order_acq_rel) > 1) {
        return;
    }
    token_table_deinit(&access->tokens);
    trust_table_unref(access->trust);
    free(access);
}

// --- Nodes and sessions ------------------------------------------------------------------------

int node_set_access(struct node *node, struct access_fold *fold, bool is_on, bool is_closed,
                    uint64_t now_ms, uint64_t *until_ms)
{
    struct access *before = node->access; // only the caller's thread replaces it
    struct access *access = malloc(sizeof *access);
    if (!access ||
        trust_table_renew(before ? before->trust : NULL, node, fold, now_ms, &access->trust)) {
        free(access);
        return ERR_MEMORY;
    }
    if (token_table_init(&access->tokens, before ? &before->tokens : NULL, fold, now_ms)) {
        trust_table_unref(access->trust);
        free(access);
        return ERR_MEMORY;
    }
    uint64_t expires_ms = MIN(token_table_expiry_ms(&access->tokens), access->trust->until_ms);
    *until_ms = expires_ms < *until_ms ? expires_ms : *until_ms;
    atomic_init(&access->references, 1);
    access->is_on = is_on;
    access->is_closed = is_closed;
    access->is_retired = atomic_load(&node->view.is_retired);
    access->may_lack_tokens = atomic_load(&node->view.may_lack_tokens);
    pthread_mutex_lock(&node->why_lock);
    node->access = access;
    atomic_fetch_add(&node->access_version, 1);
    pthread_mutex_unlock(&node->why_lock);
    access_unref(before);
    for (uint32_t i = 0; i < node->services_max; i++) {
        if (node->services[i]) {
            service_wake(node->services[i]);
        }
    }
    return 0;
}

// NULL: it is not known.
static const struct access_token *find_token(const struct access *access,
                                             const uint8_t hash[HMAC_LENGTH])
{
    return access ? token_table_find(&access->tokens, hash) : NULL;
}

static void remember_token(struct session *session, struct bytes name, uint64_t expires_ms)
{
    assert(name.length < sizeof session->token_name);
    memcpy(session->token_name, name.data, name.length);
    session->token_name[name.length] = '\0';
    session->token_expires_ms = expires_ms;
}

static void remember_if_expired(const struct access *access, struct session *session)
{
    const struct expired_token *expired =
        access ? expired_tokens_find(&access->tokens.expired, session->token_hash) : NULL;
    if (expired) {
        remember_token(session, bytes_of_text(expired->name), expired->expires_ms);
    }
}

// Returns why the session's derived token is not valid now, or NULL.
static const struct denial *check_derived(const struct access *access, struct session *session)
{
    struct derived_access *derived = session->derived;
    const struct access_token *maker =
        access ? token_table_find_maker(&access->tokens, derived->token.maker) : NULL;
    if (!maker) {
        return access && access->may_lack_tokens ? &ACCESS_CLOSED : &UNKNOWN_MAKER;
    }
    const struct denial *denial = derived_access_check(derived, &maker->rights, maker->key);
    if (!denial) { // a forged token may name any maker
        remember_token(session, maker->name, maker->expires_ms);
    }
    return denial;
}

// Returns why the session's login is not valid now, or NULL.
static const struct denial *check_login(const struct access *access, struct session *session)
{
    static const struct trust_table NO_TRUST;
    const struct denial *denial = client_login_check(session, access ? access->trust : &NO_TRUST,
                                                     access ? &access->tokens : NULL);
    if (denial) {
        bool is_doubtful = access && access->may_lack_tokens && !session->login->is_denial_certain;
        return is_doubtful ? &ACCESS_CLOSED : denial;
    }
    const struct access_token *rule = session_valid_token(session);
    assert(rule);
    remember_token(session, rule->name, rule->expires_ms);
    session->is_admin = session->login->rights->is_admin;
    session->rights = session->is_admin ? NULL : session->login->rights;
    return NULL;
}

static void judge(struct session *session)
{
    if (session->denied == &TOKEN_LIMIT_EXCEEDED) {
        session->rights = &NO_RIGHTS;
        return;
    }
    const struct access *access = session->service->access;
    const struct access_token *token =
        session->has_token ? find_token(access, session->token_hash) : NULL;
    if (token) {
        remember_token(session, token->name, token->expires_ms);
    } else if (session->has_token) {
        remember_if_expired(access, session);
    }
    session->rights = NULL;
    session->denied = NULL;
    session->is_admin = session->is_from_socket && !session->derived;
    if (session->is_inside || session->is_admin) {
        return;
    }
    if (access && access->is_closed && access->is_retired) {
        session->denied = &ACCESS_RETIRED;
    } else if (access && access->is_closed) {
        bool is_full = store_refusal(session->service->node->store, NULL) == ERR_FULL;
        session->denied = is_full ? &ACCESS_CLOSED_AND_FULL : &ACCESS_CLOSED;
    } else if (session->needs_access_on && service_is_open(session->service)) {
        session->denied = &NEEDS_ACCESS_ON;
    } else if (session->derived) {
        session->denied = check_derived(access, session);
        session->rights = &session->derived->token.rights;
    } else if (session->login) {
        session->denied = check_login(access, session);
    } else if (token) {
        session->is_admin = token->rights.is_admin;
        session->rights = token->rights.is_admin ? NULL : &token->rights;
    } else if (session->has_token) {
        session->denied = access && access->may_lack_tokens ? &ACCESS_CLOSED : &UNKNOWN_TOKEN;
    } else if (!service_is_open(session->service)) {
        session->denied = &NEEDS_TOKEN;
    }
    if (session->denied) {
        session->rights = &NO_RIGHTS;
    }
}

const struct token_table *access_tokens(const struct access *access)
{
    return &access->tokens;
}

const struct trust_table *access_trust(const struct access *access)
{
    return access->trust;
}

struct bytes service_authority_names(const struct service *service)
{
    return service->access ? buffer_bytes(&service->access->trust->authority_names)
                           : (struct bytes){0};
}

const struct access_token *session_valid_token(const struct session *session)
{
    const struct access *access = session->service->access;
    if (!access || session->denied) {
        return NULL;
    }
    if (session->derived) {
        return token_table_find_maker(&access->tokens, session->derived->token.maker);
    }
    const struct uuid *rule = session->login ? client_login_rule(session->login, 0) : NULL;
    if (rule) {
        return token_table_find_id(&access->tokens, rule);
    }
    return session->has_token ? find_token(access, session->token_hash) : NULL;
}

bool session_take_place(struct session *session, struct token_place *place, struct reason *why_out)
{
    const struct access_token *token = session_valid_token(session);
    uint32_t limit = token && !session->is_admin ? token->connections_max : 0;
    if (token_place_move(place, session->service, token, limit)) {
        session->place = place;
        token_place_set_device(place, session->protocol == PROTOCOL_MQTT);
        return true;
    }
    assert(token);
    reason_set(why_out, ERR_BUSY,
               "%s \"%.*s\" has its maximum of %u connections at this node: close some, or ask "
               "an administrator to raise it (weir access change --connections)",
               token->is_rule ? "rule" : "token", (int)token->name.length,
               (const char *)token->name.data, limit);
    token_log_excess(session->service, session->address, why_out->text);
    return false;
}

static void log_unknown_token(const struct session *session)
{
    struct reason why = {.text = "it was removed, has expired or is of another cluster"};
    bool is_named = session->token_name[0] != '\0';
    if (is_named && session->token_expires_ms <= session->service->access->tokens.now_ms) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(session->token_expires_ms, time);
        reason_set(&why, 0, "token \"%s\" expired at %s", session->token_name, time);
    } else if (is_named) {
        reason_set(&why, 0, "token \"%s\" was removed", session->token_name);
    }
    token_log_refusal(session->service, session->address, why.text);
}

bool session_look_up(struct session *session)
{
    const struct rights *before = session->rights;
    const struct denial *denied_before = session->denied;
    judge(session);
    if (session->place) { // token_limit.h ends the connections beyond a limit
        (void)token_place_move(session->place, session->service, session_valid_token(session), 0);
    }
    if (session->denied == &UNKNOWN_TOKEN && denied_before != &UNKNOWN_TOKEN) {
        log_unknown_token(session);
    }
    // Every derived token expires, so these refusals would crowd out the others.
    if (session->derived && session->denied && session->denied != denied_before &&
        session->denied->code == WIRE_DENIED && derived_access_left_ms(session->derived) > 0) {
        token_log_refusal(session->service, session->address, session->denied->text);
    }
    return before != session->rights &&
           !(before && session->rights && rights_equal(before, session->rights));
}

int session_set_token(struct session *session, struct bytes token)
{
    session->has_token = token.length > 0;
    int err = session->has_token ? sha256(token, session->token_hash) : 0;
    if (err == 0) {
        (void)session_look_up(session);
    }
    return err;
}

int session_set_derived_token(struct session *session, struct bytes token)
{
    assert(!session->has_token && !session->derived && !session->login && !session->is_inside);
    int err = derived_access_new(session, token, &session->derived);
    if (err == 0) {
        (void)session_look_up(session);
    }
    return err;
}

int session_set_login(struct session *session, struct bytes jwt, struct bytes certificates)
{
    assert(!session->has_token && !session->derived && !session->login && !session->is_inside);
    int err =
        client_login_new(jwt.length > 0 ? jwt : certificates, jwt.length > 0, &session->login);
    if (err == 0) {
        (void)session_look_up(session);
    }
    return err;
}

uint64_t session_left_ms(const struct session *session)
{
    if (session->derived) {
        return derived_access_left_ms(session->derived);
    }
    const uint64_t now_ms = session->service->env.wall_ms(session->service->env.context);
    return MAX(session->login->proof.expires_ms, now_ms) - now_ms;
}

struct bytes session_derived_token(const struct session *session)
{
    return session->derived ? session->derived->bytes : (struct bytes){0};
}

void session_set_inside(struct session *session)
{
    session->is_inside = true;
    (void)session_look_up(session);
}

void session_set_address(struct session *session, const char *address)
{
    snprintf(session->address, sizeof session->address, "%s", address);
}

void session_set_local(struct session *session)
{
    session->is_local = true;
}

void session_require_access_on(struct session *session)
{
    session->needs_access_on = true;
    (void)session_look_up(session);
}

void session_set_administrator(struct session *session)
{
    session->is_from_socket = true;
    (void)session_look_up(session);
}

bool access_is_closed(const struct access *access)
{
    return access && access->is_closed;
}

bool service_is_open(const struct service *service)
{
    const struct access *access = service->access;
    return !access || (!access->is_on && !access->is_closed);
}

struct access *service_take_access(struct service *service)
{
    struct node *node = service->node;
    struct access *before = service->access;
    pthread_mutex_lock(&node->why_lock);
    service->access = node->access;
    if (service->access) {
        atomic_fetch_add(&service->access->references, 1);
    }
    service->access_version = atomic_load(&node->access_version);
    pthread_mutex_unlock(&node->why_lock);
    return before;
}

// --- What a session may do ---------------------------------------------------------------------

const struct denial *session_denial(const struct session *session)
{
    return session->denied;
}

enum error_detail session_denial_detail(const struct session *session, enum wire_error code)
{
    return session->denied && session->denied->code == code ? session->denied->detail : DETAIL_NONE;
}

bool session_may_monitor(const struct session *session)
{
    return !session->rights || session->rights->may_monitor;
}

const struct rights *session_rights(const struct session *session)
{
    return session->rights;
}

struct bytes session_token_name(const struct session *session)
{
    assert(!session->derived);
    const struct access_token *token = session_valid_token(session);
    assert(token);
    return session->login ? bytes_of_text(session->login->name) : token->name;
}

bool session_has_url_token(const struct session *session)
{
    return session->rights && session->rights->is_for_url;
}

// A producer may learn which policies limit its namespace.
static bool asks_for_own_policies(const struct session *session, const struct request *request)
{
    return request->kind == REQUEST_RETENTION && request->retention.policy.glob.length > 0 &&
           rights_cover_name(&session->rights->produce, request->retention.policy.glob);
}

const struct denial *access_refuses(const struct session *session, const struct request *request)
{
    static const struct denial NEEDS_ADMINISTRATOR = {
        WIRE_DENIED,
        "only administrators may do that: use a token from `weir access add NAME --admin`. The "
        "command `weir` needs none on the node's own machine, as the node's user or as root"};
    static const struct denial NEEDS_MONITOR = {
        WIRE_DENIED, "only administrators may do that, and tokens with the right --monitor: use "
                     "such a token, or none on the node's own machine, as its user or as root"};
    // A visitor could take the events of its maker's workers, or leave subscriptions behind.
    static const struct denial NEEDS_ORDINARY_TOKEN = {
        WIRE_DENIED, "a derived token cannot use durable subscriptions: use an ordinary token"};
    enum request_permission permission = request_type_of(request->kind)->permission;
    bool is_monitoring =
        (request->kind == REQUEST_ACCESS && request->access.which == ACCESS_CLIENTS) ||
        (request->kind == REQUEST_ACCESS && request->access.which == ACCESS_SESSIONS) ||
        (request->kind == REQUEST_RETENTION && request->retention.which == RETENTION_LIST) ||
        (request->kind == REQUEST_CLUSTER && request->cluster.which == CLUSTER_STATUS);
    bool is_socket_path = request->kind == REQUEST_ACCESS && request->access.which == ACCESS_SOCKET;
    if (permission == PERMISSION_ANYBODY || (is_socket_path && session->is_local)) {
        return NULL;
    }
    if (session->denied) {
        return session->denied;
    }
    if (session->derived && request_type_of(request->kind)->rights_offset != 0) {
        return &NEEDS_ORDINARY_TOKEN;
    }
    if (is_monitoring && request->kind == REQUEST_CLUSTER && request->cluster.is_forced &&
        !session->derived) {
        return NULL; // the answer has only states and counters
    }
    if (is_monitoring) {
        return session_may_monitor(session) || asks_for_own_policies(session, request)
                   ? NULL
                   : &NEEDS_MONITOR;
    }
    bool is_allowed = permission == PERMISSION_CLIENT || session->is_admin ||
                      (permission == PERMISSION_UNRESTRICTED && !session->rights);
    return is_allowed ? NULL : &NEEDS_ADMINISTRATOR;
}

// The MQTT front end reads records for its own use, and never sends them to its client.
static bool may_read_records(const struct session *session)
{
    return session->is_inside || (session->protocol == PROTOCOL_MQTT && !session->denied);
}

bool access_shows(const struct session *session, const struct event *event)
{
    const struct rights *rights = session->rights;
    if (namespace_is_session(event->name)) {
        return may_read_records(session);
    }
    if ((session->derived && namespace_is_system(namespace_without_retained(event->name))) ||
        (rights && namespace_is_imports(event->name))) {
        return false;
    }
    return !namespace_is_hidden(event->name) &&
           (!rights || rights_cover_event(&rights->consume, event) ||
            rights_cover_event(&rights->read, event));
}

static bool is_removals(struct bytes name)
{
    return bytes_equal(name, bytes_of_text(REMOVALS_NAMESPACE));
}

static bool covers(const struct session *session, const struct filter *filter,
                   const struct glob *glob)
{
    bool is_exact;
    struct bytes prefix = glob_prefix(glob, &is_exact);
    const struct rights_list *within = filter_within(filter);
    if (namespace_is_session(prefix)) {
        return may_read_records(session);
    }
    if ((is_exact && namespace_is_hidden(prefix)) || namespace_is_timer(prefix) ||
        (session->derived && namespace_is_system(namespace_without_retained(prefix)))) {
        return false;
    }
    if (!session->rights) {
        return true;
    }
    struct rights_list room;
    const struct rights_list *readable = rights_readable(session->rights, &room);
    bool is_narrowed = within && rights_cover_filter(readable, within->entries, within->count);
    if (is_exact && namespace_is_imports(prefix)) {
        return session->rights->produce.count > 0 && readable->count > 0 &&
               (!within || is_narrowed);
    }
    if (is_exact && bytes_equal(prefix, bytes_of_text(CLOCKS_NAMESPACE))) {
        return readable->count > 0; // a reader needs the misdatings to tell the age of an event
    }
    bool is_about_others = namespace_is_parked(prefix) || (is_exact && is_removals(prefix));
    return rights_cover_glob(readable, glob) || (is_about_others && is_narrowed);
}

bool access_covers(const struct session *session, const struct filter *filter)
{
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        if (!covers(session, filter, filter_glob(filter, i))) {
            return false;
        }
    }
    return true;
}

static int refuse_filter(const struct session *session, struct reason *reason)
{
    struct buffer names = {0};
    if (!session->rights) {
        return reason_set(
            reason, ERR_DENIED,
            "events of " ACCESS_NAMESPACE " are for members only: use weir access. "
            "So are the records of timers and of MQTT sessions: use weir timers or weir mqtt");
    }
    int err = access_append_entries(session, ", ", &names);
    bool is_short = err == 0 && names.length > 0 && names.length <= REASON_LENGTH_MAX / 2;
    struct bytes shown = is_short ? buffer_bytes(&names) : bytes_of_text("what it was made for");
    reason_set(reason, ERR_DENIED,
               "this token has no right to read all of that, only %.*s: ask for less, or ask an "
               "administrator for more rights",
               (int)shown.length, (const char *)shown.data);
    buffer_deinit(&names);
    return ERR_DENIED;
}

static bool names_imports(const struct filter *filter)
{
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        bool is_exact;
        if (namespace_is_imports(glob_prefix(filter_glob(filter, i), &is_exact)) && is_exact) {
            return true;
        }
    }
    return false;
}

// Whether the conditions select the import records of this writer.
static bool selects_writer(const struct filter_conditions *conditions, const char *writer)
{
    return conditions->attributes_count == 1 &&
           bytes_equal(conditions->attributes->name, bytes_of_text(IMPORT_RECORD_WRITER)) &&
           bytes_equal(conditions->attributes->value, bytes_of_text(writer));
}

int access_filter(const struct session *session, const struct filter_entry *entries, size_t count,
                  const struct filter_conditions *conditions, struct filter **filter_out,
                  struct reason *reason)
{
    struct filter_conditions own = conditions ? *conditions : (struct filter_conditions){0};
    struct rights_list room;
    const struct rights_list *consume =
        session->rights ? rights_readable(session->rights, &room) : NULL;
    struct filter_entry readable[PATTERNS_MAX];
    if (consume && count == 0) {
        entries = readable;
        count = rights_to_filter(consume, readable);
    }
    if (consume && count == 0) {
        return refuse_filter(session, reason);
    }
    for (size_t i = 0; i < count && consume && conditions; i++) {
        struct bytes text = entries[i].text;
        bool is_about_others = namespace_is_parked(text) || is_removals(text) ||
                               (namespace_is_imports(text) && own.attributes_count == 0);
        own.within = is_about_others ? consume : own.within;
    }
    // A token reads only the import records that count for it.
    struct attribute_match writer = {.name = bytes_of_text(IMPORT_RECORD_WRITER)};
    bool may_read_imports = !consume || own.within || selects_writer(&own, IMPORT_WRITER_UNLIMITED);
    if (consume && !session->denied && !session->derived && count == 1 &&
        namespace_is_imports(entries->text) && selects_writer(&own, IMPORT_WRITER_OWN)) {
        writer.value = session_token_name(session);
        own.attributes = &writer;
        may_read_imports = true;
    }
    int err = filter_new_with(entries, count, &own, filter_out, reason);
    if (err == 0 && (!access_covers(session, *filter_out) ||
                     (!may_read_imports && names_imports(*filter_out)))) {
        filter_unref(*filter_out);
        *filter_out = NULL;
        return refuse_filter(session, reason);
    }
    return err;
}

int access_append_entries(const struct session *session, const char *between, struct buffer *out)
{
    struct rights_list room;
    const struct rights_list *readable = rights_readable(session->rights, &room);
    uint8_t text[RIGHTS_TEXT_BYTES_MAX];
    for (uint32_t i = 0; i < readable->count; i++) {
        if ((i > 0 && buffer_append(out, bytes_of_text(between))) ||
            buffer_append(out, rights_entry_text(&readable->entries[i], text))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}
