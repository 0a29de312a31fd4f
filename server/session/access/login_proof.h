// Finds the sources that vouch for a JWT or a certificate. This is the costly half of a login.
#pragma once

#include "server/session/access/trust_table.h"

struct jwt;
struct service;

struct login_proof {
    uint64_t sources;    // a bit for each place in the list whose source vouches; 0: it is refused
    uint64_t expires_ms; // then it must be made again
    char subject[LOGIN_SUBJECT_BYTES_MAX + 1]; // only claimed, if it is refused
    uint64_t lacking_key; // a bit for each source that fetches its keys, and lacks the JWT's
};

struct login_refusal {
    struct reason told;   // completes "this JWT is refused: "
    struct reason detail; // for the log alone; may be empty
    bool is_certain;      // a source, rule or key that the node still lacks would not change it
};

// Both fill the refusal if no source vouches. ERR_MEMORY.
int login_prove_jwt(struct service *service, const struct trust_list *issuers,
                    const struct jwt *jwt, struct bytes text, uint64_t now_ms,
                    struct login_proof *proof_out, struct login_refusal *refusal) MUST_CHECK;
int login_prove_certificate(const struct trust_list *authorities, struct bytes chain,
                            uint64_t now_ms, struct login_proof *proof_out,
                            struct login_refusal *refusal) MUST_CHECK;
