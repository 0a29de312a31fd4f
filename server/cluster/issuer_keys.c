// Nobody knows whether a stored set or an own fetch is newer, because counters are not times. So
// when a different set arrives, a node keeps its keys and asks the issuer at once. Only if that
// fails does it take the stored set, provided that this was stored after its own fetch began. An
// issuer's servers may disagree for a while. To keep the members from overwriting each other then,
// a node corrects a stored set in this way at most once an hour.

#include "server/cluster/issuer_keys.h"

#include <stdlib.h>

#include "server/cluster/access_change.h"
#include "server/cluster/key_fetcher.h"

enum {
    FETCH_PERIOD_MS = 3600 * 1000,
    REQUEST_PERIOD_MS = 60 * 1000,
    FETCH_AGAIN_MS = 5000, // after the first failure; it doubles up to FETCH_PERIOD_MS
    STORE_AGAIN_MS = 5000,
    ALARM_AFTER_MS = 24 * 3600 * 1000,
};

enum fetch_cause { CAUSE_SCHEDULE, CAUSE_STORED_SET, CAUSE_CLIENT };

struct issuer {
    struct fetched_set set;
    struct uuid keys_id;
    char name[ACCESS_NAME_BYTES_MAX + 1];
    uint64_t keys_counter; // of the node's clock when the fetch of `set.keys` began
    bool has_fetched;      // a fetch of this process has succeeded

    struct key_fetch *fetch; // NULL: none is running
    uint64_t fetch_counter;  // of the node's clock when it began
    enum fetch_cause cause;
    struct instant fetch_at;

    struct event_id reviewed;  // the stored set that was last compared with the fetched one
    struct instant correct_at; // CAUSE_STORED_SET stores no keys before
    bool needs_store;

    int64_t pause_ms; // after the last failure; 0: the last fetch has succeeded
    struct instant failing_since;
    struct reason failure;
};

static struct issuer *issuer_of(struct list_node *link)
{
    return container_of(link, struct issuer, set.link);
}

static struct instant in_ms(const struct cluster_access *access, int64_t ms)
{
    return instant_add(access->service->now, duration_ms(ms));
}

// No member would raise the alarm for keys that a retired node has stored.
static bool is_of_former_member(const struct cluster_access *access, struct event_id id)
{
    if (!access->cluster || event_id_is_none(id)) {
        return false;
    }
    struct member_names walk = {0};
    struct replica_member member;
    while (member_names_next(&walk, access->cluster, &member)) {
        if (member.actor == id.actor) {
            return false;
        }
    }
    return true;
}

static bool is_own_event(const struct cluster_access *access, struct event_id id)
{
    return id.actor != 0 && id.actor == node_actor(access->service->node);
}

// Returns false unless the source is an issuer whose keys are fetched.
static bool find_terms(const struct access_fold *fold, const struct uuid *source,
                       struct login_terms *terms_out)
{
    const struct access_entry *entry = access_fold_find(fold, source);
    struct access_event event;
    return entry && access_event_decode(buffer_bytes(&entry->data), &event) == 0 &&
           access_terms_of(event.rights, terms_out) == 0 && login_terms_need_fetch(terms_out);
}

static struct login_terms terms_of(const struct cluster_access *access, const struct issuer *issuer)
{
    struct login_terms terms;
    bool is_found = find_terms(&access->fold, &issuer->set.source, &terms);
    assert(is_found); // see issuer_keys_follow
    return terms;
}

// --- Sources -----------------------------------------------------------------------------------

static void end_fetch(struct cluster_access *access, struct issuer *issuer)
{
    if (issuer->fetch) {
        access->keys.fetcher->end_fetch(issuer->fetch);
        issuer->fetch = NULL;
    }
}

static void issuer_free(struct cluster_access *access, struct issuer *issuer)
{
    struct fetched_keys *shared = &access->keys.shared;
    pthread_mutex_lock(&shared->lock);
    list_remove(&issuer->set.link);
    pthread_mutex_unlock(&shared->lock);
    end_fetch(access, issuer);
    buffer_deinit(&issuer->set.keys);
    free(issuer);
}

static int add_issuer(struct cluster_access *access, const struct access_event *source,
                      const struct login_terms *terms)
{
    struct fetched_keys *shared = &access->keys.shared;
    struct issuer *issuer = calloc(1, sizeof *issuer);
    if (!issuer) {
        return ERR_MEMORY;
    }
    issuer->set.source = source->about;
    issuer->set.request_at = access->service->now;
    issuer->keys_id = access_keys_id(&source->about, terms);
    memcpy(issuer->name, source->name.data, source->name.length);
    // The request that has made or changed the source here has just fetched its keys.
    struct event_id id;
    const struct bytes stored = access_stored_keys(&access->fold, &issuer->keys_id, &id);
    const bool is_fresh =
        access->cluster && access->cluster->is_running && is_own_event(access, id);
    if (is_fresh && buffer_append(&issuer->set.keys, stored)) {
        free(issuer);
        return ERR_MEMORY;
    }
    issuer->has_fetched = is_fresh;
    issuer->keys_counter = id.counter;
    issuer->correct_at = access->service->now;
    issuer->fetch_at = in_ms(access, is_fresh ? FETCH_PERIOD_MS : 0);
    issuer->set.is_fetching = !is_fresh;
    list_init(&issuer->set.link);
    pthread_mutex_lock(&shared->lock);
    list_append(&shared->sets, &issuer->set.link);
    pthread_mutex_unlock(&shared->lock);
    return 0;
}

static bool is_current(const struct access_fold *fold, const struct issuer *issuer)
{
    struct login_terms terms;
    if (!find_terms(fold, &issuer->set.source, &terms)) {
        return false;
    }
    const struct uuid keys_id = access_keys_id(&issuer->set.source, &terms);
    return uuid_equal(&keys_id, &issuer->keys_id);
}

void issuer_keys_follow(struct cluster_access *access)
{
    struct issuer_keys *keys = &access->keys;
    const struct access_fold *fold = &access->fold;
    if (!access->keys.fetcher || keys->logins_version == fold->logins_version) {
        return;
    }
    keys->has_work = true;
    LIST_FOR_EACH(&keys->shared.sets, link)
    {
        if (!is_current(fold, issuer_of(link))) {
            issuer_free(access, issuer_of(link));
        }
    }
    struct access_event source;
    uint32_t next = 0;
    while (access_fold_next(fold, ACCESS_TRUSTED, &next, &source)) {
        struct login_terms terms;
        if (find_terms(fold, &source.about, &terms) &&
            !fetched_keys_set_of(&keys->shared, &source.about) &&
            add_issuer(access, &source, &terms)) {
            return; // the next turn tries again
        }
    }
    keys->logins_version = fold->logins_version;
}

// --- Fetching ----------------------------------------------------------------------------------

static void publish_keys(struct cluster_access *access)
{
    access->fold.logins_version++;
    access->is_stale = true;
}

static void yield_to_later_set(struct cluster_access *access, struct issuer *issuer)
{
    struct buffer *own = &issuer->set.keys;
    struct event_id id;
    const struct bytes stored = access_stored_keys(&access->fold, &issuer->keys_id, &id);
    if (own->length > 0 && id.counter > issuer->keys_counter &&
        !bytes_equal(stored, buffer_bytes(own))) {
        buffer_clear(own);
        issuer->needs_store = false;
        publish_keys(access);
    }
}

static void note_failure(struct cluster_access *access, struct issuer *issuer,
                         const struct reason *why)
{
    yield_to_later_set(access, issuer);
    if (issuer->pause_ms == 0) {
        issuer->failing_since = access->service->now;
    }
    if (strcmp(why->text, issuer->failure.text) != 0) {
        service_log(access->service, LOG_WARNING,
                    "the keys of %s stay as they are, and this node will try again: %s",
                    issuer->name, why->text);
    }
    issuer->failure = *why;
    int64_t pause_ms = issuer->pause_ms == 0 ? FETCH_AGAIN_MS : 2 * issuer->pause_ms;
    issuer->pause_ms = pause_ms < FETCH_PERIOD_MS ? pause_ms : FETCH_PERIOD_MS;
    issuer->fetch_at = in_ms(access, issuer->pause_ms);
}

// ERR_MEMORY leaves the old keys.
static int take_keys(struct cluster_access *access, struct issuer *issuer, struct bytes fetched)
{
    struct fetched_set *set = &issuer->set;
    const bool is_new = !bytes_equal(fetched, buffer_bytes(&set->keys));
    if (is_new) {
        struct buffer copy = {0};
        if (buffer_append(&copy, fetched)) {
            return ERR_MEMORY;
        }
        buffer_deinit(&set->keys);
        set->keys = copy;
        publish_keys(access);
    }
    issuer->keys_counter = issuer->fetch_counter;
    issuer->has_fetched = true;
    struct event_id id;
    const struct bytes stored = access_stored_keys(&access->fold, &issuer->keys_id, &id);
    if (issuer->cause != CAUSE_STORED_SET) {
        issuer->needs_store |= is_new || issuer->cause == CAUSE_SCHEDULE;
    } else if (!bytes_equal(fetched, stored) &&
               instant_reached(issuer->correct_at, access->service->now)) {
        issuer->needs_store = true;
        issuer->correct_at = in_ms(access, FETCH_PERIOD_MS);
    }
    if (issuer->pause_ms != 0) {
        service_log(access->service, LOG_INFO, "fetched the keys of %s again", issuer->name);
    }
    // Otherwise steady requests would put off the fetch that may replace a wrong stored set.
    if (issuer->cause == CAUSE_SCHEDULE) {
        issuer->fetch_at = in_ms(access, FETCH_PERIOD_MS);
    }
    issuer->pause_ms = 0;
    reason_clear(&issuer->failure);
    return 0;
}

static void collect_fetch(struct cluster_access *access, struct issuer *issuer)
{
    struct bytes fetched;
    struct reason why = {0};
    int result = access->keys.fetcher->fetch_result(issuer->fetch, &fetched, &why);
    if (result == KEY_FETCH_RUNNING) {
        return;
    }
    if (result == 0 && take_keys(access, issuer, fetched)) {
        result = reason_set(&why, ERR_MEMORY, "out of memory");
    }
    if (result != 0) {
        note_failure(access, issuer, &why);
    }
    end_fetch(access, issuer);
}

void issuer_keys_collect(struct cluster_access *access)
{
    struct issuer_keys *keys = &access->keys;
    issuer_keys_follow(access);
    if (!atomic_load(&keys->shared.has_news)) {
        return;
    }
    atomic_store(&keys->shared.has_news, false);
    keys->has_work = true;
    LIST_FOR_EACH(&keys->shared.sets, link)
    {
        if (issuer_of(link)->fetch) {
            collect_fetch(access, issuer_of(link));
        }
    }
}

struct key_fetch *issuer_keys_begin_fetch(struct cluster_access *access,
                                          const struct login_terms *source)
{
    const struct key_order order = {.issuer = source->issuer,
                                    .issuer_ca = source->issuer_ca,
                                    .on_result = fetched_keys_notify,
                                    .context = &access->keys.shared};
    return access->keys.fetcher->begin_fetch(access->keys.fetcher, &order);
}

static void begin_fetch(struct cluster_access *access, struct issuer *issuer,
                        enum fetch_cause cause)
{
    const struct login_terms terms = terms_of(access, issuer);
    issuer->cause = cause;
    issuer->fetch_counter = store_clock(access->service->node->store);
    issuer->fetch = issuer_keys_begin_fetch(access, &terms);
    if (!issuer->fetch) {
        note_failure(access, issuer, &(struct reason){TEXT_FETCH_NOT_BEGUN});
    }
}

// Returns whether a stored set has arrived that differs from this node's fetch.
static bool review_stored(const struct cluster_access *access, struct issuer *issuer)
{
    struct event_id id;
    const struct bytes stored = access_stored_keys(&access->fold, &issuer->keys_id, &id);
    const bool is_same = bytes_equal(stored, buffer_bytes(&issuer->set.keys));
    const bool is_new = event_id_compare(id, issuer->reviewed) != 0;
    issuer->reviewed = id;
    issuer->needs_store &= !is_same || is_of_former_member(access, id);
    return is_new && !is_same && issuer->set.keys.length > 0;
}

// Returns when the next fetch of an issuer without a running one is due.
static struct instant fetch_if_due(struct cluster_access *access, struct issuer *issuer)
{
    struct fetched_keys *shared = &access->keys.shared;
    struct fetched_set *set = &issuer->set;
    const struct instant now = access->service->now;
    const bool is_doubtful = review_stored(access, issuer);
    const bool is_scheduled = instant_reached(issuer->fetch_at, now);
    pthread_mutex_lock(&shared->lock);
    const bool is_granted = set->is_requested && instant_reached(set->request_at, now);
    if (is_granted) {
        set->request_at = in_ms(access, REQUEST_PERIOD_MS);
    }
    const bool begins = is_scheduled || is_doubtful || is_granted;
    set->is_fetching = begins;
    set->is_requested &= !begins;
    const struct instant request_at = set->is_requested ? set->request_at : INSTANT_NEVER;
    pthread_mutex_unlock(&shared->lock);
    if (!begins) {
        return instant_earlier(issuer->fetch_at, request_at);
    }
    begin_fetch(access, issuer,
                is_scheduled  ? CAUSE_SCHEDULE
                : is_doubtful ? CAUSE_STORED_SET
                              : CAUSE_CLIENT);
    // After a failure, the next turn tells the loops.
    return issuer->fetch ? INSTANT_NEVER : in_ms(access, 1);
}

// --- Storing -----------------------------------------------------------------------------------

// Keys that a later stored set has overtaken wait for the fetch that confirms them.
static bool is_worth_storing(const struct cluster_access *access, const struct issuer *issuer)
{
    const struct access_fold *fold = &access->fold;
    struct event_id id;
    const struct bytes stored = access_stored_keys(fold, &issuer->keys_id, &id);
    return issuer->needs_store && id.counter <= issuer->keys_counter &&
           (!bytes_equal(stored, buffer_bytes(&issuer->set.keys)) ||
            is_of_former_member(access, id));
}

// The event supersedes the members' sets, so this node must know them, and its own last one.
static bool may_store(const struct cluster_access *access)
{
    const struct issuer_keys *keys = &access->keys;
    const struct node *node = access->service->node;
    return !keys->is_storing && instant_reached(keys->store_at, access->service->now) &&
           version_vector_covers(&access->cluster->scan.seen, keys->stored) &&
           atomic_load(&node->view.may_produce) && !atomic_load(&node->view.may_lack_tokens) &&
           !access->is_closed && identity_format(node_identity(node)) >= FORMAT_LOGINS;
}

// Returns when this must be done again.
static struct instant store_if_needed(struct cluster_access *access, const struct issuer *issuer)
{
    if (!access->cluster || !is_worth_storing(access, issuer)) {
        return INSTANT_NEVER;
    }
    if (may_store(access)) {
        const struct access_event source = {.about = issuer->set.source,
                                            .name = bytes_of_text(issuer->name)};
        const struct login_terms terms = terms_of(access, issuer);
        access->keys.is_storing = cluster_access_store_keys(access->cluster, &source, &terms,
                                                            buffer_bytes(&issuer->set.keys)) == 0;
    }
    return in_ms(access, STORE_AGAIN_MS);
}

void issuer_keys_stored(struct cluster_access *access, int err, struct event_id id)
{
    struct issuer_keys *keys = &access->keys;
    keys->is_storing = false;
    keys->has_work = true;
    if (err == 0) {
        keys->stored = id;
        keys->has_store_failed = false;
        return;
    }
    if (!keys->has_store_failed) {
        service_log(access->service, LOG_WARNING,
                    "cannot store an issuer's new keys (%s): this node uses them, and tries again",
                    err_text(err < 0 ? err : ERR_UNKNOWN));
    }
    keys->has_store_failed = true;
    keys->store_at = in_ms(access, STORE_AGAIN_MS);
}

// --- Turns -------------------------------------------------------------------------------------

static void timer_expired(struct timer *timer)
{
    fetched_keys_notify(&container_of(timer, struct issuer_keys, timer)->shared);
}

void issuer_keys_turn(struct cluster_access *access)
{
    struct issuer_keys *keys = &access->keys;
    // Access stays stale without memory, and the fetched keys are not published then.
    if (!keys->has_work || keys->shared.is_closed || access->is_stale ||
        (access->cluster && !access->cluster->is_running)) {
        return;
    }
    struct instant due = INSTANT_NEVER;
    LIST_FOR_EACH(&keys->shared.sets, link)
    {
        struct issuer *issuer = issuer_of(link);
        if (!issuer->fetch) {
            due = instant_earlier(due, fetch_if_due(access, issuer));
        }
        due = instant_earlier(due, store_if_needed(access, issuer));
    }
    timer_clear(&access->service->timers, &keys->timer);
    keys->has_work =
        due.ns != INSTANT_NEVER.ns && timer_set(&access->service->timers, &keys->timer, due) != 0;
}

// A node that has never reached the issuer gets the keys from its members, and has nothing to mend.
void issuer_keys_raise_alarms(const struct cluster_access *access, struct alarm_set *set)
{
    uint64_t subject = 0;
    LIST_FOR_EACH(&access->keys.shared.sets, link)
    {
        const struct issuer *issuer = issuer_of(link);
        const struct event_id stored = access_fold_latest(&access->fold, &issuer->keys_id);
        const struct instant due = instant_add(issuer->failing_since, duration_ms(ALARM_AFTER_MS));
        const bool is_supplier = issuer->has_fetched || is_own_event(access, stored) ||
                                 is_of_former_member(access, stored);
        if (issuer->pause_ms != 0 && is_supplier && instant_reached(due, access->service->now)) {
            alarm_raise(set, ALARM_ISSUER_KEYS, subject++,
                        "the keys of %s are over a day old, so new JWTs may be refused: %s",
                        issuer->name, issuer->failure.text);
        }
    }
}

// --- Life --------------------------------------------------------------------------------------

void issuer_keys_init(struct cluster_access *access, struct key_fetcher *fetcher)
{
    struct issuer_keys *keys = &access->keys;
    *keys = (struct issuer_keys){.shared.first_loop = access->service,
                                 .fetcher = fetcher,
                                 .timer.expired = timer_expired,
                                 .store_at = access->service->now};
    pthread_mutex_init(&keys->shared.lock, NULL);
    list_init(&keys->shared.sets);
    access->service->node->fetched_keys = fetcher ? &keys->shared : NULL;
}

void issuer_keys_shut_down(struct cluster_access *access)
{
    struct fetched_keys *shared = &access->keys.shared;
    LIST_FOR_EACH(&shared->sets, link)
    {
        end_fetch(access, issuer_of(link));
    }
    timer_clear(&access->service->timers, &access->keys.timer);
    pthread_mutex_lock(&shared->lock);
    shared->is_closed = true;
    pthread_mutex_unlock(&shared->lock);
}

void issuer_keys_deinit(struct cluster_access *access)
{
    struct fetched_keys *shared = &access->keys.shared;
    issuer_keys_shut_down(access);
    access->service->node->fetched_keys = NULL;
    LIST_FOR_EACH(&shared->sets, link)
    {
        issuer_free(access, issuer_of(link));
    }
    pthread_mutex_destroy(&shared->lock);
}
