// A description is the kind and the name as `setup` spells it: "SEQUENCE shop.numbers". It is
// stored in weir_definitions. Records up to version 1.2.0 have none, but an unchanged `setup` must
// have made what it creates without IF NOT EXISTS.
#include "client-cli/connect/projection/projection_objects.h"

#include <stdio.h>

#include "client-cli/connect/projection/projection_catalog.h"
#include "client-cli/connect/projection/projection_record.h"
#include "client-cli/connect/projection/projection_setup.h"

static bool is_listed(const struct buffer *own, const struct setup_object *object)
{
    return lines_have(own, object->kind, bytes_of_text(object->name));
}

static enum run_outcome find_object(struct projection *projection,
                                    const struct setup_object *object, bool *exists_out)
{
    char found[WORD_SIZE] = "";
    enum run_outcome outcome = projection_query_word(
        projection, object->is_sequence ? "SELECT to_regclass($1)" : "SELECT to_regtype($1)",
        TEXTS(object->name), found);
    *exists_out = found[0] != '\0';
    return outcome;
}

enum run_outcome objects_list_own(struct projection *projection, struct buffer *lines)
{
    const struct projection_steps *setup = &projection->file.setup;
    bool has_run = record_has_run_setup(projection);
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < setup->count; i++) {
        struct setup_object object;
        if (projection_is_sqlite(projection) || !setup_step_find_object(&setup->list[i], &object)) {
            continue;
        }
        char description[2 * SETUP_NAME_SIZE];
        snprintf(description, sizeof description, "%s%s", object.kind, object.name);
        bool exists;
        outcome = find_object(projection, &object, &exists);
        if (outcome == RUN_OK && (!exists || (has_run && !object.may_exist) ||
                                  record_has_made(projection, bytes_of_text(description)))) {
            outcome = lines_add(projection->run, lines, "%s", description);
        }
    }
    return outcome;
}

enum run_outcome objects_drop(struct projection *projection, const struct buffer *own)
{
    const struct projection_steps *setup = &projection->file.setup;
    enum run_outcome outcome = RUN_OK;
    for (size_t i = setup->count; outcome == RUN_OK && i > 0; i--) {
        const struct projection_step *step = &setup->list[i - 1];
        struct setup_object object;
        if (setup_step_find_object(step, &object) && !object.may_exist && is_listed(own, &object) &&
            !setup_drops(setup, object.kind)) {
            outcome =
                projection_execute(projection, "DROP %sIF EXISTS %s", object.kind, object.name);
            outcome = projection_locate_failure(projection, step, outcome);
        }
    }
    return outcome;
}

enum run_outcome objects_restart(struct projection *projection, const struct buffer *own)
{
    const struct projection_steps *setup = &projection->file.setup;
    LINES restarts = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < setup->count; i++) {
        struct setup_object object;
        if (!setup_step_find_object(&setup->list[i], &object) || !object.is_sequence) {
            continue;
        }
        if (is_listed(own, &object)) {
            outcome = catalog_list_restarts(projection, object.name, &restarts);
        } else if (projection->run->is_rebuilding) {
            run_say(projection->run,
                    "the sequence %s is not restarted, since it may be older than 'setup'. If "
                    "nothing else uses it, restart it yourself before a rebuild",
                    object.name);
        }
    }
    return outcome == RUN_OK ? projection_execute_lines(projection, "", &restarts) : outcome;
}
