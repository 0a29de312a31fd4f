// Objects are written once, so each change is a new record, and the highest number counts. Version
// 1.0.0 ignores the folder of the records.

#include "client-cli/backup/backup_keep.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/hash.h"

#define TITLE "weir backup keep\nms "

enum { NUMBER_DIGITS = 10, RECORD_SIZE = 96, RACES_MAX = 10 };

struct record {
    uint64_t number; // 0: the location has no record
    uint64_t ms;
};

struct backup_keep_text backup_keep_text(uint64_t ms)
{
    static const struct {
        uint64_t ms;
        char name[3];
    } UNITS[] = {{86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
    size_t i = 0;
    while (ms % UNITS[i].ms != 0) {
        i++;
    }
    struct backup_keep_text out;
    snprintf(out.text, sizeof out.text, "%" PRIu64 "%s", ms / UNITS[i].ms,
             ms == 0 ? "s" : UNITS[i].name);
    return out;
}

static struct backup_key record_key(uint64_t number)
{
    struct backup_key key;
    snprintf(key.text, sizeof key.text, BACKUP_KEEP_FOLDER "%0*" PRIu64, NUMBER_DIGITS, number);
    return key;
}

static struct bytes format_record(uint64_t ms, char text[RECORD_SIZE])
{
    size_t length = (size_t)snprintf(text, RECORD_SIZE, TITLE "%" PRIu64 "\n", ms);
    snprintf(text + length, RECORD_SIZE - length, "check %016" PRIx64 "\n",
             hash64(bytes_of(text, length)));
    return bytes_of_text(text);
}

// A record is valid if writing it again gives the same text.
static uint64_t parse_record(struct bytes object)
{
    char text[RECORD_SIZE] = "";
    if (object.length <= strlen(TITLE) || object.length >= sizeof text) {
        return BACKUP_KEEP_UNKNOWN;
    }
    memcpy(text, object.data, object.length);
    uint64_t ms = strtoull(text + strlen(TITLE), NULL, 10);
    return bytes_equal(format_record(ms, text), object) ? ms : BACKUP_KEEP_UNKNOWN;
}

static int find_newest(struct bucket *bucket, uint64_t *number_out, struct reason *reason)
{
    struct bucket_listing listing = {0};
    const struct bucket_query query = {.prefix = BACKUP_KEEP_FOLDER};
    int err = bucket_list(bucket, &query, &listing, reason);
    *number_out = 0;
    for (size_t i = 0; !err && i < listing.count; i++) {
        const char *key = listing.entries[i].key;
        uint64_t number = strtoull(key + strlen(BACKUP_KEEP_FOLDER), NULL, 10);
        if (strcmp(record_key(number).text, key) == 0) {
            *number_out = number;
        }
    }
    bucket_listing_deinit(&listing);
    return err;
}

static int read_record(struct bucket *bucket, struct record *out, struct reason *reason)
{
    out->ms = BACKUP_KEEP_UNKNOWN;
    int err = find_newest(bucket, &out->number, reason);
    if (err || out->number == 0) {
        return err;
    }
    const struct backup_key key = record_key(out->number);
    struct buffer object = {0};
    int outcome = bucket_get_start(bucket, key.text, RECORD_SIZE, &object, reason);
    out->ms = parse_record(buffer_bytes(&object));
    buffer_deinit(&object);
    if (outcome >= 0 && out->ms == BACKUP_KEEP_UNKNOWN) {
        cli_say("%s/%s is damaged, so the location has forgotten its --keep",
                bucket_location(bucket), key.text);
    }
    return outcome < 0 ? outcome : 0;
}

static uint64_t choose_ms(const struct backup_keep *keep, uint64_t recorded_ms)
{
    bool is_recorded = recorded_ms != BACKUP_KEEP_UNKNOWN;
    switch (keep->origin) {
    case BACKUP_KEEP_RECORDED:
        return recorded_ms;
    case BACKUP_KEEP_DEFAULT:
        return is_recorded ? recorded_ms : keep->ms;
    case BACKUP_KEEP_GIVEN:
        break;
    case BACKUP_KEEP_SAVED:
        return is_recorded && recorded_ms > keep->ms ? recorded_ms : keep->ms;
    }
    return keep->ms;
}

int backup_keep_find(const struct backup_keep *keep, struct bucket *bucket, uint64_t *ms_out,
                     struct reason *reason)
{
    struct record record;
    int err = read_record(bucket, &record, reason);
    if (!err) {
        *ms_out = choose_ms(keep, record.ms);
    }
    return err;
}

// BUCKET_EXISTS: another run has just recorded another time.
static int save_once(const struct backup_keep *keep, const struct cli *cli, struct bucket *bucket,
                     struct reason *reason)
{
    struct record record;
    int err = read_record(bucket, &record, reason);
    uint64_t ms = choose_ms(keep, record.ms);
    if (err || ms == record.ms) {
        return err;
    }
    char text[RECORD_SIZE];
    int outcome =
        bucket_put(bucket, record_key(record.number + 1).text, format_record(ms, text), reason);
    if (outcome == 0 && keep->origin == BACKUP_KEEP_SAVED && record.ms < ms) {
        cli_say(
            "another run has shortened --keep of %s to %s, and may have deleted generations: see "
            "`weir backup --list'. This follower has set it back to %s",
            bucket_location(bucket), backup_keep_text(record.ms).text, backup_keep_text(ms).text);
    } else if (outcome == 0 && record.ms != BACKUP_KEEP_UNKNOWN) {
        cli_remark(cli, "%s now has --keep %s instead of %s, also for later runs without --keep",
                   bucket_location(bucket), backup_keep_text(ms).text,
                   backup_keep_text(record.ms).text);
    }
    return outcome;
}

int backup_keep_save(struct backup_keep *keep, const struct cli *cli, struct bucket *bucket,
                     struct reason *reason)
{
    int outcome = BUCKET_EXISTS;
    for (int races = 0; outcome == BUCKET_EXISTS && races < RACES_MAX; races++) {
        outcome = save_once(keep, cli, bucket, reason);
    }
    if (outcome == 0 && keep->origin == BACKUP_KEEP_GIVEN) {
        keep->origin = BACKUP_KEEP_SAVED;
    }
    return outcome == BUCKET_EXISTS ? ERR_IO : outcome;
}
