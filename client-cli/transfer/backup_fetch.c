// A few actors at a time, each with one request on its way: the next one of an actor is asked for
// before what came is written.

#include "client-cli/transfer/backup_fetch.h"

#include <inttypes.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/transfer/backup_walk.h"
#include "proto/model/version_vector.h"

enum { STRANDS_AT_ONCE = 4 };

struct strand {
    uint16_t actor;
    uint64_t up_to; // the end of a produce
    uint64_t ticket;
};

static uint64_t held_up_to(const struct backup_fetch *fetch, uint16_t actor)
{
    const struct backup_held *held = backup_list_find(&fetch->writer->list, actor);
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

static int refuse_strand(const struct backup_fetch *fetch, const struct strand *strand)
{
    cli_say("the backup in %s ends with event %" PRIu64 ".%u, and this node does not continue from "
            "there: it was restored or repaired. Name a new directory, and keep this one: it may "
            "have events that no node has",
            fetch->writer->dir.path, held_up_to(fetch, strand->actor), strand->actor);
    return STATUS_FAILURE;
}

// The node has refused. 0: the other strands can go on.
static int take_refusal(const struct backup_fetch *fetch, const struct strand *strand,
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

// Takes chunks into the list, as far as they count; *taken_out: so many bytes.
static int take_chunks(struct backup_fetch *fetch, const struct strand *strand, struct bytes chunks,
                       size_t *taken_out)
{
    struct bytes rest = chunks;
    struct reason reason;
    while (rest.length > 0 && held_up_to(fetch, strand->actor) < strand->up_to) {
        struct chunk_header header;
        int err = backup_take_chunk(&fetch->writer->list, &rest, &header, &reason);
        if (err == 0 && header.actor != strand->actor) {
            err = reason_set(&reason, ERR_CORRUPT, "the node has sent something else");
        }
        if (err != 0) {
            progress_clear(&fetch->progress);
            cli_say("actor %u: %s", strand->actor, reason.text);
            return err == ERR_CORRUPT ? refuse_strand(fetch, strand) : cli_status(err);
        }
        fetch->events += header.count;
    }
    *taken_out = chunks.length - rest.length;
    return 0;
}

// Positive: the strand is done. Negative: -status.
static int take_strand(struct backup_fetch *fetch, struct strand *strand, bool *is_partial_out)
{
    const struct weir_result *result;
    struct reason reason;
    int outcome = weir_wait_result(fetch->weir, strand->ticket, -1, &result);
    if (outcome != 0 || result->err != 0) {
        progress_clear(&fetch->progress);
    }
    if (outcome == WEIR_WOKEN) {
        return -cli_status_of_signal(fetch->cli);
    }
    if (outcome < 0) {
        fetch->is_lost = true;
        return -cli_failed(fetch->weir, outcome);
    }
    if (result->err != 0) {
        *is_partial_out = true;
        int status = take_refusal(fetch, strand, result);
        return status ? -status : 1;
    }
    struct bytes chunks = bytes_from(result->chunks);
    int status = take_chunks(fetch, strand, chunks, &chunks.length);
    bool is_done = chunks.length == 0 || held_up_to(fetch, strand->actor) >= strand->up_to;
    status = status || is_done ? status : ask_strand(fetch, strand);
    if (status == 0 && chunks.length > 0 &&
        backup_writer_append(fetch->writer, chunks, &reason) != 0) {
        progress_clear(&fetch->progress);
        cli_say("%s", reason.text);
        status = STATUS_FAILURE;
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
                strands[count] = (struct strand){.actor = entry->actor, .up_to = entry->counter};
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

int backup_fetch_all(struct backup_fetch *fetch, const char *cursor, bool *is_partial_out)
{
    struct version_vector vector = {0};
    struct reason reason;
    *is_partial_out = false;
    int err = version_vector_parse(bytes_of_text(cursor), &vector, &reason);
    if (err != 0) {
        cli_say("%s", reason.text);
        return cli_status(err);
    }
    progress_init(&fetch->progress, false, clock_now());
    int status = fetch_vector(fetch, &vector, is_partial_out);
    progress_clear(&fetch->progress);
    version_vector_deinit(&vector);
    return status;
}
