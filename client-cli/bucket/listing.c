// Stores differ in whether they repeat the folder that a listing starts after, and in their order.
// So the query is applied here once more, and the entries are sorted here.

#include "client-cli/bucket/listing.h"

#include <stdlib.h>

bool listing_is_key(const char *key, bool may_be_folder)
{
    size_t length = strlen(key);
    return length > 0 && length < BUCKET_KEY_SIZE && key[0] != '.' && key[0] != '/' &&
           !strstr(key, "/.") && !strstr(key, "//") && (may_be_folder || key[length - 1] != '/');
}

int listing_add(struct bucket_listing *listing, const struct bucket_query *query, const char *key,
                uint64_t size)
{
    size_t prefix_length = strlen(query->prefix);
    if (strncmp(key, query->prefix, prefix_length) != 0 || strcmp(key, query->after) <= 0 ||
        !listing_is_key(key, query->folds && key[prefix_length] != '\0')) {
        return 0;
    }
    if (listing->count == listing->capacity) {
        size_t capacity = listing->capacity * 2 + 16;
        struct bucket_entry *entries = reallocarray(listing->entries, capacity, sizeof *entries);
        if (!entries) {
            return ERR_MEMORY;
        }
        listing->entries = entries;
        listing->capacity = capacity;
    }
    char *copy = strdup(key);
    if (!copy) {
        return ERR_MEMORY;
    }
    listing->entries[listing->count++] = (struct bucket_entry){.key = copy, .size = size};
    return 0;
}

static int compare_entries(const void *a, const void *b)
{
    return strcmp(((const struct bucket_entry *)a)->key, ((const struct bucket_entry *)b)->key);
}

void listing_finish(struct bucket_listing *listing, size_t max)
{
    if (listing->count > 1) {
        qsort(listing->entries, listing->count, sizeof *listing->entries, compare_entries);
    }
    while (max > 0 && listing->count > max) {
        free(listing->entries[--listing->count].key);
    }
}

void bucket_listing_deinit(struct bucket_listing *listing)
{
    for (size_t i = 0; i < listing->count; i++) {
        free(listing->entries[i].key);
    }
    free(listing->entries);
    *listing = (struct bucket_listing){0};
}
