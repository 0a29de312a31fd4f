// Consumers of durable subscriptions, as the session that they belong to sees them: what a client
// says goes to the first loop by letters, what the group says comes back the same way
// (docs/internals/groups.md).
#pragma once

#include "proto/base/list.h"
#include "proto/model/requests/request.h"
#include "server/session/service.h"

struct consumer;
struct letter;
struct node;
struct attachment;

// Requests, admitted: answered now or later, once.
void consumer_attach(struct session *session, const struct request *request);
void consumer_ack(struct session *session, const struct request *request); // or NACK, EXTEND

struct consumer *session_consumer(const struct session *session, uint64_t id); // NULL: none
void consumer_add_credit(struct consumer *consumer, uint64_t bytes);           // 0: nothing

// The client wants no more. END follows the answers to the ACKs and NACKs before it.
void consumer_stop(struct consumer *consumer);
void consumers_answered(struct session *session); // an answer was taken: those that wait may end

void consumers_close(struct session *session);     // the session ends
void consumers_shut_down(struct session *session); // the node does

// What the session may do has changed: ends them, so that the client attaches them anew, if it may.
void consumers_attach_anew(struct session *session);

// The node is retired: ends the consumers and the waiting takes, so that clients use another node.
void consumers_send_away(struct session *session);

// The next item of one that was in the list of those that are ready. False: it has none.
bool consumer_take(struct list_node *ready_link, struct session_item *item_out);

// What the group has said, to those whose service this is. Each turn.
void letters_deliver(struct service *service);

// The first loop alone: where it keeps what it knows of the consumer; NULL at first.
struct attachment *consumer_attachment(const struct consumer *consumer);
void consumer_set_attachment(struct consumer *consumer, struct attachment *attachment);
