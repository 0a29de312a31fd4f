// What is asked for and how it is answered, each as in struct http_route; the table is in routes.c.
#pragma once

#include "server/frontend/http/http.h"

// produce.c: POST /events and /events/PATH
int http_produce(struct http *http, struct http_request *request);
void http_produce_take(struct http *http, struct session_item *item);
void http_produce_end(struct http *http);

// transaction.c: POST /transactions
int http_transact(struct http *http, struct http_request *request);
void http_transact_take(struct http *http, struct session_item *item);
void http_transact_end(struct http *http);

// read.c: GET /events and /events/PATH; stream.c: the answer
int http_read(struct http *http, struct http_request *request);
void http_stream_take(struct http *http, struct session_item *item);
bool http_stream_make_more(struct http *http);
void http_stream_end(struct http *http);

// event.c: GET /event/ID
int http_event(struct http *http, struct http_request *request);
void http_event_take(struct http *http, struct session_item *item);
bool http_event_make_more(struct http *http);
void http_event_end(struct http *http);

// remove.c: DELETE /event/ID, /events and /events/PATH
int http_remove_event(struct http *http, struct http_request *request);
int http_remove_events(struct http *http, struct http_request *request);
void http_remove_take(struct http *http, struct session_item *item);
void http_remove_end(struct http *http);
int http_erase(struct http *http, struct http_request *request);
void http_erase_take(struct http *http, struct session_item *item);

// timers.c: GET /timers, GET and DELETE /timers/ID
int http_timers_list(struct http *http, struct http_request *request);
int http_timer_show(struct http *http, struct http_request *request);
void http_timers_take(struct http *http, struct session_item *item);
bool http_timers_make_more(struct http *http);
int http_timer_cancel(struct http *http, struct http_request *request);
void http_timer_cancel_take(struct http *http, struct session_item *item);
void http_timers_end(struct http *http);

// subscriptions.c: /subscriptions, /subscriptions/NAME and its /reset
int http_subscriptions_list(struct http *http, struct http_request *request);
int http_subscription_show(struct http *http, struct http_request *request);
int http_subscription_create(struct http *http, struct http_request *request);
int http_subscription_tune(struct http *http, struct http_request *request);
int http_subscription_reset(struct http *http, struct http_request *request);
int http_subscription_delete(struct http *http, struct http_request *request);
void http_subscriptions_take(struct http *http, struct session_item *item);
void http_subscriptions_end(struct http *http);

// parked.c: POST /subscriptions/NAME/retry and /discard
int http_retry(struct http *http, struct http_request *request);
void http_retry_take(struct http *http, struct session_item *item);
int http_discard(struct http *http, struct http_request *request);
void http_discard_take(struct http *http, struct session_item *item);

// replay.c: POST /subscriptions/NAME/replay
int http_replay(struct http *http, struct http_request *request);
void http_replay_take(struct http *http, struct session_item *item);
void http_replay_end(struct http *http);

// next.c: POST /subscriptions/NAME/next
int http_next(struct http *http, struct http_request *request);
void http_next_take(struct http *http, struct session_item *item);
bool http_next_make_more(struct http *http);
void http_next_end(struct http *http);

// settle.c: POST /subscriptions/NAME/ack, /nack, /park, /extend and /return
int http_ack(struct http *http, struct http_request *request);
int http_nack(struct http *http, struct http_request *request);
int http_park(struct http *http, struct http_request *request);
int http_extend(struct http *http, struct http_request *request);
int http_return(struct http *http, struct http_request *request);
void http_settle_take(struct http *http, struct session_item *item);
void http_settle_end(struct http *http);

// followers.c: GET /followers, POST /followers/NAME/report
int http_followers(struct http *http, struct http_request *request);
void http_followers_take(struct http *http, struct session_item *item);
void http_followers_end(struct http *http);
int http_follower_report(struct http *http, struct http_request *request);
void http_follower_report_take(struct http *http, struct session_item *item);

// policies.c: PUT and DELETE /retention
int http_policy_set(struct http *http, struct http_request *request);
int http_policy_delete(struct http *http, struct http_request *request);
void http_policy_take(struct http *http, struct session_item *item);

// token_list.c: GET /tokens
int http_tokens(struct http *http, struct http_request *request);
void http_tokens_take(struct http *http, struct session_item *item);
void http_tokens_end(struct http *http);

// tokens.c: /tokens/NAME, its /rights, /expiry and /connections
int http_token_add(struct http *http, struct http_request *request);
int http_token_set_rights(struct http *http, struct http_request *request);
int http_token_set_expiry(struct http *http, struct http_request *request);
int http_token_set_limit(struct http *http, struct http_request *request);
int http_token_remove(struct http *http, struct http_request *request);
void http_token_take(struct http *http, struct session_item *item);

// login_list.c: GET /logins
int http_logins(struct http *http, struct http_request *request);
void http_logins_take(struct http *http, struct session_item *item);

// clients.c: GET /clients
int http_clients(struct http *http, struct http_request *request);
void http_clients_take(struct http *http, struct session_item *item);

// metrics.c: GET /metrics
int http_metrics(struct http *http, struct http_request *request);
void http_metrics_take(struct http *http, struct session_item *item);
void http_metrics_begin(struct http *http);
bool http_metrics_make_more(struct http *http);
void http_metrics_end(struct http *http);

// info.c: GET /livez, /readyz, /status, /cluster, /retention, /namespaces
int http_retention(struct http *http, struct http_request *request);
void http_retention_take(struct http *http, struct session_item *item);
int http_alive(struct http *http, struct http_request *request);
int http_ready(struct http *http, struct http_request *request);
int http_status(struct http *http, struct http_request *request);
void http_status_take(struct http *http, struct session_item *item);
int http_cluster(struct http *http, struct http_request *request);
void http_cluster_take(struct http *http, struct session_item *item);
int http_namespaces(struct http *http, struct http_request *request);
void http_namespaces_take(struct http *http, struct session_item *item);
void http_namespaces_end(struct http *http);

// namespace_total.c: GET /namespaces/total
int http_namespace_total(struct http *http, struct http_request *request);
void http_namespace_total_take(struct http *http, struct session_item *item);
void http_namespace_total_end(struct http *http);

// console.c: GET / and /console/FILE
int http_console(struct http *http, struct http_request *request);
