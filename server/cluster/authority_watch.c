// Replacing an authority means a new certificate for each device, so the alarm comes early. A
// short-lived authority gets a share of its life instead, or its alarm would never end.

#include "server/cluster/authority_watch.h"

#include "proto/login/authority.h"
#include "proto/text/calendar.h"

#define WARNING_MS_MAX ((uint64_t)30 * 24 * 3600 * 1000)
enum { WARNING_SHARE = 5 };

struct watched_authority {
    struct event_id event; // that has the certificates
    char name[ACCESS_NAME_BYTES_MAX + 1];
    uint64_t begins_ms;
    uint64_t expires_ms;
};

static size_t count_of(const struct authority_watch *watch)
{
    return watch->authorities.length / sizeof(struct watched_authority);
}

static const struct watched_authority *authority_at(const struct authority_watch *watch, size_t i)
{
    return (const struct watched_authority *)(const void *)watch->authorities.data + i;
}

void authority_watch_deinit(struct authority_watch *watch)
{
    buffer_deinit(&watch->authorities);
}

// Appends the source if it is an authority that this version can read. ERR_MEMORY.
static int append_source(const struct authority_watch *watch, const struct access_event *source,
                         struct buffer *out)
{
    for (size_t i = 0; i < count_of(watch); i++) {
        const struct watched_authority *known = authority_at(watch, i);
        if (event_id_compare(known->event, source->id) == 0) {
            return buffer_append(out, bytes_of(known, sizeof *known));
        }
    }
    struct login_terms terms;
    if (access_terms_of(source->rights, &terms) != 0 || terms.authority.length == 0) {
        return 0;
    }
    struct authority *authority;
    int err = authority_new(terms.authority, &authority, NULL);
    if (err) {
        return err == ERR_MEMORY ? err : 0;
    }
    struct watched_authority watched = {.event = source->id};
    memcpy(watched.name, source->name.data, source->name.length);
    authority_last_validity(authority, &watched.begins_ms, &watched.expires_ms);
    authority_free(authority);
    return buffer_append(out, bytes_of(&watched, sizeof watched));
}

void authority_watch_follow(struct authority_watch *watch, const struct access_fold *fold)
{
    if (watch->logins_version == fold->logins_version) {
        return;
    }
    struct buffer authorities = {0};
    struct access_event source;
    uint32_t next = 0;
    while (access_fold_next(fold, ACCESS_TRUSTED, &next, &source)) {
        if (append_source(watch, &source, &authorities)) {
            buffer_deinit(&authorities);
            return;
        }
    }
    buffer_deinit(&watch->authorities);
    watch->authorities = authorities;
    watch->logins_version = fold->logins_version;
}

void authority_watch_raise_alarms(const struct authority_watch *watch, uint64_t now_ms,
                                  struct alarm_set *set)
{
    for (size_t i = 0; i < count_of(watch); i++) {
        const struct watched_authority *authority = authority_at(watch, i);
        const uint64_t share_ms = (authority->expires_ms - authority->begins_ms) / WARNING_SHARE;
        if (now_ms + (share_ms < WARNING_MS_MAX ? share_ms : WARNING_MS_MAX) <
            authority->expires_ms) {
            continue;
        }
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(authority->expires_ms, time);
        alarm_raise(set, ALARM_AUTHORITY, i,
                    "the last certificate of the authority %s %s at %s, which ends its logins: "
                    "run weir access change %s --authority FILE",
                    authority->name, now_ms < authority->expires_ms ? "expires" : "expired", time,
                    authority->name);
    }
}
