// Values are checked as they are read, so a mistake is reported before the command connects.

#include "client-cli/common/option_values.h"

#include <assert.h>
#include <inttypes.h>
#include <time.h>
#include <unistd.h>

#include "client-cli/common/text_decoder.h"
#include "client-cli/common/views.h"
#include "client/weir.h"
#include "proto/base/edit_distance.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"

enum { DAY_MS = 24 * 3600 * 1000 };

const struct option_choice report_formats[] = {{"human", FORMAT_HUMAN}, {"json", FORMAT_JSON}, {0}};
const struct option_choice event_formats[] = {{"human", FORMAT_HUMAN},
                                              {"json", FORMAT_JSON},
                                              {"raw", FORMAT_RAW},
                                              {"data", FORMAT_DATA},
                                              {0}};
const struct option_choice order_choices[] = {
    {"arrival", WEIR_ORDER_ARRIVAL}, {"stable", WEIR_ORDER_STABLE}, {0}};
const struct option_choice start_choices[] = {{"beginning"}, {"end"}, {0}};

static void attribute_options_add(struct attribute_options *attributes, const char *text,
                                  struct option_parser *parser)
{
    const char *equals = strchr(text, '=');
    if (!equals || equals == text) {
        option_refuse(parser, "--attr: '%s' is not KEY=VALUE", text);
    }
    if (attributes->count == ATTRIBUTES_MAX) {
        option_refuse(parser, "--attr: too many, at most %d", ATTRIBUTES_MAX);
    }
    struct bytes key = bytes_of(text, (size_t)(equals - text));
    if (bytes_equal(key, bytes_of_text(ATTRIBUTE_PARENT))) {
        option_refuse(parser, "--attr: '%s': p is the parent, use -P", text);
    }
    attributes->list[attributes->count++] = (struct weir_attribute){
        .key = bytes_to(key),
        .value = weir_text(equals + 1),
        .is_text = true,
    };
}

const char *option_namespace(const char *text, struct option_parser *parser)
{
    struct weir_reason reason;
    if (weir_name_check(text, &reason) != 0) {
        option_refuse(parser, "%s: not a namespace: %s", parser->label, reason.text);
    }
    if (strncmp(text, "/$", 2) == 0) {
        option_refuse(parser, "%s: '%s' is reserved: namespaces that begin with /$ belong to weir",
                      parser->label, text);
    }
    return text;
}

static const char *option_encoding(const char *name, struct option_parser *parser)
{
    struct text_decoder decoder;
    struct reason reason = {0};
    if (text_decoder_init(&decoder, name, &reason) != 0) {
        option_refuse(parser, "--encoding: %s", reason.text);
    }
    text_decoder_deinit(&decoder);
    return name;
}

struct weir_id option_id(const char *text, struct option_parser *parser)
{
    struct weir_id id = {0};
    struct weir_reason reason;
    if (weir_id_parse(text, &id, &reason) != 0) {
        option_refuse(parser, "%s: '%s' is not an id: %s", parser->label, text, reason.text);
    }
    return id;
}

static uint64_t duration_within(const char *text, uint64_t min_ms, uint64_t max_ms,
                                struct option_parser *parser)
{
    uint64_t ms;
    if (!parse_duration_ms(text, &ms)) {
        option_refuse(parser, "%s: '%s' is not a duration (500ms, 10s, 1m, 12h, 7d)", parser->label,
                      text);
    }
    if (ms < min_ms) {
        option_refuse(parser, "%s: '%s' is too short: the duration must be at least %" PRIu64 "ms",
                      parser->label, text, min_ms);
    }
    if (ms > max_ms) {
        option_refuse(parser, "%s: '%s' is too long: use a duration of at most %" PRIu64 "d",
                      parser->label, text, max_ms / DAY_MS);
    }
    return ms;
}

uint64_t option_duration_ms(const char *text, uint64_t min_ms, struct option_parser *parser)
{
    return duration_within(text, min_ms, INT32_MAX, parser);
}

uint64_t option_number(const char *text, uint64_t min, uint64_t max, struct option_parser *parser)
{
    uint64_t value = min;
    if (!parse_number(text, min, max, &value)) {
        option_refuse(parser, "%s: '%s' is not a number from %" PRIu64 " to %" PRIu64,
                      parser->label, text, min, max);
    }
    return value;
}

uint64_t moment_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t moment_of_option(const char *text, struct option_parser *parser)
{
    uint64_t ms = 0;
    if (!moment_parse(text, moment_now_ms(), &ms)) {
        option_refuse(parser, "%s: '%s' is not a time: use " MOMENT_FORMS, parser->label, text);
    }
    return ms;
}

const char *option_pattern(const char *text, struct option_parser *parser)
{
    struct weir_reason reason;
    if (weir_pattern_check(text, &reason) != 0) {
        option_refuse(parser, "'%s' is not a pattern: %s", text, reason.text);
    }
    return text;
}

void patterns_add(struct patterns *patterns, const char *pattern, struct option_parser *parser)
{
    if (patterns->count == PATTERNS_MAX) {
        option_refuse(parser, "too many patterns: at most %d", PATTERNS_MAX);
    }
    patterns->texts[patterns->count++] = option_pattern(pattern, parser);
}

// Returns the command that was probably meant, or NULL.
static const char *guess_command(const char *text, const struct command *const *commands)
{
    static const struct {
        const char *word;
        const char *command;
    } synonyms[] = {
        {"pub", "produce"},
        {"publish", "produce"},
        {"send", "produce"},
        {"read", "consume"},
        {"tail", "consume --follow"},
        {"sub", "consume --follow"},
        {"subscribe", "consume --follow"},
        {"ls", "namespaces"},
        {"list", "namespaces"},
        {"topics", "namespaces"},
    };
    for (size_t i = 0; i < sizeof synonyms / sizeof synonyms[0]; i++) {
        if (strcmp(text, synonyms[i].word) == 0) {
            return synonyms[i].command;
        }
    }
    const char *best = NULL;
    size_t length = strlen(text);
    unsigned limit = length < 6 ? 2 : 3;
    for (; *commands; commands++) {
        const char *name = (*commands)->name;
        bool is_prefix = length >= 3 && strncmp(name, text, length) == 0;
        unsigned distance = is_prefix ? 0 : edit_distance(text, name);
        if (distance < limit) {
            limit = distance;
            best = name;
        }
    }
    return best;
}

const struct command *option_command(const char *text, struct option_parser *parser)
{
    for (const struct command *const *command = parser->cli->commands; *command; command++) {
        if (strcmp((*command)->name, text) == 0) {
            return *command;
        }
    }
    const char *guess = guess_command(text, parser->cli->commands);
    if (guess) {
        option_refuse(parser, "'%s' is not a weir command; did you mean `weir %s'?", text, guess);
    }
    option_refuse(parser, "'%s' is not a weir command; `weir help' lists them", text);
}

int option_action(const struct action *actions, const char *text, struct option_parser *parser)
{
    int index = actions_find(actions, text);
    if (index < 0) {
        option_refuse(parser, "'%s' is not an action: %s", text,
                      actions_join(actions, 0, " or ").text);
    }
    return index;
}

const char *option_destination(const char *text, const char *advice, struct option_parser *parser)
{
    static const char *const verbs[] = {"verify", "check",   "list",   "ls",  "show",
                                        "status", "restore", "create", "help"};
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        if (strcmp(text, verbs[i]) == 0 && access(text, F_OK) != 0) {
            option_refuse(parser, "'%s' is not an action: %s. If you mean a path, write ./%s", text,
                          advice, text);
        }
    }
    return text;
}

bool option_is_cursor(const char *text)
{
    return text[0] == '@' || cursor_is_opaque(text);
}

void option_cursor(const char **place, enum cursor_use use, const char *text,
                   struct option_parser *parser)
{
    struct reason reason;
    struct buffer bare = {0};
    int err = cursor_to_bare(text, &bare, &reason);
    buffer_deinit(&bare);
    if (err != 0) {
        option_refuse(parser, "%s: '%s' is not a cursor: %s", parser->label, text, reason.text);
    }
    *place = text;
    parser->cursors[use] =
        (struct cursor_option){cursor_is_opaque(text) ? parser->label : NULL, place};
}

static unsigned find_choice(const struct option_row *row, const char *text,
                            struct option_parser *parser)
{
    for (const struct option_choice *choice = row->choices; choice->word; choice++) {
        if (strcmp(choice->word, text) == 0) {
            return choice->value;
        }
    }
    if (row->type == VALUE_FORMAT) {
        option_refuse(parser, "'%s' is not an output format: %s", text,
                      choices_join(row->choices, ", ", " or ").text);
    }
    option_refuse(parser, "%s: '%s' is not one of %s", parser->label, text,
                  choices_join(row->choices, ", ", ", ").text);
}

static void store_integer(void *place, size_t size, uint64_t value)
{
    if (size == sizeof(bool)) {
        assert(value <= 1);
        *(bool *)place = value != 0;
    } else if (size == sizeof(uint32_t)) {
        assert(value <= UINT32_MAX);
        *(uint32_t *)place = (uint32_t)value;
    } else {
        assert(size == sizeof(uint64_t));
        *(uint64_t *)place = value;
    }
}

void option_store(const struct option_row *row, void *input, const char *text,
                  struct option_parser *parser)
{
    void *place = (char *)input + row->offset;
    switch (row->type) {
    case VALUE_CUSTOM:
        break;
    case VALUE_FLAG:
        store_integer(place, row->size, true);
        break;
    case VALUE_TEXT:
        *(const char **)place = text;
        break;
    case VALUE_NUMBER:
        store_integer(place, row->size, option_number(text, row->min, row->max, parser));
        break;
    case VALUE_DURATION:
        store_integer(place, row->size, duration_within(text, row->min, row->max, parser));
        break;
    case VALUE_MOMENT:
        *(uint64_t *)place = moment_of_option(text, parser);
        break;
    case VALUE_CHOICE:
    case VALUE_FORMAT:
        store_integer(place, row->size, find_choice(row, text, parser));
        break;
    case VALUE_ID:
        *(struct weir_id *)place = option_id(text, parser);
        break;
    case VALUE_NAMESPACE:
        *(const char **)place = option_namespace(text, parser);
        break;
    case VALUE_ENCODING:
        *(const char **)place = option_encoding(text, parser);
        break;
    case VALUE_PATTERNS:
        patterns_add(place, text, parser);
        break;
    case VALUE_ATTRIBUTES:
        attribute_options_add(place, text, parser);
        break;
    }
}

static void refuse_json(void *input, const char *text, struct option_parser *parser)
{
    option_refuse(parser, "there is no option --json; did you mean -o json?");
}

static const struct option_row report_rows[] = {
    {"json", 0, NULL, NULL, NULL, .set = refuse_json},
    {"output", 'o', "FORMAT", NULL, "human, or json with one object per line (default: human)",
     VALUE_FORMAT, .size = sizeof(enum format), .choices = report_formats, .is_usual = true},
    {0},
};

const struct option_set report_option_set = {report_rows};

static void check_data_form(void *input, const char *text, struct option_parser *parser)
{
    if (strcmp(text, "json") != 0 && strcmp(text, "text") != 0) {
        option_refuse(parser, "'%s' is not a form of data: text or json", text);
    }
}

static void apply_data_form(void *input, struct option_parser *parser)
{
    enum format *format = input;
    const char *form = option_value(parser, "data");
    if (!form || strcmp(form, "json") != 0) {
        return;
    }
    if (option_value(parser, "output") && *format != FORMAT_JSON) {
        option_refuse(parser, "--data json works only with --output json");
    }
    *format = FORMAT_JSON_EMBEDDED;
}

static const struct option_choice data_forms[] = {{"text"}, {"json"}, {0}};

static const struct option_row event_rows[] = {
    {"json", 0, NULL, NULL, NULL, .set = refuse_json},
    {"output", 'o', "FORMAT", NULL,
     "human, json, raw or data; json is one object per line, raw is the data and a newline, and "
     "data is the data byte for byte (default: human)",
     VALUE_FORMAT, .size = sizeof(enum format), .choices = event_formats, .is_usual = true},
    {"data", 0, "FORM", NULL,
     "With json, print data that is JSON as a value, not as a string; this implies --output json "
     "(default: text)",
     .choices = data_forms, .set = check_data_form},
    {0},
};

const struct option_set event_option_set = {event_rows, apply_data_form};
