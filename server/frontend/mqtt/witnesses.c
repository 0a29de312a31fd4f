// A forgotten witness counts as one that has ended every exchange. So the bounds can cause a second
// copy of a message, but no loss.

#include "server/frontend/mqtt/witnesses.h"

#include <assert.h>

enum {
    WITNESSES_MAX = 64,
    WITNESSES_BYTES_MAX = 64 * 1024,
    // Each message of QoS 2 writes two records, so a connection that lasts keeps less.
    LASTING_BYTES_MAX = 1024,
    LASTING_MS = 10 * 60 * 1000,
};

static void raise_id(struct event_id *id, struct event_id other)
{
    *id = event_id_compare(other, *id) > 0 ? other : *id;
}

// A deletion hides the last record of the node that has stored it.
static struct event_id forgotten_of(const struct session_record *record)
{
    return record->state == RECORD_DELETED ? record->connection : record->forgotten;
}

static void forget_oldest(struct records *records, size_t bytes_max)
{
    const struct bytes all = buffer_bytes(&records->witnesses);
    struct bytes rest = all;
    records->witnesses.length = 0;
    for (unsigned count = 1; rest.length > 0; count++) {
        const struct record_witness witness = record_witness_next(&rest);
        if (count <= WITNESSES_MAX && all.length - rest.length <= bytes_max) {
            records->witnesses.length = all.length - rest.length;
        } else {
            raise_id(&records->forgotten, witness.connection);
        }
    }
}

int witnesses_take_over(struct records *records, const struct session_record *record)
{
    assert(records->witnesses.length == 0);
    const struct record_witness last = {record->connection, record->receipts};
    bool is_earlier = event_id_compare(record->connection, records->connection) != 0;
    if ((record->is_witness && is_earlier && record_witness_append(&records->witnesses, &last)) ||
        buffer_append(&records->witnesses, record->witnesses)) {
        return ERR_MEMORY;
    }
    records->forgotten = forgotten_of(record);
    forget_oldest(records, WITNESSES_BYTES_MAX);
    return 0;
}

void witnesses_describe(struct device *device, uint64_t now_ms, struct session_record *record)
{
    struct records *records = &device->records;
    const struct receipts *receipts = &device->publishing.receipts;
    if (device->ended_ms == 0 && now_ms > device->connected_ms + LASTING_MS) {
        forget_oldest(records, LASTING_BYTES_MAX);
    }
    record->is_witness =
        receipts->has_ended_earlier || (device_is_persistent(device) && receipts->own_count > 0);
    record->witnesses = buffer_bytes(&records->witnesses);
    record->forgotten = records->forgotten;
}

static void hear_witness(struct testimony *testimony, struct record_witness witness,
                         const struct session_record *repeat)
{
    if (event_id_compare(witness.connection, repeat->connection) >= 0) {
        return;
    }
    for (size_t at = 0; at < witness.receipts.length; at += RECEIPT_LENGTH) {
        const uint8_t *receipt = witness.receipts.data + at;
        if (memcmp(receipt, repeat->receipts.data, RECEIPT_KEY_LENGTH) != 0) {
            continue;
        }
        if (receipt[RECEIPT_KEY_LENGTH]) {
            raise_id(&testimony->taken, witness.connection);
        }
        return;
    }
    raise_id(&testimony->ended, witness.connection);
}

void testimony_add(struct testimony *testimony, const struct session_record *record,
                   const struct session_record *repeat)
{
    assert(repeat->state == RECORD_REPEAT);
    raise_id(&testimony->ended, forgotten_of(record));
    if (record->is_witness) {
        hear_witness(testimony, (struct record_witness){record->connection, record->receipts},
                     repeat);
    }
    for (struct bytes rest = record->witnesses; rest.length > 0;) {
        hear_witness(testimony, record_witness_next(&rest), repeat);
    }
}
