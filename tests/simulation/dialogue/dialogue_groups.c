// The commands of Redis' consumer groups, against a model of their pending lists.
#include "tests/simulation/dialogue/dialogue_streams.h"
#include "tests/simulation/harness/world_run.h"

enum { COMMAND_MS = 100, LOOKS_PER_CLAIM = 10, CHANGE_SLACK_MS = 2 };

// The subject of one command.
struct turn {
    struct model_streams *model;
    struct dialogue *dialogue;
    struct model_key *key;
    struct model_group *group;
    unsigned group_index;
    unsigned worker;
};

static bool is_in_state(const struct turn *turn, unsigned index, unsigned state)
{
    return !turn->key->entries[index].is_removed && turn->group->deliveries[index].state == state;
}

static uint64_t idle_ms(const struct turn *turn, unsigned index)
{
    return dialogue_now_ms(turn->dialogue) - turn->group->deliveries[index].since_ms;
}

static int64_t idle_ms_min(const struct turn *turn, unsigned index)
{
    return (int64_t)(dialogue_now_ms(turn->dialogue) - turn->group->deliveries[index].until_ms) - 1;
}

static void expect_id(const struct turn *turn, unsigned index)
{
    struct event_number id = turn->key->entries[index].id;
    text_add(&turn->dialogue->expected, ENTRY_ID_FORMAT " ", id.time_ms, id.number);
}

// Without `is_delivery` the worker gets only the id, and the count stays.
static void hand_over(const struct turn *turn, unsigned index, bool is_delivery)
{
    struct model_delivery *delivery = &turn->group->deliveries[index];
    *delivery = (struct model_delivery){ENTRY_PENDING, turn->worker, delivery->count + is_delivery,
                                        dialogue_now_ms(turn->dialogue), 0};
    if (is_delivery) {
        streams_expect_entry(turn->model, &turn->key->entries[index]);
    } else {
        expect_id(turn, index);
    }
}

// Returns a time that is not near the idle time of any entry.
static unsigned choose_idle_ms(const struct turn *turn)
{
    unsigned ms = dialogue_below(turn->dialogue, 1500);
    for (unsigned i = 0; i < turn->key->count; i++) {
        if (is_in_state(turn, i, ENTRY_PENDING) && idle_ms(turn, i) + COMMAND_MS > ms &&
            idle_ms_min(turn, i) < ms) {
            return 0;
        }
    }
    return ms;
}

// --- Managing ----------------------------------------------------------------------------------

static void set_start(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    bool creates = !turn->group->exists;
    unsigned form = dialogue_below(dialogue, 4);
    struct event_number id =
        form < 2 ? streams_choose_id(turn->model, turn->key) : (struct event_number){0};
    dialogue_begin(dialogue, "XGROUP %s %s g%u", creates ? "CREATE" : "SETID", turn->key->name,
                   turn->group_index);
    if (form == 3) {
        text_add(&dialogue->request, " $");
    } else {
        text_add(&dialogue->request, " " ENTRY_ID_FORMAT, id.time_ms, id.number);
    }
    bool makes_key = creates && dialogue_chance(dialogue, 70);
    bool succeeds = makes_key || model_key_exists(turn->key);
    text_add(&dialogue->request, "%s", makes_key ? " MKSTREAM" : "");
    text_add(&dialogue->expected, succeeds ? "OK " : "ERR ");
    *turn->group = (struct model_group){.exists = succeeds};
    for (unsigned i = 0; i < (form == 3 ? turn->key->count : id.number); i++) {
        turn->group->deliveries[i].state = ENTRY_DONE;
    }
    dialogue_command(dialogue);
    dialogue_spread(dialogue);
}

static void manage(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    struct model_group *group = turn->group;
    const char *name = turn->key->name;
    unsigned kind = dialogue_below(dialogue, 8);
    unsigned count = 0;
    if (kind == 0) {
        dialogue_begin(dialogue, "XGROUP CREATE %s g%u 0", name, turn->group_index);
        text_add(&dialogue->expected, "BUSYGROUP ");
    } else if (kind == 1) {
        dialogue_begin(dialogue, "XGROUP DESTROY %s g%u", name, turn->group_index);
        text_add(&dialogue->expected, "1 ");
        group->exists = false;
    } else if (kind < 4) {
        dialogue_begin(dialogue, "XGROUP CREATECONSUMER %s g%u w%u", name, turn->group_index,
                       turn->worker);
        text_add(&dialogue->expected, "%d ", !group->has_worker[turn->worker]);
        group->has_worker[turn->worker] = true;
    } else {
        for (unsigned i = 0; i < turn->key->count; i++) {
            if (is_in_state(turn, i, ENTRY_PENDING) &&
                group->deliveries[i].worker == turn->worker) {
                group->deliveries[i].state = ENTRY_DONE;
                count++;
            }
        }
        dialogue_begin(dialogue, "XGROUP DELCONSUMER %s g%u w%u", name, turn->group_index,
                       turn->worker);
        text_add(&dialogue->expected, "%u ", count);
        group->has_worker[turn->worker] = false;
    }
    dialogue_command(dialogue);
    dialogue_spread(dialogue);
}

// --- Reading and finishing ---------------------------------------------------------------------

static unsigned begin_read(const struct turn *turn)
{
    dialogue_begin(turn->dialogue, "XREADGROUP GROUP g%u w%u", turn->group_index, turn->worker);
    return streams_add_count(turn->model);
}

// Returns the number of entries.
static unsigned expect_new(const struct turn *turn, unsigned limit, bool is_noack)
{
    unsigned count = 0;
    turn->group->has_worker[turn->worker] = true;
    for (unsigned i = 0; i < turn->key->count && count < limit; i++) {
        if (!is_in_state(turn, i, ENTRY_NEW)) {
            continue;
        }
        if (count++ == 0) {
            text_add(&turn->dialogue->expected, "%s ", turn->key->name);
        }
        hand_over(turn, i, true);
        turn->group->deliveries[i].state = is_noack ? ENTRY_DONE : ENTRY_PENDING;
    }
    return count;
}

static void read_new(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    struct turn other = *turn;
    other.key = &turn->model->keys[turn->key == turn->model->keys];
    other.group = &other.key->groups[turn->group_index];
    unsigned limit = begin_read(turn);
    bool is_noack = dialogue_chance(dialogue, 15);
    bool has_two = other.group->exists && dialogue_chance(dialogue, 30);
    unsigned count = expect_new(turn, limit, is_noack);
    if (has_two) {
        count += expect_new(&other, limit, is_noack);
    }
    bool blocks = count == 0 && dialogue_chance(dialogue, 50);
    text_add(&dialogue->request, "%s%s STREAMS %s", is_noack ? " NOACK" : "",
             blocks ? " BLOCK 300" : "", turn->key->name);
    if (has_two) {
        text_add(&dialogue->request, " %s >", other.key->name);
    }
    text_add(&dialogue->request, " >");
    if (!blocks) {
        text_add(&dialogue->expected, "%s", count == 0 ? "nil " : "");
        dialogue_command(dialogue);
        return;
    }
    const struct turn *woken = has_two && dialogue_chance(dialogue, 50) ? &other : turn;
    const struct model_entry *entry = streams_wake(turn->model, woken->key);
    if (entry) {
        woken->group->deliveries[entry->id.number - 1] = (struct model_delivery){
            is_noack ? ENTRY_DONE : ENTRY_PENDING, turn->worker, 1, entry->id.time_ms, 0};
    }
}

static void read_pending(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    struct event_number after = dialogue_chance(dialogue, 50)
                                    ? streams_choose_id(turn->model, turn->key)
                                    : (struct event_number){0};
    unsigned limit = begin_read(turn);
    unsigned count = 0;
    text_add(&dialogue->request, " STREAMS %s " ENTRY_ID_FORMAT, turn->key->name, after.time_ms,
             after.number);
    text_add(&dialogue->expected, "%s ", turn->key->name);
    for (unsigned i = (unsigned)after.number; i < turn->key->count && count < limit; i++) {
        if (is_in_state(turn, i, ENTRY_PENDING) &&
            turn->group->deliveries[i].worker == turn->worker) {
            hand_over(turn, i, true);
            count++;
        }
    }
    text_add(&dialogue->expected, "%s", count == 0 ? "[] " : "");
    turn->group->has_worker[turn->worker] = true;
    dialogue_command(dialogue);
}

// Only entries that were delivered are acknowledged, some of them twice or with a wrong time.
static void acknowledge(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    unsigned count = 0;
    dialogue_begin(dialogue, "XACK %s g%u 1-1", turn->key->name, turn->group_index);
    for (unsigned left = 1 + dialogue_below(dialogue, 5); left > 0; left--) {
        struct event_number id = streams_choose_id(turn->model, turn->key);
        if (id.number == 0 || turn->group->deliveries[id.number - 1].state == ENTRY_NEW) {
            continue;
        }
        bool is_wrong = dialogue_chance(dialogue, 10);
        text_add(&dialogue->request, " " ENTRY_ID_FORMAT, id.time_ms + is_wrong, id.number);
        if (!is_wrong) {
            count += is_in_state(turn, (unsigned)id.number - 1, ENTRY_PENDING);
            turn->group->deliveries[id.number - 1].state = ENTRY_DONE;
        }
    }
    text_add(&dialogue->expected, "%u ", count);
    dialogue_command(dialogue);
}

// --- Claiming ----------------------------------------------------------------------------------

static void claim_ids(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    unsigned idle_min_ms = choose_idle_ms(turn);
    bool is_delivery = dialogue_chance(dialogue, 70);
    unsigned first = (unsigned)streams_choose_id(turn->model, turn->key).number;
    unsigned count = 0;
    dialogue_begin(dialogue, "XCLAIM %s g%u w%u %u 1-1", turn->key->name, turn->group_index,
                   turn->worker, idle_min_ms);
    for (unsigned i = first > 4 ? first - 4 : 0; i < first; i += 1 + dialogue_below(dialogue, 2)) {
        struct event_number id = turn->key->entries[i].id;
        text_add(&dialogue->request, " " ENTRY_ID_FORMAT, id.time_ms, id.number);
        if (is_in_state(turn, i, ENTRY_PENDING) && idle_ms(turn, i) >= idle_min_ms) {
            hand_over(turn, i, is_delivery);
            count++;
        }
    }
    text_add(&dialogue->request, "%s", is_delivery ? "" : " JUSTID");
    text_add(&dialogue->expected, "%s", count == 0 ? "[] " : "");
    turn->group->has_worker[turn->worker] = true;
    dialogue_command(dialogue);
}

// Returns the index of the pending entry at which the next XAUTOCLAIM goes on, or the key's count.
static unsigned find_claim_end(const struct turn *turn, unsigned first, unsigned limit,
                               unsigned idle_min_ms)
{
    unsigned looks = limit * LOOKS_PER_CLAIM;
    for (unsigned i = first; i < turn->key->count; i++) {
        if (!is_in_state(turn, i, ENTRY_PENDING)) {
            continue;
        }
        if (limit == 0 || looks-- == 0) {
            return i;
        }
        limit -= idle_ms(turn, i) >= idle_min_ms;
    }
    return turn->key->count;
}

static void claim_range(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    unsigned idle_min_ms = choose_idle_ms(turn);
    bool is_delivery = dialogue_chance(dialogue, 70);
    unsigned limit = 1 + dialogue_below(dialogue, 4);
    struct event_number id = dialogue_chance(dialogue, 50)
                                 ? streams_choose_id(turn->model, turn->key)
                                 : (struct event_number){0};
    unsigned first = id.number > 0 ? (unsigned)id.number - 1 : 0;
    unsigned end = find_claim_end(turn, first, limit, idle_min_ms);
    unsigned count = 0;
    dialogue_begin(dialogue, "XAUTOCLAIM %s g%u w%u %u " ENTRY_ID_FORMAT " COUNT %u%s",
                   turn->key->name, turn->group_index, turn->worker, idle_min_ms, id.time_ms,
                   id.number, limit, is_delivery ? "" : " JUSTID");
    if (end < turn->key->count) {
        expect_id(turn, end);
    } else {
        text_add(&dialogue->expected, "0-0 ");
    }
    for (unsigned i = first; i < end; i++) {
        if (is_in_state(turn, i, ENTRY_PENDING) && idle_ms(turn, i) >= idle_min_ms) {
            hand_over(turn, i, is_delivery);
            count++;
        }
    }
    text_add(&dialogue->expected, count == 0 ? "[] [] " : "[] ");
    turn->group->has_worker[turn->worker] = true;
    dialogue_command(dialogue);
}

// --- Listing -----------------------------------------------------------------------------------

static void list_pending(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    unsigned idle_min_ms = dialogue_chance(dialogue, 40) ? choose_idle_ms(turn) : 0;
    unsigned limit = 1 + dialogue_below(dialogue, 12);
    bool is_of_worker = dialogue_chance(dialogue, 30);
    unsigned count = 0;
    dialogue_begin(dialogue, "XPENDING %s g%u", turn->key->name, turn->group_index);
    if (idle_min_ms > 0) {
        text_add(&dialogue->request, " IDLE %u", idle_min_ms);
    }
    struct model_range range = streams_add_range(turn->model, turn->key, false);
    text_add(&dialogue->request, " %u", limit);
    if (is_of_worker) {
        text_add(&dialogue->request, " w%u", turn->worker);
    }
    for (unsigned i = 0; i < turn->key->count && count < limit; i++) {
        const struct model_delivery *delivery = &turn->group->deliveries[i];
        if (delivery->state == ENTRY_PENDING && model_range_has(&range, &turn->key->entries[i]) &&
            idle_ms(turn, i) >= idle_min_ms &&
            (!is_of_worker || delivery->worker == turn->worker)) {
            expect_id(turn, i);
            text_add(&dialogue->expected, "w%u ~%" PRId64 ":%" PRIu64 " %u ", delivery->worker,
                     idle_ms_min(turn, i), idle_ms(turn, i) + COMMAND_MS, delivery->count);
            count++;
        }
    }
    text_add(&dialogue->expected, "%s", count == 0 ? "[] " : "");
    dialogue_command(dialogue);
}

struct summary {
    unsigned count;
    unsigned first;
    unsigned last;
    unsigned by_worker[MODEL_WORKERS];
    unsigned workers_count;
    unsigned new_count;
    bool has_gap; // among the new entries
};

static struct summary summarise(const struct turn *turn)
{
    struct summary summary = {0};
    for (unsigned i = 0; i < turn->key->count; i++) {
        if (is_in_state(turn, i, ENTRY_PENDING)) {
            summary.first = summary.count++ == 0 ? i : summary.first;
            summary.last = i;
            summary.by_worker[turn->group->deliveries[i].worker]++;
        }
        bool is_new = is_in_state(turn, i, ENTRY_NEW);
        bool is_deleted =
            i + 1 == turn->key->deleted_max && turn->group->deliveries[i].state == ENTRY_NEW;
        summary.has_gap |= is_deleted || (summary.new_count > 0 && !is_new);
        summary.new_count += is_new;
    }
    for (unsigned worker = 0; worker < MODEL_WORKERS; worker++) {
        summary.workers_count += turn->group->has_worker[worker];
    }
    return summary;
}

static void list_summary(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    const struct summary summary = summarise(turn);
    dialogue_begin(dialogue, "XPENDING %s g%u", turn->key->name, turn->group_index);
    dialogue_send(dialogue, &dialogue->lines[0]);
    text_add(&dialogue->expected, "%u %s", summary.count, summary.count > 0 ? "" : "nil nil nil ");
    if (summary.count > 0) {
        expect_id(turn, summary.first);
        expect_id(turn, summary.last);
    }
    for (unsigned worker = 0; worker < MODEL_WORKERS; worker++) {
        if (summary.by_worker[worker] > 0) {
            text_add(&dialogue->expected, "w%u %u ", worker, summary.by_worker[worker]);
        }
    }
    dialogue_begin(dialogue, "XINFO CONSUMERS %s g%u", turn->key->name, turn->group_index);
    for (unsigned worker = 0; worker < MODEL_WORKERS; worker++) {
        if (turn->group->has_worker[worker]) {
            text_add(&dialogue->expected, "name w%u pending %u idle ? ", worker,
                     summary.by_worker[worker]);
        }
    }
    text_add(&dialogue->expected, "%s", summary.workers_count == 0 ? "[] " : "");
    dialogue_command(dialogue);
}

static void list_groups(const struct turn *turn)
{
    struct dialogue *dialogue = turn->dialogue;
    struct turn each = *turn;
    dialogue_begin(dialogue, "XINFO GROUPS %s", turn->key->name);
    for (unsigned index = 0; index < MODEL_GROUPS; index++) {
        each.group = &turn->key->groups[index];
        if (!each.group->exists) {
            continue;
        }
        const struct summary summary = summarise(&each);
        text_add(&dialogue->expected, "name g%u consumers %u pending %u ? ? ? ? lag ", index,
                 summary.workers_count, summary.count);
        if (summary.has_gap) {
            text_add(&dialogue->expected, "? ");
        } else {
            text_add(&dialogue->expected, "%u ", summary.new_count);
        }
    }
    dialogue_command(dialogue);
}

static void wait_a_while(const struct turn *turn)
{
    world_pass(turn->dialogue->world, dialogue_below(turn->dialogue, 800));
}

static void date_deliveries(struct model_streams *model, unsigned group_index)
{
    for (struct model_key *key = model->keys; key < model->keys + MODEL_KEYS; key++) {
        for (unsigned i = 0; i < key->count; i++) {
            uint64_t *until_ms = &key->groups[group_index].deliveries[i].until_ms;
            *until_ms = *until_ms > 0 ? *until_ms : dialogue_now_ms(model->dialogue);
        }
    }
}

void groups_step(struct model_streams *model, struct model_key *key)
{
    static void (*const STEPS[])(const struct turn *) = {
        read_new,     read_new,     read_new,     read_new,     read_new,     read_new,
        read_pending, read_pending, acknowledge,  acknowledge,  acknowledge,  claim_ids,
        claim_ids,    claim_range,  claim_range,  list_pending, list_pending, list_pending,
        list_summary, list_groups,  wait_a_while, manage,       set_start,
    };
    struct dialogue *dialogue = model->dialogue;
    struct turn turn = {.model = model, .dialogue = dialogue, .key = key};
    turn.group_index = dialogue_chance(dialogue, 20);
    turn.group = &key->groups[turn.group_index];
    turn.worker = dialogue_below(dialogue, MODEL_WORKERS);
    if (turn.group->exists) {
        STEPS[dialogue_below(dialogue, sizeof STEPS / sizeof *STEPS)](&turn);
        date_deliveries(model, turn.group_index);
    } else if (dialogue_chance(dialogue, 90)) {
        set_start(&turn);
    } else {
        dialogue_begin(dialogue, "XPENDING %s g%u", key->name, turn.group_index);
        text_add(&dialogue->expected, "NOGROUP ");
        dialogue_command(dialogue);
    }
}

// --- Restarts ----------------------------------------------------------------------------------

// Pending entries survive a change of the coordinator, with their times to a millisecond or two.
// A worker without entries may or may not, so it is deleted.
static void check_group_after_change(struct turn *turn)
{
    const struct summary summary = summarise(turn);
    for (unsigned i = 0; i < turn->key->count; i++) {
        if (is_in_state(turn, i, ENTRY_PENDING)) {
            turn->group->deliveries[i].since_ms -= CHANGE_SLACK_MS;
            turn->group->deliveries[i].until_ms += CHANGE_SLACK_MS;
        }
    }
    read_new(turn);
    date_deliveries(turn->model, turn->group_index);
    for (unsigned worker = 0; worker < MODEL_WORKERS; worker++) {
        if (summary.by_worker[worker] == 0 && worker != turn->worker) {
            dialogue_begin(turn->dialogue, "XGROUP DELCONSUMER %s g%u w%u", turn->key->name,
                           turn->group_index, worker);
            text_add(&turn->dialogue->expected, "0 ");
            dialogue_command(turn->dialogue);
            turn->group->has_worker[worker] = false;
        }
    }
    list_pending(turn);
}

void groups_check_after_change(void *context)
{
    struct model_streams *model = context;
    struct turn turn = {.model = model, .dialogue = model->dialogue};
    for (turn.key = model->keys; turn.key < model->keys + MODEL_KEYS; turn.key++) {
        for (turn.group_index = 0; turn.group_index < MODEL_GROUPS; turn.group_index++) {
            turn.group = &turn.key->groups[turn.group_index];
            turn.worker = dialogue_below(turn.dialogue, MODEL_WORKERS);
            if (turn.group->exists) {
                check_group_after_change(&turn);
            }
        }
    }
}
