//! The error type, and its mapping from HTTP answers.

use std::fmt;

use serde::Deserialize;

use crate::{Produced, Removal};

/// The result of this crate's calls.
pub type Result<T, E = Error> = std::result::Result<T, E>;

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The cause of an [`Error`].
///
/// A failed write has stored nothing, except after [`UnknownOutcome`](Self::UnknownOutcome) and
/// [`NotReplicated`](Self::NotReplicated).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The client has refused an argument without asking a node.
    InvalidInput,
    /// The request is invalid or too large.
    BadRequest,
    /// The token is missing, invalid, or lacks a right; or the token function has failed.
    Denied,
    /// The subscription or timer does not exist.
    NotFound,
    /// Events were removed before they were read. See [`Read::on_gone`](crate::Read::on_gone).
    Gone(Removal),
    /// The request contradicts the state of a namespace or subscription.
    Conflict,
    /// The namespace is not at the expected version.
    VersionConflict {
        /// The version of the namespace.
        version: u64,
    },
    /// The lease has ended, so the job is delivered again.
    LeaseLost,
    /// No node has served the request in time.
    Unavailable,
    /// The write may be stored.
    UnknownOutcome {
        /// The key with which it is safe to send the write again, if it had one.
        key: Option<String>,
    },
    /// The events are stored, but so far on fewer nodes than requested.
    NotReplicated(Produced),
    /// Another failure, such as the refusal of a proxy or of a node that is too old.
    Other,
}

/// A failed call. Programs match on its [`kind`](Self::kind), and people read its `Display`.
pub struct Error(Box<Inner>);

struct Inner {
    kind: ErrorKind,
    problem: Problem,
    source: Option<BoxError>,
}

/// A node's problem document, or the error mark of a stream.
#[derive(Default, Deserialize)]
pub(crate) struct Problem {
    r#type: String,
    detail: String,
    detail_code: Option<String>,
    status: Option<u16>,
    part: Option<usize>,
    namespace: Option<String>,
    version: Option<u64>,
    restored_cursor: Option<String>,
    pub expectation: Option<String>,
    #[serde(default)]
    pub failed: Vec<FailedLease>,
}

#[derive(Deserialize)]
pub(crate) struct FailedLease {
    pub lease: String,
    detail: String,
}

impl Error {
    /// Returns the cause.
    pub fn kind(&self) -> &ErrorKind {
        &self.0.kind
    }

    /// Returns the HTTP status, if the error is an answer.
    pub fn status(&self) -> Option<u16> {
        self.0.problem.status
    }

    /// Returns the node's name for the error, such as `not_found`.
    pub fn code(&self) -> Option<&str> {
        self.0.problem.r#type.strip_prefix("urn:weir:")
    }

    /// Returns the case of that code, such as `unknown_token`, if the node tells cases apart.
    pub fn detail_code(&self) -> Option<&str> {
        self.0.problem.detail_code.as_deref()
    }

    /// Returns the index of the transaction's part that is at fault, from 0.
    pub fn part(&self) -> Option<usize> {
        self.0.problem.part
    }

    /// Returns the namespace of the transaction's part that has a conflict.
    pub fn namespace(&self) -> Option<&str> {
        self.0.problem.namespace.as_deref()
    }

    /// Returns where a read can go on, if it began ahead of a backup that was restored.
    pub fn restored_cursor(&self) -> Option<&str> {
        self.0.problem.restored_cursor.as_deref()
    }

    pub(crate) fn new(kind: ErrorKind, detail: impl Into<String>) -> Self {
        let problem = Problem { detail: detail.into(), ..Problem::default() };
        Self(Box::new(Inner { kind, problem, source: None }))
    }

    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::new(ErrorKind::InvalidInput, detail)
    }

    pub(crate) fn needs_upgrade(detail: &str) -> Self {
        let mut error = Self::new(ErrorKind::Other, detail);
        error.0.problem.r#type = "urn:weir:needs_upgrade".into();
        error
    }

    pub(crate) fn caused_by(mut self, source: impl Into<BoxError>) -> Self {
        self.0.source = Some(source.into());
        self
    }

    pub(crate) fn with_advice(mut self, advice: &str) -> Self {
        self.0.problem.detail = format!("{self}; {advice}");
        self
    }

    pub(crate) fn problem(&self) -> &Problem {
        &self.0.problem
    }

    /// Converts an error answer, or without `status` an error mark.
    pub(crate) fn from_answer(status: Option<u16>, body: &[u8]) -> Self {
        // A proxy's page is not quoted, because it may repeat the request's token.
        let mut problem = serde_json::from_slice(body).unwrap_or_else(|_| Problem {
            detail: format!("HTTP status {}, and not from weir", status.unwrap_or(200)),
            ..Problem::default()
        });
        problem.status = status;
        if problem.detail.starts_with("there is nothing at this path") {
            // This is not a missing event or subscription, but the node has no detail code for it.
            problem.r#type = "urn:weir:needs_upgrade".into();
            problem.detail = "this node is too old for this call (unknown path): \
                upgrade weir on all nodes, or check the URL"
                .into();
        }
        let kind = match (problem.r#type.strip_prefix("urn:weir:"), status) {
            (Some("version_conflict"), _) => {
                ErrorKind::VersionConflict { version: problem.version.unwrap_or(0) }
            }
            (Some("gone"), _) => {
                problem.detail += ". In Rust, set on_gone to go on";
                ErrorKind::Gone(serde_json::from_slice(body).unwrap_or_default())
            }
            (Some("lease_lost"), _) => {
                if let Some(first) = problem.failed.first() {
                    problem.detail.clone_from(&first.detail);
                }
                ErrorKind::LeaseLost
            }
            (Some("needs_upgrade"), _) => ErrorKind::Other,
            (Some("other_cluster"), _) | (_, Some(400 | 413 | 431)) => ErrorKind::BadRequest,
            (_, Some(401 | 403)) => ErrorKind::Denied,
            (Some(_), Some(404)) => ErrorKind::NotFound,
            (Some(_), Some(409)) => ErrorKind::Conflict,
            _ => ErrorKind::Other,
        };
        Self(Box::new(Inner { kind, problem, source: None }))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.problem.detail)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Error")
            .field("kind", &self.0.kind)
            .field("detail", &self.0.problem.detail)
            .field("source", &self.0.source)
            .finish()
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(self.0.source.as_deref()?)
    }
}
