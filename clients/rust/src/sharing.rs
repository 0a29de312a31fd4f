//! Lets plain produces share requests when there are many.
//!
//! A node has a few slots, each for one attempt. A produce that finds a free slot goes alone. The
//! others wait in a queue, and the next free slot sends them as one batch. If its first attempt
//! certainly had no effect, each caller goes on alone, and so gets its own outcome. If it is in
//! doubt, the batch is repeated whole, without a slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};

use hyper::Method;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::timeout;

use crate::attempts::{Attempt, Attempts, no_place};
use crate::client::Cluster;
use crate::http::{Failure, Request};
use crate::produce::DOUBT;
use crate::tag::Tag;
use crate::{Client, Error, ErrorKind, NewEvent, Produced, Result};

pub(crate) const SLOTS: usize = 4;
pub(crate) const DATA_BYTES_MAX: usize = 64 << 10;
const EVENTS_MAX: usize = 1000;
const BODY_BYTES_MAX: usize = 1 << 20;
/// An id is a counter and the number of a node.
const COUNTER_DIGITS: usize = 20;
const ID_DIGITS: usize = 25;

/// `None` means that the event is not stored, and needs a request of its own.
type Outcome = Result<Option<Produced>>;

/// The produces that wait for a slot.
#[derive(Default)]
pub(crate) struct Queue {
    by_ticket: BTreeMap<u64, Sharer>,
    last_ticket: u64,
    /// A [`Gatherer`] exists.
    is_gathering: bool,
}

struct Sharer {
    namespace: String,
    line: Vec<u8>,
    outcome: oneshot::Sender<Outcome>,
}

impl Cluster {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.sharing.lock().unwrap()
    }
}

/// Stores an event, which has its namespace, with a shared request. Without a result, `attempts`
/// may have got a slot. The event is made only if it has to wait.
pub(crate) async fn share(
    client: &Client,
    attempts: &mut Attempts,
    event: impl FnOnce() -> NewEvent,
) -> Outcome {
    attempts.token(None).await?; // no slot is held during the token function
    let cluster = &*client.0;
    attempts.slot = Arc::clone(&cluster.nodes[cluster.choose()].slots).try_acquire_owned().ok();
    if attempts.slot.is_some() {
        return Ok(None);
    }
    let event = event();
    let mut line = Vec::with_capacity(event.data.len() + 64);
    serde_json::to_writer(&mut line, &event).expect("all keys are strings");
    line.push(b'\n');
    if line.len() > BODY_BYTES_MAX {
        return Ok(None);
    }
    let (outcome, mut receiver) = oneshot::channel();
    let namespace = event.namespace.expect("the event has its namespace");
    let ticket = Ticket::join(client, Sharer { namespace, line, outcome });
    match timeout(attempts.left(), &mut receiver).await {
        Ok(outcome) => outcome.unwrap_or_else(|_| Err(unknown("the runtime has ended"))),
        Err(_) if ticket.withdraw() => Err(no_place()),
        Err(_) => receiver.try_recv().unwrap_or_else(|_| Err(unknown("timed out"))),
    }
}

fn unknown(cause: &str) -> Error {
    Error::new(ErrorKind::UnknownOutcome { key: None }, format!("{cause}; {DOUBT}"))
}

/// A position in the queue, which a drop gives up.
struct Ticket<'a>(&'a Cluster, u64);

impl<'a> Ticket<'a> {
    fn join(client: &'a Client, sharer: Sharer) -> Self {
        let mut queue = client.0.queue();
        queue.last_ticket += 1;
        let number = queue.last_ticket;
        queue.by_ticket.insert(number, sharer);
        let was_gathering = std::mem::replace(&mut queue.is_gathering, true);
        drop(queue);
        if !was_gathering {
            Gatherer::spawn(client.clone());
        }
        Self(&client.0, number)
    }

    /// Returns whether the event was still in the queue.
    fn withdraw(&self) -> bool {
        self.0.queue().by_ticket.remove(&self.1).is_some()
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.withdraw();
    }
}

/// The task that waits for a slot, and then sends the oldest events of the queue.
struct Gatherer {
    client: Client,
    /// It has not yet taken its events, so the whole queue depends on it.
    has_queue: bool,
}

impl Gatherer {
    fn spawn(client: Client) {
        tokio::spawn(Self { client, has_queue: true }.run());
    }

    async fn run(mut self) {
        let (index, permits) = self.wait().await;
        let (mut sharers, body) = self.take();
        let count = sharers.len();
        let all_have_left = async {
            for sharer in &mut sharers {
                sharer.outcome.closed().await;
            }
        };
        let result = tokio::select! {
            biased;
            () = all_have_left => return,
            result = self.send(index, permits, body, count) => result,
        };
        match result {
            Ok(Some((counter, first))) => self.succeed(sharers, counter, first),
            other => {
                for sharer in sharers {
                    let outcome = other.as_ref().map(|_| None).map_err(|cause| unknown(cause));
                    drop(sharer.outcome.send(outcome));
                }
            }
        }
    }

    async fn wait(&self) -> (usize, [OwnedSemaphorePermit; 2]) {
        let cluster = &self.client.0;
        loop {
            let index = cluster.choose();
            if let Some(slot) = cluster.wait(index, &cluster.nodes[index].slots).await
                && let Some(place) = cluster.wait(index, &cluster.nodes[index].places).await
            {
                return (index, [slot, place]);
            }
        }
    }

    /// Takes the oldest events, and leaves the others to a new task.
    fn take(&mut self) -> (Vec<Sharer>, Vec<u8>) {
        let (mut sharers, mut size) = (Vec::new(), 0);
        let mut queue = self.client.0.queue();
        while let Some(oldest) = queue.by_ticket.first_entry() {
            size += oldest.get().line.len();
            if size > BODY_BYTES_MAX || sharers.len() == EVENTS_MAX {
                break;
            }
            sharers.push(oldest.remove());
        }
        let has_more = !queue.by_ticket.is_empty();
        (queue.is_gathering, self.has_queue) = (has_more, false);
        drop(queue);
        if has_more {
            Self::spawn(self.client.clone());
        }
        let body = sharers.iter().map(|sharer| &*sharer.line).collect::<Vec<_>>().concat();
        (sharers, body)
    }

    /// Returns the first event's counter and result; `None` if there was no effect; or the cause
    /// of an unknown outcome. Only the first attempt holds the permits.
    async fn send(
        &self,
        index: usize,
        permits: [OwnedSemaphorePermit; 2],
        body: Vec<u8>,
        count: usize,
    ) -> Result<Option<(u64, Produced)>, String> {
        let (cluster, node) = (&self.client.0, &self.client.0.nodes[index]);
        let Some(bearer) = cluster.token.cached(None) else { return Ok(None) };
        let mut request = Request::new(Method::POST, "/events");
        request.set_encoded_lines(body);
        let mut attempts = Attempts::new(&self.client);
        let attempt = Attempt {
            request: &request,
            bearer: bearer.as_ref(),
            limits: attempts.limits(),
            patience: cluster.timeout,
            reads_whole: true,
        };
        node.expect_answer();
        let answer = attempts.tag.insert(Tag::default()).exchange(cluster, node, attempt).await;
        let first = match answer.and_then(|answer| Ok(serde_json::from_slice(&answer.whole)?)) {
            Ok(first) => first,
            Err(Failure::Final(error)) if error.code() == Some("unsettled") => {
                return Err(error.to_string());
            }
            Err(Failure::Final(_)) => return Ok(None),
            Err(failure) => {
                cluster.leave(index); // before the next request takes the slot
                drop(permits);
                if !failure.is_in_doubt() {
                    tracing::warn!(node = node.url, cause = %failure, "a node has failed");
                    return Ok(None);
                }
                attempts.repeat(request, index, failure).await.map_err(|error| error.to_string())?
            }
        };
        let counter = counter_of(&first, count).ok_or("the answer does not match the events")?;
        cluster.keep_lane(attempts.tag);
        Ok(Some((counter, first)))
    }

    /// The events of a batch have consecutive counters.
    fn succeed(&self, sharers: Vec<Sharer>, counter: u64, mut first: Produced) {
        self.client.warn_once(first.remark.take().map(|remark| {
            let names = BTreeSet::from_iter(sharers.iter().map(|sharer| &sharer.namespace));
            format!("{remark} (in one of {names:?})")
        }));
        let node = first.id.split_off(COUNTER_DIGITS);
        for (sharer, counter) in sharers.into_iter().zip(counter..) {
            let id = format!("{counter:0COUNTER_DIGITS$}{node}");
            drop(sharer.outcome.send(Ok(Some(first.for_one(id)))));
        }
    }
}

impl Drop for Gatherer {
    /// If its runtime ends, callers in other runtimes go on alone.
    fn drop(&mut self) {
        if self.has_queue {
            let mut queue = self.client.0.queue();
            queue.is_gathering = false;
            for sharer in std::mem::take(&mut queue.by_ticket).into_values() {
                drop(sharer.outcome.send(Ok(None)));
            }
        }
    }
}

fn counter_of(first: &Produced, count: usize) -> Option<u64> {
    let matches = first.id.len() == ID_DIGITS && first.count == count as u64;
    first.id.get(..COUNTER_DIGITS).filter(|_| matches)?.parse().ok()
}
