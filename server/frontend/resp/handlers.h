// The handlers that the table in commands.c names.
#pragma once

#include "server/frontend/resp/resp.h"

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

// info.c
extern const struct resp_handler RESP_INFO;
extern const struct resp_handler RESP_COMMAND;
extern const struct resp_handler RESP_CONFIG;
