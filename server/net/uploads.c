// Bytes are charged when they have arrived, never when they are announced. A loop may always use
// its share of the budget, and more while the loops together are within the budget. Huge messages
// stop at three quarters of it, which leaves room for ordinary ones. Small ones never wait.
//
// When the budget is used up, uploads are not read from, except for one: the leader, whose bytes do
// not count. So a message that is larger than the budget can arrive, and half-received messages
// cannot block each other. When the leader is done, the oldest waiting upload takes its place, so
// fast senders only feel back-pressure. If others have waited for a second behind a leader that is
// slow, all uploads that have paused are refused, and then the slowest until the others can go on.
// A complete message that waits for other nodes or for a cursor counts as slow.
// A long queue behind a paused leader may be full of such uploads, so these get far less patience.
//
// Peers are charged, but never wait: their credit bounds them, and a waiting link would seem dead.
#include "server/net/uploads.h"

#include <assert.h>

#include "server/frontend/frontend.h"
#include "server/net/connection.h"
#include "server/net/net_state.h"
#include "server/net/vanished.h"

enum {
    LARGE_BYTES = 64 * 1024,
    HUGE_BYTES = 1280 * 1024, // above the largest event that is allowed by default
    TICK_MS = 100,            // also how soon memory that other loops have freed is noticed
    PATIENCE_TICKS = 10,
    LONG_QUEUE = 4,                    // uploads
    SHORT_PAUSE_NS = 75 * 1000 * 1000, // plus two round trips
    NOISE_NS = 20 * 1000 * 1000,       // a shorter time says nothing about the speed of a sender
    PAUSED_BYTES = 1024,               // an upload that grows by less in a measurement has paused
    FAST_BYTES_PER_SECOND = 4 * 1024 * 1024, // others wait for a leader that is so fast
};

static const char TOO_SLOW[] =
    "nothing was stored: this node is out of memory for requests that are still arriving, and this "
    "one was the slowest: send it again, faster or in smaller parts, or raise max_memory_mb";

static size_t message_bytes(const struct connection *connection)
{
    const struct inbox *inbox = &connection->inbox;
    return inbox->wanted > inbox->length ? inbox->wanted : inbox->length;
}

static enum upload_size size_of(const struct connection *connection)
{
    return message_bytes(connection) > HUGE_BYTES ? UPLOAD_HUGE : UPLOAD_ORDINARY;
}

static bool is_waiting(const struct connection *connection)
{
    return !list_is_empty(&connection->upload.waiting);
}

// --- The budget --------------------------------------------------------------------------------

static void publish_count(struct uploads *uploads)
{
    size_t exempt = uploads->leader != NULL ? uploads->leader->upload.charged_bytes : 0;
    atomic_store_explicit(&uploads->counted_bytes, uploads->charged_bytes - exempt,
                          memory_order_relaxed);
}

static size_t counted_bytes(const struct loop *loop)
{
    return atomic_load_explicit(&loop->uploads.counted_bytes, memory_order_relaxed);
}

static bool has_room(const struct loop *loop, enum upload_size size)
{
    size_t share = loop->uploads.share_bytes;
    share -= size == UPLOAD_HUGE ? share / 4 : 0;
    if (counted_bytes(loop) < share) {
        return true;
    }
    const struct net *net = loop->net;
    size_t total = 0;
    for (unsigned i = 0; i < net->config.loops_count; i++) {
        total += counted_bytes(&net->loops[i]);
    }
    return total < share * net->config.loops_count;
}

bool uploads_are_scarce(const struct loop *loop)
{
    return !has_room(loop, UPLOAD_ORDINARY);
}

static void set_leader(struct uploads *uploads, struct connection *leader)
{
    uploads->leader = leader;
    uploads->has_refused = false;
    uploads->ticks = 0;
    publish_count(uploads);
}

void upload_end(struct connection *connection)
{
    struct uploads *uploads = &connection->loop->uploads;
    list_remove(&connection->upload.node);
    list_remove(&connection->upload.waiting);
    if (uploads->leader == connection) {
        set_leader(uploads, NULL);
    }
}

// A huge message that is complete stays an upload until its session takes it. Otherwise it would
// give up the leader's place, and one such message after the other could pile up.
static bool is_upload(const struct connection *connection)
{
    return message_bytes(connection) > (connection->is_saturated ? HUGE_BYTES : LARGE_BYTES) &&
           !connection->is_peer && connection->state == CONNECTION_OPEN;
}

void upload_charge(struct connection *connection)
{
    struct uploads *uploads = &connection->loop->uploads;
    struct upload *upload = &connection->upload;
    size_t bytes = connection->inbox.start + connection->inbox.length;
    if (bytes == 0 && upload->charged_bytes == 0) {
        return;
    }
    uploads->charged_bytes += bytes - upload->charged_bytes;
    upload->charged_bytes = bytes;
    upload->read_at = connection->loop->now;
    publish_count(uploads);
    if (!is_upload(connection)) {
        upload_end(connection);
    } else if (list_is_empty(&upload->node)) {
        list_append(&uploads->all, &upload->node);
        upload->began = connection->loop->now;
        upload->length_before = 0;
        upload->must_not_pause = false;
        upload->was_read_throughout = false;
    }
}

// --- Waiting -----------------------------------------------------------------------------------

bool upload_may_read(struct connection *connection)
{
    struct loop *loop = connection->loop;
    struct uploads *uploads = &loop->uploads;
    struct upload *upload = &connection->upload;
    if (is_waiting(connection)) {
        return false;
    }
    if (list_is_empty(&upload->node) || uploads->leader == connection ||
        has_room(loop, size_of(connection))) {
        return true;
    }
    if (uploads->leader == NULL) {
        set_leader(uploads, connection);
        return true;
    }
    loop_log(loop, LOG_DEBUG, "%s waits for memory for a message of %zu bytes",
             connection->peer_name, message_bytes(connection));
    list_append(&uploads->waiting[size_of(connection)], &upload->waiting);
    upload->waits_since = loop->now;
    upload->was_read_throughout = false;
    uploads->has_waited = true;
    if (!ev_is_active(&uploads->timer)) {
        uploads->ticks = 0;
        uploads->has_refused = false;
        ev_timer_again(loop->ev, &uploads->timer);
    }
    return false;
}

static struct connection *first_waiting(const struct uploads *uploads, enum upload_size size)
{
    struct list_node *node = list_first(&uploads->waiting[size]);
    return node == NULL ? NULL : container_of(node, struct connection, upload.waiting);
}

static struct connection *oldest_waiting(const struct uploads *uploads)
{
    struct connection *ordinary = first_waiting(uploads, UPLOAD_ORDINARY);
    struct connection *huge = first_waiting(uploads, UPLOAD_HUGE);
    if (ordinary == NULL || huge == NULL) {
        return ordinary != NULL ? ordinary : huge;
    }
    return huge->upload.waits_since.ns < ordinary->upload.waits_since.ns ? huge : ordinary;
}

static void read_again(struct connection *connection)
{
    struct upload *upload = &connection->upload;
    assert(connection->state == CONNECTION_OPEN);
    list_remove(&upload->waiting);
    upload->began.ns += connection->loop->now.ns - upload->waits_since.ns;
    upload->read_at = connection->loop->now;
    ev_io_start(connection->loop->ev, &connection->readable);
}

// How long the node has been willing to read a waiting upload.
static int64_t time_taken_ns(const struct connection *connection)
{
    return connection->upload.waits_since.ns - connection->upload.began.ns;
}

// Each slow leader costs the others a second. So for a second after one was found, the uploads
// that have taken the least time go first, and of those the newest: fast senders then pass a queue
// of slow ones.
static struct connection *choose_leader(struct loop *loop)
{
    struct uploads *uploads = &loop->uploads;
    struct connection *chosen = oldest_waiting(uploads);
    if (instant_reached(uploads->eager_until, loop->now)) {
        return chosen;
    }
    LIST_FOR_EACH(&uploads->all, node)
    {
        struct connection *connection = container_of(node, struct connection, upload.node);
        if (is_waiting(connection) &&
            time_taken_ns(connection) / NOISE_NS <= time_taken_ns(chosen) / NOISE_NS) {
            chosen = connection;
        }
    }
    return chosen;
}

void uploads_resume(struct loop *loop)
{
    struct uploads *uploads = &loop->uploads;
    if (oldest_waiting(uploads) == NULL) {
        return;
    }
    if (uploads->leader == NULL) {
        set_leader(uploads, choose_leader(loop));
        read_again(uploads->leader);
    }
    for (enum upload_size size = 0; size < UPLOAD_SIZES; size++) {
        struct connection *connection;
        while ((connection = first_waiting(uploads, size)) != NULL && has_room(loop, size)) {
            read_again(connection);
        }
    }
}

// --- Refusing the slowest ----------------------------------------------------------------------

// In bytes per second. An upload that is read from is judged by the last second. One that waits is
// judged by the time before, with a discount: of two equally slow uploads the leader must win, or
// clients that try again would make each other fail for ever.
static double speed_of(const struct connection *connection)
{
    const struct upload *upload = &connection->upload;
    size_t length = connection->inbox.length;
    if (connection->is_saturated) {
        return 0;
    }
    if (is_waiting(connection)) {
        return 0.75 * (double)length * 1e9 / (double)(time_taken_ns(connection) + 1);
    }
    double seconds = (double)(connection->loop->now.ns - upload->began.ns + 1) / 1e9;
    double measured = PATIENCE_TICKS * TICK_MS / 1e3;
    return (double)(length - upload->length_before) / (seconds < measured ? seconds : measured);
}

// The whole message is here and waits for this node's disk: not for a client that does not read,
// and not for the cluster.
static bool waits_for_node(const struct connection *connection)
{
    const struct frontend *frontend = connection->frontend;
    return connection->is_saturated && !ev_is_active(&connection->writable) &&
           !(frontend->ops->waits_for_cluster && frontend->ops->waits_for_cluster(frontend));
}

// Whether refusing it would help the others, and it is to blame.
static bool may_be_refused(const struct connection *connection)
{
    if (waits_for_node(connection) ||
        (is_waiting(connection) && size_of(connection) == UPLOAD_ORDINARY)) {
        return false;
    }
    return connection == connection->loop->uploads.leader ||
           (connection->upload.charged_bytes > LARGE_BYTES &&
            (is_waiting(connection) || speed_of(connection) < FAST_BYTES_PER_SECOND));
}

static struct connection *find_slowest(struct uploads *uploads)
{
    struct connection *slowest = NULL;
    LIST_FOR_EACH(&uploads->all, node)
    {
        struct connection *connection = container_of(node, struct connection, upload.node);
        if (may_be_refused(connection) &&
            (slowest == NULL || speed_of(connection) < speed_of(slowest))) {
            slowest = connection;
        }
    }
    return slowest;
}

static void refuse_upload(struct connection *connection)
{
    struct loop *loop = connection->loop;
    struct frontend *frontend = connection->frontend;
    if (complaint_is_due(&loop->slow_uploads, loop->now)) {
        loop_log(loop, LOG_WARNING,
                 "%s: request refused after %zu bytes: others wait for memory, and it was the "
                 "slowest; raise max_memory_mb if that happens often",
                 connection->peer_name, connection->inbox.length);
    }
    int err = frontend->ops->refuse(frontend, inbox_bytes(&connection->inbox), TOO_SLOW, loop->now);
    inbox_deinit(&connection->inbox);
    if (err != 0) {
        connection_end(connection, true);
    }
    connection_feed(connection, bytes_of(NULL, 0)); // gives the memory back, and reads on
}

static bool has_paused(const struct connection *connection)
{
    const struct upload *upload = &connection->upload;
    return upload->was_read_throughout && !connection->is_saturated &&
           connection->inbox.length < upload->length_before + PAUSED_BYTES;
}

// All at once: the memory of only one would go to the next in the queue, which may pause as well.
static void refuse_paused(struct uploads *uploads)
{
    LIST_FOR_EACH(&uploads->all, node)
    {
        struct connection *connection = container_of(node, struct connection, upload.node);
        if (has_paused(connection) && may_be_refused(connection)) {
            refuse_upload(connection);
        }
    }
}

// Whether some upload waits and cannot go on at the end of this turn.
static bool is_blocked(const struct loop *loop)
{
    const struct uploads *uploads = &loop->uploads;
    if (first_waiting(uploads, UPLOAD_ORDINARY) != NULL) {
        return !has_room(loop, UPLOAD_ORDINARY);
    }
    return first_waiting(uploads, UPLOAD_HUGE) != NULL && uploads->leader != NULL &&
           !has_room(loop, UPLOAD_HUGE);
}

// Later uploads get the full patience again, so a slow client that tries again can succeed.
static void forbid_pauses_in_long_queue(struct uploads *uploads)
{
    size_t count = 0;
    LIST_FOR_EACH(&uploads->waiting[UPLOAD_ORDINARY], node)
    {
        count++;
    }
    LIST_FOR_EACH(&uploads->waiting[UPLOAD_ORDINARY], node)
    {
        container_of(node, struct upload, waiting)->must_not_pause = count >= LONG_QUEUE;
    }
}

// Asks the socket, so that neither a long line nor a busy node makes a sender look idle.
static bool has_paused_briefly(const struct connection *connection)
{
    int64_t silent_ns = connection->loop->now.ns - connection->upload.read_at.ns;
    return !connection->is_saturated && !socket_has_unread(connection->fd) &&
           silent_ns >= SHORT_PAUSE_NS + 2 * socket_round_trip_ns(connection->fd);
}

static void refuse_briefly_paused_leader(struct loop *loop)
{
    struct uploads *uploads = &loop->uploads;
    struct connection *leader = uploads->leader;
    if (leader != NULL && leader->upload.must_not_pause && is_blocked(loop) &&
        has_paused_briefly(leader)) {
        uploads->eager_until = instant_add(loop->now, duration_ms(PATIENCE_TICKS * TICK_MS));
        refuse_upload(leader);
    }
}

static void refuse_slowest(struct loop *loop)
{
    struct uploads *uploads = &loop->uploads;
    struct connection *leader = uploads->leader;
    if (leader == NULL || waits_for_node(leader) || speed_of(leader) >= FAST_BYTES_PER_SECOND) {
        return;
    }
    uploads->eager_until = instant_add(loop->now, duration_ms(PATIENCE_TICKS * TICK_MS));
    if (is_blocked(loop)) {
        if (has_paused(leader)) {
            forbid_pauses_in_long_queue(uploads);
        }
        refuse_paused(uploads);
    }
    // Refusing slower uploads has not helped: others in the queue took their memory.
    if (uploads->has_refused && first_waiting(uploads, UPLOAD_ORDINARY) != NULL &&
        is_blocked(loop)) {
        refuse_upload(uploads->leader); // has_refused ends with its leader
    }
    struct connection *slowest;
    while (is_blocked(loop) && (slowest = find_slowest(uploads)) != NULL) {
        uploads->has_refused = true;
        refuse_upload(slowest);
    }
}

static void begin_measurement(struct uploads *uploads)
{
    LIST_FOR_EACH(&uploads->all, node)
    {
        struct connection *connection = container_of(node, struct connection, upload.node);
        connection->upload.length_before = connection->inbox.length;
        connection->upload.was_read_throughout = !is_waiting(connection);
    }
}

// Patience is counted in ticks, so a machine that stands still for a while blames no client.
static void count_tick(struct loop *loop)
{
    struct uploads *uploads = &loop->uploads;
    if (!uploads->has_waited && oldest_waiting(uploads) == NULL) {
        ev_timer_stop(loop->ev, &uploads->timer);
        return;
    }
    uploads->has_waited = false;
    refuse_briefly_paused_leader(loop);
    if (uploads->ticks == PATIENCE_TICKS) {
        refuse_slowest(loop);
        uploads->ticks = 0;
    }
    if (uploads->ticks == 0) {
        begin_measurement(uploads);
    }
    uploads->ticks++;
}

static void on_timer(struct ev_loop *ev, ev_timer *watcher, int events)
{
    count_tick(container_of(watcher, struct loop, uploads.timer));
}

void uploads_init(struct uploads *uploads, size_t share_bytes)
{
    list_init(&uploads->all);
    list_init(&uploads->waiting[UPLOAD_ORDINARY]);
    list_init(&uploads->waiting[UPLOAD_HUGE]);
    uploads->share_bytes = share_bytes;
    ev_timer_init(&uploads->timer, on_timer, 0.0, TICK_MS / 1e3);
}

void upload_init(struct upload *upload)
{
    list_init(&upload->node);
    list_init(&upload->waiting);
}
