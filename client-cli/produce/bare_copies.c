// Skipping an event that the target lacks is worse than storing one twice. Equal content therefore
// counts only if a link's position names the exported cluster, and has passed the event.

#include "client-cli/produce/bare_copies.h"

#include "client-cli/common/views.h"
#include "proto/base/hash.h"
#include "proto/base/link_folder.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/resume_cursor.h"
#include "proto/text/json_members.h"

// The counts of one content are kept by link, and under these keys for all links together.
enum { COUNT_ALL, COUNT_MATCHED, COUNT_SENT };

struct source_link {
    uint64_t name; // its hash
    struct version_vector passed;
};

// The members of a link's position that matter here. link/link_position.c writes them.
struct position_reader {
    const char *cluster;
    bool is_from_cluster;
    bool has_prefix;      // so the copies have other namespaces than their originals
    struct buffer cursor; // while the link catches up, `older_cursor` follows and replaces it
};

static struct source_link *link_at(const struct bare_copies *bare, size_t i)
{
    bool exists = i < bare->links.length / sizeof(struct source_link);
    return exists ? (struct source_link *)(void *)bare->links.data + i : NULL;
}

void bare_copies_deinit(struct bare_copies *bare)
{
    for (size_t i = 0; link_at(bare, i); i++) {
        version_vector_deinit(&link_at(bare, i)->passed);
    }
    buffer_deinit(&bare->links);
    identity_table_deinit(&bare->stored);
    identity_table_deinit(&bare->used);
}

void bare_copies_restart(struct bare_copies *bare)
{
    identity_table_deinit(&bare->used);
    bare->skipped = 0;
}

// A later position replaces the earlier positions of its link.
static int set_passed(struct bare_copies *bare, uint64_t name, struct bytes cursor)
{
    size_t i = 0;
    while (link_at(bare, i) && link_at(bare, i)->name != name) {
        i++;
    }
    if (link_at(bare, i)) {
        version_vector_deinit(&link_at(bare, i)->passed);
    }
    if (cursor.length == 0) {
        return 0;
    }
    const struct source_link added = {.name = name};
    int err = link_at(bare, i) ? 0 : buffer_append(&bare->links, bytes_of(&added, sizeof added));
    struct reason reason = {0};
    return err != 0 ? err : version_vector_parse(cursor, &link_at(bare, i)->passed, &reason);
}

static int read_member(void *context, struct bytes name, struct bytes value)
{
    struct position_reader *reader = context;
    if (bytes_equal(name, bytes_of_text("source"))) {
        reader->is_from_cluster = bytes_equal(value, bytes_of_text(reader->cluster));
    } else if (bytes_equal(name, bytes_of_text("into"))) {
        reader->has_prefix = value.length > 0;
    } else if (bytes_equal(name, bytes_of_text("cursor")) ||
               bytes_equal(name, bytes_of_text("older_cursor"))) {
        size_t length = 0;
        while (length < value.length && value.data[length] != RESUME_CURSOR_SEPARATOR) {
            length++;
        }
        buffer_clear(&reader->cursor);
        return buffer_append(&reader->cursor, bytes_of(value.data, length));
    }
    return 0;
}

int bare_copies_note_position(struct bare_copies *bare, const struct weir_event *event,
                              const char *cluster)
{
    struct reason reason = {0};
    struct position_reader reader = {.cluster = cluster};
    int err = json_members_read(bytes_from(event->data), read_member, &reader, &reason);
    if (err != 0 || !reader.is_from_cluster || reader.has_prefix) {
        buffer_clear(&reader.cursor);
    }
    struct bytes name = bytes_of((const char *)event->name.data + sizeof LINK_FOLDER,
                                 event->name.length - sizeof LINK_FOLDER);
    err = err == ERR_MEMORY ? err : set_passed(bare, hash64(name), buffer_bytes(&reader.cursor));
    buffer_deinit(&reader.cursor);
    return err == ERR_MEMORY ? err : 0; // an invalid position proves nothing
}

static struct event_identity key_of(uint64_t content, uint64_t link)
{
    return (struct event_identity){.content = content, .id.counter = link};
}

static uint64_t count_of(const struct identity_table *table, uint64_t content, uint64_t link)
{
    const struct event_identity key = key_of(content, link);
    const struct identity_entry *entry = identity_table_find(table, &key);
    return entry ? entry->counter : 0;
}

static int count_one(struct identity_table *table, uint64_t content, uint64_t link,
                     struct reason *reason)
{
    const struct event_identity key = key_of(content, link);
    struct identity_entry *entry = identity_table_find(table, &key);
    if (!entry) {
        return identity_table_add(table, &key, (struct weir_id){.counter = 1, .actor = 1}, true,
                                  reason);
    }
    entry->counter++;
    return 0;
}

int bare_copies_note_stored(struct bare_copies *bare, uint64_t content, uint64_t link,
                            struct reason *reason)
{
    int err = count_one(&bare->stored, content, link, reason);
    return err != 0 ? err : count_one(&bare->stored, content, COUNT_ALL, reason);
}

int bare_copies_claim(struct bare_copies *bare, uint64_t content, struct weir_id old,
                      bool *is_claimed_out, struct reason *reason)
{
    *is_claimed_out = false;
    const struct source_link *link;
    for (size_t i = 0; (link = link_at(bare, i)) != NULL; i++) {
        if (version_vector_covers(&link->passed, id_from(old)) &&
            count_of(&bare->used, content, link->name) <
                count_of(&bare->stored, content, link->name)) {
            *is_claimed_out = true;
            return count_one(&bare->used, content, link->name, reason);
        }
    }
    return 0;
}

// How many of the events that were sent with this content may have an unmatched copy.
static uint64_t doubles_of(const struct bare_copies *bare, uint64_t content)
{
    uint64_t all = count_of(&bare->stored, content, COUNT_ALL);
    uint64_t matched = count_of(&bare->used, content, COUNT_MATCHED);
    uint64_t sent = count_of(&bare->used, content, COUNT_SENT);
    uint64_t unmatched = all > matched ? all - matched : 0;
    return sent < unmatched ? sent : unmatched;
}

static int count_event(struct bare_copies *bare, uint64_t content, uint64_t kind,
                       struct reason *reason)
{
    if (count_of(&bare->stored, content, COUNT_ALL) == 0) {
        return 0;
    }
    uint64_t before = doubles_of(bare, content);
    int err = count_one(&bare->used, content, kind, reason);
    bare->possible_doubles = bare->possible_doubles + doubles_of(bare, content) - before;
    return err;
}

int bare_copies_note_matched(struct bare_copies *bare, uint64_t content, struct reason *reason)
{
    return count_event(bare, content, COUNT_MATCHED, reason);
}

int bare_copies_note_sent(struct bare_copies *bare, uint64_t content, struct reason *reason)
{
    return count_event(bare, content, COUNT_SENT, reason);
}
