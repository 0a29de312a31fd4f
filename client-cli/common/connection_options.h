// The options that say where the nodes are, and how much to say: the same before and behind the
// subcommand.
#pragma once

#include <stdbool.h>

#include "client-cli/common/option.h"
#include "client/weir.h"
#include "proto/base/err.h"

enum {
    CONNECTION_ADDRESS_SIZE = 288,
    CONNECTION_ADDRESSES_MAX = 64, // what libweir takes
    CONNECTION_PATH_MAX = 107,
    CONNECTION_HOST_MAX = 255,
};

struct connection_options {
    const char *hosts[CONNECTION_ADDRESSES_MAX]; // each HOST[:PORT], or several between commas
    size_t hosts_count;                          // 0: none was given
    size_t addresses_count;                      // in them
    const char *port;
    const char *socket_path;
    const char *ca_file;
    const char *certificate_file;
    const char *key_file;
    const char *token_file;
    const char *cluster;         // if not NULL, only nodes of the cluster with this uuid are used
    const char *client_name;     // NULL: the command and its version
    uint32_t connect_timeout_ms; // for cli_open; 0: the usual time
    bool has_tls;
    bool is_insecure;
    bool is_verbose;
    bool is_quiet;
    bool fails_on_gone; // set by gone_option_set
    bool has_on_gone;   // --on-gone was given
    bool is_remote;     // of a second cluster: the environment does not apply
};

// These options fill a struct connection_options.
extern const struct option_set connection_option_set;

// Adds the hosts of a list between commas, or ends the program with a usage error.
void connection_options_add_hosts(struct connection_options *options, const char *list,
                                  const char *option, struct option_parser *parser);

// Addresses of libweir. The list points into the texts.
struct connection_addresses {
    const char *list[CONNECTION_ADDRESSES_MAX];
    size_t count; // at least 1
    char texts[CONNECTION_ADDRESSES_MAX][CONNECTION_ADDRESS_SIZE];
};

// What was given, else WEIR_HOST, WEIR_PORT, WEIR_SOCKET, else localhost and 3000; in the order in
// which they were given.
void connection_options_addresses(const struct connection_options *options,
                                  struct connection_addresses *out);

// Writes all addresses to `out`, beginning at `first` modulo their number.
void connection_addresses_rotate(const struct connection_addresses *addresses, size_t first,
                                 const char **out);

// The index of the client's address; 0 if the client went on to the node's Unix socket.
size_t connection_addresses_find(const struct connection_addresses *addresses, struct weir *weir);

// Sets TLS and the token from the options. Missing options are taken from WEIR_TLS, WEIR_CA,
// WEIR_CERT, WEIR_KEY and WEIR_TOKEN. `token` must last until the client is made. Fails with
// ERR_IO or ERR_INVALID, and gives a reason.
enum { CONNECTION_TOKEN_SIZE = WEIR_TOKEN_TEXT_SIZE };
int connection_options_secure(const struct connection_options *options, struct weir_options *out,
                              char token[CONNECTION_TOKEN_SIZE], struct reason *reason) MUST_CHECK;

// Makes the client use the new token when the one in --token-file is replaced.
void connection_options_follow_token(const struct connection_options *options, struct weir *weir);

// Whether an option asks for TLS, whatever the environment says.
bool connection_options_ask_for_tls(const struct connection_options *options);

// Whether there is a token or a certificate.
bool connection_options_has_credential(const struct connection_options *options);

// Whether a second client may read the token, the certificate and its key. A pipe gives its text
// only once.
bool connection_options_may_reread(const struct connection_options *options);

// "host:port", with brackets where the host is an IPv6 address.
void connection_address_format(const char *host, const char *port,
                               char out[CONNECTION_ADDRESS_SIZE]);

// Whether this process has read a token from a file that systemd passes on. Any thread.
bool connection_options_read_systemd_token(void);
