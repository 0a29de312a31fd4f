// Two threads at one loop: only one runs it at a time, and a call that hangs does not stop it.

#include "tests/unit/check_main.h"

#include <semaphore.h>

#include "server/net/standby.h"

enum { TURNS = 20000, HANGS_EVERY = 1000 };

static struct standby standby;
static sem_t released[TURNS / HANGS_EVERY]; // one for each call that hangs
static unsigned turns; // not atomic: the thread sanitizer sees if two threads run the loop
static unsigned takeovers;
static bool is_hanging;

static void return_at_once(void *unused)
{
}

static void hang(void *semaphore)
{
    sem_wait(semaphore);
}

static bool run_with_hanging_calls(void *unused)
{
    if (is_hanging) {
        is_hanging = false;
        sem_post(&released[takeovers++]);
    }
    while (++turns <= TURNS) {
        is_hanging = turns % HANGS_EVERY == 0;
        if (!standby_call(&standby, is_hanging ? hang : return_at_once, &released[takeovers])) {
            return false;
        }
    }
    return true;
}

START_TEST(the_other_thread_takes_over_from_each_call_that_hangs)
{
    for (unsigned i = 0; i < TURNS / HANGS_EVERY; i++) {
        sem_init(&released[i], 0, 0);
    }
    ck_assert_int_eq(standby_start(&standby, "test", run_with_hanging_calls, NULL), 0);
    (void)standby_wait_for_end(&standby);
    standby_join(&standby);
    ck_assert_uint_eq(turns, TURNS + 1);
    ck_assert_uint_eq(takeovers, TURNS / HANGS_EVERY);
}
END_TEST

static bool end_after_takeover(void *has_called)
{
    if (*(bool *)has_called) {
        return true;
    }
    *(bool *)has_called = true;
    return standby_call(&standby, hang, &released[0]);
}

START_TEST(the_loop_ends_while_a_call_hangs)
{
    bool has_called = false;
    sem_init(&released[0], 0, 0);
    ck_assert_int_eq(standby_start(&standby, "test", end_after_takeover, &has_called), 0);
    ck_assert(standby_wait_for_end(&standby));
    sem_post(&released[0]);
    standby_join(&standby);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("standby");
    suite_add(suite, the_other_thread_takes_over_from_each_call_that_hangs);
    suite_add(suite, the_loop_ends_while_a_call_hangs);
    return check_main(suite);
}
