#include "server/cluster/access_change.h"

#include "proto/model/events/event.h"

static int add_encoded(struct access_change *change, struct bytes data)
{
    int err = event_append_plain(&change->events, bytes_of_text(ACCESS_NAMESPACE), data);
    change->events_count += err == 0;
    return err;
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

struct uuid access_change_draw_id(const struct access_change *change)
{
    const struct node_env *env = &change->cluster->service->env;
    struct uuid id;
    env->random(env->context, id.bytes, sizeof id.bytes);
    return id;
}

struct bytes access_stored_keys(const struct access_fold *fold, const struct uuid *keys_id,
                                struct event_id *id_out)
{
    const struct access_entry *entry = access_fold_find(fold, keys_id);
    struct access_event event;
    struct login_terms terms;
    *id_out = entry ? entry->latest : (struct event_id){0};
    if (!entry || access_event_decode(buffer_bytes(&entry->data), &event) != 0 ||
        access_terms_of(event.rights, &terms) != 0) {
        return (struct bytes){0};
    }
    return terms.keys;
}

const char *access_kind_noun(enum access_event_kind kind)
{
    assert(kind == ACCESS_GRANTED || kind == ACCESS_TRUSTED || kind == ACCESS_RULED);
    return kind == ACCESS_GRANTED ? "token" : kind == ACCESS_TRUSTED ? "source" : "rule";
}
