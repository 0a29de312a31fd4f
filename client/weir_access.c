// What a program asks about tokens.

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
                  WEIR_ACCESS_DELETE_SESSION == (int)ACCESS_DELETE_SESSION,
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

static int keep_grant(struct asked *asked, const struct weir_access_action *action, bool has_rights,
                      struct reason *reason)
{
    struct buffer encoded = {0};
    uint64_t limit = action->connections_max;
    int err = has_rights ? encode_rights(action, &encoded, reason) : 0;
    if (err == 0 && limit != 0) {
        err = access_limit_append(&encoded, limit == WEIR_UNLIMITED ? 0 : (uint32_t)limit);
    }
    if (err == 0 && encoded.length > 0) {
        err = asked_keep(asked, buffer_bytes(&encoded), &asked->request.access.rights);
    }
    buffer_deinit(&encoded);
    return err;
}

static int check_action(const struct weir_access_action *action, bool has_rights,
                        struct reason *reason)
{
    bool is_named = action->kind == WEIR_ACCESS_ADD || action->kind == WEIR_ACCESS_CHANGE ||
                    action->kind == WEIR_ACCESS_REMOVE;
    if (action->kind > WEIR_ACCESS_DELETE_SESSION) {
        return reason_set(reason, ERR_UNSUPPORTED, "libweir %s does not know this action",
                          WEIR_VERSION);
    }
    if (is_named &&
        !access_name_is_valid(bytes_of_text(action->name ? action->name : ""), reason)) {
        return ERR_INVALID;
    }
    if (action->connections_max > UINT32_MAX && action->connections_max != WEIR_UNLIMITED) {
        return reason_set(reason, ERR_INVALID, "connections_max is at most %u, or WEIR_UNLIMITED",
                          UINT32_MAX);
    }
    if (action->kind == WEIR_ACCESS_ADD && !has_rights) {
        return reason_set(
            reason, ERR_INVALID,
            "a token without rights is of no use: say what it may produce or consume");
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
                         read.kind != WEIR_ACCESS_CLIENTS && read.kind != WEIR_ACCESS_SESSIONS;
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
