// Requests about followers. A repeated report does no harm, so none is tied to one connection.

#include "client/weir_state.h"
#include "proto/model/follower.h"

static int fill_request(struct asked *asked, const char *name, const char *stuck_reason,
                        struct reason *reason)
{
    struct request_subscriptions *request = &asked->request.subscriptions;
    const struct bytes name_bytes = bytes_of_text(name ? name : "");
    uint8_t room[FOLLOWER_REASON_BYTES_MAX];
    if (!subscription_name_is_valid(name_bytes, reason)) {
        return ERR_INVALID;
    }
    struct bytes clean =
        follower_clean_reason(bytes_of_text(stuck_reason ? stuck_reason : ""), room);
    int err = asked_keep(asked, name_bytes, &request->name);
    return err ? err : asked_keep(asked, clean, &request->reason);
}

static int ask(struct weir *weir, enum subscriptions_request_kind which, const char *name,
               const char *stuck_reason, bool has_ended, uint32_t behind_ms,
               const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_SUBSCRIPTIONS, options, &asked, &reason);
    if (err == 0) {
        asked->request.subscriptions.which = which;
        asked->request.subscriptions.has_ended = has_ended;
        if (behind_ms > FOLLOWER_BEHIND_MS) {
            asked->request.subscriptions.definition.ack_wait_ms = behind_ms;
        }
        err = fill_request(asked, name, stuck_reason, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_followers_list(struct weir *weir, struct weir_bytes after_name,
                        const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_SUBSCRIPTIONS, options, &asked, &reason);
    if (err == 0) {
        struct request_subscriptions *request = &asked->request.subscriptions;
        request->which = SUBSCRIPTIONS_FOLLOWER;
        err = asked_keep(asked, bytes_of(after_name.data, after_name.length), &request->after_name);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_followers_show(struct weir *weir, const char *name,
                        const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_FOLLOWER, name, NULL, false, 0, options, ticket_out);
}

int weir_followers_report(struct weir *weir, const char *name, const char *reason, bool has_ended,
                          uint32_t behind_ms, const struct weir_request_options *options,
                          uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_REPORT, name, reason, has_ended, behind_ms, options, ticket_out);
}
