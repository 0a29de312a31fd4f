// A version is remembered on disk before it first runs, and the executable file is written anew
// from the verified bytes for every start. A new version starts once the old one has ended.
//
// If the newest version fails before it has proved good, the last good one runs instead. If that
// fails too, the cause is probably an event or the machine, and the newest gets another turn. It
// also gets one after growing pauses, because its failure may have been transient. The fallback
// comes only from the state directory, so a node cannot choose it.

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
enum { RETRY_FIRST_WARM_UPS = 3, RETRY_PAUSE_MAX_MS = 24 * 60 * 60 * 1000 };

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
    signed_program_deinit(&program->newest);
    signed_program_deinit(&program->good);
    signed_program_deinit(&program->running);
}

// `members` are further members of the JSON object, each after a comma.
static void record_state(const struct served_program *program, const char *state,
                         const char *members)
{
    char machine[HOST_NAME_MAX + 1] = "";
    (void)gethostname(machine, sizeof machine - 1);
    utf8_clean(machine);
    struct buffer data = {0};
    struct json_writer to = {.out = &data};
    json_write_format(&to, "{\"state\":\"%s\",\"version\":%" PRIu64, state,
                      program->running.version.number);
    if (program->failed_number > 0) {
        json_write_format(&to, ",\"failed_version\":%" PRIu64, program->failed_number);
    }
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

static int verify_version(const struct served_program *program, struct signed_parts parts,
                          struct signed_program *out, struct reason *reason)
{
    const struct manifest_policy policy = {
        .trusted = &program->host->trusted,
        .cluster = program->host->cluster,
        .name = program->name,
    };
    return signed_program_init(out, parts, &policy, reason);
}

// Replaces *place by the version in the record; after an error it is empty.
static int load_record(const struct served_program *program, const struct buffer *record,
                       struct signed_program *place, struct reason *reason)
{
    assert(record != &place->record);
    signed_program_deinit(place);
    return verify_version(program, signed_parts_of_record(buffer_bytes(record)), place, reason);
}

void served_program_load_good(struct served_program *program)
{
    const struct state_dir *dir = &program->host->dir;
    struct buffer record = {0};
    struct reason reason;
    if (state_dir_read_good(dir, program->name, &record, &reason) != 0 ||
        (record.length > 0 && load_record(program, &record, &program->good, &reason) != 0)) {
        cli_say("%s: ignoring the last good version in %s: %s", program->name, dir->path,
                reason.text);
    }
    buffer_deinit(&record);
}

// The pause begins at the fallback's proof, so retries cannot keep a slow handler from finishing.
// A version with --input gets only one retry, because each failure loses the lines in its pipe.
static void plan_retry(struct served_program *program)
{
    assert(program->has_failed);
    bool is_first = program->retry_pause_ms == 0;
    if (program->retry_at.ns != INSTANT_NEVER.ns ||
        (!is_first && manifest_get(&program->newest.manifest, MANIFEST_INPUT))) {
        return;
    }
    int64_t pause_ms = is_first ? RETRY_FIRST_WARM_UPS * (int64_t)program->host->times.warm_up_ms
                                : 2 * program->retry_pause_ms;
    program->retry_pause_ms = pause_ms < RETRY_PAUSE_MAX_MS ? pause_ms : RETRY_PAUSE_MAX_MS;
    program->retry_at = instant_add(clock_now(), duration_ms(program->retry_pause_ms));
    cli_say("%s: trying version %" PRIu64 " again in %" PRId64 " ms", program->name,
            program->failed_number, program->retry_pause_ms);
}

void served_program_on_proof(struct served_program *program)
{
    const struct state_dir *dir = &program->host->dir;
    const struct signed_program *running = &program->running;
    program->is_proven = true;
    if (program->has_failed) {
        plan_retry(program);
    }
    if (program_version_compare(&running->version, &program->good.version) == 0 ||
        program_version_compare(&running->version, &program->removal) < 0) {
        return;
    }
    struct reason reason;
    if (load_record(program, &running->record, &program->good, &reason) == 0 &&
        state_dir_write_good(dir, program->name, buffer_bytes(&running->record), &reason) == 0) {
        cli_remark(program->host->cli, "%s: version %" PRIu64 " is good", program->name,
                   running->version.number);
        return;
    }
    cli_say("%s: cannot save the last good version: %s", program->name, reason.text);
    if (state_dir_delete_good(dir, program->name, &reason) != 0) { // the older one must not return
        cli_say("%s: %s", program->name, reason.text);
    }
}

static bool has_fallback(const struct served_program *program)
{
    return program_version_compare(&program->good.version, &program->removal) > 0 &&
           program_version_compare(&program->good.version, &program->newest.version) < 0;
}

static void say_ignored(const struct served_program *program, const struct weir_event *event,
                        const struct reason *reason)
{
    char id[WEIR_ID_TEXT_SIZE];
    weir_id_format(event->id, id);
    cli_say("%s: ignoring event %s: %s", program->name, id, reason->text);
}

// A removal ends the fallback even if it arrives after a higher version, as from another node.
static int note_removal(struct served_program *program, const struct program_version *removal,
                        struct reason *reason)
{
    program->removal = *removal;
    bool is_old = program_version_compare(removal, &program->remembered) <= 0;
    // A saved version that did not load may be newer than an old removal.
    if (program_version_compare(&program->good.version, removal) > 0 ||
        (is_old && program->good.version.number == 0)) {
        return 0;
    }
    signed_program_deinit(&program->good);
    program->retry_at = clock_now();
    return state_dir_delete_good(&program->host->dir, program->name, reason);
}

int served_program_offer(struct served_program *program, const struct weir_event *event,
                         struct reason *reason)
{
    struct signed_program offered;
    int err = verify_version(program, signed_parts_of_event(event), &offered, reason);
    if (err == 0 && !manifest_get(&offered.manifest, MANIFEST_SHA256) &&
        program_version_compare(&offered.version, &program->removal) > 0) {
        err = note_removal(program, &offered.version, reason);
        if (err != 0) {
            signed_program_deinit(&offered);
            return err;
        }
    }
    if (err == 0 && program_version_compare(&offered.version, &program->newest.version) <= 0) {
        err = reason_set(reason, ERR_DENIED, "its version %" PRIu64 " is not newer than %" PRIu64,
                         offered.version.number, program->newest.version.number);
        signed_program_deinit(&offered);
    }
    if (err == ERR_DENIED) {
        say_ignored(program, event, reason);
        return 0;
    }
    if (err != 0) {
        return err;
    }
    signed_program_deinit(&program->newest);
    program->newest = offered;
    program->is_decided = false;
    program->start_at = INSTANT_NEVER;
    return 0;
}

static void switch_to_newest(struct served_program *program)
{
    program->has_failed = false;
    served_program_stop(program);
    if (manifest_get(&program->newest.manifest, MANIFEST_SHA256)) {
        program->start_at = clock_now();
        program->pause_ms = 0;
    }
}

int served_program_decide(struct served_program *program, struct reason *reason)
{
    if (program->is_decided) {
        return 0;
    }
    program->is_decided = true;
    const struct state_dir *dir = &program->host->dir;
    int order = program_version_compare(&program->newest.version, &program->remembered);
    if (order < 0) {
        cli_say("%s: waiting for a new version: version %" PRIu64 " was accepted before (see "
                "%s/%s.version), but this node has no trusted version as high; add the program "
                "again",
                program->name, program->remembered.number, dir->path, program->name);
        return 0;
    }
    if (program->newest.version.number == 0) {
        cli_say("%s: waiting for a version that a trusted key has signed", program->name);
        return 0;
    }
    int err = order > 0
                  ? state_dir_write_version(dir, program->name, &program->newest.version, reason)
                  : 0;
    if (err != 0) {
        return err;
    }
    program->remembered = program->newest.version;
    program->retry_pause_ms = 0;
    switch_to_newest(program);
    if (manifest_get(&program->newest.manifest, MANIFEST_SHA256)) {
        return 0;
    }
    cli_remark(program->host->cli, "%s: removed by version %" PRIu64, program->name,
               program->newest.version.number);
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

static enum trial choose_trial(const struct served_program *program)
{
    if (!has_fallback(program)) {
        return TRIAL_WATCH;
    }
    if (program->has_failed) {
        return TRIAL_EXIT;
    }
    return manifest_get(&program->newest.manifest, MANIFEST_FALLBACK) ? TRIAL_RUNNABLE
                                                                      : TRIAL_RETURN;
}

static int start_keeper(struct served_program *program, struct reason *reason)
{
    assert(program_version_compare(&program->newest.version, &program->remembered) == 0);
    struct program_host *host = program->host;
    enum trial trial = choose_trial(program);
    bool is_fallback = trial == TRIAL_EXIT;
    const struct signed_program *chosen = is_fallback ? &program->good : &program->newest;
    int err = load_record(program, &chosen->record, &program->running, reason);
    if (err != 0) {
        return err;
    }
    program->failed_number = is_fallback ? program->newest.version.number : 0;
    program->is_proven = false;
    char path[STATE_PATH_SIZE];
    err = state_dir_write_program(&host->dir, program->name, signed_program_file(chosen), path,
                                  reason);
    if (err != 0) {
        return err;
    }
    struct pipeline pipeline;
    if (pipeline_init(&pipeline, &chosen->manifest, path, trial, &host->cli->connection) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    err = keeper_start(&program->keeper, &pipeline, host->environment, host->times, reason);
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

static struct instant start_if_due(struct served_program *program)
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
    cli_remark(program->host->cli, "%s: started version %" PRIu64, program->name,
               program->running.version.number);
    record_state(program, "started", "");
    return INSTANT_NEVER;
}

struct instant served_program_start_if_due(struct served_program *program)
{
    // During an outage, a failure of the newest version would not bring the fallback back.
    if (program->has_failed && program->is_decided && !program->host->is_disconnected) {
        if (!instant_reached(program->retry_at, clock_now())) {
            return instant_earlier(program->retry_at, start_if_due(program));
        }
        switch_to_newest(program);
    }
    return start_if_due(program);
}

void served_program_stop(struct served_program *program)
{
    program->start_at = INSTANT_NEVER;
    if (program->keeper.pid > 0) {
        program->is_stopping = true;
        keeper_stop(&program->keeper);
    }
}

// Whether the program itself failed, and not the node or another stage.
static bool is_own_failure(const struct served_program *program, struct keeper_report report)
{
    int status = report.wait_status;
    if (report.stage != STAGE_MAIN || program->host->is_disconnected) {
        return false;
    }
    if (manifest_get(&program->running.manifest, MANIFEST_ON)) {
        return status == W_EXITCODE(TRIAL_STATUS_FAILED, 0);
    }
    return status != 0 && status != W_EXITCODE(0, SIGPIPE);
}

// Chooses the next version, after the running one has ended by itself and without a proof.
static void judge_start(struct served_program *program, struct keeper_report report)
{
    bool is_handler = manifest_get(&program->running.manifest, MANIFEST_ON);
    uint64_t number = program->running.version.number;
    if (!is_handler && report.stage == STAGE_MAIN && report.wait_status == 0) {
        served_program_on_proof(program);
    } else if (program->failed_number > 0 && !program->host->is_disconnected) {
        program->has_failed = false;
        if (is_handler && is_own_failure(program, report)) {
            program->pause_ms = 0; // a bad event must not hold up the others
        }
        cli_say("%s: version %" PRIu64 " failed too; trying version %" PRIu64 " again",
                program->name, number, program->failed_number);
    } else if (is_own_failure(program, report) && has_fallback(program)) {
        program->has_failed = true;
        program->retry_at = INSTANT_NEVER;
        cli_say("%s: version %" PRIu64 " failed at its start; going back to version %" PRIu64,
                program->name, number, program->good.version.number);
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
    record_state(program, program->is_stopping ? "stopped" : "exited", members);
    if (report.unread_bytes > 0) {
        cli_say("%s: %d bytes of its input were not read, and are not delivered again; --on "
                "repeats events until they are done",
                program->name, report.unread_bytes);
    }
    if (!program->is_stopping && !program->is_proven) {
        judge_start(program, report);
    }
    if (!program->is_stopping) {
        plan_restart(program);
        cli_say("%s: the %s process ended with %s %d; restarting in %" PRId64 " ms", program->name,
                process, kind, value, program->pause_ms);
    } else if (report.stage == STAGE_OUTPUT) {
        cli_say("%s: stopped before its last lines of output were stored", program->name);
    } else {
        cli_remark(program->host->cli, "%s: stopped version %" PRIu64, program->name,
                   program->running.version.number);
    }
    program->is_stopping = false;
    state_dir_delete_program(&program->host->dir, program->name);
}
