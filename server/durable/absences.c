// A member that is down and a member beyond a cut look alike, so time tells their followers apart.
// A follower that was heard after the loss is on this side, and a follower that was silent before
// the loss did not go with the member. Clients leave a minority for a node that reaches more
// members, so a minority can lose a follower at any time.

#include "server/durable/absences.h"

struct absence {
    uint16_t actor;
    struct instant first_at; // followers may have gone with the member from then
    struct instant last_at;  // until then
    struct instant ended_at; // INSTANT_NEVER while it lasts
};

static size_t count_of(const struct absences *absences)
{
    return absences->entries.length / sizeof(struct absence);
}

static struct absence *absence_at(const struct absences *absences, size_t index)
{
    return (struct absence *)(void *)absences->entries.data + index;
}

static bool is_lasting(const struct absence *absence)
{
    return absence->ended_at.ns == INSTANT_NEVER.ns;
}

static bool is_over(const struct absence *absence, struct duration grace, struct instant now)
{
    return !is_lasting(absence) && now.ns - absence->ended_at.ns >= grace.ns;
}

void absences_deinit(struct absences *absences)
{
    buffer_deinit(&absences->entries);
}

int absences_note(struct absences *absences, uint16_t actor, bool is_absent, struct instant now,
                  struct duration unnoticed, struct duration grace)
{
    const struct absence fresh = {actor, {now.ns - unnoticed.ns}, now, INSTANT_NEVER};
    for (size_t i = 0; i < count_of(absences); i++) {
        struct absence *absence = absence_at(absences, i);
        if (absence->actor != actor) {
            continue;
        }
        if (is_lasting(absence)) {
            absence->last_at = absences->is_minority ? now : absence->last_at;
            absence->ended_at = is_absent ? INSTANT_NEVER : now;
        } else if (is_absent) {
            struct instant first_at =
                is_over(absence, grace, now) ? fresh.first_at : absence->first_at;
            *absence = fresh;
            absence->first_at = first_at;
        }
        return 0;
    }
    return is_absent ? buffer_append(&absences->entries, bytes_of(&fresh, sizeof fresh)) : 0;
}

bool absences_may_hide(const struct absences *absences, struct quiet_follower follower,
                       struct instant now)
{
    for (size_t i = 0; i < count_of(absences); i++) {
        const struct absence *absence = absence_at(absences, i);
        bool has_stayed = follower.sure_at.ns > absence->last_at.ns &&
                          !(absences->is_minority && is_lasting(absence));
        bool was_silent = absence->first_at.ns - follower.latest_at.ns >= follower.timeout.ns;
        if (!has_stayed && !was_silent && !is_over(absence, follower.timeout, now)) {
            return true;
        }
    }
    return false;
}
