// A variable is a C string, and its name should be one that a shell can say: what does not fit is
// left out, not bent.

#include "client-cli/subscriptions/command_environment.h"

#include <assert.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client-cli/common/command.h"
#include "client-cli/common/views.h"
#include "proto/text/calendar.h"

#define ATTRIBUTE_PREFIX "WEIR_ATTRIBUTE_"

// Linux takes 128 KiB for a variable, name and NUL included.
enum { VARIABLE_BYTES_MAX = 128 * 1024 - 1 };

void command_environment_deinit(struct command_environment *environment)
{
    for (size_t i = 0; i < environment->count; i++) {
        free(environment->variables[i]);
    }
    free(environment->variables);
    *environment = (struct command_environment){0};
}

// Takes the text, also when it fails; NULL: there was no memory for it.
static int add_taken(struct command_environment *environment, char *text)
{
    if (!text) {
        return WEIR_ERR_MEMORY;
    }
    if (environment->count + 1 >= environment->max) {
        size_t max = environment->max > 0 ? 2 * environment->max : 64;
        char **grown = reallocarray(environment->variables, max, sizeof *grown);
        if (!grown) {
            free(text);
            return WEIR_ERR_MEMORY;
        }
        environment->variables = grown;
        environment->max = max;
    }
    environment->variables[environment->count++] = text;
    environment->variables[environment->count] = NULL;
    return 0;
}

static int add(struct command_environment *environment, const char *format, ...) PRINTF_LIKE(2, 3);
static int add(struct command_environment *environment, const char *format, ...)
{
    va_list arguments;
    char *text;
    va_start(arguments, format);
    int length = vasprintf(&text, format, arguments);
    va_end(arguments);
    return add_taken(environment, length < 0 ? NULL : text);
}

// --- The connection ----------------------------------------------------------------------------

static bool has_address(const struct connection_options *connection)
{
    return connection->hosts_count > 0 || connection->port || connection->socket_path;
}

static bool is_named(const char *variable, const char *name)
{
    size_t length = strlen(name);
    return strncmp(variable, name, length) == 0 && variable[length] == '=';
}

static bool is_overridden(const char *variable, const struct connection_options *connection)
{
    if (is_named(variable, "WEIR_SOCKET")) {
        return has_address(connection);
    }
    if (is_named(variable, "WEIR_HOST") || is_named(variable, "WEIR_PORT")) {
        return has_address(connection) && !connection->socket_path;
    }
    if (is_named(variable, "WEIR_TLS")) {
        return connection_options_ask_for_tls(connection);
    }
    if (is_named(variable, "WEIR_CERT")) {
        return connection->certificate_file;
    }
    if (is_named(variable, "WEIR_KEY")) {
        return connection->certificate_file || connection->key_file;
    }
    return is_named(variable, "WEIR_CA") && connection->ca_file;
}

// The command may change its directory, so the path is made absolute, unless it gets too long.
static int add_path(struct command_environment *environment, const char *name, const char *path,
                    size_t length_max)
{
    char directory[PATH_MAX];
    if (path[0] == '/' || path[0] == '\0' || !getcwd(directory, sizeof directory) ||
        strlen(directory) + 1 + strlen(path) > length_max) {
        return add(environment, "%s=%s", name, path);
    }
    return add(environment, "%s=%s/%s", name, directory, path);
}

// The first port goes into WEIR_PORT rather than WEIR_HOST, so that -p in the command still counts.
static int add_hosts(struct command_environment *environment,
                     const struct connection_options *connection)
{
    struct connection_addresses addresses;
    char hosts[sizeof addresses.texts];
    size_t length = 0;
    connection_options_addresses(connection, &addresses);
    const char *port = strrchr(addresses.list[0], ':') + 1;
    for (size_t i = 0; i < addresses.count; i++) {
        const char *address = addresses.list[i];
        const char *colon = strrchr(address, ':');
        size_t kept = strcmp(colon + 1, port) == 0 ? (size_t)(colon - address) : strlen(address);
        memcpy(hosts + length, address, kept);
        length += kept;
        hosts[length++] = i + 1 < addresses.count ? ',' : '\0';
    }
    int err = add(environment, "WEIR_HOST=%s", hosts);
    return err != 0 ? err : add(environment, "WEIR_PORT=%s", port);
}

static int add_connection(struct command_environment *environment,
                          const struct connection_options *connection)
{
    int err = 0;
    if (connection->socket_path) {
        err = add_path(environment, "WEIR_SOCKET", connection->socket_path, CONNECTION_PATH_MAX);
    } else if (has_address(connection)) {
        err = add_hosts(environment, connection);
    }
    if (err == 0 && connection_options_ask_for_tls(connection)) {
        err = add(environment, "WEIR_TLS=1");
    }
    if (err == 0 && connection->ca_file) {
        err = add_path(environment, "WEIR_CA", connection->ca_file, PATH_MAX - 1);
    }
    if (err == 0 && connection->certificate_file) {
        err = add_path(environment, "WEIR_CERT", connection->certificate_file, PATH_MAX - 1);
    }
    if (err == 0 && connection->key_file) {
        err = add_path(environment, "WEIR_KEY", connection->key_file, PATH_MAX - 1);
    }
    return err;
}

int command_environment_inherit(struct command_environment *environment, char *const *inherited,
                                const struct connection_options *connection)
{
    assert(!environment->variables);
    environment->variables = calloc(1, sizeof *environment->variables);
    if (!environment->variables) {
        return WEIR_ERR_MEMORY;
    }
    for (; *inherited; inherited++) {
        if (!is_overridden(*inherited, connection) &&
            add_taken(environment, strdup(*inherited)) != 0) {
            return WEIR_ERR_MEMORY;
        }
    }
    return add_connection(environment, connection);
}

// --- The event ---------------------------------------------------------------------------------

static bool is_of_an_event(const char *variable)
{
    static const char *const names[] = {
        "WEIR_SUBSCRIPTION=", "WEIR_ID=",      "WEIR_NAMESPACE=", "WEIR_TIMESTAMP=",
        "WEIR_PARENT=",       "WEIR_ATTEMPT=", "WEIR_NUMBER=",    ATTRIBUTE_PREFIX,
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strncmp(variable, names[i], strlen(names[i])) == 0) {
            return true;
        }
    }
    return false;
}

// "WEIR_ATTRIBUTE_CONTENT_TYPE=" of content-type; the length with the equals sign.
static size_t format_name(struct weir_bytes key, char *out)
{
    size_t length = strlen(ATTRIBUTE_PREFIX);
    memcpy(out, ATTRIBUTE_PREFIX, length);
    for (size_t i = 0; i < key.length; i++) {
        char byte = ((const char *)key.data)[i];
        bool is_lower = byte >= 'a' && byte <= 'z';
        bool is_kept = (byte >= 'A' && byte <= 'Z') || (byte >= '0' && byte <= '9');
        out[length++] = is_lower ? (char)(byte - 'a' + 'A') : is_kept ? byte : '_';
    }
    out[length++] = '=';
    return length;
}

static bool has_name(const struct command_environment *environment, const char *name, size_t length)
{
    for (size_t i = 0; i < environment->count; i++) {
        if (strncmp(environment->variables[i], name, length) == 0) {
            return true;
        }
    }
    return false;
}

// NULL: it was added, or *err_out says why not.
static const char *add_attribute(struct command_environment *environment,
                                 const struct weir_attribute *attribute, int *err_out)
{
    size_t name_max = strlen(ATTRIBUTE_PREFIX) + attribute->key.length + 1;
    size_t value_length = attribute->value.length;
    if (name_max + value_length > VARIABLE_BYTES_MAX) {
        return "its value is too long for a variable";
    }
    if (value_length > 0 && memchr(attribute->value.data, '\0', value_length)) {
        return "its value contains a zero byte";
    }
    char *text = malloc(name_max + value_length + 1);
    if (!text) {
        *err_out = WEIR_ERR_MEMORY;
        return NULL;
    }
    size_t length = format_name(attribute->key, text);
    if (has_name(environment, text, length)) {
        free(text);
        return "another attribute has the same variable name";
    }
    if (value_length > 0) {
        memcpy(text + length, attribute->value.data, value_length);
    }
    text[length + value_length] = '\0';
    *err_out = add_taken(environment, text);
    return NULL;
}

static int add_attributes(struct command_environment *environment, const struct weir_event *event,
                          command_environment_left_out *left_out, void *context)
{
    struct weir_attribute attribute;
    size_t position = 0;
    int outcome;
    while ((outcome = weir_event_attribute(event, &position, &attribute)) == 0) {
        if (bytes_equal(bytes_from(attribute.key), bytes_of_text(ATTRIBUTE_PARENT))) {
            continue;
        }
        char text[WEIR_ID_TEXT_SIZE];
        struct weir_id was;
        if (event_was(event, &attribute, &was)) {
            weir_id_format(was, text);
            attribute.value = weir_text(text);
        }
        int err = 0;
        const char *why = add_attribute(environment, &attribute, &err);
        if (err != 0) {
            return err;
        }
        if (why) {
            left_out(context, attribute.key, why);
        }
    }
    return outcome == WEIR_NOTHING ? 0 : outcome;
}

int command_environment_make(struct command_environment *environment, char *const *inherited,
                             const char *subscription, const struct weir_event *event,
                             command_environment_left_out *left_out, void *context)
{
    char id[WEIR_ID_TEXT_SIZE];
    char parent[WEIR_ID_TEXT_SIZE];
    char timestamp[TIMESTAMP_TEXT_LENGTH + 1];
    int err = 0;
    for (size_t i = 0; err == 0 && inherited[i]; i++) {
        if (!is_of_an_event(inherited[i])) {
            err = add_taken(environment, strdup(inherited[i]));
        }
    }
    weir_id_format(event->id, id);
    weir_id_format(event->parent, parent);
    timestamp_format(event->timestamp_ms, timestamp);
    err = err != 0 ? err : add(environment, "WEIR_SUBSCRIPTION=%s", subscription);
    err = err != 0 ? err : add(environment, "WEIR_ID=%s", id);
    err = err != 0 ? err
                   : add(environment, "WEIR_NAMESPACE=%.*s", (int)event->name.length,
                         (const char *)event->name.data);
    err = err != 0 ? err : add(environment, "WEIR_TIMESTAMP=%s", timestamp);
    err = err != 0 ? err : add(environment, "WEIR_ATTEMPT=%" PRIu32, event->attempt);
    if (err == 0 && event->parent.counter > 0) {
        err = add(environment, "WEIR_PARENT=%s", parent);
    }
    if (err == 0 && event->number > 0) {
        err = add(environment, "WEIR_NUMBER=%" PRIu64, event->number);
    }
    return err != 0 ? err : add_attributes(environment, event, left_out, context);
}

void command_environment_say_left_out(void *id, struct weir_bytes key, const char *why)
{
    char text[WEIR_ID_TEXT_SIZE];
    weir_id_format(*(const struct weir_id *)id, text);
    cli_say("event %s: no variable for attribute %.*s: %s", text, (int)key.length,
            (const char *)key.data, why);
}
