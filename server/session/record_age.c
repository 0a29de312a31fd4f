// The age counts from `ended_ms` and not from the timestamp, because the writer's clock may have
// jumped between the two.

#include "server/session/record_age.h"

#include "server/session/guarded_clock.h"

uint64_t record_age_offline_ms(const struct service *service, const struct session_record *record)
{
    return record->state == RECORD_CONNECTED
               ? 0
               : guarded_clock_age_ms(service, record->id, record->ended_ms);
}

bool record_age_allows_resuming(const struct service *service, const struct session_record *record)
{
    return session_record_is_resumable(record,
                                       record->ended_ms + record_age_offline_ms(service, record));
}

bool record_age_is_alive(const struct service *service, const struct session_record *record)
{
    return record->state == RECORD_CONNECTED || record_age_allows_resuming(service, record);
}

uint64_t record_age_kept_until_ms(const struct service *service,
                                  const struct session_record *record)
{
    const uint64_t stored_ms = guarded_clock_stored_ms(service, record->id, record->timestamp_ms);
    return record->keep_until_ms + (stored_ms - record->timestamp_ms);
}
