// A key may be optional, and only a process that has read the whole history knows that no event had
// it. A process that continues from a position needs more evidence: many events without the key, or
// a similar key that the SQL does not use.

#include "client-cli/connect/projection/absent_parameters.h"

#include <assert.h>
#include <stdlib.h>

enum { ABSENCES_CONVINCING = 1000 };

struct parameter_usage {
    uint64_t absences;
    bool was_present;
    bool was_reported;
    char similar[PARAMETER_KEY_SIZE];
};

struct absent_parameters {
    bool has_whole_history; // this process has begun the tables
    uint64_t started_ms;
    size_t count;
    struct parameter_usage usages[]; // in the order of the file
};

enum run_outcome absent_parameters_attach(struct projection_file *file, struct connect_run *run)
{
    size_t count = 0;
    for (size_t i = 0; i < file->events.count; i++) {
        count += file->events.list[i].statement.parameters_count;
    }
    struct absent_parameters *all = run->absent_parameters;
    if (!all || all->count != count) {
        free(all);
        all = run->absent_parameters = calloc(1, sizeof *all + count * sizeof *all->usages);
        if (!all) {
            return run_fail(run, RUN_NO_MEMORY, "out of memory");
        }
        all->started_ms = moment_now_ms();
        all->count = count;
    }
    struct parameter_usage *next = all->usages;
    for (size_t i = 0; i < file->events.count; i++) {
        const struct statement *statement = &file->events.list[i].statement;
        for (size_t j = 0; j < statement->parameters_count; j++) {
            statement->parameters[j].usage = next++;
        }
    }
    return RUN_OK;
}

void absent_parameters_note(const struct statement *statement, const struct weir_event *event)
{
    for (size_t i = 0; i < statement->parameters_count; i++) {
        const struct parameter *parameter = &statement->parameters[i];
        struct parameter_usage *usage = parameter->usage;
        bool is_tombstone = parameter->kind == PARAMETER_DATA_PATH && event->data.length == 0;
        if (parameter->path.length == 0 || usage->was_present || usage->was_reported ||
            is_tombstone) {
            continue;
        }
        // The search for a similar key is slow, so only the first events get it.
        bool wants_similar = usage->absences < ABSENCES_CONVINCING && !usage->similar[0];
        usage->was_present =
            parameter_is_present(parameter, event, wants_similar ? usage->similar : NULL);
        usage->absences += !usage->was_present;
    }
}

struct relatives {
    bool settle_it;   // the same parameter was present or reported in another place
    bool use_similar; // the similar key has a parameter of its own
};

// Looks at the statements of the same type, and at the types that share the step by a YAML alias.
static struct relatives ask_relatives(const struct projection_steps *steps,
                                      const struct projection_step *step,
                                      const struct parameter *parameter)
{
    const char *similar = parameter->usage->similar;
    struct relatives found = {0};
    for (const struct projection_step *at = steps->list; at < steps->list + steps->count; at++) {
        bool is_related = at->line == step->line || bytes_equal(at->type, step->type);
        for (size_t i = 0; is_related && i < at->statement.parameters_count; i++) {
            const struct parameter *other = &at->statement.parameters[i];
            if (other->kind != parameter->kind) {
                continue;
            }
            found.settle_it |= bytes_equal(other->path, parameter->path) &&
                               (other->usage->was_present || other->usage->was_reported);
            found.use_similar |=
                other->usage->was_present &&
                memmem(other->path.data, other->path.length, similar, strlen(similar)) != NULL;
        }
    }
    return found;
}

static void report_parameter(const struct projection_file *file, const struct projection_step *step,
                             const struct parameter *parameter, struct connect_run *run)
{
    struct parameter_usage *usage = parameter->usage;
    bool is_sure =
        run->absent_parameters->has_whole_history || usage->absences >= ABSENCES_CONVINCING;
    if (usage->absences == 0 || usage->was_present || usage->was_reported ||
        (!is_sure && !usage->similar[0])) {
        return;
    }
    const struct relatives relatives = ask_relatives(&file->events, step, parameter);
    usage->was_present = relatives.settle_it;
    bool has_hint = usage->similar[0] && !relatives.use_similar;
    if (relatives.settle_it || (!is_sure && !has_hint)) {
        return;
    }
    usage->was_reported = true;
    const char *name = parameter->kind == PARAMETER_DATA_PATH   ? "data"
                       : parameter->kind == PARAMETER_ATTRIBUTE ? "attribute"
                                                                : "namespace";
    run_say(
        run,
        "warning: %s:%d: no event for '%.*s' in this run has had :%s%.*s, so it was NULL%s%s%s. "
        "Unless it is optional, correct the file, and use --rebuild",
        run->options->file, step->line, (int)step->type.length, (const char *)step->type.data, name,
        (int)parameter->path.length, (const char *)parameter->path.data,
        has_hint ? "; an event had the key '" : "", has_hint ? usage->similar : "",
        has_hint ? "'" : "");
}

void absent_parameters_report(const struct projection_file *file, struct connect_run *run)
{
    assert(run->absent_parameters);
    for (size_t i = 0; i < file->events.count; i++) {
        const struct projection_step *step = &file->events.list[i];
        for (size_t j = 0; j < step->statement.parameters_count; j++) {
            report_parameter(file, step, &step->statement.parameters[j], run);
        }
    }
}

void absent_parameters_end_batch(const struct projection_file *file, struct connect_run *run,
                                 const struct sink_batch *batch)
{
    struct absent_parameters *all = run->absent_parameters;
    assert(all);
    all->has_whole_history |= batch->starts_over;
    if (batch->count > 0 && batch->events[batch->count - 1].timestamp_ms > all->started_ms) {
        absent_parameters_report(file, run);
    }
}
