// The state of the ambush, and the means that its plots share. One plot runs at a time. Each of its
// steps waits for a time, a message or an answer. Sets of machines are masks with a bit for each.
#pragma once

#include "tests/simulation/faults/ambush.h"
#include "tests/simulation/harness/machine.h"

enum lost_kind {
    LOST_PREPARE = 1 << VOTING_PREPARE,
    LOST_ACCEPT = 1 << VOTING_ACCEPT,
    LOST_VOTE = 1 << VOTING_VOTE,
    LOST_CHUNKS = 1 << 4,
};

enum { EVERYBODY = (1 << HOSTS_WITH_PATHS_MAX) - 1 };

enum growth_stage { GROWTH_BEFORE, GROWTH_TERM, GROWTH_CHANGED, GROWTH_SLOT };

typedef void plot_step(struct ambush *ambush);
// Runs in the middle of the sender's turn, so it may only plan a crash or a cut, not do it.
typedef void plot_listener(struct ambush *ambush, unsigned from, const struct peer_voting *message);

struct ambush {
    struct world *world;
    struct random random;
    struct happening next;
    plot_step *step;
    plot_listener *listener;                                  // NULL: none
    plot_step *on_answer;                                     // NULL: none
    uint8_t lost[HOSTS_WITH_PATHS_MAX][HOSTS_WITH_PATHS_MAX]; // by sender and receiver
    uint16_t starved[HOSTS_WITH_PATHS_MAX]; // by receiver: the senders whose chunks it lost

    // The roles in the current plot are machines.
    unsigned leader; // sent the last ACCEPT
    unsigned target; // the leader when the plot began
    unsigned other;
    unsigned answered; // gave the last answer
    uint8_t name;      // of the last produce that was answered
    unsigned lucky;    // the set that gets the leader's ACCEPT
    unsigned rounds;   // with a slot, until the leader falls
    uint64_t serial;   // of the leader's last round
    enum growth_stage stage;
    bool crashes_voter;
    bool has_lost_disk; // in this run
    struct snapshot *snapshot;
};

static inline unsigned ambush_below(struct ambush *ambush, unsigned bound)
{
    return (unsigned)random_below(&ambush->random, bound);
}

static inline bool ambush_chance(struct ambush *ambush, unsigned percent)
{
    return ambush_below(ambush, 100) < percent;
}

// --- ambush.c ----------------------------------------------------------------------------------

// Replaces all that the plot was waiting for.
void ambush_after(struct ambush *ambush, plot_step *step, int64_t us);
// Listens to every message, and goes on with `step` if the listener has not done so in time.
void ambush_listen(struct ambush *ambush, plot_listener *listener, plot_step *step, int64_t us);
// Mends everything, and begins the next plot after a pause.
void ambush_finish(struct ambush *ambush);

unsigned ambush_voters(const struct ambush *ambush); // of the newest TERM
unsigned ambush_majority(const struct ambush *ambush);
unsigned ambush_pick(struct ambush *ambush, unsigned set, unsigned count); // as many as there are

// From now on, these kinds of messages are lost, or are no longer.
void ambush_lose(struct ambush *ambush, unsigned senders, unsigned receivers, unsigned kinds);
void ambush_spare(struct ambush *ambush, unsigned senders, unsigned receivers, unsigned kinds);
// Cuts this set off. The others notice it at once; the set itself only if `is_told`.
void ambush_isolate(struct ambush *ambush, unsigned set, bool is_told);
// Holds the bytes on the way from one machine to a set, or lets them go on.
void ambush_hold(struct ambush *ambush, unsigned from, unsigned receivers, bool is_held);
void ambush_mend(struct ambush *ambush);
// Crashes a machine after its turn. Everything that it has sent arrives.
void ambush_crash(struct ambush *ambush, unsigned machine, int64_t down_ms);
// A client sends some requests to this machine now.
void ambush_visit(struct ambush *ambush, unsigned machine);
// A client reads the namespace of the last answer at this machine now, which is that situation.
void ambush_read(struct ambush *ambush, unsigned machine, enum rare situation);

// --- ambush_plots.c ----------------------------------------------------------------------------

void ambush_begin_plot(struct ambush *ambush);
