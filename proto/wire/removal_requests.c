// Only the form of these requests is checked here; server/retention checks their values.

#include "proto/wire/removal_requests.h"

#include "proto/wire/envelope.h"

enum { AFTER_ELEMENTS = 2 };

void unpack_remove(struct unpack *unpack, struct request_remove *remove)
{
    struct unpack peek = *unpack;
    if (!unpack_take_nil(&peek) && unpack_array(&peek, "after") > AFTER_ELEMENTS) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "after", "has unknown elements");
    }
    envelope_unpack_after(unpack, &remove->after);
    remove->event = (struct event_id){0};
    if (!unpack_take_nil(unpack)) {
        remove->event = envelope_unpack_event_id(unpack, "the event's id");
    }
    remove->name = unpack_text(unpack, "namespace");
    bool has_bound = !unpack_take_nil(unpack);
    remove->before_id = (struct event_id){0};
    if (has_bound) {
        remove->before_id = envelope_unpack_event_id(unpack, "the id to stop before");
    }
    if (has_bound && event_id_is_none(remove->before_id)) { // would remove the whole namespace
        unpack_fail(unpack, ERR_INVALID, "the id to stop before", "is 0");
    }
    remove->before_time_ms = unpack_uint(unpack, UINT64_MAX, "the time to stop before");
    remove->clock_ms = 0;
    remove->is_tree = false;
    remove->is_now = unpack_bool(unpack, "now");
    remove->is_dry_run = unpack_bool(unpack, "dry run");
}

void unpack_retention(struct unpack *unpack, struct request_retention *retention)
{
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > RETENTION_SET_DONE_BY) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    bool has_done_by = which == RETENTION_SET_DONE_BY;
    *retention = (struct request_retention){
        .which = has_done_by ? RETENTION_SET : (enum retention_request_kind)which};
    retention->policy.glob = unpack_text(unpack, "glob");
    retention->policy.age_ms = unpack_uint(unpack, UINT64_MAX, "age");
    retention->policy.events = unpack_uint(unpack, UINT64_MAX, "events");
    retention->policy.bytes = unpack_uint(unpack, UINT64_MAX, "bytes");
    retention->policy.last = unpack_uint(unpack, UINT64_MAX, "last");
    retention->is_dry_run = unpack_bool(unpack, "dry run");
    if (!has_done_by) {
        return;
    }
    retention->policy.done_by = unpack_text(unpack, "done by");
    retention->policy.keep_ms = unpack_uint(unpack, UINT64_MAX, "keep");
    if (!unpack->err && retention->policy.done_by.length == 0) {
        unpack_fail(unpack, ERR_INVALID, "done by", "is empty");
    }
}

uint32_t unpack_retention_tail(struct unpack *unpack, uint32_t more,
                               struct request_retention *retention)
{
    if (retention->policy.done_by.length > 0) {
        if (more < DONE_BY_ELEMENTS) { // they were read from bytes after the array
            unpack_fail(unpack, ERR_INVALID, "done by", "is missing");
            return 0;
        }
        if (more == DONE_BY_ELEMENTS) {
            return DONE_BY_ELEMENTS;
        }
        retention->policy.keep_after_done_ms = unpack_uint(unpack, UINT64_MAX, "keep after done");
        return DONE_BY_ELEMENTS + 1;
    }
    if (retention->which != RETENTION_LIST || more == 0) {
        return 0;
    }
    retention->lists_done_by = unpack_bool(unpack, "lists done-by");
    if (more == 1) {
        return 1;
    }
    retention->lists_after_done =
        unpack_bool(unpack, "lists keep-after-done") && retention->lists_done_by;
    return 2;
}

void unpack_parked(struct unpack *unpack, struct request_parked *parked)
{
    envelope_unpack_after(unpack, &parked->after);
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > PARKED_DISCARD) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    parked->which = (enum parked_request_kind)which;
    parked->name = unpack_text(unpack, "name");
    parked->ids = unpack_bin(unpack, "ids");
}

void unpack_erase(struct unpack *unpack, struct request_erase *erase)
{
    erase->removal = envelope_unpack_event_id(unpack, "the removal's id");
    erase->timeout_ms = (uint32_t)unpack_uint(unpack, UINT32_MAX, "timeout");
}

bool request_is_irreversible(const struct request *request)
{
    enum request_kind kind = request->kind;
    if (kind == REQUEST_SUBSCRIPTIONS) {
        return request->subscriptions.which == SUBSCRIPTIONS_RESET ||
               request->subscriptions.which == SUBSCRIPTIONS_DELETE;
    }
    return kind == REQUEST_REMOVE || kind == REQUEST_PARKED ||
           (kind == REQUEST_NUMBERED && request->numbered.steps.length > 0) || // they may trim
           (kind == REQUEST_RETENTION && request->retention.which != RETENTION_LIST) ||
           (kind == REQUEST_CLUSTER && request->cluster.which > CLUSTER_VERIFY) ||
           (kind == REQUEST_ACCESS && (request->access.which == ACCESS_REMOVE ||
                                       request->access.which == ACCESS_DELETE_SESSION));
}
