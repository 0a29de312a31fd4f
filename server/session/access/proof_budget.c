#include "server/session/access/proof_budget.h"

#include <stdlib.h>

#include "server/session/service_state.h"

enum { PROOF_NS = 500 * 1000, BURST_MS = 50 }; // 100 at once, and 2,000 a second

struct proof_budget {
    struct instant spent_until;
    uint8_t last_hash[HMAC_LENGTH]; // of the authorities and the chain
    struct login_proof last_proof;
};

// NULL: there is no memory, and so no limit.
static struct proof_budget *budget_of(struct service *service)
{
    if (!service->proof_budget) {
        service->proof_budget = calloc(1, sizeof *service->proof_budget);
    }
    return service->proof_budget;
}

bool proof_budget_take(struct service *service)
{
    struct proof_budget *budget = budget_of(service);
    if (!budget) {
        return true;
    }
    const struct instant now = service->now;
    if (!instant_reached(budget->spent_until, instant_add(now, duration_ms(BURST_MS)))) {
        return false;
    }
    const struct instant from =
        instant_reached(budget->spent_until, now) ? now : budget->spent_until;
    budget->spent_until = instant_add(from, (struct duration){PROOF_NS});
    return true;
}

int proof_budget_prove_certificate(struct service *service, const struct trust_list *authorities,
                                   struct bytes chain, uint64_t now_ms,
                                   struct login_proof *proof_out, struct login_refusal *refusal)
{
    struct proof_budget *budget = budget_of(service);
    uint8_t hash[HMAC_LENGTH];
    struct sha256 state;
    sha256_begin(&state);
    sha256_add(&state, bytes_of(authorities->digest, HMAC_LENGTH));
    sha256_add(&state, chain);
    sha256_end(&state, hash);
    if (budget && hmac_equal(budget->last_hash, hash) && now_ms < budget->last_proof.expires_ms) {
        *proof_out = budget->last_proof;
        return 0;
    }
    int err = login_prove_certificate(authorities, chain, now_ms, proof_out, refusal);
    if (budget && err == 0 && proof_out->sources != 0) {
        memcpy(budget->last_hash, hash, sizeof hash);
        budget->last_proof = *proof_out;
    }
    return err;
}
