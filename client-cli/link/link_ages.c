// An event of a slow clock looks old, so only a copy whose original looks old needs the source's
// misdatings. The answer queues behind the deliveries, so it is kept for all events that the node
// had. If a cut comes first, the link keeps its copies, and asks before it subscribes again.
//
// The subscription cannot include the misdatings, because its cursor belongs to its patterns.

#include "client-cli/link/link_ages.h"

#include "client-cli/common/clock.h"
#include "client-cli/common/position_check.h"
#include "client-cli/common/views.h"
#include "proto/model/removal/misdating.h"
#include "proto/model/removal/ttl.h"

enum {
    YOUNG_MS = 60000,   // nodes ignore a smaller error of a clock too
    EVENTS_MAX = 1024,  // a node keeps a quarter as many misdatings
    DENIED_MS = 600000, // an older node shows them to no token, and makes none
};

void link_ages_deinit(struct link_ages *ages)
{
    buffer_deinit(&ages->misdatings);
    version_vector_deinit(&ages->covered);
    *ages = (struct link_ages){0};
}

static struct misdatings misdatings_of(const struct link_ages *ages)
{
    return (struct misdatings){(const void *)ages->misdatings.data,
                               (uint32_t)(ages->misdatings.length / sizeof(struct misdating))};
}

// A misdating without `newest_ms` records a step of the clock (docs/protocol.md).
static bool has_same_key(const struct misdating *a, const struct misdating *b)
{
    bool is_step = a->newest_ms == 0;
    return a->owner == b->owner && a->actor == b->actor && a->after == b->after &&
           is_step == (b->newest_ms == 0) && (!is_step || a->began_ms == b->began_ms);
}

// Events come in canonical order, so the last one with a key is valid.
static int take_event(struct link_ages *ages, const struct weir_event *event)
{
    struct misdating taken;
    if (!misdating_decode(bytes_from(event->data), &taken)) {
        return 0;
    }
    taken.is_held = taken.behind_ms != 0;
    struct misdating *each = (void *)ages->misdatings.data;
    for (uint32_t i = 0; i < misdatings_of(ages).count; i++, each++) {
        if (has_same_key(each, &taken)) {
            *each = taken;
            return 0;
        }
    }
    return buffer_append(&ages->misdatings, bytes_of(&taken, sizeof taken));
}

static int read_misdatings(struct link_ages *ages, struct link_end *source)
{
    static const char *const NAMES[] = {CLOCKS_NAMESPACE};
    const struct weir_request_options options = {
        .size = sizeof options, .names = NAMES, .names_count = 1, .never_moves = true};
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_last(source->weir, EVENTS_MAX, &options, &ticket);
    int outcome = link_end_result(source, err, ticket, &result);
    if (outcome == WEIR_ERR_DENIED) {
        ages->denied_until = instant_add(clock_now(), duration_ms(DENIED_MS));
        return 0;
    }
    if (outcome != 0) {
        return outcome;
    }
    buffer_clear(&ages->misdatings);
    version_vector_clear(&ages->covered);
    const struct weir_event *event;
    while ((err = weir_result_event(result, &event)) == 0 && (err = take_event(ages, event)) == 0) {
    }
    err = err < 0 ? err : position_read_held(result, &ages->covered);
    return err == 0 ? 0 : link_end_fail(source, err, weir_err_text(err));
}

static bool looks_old(const struct link_copy *copy)
{
    return copy->age.ttl_ms > 0 && copy->age.read_ms > copy->age.timestamp_ms &&
           copy->age.read_ms - copy->age.timestamp_ms > YOUNG_MS;
}

static bool is_known(const struct link_ages *ages, const struct link_copy *copy)
{
    return version_vector_covers(&ages->covered, id_from(copy->original)) ||
           !instant_reached(ages->denied_until, clock_now());
}

int link_ages_correct(struct link_ages *ages, struct link_end *source, struct link_batch *batch)
{
    if (strcmp(ages->source, source->cluster.id) != 0) {
        link_ages_deinit(ages);
        memcpy(ages->source, source->cluster.id, sizeof ages->source);
    }
    bool has_read = false;
    for (size_t i = 0; i < batch->count; i++) {
        struct link_copy *copy = &batch->copies[batch->first + i];
        if (!looks_old(copy)) {
            continue;
        }
        if (!has_read && !is_known(ages, copy)) {
            int outcome = read_misdatings(ages, source);
            if (outcome != 0) {
                return outcome;
            }
            has_read = true;
        }
        struct link_copy_age *age = &copy->age;
        uint64_t stored_ms =
            is_known(ages, copy)
                ? misdatings_correct(misdatings_of(ages), id_from(copy->original),
                                     age->timestamp_ms)
                : UINT64_MAX; // a kept copy, whose original has not reached this node
        copy->draft.ttl_ms = ttl_left_ms(age->ttl_ms, stored_ms, age->read_ms);
        *age = (struct link_copy_age){0};
    }
    return 0;
}
