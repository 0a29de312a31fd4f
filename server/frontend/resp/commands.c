// The table of commands: arity, right, pipeline class and handler. It is searched from the top, so
// the frequent commands come first.

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/handlers.h"

#define REFUSED(command, reason)                                                                   \
    {                                                                                              \
        .name = (command), .right = RESP_RIGHT_TOKEN, .refusal = (reason)                          \
    }

static const char NO_SETID[] = "weir assigns all ids, and a stream's numbers only go up";
static const char NO_XDELEX[] = "weir has the stream commands of Redis 7.0; use XACK and XDEL";
static const char NO_XNACK[] = "weir has the stream commands of Redis 7.0; use XCLAIM";
static const char NO_XCFGSET[] = "weir has the stream commands of Redis 7.0, without IDMP";
static const char NO_WATCH[] =
    "for a conditional write, use weir produce --expect, or expect= over HTTP";
static const char NO_EXPIRY[] = "keys do not expire; use XTRIM MINID or weir retention";
static const char NO_MOVING[] =
    "entries stay in their stream; copy them with XRANGE and XADD, or with weir export";
static const char NO_FLUSH[] = "delete streams one by one with DEL, or use weir rm";
static const char NO_WAIT[] = "a majority of the nodes has every write before it is answered";
static const char NO_CLUSTER[] =
    "every node serves all keys, so connect to any of them as to a standalone server";
static const char NO_PUBSUB[] = "there is no pub/sub; use XADD and XREAD BLOCK";
static const char NO_SCRIPTS[] = "there are no scripts; MULTI makes several XADDs atomic";
static const char NO_ADMINISTRATION[] = "administer the node with the weir command; see weir help";

static const struct resp_command COMMANDS[] = {
    // Writing to streams
    {"xadd", -5, RESP_RIGHT_PRODUCE, RESP_APPENDS, &RESP_XADD},
    {"xdel", -3, RESP_RIGHT_TRIM, RESP_APPENDS, &RESP_XDEL},
    {"xtrim", -4, RESP_RIGHT_TRIM, RESP_APPENDS, &RESP_XTRIM},
    {"del", -2, RESP_RIGHT_TRIM, RESP_ALONE, &RESP_DEL},
    {"unlink", -2, RESP_RIGHT_TRIM, RESP_ALONE, &RESP_DEL},

    // Reading streams and keys
    {"xread", -4, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XREAD},
    {"xrange", -4, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XRANGE},
    {"xrevrange", -4, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XREVRANGE},
    {"xlen", 2, RESP_RIGHT_CONSUME, RESP_READS, &RESP_XLEN},
    {"xinfo", -2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XINFO},
    {"exists", -2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EXISTS},
    {"type", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_TYPE},
    {"ttl", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_TTL},
    {"pttl", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_TTL},
    {"scan", -2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_SCAN},
    {"keys", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_KEYS},
    {"dbsize", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_DBSIZE},

    // Consumer groups
    {"xreadgroup", -7, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XREADGROUP},
    {"xack", -4, RESP_RIGHT_CONSUME, RESP_ACKS, &RESP_XACK},
    {"xpending", -3, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XPENDING},
    {"xclaim", -6, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XCLAIM},
    {"xautoclaim", -6, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XAUTOCLAIM},
    {"xgroup", -2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_XGROUP},
    {"zcount", 4, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_ZCOUNT},

    // Transactions
    {"multi", 1, RESP_RIGHT_TOKEN, RESP_CONTROL, &RESP_MULTI},
    {"exec", 1, RESP_RIGHT_TOKEN, RESP_CONTROL, &RESP_EXEC},
    {"discard", 1, RESP_RIGHT_TOKEN, RESP_CONTROL, &RESP_DISCARD},

    // The connection
    {"ping", -1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_PING},
    {"hello", -1, RESP_RIGHT_NONE, RESP_ALONE, &RESP_HELLO},
    {"auth", -2, RESP_RIGHT_NONE, RESP_ALONE, &RESP_AUTH},
    {"quit", -1, RESP_RIGHT_NONE, RESP_CONTROL, &RESP_QUIT},
    {"reset", 1, RESP_RIGHT_NONE, RESP_CONTROL, &RESP_RESET},
    {"echo", 2, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_ECHO},
    {"select", 2, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_SELECT},
    {"readonly", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_READONLY},
    {"readwrite", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_READONLY},
    {"client", -2, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_CLIENT},
    {"info", -1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_INFO},
    {"command", -1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_COMMAND},
    {"config", -2, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_CONFIG},

    // MeiliES and EventflowDB
    {"publish", -3, RESP_RIGHT_PRODUCE, RESP_APPENDS, &RESP_MEILIES_PUBLISH},
    {"subscribe", -2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_MEILIES_SUBSCRIBE},
    {"last-event-number", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_MEILIES_LAST_NUMBER},
    {"stream-names", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_MEILIES_STREAM_NAMES},
    {"add", 2, RESP_RIGHT_PRODUCE, RESP_APPENDS, &RESP_EVENTFLOW_ADD},
    {"a", 2, RESP_RIGHT_PRODUCE, RESP_APPENDS, &RESP_EVENTFLOW_ADD},
    {"get", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_GET},
    {"g", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_GET},
    {"getall", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_GETALL},
    {"ga", 2, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_GETALL},
    {"checksum", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_CHECKSUM},
    {"ch", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_CHECKSUM},
    {"liststreams", -1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_LISTSTREAMS},
    {"lstreams", -1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_LISTSTREAMS},
    {"eventcount", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_EVENTCOUNT},
    {"ec", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_EVENTCOUNT},
    {"eventcountest", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_EVENTCOUNT},
    {"ece", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_EVENTCOUNT},
    {"streamcount", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_STREAMCOUNT},
    {"sc", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_STREAMCOUNT},
    {"streamcountest", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_STREAMCOUNT},
    {"sce", 1, RESP_RIGHT_CONSUME, RESP_ALONE, &RESP_EVENTFLOW_STREAMCOUNT},
    {"size", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_EVENTFLOW_SIZE},
    {"s", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_EVENTFLOW_SIZE},
    {"uptime", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_EVENTFLOW_UPTIME},
    {"up", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_EVENTFLOW_UPTIME},
    {"version", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_EVENTFLOW_VERSION},
    {"v", 1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_EVENTFLOW_VERSION},
    {"p", -1, RESP_RIGHT_TOKEN, RESP_ALONE, &RESP_PING},

    // Refused. Other data types get the answer to unknown commands.
    REFUSED("xsetid", NO_SETID),
    REFUSED("xackdel", NO_XDELEX),
    REFUSED("xdelex", NO_XDELEX),
    REFUSED("xnack", NO_XNACK),
    REFUSED("xcfgset", NO_XCFGSET),
    REFUSED("watch", NO_WATCH),
    REFUSED("unwatch", NO_WATCH),
    REFUSED("expire", NO_EXPIRY),
    REFUSED("expireat", NO_EXPIRY),
    REFUSED("pexpire", NO_EXPIRY),
    REFUSED("pexpireat", NO_EXPIRY),
    REFUSED("persist", NO_EXPIRY),
    REFUSED("rename", NO_MOVING),
    REFUSED("renamenx", NO_MOVING),
    REFUSED("copy", NO_MOVING),
    REFUSED("move", NO_MOVING),
    REFUSED("dump", NO_MOVING),
    REFUSED("restore", NO_MOVING),
    REFUSED("migrate", NO_MOVING),
    REFUSED("flushall", NO_FLUSH),
    REFUSED("flushdb", NO_FLUSH),
    REFUSED("wait", NO_WAIT),
    REFUSED("waitaof", NO_WAIT),
    REFUSED("cluster", NO_CLUSTER),
    REFUSED("sentinel", NO_CLUSTER),
    REFUSED("replicaof", NO_CLUSTER),
    REFUSED("psubscribe", NO_PUBSUB),
    REFUSED("ssubscribe", NO_PUBSUB),
    REFUSED("spublish", NO_PUBSUB),
    REFUSED("unsubscribe", NO_PUBSUB),
    REFUSED("punsubscribe", NO_PUBSUB),
    REFUSED("sunsubscribe", NO_PUBSUB),
    REFUSED("pubsub", NO_PUBSUB),
    REFUSED("eval", NO_SCRIPTS),
    REFUSED("evalsha", NO_SCRIPTS),
    REFUSED("script", NO_SCRIPTS),
    REFUSED("function", NO_SCRIPTS),
    REFUSED("fcall", NO_SCRIPTS),
    REFUSED("acl", NO_ADMINISTRATION),
    REFUSED("save", NO_ADMINISTRATION),
    REFUSED("bgsave", NO_ADMINISTRATION),
    REFUSED("bgrewriteaof", NO_ADMINISTRATION),
    REFUSED("shutdown", NO_ADMINISTRATION),
    REFUSED("monitor", NO_ADMINISTRATION),
};

const struct resp_command *resp_command_find(struct bytes name)
{
    for (size_t i = 0; i < sizeof COMMANDS / sizeof *COMMANDS; i++) {
        if (resp_argument_is(name, COMMANDS[i].name)) {
            return &COMMANDS[i];
        }
    }
    return NULL;
}
