// A list in the order of the batches, so that a crash takes entries off its front.

#include "tests/disk/garbage_list.h"

#include <assert.h>
#include <stdlib.h>

void garbage_add(struct garbage_list *list, uint64_t number, struct bytes key, struct bytes value)
{
    struct garbage *garbage = malloc(sizeof *garbage + key.length + value.length);
    assert(garbage);
    *garbage = (struct garbage){.next = list->newest,
                                .number = number,
                                .key = {garbage->bytes, key.length},
                                .value = {garbage->bytes + key.length, value.length}};
    memcpy(garbage->bytes, key.data, key.length);
    memcpy(garbage->bytes + key.length, value.data, value.length);
    list->newest = garbage;
    list->used_bytes += key.length + value.length;
}

static void garbage_free(struct garbage_list *list, struct garbage **link)
{
    struct garbage *garbage = *link;
    *link = garbage->next;
    list->used_bytes -= garbage->key.length + garbage->value.length;
    free(garbage);
}

void garbage_go_back(struct garbage_list *list, uint64_t number)
{
    while (list->newest && list->newest->number > number) {
        garbage_free(list, &list->newest);
    }
}

void garbage_compact(struct garbage_list *list, uint64_t number, struct bytes first,
                     struct bytes last)
{
    for (struct garbage **link = &list->newest; *link;) {
        const struct garbage *old = *link;
        if (old->number <= number && bytes_compare(old->key, first) >= 0 &&
            bytes_compare(old->key, last) <= 0) {
            garbage_free(list, link);
        } else {
            link = &(*link)->next;
        }
    }
}
