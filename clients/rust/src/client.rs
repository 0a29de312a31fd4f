//! The client and its options. Its calls are in the modules of their subjects.

use std::collections::HashSet;
use std::fmt;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{FutureExt, TryFutureExt};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InconsistentKeys, RootCertStore};
use tokio_rustls::TlsConnector;

use crate::http::Node;
use crate::identity::Identity;
use crate::sharing::Queue;
use crate::tag::Lane;
use crate::token::{Token, bearer};
use crate::{Error, Result};

const WARNINGS_REMEMBERED: usize = 1000;

/// A client for the nodes of one cluster. Clones are cheap, and share their connections.
///
/// It connects at first use, and sends all requests to one node until that node fails.
#[derive(Clone)]
pub struct Client(pub(crate) Arc<Cluster>);

pub(crate) struct Cluster {
    pub nodes: Vec<Arc<Node>>,
    pub current: AtomicUsize,
    pub identity: Identity,
    pub token: Token,
    pub timeout: Duration,
    pub sharing: Mutex<Queue>,
    pub lanes: Mutex<Vec<Lane>>,
    warned: Mutex<HashSet<String>>,
}

impl Client {
    /// Makes a client with the default options, for URLs such as `http://localhost:3000`.
    pub fn new(urls: impl IntoIterator<Item = impl Into<String>>) -> Result<Self> {
        Self::builder(urls).build()
    }

    /// Starts to make a client with a token or other options.
    pub fn builder(urls: impl IntoIterator<Item = impl Into<String>>) -> ClientBuilder {
        ClientBuilder {
            urls: urls.into_iter().map(Into::into).collect(),
            token: Ok(Token::None),
            identity: Ok(Identity::default()),
            timeout: Duration::from_secs(30),
            max_connections: 32,
            roots: None,
            certificate: None,
        }
    }

    /// Logs a remark on a request that is valid, unless it was logged recently.
    pub(crate) fn warn_once(&self, remark: Option<String>) {
        if let Some(remark) = remark {
            self.0.warn_once(remark);
        }
    }

    /// Warns that a repeat has set no timer, and that the earlier timer will not fire either.
    pub(crate) fn warn_of_cancelled(&self, timer: Option<&str>) {
        self.0.warn_once(format!(
            "no timer was set, because the key belongs to the cancelled timer {}: give a new \
             timer a new key",
            timer.unwrap_or("of an earlier call")
        ));
    }
}

impl Cluster {
    pub fn warn_once(&self, remark: String) {
        let mut warned = self.warned.lock().unwrap();
        if warned.len() == WARNINGS_REMEMBERED {
            warned.clear();
        }
        if warned.insert(remark.clone()) {
            tracing::warn!(remark);
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let urls: Vec<_> = self.0.nodes.iter().map(|node| &node.url).collect();
        f.debug_struct("Client").field("urls", &urls).finish_non_exhaustive()
    }
}

/// The options of a [`Client`].
#[must_use]
pub struct ClientBuilder {
    urls: Vec<String>,
    token: Result<Token>,
    identity: Result<Identity>,
    timeout: Duration,
    max_connections: usize,
    roots: Option<Vec<u8>>,
    certificate: Option<(Vec<u8>, Vec<u8>)>,
}

impl ClientBuilder {
    /// Sends this token with each request.
    pub fn token(mut self, token: impl AsRef<str>) -> Self {
        self.token = bearer(token.as_ref()).map(Token::Fixed);
        self
    }

    /// Gets the token from `function`: at first use, and again when a node refuses the token.
    ///
    /// Concurrent requests share one call. If the new token is refused too, the request fails.
    /// Calls never overlap. One that takes longer than the [timeout](Self::timeout) is dropped,
    /// and the next gets twice the time.
    ///
    /// A failure ends the request that needed the token. Only tails, and workers without `idle`,
    /// log it and call the function again.
    pub fn token_fn<F, Fut, E>(mut self, function: F) -> Self
    where
        F: Fn() -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<String, E>> + Send + 'static,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let function = Box::new(move || function().err_into().boxed());
        self.token = Ok(Token::renewable(function));
        self
    }

    /// Sets roughly how long a call tries the nodes. The default is 30 seconds.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Limits the requests under way at each node. The default is 32.
    ///
    /// Further calls wait for their turn, within the timeout. Tails, workers and the repeats of
    /// plain produces have their own connections.
    pub fn max_connections(mut self, count: usize) -> Self {
        self.max_connections = count;
        self
    }

    /// Uses only nodes of the cluster with this uuid, instead of the first cluster that answers.
    pub fn cluster(mut self, uuid: impl AsRef<str>) -> Self {
        self.identity = Identity::given(uuid.as_ref());
        self
    }

    /// Trusts the certificates in this PEM text for `https`, instead of those of the system.
    pub fn root_certificates(mut self, pem: impl Into<Vec<u8>>) -> Self {
        self.roots = Some(pem.into());
        self
    }

    /// Logs in over `https` with this certificate, followed by its intermediates, and its key.
    ///
    /// Both are PEM texts, and the key must not be encrypted.
    pub fn client_certificate(
        mut self,
        chain: impl Into<Vec<u8>>,
        key: impl Into<Vec<u8>>,
    ) -> Self {
        self.certificate = Some((chain.into(), key.into()));
        self
    }

    /// Checks the options, and makes the client.
    pub fn build(self) -> Result<Client> {
        if self.urls.is_empty() {
            return Err(Error::invalid("pass at least one URL, such as http://localhost:3000"));
        }
        if self.timeout.is_zero() {
            return Err(Error::invalid("the timeout must be above 0"));
        }
        if self.max_connections == 0 {
            return Err(Error::invalid("max_connections must be at least 1"));
        }
        if self.certificate.is_some() && !self.urls.iter().all(|url| url.starts_with("https:")) {
            return Err(Error::invalid("client_certificate needs https URLs"));
        }
        let (tls, places) = (self.tls()?, self.max_connections);
        let nodes =
            self.urls.into_iter().map(|url| Node::new(url, tls.clone(), places).map(Arc::new));
        Ok(Client(Arc::new(Cluster {
            nodes: nodes.collect::<Result<_>>()?,
            current: 0.into(),
            identity: self.identity?,
            token: self.token?,
            timeout: self.timeout,
            sharing: Mutex::default(),
            lanes: Mutex::default(),
            warned: Mutex::default(),
        })))
    }

    fn tls(&self) -> Result<TlsConnector> {
        let mut roots = RootCertStore::empty();
        if let Some(pem) = &self.roots {
            roots.add_parsable_certificates(
                CertificateDer::pem_slice_iter(pem).map_while(Result::ok),
            );
            if roots.is_empty() {
                return Err(Error::invalid("root_certificates needs the content of a PEM file"));
            }
        } else if !self.urls.iter().all(|url| url.starts_with("http:")) {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let tls = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::invalid("the TLS provider is unusable").caused_by(error))?
            .with_root_certificates(roots);
        let tls = match &self.certificate {
            Some((chain, key)) => tls.with_client_cert_resolver(certified_key(chain, key)?),
            None => tls.with_no_client_auth(),
        };
        Ok(Arc::new(tls).into())
    }
}

impl fmt::Debug for ClientBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientBuilder").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// Unlike `with_client_auth_cert`, this accepts certificates of X.509 version 1, as nodes do.
fn certified_key(chain: &[u8], key: &[u8]) -> Result<Arc<SingleCertAndKey>> {
    let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<Vec<_>, _>>();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    // The parser's errors may quote the key, so they are dropped.
    let (chain, key) = chain.zip(PrivateKeyDer::from_pem_slice(key).ok()).ok_or_else(|| {
        Error::invalid("client_certificate needs a certificate and an unencrypted key, as PEM text")
    })?;
    let key = crypto_provider().key_provider.load_private_key(key).map_err(|error| {
        Error::invalid("client_certificate cannot use this kind of key").caused_by(error)
    })?;
    let certified = CertifiedKey::new(chain, key);
    if certified.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
        return Err(Error::invalid("the key for client_certificate is not the certificate's key"));
    }
    Ok(Arc::new(certified.into()))
}

/// Prefers the provider that the application has installed.
#[allow(deprecated, reason = "ring lacks post-quantum algorithms, but is small and quick to build")]
fn crypto_provider() -> Arc<CryptoProvider> {
    CryptoProvider::get_default().cloned().unwrap_or_else(|| ring::default_provider().into())
}
