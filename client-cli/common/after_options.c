// The cursor is sent as it was given: whether the node holds it is the node's to say.

#include "client-cli/common/after_options.h"

#include "client-cli/common/connection_options.h"
#include "client-cli/common/option_values.h"
#include "client/weir.h"

const struct option_group after_group = {"To see what was written on another node"};

static void set_cursor(void *input, const char *text, struct option_parser *parser)
{
    struct after_options *options = input;
    option_cursor(&options->cursor, CURSOR_AFTER, text, parser);
}

static void check_timeout(void *input, struct option_parser *parser)
{
    struct after_options *options = input;
    if (options->timeout_ms > 0 && !options->cursor) {
        option_refuse(parser, "--after-timeout needs --after");
    }
    parser->cursors[CURSOR_AFTER].wait_ms = options->timeout_ms;
}

static const struct option_row rows[] = {
    {"after", 0, "CURSOR", &after_group, "Wait until the node has caught up with this CURSOR",
     .set = set_cursor},
    {"after-timeout", 0, "DURATION", &after_group,
     "Give up on --after once this has passed (default: 1s)",
     AS_DURATION(struct after_options, timeout_ms, 1, UINT32_MAX)},
    {0},
};

const struct option_set after_option_set = {rows, check_timeout};

struct weir_request_options after_options_request(const struct after_options *after)
{
    return (struct weir_request_options){.size = sizeof(struct weir_request_options),
                                         .after = after->cursor,
                                         .after_timeout_ms = after->timeout_ms};
}
