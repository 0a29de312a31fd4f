#include "server/cluster/access_rows.h"

#include "server/cluster/access_change.h"
#include "server/session/access/fetched_keys.h"

static int append_row(struct access_event event, const struct login_terms *terms,
                      struct buffer *rows)
{
    const size_t before = rows->length;
    const uint8_t length[4] = {0};
    struct access_grant grant = access_grant_of(event.rights);
    grant.key = NULL;
    memset(event.hash, 0, sizeof event.hash);
    if (buffer_append(rows, bytes_of(length, sizeof length)) ||
        access_event_encode_with(event, grant, terms, rows)) {
        return ERR_MEMORY;
    }
    store_be32(rows->data + before, (uint32_t)(rows->length - before - sizeof length));
    return 0;
}

static int append_kind(const struct access_fold *fold, enum access_event_kind kind,
                       struct buffer *rows)
{
    struct access_event event;
    uint32_t next = 0;
    int err = 0;
    while (err == 0 && access_fold_next(fold, kind, &next, &event)) {
        err = append_row(event, NULL, rows);
    }
    return err;
}

int access_rows_of_tokens(const struct access_fold *fold, struct buffer *rows)
{
    return append_kind(fold, ACCESS_GRANTED, rows);
}

static int append_keys_in_use(const struct access_fold *fold, const struct node *node,
                              const struct access_event *source, struct buffer *rows)
{
    struct login_terms terms;
    if (access_terms_of(source->rights, &terms) != 0 || terms.issuer.length == 0) {
        return 0;
    }
    const struct access_event row = {
        .kind = ACCESS_KEYS, .about = access_keys_id(&source->about, &terms), .name = source->name};
    const struct login_terms in_use = {.keys =
                                           fetched_keys_in_use(node, fold, &source->about, &terms),
                                       .source_id = source->about};
    return append_row(row, &in_use, rows);
}

int access_rows_of_logins(const struct access_fold *fold, const struct node *node,
                          struct buffer *rows)
{
    struct access_event source;
    uint32_t next = 0;
    while (access_fold_next(fold, ACCESS_TRUSTED, &next, &source)) {
        if (append_row(source, NULL, rows) || append_keys_in_use(fold, node, &source, rows)) {
            return ERR_MEMORY;
        }
    }
    return append_kind(fold, ACCESS_RULED, rows) ? ERR_MEMORY
                                                 : append_kind(fold, ACCESS_BLOCKED, rows);
}
