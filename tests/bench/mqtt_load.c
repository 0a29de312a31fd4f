// Loads an MQTT 3.1.1 broker from one thread: mqtt_load PORT PID KIND NUMBER... PID is the
// broker's.
//
//   flow QOS PUBLISHERS SUBSCRIBERS BYTES AHEAD SECONDS
//       At QoS 1, each publisher waits for its acknowledgement. All wait while the subscribers are
//       AHEAD messages behind, because a broker may drop messages for a slow subscriber.
//   retained COUNT    a new subscriber gets so many retained values
//   resume COUNT      a persistent session returns, and gets so many queued messages
//   idle COUNT IS_PERSISTENT    so many clients connect and subscribe, 50 at a time
//
// Prints the deliveries or connections a second, and the broker's processor microseconds for each.
// `idle` adds its resident kB for each. A missing, repeated or misplaced message ends the program.
#define _GNU_SOURCE
#include <stdbool.h>
#include <string.h>
#include <sys/param.h>

#include "tests/bench/payloads.h"
#include "tests/bench/sockets.h"

enum { CONNECT = 1, CONNACK, PUBLISH, PUBACK, SUBSCRIBE = 8, SUBACK, DISCONNECT = 14 };
enum {
    CLIENTS_MAX = 16000,
    CLIENTS_AT_ONCE = 50,
    PACKET_BYTES_MAX = 1024 * 1024,
    SEND_BYTES = 64 * 1024,
    FILL_IN_FLIGHT = 500,
    REST_MS = 200,
    TEXT_BYTES = 64,
    SERIAL_OFFSET = 21, // the serial replaces the payload's "id"
    SERIAL_DIGITS = 7,
    SERIALS = 10000000,
};

struct client {
    int fd;
    uint8_t *rest; // of a packet that has begun to arrive
    size_t rest_length;
    long sent;
    long in_flight;
    long *received; // a subscriber's count for each topic
};

static struct {
    long port;
    pid_t broker;
    int poller;
    struct client clients[CLIENTS_MAX];
    int clients_count;
    struct bench_events *payloads;
    size_t payload_bytes;
    long topics_count;
    long answers; // CONNACKs and SUBACKs
    long deliveries;
    double begin_us;
    double begin_processor_us;
    uint8_t in[2 * PACKET_BYTES_MAX];
    uint8_t out[2 * PACKET_BYTES_MAX];
    size_t out_length;
} load;

// --- Sending -----------------------------------------------------------------------------------

static void put(const void *data, size_t length)
{
    require(load.out_length + length <= sizeof load.out, "too much to send");
    memcpy(load.out + load.out_length, data, length);
    load.out_length += length;
}

static void put_short(size_t value)
{
    put((uint8_t[]){(uint8_t)(value >> 8), (uint8_t)value}, 2);
}

static void put_text(const char *text)
{
    put_short(strlen(text));
    put(text, strlen(text));
}

static void put_head(int type, int flags, size_t length)
{
    put(&(uint8_t){(uint8_t)(type << 4 | flags)}, 1);
    do {
        put(&(uint8_t){(uint8_t)(length % 128 + (length >= 128 ? 128 : 0))}, 1);
        length /= 128;
    } while (length > 0);
}

static void put_digits(uint8_t *out, long value)
{
    for (int i = SERIAL_DIGITS; i-- > 0; value /= 10) {
        out[i] = (uint8_t)('0' + value % 10);
    }
}

static long read_digits(const uint8_t *digits)
{
    long value = 0;
    for (int i = 0; i < SERIAL_DIGITS; i++) {
        value = value * 10 + digits[i] - '0';
    }
    return value;
}

// Each run has its own topics and client ids, so it meets nothing of an earlier run.
static const char *run_name(void)
{
    static char name[TEXT_BYTES / 2];
    if (!name[0]) {
        snprintf(name, sizeof name, "run%d", getpid());
    }
    return name;
}

static void put_publish(struct client *client, long topic, long serial, int qos, bool is_retained)
{
    const size_t topic_length = strlen(run_name()) + 1 + SERIAL_DIGITS;
    put_head(PUBLISH, qos << 1 | is_retained, 2 + topic_length + 2 * qos + load.payload_bytes);
    put_short(topic_length);
    put(run_name(), strlen(run_name()));
    put("/0000000", 1 + SERIAL_DIGITS);
    put_digits(load.out + load.out_length - SERIAL_DIGITS, topic);
    if (qos > 0) {
        put_short((size_t)(client->sent % 65535 + 1));
    }
    put(bench_events_payload(load.payloads).data, load.payload_bytes);
    put_digits(load.out + load.out_length - load.payload_bytes + SERIAL_OFFSET, serial);
    client->sent++;
    client->in_flight += qos;
}

static void flush(const struct client *client)
{
    if (load.out_length > 0) {
        send_all(client->fd, load.out, load.out_length);
    }
    load.out_length = 0;
}

// --- Receiving ---------------------------------------------------------------------------------

static void take_publish(struct client *client, int qos, const uint8_t *body, size_t length)
{
    const uint8_t *after_topic = body + 2 + (body[0] << 8 | body[1]);
    const uint8_t *payload = after_topic + 2 * qos;
    require(payload + load.payload_bytes == body + length, "a message has the wrong length");
    const long topic = read_digits(after_topic - SERIAL_DIGITS);
    require(client->received && topic >= 0 && topic < load.topics_count, "an unknown topic");
    require(read_digits(payload + SERIAL_OFFSET) == client->received[topic]++ % SERIALS,
            "a message is missing, repeated or out of order");
    load.deliveries++;
    if (qos > 0) {
        put_head(PUBACK, 0, 2);
        put(after_topic, 2);
    }
}

// Returns the packet's length, or 0 if it is incomplete.
static size_t take_packet(struct client *client, const uint8_t *packet, size_t available)
{
    size_t head = 1;
    size_t length = 0;
    do {
        if (head >= available) {
            return 0;
        }
        length |= (size_t)(packet[head] & 127) << 7 * (head - 1);
    } while (packet[head++] & 128 && head < 5);
    require(length >= 2 && length < PACKET_BYTES_MAX, "a packet has an unexpected length");
    if (head + length > available) {
        return 0;
    }
    const int type = packet[0] >> 4;
    if (type == PUBLISH) {
        take_publish(client, packet[0] >> 1 & 3, packet + head, length);
    } else if (type == PUBACK) {
        client->in_flight--;
    } else {
        const uint8_t code = packet[head + length - 1];
        require((type == CONNACK && code == 0) || (type == SUBACK && code <= 1), "a refusal");
        load.answers++;
    }
    return head + length;
}

static void receive(struct client *client)
{
    if (client->rest_length > 0) {
        memcpy(load.in, client->rest, client->rest_length);
    }
    const ssize_t more = read(client->fd, load.in + client->rest_length, PACKET_BYTES_MAX);
    require(more > 0, "the broker closed a connection");
    const uint8_t *next = load.in;
    size_t left = client->rest_length + (size_t)more;
    for (size_t length; (length = take_packet(client, next, left)) > 0; left -= length) {
        next += length;
    }
    if (left > 0) {
        client->rest = realloc(client->rest, left);
        require(client->rest != NULL, "out of memory");
        memcpy(client->rest, next, left);
    }
    client->rest_length = left;
    flush(client);
}

static void receive_any(bool must_wait)
{
    struct epoll_event events[EVENTS_MAX];
    const int ready = epoll_wait(load.poller, events, EVENTS_MAX, must_wait ? WAIT_MS : 0);
    require(ready > 0 || !must_wait, "a message or an answer did not come");
    for (int i = 0; i < ready; i++) {
        receive(&load.clients[events[i].data.fd]);
    }
}

static void await(const long *counter, long target)
{
    while (*counter < target) {
        receive_any(true);
    }
}

// --- Clients -----------------------------------------------------------------------------------

static void send_connect(struct client *client, bool is_persistent)
{
    const int number = (int)(client - load.clients);
    char id[TEXT_BYTES];
    snprintf(id, sizeof id, "%sc%d", run_name(), number);
    client->fd = connect_to(load.port);
    watch_socket(load.poller, client->fd, number);
    put_head(CONNECT, 0, 12 + strlen(id));
    put_text("MQTT");
    put((uint8_t[]){4, is_persistent ? 0 : 2}, 2);
    put_short(600); // the keep-alive
    put_text(id);
    flush(client);
}

static struct client *add_clients(long count, bool is_persistent)
{
    require(count > 0 && load.clients_count + count <= CLIENTS_MAX, "too many clients");
    struct client *first = &load.clients[load.clients_count];
    const long answers = load.answers;
    for (long i = 0; i < count; i++) {
        send_connect(&load.clients[load.clients_count++], is_persistent);
        await(&load.answers, answers + i + 2 - CLIENTS_AT_ONCE);
    }
    await(&load.answers, answers + count);
    return first;
}

// Subscribes to all topics of the run, or each client to a folder of its own.
static void subscribe(struct client *first, long count, int qos, bool is_apart)
{
    const long answers = load.answers;
    for (struct client *client = first; client < first + count; client++) {
        char filter[TEXT_BYTES];
        snprintf(filter, sizeof filter, is_apart ? "%s/%td/#" : "%s/#", run_name(),
                 client - load.clients);
        client->received = calloc((size_t)load.topics_count + 1, sizeof(long));
        require(client->received != NULL, "out of memory");
        put_head(SUBSCRIBE, 2, 5 + strlen(filter));
        put_short(1);
        put_text(filter);
        put(&(uint8_t){(uint8_t)qos}, 1);
        flush(client);
        await(&load.answers, answers + (client - first) + 2 - CLIENTS_AT_ONCE);
    }
    await(&load.answers, answers + count);
}

// Returns when the broker has closed its side, so that nothing more is sent to this connection.
static void disconnect(const struct client *client)
{
    put_head(DISCONNECT, 0, 0);
    flush(client);
    shutdown(client->fd, SHUT_WR);
    require(read(client->fd, load.in, 1) <= 0, "a packet came after DISCONNECT");
    close(client->fd);
}

// --- Loads -------------------------------------------------------------------------------------

static double processor_us(void)
{
    clockid_t clock;
    struct timespec used;
    require(clock_getcpuclockid(load.broker, &clock) == 0 && clock_gettime(clock, &used) == 0,
            "cannot read the broker's processor time");
    return (double)used.tv_sec * 1e6 + (double)used.tv_nsec / 1e3;
}

static double resident_kb(void)
{
    char path[TEXT_BYTES];
    snprintf(path, sizeof path, "/proc/%d/statm", load.broker);
    FILE *file = fopen(path, "r");
    double pages;
    require(file && fscanf(file, "%*f %lf", &pages) == 1, "cannot read the broker's memory");
    fclose(file);
    return pages * (double)sysconf(_SC_PAGESIZE) / 1e3;
}

// A broker may go on working after it has answered. It rests when it uses under 2 % of a core.
static void await_rest(void)
{
    for (int i = 0; i < WAIT_MS / REST_MS; i++) {
        const double before_us = processor_us();
        struct epoll_event event;
        require(epoll_wait(load.poller, &event, 1, REST_MS) == 0, "an idle client got a packet");
        if (processor_us() - before_us < REST_MS * 20) {
            return;
        }
    }
}

static void begin(void)
{
    await_rest();
    load.begin_us = now_us();
    load.begin_processor_us = processor_us();
}

static void report(long count)
{
    printf("%f\n%f\n", (double)count * 1e6 / (now_us() - load.begin_us),
           (processor_us() - load.begin_processor_us) / (double)count);
}

static void set_messages(long topics_count, long payload_bytes)
{
    require(payload_bytes >= SERIAL_OFFSET + SERIAL_DIGITS, "the payload is too small");
    load.topics_count = topics_count;
    load.payload_bytes = (size_t)payload_bytes;
    load.payloads = payloads_new(load.payload_bytes);
}

static void run_flow(int qos, long publishers_count, long subscribers_count, long ahead,
                     double seconds)
{
    subscribe(add_clients(subscribers_count, false), subscribers_count, qos, false);
    struct client *publishers = add_clients(publishers_count, false);
    long sent = 0;
    begin();
    while (now_us() < load.begin_us + seconds * 1e6) {
        const long limit = load.deliveries / subscribers_count + ahead;
        for (long i = 0; i < publishers_count; i++) {
            struct client *publisher = &publishers[i];
            for (; publisher->in_flight == 0 && sent < limit && load.out_length < SEND_BYTES;
                 sent++) {
                put_publish(publisher, i, publisher->sent, qos, false);
            }
            flush(publisher);
        }
        receive_any(qos > 0 || sent == limit);
    }
    await(&load.deliveries, sent * subscribers_count);
    report(load.deliveries);
}

static void fill(long count, bool is_retained)
{
    struct client *publisher = add_clients(1, false);
    while (publisher->sent < count || publisher->in_flight > 0) {
        while (publisher->sent < count && publisher->in_flight < FILL_IN_FLIGHT) {
            put_publish(publisher, publisher->sent % load.topics_count,
                        publisher->sent / load.topics_count, 1, is_retained);
        }
        flush(publisher);
        receive_any(true);
    }
}

static void run_retained(long count)
{
    set_messages(count, PAYLOAD_BYTES);
    fill(count, true);
    struct client *subscriber = add_clients(1, false);
    begin();
    subscribe(subscriber, 1, 1, false);
    await(&load.deliveries, count);
    report(count);
}

static void run_resume(long count)
{
    set_messages(MIN(count, CLIENTS_AT_ONCE), PAYLOAD_BYTES);
    struct client *subscriber = add_clients(1, true);
    subscribe(subscriber, 1, 1, false);
    disconnect(subscriber);
    fill(count, false);
    begin();
    send_connect(subscriber, true);
    await(&load.deliveries, count);
    report(count);
}

// The first clients are not counted, because they also set up what all of them share.
static void run_idle(long count, bool is_persistent)
{
    subscribe(add_clients(CLIENTS_AT_ONCE, is_persistent), CLIENTS_AT_ONCE, 1, true);
    const double before_kb = resident_kb();
    begin();
    subscribe(add_clients(count, is_persistent), count, 1, true);
    report(count);
    await_rest();
    printf("%f\n", (resident_kb() - before_kb) / (double)count);
}

int main(int argc, char **argv)
{
    long numbers[10] = {0};
    const char *kind = argc > 3 && argc <= 10 ? argv[3] : "";
    for (int i = 1; i < MIN(argc, 10); i++) {
        numbers[i] = strtol(argv[i], NULL, 10);
    }
    load.port = numbers[1];
    load.broker = (pid_t)numbers[2];
    load.poller = epoll_create1(0);
    if (strcmp(kind, "flow") == 0 && argc == 10) {
        set_messages(numbers[5], numbers[7]);
        run_flow(numbers[4] > 0, numbers[5], numbers[6], numbers[8], (double)numbers[9]);
    } else if (strcmp(kind, "retained") == 0 && argc == 5) {
        run_retained(numbers[4]);
    } else if (strcmp(kind, "resume") == 0 && argc == 5) {
        run_resume(numbers[4]);
    } else {
        require(strcmp(kind, "idle") == 0 && argc == 6, "usage: see the top of mqtt_load.c");
        run_idle(numbers[4], numbers[5] != 0);
    }
    return 0;
}
