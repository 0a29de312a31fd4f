// The commands of a Redis client, against a real node that is new for each input. The replies must
// be well formed, and each command must get exactly one.
//
// The first byte of the input says in which pieces the rest comes, as in fuzz_http.c. If the rest
// begins with '*', it is sent as it is. Otherwise each of its lines is encoded as a command with
// blanks between its words, so that a mutation reaches the handlers and does not only break a
// length.

#include <assert.h>
#include <stdlib.h>

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/resp.h"
#include "tests/fuzz/fuzz_node.h"
#include "tests/fuzz/fuzz_target.h"

// Short steps of time let the node elect itself and answer. Long ones reach the deadlines.
enum { PIECES = 32, SHORT_STEPS = 400, SHORT_MS = 50, LONG_STEPS = 4, LONG_MS = 20000 };

// Removes the bytes up to the next separator from *rest, and the separator too, and returns them.
static struct bytes take_until(struct bytes *rest, uint8_t separator)
{
    const uint8_t *end = memchr(rest->data, separator, rest->length);
    struct bytes taken =
        bytes_of(rest->data, end != NULL ? (size_t)(end - rest->data) : rest->length);
    size_t skipped = taken.length + (end != NULL);
    *rest = bytes_of(rest->data + skipped, rest->length - skipped);
    return taken;
}

// Returns the number of commands.
static size_t encode_lines(struct bytes text, struct resp_reply *out)
{
    size_t commands = 0;
    while (text.length > 0) {
        struct bytes line = take_until(&text, '\n');
        size_t offset = out->buffer.length;
        size_t words = 0;
        for (; line.length > 0; words++) {
            resp_write_bulk(out, take_until(&line, ' '));
        }
        resp_insert_array(out, offset, words);
        commands += words > 0;
    }
    assert(out->failure == 0);
    return commands;
}

// Returns the number of whole replies. *lacks_out is the number of elements that the last one
// lacks.
static size_t count_replies(struct bytes rest, long *lacks_out)
{
    size_t replies = 0;
    long lacks = 0;
    while (rest.length > 0) {
        struct bytes line = take_until(&rest, '\n');
        assert(line.length >= 2 &&
               memchr(line.data, '\r', line.length) == line.data + line.length - 1);
        uint8_t type = line.data[0];
        assert(type != 0 && strchr("+-:_$=*%>", type) != NULL);
        long count =
            strchr("$=*%>", type) != NULL ? strtol((const char *)line.data + 1, NULL, 10) : 0;
        lacks -= lacks > 0;
        if (count >= 0 && (type == '$' || type == '=')) {
            size_t length = (size_t)count + 2;
            assert(length <= rest.length && memcmp(rest.data + count, "\r\n", 2) == 0);
            rest = bytes_of(rest.data + length, rest.length - length);
        } else if (count > 0) {
            lacks += type == '%' ? 2 * count : count;
        }
        replies += lacks == 0;
    }
    *lacks_out = lacks;
    return replies;
}

// MeiliES's subscriptions send messages of their own.
static bool may_subscribe(struct bytes text)
{
    static const char WORD[] = "subscribe";
    for (size_t i = 0; i + strlen(WORD) <= text.length; i++) {
        if (resp_argument_is(bytes_of(text.data + i, strlen(WORD)), WORD)) {
            return true;
        }
    }
    return false;
}

static void check_replies(const struct fuzz_node *node, struct bytes text, size_t commands)
{
    const struct resp *resp = container_of(node->frontend, struct resp, frontend);
    long lacks;
    size_t replies = count_replies(buffer_bytes(&node->received), &lacks);
    if (node->has_ended) {
        return;
    }
    assert(lacks == 0);
    assert(FRONTEND_RESP.is_idle(node->frontend)); // only a blocked command may wait for ever
    if (commands > 0 && list_is_empty(&resp->calls)) {
        assert(replies == commands || may_subscribe(text));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct fuzz_node node;
    struct resp_reply encoded = {.protocol = 2};
    if (length < 2) {
        return 0;
    }
    struct bytes text = bytes_of(data + 1, length - 1);
    bool is_raw = text.data[0] == '*';
    size_t commands = is_raw ? 0 : encode_lines(text, &encoded);
    fuzz_node_open(&node, &FRONTEND_RESP, true);
    fuzz_node_send(&node, is_raw ? text : buffer_bytes(&encoded.buffer), data[0] % PIECES);
    for (unsigned i = 0; i < SHORT_STEPS + LONG_STEPS && !node.has_ended; i++) {
        fuzz_node_pass_ms(&node, i < SHORT_STEPS ? SHORT_MS : LONG_MS);
    }
    check_replies(&node, text, commands);
    fuzz_node_close(&node);
    buffer_deinit(&encoded.buffer);
    return 0;
}
