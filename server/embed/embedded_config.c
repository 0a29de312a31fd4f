// The application's settings take the place of weir-server's flags. The environment is not read: it
// belongs to the application, and would apply to all of its nodes.
#include "server/embed/embedded_config.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "proto/os/file_owner.h"
#include "server/config/cgroup.h"
#include "server/config/config.h"
#include "server/embed/weir_server.h"
#include "server/server.h"

static int apply_setting(struct config *config, struct weir_server_setting setting,
                         struct reason *reason)
{
    if (setting.key == NULL || setting.value == NULL) {
        return reason_set(reason, ERR_INVALID, "each setting needs a key and a value, not NULL");
    }
    enum config_key key;
    if (config_key_find(setting.key, &key) == 0) {
        struct config_source source = {.origin = CONFIG_FROM_FLAG};
        return config_set(config, key, source, setting.value, reason);
    }
    const char *similar = config_key_similar(setting.key);
    if (similar != NULL) {
        return reason_set(reason, ERR_INVALID, "unknown setting %.100s: did you mean %s?",
                          setting.key, similar);
    }
    return reason_set(reason, ERR_INVALID, "unknown setting %.100s: use a key of weir.yaml",
                      setting.key);
}

static bool has_log_file(const struct config *config)
{
    return strcmp(config->log_dest, "stderr") != 0 && strcmp(config->log_dest, "journal") != 0;
}

// The node uses these paths while it runs, and the application may change its directory meanwhile.
static int make_paths_absolute(struct config *config, struct reason *reason)
{
    const char *const paths[CONFIG_KEYS] = {
        [CONFIG_DATA_DIR] = config->data_dir,
        [CONFIG_SOCKET] = config->socket,
        [CONFIG_TLS_CERTIFICATE_FILE] = config->tls_certificate_file,
        [CONFIG_TLS_KEY_FILE] = config->tls_key_file,
    };
    for (enum config_key key = 0; key < CONFIG_KEYS; key++) {
        if (paths[key] == NULL || paths[key][0] == '\0' || paths[key][0] == '/') {
            continue;
        }
        char directory[PATH_MAX];
        if (getcwd(directory, sizeof directory) == NULL) {
            return reason_set(reason, ERR_INVALID,
                              "%s: cannot find the working directory (%s): use an absolute path",
                              config_key_name(key), strerror(errno));
        }
        char path[PATH_MAX + CONFIG_PATH_BYTES_MAX + 1];
        snprintf(path, sizeof path, "%s/%s", directory, paths[key]);
        int err = config_set(config, key, config->sources[key], path, reason);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

// As root, a node writes to such a path as its owner, which drops the groups of the whole process.
static const char *find_path_of_other_user(const struct config *config)
{
    char own_socket[sizeof config->data_dir + sizeof "/socket"];
    snprintf(own_socket, sizeof own_socket, "%s/socket", config->data_dir);
    if (file_owner_of_directory(config->data_dir, "identity").user != 0 ||
        file_owner_of_file(own_socket).user != 0) {
        return config->data_dir;
    }
    if (config->socket[0] != '\0' && file_owner_of_file(config->socket).user != 0) {
        return config->socket;
    }
    if (has_log_file(config) && file_owner_of_file(config->log_dest).user != 0) {
        return config->log_dest;
    }
    return NULL;
}

static bool wants_tcp(const struct config *config)
{
    return config->sources[CONFIG_LISTEN].origin != CONFIG_FROM_DEFAULT ||
           config->sources[CONFIG_PORT].origin != CONFIG_FROM_DEFAULT || config->peers_count > 0;
}

int embedded_config_load(struct config *config, const struct weir_server_options *options,
                         struct reason *reason)
{
    assert(config != NULL && options != NULL);
    config_init(config);
    for (size_t i = 0; i < options->settings_count; i++) {
        if (apply_setting(config, options->settings[i], reason) != 0) {
            return ERR_INVALID;
        }
    }
    if (options->config_file != NULL &&
        config_read_file(config, options->config_file, reason) != 0) {
        return ERR_INVALID;
    }
    if (config_finish(config, reason) != 0 || make_paths_absolute(config, reason) != 0) {
        return ERR_INVALID;
    }
    const char *foreign = find_path_of_other_user(config);
    if (foreign != NULL) {
        return reason_set(reason, ERR_DENIED,
                          "%.100s is in another user's directory: run the application as that "
                          "user, or use a directory that root owns",
                          foreign);
    }
    if (!wants_tcp(config)) {
        config->listen_count = 0;
    }
    config_fit_memory(config, cgroup_memory_limit_bytes(""));
    return server_check_files(config, reason);
}
