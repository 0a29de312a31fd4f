// Namespaces: UTF-8, 1..1024 bytes, no NUL and no control characters (C0, DEL, C1); by convention
// a '/'-separated path. Those that begin with "/$" are the system's.
#pragma once

#include "proto/base/bytes.h"

// ERR_INVALID or ERR_LIMIT with a reason that says what is wrong, and where.
int namespace_validate(struct bytes name, struct reason *reason) MUST_CHECK;

static inline bool namespace_is_system(struct bytes name)
{
    return name.length >= 2 && name.data[0] == '/' && name.data[1] == '$';
}

#define ACCESS_NAMESPACE "/$weir/access"
#define CALENDAR_NAMESPACE "/$weir/calendar" // of the CANCEL and FIRED records (timer.h)
#define TIMER_PREFIX "/$weir/timers/"        // of a SET record, whose target follows
#define RETAINED_PREFIX "/$weir/retained/"   // of a retained copy, whose MQTT topic follows
#define SESSIONS_PREFIX "/$weir/sessions/"   // of an MQTT session's records, whose id follows

// Whether a name, or the text of a pattern, begins with TIMER_PREFIX.
static inline bool namespace_is_timer(struct bytes name)
{
    const size_t length = sizeof TIMER_PREFIX - 1;
    return name.length >= length && memcmp(name.data, TIMER_PREFIX, length) == 0;
}

// The same for RETAINED_PREFIX.
static inline bool namespace_is_retained(struct bytes name)
{
    const size_t length = sizeof RETAINED_PREFIX - 1;
    return name.length >= length && memcmp(name.data, RETAINED_PREFIX, length) == 0;
}

// The same for SESSIONS_PREFIX.
static inline bool namespace_is_session(struct bytes name)
{
    const size_t length = sizeof SESSIONS_PREFIX - 1;
    return name.length >= length && memcmp(name.data, SESSIONS_PREFIX, length) == 0;
}

static inline bool namespace_is_of_mqtt(struct bytes name)
{
    return namespace_is_retained(name) || namespace_is_session(name);
}

// Returns the namespace of a retained copy's topic. Any other name is returned as it is.
static inline struct bytes namespace_without_retained(struct bytes name)
{
    const size_t length = namespace_is_retained(name) ? sizeof RETAINED_PREFIX - 2 : 0;
    return length > 0 ? bytes_of(name.data + length, name.length - length) : name;
}

static inline bool namespace_is_calendar(struct bytes name)
{
    return bytes_equal(name, bytes_of_text(CALENDAR_NAMESPACE));
}

// No client may read the events of these namespaces, and no client's pattern matches them. Only
// the node itself reads the records of sessions, with patterns that begin with their folder.
static inline bool namespace_is_hidden(struct bytes name)
{
    return namespace_is_system(name) &&
           (bytes_equal(name, bytes_of_text(ACCESS_NAMESPACE)) || namespace_is_calendar(name) ||
            namespace_is_timer(name) || namespace_is_session(name));
}

// Whether the bytes are well-formed UTF-8 (Unicode 15, table 3-7).
bool utf8_is_valid(struct bytes text);
