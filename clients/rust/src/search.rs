//! A reader's search for a better node, which runs beside its reading.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::Method;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::client::Cluster;
use crate::connection::Limits;
use crate::http::Request;
use crate::subscription::path_of;
use crate::token::Bearer;

const PROBE_TIME_MIN: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_secs(5);
const POLL_TIME: Duration = Duration::from_secs(1);

/// Each address has its own probe, so a silent one delays neither the reader nor the others.
/// Dropping the search ends them.
#[derive(Debug, Default)]
pub(crate) struct Search {
    probes: HashMap<usize, JoinHandle<()>>,
    found: Arc<OnceLock<usize>>,
    next_round: Option<Instant>,
}

impl Search {
    /// Changes to a node that was found to reach more members, and knows the subscription; or else
    /// searches on. `reach` is from the node's last answer, if it is cut off.
    pub fn change_node(
        &mut self,
        cluster: &Arc<Cluster>,
        reach: Option<u32>,
        subscription: Option<&str>,
    ) -> bool {
        let Some(reach) = reach.filter(|_| cluster.nodes.len() > 1) else {
            *self = Self::default();
            return false;
        };
        if let Some(&index) = self.found.get() {
            cluster.change_to(index);
            *self = Self::default();
            return true;
        }
        if self.next_round.is_none_or(|due| Instant::now() >= due) {
            self.next_round = Some(Instant::now() + PAUSE);
            self.probes.retain(|_, probe| !probe.is_finished());
            for index in 0..cluster.nodes.len() {
                let (cluster, found) = (Arc::clone(cluster), Arc::clone(&self.found));
                let needed = subscription.map(path_of);
                self.probes.entry(index).or_insert_with(|| {
                    tokio::spawn(async move {
                        if is_better(&cluster, index, reach, needed).await {
                            found.get_or_init(|| index);
                        }
                    })
                });
            }
        }
        false
    }

    /// Shortens a worker's poll during a search, because it changes nodes only between polls.
    pub fn limit_wait(&self, wait: Duration) -> Duration {
        if self.probes.is_empty() { wait } else { wait.min(POLL_TIME) }
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.probes.values().for_each(JoinHandle::abort);
    }
}

async fn is_better(cluster: &Cluster, index: usize, reach: u32, needed: Option<String>) -> bool {
    let mut ready = Request::new(Method::GET, "/readyz");
    ready.set("read", true);
    ready.set("reach", reach.saturating_add(1));
    if !accepts(cluster, index, &ready, None).await {
        return false;
    }
    let Some(path) = needed else { return true };
    let bearer = cluster.token.cached(None).flatten();
    accepts(cluster, index, &Request::new(Method::GET, path), bearer.as_ref()).await
}

async fn accepts(
    cluster: &Cluster,
    index: usize,
    request: &Request,
    bearer: Option<&Bearer>,
) -> bool {
    let limits = Limits::uniform(PROBE_TIME_MIN.max(cluster.silence()));
    let answer = cluster.identity.send(&cluster.nodes[index], request, bearer, limits).await;
    answer.is_ok_and(|answer| answer.status == 200)
}
