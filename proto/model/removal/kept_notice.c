#include "proto/model/removal/kept_notice.h"

void kept_notice_deinit(struct kept_notice *kept)
{
    buffer_deinit(&kept->storage);
    *kept = (struct kept_notice){0};
}

// Takes over `storage`, which holds the names and then the cursor.
static void take_storage(struct kept_notice *kept, struct buffer storage, size_t names_length,
                         uint32_t flags)
{
    buffer_deinit(&kept->storage);
    kept->storage = storage;
    kept->notice = (struct gone_notice){
        .names = bytes_of(storage.data, names_length),
        .up_to = bytes_of(storage.data + names_length, storage.length - names_length),
        .flags = flags,
    };
}

int kept_notice_set(struct kept_notice *kept, const struct gone_notice *notice)
{
    if (notice->names.length == 0) {
        kept_notice_deinit(kept);
        return 0;
    }
    struct buffer storage = {0};
    if (buffer_append(&storage, notice->names) || buffer_append(&storage, notice->up_to)) {
        buffer_deinit(&storage);
        return ERR_MEMORY;
    }
    const struct number_range numbers = notice->numbers; // `notice` may be the kept one
    take_storage(kept, storage, notice->names.length, notice->flags);
    kept->notice.numbers = numbers;
    return 0;
}

int kept_notice_make(struct kept_notice *kept, struct bytes names,
                     const struct version_vector *up_to, uint32_t flags)
{
    struct buffer storage = {0};
    if (buffer_append(&storage, names) || version_vector_encode(up_to, &storage)) {
        buffer_deinit(&storage);
        return ERR_MEMORY;
    }
    take_storage(kept, storage, names.length, flags);
    return 0;
}

static int merge_encoded(struct version_vector *vector, struct bytes encoded)
{
    struct version_vector decoded = {0};
    int err = version_vector_decode(&encoded, &decoded);
    if (err == 0) {
        err = version_vector_merge(vector, &decoded);
    }
    version_vector_deinit(&decoded);
    return err;
}

// Returns the range around both. It is empty unless both notices name numbers.
static struct number_range merge_numbers(struct number_range a, struct number_range b,
                                         uint32_t *flags)
{
    if (a.last == 0 || b.last == 0) {
        return (struct number_range){0};
    }
    if (a.last + 1 < b.first || b.last + 1 < a.first) {
        *flags |= GONE_PARTLY;
    }
    return (struct number_range){a.first < b.first ? a.first : b.first,
                                 a.last > b.last ? a.last : b.last};
}

int kept_notice_merge(struct kept_notice *kept, const struct gone_notice *other)
{
    if (kept->notice.names.length == 0) {
        return kept_notice_set(kept, other);
    }
    // The merged notice is certain if either part is, and then has the names of that part.
    uint32_t shared = kept->notice.flags & other->flags;
    uint32_t maybe = shared & GONE_MAYBE;
    uint32_t flags =
        ((kept->notice.flags | other->flags) & ~(uint32_t)(GONE_MAYBE | GONE_ERASED)) | shared;
    struct bytes names =
        (kept->notice.flags & GONE_MAYBE) > maybe ? other->names : kept->notice.names;
    if (!bytes_equal(kept->notice.names, other->names)) {
        flags |= GONE_SEVERAL | GONE_PARTLY;
    }
    const struct number_range numbers = merge_numbers(kept->notice.numbers, other->numbers, &flags);
    struct version_vector up_to = {0};
    int err = merge_encoded(&up_to, kept->notice.up_to);
    if (err == 0) {
        err = merge_encoded(&up_to, other->up_to);
    }
    if (err == 0) {
        err = kept_notice_make(kept, names, &up_to, flags);
    }
    if (err == 0) {
        kept->notice.numbers = numbers;
    }
    version_vector_deinit(&up_to);
    return err;
}
