// Requests about sources, rules and blocks: which are refused, and what the others store.

#include <stdio.h>

#include "tests/unit/check_main.h"
#include "tests/unit/proto/login/sample_certificate.h"
#include "tests/unit/server/cluster/login_fixture.h"

#define T(text) bytes_of_text(text)
#define TERMS(...) (&(struct login_terms){__VA_ARGS__})
#define READ(text) (&(struct rights){.read = {{rights_entry(T(text))}, 1}})
#define REQUEST(...) ((struct login_request){.which = __VA_ARGS__})
#define STAFF .claims = {T("groups=staff")}, .claims_count = 1
#define TOMORROW_MS ((uint64_t)(SAMPLE_NOW_S + SAMPLE_DAY_S) * 1000)

static void expect_error(struct login_request request, enum wire_error error, const char *text)
{
    const uint64_t clock = store_clock(cluster.nodes[0].store);
    const struct access_answer answer = logins_ask(0, request);
    ck_assert_msg(answer.error == error && strstr(answer.text, text),
                  "%u, \"%s\" instead of \"%s\"", answer.error, answer.text, text);
    ck_assert_uint_eq(store_clock(cluster.nodes[0].store), clock);
}

static void expect_invalid(struct login_request request, const char *text)
{
    expect_error(request, WIRE_INVALID_ARGUMENT, text);
}

static void expect_untrusted(const struct login_terms *terms, const char *text)
{
    expect_invalid(REQUEST(ACCESS_TRUST, "new", .terms = terms), text);
}

static void trust_fleet(unsigned index, const char *name)
{
    logins_do(index,
              REQUEST(ACCESS_TRUST, name, .terms = TERMS(.authority = authority_for_days(900))),
              "trusted");
}

static void add_rule(unsigned index, const char *name, const char *source)
{
    logins_do(index,
              REQUEST(ACCESS_ADD, name, READ("/a/{name}/**"), TERMS(.source = T(source), STAFF)),
              "added rule");
}

static void open_with_sources(unsigned nodes_count)
{
    logins_open(nodes_count);
    logins_trust(0, "company", ISSUER);
    trust_fleet(0, "fleet");
}

START_TEST(a_source_is_checked_before_anything_is_fetched)
{
    static const char *const URLS[] = {"http://a.example", "https://",         "https:///a",
                                       "https://a?b",      "https://a#b",      "https://u:p@a",
                                       "https://a b",      "https://\xc3\xa4", "login.example"};
    char long_text[2000] = ISSUER "/";
    memset(long_text + strlen(long_text), 'a', 1500);
    logins_open(1);
    for (size_t i = 0; i < sizeof URLS / sizeof *URLS; i++) {
        expect_untrusted(TERMS(.issuer = T(URLS[i]), .audience = T("weir")), "https URL");
    }
    expect_untrusted(TERMS(.issuer = T(long_text), .audience = T("weir")), "at most 512");
    expect_untrusted(NULL, "needs --issuer");
    expect_untrusted(TERMS(.issuer = T(ISSUER)), "needs --audience");
    expect_untrusted(TERMS(T(ISSUER), T(long_text)), "at most 512");
    expect_untrusted(TERMS(T(ISSUER), T("a\nb")), "control characters");
    expect_untrusted(TERMS(T(ISSUER), T("weir"), .keys = T("{}")), "file of --keys");
    expect_untrusted(TERMS(T(ISSUER), T("weir"), .issuer_ca = T("x")), "file of --issuer-ca");
    expect_untrusted(TERMS(T(ISSUER), T("weir"), authority_for_days(9), keys_named("k")),
                     "only one");
    expect_untrusted(TERMS(T(ISSUER), T("weir"), STAFF), "no rights, limit or claims");
    expect_untrusted(TERMS(.authority = T("x")), "file of --authority");
    expect_untrusted(TERMS(.authority = authority_for_days(-1)), "have expired");
    expect_untrusted(TERMS(T(ISSUER), .authority = authority_for_days(9)), "either an issuer or");
    const struct login_terms *valid = TERMS(T(ISSUER), T("weir"));
    expect_invalid(REQUEST(ACCESS_TRUST, "a b", .terms = valid), "name of a source");
    expect_invalid(REQUEST(ACCESS_TRUST, "new", READ("/a"), valid), "no rights");
    expect_invalid(REQUEST(ACCESS_TRUST, "new", .terms = valid, .expires_ms = TOMORROW_MS),
                   "does not expire");
    ck_assert_uint_eq(fetchers[0].begun, 0);
    logins_close();
}
END_TEST

START_TEST(a_rule_is_checked)
{
    const struct login_terms *staff = TERMS(.source = T("company"), STAFF);
    const struct login_terms *anyone = TERMS(.source = T("company"), .is_for_anyone = true);
    struct rights for_url = *READ("/a");
    struct rights delegating = for_url;
    for_url.is_for_url = delegating.may_delegate = true;
    open_with_sources(1);
#define RULE(...) REQUEST(ACCESS_ADD, "rule", __VA_ARGS__)
    expect_invalid(RULE(READ("/a"), TERMS(STAFF)), "add --from");
    expect_error(RULE(READ("/a"), TERMS(.source = T("other"), STAFF)), WIRE_NOT_FOUND,
                 "no source other");
    expect_invalid(RULE(NULL, staff), "needs rights");
    expect_invalid(RULE(READ("/a"), TERMS(.source = T("company"))), "or else --anyone");
    expect_invalid(RULE(READ("/a"), TERMS(.source = T("company"), STAFF, .is_for_anyone = true)),
                   "not both");
    expect_invalid(RULE(READ("/a"), TERMS(.source = T("fleet"), STAFF)), "have no claims");
    expect_invalid(RULE(READ("/a"), TERMS(.source = T("company"), .claims = {T("a")}, 1)),
                   "NAME=VALUE");
    expect_invalid(RULE(READ("/a"), TERMS(T(ISSUER), .source = T("company"), STAFF)), "no issuer");
    expect_invalid(RULE(READ("/a"), TERMS(.source = T("company"), .source_id = {{1}}, STAFF)),
                   "no issuer");
    expect_invalid(RULE(&for_url, staff, .expires_ms = TOMORROW_MS), "--url or --delegate");
    expect_invalid(RULE(&delegating, staff), "--url or --delegate");
    expect_invalid(RULE(READ("/a/{sub}/**"), staff), "unknown placeholder");
    expect_invalid(RULE(READ("/{name}/{name"), staff), "unknown placeholder");
    expect_invalid(RULE(&(struct rights){.is_admin = true}, anyone), "every login");
    expect_invalid(RULE(READ("/a"), staff, .expires_ms = 1), "rule would have expired");

    const struct access_answer answer = logins_ask(0, RULE(READ("/a"), anyone));
    ck_assert_str_eq(answer.text, "added rule rule");
    ck_assert(!answer.has_token);
    expect_invalid(REQUEST(ACCESS_CHANGE, "rule", &(struct rights){.is_admin = true}),
                   "every login");
    expect_invalid(REQUEST(ACCESS_CHANGE, "rule", .terms = TERMS(.source = T("fleet"))),
                   "cannot change");
    logins_close();
}
END_TEST

START_TEST(tokens_sources_and_rules_share_their_names)
{
    open_with_sources(1);
    add_rule(0, "staff", "company");
    logins_do(0, REQUEST(ACCESS_ADD, "shop", READ("/a/{sub}")), "added token shop");
    expect_error(REQUEST(ACCESS_ADD, "fleet", READ("/a")), WIRE_EXISTS, "a source fleet");
    expect_error(REQUEST(ACCESS_TRUST, "staff", .terms = TERMS(T(ISSUER), T("weir"))), WIRE_EXISTS,
                 "a rule staff");
    expect_error(REQUEST(ACCESS_ADD, "shop", READ("/a"), TERMS(.source = T("fleet"))), WIRE_EXISTS,
                 "a token shop");
    expect_error(REQUEST(ACCESS_ADD, "new", READ("/a"), TERMS(.source = T("shop"))), WIRE_NOT_FOUND,
                 "no source shop");
    expect_invalid(REQUEST(ACCESS_CHANGE, "shop", .terms = TERMS(STAFF)), "shop is a token");
    ck_assert_uint_eq(logins_rows(0, ACCESS_GRANTED, NULL, NULL, NULL), 0);
    logins_close();
}
END_TEST

START_TEST(a_change_of_a_rule_keeps_the_parts_that_it_does_not_name)
{
    struct access_event rule;
    struct login_terms terms;
    open_with_sources(1);
    add_rule(0, "staff", "company");
    logins_do(0, REQUEST(ACCESS_CHANGE, "staff", .connections_max = 7, .expires_ms = TOMORROW_MS),
              "changed rule staff");
    logins_do(0, REQUEST(ACCESS_CHANGE, "staff", READ("/b")), "no longer has: read /a/{name}/**");
    ck_assert_uint_eq(logins_rows(0, ACCESS_RULED, "staff", &rule, &terms), 1);
    ck_assert(terms.claims_count == 1 && bytes_equal(terms.claims[0], T("groups=staff")));

    logins_do(0, REQUEST(ACCESS_CHANGE, "staff", .terms = TERMS(.is_for_anyone = true)), "changed");
    ck_assert_uint_eq(logins_rows(0, ACCESS_RULED, "staff", &rule, &terms), 1);
    ck_assert(terms.claims_count == 0 && terms.is_for_anyone);
    ck_assert(bytes_equal(terms.source, T("company")));
    ck_assert_uint_eq(rule.expires_ms, TOMORROW_MS);
    struct access_grant grant = access_grant_of(rule.rights);
    struct rights rights;
    ck_assert_uint_eq(grant.connections_max, 7);
    ck_assert(rights_decode(&grant.rights, &rights) == 0 && rights_equal(&rights, READ("/b")));

    logins_do(0, REQUEST(ACCESS_CHANGE, "staff", .terms = TERMS(STAFF)), "changed");
    ck_assert_uint_eq(logins_rows(0, ACCESS_RULED, "staff", &rule, &terms), 1);
    ck_assert(terms.claims_count == 1 && !terms.is_for_anyone);
    logins_close();
}
END_TEST

static void change_company(const struct login_terms *terms)
{
    logins_do(0, REQUEST(ACCESS_CHANGE, "company", .terms = terms), "changed source company");
}

START_TEST(a_source_changes_between_fixed_and_fetched_keys)
{
    struct login_terms terms;
    open_with_sources(1);
    change_company(TERMS(.issuer_ca = authority_for_days(9)));
    const unsigned begun = fetchers[0].begun;
    change_company(TERMS(.keys = keys_named("fixed")));
    change_company(TERMS(.audience = T("other")));
    logins_leap_minutes(90);
    ck_assert_uint_eq(fetchers[0].begun, begun);
    ck_assert(logins_use_key(0, "company", "fixed"));

    provider_publish("k2");
    change_company(TERMS(.issuer = T(ISSUER)));
    ck_assert(logins_use_key(0, "company", "k2"));
    ck_assert_uint_eq(logins_rows(0, ACCESS_TRUSTED, "company", NULL, &terms), 1);
    ck_assert(bytes_equal(terms.audience, T("other")) && terms.keys.length == 0);

    expect_invalid(
        REQUEST(ACCESS_CHANGE, "company", .terms = TERMS(.authority = authority_for_days(9))),
        "either an issuer or");
    expect_invalid(REQUEST(ACCESS_CHANGE, "fleet", .terms = TERMS(T(ISSUER), T("weir"))),
                   "either an issuer or");
    logins_close();
}
END_TEST

START_TEST(a_source_takes_its_rules_along_but_not_its_blocks)
{
    enum { RULES = CHUNK_EVENTS_MAX + 6 };
    open_with_sources(2);
    for (unsigned i = 0; i < RULES; i++) {
        char name[16];
        snprintf(name, sizeof name, "rule%u", i);
        add_rule(0, name, "company");
    }
    logins_do(0, REQUEST(ACCESS_ADD, "sensors", READ("/a"), TERMS(.source = T("fleet"))), "added");
    logins_do(0, REQUEST(ACCESS_BLOCK, "company", .terms = TERMS(.subject = T("eve"))), "blocked");
    logins_do(1, REQUEST(ACCESS_REMOVE, "company"),
              "removed source company and its 70 rules; its blocks count again if you trust a "
              "source with this name; all 2 members know it");
    ck_assert_uint_eq(logins_rows(0, ACCESS_RULED, NULL, NULL, NULL), 1);
    ck_assert_uint_eq(logins_rows(0, ACCESS_KEYS, NULL, NULL, NULL), 0);
    ck_assert_uint_eq(logins_rows(0, ACCESS_BLOCKED, "company", NULL, NULL), 1);
    logins_do(0, REQUEST(ACCESS_UNBLOCK, "company", .terms = TERMS(.subject = T("eve"))),
              "unblocked eve of company");
    logins_do(0, REQUEST(ACCESS_REMOVE, "sensors"), "removed rule sensors;");
    logins_close();
}
END_TEST

START_TEST(a_large_source_reaches_the_members_and_survives_a_restart)
{
    struct buffer pem = {0};
    struct login_terms terms;
    logins_open(2);
    ck_assert_int_eq(buffer_append(&pem, authority_for_days(9)), 0);
    while (pem.length < 60 * KIB) {
        ck_assert_int_eq(buffer_append(&pem, T("a comment\n")), 0);
    }
    const struct login_terms *large = TERMS(T(ISSUER), T("weir"), buffer_bytes(&pem));
    logins_do(0, REQUEST(ACCESS_TRUST, "company", .terms = large),
              "trusted company; all 2 members know it");
    cluster_node_close(&cluster, 1);
    fetchers[1].key_id = NULL;
    logins_open_node(1);
    cluster_pass_ms(&cluster, 20000);
    ck_assert(logins_use_key(1, "company", "k1"));
    ck_assert_uint_eq(logins_rows(1, ACCESS_TRUSTED, "company", NULL, &terms), 1);
    ck_assert(bytes_equal(terms.issuer_ca, buffer_bytes(&pem)));
    buffer_deinit(&pem);
    logins_close();
}
END_TEST

START_TEST(the_authorities_of_an_issuer_stay_until_the_issuer_is_given_without_them)
{
    struct login_terms terms;
    open_with_sources(1);
    change_company(TERMS(.issuer = T(ISSUER), .issuer_ca = authority_for_days(9)));
    change_company(TERMS(.audience = T("other")));
    ck_assert_uint_eq(logins_rows(0, ACCESS_TRUSTED, "company", NULL, &terms), 1);
    ck_assert_uint_gt(terms.issuer_ca.length, 0);
    change_company(TERMS(.issuer = T(ISSUER)));
    ck_assert_uint_eq(logins_rows(0, ACCESS_TRUSTED, "company", NULL, &terms), 1);
    ck_assert_uint_eq(terms.issuer_ca.length, 0);
    logins_close();
}
END_TEST

START_TEST(a_second_block_sets_the_expiry)
{
    const struct login_terms *s7 = TERMS(.subject = T("s7"));
    const struct login_terms nameless = {0};
    struct access_event block;
    open_with_sources(1);
    expect_error(REQUEST(ACCESS_BLOCK, "other", .terms = s7), WIRE_NOT_FOUND, "no source other");
    expect_error(REQUEST(ACCESS_UNBLOCK, "fleet", .terms = s7), WIRE_NOT_FOUND, "not blocked");
    expect_invalid(REQUEST(ACCESS_BLOCK, "fleet"), "names a source and a login");
    expect_invalid(REQUEST(ACCESS_BLOCK, "fleet", .terms = s7, .expires_ms = 1), "expired");
    expect_invalid(REQUEST(ACCESS_BLOCK, "fleet", .terms = TERMS(.subject = T("\033"))), "control");
    expect_invalid(REQUEST(ACCESS_BLOCK, "company", .terms = &nameless), "name the login");
    logins_do(0, REQUEST(ACCESS_BLOCK, "fleet", .terms = s7), "blocked s7 of fleet");
    logins_do(0, REQUEST(ACCESS_BLOCK, "fleet", .terms = s7, .expires_ms = TOMORROW_MS), "blocked");
    ck_assert_uint_eq(logins_rows(0, ACCESS_BLOCKED, "fleet", &block, NULL), 1);
    ck_assert_uint_eq(block.expires_ms, TOMORROW_MS);
    logins_do(0, REQUEST(ACCESS_BLOCK, "fleet", .terms = &nameless), "nameless certificates");
    logins_do(0, REQUEST(ACCESS_UNBLOCK, "fleet", .terms = s7), "unblocked s7");
    ck_assert_uint_eq(logins_rows(0, ACCESS_BLOCKED, "fleet", NULL, NULL), 1);
    logins_close();
}
END_TEST

static void part(bool is_parted)
{
    cluster_part(&cluster, 0, 1, is_parted);
    cluster_pass_ms(&cluster, 20000);
}

START_TEST(a_block_survives_an_unblock_that_did_not_know_of_it)
{
    const struct login_terms *s7 = TERMS(.subject = T("s7"));
    open_with_sources(2);
    logins_do(0, REQUEST(ACCESS_BLOCK, "fleet", .terms = s7), "all 2 members know it");
    part(true);
    logins_do(0, REQUEST(ACCESS_BLOCK, "fleet", .terms = s7),
              "do not, and accept the login: actor");
    logins_do(1, REQUEST(ACCESS_UNBLOCK, "fleet", .terms = s7), "1 of 2 members know it");
    logins_do(0, REQUEST(ACCESS_REMOVE, "company"), "do not, and accept its logins: actor");
    add_rule(1, "staff", "company");
    part(false);
    ck_assert_uint_eq(logins_rows(1, ACCESS_BLOCKED, "fleet", NULL, NULL), 1);
    expect_invalid(REQUEST(ACCESS_CHANGE, "staff", READ("/b")), "source of this rule was removed");
    logins_close();
}
END_TEST

START_TEST(a_request_applies_to_all_sources_that_have_the_name)
{
    logins_open(2);
    part(true);
    logins_trust(0, "company", ISSUER);
    logins_trust(1, "company", ISSUER "/other");
    trust_fleet(0, "mixed");
    logins_do(1, REQUEST(ACCESS_ADD, "mixed", READ("/a")), "added token");
    part(false);
    add_rule(0, "staff", "company");
    ck_assert_uint_eq(logins_rows(1, ACCESS_RULED, "staff", NULL, NULL), 2);
    expect_invalid(REQUEST(ACCESS_CHANGE, "company", .terms = TERMS(.audience = T("new"))),
                   "different issuers");
    expect_invalid(REQUEST(ACCESS_CHANGE, "mixed", READ("/b")), "to both a");
    logins_do(0, REQUEST(ACCESS_REMOVE, "company"), "and its 2 rules");
    logins_do(0, REQUEST(ACCESS_REMOVE, "mixed"), "removed source");
    expect_error(REQUEST(ACCESS_REMOVE, "mixed"), WIRE_NOT_FOUND, "mixed");
    logins_close();
}
END_TEST

START_TEST(requests_that_come_together_see_each_other)
{
    struct session *sessions[LOGIN_SOURCES_MAX + 2];
    const struct login_terms *terms = TERMS(.authority = authority_for_days(900));
    logins_open(1);
    for (unsigned i = 0; i <= LOGIN_SOURCES_MAX; i++) {
        char name[16];
        snprintf(name, sizeof name, "fleet%u", i);
        sessions[i] = logins_submit(0, REQUEST(ACCESS_TRUST, name, .terms = terms));
    }
    sessions[LOGIN_SOURCES_MAX + 1] =
        logins_submit(0, REQUEST(ACCESS_ADD, "rule", READ("/a"), TERMS(.source = T("fleet31"))));
    for (unsigned i = 0; i < LOGIN_SOURCES_MAX + 2; i++) {
        ck_assert_uint_eq(logins_await(sessions[i]).error,
                          i == LOGIN_SOURCES_MAX ? WIRE_INVALID_ARGUMENT : 0);
    }
    logins_close();
}
END_TEST

START_TEST(logins_need_the_next_format)
{
    cluster_fixture_init(&cluster, 1, test_seed());
    cluster.nodes[0].tests_upgrade = true;
    logins_open_node(0);
    cluster_pass_ms(&cluster, 20000);
    expect_error(REQUEST(ACCESS_TRUST, "company", .terms = TERMS(T(ISSUER), T("weir"))),
                 WIRE_NEEDS_UPGRADE, "weir cluster upgrade");
    expect_error(REQUEST(ACCESS_ADD, "rule", READ("/a"), TERMS(.source = T("company"), STAFF)),
                 WIRE_NEEDS_UPGRADE, "weir cluster upgrade");
    expect_error(REQUEST(ACCESS_BLOCK, "company", .terms = TERMS(.subject = T("eve"))),
                 WIRE_NEEDS_UPGRADE, "weir cluster upgrade");
    ck_assert_uint_eq(logins_rows(0, ACCESS_TRUSTED, NULL, NULL, NULL), 0);
    logins_close();
}
END_TEST

START_TEST(an_alarm_comes_before_an_authority_expires)
{
    open_with_sources(1);
    int64_t *clock_ms = &cluster.nodes[0].clock_ahead_ms;
    const int64_t day_ms = (int64_t)SAMPLE_DAY_S * 1000;
    *clock_ms += 869 * day_ms;
    cluster_pass_ms(&cluster, 2000);
    ck_assert(!logins_have_alarm(0, "authority:"));
    *clock_ms += 2 * day_ms;
    cluster_pass_ms(&cluster, 2000);
    ck_assert(
        logins_have_alarm(0, "authority: the last certificate of the authority fleet expires"));
    *clock_ms += 30 * day_ms;
    cluster_pass_ms(&cluster, 2000);
    ck_assert(logins_have_alarm(0, "fleet expired at 2004-"));
    logins_do(
        0, REQUEST(ACCESS_CHANGE, "fleet", .terms = TERMS(.authority = authority_for_days(2000))),
        "changed source fleet");
    cluster_pass_ms(&cluster, 2000);
    ck_assert(!logins_have_alarm(0, "authority:"));
    logins_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("login_requests");
    suite_add(suite, a_source_is_checked_before_anything_is_fetched);
    suite_add(suite, a_rule_is_checked);
    suite_add(suite, tokens_sources_and_rules_share_their_names);
    suite_add(suite, a_change_of_a_rule_keeps_the_parts_that_it_does_not_name);
    suite_add(suite, a_source_changes_between_fixed_and_fetched_keys);
    suite_add(suite, a_source_takes_its_rules_along_but_not_its_blocks);
    suite_add(suite, a_large_source_reaches_the_members_and_survives_a_restart);
    suite_add(suite, the_authorities_of_an_issuer_stay_until_the_issuer_is_given_without_them);
    suite_add(suite, a_second_block_sets_the_expiry);
    suite_add(suite, a_block_survives_an_unblock_that_did_not_know_of_it);
    suite_add(suite, a_request_applies_to_all_sources_that_have_the_name);
    suite_add(suite, requests_that_come_together_see_each_other);
    suite_add(suite, logins_need_the_next_format);
    suite_add(suite, an_alarm_comes_before_an_authority_expires);
    return check_main(suite);
}
