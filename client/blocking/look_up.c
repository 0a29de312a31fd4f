// The thread and its owner share the look-up; the last one to finish frees it. An owner who
// has the answer joins the thread, so that a program which ends has none left. One who has lost
// patience detaches it: libweir is never unloaded (meson.build), so the thread keeps its code. The
// child of a fork has the look-ups without their threads.

#include "client/blocking/look_up.h"

#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

struct look_up {
    struct look_up *next;
    struct weir_address_parts parts;
    int fd;
    pid_t process;
    pthread_t thread;
    atomic_bool is_shared; // until the first of the two is done
    int failure;
    struct addrinfo *found;
};

int look_up_now(const struct weir_address_parts *parts, int flags, struct addrinfo **found_out)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = flags};
    *found_out = NULL;
    return getaddrinfo(parts->host, parts->port, &hints, found_out);
}

static void free_one(struct look_up *look_up)
{
    if (look_up->found) {
        freeaddrinfo(look_up->found);
    }
    if (look_up->fd >= 0) {
        close(look_up->fd);
    }
    free(look_up);
}

static void *run(void *context)
{
    struct look_up *look_up = context;
    look_up->failure = look_up_now(&look_up->parts, 0, &look_up->found);
    if (atomic_exchange(&look_up->is_shared, false)) {
        (void)eventfd_write(look_up->fd, 1); // the owner joins this thread before he frees it
    } else {
        free_one(look_up);
    }
    return NULL;
}

// Signals are for the program's own threads.
static int start_thread(struct look_up *look_up)
{
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int failure = pthread_create(&look_up->thread, NULL, run, look_up);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return failure;
}

static bool has_thread(const struct look_up *look_up)
{
    return look_up->process == getpid();
}

static bool is_of(const struct look_up *look_up, const struct weir_address_parts *parts)
{
    return has_thread(look_up) && strcmp(look_up->parts.host, parts->host) == 0 &&
           strcmp(look_up->parts.port, parts->port) == 0;
}

int look_up_begin(struct look_up **list, const struct weir_address_parts *parts,
                  struct look_up **look_up_out)
{
    for (struct look_up *each = *list; each; each = each->next) {
        if (is_of(each, parts)) {
            *look_up_out = each;
            return 0;
        }
    }
    struct look_up *look_up = calloc(1, sizeof *look_up);
    if (!look_up) {
        return ERR_MEMORY;
    }
    look_up->parts = *parts;
    look_up->process = getpid();
    look_up->failure = EAI_AGAIN; // what a child of a fork gets
    look_up->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    atomic_init(&look_up->is_shared, true);
    if (look_up->fd < 0 || start_thread(look_up) != 0) {
        free_one(look_up);
        return ERR_MEMORY;
    }
    look_up->next = *list;
    *list = look_up;
    *look_up_out = look_up;
    return 0;
}

int look_up_fd(const struct look_up *look_up)
{
    return look_up->fd;
}

int look_up_finish(struct look_up **list, struct look_up *look_up, struct addrinfo **found_out)
{
    while (*list != look_up) {
        list = &(*list)->next;
    }
    *list = look_up->next;
    if (has_thread(look_up)) {
        pthread_join(look_up->thread, NULL);
    }
    int failure = look_up->failure;
    *found_out = look_up->found;
    look_up->found = NULL;
    look_up->fd = -1;
    free_one(look_up);
    return failure;
}

static void end(struct look_up *look_up)
{
    pthread_t thread = look_up->thread;
    if (!has_thread(look_up)) {
        free_one(look_up);
    } else if (atomic_exchange(&look_up->is_shared, false)) {
        pthread_detach(thread); // which may have freed the look-up by now
    } else {
        pthread_join(thread, NULL);
        free_one(look_up);
    }
}

void look_ups_end(struct look_up **list)
{
    while (*list) {
        struct look_up *look_up = *list;
        *list = look_up->next;
        end(look_up);
    }
}
