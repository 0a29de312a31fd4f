//! The pool and the shared requests, with a mock node.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde_json::json;
use tokio::spawn;
use weir::{Client, ErrorKind, Produced};

use crate::Outcome;
use crate::mock::{Exchange, Mock};

const PRODUCED: &str = r#"{"id":"1","cursor":"c1"}"#;

type Call = BoxFuture<'static, weir::Result<Produced>>;

/// Returns a call that has begun, and that nothing polls.
fn begin(produce: weir::Produce) -> Call {
    let mut call = produce.into_future();
    assert!((&mut call).now_or_never().is_none());
    call
}

/// Fills the slots, so that further produces wait in the queue.
async fn fill_slots(node: &Mock, client: &Client) -> Vec<Exchange> {
    let mut held = Vec::new();
    for _ in 0..4 {
        spawn(client.produce("/slot", "").into_future());
        held.push(node.expect(&["slot"]).await);
    }
    held
}

#[tokio::test]
async fn a_call_that_is_not_polled_gives_its_place_back() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.max_connections(1).build()?;
    let neglected = begin(client.produce("/a", "first").key("k"));
    let next = spawn(client.produce("/a", "second").key("k").into_future());
    node.expect(&["first"]).await.answer(201, PRODUCED).await;
    node.expect(&["second"]).await.answer(201, PRODUCED).await;
    next.await??;
    neglected.await?;
    Ok(())
}

#[tokio::test]
async fn a_full_pool_names_its_setting() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.max_connections(1).timeout(Duration::from_secs(2)).build()?;
    let _holder = begin(client.produce("/a", "first"));
    let mut trickle = node.expect(&["first"]).await.answer(201, "").await;
    let waiter = spawn(client.produce("/a", "second").key("k").into_future());
    while !waiter.is_finished() {
        trickle = trickle.write(" ").await;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let error = waiter.await?.unwrap_err();
    assert_eq!(*error.kind(), ErrorKind::Unavailable);
    assert!(error.to_string().contains("max_connections"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_shared_request_omits_dropped_calls_and_needs_the_right_count() -> Outcome {
    for count in [2, 3] {
        let (node, builder) = Mock::start().await;
        let client = builder.build()?;
        let mut slots = fill_slots(&node, &client).await;
        let [a, dropped, b] = ["/a", "/dropped", "/b"].map(|name| begin(client.produce(name, "")));
        drop(dropped);
        slots.remove(0).answer(201, PRODUCED).await;
        let shared = node.expect(&["\"/a\"}\n{", "\"/b\"}\n"]).await;
        assert!(!shared.request.contains("dropped"));
        let first = json!({"id": "0999999999999999999900007", "cursor": "c", "count": count});
        shared.answer(201, &first.to_string()).await;
        if count == 2 {
            assert_eq!(a.await?.count, 1);
            assert_eq!(b.await?.id, "1000000000000000000000007");
        } else {
            assert_eq!(*b.await.unwrap_err().kind(), ErrorKind::UnknownOutcome { key: None });
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_shared_request_ends_when_all_its_callers_have_left() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.timeout(Duration::from_secs(3600)).build()?;
    let mut slots = fill_slots(&node, &client).await;
    let calls = ["/a", "/b"].map(|name| begin(client.produce(name, "")));
    slots.remove(0).answer(201, PRODUCED).await;
    let shared = node.expect(&["/a", "/b"]).await;
    drop(calls);
    shared.expect_closed().await;
    Ok(())
}

#[tokio::test]
async fn the_queue_outlives_the_runtime_of_its_first_caller() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.build()?;
    let _slots = fill_slots(&node, &client).await;
    let other = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let first = {
        let _inside = other.enter();
        begin(client.produce("/a", "first"))
    };
    let second = spawn(begin(client.produce("/a", "second")));
    drop(first);
    other.shutdown_background();
    node.expect(&["second"]).await.answer(201, PRODUCED).await;
    second.await??;
    Ok(())
}
