// A removal does not record whether it had a bound, and a notice merges many names into one. So
// the check lists the namespaces that still have events, and asks whether any of them has lost
// some. A name that was erased whole and then used again looks the same, and fails too.
#include "client-cli/connect/partial_erasure.h"

#include "client-cli/common/views.h"
#include "client-cli/connect/projection/projection_state.h"
#include "proto/base/link_folder.h"

// Sets whether a subscription to the names gets an event, or else a notice of a loss. The node
// ignores attributes when it judges removals, so the search for a loss needs no event to be sent.
static enum run_outcome probe(struct connect_run *run, const char *const *names, size_t count,
                              bool wants_event, bool *is_found_out)
{
    const struct weir_attribute unlikely = {weir_text("weir-rebuild-scan"), weir_text("none"),
                                            .is_text = true};
    const struct weir_subscribe_options options = {
        .names = names,
        .names_count = count,
        .attributes = &unlikely,
        .attributes_count = wants_event ? 0 : 1,
        .start = WEIR_START_CURSOR,
        .start_cursor = "@",
        .stop = WEIR_STOP_NOW,
        .limit = wants_event ? 1 : 0,
    };
    *is_found_out = false;
    enum run_outcome outcome = outbound_replace_subscription(run, options);
    while (outcome == RUN_OK && !*is_found_out) {
        const struct weir_notice *notice;
        int result = link_end_next_notice(&run->node, INSTANT_NEVER, &notice);
        if (result != 0 || notice->kind == WEIR_NOTICE_END) {
            run->node.subscription = 0;
            return run_check_node(run, result);
        }
        *is_found_out =
            wants_event ? notice->kind == WEIR_NOTICE_EVENT : outbound_tells_of_loss(notice);
    }
    return outcome;
}

static enum run_outcome check_names(struct connect_run *run, const char *const *names, size_t count,
                                    const char *advice)
{
    bool has_loss = false;
    enum run_outcome outcome = probe(run, names, count, false, &has_loss);
    for (size_t i = 0; outcome == RUN_OK && has_loss && i < count; i++) {
        // The list still has a namespace whose events were all removed a moment ago.
        bool is_partial = false;
        outcome = probe(run, &names[i], 1, false, &is_partial);
        if (outcome == RUN_OK && is_partial) {
            outcome = probe(run, &names[i], 1, true, &is_partial);
        }
        if (outcome == RUN_OK && is_partial) {
            return run_fail(run, RUN_GONE,
                            "some events of %s are gone: `weir rm' has removed them, but the "
                            "namespace has others%s",
                            names[i], advice);
        }
    }
    return outcome;
}

// Replaces `names` with the next page, in which each name ends with a NUL. `last` is its last name.
static enum run_outcome list_page(struct connect_run *run, const char *pattern, struct buffer *last,
                                  struct buffer *names, bool *has_more_out)
{
    const struct weir_result *page;
    uint64_t ticket = 0;
    int err = weir_namespaces(run->node.weir, pattern, bytes_to(buffer_bytes(last)), PATTERNS_MAX,
                              NULL, &ticket);
    if ((err = link_end_result(&run->node, err, ticket, &page)) != 0) {
        return run_check_node(run, err);
    }
    *has_more_out = page->has_more;
    buffer_clear(names);
    const struct weir_namespace *row;
    while ((err = weir_result_namespace(page, &row)) == 0) {
        struct bytes name = bytes_from(row->name);
        buffer_clear(last);
        if (buffer_append(last, name) != 0 ||
            (!link_folder_has(name.data, name.length) &&
             (buffer_append(names, name) != 0 || buffer_append(names, bytes_of("", 1)) != 0))) {
            return run_check_node(run, ERR_MEMORY);
        }
    }
    return err < 0 ? run_check_node(run, link_end_fail(&run->node, err, err_text(err))) : RUN_OK;
}

static enum run_outcome check_pattern(struct outbound *out, const char *pattern, const char *advice)
{
    LINES last = {0};
    LINES page = {0};
    enum run_outcome outcome = RUN_OK;
    for (bool has_more = true; outcome == RUN_OK && has_more;) {
        outcome = list_page(out->run, pattern, &last, &page, &has_more);
        for (size_t at = 0; outcome == RUN_OK && at < page.length;) {
            const char *names[PATTERNS_MAX];
            size_t count = 0;
            for (; at < page.length && count < PATTERNS_MAX; count++) {
                names[count] = (const char *)page.data + at;
                at += strlen(names[count]) + 1;
            }
            outcome = check_names(out->run, names, count, advice);
        }
        if (outcome == RUN_OK) {
            outcome = out->sink->idle(out->sink); // a rebuild's transaction is open
        }
    }
    return outcome;
}

enum run_outcome partial_erasure_check(struct outbound *out, const char *advice)
{
    const struct patterns *patterns = out->sink->patterns;
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < patterns->count; i++) {
        outcome = check_pattern(out, patterns->texts[i], advice);
    }
    return outcome;
}
