// Each key of a DEL gets its own line, because a shortened list would hide keys.

#include "server/frontend/resp/acts.h"

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/handlers.h"

void resp_audit_deletion(const struct resp_call *call, struct bytes key, enum audit_outcome outcome,
                         struct bytes reason)
{
    struct audit_line line;
    audit_line_init(&line, "key-delete");
    audit_line_add(&line, "key", key);
    audit_record(call->resp->session, &line, outcome, reason);
}

static void record_group_denial(const struct resp_call *call, struct bytes reason)
{
    static const struct {
        const char *subcommand;
        const char *act;
    } ACTS[] = {{"create", "subscription-create"},
                {"setid", "subscription-reset"},
                {"destroy", "subscription-delete"},
                {"delconsumer", "consumer-delete"}};
    for (size_t i = 0; call->args_count >= 4 && i < sizeof ACTS / sizeof *ACTS; i++) {
        if (resp_argument_is(call->args[1], ACTS[i].subcommand)) {
            struct audit_line line;
            audit_line_init(&line, ACTS[i].act);
            audit_line_add(&line, "subscription", call->args[3]);
            audit_line_extend(&line, bytes_of_text("@"));
            audit_line_extend(&line, call->args[2]);
            audit_record(call->resp->session, &line, AUDIT_DENIED, reason);
        }
    }
}

static bool begins_with(struct bytes text, const char *word)
{
    return text.length >= strlen(word) && memcmp(text.data, word, strlen(word)) == 0;
}

void resp_audit_refusal(const struct resp_call *call)
{
    struct bytes reply = buffer_bytes(&call->reply.buffer);
    if (call->command == NULL || reply.length < strlen("-\r\n") || reply.data[0] != '-') {
        return;
    }
    struct bytes reason = bytes_of(reply.data + 1, reply.length - strlen("-\r\n"));
    bool is_denied = begins_with(reason, "NOAUTH ") || begins_with(reason, "NOPERM ") ||
                     begins_with(reason, "DENIED ");
    if (call->command->handler == &RESP_XGROUP && is_denied) {
        record_group_denial(call, reason);
    }
    for (uint32_t i = 1; call->command->handler == &RESP_DEL && i < call->args_count; i++) {
        resp_audit_deletion(call, call->args[i], is_denied ? AUDIT_DENIED : AUDIT_FAILED, reason);
    }
}
