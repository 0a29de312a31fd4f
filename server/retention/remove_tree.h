// REMOVE of a tree: a namespace, and all namespaces that begin with its name and a slash.
#pragma once

#include "proto/model/requests/reply.h"

struct call;
struct retention;
struct tree_removal;

// Takes a request whose arguments have been checked.
void tree_removals_take_request(struct retention *retention, struct call *call);
void tree_removals_turn(struct retention *retention);

// Takes and frees the call with which the tree has had one namespace removed. It holds the reply.
void tree_removal_take_part(struct tree_removal *tree, struct call *part);
