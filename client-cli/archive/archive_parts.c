// Each file repeats the marks of all takeovers, so the last one describes the whole archive. Only
// an export of version 1.0.0 drops them; then they are read from the file of the takeover.

#include "client-cli/archive/archive_parts.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/reading/opaque_cursor.h"
#include "proto/model/removal/accounted.h"

// Returns `count` for an unknown cluster.
static size_t part_of(const struct archive_parts *parts, const char *cluster)
{
    size_t part = 0;
    while (part < parts->count && !cursor_names_cluster(cluster, parts->list[part].cluster)) {
        part++;
    }
    return part;
}

static int insert_part(struct archive_parts *parts, size_t part, const char *cluster)
{
    struct archive_takeover *list = reallocarray(parts->list, parts->count + 1, sizeof *list);
    if (!list) {
        archive_fail(parts->archive, 0, "%s", err_text(ERR_MEMORY));
        return ERR_MEMORY;
    }
    memmove(list + part + 1, list + part, (parts->count - part) * sizeof *list);
    list[part] = (struct archive_takeover){0};
    snprintf(list[part].cluster, sizeof list[part].cluster, "%s", cluster);
    parts->list = list;
    parts->count++;
    return 0;
}

// Adds the parts before that of the file.
static int add_ancestors(struct archive_parts *parts, const struct archive_file *file)
{
    for (struct bytes lines = file->takeovers; lines.length > 0;) {
        int err = insert_part(parts, parts->count, "");
        if (err != 0) {
            return err;
        }
        err = archive_takeover_read(archive_take_line(&lines), &parts->list[parts->count - 1]);
        if (err != 0) {
            return archive_fail(parts->archive, err, "%s", err_text(err));
        }
    }
    return 0;
}

int archive_parts_init(struct archive_parts *parts, struct archive *archive)
{
    *parts = (struct archive_parts){.archive = archive, .last_number = archive->name.number};
    int err = insert_part(parts, 0, archive->file.cluster);
    return err != 0 ? err : add_ancestors(parts, &archive->file);
}

void archive_parts_deinit(struct archive_parts *parts)
{
    for (size_t i = 0; i < parts->count; i++) {
        version_vector_deinit(&parts->list[i].seals);
    }
    free(parts->list);
    *parts = (struct archive_parts){0};
}

int archive_parts_add_successor(struct archive_parts *parts, const char *cluster, const char *seals)
{
    assert(parts->count > 0);
    int err = version_vector_parse(bytes_of_text(seals), &parts->list[0].seals, NULL);
    return err != 0 ? archive_fail(parts->archive, err, "%s", err_text(err))
                    : insert_part(parts, 0, cluster);
}

// The search ends at the file with which the oldest known part begins, unless it meets other marks.
static int probe_for_marks(void *context, struct archive *archive, bool *is_early_out)
{
    struct archive_parts *parts = context;
    size_t part = part_of(parts, archive->file.cluster);
    *is_early_out = part == parts->count;
    return part + 1 == parts->count ? add_ancestors(parts, &archive->file) : 0;
}

int archive_parts_find(struct archive_parts *parts, const char *cluster, size_t *part_out)
{
    for (size_t known = 0; part_of(parts, cluster) == parts->count;) {
        if (known == parts->count) {
            return ARCHIVE_END;
        }
        known = parts->count;
        const struct archive *own = parts->archive;
        struct archive other = {.cli = own->cli, .bucket = own->bucket, .progress = own->progress};
        int err = archive_search(&other, probe_for_marks, parts);
        other.bucket = NULL;
        archive_close(&other);
        if (err != 0) {
            return err;
        }
    }
    *part_out = part_of(parts, cluster);
    return 0;
}

int archive_parts_place(struct archive_parts *parts, struct archive_place *place_out)
{
    struct archive *archive = parts->archive;
    const struct archive_file *file = &archive->file;
    *place_out = (struct archive_place){0};
    int outcome = archive_parts_find(parts, file->cluster, &place_out->last);
    place_out->first = place_out->last;
    if (outcome == 0 && strcmp(file->takeover.key, archive->key) == 0) {
        outcome = archive_parts_find(parts, file->takeover.cluster, &place_out->first);
    }
    if (outcome != ARCHIVE_END) {
        return outcome;
    }
    const char *location = bucket_location(archive->bucket);
    if (archive->name.number > parts->last_number) {
        return archive_fail(archive, ERR_FOREIGN,
                            "cluster %s has taken %s over meanwhile: run the command again, at "
                            "that cluster",
                            file->cluster, location);
    }
    return archive_fail(archive, ERR_FOREIGN,
                        "%s/%s is from another cluster than the last file: move it away", location,
                        archive->key);
}

int archive_cursor_cut(struct version_vector *cursor, struct buffer *accounted,
                       const struct version_vector *seals)
{
    version_vector_cut(cursor, seals);
    return accounted_cut(accounted, seals);
}

bool archive_parts_has_reached(const struct archive_parts *parts,
                               const struct archive_position *position, size_t part,
                               const struct version_vector *cursor)
{
    assert(part < parts->count);
    if (part <= position->part) {
        return part == position->part && version_vector_includes(&position->cursor, cursor);
    }
    for (uint32_t i = 0; i < cursor->count; i++) {
        const struct version_entry *entry = &cursor->entries[i];
        uint64_t reached = version_vector_get(&position->cursor, entry->actor);
        if (reached < entry->counter &&
            reached < version_vector_get(&parts->list[part].seals, entry->actor)) {
            return false;
        }
    }
    return true;
}

struct seeking {
    struct archive_parts *parts;
    const struct archive_position *position;
};

// A file's first cursor decides, so that no file before the wanted one needs to be readable.
static int probe_for_position(void *context, struct archive *archive, bool *is_early_out)
{
    const struct seeking *seeking = context;
    struct archive_parts *parts = seeking->parts;
    const struct archive_position *position = seeking->position;
    struct archive_place place;
    int err = archive_parts_place(parts, &place);
    if (err != 0) {
        return err;
    }
    *is_early_out = archive_parts_has_reached(parts, position, place.first, &archive->file.first);
    if (*is_early_out) {
        struct archive_name name = archive->name;
        name.number += archive_parts_has_reached(parts, position, place.last, &archive->file.last);
        archive_seek_file(archive, name);
    }
    return 0;
}

int archive_parts_seek(struct archive_parts *parts, const struct archive_position *position)
{
    archive_seek_day(parts->archive, 0);
    return archive_search(parts->archive, probe_for_position, &(struct seeking){parts, position});
}
