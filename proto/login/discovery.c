#include "proto/login/discovery.h"

#include <assert.h>
#include <stdio.h>

#include "proto/login/strict_json.h"

enum { SHOWN_BYTES_MAX = 80 };

void discovery_url(struct bytes issuer, char out[DISCOVERY_URL_BYTES_MAX + 1])
{
    assert(issuer.length > 0 && issuer.length <= DISCOVERY_URL_BYTES_MAX / 2);
    const int length = (int)issuer.length - (issuer.data[issuer.length - 1] == '/');
    (void)snprintf(out, DISCOVERY_URL_BYTES_MAX + 1, "%.*s/.well-known/openid-configuration",
                   length, (const char *)issuer.data);
}

bool discovery_allows_url(struct bytes url)
{
    for (size_t i = 0; i < url.length; i++) {
        if (url.data[i] <= ' ' || url.data[i] > '~') {
            return false;
        }
    }
    return url.length >= sizeof DISCOVERY_SCHEME && url.length <= DISCOVERY_URL_BYTES_MAX &&
           memcmp(url.data, DISCOVERY_SCHEME, sizeof DISCOVERY_SCHEME - 1) == 0;
}

static int read_object(const json_t *object, struct bytes issuer,
                       char url_out[DISCOVERY_URL_BYTES_MAX + 1], struct reason *reason)
{
    const struct bytes named = strict_json_text(json_object_get(object, "issuer"));
    const struct bytes url = strict_json_text(json_object_get(object, "jwks_uri"));
    if (named.length == 0) {
        return reason_set(reason, ERR_INVALID, "the answer names no issuer: check --issuer");
    }
    if (!bytes_equal(named, issuer)) {
        return reason_set(reason, ERR_INVALID,
                          "the answer names the issuer \"%.*s\": --issuer must be exactly that",
                          named.length < SHOWN_BYTES_MAX ? (int)named.length : SHOWN_BYTES_MAX,
                          (const char *)named.data);
    }
    if (!discovery_allows_url(url)) {
        return reason_set(reason, ERR_INVALID,
                          "the answer has no https URL in jwks_uri: correct the provider, or use "
                          "--keys");
    }
    memcpy(url_out, url.data, url.length);
    url_out[url.length] = '\0';
    return 0;
}

int discovery_read(struct bytes document, struct bytes issuer,
                   char url_out[DISCOVERY_URL_BYTES_MAX + 1], struct reason *reason)
{
    json_t *object;
    int err = strict_json_parse(document, "the answer", &object, reason);
    if (err) {
        return err;
    }
    err = read_object(object, issuer, url_out, reason);
    json_decref(object);
    return err;
}
