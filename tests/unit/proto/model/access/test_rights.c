// Rights cover what they say and nothing else, whatever pattern somebody asks with.

#include "proto/model/access/rights.h"

#include "proto/base/limits.h"
#include "proto/base/random.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

static struct rights_list list_of(const char *const *texts)
{
    struct rights_list list = {0};
    for (; *texts; texts++) {
        list.entries[list.count++] = rights_entry(bytes_of_text(*texts));
    }
    return list;
}

#define LIST(...) list_of((const char *const[]){__VA_ARGS__, NULL})

static bool covers_name(const struct rights_list *list, const char *name)
{
    struct bytes copy = exact_copy(bytes_of_text(name));
    bool is_covered = rights_cover_name(list, copy);
    exact_free(copy);
    return is_covered;
}

static bool covers_pattern(const struct rights_list *list, const char *pattern)
{
    const struct filter_entry entry = {.text = bytes_of_text(pattern)};
    return rights_cover_entry(list, &entry);
}

START_TEST(a_name_covers_itself_and_a_subtree_all_below_it)
{
    struct rights_list list = LIST("/a", "/orders/**");
    ck_assert(covers_name(&list, "/a"));
    ck_assert(!covers_name(&list, "/a/b"));
    ck_assert(!covers_name(&list, "/"));
    ck_assert(covers_name(&list, "/orders/7"));
    ck_assert(covers_name(&list, "/orders/7/.x"));
    ck_assert(!covers_name(&list, "/orders"));
    ck_assert(!covers_name(&list, "/orders2"));
    struct rights_list nothing = {0};
    ck_assert(!covers_name(&nothing, "/a"));
}
END_TEST

START_TEST(patterns_must_stay_within)
{
    struct rights_list list = LIST("/a", "/orders/**");
    ck_assert(covers_pattern(&list, "/a"));
    ck_assert(covers_pattern(&list, "/orders/**"));
    ck_assert(covers_pattern(&list, "/orders/*/x?"));
    ck_assert(!covers_pattern(&list, "/a*"));
    ck_assert(!covers_pattern(&list, "/orders*/**"));
    ck_assert(!covers_pattern(&list, "/**"));
    ck_assert(!covers_pattern(&list, "**"));
    ck_assert(covers_pattern(&list, "/[")); // matches nothing, and is refused elsewhere
    struct rights_list all = LIST("**");
    ck_assert(covers_pattern(&all, "**"));
    ck_assert(covers_pattern(&all, "/**/*"));
    ck_assert(covers_pattern(&all, "/?weir/access"));
}
END_TEST

START_TEST(no_list_covers_the_systems_names)
{
    struct rights_list list = LIST("**", "/**");
    ck_assert(!covers_name(&list, "/$weir/members"));
    ck_assert(!covers_pattern(&list, "/$weir/**"));
    ck_assert(!covers_pattern(&list, "/\\$*"));
}
END_TEST

static void check_refused(struct filter_entry entry, int expected, const char *text)
{
    struct rights rights = {.consume = {.entries = {entry}, .count = 1}};
    struct reason reason = {0};
    ck_assert_int_eq(rights_check(&rights, &reason), expected);
    ck_assert_str_eq(reason.text, text);
}

START_TEST(only_names_and_whole_subtrees_are_rights)
{
    static const char *const wrong[] = {"/a/*",     "/a**", "/a/**/b", "/*/**",
                                        "/a\\*/**", "/[a]", "*"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        struct rights rights = {.produce = LIST(wrong[i])};
        struct reason reason = {0};
        ck_assert_msg(rights_check(&rights, &reason) == ERR_INVALID, "%s", wrong[i]);
        ck_assert_ptr_nonnull(strstr(reason.text, wrong[i]));
    }
    struct rights sound = {.produce = LIST("/a", "**", "/**", "a/b/**"), .is_admin = true};
    sound.produce.entries[0] = (struct filter_entry){bytes_of_text("/a/*"), true}; // a name
    ck_assert_int_eq(rights_check(&sound, NULL), 0);
    check_refused(rights_entry(bytes_of_text("/$weir/**")), ERR_INVALID,
                  "\"/$weir/**\" is the system's: only administrators have rights to it");
    check_refused(rights_entry(bytes_of_text("")), ERR_INVALID,
                  "not a right: the namespace is empty");
    check_refused(rights_entry(bytes_of_text("/\n/**")), ERR_INVALID,
                  "not a right: the namespace has a control character (0x0a) at byte 1");
    sound.consume.count = RIGHTS_ENTRIES_MAX + 1;
    ck_assert_int_eq(rights_check(&sound, NULL), ERR_LIMIT);
}
END_TEST

// --- Against every small name ------------------------------------------------------------------

static const char LETTERS[] = "a/.$";
enum { LETTERS_COUNT = 4, NAME_MAX = 5, ENTRIES_MAX = 3 };

static size_t random_text(struct random *random, char *out, size_t length_max)
{
    size_t length = random_below(random, length_max + 1);
    for (size_t i = 0; i < length; i++) {
        out[i] = LETTERS[random_below(random, LETTERS_COUNT)];
    }
    out[length] = '\0';
    return length;
}

// A name or subtree that is not the system's, with a prefix of at most three characters.
static void random_right(struct random *random, char out[16])
{
    do {
        size_t length = random_text(random, out, 3);
        if (length == 0 || out[length - 1] == '/') {
            strncat(out, "**", 3);
        }
    } while (strncmp(out, "/$", 2) == 0);
}

static void random_pattern(struct random *random, char out[16])
{
    static const char *const ends[] = {"*", "?", "**", "/**", "[!a]", "", "*/a", "/**/a", "\\a"};
    random_text(random, out, 3);
    strncat(out, ends[random_below(random, sizeof ends / sizeof *ends)], 8);
}

struct tally {
    bool is_within; // all names that match are covered
    bool has_match;
};

static void look_at_names(const struct rights_list *list, const struct glob *glob,
                          struct tally *tally)
{
    for (size_t length = 1; length <= NAME_MAX; length++) {
        for (size_t number = 0; number < (size_t)1 << 2 * length; number++) {
            uint8_t name[NAME_MAX];
            for (size_t i = 0; i < length; i++) {
                name[i] = (uint8_t)LETTERS[number >> 2 * i & 3];
            }
            struct bytes view = bytes_of(name, length);
            if (glob_matches(glob, view)) {
                tally->has_match = true;
                tally->is_within &= rights_cover_name(list, view);
            }
        }
    }
}

// With at most three entries, names or subtrees, no union of them covers another subtree: so for
// those the answer is exact. Of other patterns, none that is covered matches a name that is not.
START_TEST(what_is_covered_is_what_every_small_name_says)
{
    struct random random;
    random_init(&random, test_seed());
    unsigned covered = 0;
    for (unsigned round = 0; round < test_rounds(3000); round++) {
        char texts[ENTRIES_MAX][16];
        char pattern[16];
        struct rights rights = {0};
        struct rights_list *list = &rights.consume;
        list->count = (uint32_t)random_below(&random, ENTRIES_MAX + 1);
        for (uint32_t i = 0; i < list->count; i++) {
            random_right(&random, texts[i]);
            list->entries[i] = rights_entry(bytes_of_text(texts[i]));
        }
        ck_assert_int_eq(rights_check(&rights, NULL), 0);
        bool is_right = random_below(&random, 2) == 0;
        (is_right ? random_right : random_pattern)(&random, pattern);
        struct glob *glob;
        if (glob_compile(bytes_of_text(pattern), &glob, NULL)) {
            continue;
        }
        struct tally tally = {.is_within = true};
        look_at_names(list, glob, &tally);
        bool is_covered = covers_pattern(list, pattern);
        ck_assert_msg(!is_covered || tally.is_within, "%s is covered, not all its names", pattern);
        ck_assert_msg(!is_right || is_covered == tally.is_within, "%s is not covered", pattern);
        covered += is_covered && tally.has_match;
        glob_free(glob);
    }
    ck_assert_uint_gt(covered, 50);
}
END_TEST

// --- Bytes -------------------------------------------------------------------------------------

static int decode_exactly(struct bytes data, size_t *left_out)
{
    struct bytes copy = exact_copy(data);
    struct bytes rest = copy;
    struct rights rights;
    int err = rights_decode(&rest, &rights);
    *left_out = rest.length;
    exact_free(copy);
    return err;
}

START_TEST(bytes_are_the_published_ones_and_come_back)
{
    struct rights rights = {.produce = LIST("/a/**"), .consume = LIST("/a/**", "/b")};
    struct buffer out = {0};
    ck_assert_int_eq(rights_encode(&rights, &out), 0);
    assert_bytes_are(buffer_bytes(&out), "00 01 02  00 0005 2f612f2a2a"
                                         "00 0005 2f612f2a2a 01 0002 2f62");
    size_t left;
    for (size_t length = 0; length < out.length; length++) {
        ck_assert_int_eq(decode_exactly(bytes_of(out.data, length), &left), ERR_INVALID);
        ck_assert_uint_eq(left, length);
    }
    append_hex(&out, "0011");
    struct bytes rest = buffer_bytes(&out);
    struct rights decoded;
    ck_assert_int_eq(rights_decode(&rest, &decoded), 0);
    ck_assert_uint_eq(rest.length, 2);
    ck_assert(!decoded.is_admin);
    ck_assert_uint_eq(decoded.produce.count, 1);
    ck_assert_uint_eq(decoded.consume.count, 2);
    ck_assert(decoded.consume.entries[1].is_exact);
    ck_assert(bytes_equal(decoded.consume.entries[1].text, bytes_of_text("/b")));
    buffer_deinit(&out);
}
END_TEST

START_TEST(rights_to_trim_follow_the_bytes_that_released_versions_read)
{
    struct rights rights = {.produce = LIST("/a"), .trim = LIST("/b")};
    struct rights decoded;
    struct buffer out = {0};
    ck_assert_int_eq(rights_encode(&rights, &out), 0);
    assert_bytes_are(buffer_bytes(&out), "00 01 00  01 0002 2f61  74 01  01 0002 2f62");
    struct bytes rest = buffer_bytes(&out);
    ck_assert_int_eq(rights_decode(&rest, &decoded), 0);
    ck_assert(rest.length == 0 && rights_equal(&rights, &decoded));
    decoded.trim.count = 0;
    ck_assert(!rights_equal(&rights, &decoded));
    buffer_deinit(&out);
}
END_TEST

START_TEST(the_right_to_monitor_comes_last)
{
    struct rights rights = {.may_monitor = true, .trim = LIST("/b")};
    struct rights decoded;
    struct buffer out = {0};
    ck_assert_int_eq(rights_encode(&rights, &out), 0);
    assert_bytes_are(buffer_bytes(&out), "00 00 00  74 01  01 0002 2f62  6d");
    struct bytes rest = buffer_bytes(&out);
    ck_assert_int_eq(rights_decode(&rest, &decoded), 0);
    ck_assert(rest.length == 0 && rights_equal(&rights, &decoded));
    rest = bytes_of(out.data, out.length - 1);
    ck_assert_int_eq(rights_decode(&rest, &decoded), 0);
    ck_assert(!decoded.may_monitor && !rights_equal(&rights, &decoded));
    buffer_deinit(&out);
}
END_TEST

START_TEST(the_right_to_delegate_follows_all_that_released_versions_read)
{
    struct rights rights = {.may_monitor = true, .may_delegate = true, .consume = LIST("/b")};
    struct rights decoded;
    struct buffer out = {0};
    ck_assert_int_eq(rights_encode(&rights, &out), 0);
    assert_bytes_are(buffer_bytes(&out), "00 00 01  01 0002 2f62  6d  64");
    struct bytes rest = buffer_bytes(&out);
    ck_assert_int_eq(rights_decode(&rest, &decoded), 0);
    ck_assert(rest.length == 0 && rights_equal(&rights, &decoded));
    rest = bytes_of(out.data, out.length - 1);
    ck_assert_int_eq(rights_decode(&rest, &decoded), 0);
    ck_assert(!decoded.may_delegate && !rights_equal(&rights, &decoded));
    buffer_deinit(&out);
}
END_TEST

START_TEST(each_list_must_be_covered_by_the_same_list)
{
    const struct rights holder = {.produce = LIST("/a/**", "/b"), .consume = LIST("**")};
    const struct rights covered[] = {
        {.produce = LIST("/a/**", "/a/1", "/a/1/**", "/b")},
        {.consume = LIST("**", "/**", "key")},
    };
    const struct rights uncovered[] = {
        {.produce = LIST("/a")},  {.produce = LIST("/ab/**")}, {.produce = LIST("/b/**")},
        {.produce = LIST("/**")}, {.produce = LIST("**")},     {.produce = LIST("/a/1", "/c")},
        {.trim = LIST("/a/1")},
    };
    for (size_t i = 0; i < sizeof covered / sizeof *covered; i++) {
        ck_assert(rights_cover_lists(&holder, &covered[i]));
    }
    for (size_t i = 0; i < sizeof uncovered / sizeof *uncovered; i++) {
        ck_assert(!rights_cover_lists(&holder, &uncovered[i]));
        ck_assert(rights_cover_lists(&(struct rights){.is_admin = true}, &uncovered[i]));
    }
    ck_assert(!rights_cover_lists(&covered[0], &covered[1]));
}
END_TEST

START_TEST(a_url_token_that_produces_has_a_tag_instead_of_the_flag)
{
    static const char *const wrong[] = {
        "02 01 00  01 0002 2f61",                   // released versions could not list it
        "02 01 00  01 0002 2f61  75",               // the same
        "00 00 01  01 0002 2f61  75",               // a token that consumes has the flag
        "00 01 01  01 0002 2f61  01 0002 2f61  75", // it may do both
    };
    struct rights rights = {.is_for_url = true, .produce = LIST("/a")};
    struct rights decoded;
    struct buffer out = {0};
    ck_assert_int_eq(rights_encode(&rights, &out), 0);
    assert_bytes_are(buffer_bytes(&out), "00 01 00  01 0002 2f61  75");
    struct bytes rest = buffer_bytes(&out);
    ck_assert_int_eq(rights_decode(&rest, &decoded), 0);
    ck_assert(rest.length == 0 && rights_equal(&rights, &decoded));
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        size_t left;
        buffer_clear(&out);
        append_hex(&out, wrong[i]);
        ck_assert_int_eq(decode_exactly(buffer_bytes(&out), &left), ERR_INVALID);
    }
    buffer_deinit(&out);
}
END_TEST

START_TEST(what_is_not_understood_is_refused)
{
    static const char *const wrong[] = {
        "04 00 00",                                 // an unknown flag
        "02 00 00",                                 // for URLs, and nothing to consume
        "02 01 01 01 0002 2f61 01 0002 2f61",       // for URLs, and something to produce
        "03 00 01 01 0002 2f61",                    // for URLs, and everything
        "02 00 01 01 0002 2f61 74 01 01 0002 2f61", // for URLs, and something to trim
        "02 00 01 01 0002 2f61 6d",                 // for URLs, and to monitor
        "02 00 01 01 0002 2f61 64",                 // for URLs, and to delegate
        "00 01 00 01 0002 2f61 75 64",              // the same
        "00 00 00 6d 64",                           // nothing to delegate
        "00 00 00 74",                              // no count of rights to trim
        "00 00 00 74 01 01 0002 2f",                // a right to trim that is cut off
        "00 21 00",                                 // 33 entries
        "00 01 00 02 0001 61",                      // neither a pattern nor a name
        "00 01 00 00 0001 2a",                      // a pattern that is no subtree
        "00 01 00 01 0000",                         // an empty name
        "01 00 01 01 0002 2f24"                     // the system's
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        struct buffer out = {0};
        size_t left;
        append_hex(&out, wrong[i]);
        ck_assert_msg(decode_exactly(buffer_bytes(&out), &left) == ERR_INVALID, "%s", wrong[i]);
        buffer_deinit(&out);
    }
    static const char *const right[] = {"01 00 00", "02 00 01 01 0002 2f61"};
    for (size_t i = 0; i < sizeof right / sizeof *right; i++) {
        struct buffer out = {0};
        size_t left;
        append_hex(&out, right[i]);
        ck_assert_int_eq(decode_exactly(buffer_bytes(&out), &left), 0);
        buffer_deinit(&out);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rights");
    suite_add(suite, a_name_covers_itself_and_a_subtree_all_below_it);
    suite_add(suite, patterns_must_stay_within);
    suite_add(suite, no_list_covers_the_systems_names);
    suite_add(suite, only_names_and_whole_subtrees_are_rights);
    suite_add(suite, what_is_covered_is_what_every_small_name_says);
    suite_add(suite, bytes_are_the_published_ones_and_come_back);
    suite_add(suite, rights_to_trim_follow_the_bytes_that_released_versions_read);
    suite_add(suite, the_right_to_monitor_comes_last);
    suite_add(suite, the_right_to_delegate_follows_all_that_released_versions_read);
    suite_add(suite, each_list_must_be_covered_by_the_same_list);
    suite_add(suite, a_url_token_that_produces_has_a_tag_instead_of_the_flag);
    suite_add(suite, what_is_not_understood_is_refused);
    return check_main(suite);
}
