// A cursor also passes the events that match none of the link's patterns. So after the patterns
// have changed, only a cursor for each pattern tells which events were copied.

#include "client-cli/link/link_coverage.h"

#include <assert.h>
#include <stdlib.h>

#include "client-cli/common/views.h"
#include "proto/model/reading/resume_cursor.h"

void link_coverage_remove(struct link_coverage *coverage, size_t index)
{
    assert(index < coverage->count);
    struct link_coverage_entry *entry = &coverage->entries[index];
    free(entry->pattern);
    glob_free(entry->glob);
    version_vector_deinit(&entry->cursor);
    memmove(entry, entry + 1, (--coverage->count - index) * sizeof *entry);
}

void link_coverage_deinit(struct link_coverage *coverage)
{
    while (coverage->count > 0) {
        link_coverage_remove(coverage, coverage->count - 1);
    }
    free(coverage->entries);
    coverage->entries = NULL;
}

static struct link_coverage_entry *find_entry(const struct link_coverage *coverage,
                                              struct bytes pattern)
{
    for (size_t i = 0; i < coverage->count; i++) {
        if (bytes_equal(bytes_of_text(coverage->entries[i].pattern), pattern)) {
            return &coverage->entries[i];
        }
    }
    return NULL;
}

static int add_pattern(struct link_coverage *coverage, struct bytes pattern,
                       const struct version_vector *cursor, struct reason *reason)
{
    struct link_coverage_entry *entry = find_entry(coverage, pattern);
    if (entry) {
        return version_vector_merge(&entry->cursor, cursor);
    }
    if (coverage->count == LINK_COVERAGE_ENTRIES_MAX) {
        link_coverage_remove(coverage, 0);
    }
    entry = realloc(coverage->entries, (coverage->count + 1) * sizeof *entry);
    if (!entry) {
        return ERR_MEMORY;
    }
    coverage->entries = entry;
    entry += coverage->count++;
    *entry = (struct link_coverage_entry){.pattern =
                                              strndup((const char *)pattern.data, pattern.length)};
    int err = entry->pattern ? glob_compile_with(pattern, coverage->dots, &entry->glob, reason)
                             : ERR_MEMORY;
    if (err != 0) {
        link_coverage_remove(coverage, coverage->count - 1);
        return err;
    }
    return version_vector_copy(&entry->cursor, cursor);
}

int link_coverage_add(struct link_coverage *coverage, struct bytes patterns, struct bytes cursor,
                      struct reason *reason)
{
    struct version_vector vector = {0};
    int err = resume_cursor_parse(cursor, &vector, NULL, reason);
    for (size_t start = 0, end = 0; err == 0 && start < patterns.length; start = ++end) {
        while (end < patterns.length && patterns.data[end] != '\n') {
            end++;
        }
        err = add_pattern(coverage, bytes_of(patterns.data + start, end - start), &vector, reason);
    }
    version_vector_deinit(&vector);
    return err;
}

int link_coverage_cut(struct link_coverage *coverage, const char *cursor)
{
    struct version_vector bound = {0};
    int err = resume_cursor_parse(bytes_of_text(cursor), &bound, NULL, NULL);
    for (size_t i = 0; err == 0 && i < coverage->count; i++) {
        version_vector_cut(&coverage->entries[i].cursor, &bound);
    }
    version_vector_deinit(&bound);
    return err;
}

bool link_coverage_has(const struct link_coverage *coverage, struct weir_bytes name,
                       struct weir_id id)
{
    for (size_t i = 0; i < coverage->count; i++) {
        const struct link_coverage_entry *entry = &coverage->entries[i];
        if (version_vector_covers(&entry->cursor, id_from(id)) &&
            glob_matches(entry->glob, bytes_from(name))) {
            return true;
        }
    }
    return false;
}

bool link_coverage_includes(const struct link_coverage *coverage, struct weir_bytes pattern,
                            const char *cursor)
{
    struct glob *glob = NULL;
    struct version_vector vector = {0};
    bool is_valid = coverage->count > 0 &&
                    glob_compile_with(bytes_from(pattern), coverage->dots, &glob, NULL) == 0 &&
                    resume_cursor_parse(bytes_of_text(cursor), &vector, NULL, NULL) == 0;
    bool is_included = false;
    for (size_t i = 0; is_valid && !is_included && i < coverage->count; i++) {
        const struct link_coverage_entry *entry = &coverage->entries[i];
        is_included =
            glob_covers(entry->glob, glob) && version_vector_includes(&entry->cursor, &vector);
    }
    glob_free(glob);
    version_vector_deinit(&vector);
    return is_included;
}

int link_coverage_find(const struct link_coverage *coverage, const char *pattern,
                       struct version_vector *cursor)
{
    struct glob *glob = NULL;
    int err = glob_compile_with(bytes_of_text(pattern), coverage->dots, &glob, NULL);
    for (size_t i = 0; err == 0 && i < coverage->count; i++) {
        const struct link_coverage_entry *entry = &coverage->entries[i];
        if (strcmp(entry->pattern, pattern) == 0 || glob_covers(entry->glob, glob)) {
            err = version_vector_merge(cursor, &entry->cursor);
        }
    }
    glob_free(glob);
    return err == ERR_MEMORY ? err : 0;
}

bool link_coverage_may_overlap(const struct link_coverage_entry *entry, const char *const *patterns,
                               size_t count, enum dot_rule dots)
{
    bool may_overlap = false;
    for (size_t i = 0; !may_overlap && i < count; i++) {
        struct glob *glob = NULL;
        may_overlap = glob_compile_with(bytes_of_text(patterns[i]), dots, &glob, NULL) != 0 ||
                      glob_may_overlap(entry->glob, glob);
        glob_free(glob);
    }
    return may_overlap;
}

char *link_coverage_format_cursor(const struct version_vector *cursor)
{
    struct buffer text = {0};
    if (version_vector_format(cursor, &text) != 0 || buffer_append(&text, bytes_of("", 1)) != 0) {
        buffer_deinit(&text);
        return NULL;
    }
    return (char *)text.data;
}

int link_coverage_raise(const struct link_coverage *coverage, const char *cursor, char **raised_out)
{
    *raised_out = NULL;
    if (coverage->count == 0) {
        return 0;
    }
    struct version_vector vector = {0};
    bool is_raised = false;
    int err = resume_cursor_parse(bytes_of_text(cursor), &vector, NULL, NULL);
    for (size_t i = 0; err == 0 && i < coverage->count; i++) {
        is_raised |= !version_vector_includes(&vector, &coverage->entries[i].cursor);
        err = version_vector_merge(&vector, &coverage->entries[i].cursor);
    }
    if (err == 0 && is_raised) {
        *raised_out = link_coverage_format_cursor(&vector);
        err = *raised_out ? 0 : ERR_MEMORY;
    }
    version_vector_deinit(&vector);
    return err;
}
