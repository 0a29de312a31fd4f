// Requests about tokens. A rule has the same rights, limit and expiry, so it shares their checks.

#include "proto/base/hmac.h"
#include "proto/model/access/derived_token.h"
#include "server/cluster/access_change.h"

struct access_grant grant_change(const struct request_access *request, struct access_event *event)
{
    struct access_grant grant = access_grant_of(event->rights);
    struct access_grant asked = access_grant_of(request->rights);
    if (asked.rights.length > 0) {
        grant.rights = asked.rights;
    }
    if (asked.has_limit) {
        grant.connections_max = asked.connections_max;
    }
    grant.has_limit = grant.connections_max > 0;
    if (request->expires_ms != ACCESS_SAME_EXPIRY) {
        event->expires_ms = request->expires_ms;
    }
    return grant;
}

bool grant_check(const struct request_access *request, struct access_event before, uint64_t now_ms,
                 struct reason *reason)
{
    const struct access_grant asked = access_grant_of(request->rights);
    bool is_new = request->which == ACCESS_ADD;
    bool is_rule = is_new ? asked.has_terms : before.kind == ACCESS_RULED;
    const char *noun = access_kind_noun(is_rule ? ACCESS_RULED : ACCESS_GRANTED);
    struct access_grant grant = grant_change(request, &before);
    struct rights rights;
    if (asked.has_terms && !is_rule) {
        reason_set(reason, 0,
                   "%.*s is a token, so it has no source, claims, issuer or authority: change only "
                   "its rights, expiry or limit",
                   (int)request->name.length, (const char *)request->name.data);
    } else if (is_rule && grant.rights.length == 0) {
        reason_set(reason, 0, "a rule needs rights: add --read, --produce or others");
    } else if (rights_decode(&grant.rights, &rights) || grant.rights.length > 0 || asked.key) {
        reason_set(reason, 0, "these rights are not valid, or of a newer version of weir");
    } else if (is_rule && (rights.is_for_url || rights.may_delegate)) {
        reason_set(reason, 0,
                   "a rule has no secret, so it cannot have --url or --delegate: add a token for "
                   "that purpose");
    } else if (rights.is_admin && grant.connections_max > 0) {
        reason_set(reason, 0,
                   "an administrator's %s cannot have a limit of connections: use --connections "
                   "unlimited, or fewer rights",
                   noun);
    } else if (rights.may_delegate && !is_new && !grant.key) {
        reason_set(reason, 0,
                   "this token has no key to delegate with, because it was not added with "
                   "--delegate: add a new token");
    } else if (request->expires_ms != 0 && request->expires_ms <= now_ms) {
        reason_set(reason, 0, "the %s would have expired already", noun);
    } else if (rights.is_for_url && before.expires_ms == 0) {
        reason_set(reason, 0,
                   "others may see a token for URLs, so it must expire: add --expires 1d");
    } else {
        return true;
    }
    return false;
}

// A change replaces all rights, which is easy to overlook.
void grant_note_dropped(struct access_change *change, const struct access_event *before)
{
    struct bytes old_rights = access_event_rights(before);
    struct bytes new_rights = change->call->request.access.rights;
    struct rights had;
    struct rights has;
    if (change->dropped[0] == '\0' && rights_decode(&old_rights, &had) == 0 &&
        rights_decode(&new_rights, &has) == 0) {
        rights_summarize(&had, &has, change->dropped);
    }
}

// Adds a token as the request changes it. `key` may be NULL.
static int add_token(struct access_change *change, struct access_event event, const uint8_t *key)
{
    struct access_grant grant = grant_change(&change->call->request.access, &event);
    grant.key = key;
    return access_change_add_grant(change, event, grant, NULL);
}

static bool needs_key(struct bytes encoded)
{
    struct rights rights;
    return rights_decode(&encoded, &rights) == 0 && rights.may_delegate;
}

// The token itself is shown once, in the answer.
static int add_new_token(struct access_change *change)
{
    const struct cluster *cluster = change->cluster;
    const struct node_env *env = &cluster->service->env;
    struct call *call = change->call;
    uint8_t token[TOKEN_LENGTH] = {0};
    uint8_t key[ED25519_KEY_LENGTH];
    bool has_key = needs_key(call->request.access.rights);
    struct access_event event = {.kind = ACCESS_GRANTED,
                                 .about = access_change_draw_id(change),
                                 .cluster = node_identity(cluster->node)->cluster,
                                 .name = call->request.access.name};
    env->random(env->context, token, sizeof token);
    int err = sha256(bytes_of(token, sizeof token), event.hash);
    if (err == 0 && has_key) {
        err = derived_token_key(token, key);
    }
    err = err ? err : buffer_append(&call->rows, bytes_of(token, sizeof token));
    call->reply.access.token = buffer_bytes(&call->rows);
    explicit_bzero(token, sizeof token);
    return err ? err : add_token(change, event, has_key ? key : NULL);
}

int token_request_add_events(struct access_change *change)
{
    const struct request_access *request = &change->call->request.access;
    if (request->which == ACCESS_ADD) {
        return add_new_token(change);
    }
    assert(request->which == ACCESS_CHANGE);
    struct access_event token;
    uint32_t next = 0;
    int err = 0;
    while (err == 0 &&
           access_fold_next_named(&change->cluster->access.fold, request->name, &next, &token)) {
        grant_note_dropped(change, &token);
        err = add_token(change, token, access_event_key(&token));
    }
    return err;
}
