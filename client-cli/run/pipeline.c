// A durable subscription keeps the pattern that it was created with. So its name ends with a hash
// of the pattern: a new version continues where the old one stopped, unless it wants other events.

#include "client-cli/run/pipeline.h"

#include <assert.h>
#include <stdio.h>

#include "proto/model/reading/glob.h"

static void add_argument(struct stage *stage, const char *argument)
{
    assert(stage->arguments_count < STAGE_ARGUMENTS_MAX);
    stage->arguments[stage->arguments_count++] = argument;
}

// Adds nothing if the value is NULL.
static void add_option(struct stage *stage, const char *option, const char *value)
{
    if (value) {
        add_argument(stage, option);
        add_argument(stage, value);
    }
}

// The other connection options are passed in the environment. Each command connects by itself, so
// it is told the cluster that the program was signed for.
static void begin_weir_command(struct stage *stage, const char *command,
                               const struct manifest *manifest,
                               const struct connection_options *connection)
{
    stage->path = "/proc/self/exe";
    add_option(stage, "weir", command);
    add_argument(stage, "--quiet");
    add_option(stage, "--x-cluster", manifest_get(manifest, MANIFEST_CLUSTER));
    add_option(stage, "--token-file", connection->token_file);
    if (connection->is_insecure) {
        add_argument(stage, "--insecure");
    }
}

static void add_subscription(struct stage *stage, const char *name, const char *pattern,
                             const struct manifest *manifest)
{
    add_option(stage, "--subscription", name);
    add_option(stage, "--namespace", pattern);
    add_option(stage, "--from", manifest_get(manifest, MANIFEST_FROM));
    add_option(stage, "--since", manifest_get(manifest, MANIFEST_SINCE));
    add_option(stage, "--group-key", manifest_get(manifest, MANIFEST_GROUP_KEY));
}

static void add_handler(struct pipeline *pipeline, const struct manifest *manifest,
                        enum trial trial, const struct connection_options *connection)
{
    static const char *const TRIALS[] = {
        [TRIAL_WATCH] = "watch",
        [TRIAL_EXIT] = "exit",
        [TRIAL_RETURN] = "return",
        [TRIAL_RUNNABLE] = "runnable",
    };
    struct stage *stage = &pipeline->stages[STAGE_MAIN];
    begin_weir_command(stage, "exec", manifest, connection);
    add_subscription(stage, pipeline->subscription, manifest_get(manifest, MANIFEST_ON), manifest);
    add_option(stage, "--x-trial", TRIALS[trial]);
    add_option(stage, "--jobs", manifest_get(manifest, MANIFEST_JOBS));
    add_option(stage, "--timeout", manifest_get(manifest, MANIFEST_TIMEOUT));
    if (manifest_get(manifest, MANIFEST_REPLY)) {
        const char *namespace = manifest_get(manifest, MANIFEST_REPLY_TO);
        snprintf(pipeline->reply_option, sizeof pipeline->reply_option, "--reply%s%s",
                 namespace ? "=" : "", namespace ? namespace : "");
        add_argument(stage, pipeline->reply_option);
    }
    if (manifest_get(manifest, MANIFEST_REPLY_ERRORS)) {
        add_argument(stage, "--reply-errors");
    }
    add_option(stage, "--reply-type", manifest_get(manifest, MANIFEST_REPLY_TYPE));
    add_argument(stage, "--");
}

int pipeline_reads_own_lines(const struct manifest *manifest, bool *is_loop_out,
                             struct reason *reason)
{
    const char *input = manifest_get(manifest, MANIFEST_INPUT);
    const char *output = manifest_get(manifest, MANIFEST_OUTPUT);
    struct glob *glob = NULL;
    int err =
        input && output ? glob_compile_with(bytes_of_text(input), DOTS_MATCHED, &glob, reason) : 0;
    *is_loop_out = glob && glob_matches(glob, bytes_of_text(output));
    glob_free(glob);
    return err;
}

static int add_line_stages(struct pipeline *pipeline, const struct manifest *manifest,
                           const struct connection_options *connection)
{
    const char *input = manifest_get(manifest, MANIFEST_INPUT);
    const char *output = manifest_get(manifest, MANIFEST_OUTPUT);
    bool is_loop;
    if (pipeline_reads_own_lines(manifest, &is_loop, NULL) == ERR_MEMORY) {
        return ERR_MEMORY;
    }
    if (input) {
        struct stage *stage = &pipeline->stages[STAGE_INPUT];
        begin_weir_command(stage, "consume", manifest, connection);
        add_subscription(stage, pipeline->subscription, input, manifest);
        add_option(stage, "--output", "raw");
        if (is_loop) { // the weir that added it took the pattern to skip leading dots
            add_argument(stage, "--x-skip-dots");
        }
    }
    if (output) {
        struct stage *stage = &pipeline->stages[STAGE_OUTPUT];
        begin_weir_command(stage, "produce", manifest, connection);
        add_option(stage, "--namespace", output);
        add_option(stage, "--lines", "-");
    }
    return 0;
}

int pipeline_init(struct pipeline *pipeline, const struct manifest *manifest, const char *program,
                  enum trial trial, const struct connection_options *connection)
{
    bool is_handler = manifest_get(manifest, MANIFEST_ON);
    *pipeline = (struct pipeline){.is_handler = is_handler};
    const char *pattern = manifest->values[is_handler ? MANIFEST_ON : MANIFEST_INPUT];
    char digest[DIGEST_TEXT_SIZE];
    int err = digest_format(bytes_of_text(pattern), digest);
    if (err != 0) {
        return err;
    }
    snprintf(pipeline->subscription, sizeof pipeline->subscription, "run.%.64s.%.8s",
             manifest->values[MANIFEST_NAME], digest);
    if (is_handler) {
        add_handler(pipeline, manifest, trial, connection);
    } else {
        err = add_line_stages(pipeline, manifest, connection);
        pipeline->stages[STAGE_MAIN].path = program;
    }
    add_argument(&pipeline->stages[STAGE_MAIN], program);
    return err;
}
