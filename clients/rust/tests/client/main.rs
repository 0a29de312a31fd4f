//! Tests of the public interface. Failing clusters are the subject of the shared scenarios.

mod crowded;
mod jobs;
mod live;
mod log;
mod mock;
mod repeats;
mod scripted;
mod secure;

type Outcome = Result<(), Box<dyn std::error::Error>>;
