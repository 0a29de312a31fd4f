// getaddrinfo blocks for as long as name servers take, so each name that is asked for has a thread
// that nobody waits for: it is detached, shares this object with the loop, and the last one to be
// done frees it. The table of names is small and the longest unused gives way.
#include "server/net/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/limits.h"

enum { NAMES_MAX = 64, FRESH_MS = 1000 };
static_assert(NAMES_MAX >= 2 * PEER_ADDRESSES_MAX, "configured names stay");

enum state { UNUSED, ASKING, ANSWERED };

struct name {
    struct resolver *resolver;
    char host[PEER_ADDRESS_BYTES_MAX + 1]; // the same as long as a thread asks for it
    enum state state;
    struct resolved resolved; // empty: none was found
    struct instant fresh_until;
    uint64_t used; // when, counted in uses
    unsigned turn; // addresses are tried from a different one each time
};

struct resolver {
    pthread_mutex_t lock;
    void (*notify)(void *context);
    void *context;
    bool is_closed;
    unsigned threads;
    uint64_t uses;
    struct name names[NAMES_MAX];
};

// Keeps the lowest addresses, so that the choice does not depend on the order of the answer.
static void add_sorted(struct resolved *resolved, const struct addrinfo *info)
{
    union net_address address;
    memset(&address, 0, sizeof address);
    memcpy(&address, info->ai_addr, info->ai_addrlen);
    unsigned place = 0;
    int order = 1;
    while (place < resolved->count &&
           (order = memcmp(&address.storage, &resolved->items[place].storage, sizeof address)) >
               0) {
        place++;
    }
    if (order == 0 || place == NAME_ADDRESSES_MAX) {
        return;
    }
    resolved->count += resolved->count < NAME_ADDRESSES_MAX;
    memmove(&resolved->items[place + 1], &resolved->items[place],
            (resolved->count - 1 - place) * sizeof address);
    resolved->items[place] = address;
}

static void resolve(const char *host, int flags, struct resolved *out)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags};
    struct addrinfo *infos = NULL;
    *out = (struct resolved){0};
    if (getaddrinfo(host, NULL, &hints, &infos) != 0) {
        return;
    }
    for (struct addrinfo *info = infos; info != NULL; info = info->ai_next) {
        if (info->ai_addrlen <= sizeof out->items[0]) {
            add_sorted(out, info);
        }
    }
    freeaddrinfo(infos);
}

static void free_all(struct resolver *resolver)
{
    pthread_mutex_destroy(&resolver->lock);
    free(resolver);
}

static void *run(void *context)
{
    struct name *name = context;
    struct resolver *resolver = name->resolver;
    struct resolved found;
    resolve(name->host, 0, &found);
    pthread_mutex_lock(&resolver->lock);
    name->state = ANSWERED;
    if (found.count > 0) { // else what was known is still the best guess
        name->resolved = found;
    }
    if (!resolver->is_closed) {
        resolver->notify(resolver->context);
    }
    bool is_last = --resolver->threads == 0 && resolver->is_closed;
    pthread_mutex_unlock(&resolver->lock);
    if (is_last) {
        free_all(resolver);
    }
    return NULL;
}

int resolver_new(void (*notify)(void *context), void *context, struct resolver **resolver_out)
{
    struct resolver *resolver = calloc(1, sizeof *resolver);
    if (resolver == NULL) {
        return ERR_MEMORY;
    }
    pthread_mutex_init(&resolver->lock, NULL);
    resolver->notify = notify;
    resolver->context = context;
    *resolver_out = resolver;
    return 0;
}

void resolver_close(struct resolver *resolver)
{
    if (resolver == NULL) {
        return;
    }
    pthread_mutex_lock(&resolver->lock);
    resolver->is_closed = true;
    bool is_last = resolver->threads == 0;
    pthread_mutex_unlock(&resolver->lock);
    if (is_last) {
        free_all(resolver);
    }
}

static void ask(struct resolver *resolver, struct name *name)
{
    pthread_t thread;
    name->resolver = resolver;
    if (pthread_create(&thread, NULL, run, name) == 0) {
        pthread_setname_np(thread, "weir-names");
        pthread_detach(thread);
        resolver->threads++;
        name->state = ASKING;
    }
}

static struct name *find_name(struct resolver *resolver, const char *host)
{
    struct name *spare = NULL;
    for (unsigned i = 0; i < NAMES_MAX; i++) {
        struct name *name = &resolver->names[i];
        if (name->state != UNUSED && strcmp(name->host, host) == 0) {
            return name;
        }
        bool is_free = name->state == UNUSED || name->state == ANSWERED;
        if (is_free && (spare == NULL || name->used < spare->used)) {
            spare = name;
        }
    }
    if (spare != NULL) {
        *spare = (struct name){0};
        memcpy(spare->host, host, strlen(host) + 1);
    }
    return spare;
}

// Rotated, so that a name with an address that never answers is not stuck at that one.
static void copy_rotated(struct name *name, struct resolved *out)
{
    unsigned first = name->turn++ % name->resolved.count;
    out->count = name->resolved.count;
    for (unsigned i = 0; i < out->count; i++) {
        out->items[i] = name->resolved.items[(first + i) % out->count];
    }
}

static int find_locked(struct resolver *resolver, const char *host, bool is_new, struct instant now,
                       struct resolved *resolved_out)
{
    struct name *name = find_name(resolver, host);
    if (name == NULL) {
        return ERR_NOT_FOUND;
    }
    name->used = ++resolver->uses;
    bool is_old = instant_reached(name->fresh_until, now) || name->resolved.count == 0;
    if (name->state == UNUSED || (is_new && is_old && name->state == ANSWERED)) {
        name->fresh_until = instant_add(now, duration_ms(FRESH_MS));
        ask(resolver, name);
    }
    if (name->resolved.count > 0) {
        copy_rotated(name, resolved_out);
        return 0;
    }
    return name->state == ASKING ? RESOLVER_PENDING : ERR_NOT_FOUND;
}

int resolver_find(struct resolver *resolver, const char *host, bool is_new, struct instant now,
                  struct resolved *resolved_out)
{
    resolve(host, AI_NUMERICHOST, resolved_out); // does not block: nobody is asked
    if (resolved_out->count > 0) {
        return 0;
    }
    pthread_mutex_lock(&resolver->lock);
    int err = find_locked(resolver, host, is_new, now, resolved_out);
    pthread_mutex_unlock(&resolver->lock);
    return err;
}
