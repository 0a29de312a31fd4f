// Each HTTP request has its own connection, so the end of the connection ends the answer. Redis
// connections stay, and now and then move to another node and protocol version.
#include "tests/simulation/dialogue/dialogue.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "server/cluster/cluster_state.h"
#include "server/durable/groups_state.h"
#include "server/session/node.h"
#include "tests/simulation/harness/clean_stop.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum {
    RANDOM_SALT = 0xd1a109,
    ANSWER_MS = 10000,
    START_MS = 20000,
    SPREAD_MS = 30,
    CHECKPOINT_MS = 1500,
    RECORDED_MS = 3000, // then a checkpoint has every lease and failure
    FIT_MS = 12000,     // a node that has started says for 10 s that it is behind
    STOP_NS_MAX = 800000,
    SHOWN_BYTES_MAX = 130,
};

// --- The cluster -------------------------------------------------------------------------------

static bool is_ready(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        if (!machine->is_up || !atomic_load(&machine->node->view.may_produce)) {
            return false;
        }
    }
    return true;
}

static void start_machines(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (!world->machines[i]->is_up) {
            schedule_set(&world->schedule, &world->machines[i]->start,
                         world_after_ms(world, 1 + i));
        }
    }
    if (world_pass_until(world, is_ready, START_MS, 100) < 0) {
        world_violation(world, "dialogue", "the nodes are not ready after %d ms", START_MS);
    }
    world_pass(world, world->machines_count > 1 ? FIT_MS : CHECKPOINT_MS);
}

void dialogue_spread(struct dialogue *dialogue)
{
    world_pass(dialogue->world, SPREAD_MS);
}

void dialogue_restart(struct dialogue *dialogue)
{
    struct world *world = dialogue->world;
    world_pass(world, RECORDED_MS);
    for (unsigned i = 0; i < 2; i++) {
        redis_connection_close(&dialogue->lines[i].connection);
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        machine_crash(world->machines[i], false);
    }
    start_machines(world);
}

void dialogue_part_first_machine(struct dialogue *dialogue, bool is_parted)
{
    struct world *world = dialogue->world;
    for (unsigned i = 1; i < world->machines_count; i++) {
        network_path(&world->network, 0, i)->is_blocked = is_parted;
        network_path(&world->network, i, 0)->is_blocked = is_parted;
        network_sever(&world->network, 0, i, true);
    }
    network_paths_changed(&world->network);
}

// While a node restarts, the client uses the others.
static unsigned choose_machine(struct dialogue *dialogue)
{
    const struct world *world = dialogue->world;
    unsigned index = dialogue_below(dialogue, world->machines_count);
    return world->machines[index] == dialogue->restarting ? (index + 1) % world->machines_count
                                                          : index;
}

static void stop_cleanly(struct dialogue *dialogue, struct machine *machine)
{
    struct world *world = dialogue->world;
    for (unsigned i = 0; i < 2; i++) {
        redis_connection_close(&dialogue->lines[i].connection);
    }
    for (unsigned ms = 0; !clean_stop_resign(machine) && dialogue_goes_on(dialogue); ms++) {
        dialogue_require(dialogue, ms < CLEAN_STOP_RESIGN_MS,
                         "is followed by a stop that cannot hand over its %s",
                         atomic_load(&machine->node->view.is_leader) ? "lead" : "groups");
        world_pass(world, 1);
    }
    clean_stop_begin(machine);
    do {
        world_pass(world, 1);
    } while (dialogue_goes_on(dialogue) && !clean_stop_end(machine));
}

// Whether some node gives the machine that has started one of its groups.
static bool is_handing_back(const struct world *world, const struct machine *started)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        struct groups *groups = machine->service->cluster->groups;
        LIST_FOR_EACH(&groups->hostings, link)
        {
            const struct hosting *hosting = container_of(link, struct hosting, link);
            if (machine != started && hosting->handover.state == HANDOVER_YIELDED) {
                return true;
            }
        }
    }
    return false;
}

// Returns false if that has not happened until then.
static bool await_hand_back(struct dialogue *dialogue, const struct machine *started,
                            struct instant until)
{
    struct world *world = dialogue->world;
    while (dialogue_goes_on(dialogue) && !instant_reached(until, world->schedule.now)) {
        if (is_handing_back(world, started)) {
            return true;
        }
        (void)schedule_step(&world->schedule, until);
    }
    return false;
}

void dialogue_roll(struct dialogue *dialogue, void (*work)(void *context), void *context)
{
    struct world *world = dialogue->world;
    struct machine *machine = world->machines[choose_machine(dialogue)];
    const bool keeps_majority = world->machines_count > 2;
    stop_cleanly(dialogue, machine);
    dialogue->restarting = machine;
    if (keeps_majority && dialogue_goes_on(dialogue)) {
        work(context);
    }
    if (!dialogue_goes_on(dialogue)) {
        return;
    }
    machine_start(machine);
    if (await_hand_back(dialogue, machine, world_after_ms(world, CHECKPOINT_MS)) &&
        keeps_majority) {
        work(context);
    }
    dialogue->restarting = NULL;
    world_pass(world, world->machines_count > 1 ? FIT_MS : CHECKPOINT_MS);
    work(context);
}

// --- Judging -----------------------------------------------------------------------------------

static int shown_length(struct bytes text)
{
    return (int)MIN(text.length, SHOWN_BYTES_MAX);
}

static const char *shown_text(struct bytes text)
{
    return text.length > 0 ? (const char *)text.data : "";
}

void dialogue_require(struct dialogue *dialogue, bool is_right, const char *format, ...)
{
    if (is_right) {
        return;
    }
    char text[400];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    struct bytes request = buffer_bytes(&dialogue->request);
    world_violation(dialogue->world, "dialogue", "the answer to \"%.*s\" %s", shown_length(request),
                    shown_text(request), text);
}

static struct bytes first_word(struct bytes words)
{
    const uint8_t *end = words.length > 0 ? memchr(words.data, ' ', words.length) : NULL;
    return bytes_of(words.data, end ? (size_t)(end - words.data) + 1 : 0);
}

static struct bytes rest_after(struct bytes bytes, size_t length)
{
    return bytes_of(bytes.data + length, bytes.length - length);
}

static bool is_match(struct bytes word, struct bytes pattern)
{
    if (word.length == 0 || pattern.length == 0) {
        return false;
    }
    if (pattern.data[0] == '~') {
        char *next;
        long long low = strtoll((const char *)pattern.data + 1, &next, 10);
        long long number = strtoll((const char *)word.data, NULL, 10);
        return number >= low && number <= strtoll(next + 1, NULL, 10);
    }
    return pattern.data[0] == '?' || bytes_equal(word, pattern);
}

void dialogue_compare(struct dialogue *dialogue, struct bytes words)
{
    struct bytes expected = buffer_bytes(&dialogue->expected);
    unsigned count = 0;
    for (; is_match(first_word(words), first_word(expected)); count++) {
        words = rest_after(words, first_word(words).length);
        expected = rest_after(expected, first_word(expected).length);
    }
    dialogue_require(dialogue, words.length == 0 && expected.length == 0,
                     "goes on after %u words with \"%.*s\", not with \"%.*s\"", count,
                     shown_length(words), shown_text(words), shown_length(expected),
                     shown_text(expected));
    buffer_clear(&dialogue->expected);
}

// --- Requests ----------------------------------------------------------------------------------

void dialogue_begin(struct dialogue *dialogue, const char *format, ...)
{
    char text[400];
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    assert(length > 0 && (size_t)length < sizeof text);
    buffer_clear(&dialogue->request);
    text_add(&dialogue->request, "%s", text);
}

static const char *terminate(struct buffer *buffer)
{
    memory_must(buffer_append(buffer, bytes_of("", 1)));
    buffer->length--;
    return (const char *)buffer->data;
}

static void trace_text(const struct dialogue *dialogue, struct bytes text)
{
    if (dialogue->world->is_traced) {
        printf("    %.*s\n", (int)text.length, shown_text(text));
    }
}

// --- HTTP --------------------------------------------------------------------------------------

static void on_readable(struct endpoint *endpoint)
{
    struct dialogue *dialogue = container_of(endpoint, struct dialogue, endpoint);
    struct bytes bytes = network_readable(endpoint);
    if (bytes.length > 0) {
        memory_must(buffer_append(&dialogue->in, bytes));
        network_consume(endpoint, bytes.length);
    }
    if (network_has_ended(endpoint)) {
        network_close(endpoint);
    }
}

static void on_writable(struct endpoint *endpoint)
{
}

static const struct endpoint_ops HTTP_OPS = {.readable = on_readable, .writable = on_writable};

// Returns whether the last chunk has come.
static bool take_chunks(struct dialogue *dialogue, const char *at, const char *end)
{
    for (;;) {
        char *data;
        size_t length = strtoull(at, &data, 16);
        if (data == at || length + 4 > (size_t)(end - data)) {
            return false;
        }
        if (length == 0) {
            return true;
        }
        memory_must(buffer_append(&dialogue->body, bytes_of(data + 2, length)));
        at = data + length + 4;
    }
}

// Returns whether the answer is complete.
static bool parse_answer(struct dialogue *dialogue)
{
    const char *head = terminate(&dialogue->in);
    const char *end = head + dialogue->in.length;
    const char *blank = strstr(head, "\r\n\r\n");
    if (!blank || dialogue->endpoint.connection) {
        return false;
    }
    dialogue->status = (unsigned)strtoul(head + strlen("HTTP/1.1"), NULL, 10);
    if (memmem(head, (size_t)(blank - head), "chunked", strlen("chunked"))) {
        return take_chunks(dialogue, blank + 4, end);
    }
    memory_must(buffer_append(&dialogue->body, bytes_of(blank + 4, (size_t)(end - blank) - 4)));
    return true;
}

static void send_request(struct dialogue *dialogue, struct machine *machine, const char *headers,
                         struct bytes content)
{
    struct buffer out = {0};
    world_trace(dialogue->world, "http request", machine->index, dialogue->request.length,
                content.length);
    trace_text(dialogue, buffer_bytes(&dialogue->request));
    text_add(&out,
             "%s HTTP/1.1\r\nHost: weir\r\nConnection: close\r\n%sContent-Length: %zu\r\n\r\n",
             terminate(&dialogue->request), headers, content.length);
    memory_must(buffer_append(&out, content));
    buffer_clear(&dialogue->in);
    buffer_clear(&dialogue->body);
    dialogue->status = 0;
    if (dialogue_goes_on(dialogue) && machine_accept(machine, &dialogue->endpoint)) {
        network_write(&dialogue->endpoint, buffer_bytes(&out));
    }
    buffer_deinit(&out);
}

// Returns whether the answer is complete.
static bool await_answer(struct dialogue *dialogue)
{
    for (unsigned ms = 0; ms < ANSWER_MS && dialogue->endpoint.connection; ms++) {
        world_pass(dialogue->world, 1);
    }
    bool is_complete = parse_answer(dialogue);
    network_close(&dialogue->endpoint);
    json_decref(dialogue->answer);
    dialogue->answer =
        json_loads(terminate(&dialogue->body), JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
    trace_text(dialogue, buffer_bytes(&dialogue->body));
    return is_complete;
}

void dialogue_http(struct dialogue *dialogue, const char *headers, struct bytes content)
{
    send_request(dialogue, dialogue->world->machines[choose_machine(dialogue)], headers, content);
    dialogue_require(dialogue, await_answer(dialogue), "does not come, or is cut off");
}

bool dialogue_http_while_stopping(struct dialogue *dialogue, unsigned machine, const char *headers)
{
    struct world *world = dialogue->world;
    send_request(dialogue, world->machines[machine], headers, bytes_of(NULL, 0));
    struct instant until = world_after(world, dialogue_below(dialogue, STOP_NS_MAX));
    while (schedule_step(&world->schedule, until)) {
    }
    clean_stop_begin(world->machines[machine]);
    return await_answer(dialogue);
}

void dialogue_http_with_crash(struct dialogue *dialogue)
{
    enum { CRASH_NS_MAX = 32000000 };
    struct world *world = dialogue->world;
    send_request(dialogue, world->machines[choose_machine(dialogue)], "", bytes_of(NULL, 0));
    unsigned delay_ns = dialogue_below(dialogue, CRASH_NS_MAX);
    struct instant until = world_after(world, delay_ns >> dialogue_below(dialogue, 6));
    while (schedule_step(&world->schedule, until)) {
    }
    machine_crash(world->machines[choose_machine(dialogue)], false);
    (void)await_answer(dialogue);
    start_machines(world);
}

void dialogue_call(struct dialogue *dialogue, unsigned status)
{
    dialogue_http(dialogue, "", bytes_of(NULL, 0));
    dialogue_require(dialogue, dialogue->status == status, "has the status %u, not %u: %s",
                     dialogue->status, status, dialogue->body.data);
}

// --- Redis -------------------------------------------------------------------------------------

// No string of a dialogue contains a line break.
static void on_reply(struct redis_connection *connection, const struct redis_reply *reply)
{
    struct dialogue_line *line = container_of(connection, struct dialogue_line, connection);
    const char *at = (const char *)reply->whole.data;
    if (line->open_count == 0) {
        world_violation(connection->world, "dialogue", "m%u sends a reply too many",
                        connection->machine);
        return;
    }
    line->open_count--;
    while (at < (const char *)reply->whole.data + reply->whole.length) {
        char type = *at++;
        bool is_list = type == '*' || type == '%';
        if (type == '_' || ((is_list || type == '$') && *at == '-')) {
            text_add(&line->replies, "nil ");
        } else if (is_list && *at == '0') {
            text_add(&line->replies, "[] ");
        } else if (!is_list) {
            at += type == '$' ? strcspn(at, "\n") + 1 : 0;
            text_add(&line->replies, "%.*s ", (int)strcspn(at, type == '-' ? " \r" : "\r"), at);
        }
        at += strcspn(at, "\n") + 1;
    }
}

static void on_closed(struct redis_connection *connection)
{
    world_violation(connection->world, "dialogue", "m%u closes a connection", connection->machine);
}

struct bytes dialogue_receive(struct dialogue *dialogue, struct dialogue_line *line)
{
    for (unsigned ms = 0; ms < ANSWER_MS && line->open_count > 0; ms++) {
        world_pass(dialogue->world, 1);
    }
    dialogue_require(dialogue, line->open_count == 0, "does not come");
    terminate(&line->replies);
    trace_text(dialogue, buffer_bytes(&line->replies));
    return buffer_bytes(&line->replies);
}

static void connect_anywhere(struct dialogue *dialogue, struct dialogue_line *line)
{
    redis_connection_close(&line->connection);
    if (redis_connection_open(&line->connection, choose_machine(dialogue))) {
        line->open_count++;
        redis_connection_send(&line->connection,
                              dialogue_chance(dialogue, 50) ? "HELLO 2" : "HELLO 3",
                              bytes_of(NULL, 0));
        (void)dialogue_receive(dialogue, line);
    }
}

void dialogue_send(struct dialogue *dialogue, struct dialogue_line *line)
{
    if (line->open_count == 0) {
        if (!redis_connection_is_open(&line->connection) || dialogue_chance(dialogue, 10)) {
            connect_anywhere(dialogue, line);
        }
        buffer_clear(&line->replies);
    }
    world_trace(dialogue->world, "redis command", line->connection.machine,
                dialogue->request.length, 0);
    trace_text(dialogue, buffer_bytes(&dialogue->request));
    line->open_count++;
    if (redis_connection_is_open(&line->connection)) {
        redis_connection_send(&line->connection, terminate(&dialogue->request), bytes_of(NULL, 0));
    }
}

void dialogue_command(struct dialogue *dialogue)
{
    dialogue_send(dialogue, &dialogue->lines[0]);
    dialogue_compare(dialogue, dialogue_receive(dialogue, &dialogue->lines[0]));
}

// --- Life --------------------------------------------------------------------------------------

void dialogue_run(struct world *world)
{
    static void (*const SUBJECTS[])(struct dialogue *) = {
        dialogue_about_log, dialogue_about_queue, dialogue_about_streams, dialogue_about_retries,
        dialogue_about_transactions};
    struct dialogue dialogue = {.world = world, .endpoint.ops = &HTTP_OPS};
    random_init(&dialogue.random, world->options.seed ^ RANDOM_SALT);
    for (unsigned i = 0; i < 2; i++) {
        dialogue.lines[i].connection =
            (struct redis_connection){.world = world, .take = on_reply, .closed = on_closed};
    }
    world_trace(world, "dialogue", world->machines_count, 0, 0);
    start_machines(world);
    SUBJECTS[dialogue_below(&dialogue, sizeof SUBJECTS / sizeof *SUBJECTS)](&dialogue);
    for (unsigned i = 0; i < 2; i++) {
        redis_connection_deinit(&dialogue.lines[i].connection);
        buffer_deinit(&dialogue.lines[i].replies);
    }
    json_decref(dialogue.answer);
    buffer_deinit(&dialogue.request);
    buffer_deinit(&dialogue.expected);
    buffer_deinit(&dialogue.in);
    buffer_deinit(&dialogue.body);
}
