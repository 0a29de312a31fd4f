// The command lines of `weir project` and `weir connect`.
#pragma once

#include "client-cli/common/link_name.h"
#include "client-cli/connect/options.h"
#include "client-cli/connect/url.h"

enum connector_kind {
    CONNECTOR_PROJECTION,
    CONNECTOR_TO_KAFKA,
    CONNECTOR_TO_AMQP,
    CONNECTOR_WEBHOOK,
    CONNECTOR_FROM_KAFKA,
    CONNECTOR_OUTBOX,
};

// Must not move after the parse, because the options point into it.
struct connect_arguments {
    struct connect_options options;
    enum connector_kind kind;
    struct connect_url url;
    char default_name[LINK_NAME_BYTES_MAX + 1];
};

// Sets the defaults.
void connect_arguments_init(struct connect_arguments *arguments);

// These fill a struct connect_arguments.
extern const struct syntax project_syntax;
extern const struct syntax connect_syntax;
