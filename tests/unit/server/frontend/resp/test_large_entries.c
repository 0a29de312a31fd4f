// Replies share the fields of large entries, and have the same bytes as if they were copied.

#include "proto/base/limits.h"
#include "tests/unit/allocated_bytes.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/frontend/resp/resp_fixture.h"

enum { VALUE_BYTES = 60000, READERS = 20, READER_BYTES_MAX = 8192 };

static struct resp_fixture fixture;
static struct resp_client writer;

static void begin(void)
{
    resp_fixture_init(&fixture);
    resp_client_open(&writer, &fixture);
    resp_client_say_long(&writer, "XADD /a * f", VALUE_BYTES, 2);
    resp_client_say(&writer, "XADD /a * f small;XADD /b * f small");
    resp_client_say_long(&writer, "XADD /a * data", LARGE_ENTRY_BYTES_MIN, 1);
    resp_client_say_long(&writer, "XADD /b * f", VALUE_BYTES, 1);
    resp_client_pass_ms(&writer, 500);
    ck_assert_ptr_null(strstr(resp_client_take(&writer), "\n-"));
}

static void end(void)
{
    resp_client_close(&writer);
    resp_fixture_deinit(&fixture);
}

START_TEST(readers_that_do_not_read_share_one_copy)
{
    static struct resp_client readers[READERS];
    size_t before = 0;
    begin();
    for (size_t i = 0; i < READERS; i++) {
        resp_client_open(&readers[i], &fixture);
        readers[i].is_deaf = true;
        resp_client_say(&readers[i], i % 2 ? "XRANGE /a - +" : "XREAD STREAMS /a 0");
        before = i == 0 ? allocated_bytes() : before;
    }
    ck_assert_uint_le(allocated_bytes(), before + (size_t)READERS * READER_BYTES_MAX);
    for (size_t i = 0; i < READERS; i += 2) { // the others leave without reading
        readers[i].is_deaf = false;
        resp_client_run(&readers[i]);
        ck_assert_uint_gt(readers[i].received.length, 2 * VALUE_BYTES + LARGE_ENTRY_BYTES_MIN);
    }
    for (size_t i = 0; i < READERS; i++) {
        resp_client_close(&readers[i]);
    }
    end();
}
END_TEST

// The client reads late, so that the replies of the pipeline are joined.
static char *replies_to(const char *commands)
{
    struct resp_client client;
    resp_client_open(&client, &fixture);
    client.is_deaf = true;
    resp_client_say(&client, commands);
    client.is_deaf = false;
    resp_client_pass_ms(&client, 500);
    char *replies = strdup(resp_client_take(&client));
    resp_client_close(&client);
    return replies;
}

START_TEST(shared_and_copied_entries_give_the_same_replies)
{
    static const char COMMANDS[] =
        "XRANGE /a - +;PING;XREVRANGE /a + -;XREAD STREAMS /a /none /b 0 0 0;XINFO STREAM /a;"
        "MULTI;XRANGE /b - +;XRANGE /a - + COUNT 1;EXEC;XGROUP CREATE /b g 0;"
        "XREADGROUP GROUP g c STREAMS /b >;XREADGROUP GROUP g c STREAMS /b 0;XGROUP DESTROY /b g";
    begin();
    char *shared = replies_to(COMMANDS);
    fixture.settings.shared = NULL;
    char *copied = replies_to(COMMANDS);
    fixture.settings.shared = &fixture.shared;
    ck_assert_uint_gt(strlen(shared), 12 * VALUE_BYTES);
    ck_assert(strcmp(shared, copied) == 0);
    free(shared);
    free(copied);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/resp_large_entries");
    suite_add(suite, readers_that_do_not_read_share_one_copy);
    suite_add(suite, shared_and_copied_entries_give_the_same_replies);
    return check_main(suite);
}
