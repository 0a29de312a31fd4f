// A few actors at a time, each with one request on its way: the next one of an actor is asked for
// before what came is written.
//
// Events may be removed while the backup runs, by a removal that is newer than the backup's cursor.
// A node that is restored without that removal could not tell its consumers about the holes. So
// after a round that brought holes, another round fetches the events that the node got meanwhile.
// The node itself may have got holes before their removals. The list names those as missing.
//
// The hole of a timer has no removal. A later record of the series explains it, and a backup that
// ends before that record has neither the timer nor its event. So after holes in a series, a
// barrier must show that the node has caught up.

#include "client-cli/backup/backup_fetch.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/backup/backup_walk.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "proto/model/events/thin_chunk.h"
#include "proto/model/numbered/numbered.h"

enum {
    STRANDS_AT_ONCE = 4,
    ROUNDS_MAX = 16,
    HOLES_FORMAT_MIN = 2, // the lowest format whose chunks may have holes
};

struct strand {
    uint16_t actor;
    uint64_t from;  // where the backup ended at first
    uint64_t up_to; // the end of a produce
    uint64_t ticket;
};

static uint64_t held_up_to(const struct backup_fetch *fetch, uint16_t actor)
{
    const struct backup_held *held = backup_list_find(fetch->list, actor);
    return held ? held->last : 0;
}

static int ask_strand(struct backup_fetch *fetch, struct strand *strand)
{
    int err = weir_strand(fetch->weir, strand->actor, held_up_to(fetch, strand->actor), NULL,
                          &strand->ticket);
    if (err != 0) {
        progress_clear(&fetch->progress);
        return cli_failed(fetch->weir, err);
    }
    weir_push(fetch->weir);
    return 0;
}

static int refuse_strand(struct backup_fetch *fetch, const struct strand *strand)
{
    fetch->obstacle = BACKUP_NODE_DIFFERS;
    fetch->broken.actor = strand->actor;
    fetch->broken.last = held_up_to(fetch, strand->actor);
    fetch->has_continued = fetch->broken.last > strand->from;
    return STATUS_FAILURE;
}

// The node has refused. 0: the other strands can go on.
static int take_refusal(struct backup_fetch *fetch, const struct strand *strand,
                        const struct weir_result *result)
{
    if (result->err == WEIR_ERR_NOT_FOUND) {
        return refuse_strand(fetch, strand);
    }
    cli_say("%s", result->text);
    if (result->err != WEIR_ERR_CORRUPT) {
        return cli_status(result->err);
    }
    cli_say("the backup has the events of actor %u up to %" PRIu64 ". Get the others from another "
            "member (weir -H HOST backup), or wait until this node is repaired",
            strand->actor, held_up_to(fetch, strand->actor));
    return 0;
}

// The format never falls, because this node may lag behind the node of an earlier run.
static void raise_format(struct backup_list *list, uint32_t format)
{
    list->format = format > list->format ? format : list->format;
}

// Takes chunks into the list, as far as they count; *taken_out: so many bytes.
static int take_chunks(struct backup_fetch *fetch, const struct strand *strand, struct bytes chunks,
                       size_t *taken_out)
{
    struct bytes rest = chunks;
    struct reason reason;
    while (rest.length > 0 && held_up_to(fetch, strand->actor) < strand->up_to) {
        struct chunk_header header;
        int err = backup_take_chunk(fetch->list, &rest, &header, &reason);
        if (err == 0 && header.actor != strand->actor) {
            err = reason_set(&reason, ERR_CORRUPT, "the node has sent something else");
        }
        if (err != 0) {
            progress_clear(&fetch->progress);
            cli_say("actor %u: %s", strand->actor, reason.text);
            return err == ERR_CORRUPT ? refuse_strand(fetch, strand) : cli_status(err);
        }
        fetch->events += chunk_events(&header);
        if (header.gone != 0) {
            fetch->has_holes = fetch->has_any_holes = true;
            fetch->may_lack_timers |= header.actor >= SERIES_ACTOR_MIN;
            raise_format(fetch->list, HOLES_FORMAT_MIN); // the cluster may just have been upgraded
        }
    }
    *taken_out = chunks.length - rest.length;
    return 0;
}

// If the backup ends inside the empty range that the chunks begin with, replaces them by a copy in
// fetch->cut that begins with the rest of that range. Returns 0 or an exit status.
static int cut_first_range(struct backup_fetch *fetch, uint16_t actor, struct bytes *chunks)
{
    const struct backup_held *held = backup_list_find(fetch->list, actor);
    struct bytes rest = *chunks;
    struct bytes range;
    struct chunk_header header;
    if (!held || chunk_next(&rest, &header, &range) != 0 || header.actor != actor ||
        !chunk_straddles(&header, held->last)) {
        return 0;
    }
    buffer_clear(&fetch->cut);
    if (empty_range_append_rest(&fetch->cut, &header, range, held->last, &held->hash) ||
        buffer_append(&fetch->cut, rest)) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    *chunks = buffer_bytes(&fetch->cut);
    return 0;
}

// Positive: the strand is done. Negative: -status.
static int take_strand(struct backup_fetch *fetch, struct strand *strand, bool *is_partial_out)
{
    const struct weir_result *result;
    int outcome = weir_wait_result(fetch->weir, strand->ticket, -1, &result);
    if (outcome != 0 || result->err != 0) {
        progress_clear(&fetch->progress);
    }
    if (outcome == WEIR_WOKEN) {
        return -cli_status_of_signal(fetch->cli);
    }
    if (outcome < 0) {
        fetch->obstacle = BACKUP_NODE_LOST;
        return -cli_failed(fetch->weir, outcome);
    }
    if (result->err != 0) {
        *is_partial_out = true;
        int status = take_refusal(fetch, strand, result);
        return status ? -status : 1;
    }
    struct bytes chunks = bytes_from(result->chunks);
    int status = cut_first_range(fetch, strand->actor, &chunks);
    if (status != 0) {
        return -status;
    }
    uint64_t before = fetch->events;
    status = take_chunks(fetch, strand, chunks, &chunks.length);
    bool is_done = chunks.length == 0 || held_up_to(fetch, strand->actor) >= strand->up_to;
    status = status || is_done ? status : ask_strand(fetch, strand);
    if (status == 0 && chunks.length > 0) {
        status = fetch->append(fetch, chunks, fetch->events - before);
    }
    progress_update(&fetch->progress, fetch->events, clock_now());
    return status ? -status : is_done;
}

static int fetch_vector(struct backup_fetch *fetch, const struct version_vector *vector,
                        bool *is_partial_out)
{
    struct strand strands[STRANDS_AT_ONCE];
    uint32_t count = 0;
    uint32_t next = 0;
    for (;;) {
        for (; count < STRANDS_AT_ONCE && next < vector->count; next++) {
            const struct version_entry *entry = &vector->entries[next];
            if (held_up_to(fetch, entry->actor) < entry->counter) {
                strands[count] = (struct strand){.actor = entry->actor,
                                                 .from = held_up_to(fetch, entry->actor),
                                                 .up_to = entry->counter};
                int status = ask_strand(fetch, &strands[count++]);
                if (status != 0) {
                    return status;
                }
            }
        }
        if (count == 0) {
            return 0;
        }
        struct strand strand = strands[0];
        memmove(strands, strands + 1, --count * sizeof *strands);
        int outcome = take_strand(fetch, &strand, is_partial_out);
        if (outcome < 0) {
            return -outcome;
        }
        if (outcome == 0) {
            strands[count++] = strand;
        }
    }
}

int backup_source_ask(struct backup_source *source, const struct cli *cli, struct weir *weir)
{
    const struct weir_result *result;
    const char *cursor;
    struct reason reason;
    uint64_t ticket = 0;
    *source = (struct backup_source){0};
    int err = weir_status(weir, NULL, &ticket);
    int outcome = cli_result(cli, weir, err, ticket, &result);
    if (outcome != 0) {
        return outcome;
    }
    const struct weir_node_status *status = result->status;
    if (weir_result_cursor(result, &cursor) != 0 ||
        uuid_parse(status->cluster, &source->cluster) != 0 ||
        uuid_parse(status->node, &source->node) != 0 || uuid_is_zero(&source->cluster)) {
        cli_say("this node has no cluster yet, and so no events: use another node");
        return STATUS_FAILURE;
    }
    if (status->format > FORMAT_NEWEST) {
        cli_say("the cluster has format %" PRIu32 ", which this version cannot save: upgrade weir "
                "on this machine",
                status->format);
        return STATUS_FAILURE;
    }
    snprintf(source->cluster_name, sizeof source->cluster_name, "%.*s",
             (int)status->cluster_name.length, (const char *)status->cluster_name.data);
    source->format = status->format;
    source->log_bytes = status->log_bytes;
    err = version_vector_parse(bytes_of_text(cursor), &source->cursor, &reason);
    if (err == 0 && status->missing_removals.length > 0) {
        err = version_vector_parse(bytes_from(status->missing_removals), &source->missing_removals,
                                   &reason);
    }
    if (err != 0) {
        cli_say("%s", reason.text);
    }
    return cli_status(err);
}

void backup_source_deinit(struct backup_source *source)
{
    version_vector_deinit(&source->cursor);
    version_vector_deinit(&source->missing_removals);
}

static int update_missing(struct backup_fetch *fetch, const struct backup_source *source)
{
    int err = backup_list_update_missing(fetch->list, &source->missing_removals);
    if (err != 0) {
        cli_say("%s", err_text(err));
    }
    return cli_status(err);
}

static int fetch_round(struct backup_fetch *fetch, const struct backup_source *source,
                       bool *is_partial_out)
{
    raise_format(fetch->list, source->format); // it covers the events up to the source's cursor
    fetch->list->node = source->node;
    fetch->has_holes = false;
    int status = fetch_vector(fetch, &source->cursor, is_partial_out);
    progress_clear(&fetch->progress);
    return status ? status : update_missing(fetch, source);
}

static int fetch_next_round(struct backup_fetch *fetch, bool *is_partial_out)
{
    struct backup_source source;
    int status = backup_source_ask(&source, fetch->cli, fetch->weir);
    status = status ? status : fetch_round(fetch, &source, is_partial_out);
    backup_source_deinit(&source);
    return status;
}

// Until a whole round follows the last holes, any event that the backup lacks may be their removal.
static int note_rest_as_missing(struct backup_fetch *fetch)
{
    struct backup_source source;
    int status = backup_source_ask(&source, fetch->cli, fetch->weir);
    if (status != 0 && status < STATUS_SIGNAL) {
        fetch->obstacle = BACKUP_NODE_LOST;
    }
    raise_format(fetch->list, source.format); // holes can be newer than the round's status
    for (uint32_t i = 0; status == 0 && i < source.cursor.count; i++) {
        const struct version_entry *end = &source.cursor.entries[i];
        if (held_up_to(fetch, end->actor) < end->counter &&
            version_vector_raise(&source.missing_removals, end->actor, end->counter)) {
            status = cli_fail(ERR_MEMORY, NULL);
        }
    }
    status = status ? status : update_missing(fetch, &source);
    backup_source_deinit(&source);
    return status;
}

int backup_fetch_save(struct backup_fetch *fetch, int (*save)(struct backup_fetch *fetch))
{
    if (!fetch->has_any_holes) {
        return save(fetch);
    }
    // This run goes on without the guess, which it could not drop after a lost range.
    struct version_vector known = {0};
    if (version_vector_copy(&known, &fetch->list->missing)) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    int status = note_rest_as_missing(fetch);
    status = status ? status : save(fetch);
    version_vector_deinit(&fetch->list->missing);
    fetch->list->missing = known;
    return status;
}

// Grows whenever the backup gets events of a series.
static uint64_t sum_series(const struct backup_list *list)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < list->held_count; i++) {
        sum += list->held[i].actor >= SERIES_ACTOR_MIN ? list->held[i].last : 0;
    }
    return sum;
}

// An interrupted run, perhaps at another node, may have fetched the holes.
static bool misses_series(const struct backup_list *list)
{
    for (uint32_t i = 0; i < list->missing.count; i++) {
        if (list->missing.entries[i].actor >= SERIES_ACTOR_MIN) {
            return true;
        }
    }
    return false;
}

// A node that neither passes the barrier nor moves on may be the last one left, so its backup
// counts. Returns 0 or an exit status.
static int fetch_after_barrier(struct backup_fetch *fetch, bool *is_partial_out)
{
    const struct weir_result *result;
    const uint64_t before = sum_series(fetch->list);
    uint64_t ticket = 0;
    int err = weir_barrier(fetch->weir, NULL, &ticket);
    int status = cli_answer(fetch->cli, fetch->weir, err, ticket, &result);
    if (status != 0) {
        fetch->obstacle = status < STATUS_SIGNAL ? BACKUP_NODE_LOST : fetch->obstacle;
        return status;
    }
    fetch->may_lack_timers = fetch->is_catching_up = result->err != 0;
    status = fetch_next_round(fetch, is_partial_out);
    if (status == 0 && fetch->is_catching_up && sum_series(fetch->list) == before) {
        fetch->may_lack_timers = fetch->is_catching_up = false;
        cli_say("warning: this node cannot reach a leader. If it was catching up, the backup may "
                "lack timers that have fired, and their events: run it again with a leader");
    }
    return status;
}

// A node of the last release may still run with a format that has no timers.
static bool needs_barrier(const struct backup_fetch *fetch)
{
    enum { FORMAT_WITH_TIMERS = 4 };
    return fetch->may_lack_timers && fetch->list->format >= FORMAT_WITH_TIMERS;
}

int backup_fetch_all(struct backup_fetch *fetch, const struct backup_source *source,
                     bool *is_partial_out)
{
    *is_partial_out = false;
    progress_init(&fetch->progress, false, clock_now());
    int status = fetch_round(fetch, source, is_partial_out);
    fetch->may_lack_timers |= misses_series(fetch->list);
    for (int round = 1;
         status == 0 && (fetch->has_holes || needs_barrier(fetch)) && !*is_partial_out; round++) {
        if (round == ROUNDS_MAX && fetch->is_catching_up) {
            cli_say("this node is still catching up, and its backup could lack timers. The last "
                    "complete backup is kept: run the command again later, or at another node");
            fetch->obstacle = BACKUP_NODE_LOST;
            status = STATUS_FAILURE;
            break;
        }
        if (round == ROUNDS_MAX) {
            cli_say("events are removed faster than the backup follows, so a node that is restored "
                    "from it tells all consumers that events may be gone. The next run adds the "
                    "newest removals");
            break;
        }
        status = needs_barrier(fetch) ? fetch_after_barrier(fetch, is_partial_out)
                                      : fetch_next_round(fetch, is_partial_out);
    }
    if (status == 0 && fetch->has_holes) {
        status = note_rest_as_missing(fetch);
    }
    buffer_deinit(&fetch->cut);
    return status;
}
