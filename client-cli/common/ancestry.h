// Asks the nodes on the command line for their verdict on a saved position (position_resume.h).
#pragma once

#include "client-cli/common/command.h"
#include "proto/model/reading/position_resume.h"

// Zero-initialised is empty. It needs ancestry_deinit after each of these functions.
struct ancestry {
    enum resume_verdict verdict; // never RESUME_WAIT
    const char *cause;
    char cluster[WEIR_UUID_TEXT_SIZE]; // of the nodes; later connections must insist on it
    char former[WEIR_UUID_TEXT_SIZE];  // the position's cluster if that is an ancestor; or empty
    char *seals;                       // of `former`, if they were told; otherwise NULL
    struct buffer next;                // as from position_resume
    uint32_t wait_ms; // an input: the user's timeout for a node that cannot tell yet; 0: 10 s
};

// These functions return 0, or print the cause and return the exit status: no node has answered or
// can tell, or the addresses lead to two different restored clusters.

// Asks each address, whatever cluster `cli` insists on. Waits if no node can tell yet.
int ancestry_ask(const struct cli *cli, struct saved_position saved,
                 struct ancestry *out) MUST_CHECK;

// Connects as cli_open_within does, to the cluster in which the position goes on. It asks each
// address only if the first connection leads to another cluster. *weir_out stays NULL if the
// verdict is below RESUME_RESTORED_WITH_LOSS.
int ancestry_open(const struct cli *cli, const struct weir_options *options, int64_t timeout_ms,
                  struct saved_position saved, struct weir **weir_out,
                  struct ancestry *out) MUST_CHECK;

// The reaction to RESUME_RESTORED_WITH_LOSS. All but the last fail, with different advice.
enum on_loss { ON_LOSS_FAIL, ON_LOSS_ADVISE_START, ON_LOSS_ADVISE_OPTION, ON_LOSS_CONTINUE };

// Prints the verdict on the cursor of an option or a file, unless it is RESUME_GO. Returns 0 if the
// reader goes on at `next`.
int ancestry_accept(const struct cli *cli, const struct ancestry *ancestry, const char *label,
                    const char *cursor, enum on_loss on_loss) MUST_CHECK;

struct option_parser;

// Replaces the opaque cursor of an option by the text of libweir, which the parser's `cli` owns.
// Later connections insist on the nodes' cluster.
int ancestry_convert_option(const struct option_parser *parser, enum cursor_use use) MUST_CHECK;

void ancestry_deinit(struct ancestry *ancestry);
