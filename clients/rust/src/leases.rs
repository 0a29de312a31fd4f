//! Extends and settles leases, in tasks that do not depend on the caller's polling.

use std::collections::{HashSet, VecDeque};
use std::mem;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper::Method;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::attempts::Attempts;
use crate::http::Request;
use crate::subscription::path_of;
use crate::{Client, ErrorKind, Result};

/// The time for a request that only tidies up. If it fails, the leases end by themselves.
pub(crate) const CLEANUP_TIME: Duration = Duration::from_secs(5);

/// A subscription, as one stream of jobs uses it.
#[derive(Debug)]
pub(crate) struct Queue {
    pub client: Client,
    pub name: String,
    /// A job may be dropped on a thread outside the runtime.
    pub runtime: Handle,
    /// Each running task holds a receiver.
    tasks: watch::Sender<()>,
}

impl Queue {
    pub fn new(client: Client, name: String) -> Arc<Self> {
        let (runtime, tasks) = (Handle::current(), watch::Sender::new(()));
        Arc::new(Self { client, name, runtime, tasks })
    }

    pub fn request(&self, verb: &str) -> Request {
        Request::new(Method::POST, format!("{}/{verb}", path_of(&self.name)))
    }

    /// Starts a task for which `join` waits.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let running = self.tasks.subscribe();
        self.runtime.spawn(async move {
            let _running = running;
            task.await
        })
    }

    pub async fn join(&self) {
        self.tasks.closed().await;
    }

    async fn post(&self, mut request: Request, leases: &[String], time: Duration) -> Result<()> {
        request.body = json!({ "leases": leases }).to_string().into();
        Attempts::for_leases(&self.client, time).call(request).await.map(|IgnoredAny| ())
    }
}

/// The leases of one fetch. Each is extended until it is settled or lost.
#[derive(Debug)]
pub(crate) struct Leases {
    pub queue: Arc<Queue>,
    held: Arc<Mutex<HashSet<String>>>,
    /// The leases of the jobs that the application has not yet got, in their order.
    unclaimed: Mutex<VecDeque<String>>,
    extender: JoinHandle<()>,
}

impl Leases {
    pub fn hold(queue: Arc<Queue>, leases: VecDeque<String>, ack_wait: Duration) -> Arc<Self> {
        let held = Arc::new(Mutex::new(leases.iter().cloned().collect()));
        let extender = tokio::spawn(extend(Arc::clone(&queue), Arc::clone(&held), ack_wait));
        Arc::new(Self { queue, held, unclaimed: leases.into(), extender })
    }

    /// Returns the lease of the next job, unless it is lost or was given back.
    pub fn claim_next(&self) -> Option<String> {
        let lease = self.unclaimed.lock().unwrap().pop_front()?;
        self.held.lock().unwrap().contains(&lease).then_some(lease)
    }

    /// Counts no attempt.
    pub fn return_unclaimed(self: &Arc<Self>) {
        let unclaimed = mem::take(&mut *self.unclaimed.lock().unwrap());
        if !unclaimed.is_empty() {
            self.abandon(self.queue.request("return"), unclaimed.into());
        }
    }

    pub async fn settle(
        self: Arc<Self>,
        request: Request,
        leases: Vec<String>,
        time: Duration,
    ) -> Result<()> {
        let result = self.queue.post(request, &leases, time).await;
        let mut held = self.held.lock().unwrap();
        for lease in &leases {
            held.remove(lease);
        }
        result
    }

    /// Settles leases for a destructor, which can neither wait nor fail.
    pub fn abandon(self: &Arc<Self>, request: Request, leases: Vec<String>) {
        let settling = Arc::clone(self).settle(request, leases, CLEANUP_TIME);
        self.queue.spawn(async {
            if let Err(error) = settling.await {
                tracing::warn!(%error, "could not give jobs back, so they wait for their leases");
            }
        });
    }
}

impl Drop for Leases {
    fn drop(&mut self) {
        self.extender.abort();
    }
}

async fn extend(queue: Arc<Queue>, held: Arc<Mutex<HashSet<String>>>, ack_wait: Duration) {
    loop {
        sleep(ack_wait / 4).await;
        let leases: Vec<_> = held.lock().unwrap().iter().cloned().collect();
        if leases.is_empty() {
            return;
        }
        match queue.post(queue.request("extend"), &leases, ack_wait / 2).await {
            Ok(()) => {}
            // The node has extended the other leases.
            Err(error) if *error.kind() == ErrorKind::LeaseLost => {
                let mut held = held.lock().unwrap();
                for failed in &error.problem().failed {
                    held.remove(&failed.lease);
                }
            }
            Err(error) => tracing::warn!(subscription = queue.name, %error, "cannot extend leases"),
        }
    }
}
