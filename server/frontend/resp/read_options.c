#include "server/frontend/resp/read_options.h"

#include "server/frontend/resp/argument.h"

#define BLOCK_MS_MAX ((int64_t)100 * 365 * 24 * 3600 * 1000) // a longer wait has no deadline

enum { OPTION_TAKEN = RESP_WAITING };

static int parse_block(struct resp_call *call, struct bytes value, struct read_options *options)
{
    int64_t ms;
    if (!resp_argument_integer(value, &ms)) {
        return resp_fail(call, "ERR timeout is not an integer or out of range");
    }
    if (ms < 0) {
        return resp_fail(call, "ERR timeout is negative");
    }
    options->blocks = call->may_block;
    options->deadline = ms == 0 || ms > BLOCK_MS_MAX
                            ? INSTANT_NEVER
                            : instant_add(call->resp->now, duration_ms(ms));
    return OPTION_TAKEN;
}

// Takes the option at *at, and moves *at past it. Returns OPTION_TAKEN, or RESP_DONE for an error.
static int parse_option(struct resp_call *call, bool is_group, uint32_t *at,
                        struct read_options *options)
{
    const struct bytes *words = call->args + *at;
    uint32_t values_count = call->args_count - *at - 1;
    if (resp_argument_is(words[0], "block") && values_count >= 1) {
        *at += 2;
        return parse_block(call, words[1], options);
    }
    if (resp_argument_is(words[0], "count") && values_count >= 1) {
        int64_t count;
        if (!resp_argument_integer(words[1], &count)) {
            return resp_fail_integer(call);
        }
        options->count = count > 0 ? (uint64_t)count : UINT64_MAX;
        *at += 2;
        return OPTION_TAKEN;
    }
    if (is_group && resp_argument_is(words[0], "claim")) {
        return resp_fail(call,
                         "ERR weir does not support CLAIM, an option of Redis 8: use XAUTOCLAIM");
    }
    bool names_group = resp_argument_is(words[0], "group") && values_count >= 2;
    if (!names_group && !resp_argument_is(words[0], "noack")) {
        return resp_fail_syntax(call);
    }
    if (!is_group) {
        return resp_fail(call,
                         "ERR The %s option is only supported by XREADGROUP. You called XREAD "
                         "instead.",
                         names_group ? "GROUP" : "NOACK");
    }
    if (names_group) {
        options->group = words[1];
        options->consumer = words[2];
    }
    options->is_noack |= !names_group;
    *at += names_group ? 3 : 1;
    return OPTION_TAKEN;
}

bool read_options_parse(struct resp_call *call, bool is_group, struct read_options *options_out)
{
    struct read_options options = {.count = UINT64_MAX, .deadline = INSTANT_NEVER};
    uint32_t at = 1;
    while (at < call->args_count && !resp_argument_is(call->args[at], "streams")) {
        if (parse_option(call, is_group, &at, &options) != OPTION_TAKEN) {
            return false;
        }
    }
    if (at + 1 >= call->args_count) {
        resp_fail_syntax(call);
        return false;
    }
    uint32_t words_count = call->args_count - at - 1;
    if (words_count % 2 != 0) {
        resp_fail(call, "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' "
                        "must be specified.");
        return false;
    }
    if (is_group && !options.group.data) {
        resp_fail(call, "ERR Missing GROUP option for XREADGROUP");
        return false;
    }
    options.keys_count = words_count / 2;
    options.keys = call->args + at + 1;
    options.ids = options.keys + options.keys_count;
    *options_out = options;
    return true;
}
