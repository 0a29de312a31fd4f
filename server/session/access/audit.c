// Only refusals have a rate limit. Otherwise a client could hide an act after many harmless ones.

#include "server/session/access/audit.h"

#include <stdio.h>

#include "proto/base/bookmark_name.h"
#include "proto/model/numbered/step.h"
#include "proto/model/subscriptions/follower.h"
#include "server/session/access/audit_acts.h"
#include "server/session/access/client_login.h"
#include "server/session/call.h"
#include "server/session/metrics.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { RUN_FORGET_MS = 60 * 60 * 1000, RUN_REPEAT_MS = 24 * RUN_FORGET_MS };

struct client {
    const char *token_name; // empty if it is not known
    const char *token_word; // stands for an empty name
    bool is_derived;
    const char *login; // its name; NULL or empty if the client has proved none
    const char *address;
    const char *protocol;
    struct token_log *limit; // of its refusals; NULL: none
};

enum audit_outcome audit_outcome_of(enum wire_error error)
{
    return error == 0                      ? AUDIT_DONE
           : error == WIRE_DENIED          ? AUDIT_DENIED
           : error == WIRE_UNKNOWN_OUTCOME ? AUDIT_UNKNOWN
                                           : AUDIT_FAILED;
}

static void add_client(struct audit_line *line, const struct client *client)
{
    if (client->token_name[0] != '\0') {
        audit_line_add(line, "token", bytes_of_text(client->token_name));
    } else {
        audit_line_add_word(line, "token", client->token_word);
    }
    if (client->is_derived) {
        audit_line_add_word(line, "derived", "true");
    }
    struct bytes source;
    struct bytes subject;
    if (client->login && login_name_split(bytes_of_text(client->login), &source, &subject)) {
        audit_line_add(line, "source", source);
        audit_line_add(line, "login", subject);
    }
    audit_line_add(line, "address", bytes_of_text(client->address));
    audit_line_add_word(line, "protocol", client->protocol);
}

static void write_line(struct service *service, const struct client *client,
                       struct audit_line *line, enum audit_outcome outcome, struct bytes reason)
{
    static const char *const OUTCOMES[] = {[AUDIT_DONE] = "done",
                                           [AUDIT_DENIED] = "denied",
                                           [AUDIT_FAILED] = "failed",
                                           [AUDIT_UNKNOWN] = "unknown"};
    uint64_t omitted = 0;
    bool is_limited = client->limit && (outcome == AUDIT_DENIED || outcome == AUDIT_FAILED);
    if (is_limited &&
        token_log_take_line(service, client->limit, AUDIT_REFUSALS_PER_MINUTE, &omitted) == 0) {
        return;
    }
    add_client(line, client);
    audit_line_add_word(line, "outcome", OUTCOMES[outcome]);
    if (reason.length > 0) {
        audit_line_add(line, outcome == AUDIT_DONE ? "note" : "reason", reason);
    }
    if (omitted > 0) {
        audit_line_add_number(line, "omitted_before", omitted);
    }
    char text[AUDIT_LINE_BYTES_MAX + 1];
    audit_line_format(line, text);
    service->env.log(service->env.context, outcome == AUDIT_DONE ? LOG_INFO : LOG_WARNING, "audit",
                     "%s", text);
}

void audit_record(const struct session *session, struct audit_line *line,
                  enum audit_outcome outcome, struct bytes reason)
{
    struct node *node = session->service->node;
    bool has_token = session->has_token || session->derived || session->login;
    const struct client client = {
        .token_name = session->token_name,
        .token_word = session->is_from_socket && !session->derived ? "socket"
                      : has_token                                  ? "unknown"
                                                                   : "none",
        .is_derived = session->derived != NULL,
        .login = session->login ? session->login->name : NULL,
        .address = session->address,
        .protocol = protocol_name(session->protocol),
        .limit = session->is_admin               ? NULL
                 : has_token && !session->denied ? &node->audit_of_tokens
                                                 : &node->audit_of_others,
    };
    write_line(session->service, &client, line, outcome, reason);
}

void audit_record_stranger(struct service *service, const char *address, bool has_token,
                           struct audit_line *line, enum audit_outcome outcome, struct bytes reason)
{
    const struct client client = {
        .token_name = "",
        .token_word = has_token ? "unknown" : "none",
        .address = address,
        .protocol = "http",
        .limit = &service->node->audit_of_others,
    };
    write_line(service, &client, line, outcome, reason);
}

void audit_record_configured(struct service *service, const struct request *request)
{
    static const struct client CONFIGURATION = {
        .token_name = "", .token_word = "none", .address = "", .protocol = "config"};
    struct audit_line line;
    audit_act_describe(request, &line);
    write_line(service, &CONFIGURATION, &line, AUDIT_DONE, (struct bytes){0});
}

void audit_request(const struct session *session, const struct request *request,
                   enum wire_error error, const char *reason)
{
    if (audit_act_of(request)) {
        struct audit_line line;
        audit_act_describe(request, &line);
        audit_record(session, &line, audit_outcome_of(error), bytes_of_text(reason));
    }
}

// A following backup connects anew for each point. The client chooses its name, so the token and
// the host also belong to a run: no client can hide behind the line of another.
static struct hash128 identify_run(const struct session *session)
{
    const char *port = strrchr(session->address, ':');
    int host_length = port ? (int)(port - session->address) : (int)strlen(session->address);
    char run[LOGIN_NAME_BYTES_MAX + sizeof session->address + sizeof session->client + 2];
    snprintf(run, sizeof run, "%s %.*s %.*s",
             session->login ? session->login->name : session->token_name, host_length,
             session->address, (int)strcspn(session->client, " "), session->client);
    return hash128(bytes_of_text(run));
}

static struct audit_run *find_or_add_run(struct audit_backups *backups, struct hash128 id)
{
    for (unsigned i = 0; i < AUDIT_BACKUPS_MAX; i++) {
        if (memcmp(&backups->runs[i].id, &id, sizeof id) == 0) {
            return &backups->runs[i];
        }
    }
    struct audit_run *run = &backups->runs[backups->next];
    backups->next = (backups->next + 1) % AUDIT_BACKUPS_MAX;
    *run = (struct audit_run){.id = id};
    return run;
}

bool audit_backups_take_line(struct audit_backups *backups, struct hash128 id, struct instant now)
{
    struct audit_run *run = find_or_add_run(backups, id);
    bool is_due = instant_reached(instant_earlier(run->forget_at, run->repeat_at), now);
    run->forget_at = instant_add(now, duration_ms(RUN_FORGET_MS));
    if (is_due) {
        run->repeat_at = instant_add(now, duration_ms(RUN_REPEAT_MS));
    }
    return is_due;
}

static bool take_backup_line(const struct session *session)
{
    struct service *service = session->service;
    struct hash128 id = identify_run(session);
    struct instant now = service->env.now(service->env.context);
    pthread_mutex_lock(&service->node->why_lock);
    bool is_due = audit_backups_take_line(&service->node->audit_backups, id, now);
    pthread_mutex_unlock(&service->node->why_lock);
    return is_due;
}

void audit_backup(const struct session *session, const struct request *request)
{
    if (!name_has_prefix(bytes_of_text(session->client), BACKUP_RUN_PREFIX) ||
        take_backup_line(session)) {
        audit_request(session, request, 0, "");
    }
}

void audit_trims(const struct session *session, struct bytes steps, struct bytes results,
                 enum wire_error error, const char *reason)
{
    struct step step;
    for (size_t i = 0; steps.length > 0 && step_next(&steps, &step) == 0; i++) {
        if ((step.kind != STEP_TRIM_LENGTH && step.kind != PART_TRIM_KEEP) || step.number > 0) {
            continue;
        }
        struct audit_line line;
        audit_line_init(&line, "trim-all");
        audit_line_add(&line, "namespace", step.name);
        if (error == 0) {
            const struct step_result result = step_result_at(results, i);
            if (result.outcome != STEP_DONE || result.number == 0) {
                continue;
            }
            audit_line_add_number(&line, "events", result.number);
        }
        audit_record(session, &line, audit_outcome_of(error), bytes_of_text(reason));
    }
}

static bool has_suffix(struct bytes name, const char *suffix)
{
    size_t length = strlen(suffix);
    return name.length >= length && memcmp(name.data + name.length - length, suffix, length) == 0;
}

// Webhooks and connectors create and delete their markers by themselves. The tools of people ask
// for a count, and a change that concerns a policy has a note.
static bool is_housekeeping(const struct call *call, enum wire_error error)
{
    const struct request_subscriptions *change = &call->request.subscriptions;
    return change->mode == CHANGE_PLAIN &&
           name_has_prefix(change->name, PROCESSOR_BOOKMARK_PREFIX) &&
           (has_suffix(change->name, OUTAGE_SUFFIX) || has_suffix(change->name, SENT_SUFFIX)) &&
           (change->which == SUBSCRIPTIONS_CREATE || change->which == SUBSCRIPTIONS_DELETE) &&
           (error == WIRE_NOT_FOUND || (error == 0 && call->letter.reason.text[0] == '\0'));
}

void audit_call(const struct session *session, const struct call *call)
{
    if (!audit_act_of(&call->request) || call->is_routine) {
        return;
    }
    enum wire_error error = call_error(call);
    bool is_of_subscription = call->request.kind == REQUEST_SUBSCRIPTIONS;
    if (is_of_subscription && error == WIRE_EXISTS &&
        call->request.subscriptions.which == SUBSCRIPTIONS_CREATE) {
        return; // workers do this at each start
    }
    if (is_of_subscription && is_housekeeping(call, error)) {
        return;
    }
    // A node that stops also ends the acts that it has stored, but not yet answered.
    enum audit_outcome outcome =
        error == WIRE_SHUTTING_DOWN ? AUDIT_UNKNOWN : audit_outcome_of(error);
    struct audit_line line;
    audit_act_describe(&call->request, &line);
    if (call->request.kind == REQUEST_REMOVE && error == 0) {
        audit_act_add_removed(&call->reply.removed, &line);
    }
    audit_record(session, &line, outcome,
                 bytes_of_text(error || is_of_subscription ? call->letter.reason.text : ""));
}
