//! A read that continues from its cursor, or from its next number, when an answer is cut off.

use std::ops::RangeInclusive;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, mem};

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use futures_util::stream::FusedStream;
use futures_util::{FutureExt, Stream};
use serde::Deserialize;

use crate::attempts::Attempts;
use crate::event::OnGone;
use crate::http::{Answer, Failure, JSON_BYTES_MAX, Request};
use crate::search::Search;
use crate::{Error, ErrorKind, Event, Message, Read, Removal, Result};

const HEARTBEAT_MIN: Duration = Duration::from_millis(100);
/// How long a finished read waits for the end of its answer, to reuse the connection.
const DRAIN_TIME: Duration = Duration::from_millis(100);
const STARTS: &[&str] = &["from", "since", "last"];

/// A [`Stream`] of events, which resumes at any node without a gap or a duplicate.
///
/// It reads only as fast as you poll, and ends after an error. Cancelling `next` loses no event.
/// Dropping the stream closes its connection.
#[must_use = "streams do nothing unless polled"]
pub struct Events {
    progress: Progress,
    state: State,
}

/// The stream owns the future that waits, so the caller's future holds no state.
enum State {
    Ready(Box<Source>),
    Waiting(BoxFuture<'static, Result<State>>),
    Broken(Box<Source>, Failure),
    /// The client has changed to a better node.
    Moved(Box<Source>),
    Done,
}

impl Events {
    /// Returns the position after the events that were yielded, once it is known.
    pub fn cursor(&self) -> Option<&str> {
        self.progress.read.cursor.as_deref()
    }

    /// Returns whether the stream has passed all events that existed at its start.
    pub fn is_caught_up(&self) -> bool {
        self.progress.is_caught_up
    }

    pub(crate) fn has_skipped_plain(&self) -> bool {
        self.progress.has_skipped_plain
    }

    pub(crate) async fn open(mut read: Read) -> Result<Self> {
        if let Some(start) = &read.start {
            start.apply(&mut read.request)?;
        }
        read.selection.apply(&read.client, &mut read.request)?;
        let mut attempts = Attempts::for_read(&read.client, &read.request);
        if read.request.has_any(&["follow"]) {
            // Heartbeats tell a quiet node from a dead one.
            let heartbeat = HEARTBEAT_MIN.max(read.client.0.silence() / 4);
            read.request.set_duration("heartbeat", heartbeat);
            attempts = Attempts::within(&read.client, Duration::MAX).waiting(heartbeat);
        } else {
            // A resumed read of the last events must not go on to newer ones.
            read.limit = read.limit.into_iter().chain(read.last).min();
        }
        let mut progress = Progress::new(read);
        let state = match progress.read.limit {
            Some(0) => State::Done,
            _ => progress.connect(attempts, None).await?,
        };
        Ok(Self { progress, state })
    }
}

impl Stream for Events {
    type Item = Result<Message>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Self { progress, state } = self.get_mut();
        loop {
            *state = match mem::replace(state, State::Done) {
                State::Ready(mut source) => match progress.next_event(&mut source) {
                    Ok(Some(event)) => {
                        *state = State::Ready(source);
                        let client = progress.read.client.clone();
                        return Poll::Ready(Some(Ok(Message { event, client })));
                    }
                    Ok(None) if source.has_moved => State::Moved(source),
                    Ok(None) if progress.has_ended => State::Waiting(source.drain().boxed()),
                    Ok(None) => State::Waiting(source.receive().boxed()),
                    Err(failure) => State::Broken(source, failure),
                },
                State::Waiting(mut future) => match future.poll_unpin(cx)? {
                    Poll::Ready(next) => next,
                    Poll::Pending => {
                        *state = State::Waiting(future);
                        return Poll::Pending;
                    }
                },
                State::Broken(source, failure) if progress.read.limit != Some(0) => {
                    State::Waiting(progress.connect(source.attempts, Some(failure)))
                }
                State::Moved(source) if progress.read.limit != Some(0) => {
                    State::Waiting(progress.connect(source.attempts, None))
                }
                State::Broken(..) | State::Moved(_) | State::Done => return Poll::Ready(None),
            };
        }
    }
}

impl FusedStream for Events {
    fn is_terminated(&self) -> bool {
        matches!(self.state, State::Done)
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("cursor", &self.cursor()).finish_non_exhaustive()
    }
}

/// The lines of one answer.
struct Source {
    attempts: Attempts,
    answer: Answer,
    buffer: BytesMut,
    search: Search,
    has_moved: bool,
}

impl Source {
    fn next_line(&mut self) -> Option<BytesMut> {
        memchr::memchr(b'\n', &self.buffer).map(|end| self.buffer.split_to(end + 1))
    }

    /// Waits for a whole line.
    async fn receive(mut self: Box<Self>) -> Result<State> {
        let failure = loop {
            match self.answer.chunk().await {
                Ok(Some(chunk)) if self.buffer.len() < JSON_BYTES_MAX => {
                    self.buffer.extend_from_slice(&chunk);
                    if chunk.contains(&b'\n') {
                        return Ok(State::Ready(self));
                    }
                }
                Ok(Some(_)) => break Failure::Broken("a line of the answer is too long".into()),
                Ok(None) => break Failure::Broken("the answer lacks its last line".into()),
                Err(failure) => break failure,
            }
        };
        Ok(State::Broken(self, failure))
    }

    async fn drain(mut self: Box<Self>) -> Result<State> {
        self.answer.silence = DRAIN_TIME;
        let _ = self.answer.chunk().await;
        Ok(State::Done)
    }
}

#[derive(Deserialize)]
struct Mark {
    mark: String,
    cursor: Option<String>,
    remark: Option<String>,
    #[serde(default)]
    mixed: bool,
    reach: Option<u32>,
}

/// How far a read has come. The cursor and the limit in `read` move with each event.
struct Progress {
    read: Read,
    /// A number tells a node exactly what was read, so it is the better place to resume from.
    next_number: Option<u64>,
    resumes_by_number: bool,
    /// The numbers of the last notice, which a resumed read may meet again.
    told: Option<RangeInclusive<u64>>,
    /// After resuming by number, marks may lie before the events that were already yielded.
    keeps_cursor: bool,
    has_advanced: bool,
    is_caught_up: bool,
    has_ended: bool,
    has_skipped_plain: bool,
}

impl Progress {
    fn new(read: Read) -> Self {
        let resumes_by_number = read.from_number.is_some()
            && !read.request.has_any(&["latest", "attr", "attr-any", "parent"]);
        Self {
            next_number: read
                .from_number
                .filter(|_| resumes_by_number && !read.request.has_any(STARTS)),
            read,
            resumes_by_number,
            told: None,
            keeps_cursor: false,
            has_advanced: false,
            is_caught_up: false,
            has_ended: false,
            has_skipped_plain: false,
        }
    }

    fn request(&mut self) -> Request {
        let mut request = self.read.request.clone();
        request.set_some("limit", self.read.limit);
        if let Some(number) = self.next_number {
            request.remove(STARTS);
            request.set("from-number", number);
            self.keeps_cursor = self.next_number != self.read.from_number;
            if self.keeps_cursor && !self.read.warns_of_plain {
                // Only the end of an answer tells of plain events, so a history passes all again.
                request.set("from", "@");
            }
        } else if let Some(cursor) = &self.read.cursor {
            request.set("from", cursor);
        }
        request
    }

    fn connect(
        &mut self,
        mut attempts: Attempts,
        failure: Option<Failure>,
    ) -> BoxFuture<'static, Result<State>> {
        if mem::take(&mut self.has_advanced) {
            self.read.request.remove(STARTS);
            attempts.reset();
        }
        let mut request = self.request();
        let continues_after_restore = self.read.continues_after_restore;
        Box::pin(async move {
            if let Some(failure) = failure {
                attempts.failed(failure).await?;
            }
            let mut opened = attempts.open(&mut request).await;
            if continues_after_restore
                && let Some(cursor) = opened.as_ref().err().and_then(Error::restored_cursor)
            {
                tracing::warn!(cursor, "a reader was ahead of a restored backup, and goes on");
                request.set("from", cursor);
                opened = attempts.open(&mut request).await;
            }
            Ok(State::Ready(Box::new(Source {
                attempts,
                answer: opened?,
                buffer: BytesMut::new(),
                search: Search::default(),
                has_moved: false,
            })))
        })
    }

    /// Returns the next event that has arrived, after handling the marks before it.
    fn next_event(&mut self, source: &mut Source) -> Result<Option<Event>, Failure> {
        while let Some(line) = source.next_line() {
            let event: Event = match serde_json::from_slice(&line) {
                Ok(event) => event,
                Err(error) => {
                    let mark: Mark = serde_json::from_slice(&line).map_err(|_| error)?;
                    source.has_moved = mark.mark == "heartbeat"
                        && source.search.change_node(&source.attempts.cluster, mark.reach, None);
                    self.note(mark, &line)?;
                    if source.has_moved {
                        break;
                    }
                    continue;
                }
            };
            self.read.limit = self.read.limit.map(|left| left.saturating_sub(1));
            if event.cursor.is_some() {
                self.read.cursor.clone_from(&event.cursor);
            }
            if self.resumes_by_number {
                self.next_number = event.number.map(|number| number + 1);
            }
            self.has_advanced = true;
            self.keeps_cursor = false;
            return Ok(Some(event));
        }
        Ok(None)
    }

    fn note(&mut self, mark: Mark, line: &[u8]) -> Result<(), Failure> {
        match &*mark.mark {
            "error" => {
                let error = Error::from_answer(None, line);
                return Err(match error.kind() {
                    ErrorKind::Gone(_) => Failure::Final(error),
                    _ => Failure::Broken(error.to_string()),
                });
            }
            "gone" => self.tell(serde_json::from_slice(line)?),
            "caught-up" => self.is_caught_up = true,
            "end" => {
                self.has_ended = true;
                self.is_caught_up |= self.read.limit != Some(0);
            }
            _ => {}
        }
        self.has_skipped_plain |= mark.mixed;
        if !mark.mixed || self.read.warns_of_plain {
            self.read.client.warn_once(mark.remark);
        }
        if mark.cursor.is_some() && mark.cursor != self.read.cursor && !self.keeps_cursor {
            self.read.cursor = mark.cursor;
            self.has_advanced = true;
        }
        Ok(())
    }

    fn tell(&mut self, removal: Removal) {
        if let Some(last) = removal.last_number {
            let first = removal.first_number.unwrap_or(last);
            if self.told.as_ref().is_some_and(|told| told.contains(&first) && told.contains(&last))
            {
                return;
            }
            self.told = Some(removal.first_number.unwrap_or(1)..=last);
        }
        if let Some(OnGone(notify)) = &mut self.read.on_gone {
            notify(removal);
        }
    }
}
