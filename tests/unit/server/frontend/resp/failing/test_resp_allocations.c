// Every allocation of the Redis front end fails once, one at a time. The client then gets the right
// reply, an error that names the cause, or the end of the connection. It never waits for ever.

#include "tests/unit/check_main.h"
#include "tests/unit/server/frontend/resp/resp_fixture.h"

static struct resp_fixture fixture;

#define ALLOCATIONS_ARE_COUNTED fixture.is_in_frontend
#include "tests/unit/client/failing/failing_allocations.h"

#define STREAM "{\"stream\":\"8f14e45f-ceea-467f-a0e6-1b3c5d7e9f02\""
#define EVENTS ",\"events\":[{\"type\":\"t\",\"data\":\"e30=\",\"metadata\":\"m\"}]}"

static const char *const COMMANDS[] = {
    "XADD /a * k v;XADD /a * data x;XADD /a MAXLEN 5 * k w",
    "XRANGE /a - +;XREVRANGE /a + - COUNT 1;XLEN /a",
    "XREAD STREAMS /a /b 0 0",
    "XREAD BLOCK 1 STREAMS /a /b 0 0;XREAD BLOCK 1 STREAMS /a $",
    "XINFO STREAM /a;EXISTS /a /b;TYPE /a;SCAN 0",
    "XGROUP CREATE /a g 0",
    "XREADGROUP GROUP g c COUNT 2 STREAMS /a >",
    "XREADGROUP GROUP g c STREAMS /a 0;XPENDING /a g;XPENDING /a g - + 9",
    "XCLAIM /a g d 0 ID;XAUTOCLAIM /a g d 0 0",
    "XINFO GROUPS /a;XINFO CONSUMERS /a g",
    "MULTI;XACK /a g ID;XLEN /a;EXEC",
    "MULTI;XADD /a * k v;XTRIM /b MAXLEN 1;EXEC",
    "XDEL /a ID;DEL /a",
    "PUBLISH s name data;LAST-EVENT-NUMBER s;STREAM-NAMES",
    ("ADD " STREAM EVENTS),
    ("GET " STREAM "};GETALL {};LISTSTREAMS;CHECKSUM;EVENTCOUNT"),
    "SUBSCRIBE s:0",
    "RESET",
    "HELLO 3 SETNAME shop",
    "CLIENT GETNAME;INFO;ECHO a",
};
enum { COMMANDS_COUNT = sizeof COMMANDS / sizeof *COMMANDS };

static char *expected[COMMANDS_COUNT];

// Sends the commands with the id of the first entry in place of ID, and gives the leader time.
static void say(struct resp_client *client, const char *commands)
{
    char text[200];
    const char *place = strstr(commands, " ID");
    if (place != NULL) {
        const char *id = strchr(expected[0], '\n') + 1;
        snprintf(text, sizeof text, "%.*s %.*s%s", (int)(place - commands), commands,
                 (int)strcspn(id, "\r"), id, place + strlen(" ID"));
    }
    resp_client_say(client, place != NULL ? text : commands);
    for (unsigned i = 0; i < 3; i++) {
        resp_client_pass_ms(client, 500);
    }
}

// Returns false if the failure has changed the reply.
static bool check_reply(struct resp_client *client, size_t index)
{
    const char *reply = resp_client_take(client);
    if (failing == 0) {
        ck_assert_msg(reply[0] != '\0' && reply[0] != '-' && strstr(reply, "\n-") == NULL, "%s: %s",
                      COMMANDS[index], reply);
        expected[index] = strdup(reply);
        return true;
    }
    bool is_same = strcmp(reply, expected[index]) == 0;
    ck_assert_msg(is_same || client->has_ended || strstr(reply, "memory") != NULL,
                  "allocation %" PRIu64 ", %s: %s", failing, COMMANDS[index], reply);
    return is_same && !client->has_ended;
}

static void converse(void)
{
    struct resp_client client;
    resp_fixture_init(&fixture);
    allocations = 0;
    resp_client_open(&client, &fixture);
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        say(&client, COMMANDS[i]);
        if (!check_reply(&client, i)) {
            break;
        }
    }
    resp_client_close(&client);
    resp_fixture_deinit(&fixture);
}

START_TEST(each_allocation_may_fail)
{
    converse();
    uint64_t count = allocations;
    ck_assert_uint_gt(count, 100);
    for (failing = 1; failing <= count; failing++) {
        converse();
    }
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        free(expected[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/resp_allocations");
    suite_add(suite, each_allocation_may_fail);
    return check_main(suite);
}
