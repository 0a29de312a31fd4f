#include "server/cluster/access_change.h"

#include "proto/model/events/event.h"

static struct append_run *runs_of(const struct access_change *change, uint32_t *count_out)
{
    *count_out = (uint32_t)(change->runs.length / sizeof(struct append_run));
    return (struct append_run *)(void *)change->runs.data;
}

static int add_encoded(struct access_change *change, struct bytes data)
{
    const size_t before = change->events.length;
    if (buffer_reserve(&change->runs, sizeof(struct append_run)) ||
        event_append_plain(&change->events, bytes_of_text(ACCESS_NAMESPACE), data)) {
        return ERR_MEMORY;
    }
    const uint32_t length = (uint32_t)(change->events.length - before);
    uint32_t count;
    struct append_run *runs = runs_of(change, &count);
    if (count == 0 || runs[count - 1].count == CHUNK_EVENTS_MAX ||
        runs[count - 1].length + length > CHUNK_BODY_BYTES_CLOSE) {
        runs[count++] = (struct append_run){0};
        change->runs.length += sizeof *runs;
    }
    runs[count - 1].count++;
    runs[count - 1].length += length;
    change->events_count++;
    return 0;
}

void access_change_store(struct access_change *change)
{
    change->append = (struct append){.kind = APPEND_SYSTEM,
                                     .bytes = buffer_bytes(&change->events),
                                     .events = change->events_count};
    change->append.runs = runs_of(change, &change->append.runs_count);
    list_append(&change->cluster->access.changes, &change->link);
    service_append(change->cluster->service, &change->append, APPEND_OF_ACCESS);
}

int access_change_add(struct access_change *change, const struct access_event *event)
{
    struct buffer data = {0};
    int err = access_event_encode(event, &data);
    if (err == 0) {
        err = add_encoded(change, buffer_bytes(&data));
    }
    buffer_deinit(&data);
    return err;
}

int access_change_add_end(struct access_change *change, const struct uuid *about)
{
    return access_change_add(change, &(struct access_event){.kind = ACCESS_ENDED, .about = *about});
}

// The grant ends the event, and the terms end the grant.
int access_event_encode_with(struct access_event event, struct access_grant grant,
                             const struct login_terms *terms, struct buffer *out)
{
    event.rights = (struct bytes){0};
    if (terms) {
        grant.has_terms = true;
        grant.terms = (struct bytes){0};
    }
    if (access_event_encode(&event, out) || access_grant_encode(&grant, out)) {
        return ERR_MEMORY;
    }
    return terms ? login_terms_encode(terms, out) : 0;
}

int access_change_add_grant(struct access_change *change, struct access_event event,
                            struct access_grant grant, const struct login_terms *terms)
{
    struct buffer data = {0};
    int err = access_event_encode_with(event, grant, terms, &data);
    if (err == 0) {
        err = add_encoded(change, buffer_bytes(&data));
    }
    buffer_deinit(&data);
    return err;
}

int access_change_add_keys(struct access_change *change, const struct access_event *source,
                           const struct login_terms *terms, struct bytes keys)
{
    assert(keys.length > 0);
    const struct access_event event = {
        .kind = ACCESS_KEYS, .about = access_keys_id(&source->about, terms), .name = source->name};
    return access_change_add_grant(change, event, (struct access_grant){0},
                                   &(struct login_terms){.keys = keys, .source_id = source->about});
}

struct uuid access_change_draw_id(const struct access_change *change)
{
    const struct node_env *env = &change->cluster->service->env;
    struct uuid id;
    env->random(env->context, id.bytes, sizeof id.bytes);
    return id;
}

const char *access_kind_noun(enum access_event_kind kind)
{
    assert(kind == ACCESS_GRANTED || kind == ACCESS_TRUSTED || kind == ACCESS_RULED);
    return kind == ACCESS_GRANTED ? "token" : kind == ACCESS_TRUSTED ? "source" : "rule";
}
