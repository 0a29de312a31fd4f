// Durable subscriptions, notices and policies as JSON, for the command line and HTTP. Callers give
// cursors as text, because their form differs.
#pragma once

#include "proto/model/removal/gone_notice.h"
#include "proto/model/removal/policy.h"
#include "proto/model/subscriptions/skipped_jobs.h"
#include "proto/model/subscriptions/subscription_row.h"
#include "proto/text/json_writer.h"

// Opens the object of a subscription, and writes all keys but `attached` and `gone`. Only SHOW
// counts the lag, so `has_lag` is false for a row of LIST.
void subscription_json_open(struct json_writer *to, const struct subscription_row *row,
                            struct bytes cursor_text, bool has_lag);

// Writes one element of `attached`.
void subscription_json_write_consumer(struct json_writer *to,
                                      const struct subscription_consumer *consumer);

// Writes the keys of a notice, without braces. `flags` are of enum gone_flag.
void gone_json_write_keys(struct json_writer *to, struct bytes names, struct bytes up_to_text,
                          uint32_t flags);

// Writes the keys that name the missing numbers of a notice, each after a comma. Writes nothing for
// an empty range.
void gone_json_write_numbers(struct json_writer *to, struct number_range numbers);

void policy_json_write(struct json_writer *to, const struct policy *policy);

// Writes only its keys `skips_leading_dots` and `reaches_links`, if they are true, each after a
// comma.
void policy_json_write_dots(struct json_writer *to, const struct policy *policy);

// Writes a whole object. `text` says the same for people.
void skipped_json_write(struct json_writer *to, const struct skipped_jobs *jobs, struct bytes text);
