// The first 10 digits hold the time, and each following group of 8 digits holds 40 bits of the id.

#include "server/frontend/resp/ulid.h"

#define DIGITS "0123456789ABCDEFGHJKMNPQRSTVWXYZ"

static void put_digits(char *out, size_t count, uint64_t value)
{
    for (size_t i = count; i > 0; i--) {
        out[i - 1] = DIGITS[value & 31];
        value >>= 5;
    }
}

void ulid_format(struct ulid ulid, char out[ULID_TEXT_LENGTH + 1])
{
    put_digits(out, 10, ulid.time_ms & (UINT64_MAX >> 16));
    put_digits(out + 10, 8, ulid.id.counter >> 24);
    put_digits(out + 18, 8, ulid.id.counter << 16 | ulid.id.actor);
    out[ULID_TEXT_LENGTH] = '\0';
}

static bool parse_digits(const uint8_t *text, size_t count, uint64_t *value_out)
{
    uint64_t value = 0;
    for (size_t i = 0; i < count; i++) {
        int upper = text[i] >= 'a' && text[i] <= 'z' ? text[i] - 'a' + 'A' : text[i];
        const char *digits = DIGITS;
        const char *found = memchr(digits, upper, 32);
        if (!found) {
            return false;
        }
        value = value << 5 | (uint64_t)(found - digits);
    }
    *value_out = value;
    return true;
}

bool ulid_parse(struct bytes text, struct ulid *ulid_out)
{
    uint64_t time_ms;
    uint64_t high;
    uint64_t low;
    if (text.length != ULID_TEXT_LENGTH || !parse_digits(text.data, 10, &time_ms) ||
        !parse_digits(text.data + 10, 8, &high) || !parse_digits(text.data + 18, 8, &low) ||
        time_ms >> 48 != 0) {
        return false;
    }
    *ulid_out = (struct ulid){
        .time_ms = time_ms,
        .id = {.counter = high << 24 | low >> 16, .actor = (uint16_t)low},
    };
    return true;
}
