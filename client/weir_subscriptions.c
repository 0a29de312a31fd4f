// Durable subscriptions as things that are listed and changed.

#include "client/size.h"
#include "client/weir_state.h"

// A question about them, with what it needs of `name` and `definition` (both may be NULL).
static int ask(struct weir *weir, enum subscriptions_request_kind which, enum change_mode mode,
               const char *name, struct bytes after_name, const struct weir_definition *definition,
               const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    bool is_named = which != SUBSCRIPTIONS_LIST;
    int err = 0;
    if (is_named && (!name || !subscription_name_is_valid(bytes_of_text(name), &reason))) {
        err = name ? ERR_INVALID
                   : reason_set(&reason, ERR_INVALID, "the durable subscription needs a name");
    }
    err = err ? err : asked_new(REQUEST_SUBSCRIPTIONS, options, &asked, &reason);
    if (err == 0) {
        struct request_subscriptions *request = &asked->request.subscriptions;
        request->which = which;
        request->mode = mode;
        request->shows_backoff = request->shows_queue = !subscriptions_is_change(which);
        asked->is_once = which >= SUBSCRIPTIONS_CREATE && mode != CHANGE_DRY_RUN;
        err = definition_read(definition, &asked->definition, &reason);
        request->start = asked->definition.start;
        request->definition = asked->definition.wanted;
        err = err ? err : asked_keep(asked, bytes_of_text(is_named ? name : ""), &request->name);
        err = err ? err : asked_keep(asked, after_name, &request->after_name);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_subscriptions_list(struct weir *weir, struct weir_bytes after_name,
                            const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_LIST, CHANGE_PLAIN, NULL,
               bytes_of(after_name.data, after_name.length), NULL, options, ticket_out);
}

int weir_subscriptions_show(struct weir *weir, const char *name,
                            const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_SHOW, CHANGE_PLAIN, name, (struct bytes){0}, NULL, options,
               ticket_out);
}

int weir_subscriptions_create(struct weir *weir, const char *name,
                              const struct weir_definition *definition,
                              const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_CREATE, CHANGE_PLAIN, name, (struct bytes){0}, definition,
               options, ticket_out);
}

int weir_subscriptions_reset(struct weir *weir, const char *name,
                             const struct weir_definition *start,
                             const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_RESET, CHANGE_PLAIN, name, (struct bytes){0}, start, options,
               ticket_out);
}

int weir_subscriptions_delete(struct weir *weir, const char *name,
                              const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_DELETE, CHANGE_PLAIN, name, (struct bytes){0}, NULL, options,
               ticket_out);
}

int weir_subscriptions_change(struct weir *weir, const struct weir_change *change,
                              const struct weir_request_options *options, uint64_t *ticket_out)
{
    static const enum subscriptions_request_kind KINDS[] = {
        [WEIR_CHANGE_CREATE] = SUBSCRIPTIONS_CREATE,
        [WEIR_CHANGE_RESET] = SUBSCRIPTIONS_RESET,
        [WEIR_CHANGE_DELETE] = SUBSCRIPTIONS_DELETE,
    };
    struct weir_change read;
    struct reason reason = {0};
    if (weir->err != 0) {
        return weir->err;
    }
    int err = size_read(change, &read, sizeof read, &reason);
    if (err == 0 && (read.kind < WEIR_CHANGE_CREATE || read.kind > WEIR_CHANGE_DELETE)) {
        err = reason_set(&reason, ERR_INVALID, "a change needs a kind: create, reset or delete");
    }
    if (err != 0) {
        return weir_refused(weir, err, &reason);
    }
    enum change_mode mode = read.is_dry_run         ? CHANGE_DRY_RUN
                            : read.must_be_harmless ? CHANGE_HARMLESS
                                                    : CHANGE_COUNTED;
    return ask(weir, KINDS[read.kind], mode, read.name, (struct bytes){0}, read.definition, options,
               ticket_out);
}

static int read_pacing(const struct weir_tuning *from, struct tuning *tuning, struct reason *reason)
{
    enum { PERIOD_DEFAULT_MS = 1000 };
    if (from->reserved != 0 || from->pause > WEIR_RESUME) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          "this version of libweir (%s) does not know one of the options",
                          WEIR_VERSION);
    }
    bool has_limit = from->rate_events != 0 && from->rate_events != WEIR_NO_RATE;
    if (!has_limit && from->rate_period_ms != 0) {
        return reason_set(reason, ERR_INVALID, "rate_period_ms needs a number in rate_events");
    }
    if (from->pause != 0) {
        tuning_set(tuning, TUNING_PAUSED, from->pause == WEIR_PAUSE);
    }
    if (from->rate_events != 0) {
        uint32_t period_ms = from->rate_period_ms != 0 ? from->rate_period_ms : PERIOD_DEFAULT_MS;
        tuning_set(tuning, TUNING_RATE_EVENTS, has_limit ? from->rate_events : 0);
        tuning_set(tuning, TUNING_RATE_PERIOD, has_limit ? period_ms : 0);
    }
    return 0;
}

static int read_tuning(const struct weir_tuning *from, struct tuning *tuning, struct reason *reason)
{
    struct weir_tuning read = {0};
    int err = from ? size_read(from, &read, offsetof(struct weir_tuning, reserved_2), reason) : 0;
    if (err == 0) {
        err = read_pacing(&read, tuning, reason);
    }
    if (err != 0) {
        return err;
    }
    const struct {
        uint32_t value;
        uint32_t zero; // the value that stands for 0
    } options[TUNING_FIRST_OPTIONS] = {
        [TUNING_CONCURRENCY] = {read.concurrency},
        [TUNING_ATTEMPTS] = {read.attempts, WEIR_ATTEMPTS_FOR_EVER},
        [TUNING_ACK_WAIT] = {read.ack_wait_ms},
        [TUNING_RETRY_DELAY] = {read.retry_delay_ms, WEIR_NO_RETRY_DELAY},
        [TUNING_RETRY_DELAY_MAX] = {read.retry_delay_max_ms},
    };
    for (unsigned i = 0; i < TUNING_FIRST_OPTIONS; i++) {
        if (options[i].value != 0) {
            tuning_set(tuning, i, options[i].value == options[i].zero ? 0 : options[i].value);
        }
    }
    return tuning_check(tuning, reason);
}

static int fill_tuning(struct asked *asked, struct bytes name, const struct weir_tuning *tuning,
                       struct reason *reason)
{
    struct request_subscriptions *request = &asked->request.subscriptions;
    if (!subscription_name_is_valid(name, reason)) {
        return ERR_INVALID;
    }
    request->which = SUBSCRIPTIONS_TUNE;
    subscription_definition_init(&request->definition);
    int err = read_tuning(tuning, &request->tuning, reason);
    return err ? err : asked_keep(asked, name, &request->name);
}

int weir_subscriptions_set(struct weir *weir, const char *name, const struct weir_tuning *tuning,
                           const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_SUBSCRIPTIONS, options, &asked, &reason);
    if (err == 0) {
        asked->is_once = true; // a repetition could undo another client's change
        err = fill_tuning(asked, bytes_of_text(name ? name : ""), tuning, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

static_assert(WEIR_PARKED_IDS_MAX == (int)PARKED_IDS_MAX, "the node takes as many");

static int fill_parked(struct asked *asked, const char *name, const struct weir_id *ids,
                       size_t ids_count, struct reason *reason)
{
    uint8_t keys[PARKED_IDS_MAX * EVENT_ID_KEY_LENGTH];
    if (!subscription_name_is_valid(bytes_of_text(name ? name : ""), reason)) {
        return ERR_INVALID;
    }
    // An empty selection must not mean all events.
    if ((ids == NULL) != (ids_count == 0) || ids_count > PARKED_IDS_MAX) {
        return reason_set(reason, ERR_INVALID, "pass 1 to %d ids, or NULL for all parked events",
                          PARKED_IDS_MAX);
    }
    for (size_t i = 0; i < ids_count; i++) {
        if (!weir_is_event_id(ids[i])) {
            return reason_set(reason, ERR_INVALID, "the id is not valid");
        }
        event_id_encode_key((struct event_id){.counter = ids[i].counter, .actor = ids[i].actor},
                            keys + i * EVENT_ID_KEY_LENGTH);
    }
    struct request_parked *request = &asked->request.parked;
    int err = asked_keep(asked, bytes_of_text(name), &request->name);
    return err ? err
               : asked_keep(asked, bytes_of(keys, ids_count * EVENT_ID_KEY_LENGTH), &request->ids);
}

static int ask_about_parked(struct weir *weir, enum parked_request_kind which, const char *name,
                            const struct weir_id *ids, size_t ids_count,
                            const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_PARKED, options, &asked, &reason);
    if (err == 0) {
        asked->request.parked.which = which;
        asked->is_once = true; // another node may not know yet what the first has done
        err = fill_parked(asked, name, ids, ids_count, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_subscriptions_retry(struct weir *weir, const char *name, const struct weir_id *ids,
                             size_t ids_count, const struct weir_request_options *options,
                             uint64_t *ticket_out)
{
    return ask_about_parked(weir, PARKED_RETRY, name, ids, ids_count, options, ticket_out);
}

int weir_subscriptions_discard(struct weir *weir, const char *name, const struct weir_id *ids,
                               size_t ids_count, const struct weir_request_options *options,
                               uint64_t *ticket_out)
{
    return ask_about_parked(weir, PARKED_DISCARD, name, ids, ids_count, options, ticket_out);
}
