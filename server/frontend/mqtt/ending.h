// Stores the session's last record and the will after a connection has ended.
#pragma once

#include "server/frontend/mqtt/device.h"

// The connection has ended, and its produces are answered.
void ending_begin(struct device *device);

// The records of a recovered device are held. It continues with the recovered record, unless a
// later connection has the session.
void ending_recover(struct device *device);

// For DEVICE_ENDING. The device is done when its produce is answered.
void ending_advance(struct device *device);

// A will is due when its delay has passed, or its session ends.
uint64_t ending_will_delay_ms(uint32_t will_delay_s, uint32_t expiry_s);

// Returns the latest time at which the record's connection can have ended, by this node's clock.
// `now_ms` is from broker_look_at_clock.
uint64_t ending_latest_ms(const struct broker *broker, const struct session_record *record,
                          uint64_t now_ms);
