// A question passes the other member's commit like an attempt without events. So it finds the
// produce, or durably shuts out this attempt and all earlier ones. A question is never sent twice:
// if its link ends, the client's next repeat asks again.
//
// This node's own table is read too, although the repeat will pass its commit later. A produce that
// is found there needs no answer from a member that is out of reach.

#include "server/cluster/inquiries.h"

#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/code_probe.h"
#include "server/cluster/cluster_state.h"
#include "server/session/produce/inquiry.h"

enum {
    SEARCHES_MAX = 1024,      // at once; also the unanswered questions on a link, both ways
    LINK_WAIT_MS = 500,       // for a member without a link; scaled by cluster_timeout
    RETIRED_MARGIN_MS = 1000, // for a repeat's way to this node
};

enum witness_state { WITNESS_UNASKED, WITNESS_ASKED, WITNESS_ANSWERED };

// A member that may have got an earlier attempt.
struct witness {
    struct uuid node;
    uint16_t actor;
    enum witness_state state;
    link_id link; // of the question; 0: this node's own table
};

struct tag_search {
    struct list_node link;
    struct inquiry *inquiry; // its verdict is the worst so far
    uint64_t token;
    uint32_t count;
    struct witness witnesses[LINKS_MAX + 1];
};

// A question in the store.
struct lookup {
    struct append append;
    struct cluster *cluster;
    struct peer *peer; // that has asked; NULL: this node
    uint64_t token;
};

void inquiries_init(struct inquiries *inquiries, struct cluster *cluster)
{
    *inquiries = (struct inquiries){.cluster = cluster, .due = INSTANT_NEVER};
    list_init(&inquiries->queued);
    list_init(&inquiries->searches);
    list_init(&inquiries->counting);
}

static struct inquiry *inquiry_of(struct list_node *link)
{
    return container_of(link, struct inquiry, letter.link);
}

// --- Verdicts ----------------------------------------------------------------------------------

// A member that is out of reach may still have the produce, so LATER outranks UNSETTLED.
static void note_doubt(struct inquiry *inquiry, enum tag_verdict verdict, uint16_t actor,
                       const char *text)
{
    if (inquiry->verdict != TAG_FOUND && verdict > inquiry->verdict) {
        inquiry->verdict = verdict;
        reason_set(&inquiry->letter.reason, 0, "actor %u %s", actor, text);
    }
}

static void note_answer(struct inquiries *inquiries, link_id link,
                        const struct peer_tag_answer *answer)
{
    LIST_FOR_EACH(&inquiries->searches, each)
    {
        struct tag_search *search = container_of(each, struct tag_search, link);
        for (uint32_t i = 0; search->token == answer->token && i < search->count; i++) {
            struct witness *witness = &search->witnesses[i];
            if (witness->state != WITNESS_ASKED || witness->link != link) {
                continue;
            }
            witness->state = WITNESS_ANSWERED;
            if (answer->verdict == TAG_FOUND) {
                search->inquiry->verdict = TAG_FOUND;
                search->inquiry->id = answer->first;
                search->inquiry->count = answer->count;
            } else if (link != 0) {
                note_doubt(search->inquiry, answer->verdict, witness->actor,
                           answer->verdict == TAG_LATER ? "cannot tell yet"
                                                        : "cannot tell any more");
            }
            return;
        }
    }
}

// --- Being asked -------------------------------------------------------------------------------

static bool begin_lookup(struct cluster *cluster, struct peer *peer, enum append_kind kind,
                         const struct peer_tag *question)
{
    struct lookup *lookup = malloc(sizeof *lookup);
    if (!lookup) {
        return false;
    }
    const struct append_tag tag = {
        .attempt = question->attempt,
        .digest = question->digest,
        .sent_ms = (int64_t)service_uptime_ms(cluster->service) - question->age_ms,
    };
    *lookup = (struct lookup){.append = {.kind = kind, .tag = tag},
                              .cluster = cluster,
                              .peer = peer,
                              .token = question->token};
    service_append(cluster->service, &lookup->append, APPEND_OF_INQUIRY);
    return true;
}

static void send_answer(struct peer *peer, struct peer_tag_answer answer)
{
    peer_send(peer, &(struct peer_message){.kind = PEER_TAG_ANSWER, .tag_answer = answer});
}

// A node that has just started may yet learn that its disk has lost events. So it only tells of the
// produces that it has.
void inquiries_take_question(struct peer *peer, const struct peer_tag *question)
{
    struct cluster *cluster = peer->cluster;
    bool is_sure = atomic_load(&cluster->node->view.may_produce);
    if (!peer_is_member_link(peer) || peer->tags_looked_up >= SEARCHES_MAX ||
        !begin_lookup(cluster, peer, is_sure ? APPEND_SHUT_OUT : APPEND_FIND_TAG, question)) {
        send_answer(peer, (struct peer_tag_answer){question->token, TAG_LATER});
        return;
    }
    peer->tags_looked_up++;
    peer->in_flight++;
}

static enum tag_verdict verdict_of(const struct append *append)
{
    if (append->result == STORE_REPEATED) {
        return TAG_FOUND;
    }
    if (append->result < 0 || append->kind == APPEND_FIND_TAG) {
        return TAG_LATER;
    }
    return append->result == 0 ? TAG_ABSENT : TAG_UNSETTLED;
}

void inquiries_appended(struct append *append)
{
    struct lookup *lookup = container_of(append, struct lookup, append);
    const struct peer_tag_answer answer = {
        .token = lookup->token,
        .verdict = verdict_of(append),
        .first = {.counter = append->first, .actor = append->actor},
        .count = append->events,
    };
    if (lookup->peer) {
        lookup->peer->tags_looked_up--;
        send_answer(lookup->peer, answer);
        peer_landed(lookup->peer);
    } else {
        note_answer(&lookup->cluster->inquiries, 0, &answer);
    }
    free(lookup);
}

// --- Asking ------------------------------------------------------------------------------------

void inquiries_take_answer(struct peer *peer, const struct peer_tag_answer *answer)
{
    peer->tags_asked -= peer->tags_asked > 0;
    const struct event_id last = {answer->first.counter + answer->count - 1, answer->first.actor};
    if (answer->verdict == TAG_FOUND &&
        !replica_may_relay(peer->cluster->replica, peer->id, last)) {
        peer_end(peer, REFUSAL_COUNTER, "a repeat was answered with an impossible counter");
        return;
    }
    note_answer(&peer->cluster->inquiries, peer->id, answer);
}

static void add_witness(struct tag_search *search, const struct replica_member *member,
                        bool is_large)
{
    if (search->count > LINKS_MAX || (is_large && !member->is_self && member->link == 0)) {
        note_doubt(search->inquiry, TAG_LATER, member->actor, "has no link to this node");
    } else {
        search->witnesses[search->count++] =
            (struct witness){.node = member->node, .actor = member->actor};
    }
}

static void list_witnesses(const struct inquiries *inquiries, struct tag_search *search)
{
    const struct replica *replica = inquiries->cluster->replica;
    struct inquiry *inquiry = search->inquiry;
    const struct produce_tag *tag = &inquiry->tag;
    const struct instant sent =
        instant_add(inquiry->arrived, duration_ms(-(int64_t)tag->age_ms - RETIRED_MARGIN_MS));
    bool is_large = tag->nodes_count == 0 && replica_active_count(replica) > LINKS_MAX;
    uint32_t known = 0; // a bit for each node of the tag
    for (uint32_t i = 0; i < replica_members_count(replica); i++) {
        struct replica_member member;
        replica_member_at(replica, i, &member);
        for (uint32_t k = 0; member.state != MEMBER_GONE && k < tag->nodes_count; k++) {
            known |= (uint32_t)uuid_equal(&tag->nodes[k], &member.node) << k;
        }
        if (member.is_series || (tag->nodes_count > 0 && !produce_tag_names(tag, &member.node))) {
            continue;
        }
        if (member.state != MEMBER_GONE) {
            add_witness(search, &member, is_large);
        } else if (tag->nodes_count == 0 && instant_reached(sent, inquiries->retired_at)) {
            note_doubt(inquiry, TAG_LATER, member.actor, "may have been retired since");
        }
    }
    if (known != (1U << tag->nodes_count) - 1 && inquiry->verdict == TAG_ABSENT) {
        inquiry->verdict = TAG_UNSETTLED;
        reason_set(&inquiry->letter.reason, 0, "its node is retired, or is not a member");
    }
}

static struct peer *peer_of_node(const struct cluster *cluster, const struct uuid *node)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    for (uint32_t i = 0; i < count; i++) {
        if (uuid_equal(&links[i].node, node)) {
            struct peer *peer = cluster_peer(cluster, links[i].id);
            return peer && peer->state == PEER_LINKED ? peer : NULL;
        }
    }
    return NULL;
}

static void ask_witness(struct cluster *cluster, struct tag_search *search, struct witness *witness)
{
    struct inquiry *inquiry = search->inquiry;
    int64_t waited_ms = (cluster->service->now.ns - inquiry->arrived.ns) / duration_ms(1).ns;
    const struct peer_tag question = {
        .token = search->token,
        .attempt = inquiry->tag.attempt,
        .age_ms = (uint32_t)MIN(inquiry->tag.age_ms + MAX(waited_ms, 0), UINT32_MAX),
        .digest = inquiry->digest,
    };
    if (uuid_equal(&witness->node, &node_identity(cluster->node)->node)) {
        bool is_asked = begin_lookup(cluster, NULL, APPEND_FIND_TAG, &question);
        witness->state = is_asked ? WITNESS_ASKED : WITNESS_ANSWERED;
        return;
    }
    struct peer *peer = peer_of_node(cluster, &witness->node);
    if (peer && !peer_knows_tags(peer)) {
        witness->state = WITNESS_ANSWERED;
        note_doubt(inquiry, TAG_UNSETTLED, witness->actor,
                   "runs an older version, and cannot tell");
    } else if (peer && peer->tags_asked < SEARCHES_MAX) {
        CODE_PROBE(true, "a repeat asks another member");
        witness->state = WITNESS_ASKED;
        witness->link = peer->id;
        peer->tags_asked++;
        peer_send(peer, &(struct peer_message){.kind = PEER_TAG, .tag = question});
    }
}

// Until when the search waits for this witness.
static struct instant patience_for(const struct cluster *cluster, const struct tag_search *search,
                                   const struct witness *witness)
{
    const struct peer *peer = witness->link != 0 ? cluster_peer(cluster, witness->link) : NULL;
    if (cluster->is_over || (witness->link != 0 && (!peer || peer->state != PEER_LINKED))) {
        return cluster->service->now;
    }
    int64_t ms = witness->state == WITNESS_ASKED ? CLUSTER_TIMEOUT_MS_DEFAULT : LINK_WAIT_MS;
    return instant_add(search->inquiry->arrived, node_timeout(cluster->node, ms));
}

// Returns whether the search has ended.
static bool advance_search(struct inquiries *inquiries, struct tag_search *search)
{
    struct cluster *cluster = inquiries->cluster;
    struct inquiry *inquiry = search->inquiry;
    bool is_open = false;
    if (inquiry->verdict == TAG_FOUND || atomic_load(&inquiry->is_abandoned)) {
        return true;
    }
    for (struct witness *witness = search->witnesses; witness < search->witnesses + search->count;
         witness++) {
        if (witness->state == WITNESS_UNASKED && !cluster->is_over) {
            ask_witness(cluster, search, witness);
        }
        if (witness->state == WITNESS_ANSWERED) {
            continue;
        }
        struct instant until = patience_for(cluster, search, witness);
        if (instant_reached(until, cluster->service->now)) {
            witness->state = WITNESS_ANSWERED;
            note_doubt(inquiry, TAG_LATER, witness->actor, "is out of reach");
        } else {
            inquiries->due = instant_earlier(inquiries->due, until);
            is_open = true;
        }
    }
    return !is_open;
}

static void return_letter(struct inquiries *inquiries, struct inquiry *inquiry)
{
    list_remove(&inquiry->letter.link);
    letter_reply(inquiries->cluster->node, &inquiry->letter);
}

static void step_search(struct inquiries *inquiries, struct tag_search *search)
{
    if (advance_search(inquiries, search)) {
        return_letter(inquiries, search->inquiry);
        list_remove(&search->link);
        inquiries->searches_count--;
        free(search);
    }
}

static void begin_search(struct inquiries *inquiries, struct inquiry *inquiry)
{
    struct tag_search *search = malloc(sizeof *search);
    if (!search) {
        note_doubt(inquiry, TAG_LATER, node_actor(inquiries->cluster->node), "is out of memory");
        return_letter(inquiries, inquiry);
        return;
    }
    *search = (struct tag_search){.inquiry = inquiry, .token = ++inquiries->last_token};
    list_remove(&inquiry->letter.link);
    list_init(&search->link);
    list_append(&inquiries->searches, &search->link);
    inquiries->searches_count++;
    list_witnesses(inquiries, search);
    step_search(inquiries, search);
}

// --- Counting copies ---------------------------------------------------------------------------

static void count_holders(struct inquiries *inquiries)
{
    const struct cluster *cluster = inquiries->cluster;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    LIST_FOR_EACH(&inquiries->counting, link)
    {
        struct inquiry *inquiry = inquiry_of(link);
        inquiry->nodes =
            version_vector_covers(store_port_vector(cluster->service->port), inquiry->id);
        for (uint32_t i = 0; i < count; i++) {
            inquiry->nodes += links[i].held && version_vector_covers(links[i].held, inquiry->id);
        }
        if (inquiry->nodes >= inquiry->replicas || atomic_load(&inquiry->is_abandoned) ||
            instant_reached(inquiry->until, cluster->service->now) || cluster->is_over) {
            return_letter(inquiries, inquiry);
        } else {
            inquiries->due = instant_earlier(inquiries->due, inquiry->until);
        }
    }
}

// --- Turns -------------------------------------------------------------------------------------

void inquiries_take_letter(struct inquiries *inquiries, struct letter *letter)
{
    const struct inquiry *inquiry = container_of(letter, struct inquiry, letter);
    list_append(inquiry->tag.attempt.first != 0 ? &inquiries->queued : &inquiries->counting,
                &letter->link);
    if (inquiries->cluster->is_over) {
        inquiries_turn(inquiries);
    }
}

void inquiries_turn(struct inquiries *inquiries)
{
    const struct cluster *cluster = inquiries->cluster;
    uint32_t retired_count =
        replica_members_count(cluster->replica) - replica_active_count(cluster->replica);
    if (retired_count != inquiries->retired_count) {
        inquiries->retired_count = retired_count;
        inquiries->retired_at = cluster->service->now;
    }
    inquiries->due = INSTANT_NEVER;
    LIST_FOR_EACH(&inquiries->searches, link)
    {
        step_search(inquiries, container_of(link, struct tag_search, link));
    }
    while (!list_is_empty(&inquiries->queued) && inquiries->searches_count < SEARCHES_MAX) {
        begin_search(inquiries, inquiry_of(inquiries->queued.next));
    }
    if (!list_is_empty(&inquiries->counting)) {
        count_holders(inquiries);
    }
}
