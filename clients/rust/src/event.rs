//! Events and notices, and their JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::str::Utf8Error;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde::de::{self, Deserializer};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};

use crate::error::BoxError;
use crate::http::millis;
use crate::{Client, Produce};

/// A stored event.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "WireEvent")]
#[non_exhaustive]
pub struct Event {
    /// The id, which is unique in the cluster.
    pub id: String,
    /// The namespace.
    pub namespace: String,
    /// The time at which a node stored the event.
    pub timestamp: SystemTime,
    /// The id of the event that caused this one.
    pub parent: Option<String>,
    /// The number in its namespace, if the event was produced with an expected version.
    pub number: Option<u64>,
    /// The position right after this event, for [`Start::Cursor`](crate::Start). Jobs have none.
    pub cursor: Option<String>,
    /// The attributes.
    pub attributes: Attributes,
    /// The data.
    pub data: Bytes,
}

impl Event {
    /// Returns the data as text.
    pub fn text(&self) -> Result<&str, Utf8Error> {
        str::from_utf8(&self.data)
    }

    /// Parses the data as JSON.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> serde_json::Result<T> {
        serde_json::from_slice(&self.data)
    }
}

#[derive(Deserialize)]
struct WireEvent {
    id: String,
    #[serde(deserialize_with = "lossy")]
    namespace: String,
    timestamp: String,
    parent: Option<String>,
    number: Option<u64>,
    cursor: Option<String>,
    attributes: Option<BTreeMap<String, Values>>,
    data: Option<String>,
    data_base64: Option<String>,
}

impl TryFrom<WireEvent> for Event {
    type Error = BoxError;

    fn try_from(wire: WireEvent) -> Result<Self, BoxError> {
        Ok(Self {
            id: wire.id,
            namespace: wire.namespace,
            timestamp: humantime::parse_rfc3339(&wire.timestamp)?,
            parent: wire.parent,
            number: wire.number,
            cursor: wire.cursor,
            attributes: Attributes(wire.attributes.unwrap_or_default()),
            data: decode_data(wire.data, wire.data_base64)?,
        })
    }
}

pub(crate) fn decode_data(text: Option<String>, base64: Option<String>) -> Result<Bytes, BoxError> {
    Ok(match base64 {
        Some(encoded) => BASE64_STANDARD.decode(encoded)?.into(),
        None => text.unwrap_or_default().into(),
    })
}

/// An [`Event`] together with the client that has read it, so that you can respond to it.
#[derive(Clone, Debug)]
pub struct Message {
    /// The event, to which the message also dereferences.
    pub event: Event,
    pub(crate) client: Client,
}

impl Message {
    /// Stores an event whose parent is this event.
    pub fn respond(&self, namespace: impl AsRef<str>, event: impl Into<NewEvent>) -> Produce {
        self.client.produce(namespace, event).parent(&self.id)
    }
}

impl Deref for Message {
    type Target = Event;

    fn deref(&self) -> &Event {
        &self.event
    }
}

/// The attributes of an event. A key may have several values, and a value may be any bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attributes(pub(crate) BTreeMap<String, Values>);

impl Attributes {
    /// Returns the first value of `key`, if it is text.
    pub fn get(&self, key: &str) -> Option<&str> {
        str::from_utf8(self.get_all(key).next()?).ok()
    }

    /// Returns all values of `key`.
    pub fn get_all(&self, key: &str) -> impl Iterator<Item = &[u8]> + use<'_> {
        self.0.get(key).into_iter().flat_map(|values| &values.0).map(|value| &*value.0)
    }

    /// Returns each value with its key, in the order of the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.0.iter().flat_map(|(key, all)| all.0.iter().map(|value| (key.as_str(), &*value.0)))
    }

    pub(crate) fn append(&mut self, key: String, value: &[u8]) {
        self.0.entry(key).or_default().0.push(Binary(value.into()));
    }

    /// Keeps the key even without values, so that the mistake is noticed.
    pub(crate) fn append_all(
        &mut self,
        key: String,
        values: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) {
        let values = values.into_iter().map(|value| Binary(value.as_ref().into()));
        self.0.entry(key).or_default().0.extend(values);
    }

    pub(crate) fn inherit(&mut self, defaults: &Self) {
        for (key, values) in &defaults.0 {
            self.0.entry(key.clone()).or_insert_with(|| values.clone());
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Values(Vec<Binary>);

impl<'de> Deserialize<'de> for Values {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Wire {
            One(Binary),
            Many(Vec<Binary>),
        }
        Ok(match Wire::deserialize(deserializer)? {
            Wire::One(value) => Self(vec![value]),
            Wire::Many(values) => Self(values),
        })
    }
}

/// Bytes, which are a JSON string if they are UTF-8, and otherwise `{"base64": ...}`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Binary(pub Vec<u8>);

impl fmt::Debug for Binary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

impl Serialize for Binary {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match str::from_utf8(&self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => serializer.collect_map([("base64", BASE64_STANDARD.encode(&self.0))]),
        }
    }
}

impl<'de> Deserialize<'de> for Binary {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Wire {
            Text(String),
            Encoded { base64: String },
        }
        Ok(Self(match Wire::deserialize(deserializer)? {
            Wire::Text(text) => text.into(),
            Wire::Encoded { base64 } => {
                BASE64_STANDARD.decode(base64).map_err(de::Error::custom)?
            }
        }))
    }
}

/// An event to store. Text and bytes convert to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct NewEvent {
    pub(crate) data: Bytes,
    pub(crate) namespace: Option<String>,
    pub(crate) attributes: Attributes,
    pub(crate) parent: Option<String>,
    pub(crate) ttl: Option<Duration>,
}

impl NewEvent {
    /// Makes an event with this data.
    pub fn new(data: impl Into<Bytes>) -> Self {
        Self { data: data.into(), ..Self::default() }
    }

    /// Makes an event whose data is the JSON of `value`.
    pub fn json<T: Serialize + ?Sized>(value: &T) -> serde_json::Result<Self> {
        serde_json::to_vec(value).map(Self::new)
    }

    /// Stores the event in another namespace than the rest of its batch.
    pub fn namespace(mut self, namespace: impl AsRef<str>) -> Self {
        self.namespace = Some(namespace.as_ref().into());
        self
    }

    /// Adds an attribute. By convention, `type` names the kind of the event.
    pub fn attribute(mut self, key: impl Into<String>, value: impl AsRef<[u8]>) -> Self {
        self.attributes.append(key.into(), value.as_ref());
        self
    }

    /// Names the event that caused this one.
    pub fn parent(mut self, id: impl Into<String>) -> Self {
        self.parent = Some(id.into());
        self
    }

    /// Lets the event expire after this time.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }
}

impl From<Bytes> for NewEvent {
    fn from(data: Bytes) -> Self {
        Self::new(data)
    }
}

impl From<String> for NewEvent {
    fn from(data: String) -> Self {
        Self::new(data)
    }
}

impl From<Vec<u8>> for NewEvent {
    fn from(data: Vec<u8>) -> Self {
        Self::new(data)
    }
}

impl<T: AsRef<[u8]> + ?Sized> From<&T> for NewEvent {
    fn from(data: &T) -> Self {
        Self::new(Bytes::copy_from_slice(data.as_ref()))
    }
}

impl Serialize for NewEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        match str::from_utf8(&self.data) {
            Ok(text) => map.serialize_entry("data", text)?,
            Err(_) => map.serialize_entry("data_base64", &BASE64_STANDARD.encode(&self.data))?,
        }
        if let Some(namespace) = &self.namespace {
            map.serialize_entry("namespace", namespace)?;
        }
        if !self.attributes.0.is_empty() {
            map.serialize_entry("attributes", &self.attributes.0)?;
        }
        if let Some(parent) = &self.parent {
            map.serialize_entry("parent", parent)?;
        }
        if let Some(ttl) = self.ttl {
            map.serialize_entry("ttl_ms", &millis(ttl))?;
        }
        map.end()
    }
}

/// A notice that events were removed before they were read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Removal {
    /// The namespace or pattern of the events. It may be empty in an error.
    #[serde(deserialize_with = "lossy")]
    pub names: String,
    /// An operator has given the events up, together with a lost node.
    pub lost: bool,
    /// The node cannot tell whether this reader has missed an event.
    pub maybe: bool,
    /// The first missing number of a read by number, if it is known.
    pub first_number: Option<u64>,
    /// The last missing number of a read by number, if it is known.
    pub last_number: Option<u64>,
}

pub(crate) fn lossy<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(String::from_utf8_lossy(&Binary::deserialize(deserializer)?.0).into())
}

/// The caller's function for notices.
pub(crate) struct OnGone(pub Box<dyn FnMut(Removal) + Send>);

impl fmt::Debug for OnGone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnGone")
    }
}
