// From the strands of one log to a backup, and from that to the directory of a new node, which must
// have the same strands, byte for byte. Whatever is damaged on the way is noticed.

#include <fcntl.h>
#include <ftw.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "proto/text/backup_list.h"
#include "server/config/config.h"
#include "server/receive_backup.h"
#include "storage/disk/disk_rocksdb.h"
#include "storage/identity.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { PATH_BYTES = 64, ACTORS = 1 + FIXTURE_PEERS };

static char root[PATH_BYTES - 16];
static char path[PATH_BYTES]; // of the data directory in it

static void setup(void)
{
    const char *temporary = getenv("TMPDIR");
    snprintf(root, sizeof root, "%s/weir-restore-XXXXXX", temporary ? temporary : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(root));
    snprintf(path, sizeof path, "%s/data", root);
}

static int remove_entry(const char *entry, const struct stat *status, int type, struct FTW *walk)
{
    return remove(entry);
}

static void teardown(void)
{
    ck_assert_int_eq(nftw(root, remove_entry, 16, FTW_DEPTH | FTW_PHYS), 0);
}

// --- Backups -----------------------------------------------------------------------------------

// A log with whatever a cluster may have left in it, and what of it is lost.
struct history {
    struct log_fixture log;
    struct backup_list list;
};

static void lose_range(struct history *history, unsigned peer)
{
    struct fixture_peer *state = &history->log.peers[peer];
    struct backup_lost lost = {.actor = (uint16_t)(2 + peer), .first = state->last + 1};
    lost.last = state->last = lost.first + random_below(&history->log.random, 200);
    random_bytes(&history->log.random, lost.hash.bytes, sizeof lost.hash.bytes);
    state->hash = lost.hash;
    struct append append = {.kind = APPEND_HOLLOW,
                            .bytes = bytes_of(&lost.hash, sizeof lost.hash),
                            .actor = lost.actor,
                            .first = lost.first,
                            .last = lost.last};
    ck_assert_int_eq(fixture_submit(&history->log, &append), 0);
    ck_assert_int_eq(backup_list_lose(&history->list, &lost), 0);
}

// No log may take such a jump from another node, but its own strand can have it: years go by.
static void jump(struct log_fixture *log)
{
    struct append append = {
        .kind = APPEND_ACTOR, .actor = 1, .first = store_clock(log->store) + 3 * COUNTER_JUMP_MAX};
    ck_assert_int_eq(fixture_submit(log, &append), 0);
}

static void history_init(struct history *history, uint64_t seed)
{
    *history = (struct history){.list = {.cluster = {{7}}, .cluster_name = "old"}};
    fixture_init(&history->log, seed);
    fixture_open(&history->log);
    for (unsigned i = 0; i < 60; i++) {
        unsigned peer = (unsigned)random_below(&history->log.random, FIXTURE_PEERS);
        switch (random_below(&history->log.random, 8)) {
        case 0:
            lose_range(history, peer);
            break;
        case 1:
            fixture_produce_system(&history->log, 3);
            break;
        case 2:
        case 3:
            fixture_produce(&history->log, 1 + (unsigned)random_below(&history->log.random, 300));
            break;
        default:
            fixture_replicate(&history->log, peer,
                              1 + (unsigned)random_below(&history->log.random, 5));
        }
        if (i == 30) {
            jump(&history->log);
        }
    }
    store_port_refresh(history->log.port);
}

static void history_deinit(struct history *history)
{
    backup_list_deinit(&history->list);
    fixture_close(&history->log);
    fixture_deinit(&history->log);
}

// What weir restore would send. Strands come by turns if `is_mixed`, or else one after the other.
static struct buffer make_backup(struct log_fixture *log, const struct backup_list *lost,
                                 bool is_mixed)
{
    struct read reads[ACTORS];
    struct buffer out = {0};
    struct backup_list list = *lost;
    uint32_t count;
    const struct strand_end *ends = store_port_ends(log->port, &count);
    ck_assert_uint_le(count, ACTORS);
    list.held = NULL;
    list.held_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct backup_held held = {ends[i].actor, ends[i].last, ends[i].hash};
        ck_assert_int_eq(backup_list_hold(&list, &held), 0);
        read_init(&reads[i], READ_STRAND);
        reads[i].strand.position.actor = ends[i].actor;
        reads[i].bytes_max = 4 * KIB;
        ck_assert_int_eq(version_vector_set(&reads[i].upper, ends[i].actor, ends[i].last), 0);
    }
    ck_assert_int_eq(backup_list_format(&list, &out), 0);
    ck_assert_int_eq(buffer_append(&out, bytes_of_text("\n")), 0);
    free(list.held);
    for (uint32_t open = count; open > 0;) {
        uint32_t i = is_mixed ? (uint32_t)random_below(&log->random, open) : 0;
        fixture_read(log, &reads[i]);
        ck_assert_int_eq(reads[i].result, 0);
        if (reads[i].block) {
            ck_assert_int_eq(buffer_append(&out, block_bytes(reads[i].block)), 0);
            block_unref(reads[i].block);
            reads[i].block = NULL;
        }
        if (reads[i].done) {
            read_deinit(&reads[i]);
            memmove(&reads[i], &reads[i + 1], (--open - i) * sizeof reads[0]);
        }
    }
    return out;
}

// --- Directories -------------------------------------------------------------------------------

static int restore(struct bytes backup, bool joins)
{
    static struct config config;
    char file[PATH_BYTES + 16];
    snprintf(file, sizeof file, "%s/input", root);
    FILE *stream = fopen(file, "we");
    ck_assert_ptr_nonnull(stream);
    ck_assert_uint_eq(fwrite(backup.data, 1, backup.length, stream), backup.length);
    ck_assert_int_eq(fclose(stream), 0);
    ck_assert_ptr_nonnull(freopen(file, "re", stdin));
    config_init(&config);
    config.max_memory_mb = 64;
    config.joins = joins;
    memcpy(config.data_dir, path, sizeof path);
    return receive_backup(&config);
}

static int look_at_identity(struct identity *identity_out)
{
    struct data_dir *dir = NULL;
    struct reason reason = {0};
    ck_assert_int_eq(data_dir_open(path, &dir, &reason), 0);
    int result = identity_read(dir, identity_out, &reason);
    data_dir_close(dir);
    return result;
}

// As a node opens it that has no actor yet.
static void open_restored(struct log_fixture *log)
{
    char directory[PATH_BYTES + 16];
    snprintf(directory, sizeof directory, "%s/log", path);
    const struct disk_rocksdb_config config = {
        .path = directory,
        .families = LOG_FAMILY_NAMES,
        .families_count = LOG_FAMILIES,
        .has_write_log = true,
        .block_cache_bytes = 4 * MIB,
        .write_buffer_bytes = 16 * MIB,
        .write_log_bytes = 16 * MIB,
        .scan_family_mask = 1U << LOG_CHUNKS,
    };
    struct reason reason = {0};
    fixture_init(log, 1);
    log->config.actor = 0;
    ck_assert_int_eq(disk_rocksdb_open(&config, &log->log, &reason), 0);
    fixture_open(log);
}

static void check_restored(const struct history *history, struct bytes backup)
{
    struct log_fixture log;
    struct store_status was;
    struct store_status is;
    open_restored(&log);
    ck_assert(log.recovery.was_clean);
    store_status(history->log.store, &was);
    store_status(log.store, &is);
    ck_assert_uint_eq(is.events, was.events);
    struct buffer again = make_backup(&log, &history->list, false);
    ck_assert(bytes_equal(buffer_bytes(&again), backup));
    buffer_deinit(&again);
    // A node that it becomes goes on above all of them.
    struct append actor = {.kind = APPEND_ACTOR, .actor = 9};
    ck_assert_int_eq(fixture_submit(&log, &actor), 0);
    log.config.actor = 9;
    ck_assert_uint_gt(fixture_produce(&log, 1), store_clock(history->log.store));
    fixture_close(&log);
    fixture_deinit(&log);
}

START_TEST(a_restored_log_is_the_same_to_the_last_byte)
{
    struct random random;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(5); round++) {
        struct history history;
        struct identity identity;
        bool joins = round % 2 == 1;
        setup();
        history_init(&history, random_u64(&random));
        struct buffer backup = make_backup(&history.log, &history.list, false);
        struct buffer mixed = make_backup(&history.log, &history.list, true);
        ck_assert_int_eq(restore(buffer_bytes(&mixed), joins), 0);
        ck_assert_int_eq(look_at_identity(&identity), 0);
        ck_assert_str_eq(identity.cluster_name, "old");
        ck_assert_int_eq(uuid_equal(&identity.cluster, &history.list.cluster), joins);
        ck_assert_uint_eq(identity.actor, 0);
        check_restored(&history, buffer_bytes(&backup));
        ck_assert_int_ne(restore(buffer_bytes(&mixed), joins), 0); // it is a node's now
        buffer_deinit(&backup);
        buffer_deinit(&mixed);
        history_deinit(&history);
        teardown();
    }
}
END_TEST

START_TEST(a_damaged_or_cut_backup_makes_no_node_and_the_next_restore_does)
{
    struct history history;
    struct identity identity;
    setup();
    history_init(&history, test_seed());
    struct buffer backup = make_backup(&history.log, &history.list, true);
    for (unsigned round = 0; round < test_rounds(15); round++) {
        size_t at = (size_t)random_below(&history.log.random, backup.length);
        bool is_cut = round % 3 == 0;
        uint8_t flipped = is_cut ? 0 : (uint8_t)(1U << random_below(&history.log.random, 8));
        backup.data[at] ^= flipped;
        ck_assert_msg(restore(bytes_of(backup.data, is_cut ? at : backup.length), false) != 0,
                      "round %u, byte %zu", round, at);
        ck_assert_int_eq(look_at_identity(&identity), IDENTITY_RESTORING);
        backup.data[at] ^= flipped;
    }
    ck_assert_int_eq(restore(buffer_bytes(&backup), false), 0);
    buffer_deinit(&backup);
    backup = make_backup(&history.log, &history.list, false);
    check_restored(&history, buffer_bytes(&backup));
    buffer_deinit(&backup);
    history_deinit(&history);
    teardown();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("receive_backup");
    suite_add(suite, a_restored_log_is_the_same_to_the_last_byte);
    suite_add(suite, a_damaged_or_cut_backup_makes_no_node_and_the_next_restore_does);
    return check_main(suite);
}
