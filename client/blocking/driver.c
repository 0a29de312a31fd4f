#include "client/blocking/driver.h"

#include <assert.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct driver *driver_new(bool is_insecure)
{
    struct driver *driver = malloc(sizeof *driver);
    if (driver) {
        *driver = (struct driver){.fd = -1, .dialing.fd = -1, .is_insecure = is_insecure};
    }
    return driver;
}

struct driver *driver_new_like(const struct driver *driver)
{
    struct driver *other = driver_new(driver->is_insecure);
    if (other) {
        other->trust = driver->trust;
        other->certificate = driver->certificate;
        other->is_trust_borrowed = true;
    }
    return other;
}

void driver_hang_up(struct driver *driver)
{
    dialing_stop(&driver->dialing);
    if (driver->tls) {
        (void)tls_end(driver->tls); // takes leave, if that can be done at once
        tls_free(driver->tls);
        driver->tls = NULL;
    }
    if (driver->fd >= 0) {
        close(driver->fd);
    }
    driver->fd = -1;
    driver->is_broken = false;
}

void driver_free(struct driver *driver)
{
    driver_hang_up(driver);
    dialing_end(&driver->dialing);
    if (!driver->is_trust_borrowed) {
        tls_settings_free(driver->trust);
        certificate_free(driver->certificate);
    }
    free(driver->ca_file);
    free(driver);
}

static struct file_stamp stamp_of_authorities(const struct driver *driver)
{
    return file_stamp_of(driver->ca_file ? driver->ca_file : tls_system_ca_file());
}

int driver_use_tls(struct driver *driver, const char *ca_file, struct reason *reason)
{
    assert(!driver->trust);
    driver->ca_file = ca_file ? strdup(ca_file) : NULL;
    if (ca_file && !driver->ca_file) {
        return ERR_MEMORY;
    }
    driver->ca_stamp = stamp_of_authorities(driver);
    return tls_trust_new(ca_file, &driver->trust, reason);
}

// A file that is missing or half written leaves the old authorities. A pipe is read only once.
static void refresh_trust(struct driver *driver)
{
    struct file_stamp stamp = stamp_of_authorities(driver);
    struct ssl_ctx_st *trust;
    struct reason ignored;
    if (driver->is_trust_borrowed || !stamp.is_regular ||
        file_stamp_equal(&stamp, &driver->ca_stamp) ||
        tls_trust_new(driver->ca_file, &trust, &ignored) != 0) {
        return;
    }
    tls_settings_free(driver->trust);
    driver->trust = trust;
    driver->ca_stamp = stamp;
}

int driver_take(struct driver *driver, int fd, const char *address)
{
    bool is_local = address[0] == '/' || address[0] == '.'; // a Unix socket
    driver->fd = fd;
    if (!driver->trust || is_local) {
        return 0;
    }
    refresh_trust(driver);
    driver->node.address = address;
    driver->tls = tls_node_connect(&driver->node, driver->trust, driver->certificate, fd);
    return driver->tls ? 0 : ERR_MEMORY;
}

static bool is_same_host(const struct sockaddr_storage *a, const struct sockaddr_storage *b)
{
    if (a->ss_family == AF_INET) {
        return ((const struct sockaddr_in *)a)->sin_addr.s_addr ==
               ((const struct sockaddr_in *)b)->sin_addr.s_addr;
    }
    return a->ss_family == AF_INET6 &&
           memcmp(&((const struct sockaddr_in6 *)a)->sin6_addr,
                  &((const struct sockaddr_in6 *)b)->sin6_addr, sizeof(struct in6_addr)) == 0;
}

// Of 127.0.0.1 to 127.255.255.254, the own end has only the first.
static bool is_loopback(const struct sockaddr_storage *address)
{
    return address->ss_family == AF_INET &&
           ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

bool driver_refresh_certificate(struct driver *driver)
{
    return certificate_refresh(driver->certificate, driver->trust);
}

bool driver_is_private(const struct driver *driver)
{
    struct sockaddr_storage ours = {0};
    struct sockaddr_storage theirs = {0};
    socklen_t ours_length = sizeof ours;
    socklen_t theirs_length = sizeof theirs;
    if (driver->tls) {
        return true;
    }
    return getsockname(driver->fd, (struct sockaddr *)&ours, &ours_length) == 0 &&
           getpeername(driver->fd, (struct sockaddr *)&theirs, &theirs_length) == 0 &&
           (ours.ss_family == AF_UNIX || is_loopback(&theirs) || is_same_host(&ours, &theirs));
}

ssize_t driver_send(struct driver *driver, const void *data, size_t length)
{
    struct iovec piece = {.iov_base = (void *)data, .iov_len = length};
    return driver->tls ? tls_send(driver->tls, &piece, 1)
                       : send(driver->fd, data, length, MSG_NOSIGNAL);
}

ssize_t driver_receive(struct driver *driver, void *space, size_t length)
{
    return driver->tls ? tls_receive(driver->tls, space, length)
                       : recv(driver->fd, space, length, 0);
}
