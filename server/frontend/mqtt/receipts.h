// The packet ids of QoS 2 whose messages are stored, and whose PUBREL has not come.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash_table.h"

// Zero-initialised is empty.
struct receipts {
    struct hash_table table;
    uint32_t own_count; // without those of earlier connections
};

void receipts_deinit(struct receipts *receipts);

// Whether the message was stored before. Clients reuse packet ids at once, so a receipt of an
// earlier connection, which may be outdated, counts only for a repeat with the same hash.
bool receipts_have(const struct receipts *receipts, uint16_t packet_id, uint64_t hash,
                   bool is_repeat);

// `batch` numbers the produce that stores the message, from 1. ERR_MEMORY.
int receipts_add(struct receipts *receipts, uint16_t packet_id, uint64_t hash,
                 uint64_t batch) MUST_CHECK;

// Returns false if no receipt has this packet id.
bool receipts_remove(struct receipts *receipts, uint16_t packet_id);

// Removes the receipts of this produce and of all later ones.
void receipts_drop_from(struct receipts *receipts, uint64_t batch);

// In the form of session_record.h. ERR_MEMORY.
int receipts_encode(const struct receipts *receipts, struct buffer *out) MUST_CHECK;
int receipts_inherit(struct receipts *receipts, struct bytes encoded) MUST_CHECK;
