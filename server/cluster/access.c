// What is published follows from the fold, the clock, and what this node holds: so it is made anew
// when one of them has changed.

#include "server/cluster/access.h"

#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/cluster/cluster_state.h"
#include "server/session/access/access.h"

enum {
    LOOK_MS_MAX = 3600 * 1000, // the wall clock may be set
    TRY_AGAIN_MS = 10000,      // what the disk refused, or needs memory
};

// --- What is published -------------------------------------------------------------------------

// Blocks for a moment, which only happens when access is turned on or off.
static void save_heard(struct cluster_access *access)
{
    const struct cluster_config *config = access->cluster ? &access->cluster->config : NULL;
    access->is_heard_saved = !config || !config->save_access ||
                             config->save_access(config->save_context, &access->heard) == 0;
    if (!access->is_heard_saved) {
        service_log(access->service, LOG_WARNING,
                    "cannot write the file access-on in the data directory: trying again");
    }
}

// Publishes, and sets the timer to when that must be done again.
static void renew(struct cluster_access *access)
{
    struct service *service = access->service;
    uint64_t now_ms = service->env.wall_ms(service->env.context);
    uint64_t until_ms = now_ms + LOOK_MS_MAX;
    bool needs_token = access->is_on || cluster_access_is_forced(access);
    issuer_keys_follow(access);
    access->is_stale = node_set_access(service->node, &access->fold, needs_token, access->is_closed,
                                       now_ms, &until_ms) != 0;
    if (!access->is_heard_saved) {
        save_heard(access);
    }
    if ((access->is_stale || !access->is_heard_saved) && until_ms > now_ms + TRY_AGAIN_MS) {
        until_ms = now_ms + TRY_AGAIN_MS;
    }
    struct instant due = instant_add(service->now, duration_ms((int64_t)(until_ms - now_ms)));
    access->is_stale |= timer_set(&service->timers, &access->timer, due) != 0;
}

static void timer_expired(struct timer *timer)
{
    renew(container_of(timer, struct cluster_access, timer));
}

// --- What is heard -----------------------------------------------------------------------------

int cluster_access_take_event(void *context, struct bytes space, struct event_id id,
                              struct bytes data)
{
    struct cluster_access *access = context;
    struct access_event event;
    (void)space;
    if (access_event_decode(data, &event)) {
        char text[EVENT_ID_SHORT_LENGTH_MAX + 1];
        event_id_format_short(id, text);
        service_log(access->service, LOG_WARNING,
                    "ignoring event %s about access: a newer version of weir wrote it", text);
        return 0;
    }
    event.id = id;
    access->events_taken++;
    access->is_stale = true;
    return access->is_starting ? access_fold_gather(&access->fold, &event)
                               : access_fold_add(&access->fold, &event);
}

static void end_start(struct cluster_access *access)
{
    access_fold_sort(&access->fold);
    access->is_starting = false;
}

static void set_heard(struct cluster_access *access, const struct uuid *on)
{
    if (!uuid_equal(&access->heard, on)) {
        access->heard = *on;
        access->is_heard_saved = false;
        access->is_stale = true;
    }
}

int cluster_access_append_held(const struct cluster_access *access, struct buffer *out)
{
    return access_fold_append_held(&access->fold, out);
}

// Whether all of the cursor is here that will ever come.
static bool is_held(const struct cluster_access *access, struct bytes cursor)
{
    const struct cluster *cluster = access->cluster;
    struct version_vector wanted = {0};
    bool is_held =
        version_vector_decode(&cursor, &wanted) == 0 &&
        (!cluster || replica_vector_includes(cluster->replica, &cluster->scan.seen, &wanted));
    version_vector_deinit(&wanted);
    return is_held;
}

// Whether a member that is linked knows what this node does not: an ON, or while access is on, any
// event of it. The replica has judged the links, and keeps none to other clusters. Once the link is
// gone, only an ON of its own cluster counts: otherwise a node that is cut off goes by what it
// knows.
static bool hear_members(struct cluster_access *access, bool is_on)
{
    struct cluster *cluster = access->cluster;
    const struct uuid *own = &node_identity(cluster->node)->cluster;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    bool is_missing = false;
    for (uint32_t i = 0; i < count && !IS_PLANTED(PLANTED_ACCESS_UNHEARD); i++) {
        const struct peer *peer = cluster_peer(cluster, links[i].id);
        const struct peer_hello *hello = peer ? &peer->hello->message.hello : NULL;
        if (!hello) {
            continue;
        }
        const struct peer_heartbeat *repeat =
            peer->access_heard ? &peer->access_heard->message.heartbeat : NULL;
        const struct uuid *on = repeat ? &repeat->access_on : &hello->access_on;
        if (uuid_is_zero(on)) {
            continue;
        }
        if (access_fold_knows(&access->fold, on)) {
            is_missing |=
                is_on && !is_held(access, repeat ? repeat->access_held : hello->access_held);
            continue;
        }
        is_missing = true;
        if (uuid_is_zero(&access->heard) &&
            (uuid_equal(&hello->cluster, own) || uuid_is_zero(own))) {
            set_heard(access, on);
        }
    }
    return is_missing;
}

// --- Turns -------------------------------------------------------------------------------------

static bool is_retired(const struct cluster_access *access)
{
    return atomic_load(&access->service->node->view.is_retired);
}

static void say_change(const struct cluster_access *access, bool was_on, bool was_closed)
{
    if (access->is_closed && !was_closed) {
        service_log(access->service, LOG_WARNING,
                    is_retired(access)
                        ? "this node is retired, and accepts no tokens any more"
                        : "access is on in this cluster, but this node does not know all tokens "
                          "yet: it serves no client until it has caught up");
    } else if (!access->is_closed && (access->is_on != was_on || was_closed)) {
        service_log(access->service, LOG_INFO,
                    access->is_on ? "access is on: clients need a token"
                                  : "access is off: clients need no token");
    }
}

static void look(struct cluster_access *access)
{
    bool was_on = access->is_on;
    bool was_closed = access->is_closed;
    struct uuid on = {{0}};
    bool is_missing = false;
    struct access_event event;
    uint32_t next = 0;
    end_start(access);
    while (access_fold_next(&access->fold, ACCESS_SWITCHED_ON, &next, &event)) {
        on = event.about;
        is_missing |= !is_held(access, event.cursor);
    }
    access->is_on = !uuid_is_zero(&on);
    if (access->is_on || access_fold_knows(&access->fold, &access->heard)) {
        set_heard(access, &on);
    }
    // One that has no cluster yet does not know what it still lacks.
    is_missing |= access->is_on && !access->is_restored &&
                  uuid_is_zero(&node_identity(access->service->node)->cluster);
    is_missing |= access->cluster && hear_members(access, access->is_on);
    // A retired node would never hear that a token was removed.
    is_missing |= is_retired(access) && (access->is_on || cluster_access_is_forced(access));
    access->is_closed = is_missing || (!access->is_on && !uuid_is_zero(&access->heard));
    if (access->is_stale || access->is_on != was_on || access->is_closed != was_closed) {
        renew(access);
        say_change(access, was_on, was_closed);
    }
}

void cluster_access_joined(struct cluster_access *access)
{
    set_heard(access, &(struct uuid){{0}});
    access->is_stale = true;
    look(access); // while the links are there
}

void cluster_access_turn(struct cluster *cluster)
{
    end_start(&cluster->access);
    issuer_keys_collect(&cluster->access);
    if (cluster->access.is_stale || cluster->access.is_closed) {
        look(&cluster->access);
    }
    issuer_keys_turn(&cluster->access);
    authority_watch_follow(&cluster->access.authorities, &cluster->access.fold);
    cluster_access_answer_due(cluster);
}

void access_reader_turn(struct cluster_access *access)
{
    issuer_keys_collect(access);
    if (access->is_stale) {
        renew(access);
    }
    issuer_keys_turn(access);
}

// --- Alarms ------------------------------------------------------------------------------------

void cluster_access_raise_alarms(const struct cluster *cluster, struct alarm_set *set)
{
    const struct cluster_access *access = &cluster->access;
    bool needs_token = access->is_on || cluster_access_is_forced(access);
    const char *address = needs_token ? cluster->config.plain_address : cluster->config.address;
    const struct node_env *env = &cluster->service->env;
    issuer_keys_raise_alarms(access, set);
    authority_watch_raise_alarms(&access->authorities, env->wall_ms(env->context), set);
    if (access->is_closed && is_retired(access)) {
        alarm_raise(set, ALARM_ACCESS_CLOSED, 0,
                    "this node is retired, and accepts no tokens, because it would not learn that "
                    "one was removed: to read its events, use the socket in its data directory");
        return;
    }
    if (access->is_closed) {
        bool is_full = store_refusal(cluster->node->store, NULL) == ERR_FULL;
        alarm_raise(set, ALARM_ACCESS_CLOSED, 0,
                    "clients need a token in this cluster, but this node does not know all "
                    "tokens yet, and serves only its Unix socket: %s",
                    is_full ? "its disk is full, so free disk space"
                            : "connect it to the other members. If the member that turned access "
                              "on is lost, run weir access on at this node");
        return;
    }
    if (!address || address[0] == '\0') {
        return;
    }
    if (needs_token) {
        alarm_raise(
            set, ALARM_PLAIN_TEXT, 0,
            "anyone who can listen to the network can read the events and tokens that go over "
            "%.60s: set tls_certificate_file and tls_key_file, without plain: in listen",
            address);
        return;
    }
    alarm_raise(
        set, ALARM_ACCESS_OFF, 0,
        "anyone who can reach %.60s can read and write everything: give your clients tokens "
        "(weir access add), then run weir access on",
        address);
}

// --- Life --------------------------------------------------------------------------------------

void cluster_access_init(struct cluster_access *access, struct service *service,
                         struct cluster *cluster, struct uuid heard, struct key_fetcher *fetcher)
{
    *access = (struct cluster_access){
        .service = service,
        .cluster = cluster,
        .heard = heard,
        .is_heard_saved = true,
        .is_starting = true,
        .is_stale = !uuid_is_zero(&heard),
        .timer.expired = timer_expired,
    };
    list_init(&access->changes);
    list_init(&access->waiting);
    list_init(&access->probes);
    issuer_keys_init(access, fetcher);
}

void cluster_access_shut_down(struct cluster *cluster)
{
    cluster_access_answer_due(cluster);
    issuer_keys_shut_down(&cluster->access);
}

void cluster_access_deinit(struct cluster_access *access)
{
    timer_clear(&access->service->timers, &access->timer);
    issuer_keys_deinit(access);
    authority_watch_deinit(&access->authorities);
    access_fold_deinit(&access->fold);
}

int access_read_stored(struct service *service, struct uuid heard, bool is_restored,
                       const uint8_t *admin_token_hash, struct key_fetcher *fetcher)
{
    struct cluster_access *access = malloc(sizeof *access);
    if (!access) {
        return ERR_MEMORY;
    }
    cluster_access_init(access, service, NULL, heard, fetcher);
    access->is_restored = is_restored;
    service->access_reader = access;
    if (admin_token_hash && cluster_access_seed(access, admin_token_hash) != 0) {
        return ERR_MEMORY;
    }
    int err = store_system_events(service->node->store, ACCESS_NAMESPACE, cluster_access_take_event,
                                  access);
    look(access);
    service_wake(service); // for the first fetch of keys
    return err ? err : access->is_stale ? ERR_MEMORY : 0;
}

void access_reader_free(struct service *service)
{
    if (service->access_reader) {
        cluster_access_deinit(service->access_reader);
        free(service->access_reader);
        service->access_reader = NULL;
    }
}
