//! HTTP/1.1 with one node.
//!
//! The pool is our own, because "not stored" differs from "unknown" in whether a request was
//! written, and because each new connection to an old node needs a check of its cluster.

use std::error::Error as StdError;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, iter};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{HeaderMap, Method, Uri};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::connect::HttpConnector;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};
use tower_service::Service;

use crate::{Attributes, Error, Result};

const CONNECT_TIME_MAX: Duration = Duration::from_secs(3);
/// Well below the time after which a node closes an idle connection.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
const IDLE_CONNECTIONS_MAX: usize = 64;
/// A large body gets additional time, as if the link had this rate.
const UPLOAD_BYTES_PER_MILLI: u64 = 250;
/// The largest event has 64 MiB, and JSON may need six bytes for each.
pub(crate) const JSON_BYTES_MAX: usize = 400 << 20;
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

pub(crate) type Connector = HttpsConnector<HttpConnector>;
pub(crate) type Connection = http1::SendRequest<Full<Bytes>>;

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
    /// Other nodes would give the same answer.
    Final(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match (error.code(), error.status()) {
            (Some("wrong_cluster"), _) => Self::Hopeless(error.to_string()),
            (Some("no_leader" | "busy" | "shutting_down"), _)
            | (Some("not_member" | "disk_full" | "slow"), _) => Self::Refused(error.to_string()),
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

fn describe(error: &(dyn StdError + 'static)) -> String {
    let chain = iter::successors(Some(error), |&error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

fn is_bad_certificate(error: &(dyn StdError + 'static)) -> bool {
    match error.downcast_ref().and_then(io::Error::get_ref) {
        Some(inner) => is_bad_certificate(inner),
        None => matches!(error.downcast_ref(), Some(rustls::Error::InvalidCertificate(_))),
    }
}

/// A request that is not yet bound to a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub method: Method,
    path: String,
    query: Vec<(&'static str, String)>,
    headers: HeaderMap,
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
        self.body = body.into();
        self.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
    }
}

/// The address of a node, and the idle connections to it.
pub(crate) struct Node {
    pub url: String,
    /// The node cannot check the cluster that a request names.
    pub is_old: AtomicBool,
    uri: Uri,
    connector: Connector,
    idle: Mutex<Vec<(Connection, Instant)>>,
}

impl Node {
    pub fn new(url: String, connector: Connector) -> Result<Self> {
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
        Ok(Self { url, is_old: false.into(), uri, connector, idle: Mutex::default() })
    }

    pub async fn take_idle(&self) -> Option<Connection> {
        // A runtime that was blocked has not yet seen which connections the node has closed.
        tokio::task::yield_now().await;
        loop {
            let (mut connection, since) = self.idle.lock().unwrap().pop()?;
            if since.elapsed() < IDLE_TIME_MAX
                && let Ok(Ok(())) = timeout(CONNECT_TIME_MAX, connection.ready()).await
            {
                return Some(connection);
            }
        }
    }

    pub async fn connect(&self, silence: Duration) -> Result<Connection, Failure> {
        let connecting = self.connector.clone().call(self.uri.clone());
        let stream = match timeout(silence.min(CONNECT_TIME_MAX), connecting).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if is_bad_certificate(&*error) => {
                return Err(Failure::Hopeless(describe(&*error)));
            }
            Ok(Err(error)) => return Err(Failure::Refused(describe(&*error))),
            Err(_) => return Err(Failure::Refused("connecting has timed out".into())),
        };
        let handshake = http1::Builder::new().title_case_headers(true).handshake(stream);
        let (connection, driver) =
            handshake.await.map_err(|error| Failure::Refused(describe(&error)))?;
        tokio::spawn(driver);
        Ok(connection)
    }

    /// Sends the request once, with further headers, and reads the head of the answer.
    pub async fn send(
        self: &Arc<Self>,
        mut connection: Connection,
        request: &Request,
        headers: HeaderMap,
        silence: Duration,
    ) -> Result<Answer, Failure> {
        let upload = Duration::from_millis(request.body.len() as u64 / UPLOAD_BYTES_PER_MILLI);
        let sending = connection.try_send_request(self.bind(request, headers)?);
        let (head, body) = match timeout(silence.saturating_add(upload), sending).await {
            Ok(Ok(response)) => response.into_parts(),
            Ok(Err(mut error)) => {
                let is_unsent = error.take_message().is_some();
                let cause = describe(&error.into_error());
                return Err(if is_unsent {
                    Failure::Refused(cause)
                } else {
                    Failure::Broken(cause)
                });
            }
            Err(_) => return Err(Failure::Broken("timed out".into())),
        };
        let cluster = head.headers.get("weir-cluster").cloned();
        let last_id = head.headers.get("weir-last-id").cloned();
        let (status, node) = (head.status.as_u16(), Arc::clone(self));
        Ok(Answer { status, cluster, last_id, silence, node, body, connection: Some(connection) })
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
    pub last_id: Option<HeaderValue>,
    /// The longest wait for the next bytes.
    pub silence: Duration,
    node: Arc<Node>,
    body: Incoming,
    connection: Option<Connection>,
}

impl Answer {
    /// Returns the next bytes of the body, or `None` at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Failure> {
        match timeout(self.silence, self.body.frame()).await {
            Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
            Ok(Some(Err(error))) => Err(Failure::Broken(describe(&error))),
            Err(_) => Err(Failure::Broken("timed out".into())),
            Ok(None) => {
                let mut idle = self.node.idle.lock().unwrap();
                if idle.len() < IDLE_CONNECTIONS_MAX {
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

    pub async fn json<T: DeserializeOwned>(&mut self) -> Result<T, Failure> {
        Ok(serde_json::from_slice(&self.bytes().await?)?)
    }
}
