// Clients' chains, and authorities in PEM. The authority here has signed only the clients named s7
// in the corpus, so no other name may be accepted.

#include "proto/login/authority.h"

#include <assert.h>

#include "tests/fuzz/fuzz_target.h"

static const uint64_t NOW_MS = 1000000000000;
static const char ROOT[] = "-----BEGIN CERTIFICATE-----\n"
                           "MIHfMIGSoAMCAQICAQEwBQYDK2VwMA8xDTALBgNVBAMMBHJvb3QwHhcNMDEwMTAx\n"
                           "MDAwMDAwWhcNMDIwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MCowBQYDK2Vw\n"
                           "AyEAmEzKEAeER7JTDvGqsQGI/tTle3OJsekT/k7Jy56ha0+jEzARMA8GA1UdEwEB\n"
                           "/wQFMAMBAf8wBQYDK2VwA0EAoOaN7JWnX2YbtFWOGvEkCiz6KQUW4SyCO5wg7Jv9\n"
                           "clcJJfaQx6aSx7UqOovXZp4O+e3WqzaqLVo7YhiKBY/cAw==\n"
                           "-----END CERTIFICATE-----\n";

static void check_chain(struct bytes chain)
{
    struct authority *authority = NULL;
    int result = authority_new(bytes_of_text(ROOT), &authority, NULL);
    assert(result == 0);
    struct certified_client client;
    struct reason reason = {0};
    result = authority_verify(authority, chain, NOW_MS, &client, &reason);
    if (result == 0) {
        assert(strcmp(client.name, "s7") == 0 && client.expires_ms > NOW_MS);
    } else {
        assert(result == AUTHORITY_FOREIGN || result == AUTHORITY_REFUSED);
        assert(reason.text[0] != '\0' && strlen(client.name) <= LOGIN_SUBJECT_BYTES_MAX);
    }
    authority_free(authority);
}

static void check_pem(struct bytes pem)
{
    struct authority *authority = NULL;
    int err = authority_new(pem, &authority, NULL);
    if (err != 0) {
        assert(err == ERR_INVALID);
        return;
    }
    uint64_t begins_ms = 0;
    uint64_t expires_ms = 0;
    authority_last_validity(authority, &begins_ms, &expires_ms);
    assert(authority_names(authority).length > 0);
    authority_free(authority);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    check_chain(bytes_of(data, length));
    check_pem(bytes_of(data, length));
    return 0;
}
