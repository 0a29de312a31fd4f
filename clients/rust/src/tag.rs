//! Names a plain produce, so that the nodes recognise a repeat and store the events once.
//!
//! A tag has a lane, which one produce uses at a time, and the numbers of the first and the present
//! attempt. A repeat also names the nodes that may have the produce, and its receiver asks them.

use std::collections::BTreeSet;
use std::process;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hyper::Method;
use hyper::header::HeaderValue;
use tokio::time::Instant;

use crate::attempts::{Attempt, unique_key};
use crate::client::Cluster;
use crate::connection::Limits;
use crate::http::{Answer, Failure, Node, Request, millis};
use crate::token::Bearer;

/// For the repeats, after the first loss.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// A process that is restored from a snapshot must not share a lane with its other copies.
const LANE_IDLE_TIME_MAX: Duration = Duration::from_secs(10);
const NAMED_NODES_MAX: usize = 4;
pub(crate) const PROBE_PATH: &str = "/livez";

pub(crate) struct Lane {
    name: String,
    attempts: u64,
    idle_since: SystemTime,
    /// A child of a fork must not use the lanes of its parent.
    process: u32,
}

/// Describes who answers at an address.
#[derive(Clone, Default, PartialEq)]
pub(crate) enum Target {
    #[default]
    Unknown,
    /// The node knows no tags.
    Old,
    Node {
        uuid: HeaderValue,
        /// Another node has answered here before.
        has_changed: bool,
    },
    Balancer,
}

impl Target {
    fn of(answer: &Answer) -> Self {
        answer.node_uuid.clone().map_or(Self::Old, |uuid| Self::Node { uuid, has_changed: false })
    }

    /// Returns the target after an attempt that has reached another node than it expected. The
    /// first such node may be a replacement. A second, or one that knows no tags, shows a balancer.
    fn corrected(&self, found: Option<HeaderValue>) -> Self {
        match (self, found) {
            (Self::Node { has_changed: false, .. }, Some(uuid)) => {
                Self::Node { uuid, has_changed: true }
            }
            _ => Self::Balancer,
        }
    }
}

impl Node {
    fn target(&self) -> Target {
        self.target.lock().unwrap().clone()
    }

    /// Does nothing if a concurrent call has learned more.
    fn change_target(&self, known: &Target, new: Target) {
        let mut target = self.target.lock().unwrap();
        if *target == *known {
            *target = new;
        }
    }
}

/// The state of one produce across its attempts.
#[derive(Default)]
pub(crate) struct Tag {
    /// `None` unless the last attempt was tagged.
    lane: Option<Lane>,
    /// The number and the times of the first attempt.
    first: Option<(u64, Instant, SystemTime)>,
    /// The uuid that the last attempt has expected.
    latest: Option<HeaderValue>,
    /// The uuids of the attempts in doubt. `None` means any member.
    suspects: BTreeSet<Option<HeaderValue>>,
    lost_at: Option<Instant>,
}

impl Tag {
    /// Returns the time that is left for repeats, if an attempt is in doubt.
    pub fn left(&self) -> Option<Duration> {
        Some(SETTLE_TIME.saturating_sub(self.lost_at?.elapsed()))
    }

    /// Records that the last attempt may have been stored.
    pub fn note_loss(&mut self) {
        if self.lane.is_some() {
            self.lost_at.get_or_insert_with(Instant::now);
            self.suspects.insert(self.latest.clone());
        }
    }

    /// Returns the request for the next attempt.
    fn stamp(&mut self, cluster: &Cluster, request: &Request) -> Request {
        let mut request = request.clone();
        let lane = self.lane.get_or_insert_with(|| cluster.take_lane());
        lane.attempts += 1;
        if self.lost_at.is_none() {
            self.first = None;
        }
        let (first, sent, sent_by_wall) =
            *self.first.get_or_insert_with(|| (lane.attempts, Instant::now(), SystemTime::now()));
        let tag = format!("{}.{first}.{}", lane.name, lane.attempts);
        request.headers.insert("weir-tag", tag.try_into().expect("a tag is ASCII"));
        if let Some(uuid) = &self.latest {
            request.headers.insert("if-weir-node", uuid.clone());
        }
        if first < lane.attempts {
            // The monotonic clock may stop while the machine sleeps, and the other may go back.
            let age = sent.elapsed().max(sent_by_wall.elapsed().unwrap_or_default());
            let mut repeat = millis(age).to_string().into_bytes();
            if self.suspects.len() <= NAMED_NODES_MAX && !self.suspects.contains(&None) {
                repeat.extend(
                    self.suspects
                        .iter()
                        .flatten()
                        .flat_map(|uuid| b".".iter().chain(uuid.as_bytes())),
                );
            }
            request.add("repeat", repeat);
        }
        request
    }

    /// Is [`Cluster::exchange`] for a plain produce.
    pub async fn exchange(
        &mut self,
        cluster: &Cluster,
        node: &Arc<Node>,
        attempt: Attempt<'_>,
    ) -> Result<Answer, Failure> {
        let Attempt { request, bearer, limits, .. } = attempt;
        let known = node.target();
        if known == Target::Unknown || (known == Target::Old && self.lost_at.is_some()) {
            let found = Box::pin(cluster.ask_for_node(node, bearer, limits)).await?;
            node.change_target(&known, found);
            node.expect_answer();
        }
        loop {
            let known = node.target();
            self.latest = match &known {
                Target::Unknown | Target::Old if self.lost_at.is_some() => {
                    node.clear_silence();
                    let cause = "this node is too old to recognise a repeat";
                    return Err(Failure::Refused(cause.into()));
                }
                Target::Unknown | Target::Old => {
                    self.lane = None;
                    let limits = attempt.patient_limits(Duration::ZERO);
                    let answer = cluster.identity.send(node, request, bearer, limits).await?;
                    node.change_target(&known, Target::of(&answer)); // it may have been upgraded
                    return cluster.accept(request, answer, true).await;
                }
                Target::Node { uuid, .. } => Some(uuid.clone()),
                Target::Balancer => None,
            };
            let stamped = self.stamp(cluster, request);
            let limits = attempt.patient_limits(SETTLE_TIME);
            let answer = cluster.identity.send(node, &stamped, bearer, limits).await?;
            let found = answer.node_uuid.clone();
            let is_old = answer.status == 501 && found.is_none();
            match cluster.accept(request, answer, true).await {
                Err(Failure::Final(error))
                    if self.latest.is_some() && (is_old || error.code() == Some("wrong_node")) =>
                {
                    node.change_target(&known, known.corrected(found));
                    node.expect_answer();
                }
                result => return result,
            }
        }
    }
}

impl Cluster {
    /// The idle lanes are a stack, so that a client uses few entries of a node's table.
    fn take_lane(&self) -> Lane {
        let process = process::id();
        let mut idle = self.lanes.lock().unwrap();
        let is_fresh = |lane: &Lane| {
            lane.process == process
                && lane.idle_since.elapsed().is_ok_and(|elapsed| elapsed < LANE_IDLE_TIME_MAX)
        };
        idle.pop().filter(is_fresh).unwrap_or_else(|| {
            idle.clear();
            Lane { name: unique_key(), attempts: 0, idle_since: SystemTime::now(), process }
        })
    }

    /// Takes the lane of a successful produce.
    pub fn keep_lane(&self, tag: Option<Tag>) {
        if let Some(lane) = tag.and_then(|tag| tag.lane) {
            self.lanes.lock().unwrap().push(Lane { idle_since: SystemTime::now(), ..lane });
        }
    }

    /// Returns the target of an address. A proxy may refuse this path and still pass produces.
    async fn ask_for_node(
        &self,
        node: &Arc<Node>,
        bearer: Option<&Bearer>,
        limits: Limits,
    ) -> Result<Target, Failure> {
        let request = Request::new(Method::GET, PROBE_PATH);
        let answer = self.identity.send(node, &request, bearer, limits).await;
        let answer = answer.map_err(Failure::without_doubt)?;
        let found = Target::of(&answer);
        match self.accept(&request, answer, true).await {
            Ok(_) | Err(Failure::Final(_)) => Ok(found),
            Err(failure) => Err(failure.without_doubt()),
        }
    }
}
