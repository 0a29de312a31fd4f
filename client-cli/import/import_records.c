// An id is recorded only after its event was acknowledged, so a record never hides an event that
// was not stored. A killed import leaves its last events unrecorded; the next import finds them in
// the target, and records them.

#include "client-cli/import/import_records.h"

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "proto/model/events/import_record.h"

enum { PERIOD_MS = 250 };

int import_records_subscribe(struct weir *weir, const char *writer,
                             struct weir_subscribe_options options, uint64_t *subscription_out)
{
    const char *const name = IMPORTS_NAMESPACE;
    const struct weir_attribute match = {.key = weir_text(IMPORT_RECORD_WRITER),
                                         .value = weir_text(writer ? writer : "")};
    options.size = sizeof options;
    options.names = &name;
    options.names_count = 1;
    options.attributes = &match;
    options.attributes_count = writer ? 1 : 0;
    return weir_subscribe(weir, &options, subscription_out);
}

// The node takes a record only as a request of its own.
int import_records_send(struct weir *weir, struct weir_bytes data, weir_on_produced *on_produced,
                        void *context)
{
    const struct weir_draft draft = {.size = sizeof draft, .name = IMPORTS_NAMESPACE, .data = data};
    const struct weir_produce_options options = {
        .size = sizeof options, .on_produced = on_produced, .context = context};
    weir_flush(weir);
    int err = weir_produce(weir, &draft, 1, &options, NULL);
    weir_flush(weir);
    return err;
}

static int load_of_writer(struct import_records *records, struct producer *producer,
                          const char *writer)
{
    const struct weir_subscribe_options options = {.stop = WEIR_STOP_NOW};
    struct copies *copies = records->copies;
    const struct weir_notice *notice;
    uint64_t subscription;
    int outcome = import_records_subscribe(producer->weir, writer, options, &subscription);
    while (outcome == 0 && (outcome = weir_wait_next(producer->weir, -1, &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
            producer->is_lost = true;
            cli_say("%s", notice->connection->text);
            return STATUS_CANNOT_CONNECT;
        }
        if (notice->subscription != subscription) {
            continue;
        }
        if (notice->kind == WEIR_NOTICE_EVENT &&
            import_history_read(&copies->history, copies->cluster, notice->event, writer != NULL) !=
                0) {
            return cli_fail(ERR_MEMORY, NULL);
        }
        if (notice->kind != WEIR_NOTICE_END) {
            continue;
        }
        records->due = instant_add(clock_now(), duration_ms(PERIOD_MS));
        if (notice->end->err == 0 || notice->end->err == WEIR_ERR_DENIED) {
            return 0;
        }
        cli_say("cannot read which events were imported earlier: %s", notice->end->text);
        return cli_status(notice->end->err);
    }
    return cli_waited(producer->cli, producer->weir, outcome);
}

int import_records_load(struct import_records *records, struct producer *producer)
{
    int status = load_of_writer(records, producer, IMPORT_WRITER_UNLIMITED);
    if (status == 0) {
        status = load_of_writer(records, producer, IMPORT_WRITER_OWN);
    }
    return status != 0 ? status : load_of_writer(records, producer, NULL);
}

static void on_recorded(struct weir *weir, const struct weir_produced *produced)
{
    struct import_records *records = produced->context;
    (void)weir;
    if (produced->err != 0 && records->err == 0) {
        records->err = reason_set(&records->reason, produced->err, "%s", produced->text);
    }
}

static bool has_unsaved(const struct import_records *records)
{
    return records->err == 0 && !import_history_is_saved(&records->copies->history);
}

static int send_record(struct import_records *records, struct weir *weir)
{
    struct copies *copies = records->copies;
    struct buffer data = {0};
    uint64_t allowed = weir_data_bytes_max(weir);
    size_t length_max = allowed < IMPORT_RECORD_BYTES_MAX ? allowed : IMPORT_RECORD_BYTES_MAX;
    if (import_history_write(&copies->history, copies->cluster, length_max, &data) != 0) {
        buffer_deinit(&data);
        return cli_fail(ERR_MEMORY, NULL);
    }
    int err = import_records_send(weir, bytes_to(buffer_bytes(&data)), on_recorded, records);
    buffer_deinit(&data);
    if (err != 0) {
        records->err = reason_set(&records->reason, err, "%s", weir_reason_text(weir));
    }
    return 0;
}

static int send_records(struct import_records *records, struct weir *weir)
{
    int status = 0;
    while (status == 0 && has_unsaved(records)) {
        status = send_record(records, weir);
    }
    records->due = instant_add(clock_now(), duration_ms(PERIOD_MS));
    return status;
}

int import_records_turn(struct import_records *records, struct producer *producer, int idle_fd)
{
    if (!has_unsaved(records)) {
        return 0;
    }
    if (idle_fd >= 0) {
        struct pollfd input = {.fd = idle_fd, .events = POLLIN};
        (void)poll(&input, 1, (int)clock_timeout_ms(records->due));
    }
    return instant_reached(records->due, clock_now()) ? send_records(records, producer->weir) : 0;
}

int import_records_finish(struct import_records *records, struct producer *producer)
{
    int status = send_records(records, producer->weir);
    while (status == 0 && weir_pending(producer->weir) > 0) {
        status = producer_turn(producer, NULL, true);
    }
    return status;
}

int import_records_report(const struct import_records *records)
{
    if (records->err == 0) {
        return STATUS_OK;
    }
    cli_say("the cluster has not noted which events are imported: %s. Repeat the import before any "
            "of them is removed",
            records->reason.text);
    return records->err == WEIR_ERR_DENIED ? STATUS_OK : STATUS_FAILURE;
}
