// What clients may send to a node over HTTP, and what the node makes of it: a real service over a
// store in memory, new for each input.
// The input is a letter that says in which pieces the rest comes (a blank: all at once, '!': single
// bytes, and so on), and the requests.

#include <assert.h>

#include "server/frontend/http/http.h"
#include "tests/fuzz/fuzz_node.h"
#include "tests/fuzz/fuzz_target.h"

enum {
    PIECES = 32,
    MINUTES = 3,                           // after which nobody who is silent is still connected
    UNSENT_BYTES_MAX = 4 * HTTP_OUT_BYTES, // events here are small
};

static const char GREETING[] = "HTTP/1.1 ";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct fuzz_node node;
    if (length == 0) {
        return 0;
    }
    fuzz_node_open(&node, &FRONTEND_HTTP, false);
    node.unsent_bytes_max = UNSENT_BYTES_MAX;
    fuzz_node_send(&node, bytes_of(data + 1, length - 1), data[0] % PIECES);
    for (unsigned i = 0; i < MINUTES && !node.has_ended; i++) {
        fuzz_node_pass_ms(&node, 60 * 1000);
    }
    assert(node.received.length < strlen(GREETING) ||
           memcmp(node.received.data, GREETING, strlen(GREETING)) == 0);
    // Nobody who is silent stays connected, but tails; requests that wait may come to their end
    // late.
    struct instant end = instant_add(node.now, duration_ms(MINUTES * 60 * 1000));
    assert(node.has_ended || !FRONTEND_HTTP.is_idle(node.frontend) ||
           instant_reached(FRONTEND_HTTP.deadline(node.frontend), end));
    fuzz_node_close(&node);
    return 0;
}
