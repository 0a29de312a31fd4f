#include "client-cli/common/answer.h"

int answer_await(struct weir *weir, int err, uint64_t ticket, int64_t timeout_ms,
                 const struct weir_result **result_out, struct reason *reason)
{
    int outcome = err != 0 ? err : weir_wait_result(weir, ticket, timeout_ms, result_out);
    if (outcome == 0 || outcome == WEIR_WOKEN) {
        return outcome;
    }
    return outcome > 0 ? reason_set(reason, ERR_TIMEOUT, "the node has not answered in time")
                       : reason_set(reason, outcome, "%s", weir_reason_text(weir));
}

int answer_await_success(struct weir *weir, int err, uint64_t ticket, int64_t timeout_ms,
                         const struct weir_result **result_out, struct reason *reason)
{
    int outcome = answer_await(weir, err, ticket, timeout_ms, result_out, reason);
    if (outcome != 0 || (*result_out)->err == 0) {
        return outcome;
    }
    return reason_set(reason, (*result_out)->err, "%s", (*result_out)->text);
}
