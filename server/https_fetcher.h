// Fetches the keys of issuers in the background, for the cluster's seam (cluster/key_fetcher.h).
#pragma once

#include "server/cluster/key_fetcher.h"

// It has no thread, and loads no library, before its first fetch. NULL: no memory.
struct key_fetcher *https_fetcher_new(void);

// All fetches must have been ended. Waits for their threads, for at most a second. Accepts NULL.
void https_fetcher_free(struct key_fetcher *fetcher);
