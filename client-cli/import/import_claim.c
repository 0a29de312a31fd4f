// Claims are import records, so they need no further rights, and no majority. Each has a term: one
// more than the highest that its run has seen. The claim with the lowest id wins its term, which
// every run can tell once the frontier has passed its own claim. The winner repeats its claim while
// it works. Others measure its silence with their own clocks, and take over after LEASE_MS. A
// winner that could not renew in time stops earlier than that, and claims again.

#include "client-cli/import/import_claim.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/export_marks.h"
#include "client-cli/common/views.h"
#include "client-cli/import/import_records.h"
#include "proto/base/hash.h"
#include "proto/model/events/import_record.h"

enum {
    RENEW_MS = 2000,
    VALID_MS = 5000,
    LEASE_MS = 8000,
    LOOK_MS = 200,          // how often a waiting run looks whether the holder's process exists
    MEMBERS_WAIT_MS = 2000, // for the frontier, which stands still while a member is down
    MEMBERS_GLANCE_MS = 500,
    RECORD_SIZE = 128,
    WRITERS_COUNT = 2,
};

struct claim_record {
    uint64_t key;
    uint64_t term;
    struct import_run run;
    uint64_t is_release;
};

// The run that has won the highest term.
struct holder {
    struct claim_record record; // its last one; the term is 0 if there is no claim
    struct weir_id first;
    struct instant heard_at;
};

struct claims_reader {
    uint64_t subscription;
    bool has_caught_up;
    uint64_t frontier;
};

struct contest {
    struct import_claim *claim;
    struct producer *producer;
    struct claims_reader readers[WRITERS_COUNT];
    struct holder holder;
    enum import_rival rival;
    uint64_t term;    // of this run's open claim; 0: it has none
    uint64_t counter; // of that claim; 0: it is not stored yet
    struct instant sent_at;
    struct duration members_wait;
    bool has_said_waiting;
};

// Process ids mean the same within one boot and one namespace of them. If these are unknown, the
// time makes the machine differ from all others.
static struct import_run own_run(void)
{
    char boot[64] = "";
    struct stat processes;
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    bool is_known =
        file && fgets(boot, sizeof boot, file) && stat("/proc/self/ns/pid", &processes) == 0;
    if (file) {
        fclose(file);
    }
    uint64_t place = is_known ? (uint64_t)processes.st_ino : (uint64_t)clock_now().ns;
    return (struct import_run){.machine = hash64(bytes_of_text(boot)) + place,
                               .process = (uint64_t)getpid()};
}

static bool is_same_run(struct import_run a, struct import_run b)
{
    return a.machine == b.machine && a.process == b.process;
}

// The key differs from the hash of the cluster, with which the lists of imported events begin.
void import_claim_init(struct import_claim *claim, const char *cluster)
{
    *claim = (struct import_claim){.key = ~hash64(bytes_of_text(cluster)),
                                   .self = own_run(),
                                   .renew_at = INSTANT_NEVER,
                                   .renewed_at = INSTANT_NEVER};
}

void import_claim_note_mark(struct import_claim *claim, struct bytes line)
{
    struct bytes pattern;
    enum export_mark_kind kind = export_mark_read(line, &pattern);
    claim->heads_read += kind == EXPORT_MARK_BEGIN;
    if (claim->heads_read == 1 && (kind == EXPORT_MARK_PATTERN || kind == EXPORT_MARK_READS)) {
        claim->key += hash64(pattern);
    }
}

bool import_claim_is_valid(const struct import_claim *claim)
{
    return claim->is_unsupported ||
           (claim->term > 0 && !instant_reached(claim->valid_until, clock_now()));
}

// --- Records -----------------------------------------------------------------------------------

static int send_claim(struct import_claim *claim, struct weir *weir, uint64_t term, bool is_release,
                      weir_on_produced *on_produced)
{
    char data[RECORD_SIZE];
    snprintf(data, sizeof data, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %d ", claim->key,
             term, claim->self.machine, claim->self.process, is_release);
    return import_records_send(weir, weir_text(data), on_produced, claim);
}

static bool parse_claim(struct bytes rest, struct claim_record *out)
{
    return import_history_take_number(&rest, &out->key) &&
           import_history_take_number(&rest, &out->term) &&
           import_history_take_number(&rest, &out->run.machine) &&
           import_history_take_number(&rest, &out->run.process) &&
           import_history_take_number(&rest, &out->is_release) && out->term < UINT64_MAX;
}

static void take_record(struct contest *contest, const struct weir_event *event)
{
    struct holder *holder = &contest->holder;
    struct claim_record record;
    if (!parse_claim(bytes_from(event->data), &record) || record.key != contest->claim->key ||
        record.term < holder->record.term) {
        return;
    }
    if (record.term > holder->record.term || weir_id_compare(event->id, holder->first) < 0) {
        holder->first = event->id;
    } else if (!is_same_run(record.run, holder->record.run)) {
        return;
    }
    holder->record = record;
    holder->heard_at = clock_now();
}

// --- Taking it ---------------------------------------------------------------------------------

static bool has_process_ended(const struct import_claim *claim, struct import_run run)
{
    return run.machine == claim->self.machine && run.process > 0 && run.process <= INT32_MAX &&
           kill((pid_t)run.process, 0) != 0 && errno == ESRCH;
}

// Claims the next term, unless another run works. Returns 0 or an error of weir_produce.
static int claim_if_free(struct contest *contest)
{
    struct import_claim *claim = contest->claim;
    const struct claim_record *last = &contest->holder.record;
    struct instant lease_end = instant_add(contest->holder.heard_at, duration_ms(LEASE_MS));
    bool is_own = is_same_run(last->run, claim->self);
    if (last->term > 0 && !last->is_release && !is_own &&
        !instant_reached(lease_end, clock_now()) && !has_process_ended(claim, last->run)) {
        if (!contest->has_said_waiting) {
            progress_clear(&contest->producer->progress);
            cli_remark(contest->producer->cli, "another run of this import stores events; waiting");
        }
        contest->has_said_waiting = true;
        return 0;
    }
    if (last->term > claim->term) {
        contest->rival = last->is_release ? RIVAL_FINISHED : RIVAL_VANISHED;
    }
    contest->term = (last->term > claim->term ? last->term : claim->term) + 1;
    contest->counter = 0;
    contest->sent_at = clock_now();
    return send_claim(claim, contest->producer->weir, contest->term, false, NULL);
}

// Returns whether this run has won. After a defeat it waits for the winner.
static bool judge_claim(struct contest *contest)
{
    struct import_claim *claim = contest->claim;
    const struct claim_record *last = &contest->holder.record;
    bool has_heard_all = contest->readers[0].frontier >= contest->counter &&
                         contest->readers[1].frontier >= contest->counter;
    bool is_late =
        instant_reached(instant_add(contest->sent_at, contest->members_wait), clock_now());
    if (contest->counter == 0 || (!has_heard_all && !is_late)) {
        return false;
    }
    if (last->term >= contest->term && !is_same_run(last->run, claim->self)) {
        contest->term = 0;
        return false;
    }
    claim->term = contest->term;
    claim->renew_at = instant_add(contest->sent_at, duration_ms(RENEW_MS));
    claim->valid_until = instant_add(clock_now(), duration_ms(VALID_MS)); // also at a slow node
    return true;
}

static void take_notice(struct contest *contest, const struct weir_notice *notice)
{
    if (notice->kind == WEIR_NOTICE_PRODUCED) {
        contest->counter = notice->produced->first.counter;
        contest->claim->is_unsupported |= notice->produced->err != 0;
    }
    for (size_t i = 0; i < WRITERS_COUNT; i++) {
        struct claims_reader *reader = &contest->readers[i];
        if (notice->subscription != reader->subscription) {
            continue;
        }
        if (notice->kind == WEIR_NOTICE_EVENT) {
            take_record(contest, notice->event);
        } else if (notice->kind == WEIR_NOTICE_END) {
            contest->claim->is_unsupported = reader->has_caught_up = true;
        } else if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_CAUGHT_UP) {
            reader->has_caught_up = true;
        } else if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_FRONTIER) {
            reader->frontier = notice->mark->at.counter;
        }
    }
}

static int subscribe_claims(struct contest *contest)
{
    static const char *const WRITERS[WRITERS_COUNT] = {IMPORT_WRITER_UNLIMITED, IMPORT_WRITER_OWN};
    const struct weir_subscribe_options options = {.has_marks = true};
    int err = 0;
    for (size_t i = 0; err == 0 && i < WRITERS_COUNT; i++) {
        err = import_records_subscribe(contest->producer->weir, WRITERS[i], options,
                                       &contest->readers[i].subscription);
    }
    return err;
}

// Decides only when no notice waits, so that it has the holder's last record.
static int run_contest(struct contest *contest)
{
    struct producer *producer = contest->producer;
    int64_t timeout_ms = 0;
    int outcome = subscribe_claims(contest);
    while (outcome >= 0) {
        const struct weir_notice *notice;
        outcome = weir_wait_next(producer->weir, timeout_ms, &notice);
        timeout_ms = outcome == 0 ? 0 : LOOK_MS;
        if (outcome == WEIR_WOKEN || *producer->cli->signal) {
            return cli_status_of_signal(producer->cli);
        }
        if (outcome == 0 && notice->kind == WEIR_NOTICE_DISCONNECTED) {
            producer->is_lost = true;
            cli_say("%s", notice->connection->text);
            return STATUS_CANNOT_CONNECT;
        }
        bool has_caught_up = contest->readers[0].has_caught_up && contest->readers[1].has_caught_up;
        if (outcome == 0) {
            take_notice(contest, notice);
        } else if (outcome == WEIR_LATE && contest->claim->is_unsupported) {
            if (has_caught_up && weir_pending(producer->weir) == 0) {
                return 0;
            }
        } else if (outcome == WEIR_LATE && contest->term > 0 && judge_claim(contest)) {
            return 0;
        } else if (outcome == WEIR_LATE && contest->term == 0 && has_caught_up) {
            outcome = claim_if_free(contest);
        }
    }
    return cli_failed(producer->weir, outcome);
}

int import_claim_take(struct import_claim *claim, struct producer *producer, bool awaits_members,
                      enum import_rival *rival_out)
{
    assert(weir_pending(producer->weir) == 0 && !claim->is_unsupported);
    struct contest contest = {
        .claim = claim,
        .producer = producer,
        .members_wait = duration_ms(awaits_members ? MEMBERS_WAIT_MS : MEMBERS_GLANCE_MS),
    };
    int status = run_contest(&contest);
    for (size_t i = 0; status == 0 && i < WRITERS_COUNT; i++) {
        int err = weir_unsubscribe(producer->weir, contest.readers[i].subscription);
        status = err < 0 ? cli_failed(producer->weir, err) : 0;
    }
    *rival_out = contest.rival;
    return status;
}

// --- Keeping it --------------------------------------------------------------------------------

// After a gap, another run may have taken over, and only import_claim_take can tell.
static void on_renewed(struct weir *weir, const struct weir_produced *produced)
{
    struct import_claim *claim = produced->context;
    (void)weir;
    if (produced->err == 0 && import_claim_is_valid(claim)) {
        claim->valid_until = instant_add(claim->renewed_at, duration_ms(VALID_MS));
    }
    claim->renewed_at = INSTANT_NEVER;
}

void import_claim_turn(struct import_claim *claim, struct producer *producer, int idle_fd)
{
    if (claim->term == 0 || claim->renewed_at.ns != INSTANT_NEVER.ns) {
        return;
    }
    if (idle_fd >= 0 && weir_pending(producer->weir) == 0) {
        struct pollfd polled[] = {{.fd = idle_fd, .events = POLLIN},
                                  {.fd = producer->cli->wake_fd, .events = POLLIN}};
        (void)poll(polled, 2, (int)clock_timeout_ms(claim->renew_at));
    }
    struct instant now = clock_now();
    if (instant_reached(claim->renew_at, now)) {
        claim->renew_at = instant_add(now, duration_ms(RENEW_MS));
        int err = send_claim(claim, producer->weir, claim->term, false, on_renewed);
        claim->renewed_at = err == 0 ? now : INSTANT_NEVER;
    }
}

// If the release is not stored, the claim ends by itself.
static void on_released(struct weir *weir, const struct weir_produced *produced)
{
    (void)weir;
    (void)produced;
}

void import_claim_release(struct import_claim *claim, struct weir *weir)
{
    if (claim->term > 0 && send_claim(claim, weir, claim->term, true, on_released) == 0) {
        weir_push(weir);
    }
    claim->term = 0;
}
