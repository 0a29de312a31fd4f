//! A node whose answers the test writes itself.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(60);

pub struct Mock(TcpListener);

impl Mock {
    pub async fn start() -> (Self, weir::ClientBuilder) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        (Self(listener), weir::Client::builder([url]))
    }

    /// Waits for the next request, which must contain all of these texts.
    pub async fn expect(&self, texts: &[&str]) -> Exchange {
        let (stream, _) = timeout(PATIENCE, self.0.accept()).await.unwrap().unwrap();
        let (mut stream, mut request) = (BufReader::new(stream), String::new());
        while stream.read_line(&mut request).await.unwrap() > 2 {}
        let length = request.lines().find_map(|line| line.strip_prefix("Content-Length: "));
        let mut body = (&mut stream).take(length.unwrap().parse().unwrap());
        body.read_to_string(&mut request).await.unwrap();
        assert!(texts.iter().all(|text| request.contains(text)), "no {texts:?} in {request}");
        Exchange { request, stream }
    }
}

/// A request. Its answer ends when it is dropped.
pub struct Exchange {
    pub request: String,
    stream: BufReader<TcpStream>,
}

impl Exchange {
    pub async fn answer(self, status: u16, body: &str) -> Self {
        self.write(&format!("HTTP/1.0 {status} X\r\nWeir-Cluster: ours\r\n\r\n{body}")).await
    }

    pub async fn write(mut self, text: &str) -> Self {
        self.stream.write_all(text.as_bytes()).await.unwrap();
        self
    }

    pub async fn expect_closed(mut self) {
        assert!(timeout(PATIENCE, self.stream.read_u8()).await.unwrap().is_err());
    }
}
