// Counts and logs the local keys that two nodes have stored.

#include "storage/index/rows.h"
#include "storage/indexer/indexer_state.h"
#include "storage/read/remaining.h"
#include "storage/removal/gone.h"

// A key may be used again once its event is gone. The log gets fewer lines as the count grows.
static void note_doubled_key(struct store *store, struct event_id earlier, struct event_id later)
{
    enum { ALWAYS_LOGGED = 100 };
    struct remaining remaining = {.store = store, .hides_by = gone_serial(store->gone)};
    bool is_doubled = remaining_has_any(&remaining, earlier, 1);
    remaining_deinit(&remaining);
    uint64_t count = is_doubled ? atomic_fetch_add(&store->indexer->keys_doubled, 1) + 1 : 0;
    if (!is_doubled || !store->config.warn || (count > ALWAYS_LOGGED && (count & (count - 1)))) {
        return;
    }
    char ids[2][EVENT_ID_TEXT_LENGTH + 1];
    struct reason text;
    event_id_format(earlier, ids[0]);
    event_id_format(later, ids[1]);
    reason_set(&text, 0,
               "events %s and %s have the same local key, because two nodes got it before they "
               "heard of each other (%llu such keys since the start): `weir rm` removes one",
               ids[0], ids[1], (unsigned long long)count);
    store->config.warn(store->config.warn_context, text.text);
}

void indexer_report_doubled_keys(struct store *store)
{
    struct buffer *pairs = &store->indexer->doubled;
    for (size_t at = 0; at < pairs->length; at += sizeof(struct doubled_key)) {
        struct doubled_key pair;
        memcpy(&pair, pairs->data + at, sizeof pair);
        note_doubled_key(store, pair.earlier, pair.later);
    }
    buffer_clear(pairs);
}

uint64_t store_keys_doubled(const struct store *store)
{
    return atomic_load(&store->indexer->keys_doubled);
}
