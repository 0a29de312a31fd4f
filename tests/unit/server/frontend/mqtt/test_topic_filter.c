// The entries of topic filters match what the filters match, and stay within the rights.

#include "server/frontend/mqtt/topic_filter.h"

#include "proto/base/random.h"
#include "proto/model/access/rights.h"
#include "server/frontend/mqtt/message.h"
#include "tests/unit/check_main.h"

enum { FILTERS_MAX = 5100, TEXT_BYTES_MAX = 64 };

static char texts[FILTERS_MAX][TEXT_BYTES_MAX];
static struct bytes filters[FILTERS_MAX];
static size_t filters_count;

static void add_filter(const char *text)
{
    ck_assert(filters_count < FILTERS_MAX && strlen(text) < TEXT_BYTES_MAX);
    memcpy(texts[filters_count], text, strlen(text) + 1);
    filters[filters_count] = bytes_of_text(texts[filters_count]);
    filters_count++;
}

static void add_numbered(const char *before, unsigned count, const char *after)
{
    for (unsigned i = 0; i < count; i++) {
        char text[TEXT_BYTES_MAX];
        snprintf(text, sizeof text, "%s%u%s", before, i, after);
        add_filter(text);
    }
}

static int code_of(const char *filter, const struct rights *rights)
{
    struct mqtt_refusal refusal;
    return topic_filter_check(bytes_of_text(filter), rights, &refusal) ? (int)refusal.code : 0;
}

static bool has_entry(const struct topic_entries *entries, const char *text, bool is_exact)
{
    for (uint32_t i = 0; i < entries->count; i++) {
        if (bytes_equal(entries->entries[i].text, bytes_of_text(text))) {
            return entries->entries[i].is_exact == is_exact;
        }
    }
    return false;
}

// Takes the filters that were added.
static void make_entries(struct topic_entries *entries, const struct rights *rights)
{
    ck_assert_int_eq(topic_entries_init(entries, filters, filters_count, rights, TOPICS_ALL), 0);
    filters_count = 0;
}

START_TEST(filters_match_as_the_standard_says)
{
    static const struct {
        const char *filter;
        const char *topic;
        bool matches;
    } CASES[] = {
        {"a/#", "a", true},      {"a/#", "a/", true},    {"a/#", "a/b/c", true},
        {"a/#", "ab", false},    {"#", "/", true},       {"a/+", "a", false},
        {"a/+", "a/", true},     {"+", "/a", false},     {"+/+", "/a", true},
        {"/+", "/a", true},      {"a/+/#", "a", false},  {"a/+/#", "a/b", true},
        {"+/b", "a/b/c", false}, {"a", "A", false},      {"a/", "a", false},
        {"a", "a/", false},      {"$SYS/#", "a", false}, {"ab/#", "a", false},
        {"a//#", "a", false},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        bool matches =
            topic_filter_matches(bytes_of_text(CASES[i].filter), bytes_of_text(CASES[i].topic));
        ck_assert_msg(matches == CASES[i].matches, "%s %s", CASES[i].filter, CASES[i].topic);
    }
}
END_TEST

START_TEST(a_filter_is_refused_for_its_syntax_or_its_rights)
{
    static const char *const MALFORMED[] = {"",   "a#", "#/",  "a/#/b", "a+",
                                            "+a", "++", "a\n", "$a#"};
    for (size_t i = 0; i < sizeof MALFORMED / sizeof MALFORMED[0]; i++) {
        ck_assert_msg(code_of(MALFORMED[i], NULL) == CODE_INVALID_FILTER, "%s", MALFORMED[i]);
    }
    ck_assert_int_eq(code_of("$share/g/a", NULL), CODE_SHARED_UNSUPPORTED);
    const struct rights rights = {
        .read = {{rights_entry(bytes_of_text("/a/**")), rights_entry(bytes_of_text("/b"))}, 2},
        .consume = {{rights_entry(bytes_of_text("/c/+/**")), rights_entry(bytes_of_text("/d/+")),
                     rights_entry(bytes_of_text("x/**"))},
                    3},
        .produce = {{rights_entry(bytes_of_text("**"))}, 1},
    };
    static const char *const ALLOWED[] = {"a/#", "a/+/b", "a/", "b", "$SYS/#"};
    for (size_t i = 0; i < sizeof ALLOWED / sizeof ALLOWED[0]; i++) {
        ck_assert_msg(code_of(ALLOWED[i], &rights) == 0, "%s", ALLOWED[i]);
    }
    static const char *const DENIED[] = {"#", "a", "+/b", "b/#", "ab/#", "c/+/#", "d/+", "/#"};
    for (size_t i = 0; i < sizeof DENIED / sizeof DENIED[0]; i++) {
        ck_assert_msg(code_of(DENIED[i], &rights) == CODE_NOT_AUTHORIZED, "%s", DENIED[i]);
    }
}
END_TEST

START_TEST(few_filters_get_their_own_entries_once)
{
    struct topic_entries entries;
    static const char *const FILTERS[] = {"a/#", "a/b", "a", "b*", "b*", "c?/+", "$SYS/#"};
    for (size_t i = 0; i < sizeof FILTERS / sizeof FILTERS[0]; i++) {
        add_filter(FILTERS[i]);
    }
    make_entries(&entries, NULL);
    ck_assert_uint_eq(entries.count, 8);
    ck_assert(has_entry(&entries, RETAINED_PREFIX "a/**", false));
    ck_assert(has_entry(&entries, "/a/**", false) && has_entry(&entries, "/a", true));
    ck_assert(has_entry(&entries, "/b*", true) && has_entry(&entries, "/c\\?/*", false));
    topic_entries_deinit(&entries);
    add_filter("$SYS/#");
    make_entries(&entries, NULL);
    ck_assert_uint_eq(entries.count, 0);
}
END_TEST

START_TEST(many_filters_are_widened_only_where_they_are_many)
{
    struct topic_entries entries;
    add_numbered("home/kind", 35, "/+/config");
    add_numbered("home/kind", 35, "/+/+/config");
    add_numbered("site/zigbee/device", 5000, "/state");
    add_filter("site/status");
    make_entries(&entries, NULL);
    ck_assert(has_entry(&entries, RETAINED_PREFIX "site/status", true));
    ck_assert(has_entry(&entries, "/site/zigbee/**", false));
    ck_assert(has_entry(&entries, "/site/status", true) && !has_entry(&entries, "/home/**", false));
    topic_entries_deinit(&entries);
    add_numbered("a/", 56, "");
    make_entries(&entries, NULL);
    ck_assert_uint_eq(entries.count, 56 + 1);
    ck_assert(has_entry(&entries, RETAINED_PREFIX "a/**", false));
    topic_entries_deinit(&entries);
}
END_TEST

static struct filter *compile_entries(const struct bytes *given, size_t count,
                                      const struct rights *rights, enum topic_folder folder)
{
    struct topic_entries entries;
    struct filter *filter = NULL;
    struct reason reason = {0};
    ck_assert_int_eq(topic_entries_init(&entries, given, count, rights, folder), 0);
    int err = entries.count > 0 ? filter_new(entries.entries, entries.count, &filter, &reason) : 0;
    ck_assert_msg(err == 0, "%s", reason.text);
    if (filter && rights && folder == TOPICS_ALL) {
        ck_assert(rights_cover_filter(&rights->read, entries.entries, entries.count));
    }
    topic_entries_deinit(&entries);
    return filter;
}

static bool matches_topic(const struct filter *filter, const char *prefix, const char *topic)
{
    char name[2 * NAMESPACE_BYTES_MAX];
    snprintf(name, sizeof name, "%s%s", prefix, topic);
    return filter && filter_matches(filter, bytes_of_text(name));
}

START_TEST(the_longest_filters_fit_into_patterns)
{
    enum { COUNT = PATTERNS_TOTAL_MAX + 1 };
    static char longest[COUNT][TOPIC_BYTES_MAX + 2];
    struct bytes given[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        memset(longest[i], '?', TOPIC_BYTES_MAX);
        longest[i][1] = '/';
        snprintf(longest[i] + TOPIC_BYTES_MAX - 3, 5, "/%02u", i);
        given[i] = bytes_of_text(longest[i]);
        ck_assert_int_eq(code_of(longest[i], NULL), 0);
    }
    for (size_t count = COUNT - 1; count <= COUNT; count++) {
        struct filter *filter = compile_entries(given, count, NULL, TOPICS_RETAINED);
        ck_assert(matches_topic(filter, RETAINED_PREFIX, longest[0]));
        ck_assert(!matches_topic(filter, RETAINED_PREFIX, "a/b"));
        filter_unref(filter);
    }
    memcpy(longest[0] + TOPIC_BYTES_MAX - 2, "#", 2);
    ck_assert_int_eq(code_of(longest[0], NULL), CODE_INVALID_FILTER);
}
END_TEST

START_TEST(a_topic_that_reads_like_a_pattern_is_not_lost_beside_it)
{
    const struct bytes given[] = {bytes_of_text("a/\\*/**"), bytes_of_text("a/*/#")};
    struct filter *filter = compile_entries(given, 2, NULL, TOPICS_ALL);
    ck_assert(matches_topic(filter, "/", "a/\\*/**") && matches_topic(filter, "/", "a/*/b"));
    filter_unref(filter);
}
END_TEST

// Only the first PLAIN_LEVELS can be part of a subtree in rights.
enum { PLAIN_LEVELS = 5 };
static const char *const LEVELS[] = {"a",  "",    ".a",  "ab", "\xc3\xa4", "..",  "*",
                                     "**", "\\*", "[a]", "?",  "$weir",    "a b", "!"};

static void draw_levels(struct random *random, size_t kinds, bool has_wildcards, const char *prefix,
                        char text[TEXT_BYTES_MAX])
{
    int at = snprintf(text, TEXT_BYTES_MAX, "%s", prefix);
    for (uint64_t i = 0, count = 1 + random_below(random, 4); i < count; i++) {
        const char *level = LEVELS[random_below(random, random_below(random, 2) ? 3 : kinds)];
        if (has_wildcards && (i > 0 || random_below(random, 20) == 0) &&
            random_below(random, 5) == 0) {
            level = i + 1 == count && random_below(random, 2) ? "#" : "+";
        }
        at += snprintf(text + at, (size_t)(TEXT_BYTES_MAX - at), "%s%s", i > 0 ? "/" : "", level);
    }
}

static void draw_rights(struct random *random, struct rights *rights)
{
    static char names[RIGHTS_ENTRIES_MAX][TEXT_BYTES_MAX];
    *rights = (struct rights){.read.count = 1 + (uint32_t)random_below(random, RIGHTS_ENTRIES_MAX)};
    for (uint32_t i = 0; i < rights->read.count; i++) {
        draw_levels(random, PLAIN_LEVELS, false, "/", names[i]);
        if (random_below(random, 3) > 0) {
            memcpy(names[i] + strlen(names[i]), "/**", sizeof "/**");
        }
        rights->read.entries[i] = rights_entry(bytes_of_text(names[i]));
    }
    ck_assert_int_eq(rights_check(rights, NULL), 0);
}

static bool is_wanted(const char *topic)
{
    for (size_t i = 0; i < filters_count; i++) {
        if (topic_filter_matches(filters[i], bytes_of_text(topic))) {
            return true;
        }
    }
    return false;
}

// Returns how many topics matched only because of widening.
static unsigned compare_on_topics(struct random *random, const struct rights *rights)
{
    struct filter *live = compile_entries(filters, filters_count, rights, TOPICS_ALL);
    struct filter *retained = compile_entries(filters, filters_count, rights, TOPICS_RETAINED);
    unsigned widened = 0;
    for (unsigned i = 0; i < 300; i++) {
        char name[TEXT_BYTES_MAX];
        const char *topic = name + 1;
        draw_levels(random, sizeof LEVELS / sizeof LEVELS[0], false, "/", name);
        bool matches = matches_topic(live, "/", topic);
        if (topic[0] == '$' || topic[0] == '\0') {
            ck_assert_msg(!matches || topic[0] == '\0', "%s is the system's", name);
            continue;
        }
        bool is_readable = !rights || rights_may_read(rights, bytes_of_text(name));
        bool is_due = is_readable && is_wanted(topic);
        ck_assert_msg(matches || !is_due, "%s is missed", name);
        ck_assert_msg(is_readable || !matches, "%s exceeds the rights", name);
        bool matches_any = matches;
        for (unsigned k = 0; k < 2; k++) {
            bool has_copy = matches_topic(k == 0 ? live : retained, RETAINED_PREFIX, topic);
            ck_assert_msg(has_copy || !is_due, "the copy of %s is missed", name);
            ck_assert_msg(is_readable || !has_copy, "the copy of %s exceeds the rights", name);
            matches_any |= has_copy;
        }
        widened += matches_any && !is_due;
    }
    filter_unref(live);
    filter_unref(retained);
    return widened;
}

START_TEST(entries_match_what_random_filters_match)
{
    struct random random;
    unsigned widened = 0;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(600); round++) {
        struct rights room;
        draw_rights(&random, &room);
        const struct rights *rights = round % 2 ? &room : NULL;
        filters_count = 0;
        for (uint64_t left = 1 + random_below(&random, round % 3 ? 30 : 1000); left > 0; left--) {
            char text[TEXT_BYTES_MAX];
            draw_levels(&random, sizeof LEVELS / sizeof LEVELS[0], true, "", text);
            if (code_of(text, rights) == 0) {
                add_filter(text);
            }
        }
        unsigned more = compare_on_topics(&random, rights);
        ck_assert(more == 0 || 4 * filters_count > PATTERNS_TOTAL_MAX);
        widened += more;
    }
    ck_assert_uint_gt(widened, 0);
    filters_count = 0;
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("topic_filter");
    suite_add(suite, filters_match_as_the_standard_says);
    suite_add(suite, a_filter_is_refused_for_its_syntax_or_its_rights);
    suite_add(suite, few_filters_get_their_own_entries_once);
    suite_add(suite, many_filters_are_widened_only_where_they_are_many);
    suite_add(suite, the_longest_filters_fit_into_patterns);
    suite_add(suite, a_topic_that_reads_like_a_pattern_is_not_lost_beside_it);
    suite_add(suite, entries_match_what_random_filters_match);
    return check_main(suite);
}
