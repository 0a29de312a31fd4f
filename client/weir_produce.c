// What a program asks for: to produce, to subscribe, to stop.

#include <assert.h>

#include "client/conditions.h"
#include "client/size.h"
#include "client/weir_state.h"
#include "proto/base/limits.h"
#include "proto/model/reading/resume_cursor.h"

int weir_refused(struct weir *weir, int err, const struct reason *reason)
{
    if (err < 0) {
        reason_set(&weir->reason, err, "%s", reason->text[0] ? reason->text : err_text(err));
    }
    return err;
}

// Timers are a transaction of one part, which the call then points to.
static int take_timer_options(const struct weir_produce_options *options,
                              struct produces_call *call, struct weir_part *part,
                              struct reason *reason)
{
    if (call->parts) {
        return reason_set(reason, ERR_INVALID, "a transaction has its timers' times in its parts");
    }
    if (options->producer || (options->epoch | options->sequence | options->replicas) != 0) {
        return reason_set(reason, ERR_INVALID,
                          "a timer may have a key but no producer, and cannot ask for replicas: it "
                          "always waits for a majority");
    }
    *part = (struct weir_part){
        .size = sizeof *part,
        .kind = WEIR_PART_APPEND,
        .expect = options->expect,
        .version = options->version,
        .drafts = call->drafts,
        .drafts_count = call->count,
        .due_ms = options->due_ms,
        .delay_ms = options->delay_ms,
    };
    call->drafts = NULL;
    call->parts = part;
    call->parts_count = 1;
    const struct weir_produce_options keyed = {.key = options->key};
    int err = parts_count_events(part, 1, &call->count, reason);
    return err != 0 ? err : conditions_read_of_transaction(&keyed, &call->conditions, reason);
}

static int take_local_key(const struct weir_produce_options *options, struct produces_call *call,
                          struct reason *reason)
{
    if (!options->key || call->parts || options->expect != WEIR_EXPECT_NO_NUMBER ||
        options->due_ms != 0 || options->delay_ms != 0) {
        return reason_set(reason, ERR_INVALID,
                          "is_local needs a key, and no expectation, timer or transaction");
    }
    struct weir_produce_options keyed = *options;
    struct produce_conditions checked;
    keyed.replicas = 0;
    call->settings.local_key = bytes_of_text(options->key);
    return conditions_read(&keyed, &checked, reason);
}

static int take_produce_options(struct weir *weir, const struct weir_produce_options *options,
                                struct produces_call *call, struct weir_part *timer_part,
                                struct reason *reason)
{
    struct weir_produce_options read = {0};
    int err = options ? size_read(options, &read, sizeof read, reason) : 0;
    if (err != 0) {
        return err;
    }
    if (read.replicas > REPLICAS_MAX) {
        return reason_set(reason, ERR_LIMIT, "%u replicas requested; the maximum is %d",
                          read.replicas, REPLICAS_MAX);
    }
    buffer_clear(&weir->after);
    err = read.after ? standing_encode_cursor(read.after, &weir->after, reason) : 0;
    call->settings = (struct produce_settings){
        .after = buffer_bytes(&weir->after),
        .after_timeout_ms = read.after_timeout_ms,
        .replicas = read.replicas,
        .replicas_timeout_ms = read.replicas_timeout_ms,
        .patience_ms = read.timeout_ms > 0 && read.timeout_ms < REPEAT_PATIENCE_MS
                           ? read.timeout_ms
                           : REPEAT_PATIENCE_MS,
        .is_separate = read.is_separate != 0,
    };
    call->on_produced = read.on_produced;
    call->context = read.context;
    call->timeout_ms = read.timeout_ms;
    call->is_resumable = read.is_resumable != 0;
    if (err != 0) {
        return err;
    }
    if (read.is_local != 0) {
        return take_local_key(&read, call, reason);
    }
    if (read.due_ms != 0 || read.delay_ms != 0) {
        return take_timer_options(&read, call, timer_part, reason);
    }
    return call->parts ? conditions_read_of_transaction(&read, &call->conditions, reason)
                       : conditions_read(&read, &call->conditions, reason);
}

// `call` has only the drafts or the parts yet.
static int produce(struct weir *weir, struct produces_call *call,
                   const struct weir_produce_options *options, uint64_t *ticket_out)
{
    call->data_bytes_max = weir->data_bytes_max;
    call->now = weir->now;
    struct weir_part timer_part;
    struct reason reason = {0};
    uint64_t ticket;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = take_produce_options(weir, options, call, &timer_part, &reason);
    err = err ? err : produces_add(&weir->produces, call, &ticket, &reason);
    call->parts = NULL; // it may point into this frame
    if (err == 0 && ticket_out) {
        *ticket_out = ticket;
    }
    return weir_refused(weir, err, &reason);
}

int weir_produce(struct weir *weir, const struct weir_draft *drafts, size_t count,
                 const struct weir_produce_options *options, uint64_t *ticket_out)
{
    struct produces_call call = {.drafts = drafts, .count = count};
    return produce(weir, &call, options, ticket_out);
}

int weir_respond(struct weir *weir, const struct weir_event *event, const struct weir_draft *drafts,
                 size_t count, const struct weir_produce_options *options, uint64_t *ticket_out)
{
    struct weir_id parent = event->id;
    struct produces_call call = {.drafts = drafts, .count = count, .parent = &parent};
    return produce(weir, &call, options, ticket_out);
}

int weir_transact(struct weir *weir, const struct weir_part *parts, size_t count,
                  const struct weir_produce_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct produces_call call = {.parts = parts, .parts_count = count};
    int err = parts_count_events(parts, count, &call.count, &reason);
    return err != 0 ? weir_refused(weir, err, &reason) : produce(weir, &call, options, ticket_out);
}

void weir_seed_keys(struct weir *weir, const uint8_t seed[WEIR_KEY_SEED_SIZE])
{
    memcpy(weir->produces.key_seed, seed, WEIR_KEY_SEED_SIZE);
    weir->produces.has_key_seed = true;
    lanes_renew(&weir->produces.lanes, bytes_of(seed, WEIR_KEY_SEED_SIZE));
}

void weir_flush(struct weir *weir)
{
    produces_flush(&weir->produces);
}

uint64_t weir_pending(const struct weir *weir)
{
    return weir->produces.pending_events;
}

uint64_t weir_resumed_bytes(const struct weir *weir)
{
    uint64_t present = weir->connection ? core_resumed_bytes(weir->connection->core) : 0;
    return weir->produces.resumed_bytes + present;
}

static struct standing *find(const struct weir *weir, uint64_t number)
{
    LIST_FOR_EACH(&weir->standings, node)
    {
        struct standing *standing = container_of(node, struct standing, node);
        if (standing->number == number) {
            return standing;
        }
    }
    return weir->ended && weir->ended->number == number ? weir->ended : NULL;
}

int weir_may_stand(struct weir *weir)
{
    struct reason reason = {0};
    if (weir->err != 0) {
        return weir->err;
    }
    if (weir->standings_count < SESSION_SUBSCRIPTIONS_MAX) {
        return 0;
    }
    int err = reason_set(&reason, ERR_LIMIT, "more than %d subscriptions and attachments",
                         SESSION_SUBSCRIPTIONS_MAX);
    return weir_refused(weir, err, &reason);
}

void weir_set_dots(struct weir *weir, enum weir_dots dots)
{
    static const enum cursor_dots RULES[] = {[WEIR_DOTS_AUTO] = CURSOR_DOTS_OPEN,
                                             [WEIR_DOTS_SKIP] = CURSOR_DOTS_SKIPPED,
                                             [WEIR_DOTS_MATCH] = CURSOR_DOTS_MATCHED};
    assert((unsigned)dots <= WEIR_DOTS_MATCH);
    weir->dots = RULES[dots];
}

enum weir_dots weir_get_dots(const struct weir *weir)
{
    if (weir->dots == CURSOR_DOTS_OPEN && !weir->was_ready) {
        return WEIR_DOTS_AUTO;
    }
    return cursor_dots_rule(weir->dots, weir->node_dots) == DOTS_MATCHED ? WEIR_DOTS_MATCH
                                                                         : WEIR_DOTS_SKIP;
}

int weir_stand(struct weir *weir, struct standing *standing, uint64_t *number_out)
{
    struct reason reason = {0};
    standing->set_dots = weir->dots;
    int err = weir_is_serving(weir)
                  ? standing_begin(standing, weir->connection->core, weir->node_dots)
                  : 0;
    if (err == ERR_MEMORY) {
        standing_free(standing);
        return weir_refused(weir, err, &reason);
    }
    // Any other error is that of a connection that is about to be lost.
    list_append(&weir->standings, &standing->node);
    weir->standings_count++;
    *number_out = ++weir->number_last;
    return 0;
}

int weir_subscribe(struct weir *weir, const struct weir_subscribe_options *options,
                   uint64_t *subscription_out)
{
    struct reason reason = {0};
    struct standing *standing;
    int err = weir_may_stand(weir);
    if (err != 0) {
        return err;
    }
    err = standing_new(options, weir->number_last + 1, &standing, &reason);
    if (err != 0) {
        return weir_refused(weir, err, &reason);
    }
    return weir_stand(weir, standing, subscription_out);
}

int weir_unsubscribe(struct weir *weir, uint64_t subscription)
{
    struct standing *standing = find(weir, subscription);
    if (!standing || standing->is_over || standing->is_stopping) {
        return 0;
    }
    int err = standing->core ? core_stop(standing->core, standing->core_id) : 0;
    if (err == ERR_MEMORY) {
        return err;
    }
    standing->is_stopping = true;
    if (!standing->core && standing_settle(standing)) {
        weir->ends_due++;
    }
    return 0;
}

static int write_cursor(struct weir *weir, uint64_t subscription, bool has_accounted,
                        const char **cursor_out)
{
    struct standing *standing = find(weir, subscription);
    const struct version_vector *cursor = standing ? standing_cursor(standing) : NULL;
    if (!cursor) {
        return WEIR_NOTHING;
    }
    buffer_clear(&weir->accounted);
    buffer_clear(&weir->cursor_text);
    if ((has_accounted && standing_write_accounted(standing, &weir->accounted)) ||
        resume_cursor_format(cursor, buffer_bytes(&weir->accounted), &weir->cursor_text) ||
        buffer_append(&weir->cursor_text, bytes_of("", 1))) {
        return ERR_MEMORY;
    }
    *cursor_out = (const char *)weir->cursor_text.data;
    return 0;
}

int weir_cursor(struct weir *weir, uint64_t subscription, const char **cursor_out)
{
    return write_cursor(weir, subscription, false, cursor_out);
}

int weir_resume_cursor(struct weir *weir, uint64_t subscription, const char **cursor_out)
{
    return write_cursor(weir, subscription, true, cursor_out);
}
