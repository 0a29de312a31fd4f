//! The token of a client, which a function may renew.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper::header::HeaderValue;
use tokio::time::{Instant, timeout};

use crate::error::BoxError;
use crate::{Error, ErrorKind, Result};

type Function = Box<dyn Fn() -> BoxFuture<'static, Result<String, BoxError>> + Send + Sync>;

/// A value for `Authorization`. Its address identifies the call of the function that gave it.
pub(crate) type Bearer = Arc<HeaderValue>;

pub(crate) enum Token {
    None,
    Fixed(Bearer),
    Renewable(Renewable),
}

pub(crate) struct Renewable {
    function: Function,
    current: Mutex<Option<Bearer>>,
    /// It is locked while the function runs, and holds the time for that, if it was raised.
    turn: tokio::sync::Mutex<Duration>,
}

impl Token {
    pub fn renewable(function: Function) -> Self {
        Self::Renewable(Renewable { function, current: None.into(), turn: Duration::ZERO.into() })
    }

    /// Returns the result of `get`, unless that would have to call the function.
    pub fn cached(&self, refused: Option<&Bearer>) -> Option<Option<Bearer>> {
        match self {
            Self::None => Some(None),
            Self::Fixed(bearer) => Some(Some(Arc::clone(bearer))),
            Self::Renewable(Renewable { current, .. }) => {
                let mut current = current.lock().unwrap();
                current.take_if(|current| refused.is_some_and(|old| Arc::ptr_eq(current, old)));
                current.clone().map(Some)
            }
        }
    }

    /// Returns the token. Callers with the same `refused` token share one call of the function.
    pub async fn get(&self, refused: Option<&Bearer>, time: Duration) -> Result<Option<Bearer>> {
        let Self::Renewable(Renewable { function, current, turn }) = self else {
            return Ok(self.cached(None).flatten());
        };
        let failed = || Error::new(ErrorKind::Denied, "the token function has failed");
        let mut raised = timeout(time, turn.lock()).await.map_err(|e| failed().caused_by(e))?;
        if let Some(bearer) = self.cached(refused) {
            return Ok(bearer);
        }
        let (limit, started) = (time.max(*raised), Instant::now());
        let result = timeout(limit, function()).await.map_err(|elapsed| {
            tracing::warn!(?limit, "the token function is too slow, and is cancelled");
            *raised = limit.saturating_mul(2);
            failed().caused_by(elapsed)
        })?;
        let token = bearer(&result.map_err(|error| failed().caused_by(error))?)?;
        if started.elapsed() < time {
            *raised = Duration::ZERO;
        }
        *current.lock().unwrap() = Some(Arc::clone(&token));
        Ok(Some(token))
    }
}

pub(crate) fn bearer(token: &str) -> Result<Bearer> {
    let mut value = HeaderValue::try_from(format!("Bearer {}", token.trim()))
        .map_err(|_| Error::invalid("the token must not contain control characters"))?;
    value.set_sensitive(true);
    Ok(Arc::new(value))
}
