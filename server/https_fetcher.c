// Each fetch has its own thread, so a slow issuer or name server delays no other. The first loop
// never waits for a thread: a fetch that it has ended stays in the list until its thread is done.
// The threads inherit the loop's mask, which blocks all signals that the process handles.

#include "server/https_fetcher.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "proto/base/list.h"
#include "server/key_download.h"

struct https_fetcher {
    struct key_fetcher seam;
    struct list_node fetches; // only the first loop uses the list
    pthread_mutex_t lock;
    pthread_mutex_t load_lock; // apart from `lock`, because loading takes long
    struct curl_library *curl; // under load_lock; NULL: not loaded yet
};

struct key_fetch {
    struct list_node link;
    struct https_fetcher *fetcher;
    pthread_t thread;
    int cancel_fd;
    struct key_order order; // its views point into `texts`

    // The thread owns these while `result` is KEY_FETCH_RUNNING.
    struct buffer keys;
    struct reason failure;

    // Under the fetcher's lock.
    int result;
    bool is_ended;

    uint8_t texts[];
};

static int download_keys(struct key_fetch *fetch)
{
    struct https_fetcher *fetcher = fetch->fetcher;
    pthread_mutex_lock(&fetcher->load_lock);
    int err = fetcher->curl ? 0 : curl_library_new(&fetcher->curl, &fetch->failure);
    pthread_mutex_unlock(&fetcher->load_lock);
    return err ? err
               : key_download(fetcher->curl, fetch->order.issuer, fetch->order.issuer_ca,
                              fetch->cancel_fd, &fetch->keys, &fetch->failure);
}

static void *run_fetch(void *context)
{
    struct key_fetch *fetch = context;
    const int result = download_keys(fetch);
    pthread_mutex_lock(&fetch->fetcher->lock);
    fetch->result = result;
    if (!fetch->is_ended) {
        fetch->order.on_result(fetch->order.context);
    }
    pthread_mutex_unlock(&fetch->fetcher->lock);
    return NULL;
}

static void fetch_free(struct key_fetch *fetch)
{
    list_remove(&fetch->link);
    if (fetch->cancel_fd >= 0) {
        close(fetch->cancel_fd);
    }
    buffer_deinit(&fetch->keys);
    free(fetch);
}

static int result_of(struct key_fetch *fetch)
{
    pthread_mutex_lock(&fetch->fetcher->lock);
    const int result = fetch->result;
    pthread_mutex_unlock(&fetch->fetcher->lock);
    return result;
}

// A thread with a result is about to return, so joining it does not wait for the network.
static void free_finished(struct https_fetcher *fetcher)
{
    LIST_FOR_EACH(&fetcher->fetches, link)
    {
        struct key_fetch *fetch = container_of(link, struct key_fetch, link);
        if (fetch->is_ended && result_of(fetch) != KEY_FETCH_RUNNING) {
            pthread_join(fetch->thread, NULL);
            fetch_free(fetch);
        }
    }
}

static struct bytes copy_to(uint8_t *place, struct bytes text)
{
    if (text.length > 0) {
        memcpy(place, text.data, text.length);
    }
    return bytes_of(place, text.length);
}

static struct key_fetch *begin_fetch(struct key_fetcher *seam, const struct key_order *order)
{
    struct https_fetcher *fetcher = container_of(seam, struct https_fetcher, seam);
    struct key_fetch *fetch =
        calloc(1, sizeof *fetch + order->issuer.length + order->issuer_ca.length);
    if (!fetch) {
        return NULL;
    }
    fetch->fetcher = fetcher;
    fetch->result = KEY_FETCH_RUNNING;
    fetch->order = *order;
    fetch->order.issuer = copy_to(fetch->texts, order->issuer);
    fetch->order.issuer_ca = copy_to(fetch->texts + order->issuer.length, order->issuer_ca);
    fetch->cancel_fd = eventfd(0, EFD_CLOEXEC);
    list_init(&fetch->link);
    list_append(&fetcher->fetches, &fetch->link);
    if (fetch->cancel_fd < 0 || pthread_create(&fetch->thread, NULL, run_fetch, fetch) != 0) {
        fetch_free(fetch);
        return NULL;
    }
    return fetch;
}

static int tell_result(struct key_fetch *fetch, struct bytes *keys_out, struct reason *reason)
{
    const int result = result_of(fetch);
    if (result == 0) {
        *keys_out = buffer_bytes(&fetch->keys);
    }
    return result < 0 ? reason_set(reason, result, "%s", fetch->failure.text) : result;
}

static void end_fetch(struct key_fetch *fetch)
{
    struct https_fetcher *fetcher = fetch->fetcher;
    pthread_mutex_lock(&fetcher->lock);
    fetch->is_ended = true;
    pthread_mutex_unlock(&fetcher->lock);
    eventfd_write(fetch->cancel_fd, 1);
    free_finished(fetcher);
}

struct key_fetcher *https_fetcher_new(void)
{
    struct https_fetcher *fetcher = calloc(1, sizeof *fetcher);
    if (!fetcher) {
        return NULL;
    }
    fetcher->seam = (struct key_fetcher){begin_fetch, tell_result, end_fetch};
    list_init(&fetcher->fetches);
    pthread_mutex_init(&fetcher->lock, NULL);
    pthread_mutex_init(&fetcher->load_lock, NULL);
    return &fetcher->seam;
}

void https_fetcher_free(struct key_fetcher *seam)
{
    if (!seam) {
        return;
    }
    struct https_fetcher *fetcher = container_of(seam, struct https_fetcher, seam);
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec++;
    bool is_in_use = false;
    LIST_FOR_EACH(&fetcher->fetches, link)
    {
        struct key_fetch *fetch = container_of(link, struct key_fetch, link);
        assert(fetch->is_ended);
        if (pthread_timedjoin_np(fetch->thread, NULL, &until) == 0) {
            fetch_free(fetch);
        } else { // libcurl before 7.87 waits for a name server: the thread keeps its memory
            pthread_detach(fetch->thread);
            is_in_use = true;
        }
    }
    if (!is_in_use) {
        curl_library_free(fetcher->curl);
        pthread_mutex_destroy(&fetcher->lock);
        pthread_mutex_destroy(&fetcher->load_lock);
        free(fetcher);
    }
}
