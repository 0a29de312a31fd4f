// It is looked up in the list, for to show one takes as long as it takes to count what it is
// behind.

#include "client-cli/subscriptions/definition_found.h"

#include "client-cli/common/best_node.h"

#include <string.h>

#include "client-cli/common/views.h"
#include "proto/base/bytes.h"

struct search {
    const struct cli *cli; // NULL: ask only this node, and say nothing if it cannot answer
    struct weir *weir;
    struct weir_bytes name;
    const struct weir_subscription_row **row_out;
};

// Returns 0 or the exit status.
static int ask_page(const struct search *search, struct weir_bytes after,
                    const struct weir_result **result_out)
{
    const struct weir_request_options here = {.size = sizeof here, .never_moves = true};
    uint64_t ticket = 0;
    int err = weir_subscriptions_list(search->weir, after, search->cli ? NULL : &here, &ticket);
    if (search->cli) {
        return cli_result(search->cli, search->weir, err, ticket, result_out);
    }
    err = err != 0 ? err : weir_wait_result(search->weir, ticket, -1, result_out);
    return err != 0 || (*result_out)->err != 0 ? STATUS_FAILURE : 0;
}

// A page of subscriptions behind that name, up to ours. 0 or the exit status; *last_out: where the
// next page begins, or empty: it is decided.
static int search_page(const struct search *search, struct weir_bytes after,
                       struct buffer *last_out)
{
    struct weir_bytes name = search->name;
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    int status = ask_page(search, after, &result);
    buffer_clear(last_out);
    if (status != 0) {
        return status;
    }
    while (weir_result_subscription(result, &row) == 0) {
        size_t shorter = row->name.length < name.length ? row->name.length : name.length;
        int order = memcmp(row->name.data, name.data, shorter);
        buffer_clear(last_out);
        if (order == 0 && row->name.length == name.length) {
            *search->row_out = row;
            return 0;
        }
        if (order > 0 || (order == 0 && row->name.length > name.length)) {
            return 0;
        }
        if (buffer_append(last_out, bytes_of(row->name.data, row->name.length)) != 0) {
            return cli_status(WEIR_ERR_MEMORY);
        }
    }
    if (!result->has_more) {
        buffer_clear(last_out);
    }
    return 0;
}

int definition_find_row(const struct cli *cli, struct weir *weir, const char *name,
                        const struct weir_subscription_row **row_out)
{
    struct search search = {cli, weir, weir_text(name), row_out};
    *row_out = NULL;
    struct weir_bytes after = search.name;
    struct buffer last = {0};
    do { // all but the last character
        after.length -= after.length > 0;
    } while (after.length > 0 && (((const uint8_t *)after.data)[after.length] & 0xC0) == 0x80);
    int status = search_page(&search, after, &last);
    while (status == 0 && last.length > 0) {
        status = search_page(&search, bytes_to(buffer_bytes(&last)), &last);
    }
    buffer_deinit(&last);
    return status;
}

int definition_find(const struct cli *cli, struct weir *weir, const char *name,
                    const struct weir_definition **definition_out)
{
    const struct weir_subscription_row *row;
    int status = definition_find_row(cli, weir, name, &row);
    *definition_out = row ? row->definition : NULL;
    return status;
}

const struct weir_definition *definition_peek(struct weir *weir, const char *name)
{
    const struct weir_definition *definition;
    return definition_find(NULL, weir, name, &definition) == 0 ? definition : NULL;
}

struct retry_backoff definition_backoff(const struct weir_definition *definition)
{
    bool is_none = definition->retry_delay_ms == WEIR_NO_RETRY_DELAY;
    return (struct retry_backoff){.delay_ms = is_none ? 0 : definition->retry_delay_ms,
                                  .max_ms = definition->retry_delay_max_ms,
                                  .is_none = is_none};
}

// --- What differs ------------------------------------------------------------------------------

static bool are_patterns_equal(const struct weir_definition *asked,
                               const struct weir_definition *actual)
{
    bool are_equal = asked->patterns_count == actual->patterns_count;
    for (size_t i = 0; i < asked->patterns_count && are_equal; i++) {
        are_equal = texts_contain(actual->patterns, actual->patterns_count, asked->patterns[i]);
    }
    return are_equal;
}

static bool attributes_contain(const struct weir_attribute *attributes, size_t count,
                               const struct weir_attribute *wanted)
{
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal(bytes_from(attributes[i].key), bytes_from(wanted->key)) &&
            bytes_equal(bytes_from(attributes[i].value), bytes_from(wanted->value))) {
            return true;
        }
    }
    return false;
}

// Without any attributes, the option was not given.
static bool do_attributes_differ(const struct weir_attribute *asked, size_t asked_count,
                                 const struct weir_attribute *actual, size_t actual_count)
{
    bool are_equal = asked_count == 0 || asked_count == actual_count;
    for (size_t i = 0; i < asked_count && are_equal; i++) {
        are_equal = attributes_contain(actual, actual_count, &asked[i]);
    }
    return !are_equal;
}

static bool is_key_equal(const struct weir_definition *asked, const struct weir_definition *actual)
{
    return asked->key == actual->key &&
           (asked->key != WEIR_KEY_COMPONENTS || asked->key_components == actual->key_components) &&
           (asked->key != WEIR_KEY_ATTRIBUTE ||
            strcmp(asked->key_attribute, actual->key_attribute) == 0);
}

const char *definition_difference(const struct weir_definition *asked,
                                  const struct weir_definition *actual)
{
    const struct retry_backoff backoff = retry_backoff_resolve(definition_backoff(actual), false);
    const struct {
        const char *option;
        uint64_t asked; // 0: not asked for
        uint64_t actual;
    } numbers[] = {
        {"--not-before", asked->time_min_ms, actual->time_min_ms},
        {"--order", asked->order, actual->order},
        {"--concurrency", asked->concurrency, actual->concurrency},
        {"--attempts", asked->attempts, actual->attempts},
        {"--ack-wait", asked->ack_wait_ms, actual->ack_wait_ms},
        {"--retry-delay", asked->retry_delay_ms,
         backoff.delay_ms > 0 ? backoff.delay_ms : WEIR_NO_RETRY_DELAY},
        {"--retry-delay-max", asked->retry_delay_max_ms, retry_backoff_max_ms(backoff)},
        {"--checkpoint-every", asked->checkpoint_every, actual->checkpoint_every},
        {"--checkpoint-after", asked->checkpoint_after_ms, actual->checkpoint_after_ms},
        {"--queue", asked->queue, actual->queue},
        {"--transient", asked->is_transient, actual->is_transient},
    };
    if (asked->patterns_count > 0 && !are_patterns_equal(asked, actual)) {
        return "--namespace";
    }
    if (do_attributes_differ(asked->attributes, asked->attributes_count, actual->attributes,
                             actual->attributes_count)) {
        return "--attr";
    }
    if (do_attributes_differ(asked->any_attributes, asked->any_attributes_count,
                             actual->any_attributes, actual->any_attributes_count)) {
        return "--attr-any";
    }
    if (asked->key != WEIR_KEY_NONE && !is_key_equal(asked, actual)) {
        return "--group-key";
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        if (numbers[i].asked != 0 && numbers[i].asked != numbers[i].actual) {
            return numbers[i].option;
        }
    }
    return NULL;
}

// The subscription may have been created at the first node while that was cut off.
static int go_back_if_only_there(const struct cli *cli, struct weir_options *options,
                                 const char *name, struct weir **weir)
{
    if (definition_peek(*weir, name)) {
        return 0;
    }
    struct weir *first = NULL;
    int status = cli_open_with(cli, options, &first);
    if (status == 0 && definition_peek(first, name)) {
        weir_free(*weir);
        *weir = first;
    } else if (status == 0) {
        weir_free(first);
    }
    return status;
}

int definition_open_node(const struct cli *cli, struct weir_options *options, const char *name,
                         struct weir **weir_out, struct cli_peer *peer_out)
{
    struct weir_options again = *options;
    struct cli_peer ignored;
    int status = cli_open_peer(cli, options, -1, weir_out, peer_out ? peer_out : &ignored);
    if (status != 0) {
        return status;
    }
    const char *first = weir_address(*weir_out); // it is valid as long as the client
    status = best_node_choose(cli, *weir_out);
    if (status == 0 && name && strcmp(first, weir_address(*weir_out)) != 0) {
        status = go_back_if_only_there(cli, &again, name, weir_out);
    }
    if (status != 0) {
        weir_free(*weir_out);
        *weir_out = NULL;
    }
    return status;
}
