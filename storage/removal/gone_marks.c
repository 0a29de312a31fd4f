// A mark is a copy of the removals' state at an earlier serial. Level n is replaced whenever the
// serial passes an odd multiple of 2^n. So there are few marks, and for a reader that is d serials
// behind, one of them is at most about 6d serials old.
//
// In `meta`: "gone mark/", level -> serial, ids, bound. A mark stays true for ever, so it does not
// matter if one is missing or an older version has left it alone.

#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

#define META_MARK "gone mark/"

enum { LEVEL_MIN = 4 };

// Returns the level to replace when the serial rises from `before` to `after`, or 0 for none.
static uint8_t level_passed(uint64_t before, uint64_t after)
{
    int level = before < after ? 63 - __builtin_clzll(before ^ after) : 0;
    return level < LEVEL_MIN ? 0 : (uint8_t)level;
}

int gone_put_mark(struct disk_batch *batch, uint64_t serial_before, const struct gone_state *state)
{
    uint8_t key[sizeof META_MARK] = META_MARK;
    uint8_t serial[8];
    struct buffer value = {0};
    key[sizeof key - 1] = level_passed(serial_before, state->serial);
    if (key[sizeof key - 1] == 0) {
        return 0;
    }
    store_be64(serial, state->serial);
    bool has_failed = buffer_append(&value, bytes_of(serial, sizeof serial)) ||
                      version_vector_encode(&state->ids, &value) ||
                      version_vector_encode(&state->bound, &value);
    if (!has_failed) {
        disk_batch_put(batch, LOG_META, bytes_of(key, sizeof key), buffer_bytes(&value));
    }
    buffer_deinit(&value);
    return has_failed ? ERR_MEMORY : 0;
}

void gone_set_mark(struct gone *gone, const struct gone_state *state)
{
    uint8_t level = level_passed(gone->state.serial, state->serial);
    if (level == 0) {
        return;
    }
    struct gone_mark *mark = &gone->marks[level];
    bool has_failed = version_vector_copy(&mark->ids, &state->ids) ||
                      version_vector_copy(&mark->bound, &state->bound);
    mark->serial = has_failed ? 0 : state->serial;
}

static int decode_mark(struct gone_mark *mark, struct bytes value, uint64_t newest)
{
    if (value.length < 8 || load_be64(value.data) > newest) {
        return ERR_INVALID;
    }
    struct bytes rest = bytes_of(value.data + 8, value.length - 8);
    int err = version_vector_decode(&rest, &mark->ids);
    if (err == 0) {
        err = version_vector_decode(&rest, &mark->bound);
    }
    mark->serial = err == 0 ? load_be64(value.data) : 0;
    return err;
}

int gone_load_marks(struct store *store)
{
    struct gone *gone = store->gone;
    uint8_t key[sizeof META_MARK] = META_MARK;
    struct buffer value = {0};
    int err = 0;
    for (uint8_t level = LEVEL_MIN; level < GONE_MARKS_MAX && gone->state.serial >> level && !err;
         level++) {
        key[sizeof key - 1] = level;
        buffer_clear(&value);
        int result = disk_get(store->log, LOG_META, bytes_of(key, sizeof key), &value);
        if (result == 0) {
            result = decode_mark(&gone->marks[level], buffer_bytes(&value), gone->state.serial);
        }
        err = result == ERR_MEMORY || result == ERR_IO ? result : 0;
    }
    buffer_deinit(&value);
    return err;
}

uint64_t gone_passed_serial(struct gone *gone, uint64_t serial, const struct version_vector *cursor,
                            const struct accounted *accounted)
{
    pthread_rwlock_rdlock(&gone->lock);
    for (size_t i = LEVEL_MIN; i < GONE_MARKS_MAX; i++) {
        const struct gone_mark *mark = &gone->marks[i];
        if (mark->serial > serial && (version_vector_includes(cursor, &mark->bound) ||
                                      version_vector_includes(&accounted->removals, &mark->ids))) {
            serial = mark->serial;
        }
    }
    pthread_rwlock_unlock(&gone->lock);
    return serial;
}
