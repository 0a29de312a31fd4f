// Configuration by environment variables, for containers. Lists are separated by commas. An empty
// variable counts as not set. Variables of the client (WEIR_HOST) share the prefix and are left
// alone; one that nobody knows is only warned of, because it may be meant for another program.
#include <string.h>

#include "server/config/config.h"

static int set_list(struct config *config, enum config_key key, struct config_source source,
                    const char *text, struct reason *reason)
{
    char copy[2048];
    if (strlen(text) >= sizeof copy) {
        return reason_set(reason, ERR_LIMIT, "%s: too long", config_key_name(key));
    }
    memcpy(copy, text, strlen(text) + 1);
    char *state = NULL;
    for (char *word = strtok_r(copy, ", ", &state); word != NULL;
         word = strtok_r(NULL, ", ", &state)) {
        int err = config_set(config, key, source, word, reason);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

// Kubernetes describes every service to every pod. For one called weir or weir-0 that is WEIR_PORT
// or WEIR_0_PORT=tcp://..., WEIR_SERVICE_HOST, WEIR_PORT_3000_TCP_ADDR and more.
static bool is_of_kubernetes(const char *name, const char *text)
{
    const char *port = strstr(name, "_PORT");
    if (port != NULL && strstr(text, "://") != NULL) {
        return true;
    }
    if (port != NULL && (strstr(port, "_TCP_") != NULL || strstr(port, "_UDP_") != NULL)) {
        return true;
    }
    return strstr(name, "_SERVICE_HOST") != NULL || strstr(name, "_SERVICE_PORT") != NULL;
}

static int set_variable(struct config *config, const char *name, const char *text,
                        struct reason *reason)
{
    struct config_source source = {.origin = CONFIG_FROM_ENVIRONMENT};
    if (is_of_kubernetes(name, text)) {
        return 0;
    }
    for (enum config_key key = 0; key < CONFIG_KEYS; key++) {
        if (strcmp(name, config_key_environment(key)) == 0) {
            return config_key_is_list(key) ? set_list(config, key, source, text, reason)
                                           : config_set(config, key, source, text, reason);
        }
    }
    if (strcmp(name, "WEIR_CONFIG") == 0) {
        if (strlen(text) > CONFIG_PATH_BYTES_MAX) {
            return reason_set(reason, ERR_LIMIT, "the path is too long");
        }
        if (config->file[0] == '\0') {
            memcpy(config->file, text, strlen(text) + 1);
        }
        return 0;
    }
    if (strcmp(name, "WEIR_ADMIN_TOKEN") == 0) {
        config->admin_token = text;
        return 0;
    }
    if (strcmp(name, "WEIR_HOST") != 0 && strcmp(name, "WEIR_TLS") != 0 &&
        strcmp(name, "WEIR_CA") != 0 && strcmp(name, "WEIR_TOKEN") != 0 &&
        strcmp(name, "WEIR_CERT") != 0 && strcmp(name, "WEIR_KEY") != 0) {
        config_warn(config, "ignoring the unknown environment variable %.100s", name);
    }
    return 0;
}

int config_read_environment(struct config *config, char **environment, struct reason *reason)
{
    for (char **variable = environment; *variable != NULL; variable++) {
        if (strcmp(*variable, "WEIR_ADMIN_TOKEN=") == 0) { // ignoring it would leave the node open
            return reason_set(
                reason, ERR_INVALID,
                "environment variable WEIR_ADMIN_TOKEN is empty: set it to a token, or unset it");
        }
        if (strcmp(*variable, "WEIR_PEERS=") == 0) { // a template's variable may be missing
            config_warn(config, "the environment variable WEIR_PEERS is empty: a new node without "
                                "peers founds a cluster of its own");
        }
        const char *equals = strchr(*variable, '=');
        if (strncmp(*variable, "WEIR_", 5) != 0 || equals == NULL || equals[1] == '\0') {
            continue;
        }
        char name[128];
        size_t length = (size_t)(equals - *variable);
        if (length >= sizeof name) {
            continue;
        }
        memcpy(name, *variable, length);
        name[length] = '\0';
        struct reason why = {0};
        int err = set_variable(config, name, equals + 1, &why);
        if (err != 0) {
            return reason_set(reason, err, "environment variable %s: %s", name, why.text);
        }
    }
    return 0;
}
