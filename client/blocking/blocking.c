// The blocking layer: an event loop for one client, turned inside the waits. Sending and receiving
// are tried first and polled for only when there was nothing to do, so that under load there is no
// system call but send and recv.

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "client/blocking/driver.h"
#include "client/blocking/watch.h"
#include "client/size.h"
#include "client/weir_state.h"

// Under load nothing is polled, so wake_fd is looked at now and then.
enum { TURNS_PER_WAKE_CHECK = 16, ACKS_WAIT_NS = 10000000 };

int64_t weir_clock(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

static struct instant clock_instant(void)
{
    return (struct instant){.ns = weir_clock()};
}

static struct instant until_of(int64_t timeout_ms)
{
    return timeout_ms < 0 ? INSTANT_NEVER : instant_add(clock_instant(), duration_ms(timeout_ms));
}

static void lose(struct weir *weir, int err, const char *text)
{
    watch_reset(weir);
    driver_hang_up(weir->driver);
    weir->driver->losses++;
    weir_disconnected(weir, err, text, weir_clock());
}

static bool is_greeting(const struct weir *weir)
{
    return weir->driver->tls && weir_want(weir) == WEIR_WANT_CONNECT;
}

// Greets the node, once the handshake of TLS is done.
static void go_on_greeting(struct weir *weir)
{
    struct reason reason = {0};
    struct driver *driver = weir->driver;
    int outcome = driver->tls ? tls_node_greet(&driver->node, driver->tls, &reason) : 0;
    if (outcome < 0) {
        lose(weir, outcome, reason.text);
    } else if (outcome == 0 && weir_connected(weir, weir_clock()) != 0) {
        lose(weir, ERR_MEMORY, err_text(ERR_MEMORY));
    }
}

static void on_dialled(struct weir *weir, int outcome, int fd, const struct reason *reason)
{
    if (outcome == DIALING_WAITS) {
        // A host that swallows packets takes its share of the time, not all of it.
        struct instant now = clock_instant();
        uint32_t left = dialing_left(&weir->driver->dialing);
        struct duration share = {.ns = (weir->until.ns - now.ns) / (left + 1)};
        weir->driver->dial_until = instant_add(now, share);
        return;
    }
    if (outcome < 0) {
        lose(weir, outcome, reason->text);
        return;
    }
    weir_refresh_certificate(weir);
    if (driver_take(weir->driver, fd, weir_address(weir)) != 0) {
        lose(weir, ERR_MEMORY, err_text(ERR_MEMORY));
        return;
    }
    if (weir->token.length > 0 && !weir->driver->is_insecure && !driver_is_private(weir->driver)) {
        struct reason why;
        reason_set(&why, ERR_DENIED,
                   "%s is on another machine, and everyone on the way there could read the token: "
                   "connect with --tls, or with --insecure if you trust the network",
                   weir_address(weir));
        weir_drop(weir, ERR_DENIED, why.text);
        return;
    }
    go_on_greeting(weir);
}

// Does with the socket what is wanted.
static void follow(struct weir *weir)
{
    struct driver *driver = weir->driver;
    struct reason reason = {0};
    int fd = -1;
    switch (weir_want(weir)) {
    case WEIR_WANT_CONNECT:
        if (driver->dialing.fd < 0 && !is_greeting(weir)) {
            int outcome = dialing_begin(&driver->dialing, weir_address(weir), &fd, &reason);
            on_dialled(weir, outcome, fd, &reason);
        }
        break;
    case WEIR_WANT_CLOSE:
        lose(weir, ERR_CLOSED, NULL);
        break;
    case WEIR_WANT_TIME:
    case WEIR_WANT_NOTHING:
        driver_hang_up(driver);
        break;
    case WEIR_WANT_BYTES:
        break;
    }
}

static void seed_keys(struct weir *weir)
{
    uint8_t seed[WEIR_KEY_SEED_SIZE];
    if (getrandom(seed, sizeof seed, GRND_NONBLOCK) == sizeof seed) {
        weir_seed_keys(weir, seed);
    }
}

// After a pause by the wall clock, the process may be one of several copies of a snapshot. And
// weir_clock stands still while the machine sleeps.
static struct weir_bytes next_output(struct weir *weir)
{
    enum { PAUSE_SECONDS = 10 };
    struct timespec wall;
    clock_gettime(CLOCK_REALTIME_COARSE, &wall);
    if (wall.tv_sec != weir->driver->wall_seconds) {
        if (llabs(wall.tv_sec - weir->driver->wall_seconds) >= PAUSE_SECONDS) {
            seed_keys(weir);
        }
        weir->driver->wall_seconds = wall.tv_sec;
        weir->produces.lanes.slept_ms =
            (int64_t)wall.tv_sec * 1000 + wall.tv_nsec / 1000000 - weir_clock() / duration_ms(1).ns;
    }
    return weir_output(weir);
}

static void send_some(struct weir *weir)
{
    struct driver *driver = weir->driver;
    if (driver->fd < 0 || driver->is_broken) {
        return;
    }
    struct weir_bytes output = next_output(weir);
    if (output.length == 0) {
        return;
    }
    ssize_t sent = driver_send(driver, output.data, output.length);
    if (sent > 0) {
        weir_sent(weir, (size_t)sent);
    } else if (sent < 0 && (errno == EPIPE || errno == ECONNRESET)) {
        driver->is_broken = true; // what the node said before it closed is still to be received
    } else if (sent < 0 && errno != EAGAIN && errno != EINTR) {
        lose(weir, ERR_IO, strerror(errno));
    }
}

static bool receive_some(struct weir *weir)
{
    struct driver *driver = weir->driver;
    void *space;
    size_t length;
    if (driver->fd < 0 || weir_want(weir) != WEIR_WANT_BYTES) {
        return false;
    }
    if (weir_space(weir, &space, &length) != 0) {
        lose(weir, ERR_MEMORY, "no memory to receive");
        return true;
    }
    ssize_t received = driver_receive(driver, space, length);
    if (received > 0) {
        weir_received(weir, (size_t)received, weir_clock());
        return true;
    }
    if (received == 0 || errno == ECONNRESET || errno == EPIPE) {
        lose(weir, ERR_CLOSED, "the node has closed the connection");
        return true;
    }
    if (errno != EAGAIN && errno != EINTR) {
        lose(weir, ERR_IO, strerror(errno));
        return true;
    }
    return false;
}

// Rounded up, so that a deadline is reached when the wait is over.
static int wait_ms(struct instant until)
{
    if (until.ns == INSTANT_NEVER.ns) {
        return -1;
    }
    int64_t left_ns = until.ns - weir_clock();
    int64_t left_ms = left_ns <= 0 ? 0 : (left_ns - 1) / 1000000 + 1;
    return left_ms > 1000000 ? 1000000 : (int)left_ms;
}

static bool is_woken(const struct weir *weir)
{
    struct pollfd wake = {.fd = weir->wake_fd, .events = POLLIN};
    return weir->wake_fd >= 0 && poll(&wake, 1, 0) > 0;
}

static void on_polled(struct weir *weir)
{
    struct driver *driver = weir->driver;
    if (driver->dialing.fd >= 0) {
        struct reason reason = {0};
        int fd = -1;
        int outcome = dialing_continue(&driver->dialing, weir_address(weir), &fd, &reason);
        on_dialled(weir, outcome, fd, &reason);
        return;
    }
    if (is_greeting(weir)) {
        go_on_greeting(weir);
    }
    send_some(weir);
    (void)receive_some(weir);
}

// Dialing reports its timeout before the client reports its own. Returns whether the caller's wait
// may be over: the time limit of a produce has ended, or the watch has decided.
static bool tick(struct weir *weir)
{
    struct driver *driver = weir->driver;
    uint64_t given_up = weir->produces.given_up;
    if (driver->dialing.fd >= 0 && instant_reached(driver->dial_until, clock_instant())) {
        struct reason reason = {0};
        int fd = -1;
        int outcome = dialing_skip(&driver->dialing, weir_address(weir), &fd, &reason);
        on_dialled(weir, outcome, fd, &reason);
    } else if (is_greeting(weir) && instant_reached(weir->until, clock_instant())) {
        struct reason reason;
        reason_set(&reason, ERR_CONNECT,
                   "%s has not answered the TLS handshake in time; is weir-server running there?",
                   weir_address(weir));
        lose(weir, ERR_CONNECT, reason.text);
    }
    weir_tick(weir, weir_clock());
    bool has_decided = weir->watch && watch_turn(weir);
    if (has_decided) {
        send_some(weir);
        weir_check_leaving(weir);
    }
    return has_decided || weir->produces.given_up > given_up;
}

static struct pollfd poll_of(struct weir *weir)
{
    struct driver *driver = weir->driver;
    if (driver->dialing.fd >= 0) {
        return dialing_poll(&driver->dialing);
    }
    bool sends = (!driver->is_broken && next_output(weir).length > 0) ||
                 (driver->tls && tls_is_blocked(driver->tls));
    return (struct pollfd){.fd = driver->fd, .events = (short)(POLLIN | (sends ? POLLOUT : 0))};
}

// One turn of the loop; waits if there is nothing to do. 0, WEIR_LATE, WEIR_WOKEN.
static int turn(struct weir *weir, struct instant until)
{
    struct driver *driver = weir->driver;
    follow(weir);
    if (weir_want(weir) == WEIR_WANT_NOTHING) {
        return 0; // it has ended: weir_next says why
    }
    send_some(weir);
    if (++driver->turns % TURNS_PER_WAKE_CHECK == 0 && is_woken(weir)) {
        return WEIR_WOKEN;
    }
    if (receive_some(weir) || tick(weir)) {
        return 0;
    }
    bool is_dialing = driver->dialing.fd >= 0;
    enum weir_want want = weir_want(weir);
    if (want == WEIR_WANT_CLOSE ||
        (want == WEIR_WANT_CONNECT && !is_dialing && !is_greeting(weir))) {
        return 0; // there is something to do
    }
    struct pollfd polled[2] = {poll_of(weir), {.fd = weir->wake_fd, .events = POLLIN}};
    struct instant deadline = instant_earlier(until, (struct instant){.ns = weir_deadline(weir)});
    deadline = is_dialing ? instant_earlier(deadline, driver->dial_until) : deadline;
    int count = poll(polled, 2, wait_ms(deadline));
    if (count > 0 && polled[1].revents) {
        return WEIR_WOKEN;
    }
    if (count > 0 && polled[0].revents) {
        on_polled(weir);
        return 0;
    }
    return !tick(weir) && count <= 0 && instant_reached(until, clock_instant()) ? WEIR_LATE : 0;
}

int weir_turn(struct weir *weir)
{
    struct driver *driver = weir->driver;
    uint64_t losses = driver->losses;
    struct pollfd dialled = dialing_poll(&driver->dialing);
    if (is_greeting(weir) || (dialled.fd >= 0 && poll(&dialled, 1, 0) > 0)) {
        on_polled(weir);
    }
    follow(weir);
    send_some(weir);
    bool has_come = receive_some(weir);
    bool has_result = tick(weir);
    follow(weir);
    return has_come || has_result || driver->losses > losses ? 0 : WEIR_NOTHING;
}

void weir_push(struct weir *weir)
{
    weir_flush(weir);
    send_some(weir);
}

int weir_descriptor(struct weir *weir, bool *wants_output_out)
{
    struct pollfd polled = poll_of(weir);
    *wants_output_out = polled.events & POLLOUT;
    return polled.fd;
}

static int give_reason(struct weir_reason *out, int err, const char *text)
{
    if (out) {
        struct reason reason;
        reason_set(&reason, err, "%s", text);
        memcpy(out->text, reason.text, sizeof out->text);
    }
    return err;
}

static int wait_ready(struct weir *weir, int64_t timeout_ms, struct weir_reason *reason)
{
    struct instant until = until_of(timeout_ms);
    while (!weir->is_ready) {
        if (weir->err != 0) {
            return give_reason(reason, weir->err, weir_reason_text(weir));
        }
        int outcome = turn(weir, until);
        if (outcome == WEIR_LATE) {
            const char *why = weir->lost.is_due               ? weir->lost.reason.text
                              : weir->driver->dialing.look_up ? "no name server has answered"
                                                              : "no node has answered in time";
            return give_reason(reason, WEIR_ERR_TIMEOUT, why);
        }
        if (outcome != 0) {
            return outcome;
        }
    }
    return 0;
}

static int use_tls(struct weir *weir, const struct weir_options *options, struct reason *reason)
{
    struct driver *driver = weir->driver;
    const char *file = options->tls_certificate_file;
    if (options->tls_key_file && !file) {
        return reason_set(reason, ERR_INVALID, "a key needs its certificate: name it with --cert");
    }
    bool has_tls = options->tls || options->tls_ca_file || file;
    int err = has_tls ? driver_use_tls(driver, options->tls_ca_file, reason) : 0;
    if (err != 0 || !file) {
        return err;
    }
    weir->refresh_certificate = driver_refresh_certificate;
    return certificate_new(file, options->tls_key_file, driver->trust, &driver->certificate,
                           reason);
}

int weir_open_v2(const struct weir_options *options, int64_t timeout_ms, struct weir **weir_out,
                 struct weir_reason *reason)
{
    struct weir *weir;
    struct weir_options seeded = {.size = sizeof seeded};
    struct reason why = {0};
    int outcome = options ? size_read(options, &seeded, sizeof seeded, &why) : 0;
    if (outcome != 0) {
        return give_reason(reason, outcome, why.text);
    }
    const struct weir_options given = seeded;
    seeded.size = sizeof seeded;
    seeded.tls = false; // it is this layer's affair
    seeded.tls_ca_file = seeded.tls_certificate_file = seeded.tls_key_file = NULL;
    if (seeded.seed == 0) {
        (void)!getrandom(&seeded.seed, sizeof seeded.seed, GRND_NONBLOCK);
    }
    outcome = weir_new(&seeded, weir_clock(), &weir, reason);
    if (outcome != 0) {
        return outcome;
    }
    seed_keys(weir);
    struct driver *driver = weir->driver = driver_new(given.insecure);
    weir->driver_free = driver_free;
    bool may_move = weir->roster.count > 1 && weir->reconnect != WEIR_RECONNECT_NEVER;
    if (!driver || (may_move && !(weir->watch = watch_new(weir_turn)))) {
        weir_free(weir);
        return give_reason(reason, WEIR_ERR_MEMORY, err_text(ERR_MEMORY));
    }
    outcome = use_tls(weir, &given, &why);
    outcome = outcome != 0
                  ? give_reason(reason, outcome, why.text[0] ? why.text : err_text(outcome))
                  : wait_ready(weir, timeout_ms, reason);
    if (outcome != 0) {
        weir_free(weir);
        return outcome;
    }
    *weir_out = weir;
    return 0;
}

#undef weir_open

int weir_open(const struct weir_options *options, int64_t timeout_ms, struct weir **weir_out,
              struct weir_reason *reason)
{
    return weir_open_v2(options, timeout_ms, weir_out, reason);
}

// Acknowledgements go out although there are notices still: a program may take its time with each.
static void send_acks(struct weir *weir)
{
    struct driver *driver = weir->driver;
    if (!list_is_empty(&weir->sending) &&
        (weir->acks_due || weir_clock() - driver->turned_ns > ACKS_WAIT_NS)) {
        weir_flush_acks(weir);
        send_some(weir);
        driver->turned_ns = weir_clock();
    }
}

int weir_wait_next(struct weir *weir, int64_t timeout_ms, const struct weir_notice **notice_out)
{
    weir_flush(weir);
    send_acks(weir);
    int outcome = weir_next(weir, notice_out);
    if (outcome != WEIR_NOTHING) {
        return outcome; // most events have arrived already, and reading the clock costs as much
    }
    struct instant until = until_of(timeout_ms);
    while (outcome == WEIR_NOTHING) {
        weir_flush_acks(weir);
        outcome = turn(weir, until);
        if (outcome != 0) {
            return outcome;
        }
        outcome = weir_next(weir, notice_out);
    }
    return outcome;
}

// Answers are taken past all that waits for weir_next.
static int turn_for_answers(struct weir *weir, struct instant until)
{
    if (weir->err != 0) {
        return weir->err;
    }
    // The answer may have been received together with a notice that weir_next has handed out.
    if (weir->want == WEIR_WANT_BYTES && weir_pump(weir)) {
        return 0;
    }
    int outcome = turn(weir, until);
    if (weir->want == WEIR_WANT_BYTES) {
        weir_pump(weir);
    }
    return outcome;
}

int weir_wait_best_node(struct weir *weir, int64_t timeout_ms)
{
    struct instant until = until_of(timeout_ms);
    if (!weir->watch && !(weir->watch = watch_new(weir_turn))) {
        return reason_set(&weir->reason, ERR_MEMORY, "no memory to compare the nodes");
    }
    watch_reset(weir);
    weir->watch->is_awaited = true;
    int outcome = 0;
    while (outcome == 0 && weir->watch->is_awaited) {
        outcome = turn_for_answers(weir, until);
    }
    weir->watch->is_awaited = false;
    return outcome;
}

int weir_wait_produced_sized(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                             struct weir_produced *produced_out, size_t size)
{
    struct instant until = until_of(timeout_ms);
    weir_flush(weir);
    for (;;) {
        struct weir_produced produced;
        int outcome = produces_take_ticket(&weir->produces, ticket, &produced);
        if (outcome == 0) {
            memset(produced_out, 0, size);
            memcpy(produced_out, &produced, size < sizeof produced ? size : sizeof produced);
        }
        if (outcome != WEIR_LATE) {
            return outcome;
        }
        outcome = turn_for_answers(weir, until);
        if (outcome != 0) {
            return outcome;
        }
    }
}

#undef weir_wait_produced

int weir_wait_produced(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                       struct weir_produced *produced_out)
{
    return weir_wait_produced_sized(weir, ticket, timeout_ms, produced_out,
                                    offsetof(struct weir_produced, context) + sizeof(void *));
}

int weir_wait_acked(struct weir *weir, uint64_t attachment, int64_t timeout_ms)
{
    struct instant until = until_of(timeout_ms);
    for (;;) {
        if (!weir_find_attachment(weir, attachment)) {
            return WEIR_NOTHING;
        }
        if (weir_acks_pending(weir, attachment) == 0) {
            return 0;
        }
        weir_flush_acks(weir);
        int outcome = turn_for_answers(weir, until);
        if (outcome != 0) {
            return outcome;
        }
    }
}

int weir_wait_result(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                     const struct weir_result **result_out)
{
    struct instant until = until_of(timeout_ms);
    struct requests *requests = &weir->requests;
    asked_free(requests->waited);
    requests->waited = NULL;
    for (;;) {
        struct asked *asked = requests_take_ticket(requests, ticket);
        if (asked) {
            requests->waited = asked;
            *result_out = &asked->result;
            return 0;
        }
        int outcome =
            requests_awaits(requests, ticket) ? turn_for_answers(weir, until) : WEIR_NOTHING;
        if (outcome != 0) {
            return outcome;
        }
    }
}

static int take_results(struct weir *weir)
{
    weir_on_produced *on_produced;
    struct weir_produced produced;
    while (produces_take(&weir->produces, &produced, &on_produced)) {
        if (on_produced) {
            on_produced(weir, &produced);
        } else if (produced.err != 0) {
            return reason_set(&weir->reason, produced.err, "%s", produced.text);
        }
    }
    return 0;
}

int weir_wait_settled(struct weir *weir, uint64_t events_max, int64_t timeout_ms)
{
    struct instant until = until_of(timeout_ms);
    weir_flush(weir);
    for (;;) {
        int outcome = take_results(weir);
        if (outcome == 0 && weir_pending(weir) > events_max) {
            outcome = turn_for_answers(weir, until);
            if (outcome == 0) {
                continue;
            }
        }
        return outcome;
    }
}
