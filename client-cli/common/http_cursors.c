// An HTTP cursor names its cluster, and the converted text does not, so the cluster is checked
// here. As over HTTP, a cursor from before a restore is valid if all events before it were
// restored.

#include "client-cli/common/http_cursors.h"

#include <string.h>

#include "client-cli/common/ancestry.h"
#include "proto/model/reading/resume_cursor.h"
#include "proto/text/opaque_cursor.h"

// Appends the text for libweir, and a NUL. Only a reader's start has accounted removals.
static int decode(const char *text, enum cursor_use use, struct buffer *out)
{
    struct version_vector vector = {0};
    struct buffer accounted = {0};
    struct reason ignored;
    int err = cursor_parse(cursor_mark_in(bytes_of_text(text)), bytes_of_text(text), &vector,
                           use == CURSOR_START ? &accounted : NULL, &ignored);
    if (err == 0) {
        err = resume_cursor_format(&vector, buffer_bytes(&accounted), out);
    }
    buffer_deinit(&accounted);
    version_vector_deinit(&vector);
    return err != 0 ? err : buffer_append(out, bytes_of("", 1));
}

// Fits the cursor to the nodes' cluster. Returns NULL, or the reason why it is not valid there.
static const char *fit_to_cluster(struct buffer *cursor, const struct ancestry *ancestry)
{
    switch (ancestry->kind) {
    case ANCESTRY_SAME:
        return NULL;
    case ANCESTRY_FOREIGN:
        return "the cursor is of another cluster, and means nothing in this one";
    case ANCESTRY_NOT_YET:
        return "the node has not joined its cluster yet: try again, or use another node";
    case ANCESTRY_UNTOLD:
        return RESUME_CURSOR_NO_SEALS;
    case ANCESTRY_ANCESTOR:
        break;
    }
    struct buffer cut = {0};
    bool was_covered = false;
    int err = resume_cursor_cut(bytes_of(cursor->data, cursor->length - 1),
                                bytes_of_text(ancestry->seals), &cut, &was_covered);
    buffer_deinit(cursor);
    *cursor = cut;
    return err != 0 ? err_text(err) : was_covered ? NULL : RESUME_CURSOR_UNCOVERED;
}

static int convert(const struct http_cursors *cursors, enum cursor_use use, struct cli *cli)
{
    const struct http_cursor_option *option = &cursors->options[use];
    int err = decode(*option->place, use, &cli->cursors[use]);
    if (err != 0) {
        cli_say("%s: %s", option->label,
                err == ERR_MEMORY ? err_text(err)
                                  : "the cursor is cut off or changed: use it as the node gave it");
        return err == ERR_MEMORY ? STATUS_FAILURE : STATUS_USAGE;
    }
    struct cli source = *cli;
    source.connection = cursors->source ? *cursors->source : cli->connection;
    struct ancestry ancestry;
    int status = ancestry_ask(&source, *option->place, &ancestry);
    const char *refusal = status == 0 ? fit_to_cluster(&cli->cursors[use], &ancestry) : NULL;
    if (refusal) {
        cli_say("%s: %s", option->label, refusal);
        status = STATUS_FAILURE;
    }
    if (status == 0 && !cursors->source && !cli->connection.cluster) {
        cli->connection.cluster =
            memcpy(cli->cursors_cluster, ancestry.cluster, sizeof ancestry.cluster);
    }
    *option->place = (const char *)cli->cursors[use].data;
    ancestry_deinit(&ancestry);
    return status;
}

int http_cursors_convert(const struct http_cursors *cursors, struct cli *cli)
{
    int status = 0;
    for (enum cursor_use use = 0; status == 0 && use < CURSOR_USES_COUNT; use++) {
        if (cursors->options[use].label) {
            status = convert(cursors, use, cli);
        }
    }
    return status;
}
