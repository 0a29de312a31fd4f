// An event's place is its id, so the strand of each actor is made anew from the lines: chunks of
// events that follow each other and have the same time, as if they had been produced together.

#include "client-cli/import/import_data.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client-cli/backup/backup_writer.h"
#include "client-cli/backup/restore.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/export_marks.h"
#include "client-cli/common/progress.h"
#include "client-cli/common/views.h"
#include "client-cli/produce/identity_table.h"
#include "proto/base/compress.h"
#include "proto/model/events/chunk.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/calendar.h"
#include "proto/text/event_json.h"

#define CLUSTER_NAME "weir" // an export does not tell it

// The chunk of an actor that is being filled.
struct strand {
    struct buffer body;
    uint64_t first;
    uint16_t count;
    uint64_t timestamp_ms;
    uint64_t last; // event
};

struct making {
    const struct import_input *input;
    struct line_source *source;
    const char *cluster;
    struct backup_writer writer;
    struct strand *strands; // by actor
    struct event_json json;
    struct buffer event;
    struct buffer chunk;
    void *compress_state;
    uint64_t events;
    uint64_t erased; // events that were skipped
    struct identity_table identities;
    uint64_t doubled; // events that the export has under two ids
    bool is_whole;    // the last line says so
};

static int finish_chunk(struct making *making, uint16_t actor, struct reason *reason)
{
    static const struct backup_held none = {0};
    struct strand *strand = &making->strands[actor];
    const struct backup_held *held = backup_list_find(&making->writer.list, actor);
    held = held ? held : &none;
    struct chunk_header header = {
        .actor = actor,
        .count = strand->count,
        .first = strand->first,
        .timestamp_ms = strand->timestamp_ms,
        .prev = held->last,
        .prev_hash = held->hash,
    };
    if (strand->count == 0) {
        return 0;
    }
    buffer_clear(&making->chunk);
    int err =
        chunk_append(&making->chunk, &header, buffer_bytes(&strand->body), making->compress_state);
    err = err ? err
              : backup_list_hold(&making->writer.list,
                                 &(struct backup_held){.actor = actor,
                                                       .last = strand->last,
                                                       .hash = chunk_hash(making->chunk.data)});
    buffer_clear(&strand->body);
    strand->count = 0;
    return err ? reason_set(reason, err, "%s", err_text(err))
               : backup_writer_append(&making->writer, buffer_bytes(&making->chunk), reason);
}

// Encodes what was read, and checks it as a node would.
static int encode_event(struct making *making, struct reason *reason)
{
    const struct event_json *json = &making->json;
    struct buffer attributes = {0};
    struct event event;
    buffer_clear(&making->event);
    int err = attributes_append_ttl(&attributes, json->attributes, json->attributes_count,
                                    json->parent, json->ttl_ms);
    err =
        err ? err : event_append(&making->event, json->name, json->data, buffer_bytes(&attributes));
    buffer_deinit(&attributes);
    if (err) {
        return reason_set(reason, err, "%s", err_text(err));
    }
    struct bytes rest = buffer_bytes(&making->event);
    event_next_trusted(&rest, &event);
    return event_validate(&event, EVENT_DATA_BYTES_CEILING, false, reason);
}

// Both are kept, because other events may name either id as their parent.
static int count_if_doubled(struct making *making, uint64_t timestamp_ms, struct reason *reason)
{
    const struct event_json *json = &making->json;
    struct weir_attribute attributes[ATTRIBUTES_MAX];
    for (size_t i = 0; i < json->attributes_count; i++) {
        attributes[i] = attribute_to(&json->attributes[i]);
    }
    const struct weir_event event = {.id = id_to(json->id),
                                     .timestamp_ms = timestamp_ms,
                                     .name = bytes_to(json->name),
                                     .data = bytes_to(json->data)};
    struct event_identity identity = event_identity_of(&event, attributes, json->attributes_count);
    if (identity_table_find(&making->identities, &identity)) {
        making->doubled++;
        return 0;
    }
    return identity_table_add(&making->identities, &identity, event.id, true, reason);
}

static int add_event(struct making *making, struct reason *reason)
{
    const struct event_json *json = &making->json;
    uint64_t timestamp_ms;
    struct event_id id = json->id;
    if (event_id_is_none(id) || !json->name.data ||
        !timestamp_parse(json->timestamp, &timestamp_ms)) {
        return reason_set(reason, ERR_INVALID, "an exported event has an id, namespace and time");
    }
    struct strand *strand = &making->strands[id.actor];
    if (id.counter <= strand->last) {
        return reason_set(reason, ERR_INVALID, "the lines are not in the order of the export");
    }
    int err = encode_event(making, reason);
    err = err ? err : count_if_doubled(making, timestamp_ms, reason);
    bool fits = id.counter == strand->last + 1 && timestamp_ms == strand->timestamp_ms &&
                strand->count < CHUNK_EVENTS_MAX &&
                strand->body.length + making->event.length <= CHUNK_BODY_BYTES_CLOSE;
    err = err || fits ? err : finish_chunk(making, id.actor, reason);
    if (err) {
        return err;
    }
    strand->first = strand->count == 0 ? id.counter : strand->first;
    strand->timestamp_ms = timestamp_ms;
    strand->last = id.counter;
    strand->count++;
    making->events++;
    err = buffer_append(&strand->body, buffer_bytes(&making->event));
    return err ? reason_set(reason, err, "%s", err_text(err)) : 0;
}

static int add_line(struct making *making, struct bytes line, struct reason *reason)
{
    struct reason why = {0};
    int outcome = export_mark_follow(line, making->cluster, &making->is_whole, &why);
    outcome = outcome != 0
                  ? outcome
                  : event_json_read(&making->json, line, (struct event_id){0}, NULL, 0, &why);
    const struct event_json *json = &making->json;
    if (outcome == 0 &&
        import_input_is_erased(making->input, json->name, json->id, json->timestamp)) {
        making->erased++;
        return 0;
    }
    if (outcome == EVENT_JSON_NONE) {
        outcome = import_input_check_mark(making->input, line, &why);
    } else if (outcome == 0 && json->number > 0) {
        outcome =
            reason_set(&why, ERR_UNSUPPORTED,
                       "--data-dir cannot store numbered events; restore a backup instead, or "
                       "import into a running cluster");
    } else if (outcome == 0) {
        outcome = add_event(making, &why);
    }
    return outcome >= 0 ? 0
                        : reason_set(reason, outcome, "line %" PRIu64 ": %s",
                                     making->source->number + 1, why.text);
}

static int add_lines(const struct cli *cli, struct making *making, struct reason *reason)
{
    struct progress progress;
    int err = 0;
    progress_init(&progress, cli->connection.is_quiet, clock_now());
    while (!err) {
        struct bytes line;
        int outcome = line_source_peek(making->source, &line);
        if (outcome == LINE_END || *cli->signal) {
            break;
        }
        if (outcome == LINE_NONE) {
            err = line_source_read(making->source, reason);
            progress_update(&progress, making->events, clock_now());
        } else if (outcome < 0) {
            err = reason_set(reason, outcome, "line %" PRIu64 " is too long or no text",
                             making->source->number + 1);
        } else {
            err = add_line(making, line, reason);
            line_source_take(making->source);
        }
    }
    progress_clear(&progress);
    for (uint32_t actor = 1; !err && actor <= ACTORS_MAX; actor++) {
        err = finish_chunk(making, (uint16_t)actor, reason);
    }
    return err;
}

static int make_backup(const struct cli *cli, struct making *making, const char *path,
                       const struct uuid *cluster, struct reason *reason)
{
    int err = backup_writer_open(&making->writer, path, cluster, CLUSTER_NAME, reason);
    if (err) {
        return err;
    }
    err = add_lines(cli, making, reason);
    if (!err && !*cli->signal && !making->is_whole) {
        err = reason_set(reason, ERR_INVALID,
                         "the export is not complete: it was interrupted. Continue it first");
    }
    err = err || *cli->signal ? err : backup_writer_finish(&making->writer, reason);
    backup_writer_close(&making->writer);
    return err;
}

static void making_deinit(struct making *making)
{
    for (uint32_t actor = 0; making->strands && actor <= ACTORS_MAX; actor++) {
        buffer_deinit(&making->strands[actor].body);
    }
    free(making->strands);
    free(making->compress_state);
    buffer_deinit(&making->event);
    buffer_deinit(&making->chunk);
    event_json_deinit(&making->json);
    identity_table_deinit(&making->identities);
}

// The backup stands beside the new directory, where there must be room for that anyway.
static int make_directory(const char *data_dir, char path[PATH_MAX], struct reason *reason)
{
    size_t length = strlen(data_dir);
    while (length > 1 && data_dir[length - 1] == '/') {
        length--;
    }
    int written = snprintf(path, PATH_MAX, "%.*s.import-XXXXXX", (int)length, data_dir);
    return written < PATH_MAX && mkdtemp(path)
               ? 0
               : reason_set(reason, ERR_IO, "cannot create a directory beside %s: %s", data_dir,
                            strerror(errno));
}

int import_data(struct import_input *input, const char *data_dir)
{
    const struct cli *cli = input->cli;
    struct line_source *source = &input->source;
    const char *cluster = input->cluster;
    char path[PATH_MAX];
    struct uuid uuid;
    struct reason reason = {0};
    struct making making = {
        .input = input,
        .source = source,
        .cluster = cluster,
        .strands = calloc(ACTORS_MAX + 1, sizeof *making.strands),
        .compress_state = malloc(compress_state_bytes()),
    };
    int err = making.strands && making.compress_state ? uuid_parse(cluster, &uuid) : ERR_MEMORY;
    err = err ? reason_set(&reason, err, "%s", err_text(err))
              : make_directory(data_dir, path, &reason);
    bool is_made = !err;
    source->line_max = EXPORT_LINE_BYTES_MAX;
    err = err ? err : make_backup(cli, &making, path, &uuid, &reason);
    making_deinit(&making);
    int status = *cli->signal ? cli_status_of_signal(cli) : cli_status(err);
    if (err) {
        cli_say("%s", reason.text);
    }
    status = status ? status : restore_backup(cli, path, data_dir);
    if (status == 0 && making.erased > 0) {
        cli_remark(cli,
                   "%" PRIu64 " event%s erased at the source, and left out (see --with-removed)",
                   making.erased, making.erased == 1 ? " was" : "s were");
    }
    if (status == 0 && making.doubled > 0) {
        cli_say("%" PRIu64 " event%s twice in the export, under different ids, and so in the new "
                "node. An import without --data-dir stores each once",
                making.doubled, making.doubled == 1 ? " is" : "s are");
    }
    if (is_made) {
        backup_dir_remove(path);
    }
    return status;
}
