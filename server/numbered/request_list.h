// Lists of numbered requests that are ordered by their serials.
#pragma once

struct list_node;
struct numbered_request;

// Inserts a request that is in no list. The search begins at the end of the list.
void request_list_insert(struct list_node *list, struct numbered_request *request);

// Moves all requests of `from` into `list`.
void request_list_merge(struct list_node *list, struct list_node *from);
