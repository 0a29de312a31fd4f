// A client that sets, cancels, erases and lists timers. It notes all in the world's timer book.
#pragma once

#include "tests/simulation/harness/world.h"

enum { TIMER_DELAY_MS_MAX = 3000 }; // a few timers are due much later, after the run

struct timer_client *timer_client_new(struct world *world);
void timer_client_free(struct timer_client *client);

// Does nothing unless the run has timers.
void timer_client_start(struct timer_client *client);
void timer_client_stop(struct timer_client *client);

// Whether it is stopped, and waits for no answer.
bool timer_client_is_idle(const struct timer_client *client);

// Asks the machine for all timers until it has listed them.
void timer_client_list(struct timer_client *client, unsigned machine);
bool timer_client_has_listed(struct world *world);
