// Judges statements by their keywords. A keyword inside a quote or a comment only makes the answer
// more cautious.
#include "client-cli/connect/projection/projection_setup.h"

#include <ctype.h>
#include <strings.h>

static size_t word_length(const char *at)
{
    size_t length = 0;
    while (isalnum((uint8_t)at[length]) || at[length] == '_') {
        length++;
    }
    return length;
}

static const char *skip_blanks(const char *at)
{
    for (;;) {
        at += strspn(at, " \t\r\n");
        const char *end = strncmp(at, "--", 2) == 0   ? strchr(at, '\n')
                          : strncmp(at, "/*", 2) == 0 ? strstr(at + 2, "*/")
                                                      : NULL;
        if (!end) {
            return at;
        }
        at = end + (*end == '*' ? 2 : 1);
    }
}

// The keywords are separated by spaces.
static bool is_keyword(const char *at, const char *keywords)
{
    size_t length = word_length(at);
    for (const char *each = keywords; *each; each += strspn(each, " ")) {
        size_t each_length = strcspn(each, " ");
        if (each_length == length && strncasecmp(at, each, length) == 0) {
            return true;
        }
        each += each_length;
    }
    return false;
}

static bool mentions_keyword(const struct projection_step *step, const char *keywords)
{
    for (const char *at = step->statement.sql; *at; at += word_length(at) ? word_length(at) : 1) {
        if (is_keyword(at, keywords)) {
            return true;
        }
    }
    return false;
}

static bool begins_with(const struct projection_step *step, const char *keywords)
{
    return is_keyword(skip_blanks(step->statement.sql), keywords);
}

static bool creates_kind(const struct projection_step *step, const char *kinds)
{
    if (!begins_with(step, "CREATE")) {
        return false;
    }
    const char *at = skip_blanks(step->statement.sql);
    while (is_keyword(at, "CREATE OR REPLACE UNIQUE RECURSIVE")) {
        at = skip_blanks(at + word_length(at));
    }
    return is_keyword(at, kinds);
}

// Within the list of columns, AS belongs to a cast or a generated column.
static bool has_query(const struct projection_step *step)
{
    int depth = 0;
    for (const char *at = skip_blanks(step->statement.sql); *at; at = skip_blanks(at + 1)) {
        if (depth == 0 && is_keyword(at, "AS")) {
            return true;
        }
        depth += (*at == '(') - (*at == ')');
        if (word_length(at) > 0) {
            at += word_length(at) - 1;
        } else if (strchr("'\"`", *at) && !(at = strchr(at + 1, *at))) {
            return true;
        }
    }
    return depth != 0;
}

// CREATE TABLE AS, or a materialized view.
static bool creates_rows(const struct projection_step *step)
{
    return step->statement.created.length > 0 && !creates_kind(step, "VIEW") && has_query(step);
}

bool setup_step_find_object(const struct projection_step *step, struct setup_object *object_out)
{
    const char *kind = creates_kind(step, "SEQUENCE") ? "SEQUENCE "
                       : creates_kind(step, "TYPE")   ? "TYPE "
                       : creates_kind(step, "DOMAIN") ? "DOMAIN "
                                                      : NULL;
    if (!kind) {
        return false;
    }
    const char *at = skip_blanks(skip_blanks(step->statement.sql) + strlen("CREATE"));
    at = skip_blanks(at + word_length(at));
    bool may_exist = is_keyword(at, "IF");
    while (may_exist && is_keyword(at, "IF NOT EXISTS")) {
        at = skip_blanks(at + word_length(at));
    }
    size_t length = statement_name_length(&(struct statement_text){.rest = at});
    if (length == 0 || length >= SETUP_NAME_SIZE) {
        return false;
    }
    *object_out = (struct setup_object){
        .kind = kind, .is_sequence = creates_kind(step, "SEQUENCE"), .may_exist = may_exist};
    memcpy(object_out->name, at, length);
    return true;
}

const char *setup_step_missing_clause(const struct projection_step *step)
{
    if (creates_kind(step, "FUNCTION PROCEDURE") &&
        !is_keyword(skip_blanks(skip_blanks(step->statement.sql) + strlen("CREATE")), "OR")) {
        return "CREATE OR REPLACE";
    }
    return creates_kind(step, "SCHEMA EXTENSION") && !mentions_keyword(step, "EXISTS")
               ? "IF NOT EXISTS"
               : NULL;
}

bool setup_step_is_seed(const struct projection_step *step)
{
    return begins_with(step, "INSERT UPDATE DELETE REPLACE WITH");
}

bool setup_drops(const struct projection_steps *setup, const char *kind)
{
    for (size_t i = 0; i < setup->count; i++) {
        const struct projection_step *step = &setup->list[i];
        if (begins_with(step, "DROP") &&
            (mentions_keyword(step, kind) || mentions_keyword(step, "SCHEMA"))) {
            return true;
        }
    }
    return false;
}

const struct projection_step *setup_find_unrepeatable(const struct projection_steps *setup)
{
    bool has_seeds = false;
    for (size_t i = 0; i < setup->count; i++) {
        const struct projection_step *step = &setup->list[i];
        if (setup_step_is_seed(step)) {
            has_seeds = true;
            continue;
        }
        // A seed must meet the same triggers and columns as at first.
        bool is_late = has_seeds &&
                       (mentions_keyword(step, "TRIGGER RULE") || begins_with(step, "ALTER DROP"));
        // Emptying a table restarts only its own sequences, and only at their first value.
        bool sets_sequence = (begins_with(step, "DROP") && mentions_keyword(step, "SEQUENCE")) ||
                             (begins_with(step, "ALTER") && mentions_keyword(step, "RESTART"));
        if (is_late || sets_sequence || creates_rows(step) ||
            !begins_with(step, "CREATE ALTER DROP GRANT REVOKE COMMENT ANALYZE")) {
            return step;
        }
    }
    return NULL;
}
