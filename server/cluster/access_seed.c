// admin_token_file stands for two events: a token and an ON. Their ids (`about`) are not random,
// but the same on every node and at every start. So it does not matter how many nodes store them,
// and once an administrator has ended one, the fold keeps it ended. Until the events are in the
// log, the node acts as if they were: the token is in the fold with the counter 0, which every real
// event beats, and cluster_access_is_forced stands in for the ON.

#include <assert.h>
#include <stdio.h>

#include "proto/model/access/rights.h"
#include "server/cluster/cluster_state.h"

const struct uuid ACCESS_SEEDED_ON = {
    {'a', 'd', 'm', 'i', 'n', '_', 't', 'o', 'k', 'e', 'n', '_', 'f', 'i', 'l', 'e'}};

int cluster_access_seed(struct cluster_access *access, const uint8_t hash[HMAC_LENGTH])
{
    assert(access->fold.count == 0);
    struct access_event event = {.kind = ACCESS_GRANTED, .id = {.actor = 1}};
    uint8_t digest[HMAC_LENGTH]; // ids and names are listed, the token's hash is not
    int err = sha256(bytes_of(hash, HMAC_LENGTH), digest);
    if (err != 0) {
        return err;
    }
    char name[ACCESS_NAME_BYTES_MAX];
    (void)snprintf(name, sizeof name, "admin-%08x", (unsigned)load_be32(digest));
    event.name = bytes_of_text(name);
    memcpy(event.about.bytes, digest, sizeof event.about.bytes);
    memcpy(event.hash, hash, sizeof event.hash);
    struct buffer rights = {0};
    err = rights_encode(&(struct rights){.is_admin = true}, &rights);
    if (err == 0) {
        event.rights = buffer_bytes(&rights);
        err = access_fold_add(&access->fold, &event);
    }
    buffer_deinit(&rights);
    access->seeded_token = event.about;
    access->is_stale = true;
    return err;
}

static bool find_token(const struct cluster_access *access, struct access_event *event_out)
{
    uint32_t next = 0;
    while (access_fold_next(&access->fold, ACCESS_GRANTED, &next, event_out)) {
        if (uuid_equal(&event_out->about, &access->seeded_token)) {
            return true;
        }
    }
    return false;
}

bool cluster_access_has_unstored_token(const struct cluster_access *access,
                                       struct access_event *event_out)
{
    return !uuid_is_zero(&access->seeded_token) && find_token(access, event_out) &&
           event_out->id.counter == 0;
}

bool cluster_access_is_forced(const struct cluster_access *access)
{
    return !uuid_is_zero(&access->seeded_token) &&
           !access_fold_knows(&access->fold, &ACCESS_SEEDED_ON);
}

void cluster_access_warn_of_seed(const struct cluster_access *access)
{
    struct access_event event;
    if (uuid_is_zero(&access->seeded_token)) {
        return;
    }
    if (!find_token(access, &event)) {
        service_log(access->service, LOG_WARNING,
                    "the token in admin_token_file was removed from this cluster, and stays "
                    "invalid: put a new token into the file");
    }
    if (!access->is_on && !access->is_closed && !cluster_access_is_forced(access)) {
        service_log(access->service, LOG_WARNING,
                    "clients need no token although admin_token_file is set, because an "
                    "administrator ran weir access off: run weir access on");
    }
}
