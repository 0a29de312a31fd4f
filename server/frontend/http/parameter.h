// Parameters as people type them: the words and values of the command line. What is wrong with one
// is answered here, with its name: HTTP_ANSWERED then.
#pragma once

#include "proto/text/json_members.h"
#include "server/frontend/http/http.h"

// Takes the first of that name behind another one, or of all (NULL). NULL: there is no more.
const struct http_parameter *http_parameter_next(struct http_target *target, const char *name,
                                                 const struct http_parameter *before);
static inline const struct http_parameter *http_parameter_find(struct http_target *target,
                                                               const char *name)
{
    return http_parameter_next(target, name, NULL);
}

// `access_token` is the name in RFC 6750, which webhooks of CloudEvents must accept.
static inline const struct http_parameter *http_url_token_take(struct http_target *target)
{
    const struct http_parameter *token = http_parameter_find(target, "token");
    return token != NULL ? token : http_parameter_find(target, "access_token");
}

// Whether all of them were taken: others are unknown, or given twice.
int http_parameters_end(struct http *http, const struct http_target *target) MUST_CHECK;

// Refuses a request that has a body: a condition in it must not be ignored.
int http_body_refuse(struct http *http, const struct http_request *request) MUST_CHECK;

// Refuses an event id that could be meant as a time, unless the node has events of its actor.
// Other text passes.
int http_ambiguous_id_check(struct http *http, const char *name, struct bytes text) MUST_CHECK;

// Whether the value is a moment that depends on this node's clock.
bool http_moment_is_relative(const struct http_parameter *parameter);

// A plain decimal number within the bounds.
bool http_is_number(struct bytes text, uint64_t min, uint64_t max, uint64_t *out);

// Each leaves *out as it is if the parameter is not there.
int http_flag_read(struct http *http, struct http_target *target, const char *name,
                   bool *out) MUST_CHECK;
// Also refuses "NAME=", which usually comes from an unset variable, and may mean true or false.
int http_strict_flag_read(struct http *http, struct http_target *target, const char *name,
                          bool *out) MUST_CHECK;
int http_number_read(struct http *http, struct http_target *target, const char *name, uint64_t min,
                     uint64_t max, uint64_t *out) MUST_CHECK;
int http_duration_read(struct http *http, struct http_target *target, const char *name,
                       uint64_t min_ms, uint64_t max_ms, uint64_t *ms_out) MUST_CHECK;
#define HTTP_MOMENT_FORMS                                                                          \
    "a time like 10m (ago), yesterday, 2026-11-21 or 2026-11-21T10:00:00Z; write + as %2B"
bool http_is_moment(const struct http *http, struct bytes value, uint64_t *ms_out);
int http_moment_read(struct http *http, struct http_target *target, const char *name,
                     uint64_t *ms_out) MUST_CHECK;
int http_size_read(struct http *http, struct http_target *target, const char *name,
                   uint64_t *bytes_out) MUST_CHECK;
// A moment in the future, or a duration from now; "never" gives 0.
int http_expiry_read(struct http *http, struct http_target *target, const char *name,
                     uint64_t *ms_out) MUST_CHECK;

// `wait-for` and `timeout`. The cursor is encoded into `encoded`, which must stay. ERR_MEMORY.
int http_after_read(struct http *http, struct http_target *target, struct buffer *encoded,
                    struct request_after *out) MUST_CHECK;

// Checks a parameter that names a header whose value will be stored. It refuses credentials.
int http_kept_header_check(struct http *http, const struct http_parameter *parameter) MUST_CHECK;

// Appends the one namespace that the path or the parameter `namespace` names, if any. ERR_MEMORY.
int http_namespace_read(struct http *http, struct http_request *request,
                        struct buffer *name) MUST_CHECK;

// Adds the members of a JSON object in the body to the parameters; an empty body has none. An
// underscore in a name counts as a dash. The values of a member called `leases` go to `lease_found`
// instead, if that is not NULL. ERR_MEMORY.
int http_body_parameters_read(struct http *http, struct http_request *request,
                              json_member_found *lease_found, void *context) MUST_CHECK;
// The same for a request that removes or moves something. A member that is null or [] is an error
// if its name is unknown, or if it is a strict flag.
int http_strict_body_read(struct http *http, struct http_request *request) MUST_CHECK;
