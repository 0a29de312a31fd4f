// Values that options of several commands take: numbers, moments and patterns. Each function ends
// the program with a usage error if the text is not valid. The error names parser->label.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client-cli/common/option_parser.h"
#include "client/weir.h"
#include "proto/base/limits.h"

// A paragraph for --help.
#define PATTERNS_HELP                                                                              \
    "In a pattern, * matches within one part of a name, and ** matches any number of parts. "      \
    "'**' alone matches every name outside /$weir."

// The patterns of -n.
struct patterns {
    const char *texts[PATTERNS_MAX];
    size_t count;
};

// The attributes of --attr, for new events.
struct attribute_options {
    struct weir_attribute list[ATTRIBUTES_MAX];
    size_t count;
};

extern const struct option_choice report_formats[]; // human and json
extern const struct option_choice event_formats[];  // also raw and data
extern const struct option_choice order_choices[];  // enum weir_order
extern const struct option_choice start_choices[];  // the words of --from

// These options fill an enum format.
extern const struct option_set report_option_set; // --output
extern const struct option_set event_option_set;  // --output and --data

// Converts the text to the row's type, and stores it at the row's place in `input`.
void option_store(const struct option_row *row, void *input, const char *text,
                  struct option_parser *parser);

// The command with this name.
const struct command *option_command(const char *text, struct option_parser *parser);

// The index of the action with this name.
int option_action(const struct action *actions, const char *text, struct option_parser *parser);

// Returns `text` as a path to write to. A verb such as "verify" is refused with `advice`, unless
// that path exists.
const char *option_destination(const char *text, const char *advice, struct option_parser *parser);

// Whether the text is meant as a cursor, opaque or bare.
bool option_is_cursor(const char *text);

// Stores a cursor in *place. command_parse converts an opaque one before it returns.
void option_cursor(const char **place, enum cursor_use use, const char *text,
                   struct option_parser *parser);

// Returns `text` if it is a pattern.
const char *option_pattern(const char *text, struct option_parser *parser);

// Returns `text` if it is a namespace to which users may produce.
const char *option_namespace(const char *text, struct option_parser *parser);

// An event id.
struct weir_id option_id(const char *text, struct option_parser *parser);

// A duration from `min_ms` to INT32_MAX milliseconds.
uint64_t option_duration_ms(const char *text, uint64_t min_ms, struct option_parser *parser);

// A number from `min` to `max`.
uint64_t option_number(const char *text, uint64_t min, uint64_t max, struct option_parser *parser);

// A moment, in UTC milliseconds.
uint64_t moment_of_option(const char *text, struct option_parser *parser);

// The present moment, in UTC milliseconds.
uint64_t moment_now_ms(void);

// Adds a pattern, which is not copied. More than PATTERNS_MAX are a usage error too.
void patterns_add(struct patterns *patterns, const char *pattern, struct option_parser *parser);
