// JWTs in the hello, their renewal, and the requests about sources, rules and blocks.

#include "proto/model/access/access_event.h"
#include "proto/model/access/rights.h"
#include "tests/unit/check_main.h"
#include "tests/unit/client/scripted_cluster.h"

static const char JWT[] = "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhIn0.c2lnbmF0dXJl";

static bool is_text(struct weir_bytes bytes, const char *text)
{
    return bytes_equal(bytes_of(bytes.data, bytes.length), bytes_of_text(text));
}

START_TEST(the_longest_jwt_is_sent_as_it_is)
{
    static char text[JWT_TEXT_LENGTH_MAX + 2];
    struct weir_options options = {.size = sizeof options, .token = text};
    struct scripted_cluster cluster;
    struct weir_reason reason;
    struct weir *weir;
    memset(text, 'A', JWT_TEXT_LENGTH_MAX + 1);
    memcpy(text, JWT, strlen(JWT));
    ck_assert_int_eq(weir_new(&options, 0, &weir, &reason), WEIR_ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "at most 15000"));
    text[JWT_TEXT_LENGTH_MAX] = '\0';
    cluster_init(&cluster, &options);
    cluster_connect(&cluster, "a:1");
    ck_assert(bytes_equal(cluster_take(&cluster, REQUEST_HELLO).hello.token, bytes_of_text(text)));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_node_that_finds_a_jwt_malformed_is_too_old)
{
    struct weir_options options = {.size = sizeof options, .token = JWT};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    cluster_connect(&cluster, "a:1");
    cluster_error(&cluster, cluster_take(&cluster, REQUEST_HELLO).id, WIRE_MALFORMED);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    const struct weir_connection *lost =
        cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection;
    ck_assert_int_eq(lost->err, WEIR_ERR_VERSION);
    ck_assert_ptr_nonnull(strstr(lost->text, "too old for JWTs"));
    cluster_greet(&cluster, "b:2");
    cluster_deinit(&cluster);
}
END_TEST

static bool make_jwt(void *count, char out[WEIR_TOKEN_TEXT_SIZE])
{
    snprintf(out, WEIR_TOKEN_TEXT_SIZE, "%s%d", JWT, ++*(int *)count);
    return true;
}

static void begin_with_maker(struct scripted_cluster *cluster, int *count)
{
    struct weir_options options = {
        .size = sizeof options, .token = JWT, .reconnect = WEIR_RECONNECT_NEVER};
    cluster_init(cluster, &options);
    weir_set_token_source(cluster->weir, make_jwt, count);
    cluster_greet(cluster, "a:1");
}

static void refuse(struct scripted_cluster *cluster, uint64_t id, enum wire_error code,
                   enum error_detail detail)
{
    cluster_reply(cluster,
                  &(struct reply){
                      .kind = REPLY_ERROR,
                      .id = id,
                      .error = {.code = code, .text = bytes_of_text("no"), .detail = detail},
                  });
}

static void deny(struct scripted_cluster *cluster, uint64_t id, enum error_detail detail)
{
    refuse(cluster, id, WIRE_DENIED, detail);
}

// Returns the id under which the subscription is asked for again.
static uint64_t expect_renewal(struct scripted_cluster *cluster)
{
    cluster_expect_nothing(cluster);
    ck_assert_int_eq(weir_want(cluster->weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster->weir, 0, NULL, cluster->now);
    cluster_expect(cluster, WEIR_NOTICE_DISCONNECTED);
    cluster_greet(cluster, "a:1");
    return cluster_take(cluster, REQUEST_SUBSCRIBE).id;
}

START_TEST(a_denial_is_final_although_each_call_gives_another_jwt)
{
    static const enum error_detail DETAILS[] = {DETAIL_NONE, DETAIL_UNKNOWN_TOKEN};
    for (size_t i = 0; i < sizeof DETAILS / sizeof *DETAILS; i++) {
        struct scripted_cluster cluster;
        int count = 0;
        uint64_t id;
        begin_with_maker(&cluster, &count);
        cluster_subscribe(&cluster, NULL, &id);
        deny(&cluster, id, DETAILS[i]);
        deny(&cluster, expect_renewal(&cluster), DETAILS[i]);
        ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_END)->end->err, WEIR_ERR_DENIED);
        cluster.now += duration_ms(5000).ns; // the provider may give other claims by now
        weir_tick(cluster.weir, cluster.now);
        cluster_subscribe(&cluster, NULL, &id);
        deny(&cluster, id, DETAILS[i]);
        (void)expect_renewal(&cluster);
        cluster_deinit(&cluster);
    }
}
END_TEST

START_TEST(a_subscription_outlives_several_short_jwts)
{
    struct scripted_cluster cluster;
    int count = 0;
    uint64_t id;
    begin_with_maker(&cluster, &count);
    cluster_subscribe(&cluster, NULL, &id);
    for (int i = 0; i < 3; i++) {
        cluster_position(&cluster, REPLY_SUBSCRIBED, id, "@", 0);
        const struct weir_notice *notice;
        while (weir_next(cluster.weir, &notice) == 0) {
            ck_assert_int_eq(notice->kind, WEIR_NOTICE_SUBSCRIBED);
        }
        deny(&cluster, id, DETAIL_UNKNOWN_TOKEN);
        id = expect_renewal(&cluster);
    }
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_request_that_cannot_move_waits_for_the_key_of_its_jwt)
{
    struct weir_options options = {
        .size = sizeof options, .token = JWT, .reconnect = WEIR_RECONNECT_NEVER};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    cluster_greet(&cluster, "a:1");
    ck_assert_int_eq(weir_status(cluster.weir, NULL, NULL), 0);
    for (int waited_ms = 0; waited_ms < 5000; waited_ms += 1000) {
        refuse(&cluster, cluster_take(&cluster, REQUEST_STATUS).id, WIRE_BUSY,
               DETAIL_FETCHING_KEYS);
        cluster_expect_nothing(&cluster);
        ck_assert(!cluster_has_request(&cluster));
        cluster.now += duration_ms(1000).ns;
        weir_tick(cluster.weir, cluster.now);
    }
    refuse(&cluster, cluster_take(&cluster, REQUEST_STATUS).id, WIRE_BUSY, DETAIL_FETCHING_KEYS);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result->err, WEIR_ERR_BUSY);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_plain_produce_waits_for_the_key_of_its_jwt)
{
    struct weir_options options = {
        .size = sizeof options, .token = JWT, .reconnect = WEIR_RECONNECT_NEVER};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    cluster_greet(&cluster, "a:1");
    (void)cluster_produce(&cluster, "/a");
    refuse(&cluster, cluster_take(&cluster, REQUEST_PRODUCE).id, WIRE_BUSY, DETAIL_FETCHING_KEYS);
    cluster_expect_nothing(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection->detail,
                     WEIR_DETAIL_UNKNOWN_TOKEN);
    cluster_greet(&cluster, "b:2");
    cluster.now += duration_ms(5000).ns;
    refuse(&cluster, cluster_take(&cluster, REQUEST_PRODUCE).id, WIRE_BUSY, DETAIL_FETCHING_KEYS);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_PRODUCED)->produced->err, WEIR_ERR_BUSY);
    cluster_deinit(&cluster);
}
END_TEST

// The node has got the key between the two produces, and refuses the second to keep the order.
START_TEST(later_produces_wait_with_the_first)
{
    struct weir_options options = {
        .size = sizeof options, .token = JWT, .reconnect = WEIR_RECONNECT_NEVER};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    cluster_greet(&cluster, "a:1");
    (void)cluster_produce(&cluster, "/a");
    const uint64_t first = cluster_take(&cluster, REQUEST_PRODUCE).id;
    (void)cluster_produce(&cluster, "/b");
    const uint64_t second = cluster_take(&cluster, REQUEST_PRODUCE).id;
    refuse(&cluster, first, WIRE_BUSY, DETAIL_FETCHING_KEYS);
    cluster_error(&cluster, second, WIRE_BUSY);
    cluster_expect_nothing(&cluster);
    ck_assert_uint_eq(weir_pending(cluster.weir), 2);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_connection_that_ends_for_a_renewed_jwt_says_so)
{
    struct scripted_cluster cluster;
    int count = 0;
    begin_with_maker(&cluster, &count);
    (void)cluster_produce(&cluster, "/a");
    deny(&cluster, cluster_take(&cluster, REQUEST_PRODUCE).id, DETAIL_UNKNOWN_TOKEN);
    cluster_expect_nothing(&cluster);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    const struct weir_connection *lost =
        cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection;
    ck_assert_int_eq(lost->err, WEIR_ERR_CLOSED);
    ck_assert_int_eq(lost->detail, WEIR_DETAIL_UNKNOWN_TOKEN);
    cluster_greet(&cluster, "a:1");
    (void)cluster_take(&cluster, REQUEST_PRODUCE);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_node_that_is_busy_for_another_reason_is_not_waited_for)
{
    struct weir_options options = {
        .size = sizeof options, .token = JWT, .reconnect = WEIR_RECONNECT_NEVER};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    cluster_greet(&cluster, "a:1");
    ck_assert_int_eq(weir_status(cluster.weir, NULL, NULL), 0);
    cluster_error(&cluster, cluster_take(&cluster, REQUEST_STATUS).id, WIRE_BUSY);
    cluster_expect_nothing(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    cluster_deinit(&cluster);
}
END_TEST

static struct request ask(struct scripted_cluster *cluster, struct weir_access_action action)
{
    action.size = sizeof action;
    ck_assert_int_eq(weir_access(cluster->weir, &action, NULL, NULL), 0);
    return cluster_take(cluster, REQUEST_ACCESS);
}

static struct login_terms terms_of(struct scripted_cluster *cluster,
                                   struct weir_access_action action)
{
    struct login_terms terms;
    ck_assert_int_eq(access_terms_of(ask(cluster, action).access.rights, &terms), 0);
    return terms;
}

START_TEST(terms_travel_inside_the_rights)
{
    static const char *const CLAIMS[] = {"a=b=c"};
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    struct weir_access_action action = {.kind = WEIR_ACCESS_ADD,
                                        .name = "r",
                                        .may_monitor = true,
                                        .connections_max = 3,
                                        .source = "s",
                                        .claims = CLAIMS,
                                        .claims_count = 1};
    struct login_terms terms = terms_of(&cluster, action);
    ck_assert(bytes_equal(terms.source, bytes_of_text("s")) && !terms.is_for_anyone);
    ck_assert(terms.claims_count == 1 && bytes_equal(terms.claims[0], bytes_of_text("a=b=c")));
    action = (struct weir_access_action){.kind = WEIR_ACCESS_CHANGE, .name = "s", .keys = "{}"};
    terms = terms_of(&cluster, action);
    ck_assert(bytes_equal(terms.keys, bytes_of_text("{}")) && terms.issuer.length == 0);
    action = (struct weir_access_action){.kind = WEIR_ACCESS_BLOCK, .name = "s", .login = ""};
    ck_assert_uint_eq(terms_of(&cluster, action).subject.length, 0);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(terms_that_a_node_would_misread_are_refused)
{
    static const char *const CLAIMS[LOGIN_CLAIMS_MAX + 1] = {"=b"};
    static const struct weir_access_action WRONG[] = {
        {.kind = WEIR_ACCESS_ADD, .name = "r", .is_admin = true, .source = ""},
        {.kind = WEIR_ACCESS_CHANGE, .name = "r", .claims = CLAIMS, .claims_count = 1},
        {.kind = WEIR_ACCESS_CHANGE, .name = "r", .claims = CLAIMS, .claims_count = 9},
        {.kind = WEIR_ACCESS_REMOVE, .name = "s", .login = "a"},
        {.kind = WEIR_ACCESS_BLOCK, .name = "s"},
        {.kind = WEIR_ACCESS_TRUST, .authority = "text"},
    };
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++) {
        struct weir_access_action action = WRONG[i];
        action.size = sizeof action;
        ck_assert_int_eq(weir_access(cluster.weir, &action, NULL, NULL),
                         action.claims_count > 1 ? WEIR_ERR_LIMIT : WEIR_ERR_INVALID);
    }
    cluster_deinit(&cluster);
}
END_TEST

static void append_row(struct buffer *rows, enum access_event_kind kind, struct uuid about,
                       const struct login_terms *terms)
{
    struct buffer parts[4] = {0};
    if (kind == ACCESS_RULED) {
        ck_assert_int_eq(rights_encode(&(struct rights){.may_monitor = true}, &parts[0]), 0);
    }
    ck_assert_int_eq(login_terms_encode(terms, &parts[1]), 0);
    const struct access_grant grant = {
        .rights = buffer_bytes(&parts[0]), .has_terms = true, .terms = buffer_bytes(&parts[1])};
    ck_assert_int_eq(access_grant_encode(&grant, &parts[2]), 0);
    const struct access_event event = {.kind = kind,
                                       .about = about,
                                       .name = bytes_of_text("n"),
                                       .rights = buffer_bytes(&parts[2])};
    ck_assert_int_eq(access_event_encode(&event, &parts[3]), 0);
    uint8_t length[4];
    store_be32(length, (uint32_t)parts[3].length);
    ck_assert_int_eq(buffer_append(rows, bytes_of(length, sizeof length)), 0);
    ck_assert_int_eq(buffer_append(rows, buffer_bytes(&parts[3])), 0);
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        buffer_deinit(&parts[i]);
    }
}

static const struct weir_result *list(struct scripted_cluster *cluster, struct bytes rows)
{
    uint64_t id = ask(cluster, (struct weir_access_action){.kind = WEIR_ACCESS_LOGINS}).id;
    cluster_reply(cluster, &(struct reply){.kind = REPLY_ACCESS,
                                           .id = id,
                                           .cursor = bytes_of("\x80", 1),
                                           .access.rows = rows});
    return cluster_expect(cluster, WEIR_NOTICE_RESULT)->result;
}

START_TEST(a_source_is_listed_with_the_keys_of_its_issuer)
{
    const struct uuid id = {{7}};
    const struct login_terms source = {.issuer = bytes_of_text("https://new")};
    const struct login_terms before = {.issuer = bytes_of_text("https://old")};
    struct scripted_cluster cluster;
    struct buffer rows = {0};
    const struct weir_login_row *row;
    append_row(&rows, ACCESS_KEYS, access_keys_id(&id, &before),
               &(struct login_terms){.keys = bytes_of_text("old")});
    append_row(&rows, ACCESS_TRUSTED, id, &source);
    append_row(&rows, ACCESS_RULED, id, &(struct login_terms){.is_for_anyone = true});
    append_row(&rows, ACCESS_BLOCKED, id, &(struct login_terms){.subject = bytes_of_text("eve")});
    append_row(&rows, ACCESS_KEYS, access_keys_id(&id, &source),
               &(struct login_terms){.keys = bytes_of_text("new")});
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    const struct weir_result *result = list(&cluster, buffer_bytes(&rows));
    ck_assert_int_eq(weir_result_login(result, &row), 0);
    ck_assert(row->kind == WEIR_LOGIN_SOURCE && is_text(row->keys, "new") && !row->has_fixed_keys);
    ck_assert_int_eq(weir_result_login(result, &row), 0);
    ck_assert(row->kind == WEIR_LOGIN_RULE && row->is_for_anyone && row->rights->may_monitor);
    ck_assert_int_eq(weir_result_login(result, &row), 0);
    ck_assert(row->kind == WEIR_LOGIN_BLOCK && is_text(row->login, "eve") && !row->rights);
    ck_assert_int_eq(weir_result_login(result, &row), WEIR_NOTHING);
    result = list(&cluster, bytes_of(rows.data, 20));
    ck_assert_int_eq(weir_result_login(result, &row), WEIR_ERR_CORRUPT);
    buffer_deinit(&rows);
    cluster_deinit(&cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/weir_logins");
    suite_add(suite, the_longest_jwt_is_sent_as_it_is);
    suite_add(suite, a_node_that_finds_a_jwt_malformed_is_too_old);
    suite_add(suite, a_denial_is_final_although_each_call_gives_another_jwt);
    suite_add(suite, a_subscription_outlives_several_short_jwts);
    suite_add(suite, a_request_that_cannot_move_waits_for_the_key_of_its_jwt);
    suite_add(suite, a_plain_produce_waits_for_the_key_of_its_jwt);
    suite_add(suite, later_produces_wait_with_the_first);
    suite_add(suite, a_connection_that_ends_for_a_renewed_jwt_says_so);
    suite_add(suite, a_node_that_is_busy_for_another_reason_is_not_waited_for);
    suite_add(suite, terms_travel_inside_the_rights);
    suite_add(suite, terms_that_a_node_would_misread_are_refused);
    suite_add(suite, a_source_is_listed_with_the_keys_of_its_issuer);
    return check_main(suite);
}
