#include "proto/model/subscriptions/job_reply.h"

#include "proto/model/numbered/timer.h"

static const struct attribute *find(const struct attribute *attributes, size_t count,
                                    const char *key)
{
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal(attributes[i].key, bytes_of_text(key))) {
            return &attributes[i];
        }
    }
    return NULL;
}

const struct attribute *job_reply_correlation(const struct attribute *attributes, size_t count)
{
    const struct attribute *own = find(attributes, count, JOB_REPLY_CORRELATION);
    if (own) {
        return own;
    }
    const struct attribute *timer = find(attributes, count, ATTRIBUTE_TIMER);
    return timer && timer_is_id_text(timer->value) ? timer : NULL;
}

bool job_reply_is_delivered(const struct filter *filter, const struct event *reply)
{
    return filter_matches(filter, reply->name) && filter_accepts(filter, reply);
}
