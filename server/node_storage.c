// The order matters: the lock before anything is read, the identity before the log (a log without
// an identity is somebody else's), and the raised run number synced before anything is served. The
// index is derived: one that cannot be opened is removed and built again, and none at all will do.
#include "server/node_storage.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "proto/model/cluster/member_event.h"
#include "server/config/config.h"
#include "server/config/disk_budget.h"
#include "server/config/memory_budget.h"
#include "server/log/logger.h"
#include "storage/disk/disk_rocksdb.h"
#include "storage/disk/write_log.h"
#include "storage/stamp.h"
#include "storage/store.h"
#include "storage/unused_node.h"

// At least twice the write-ahead log that may be lost (disk_budget.c: 96 MiB), in chunks.
#define WALK_BYTES (256 * MIB)

#define INDEX_ROOM_BYTES_MIN (64 * MIB) // for a node that only reads

int node_storage_lock(struct node_storage *storage, const struct config *config,
                      struct reason *reason)
{
    storage->is_read_only = config->read_only;
    return config->read_only ? data_dir_open_to_read(config->data_dir, &storage->dir, reason)
                             : data_dir_open(config->data_dir, &storage->dir, reason);
}

// Who the node is in a cluster, the cluster will tell.
static int make_identity(struct identity *identity, struct reason *reason)
{
    *identity = (struct identity){0};
    if (uuid_random(&identity->node) != 0) {
        return reason_set(reason, ERR_IO, TEXT_NO_RANDOM);
    }
    return 0;
}

// A directory that is a member keeps its cluster.
static void check_cluster(struct identity *identity, const struct config *config,
                          struct logger *logger)
{
    // A backup brings the name of its cluster.
    bool is_restored = identity->run == 0 && identity->cluster_name[0] != '\0';
    bool is_default = config->sources[CONFIG_CLUSTER_NAME].origin == CONFIG_FROM_DEFAULT;
    if (identity->actor == 0) {
        if (!is_restored || !is_default) {
            memcpy(identity->cluster_name, config->cluster_name, sizeof identity->cluster_name);
        }
        return;
    }
    if (!is_default && strcmp(config->cluster_name, identity->cluster_name) != 0) {
        logger_write(logger, LOG_WARNING, "server",
                     "%s belongs to cluster \"%s\": ignoring cluster_name \"%s\", which is only "
                     "for new directories",
                     config->data_dir, identity->cluster_name, config->cluster_name);
    }
}

struct former {
    struct uuid node;
    uint64_t actor;
    bool is_known;
};

// It was admitted as that actor, or has admitted others as that actor.
static int look_for_former(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    struct former *former = context;
    struct member_event event;
    (void)space;
    if (member_event_decode(data, &event) == 0 && event.kind == MEMBER_ADMITTED) {
        former->is_known |= event.actor == former->actor && uuid_equal(&event.node, &former->node);
        former->is_known |= id.actor == former->actor && uuid_equal(&event.by, &former->node);
    }
    return 0;
}

// It keeps its actor, too: what was asked for must agree, or be what the node was before a rescue.
static int check_actor(const struct node_storage *storage, const struct config *config,
                       struct reason *reason)
{
    const struct identity *identity = &storage->identity;
    struct former former = {.node = identity->node, .actor = config->actor_id};
    if (identity->actor == 0 || config->actor_id == CONFIG_AUTO ||
        config->actor_id == identity->actor) {
        return 0;
    }
    int err = store_system_events(storage->store, MEMBERS_NAMESPACE, look_for_former, &former);
    if (err == 0 && former.is_known) {
        logger_write(
            storage->logger, LOG_WARNING, "server",
            "this node was actor %" PRIu64
            " before it was rescued, and is now actor %u: start it with -A %u, or without -A",
            config->actor_id, identity->actor, identity->actor);
        return 0;
    }
    return reason_set(
        reason, ERR_FOREIGN,
        "%.100s belongs to actor %u, not to actor %" PRIu64
        ": start with -A %u or without -A, or choose another directory with --data-dir",
        config->data_dir, identity->actor, config->actor_id, identity->actor);
}

static void say_identity(const struct identity *identity, struct logger *logger)
{
    char node[UUID_TEXT_LENGTH + 1];
    uuid_format(&identity->node, node);
    if (identity->actor == 0) {
        logger_write(logger, LOG_INFO, "server", "node %s, not yet in a cluster, run %" PRIu64,
                     node, identity->run);
    } else {
        logger_write(logger, LOG_INFO, "server", "node %s, actor %u, cluster %s, run %" PRIu64,
                     node, identity->actor, identity->cluster_name, identity->run);
    }
}

// identity_write has stored the raised format. The other members follow when they meet this node.
static void note_raised_format(struct identity *identity, struct logger *logger)
{
    if (identity->actor != 0 && identity->format < identity_format(identity)) {
        logger_write(logger, LOG_INFO, "server", "raised the cluster's format from %u to %u",
                     identity->format != 0 ? identity->format : FORMAT_FIRST,
                     identity_format(identity));
    }
    identity->format = identity_format(identity);
}

// A package starts a node before anybody could configure it. With peers, that node would not wait
// for them as a new one does, and machines that are made from one image would share its uuid.
static int replace_unused(struct node_storage *storage, const struct config *config,
                          struct logger *logger, struct reason *reason)
{
    const struct identity *identity = &storage->identity;
    bool is_other_actor = config->actor_id != CONFIG_AUTO && config->actor_id != identity->actor;
    bool is_other_name = config->sources[CONFIG_CLUSTER_NAME].origin != CONFIG_FROM_DEFAULT &&
                         strcmp(config->cluster_name, identity->cluster_name) != 0;
    bool asks_peers = config->peers_count > 0 && !config->bootstrap;
    if (identity->actor == 0 || !(is_other_actor || is_other_name || asks_peers) ||
        !unused_node_is_in(storage->dir)) {
        return 0;
    }
    logger_write(logger, LOG_INFO, "server",
                 "the node in %s (actor %u of cluster %s) never had events or other members: "
                 "replacing it with a new node, because %s",
                 config->data_dir, identity->actor, identity->cluster_name,
                 is_other_actor  ? "actor_id differs"
                 : is_other_name ? "cluster_name differs"
                                 : "it has peers");
    storage->is_restored = false;
    int err = unused_node_remove(storage->dir, reason);
    return err != 0 ? err : IDENTITY_FRESH;
}

static int open_identity(struct node_storage *storage, const struct config *config,
                         struct logger *logger, struct reason *reason)
{
    struct identity *identity = &storage->identity;
    uint64_t random = 0;
    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random) {
        return reason_set(reason, ERR_IO, TEXT_NO_RANDOM);
    }
    int err = identity_read(storage->dir, identity, reason);
    if (storage->is_read_only) {
        return err;
    }
    if (err == 0) {
        err = replace_unused(storage, config, logger, reason);
    }
    bool is_fresh = err == IDENTITY_FRESH;
    if (is_fresh) {
        err = make_identity(identity, reason);
    }
    if (err != 0) {
        return err;
    }
    check_cluster(identity, config, logger);
    // A backup that is to found a cluster has run 0 until it has: then it does so whatever happens
    // in between. Nobody meets it before.
    bool is_backup = !is_fresh && identity->run == 0 && uuid_is_zero(&identity->cluster);
    identity_begin_run(identity, random);
    err = is_backup ? 0 : identity_write(storage->dir, identity, reason);
    if (identity->actor == 0) {
        storage->home = identity->cluster;
        identity->cluster = (struct uuid){{0}};
    }
    if (err == 0) {
        say_identity(identity, logger);
        note_raised_format(identity, logger);
    }
    return err;
}

int node_storage_save(void *context, const struct identity *identity)
{
    struct node_storage *storage = context;
    int err = identity_write(storage->dir, identity, NULL);
    if (err == 0) {
        storage->identity = *identity;
    }
    return err;
}

// Replaces the file atomically. A zero uuid removes it. ERR_IO.
static int save_uuid(const struct node_storage *storage, const char *name, const struct uuid *uuid)
{
    char text[UUID_TEXT_LENGTH + 1];
    char draft[NAME_MAX];
    int directory = data_dir_fd(storage->dir);
    if (uuid_is_zero(uuid)) {
        bool is_gone = unlinkat(directory, name, 0) == 0 || errno == ENOENT;
        return is_gone && fsync(directory) == 0 ? 0 : ERR_IO;
    }
    uuid_format(uuid, text);
    (void)snprintf(draft, sizeof draft, "%s.new", name);
    int fd = openat(directory, draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    bool is_written =
        fd >= 0 && write(fd, text, UUID_TEXT_LENGTH) == UUID_TEXT_LENGTH && fsync(fd) == 0;
    is_written = fd >= 0 && close(fd) == 0 && is_written;
    return is_written && renameat(directory, draft, directory, name) == 0 && fsync(directory) == 0
               ? 0
               : ERR_IO;
}

// A missing file gives a zero uuid. False: the file is unreadable.
static bool load_uuid(const struct node_storage *storage, const char *name, struct uuid *uuid_out)
{
    char text[UUID_TEXT_LENGTH + 1] = "";
    *uuid_out = (struct uuid){{0}};
    int fd = openat(data_dir_fd(storage->dir), name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT;
    }
    bool is_read = read(fd, text, UUID_TEXT_LENGTH) > 0;
    close(fd);
    return is_read && uuid_parse(text, uuid_out) == 0 && !uuid_is_zero(uuid_out);
}

int node_storage_save_access(void *context, const struct uuid *on)
{
    return save_uuid(context, "access-on", on);
}

// One that cannot be read names an ON that never comes: whatever it said, access was on.
struct uuid node_storage_access(const struct node_storage *storage)
{
    struct uuid on;
    if (!load_uuid(storage, "access-on", &on)) {
        memset(on.bytes, 0xff, sizeof on.bytes);
    }
    return on;
}

int node_storage_save_former(const struct node_storage *storage, const struct uuid *former)
{
    return save_uuid(storage, "former-cluster", former);
}

struct uuid node_storage_former(const struct node_storage *storage)
{
    struct uuid former;
    return load_uuid(storage, "former-cluster", &former) ? former : (struct uuid){{0}};
}

static void *renew_stamp(void *context)
{
    struct node_storage *storage = context;
    // When it was born must be known without the newest log of writes, too: its ids rely on that.
    // Later starts write it into tables; a failure ends the node by the next write.
    if (storage->is_first_run) {
        (void)!disk_flush(storage->log);
    }
    if (stamp_renew(storage->dir) != 0) {
        logger_write(
            storage->logger, LOG_WARNING, "server",
            "cannot write %s/stamp: the next start may take the directory for a restored backup",
            data_dir_path(storage->dir));
    }
    return NULL;
}

// A loop calls it, and must not wait for the disk. What is not renewed now is when the node stops.
void node_storage_own(void *context)
{
    struct node_storage *storage = context;
    storage->is_own = true;
    storage->has_stamper = pthread_create(&storage->stamper, NULL, renew_stamp, storage) == 0;
}

static void end_stamper(struct node_storage *storage)
{
    if (storage->has_stamper) {
        pthread_join(storage->stamper, NULL);
        storage->has_stamper = false;
    }
}

static struct disk_budget divide_disk(const struct node_storage *storage,
                                      const struct config *config,
                                      const struct memory_budget *budget)
{
    struct disk_budget room = disk_budget_divide(data_dir_total_bytes(storage->dir), budget);
    if (config->disk_reserve_mb != CONFIG_AUTO) {
        room.reserve_bytes = config->disk_reserve_mb * MIB;
    }
    return room;
}

// Nothing is dropped from the file.
static void say_torn(const struct node_storage *storage, struct logger *logger)
{
    struct write_log_damage damage;
    if (write_log_find_damage(data_dir_log_path(storage->dir), &damage)) {
        logger_write(logger, LOG_WARNING, "server",
                     "%s is damaged at byte %" PRIu64 ": up to %" PRIu64
                     " bytes from there on are not served",
                     damage.path, damage.offset, damage.bytes);
    }
}

// Removes the indexes of nodes that only read and were killed. Those in use are locked by RocksDB,
// from before there is a CURRENT on.
static void remove_left_indexes(const char *place)
{
    char pattern[PATH_MAX];
    glob_t found;
    (void)snprintf(pattern, sizeof pattern, "%s/weir-index-*/CURRENT", place);
    if (glob(pattern, GLOB_NOSORT, NULL, &found) != 0) {
        return;
    }
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char *path = found.gl_pathv[i];
        struct stat status;
        *strrchr(path, '/') = '\0';
        if (lstat(path, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
            disk_rocksdb_destroy(path, NULL) == 0) {
            (void)rmdir(path);
        }
    }
    globfree(&found);
}

// A node that only reads builds an index of its own, where there is room: with files for temporary
// ones, or in memory. False if there is none now; it is looked for in /tmp again.
static bool make_index_directory(struct node_storage *storage)
{
    const char *const places[] = {getenv("TMPDIR"), "/tmp", "/var/tmp", "/dev/shm"};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        if (places[i] != NULL) {
            remove_left_indexes(places[i]);
        }
    }
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        struct statvfs room;
        if (places[i] != NULL && statvfs(places[i], &room) == 0 &&
            (uint64_t)room.f_bavail * room.f_frsize >= INDEX_ROOM_BYTES_MIN &&
            snprintf(storage->index_directory, sizeof storage->index_directory,
                     "%s/weir-index-XXXXXX", places[i]) < (int)sizeof storage->index_directory &&
            mkdtemp(storage->index_directory) != NULL) {
            return true;
        }
    }
    snprintf(storage->index_directory, sizeof storage->index_directory,
             "/tmp/weir-index-%016" PRIx64, storage->identity.run_randoms[0]);
    return false;
}

static void say_index_place(bool has_room, const struct node_storage *storage,
                            struct logger *logger)
{
    if (has_room) {
        logger_write(logger, LOG_INFO, "server", "using a temporary index in %s",
                     storage->index_directory);
    } else {
        logger_write(logger, LOG_WARNING, "server",
                     "no temporary directory has %llu MiB free for an index, so reads may be slow: "
                     "free some space in /tmp, or set TMPDIR and start again",
                     (unsigned long long)(INDEX_ROOM_BYTES_MIN / MIB));
    }
}

static int spoil_stamp(const struct node_storage *storage, struct reason *reason)
{
    if (stamp_spoil(storage->dir) != 0) {
        return reason_set(reason, ERR_IO, "cannot write %s/stamp", data_dir_path(storage->dir));
    }
    return 0;
}

// What was written last is gone with the newest log of writes, and with it the memory of the ids
// that were issued: a member asks the others for them, as one that was restored does.
static int check_newest_log(struct node_storage *storage, const struct config *config,
                            bool *is_missing_out, struct reason *reason)
{
    char path[PATH_MAX];
    *is_missing_out = write_log_is_missing(data_dir_log_path(storage->dir), path);
    if (!*is_missing_out) {
        return 0;
    }
    if (!storage->is_read_only && !config->accept_loss && !storage->has_peers) {
        return reason_set(
            reason, ERR_CORRUPT,
            "%s is missing, and the events stored last with it: restore that file or the data "
            "directory, or start once with --accept-loss to continue without them",
            path);
    }
    logger_write(storage->logger, LOG_WARNING, "server",
                 "%s is missing, and the events stored last with it%s", path,
                 storage->has_peers ? ": asking the other members for them" : "");
    storage->is_restored = true;
    return storage->is_read_only ? 0 : spoil_stamp(storage, reason);
}

static int open_disks(struct node_storage *storage, const struct config *config,
                      const struct memory_budget *budget, struct logger *logger,
                      struct reason *reason)
{
    struct disk_budget room = divide_disk(storage, config, budget);
    struct disk_rocksdb_config log = {
        .path = data_dir_log_path(storage->dir),
        .families = LOG_FAMILY_NAMES,
        .families_count = LOG_FAMILIES,
        .has_write_log = true,
        .is_read_only = storage->is_read_only,
        .drop_torn_log = config->drop_torn_log || storage->is_read_only,
        .block_cache_bytes = budget->log_cache_bytes,
        .write_buffer_bytes = room.log_write_bytes,
        .write_log_bytes = room.write_log_bytes,
        .table_bytes = room.table_bytes,
        .level_bytes = room.level_bytes,
        .scan_family_mask = 1U << LOG_CHUNKS,
    };
    struct disk_rocksdb_config index = {
        .path = data_dir_index_path(storage->dir),
        .families = INDEX_FAMILY_NAMES,
        .families_count = INDEX_FAMILIES,
        .block_cache_bytes = budget->index_cache_bytes,
        .write_buffer_bytes = room.index_write_bytes,
        .table_bytes = room.table_bytes,
        .level_bytes = room.level_bytes,
        .free_bytes_min = storage->is_read_only ? INDEX_ROOM_BYTES_MIN : 0,
    };
    if (storage->is_read_only) {
        say_index_place(make_index_directory(storage), storage, logger);
        index.path = storage->index_directory;
        say_torn(storage, logger);
    }
    int result = disk_rocksdb_open(&log, &storage->log, reason);
    if (result == ERR_FULL && !storage->is_read_only &&
        disk_rocksdb_destroy(index.path, NULL) == 0) {
        logger_write(logger, LOG_WARNING, "server",
                     "removed the index to make room, and rebuilding it: %s", reason->text);
        result = disk_rocksdb_open(&log, &storage->log, reason);
    }
    if (result == 0) {
        result = disk_rocksdb_open_derived(&index, &storage->index, reason);
    }
    if (result == DISK_EMPTIED) {
        logger_write(logger, LOG_WARNING, "server", "the index is being rebuilt: %s", reason->text);
    }
    return result == DISK_EMPTIED || result == DISK_ABSENT ? 0 : result; // the store says the rest
}

// What the store says of its index.
static void warn_of_index(void *context, const char *text)
{
    logger_write(context, LOG_WARNING, "server", "%s", text);
}

static void report(const struct node_storage *storage, const struct store_recovery *recovery,
                   const struct timespec *begin, struct logger *logger)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    int64_t ms = (now.tv_sec - begin->tv_sec) * 1000 + (now.tv_nsec - begin->tv_nsec) / 1000000;
    if (storage->is_read_only) {
        logger_write(logger, LOG_INFO, "server", "store opened in %" PRId64 " ms, read-only", ms);
    } else if (recovery->was_clean) {
        logger_write(logger, LOG_INFO, "server", "store opened in %" PRId64 " ms", ms);
    } else {
        logger_write(logger, LOG_INFO, "server",
                     "store recovered in %" PRId64 " ms after an unclean stop: %" PRIu64
                     " chunks checked",
                     ms, recovery->chunks_walked);
    }
    if (recovery->loss.text[0] != '\0') {
        logger_write(logger, LOG_WARNING, "server", "loss accepted: %s", recovery->loss.text);
    }
}

// Below, of this node's own events; those of others come from them again.
static void report_dropped(const struct node_storage *storage,
                           const struct write_log_damage *damage, struct logger *logger)
{
    struct store_status status;
    store_status(storage->store, &status);
    logger_write(logger, LOG_WARNING, "server",
                 "dropped the write-ahead log from byte %" PRIu64 " of %s on, %" PRIu64
                 " bytes: events of actor %u above counter %" PRIu64 " are lost, if there were any",
                 damage->offset, damage->path, damage->bytes, storage->identity.actor,
                 status.counter_next - 1);
}

static uint64_t wall_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec < 0 ? 0 : (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

struct key_list {
    const char *keys[CONFIG_UNINDEXED_MAX + 1];
};

static const char *const *list_unindexed(const struct config *config, struct key_list *list)
{
    for (unsigned i = 0; i < config->unindexed_attributes_count; i++) {
        list->keys[i] = config->unindexed_attributes[i];
    }
    return list->keys;
}

int node_storage_open(struct node_storage *storage, const struct config *config,
                      const struct memory_budget *budget, uint64_t seed, struct logger *logger,
                      struct reason *reason)
{
    struct timespec begin;
    clock_gettime(CLOCK_MONOTONIC, &begin);
    storage->logger = logger;
    storage->is_restored = stamp_is_foreign(storage->dir);
    int err = storage->received_clock > 0 ? 0 : open_identity(storage, config, logger, reason);
    bool has_lost_log = false;
    if (err == 0) {
        err = check_newest_log(storage, config, &has_lost_log, reason);
    }
    struct write_log_damage dropped;
    bool is_dropping = err == 0 && config->drop_torn_log && !storage->is_read_only &&
                       write_log_find_damage(data_dir_log_path(storage->dir), &dropped);
    if (is_dropping) {
        // Votes may be lost with the log. If this start fails, the next one must still know that.
        err = spoil_stamp(storage, reason);
    }
    if (err == 0) {
        err = open_disks(storage, config, budget, logger, reason);
    }
    if (err != 0) {
        return err;
    }
    struct disk_budget room = divide_disk(storage, config, budget);
    struct store_config store_config = {
        .actor = storage->identity.actor,
        .compress = config->compression == CONFIG_COMPRESSION_LZ4,
        .is_read_only = storage->is_read_only,
        .accept_loss = config->accept_loss,
        .has_peers = storage->has_peers,
        .has_lost_log = has_lost_log,
        // An event takes more than a byte, so this is above all that were in it.
        .counters_dropped = is_dropping ? dropped.bytes : storage->received_clock,
        .recent_bytes_max = budget->recent_bytes,
        .index_bytes_max = room.indexer_bytes,
        .latest_bytes_max = budget->total_bytes / 8,
        .quick_load_bytes_max = 64 * KIB,
        // Each chunk of a batch may turn out to have an event of the largest size.
        .chunk_batch_max = (uint32_t)(1 + budget->total_bytes / 32 / config->max_event_bytes),
        .reserve_bytes = storage->is_read_only ? INDEX_ROOM_BYTES_MIN : room.reserve_bytes,
        .dir = storage->received_clock > 0 ? NULL : storage->dir,
        .walk_bytes = WALK_BYTES,
        .seed = seed,
        .run = storage->identity.run,
        .is_copy = storage->is_restored,
        .unindexed_attributes = list_unindexed(config, &(struct key_list){{0}}),
        .warn = warn_of_index,
        .warn_context = logger,
        .now_ms = wall_ms(),
    };
    struct store_recovery recovery = {0};
    err =
        store_open(&store_config, storage->log, storage->index, &storage->store, &recovery, reason);
    storage->was_clean = recovery.was_clean;
    storage->has_lost = is_dropping || config->accept_loss || recovery.loss.text[0] != '\0';
    storage->is_first_run = storage->identity.run == 1;
    if (err != 0) {
        return err;
    }
    report(storage, &recovery, &begin, logger);
    if (is_dropping) {
        report_dropped(storage, &dropped, logger);
    }
    err = storage->is_read_only ? 0 : check_actor(storage, config, reason);
    if (err != 0) {
        (void)!store_close(storage->store); // as clean as it was, or else after a crash
        storage->store = NULL;
    }
    return err;
}

static void close_disks(struct node_storage *storage)
{
    end_stamper(storage);
    disk_close(storage->index);
    disk_close(storage->log);
    if (storage->index_directory[0] != '\0' &&
        disk_rocksdb_destroy(storage->index_directory, NULL) == 0) {
        (void)rmdir(storage->index_directory); // gone by now, unless it was never used
    }
    data_dir_close(storage->dir);
    *storage = (struct node_storage){0};
}

int node_storage_close(struct node_storage *storage)
{
    if (storage->is_read_only) {
        node_storage_abandon(storage);
        return 0;
    }
    int err = storage->store == NULL ? 0 : store_close(storage->store);
    end_stamper(storage);
    if (storage->is_own) {
        renew_stamp(storage); // a backup that was made meanwhile has the old stamp
    }
    close_disks(storage);
    return err;
}

void node_storage_abandon(struct node_storage *storage)
{
    if (storage->store != NULL) {
        store_abandon(storage->store);
    }
    close_disks(storage);
}
