// A subscription moves past removed events once it has sent their notice, so the next process would
// not hear of them. The marker is a bookmark, because a worker's token may store nothing else.

#include "client-cli/connect/webhook/loss_marker.h"

#include <stdio.h>

#include "client-cli/common/answer.h"
#include "client-cli/common/link_name.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/subscriptions/definition_found.h"

#define MARKER_FORMAT PROCESSOR_BOOKMARK_PREFIX "%s.gone"

enum { MARKER_SIZE = sizeof MARKER_FORMAT + LINK_NAME_BYTES_MAX, TIMEOUT_MS = 10000 };

// `err` and `ticket` come from a request. Returns 0 or an error.
static int await_answer(struct weir *weir, int err, uint64_t ticket)
{
    const struct weir_result *result;
    int outcome = answer_await_success(weir, err, ticket, TIMEOUT_MS, &result, NULL);
    return outcome == WEIR_WOKEN ? WEIR_ERR_TIMEOUT : outcome;
}

void loss_marker_set(struct weir *weir, const struct connect_options *options)
{
    char name[MARKER_SIZE];
    snprintf(name, sizeof name, MARKER_FORMAT, options->name);
    uint64_t ticket = 0;
    int err = bookmark_send_marker(name, weir, &options->patterns, 0, &ticket);
    int create_err = await_answer(weir, err, ticket);

    // The report also succeeds if another process has created the marker.
    err = weir_followers_report(weir, name, LOSS_MARKER_TEXT, false, 0, NULL, &ticket);
    if (await_answer(weir, err, ticket) != 0 && create_err != 0) {
        cli_say("cannot create %s, so the next run may go on without these events: %s", name,
                weir_err_text(create_err));
    }
}

int loss_marker_check(const struct cli *cli, struct weir *weir,
                      const struct connect_options *options, bool accepts_loss)
{
    char name[MARKER_SIZE];
    snprintf(name, sizeof name, MARKER_FORMAT, options->name);
    const struct weir_definition *found;
    int status = definition_find(cli, weir, name, &found);
    if (status != 0 || !found) {
        return status;
    }
    if (!accepts_loss) {
        cli_say("an earlier run has found that " LOSS_MARKER_TEXT
                ", or run `weir subscriptions delete %s'",
                name);
        return STATUS_GONE;
    }
    uint64_t ticket = 0;
    int err = bookmark_send_delete(name, weir, &ticket);
    err = await_answer(weir, err, ticket);
    if (err != 0 && err != WEIR_ERR_NOT_FOUND) {
        cli_say("cannot delete %s, so the next run needs --on-gone continue: %s", name,
                weir_err_text(err));
    }
    return 0;
}
