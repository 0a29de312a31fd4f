// One table says of each action what it needs, so that nothing is sent that makes no sense.

#include "client-cli/admin/cluster_options.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/base/limits.h"
#include "proto/text/parse.h"

enum { OPTION_FORCE = 0x200, OPTION_YES, OPTION_WAIT };

const struct action cluster_actions[] = {
    [WEIR_CLUSTER_STATUS] = {"status"},
    [WEIR_CLUSTER_VERIFY] = {"verify"},
    [WEIR_CLUSTER_RETIRE] = {"retire"},
    [WEIR_CLUSTER_LEAVE] = {"leave"},
    [WEIR_CLUSTER_RESCUE] = {"rescue"},
    [WEIR_CLUSTER_LOST] = {"lost"},
    [WEIR_CLUSTER_FORGIVE] = {"forgive"},
    [WEIR_CLUSTER_UPGRADE] = {"upgrade"},
    {0},
};

static const struct needs {
    uint32_t words; // after the action: actor, range
    bool is_dangerous;
    bool is_about_this_node;
    bool may_be_forced;
} needs[] = {
    [WEIR_CLUSTER_STATUS] = {0},
    [WEIR_CLUSTER_VERIFY] = {0},
    [WEIR_CLUSTER_RETIRE] = {.words = 1, .is_dangerous = true, .may_be_forced = true},
    [WEIR_CLUSTER_LEAVE] = {.is_dangerous = true, .is_about_this_node = true},
    [WEIR_CLUSTER_RESCUE] = {.is_dangerous = true,
                             .is_about_this_node = true,
                             .may_be_forced = true},
    [WEIR_CLUSTER_LOST] = {.words = 2, .is_dangerous = true},
    [WEIR_CLUSTER_FORGIVE] = {.words = 1},
    [WEIR_CLUSTER_UPGRADE] = {.is_dangerous = true},
};
static_assert(sizeof needs / sizeof needs[0] + 1 ==
                  sizeof cluster_actions / sizeof cluster_actions[0],
              "every action says what it needs");

static const struct argp_option option_table[] = {
    {"wait", OPTION_WAIT, "DURATION", 0, "verify: wait up to this long until all are equal", 0},
    {"force", OPTION_FORCE, NULL, 0,
     "retire: do not wait for members that cannot be reached; events that only they hold may "
     "arrive late. rescue: let a fenced node take a new actor without the other members",
     0},
    {"yes", OPTION_YES, NULL, 0,
     "retire, leave, rescue, lost, upgrade: do not ask for confirmation", 0},
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (default: human)", 1},
    {0},
};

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

static void set_word(struct cluster_options *options, char *text, struct argp_state *state)
{
    struct weir_cluster_action *request = &options->request;
    if (!options->action) {
        request->kind = (enum weir_cluster_kind)actions_parse(cluster_actions, text, state);
        options->action = text;
        options->is_dangerous = needs[request->kind].is_dangerous;
        options->is_about_this_node = needs[request->kind].is_about_this_node;
        return;
    }
    if (options->words == needs[request->kind].words) {
        argp_error(state, "unexpected argument '%s' for %s", text, options->action);
    }
    uint64_t actor;
    if (options->words == 0) {
        if (!parse_number(text, 1, ACTORS_MAX, &actor)) {
            argp_error(state, "'%s' is not an actor: a number from 1 to %d", text, ACTORS_MAX);
        }
        request->actor = (uint16_t)actor;
    } else if (!parse_range(text, &request->first, &request->last)) {
        argp_error(state, "'%s' is not a range of events: FIRST..LAST", text);
    }
    options->words++;
}

static void check_together(const struct cluster_options *options, struct argp_state *state)
{
    enum weir_cluster_kind kind = options->request.kind;
    if (!options->action) {
        return;
    }
    if (options->words < needs[kind].words) {
        argp_error(state,
                   options->words == 0 ? "%s: missing actor" : "%s: missing range FIRST..LAST",
                   options->action);
    }
    if (options->request.is_forced && !needs[kind].may_be_forced) {
        argp_error(state, "--force cannot be used with %s, only with retire or rescue",
                   options->action);
    }
    if (options->waits && kind != WEIR_CLUSTER_VERIFY) {
        argp_error(state, "--wait cannot be used with %s, only with verify", options->action);
    }
    if (options->is_sure && !options->is_dangerous) {
        argp_error(state, "--yes cannot be used with %s, which needs no confirmation",
                   options->action);
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct cluster_options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        return 0;
    case OPTION_WAIT:
        options->waits = true;
        if (!parse_duration_ms(argument, &options->wait_ms) || options->wait_ms > INT32_MAX) {
            argp_error(state, "--wait: '%s' is not a duration (500ms, 20s, 1m)", argument);
        }
        return 0;
    case OPTION_FORCE:
        options->request.is_forced = true;
        return 0;
    case OPTION_YES:
        options->is_sure = true;
        return 0;
    case ARGP_KEY_ARG:
        set_word(options, argument, state);
        return 0;
    case ARGP_KEY_NO_ARGS:
        argp_error(state, "missing action: %s", actions_names(cluster_actions).text);
        return 0;
    case ARGP_KEY_END:
        check_together(options, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

const struct argp cluster_argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "status\n"
                "verify [--wait DURATION]\n"
                "retire ACTOR [--force] [--yes]\n"
                "leave [--yes]\n"
                "rescue [--force] [--yes]\n"
                "lost ACTOR FIRST..LAST [--yes]\n"
                "forgive ACTOR\n"
                "upgrade [--yes]",
    .doc = "Show the state of a cluster, and make decisions that only people can make.\v"
           "status   show members, links, lag and alarms\n"
           "verify   check that all members hold the same events; exit status 6 if not\n"
           "retire   stop waiting for an actor that is gone for good\n"
           "leave    take this node out of its cluster in an orderly way\n"
           "rescue   give this node a new actor, if it is fenced, copied or restored\n"
           "lost     give up events of which no copy is left on any node\n"
           "forgive  accept an actor again that was shut out for an impossible counter\n"
           "upgrade  switch to the newest format, once all members run this version\n\n"
           "leave and rescue go to the first address only.\n\n"
           "Examples:\n"
           "  weir cluster status\n"
           "  weir cluster verify --wait 30s\n"
           "  weir -H a cluster retire 3\n"
           "  weir cluster status --output json | jq '.alarms[]'",
    .children = connection_children,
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
