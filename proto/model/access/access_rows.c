#include "proto/model/access/access_rows.h"

enum { HEAD_LENGTH = 4 };

int access_rows_take(struct bytes *rest, struct access_event *event_out)
{
    if (rest->length < HEAD_LENGTH || load_be32(rest->data) > rest->length - HEAD_LENGTH) {
        return ERR_INVALID;
    }
    struct bytes row = bytes_of(rest->data + HEAD_LENGTH, load_be32(rest->data));
    int err = access_event_decode(row, event_out);
    if (err == 0) {
        *rest = bytes_of(row.data + row.length, rest->length - HEAD_LENGTH - row.length);
    }
    return err;
}

struct bytes access_rows_keys(struct bytes rows, const struct access_event *source)
{
    struct login_terms terms;
    if (source->kind != ACCESS_TRUSTED || access_terms_of(source->rights, &terms) != 0) {
        return (struct bytes){0};
    }
    if (terms.keys.length > 0) {
        return terms.keys;
    }
    const struct uuid id = access_keys_id(&source->about, &terms);
    for (struct access_event row; access_rows_take(&rows, &row) == 0;) {
        if (row.kind == ACCESS_KEYS && uuid_equal(&row.about, &id) &&
            access_terms_of(row.rights, &terms) == 0) {
            return terms.keys;
        }
    }
    return (struct bytes){0};
}
