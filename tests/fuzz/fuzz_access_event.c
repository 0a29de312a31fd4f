// Events of access, and rights: what is taken is written as what was read, so every node makes the
// same of it.

#include "proto/model/access/access_event.h"

#include <assert.h>

#include "proto/model/access/rights.h"
#include "tests/fuzz/fuzz_target.h"

static void check_rights(struct bytes bytes)
{
    struct rights rights;
    struct bytes rest = bytes;
    int err = rights_decode(&rest, &rights);
    if (err) {
        assert(err == ERR_INVALID && rest.data == bytes.data);
        return;
    }
    struct buffer out = {0};
    err = rights_encode(&rights, &out);
    assert(err == 0);
    assert(bytes_equal(buffer_bytes(&out), bytes_of(bytes.data, bytes.length - rest.length)));
    buffer_deinit(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct access_event event;
    int result = access_event_decode(bytes_of(data, length), &event);
    check_rights(bytes_of(data, length));
    if (result != 0) {
        assert(result == ERR_INVALID || result == ERR_VERSION);
        return 0;
    }
    struct buffer out = {0};
    result = access_event_encode(&event, &out);
    assert(result == 0 && out.length <= length && memcmp(out.data, data, out.length) == 0);
    buffer_deinit(&out);
    check_rights(event.rights);
    return 0;
}
