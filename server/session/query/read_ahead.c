#include "server/session/query/read_ahead.h"

#include "server/session/service_state.h"
#include "server/session/session.h"

bool read_ahead_is_useful(const struct session *session)
{
    return session->answers_count == 0;
}

// A reader thread may be ahead of the port, but the port catches up before it returns that read.
uint64_t read_ahead_log_version(const struct session *session)
{
    const struct store_port *port = session->service->port;
    return 1 + store_port_ordinal(port) + store_port_gone_serial(port) +
           store_port_tails_version(port);
}
