#include "server/frontend/mqtt/receipts.h"

#include <stdlib.h>

#include "proto/base/list.h"
#include "proto/model/mqtt/session_record.h"

struct receipt {
    struct hash_node node; // its hash is the packet id
    uint64_t hash;
    uint64_t batch; // 0: an earlier connection has stored the message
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

bool receipts_have(const struct receipts *receipts, uint16_t packet_id, uint64_t hash,
                   bool is_repeat)
{
    const struct receipt *receipt = receipt_of(hash_table_find(&receipts->table, packet_id));
    return receipt && (receipt->batch > 0 || (is_repeat && receipt->hash == hash));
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
    if (!receipt) {
        return false;
    }
    remove_receipt(receipts, receipt);
    return true;
}

int receipts_add(struct receipts *receipts, uint16_t packet_id, uint64_t hash, uint64_t batch)
{
    struct receipt *receipt = malloc(sizeof *receipt);
    if (!receipt) {
        return ERR_MEMORY;
    }
    (void)receipts_remove(receipts, packet_id);
    *receipt = (struct receipt){.hash = hash, .batch = batch};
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
        if (receipt->batch >= batch) {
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
        err = buffer_append(out, bytes_of(encoded, sizeof encoded));
    }
    return err;
}

int receipts_inherit(struct receipts *receipts, struct bytes encoded)
{
    int err = 0;
    for (size_t at = 0; at + RECEIPT_LENGTH <= encoded.length && err == 0; at += RECEIPT_LENGTH) {
        err = receipts_add(receipts, load_be16(encoded.data + at), load_be64(encoded.data + at + 2),
                           0);
    }
    return err;
}
