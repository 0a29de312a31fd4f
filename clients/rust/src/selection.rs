//! The conditions on attributes, which reads and subscriptions share.

use crate::http::Request;
use crate::{Attributes, Client, Error, Result};

#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// An event must have each value.
    pub all: Attributes,
    /// An event must have one value of each key.
    pub any: Attributes,
}

impl Selection {
    pub fn apply(&self, client: &Client, request: &mut Request) -> Result<()> {
        // The node would not hear of such a condition, and deliver all events.
        if let Some(key) = self.any.0.keys().find(|key| self.any.get_all(key).next().is_none()) {
            return Err(Error::invalid(format!(
                "any_attribute needs at least one value for {key:?}"
            )));
        }
        for (key, value) in self.all.iter() {
            if self.all.get_all(key).next() != Some(value) {
                client.warn_once(Some(format!(
                    "an event must have all the given values of the attribute {key}: for any of \
                     them, use any_attribute"
                )));
            }
        }
        request.add_attributes("attr", &self.all)?;
        request.add_attributes("attr-any", &self.any)
    }
}
