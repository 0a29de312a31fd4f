//! HTTP/1.1 with one node.
//!
//! The pool is our own, because "not stored" differs from "unknown" in whether a request was
//! written.

use std::convert::Infallible;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderValue, RETRY_AFTER};
use hyper::{HeaderMap, Method, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::connection::{Activity, Connection, Limits, describe};
use crate::sharing::SLOTS;
use crate::tag::Target;
use crate::{Attributes, Error, Result};

/// An idle connection that is not ready after this time is replaced.
const READY_TIME_MAX: Duration = Duration::from_secs(3);
/// A connection that has just answered is used without a yield, which would wake another thread.
const FRESH_TIME: Duration = Duration::from_micros(200);
/// Well below the time after which a node closes an idle connection.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
/// So many idle connections are kept with a smaller pool too, because workers are outside it.
const IDLE_CONNECTIONS: usize = 64;
/// Buffers hide the end of an upload, so it gets additional time, as if the link had this rate.
const UPLOAD_BYTES_PER_MILLI: u64 = 16;
/// Ample for filling the network's buffers, which even a frozen node allows.
const BUFFER_TIME: Duration = Duration::from_millis(200);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);
/// The largest event has 64 MiB, and JSON may need six bytes for each.
pub(crate) const JSON_BYTES_MAX: usize = 400 << 20;
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Rounds up, because 0 often means "no limit".
pub(crate) fn millis(duration: Duration) -> u128 {
    duration.as_nanos().div_ceil(1_000_000)
}

pub(crate) fn escape(bytes: impl AsRef<[u8]>) -> String {
    percent_encode(bytes.as_ref(), RESERVED).to_string()
}

/// The reason why an attempt at one node has failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The request had no effect, and another attempt may succeed.
    Refused(String),
    /// The request had no effect, and waiting for this node will not help.
    Hopeless(String),
    /// The request may have had its effect.
    Broken(String),
    /// A time limit has passed. If the request was sent, it may have had its effect.
    Silent { is_sent: bool },
    /// A proxy has answered 429, and has asked for this pause.
    Throttled(Duration),
    /// Other nodes would give the same answer.
    Final(Error),
}

impl Failure {
    pub fn is_in_doubt(&self) -> bool {
        matches!(self, Self::Broken(_) | Self::Silent { is_sent: true })
    }

    /// Converts the failure of a request that only prepares a write.
    pub fn without_doubt(self) -> Self {
        match self {
            Self::Broken(cause) => Self::Refused(cause),
            Self::Silent { .. } => Self::Silent { is_sent: false },
            other => other,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(cause) | Self::Hopeless(cause) | Self::Broken(cause) => cause.fmt(f),
            Self::Silent { is_sent: false } => f.write_str("connecting has timed out"),
            Self::Silent { is_sent: true } => f.write_str("timed out"),
            Self::Throttled(_) => f.write_str("HTTP status 429, too many requests"),
            Self::Final(error) => error.fmt(f),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match (error.code(), error.status()) {
            (Some("wrong_cluster"), _) => Self::Hopeless(error.to_string()),
            (Some("no_leader" | "busy" | "shutting_down"), _)
            | (Some("not_member" | "disk_full" | "slow"), _) => Self::Refused(error.to_string()),
            (Some("out_of_reach"), _) => Self::Refused(error.to_string()),
            (Some("unsettled"), _) => Self::Final(error),
            (_, Some(500 | 502..)) => Self::Broken(error.to_string()),
            _ => Self::Final(error),
        }
    }
}

impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Self {
        Self::Broken(format!("the answer is not weir's JSON: {error}"))
    }
}

/// A request that is not yet bound to a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub method: Method,
    pub path: String,
    query: Vec<(&'static str, String)>,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Request {
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self { method, path: path.into(), ..Self::default() }
    }

    pub fn add(&mut self, name: &'static str, value: impl AsRef<[u8]>) {
        self.query.push((name, escape(value)));
    }

    pub fn set(&mut self, name: &'static str, value: impl ToString) {
        self.remove(&[name]);
        self.add(name, value.to_string());
    }

    pub fn set_some(&mut self, name: &'static str, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.set(name, value);
        }
    }

    pub fn set_duration(&mut self, name: &'static str, value: impl Into<Option<Duration>>) {
        self.set_some(name, value.into().map(|value| format!("{}ms", millis(value))));
    }

    pub fn remove(&mut self, names: &[&str]) {
        self.query.retain(|(name, _)| !names.contains(name));
    }

    pub fn has_any(&self, names: &[&str]) -> bool {
        self.query.iter().any(|(name, _)| names.contains(name))
    }

    pub fn follows_writes(&self) -> bool {
        let is_read = || self.path == "/events" || self.path.starts_with("/timers");
        self.method == Method::POST || (self.method == Method::GET && is_read())
    }

    pub fn add_attributes(&mut self, name: &'static str, attributes: &Attributes) -> Result<()> {
        for (key, value) in attributes.iter() {
            if key.contains('=') {
                return Err(Error::invalid(format!("the attribute key {key:?} contains '='")));
            }
            self.add(name, [key.as_bytes(), b"=", value].concat());
        }
        Ok(())
    }

    pub fn set_key(&mut self, key: &str) -> Result<()> {
        let quoted = format!("\"{}\"", key.replace('\\', r"\\").replace('"', "\\\""));
        let value = HeaderValue::try_from(quoted)
            .map_err(|_| Error::invalid("the key must not contain control characters"))?;
        self.headers.insert("idempotency-key", value);
        Ok(())
    }

    pub fn set_lines(&mut self, lines: &[impl Serialize]) {
        let mut body = Vec::new();
        for line in lines {
            serde_json::to_writer(&mut body, line).expect("all keys are strings");
            body.push(b'\n');
        }
        self.set_encoded_lines(body);
    }

    pub fn set_encoded_lines(&mut self, body: Vec<u8>) {
        self.body = body.into();
        self.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
    }
}

/// The address of a node, and the idle connections to it.
pub(crate) struct Node {
    pub url: String,
    /// Each ordinary attempt takes a place.
    pub places: Arc<Semaphore>,
    /// See [`crate::sharing`].
    pub slots: Arc<Semaphore>,
    pub target: Mutex<Target>,
    /// The start of the oldest attempt since the node's last bytes.
    silent_since: Mutex<Option<Instant>>,
    uri: Uri,
    tls: TlsConnector,
    places_max: usize,
    idle: Mutex<Vec<(Connection, Instant)>>,
}

impl Node {
    pub fn new(url: String, tls: TlsConnector, places: usize) -> Result<Self> {
        // A malformed URL may contain a token, so the errors do not quote it.
        if url.contains(['@', '?', '#']) {
            return Err(Error::invalid("a URL must not have a user or a query: use `token`"));
        }
        let is_valid = |uri: &Uri| {
            let has_good_port =
                uri.port().is_some() || uri.authority().map(AsRef::as_ref) == uri.host();
            matches!(uri.scheme_str(), Some("http" | "https")) && has_good_port
        };
        let Some(uri) = url.parse().ok().filter(is_valid) else {
            return Err(Error::invalid("the URL of a node looks like http://localhost:3000"));
        };
        Ok(Self {
            url,
            places: Semaphore::new(places.min(Semaphore::MAX_PERMITS)).into(),
            slots: Semaphore::new(SLOTS).into(),
            target: Mutex::default(),
            silent_since: Mutex::default(),
            uri,
            tls,
            places_max: places,
            idle: Mutex::default(),
        })
    }

    /// Takes a place, but only if no other is taken and one remains.
    pub fn take_first_place(&self) -> Option<OwnedSemaphorePermit> {
        let place = Arc::clone(&self.places).try_acquire_owned().ok()?;
        let free = self.places.available_permits();
        (free > 0 && free == self.places_max - 1).then_some(place)
    }

    /// Starts to count the node's silence, unless an earlier attempt has done so.
    pub fn expect_answer(&self) {
        self.silent_since.lock().unwrap().get_or_insert_with(Instant::now);
    }

    pub fn clear_silence(&self) {
        *self.silent_since.lock().unwrap() = None;
    }

    pub fn silent_for(&self) -> Duration {
        self.silent_since.lock().unwrap().map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub async fn take_idle(&self) -> Option<Connection> {
        // A runtime that was blocked has not yet seen which connections the node has closed.
        let last_traffic = self.idle.lock().unwrap().last()?.0.activity.last();
        if last_traffic.elapsed() > FRESH_TIME {
            tokio::task::yield_now().await;
        }
        loop {
            let (mut connection, since) = self.idle.lock().unwrap().pop()?;
            if since.elapsed() < IDLE_TIME_MAX
                && let Ok(Ok(())) = timeout(READY_TIME_MAX, connection.sender.ready()).await
            {
                return Some(connection);
            }
        }
    }

    pub async fn connect(&self, limits: Limits) -> Result<Connection, Failure> {
        // The handshakes have a large state, which each call's future would otherwise carry.
        Box::pin(Connection::open(&self.uri, &self.tls, limits)).await
    }

    /// Sends the request once, with further headers, and reads the head of the answer.
    pub async fn send(
        self: &Arc<Self>,
        mut connection: Connection,
        request: &Request,
        headers: HeaderMap,
        limits: Limits,
    ) -> Result<Answer, Failure> {
        let hidden = Duration::from_millis(request.body.len() as u64 / UPLOAD_BYTES_PER_MILLI);
        let silence = limits.answer.saturating_add(hidden.min(limits.step / 2));
        let activity = connection.activity.clone();
        let written = activity.written();
        let sending = connection.sender.try_send_request(self.bind(request, headers)?);
        let sent = tokio::select! {
            biased;
            sent = activity.limit(silence, sending) => sent,
            never = self.watch_upload(&activity), if hidden > BUFFER_TIME => match never {},
        };
        let (head, body) = match sent {
            Some(Ok(response)) => response.into_parts(),
            Some(Err(mut error)) => {
                // If hyper returns the request, any written bytes were a TLS alert.
                let is_unsent = activity.seal() == written || error.take_message().is_some();
                let failure = if is_unsent { Failure::Refused } else { Failure::Broken };
                return Err(failure(describe(&error.into_error())));
            }
            None => return Err(Failure::Silent { is_sent: activity.seal() != written }),
        };
        self.clear_silence();
        let retry_after = head.headers.get(RETRY_AFTER).and_then(|v| v.to_str().ok()?.parse().ok());
        Ok(Answer {
            status: head.status.as_u16(),
            cluster: head.headers.get("weir-cluster").cloned(),
            node_uuid: head.headers.get("weir-node").cloned(),
            last_id: head.headers.get("weir-last-id").cloned(),
            warnings: head.headers.get_all("weir-warning").iter().cloned().collect(),
            silence: limits.answer,
            whole: Vec::new(),
            retry_after: RETRY_AFTER_MAX.min(Duration::from_secs(retry_after.unwrap_or(0))),
            node: Arc::clone(self),
            body,
            activity,
            connection: Some(connection),
        })
    }

    /// Counts the progress of an upload as a sign of life.
    async fn watch_upload(&self, activity: &Activity) -> Infallible {
        sleep(BUFFER_TIME).await;
        loop {
            let before = activity.last();
            sleep(BUFFER_TIME).await;
            if activity.last() != before {
                self.clear_silence();
            }
        }
    }

    fn bind(&self, request: &Request, headers: HeaderMap) -> Result<hyper::Request<Full<Bytes>>> {
        let mut target = [self.uri.path().trim_end_matches('/'), &request.path].concat();
        for (index, (name, value)) in request.query.iter().enumerate() {
            target.extend([if index == 0 { "?" } else { "&" }, name, "=", value]);
        }
        let mut bound = hyper::Request::builder()
            .method(&request.method)
            .uri(target)
            .header(HOST, self.uri.authority().map_or("", AsRef::as_ref))
            .header(CONTENT_LENGTH, request.body.len())
            .body(Full::new(request.body.clone()))
            .map_err(|_| Error::invalid("the names and attributes are too long for a URL"))?;
        bound.headers_mut().extend(headers);
        bound.headers_mut().extend(request.headers.clone());
        Ok(bound)
    }
}

/// An answer. Its connection returns to the pool after the last byte, or is closed by a drop.
pub(crate) struct Answer {
    pub status: u16,
    pub cluster: Option<HeaderValue>,
    pub node_uuid: Option<HeaderValue>,
    pub last_id: Option<HeaderValue>,
    pub warnings: Vec<HeaderValue>,
    /// The longest wait for the next bytes.
    pub silence: Duration,
    /// The body, if the attempt has read it.
    pub whole: Vec<u8>,
    retry_after: Duration,
    node: Arc<Node>,
    body: Incoming,
    activity: Activity,
    connection: Option<Connection>,
}

impl Answer {
    /// Returns the next bytes of the body, or `None` at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Failure> {
        match self.activity.limit(self.silence, self.body.frame()).await {
            Some(Some(Ok(frame))) => {
                self.node.clear_silence();
                Ok(Some(frame.into_data().unwrap_or_default()))
            }
            Some(Some(Err(error))) => Err(Failure::Broken(describe(&error))),
            None => Err(Failure::Silent { is_sent: true }),
            Some(None) => {
                let mut idle = self.node.idle.lock().unwrap();
                if idle.len() < self.node.places_max.max(IDLE_CONNECTIONS) {
                    idle.extend(self.connection.take().map(|each| (each, Instant::now())));
                }
                Ok(None)
            }
        }
    }

    pub async fn bytes(&mut self) -> Result<Vec<u8>, Failure> {
        let mut body = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() > JSON_BYTES_MAX {
                return Err(Failure::Broken("the answer is too large".into()));
            }
        }
        Ok(body)
    }

    /// Converts an answer that is not a success.
    pub async fn refusal(mut self) -> Failure {
        match self.bytes().await {
            _ if self.status == 429 => Failure::Throttled(self.retry_after),
            Ok(body) => Error::from_answer(Some(self.status), &body).into(),
            Err(failure) => failure,
        }
    }
}
