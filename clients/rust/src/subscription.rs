//! Creates and changes durable subscriptions.

use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper::Method;
use serde::{Deserialize, Deserializer};

use crate::attempts::Attempts;
use crate::http::{Request, escape, millis};
use crate::selection::Selection;
use crate::{Client, Error, ErrorKind, Result, Start};

/// The settings of a subscription that can be changed later.
///
/// `None` means the default in a new subscription, and the current value in a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// A job is parked after so many failed attempts; 0 means never.
    pub attempts: Option<u32>,
    /// The duration of a lease, and thus the time until a dead worker's job comes again.
    #[serde(rename = "ack_wait_ms", deserialize_with = "from_millis")]
    pub ack_wait: Option<Duration>,
    /// At most so many fetches hold jobs at once.
    pub concurrency: Option<u32>,
    /// The delay after a job's first failure, which then doubles. The default is one second.
    #[serde(rename = "retry_delay_ms", deserialize_with = "from_millis")]
    pub retry_delay: Option<Duration>,
    /// The longest delay after a failure.
    #[serde(rename = "retry_delay_max_ms", deserialize_with = "from_millis")]
    pub retry_delay_max: Option<Duration>,
}

impl Settings {
    fn apply(&self, request: &mut Request) {
        request.set_some("attempts", self.attempts);
        request.set_duration("ack-wait", self.ack_wait);
        request.set_some("concurrency", self.concurrency);
        request.set_duration("retry-delay", self.retry_delay);
        request.set_duration("retry-delay-max", self.retry_delay_max);
    }

    /// Returns the settings that differ from those of `present`.
    fn changes_to(&self, present: &Self) -> Self {
        let differs = |wanted: Option<Duration>, present: Option<Duration>| {
            wanted.filter(|&wanted| millis(wanted) != present.map_or(0, millis))
        };
        Self {
            attempts: self.attempts.filter(|_| self.attempts != present.attempts),
            ack_wait: differs(self.ack_wait, present.ack_wait),
            concurrency: self.concurrency.filter(|_| self.concurrency != present.concurrency),
            retry_delay: differs(self.retry_delay, present.retry_delay),
            retry_delay_max: differs(self.retry_delay_max, present.retry_delay_max),
        }
    }
}

fn from_millis<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(Duration::from_millis))
}

/// A durable subscription, as a node has described it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Subscription {
    /// The name.
    pub name: String,
    /// The position up to which all jobs are finished.
    pub cursor: String,
    /// The current settings, which an operator may have changed.
    #[serde(flatten)]
    pub settings: Settings,
    /// The deliveries are paused.
    #[serde(default)]
    pub paused: bool,
    /// The limit of the deliveries, such as `100/1s`.
    pub rate: Option<String>,
}

/// Writes a rate as a node does, so that the two can be compared.
fn format_rate(jobs: u32, period: Duration) -> String {
    let period = millis(period);
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let (size, unit) =
        units.into_iter().find(|(size, _)| period.is_multiple_of(*size)).unwrap_or((1, "ms"));
    format!("{jobs}/{}{unit}", period / size)
}

pub(crate) fn path_of(name: &str) -> String {
    format!("/subscriptions/{}", escape(name))
}

impl Client {
    /// Creates a durable subscription unless it exists, so a program can call it at each start.
    ///
    /// If it exists with other options, the error is [`Conflict`](ErrorKind::Conflict); see
    /// [`Subscribe::update`]. Settings that were changed after its creation are not compared.
    /// Without patterns, it gets all events.
    pub fn subscribe(
        &self,
        name: impl AsRef<str>,
        patterns: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Subscribe {
        let mut request = Request::new(Method::PUT, path_of(name.as_ref()));
        for pattern in patterns {
            request.add("namespace", pattern.as_ref());
        }
        let (start, selection, settings) = Default::default();
        let (client, name) = (self.clone(), name.as_ref().into());
        Subscribe { client, name, request, start, selection, settings, rate: None, updates: false }
    }

    /// Changes a subscription in place. Its position, leases and counts of attempts stay.
    pub async fn change_subscription(
        &self,
        name: impl AsRef<str>,
        settings: Settings,
    ) -> Result<Subscription> {
        self.patch(name.as_ref(), |request| settings.apply(request)).await
    }

    /// Stops the deliveries of a subscription. Its workers stay connected, and finish their jobs.
    pub async fn pause_subscription(&self, name: impl AsRef<str>) -> Result<Subscription> {
        self.patch(name.as_ref(), |request| request.set("paused", true)).await
    }

    /// Ends a pause.
    pub async fn resume_subscription(&self, name: impl AsRef<str>) -> Result<Subscription> {
        self.patch(name.as_ref(), |request| request.set("paused", false)).await
    }

    /// Delivers at most so many jobs in each period, to all workers together.
    pub async fn limit_rate(
        &self,
        name: impl AsRef<str>,
        jobs: u32,
        period: Duration,
    ) -> Result<Subscription> {
        self.patch(name.as_ref(), |request| request.set("rate", format_rate(jobs, period))).await
    }

    /// Removes the limit that [`limit_rate`](Self::limit_rate) has set.
    pub async fn remove_rate_limit(&self, name: impl AsRef<str>) -> Result<Subscription> {
        self.patch(name.as_ref(), |request| request.set("rate", "none")).await
    }

    /// Returns a durable subscription, or [`NotFound`](ErrorKind::NotFound).
    pub async fn subscription(&self, name: impl AsRef<str>) -> Result<Subscription> {
        Attempts::new(self).call(Request::new(Method::GET, path_of(name.as_ref()))).await
    }

    async fn patch(&self, name: &str, change: impl FnOnce(&mut Request)) -> Result<Subscription> {
        let mut request = Request::new(Method::PATCH, path_of(name));
        change(&mut request);
        Attempts::new(self).call(request).await
    }
}

/// The options of a new subscription.
#[derive(Debug)]
#[must_use = "nothing is created unless you `.await` it"]
pub struct Subscribe {
    client: Client,
    name: String,
    request: Request,
    start: Option<Start>,
    selection: Selection,
    settings: Settings,
    rate: Option<(u32, Duration)>,
    updates: bool,
}

impl Subscribe {
    /// Sets the attempts, the delays and the other settings that can be changed later.
    pub fn settings(mut self, settings: Settings) -> Self {
        self.settings = settings;
        self
    }

    /// Limits the deliveries, as [`Client::limit_rate`] does. If the subscription already has
    /// another limit, only [`update`](Self::update) replaces it.
    pub fn rate(mut self, jobs: u32, period: Duration) -> Self {
        self.rate = Some((jobs, period));
        self
    }

    /// Applies the given settings to an existing subscription, where a difference would otherwise
    /// be a conflict. Other differences still are.
    pub fn update(mut self, updates: bool) -> Self {
        self.updates = updates;
        self
    }

    /// Starts there instead of at the beginning.
    pub fn start(mut self, start: Start) -> Self {
        self.start = Some(start);
        self
    }

    /// Takes only events with this attribute.
    pub fn attribute(mut self, key: impl Into<String>, value: impl AsRef<[u8]>) -> Self {
        self.selection.all.append(key.into(), value.as_ref());
        self
    }

    /// Takes only events whose attribute has one of these values.
    pub fn any_attribute(
        mut self,
        key: impl Into<String>,
        values: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Self {
        self.selection.any.append_all(key.into(), values);
        self
    }

    /// Gives events with the same key to one worker at a time. The key is `none`, `namespace`, a
    /// number of components of the namespace, or `attribute:NAME`.
    pub fn group_key(mut self, key: impl AsRef<str>) -> Self {
        self.request.set("group-key", key.as_ref());
        self
    }

    async fn put(&self, settings: Settings) -> Result<Subscription> {
        let mut request = self.request.clone();
        if let Some(start) = &self.start {
            start.apply(&mut request)?;
        }
        settings.apply(&mut request);
        Attempts::new(&self.client).call(request).await
    }

    async fn send(&self) -> Result<Subscription> {
        let present = match self.put(self.settings.clone()).await {
            Err(error) if error.code() == Some("exists") && self.updates => {
                // The node confirms that the rest is the same. Without delays, it compares none.
                let same = match self.client.subscription(&self.name).await {
                    Ok(Subscription { settings, .. }) => {
                        Settings { retry_delay: None, retry_delay_max: None, ..settings }
                    }
                    Err(error) if *error.kind() == ErrorKind::NotFound => self.settings.clone(),
                    Err(error) => return Err(error),
                };
                self.put(same).await?
            }
            Err(error) if error.code() == Some("exists") => {
                return Err(error.with_advice(
                    "to change attempts, ack wait, concurrency or retry delays, pass .update(true)",
                ));
            }
            result => result?,
        };
        // Even a PUT that succeeds does not compare the settings that were changed later.
        let changes = self.settings.changes_to(&present.settings);
        if self.updates && changes != Settings::default() {
            return self.client.change_subscription(&self.name, changes).await;
        }
        Ok(present)
    }

    /// Takes a request of its own, because a definition has no rate.
    async fn apply_rate(&self, present: Subscription) -> Result<Subscription> {
        let Some((jobs, period)) = self.rate else { return Ok(present) };
        let (name, wanted) = (&self.name, format_rate(jobs, period));
        match &present.rate {
            Some(rate) if *rate == wanted => Ok(present),
            // An operator may have set it.
            Some(rate) if !self.updates => {
                self.client.warn_once(Some(format!(
                    "the subscription {name:?} keeps its rate of {rate}; to change that to \
                     {wanted}, pass .update(true)"
                )));
                Ok(present)
            }
            _ => self.client.limit_rate(name, jobs, period).await.map_err(|error| {
                error.with_advice("the subscription exists, but may lack this rate")
            }),
        }
    }
}

impl IntoFuture for Subscribe {
    type Output = Result<Subscription>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(mut self) -> Self::IntoFuture {
        Box::pin(async move {
            if self.rate.is_some_and(|(jobs, period)| jobs == 0 || period.is_zero()) {
                return Err(Error::invalid("the jobs and the period of a rate must be above 0"));
            }
            self.selection.apply(&self.client, &mut self.request)?;
            let subscription = self.send().await?;
            self.apply_rate(subscription).await
        })
    }
}
