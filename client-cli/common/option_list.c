// argp gets one flat table. It holds the rows of all actions, because the action may come after the
// options, and because an abbreviation must mean the same for each action.

#include "client-cli/common/option_list.h"

#include <assert.h>
#include <string.h>

#include "client-cli/common/connection_options.h"

enum { KEY_WITHOUT_LETTER = 0x100, ACTIONS_MAX = 32 };

static const struct option_group help_group = {"Help"};

static const struct option_row help_rows[] = {
    [HELP_ROW_BRIEF] = {"", 'h', NULL, &help_group, "Show examples and the usual options"},
    [HELP_ROW_FULL] = {"help", '?', NULL, &help_group, "Show all options"},
    [HELP_ROW_USAGE] = {"usage", 0, NULL, &help_group, "Show only the names of the options"},
    [HELP_ROW_VERSION] = {"version", 'V', NULL, &help_group, "Print the version of this program"},
    {0},
};

const struct option_set help_option_set = {help_rows};

static void add_row(struct option_list *list, const struct option_row *row, struct option_use use)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(list->entries[i].row->name, row->name) == 0) {
            return;
        }
        assert(list->entries[i].key != row->letter);
    }
    assert(list->count < OPTIONS_MAX);
    uint32_t inherited = row->group && row->group->actions ? row->group->actions : use.actions;
    list->entries[list->count] = (struct option_entry){
        .row = row,
        .use = use,
        .actions = row->actions ? row->actions : inherited,
        .key = row->letter ? row->letter : KEY_WITHOUT_LETTER + (int)list->count,
    };
    list->count++;
}

static void add_set(struct option_list *list, struct option_use use)
{
    for (const struct option_row *row = use.set->rows; row && row->name; row++) {
        add_row(list, row, use);
    }
}

void option_list_init(struct option_list *list, const struct syntax *syntax)
{
    list->count = 0;
    add_set(list, (struct option_use){&syntax->options});
    for (const struct option_use *use = syntax->uses; use->set; use++) {
        add_set(list, *use);
    }
    if (!syntax->is_offline) {
        add_set(list, (struct option_use){&connection_option_set});
    }
    add_set(list, (struct option_use){&help_option_set});
}

struct argp_option option_entry_to_argp(const struct option_entry *entry)
{
    const struct option_row *row = entry->row;
    return (struct argp_option){
        .name = row->name[0] ? row->name : NULL,
        .key = entry->key,
        .arg = row->argument,
        .flags = (row->help ? 0 : OPTION_HIDDEN) |
                 (row->has_optional_argument ? OPTION_ARG_OPTIONAL : 0),
        .doc = row->help,
    };
}

void option_list_to_argp(const struct option_list *list, struct argp_option out[ARGP_OPTIONS_MAX])
{
    for (size_t i = 0; i < list->count; i++) {
        out[i] = option_entry_to_argp(&list->entries[i]);
    }
    out[list->count] = (struct argp_option){0};
}

bool option_entry_is_for(const struct option_entry *entry, int action)
{
    return action < 0 || entry->actions == 0 || (entry->actions & FOR(action)) != 0;
}

struct option_words choices_join(const struct option_choice *choices, const char *separator,
                                 const char *last)
{
    struct option_words words = {0};
    size_t length = 0;
    for (size_t i = 0; choices[i].word; i++) {
        const char *before = i == 0 ? "" : choices[i + 1].word ? separator : last;
        length += (size_t)snprintf(words.text + length, sizeof words.text - length, "%s%s", before,
                                   choices[i].word);
        assert(length < sizeof words.text);
    }
    return words;
}

struct option_words actions_join(const struct action *actions, uint32_t mask, const char *last)
{
    struct option_choice names[ACTIONS_MAX + 1] = {0};
    size_t count = 0;
    for (int i = 0; actions[i].name; i++) {
        assert(i < ACTIONS_MAX);
        if (actions[i].summary && (mask == 0 || (mask & FOR(i)) != 0)) {
            names[count++].word = actions[i].name;
        }
    }
    return choices_join(names, ", ", last);
}

int actions_find(const struct action *actions, const char *name)
{
    for (int i = 0; actions && actions[i].name; i++) {
        if (strcmp(actions[i].name, name) == 0) {
            return i;
        }
    }
    return -1;
}
