// The convention for replies: an event whose parent is the request, by default in NAMESPACE/reply.
#pragma once

#define REPLIES_SUFFIX "/reply"
#define REPLIES_ERROR "error" // the attribute that marks a failure

enum { REPLIES_TIMEOUT_MS = 5000 }; // the default time that a request waits
