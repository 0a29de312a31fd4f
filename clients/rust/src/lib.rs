//! A client for weir, the clustered event stream server, on tokio.
//!
//! Everything starts at a [`Client`], which moves to another node when one fails.
//!
//! ```no_run
//! use futures_util::TryStreamExt;
//!
//! # async fn example() -> weir::Result<()> {
//! let client = weir::Client::new(["http://localhost:3000"])?;
//! client.produce("/food/eggs", "I made some eggs").await?;
//!
//! let mut events = client.read(["/food/**"]).follow().await?;
//! while let Some(event) = events.try_next().await? {
//!     event.respond("/dishes", "washed").await?;
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Cancel safety
//!
//! Any future may be dropped. [`Events`] and [`Jobs`] lose no item when `next` is cancelled, so
//! they suit `tokio::select!`. A cancelled write may still be stored: give it a
//! [key](Produce::key) if you will send it again.

mod attempts;
mod claim;
mod client;
mod connection;
mod error;
mod event;
mod http;
mod identity;
mod leases;
mod produce;
mod read;
mod routing;
mod search;
mod selection;
mod sharing;
mod stream;
mod subscription;
mod tag;
mod timer;
mod token;
mod transaction;
mod update;
mod worker;

pub use bytes::Bytes;
pub use client::{Client, ClientBuilder};
pub use error::{Error, ErrorKind, Result};
pub use event::{Attributes, Event, Message, NewEvent, Removal};
pub use produce::{Expect, Produce, Produced};
pub use read::{Read, Start, pattern_of};
pub use stream::Events;
pub use subscription::{Settings, Subscribe, Subscription};
pub use timer::{ListTimers, Timer};
pub use transaction::{Committed, Part, PartResult, Transact};
pub use update::Update;
pub use worker::{Job, Jobs, Work};
