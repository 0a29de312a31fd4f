// The fetches that requests wait for: a source is stored only after its issuer has sent keys.
#pragma once

#include "proto/model/access/login_terms.h"
#include "server/cluster/key_fetcher.h"

struct call;
struct cluster;

// Returns the keys of this source for the call, which live until issuer_probe_end. The first use
// begins the fetch, and so does a use with another issuer or CA. KEY_FETCH_RUNNING: ask again in a
// later turn. ERR_* with a reason.
int issuer_probe_ask(struct cluster *cluster, const struct call *call,
                     const struct login_terms *source, struct bytes *keys_out,
                     struct reason *reason) MUST_CHECK;

bool issuer_probe_is_running(struct cluster *cluster, const struct call *call);

// Must come before the call is answered. The call need not have a probe.
void issuer_probe_end(struct cluster *cluster, const struct call *call);
