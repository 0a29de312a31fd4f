// A parsed JWT can take a hundred times its text, so a login keeps only the text and the results.
// It is proved again only when it expires or its kind of source changes. Other changes of the trust
// table need only the rules and the blocks. While a new proof waits for the loop's budget, the old
// one holds for the sources that still exist.

#include "server/session/access/client_login.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/login/jwt.h"
#include "server/session/access/fetched_keys.h"
#include "server/session/access/login_rights.h"
#include "server/session/access/proof_budget.h"
#include "server/session/access/token_log.h"
#include "server/session/access/token_table.h"
#include "server/session/session.h"

static const struct denial NO_MEMORY = {WIRE_BUSY, TEXT_NO_MEMORY};
static const struct denial FETCHING_KEYS = {
    WIRE_BUSY,
    "this node does not have the key of this JWT yet, and is asking its issuer: try "
    "again in a moment",
    DETAIL_FETCHING_KEYS};

enum { LOGIN_REFUSED = 1 };

// The state of one check.
struct login_check {
    struct client_login *login;
    const struct trust_table *trust;
    const struct trust_list *sources;
    struct jwt jwt;
    struct login_refusal refusal;
    bool has_unfit_name; // a rule would match, but for its placeholder
};

int client_login_new(struct bytes credential, bool is_jwt, struct client_login **login_out)
{
    assert(credential.length > 0);
    struct client_login *login = calloc(1, sizeof *login + credential.length);
    if (!login) {
        return ERR_MEMORY;
    }
    login->is_jwt = is_jwt;
    login->credential =
        bytes_of(memcpy(login->data, credential.data, credential.length), credential.length);
    *login_out = login;
    return 0;
}

void client_login_free(struct client_login *login)
{
    if (login) {
        buffer_deinit(&login->source_ids);
        buffer_deinit(&login->rule_ids);
        login_rights_free(login->rights);
        login_rights_free(login->rights_before);
        free(login);
    }
}

const struct uuid *client_login_rule(const struct client_login *login, size_t index)
{
    const struct uuid *ids = (const void *)login->rule_ids.data;
    return index < login->rule_ids.length / sizeof *ids ? &ids[index] : NULL;
}

bool login_name_split(struct bytes name, struct bytes *source_out, struct bytes *subject_out)
{
    const uint8_t *colon = name.length > 0 ? memchr(name.data, ':', name.length) : NULL;
    if (!colon) {
        return false;
    }
    *source_out = bytes_of(name.data, (size_t)(colon - name.data));
    *subject_out = bytes_of(colon + 1, name.length - source_out->length - 1);
    return true;
}

// --- Rules -------------------------------------------------------------------------------------

static void name_login(struct client_login *login, const struct trusted_source *source)
{
    snprintf(login->name, sizeof login->name, "%.*s:%s", (int)source->name.length,
             (const char *)source->name.data, login->proof.subject);
}

static bool is_blocked(struct login_check *check)
{
    struct client_login *login = check->login;
    for (uint32_t i = 0; i < check->sources->count; i++) {
        const struct trusted_source *source = check->sources->items[i];
        if (!(login->proof.sources >> i & 1)) {
            continue;
        }
        name_login(login, source);
        if (trust_table_blocks(check->trust, source->name, bytes_of_text(login->proof.subject))) {
            return true;
        }
    }
    return false;
}

// Returns the rule's source if the rule is for this login, or NULL.
static const struct trusted_source *match_rule(struct login_check *check,
                                               const struct login_rule *named)
{
    const struct login_terms *rule = &named->terms;
    const struct client_login *login = check->login;
    uint32_t at = 0;
    while (at < check->sources->count &&
           !uuid_equal(&check->sources->items[at]->id, &rule->source_id)) {
        at++;
    }
    if (at == check->sources->count || !(login->proof.sources >> at & 1) ||
        (login->is_jwt && rule->claims_count == 0 && !rule->is_for_anyone)) {
        return NULL;
    }
    for (uint32_t i = 0; i < rule->claims_count; i++) {
        struct bytes name;
        struct bytes value;
        if (!login->is_jwt || !login_claim_split(rule->claims[i], &name, &value) ||
            !jwt_has_claim(&check->jwt, name, value)) {
            if (check->refusal.detail.text[0] == '\0') {
                reason_set(&check->refusal.detail, 0, "for example, rule %.*s needs the claim %.*s",
                           (int)named->name.length, (const char *)named->name.data,
                           (int)rule->claims[i].length, (const char *)rule->claims[i].data);
            }
            return NULL;
        }
    }
    return check->sources->items[at];
}

// Adds the rights of the matching rules to *rights. 0, ERR_LIMIT or ERR_MEMORY.
static int collect_rights(struct login_check *check, const struct token_table *tokens,
                          struct rights **rights)
{
    struct client_login *login = check->login;
    for (size_t i = 0; i < check->trust->rules_count; i++) {
        const struct login_rule *rule = &check->trust->rules[i];
        const struct trusted_source *source = match_rule(check, rule);
        const struct access_token *token = source ? token_table_find_id(tokens, &rule->id) : NULL;
        if (!token) {
            continue;
        }
        int outcome = login_rights_add(rights, &token->rights, bytes_of_text(login->proof.subject));
        if (outcome == LOGIN_RIGHTS_UNFIT) {
            check->has_unfit_name = true;
            reason_set(&check->refusal.detail, 0, "rule %.*s has " LOGIN_PLACEHOLDER,
                       (int)rule->name.length, (const char *)rule->name.data);
            continue;
        }
        if (outcome != 0) {
            return outcome;
        }
        if (login->rule_ids.length == 0) {
            name_login(login, source);
        }
        if (buffer_append(&login->rule_ids, bytes_of(&rule->id, sizeof rule->id))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// 0, LOGIN_REFUSED or ERR_MEMORY.
static int apply_rules(struct login_check *check, const struct token_table *tokens)
{
    struct client_login *login = check->login;
    reason_clear(&check->refusal.detail);
    check->refusal.is_certain = is_blocked(check);
    if (check->refusal.is_certain) {
        return reason_set(&check->refusal.told, LOGIN_REFUSED,
                          "an administrator has blocked this login");
    }
    struct rights *rights = NULL;
    int err = collect_rights(check, tokens, &rights);
    const bool has_rights = rights != NULL;
    if (err == 0 && has_rights && !(login->rights && rights_equal(rights, login->rights))) {
        login_rights_free(login->rights_before);
        login->rights_before = login->rights;
        login->rights = rights;
    } else {
        login_rights_free(rights);
    }
    if (err == ERR_LIMIT) {
        return reason_set(&check->refusal.told, LOGIN_REFUSED,
                          "its rules together name more than %d namespaces for one right: ask an "
                          "administrator to use subtrees",
                          RIGHTS_ENTRIES_MAX);
    }
    if (err == 0 && !has_rights && check->has_unfit_name) {
        return reason_set(
            &check->refusal.told, LOGIN_REFUSED,
            "no rule gives it rights, because its name cannot be part of a namespace: "
            "use a name without /*?[\\ that does not begin with $ or a dot");
    }
    if (err == 0 && !has_rights) {
        return reason_set(&check->refusal.told, LOGIN_REFUSED,
                          "it is valid, but no rule gives it rights: ask an administrator for a "
                          "rule (weir access add --from)");
    }
    return err;
}

// --- Checks ------------------------------------------------------------------------------------

// ERR_MEMORY.
static int prove_login(struct login_check *check, struct service *service, uint64_t now_ms)
{
    struct client_login *login = check->login;
    const struct trust_list *sources = check->sources;
    int err = login->is_jwt
                  ? login_prove_jwt(service, sources, &check->jwt, login->credential, now_ms,
                                    &login->proof, &check->refusal)
                  : proof_budget_prove_certificate(service, sources, login->credential, now_ms,
                                                   &login->proof, &check->refusal);
    buffer_clear(&login->source_ids);
    for (uint32_t i = 0; err == 0 && i < sources->count; i++) {
        if (login->proof.sources >> i & 1) {
            err = buffer_append(&login->source_ids,
                                bytes_of(&sources->items[i]->id, sizeof(struct uuid)));
        }
    }
    return err;
}

// Returns the places in the list of the sources that have vouched for the login.
static uint64_t find_sources(const struct client_login *login, const struct trust_list *sources)
{
    const struct uuid *ids = (const void *)login->source_ids.data;
    uint64_t found = 0;
    for (size_t i = 0; i < login->source_ids.length / sizeof *ids; i++) {
        for (uint32_t j = 0; j < sources->count; j++) {
            found |= (uint64_t)uuid_equal(&sources->items[j]->id, &ids[i]) << j;
        }
    }
    return found;
}

// Also sets `has_expired` and `is_outdated`.
static bool needs_proof_now(struct client_login *login, struct service *service,
                            const struct trust_list *sources)
{
    login->is_outdated = false;
    if (login->proof.sources != 0) {
        login->has_expired = service_wall_ms(service) >= login->proof.expires_ms;
    }
    if (!login->has_proof || (login->proof.sources != 0 && login->has_expired)) {
        return true;
    }
    if (memcmp(login->sources_digest, sources->digest, HMAC_LENGTH) == 0) {
        return false;
    }
    login->is_outdated = !proof_budget_take(service);
    return !login->is_outdated;
}

// 0, LOGIN_REFUSED or ERR_MEMORY.
static int judge_login(struct login_check *check, struct service *service,
                       const struct token_table *tokens, bool needs_proof)
{
    struct client_login *login = check->login;
    int err = login->is_jwt ? jwt_init(&check->jwt, login->credential, &check->refusal.told) : 0;
    check->refusal.is_certain = err == ERR_INVALID;
    if (err == 0 && needs_proof) {
        err = prove_login(check, service, service_wall_ms(service));
    }
    if (err == ERR_MEMORY) {
        return err;
    }
    return login->proof.sources != 0 ? apply_rules(check, tokens) : LOGIN_REFUSED;
}

static void refuse_login(const struct session *session, const struct login_refusal *refusal)
{
    struct client_login *login = session->login;
    const char *kind = login->is_jwt ? "JWT" : "certificate";
    struct reason text;
    reason_set(&text, 0, "this %s is refused: %s", kind, refusal->told.text);
    if (login->denial.code == WIRE_DENIED && strcmp(text.text, login->denial_text.text) == 0) {
        return;
    }
    login->is_denial_certain = refusal->is_certain;
    login->denial_text = text;
    login->denial = (struct denial){WIRE_DENIED, login->denial_text.text, DETAIL_UNKNOWN_TOKEN};

    struct reason who = {0}; // the client may have chosen the name, and reason_set makes it safe
    if (login->name[0] != '\0') {
        reason_set(&who, 0, " of \"%.200s\"", login->name);
    } else if (login->proof.subject[0] != '\0') {
        reason_set(&who, 0, " that claims to be of \"%.200s\"", login->proof.subject);
    }
    char line[4 * REASON_LENGTH_MAX];
    snprintf(line, sizeof line, "a %s%s: %s%s%s", kind, who.text, refusal->told.text,
             refusal->detail.text[0] != '\0' ? "; " : "", refusal->detail.text);
    token_log_refusal(session->service, session->address, line);
}

// Returns whether a source is about to have newer keys. Several sources may share an issuer.
static bool ask_for_keys(struct service *service, const struct trust_list *issuers,
                         uint64_t lacking)
{
    bool is_fetching = false;
    for (uint32_t i = 0; i < issuers->count; i++) {
        is_fetching |= (lacking >> i & 1) && fetched_keys_want(service, &issuers->items[i]->id);
    }
    return is_fetching;
}

const struct denial *client_login_check(struct session *session, const struct trust_table *trust,
                                        const struct token_table *tokens)
{
    struct client_login *login = session->login;
    const struct trust_list *sources = login->is_jwt ? &trust->issuers : &trust->authorities;
    const bool needs_proof = needs_proof_now(login, session->service, sources);
    if (!needs_proof && (login->proof.sources == 0 || login->table_serial == trust->serial)) {
        return login->denial.code != 0 ? &login->denial : NULL;
    }
    const bool is_new = !login->has_proof;
    struct login_check check = {.login = login, .trust = trust, .sources = sources};
    if (!needs_proof) {
        login->proof.sources = find_sources(login, sources);
        reason_set(&check.refusal.told, 0, "this cluster no longer trusts its source");
    }
    buffer_clear(&login->rule_ids);
    int outcome = judge_login(&check, session->service, tokens, needs_proof);
    jwt_deinit(&check.jwt);
    login->has_proof = outcome >= 0;
    if (outcome < 0) {
        return &NO_MEMORY;
    }
    if (needs_proof) {
        memcpy(login->sources_digest, sources->digest, HMAC_LENGTH);
    }
    login->table_serial = trust->serial;
    const bool is_fetching =
        is_new && ask_for_keys(session->service, sources, login->proof.lacking_key);
    if (outcome == 0) {
        login->denial = (struct denial){0};
        return NULL;
    }
    if (is_fetching) {
        login->denial = FETCHING_KEYS;
    } else {
        refuse_login(session, &check.refusal);
    }
    return &login->denial;
}
