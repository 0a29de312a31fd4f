// Recognises the protocol of a connection. HTTP begins with a letter, the Redis protocol with '*',
// and MQTT with 0x10. A frame is a length of four bytes and a msgpack array whose first element is
// the kind of the message. A peer's first frame is a hello of peers; all other input goes to the
// native protocol.

#include <assert.h>
#include <strings.h>

#include "proto/base/limits.h"
#include "proto/model/cluster/peer_message.h"
#include "proto/wire/frame.h"
#include "server/frontend/frontend.h"

enum {
    FIXARRAY_MASK = 0xf0, // of msgpack's arrays of up to 15 elements
    FIXARRAY = 0x90,
    ARRAY_16 = 0xdc, // whose count is in two bytes behind it
    MQTT_CONNECT = 0x10,
};

static_assert(FRONTEND_GREETING_BYTES == FRAME_HEADER_LENGTH + 4, "up to the kind in an array 16");

// HTTP begins with a method in capital letters, which as the length of a frame would be a gigabyte.
static bool begins_http(struct bytes first)
{
    return first.length > 0 && first.data[0] >= 'A' && first.data[0] <= 'Z';
}

static_assert(FRAME_BYTES_MAX < (size_t)MQTT_CONNECT << 24,
              "no frame begins like another protocol");

// Libraries begin with an array. People and health checks type a line, which the Redis front end
// refuses in words that they can understand. No HTTP method begins like these commands.
static bool begins_resp(struct bytes first)
{
    static const char *const STARTS[] = {"*",    "ping", "auth",   "info",  "multi",
                                         "xadd", "xlen", "xrange", "xread", "xgroup"};
    for (size_t i = 0; i < sizeof STARTS / sizeof *STARTS; i++) {
        size_t length = strlen(STARTS[i]);
        if (first.length >= length &&
            strncasecmp((const char *)first.data, STARTS[i], length) == 0) {
            return true;
        }
    }
    return false;
}

const struct frontend_ops *frontend_choose(struct bytes first)
{
    if (begins_resp(first)) {
        return &FRONTEND_RESP;
    }
    if (first.length > 0 && first.data[0] == MQTT_CONNECT) {
        return &FRONTEND_MQTT;
    }
    if (begins_http(first)) {
        return &FRONTEND_HTTP;
    }
    if (first.length <= FRAME_HEADER_LENGTH) {
        return NULL;
    }
    uint8_t array = first.data[FRAME_HEADER_LENGTH];
    size_t kind_at = FRAME_HEADER_LENGTH + (array == ARRAY_16 ? 3 : 1);
    bool is_array = array == ARRAY_16 || (array & FIXARRAY_MASK) == FIXARRAY;
    if (!is_array || FRAME_HEADER_LENGTH + (size_t)load_be32(first.data) <= kind_at) {
        return &FRONTEND_NATIVE; // no message of peers, or none at all
    }
    if (first.length <= kind_at) {
        return NULL;
    }
    return first.data[kind_at] == PEER_HELLO ? &FRONTEND_PEER : &FRONTEND_NATIVE;
}
