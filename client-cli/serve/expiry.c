// Requests expire by a time to live. Replies cannot: each worker would have to set it, and would
// need the right to trim. An age policy covers all workers, and replies that come after `serve` has
// ended.
//
// A policy applies to all events of its namespace. So `serve` sets a policy only on an empty
// namespace, and never replaces a policy. `weir retention set` does that, after it has asked.

#include "client-cli/serve/expiry.h"

#include <assert.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/views.h"

// A name with each character escaped: as a pattern, and that pattern between single quotes.
struct reply_pattern {
    char text[2 * NAMESPACE_BYTES_MAX + 1];
    char quoted[4 * NAMESPACE_BYTES_MAX + 1];
};

static struct reply_pattern pattern_of(const char *name)
{
    assert(strlen(name) <= NAMESPACE_BYTES_MAX);
    struct reply_pattern pattern = {0};
    char *text = pattern.text;
    char *quoted = pattern.quoted;
    for (const char *at = name; *at != '\0'; at++) {
        if (strchr("*?[\\", *at)) {
            *text++ = *quoted++ = '\\';
        }
        if (*at == '\'') {
            quoted = mempcpy(quoted, "'\\'", 3); // ends the quotes; *at opens them again
        }
        *text++ = *quoted++ = *at;
    }
    return pattern;
}

struct reply_policies {
    uint64_t age_ms;       // the shortest; UINT64_MAX if no policy has an age
    bool has_exact;        // a policy has the exact pattern, so a new one would replace it
    uint64_t exact_age_ms; // of that policy; 0 if it has no age
};

static struct reply_policies read_policies(const struct weir_result *listed, const char *pattern)
{
    struct reply_policies found = {.age_ms = UINT64_MAX};
    const struct weir_policy *policy;
    while (weir_result_policy(listed, &policy) == 0) {
        if (policy->age_ms != 0 && policy->age_ms < found.age_ms) {
            found.age_ms = policy->age_ms;
        }
        if (bytes_equal(bytes_from(policy->pattern), bytes_of_text(pattern))) {
            found.has_exact = true;
            found.exact_age_ms = policy->age_ms;
        }
    }
    return found;
}

static int refuse_start(const struct gateway_options *options, const struct reply_pattern *pattern,
                        const struct weir_result *result)
{
    cli_say("--expire needs a policy that removes the replies in %s: %s", options->reply_name,
            result->text);
    if (result->err == WEIR_ERR_DENIED) {
        cli_say("let an administrator run `weir retention set '%s' --age %s' once; to see that "
                "policy, the token of serve needs --produce '%s'",
                pattern->quoted, options->expire_text, pattern->quoted);
    }
    return cli_status(result->err);
}

static int find_events(const struct cli *cli, struct weir *weir, const char *name,
                       bool *has_events_out)
{
    const struct weir_request_options options = {
        .size = sizeof options, .names = &name, .names_count = 1};
    const struct weir_result *result;
    const struct weir_event *event;
    uint64_t ticket = 0;
    int err = weir_last(weir, 1, &options, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    *has_events_out = status != 0 || weir_result_event(result, &event) != WEIR_NOTHING;
    return status;
}

static int refuse_other_policy(const struct gateway_options *options,
                               const struct reply_pattern *pattern)
{
    if (options->expire_ms == 0) {
        cli_say("--expire never does not replace the policy that removes the replies in %s: run "
                "`weir retention delete '%s'`, or give --expire the age of that policy",
                options->reply_name, pattern->quoted);
    } else {
        cli_say("--expire does not replace the policy of %s: run `weir retention set '%s' --age "
                "%s`, and repeat its other limits there",
                options->reply_name, pattern->quoted, options->expire_text);
    }
    return STATUS_FAILURE;
}

static int ensure_policy(const struct cli *cli, const struct gateway_options *options,
                         struct weir *weir)
{
    const struct reply_pattern pattern = pattern_of(options->reply_name);
    // Before the list: another `serve` that starts now sets its policy before it gets replies.
    bool has_events = false;
    bool expires = options->expire_ms != 0;
    int status = expires ? find_events(cli, weir, options->reply_name, &has_events) : 0;
    if (status != 0) {
        return status;
    }
    const struct weir_result *result;
    uint64_t ticket = 0;
    const struct weir_retention_action list = {
        .size = sizeof list, .kind = WEIR_RETENTION_LIST, .pattern = options->reply_name};
    int err = weir_retention(weir, &list, NULL, &ticket);
    status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != 0) {
        return expires ? refuse_start(options, &pattern, result) : 0; // never needs no right
    }
    struct reply_policies found = read_policies(result, pattern.text);
    uint64_t wanted_ms = expires ? options->expire_ms : UINT64_MAX;
    if ((found.exact_age_ms != 0 && found.exact_age_ms < wanted_ms) ||
        (found.has_exact && found.age_ms > wanted_ms)) {
        return refuse_other_policy(options, &pattern);
    }
    if (found.age_ms < wanted_ms) {
        cli_say("a wider policy removes the replies in %s earlier than --expire says: see `weir "
                "retention list`",
                options->reply_name);
    }
    if (found.age_ms <= wanted_ms) {
        return 0;
    }
    if (has_events) {
        cli_say("--expire would also remove the events that %s already has: if they may go, run "
                "`weir retention set '%s' --age %s` once; otherwise choose another --reply",
                options->reply_name, pattern.quoted, options->expire_text);
        return STATUS_FAILURE;
    }
    const struct weir_retention_action set = {.size = sizeof set,
                                              .kind = WEIR_RETENTION_SET,
                                              .pattern = pattern.text,
                                              .age_ms = options->expire_ms};
    err = weir_retention(weir, &set, NULL, &ticket);
    status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != 0) {
        return refuse_start(options, &pattern, result);
    }
    cli_remark(cli, "set a policy that removes all events in %s after %s; it stays when serve ends",
               options->reply_name, options->expire_text);
    return 0;
}

int expiry_ensure_policy(const struct cli *cli, const struct gateway_options *options)
{
    struct weir *weir = NULL;
    const char *access;
    int status = administrator_open(cli, true, &access, &weir);
    if (status == 0) {
        status = ensure_policy(cli, options, weir);
    }
    weir_free(weir);
    return status;
}
