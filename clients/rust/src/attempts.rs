//! Sends a request to the nodes in turn, and decides whether it may be sent again after a failure.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use ring::rand::SystemRandom;
use serde::de::DeserializeOwned;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::client::Cluster;
use crate::connection::Limits;
use crate::http::{Answer, Failure, Request};
use crate::tag::Tag;
use crate::token::{Bearer, Token};
use crate::{Client, Error, ErrorKind, Result};

/// For the TCP handshake, while other nodes are untried.
const FIRST_CONNECT_TIME_MAX: Duration = Duration::from_secs(3);
const REPEAT_TIME_MIN: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(1);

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

/// Returns the pause after a failed round, which counts from 1.
fn pause_after(round: usize) -> Duration {
    let pause = PAUSE_MAX.min(PAUSE_MIN * (1 << round.min(10)));
    pause - jitter(pause / 2)
}

/// How a request uses its node.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// Each attempt needs a place in the node's pool.
    Pooled,
    /// It is about leases, which must not end in the pool's queue.
    Lease,
    /// The node holds its answer back on purpose, for up to this time. That is not silence.
    Held(Duration),
}

/// The attempts at one request. They end `timeout` after the start or the last `reset`.
pub(crate) struct Attempts {
    pub cluster: Arc<Cluster>,
    /// A [slot](crate::sharing), which the first attempt gives back.
    pub slot: Option<OwnedSemaphorePermit>,
    /// Of a plain produce.
    pub tag: Option<Tag>,
    role: Role,
    timeout: Duration,
    /// The time that one node has for its next bytes.
    silence: Duration,
    started: Instant,
    /// The index of the node of the last attempt.
    node: usize,
    /// The index of the node of the next repeat.
    next: usize,
    count: usize,
    /// The last failure of each node.
    failures: BTreeMap<usize, Failure>,
    is_repeatable: bool,
    /// The index of the first node at which an attempt may have had its effect.
    suspect: Option<usize>,
}

impl Attempts {
    pub fn new(client: &Client) -> Self {
        Self::within(client, client.0.timeout)
    }

    /// Tails and polls with `Duration::MAX` also outlast failures of the token function.
    pub fn within(client: &Client, timeout: Duration) -> Self {
        Self {
            cluster: Arc::clone(&client.0),
            slot: None,
            tag: None,
            role: Role::Pooled,
            timeout,
            silence: client.0.silence().min(timeout / 2),
            started: Instant::now(),
            node: 0,
            next: 0,
            count: 0,
            failures: BTreeMap::new(),
            is_repeatable: true,
            suspect: None,
        }
    }

    /// Within their time, these attempts outlast failures of the token function.
    pub fn for_leases(client: &Client, timeout: Duration) -> Self {
        Self { role: Role::Lease, ..Self::within(client, timeout) }
    }

    /// Allows for a node that holds its answer back on purpose.
    pub fn waiting(self, wait: Duration) -> Self {
        Self { role: Role::Held(wait), ..self }
    }

    /// Makes the attempts at a read, which may wait for a cursor.
    pub fn for_read(client: &Client, request: &Request) -> Self {
        let attempts = Self::new(client);
        if request.has_any(&["wait-for"]) { attempts.waiting(Duration::ZERO) } else { attempts }
    }

    pub fn reset(&mut self) {
        self.started = Instant::now();
        self.silence = self.cluster.silence().min(self.timeout / 2);
        self.count = 0;
        self.failures.clear();
    }

    fn wait(&self) -> Duration {
        if let Role::Held(wait) = self.role { wait } else { Duration::ZERO }
    }

    pub fn left(&self) -> Duration {
        let left = self.timeout.saturating_sub(self.started.elapsed().saturating_sub(self.wait()));
        left.min(self.tag.as_ref().and_then(Tag::left).unwrap_or(left))
    }

    /// Returns whether a tagged attempt is in doubt.
    fn is_repeat(&self) -> bool {
        self.tag.as_ref().and_then(Tag::left).is_some()
    }

    pub fn limits(&self) -> Limits {
        // A repeat gets only its share of the time, so that silent nodes leave some for the others.
        let share = || self.left() / self.cluster.nodes.len() as u32;
        let most = if self.is_repeat() { share().max(REPEAT_TIME_MIN) } else { self.silence };
        let mut limits = Limits::uniform(self.silence.min(most));
        if self.cluster.nodes.len() > self.count.max(1) {
            limits.connect = limits.connect.min(FIRST_CONNECT_TIME_MAX);
        }
        limits.answer = limits.answer.saturating_add(self.wait());
        limits
    }

    /// Returns a successful answer, whose body the caller reads.
    pub async fn open(&mut self, request: &mut Request) -> Result<Answer> {
        self.send(request, false).await
    }

    /// Sends a request that is safe to repeat.
    pub async fn call<T: DeserializeOwned>(&mut self, mut request: Request) -> Result<T> {
        loop {
            match serde_json::from_slice(&self.send(&mut request, true).await?.whole) {
                Ok(value) => return Ok(value),
                Err(error) => self.failed(error.into()).await?,
            }
        }
    }

    /// Sends a write. Without a key or tag, a lost answer ends it. `doubt` is the error's advice.
    pub async fn write<T: DeserializeOwned>(
        mut self,
        mut request: Request,
        key: Option<String>,
        doubt: &str,
    ) -> Result<T> {
        if let Some(key) = &key {
            request.set_key(key)?;
        }
        self.is_repeatable = key.is_some() && self.tag.is_none();
        let result = self.call(request).await.inspect(|_| self.cluster.keep_lane(self.tag.take()));
        result.map_err(|error| {
            // An earlier attempt may still be stored, unless the version is too high for it now.
            let is_passed = error.problem().expectation.as_deref() == Some("too_low");
            let Some(suspect) = self.suspect.filter(|_| !is_passed) else { return error };
            let detail = match &key {
                Some(key) if self.tag.is_some() => format!(
                    "{error}; the events may be stored: retry with key {key:?} and local() at {}, \
                     because another node may store them again",
                    self.cluster.nodes[suspect].url
                ),
                Some(key) => format!("{error}; the events may be stored: retry with key {key:?}"),
                None => format!("{error}; {doubt}"),
            };
            Error::new(ErrorKind::UnknownOutcome { key }, detail)
        })
    }

    /// Repeats a plain produce, whose first attempt the caller has made at the node `index`.
    pub async fn repeat<T: DeserializeOwned>(
        &mut self,
        request: Request,
        index: usize,
        failure: Failure,
    ) -> Result<T> {
        (self.node, self.is_repeatable) = (index, false);
        self.failed(failure).await?;
        self.call(request).await
    }

    async fn send(&mut self, request: &mut Request, reads_whole: bool) -> Result<Answer> {
        let is_renewable = matches!(self.cluster.token, Token::Renewable(_));
        let (mut refused, mut has_rechecked) = (None, false);
        loop {
            let bearer = self.token(refused.as_ref()).await?;
            let error = match self.attempt(request, bearer.clone(), reads_whole).await {
                Ok(answer) => return Ok(answer),
                Err(Failure::Final(error)) => error,
                Err(failure) => {
                    (refused, has_rechecked) = (None, false);
                    self.failed(failure).await?;
                    continue;
                }
            };
            let may_renew = is_renewable && refused.is_none();
            match error.status() {
                Some(401) if may_renew => refused = bearer,
                // A token that expires during a request gets 403. The repeat then gets 401.
                Some(403) if request.has_any(&["wait"]) => {
                    refused = None;
                    request.remove(&["wait"]);
                }
                Some(403) if is_renewable && error.code() == Some("denied") && !has_rechecked => {
                    (refused, has_rechecked) = (None, true);
                }
                _ if error.code() == Some("unsettled") => {
                    self.suspect.get_or_insert(self.node);
                    return Err(error);
                }
                None | Some(400 | 401 | 403 | 413 | 501) => return Err(error),
                // The refusal of a repeat says nothing about the earlier attempts.
                _ if self.is_repeat() => self.failed(Failure::Refused(error.to_string())).await?,
                _ => return Err(error),
            }
        }
    }

    /// Returns a token other than `refused`.
    pub async fn token(&self, refused: Option<&Bearer>) -> Result<Option<Bearer>> {
        if let Some(bearer) = self.cluster.token.cached(refused) {
            return Ok(bearer);
        }
        let is_endless = matches!(self.role, Role::Held(_)) && self.timeout == Duration::MAX;
        if self.role != Role::Lease && !is_endless {
            return self.cluster.token.get(refused, self.cluster.timeout).await;
        }
        for round in 1.. {
            // The task may outlive this call, so that a late token is kept.
            let (cluster, refused) = (Arc::clone(&self.cluster), refused.cloned());
            let getting = async move { cluster.token.get(refused.as_ref(), cluster.timeout).await };
            match timeout(self.left().min(self.cluster.timeout), tokio::spawn(getting)).await {
                Ok(Ok(Ok(bearer))) => return Ok(bearer),
                Ok(Err(error)) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                _ if self.left().is_zero() => break,
                // The function's error is left out, because it may quote a secret.
                _ => tracing::warn!("the token function has failed or not returned; trying again"),
            }
            sleep(self.left().min(pause_after(round))).await;
        }
        Err(Error::new(ErrorKind::Unavailable, "the token function has failed or not returned"))
    }

    async fn attempt(
        &mut self,
        request: &Request,
        bearer: Option<Bearer>,
        reads_whole: bool,
    ) -> Result<Answer, Failure> {
        let (role, limits, is_repeat) = (self.role, self.limits(), self.is_repeat());
        let patience = if self.is_repeatable {
            Duration::ZERO
        } else {
            self.left().saturating_add(self.wait())
        };
        // A repeat in the pool would hold up other calls.
        self.node = if is_repeat { self.next } else { self.cluster.choose() };
        let node = &self.cluster.nodes[self.node];
        let _place = match role {
            // The first place cannot block the others, so a lone caller is spared a task.
            Role::Pooled if !is_repeat => match node.take_first_place() {
                None => return self.attempt_in_task(request, bearer, patience, reads_whole).await,
                place => place,
            },
            _ => None,
        };
        let _slot = self.slot.take();
        if !matches!(role, Role::Held(_)) {
            node.expect_answer();
        }
        let attempt = Attempt { request, bearer: bearer.as_ref(), limits, patience, reads_whole };
        self.cluster.exchange(self.node, attempt, self.tag.as_mut()).await
    }

    /// In a task, the attempt gives its place back even if the caller stops polling it, as
    /// `buffered` does while the body of its loop waits for another call.
    async fn attempt_in_task(
        &mut self,
        request: &Request,
        bearer: Option<Bearer>,
        patience: Duration,
        reads_whole: bool,
    ) -> Result<Answer, Failure> {
        let (cluster, request) = (Arc::clone(&self.cluster), request.clone());
        let (slot, left, began) = (self.slot.take(), self.left(), Instant::now());
        let (limits, mut tag) = (self.limits(), self.tag.take());
        let mut task = Aborting(tokio::spawn(async move {
            let _slot = slot;
            let (index, _place) = timeout(left, cluster.take_place()).await.ok()?;
            let (patience, bearer) = (patience.saturating_sub(began.elapsed()), bearer.as_ref());
            cluster.nodes[index].expect_answer();
            let attempt = Attempt { request: &request, bearer, limits, patience, reads_whole };
            let answer = cluster.exchange(index, attempt, tag.as_mut()).await;
            Some((index, answer, tag))
        }));
        let ended = |_| Failure::Broken("the runtime has ended".into());
        let outcome = (&mut task.0).await.map_err(ended)?;
        let cause = || if self.failures.is_empty() { no_place() } else { self.unavailable() };
        let (index, result, tag) = outcome.ok_or_else(|| Failure::Final(cause()))?;
        (self.node, self.tag) = (index, tag);
        result
    }

    /// Moves on to the next node, after a pause if all have failed; or gives up.
    pub async fn failed(&mut self, failure: Failure) -> Result<()> {
        if let Failure::Final(error) = failure {
            return Err(error);
        }
        let was_repeat = self.is_repeat();
        self.suspect = self.suspect.or(failure.is_in_doubt().then_some(self.node));
        if let Some(tag) = self.tag.as_mut().filter(|_| failure.is_in_doubt()) {
            tag.note_loss();
        }
        let nodes = &self.cluster.nodes;
        if self.failures.get(&self.node).map(mem::discriminant) != Some(mem::discriminant(&failure))
        {
            tracing::warn!(node = nodes[self.node].url, cause = %failure, "a node has failed");
        }
        // Repeats take their own turns, or they would lead other calls back to the failed node.
        if !was_repeat {
            self.cluster.leave(self.node);
        }
        // The first one stays unless the node is silent, because it needs no other node there.
        let stays = !was_repeat && !matches!(failure, Failure::Silent { .. });
        self.next = if stays { self.node } else { (self.node + 1) % nodes.len() };
        self.failures.insert(self.node, failure);
        self.count += 1;

        let hopeless = self.failures.values().filter(|each| matches!(each, Failure::Hopeless(_)));
        if self.left().is_zero()
            || hopeless.count() == nodes.len()
            || (self.suspect.is_some() && !self.is_repeatable && !self.is_repeat())
        {
            return Err(self.unavailable());
        }
        if self.count.is_multiple_of(nodes.len()) {
            self.end_round().await;
        }
        Ok(())
    }

    /// Pauses. If a node has timed out, the network may be slow, so the limits double.
    async fn end_round(&mut self) {
        if self.failures.values().any(|each| matches!(each, Failure::Silent { .. })) {
            self.silence =
                self.silence.saturating_mul(2).min(self.timeout).min(self.cluster.timeout);
        }
        let asked = self.failures.values().filter_map(|each| match each {
            Failure::Throttled(pause) => Some(*pause),
            _ => None,
        });
        let pause = asked.fold(pause_after(self.count / self.cluster.nodes.len()), Duration::max);
        sleep(self.left().min(pause)).await;
    }

    fn unavailable(&self) -> Error {
        let causes: Vec<_> = self
            .failures
            .iter()
            .map(|(&node, cause)| format!("{}: {cause}", self.cluster.nodes[node].url))
            .collect();
        let detail = format!("no node has served the request ({})", causes.join("; "));
        Error::new(ErrorKind::Unavailable, detail)
    }
}

pub(crate) fn no_place() -> Error {
    let detail = "all connections to the node were busy: raise max_connections or the timeout";
    Error::new(ErrorKind::Unavailable, detail)
}

/// A task that ends with its owner.
struct Aborting<T>(JoinHandle<T>);

impl<T> Drop for Aborting<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The arguments of one attempt.
#[derive(Clone, Copy)]
pub(crate) struct Attempt<'a> {
    pub request: &'a Request,
    pub bearer: Option<&'a Bearer>,
    pub limits: Limits,
    /// The time that a write has left, unless its key allows a repeat.
    pub patience: Duration,
    pub reads_whole: bool,
}

impl Attempt<'_> {
    /// Gives a slow node all the time that is not `reserved` for repeats.
    pub fn patient_limits(&self, reserved: Duration) -> Limits {
        let answer = self.limits.answer.max(self.patience.saturating_sub(reserved));
        Limits { answer, ..self.limits }
    }
}

impl Cluster {
    /// Makes one attempt at one node, and returns its answer only if that is a success.
    pub async fn exchange(
        &self,
        index: usize,
        attempt: Attempt<'_>,
        tag: Option<&mut Tag>,
    ) -> Result<Answer, Failure> {
        let (node, Attempt { request, bearer, .. }) = (&self.nodes[index], attempt);
        if let Some(tag) = tag {
            return tag.exchange(self, node, attempt).await;
        }
        let answer = self
            .identity
            .send(node, request, bearer, attempt.patient_limits(Duration::ZERO))
            .await?;
        self.accept(request, answer, attempt.reads_whole).await
    }

    /// Returns the answer only if it is a success.
    pub async fn accept(
        &self,
        request: &Request,
        mut answer: Answer,
        reads_whole: bool,
    ) -> Result<Answer, Failure> {
        match answer.status {
            200..300 if reads_whole => answer.whole = answer.bytes().await?,
            200..300 => {}
            _ => return Err(answer.refusal().await),
        }
        // The client has its own words for the warning about a read.
        if request.method == Method::POST {
            for warning in &answer.warnings {
                self.warn_once(String::from_utf8_lossy(warning.as_bytes()).into());
            }
        }
        Ok(answer)
    }
}
