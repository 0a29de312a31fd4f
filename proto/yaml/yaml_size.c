// libfyaml resolves an alias by copying, so ten nested aliases can take all memory. This pass reads
// only the parser's events, and adds up the sizes that the copies would have. It also refuses the
// library's extensions, aliases that are paths or precede their anchors, whose sizes are unknown.

#include "proto/yaml/yaml_size.h"

#include <assert.h>
#include <libfyaml.h>
#include <sys/param.h>

#include "proto/base/hash.h"

struct size {
    size_t values;
    size_t text_bytes;
};

// A name may be defined several times. It then has the largest of these sizes.
struct anchor {
    uint64_t name_hash;
    struct size size;
    unsigned open_count; // of its values that have not ended
};

struct open_value {
    struct size before; // the total at its start
    bool has_anchor;
    size_t anchor; // an index
};

struct measure {
    struct size total;
    struct buffer anchors; // of struct anchor
    struct open_value open[YAML_DEPTH_MAX];
    size_t depth;
    struct reason *reason;
};

static struct bytes text_of(struct fy_token *token)
{
    size_t length = 0;
    const char *text = token ? fy_token_get_text(token, &length) : NULL;
    return text ? bytes_of(text, length) : bytes_of_text("");
}

static size_t count_anchors(const struct measure *measure)
{
    return measure->anchors.length / sizeof(struct anchor);
}

static struct anchor *anchor_at(const struct measure *measure, size_t index)
{
    assert(index < count_anchors(measure));
    return (struct anchor *)(void *)measure->anchors.data + index;
}

// Returns the number of anchors if the name is unknown.
static size_t find_anchor(const struct measure *measure, uint64_t name_hash)
{
    size_t index = 0;
    while (index < count_anchors(measure) && anchor_at(measure, index)->name_hash != name_hash) {
        index++;
    }
    return index;
}

static int add_size(struct measure *measure, struct size size)
{
    measure->total.values += size.values;
    measure->total.text_bytes += size.text_bytes;
    if (measure->total.values <= YAML_VALUES_MAX &&
        measure->total.text_bytes <= YAML_TEXT_BYTES_MAX) {
        return 0;
    }
    return reason_set(measure->reason, ERR_INVALID,
                      "the file has over %d values or %d MiB of text, counting each alias as a "
                      "copy: use fewer aliases or values",
                      YAML_VALUES_MAX, YAML_TEXT_BYTES_MAX >> 20);
}

// `name` is NULL for a value without an anchor.
static int begin_value(struct measure *measure, struct fy_token *name, size_t text_bytes)
{
    if (measure->depth == YAML_DEPTH_MAX) {
        return reason_set(measure->reason, ERR_INVALID, "values are nested more than %d deep",
                          YAML_DEPTH_MAX);
    }
    struct open_value value = {.before = measure->total, .has_anchor = name != NULL};
    if (name) {
        const struct anchor anchor = {.name_hash = hash64(text_of(name))};
        value.anchor = find_anchor(measure, anchor.name_hash);
        if (value.anchor == count_anchors(measure) &&
            buffer_append(&measure->anchors, bytes_of(&anchor, sizeof anchor)) != 0) {
            return reason_set(measure->reason, ERR_MEMORY, "out of memory");
        }
        anchor_at(measure, value.anchor)->open_count++;
    }
    measure->open[measure->depth++] = value;
    return add_size(measure, (struct size){.values = 1, .text_bytes = text_bytes});
}

static int end_value(struct measure *measure)
{
    assert(measure->depth > 0);
    const struct open_value *value = &measure->open[--measure->depth];
    if (value->has_anchor) {
        struct anchor *anchor = anchor_at(measure, value->anchor);
        struct size *size = &anchor->size;
        size->values = MAX(size->values, measure->total.values - value->before.values);
        size->text_bytes =
            MAX(size->text_bytes, measure->total.text_bytes - value->before.text_bytes);
        anchor->open_count--;
    }
    return 0;
}

static int add_alias(struct measure *measure, struct bytes name)
{
    size_t index = find_anchor(measure, hash64(name));
    if (index == count_anchors(measure) || anchor_at(measure, index)->open_count > 0) {
        return reason_set(measure->reason, ERR_INVALID,
                          "not valid YAML: the alias *%.*s must follow a complete value with that "
                          "anchor. Put a text that begins with * in quotes",
                          (int)name.length, (const char *)name.data);
    }
    return add_size(measure, anchor_at(measure, index)->size);
}

static int take_event(struct measure *measure, const struct fy_event *event)
{
    if (event->type == FYET_SCALAR) {
        int err = begin_value(measure, event->scalar.anchor, text_of(event->scalar.value).length);
        return err != 0 ? err : end_value(measure);
    }
    if (event->type == FYET_SEQUENCE_START) {
        return begin_value(measure, event->sequence_start.anchor, 0);
    }
    if (event->type == FYET_MAPPING_START) {
        return begin_value(measure, event->mapping_start.anchor, 0);
    }
    if (event->type == FYET_SEQUENCE_END || event->type == FYET_MAPPING_END) {
        return end_value(measure);
    }
    if (event->type == FYET_DOCUMENT_START) {
        buffer_clear(&measure->anchors);
    }
    return event->type == FYET_ALIAS ? add_alias(measure, text_of(event->alias.anchor)) : 0;
}

static int measure_events(struct fy_parser *parser, int *line_out, struct reason *reason)
{
    struct measure measure = {.reason = reason};
    int err = 0;
    int line = 1;
    for (struct fy_event *event; err == 0 && (event = fy_parser_parse(parser)) != NULL;) {
        const struct fy_mark *mark = fy_event_start_mark(event);
        line = mark ? mark->line + 1 : line;
        err = take_event(&measure, event);
        fy_parser_event_free(parser, event);
    }
    buffer_deinit(&measure.anchors);
    if (err != 0) {
        *line_out = line;
    }
    return err;
}

// libfyaml may scan all nested brackets, and a whole line within them, before its next event. It
// needs over 200 bytes for each token.
static int check_tokens(struct bytes text, int *line_out, struct reason *reason)
{
    int line = 1;
    size_t brackets = 0;
    size_t commas = 0;
    for (size_t i = 0; i < text.length; i++) {
        line += text.data[i] == '\n';
        brackets += text.data[i] == '[' || text.data[i] == '{';
        commas = text.data[i] == '\n' ? 0 : commas + (text.data[i] == ',');
        if (MAX(brackets, commas) > YAML_VALUES_MAX) {
            *line_out = line;
            return reason_set(reason, ERR_INVALID,
                              commas > brackets
                                  ? "the line has over %d commas: split it"
                                  : "the file has over %d opening brackets: use fewer",
                              YAML_VALUES_MAX);
        }
    }
    return 0;
}

int yaml_size_check(struct bytes text, int *line_out, struct reason *reason)
{
    assert(line_out && reason);
    if (text.length == 0) {
        return 0;
    }
    if (check_tokens(text, line_out, reason) != 0) {
        return ERR_INVALID;
    }
    struct fy_diag_cfg diag_config;
    fy_diag_cfg_default(&diag_config);
    diag_config.fp = NULL;
    struct fy_diag *diag = fy_diag_create(&diag_config);
    if (!diag) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    fy_diag_set_collect_errors(diag, true);
    const struct fy_parse_cfg config = {.flags = FYPCF_QUIET, .diag = diag};
    struct fy_parser *parser = fy_parser_create(&config);
    int err = parser && fy_parser_set_string(parser, (const char *)text.data, text.length) == 0
                  ? measure_events(parser, line_out, reason)
                  : reason_set(reason, ERR_MEMORY, "out of memory");
    fy_parser_destroy(parser);
    fy_diag_destroy(diag);
    return err;
}
