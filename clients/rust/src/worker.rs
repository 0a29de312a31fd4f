//! Jobs from a durable subscription.

use std::collections::VecDeque;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{iter, mem};

use futures_util::stream::FusedStream;
use futures_util::{FutureExt, Stream};
use hyper::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::attempts::{Attempts, unique_key};
use crate::claim::Claim;
use crate::event::{Binary, OnGone};
use crate::http::{Request, escape};
use crate::leases::{CLEANUP_TIME, Leases, Queue};
use crate::search::Search;
use crate::{Client, Error, ErrorKind, Event, Message, NewEvent, Produce, Removal, Result};

const WAIT_MAX: Duration = Duration::from_secs(20);

impl Client {
    /// Works on the jobs of a subscription, which it shares with the other workers.
    pub fn work(&self, subscription: impl Into<String>) -> Work {
        Work {
            client: self.clone(),
            name: subscription.into(),
            batch: 1,
            idle: None,
            time_limit: None,
            on_gone: None,
            reach: None,
            search: Search::default(),
        }
    }
}

/// The options of a worker.
#[derive(Debug)]
#[must_use = "nothing is fetched unless you poll its `jobs`"]
pub struct Work {
    client: Client,
    name: String,
    batch: u32,
    idle: Option<Duration>,
    time_limit: Option<Duration>,
    on_gone: Option<OnGone>,
    /// Of the last answer, if the node is cut off.
    reach: Option<u32>,
    search: Search,
}

impl Work {
    /// Fetches up to so many jobs at once, from 1 (the default) to 1,000.
    pub fn batch(mut self, jobs: u32) -> Self {
        self.batch = jobs;
        self
    }

    /// Ends when no job has come for this time. Without it, the worker outlasts any outage.
    pub fn idle(mut self, time: Duration) -> Self {
        self.idle = Some(time);
        self
    }

    /// Fails each job that is not settled within this time after the stream has yielded it.
    ///
    /// The jobs of its batch that were not yet yielded are given back. A late `ack` or `reply`
    /// gets [`LeaseLost`](ErrorKind::LeaseLost), and has no effect. To cancel the work too, run it
    /// in [`Job::within_limit`].
    pub fn time_limit(mut self, time: Duration) -> Self {
        self.time_limit = Some(time);
        self
    }

    /// Takes the notices of jobs that were removed before delivery. By default they are logged.
    pub fn on_gone(mut self, notify: impl FnMut(Removal) + Send + 'static) -> Self {
        self.on_gone = Some(OnGone(Box::new(notify)));
        self
    }

    /// Returns the stream of jobs.
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime.
    pub fn jobs(self) -> Jobs {
        let queue = Queue::new(self.client.clone(), self.name.clone());
        Jobs { queue, state: State::Empty(self) }
    }

    /// Runs as a task, so that leases are extended even if the stream is no longer polled.
    async fn fetch(mut self, queue: Arc<Queue>, mut stream: oneshot::Sender<Result<State>>) {
        if self.time_limit == Some(Duration::ZERO) {
            return drop(stream.send(Err(Error::invalid("the time limit must be above 0"))));
        }
        let started = Instant::now();
        let idle = self.idle.unwrap_or(Duration::MAX);
        let timeout = self.idle.map_or(Duration::MAX, |_| self.client.0.timeout);
        let result = loop {
            // A repeat with the same `request` gets the same jobs, if the answer was lost.
            let mut request = queue.request("next");
            request.set("limit", self.batch);
            request.set("request", unique_key());
            let mut long_poll = request.clone();
            // Only now, because the better node may lack the last jobs.
            self.search.change_node(&self.client.0, self.reach, Some(&self.name));
            let wait = self.search.limit_wait(WAIT_MAX.min(idle.saturating_sub(started.elapsed())));
            long_poll.set_duration("wait", wait);
            let mut attempts = Attempts::within(&self.client, timeout).waiting(wait);
            let answer = tokio::select! {
                answer = attempts.call(long_poll) => answer,
                // Jobs may be on their way, and only their leases can give them back.
                () = stream.closed() => {
                    Attempts::for_leases(&self.client, CLEANUP_TIME).call(request).await
                }
            };
            match answer.map(|fetched| self.accept(&queue, fetched)) {
                Ok(Some(batch)) => break Ok(State::Yielding(self, batch)),
                Ok(None) if stream.is_closed() => break Ok(State::Done),
                Ok(None) if started.elapsed() >= idle => {
                    self.report_end().await;
                    break Ok(State::Done);
                }
                Ok(None) => {}
                Err(error) => break Err(error),
            }
        };
        drop(stream.send(result));
    }

    /// Tells the cluster that the run has ended as planned, or it would call the worker silent.
    async fn report_end(&mut self) {
        let path = format!("/followers/{}/report", escape(&self.name));
        let mut request = Request::new(Method::POST, path);
        request.set("ended", true);
        // The work is done, whatever becomes of the report.
        drop(Attempts::within(&self.client, CLEANUP_TIME).call::<IgnoredAny>(request).await);
    }

    fn accept(&mut self, queue: &Arc<Queue>, fetched: Fetched) -> Option<Batch> {
        let Fetched { events, ack_wait_ms, gone, reach } = fetched;
        self.reach = reach;
        let batch = (!events.is_empty()).then(|| {
            let held = events.iter().map(|each| each.lease.clone()).collect();
            let leases = Leases::hold(Arc::clone(queue), held, Duration::from_millis(ack_wait_ms));
            Batch { events, leases, time_limit: self.time_limit }
        });
        match (gone, &mut self.on_gone) {
            (Some(removal), Some(OnGone(notify))) => notify(removal),
            (Some(removal), None) => tracing::warn!(self.name, ?removal, "jobs were removed"),
            (None, _) => {}
        }
        batch
    }
}

#[derive(Deserialize)]
struct Fetched {
    events: VecDeque<LeasedEvent>,
    #[serde(default)]
    ack_wait_ms: u64,
    gone: Option<Removal>,
    reach: Option<u32>,
}

#[derive(Debug, Deserialize)]
struct LeasedEvent {
    lease: String,
    attempt: u64,
    correlation: Option<Binary>,
    #[serde(flatten)]
    event: Event,
}

/// The jobs of a fetch that were not yet yielded. Dropping them counts no attempt.
#[derive(Debug)]
struct Batch {
    events: VecDeque<LeasedEvent>,
    leases: Arc<Leases>,
    time_limit: Option<Duration>,
}

impl Batch {
    /// Skips the jobs whose leases are lost, because another worker may have them.
    fn next_job(&mut self) -> Option<Job> {
        let (LeasedEvent { attempt, correlation, event, .. }, lease) =
            iter::from_fn(|| self.events.pop_front())
                .find_map(|each| Some((each, self.leases.claim_next()?)))?;
        let message = Message { event, client: self.leases.queue.client.clone() };
        let claim = Arc::new(Claim {
            leases: Arc::clone(&self.leases),
            time_limit: self.time_limit.unwrap_or(Duration::MAX),
            started: Instant::now(),
            lease: Some(lease).into(),
        });
        let watchdog = self.time_limit.map(|_| {
            let claim = Arc::clone(&claim);
            self.leases.queue.runtime.spawn(async move {
                sleep(claim.time_left()).await;
                claim.expire();
            })
        });
        Some(Job { message, attempt, correlation, claim, watchdog })
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        self.leases.return_unclaimed();
    }
}

/// A [`Stream`] of jobs. It ends after an error, and cancelling `next` loses no job.
///
/// Dropping it gives the fetched jobs back in the background. Before the runtime ends, call
/// [`stop`](Self::stop) instead.
#[derive(Debug)]
#[must_use = "streams do nothing unless polled"]
pub struct Jobs {
    queue: Arc<Queue>,
    state: State,
}

#[derive(Debug)]
enum State {
    Empty(Work),
    Fetching(oneshot::Receiver<Result<State>>),
    Yielding(Work, Batch),
    Done,
}

impl Jobs {
    /// Gives back the jobs that were fetched but not yielded, and waits for running requests.
    ///
    /// Jobs that you hold stay yours. If no node answers, the leases end by themselves.
    pub async fn stop(self) {
        drop(self.state);
        self.queue.join().await;
    }
}

impl Stream for Jobs {
    type Item = Result<Job>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Self { queue, state } = self.get_mut();
        loop {
            *state = match mem::replace(state, State::Done) {
                State::Empty(work) => {
                    let (sender, receiver) = oneshot::channel();
                    queue.spawn(work.fetch(Arc::clone(queue), sender));
                    State::Fetching(receiver)
                }
                State::Fetching(mut receiver) => match receiver.poll_unpin(cx) {
                    Poll::Ready(next) => next.map_err(|_| task_ended())??,
                    Poll::Pending => {
                        *state = State::Fetching(receiver);
                        return Poll::Pending;
                    }
                },
                State::Yielding(work, mut batch) => match batch.next_job() {
                    Some(job) => {
                        *state = State::Yielding(work, batch);
                        return Poll::Ready(Some(Ok(job)));
                    }
                    None => State::Empty(work),
                },
                State::Done => return Poll::Ready(None),
            };
        }
    }
}

impl FusedStream for Jobs {
    fn is_terminated(&self) -> bool {
        matches!(self.state, State::Done)
    }
}

fn task_ended() -> Error {
    Error::new(ErrorKind::Other, "a task of the worker has panicked, or its runtime has ended")
}

/// An event that this worker holds. Its lease is extended for as long as the job exists, up to
/// any [time limit](Work::time_limit).
///
/// A job that is dropped, as by `?` or a panic, has failed. Once polled, the calls that settle a
/// job finish even if they are cancelled.
#[derive(Debug)]
#[must_use = "a job fails unless you call `ack`"]
pub struct Job {
    message: Message,
    attempt: u64,
    /// `None` if the node is too old.
    correlation: Option<Binary>,
    claim: Arc<Claim>,
    /// The task that waits for the time limit.
    watchdog: Option<JoinHandle<()>>,
}

impl Job {
    /// Returns the number of this attempt at the job, from 1.
    pub fn attempt(&self) -> u64 {
        self.attempt
    }

    /// Runs `work`, and cancels it at the [time limit](Work::time_limit).
    ///
    /// After `None`, the job has failed, so just drop it.
    pub async fn within_limit<T>(&self, work: impl IntoFuture<Output = T>) -> Option<T> {
        let result = timeout(self.claim.time_left(), work).await.ok();
        result.filter(|_| !self.claim.time_left().is_zero())
    }

    /// Marks the job as done. After an error it may come again, and the worker can go on.
    pub async fn ack(self) -> Result<()> {
        let request = self.queue().request("ack");
        self.settle(request).await
    }

    /// Marks the job as failed. It comes again after the [retry delay](crate::Settings), or is
    /// parked with the first 200 bytes of `reason`.
    pub async fn nack(self, reason: impl AsRef<str>) -> Result<()> {
        let request = self.claim.failure("nack", reason.as_ref());
        self.give_up(request).await
    }

    /// Like [`nack`](Self::nack), with this delay instead of the subscription's.
    pub async fn nack_with_delay(self, reason: impl AsRef<str>, delay: Duration) -> Result<()> {
        let mut request = self.claim.failure("nack", reason.as_ref());
        request.set_duration("delay", delay);
        self.give_up(request).await
    }

    /// Gives up a hopeless job: it is parked with `reason`, whatever attempts it has left.
    ///
    /// A caller that waits learns nothing of this, so first [`reply`](Self::reply) with the error.
    pub async fn park(self, reason: impl AsRef<str>) -> Result<()> {
        let request = self.claim.failure("park", reason.as_ref());
        self.give_up(request).await
    }

    /// Gives the job back without counting an attempt.
    pub async fn release(self) -> Result<()> {
        let request = self.queue().request("return");
        self.give_up(request).await
    }

    /// Stores the reply to a request: in `NAMESPACE/reply`, with the job as its parent.
    ///
    /// Only the first reply is stored, even if the job is delivered again. The attribute `error`
    /// reports a failure to the caller. A reply does not acknowledge the job.
    ///
    /// Its attribute `correlation` is the job's, or else the id that the job's producer got, which
    /// for a delayed job is that of its timer.
    ///
    /// If the job's own subscription would get the reply, the error is
    /// [`BadRequest`](ErrorKind::BadRequest).
    pub fn reply(&self, event: impl Into<NewEvent>) -> Produce {
        let name = &self.queue().name;
        let mut reply = self
            .respond(format!("{}/reply", self.namespace), event)
            .key(format!("reply-{name}-{}", self.id));
        reply.request.set("subscription", name);
        match &self.correlation {
            _ if self.claim.time_left().is_zero() => reply.mistake = Some(self.claim.late_error()),
            Some(Binary(correlation)) => reply = reply.attribute("correlation", correlation),
            None => {
                reply.mistake = Some(Error::needs_upgrade(
                    "the node that gave this job is too old for replies: upgrade weir on all nodes",
                ));
            }
        }
        reply
    }

    fn queue(&self) -> &Arc<Queue> {
        &self.claim.leases.queue
    }

    async fn give_up(self, request: Request) -> Result<()> {
        match self.settle(request).await {
            // An unfinished job may come again anyway.
            Err(error) if *error.kind() == ErrorKind::LeaseLost => Ok(()),
            result => result,
        }
    }

    async fn settle(self, request: Request) -> Result<()> {
        let lease = vec![self.claim.take().ok_or_else(|| self.claim.late_error())?];
        let settling = Arc::clone(&self.claim.leases).settle(request, lease, self.client.0.timeout);
        self.queue().spawn(settling).await.map_err(|_| task_ended())?
    }
}

impl Deref for Job {
    type Target = Message;

    fn deref(&self) -> &Message {
        &self.message
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Some(watchdog) = &self.watchdog {
            watchdog.abort();
        }
        if let Some(lease) = self.claim.take() {
            tracing::warn!(id = self.id, "a job has failed: it was dropped without ack or nack");
            let request = self.claim.failure("nack", "the job was not acknowledged");
            self.claim.leases.abandon(request, vec![lease]);
        }
    }
}
