// A subject must stay within its own part of a name. So it has no slash and no wildcard, and cannot
// begin like the system's folders or like those of links and connectors.

#include "server/session/access/login_rights.h"

#include <stdlib.h>

#include "proto/model/access/login_terms.h"

enum { LISTS_COUNT = 4, PLACEHOLDER_LENGTH = sizeof LOGIN_PLACEHOLDER - 1 };

#define LISTS_OF(rights)                                                                           \
    {                                                                                              \
        &(rights)->produce, &(rights)->consume, &(rights)->read, &(rights)->trim                   \
    }

static void free_texts(struct rights *rights)
{
    struct rights_list *lists[LISTS_COUNT] = LISTS_OF(rights);
    for (size_t i = 0; i < LISTS_COUNT; i++) {
        for (uint32_t j = 0; j < lists[i]->count; j++) {
            free((void *)(uintptr_t)lists[i]->entries[j].text.data);
        }
    }
}

void login_rights_free(struct rights *rights)
{
    if (rights) {
        free_texts(rights);
        free(rights);
    }
}

static bool can_fill_placeholder(struct bytes subject)
{
    static const char SPECIAL[] = "/*?[\\";
    for (size_t i = 0; i < subject.length; i++) {
        if (memchr(SPECIAL, subject.data[i], sizeof SPECIAL - 1)) {
            return false;
        }
    }
    return subject.length > 0 && subject.data[0] != '$' && subject.data[0] != '.';
}

// The caller frees the text. Outcomes as login_rights_add.
static int fill_text(struct bytes text, struct bytes subject, struct bytes *filled_out)
{
    uint8_t room[NAMESPACE_BYTES_MAX];
    size_t length = 0;
    for (size_t at = 0; at < text.length;) {
        const bool is_placeholder =
            text.length - at >= PLACEHOLDER_LENGTH &&
            memcmp(text.data + at, LOGIN_PLACEHOLDER, PLACEHOLDER_LENGTH) == 0;
        const struct bytes part = is_placeholder ? subject : bytes_of(text.data + at, 1);
        if ((is_placeholder && !can_fill_placeholder(subject)) ||
            part.length > sizeof room - length) {
            return LOGIN_RIGHTS_UNFIT;
        }
        memcpy(room + length, part.data, part.length);
        length += part.length;
        at += is_placeholder ? PLACEHOLDER_LENGTH : 1;
    }
    uint8_t *copy = malloc(length + 1);
    if (!copy) {
        return ERR_MEMORY;
    }
    *filled_out = bytes_of(memcpy(copy, room, length), length);
    return 0;
}

// Outcomes as login_rights_add. The caller frees the texts in either case.
static int fill_rule(const struct rights *rule, struct bytes subject, struct rights *filled)
{
    const struct rights_list *from[LISTS_COUNT] = LISTS_OF(rule);
    struct rights_list *to[LISTS_COUNT] = LISTS_OF(filled);
    for (size_t i = 0; i < LISTS_COUNT; i++) {
        for (; to[i]->count < from[i]->count; to[i]->count++) {
            struct filter_entry *entry = &to[i]->entries[to[i]->count];
            *entry = from[i]->entries[to[i]->count];
            int outcome = fill_text(entry->text, subject, &entry->text);
            if (outcome != 0) {
                return outcome;
            }
        }
    }
    return rights_check(filled, NULL) == 0 ? 0 : LOGIN_RIGHTS_UNFIT;
}

// Steals the entries that the list does not cover yet. ERR_LIMIT.
static int merge_list(struct rights_list *list, struct rights_list *more)
{
    for (uint32_t i = 0; i < more->count; i++) {
        if (rights_cover_entry(list, &more->entries[i])) {
            continue;
        }
        if (list->count == RIGHTS_ENTRIES_MAX) {
            return ERR_LIMIT;
        }
        list->entries[list->count++] = more->entries[i];
        more->entries[i].text.data = NULL;
    }
    return 0;
}

int login_rights_add(struct rights **rights, const struct rights *rule, struct bytes subject)
{
    __attribute__((cleanup(free_texts))) struct rights filled = {0};
    int outcome = fill_rule(rule, subject, &filled);
    if (outcome != 0) {
        return outcome;
    }
    if (!*rights && (*rights = calloc(1, sizeof **rights)) == NULL) {
        return ERR_MEMORY;
    }
    (*rights)->is_admin |= rule->is_admin;
    (*rights)->may_monitor |= rule->may_monitor;
    struct rights_list *from[LISTS_COUNT] = LISTS_OF(&filled);
    struct rights_list *to[LISTS_COUNT] = LISTS_OF(*rights);
    for (size_t i = 0; i < LISTS_COUNT; i++) {
        if (merge_list(to[i], from[i])) {
            return ERR_LIMIT;
        }
    }
    return rights_check(*rights, NULL) == 0 ? 0 : ERR_LIMIT;
}
