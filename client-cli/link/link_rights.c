// A token cannot list its rights, so the link tries the namespaces that the pattern has at the
// source. A probe is a transaction whose condition cannot hold. The node checks the rights first,
// so a conflict proves the right, and nothing is stored. Rights change while a client is connected,
// so even the namespace that has passed before is probed again, and so is that of the copy, last.

#include "client-cli/link/link_rights.h"

#include <stdio.h>

#include "client-cli/common/views.h"
#include "proto/model/reading/glob.h"

enum { NAMESPACES_MAX = 1000, PROBE_TIMEOUT_MS = 30000, ACCEPTED = WEIR_WOKEN + 100 };

static const uint64_t UNREACHED_VERSION = UINT64_C(1) << 47;

// Returns 0 if the copy is refused, ACCEPTED, or the outcomes of an end.
static int probe_namespace(struct link_rights *rights, struct weir_bytes original, uint64_t ttl_ms)
{
    const char *into = rights->copier->config.rules.into;
    const char *text = original.data;
    char name[2 * NAMESPACE_BYTES_MAX + 2];
    snprintf(name, sizeof name, "%s%s%.*s", into, into[0] && text[0] != '/' ? "/" : "",
             (int)original.length, text);
    const struct weir_draft draft = {.size = sizeof draft, .name = name, .ttl_ms = ttl_ms};
    const struct weir_part parts[] = {
        {.size = sizeof *parts,
         .kind = WEIR_PART_CHECK,
         .name = rights->copier->name,
         .expect = WEIR_EXPECT_VERSION,
         .version = UNREACHED_VERSION},
        {.size = sizeof *parts, .drafts = &draft, .drafts_count = 1},
    };
    const struct weir_produce_options options = {.size = sizeof options,
                                                 .timeout_ms = PROBE_TIMEOUT_MS};
    struct weir *weir = rights->target->weir;
    struct weir_produced answer = {0};
    uint64_t ticket = 0;
    int err = weir_transact(weir, parts, 2, &options, &ticket);
    if (err == WEIR_ERR_INVALID || err == WEIR_ERR_LIMIT) {
        return 0;
    }
    int outcome = err != 0 ? err : weir_wait_produced(weir, ticket, -1, &answer);
    rights->failed = rights->target;
    if (outcome != 0) {
        return outcome > 0 ? outcome
                           : link_end_fail(rights->target, outcome, weir_reason_text(weir));
    }
    if (answer.err == WEIR_ERR_CONFLICT) {
        return ACCEPTED;
    }
    return answer.err == 0 || answer.has_failed_part
               ? 0
               : link_end_fail(rights->target, answer.err, answer.text);
}

// The outcomes are those of probe_namespace.
static int probe_pattern(struct link_rights *rights, const char *pattern, uint64_t ttl_ms)
{
    struct link_end *source = rights->source;
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_namespaces(source->weir, pattern, weir_text(""), NAMESPACES_MAX, NULL, &ticket);
    int outcome = link_end_result(source, err, ticket, &result);
    rights->failed = source;
    const struct weir_namespace *row;
    while (outcome == 0 && weir_result_namespace(result, &row) == 0) {
        if (!link_folder_has(row->name.data, row->name.length)) {
            outcome = probe_namespace(rights, row->name, ttl_ms);
        }
        if (outcome == ACCEPTED) {
            snprintf(rights->accepted, sizeof rights->accepted, "%.*s", (int)row->name.length,
                     (const char *)row->name.data);
        }
    }
    return outcome;
}

// Returns 0 only if the pattern matches the original and is denied as a whole.
static int judge_pattern(struct link_rights *rights, const char *pattern,
                         const struct link_copy *copy)
{
    struct glob *glob;
    if (glob_compile_with(bytes_of_text(pattern), rights->copier->next.dots, &glob, NULL) != 0) {
        return ERR_MEMORY;
    }
    const char *name = link_copy_original_name(copy, &rights->copier->config.rules);
    bool is_concerned = glob_matches(glob, bytes_of_text(name));
    bool has_witness = rights->accepted[0] && glob_matches(glob, bytes_of_text(rights->accepted));
    glob_free(glob);
    if (!is_concerned) {
        return ACCEPTED;
    }
    uint64_t ttl_ms = copy->draft.ttl_ms;
    int outcome = has_witness ? probe_namespace(rights, weir_text(rights->accepted), ttl_ms) : 0;
    return outcome != 0 ? outcome : probe_pattern(rights, pattern, ttl_ms);
}

int link_rights_find_denied(struct link_rights *rights, const struct link_copy *copy,
                            const char **pattern_out)
{
    const struct copier_config *config = &rights->copier->config;
    *pattern_out = NULL;
    for (size_t i = 0; i < config->patterns_count; i++) {
        int outcome = judge_pattern(rights, config->patterns[i], copy);
        if (outcome != ACCEPTED) {
            *pattern_out = config->patterns[i];
            return outcome;
        }
    }
    const char *name = link_copy_original_name(copy, &config->rules);
    int outcome = probe_namespace(rights, weir_text(name), copy->draft.ttl_ms);
    return outcome == ACCEPTED
               ? link_end_fail(rights->target, ERR_BUSY, "the token has got further rights")
               : outcome;
}
