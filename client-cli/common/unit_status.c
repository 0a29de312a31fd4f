#include "client-cli/common/unit_status.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "proto/os/service_manager.h"

void unit_status_set(struct unit_status *status, size_t part, const char *reason)
{
    assert(part < UNIT_STATUS_PARTS && !strchr(reason, '\n'));
    char line[sizeof "STATUS=following; " + sizeof status->reasons];
    pthread_mutex_lock(&status->mutex);
    snprintf(status->reasons[part], sizeof status->reasons[part], "%s", reason);
    const char *first = status->reasons[0];
    const char *second = status->reasons[1];
    snprintf(line, sizeof line, "STATUS=%s%s%s%s", first[0] || second[0] ? "stuck: " : "following",
             first, first[0] && second[0] ? "; " : "", second);
    service_manager_try_notify(line);
    pthread_mutex_unlock(&status->mutex);
}
