// A refold replays the log into a second fold for each name, which replaces the first at the end.
// It takes back the changes after a seal, and brings the events for which the table had no room.

#include "proto/base/code_probe.h"
#include "server/durable/groups_state.h"

bool groups_wants_refold(const struct groups *groups)
{
    const struct groups_refold *refold = &groups->refold;
    return refold->lacks_events && refold->is_worth_trying && groups_has_room(groups, NULL);
}

int groups_begin_refold(struct groups *groups)
{
    groups->refold = (struct groups_refold){.is_running = true};
    for (uint32_t i = 0; i < groups->durables_count; i++) {
        struct durable *durable = groups->durables[i];
        subscription_fold_free(durable->next_fold);
        durable->next_fold = NULL;
        if (subscription_fold_new(&durable->next_fold)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

void groups_end_refold(struct groups *groups)
{
    groups->refold.is_running = false;
    // A checkpoint may have been replayed after the deletion of its name was forgotten.
    groups->deleted.are_wanted |= !event_id_is_none(groups->deleted.newest_forgotten);
    for (uint32_t i = 0; i < groups->durables_count; i++) {
        struct durable *durable = groups->durables[i];
        assert(durable->next_fold);
        struct event_id before = subscription_fold_generation(durable->fold);
        subscription_fold_free(durable->fold);
        durable->fold = durable->next_fold;
        durable->next_fold = NULL;
        durable_note_deletion(durable);
        if (event_id_compare(subscription_fold_generation(durable->fold), before) != 0) {
            CODE_PROBE(durable->hosting,
                       "a refold takes back the generation that a coordinator serves");
            durable_note_generation(durable);
        }
        if (durable->hosting) {
            host_changed(durable->hosting, NULL);
        }
    }
}
