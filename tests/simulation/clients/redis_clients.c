// Each client sends short pipelines to a random node, and sometimes leaves before the answers. An
// XADD is an operation like a numbered produce, and a trim is a step in the removal book, so the
// same checkers judge them. Workers drop some of their entries, which others must then claim.
#include "tests/simulation/clients/redis_clients.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/access/token.h"
#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/redis_groups.h"
#include "tests/simulation/clients/tokens.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum {
    RANDOM_SALT = 0x4ed15,
    PIPELINE_MAX = 4,
    COMMANDS_MAX = 2 * PIPELINE_MAX + 2, // a reply may cause a further command
    LINE_BYTES_MAX = 100 + REDIS_COUNT_MAX * 42,
    BLOCK_MS = 600,
    WAKE_MS = 200, // a blocked read gets an entry within this time
    PATIENCE_MS = 4500,
    DRAIN_MS = 20000,
    DRAIN_THINK_MS = 10,
    POLL_MS = 100,
    CHECKPOINT_MS = 1200,
    NS_PER_MS = 1000000,
};

#define ID_FORMAT "%" PRIu64 "-%" PRIu64
#define ID_MAX ((struct event_number){UINT64_MAX, UINT64_MAX})

enum command_kind {
    COMMAND_HELLO,
    COMMAND_ADD,
    COMMAND_TRIM,
    COMMAND_READ,
    COMMAND_INFO,
    COMMAND_CREATE,
    COMMAND_TAKE,  // XREADGROUP with ">"
    COMMAND_CLAIM, // returns pending entries
    COMMAND_ACK,
};

struct command {
    enum command_kind kind;
    struct redis_read read; // every command has its name, machine and time here
    uint32_t operation;     // ADD
    struct step trim;       // ADD, TRIM; an empty name means no trim
    uint32_t trim_index;    // in the removal book
    bool blocks;
    struct event_id awaited;      // READ: came in time to wake it
    struct redis_entries entries; // ACK
};

struct redis_client {
    struct redis_connection connection;
    struct redis_clients *all;
    unsigned index;
    struct happening next;
    struct command commands[COMMANDS_MAX]; // unanswered, the oldest first
    unsigned commands_count;
    struct event_number cursors[NAMES_COUNT]; // of XREAD

    // the connection
    const struct token *token; // NULL: an administrator
    bool began_calm;
    uint32_t previous; // the last XADD
    struct redis_known known[NAMES_COUNT];
    bool has_group[NAMES_COUNT];
};

enum activity { ACTIVITY_NONE, ACTIVITY_ALL, ACTIVITY_DRAINING };

struct redis_clients {
    struct world *world;
    struct random random;
    enum activity activity;
    struct redis_reads *reads;
    struct redis_groups *groups;
    struct redis_known known[NAMES_COUNT];           // from the answers to all clients
    int64_t majority_since_ns[HOSTS_WITH_PATHS_MAX]; // by machine; INT64_MAX: it reaches none
    struct redis_client clients[REDIS_CLIENTS];
};

static unsigned below(struct redis_client *client, unsigned bound)
{
    return (unsigned)random_below(&client->all->random, bound);
}

static bool chance(struct redis_client *client, unsigned percent)
{
    return below(client, 100) < percent;
}

static struct machine *machine_of(const struct redis_client *client)
{
    return client->all->world->machines[client->connection.machine];
}

static bool is_node_alive(const struct redis_client *client)
{
    return machine_of(client)->is_up && machine_of(client)->life == client->connection.life;
}

static void raise_event(struct event_id *id, struct event_id other)
{
    *id = event_id_compare(other, *id) > 0 ? other : *id;
}

static void add_known(struct redis_known *known, const struct redis_known *more)
{
    raise_event(&known->added, more->added);
    if (more->deleted.number > 0) {
        known->deleted = more->deleted;
        known->deleted_at = more->deleted_at;
    }
    if (event_number_compare(more->first_min, known->first_min) > 0) {
        known->first_min = more->first_min;
        known->trimmed_at = more->trimmed_at;
    }
}

// --- Commands ----------------------------------------------------------------------------------

static struct command *begin(struct redis_client *client, enum command_kind kind, uint8_t name)
{
    assert(client->commands_count < COMMANDS_MAX);
    struct command *command = &client->commands[client->commands_count++];
    *command = (struct command){.kind = kind};
    command->read = (struct redis_read){
        .name = name,
        .machine = client->connection.machine,
        .count = client->all->activity == ACTIVITY_DRAINING ? REDIS_COUNT_MAX
                                                            : 1 + below(client, REDIS_COUNT_MAX),
        .is_of_group = kind == COMMAND_TAKE || kind == COMMAND_CLAIM,
        .last = ID_MAX,
        .sent_at = client->all->world->schedule.now,
    };
    if (kind == COMMAND_INFO || client->all->world->options.linearizable_reads) {
        command->read.known = client->all->known[name];
    }
    return command;
}

// Sends the command that has begun last. An XADD ends with the data of its operation.
static PRINTF_LIKE(2, 3) void send_line(struct redis_client *client, const char *format, ...)
{
    struct world *world = client->all->world;
    const struct command *command = &client->commands[client->commands_count - 1];
    char line[LINE_BYTES_MAX];
    uint8_t data[OPERATION_DATA_LENGTH] = {0};
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    if (command->kind == COMMAND_ADD) {
        store_be64(data, world->operations.items[command->operation].produce);
        store_be32(data + EVENT_MARK_LENGTH, command->operation);
    }
    world_trace(world, "redis command", client->index, command->read.machine, command->kind);
    if (world->is_traced) {
        printf("    %s\n", line);
    }
    redis_connection_send(&client->connection, line,
                          bytes_of(data, command->kind == COMMAND_ADD ? sizeof data : 0));
}

// Returns the id of one of the newest entries at any node, or zeros.
static struct event_number choose_id(struct redis_client *client, uint8_t name, unsigned back_max)
{
    struct world *world = client->all->world;
    const struct machine *machine = world->machines[below(client, world->machines_count)];
    const struct history_event *event =
        history_find(&world->history, redis_entry_held(machine, name, below(client, back_max)));
    return event ? event->number : (struct event_number){0};
}

static struct step choose_trim(struct redis_client *client, uint8_t name, enum step_kind kind)
{
    struct event_number id = kind == STEP_TRIM_LENGTH
                                 ? (struct event_number){.number = 2 + below(client, 30)}
                                 : choose_id(client, name, kind == STEP_DELETE ? 10 : 30);
    return (struct step){kind, bytes_of_text(HISTORY_NAMES[name]), .number = id.number,
                         .time_ms = id.time_ms};
}

// Enters the trim in the removal book, and writes its words with a space before each.
static void attach_trim(struct redis_client *client, struct command *command,
                        const struct step *trim, char text_out[64])
{
    struct removal_book *book = &client->all->world->removals;
    command->trim = *trim;
    command->trim_index = book->steps_count;
    removal_book_note_step(book, trim);
    if (trim->kind == STEP_TRIM_LENGTH) {
        snprintf(text_out, 64, " MAXLEN %" PRIu64, trim->number);
    } else {
        snprintf(text_out, 64, "%s " ID_FORMAT, trim->kind == STEP_DELETE ? "" : " MINID",
                 trim->time_ms, trim->number);
    }
}

static uint32_t add_operation(struct redis_client *client, uint8_t name)
{
    struct world *world = client->all->world;
    uint32_t produce;
    do { // an entry has no attributes, so the numbers of produces with one stay unused
        produce = history_new_produce(&world->history, client->connection.machine,
                                      client->connection.life, name, 1);
    } while (event_attribute(produce, 0) != '\0');
    world->history.produces[produce].is_judged = true;
    world->history.produces[produce].writer =
        (uint16_t)(world->producers_count + world->numbered_count + client->index);
    const struct operation operation = {
        .kind = OPERATION_PRODUCE,
        .intent = {.name = name, .expect = EXPECT_ANY},
        .produce = produce,
        .count = 1,
        .machine = client->connection.machine,
        .previous = client->previous,
        .is_redis = true,
        .sent_at = world->schedule.now,
    };
    client->previous = operations_add(&world->operations, &operation);
    return client->previous;
}

// The front end joins equal XADDs that follow each other.
static void send_adds(struct redis_client *client, uint8_t name)
{
    bool has_trim = client->all->world->options.forgets && chance(client, 15);
    struct step trim =
        choose_trim(client, name, chance(client, 60) ? STEP_TRIM_LENGTH : STEP_TRIM_BEFORE);
    do {
        char option[64] = "";
        struct command *command = begin(client, COMMAND_ADD, name);
        command->operation = add_operation(client, name);
        if (has_trim) {
            attach_trim(client, command, &trim, option);
        }
        send_line(client, "XADD %s%s * data", HISTORY_NAMES[name], option);
    } while (client->commands_count < PIPELINE_MAX && chance(client, 40));
}

static void send_trim(struct redis_client *client, uint8_t name)
{
    static const enum step_kind KINDS[] = {STEP_DELETE, STEP_DELETE,      STEP_DELETE,
                                           STEP_DELETE, STEP_TRIM_LENGTH, STEP_TRIM_BEFORE};
    char words[64];
    struct step trim = choose_trim(client, name, KINDS[below(client, 6)]);
    attach_trim(client, begin(client, COMMAND_TRIM, name), &trim, words);
    send_line(client, "%s %s%s", trim.kind == STEP_DELETE ? "XDEL" : "XTRIM", HISTORY_NAMES[name],
              words);
}

static const char *choose_block(struct redis_client *client, struct command *command)
{
    static_assert(BLOCK_MS == 600, "the option is a literal");
    command->blocks = client->all->activity == ACTIVITY_ALL && chance(client, 40);
    return command->blocks ? " BLOCK 600" : "";
}

static void send_read(struct redis_client *client, uint8_t name)
{
    struct command *command = begin(client, COMMAND_READ, name);
    struct redis_read *read = &command->read;
    raise_event(&read->known.added, redis_entry_held(machine_of(client), name, 0));
    if (chance(client, 50)) {
        read->first = choose_id(client, name, 30);
        read->last = chance(client, 25) ? choose_id(client, name, 10) : ID_MAX;
        send_line(client, "XRANGE %s " ID_FORMAT " " ID_FORMAT " COUNT %u", HISTORY_NAMES[name],
                  read->first.time_ms, read->first.number, read->last.time_ms, read->last.number,
                  read->count);
        return;
    }
    struct event_number after =
        chance(client, 50) ? client->cursors[name] : choose_id(client, name, 1);
    read->first = (struct event_number){.number = after.number + 1, .time_ms = after.time_ms};
    send_line(client, "XREAD COUNT %u%s STREAMS %s " ID_FORMAT, read->count,
              choose_block(client, command), HISTORY_NAMES[name], after.time_ms, after.number);
}

static void send_create(struct redis_client *client, uint8_t name)
{
    begin(client, COMMAND_CREATE, name);
    send_line(client, "XGROUP CREATE %s " REDIS_GROUP " %s MKSTREAM", HISTORY_NAMES[name],
              redis_groups_start(client->all->groups, name));
}

static void send_work(struct redis_client *client, uint8_t name)
{
    const char *key = HISTORY_NAMES[name];
    unsigned worker = client->index;
    unsigned kind = below(client, 10);
    unsigned idle_ms = client->all->activity == ACTIVITY_DRAINING ? 0 : below(client, 1000);
    struct command *command = begin(client, kind < 6 ? COMMAND_TAKE : COMMAND_CLAIM, name);
    uint32_t count = command->read.count;
    if (kind < 7) {
        send_line(client, "XREADGROUP GROUP " REDIS_GROUP " w%u COUNT %u%s STREAMS %s %s", worker,
                  count, choose_block(client, command), key, kind < 6 ? ">" : "0");
    } else if (kind < 9) {
        send_line(client, "XAUTOCLAIM %s " REDIS_GROUP " w%u %u 0 COUNT %u", key, worker, idle_ms,
                  count);
    } else {
        struct event_number id = choose_id(client, name, 10);
        send_line(client, "XCLAIM %s " REDIS_GROUP " w%u %u " ID_FORMAT, key, worker, idle_ms,
                  id.time_ms, id.number);
    }
}

static void send_ack(struct redis_client *client, uint8_t name, const struct redis_entries *given)
{
    struct redis_entries finished = {0};
    char ids[LINE_BYTES_MAX];
    size_t length = 0;
    for (uint32_t i = 0; i < given->count; i++) {
        if (client->all->activity == ACTIVITY_DRAINING || chance(client, 80)) {
            struct event_number id =
                history_find(&client->all->world->history, given->events[i])->number;
            length += (size_t)snprintf(ids + length, sizeof ids - length, " " ID_FORMAT, id.time_ms,
                                       id.number);
            finished.events[finished.count++] = given->events[i];
        }
    }
    if (finished.count > 0) {
        redis_groups_finish(client->all->groups, name, &finished);
        begin(client, COMMAND_ACK, name)->entries = finished;
        send_line(client, "XACK %s " REDIS_GROUP "%s", HISTORY_NAMES[name], ids);
    }
}

static void send_pipeline(struct redis_client *client)
{
    uint8_t name =
        (uint8_t)(NAMES_PLAIN + (chance(client, 40) ? 0 : below(client, NAMES_NUMBERED)));
    do {
        unsigned kind = below(client, 100);
        if (client->all->activity == ACTIVITY_DRAINING || kind < 30) {
            send_work(client, name);
        } else if (kind < 55) {
            send_read(client, name);
        } else if (kind < 60) {
            begin(client, COMMAND_INFO, name);
            send_line(client, "XINFO STREAM %s", HISTORY_NAMES[name]);
        } else if (kind < 70 && client->all->world->options.forgets) {
            send_trim(client, name);
        } else if (kind < 97) {
            send_adds(client, name);
        } else {
            send_create(client, name);
        }
    } while (client->commands_count < PIPELINE_MAX && chance(client, 50));
}

// --- Replies -----------------------------------------------------------------------------------

static void disconnect(struct redis_client *client)
{
    struct world *world = client->all->world;
    for (unsigned i = 0; i < client->commands_count; i++) {
        if (client->commands[i].kind == COMMAND_ADD) {
            uint32_t produce = world->operations.items[client->commands[i].operation].produce;
            world->history.produces[produce].state = PRODUCE_UNKNOWN;
        }
    }
    client->commands_count = 0;
    redis_connection_close(&client->connection);
}

static void on_closed(struct redis_connection *connection)
{
    disconnect(container_of(connection, struct redis_client, connection));
}

// Every error but UNKNOWN says that nothing was stored.
static enum wire_error error_of(const struct redis_reply *reply)
{
    static const struct {
        const char *prefix;
        enum wire_error error;
    } ERRORS[] = {
        {"UNKNOWN ", WIRE_UNKNOWN_OUTCOME}, {"TRYAGAIN ", WIRE_NO_LEADER}, {"OOM ", WIRE_DISK_FULL},
        {"WRONGTYPE ", WIRE_REFUSED},       {"NOPERM ", WIRE_DENIED},      {"", WIRE_INTERNAL},
    };
    for (size_t i = 0; i < sizeof ERRORS / sizeof *ERRORS; i++) {
        if (redis_reply_is_error(reply, ERRORS[i].prefix)) {
            return ERRORS[i].error;
        }
    }
    return 0;
}

static void learn(struct redis_client *client, uint8_t name, struct redis_known known)
{
    add_known(&client->known[name], &known);
    add_known(&client->all->known[name], &known);
}

static void take_added(struct redis_client *client, const struct command *command,
                       const struct redis_reply *reply)
{
    struct world *world = client->all->world;
    struct operation *operation = &world->operations.items[command->operation];
    struct history_produce *produce = &world->history.produces[operation->produce];
    operations_answer(&world->operations, command->operation, world->schedule.now);
    operation->error = error_of(reply);
    if (operation->error != 0) {
        bool is_unknown = operation->error == WIRE_UNKNOWN_OUTCOME;
        produce->state = is_unknown ? PRODUCE_UNKNOWN : PRODUCE_REFUSED;
        world_note(world, is_unknown ? RARE_REDIS_UNKNOWN : RARE_REDIS_REFUSED);
        return;
    }
    struct event_number id = redis_id_parse(reply->text);
    operation->verdict = (struct produce_verdict){.outcome = OUTCOME_STORED,
                                                  .first = produce->first,
                                                  .count = 1,
                                                  .number = id.number,
                                                  .time_ms = id.time_ms};
    produce->state = PRODUCE_ACKED;
    produce->told = produce->first;
    produce->nodes_durable = 1;
    world->history.acked++;
    causes_note_acknowledged(world, produce);
    learn(client, command->read.name, (struct redis_known){.added = produce->first});
    voting_watch_answer(&world->voting, operation);
}

static void take_trimmed(struct redis_client *client, const struct command *command)
{
    struct event_number id = {.number = command->trim.number, .time_ms = command->trim.time_ms};
    world_note(client->all->world, RARE_REDIS_TRIMMED);
    if (command->trim.kind == STEP_DELETE) {
        learn(client, command->read.name,
              (struct redis_known){.deleted = id, .deleted_at = command->read.sent_at});
    } else if (command->trim.kind == STEP_TRIM_BEFORE) {
        learn(client, command->read.name,
              (struct redis_known){.first_min = id, .trimmed_at = command->read.sent_at});
    }
}

static void take_read(struct redis_client *client, const struct command *command,
                      const struct redis_entries *entries)
{
    struct world *world = client->all->world;
    struct redis_read read = command->read;
    add_known(&read.known, &client->known[read.name]);
    if (entries->count == 0 && machine_of(client)->frozen_until.ns < read.sent_at.ns) {
        raise_event(&read.known.added, command->awaited);
    }
    redis_reads_add(client->all->reads, &read, entries);
    if (entries->count == 0 || read.is_of_group) {
        return;
    }
    struct event_id last = entries->events[entries->count - 1];
    client->cursors[read.name] = history_find(&world->history, last)->number;
    if (command->blocks && event_id_compare(entries->events[0], command->read.known.added) > 0) {
        world_note(world, RARE_REDIS_WOKEN);
    }
}

static void take_entries(struct redis_client *client, const struct command *command,
                         const struct redis_reply *reply)
{
    struct redis_entries entries;
    if (!redis_entries_parse(client->all->world, &command->read, reply, &entries)) {
        return;
    }
    take_read(client, command, &entries);
    if (command->kind == COMMAND_READ) {
        return;
    }
    if (command->kind == COMMAND_CLAIM && entries.count > 0) {
        world_note(client->all->world, RARE_REDIS_CLAIMED);
    }
    redis_groups_deliver(client->all->groups, &command->read, &entries,
                         command->kind == COMMAND_TAKE);
    send_ack(client, command->read.name, &entries);
}

// A node that reaches a majority knows every acknowledged entry. The answer is judged as an empty
// read of the entries after its last id.
static void take_info(struct redis_client *client, const struct command *command,
                      const struct redis_reply *reply)
{
    struct redis_read read = command->read;
    if (client->all->majority_since_ns[read.machine] >= read.sent_at.ns &&
        !client->all->world->options.linearizable_reads) {
        read.known = client->known[read.name];
    }
    for (uint32_t i = 0; i + 1 < reply->words_count; i++) {
        if (bytes_equal(reply->words[i], bytes_of_text("last-generated-id"))) {
            read.first = redis_id_parse(reply->words[i + 1]);
            read.first.number++;
        }
    }
    redis_reads_add(client->all->reads, &read, &(struct redis_entries){0});
}

// Only administrators have the right to trim.
static void check_rights(const struct redis_client *client, const struct command *command)
{
    unsigned bit = command->read.name + (command->kind == COMMAND_ADD ? ACCESS_WRITES : 0);
    if (client->token && command->kind != COMMAND_HELLO && is_node_alive(client)) {
        access_book_check(client->all->world->access, machine_of(client), client->token->hash,
                          command->trim.name.length > 0 ? ACCESS_ALL : 1U << bit,
                          command->read.sent_at);
    }
}

static void take_error(struct redis_client *client, const struct command *command,
                       const struct redis_reply *reply)
{
    uint8_t name = command->read.name;
    if (command->kind == COMMAND_HELLO) {
        disconnect(client);
    } else if (command->kind == COMMAND_INFO && redis_reply_is_error(reply, "ERR no such key")) {
        take_info(client, command, reply);
    } else if (redis_reply_is_error(reply, "BUSYGROUP ")) {
        client->has_group[name] = true;
    } else if (redis_reply_is_error(reply, "NOGROUP ") && client->has_group[name]) {
        world_violation(client->all->world, "redis",
                        "m%u answers NOGROUP for %s to a client that has created the group there",
                        command->read.machine, HISTORY_NAMES[name]);
    } else if (redis_reply_is_error(reply, "NOGROUP ")) {
        send_create(client, name);
    }
}

static void take_success(struct redis_client *client, const struct command *command,
                         const struct redis_reply *reply)
{
    check_rights(client, command);
    if (command->kind == COMMAND_TRIM && reply->integer > 0) {
        take_trimmed(client, command);
    } else if (command->kind == COMMAND_INFO) {
        take_info(client, command, reply);
    } else if (command->kind == COMMAND_CREATE) {
        client->has_group[command->read.name] = true;
    } else if (command->kind == COMMAND_ACK && reply->integer == command->entries.count) {
        redis_groups_confirm(client->all->groups, command->read.name, &command->entries,
                             command->read.sent_at);
    } else if (command->kind == COMMAND_READ || command->kind == COMMAND_TAKE ||
               command->kind == COMMAND_CLAIM) {
        take_entries(client, command, reply);
    }
}

static void on_reply(struct redis_connection *connection, const struct redis_reply *reply)
{
    struct redis_client *client = container_of(connection, struct redis_client, connection);
    struct world *world = connection->world;
    if (client->commands_count == 0) {
        if (reply->type != '-') { // an error may precede the end of the connection
            world_violation(world, "redis", "m%u sends a reply too many", connection->machine);
        }
        return;
    }
    const struct command command = client->commands[0];
    memmove(client->commands, client->commands + 1, --client->commands_count * sizeof command);
    world_trace(world, "redis reply", client->index, command.kind, reply->words_count);
    if (world->is_traced) {
        printf("    %c%.*s\n", reply->type, (int)reply->text.length, reply->text.data);
    }
    if (command.trim.name.length > 0 && error_of(reply) != WIRE_UNKNOWN_OUTCOME) {
        removal_book_end_steps(&world->removals, command.trim_index, 1);
    }
    if (reply->type != '-') {
        take_success(client, &command, reply);
    }
    if (command.kind == COMMAND_ADD) {
        take_added(client, &command, reply);
    } else if (reply->type == '-') {
        take_error(client, &command, reply);
    }
}

// --- Life --------------------------------------------------------------------------------------

static void connect_anywhere(struct redis_client *client)
{
    struct world *world = client->all->world;
    client->token = tokens_lend(world->tokens);
    client->connection.endpoint.is_guest = client->token != NULL;
    if (!redis_connection_open(&client->connection, below(client, world->machines_count))) {
        return;
    }
    client->began_calm = world->is_calm;
    client->previous = NO_OPERATION;
    memset(client->known, 0, sizeof client->known);
    memset(client->has_group, 0, sizeof client->has_group);
    char token[TOKEN_TEXT_LENGTH + 1] = "";
    if (client->token) {
        token_format(client->token->bytes, token);
    }
    begin(client, COMMAND_HELLO, NAMES_PLAIN);
    send_line(client, "HELLO %u%s%s", 2 + below(client, 2), client->token ? " AUTH user " : "",
              token);
}

// After healing a client waits for as long as its node runs, so a lost command fails the run.
static bool wants_to_leave(struct redis_client *client)
{
    const struct world *world = client->all->world;
    if (world->is_calm && (!client->began_calm || !is_node_alive(client))) {
        return true;
    }
    if (client->commands_count == 0) {
        return chance(client, 12);
    }
    int64_t waited_ns = world->schedule.now.ns - client->commands[0].read.sent_at.ns;
    return !world->is_calm && (chance(client, 4) || waited_ns > (int64_t)PATIENCE_MS * NS_PER_MS);
}

static void note_awaited(struct redis_client *client)
{
    struct command *command = &client->commands[0];
    int64_t waited_ns = client->all->world->schedule.now.ns - command->read.sent_at.ns;
    if (client->commands_count > 0 && command->kind == COMMAND_READ && command->blocks &&
        waited_ns < (int64_t)(BLOCK_MS - WAKE_MS) * NS_PER_MS && is_node_alive(client)) {
        command->awaited = redis_entry_held(machine_of(client), command->read.name, 0);
    }
}

static void on_next(struct happening *happening)
{
    struct redis_client *client = container_of(happening, struct redis_client, next);
    struct world *world = client->all->world;
    enum activity activity = client->all->activity;
    note_awaited(client);
    if (wants_to_leave(client)) {
        disconnect(client);
    }
    if (activity == ACTIVITY_NONE && client->commands_count == 0) {
        return;
    }
    if (!redis_connection_is_open(&client->connection)) {
        connect_anywhere(client);
    }
    // A client with a token waits for HELLO, or its commands might run without the token.
    bool may_send = client->commands_count == 0 ||
                    (client->commands_count == 1 && client->commands[0].kind == COMMAND_HELLO &&
                     !client->token);
    if (may_send && activity != ACTIVITY_NONE && redis_connection_is_open(&client->connection)) {
        send_pipeline(client);
    }
    unsigned think_ms =
        activity == ACTIVITY_DRAINING ? DRAIN_THINK_MS : world->options.numbered_think_ms;
    schedule_set(&world->schedule, happening,
                 world_after(world, 1000LL * below(client, 2000 * think_ms)));
}

struct redis_clients *redis_clients_new(struct world *world)
{
    struct redis_clients *clients = memory_new(1, sizeof *clients);
    clients->world = world;
    clients->reads = redis_reads_new(world);
    clients->groups = redis_groups_new(world);
    random_init(&clients->random, world->options.seed ^ RANDOM_SALT);
    for (unsigned i = 0; i < REDIS_CLIENTS; i++) {
        clients->clients[i] = (struct redis_client){
            .connection = {.world = world, .take = on_reply, .closed = on_closed},
            .all = clients,
            .index = i,
            .next.happen = on_next,
        };
    }
    return clients;
}

void redis_clients_free(struct redis_clients *clients)
{
    for (unsigned i = 0; i < REDIS_CLIENTS; i++) {
        schedule_clear(&clients->world->schedule, &clients->clients[i].next);
        redis_connection_deinit(&clients->clients[i].connection);
    }
    redis_reads_free(clients->reads);
    redis_groups_free(clients->groups);
    free(clients);
}

static void set_activity(struct redis_clients *clients, enum activity activity)
{
    struct world *world = clients->world;
    clients->activity = activity;
    for (unsigned i = 0; i < REDIS_CLIENTS && world->options.redis; i++) {
        schedule_set(&world->schedule, &clients->clients[i].next, world_after_ms(world, 1 + i));
    }
}

void redis_clients_start(struct redis_clients *clients)
{
    set_activity(clients, ACTIVITY_ALL);
}

void redis_clients_stop(struct redis_clients *clients)
{
    set_activity(clients, ACTIVITY_NONE);
}

void redis_clients_look(struct redis_clients *clients, const struct machine *machine)
{
    if (!clients->world->options.redis || machine->is_trial) {
        return;
    }
    int64_t *since_ns = &clients->majority_since_ns[machine->index];
    if (!service_can_ask_majority(machine->service)) {
        *since_ns = INT64_MAX;
    } else if (*since_ns == INT64_MAX) {
        *since_ns = clients->world->schedule.now.ns;
    }
    redis_groups_look(clients->groups, machine);
}

// --- After healing -----------------------------------------------------------------------------

static struct event_id find_unfinished(struct world *world)
{
    struct event_id id = {0};
    for (unsigned name = NAMES_PLAIN; name < NAMES_UNTIMED && event_id_is_none(id); name++) {
        id = redis_groups_find_unfinished(world->redis->groups, (uint8_t)name);
    }
    return id;
}

static bool is_all_finished(struct world *world)
{
    return world->machines[0]->is_up && event_id_is_none(find_unfinished(world));
}

static bool is_all_answered(struct world *world)
{
    bool is_answered = true;
    for (unsigned i = 0; i < REDIS_CLIENTS; i++) {
        is_answered &= world->redis->clients[i].commands_count == 0;
    }
    return is_answered;
}

bool redis_clients_drain(struct redis_clients *clients)
{
    struct world *world = clients->world;
    set_activity(clients, ACTIVITY_DRAINING);
    if (world_pass_until(world, is_all_finished, DRAIN_MS, POLL_MS) < 0) {
        struct event_id id =
            world->machines[0]->is_up ? find_unfinished(world) : (struct event_id){0};
        world_violation(world, "redis",
                        "no worker of its group gets event %" PRIu64 ".%u in %d ms after healing",
                        id.counter, id.actor, DRAIN_MS);
    }
    redis_clients_stop(clients);
    if (world_pass_until(world, is_all_answered, DRAIN_MS, POLL_MS) < 0) {
        world_violation(world, "redis", "a command gets no reply in %d ms after healing", DRAIN_MS);
    }
    return world_pass(world, CHECKPOINT_MS);
}

void redis_clients_check(const struct redis_clients *clients)
{
    if (clients->world->options.redis) {
        redis_reads_check(clients->reads);
    }
}
