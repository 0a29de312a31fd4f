// A time without a zone is local, as for journalctl and git: that is what the clock on the wall
// says.

#include "proto/text/moment.h"

#include <string.h>
#include <time.h>

#include "proto/text/calendar.h"
#include "proto/text/parse.h"

#define UNIX_SECONDS_MAX 253402300799 // the end of the year 9999

static struct calendar calendar_of(const struct tm *tm)
{
    return (struct calendar){.year = (unsigned)tm->tm_year + 1900,
                             .month = (unsigned)tm->tm_mon + 1,
                             .day = (unsigned)tm->tm_mday,
                             .hour = (unsigned)tm->tm_hour,
                             .minute = (unsigned)tm->tm_min,
                             .second = (unsigned)tm->tm_sec};
}

// A date, perhaps with a time, and then `zone`.
static bool parse_date(const char *text, const char *zone, struct tm *out)
{
    static const char *const formats[] = {"%Y-%m-%d", "%Y-%m-%d%n%H:%M", "%Y-%m-%d%n%H:%M:%S",
                                          "%Y-%m-%dT%H:%M", "%Y-%m-%dT%H:%M:%S"};
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        struct tm tm = {.tm_isdst = -1};
        const char *end = strptime(text, formats[i], &tm);
        struct calendar day = calendar_of(&tm);
        if (end && strcmp(end, zone) == 0 && calendar_is_valid(&day)) {
            *out = tm;
            return true;
        }
    }
    return false;
}

// The midnight before, and so many days earlier.
static bool parse_day(const char *text, uint64_t now_ms, struct tm *out)
{
    time_t now = (time_t)(now_ms / 1000);
    bool is_yesterday = strcmp(text, "yesterday") == 0;
    if ((!is_yesterday && strcmp(text, "today") != 0) || !localtime_r(&now, out)) {
        return false;
    }
    out->tm_mday -= is_yesterday;
    out->tm_hour = 0;
    out->tm_min = 0;
    out->tm_sec = 0;
    out->tm_isdst = -1;
    return true;
}

// Today.
static bool parse_clock(const char *text, uint64_t now_ms, struct tm *out)
{
    time_t now = (time_t)(now_ms / 1000);
    struct tm clock = {0};
    const char *end = strptime(text, "%H:%M", &clock);
    end = end && *end == ':' ? strptime(text, "%H:%M:%S", &clock) : end;
    if (!end || *end || !localtime_r(&now, out)) {
        return false;
    }
    out->tm_hour = clock.tm_hour;
    out->tm_min = clock.tm_min;
    out->tm_sec = clock.tm_sec;
    out->tm_isdst = -1;
    return true;
}

static bool parse_local(const char *text, uint64_t now_ms, struct tm *out)
{
    return parse_day(text, now_ms, out) || parse_clock(text, now_ms, out) ||
           parse_date(text, "", out);
}

bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ms_out)
{
    uint64_t ago_ms;
    uint64_t unix_seconds;
    struct tm local;
    if (strcmp(text, "now") == 0) {
        *ms_out = now_ms;
        return true;
    }
    if (parse_duration_ms(text, &ago_ms)) {
        *ms_out = ago_ms < now_ms ? now_ms - ago_ms : 0;
        return true;
    }
    if (text[0] == '@' && parse_number(text + 1, 0, UNIX_SECONDS_MAX, &unix_seconds)) {
        *ms_out = unix_seconds * 1000;
        return true;
    }
    if (parse_timestamp_ms(text, ms_out)) {
        return true;
    }
    bool is_utc = parse_date(text, " UTC", &local);
    if (!is_utc && !parse_local(text, now_ms, &local)) {
        return false;
    }
    struct calendar calendar = calendar_of(&local);
    int64_t seconds = is_utc ? calendar_seconds(&calendar) : mktime(&local);
    if (seconds < 0) {
        return false;
    }
    *ms_out = (uint64_t)seconds * 1000;
    return true;
}

// The seconds by which local time is ahead of UTC.
static int64_t zone_offset_at(int64_t seconds)
{
    time_t time = (time_t)seconds;
    struct tm local;
    return localtime_r(&time, &local) ? local.tm_gmtoff : 0;
}

// Reads the time with the offsets of the day before and the day after. Usually just one fits.
bool moment_is_ambiguous(const char *text, uint64_t now_ms, uint64_t readings_ms_out[2])
{
    enum { DAY_SECONDS = 24 * 3600 };
    struct tm local;
    if (!parse_local(text, now_ms, &local)) {
        return false;
    }
    struct calendar calendar = calendar_of(&local);
    int64_t wall = calendar_seconds(&calendar);
    int64_t before = zone_offset_at(wall - DAY_SECONDS);
    int64_t after = zone_offset_at(wall + DAY_SECONDS);
    bool fits_before = zone_offset_at(wall - before) == before;
    bool fits_after = zone_offset_at(wall - after) == after;
    if (before == after || fits_before != fits_after || wall < DAY_SECONDS) {
        return false;
    }
    readings_ms_out[0] = (uint64_t)(wall - (before > after ? before : after)) * 1000;
    readings_ms_out[1] = (uint64_t)(wall - (before > after ? after : before)) * 1000;
    return true;
}

bool moment_is_relative(const char *text)
{
    uint64_t ago_ms;
    struct tm local;
    return strcmp(text, "now") == 0 || parse_duration_ms(text, &ago_ms) ||
           parse_day(text, 0, &local) || parse_clock(text, 0, &local);
}

static bool is_year(uint64_t number)
{
    return number >= 1970 && number <= 2999;
}

// 202611 or 20261121.
static bool is_compact_date(uint64_t number)
{
    uint64_t month = number >= 10000000 ? number / 100 : number;
    return is_year(month / 100) && month % 100 >= 1 && month % 100 <= 12;
}

bool moment_resembles_id(struct bytes text, struct event_id *id_out)
{
    enum { UNIX_SECONDS_MIN = 100000000 };            // 1973; milliseconds are above it too
    const uint64_t unix_ns_max = 5000000000000000000; // 2128; higher counters stand for "no end"
    struct event_id id;
    if (event_id_parse(text, &id, NULL) != 0) {
        return false;
    }
    size_t separator = 0;
    while (separator < text.length && text.data[separator] != '.' && text.data[separator] != '-') {
        separator++;
    }
    if (separator == text.length) {
        return false;
    }
    size_t actor_digits = text.length - separator - 1;
    bool is_day_or_clock = id.counter <= 31 && actor_digits == 2 && id.actor < 60;
    bool is_month_and_year = id.counter <= 12 && is_year(id.actor);
    bool is_unix_time = id.counter >= UNIX_SECONDS_MIN && id.counter <= unix_ns_max;
    if (!is_year(id.counter) && !is_compact_date(id.counter) && !is_unix_time && !is_day_or_clock &&
        !is_month_and_year) {
        return false;
    }
    *id_out = id;
    return true;
}
