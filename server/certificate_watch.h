// Loads a node's certificate again when its files change, and raises the alarms about it.
#pragma once

#include "proto/base/err.h"

struct certificate_watch;
struct logger;
struct node;
struct tls_context;

// Starts a thread, which inherits the caller's signal mask. The context, the node and the logger
// must outlive the watch. ERR_MEMORY with a reason.
int certificate_watch_open(struct tls_context *tls, struct node *node, struct logger *logger,
                           struct certificate_watch **watch_out, struct reason *reason) MUST_CHECK;
void certificate_watch_close(struct certificate_watch *watch); // NULL is fine

// Asks the thread to read the files now, changed or not. NULL is fine.
void certificate_watch_reload(struct certificate_watch *watch);
