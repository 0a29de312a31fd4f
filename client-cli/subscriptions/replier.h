// The replies of `weir exec --reply`: their namespace, their attributes, and the check that the
// subscription does not receive them.
#pragma once

#include "client-cli/common/dots.h"
#include "client-cli/subscriptions/job.h"
#include "client-cli/subscriptions/own_filter.h"

struct reply_options {
    bool is_on;
    bool has_errors;  // a failed command is answered too
    const char *name; // NULL: each event is answered in NAMESPACE/reply
    const char *type; // the attribute content-type, or NULL
};

// Set `options` and leave the rest zero.
struct replier {
    const struct reply_options *options;
    struct own_filter filter;  // of the subscription, once it is known
    int err;                   // WEIR_ERR_INVALID if the subscription would receive its own replies
    struct weir_reason reason; // explains `err`, and the errors of the functions below
};

void replier_deinit(struct replier *replier);

// Remembers the subscription's selection instead of an earlier one, and sets `err` and `reason`.
void replier_check(struct replier *replier, const struct weir_definition *definition,
                   enum dot_rule dots);

// Copies the parts of the event that its reply needs into the job. Returns WEIR_ERR_INVALID if the
// subscription would receive that reply, or WEIR_ERR_MEMORY.
int replier_prepare(struct replier *replier, const struct weir_event *event,
                    struct job *job) MUST_CHECK;

// Produces the job's output as its reply or, unless `error` is NULL, an error reply. The context of
// the result is `context`. Returns the outcomes of replier_prepare and of weir_produce.
int replier_send(struct replier *replier, struct weir *weir, struct job *job, const char *error,
                 void *context) MUST_CHECK;
