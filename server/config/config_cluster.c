// What a node must know to be one of a cluster: whom to dial, where it can be dialled itself, and
// the secret by which members know each other. The secret comes from a file that only its owner may
// read, never from the command line or the environment, which others can see.
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "server/config/config.h"

static int join(const char *host, uint16_t port, char *out, struct reason *reason)
{
    bool is_v6 = strchr(host, ':') != NULL;
    int length = snprintf(out, CONFIG_ADDRESS_BYTES_MAX + 1, is_v6 ? "[%s]:%u" : "%s:%u", host,
                          (unsigned)port);
    return length <= CONFIG_ADDRESS_BYTES_MAX
               ? 0
               : reason_set(reason, ERR_LIMIT, "the address %.100s... is too long", host);
}

// With the port of this node where there is none: nodes of a cluster mostly have the same.
static int complete(const struct config *config, const char *text, uint64_t port_default, char *out,
                    struct reason *reason)
{
    enum { PORT_DEFAULT = 3000 };
    char host[CONFIG_ADDRESS_BYTES_MAX + 1];
    uint16_t port = 0;
    uint64_t own = port_default != 0 ? port_default : config->port;
    int err = config_split_address(text, own != 0 ? own : PORT_DEFAULT, host, &port, reason);
    return err == 0 ? join(host, port, out, reason) : err;
}

int config_peer_address(const struct config *config, unsigned peer, char *out,
                        struct reason *reason)
{
    return complete(config, config->peers[peer], 0, out, reason);
}

static bool is_loopback(const char *host)
{
    return strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
           (strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == strlen(host));
}

static bool is_every(const char *host)
{
    return strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

int config_advertise(const struct config *config, const char *const *listeners, unsigned count,
                     char *out, struct reason *reason)
{
    const char *best = NULL;
    bool is_beyond = false; // best is more than loopback
    bool is_open = false;   // to more than loopback
    uint16_t port = 0;
    for (unsigned i = 0; i < count; i++) {
        char host[CONFIG_ADDRESS_BYTES_MAX + 1];
        uint16_t own = 0;
        if (strncmp(listeners[i], "unix:", 5) == 0 ||
            config_split_address(listeners[i], 0, host, &own, NULL) != 0) {
            continue;
        }
        port = port == 0 ? own : port;
        is_open |= !is_loopback(host);
        if (!is_every(host) && (best == NULL || (!is_beyond && !is_loopback(host)))) {
            best = listeners[i];
            is_beyond = !is_loopback(host);
        }
    }
    if (config->advertise[0] != '\0') {
        return complete(config, config->advertise, port, out, reason);
    }
    // Loopback would be right for some peers and wrong for others.
    snprintf(out, CONFIG_ADDRESS_BYTES_MAX + 1, "%s",
             best == NULL || (is_open && !is_beyond) ? "" : best);
    return 0;
}

int config_check_cluster(const struct config *config, struct reason *reason)
{
    char host[CONFIG_ADDRESS_BYTES_MAX + 1];
    uint16_t port = 0;
    if (config->cluster_secret_other_file[0] != '\0' && config->cluster_secret_file[0] == '\0') {
        return reason_set(reason, ERR_INVALID,
                          "cluster_secret_other_file is only for a change of the secret: also set "
                          "cluster_secret_file");
    }
    for (unsigned i = 0; i < config->listen_count && config->peers_count > 0; i++) {
        enum config_accepts accepts;
        const char *address = config_listen_address(config->listen[i], &accepts);
        int err = config_split_address(address, config->port, host, &port, reason);
        if (err != 0) {
            return err;
        }
        if (!is_loopback(host) && config->cluster_secret_file[0] == '\0') {
            return reason_set(reason, ERR_INVALID,
                              "%.40s is reachable from other machines: with peers, every node "
                              "needs the same secret in cluster_secret_file (head -c 32 "
                              "/dev/urandom | base64 > FILE; chmod 600 FILE)",
                              config->listen[i]);
        }
    }
    if (config->peers_count > 0 && config_has_admin_token(config) &&
        config->cluster_secret_file[0] == '\0') {
        return reason_set(reason, ERR_INVALID,
                          "%s: with peers, every node needs the same secret in "
                          "cluster_secret_file, or anyone who can connect could become a member",
                          config->admin_token != NULL ? "WEIR_ADMIN_TOKEN" : "admin_token_file");
    }
    return 0;
}

// Kubernetes and Docker mount secrets like this, readable by all, where only one container sees
// them.
static bool is_mounted_secret(int fd, const struct stat *status)
{
    struct statfs mount;
    return status->st_uid == 0 && fstatfs(fd, &mount) == 0 && mount.f_type == TMPFS_MAGIC &&
           (mount.f_flags & ST_RDONLY) != 0;
}

static int check_private(const char *key, const char *path, int fd, struct reason *reason)
{
    struct stat status;
    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode)) {
        return reason_set(reason, ERR_INVALID, "%s: %.150s is not a file", key, path);
    }
    // A file of root's may be for a group: so a supervisor of services hands it over.
    bool is_given = status.st_uid == 0 && geteuid() != 0;
    if ((status.st_mode & (is_given ? S_IWGRP | S_IXGRP | S_IRWXO : S_IRWXG | S_IRWXO)) != 0 &&
        !is_mounted_secret(fd, &status)) {
        return reason_set(reason, ERR_INVALID,
                          "%s: other users have access to %s (mode %03o): chmod 600 %s", key, path,
                          (unsigned)(status.st_mode & 0777), path);
    }
    return 0;
}

static int cannot_read(const char *key, const char *path, struct reason *reason)
{
    return reason_set(reason, ERR_INVALID, "%s: cannot read %.150s: %s", key, path,
                      strerror(errno));
}

int config_read_private_file(enum config_key key, const char *path, void *out, size_t size,
                             size_t *length_out, struct reason *reason)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return cannot_read(config_key_name(key), path, reason);
    }
    int err = check_private(config_key_name(key), path, fd, reason);
    size_t length = 0;
    ssize_t got = 1;
    while (err == 0 && got > 0 && length < size) {
        got = read(fd, (uint8_t *)out + length, size - length);
        length += got > 0 ? (size_t)got : 0;
    }
    if (got < 0) {
        err = cannot_read(config_key_name(key), path, reason);
    }
    close(fd);
    if (err == 0) {
        *length_out = length;
    }
    return err;
}

int config_read_secret(const struct config *config, enum config_key key, uint8_t *out,
                       size_t *length_out, struct reason *reason)
{
    assert(key == CONFIG_CLUSTER_SECRET_FILE || key == CONFIG_CLUSTER_SECRET_OTHER_FILE);
    const char *path = key == CONFIG_CLUSTER_SECRET_FILE ? config->cluster_secret_file
                                                         : config->cluster_secret_other_file;
    *length_out = 0;
    if (path[0] == '\0') {
        return 0;
    }
    uint8_t bytes[CONFIG_SECRET_BYTES_MAX + 2] = {
        0}; // a newline, and one to see that it is too long
    size_t length = 0;
    int err = config_read_private_file(key, path, bytes, sizeof bytes, &length, reason);
    length -= length > 0 && bytes[length - 1] == '\n' ? 1 : 0;
    if (err == 0 && (length < CONFIG_SECRET_BYTES_MIN || length > CONFIG_SECRET_BYTES_MAX)) {
        err = reason_set(reason, ERR_INVALID,
                         "%s: %.100s must hold %d to %d bytes: make one with "
                         "head -c 32 /dev/urandom | base64",
                         config_key_name(key), path, CONFIG_SECRET_BYTES_MIN,
                         CONFIG_SECRET_BYTES_MAX);
    }
    if (err == 0) {
        memcpy(out, bytes, length);
        *length_out = length;
    }
    explicit_bzero(bytes, sizeof bytes);
    return err;
}
