// One table says of each action what it needs, so that nothing is sent that makes no sense.

#include "client-cli/admin/cluster_options.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client-cli/common/option_values.h"
#include "proto/base/limits.h"
#include "proto/text/parse.h"

static const struct action actions[] = {
    [WEIR_CLUSTER_STATUS] = {"status", "", "show the members, their connections, lag and alarms"},
    [WEIR_CLUSTER_VERIFY] = {"verify", "[--wait DURATION]",
                             "check that all members hold the same events; status 6 if not"},
    [WEIR_CLUSTER_RETIRE] = {"retire", "ACTOR [--force] [--yes]",
                             "stop waiting for an actor that is gone for good"},
    [WEIR_CLUSTER_LEAVE] = {"leave", "[--yes]",
                            "take this node out of its cluster in an orderly way",
                            "leave goes to the first address only."},
    [WEIR_CLUSTER_RESCUE] = {"rescue", "[--force] [--yes]",
                             "give this node a new actor, if it is fenced, copied or restored",
                             "rescue goes to the first address only."},
    [WEIR_CLUSTER_LOST] = {"lost", "ACTOR FIRST..LAST [--yes]",
                           "give up events of which no copy is left on any node"},
    [WEIR_CLUSTER_FORGIVE] = {"forgive", "ACTOR",
                              "readmit an actor that was shut out for an impossible counter"},
    [WEIR_CLUSTER_UPGRADE] = {"upgrade", "[--yes]",
                              "switch to the newest format, once all members run this version"},
    {0},
};

static const struct needs {
    uint32_t words; // after the action: actor, range
    bool is_dangerous;
    bool is_about_this_node;
} needs[] = {
    [WEIR_CLUSTER_STATUS] = {0},
    [WEIR_CLUSTER_VERIFY] = {0},
    [WEIR_CLUSTER_RETIRE] = {.words = 1, .is_dangerous = true},
    [WEIR_CLUSTER_LEAVE] = {.is_dangerous = true, .is_about_this_node = true},
    [WEIR_CLUSTER_RESCUE] = {.is_dangerous = true, .is_about_this_node = true},
    [WEIR_CLUSTER_LOST] = {.words = 2, .is_dangerous = true},
    [WEIR_CLUSTER_FORGIVE] = {.words = 1},
    [WEIR_CLUSTER_UPGRADE] = {.is_dangerous = true},
};
static_assert(sizeof needs / sizeof needs[0] + 1 == sizeof actions / sizeof actions[0],
              "every action says what it needs");

// "5..9", or "5" for one.
static bool parse_range(const char *text, uint64_t *first_out, uint64_t *last_out)
{
    char first[24];
    const char *dots = strstr(text, "..");
    size_t length = dots ? (size_t)(dots - text) : strlen(text);
    if (length >= sizeof first) {
        return false;
    }
    memcpy(first, text, length);
    first[length] = '\0';
    return parse_number(first, 1, COUNTER_MAX, first_out) &&
           parse_number(dots ? dots + 2 : first, *first_out, COUNTER_MAX, last_out);
}

static void set_word(void *input, const char *text, struct option_parser *parser)
{
    struct cluster_options *options = input;
    struct weir_cluster_action *request = &options->request;
    if (parser->operands_count == needs[parser->action].words) {
        option_refuse(parser, "unexpected argument '%s' for %s", text, parser->action_name);
    }
    uint64_t actor;
    if (parser->operands_count == 0) {
        if (!parse_number(text, 1, ACTORS_MAX, &actor)) {
            option_refuse(parser, "'%s' is not an actor: a number from 1 to %d", text, ACTORS_MAX);
        }
        request->actor = (uint16_t)actor;
    } else if (!parse_range(text, &request->first, &request->last)) {
        option_refuse(parser, "'%s' is not a range of events: FIRST..LAST", text);
    }
}

static void check_together(void *input, struct option_parser *parser)
{
    struct cluster_options *options = input;
    enum weir_cluster_kind kind = (enum weir_cluster_kind)parser->action;
    options->request.kind = kind;
    options->action = parser->action_name;
    options->is_dangerous = needs[kind].is_dangerous;
    options->is_about_this_node = needs[kind].is_about_this_node;
    options->waits = option_value(parser, "wait") != NULL;
    if (parser->operands_count < needs[kind].words) {
        option_refuse(parser,
                      parser->operands_count == 0 ? "%s: missing actor"
                                                  : "%s: missing range FIRST..LAST",
                      parser->action_name);
    }
}

static const struct option_row rows[] = {
    {"wait", 0, "DURATION", NULL, "Wait up to this long until all members are equal",
     AS_DURATION(struct cluster_options, wait_ms, 0, INT32_MAX),
     .actions = FOR(WEIR_CLUSTER_VERIFY), .is_usual = true},
    {"force", 0, NULL, NULL,
     "Do not wait for members that cannot be reached. After retire, events that only they hold may "
     "arrive late. With rescue, a fenced node takes a new actor without the other members",
     AS_FLAG(struct cluster_options, request.is_forced),
     .actions = FOR(WEIR_CLUSTER_RETIRE) | FOR(WEIR_CLUSTER_RESCUE), .is_usual = true},
    {"yes", 0, NULL, NULL, "Do not ask for confirmation", AS_FLAG(struct cluster_options, is_sure),
     .actions = FOR(WEIR_CLUSTER_RETIRE) | FOR(WEIR_CLUSTER_LEAVE) | FOR(WEIR_CLUSTER_RESCUE) |
                FOR(WEIR_CLUSTER_LOST) | FOR(WEIR_CLUSTER_UPGRADE),
     .is_usual = true},
    {0},
};

const struct syntax cluster_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct cluster_options, format)}},
    .actions = actions,
    .operand = set_word,
    .description = "Show the state of a cluster, and make decisions that only people can make.",
    .examples = {"weir cluster status", "weir cluster verify --wait 30s", "weir cluster retire 3",
                 "weir cluster status -o json | jq '.alarms[]'", "weir -H node3 cluster leave",
                 "weir -H node3 cluster rescue", "weir cluster lost 3 1040..1042",
                 "weir cluster forgive 3", "weir cluster upgrade"},
};

const char *cluster_options_question(const struct cluster_options *options, const char *address,
                                     char out[CLUSTER_CONSEQUENCE_LENGTH])
{
    const struct weir_cluster_action *request = &options->request;
    assert(options->is_dangerous && (address || !options->is_about_this_node));
    out[0] = '\0';
    switch (request->kind) {
    case WEIR_CLUSTER_RETIRE:
        snprintf(out, CLUSTER_CONSEQUENCE_LENGTH,
                 "Actor %u will never produce again, and events that only it holds are lost%s.",
                 request->actor,
                 request->is_forced ? "; events that only unreachable members hold may arrive "
                                      "late, and their numbers may be issued again. If its node "
                                      "still runs, numbered events may lose their majority"
                                    : "");
        return "Retire it?";
    case WEIR_CLUSTER_LEAVE:
        snprintf(out, CLUSTER_CONSEQUENCE_LENGTH,
                 "The node at %s stops accepting events, its actor is retired, and it cannot "
                 "rejoin with this data.",
                 address);
        return "Leave the cluster?";
    case WEIR_CLUSTER_RESCUE:
        snprintf(out, CLUSTER_CONSEQUENCE_LENGTH,
                 "The node at %s gives up its actor and continues as a new one; %s.", address,
                 request->is_forced
                     ? "members that have retired it meanwhile may get its events late, and out "
                       "of stable order"
                     : "if its history has forked, it stores the events of its branch again");
        return "Rescue it?";
    case WEIR_CLUSTER_LOST:
        snprintf(out, CLUSTER_CONSEQUENCE_LENGTH,
                 "Events %" PRIu64 " to %" PRIu64 " of actor %u are skipped on every node, even if "
                 "a copy turns up later.",
                 request->first, request->last, request->actor);
        return "Give them up?";
    case WEIR_CLUSTER_UPGRADE:
        snprintf(out, CLUSTER_CONSEQUENCE_LENGTH,
                 "Older versions of weir will no longer join this cluster, open its data "
                 "directories or restore its new backups.");
        return "Upgrade it?";
    case WEIR_CLUSTER_STATUS:
    case WEIR_CLUSTER_VERIFY:
    case WEIR_CLUSTER_FORGIVE:
        break;
    }
    return "";
}
