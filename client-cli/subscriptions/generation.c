// A node tells the generation when it attaches. Afterwards it only says that the group has moved;
// then we ask. Of two creations the lower id holds; a reset, which is no news here, has a higher
// one.

#include "client-cli/subscriptions/generation.h"

#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"

enum { WATCH_INTERVAL_MS = 2000 };

static void note(struct generation *generation, const char *name, struct weir_id id)
{
    bool is_known = generation->id.counter > 0;
    if (is_known && weir_id_compare(id, generation->id) < 0) {
        cli_say("another subscription \"%s\" was created earlier on a node that could not be "
                "reached, and replaces this one: you now get its events (see `weir subscriptions "
                "show %s'). To keep yours, use another name",
                name, name);
    }
    generation->id = id;
}

static void take(struct generation *generation, const char *name, const struct weir_result *result)
{
    const struct weir_subscription_row *row;
    generation->ticket = 0;
    if (result->err == 0 && weir_result_subscription(result, &row) == 0) {
        note(generation, name, row->generation);
        generation->tuning = (struct weir_definition){
            .attempts = row->definition->attempts,
            .ack_wait_ms = row->definition->ack_wait_ms,
            .retry_delay_ms = row->definition->retry_delay_ms,
            .retry_delay_max_ms = row->definition->retry_delay_max_ms,
        };
        generation->has_tuning = true;
        generation->rate_events = row->rate_events;
        generation->rate_period_ms = row->rate_period_ms;
        generation->consumers = row->consumers;
        if (row->is_paused && generation->tells_pause) {
            cli_say("subscription \"%s\" is paused: no job comes until `weir subscriptions set %s "
                    "--resume'",
                    name, name);
        }
        generation->tells_pause = false;
        bool is_paused = row->is_paused && generation->watches_pause;
        if (is_paused && !generation->is_paused) {
            cli_say("subscription \"%s\" is paused, so the held events wait too", name);
        }
        generation->is_paused = is_paused;
    }
}

void generation_ask(struct generation *generation, struct weir *weir, const char *name)
{
    generation->is_due = generation->ticket != 0 ||
                         weir_subscriptions_show(weir, name, NULL, &generation->ticket) != 0;
}

void generation_tell_pause(struct generation *generation, struct weir *weir, const char *name)
{
    generation->tells_pause = true;
    generation_ask(generation, weir, name);
}

void generation_watch_pause(struct generation *generation, struct weir *weir, const char *name,
                            bool has_repeats)
{
    generation->watches_pause = has_repeats;
    generation->is_paused &= has_repeats;
    if (has_repeats && instant_reached(generation->watch_at, clock_now())) {
        generation->watch_at = clock_after_ms(WATCH_INTERVAL_MS);
        generation_ask(generation, weir, name);
    }
}

void generation_notice(struct generation *generation, struct weir *weir, const char *name,
                       const struct weir_notice *notice)
{
    generation->has_tuning = false;
    if (notice->kind == WEIR_NOTICE_ATTACHED) {
        note(generation, name, notice->attached->generation);
    } else if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_MOVED) {
        generation->is_due = true;
    } else if (notice->kind == WEIR_NOTICE_RESULT && notice->result->ticket == generation->ticket) {
        take(generation, name, notice->result);
    }
    if (generation->is_due) {
        generation_ask(generation, weir, name);
    }
}
