// They mean nothing without a name, and then it is said.

#include "client-cli/subscriptions/subscription_options.h"

#include <string.h>

#include "client-cli/common/option_values.h"

enum { IN_FLIGHT_MAX = 16384 };

static const struct option_group durable_group = {
    "Durable subscriptions, whose position the cluster keeps"};

static void check_together(void *input, struct option_parser *parser)
{
    const struct subscription_options *options = input;
    const char *shared = option_given(parser, &sharing_group);
    shared = shared ? shared : option_given(parser, &tuning_group);
    const char *used = shared ? shared : option_given(parser, &durable_group);
    if (!options->name && used) {
        option_refuse(parser, "%s needs --subscription", used);
    }
    if (options->is_existing && shared) {
        option_refuse(parser, "%s cannot be combined with --no-create: it is for new subscriptions",
                      shared);
    }
}

static const struct option_choice ack_choices[] = {{"auto", false}, {"manual", true}, {0}};

static const struct option_row rows[] = {
    {"subscription", 0, "NAME", &durable_group,
     "Continue where subscription NAME left off. Share its events with its other consumers. "
     "With -n, it is created if need be. Waits for new events",
     AS_TEXT(struct subscription_options, name), .complete = COMPLETE_SUBSCRIPTION,
     .is_usual = true},
    {"stop-when-empty", 0, NULL, &durable_group,
     "Stop once all events that existed at the start are done, by any consumer, or parked",
     AS_FLAG(struct subscription_options, stops_when_empty)},
    {"no-create", 0, NULL, &durable_group, "Fail if the subscription does not exist",
     AS_FLAG(struct subscription_options, is_existing)},
    {"standby", 0, NULL, &durable_group, STANDBY_HELP,
     AS_FLAG(struct subscription_options, is_standby)},
    {"ack", 0, "HOW", &durable_group,
     "auto: an event is acknowledged once it is printed. manual: standard input says what is done, "
     "one per line: ID, up-to ID, nack ID [DELAY] [REASON], park ID [REASON], or "
     "working ID (default: auto)",
     AS_CHOICE(struct subscription_options, is_manual, ack_choices)},
    {"in-flight", 0, "N", &durable_group,
     "Take at most N events that are not acknowledged yet (default: 100)",
     AS_NUMBER(struct subscription_options, in_flight, 1, IN_FLIGHT_MAX)},
    {"x-skip-dots", 0, NULL, &durable_group, NULL,
     AS_FLAG(struct subscription_options, skips_dots)},
    {0},
};

const struct option_set subscription_option_set = {rows, check_together};
