// Ranges of a stream whose trims are ahead of the index.

#include <inttypes.h>

#include "tests/unit/check_main.h"
#include "tests/unit/server/frontend/resp/resp_fixture.h"

#define ADD "XADD k MAXLEN 2 * n "

static struct resp_fixture fixture;
static struct resp_client reader;
static struct resp_client writer;

// Lets the node's reads, its indexer, both or neither work.
static void run_node(bool reads, bool indexes)
{
    struct cluster_node *node = &fixture.cluster.nodes[0];
    node->next_read = instant_add(fixture.cluster.now, duration_ms(reads ? 0 : 1));
    node->is_index_frozen = !indexes;
    resp_client_run(&reader);
}

// Sends the command with the id of the fourth entry between its two parts. Its lookup waits for the
// first trim, and then finds three entries in the index, and a trim that has left the next two.
static void expect_fourth_entry(const char *before_id, const char *after_id)
{
    char text[128];
    resp_fixture_init(&fixture);
    resp_client_open(&reader, &fixture);
    resp_client_open(&writer, &fixture);
    resp_client_say(&writer, ADD "1");
    resp_client_pass_ms(&writer, 1000);
    uint64_t now_ms = fixture.cluster.wall_ms;
    snprintf(text, sizeof text, "%s %" PRIu64 "-4 %s", before_id, now_ms, after_id);

    run_node(false, false);
    resp_client_say(&reader, text);
    resp_client_say(&writer, ADD "2;" ADD "3");
    run_node(true, false);
    run_node(false, true);
    run_node(false, false);
    resp_client_say(&writer, ADD "4;" ADD "5");
    ck_assert_ptr_nonnull(strstr(resp_client_take(&writer), "-5\r\n"));
    run_node(true, false);
    run_node(true, true);

    snprintf(text, sizeof text, "*1\r\n*2\r\n$9\r\n%" PRIu64 "-4\r\n*2\r\n$1\r\nn\r\n$1\r\n4\r\n",
             now_ms);
    ck_assert_str_eq(resp_client_take(&reader), text);
    resp_client_close(&reader);
    resp_client_close(&writer);
    resp_fixture_deinit(&fixture);
}

START_TEST(a_range_may_end_between_the_index_and_the_newest_trim)
{
    expect_fourth_entry("XRANGE k -", "COUNT 10");
}
END_TEST

START_TEST(a_reverse_range_may_begin_between_the_index_and_the_newest_trim)
{
    expect_fourth_entry("XREVRANGE k", "- COUNT 1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/resp_range_reader");
    suite_add(suite, a_range_may_end_between_the_index_and_the_newest_trim);
    suite_add(suite, a_reverse_range_may_begin_between_the_index_and_the_newest_trim);
    return check_main(suite);
}
