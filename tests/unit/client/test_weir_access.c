// Tokens: as text, in hello, and what programs ask about them.

#include "proto/model/access/access_event.h"
#include "proto/model/access/rights.h"
#include "proto/model/access/token.h"
#include "tests/unit/check_main.h"
#include "tests/unit/client/scripted_cluster.h"

// 32 bytes from 0xe0 on; by another implementation of base64.
static const char TOKEN[] = "weir_4OHi4-Tl5ufo6err7O3u7_Dx8vP09fb3-Pn6-_z9_v8";

START_TEST(tokens_are_text_and_bytes)
{
    static const char *const wrong[] = {
        "",
        "weir_",
        "4OHi4-Tl5ufo6err7O3u7_Dx8vP09fb3-Pn6-_z9_v8",
        "weir-4OHi4-Tl5ufo6err7O3u7_Dx8vP09fb3-Pn6-_z9_v8",
        "weir_4OHi4-Tl5ufo6err7O3u7_Dx8vP09fb3-Pn6-_z9_v",
        "weir_4OHi4-Tl5ufo6err7O3u7_Dx8vP09fb3-Pn6-_z9_v88",
        "weir_4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8",
        "weir_4OHi4-Tl5ufo6err7O3u7_Dx8vP09fb3-Pn6-_z9_v9", // bits that no byte has
    };
    uint8_t token[TOKEN_LENGTH];
    char text[TOKEN_TEXT_LENGTH + 1];
    struct reason reason;
    ck_assert_int_eq(token_parse(TOKEN, token, &reason), 0);
    for (size_t i = 0; i < sizeof token; i++) {
        ck_assert_uint_eq(token[i], 0xe0 + i);
    }
    token_format(token, text);
    ck_assert_str_eq(text, TOKEN);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        ck_assert_int_eq(token_parse(wrong[i], token, &reason), ERR_INVALID);
    }
}
END_TEST

START_TEST(each_node_is_given_the_token)
{
    struct weir_options options = {.size = sizeof options, .token = TOKEN};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    for (int i = 0; i < 2; i++) {
        cluster_connect(&cluster, i == 0 ? "a:1" : "b:2");
        struct request request = cluster_take(&cluster, REQUEST_HELLO);
        ck_assert_uint_eq(request.hello.token.length, TOKEN_LENGTH);
        ck_assert_uint_eq(request.hello.token.data[31], 0xff);
        cluster_lose(&cluster);
        cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    }
    cluster_deinit(&cluster);
    struct weir *weir;
    struct weir_reason reason;
    options.token = "hunter2";
    ck_assert_int_eq(weir_new(&options, 0, &weir, &reason), WEIR_ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "weir_"));
    ck_assert_ptr_null(strstr(reason.text, "hunter2"));
}
END_TEST

static const char NEW_TOKEN[] = "weir_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

static bool give_token(void *context, char out[WEIR_TOKEN_TEXT_SIZE])
{
    const char *const *current = context;
    snprintf(out, WEIR_TOKEN_TEXT_SIZE, "%s", *current ? *current : NEW_TOKEN);
    return *current != NULL;
}

// The client would not reconnect for any other reason.
static void begin_with_source(struct scripted_cluster *cluster, const char **current)
{
    struct weir_options options = {.size = sizeof options,
                                   .token = TOKEN,
                                   .batch_events_max = 1,
                                   .reconnect = WEIR_RECONNECT_NEVER};
    *current = TOKEN;
    cluster_init(cluster, &options);
    weir_set_token_source(cluster->weir, give_token, current);
    cluster_greet(cluster, "a:1");
}

static void reconnect(struct scripted_cluster *cluster)
{
    ck_assert_int_eq(weir_want(cluster->weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster->weir, 0, NULL, cluster->now);
    const struct weir_connection *lost =
        cluster_expect(cluster, WEIR_NOTICE_DISCONNECTED)->connection;
    ck_assert_str_eq(lost->text, "the token was replaced");
    ck_assert_uint_eq(lost->repeated, 0);
    cluster_connect(cluster, "a:1");
    struct request hello = cluster_take(cluster, REQUEST_HELLO);
    ck_assert_uint_eq(hello.hello.token.data[31], 0);
    uint8_t uuid[16];
    memset(uuid, cluster->cluster, sizeof uuid);
    cluster_reply(cluster, &(struct reply){.kind = REPLY_HELLO,
                                           .id = hello.id,
                                           .cursor = bytes_of("\x80", 1),
                                           .hello = {.version = 1,
                                                     .features = NODE_FEATURES_REQUIRED,
                                                     .cluster = bytes_of(uuid, sizeof uuid),
                                                     .node = bytes_of(uuid, sizeof uuid),
                                                     .data_bytes_max = 1000}});
    cluster_expect(cluster, WEIR_NOTICE_CONNECTED);
}

START_TEST(denied_produces_are_sent_again_with_the_new_token)
{
    struct scripted_cluster cluster;
    const char *current;
    uint64_t ids[3];
    begin_with_source(&cluster, &current);
    for (size_t i = 0; i < 3; i++) {
        cluster_produce(&cluster, "/a");
        ids[i] = cluster_take(&cluster, REQUEST_PRODUCE).id;
    }
    current = NEW_TOKEN;
    cluster_error(&cluster, ids[1], WIRE_DENIED);
    cluster_error(&cluster, ids[2], WIRE_DENIED);
    cluster_produced(&cluster, ids[0], 1, 1);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_PRODUCED)->produced->err, 0);
    cluster_expect_nothing(&cluster);
    reconnect(&cluster);
    for (uint64_t ticket = 2; ticket <= 3; ticket++) {
        cluster_produced(&cluster, cluster_take(&cluster, REQUEST_PRODUCE).id, ticket, 1);
        const struct weir_produced *produced =
            cluster_expect(&cluster, WEIR_NOTICE_PRODUCED)->produced;
        ck_assert(produced->err == 0 && produced->ticket == ticket);
    }
    ck_assert(!cluster_has_request(&cluster));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_denied_produce_is_not_stored_after_a_later_one)
{
    struct scripted_cluster cluster;
    const char *current;
    begin_with_source(&cluster, &current);
    cluster_produce(&cluster, "/forbidden");
    uint64_t first = cluster_take(&cluster, REQUEST_PRODUCE).id;
    cluster_produce(&cluster, "/allowed");
    uint64_t second = cluster_take(&cluster, REQUEST_PRODUCE).id;
    current = NEW_TOKEN;
    cluster_error(&cluster, first, WIRE_DENIED);
    cluster_produced(&cluster, second, 1, 1);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_PRODUCED)->produced->err,
                     WEIR_ERR_DENIED);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_PRODUCED)->produced->err, 0);
    reconnect(&cluster);
    ck_assert(!cluster_has_request(&cluster));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_denial_is_final_without_a_new_token)
{
    static const char *const UNUSABLE[] = {TOKEN, NULL, "", "weir_half"};
    struct scripted_cluster cluster;
    const char *current;
    begin_with_source(&cluster, &current);
    for (size_t i = 0; i < sizeof UNUSABLE / sizeof *UNUSABLE; i++) {
        uint64_t id;
        current = UNUSABLE[i];
        cluster_subscribe(&cluster, NULL, &id);
        cluster_error(&cluster, id, WIRE_DENIED);
        ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_END)->end->err, WEIR_ERR_DENIED);
        ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_BYTES);
    }
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(an_idle_client_that_is_sent_away_returns_with_the_new_token)
{
    struct scripted_cluster cluster;
    const char *current;
    begin_with_source(&cluster, &current);
    current = NEW_TOKEN;
    cluster_error(&cluster, 0, WIRE_DENIED);
    cluster_expect_nothing(&cluster);
    reconnect(&cluster);
    cluster_lose(&cluster); // any other loss ends it, as its options say
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_NOTHING);
    cluster_deinit(&cluster);
}
END_TEST

static struct request_access ask(struct scripted_cluster *cluster, struct weir_access_action action,
                                 uint64_t *id_out)
{
    action.size = sizeof action;
    ck_assert_int_eq(weir_access(cluster->weir, &action, NULL, NULL), 0);
    struct request request = cluster_take(cluster, REQUEST_ACCESS);
    *id_out = request.id;
    return request.access;
}

static const struct weir_result *answer(struct scripted_cluster *cluster, uint64_t id,
                                        struct reply_access access)
{
    cluster_reply(cluster, &(struct reply){.kind = REPLY_ACCESS,
                                           .id = id,
                                           .cursor = bytes_of("\x80", 1),
                                           .access = access});
    const struct weir_result *result = cluster_expect(cluster, WEIR_NOTICE_RESULT)->result;
    ck_assert_int_eq(result->kind, WEIR_RESULT_ACCESS);
    ck_assert_int_eq(result->err, 0);
    return result;
}

START_TEST(a_token_is_made_changed_and_removed)
{
    static const char *const produce[] = {"/orders/**", "/a"};
    struct scripted_cluster cluster;
    uint8_t bytes[TOKEN_LENGTH];
    struct rights rights;
    uint64_t id;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    struct weir_access_action add = {.kind = WEIR_ACCESS_ADD,
                                     .name = "shop",
                                     .produce = produce,
                                     .produce_count = 2,
                                     .expires_ms = 9};
    struct request_access request = ask(&cluster, add, &id);
    ck_assert(request.which == ACCESS_ADD && request.expires_ms == 9);
    ck_assert(bytes_equal(request.name, bytes_of_text("shop")));
    ck_assert_int_eq(rights_decode(&request.rights, &rights), 0);
    ck_assert(rights.produce.count == 2 && rights.consume.count == 0 && !rights.is_admin);
    ck_assert(!rights.produce.entries[0].is_exact && rights.produce.entries[1].is_exact);
    ck_assert_int_eq(token_parse(TOKEN, bytes, NULL), 0);
    const struct weir_result *result = answer(
        &cluster, id,
        (struct reply_access){
            .text = bytes_of_text("made"), .token = bytes_of(bytes, sizeof bytes), .is_on = true});
    ck_assert_str_eq(result->access->token, TOKEN);
    ck_assert(result->access->is_on && result->access->text.length == 4);

    struct weir_access_action change = {
        .kind = WEIR_ACCESS_CHANGE, .name = "shop", .expires_ms = WEIR_SAME_EXPIRY};
    request = ask(&cluster, change, &id);
    ck_assert(request.rights.length == 0 && request.expires_ms == ACCESS_SAME_EXPIRY);
    ck_assert_ptr_null(answer(&cluster, id, (struct reply_access){0})->access->token);
    struct weir_access_action remove = {.kind = WEIR_ACCESS_REMOVE, .name = "shop"};
    ck_assert_int_eq(ask(&cluster, remove, &id).which, ACCESS_REMOVE);
    cluster_lose(&cluster);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result->err, WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

static void append_token(struct buffer *rows, const char *name, bool is_admin)
{
    struct access_event event = {
        .kind = ACCESS_GRANTED, .about = {{7}}, .name = bytes_of_text(name), .expires_ms = 9};
    struct rights rights = {.is_admin = is_admin};
    struct buffer encoded = {0};
    uint8_t length[4];
    rights.consume.entries[0] = rights_entry(bytes_of_text("/orders/**"));
    rights.consume.count = is_admin ? 0 : 1;
    ck_assert_int_eq(rights_encode(&rights, &encoded), 0);
    event.rights = buffer_bytes(&encoded);
    struct buffer row = {0};
    ck_assert_int_eq(access_event_encode(&event, &row), 0);
    store_be32(length, (uint32_t)row.length);
    ck_assert_int_eq(buffer_append(rows, bytes_of(length, sizeof length)), 0);
    ck_assert_int_eq(buffer_append(rows, buffer_bytes(&row)), 0);
    buffer_deinit(&row);
    buffer_deinit(&encoded);
}

START_TEST(tokens_are_listed)
{
    struct weir_access_action list = {.kind = WEIR_ACCESS_LIST};
    struct scripted_cluster cluster;
    struct buffer rows = {0};
    const struct weir_token *token;
    uint64_t id;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    append_token(&rows, "shop", false);
    append_token(&rows, "boss", true);
    (void)ask(&cluster, list, &id);
    const struct weir_result *result =
        answer(&cluster, id, (struct reply_access){.rows = buffer_bytes(&rows)});
    ck_assert_int_eq(weir_result_token(result, &token), 0);
    ck_assert(bytes_equal(bytes_of(token->name.data, token->name.length), bytes_of_text("shop")));
    ck_assert(token->expires_ms == 9 && !token->is_admin);
    ck_assert(token->consume_count == 1 && token->consume[0].length == 10);
    ck_assert_int_eq(weir_result_token(result, &token), 0);
    ck_assert(token->is_admin && token->consume_count == 0);
    ck_assert_int_eq(weir_result_token(result, &token), WEIR_NOTHING);
    for (size_t cut = 1; cut < 8; cut++) {
        (void)ask(&cluster, list, &id);
        struct reply_access part = {.rows = bytes_of(rows.data, cut)};
        result = answer(&cluster, id, part);
        ck_assert_int_eq(weir_result_token(result, &token), WEIR_ERR_CORRUPT);
    }
    buffer_deinit(&rows);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(what_cannot_be_meant_is_refused)
{
    static const char *const half[] = {"/orders/*"};
    static const char *const many[33] = {"/a"};
    static const struct {
        struct weir_access_action action;
        int err;
    } WRONG[] = {
        {{.kind = WEIR_ACCESS_ADD, .name = "shop"}, WEIR_ERR_INVALID},
        {{.kind = WEIR_ACCESS_ADD, .is_admin = true}, WEIR_ERR_INVALID},
        {{.kind = WEIR_ACCESS_REMOVE, .name = "a b"}, WEIR_ERR_INVALID},
        {{.kind = WEIR_ACCESS_ADD, .name = "a", .produce = half, .produce_count = 1},
         WEIR_ERR_INVALID},
        {{.kind = WEIR_ACCESS_ADD, .name = "a", .consume = many, .consume_count = 33},
         WEIR_ERR_LIMIT},
        {{.kind = WEIR_ACCESS_LOGINS + 1}, WEIR_ERR_UNSUPPORTED},
    };
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    for (size_t i = 0; i < sizeof WRONG / sizeof WRONG[0]; i++) {
        struct weir_access_action action = WRONG[i].action;
        action.size = sizeof action;
        ck_assert_int_eq(weir_access(cluster.weir, &action, NULL, NULL), WRONG[i].err);
        ck_assert_int_ne(weir_reason_text(cluster.weir)[0], 0);
    }
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_subscription_without_a_filter_says_what_the_token_reads)
{
    struct scripted_cluster cluster;
    uint64_t id;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    for (int i = 0; i < 2; i++) {
        cluster_subscribe(&cluster, NULL, &id);
        cluster_reply(&cluster, &(struct reply){.kind = REPLY_SUBSCRIBED,
                                                .id = id,
                                                .cursor = bytes_of("\x80", 1),
                                                .subscribed.entries =
                                                    bytes_of_text(i == 0 ? "/a/**\n/b" : "")});
        const struct weir_notice *notice = cluster_expect(&cluster, WEIR_NOTICE_SUBSCRIBED);
        if (i == 0) {
            ck_assert_str_eq(notice->reads, "/a/**\n/b");
        } else {
            ck_assert_ptr_null(notice->reads);
        }
    }
    cluster_deinit(&cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/weir_access");
    suite_add(suite, tokens_are_text_and_bytes);
    suite_add(suite, each_node_is_given_the_token);
    suite_add(suite, denied_produces_are_sent_again_with_the_new_token);
    suite_add(suite, a_denied_produce_is_not_stored_after_a_later_one);
    suite_add(suite, a_denial_is_final_without_a_new_token);
    suite_add(suite, an_idle_client_that_is_sent_away_returns_with_the_new_token);
    suite_add(suite, a_token_is_made_changed_and_removed);
    suite_add(suite, tokens_are_listed);
    suite_add(suite, what_cannot_be_meant_is_refused);
    suite_add(suite, a_subscription_without_a_filter_says_what_the_token_reads);
    return check_main(suite);
}
