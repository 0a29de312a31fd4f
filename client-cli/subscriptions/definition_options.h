// The options that say what a durable subscription is: where it begins, what it wants, how its
// consumers share it. The same in every command that can create one.
#pragma once

#include "client-cli/common/option.h"
#include "client/weir.h"

enum {
    DEFINITION_PATTERNS_MAX = 64,
    DEFINITION_ATTRIBUTES_MAX = 16,
    DEFINITION_KEY_BYTES_MAX = 255, // of an attribute's name
};

#define STANDBY_HELP                                                                               \
    "If the subscription has all the consumers that its --concurrency allows, wait until one "     \
    "leaves instead of failing"

struct definition_options {
    struct weir_definition definition; // its views are of this struct and of the arguments
    const char *patterns[DEFINITION_PATTERNS_MAX];
    struct weir_attribute attributes[DEFINITION_ATTRIBUTES_MAX];
    struct weir_attribute any_attributes[DEFINITION_ATTRIBUTES_MAX];
    const char *start;         // the option that said where to start; NULL: none
    const char *start_id_text; // its value, if that is an id
};

void definition_options_init(struct definition_options *options);

// These options fill a struct definition_options.
extern const struct option_set start_option_set; // --from, --from-number, --start-after, --since
extern const struct option_set selection_option_set; // --namespace, --attr, --order, ...
extern const struct option_set sharing_option_set;   // --group-key, --queue, ...
extern const struct option_set tuning_option_set;    // --attempts, --ack-wait, --concurrency
extern const struct option_set backoff_option_set;   // --retry-delay, --retry-delay-max

extern const struct option_group sharing_group;
extern const struct option_group tuning_group; // of the last two sets
extern const struct option_choice group_key_choices[];

// The value of --group-key: none, namespace, a number of components, or attribute:KEY. false: it is
// none of these.
bool definition_options_parse_key(const char *text, struct weir_definition *definition);

// Sets --group-key in a struct definition_options, or ends the program with a usage error.
void definition_options_set_key(void *input, const char *text, struct option_parser *parser);

// Whether any of the options was given.
bool definition_options_are_given(const struct option_parser *parser);

// The event ID that is the value of --from or -s, or ends the program with a usage error.
struct weir_id definition_options_start_id(const char *text, const char *option,
                                           struct option_parser *parser);

// Has the library check the name and, unless it is NULL, the definition, before anything connects.
// WEIR_ERR_INVALID and others, with a reason.
int definition_options_check(const char *name, const struct weir_definition *definition,
                             struct weir_reason *reason) WEIR_MUST_CHECK;
