// A wait counts from the commit of the events to the answer. check_durability.c judges whether the
// copies survive.
#include "tests/simulation/checks/check_second_copy.h"

#include <sys/param.h>

#include "proto/base/cluster_timeout.h"
#include "tests/simulation/harness/machine.h"

enum {
    PAUSE_MS = 250,
    BYTES_PER_MS = 1024, // a large produce prolongs the waits at this rate
    SLACK_MS = 10,       // for turns, and the way to the client
};

void second_copy_note_sent(struct world *world, size_t events_bytes)
{
    struct second_copy_book *book = &world->second_copies;
    book->largest_bytes = MAX(book->largest_bytes, events_bytes);
}

static void check_remark(struct world *world, const struct default_answer *answer,
                         const struct machine_health *health)
{
    bool has_remark = answer->told->remarks & REMARK_ONE_COPY;
    bool has_one = answer->told->nodes_durable < 2;
    bool is_wrong = has_remark ? !has_one : has_one && health->alone_ns < answer->sent_ns;
    if (answer->has_remarks && (is_wrong || (answer->told->remarks & REMARK_REPLICAS_LATE))) {
        world_violation(world, "copies", "m%u answers produce %u with %u nodes and remarks %#x",
                        answer->machine, answer->produce, answer->told->nodes_durable,
                        answer->told->remarks);
    }
}

// Returns the longest wait of a produce that was stored at this time, and notes its answer.
static int64_t wait_max_ms(struct world *world, const struct default_answer *answer,
                           const struct machine_health *health, int64_t stored_ns)
{
    struct second_copy_book *book = &world->second_copies;
    int64_t allowance_ms = (int64_t)(book->largest_bytes / BYTES_PER_MS) + SLACK_MS;
    if (stored_ns <= health->heard_ns) {
        int64_t timeout_ms =
            world->options.mixed_timeouts ? MIXED_TIMEOUT_MS_MAX : CLUSTER_TIMEOUT_MS_DEFAULT;
        return timeout_ms + allowance_ms;
    }
    if (answer->told->nodes_durable < 2 &&
        book->one_copy[answer->machine].stored_ns <= health->heard_ns) {
        book->one_copy[answer->machine].stored_ns = stored_ns;
        book->one_copy[answer->machine].answered_ns = world->schedule.now.ns;
    }
    bool has_paused = book->one_copy[answer->machine].stored_ns > health->heard_ns &&
                      book->one_copy[answer->machine].answered_ns < stored_ns;
    return has_paused ? SLACK_MS : PAUSE_MS + allowance_ms;
}

static void check_wait(struct world *world, const struct default_answer *answer,
                       const struct machine_health *health)
{
    int64_t stored_ns = world->history.produces[answer->produce].stored_ns;
    if (health->stalled_ns >= stored_ns) {
        return;
    }
    int64_t waited_ms = (world->schedule.now.ns - stored_ns) / duration_ms(1).ns;
    int64_t max_ms = wait_max_ms(world, answer, health, stored_ns);
    if (waited_ms > max_ms) {
        world_violation(world, "copies",
                        "produce %u waits %d ms for its second copy, and may wait %d ms. m%u could "
                        "last hear another machine at %.3f s",
                        answer->produce, (int)waited_ms, (int)max_ms, answer->machine,
                        (double)health->heard_ns / 1e9);
    }
}

void second_copy_check(struct world *world, const struct default_answer *answer)
{
    const struct machine_health *health = health_of(world, answer->machine);
    if (!health) {
        return;
    }
    check_remark(world, answer, health);
    if (!(answer->told->remarks & REMARK_REPEATED)) {
        check_wait(world, answer, health);
    }
    if (answer->told->nodes_durable < 2 && world->machines_count > 1 &&
        health_are_all_sound(world, answer->machine, answer->sent_ns)) {
        world_violation(world, "copies",
                        "m%u answers produce %u with one copy and remarks %#x, without any fault",
                        answer->machine, answer->produce, answer->told->remarks);
    }
}
