// argp lays out the options and paragraphs of --help, so ARGP_HELP_FMT sets their width.

#include "client-cli/common/command_help.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>

#include "client-cli/common/option_list.h"

enum { BRIEF_EXAMPLES_MAX = 3, NAME_SIZE = 64, HELP_SIZE = 512 };

static const char *const task_titles[TASKS_COUNT] = {
    [TASK_WRITE] = "Write events", [TASK_READ] = "Read events",      [TASK_WORK] = "Process events",
    [TASK_OPERATE] = "Operate",    [TASK_COPY] = "Back up and copy", [TASK_OTHER] = "Other",
};

// "weir", "weir get" or "weir blob put".
static void format_name(const struct command *command, int action, char out[NAME_SIZE])
{
    snprintf(out, NAME_SIZE, "weir%s%s%s%s", command->name[0] ? " " : "", command->name,
             action < 0 ? "" : " ", action < 0 ? "" : command->syntax->actions[action].name);
}

static bool is_shown(const struct action *actions, int index, int action)
{
    return action < 0 ? actions[index].summary != NULL : index == action;
}

static void print_forms(const struct command *command, int action)
{
    const struct syntax *syntax = command->syntax;
    const char *lead = "Usage:";
    char name[NAME_SIZE];
    format_name(command, -1, name);
    if (syntax->actions && (action >= 0 || !syntax->usage)) {
        for (int i = 0; syntax->actions[i].name; i++) {
            const struct action *form = &syntax->actions[i];
            if (is_shown(syntax->actions, i, action)) {
                printf("%s %s [OPTION...] %s%s%s\n", lead, name, form->name,
                       form->usage[0] ? " " : "", form->usage);
                lead = "  or: ";
            }
        }
        return;
    }
    const char *line = syntax->usage ? syntax->usage : "";
    do {
        int length = (int)strcspn(line, "\n");
        printf("%s %s [OPTION...]%s%.*s\n", lead, name, length > 0 ? " " : "", length, line);
        lead = "  or: ";
        line += length;
    } while (*line++);
}

static void print_wrapped(const char *text)
{
    char name[] = "weir";
    argp_help(&(struct argp){.doc = text}, stdout, ARGP_HELP_PRE_DOC, name);
}

static void print_summary(const struct command *command, int action)
{
    const char *text = action < 0 ? command->summary : command->syntax->actions[action].summary;
    if (text) {
        printf("%c%s.\n", toupper((unsigned char)text[0]), text + 1);
    }
}

static void print_commands(const struct cli *cli, bool is_brief)
{
    for (enum task task = 0; task < TASKS_COUNT; task++) {
        printf(is_brief ? "\n  %-17s" : "\n%s:\n", task_titles[task]);
        for (const struct command *const *command = cli->commands; *command; command++) {
            if ((*command)->task == task && is_brief) {
                printf(" %s", (*command)->name);
            } else if ((*command)->task == task) {
                printf("  weir %-13s %s\n", (*command)->name, (*command)->summary);
            }
        }
    }
    fputs(is_brief ? "\n" : "", stdout);
}

static void print_actions(const struct action *actions)
{
    puts("\nActions:");
    for (; actions->name; actions++) {
        if (actions->summary) {
            printf("  %-13s %s\n", actions->name, actions->summary);
        }
    }
}

static void print_examples(const struct command *command, int action, size_t count_max)
{
    char name[NAME_SIZE];
    format_name(command, action, name);
    const char *words = name + strlen("weir");
    size_t count = 0;
    for (const char *const *line = command->syntax->examples; *line && count < count_max; line++) {
        const char *found = strstr(*line, words);
        if (action < 0 || (found && !isalpha((unsigned char)found[strlen(words)]))) {
            printf("%s  %s\n", count++ == 0 ? "\nExamples:\n" : "", *line);
        }
    }
}

static int first_clause_length(const char *help)
{
    int length = 0;
    while (help[length] && !(strchr(".;", help[length]) && help[length + 1] == ' ') &&
           strncmp(help + length, " (default", strlen(" (default")) != 0) {
        length++;
    }
    return length;
}

static void print_usual_options(const struct syntax *syntax, int action)
{
    struct option_list list;
    option_list_init(&list, syntax);
    const char *heading = "\nUsual options:\n";
    for (size_t i = 0; i < list.count; i++) {
        const struct option_row *row = list.entries[i].row;
        if (!row->is_usual || !option_entry_is_for(&list.entries[i], action)) {
            continue;
        }
        char letter[] = {'-', row->letter, ',', '\0'};
        char name[NAME_SIZE];
        snprintf(name, sizeof name, row->has_optional_argument ? "--%s[=%s]" : "--%s %s", row->name,
                 row->argument ? row->argument : "");
        printf("%s  %3s %-21s  %.*s\n", heading, row->letter ? letter : "", name,
               first_clause_length(row->help), row->help);
        heading = "";
    }
}

void command_help_brief(const struct cli *cli, const struct command *command, int action)
{
    char name[NAME_SIZE];
    format_name(command, action, name);
    if (command->syntax->actions && action < 0) {
        printf("Usage: %s ACTION [OPTION...]\n", name);
        print_summary(command, action);
        print_actions(command->syntax->actions);
        print_examples(command, action, BRIEF_EXAMPLES_MAX);
        printf("\nOne action:  %s ACTION -h\nAll options: %s --help\n", name, name);
        return;
    }
    print_forms(command, action);
    print_summary(command, action);
    if (command == cli->program) {
        print_commands(cli, true);
    }
    print_examples(command, action, BRIEF_EXAMPLES_MAX);
    print_usual_options(command->syntax, action);
    printf("\n%sAll options: %s --help\n",
           command == cli->program ? "One command: weir COMMAND -h\n" : "", name);
}

// The visible options of an action, with headings, for argp_help.
struct page {
    struct argp_option table[ARGP_OPTIONS_MAX + 1];
    char texts[ARGP_OPTIONS_MAX][HELP_SIZE];
    size_t count;
};

// Adds an option or a heading. If it is only for the actions in `mask`, its text names them.
static void page_add(struct page *page, struct argp_option option, const struct action *actions,
                     uint32_t mask)
{
    char *text = page->texts[page->count];
    bool is_heading = option.key == 0;
    int length = mask == 0 ? snprintf(text, HELP_SIZE, is_heading ? "%s:" : "%s", option.doc)
                           : snprintf(text, HELP_SIZE, is_heading ? "%s, for %s:" : "%s. For %s",
                                      option.doc, actions_join(actions, mask, " and ").text);
    assert(length < HELP_SIZE);
    option.doc = text;
    page->table[page->count++] = option;
}

static void print_options(const struct command *command, int action, unsigned flags)
{
    const struct action *actions = command->syntax->actions;
    struct option_list list;
    struct page page = {0};
    const struct option_group *groups[OPTIONS_MAX + 1] = {0}; // by rank; 0 is for no group
    option_list_init(&list, command->syntax);
    for (size_t i = 0; i < list.count; i++) {
        const struct option_entry *entry = &list.entries[i];
        const struct option_group *group = entry->row->group;
        if (!entry->row->help || !option_entry_is_for(entry, action)) {
            continue;
        }
        int rank = group ? 1 : 0;
        while (groups[rank] && groups[rank] != group) {
            rank++;
        }
        int position = entry->use.set == &help_option_set ? -1 : 1 + rank; // as argp places --help
        uint32_t shared = group ? group->actions | entry->use.actions : 0;
        if (group && !groups[rank]) {
            groups[rank] = group;
            page_add(&page, (struct argp_option){.doc = group->title, .group = position}, actions,
                     action < 0 ? shared : 0);
        }
        struct argp_option option = option_entry_to_argp(entry);
        option.group = position;
        page_add(&page, option, actions,
                 action < 0 && entry->actions != shared ? entry->actions : 0);
    }
    char name[NAME_SIZE];
    format_name(command, action, name);
    const char *operands = action >= 0 ? actions[action].usage
                           : actions   ? "ACTION"
                                       : command->syntax->usage;
    argp_help(&(struct argp){.options = page.table, .args_doc = operands}, stdout, flags, name);
}

void command_help_full(const struct cli *cli, const struct command *command, int action)
{
    const struct syntax *syntax = command->syntax;
    print_forms(command, action);
    if (action < 0 && syntax->description) {
        print_wrapped(syntax->description);
    } else {
        print_summary(command, action);
    }
    if (command == cli->program) {
        print_commands(cli, false);
    } else if (syntax->actions && action < 0) {
        print_actions(syntax->actions);
    }
    putchar('\n');
    print_options(command, action, ARGP_HELP_LONG);
    for (int i = 0; syntax->actions && syntax->actions[i].name; i++) {
        if (syntax->actions[i].details && is_shown(syntax->actions, i, action)) {
            putchar('\n');
            print_wrapped(syntax->actions[i].details);
        }
    }
    if (syntax->notes) {
        putchar('\n');
        print_wrapped(syntax->notes);
    }
    if (command != cli->program) { // its examples would look like more entries of its list
        print_examples(command, action, SYNTAX_EXAMPLES_MAX);
    }
}

void command_help_usage(const struct command *command, int action)
{
    print_options(command, action, ARGP_HELP_USAGE);
}

void command_help_version(void)
{
    puts("weir " WEIR_VERSION);
}
