// Redis clients of a cluster of one node, without a network and in virtual time.
#pragma once

#include "server/frontend/resp/settings.h"
#include "tests/unit/server/cluster_fixture.h"

#define RESP_TOKEN "weir_BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc"

struct resp_fixture {
    struct cluster_fixture cluster;
    struct resp_shared shared; // its budget has no limit at first
    struct resp_settings settings;
    bool is_in_frontend; // a function of the front end is running
};

struct resp_client {
    struct resp_fixture *fixture;
    struct frontend *frontend; // NULL if it could not be opened
    struct buffer unfed;       // sent, but not taken by the front end
    size_t wanted;
    struct buffer received;
    bool is_deaf; // it does not read
    bool has_ended;
};

void resp_fixture_init(struct resp_fixture *fixture);
void resp_fixture_deinit(struct resp_fixture *fixture); // after its clients

// Turns access on. RESP_TOKEN is an administrator's if `has_token`, and else unknown.
void resp_fixture_need_token(struct resp_fixture *fixture, bool has_token);

void resp_client_open(struct resp_client *client, struct resp_fixture *fixture);
void resp_client_close(struct resp_client *client);

// Feeds, settles the node, receives and ticks until nothing moves.
void resp_client_run(struct resp_client *client);
void resp_client_pass_ms(struct resp_client *client, unsigned ms);

// Sends bytes, and runs.
void resp_client_send(struct resp_client *client, const char *text);

// Sends commands at once, and runs. Blanks separate words, and semicolons separate commands.
void resp_client_say(struct resp_client *client, const char *commands);

// Sends `count` times a command with one more word of `length` bytes, and runs.
void resp_client_say_long(struct resp_client *client, const char *command, size_t length,
                          unsigned count);

// Returns the bytes that have come since the last call, as a string that the next run invalidates.
const char *resp_client_take(struct resp_client *client);
