// Retry copies in a group (docs/internals/groups.md, "Retries"). A position cannot take back that
// an event is done, and it passes these copies like all events that do not match. So they do not
// depend on it: a copy is open as long as it is in the log. The coordinator reads the copies beside
// its reader, gives them to the group, and removes them when they are finished.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/durable/group_retries.h"

// --- Arrivals ----------------------------------------------------------------------------------

void groups_note_retry(struct groups *groups, struct bytes space)
{
    const size_t prefix = sizeof RETRY_NAMESPACE - 1;
    struct bytes name = bytes_of(space.data + prefix, space.length - prefix);
    groups->retry_arrivals[retry_slot_of(name)]++;
    groups->has_retries = true;
    struct durable *durable = durable_find(groups, name);
    if (durable && durable->hosting) {
        host_mark(durable->hosting);
    }
}

// --- Reading -----------------------------------------------------------------------------------

// A read is also done when it has brought `events_max`.
static bool has_reached_end(const struct read *read)
{
    return read->done && read->canonical.events_max > 0;
}

// The rights of the consumers cover the subscription's names, so they may get only such events. A
// copy from before a reset or a deletion is parked again, like one that does not match.
static int take_copy(struct retries *retries, const struct slice *slice, struct event_id id,
                     const struct event *copy)
{
    struct hosting *hosting = retries->hosting;
    struct event original = *copy;
    struct event_id was;
    bool is_wanted = retry_copy_decode(copy, &original, &was) == 0 &&
                     filter_matches(hosting->filter, original.name) &&
                     event_id_compare(id, hosting->generation) > 0;
    if (group_is_retry(hosting->group, id)) {
        return 0; // the read is repeated after an error
    }
    const struct group_run run = {
        .actor = id.actor,
        .first = id.counter,
        .count = 1,
        .key = host_key_hash(hosting, &original),
        .bytes = SLICE_HEADER_LENGTH + original.encoded.length,
        .timestamp_ms = slice->timestamp_ms,
    };
    int err = IS_PLANTED(PLANTED_RETRY_UNDELIVERED)
                  ? 0
                  : group_offer_retry(hosting->group, &run, is_wanted);
    if (err == 0) {
        assert(retries->count < RETRIES_OPEN_MAX);
        retries->taken[retries->count++] = (struct retry){.id = id};
    }
    return err;
}

static int take_copies(struct retries *retries)
{
    const struct read *read = &retries->read;
    struct bytes rest = read->block ? block_bytes(read->block) : bytes_of(NULL, 0);
    struct slice slice;
    while (rest.length > 0 && slice_next(&rest, &slice) == 0) {
        for (uint64_t counter = slice.first; slice.events.length > 0; counter++) {
            struct event copy;
            event_next_trusted(&slice.events, &copy);
            int err = take_copy(retries, &slice, (struct event_id){counter, slice.actor}, &copy);
            if (err) {
                return err;
            }
        }
    }
    return version_vector_merge(&retries->read_up_to,
                                has_reached_end(read) ? &read->upper : &read->vector);
}

static void end_read(struct retries *retries, int err)
{
    struct hosting *hosting = retries->hosting;
    struct service *service = hosting->groups->service;
    if (err && !retries->has_failed) {
        service_log(service, LOG_WARNING,
                    "cannot read the retried events of subscription \"%.*s\" (%s): trying again",
                    (int)hosting->durable->name_length, hosting->durable->name, err_text(err));
    }
    retries->is_reading = false;
    retries->has_failed = err != 0;
    retries->has_more = err || !has_reached_end(&retries->read);
    retries->read_at = instant_add(service->now, duration_ms(err ? HOST_RETRY_MS : 0));
    store_port_cut_tails(service->port, &retries->stored);
    if (!retries->has_more && !version_vector_includes(&retries->read_up_to, &retries->stored)) {
        retries->has_more = true;
        retries->read_at = instant_add(service->now, duration_ms(HELD_BACK_PAUSE_MS));
    }
    read_deinit(&retries->read);
    host_mark(hosting);
}

void groups_retries_read(struct read *read)
{
    assert(read->kind == READ_CANONICAL);
    struct retries *retries = container_of(read, struct retries, read);
    struct hosting *hosting = retries->hosting;
    if (!retries->is_dropped && read->result == 0 && !read->done && !read->block) {
        // A new read would begin again, because only this one knows how far it has searched.
        service_read(hosting->groups->service, read, READ_OF_RETRIES);
        return;
    }
    if (retries->is_dropped) {
        read_deinit(read);
        retries_free(retries);
    } else {
        end_read(retries, read->result ? read->result : take_copies(retries));
    }
    host_landed(hosting);
}

static void begin_read(struct retries *retries)
{
    struct hosting *hosting = retries->hosting;
    struct service *service = hosting->groups->service;
    struct read *read = &retries->read;
    read_init(read, READ_CANONICAL);
    read->filter = filter_ref(hosting->retry_filter);
    read->canonical.slices_only = true;
    read->bytes_max = BLOCK_BYTES_MAX;
    read->canonical.events_max = RETRIES_OPEN_MAX - retries->count;
    bool has_arrivals = retries->arrivals != durable_retry_arrivals(hosting->durable);
    if ((has_arrivals && version_vector_copy(&retries->stored, store_port_vector(service->port))) ||
        version_vector_copy(&read->lower, &retries->read_up_to) ||
        version_vector_copy(&read->upper, store_port_served(service->port))) {
        end_read(retries, ERR_MEMORY);
        return;
    }
    retries->arrivals = durable_retry_arrivals(hosting->durable);
    retries->is_reading = true;
    hosting->in_flight++;
    service_read(service, read, READ_OF_RETRIES);
}

// --- Removing ----------------------------------------------------------------------------------

void groups_retry_removal_appended(struct append *append)
{
    struct retry_removal *removal = container_of(append, struct retry_removal, append);
    struct hosting *hosting = removal->hosting;
    struct retries *retries = hosting->retries;
    if (retries && retries->removal == removal) {
        uint32_t kept = 0;
        for (uint32_t i = 0; i < retries->count; i++) {
            if (append->result != 0 || !retries->taken[i].is_in_removal) {
                retries->taken[kept++] = (struct retry){.id = retries->taken[i].id};
            }
        }
        retries->count = kept;
        retries->removal = NULL;
        retries->remove_at =
            instant_add(hosting->groups->service->now,
                        duration_ms(append->result ? HOST_RETRY_MS : REMOVAL_PAUSE_MS));
    }
    hosting->retry_removals_count--;
    buffer_deinit(&removal->event);
    free(removal);
    host_mark(hosting);
    host_landed(hosting);
}

// A copy that was erased, or that another coordinator has finished, must not hold back its key.
static void check_removed(struct retries *retries)
{
    struct hosting *hosting = retries->hosting;
    struct service *service = hosting->groups->service;
    struct position removed = {0};
    bool is_listed = store_port_list_removed(service->port, hosting->retry_filter,
                                             &retries->read_up_to, retries->gone_serial, &removed);
    bool is_in_flight = false;
    for (uint32_t i = 0; i < retries->count; i++) {
        const struct event_id id = retries->taken[i].id;
        const struct done_range range = {id.actor, id.counter, id.counter};
        struct group_action open;
        if ((is_listed && !position_is_done(&removed, id)) ||
            !group_find_open(hosting->group, range, &open)) {
            continue;
        }
        if (open.consumer == 0) {
            deliver_check(hosting, &open.run);
        }
        is_in_flight |= open.consumer != 0;
    }
    position_deinit(&removed);
    if (!is_listed || !is_in_flight) {
        retries->gone_serial = store_port_gone_serial(service->port);
    }
}

// --- Turns -------------------------------------------------------------------------------------

static int retries_open(struct hosting *hosting)
{
    struct copies_namespace room;
    struct reason ignored;
    const struct filter_entry entry =
        copies_namespace(RETRY_NAMESPACE, durable_name(hosting->durable), &room);
    if (!hosting->retry_filter && filter_new(&entry, 1, &hosting->retry_filter, &ignored)) {
        return ERR_MEMORY;
    }
    hosting->retries = calloc(1, sizeof *hosting->retries);
    if (!hosting->retries) {
        return ERR_MEMORY;
    }
    hosting->retries->hosting = hosting;
    hosting->retries->gone_serial = store_port_gone_serial(hosting->groups->service->port);
    return 0;
}

// The first read waits for the last removal of the generation before.
static bool wants_read(const struct hosting *hosting)
{
    const struct retries *retries = hosting->retries;
    return retries_can_be_read(hosting) &&
           (retries ? !retries->is_reading : hosting->retry_removals_count == 0);
}

struct instant retries_turn(struct hosting *hosting)
{
    struct service *service = hosting->groups->service;
    struct instant due = INSTANT_NEVER;
    if (!hosting->retries && wants_read(hosting) && retries_open(hosting)) {
        return instant_add(service->now, duration_ms(HOST_RETRY_MS));
    }
    struct retries *retries = hosting->retries;
    if (!retries) {
        return due;
    }
    if (wants_read(hosting) && instant_reached(retries->read_at, service->now)) {
        begin_read(retries);
    }
    if (wants_read(hosting)) {
        due = retries->read_at;
    }
    if (!retries->removal && retries_have_finished(retries) &&
        instant_reached(retries->remove_at, service->now)) {
        retries_remove_finished(retries);
    }
    if (!retries->removal && retries_have_finished(retries)) {
        due = instant_earlier(due, retries->remove_at);
    }
    if (group_open_retries(hosting->group) == 0) {
        return due;
    }
    if (instant_reached(retries->check_at, service->now)) {
        retries->check_at = instant_add(service->now, duration_ms(CHECK_PAUSE_MS));
        if (retries->gone_serial < store_port_gone_serial(service->port)) {
            check_removed(retries);
        }
    }
    return instant_earlier(due, retries->check_at);
}

// --- Requests ----------------------------------------------------------------------------------

static struct durable *find_existing(struct groups *groups, struct bytes name)
{
    struct durable *durable = durable_find(groups, name);
    return durable && !event_id_is_none(subscription_fold_generation(durable->fold)) ? durable
                                                                                     : NULL;
}

int groups_look_at_parked(struct groups *groups, struct bytes name,
                          struct subscription_definition *definition_out, struct position *replayed)
{
    const struct durable *durable = find_existing(groups, name);
    if (!durable) {
        return ERR_NOT_FOUND;
    }
    subscription_fold_definition(durable->fold, definition_out);
    struct replay_name progress_room;
    const struct durable *progress = find_existing(groups, replay_name(name, &progress_room));
    if (!progress) {
        return 0;
    }
    struct subscription_definition reading;
    struct copies_namespace room;
    subscription_fold_definition(progress->fold, &reading);
    if (reading.entries_count != 1 || !reading.entries[0].is_exact ||
        !bytes_equal(reading.entries[0].text,
                     copies_namespace(PARKED_NAMESPACE, name, &room).text)) {
        return 0; // somebody's own subscription has that name
    }
    return progress->hosting ? group_position(progress->hosting->group, replayed)
                             : subscription_fold_position(progress->fold, replayed);
}
