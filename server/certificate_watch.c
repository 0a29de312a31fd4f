// The files are polled, because that also notices the swap of a symbolic link further up the path,
// which is how Kubernetes updates a secret. They are read once they have stayed the same for a
// period, so that replacing one after the other raises no alarm. The watch has a thread of its own:
// a network file system that hangs must not stop the signs of life for systemd.
#include "server/certificate_watch.h"

#include <assert.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "server/log/logger.h"
#include "server/net/tls.h"
#include "server/session/node.h"

enum { PERIOD_MS = 1000 };

#define TEXT_SYSTEMD_COPY                                                                          \
    "systemd passes on a copy of the files, so restart the unit to use new ones"

struct certificate_watch {
    struct tls_context *tls;
    struct node *node;
    struct logger *logger;
    pthread_t thread;
    int wake_fd;
    atomic_bool is_closing;
    struct reason not_reloaded; // why the old certificate is still used; empty: it is not
    struct reason alarm;        // as it was last raised
};

static void reload_certificate(struct certificate_watch *watch, const char *cause, bool has_changed)
{
    struct reason why = {0};
    if (tls_context_reload(watch->tls, &why) != 0) {
        reason_set(&watch->not_reloaded, 0, "the old certificate is still used: %s", why.text);
        return;
    }
    reason_clear(&watch->not_reloaded);
    reason_clear(&watch->alarm); // so that a fault of the new certificate is logged too
    if (!has_changed && tls_context_is_systemd_copy(watch->tls)) {
        logger_write(watch->logger, LOG_WARNING, "server",
                     "%s: the certificate has not changed: " TEXT_SYSTEMD_COPY, cause);
        return;
    }
    logger_write(watch->logger, LOG_INFO, "server", "%s: read the certificate again%s", cause,
                 has_changed ? "" : "; its files have not changed since the last time");
}

// An alarm is logged when it begins or changes: one about a near expiry once an hour.
static void update_alarm(struct certificate_watch *watch)
{
    struct reason alarm = watch->not_reloaded;
    struct reason why;
    if (alarm.text[0] == '\0' && tls_context_is_untimely(watch->tls, &why)) {
        reason_set(&alarm, 0, "%s%s", why.text,
                   tls_context_is_systemd_copy(watch->tls) ? "; " TEXT_SYSTEMD_COPY : "");
    }
    struct node *node = watch->node;
    pthread_mutex_lock(&node->why_lock);
    if (alarm.text[0] != '\0') {
        alarm_raise(&node->alarms, ALARM_CERTIFICATE, 0, "%s", alarm.text);
    } else {
        alarm_clear(&node->alarms, ALARM_CERTIFICATE, 0);
    }
    pthread_mutex_unlock(&node->why_lock);
    if (alarm.text[0] != '\0' && strcmp(alarm.text, watch->alarm.text) != 0) {
        logger_write(watch->logger, LOG_ERROR, "server", "%s", alarm.text);
    }
    watch->alarm = alarm;
}

// Files that could not be used are tried again each time: the cause may be a passing one.
static void check_files(struct certificate_watch *watch)
{
    switch (tls_context_check_files(watch->tls)) {
    case TLS_FILES_LOADED:
        reason_clear(&watch->not_reloaded);
        break;
    case TLS_FILES_CHANGING:
        break;
    case TLS_FILES_CHANGED:
        reload_certificate(watch, "the files have changed", true);
        break;
    }
}

static void *watch_files(void *context)
{
    struct certificate_watch *watch = context;
    for (;;) {
        struct pollfd wake = {.fd = watch->wake_fd, .events = POLLIN};
        eventfd_t count;
        bool is_asked = poll(&wake, 1, PERIOD_MS) > 0 && eventfd_read(wake.fd, &count) == 0;
        if (atomic_load(&watch->is_closing)) {
            return NULL;
        }
        if (is_asked) {
            reload_certificate(watch, "SIGHUP",
                               tls_context_check_files(watch->tls) != TLS_FILES_LOADED);
        } else {
            check_files(watch);
        }
        update_alarm(watch);
    }
}

int certificate_watch_open(struct tls_context *tls, struct node *node, struct logger *logger,
                           struct certificate_watch **watch_out, struct reason *reason)
{
    assert(tls != NULL && node != NULL && logger != NULL);
    struct certificate_watch *watch = malloc(sizeof *watch);
    if (watch == NULL) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    *watch = (struct certificate_watch){
        .tls = tls, .node = node, .logger = logger, .wake_fd = eventfd(0, EFD_CLOEXEC)};
    update_alarm(watch);
    if (watch->wake_fd < 0 || pthread_create(&watch->thread, NULL, watch_files, watch) != 0) {
        if (watch->wake_fd >= 0) {
            close(watch->wake_fd);
        }
        free(watch);
        return reason_set(reason, ERR_MEMORY,
                          "cannot start the thread that watches the certificate: raise the limits "
                          "for threads and open files");
    }
    *watch_out = watch;
    return 0;
}

void certificate_watch_close(struct certificate_watch *watch)
{
    if (watch == NULL) {
        return;
    }
    atomic_store(&watch->is_closing, true);
    eventfd_write(watch->wake_fd, 1);
    pthread_join(watch->thread, NULL);
    close(watch->wake_fd);
    free(watch);
}

void certificate_watch_reload(struct certificate_watch *watch)
{
    if (watch != NULL) {
        eventfd_write(watch->wake_fd, 1);
    }
}
