//! The retry delays that workers apply if their subscription has none.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use crate::Settings;
use crate::attempts::jitter;

const FIRST: Duration = Duration::from_secs(1);
const MOST: Duration = Duration::from_secs(300);
/// A node accepts no longer delay.
const LONGEST: Duration = Duration::from_millis(u32::MAX as u64);

/// The delays that a client has given, by the name of the subscription.
#[derive(Default)]
pub(crate) struct Backoffs(Mutex<HashMap<String, Backoff>>);

#[derive(Clone, Copy)]
struct Backoff {
    first: Duration,
    most: Duration,
}

const DEFAULT: Backoff = Backoff { first: FIRST, most: MOST };

impl Backoffs {
    pub fn remember(&self, name: &str, given: &Settings) {
        if given.retry_delay.or(given.retry_delay_max).is_some() {
            let mut all = self.0.lock().unwrap();
            let known = all.entry(name.into()).or_insert(DEFAULT);
            known.first = given.retry_delay.unwrap_or(known.first);
            known.most = given.retry_delay_max.unwrap_or(known.most);
        }
    }

    /// Returns the delay after the failure of this attempt, which counts from 1.
    pub fn after(&self, name: &str, attempt: u64) -> Duration {
        let Backoff { first, most } = *self.0.lock().unwrap().get(name).unwrap_or(&DEFAULT);
        let doubled = first.saturating_mul(1 << attempt.saturating_sub(1).min(31));
        let delay = doubled.min(most).max(first).min(LONGEST);
        LONGEST.min(delay + jitter(delay / 4))
    }
}
