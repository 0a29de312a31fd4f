// Each administrator and guest has one connection at a time, and a generator that all of them
// share, so that nothing else depends on it.
#include "tests/simulation/clients/tokens.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "proto/model/access/rights.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RANDOM_SALT = 0x70ce25,
    ADMINISTRATORS = 2,
    VISITORS = 5, // the others are guests
    TOKENS_MAX = 12,
    PATIENCE_MS = 3000, // of an administrator
    REQUEST_ID = 2,
    TRIAL_ID = 3,
};

struct visitor {
    struct plain_client client;
    struct tokens *tokens;
    struct happening next;
    struct token *token; // NULL: none
};

struct tokens {
    struct world *world;
    struct random random;
    struct token known[TOKENS_MAX];
    unsigned count;
    struct visitor visitors[VISITORS];
    unsigned tried; // pairs of a machine and a token, or none
};

static unsigned below(struct tokens *tokens, unsigned bound)
{
    return (unsigned)random_below(&tokens->random, bound);
}

static struct visitor *visitor_of(struct plain_client *client)
{
    return container_of(client, struct visitor, client);
}

static void set_next(struct visitor *visitor, int64_t ms)
{
    struct world *world = visitor->tokens->world;
    schedule_set(&world->schedule, &visitor->next, world_after_ms(world, ms));
}

static void on_closed(struct plain_client *client)
{
}

// --- Administrators ----------------------------------------------------------------------------

static const char *const ENTRIES[] = {"/orders/**",  "/orders/eu/**", "/users/2", "/users/**",
                                      "/metrics/**", "/log",          "**"};
enum { ENTRIES_COUNT = sizeof ENTRIES / sizeof *ENTRIES };

static void choose_rights(struct tokens *tokens, struct buffer *out)
{
    struct rights rights = {.is_admin = below(tokens, 100) < 5};
    for (unsigned i = 0; i < ENTRIES_COUNT; i++) {
        struct filter_entry entry = rights_entry(bytes_of_text(ENTRIES[i]));
        if (below(tokens, 100) < 30) {
            rights.consume.entries[rights.consume.count++] = entry;
        }
        if (below(tokens, 100) < 30) {
            rights.produce.entries[rights.produce.count++] = entry;
        }
    }
    memory_must(rights_encode(&rights, out));
}

static enum access_request_kind choose_change(struct tokens *tokens)
{
    unsigned dice = below(tokens, 100);
    if (tokens->count == 0 || (dice < 30 && tokens->count < TOKENS_MAX)) {
        return ACCESS_ADD;
    }
    return dice < 60   ? ACCESS_CHANGE
           : dice < 70 ? ACCESS_REMOVE
           : dice < 92 ? ACCESS_ON
                       : ACCESS_OFF;
}

static void administer(struct visitor *visitor, enum access_request_kind which, unsigned number)
{
    struct tokens *tokens = visitor->tokens;
    struct buffer rights = {0};
    struct request request = {.kind = REQUEST_ACCESS, .id = REQUEST_ID};
    request.access.which = which;
    visitor->token = &tokens->known[number];
    snprintf(visitor->token->name, sizeof visitor->token->name, "t%u", number);
    if (which <= ACCESS_REMOVE) {
        request.access.name = bytes_of_text(visitor->token->name);
    }
    if (which <= ACCESS_CHANGE) {
        choose_rights(tokens, &rights);
        request.access.rights = buffer_bytes(&rights);
    }
    world_trace(tokens->world, "administer", which, number, visitor->client.machine);
    plain_client_send(&visitor->client, &request);
    buffer_deinit(&rights);
}

static bool go_to_any_machine(struct visitor *visitor)
{
    struct tokens *tokens = visitor->tokens;
    plain_client_close(&visitor->client);
    if (tokens->world->is_calm) {
        return false;
    }
    set_next(visitor, PATIENCE_MS);
    return plain_client_connect(&visitor->client, below(tokens, tokens->world->machines_count));
}

static void on_administer(struct happening *happening)
{
    struct visitor *visitor = container_of(happening, struct visitor, next);
    struct tokens *tokens = visitor->tokens;
    if (!go_to_any_machine(visitor)) {
        return;
    }
    enum access_request_kind which = choose_change(tokens);
    unsigned number = which == ACCESS_ADD ? tokens->count++ : below(tokens, tokens->count);
    administer(visitor, which, number);
    // The other administrator changes the token at the same moment, and the removal must win.
    struct visitor *other = &tokens->visitors[visitor == tokens->visitors];
    if (which == ACCESS_REMOVE && below(tokens, 100) < 70 && go_to_any_machine(other)) {
        administer(other, ACCESS_CHANGE, number);
    }
}

static void administrator_take(struct plain_client *client, const struct reply *reply)
{
    struct visitor *visitor = visitor_of(client);
    struct token *token = visitor->token;
    if (reply->kind == REPLY_HELLO) {
        return;
    }
    if (client->world->is_traced) {
        struct bytes text = reply->kind == REPLY_ACCESS ? reply->access.text : reply->error.text;
        printf("    %.*s\n", (int)text.length, (const char *)text.data);
    }
    if (reply->kind == REPLY_ACCESS && reply->access.token.length == sizeof token->bytes) {
        memcpy(token->bytes, reply->access.token.data, sizeof token->bytes);
        memory_must(sha256(reply->access.token, token->hash));
        token->is_known = true;
    }
    set_next(visitor, 100 + below(visitor->tokens, 2000));
}

// --- Guests ------------------------------------------------------------------------------------

static bool is_valid(const struct world *world, unsigned index, const struct token *token)
{
    const struct machine *machine = world->machines[index];
    const uint8_t *hash = token ? token->hash : NULL;
    return machine->is_up && (access_book_rights(world->access, machine, hash) & ACCESS_VALID);
}

static bool enter(struct visitor *visitor, unsigned machine, struct token *token)
{
    visitor->token = token;
    visitor->client.token = token ? bytes_of(token->bytes, sizeof token->bytes) : bytes_of(NULL, 0);
    return plain_client_connect(&visitor->client, machine);
}

// A node that has heard of an ON stays closed until it holds one. If every copy of that ON is lost,
// the operator turns access on again, as the alarm access_closed says.
static bool replace_lost_on(struct tokens *tokens, unsigned index)
{
    const struct machine *machine = tokens->world->machines[index];
    struct visitor *administrator = &tokens->visitors[0];
    if (!machine->is_up || !machine->service->cluster->access.is_closed ||
        !access_book_is_lost(tokens->world->access, &machine->service->cluster->access.heard)) {
        return false;
    }
    plain_client_close(&administrator->client);
    if (plain_client_connect(&administrator->client, index)) {
        set_next(administrator, PATIENCE_MS);
        administer(administrator, ACCESS_ON, 0);
    }
    return true;
}

// The first guest tries all tokens on all machines, the others have gone.
static void try_next(struct visitor *visitor)
{
    struct tokens *tokens = visitor->tokens;
    unsigned places = tokens->count + 1;
    unsigned number = tokens->tried % places;
    struct token *token = number < tokens->count ? &tokens->known[number] : NULL;
    if (visitor != &tokens->visitors[ADMINISTRATORS] ||
        tokens->tried == places * tokens->world->machines_count) {
        return;
    }
    if (replace_lost_on(tokens, tokens->tried / places)) {
        tokens->tried = 0;
        set_next(visitor, PATIENCE_MS);
        return;
    }
    if (token && !token->is_known) {
        tokens->tried++;
    } else if (enter(visitor, tokens->tried / places, token)) {
        // Needs a token, and no right.
        struct request get = {.kind = REQUEST_GET, .id = TRIAL_ID};
        get.get.event = (struct event_id){.counter = 1, .actor = 1};
        plain_client_send(&visitor->client, &get);
    }
    set_next(visitor, 20);
}

static void on_visit(struct happening *happening)
{
    struct visitor *visitor = container_of(happening, struct visitor, next);
    struct tokens *tokens = visitor->tokens;
    struct world *world = tokens->world;
    plain_client_close(&visitor->client);
    if (world->is_calm) {
        try_next(visitor);
        return;
    }
    struct token *token = &tokens->known[below(tokens, TOKENS_MAX)];
    if (enter(visitor, below(tokens, world->machines_count), token->is_known ? token : NULL)) {
        struct request request = {.kind = REQUEST_SUBSCRIBE, .id = REQUEST_ID};
        request.subscribe.entries[0] = rights_entry(bytes_of_text(ENTRIES[below(tokens, 7)]));
        request.subscribe.entries_count = below(tokens, 2);
        request.subscribe.start = below(tokens, 3) == 0 ? START_BEGINNING : START_END;
        plain_client_send(&visitor->client, &request);
    }
    set_next(visitor, 100 + below(tokens, 6000));
}

static void take_events(struct visitor *visitor, const struct reply *reply)
{
    struct world *world = visitor->tokens->world;
    const struct machine *machine = world->machines[visitor->client.machine];
    struct events events;
    struct received_event event;
    struct buffer scratch = {0};
    uint32_t names = 0;
    events_init(&events, reply->events, reply->kind == DELIVERY_CHUNKS, &scratch, NULL);
    while (events_next(&events, &event) == 0) {
        for (unsigned i = 0; i < NAMES_UNTIMED; i++) {
            names |= (uint32_t)bytes_equal(event.fields.name, bytes_of_text(HISTORY_NAMES[i])) << i;
        }
    }
    buffer_deinit(&scratch);
    if (machine->is_up && machine->life == visitor->client.life) {
        struct instant sent_at = world_after(world, -network_delay_ns(&visitor->client.endpoint));
        access_book_check(world->access, machine, visitor->token ? visitor->token->hash : NULL,
                          names, sent_at);
    }
}

static void guest_take(struct plain_client *client, const struct reply *reply)
{
    struct visitor *visitor = visitor_of(client);
    struct world *world = client->world;
    if (reply->kind == DELIVERY_CHUNKS || reply->kind == DELIVERY_SLICES) {
        take_events(visitor, reply);
    } else if (reply->id == TRIAL_ID) {
        bool is_served = reply->kind != REPLY_ERROR || reply->error.code == WIRE_NOT_FOUND;
        visitor->tokens->tried += world->machines[client->machine]->branch ||
                                  is_served == is_valid(world, client->machine, visitor->token);
        set_next(visitor, 1);
    }
}

// --- The end -----------------------------------------------------------------------------------

static bool has_end(const struct access_fold *fold, const struct access_end *end)
{
    for (size_t i = 0; i < fold->ended_slots; i++) {
        if (uuid_equal(&fold->ended[i].id, &end->id)) {
            return event_id_compare(fold->ended[i].latest, end->latest) == 0;
        }
    }
    return false;
}

static bool is_same_table(const struct machine *a, const struct machine *b)
{
    const struct access_fold *one = &a->service->cluster->access.fold;
    const struct access_fold *other = &b->service->cluster->access.fold;
    if (a->branch || b->branch) {
        return true; // until it starts again
    }
    bool is_same = one->count == other->count && one->ended_count == other->ended_count;
    for (uint32_t i = 0; i < one->count && is_same; i++) {
        is_same = uuid_equal(&one->entries[i].id, &other->entries[i].id) &&
                  event_id_compare(one->entries[i].latest, other->entries[i].latest) == 0;
    }
    for (size_t i = 0; i < one->ended_slots && is_same; i++) {
        is_same = uuid_is_zero(&one->ended[i].id) || has_end(other, &one->ended[i]);
    }
    return is_same;
}

bool check_tokens_are_tried(struct world *world)
{
    const struct tokens *tokens = world->tokens;
    bool is_same =
        !world->options.access || tokens->tried == (tokens->count + 1) * world->machines_count;
    for (unsigned i = 1; i < world->machines_count && is_same && world->options.access; i++) {
        is_same = world->machines[0]->is_up && world->machines[i]->is_up &&
                  is_same_table(world->machines[0], world->machines[i]);
    }
    return is_same;
}

void check_tokens_failed(struct world *world, int64_t waited_ms)
{
    const struct tokens *tokens = world->tokens;
    unsigned machine = tokens->tried / (tokens->count + 1);
    unsigned number = tokens->tried % (tokens->count + 1);
    if (machine == world->machines_count) {
        world_violation(world, "access", "not all machines have the same tokens after %lld ms",
                        (long long)waited_ms);
        return;
    }
    const struct token *token = number < tokens->count ? &tokens->known[number] : NULL;
    world_violation(world, "access", "m%u still %s who comes with %s after %lld ms", machine,
                    is_valid(world, machine, token) ? "refuses" : "serves",
                    token ? token->name : "no token", (long long)waited_ms);
}

// --- Life --------------------------------------------------------------------------------------

static const struct plain_client_ops ADMINISTRATOR_OPS = {.take = administrator_take,
                                                          .closed = on_closed};
static const struct plain_client_ops GUEST_OPS = {.take = guest_take, .closed = on_closed};

struct tokens *tokens_new(struct world *world)
{
    struct tokens *tokens = memory_new(1, sizeof *tokens);
    tokens->world = world;
    random_init(&tokens->random, world->options.seed ^ RANDOM_SALT);
    for (unsigned i = 0; i < VISITORS; i++) {
        struct visitor *visitor = &tokens->visitors[i];
        bool is_guest = i >= ADMINISTRATORS;
        visitor->tokens = tokens;
        visitor->next.happen = is_guest ? on_visit : on_administer;
        plain_client_init(&visitor->client, world, is_guest ? &GUEST_OPS : &ADMINISTRATOR_OPS,
                          is_guest ? "guest" : "administrator");
        visitor->client.endpoint.is_guest = is_guest;
    }
    return tokens;
}

void tokens_free(struct tokens *tokens)
{
    for (unsigned i = 0; i < VISITORS; i++) {
        schedule_clear(&tokens->world->schedule, &tokens->visitors[i].next);
        plain_client_deinit(&tokens->visitors[i].client);
    }
    free(tokens);
}

void tokens_start(struct tokens *tokens)
{
    for (unsigned i = 0; i < VISITORS && tokens->world->options.access; i++) {
        set_next(&tokens->visitors[i], 500 + below(tokens, 3000));
    }
}

const struct token *tokens_lend(struct tokens *tokens)
{
    if (!tokens->world->options.access || tokens->world->is_calm) {
        return NULL;
    }
    const struct token *token = &tokens->known[below(tokens, TOKENS_MAX)];
    return token->is_known ? token : NULL;
}
