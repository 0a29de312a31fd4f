// A consumer of a durable subscription, from its connection to its end: what `consume
// --subscription` and `exec` have in common. It may have several places in the group: attachments
// over the one connection.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/losses.h"
#include "client-cli/common/wakes.h"
#include "client-cli/subscriptions/generation.h"
#include "client-cli/subscriptions/own_filter.h"
#include "client/weir.h"

enum { GROUP_MEMBER_PLACES_MAX = 1024 };

struct group_member {
    const struct cli *cli;
    struct weir *weir;
    uint64_t places[GROUP_MEMBER_PLACES_MAX]; // numbers of attachments, in no order
    size_t places_count;
    const char *name;
    struct generation generation;
    struct wakes wakes;
    const struct weir_definition *asked; // what the options say, where that is worth a remark if
                                         // the subscription differs from it; NULL: nothing
    struct losses losses;                // since then
    struct own_filter filter;
    bool has_met_other_event; // one outside that filter
    bool is_attached;
    int signal_fd;
    struct weir_attach_options attach; // of the first place
    bool is_standby;     // set by the caller: if the group has no room, ask again until it has
    bool follows_tuning; // set by the caller: ask for the options again after a reconnection
    bool is_standing_by; // it has no place, because the group has no room
    bool has_created;    // the subscription
    bool is_full;        // fewer places than it asked for, and that was said
    bool is_leaving;
    bool has_said_end;
    bool has_ended;     // no place is left
    uint64_t refused;   // acknowledgements that were not counted
    uint64_t gone_said; // see gone_say
};

// The tag of the signals' descriptor in member->wakes; other tags are the caller's.
enum { GROUP_MEMBER_SIGNAL = 0 };

// Connects. `signal_fd` becomes readable when the program is asked to end. 0 or the exit status,
// after saying why; group_member_close either way.
int group_member_open(struct group_member *member, const struct cli *cli, int signal_fd,
                      bool reconnects, const struct weir_attach_options *options);
// Takes a place; more of them once the first is attached. 0 or the exit status, after saying why.
// A subscription that can have events outside the definition's filter is refused. The definition's
// attributes must stay valid.
int group_member_attach(struct group_member *member, const struct weir_attach_options *options);
// Gives up one of several places. Call it after acknowledging the place's last event.
void group_member_release(struct group_member *member, uint64_t place);
void group_member_close(struct group_member *member);

// Call it for each event. If the event is outside the consumer's filter, it gives the event back,
// says why and returns false. The consumer must then end with STATUS_FAILURE.
bool group_member_accepts(struct group_member *member, uint64_t place,
                          const struct weir_event *event);

// Says what a notice that is no event tells. True: it is over, with the exit status.
bool group_member_notice(struct group_member *member, const struct weir_notice *notice,
                         int *status_out);

// What is said of an event.
struct acknowledgement {
    enum acknowledgement_kind { ACK_ONE, ACK_UP_TO, ACK_NOT, ACK_WORKING, ACK_PARK } kind;
    uint64_t place; // the attachment that was handed the event; 0: there is only one
    struct weir_id id;
    uint32_t delay_ms;  // ACK_NOT: until it comes again
    const char *reason; // ACK_NOT, ACK_PARK: may be NULL
};

// Says it, once there is room. The outcomes of weir_ack, weir_ack_up_to or weir_nack; those above 0
// and WEIR_ERR_NOT_FOUND mean that there is nothing to acknowledge any more.
int group_member_acknowledge(struct group_member *member,
                             const struct acknowledgement *acknowledgement) MUST_CHECK;

// Wants no more events: what was handed out, and is to count, is acknowledged or refused from now
// on.
void group_member_finish(struct group_member *member);

// Nobody has worked on the event (of a place, or 0; of zeros: on all that are left): it goes to
// others when this consumer leaves, and that is no attempt.
void group_member_unread(struct group_member *member, uint64_t place, struct weir_id id);

// Leaves: sends what was acknowledged, and waits for the answer, but not for ever. Signals do not
// wake it.
void group_member_leave(struct group_member *member);

// The silence after which a consumer gives a node up. With heartbeats it is shorter.
uint32_t group_member_silence_ms(uint32_t heartbeat_ms);
