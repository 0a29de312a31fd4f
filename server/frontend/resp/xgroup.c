// XGROUP creates, moves and deletes the subscription of a group, and adds and deletes its holders.
//
// A new start is chosen after a barrier, so "$" is the end of the stream even at a node that lags.
// Every worker sends CREATE when it starts, so an existing group is reported even if no majority
// can be reached.

#include "proto/model/events/namespace.h"
#include "server/frontend/resp/acts.h"
#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/group_request.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/key_groups.h"
#include "server/frontend/resp/key_state.h"

enum { CLOCK_SKEW_MS = 1000 }; // a start by the client's clock may be so far in the future

enum subcommand { CREATE, SETID, DESTROY, CREATECONSUMER, DELCONSUMER, SUBCOMMANDS_COUNT };

static const struct {
    const char *name;
    const char *full_name;
    uint32_t words_count;
    bool has_options;
} SUBCOMMANDS[] = {
    [CREATE] = {"create", "xgroup|create", 5, true},
    [SETID] = {"setid", "xgroup|setid", 5, true},
    [DESTROY] = {"destroy", "xgroup|destroy", 4, false},
    [CREATECONSUMER] = {"createconsumer", "xgroup|createconsumer", 5, false},
    [DELCONSUMER] = {"delconsumer", "xgroup|delconsumer", 5, false},
};

enum phase {
    PHASE_PARSE,
    PHASE_HOLDER,
    PHASE_INSPECT,
    PHASE_BARRIER,
    PHASE_FIND_START,
    PHASE_CHANGE,
};

struct xgroup {
    enum phase phase;
    enum subcommand subcommand;
    struct bytes key;
    struct bytes group;
    bool makes_stream;
    bool starts_at_end;
    struct event_number start; // the lowest id that the group gets
    uint64_t start_number;
    struct key_groups groups;
};

static int fail_no_key(struct resp_call *call)
{
    return resp_fail(call, "ERR The XGROUP subcommand requires the key to exist. Note that for "
                           "CREATE you may want to use the MKSTREAM option to create an empty "
                           "stream automatically.");
}

// Clients compare the whole text.
static int fail_busy(struct resp_call *call)
{
    return resp_fail(call, "BUSYGROUP Consumer Group name already exists");
}

// --- Arguments ---------------------------------------------------------------------------------

// These functions return RESP_WAITING, or RESP_DONE after an answer.

// ENTRIESREAD helps Redis to compute the lag. weir has the numbers for that.
static int parse_options(struct resp_call *call, struct xgroup *state)
{
    for (uint32_t i = 5; i < call->args_count; i++) {
        int64_t entries_read;
        if (state->subcommand == CREATE && resp_argument_is(call->args[i], "mkstream")) {
            state->makes_stream = true;
        } else if (!resp_argument_is(call->args[i], "entriesread") || ++i == call->args_count) {
            return resp_fail_syntax(call);
        } else if (!resp_argument_integer(call->args[i], &entries_read)) {
            return resp_fail_integer(call);
        } else if (entries_read < -1) {
            return resp_fail(call, "ERR value for ENTRIESREAD must be positive or -1");
        }
    }
    return RESP_WAITING;
}

static int parse_start(struct resp_call *call, struct xgroup *state)
{
    struct bytes id = call->args[4];
    state->starts_at_end = resp_argument_is(id, "$");
    if (state->starts_at_end || (state->subcommand == SETID && resp_argument_is(id, "-"))) {
        return RESP_WAITING;
    }
    if (!entry_id_parse(id, &state->start)) {
        return resp_fail_entry_id(call);
    }
    entry_id_next(&state->start);
    return RESP_WAITING;
}

static int parse_arguments(struct resp_call *call, struct xgroup *state)
{
    unsigned i = 0;
    while (i < SUBCOMMANDS_COUNT && !resp_argument_is(call->args[1], SUBCOMMANDS[i].name)) {
        i++;
    }
    if (i == SUBCOMMANDS_COUNT) {
        return resp_fail(call,
                         "ERR unknown subcommand '%.*s'. XGROUP has CREATE, SETID, DESTROY, "
                         "CREATECONSUMER and DELCONSUMER.",
                         RESP_SHOWN(call->args[1]));
    }
    if (call->args_count < SUBCOMMANDS[i].words_count ||
        (call->args_count > SUBCOMMANDS[i].words_count && !SUBCOMMANDS[i].has_options)) {
        return resp_fail_arity(call, SUBCOMMANDS[i].full_name);
    }
    state->subcommand = (enum subcommand)i;
    state->key = call->args[2];
    state->group = call->args[3];
    if (i == CREATE && namespace_is_system(state->key)) {
        return resp_fail(call, "ERR keys that begin with /$ belong to weir: choose another key");
    }
    state->phase = i == CREATECONSUMER || i == DELCONSUMER ? PHASE_HOLDER : PHASE_INSPECT;
    if (!SUBCOMMANDS[i].has_options) {
        return RESP_WAITING;
    }
    int outcome = parse_options(call, state);
    return outcome == RESP_WAITING ? parse_start(call, state) : outcome;
}

// --- Requests ----------------------------------------------------------------------------------

static int submit_holder(struct resp_call *call, const struct xgroup *state)
{
    bool is_new = state->subcommand == CREATECONSUMER;
    struct request request = {
        .kind = REQUEST_PENDING,
        .pending = {.which = is_new ? PENDING_ADD_HOLDER : PENDING_DELETE_HOLDER,
                    .holder = call->args[4]},
    };
    return group_submit(call, 0, state->key, state->group, &request);
}

// Entries stay pending until a client acknowledges or claims them.
static void define_group(struct subscription_definition *definition, struct bytes key)
{
    subscription_definition_init(definition);
    definition->entries[0] = (struct filter_entry){.text = key, .is_exact = true};
    definition->entries_count = 1;
    definition->is_numbered = true;
    definition->attempts = 0;
    definition->ack_wait_ms = UINT32_MAX;
}

static int submit_change(struct resp_call *call, const struct xgroup *state)
{
    struct request request = {.kind = REQUEST_SUBSCRIPTIONS};
    struct request_subscriptions *change = &request.subscriptions;
    if (state->subcommand == DESTROY) {
        change->which = SUBSCRIPTIONS_DELETE;
    } else {
        change->which = state->subcommand == CREATE ? SUBSCRIPTIONS_CREATE : SUBSCRIPTIONS_RESET;
        change->start =
            (struct request_start){.kind = START_AT_NUMBER, .number = state->start_number};
        define_group(&change->definition, state->key);
    }
    return group_submit(call, 0, state->key, state->group, &request);
}

static int run_xgroup(struct resp_call *call)
{
    struct xgroup *state = call->state;
    if (state->phase == PHASE_PARSE && parse_arguments(call, state) == RESP_DONE) {
        return RESP_DONE;
    }
    switch (state->phase) {
    case PHASE_HOLDER:
        return submit_holder(call, state);
    case PHASE_INSPECT:
        return key_groups_start(&state->groups, call, 0, state->key, KEY_GROUPS_INSPECT);
    case PHASE_BARRIER:
        return resp_submit(call, 0, &(struct request){.kind = REQUEST_BARRIER});
    case PHASE_FIND_START:
        return key_state_submit(call, 0, state->key, state->start, ENTRY_ID_MAX);
    case PHASE_CHANGE:
        return submit_change(call, state);
    case PHASE_PARSE:
        break;
    }
    assert(false);
    return ERR_INVALID;
}

static int enter_phase(struct resp_call *call, enum phase phase)
{
    struct xgroup *state = call->state;
    state->phase = phase;
    return run_xgroup(call);
}

// --- Answers -----------------------------------------------------------------------------------

static int answer_missing(struct resp_call *call, const struct xgroup *state)
{
    if (!key_groups_key_exists(&state->groups)) {
        return fail_no_key(call);
    }
    if (state->subcommand != DESTROY) {
        return group_fail_missing(call, state->key, state->group);
    }
    resp_write_integer(&call->reply, 0);
    return RESP_DONE;
}

static int take_groups(struct resp_call *call, struct xgroup *state,
                       const struct session_item *item)
{
    int outcome = key_groups_take(&state->groups, call, item);
    if (outcome == RESP_DONE && state->subcommand != DELCONSUMER) { // which has been submitted
        resp_audit_refusal(call);
    }
    if (outcome != KEY_GROUPS_READY) {
        return outcome;
    }
    bool exists = key_groups_has(&state->groups, state->group);
    enum phase next = call->has_passed_barrier ? PHASE_FIND_START : PHASE_BARRIER;
    if (state->subcommand == CREATE) {
        return exists ? fail_busy(call) : enter_phase(call, next);
    }
    if (exists && state->subcommand == SETID) {
        return enter_phase(call, next);
    }
    if (exists && state->subcommand == DESTROY) {
        return enter_phase(call, PHASE_CHANGE);
    }
    return answer_missing(call, state);
}

static int take_start(struct resp_call *call, struct xgroup *state, const struct session_item *item)
{
    const struct reply_version *key = key_state_take(call, item);
    if (!key) {
        resp_audit_refusal(call);
        return RESP_DONE;
    }
    if (key->length == 0 && state->groups.count == 0 && !state->makes_stream) {
        return fail_no_key(call);
    }
    uint64_t now_ms = service_wall_ms(call->resp->config.service);
    if (state->start.time_ms > key->time_ms && state->start.time_ms > now_ms + CLOCK_SKEW_MS) {
        return resp_fail(call, "ERR weir cannot start a group at an id in the future: use $ to "
                               "start after the last entry");
    }
    // A start before the first entry would report the trimmed entries as lost.
    if (state->starts_at_end || key->length == 0) {
        state->start_number = key->version + 1;
    } else {
        state->start_number = key->from_number > key->first ? key->from_number : key->first;
    }
    return enter_phase(call, PHASE_CHANGE);
}

// Another client may have created or deleted the group since it was listed.
static int take_error(struct resp_call *call, const struct xgroup *state, const struct reply *error)
{
    if (group_is_missing(error)) {
        return state->phase == PHASE_HOLDER ? enter_phase(call, PHASE_INSPECT)
                                            : answer_missing(call, state);
    }
    if (state->phase == PHASE_BARRIER && error->error.code == WIRE_NO_LEADER) {
        return resp_fail(call,
                         "TRYAGAIN the group was not %s, because weir needs a leader and a "
                         "majority of the nodes to find its start: try again, or see `weir "
                         "cluster status`",
                         state->subcommand == CREATE ? "created" : "moved");
    }
    int outcome = error->error.code == WIRE_EXISTS ? fail_busy(call) : resp_fail_with(call, error);
    if (state->phase == PHASE_BARRIER) {
        resp_audit_refusal(call);
    }
    return outcome;
}

static int take_xgroup(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct xgroup *state = call->state;
    if (state->phase == PHASE_INSPECT) {
        return take_groups(call, state, item);
    }
    if (state->phase == PHASE_FIND_START) {
        return take_start(call, state, item);
    }
    if (item->head.kind == REPLY_ERROR) {
        return take_error(call, state, &item->head);
    }
    if (state->phase == PHASE_BARRIER) {
        return enter_phase(call, PHASE_FIND_START);
    }
    call->has_changed_group = state->phase == PHASE_CHANGE;
    if (state->phase == PHASE_HOLDER) {
        resp_write_integer(&call->reply, (int64_t)item->head.pending.count);
    } else if (state->subcommand == DESTROY) {
        resp_write_integer(&call->reply, 1);
    } else {
        resp_write_ok(&call->reply);
    }
    return RESP_DONE;
}

static void end_xgroup(struct resp_call *call)
{
    struct xgroup *state = call->state;
    key_groups_deinit(&state->groups);
}

const struct resp_handler RESP_XGROUP = {
    .run = run_xgroup,
    .take = take_xgroup,
    .end = end_xgroup,
    .checks_existence = true,
    .state_size = sizeof(struct xgroup),
};
