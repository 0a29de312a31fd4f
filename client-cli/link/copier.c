// Each transaction expects the version of the position from which its copies were read, and only
// one is under way. So the target stores each event once, whatever rivals or late requests do.
// After any doubt the copier reads the position again.
//
// To find a refused copy inside a produce without storing the copies before it, the copier sends
// them on trial, with a version that the position cannot have. The target checks rights and limits
// first, so a conflict means that these copies fit.

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/command.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/link/copier_state.h"
#include "proto/base/hash.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"
#include "proto/model/requests/error_text.h"

#define TRIAL_VERSION (((uint64_t)1 << 53) - 1) // the highest that a part may expect

enum {
    RECONNECT_MS = 100,
    PAUSE_MAX_MS = 60000,
    BOOKMARK_MS = 60000,
    NAME_SHOWN_SIZE = 96,
    SETBACKS_TO_REPORT = 3,
};

int copier_init(struct copier *copier, const struct copier_config *config, struct instant now)
{
    assert(link_name_is_valid(config->rules.name) && config->heartbeat.ns > 0);
    *copier = (struct copier){
        .until = now,
        .config = *config,
        .subscribed_at = INSTANT_NEVER,
        .still_since = INSTANT_NEVER,
        .lags_since = INSTANT_NEVER,
        .bookmark_at = now,
    };
    snprintf(copier->name, sizeof copier->name, LINK_FOLDER "/%s", config->rules.name);
    link_pace_init(&copier->pace, config->seed);
    copier_stall_clear(copier);
    if (!config->is_reset) {
        snprintf(copier->next.run, sizeof copier->next.run, "%016" PRIx64,
                 random_u64(&copier->pace.random));
    }
    snprintf(copier->next.into, sizeof copier->next.into, "%s", config->rules.into);
    copier->next.patterns = link_position_join_patterns(config->patterns, config->patterns_count);
    return copier->next.patterns ? 0 : ERR_MEMORY;
}

void copier_deinit(struct copier *copier)
{
    buffer_deinit(&copier->parts);
    link_position_deinit(&copier->stored);
    link_position_deinit(&copier->next);
    link_batch_deinit(&copier->batch);
    free(copier->batch_end);
    free(copier->sent_cursor);
    buffer_deinit(&copier->sent_json);
    free(copier->bookmark);
    free(copier->halt.cursor);
    version_vector_deinit(&copier->review.start);
}

// --- Failures ----------------------------------------------------------------------------------

// Whether the text differs from the last one that was passed with this memory.
static bool is_news(uint64_t *last, const char *text)
{
    uint64_t hash = hash64(bytes_of_text(text)) | 1;
    bool differs = hash != *last;
    *last = hash;
    return differs;
}

// A position without copies may be stored although the same read or batch fails at each try. It
// must then give the reason, or the link would look well.
static void note_setback(struct copier *copier, const char *text)
{
    bool was_copying =
        copier->step == COPIER_COLLECT || (copier->step == COPIER_SEND && copier->batch.chosen > 0);
    if (was_copying && copier->has_failed) {
        (void)copier_safety_want_dense(copier); // the line may carry only small transactions
    }
    if (was_copying && !copier->next.stuck[0] && ++copier->setbacks >= SETBACKS_TO_REPORT) {
        message_format(
            copier->next.stuck, sizeof copier->next.stuck,
            "copying keeps failing: %s. Check the network, and `weir cluster status' at both ends",
            text);
        utf8_clean(copier->next.stuck);
    }
}

static void forget_setbacks(struct copier *copier)
{
    if (copier->setbacks >= SETBACKS_TO_REPORT) {
        copier->next.stuck[0] = '\0';
    }
    copier->setbacks = copier->pace.failures = 0;
}

void copier_fail(struct copier *copier, int status, const char *text, struct instant now)
{
    assert(copier->step != COPIER_STOP && status != 0);
    if (copier->config.is_reset) {
        copier_stop(copier, status, "%s", text);
        return;
    }
    message_format(copier->failure, sizeof copier->failure, "%s", text);
    copier_say_once(copier, COPIER_WARNING, "%s (will retry)", text);
    struct duration max = copier_interval(copier, PAUSE_MAX_MS);
    if (!copier->next.stuck[0] && instant_reached(instant_add(copier->subscribed_at, max), now)) {
        copier->pace.failures = 0;
    }
    if (copier_carry_note_failure(copier, now)) {
        forget_setbacks(copier);
        copier->fails_since = now;
    } else {
        note_setback(copier, text);
    }
    copier->fails_since = copier->has_failed ? copier->fails_since : now;
    copier->failed_at = now;
    copier->has_failed = true;
    copier->is_refused = false;
    copier_carry_over(copier, instant_add(now, link_pace_next_pause(&copier->pace, max)));
}

void copier_refuse(struct copier *copier, struct instant now, const char *format, ...)
{
    char text[COPIER_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    copier_carry_forget(copier);
    (void)!copier_set_text(&copier->bookmark, NULL); // the next try reads it before it copies
    copier->bookmark_at = now;
    if (copier->step == COPIER_MOVE_BOOKMARK) { // heartbeats go on, and must not look well
        message_format(copier->next.stuck, sizeof copier->next.stuck, "%s", text);
        utf8_clean(copier->next.stuck);
    }
    copier_fail(copier, STATUS_FAILURE, text, now);
    copier->is_refused = true;
}

// --- The next step -----------------------------------------------------------------------------

static size_t position_parts_count(const struct copier *copier)
{
    return copier->version % LINK_POSITIONS_PER_TRIM == 0 ? 2 : 1;
}

static int append_position_parts(struct copier *copier)
{
    const struct weir_part parts[] = {
        {.size = sizeof *parts,
         .expect = WEIR_EXPECT_VERSION,
         .version = copier->version,
         .drafts = &copier->sent_draft,
         .drafts_count = 1},
        {.size = sizeof *parts, .kind = WEIR_PART_TRIM_KEEP, .name = copier->name, .number = 1},
    };
    size_t length = position_parts_count(copier) * sizeof *parts;
    return buffer_append(&copier->parts, bytes_of(parts, length));
}

static bool is_batch_end_chosen(const struct copier *copier)
{
    const struct link_batch *batch = &copier->batch;
    return copier->batch_end && batch->count > 0 && batch->chosen == batch->count;
}

// Returns the cursor after the chosen copies, or NULL without memory. The caller frees it.
static char *cursor_after_chosen(const struct copier *copier)
{
    return is_batch_end_chosen(copier)
               ? strdup(copier->batch_end)
               : link_batch_raise_cursor(&copier->batch, copier->next.cursor);
}

// Counts only the events and notices that this cursor passes, because the others may come again.
static void count_up_to_chosen(const struct copier *copier, struct link_report *report)
{
    report->skipped += link_batch_count_skipped(&copier->batch);
    report->splits += copier->batch.cut == LINK_CUT_LIMIT;
    if (is_batch_end_chosen(copier)) {
        report->skipped += copier->skipped;
        report->missed += copier->missed;
    }
}

// The target has stored the chosen copies, or the link skips them.
static int pass_chosen(struct copier *copier)
{
    count_up_to_chosen(copier, &copier->next.report);
    if (is_batch_end_chosen(copier)) {
        copier->skipped = copier->missed = 0;
    }
    return copier_set_text(&copier->next.cursor, copier->sent_cursor);
}

// The reason that a position gives for being stuck, or "". Copies prove that an obstacle is gone,
// but not that a stall has ended.
static const char *stuck_text(const struct copier *copier, bool has_copies)
{
    return copier->next.stuck[0] && !has_copies ? copier->next.stuck : copier->stall.overdue;
}

static const char *partial_text(const struct copier *copier)
{
    return copier->stall.cut_off[0] ? copier->stall.cut_off : copier->lag;
}

static int choose_parts(struct copier *copier)
{
    struct link_batch *batch = &copier->batch;
    buffer_clear(&copier->parts);
    bool keeps_numbers = !copier->next.report.renumbering.name[0];
    if (append_position_parts(copier) != 0 ||
        link_batch_choose(batch, copier->pace.bytes_max, keeps_numbers, &copier->parts) != 0) {
        return ERR_MEMORY;
    }
    batch->is_trial |= batch->cut == LINK_CUT_SEARCH && !copier->config.skips_misfits;
    if (batch->is_trial) {
        struct weir_part *position = (void *)copier->parts.data;
        position->version = TRIAL_VERSION;
    }
    return 0;
}

static void send_transaction(struct copier *copier, struct instant now)
{
    copier->timeout_ms = link_pace_timeout_ms(&copier->pace, copier->batch.chosen_bytes);
    copier->sent_at = now;
    copier->step = COPIER_SEND;
}

static int prepare_transaction(struct copier *copier, struct instant now)
{
    if (choose_parts(copier) != 0) {
        return ERR_MEMORY;
    }
    if (copier->batch.cut != LINK_CUT_NONE && copier_safety_want_dense(copier)) {
        copier_start_over(copier, now);
        return 0;
    }
    free(copier->sent_cursor);
    copier->sent_cursor = cursor_after_chosen(copier);
    if (!copier->sent_cursor) {
        return ERR_MEMORY;
    }
    struct link_position position = copier->next;
    position.cursor = copier->sent_cursor;
    count_up_to_chosen(copier, &position.report);
    snprintf(position.stuck, sizeof position.stuck, "%s",
             stuck_text(copier, copier->batch.chosen > 0));
    memcpy(position.partial, partial_text(copier), sizeof position.partial);
    position.heartbeat_ms = (uint64_t)copier->config.heartbeat.ns / 1000000;
    if (copier->batch.chosen == 0) {
        position.skipped_in_row = copier->skipping.count;
        position.skipping_ms = skip_series_age_ms(&copier->skipping, now);
        snprintf(position.skip_reason, sizeof position.skip_reason, "%s", copier->skipping.reason);
    }
    buffer_clear(&copier->sent_json);
    struct json_writer to = {.out = &copier->sent_json};
    link_position_write(&position, &to);
    assert(to.err == 0 || to.err == ERR_MEMORY);
    copier->sent_draft = (struct weir_draft){
        .size = sizeof copier->sent_draft,
        .name = copier->name,
        .data = {.data = copier->sent_json.data, .length = copier->sent_json.length},
    };
    copier->key[0] = '\0';
    if (copier->config.is_target_remote && copier->safety.are_dense && copier->batch.chosen > 0) {
        snprintf(copier->key, sizeof copier->key, "%s-%" PRIu64, copier->next.run,
                 ++copier->carry.transactions);
    }
    send_transaction(copier, now);
    return to.err;
}

// The bookmark only ever follows a position that the target has confirmed.
static bool is_bookmark_behind(const struct copier *copier)
{
    return copier->stored.cursor &&
           (!copier->bookmark || strcmp(copier->bookmark, copier->stored.cursor) != 0);
}

static int choose_step(struct copier *copier, struct instant now)
{
    const struct copier_obstacle obstacle = copier->obstacle;
    copier->skipping.since = instant_earlier(copier->skipping.since, now);
    if (copier->batch.count == 0 && obstacle.text[0]) {
        memcpy(copier->next.stuck, obstacle.text, sizeof copier->next.stuck);
    }
    if (link_batch_is_ready(&copier->batch) || instant_reached(copier->write_at, now) ||
        strcmp(stuck_text(copier, false), copier->stored.stuck) != 0 ||
        strcmp(partial_text(copier), copier->stored.partial) != 0 ||
        !link_report_equals(&copier->next.report, &copier->stored.report)) {
        return prepare_transaction(copier, now);
    }
    struct instant bookmark_at = is_bookmark_behind(copier) ? copier->bookmark_at : INSTANT_NEVER;
    if (instant_reached(bookmark_at, now) && copier->has_waited) {
        return prepare_transaction(copier, now);
    }
    if (instant_reached(bookmark_at, now)) {
        copier->step = COPIER_MOVE_BOOKMARK;
    } else if (copier->config.is_reset) {
        copier_say(copier, COPIER_REMARK, "the position is reset");
        copier->step = COPIER_STOP;
    } else if (obstacle.status != 0) {
        copier_stop(copier, obstacle.status, "%s", obstacle.text);
    } else if (obstacle.text[0]) {
        copier_carry_forget(copier);
        copier_fail(copier, STATUS_FAILURE, obstacle.text, now);
    } else if (instant_reached(copier->stall.leave_at, now) || copier_safety_is_too_dense(copier)) {
        copier_start_over(copier, now);
    } else {
        copier->step = COPIER_COLLECT;
        copier->has_waited = true;
        copier->until =
            instant_earlier(instant_earlier(copier->write_at, bookmark_at),
                            instant_earlier(copier->stall.probe_at, copier->stall.leave_at));
    }
    return 0;
}

// --- The source --------------------------------------------------------------------------------

int copier_on_subscribed(struct copier *copier, const char *cursor, struct instant now)
{
    assert(copier->step == COPIER_SUBSCRIBE);
    copier->subscribed_at = now;
    copier_safety_note_subscribed(copier);
    copier_stall_note_subscribed(copier);
    copier_echo_forget_routes(copier);
    copier->has_waited = false;
    if (copier->batch.chosen > 0) {
        send_transaction(copier, now);
        return 0;
    }
    int err = copier->batch.count > 0 ? 0 : copier_set_text(&copier->next.cursor, cursor);
    return err != 0 ? err : choose_step(copier, now);
}

bool copier_has_room(const struct copier *copier)
{
    assert(copier->step == COPIER_COLLECT);
    return !copier->obstacle.text[0] && link_batch_has_room(&copier->batch, copier->pace.bytes_max);
}

static void wait_at_event(struct copier *copier, struct weir_id id, struct weir_bytes name,
                          const char *why, const char *advice)
{
    char shown[NAME_SHOWN_SIZE];
    message_format(shown, sizeof shown, "%.*s", (int)name.length, (const char *)name.data);
    copier->obstacle.status = 0;
    message_format(copier->obstacle.text, sizeof copier->obstacle.text,
                   "cannot copy event %" PRIu64 ".%u of %s: %s. %s", id.counter, id.actor, shown,
                   why, advice);
    utf8_clean(copier->obstacle.text);
}

// Returns whether the event is skipped. `remedy` is empty, or a sentence with a space after it.
static bool meet_misfit(struct copier *copier, struct weir_id id, struct weir_bytes name,
                        const char *why, const char *remedy)
{
    if (!copier->config.skips_misfits) {
        char advice[LINK_STUCK_SIZE / 2];
        message_format(
            advice, sizeof advice,
            "%sTo go on without the event, remove it at the source, or use --on-misfit skip",
            remedy);
        wait_at_event(copier, id, name, why, advice);
        return false;
    }
    char shown[NAME_SHOWN_SIZE];
    message_format(shown, sizeof shown, "%.*s", (int)name.length, (const char *)name.data);
    char text[COPIER_TEXT_SIZE];
    message_format(text, sizeof text, "skipped event %" PRIu64 ".%u of %s: %s", id.counter,
                   id.actor, shown, why);
    copier_say(copier, COPIER_WARNING, "%s", text);
    if (weir_id_compare(id, copier->last_skipped) != 0) {
        skip_series_add(&copier->skipping, text, INSTANT_NEVER);
    }
    copier->last_skipped = id;
    copier->next.stuck[0] = '\0';
    return true;
}

int copier_on_event(struct copier *copier, const struct weir_event *event,
                    const struct weir_event *original, uint64_t utc_ms)
{
    assert(copier_has_room(copier));
    copier_stall_note_passed(copier, event->id.counter);
    copier->carry.is_kept = false; // until the cursor after this event is known
    copier->carry.has_advanced = !copier->config.is_target_remote;
    struct link_copy copy;
    struct reason reason;
    int outcome = copier_echo_make_copy(copier, event, original, utc_ms, &copy, &reason);
    if (outcome < 0 || outcome == LINK_COPY_LEFT_OUT) {
        return outcome < 0 ? outcome : 0;
    }
    copier->next.report.is_unmatched = false;
    if (outcome == LINK_COPY_MISFIT) {
        copier->skipped += meet_misfit(copier, event->id, event->name, reason.text, "");
        return 0;
    }
    copy.skipped = copier->skipped;
    copier->skipped = 0;
    return link_batch_take(&copier->batch, &copy);
}

int copier_on_gone(struct copier *copier, const struct weir_gone *gone)
{
    assert(copier_has_room(copier));
    if (!gone->has_others &&
        (link_folder_has(gone->names.data, gone->names.length) ||
         link_coverage_includes(&copier->next.earlier, gone->names, gone->up_to))) {
        return 0;
    }
    copier->carry.is_kept = false;
    struct buffer notice = {0};
    if (gone_append_text(&notice, gone) != 0 || buffer_append(&notice, bytes_of("", 1)) != 0) {
        buffer_deinit(&notice);
        return ERR_MEMORY;
    }
    const char *text = (const char *)notice.data;
    copier->missed++;
    if (copier->config.fails_on_gone) {
        copier->obstacle.status = STATUS_GONE;
        message_format(copier->obstacle.text, sizeof copier->obstacle.text,
                       "%s at the source, perhaps before they were copied. To go on without them, "
                       "use --on-gone continue",
                       text);
    } else if (is_news(&copier->remarked, text)) {
        copier_say(copier, COPIER_WARNING,
                   "%s at the source, perhaps before they were copied; going on. A policy with "
                   "--done-by " LINK_BOOKMARK_PREFIX "%s removes only what is copied",
                   text, copier->config.rules.name);
    }
    buffer_deinit(&notice);
    return 0;
}

static void note_working(struct copier *copier)
{
    if (copier->has_failed) {
        copier_say(copier, COPIER_REMARK, "the link works again");
    }
    copier->has_failed = false;
    copier->said.count = 0;
    copier->setbacks = 0;
}

// The older events of new patterns are copied, and a position must say so. A restored source never
// reaches the former cursor if its backup was older.
static int end_catching_up(struct copier *copier, const char *cursor, struct instant now)
{
    if (!copier->stored.is_catching_up) {
        return 0;
    }
    copier->write_at = now;
    bool may_cut = copier->source.former_count > 0 && !copier->lag[0];
    return may_cut ? link_coverage_cut(&copier->next.earlier, cursor) : 0;
}

static int note_read(struct copier *copier, const char *cursor)
{
    if (copier->batch.count > 0) {
        return copier_set_text(&copier->batch_end, cursor);
    }
    // Events that are left out cause no transaction, or two directions would wake each other.
    copier->next.report.skipped += copier->skipped;
    copier->next.report.missed += copier->missed;
    copier->skipped = copier->missed = 0;
    return copier_set_text(&copier->next.cursor, cursor);
}

int copier_on_source_lost(struct copier *copier, const char *cursor)
{
    assert(copier->step == COPIER_COLLECT && !copier->obstacle.text[0]);
    copier->carry.is_kept |= copier->carry.has_advanced;
    return note_read(copier, cursor);
}

int copier_on_collected(struct copier *copier, const char *cursor, bool has_caught_up,
                        struct instant now)
{
    assert(copier->step == COPIER_COLLECT);
    if (copier->obstacle.text[0] && copier_awaits_safe_point(copier)) {
        if (copier_safety_want_dense(copier)) {
            copier_start_over(copier, now);
            return 0;
        }
        link_batch_drop_open(&copier->batch); // the obstacle's produce waits with it
    }
    if (has_caught_up && end_catching_up(copier, cursor, now) != 0) {
        return ERR_MEMORY;
    }
    if (instant_reached(copier->routes_expire_at, now)) {
        copier_echo_forget_routes(copier);
    }
    if (copier->obstacle.text[0]) {
        int err = copier_set_text(&copier->batch_end, NULL);
        return err != 0 ? err : choose_step(copier, now);
    }
    int err = note_read(copier, cursor);
    if (has_caught_up && copier->batch.count == 0) {
        copier->next.stuck[0] = '\0';
        note_working(copier);
    }
    return err != 0 ? err : choose_step(copier, now);
}

int copier_on_bookmark_moved(struct copier *copier, const char *failure, struct instant now)
{
    assert(copier->step == COPIER_MOVE_BOOKMARK);
    if (failure && copier->halt.is_recorded && !copier->config.is_reset) {
        copier_refuse(copier, now, "%s", failure);
        return 0;
    }
    if (!failure) {
        copier_halt_clear(copier);
        copier->owns_bookmark = true;
    }
    copier->bookmark_at = instant_add(now, copier_interval(copier, BOOKMARK_MS));
    if (failure && copier->config.is_reset) {
        copier_stop(copier, STATUS_FAILURE,
                    "the position is reset, but the bookmark has not moved: %s", failure);
        return 0;
    }
    if (failure && is_news(&copier->remarked, failure)) {
        copier_say(copier, COPIER_WARNING, "cannot move the bookmark, but copying goes on: %s",
                   failure);
    }
    int err = copier_set_text(&copier->bookmark, failure ? NULL : copier->stored.cursor);
    return err != 0 ? err : choose_step(copier, now);
}

// --- The target --------------------------------------------------------------------------------

void copier_on_target_lost(struct copier *copier, struct instant now)
{
    assert(copier->step == COPIER_COLLECT);
    copier_start_over(copier, instant_add(now, copier_interval(copier, RECONNECT_MS)));
}

static int on_stored(struct copier *copier, uint64_t version, struct instant now)
{
    if (copier->batch.chosen > 0) {
        copier->next.stuck[0] = '\0';
        copier->pace.failures = 0;
        copier->skipping.count = 0;
        note_working(copier);
    }
    link_pace_note_stored(&copier->pace, copier->batch.chosen_bytes,
                          (struct duration){now.ns - copier->sent_at.ns});
    copier_safety_note_stored(copier);
    if (pass_chosen(copier) != 0) {
        return ERR_MEMORY;
    }
    link_batch_drop_chosen(&copier->batch);
    copier->version = version;
    copier->has_waited = false;
    // A second position could conflict with the running link, and the reset would then start anew.
    copier->write_at =
        copier->config.is_reset ? INSTANT_NEVER : instant_add(now, copier->config.heartbeat);
    link_position_deinit(&copier->stored);
    copier->stored = copier->next;
    copier->stored.earlier = (struct link_coverage){0};
    copier->stored.history = (struct link_history){0};
    snprintf(copier->stored.stuck, sizeof copier->stored.stuck, "%s", stuck_text(copier, false));
    memcpy(copier->stored.partial, partial_text(copier), sizeof copier->stored.partial);
    copier->stored.cursor = copier->sent_cursor;
    copier->stored.patterns = strdup(copier->next.patterns);
    copier->sent_cursor = NULL;
    char *former_cursor = NULL;
    if (!copier->stored.patterns ||
        link_coverage_raise(&copier->next.earlier, copier->next.cursor, &former_cursor) != 0) {
        return ERR_MEMORY;
    }
    copier->stored.is_catching_up = former_cursor != NULL;
    free(former_cursor);
    return choose_step(copier, now);
}

static const char *remedy_for_refusal(int err)
{
    switch (err) {
    case WEIR_ERR_DENIED:
        return "Give the token that right with `weir access change' at the target. ";
    case WEIR_ERR_LIMIT:
        return "For large data, raise max_event_bytes at the target; for a long namespace, shorten "
               "the prefix. ";
    default:
        return "";
    }
}

// The only chosen copy was refused. `pattern` is as for copier_on_rights_checked.
static int on_misfit_found(struct copier *copier, int refusal, const char *why, const char *pattern,
                           struct instant now)
{
    const struct link_copy *misfit = &copier->batch.copies[copier->batch.first];
    struct weir_bytes name = weir_text(link_copy_original_name(misfit, &copier->config.rules));
    if (pattern) {
        char advice[LINK_STUCK_SIZE / 2];
        message_format(advice, sizeof advice,
                       "The right is missing for all of '%s', so --on-misfit skip does not apply. "
                       "Correct the prefix, the pattern or the token",
                       pattern);
        wait_at_event(copier, misfit->original, name, why, advice);
    }
    if (pattern || !meet_misfit(copier, misfit->original, name, why, remedy_for_refusal(refusal))) {
        link_batch_clear(&copier->batch);
        return choose_step(copier, now);
    }
    int err = pass_chosen(copier);
    copier->next.report.skipped++;
    link_batch_skip_misfit(&copier->batch);
    return err != 0 ? err : choose_step(copier, now);
}

static int on_copies_refused(struct copier *copier, const struct weir_produced *answer,
                             struct instant now)
{
    const char *why = error_text_without_numbers(answer->text);
    reason_set(&copier->denial, 0, "%s", why);
    if (!link_batch_blame_chosen(&copier->batch)) {
        return choose_step(copier, now);
    }
    if (answer->err == WEIR_ERR_DENIED && copier->config.skips_misfits) {
        copier->step = COPIER_CHECK_RIGHTS;
        return 0;
    }
    return on_misfit_found(copier, answer->err, why, NULL, now);
}

// If all suspects pass, the cause has ended meanwhile, or does not lie in a single copy.
static int on_trial_passed(struct copier *copier, struct instant now)
{
    link_batch_drop_chosen(&copier->batch);
    if (copier->batch.suspects > 0) {
        return choose_step(copier, now);
    }
    char text[COPIER_TEXT_SIZE];
    message_format(text, sizeof text, "cannot store at the target: %s", copier->denial.text);
    copier_fail(copier, STATUS_FAILURE, text, now);
    return 0;
}

int copier_on_rights_checked(struct copier *copier, const char *pattern, struct instant now)
{
    assert(copier->step == COPIER_CHECK_RIGHTS);
    return on_misfit_found(copier, WEIR_ERR_DENIED, copier->denial.text, pattern, now);
}

// Until the first difference, each part expects the version that keeps its numbers. So the
// difference is stored in the same transaction as the copy, and no crash can hide it.
static void note_renumbering(struct copier *copier, const struct weir_part *part, uint64_t number)
{
    if (part->expect != WEIR_EXPECT_VERSION) {
        return;
    }
    struct link_renumbering *renumbering = &copier->next.report.renumbering;
    *renumbering = (struct link_renumbering){.from = part->version + 1, .to = number};
    snprintf(renumbering->name, sizeof renumbering->name, "%s", part->drafts[0].name);
    char text[LINK_STUCK_SIZE];
    link_renumbering_describe(renumbering, text);
    copier_say_once(copier, COPIER_WARNING,
                    "%s. The source has removed events there, the link has left some out, or the "
                    "target has other events there. Snapshots and versions from the source do not "
                    "fit the copies; " ATTRIBUTE_ORIGINAL_NUMBER " has the source's numbers",
                    text);
}

static int on_plain_only(struct copier *copier, uint32_t part, struct instant now)
{
    const struct weir_part *parts = (const void *)copier->parts.data;
    const char *name = parts[part].drafts[0].name;
    if (is_news(&copier->remarked, name)) {
        copier_say(copier, COPIER_WARNING,
                   "%s has only plain events at the target, so its copies get no numbers", name);
    }
    note_renumbering(copier, &parts[part], 0);
    link_batch_make_plain(&copier->batch, name);
    return choose_step(copier, now);
}

static void on_failed(struct copier *copier, const struct weir_produced *answer, struct instant now)
{
    char text[COPIER_TEXT_SIZE];
    if (answer->err == WEIR_ERR_DENIED && answer->has_failed_part && !answer->is_plain_only) {
        message_format(text, sizeof text,
                       "cannot write the position to %s at the target: " LINK_RIGHT_ADVICE,
                       copier->name, copier->config.rules.name);
    } else {
        message_format(text, sizeof text, "cannot store at the target: %s", answer->text);
    }
    copier_fail(copier, cli_status(answer->err), text, now);
}

static bool is_cut(int err)
{
    return err == WEIR_ERR_UNKNOWN || err == WEIR_ERR_TIMEOUT || err == WEIR_ERR_CLOSED ||
           err == WEIR_ERR_IO;
}

// A large request may outlast its time limit or its connection. Other refusals say nothing about
// the size, and neither does a limit that one copy exceeds.
static bool may_be_too_large(int err, bool blames_copies)
{
    return is_cut(err) || (err == WEIR_ERR_LIMIT && !blames_copies);
}

int copier_on_answer(struct copier *copier, const struct weir_produced *answer, bool is_local,
                     struct instant now)
{
    assert(copier->step == COPIER_SEND);
    if (!copier->key[0] || !is_cut(answer->err)) {
        // The node has used up the pieces. Copies from a remote source wait only for safe points.
        bool awaits_source = answer->err == 0 && !copier->config.is_target_remote;
        copier->carry.is_kept &= awaits_source;
        copier->carry.has_advanced &= awaits_source;
    }
    if (answer->err == 0 && !copier->batch.is_trial) {
        return on_stored(copier, copier->version + 1, now);
    }
    if (answer->err == WEIR_ERR_MEMORY) {
        return ERR_MEMORY;
    }
    const struct weir_part *parts = (const void *)copier->parts.data;
    bool blames_copies = is_local ? copier->batch.chosen > 0
                                  : answer->has_failed_part &&
                                        answer->failed_part >= position_parts_count(copier) &&
                                        answer->failed_part < copier->parts.length / sizeof *parts;
    if (copier->batch.chosen > 0 && may_be_too_large(answer->err, blames_copies)) {
        link_pace_note_failed(&copier->pace, copier->batch.chosen_bytes,
                              (struct duration){now.ns - copier->sent_at.ns});
    }
    if (answer->is_plain_only && blames_copies &&
        parts[answer->failed_part].expect != WEIR_EXPECT_NO_NUMBER) {
        return on_plain_only(copier, answer->failed_part, now);
    }
    if (answer->err == WEIR_ERR_CONFLICT && blames_copies &&
        parts[answer->failed_part].expect == WEIR_EXPECT_VERSION) {
        note_renumbering(copier, &parts[answer->failed_part], answer->version + 1);
        return choose_step(copier, now);
    }
    if (answer->err == WEIR_ERR_CONFLICT && answer->version != copier->version) {
        copier->conflicts++;
        copier_start_over(copier, now);
        return 0;
    }
    if (answer->err == WEIR_ERR_CONFLICT && copier->batch.is_trial) {
        return on_trial_passed(copier, now);
    }
    if (blames_copies && (answer->err == WEIR_ERR_INVALID || answer->err == WEIR_ERR_LIMIT ||
                          answer->err == WEIR_ERR_DENIED)) {
        return on_copies_refused(copier, answer, now);
    }
    on_failed(copier, answer, now);
    return 0;
}
