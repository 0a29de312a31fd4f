// What the library tells about an attachment, in words. Whatever happens to connections, events
// that were not acknowledged come again: so nothing here is an error but what ends it.

#include "client-cli/subscriptions/group_member.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "client-cli/common/gone_notices.h"
#include "client-cli/subscriptions/definition_found.h"

enum {
    LEAVE_TIMEOUT_MS = 10000,
    BUSY_TIMEOUT_MS = 10000,
    BUSY_STEP_MS = 10,
    STANDBY_PAUSE_MS = 250,
    SILENCE_MS_MIN = 2000,
    SILENCE_MS_MAX = 20000
};

uint32_t group_member_silence_ms(uint32_t heartbeat_ms)
{
    uint64_t ms = 4 * (uint64_t)heartbeat_ms;
    return ms == 0 || ms > SILENCE_MS_MAX ? SILENCE_MS_MAX
           : ms < SILENCE_MS_MIN          ? SILENCE_MS_MIN
                                          : (uint32_t)ms;
}

int group_member_open(struct group_member *member, const struct cli *cli, int signal_fd,
                      bool reconnects, const struct weir_attach_options *options)
{
    *member = (struct group_member){
        .cli = cli, .name = options->name, .wakes = {.fd = -1}, .signal_fd = signal_fd};
    if (wakes_open(&member->wakes) != 0 ||
        wakes_add(&member->wakes, signal_fd, false, GROUP_MEMBER_SIGNAL) != 0) {
        cli_say("cannot set up: %s", strerror(errno));
        return STATUS_FAILURE;
    }
    struct cli woken = *cli;
    woken.wake_fd = member->wakes.fd;
    struct weir_options client = {
        .reconnect = reconnects ? WEIR_RECONNECT_LATER : WEIR_RECONNECT_NEVER,
        .silence_ms = group_member_silence_ms(options->heartbeat_ms),
        // These are for the replies of exec, which bounds them itself: one for each job.
        .repeats = true,
        .pending_bytes_max = UINT64_MAX,
    };
    return definition_open_node(&woken, &client, options->name, &member->weir, NULL);
}

bool group_member_accepts(struct group_member *member, uint64_t place,
                          const struct weir_event *event)
{
    const char *option = own_filter_check_event(&member->filter, event);
    if (!option) {
        return true;
    }
    if (!member->has_met_other_event) {
        cli_say("subscription \"%s\" already exists, and has events outside this %s: choose "
                "another name, or use the filter that `weir subscriptions show %s' shows",
                member->name, option, member->name);
    }
    member->has_met_other_event = true;
    group_member_unread(member, place, event->id);
    return false;
}

int group_member_attach(struct group_member *member, const struct weir_attach_options *options)
{
    assert(member->places_count < GROUP_MEMBER_PLACES_MAX);
    if (options->definition && own_filter_is_empty(&member->filter)) {
        struct reason reason = {0};
        // Only the subscription knows its rule for dots, so the wider rule is taken.
        int err = own_filter_init(&member->filter, options->definition, DOTS_MATCHED, &reason);
        if (err) {
            return cli_fail(err, reason.text[0] != '\0' ? reason.text : err_text(err));
        }
    }
    if (member->places_count == 0) {
        member->attach = *options;
    }
    int err = weir_attach(member->weir, options, &member->places[member->places_count]);
    member->places_count += err == 0;
    return err != 0 ? cli_failed(member->weir, err) : 0;
}

void group_member_close(struct group_member *member)
{
    weir_free(member->weir);
    wakes_close(&member->wakes);
    own_filter_deinit(&member->filter);
}

static void compare(const struct group_member *member)
{
    const struct weir_definition *actual;
    if (definition_find(member->cli, member->weir, member->name, &actual) != 0 || !actual) {
        return;
    }
    const char *option = definition_difference(member->asked, actual);
    if (option) {
        cli_say("subscription \"%s\" already exists with a different %s, which is kept; "
                "`weir subscriptions show %s' shows it",
                member->name, option, member->name);
    }
}

// It was there. Whether it is what was asked for is worth a question only if something was.
static void on_joined(struct group_member *member)
{
    const struct weir_definition nothing = {0};
    if (member->asked && member->asked->start == WEIR_START_NUMBER) {
        cli_remark(member->cli,
                   "--from-number is ignored: subscription \"%s\" already exists and keeps its "
                   "position; `weir subscriptions reset' moves it",
                   member->name);
    }
    if (member->asked &&
        (member->asked->retry_delay_ms != 0 || definition_difference(member->asked, &nothing))) {
        compare(member);
    }
}

static void on_attached(struct group_member *member, const struct weir_attached *attached)
{
    const struct cli *cli = member->cli;
    bool is_first = !member->is_attached;
    if (is_first && attached->is_created) {
        member->has_created = true;
        cli_remark(cli, "created subscription \"%s\"", member->name);
    } else if (is_first) {
        on_joined(member);
    } else if (member->losses.is_lost) {
        cli_remark(cli, "connected again, continuing with subscription \"%s\"", member->name);
    }
    if (member->follows_tuning && (member->losses.is_lost || member->is_standing_by)) {
        generation_ask(&member->generation, member->weir, member->name);
    }
    if (member->is_standing_by) {
        cli_remark(cli, "taking over in subscription \"%s\"", member->name);
        member->is_standing_by = false;
    }
    if (is_first || member->losses.is_lost) {
        cli_say_verbose(cli, "coordinated by node %s", attached->coordinator);
    }
    member->is_attached = true;
    member->losses.is_lost = false;
}

// False: the place was released before.
static bool leave_place(struct group_member *member, uint64_t place)
{
    const size_t count = member->places_count;
    for (size_t i = 0; i < member->places_count; i++) {
        if (member->places[i] == place) {
            member->places[i] = member->places[--member->places_count];
        }
    }
    member->has_ended = member->places_count == 0;
    return member->places_count < count;
}

void group_member_release(struct group_member *member, uint64_t place)
{
    assert(member->places_count > 1);
    (void)!weir_finish(member->weir, place);
    group_member_unread(member, place, (struct weir_id){0});
    (void)!weir_detach(member->weir, place);
    leave_place(member, place);
}

static int end_status(const struct group_member *member, const struct weir_end *end)
{
    switch (end->reason) {
    case WEIR_END_DELETED:
        if (!member->has_said_end) {
            cli_say("subscription \"%s\" was deleted", member->name);
        }
        return STATUS_NOT_FOUND;
    case WEIR_END_ERROR:
        if (!member->has_said_end) {
            gone_say_error(end->text ? end->text : weir_err_text(end->err));
        }
        return cli_status(end->err);
    case WEIR_END_REACHED:
    case WEIR_END_STOPPED:
        break;
    }
    return STATUS_OK;
}

// Asks for a place again after a pause, which a signal ends. The subscription exists: if it is
// deleted meanwhile, a standby must not create it again. Returns 0 or the exit status.
static int stand_by(struct group_member *member)
{
    struct pollfd signals = {.fd = member->signal_fd, .events = POLLIN};
    struct weir_attach_options attach = member->attach;
    if (!member->is_standing_by) {
        cli_remark(member->cli, "subscription \"%s\" has no room for another consumer; standing by",
                   member->name);
    }
    member->is_standing_by = true;
    (void)poll(&signals, 1, STANDBY_PAUSE_MS);
    attach.definition = NULL;
    int status = group_member_attach(member, &attach);
    member->has_ended = status != 0;
    return status;
}

// Scripts rely on a consumer without --standby failing, unless a change has taken its place away.
static bool may_stand_by(const struct group_member *member, const struct weir_end *end)
{
    bool is_surplus = member->is_attached && end->detail == WEIR_DETAIL_CONCURRENCY_CHANGED;
    return !member->is_leaving && (member->is_standby || member->is_standing_by || is_surplus);
}

// False: it goes on with the places that it has.
static bool on_end(struct group_member *member, uint64_t place, const struct weir_end *end,
                   int *status_out)
{
    if (!leave_place(member, place)) {
        return false;
    }
    bool is_full = end->reason == WEIR_END_ERROR && end->err == WEIR_ERR_BUSY;
    if (is_full && !member->has_ended) {
        if (!member->is_full) {
            cli_say("%s; continuing with fewer jobs at a time",
                    end->text ? end->text : weir_err_text(end->err));
        }
        member->is_full = true;
        return false;
    }
    if (is_full && may_stand_by(member, end)) {
        *status_out = stand_by(member);
        return *status_out != 0;
    }
    *status_out = end_status(member, end);
    member->has_said_end = true;
    return true;
}

static void on_acked(struct group_member *member, const struct weir_acked *acked)
{
    uint64_t missing = acked->events > acked->counted ? acked->events - acked->counted : 0;
    if (acked->err == WEIR_ERR_UNSUPPORTED) {
        cli_say("the event was not parked: that needs `weir cluster upgrade'");
        member->refused += missing;
        return;
    }
    if (missing == 0 || acked->is_repeated) {
        return; // what is repeated was probably counted the first time
    }
    member->refused += missing;
    if (acked->ranges_count > 0) {
        char id[WEIR_ID_TEXT_SIZE];
        const struct weir_id_range *range = &acked->ranges[0];
        weir_id_format((struct weir_id){.counter = range->first, .actor = range->actor}, id);
        const char *what = acked->is_nack ? "refusal" : "acknowledgement";
        const char *why = acked->text ? acked->text : "no longer in flight here";
        if (acked->events == 1) {
            cli_say("the %s of event %s did not count: %s", what, id, why);
        } else {
            cli_say("%" PRIu64 " of %" PRIu64 " %ss, from event %s on, did not count: %s", missing,
                    acked->events, what, id, why);
        }
    }
}

bool group_member_notice(struct group_member *member, const struct weir_notice *notice,
                         int *status_out)
{
    generation_notice(&member->generation, member->weir, member->name, notice);
    switch (notice->kind) {
    case WEIR_NOTICE_ATTACHED:
        on_attached(member, notice->attached);
        return false;
    case WEIR_NOTICE_DISCONNECTED:
        losses_say(&member->losses, member->cli, notice->connection);
        return false;
    case WEIR_NOTICE_ACKED:
        on_acked(member, notice->acked);
        if (notice->acked->err == WEIR_ERR_UNSUPPORTED) { // every later job would fare the same
            *status_out = STATUS_FAILURE;
            return true;
        }
        return false;
    case WEIR_NOTICE_MARK:
        if (notice->mark->kind == WEIR_MARK_MOVED) {
            cli_say_verbose(member->cli,
                            "subscription \"%s\" is now coordinated by another node: events in "
                            "flight may be delivered again",
                            member->name);
        } else if (notice->mark->kind == WEIR_MARK_CAUGHT_UP) {
            cli_say_verbose(member->cli, "caught up");
        } else if (notice->mark->kind == WEIR_MARK_GONE) {
            gone_say(notice->mark->gone, &member->gone_said);
        }
        return false;
    case WEIR_NOTICE_END:
        return on_end(member, notice->subscription, notice->end, status_out);
    case WEIR_NOTICE_EVENT:
    case WEIR_NOTICE_PRODUCED:
    case WEIR_NOTICE_SUBSCRIBED:
    case WEIR_NOTICE_CONNECTED:
    case WEIR_NOTICE_RESULT:
        break;
    }
    return false;
}

static uint64_t place_of(const struct group_member *member,
                         const struct acknowledgement *acknowledgement)
{
    return acknowledgement->place ? acknowledgement->place : member->places[0];
}

static int acknowledge_once(struct group_member *member,
                            const struct acknowledgement *acknowledgement)
{
    struct weir *weir = member->weir;
    uint64_t number = place_of(member, acknowledgement);
    switch (acknowledgement->kind) {
    case ACK_ONE:
        return weir_ack(weir, number, acknowledgement->id);
    case ACK_UP_TO:
        return weir_ack_up_to(weir, number, acknowledgement->id);
    case ACK_NOT:
        return weir_nack(weir, number, acknowledgement->id, acknowledgement->delay_ms,
                         acknowledgement->reason);
    case ACK_PARK:
        return weir_park(weir, number, acknowledgement->id, acknowledgement->reason);
    case ACK_WORKING:
        return weir_extend(weir, number, acknowledgement->id);
    }
    return WEIR_ERR_INVALID;
}

int group_member_acknowledge(struct group_member *member,
                             const struct acknowledgement *acknowledgement)
{
    int64_t until_ns = weir_clock() + BUSY_TIMEOUT_MS * INT64_C(1000000);
    int outcome = acknowledge_once(member, acknowledgement);
    while (outcome == WEIR_ERR_BUSY && weir_clock() < until_ns) {
        // Each call sends and receives what it can, also when something else wakes it.
        int waited = weir_wait_acked(member->weir, place_of(member, acknowledgement), BUSY_STEP_MS);
        outcome = waited < 0 ? waited : acknowledge_once(member, acknowledgement);
    }
    return outcome;
}

void group_member_finish(struct group_member *member)
{
    for (size_t i = 0; i < member->places_count; i++) {
        (void)!weir_finish(member->weir, member->places[i]);
    }
}

void group_member_unread(struct group_member *member, uint64_t place, struct weir_id id)
{
    if (member->places_count > 0) {
        (void)!weir_unread(member->weir, place ? place : member->places[0], id);
    }
}

static int64_t left_ms(int64_t until_ns)
{
    int64_t left_ns = until_ns - weir_clock();
    return left_ns > 0 ? left_ns / 1000000 : 0;
}

// Sends what was acknowledged and wants no more. Outcomes of weir_wait_acked.
static int detach(struct group_member *member, int64_t until_ns)
{
    int outcome = 0;
    for (size_t i = 0; i < member->places_count && outcome >= 0; i++) {
        outcome = weir_wait_acked(member->weir, member->places[i], left_ms(until_ns));
    }
    for (size_t i = 0; i < member->places_count && outcome >= 0; i++) {
        outcome = weir_detach(member->weir, member->places[i]);
    }
    return outcome;
}

static bool has_pending(const struct group_member *member)
{
    uint64_t pending = 0;
    for (size_t i = 0; i < member->places_count; i++) {
        pending += weir_acks_pending(member->weir, member->places[i]);
    }
    return pending > 0;
}

void group_member_leave(struct group_member *member)
{
    struct weir *weir = member->weir;
    if (!weir || !member->is_attached || member->has_ended || member->is_standing_by) {
        return;
    }
    member->is_leaving = true;
    wakes_clear(&member->wakes);
    group_member_finish(member);
    int64_t until_ns = weir_clock() + LEAVE_TIMEOUT_MS * INT64_C(1000000);
    int outcome = detach(member, until_ns);
    bool is_over = outcome < 0;
    while (!is_over) {
        const struct weir_notice *notice;
        int status;
        outcome = weir_wait_next(weir, left_ms(until_ns), &notice);
        if (outcome == 0) {
            (void)group_member_notice(member, notice, &status);
        }
        is_over = outcome != 0 || member->has_ended;
    }
    if (outcome < 0) {
        (void)cli_failed(member->weir, outcome);
    } else if (outcome == WEIR_LATE && has_pending(member)) {
        cli_say(
            "the last acknowledgements were not confirmed: their events may be delivered again");
    }
}
