// A barrier only says that the node which answered it is current. If another node serves the read,
// that node first waits for the barrier's cursor. Only the cursor's entries for series are kept:
// the first node's plain events may be lost with it, and another node would wait for them in vain.

#include "client-cli/common/read_options.h"

#include "client-cli/common/option_values.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/reading/resume_cursor.h"

static const struct option_row rows[] = {
    {"linearizable", 0, NULL, &after_group,
     "See every numbered event that any node has acknowledged so far; needs a majority",
     AS_FLAG(struct read_options, is_linearizable)},
    {0},
};

const struct option_set read_option_set = {rows};

void read_options_deinit(struct read_options *options)
{
    buffer_deinit(&options->text);
}

static int raise_by_cursor(struct version_vector *vector, const char *cursor, uint16_t actor_min)
{
    struct version_vector parsed = {0};
    struct reason reason;
    int err = resume_cursor_parse(bytes_of_text(cursor), &parsed, NULL, &reason);
    for (uint32_t i = 0; err == 0 && i < parsed.count; i++) {
        struct version_entry entry = parsed.entries[i];
        if (entry.actor >= actor_min) {
            err = version_vector_raise(vector, entry.actor, entry.counter);
        }
    }
    version_vector_deinit(&parsed);
    return err;
}

static int raise_after(struct read_options *options, const char *held, struct version_vector *need)
{
    int err = raise_by_cursor(need, held, SERIES_ACTOR_MIN);
    if (err == 0 && options->after.cursor) {
        err = raise_by_cursor(need, options->after.cursor, 0);
    }
    if (err != 0) {
        return err;
    }
    buffer_clear(&options->text);
    err = version_vector_format(need, &options->text);
    if (err == 0) {
        err = buffer_append(&options->text, bytes_of("", 1));
    }
    options->after.cursor = err == 0 ? (const char *)options->text.data : NULL;
    return err;
}

int read_options_raise(struct read_options *options, const struct weir_result *result)
{
    struct version_vector need = {0};
    const char *held;
    int err = weir_result_cursor(result, &held);
    if (err == 0) {
        err = raise_after(options, held, &need);
    }
    version_vector_deinit(&need);
    if (err != 0) {
        cli_say("cannot keep the cursor of the node's answer: %s",
                err == WEIR_NOTHING ? "it has none" : err_text(err));
        return STATUS_FAILURE;
    }
    return 0;
}

int read_options_await(struct read_options *options, const struct cli *cli, struct weir *weir)
{
    if (!options->is_linearizable) {
        return 0;
    }
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_barrier(weir, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    return status != 0 ? status : read_options_raise(options, result);
}

struct weir_id read_options_end_id(const char *text, const char *option,
                                   struct option_parser *parser)
{
    struct weir_id id = {0};
    struct weir_reason reason;
    if (weir_id_parse(text, &id, &reason) != 0) {
        option_refuse(parser, "%s: '%s' is not an event ID: %s", option, text, reason.text);
    }
    return id;
}
