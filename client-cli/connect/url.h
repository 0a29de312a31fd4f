// The URL of --to or --from: which system it names, and which part of it may be printed.
#pragma once

#include "client-cli/common/option_parser.h"

enum { CONNECT_URL_SIZE = 4096 };

enum url_system { URL_UNKNOWN, URL_SQLITE, URL_POSTGRES, URL_KAFKA, URL_AMQP, URL_HTTP };

struct connect_url {
    enum url_system system;
    char text[CONNECT_URL_SIZE];  // may contain secrets
    char shown[CONNECT_URL_SIZE]; // without login and query, and for a webhook without its path
};

// Takes a URL or @FILE, or ends the program with a usage error that does not quote the URL. The
// caller refuses URL_UNKNOWN, and the adapters check the details.
void connect_url_parse(const char *argument, struct option_parser *parser,
                       struct connect_url *url_out);
