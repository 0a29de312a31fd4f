// There is no index: a listing gives the last object, and times rise from object to object, so a
// binary search over heads finds a point.

#include "client-cli/backup/backup_objects.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/text/calendar.h"

enum { GENERATION_DIGITS = 6, NUMBER_DIGITS = 10, PAGE_ENTRIES = 100000 };

struct backup_key backup_key(uint64_t generation, uint64_t number)
{
    struct backup_key key;
    snprintf(key.text, sizeof key.text, "%0*" PRIu64 "/%0*" PRIu64, GENERATION_DIGITS, generation,
             NUMBER_DIGITS, number);
    return key;
}

struct backup_time backup_time(uint64_t ms)
{
    struct backup_time time;
    timestamp_format(ms, time.text);
    return time;
}

struct backup_cluster backup_cluster(const struct uuid *uuid)
{
    struct backup_cluster cluster;
    uuid_format(uuid, cluster.text);
    return cluster;
}

// The value of a text of exactly `digits` digits and then `suffix`; 0 for any other text.
static uint64_t number_of(const char *text, size_t digits, const char *suffix)
{
    bool is_number = strspn(text, "0123456789") == digits && strcmp(text + digits, suffix) == 0;
    return is_number ? strtoull(text, NULL, 10) : 0;
}

bool backup_has_objects(const char *location)
{
    if (bucket_is_url(location)) {
        return true;
    }
    DIR *entries = opendir(location);
    if (!entries) {
        return false;
    }
    bool has_generation = false;
    bool has_list = false;
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
        has_generation |= number_of(entry->d_name, GENERATION_DIGITS, "") != 0;
        has_list |= strcmp(entry->d_name, BACKUP_LIST_NAME) == 0;
    }
    closedir(entries);
    return has_generation && !has_list;
}

// --- Listing -----------------------------------------------------------------------------------

void backup_generations_deinit(struct backup_generations *generations)
{
    free(generations->numbers);
    *generations = (struct backup_generations){0};
}

int backup_generations_list(struct bucket *bucket, struct backup_generations *out,
                            struct reason *reason)
{
    struct bucket_listing listing = {0};
    backup_generations_deinit(out);
    int err = bucket_list(bucket, &(struct bucket_query){.folds = true}, &listing, reason);
    if (!err && !(out->numbers = calloc(listing.count + 1, sizeof *out->numbers))) {
        bucket_listing_deinit(&listing);
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    for (size_t i = 0; !err && i < listing.count; i++) {
        const char *key = listing.entries[i].key;
        uint64_t number = number_of(key, GENERATION_DIGITS, "/");
        if (number != 0) {
            out->numbers[out->count++] = (uint32_t)number;
        }
        out->has_others |= number == 0 && strcmp(key, BACKUP_KEEP_FOLDER) != 0 &&
                           strcmp(key, BACKUP_STOP_KEY) != 0;
        out->has_files |= strcmp(key, BACKUP_LIST_NAME) == 0 || strcmp(key, BACKUP_BEGUN_NAME) == 0;
    }
    bucket_listing_deinit(&listing);
    return err;
}

int backup_generations_require(struct bucket *bucket, struct backup_generations *out,
                               struct reason *reason)
{
    int err = backup_generations_list(bucket, out, reason);
    if (err || out->count > 0) {
        return err;
    }
    return reason_set(reason, ERR_NOT_FOUND, "%s has %s", bucket_location(bucket),
                      out->has_files ? "a copy of a backup directory: download it, and name that"
                                     : "no backup: check the name and the prefix");
}

static int list_objects(struct bucket *bucket, uint64_t generation, struct backup_extent *extent,
                        struct reason *reason)
{
    struct backup_key after = backup_key(generation, extent->last);
    struct backup_key prefix = after;
    struct bucket_query query = {.prefix = prefix.text, .after = after.text, .max = PAGE_ENTRIES};
    struct bucket_listing listing = {0};
    prefix.text[GENERATION_DIGITS + 1] = '\0';
    int err;
    while ((err = bucket_list(bucket, &query, &listing, reason)) == 0) {
        for (size_t i = 0; i < listing.count; i++) {
            const char *name = listing.entries[i].key + GENERATION_DIGITS + 1;
            uint64_t number = number_of(name, NUMBER_DIGITS, "");
            if (number > extent->last + 1 && extent->missing == 0) {
                extent->missing = extent->last + 1;
            }
            extent->last = number > extent->last ? number : extent->last;
        }
        if (listing.count < PAGE_ENTRIES) {
            break;
        }
        query.after = listing.entries[listing.count - 1].key;
    }
    bucket_listing_deinit(&listing);
    return err;
}

int backup_extent_scan(struct bucket *bucket, uint64_t generation, struct backup_extent *extent,
                       struct reason *reason)
{
    int err = list_objects(bucket, generation, extent, reason);
    if (err || extent->missing == 0) {
        return err;
    }
    // Reading a directory can skip a file that is added or deleted meanwhile. A second look tells.
    struct backup_extent again = {.last = extent->missing - 1};
    err = list_objects(bucket, generation, &again, reason);
    if (again.missing > extent->last) {
        again = (struct backup_extent){.last = again.missing - 1};
    }
    *extent = again;
    return err;
}

// --- One object --------------------------------------------------------------------------------

int backup_object_missing(struct bucket *bucket, uint64_t generation, uint64_t number,
                          struct reason *reason)
{
    return reason_set(reason, ERR_CORRUPT, "%s/%s is missing%s", bucket_location(bucket),
                      backup_key(generation, number).text,
                      number == 1 && bucket_is_url(bucket_location(bucket))
                          ? " (a lifecycle rule must not expire the objects of a backup)"
                          : "");
}

static int check_name(const struct backup_head *head, uint64_t generation, uint64_t number,
                      struct reason *reason)
{
    if (head->generation == generation && head->number == number) {
        return 0;
    }
    return reason_set(reason, ERR_CORRUPT, "it is a copy of %s",
                      backup_key(head->generation, head->number).text);
}

// Completes the reason for an outcome of reading or parsing an object.
static int judge(struct bucket *bucket, uint64_t generation, uint64_t number, int outcome,
                 struct reason *reason)
{
    if (outcome == BUCKET_MISSING) {
        return backup_object_missing(bucket, generation, number, reason);
    }
    if (outcome != ERR_CORRUPT && outcome != ERR_VERSION) {
        return outcome;
    }
    const struct reason why = *reason;
    return reason_set(reason, outcome, "%s/%s %s: %s", bucket_location(bucket),
                      backup_key(generation, number).text,
                      outcome == ERR_CORRUPT ? "is damaged" : "cannot be read", why.text);
}

int backup_object_probe(struct bucket *bucket, uint64_t generation, uint64_t number,
                        struct reason *reason)
{
    struct buffer start = {0};
    int outcome = bucket_get_start(bucket, backup_key(generation, number).text, 1, &start, reason);
    buffer_deinit(&start);
    return outcome;
}

int backup_head_read(struct bucket *bucket, uint64_t generation, uint64_t number,
                     struct backup_head *head_out, struct reason *reason)
{
    struct buffer start = {0};
    *head_out = (struct backup_head){0};
    int outcome = bucket_get_start(bucket, backup_key(generation, number).text,
                                   BACKUP_HEAD_BYTES_MAX, &start, reason);
    if (outcome == 0) {
        struct bytes rest = buffer_bytes(&start);
        outcome = backup_head_parse(&rest, head_out, reason);
    }
    buffer_deinit(&start);
    outcome = outcome ? outcome : check_name(head_out, generation, number, reason);
    return judge(bucket, generation, number, outcome, reason);
}

static int parse_cluster(struct bytes start, struct uuid *cluster_out, struct reason *reason)
{
    struct backup_head head;
    struct backup_list list = {0};
    int err = backup_head_parse(&start, &head, reason);
    if (err) {
        return err;
    }
    if (start.length < head.list_length) {
        return reason_set(reason, ERR_CORRUPT, "it ends too early");
    }
    err = backup_list_parse(bytes_of(start.data, head.list_length - 1), &list, reason);
    if (err) {
        return err == ERR_FOREIGN ? ERR_CORRUPT : err;
    }
    *cluster_out = list.cluster;
    backup_list_deinit(&list);
    return 0;
}

int backup_cluster_read(struct bucket *bucket, uint64_t generation, uint64_t number,
                        struct uuid *cluster_out, struct reason *reason)
{
    struct backup_head head;
    int err = backup_head_read(bucket, generation, number, &head, reason);
    if (err) {
        return err;
    }
    struct buffer start = {0};
    int outcome = bucket_get_start(bucket, backup_key(generation, number).text,
                                   BACKUP_HEAD_BYTES_MAX + head.list_length, &start, reason);
    if (outcome == 0) {
        outcome = parse_cluster(buffer_bytes(&start), cluster_out, reason);
    }
    buffer_deinit(&start);
    return judge(bucket, generation, number, outcome, reason);
}

static int take_chunks(struct bytes object, struct bytes chunks, struct backup_list *seen,
                       uint64_t *events_out, struct reason *reason)
{
    for (struct bytes rest = chunks; rest.length > 0;) {
        struct chunk_header header;
        struct reason why = {0};
        size_t offset = object.length - rest.length;
        int err = backup_take_chunk(seen, &rest, &header, &why);
        if (err) {
            return reason_set(reason, err, "the chunk at byte %zu: %s", offset, why.text);
        }
        *events_out += chunk_events(&header);
    }
    return 0;
}

int backup_object_read(struct bucket *bucket, uint64_t generation, uint64_t number,
                       struct backup_head *head_out, struct backup_list *list_out,
                       struct reason *reason)
{
    struct buffer object = {0};
    struct bytes chunks;
    *head_out = (struct backup_head){0};
    int outcome = bucket_get(bucket, backup_key(generation, number).text, &object, reason);
    if (outcome == 0) {
        outcome = backup_object_parse(buffer_bytes(&object), head_out, list_out, &chunks, reason);
    }
    if (outcome == 0) {
        struct backup_list seen = {0};
        uint64_t events = 0;
        outcome = take_chunks(buffer_bytes(&object), chunks, &seen, &events, reason);
        backup_list_deinit(&seen);
    }
    buffer_deinit(&object);
    outcome = outcome ? outcome : check_name(head_out, generation, number, reason);
    int err = judge(bucket, generation, number, outcome, reason);
    if (err) {
        backup_list_deinit(list_out);
    }
    return err;
}

int backup_owner_find(struct bucket *bucket, const struct backup_generations *generations,
                      struct backup_list *list_out, struct reason *reason)
{
    int err = ERR_CORRUPT;
    for (size_t i = generations->count; err == ERR_CORRUPT && i > 0; i--) {
        uint64_t generation = generations->numbers[i - 1];
        struct backup_extent extent = {0};
        struct backup_head head;
        err = backup_extent_scan(bucket, generation, &extent, reason);
        if (err) {
            return err;
        }
        const uint64_t numbers[] = {extent.last, 1};
        err = ERR_CORRUPT;
        for (size_t j = 0; err == ERR_CORRUPT && j < sizeof numbers / sizeof numbers[0]; j++) {
            backup_list_deinit(list_out);
            err = backup_object_read(bucket, generation, numbers[j], &head, list_out, reason);
        }
    }
    return err == ERR_CORRUPT ? 0 : err;
}

// --- Finding a point ---------------------------------------------------------------------------

// Finds the last object of a generation up to that time. An unreadable object counts as later, and
// ERR_CORRUPT means that the object after *found_out is one.
static int search_generation(struct bucket *bucket, uint64_t generation, uint64_t until_ms,
                             struct backup_head *found_out, struct reason *reason)
{
    struct backup_extent extent = {0};
    *found_out = (struct backup_head){0};
    int err = backup_extent_scan(bucket, generation, &extent, reason);
    if (err) {
        return err;
    }
    uint64_t end = extent.last + 1;
    if (extent.missing != 0) {
        end = extent.missing;
        err = backup_object_missing(bucket, generation, end, reason);
    }
    for (uint64_t number = end - 1; number > found_out->number;
         number = found_out->number + (end - found_out->number) / 2) {
        struct backup_head head;
        struct reason why = {0};
        int outcome = backup_head_read(bucket, generation, number, &head, &why);
        if (outcome == 0 && head.time_ms <= until_ms) {
            *found_out = head;
            continue;
        }
        end = number;
        err = outcome;
        *reason = why;
        if (err != 0 && err != ERR_CORRUPT) {
            break;
        }
    }
    return err;
}

// The times of generations overlap if a clock was set back, or if two machines made them. The exact
// time of an object must still select it: an old generation may have events that the next one
// lacks. Otherwise an unreadable old generation must not prevent the restore of a newer one.
static int prefer_exact_time(struct bucket *bucket, const struct backup_generations *generations,
                             uint64_t until_ms, bool is_exact, struct backup_head *point_io,
                             struct reason *reason)
{
    struct backup_head intact = {0};
    int failure = 0;
    for (size_t i = 0; i < generations->count && generations->numbers[i] < point_io->generation;
         i++) {
        struct backup_head head;
        struct reason why = {0};
        int err = search_generation(bucket, generations->numbers[i], until_ms, &head, &why);
        if (head.point != 0 && head.time_ms == until_ms && err != ERR_CLOSED) {
            *point_io = head;
            return 0;
        }
        if (!err) {
            continue;
        }
        *reason = why;
        if (err == ERR_CLOSED || err == ERR_MEMORY) {
            return err;
        }
        cli_say("warning: generation %" PRIu32 " cannot be searched for this time: %s",
                generations->numbers[i], why.text);
        failure = err;
        intact = head;
    }
    if (!failure || !is_exact || point_io->time_ms == until_ms || point_io->point_ms == until_ms) {
        return 0;
    }
    if (point_io->point != 0) {
        cli_say("this may be the time of a point in that generation. `weir restore --until %s' "
                "restores generation %" PRIu64 ", which may lack its events",
                backup_time(point_io->point_ms).text, point_io->generation);
    }
    *point_io = intact;
    return failure;
}

int backup_point_find(struct bucket *bucket, uint64_t until_ms, bool is_exact,
                      struct backup_head *point_out, struct reason *reason)
{
    struct backup_generations generations = {0};
    struct reason damage = {0};
    *point_out = (struct backup_head){0};
    int err = backup_generations_require(bucket, &generations, reason);
    for (size_t i = generations.count; !err && i > 0 && point_out->point == 0; i--) {
        err = search_generation(bucket, generations.numbers[i - 1], until_ms, point_out, reason);
        if (err == ERR_CORRUPT) {
            damage = damage.text[0] ? damage : *reason;
            err = 0;
        }
    }
    if (!err && until_ms != UINT64_MAX) {
        err = prefer_exact_time(bucket, &generations, until_ms, is_exact, point_out, reason);
    }
    backup_generations_deinit(&generations);
    if (err) {
        return err;
    }
    // The damage may hide a later point, unless this is the very point that was asked for.
    if (damage.text[0] && (point_out->point == 0 || point_out->point_ms != until_ms)) {
        *reason = damage;
        return ERR_CORRUPT;
    }
    if (point_out->point != 0) {
        return 0;
    }
    if (until_ms == UINT64_MAX) {
        return reason_set(reason, ERR_NOT_FOUND,
                          "%s has no complete backup: run `weir backup' to its end first",
                          bucket_location(bucket));
    }
    return reason_set(reason, ERR_NOT_FOUND,
                      "%s has no point up to %s: `weir backup --list' shows the first one",
                      bucket_location(bucket), backup_time(until_ms).text);
}

// --- Reading a generation ----------------------------------------------------------------------

// Checks that the chunks continue the strands in `seen`, and end where the object's list says.
static int check_chunks(struct bytes object, struct bytes chunks, const struct backup_list *list,
                        struct backup_list *seen, uint64_t *events_out, struct reason *reason)
{
    int err = take_chunks(object, chunks, seen, events_out, reason);
    if (err || backup_list_has_same_strands(list, seen)) {
        return err;
    }
    return reason_set(reason, ERR_CORRUPT, "it does not continue the objects before it");
}

int backup_reading_continue(struct backup_reading *reading, struct bucket *bucket,
                            backup_sink *sink, void *context, struct reason *reason)
{
    uint64_t generation = reading->generation;
    uint64_t last = reading->last;
    struct buffer object = {0};
    uint64_t asked = reading->intact.number;
    int err = 0;
    for (uint64_t number = asked + 1; !err && number <= last; number++) {
        struct backup_head head = {0};
        struct backup_list list = {0};
        struct bytes chunks = {0};
        uint64_t events = 0;
        while (!err && asked < last && asked < number + BUCKET_FETCHES_MAX) {
            err = bucket_fetch_add(bucket, backup_key(generation, ++asked).text);
        }
        err = err ? err : bucket_fetch_next(bucket, &object, reason);
        struct bytes whole = buffer_bytes(&object);
        err = err ? err : backup_object_parse(whole, &head, &list, &chunks, reason);
        err = err ? err : check_name(&head, generation, number, reason);
        err = err ? err : check_chunks(whole, chunks, &list, &reading->seen, &events, reason);
        err = judge(bucket, generation, number, err, reason);
        backup_list_deinit(&list);
        if (!err) {
            reading->intact = head;
            err = sink(context, chunks, events);
        }
    }
    bucket_fetch_cancel(bucket);
    buffer_deinit(&object);
    return err == ERR_MEMORY ? reason_set(reason, err, "%s", err_text(err)) : err;
}

void backup_reading_deinit(struct backup_reading *reading)
{
    backup_list_deinit(&reading->seen);
    *reading = (struct backup_reading){0};
}

int backup_objects_walk(struct bucket *bucket, uint64_t generation, uint64_t last,
                        backup_sink *sink, void *context, struct backup_head *intact_out,
                        struct reason *reason)
{
    struct backup_reading reading = {.generation = generation, .last = last};
    int err = backup_reading_continue(&reading, bucket, sink, context, reason);
    *intact_out = reading.intact;
    backup_reading_deinit(&reading);
    return err;
}

int backup_objects_failed(const struct cli *cli, int err, const struct reason *reason,
                          const struct backup_head *intact)
{
    if (err != ERR_CORRUPT) {
        return bucket_failed(cli, err, reason);
    }
    cli_say("%s. All later points of its generation need it. Put it back from another copy, or "
            "begin a new generation with `weir backup --renew now'",
            reason->text);
    if (intact->point != 0) {
        cli_say("`weir restore --until %s' restores the last point before it",
                backup_time(intact->point_ms).text);
    } else {
        cli_say("`weir backup --list' shows whether `weir restore --until' can use an older "
                "generation");
    }
    return STATUS_FAILURE;
}
