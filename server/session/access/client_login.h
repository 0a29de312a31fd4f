// A session's JWT or certificate, and the rights that it has now. It belongs to the session's loop.
#pragma once

#include "proto/model/access/rights.h"
#include "server/session/access/login_proof.h"
#include "server/session/service.h"

struct session;
struct token_table;

// A login's name is that of its source, a colon and its subject. No token has such a name.
enum { LOGIN_NAME_BYTES_MAX = ACCESS_NAME_BYTES_MAX + 1 + LOGIN_SUBJECT_BYTES_MAX };

struct client_login {
    bool is_jwt;
    struct bytes credential; // it follows the struct

    bool has_proof;
    uint8_t sources_digest[HMAC_LENGTH]; // of the list that the proof is for
    bool has_expired;                    // a proof has ended by its time
    bool is_outdated; // that list has changed, and the loop had no time for a new proof
    struct login_proof proof;
    struct buffer source_ids;            // of the sources that have vouched
    char name[LOGIN_NAME_BYTES_MAX + 1]; // it stays when the login ends; empty: it was never proved

    uint64_t table_serial;  // of the trust table that the rest is for; 0: none
    struct buffer rule_ids; // of the matching rules, by their names
    struct rights *rights;
    struct rights *rights_before; // a session compares them with the new ones
    struct denial denial;         // its code is 0 if the login is valid
    struct reason denial_text;
    bool is_denial_certain; // see login_refusal
    uint8_t data[];
};

// Copies the text of a JWT, or a chain of certificates. ERR_MEMORY.
int client_login_new(struct bytes credential, bool is_jwt,
                     struct client_login **login_out) MUST_CHECK;
void client_login_free(struct client_login *login);

// Returns why the session's login is not valid now, or NULL, and logs each new refusal. The denial
// lives as long as the login. The check is cheap unless the trust table has changed.
const struct denial *client_login_check(struct session *session, const struct trust_table *trust,
                                        const struct token_table *tokens);

// Returns the id of a valid login's matching rule, in the order of their names, or NULL after the
// last. Its connections count for the first.
const struct uuid *client_login_rule(const struct client_login *login, size_t index);

// Splits a login's name. Returns false if it is not such a name.
bool login_name_split(struct bytes name, struct bytes *source_out, struct bytes *subject_out);
