//! The token of a client, which a function may renew.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper::header::HeaderValue;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::error::BoxError;
use crate::{Error, ErrorKind, Result};

type Function = Box<dyn Fn() -> BoxFuture<'static, Result<String, BoxError>> + Send + Sync>;

/// A value for `Authorization`. Its address identifies the call of the function that gave it.
pub(crate) type Bearer = Arc<HeaderValue>;

pub(crate) enum Token {
    None,
    Fixed(Bearer),
    Renewable { function: Function, current: Mutex<Option<Bearer>> },
}

impl Token {
    /// Returns the token. Callers with the same `refused` token share one call of the function.
    pub async fn get(&self, refused: Option<&Bearer>, time: Duration) -> Result<Option<Bearer>> {
        let (function, current) = match self {
            Self::None => return Ok(None),
            Self::Fixed(bearer) => return Ok(Some(Arc::clone(bearer))),
            Self::Renewable { function, current } => (function, current),
        };
        let failed = || Error::new(ErrorKind::Denied, "the token function has failed");
        let getting = async {
            let mut current = current.lock().await;
            current.take_if(|current| refused.is_some_and(|old| Arc::ptr_eq(current, old)));
            if current.is_none() {
                let token = function().await.map_err(|error| failed().caused_by(error))?;
                *current = Some(bearer(&token)?);
            }
            Ok(current.clone())
        };
        timeout(time, getting).await.map_err(|elapsed| failed().caused_by(elapsed))?
    }
}

pub(crate) fn bearer(token: &str) -> Result<Bearer> {
    let mut value = HeaderValue::try_from(format!("Bearer {}", token.trim()))
        .map_err(|_| Error::invalid("the token must not contain control characters"))?;
    value.set_sensitive(true);
    Ok(Arc::new(value))
}
