// Talks to systemd as sd_notify(3) does. The protocol is one datagram, so it needs no libsystemd.
#pragma once

#include <stdint.h>

// Sends lines such as "READY=1" to NOTIFY_SOCKET, if that is set. Waits while the socket's queue is
// full, because systemd ends a service whose message was lost. Ignores failures.
void service_manager_notify(const char *format, ...) __attribute__((format(printf, 1, 2)));

// The same, but drops the message instead of waiting.
void service_manager_try_notify(const char *message);

// The time within which systemd expects each "WATCHDOG=1" from this process, or 0 if it expects
// none.
uint64_t service_manager_watchdog_us(void);
