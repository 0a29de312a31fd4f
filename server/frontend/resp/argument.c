#include "server/frontend/resp/argument.h"

bool resp_argument_is(struct bytes argument, const char *keyword)
{
    for (size_t i = 0; i < argument.length; i++) {
        uint8_t byte = argument.data[i];
        uint8_t lower = byte >= 'A' && byte <= 'Z' ? byte + ('a' - 'A') : byte;
        if (keyword[i] == '\0' || lower != (uint8_t)keyword[i]) {
            return false;
        }
    }
    return keyword[argument.length] == '\0';
}

bool resp_argument_integer(struct bytes argument, int64_t *value_out)
{
    bool is_negative = argument.length > 0 && argument.data[0] == '-';
    size_t at = is_negative;
    if (at == argument.length || (argument.data[at] == '0' && argument.length > 1)) {
        return false;
    }
    int64_t value = 0;
    for (; at < argument.length; at++) {
        int digit = argument.data[at] - '0';
        if (digit < 0 || digit > 9 || __builtin_mul_overflow(value, 10, &value) ||
            __builtin_add_overflow(value, is_negative ? -digit : digit, &value)) {
            return false;
        }
    }
    *value_out = value;
    return true;
}
