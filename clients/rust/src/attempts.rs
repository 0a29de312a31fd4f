//! Chooses the node for a request, and decides whether a failed request may be sent again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hyper::header::AUTHORIZATION;
use hyper::{HeaderMap, Method};
use ring::rand::SystemRandom;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::client::Cluster;
use crate::http::{Answer, Failure, Request};
use crate::subscription::path_of;
use crate::token::{Bearer, Token};
use crate::{Client, Error, ErrorKind, Result};

const SILENCE_MAX: Duration = Duration::from_secs(10);
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(1);
const PROBE_TIME: Duration = Duration::from_secs(2);
const SEARCH_PAUSE: Duration = Duration::from_secs(5);

fn random<const N: usize>() -> [u8; N] {
    ring::rand::generate(&SystemRandom::new()).expect("the system has random numbers").expose()
}

pub(crate) fn unique_key() -> String {
    format!("{:032x}", u128::from_ne_bytes(random()))
}

/// Returns a random duration up to `most`.
pub(crate) fn jitter(most: Duration) -> Duration {
    most * u8::from_ne_bytes(random()).into() / u8::MAX.into()
}

/// The attempts at one request. They end `timeout` after the start or the last `reset`.
pub(crate) struct Attempts {
    cluster: Arc<Cluster>,
    timeout: Duration,
    /// The time that one node has for its answer.
    pub silence: Duration,
    started: Instant,
    /// The index of the node of the last attempt.
    node: usize,
    count: usize,
    /// The last failure of each node, and whether it is hopeless.
    failures: BTreeMap<usize, (String, bool)>,
    is_repeatable: bool,
    /// An attempt may have had its effect.
    is_in_doubt: bool,
}

impl Attempts {
    pub fn new(client: &Client) -> Self {
        Self::within(client, client.0.timeout)
    }

    pub fn within(client: &Client, timeout: Duration) -> Self {
        Self {
            cluster: Arc::clone(&client.0),
            timeout,
            silence: SILENCE_MAX.min(timeout.min(client.0.timeout) / 2),
            started: Instant::now(),
            node: 0,
            count: 0,
            failures: BTreeMap::new(),
            is_repeatable: true,
            is_in_doubt: false,
        }
    }

    /// Allows for a node that holds its answer back on purpose.
    pub fn waiting(mut self, wait: Duration) -> Self {
        self.timeout = self.timeout.saturating_add(wait);
        self.silence += wait;
        self
    }

    pub fn reset(&mut self) {
        self.started = Instant::now();
        self.count = 0;
        self.failures.clear();
    }

    /// Returns a successful answer, whose body the caller reads.
    pub async fn open(&mut self, request: &mut Request) -> Result<Answer> {
        let is_renewable = matches!(self.cluster.token, Token::Renewable { .. });
        let mut refused = None;
        loop {
            let bearer = self.cluster.token.get(refused.as_ref(), self.cluster.timeout).await?;
            self.node = self.cluster.current.load(Relaxed);
            match self.attempt(request, bearer.as_ref()).await {
                Ok(answer) => return Ok(answer),
                Err(Failure::Final(error))
                    if error.status() == Some(401) && is_renewable && refused.is_none() =>
                {
                    refused = bearer;
                }
                // A token that expires during a long poll gets 403. The repeat then gets 401.
                Err(Failure::Final(error))
                    if error.status() == Some(403) && request.has_any(&["wait"]) =>
                {
                    refused = None;
                    request.remove(&["wait"]);
                }
                Err(failure) => {
                    refused = None;
                    self.failed(failure).await?;
                }
            }
        }
    }

    /// Sends a request that is safe to repeat.
    pub async fn call<T: DeserializeOwned>(&mut self, mut request: Request) -> Result<T> {
        loop {
            match self.open(&mut request).await?.json().await {
                Ok(value) => return Ok(value),
                Err(failure) => self.failed(failure).await?,
            }
        }
    }

    /// Sends a write. Without a key, a lost answer ends it, with `doubt` as the error's advice.
    pub async fn write<T: DeserializeOwned>(
        mut self,
        mut request: Request,
        key: Option<String>,
        doubt: &str,
    ) -> Result<T> {
        if let Some(key) = &key {
            request.set_key(key)?;
        } else {
            self.is_repeatable = false;
            self.silence = self.timeout; // there is no second attempt to save time for
        }
        self.call(request).await.map_err(|error| {
            // An earlier attempt may still be stored, unless the version is too high for it now.
            if !self.is_in_doubt || error.problem().expectation.as_deref() == Some("too_low") {
                return error;
            }
            let detail = match &key {
                Some(key) => format!("{error}; the events may be stored: retry with key {key:?}"),
                None => format!("{error}; {doubt}"),
            };
            Error::new(ErrorKind::UnknownOutcome { key }, detail)
        })
    }

    async fn attempt(&self, request: &Request, bearer: Option<&Bearer>) -> Result<Answer, Failure> {
        let node = &self.cluster.nodes[self.node];
        let headers = bearer.map(|value| (AUTHORIZATION, (**value).clone())).into_iter().collect();
        let mut answer = self.cluster.identity.send(node, request, &headers, self.silence).await?;
        match answer.status {
            200..300 => Ok(answer),
            status => Err(Error::from_answer(Some(status), &answer.bytes().await?).into()),
        }
    }

    /// Changes to a node that reaches more members than a node that is cut off has said.
    /// That node must know the subscription.
    pub async fn find_better_node(&self, reach: Option<u32>, subscription: Option<&str>) -> bool {
        let Cluster { nodes, current, identity, next_search, .. } = &*self.cluster;
        let is_due = nodes.len() > 1 && Instant::now() >= *next_search.lock().unwrap();
        let Some(reach) = reach.filter(|_| is_due) else { return false };
        let mut request = Request::new(Method::GET, "/readyz");
        request.set("read", true);
        request.set("reach", reach.saturating_add(1));
        for (index, node) in nodes.iter().enumerate() {
            let answer = identity.send(node, &request, &HeaderMap::new(), PROBE_TIME).await;
            if answer.is_ok_and(|answer| answer.status == 200)
                && self.knows(index, subscription).await
            {
                current.store(index, Relaxed);
                return true;
            }
        }
        *next_search.lock().unwrap() = Instant::now() + SEARCH_PAUSE;
        false
    }

    async fn knows(&self, node: usize, subscription: Option<&str>) -> bool {
        let Some(name) = subscription else { return true };
        let Cluster { nodes, identity, token, timeout, .. } = &*self.cluster;
        let Ok(bearer) = token.get(None, *timeout).await else { return false };
        let headers = bearer.map(|value| (AUTHORIZATION, (*value).clone())).into_iter().collect();
        let request = Request::new(Method::GET, path_of(name));
        let answer = identity.send(&nodes[node], &request, &headers, PROBE_TIME).await;
        answer.is_ok_and(|answer| answer.status == 200)
    }

    /// Moves on to the next node, after a pause if all have failed; or gives up.
    pub async fn failed(&mut self, failure: Failure) -> Result<()> {
        self.is_in_doubt |= matches!(failure, Failure::Broken(_));
        let (cause, is_hopeless) = match failure {
            Failure::Final(error) => return Err(error),
            Failure::Hopeless(cause) => (cause, true),
            Failure::Refused(cause) | Failure::Broken(cause) => (cause, false),
        };
        let Cluster { nodes, current, .. } = &*self.cluster;
        if !self.failures.contains_key(&self.node) {
            tracing::warn!(node = nodes[self.node].url, cause, "a node has failed");
        }
        self.failures.insert(self.node, (cause, is_hopeless));
        self.count += 1;
        // A concurrent call may have moved on already.
        let _ =
            current.compare_exchange(self.node, (self.node + 1) % nodes.len(), Relaxed, Relaxed);

        let left = self.timeout.saturating_sub(self.started.elapsed());
        let hopeless = self.failures.values().filter(|(_, is_hopeless)| *is_hopeless).count();
        if left.is_zero() || hopeless == nodes.len() || (self.is_in_doubt && !self.is_repeatable) {
            return Err(self.unavailable());
        }
        if self.count.is_multiple_of(nodes.len()) {
            let pause = PAUSE_MAX.min(PAUSE_MIN * (1 << (self.count / nodes.len()).min(10)));
            sleep(left.min(pause - jitter(pause / 2))).await;
        }
        Ok(())
    }

    fn unavailable(&self) -> Error {
        let causes: Vec<_> = self
            .failures
            .iter()
            .map(|(&node, (cause, _))| format!("{}: {cause}", self.cluster.nodes[node].url))
            .collect();
        let detail = format!("no node has served the request ({})", causes.join("; "));
        Error::new(ErrorKind::Unavailable, detail)
    }
}
