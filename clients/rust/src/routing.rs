//! Chooses the current node of a client, and hands out the places of its pool.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hyper::Method;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use crate::client::Cluster;
use crate::connection::Limits;
use crate::http::{Failure, Request};
use crate::subscription::path_of;
use crate::token::Bearer;

const SILENCE_MAX: Duration = Duration::from_secs(10);
const PROBE_TIME_MIN: Duration = Duration::from_secs(2);
const SEARCH_PAUSE: Duration = Duration::from_secs(5);

/// The next search for a better node.
#[derive(Clone, Copy)]
pub(crate) struct Search {
    earliest: Instant,
    probe_time: Duration,
}

impl Default for Search {
    fn default() -> Self {
        Self { earliest: Instant::now(), probe_time: PROBE_TIME_MIN }
    }
}

impl Cluster {
    /// Returns the time after which a node that sends nothing has failed.
    pub fn silence(&self) -> Duration {
        SILENCE_MAX.min(self.timeout / 2)
    }

    /// Returns the index of the node for an attempt. A node's silence counts across calls, because
    /// callers may drop each of them before it times out.
    pub fn choose(&self) -> usize {
        let index = self.current.load(Relaxed);
        let node = &self.nodes[index];
        if self.nodes.len() > 1 && node.silent_for() >= self.silence() && self.leave(index) {
            tracing::warn!(node = node.url, cause = "timed out", "a node has failed");
        }
        self.current.load(Relaxed)
    }

    /// Moves on from a failed node, unless a concurrent call has done so.
    pub fn leave(&self, index: usize) -> bool {
        self.change(index, (index + 1) % self.nodes.len())
    }

    fn change(&self, from: usize, to: usize) -> bool {
        if self.current.load(Relaxed) != from {
            return false;
        }
        self.nodes[to].clear_silence(); // an attempt may have begun just as the client left it
        let has_changed = self.current.compare_exchange(from, to, Relaxed, Relaxed).is_ok();
        self.nodes[from].clear_silence();
        has_changed
    }

    /// Waits for a place in a pool of this node. Returns `None` if the client leaves the node.
    pub async fn wait(&self, index: usize, pool: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
        let mut waiting = pin!(Arc::clone(pool).acquire_owned());
        loop {
            let granted = timeout(self.silence(), &mut waiting).await;
            if self.choose() != index {
                return None;
            }
            if let Ok(place) = granted {
                return Some(place.expect("a pool is never closed"));
            }
        }
    }

    /// Waits for a place at the current node, and returns that node's index too.
    pub async fn take_place(&self) -> (usize, OwnedSemaphorePermit) {
        loop {
            let index = self.choose();
            if let Some(place) = self.wait(index, &self.nodes[index].places).await {
                return (index, place);
            }
        }
    }

    /// Changes to a node that reaches more members than a node that is cut off has said.
    /// That node must know the subscription.
    pub async fn find_better_node(&self, reach: Option<u32>, subscription: Option<&str>) -> bool {
        let Some(reach) = reach.filter(|_| self.nodes.len() > 1) else { return false };
        let Search { earliest, probe_time } = *self.search.lock().unwrap();
        if Instant::now() < earliest {
            return false;
        }
        let mut ready = Request::new(Method::GET, "/readyz");
        ready.set("read", true);
        ready.set("reach", reach.saturating_add(1));
        let mut next_time = probe_time;
        for index in 0..self.nodes.len() {
            let mut found = self.probe(index, &ready, None, probe_time).await;
            if let (Ok(true), Some(name)) = (&found, subscription) {
                let show = Request::new(Method::GET, path_of(name));
                let bearer = self.token.cached(None).flatten();
                found = self.probe(index, &show, bearer.as_ref(), probe_time).await;
            }
            match found {
                Ok(true) => {
                    self.change(self.current.load(Relaxed), index);
                    *self.search.lock().unwrap() = Search::default();
                    return true;
                }
                Err(Failure::Silent { .. }) => {
                    next_time = self.silence().min(probe_time * 2).max(PROBE_TIME_MIN);
                }
                _ => {}
            }
        }
        *self.search.lock().unwrap() =
            Search { earliest: Instant::now() + SEARCH_PAUSE, probe_time: next_time };
        false
    }

    async fn probe(
        &self,
        index: usize,
        request: &Request,
        bearer: Option<&Bearer>,
        time: Duration,
    ) -> Result<bool, Failure> {
        let answer = self.identity.send(&self.nodes[index], request, bearer, Limits::uniform(time));
        Ok(answer.await?.status == 200)
    }
}
