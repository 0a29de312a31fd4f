#include "tests/unit/server/cluster/login_fixture.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base/list.h"
#include "proto/login/key_set.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/proto/login/sample_certificate.h"

struct cluster_fixture cluster;
struct fake_fetcher fetchers[CLUSTER_NODES_MAX];

struct key_fetch {
    struct list_node link; // in `slow_fetches` while it runs
    struct fake_fetcher *fetcher;
    struct key_order order;
    int result;
    struct buffer keys;
};

static struct list_node slow_fetches;
static struct buffer last_rows;
static uint64_t last_id;

// --- The provider ------------------------------------------------------------------------------

struct bytes keys_named(const char *key_id)
{
    static char json[256];
    struct key_set *set;
    snprintf(json, sizeof json,
             "{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"kid\":\"%s\","
             "\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}]}",
             key_id);
    ck_assert_int_eq(key_set_new(bytes_of_text(json), &set, NULL), 0);
    snprintf(json, sizeof json, "%.*s", (int)key_set_json(set).length, key_set_json(set).data);
    key_set_free(set);
    return bytes_of_text(json);
}

struct bytes authority_for_days(long days)
{
    static char text[2048];
    struct buffer pem = {0};
    struct sample_certificate certificate = certificate_make(
        (struct certificate_options){.name = "authority",
                                     .is_authority = true,
                                     .begins_s = days < 0 ? 2 * days * SAMPLE_DAY_S : 0,
                                     .ends_s = days * SAMPLE_DAY_S});
    certificate_append_pem(&certificate, &pem);
    snprintf(text, sizeof text, "%.*s", (int)pem.length, pem.data);
    buffer_deinit(&pem);
    certificate_deinit(&certificate);
    return bytes_of_text(text);
}

static void finish_fetch(struct key_fetch *fetch)
{
    const char *key_id = fetch->fetcher->key_id;
    list_remove(&fetch->link);
    fetch->result = key_id ? buffer_append(&fetch->keys, keys_named(key_id)) : ERR_IO;
    fetch->order.on_result(fetch->order.context);
}

static struct key_fetch *begin_fetch(struct key_fetcher *seam, const struct key_order *order)
{
    struct key_fetch *fetch = calloc(1, sizeof *fetch);
    ck_assert_ptr_nonnull(fetch);
    fetch->fetcher = container_of(seam, struct fake_fetcher, seam);
    fetch->fetcher->begun++;
    fetch->fetcher->open++;
    fetch->order = *order;
    fetch->result = KEY_FETCH_RUNNING;
    list_init(&fetch->link);
    list_append(&slow_fetches, &fetch->link);
    if (!fetch->fetcher->is_slow && !bytes_equal(order->issuer, bytes_of_text(SLOW_ISSUER))) {
        finish_fetch(fetch);
    }
    return fetch;
}

static int tell_result(struct key_fetch *fetch, struct bytes *keys_out, struct reason *reason)
{
    *keys_out = buffer_bytes(&fetch->keys);
    return fetch->result < 0 ? reason_set(reason, fetch->result, "the provider is down")
                             : fetch->result;
}

static void end_fetch(struct key_fetch *fetch)
{
    fetch->fetcher->open--;
    list_remove(&fetch->link);
    buffer_deinit(&fetch->keys);
    free(fetch);
}

void provider_publish(const char *key_id)
{
    for (unsigned i = 0; i < CLUSTER_NODES_MAX; i++) {
        fetchers[i].key_id = fetchers[i].key_id ? key_id : NULL;
    }
}

void provider_answer_slow(void)
{
    LIST_FOR_EACH(&slow_fetches, link)
    {
        finish_fetch(container_of(link, struct key_fetch, link));
    }
}

// --- The cluster -------------------------------------------------------------------------------

void logins_open_node(unsigned index)
{
    struct cluster_node *node = &cluster.nodes[index];
    node->fetcher = &fetchers[index].seam;
    node->reserve_bytes = 1 << 20;
    node->clock_ahead_ms = (int64_t)SAMPLE_NOW_S * 1000;
    cluster_node_open(&cluster, index, 0, "a secret that all members know");
}

void logins_open(unsigned nodes_count)
{
    list_init(&slow_fetches);
    cluster_fixture_init(&cluster, nodes_count, test_seed());
    for (unsigned i = 0; i < nodes_count; i++) {
        fetchers[i] = (struct fake_fetcher){{begin_fetch, tell_result, end_fetch}, .key_id = "k1"};
        logins_open_node(i);
    }
    cluster_pass_ms(&cluster, 20000);
}

void logins_close(void)
{
    cluster_fixture_deinit(&cluster);
    buffer_deinit(&last_rows);
    for (unsigned i = 0; i < CLUSTER_NODES_MAX; i++) {
        ck_assert_uint_eq(fetchers[i].open, 0);
    }
}

void logins_leap_minutes(unsigned minutes)
{
    for (unsigned i = 0; i < minutes; i++) {
        cluster.now = instant_add(cluster.now, duration_ms(60000 - 1));
        cluster_pass_ms(&cluster, 1);
    }
    cluster_pass_ms(&cluster, 20000);
}

bool logins_have_alarm(unsigned index, const char *text)
{
    const struct buffer *lines = &cluster.nodes[index].node->cluster_alarms;
    return lines->length > 0 && memmem(lines->data, lines->length, text, strlen(text));
}

// --- The administrator -------------------------------------------------------------------------

struct session *logins_submit(unsigned index, struct login_request asked)
{
    struct cluster_node *node = &cluster.nodes[index];
    struct buffer grant = {0};
    const struct access_grant rest = {.has_limit = asked.connections_max > 0,
                                      .connections_max = asked.connections_max,
                                      .has_terms = asked.terms != NULL};
    ck_assert_int_eq(asked.rights ? rights_encode(asked.rights, &grant) : 0, 0);
    ck_assert_int_eq(access_grant_encode(&rest, &grant), 0);
    ck_assert_int_eq(asked.terms ? login_terms_encode(asked.terms, &grant) : 0, 0);
    const bool keeps_expiry = asked.which == ACCESS_CHANGE && asked.expires_ms == 0;
    const struct request request = {
        .kind = REQUEST_ACCESS,
        .id = ++last_id,
        .access = {asked.which, bytes_of_text(asked.name ? asked.name : ""), buffer_bytes(&grant),
                   keeps_expiry ? ACCESS_SAME_EXPIRY : asked.expires_ms},
    };
    struct session *session;
    service_adopt_access(node->service);
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    session_set_administrator(session);
    ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
    node->is_woken = true;
    buffer_deinit(&grant);
    return session;
}

bool logins_try_answer(struct session *session, struct access_answer *answer_out)
{
    struct session_item item;
    if (!session_take(session, &item)) {
        return false;
    }
    const bool is_error = item.head.kind == REPLY_ERROR;
    const struct bytes text = is_error ? item.head.error.text : item.head.access.text;
    *answer_out =
        (struct access_answer){.error = is_error ? item.head.error.code : 0,
                               .has_token = !is_error && item.head.access.token.length > 0};
    snprintf(answer_out->text, sizeof answer_out->text, "%.*s", (int)text.length,
             text.length > 0 ? (const char *)text.data : "");
    buffer_clear(&last_rows);
    ck_assert_int_eq(is_error ? 0 : buffer_append(&last_rows, item.head.access.rows), 0);
    session_close(session);
    return true;
}

struct access_answer logins_await(struct session *session)
{
    struct access_answer answer;
    cluster_settle(&cluster);
    for (unsigned waited = 0; !logins_try_answer(session, &answer); waited++) {
        ck_assert_uint_lt(waited, 1000);
        cluster_pass_ms(&cluster, 10);
    }
    return answer;
}

struct access_answer logins_ask(unsigned index, struct login_request request)
{
    return logins_await(logins_submit(index, request));
}

void logins_do(unsigned index, struct login_request request, const char *text)
{
    const struct access_answer answer = logins_ask(index, request);
    ck_assert_msg(answer.error == 0 && strstr(answer.text, text), "%u, \"%s\" instead of \"%s\"",
                  answer.error, answer.text, text);
}

void logins_trust(unsigned index, const char *name, const char *issuer)
{
    const struct login_terms terms = {.issuer = bytes_of_text(issuer),
                                      .audience = bytes_of_text("weir")};
    logins_do(index, (struct login_request){ACCESS_TRUST, name, .terms = &terms}, "trusted");
}

unsigned logins_rows(unsigned index, enum access_event_kind kind, const char *name,
                     struct access_event *event_out, struct login_terms *terms_out)
{
    logins_do(index, (struct login_request){.which = ACCESS_LOGINS}, "");
    unsigned count = 0;
    for (size_t at = 0; at < last_rows.length; at += 4 + load_be32(last_rows.data + at)) {
        struct access_event event;
        struct login_terms terms;
        const struct bytes row = bytes_of(last_rows.data + at + 4, load_be32(last_rows.data + at));
        ck_assert_int_eq(access_event_decode(row, &event), 0);
        ck_assert_int_eq(access_terms_of(event.rights, &terms), 0);
        if (event.kind != kind || (name && !bytes_equal(event.name, bytes_of_text(name)))) {
            continue;
        }
        count++;
        *(event_out ? event_out : &event) = event;
        *(terms_out ? terms_out : &terms) = terms;
    }
    return count;
}

bool logins_use_key(unsigned index, const char *source, const char *key_id)
{
    struct login_terms terms;
    ck_assert_uint_eq(logins_rows(index, ACCESS_KEYS, source, NULL, &terms), 1);
    return bytes_equal(terms.keys, keys_named(key_id));
}
