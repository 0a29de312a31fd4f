// Values are checked as they are read, so a mistake is reported before the command connects.

#include "client-cli/common/option_values.h"

#include <inttypes.h>
#include <time.h>

#include "client-cli/common/text_decoder.h"
#include "client-cli/common/views.h"
#include "client/weir.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"

void attribute_options_add(struct attribute_options *attributes, const char *text,
                           struct argp_state *state)
{
    const char *equals = strchr(text, '=');
    if (!equals || equals == text) {
        argp_error(state, "--attr: '%s' is not KEY=VALUE", text);
        return;
    }
    if (attributes->count == ATTRIBUTES_MAX) {
        argp_error(state, "--attr: too many, at most %d", ATTRIBUTES_MAX);
        return;
    }
    struct bytes key = bytes_of(text, (size_t)(equals - text));
    if (bytes_equal(key, bytes_of_text(ATTRIBUTE_PARENT))) {
        argp_error(state, "--attr: '%s': p is the parent, use -P", text);
    }
    attributes->list[attributes->count++] = (struct weir_attribute){
        .key = bytes_to(key),
        .value = weir_text(equals + 1),
        .is_text = true,
    };
}

const char *option_namespace(const char *text, const char *option, struct argp_state *state)
{
    struct weir_reason reason;
    if (weir_name_check(text, &reason) != 0) {
        argp_error(state, "%s: not a namespace: %s", option, reason.text);
    }
    if (strncmp(text, "/$", 2) == 0) {
        argp_error(state, "%s: '%s' is reserved: namespaces that begin with /$ belong to weir",
                   option, text);
    }
    return text;
}

const char *option_encoding(const char *name, struct argp_state *state)
{
    struct text_decoder decoder;
    struct reason reason = {0};
    if (text_decoder_init(&decoder, name, &reason) != 0) {
        argp_error(state, "--encoding: %s", reason.text);
    }
    text_decoder_deinit(&decoder);
    return name;
}

struct weir_id option_id(const char *text, const char *option, struct argp_state *state)
{
    struct weir_id id = {0};
    struct weir_reason reason;
    if (weir_id_parse(text, &id, &reason) != 0) {
        argp_error(state, "%s: '%s' is not an id: %s", option, text, reason.text);
    }
    return id;
}

uint64_t option_duration_ms(const char *text, uint64_t min_ms, const char *option,
                            struct argp_state *state)
{
    uint64_t ms = min_ms;
    if (!parse_duration_ms(text, &ms) || ms < min_ms || ms > INT32_MAX) {
        argp_error(state, "%s: '%s' is not a duration (500ms, 10s, 1m)", option, text);
    }
    return ms;
}

uint64_t option_number(const char *text, uint64_t min, uint64_t max, const char *option,
                       struct argp_state *state)
{
    uint64_t value = min;
    if (!parse_number(text, min, max, &value)) {
        argp_error(state, "%s: '%s' is not a number from %" PRIu64 " to %" PRIu64, option, text,
                   min, max);
    }
    return value;
}

uint64_t moment_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t moment_of_option(const char *text, const char *option, struct argp_state *state)
{
    uint64_t ms = 0;
    if (!moment_parse(text, moment_now_ms(), &ms)) {
        argp_error(state, "%s: '%s' is not a time: use " MOMENT_FORMS, option, text);
    }
    return ms;
}

void patterns_add(struct patterns *patterns, const char *pattern, struct argp_state *state)
{
    struct weir_reason reason;
    if (weir_pattern_check(pattern, &reason) != 0) {
        argp_error(state, "'%s' is not a pattern: %s", pattern, reason.text);
        return;
    }
    if (patterns->count == PATTERNS_MAX) {
        argp_error(state, "too many patterns: at most %d", PATTERNS_MAX);
        return;
    }
    patterns->texts[patterns->count++] = pattern;
}
