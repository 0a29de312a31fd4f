// Folds the events of policies: for each glob, the one with the highest id wins. A deleted policy
// keeps its entry, so that an older event that arrives late does not bring it back.

#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "proto/model/cluster/alarm.h"
#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

// More than POLICIES_MAX, because members that are cut off can each set that many.
enum { POLICY_ENTRIES_MAX = 1024 };

struct policy_entry {
    struct list_node link; // sorted by glob
    struct event_id id;
    struct enforcement *enforcement; // NULL if the policy is deleted
    bool is_logged;                  // the log has the event; see unlogged_policies.c
    size_t glob_length;
    uint8_t glob[];
};

static struct policy_entry *entry_of(struct list_node *link)
{
    return container_of(link, struct policy_entry, link);
}

static int compare_glob(const struct policy_entry *entry, struct bytes glob)
{
    int order = memcmp(entry->glob, glob.data,
                       entry->glob_length < glob.length ? entry->glob_length : glob.length);
    return order != 0 ? order
                      : (entry->glob_length > glob.length) - (entry->glob_length < glob.length);
}

static struct policy_entry *find_entry(const struct retention *retention, struct bytes glob)
{
    LIST_FOR_EACH(&retention->policies.entries, link)
    {
        if (compare_glob(entry_of(link), glob) == 0) {
            return entry_of(link);
        }
    }
    return NULL;
}

static void end_enforcement(struct retention *retention, struct policy_entry *entry)
{
    if (entry->enforcement) {
        keeper_note_ended(retention, entry->enforcement);
        enforcement_free(entry->enforcement);
        entry->enforcement = NULL;
        retention->policies.count--;
    }
}

static void entry_free(struct retention *retention, struct policy_entry *entry)
{
    end_enforcement(retention, entry);
    list_remove(&entry->link);
    retention->policies.entries_count--;
    free(entry);
}

void policies_deinit(struct retention *retention)
{
    LIST_FOR_EACH(&retention->policies.entries, link)
    {
        entry_free(retention, entry_of(link));
    }
}

// Forgets the oldest deletion. Returns false if no policy is deleted.
static bool make_room(struct retention *retention)
{
    struct policy_entry *oldest = NULL;
    LIST_FOR_EACH(&retention->policies.entries, link)
    {
        struct policy_entry *entry = entry_of(link);
        if (!entry->enforcement && (!oldest || event_id_compare(entry->id, oldest->id) < 0)) {
            oldest = entry;
        }
    }
    if (!oldest) {
        return false;
    }
    if (event_id_compare(oldest->id, retention->policies.forgotten) > 0) {
        retention->policies.forgotten = oldest->id;
    }
    entry_free(retention, oldest);
    return true;
}

// ERR_LIMIT if there is no room, or if a forgotten deletion may be newer than the event.
// ERR_MEMORY.
static int add_entry(struct retention *retention, struct bytes glob, struct event_id id,
                     struct policy_entry **entry_out)
{
    struct policies *policies = &retention->policies;
    if (event_id_compare(id, policies->forgotten) < 0 ||
        (policies->entries_count == POLICY_ENTRIES_MAX && !make_room(retention))) {
        return ERR_LIMIT;
    }
    struct policy_entry *entry = calloc(1, sizeof *entry + glob.length);
    if (!entry) {
        return ERR_MEMORY;
    }
    entry->glob_length = glob.length;
    memcpy(entry->glob, glob.data, glob.length);
    list_init(&entry->link);
    struct list_node *after = policies->entries.next;
    while (after != &policies->entries && compare_glob(entry_of(after), glob) < 0) {
        after = after->next;
    }
    list_insert_before(after, &entry->link);
    policies->entries_count++;
    *entry_out = entry;
    return 0;
}

static void set_logged(struct retention *retention, struct policy_entry *entry, bool is_logged)
{
    entry->is_logged = is_logged;
    retention->unlogged.serial += !is_logged;
}

static int fold_policy(struct retention *retention, struct event_id id, const struct policy *policy,
                       bool is_logged)
{
    struct policy_entry *entry = find_entry(retention, policy->glob);
    struct enforcement *enforcement = NULL;
    int err = entry ? 0 : add_entry(retention, policy->glob, id, &entry);
    if (err || event_id_compare(id, entry->id) < 0) {
        return err;
    }
    if (event_id_compare(id, entry->id) == 0) {
        if (is_logged != entry->is_logged) {
            set_logged(retention, entry, is_logged);
        }
        return 0;
    }
    if (policy_has_limit(policy) && enforcement_new(retention, policy, false, &enforcement)) {
        return ERR_MEMORY;
    }
    end_enforcement(retention, entry);
    set_logged(retention, entry, is_logged);
    entry->id = id;
    entry->enforcement = enforcement;
    retention->policies.serial++;
    if (enforcement) {
        enforcement->id = id;
        list_append(&retention->enforcements, &enforcement->link);
        retention->policies.count++;
        keeper_wake(retention, id.actor == node_actor(retention->service->node));
    }
    return 0;
}

int retention_take_unlogged_policy(struct retention *retention, struct event_id id,
                                   const struct policy *policy)
{
    return fold_policy(retention, id, policy, false);
}

int policies_take_event(struct retention *retention, struct event_id id, struct bytes data)
{
    struct policy policy;
    int err = policy_next(&data, &policy);
    if (err == 0) {
        err = fold_policy(retention, id, &policy, true);
    }
    if (err == 0 || err == ERR_MEMORY) {
        return err;
    }
    char text[EVENT_ID_SHORT_LENGTH_MAX + 1];
    event_id_format_short(id, text);
    service_log(retention->service, LOG_WARNING, "ignoring the retention policy in event %s: %s",
                text,
                err == ERR_LIMIT ? "there are too many policies; delete some and set it again"
                                 : "this version of weir cannot read it");
    return 0;
}

int policies_take_removal(struct retention *retention, struct bytes data)
{
    struct removal removal;
    struct glob *glob = NULL;
    struct reason ignored;
    if (list_is_empty(&retention->enforcements)) {
        return 0;
    }
    int err = removal_decode(data, &removal);
    if (err) {
        return err == ERR_MEMORY ? err : 0; // the store ignores it too
    }
    struct position *known = NULL;
    if (!removal.names.is_exact) {
        struct policy_entry *entry = find_entry(retention, removal.names.text);
        struct enforcement *same = entry ? entry->enforcement : NULL;
        known = same && same->policy.dots == removal.names.dots ? &same->removed : NULL;
        err = filter_entry_compile(&removal.names, &glob, &ignored);
    }
    if (err == 0 && !removal.is_behind_seals) {
        LIST_FOR_EACH(&retention->enforcements, link)
        {
            enforcement_note_removal(container_of(link, struct enforcement, link), &removal, glob,
                                     known);
        }
        err = known && removal.due_ms == 0 && !removal.is_erasure
                  ? position_merge(known, &removal.position)
                  : 0;
    }
    glob_free(glob);
    removal_deinit(&removal);
    return err;
}

void retention_take_loss(struct retention *retention, uint16_t actor, uint64_t first, uint64_t last)
{
    struct done_range range = {.actor = actor, .first = first, .last = last};
    const struct removal removal = {.position = {.ranges = &range, .ranges_count = 1}};
    LIST_FOR_EACH(&retention->enforcements, link)
    {
        struct enforcement *enforcement = container_of(link, struct enforcement, link);
        enforcement_note_removal(enforcement, &removal, enforcement->glob, NULL);
    }
}

void retention_forget_policies_after(struct retention *retention, uint16_t actor, uint64_t counter)
{
    LIST_FOR_EACH(&retention->policies.entries, link)
    {
        struct policy_entry *entry = entry_of(link);
        if (entry->id.actor == actor && entry->id.counter > counter) {
            CODE_PROBE(true, "a seal takes back a policy");
            end_enforcement(retention, entry);
            entry->id = (struct event_id){0};
            retention->unlogged.serial += !entry->is_logged;
            retention->policies.is_refolding = true;
        }
    }
}

void retention_end_refold(struct retention *retention)
{
    retention->policies.is_refolding = false;
}

// The start passes over damaged chunks, and one of them may delete or relax a policy.
void policies_turn(struct retention *retention)
{
    struct policies *policies = &retention->policies;
    struct damaged_chunk damage = {0};
    if (policies->has_read_log) {
        return;
    }
    struct store *store = retention->service->node->store;
    policies->has_read_log = !store_next_damage(store, damage, &damage) &&
                             store_find_uncopied_loss(store, &policies->doubted) == 0;
    if (!policies->has_read_log && policies->count > 0 && !policies->has_warned) {
        policies->has_warned = true;
        service_log(retention->service, LOG_WARNING,
                    "not enforcing retention policies until the damaged chunks are repaired or "
                    "given up, because they may change a policy: see weir cluster status");
    }
}

bool policies_is_paused(const struct retention *retention, const struct enforcement *enforcement)
{
    return !enforcement->is_built_in &&
           event_id_compare(enforcement->id, retention->policies.doubted) < 0;
}

void policies_raise_alarm(const struct retention *retention, struct alarm_set *set)
{
    LIST_FOR_EACH(&retention->enforcements, link)
    {
        const struct enforcement *enforcement = container_of(link, struct enforcement, link);
        const struct bytes glob = enforcement->policy.glob;
        if (policies_is_paused(retention, enforcement)) {
            alarm_raise(set, ALARM_POLICY_PAUSED, 0,
                        "events that were given up may have changed a policy, so it is paused: "
                        "confirm it with weir retention set, or delete it. Its pattern is %.*s",
                        (int)glob.length, (const char *)glob.data);
            return;
        }
    }
}

bool policies_next_change(const struct retention *retention, struct policy_change *change)
{
    const struct list_node *end = &retention->policies.entries;
    for (struct list_node *link = (change->link ? change->link : end)->next; link != end;
         link = link->next) {
        const struct policy_entry *entry = entry_of(link);
        const struct policy deletion = {.glob = bytes_of(entry->glob, entry->glob_length)};
        if (!event_id_is_none(entry->id)) {
            *change = (struct policy_change){
                .link = link,
                .id = entry->id,
                .policy = entry->enforcement ? entry->enforcement->policy : deletion,
                .is_logged = entry->is_logged,
            };
            return true;
        }
    }
    return false;
}

uint64_t retention_policies_serial(const struct retention *retention)
{
    return retention->policies.serial;
}

int retention_append_policies(const struct retention *retention, struct buffer *out)
{
    struct policy_change change = {0};
    while (policies_next_change(retention, &change)) {
        if (policy_encode_change(change.id, &change.policy, out)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

struct event_id policies_newest_change(const struct retention *retention, struct bytes glob)
{
    const struct policy_entry *entry = find_entry(retention, glob);
    return entry ? entry->id : (struct event_id){0};
}

const struct policy *policies_find(const struct retention *retention, struct bytes glob)
{
    const struct policy_entry *entry = find_entry(retention, glob);
    return entry && entry->enforcement ? &entry->enforcement->policy : NULL;
}

static_assert((int)POLICIES_MAX <= (int)PATTERNS_MAX, "their patterns fit into one filter");

uint32_t policies_find_naming(void *context, struct bytes name,
                              const struct subscription_definition *definition,
                              struct filter_entry patterns_out[PATTERNS_MAX])
{
    const struct retention *retention = context;
    uint32_t count = 0;
    LIST_FOR_EACH(&retention->enforcements, link)
    {
        const struct policy *policy = &container_of(link, struct enforcement, link)->policy;
        if (count < PATTERNS_MAX && policy_names_include(policy->done_by, name) &&
            (!definition || done_limit_fits(policy, definition))) {
            patterns_out[count++] = policy_names(policy);
        }
    }
    return count;
}

static int append_row(const struct enforcement *enforcement, bool is_logged,
                      const struct request_retention *asked, struct buffer *rows)
{
    struct policy row = enforcement->policy;
    struct reason obstacle;
    if (row.keep_after_done_ms != 0 && !asked->lists_after_done) {
        row.keep_after_done_ms = 0;
        row.obstacle = bytes_of_text("only after --keep-after-done, which this client cannot "
                                     "show: upgrade the client");
    }
    if (!asked->lists_done_by) {
        row.done_by.length = 0;
    } else if (done_limit_has_obstacle(enforcement->retention, &row, &obstacle)) {
        row.obstacle = bytes_of_text(obstacle.text);
    } else if (row.done_by.length > 0 && !is_logged) {
        row.obstacle = bytes_of_text("this node has not stored the policy's event yet: see weir "
                                     "cluster status");
    }
    return policy_encode(&row, rows);
}

int policies_list(const struct retention *retention, const struct request_retention *asked,
                  struct buffer *rows)
{
    const struct bytes name = asked->policy.glob;
    LIST_FOR_EACH(&retention->policies.entries, link)
    {
        const struct enforcement *enforcement = entry_of(link)->enforcement;
        bool is_listed = enforcement && (name.length == 0 || glob_matches(enforcement->glob, name));
        if (is_listed && append_row(enforcement, entry_of(link)->is_logged, asked, rows)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}
