// The checked options of `weir project` and `weir connect`. Texts last as long as the process, and
// are NULL if they were not given and have no default.
#pragma once

#include "client-cli/common/option_values.h"
#include "client-cli/subscriptions/definition_options.h"

enum connect_ids { CONNECT_IDS_AS_CREATED, CONNECT_IDS_UNIQUE, CONNECT_IDS_PLAIN };

struct connect_options {
    const char *name;      // follows LINK_NAME_RULE
    const char *url;       // of --to or --from; may contain secrets
    const char *shown_url; // without login and query, and for a webhook without its path
    struct patterns patterns;
    enum weir_order order;
    bool is_once;
    bool starts_over;   // --rebuild or --reset
    bool drops_tables;  // --drop
    bool starts_at_end; // --start end
    bool accepts_changes;
    bool is_sure; // --yes
    bool skips_misfits;
    bool continues_after_gone;
    bool continues_after_restore;
    uint32_t message_ids; // an enum connect_ids

    const char *file;         // of a projection
    struct bytes file_text;   // as it was at the start
    const char *table;        // the ready-made table or the outbox: [a-z_][a-z0-9_]{0,47}
    uint64_t keep_sent_ms;    // of an outbox
    const char *into;         // the prefix of new events' namespaces; may be empty
    bool appends_key;         // --key-in-namespace
    bool has_dotted_keys;     // --routing-key dotted
    const char *kafka_config; // a file of librdkafka's properties
    const char *remote_ca;    // a file of authorities, for RabbitMQ and webhooks

    struct {
        const char *secret_file;
        const char *headers_file;
        bool parks_at[100]; // by the status of an answer, less 400
        bool has_raw_body;
        uint64_t jobs;
        uint64_t timeout_ms;
        struct definition_options definition; // with the patterns, order and start from above
    } webhook;
};

// `by_default` is false for a connector whose stored state has no mark of unique ids.
static inline bool connect_ids_are_unique(const struct connect_options *options, bool by_default)
{
    return options->message_ids == CONNECT_IDS_AS_CREATED
               ? by_default
               : options->message_ids == CONNECT_IDS_UNIQUE;
}
