// The waiting thread looks at the active one every LOOK_US, and takes over if it finds it in the
// same call twice. It looks only while calls are being made, so an idle loop causes no wake-ups,
// and a busy one needs no system call to begin or end a call. The lock also hands the loop's memory
// from one thread to the other.
#include "server/net/standby.h"

#include <assert.h>
#include <time.h>

enum { LOOK_US = 2000, NS_PER_S = 1000000000 };

// Under the lock.
static void wait_one_look(struct standby *standby)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += LOOK_US * 1000L;
    until.tv_sec += until.tv_nsec / NS_PER_S;
    until.tv_nsec %= NS_PER_S;
    while (!standby->has_ended &&
           pthread_cond_timedwait(&standby->changed, &standby->lock, &until) == 0) {
    }
}

// Under the lock. True: this thread is now the active one. False: the loop has ended.
static bool wait_to_take_over(struct standby *standby)
{
    uint64_t calls_seen = standby->calls;
    while (!standby->has_ended) {
        standby->is_watching = standby->is_left || standby->calls != calls_seen;
        if (!standby->is_watching) {
            pthread_cond_wait(&standby->changed, &standby->lock);
            continue;
        }
        calls_seen = standby->calls;
        wait_one_look(standby);
        if (standby->is_left && standby->calls == calls_seen) {
            standby->is_left = false;
            standby->is_watching = false;
            return true;
        }
    }
    return false;
}

static void *take_turns(void *context)
{
    struct standby *standby = context;
    pthread_mutex_lock(&standby->lock);
    bool is_first = !standby->has_first_thread && !standby->has_ended;
    standby->has_first_thread = true;
    for (; is_first || wait_to_take_over(standby); is_first = false) {
        pthread_mutex_unlock(&standby->lock);
        bool has_ended = standby->run(standby->context);
        pthread_mutex_lock(&standby->lock);
        standby->has_ended |= has_ended;
    }
    pthread_cond_broadcast(&standby->changed);
    pthread_mutex_unlock(&standby->lock);
    return NULL;
}

int standby_start(struct standby *standby, const char *name, standby_run *run, void *context)
{
    pthread_condattr_t attributes;
    *standby = (struct standby){.run = run, .context = context};
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&standby->changed, &attributes);
    pthread_condattr_destroy(&attributes);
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

bool standby_call(struct standby *standby, void (*function)(void *), void *argument)
{
    pthread_mutex_lock(&standby->lock);
    assert(!standby->is_left && !standby->has_ended);
    uint64_t call = ++standby->calls;
    bool must_wake = !standby->is_watching;
    standby->is_left = true;
    standby->calls_open++;
    pthread_mutex_unlock(&standby->lock);
    if (must_wake) {
        pthread_cond_broadcast(&standby->changed);
    }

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
    pthread_cond_destroy(&standby->changed);
    pthread_mutex_destroy(&standby->lock);
}
