// The flags of notes, by which a member says that it is unfit. The replica is scripted.

#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/scripted_replica.h"

static struct cluster_fixture fixture;

static void begin(void)
{
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 3, 1);
    for (unsigned i = 0; i < 3; i++) {
        cluster_node_open(&fixture, i, (uint16_t)(i + 1), "a secret that all members know");
    }
    cluster_pass_ms(&fixture, 10);
}

static void do_at_first_node(const struct replica_action *actions, uint32_t count)
{
    scripted_do(1, actions, count);
    cluster_cut(&fixture, 0, 2); // makes the node step
    cluster_pass_ms(&fixture, 300);
}

START_TEST(flags_pass_a_stalled_disk_and_a_late_note_does_not_undo_them)
{
    begin();
    fixture.nodes[0].is_store_frozen = true;
    const struct replica_action actions[] = {
        {.kind = REPLICA_RECORD, .record = {bytes_of_text("key"), bytes_of_text("value")}},
        {.kind = REPLICA_SEND,
         .send = {.link = scripted.link, .message = {PEER_NOTE, .note.flags = NOTE_WHOLE}}},
    };
    do_at_first_node(actions, 2);
    scripted.note_flags = NOTE_BEHIND;
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(scripted.heard_flags, NOTE_BEHIND);
    ck_assert_uint_eq(scripted.whole_flags, 0);
    fixture.nodes[0].is_store_frozen = false;
    cluster_settle(&fixture);
    ck_assert_uint_eq(scripted.whole_flags, NOTE_WHOLE | NOTE_BEHIND);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// Otherwise the other node would take a full member for fit until its next whole note.
START_TEST(the_note_that_answers_a_forked_pull_repeats_the_flags)
{
    begin();
    scripted.note_flags = NOTE_CANNOT_STORE;
    cluster_produce(&fixture, 1, 10, 10);
    cluster_settle(&fixture);
    const struct peer_pull pull = {.actor = 2, .from = cluster_held(&fixture, 1, 2), .hash = {{1}}};
    const struct replica_action action = {
        .kind = REPLICA_SEND,
        .send = {.link = scripted.link, .message = {.kind = PEER_PULL, .pull = pull}},
    };
    do_at_first_node(&action, 1);
    ck_assert_uint_eq(scripted.heard_flags, NOTE_CANNOT_STORE);
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("note_flags");
    suite_add(suite, flags_pass_a_stalled_disk_and_a_late_note_does_not_undo_them);
    suite_add(suite, the_note_that_answers_a_forked_pull_repeats_the_flags);
    return check_main(suite);
}
