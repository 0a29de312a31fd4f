//! Parsing, cancellation and leaks, with a mock node.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::mpsc;
use std::time::Duration;
use std::{future, io};

use futures_util::{FutureExt, StreamExt, TryStreamExt};
use serde_json::{Value, json};
use tokio::spawn;
use weir::{Client, ErrorKind, Event, Start};

use crate::Outcome;
use crate::mock::Mock;

const PRODUCED: &str = r#"{"id":"1","cursor":"c1"}"#;

fn event(number: u64) -> Value {
    json!({
        "id": number.to_string(), "namespace": "/a", "timestamp": "2026-01-01T00:00:00.123Z",
        "number": number, "cursor": format!("c{number}"), "lease": format!("l{number}"),
        "attempt": 1,
    })
}

#[test]
fn numbers_have_64_bits() -> Outcome {
    assert_eq!(serde_json::from_str::<Event>(&event(u64::MAX).to_string())?.number, Some(u64::MAX));
    Ok(())
}

#[test]
fn bad_options_are_refused_and_secrets_are_never_shown() {
    let builder = || Client::builder(["http://node"]).token("secret");
    let urls = ["http://me:secret@node", "http://node?secret", "http://node:secret", "node:1", ""];
    let others =
        [builder().token("secret\nx"), builder().cluster("x"), builder().root_certificates("x")];
    for bad in urls.map(|url| Client::builder([url])).into_iter().chain(others) {
        let error = bad.build().unwrap_err();
        assert_eq!(*error.kind(), ErrorKind::InvalidInput);
        assert!(!format!("{error:?}").contains("secret"));
    }
    assert!(!format!("{:?} {:?}", builder(), builder().build().unwrap()).contains("secret"));
    assert!(Client::new(["http://[::1]", "http://[::1]:1/prefix/"]).is_ok());
}

#[tokio::test]
async fn a_read_survives_cancellation_at_each_byte_and_ends_with_its_drop() -> Outcome {
    let (node, builder) = Mock::start().await;
    let opening = spawn(builder.build()?.read(["/a"]).follow().into_future());
    let mut exchange = node.expect(&["follow"]).await.answer(200, "").await;
    let mut events = opening.await??;
    for byte in event(1).to_string().chars() {
        exchange = exchange.write(&byte.to_string()).await;
        tokio::task::yield_now().await;
        assert!(events.next().now_or_never().is_none());
    }
    exchange = exchange.write(&format!("\n{}\n", event(2))).await;
    assert_eq!(events.try_next().await?.unwrap().id, "1");
    assert_eq!(events.cursor(), Some("c1"));
    drop(events);
    exchange.expect_closed().await;
    Ok(())
}

#[tokio::test]
async fn a_read_by_number_resumes_by_number_and_reports_a_gap_once() -> Outcome {
    let (node, builder) = Mock::start().await;
    let (notify, notices) = mpsc::channel();
    let read = builder.build()?.read(["/a"]).on_gone(move |gap| notify.send(gap).unwrap());
    let reading = spawn(async { read.from_number(1).await?.try_collect::<Vec<_>>().await });
    let gone = json!({"mark": "gone", "names": "/a", "first_number": 2, "last_number": 3});
    node.expect(&["from-number=1"]).await.answer(200, &format!("{}\n{gone}\n{{", event(1))).await;
    let rest = format!("{gone}\n{}\n{}\n", event(4), json!({"mark": "end"}));
    node.expect(&["from-number=2"]).await.answer(200, &rest).await;
    assert!(reading.await??.iter().map(|event| event.number).eq([Some(1), Some(4)]));
    assert_eq!(notices.try_iter().count(), 1);
    Ok(())
}

#[tokio::test]
async fn a_read_goes_on_after_a_restore_only_if_asked_to() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.build()?;
    let read = || client.read(["/a"]).start(Start::Cursor("c9".into()));
    let refusal = r#"{"type":"urn:weir:other_cluster","detail":"","restored_cursor":"c5"}"#;
    let failing = spawn(read().into_future());
    node.expect(&["from=c9"]).await.answer(400, refusal).await;
    assert_eq!(failing.await?.unwrap_err().restored_cursor(), Some("c5"));
    let continuing = spawn(read().continue_after_restore().into_future());
    node.expect(&["from=c9"]).await.answer(400, refusal).await;
    node.expect(&["from=c5"]).await.answer(200, &format!("{}\n", event(6))).await;
    assert_eq!(continuing.await??.try_next().await?.unwrap().id, "6");
    Ok(())
}

#[tokio::test]
async fn concurrent_calls_share_a_renewed_token_and_fail_if_it_is_refused() -> Outcome {
    let (node, builder) = Mock::start().await;
    let calls = AtomicU32::new(0);
    let next = move || future::ready(io::Result::Ok(calls.fetch_add(1, Relaxed).to_string()));
    let client = builder.token_fn(next).build()?;
    let producing = ["a", "b"].map(|data| spawn(client.produce("/a", data).into_future()));
    for token in ["Bearer 0", "Bearer 1"] {
        for exchange in [node.expect(&[token]).await, node.expect(&[token]).await] {
            exchange.answer(401, "").await;
        }
    }
    for each in producing {
        assert_eq!(*each.await?.unwrap_err().kind(), ErrorKind::Denied);
    }
    Ok(())
}

#[tokio::test]
async fn an_update_outlasts_tokens_that_expire_during_its_read_and_its_write() -> Outcome {
    let (node, builder) = Mock::start().await;
    let calls = AtomicU32::new(0);
    let next = move || future::ready(io::Result::Ok(calls.fetch_add(1, Relaxed).to_string()));
    let update = builder.token_fn(next).build()?.update("/a");
    let updating = spawn(update.decide(|_| Ok::<_, weir::Error>(vec!["x".into()])));
    let denied = r#"{"type":"urn:weir:denied","detail":"the token has expired"}"#;
    for (method, old, new, answer) in [
        ("GET", "Bearer 0", "Bearer 1", "{\"mark\":\"end\"}\n"),
        ("POST", "Bearer 1", "Bearer 2", PRODUCED),
    ] {
        node.expect(&[method, old]).await.answer(403, denied).await;
        node.expect(&[method, old]).await.answer(401, "").await;
        node.expect(&[method, new]).await.answer(200, answer).await;
    }
    assert_eq!(updating.await??.unwrap().id, "1");
    Ok(())
}

#[tokio::test]
async fn a_slow_token_function_gets_more_time() -> Outcome {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let (node, builder) = Mock::start().await;
    let slow = || tokio::time::sleep(TIMEOUT * 3 / 2).map(|()| io::Result::Ok("late".into()));
    let tail = builder.timeout(TIMEOUT).token_fn(slow).build()?.read(["/a"]).follow();
    spawn(tail.into_future());
    node.expect(&["Bearer late"]).await;
    Ok(())
}

#[tokio::test]
async fn too_few_replicas_are_an_error_with_the_result() -> Outcome {
    let (node, builder) = Mock::start().await;
    let producing = spawn(builder.build()?.produce("/a", "x").replicas(2).into_future());
    node.expect(&["replicas=2"]).await.answer(202, r#"{"id":"1","cursor":"c","nodes":1}"#).await;
    let error = producing.await?.unwrap_err();
    assert!(matches!(error.kind(), ErrorKind::NotReplicated(produced) if produced.id == "1"));
    Ok(())
}

#[tokio::test]
async fn leases_are_extended_after_a_cancelled_next() -> Outcome {
    let (node, builder) = Mock::start().await;
    let mut jobs = builder.build()?.work("..").jobs();
    assert!(jobs.next().now_or_never().is_none());
    let fetched = json!({"events": [event(1)], "ack_wait_ms": 12_000}).to_string();
    node.expect(&["/subscriptions/../next"]).await.answer(200, &fetched).await;
    node.expect(&["/extend", "l1"]).await.answer(200, "{}").await;
    assert_eq!(jobs.try_next().await?.unwrap().id, "1");
    Ok(())
}

#[tokio::test]
async fn a_stop_returns_the_jobs_that_were_on_their_way_and_leaves_no_task() -> Outcome {
    let (node, builder) = Mock::start().await;
    let mut jobs = builder.build()?.work("a").jobs();
    assert!(jobs.next().now_or_never().is_none());
    let poll = node.expect(&["/next"]).await;
    let stopping = spawn(jobs.stop());
    let id = poll.request.split('&').find(|part| part.starts_with("request=")).unwrap();
    let fetched = json!({"events": [event(1)], "ack_wait_ms": 600_000}).to_string();
    node.expect(&[id]).await.answer(200, &fetched).await;
    poll.expect_closed().await;
    let returning = node.expect(&["/return", "l1"]).await;
    assert!(!stopping.is_finished());
    returning.answer(200, "{}").await;
    stopping.await?;
    tokio::task::yield_now().await;
    assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), 0);
    Ok(())
}

#[tokio::test]
async fn the_detail_code_does_not_depend_on_the_text() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.build()?;
    for (mut problem, code) in [
        (json!({"detail": "other words", "detail_code": "unknown_token"}), Some("unknown_token")),
        (json!({"detail": "this token is not valid here: ask"}), None),
    ] {
        problem["type"] = json!("urn:weir:invalid");
        let subscribing = spawn(client.subscribe("a", ["/a"]).into_future());
        node.expect(&["PUT"]).await.answer(400, &problem.to_string()).await;
        assert_eq!(subscribing.await?.unwrap_err().detail_code(), code);
    }
    Ok(())
}
