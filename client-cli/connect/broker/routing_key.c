#include "client-cli/connect/broker/routing_key.h"

#include <string.h>

struct routing_key routing_key_of(struct bytes name, bool is_dotted)
{
    const char *text = (const char *)name.data;
    struct routing_key key = {0};
    for (size_t i = is_dotted && name.length > 0 && text[0] == '/'; i < name.length; i++) {
        const char *escape = text[i] == '/'   ? "."
                             : text[i] == '.' ? "%2E"
                             : text[i] == '%' ? "%25"
                                              : NULL;
        const struct bytes piece =
            is_dotted && escape ? bytes_of_text(escape) : bytes_of(text + i, 1);
        if (key.length + piece.length <= sizeof key.text) {
            memcpy(key.text + key.length, piece.data, piece.length);
        }
        key.length += piece.length;
    }
    return key;
}
