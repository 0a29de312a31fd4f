// Finds the names below the root, and has each removed by remove.c, many at a time. So the log gets
// only erasures of exact names, which every member understands and which take timers and copies.
//
// The root comes last, with the client's own call. Its removal follows the others in this node's
// strand, so its waits for the members and for the erasure stand for the whole tree.
//
// The index of names is read last, because a timer that fires meanwhile puts its name there.

#include "server/retention/remove_tree.h"

#include <stdlib.h>
#include <string.h>

#include "proto/model/events/slice.h"
#include "proto/model/reading/namespace_row.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/retention/retention_state.h"
#include "storage/timers_query.h"

enum {
    NAMES_MAX = 100000,
    CATCH_UP_MS = 3000,
    STEP_ROWS = 1024,
    STEP_BYTES = 256 * KIB,
};

enum tree_stage { TREE_CATCHING_UP, TREE_LISTING, TREE_REMOVING };

struct tree_name {
    uint8_t *data; // owned
    size_t length;
};

struct tree_removal {
    struct list_node link;
    struct retention *retention;
    struct call *call;
    enum tree_stage stage;
    struct version_vector awaited; // the events that linked members held at the start
    struct timer timer;            // is set while the listing may wait for them
    bool is_partial;               // some of them have not arrived in time
    struct filter *below;          // matches the names below the root, and their retained copies
    struct retention_read reading;
    struct timers_query timers;
    struct buffer names; // struct tree_name, sorted
    size_t begun_count;
    size_t running_count;
    enum wire_error error; // the first one
    struct reason reason;
};

static size_t names_count(const struct tree_removal *tree)
{
    return tree->names.length / sizeof(struct tree_name);
}

static struct tree_name *names_of(const struct tree_removal *tree)
{
    return (struct tree_name *)(void *)tree->names.data;
}

static void tree_free(struct tree_removal *tree)
{
    assert(tree->running_count == 0);
    list_remove(&tree->link);
    tree->retention->removes_count--;
    timer_clear(&tree->retention->service->timers, &tree->timer);
    version_vector_deinit(&tree->awaited);
    filter_unref(tree->below);
    read_deinit(&tree->reading.read);
    buffer_deinit(&tree->timers.from);
    buffer_deinit(&tree->timers.rows);
    for (size_t i = 0; i < names_count(tree); i++) {
        free(names_of(tree)[i].data);
    }
    buffer_deinit(&tree->names);
    free(tree);
}

static void refuse_tree(struct tree_removal *tree, enum wire_error error, const char *why)
{
    struct reason text;
    if (tree->begun_count > 0 && !tree->call->request.remove.is_dry_run) {
        reason_set(&text, 0, "a part of the tree may be removed, so run the command again: %s",
                   why);
    } else {
        reason_set(&text, 0, "nothing was removed: %s", why);
    }
    retention_refuse(tree->retention, tree->call, error, text.text);
    tree_free(tree);
}

// --- Removing ------------------------------------------------------------------------------------

static void note_error(struct tree_removal *tree, enum wire_error error, const char *why)
{
    if (!tree->error) {
        tree->error = error;
        reason_set(&tree->reason, 0, "%s", why);
    }
}

static void begin_part(struct tree_removal *tree)
{
    const struct tree_name name = names_of(tree)[tree->begun_count];
    struct call *part = calloc(1, sizeof *part);
    if (!part) {
        note_error(tree, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    part->request.kind = REQUEST_REMOVE;
    part->request.remove.name = bytes_of(name.data, name.length);
    part->request.remove.is_dry_run = tree->call->request.remove.is_dry_run;
    part->reply.kind = REPLY_REMOVED;
    tree->begun_count++;
    tree->running_count++;
    removes_begin(tree->retention, part, (struct remove_role){.part_of = tree, .is_name = true});
}

// The parts leave half of REMOVES_MAX to other requests.
static bool may_begin_part(const struct tree_removal *tree)
{
    return !tree->error && tree->begun_count < names_count(tree) &&
           (tree->running_count == 0 || tree->retention->removes_count < REMOVES_MAX / 2);
}

static void go_on_removing(struct tree_removal *tree)
{
    struct retention *retention = tree->retention;
    if (retention->is_over) {
        note_error(tree, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    }
    while (may_begin_part(tree)) {
        begin_part(tree);
    }
    if (tree->running_count > 0) {
        return;
    }
    if (tree->error) {
        refuse_tree(tree, tree->error, tree->reason.text);
        return;
    }
    struct call *call = tree->call;
    const struct remove_role root = {.is_name = names_count(tree) > 0,
                                     .is_partial = tree->is_partial};
    call->reply.removed.count.is_at_least |= tree->is_partial;
    tree_free(tree);
    removes_begin(retention, call, root);
}

void tree_removal_take_part(struct tree_removal *tree, struct call *part)
{
    assert(tree->stage == TREE_REMOVING && tree->running_count > 0);
    struct reply_removed *sum = &tree->call->reply.removed;
    if (part->reply.kind == REPLY_ERROR) {
        note_error(tree, part->reply.error.code, part->letter.reason.text);
    } else {
        sum->count.events += part->reply.removed.count.events;
        sum->count.bytes += part->reply.removed.count.bytes;
        sum->count.is_at_least |= part->reply.removed.count.is_at_least;
        sum->timers += part->reply.removed.timers;
    }
    buffer_deinit(&part->rows);
    free(part);
    tree->running_count--;
    if (tree->retention->is_over) {
        go_on_removing(tree); // no turn may follow
    } else {
        service_wake(tree->retention->service);
    }
}

// --- Finding the names ---------------------------------------------------------------------------

// Ignores a name that is not below the root, or is known. ERR_LIMIT, ERR_MEMORY.
static int add_name(struct tree_removal *tree, struct bytes name)
{
    struct reason ignored;
    name = namespace_without_retained(name);
    if (!filter_matches(tree->below, name) || namespace_validate(name, &ignored)) {
        return 0;
    }
    const size_t count = names_count(tree);
    size_t low = 0;
    for (size_t high = count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        const struct tree_name *known = &names_of(tree)[middle];
        int order = bytes_compare(bytes_of(known->data, known->length), name);
        if (order == 0) {
            return 0;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    if (count == NAMES_MAX) {
        return ERR_LIMIT;
    }
    const struct tree_name copy = {.data = malloc(name.length), .length = name.length};
    if (!copy.data || buffer_reserve(&tree->names, sizeof copy)) {
        free(copy.data);
        return ERR_MEMORY;
    }
    memcpy(copy.data, name.data, name.length);
    memmove(names_of(tree) + low + 1, names_of(tree) + low, (count - low) * sizeof copy);
    names_of(tree)[low] = copy;
    tree->names.length += sizeof copy;
    return 0;
}

// Takes the outcome of a step and of add_name. Returns true if the next read is due. Otherwise it
// has submitted another step, or has refused the request.
static bool has_read_all(struct tree_removal *tree, int err, bool has_more)
{
    const struct read *read = &tree->reading.read;
    if (tree->retention->is_over) {
        refuse_tree(tree, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else if (read->result != 0) {
        refuse_tree(tree, read->result == ERR_CORRUPT ? WIRE_CORRUPT : WIRE_BUSY,
                    read->reason.text);
    } else if (err == ERR_LIMIT) {
        refuse_tree(tree, WIRE_INVALID_ARGUMENT,
                    "the tree has more than 100,000 namespaces. Remove the trees below it one by "
                    "one, or set a retention policy");
    } else if (err) {
        refuse_tree(tree, WIRE_BUSY, TEXT_NO_MEMORY);
    } else if (has_more) {
        retention_read_step(tree->retention, &tree->reading);
    } else {
        return true;
    }
    return false;
}

static struct read *renew_read(struct tree_removal *tree, enum read_kind kind,
                               void (*done)(struct retention_read *reading))
{
    read_deinit(&tree->reading.read);
    read_init(&tree->reading.read, kind);
    tree->reading.done = done;
    return &tree->reading.read;
}

static void submit_read(struct tree_removal *tree)
{
    struct retention *retention = tree->retention;
    if (version_vector_copy(&tree->reading.read.upper,
                            store_port_vector(retention->service->port))) {
        refuse_tree(tree, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        retention_read_step(retention, &tree->reading);
    }
}

static void namespaces_listed(struct retention_read *reading)
{
    struct tree_removal *tree = container_of(reading, struct tree_removal, reading);
    struct bytes rest = buffer_bytes(&reading->read.namespaces.rows);
    struct namespace_row row;
    int err = reading->read.result;
    while (err == 0 && rest.length > 0 && namespace_row_next(&rest, &row) == 0) {
        err = add_name(tree, row.name);
    }
    if (has_read_all(tree, err, !reading->read.done)) {
        tree->stage = TREE_REMOVING;
        go_on_removing(tree);
    }
}

// A copy of a copy has several origins. One that a user has forged only costs an empty removal.
static int add_origins(struct tree_removal *tree, struct bytes attributes)
{
    struct attribute attribute;
    size_t left = 0;
    if (attributes.length == 0 || attributes_begin(&attributes, &left)) {
        return 0;
    }
    int err = 0;
    for (; err == 0 && left > 0 && attributes_next(&attributes, &attribute) == 0; left--) {
        if (bytes_equal(attribute.key, bytes_of_text(PARKED_FROM))) {
            err = add_name(tree, attribute.value);
        }
    }
    return err;
}

static int add_origins_of_copies(struct tree_removal *tree, struct bytes events)
{
    int err = 0;
    while (err == 0 && events.length > 0) {
        struct event copy;
        struct event wrapped;
        struct event_id id;
        event_next_trusted(&events, &copy);
        err = add_origins(tree, copy.attributes);
        if (err == 0 && retry_copy_decode(&copy, &wrapped, &id) == 0) {
            err = add_origins(tree, wrapped.attributes);
        }
    }
    return err;
}

static void copies_listed(struct retention_read *reading)
{
    struct tree_removal *tree = container_of(reading, struct tree_removal, reading);
    struct read *read = &reading->read;
    struct bytes rest = read->block ? block_bytes(read->block) : bytes_of(NULL, 0);
    struct slice slice;
    int err = read->result;
    while (err == 0 && rest.length > 0 && slice_next(&rest, &slice) == 0) {
        err = add_origins_of_copies(tree, slice.events);
    }
    if (has_read_all(tree, err, !read->done)) {
        read = renew_read(tree, READ_NAMESPACES, namespaces_listed);
        read->filter = filter_ref(tree->below);
        read->namespaces.page_max = STEP_ROWS;
        read->namespaces.lists_removed = true; // a policy has not erased them
        submit_read(tree);
    }
}

static void timers_listed(struct retention_read *reading)
{
    struct tree_removal *tree = container_of(reading, struct tree_removal, reading);
    struct bytes rest = buffer_bytes(&tree->timers.rows);
    struct timer_row row;
    int err = reading->read.result;
    while (err == 0 && timer_row_next(&rest, &row) == 0) {
        err = add_name(tree, row.event.name);
    }
    if (!has_read_all(tree, err, tree->timers.has_more)) {
        return;
    }
    const struct filter_entry copies[] = {{.text = bytes_of_text(PARKED_NAMESPACE "*")},
                                          {.text = bytes_of_text(RETRY_NAMESPACE "*")}};
    struct read *read = renew_read(tree, READ_CANONICAL, copies_listed);
    read->canonical.slices_only = true;
    if (filter_new(copies, sizeof copies / sizeof *copies, &read->filter, &read->reason)) {
        refuse_tree(tree, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        submit_read(tree);
    }
}

// A node that refuses chunks would wait in vain.
static void list_when_caught_up(struct tree_removal *tree)
{
    struct service *service = tree->retention->service;
    if (tree->retention->is_over) {
        refuse_tree(tree, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return;
    }
    tree->is_partial = !version_vector_includes(store_port_vector(service->port), &tree->awaited);
    if (tree->is_partial && timer_is_set(&tree->timer) &&
        store_refusal(service->node->store, NULL) == 0) {
        return;
    }
    timer_clear(&service->timers, &tree->timer);
    tree->stage = TREE_LISTING;
    tree->timers = (struct timers_query){.kind = TIMERS_PAGE,
                                         .rows_max = STEP_ROWS,
                                         .bytes_max = STEP_BYTES,
                                         .lists_cancelled = true};
    struct read *read = renew_read(tree, READ_ROWS, timers_listed);
    read->filter = filter_ref(tree->below);
    read->rows.timers = &tree->timers;
    read->rows.ordinal_min = store_port_ordinal(service->port);
    submit_read(tree);
}

// --- Requests ------------------------------------------------------------------------------------

static int make_filter(struct tree_removal *tree)
{
    const struct bytes root = tree->call->request.remove.name;
    uint8_t pattern[sizeof RETAINED_PREFIX + 2 * NAMESPACE_BYTES_MAX + sizeof "/**"] =
        RETAINED_PREFIX;
    const size_t start = strlen(RETAINED_PREFIX) - 1;
    size_t length = start;
    assert(root.length <= NAMESPACE_BYTES_MAX);
    for (size_t i = 0; i < root.length; i++) {
        if (strchr("*?[\\", root.data[i])) {
            pattern[length++] = '\\';
        }
        pattern[length++] = root.data[i];
    }
    memcpy(pattern + length, "/**", sizeof "/**");
    length += strlen("/**");
    const struct bytes text = bytes_of(pattern + start, length - start);
    const struct bytes copies = length <= PATTERN_BYTES_MAX ? bytes_of(pattern, length)
                                                            : bytes_of_text(RETAINED_PREFIX "**");
    const struct filter_entry with_dots[] = {
        {.text = text}, {.text = text, .is_exact = true}, {.text = copies, .dots = DOTS_MATCHED}};
    return filter_new(with_dots, 3, &tree->below, &tree->reason);
}

static void waited_enough(struct timer *timer)
{
    service_wake(container_of(timer, struct tree_removal, timer)->retention->service);
}

void tree_removals_take_request(struct retention *retention, struct call *call)
{
    assert(call->request.remove.is_tree);
    struct service *service = retention->service;
    struct tree_removal *tree = malloc(sizeof *tree);
    if (!tree) {
        retention_refuse(retention, call, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    *tree =
        (struct tree_removal){.retention = retention, .call = call, .timer.expired = waited_enough};
    list_init(&tree->link);
    list_append(&retention->trees, &tree->link);
    retention->removes_count++;
    int err = make_filter(tree);
    if (err && err != ERR_MEMORY) {
        refuse_tree(tree, WIRE_INVALID_NAMESPACE, tree->reason.text);
    } else if (err || retention_find_held(retention, &tree->awaited) ||
               timer_set(&service->timers, &tree->timer,
                         service_timeout_at(service, CATCH_UP_MS))) {
        refuse_tree(tree, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        list_when_caught_up(tree);
    }
}

void tree_removals_turn(struct retention *retention)
{
    LIST_FOR_EACH(&retention->trees, link)
    {
        struct tree_removal *tree = container_of(link, struct tree_removal, link);
        if (tree->stage == TREE_CATCHING_UP) {
            list_when_caught_up(tree);
        } else if (tree->stage == TREE_REMOVING) {
            go_on_removing(tree);
        }
    }
}
