// libfyaml's document stays in memory, and all texts point into it. Wherever the file has a list, a
// single text is allowed too.
#include "client-cli/connect/projection/projection_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libfyaml.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"
#include "proto/base/hash.h"
#include "proto/base/utf8.h"
#include "proto/yaml/yaml_size.h"

enum { FILE_BYTES_MAX = 1 << 20 };

struct reader {
    struct projection_file *file;
    bool is_sqlite;
    const char *key; // whose value is being read
    int line;        // of the last text that was read, from 1
    struct reason *reason;
};

// Returns NULL unless the node is a text that is not empty.
static const char *read_text(struct reader *reader, struct fy_node *node)
{
    size_t length = 0;
    if (!node || !fy_node_is_scalar(node) || !fy_node_get_scalar(node, &length) || length == 0) {
        return NULL;
    }
    const struct fy_mark *mark = fy_token_start_mark(fy_node_get_scalar_token(node));
    if (mark) {
        reader->line = mark->line + 1;
    }
    const char *text = fy_node_get_scalar0(node);
    return text && strlen(text) == length ? text : NULL;
}

typedef int text_found(struct reader *reader, struct statement_text text);

static int read_item(struct reader *reader, struct fy_node *node, text_found *found)
{
    const char *text = read_text(reader, node);
    if (!text) {
        return reason_set(reader->reason, ERR_INVALID, "'%s' needs a text or a list of texts",
                          reader->key);
    }
    enum fy_node_style style = fy_node_get_style(node);
    bool is_folded = style == FYNS_FOLDED || (style != FYNS_LITERAL && !strchr(text, '\n'));
    return found(reader, (struct statement_text){text, reader->is_sqlite, is_folded});
}

static int read_list(struct reader *reader, struct fy_node *node, text_found *found)
{
    if (!node || !fy_node_is_sequence(node)) {
        return read_item(reader, node, found);
    }
    int err = 0;
    for (int i = 0; err == 0 && i < fy_node_sequence_item_count(node); i++) {
        err = read_item(reader, fy_node_sequence_get_by_index(node, i), found);
    }
    return err;
}

typedef int value_found(struct reader *reader, struct fy_node *value);

static int read_mapping(struct reader *reader, struct fy_node *node, value_found *found,
                        const char *expected)
{
    if (!node || !fy_node_is_mapping(node)) {
        return reason_set(reader->reason, ERR_INVALID, "expected %s", expected);
    }
    int err = 0;
    void *position = NULL;
    struct fy_node_pair *pair;
    while (err == 0 && (pair = fy_node_mapping_iterate(node, &position)) != NULL) {
        reader->key = read_text(reader, fy_node_pair_key(pair));
        err = reader->key ? found(reader, fy_node_pair_value(pair))
                          : reason_set(reader->reason, ERR_INVALID, "expected %s", expected);
    }
    return err;
}

static int add_pattern(struct reader *reader, struct statement_text text)
{
    struct patterns *patterns = &reader->file->patterns;
    struct weir_reason why;
    if (weir_pattern_check(text.rest, &why) != 0) {
        return reason_set(reader->reason, ERR_INVALID, "'%s' is not a pattern: %s", text.rest,
                          why.text);
    }
    if (patterns->count == PATTERNS_MAX) {
        return reason_set(reader->reason, ERR_LIMIT, "too many patterns: at most %d", PATTERNS_MAX);
    }
    patterns->texts[patterns->count++] = text.rest;
    return 0;
}

static int add_table(struct reader *reader, struct statement_text text)
{
    struct projection_file *file = reader->file;
    if (statement_name_length(&text) != strlen(text.rest)) {
        return reason_set(reader->reason, ERR_INVALID,
                          "'%s' is not the name of a table: write a list such as [orders, items]",
                          text.rest);
    }
    if (file->tables_count == PROJECTION_TABLES_MAX) {
        return reason_set(reader->reason, ERR_LIMIT, "too many tables: at most %d",
                          PROJECTION_TABLES_MAX);
    }
    file->tables[file->tables_count++] = text.rest;
    return 0;
}

// Takes the step's statement, also after a failure.
static int add_step(struct projection_steps *steps, struct projection_step *step)
{
    struct projection_step *list = reallocarray(steps->list, steps->count + 1, sizeof *list);
    if (!list) {
        statement_deinit(&step->statement);
        return ERR_MEMORY;
    }
    steps->list = list;
    steps->list[steps->count++] = *step;
    return 0;
}

static int add_statements(struct reader *reader, struct projection_steps *steps, const char *type,
                          struct statement_text text)
{
    struct projection_step step = {.type = bytes_of_text(type), .line = reader->line};
    int result;
    while ((result = statement_take(&text, &step.statement, reader->reason)) == 0) {
        if (add_step(steps, &step) != 0) {
            return ERR_MEMORY;
        }
    }
    return result == STATEMENT_NONE ? 0 : result;
}

static int add_setup(struct reader *reader, struct statement_text text)
{
    return add_statements(reader, &reader->file->setup, "", text);
}

static int add_event(struct reader *reader, struct statement_text text)
{
    return add_statements(reader, &reader->file->events, reader->key, text);
}

// The hashes of the types are summed, so that their order in the file does not matter.
static void hash_steps(struct projection_file *file, const struct projection_steps *steps,
                       size_t first)
{
    uint64_t hash = 0;
    for (size_t i = first; i < steps->count; i++) {
        hash = hash64_keyed(steps->list[i].type, hash + steps->list[i].statement.hash);
    }
    file->hash += hash;
}

static int read_type(struct reader *reader, struct fy_node *value)
{
    struct projection_steps *events = &reader->file->events;
    size_t first = events->count;
    int err = read_list(reader, value, add_event);
    if (err == 0 && events->count == first) {
        err = add_step(events, &(struct projection_step){.type = bytes_of_text(reader->key)});
    }
    hash_steps(reader->file, events, first);
    return err;
}

static int read_section(struct reader *reader, struct fy_node *value)
{
    if (strcmp(reader->key, "namespaces") == 0) {
        const char *text = read_text(reader, value);
        if (text && strpbrk(text, ", \n")) { // valid as one pattern, but meant as several
            return reason_set(reader->reason, ERR_INVALID,
                              "write the patterns as a list, such as ['/orders/*', '/items/*']");
        }
        return read_list(reader, value, add_pattern);
    }
    if (strcmp(reader->key, "tables") == 0) {
        return read_list(reader, value, add_table);
    }
    if (strcmp(reader->key, "setup") == 0) {
        return read_list(reader, value, add_setup);
    }
    if (strcmp(reader->key, "events") == 0) {
        return read_mapping(reader, value, read_type, "indented lines of TYPE: SQL after 'events'");
    }
    return reason_set(reader->reason, ERR_INVALID,
                      "unknown key '%s': use namespaces, tables, setup and events", reader->key);
}

static bool lists_table(const struct projection_file *file, struct bytes name)
{
    for (size_t i = 0; i < file->tables_count; i++) {
        if (strlen(file->tables[i]) == name.length &&
            strncasecmp(file->tables[i], (const char *)name.data, name.length) == 0) {
            return true;
        }
    }
    return false;
}

static int check_sections(struct reader *reader)
{
    const struct projection_file *file = reader->file;
    const char *missing = file->patterns.count == 0 ? "namespaces"
                          : file->tables_count == 0 ? "tables"
                          : file->events.count == 0 ? "events"
                                                    : NULL;
    if (missing) {
        reader->line = 1;
        return reason_set(reader->reason, ERR_INVALID, "'%s' is missing or empty", missing);
    }
    for (size_t i = 0; i < file->setup.count; i++) {
        const struct statement *statement = &file->setup.list[i].statement;
        reader->line = file->setup.list[i].line;
        if (statement->parameters_count > 0) {
            return reason_set(reader->reason, ERR_INVALID,
                              "'setup' runs without an event, so it cannot have parameters");
        }
        // A table that survived a rebuild would get every event twice.
        if (statement->created.length > 0 && !lists_table(file, statement->created)) {
            return reason_set(reader->reason, ERR_INVALID,
                              "add '%.*s' to 'tables', so that --rebuild can clear it",
                              (int)statement->created.length,
                              (const char *)statement->created.data);
        }
    }
    return 0;
}

// libfyaml mistakes some invalid bytes for the end of the file. A no-break space, as copied from a
// web page, would silently become part of a type or a pattern.
static int check_characters(struct reader *reader, struct bytes text)
{
    for (size_t at = 0, step; at < text.length; at += step) {
        step = utf8_sequence(text.data + at, text.length - at);
        if (step == 0 || text.data[at] == '\0') {
            return reason_set(reader->reason, ERR_INVALID,
                              "this line is not UTF-8 text: save the file as UTF-8");
        }
        if (bytes_equal(bytes_of(text.data + at, step), bytes_of_text("\xc2\xa0"))) {
            return reason_set(reader->reason, ERR_INVALID,
                              "this line has a no-break space: type a plain space instead");
        }
        reader->line += text.data[at] == '\n';
    }
    reader->line = 1;
    return 0;
}

static int load_document(struct reader *reader, struct fy_diag *diag)
{
    struct projection_file *file = reader->file;
    struct fy_parse_cfg config = {.flags = FYPCF_QUIET | FYPCF_RESOLVE_DOCUMENT, .diag = diag};
    file->parser = fy_parser_create(&config);
    if (!file->parser || fy_parser_set_string(file->parser, (const char *)file->source.data,
                                              file->source.length) != 0) {
        return ERR_MEMORY;
    }
    file->document = fy_parse_load_document(file->parser);
    struct fy_document *second = file->document ? fy_parse_load_document(file->parser) : NULL;
    if (second) {
        fy_parse_document_destroy(file->parser, second);
        return reason_set(reader->reason, ERR_INVALID,
                          "the file has a second YAML document: remove the --- before it");
    }
    void *position = NULL;
    const struct fy_diag_error *error = fy_diag_errors_iterate(diag, &position);
    if (error) {
        reader->line = error->line;
        return reason_set(reader->reason, ERR_INVALID, "not valid YAML: %s", error->msg);
    }
    return 0;
}

static int read_source(struct reader *reader)
{
    struct projection_file *file = reader->file;
    int err = check_characters(reader, buffer_bytes(&file->source));
    if (err == 0) {
        err = yaml_size_check(buffer_bytes(&file->source), &reader->line, reader->reason);
    }
    if (err != 0) {
        return err;
    }
    struct fy_diag_cfg config;
    fy_diag_cfg_default(&config);
    config.fp = NULL;
    struct fy_diag *diag = fy_diag_create(&config);
    if (!diag) {
        return ERR_MEMORY;
    }
    fy_diag_set_collect_errors(diag, true);
    err = file->source.length > 0 ? load_document(reader, diag) : 0;
    fy_diag_destroy(diag); // the parser has its own reference
    if (err != 0) {
        return err;
    }
    err = read_mapping(reader, file->document ? fy_document_root(file->document) : NULL,
                       read_section, "the keys namespaces, tables, setup and events");
    hash_steps(file, &file->setup, 0);
    return err != 0 ? err : check_sections(reader);
}

int projection_file_load(const char *path, struct buffer *text)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    int error = fd >= 0 && read_whole(fd, FILE_BYTES_MAX, text) ? 0 : errno;
    if (fd >= 0) {
        close(fd);
    }
    return error;
}

enum run_outcome projection_file_read(struct projection_file *file, struct connect_run *run,
                                      bool is_sqlite)
{
    const char *path = run->options->file;
    if (buffer_append(&file->source, run->options->file_text) != 0) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    struct reason reason = {0};
    struct reader reader = {.file = file, .is_sqlite = is_sqlite, .line = 1, .reason = &reason};
    int err = read_source(&reader);
    if (err == ERR_MEMORY) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    return err == 0 ? RUN_OK : run_fail(run, RUN_STOP, "%s:%d: %s", path, reader.line, reason.text);
}

static void free_steps(struct projection_steps *steps)
{
    for (size_t i = 0; i < steps->count; i++) {
        statement_deinit(&steps->list[i].statement);
    }
    free(steps->list);
}

void projection_file_deinit(struct projection_file *file)
{
    free_steps(&file->setup);
    free_steps(&file->events);
    if (file->document) {
        fy_parse_document_destroy(file->parser, file->document);
    }
    fy_parser_destroy(file->parser);
    buffer_deinit(&file->source);
    *file = (struct projection_file){0};
}
