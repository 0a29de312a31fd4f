// There may be millions of namespaces: so one is asked for at a time, and the next is the first
// that is not below it.

#include "client-cli/completion_names.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "client-cli/common/output.h"

enum { NAMES_MAX = 200, TIMEOUT_SECONDS = 1 };

// The highest character: behind all that begins with what is in front of it.
static const char HIGHEST[] = "\xf4\x8f\xbf\xbf";

struct names {
    struct weir *weir;
    struct output output;
    const char *prefix;
    struct buffer last; // the search goes on behind it
    size_t count;
};

static void on_alarm(int number)
{
    (void)number;
    _exit(STATUS_OK);
}

// Takes a name that was found. False: it, and all behind it, begins otherwise, or there is no more
// room.
static bool take(struct names *names, struct weir_bytes name, bool is_path)
{
    size_t length = strlen(names->prefix);
    const uint8_t *bytes = name.data;
    if (name.length < length || memcmp(bytes, names->prefix, length) != 0) {
        return false;
    }
    const uint8_t *slash = is_path ? memchr(bytes + length, '/', name.length - length) : NULL;
    if (slash == bytes) { // the first, which is no name yet
        slash = memchr(bytes + 1, '/', name.length - 1);
    }
    size_t shown = slash ? (size_t)(slash - bytes) + 1 : name.length;
    int err = output_text(&names->output, "%.*s\n", (int)shown, (const char *)bytes);
    buffer_clear(&names->last);
    err = err != 0 ? err : buffer_append(&names->last, bytes_of(bytes, shown));
    if (err == 0 && slash) {
        err = buffer_append(&names->last, bytes_of(HIGHEST, strlen(HIGHEST)));
    }
    return err == 0 && ++names->count < NAMES_MAX;
}

static bool find_namespace(struct names *names, struct weir_bytes after)
{
    const struct weir_result *result;
    const struct weir_namespace *row;
    uint64_t ticket;
    return weir_namespaces(names->weir, NULL, after, 1, NULL, &ticket) == 0 &&
           weir_wait_result(names->weir, ticket, -1, &result) == 0 &&
           weir_result_namespace(result, &row) == 0 && take(names, row->name, true);
}

static bool find_subscriptions(struct names *names, struct weir_bytes after)
{
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    uint64_t ticket;
    if (weir_subscriptions_list(names->weir, after, NULL, &ticket) != 0 ||
        weir_wait_result(names->weir, ticket, -1, &result) != 0) {
        return false;
    }
    while (weir_result_subscription(result, &row) == 0) {
        if (!take(names, row->name, false)) {
            return false;
        }
    }
    return result->has_more;
}

int completion_names(const struct cli *cli, enum completion_kind kind, const char *prefix)
{
    struct names names = {.prefix = prefix};
    struct sigaction action = {.sa_handler = on_alarm};
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    struct weir_options options = {
        .size = sizeof options,
        .addresses = addresses.list,
        .addresses_count = addresses.count,
        .reconnect = WEIR_RECONNECT_NEVER,
    };
    (void)sigaction(SIGALRM, &action, NULL);
    (void)alarm(TIMEOUT_SECONDS);
    char token[CONNECTION_TOKEN_SIZE];
    if (connection_options_secure(&cli->connection, &options, token, NULL) != 0 ||
        weir_open(&options, -1, &names.weir, NULL) != 0) {
        return STATUS_OK;
    }
    output_init(&names.output, cli->signal);
    bool has_more = buffer_append(&names.last, bytes_of_text(prefix)) == 0;
    while (has_more) {
        struct weir_bytes after = {.data = names.last.data, .length = names.last.length};
        has_more = kind == COMPLETION_NAMESPACES ? find_namespace(&names, after)
                                                 : find_subscriptions(&names, after);
    }
    int status = output_end(&names.output, 0);
    output_deinit(&names.output);
    buffer_deinit(&names.last);
    weir_free(names.weir);
    return status;
}
