// The reporter has a thread, because a follower may wait for its store for hours. It connects anew
// for each report, and so always has the current token. The follower only changes `shared`, and the
// thread works on copies of that. A timer, which reporter_close starts, ends all waits for a node.

#include "client-cli/follow/reporter.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"

enum {
    INTERVAL_MS = 15000, // until a node names one
    INTERVAL_MS_MIN = 100,
    PACE_MS_MIN = 1000,
    GRACE_MS_MAX = 15000,
    LAST_REPORT_MS = 2000,
    STOP_MS = 200, // for a report that is under way
};

enum phase { PHASE_RUNNING, PHASE_STOPPED, PHASE_ENDED };

struct report {
    enum phase phase;
    bool is_attached;
    char cluster[WEIR_UUID_TEXT_SIZE];
    char socket_path[CONNECTION_ADDRESS_SIZE];
    char failure[LAST_ERROR_SIZE];
    struct instant stuck_at; // when the failure counts; INSTANT_NEVER: the follower works
    struct instant due;
    bool has_skips;
    uint64_t skipped;
    struct skip_series skipping;
};

struct reporter {
    struct reporter_config config;
    pthread_t thread;
    int timer_fd;

    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct report shared;
    uint64_t interval_ms; // that the cluster asks for

    size_t first_address; // modulo their number; only the thread uses it, and the next two
    bool knows_earlier_skips;
    uint64_t earlier_skips; // of earlier processes; see `adds_skips`
};

// The caller holds the mutex.
static struct instant next_due(const struct reporter *reporter, struct instant now)
{
    uint64_t ms = reporter->config.pace_ms > PACE_MS_MIN ? reporter->config.pace_ms : PACE_MS_MIN;
    uint64_t intervals = reporter->config.connection->is_remote ? REPORTER_REMOTE_INTERVALS : 1;
    uint64_t max_ms = intervals * reporter->interval_ms;
    ms = ms < max_ms ? ms : max_ms;
    return instant_add(now, duration_ms((int64_t)ms));
}

// The caller holds the mutex.
static void report_by(struct reporter *reporter, struct instant at)
{
    reporter->shared.due = instant_earlier(reporter->shared.due, at);
    pthread_cond_signal(&reporter->changed);
}

static struct timespec timespec_of(int64_t ns)
{
    return (struct timespec){.tv_sec = ns / 1000000000, .tv_nsec = ns % 1000000000};
}

// --- The node ----------------------------------------------------------------------------------

// Returns NULL after a failure, and says nothing, because the follower meets that failure too.
static struct weir *connect_node(const struct reporter *reporter, const struct report *report)
{
    const struct connection_options *connection = reporter->config.connection;
    struct connection_addresses addresses;
    const char *list[CONNECTION_ADDRESSES_MAX] = {report->socket_path};
    struct weir_options options = {
        .size = sizeof options,
        .addresses = list,
        .addresses_count = 1,
        .begins_with_first = true,
        .name = "weir " WEIR_VERSION,
        .cluster = report->cluster[0] ? report->cluster : NULL,
        .wake_fd = reporter->timer_fd,
        .reconnect = WEIR_RECONNECT_NEVER,
    };
    if (!report->socket_path[0]) {
        connection_options_addresses(connection, &addresses);
        options.addresses_count = addresses.count;
        connection_addresses_rotate(&addresses, reporter->first_address, list);
    }
    char token[CONNECTION_TOKEN_SIZE];
    struct reason ignored;
    struct weir *weir;
    if (!connection_options_may_reread(connection) ||
        connection_options_secure(connection, &options, token, &ignored) != 0 ||
        weir_open(&options, -1, &weir, NULL) != 0) {
        return NULL;
    }
    // The other members would miss a report to a node that is cut off. A failure shows in the
    // report.
    if (options.addresses_count > 1) {
        (void)!weir_wait_best_node(weir, report->phase == PHASE_RUNNING ? REPORTER_TIMEOUT_MS
                                                                        : LAST_REPORT_MS / 2);
    }
    return weir;
}

static uint32_t behind_ms(const struct reporter_config *config)
{
    if (!config->saves_at_pace) {
        return 0;
    }
    return config->pace_ms < UINT32_MAX / 2 ? (uint32_t)(2 * config->pace_ms) : UINT32_MAX;
}

// Returns 0, or an outcome of libweir.
static int request_once(struct reporter *reporter, struct weir *weir, const struct report *report)
{
    const struct weir_result *result;
    const struct weir_follower *row;
    uint64_t ticket = 0;
    struct weir_report sent = {.size = sizeof sent,
                               .reason = report->failure[0] ? report->failure : NULL,
                               .has_ended = report->phase == PHASE_ENDED,
                               .behind_ms = behind_ms(&reporter->config)};
    if (report->has_skips && reporter->knows_earlier_skips) {
        skip_series_fill(&report->skipping, reporter->earlier_skips + report->skipped, clock_now(),
                         &sent);
    }
    int outcome = weir_followers_report_with(weir, reporter->config.bookmark, &sent, NULL, &ticket);
    if (outcome == 0) {
        outcome = weir_wait_result(weir, ticket, REPORTER_TIMEOUT_MS, &result);
    }
    if (outcome != 0) {
        return outcome;
    }
    if (result->err != 0 || weir_result_follower(result, &row) != 0) {
        return result->err;
    }
    if (!reporter->knows_earlier_skips) {
        reporter->knows_earlier_skips = true;
        reporter->earlier_skips = row->skipped;
    }
    if (row->report_every_ms >= INTERVAL_MS_MIN) {
        pthread_mutex_lock(&reporter->mutex);
        reporter->interval_ms = row->report_every_ms;
        report_by(reporter, next_due(reporter, clock_now()));
        pthread_mutex_unlock(&reporter->mutex);
    }
    return 0;
}

// Reports carry the whole count, so that repeating one does no harm. The first answer tells the
// count to begin with.
static int request_report(struct reporter *reporter, struct weir *weir, const struct report *report)
{
    bool lacks_skips = report->skipped > 0 && !reporter->knows_earlier_skips;
    int outcome = request_once(reporter, weir, report);
    return outcome == 0 && lacks_skips ? request_once(reporter, weir, report) : outcome;
}

static void send_report(struct reporter *reporter, const struct report *report)
{
    const struct reporter_config *config = &reporter->config;
    if (config->unit) {
        unit_status_set(config->unit, config->unit_part, report->failure);
    }
    struct weir *weir =
        config->bookmark && report->is_attached ? connect_node(reporter, report) : NULL;
    if (!weir) {
        return;
    }
    int outcome = request_report(reporter, weir, report);
    if (outcome != 0 && outcome != WEIR_ERR_NOT_FOUND) {
        reporter->first_address++; // another node may do better
    }
    bool is_answered = outcome == 0 || outcome == WEIR_ERR_NOT_FOUND;
    if (is_answered && config->update_bookmark && report->phase == PHASE_RUNNING &&
        config->update_bookmark(config->context, weir, outcome == WEIR_ERR_NOT_FOUND)) {
        (void)request_report(reporter, weir, report);
    }
    weir_free(weir);
}

// --- The thread --------------------------------------------------------------------------------

// Waits until a report is due. Returns false if the reporter was closed instead.
static bool await_report(struct reporter *reporter, struct report *report_out)
{
    struct report *shared = &reporter->shared;
    pthread_mutex_lock(&reporter->mutex);
    while (shared->phase == PHASE_RUNNING && !instant_reached(shared->due, clock_now())) {
        const struct timespec until = timespec_of(shared->due.ns);
        (void)pthread_cond_clockwait(&reporter->changed, &reporter->mutex, CLOCK_MONOTONIC, &until);
    }
    struct instant now = clock_now();
    bool is_due = instant_reached(shared->due, now);
    *report_out = *shared;
    shared->due = next_due(reporter, now);
    if (!instant_reached(shared->stuck_at, now)) {
        shared->due = instant_earlier(shared->due, shared->stuck_at);
        report_out->failure[0] = '\0';
    }
    pthread_mutex_unlock(&reporter->mutex);
    return is_due;
}

static void *run_thread(void *context)
{
    struct reporter *reporter = context;
    struct report report = {.phase = PHASE_RUNNING};
    while (report.phase == PHASE_RUNNING && await_report(reporter, &report)) {
        send_report(reporter, &report);
    }
    return NULL;
}

// Signals must interrupt the follower's own thread. Returns 0 or an errno.
static int start_thread(struct reporter *reporter)
{
    reporter->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (reporter->timer_fd < 0) {
        return errno;
    }
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&reporter->thread, NULL, run_thread, reporter);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0) {
        close(reporter->timer_fd);
    }
    return error;
}

// --- The follower's side -----------------------------------------------------------------------

struct reporter *reporter_open(const struct reporter_config *config)
{
    assert(config->connection && (config->bookmark || config->unit));
    struct reporter *reporter = malloc(sizeof *reporter);
    int error = ENOMEM;
    if (reporter) {
        *reporter = (struct reporter){
            .config = *config,
            .mutex = PTHREAD_MUTEX_INITIALIZER,
            .changed = PTHREAD_COND_INITIALIZER,
            .shared.stuck_at = INSTANT_NEVER,
            .interval_ms = INTERVAL_MS,
            .knows_earlier_skips = !config->adds_skips,
        };
        // Not at once: a follower that fails at each start must not look well in between.
        reporter->shared.due = next_due(reporter, clock_now());
        error = start_thread(reporter);
    }
    if (error != 0) {
        cli_say("going on without reports to `weir followers': %s", strerror(error));
        free(reporter);
        return NULL;
    }
    return reporter;
}

void reporter_close(struct reporter *reporter, enum reporter_ending ending)
{
    if (!reporter) {
        return;
    }
    bool has_ended = ending != REPORTER_STOPPED;
    if (has_ended) {
        const struct last_error error = last_error_take();
        const char *failure = error.text[0] ? error.text : "it has failed; see its log";
        reporter_set_failure(reporter, ending == REPORTER_FAILED ? failure : "");
    }
    pthread_mutex_lock(&reporter->mutex);
    reporter->shared.phase = has_ended ? PHASE_ENDED : PHASE_STOPPED;
    if (has_ended) {
        reporter->shared.due = reporter->shared.stuck_at = clock_now();
    }
    pthread_cond_signal(&reporter->changed);
    pthread_mutex_unlock(&reporter->mutex);

    struct duration limit = duration_ms(has_ended ? LAST_REPORT_MS : STOP_MS);
    const struct itimerspec timer = {.it_value = timespec_of(limit.ns)};
    (void)timerfd_settime(reporter->timer_fd, 0, &timer, NULL);
    pthread_join(reporter->thread, NULL);
    close(reporter->timer_fd);
    pthread_cond_destroy(&reporter->changed);
    pthread_mutex_destroy(&reporter->mutex);
    free(reporter);
}

void reporter_attach(struct reporter *reporter, const char *cluster, const char *socket_path)
{
    if (!reporter) {
        return;
    }
    struct report *report = &reporter->shared;
    pthread_mutex_lock(&reporter->mutex);
    report->is_attached = true;
    snprintf(report->cluster, sizeof report->cluster, "%s", cluster);
    snprintf(report->socket_path, sizeof report->socket_path, "%s", socket_path);
    pthread_mutex_unlock(&reporter->mutex);
}

void reporter_detach(struct reporter *reporter)
{
    if (!reporter) {
        return;
    }
    pthread_mutex_lock(&reporter->mutex);
    reporter->shared.is_attached = false;
    pthread_mutex_unlock(&reporter->mutex);
}

// Only the start and the end of being stuck are urgent. A new text waits for the next report.
void reporter_set_failure(struct reporter *reporter, const char *text)
{
    if (!reporter) {
        return;
    }
    struct report *shared = &reporter->shared;
    struct instant now = clock_now();
    pthread_mutex_lock(&reporter->mutex);
    if (!text[0]) {
        if (instant_reached(shared->stuck_at, now)) {
            report_by(reporter, now);
        }
        shared->stuck_at = INSTANT_NEVER;
    } else if (!shared->failure[0]) {
        shared->stuck_at =
            instant_earlier(next_due(reporter, now), instant_add(now, duration_ms(GRACE_MS_MAX)));
        report_by(reporter, shared->stuck_at);
    }
    message_format(shared->failure, sizeof shared->failure, "%s", text);
    utf8_clean(shared->failure);
    pthread_mutex_unlock(&reporter->mutex);
}

void reporter_set_skips(struct reporter *reporter, uint64_t total, const struct skip_series *series)
{
    if (!reporter) {
        return;
    }
    pthread_mutex_lock(&reporter->mutex);
    reporter->shared.has_skips = true;
    reporter->shared.skipped = total;
    reporter->shared.skipping = *series;
    pthread_mutex_unlock(&reporter->mutex);
}

void reporter_report_now(struct reporter *reporter)
{
    if (!reporter) {
        return;
    }
    pthread_mutex_lock(&reporter->mutex);
    report_by(reporter, clock_now());
    pthread_mutex_unlock(&reporter->mutex);
}
