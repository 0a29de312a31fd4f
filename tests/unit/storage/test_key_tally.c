// A count of the keys checks only the names that have changed since the last count.

#include <stdio.h>

#include "proto/base/limits.h"
#include "proto/model/numbered.h"
#include "storage/key_tally.h"
#include "storage/removal/gone.h"
#include "tests/unit/check_main.h"

enum { KEYS = 1000 };

static struct key_tally *tally;

static int set_key(unsigned number)
{
    char name[16];
    snprintf(name, sizeof name, "/k/%u", number);
    return key_tally_set(tally, bytes_of_text(name), 1);
}

static void list_keys(void)
{
    tally = key_tally_new(64 * KIB, 1);
    key_tally_begin_round(tally);
    ck_assert(tally->round.is_listing);
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_int_eq(set_key(i), 0);
    }
    key_tally_end_round(tally, true);
    ck_assert_uint_eq(tally->result.keys, KEYS);
}

static void note_append(const char *name)
{
    const struct chunk_header header = {.actor = SERIES_ACTOR_MIN, .first = 1, .count = 1};
    struct buffer body = {0};
    ck_assert_int_eq(
        event_append(&body, bytes_of_text(name), bytes_of_text("x"), (struct bytes){0}), 0);
    key_tally_note_chunk(tally, 1, &header, buffer_bytes(&body));
    buffer_deinit(&body);
}

static void remove_names(const char *names)
{
    struct pending_removal pending = {
        .removal.names = {.text = bytes_of_text(names), .is_exact = !strchr(names, '*')}};
    struct list_node removals;
    list_init(&removals);
    list_init(&pending.link);
    list_append(&removals, &pending.link);
    key_tally_note_removals(tally, &removals, &(struct gone_state){.serial = 1});
}

static void begin_round_with(const char *names, size_t length)
{
    key_tally_begin_round(tally);
    ck_assert(!tally->round.is_listing);
    ck_assert(bytes_equal(buffer_bytes(&tally->round.names), bytes_of(names, length)));
}

START_TEST(a_round_has_only_the_names_that_may_have_come_or_gone)
{
    static const char CHANGED[] = "/new\0/k/7";
    list_keys();
    for (unsigned i = 0; i < 2; i++) {
        note_append("/k/5");
        note_append("/new");
        remove_names("/k/7");
        remove_names("/plain");
    }
    begin_round_with(CHANGED, sizeof CHANGED);
    note_append("/k/7"); // the running round may not see it
    ck_assert_int_eq(key_tally_set(tally, bytes_of_text("/new"), 2), 0);
    ck_assert_int_eq(key_tally_set(tally, bytes_of_text("/k/7"), 0), 0);
    key_tally_end_round(tally, true);
    ck_assert_uint_eq(tally->result.keys, KEYS);
    begin_round_with("/k/7", sizeof "/k/7");
    ck_assert_int_eq(set_key(7), 0);
    key_tally_end_round(tally, true);
    ck_assert_uint_eq(tally->result.keys, KEYS + 1);
    begin_round_with("", 0);
    key_tally_free(tally);
}
END_TEST

START_TEST(a_pattern_causes_a_listing_and_memory_is_bounded)
{
    list_keys();
    remove_names("/k/*");
    key_tally_begin_round(tally);
    ck_assert(tally->round.is_listing);
    int err = 0;
    for (unsigned i = 0; err == 0 && i < 10 * KEYS; i++) {
        err = set_key(i);
        ck_assert_uint_le(key_tally_memory_bytes(tally), 64 * KIB);
    }
    ck_assert_int_eq(err, ERR_LIMIT);
    key_tally_end_round(tally, false);
    ck_assert(!tally->has_result);
    ck_assert_uint_le(key_tally_memory_bytes(tally), KIB);
    key_tally_free(tally);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("key_tally");
    suite_add(suite, a_round_has_only_the_names_that_may_have_come_or_gone);
    suite_add(suite, a_pattern_causes_a_listing_and_memory_is_bounded);
    return check_main(suite);
}
