// A pattern can match a name only if its text before the first special byte is a prefix of the name
// (see proto/model/reading/glob.h). A backslash counts as special, because any character may be
// escaped. The one exception is EVERYTHING, which also matches names without a leading slash.

#include "storage/removal/pattern_skip.h"

#include <assert.h>

#define SPECIAL "*?[\\"
#define EVERYTHING "/**/*"
#define AFTER_ALL "\xff" // not valid in UTF-8

enum { NO_BYTE = 256 };

static bool is_special(uint8_t byte)
{
    return memchr(SPECIAL, byte, sizeof SPECIAL - 1) != NULL;
}

// Returns the lowest byte above `above` with which a matching pattern may continue after `at` bytes
// of the prefix, or NO_BYTE.
static unsigned next_byte(struct bytes prefix, size_t at, uint8_t above)
{
    unsigned next = at < prefix.length && prefix.data[at] > above ? prefix.data[at] : NO_BYTE;
    for (const uint8_t *special = (const uint8_t *)SPECIAL; *special; special++) {
        next = *special > above && *special < next ? *special : next;
    }
    return next;
}

// The first `common` bytes of the pattern are those of the prefix.
static struct bytes next_spelling(struct bytes prefix, struct bytes pattern, size_t common,
                                  uint8_t *scratch)
{
    for (size_t at = common + 1; at-- > 0;) {
        // Patterns have no control characters.
        unsigned next = next_byte(prefix, at, at < pattern.length ? pattern.data[at] : ' ' - 1);
        if (next != NO_BYTE) {
            memcpy(scratch, pattern.data, at);
            scratch[at] = (uint8_t)next;
            return bytes_of(scratch, at + 1);
        }
    }
    return bytes_of_text(AFTER_ALL);
}

struct bytes pattern_skip_next(const struct pattern_skip *skip, struct bytes pattern,
                               uint8_t scratch[PATTERN_SKIP_BYTES_MAX])
{
    assert(pattern.length <= PATTERN_BYTES_MAX);
    const struct bytes prefix = skip->prefix;
    const struct bytes everything = bytes_of_text(EVERYTHING);
    size_t common = 0;
    while (common < pattern.length && common < prefix.length &&
           pattern.data[common] == prefix.data[common] && !is_special(pattern.data[common])) {
        common++;
    }
    bool has_more = common < pattern.length;
    if ((has_more && is_special(pattern.data[common])) || bytes_equal(pattern, everything) ||
        (common == prefix.length && !(has_more && skip->is_whole_name))) {
        return bytes_of(NULL, 0);
    }
    struct bytes next = next_spelling(prefix, pattern, common, scratch);
    bool passes_everything =
        bytes_compare(pattern, everything) < 0 && bytes_compare(everything, next) < 0;
    return passes_everything ? everything : next;
}
