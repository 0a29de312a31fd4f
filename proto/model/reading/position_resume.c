// A restored cluster gives out again the ids that its backup did not know. So the position of an
// ancestor is cut to the seals of the restore, or it would cover new events.

#include "proto/model/reading/position_resume.h"

#include <assert.h>
#include <string.h>

#include "proto/model/reading/opaque_cursor.h"
#include "proto/model/reading/resume_cursor.h"

static void format_uuid(const uint8_t *bytes, char out[UUID_TEXT_LENGTH + 1])
{
    struct uuid uuid;
    memcpy(uuid.bytes, bytes, sizeof uuid.bytes);
    uuid_format(&uuid, out);
}

static bool format_seals(struct bytes encoded, size_t count, struct buffer *texts)
{
    bool is_done = true;
    buffer_clear(texts);
    for (size_t i = 0; is_done && i < count; i++) {
        struct version_vector seals = {0};
        is_done = encoded.length > 0 && version_vector_decode(&encoded, &seals) == 0 &&
                  version_vector_format(&seals, texts) == 0 &&
                  buffer_append(texts, bytes_of("", 1)) == 0;
        version_vector_deinit(&seals);
    }
    return is_done;
}

struct lineage lineage_decode(struct bytes cluster, struct bytes formers, struct bytes seals,
                              struct lineage_texts *texts)
{
    assert(cluster.length == sizeof(struct uuid));
    size_t count = formers.length / sizeof(struct uuid);
    count = count < FORMER_CLUSTERS_MAX ? count : FORMER_CLUSTERS_MAX;
    struct lineage lineage = {.cluster = texts->cluster, .formers_count = count};
    format_uuid(cluster.data, texts->cluster);
    bool has_seals = format_seals(seals, count, &texts->seals);
    for (size_t i = 0, at = 0; i < count; i++) {
        format_uuid(formers.data + i * sizeof(struct uuid), texts->formers[i]);
        lineage.formers[i] = texts->formers[i];
        if (has_seals) {
            lineage.seals[i] = (const char *)texts->seals.data + at;
            at += strlen(lineage.seals[i]) + 1;
        }
    }
    return lineage;
}

struct resumption lineage_relate(const struct lineage *node, const char *name)
{
    assert(node->cluster && node->formers_count <= FORMER_CLUSTERS_MAX && name);
    if (cursor_names_cluster(name, node->cluster)) {
        return (struct resumption){.verdict = RESUME_GO};
    }
    struct resumption found = {.verdict = RESUME_FOREIGN, .cause = RESUME_CURSOR_FOREIGN};
    for (size_t i = 0; !found.former && i < node->formers_count; i++) {
        if (cursor_names_cluster(name, node->formers[i])) {
            found.former = node->formers[i];
            found.seals = node->seals[i];
        }
    }
    if (node->is_incomplete || strspn(node->cluster, "0-") == strlen(node->cluster)) {
        found.verdict = RESUME_WAIT;
        found.cause =
            "the node is still starting or catching up, so it cannot tell yet whether its "
            "cluster was restored: try again, or use another node";
    } else if (found.seals) {
        found.verdict = RESUME_RESTORED;
        found.cause = "the cursor is of another cluster, from which this one was restored";
    } else if (found.former) {
        found.verdict = RESUME_UNTOLD;
        found.cause = "the cursor is of another cluster, from which this one was restored, but the "
                      "node does not tell how far: check the token";
    }
    return found;
}

int position_resume(const struct lineage *node, struct saved_position saved, struct buffer *next,
                    struct resumption *out)
{
    assert(saved.cursor && saved.cursor != (const char *)next->data);
    const char *name = cursor_is_opaque(saved.cursor) ? saved.cursor : saved.cluster;
    struct resumption found = lineage_relate(node, name ? name : node->cluster);
    int err = cursor_to_bare(saved.cursor, next, NULL);
    if (err == 0 && found.verdict == RESUME_RESTORED) {
        struct buffer whole = *next;
        bool was_covered = false;
        *next = (struct buffer){0};
        err =
            resume_cursor_cut(buffer_bytes(&whole), bytes_of_text(found.seals), next, &was_covered);
        buffer_deinit(&whole);
        if (!was_covered) {
            found.verdict = RESUME_RESTORED_WITH_LOSS;
            found.cause = RESUME_CURSOR_UNCOVERED;
        }
    }
    if (err != 0 || found.verdict < RESUME_RESTORED_WITH_LOSS) {
        buffer_deinit(next);
    }
    if (err == 0) {
        *out = found;
    }
    return err;
}
