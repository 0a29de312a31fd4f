//! The lease of a job that the application has, for which it competes with the time limit.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::http::Request;
use crate::leases::Leases;
use crate::{Error, ErrorKind};

const REASON_BYTES_MAX: usize = 200;

#[derive(Debug)]
pub(crate) struct Claim {
    pub leases: Arc<Leases>,
    pub time_limit: Duration,
    pub started: Instant,
    /// Whoever takes the lease settles the job.
    pub lease: Mutex<Option<String>>,
}

impl Claim {
    pub fn time_left(&self) -> Duration {
        self.time_limit.saturating_sub(self.started.elapsed())
    }

    /// Returns no lease after the time limit, even if the task that watches it has not yet run.
    pub fn take(&self) -> Option<String> {
        if self.time_left().is_zero() {
            self.expire();
        }
        self.lease.lock().unwrap().take()
    }

    /// Fails the job, unless it is settled.
    pub fn expire(&self) {
        let Some(lease) = self.lease.lock().unwrap().take() else { return };
        let reason = self.late_reason();
        tracing::warn!(subscription = self.leases.queue.name, reason, "a job has failed");
        self.leases.abandon(self.failure("nack", &reason), vec![lease]);
        // The loop that would take the rest of the batch may hang.
        self.leases.return_unclaimed();
    }

    pub fn late_error(&self) -> Error {
        Error::new(ErrorKind::LeaseLost, self.late_reason())
    }

    fn late_reason(&self) -> String {
        let limit = humantime::format_duration(self.time_limit);
        format!("the job has exceeded its time limit of {limit}")
    }

    pub fn failure(&self, verb: &str, reason: &str) -> Request {
        let mut request = self.leases.queue.request(verb);
        let end = (1..=REASON_BYTES_MAX).rfind(|&end| reason.is_char_boundary(end));
        request.set_some("reason", end.map(|end| reason[..end].replace('\0', "?")));
        request
    }
}
