//! Stores events.

use std::time::{Duration, SystemTime};
use std::{fmt, mem};

use futures_util::future::BoxFuture;
use hyper::Method;
use serde::{Deserialize, Serialize};

use crate::attempts::{Attempts, unique_key};
use crate::http::Request;
use crate::sharing::{DATA_BYTES_MAX, share};
use crate::tag::Tag;
use crate::timer::{format_due, parse_due};
use crate::{Attributes, Client, Error, ErrorKind, NewEvent, Result};

/// How long a node waits for the replicas.
const REPLICAS_WAIT: Duration = Duration::from_secs(5);
pub(crate) const DOUBT: &str = "the events may be stored: a key makes a retry safe";

/// The version that a namespace must have: the number of its last event. A `u64` converts to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Expect {
    /// Any version. The events still get numbers.
    Any,
    /// Version 0.
    None,
    /// Any version but 0.
    Exists,
    /// Exactly this version.
    #[serde(untagged)]
    Version(u64),
}

impl From<u64> for Expect {
    fn from(version: u64) -> Self {
        Self::Version(version)
    }
}

impl fmt::Display for Expect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The result of a produce.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Produced {
    /// The id of the first event.
    pub id: String,
    /// A cursor that covers the events, for [`Read::wait_for`](crate::Read::wait_for).
    pub cursor: String,
    /// How many events are stored.
    #[serde(default = "one")]
    pub count: u64,
    /// The number of the first event, if a version was expected.
    pub number: Option<u64>,
    /// An earlier attempt or call with the same key has stored the events.
    #[serde(default)]
    pub repeated: bool,
    /// The id of the first timer, if the produce had a delay or a time.
    pub timer: Option<String>,
    /// The time of the timers, unless the produce is `repeated`.
    #[serde(default, deserialize_with = "parse_due")]
    pub due: Option<SystemTime>,
    /// The produce has repeated the key of a timer that was cancelled, so no event will appear.
    #[serde(default)]
    pub cancelled: bool,
    /// How many nodes had plain events on disk at the answer, if the node tells that.
    pub nodes: Option<u32>,
    pub(crate) remark: Option<String>,
}

impl Produced {
    /// Returns the result for one event of a shared request.
    pub(crate) fn for_one(&self, id: String) -> Self {
        Self { id, count: 1, ..self.clone() }
    }
}

fn one() -> u64 {
    1
}

impl Client {
    /// Stores an event.
    ///
    /// If the answer is lost, it is sent again, and is stored once. If the node that may have a
    /// plain event stays out of reach for 10 seconds, that gives [`ErrorKind::UnknownOutcome`].
    ///
    /// Concurrent calls with no options but attributes share requests. Each has its own outcome.
    pub fn produce(&self, namespace: impl AsRef<str>, event: impl Into<NewEvent>) -> Produce {
        self.produce_batch(namespace, [event])
    }

    /// Stores all events or none, in one request. Otherwise like [`produce`](Self::produce).
    pub fn produce_batch(
        &self,
        namespace: impl AsRef<str>,
        events: impl IntoIterator<Item = impl Into<NewEvent>>,
    ) -> Produce {
        Produce {
            client: self.clone(),
            namespace: namespace.as_ref().into(),
            request: Request::new(Method::POST, "/events"),
            events: events.into_iter().map(Into::into).collect(),
            attributes: Attributes::default(),
            key: None,
            replicas: None,
            mistake: None,
        }
    }
}

/// A produce and its options. An event's own attributes, parent and time to live take precedence.
#[derive(Debug)]
#[must_use = "nothing is stored unless you `.await` it"]
pub struct Produce {
    client: Client,
    namespace: String,
    pub(crate) request: Request,
    events: Vec<NewEvent>,
    attributes: Attributes,
    key: Option<String>,
    replicas: Option<u32>,
    pub(crate) mistake: Option<Error>,
}

impl Produce {
    /// Sets an idempotency key: a repeat stores nothing, and gets the first result.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Lets the [key](Self::key) need only one node, which never stores a key that it already has.
    ///
    /// Two nodes may both store it, if neither has the other's event yet. It does not go with an
    /// expected version or a timer.
    pub fn local(mut self) -> Self {
        self.request.set("local", true);
        self
    }

    /// Removes the key of a [reply](crate::Job::reply), which then needs no majority of the nodes.
    pub fn without_key(mut self) -> Self {
        self.key = None;
        self
    }

    /// Numbers the events, and stores them only if the namespace is at this version.
    pub fn expect_version(mut self, version: impl Into<Expect>) -> Self {
        self.request.set("expect", version.into());
        self
    }

    /// Adds an attribute to each event.
    pub fn attribute(mut self, key: impl Into<String>, value: impl AsRef<[u8]>) -> Self {
        self.attributes.append(key.into(), value.as_ref());
        self
    }

    /// Names the event that caused these events.
    pub fn parent(mut self, id: impl AsRef<str>) -> Self {
        self.request.set("parent", id.as_ref());
        self
    }

    /// Lets the events expire after this time.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.request.set_duration("ttl", ttl);
        self
    }

    /// Makes a timer of each event, which appears after this delay, even if that is zero.
    ///
    /// A timer needs a majority of the nodes, and can only expect [`Expect::Any`].
    pub fn delay(mut self, delay: Duration) -> Self {
        self.request.remove(&["at"]);
        self.request.set_duration("delay", delay);
        self
    }

    /// Like [`delay`](Self::delay), for a time. If that has passed, the events appear at once.
    pub fn at(mut self, time: SystemTime) -> Self {
        self.request.remove(&["delay"]);
        self.request.set("at", format_due(time));
        self
    }

    /// Waits until so many nodes have the events, or fails with [`ErrorKind::NotReplicated`].
    pub fn replicas(mut self, nodes: u32) -> Self {
        self.request.set("replicas", nodes);
        self.replicas = Some(nodes);
        self
    }

    /// Returns whether the event may share a request.
    fn is_plain(&self) -> bool {
        let [only] = &*self.events else { return false };
        let options = ["expect", "parent", "ttl", "delay", "at", "replicas", "local"];
        self.key.is_none()
            && !self.request.has_any(&options)
            && (&only.namespace, &only.parent, only.ttl) == (&None, &None, None)
            && only.data.len() <= DATA_BYTES_MAX
            && self.namespace.starts_with('/')
    }

    fn encode(&mut self) -> Result<()> {
        self.request.add("namespace", &self.namespace);
        match &mut *mem::take(&mut self.events) {
            // The data of a single event needs no escaping.
            [only] if only.namespace.is_none() => {
                only.attributes.inherit(&self.attributes);
                self.attributes = mem::take(&mut only.attributes);
                self.request.set_some("parent", only.parent.take());
                self.request.set_duration("ttl", only.ttl);
                self.request.body = mem::take(&mut only.data);
            }
            events => {
                // On the node, an event's attributes replace all attributes of the request.
                for event in events.iter_mut().filter(|new| new.attributes.iter().next().is_some())
                {
                    event.attributes.inherit(&self.attributes);
                }
                self.request.set_lines(events);
            }
        }
        self.request.add_attributes("attr", &self.attributes)
    }

    async fn send(mut self) -> Result<Produced> {
        if let Some(mistake) = self.mistake {
            return Err(mistake);
        }
        let is_local = self.request.has_any(&["local"]);
        let is_plain = self.is_plain();
        self.encode()?;
        let mut attempts = Attempts::new(&self.client);
        if self.replicas.is_some() {
            attempts = attempts.waiting(REPLICAS_WAIT);
        }
        let event = || NewEvent {
            attributes: self.attributes.clone(),
            ..NewEvent::new(self.request.body.clone()).namespace(&self.namespace)
        };
        if is_plain && let Some(produced) = share(&self.client, &mut attempts, event).await? {
            return Ok(produced);
        }
        // Without a key, a repeat would conflict with its own events, or set a second timer.
        let needs_key = self.request.has_any(&["expect", "delay", "at"]);
        let key = self.key.or_else(|| needs_key.then(unique_key));
        attempts.tag = (key.is_none() || is_local).then(Tag::default);
        let mut produced: Produced = attempts.write(self.request, key, DOUBT).await?;
        self.client.warn_once(produced.remark.take());
        if produced.cancelled {
            self.client.warn_of_cancelled(produced.timer.as_deref());
        }
        match produced.nodes.zip(self.replicas) {
            Some((nodes, wanted)) if nodes < wanted => Err(Error::new(
                ErrorKind::NotReplicated(produced),
                format!("the events are stored, but so far on {nodes} of {wanted} nodes"),
            )),
            _ => Ok(produced),
        }
    }
}

impl IntoFuture for Produce {
    type Output = Result<Produced>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.send())
    }
}
