// Follows one subscription and prints its events: what `consume` and `last` do.
#pragma once

#include "client-cli/common/ancestry.h"
#include "client-cli/common/print_event.h"
#include "client-cli/common/read_options.h"

struct consumer_options {
    struct weir_subscribe_options subscribe; // but for its size
    const char *start_label;                 // the option that has given the start, for messages
    const char *cursor_file;                 // NULL: none
    struct read_options *read;               // replaces subscribe.after; NULL: none
    enum weir_dots dots;
    enum format format;
    bool reconnects;
    bool ends_at_final;           // it succeeds only once it has printed a final event
    bool continues_after_restore; // also if its cursor is ahead of the backup
    bool says_heartbeats;
    bool prints_all_marks; // as JSON lines between the events
    bool is_export;        // cursors stand between the events, see export_marks.h
    bool skips_links;      // events in LINK_FOLDER are not printed
    bool has_printed;      // the caller has, so no remark says that nothing matches
    const char *cluster;   // uuid of the only one that will do; NULL: any, or that of the file
    uint64_t expected;     // events, for the progress; 0: not known
    uint64_t *printed_out; // events; NULL: not asked
    // Called each time a node accepts the subscription, before its events, with the notice's
    // `reads`. It may append to the output. Returns 0, or the exit status to end with. NULL: none.
    int (*check_reads)(void *context, const char *reads, struct buffer *output);
    // Called before each notice is handled. If it returns false, the consumer prints the earlier
    // events and returns CONSUMER_LEFT. The cursor file does not pass that notice. NULL: none.
    bool (*observe)(void *context, struct weir *weir, const struct weir_notice *notice);
    void *context;
};

static inline enum on_loss consumer_on_loss(const struct consumer_options *options)
{
    return options->continues_after_restore ? ON_LOSS_CONTINUE : ON_LOSS_ADVISE_OPTION;
}

// Warns, even with --quiet, if the line of a cursor file has passed events of an unknown cluster.
void consumer_warn_if_bare(const char *path, const char *line);

enum { CONSUMER_LEFT = -1 };

// Until its end, or forever. The exit status, or CONSUMER_LEFT.
int consumer_run(const struct cli *cli, const struct consumer_options *options);
