// A count of the keys checks only the names that have changed since the last count.

#include <stdio.h>

#include "proto/base/limits.h"
#include "proto/model/numbered/numbered.h"
#include "storage/key_tally.h"
#include "storage/removal/gone.h"
#include "tests/unit/check_main.h"

enum { KEYS = 1000 };

static struct key_tally *tally;
static uint32_t first_number; // the index's name number of /k/0

// The first of these is inside the bitmap, and the second is beyond its limit.
static const uint32_t FIRST_NUMBERS[] = {0, 1 << 30};

static int set_length(const char *name, unsigned number, uint64_t length)
{
    return key_tally_set(tally, bytes_of_text(name), first_number + number, length);
}

static int set_key(unsigned number)
{
    char name[16];
    snprintf(name, sizeof name, "/k/%u", number);
    return set_length(name, number, 1);
}

static void list_keys(uint32_t first)
{
    first_number = first;
    tally = key_tally_new(64 * KIB, 1);
    key_tally_begin_round(tally);
    ck_assert(tally->round.is_listing);
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_int_eq(set_key(i), 0);
    }
    key_tally_end_round(tally, true);
    ck_assert_uint_eq(tally->result.keys, KEYS);
}

static void note_append(const char *name, unsigned number)
{
    const struct chunk_header header = {.actor = SERIES_ACTOR_MIN, .first = 1, .count = 1};
    struct buffer body = {0};
    ck_assert_int_eq(
        event_append(&body, bytes_of_text(name), bytes_of_text("x"), (struct bytes){0}), 0);
    key_tally_note_chunk(tally, 1, &header, buffer_bytes(&body),
                         &(uint32_t){first_number + number});
    buffer_deinit(&body);
}

static void note_removal(struct pending_removal *pending)
{
    struct list_node removals;
    list_init(&removals);
    list_init(&pending->link);
    list_append(&removals, &pending->link);
    key_tally_note_removals(tally, &removals, &(struct gone_state){.serial = 1});
}

static void remove_names(const char *names)
{
    note_removal(&(struct pending_removal){
        .removal.names = {.text = bytes_of_text(names), .is_exact = !strchr(names, '*')}});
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
    list_keys(FIRST_NUMBERS[_i]);
    for (unsigned i = 0; i < 2; i++) {
        note_append("/k/5", 5);
        note_append("/new", KEYS);
        remove_names("/k/7");
        remove_names("/plain");
    }
    begin_round_with(CHANGED, sizeof CHANGED);
    note_append("/k/7", 7); // the running round may not see it
    ck_assert_int_eq(set_length("/new", KEYS, 2), 0);
    ck_assert_int_eq(set_length("/k/7", 7, 0), 0);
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

static void expire_name(const char *name, uint16_t actor)
{
    struct pending_removal pending = {.removal.names.text = bytes_of_text("/k/**")};
    const struct detail detail = {
        .kind = DETAIL_TAKEN, .range = {actor, 1, 1}, .name = bytes_of_text(name)};
    struct buffer details = {0};
    ck_assert_int_eq(details_begin(&details, DETAILS_COMPLETE | DETAILS_NAMED), 0);
    ck_assert_int_eq(details_add(&details, &detail), 0);
    ck_assert_int_eq(position_add(&pending.removal.position, actor, 1, 1), 0);
    pending.removal.details = buffer_bytes(&details);
    note_removal(&pending);
    removal_deinit(&pending.removal);
    buffer_deinit(&details);
}

START_TEST(an_expiry_of_plain_events_needs_no_check)
{
    list_keys(0);
    expire_name("/k/plain", 1);
    expire_name("/k/7", SERIES_ACTOR_MIN);
    begin_round_with("/k/7", sizeof "/k/7");
    key_tally_free(tally);
}
END_TEST

START_TEST(a_pattern_causes_a_listing_and_memory_is_bounded)
{
    list_keys(FIRST_NUMBERS[1]);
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
    suite_add_loop(suite, a_round_has_only_the_names_that_may_have_come_or_gone, 0, 2);
    suite_add(suite, an_expiry_of_plain_events_needs_no_check);
    suite_add(suite, a_pattern_causes_a_listing_and_memory_is_bounded);
    return check_main(suite);
}
