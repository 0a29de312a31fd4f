// Turns a program's removals and policies into requests. A removal cannot be undone, so a struct
// that could mean two things is refused.

#include "client/size.h"
#include "client/weir_state.h"
#include "proto/model/removal/removal.h"

static_assert(WEIR_RETENTION_LIST == (int)RETENTION_LIST &&
                  WEIR_RETENTION_SET == (int)RETENTION_SET &&
                  WEIR_RETENTION_DELETE == (int)RETENTION_DELETE,
              "kinds pass through");

static bool is_set(struct weir_id id)
{
    return id.counter != 0 || id.actor != 0;
}

static int check_removal(const struct weir_removal *removal, struct reason *reason)
{
    if (is_set(removal->id) == (removal->name != NULL)) {
        return reason_set(reason, ERR_INVALID, "a removal needs either an id or a name");
    }
    if ((is_set(removal->id) && !weir_is_event_id(removal->id)) ||
        (is_set(removal->before_id) && !weir_is_event_id(removal->before_id))) {
        return reason_set(reason, ERR_INVALID, "the id is not valid");
    }
    if (removal->name) {
        struct filter_entry name = {.text = bytes_of_text(removal->name), .is_exact = true};
        return removal_names_check(&name, reason);
    }
    if (is_set(removal->before_id) || removal->before_time_ms != 0) {
        return reason_set(reason, ERR_INVALID, "only the removal of a namespace takes a bound");
    }
    return 0;
}

static int fill_remove(struct asked *asked, const struct weir_removal *given, struct reason *reason)
{
    struct weir_removal removal;
    int err = size_read(given, &removal, sizeof removal, reason);
    if (err == 0) {
        err = check_removal(&removal, reason);
    }
    if (err != 0) {
        return err;
    }
    struct request_remove *request = &asked->request.remove;
    request->event = (struct event_id){.counter = removal.id.counter, .actor = removal.id.actor};
    request->before_id =
        (struct event_id){.counter = removal.before_id.counter, .actor = removal.before_id.actor};
    request->before_time_ms = removal.before_time_ms;
    request->clock_ms = removal.clock_ms;
    request->is_tree = removal.is_tree;
    request->is_now = removal.is_now;
    request->is_dry_run = removal.is_dry_run;
    asked->is_once = !removal.is_dry_run;
    return removal.name ? asked_keep(asked, bytes_of_text(removal.name), &request->name) : 0;
}

int weir_remove(struct weir *weir, const struct weir_removal *removal,
                const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_REMOVE, options, &asked, &reason);
    if (err == 0) {
        err = fill_remove(asked, removal, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_await_erasure(struct weir *weir, struct weir_id removal, uint32_t timeout_ms,
                       const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = weir_is_event_id(removal) ? asked_new(REQUEST_ERASE, options, &asked, &reason)
                                        : reason_set(&reason, ERR_INVALID, "the id is not valid");
    if (err == 0) {
        asked->request.erase = (struct request_erase){
            .removal = {.counter = removal.counter, .actor = removal.actor},
            .timeout_ms = timeout_ms,
        };
        asked->is_once = true; // the answer of another node would be a false success
        asked->is_here = true;
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

static int check_retention(const struct request_retention *request, struct reason *reason)
{
    if (request->which > RETENTION_DELETE) {
        return reason_set(reason, ERR_UNSUPPORTED, "libweir %s does not know this action",
                          WEIR_VERSION);
    }
    bool has_limit = policy_has_limit(&request->policy);
    if (request->which == RETENTION_SET && !has_limit) {
        return reason_set(reason, ERR_INVALID,
                          "a policy needs a limit: age, events, bytes, last or done-by");
    }
    if (request->which != RETENTION_SET &&
        (has_limit || request->policy.keep_ms != 0 || request->policy.keep_after_done_ms != 0 ||
         request->is_dry_run)) {
        return reason_set(reason, ERR_INVALID, "only setting a policy takes limits or a dry run");
    }
    return request->which == RETENTION_LIST ? 0 : policy_check(&request->policy, reason);
}

static int keep_done_by(struct asked *asked, const struct weir_retention_action *action,
                        struct reason *reason)
{
    struct buffer names = {0};
    int err = 0;
    for (size_t i = 0; err == 0 && i < action->done_by_count; i++) {
        const char *name = action->done_by && action->done_by[i] ? action->done_by[i] : "";
        err = policy_append_name(&names, bytes_of_text(name), reason);
    }
    if (err == 0 && names.length > 0) {
        err = asked_keep(asked, buffer_bytes(&names), &asked->request.retention.policy.done_by);
    }
    buffer_deinit(&names);
    return err;
}

static int fill_retention(struct asked *asked, const struct weir_retention_action *given,
                          struct reason *reason)
{
    struct weir_retention_action action;
    int err = size_read(given, &action, sizeof action, reason);
    if (err != 0) {
        return err;
    }
    struct request_retention *request = &asked->request.retention;
    *request = (struct request_retention){
        .which = (enum retention_request_kind)action.kind,
        .policy = {.glob = bytes_of_text(action.pattern ? action.pattern : ""),
                   .age_ms = action.age_ms,
                   .events = action.events,
                   .bytes = action.bytes,
                   .last = action.last,
                   .keep_ms = action.keep_ms,
                   .keep_after_done_ms = action.keep_after_done_ms},
        .is_dry_run = action.is_dry_run,
        .lists_done_by = action.kind == WEIR_RETENTION_LIST,
        .lists_after_done = action.kind == WEIR_RETENTION_LIST,
    };
    asked->is_once = action.kind != WEIR_RETENTION_LIST && !action.is_dry_run;
    err = keep_done_by(asked, &action, reason);
    if (err == 0) {
        err = check_retention(request, reason);
    }
    return err != 0 ? err : asked_keep(asked, request->policy.glob, &request->policy.glob);
}

int weir_retention(struct weir *weir, const struct weir_retention_action *action,
                   const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_RETENTION, options, &asked, &reason);
    if (err == 0) {
        err = fill_retention(asked, action, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}
