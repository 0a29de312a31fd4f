// The syntax of a command as tables. An option is one row, from which its parsing, its help, its
// entry in the manual page and its completion are made. Every list ends with a zeroed element.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct option_parser;

// `input` is the struct that the table fills. `text` is NULL for an option without a value.
typedef void option_setter(void *input, const char *text, struct option_parser *parser);
// Runs after the last argument, to refuse options that do not fit together.
typedef void option_checker(void *input, struct option_parser *parser);

enum value_type {
    VALUE_CUSTOM, // only the row's `set` stores anything
    VALUE_FLAG,
    VALUE_TEXT,
    VALUE_NUMBER,
    VALUE_DURATION,
    VALUE_MOMENT,
    VALUE_CHOICE,
    VALUE_FORMAT,
    VALUE_ID,
    VALUE_NAMESPACE,
    VALUE_ENCODING,
    VALUE_PATTERNS,
    VALUE_ATTRIBUTES,
};

// The names that a shell offers for a value or an operand.
enum complete {
    COMPLETE_NONE,
    COMPLETE_FILE,
    COMPLETE_DIRECTORY,
    COMPLETE_NAMESPACE,
    COMPLETE_SUBSCRIPTION,
};

struct option_choice {
    const char *word;
    unsigned value;
};

// The bit of an action in a field `actions`. A field without bits means all actions.
#define FOR(action) (UINT32_C(1) << (action))

// A heading in --help. Groups appear in the order of their first rows.
struct option_group {
    const char *title;
    uint32_t actions;
};

struct option_row {
    const char *name;
    char letter;                      // 0: none
    const char *argument;             // NULL: it takes no value
    const struct option_group *group; // NULL: before all headings
    const char *help;                 // NULL: hidden
    enum value_type type;             // an AS_ macro sets this, the place and the bounds
    size_t offset, size;
    uint64_t min, max;
    const struct option_choice *choices; // for VALUE_CUSTOM, only offered by completion
    option_setter *set;                  // runs after the value is stored
    const char *label;                   // its name in errors, if that is not --NAME
    enum complete complete;
    uint32_t actions; // other actions do not show it, and refuse it
    bool is_usual;    // -h shows the first clause of its help
    bool is_once;     // a repetition is refused
    bool has_optional_argument;
};

// A row's type and place: `field` of the struct `input`. A field of another type does not compile.
// clang-format off
#define AS_VALUE(kind, input, field, ...) \
    .type = _Generic(((input *)0)->field, __VA_ARGS__: kind), \
    .offset = offsetof(input, field), .size = sizeof(((input *)0)->field)
#define AS_INTEGER(kind, input, field) \
    AS_VALUE(kind, input, field, bool: kind, int: kind, uint32_t: kind, uint64_t)
// clang-format on
#define AS_FLAG(input, field) AS_INTEGER(VALUE_FLAG, input, field)
#define AS_TEXT(input, field) AS_VALUE(VALUE_TEXT, input, field, const char *)
#define AS_NUMBER(input, field, low, high)                                                         \
    AS_INTEGER(VALUE_NUMBER, input, field), .min = (low), .max = (high)
#define AS_DURATION(input, field, low_ms, high_ms)                                                 \
    AS_INTEGER(VALUE_DURATION, input, field), .min = (low_ms), .max = (high_ms)
#define AS_MOMENT(input, field) AS_VALUE(VALUE_MOMENT, input, field, uint64_t)
#define AS_CHOICE(input, field, list) AS_INTEGER(VALUE_CHOICE, input, field), .choices = (list)
#define AS_FORMAT(input, field, list)                                                              \
    AS_VALUE(VALUE_FORMAT, input, field, enum format), .choices = (list)
#define AS_ID(input, field) AS_VALUE(VALUE_ID, input, field, struct weir_id)
#define AS_NAMESPACE(input, field)                                                                 \
    AS_VALUE(VALUE_NAMESPACE, input, field, const char *), .complete = COMPLETE_NAMESPACE
#define AS_ENCODING(input, field) AS_VALUE(VALUE_ENCODING, input, field, const char *)
#define AS_PATTERNS(input, field)                                                                  \
    AS_VALUE(VALUE_PATTERNS, input, field, struct patterns), .complete = COMPLETE_NAMESPACE
#define AS_ATTRIBUTES(input, field)                                                                \
    AS_VALUE(VALUE_ATTRIBUTES, input, field, struct attribute_options)

// Options that fill one struct. Several commands can share a set.
struct option_set {
    const struct option_row *rows;
    option_checker *check;
    bool is_for_connection; // it fills cli->connection, and not a part of the command's struct
};

struct option_use {
    const struct option_set *set;
    size_t offset; // of the set's struct in the command's
    uint32_t actions;
};

// A word that selects what a command does: the `list' of `weir access list'.
struct action {
    const char *name;
    const char *usage;   // after the name
    const char *summary; // NULL: hidden
    const char *details;
    enum complete complete;
};

enum { SYNTAX_USES_MAX = 9, SYNTAX_EXAMPLES_MAX = 16 };

struct syntax {
    struct option_set options; // its check runs after those of the shared sets
    struct option_use uses[SYNTAX_USES_MAX + 1];
    const struct action *actions; // if not NULL, the first operand must be one of them
    option_setter *operand;       // gets the other operands; NULL: they are refused
    const char *missing;          // makes the first operand required, and names it in the error
    const char *surplus;          // allows at most one operand, and ends the error about another
    enum complete complete;
    bool is_in_order;  // operands are read in their place, not after all options
    bool is_offline;   // it has no connection options
    const char *usage; // the operands, one line for each form; NULL: those of the actions
    const char *description;
    const char *notes;
    // -h shows the first three. The help of an action has those that contain "COMMAND ACTION".
    const char *examples[SYNTAX_EXAMPLES_MAX + 1];
};
