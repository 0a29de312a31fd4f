// A restore retires each active actor of its backup, with an event that names the former cluster.
// The other actors were retired earlier, by events with lower counters. If the backup lacks the end
// of such a strand, the founder declares that range lost, and it does not count as restored.

#include "server/cluster/former_seals.h"

#include "proto/model/events/version_vector.h"

// A retirement or a loss.
struct actor_ending {
    enum member_event_kind kind;
    uint16_t actor;
    struct event_id id;
    uint64_t first; // of a loss
    uint64_t last;  // of a loss, or the seal
    struct uuid former;
};

static struct actor_ending *endings_of(const struct former_seals *seals, size_t *count_out)
{
    *count_out = seals->endings.length / sizeof(struct actor_ending);
    return (void *)seals->endings.data;
}

void former_seals_deinit(struct former_seals *seals)
{
    buffer_deinit(&seals->endings);
}

int former_seals_note(struct former_seals *seals, const struct member_event *event)
{
    if (event->kind != MEMBER_RETIRED && event->kind != MEMBER_LOST) {
        return 0;
    }
    const struct actor_ending ending = {
        .kind = event->kind,
        .actor = event->actor,
        .id = event->id,
        .first = event->first,
        .last = event->kind == MEMBER_LOST ? event->last : event->seal,
        .former = event->former,
    };
    size_t count;
    struct actor_ending *endings = endings_of(seals, &count);
    for (size_t i = 0; i < count; i++) {
        struct actor_ending *known = &endings[i];
        if (known->kind == ending.kind && known->actor == ending.actor &&
            known->id.actor == ending.id.actor) {
            bool is_earlier = ending.id.counter < known->id.counter;
            if (ending.last > known->last || (ending.last == known->last && is_earlier)) {
                *known = ending;
            }
            return 0;
        }
    }
    return buffer_append(&seals->endings, bytes_of(&ending, sizeof ending));
}

// Adds the seals from before and from the restore of a cluster, and the founder that wrote them.
static int add_retirements(const struct former_seals *seals, const struct uuid *cluster,
                           uint64_t restore_counter, struct version_vector *vector,
                           struct version_vector *founders)
{
    size_t count;
    const struct actor_ending *endings = endings_of(seals, &count);
    for (size_t i = 0; i < count; i++) {
        const struct actor_ending *ending = &endings[i];
        bool is_of_restore = uuid_equal(&ending->former, cluster);
        if (ending->kind != MEMBER_RETIRED ||
            (!is_of_restore && ending->id.counter >= restore_counter)) {
            continue;
        }
        if (version_vector_raise(vector, ending->actor, ending->last) ||
            (is_of_restore && version_vector_raise(founders, ending->id.actor, COUNTER_MAX))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int drop_lost_ends(const struct former_seals *seals, const struct version_vector *founders,
                          struct version_vector *vector)
{
    size_t count;
    const struct actor_ending *endings = endings_of(seals, &count);
    for (size_t i = 0; i < count; i++) {
        const struct actor_ending *loss = &endings[i];
        uint64_t seal = version_vector_get(vector, loss->actor);
        bool is_lost_end = loss->kind == MEMBER_LOST && version_vector_covers(founders, loss->id) &&
                           loss->first > 0 && loss->first <= seal && seal <= loss->last;
        if (is_lost_end && version_vector_set(vector, loss->actor, loss->first - 1)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int former_seals_encode(const struct former_seals *seals, const struct former_clusters *formers,
                        struct buffer *out)
{
    struct version_vector founders = {0}; // of this restore and of all later ones
    struct version_vector vector = {0};
    bool has_failed = false;
    for (uint32_t i = 0; !has_failed && i < formers->count; i++) {
        version_vector_clear(&vector);
        has_failed = add_retirements(seals, &formers->clusters[i], formers->counters[i], &vector,
                                     &founders) ||
                     drop_lost_ends(seals, &founders, &vector) ||
                     version_vector_encode(&vector, out);
    }
    version_vector_deinit(&vector);
    version_vector_deinit(&founders);
    return has_failed ? ERR_MEMORY : 0;
}
