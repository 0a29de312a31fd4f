// A version is remembered on disk before it first runs, and the executable file is written anew
// from the verified bytes for every start. A new version starts once the old one has ended.

#include "client-cli/run/served_program.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "proto/base/utf8.h"
#include "proto/text/json_writer.h"

// The pause doubles with each restart. It begins anew after a run as long as the longest pause.
enum { PAUSE_FIRST_MS = 250, PAUSE_MAX_MS = 60000 };

int served_program_open(struct served_program *program, struct program_host *host, const char *name,
                        uint64_t tag, struct reason *reason)
{
    *program = (struct served_program){
        .host = host, .name = name, .tag = tag, .lock_fd = -1, .start_at = INSTANT_NEVER};
    snprintf(program->namespace, sizeof program->namespace, PROGRAM_NAMESPACE_PREFIX "%s", name);
    int err = state_dir_lock(&host->dir, name, &program->lock_fd, reason);
    return err != 0 ? err : state_dir_read_version(&host->dir, name, &program->remembered, reason);
}

void served_program_close(struct served_program *program)
{
    assert(program->keeper.pid == 0);
    if (program->lock_fd >= 0) {
        close(program->lock_fd);
    }
    buffer_deinit(&program->file);
}

// `members` are further members of the JSON object, each after a comma.
static void record_state(const struct served_program *program, const char *state, uint64_t number,
                         const char *members)
{
    char machine[HOST_NAME_MAX + 1] = "";
    (void)gethostname(machine, sizeof machine - 1);
    utf8_clean(machine);
    struct buffer data = {0};
    struct json_writer to = {.out = &data};
    json_write_format(&to, "{\"state\":\"%s\",\"version\":%" PRIu64, state, number);
    json_write_field(&to, ",\"host\":", bytes_of_text(machine));
    json_write_format(&to, ",\"serve_pid\":%d%s}", (int)getpid(), members);
    char namespace[PROGRAM_NAMESPACE_SIZE];
    snprintf(namespace, sizeof namespace, PROGRAM_NAMESPACE_PREFIX "%s/state", program->name);
    const struct weir_draft draft = {
        .size = sizeof draft, .name = namespace, .data = bytes_to(buffer_bytes(&data))};
    int err = to.err != 0 ? to.err : weir_produce(program->host->weir, &draft, 1, NULL, NULL);
    if (err != 0) {
        cli_say("cannot record the state of %s: %s", program->name, weir_err_text(err));
    }
    buffer_deinit(&data);
}

// --- Versions ----------------------------------------------------------------------------------

int served_program_offer(struct served_program *program, const struct weir_event *event,
                         struct reason *reason)
{
    const struct manifest_policy policy = {
        .trusted = &program->host->trusted,
        .cluster = program->host->cluster,
        .name = program->name,
    };
    struct manifest manifest;
    struct program_version version;
    int err = manifest_verify(event, &policy, &manifest, &version, reason);
    if (err == 0 && program_version_compare(&version, &program->newest) <= 0) {
        err = reason_set(reason, ERR_DENIED, "its version %" PRIu64 " is not newer than %" PRIu64,
                         version.number, program->newest.number);
    }
    if (err == ERR_DENIED) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(event->id, id);
        cli_say("%s: ignoring event %s: %s", program->name, id, reason->text);
        return 0;
    }
    if (err != 0) {
        return err;
    }
    struct buffer file = {0};
    if (buffer_append(&file, bytes_from(event->data)) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    buffer_deinit(&program->file);
    program->file = file;
    program->manifest = manifest;
    program->newest = version;
    program->is_decided = false;
    program->start_at = INSTANT_NEVER;
    return 0;
}

int served_program_decide(struct served_program *program, struct reason *reason)
{
    if (program->is_decided) {
        return 0;
    }
    program->is_decided = true;
    const struct state_dir *dir = &program->host->dir;
    int order = program_version_compare(&program->newest, &program->remembered);
    if (order < 0) {
        cli_say("%s: waiting for a new version: version %" PRIu64 " was accepted before (see "
                "%s/%s.version), but this node has no trusted version as high; add the program "
                "again",
                program->name, program->remembered.number, dir->path, program->name);
        return 0;
    }
    if (program->newest.number == 0) {
        cli_say("%s: waiting for a version that a trusted key has signed", program->name);
        return 0;
    }
    int err = order > 0 ? state_dir_write_version(dir, program->name, &program->newest, reason) : 0;
    if (err != 0) {
        return err;
    }
    program->remembered = program->newest;
    served_program_stop(program);
    if (manifest_get(&program->manifest, MANIFEST_SHA256)) {
        program->start_at = clock_now();
        program->pause_ms = 0;
        return 0;
    }
    cli_remark(program->host->cli, "%s: removed by version %" PRIu64, program->name,
               program->newest.number);
    if (program->keeper.pid == 0) {
        state_dir_delete_program(dir, program->name);
    }
    return 0;
}

// --- Processes ---------------------------------------------------------------------------------

static void plan_restart(struct served_program *program)
{
    struct instant now = clock_now();
    if (instant_reached(instant_add(program->started_at, duration_ms(PAUSE_MAX_MS)), now)) {
        program->pause_ms = 0;
    }
    int64_t pause_ms = program->pause_ms > 0 ? 2 * program->pause_ms : PAUSE_FIRST_MS;
    program->pause_ms = pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS;
    program->start_at = instant_add(now, duration_ms(program->pause_ms));
}

static int start_keeper(struct served_program *program, struct reason *reason)
{
    assert(program_version_compare(&program->newest, &program->remembered) == 0);
    struct program_host *host = program->host;
    char path[STATE_PATH_SIZE];
    int err = state_dir_write_program(&host->dir, program->name, buffer_bytes(&program->file), path,
                                      reason);
    if (err != 0) {
        return err;
    }
    struct pipeline pipeline;
    if (pipeline_init(&pipeline, &program->manifest, path, &host->cli->connection) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    err =
        keeper_start(&program->keeper, &pipeline, host->environment, host->stop_timeout_ms, reason);
    if (err != 0) {
        return err;
    }
    if (wakes_add(&host->wakes, program->keeper.fd, false, program->tag) != 0) {
        err = reason_set(reason, ERR_IO, "cannot watch a process: %s", strerror(errno));
        keeper_stop(&program->keeper);
        (void)keeper_finish(&program->keeper);
    }
    return err;
}

struct instant served_program_start_if_due(struct served_program *program)
{
    if (program->keeper.pid > 0 || !program->is_decided) {
        return INSTANT_NEVER;
    }
    if (!instant_reached(program->start_at, clock_now())) {
        return program->start_at;
    }
    program->started_at = clock_now();
    program->start_at = INSTANT_NEVER;
    struct reason reason;
    if (start_keeper(program, &reason) != 0) {
        plan_restart(program);
        cli_say("%s: %s; trying again in %" PRId64 " ms", program->name, reason.text,
                program->pause_ms);
        return program->start_at;
    }
    program->running_number = program->newest.number;
    cli_remark(program->host->cli, "%s: started version %" PRIu64, program->name,
               program->running_number);
    record_state(program, "started", program->running_number, "");
    return INSTANT_NEVER;
}

void served_program_stop(struct served_program *program)
{
    program->start_at = INSTANT_NEVER;
    if (program->keeper.pid > 0) {
        program->is_stopping = true;
        keeper_stop(&program->keeper);
    }
}

void served_program_on_exit(struct served_program *program, struct keeper_report report)
{
    static const char *const PROCESSES[STAGES_COUNT + 1] = {"input", "program", "output", "keeper"};
    assert(report.stage >= 0 && report.stage <= STAGES_COUNT);
    const char *process = PROCESSES[report.stage];
    bool is_signal = WIFSIGNALED(report.wait_status);
    const char *kind = is_signal ? "signal" : "status";
    int value = is_signal ? WTERMSIG(report.wait_status) : WEXITSTATUS(report.wait_status);
    char members[64];
    snprintf(members, sizeof members, ",\"process\":\"%s\",\"%s\":%d", process, kind, value);
    record_state(program, program->is_stopping ? "stopped" : "exited", program->running_number,
                 members);
    if (report.unread_bytes > 0) {
        cli_say("%s: %d bytes of its input were not read, and are not delivered again; --on "
                "repeats events until they are done",
                program->name, report.unread_bytes);
    }
    if (!program->is_stopping) {
        plan_restart(program);
        cli_say("%s: the %s process ended with %s %d; restarting in %" PRId64 " ms", program->name,
                process, kind, value, program->pause_ms);
    } else if (report.stage == STAGE_OUTPUT) {
        cli_say("%s: stopped before its last lines of output were stored", program->name);
    } else {
        cli_remark(program->host->cli, "%s: stopped version %" PRIu64, program->name,
                   program->running_number);
    }
    program->is_stopping = false;
    state_dir_delete_program(&program->host->dir, program->name);
}
