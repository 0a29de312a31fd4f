// What the MQTT clients of one loop share. It lives as long as the loop's service.
#pragma once

#include "proto/base/hash_table.h"
#include "proto/base/list.h"
#include "server/frontend/mqtt/reader.h"
#include "server/session/resident.h"
#include "server/session/timer.h"

struct broker {
    struct resident resident;
    struct service *service;
    struct session *session; // the node's own
    uint64_t last_request;
    struct timer timer;

    struct hash_table devices; // those with records, by their key
    struct list_node orphans;  // the devices without a connection
    uint32_t orphans_count;

    struct mqtt_reader watcher; // of all records, while there are devices
    struct version_vector watched;
    struct instant watch_at; // after a failure

    // All devices that have come meanwhile share the next wait for the members.
    struct list_node waiting;
    struct list_node awaited;
    uint64_t await_id; // 0: no wait is open

    struct {
        struct mqtt_reader reader; // of this node's records
        struct event_id until;     // the last event of the earlier runs; none: they are done
        struct instant at;
    } recovery;

    size_t filters_bytes;
    struct buffer packets;          // scratch
    struct buffer subscription_ids; // scratch
};
