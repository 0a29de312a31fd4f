"""Client for weir, the clustered event stream server. Start with `Weir` or `AsyncWeir`."""

from ._blocking import Events, Job, Weir
from ._client import AsyncWeir
from ._errors import (
    BadBlob,
    BadRequest,
    Conflict,
    Denied,
    ErrorReply,
    Gone,
    LeaseLost,
    NoReply,
    NotFound,
    NotReplicated,
    Unavailable,
    UnknownOutcome,
    VersionConflict,
    WeirError,
)
from ._events import Event, NewEvent, Produced, Removal, pattern_of
from ._reading import AsyncEvents
from ._working import AsyncJob

__all__ = [
    "AsyncEvents",
    "AsyncJob",
    "AsyncWeir",
    "BadBlob",
    "BadRequest",
    "Conflict",
    "Denied",
    "ErrorReply",
    "Event",
    "Events",
    "Gone",
    "Job",
    "LeaseLost",
    "NewEvent",
    "NoReply",
    "NotFound",
    "NotReplicated",
    "Produced",
    "Removal",
    "Unavailable",
    "UnknownOutcome",
    "VersionConflict",
    "Weir",
    "WeirError",
    "pattern_of",
]
