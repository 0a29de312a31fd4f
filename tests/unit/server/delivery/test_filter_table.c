// The table finds exactly what plain matching finds, and tries few patterns for it.

#include "proto/base/random.h"
#include "proto/model/access/rights.h"
#include "server/delivery/filter_table.h"
#include "tests/unit/check_main.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define LONG_TEXT "0123456789012345678901234567890123456789012345678901234567890123456789"

enum { FILTERS = 200, CROWD = 10000, TEXT_SIZE = 400, NOW_MS = 5 };

static struct random generator;
static struct filter_table table;
static struct table_filter entries[CROWD];
static struct buffer body;
static struct event events[CHUNK_EVENTS_MAX];

static const char *const NAME_PARTS[] = {
    "a", "b", "ab", "aab", "7", "77", ".a", "", "é", "$weir", ("a" LONG_TEXT), (LONG_TEXT "b")};
static const char *const WILD_PARTS[] = {
    "*",    "**",  "**",    "a*",  "*b",  "?",     "a?b",           "[ab]",         "*a*",
    "*ab*", "?7*", "*345*", "*.a", "\\a", "[!a]7", (LONG_TEXT "*"), ("*" LONG_TEXT)};
static const char *const VALUES[] = {"a", "b", ""};

static size_t below(size_t count)
{
    return (size_t)random_below(&generator, count);
}

static struct bytes draw_path(char text[TEXT_SIZE], bool is_pattern)
{
    size_t length = 0;
    for (size_t i = 0, count = 1 + below(4); i < count; i++) {
        const char *part = is_pattern && below(2) ? WILD_PARTS[below(COUNT(WILD_PARTS))]
                                                  : NAME_PARTS[below(COUNT(NAME_PARTS))];
        const char *slash = i > 0 || *part == '\0' || below(8) > 0 ? "/" : "";
        length += (size_t)snprintf(text + length, TEXT_SIZE - length, "%s%s", slash, part);
    }
    return bytes_of(text, length);
}

static struct bytes draw_value(void)
{
    return bytes_of_text(VALUES[below(COUNT(VALUES))]);
}

static struct filter *draw_filter(void)
{
    char texts[3][TEXT_SIZE];
    struct filter_entry patterns[3] = {0};
    size_t count = 1 + below(3);
    for (size_t i = 0; i < count; i++) {
        patterns[i].is_exact = below(6) == 0;
        patterns[i].text = draw_path(texts[i], !patterns[i].is_exact);
    }
    if (count > 1 && below(8) == 0) { // a subtree that includes leading dots
        patterns[0] = (struct filter_entry){.text = bytes_of_text("/a/**")};
        patterns[1] = (struct filter_entry){.text = patterns[0].text, .is_exact = true};
    }
    const struct attribute_match attributes[] = {{bytes_of_text("a"), draw_value()},
                                                 {bytes_of_text("b"), draw_value()}};
    const struct rights_list rights = {.entries = {{.text = bytes_of_text("/b/**")}}, .count = 1};
    const struct filter_conditions conditions = {
        .attributes = attributes,
        .attributes_count = below(3) == 0 ? 1 + (uint32_t)below(2) : 0,
        .timestamp_min_ms = below(8) == 0 ? below(2 * (size_t)NOW_MS) : 0,
        .number_min = below(30) == 0,
        .within = below(8) == 0 ? &rights : NULL,
    };
    struct filter *filter;
    ck_assert_int_eq(filter_new_with(patterns, count, &conditions, &filter, NULL), 0);
    return filter;
}

static void append_event(struct bytes name, const struct attribute *attributes, size_t count)
{
    struct buffer encoded = {0};
    if (count > 0) {
        ck_assert_int_eq(attributes_append(&encoded, attributes, count, (struct event_id){0}), 0);
    }
    ck_assert_int_eq(event_append(&body, name, bytes_of_text("x"), buffer_bytes(&encoded)), 0);
    buffer_deinit(&encoded);
}

static void look_up(unsigned count, int64_t *work)
{
    struct bytes rest = buffer_bytes(&body);
    for (unsigned i = 0; i < count; i++) {
        event_next_trusted(&rest, &events[i]);
    }
    filter_table_look_up(&table, events, count, NOW_MS, work);
}

static unsigned draw_chunk(void)
{
    char text[TEXT_SIZE];
    struct bytes name = {0};
    unsigned count = below(2) ? CHUNK_EVENTS_MAX : 1 + (unsigned)below(CHUNK_EVENTS_MAX);
    buffer_clear(&body);
    for (unsigned i = 0; i < count; i++) {
        name = i > 0 && below(4) == 0 ? name : draw_path(text, false);
        const struct attribute attributes[] = {
            {bytes_of_text("a"), draw_value(), true},
            {bytes_of_text("b"), draw_value(), false},
            {bytes_of_text("a"), draw_value(), true},
        };
        append_event(name, attributes, below(4));
    }
    return count;
}

static uint64_t match_plainly(struct filter *filter, unsigned count)
{
    uint64_t positions = 0;
    for (unsigned i = 0; i < count; i++) {
        positions |= (uint64_t)filter_matches(filter, events[i].name) << i;
    }
    positions = filter_narrow(filter, buffer_bytes(&body), (uint16_t)count, positions);
    return filter_excludes_time(filter, NOW_MS) ? 0 : positions;
}

static void remove_filter(size_t i)
{
    filter_table_remove(&table, &entries[i]);
    filter_unref(entries[i].filter);
}

static void end(size_t filters_count)
{
    for (size_t i = 0; i < filters_count; i++) {
        remove_filter(i);
    }
    filter_table_deinit(&table);
    buffer_deinit(&body);
}

// Returns the number of matches. A filter that comes in the middle of a chunk gets none.
static unsigned check_chunk(void)
{
    bool is_late[FILTERS] = {false};
    uint64_t found[FILTERS] = {0};
    unsigned count = draw_chunk();
    int64_t work = 0;
    look_up(count, &work);
    while (!filter_table_confirm(&table, &work)) {
        size_t i = below(FILTERS);
        remove_filter(i);
        ck_assert_int_eq(filter_table_add(&table, &entries[i], draw_filter()), 0);
        is_late[i] = true;
        work = (int64_t)below(1000);
    }
    uint64_t positions;
    for (struct table_filter *entry; (entry = filter_table_take_match(&table, &positions));) {
        ck_assert(positions != 0 && found[entry - entries] == 0);
        found[entry - entries] = positions;
    }
    unsigned matches = 0;
    for (size_t i = 0; i < FILTERS; i++) {
        ck_assert_uint_eq(found[i], is_late[i] ? 0 : match_plainly(entries[i].filter, count));
        matches += found[i] != 0;
    }
    return matches;
}

START_TEST(table_agrees_with_plain_matching)
{
    uint64_t seed = test_seed();
    random_init(&generator, seed);
    filter_table_init(&table, seed);
    for (size_t i = 0; i < FILTERS; i++) {
        ck_assert_int_eq(filter_table_add(&table, &entries[i], draw_filter()), 0);
    }
    unsigned rounds = test_rounds(500);
    unsigned matches = 0;
    for (unsigned i = 0; i < rounds; i++) {
        matches += check_chunk();
    }
    ck_assert_uint_gt(matches, 10 * rounds);
    end(FILTERS);
}
END_TEST

// The number of the filter stands between the two texts, or else in its attribute.
static const struct {
    const char *before;
    const char *after;
} CROWDS[] = {
    {"/a/u", "u/x"},  {"/a/u", "u/**"}, {"/*/u", "u/x"},   {"/**/u", "u/x"},
    {"/a/u", "u*/x"}, {"/a/*u", "u/x"}, {"/a/*u", "u*/x"}, {"/a/**", NULL},
};

static void add_crowd(const char *before, const char *after)
{
    filter_table_init(&table, 1);
    for (unsigned i = 0; i < CROWD; i++) {
        char number[16];
        char text[TEXT_SIZE];
        snprintf(number, sizeof number, "%u", i);
        snprintf(text, sizeof text, "%s%s%s", before, after ? number : "", after ? after : "");
        const struct filter_entry pattern = {.text = bytes_of_text(text)};
        const struct attribute_match user = {bytes_of_text("user"), bytes_of_text(number)};
        const struct filter_conditions conditions = {.attributes = &user,
                                                     .attributes_count = after ? 0 : 1};
        struct filter *filter;
        ck_assert_int_eq(filter_new_with(&pattern, 1, &conditions, &filter, NULL), 0);
        ck_assert_int_eq(filter_table_add(&table, &entries[i], filter), 0);
    }
}

START_TEST(an_event_tries_a_few_of_ten_thousand_patterns)
{
    for (size_t i = 0; i < COUNT(CROWDS); i++) {
        add_crowd(CROWDS[i].before, CROWDS[i].after);
        const struct attribute user = {bytes_of_text("user"), bytes_of_text("777"), true};
        append_event(bytes_of_text("/a/u777u/x"), &user, 1);
        int64_t work = 50;
        look_up(1, &work);
        ck_assert(filter_table_confirm(&table, &work));
        uint64_t positions;
        ck_assert_ptr_eq(filter_table_take_match(&table, &positions), &entries[777]);
        ck_assert_ptr_null(filter_table_take_match(&table, &positions));
        end(CROWD);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/filter_table");
    suite_add(suite, table_agrees_with_plain_matching);
    suite_add(suite, an_event_tries_a_few_of_ten_thousand_patterns);
    return check_main(suite);
}
