// Uses a server through hiredis: hiredis PORT PASSWORD. See test_redis_clients.py.
// The program is short-lived, so it frees nothing.
#include <assert.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PIPELINED = 1000 };

static redisReply *of_type(int type, redisReply *reply)
{
    assert(reply);
    if (reply->type != type) {
        fprintf(stderr, "expected type %d, got %d: %s\n", type, reply->type, reply->str);
        exit(1);
    }
    return reply;
}

#define CALL(type, ...) of_type(REDIS_REPLY_##type, redisCommand(__VA_ARGS__))

static redisReply *next_reply(redisContext *client, int type)
{
    void *reply = NULL;
    redisGetReply(client, &reply);
    return of_type(type, reply);
}

static redisContext *connect_with(int port, const char *password)
{
    redisContext *client = redisConnect("127.0.0.1", port);
    assert(client && !client->err);
    assert(strncmp(CALL(ERROR, client, "XLEN /app/orders")->str, "NOAUTH", 6) == 0);
    assert(strncmp(CALL(ERROR, client, "AUTH wrong")->str, "WRONGPASS", 9) == 0);
    CALL(STATUS, client, "AUTH %s", password);
    return client;
}

static void expect_only_entry(const redisReply *streams, const char *id)
{
    const redisReply *entries = streams->element[0]->element[1];
    assert(entries->elements == 1 && strcmp(entries->element[0]->element[0]->str, id) == 0);
}

static void block(redisContext *reader, redisContext *writer, const char *last_id)
{
    CALL(NIL, reader, "XREAD BLOCK 10 STREAMS /app/orders $");
    redisAppendCommand(reader, "XREAD BLOCK 0 STREAMS /app/orders %s", last_id);
    int is_sent = 0;
    redisBufferWrite(reader, &is_sent);
    assert(is_sent);
    CALL(STATUS, writer, "PING");
    const char *id = CALL(STRING, writer, "XADD /app/orders * n 2")->str;
    expect_only_entry(next_reply(reader, REDIS_REPLY_ARRAY), id);
}

static void pipeline(redisContext *client)
{
    for (int n = 0; n < PIPELINED; n++) {
        redisAppendCommand(client, "XADD /app/piped * n %d", n);
        redisAppendCommand(client, n % 100 ? "PING" : "XLEN /app/piped");
    }
    for (int n = 0; n < PIPELINED; n++) {
        next_reply(client, REDIS_REPLY_STRING);
        const redisReply *reply =
            next_reply(client, n % 100 ? REDIS_REPLY_STATUS : REDIS_REPLY_INTEGER);
        assert(n % 100 || reply->integer == n + 1);
    }
}

int main(int argc, char **argv)
{
    assert(argc == 3);
    const int port = (int)strtol(argv[1], NULL, 10);
    redisContext *client = connect_with(port, argv[2]);

    const char binary[] = {0, '\r', '\n', -1};
    const char *id = CALL(STRING, client, "XADD /app/orders * b %b", binary, sizeof binary)->str;
    const redisReply *value =
        CALL(ARRAY, client, "XRANGE /app/orders - +")->element[0]->element[1]->element[1];
    assert(value->len == sizeof binary && memcmp(value->str, binary, sizeof binary) == 0);

    block(connect_with(port, argv[2]), client, id);
    pipeline(client);

    CALL(STATUS, client, "XGROUP CREATE /app/orders mail 0");
    expect_only_entry(CALL(ARRAY, client, "XREADGROUP GROUP mail a COUNT 1 STREAMS /app/orders >"),
                      id);
    expect_only_entry(CALL(ARRAY, client, "XREADGROUP GROUP mail a STREAMS /app/orders 0"), id);
    assert(CALL(INTEGER, client, "XACK /app/orders mail %s", id)->integer == 1);

    puts("restart");
    fflush(stdout);
    getchar();
    assert(redisReconnect(client) == REDIS_OK);
    CALL(STATUS, client, "AUTH %s", argv[2]);
    CALL(STRING, client, "XADD /app/orders * n 3");
    assert(CALL(INTEGER, client, "XLEN /app/orders")->integer == 3);
    puts("done");
    return 0;
}
