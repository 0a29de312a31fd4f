//! Transactions: parts in several namespaces, which are stored together or not at all.

use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;
use hyper::Method;
use serde::{Deserialize, Deserializer, Serialize};

use crate::attempts::{Attempts, unique_key};
use crate::http::{Request, millis};
use crate::timer::{format_due, parse_due};
use crate::{Client, Expect, NewEvent, Result};

/// A part of a transaction.
#[derive(Clone, Debug, Serialize)]
#[must_use]
pub struct Part {
    namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expect: Option<Expect>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    events: Vec<NewEvent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trim: Option<Trim>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cancel: Option<String>,
    #[serde(flatten)]
    schedule: Option<Schedule>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum Schedule {
    Delay(String),
    At(String),
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum Trim {
    Keep(u64),
    Before(u64),
}

impl Part {
    /// Appends events.
    pub fn append(
        namespace: impl AsRef<str>,
        events: impl IntoIterator<Item = impl Into<NewEvent>>,
    ) -> Self {
        Self { events: events.into_iter().map(Into::into).collect(), ..Self::empty(namespace) }
    }

    /// Lets the transaction fail unless the namespace is at this version.
    pub fn check(namespace: impl AsRef<str>, version: impl Into<Expect>) -> Self {
        Self::empty(namespace).expect_version(version)
    }

    /// Removes the namespace's numbered events, except for the last `count`.
    pub fn trim_to_last(namespace: impl AsRef<str>, count: u64) -> Self {
        Self { trim: Some(Trim::Keep(count)), ..Self::empty(namespace) }
    }

    /// Removes the namespace's events with a lower number.
    pub fn trim_before(namespace: impl AsRef<str>, number: u64) -> Self {
        Self { trim: Some(Trim::Before(number)), ..Self::empty(namespace) }
    }

    /// Cancels the namespace's timer with this id. If that is too late, the other parts go on.
    pub fn cancel(namespace: impl AsRef<str>, timer: impl Into<String>) -> Self {
        Self { cancel: Some(timer.into()), ..Self::empty(namespace) }
    }

    /// Makes timers of the appended events, as [`Produce::delay`](crate::Produce::delay) does.
    pub fn delay(self, delay: Duration) -> Self {
        Self { schedule: Some(Schedule::Delay(format!("{}ms", millis(delay)))), ..self }
    }

    /// Makes timers of the appended events, as [`Produce::at`](crate::Produce::at) does.
    pub fn at(self, time: SystemTime) -> Self {
        Self { schedule: Some(Schedule::At(format_due(time))), ..self }
    }

    /// Numbers the appended events, and requires this version after the earlier parts.
    pub fn expect_version(mut self, version: impl Into<Expect>) -> Self {
        self.expect = Some(version.into());
        self
    }

    fn empty(namespace: impl AsRef<str>) -> Self {
        let namespace = namespace.as_ref().into();
        Self {
            namespace,
            expect: None,
            events: Vec::new(),
            trim: None,
            cancel: None,
            schedule: None,
        }
    }
}

/// The result of one [`Part`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PartResult {
    /// The id of the part's first event.
    pub id: Option<String>,
    /// How many events the part has stored.
    pub count: u64,
    /// The number of the part's first event.
    pub number: Option<u64>,
    /// The version after the part, if it expected one.
    pub version: Option<u64>,
    /// How many events a trim has removed.
    #[serde(default)]
    pub removed: u64,
    /// The id of the part's first timer, if it had a delay or a time. A repeat may not know it.
    pub timer: Option<String>,
    /// The time of the part's timers.
    #[serde(default, deserialize_with = "parse_due")]
    pub due: Option<SystemTime>,
    /// Of a cancel: true if the timer never fires, and false if it has fired or is unknown.
    /// Of timers in a repeated transaction: true if the first timer was cancelled since.
    pub cancelled: Option<bool>,
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Committed {
    /// The id of the first event.
    pub id: Option<String>,
    /// The number of the first event.
    pub number: Option<u64>,
    /// A cursor that covers the transaction.
    pub cursor: String,
    /// An earlier attempt or call has stored the transaction.
    pub repeated: bool,
    /// The result of each part. If the transaction is `repeated`, only timers have results, and
    /// the list may be empty.
    #[serde(deserialize_with = "null_as_empty")]
    pub parts: Vec<PartResult>,
    remark: Option<String>,
}

fn null_as_empty<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<PartResult>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Client {
    /// Stores all parts or none. If one of them is at fault, [`part`](crate::Error::part) is its
    /// index.
    ///
    /// The transaction is sent until a node answers, and is stored once. Trims without events are
    /// sent only once, because a late repeat could remove newer events.
    pub fn transact(&self, parts: impl IntoIterator<Item = Part>) -> Transact {
        Transact { client: self.clone(), parts: parts.into_iter().collect(), key: None }
    }
}

/// A transaction and its options.
#[derive(Debug)]
#[must_use = "nothing is stored unless you `.await` it"]
pub struct Transact {
    client: Client,
    parts: Vec<Part>,
    key: Option<String>,
}

impl Transact {
    /// Sets an idempotency key, which counts in the namespace of the first event.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    async fn send(self) -> Result<Committed> {
        let mut request = Request::new(Method::POST, "/transactions");
        request.set_lines(&self.parts);
        let has_events = self.parts.iter().any(|part| !part.events.is_empty());
        let key = self.key.or_else(|| has_events.then(unique_key));
        let mut attempts = Attempts::new(&self.client);
        let result = if key.is_some() || self.parts.iter().any(|part| part.trim.is_some()) {
            attempts.write(request, key, "the trim may have had its effect, or still have it").await
        } else {
            attempts.call(request).await
        };
        let mut committed: Committed = result?;
        self.client.warn_once(committed.remark.take());
        for (part, result) in self.parts.iter().zip(&committed.parts) {
            if part.schedule.is_some() && result.cancelled == Some(true) {
                self.client.warn_of_cancelled(result.timer.as_deref());
            }
        }
        Ok(committed)
    }
}

impl IntoFuture for Transact {
    type Output = Result<Committed>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.send())
    }
}
