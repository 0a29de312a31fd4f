// A cluster whose nodes fetch keys from a fake provider, and an administrator who manages logins.
// Everything here fails the test instead of returning an error.
#pragma once

#include "proto/model/access/access_event.h"
#include "proto/model/access/rights.h"
#include "server/cluster/key_fetcher.h"
#include "tests/unit/server/cluster_fixture.h"

#define ISSUER "https://login.example"
#define SLOW_ISSUER "https://slow.example" // answers only in provider_answer_slow

struct fake_fetcher {
    struct key_fetcher seam;
    const char *key_id; // of the only key that this node gets; NULL: it cannot reach the provider
    bool is_slow;       // every issuer answers as SLOW_ISSUER does
    unsigned begun;
    unsigned open; // not ended yet
};

struct access_answer {
    uint32_t error;
    char text[1024];
    bool has_token;
};

struct login_request {
    enum access_request_kind which;
    const char *name;
    const struct rights *rights;     // may be NULL
    const struct login_terms *terms; // may be NULL
    uint32_t connections_max;
    uint64_t expires_ms;
};

extern struct cluster_fixture cluster;
extern struct fake_fetcher fetchers[CLUSTER_NODES_MAX];

// All nodes get the key "k1". The wall clock is near SAMPLE_NOW_S.
void logins_open(unsigned nodes_count);
void logins_open_node(unsigned index);
void logins_close(void);

// Lets time pass in leaps of a minute, which links do not survive, and then 20 s in steps.
void logins_leap_minutes(unsigned minutes);

void provider_publish(const char *key_id); // for all nodes that can reach it
void provider_answer_slow(void);

// Returns a key set with one key. It lives until the next call.
struct bytes keys_named(const char *key_id);
// Returns an authority in PEM that is valid from a day ago until then. It lives as long.
struct bytes authority_for_days(long days);

struct session *logins_submit(unsigned index, struct login_request request);
bool logins_try_answer(struct session *session, struct access_answer *answer_out); // closes it
struct access_answer logins_await(struct session *session);
struct access_answer logins_ask(unsigned index, struct login_request request);

// Expects that the request is done, and that the answer has this text.
void logins_do(unsigned index, struct login_request request, const char *text);
void logins_trust(unsigned index, const char *name, const char *issuer);

// Counts the rows of ACCESS_LOGINS with this kind and name, and gives the last. Pointers may be
// NULL. The views live until the next call.
unsigned logins_rows(unsigned index, enum access_event_kind kind, const char *name,
                     struct access_event *event_out, struct login_terms *terms_out);
bool logins_use_key(unsigned index, const char *source, const char *key_id);
bool logins_have_alarm(unsigned index, const char *text);
