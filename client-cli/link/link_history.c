// Restores make a tree of clusters, whose branches give the same ids to different events. A cursor
// that is cut to one branch forgets how far the link had copied the trunk, and a later backup of
// the trunk has those events again. So each cluster that the link has left keeps its own cursor.
//
// An event counts as copied in a restored cluster if the cursor of one of its ancestors covers it,
// within that ancestor's seals.

#include "client-cli/link/link_history.h"

#include <stdio.h>
#include <stdlib.h>

#include "client-cli/link/link_coverage.h"
#include "proto/model/reading/resume_cursor.h"

void link_history_deinit(struct link_history *history)
{
    for (size_t i = 0; i < history->count; i++) {
        version_vector_deinit(&history->formers[i].copied);
        version_vector_deinit(&history->formers[i].shared);
    }
    free(history->formers);
    *history = (struct link_history){0};
}

static struct link_former *find_former(const struct link_history *history, const char *id)
{
    for (size_t i = 0; i < history->count; i++) {
        if (strcmp(history->formers[i].id, id) == 0) {
            return &history->formers[i];
        }
    }
    return NULL;
}

// NULL without memory.
static struct link_former *find_or_add(struct link_history *history, const char *id)
{
    struct link_former *former = find_former(history, id);
    if (former) {
        return former;
    }
    former = realloc(history->formers, (history->count + 1) * sizeof *former);
    if (!former) {
        return NULL;
    }
    history->formers = former;
    former += history->count++;
    *former = (struct link_former){0};
    snprintf(former->id, sizeof former->id, "%s", id);
    return former;
}

// An item is a uuid and two cursors, with spaces between them.
int link_history_read(struct link_history *history, struct bytes item, struct reason *reason)
{
    char id[WEIR_UUID_TEXT_SIZE] = "";
    const uint8_t *space = item.length > sizeof id
                               ? memchr(item.data + sizeof id, ' ', item.length - sizeof id)
                               : NULL;
    if (!space || history->count == LINK_FORMER_MAX) {
        return reason_set(reason, ERR_INVALID, "its former sources are not valid");
    }
    memcpy(id, item.data, sizeof id - 1);
    struct link_former *former = find_or_add(history, id);
    if (!former) {
        return ERR_MEMORY;
    }
    size_t at = (size_t)(space - item.data);
    int err = version_vector_parse(bytes_of(item.data + sizeof id, at - sizeof id), &former->copied,
                                   reason);
    return err != 0 ? err
                    : version_vector_parse(bytes_of(space + 1, item.length - at - 1),
                                           &former->shared, reason);
}

void link_history_write(const struct link_history *history, struct json_writer *to)
{
    struct buffer text = {0};
    for (size_t i = 0; to->err == 0 && i < history->count; i++) {
        const struct link_former *former = &history->formers[i];
        buffer_clear(&text);
        if (buffer_append(&text, bytes_of_text(former->id)) != 0 ||
            buffer_append(&text, bytes_of_text(" ")) != 0 ||
            version_vector_format(&former->copied, &text) != 0 ||
            buffer_append(&text, bytes_of_text(" ")) != 0 ||
            version_vector_format(&former->shared, &text) != 0) {
            to->err = ERR_MEMORY;
        }
        json_write_field(to, i == 0 ? ",\"former_sources\":[" : ",", buffer_bytes(&text));
    }
    json_write(to, history->count > 0 ? "]" : "");
    buffer_deinit(&text);
}

// Returns how many of the cluster's ancestors, newest first, lead back to the oldest known one.
static size_t count_ancestors(const struct link_history *history,
                              const struct link_cluster *cluster)
{
    size_t count = cluster->former_count;
    while (count > 0 && !find_former(history, cluster->former[count - 1])) {
        count--;
    }
    return count;
}

bool link_history_leads_to(const struct link_history *history, const struct link_cluster *cluster)
{
    return !find_former(history, cluster->id) && count_ancestors(history, cluster) > 0 &&
           cluster->seals[0];
}

// Raises `to` by the events of `from` that `bound` covers too.
static int merge_within(struct version_vector *to, const struct version_vector *from,
                        const struct version_vector *bound)
{
    struct version_vector part = {0};
    int err = version_vector_copy(&part, from);
    version_vector_cut(&part, bound);
    err = err != 0 ? err : version_vector_merge(to, &part);
    version_vector_deinit(&part);
    return err;
}

// Credits the former sources with their events that the link has copied from the source `left`.
static int leave_source(struct link_history *history, const char *left, const char *cursor)
{
    struct link_former *last = find_or_add(history, left);
    int err =
        last ? resume_cursor_parse(bytes_of_text(cursor), &last->copied, NULL, NULL) : ERR_MEMORY;
    for (size_t i = 0; err == 0 && i < history->count; i++) {
        struct link_former *former = &history->formers[i];
        if (former != last) {
            err = merge_within(&former->copied, &last->copied, &former->shared);
        }
    }
    return err;
}

// Raises `common` to the events that both `left` and the cluster have, and `copied` to the
// cluster's events that are copied. Ancestors that the link never saw become former sources too.
static int enter_source(struct link_history *history, const char *left,
                        const struct link_cluster *cluster, struct version_vector *common,
                        struct version_vector *copied)
{
    size_t ancestors_count = count_ancestors(history, cluster);
    for (size_t i = 0; i < ancestors_count; i++) {
        if (!find_or_add(history, cluster->former[i])) {
            return ERR_MEMORY;
        }
    }
    int err = 0;
    for (size_t i = 0; err == 0 && i < history->count; i++) {
        struct link_former *former = &history->formers[i];
        struct version_vector before = former->shared;
        const char *seals = link_cluster_relate(cluster, former->id).seals;
        former->shared = (struct version_vector){0};
        err = seals ? version_vector_parse(bytes_of_text(seals), &former->shared, NULL) : 0;
        const struct version_vector *had =
            strcmp(former->id, left) == 0 ? &former->shared : &before;
        if (err == 0 && (merge_within(common, had, &former->shared) != 0 ||
                         merge_within(copied, &former->copied, &former->shared))) {
            err = ERR_MEMORY;
        }
        version_vector_deinit(&before);
    }
    return err;
}

// The new cursor keeps the accounted removals among the common events.
static int replace_cursor(char **cursor, const struct version_vector *common,
                          const struct version_vector *copied, bool *was_covered_out)
{
    struct version_vector ignored = {0};
    struct buffer cut = {0};
    struct buffer accounted = {0};
    struct buffer text = {0};
    char *bound = link_coverage_format_cursor(common);
    int err = bound ? resume_cursor_cut(bytes_of_text(*cursor), bytes_of_text(bound), &cut,
                                        was_covered_out)
                    : ERR_MEMORY;
    if (err == 0) {
        err = resume_cursor_parse(buffer_bytes(&cut), &ignored, &accounted, NULL);
    }
    if (err == 0 && (resume_cursor_format(copied, buffer_bytes(&accounted), &text) != 0 ||
                     buffer_append(&text, bytes_of("", 1)) != 0)) {
        err = ERR_MEMORY;
    }
    if (err == 0) {
        free(*cursor);
        *cursor = (char *)text.data;
        text = (struct buffer){0};
    }
    free(bound);
    buffer_deinit(&text);
    buffer_deinit(&accounted);
    buffer_deinit(&cut);
    version_vector_deinit(&ignored);
    return err;
}

int link_history_follow(struct link_history *history, const char *left,
                        const struct link_cluster *cluster, char **cursor, bool *was_covered_out)
{
    struct version_vector common = {0};
    struct version_vector copied = {0};
    int err = leave_source(history, left, *cursor);
    if (err == 0) {
        err = enter_source(history, left, cluster, &common, &copied);
    }
    if (err == 0) {
        err = replace_cursor(cursor, &common, &copied, was_covered_out);
    }
    if (history->count > LINK_FORMER_MAX) {
        link_history_deinit(history); // with a gap, a branch would be copied twice
    }
    version_vector_deinit(&copied);
    version_vector_deinit(&common);
    return err;
}
