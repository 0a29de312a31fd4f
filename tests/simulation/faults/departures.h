// SCENARIO_DEPARTURES: an operator who tells members to leave, and retires them, at any moment:
// during faults, at several machines at once, and without waiting for the answers. Afterwards it
// follows the alarms, until every machine is a member that accepts events.
#pragma once

struct world;
struct departures;

struct departures *departures_new(struct world *world);
void departures_free(struct departures *departures);
void departures_start(struct departures *departures);
// Call it when the faults have ended. Passes the time that the operator needs for the repairs.
void departures_finish(struct departures *departures);
