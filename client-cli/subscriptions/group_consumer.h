// Prints the events of a durable subscription and acknowledges them: `consume --subscription`.
#pragma once

#include "client-cli/common/print_event.h"
#include "client-cli/subscriptions/group_member.h"

struct group_consumer_options {
    struct weir_attach_options attach;
    enum format format;
    uint64_t limit; // events; 0: none
    bool is_manual; // acknowledgements are read from standard input
    bool reconnects;
    bool says_heartbeats;
    enum weir_dots dots;                 // of a subscription that it creates
    bool is_standby;                     // see struct group_member
    const struct weir_definition *asked; // see struct group_member
    bool stops_when_empty;               // see client-cli/subscriptions/backlog.h
};

// Until its end, or for ever. The exit status.
int group_consumer_run(const struct cli *cli, const struct group_consumer_options *options);

// Takes a line of standard input apart, which it changes: "ID", "up-to ID", "nack ID [DELAY]
// [REASON]". The reason is a part of the line. WEIR_ERR_INVALID with a reason.
int ack_line_parse(char *line, struct acknowledgement *out,
                   struct weir_reason *reason) WEIR_MUST_CHECK;
