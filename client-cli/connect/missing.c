// Takes the place of each adapter whose library's headers the build did not find.

#include "client-cli/connect/database/postgres.h"
#include "client-cli/connect/sink.h"
#include "client-cli/connect/source.h"

#define MISSING_TEXT                                                                               \
    "this weir was built without %s. In its source folder, run `deploy/install-deps "              \
    "--connectors', which rebuilds build/client-cli/weir"

#ifndef HAVE_SQLITE
enum run_outcome sqlite_open(struct connect_run *run, struct database **database_out)
{
    return run_fail(run, RUN_STOP, MISSING_TEXT, "SQLite");
}
#endif

#ifndef HAVE_POSTGRES
enum run_outcome postgres_open(struct connect_run *run, const char *settings,
                               struct database **database_out)
{
    return run_fail(run, RUN_STOP, MISSING_TEXT, "PostgreSQL");
}
#endif

#ifndef HAVE_KAFKA
enum run_outcome kafka_sink_open(struct connect_run *run, struct sink **sink_out)
{
    return run_fail(run, RUN_STOP, MISSING_TEXT, "Kafka");
}

enum run_outcome kafka_source_open(struct connect_run *run, struct source **source_out)
{
    return run_fail(run, RUN_STOP, MISSING_TEXT, "Kafka");
}
#endif

#ifndef HAVE_AMQP
enum run_outcome amqp_sink_open(struct connect_run *run, struct sink **sink_out)
{
    return run_fail(run, RUN_STOP, MISSING_TEXT, "RabbitMQ");
}
#endif
