//! Timers, rates and time limits.

use std::future::pending;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use serde_json::json;
use tokio::spawn;
use weir::{Client, ErrorKind, Message, Part, Settings};

use crate::Outcome;
use crate::live::client;
use crate::log::take_warnings;
use crate::mock::Mock;

const HOUR: Duration = Duration::from_secs(3600);
const PATIENCE: Duration = Duration::from_secs(60);
const LIMIT: Duration = Duration::from_millis(50);

async fn first_event(client: &Client, pattern: &str) -> weir::Result<Message> {
    let mut events = client.read([pattern]).follow().await?;
    tokio::time::timeout(PATIENCE, events.next()).await.expect("an event").unwrap()
}

#[tokio::test]
async fn each_warning_of_a_node_about_a_write_is_logged_once() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.build()?;
    let answer = |text| {
        let body = json!({"id": "1", "cursor": "c", "repeated": false, "parts": []});
        format!("HTTP/1.0 201 X\r\nWeir-Cluster: ours\r\nWeir-Warning: {text}\r\n\r\n{body}")
    };
    take_warnings();
    for _ in 0..2 {
        let producing = spawn(client.produce("/a", "x").delay(HOUR).into_future());
        node.expect(&["/events"]).await.write(&answer("It is due later")).await;
        assert!(!producing.await??.cancelled);
        let committing = spawn(client.transact([Part::append("/a", ["x"])]).into_future());
        node.expect(&["/transactions"]).await.write(&answer("Check the clock")).await;
        committing.await??;
    }
    assert_eq!(take_warnings(), ["\"It is due later\"", "\"Check the clock\""]);
    Ok(())
}

#[tokio::test]
async fn only_a_repeated_timer_that_is_cancelled_warns() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.build()?;
    take_warnings();
    let producing = spawn(client.produce("/a", "x").delay(HOUR).into_future());
    let repeat = json!({"id": "t1", "cursor": "c", "timer": "t1", "cancelled": true});
    node.expect(&["/events"]).await.answer(201, &repeat.to_string()).await;
    assert!(producing.await??.cancelled);

    let timer = Part::append("/a", ["x"]).delay(HOUR);
    let parts = [Part::cancel("/a", "t0"), timer.clone(), timer];
    let committing = spawn(client.transact(parts).into_future());
    let repeat = json!({"cursor": "c", "repeated": true, "parts": [
        {"count": 0, "cancelled": true},
        {"count": 1, "timer": null},
        {"count": 1, "timer": "t2", "cancelled": true},
    ]});
    node.expect(&["/transactions"]).await.answer(200, &repeat.to_string()).await;
    let parts = committing.await??.parts;
    assert_eq!((&parts[1].timer, parts[2].cancelled), (&None, Some(true)));
    assert!(matches!(&take_warnings()[..], [a, b] if a.contains("t1") && b.contains("t2")));
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn the_key_of_a_cancelled_timer_is_a_conflict() -> Outcome {
    let client = client();
    let set = || client.produce("/cancelled", "x").delay(HOUR).key("k");
    take_warnings();
    let timer = set().await?.timer.unwrap();
    assert!(!set().await?.cancelled);
    client.transact([Part::cancel("/cancelled", &timer)]).await?;
    assert_eq!(take_warnings(), [""; 0]);
    assert_eq!(set().await.unwrap_err().code(), Some("exists"));
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn a_repeated_transaction_names_its_timer_and_warns_if_that_is_cancelled() -> Outcome {
    let client = client();
    let parts = [Part::append("/repeat", ["x"]), Part::append("/repeat/later", ["y"]).delay(HOUR)];
    let commit = || client.transact(parts.clone()).key("k");
    take_warnings();
    let timer = commit().await?.parts[1].timer.clone().unwrap();
    assert_eq!(commit().await?.parts[1].timer.as_ref(), Some(&timer));
    client.cancel_timer(&timer).await?;
    assert_eq!(take_warnings(), [""; 0]);
    assert_eq!(commit().await?.parts[1].cancelled, Some(true));
    assert!(matches!(&take_warnings()[..], [only] if only.contains(&timer)));
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn a_subscription_is_created_with_a_rate() -> Outcome {
    let client = client();
    let subscribe = || client.subscribe("rate", ["/rate"]);
    assert_eq!(subscribe().rate(5, HOUR).await?.rate.unwrap(), "5/1h");
    assert_eq!(subscribe().await?.rate.unwrap(), "5/1h");
    take_warnings();
    for (jobs, warnings) in [(5, 0), (7, 1)] {
        assert_eq!(subscribe().rate(jobs, HOUR).await?.rate.unwrap(), "5/1h");
        assert_eq!(take_warnings().len(), warnings);
    }
    assert_eq!(*subscribe().rate(0, HOUR).await.unwrap_err().kind(), ErrorKind::InvalidInput);
    assert_eq!(subscribe().rate(7, HOUR).update(true).await?.rate.unwrap(), "7/1h");
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn work_that_hangs_is_cancelled_and_its_job_is_retried_and_parked() -> Outcome {
    let client = client();
    let (ack_wait, retry_delay) = (Some(HOUR), Some(Duration::ZERO));
    let settings = Settings { attempts: Some(2), ack_wait, retry_delay, ..Settings::default() };
    client.subscribe("hung", ["/hung"]).settings(settings).await?;
    client.produce("/hung", "x").await?;
    let mut jobs = client.work("hung").idle(PATIENCE).time_limit(LIMIT).jobs();
    for attempt in 1..=2 {
        let job = jobs.try_next().await?.unwrap();
        assert_eq!(job.attempt(), attempt);
        assert_eq!(job.within_limit(pending::<()>()).await, None);
    }
    let parked = first_event(&client, "/$weir/parked/hung").await?;
    let reason = parked.attributes.get("reason");
    assert_eq!(reason, Some("the job has exceeded its time limit of 50ms"));
    Ok(())
}

#[tokio::test]
async fn a_late_job_fails_by_itself_frees_its_batch_and_sends_no_result() -> Outcome {
    let (node, builder) = Mock::start().await;
    let mut jobs = builder.build()?.work("a").batch(2).time_limit(LIMIT).jobs();
    let events = ["l1", "l2"].map(|lease| {
        let timestamp = "2026-01-01T00:00:00Z";
        json!({"id": "1", "namespace": "/a", "timestamp": timestamp, "lease": lease, "attempt": 1})
    });
    let fetched = json!({"events": events, "ack_wait_ms": 600_000}).to_string();
    let answering = async { drop(node.expect(&["/next"]).await.answer(200, &fetched).await) };
    let job = tokio::join!(jobs.try_next(), answering).0?.unwrap();
    for _ in 0..2 {
        let exchange = node.expect(&[]).await.answer(200, "{}").await;
        let has = |texts: [&str; 2]| texts.iter().all(|text| exchange.request.contains(text));
        assert!(has(["/nack?reason=", r#"["l1"]"#]) || has(["/return", r#"["l2"]"#]));
    }
    assert_eq!(*job.reply("late").await.unwrap_err().kind(), ErrorKind::LeaseLost);
    assert_eq!(*job.ack().await.unwrap_err().kind(), ErrorKind::LeaseLost);
    spawn(async move { jobs.next().await });
    node.expect(&["/next"]).await;
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn a_job_in_time_leaves_no_task_and_a_limit_of_zero_is_refused() -> Outcome {
    let client = client();
    client.subscribe("quick", ["/quick"]).await?;
    client.produce("/quick", "x").await?;
    let refused = client.work("quick").time_limit(Duration::ZERO).jobs().try_next().await;
    assert_eq!(*refused.unwrap_err().kind(), ErrorKind::InvalidInput);
    let mut jobs = client.work("quick").time_limit(Duration::MAX).jobs();
    let job = jobs.try_next().await?.unwrap();
    assert_eq!(job.within_limit(async { 7 }).await, Some(7));
    job.ack().await?;
    jobs.stop().await;
    drop(client);
    let metrics = tokio::runtime::Handle::current().metrics();
    let ending = async {
        while metrics.num_alive_tasks() > 0 {
            tokio::task::yield_now().await;
        }
    };
    Ok(tokio::time::timeout(PATIENCE, ending).await?)
}
