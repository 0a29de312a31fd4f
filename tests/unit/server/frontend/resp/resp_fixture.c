#include "tests/unit/server/frontend/resp/resp_fixture.h"

#include "proto/model/access/token.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/given_access.h"

void resp_fixture_init(struct resp_fixture *fixture)
{
    *fixture =
        (struct resp_fixture){.shared.budget_bytes = SIZE_MAX, .settings.shared = &fixture->shared};
    cluster_fixture_init(&fixture->cluster, 1, 1);
    cluster_node_open(&fixture->cluster, 0, 0, NULL);
    cluster_pass_ms(&fixture->cluster, 100);
}

void resp_fixture_deinit(struct resp_fixture *fixture)
{
    ck_assert_uint_eq(fixture->shared.used_bytes, 0);
    for (size_t i = 0; i < LARGE_ENTRIES_BUCKETS; i++) {
        ck_assert_ptr_null(fixture->shared.large_entries.buckets[i]);
    }
    cluster_fixture_deinit(&fixture->cluster);
}

void resp_fixture_need_token(struct resp_fixture *fixture, bool has_token)
{
    uint8_t bytes[TOKEN_LENGTH];
    struct given_token token = {.rights.is_admin = true};
    ck_assert_int_eq(token_parse(RESP_TOKEN, bytes, NULL), 0);
    ck_assert_int_eq(sha256(bytes_of(bytes, sizeof bytes), token.hash), 0);
    give_access(fixture->cluster.nodes[0].node, true, false, &token, has_token ? 1 : 0);
    cluster_settle(&fixture->cluster);
}

void resp_client_open(struct resp_client *client, struct resp_fixture *fixture)
{
    const struct frontend_config config = {.service = fixture->cluster.nodes[0].service,
                                           .peer_name = "test",
                                           .owner = client,
                                           .is_local = true,
                                           .settings = &fixture->settings};
    *client = (struct resp_client){.fixture = fixture};
    fixture->is_in_frontend = true;
    client->has_ended = FRONTEND_RESP.open(&config, &client->frontend) != 0;
    fixture->is_in_frontend = false;
}

void resp_client_close(struct resp_client *client)
{
    if (client->frontend != NULL) {
        client->fixture->is_in_frontend = true;
        FRONTEND_RESP.close(client->frontend);
        client->fixture->is_in_frontend = false;
    }
    buffer_deinit(&client->unfed);
    buffer_deinit(&client->received);
    client->fixture->cluster.nodes[0].is_woken = true;
    cluster_settle(&client->fixture->cluster);
}

static bool feed(struct resp_client *client)
{
    struct resp_fixture *fixture = client->fixture;
    size_t taken = 0;
    if (client->unfed.length == 0 || client->has_ended) {
        return false;
    }
    fixture->is_in_frontend = true;
    int err = FRONTEND_RESP.feed(client->frontend, buffer_bytes(&client->unfed),
                                 fixture->cluster.now, &taken, &client->wanted);
    fixture->is_in_frontend = false;
    client->has_ended = err < 0;
    buffer_consume(&client->unfed, taken);
    return taken > 0;
}

static bool receive(struct resp_client *client)
{
    struct iovec piece;
    client->fixture->is_in_frontend = true;
    size_t count = FRONTEND_RESP.peek(client->frontend, &piece, 1);
    client->fixture->is_in_frontend = false;
    if (count == 0 || client->is_deaf) {
        return false;
    }
    ck_assert_int_eq(buffer_append(&client->received, bytes_of(piece.iov_base, piece.iov_len)), 0);
    FRONTEND_RESP.sent(client->frontend, piece.iov_len);
    return true;
}

static bool tick(struct resp_client *client)
{
    struct instant now = client->fixture->cluster.now;
    if (client->has_ended || !instant_reached(FRONTEND_RESP.deadline(client->frontend), now)) {
        return false;
    }
    client->fixture->is_in_frontend = true;
    client->has_ended = FRONTEND_RESP.tick(client->frontend, now) < 0;
    client->fixture->is_in_frontend = false;
    return true;
}

// A round in which nothing is sent or received may still submit a request, whose reply may cause
// the next request. So it takes many quiet rounds to know that nothing moves.
void resp_client_run(struct resp_client *client)
{
    enum { QUIET_ROUNDS = 20, ROUNDS_MAX = 100000 };
    struct cluster_fixture *cluster = &client->fixture->cluster;
    unsigned quiet = client->frontend != NULL ? 0 : QUIET_ROUNDS;
    for (unsigned round = 0; quiet < QUIET_ROUNDS; round++) {
        ck_assert_msg(round < ROUNDS_MAX, "the connection does not come to rest");
        bool moves = feed(client);
        cluster->nodes[0].is_woken = true;
        cluster_settle(cluster);
        moves |= receive(client);
        moves |= tick(client);
        quiet = moves ? 0 : quiet + 1;
    }
}

void resp_client_pass_ms(struct resp_client *client, unsigned ms)
{
    cluster_pass_ms(&client->fixture->cluster, ms);
    resp_client_run(client);
}

static void add(struct resp_client *client, struct bytes bytes)
{
    ck_assert_int_eq(buffer_append(&client->unfed, bytes), 0);
}

static void add_header(struct resp_client *client, char type, size_t count)
{
    char header[32];
    snprintf(header, sizeof header, "%c%zu\r\n", type, count);
    add(client, bytes_of_text(header));
}

static void add_word(struct resp_client *client, struct bytes word)
{
    add_header(client, '$', word.length);
    add(client, word);
    add(client, bytes_of_text("\r\n"));
}

// Adds the first command of the text, and announces so many more words. Returns its end.
static const char *add_command(struct resp_client *client, const char *text, size_t more_words)
{
    const char *end = strchrnul(text, ';');
    size_t count = 1;
    for (const char *at = text; at < end; at++) {
        count += *at == ' ';
    }
    add_header(client, '*', count + more_words);
    for (size_t i = 0; i < count; i++) {
        size_t length = strcspn(text, " ;");
        add_word(client, bytes_of(text, length));
        text += length + 1;
    }
    return end;
}

void resp_client_send(struct resp_client *client, const char *text)
{
    add(client, bytes_of_text(text));
    resp_client_run(client);
}

void resp_client_say(struct resp_client *client, const char *commands)
{
    const char *end = add_command(client, commands, 0);
    while (*end != '\0') {
        end = add_command(client, end + 1, 0);
    }
    resp_client_run(client);
}

void resp_client_say_long(struct resp_client *client, const char *command, size_t length,
                          unsigned count)
{
    char *word = malloc(length);
    ck_assert_ptr_nonnull(word);
    memset(word, 'x', length);
    for (unsigned i = 0; i < count; i++) {
        add_command(client, command, 1);
        add_word(client, bytes_of(word, length));
    }
    free(word);
    resp_client_run(client);
}

const char *resp_client_take(struct resp_client *client)
{
    ck_assert_int_eq(buffer_append(&client->received, bytes_of("", 1)), 0);
    client->received.length = 0;
    return (const char *)client->received.data;
}
