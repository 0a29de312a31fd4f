// Results come in the order of the calls, so ids are printed in the order of the input. When the
// connection is lost, libweir repeats the events in flight, and they are stored once. If it cannot
// settle that, those of a stream are sent as new events, because a log had better have a line twice
// than not at all, and their lines are named. A single event is not: its reader can look.
//
// An import begins anew after a lost connection, which it cannot do with standard input. But a node
// refuses numbered events while it is sending a backlog, and libweir then connects again. So after
// many plain events, a numbered event goes alone: repeating it leaves no other event in doubt.

#include "client-cli/produce/producer.h"

#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/produce/produced_text.h"
#include "proto/base/limits.h"

// A node that stood still stores what it was sent before, and an import that had given it up would
// send that again. A node that has died is noticed anyway.
enum { IMPORT_SILENCE_MS = 3600000 };

enum { START_REPORT_MS = 5000 }; // between two reports of why the first events are refused

enum { ONE_COPY_REPORT_MS = 2000 };

enum { VERSION_WAIT_MS = 100 }; // for an answer that was asked for before the produce

enum { PLAIN_BYTES_MAX = 256 * 1024 }; // a backlog that is too short for a refusal

static int wait_for_start(struct producer *producer, struct weir_options *connection)
{
    const struct producer_options *options = producer->options;
    if (options->start_timeout_ms == 0) {
        return cli_open_with(producer->cli, connection, &producer->weir);
    }
    if (!options->is_quiet) {
        int status = cli_open_with(producer->cli, connection, &producer->weir);
        if (status != STATUS_CANNOT_CONNECT) {
            return status;
        }
        cli_say("trying again for up to %" PRIu64 " s (--connect-timeout)",
                (options->start_timeout_ms + 999) / 1000);
    }
    connection->reconnect = WEIR_RECONNECT_ALWAYS;
    int status = cli_open_within(producer->cli, connection, (int64_t)options->start_timeout_ms,
                                 &producer->weir);
    if (status == 0 && !options->is_quiet) {
        cli_say("connected to %s", weir_address(producer->weir));
    }
    return status;
}

// Who has closed standard output does not want the ids.
static bool prints_ids(const struct producer_options *options)
{
    return !options->is_quiet && !options->is_import &&
           (fcntl(STDOUT_FILENO, F_GETFL) & O_ACCMODE) != O_RDONLY;
}

// Returns the time that --connect-timeout now allows for waiting. UINT64_MAX means no limit.
static uint64_t patience_ms(const struct producer *producer)
{
    const struct producer_options *options = producer->options;
    return options->is_stream && producer->acknowledged == 0 ? options->start_timeout_ms
                                                             : options->lost_timeout_ms;
}

int producer_open(struct producer *producer, const struct cli *cli,
                  const struct producer_options *options)
{
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    bool is_patient = options->lost_timeout_ms > 0;
    // libweir repeats a single produce with conditions within its time limit, and says why it
    // failed.
    bool is_left_to_library = !options->is_stream && producer_has_conditions(options);
    bool moves = is_patient || is_left_to_library || addresses.count > 1;
    struct weir_options connection = {
        .addresses = addresses.list,
        .addresses_count = addresses.count,
        .begins_with_first = true,
        .reconnect = moves || options->awaits_repeats ? WEIR_RECONNECT_LATER : WEIR_RECONNECT_NEVER,
        .batch_events_max = options->batch_events_max,
        .pending_events_max = PRODUCER_EVENTS_MAX + PRODUCE_EVENTS_MAX,
        .repeats = options->is_stream && is_patient,
        .retries = is_patient,
        .silence_ms = options->is_import ? IMPORT_SILENCE_MS : 0,
    };
    *producer = (struct producer){
        .cli = cli,
        .options = options,
        .prints_ids = prints_ids(options),
        .reconnects = connection.reconnect != WEIR_RECONNECT_NEVER && !is_left_to_library,
        .only_repeats = !moves && options->awaits_repeats,
        .sequences = {.cli = cli, .name = options->producer},
        .lost_until = INSTANT_NEVER,
    };
    flight_init(&producer->flight, options->replicas_timeout_ms);
    output_init(&producer->output, cli->signal);
    bool would_disturb = producer->output.is_terminal && producer->prints_ids;
    progress_init(&producer->progress, would_disturb || options->is_quiet, clock_now());
    return wait_for_start(producer, &connection);
}

void producer_close(struct producer *producer)
{
    progress_clear(&producer->progress);
    weir_free(producer->weir);
    sequences_deinit(&producer->sequences);
    flight_deinit(&producer->flight);
    doubled_lines_say(&producer->doubled);
    doubled_lines_deinit(&producer->doubled);
    output_deinit(&producer->output);
}

// A conflict does not stop the requests that are under way after it, and a later request may find
// the version that it expects. So a stream with expectations has a producer: after a conflict, the
// later requests have a gap in their sequence.
static bool needs_sequence(const struct producer_options *options, uint64_t number)
{
    bool may_conflict =
        options->expect == WEIR_EXPECT_EXISTS || options->expect == WEIR_EXPECT_VERSION;
    return options->producer || number > 0 || (options->is_stream && may_conflict);
}

static bool is_paced(const struct producer *producer)
{
    return producer->options->replicas > 1;
}

bool producer_has_room(const struct producer *producer, uint64_t collected_bytes)
{
    return !producer->is_alone &&
           (!is_paced(producer) || flight_has_room(&producer->flight, collected_bytes));
}

static uint64_t bytes_of_drafts(const struct weir_draft *drafts, size_t count)
{
    uint64_t bytes = 0;
    for (const struct weir_draft *draft = drafts; draft < drafts + count; draft++) {
        bytes += strlen(draft->name) + draft->data.length;
        for (size_t i = 0; i < draft->attributes_count; i++) {
            bytes += draft->attributes[i].key.length + draft->attributes[i].value.length;
        }
    }
    return bytes;
}

static int send_drafts(struct producer *producer, const struct weir_draft *drafts, size_t count,
                       const struct weir_produce_options *how, struct reason *reason)
{
    bool goes_alone =
        how->expect != WEIR_EXPECT_NO_NUMBER && producer->plain_bytes > PLAIN_BYTES_MAX;
    if (goes_alone && weir_pending(producer->weir) > 0) {
        return reason_set(reason, ERR_BUSY, "earlier events have no result yet");
    }
    if ((is_paced(producer) && flight_reserve(&producer->flight) != 0) ||
        doubled_lines_reserve(&producer->doubled) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    int err = weir_produce(producer->weir, drafts, count, how, NULL);
    if (err != 0) {
        return reason_set(reason, err, "%s", weir_reason_text(producer->weir));
    }
    doubled_lines_add(&producer->doubled, producer->lines);
    producer->lines = (struct line_range){0};
    if (is_paced(producer)) {
        flight_add(&producer->flight, bytes_of_drafts(drafts, count), count, clock_now());
    }
    if (goes_alone) {
        producer->is_alone = true;
        producer->plain_bytes = 0;
    } else if (producer->options->is_import && how->expect == WEIR_EXPECT_NO_NUMBER) {
        producer->plain_bytes += bytes_of_drafts(drafts, count);
    }
    return 0;
}

int producer_add(struct producer *producer, const struct weir_draft *drafts, size_t count,
                 uint64_t number, struct reason *reason)
{
    const struct producer_options *options = producer->options;
    struct weir_produce_options how = {
        .size = sizeof how,
        .after = options->after,
        .after_timeout_ms = options->after_timeout_ms,
        .replicas = number > 0 ? 0 : options->replicas,
        .replicas_timeout_ms = options->replicas_timeout_ms,
        .expect = number > 0 ? WEIR_EXPECT_VERSION : options->expect,
        .version = number > 0 ? number - 1 : options->version,
        .key = options->key,
        .is_local = options->is_local,
        .due_ms = options->due_ms,
        .delay_ms = options->delay_ms,
        .timeout_ms = options->timeout_ms > 0 ? options->timeout_ms : WEIR_TIMEOUT_NEVER,
        .is_separate = options->is_stream && !options->is_import,
    };
    if (number > 0 && options->renumbers) {
        how.expect = WEIR_EXPECT_ANY;
        how.version = 0;
    }
    struct sequence *sequence = NULL;
    if (needs_sequence(options, number)) {
        struct weir_reason invalid;
        if (weir_name_check(drafts[0].name, &invalid) != 0) {
            return reason_set(reason, ERR_INVALID, "%s", invalid.text);
        }
        uint64_t wait_ms = options->timeout_ms > 0 ? options->timeout_ms : patience_ms(producer);
        int status = sequences_find(&producer->sequences, producer->weir, drafts[0].name, wait_ms,
                                    &sequence, reason);
        if (status != 0) {
            producer->status = producer->status ? producer->status : status;
            return ERR_IO;
        }
        how.context = sequence;
        how.producer = sequences_name(&producer->sequences);
        how.epoch = sequence->epoch;
        how.sequence = sequence->next;
        how.version += options->expect == WEIR_EXPECT_VERSION ? sequence->events : 0;
    }
    int err = send_drafts(producer, drafts, count, &how, reason);
    if (err != 0) {
        return err;
    }
    if (sequence) {
        sequence->next++;
        sequence->events += count;
    }
    return 0;
}

void producer_ask_version(struct producer *producer, const char *name)
{
    const struct weir_request_options options = {.size = sizeof options, .never_moves = true};
    (void)!weir_namespace_version(producer->weir, name, NULL, &options, &producer->version_ticket);
}

static void on_result(struct producer *producer, const struct weir_result *result)
{
    if (result->ticket == producer->version_ticket) {
        producer->version_ticket = 0;
        producer->version_found = result->version;
    }
}

uint64_t producer_take_version(struct producer *producer)
{
    const struct weir_result *result;
    if (producer->version_ticket != 0 &&
        weir_wait_result(producer->weir, producer->version_ticket, VERSION_WAIT_MS, &result) == 0) {
        on_result(producer, result);
    }
    return producer->version_found;
}

static void note_late(struct producer *producer, const struct weir_produced *produced)
{
    if (!produced->is_replicas_late) {
        return;
    }
    if (producer->late.count == 0 || produced->nodes_durable < producer->late.nodes) {
        producer->late.nodes = produced->nodes_durable;
    }
    producer->late.count += produced->count;
}

// A stream says it again for each outage, but not for each stumble of a member.
static void note_one_copy(struct producer *producer, const struct weir_produced *produced)
{
    if (!produced->has_one_copy) {
        producer->has_said_one_copy =
            producer->has_said_one_copy && !instant_reached(producer->one_copy_due, clock_now());
    } else if (!producer->has_said_one_copy && !producer->options->is_quiet) {
        producer->has_said_one_copy = true;
        producer->one_copy_due = clock_after_ms(ONE_COPY_REPORT_MS);
        progress_clear(&producer->progress);
        cli_say("stored on one node only so far: no other member is near, upgraded and keeping "
                "up; --replicas 2 waits for one");
    }
}

// A stream may never end, so the warning comes at once. `weir produce -d` has its own.
static void note_mixed(struct producer *producer, const struct weir_produced *produced)
{
    if (!produced->is_mixed || producer->is_mixed) {
        return;
    }
    producer->is_mixed = true;
    if (producer->options->is_stream && !producer->options->is_quiet) {
        progress_clear(&producer->progress);
        cli_say(TEXT_MIXED_STORED "; --expect any gives them the next numbers");
    }
}

// Late timers are something that goes wrong, so --quiet does not hide this.
static void note_warning(struct producer *producer, const struct weir_produced *produced)
{
    if (produced->warning && !producer->has_warned) {
        producer->has_warned = true;
        progress_clear(&producer->progress);
        cli_say("warning: %s", produced->warning);
    }
}

static int on_stored(struct producer *producer, const struct weir_produced *produced)
{
    producer->has_moved |=
        producer->acknowledged > 0 && producer->last.actor != produced->first.actor;
    producer->last = produced->first;
    producer->last.counter += produced->count - 1;
    producer->acknowledged += produced->count;
    producer->acknowledged_later += producer->said.text[0] != '\0' ? produced->count : 0;
    producer->is_stalled = false;
    if (produced->is_not_after_parent && !producer->has_remarked) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(produced->first, id);
        progress_clear(&producer->progress);
        cli_say("%s: not ordered after its parent, which did not arrive here in time", id);
        producer->has_remarked = true;
    }
    note_late(producer, produced);
    note_one_copy(producer, produced);
    note_mixed(producer, produced);
    note_warning(producer, produced);
    producer->version = produced->version;
    producer->due_ms = produced->due_ms;
    producer->is_repeat = produced->is_repeat;
    producer->first = produced->first;
    struct produced_style style = {.is_json = producer->options->format == FORMAT_JSON,
                                   .shows_nodes =
                                       producer->options->replicas > 0 || produced->has_one_copy,
                                   .is_timer = producer_sets_timers(producer->options)};
    return producer->prints_ids ? produced_text_append(&producer->output, produced, style) : 0;
}

// The exit status when nodes were reached in vain, and the remaining events are not stored.
static int status_of_not_accepted(const struct producer *producer)
{
    return producer_has_conditions(producer->options) ? STATUS_TIMED_OUT : STATUS_FAILURE;
}

// The events of one request are refused alike, one call after the other: it is said once.
static void on_refused(struct producer *producer, const struct weir_produced *produced)
{
    struct reason said = producer->said;
    bool is_consequence = produced->err == WEIR_ERR_CONFLICT ||
                          produced->err == WEIR_ERR_SEQUENCE_GAP ||
                          (produced->err == WEIR_ERR_UNKNOWN && said.text[0] != '\0');
    if (is_consequence && producer->status != 0) {
        return; // only the first failure is explained
    }
    reason_set(&producer->said, produced->err, "%s", produced->text);
    if (strcmp(said.text, producer->said.text) != 0) {
        progress_clear(&producer->progress);
        cli_say("%s", produced->text);
    }
    if (producer->status == 0) {
        producer->status = produced->err == WEIR_ERR_BUSY ? status_of_not_accepted(producer)
                                                          : cli_status(produced->err);
    }
}

static int say_unread(void)
{
    cli_say("the reader of standard output has gone; use --quiet to print no ids");
    return STATUS_FAILURE;
}

static int flush(struct producer *producer)
{
    doubled_lines_say(&producer->doubled);
    int outcome = output_flush(&producer->output);
    if (outcome == OUTPUT_INTERRUPTED) {
        return cli_status_of_signal(producer->cli);
    }
    if (outcome != 0) {
        return outcome == OUTPUT_CLOSED ? say_unread() : STATUS_FAILURE;
    }
    progress_update(&producer->progress, producer->acknowledged, clock_now());
    return 0;
}

// `unknown`: what was sent and has no answer, and will not get one.
static void say_unknown(uint64_t unknown)
{
    if (unknown > 0) {
        cli_say("no answer came for %" PRIu64 " %s may or may not be stored", unknown,
                unknown == 1 ? "event: it" : "events: they");
    }
}

// The client has ended.
static int on_error(struct producer *producer, int err)
{
    (void)!flush(producer);
    progress_clear(&producer->progress);
    int status = cli_failed(producer->weir, err);
    say_unknown(producer->unknown);
    uint64_t left = weir_pending(producer->weir);
    if (left > 0) {
        cli_say("%" PRIu64 " event%s not sent", left, left == 1 ? " was" : "s were");
    }
    return status;
}

static void on_failed(struct producer *producer, const struct weir_produced *produced)
{
    struct sequence *sequence = produced->context;
    if (sequence && sequence->has_conflict) {
        return; // this run never fills the gap, so no attempt of a later request can be stored
    }
    if (sequence && produced->err == WEIR_ERR_CONFLICT) {
        sequence->has_conflict = true;
    }
    bool is_unknown = produced->err == WEIR_ERR_UNKNOWN;
    producer->unknown += is_unknown ? produced->count : 0;
    if (!is_unknown || producer_has_conditions(producer->options) || producer->options->is_stream) {
        on_refused(producer, produced);
    }
}

static int on_produced(struct producer *producer, const struct weir_produced *produced)
{
    producer->is_alone = false;
    if (produced->may_be_doubled) {
        progress_clear(&producer->progress);
    }
    doubled_lines_answer(&producer->doubled, produced->may_be_doubled ? produced->count : 0);
    if (is_paced(producer)) {
        flight_settle(&producer->flight, produced->is_replicas_late, clock_now());
    }
    int err = producer->copies ? copies_stored(producer->copies, produced) : 0;
    if (produced->err == 0 || err != 0) {
        err = err != 0 ? err : on_stored(producer, produced);
        if (err != 0) {
            return cli_fail(err, NULL);
        }
    } else {
        on_failed(producer, produced);
    }
    return 0;
}

// Whether the first events are waiting for a node that accepts them, and none was sent twice.
static bool is_starting(const struct producer *producer)
{
    return producer->acknowledged == 0 && !producer->has_repeated &&
           weir_pending(producer->weir) > 0;
}

// A cluster that is forming refuses with a new reason at each step, so not all are reported.
static void report_loss(struct producer *producer, const char *text)
{
    if (is_starting(producer) && !instant_reached(producer->report_due, clock_now())) {
        reason_set(&producer->unreported, 0, "%s", text);
        producer->is_silent = true;
        return;
    }
    producer->report_due = instant_add(clock_now(), duration_ms(START_REPORT_MS));
    reason_set(&producer->lost_reason, 0, "%s", text);
    producer->losses = (struct losses){0};
    progress_clear(&producer->progress);
    cli_say("%s; %s again", text, is_starting(producer) ? "trying" : "connecting");
}

// Patience begins anew with every event that is acknowledged, not with every connection: a node may
// be there and accept nothing.
static void on_lost(struct producer *producer, const char *text)
{
    const struct producer_options *options = producer->options;
    producer->is_silent = producer->is_stalled && strcmp(text, producer->lost_reason.text) == 0;
    if (!producer->is_stalled) {
        uint64_t wait_ms = patience_ms(producer);
        bool is_limited = wait_ms > 0 && wait_ms != UINT64_MAX;
        producer->is_stalled = true;
        // Single events are only sent again if the node that was there did not accept them.
        producer->is_refused = !options->is_stream && producer->acknowledged == 0;
        producer->lost_until =
            is_limited ? instant_add(clock_now(), duration_ms((int64_t)wait_ms)) : INSTANT_NEVER;
    }
    if (options->awaits_repeats && producer->has_repeated) {
        producer->lost_until = INSTANT_NEVER; // libweir bounds the repeats
    }
    reason_clear(&producer->unreported);
    if (!producer->is_silent) {
        report_loss(producer, text);
    }
}

static void on_connection(struct producer *producer, const struct weir_notice *notice)
{
    bool is_lost = notice->kind == WEIR_NOTICE_DISCONNECTED;
    producer->has_repeated |= is_lost && !producer->is_alone && notice->connection->repeated > 0;
    if (!producer->reconnects) {
        return;
    }
    if (is_lost == producer->is_lost) {
        if (is_lost && losses_is_news(&producer->losses, notice->connection)) {
            cli_say("%s", notice->connection->text);
        }
        return;
    }
    producer->is_lost = is_lost;
    if (is_lost) {
        on_lost(producer, notice->connection->text);
        return;
    }
    producer->is_refused = true; // until an event is acknowledged
    producer->is_stalled = producer->is_stalled && weir_pending(producer->weir) > 0;
    if (producer->is_silent || is_starting(producer)) {
        return;
    }
    progress_clear(&producer->progress);
    cli_say("connected again, to %s", notice->connection->address);
}

// Ends with events that have no answer.
static int give_up(struct producer *producer, int status)
{
    uint64_t left = weir_pending(producer->weir);
    progress_clear(&producer->progress);
    if (producer->options->is_import) {
        return status; // the next one finds out
    }
    if (!producer->is_lost || producer->has_repeated) {
        say_unknown(left);
    } else if (left > 0) {
        cli_say("%" PRIu64 " event%s not stored", left, left == 1 ? " was" : "s were");
    }
    return status;
}

// What has no answer now will be looked for.
static int end_import(struct producer *producer, const char *text)
{
    producer->is_lost = true;
    progress_clear(&producer->progress);
    cli_say("%s", text);
    return STATUS_CANNOT_CONNECT;
}

// libweir has closed the connection to offer its token again, which it does only for a short time.
static bool is_for_token(const struct weir_connection *lost)
{
    return lost->err == WEIR_ERR_CLOSED && lost->detail == WEIR_DETAIL_UNKNOWN_TOKEN;
}

// The only node is lost, and no event is in doubt.
static int end_unrepeated(struct producer *producer, const struct weir_connection *lost)
{
    uint64_t left = weir_pending(producer->weir);
    if (left == 0) {
        return 0;
    }
    cli_say("%s", lost->text);
    cli_say("%" PRIu64 " event%s not sent", left, left == 1 ? " was" : "s were");
    return cli_status(lost->err);
}

// Everything that has come. 0 or the exit status.
static int take(struct producer *producer)
{
    for (;;) {
        const struct weir_notice *notice;
        int outcome = weir_next(producer->weir, &notice);
        if (outcome == WEIR_NOTHING) {
            return 0;
        }
        if (outcome < 0) {
            return on_error(producer, outcome);
        }
        int status =
            notice->kind == WEIR_NOTICE_PRODUCED ? on_produced(producer, notice->produced) : 0;
        if (status != 0) {
            return status;
        }
        if (notice->kind == WEIR_NOTICE_RESULT) {
            on_result(producer, notice->result);
        }
        if (notice->kind == WEIR_NOTICE_DISCONNECTED && producer->options->is_import &&
            !producer->is_alone) {
            return end_import(producer, notice->connection->text);
        }
        if (notice->kind == WEIR_NOTICE_DISCONNECTED && producer->only_repeats &&
            !producer->has_repeated && notice->connection->repeated == 0 &&
            !is_for_token(notice->connection)) {
            return end_unrepeated(producer, notice->connection);
        }
        if (notice->kind == WEIR_NOTICE_CONNECTED || notice->kind == WEIR_NOTICE_DISCONNECTED) {
            on_connection(producer, notice);
        }
    }
}

// Waits for the connection, `other`, a signal, or the time. True: nobody reads the ids any more.
// That is only looked at on a quiet day: otherwise it shows when the next one is written.
static bool wait_for(struct producer *producer, const struct pollfd *other)
{
    bool wants_output;
    bool is_idle = producer->prints_ids && weir_pending(producer->weir) == 0;
    struct pollfd polled[] = {
        {.fd = weir_descriptor(producer->weir, &wants_output)},
        {.fd = producer->cli->wake_fd, .events = POLLIN},
        {.fd = is_idle ? STDOUT_FILENO : -1},
        other ? *other : (struct pollfd){.fd = -1},
    };
    struct instant until = {.ns = weir_deadline(producer->weir)};
    until = producer->is_lost ? instant_earlier(until, producer->lost_until) : until;
    polled[0].events = (short)(POLLIN | (wants_output ? POLLOUT : 0));
    if (producer->progress.is_wanted) {
        until = instant_earlier(until, producer->progress.next);
    }
    int64_t timeout_ms = clock_timeout_ms(until);
    int count = poll(polled, sizeof polled / sizeof polled[0],
                     timeout_ms > INT32_MAX ? -1 : (int)timeout_ms);
    return count > 0 && (polled[2].revents & (POLLERR | POLLHUP));
}

int producer_turn(struct producer *producer, const struct pollfd *other, bool waits)
{
    uint64_t pending = weir_pending(producer->weir);
    int status = take(producer);
    waits = waits && weir_pending(producer->weir) == pending; // or the caller can go on
    status = status != 0 ? status : flush(producer);
    if (status != 0 || (!other && weir_pending(producer->weir) == 0)) {
        return status;
    }
    if (weir_turn(producer->weir) == WEIR_NOTHING && waits && wait_for(producer, other)) {
        return say_unread();
    }
    if (*producer->cli->signal) {
        return give_up(producer, cli_status_of_signal(producer->cli));
    }
    if (producer->is_lost && instant_reached(producer->lost_until, clock_now())) {
        if (producer->unreported.text[0] != '\0') {
            cli_say("%s", producer->unreported.text);
        }
        cli_say("no node %s in time (--connect-timeout)",
                producer->is_refused ? "has accepted events" : "could be reached");
        if (!producer->is_refused) {
            return give_up(producer, STATUS_CANNOT_CONNECT);
        }
        bool may_be_stored = producer->has_repeated || producer->unknown > 0;
        return give_up(producer, may_be_stored ? STATUS_FAILURE : status_of_not_accepted(producer));
    }
    return 0;
}

int producer_finish(struct producer *producer)
{
    int status = 0;
    while (status == 0 && weir_pending(producer->weir) > 0) {
        status = producer_turn(producer, NULL, true);
    }
    status = status != 0 ? status : flush(producer);
    progress_clear(&producer->progress);
    if (status == 0 && producer->unknown > 0) {
        const struct producer_options *options = producer->options;
        if (options->is_stream || !producer_has_conditions(options)) {
            say_unknown(producer->unknown);
        }
        if (options->is_local) {
            cli_say("the same command can be repeated safely at the same node, and at others once "
                    "they have its events");
        } else if (!options->is_stream) {
            cli_say("%s", options->key ? "the same command can be repeated safely"
                                       : "with --key, such a produce can be repeated safely");
        }
        status = STATUS_FAILURE;
    }
    // With conditions, this status promises that none of the remaining events is stored.
    if (producer->status == STATUS_TIMED_OUT && producer_has_conditions(producer->options) &&
        status != 0) {
        return status;
    }
    return producer->status ? producer->status : status;
}

int late_events_report(struct late_events late, uint32_t asked)
{
    if (late.count == 0) {
        return STATUS_OK;
    }
    cli_say("%" PRIu64
            " event%s stored, but on only %u of the %u nodes asked for so far. The others "
            "get them as soon as they can be reached: do not produce them again",
            late.count, late.count == 1 ? " is" : "s are", late.nodes, asked);
    return STATUS_FEWER_REPLICAS;
}
