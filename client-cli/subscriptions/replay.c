// What was put back must not be put back again by the next replay, on whichever node. That is what
// durable subscriptions are for: a replay is the consumer of one, NAME.replay, that wants what NAME
// has parked. An event is acknowledged there once it is stored anew: a replay that is killed
// between the two repeats one event, and loses none.

#include "client-cli/subscriptions/replay.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "client-cli/subscriptions/backlog.h"
#include "client-cli/subscriptions/definition_found.h"
#include "client-cli/subscriptions/group_member.h"
#include "proto/base/limits.h"
#include "proto/model/removal/ttl.h"
#include "proto/model/subscriptions/parked_event.h"

enum { PRODUCED_TIMEOUT_MS = 10000 };

struct replay {
    const struct cli *cli;
    struct cli silent; // says nothing of the subscription that is our own affair
    const struct replay_options *options;
    struct group_member member;
    struct backlog backlog;
    char parked[NAMESPACE_BYTES_MAX + 1]; // where the events are
    const char *parked_name;
    struct replay_name progress; // the subscription that remembers what was put back
    uint64_t replayed;
    uint64_t skipped;
};

// Outcomes of steps, besides 0: go on.
enum { STEP_DONE = 1 };

static int done(int *status_out, int status)
{
    *status_out = status;
    return STEP_DONE;
}

// --- One event ---------------------------------------------------------------------------------

struct draft {
    char name[NAMESPACE_BYTES_MAX + 1];
    struct weir_attribute attributes[ATTRIBUTES_MAX];
    struct weir_draft draft;
    char original[WEIR_ID_TEXT_SIZE];
};

// The attributes but the parent and the first `skipped` of them. WEIR_ERR_CORRUPT.
static int take_attributes(struct draft *draft, const struct weir_event *event, size_t skipped)
{
    struct weir_attribute attribute;
    size_t position = 0;
    size_t count = 0;
    int outcome;
    while ((outcome = weir_event_attribute(event, &position, &attribute)) == 0) {
        if (attribute_has_key(&attribute, ATTRIBUTE_PARENT)) {
            continue;
        }
        if (skipped > 0) {
            skipped--;
        } else if (count == ATTRIBUTES_MAX) {
            return WEIR_ERR_CORRUPT;
        } else {
            draft->attributes[count++] = attribute;
        }
    }
    draft->draft.attributes = draft->attributes;
    draft->draft.attributes_count = count;
    return outcome < 0 ? outcome : 0;
}

// Where not all attributes had room beside those of parking, the event that was parked has them.
// Its id is in *was_out.
static bool lacks_attributes(const struct draft *draft, const struct weir_event *event,
                             struct weir_id *was_out)
{
    struct weir_attribute was;
    size_t count = draft->draft.attributes_count;
    return count > 0 && attribute_has_key(&draft->attributes[count - 1], PARKED_LEFT_OUT) &&
           weir_event_find(event, PARKED_WAS, &was) == 0 && event_was(event, &was, was_out);
}

// As it was before it was parked. 0, WEIR_ERR_*, or WEIR_NOTHING: it was never parked.
static int restore(struct replay *replay, const struct weir_event *event, struct draft *draft)
{
    struct weir_attribute from;
    const struct weir_result *result;
    const struct weir_event *original;
    struct weir_id was;
    uint64_t ticket;
    if (weir_event_find(event, PARKED_FROM, &from) != 0 ||
        from.value.length > NAMESPACE_BYTES_MAX) {
        return WEIR_NOTHING;
    }
    memcpy(draft->name, from.value.data, from.value.length);
    draft->name[from.value.length] = '\0';
    draft->draft = (struct weir_draft){
        .size = sizeof draft->draft,
        .name = draft->name,
        .data = event->data,
        .parent = event->parent,
        .ttl_ms = ttl_left_ms(weir_event_ttl(event), event->timestamp_ms, moment_now_ms()),
    };
    int err = take_attributes(draft, event, PARKED_ATTRIBUTES);
    if (err != 0 || !lacks_attributes(draft, event, &was)) {
        return err;
    }
    err = weir_get(replay->member.weir, was, NULL, &ticket);
    err = err != 0 ? err : weir_wait_result(replay->member.weir, ticket, -1, &result);
    if (err != 0) {
        return err;
    }
    err = result->err != 0 ? result->err : weir_result_event(result, &original);
    return err == WEIR_NOTHING ? WEIR_ERR_NOT_FOUND
           : err != 0          ? err
                               : take_attributes(draft, original, 0);
}

// Adds the attribute that tells a replayed event from a new one. An event keeps the mark of an
// earlier replay, and goes without a mark if it has no room.
static void mark_replayed(struct draft *draft, const struct weir_event *event)
{
    struct weir_draft *made = &draft->draft;
    struct weir_attribute was;
    struct weir_id id;
    size_t bytes = 0;
    for (size_t i = 0; i < made->attributes_count; i++) {
        if (attribute_has_key(&draft->attributes[i], REPLAY_ATTRIBUTE)) {
            return;
        }
        bytes += draft->attributes[i].key.length + draft->attributes[i].value.length;
    }
    size_t count = made->attributes_count + (made->parent.actor != 0) + (made->ttl_ms != 0);
    if (!replay_mark_fits(count, bytes) || weir_event_find(event, PARKED_WAS, &was) != 0 ||
        !event_was(event, &was, &id)) {
        return;
    }
    weir_id_format(id, draft->original);
    draft->attributes[made->attributes_count++] = (struct weir_attribute){
        .key = {(const uint8_t *)REPLAY_ATTRIBUTE, strlen(REPLAY_ATTRIBUTE)},
        .value = {(const uint8_t *)draft->original, strlen(draft->original)},
        .is_text = true,
    };
}

static int acknowledge(struct replay *replay, struct weir_id id, int *status_out)
{
    struct acknowledgement what = {.kind = ACK_ONE, .id = id};
    int outcome = group_member_acknowledge(&replay->member, &what);
    return outcome < 0 ? done(status_out, cli_failed(replay->member.weir, outcome)) : 0;
}

// It stays parked, and is not looked at again.
static int skip(struct replay *replay, const struct weir_event *event, const char *why,
                int *status_out)
{
    char id[WEIR_ID_TEXT_SIZE];
    weir_id_format(event->id, id);
    cli_say("skipped event %s: %s", id, why);
    replay->skipped++;
    return acknowledge(replay, event->id, status_out);
}

// Also when we are asked to end: what is stored is to be acknowledged, lest it comes twice.
static int wait_produced(struct replay *replay, uint64_t ticket, struct weir_produced *produced)
{
    int outcome = weir_wait_produced(replay->member.weir, ticket, -1, produced);
    if (outcome == WEIR_WOKEN) {
        wakes_clear(&replay->member.wakes);
        outcome = weir_wait_produced(replay->member.weir, ticket, PRODUCED_TIMEOUT_MS, produced);
    }
    return outcome;
}

static int put_back(struct replay *replay, const struct weir_event *event, int *status_out)
{
    struct weir *weir = replay->member.weir;
    struct draft draft;
    struct weir_produced produced;
    uint64_t ticket;
    int outcome = restore(replay, event, &draft);
    if (outcome == WEIR_WOKEN) {
        return done(status_out, cli_status_of_signal(replay->cli));
    }
    if (outcome != 0) {
        return skip(replay, event,
                    outcome == WEIR_NOTHING ? "its original namespace is unknown"
                                            : weir_err_text(outcome),
                    status_out);
    }
    mark_replayed(&draft, event);
    outcome = weir_produce(weir, &draft.draft, 1, NULL, &ticket);
    if (outcome == WEIR_ERR_INVALID || outcome == WEIR_ERR_LIMIT) {
        return skip(replay, event, weir_reason_text(weir), status_out);
    }
    outcome = outcome != 0 ? outcome : wait_produced(replay, ticket, &produced);
    if (outcome == WEIR_LATE) {
        return done(status_out, cli_status_of_signal(replay->cli));
    }
    if (outcome != 0) {
        return done(status_out, cli_failed(weir, outcome));
    }
    if (produced.err == WEIR_ERR_UNKNOWN) {
        return 0; // the connection was lost: the event comes again, and may be there twice
    }
    if (produced.err != 0) {
        cli_say("%s: %s", draft.name, produced.text);
        return done(status_out, cli_status(produced.err));
    }
    replay->replayed++;
    return acknowledge(replay, event->id, status_out);
}

// --- All of them -------------------------------------------------------------------------------

static bool is_limit_reached(const struct replay *replay)
{
    uint64_t limit = replay->options->limit;
    return limit > 0 && replay->replayed + replay->skipped == limit;
}

static int turn(struct replay *replay, int *status_out)
{
    struct weir *weir = replay->member.weir;
    const struct weir_notice *notice;
    int err = 0;
    if (replay->backlog.is_done || is_limit_reached(replay)) {
        return done(status_out, STATUS_OK);
    }
    int outcome = weir_next(weir, &notice);
    if (outcome == WEIR_NOTHING) {
        struct instant until = backlog_ask(&replay->backlog, weir, &err);
        outcome = err != 0 ? err : weir_wait_next(weir, clock_timeout_ms(until), &notice);
    }
    if (*replay->cli->signal) {
        return done(status_out, cli_status_of_signal(replay->cli));
    }
    if (outcome != 0) {
        return outcome < 0 ? done(status_out, cli_failed(weir, outcome)) : 0;
    }
    backlog_notice(&replay->backlog, notice);
    if (notice->kind == WEIR_NOTICE_EVENT) {
        return group_member_accepts(&replay->member, 0, notice->event)
                   ? put_back(replay, notice->event, status_out)
                   : done(status_out, STATUS_FAILURE);
    }
    return group_member_notice(&replay->member, notice, status_out) ? STEP_DONE : 0;
}

// Somebody's own subscription may have that name: its events are not ours to acknowledge. 0 or the
// exit status.
static int check_progress(const struct replay *replay)
{
    const struct weir_definition *found;
    int status = definition_find(replay->cli, replay->member.weir, replay->progress.text, &found);
    if (found && (found->patterns_count > 0 || found->names_count != 1 ||
                  strcmp(found->names[0], replay->parked_name) != 0)) {
        cli_say("a replay keeps its position in a subscription called \"%s\", but one of that name "
                "exists and reads other events; nothing was replayed",
                replay->progress.text);
        return STATUS_FAILURE;
    }
    return status;
}

static int put_all_back(struct replay *replay)
{
    const struct weir_definition definition = {
        .size = sizeof definition,
        .names = &replay->parked_name,
        .names_count = 1,
        .attempts = WEIR_ATTEMPTS_FOR_EVER,
    };
    const struct weir_attach_options attach = {
        .size = sizeof attach,
        .name = replay->progress.text,
        .definition = &definition,
        .ack_batch_max = 1,
    };
    int status = group_member_attach(&replay->member, &attach);
    if (status != 0) {
        return status;
    }
    backlog_init(&replay->backlog, replay->progress.text);
    while (turn(replay, &status) == 0) {
    }
    group_member_unread(&replay->member, 0, (struct weir_id){0});
    group_member_leave(&replay->member);
    backlog_deinit(&replay->backlog);
    return status;
}

// --- What it would do --------------------------------------------------------------------------

// Up to where a replay has come: a copy, or NULL: there was none.
static int find_start(struct replay *replay, struct buffer *cursor)
{
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    int err = weir_subscriptions_show(replay->member.weir, replay->progress.text, NULL, &ticket);
    int status = cli_answer(replay->cli, replay->member.weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err == WEIR_ERR_NOT_FOUND) {
        return 0;
    }
    if (result->err != 0) {
        return cli_fail(result->err, result->text);
    }
    err = weir_result_subscription(result, &row);
    err = err != 0 ? err : buffer_append(cursor, bytes_of(row->cursor, strlen(row->cursor) + 1));
    return err != 0 ? cli_status(err) : 0;
}

static int print_one(struct replay *replay, struct output *output, const struct weir_event *event)
{
    char id[WEIR_ID_TEXT_SIZE];
    struct weir_attribute from;
    weir_id_format(event->id, id);
    replay->replayed++;
    if (replay->options->format == FORMAT_JSON || weir_event_find(event, PARKED_FROM, &from) != 0) {
        return 0;
    }
    int err = output_text(output, "%s to ", id);
    err = err != 0 ? err : status_append_plain(&output->buffer, from.value);
    return err != 0 ? err : output_text(output, "\n");
}

static int only_say(struct replay *replay, struct output *output)
{
    struct buffer cursor = {0};
    struct weir *weir = replay->member.weir;
    uint64_t subscription;
    int status = find_start(replay, &cursor);
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .names = &replay->parked_name,
        .names_count = 1,
        .start = cursor.length > 0 ? WEIR_START_CURSOR : WEIR_START_BEGINNING,
        .start_cursor = (const char *)cursor.data,
        .stop = WEIR_STOP_NOW,
        .limit = replay->options->limit,
    };
    int outcome = status != 0 ? 0 : weir_subscribe(weir, &options, &subscription);
    bool is_over = status != 0 || outcome != 0;
    while (!is_over) {
        const struct weir_notice *notice;
        outcome = weir_wait_next(weir, -1, &notice);
        if (outcome == 0 && notice->kind == WEIR_NOTICE_EVENT) {
            outcome = print_one(replay, output, notice->event);
        } else if (outcome == 0 && notice->kind == WEIR_NOTICE_MARK && notice->mark->gone) {
            gone_say(notice->mark->gone, &replay->member.gone_said);
        }
        is_over = outcome != 0 || notice->kind == WEIR_NOTICE_END;
    }
    buffer_deinit(&cursor);
    return outcome == WEIR_WOKEN ? cli_status_of_signal(replay->cli)
           : outcome < 0         ? cli_failed(weir, outcome)
                                 : status;
}

// --- Both --------------------------------------------------------------------------------------

// Whether there is anything to put back; if not, a name that nobody knows is an error. 0 or the
// exit status.
static int look(struct replay *replay, bool *has_parked_out)
{
    const struct weir_request_options options = {
        .size = sizeof options, .names = &replay->parked_name, .names_count = 1};
    const struct weir_result *result;
    const struct weir_event *event;
    const char *name = replay->options->name;
    uint64_t ticket = 0;
    const struct weir_definition *found;
    int err = weir_last(replay->member.weir, 1, &options, &ticket);
    int status = cli_result(replay->cli, replay->member.weir, err, ticket, &result);
    *has_parked_out = status == 0 && weir_result_event(result, &event) == 0;
    if (status != 0 || *has_parked_out) {
        return status;
    }
    status = definition_find(replay->cli, replay->member.weir, name, &found);
    if (status == 0 && !found) {
        cli_say("there is no subscription \"%s\", and no parked events have that name", name);
        return STATUS_NOT_FOUND;
    }
    return status;
}

static int print_summary(const struct replay *replay, struct output *output)
{
    const struct replay_options *options = replay->options;
    if (options->format == FORMAT_JSON) {
        return output_text(output, "{\"%s\":%" PRIu64 ",\"skipped\":%" PRIu64 "}\n",
                           options->is_dry ? "would_replay" : "replayed", replay->replayed,
                           replay->skipped);
    }
    return output_text(output, "%s %" PRIu64 " event%s\n",
                       options->is_dry ? "would replay" : "replayed", replay->replayed,
                       replay->replayed == 1 ? "" : "s");
}

int replay_run(const struct cli *cli, const struct replay_options *options)
{
    struct replay *replay = calloc(1, sizeof *replay);
    struct output output;
    bool has_parked = false;
    if (!replay) {
        cli_say("%s", weir_err_text(WEIR_ERR_MEMORY));
        return STATUS_FAILURE;
    }
    replay->cli = cli;
    replay->silent = *cli;
    replay->silent.connection.is_quiet = true;
    replay->options = options;
    replay->parked_name = replay->parked;
    snprintf(replay->parked, sizeof replay->parked, "%s%s", PARKED_NAMESPACE, options->name);
    (void)replay_name(bytes_of_text(options->name), &replay->progress);
    output_init(&output, cli->signal);
    const struct weir_attach_options attach = {.name = options->name}; // it decides on the node
    int status = group_member_open(&replay->member, &replay->silent, cli->wake_fd, true, &attach);
    replay->member.name = replay->progress.text;
    bool is_open = status == 0;
    status = status != 0 ? status : look(replay, &has_parked);
    if (status == 0 && has_parked) {
        status = check_progress(replay);
        if (status == 0) {
            status = options->is_dry ? only_say(replay, &output) : put_all_back(replay);
        }
    }
    // After an error, "replayed 0 events" would read as if no event had been parked.
    bool has_summary = status == 0 || replay->replayed > 0 || options->format == FORMAT_JSON;
    if (is_open && status != STATUS_NOT_FOUND && has_summary) {
        int ended = output_end(&output, print_summary(replay, &output));
        status = status != 0 ? status : ended;
    }
    status = status == 0 && replay->skipped > 0 ? STATUS_FAILURE : status;
    group_member_close(&replay->member);
    output_deinit(&output);
    free(replay);
    return status;
}
