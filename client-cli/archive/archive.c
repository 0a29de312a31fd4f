// An archive has no index. Keys sort in the order of the files, so a reader lists to fetch ahead,
// and searches from the newest file to find a cursor. A listing is not a snapshot: it may show a
// file and lack an earlier one that was put meanwhile. So a file counts as missing only after a
// request for its name.

#include "client-cli/archive/archive.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/archive/gzip.h"
#include "client-cli/common/clock.h"
#include "proto/base/message.h"

// A full file, and then the largest event with six bytes of text for each byte.
#define TEXT_BYTES_MAX (512 * MIB)

enum { PAGE_KEYS = 1000 };

bool archive_is_location(const char *argument)
{
    size_t length = strlen(argument);
    return bucket_is_url(argument) || (length > 0 && argument[length - 1] == '/');
}

int archive_fail(struct archive *archive, int err, const char *format, ...)
{
    char text[4096];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    progress_clear(&archive->progress);
    cli_say("%s", text);
    return err;
}

int archive_fail_with(struct archive *archive, int err, const struct reason *reason)
{
    progress_clear(&archive->progress);
    (void)bucket_failed(archive->cli, err, reason);
    return err;
}

int archive_status(const struct archive *archive, int err)
{
    return err != 0 && *archive->cli->signal ? cli_status_of_signal(archive->cli) : cli_status(err);
}

int archive_open(struct archive *archive, const struct cli *cli, const char *location,
                 const struct bucket_options *options)
{
    struct reason reason = {0};
    *archive = (struct archive){.cli = cli};
    progress_init(&archive->progress, true, clock_now());
    int err = bucket_open(cli, location, options, &archive->bucket, &reason);
    if (err != 0) {
        return archive_fail_with(archive, err, &reason);
    }
    bucket_set_progress(archive->bucket, &archive->progress);
    return 0;
}

void archive_close(struct archive *archive)
{
    progress_clear(&archive->progress);
    bucket_close(archive->bucket);
    archive->bucket = NULL;
    buffer_deinit(&archive->object);
    buffer_deinit(&archive->text);
    archive_file_deinit(&archive->file);
    bucket_listing_deinit(&archive->page);
}

static int list_keys(struct archive *archive, struct bucket_query query, struct bucket_listing *out)
{
    struct reason reason = {0};
    int err = bucket_list(archive->bucket, &query, out, &reason);
    return err == 0 ? 0 : archive_fail_with(archive, err, &reason);
}

// Drops the entries that are not numbered files.
static void keep_files(struct bucket_listing *listing)
{
    size_t kept = 0;
    for (size_t i = 0; i < listing->count; i++) {
        struct archive_name name;
        struct bucket_entry entry = listing->entries[i];
        if (archive_name_parse(entry.key, &name)) {
            listing->entries[kept++] = entry;
        } else {
            free(entry.key);
        }
    }
    listing->count = kept;
}

static int list_days(struct archive *archive, struct bucket_listing *out)
{
    return list_keys(archive, (struct bucket_query){.prefix = ARCHIVE_FOLDER_PREFIX, .folds = true},
                     out);
}

static int list_files(struct archive *archive, const char *folder, struct bucket_listing *out)
{
    int err = list_keys(archive, (struct bucket_query){.prefix = folder}, out);
    keep_files(out);
    return err;
}

// Takes the outcome of the request for an object. ARCHIVE_END: the object does not exist.
static int take_object(struct archive *archive, const char *key, int outcome, struct reason *reason)
{
    if (outcome != 0) {
        return outcome > 0 ? ARCHIVE_END : archive_fail_with(archive, outcome, reason);
    }
    if (!archive_name_parse(key, &archive->name)) {
        archive->name = (struct archive_name){0};
    }
    archive_name_format(archive->name, archive->key);
    int err = gzip_read(buffer_bytes(&archive->object), TEXT_BYTES_MAX, &archive->text, reason);
    buffer_deinit(&archive->object);            // or it would stay in memory beside the next one
    const struct buffer *text = &archive->text; // an edit may have dropped the last newline
    if (err == 0 && text->length > 0 && text->data[text->length - 1] != '\n' &&
        buffer_append(&archive->text, bytes_of_text("\n")) != 0) {
        err = reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    if (err == 0) {
        err = archive_file_parse(&archive->file, buffer_bytes(&archive->text), reason);
    }
    if (err == 0 && archive->file.next_day < archive->name.day) {
        err = reason_set(reason, ERR_CORRUPT, "it belongs into an earlier folder");
    }
    if (err == ERR_MEMORY) {
        return archive_fail_with(archive, err, reason);
    }
    if (err != 0) {
        return archive_fail(archive, ERR_CORRUPT,
                            "%s/%s is damaged: %s. Put back a sound copy of it, or delete it to go "
                            "on without its events",
                            bucket_location(archive->bucket), key, reason->text);
    }
    return 0;
}

int archive_read_key(struct archive *archive, const char *key)
{
    struct reason reason = {0};
    int outcome = bucket_get(archive->bucket, key, &archive->object, &reason);
    return take_object(archive, key, outcome, &reason);
}

// Lists the last folder that has files, into an empty listing. Unless `key` is NULL, only the
// folders before that of this file count.
static int list_last_files(struct archive *archive, const char *key, struct bucket_listing *out)
{
    struct bucket_listing days = {0};
    int err = list_days(archive, &days);
    for (size_t i = days.count; err == 0 && out->count == 0 && i > 0; i--) {
        const char *folder = days.entries[i - 1].key;
        if (!key || strncmp(folder, key, strlen(folder)) < 0) {
            err = list_files(archive, folder, out);
        }
    }
    bucket_listing_deinit(&days);
    return err;
}

int archive_read_last(struct archive *archive)
{
    struct bucket_listing files = {0};
    int outcome = list_last_files(archive, NULL, &files);
    if (outcome == 0) {
        char start[ARCHIVE_KEY_SIZE];
        archive_name_format((struct archive_name){0}, start);
        outcome =
            archive_read_key(archive, files.count > 0 ? files.entries[files.count - 1].key : start);
    }
    if (outcome == 0) {
        bucket_set_model(archive->bucket, archive->key);
    }
    if (outcome == ARCHIVE_END && files.count > 0) {
        outcome = archive_fail(
            archive, ERR_NOT_FOUND, "%s/%s was deleted a moment ago: run the command again",
            bucket_location(archive->bucket), files.entries[files.count - 1].key);
    }
    bucket_listing_deinit(&files);
    return outcome;
}

int archive_read_existing(struct archive *archive)
{
    int outcome = archive_read_last(archive);
    if (outcome != ARCHIVE_END) {
        return outcome;
    }
    return archive_fail(archive, ERR_NOT_FOUND,
                        "%s has no archive: name the location that `weir export' has written to",
                        bucket_location(archive->bucket));
}

void archive_seek_after(struct archive *archive, const char *key)
{
    bucket_fetch_cancel(archive->bucket);
    archive->taken = archive->page.count;
    archive->expected[0] = '\0';
    snprintf(archive->after, sizeof archive->after, "%s", key);
}

void archive_seek_day(struct archive *archive, uint32_t day)
{
    char key[ARCHIVE_KEY_SIZE];
    archive_name_format((struct archive_name){.day = day, .number = 1}, key);
    key[strcspn(key, "/")] = '\0';
    archive_seek_after(archive, key);
}

void archive_seek_file(struct archive *archive, struct archive_name name)
{
    assert(name.number > 0);
    char key[ARCHIVE_KEY_SIZE];
    archive_name_format(name, key);
    key[strcspn(key, ".")] = '\0';
    archive_seek_after(archive, key);
}

struct search {
    struct archive *archive;
    archive_probe *probe;
    void *context;
    int refusal; // by the store, of the newest file that counts as early; 0: that was read
    struct reason reason;
};

// A refused file counts as early, which a newer file must then prove. A missing one does not.
static int probe_file(struct search *search, const char *key, bool *is_early_out)
{
    struct archive *archive = search->archive;
    struct reason reason = {0};
    int outcome = bucket_get(archive->bucket, key, &archive->object, &reason);
    *is_early_out = outcome < 0 && outcome != ERR_CONNECT && outcome != ERR_CLOSED;
    if (*is_early_out) {
        search->refusal = outcome;
        search->reason = reason;
        return 0;
    }
    outcome = take_object(archive, key, outcome, &reason);
    if (outcome != 0) {
        return outcome == ARCHIVE_END ? 0 : outcome;
    }
    int err = search->probe(search->context, archive, is_early_out);
    if (*is_early_out) {
        search->refusal = 0;
    }
    return err;
}

// Probes a file, or the first file of a folder.
static int probe_entry(struct search *search, const char *key, bool *is_early_out)
{
    struct archive_name name;
    if (archive_name_parse(key, &name)) {
        return probe_file(search, key, is_early_out);
    }
    struct bucket_listing files = {0};
    *is_early_out = false;
    int err = list_files(search->archive, key, &files);
    if (err == 0 && files.count > 0) {
        err = probe_file(search, files.entries[0].key, is_early_out);
    }
    bucket_listing_deinit(&files);
    return err;
}

// Steps back from the newest entry by doubling distances, and then bisects.
static int count_early(struct search *search, const struct bucket_listing *listing,
                       size_t *count_out)
{
    size_t low = 0;
    size_t high = listing->count;
    while (low < high) {
        size_t step = listing->count - high + 1;
        size_t half = (high - low + 1) / 2;
        size_t next = high - (step < half ? step : half);
        bool is_early;
        int err = probe_entry(search, listing->entries[next].key, &is_early);
        if (err != 0) {
            return err;
        }
        if (is_early) {
            low = next + 1;
        } else {
            high = next;
        }
    }
    *count_out = low;
    return 0;
}

int archive_search(struct archive *archive, archive_probe *probe, void *context)
{
    struct search search = {.archive = archive, .probe = probe, .context = context};
    struct bucket_listing days = {0};
    struct bucket_listing files = {0};
    size_t early = 0;
    int err = list_days(archive, &days);
    if (err == 0) {
        err = count_early(&search, &days, &early);
    }
    if (err == 0 && early > 0) {
        err = list_files(archive, days.entries[early - 1].key, &files);
    }
    if (err == 0) {
        err = count_early(&search, &files, &early);
    }
    bucket_listing_deinit(&days);
    bucket_listing_deinit(&files);
    if (err != 0 || search.refusal == 0) {
        return err;
    }
    return archive_fail_with(archive, search.refusal, &search.reason);
}

// Lists the next files and advances the position. Returns ARCHIVE_END if no file follows.
static int list_page(struct archive *archive)
{
    struct bucket_listing *page = &archive->page;
    const struct bucket_query query = {
        .prefix = ARCHIVE_FOLDER_PREFIX, .after = archive->after, .max = PAGE_KEYS};
    archive->taken = 0;
    do {
        int err = list_keys(archive, query, page);
        if (err != 0 || page->count == 0) {
            return err != 0 ? err : ARCHIVE_END;
        }
        snprintf(archive->after, sizeof archive->after, "%s", page->entries[page->count - 1].key);
        keep_files(page);
    } while (page->count == 0);
    return 0;
}

static int fetch_page(struct archive *archive)
{
    int outcome = list_page(archive);
    for (size_t i = 0; outcome == 0 && i < archive->page.count; i++) {
        if (bucket_fetch_add(archive->bucket, archive->page.entries[i].key) != 0) {
            return archive_fail(archive, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
        }
    }
    return outcome;
}

// Reads the expected file if the page lacks it, or else the page's next. ARCHIVE_END: it has gone.
static int read_listed(struct archive *archive)
{
    const char *key = archive->page.entries[archive->taken].key;
    if (archive->expected[0] && strcmp(archive->expected, key) < 0) {
        int outcome = archive_read_key(archive, archive->expected);
        if (outcome != ARCHIVE_END) {
            return outcome;
        }
    }
    struct reason reason = {0};
    int outcome = bucket_fetch_next(archive->bucket, &archive->object, &reason);
    archive->taken++;
    return take_object(archive, key, outcome, &reason);
}

int archive_read_next(struct archive *archive)
{
    int outcome;
    do {
        outcome = archive->taken < archive->page.count ? 0 : fetch_page(archive);
        if (outcome != 0) {
            return outcome;
        }
        outcome = read_listed(archive);
    } while (outcome == ARCHIVE_END);
    if (outcome == 0) {
        archive->follows_previous = strcmp(archive->key, archive->expected) == 0;
        const struct archive_name next = {archive->file.next_day, archive->name.number + 1};
        archive_name_format(next, archive->expected);
    }
    return outcome;
}

bool archive_is_new_gone(const struct archive *archive, struct bytes line,
                         struct archive_mark *mark_out)
{
    return archive_mark_read(line, mark_out) && mark_out->is_gone &&
           !(mark_out->is_repeated && archive->follows_previous);
}

void archive_remark_start(struct archive *archive)
{
    if (archive->name.number > 1) {
        progress_clear(&archive->progress);
        cli_remark(archive->cli,
                   "%s begins with file %" PRIu64 ": the earlier ones have expired or were deleted",
                   bucket_location(archive->bucket), archive->name.number);
    }
}

int archive_follows_gap(struct archive *archive, bool *follows_gap_out)
{
    struct bucket_listing files = {0};
    struct archive_name before;
    int err = archive->name.number > 1 ? list_last_files(archive, archive->key, &files) : 0;
    *follows_gap_out = err == 0 && files.count > 0 &&
                       archive_name_parse(files.entries[files.count - 1].key, &before) &&
                       before.number + 1 < archive->name.number;
    if (err == 0 && files.count == 0) {
        archive_remark_start(archive);
    }
    bucket_listing_deinit(&files);
    return err;
}

// Returns 0 if the file that this one names is missing, and otherwise ARCHIVE_END.
static int confirm_gap(struct archive *archive, struct archive_name before)
{
    char key[ARCHIVE_KEY_SIZE];
    archive_name_format(before, key);
    int outcome = archive_read_key(archive, key);
    if (outcome != 0) {
        return outcome; // if it has expired meanwhile, the archive begins after the gap
    }
    archive_name_format((struct archive_name){archive->file.next_day, before.number + 1}, key);
    outcome = archive_read_key(archive, key);
    return outcome < 0 ? outcome : outcome == 0 ? ARCHIVE_END : 0;
}

int archive_find_gap(struct archive *archive, struct archive_name *before_out,
                     struct archive_name *after_out)
{
    int outcome;
    *before_out = (struct archive_name){0};
    archive_seek_day(archive, 0);
    while ((outcome = list_page(archive)) == 0) {
        archive->taken = archive->page.count;
        for (size_t i = 0; i < archive->page.count; i++) {
            (void)archive_name_parse(archive->page.entries[i].key, after_out);
            bool is_next = before_out->number == 0 || after_out->number <= before_out->number + 1;
            outcome = is_next ? ARCHIVE_END : confirm_gap(archive, *before_out);
            if (outcome != ARCHIVE_END) {
                return outcome;
            }
            *before_out = *after_out;
        }
    }
    return outcome;
}
