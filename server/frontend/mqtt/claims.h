// A full node cannot store the record that would end a client's earlier connection. It tells its
// own loops through memory instead.
#pragma once

#include "server/frontend/mqtt/device.h"

// The device is accepted. If it has no record, it claims its client id.
void claims_admit(struct device *device, bool has_record);

// Closes the devices of this loop whose client ids were claimed after their admission.
void claims_take(struct broker *broker);
