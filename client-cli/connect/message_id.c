// A unique id is the event's first id, a hyphen, and a hash of the cluster that issued this id, the
// namespace and the data. Receivers store these ids, so the formula must never change.
//
// A restore founds a new cluster, so the issuer is the oldest cluster whose restored events include
// the id. The content is hashed because the marks of retries and replays are ordinary attributes,
// which a link or an application may copy to a different event.

#include "client-cli/connect/message_id.h"

#include <assert.h>

#include "client-cli/common/views.h"
#include "proto/base/hash.h"
#include "proto/model/subscriptions/parked_event.h"

int message_ids_init(struct message_ids *ids, const struct link_cluster *cluster,
                     struct reason *reason)
{
    assert(cluster->id[0] && cluster->former_count <= LINK_FORMER_MAX);
    *ids = (struct message_ids){0};
    if (cluster->may_lack_former || cluster->may_lack_seals) {
        return reason_set(
            reason, ERR_BUSY,
            "the node is catching up, and cannot tell yet which events were restored");
    }
    ids->origins[ids->origins_count++].seed = hash64(bytes_of_text(cluster->id));
    for (size_t i = 0; i < cluster->former_count; i++) {
        ids->origins[ids->origins_count++].seed = hash64(bytes_of_text(cluster->former[i]));
        if (!cluster->seals[i]) {
            ids->restore_counter = cluster->restore_counter;
            break;
        }
        int err = version_vector_parse(bytes_of_text(cluster->seals[i]),
                                       &ids->origins[i + 1].restored, reason);
        if (err) {
            message_ids_deinit(ids);
            return err;
        }
    }
    return 0;
}

void message_ids_deinit(struct message_ids *ids)
{
    for (size_t i = 0; i < ids->origins_count; i++) {
        version_vector_deinit(&ids->origins[i].restored);
    }
    *ids = (struct message_ids){0};
}

static bool parse_mark(struct weir_bytes value, struct weir_id *id_out)
{
    char text[WEIR_ID_TEXT_SIZE] = "";
    if (value.length != sizeof text - 1) {
        return false;
    }
    memcpy(text, value.data, value.length);
    return weir_id_parse(text, id_out, NULL) == 0;
}

// Marks are appended, so the first one is the oldest. Version 1.1.0 ignores those of replays.
static struct weir_id first_id(const struct weir_event *event, bool follows_replays)
{
    struct weir_attribute attribute;
    struct weir_id id;
    for (size_t at = 0; weir_event_attribute(event, &at, &attribute) == 0;) {
        struct bytes key = bytes_from(attribute.key);
        bool is_mark = bytes_equal(key, bytes_of_text(RETRY_ATTRIBUTE)) ||
                       (follows_replays && bytes_equal(key, bytes_of_text(REPLAY_ATTRIBUTE)));
        if (is_mark && parse_mark(attribute.value, &id)) {
            return id;
        }
    }
    return event->id;
}

static uint64_t seed_of_issuer(const struct message_ids *ids, struct weir_id id)
{
    size_t i = ids->origins_count - 1;
    while (i > 0 && id.counter >= ids->restore_counter &&
           !version_vector_covers(&ids->origins[i].restored, id_from(id))) {
        i--;
    }
    return ids->origins[i].seed;
}

void message_id_format(const struct message_ids *ids, const struct weir_event *event,
                       char out[MESSAGE_ID_SIZE])
{
    if (ids->origins_count == 0) {
        weir_id_format(ids->follows_retries ? first_id(event, false) : event->id, out);
        return;
    }
    const struct weir_id id = first_id(event, true);
    uint64_t hash = hash64_keyed(bytes_from(event->name), seed_of_issuer(ids, id));
    hash = hash64_keyed(bytes_from(event->data), hash);
    weir_id_format(id, out);
    out[WEIR_ID_TEXT_SIZE - 1] = '-';
    for (size_t i = MESSAGE_ID_SIZE - 2; i >= WEIR_ID_TEXT_SIZE; i--, hash >>= 4) {
        out[i] = "0123456789abcdef"[hash & 0xf];
    }
    out[MESSAGE_ID_SIZE - 1] = '\0';
}
