// The configuration file: YAML, read by libfyaml. The document is walked once; every error names
// file, line and column. A list must be a list, and a key that is not known is an error; quotes
// mean nothing.
#include <errno.h>
#include <libfyaml.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "proto/base/utf8.h"
#include "proto/yaml/yaml_size.h"
#include "server/config/config.h"

enum { FILE_BYTES_MAX = 1 << 20 };

struct reader {
    struct config *config;
    const char *path;
    struct reason *reason;
};

static bool is_plain(struct fy_node *node)
{
    return fy_node_get_style(node) == FYNS_PLAIN;
}

// A value or a document without a word.
static bool is_empty(struct fy_node *node)
{
    size_t length = 1;
    return node == NULL || (fy_node_is_scalar(node) && is_plain(node) &&
                            fy_node_get_scalar(node, &length) != NULL && length == 0);
}

// Line and column of a node, counted from 1; those of `key` where the node has no mark of its own.
static struct fy_mark mark_of(struct fy_node *node, struct fy_node *key)
{
    struct fy_mark mark = {0};
    struct fy_token *token = is_empty(node) ? NULL : fy_node_get_scalar_token(node);
    if (token == NULL && key != NULL) {
        token = fy_node_get_scalar_token(key);
    }
    const struct fy_mark *start = token == NULL ? NULL : fy_token_start_mark(token);
    if (start != NULL) {
        mark = *start;
    }
    mark.line++;
    mark.column++;
    if (node != NULL && mark.column > 1 &&
        (fy_node_get_style(node) == FYNS_SINGLE_QUOTED ||
         fy_node_get_style(node) == FYNS_DOUBLE_QUOTED)) {
        mark.column--; // a quoted token begins behind its quote
    }
    return mark;
}

static int fail_at(struct reader *reader, struct fy_node *node, struct fy_node *key,
                   const char *text)
{
    struct fy_mark mark = mark_of(node, key);
    return reason_set(reader->reason, ERR_INVALID, "%s:%d:%d: %s", reader->path, mark.line,
                      mark.column, text);
}

// Copies a scalar's text; false: it is no scalar, or does not fit.
static bool scalar_text(struct fy_node *node, char *out, size_t size)
{
    size_t length = 0;
    const char *text =
        node == NULL || fy_node_is_alias(node) ? NULL : fy_node_get_scalar(node, &length);
    if (text == NULL || length >= size || memchr(text, '\0', length) != NULL) {
        return false;
    }
    memcpy(out, text, length);
    out[length] = '\0';
    return true;
}

// Sets one value, or one element of a list; `prefix` stands before the scalar's text.
static int set_scalar(struct reader *reader, enum config_key key, struct fy_node *name,
                      struct fy_node *node, const char *prefix)
{
    char value[CONFIG_PATH_BYTES_MAX + 2];
    char text[CONFIG_PATH_BYTES_MAX + 64];
    struct reason why = {0};
    const char *key_name = config_key_name(key);
    bool is_scalar = scalar_text(node, value, sizeof value);
    if (node == NULL ||
        (is_scalar && is_plain(node) &&
         (value[0] == '\0' || strcmp(value, "~") == 0 || strcasecmp(value, "null") == 0))) {
        reason_set(&why, ERR_INVALID, "%s: missing value", key_name);
        return fail_at(reader, name, name, why.text);
    }
    if (!is_scalar) {
        reason_set(&why, ERR_INVALID, "%s: must be %s", key_name,
                   config_key_is_number(key) ? "a number" : "text");
        return fail_at(reader, node, name, why.text);
    }
    snprintf(text, sizeof text, "%s%s", prefix, value);
    struct config_source source = {.origin = CONFIG_FROM_FILE,
                                   .line = (unsigned)mark_of(name, node).line};
    int err = config_set(reader->config, key, source, text, &why);
    return err == 0 ? 0 : fail_at(reader, node, name, why.text);
}

static int set_list(struct reader *reader, enum config_key key, struct fy_node *name,
                    struct fy_node *node)
{
    struct reason why = {0};
    if (node == NULL || !fy_node_is_sequence(node)) {
        char word[128];
        bool is_word = scalar_text(node, word, sizeof word);
        reason_set(&why, ERR_INVALID, "%s: must be a list%s%s%s", config_key_name(key),
                   is_word ? ", for example ['" : "", is_word ? word : "", is_word ? "']" : "");
        return fail_at(reader, node, name, why.text);
    }
    struct config_source source = {.origin = CONFIG_FROM_FILE,
                                   .line = (unsigned)mark_of(name, NULL).line};
    config_clear_list(reader->config, key, source);
    void *position = NULL;
    struct fy_node *item;
    while ((item = fy_node_sequence_iterate(node, &position)) != NULL) {
        int err = set_scalar(reader, key, name, item, "");
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static int set_log_parts(struct reader *reader, struct fy_node *name, struct fy_node *node)
{
    if (node == NULL || !fy_node_is_mapping(node)) {
        return fail_at(reader, node, name,
                       "log.parts: must be a mapping, for example {store: debug}");
    }
    void *position = NULL;
    struct fy_node_pair *pair;
    while ((pair = fy_node_mapping_iterate(node, &position)) != NULL) {
        char part[64];
        char prefix[66];
        struct fy_node *part_name = fy_node_pair_key(pair);
        if (!scalar_text(part_name, part, sizeof part)) {
            return fail_at(reader, part_name, name, "log.parts: a part's name must be a word");
        }
        snprintf(prefix, sizeof prefix, "%s=", part);
        int err = set_scalar(reader, CONFIG_LOG_PARTS, part_name, fy_node_pair_value(pair), prefix);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static int set_pair(struct reader *reader, const char *section, struct fy_node_pair *pair)
{
    char word[64];
    char name[128];
    struct reason why = {0};
    struct fy_node *key_node = fy_node_pair_key(pair);
    struct fy_node *value = fy_node_pair_value(pair);
    enum config_key key;
    if (!scalar_text(key_node, word, sizeof word)) {
        return fail_at(reader, key_node, value, "a key must be a word");
    }
    snprintf(name, sizeof name, "%s%s", section, word);
    if (config_key_find(name, &key) == CONFIG_UNKNOWN) {
        const char *similar = config_key_similar(name);
        reason_set(&why, ERR_INVALID, "unknown key '%s'%s%s%s", name,
                   similar == NULL ? "" : "; did you mean '", similar == NULL ? "" : similar,
                   similar == NULL ? "" : "'?");
        return fail_at(reader, key_node, NULL, why.text);
    }
    if (key == CONFIG_LOG_PARTS) {
        return set_log_parts(reader, key_node, value);
    }
    if (config_key_is_list(key)) {
        return set_list(reader, key, key_node, value);
    }
    return set_scalar(reader, key, key_node, value, "");
}

static int walk(struct reader *reader, struct fy_node *root)
{
    void *position = NULL;
    struct fy_node_pair *pair;
    if (!fy_node_is_mapping(root)) {
        return fail_at(reader, root, NULL,
                       "must consist of keys with values, for example port: 3000");
    }
    while ((pair = fy_node_mapping_iterate(root, &position)) != NULL) {
        char word[64];
        struct fy_node *section = fy_node_pair_value(pair);
        if (!scalar_text(fy_node_pair_key(pair), word, sizeof word) || strcmp(word, "log") != 0) {
            int err = set_pair(reader, "", pair);
            if (err != 0) {
                return err;
            }
            continue;
        }
        if (section == NULL || !fy_node_is_mapping(section)) {
            return fail_at(reader, section, fy_node_pair_key(pair),
                           "log: must be a mapping, for example {level: debug}");
        }
        void *inner = NULL;
        struct fy_node_pair *inner_pair;
        while ((inner_pair = fy_node_mapping_iterate(section, &inner)) != NULL) {
            int err = set_pair(reader, "log.", inner_pair);
            if (err != 0) {
                return err;
            }
        }
    }
    return 0;
}

// What libfyaml has to say about a file that is no YAML.
static int fail_by_parser(struct reader *reader, struct fy_diag *diag)
{
    void *position = NULL;
    struct fy_diag_error *error = fy_diag_errors_iterate(diag, &position);
    if (error == NULL || error->msg == NULL) {
        return reason_set(reader->reason, ERR_INVALID, "%s: is not valid YAML", reader->path);
    }
    return reason_set(reader->reason, ERR_INVALID, "%s:%d:%d: %s", reader->path, error->line,
                      error->column, error->msg);
}

// One document is all that is read, so whatever stands behind it must be nothing.
static int parse_documents(struct reader *reader, struct fy_parser *parser, struct fy_diag *diag)
{
    int err = 0;
    for (unsigned count = 0; err == 0; count++) {
        struct fy_document *document = fy_parse_load_document(parser);
        struct fy_node *root = document == NULL ? NULL : fy_document_root(document);
        if (document == NULL) {
            return fy_diag_got_error(diag) ? fail_by_parser(reader, diag) : 0;
        }
        if (!is_empty(root) && count == 0) {
            err = walk(reader, root);
        } else if (!is_empty(root)) {
            const struct fy_mark *start =
                fy_document_state_start_mark(fy_document_get_document_state(document));
            err = reason_set(reader->reason, ERR_INVALID,
                             "%s:%d: a second document begins here, and only the first would be "
                             "read: remove this line",
                             reader->path, start == NULL ? 1 : start->line + 1);
        }
        fy_parse_document_destroy(parser, document);
    }
    return err;
}

static int parse_text(struct reader *reader, const char *text, size_t length)
{
    int line = 1;
    struct reason why = {0};
    int err = yaml_size_check(bytes_of(text, length), &line, &why);
    if (err != 0) {
        return reason_set(reader->reason, err, "%s:%d: %s", reader->path, line, why.text);
    }
    struct fy_diag_cfg diag_config;
    fy_diag_cfg_default(&diag_config);
    diag_config.fp = NULL;
    struct fy_diag *diag = fy_diag_create(&diag_config);
    if (diag == NULL) {
        return reason_set(reader->reason, ERR_MEMORY, "%s: out of memory", reader->path);
    }
    fy_diag_set_collect_errors(diag, true);
    struct fy_parse_cfg parse_config = {.flags = FYPCF_DEFAULT_PARSE | FYPCF_QUIET, .diag = diag};
    struct fy_parser *parser = fy_parser_create(&parse_config);
    err = parser == NULL || fy_parser_set_string(parser, text, length) != 0
              ? reason_set(reader->reason, ERR_MEMORY, "%s: out of memory", reader->path)
              : parse_documents(reader, parser, diag);
    fy_parser_destroy(parser);
    fy_diag_destroy(diag);
    return err;
}

// libfyaml takes some of what is not UTF-8 for the end of the file.
static int check_encoding(const struct reader *reader, const char *text, size_t length)
{
    const uint8_t *bytes = (const uint8_t *)text;
    unsigned line = 1;
    if (length >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0 ||
                        memchr(text, '\0', 2) != NULL)) {
        return reason_set(reader->reason, ERR_INVALID,
                          "%s:1: this is UTF-16 text, which some editors call Unicode: save it as "
                          "UTF-8",
                          reader->path);
    }
    for (size_t at = 0, step; at < length; at += step) {
        step = utf8_sequence(bytes + at, length - at);
        if (step == 0 || text[at] == '\0') {
            return reason_set(reader->reason, ERR_INVALID,
                              "%s:%u: this line is not UTF-8 text: save the file as UTF-8",
                              reader->path, line);
        }
        line += text[at] == '\n';
    }
    return 0;
}

// Copied from a web page, a blank may be one that YAML takes for a letter: what it says then is no
// help.
static int explain_blanks(const struct reader *reader, const char *text, size_t length, int err)
{
    static const char NO_BREAK_SPACE[] = "\xc2\xa0";
    const char *found = memmem(text, length, NO_BREAK_SPACE, 2);
    if (err != ERR_INVALID || found == NULL ||
        (found > text && strchr(" :-\n", found[-1]) == NULL)) {
        return err;
    }
    unsigned line = 1;
    for (const char *at = text; at < found; at++) {
        line += *at == '\n';
    }
    return reason_set(reader->reason, err,
                      "%s:%u: this line has a no-break space, which YAML takes for a letter: type "
                      "a plain space instead",
                      reader->path, line);
}

int config_read_file(struct config *config, const char *path, struct reason *reason)
{
    struct reader reader = {.config = config, .path = path, .reason = reason};
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return reason_set(reason, ERR_INVALID, "%s: cannot read the configuration: %s", path,
                          strerror(errno));
    }
    char *text = malloc(FILE_BYTES_MAX);
    size_t length = text == NULL ? 0 : fread(text, 1, FILE_BYTES_MAX, file);
    int err;
    if (text == NULL) {
        err = reason_set(reason, ERR_MEMORY, "%s: out of memory", path);
    } else if (ferror(file) != 0) {
        err = reason_set(reason, ERR_INVALID, "%s: cannot read the configuration: %s", path,
                         strerror(errno));
    } else if (length == FILE_BYTES_MAX) {
        err = reason_set(reason, ERR_INVALID, "%s: too large for a configuration file", path);
    } else {
        err = check_encoding(&reader, text, length);
        if (err == 0 && length > 0) {
            err = explain_blanks(&reader, text, length, parse_text(&reader, text, length));
        }
    }
    free(text);
    fclose(file);
    return err;
}
