// The reporter's thread moves the bookmark, so that a slow coordinator cannot delay a point.
//
// Each move is an event, which the next point saves. The bookmark's pattern leaves out weir's own
// events, and it moves only while it has a lag. So idle backups come to rest, however many run.
//
// The name depends only on the location, so a standby and a restored cluster use the same bookmark.
// A URL is enough, and so a backup that cannot read its store can still say why. A path may mean
// another directory on each machine, so a directory also holds a random id.

#include "client-cli/backup/backup_bookmark.h"

#include <ctype.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "client-cli/backup/backup_position.h"
#include "client-cli/common/clock.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/follow/reporter.h"

#define ID_KEY BACKUP_KEEP_FOLDER "id" // version 1.0.0 ignores this folder

enum {
    ID_SIZE = 18,
    MOVE_MS_MAX = 60 * 1000,
    POINTS_PER_MOVE = 6,
    LABEL_LENGTH_MAX = 64,
    HASH_DIGITS = 8,
    LOCATION_SIZE = 2 * PATH_MAX,
};

struct backup_bookmark {
    const struct cli *cli;
    const char *location;
    char id[ID_SIZE]; // of a directory
    // Empty until the id is known. The reporter is not attached before that.
    char name[sizeof BACKUP_BOOKMARK_PREFIX "." + LABEL_LENGTH_MAX + HASH_DIGITS];
    uint32_t hash;         // ends the name, and is the owner
    struct duration pause; // between moves
    struct unit_status unit;
    struct reporter *reporter;

    pthread_mutex_t mutex;
    char *cursor; // of the last whole point, or "@"; NULL: no node was accepted yet

    // Only the reporter's thread uses the rest.
    char *moved_to; // NULL: unknown
    struct instant move_at;
};

// --- The name ----------------------------------------------------------------------------------

// Symbolic links stay, so that the name shows the path that the user gave.
static void make_absolute(const char *location, char out[LOCATION_SIZE])
{
    char folder[PATH_MAX];
    if (bucket_is_url(location) || location[0] == '/' || !getcwd(folder, sizeof folder)) {
        snprintf(out, LOCATION_SIZE, "%s", location);
    } else {
        snprintf(out, LOCATION_SIZE, "%s/%s", strcmp(folder, "/") == 0 ? "" : folder,
                 strncmp(location, "./", 2) == 0 ? location + 2 : location);
    }
    for (size_t length = strlen(out); length > 1 && out[length - 1] == '/'; length--) {
        out[length - 1] = '\0';
    }
}

// FNV-1a.
static uint32_t hash_text(const char *text)
{
    uint32_t hash = 0x811c9dc5;
    for (; *text; text++) {
        hash = (hash ^ (uint8_t)*text) * 0x01000193;
    }
    return hash;
}

// Joins the words of the text with dashes, in place. Returns the end of the result.
static const char *make_label(char *text)
{
    size_t length = 0;
    for (const char *at = text; *at; at++) {
        if (isascii(*at) && (isalnum(*at) || *at == '_')) {
            text[length++] = *at;
        } else if (length > 0 && text[length - 1] != '-') {
            text[length++] = '-';
        }
    }
    if (length > 0 && text[length - 1] == '-') {
        length--;
    }
    text[length] = '\0';
    return length > LABEL_LENGTH_MAX ? text + length - LABEL_LENGTH_MAX : text;
}

static void choose_name(struct backup_bookmark *bookmark)
{
    char text[LOCATION_SIZE];
    make_absolute(bookmark->location, text);
    bookmark->hash = hash_text(text) ^ hash_text(bookmark->id);
    snprintf(bookmark->name, sizeof bookmark->name, BACKUP_BOOKMARK_PREFIX "%.*s.%08" PRIx32,
             LABEL_LENGTH_MAX, make_label(text), bookmark->hash);
}

// Any content will do. It needs no bucket, which a failing backup may be unable to open.
static bool read_id(const char *directory, char out[ID_SIZE])
{
    char path[LOCATION_SIZE];
    snprintf(path, sizeof path, "%s/" ID_KEY, directory);
    FILE *file = fopen(path, "re");
    if (!file) {
        return false;
    }
    out[fread(out, 1, ID_SIZE - 1, file)] = '\0';
    bool is_read = !ferror(file);
    (void)fclose(file);
    return is_read;
}

// A directory that was emptied under a running backup gets the same id again. After a failure, the
// next run tries again.
static void provide_id(struct backup_bookmark *bookmark, struct bucket *bucket)
{
    char stored[ID_SIZE];
    if (bucket_is_url(bookmark->location) || read_id(bookmark->location, stored)) {
        return;
    }
    if (!bookmark->name[0]) {
        uint64_t number;
        if (getrandom(&number, sizeof number, 0) != sizeof number) {
            return;
        }
        snprintf(bookmark->id, sizeof bookmark->id, "%016" PRIx64 "\n", number);
    }
    struct reason ignored;
    (void)!bucket_put(bucket, ID_KEY, bytes_of_text(bookmark->id), &ignored);
}

// Returns whether the bookmark has its name, which never changes afterwards.
static bool find_name(struct backup_bookmark *bookmark)
{
    if (!bookmark->name[0] &&
        (bucket_is_url(bookmark->location) || read_id(bookmark->location, bookmark->id))) {
        choose_name(bookmark);
    }
    return bookmark->name[0] != '\0';
}

// --- In the reporter's thread ------------------------------------------------------------------

static bool may_have_lag(struct weir *weir, const char *name)
{
    const struct weir_result *result;
    const struct weir_follower *row;
    uint64_t ticket = 0;
    return weir_followers_show(weir, name, NULL, &ticket) == 0 &&
           weir_wait_result(weir, ticket, REPORTER_TIMEOUT_MS, &result) == 0 && result->err == 0 &&
           weir_result_follower(result, &row) == 0 && (row->lag_events != 0 || row->is_lag_partial);
}

static bool is_move_due(const struct backup_bookmark *bookmark, struct weir *weir,
                        const char *cursor)
{
    return strcmp(cursor, "@") != 0 && instant_reached(bookmark->move_at, clock_now()) &&
           (!bookmark->moved_to || strcmp(cursor, bookmark->moved_to) != 0) &&
           may_have_lag(weir, bookmark->name);
}

static bool update_bookmark(void *context, struct weir *weir, bool is_missing)
{
    static const char *const EVERYTHING = "/**/*";
    struct backup_bookmark *bookmark = context;
    pthread_mutex_lock(&bookmark->mutex);
    char *cursor = bookmark->cursor ? strdup(bookmark->cursor) : NULL;
    pthread_mutex_unlock(&bookmark->mutex);

    const struct bookmark own = {.name = bookmark->name,
                                 .owner = {.kind = BOOKMARK_BACKUP, .number = bookmark->hash},
                                 .patterns = &EVERYTHING,
                                 .patterns_count = 1};
    struct reason ignored;
    if (!cursor || (!is_missing && !is_move_due(bookmark, weir, cursor)) ||
        bookmark_move(&own, weir, cursor, &ignored) != 0) {
        free(cursor);
        return false;
    }
    free(bookmark->moved_to);
    bookmark->moved_to = cursor;
    if (!is_missing) {
        bookmark->move_at = instant_add(clock_now(), bookmark->pause);
    }
    return true;
}

// --- In the backup's thread --------------------------------------------------------------------

struct backup_bookmark *backup_bookmark_open(const struct cli *cli, const struct backup_plan *plan)
{
    if (!plan->follows) {
        return NULL;
    }
    struct backup_bookmark *bookmark = malloc(sizeof *bookmark);
    if (!bookmark) {
        cli_say("going on without reports to `weir followers': %s", err_text(ERR_MEMORY));
        return NULL;
    }
    bool is_fast = plan->every_ms < MOVE_MS_MAX / POINTS_PER_MOVE;
    *bookmark = (struct backup_bookmark){
        .cli = cli,
        .location = plan->location,
        .pause = duration_ms(is_fast ? (int64_t)plan->every_ms * POINTS_PER_MOVE : MOVE_MS_MAX),
        .unit = UNIT_STATUS_INIT,
        .mutex = PTHREAD_MUTEX_INITIALIZER,
    };
    const struct reporter_config config = {
        .connection = &cli->connection,
        .bookmark = bookmark->name,
        .unit = &bookmark->unit,
        .pace_ms = plan->every_ms,
        .saves_at_pace = true,
        .update_bookmark = update_bookmark,
        .context = bookmark,
    };
    bookmark->reporter = reporter_open(&config);
    return bookmark;
}

// A backup that fails before it has accepted a node tells any cluster that has its bookmark.
void backup_bookmark_note_failure(struct backup_bookmark *bookmark)
{
    if (bookmark && !bookmark->cursor && find_name(bookmark)) {
        reporter_attach(bookmark->reporter, "", "");
    }
}

void backup_bookmark_close(struct backup_bookmark *bookmark)
{
    if (!bookmark) {
        return;
    }
    backup_bookmark_note_failure(bookmark);
    reporter_close(bookmark->reporter, *bookmark->cli->signal ? REPORTER_STOPPED : REPORTER_FAILED);
    pthread_mutex_destroy(&bookmark->mutex);
    free(bookmark->cursor);
    free(bookmark->moved_to);
    free(bookmark);
}

struct reporter *backup_bookmark_reporter(const struct backup_bookmark *bookmark)
{
    return bookmark ? bookmark->reporter : NULL;
}

// Without memory, the bookmark waits for the next point.
static void set_cursor(struct backup_bookmark *bookmark, const char *cursor)
{
    char *copy = strdup(cursor);
    if (copy) {
        pthread_mutex_lock(&bookmark->mutex);
        free(bookmark->cursor);
        bookmark->cursor = copy;
        pthread_mutex_unlock(&bookmark->mutex);
    }
}

void backup_bookmark_note_node(struct backup_bookmark *bookmark, const struct weir *weir,
                               const struct uuid *cluster, struct bucket *bucket)
{
    if (!bookmark) {
        return;
    }
    provide_id(bookmark, bucket);
    if (!find_name(bookmark)) {
        return;
    }
    char text[UUID_TEXT_LENGTH + 1];
    uuid_format(cluster, text);
    const char *address = weir_address(weir); // without a token, only the socket gives the rights
    reporter_attach(bookmark->reporter, text, address[0] == '/' ? address : "");
    if (!bookmark->cursor) {
        set_cursor(bookmark, "@");
    }
}

void backup_bookmark_note_point(struct backup_bookmark *bookmark, const struct backup_chain *chain)
{
    if (!bookmark) {
        return;
    }
    reporter_set_failure(bookmark->reporter, "");
    const struct backup_head *head = &chain->head;
    if (!bookmark->cursor || head->point != head->number || head->is_partial) {
        return;
    }
    bool is_first = strcmp(bookmark->cursor, "@") == 0;
    struct buffer cursor = {0};
    if (backup_position_format(&chain->saved, &cursor) == 0) {
        set_cursor(bookmark, (const char *)cursor.data);
    }
    buffer_deinit(&cursor);
    if (is_first) {
        reporter_report_now(bookmark->reporter);
    }
}
