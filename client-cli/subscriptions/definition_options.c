// What the words mean is for the library to say: it checks a definition without any connection, so
// nothing is checked twice, or differently, here.

#include "client-cli/subscriptions/definition_options.h"

#include <ctype.h>
#include <string.h>

#include "client-cli/common/matches.h"
#include "client-cli/common/option_values.h"
#include "proto/text/parse.h"

enum { COMPONENTS_MAX = 64, CONCURRENCY_MAX = 1024 };

void definition_options_init(struct definition_options *options)
{
    *options = (struct definition_options){.definition = {.size = sizeof options->definition}};
}

// --- Where it begins ---------------------------------------------------------------------------

static const struct option_group start_group = {"Where the subscription starts"};

static void set_start(struct definition_options *options, enum weir_start start, const char *option,
                      struct option_parser *parser)
{
    if (options->start) {
        option_refuse(parser, "%s and %s cannot be combined: both say where to start",
                      options->start, option);
    }
    options->start = option;
    options->definition.start = start;
}

struct weir_id definition_options_start_id(const char *text, const char *option,
                                           struct option_parser *parser)
{
    struct weir_id id = {0};
    struct weir_reason reason = {0};
    if (weir_id_parse(text, &id, &reason) != 0) {
        bool is_almost_id = isdigit((unsigned char)text[0]);
        option_refuse(parser,
                      "%s: '%s' is not a place to start: use %san event ID or a cursor, or --since "
                      "for a time%s%s",
                      option, text, strcmp(option, "--from") == 0 ? "beginning, end, " : "",
                      is_almost_id ? "; " : "", is_almost_id ? reason.text : "");
    }
    return id;
}

static void set_start_id(struct definition_options *options, enum weir_start start,
                         const char *text, const char *option, struct option_parser *parser)
{
    if (option_is_cursor(text)) {
        option_cursor(&options->definition.start_cursor, CURSOR_START, text, parser);
        set_start(options, WEIR_START_CURSOR, option, parser);
        return;
    }
    options->definition.start_id = definition_options_start_id(text, option, parser);
    options->start_id_text = text;
    set_start(options, start, option, parser);
}

static void set_from(void *input, const char *text, struct option_parser *parser)
{
    if (strcmp(text, "beginning") == 0) {
        set_start(input, WEIR_START_BEGINNING, "--from", parser);
    } else if (strcmp(text, "end") == 0) {
        set_start(input, WEIR_START_END, "--from", parser);
    } else {
        set_start_id(input, WEIR_START_AT_ID, text, "--from", parser);
    }
}

static void set_start_after(void *input, const char *text, struct option_parser *parser)
{
    set_start_id(input, WEIR_START_AFTER_ID, text, "-s", parser);
}

static void start_at_number(void *input, const char *text, struct option_parser *parser)
{
    set_start(input, WEIR_START_NUMBER, "--from-number", parser);
}

static void start_at_time(void *input, const char *text, struct option_parser *parser)
{
    set_start(input, WEIR_START_TIME, "--since", parser);
}

static const struct option_row start_rows[] = {
    {"from", 0, "WHERE", &start_group,
     "Start at: beginning, end, an event ID or a cursor (default: beginning)", .set = set_from,
     .choices = start_choices, .is_usual = true},
    {"from-number", 0, "N", &start_group,
     "Start at number N of the subscription's only namespace; at most its version + 1",
     AS_NUMBER(struct definition_options, definition.start_number, 1, INT64_MAX),
     .set = start_at_number},
    {"start-after", 's', "ID|CURSOR", &start_group, "Start after this event or cursor",
     .set = set_start_after, .label = "-s"},
    {"since", 0, "TIME", &start_group,
     "Start at a time: 10m (ago), yesterday, 2026-11-21. Also '2026-11-21 10:00' (local time) or "
     "2026-11-21T10:00:00Z",
     AS_MOMENT(struct definition_options, definition.start_time_ms), .set = start_at_time,
     .is_usual = true},
    {0},
};

const struct option_set start_option_set = {start_rows};

// --- What it wants -----------------------------------------------------------------------------

static const struct option_group selection_group = {"Which events a new subscription has"};

static void add_pattern(void *input, const char *pattern, struct option_parser *parser)
{
    struct definition_options *options = input;
    struct weir_definition *definition = &options->definition;
    if (definition->patterns_count == DEFINITION_PATTERNS_MAX) {
        option_refuse(parser, "too many patterns: at most %d", DEFINITION_PATTERNS_MAX);
    }
    options->patterns[definition->patterns_count++] = pattern;
    definition->patterns = options->patterns;
}

static struct weir_attribute read_attribute(const struct weir_definition *definition,
                                            const char *option, const char *text,
                                            struct option_parser *parser)
{
    const char *equals = strchr(text, '=');
    if (!equals || equals == text) {
        option_refuse(parser, "%s: '%s' is not KEY=VALUE", option, text);
    }
    if (definition->attributes_count + definition->any_attributes_count ==
        DEFINITION_ATTRIBUTES_MAX) {
        option_refuse(parser, "too many attributes: at most %d", DEFINITION_ATTRIBUTES_MAX);
    }
    return (struct weir_attribute){
        .key = {.data = text, .length = (size_t)(equals - text)},
        .value = weir_text(equals + 1),
        .is_text = true,
    };
}

static void add_attribute(void *input, const char *text, struct option_parser *parser)
{
    struct definition_options *options = input;
    struct weir_definition *definition = &options->definition;
    const struct weir_attribute attribute = read_attribute(definition, "--attr", text, parser);
    options->attributes[definition->attributes_count++] = attribute;
    definition->attributes = options->attributes;
}

static void add_any_attribute(void *input, const char *text, struct option_parser *parser)
{
    struct definition_options *options = input;
    struct weir_definition *definition = &options->definition;
    const struct weir_attribute attribute = read_attribute(definition, "--attr-any", text, parser);
    options->any_attributes[definition->any_attributes_count++] = attribute;
    definition->any_attributes = options->any_attributes;
}

static void check_selection(void *input, struct option_parser *parser)
{
    const struct definition_options *options = input;
    matches_warn(options->attributes, options->definition.attributes_count, options->any_attributes,
                 options->definition.any_attributes_count);
}

static const struct option_row selection_rows[] = {
    {"namespace", 'n', "PATTERN", &selection_group,
     "Only events whose namespace matches; repeatable. See `weir help consume'", .set = add_pattern,
     .label = "-n", .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"attr", 0, "KEY=VALUE", &selection_group, ATTR_HELP, .set = add_attribute},
    {"attr-any", 0, "KEY=VALUE", &selection_group, ATTR_ANY_HELP, .set = add_any_attribute},
    {"not-before", 0, "TIME", &selection_group, "Only events from this time on",
     AS_MOMENT(struct definition_options, definition.time_min_ms)},
    {"order", 0, "ORDER", &selection_group,
     "arrival, or stable: the same sequence on every node (default: arrival)",
     AS_CHOICE(struct definition_options, definition.order, order_choices)},
    {0},
};

const struct option_set selection_option_set = {selection_rows, check_selection};

// --- How it is shared --------------------------------------------------------------------------

const struct option_group sharing_group = {"How consumers share a new subscription"};

bool definition_options_parse_key(const char *text, struct weir_definition *definition)
{
    static const char attribute[] = "attribute:";
    uint64_t components;
    if (strcmp(text, "none") == 0) {
        definition->key = WEIR_KEY_NONE;
    } else if (strcmp(text, "namespace") == 0) {
        definition->key = WEIR_KEY_NAMESPACE;
    } else if (parse_number(text, 1, COMPONENTS_MAX, &components)) {
        definition->key = WEIR_KEY_COMPONENTS;
        definition->key_components = (uint32_t)components;
    } else if (strncmp(text, attribute, strlen(attribute)) == 0) {
        const char *key = text + strlen(attribute);
        if (!*key || strlen(key) > DEFINITION_KEY_BYTES_MAX) {
            return false;
        }
        definition->key = WEIR_KEY_ATTRIBUTE;
        definition->key_attribute = key;
    } else {
        return false;
    }
    return true;
}

void definition_options_set_key(void *input, const char *text, struct option_parser *parser)
{
    struct definition_options *options = input;
    if (!definition_options_parse_key(text, &options->definition)) {
        option_refuse(
            parser,
            "--group-key: '%s' is not one of none, namespace, a number of components from "
            "1 to %d, attribute:NAME",
            text, COMPONENTS_MAX);
    }
}

static void set_attempts(void *input, const char *text, struct option_parser *parser)
{
    struct definition_options *options = input;
    uint32_t attempts = (uint32_t)option_number(text, 0, INT32_MAX, parser);
    options->definition.attempts = attempts == 0 ? WEIR_ATTEMPTS_FOR_EVER : attempts;
}

const struct option_choice group_key_choices[] = {{"none"}, {"namespace"}, {"attribute:"}, {0}};

static const struct option_row sharing_rows[] = {
    {"group-key", 0, "KEY", &sharing_group,
     "Events with the same key go to one consumer at a time, in order. KEY is namespace, N (the "
     "first N components of the namespace), attribute:NAME, or none (default: none)",
     .set = definition_options_set_key, .choices = group_key_choices},
    {"queue", 0, "N", &sharing_group, "Read at most N events ahead, over all keys (default: 1000)",
     AS_NUMBER(struct definition_options, definition.queue, 1, UINT32_MAX)},
    {"checkpoint-every", 0, "N", &sharing_group,
     "Save the position after N acknowledgements (default: 1000)",
     AS_NUMBER(struct definition_options, definition.checkpoint_every, 1, UINT32_MAX)},
    {"checkpoint-after", 0, "DURATION", &sharing_group,
     "Save the position at the latest this long after an acknowledgement (default: 1s)",
     AS_DURATION(struct definition_options, definition.checkpoint_after_ms, 1, UINT32_MAX)},
    {"transient", 0, NULL, &sharing_group,
     "Do not save the position: after 10 s without consumers start over",
     AS_FLAG(struct definition_options, definition.is_transient)},
    {0},
};

const struct option_set sharing_option_set = {sharing_rows};

const struct option_group tuning_group = {
    "Limits of a subscription, which only `weir subscriptions set' changes later"};

static const struct option_row tuning_rows[] = {
    {"attempts", 0, "N", &tuning_group,
     "Park an event in /$weir/parked/NAME after N failed attempts; 0: never (default: 10)",
     .set = set_attempts},
    {"ack-wait", 0, "DURATION", &tuning_group,
     "Deliver an event again if it is not acknowledged within this time (default: 30s)",
     AS_DURATION(struct definition_options, definition.ack_wait_ms, 1, UINT32_MAX)},
    {"concurrency", 0, "N", &tuning_group, "Allow at most N consumers at a time (default: 1024)",
     AS_NUMBER(struct definition_options, definition.concurrency, 1, CONCURRENCY_MAX)},
    {0},
};

const struct option_set tuning_option_set = {tuning_rows};

static void mark_no_retry_delay(void *input, const char *text, struct option_parser *parser)
{
    struct definition_options *options = input;
    if (options->definition.retry_delay_ms == 0) {
        options->definition.retry_delay_ms = WEIR_NO_RETRY_DELAY;
    }
}

static const struct option_row backoff_rows[] = {
    {"retry-delay", 0, "DURATION", &tuning_group,
     "Wait this long before a failed event comes again, twice as long each time (default: 1s)",
     AS_DURATION(struct definition_options, definition.retry_delay_ms, 0, INT32_MAX),
     .set = mark_no_retry_delay},
    {"retry-delay-max", 0, "DURATION", &tuning_group,
     "The longest such pause (default: 5m, or --retry-delay if that is longer)",
     AS_DURATION(struct definition_options, definition.retry_delay_max_ms, 1, INT32_MAX)},
    {0},
};

const struct option_set backoff_option_set = {backoff_rows};

bool definition_options_are_given(const struct option_parser *parser)
{
    return option_given(parser, &start_group) || option_given(parser, &selection_group) ||
           option_given(parser, &sharing_group) || option_given(parser, &tuning_group);
}

int definition_options_check(const char *name, const struct weir_definition *definition,
                             struct weir_reason *reason)
{
    struct weir_attach_options attach = {
        .size = sizeof attach, .name = name, .definition = definition};
    struct weir *weir;
    uint64_t attachment;
    int err = weir_new(NULL, 0, &weir, reason);
    if (err != 0) {
        return err;
    }
    err = weir_attach(weir, &attach, &attachment);
    if (err != 0) {
        strncat(memset(reason->text, 0, sizeof reason->text), weir_reason_text(weir),
                sizeof reason->text - 1);
    }
    weir_free(weir);
    return err;
}
