// The waiting thread sleeps on a timer, which a call sets if it would otherwise expire too soon. So
// neither an idle loop nor one that makes calls all the time wakes that thread, and most calls need
// no system call. The lock also hands the loop's memory from one thread to the other.
#include "server/net/standby.h"

#include <assert.h>
#include <locale.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { CALL_NS_MAX = 2000000, NS_PER_S = 1000000000 }; // a call is taken over within twice that

static int64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * NS_PER_S + now.tv_nsec;
}

// Under the lock.
static void set_timer(struct standby *standby, long after_ns)
{
    struct itimerspec timer = {.it_value.tv_nsec = after_ns};
    standby->timer_ns = now_ns() + after_ns;
    int result = timerfd_settime(standby->timer_fd, 0, &timer, NULL);
    assert(result == 0);
}

// Under the lock. True: this thread is now the active one. False: the loop has ended.
static bool wait_to_take_over(struct standby *standby)
{
    while (!standby->has_ended) {
        if (standby->is_left && now_ns() - standby->left_ns >= CALL_NS_MAX) {
            standby->is_left = false;
            return true;
        }
        uint64_t expirations;
        pthread_mutex_unlock(&standby->lock);
        (void)!read(standby->timer_fd, &expirations, sizeof expirations);
        pthread_mutex_lock(&standby->lock);
    }
    return false;
}

static void *take_turns(void *context)
{
    struct standby *standby = context;
    // Protocols must not follow the locale of an application around the node, such as its decimal
    // comma. The C locale is a static object, so there is nothing to free.
    uselocale(newlocale(LC_ALL_MASK, "C", (locale_t)0));
    pthread_mutex_lock(&standby->lock);
    bool is_first = !standby->has_first_thread && !standby->has_ended;
    standby->has_first_thread = true;
    for (; is_first || wait_to_take_over(standby); is_first = false) {
        pthread_mutex_unlock(&standby->lock);
        bool has_ended = standby->run(standby->context);
        pthread_mutex_lock(&standby->lock);
        standby->has_ended |= has_ended;
    }
    set_timer(standby, 1); // the other thread ends too
    pthread_cond_broadcast(&standby->changed);
    pthread_mutex_unlock(&standby->lock);
    return NULL;
}

int standby_start(struct standby *standby, const char *name, standby_run *run, void *context)
{
    int timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (timer_fd < 0) {
        return ERR_IO;
    }
    *standby = (struct standby){.run = run, .context = context, .timer_fd = timer_fd};
    pthread_cond_init(&standby->changed, NULL);
    pthread_mutex_init(&standby->lock, NULL);

    pthread_mutex_lock(&standby->lock); // neither runs before both exist
    while (standby->threads_count < 2 && pthread_create(&standby->threads[standby->threads_count],
                                                        NULL, take_turns, standby) == 0) {
        pthread_setname_np(standby->threads[standby->threads_count++], name);
    }
    bool has_failed = standby->threads_count < 2;
    standby->has_ended = has_failed;
    pthread_mutex_unlock(&standby->lock);
    if (has_failed) {
        standby_join(standby);
        return ERR_MEMORY;
    }
    return 0;
}

bool standby_is_ready(struct standby *standby)
{
    pthread_mutex_lock(&standby->lock);
    bool is_ready = standby->calls_open == 0;
    pthread_mutex_unlock(&standby->lock);
    return is_ready;
}

bool standby_call(struct standby *standby, void (*function)(void *), void *argument)
{
    pthread_mutex_lock(&standby->lock);
    assert(!standby->is_left && !standby->has_ended);
    uint64_t call = ++standby->calls;
    standby->is_left = true;
    standby->left_ns = now_ns();
    standby->calls_open++;
    if (standby->timer_ns < standby->left_ns + CALL_NS_MAX) {
        set_timer(standby, 2L * CALL_NS_MAX);
    }
    pthread_mutex_unlock(&standby->lock);

    function(argument);

    pthread_mutex_lock(&standby->lock);
    bool is_active = standby->is_left && standby->calls == call;
    standby->is_left &= !is_active;
    standby->calls_open--;
    pthread_mutex_unlock(&standby->lock);
    return is_active;
}

bool standby_wait_for_end(struct standby *standby)
{
    pthread_mutex_lock(&standby->lock);
    while (!standby->has_ended) {
        pthread_cond_wait(&standby->changed, &standby->lock);
    }
    bool is_in_call = standby->calls_open > 0;
    pthread_mutex_unlock(&standby->lock);
    return is_in_call;
}

void standby_abandon(struct standby *standby)
{
    for (unsigned i = 0; i < standby->threads_count; i++) {
        pthread_detach(standby->threads[i]);
    }
}

void standby_join(struct standby *standby)
{
    for (unsigned i = 0; i < standby->threads_count; i++) {
        pthread_join(standby->threads[i], NULL);
    }
    close(standby->timer_fd);
    pthread_cond_destroy(&standby->changed);
    pthread_mutex_destroy(&standby->lock);
}
