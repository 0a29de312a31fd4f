//! The options of a read.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use hyper::Method;

use crate::event::OnGone;
use crate::http::Request;
use crate::selection::Selection;
use crate::{Client, Error, Events, Removal, Result};

/// The end of the year 9999, after which RFC 3339 has no times.
pub(crate) const TIME_MAX: Duration = Duration::from_secs(253_402_300_799);

fn time_text(time: SystemTime) -> String {
    humantime::format_rfc3339_millis(time.clamp(UNIX_EPOCH, UNIX_EPOCH + TIME_MAX)).to_string()
}

/// Returns the pattern that matches only this namespace, by escaping `*`, `?`, `[` and `\`.
pub fn pattern_of(namespace: &str) -> String {
    let escape = |c| matches!(c, '*' | '?' | '[' | '\\').then_some('\\').into_iter().chain([c]);
    namespace.chars().flat_map(escape).collect()
}

/// Where a read or a new subscription starts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// At the oldest event.
    Beginning,
    /// After the newest event.
    End,
    /// After the events that this cursor covers. It works at every node.
    Cursor(String),
    /// At the first id of a range. It cannot continue a read: it misses events that arrive late.
    Id(String),
    /// At this time.
    Time(SystemTime),
}

impl Start {
    pub(crate) fn apply(&self, request: &mut Request) -> Result<()> {
        if matches!(self, Self::Cursor(text) if text.starts_with(|c: char| c.is_ascii_digit())) {
            return Err(Error::invalid(
                "Start::Cursor does not take an id, which would miss events that arrive late: \
                 continue from an event's cursor, or use Start::Id for a range of ids",
            ));
        }
        request.remove(&["from", "since"]);
        match self {
            Self::Beginning => request.add("from", "beginning"),
            Self::End => request.add("from", "end"),
            Self::Cursor(text) | Self::Id(text) => request.add("from", text),
            Self::Time(time) => request.set("since", time_text(*time)),
        }
        Ok(())
    }
}

impl Client {
    /// Reads the events whose namespace matches one of the patterns, such as `/orders/**`.
    ///
    /// Without patterns, it reads all events. To read one namespace whose name you do not control,
    /// use [`pattern_of`].
    pub fn read(&self, patterns: impl IntoIterator<Item = impl AsRef<str>>) -> Read {
        let mut request = Request::new(Method::GET, "/events");
        request.set("cursors", true);
        for pattern in patterns {
            request.add("namespace", pattern.as_ref());
        }
        Read {
            client: self.clone(),
            request,
            selection: Selection::default(),
            start: None,
            cursor: None,
            from_number: None,
            last: None,
            limit: None,
            on_gone: None,
            continues_after_restore: false,
            warns_of_plain: true,
        }
    }
}

/// A read and its options. Awaiting it gives the [`Events`], once a node has accepted the read.
#[derive(Debug)]
#[must_use = "nothing is read unless you `.await` it"]
pub struct Read {
    pub(crate) client: Client,
    pub(crate) request: Request,
    pub(crate) selection: Selection,
    pub(crate) start: Option<Start>,
    pub(crate) cursor: Option<String>,
    pub(crate) from_number: Option<u64>,
    pub(crate) last: Option<u64>,
    pub(crate) limit: Option<u64>,
    pub(crate) on_gone: Option<OnGone>,
    pub(crate) continues_after_restore: bool,
    pub(crate) warns_of_plain: bool,
}

impl Read {
    /// Waits for new events, and outlasts any outage of the nodes.
    pub fn follow(self) -> Self {
        self.with("follow", true)
    }

    /// Starts there instead of at the beginning.
    pub fn start(mut self, start: Start) -> Self {
        self.cursor = if let Start::Cursor(cursor) = &start { Some(cursor.clone()) } else { None };
        self.start = Some(start);
        self
    }

    /// Starts with the last `count` events.
    pub fn last(mut self, count: u64) -> Self {
        self.last = Some(count);
        self.with("last", count)
    }

    /// Reads only the numbered events of one namespace, from this number on.
    pub fn from_number(mut self, number: u64) -> Self {
        self.from_number = Some(number);
        self.with("from-number", number)
    }

    /// Skips all existing events but the last of each namespace.
    pub fn latest(self) -> Self {
        self.with("latest", true)
    }

    /// Ends after so many events.
    pub fn limit(mut self, count: u64) -> Self {
        self.limit = Some(count);
        self
    }

    /// Ends before the event with this id.
    pub fn before(self, id: impl AsRef<str>) -> Self {
        self.with("before", id.as_ref())
    }

    /// Ends after the event with this id.
    pub fn until(self, id: impl AsRef<str>) -> Self {
        self.with("until", id.as_ref())
    }

    /// Ends before this time.
    pub fn until_time(self, time: SystemTime) -> Self {
        self.with("until", time_text(time))
    }

    /// Reads only events with this attribute.
    pub fn attribute(mut self, key: impl Into<String>, value: impl AsRef<[u8]>) -> Self {
        self.selection.all.append(key.into(), value.as_ref());
        self
    }

    /// Reads only events whose attribute has one of these values.
    pub fn any_attribute(
        mut self,
        key: impl Into<String>,
        values: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Self {
        self.selection.any.append_all(key.into(), values);
        self
    }

    /// Reads only the children of the event with this id.
    pub fn parent(self, id: impl AsRef<str>) -> Self {
        self.with("parent", id.as_ref())
    }

    /// Reads in the order that is the same at every node, instead of the order of arrival.
    pub fn stable_order(self) -> Self {
        self.with("order", "stable")
    }

    /// First waits until the node has the events that this cursor covers.
    pub fn wait_for(self, cursor: impl AsRef<str>) -> Self {
        self.with("wait-for", cursor.as_ref())
    }

    /// First waits for all acknowledged numbered events. This needs a majority of the nodes.
    pub fn linearizable(self) -> Self {
        self.with("linearizable", true)
    }

    /// Takes the notices of removed events and reads on, instead of failing with
    /// [`ErrorKind::Gone`](crate::ErrorKind::Gone).
    pub fn on_gone(mut self, notify: impl FnMut(Removal) + Send + 'static) -> Self {
        self.on_gone = Some(OnGone(Box::new(notify)));
        self.with("on-gone", "continue")
    }

    /// Goes on from the end of a restored backup if the cursor is ahead of it, instead of failing.
    pub fn continue_after_restore(mut self) -> Self {
        self.continues_after_restore = true;
        self
    }

    fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.request.set(name, value);
        self
    }
}

impl IntoFuture for Read {
    type Output = Result<Events>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(Events::open(self))
    }
}
