// The names of the newest removals, for a loop that asks which readers they concern.

#include "storage/removal/removed_names.h"

#include "storage/removal/gone.h"
#include "storage/store_state.h"

uint64_t store_port_hash_name(const struct store_port *port, struct bytes name)
{
    return gone_hash_name(port->store->gone, name);
}

static bool visit_names(struct gone *gone, uint64_t after, uint64_t newest,
                        removed_name_visit *visit, void *context)
{
    uint64_t next = newest;
    pthread_rwlock_rdlock(&gone->lock);
    for (; next > after && gone->names[next % GONE_NAMES_MAX].serial == next; next--) {
        const struct removed_name *name = &gone->names[next % GONE_NAMES_MAX];
        visit(context, name->hash, bytes_of(name->prefix, name->prefix_length));
    }
    pthread_rwlock_unlock(&gone->lock);
    return next <= after;
}

bool store_port_visit_removed_names(struct store_port *port, uint64_t after,
                                    removed_name_visit *visit, void *context)
{
    return visit_names(port->store->gone, after, store_port_gone_serial(port), visit, context);
}

struct exact_search {
    struct bytes name;
    uint64_t hash;
    bool is_found;
};

static void compare_exact(void *context, uint64_t hash, struct bytes prefix)
{
    struct exact_search *search = context;
    const struct bytes name = search->name;
    search->is_found |= hash != 0 ? hash == search->hash
                                  : prefix.length <= name.length &&
                                        bytes_equal(bytes_of(name.data, prefix.length), prefix);
}

bool gone_may_concern_name(struct gone *gone, struct bytes name, uint64_t after, uint64_t newest)
{
    if (after >= newest) {
        return false;
    }
    struct exact_search search = {.name = name, .hash = gone_hash_name(gone, name)};
    return !visit_names(gone, after, newest, compare_exact, &search) || search.is_found;
}

struct name_search {
    const struct store_port *port;
    const struct filter *filter;
    uint64_t hash; // of the filter's only name, or 0
    bool is_found;
};

static bool may_begin_with(const struct filter *filter, struct bytes prefix)
{
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        bool is_exact;
        struct bytes own = glob_prefix(filter_glob(filter, i), &is_exact);
        size_t length = own.length < prefix.length ? own.length : prefix.length;
        if (bytes_equal(bytes_of(own.data, length), bytes_of(prefix.data, length))) {
            return true;
        }
    }
    return false;
}

static void compare_name(void *context, uint64_t hash, struct bytes prefix)
{
    struct name_search *search = context;
    if (search->is_found) {
        return;
    }
    if (hash != 0 && search->hash != 0) {
        search->is_found = hash == search->hash;
    } else if (hash != 0 && hash == store_port_hash_name(search->port, prefix)) {
        search->is_found = filter_matches(search->filter, prefix); // the prefix is the whole name
    } else {
        search->is_found = may_begin_with(search->filter, prefix);
    }
}

bool store_port_may_have_removed(struct store_port *port, const struct filter *filter,
                                 uint64_t after)
{
    struct bytes name;
    struct name_search search = {
        .port = port,
        .filter = filter,
        .hash = filter_only_name(filter, &name) ? store_port_hash_name(port, name) : 0,
    };
    return !store_port_visit_removed_names(port, after, compare_name, &search) || search.is_found;
}

// The lowest bit of the hash is always set for an exact name.
void original_names_add(struct original_names *names, uint64_t hash)
{
    names->bits[hash / 16 % sizeof names->bits] |= (uint8_t)(1 << (hash / 2 % 8));
}

static bool has_hash(const struct original_names *names, uint64_t hash)
{
    return names->bits[hash / 16 % sizeof names->bits] & (1 << (hash / 2 % 8));
}

bool store_port_may_have_erased(struct store_port *port, const struct original_names *names,
                                uint64_t serial)
{
    struct gone *gone = port->store->gone;
    bool is_possible = false;
    pthread_rwlock_rdlock(&gone->lock);
    for (uint64_t left = gone->erasures_count; left > 0 && !is_possible; left--) {
        const struct erased_name *name = &gone->erasures[(left - 1) % GONE_ERASURES_MAX];
        bool is_overwritten = gone->erasures_count - left >= GONE_ERASURES_MAX;
        if (!is_overwritten && name->serial <= serial) {
            break;
        }
        is_possible = is_overwritten || !names || has_hash(names, name->hash);
    }
    pthread_rwlock_unlock(&gone->lock);
    return is_possible;
}
