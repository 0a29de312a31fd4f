// EXISTS, TYPE, TTL and PTTL.

#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/key_exists.h"

struct exists {
    struct key_exists check;
    uint32_t checked_count;
    uint32_t found_count;
};

static int run_exists(struct resp_call *call)
{
    struct exists *exists = call->state;
    return key_exists_start(&exists->check, call, call->args[1 + exists->checked_count]);
}

static int take_exists(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct exists *exists = call->state;
    int outcome = key_exists_take(&exists->check, call, item);
    if (outcome != KEY_EXISTS_READY) {
        return outcome;
    }
    exists->found_count += exists->check.exists;
    key_exists_deinit(&exists->check);
    if (1 + ++exists->checked_count < call->args_count) {
        return run_exists(call);
    }
    resp_write_integer(&call->reply, exists->found_count);
    return RESP_DONE;
}

static int take_type(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct exists *exists = call->state;
    int outcome = key_exists_take(&exists->check, call, item);
    if (outcome != KEY_EXISTS_READY) {
        return outcome;
    }
    resp_write_simple(&call->reply, bytes_of_text(exists->check.exists ? "stream" : "none"));
    return RESP_DONE;
}

// Keys never expire: -1 is a key without a time to live, and -2 a missing key.
static int take_ttl(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct exists *exists = call->state;
    int outcome = key_exists_take(&exists->check, call, item);
    if (outcome != KEY_EXISTS_READY) {
        return outcome;
    }
    resp_write_integer(&call->reply, exists->check.exists ? -1 : -2);
    return RESP_DONE;
}

static void end_exists(struct resp_call *call)
{
    struct exists *exists = call->state;
    key_exists_deinit(&exists->check);
}

const struct resp_handler RESP_EXISTS = {
    .run = run_exists,
    .take = take_exists,
    .end = end_exists,
    .checks_existence = true,
    .state_size = sizeof(struct exists),
};

const struct resp_handler RESP_TYPE = {
    .run = run_exists,
    .take = take_type,
    .end = end_exists,
    .checks_existence = true,
    .state_size = sizeof(struct exists),
};

const struct resp_handler RESP_TTL = {
    .run = run_exists,
    .take = take_ttl,
    .end = end_exists,
    .checks_existence = true,
    .state_size = sizeof(struct exists),
};
