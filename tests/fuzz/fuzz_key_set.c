// Key sets: the normal form is its own normal form, and no key accepts a signature of zeros.

#include "proto/login/key_set.h"

#include <assert.h>

#include "tests/fuzz/fuzz_target.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    static const uint8_t ZEROS[256] = {0};
    struct key_set *set = NULL;
    int result = key_set_new(bytes_of(data, length), &set, NULL);
    if (result != 0) {
        assert(result == ERR_INVALID);
        return 0;
    }
    struct key_set *again = NULL;
    result = key_set_new(key_set_json(set), &again, NULL);
    assert(result == 0 && bytes_equal(key_set_json(set), key_set_json(again)));
    for (enum jwt_algorithm algorithm = JWT_RS256; algorithm <= JWT_EDDSA; algorithm++) {
        bool is_rsa = algorithm == JWT_RS256 || algorithm == JWT_PS256;
        result = key_set_verify(set, bytes_of_text("k"), algorithm, bytes_of(data, length),
                                bytes_of(ZEROS, is_rsa ? 256 : 64));
        assert(result > 0);
    }
    key_set_free(again);
    key_set_free(set);
    return 0;
}
