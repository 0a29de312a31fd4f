// Alarms: the table of their kinds, the set of alarms that stand, and their form in replies.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/err.h"

// One row for each kind, with the code that users see. Each code has an entry in docs/alarms.md.
#define ALARM_TABLE(ROW)                                                                           \
    ROW(ALARM_ACCESS_CLOSED, "access_closed")                                                      \
    ROW(ALARM_ACCESS_OFF, "access_off")                                                            \
    ROW(ALARM_ACTOR_TAKEN, "actor_taken")                                                          \
    ROW(ALARM_ANOTHER_CLUSTER, "another_cluster")                                                  \
    ROW(ALARM_AUTHORITY, "authority")                                                              \
    ROW(ALARM_CATCHING_UP, "catching_up")                                                          \
    ROW(ALARM_CERTIFICATE, "certificate")                                                          \
    ROW(ALARM_CLOCK_BEHIND, "clock_behind")                                                        \
    ROW(ALARM_CLOCK_JUMP, "clock_jump")                                                            \
    ROW(ALARM_CLOCK_SKEW, "clock_skew")                                                            \
    ROW(ALARM_CLUSTER_FAILED, "cluster_failed")                                                    \
    ROW(ALARM_CONNECTIONS, "connections")                                                          \
    ROW(ALARM_COPY, "copy")                                                                        \
    ROW(ALARM_COUNTER_FROM_NOWHERE, "counter_from_nowhere")                                        \
    ROW(ALARM_COUNTER_JUMP, "counter_jump")                                                        \
    ROW(ALARM_DAMAGE_FOUND, "damage_found")                                                        \
    ROW(ALARM_DAMAGED_CHUNK, "damaged_chunk")                                                      \
    ROW(ALARM_DAMAGED_FILE, "damaged_file")                                                        \
    ROW(ALARM_DATA_DIR_REMOVED, "data_dir_removed")                                                \
    ROW(ALARM_DISK_FULL, "disk_full")                                                              \
    ROW(ALARM_DISK_SLOW, "disk_slow")                                                              \
    ROW(ALARM_DIVERGED, "diverged")                                                                \
    ROW(ALARM_FENCED, "fenced")                                                                    \
    ROW(ALARM_FORCED_RETIREMENT, "forced_retirement")                                              \
    ROW(ALARM_FORKED_STRAND, "forked_strand")                                                      \
    ROW(ALARM_HIDDEN_EVENTS, "hidden_events")                                                      \
    ROW(ALARM_INDEX_BEHIND, "index_behind")                                                        \
    ROW(ALARM_ISSUER_KEYS, "issuer_keys")                                                          \
    ROW(ALARM_LOG_FAILED, "log_failed")                                                            \
    ROW(ALARM_MEMBER_UNREACHABLE, "member_unreachable")                                            \
    ROW(ALARM_MEMBERS_LOST, "members_lost")                                                        \
    ROW(ALARM_NO_LEADER, "no_leader")                                                              \
    ROW(ALARM_PLAIN_TEXT, "plain_text")                                                            \
    ROW(ALARM_POLICY_PAUSED, "policy_paused")                                                      \
    ROW(ALARM_PRODUCERS_SLOWED, "producers_slowed")                                                \
    ROW(ALARM_PROMISE_BROKEN, "promise_broken")                                                    \
    ROW(ALARM_READ_ONLY, "read_only")                                                              \
    ROW(ALARM_RESTORED, "restored")                                                                \
    ROW(ALARM_RESTORED_ALONE, "restored_alone")                                                    \
    ROW(ALARM_RETIRED, "retired")                                                                  \
    ROW(ALARM_SEALED_TAIL, "sealed_tail")                                                          \
    ROW(ALARM_SECRET, "secret")                                                                    \
    ROW(ALARM_SEND_BACKLOG, "send_backlog")                                                        \
    ROW(ALARM_STORED_AGAIN, "stored_again")                                                        \
    ROW(ALARM_TIMERS_OVERDUE, "timers_overdue")                                                    \
    ROW(ALARM_VERSION, "version")                                                                  \
    ROW(ALARM_WAITING_FOR_MEMBERS, "waiting_for_members")

#define ALARM_ENUMERATOR(kind, code) kind,
enum alarm_kind { ALARM_TABLE(ALARM_ENUMERATOR) ALARM_KINDS_COUNT };
#undef ALARM_ENUMERATOR

// A set that has this many alarms accepts only kinds that it does not have yet.
enum { ALARMS_MAX = 64 };

struct alarm {
    enum alarm_kind kind;
    uint64_t subject;   // tells alarms of one kind apart: usually an actor, or 0
    struct reason text; // the cause and the remedy
    bool is_logged;     // set by the owner of the set; reset when the text changes
};

// Zeroed, it is empty.
struct alarm_set {
    uint32_t count;
    bool has_news; // an alarm was raised or its text changed; reset by the owner
    struct alarm alarms[ALARMS_MAX + ALARM_KINDS_COUNT];
};

const char *alarm_code(enum alarm_kind kind);

// Raises an alarm, or replaces the text of the alarm with this kind and subject.
void alarm_raise(struct alarm_set *set, enum alarm_kind kind, uint64_t subject, const char *format,
                 ...) PRINTF_LIKE(4, 5);

// Clears the alarm if it stands. The last alarm of the set takes its place.
void alarm_clear(struct alarm_set *set, enum alarm_kind kind, uint64_t subject);

// Appends a line "code: text" for each alarm. Newlines separate the lines, also from those that
// `out` has already. ERR_MEMORY.
int alarm_append_lines(const struct alarm_set *set, struct buffer *out) MUST_CHECK;

// An alarm in a reply. The views point into the reply.
struct alarm_line {
    struct bytes line;
    struct bytes code; // empty: the line has no code
    struct bytes text;
};

// Takes the first line from `rest`. Returns false if `rest` is empty.
bool alarm_next_line(struct bytes *rest, struct alarm_line *line_out);
