//! Lists, shows and cancels timers.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt, TryStreamExt};
use hyper::Method;
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer};

use crate::attempts::Attempts;
use crate::error::BoxError;
use crate::event::{Values, decode_data, lossy};
use crate::http::{Request, escape};
use crate::read::TIME_MAX;
use crate::{Attributes, Client, Result};

const PAGE_TIMERS: u32 = 1000;

/// A waiting timer, with the event that it will store.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "WireTimer")]
#[non_exhaustive]
pub struct Timer {
    /// The id, which the event will have as its attribute `timer`.
    pub id: String,
    /// The namespace of the event.
    pub namespace: String,
    /// The time at which the event appears.
    pub due: SystemTime,
    /// The event will get a number.
    pub numbered: bool,
    /// The time for which the event will live.
    pub ttl: Option<Duration>,
    /// The id of the event's parent.
    pub parent: Option<String>,
    /// The attributes.
    pub attributes: Attributes,
    /// The data.
    pub data: Bytes,
    /// The data is incomplete. A list has at most 1 KiB of it.
    pub cut: bool,
}

#[derive(Deserialize)]
struct WireTimer {
    id: String,
    #[serde(deserialize_with = "lossy")]
    namespace: String,
    due: String,
    numbered: bool,
    ttl_ms: Option<u64>,
    parent: Option<String>,
    attributes: Option<BTreeMap<String, Values>>,
    data: Option<String>,
    data_base64: Option<String>,
    #[serde(default)]
    cut: bool,
}

impl TryFrom<WireTimer> for Timer {
    type Error = BoxError;

    fn try_from(wire: WireTimer) -> Result<Self, BoxError> {
        Ok(Self {
            id: wire.id,
            namespace: wire.namespace,
            due: humantime::parse_rfc3339(&wire.due)?,
            numbered: wire.numbered,
            ttl: wire.ttl_ms.map(Duration::from_millis),
            parent: wire.parent,
            attributes: Attributes(wire.attributes.unwrap_or_default()),
            data: decode_data(wire.data, wire.data_base64)?,
            cut: wire.cut,
        })
    }
}

/// Rounds up, so that no timer fires early.
pub(crate) fn format_due(time: SystemTime) -> String {
    let time = time.clamp(UNIX_EPOCH, UNIX_EPOCH + TIME_MAX) + Duration::from_nanos(999_999);
    humantime::format_rfc3339_millis(time).to_string()
}

pub(crate) fn parse_due<'de, D: Deserializer<'de>>(
    text: D,
) -> Result<Option<SystemTime>, D::Error> {
    humantime::parse_rfc3339(&String::deserialize(text)?).map(Some).map_err(de::Error::custom)
}

impl Client {
    /// Lists the waiting timers whose namespace matches the pattern, such as `/orders/**`.
    pub fn timers(&self, pattern: impl AsRef<str>) -> ListTimers {
        let mut request = Request::new(Method::GET, "/timers");
        request.set("namespace", pattern.as_ref());
        request.set("limit", PAGE_TIMERS);
        ListTimers { client: self.clone(), request }
    }

    /// Returns the waiting timer with this id, or [`NotFound`](crate::ErrorKind::NotFound).
    pub async fn timer(&self, id: impl AsRef<str>) -> Result<Timer> {
        self.call_timers(Request::new(Method::GET, path_of(id.as_ref()))).await
    }

    /// Like [`timer`](Self::timer), but also finds a timer that was just set at another node.
    ///
    /// This needs a majority of the nodes.
    pub async fn linearizable_timer(&self, id: impl AsRef<str>) -> Result<Timer> {
        let mut request = Request::new(Method::GET, path_of(id.as_ref()));
        request.set("linearizable", true);
        self.call_timers(request).await
    }

    /// Returns true if the timer never fires, and false if it has fired or is unknown.
    ///
    /// After an error the timer may be cancelled. It is safe to call again.
    pub async fn cancel_timer(&self, id: impl AsRef<str>) -> Result<bool> {
        #[derive(Deserialize)]
        struct Outcome {
            cancelled: bool,
        }
        let request = Request::new(Method::DELETE, path_of(id.as_ref()));
        self.call_timers(request).await.map(|Outcome { cancelled }| cancelled)
    }

    async fn call_timers<T: DeserializeOwned>(&self, request: Request) -> Result<T> {
        Attempts::for_read(self, &request).call(request).await
    }
}

fn path_of(id: &str) -> String {
    format!("/timers/{}", escape(id))
}

/// A list of timers and its options.
#[derive(Debug)]
#[must_use = "nothing is listed unless you poll its `stream`"]
pub struct ListTimers {
    client: Client,
    request: Request,
}

#[derive(Deserialize)]
struct Page {
    timers: Vec<Timer>,
    next: Option<String>,
}

impl ListTimers {
    /// First waits until the node has all that this cursor covers.
    pub fn wait_for(mut self, cursor: impl AsRef<str>) -> Self {
        self.request.set("wait-for", cursor.as_ref());
        self
    }

    /// Also finds the timers that were just set at other nodes. This needs a majority of the nodes.
    pub fn linearizable(mut self) -> Self {
        self.request.set("linearizable", true);
        self
    }

    /// Returns the timers by due time. The stream ends after an error.
    pub fn stream(self) -> BoxStream<'static, Result<Timer>> {
        stream::try_unfold(Some(self), Self::next_page)
            .map_ok(|timers| stream::iter(timers).map(Ok))
            .try_flatten()
            .boxed()
    }

    async fn next_page(list: Option<Self>) -> Result<Option<(Vec<Timer>, Option<Self>)>> {
        let Some(mut list) = list else { return Ok(None) };
        let Page { timers, next } = list.client.call_timers(list.request.clone()).await?;
        let rest = next.map(|from| {
            list.request.set("from", from);
            list
        });
        Ok(Some((timers, rest)))
    }
}
