// Functions shared by the replica's files: queuing actions, scratch memory for one step, requests
// to other members, and version vectors with a hash for each entry.
//
// Memory of a step is a chain of blocks, so that what was handed out never moves. A step begins by
// giving back all but one block; that one is kept, for most steps need none or little.

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/message.h"
#include "replication/replica_state.h"

enum { ARENA_BLOCK_BYTES = 16 * 1024, ARENA_KEPT_BYTES_MAX = 256 * 1024 };

bool holds_frontier(const struct replica *replica, const struct member *member)
{
    if (!member->is_sealed || IS_PLANTED(PLANTED_RETIRED_BEFORE_SEAL)) {
        return !member->is_retired;
    }
    return version_vector_get(&replica->held, member->actor) < member->seal;
}

// --- Actions -----------------------------------------------------------------------------------

struct replica_action *push(struct replica *replica, enum replica_action_kind kind)
{
    struct replica_actions *actions = replica->actions;
    assert(actions && actions->count < REPLICA_ACTIONS_MAX);
    struct replica_action *action = &actions->items[actions->count++];
    memset(action, 0, sizeof *action);
    action->kind = kind;
    return action;
}

bool has_room(const struct replica *replica)
{
    return replica->actions &&
           replica->actions->count + ACTIONS_PER_CALL <= REPLICA_ACTIONS_MAX - ACTIONS_RESERVED;
}

void push_send(struct replica *replica, struct link *link, const struct peer_message *message)
{
    if (link->is_ended) {
        return;
    }
    struct replica_action *action = push(replica, REPLICA_SEND);
    action->send.link = link->id;
    action->send.message = *message;
    *(message->kind == PEER_HEARTBEAT ? &link->heartbeat : &link->said) = replica->now;
}

void push_drop(struct replica *replica, link_id id, enum peer_refusal refusal, const char *format,
               ...)
{
    struct link *link = link_find(replica, id);
    if (link && link->is_ended) {
        return;
    }
    if (link) {
        link->is_ended = true;
        link->is_refused = refusal != 0;
    }
    struct replica_action *action = push(replica, REPLICA_DROP);
    action->drop.link = id;
    action->drop.refusal = refusal;
    va_list list;
    va_start(list, format);
    message_format_list(action->drop.text.text, sizeof action->drop.text.text, format, list);
    va_end(list);
    if (link) {
        message_format(link->why_ended, sizeof link->why_ended, "%s", action->drop.text.text);
    }
}

bool push_record(struct replica *replica, const char *name, uint16_t actor, const void *value,
                 size_t length)
{
    size_t key_length = strlen(name) + (actor != 0 ? 2 : 0);
    uint8_t *key = step_alloc(replica, key_length + length);
    if (!key) {
        return false;
    }
    memcpy(key, name, strlen(name));
    if (actor != 0) {
        store_be16(key + key_length - 2, actor);
    }
    if (length > 0) {
        memcpy(key + key_length, value, length);
    }
    push(replica, REPLICA_RECORD)->record = (struct replica_record){
        .key = bytes_of(key, key_length), .value = bytes_of(key + key_length, length)};
    return true;
}

uint16_t record_actor(struct bytes key, const char *name)
{
    size_t length = strlen(name);
    bool is_it = key.length == length + 2 && memcmp(key.data, name, length) == 0;
    return is_it ? load_be16(key.data + length) : 0;
}

void push_report(struct replica *replica, enum replica_severity severity, const char *format, ...)
{
    struct replica_action *action = push(replica, REPLICA_REPORT);
    action->report.severity = severity;
    va_list list;
    va_start(list, format);
    message_format_list(action->report.text.text, sizeof action->report.text.text, format, list);
    va_end(list);
}

void push_answer(struct replica *replica, uint64_t token, int result, const char *format, ...)
{
    struct replica_action *action = push(replica, REPLICA_ANSWER);
    action->answer.token = token;
    action->answer.result = result;
    va_list list;
    va_start(list, format);
    message_format_list(action->answer.text.text, sizeof action->answer.text.text, format, list);
    va_end(list);
}

// --- Memory of a step --------------------------------------------------------------------------

void arena_reset(struct replica *replica)
{
    struct arena_block *block = replica->arena;
    struct arena_block *kept = NULL;
    while (block) {
        struct arena_block *next = block->next;
        if (!kept && block->capacity <= ARENA_KEPT_BYTES_MAX) {
            kept = block;
        } else {
            free(block);
        }
        block = next;
    }
    if (kept) {
        kept->next = NULL;
        kept->length = 0;
    }
    replica->arena = kept;
}

void arena_free(struct replica *replica)
{
    while (replica->arena) {
        struct arena_block *next = replica->arena->next;
        free(replica->arena);
        replica->arena = next;
    }
}

void *step_alloc(struct replica *replica, size_t length)
{
    length = (length + 15) & ~(size_t)15;
    struct arena_block *block = replica->arena;
    if (!block || block->capacity - block->length < length) {
        size_t capacity = length > ARENA_BLOCK_BYTES ? length : ARENA_BLOCK_BYTES;
        block = malloc(sizeof *block + capacity);
        if (!block) {
            return NULL;
        }
        *block = (struct arena_block){.next = replica->arena, .capacity = capacity};
        replica->arena = block;
    }
    void *memory = block->bytes + block->length;
    block->length += length;
    return memory;
}

// --- Vectors with hashes -----------------------------------------------------------------------

static uint32_t strands_index(const struct version_vector *vector, uint16_t actor)
{
    uint32_t low = 0;
    uint32_t high = vector->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (vector->entries[middle].actor < actor) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

int strands_set(struct version_vector *vector, struct hash128 **hashes, uint32_t *hashes_capacity,
                uint16_t actor, uint64_t counter, const struct hash128 *hash)
{
    uint32_t i = strands_index(vector, actor);
    uint32_t count = vector->count;
    bool is_there = i < count && vector->entries[i].actor == actor;
    if (!is_there && counter > 0 && count == *hashes_capacity) {
        uint32_t capacity = count < 4 ? 8 : 2 * count;
        struct hash128 *grown = realloc(*hashes, capacity * sizeof *grown);
        if (!grown) {
            return ERR_MEMORY;
        }
        *hashes = grown;
        *hashes_capacity = capacity;
    }
    int err = version_vector_set(vector, actor, counter);
    if (err) {
        return err;
    }
    struct hash128 *at = *hashes + i;
    if (vector->count > count) {
        memmove(at + 1, at, (count - i) * sizeof *at);
    } else if (vector->count < count) {
        memmove(at, at + 1, (count - i - 1) * sizeof *at);
    }
    if (counter > 0) {
        *at = *hash;
    }
    return 0;
}

struct hash128 strands_hash(const struct version_vector *vector, const struct hash128 *hashes,
                            uint16_t actor)
{
    uint32_t i = strands_index(vector, actor);
    bool is_there = i < vector->count && vector->entries[i].actor == actor;
    return is_there ? hashes[i] : (struct hash128){0};
}

struct hash128 head_hash(const struct replica *replica, uint16_t actor)
{
    return strands_hash(&replica->held, replica->hashes, actor);
}

// --- Links and questions -----------------------------------------------------------------------

struct link *link_find(const struct replica *replica, link_id id)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        if (replica->links[i].id == id) {
            return (struct link *)&replica->links[i];
        }
    }
    return NULL;
}

struct link *link_of_node(const struct replica *replica, const struct uuid *node)
{
    const struct link *found = NULL;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (!link->is_ended && uuid_equal(&link->node, node) && (!found || found->is_copy)) {
            found = link;
        }
    }
    return (struct link *)found;
}

struct link *link_of_actor(const struct replica *replica, uint16_t actor)
{
    const struct link *found = NULL;
    for (uint32_t i = 0; actor != 0 && i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (!link->is_ended && link->actor == actor && (!found || found->is_copy)) {
            found = link;
        }
    }
    return (struct link *)found;
}

bool link_speaks_for(const struct link *link, uint16_t actor)
{
    return !link->is_ended && !link->is_newcomer && !(link->is_copy && link->actor == actor);
}

uint64_t ask_send(struct replica *replica, struct link *link, struct peer_ask *question)
{
    struct ask *ask = replica->asks;
    while (ask < replica->asks + ASKS_MAX && ask->token != 0) {
        ask++;
    }
    if (ask == replica->asks + ASKS_MAX || link->is_ended) {
        return 0;
    }
    question->token = ++replica->token_next;
    *ask = (struct ask){
        .token = question->token,
        .link = link->id,
        .kind = question->kind,
        .actor = question->actor,
    };
    struct peer_message message = {.kind = PEER_ASK, .ask = *question};
    push_send(replica, link, &message);
    return question->token;
}

uint64_t ask_for_retirement(struct replica *replica, uint16_t actor)
{
    struct peer_ask question = {.kind = ASK_RETIRE, .actor = actor, .node = replica->config.node};
    // Not always the same member: it may be unable to retire anybody.
    uint64_t first =
        replica->links_count > 0 ? random_below(&replica->random, replica->links_count) : 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[(first + i) % replica->links_count];
        const struct member *member = membership_of_node(&replica->members, &link->node);
        // In a rescue, this node may lack the admissions of all members that are left.
        bool is_active = member ? !member->is_retired : !link->is_newcomer && link->actor != 0;
        if (!link->is_ended && !link->is_copy && is_active) {
            return ask_send(replica, link, &question);
        }
    }
    return 0;
}

struct ask *ask_find(const struct replica *replica, uint64_t token)
{
    for (uint32_t i = 0; token != 0 && i < ASKS_MAX; i++) {
        if (replica->asks[i].token == token) {
            return (struct ask *)&replica->asks[i];
        }
    }
    return NULL;
}

void ask_free(struct ask *ask)
{
    *ask = (struct ask){0};
}

void answer_send(struct replica *replica, struct link *link, const struct peer_answer *answer)
{
    struct peer_message message = {.kind = PEER_ANSWER, .answer = *answer};
    push_send(replica, link, &message);
}

void answer_text(struct replica *replica, struct link *link, uint64_t token,
                 enum peer_answer_result result, const char *text)
{
    size_t length = strlen(text);
    uint8_t *copy = step_alloc(replica, length);
    struct peer_answer answer = {.token = token, .result = result};
    if (copy) {
        memcpy(copy, text, length);
        answer.text = bytes_of(copy, length);
    }
    answer_send(replica, link, &answer);
}

uint64_t forking_look_up(struct replica *replica, uint16_t actor, uint64_t counter)
{
    struct replica_action *action = push(replica, REPLICA_LOOK_UP);
    action->look_up.token = ++replica->forking.look_up_next;
    action->look_up.actor = actor;
    action->look_up.counter = counter;
    return action->look_up.token;
}
