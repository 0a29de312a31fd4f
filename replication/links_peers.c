// The configured peers, and who answers at their addresses. Every address of a host name is a
// target of its own, because the name may stand for several nodes, including this one. The driver
// reports these addresses repeatedly, because they appear and change while nodes start.
//
// A peer that equals `advertise` is usually this node, since all nodes may get the same list. But a
// copied configuration has the `advertise` of another node, so a node without members dials it too.

#include <assert.h>

#include "replication/replica_state.h"

static bool is_name(const struct replica *replica, uint32_t peer)
{
    return (replica->config.peer_names >> peer & 1) != 0;
}

static bool is_advertised(const struct replica *replica, uint32_t peer)
{
    return strcmp(replica->peers[peer].text, replica->config.advertise.text) == 0;
}

// Debian gives a machine's own name this address, on which the node may not listen.
static bool is_silent_own_name(const struct replica *replica, const struct target *target)
{
    static const char OWN_HOST[] = "127.0.1.1:";
    return is_name(replica, target->peer) && is_advertised(replica, target->peer) &&
           strncmp(target->address, OWN_HOST, strlen(OWN_HOST)) == 0 &&
           uuid_is_zero(&target->node) && target->failures_unlinked > 0;
}

static bool leads_here(const struct replica *replica, const struct target *target)
{
    return target->is_self || is_silent_own_name(replica, target);
}

static bool leads_to_copy(const struct replica *replica, const struct target *target)
{
    return !target->is_self && uuid_equal(&target->node, &replica->config.node);
}

bool peers_name_others(const struct replica *replica)
{
    for (uint32_t peer = 0; peer < replica->config.peers_count; peer++) {
        if (!is_advertised(replica, peer)) {
            return true;
        }
    }
    return false;
}

// --- Addresses ---------------------------------------------------------------------------------

static void add_address(struct replica *replica, uint32_t peer, const struct replica_address *from)
{
    struct links_state *state = &replica->links_state;
    assert(state->configured_count < CONFIGURED_MAX);
    struct target *target = &state->configured[state->configured_count++];
    *target = (struct target){.is_configured = true, .peer = peer, .next = replica->now};
    memcpy(target->address, from->text, sizeof target->address);
}

void peers_init(struct replica *replica)
{
    for (uint32_t peer = 0; peer < replica->config.peers_count; peer++) {
        if (!is_name(replica, peer)) {
            add_address(replica, peer, &replica->peers[peer]);
        }
    }
    replica->links_state.pending_names = replica->config.peer_names;
}

// Returns the place of the target's address, or `count`.
static uint32_t find_address(const struct target *target, const struct replica_address *addresses,
                             uint32_t count)
{
    uint32_t i = 0;
    while (i < count && strcmp(addresses[i].text, target->address) != 0) {
        i++;
    }
    return i;
}

void peers_resolved(struct replica *replica, const struct replica_resolved *resolved)
{
    struct links_state *state = &replica->links_state;
    uint32_t peer = resolved->peer;
    assert(peer < replica->config.peers_count && is_name(replica, peer));
    assert(resolved->count <= NAME_ADDRESSES_MAX);
    state->pending_names &= ~(1u << peer);
    bool is_known[NAME_ADDRESSES_MAX + 1] = {0};
    uint32_t kept = 0;
    uint32_t taken = 0;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        const struct target *target = &state->configured[i];
        if (target->peer == peer) {
            uint32_t place = find_address(target, resolved->addresses, resolved->count);
            if (place == resolved->count && target->dial == 0) { // else at a later report
                target_fits(replica, target);
                continue;
            }
            is_known[place] = true;
            taken++;
        }
        state->configured[kept++] = *target;
    }
    state->configured_count = kept;
    if (resolved->count > 0 && state->resolved_since[peer].ns == 0) {
        state->resolved_since[peer] = replica->now;
    }
    uint32_t share = CONFIGURED_MAX / replica->config.peers_count;
    for (uint32_t i = 0; i < resolved->count && taken < share; i++) {
        if (!is_known[i]) {
            add_address(replica, peer, &resolved->addresses[i]);
            taken++;
        }
    }
}

static uint32_t count_addresses(const struct replica *replica, uint32_t peer)
{
    const struct links_state *state = &replica->links_state;
    uint32_t count = 0;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        count += state->configured[i].peer == peer;
    }
    return count;
}

const char *peers_address_of(const struct replica *replica, const struct uuid *node)
{
    const struct links_state *state = &replica->links_state;
    for (uint32_t i = 0; i < state->configured_count && !uuid_is_zero(node); i++) {
        const struct target *target = &state->configured[i];
        if (uuid_equal(&target->node, node)) {
            bool is_shared = count_addresses(replica, target->peer) > 1;
            return is_shared ? target->address : replica->peers[target->peer].text;
        }
    }
    return "";
}

// Whether the node at this address advertises the peer's name. The other addresses of that name
// then belong to the same machine, and it may not listen on all of them.
static bool owns_name(const struct replica *replica, const struct target *target)
{
    if (leads_here(replica, target) || is_advertised(replica, target->peer)) {
        return leads_here(replica, target) && is_advertised(replica, target->peer);
    }
    const struct link *link = link_of_node(replica, &target->node);
    return link && strcmp(link->address, replica->peers[target->peer].text) == 0;
}

bool peers_may_dial(const struct replica *replica, const struct target *target)
{
    assert(target->is_configured);
    const struct links_state *state = &replica->links_state;
    if (is_advertised(replica, target->peer)) {
        return !target->is_self && membership_active_count(&replica->members) <= 1;
    }
    if (target->is_self) { // a load balancer may lead to another node next time
        return membership_active_count(&replica->members) <= 1;
    }
    for (uint32_t i = 0; i < state->configured_count; i++) {
        const struct target *other = &state->configured[i];
        if (other != target && other->peer == target->peer && owns_name(replica, other)) {
            return false;
        }
    }
    return true;
}

// --- Answers -----------------------------------------------------------------------------------

static bool has_answered(const struct replica *replica, const struct target *target,
                         enum peers_test test)
{
    for (uint32_t i = 0; test != PEERS_ARE_THIS_NODE && i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (!link->is_ended && uuid_equal(&link->node, &target->node) &&
            (test == PEERS_ARE_NEWCOMERS ? link->is_newcomer : link->is_noted)) {
            return true;
        }
    }
    return leads_here(replica, target);
}

static bool has_had_time(const struct replica *replica, uint32_t peer)
{
    struct instant since = replica->links_state.resolved_since[peer];
    return instant_reached(instant_add(since, replica->config.start_wait), replica->now);
}

// Whether exactly one node has answered for this peer, also after start_wait. The name then counts
// as one machine, whose other addresses may be on networks where the node does not listen.
static bool is_one_machine(const struct replica *replica, uint32_t peer)
{
    const struct links_state *state = &replica->links_state;
    const struct target *found = NULL;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        const struct target *target = &state->configured[i];
        if (target->peer != peer || uuid_is_zero(&target->node)) {
            continue;
        }
        if (found && !uuid_equal(&found->node, &target->node)) {
            return false;
        }
        found = target;
    }
    return found && has_answered(replica, found, PEERS_HAVE_NOTED) && has_had_time(replica, peer);
}

// Returns an address of the peer that has not answered, or NULL. A machine may have addresses of
// IPv4 and IPv6 and listen on one kind only, so all addresses of one kind are enough.
static const char *find_silent_address(const struct replica *replica, uint32_t peer,
                                       enum peers_test test)
{
    const struct links_state *state = &replica->links_state;
    const char *silent[2] = {NULL, NULL};
    bool has_kind[2] = {false, false};
    for (uint32_t i = 0; i < state->configured_count; i++) {
        const struct target *target = &state->configured[i];
        if (target->peer != peer) {
            continue;
        }
        bool is_v6 = target->address[0] == '[';
        has_kind[is_v6] = true;
        if (!has_answered(replica, target, test)) {
            silent[is_v6] = target->address;
        } else if (owns_name(replica, target)) {
            return NULL;
        }
    }
    if ((has_kind[0] && !silent[0]) || (has_kind[1] && !silent[1])) {
        return NULL;
    }
    return silent[0] ? silent[0] : silent[1] ? silent[1] : "no address yet";
}

static void describe_wait(const struct replica *replica, uint32_t peer, const char *silent,
                          struct reason *out)
{
    const struct links_state *state = &replica->links_state;
    const char *text = replica->peers[peer].text;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        if (leads_to_copy(replica, &state->configured[i])) {
            (void)reason_set(out, 0,
                             "%.90s runs with a copy of this node's data directory: start one of "
                             "the two with an empty data directory",
                             state->configured[i].address);
            return;
        }
    }
    if (is_advertised(replica, peer)) {
        (void)reason_set(out, 0,
                         "waiting for %.90s to answer, which is both a peer and advertise: if that "
                         "is this node, remove it from peers; if not, correct advertise",
                         text);
    } else if (is_name(replica, peer)) {
        (void)reason_set(out, 0, "waiting for %.150s to answer (%.70s)", text, silent);
    } else {
        (void)reason_set(out, 0, "waiting for %.200s to answer", silent);
    }
}

bool peers_have_answered(const struct replica *replica, enum peers_test test,
                         struct reason *why_not)
{
    for (uint32_t peer = 0; peer < replica->config.peers_count; peer++) {
        const char *silent = find_silent_address(replica, peer, test);
        if (silent && !is_advertised(replica, peer) &&
            !(test == PEERS_HAVE_NOTED && is_one_machine(replica, peer))) {
            describe_wait(replica, peer, silent, why_not);
            return false;
        }
    }
    return true;
}

bool peers_are_this_node(const struct replica *replica, struct reason *why_not)
{
    for (uint32_t peer = 0; peer < replica->config.peers_count; peer++) {
        const char *text = replica->peers[peer].text;
        const char *silent = find_silent_address(replica, peer, PEERS_ARE_THIS_NODE);
        if (silent) {
            describe_wait(replica, peer, silent, why_not);
            return false;
        }
        bool is_own_name = is_advertised(replica, peer) && count_addresses(replica, peer) == 1;
        if (is_name(replica, peer) && !is_own_name && !has_had_time(replica, peer)) {
            (void)reason_set(why_not, 0,
                             "%.150s leads only to this node: waiting start_wait for more of its "
                             "addresses",
                             text);
            return false;
        }
    }
    return true;
}

void peers_check_advertise(struct replica *replica, const struct target *target,
                           const struct peer_hello *hello)
{
    struct links_state *state = &replica->links_state;
    const char *own = replica->config.advertise.text;
    if (!is_advertised(replica, target->peer) || uuid_equal(&hello->node, &replica->config.node) ||
        !bytes_equal(hello->address, bytes_of_text(own)) || state->advertise != ADVERTISE_OWN) {
        return;
    }
    // With a list of other peers, the members may reach each other all the same.
    if (replica->actor == 0 && !peers_name_others(replica)) {
        state->advertise = ADVERTISE_REFUSED;
        return;
    }
    state->advertise = ADVERTISE_SHARED;
    push_report(
        replica, SEVERITY_WARNING,
        "advertise is %.100s, but another node answers there: set it to this node's address", own);
}

bool peers_allow_start(const struct replica *replica, struct reason *why_not)
{
    if (replica->links_state.advertise != ADVERTISE_REFUSED) {
        return true;
    }
    (void)reason_set(why_not, ERR_INVALID,
                     "advertise is %.100s, but another node answers there, so the members could "
                     "not reach this one: set advertise to this node's own address",
                     replica->config.advertise.text);
    return false;
}
