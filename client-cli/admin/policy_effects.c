// The command line compares the policies itself. Where it cannot tell whether two patterns or
// limits conflict, it reports them: a needless line is better than a silent loss. It assumes the
// cluster's rule for dots, although the node may keep the earlier, narrower one.
//
// In JSON, `replaces` has the old limits, and `cuts_short` and `cut_short_by` the overlapping
// policies. `blobs`, `programs`, `links` and `connectors` count those that the pattern matches, or
// are null if it cannot match any.

#include "client-cli/admin/policy_effects.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/link_name.h"
#include "client-cli/common/program_namespace.h"
#include "client-cli/common/views.h"
#include "proto/model/reading/glob.h"
#include "proto/text/blob_part.h"

enum { LISTING_TIMEOUT_MS = 5000, UNNAMED_SHOWN_MAX = 20 };

void policy_effects_deinit(struct policy_effects *effects)
{
    buffer_deinit(&effects->text);
    buffer_deinit(&effects->json);
}

// --- Limits in words -----------------------------------------------------------------------------

struct unit {
    uint64_t size;
    const char *one;
    const char *many;
};

// Each list ends with a unit of size 1.
static const struct unit TIME_UNITS[] = {{86400000, "day", "days"},
                                         {3600000, "hour", "hours"},
                                         {60000, "minute", "minutes"},
                                         {1000, "second", "seconds"},
                                         {1, "millisecond", "milliseconds"}};
static const struct unit SIZE_UNITS[] = {{UINT64_C(1) << 40, "TiB", "TiB"},
                                         {UINT64_C(1) << 30, "GiB", "GiB"},
                                         {MIB, "MiB", "MiB"},
                                         {KIB, "KiB", "KiB"},
                                         {1, "byte", "bytes"}};
static const struct unit EVENT_UNITS[] = {{1, "event", "events"}};

static void add_limit(struct policy_words *words, const char *before, uint64_t limit,
                      const struct unit *unit, const char *after)
{
    if (limit == 0) {
        return;
    }
    while (limit % unit->size != 0) {
        unit++;
    }
    size_t length = strlen(words->text);
    snprintf(words->text + length, sizeof words->text - length, "%s%s %" PRIu64 " %s%s",
             length > 0 ? ", " : "", before, limit / unit->size,
             limit == unit->size ? unit->one : unit->many, after);
}

static void add_done_by(struct policy_words *words, const struct policy *policy)
{
    struct bytes rest = policy->done_by;
    struct bytes name;
    const char *start =
        words->text[0] ? ", events until they are done by " : "events until they are done by ";
    for (; policy_next_name(&rest, &name); start = " and ") {
        size_t length = strlen(words->text);
        snprintf(words->text + length, sizeof words->text - length, "%s%.*s", start,
                 (int)name.length, (const char *)name.data);
    }
    add_limit(words, "then for", policy->keep_after_done_ms, TIME_UNITS, " more");
    add_limit(words, policy->keep_after_done_ms != 0 ? "and until they are" : "and are",
              policy->keep_ms, TIME_UNITS, " old");
}

struct policy_words policy_words(const struct policy *policy)
{
    struct policy_words words = {""};
    add_limit(&words, "events for", policy->age_ms, TIME_UNITS, "");
    add_limit(&words, "at most", policy->events, EVENT_UNITS, " in all");
    add_limit(&words, "at most", policy->bytes, SIZE_UNITS, " in all");
    add_limit(&words, "the last", policy->last, EVENT_UNITS, " of each namespace");
    add_done_by(&words, policy);
    return words;
}

int policy_from_listed(const struct weir_policy *listed, struct buffer *names,
                       struct policy *policy_out)
{
    struct reason ignored;
    buffer_clear(names);
    for (size_t i = 0; i < listed->done_by_count; i++) {
        int err = policy_append_name(names, bytes_from(listed->done_by[i]), &ignored);
        if (err != 0) {
            return err;
        }
    }
    *policy_out =
        (struct policy){.glob = bytes_from(listed->pattern),
                        .dots = listed->spares_links ? DOTS_MATCHED_BUT_LINKS : DOTS_SKIPPED,
                        .age_ms = listed->age_ms,
                        .events = listed->events,
                        .bytes = listed->bytes,
                        .last = listed->last,
                        .done_by = buffer_bytes(names),
                        .keep_ms = listed->keep_ms,
                        .keep_after_done_ms = listed->keep_after_done_ms,
                        .obstacle = bytes_from(listed->obstacle)};
    return 0;
}

// --- Other policies ------------------------------------------------------------------------------

struct rule {
    struct policy limits;
    struct glob *glob;
};

enum relation { RELATION_REPLACES, RELATION_CUTS_SHORT, RELATION_CUT_SHORT_BY, RELATIONS_COUNT };

struct comparison {
    struct rule rule;
    struct json_writer text;
    struct buffer related[RELATIONS_COUNT]; // policies in JSON, separated by commas
    struct buffer names;                    // of the policy that is being compared
};

// Whether a limit allows at least as much as `other`, of the same kind. 0 is no limit.
static bool allows(uint64_t limit, uint64_t other)
{
    return limit == 0 || (other != 0 && other <= limit);
}

// An event that was finished a day ago is also at least a day old.
static bool allows_done_by(const struct policy *own, const struct policy *theirs)
{
    uint64_t age_ms =
        own->keep_ms > own->keep_after_done_ms ? own->keep_ms : own->keep_after_done_ms;
    return own->done_by.length == 0 || (theirs->age_ms != 0 && theirs->age_ms <= age_ms) ||
           (bytes_equal(own->done_by, theirs->done_by) && theirs->keep_ms <= age_ms &&
            theirs->keep_after_done_ms <= own->keep_after_done_ms);
}

// Whether `rule` may remove an event that `other` keeps. A limit for all namespaces together is
// used up sooner if it counts more namespaces.
static bool cuts_short(const struct rule *rule, const struct rule *other)
{
    const struct policy *own = &rule->limits;
    const struct policy *theirs = &other->limits;
    bool counts_fewer = glob_covers(other->glob, rule->glob);
    bool is_as_generous = allows(own->age_ms, theirs->age_ms) && allows_done_by(own, theirs) &&
                          allows(own->events, counts_fewer ? theirs->events : 0) &&
                          allows(own->bytes, counts_fewer ? theirs->bytes : 0) &&
                          (allows(own->last, theirs->last) || allows(own->last, theirs->events));
    return !is_as_generous && glob_may_overlap(rule->glob, other->glob);
}

// Appends a line of three parts. The second may be as long as a pattern.
static void add_line(struct json_writer *text, const char *start, struct bytes middle,
                     const char *end)
{
    json_write(text, start);
    if (text->err == 0) {
        text->err = buffer_append(text->out, middle);
    }
    json_write(text, end);
    json_write(text, "\n");
}

static int add_relation(struct comparison *comparison, enum relation relation,
                        const struct policy *other)
{
    static const char *const STARTS[] = {
        [RELATION_REPLACES] = "it replaces the policy of ",
        [RELATION_CUTS_SHORT] = "where both match, it cuts short the policy of ",
        [RELATION_CUT_SHORT_BY] = "where both match, it is cut short by the policy of ",
    };
    char end[sizeof(struct policy_words) + 16];
    snprintf(end, sizeof end, " (keep %s)", policy_words(other).text);
    add_line(&comparison->text, STARTS[relation], other->glob, end);
    struct json_writer json = {.out = &comparison->related[relation]};
    json_write(&json, json.out->length > 0 ? "," : "");
    policy_json_write(&json, other);
    return json.err;
}

static int compare_policy(struct comparison *comparison, const struct weir_policy *listed)
{
    struct rule other = {0};
    int err = policy_from_listed(listed, &comparison->names, &other.limits);
    if (err != 0) {
        return err;
    }
    if (bytes_equal(other.limits.glob, comparison->rule.limits.glob)) {
        return add_relation(comparison, RELATION_REPLACES, &other.limits);
    }
    err = glob_compile_with(other.limits.glob, other.limits.dots, &other.glob, NULL);
    if (err != 0) {
        return err;
    }
    if (cuts_short(&comparison->rule, &other)) {
        err = add_relation(comparison, RELATION_CUTS_SHORT, &other.limits);
    }
    if (err == 0 && cuts_short(&other, &comparison->rule)) {
        err = add_relation(comparison, RELATION_CUT_SHORT_BY, &other.limits);
    }
    glob_free(other.glob);
    return err;
}

static void write_related(struct json_writer *json, const char *start, const struct buffer *related,
                          const char *end)
{
    json_write(json, start);
    if (json->err == 0) {
        json->err = buffer_append(json->out, buffer_bytes(related));
    }
    json_write(json, end);
}

static int compare_policies(struct comparison *comparison, const struct weir_result *list,
                            struct json_writer *json)
{
    const struct weir_policy *listed;
    int err;
    while ((err = weir_result_policy(list, &listed)) == 0) {
        err = compare_policy(comparison, listed);
        if (err != 0) {
            return err;
        }
    }
    const struct buffer *related = comparison->related;
    write_related(json, ",\"replaces\":", &related[RELATION_REPLACES],
                  related[RELATION_REPLACES].length > 0 ? "" : "null");
    write_related(json, ",\"cuts_short\":[", &related[RELATION_CUTS_SHORT], "]");
    write_related(json, ",\"cut_short_by\":[", &related[RELATION_CUT_SHORT_BY], "]");
    return err == WEIR_NOTHING ? 0 : err;
}

// --- Blobs, programs and links -------------------------------------------------------------------

// Namespaces in which weir's own commands keep data that must stay whole.
struct folder {
    const char *kind; // also the key in JSON
    const char *pattern;
    const char *consequence;
};

static const struct folder FOLDERS[] = {
    {"blobs", BLOB_PREFIX "*", "a blob that loses a part cannot be read"},
    {"programs", PROGRAM_NAMESPACE_PREFIX "*",
     "a program that loses its newest version cannot start"},
    {"links", LINK_FOLDER "/*",
     "a link that loses its position in " LINK_FOLDER " may copy events twice"},
    {"connectors", POSITION_FOLDER "/*", "a connector that loses its position needs --reset"},
};

// Counts one page of names. A node that cannot list them must not keep an administrator from
// setting the policy. Returns whether there may be more.
static bool count_matches(struct weir *weir, const char *pattern, const struct glob *glob,
                          uint32_t *count_out)
{
    const struct weir_result *result;
    const struct weir_namespace *row;
    uint64_t ticket = 0;
    *count_out = 0;
    if (weir_namespaces(weir, pattern, weir_text(""), 0, NULL, &ticket) != 0 ||
        weir_wait_result(weir, ticket, LISTING_TIMEOUT_MS, &result) != 0 || result->err != 0) {
        return true;
    }
    int outcome;
    while ((outcome = weir_result_namespace(result, &row)) == 0) {
        *count_out += glob_matches(glob, bytes_from(row->name));
    }
    return result->has_more || outcome != WEIR_NOTHING;
}

// No wildcard matches the dot of LINK_FOLDER, so the pattern must spell it out.
static bool skips_folder(const struct comparison *comparison, const struct folder *folder)
{
    struct bytes pattern = comparison->rule.limits.glob;
    return folder->pattern[1] == '.' && !glob_is_everything(comparison->rule.glob) &&
           !memchr(pattern.data, '.', pattern.length);
}

static int compare_folder(struct comparison *comparison, struct weir *weir,
                          const struct folder *folder, struct json_writer *json)
{
    struct glob *glob;
    int err = glob_compile(bytes_of_text(folder->pattern), &glob, NULL);
    if (err != 0) {
        return err;
    }
    bool overlaps =
        glob_may_overlap(comparison->rule.glob, glob) && !skips_folder(comparison, folder);
    glob_free(glob);
    if (!overlaps) {
        json_write_format(json, ",\"%s\":null", folder->kind);
        return 0;
    }
    uint32_t count;
    bool is_at_least = count_matches(weir, folder->pattern, comparison->rule.glob, &count);
    json_write_format(json, ",\"%s\":{\"count\":%u,\"at_least\":%s}", folder->kind, count,
                      is_at_least ? "true" : "false");
    json_write_format(&comparison->text, "it cuts short %s (%s%u stored now): %s\n", folder->kind,
                      is_at_least ? "at least " : "", count, folder->consequence);
    return 0;
}

// --- Subscriptions that --done-by does not name --------------------------------------------------

static bool is_unnamed(const struct policy *policy, const struct weir_subscription_row *row)
{
    const struct weir_definition *definition = row->definition;
    struct bytes name;
    for (struct bytes rest = policy->done_by; policy_next_name(&rest, &name);) {
        if (bytes_equal(name, bytes_from(row->name))) {
            return false;
        }
    }
    for (size_t i = 0; !definition->is_transient && i < definition->patterns_count; i++) {
        if (bytes_equal(bytes_of_text(definition->patterns[i]), policy->glob)) {
            return true;
        }
    }
    return false;
}

// A node that cannot list them must not keep an administrator from setting the policy.
static void warn_of_unnamed(struct comparison *comparison, struct weir *weir,
                            struct json_writer *json)
{
    uint8_t last[SUBSCRIPTION_NAME_BYTES_MAX];
    struct weir_bytes after = weir_text("");
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    unsigned shown = 0;
    bool has_more = true;
    json_write(json, ",\"not_named\":[");
    while (has_more && weir_subscriptions_list(weir, after, NULL, &ticket) == 0 &&
           weir_wait_result(weir, ticket, LISTING_TIMEOUT_MS, &result) == 0 && result->err == 0) {
        has_more = false;
        while (shown < UNNAMED_SHOWN_MAX && weir_result_subscription(result, &row) == 0 &&
               row->name.length <= sizeof last) {
            memcpy(last, row->name.data, row->name.length);
            after = bytes_to(bytes_of(last, row->name.length));
            has_more = result->has_more;
            if (is_unnamed(&comparison->rule.limits, row)) {
                json_write_field(json, shown++ > 0 ? "," : "", bytes_from(row->name));
                add_line(&comparison->text, "it does not wait for the subscription ",
                         bytes_from(row->name),
                         ", which has this pattern too: name it in --done-by, or it may lose jobs");
            }
        }
    }
    json_write(json, "]");
}

// --- All effects ---------------------------------------------------------------------------------

static int compare(struct comparison *comparison, struct weir *weir, const struct weir_result *list,
                   struct json_writer *json)
{
    int err = glob_compile_with(comparison->rule.limits.glob, comparison->rule.limits.dots,
                                &comparison->rule.glob, NULL);
    if (err != 0) {
        return err;
    }
    err = compare_policies(comparison, list, json);
    for (size_t i = 0; err == 0 && i < sizeof FOLDERS / sizeof *FOLDERS; i++) {
        err = compare_folder(comparison, weir, &FOLDERS[i], json);
    }
    if (err != 0) {
        return err;
    }
    if (comparison->rule.limits.done_by.length > 0) {
        warn_of_unnamed(comparison, weir, json);
    }
    return json->err != 0 ? json->err : comparison->text.err;
}

int policy_effects_find(struct policy_effects *effects, const struct cli *cli, struct weir *weir,
                        const struct policy *policy)
{
    assert(policy_has_limit(policy));
    const struct weir_retention_action action = {.size = sizeof action,
                                                 .kind = WEIR_RETENTION_LIST};
    const struct weir_result *list;
    uint64_t ticket = 0;
    int err = weir_retention(weir, &action, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &list);
    if (status != 0) {
        return status;
    }
    buffer_clear(&effects->text);
    buffer_clear(&effects->json);
    struct comparison comparison = {.rule.limits = *policy, .text.out = &effects->text};
    bool has_dots = weir_get_dots(weir) == WEIR_DOTS_MATCH;
    comparison.rule.limits.dots = has_dots ? DOTS_MATCHED_BUT_LINKS : DOTS_SKIPPED;
    struct json_writer json = {.out = &effects->json};
    err = compare(&comparison, weir, list, &json);
    glob_free(comparison.rule.glob);
    buffer_deinit(&comparison.names);
    for (size_t i = 0; i < RELATIONS_COUNT; i++) {
        buffer_deinit(&comparison.related[i]);
    }
    if (err != 0) {
        cli_say("nothing was done: cannot compare the policy with the others: %s", err_text(err));
        return STATUS_FAILURE;
    }
    return *cli->signal ? cli_status_of_signal(cli) : 0;
}
