// The parameters that a read has too are read by read.c, so that they mean the same.

#include "server/frontend/http/definition.h"

#include "proto/text/rate.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/read.h"

int http_start_read(struct http *http, struct http_target *target,
                    struct http_definition_text *text, struct request_start *start_out)
{
    struct request_subscribe subscribe = {0};
    uint64_t number = 0;
    bool has_place =
        http_parameter_find(target, "from") != NULL || http_parameter_find(target, "since") != NULL;
    int err = http_read_start(http, target, &text->cursor, &subscribe, &text->dots);
    if (err == 0) {
        err = http_number_read(http, target, "from-number", 1, SEQUENCE_MAX, &number);
    }
    if (err != 0) {
        return err;
    }
    if (subscribe.start == START_LAST || (has_place && number != 0)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "a subscription starts at one of from, since and from-number");
    }
    text->has_start = has_place || number != 0;
    *start_out = (struct request_start){.kind = number != 0 ? START_AT_NUMBER : subscribe.start,
                                        .id = subscribe.start_id,
                                        .cursor = subscribe.start_cursor,
                                        .time_ms = subscribe.start_time_ms,
                                        .number = number};
    return 0;
}

static int read_group_key(struct http *http, struct http_target *target,
                          struct subscription_definition *definition)
{
    const struct http_parameter *key = http_parameter_find(target, "group-key");
    uint64_t components;
    struct bytes kind;
    if (key == NULL || bytes_are(key->value, "none")) {
        return 0;
    }
    struct bytes attribute = key->value;
    if (bytes_are(key->value, "namespace")) {
        definition->key = GROUP_KEY_NAMESPACE;
    } else if (http_is_number(key->value, 1, GROUP_COMPONENTS_MAX, &components)) {
        definition->key = GROUP_KEY_COMPONENTS;
        definition->key_components = (uint32_t)components;
    } else if (http_take_until(&attribute, ':', &kind) && bytes_are(kind, "attribute")) {
        definition->key = GROUP_KEY_ATTRIBUTE;
        definition->key_attribute = attribute;
    } else {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "group-key must be none, namespace, a number of components from "
                                   "1 to %d, or attribute:NAME",
                                   GROUP_COMPONENTS_MAX);
    }
    return 0;
}

typedef int number_reader(struct http *http, struct http_target *target, const char *name,
                          uint64_t min, uint64_t max, uint64_t *value);

int http_tuning_read(struct http *http, struct http_target *target, struct tuning *tuning_out)
{
    static const struct {
        const char *name;
        uint32_t min;
        uint32_t max;
        number_reader *read;
    } options[TUNING_FIRST_OPTIONS] = {
        [TUNING_CONCURRENCY] = {"concurrency", 1, GROUP_CONSUMERS_MAX, http_number_read},
        [TUNING_ATTEMPTS] = {"attempts", 0, INT32_MAX, http_number_read},
        [TUNING_ACK_WAIT] = {"ack-wait", 1, UINT32_MAX, http_duration_read},
        [TUNING_RETRY_DELAY] = {"retry-delay", 0, INT32_MAX, http_duration_read},
        [TUNING_RETRY_DELAY_MAX] = {"retry-delay-max", 1, INT32_MAX, http_duration_read},
    };
    struct tuning tuning = {0};
    for (unsigned i = 0; i < TUNING_FIRST_OPTIONS; i++) {
        uint64_t value = UINT64_MAX;
        int err =
            options[i].read(http, target, options[i].name, options[i].min, options[i].max, &value);
        if (err != 0) {
            return err;
        }
        if (value != UINT64_MAX) {
            tuning_set(&tuning, i, (uint32_t)value);
        }
    }
    *tuning_out = tuning;
    return 0;
}

int http_pacing_read(struct http *http, struct http_target *target, struct tuning *tuning)
{
    bool is_paused = false;
    int err = http_strict_flag_read(http, target, "paused", &is_paused);
    if (err != 0) {
        return err;
    }
    if (http_parameter_find(target, "paused") != NULL) {
        tuning_set(tuning, TUNING_PAUSED, is_paused);
    }
    const struct http_parameter *given = http_parameter_find(target, "rate");
    struct rate rate;
    if (given == NULL) {
        return 0;
    }
    if (!rate_parse(given->value, &rate)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "rate: " RATE_FORM_TEXT);
    }
    tuning_set(tuning, TUNING_RATE_EVENTS, rate.events);
    tuning_set(tuning, TUNING_RATE_PERIOD, rate.period_ms);
    return 0;
}

static int read_sharing(struct http *http, struct http_target *target,
                        struct subscription_definition *definition)
{
    const struct {
        const char *name;
        uint32_t *value;
        uint32_t min;
        uint32_t max;
        number_reader *read;
    } options[] = {
        {"queue", &definition->queue, 1, UINT32_MAX, http_number_read},
        {"checkpoint-every", &definition->checkpoint_every, 1, UINT32_MAX, http_number_read},
        {"checkpoint-after", &definition->checkpoint_after_ms, 1, UINT32_MAX, http_duration_read},
    };
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        uint64_t value = *options[i].value;
        int err =
            options[i].read(http, target, options[i].name, options[i].min, options[i].max, &value);
        if (err != 0) {
            return err;
        }
        *options[i].value = (uint32_t)value;
    }
    int err = http_flag_read(http, target, "transient", &definition->is_transient);
    return err != 0 ? err : read_group_key(http, target, definition);
}

int http_definition_read(struct http *http, struct http_target *target,
                         struct subscription_definition *definition_out)
{
    struct request_subscribe wanted = {0};
    struct tuning tuning = {0};
    struct reason reason;
    subscription_definition_init(definition_out);
    int err = http_read_selection(http, target, &wanted);
    if (err == 0) {
        err = http_tuning_read(http, target, &tuning);
    }
    if (err == 0) {
        err = read_sharing(http, target, definition_out);
    }
    if (err != 0) {
        return err;
    }
    tuning_apply(&tuning, definition_out);
    static_assert(sizeof wanted.entries == sizeof definition_out->entries, "both hold as many");
    memcpy(definition_out->entries, wanted.entries, sizeof wanted.entries);
    memcpy(definition_out->attributes, wanted.attributes, sizeof wanted.attributes);
    definition_out->entries_count = wanted.entries_count;
    definition_out->attributes_count = wanted.attributes_count;
    definition_out->timestamp_min_ms = wanted.timestamp_min_ms;
    definition_out->is_stable_order = wanted.is_stable_order;
    return subscription_definition_check(definition_out, &reason) == 0
               ? 0
               : http_answer_problem(http, &HTTP_BAD_PARAMETER, "%s", reason.text);
}
