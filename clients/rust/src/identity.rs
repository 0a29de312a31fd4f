//! Keeps a client in its own cluster, also if another cluster takes over one of its addresses.
//!
//! A node names its cluster in each answer, and refuses a request that names another. Versions up
//! to 1.0.0 refuse the header itself, so the client compares their `/status` for each connection.
//!
//! Each write also names the client's last id in that cluster, so that any node keeps their order.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{HeaderMap, Method};
use serde_json::Value;

use crate::connection::Limits;
use crate::http::{Answer, Failure, Node, Request};
use crate::token::Bearer;
use crate::{Error, Result};

/// The uuid of a client's cluster and its last id there, once they are known.
#[derive(Default)]
pub(crate) struct Identity {
    uuid: OnceLock<HeaderValue>,
    last_id: Mutex<Option<HeaderValue>>,
}

impl Identity {
    pub fn given(uuid: &str) -> Result<Self> {
        let is_uuid = uuid.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && uuid.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
        match HeaderValue::try_from(uuid.to_ascii_lowercase()) {
            Ok(value) if is_uuid => Ok(Self { uuid: value.into(), ..Self::default() }),
            _ => Err(Error::invalid("cluster is the uuid of a cluster, which weir status shows")),
        }
    }

    /// Sends the request so that only a node of this cluster acts on it.
    pub async fn send(
        &self,
        node: &Arc<Node>,
        request: &Request,
        bearer: Option<&Bearer>,
        limits: Limits,
    ) -> Result<Answer, Failure> {
        let authorized = || HeaderMap::from_iter(bearer.map(|b| (AUTHORIZATION, (**b).clone())));
        let mut is_old = node.is_old.load(Relaxed);
        let mut idle = node.take_idle().await;
        let answer = loop {
            let mut headers = authorized();
            let named = self.uuid.get().filter(|_| !is_old);
            if let Some(uuid) = named {
                headers.insert("if-weir-cluster", uuid.clone());
            } else if is_old && idle.is_none() {
                Box::pin(self.compare_status(node, authorized(), limits)).await?;
                idle = node.take_idle().await;
            }
            if let (&Method::POST, Some(last_id)) = (&request.method, &*self.last_id()) {
                headers.insert("weir-last-id", last_id.clone());
            }
            let connection = match idle.take() {
                Some(connection) => connection,
                None => node.connect(limits).await?,
            };
            let answer = node.send(connection, request, headers, limits).await?;
            if answer.status != 501 || answer.cluster.is_some() || named.is_none() {
                break answer;
            }
            is_old = true;
        };
        if let Some(found) = &answer.cluster {
            node.is_old.store(false, Relaxed);
            // A node that refuses the token may be foreign, and 421 has a better text of its own.
            if found != "none" && ![401, 403, 421].contains(&answer.status) {
                self.adopt(found).map_err(Failure::Broken)?;
                // Concurrent or repeated writes may name older events.
                let mut last_id = self.last_id();
                if answer.last_id > *last_id {
                    last_id.clone_from(&answer.last_id);
                }
            }
        } else if answer.status < 300 && !is_old && self.uuid.get().is_none() {
            // The request has succeeded even if this fails, and the next one asks again.
            let _ = Box::pin(self.compare_status(node, authorized(), limits)).await;
        }
        Ok(answer)
    }

    /// Marks the node as old, unless it is foreign or may still join another cluster.
    async fn compare_status(
        &self,
        node: &Arc<Node>,
        headers: HeaderMap,
        limits: Limits,
    ) -> Result<(), Failure> {
        let limits = Limits { answer: limits.step, ..limits };
        node.is_old.store(false, Relaxed);
        let asking = async {
            let request = Request::new(Method::GET, "/status");
            let connection = node.connect(limits).await?;
            let mut answer = node.send(connection, &request, headers, limits).await?;
            if matches!(answer.status, 401 | 429 | 500..) {
                return Err(answer.refusal().await);
            }
            Ok(serde_json::from_slice(&answer.bytes().await?).unwrap_or(Value::Null))
        };
        let status = asking.await.map_err(|failure| match failure {
            Failure::Broken(cause) => Failure::Refused(cause),
            Failure::Silent { .. } => Failure::Silent { is_sent: false },
            other => other,
        })?;
        if self.uuid.get().is_none() && status["events"] == 0 {
            return Ok(());
        }
        if let Some(Ok(found)) = status["cluster"]["uuid"].as_str().map(HeaderValue::from_str) {
            self.adopt(&found).map_err(Failure::Hopeless)?;
        }
        node.is_old.store(true, Relaxed);
        Ok(())
    }

    fn last_id(&self) -> MutexGuard<'_, Option<HeaderValue>> {
        self.last_id.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn adopt(&self, found: &HeaderValue) -> Result<(), String> {
        let own = self.uuid.get_or_init(|| found.clone());
        if own == found {
            return Ok(());
        }
        let (found, own) = (found.as_bytes().escape_ascii(), own.as_bytes().escape_ascii());
        Err(format!("this node belongs to cluster {found}, not to {own}; check the addresses"))
    }
}
