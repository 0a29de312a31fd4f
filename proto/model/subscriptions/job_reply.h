// The rules for the reply to a job, which the node and the command share.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/reading/filter.h"

#define JOB_REPLY_CORRELATION "correlation"

// Returns the job's attribute whose value is the correlation of its replies: its first
// "correlation", or else its first "timer" if that is a timer's id. NULL means that the correlation
// is the job's id. So by default a reply has the id that the job's producer got.
const struct attribute *job_reply_correlation(const struct attribute *attributes, size_t count);

// Whether a subscription with this filter would deliver the reply. Its lower bound of time does not
// count, because a reply is later than its job.
bool job_reply_is_delivered(const struct filter *filter, const struct event *reply);
