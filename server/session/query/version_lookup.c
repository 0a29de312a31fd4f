#include "server/session/query/version_lookup.h"

#include "proto/model/access/rights.h"
#include "server/session/session.h"
#include "storage/store.h"

static struct row_lookup *add_row(struct version_lookup *lookup, struct read *read,
                                  struct row_lookup row)
{
    assert(read->rows.lookups_count < sizeof lookup->rows / sizeof *lookup->rows);
    row.name = buffer_bytes(&lookup->name);
    lookup->rows[read->rows.lookups_count] = row;
    return &lookup->rows[read->rows.lookups_count++];
}

int version_lookup_prepare(struct version_lookup *lookup, struct read *read,
                           const struct session *session, const struct request_version *request,
                           struct reason *reason)
{
    read_init(read, READ_ROWS);
    int err = namespace_validate(request->name, reason);
    if (err) {
        return err;
    }
    if (buffer_append(&lookup->name, request->name) ||
        buffer_append(&lookup->producer, request->producer)) {
        return ERR_MEMORY;
    }
    read->rows.lookups = lookup->rows;
    struct trimmed *trimmed = request->tells_length ? &lookup->trimmed : NULL;
    add_row(lookup, read,
            (struct row_lookup){ROW_VERSION, .trimmed = trimmed,
                                .tells_plain = request->tells_length, .counts_removals = true});
    if (request->producer.length > 0) {
        const struct row_lookup producer = {
            .kind = ROW_PRODUCER,
            .producer_kind = PRODUCER_NAMED,
            .producer = buffer_bytes(&lookup->producer),
            .epoch = UINT64_MAX, // no request has it, so no older sequence is searched
        };
        add_row(lookup, read, producer);
    }
    if (request->has_range) {
        lookup->range =
            add_row(lookup, read, (struct row_lookup){ROW_FROM_TIME, .from = request->from});
        add_row(lookup, read, (struct row_lookup){ROW_FROM_TIME, .from = request->until});
    }
    if (!version_lookup_is_allowed(lookup, session)) {
        return reason_set(reason, ERR_DENIED,
                          "this token has no right to %s that namespace: ask an administrator for "
                          "more rights",
                          request->has_range ? "read" : "read or write");
    }
    return 0;
}

void version_lookup_deinit(struct version_lookup *lookup)
{
    buffer_deinit(&lookup->name);
    buffer_deinit(&lookup->producer);
    trimmed_deinit(&lookup->trimmed);
}

// A producer learns the version from a conflict anyway, and needs its own epoch.
bool version_lookup_is_allowed(const struct version_lookup *lookup, const struct session *session)
{
    struct bytes name = buffer_bytes(&lookup->name);
    return !session->rights || rights_may_read(session->rights, name) ||
           (!lookup->range && rights_cover_name(&session->rights->produce, name));
}

// The newest removal may be ahead of the rows, and then it tells the version that fits the length.
static void fill_length(const struct trimmed *trimmed, struct reply_version *answer)
{
    answer->version = trimmed->version;
    answer->length = trimmed_length(trimmed, trimmed->version);
    answer->first = answer->length > 0 ? trimmed->floor + 1 : 0;
    answer->time_ms = trimmed->time_ms;
    answer->deleted_number = trimmed->deleted_number;
    answer->deleted_time_ms = trimmed->deleted_time_ms;
}

void version_lookup_answer(const struct version_lookup *lookup, struct reply_version *answer_out)
{
    const struct row_lookup *last = &lookup->rows[0];
    const struct row_lookup *producer = &lookup->rows[1];
    const struct row_lookup *range = lookup->range;
    struct reply_version answer = {
        .version = last->is_found ? last->row.number : 0,
        .is_plain = last->is_known && !last->is_found,
    };
    if (lookup->producer.length > 0 && producer->is_found) {
        answer.has_producer = true;
        answer.epoch = producer->row.epoch;
        answer.sequence = producer->row.sequence;
    }
    if (range) {
        answer.from_number = range[0].is_found ? range[0].row.number : answer.version + 1;
        answer.until_number = range[1].is_found ? range[1].row.number : answer.version + 1;
        // The newest trim may have replaced events of the range by others that have no rows yet.
        bool may_go_on = range[0].is_found && !range[1].is_found && last->trimmed;
        uint64_t end = may_go_on ? last->trimmed->version : answer.until_number - 1;
        const struct gap *gap = gaps_find(&lookup->trimmed.gaps, end);
        answer.last_number = gap ? gap->first - 1 : end;
    }
    if (last->trimmed) {
        fill_length(last->trimmed, &answer);
    }
    *answer_out = answer;
}
