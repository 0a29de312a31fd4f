//! Chooses the current node of a client, and hands out the places of its pool.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::client::Cluster;

const SILENCE_MAX: Duration = Duration::from_secs(10);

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

    pub fn change_to(&self, index: usize) {
        self.change(self.current.load(Relaxed), index);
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
}
