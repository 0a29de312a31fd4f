// MQTT's topic filters: their syntax, what they match, and the entries with which a session reads
// their namespaces.
#pragma once

#include "proto/model/reading/filter.h"
#include "proto/model/requests/request.h"
#include "server/frontend/mqtt/packet.h"

struct rights;

// ERR_INVALID with a refusal for SUBACK: the filter is malformed, shared or too long, or it exceeds
// the rights (NULL: all). The right `/a/**` is enough for `a/#`. A filter that begins with '$'
// needs no right, because it matches nothing.
int topic_filter_check(struct bytes filter, const struct rights *rights,
                       struct mqtt_refusal *refusal) MUST_CHECK;

bool topic_filter_has_wildcard(struct bytes filter);

// The filter must be valid, and the topic must not begin with '$'.
bool topic_filter_matches(struct bytes filter, struct bytes topic);

// Zero-initialised is empty. The entries point into `texts`.
struct topic_entries {
    struct filter_entry entries[PATTERNS_TOTAL_MAX];
    uint32_t count;
    struct buffer texts;
};

enum topic_folder {
    TOPICS_ALL,      // the messages and their retained copies
    TOPICS_RETAINED, // only the copies
};

// Makes entries that stay within the rights, and match at least the readable namespaces of these
// checked filters in that folder. Too many filters are widened to their common
// folders. A count of 0 means that they match nothing. ERR_MEMORY.
int topic_entries_init(struct topic_entries *entries, const struct bytes *filters, size_t count,
                       const struct rights *rights, enum topic_folder folder) MUST_CHECK;
void topic_entries_deinit(struct topic_entries *entries);
