// The parser of Redis commands alone, which is much faster to fuzz than a node. It must accept the
// same commands whether they come at once or in pieces, and never wait for bytes behind a command.

#include <assert.h>
#include <stdlib.h>

#include "server/frontend/resp/parser.h"
#include "tests/fuzz/fuzz_target.h"

enum { COMMAND_BYTES_MAX = 1024 };

// Gives the parser as many bytes as it asks for. Returns the command's length, or 0.
static size_t parse_in_pieces(struct bytes bytes)
{
    struct resp_parser parser = {0};
    struct reason reason;
    size_t wanted = 1;
    while (wanted <= bytes.length) {
        size_t given = wanted;
        int outcome =
            resp_parse(&parser, bytes_of(bytes.data, given), COMMAND_BYTES_MAX, &wanted, &reason);
        if (outcome != RESP_INCOMPLETE) {
            assert(outcome < 0 || parser.scanned == given);
            return outcome == 0 ? given : 0;
        }
        assert(wanted > given && wanted <= COMMAND_BYTES_MAX);
    }
    return 0;
}

static void check_words(struct bytes command, uint32_t count)
{
    struct bytes *words = calloc(count, sizeof *words);
    assert(words != NULL);
    resp_split(command, words, count);
    assert(bytes_equal(words[0], resp_first_word(command)));
    for (uint32_t i = 0; i < count; i++) {
        assert(words[i].data[-1] == '\n' && words[i].data[words[i].length] == '\r');
    }
    free(words);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct bytes rest = bytes_of(data, length);
    while (rest.length > 0) {
        struct resp_parser parser = {0};
        struct reason reason;
        size_t wanted = 0;
        int outcome = resp_parse(&parser, rest, COMMAND_BYTES_MAX, &wanted, &reason);
        assert(parse_in_pieces(rest) == (outcome == 0 ? parser.scanned : 0));
        if (outcome != 0) {
            break;
        }
        if (parser.words_count > 0) {
            check_words(bytes_of(rest.data, parser.scanned), parser.words_count);
        }
        rest = bytes_of(rest.data + parser.scanned, rest.length - parser.scanned);
    }
    return 0;
}
