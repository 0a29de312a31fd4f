// A text about tuned subscriptions that the command line recognizes, so it must not change.
#pragma once

// Begins the BUSY error of a full subscription whose concurrency was changed in place.
#define TEXT_CONCURRENCY_CHANGED "after a change, "
