// A note lets the state of a bookmark outlast its coordinator. Every event in the log makes work
// for backups, so only changes are stored: a follower that stays idle, or dead, causes no write.

#include <assert.h>

#include "server/durable/groups_state.h"

static void note_written(void *context, int err, const char *text)
{
    (void)text;
    struct durable *durable = context;
    durable->follower.is_writing = false;
    if (err == 0 && durable->follower.has_news && follower_has_bookmark(durable->follower.kind)) {
        follower_save(durable);
    }
}

static bool say_the_same(const struct follower_note *a, const struct follower_note *b)
{
    return (a->reason.length > 0) == (b->reason.length > 0) && a->behind_ms == b->behind_ms &&
           a->skipped == b->skipped && a->failures.count == b->failures.count;
}

void follower_save(struct durable *durable)
{
    struct groups *groups = durable->groups;
    struct follower *follower = &durable->follower;
    assert(follower_has_bookmark(follower->kind));
    follower->has_news = follower->is_writing;
    // If somebody consumes the bookmark, a note would replace the checkpoint of that group.
    if (follower->is_writing || durable->hosting || groups->is_over) {
        return;
    }
    const struct follower_note stored = follower_stored_note(durable);
    const struct follower_note note = follower_current_note(durable);
    if (note.phase == stored.phase) {
        struct instant now = groups->service->now;
        if (say_the_same(&note, &stored) || !instant_reached(follower->reason_due_at, now)) {
            return;
        }
        follower->reason_due_at = instant_add(now, duration_ms(followers_timeout_ms(groups)));
    }
    struct buffer tail = {0};
    if (follower_note_encode(&note, &tail) == 0) {
        follower->is_writing = true;
        durable_write_tail(durable, buffer_bytes(&tail), note_written, durable);
    }
    buffer_deinit(&tail);
}

static void round_expired(struct timer *timer)
{
    service_wake(container_of(timer, struct groups, followers.round)->service);
}

void followers_turn(struct groups *groups)
{
    struct followers *followers = &groups->followers;
    struct service *service = groups->service;
    followers_follow_ranking(groups);
    if (followers->bookmarks_count == 0 || timer_is_set(&followers->round)) {
        return;
    }
    followers->round.expired = round_expired;
    struct instant next = instant_add(service->now, duration_ms(followers_interval_ms(groups)));
    if (timer_set(&service->timers, &followers->round, next)) {
        return; // the next turn tries again
    }
    for (uint32_t i = 0; i < groups->durables_count; i++) {
        struct durable *durable = groups->durables[i];
        if (follower_has_bookmark(durable->follower.kind) && !durable->follower.is_foreign) {
            follower_save(durable);
        }
    }
}
