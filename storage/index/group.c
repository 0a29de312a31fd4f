// A place of a group holds one shared block, always: it names the members that have a block of
// their own there. So each block that is wanted is known before it is read.

#include "storage/index/internal.h"

static int block_read(struct group_read *read, const struct block_place *place, uint16_t slot,
                      struct posting_block *block_out)
{
    struct posting_key key = {
        .window = place->windows.first, .group = read->group, .part = place->part, .slot = slot};
    uint8_t bytes[POSTING_KEY_LENGTH];
    posting_key_encode(&key, bytes);
    buffer_clear(&read->value);
    int result = disk_get(read->disk, INDEX_POSTINGS, bytes_of(bytes, sizeof bytes), &read->value);
    if (result == DISK_NOT_FOUND) {
        return ERR_CORRUPT;
    }
    return result ? result
                  : posting_block_parse(buffer_bytes(&read->value), place->windows, block_out);
}

static int block_visit(struct group_read *read, struct posting_block *block)
{
    int result = 0;
    while (result == 0) {
        uint8_t member;
        struct bytes bytes;
        result = posting_block_next(block, &member, &bytes);
        if (result == 0 && (!read->wanted || bitmap_has(read->wanted, member))) {
            result = read->section(read->context, member, block, bytes);
        }
    }
    return result == POSTING_END ? 0 : result;
}

int group_read_place(struct group_read *read, const struct block_place *place)
{
    struct posting_block block;
    uint8_t own[GROUP_MEMBERS];
    uint32_t own_count = 0;
    int err = block_read(read, place, POSTING_SLOT_SHARED, &block);
    for (uint32_t i = 0; !err && i < block.own_count; i++) {
        if (!read->wanted || bitmap_has(read->wanted, block.own[i])) {
            own[own_count++] = block.own[i];
        }
    }
    err = err ? err : block_visit(read, &block);
    for (uint32_t i = 0; !err && i < own_count; i++) {
        err = block_read(read, place, (uint16_t)(POSTING_SLOT_OWN + own[i]), &block);
        err = err ? err : block_visit(read, &block);
    }
    return err;
}

int group_read_places(struct group_read *read, const struct buffer *places)
{
    int err = 0;
    for (size_t at = 0; !err && at < places->length; at += sizeof(struct block_place)) {
        struct block_place place;
        memcpy(&place, places->data + at, sizeof place);
        err = group_read_place(read, &place);
    }
    return err;
}
