// Refuses a reply that its own subscription would deliver. The first loop owns the definitions of
// the subscriptions, and publishes their filters here, so that no reply has to wait for that loop.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash_table.h"

struct reply_guard;
struct session;
struct subscription_definition;

// The published filter of one subscription. Zero-initialised is not published.
struct guarded_filter {
    struct reply_guard *guard; // NULL: it is not published
    struct hash_node by_name;
    struct bytes name;
    struct filter *filter;
    struct buffer definition; // encoded; it decides who may consume the subscription
    bool is_numbered;         // only numbered events match
};

struct reply_guard *reply_guard_new(uint64_t seed); // NULL: no memory
void reply_guard_free(struct reply_guard *guard);   // NULL is fine; nothing may be published

// The first loop: publishes the definition's filter, or replaces the published one. `entry` and
// `name` must stay until reply_guard_withdraw. Without memory the entry is no longer published.
void reply_guard_publish(struct reply_guard *guard, struct guarded_filter *entry, struct bytes name,
                         const struct subscription_definition *definition);

// The first loop. An entry that is not published is fine.
void reply_guard_withdraw(struct guarded_filter *entry);

// Returns ERR_INVALID, with a reason, if the subscription would deliver one of the events, which
// need not be valid. `are_numbered`: they will get numbers. A subscription passes if this node does
// not know it, or if the session may not consume it.
int reply_guard_check(const struct session *session, struct bytes subscription, struct bytes events,
                      bool are_numbered, struct reason *reason) MUST_CHECK;
