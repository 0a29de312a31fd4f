//! The loop that reads a namespace, decides, and appends if no other client was faster.

use std::sync::mpsc;
use std::time::Duration;

use futures_util::TryStreamExt;
use hyper::Method;
use tokio::time::{Instant, sleep};

use crate::attempts::{Attempts, jitter};
use crate::event::OnGone;
use crate::http::Request;
use crate::{Client, Error, ErrorKind, Event, NewEvent, Produced, Removal, Result, pattern_of};

const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(100);
const UNREACHABLE_VERSION: u64 = (1 << 53) - 1;

impl Client {
    /// Appends events that depend on a namespace's numbered events. See [`Update::decide`].
    pub fn update(&self, namespace: impl Into<String>) -> Update {
        let (client, namespace) = (self.clone(), namespace.into());
        let (key, on_gone, history) = Default::default();
        Update { client, namespace, key, on_gone, skips_plain: false, history, version: 0 }
    }
}

/// An update and its options.
#[derive(Debug)]
#[must_use = "nothing is stored unless you call `decide`"]
pub struct Update {
    client: Client,
    namespace: String,
    key: Option<String>,
    on_gone: Option<OnGone>,
    skips_plain: bool,
    history: Vec<Event>,
    version: u64,
}

impl Update {
    /// Sets an idempotency key: a repeat gets the first result, whatever it would decide.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Leaves the events with a lower number out of the history.
    pub fn from_number(mut self, number: u64) -> Self {
        self.version = number.saturating_sub(1);
        self
    }

    /// Decides on the remaining events if some were removed, instead of failing.
    pub fn on_gone(mut self, notify: impl FnMut(Removal) + Send + 'static) -> Self {
        self.on_gone = Some(OnGone(Box::new(notify)));
        self
    }

    /// Leaves out the namespace's plain events, instead of failing with [`ErrorKind::Conflict`].
    pub fn skip_plain(mut self) -> Self {
        self.skips_plain = true;
        self
    }

    /// Appends the events that `decide` returns for the history; `None` means that there were none.
    ///
    /// If another client appends first, `decide` is called again, with those events too.
    pub async fn decide<E: From<Error>>(
        mut self,
        mut decide: impl FnMut(&[Event]) -> Result<Vec<NewEvent>, E>,
    ) -> Result<Option<Produced>, E> {
        let mut reported = 0;
        let mut first_attempt = None;
        let mut pause = PAUSE_MIN;
        loop {
            let decided = match self.catch_up().await {
                Ok(()) => decide(&self.history),
                Err(error) if *error.kind() == ErrorKind::Unavailable => return Err(error.into()),
                Err(error) => Err(error.into()),
            };
            // The events of an earlier call with this key may be the reason for a refusal.
            let events = match decided {
                Ok(events) if events.is_empty() => return Ok(self.find_key().await?),
                Ok(events) => events,
                Err(error) => return self.find_key().await?.map(Some).ok_or(error),
            };
            self.version = self.version.max(reported); // a notice may lack the numbers
            let started = *first_attempt.get_or_insert_with(Instant::now);
            let mut produce = self.client.produce_batch(&self.namespace, events);
            if let Some(key) = &self.key {
                produce = produce.key(key);
            }
            let error = match produce.expect_version(self.version).await {
                Ok(produced) => return Ok(Some(produced)),
                Err(error) => error,
            };
            let has_time = started.elapsed() < self.client.0.timeout;
            reported = match *error.kind() {
                ErrorKind::VersionConflict { version } if version >= self.version && has_time => {
                    version
                }
                _ => return Err(error.into()),
            };
            sleep(jitter(pause)).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    async fn catch_up(&mut self) -> Result<()> {
        let (notify, notices) = mpsc::channel();
        let mut read = self.client.read([pattern_of(&self.namespace)]);
        read.warns_of_plain = false;
        if self.on_gone.is_some() {
            read = read.on_gone(move |removal| drop(notify.send(removal)));
        }
        let mut events = read.from_number(self.version + 1).linearizable().await?;
        while let Some(message) = events.try_next().await? {
            self.version = self.version.max(message.number.unwrap_or(0));
            self.history.push(message.event);
        }
        if events.has_skipped_plain() && !self.skips_plain {
            let detail = format!(
                "{} has plain events, which the state would lack: produce them again with an \
                 expectation and a new key, and remove them with `weir rm ID`, or add \
                 .skip_plain(). If it has only plain events, produce them to a new namespace",
                self.namespace
            );
            return Err(Error::new(ErrorKind::Conflict, detail));
        }
        if let Some(OnGone(on_gone)) = &mut self.on_gone {
            for removal in notices.try_iter() {
                self.version = self.version.max(removal.last_number.unwrap_or(0));
                on_gone(removal);
            }
        }
        Ok(())
    }

    /// The leader checks the key before the version, so this request is a repeat or is refused.
    async fn find_key(self) -> Result<Option<Produced>> {
        let Some(key) = self.key else { return Ok(None) };
        let mut request = Request::new(Method::POST, "/events");
        request.add("namespace", self.namespace);
        request.set("expect", UNREACHABLE_VERSION);
        request.set_key(&key)?;
        request.set_lines(&[NewEvent::default()]);
        Attempts::new(&self.client).call(request).await.or_else(|error| match error.kind() {
            ErrorKind::VersionConflict { .. } | ErrorKind::Conflict => Ok(None),
            _ => Err(error),
        })
    }
}
