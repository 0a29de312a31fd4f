#include "server/frontend/mqtt/receipts.h"

#include <stdlib.h>

#include "proto/base/list.h"

struct receipt {
    struct hash_node node; // its hash is the packet id
    uint64_t hash;
    uint64_t batch; // 0: an earlier connection has stored the message
    bool was_inherited;
};

static struct receipt *receipt_of(struct hash_node *node)
{
    return node ? container_of(node, struct receipt, node) : NULL;
}

static void free_node(struct hash_node *node)
{
    free(receipt_of(node));
}

void receipts_deinit(struct receipts *receipts)
{
    hash_table_deinit(&receipts->table, free_node);
    receipts->own_count = 0;
}

enum receipt_match receipts_match(const struct receipts *receipts, uint16_t packet_id,
                                  uint64_t hash, bool is_repeat)
{
    const struct receipt *receipt = receipt_of(hash_table_find(&receipts->table, packet_id));
    if (receipt && receipt->batch > 0) {
        return RECEIPT_OWN;
    }
    return receipt && is_repeat && receipt->hash == hash ? RECEIPT_INHERITED : RECEIPT_NONE;
}

static void remove_receipt(struct receipts *receipts, struct receipt *receipt)
{
    hash_table_remove(&receipts->table, &receipt->node);
    receipts->own_count -= receipt->batch > 0;
    free(receipt);
}

bool receipts_remove(struct receipts *receipts, uint16_t packet_id)
{
    struct receipt *receipt = receipt_of(hash_table_find(&receipts->table, packet_id));
    receipts->has_ended_earlier |= !receipt || receipt->batch == 0;
    if (!receipt) {
        return false;
    }
    remove_receipt(receipts, receipt);
    return true;
}

int receipts_add(struct receipts *receipts, uint16_t packet_id, uint64_t hash, bool is_repeat,
                 uint64_t batch)
{
    struct receipt *receipt = malloc(sizeof *receipt);
    if (!receipt) {
        return ERR_MEMORY;
    }
    bool was_inherited = receipts_match(receipts, packet_id, hash, is_repeat) == RECEIPT_INHERITED;
    if (is_repeat || hash_table_find(&receipts->table, packet_id)) {
        (void)receipts_remove(receipts, packet_id);
    }
    *receipt = (struct receipt){.hash = hash, .batch = batch, .was_inherited = was_inherited};
    hash_table_insert(&receipts->table, &receipt->node, packet_id);
    receipts->own_count += batch > 0;
    return 0;
}

void receipts_drop_from(struct receipts *receipts, uint64_t batch)
{
    struct hash_node *next = hash_table_walk(&receipts->table, NULL);
    while (next) {
        struct receipt *receipt = receipt_of(next);
        next = hash_table_walk(&receipts->table, next);
        if (receipt->batch >= batch && receipt->was_inherited) {
            receipt->batch = 0;
            receipts->own_count--;
        } else if (receipt->batch >= batch) {
            remove_receipt(receipts, receipt);
        }
    }
}

int receipts_encode(const struct receipts *receipts, struct buffer *out)
{
    int err = 0;
    for (struct hash_node *node = hash_table_walk(&receipts->table, NULL); node && err == 0;
         node = hash_table_walk(&receipts->table, node)) {
        uint8_t encoded[RECEIPT_LENGTH];
        store_be16(encoded, (uint16_t)node->hash);
        store_be64(encoded + 2, receipt_of(node)->hash);
        encoded[RECEIPT_KEY_LENGTH] = receipt_of(node)->batch > 0;
        err = buffer_append(out, bytes_of(encoded, sizeof encoded));
    }
    return err;
}

static int add_encoded(struct receipts *receipts, struct bytes encoded, bool keeps_owner)
{
    int err = 0;
    for (size_t at = 0; at + RECEIPT_LENGTH <= encoded.length && err == 0; at += RECEIPT_LENGTH) {
        const uint8_t *receipt = encoded.data + at;
        err = receipts_add(receipts, load_be16(receipt), load_be64(receipt + 2), false,
                           keeps_owner && receipt[RECEIPT_KEY_LENGTH] ? 1 : 0);
    }
    return err;
}

int receipts_inherit(struct receipts *receipts, struct bytes encoded)
{
    return add_encoded(receipts, encoded, false);
}

int receipts_adopt(struct receipts *receipts, const struct session_record *record)
{
    receipts->has_ended_earlier = record->is_witness;
    return add_encoded(receipts, record->receipts, true);
}
