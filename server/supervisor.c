// Every period each loop is asked for a sign of life. A committing thread that is in the same step
// for longer than two periods waits for the disk: that is logged, but the node counts as alive,
// because no restart makes a disk faster.
#include "server/supervisor.h"

#include <assert.h>
#include <inttypes.h>
#include <poll.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "server/lifecycle.h"
#include "server/log/logger.h"
#include "server/net/net.h"
#include "server/session/cluster_view.h"
#include "server/session/letter.h"
#include "server/session/node.h"
#include "server/session/resident.h"
#include "storage/store.h"
#include "storage/store_threads.h"

enum {
    FATAL_ANSWER_MS = 200,  // for producers to be told that the outcome is unknown
    DRAIN_MS_MAX = 1000,    // after the configured delay, for HTTP requests under way
    RESIGN_MS_MAX = 1500,   // for those requests and for the election of another leader
    REPLICAS_MS = 1000,     // then, for other nodes to store the last produces
    REPLICAS_MS_MAX = 5000, // the same with a long cluster_timeout
    DRAIN_STEP_MS = 5,
    NEW_NODE_STEP_MS = 100, // only a new node can find that it must not start
};

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void hand_over_lead(struct node *node, int64_t latest_ms)
{
    atomic_store(&node->view.must_resign, true);
    while ((atomic_load(&node->view.is_leader) || atomic_load(&node->view.is_coordinator)) &&
           now_ms() < latest_ms) {
        mailbox_wake(node);
        (void)poll(NULL, 0, DRAIN_STEP_MS);
    }
}

// /readyz fails from here on, while the node still serves: for the configured delay, so that load
// balancers notice, and then until the requests that had begun are answered.
static void drain_requests(struct supervisor *supervisor)
{
    int64_t earliest_ms = now_ms() + supervisor->stop_delay_ms;
    struct reason fatal;
    while (now_ms() < earliest_ms && !net_is_fatal(supervisor->net, &fatal)) {
        (void)poll(NULL, 0, DRAIN_STEP_MS);
    }
    node_stop_residents(supervisor->node);
    while (now_ms() < earliest_ms + DRAIN_MS_MAX && !net_is_fatal(supervisor->net, &fatal) &&
           (node_requests_under_way(supervisor->node) > 0 ||
            lifecycle_is_busy(supervisor->lifecycle))) {
        (void)poll(NULL, 0, DRAIN_STEP_MS);
    }
    hand_over_lead(supervisor->node, earliest_ms + RESIGN_MS_MAX);
}

// Once the links have ended, a produce that waits for replicas can only be answered as late.
static void wait_for_replicas(struct node *node)
{
    struct cluster_view *view = &node->view;
    int64_t wait_ms = node_timeout_ms(node, REPLICAS_MS);
    int64_t latest_ms = now_ms() + (wait_ms < REPLICAS_MS_MAX ? wait_ms : REPLICAS_MS_MAX);
    atomic_store(&view->refuses_produces, true);
    while (atomic_load(&view->replica_produces) > 0 && now_ms() < latest_ms) {
        (void)poll(NULL, 0, DRAIN_STEP_MS);
    }
}

void supervisor_stop(struct supervisor *supervisor, const char *cause)
{
    assert(!supervisor->is_stopping);
    supervisor->is_stopping = true;
    atomic_store(&supervisor->node->is_draining, true);
    logger_write(supervisor->logger, LOG_INFO, "server", "%s: stopping", cause);
    lifecycle_stop(supervisor->lifecycle);
    drain_requests(supervisor);
    wait_for_replicas(supervisor->node);
    net_shut_down(supervisor->net);
}

// Says in the log when the store begins and ends to refuse events, and why it does. That it is only
// read has been said at the start.
static void look_at_store(struct supervisor *supervisor)
{
    struct reason why = {0};
    int refusal = store_refusal(supervisor->store, &why);
    if (refusal != 0 && refusal != supervisor->refusal && refusal != ERR_DENIED) {
        logger_write(supervisor->logger, LOG_ERROR, "server", "%s", why.text);
    } else if (refusal == 0 && supervisor->refusal != 0) {
        logger_write(supervisor->logger, LOG_INFO, "server",
                     "the disk has space again: accepting new events");
    }
    supervisor->refusal = refusal;
}

// Logs `text` when `is_slow` begins to be true.
static void complain(struct supervisor *supervisor, bool is_slow, bool *has_complained,
                     const char *text, uint64_t ms)
{
    if (is_slow && !*has_complained) {
        logger_write(supervisor->logger, LOG_ERROR, "server", "%s for %" PRIu64 " ms", text, ms);
    }
    *has_complained = is_slow;
}

static bool look_for_life(struct supervisor *supervisor)
{
    uint64_t period_ms = (uint64_t)supervisor->period_ms;
    uint64_t step_ms = store_threads_commit_step_ms(supervisor->threads);
    bool has_answered = net_has_answered(supervisor->net);
    complain(supervisor, step_ms > period_ms * 2, &supervisor->has_complained_of_disk,
             "the disk is slow or stuck: a commit has been waiting", step_ms);
    complain(supervisor, !has_answered, &supervisor->has_complained_of_loop,
             supervisor->is_watched
                 ? "systemd will restart the server: an I/O loop has not responded"
                 : "an I/O loop has not responded",
             period_ms);
    if (has_answered) {
        look_at_store(supervisor);
        net_ping(supervisor->net);
    }
    return has_answered;
}

// The outcome of the last commit is unknown; other loops get a moment to tell their producers.
static _Noreturn void end_fatally(struct supervisor *supervisor, const struct reason *fatal)
{
    int64_t end_ms = now_ms() + FATAL_ANSWER_MS;
    logger_write(supervisor->logger, LOG_ERROR, "server",
                 "the outcome of the last commit is unknown: %s", fatal->text);
    net_ping(supervisor->net);
    while (!net_has_answered(supervisor->net) && now_ms() < end_ms) {
        struct pollfd event = {.fd = net_event_fd(supervisor->net), .events = POLLIN};
        eventfd_t count;
        if (poll(&event, 1, (int)(end_ms - now_ms() > 0 ? end_ms - now_ms() : 0)) > 0) {
            eventfd_read(event.fd, &count);
        }
    }
    _exit(1);
}

static void check_fatal(struct supervisor *supervisor)
{
    struct reason fatal = {0};
    if (net_is_fatal(supervisor->net, &fatal)) {
        end_fatally(supervisor, &fatal);
    }
}

enum supervisor_event supervisor_wait(struct supervisor *supervisor, int fd)
{
    assert(supervisor->period_ms > 0);
    while (!net_is_finished(supervisor->net)) {
        struct pollfd events[] = {
            {.fd = fd, .events = POLLIN},
            {.fd = net_event_fd(supervisor->net), .events = POLLIN},
        };
        int64_t left_ms = supervisor->next_ms - now_ms();
        const struct cluster_view *view = &supervisor->node->view;
        if (left_ms > NEW_NODE_STEP_MS && atomic_load(&view->is_catching_up)) {
            left_ms = NEW_NODE_STEP_MS;
        }
        int ready = poll(events, 2, left_ms < 0 ? 0 : (int)left_ms);
        if (ready > 0 && events[1].revents != 0) {
            eventfd_t count;
            eventfd_read(events[1].fd, &count);
        }
        check_fatal(supervisor);
        if (ready > 0 && events[0].revents != 0) {
            return SUPERVISOR_READABLE;
        }
        if (atomic_load(&view->must_not_start) && !supervisor->has_refused &&
            !supervisor->is_stopping) {
            supervisor->has_refused = true;
            return SUPERVISOR_REFUSED;
        }
        if (now_ms() >= supervisor->next_ms) {
            bool is_alive = !supervisor->is_stopping && look_for_life(supervisor);
            supervisor->next_ms = now_ms() + supervisor->period_ms;
            if (is_alive) {
                return SUPERVISOR_ALIVE;
            }
        }
    }
    check_fatal(supervisor);
    return SUPERVISOR_STOPPED;
}
