// The simulator's command line.
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "replication/replica_state.h"
#include "tests/simulation/faults/large.h"
#include "tests/simulation/harness/narration.h"
#include "tests/simulation/harness/plants.h"
#include "tests/simulation/harness/run.h"

enum { LARGE_NODES = 16, REDUCED = 5 };

struct command {
    uint64_t first;
    uint64_t last;
    double hours; // 0: once through the range
    unsigned nodes;
    enum run_kind kind;
    int condition; // of the sick member; negative: the seed decides
    int role;      // likewise
    bool prints_gaps;
    bool counts_rare;
    bool is_traced;
    bool is_apart;
    struct event_id event; // whose way is told; or none
};

static void usage(FILE *out)
{
    fputs("usage: simulation [--seed N | --seeds A..B] [--hours H] [--nodes N] [--trace] "
          "[--trace-id ID]\n"
          "                  [--plain | --numbered | --forgetting | --timers | --loads | "
          "--devices |\n"
          "                   --dialogue]\n"
          "                  [--sick [--condition NAME] [--role NAME] [--gaps]]\n"
          "                  [--rare] [--plant NAME] [--list-plants] [--list-probes]\n\n"
          "Runs simulated clusters; the seed decides everything that happens.\n\n"
          "  --seed N        one seed\n"
          "  --seeds A..B    one after the other, up to the first violation\n"
          "  --hours H       from the seed on, for so long\n"
          "  --nodes N       so many machines, whatever the seed says, at most 1000; above 16\n"
          "                  no faults but a parting in two: prints how fast they converge,\n"
          "                  copies per event and what each node sends, beside the design's\n"
          "                  figures\n"
          "  --trace         print all that happens, up to a violation\n"
          "  --trace-id ID   print the way of one event (ID: as 120.3), and what happened to the\n"
          "                  cluster meanwhile; a single seed that fails does that by itself\n"
          "  --plain         without numbered clients, which three seeds of four have otherwise\n"
          "  --numbered      short runs with numbered clients, and faults that aim at the voters\n"
          "  --forgetting    short runs that remove events; otherwise one seed of five does\n"
          "  --timers        runs as with --numbered or --forgetting, and a client of timers\n"
          "  --loads         the same, but a client loads streams again and again\n"
          "  --devices       short runs with MQTT devices\n"
          "  --dialogue      only the exact dialogue with a healthy cluster, which ends many runs\n"
          "  --sick          a minority is sick or far; judges the delays at the others. Any 64\n"
          "                  seeds in a row have each condition in each role\n"
          "  --condition NAME  stopped, frozen, cut-off, full, slow-sync, slow-line, send,\n"
          "                  send-uneven, send-after-cut, fetch, fetch-large, fetch-after-stop;\n"
          "                  with sites: neighbour, heal, uneven, restart or drawn\n"
          "  --role NAME     of the sick or far member: follower or leader\n"
          "  --gaps          print the longest delays, and go on after violations\n"
          "  --rare          print how many seeds reach each rare situation; fail below 1 %\n"
          "  --plant NAME    with this bug planted\n"
          "  --list-plants   print the names that --plant takes; see also find_planted\n"
          "  --list-probes   print the code probes; each run prints those that it has reached\n",
          out);
}

static double seconds(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

// Of this process and of those that ran seeds apart.
static double used_seconds(void)
{
    struct rusage usage;
    getrusage(RUSAGE_CHILDREN, &usage);
    return seconds(CLOCK_PROCESS_CPUTIME_ID) + (double)usage.ru_utime.tv_sec +
           (double)usage.ru_utime.tv_usec / 1e6;
}

// The seed of the run that is under way, for those who look at a failed assertion.
static volatile uint64_t seed_now;

static void on_abort(int signal_number)
{
    char text[200];
    int length =
        snprintf(text, sizeof text,
                 "violation: seed %" PRIu64 ", check assertion\n"
                 "What happened before: simulation --seed %" PRIu64 " --trace | tail -50\n",
                 (uint64_t)seed_now, (uint64_t)seed_now);
    ssize_t written = write(STDOUT_FILENO, text, (size_t)length);
    _exit(written == length ? 1 : 2);
}

static void print_violation(uint64_t seed, const struct run_result *result)
{
    printf("violation: seed %" PRIu64 ", virtual time %.6f s, check %s\n  %s\n", seed, result->at_s,
           result->check, result->text);
    printf("  What must hold: %s.\n"
           "  Nodes: %s. Event 12.3 is the one that actor 3 issued with counter 12.\n",
           check_meaning(result->check), result->actors);
    fputs(result->account.text, stdout);
}

static struct options options_of(const struct command *command, uint64_t seed)
{
    struct options options;
    options_from_seed(&options, seed, command->nodes, command->kind);
    if (command->condition >= 0) {
        options_set_condition(&options, (enum condition)command->condition, command->nodes);
    }
    if (command->role >= 0) {
        options.sickness.role = (enum role)command->role;
    }
    return options;
}

static struct run_result run_one(const struct command *command, uint64_t seed)
{
    struct options options = options_of(command, seed);
    struct run_result result;
    options.story.counter = command->event.counter;
    options.story.actor = command->event.actor;
    seed_now = seed;
    if (command->is_apart) {
        run_seed_apart(&options, &result);
    } else {
        run_seed(&options, command->is_traced, &result);
    }
    return result;
}

// The same seed once more, which tells what it did.
static void tell_story(const struct command *command, uint64_t seed, const struct story *story)
{
    struct options options = options_of(command, seed);
    struct run_result result;
    options.story = *story;
    bool has_account = options.has_sick_member && condition_has_sites(options.sickness.condition);
    if (story->counter > 0) {
        printf("\nThe way of event %" PRIu64 ".%u (*), and what happened to the cluster:\n",
               story->counter, story->actor);
        run_seed(&options, false, &result);
    } else if (!has_account) {
        printf("\nWhat happened to the cluster before:\n");
        run_seed(&options, false, &result);
    }
    printf("\nEverything that happened: simulation%s", run_kind_option(command->kind));
    if (options.has_sick_member) {
        printf(" --condition %s --role %s", condition_name(options.sickness.condition),
               role_name(options.sickness.role));
    }
    printf(" --seed %" PRIu64 " --trace\n", seed);
}

static int run_large(const struct command *command)
{
    struct options options;
    double begun = used_seconds();
    options_from_seed(&options, command->first, command->nodes, RUN_PLAIN);
    printf("seed %" PRIu64 ", %u nodes\n", command->first, command->nodes);
    bool is_well = large_run(&options, command->is_traced);
    printf("%.0f s of a core\n", used_seconds() - begun);
    return is_well ? 0 : 1;
}

static int run_seeds(const struct command *command)
{
    if (command->nodes > LARGE_NODES) {
        return run_large(command);
    }
    double begun = used_seconds();
    double until = seconds(CLOCK_MONOTONIC) + command->hours * 3600;
    double virtual_s = 0;
    uint64_t violations = 0;
    struct rare_counts rare = {0};
    struct exception_counts exceptions = {0};
    struct code_probe_counts probes = {0};
    struct gap_table gaps = {0};
    bool is_single = command->first == command->last && command->hours <= 0;
    uint64_t seed = command->first;
    for (; command->hours > 0 ? seconds(CLOCK_MONOTONIC) < until : seed <= command->last; seed++) {
        if (is_single || command->is_traced) {
            printf("seed %" PRIu64 "\n", seed);
        }
        struct run_result result = run_one(command, seed);
        virtual_s += result.virtual_s;
        rare_counts_add(&rare, &result.seen);
        exception_counts_add(&exceptions, result.exceptions);
        code_probe_counts_add(&probes, &result.probes);
        gap_table_add(&gaps, options_of(command, seed).sickness, &result.gaps);
        if (command->event.counter > 0 && !result.is_violated) {
            tell_story(command, seed, &result.story);
        }
        if (result.is_violated) {
            print_violation(seed, &result);
            if (strcmp(result.check, "dialogue") == 0) {
                printf("Its requests and answers: simulation --dialogue --seed %" PRIu64
                       " --trace\n",
                       seed);
            } else if (!command->is_apart && !command->is_traced) {
                tell_story(command, seed, &result.story);
            }
            violations++;
            if (!command->is_apart) { // in a long run the others are looked at too
                return 1;
            }
        }
        if (is_single && !result.is_violated) {
            fputs(result.account.text, stdout);
            printf("passed: %.1f virtual seconds, %" PRIu64 " events, %" PRIu64
                   " produces acknowledged, %" PRIu64 " happenings\n"
                   "converged %.2f s after healing, %.1f bytes between machines per event\n"
                   "trace %016" PRIx64 "\n",
                   result.virtual_s, result.events, result.acked, result.happenings,
                   result.converged_s,
                   result.events > 0 ? (double)result.bytes / (double)result.events : 0,
                   result.trace);
        }
    }
    if (command->prints_gaps) {
        gap_table_print(&gaps);
    }
    code_probe_counts_print(&probes);
    exception_counts_print(&exceptions);
    double used = used_seconds() - begun;
    printf("seeds %" PRIu64 "..%" PRIu64 ": %" PRIu64
           " violations, %.0f virtual seconds, %.1f for each second of "
           "a core\n",
           command->first, seed - 1, violations, virtual_s, virtual_s / (used > 0 ? used : 1));
    bool is_thorough = !command->counts_rare || rare_counts_report(&rare, command->kind);
    return violations == 0 && is_thorough ? 0 : 1;
}

static int list_plants(void)
{
    for (unsigned i = 1; i < PLANTED_COUNT; i++) {
        printf("%s\n", plant_name((enum planted)i));
    }
    return 0;
}

static const struct option OPTIONS[] = {
    {"seed", required_argument, NULL, 's'},
    {"seeds", required_argument, NULL, 'S'},
    {"hours", required_argument, NULL, 'H'},
    {"nodes", required_argument, NULL, 'n'},
    {"trace", no_argument, NULL, 't'},
    {"plant", required_argument, NULL, 'p'},
    {"list-plants", no_argument, NULL, 'l'},
    {"list-probes", no_argument, NULL, 'L'},
    {"help", no_argument, NULL, 'h'},
    {"trace-id", required_argument, NULL, 'i'},
    {"apart", no_argument, NULL, 'a'},
    {"plain", no_argument, NULL, 'P'},
    {"numbered", no_argument, NULL, 'N'},
    {"rare", no_argument, NULL, 'r'},
    {"forgetting", no_argument, NULL, 'F'},
    {"dialogue", no_argument, NULL, 'D'},
    {"timers", no_argument, NULL, 'T'},
    {"loads", no_argument, NULL, 'A'},
    {"devices", no_argument, NULL, 'M'},
    {"sick", no_argument, NULL, 'K'},
    {"condition", required_argument, NULL, 'c'},
    {"role", required_argument, NULL, 'o'},
    {"gaps", no_argument, NULL, 'g'},
    {NULL, 0, NULL, 0},
};

static bool set_seeds(struct command *command, const char *text)
{
    return sscanf(text, "%" SCNu64 "..%" SCNu64, &command->first, &command->last) == 2;
}

static bool set_condition(struct command *command, const char *name)
{
    command->condition = CONDITIONS_COUNT - 1;
    while (command->condition >= 0 &&
           strcmp(name, condition_name((enum condition)command->condition)) != 0) {
        command->condition--;
    }
    return command->condition >= 0;
}

// Whether the options fit the kind of run.
static bool is_consistent(const struct command *command)
{
    if (command->kind == RUN_SICK) {
        unsigned nodes_min = command->condition == CONDITION_DRAWN ? 2 : 3;
        return command->nodes == 0 ||
               (command->nodes >= nodes_min && command->nodes <= LINKS_FULL_MESH);
    }
    return command->condition < 0 && command->role < 0 && !command->prints_gaps;
}

// false: the argument is wrong.
static bool take_option(struct command *command, int option, const char *argument)
{
    switch (option) {
    case 's':
        command->first = command->last = strtoull(argument, NULL, 10);
        return true;
    case 'S':
        return set_seeds(command, argument);
    case 'H':
        command->hours = strtod(argument, NULL);
        command->is_apart = true;
        return command->hours > 0;
    case 'n':
        command->nodes = (unsigned)strtoul(argument, NULL, 10);
        return command->nodes >= 1 && command->nodes <= SIMULATION_NODES_MAX;
    case 't':
        command->is_traced = true;
        return true;
    case 'i':
        command->event = id_in_text(argument);
        return command->event.counter > 0;
    case 'a':
        command->is_apart = true;
        return true;
    case 'P':
    case 'N':
        command->kind = option == 'P' ? RUN_PLAIN : RUN_NUMBERED;
        return true;
    case 'F':
    case 'D':
        command->kind = option == 'F' ? RUN_FORGETTING : RUN_DIALOGUE;
        return true;
    case 'T':
    case 'A':
        command->kind = option == 'T' ? RUN_TIMERS : RUN_LOADS;
        return true;
    case 'K':
    case 'M':
        command->kind = option == 'K' ? RUN_SICK : RUN_DEVICES;
        return true;
    case 'c':
        return set_condition(command, argument);
    case 'o':
        command->role = strcmp(argument, role_name(ROLE_LEADER)) == 0 ? ROLE_LEADER : ROLE_FOLLOWER;
        return strcmp(argument, role_name((enum role)command->role)) == 0;
    case 'g':
        command->prints_gaps = command->is_apart = true;
        return true;
    case 'r':
        command->counts_rare = true;
        return true;
    case 'p':
        planted = plant_of_name(argument);
        return planted != PLANTED_NONE;
    default:
        return false;
    }
}

int main(int argc, char **argv)
{
    struct command command = {.first = 1, .last = 1, .condition = -1, .role = -1};
    int option;
    setvbuf(stdout, NULL, _IOLBF, 0);
    while ((option = getopt_long(argc, argv, "h", OPTIONS, NULL)) != -1) {
        if (option == 'h') {
            usage(stdout);
            return 0;
        }
        if (option == 'l') {
            return list_plants();
        }
        if (option == 'L') {
            code_probes_list();
            return 0;
        }
        if (!take_option(&command, option, optarg)) {
            usage(stderr);
            return 2;
        }
    }
    if (!is_consistent(&command)) {
        usage(stderr);
        return 2;
    }
    signal(SIGABRT, on_abort);
    signal(SIGSEGV, on_abort);
    if (getenv("WEIR_TEST_REDUCED") && command.last > command.first + REDUCED) {
        command.last = command.first + REDUCED;
    }
    return run_seeds(&command);
}
