//! Keeps a client in its own cluster, also if another cluster takes over one of its addresses.
//!
//! A node names its cluster in each answer, and refuses a request that names another.
//!
//! Each write also names the client's last id in that cluster, so that any node keeps their order.
//! A read of events or timers names it too, so that any node first waits for the client's writes.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderValue};

use crate::connection::Limits;
use crate::http::{Answer, Failure, Node, Request};
use crate::tag::PROBE_PATH;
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
        let connection = match node.take_idle().await {
            Some(connection) => connection,
            None => node.connect(limits).await?,
        };
        let mut headers = HeaderMap::from_iter(bearer.map(|b| (AUTHORIZATION, (**b).clone())));
        if let Some(uuid) = self.uuid.get() {
            headers.insert("if-weir-cluster", uuid.clone());
        }
        if let (true, Some(last_id)) = (request.follows_writes(), &*self.last_id()) {
            headers.insert("weir-last-id", last_id.clone());
        }
        let answer = node.send(connection, request, headers, limits).await?;
        if let Some(found) = &answer.cluster {
            // A node that refuses the token may be foreign, and 421 has a better text of its own.
            // The probe checks no token.
            let is_proof = request.path != PROBE_PATH && ![401, 403, 421].contains(&answer.status);
            if found != "none" && is_proof {
                self.adopt(found).map_err(Failure::Broken)?;
                // Concurrent or repeated writes may name older events.
                let mut last_id = self.last_id();
                if answer.last_id > *last_id {
                    last_id.clone_from(&answer.last_id);
                }
            }
        }
        Ok(answer)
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
