//! Opens connections, and watches their bytes: a time limit measures silence, not total time.

use std::error::Error as StdError;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{io, iter};

use bytes::Bytes;
use http_body_util::Full;
use hyper::Uri;
use hyper::client::conn::http1;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tower_service::Service;

use crate::http::Failure;

/// The limits of the waits in one attempt.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// For the next bytes of the upload or the answer.
    pub answer: Duration,
    /// For reaching the node, and for each step of TLS.
    pub step: Duration,
    /// For the TCP handshake alone.
    pub connect: Duration,
}

impl Limits {
    pub fn uniform(limit: Duration) -> Self {
        Self { answer: limit, step: limit, connect: limit }
    }
}

pub(crate) struct Connection {
    pub sender: http1::SendRequest<Full<Bytes>>,
    pub activity: Activity,
    driver: AbortHandle,
}

impl Connection {
    pub async fn open(uri: &Uri, tls: &TlsConnector, limits: Limits) -> Result<Self, Failure> {
        let timed_out = || Failure::Silent { is_sent: false };
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(limits.connect));
        let connected = timeout(limits.step, connector.call(uri.clone())).await;
        let stream = connected.map_err(|_| timed_out())?.map_err(|error| unsent(&error))?;
        let activity = Activity::new();
        let socket = Socket::new(stream.into_inner(), activity.clone());
        if uri.scheme_str() != Some("https") {
            return Self::over(socket, activity).await;
        }
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host).map_err(|error| unsent(&error))?;
        let secured = activity.limit(limits.step, tls.connect(name, socket)).await;
        Self::over(secured.ok_or_else(timed_out)?.map_err(|error| unsent(&error))?, activity).await
    }

    async fn over(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        activity: Activity,
    ) -> Result<Self, Failure> {
        let handshake =
            http1::Builder::new().title_case_headers(true).handshake(TokioIo::new(stream));
        let (sender, driver) = handshake.await.map_err(|error| unsent(&error))?;
        Ok(Self { sender, activity, driver: tokio::spawn(driver).abort_handle() })
    }
}

impl Drop for Connection {
    /// Otherwise the driver would flush an abandoned upload, for as long as the node is frozen.
    fn drop(&mut self) {
        if !self.sender.is_ready() {
            self.driver.abort();
        }
    }
}

fn causes<'a>(
    error: &'a (dyn StdError + 'static),
) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    iter::successors(Some(error), |&error| error.source())
}

pub(crate) fn describe(error: &(dyn StdError + 'static)) -> String {
    causes(error).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

fn unsent(error: &(dyn StdError + 'static)) -> Failure {
    let io_error = causes(error).find_map(|cause| cause.downcast_ref::<io::Error>());
    let tls_error = io_error.and_then(|error| error.get_ref()?.downcast_ref());
    if matches!(tls_error, Some(rustls::Error::InvalidCertificate(_))) {
        Failure::Hopeless(describe(error))
    } else if io_error.is_some_and(|error| error.kind() == io::ErrorKind::TimedOut) {
        Failure::Silent { is_sent: false }
    } else {
        Failure::Refused(describe(error))
    }
}

/// The record of a socket's traffic.
#[derive(Clone)]
pub(crate) struct Activity(Arc<Mutex<Traffic>>);

struct Traffic {
    last: Instant,
    written: usize,
    is_sealed: bool,
}

impl Activity {
    fn new() -> Self {
        Self(Arc::new(Traffic { last: Instant::now(), written: 0, is_sealed: false }.into()))
    }

    /// Returns the time at which the socket last read or wrote.
    pub fn last(&self) -> Instant {
        self.0.lock().unwrap().last
    }

    pub fn written(&self) -> usize {
        self.0.lock().unwrap().written
    }

    /// Forbids further writes, and returns the final result of `written`.
    pub fn seal(&self) -> usize {
        let mut traffic = self.0.lock().unwrap();
        traffic.is_sealed = true;
        traffic.written
    }

    /// Awaits the future, unless the socket is silent for this long.
    pub async fn limit<T>(&self, silence: Duration, future: impl Future<Output = T>) -> Option<T> {
        let mut future = pin!(future);
        let mut left = silence;
        while !left.is_zero() {
            match timeout(left, &mut future).await {
                Ok(value) => return Some(value),
                Err(_) => left = silence.saturating_sub(self.last().elapsed()),
            }
        }
        None
    }
}

struct Socket {
    stream: TcpStream,
    activity: Activity,
}

impl Socket {
    fn new(stream: TcpStream, activity: Activity) -> Self {
        // Otherwise the kernel takes megabytes at once, which hides the progress of a slow upload.
        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(64 << 10);
        Self { stream, activity }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let result = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        self.activity.0.lock().unwrap().last = Instant::now();
        Poll::Ready(result)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};
        let Self { stream, activity } = self.get_mut();
        let mut traffic = activity.0.lock().unwrap();
        if traffic.is_sealed {
            return Poll::Ready(Err(BrokenPipe.into()));
        }
        let result = ready!(Pin::new(stream).poll_write_vectored(cx, slices));
        traffic.last = Instant::now();
        traffic.written = traffic.written.wrapping_add(*result.as_ref().unwrap_or(&0));
        Poll::Ready(match result {
            // The node may have answered before it closed. After a failed write, hyper would
            // discard that answer. If there is none, its read fails.
            Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset) => {
                Ok(slices.iter().map(|slice| slice.len()).sum())
            }
            result => result,
        })
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
