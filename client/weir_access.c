// A program's requests about tokens and logins.

#include "client/size.h"
#include "client/weir_state.h"
#include "proto/model/access/access_event.h"
#include "proto/model/access/rights_text.h"

static_assert(WEIR_ACCESS_LIST == (int)ACCESS_LIST && WEIR_ACCESS_ADD == (int)ACCESS_ADD &&
                  WEIR_ACCESS_CHANGE == (int)ACCESS_CHANGE &&
                  WEIR_ACCESS_REMOVE == (int)ACCESS_REMOVE && WEIR_ACCESS_ON == (int)ACCESS_ON &&
                  WEIR_ACCESS_OFF == (int)ACCESS_OFF && WEIR_ACCESS_SOCKET == (int)ACCESS_SOCKET &&
                  WEIR_ACCESS_CLIENTS == (int)ACCESS_CLIENTS &&
                  WEIR_ACCESS_SESSIONS == (int)ACCESS_SESSIONS &&
                  WEIR_ACCESS_DELETE_SESSION == (int)ACCESS_DELETE_SESSION &&
                  WEIR_ACCESS_TRUST == (int)ACCESS_TRUST &&
                  WEIR_ACCESS_BLOCK == (int)ACCESS_BLOCK &&
                  WEIR_ACCESS_UNBLOCK == (int)ACCESS_UNBLOCK &&
                  WEIR_ACCESS_LOGINS == (int)ACCESS_LOGINS,
              "kinds pass through");
static_assert(WEIR_SAME_EXPIRY == ACCESS_SAME_EXPIRY, "and so does this");

static int fill_list(struct rights_draft *draft, struct rights_list *list, const char *const *texts,
                     size_t count, struct reason *reason)
{
    if (count > RIGHTS_ENTRIES_MAX) {
        return reason_set(reason, ERR_LIMIT, "more than %d names and subtrees in one list",
                          RIGHTS_ENTRIES_MAX);
    }
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = rights_draft_add(draft, list, bytes_of_text(texts[i]), reason);
    }
    return err;
}

static int encode_rights(const struct weir_access_action *action, struct buffer *out,
                         struct reason *reason)
{
    struct rights_draft draft = {.rights = {.is_admin = action->is_admin,
                                            .is_for_url = action->is_for_url,
                                            .may_monitor = action->may_monitor,
                                            .may_delegate = action->may_delegate != 0},
                                 .is_literal = action->is_literal};
    struct rights *rights = &draft.rights;
    int err = fill_list(&draft, &rights->produce, action->produce, action->produce_count, reason);
    err = err ? err
              : fill_list(&draft, &rights->consume, action->consume, action->consume_count, reason);
    err = err ? err : fill_list(&draft, &rights->read, action->read, action->read_count, reason);
    err = err ? err : fill_list(&draft, &rights->trim, action->trim, action->trim_count, reason);
    err = err ? err : rights_check(rights, reason);
    err = err ? err : rights_encode(rights, out);
    rights_draft_deinit(&draft);
    return err;
}

// An empty term counts too: a rule whose source is "" must not become a token.
static bool has_terms(const struct weir_access_action *action)
{
    return action->kind == WEIR_ACCESS_TRUST || action->issuer || action->audience ||
           action->issuer_ca || action->keys || action->authority || action->source ||
           action->claims_count > 0 || action->is_for_anyone || action->login;
}

static int fill_claims(const struct weir_access_action *action, struct login_terms *terms,
                       struct reason *reason)
{
    if (action->claims_count > LOGIN_CLAIMS_MAX) {
        return reason_set(reason, ERR_LIMIT, "a rule may have at most %d claims", LOGIN_CLAIMS_MAX);
    }
    for (size_t i = 0; i < action->claims_count; i++) {
        struct bytes claim = bytes_of_text(action->claims[i]);
        struct bytes ignored;
        if (!login_claim_split(claim, &ignored, &ignored)) {
            return reason_set(reason, ERR_INVALID,
                              "a claim is NAME=VALUE, as in groups=staff, and not '%s'",
                              action->claims[i]);
        }
        terms->claims[terms->claims_count++] = claim;
    }
    return 0;
}

static int encode_terms(const struct weir_access_action *action, struct buffer *out,
                        struct reason *reason)
{
    struct login_terms terms = {.is_for_anyone = action->is_for_anyone != 0,
                                .subject = bytes_of_text(action->login ? action->login : "")};
    const struct {
        const char *name;
        const char *text;
        struct bytes *term;
    } parts[] = {
        {"issuer", action->issuer, &terms.issuer},
        {"audience", action->audience, &terms.audience},
        {"issuer's authority", action->issuer_ca, &terms.issuer_ca},
        {"key set", action->keys, &terms.keys},
        {"authority", action->authority, &terms.authority},
        {"source", action->source, &terms.source},
    };
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        if (parts[i].text && !parts[i].text[0]) { // the node would take it for a missing term
            return reason_set(reason, ERR_INVALID, "the %s must not be empty", parts[i].name);
        }
        *parts[i].term = bytes_of_text(parts[i].text ? parts[i].text : "");
    }
    int err = fill_claims(action, &terms, reason);
    return err ? err : login_terms_encode(&terms, out);
}

static int keep_grant(struct asked *asked, const struct weir_access_action *action, bool has_rights,
                      struct reason *reason)
{
    struct buffer rights = {0};
    struct buffer terms = {0};
    struct buffer encoded = {0};
    uint64_t limit = action->connections_max;
    struct access_grant grant = {.has_limit = limit != 0,
                                 .connections_max = limit == WEIR_UNLIMITED ? 0 : (uint32_t)limit,
                                 .has_terms = has_terms(action)};
    int err = has_rights ? encode_rights(action, &rights, reason) : 0;
    if (err == 0 && grant.has_terms) {
        err = encode_terms(action, &terms, reason);
    }
    if (err == 0) {
        grant.rights = buffer_bytes(&rights);
        grant.terms = buffer_bytes(&terms);
        err = access_grant_encode(&grant, &encoded);
    }
    if (err == 0 && encoded.length > 0) {
        err = asked_keep(asked, buffer_bytes(&encoded), &asked->request.access.rights);
    }
    buffer_deinit(&rights);
    buffer_deinit(&terms);
    buffer_deinit(&encoded);
    return err;
}

static int check_action(const struct weir_access_action *action, bool has_rights,
                        struct reason *reason)
{
    bool is_about_block = action->kind == WEIR_ACCESS_BLOCK || action->kind == WEIR_ACCESS_UNBLOCK;
    bool is_named = action->kind == WEIR_ACCESS_ADD || action->kind == WEIR_ACCESS_CHANGE ||
                    action->kind == WEIR_ACCESS_REMOVE || action->kind == WEIR_ACCESS_TRUST ||
                    is_about_block;
    if (action->kind > WEIR_ACCESS_LOGINS) {
        return reason_set(reason, ERR_UNSUPPORTED, "libweir %s does not know this action",
                          WEIR_VERSION);
    }
    if (is_named &&
        !access_name_is_valid(bytes_of_text(action->name ? action->name : ""), reason)) {
        return ERR_INVALID;
    }
    if (is_about_block != (action->login != NULL)) { // REMOVE would take the whole source
        return reason_set(reason, ERR_INVALID,
                          "BLOCK and UNBLOCK need a login, and no other action takes one");
    }
    if (action->connections_max > UINT32_MAX && action->connections_max != WEIR_UNLIMITED) {
        return reason_set(reason, ERR_INVALID, "connections_max is at most %u, or WEIR_UNLIMITED",
                          UINT32_MAX);
    }
    if (action->kind == WEIR_ACCESS_ADD && !has_rights) {
        return reason_set(reason, ERR_INVALID,
                          "a %s without rights is of no use: say what it may produce or consume",
                          action->source ? "rule" : "token");
    }
    return 0;
}

int weir_access(struct weir *weir, const struct weir_access_action *action,
                const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct weir_access_action read;
    struct reason reason = {0};
    struct asked *asked = NULL;
    uint64_t ticket;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = size_read(action, &read, sizeof read, &reason);
    bool has_rights =
        err == 0 &&
        (read.is_admin || read.is_for_url || read.may_monitor || read.may_delegate ||
         read.produce_count + read.consume_count + read.read_count + read.trim_count > 0);
    err = err ? err : check_action(&read, has_rights, &reason);
    err = err ? err : asked_new(REQUEST_ACCESS, options, &asked, &reason);
    if (err == 0) {
        struct request_access *request = &asked->request.access;
        asked->is_once = read.kind != WEIR_ACCESS_LIST && read.kind != WEIR_ACCESS_SOCKET &&
                         read.kind != WEIR_ACCESS_CLIENTS && read.kind != WEIR_ACCESS_SESSIONS &&
                         read.kind != WEIR_ACCESS_LOGINS;
        request->which = (enum access_request_kind)read.kind;
        request->expires_ms = read.expires_ms;
        err = asked_keep(asked, bytes_of_text(read.name ? read.name : ""), &request->name);
        err = err ? err : keep_grant(asked, &read, has_rights, &reason);
    }
    if (err == 0) {
        err = requests_add(&weir->requests, asked, &ticket, &reason);
    } else {
        asked_free(asked);
    }
    if (err == 0 && ticket_out) {
        *ticket_out = ticket;
    }
    return weir_refused(weir, err, &reason);
}
