// The record of spare_record.h decides what a removal takes, and chunks from peers do not wait for
// the replica's actions. On a slow disk they would overtake a change of that record which waits
// after other records. So such a change is also appended at once. It still takes its turn among
// the actions, which retry a failed write, but then with the newest value.

#include <stdlib.h>

#include "proto/model/cluster/spare_record.h"
#include "server/cluster/cluster_state.h"

struct spare_append {
    struct append append;
    struct append_record record;
    uint8_t value[EVENT_ID_KEY_LENGTH];
};

static bool is_spare_key(struct bytes key)
{
    return bytes_equal(key, bytes_of_text(SPARE_RECORD_KEY));
}

static struct append_record encode_newest(const struct cluster *cluster,
                                          uint8_t value[EVENT_ID_KEY_LENGTH])
{
    event_id_encode_key(cluster->spare.above, value);
    return (struct append_record){
        .key = bytes_of_text(SPARE_RECORD_KEY),
        .value = bytes_of(value, cluster->spare.above.actor != 0 ? EVENT_ID_KEY_LENGTH : 0),
    };
}

void cluster_spare_decided(struct cluster *cluster, const struct replica_record *record)
{
    if (!is_spare_key(record->key)) {
        return;
    }
    cluster->spare.above = spare_record_decode(record->value);
    struct spare_append *early = cluster->is_running ? calloc(1, sizeof *early) : NULL;
    if (!early) {
        return; // the change is written in its turn
    }
    early->record = encode_newest(cluster, early->value);
    early->append =
        (struct append){.kind = APPEND_RECORDS, .records = &early->record, .records_count = 1};
    cluster->spare.appends_count++;
    service_append(cluster->service, &early->append, APPEND_OF_SPARE);
}

void cluster_spare_appended(struct cluster *cluster, struct append *append)
{
    assert(cluster->spare.appends_count > 0);
    cluster->spare.appends_count--;
    free(container_of(append, struct spare_append, append));
}

void cluster_spare_update(struct cluster *cluster, struct append_record *record)
{
    if (is_spare_key(record->key)) {
        *record = encode_newest(cluster, cluster->spare.value);
    }
}
