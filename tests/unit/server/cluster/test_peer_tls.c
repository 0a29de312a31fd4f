// Links that go over to TLS, which the fixture plays: what members say about it, and what proofs
// are made over.

#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/scripted_replica.h"

static const char SECRET[] = "a secret that all members know";

static void begin(struct cluster_fixture *fixture, unsigned nodes, const char *secret)
{
    scripted = (struct scripted){0};
    cluster_fixture_init(fixture, nodes, 1);
    for (unsigned i = 0; i < nodes; i++) {
        fixture->nodes[i].has_tls = true;
        cluster_node_open(fixture, i, (uint16_t)(i + 1), secret);
    }
}

START_TEST(links_are_encrypted_where_both_sides_can)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 3, SECRET);
    fixture.nodes[2].has_tls = false;
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(scripted.links_up, 12);
    ck_assert_uint_eq(fixture.upgrades, 2); // of six links
    for (unsigned i = 0; i < 3; i++) {
        cluster_produce(&fixture, i, 100, 20);
    }
    cluster_settle(&fixture);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(without_a_secret_nothing_is_encrypted)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, NULL);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(scripted.links_up, 4);
    ck_assert_uint_eq(fixture.upgrades, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_node_can_refuse_plain_text)
{
    static struct cluster_fixture fixture;
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 3, 1);
    fixture.nodes[0].must_encrypt = true;
    fixture.nodes[0].has_tls = fixture.nodes[1].has_tls = true;
    for (unsigned i = 0; i < 3; i++) {
        cluster_node_open(&fixture, i, (uint16_t)(i + 1), SECRET);
    }
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(fixture.upgrades, 2);  // with the second node
    ck_assert_uint_eq(scripted.links_up, 8); // and those of the third with that
    ck_assert_uint_eq(scripted.refusal, REFUSAL_VERSION);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "encrypted links"));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(who_decrypts_between_two_nodes_gets_no_link)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    fixture.decrypts = true;
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_ge(fixture.upgrades, 2);
    ck_assert_uint_eq(scripted.links_up, 0);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_SECRET);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "decrypts"));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(who_hides_that_nodes_encrypt_gets_no_link)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    fixture.hides_abilities = true;
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(fixture.upgrades, 0);
    ck_assert_uint_eq(scripted.links_up, 0);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_SECRET);
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("peer_tls");
    suite_add(suite, links_are_encrypted_where_both_sides_can);
    suite_add(suite, without_a_secret_nothing_is_encrypted);
    suite_add(suite, a_node_can_refuse_plain_text);
    suite_add(suite, who_decrypts_between_two_nodes_gets_no_link);
    suite_add(suite, who_hides_that_nodes_encrypt_gets_no_link);
    return check_main(suite);
}
