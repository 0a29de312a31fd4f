// The source is not read while a transaction is under way. Its credit lets the next events travel
// meanwhile, and bounds their memory.

#include "client-cli/link/direction.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/views.h"
#include "client-cli/follow/attempts.h"
#include "client-cli/follow/first_end.h"
#include "client-cli/link/direction_report.h"
#include "client-cli/link/direction_voice.h"
#include "client-cli/link/link_ages.h"
#include "client-cli/link/link_excuse.h"
#include "client-cli/link/link_review.h"
#include "client-cli/link/link_rights.h"
#include "client-cli/link/link_twin.h"

enum {
    SILENCE_MIN_MS = 20000,
    PINGS_PER_HEARTBEAT = 5,
    PING_DELAY_MS = 5000,
    TARGET_CHECK_MS = 2000,
    TARGET_SILENCE_MS = 60000, // a node says each second that a large request is arriving
    NOTICES_MAX = 16000,       // collecting ends at the first safe point after so many
};

struct direction {
    const struct direction_config *config;
    struct copier copier;
    struct link_end source;
    struct link_end target;
    struct first_end first_end;
    struct link_rights rights;
    struct direction_report report;
    struct link_excuse excuse;
    struct link_ages ages;
    char bookmark[sizeof LINK_BOOKMARK_PREFIX + LINK_NAME_BYTES_MAX];
};

// The steps below return 0, WEIR_WOKEN or ERR_MEMORY.

// Reports an outcome of the end that is not 0.
static int report_failure(struct direction *direction, const struct link_end *end, int outcome)
{
    if (outcome == WEIR_WOKEN || outcome == ERR_MEMORY) {
        return outcome;
    }
    copier_fail(&direction->copier, cli_status(outcome), end->failure, clock_now());
    return 0;
}

static int connect_ends(struct direction *direction)
{
    const struct copier_config *config = &direction->copier.config;
    int outcome = link_end_open(&direction->source);
    if (outcome == 0) {
        outcome = first_end_take(&direction->first_end, &direction->source, config->patterns,
                                 config->patterns_count);
    }
    if (outcome != 0) {
        first_end_miss(&direction->first_end);
        return report_failure(direction, &direction->source, outcome);
    }
    // Not after a failure of the source, which could skip an address. A node keeps its own pieces.
    const struct copier_carry *carry = &direction->copier.carry;
    direction->target.first += !carry->is_kept || carry->idle_tries > 1;
    outcome = link_end_open(&direction->target);
    if (outcome != 0) {
        return report_failure(direction, &direction->target, outcome);
    }
    copier_on_connected(&direction->copier, &direction->source.cluster, &direction->target.cluster,
                        clock_now());
    return 0;
}

// The process that runs the link may belong to a clone of the source, and not to the source itself.
static int check_rival(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    if (strcmp(copier->stored.source, copier->source.id) != 0) {
        return 0;
    }
    struct position_finding finding;
    int outcome = link_end_check_position(&direction->source, copier->stored.cursor, &finding);
    if (outcome != 0) {
        return report_failure(direction, &direction->source, outcome);
    }
    if (finding.verdict == POSITION_AHEAD) {
        (void)copier_accepts_finding(copier, &finding, clock_now());
    }
    return 0;
}

static int read_position(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    if (!clock_sleep_until(copier->until, direction->config->wake_fd)) {
        return WEIR_WOKEN;
    }
    uint64_t version = 0;
    const struct weir_event *newest = NULL;
    int outcome = link_end_read_newest(&direction->target, copier->name, &version, &newest);
    if (outcome == WEIR_ERR_DENIED &&
        connection_options_has_credential(direction->target.options) &&
        weir_last_detail(direction->target.weir) != WEIR_DETAIL_UNKNOWN_TOKEN) {
        char text[LINK_STUCK_SIZE];
        snprintf(text, sizeof text, "cannot read the position in %s: " LINK_RIGHT_ADVICE,
                 copier->name, copier->config.rules.name);
        link_end_fail(&direction->target, outcome, text);
    }
    if (outcome != 0) {
        return report_failure(direction, &direction->target, outcome);
    }
    const struct copier_time time = {.now = clock_now(), .utc_ms = moment_now_ms()};
    int err = copier_on_position(copier, version, newest, time);
    bool stands_by = copier->step == COPIER_READ_POSITION;
    return err == 0 && stands_by ? check_rival(direction) : err;
}

// A token that may not use subscriptions can still copy.
static int read_bookmark(struct direction *direction)
{
    const struct weir_subscription_row *row;
    struct link_end *source = &direction->source;
    struct reason reason = {0};
    int outcome = bookmark_read(direction->bookmark, source->weir, &row, &reason);
    if (outcome != 0 && outcome != WEIR_ERR_DENIED) {
        return report_failure(direction, source, link_end_take(source, outcome, &reason));
    }
    if (!row) {
        return copier_on_bookmark(&direction->copier, NULL, clock_now());
    }
    const struct weir_definition *definition = row->definition;
    char *patterns =
        definition->patterns_count > 0
            ? link_position_join_patterns(definition->patterns, definition->patterns_count)
            : strdup("");
    const struct copier_bookmark bookmark = {row->cursor, patterns,
                                             bookmark_link_owner(definition)};
    int err =
        patterns ? copier_on_bookmark(&direction->copier, &bookmark, clock_now()) : ERR_MEMORY;
    free(patterns);
    return err;
}

// The copier may refuse the bookmark, and change the step.
static int write_bookmark(struct direction *direction, const char *cursor)
{
    struct copier *copier = &direction->copier;
    const struct bookmark bookmark = {
        .name = direction->bookmark,
        .owner = copier_bookmark_owner(copier),
        .patterns = copier->config.patterns,
        .patterns_count = copier->config.patterns_count,
    };
    struct reason reason = {0};
    struct weir *weir = direction->source.weir;
    const struct weir_subscription_row *row;
    int outcome = bookmark_read(bookmark.name, weir, &row, &reason);
    struct copier_bookmark found = {0};
    if (row) {
        found =
            (struct copier_bookmark){row->cursor, .owner = bookmark_link_owner(row->definition)};
    }
    if (outcome == 0 && copier_accepts_bookmark(copier, row ? &found : NULL, clock_now())) {
        outcome = bookmark_replace(&bookmark, weir, row, cursor, &reason);
    }
    return link_end_take(&direction->source, outcome, &reason);
}

// Checks the position up to which events count as copied.
static int check_position(struct direction *direction, const char *cursor,
                          struct position_finding *finding_out)
{
    char *raised;
    if (link_coverage_raise(&direction->copier.next.earlier, cursor, &raised) != 0) {
        return ERR_MEMORY;
    }
    int outcome =
        link_end_check_position(&direction->source, raised ? raised : cursor, finding_out);
    free(raised);
    return outcome;
}

static int move_bookmark(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    struct position_finding finding = {.verdict = POSITION_REACHED};
    int outcome = copier->lag[0] ? check_position(direction, copier->next.cursor, &finding) : 0;
    if (outcome == 0 && !copier_accepts_finding(copier, &finding, clock_now())) {
        return 0;
    }
    if (outcome == 0 && copier->lag[0]) {
        return copier_on_bookmark_moved(copier, finding.cause.text, clock_now());
    }
    if (outcome == 0) {
        outcome = write_bookmark(direction, copier->stored.cursor);
        if (outcome == WEIR_ERR_DENIED) { // a rival may have created it between the two requests
            outcome = write_bookmark(direction, copier->stored.cursor);
        }
    }
    if (outcome == WEIR_WOKEN || outcome == ERR_MEMORY || copier->step != COPIER_MOVE_BOOKMARK) {
        return outcome;
    }
    const char *failure = outcome != 0 ? direction->source.failure : NULL;
    return copier_on_bookmark_moved(copier, failure, clock_now());
}

static int halt_bookmark(struct direction *direction)
{
    int outcome = write_bookmark(direction, "@");
    if (outcome == WEIR_WOKEN || outcome == ERR_MEMORY) {
        return outcome;
    }
    const char *failure = outcome != 0 ? direction->source.failure : NULL;
    copier_on_bookmark_halted(&direction->copier, failure, clock_now());
    return 0;
}

static int subscribe_source(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    struct link_end *source = &direction->source;
    struct position_finding finding;
    first_end_deinit(&direction->first_end); // the copier has its cursor
    const char *start = copier_read_cursor(copier);
    int outcome = check_position(direction, start, &finding);
    if (outcome != 0) {
        return report_failure(direction, source, outcome);
    }
    if (!copier_accepts_finding(copier, &finding, clock_now())) {
        return 0;
    }
    const struct weir_subscribe_options options = {
        .patterns = copier->config.patterns,
        .patterns_count = copier->config.patterns_count,
        .order = direction->config->subscribe.order,
        .start = WEIR_START_CURSOR,
        .start_cursor = start,
        .after = copier_awaits_safe_point(copier) ? start : NULL,
        .safe_point_events = copier_safe_point_events(copier),
    };
    const char *cursor = NULL;
    outcome = link_ages_correct(&direction->ages, source, &copier->batch);
    if (outcome == 0) {
        outcome = link_end_subscribe(source, options);
    }
    if (outcome == 0) {
        outcome = link_end_read_cursor(source, &cursor);
    }
    return outcome != 0 ? report_failure(direction, source, outcome)
                        : copier_on_subscribed(copier, cursor, clock_now());
}

// A first position or a reset ties the link to the two clusters that happen to be connected.
static int review_start(struct direction *direction)
{
    struct link_end *ends[] = {&direction->source, &direction->target};
    for (size_t i = 0; i < 2; i++) {
        int outcome = link_end_check_addresses(ends[i]);
        if (outcome != 0) {
            return report_failure(direction, ends[i], outcome);
        }
    }
    const struct link_end *failed;
    struct weir_subscribe_options start = direction->config->subscribe;
    first_end_apply(&direction->first_end, &direction->source, &start);
    int outcome = link_review(ends[0], ends[1], &direction->copier, start, &failed);
    return outcome != 0 ? report_failure(direction, failed, outcome) : 0;
}

static int send_probe(struct link_end *source)
{
    const struct weir_request_options options = {.size = sizeof options, .never_moves = true};
    int err = weir_barrier(source->weir, &options, NULL);
    return err == 0 ? 0 : link_end_fail(source, err, weir_reason_text(source->weir));
}

// Other errors say nothing about the node's peers: its format may be too low for barriers.
static void take_result(struct direction *direction, const struct weir_result *result)
{
    bool is_refused = result->err == WEIR_ERR_BUSY || result->err == WEIR_ERR_FULL;
    direction_report_take(&direction->report, result);
    if (result->kind == WEIR_RESULT_BARRIER) {
        copier_on_probe(&direction->copier, is_refused ? result->text : NULL, clock_now());
    }
}

static int take_mark(struct direction *direction, const struct weir_mark *mark)
{
    if (mark->kind == WEIR_MARK_SAFE) {
        copier_on_safe_point(&direction->copier);
    } else if (mark->kind == WEIR_MARK_WAITING) {
        copier_on_waiting(&direction->copier, mark->at, clock_now());
    } else if (mark->kind == WEIR_MARK_CAUGHT_UP) {
        copier_on_caught_up(&direction->copier, clock_now());
    }
    return mark->kind == WEIR_MARK_GONE ? copier_on_gone(&direction->copier, mark->gone) : 0;
}

// Returns the outcomes of the target's end, or ERR_MEMORY.
static int take_event(struct direction *direction, const struct weir_event *event, uint64_t utc_ms)
{
    struct copier *copier = &direction->copier;
    struct link_lineage copy;
    struct weir_id id;
    if (copier_needs_twin_check(copier, event, &copy)) {
        int outcome = link_twin_find(&direction->target, &copier->config.rules, LINK_TWIN_NEAR_MS,
                                     &copy, &id);
        if (outcome == 0) {
            copier_on_twin_checked(copier, event, &copy, !id_is_none(id), clock_now());
        }
        if (outcome != 0 || !id_is_none(id)) {
            return outcome;
        }
    }
    const struct weir_event *original = NULL;
    int outcome = copier_needs_original(copier, event, &id)
                      ? link_end_get(&direction->target, id, &original)
                      : 0;
    return outcome != 0 ? outcome : copier_on_event(copier, event, original, utc_ms);
}

static int lose_source(struct direction *direction, int outcome)
{
    struct link_end *source = &direction->source;
    const char *cursor;
    if (!direction->copier.obstacle.text[0] &&
        weir_resume_cursor(source->weir, source->subscription, &cursor) == 0 &&
        copier_on_source_lost(&direction->copier, cursor) != 0) {
        return ERR_MEMORY;
    }
    return report_failure(direction, source, outcome);
}

// Waits for the first notice, and then takes only those that have arrived, up to a safe point.
static int collect_notices(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    if (link_end_is_lost(&direction->target)) {
        copier_on_target_lost(copier, clock_now());
        return 0;
    }
    direction->excuse.version = copier->version;
    direction_report_send(&direction->report, direction->source.weir);
    struct instant check_at = instant_earlier(
        instant_add(clock_now(), duration_ms(TARGET_CHECK_MS)), direction->report.due);
    struct instant first_until = instant_earlier(copier->until, check_at);
    bool has_caught_up = false;
    uint64_t utc_ms = 0;
    int outcome = copier_begin_probe(copier, clock_now()) ? send_probe(&direction->source) : 0;
    for (size_t taken = 0; outcome == 0 && copier_has_room(copier); taken++) {
        bool must_wait = taken == 0 || copier_awaits_safe_point(copier);
        if (!must_wait && taken >= NOTICES_MAX) {
            break;
        }
        const struct weir_notice *notice;
        struct instant until = must_wait ? first_until : (struct instant){0};
        outcome = link_end_next_notice(&direction->source, until, &notice);
        if (outcome != 0) {
            break;
        }
        utc_ms = taken == 0 ? moment_now_ms() : utc_ms;
        int err = 0;
        if (notice->kind == WEIR_NOTICE_EVENT) {
            err = take_event(direction, notice->event, utc_ms);
        } else if (notice->kind == WEIR_NOTICE_MARK) {
            has_caught_up |= notice->mark->kind == WEIR_MARK_CAUGHT_UP;
            err = take_mark(direction, notice->mark);
        } else if (notice->kind == WEIR_NOTICE_RESULT) {
            take_result(direction, notice->result);
        }
        if (err != 0) {
            return report_failure(direction, &direction->target, err);
        }
    }
    const char *cursor = NULL;
    if (outcome == 0 || outcome == WEIR_LATE) {
        outcome = link_ages_correct(&direction->ages, &direction->source, &copier->batch);
    }
    if (outcome == 0) {
        outcome = link_end_read_cursor(&direction->source, &cursor);
    }
    return outcome != 0 ? lose_source(direction, outcome)
                        : copier_on_collected(copier, cursor, has_caught_up, clock_now());
}

static int send_parts(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    struct weir *weir = direction->target.weir;
    const struct weir_produce_options options = {.size = sizeof options,
                                                 .timeout_ms = copier->timeout_ms,
                                                 .key = copier->key[0] ? copier->key : NULL,
                                                 .is_resumable = copier->key[0] != '\0'};
    uint64_t resumed_bytes = weir_resumed_bytes(weir);
    const struct weir_part *parts = (const void *)copier->parts.data;
    struct weir_produced answer = {0};
    uint64_t ticket = 0;
    int err = weir_transact(weir, parts, copier->parts.length / sizeof *parts, &options, &ticket);
    int outcome = err != 0 ? err : weir_wait_produced(weir, ticket, -1, &answer);
    if (outcome == WEIR_WOKEN) {
        return outcome;
    }
    if (outcome != 0) {
        answer = (struct weir_produced){.err = outcome < 0 ? outcome : WEIR_ERR_UNKNOWN,
                                        .text = weir_reason_text(weir)};
    }
    if (weir_resumed_bytes(weir) > resumed_bytes) {
        copier_on_pieces_kept(copier);
    }
    return copier_on_answer(copier, &answer, err != 0, clock_now());
}

static int check_rights(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    const struct link_copy *copy = &copier->batch.copies[copier->batch.first];
    const char *pattern;
    int outcome = link_rights_find_denied(&direction->rights, copy, &pattern);
    return outcome != 0 ? report_failure(direction, direction->rights.failed, outcome)
                        : copier_on_rights_checked(copier, pattern, clock_now());
}

static int do_step(struct direction *direction)
{
    if (direction->source.weir) {
        weir_set_dots(direction->source.weir, dots_to(direction->copier.next.dots));
    }
    switch (direction->copier.step) {
    case COPIER_CONNECT:
        return connect_ends(direction);
    case COPIER_READ_POSITION:
        return read_position(direction);
    case COPIER_READ_BOOKMARK:
        return read_bookmark(direction);
    case COPIER_REVIEW:
        return review_start(direction);
    case COPIER_SUBSCRIBE:
        return subscribe_source(direction);
    case COPIER_COLLECT:
        return collect_notices(direction);
    case COPIER_SEND:
        return send_parts(direction);
    case COPIER_CHECK_RIGHTS:
        return check_rights(direction);
    case COPIER_MOVE_BOOKMARK:
        return move_bookmark(direction);
    case COPIER_HALT_BOOKMARK:
        return halt_bookmark(direction);
    case COPIER_STOP:
        break;
    }
    return 0;
}

// The copier also meets errors of its own in the cursors that a cluster has sent.
static int take_outcome(struct copier *copier, int outcome)
{
    if (outcome >= 0 || outcome == ERR_MEMORY) {
        return outcome;
    }
    char text[LINK_STUCK_SIZE];
    snprintf(text, sizeof text, "cannot use a cursor of the source: %s", err_text(outcome));
    copier_fail(copier, STATUS_FAILURE, text, clock_now());
    return 0;
}

// An attempt lasts until the copier wants new connections. The copier also chooses the pause, and
// each of its steps is reported. Returns 0, WEIR_WOKEN or ERR_MEMORY.
static int run_attempts(struct direction *direction)
{
    struct copier *copier = &direction->copier;
    struct attempts attempts = {.wake_fd = direction->config->wake_fd,
                                .node = &direction->source.first};
    int outcome = 0;
    while (outcome == 0 && copier->step != COPIER_STOP && attempts_next(&attempts)) {
        do {
            enum copier_step step = copier->step;
            outcome = take_outcome(copier, do_step(direction));
            direction_report_step(&direction->report, copier, step);
        } while (outcome == 0 && copier->step != COPIER_CONNECT && copier->step != COPIER_STOP);
        link_end_close(&direction->source);
        link_end_close(&direction->target);
        link_excuse_offer(&direction->excuse, copier, &direction->target);
        attempts_fail(&attempts, NULL);
        attempts.next_at = copier->until;
    }
    return outcome;
}

// libweir pings a silent source after half of this time. Over the line, that must be rare. The
// delay lets the answer to a probe arrive first, which makes the ping needless.
static uint32_t source_silence_ms(const struct direction_config *config)
{
    int64_t ms = 2 * (config->copier.heartbeat.ns / 1000000 / PINGS_PER_HEARTBEAT + PING_DELAY_MS);
    return config->source->is_remote && ms > SILENCE_MIN_MS ? (uint32_t)ms : SILENCE_MIN_MS;
}

int direction_run(const struct direction_config *config)
{
    uint64_t seed = 0;
    if (getrandom(&seed, sizeof seed, 0) != sizeof seed) {
        cli_say("the system gives no random numbers");
        return STATUS_FAILURE;
    }
    const struct link_end end = {.wake_fd = config->wake_fd, .first = seed % UINT32_MAX};
    struct direction direction = {.config = config, .source = end, .target = end};
    direction.source.options = config->source;
    direction.source.silence_ms = source_silence_ms(config);
    direction.target.options = config->target;
    direction.target.silence_ms = TARGET_SILENCE_MS;
    direction.rights = (struct link_rights){
        .source = &direction.source, .target = &direction.target, .copier = &direction.copier};
    snprintf(direction.bookmark, sizeof direction.bookmark, LINK_BOOKMARK_PREFIX "%s",
             config->copier.rules.name);
    struct copier_config copier = config->copier;
    copier.is_target_remote = config->target->is_remote;
    copier.starts_at_end = config->subscribe.start == WEIR_START_END;
    copier.seed = seed;
    copier.say = direction_voice_say;
    copier.confirm = direction_voice_confirm;
    copier.context = &direction.config;
    int outcome = copier_init(&direction.copier, &copier, clock_now());
    direction.copier.review.is_confirmed = config->is_reviewed;
    if (config->subscribe.start == WEIR_START_END && !copier.is_reset) {
        first_end_init(&direction.first_end);
    }
    direction_report_open(&direction.report, config, direction.bookmark);
    outcome = outcome != 0 ? outcome : run_attempts(&direction);
    if (outcome < 0) {
        direction_voice_say(copier.context, COPIER_WARNING,
                            "out of memory. Give the link more memory and start it again; it "
                            "continues from its position");
    }
    int status = outcome < 0 ? STATUS_NO_RESOURCES : direction.copier.status;
    direction_report_close(&direction.report, status);
    first_end_deinit(&direction.first_end);
    link_ages_deinit(&direction.ages);
    copier_deinit(&direction.copier);
    return status;
}
