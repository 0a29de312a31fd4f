// The handlers that the table in commands.c names.
#pragma once

#include "server/frontend/resp/resp.h"

// meilies.c, meilies_subscribe.c
extern const struct resp_handler RESP_MEILIES_PUBLISH;
extern const struct resp_handler RESP_MEILIES_LAST_NUMBER;
extern const struct resp_handler RESP_MEILIES_STREAM_NAMES;
extern const struct resp_handler RESP_MEILIES_SUBSCRIBE;

// eventflow_add.c, eventflow_read.c, eventflow_status.c
extern const struct resp_handler RESP_EVENTFLOW_ADD;
extern const struct resp_handler RESP_EVENTFLOW_GET;
extern const struct resp_handler RESP_EVENTFLOW_GETALL;
extern const struct resp_handler RESP_EVENTFLOW_CHECKSUM;
extern const struct resp_handler RESP_EVENTFLOW_LISTSTREAMS;
extern const struct resp_handler RESP_EVENTFLOW_EVENTCOUNT;
extern const struct resp_handler RESP_EVENTFLOW_STREAMCOUNT;
extern const struct resp_handler RESP_EVENTFLOW_SIZE;
extern const struct resp_handler RESP_EVENTFLOW_UPTIME;
extern const struct resp_handler RESP_EVENTFLOW_VERSION;

// xadd.c, xtrim.c, del.c, transaction.c
extern const struct resp_handler RESP_XADD;
extern const struct resp_handler RESP_XTRIM;
extern const struct resp_handler RESP_XDEL;
extern const struct resp_handler RESP_DEL;
extern const struct resp_handler RESP_MULTI;
extern const struct resp_handler RESP_EXEC;
extern const struct resp_handler RESP_DISCARD;

// connection_commands.c
extern const struct resp_handler RESP_AUTH;
extern const struct resp_handler RESP_HELLO;
extern const struct resp_handler RESP_CLIENT;
extern const struct resp_handler RESP_RESET;
extern const struct resp_handler RESP_QUIT;
extern const struct resp_handler RESP_SELECT;
extern const struct resp_handler RESP_READONLY;
extern const struct resp_handler RESP_ECHO;
extern const struct resp_handler RESP_PING;

// xrange.c
extern const struct resp_handler RESP_XRANGE;
extern const struct resp_handler RESP_XREVRANGE;
extern const struct resp_handler RESP_XLEN;

// xread.c
extern const struct resp_handler RESP_XREAD;

// xinfo.c
extern const struct resp_handler RESP_XINFO;

// exists.c
extern const struct resp_handler RESP_EXISTS;
extern const struct resp_handler RESP_TYPE;
extern const struct resp_handler RESP_TTL;

// scan.c
extern const struct resp_handler RESP_SCAN;
extern const struct resp_handler RESP_KEYS;
extern const struct resp_handler RESP_DBSIZE;

// Consumer groups: the files are named after the commands.
extern const struct resp_handler RESP_XGROUP;
extern const struct resp_handler RESP_XREADGROUP;
extern const struct resp_handler RESP_XACK;
extern const struct resp_handler RESP_XPENDING;
extern const struct resp_handler RESP_XCLAIM;
extern const struct resp_handler RESP_XAUTOCLAIM;
extern const struct resp_handler RESP_XINFO_GROUPS;
extern const struct resp_handler RESP_XINFO_CONSUMERS;
extern const struct resp_handler RESP_ZCOUNT;

// info.c
extern const struct resp_handler RESP_INFO;
extern const struct resp_handler RESP_COMMAND;
extern const struct resp_handler RESP_CONFIG;
