// PR_SET_PDEATHSIG would fire when the thread that started the server ends, and a pipe would stay
// open in the parent's forks. The parent's process id has neither fault.
#include "server/parent_watch.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "server/config/config.h"

enum { POLL_MS = 100 }; // if the kernel or a sandbox refuses pidfd_open

static void *watch_parent(void *context)
{
    pid_t parent = (pid_t)(uintptr_t)context; // by value: this thread outlives the configuration
    struct pollfd end = {.fd = (int)syscall(SYS_pidfd_open, parent, 0), .events = POLLIN};
    while (getppid() == parent) {
        (void)poll(&end, 1, end.fd < 0 ? POLL_MS : -1);
    }
    kill(getpid(), SIGTERM);
    return NULL;
}

int parent_watch_start(const struct config *config, struct reason *reason)
{
    if (config->parent == 0) {
        return 0;
    }
    if (getppid() != config->parent) {
        return reason_set(reason, ERR_INVALID,
                          "--parent: process %d is not the parent of this server; a script between "
                          "them must use exec",
                          config->parent);
    }
    pthread_t thread;
    int cause = pthread_create(&thread, NULL, watch_parent, (void *)(uintptr_t)config->parent);
    if (cause != 0) {
        return reason_set(reason, ERR_IO, "--parent: cannot start a thread: %s", strerror(cause));
    }
    pthread_detach(thread);
    return 0;
}
