// A bookmark serves one target. If two targets moved it, a policy would remove events that only one
// of them has. A subscription has no field for an owner, so the target's uuid is kept in its group
// key, which has no effect without consumers. Bookmarks of version 1.0.0 have no key.
//
// A position that is ahead of the source halts the link. The source will pass that position in
// time, and the link could then no longer tell. So the key also records the halt, until a reset.

#include <assert.h>
#include <stdio.h>

#include "client-cli/common/command.h"
#include "client-cli/link/copier_state.h"
#include "proto/base/message.h"

#define KEY_PREFIX "link-"
#define KEY_HALTED KEY_PREFIX "halted"

#define ADVICE_AHEAD                                                                               \
    "Two clusters from one disk image may share this link's name: start each with an empty data "  \
    "directory, and give each link a name of its own. If the cursor is from before a wipe, run "   \
    "`weir link reset' with the options of this direction and --from beginning"

enum { LAG_GRACE_MS = 10000 };

enum owner { OWNER_NOBODY, OWNER_TARGET, OWNER_FORMER_TARGET, OWNER_OTHER, OWNER_HALTED };

static enum owner find_owner(const struct copier *copier, const struct copier_bookmark *bookmark)
{
    const char *key = bookmark ? bookmark->key : NULL;
    if (!key) {
        return OWNER_NOBODY;
    }
    if (strcmp(key, KEY_HALTED) == 0) {
        return OWNER_HALTED;
    }
    if (strncmp(key, KEY_PREFIX, strlen(KEY_PREFIX)) != 0) {
        return OWNER_OTHER;
    }
    const char *id = key + strlen(KEY_PREFIX);
    return strcmp(id, copier->target.id) == 0              ? OWNER_TARGET
           : copier_cluster_is_or_was(&copier->target, id) ? OWNER_FORMER_TARGET
                                                           : OWNER_OTHER;
}

static void describe_owner(const struct copier_bookmark *bookmark, char out[COPIER_OWNER_SIZE])
{
    const char *key = bookmark->key;
    if (key && strncmp(key, KEY_PREFIX, strlen(KEY_PREFIX)) == 0) {
        message_format(out, COPIER_OWNER_SIZE, "the cluster %s", key + strlen(KEY_PREFIX));
    } else {
        snprintf(out, COPIER_OWNER_SIZE, key ? "an archive or a consumer" : "another cluster");
    }
}

// A remote target may have many sites, which must not all need a reset if it is restored twice from
// one backup. So its key names an early ancestor. Local targets from one backup may be two shops.
void copier_bookmark_key(const struct copier *copier, char out[COPIER_OWNER_SIZE])
{
    if (copier->step == COPIER_HALT_BOOKMARK) {
        snprintf(out, COPIER_OWNER_SIZE, KEY_HALTED);
        return;
    }
    const struct copier_cluster *target = &copier->target;
    size_t restores = copier->config.is_target_remote ? target->former_count : 0;
    restores = restores < COPIER_FORMER_MAX / 2 ? restores : COPIER_FORMER_MAX / 2;
    snprintf(out, COPIER_OWNER_SIZE, KEY_PREFIX "%s",
             restores > 0 ? target->former[restores - 1] : target->id);
}

// The link retries if the fault may lie with the node: with a remote address, with a node that does
// not know of its restore yet, or with a position that a rival has written a moment ago.
static void refuse_owner(struct copier *copier, const struct copier_bookmark *bookmark,
                         struct instant now)
{
    char owner[COPIER_OWNER_SIZE];
    char text[COPIER_TEXT_SIZE];
    describe_owner(bookmark, owner);
    bool is_same = find_owner(copier, bookmark) == OWNER_TARGET;
    message_format(text, sizeof text,
                   "the source's bookmark " LINK_BOOKMARK_PREFIX "%s belongs to %s. Give each link "
                   "a name of its own. If the target was wiped or replaces that cluster, `weir "
                   "link reset' with the options of this direction takes the bookmark over%s",
                   copier->config.rules.name, is_same ? "a clone of the target" : owner,
                   copier->version == 0 ? "; add --from beginning, or the bookmark's cursor" : "");
    if (is_same || copier->config.is_target_remote || copier->target.may_lack_former) {
        copier_fail(copier, STATUS_FAILURE, text, now);
    } else {
        copier_stop(copier, STATUS_FAILURE, "%s", text);
    }
}

// A link stores its first position before it creates the bookmark. So without a position, only a
// restored target can have a bookmark.
static bool is_foreign(const struct copier *copier, const struct copier_bookmark *bookmark)
{
    enum owner owner = find_owner(copier, bookmark);
    if (!bookmark || owner == OWNER_FORMER_TARGET || owner == OWNER_HALTED) {
        return false;
    }
    bool may_be_restored = owner == OWNER_NOBODY && copier->target.former_count > 0;
    return owner == OWNER_OTHER || (copier->version == 0 && !may_be_restored);
}

bool copier_accepts_bookmark(struct copier *copier, const struct copier_bookmark *bookmark,
                             struct instant now)
{
    const struct copier_config *config = &copier->config;
    if (copier->step == COPIER_HALT_BOOKMARK) {
        return !is_foreign(copier, bookmark);
    }
    if (find_owner(copier, bookmark) == OWNER_HALTED) {
        if (!copier_review_has_new_start(copier)) {
            copier_stop(copier, STATUS_FAILURE,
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

void copier_on_bookmark_halted(struct copier *copier, const char *failure)
{
    assert(copier->step == COPIER_HALT_BOOKMARK);
    if (failure) {
        copier_say(copier, COPIER_WARNING,
                   "cannot record that in the bookmark, so a later run may not notice it: %s",
                   failure);
    }
    copier->step = COPIER_STOP;
}

// Another node may have the events, or be the actor's own. But the actor may also be down for days,
// so after a while the link copies the events of the other actors, and only the bookmark waits.
static bool accept_lag(struct copier *copier, const char *cause, struct instant now)
{
    if (copier->lags_since.ns == INSTANT_NEVER.ns) {
        copier->lags_since = now;
    }
    struct instant until = instant_add(copier->lags_since, copier_interval(copier, LAG_GRACE_MS));
    if (instant_reached(until, now)) {
        return true;
    }
    char text[COPIER_TEXT_SIZE];
    message_format(text, sizeof text, "the source's node lags: %s. See `weir cluster status' there",
                   cause);
    copier_fail(copier, STATUS_FAILURE, text, now);
    return false;
}

bool copier_accepts_finding(struct copier *copier, const struct position_finding *finding,
                            struct instant now)
{
    copier->is_lagging = finding->verdict == POSITION_NODE_LAGS;
    if (finding->verdict == POSITION_REACHED) {
        return true;
    }
    if (finding->verdict == POSITION_NODE_LAGS) {
        return accept_lag(copier, finding->cause.text, now);
    }
    copier_stop(copier, STATUS_FAILURE,
                "the link is ahead of its source, and would skip new events: %s. " ADVICE_AHEAD,
                finding->cause.text);
    if (copier->version > 0 && !copier->config.is_reset) {
        copier->step = COPIER_HALT_BOOKMARK;
    }
    return false;
}
