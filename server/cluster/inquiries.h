// The first loop's part of repeats: it asks the members that may have got an earlier attempt, and
// answers their questions (server/session/produce/inquiry.h).
#pragma once

#include "proto/base/instant.h"
#include "proto/base/list.h"
#include "proto/model/cluster/peer_message.h"

struct append;
struct cluster;
struct letter;
struct peer;

struct inquiries {
    struct cluster *cluster;
    struct list_node queued;   // letters with a tag, the oldest first
    struct list_node searches; // of the letters that have left that list
    uint32_t searches_count;
    struct list_node counting; // letters without a tag
    uint64_t last_token;
    uint32_t retired_count;
    struct instant retired_at; // when this node last learnt of a retired member
    struct instant due;        // of the next turn
};

void inquiries_init(struct inquiries *inquiries, struct cluster *cluster);

// Takes over the letter, and returns it in a later turn. After the cluster's end, at once.
void inquiries_take_letter(struct inquiries *inquiries, struct letter *letter);

// Each turn, and once after the cluster's end.
void inquiries_turn(struct inquiries *inquiries);

void inquiries_take_question(struct peer *peer, const struct peer_tag *question);
void inquiries_take_answer(struct peer *peer, const struct peer_tag_answer *answer);
void inquiries_appended(struct append *append);
