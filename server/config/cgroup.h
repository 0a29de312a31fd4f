// The memory limit that a container or systemd has set for this process.
#pragma once

#include <stdint.h>

// The lowest limit of this process's cgroup and those above it, in version 1 or 2; 0: there is
// none, or it cannot be read. `root` is put in front of /proc and /sys: "", except in tests.
uint64_t cgroup_memory_limit_bytes(const char *root);
