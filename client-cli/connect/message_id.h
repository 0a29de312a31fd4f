// The ids by which the receivers of webhooks, Kafka and RabbitMQ recognise repeated messages.
#pragma once

#include "client-cli/follow/link_cluster.h"

enum { MESSAGE_ID_SIZE = WEIR_ID_TEXT_SIZE + sizeof "-0123456789abcdef" - 1 };

// Zero-initialised gives plain ids: those of the events.
struct message_ids {
    bool follows_retries; // a plain id is that of a retry's original; for webhooks
    size_t origins_count;
    // The cluster, and then those that it was restored from, newest first.
    struct {
        uint64_t seed;
        struct version_vector restored;
    } origins[1 + LINK_FORMER_MAX];
    uint64_t restore_counter; // only for a node that tells no seals
};

// Prepares unique ids. ERR_BUSY with a reason: the node cannot tell yet which events were restored,
// so connect again. ERR_INVALID, ERR_MEMORY. A failure leaves nothing to free.
int message_ids_init(struct message_ids *ids, const struct link_cluster *cluster,
                     struct reason *reason) MUST_CHECK;
void message_ids_deinit(struct message_ids *ids);

void message_id_format(const struct message_ids *ids, const struct weir_event *event,
                       char out[MESSAGE_ID_SIZE]);
