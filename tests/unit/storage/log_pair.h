// Two logs, and the ways in which chunks get from one to the other.
#pragma once

#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { ORIGIN = 1 };

// The origin produces. The copy pulls from it, and holds no removal unless it pulls that too.
struct pair {
    struct log_fixture origin;
    struct log_fixture copy;
};

static inline void setup(struct pair *pair)
{
    fixture_init(&pair->origin, 5);
    fixture_init(&pair->copy, 6);
    pair->copy.config.actor = 9;
    fixture_open(&pair->origin);
    fixture_open(&pair->copy);
}

static inline void teardown(struct pair *pair)
{
    fixture_close(&pair->origin);
    fixture_close(&pair->copy);
    fixture_deinit(&pair->origin);
    fixture_deinit(&pair->copy);
}

static inline uint64_t head_of(const struct log_fixture *log)
{
    return version_vector_get(store_port_vector(log->port), ORIGIN);
}

static inline void produce_chunks(struct log_fixture *log, unsigned chunks)
{
    for (unsigned i = 0; i < chunks; i++) {
        fixture_produce(log, 10);
    }
}

static inline void remove_counters(struct log_fixture *log, uint64_t first, uint64_t last)
{
    struct removal removal = {.names = {.text = bytes_of_text("/**")}};
    ck_assert_int_eq(position_add(&removal.position, ORIGIN, first, last), 0);
    fixture_remove(log, &removal);
    removal_deinit(&removal);
}

static inline void strand_init(struct read *read, uint64_t after, uint64_t upper)
{
    read_init(read, READ_STRAND);
    read->strand.position = (struct event_id){.counter = after, .actor = ORIGIN};
    read->strand.tells_hollow = true;
    ck_assert_int_eq(version_vector_set(&read->upper, ORIGIN, upper), 0);
}

// Reads one step and appends it to the other log. Returns the result of the append.
static inline int send_step(struct log_fixture *from, struct read *read, struct log_fixture *to)
{
    fixture_read(from, read);
    ck_assert_int_eq(read->result, 0);
    ck_assert_ptr_nonnull(read->block);
    struct append append = {.kind = APPEND_CHUNKS,
                            .bytes = block_bytes(read->block),
                            .removals = &read->strand.removals};
    int result = fixture_submit(to, &append);
    block_unref(read->block);
    read->block = NULL;
    return result;
}

static inline int send_range(struct log_fixture *from, uint64_t after, uint64_t upper,
                             struct log_fixture *to)
{
    struct read read;
    strand_init(&read, after, upper);
    int result = send_step(from, &read, to);
    ck_assert_uint_eq(read.strand.position.counter, upper);
    read_deinit(&read);
    return result;
}

static inline void pull(struct log_fixture *from, uint64_t upper, struct log_fixture *to)
{
    ck_assert_int_eq(send_range(from, head_of(to), upper, to), 0);
    ck_assert_uint_eq(head_of(to), upper);
}

static inline void skip_lost(struct log_fixture *log, struct done_range range)
{
    const struct hash128 hash = {{1}};
    struct append lost = {.kind = APPEND_HOLLOW,
                          .actor = range.actor,
                          .first = range.first,
                          .last = range.last,
                          .bytes = bytes_of(hash.bytes, sizeof hash.bytes)};
    ck_assert_int_eq(fixture_submit(log, &lost), 0);
}

static inline void lose_chunk(struct log_fixture *log, uint64_t first)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = first, .actor = ORIGIN}, key);
    ck_assert_int_eq(disk_medium_remove(log->log_medium, LOG_CHUNKS, bytes_of(key, sizeof key)), 0);
}

static inline void read_chunk(struct log_fixture *log, uint64_t first, struct read *read)
{
    read_init(read, READ_CHUNK);
    read->chunk.id = (struct event_id){.counter = first, .actor = ORIGIN};
    ck_assert_int_eq(version_vector_set(&read->upper, ORIGIN, head_of(log)), 0);
    fixture_read(log, read);
    ck_assert_int_eq(read->result, 0);
}

// Releases the read. Without a read, the log gets no copy.
static inline int repair(struct log_fixture *log, uint64_t first, struct read *read)
{
    struct append append = {.kind = APPEND_REPAIR, .actor = ORIGIN, .first = first};
    if (read) {
        append.bytes = block_bytes(read->block);
        append.removals = &read->chunk.removals;
    }
    int result = fixture_submit(log, &append);
    if (read) {
        read_deinit(read);
    }
    return result;
}
