// A message's id depends on the cluster that issued its event's id, and never changes.

#include "client-cli/connect/message_id.h"
#include "tests/unit/check_main.h"

#define FIRST "11111111-1111-4111-8111-111111111111"
#define SECOND "22222222-2222-4222-8222-222222222222"
#define THIRD "33333333-3333-4333-8333-333333333333"

struct id_text {
    char text[MESSAGE_ID_SIZE];
};

static struct id_text id_in(const struct link_cluster *cluster, uint64_t counter, uint16_t actor)
{
    const struct weir_event event = {
        .id = {counter, actor}, .name = weir_text("/sales"), .data = weir_text("5")};
    struct message_ids ids;
    struct id_text id;
    ck_assert_int_eq(message_ids_init(&ids, cluster, NULL), 0);
    message_id_format(&ids, &event, id.text);
    message_ids_deinit(&ids);
    return id;
}

static bool is_issued_by(const struct link_cluster *issuer, const struct link_cluster *cluster,
                         uint64_t counter, uint16_t actor)
{
    return strcmp(id_in(issuer, counter, actor).text, id_in(cluster, counter, actor).text) == 0;
}

static const struct link_cluster first = {.id = FIRST};
static const struct link_cluster second = {.id = SECOND};
static const struct link_cluster third = {.id = THIRD};

START_TEST(the_formula_stays)
{
    const struct id_text id = id_in(&first, 7, 1);
    ck_assert_str_eq(id.text, "0000000000000000000700001-92bfa44abe9dbae7");
    ck_assert(!is_issued_by(&second, &first, 7, 1));
}
END_TEST

START_TEST(the_oldest_cluster_that_had_the_event_counts)
{
    const struct link_cluster restored = {
        .id = THIRD, .former = {SECOND, FIRST}, .former_count = 2, .seals = {"@7.1,20.2", "@7.1"}};
    ck_assert(is_issued_by(&first, &restored, 7, 1));
    ck_assert(is_issued_by(&second, &restored, 20, 2));
    ck_assert(is_issued_by(&third, &restored, 30, 3));
}
END_TEST

START_TEST(a_node_without_seals_goes_by_the_counter)
{
    const struct link_cluster restored = {
        .id = SECOND, .former = {FIRST}, .former_count = 1, .restore_counter = 10};
    ck_assert(is_issued_by(&first, &restored, 9, 1));
    ck_assert(is_issued_by(&second, &restored, 10, 2));
}
END_TEST

START_TEST(a_node_that_is_catching_up_gives_no_ids)
{
    struct message_ids ids;
    const struct link_cluster new_member = {.id = FIRST, .may_lack_former = true};
    const struct link_cluster unsealed = {.id = FIRST, .may_lack_seals = true};
    ck_assert_int_eq(message_ids_init(&ids, &new_member, NULL), ERR_BUSY);
    ck_assert_int_eq(message_ids_init(&ids, &unsealed, NULL), ERR_BUSY);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/message_id");
    suite_add(suite, the_formula_stays);
    suite_add(suite, the_oldest_cluster_that_had_the_event_counts);
    suite_add(suite, a_node_without_seals_goes_by_the_counter);
    suite_add(suite, a_node_that_is_catching_up_gives_no_ids);
    return check_main(suite);
}
