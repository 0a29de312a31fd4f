// Requests about sources, rules and blocks. Parts of a cluster that were cut off may each have made
// a source or rule of one name, so a request applies to all that have the name.

#include "proto/login/key_set.h"
#include "server/cluster/access_change.h"
#include "server/cluster/login_checks.h"

// An event, with its terms.
struct stored {
    struct access_event event;
    struct login_terms terms;
};

// Terms that this version cannot read count as empty.
static struct login_terms terms_of(struct bytes rights)
{
    struct login_terms terms;
    return access_terms_of(rights, &terms) == 0 ? terms : (struct login_terms){0};
}

static bool next_of_kind(const struct access_fold *fold, enum access_event_kind kind,
                         uint32_t *next, struct stored *out)
{
    if (!access_fold_next(fold, kind, next, &out->event)) {
        return false;
    }
    out->terms = terms_of(out->event.rights);
    return true;
}

static bool next_named(const struct access_fold *fold, enum access_event_kind kind,
                       struct bytes name, uint32_t *next, struct stored *out)
{
    while (access_fold_next_named(fold, name, next, &out->event)) {
        if (out->event.kind == kind) {
            out->terms = terms_of(out->event.rights);
            return true;
        }
    }
    return false;
}

static int refuse_unknown_source(struct bytes name, struct reason *reason)
{
    if (!access_name_is_valid(name, NULL)) {
        return reason_set(reason, ERR_INVALID,
                          "name a source of logins: weir access list shows them");
    }
    return reason_set(reason, ERR_NOT_FOUND,
                      "there is no source %.*s: weir access list shows the sources, and weir "
                      "access trust adds one",
                      (int)name.length, (const char *)name.data);
}

// --- Sources -----------------------------------------------------------------------------------

static struct bytes given_or(struct bytes given, struct bytes kept)
{
    return given.length > 0 ? given : kept;
}

static struct login_terms change_source(const struct login_terms *asked, struct login_terms source)
{
    if (asked->issuer.length > 0 || asked->issuer_ca.length > 0 || asked->keys.length > 0) {
        source.issuer_ca = (struct bytes){0};
        source.keys = (struct bytes){0};
    }
    return (struct login_terms){
        .issuer = given_or(asked->issuer, source.issuer),
        .audience = given_or(asked->audience, source.audience),
        .issuer_ca = given_or(asked->issuer_ca, source.issuer_ca),
        .keys = given_or(asked->keys, source.keys),
        .authority = given_or(asked->authority, source.authority),
    };
}

// Walks over the sources as the request leaves them. A new source has no id yet.
static bool next_changed_source(const struct access_fold *fold,
                                const struct request_access *request, uint32_t *next,
                                struct stored *out)
{
    const struct login_terms asked = terms_of(request->rights);
    if (request->which == ACCESS_TRUST) {
        *out = (struct stored){{.kind = ACCESS_TRUSTED, .name = request->name}, asked};
        return (*next)++ == 0;
    }
    if (!next_named(fold, ACCESS_TRUSTED, request->name, next, out)) {
        return false;
    }
    out->terms = change_source(&asked, out->terms);
    return true;
}

bool login_request_needs_keys(const struct access_fold *fold, const struct request_access *request,
                              struct login_terms *terms_out)
{
    struct stored source;
    uint32_t next = 0;
    while (request->which != ACCESS_REMOVE && next_changed_source(fold, request, &next, &source)) {
        if (login_terms_need_fetch(&source.terms)) {
            *terms_out = source.terms;
            return true;
        }
    }
    return false;
}

static uint32_t count_sources(const struct access_fold *fold)
{
    struct access_event event;
    uint32_t next = 0;
    uint32_t count = 0;
    while (access_fold_next(fold, ACCESS_TRUSTED, &next, &event)) {
        count++;
    }
    return count;
}

static int check_source(const struct access_fold *fold, const struct request_access *request,
                        uint64_t now_ms, struct reason *reason)
{
    const struct access_grant grant = access_grant_of(request->rights);
    const struct login_terms asked = terms_of(request->rights);
    if (grant.rights.length > 0 || grant.has_limit || login_terms_have_rule_part(&asked) ||
        asked.subject.length > 0) {
        return reason_set(reason, ERR_INVALID,
                          "a source has no rights, limit or claims: give them to a rule, with weir "
                          "access add --from %.*s",
                          (int)request->name.length, (const char *)request->name.data);
    }
    if (request->expires_ms != 0 && request->expires_ms != ACCESS_SAME_EXPIRY) {
        return reason_set(reason, ERR_INVALID,
                          "a source does not expire: give --expires to its rules");
    }
    if (request->which == ACCESS_TRUST && count_sources(fold) >= LOGIN_SOURCES_MAX) {
        return reason_set(reason, ERR_INVALID,
                          "a cluster can have at most %d sources: remove one, or put several "
                          "authorities into one file",
                          LOGIN_SOURCES_MAX);
    }
    struct login_terms fetched = {0};
    (void)login_request_needs_keys(fold, request, &fetched);
    struct stored source;
    uint32_t next = 0;
    while (next_changed_source(fold, request, &next, &source)) {
        const struct login_terms *terms = &source.terms;
        int err = terms->authority.length > 0 ? login_check_authority(terms, now_ms, reason)
                                              : login_check_issuer(terms, reason);
        if (err) {
            return err;
        }
        if (login_terms_need_fetch(terms) && !(bytes_equal(terms->issuer, fetched.issuer) &&
                                               bytes_equal(terms->issuer_ca, fetched.issuer_ca))) {
            return reason_set(reason, ERR_INVALID,
                              "members that were cut off have trusted different issuers under "
                              "this name: remove it, and trust each under its own name");
        }
    }
    return 0;
}

// Fixed keys are stored without the members that weir does not need.
static int add_source(struct access_change *change, struct stored source, struct bytes fetched_keys)
{
    struct key_set *fixed = NULL;
    if (source.terms.keys.length > 0) {
        if (key_set_new(source.terms.keys, &fixed, NULL)) {
            return ERR_MEMORY;
        }
        source.terms.keys = key_set_json(fixed);
    }
    if (uuid_is_zero(&source.event.about)) {
        source.event.about = access_change_draw_id(change);
    }
    int err =
        access_change_add_grant(change, source.event, (struct access_grant){0}, &source.terms);
    key_set_free(fixed);
    if (err || !login_terms_need_fetch(&source.terms)) {
        return err;
    }
    // The keys of an earlier issuer are not ended, because the source may return to that issuer.
    return access_change_add_keys(change, &source.event, &source.terms, fetched_keys);
}

// Rules beyond the size of an append stay in the list, but match no login without their source.
static int end_parts(struct access_change *change, enum access_event_kind kind,
                     const struct uuid *source)
{
    struct stored part;
    uint32_t next = 0;
    while (change->events_count < PRODUCE_EVENTS_MAX / 2 &&
           next_of_kind(&change->cluster->access.fold, kind, &next, &part)) {
        if (!uuid_equal(&part.terms.source_id, source)) {
            continue;
        }
        if (access_change_add_end(change, &part.event.about)) {
            return ERR_MEMORY;
        }
        change->rules_ended += kind == ACCESS_RULED;
    }
    return 0;
}

static int add_source_events(struct access_change *change, struct bytes fetched_keys)
{
    const struct request_access *request = &change->call->request.access;
    struct stored source;
    uint32_t next = 0;
    int err = 0;
    while (err == 0 &&
           next_changed_source(&change->cluster->access.fold, request, &next, &source)) {
        if (request->which != ACCESS_REMOVE) {
            err = add_source(change, source, fetched_keys);
        } else if (end_parts(change, ACCESS_KEYS, &source.event.about) ||
                   end_parts(change, ACCESS_RULED, &source.event.about)) {
            err = ERR_MEMORY;
        }
    }
    struct stored block;
    next = 0;
    while (request->which == ACCESS_REMOVE &&
           next_of_kind(&change->cluster->access.fold, ACCESS_BLOCKED, &next, &block)) {
        change->blocks_left += bytes_equal(block.event.name, request->name);
    }
    return err;
}

// --- Rules -------------------------------------------------------------------------------------

// Walks over the rules with the terms that the request gives them. ADD makes a rule for each source
// of that name, and these rules have no id yet.
static bool next_changed_rule(const struct access_fold *fold, const struct request_access *request,
                              uint32_t *next, struct stored *out)
{
    const struct login_terms asked = terms_of(request->rights);
    if (request->which == ACCESS_ADD) {
        struct stored source;
        if (!next_named(fold, ACCESS_TRUSTED, asked.source, next, &source)) {
            return false;
        }
        *out = (struct stored){{.kind = ACCESS_RULED, .name = request->name}, asked};
        out->terms.source_id = source.event.about;
        return true;
    }
    if (!next_named(fold, ACCESS_RULED, request->name, next, out)) {
        return false;
    }
    if (asked.claims_count > 0 || asked.is_for_anyone) {
        memcpy(out->terms.claims, asked.claims, sizeof asked.claims);
        out->terms.claims_count = asked.claims_count;
        out->terms.is_for_anyone = asked.is_for_anyone;
    }
    return true;
}

static int check_one_rule(const struct access_fold *fold, const struct request_access *request,
                          struct stored rule, uint64_t now_ms, struct reason *reason)
{
    const struct bytes asked_source = terms_of(request->rights).source;
    const struct access_entry *entry = access_fold_find(fold, &rule.terms.source_id);
    struct access_event source;
    if (asked_source.length > 0 && !bytes_equal(asked_source, rule.terms.source)) {
        return reason_set(reason, ERR_INVALID,
                          "the source of a rule cannot change: add another rule, and remove this "
                          "one");
    }
    if (!entry || access_event_decode(buffer_bytes(&entry->data), &source) != 0) {
        return reason_set(reason, ERR_INVALID,
                          "the source of this rule was removed: remove the rule, and add it again");
    }
    if (!grant_check(request, rule.event, now_ms, reason)) {
        return ERR_INVALID;
    }
    struct bytes encoded = grant_change(request, &rule.event).rights;
    struct rights rights;
    int err = rights_decode(&encoded, &rights);
    assert(err == 0);
    const struct login_terms source_terms = terms_of(source.rights);
    return login_check_rule(&rule.terms, &rights, &source_terms, reason);
}

static int check_rule(const struct access_fold *fold, const struct request_access *request,
                      uint64_t now_ms, struct reason *reason)
{
    const struct login_terms asked = terms_of(request->rights);
    if (login_terms_have_source_part(&asked) || asked.subject.length > 0 ||
        !uuid_is_zero(&asked.source_id)) {
        return reason_set(reason, ERR_INVALID,
                          "a rule has no issuer, audience, keys or authority: give them to its "
                          "source, with weir access trust or change");
    }
    if (request->which == ACCESS_ADD && asked.source.length == 0) {
        return reason_set(reason, ERR_INVALID, "a rule needs a source: add --from SOURCE");
    }
    struct stored rule;
    uint32_t next = 0;
    bool has_rule = false;
    while (next_changed_rule(fold, request, &next, &rule)) {
        int err = check_one_rule(fold, request, rule, now_ms, reason);
        if (err) {
            return err;
        }
        has_rule = true;
    }
    return has_rule ? 0 : refuse_unknown_source(asked.source, reason);
}

static int add_rule_events(struct access_change *change)
{
    const struct request_access *request = &change->call->request.access;
    struct stored rule;
    uint32_t next = 0;
    while (next_changed_rule(&change->cluster->access.fold, request, &next, &rule)) {
        if (request->which == ACCESS_ADD) {
            rule.event.about = access_change_draw_id(change);
        } else {
            grant_note_dropped(change, &rule.event);
        }
        const struct access_grant grant = grant_change(request, &rule.event);
        if (access_change_add_grant(change, rule.event, grant, &rule.terms)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// --- Blocks ------------------------------------------------------------------------------------

static bool next_block(const struct access_fold *fold, const struct request_access *request,
                       uint32_t *next, struct stored *out)
{
    const struct bytes subject = terms_of(request->rights).subject;
    while (next_of_kind(fold, ACCESS_BLOCKED, next, out)) {
        if (bytes_equal(out->event.name, request->name) &&
            bytes_equal(out->terms.subject, subject)) {
            return true;
        }
    }
    return false;
}

static int check_new_block(const struct access_fold *fold, const struct request_access *request,
                           uint64_t now_ms, struct reason *reason)
{
    if (request->expires_ms != 0 && request->expires_ms <= now_ms) {
        return reason_set(reason, ERR_INVALID, "the block would have expired already");
    }
    struct stored source;
    uint32_t next = 0;
    bool has_source = false;
    while (next_named(fold, ACCESS_TRUSTED, request->name, &next, &source)) {
        if (source.terms.authority.length > 0 || terms_of(request->rights).subject.length > 0) {
            return 0;
        }
        has_source = true;
    }
    return has_source ? reason_set(reason, ERR_INVALID,
                                   "name the login to block: the claim sub of its JWTs")
                      : refuse_unknown_source(request->name, reason);
}

static int check_block(const struct access_fold *fold, const struct request_access *request,
                       uint64_t now_ms, struct reason *reason)
{
    const struct access_grant grant = access_grant_of(request->rights);
    const struct login_terms asked = terms_of(request->rights);
    if (!grant.has_terms || grant.rights.length > 0 || grant.has_limit ||
        login_terms_have_source_part(&asked) || login_terms_have_rule_part(&asked)) {
        return reason_set(reason, ERR_INVALID,
                          "a block names a source and a login, and may expire: omit all else");
    }
    int err = login_check_subject(asked.subject, reason);
    if (err || request->which == ACCESS_BLOCK) {
        return err ? err : check_new_block(fold, request, now_ms, reason);
    }
    struct stored block;
    uint32_t next = 0;
    if (!next_block(fold, request, &next, &block)) {
        return reason_set(reason, ERR_NOT_FOUND,
                          "that login of %.*s is not blocked: weir access list shows the blocks",
                          (int)request->name.length, (const char *)request->name.data);
    }
    return 0;
}

// A repeated block gets a new id, so that an unblock which did not know of it cannot end it.
static int add_block_events(struct access_change *change)
{
    const struct request_access *request = &change->call->request.access;
    int err = 0;
    if (request->which == ACCESS_BLOCK) {
        const struct access_event event = {
            .kind = ACCESS_BLOCKED,
            .about = access_change_draw_id(change),
            .name = request->name,
            .expires_ms = request->expires_ms == ACCESS_SAME_EXPIRY ? 0 : request->expires_ms,
            .rights = request->rights,
        };
        err = access_change_add(change, &event);
    }
    struct stored block;
    uint32_t next = 0;
    while (err == 0 && next_block(&change->cluster->access.fold, request, &next, &block)) {
        err = access_change_add_end(change, &block.event.about);
    }
    return err;
}

// --- Requests ----------------------------------------------------------------------------------

enum wire_error login_request_check(const struct access_fold *fold, enum access_event_kind kind,
                                    const struct request_access *request, uint64_t now_ms,
                                    struct reason *reason)
{
    assert(access_kind_is_of_logins(kind) && request->which != ACCESS_REMOVE);
    struct login_terms asked;
    if (access_grant_of(request->rights).has_terms && access_terms_of(request->rights, &asked)) {
        reason_set(reason, 0,
                   "these terms are not valid, or of a newer version of weir. A rule can have at "
                   "most %d claims, each as NAME=VALUE",
                   LOGIN_CLAIMS_MAX);
        return WIRE_INVALID_ARGUMENT;
    }
    int err = kind == ACCESS_TRUSTED ? check_source(fold, request, now_ms, reason)
              : kind == ACCESS_RULED ? check_rule(fold, request, now_ms, reason)
                                     : check_block(fold, request, now_ms, reason);
    if (err == ERR_MEMORY) {
        reason_set(reason, 0, TEXT_NO_MEMORY);
        return WIRE_BUSY;
    }
    return err == 0 ? 0 : err == ERR_NOT_FOUND ? WIRE_NOT_FOUND : WIRE_INVALID_ARGUMENT;
}

int login_request_add_events(struct access_change *change, struct bytes fetched_keys)
{
    assert(access_kind_is_of_logins(change->kind));
    if (change->kind == ACCESS_RULED) {
        return change->call->request.access.which == ACCESS_REMOVE ? 0 : add_rule_events(change);
    }
    return change->kind == ACCESS_TRUSTED ? add_source_events(change, fetched_keys)
                                          : add_block_events(change);
}
