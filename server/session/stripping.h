// Removes "$n" and "$by" from events for clients without FEATURE_NUMBERS, which would take them for
// attributes of the user and try to produce them again.
#pragma once

#include "server/session/session.h"

// Whether the client gets events as they are stored.
static inline bool session_takes_numbers(const struct session *session)
{
    return session->is_inside || (session->features & FEATURE_NUMBERS) != 0;
}

// If the client needs it, replaces the events of the item by slices without these attributes. Ids
// and timestamps stay the same, so cursors do too. If that fails, the item becomes a REPLY_ERROR.
void session_strip_item(struct session *session, struct session_item *item);
