// The table finds what a plain list finds, in whatever order the identities come.

#include "client-cli/produce/identity_table.h"
#include "proto/base/random.h"
#include "tests/unit/check_main.h"

enum { COUNT = 5000 };

static struct event_identity added[COUNT];
static size_t added_count;

static bool is_same(const struct event_identity *a, const struct event_identity *b)
{
    return a->content == b->content && a->id.counter == b->id.counter &&
           a->id.actor == b->id.actor &&
           (a->time_ms == b->time_ms || a->time_ms == 0 || b->time_ms == 0);
}

// Checks the result of a search, and returns whether it has found an entry.
static bool check_search(const struct identity_table *table, const struct event_identity *identity)
{
    bool has_match = false;
    bool has_same_time = false;
    for (size_t i = 0; i < added_count; i++) {
        has_match |= is_same(&added[i], identity);
        has_same_time |= is_same(&added[i], identity) && added[i].time_ms == identity->time_ms;
    }
    const struct identity_entry *entry = identity_table_find(table, identity);
    ck_assert(has_match == (entry != NULL));
    ck_assert(!entry || is_same(&added[entry->actor - 1], identity));
    ck_assert(!has_same_time || entry->time_ms == identity->time_ms);
    return has_match;
}

START_TEST(finds_as_a_plain_list_does)
{
    struct identity_table table = {0};
    struct random random;
    struct reason reason;
    uint64_t newest = 1000;
    random_init(&random, test_seed());
    while (added_count < COUNT) {
        newest +=
            added_count % 500 < 50 ? random_below(&random, 50) == 0 : random_below(&random, 2);
        newest += added_count == COUNT - 200 ? UINT64_C(1) << 46 : 0;
        uint64_t back = random_below(&random, 3) == 0 ? random_below(&random, 1000) : 0;
        const struct event_identity identity = {
            .content = random_below(&random, 8),
            .id = {.counter = newest - back, .actor = (uint16_t)(1 + random_below(&random, 2))},
            .time_ms = random_below(&random, 3),
        };
        if (!check_search(&table, &identity)) {
            added[added_count++] = identity;
            const struct weir_id id = {.counter = identity.id.counter + random_below(&random, 2),
                                       .actor = (uint16_t)added_count};
            ck_assert_int_eq(identity_table_add(&table, &identity, id, true, &reason), 0);
        }
    }
    for (size_t i = 0; i < COUNT; i++) {
        ck_assert(check_search(&table, &added[i]));
    }
    ck_assert(table.lists[0].count > 1024 && table.lists[1].count > 1024 && table.count > 1024);
    identity_table_deinit(&table);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("identity_table");
    suite_add(suite, finds_as_a_plain_list_does);
    return check_main(suite);
}
