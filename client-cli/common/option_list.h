// All options of a command in one array, as the parser, the help and the completion walk them.
#pragma once

#include <argp.h>

#include "client-cli/common/option.h"

enum { OPTIONS_MAX = 80, ARGP_OPTIONS_MAX = 2 * OPTIONS_MAX, OPTION_WORDS_SIZE = 256 };

struct option_entry {
    const struct option_row *row;
    struct option_use use;
    uint32_t actions; // of the row, or else of its group, or else of the use
    int key;          // for argp
};

struct option_list {
    struct option_entry entries[OPTIONS_MAX];
    size_t count;
};

// The rows of -h, --help, --usage and --version, on which the parser itself acts.
enum { HELP_ROW_BRIEF, HELP_ROW_FULL, HELP_ROW_USAGE, HELP_ROW_VERSION };
extern const struct option_set help_option_set;

// Lists the own rows, the shared sets, the connection's and the help's. Of two rows with the same
// name, the first counts.
void option_list_init(struct option_list *list, const struct syntax *syntax);

// Writes the table with which argp parses: the rows of all actions.
void option_list_to_argp(const struct option_list *list, struct argp_option out[ARGP_OPTIONS_MAX]);

struct argp_option option_entry_to_argp(const struct option_entry *entry);

// Whether the option belongs to this action. All options belong to -1.
bool option_entry_is_for(const struct option_entry *entry, int action);

struct option_words {
    char text[OPTION_WORDS_SIZE];
};

// The words with `separator` between them, but `last` before the last: "human, json or raw".
struct option_words choices_join(const struct option_choice *choices, const char *separator,
                                 const char *last);

// The same for the visible actions in `mask`, with commas.
struct option_words actions_join(const struct action *actions, uint32_t mask, const char *last);

// The index of the action with this name, or -1. `actions` may be NULL.
int actions_find(const struct action *actions, const char *name);
