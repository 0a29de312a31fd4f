// The checks for which an MQTT client of their own visits a cluster at rest. They let time pass.
#pragma once

struct world;

// Each node gives a new subscriber the newest retained value of each topic, once.
void check_retained_values(struct world *world);

// A stream of QoS 0 messages shares its commits, and none of them waits much longer than 200 ms.
void check_commits_are_shared(struct world *world);
