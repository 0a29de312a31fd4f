// The routing key under which RabbitMQ gets the events of a namespace.
#pragma once

#include "proto/base/bytes.h"

enum { ROUTING_KEY_BYTES_MAX = 255 };

struct routing_key {
    char text[ROUTING_KEY_BYTES_MAX];
    size_t length; // above the size of `text` if the key does not fit
};

// A dotted key has one word for each part of the namespace, so dots within a part are escaped.
struct routing_key routing_key_of(struct bytes name, bool is_dotted);
