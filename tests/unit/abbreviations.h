// Checks that abbreviations of long options that a released version took keep their meaning.
//
// argp takes any unambiguous prefix, so a new option can break a script that abbreviates an old
// one. If a test fails for that reason, add the abbreviation to the old option's `aliases`, or in
// the server as a hidden option. When a version is released, add its new options to the lists.
#pragma once

#include <argp.h>

#include "tests/unit/check_main.h"

struct option_match {
    const struct argp *table;
    const char *name;
    int key;
    bool is_exact;
    bool is_ambiguous;
};

// As getopt_long does it: the first exact match, or else the only option with that prefix.
static inline void option_match_find(const struct argp *table, const char *text,
                                     struct option_match *match)
{
    const struct argp_option *option = table->options;
    for (; option && (option->name || option->key || option->doc || option->group); option++) {
        if (match->is_exact || !option->name || strncmp(option->name, text, strlen(text)) != 0) {
            continue;
        }
        bool is_exact = strcmp(option->name, text) == 0;
        if (is_exact || !match->table) {
            *match = (struct option_match){table, option->name, option->key, is_exact, false};
        } else if (strcmp(match->name, option->name) != 0) { // argp drops a repeated name
            match->is_ambiguous |= match->table != table || match->key != option->key;
        }
    }
    for (const struct argp_child *child = table->children; child && child->argp; child++) {
        option_match_find(child->argp, text, match);
    }
}

static inline bool abbreviation_means(const struct argp *argp, const char *text, const char *name)
{
    static const struct argp_option built_in[] = {{"help", 1},         {"usage", 2}, {"version", 3},
                                                  {"program-name", 4}, {"HANG", 5},  {0}};
    const struct argp_child children[] = {{argp}, {0}};
    const struct argp all = {.options = built_in, .children = children};
    struct option_match found = {0};
    struct option_match meant = {0};
    option_match_find(&all, text, &found);
    option_match_find(&all, name, &meant);
    return meant.is_exact && !found.is_ambiguous && found.table == meant.table &&
           found.key == meant.key;
}

// `recorded` has words between spaces. "na|mespace": --na and all longer prefixes mean --namespace.
// "s=socket": --s means --socket. Prints each abbreviation that broke, and returns their number.
static inline unsigned abbreviations_count_broken(const char *program, const struct argp *argp,
                                                  const char *recorded)
{
    unsigned broken = 0;
    char word[64];
    for (int used; sscanf(recorded, "%63s%n", word, &used) == 1; recorded += used) {
        char name[sizeof word];
        char text[sizeof word];
        int shortest = (int)strcspn(word, "|=");
        ck_assert_msg(word[shortest] != '\0', "%s has neither | nor =", word);
        bool is_range = word[shortest] == '|';
        snprintf(name, sizeof name, "%.*s%s", is_range ? shortest : 0, word, word + shortest + 1);
        for (int length = shortest; length <= (is_range ? (int)strlen(name) : shortest); length++) {
            snprintf(text, sizeof text, "%.*s", length, name);
            if (!abbreviation_means(argp, text, name)) {
                printf("# %s --%s no longer means --%s\n", program, text, name);
                broken++;
            }
        }
    }
    fflush(stdout);
    return broken;
}
