// SCAN, KEYS and DBSIZE. A cursor of SCAN is a number that any node must accept, and a number
// cannot hold the name at which a page ended. So SCAN answers with all matching keys at once, which
// Redis also does for small collections: COUNT is only a hint.
//
// The names come from the list of namespaces and from the list of groups. The list of namespaces
// may count removed and plain events, so in those cases the key's length decides.

#include <fnmatch.h>
#include <stdlib.h>

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/key_groups.h"
#include "server/frontend/resp/key_state.h"
#include "server/frontend/resp/stream_list.h"

enum { MATCH_BYTES_MAX = NAMESPACE_BYTES_MAX };

#define SCAN_HEAD "*2\r\n$1\r\n0\r\n" // the cursor 0 ends the iteration

struct key_scan {
    enum { PARSING, LISTING_GROUPS, LISTING_NAMESPACES, CHECKING } step;
    enum { ANSWER_SCAN, ANSWER_KEYS, ANSWER_COUNT } answer;
    char pattern[MATCH_BYTES_MAX + 1];
    struct key_groups groups;
    struct buffer group_keys; // struct bytes into `groups`, sorted
    struct stream_list list;
    struct buffer unsure; // names, each with a NUL after it
    size_t checked_bytes; // of `unsure`
    uint64_t count;
};

static bool name_matches(const struct key_scan *scan, struct bytes name)
{
    char text[NAMESPACE_BYTES_MAX + 1];
    assert(name.length < sizeof text);
    memcpy(text, name.data, name.length);
    text[name.length] = '\0';
    return fnmatch(scan->pattern, text, 0) == 0;
}

static void add_key(struct resp_call *call, struct bytes name)
{
    struct key_scan *scan = call->state;
    scan->count++;
    if (scan->answer != ANSWER_COUNT) {
        resp_write_bulk(&call->reply, name);
    }
}

static int fail_too_many(struct resp_call *call)
{
    return resp_fail(call,
                     "ERR the names of these keys exceed %d MiB: narrow the pattern, or use "
                     "weir namespaces",
                     RESP_REPLY_BYTES_MAX >> 20);
}

static int answer_names(struct resp_call *call)
{
    const struct key_scan *scan = call->state;
    struct resp_reply *reply = &call->reply;
    if (scan->answer == ANSWER_COUNT) {
        resp_write_integer(reply, (int64_t)scan->count);
    } else {
        resp_insert_array(reply, scan->answer == ANSWER_SCAN ? strlen(SCAN_HEAD) : 0, scan->count);
    }
    return reply->failure == ERR_LIMIT ? fail_too_many(call) : RESP_DONE;
}

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

static int add_group_keys(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    struct bytes rest = buffer_bytes(&scan->groups.names);
    struct bytes key;
    struct bytes group;
    while (key_groups_next(&rest, &key, &group)) {
        if (name_matches(scan, key) &&
            buffer_append(&scan->group_keys, bytes_of(&key, sizeof key))) {
            return ERR_MEMORY;
        }
    }
    struct bytes *keys = (void *)scan->group_keys.data;
    size_t count = scan->group_keys.length / sizeof key;
    if (count > 0) {
        qsort(keys, count, sizeof key, compare_names);
    }
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !bytes_equal(keys[i], keys[i - 1])) {
            add_key(call, keys[i]);
        }
    }
    return 0;
}

static bool has_group(const struct key_scan *scan, struct bytes name)
{
    size_t count = scan->group_keys.length / sizeof name;
    return count > 0 && bsearch(&name, scan->group_keys.data, count, sizeof name, compare_names);
}

static int visit_namespace(struct resp_call *call, const struct namespace_row *row,
                           uint64_t version)
{
    struct key_scan *scan = call->state;
    if (!name_matches(scan, row->name) || has_group(scan, row->name)) {
        return 0;
    }
    if (row->events == version && !(scan->list.flags & NAMESPACE_AT_MOST)) {
        add_key(call, row->name);
    } else if (buffer_append(&scan->unsure, row->name) ||
               buffer_append(&scan->unsure, bytes_of("", 1))) {
        return ERR_MEMORY;
    }
    bool is_full = call->reply.failure != 0 || scan->unsure.length > RESP_REPLY_BYTES_MAX;
    return is_full ? STREAM_LIST_READY : 0;
}

static struct bytes next_unsure(const struct key_scan *scan)
{
    return bytes_of_text((const char *)scan->unsure.data + scan->checked_bytes);
}

static int continue_scan(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    if (scan->step == LISTING_GROUPS) {
        return key_groups_start(&scan->groups, call, 0, bytes_of(NULL, 0), KEY_GROUPS_LIST);
    }
    if (scan->step == LISTING_NAMESPACES) {
        return stream_list_submit(&scan->list, call, "");
    }
    if (scan->unsure.length > RESP_REPLY_BYTES_MAX) {
        return fail_too_many(call);
    }
    if (scan->checked_bytes == scan->unsure.length || call->reply.failure != 0) {
        return answer_names(call);
    }
    return key_state_submit(call, 0, next_unsure(scan), ENTRY_ID_MAX, ENTRY_ID_MAX);
}

static int take_scan(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct key_scan *scan = call->state;
    if (scan->step == LISTING_GROUPS) {
        int outcome = key_groups_take(&scan->groups, call, item);
        if (outcome != KEY_GROUPS_READY) {
            return outcome;
        }
        scan->step = LISTING_NAMESPACES;
        return add_group_keys(call) ? ERR_MEMORY : continue_scan(call);
    }
    if (scan->step == LISTING_NAMESPACES) {
        int outcome = stream_list_take(&scan->list, call, item, visit_namespace);
        if (outcome != STREAM_LIST_READY) {
            return outcome;
        }
        scan->step = CHECKING;
        return continue_scan(call);
    }
    const struct reply_version *state = key_state_take(call, item);
    if (!state) {
        return RESP_DONE;
    }
    struct bytes name = next_unsure(scan);
    scan->checked_bytes += name.length + 1;
    if (state->length > 0) {
        add_key(call, name);
    }
    return continue_scan(call);
}

static int begin_scan(struct resp_call *call, struct bytes pattern)
{
    struct key_scan *scan = call->state;
    if (pattern.length > MATCH_BYTES_MAX) {
        return resp_fail(call, "ERR the pattern has more than %d bytes: shorten it",
                         MATCH_BYTES_MAX);
    }
    if (pattern.length == 0 || memchr(pattern.data, '\0', pattern.length)) {
        return answer_names(call); // no key has such a name
    }
    memcpy(scan->pattern, pattern.data, pattern.length);
    // Matching a name costs its length times the length of the pattern after the first star. A long
    // pattern gets short pages, so that other connections have their turns.
    const char *star = strchr(scan->pattern, '*');
    scan->list.page_max = NAMESPACES_PAGE_MAX / (1 + (star ? (uint32_t)strlen(star) / 16 : 0));
    scan->step = LISTING_GROUPS;
    return continue_scan(call);
}

static bool is_cursor(struct bytes text)
{
    struct event_number ignored;
    return text.length > 0 && !memchr(text.data, '-', text.length) &&
           entry_id_parse(text, &ignored);
}

static int run_scan(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    if (scan->step != PARSING) {
        return continue_scan(call);
    }
    if (!is_cursor(call->args[1])) {
        return resp_fail(call, "ERR invalid cursor");
    }
    struct bytes pattern = bytes_of_text("*");
    bool wants_streams = true;
    for (uint32_t i = 2; i < call->args_count; i += 2) {
        int64_t count = 0;
        if (i + 1 == call->args_count) {
            return resp_fail_syntax(call);
        }
        if (resp_argument_is(call->args[i], "match")) {
            pattern = call->args[i + 1];
        } else if (resp_argument_is(call->args[i], "type")) {
            wants_streams = resp_argument_is(call->args[i + 1], "stream");
        } else if (resp_argument_is(call->args[i], "count") &&
                   !resp_argument_integer(call->args[i + 1], &count)) {
            return resp_fail_integer(call);
        } else if (count < 1) {
            return resp_fail_syntax(call);
        }
    }
    scan->answer = ANSWER_SCAN;
    resp_write_raw(&call->reply, bytes_of_text(SCAN_HEAD));
    return wants_streams ? begin_scan(call, pattern) : answer_names(call);
}

static int run_keys(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    scan->answer = ANSWER_KEYS;
    return scan->step == PARSING ? begin_scan(call, call->args[1]) : continue_scan(call);
}

static int run_dbsize(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    scan->answer = ANSWER_COUNT;
    return scan->step == PARSING ? begin_scan(call, bytes_of_text("*")) : continue_scan(call);
}

static void end_scan(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    key_groups_deinit(&scan->groups);
    buffer_deinit(&scan->group_keys);
    stream_list_deinit(&scan->list);
    buffer_deinit(&scan->unsure);
}

const struct resp_handler RESP_SCAN = {
    .run = run_scan,
    .take = take_scan,
    .end = end_scan,
    .checks_existence = true,
    .state_size = sizeof(struct key_scan),
};

const struct resp_handler RESP_KEYS = {
    .run = run_keys,
    .take = take_scan,
    .end = end_scan,
    .checks_existence = true,
    .state_size = sizeof(struct key_scan),
};

const struct resp_handler RESP_DBSIZE = {
    .run = run_dbsize,
    .take = take_scan,
    .end = end_scan,
    .checks_existence = true,
    .state_size = sizeof(struct key_scan),
};
