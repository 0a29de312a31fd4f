//! TLS with a mock node. The program `openssl` makes the certificates.

use std::error::Error;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, spawn_blocking};
use weir::{Client, ErrorKind};

use crate::Outcome;

type Stream = StreamOwned<ServerConnection, TcpStream>;

struct Node {
    listener: TcpListener,
    config: Arc<ServerConfig>,
    /// The key and the certificate.
    pem: Vec<u8>,
}

impl Node {
    #[allow(deprecated, reason = "the crate has only the provider ring")]
    fn start(name: &str) -> Result<Self, Box<dyn Error>> {
        let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
            -subj /CN=node -keyout - -addext basicConstraints=critical,CA:FALSE -addext";
        let mut openssl = Command::new("openssl");
        openssl.args(arguments.split(' ')).arg(format!("subjectAltName={name}"));
        let pem = openssl.output()?.stdout;
        let builder = ServerConfig::builder_with_provider(ring::default_provider().into());
        let config =
            builder.with_safe_default_protocol_versions()?.with_no_client_auth().with_single_cert(
                vec![CertificateDer::from_pem_slice(&pem)?],
                PrivateKeyDer::from_pem_slice(&pem)?,
            )?;
        Ok(Self { listener: TcpListener::bind("127.0.0.1:0")?, config: config.into(), pem })
    }

    fn client(&self, host: &str, roots: &[u8]) -> Result<Client, Box<dyn Error>> {
        let url = format!("https://{host}:{}", self.listener.local_addr()?.port());
        Ok(Client::builder([url]).root_certificates(roots).build()?)
    }

    /// Accepts a connection, answers a probe, and reads the next head, unless the handshake fails.
    fn accept(&self) -> JoinHandle<Option<Stream>> {
        let listener = self.listener.try_clone().unwrap();
        let connection = ServerConnection::new(Arc::clone(&self.config)).unwrap();
        spawn_blocking(move || {
            let mut stream = StreamOwned::new(connection, listener.accept().ok()?.0);
            let (mut head, mut byte) = (Vec::new(), [0]);
            while !head.ends_with(b"\r\n\r\n") {
                stream.read_exact(&mut byte).ok()?;
                head.extend(byte);
                if head.starts_with(b"GET /livez") && head.ends_with(b"\r\n\r\n") {
                    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").ok()?;
                    head.clear();
                }
            }
            Some(stream)
        })
    }

    /// Lets a produce succeed on a new connection, and returns that connection.
    async fn serve(&self, produce: weir::Produce) -> Result<Stream, Box<dyn Error>> {
        let accepting = self.accept();
        let answering = tokio::spawn(async {
            let mut stream = accepting.await.unwrap().unwrap();
            let body = r#"{"id":"1","cursor":"c1"}"#;
            let head = "HTTP/1.1 201 Created\r\nWeir-Cluster: ours\r\nContent-Length";
            write!(stream, "{head}: {}\r\n\r\n{body}", body.len()).unwrap();
            stream
        });
        if let Err(error) = produce.await {
            TcpStream::connect(self.listener.local_addr()?)?; // ends the thread that accepts
            return Err(error.into());
        }
        Ok(answering.await?)
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn a_certificate_needs_the_right_name_and_root() -> Outcome {
    for (name, right, wrong, announced) in [
        ("DNS:localhost", "localhost", "127.0.0.1", Some("localhost")),
        ("IP:127.0.0.1", "127.0.0.1", "localhost", None),
    ] {
        let (node, stranger) = (Node::start(name)?, Node::start(name)?);
        let stream = node.serve(node.client(right, &node.pem)?.produce("/a", "")).await?;
        assert_eq!(stream.conn.server_name(), announced);
        for client in [node.client(wrong, &node.pem)?, node.client(right, &stranger.pem)?] {
            let accepting = node.accept();
            let error = client.produce("/a", "").await.unwrap_err();
            assert_eq!(*error.kind(), ErrorKind::Unavailable);
            assert!(error.to_string().contains("certificate"), "{error}");
            assert!(accepting.await?.is_none());
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs openssl"]
fn a_client_certificate_needs_its_own_key() -> Outcome {
    let (own, other) = (Node::start("DNS:own")?.pem, Node::start("DNS:other")?.pem);
    let build = |chain: &[u8], key: &[u8]| {
        Client::builder(["https://localhost"]).client_certificate(chain, key).build()
    };
    build(&own, &own)?;
    let mixed = Client::builder(["https://localhost", "http://localhost"]);
    for (result, reason) in [
        (mixed.client_certificate(&own[..], &own[..]).build(), "https URLs"),
        (build(b"s7.pem", &own), "PEM text"),
        (build(&own, b"s7.key"), "PEM text"),
        (build(&own, &other), "not the certificate's key"),
    ] {
        let error = result.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn a_connection_that_was_closed_while_idle_leaves_no_doubt() -> Outcome {
    let node = Node::start("IP:127.0.0.1")?;
    let client = node.client("127.0.0.1", &node.pem)?;
    let mut stream = node.serve(client.produce("/a", "")).await?;
    stream.sock.set_nodelay(true)?;
    stream.conn.send_close_notify();
    stream.flush()?;
    // Blocks the runtime until the connection counts as idle. A fresh one is used without a look.
    std::thread::sleep(Duration::from_millis(1));
    node.serve(client.produce("/a", "")).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn a_dropped_upload_to_a_frozen_node_leaves_no_task() -> Outcome {
    let node = Node::start("IP:127.0.0.1")?;
    let client = node.client("127.0.0.1", &node.pem)?;
    let _frozen = tokio::select! {
        result = client.produce("/a", vec![0; 32 << 20]) => panic!("{result:?}"),
        stream = node.accept() => stream?,
    };
    let deadline = Instant::now() + Duration::from_secs(20);
    while Handle::current().metrics().num_alive_tasks() > 0 {
        assert!(Instant::now() < deadline, "the connection's task still waits to write");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}
