// Limits the time that one loop spends on proving logins again.
#pragma once

#include "server/session/access/login_proof.h"

// Whether the loop may now prove a connected login against changed sources. Thousands may need that
// at once, and the loop's other clients must not wait for all of them.
bool proof_budget_take(struct service *service);

// As login_prove_certificate, but it remembers the loop's last success. A client can make a front
// end open a new session with each short request.
int proof_budget_prove_certificate(struct service *service, const struct trust_list *authorities,
                                   struct bytes chain, uint64_t now_ms,
                                   struct login_proof *proof_out,
                                   struct login_refusal *refusal) MUST_CHECK;
