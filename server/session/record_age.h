// Judges the times in the record of an MQTT session, so that a session expires no earlier than an
// event would. Any loop.
#pragma once

#include "proto/model/mqtt/session_record.h"

struct service;

// Returns for how long the client has surely been offline; 0 for an open connection.
uint64_t record_age_offline_ms(const struct service *service, const struct session_record *record);

bool record_age_allows_resuming(const struct service *service, const struct session_record *record);

// Whether the session is connected or can be resumed.
bool record_age_is_alive(const struct service *service, const struct session_record *record);

// Returns when the record expires. That is after its `keep_until_ms` if its writer was slow.
uint64_t record_age_kept_until_ms(const struct service *service,
                                  const struct session_record *record);
