// The packet ids of QoS 2 whose messages are stored, and whose PUBREL has not come.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash_table.h"
#include "proto/model/mqtt/session_record.h"

// Zero-initialised is empty.
struct receipts {
    struct hash_table table;
    uint32_t own_count;     // without those of earlier connections
    bool has_ended_earlier; // the connection may have ended an exchange of an earlier connection
};

void receipts_deinit(struct receipts *receipts);

enum receipt_match { RECEIPT_NONE, RECEIPT_OWN, RECEIPT_INHERITED };

// Clients reuse packet ids at once, so a receipt of an earlier connection, which may be outdated,
// matches only a repeat with the same hash.
enum receipt_match receipts_match(const struct receipts *receipts, uint16_t packet_id,
                                  uint64_t hash, bool is_repeat);

// `batch` numbers the produce that stores the message, from 1. ERR_MEMORY.
int receipts_add(struct receipts *receipts, uint16_t packet_id, uint64_t hash, bool is_repeat,
                 uint64_t batch) MUST_CHECK;

// Returns false if no receipt has this packet id.
bool receipts_remove(struct receipts *receipts, uint16_t packet_id);

// Takes back the receipts of this produce and of all later ones.
void receipts_drop_from(struct receipts *receipts, uint64_t batch);

// In the form of session_record.h. ERR_MEMORY.
int receipts_encode(const struct receipts *receipts, struct buffer *out) MUST_CHECK;
int receipts_inherit(struct receipts *receipts, struct bytes encoded) MUST_CHECK;

// Continues the connection of this record. ERR_MEMORY.
int receipts_adopt(struct receipts *receipts, const struct session_record *record) MUST_CHECK;
