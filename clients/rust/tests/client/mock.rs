//! A node whose answers the test writes itself.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(60);

pub struct Mock(TcpListener);

impl Mock {
    pub async fn start() -> (Self, weir::ClientBuilder) {
        let node = Self(TcpListener::bind("127.0.0.1:0").await.unwrap());
        let builder = weir::Client::builder([node.url()]);
        (node, builder)
    }

    /// Waits for the next request, which must contain all of these texts. It answers `/livez` like
    /// a node that takes no tags.
    pub async fn expect(&self, texts: &[&str]) -> Exchange {
        loop {
            let exchange = self.accept().await;
            let request = &exchange.request;
            if !request.starts_with("GET /livez ") {
                assert!(
                    texts.iter().all(|text| request.contains(text)),
                    "no {texts:?} in {request}"
                );
                return exchange;
            }
            exchange.answer(200, "ok").await;
        }
    }

    /// Answers the client's `/livez` like a node that takes tags.
    pub async fn introduce(&self, uuid: &str) {
        let exchange = self.accept().await;
        assert!(exchange.request.starts_with("GET /livez "), "{}", exchange.request);
        exchange.write(&format!("HTTP/1.0 200 X\r\nWeir-Node: {uuid}\r\n\r\n")).await;
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.0.local_addr().unwrap())
    }

    async fn accept(&self) -> Exchange {
        let (stream, _) = timeout(PATIENCE, self.0.accept()).await.unwrap().unwrap();
        let (mut stream, mut request) = (BufReader::new(stream), String::new());
        while stream.read_line(&mut request).await.unwrap() > 2 {}
        let length = request.lines().find_map(|line| line.strip_prefix("Content-Length: "));
        let mut body = (&mut stream).take(length.unwrap().parse().unwrap());
        body.read_to_string(&mut request).await.unwrap();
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
