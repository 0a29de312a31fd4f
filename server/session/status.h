// What a node says about itself.
#pragma once

#include "proto/model/requests/reply.h"

struct service;

// Views stay valid until the next call. `is_whole`: with counts of what others do, and alarms.
void status_fill(struct service *service, bool is_whole, struct reply_status *status_out);
