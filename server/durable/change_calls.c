// A client creates, tunes, resets or deletes a subscription. That can give up unfinished jobs, and
// let a policy remove them, so the answer and the audit log say how many.

#include <inttypes.h>

#include "proto/base/bookmark_name.h"
#include "server/durable/attachments_state.h"

enum { PATTERN_SHOWN_MAX = 60 };

// Links and archives move their bookmarks every few seconds. The tools of people ask for a count.
static bool is_bookmark_move(const struct request_subscriptions *request)
{
    return request->mode == CHANGE_PLAIN && request->which != SUBSCRIPTIONS_DELETE &&
           request->start.kind == START_AT_CURSOR &&
           (name_has_prefix(request->name, LINK_BOOKMARK_PREFIX) ||
            name_has_prefix(request->name, ARCHIVE_BOOKMARK_PREFIX));
}

// Processors move their bookmarks over HTTP, which always asks for a count.
static bool is_progress_shown(const struct attachments *attachments,
                              const struct request_subscriptions *request)
{
    const struct durable *durable = durable_find(attachments->groups, request->name);
    return request->which == SUBSCRIPTIONS_RESET && request->start.kind == START_AT_CURSOR &&
           request->mode <= CHANGE_COUNTED && durable &&
           follower_only_shows_progress(durable->follower.kind);
}

// A link deletes its bookmark and creates it again to change the patterns or the owner. The
// deletion stays in the log, because an older client's deletion looks the same.
static bool is_bookmark_replacement(const struct request_subscriptions *request)
{
    return request->mode == CHANGE_PLAIN && request->which == SUBSCRIPTIONS_DELETE &&
           name_is_link_bookmark(request->name);
}

static void describe_policies(const struct call *call, struct reason *text_out)
{
    struct filter_entry patterns[PATTERNS_MAX];
    uint32_t count = groups_find_policies(call->attachments->groups,
                                          call->request.subscriptions.name, NULL, patterns);
    if (count == 1 && patterns[0].text.length <= PATTERN_SHOWN_MAX) {
        reason_set(text_out, 0, "the policy of %.*s", (int)patterns[0].text.length,
                   (const char *)patterns[0].text.data);
    } else {
        reason_set(text_out, 0, "a policy with --done-by");
    }
}

// The text is empty if the change gives up nothing.
static void describe_skipped(const struct call *call, struct reason *text_out)
{
    const struct skipped_jobs *jobs = &call->skipped;
    bool is_deletion = call->request.subscriptions.which == SUBSCRIPTIONS_DELETE;
    const char *at_least = jobs->is_at_least ? "at least " : "";
    struct reason policy;
    struct reason count;
    describe_policies(call, &policy);
    reason_set(&count, 0, "%s %s%" PRIu64 " unfinished job%s",
               is_deletion ? "the deletion gives up" : "the new start skips", at_least,
               jobs->events, jobs->events == 1 ? "" : "s");
    if (is_deletion && jobs->has_policy) {
        reason_set(text_out, 0,
                   "%s; %s waits until the subscription is created again, and then removes the "
                   "jobs before its new start",
                   count.text, policy.text);
    } else if (jobs->removed > 0 || (jobs->has_policy && jobs->is_at_least)) {
        reason_set(text_out, 0, "%s, and lets %s remove %s%" PRIu64 " of them for good", count.text,
                   policy.text, at_least, jobs->removed);
    } else {
        reason_set(text_out, 0, "%s", jobs->events > 0 || jobs->is_at_least ? count.text : "");
    }
}

#define TEXT_REPLAYS_NOTHING "a reset of this bookmark replays nothing"

// The owner of a bookmark goes on from a position that it keeps elsewhere. Returns NULL for others.
static const char *describe_bookmark(const struct call *call)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    const struct durable *durable = durable_find(call->attachments->groups, request->name);
    if (request->which != SUBSCRIPTIONS_RESET || request->mode == CHANGE_PLAIN || !durable ||
        is_progress_shown(call->attachments, request)) {
        return NULL;
    }
    switch (durable->follower.kind) {
    case FOLLOWER_LINK:
        return TEXT_REPLAYS_NOTHING ": use `weir link reset'";
    case FOLLOWER_ARCHIVE:
        return TEXT_REPLAYS_NOTHING ": the archive goes on after its last file";
    case FOLLOWER_BACKUP:
        return TEXT_REPLAYS_NOTHING ": the backup goes on after its last file";
    case FOLLOWER_PROCESSOR:
        return TEXT_REPLAYS_NOTHING ": use --rebuild for a projection, and "
                                    "--reset for a connector";
    case FOLLOWER_NONE:
    case FOLLOWER_WORKER:
        break;
    }
    return NULL;
}

static void append_remark(struct reason *text, const char *remark)
{
    if (remark) {
        const struct reason before = *text;
        reason_set(text, 0, "%s%s%s", before.text, before.text[0] != '\0' ? "; " : "", remark);
    }
}

static void change_ended(void *context, int err, const char *text)
{
    struct call *call = context;
    const struct request_subscriptions *request = &call->request.subscriptions;
    struct node *node = call->attachments->node;
    if (err || text[0] != '\0') {
        call_refuse(node, call, err ? change_error(err) : WIRE_EXISTS, text);
        return;
    }
    struct reason skipped;
    describe_skipped(call, &skipped);
    const char *bookmark = describe_bookmark(call);
    call->skipped.replays_nothing = bookmark != NULL;
    append_remark(&skipped, bookmark);
    append_remark(&skipped, call->is_start_unchecked ? TEXT_START_UNCHECKED : NULL);
    call->is_routine = is_bookmark_move(request) || is_progress_shown(call->attachments, request);
    // The audit log shows this text, also if the reply does not.
    struct bytes note = call_keep_text(call, is_bookmark_replacement(request)
                                                 ? "a link does this when it replaces its bookmark"
                                                 : skipped.text);
    if (request->mode != CHANGE_PLAIN) {
        err = skipped_jobs_encode(&call->skipped, &call->rows);
        assert(err == 0); // the room is reserved
        call->reply.subscriptions.rows = buffer_bytes(&call->rows);
    }
    if (request->mode != CHANGE_PLAIN || call->is_start_unchecked) {
        call->reply.subscriptions.text = note;
    }
    // The highest id wins, so the members must have this tuning before one of them writes the next.
    if (request->which == SUBSCRIPTIONS_TUNE) {
        call->awaited = MEMBERS_HOLD_OURS;
        if (letter_send(call->attachments->service, &call->letter)) {
            return;
        }
    }
    call_answer(node, call);
}

// The log needs a count whenever a policy may remove the jobs.
static enum change_mode choose_mode(const struct attachments *attachments,
                                    const struct request_subscriptions *request)
{
    struct filter_entry patterns[PATTERNS_MAX];
    bool has_policy = groups_find_policies(attachments->groups, request->name, NULL, patterns) > 0;
    if (is_progress_shown(attachments, request)) {
        return has_policy ? request->mode : CHANGE_PLAIN;
    }
    bool needs_count = request->mode == CHANGE_PLAIN && !is_bookmark_move(request) &&
                       !is_bookmark_replacement(request) && has_policy;
    return needs_count ? CHANGE_COUNTED : request->mode;
}

// The owner of a bookmark checks its position itself, and knows what to do after a restore.
static bool is_moved_by_owner(const struct attachments *attachments,
                              const struct request_subscriptions *request)
{
    if (request->start.kind != START_AT_CURSOR) {
        return false;
    }
    if (request->which == SUBSCRIPTIONS_CREATE) {
        // A link counts the events before its start in a dry run; other dry runs are by people.
        enum follower_kind kind = follower_kind_of(request->name, &request->definition);
        return request->mode == CHANGE_DRY_RUN ? kind == FOLLOWER_LINK
                                               : follower_has_bookmark(kind);
    }
    const struct durable *durable = durable_find(attachments->groups, request->name);
    return (request->mode == CHANGE_PLAIN && durable &&
            follower_has_bookmark(durable->follower.kind)) ||
           (is_progress_shown(attachments, request) &&
            choose_mode(attachments, request) == CHANGE_PLAIN);
}

void change_call_begin(struct attachments *attachments, struct call *call)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    bool is_new = request->which == SUBSCRIPTIONS_CREATE;
    struct reason reason = {0};
    enum wire_error wrong = check_request(attachments, request->name, request->rights,
                                          is_new ? &request->definition : NULL, &reason);
    if (!wrong) {
        wrong = check_move(attachments, request->name, request->rights, &reason);
    }
    if (!wrong && request->which == SUBSCRIPTIONS_TUNE) {
        wrong = check_tuning(attachments, request->name, &request->tuning, &reason);
    }
    if (wrong) {
        call_refuse(attachments->node, call, wrong, reason.text);
        return;
    }
    if (request->mode != CHANGE_PLAIN && buffer_reserve(&call->rows, SKIPPED_JOBS_LENGTH)) {
        call_refuse(attachments->node, call, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    const struct change_order order = {
        .kind = is_new                                  ? SUBSCRIPTION_CREATED
                : request->which == SUBSCRIPTIONS_RESET ? SUBSCRIPTION_RESET
                : request->which == SUBSCRIPTIONS_TUNE  ? SUBSCRIPTION_TUNED
                                                        : SUBSCRIPTION_DELETED,
        .name = request->name,
        .definition = &request->definition,
        .start = &request->start,
        .tuning = &request->tuning,
        .mode = choose_mode(attachments, request),
        .skipped = &call->skipped,
        .is_start_trusted = is_moved_by_owner(attachments, request),
        .is_start_unchecked = &call->is_start_unchecked,
    };
    call->attachments = attachments;
    groups_order_change(attachments->groups, &order, change_ended, call);
}
