// What proves to the other side of a link that this one knows the cluster's secret.
//
// While the secret changes, a node has two. It dials with its first one. As the listener it accepts
// both, and answers with the dialer's.

#include "proto/base/hmac.h"
#include "server/cluster/cluster_state.h"

static const char PLAIN[] = "weir peer 1";
static const char ENCRYPTED[] = "weir peer 2";

// One allocation holds both secrets, so that no copy is freed without being wiped.
int cluster_keep_secrets(struct cluster *cluster, const struct cluster_config *config)
{
    struct buffer *copy = &cluster->secret;
    size_t length = config->secret.length;
    if (length == 0) {
        assert(config->other_secret.length == 0);
        return 0;
    }
    if (buffer_reserve(copy, length + config->other_secret.length) ||
        buffer_append(copy, config->secret) || buffer_append(copy, config->other_secret)) {
        return ERR_MEMORY;
    }
    cluster->config.secret = bytes_of(copy->data, length);
    cluster->config.other_secret = bytes_of(copy->data + length, copy->length - length);
    return 0;
}

void cluster_wipe_secrets(struct cluster *cluster)
{
    if (cluster->secret.data) {
        explicit_bzero(cluster->secret.data, cluster->secret.capacity);
    }
    buffer_deinit(&cluster->secret);
}

static int make_mac(const struct peer *peer, struct bytes secret, bool by_dialer,
                    uint8_t mac[HMAC_LENGTH])
{
    struct bytes own = buffer_bytes(&peer->own_hello);
    struct bytes other = buffer_bytes(&peer->other_hello);
    const struct bytes pieces[] = {
        bytes_of_text(peer->binding_length > 0 ? ENCRYPTED : PLAIN),
        bytes_of_text(by_dialer ? "d" : "a"),
        peer->dial != 0 ? own : other,
        peer->dial != 0 ? other : own,
        bytes_of(peer->binding, peer->binding_length),
    };
    return hmac_sha256(secret, pieces, sizeof pieces / sizeof *pieces, mac);
}

int peer_make_proof(const struct peer *peer, uint8_t mac[HMAC_LENGTH], struct bytes *proof_out)
{
    const struct cluster_config *config = &peer->cluster->config;
    struct bytes secret = peer->has_other_secret ? config->other_secret : config->secret;
    *proof_out = bytes_of(mac, secret.length > 0 ? HMAC_LENGTH : 0);
    return secret.length > 0 ? make_mac(peer, secret, peer->dial != 0, mac) : 0;
}

int peer_check_proof(struct peer *peer, struct bytes proof)
{
    const struct cluster_config *config = &peer->cluster->config;
    if (proof.length != (config->secret.length > 0 ? HMAC_LENGTH : 0)) {
        return ERR_DENIED;
    }
    if (proof.length == 0) {
        return 0;
    }
    bool is_listener = peer->dial == 0;
    bool accepts_other = is_listener && config->other_secret.length > 0;
    uint8_t mac[HMAC_LENGTH];
    uint8_t other_mac[HMAC_LENGTH];
    if (make_mac(peer, config->secret, is_listener, mac) ||
        (accepts_other && make_mac(peer, config->other_secret, is_listener, other_mac))) {
        return ERR_MEMORY;
    }
    bool has_secret = hmac_equal(mac, proof.data);
    peer->has_other_secret = accepts_other && hmac_equal(other_mac, proof.data);
    return has_secret || peer->has_other_secret ? 0 : ERR_DENIED;
}
