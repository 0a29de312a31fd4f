// libweir: produce events to a weir cluster, and consume them, from C or C++.
//
// The library has two layers. The core does no I/O and reads no clock, so it fits any event loop:
// you pass in received bytes, and take out notices, bytes to send, and the time of the next call
// (weir_new, weir/connection.h). The blocking layer has a socket of its own (weir_open,
// weir/blocking.h). Producing, subscribing and everything else works the same way in both.
//
// Programs only include this file. Its parts, in the order in which to read them:
//
//   weir/outcomes.h    errors and their texts
//   weir/values.h      ids, names, attributes, events
//   weir/client.h      weir_new, weir_free, the options
//   weir/produce.h     weir_produce, weir_respond, weir_flush
//   weir/subscribe.h   weir_subscribe, weir_cursor
//   weir/attach.h      weir_attach, weir_ack: durable subscriptions, and requests about them
//   weir/request.h     weir_get, weir_last, weir_status, weir_cluster, and other questions
//   weir/access.h      weir_access: tokens and their rights
//   weir/timers.h      weir_timers_list, weir_timers_cancel: events that appear later
//   weir/retention.h   weir_remove, weir_retention: removing events
//   weir/follower.h    weir_followers_show: the state of workers, links, backups and others
//   weir/notice.h      weir_next: what has happened
//   weir/blocking.h    weir_open, weir_wait_next: for simple programs
//   weir/connection.h  weir_want, weir_tick: for event loops
//   weir/msgpack.h     weir_pack_map, weir_unpack: data as msgpack
//
// Threads: there is no global state. Use a struct weir, and everything you got from it, in one
// thread at a time. Different clients are independent of each other.
//
// Outcomes: functions return int: 0 for success; a positive outcome that is not an error; or a
// negative enum weir_err. A function returns only the outcomes in its description. Outputs are
// written only on success. WEIR_ERR_MEMORY leaves everything as it was.
//
// Texts are UTF-8. Arguments are copied unless the description says otherwise. Everything from the
// network is checked: no bytes can make the library abort. Wrong calls can, such as a NULL where
// none is allowed, or reporting more sent bytes than there were.
//
// Compatibility: structs that you fill in begin with their size; leave the other members zero for
// the defaults (C: `= {.size = sizeof options}`; C++: `weir_options options{}; options.size =
// sizeof options;`). Structs that the library fills in are passed as pointers and may grow. Enums
// may get more values: ignore notices of kinds you do not know. A program runs with this version of
// the library and with later ones.
#pragma once

#include "weir/access.h"
#include "weir/attach.h"
#include "weir/blocking.h"
#include "weir/client.h"
#include "weir/connection.h"
#include "weir/follower.h"
#include "weir/msgpack.h"
#include "weir/notice.h"
#include "weir/outcomes.h"
#include "weir/produce.h"
#include "weir/request.h"
#include "weir/retention.h"
#include "weir/subscribe.h"
#include "weir/timers.h"
#include "weir/transaction.h"
#include "weir/values.h"
