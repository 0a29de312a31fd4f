// A bookmark serves one target. If two targets moved it, a policy would remove events that only one
// of them has. So its owner is the target's uuid. Bookmarks of version 1.0.0 have no owner.
//
// A position that is ahead of the source halts the link. The source will pass that position in
// time, and the link could then no longer tell. So the owner records the halt, until a reset. If
// the bookmark cannot be written, the process remembers the cursor.
// The owner records --older copy too, because the bookmark alone then does not tell how far the
// link is.

#include <assert.h>
#include <stdio.h>

#include "client-cli/common/command.h"
#include "client-cli/link/copier_state.h"
#include "proto/base/message.h"

#define ADVICE_AHEAD                                                                               \
    "Two clusters from one disk image may share this link's name: start each with an empty data "  \
    "directory, and give each link a name of its own. If the cursor is from before a wipe, run "   \
    "`weir link reset' with the options of this direction and --from beginning"

enum { LAG_GRACE_MS = 10000 };

enum owner { OWNER_NOBODY, OWNER_TARGET, OWNER_FORMER_TARGET, OWNER_OTHER, OWNER_HALTED };

static enum owner find_owner(const struct copier *copier, const struct copier_bookmark *bookmark)
{
    if (!bookmark || bookmark->owner.kind == BOOKMARK_UNOWNED) {
        return OWNER_NOBODY;
    }
    if (bookmark->owner.kind != BOOKMARK_LINK) {
        return bookmark->owner.kind == BOOKMARK_HALTED_LINK ? OWNER_HALTED : OWNER_OTHER;
    }
    struct resumption owner = link_cluster_relate(&copier->target, bookmark->owner.id);
    return owner.verdict == RESUME_GO ? OWNER_TARGET
           : owner.former             ? OWNER_FORMER_TARGET
                                      : OWNER_OTHER;
}

static void describe_owner(const struct copier_bookmark *bookmark, char out[COPIER_OWNER_SIZE])
{
    const struct bookmark_owner *owner = &bookmark->owner;
    if (owner->kind == BOOKMARK_LINK) {
        message_format(out, COPIER_OWNER_SIZE, "the cluster %s", owner->id);
    } else {
        snprintf(out, COPIER_OWNER_SIZE,
                 owner->kind == BOOKMARK_UNOWNED ? "another cluster" : "an archive or a consumer");
    }
}

// A remote target may have many sites, which must not all need a reset if it is restored twice from
// one backup. So the owner is an early ancestor. Local targets from one backup may be two shops.
struct bookmark_owner copier_bookmark_owner(const struct copier *copier)
{
    if (copier->step == COPIER_HALT_BOOKMARK) {
        return (struct bookmark_owner){.kind = BOOKMARK_HALTED_LINK};
    }
    const struct link_cluster *target = &copier->target;
    size_t restores = copier->config.is_target_remote ? target->former_count : 0;
    restores = restores < LINK_FORMER_MAX / 2 ? restores : LINK_FORMER_MAX / 2;
    struct bookmark_owner owner = {.kind = BOOKMARK_LINK,
                                   .is_catching_up = copier->stored.is_catching_up,
                                   .dots = copier->next.dots};
    memcpy(owner.id, restores > 0 ? target->former[restores - 1] : target->id, sizeof owner.id);
    return owner;
}

static void refuse_owner(struct copier *copier, const struct copier_bookmark *bookmark,
                         struct instant now)
{
    char owner[COPIER_OWNER_SIZE];
    describe_owner(bookmark, owner);
    copier->owns_bookmark = false;
    bool is_same = find_owner(copier, bookmark) == OWNER_TARGET;
    copier_refuse(copier, now,
                  "the source's bookmark " LINK_BOOKMARK_PREFIX "%s belongs to %s. Give each link "
                  "a name of its own. If the target was wiped or replaces that cluster, `weir "
                  "link reset' with the options of this direction takes the bookmark over%s",
                  copier->config.rules.name, is_same ? "a clone of the target" : owner,
                  copier->version == 0 ? "; add --from beginning, or the bookmark's cursor" : "");
}

// A link stores its first position before it creates the bookmark. So without a position, only a
// restored target can have a bookmark, unless an operator has prepared it by hand.
static bool is_foreign(const struct copier *copier, const struct copier_bookmark *bookmark)
{
    enum owner owner = find_owner(copier, bookmark);
    if (!bookmark || owner == OWNER_FORMER_TARGET || owner == OWNER_HALTED) {
        return false;
    }
    bool may_adopt = owner == OWNER_NOBODY &&
                     (copier->target.former_count > 0 || strcmp(bookmark->cursor, "@") == 0);
    return owner == OWNER_OTHER || (copier->version == 0 && !may_adopt);
}

static bool accept_halt(struct copier *copier, const struct copier_bookmark *bookmark)
{
    if (is_foreign(copier, bookmark)) {
        return false;
    }
    copier->halt.is_recorded = true; // unless the write fails
    if (find_owner(copier, bookmark) == OWNER_HALTED) {
        return strcmp(bookmark->cursor, "@") != 0;
    }
    if (bookmark) {
        copier_say_once(
            copier, COPIER_WARNING,
            "the bookmark goes back to the beginning, so that no policy removes events. It "
            "stood at %s",
            bookmark->cursor);
    }
    return true;
}

bool copier_accepts_bookmark(struct copier *copier, const struct copier_bookmark *bookmark,
                             struct instant now)
{
    const struct copier_config *config = &copier->config;
    if (copier->step == COPIER_HALT_BOOKMARK) {
        return accept_halt(copier, bookmark);
    }
    if (find_owner(copier, bookmark) == OWNER_HALTED) {
        if (!copier_review_has_new_start(copier)) {
            copier->halt.is_recorded = true;
            copier_refuse(copier, now,
                          "this link has found its position ahead of the source, so the position "
                          "covers events that were never copied. " ADVICE_AHEAD);
            return false;
        }
        if (copier->step == COPIER_READ_BOOKMARK) {
            link_coverage_deinit(&copier->next.earlier);
        }
    }
    if (!is_foreign(copier, bookmark)) {
        return true;
    }
    if (!config->is_reset) {
        refuse_owner(copier, bookmark, now);
        return false;
    }
    describe_owner(bookmark, copier->other_owner);
    return true;
}

void copier_on_bookmark_halted(struct copier *copier, const char *failure, struct instant now)
{
    assert(copier->step == COPIER_HALT_BOOKMARK);
    struct copier_halt *halt = &copier->halt;
    if (failure) {
        copier_say_once(
            copier, COPIER_WARNING,
            "cannot change the bookmark, so a policy may remove new events, and a later run "
            "may not notice that the link is ahead: %s",
            failure);
    } else if (halt->is_recorded) {
        (void)!copier_set_text(&halt->cursor, NULL);
    }
    halt->is_recorded &= !failure;
    copier_refuse(copier, now, "%s", halt->text);
}

// A standby judges the position of its rival.
static const char *judged_cursor(const struct copier *copier)
{
    return copier->step == COPIER_READ_POSITION ? copier->stored.cursor : copier->next.cursor;
}

// `halt.text` has the reason. Without memory for the cursor, only the bookmark records the halt.
static void halt_link(struct copier *copier, struct instant now)
{
    (void)!copier_set_text(&copier->halt.cursor, judged_cursor(copier));
    bool has_run = copier->version > 0 || copier->next.earlier.count > 0;
    copier->halt.is_of_start = !has_run;
    if (has_run && !copier_review_has_new_start(copier)) {
        copier->step = COPIER_HALT_BOOKMARK;
    } else {
        copier_refuse(copier, now, "%s", copier->halt.text);
    }
}

// Another node may have the events, or be the actor's own. But the actor may also be down for days,
// so after a while a stored position goes on with the other actors, and only the bookmark waits.
// A new start waits for its events. The review notices if they are only issued meanwhile.
static bool accept_lag(struct copier *copier, const struct position_finding *finding,
                       struct instant now)
{
    bool is_new_start = copier->step == COPIER_REVIEW || copier->config.is_reset;
    bool is_chosen = copier->config.is_reset || (copier->config.has_start && copier->version == 0);
    if (is_new_start && is_chosen && finding->is_linked) {
        copier_refuse(copier, now,
                      "nothing was stored: %s, although that actor is connected. If the cursor is "
                      "from before a wipe, use --from beginning. Otherwise %s, or name the node of "
                      "actor %u",
                      finding->cause.text, copier->config.is_reset ? "try again" : "wait",
                      finding->actor);
        return false;
    }
    if (copier->lags_since.ns == INSTANT_NEVER.ns) {
        copier->lags_since = now;
    }
    message_format(copier->lag, sizeof copier->lag,
                   "the source's node lags: %s. See `weir cluster status' there",
                   finding->cause.text);
    struct instant until = instant_add(copier->lags_since, copier_interval(copier, LAG_GRACE_MS));
    if (!is_new_start && !finding->is_linked && instant_reached(until, now)) {
        return true;
    }
    copier_fail(copier, STATUS_FAILURE, copier->lag, now);
    return false;
}

bool copier_accepts_finding(struct copier *copier, const struct position_finding *finding,
                            struct instant now)
{
    copier->lag[0] = '\0';
    if (copier->halt.cursor && strcmp(copier->halt.cursor, judged_cursor(copier)) == 0) {
        halt_link(copier, now);
        return false;
    }
    if (finding->verdict == POSITION_REACHED) {
        return true;
    }
    if (copier->carry.is_kept && copier->step == COPIER_SUBSCRIBE) {
        copier_start_over(copier, now); // the position itself may be reached
        return false;
    }
    if (finding->verdict == POSITION_NODE_LAGS) {
        return accept_lag(copier, finding, now);
    }
    message_format(copier->halt.text, sizeof copier->halt.text,
                   "the link is ahead of its source, and would skip new events: %s. " ADVICE_AHEAD,
                   finding->cause.text);
    halt_link(copier, now);
    return false;
}
