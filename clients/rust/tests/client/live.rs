//! The options that the shared scenarios do not reach, with a real node.

use std::time::{Duration, UNIX_EPOCH};

use futures_util::{FutureExt, StreamExt, TryStreamExt};
use weir::{Client, ErrorKind, Expect, NewEvent, Part, Read, Settings, Start};

use crate::Outcome;

const HOUR: Duration = Duration::from_secs(3600);

pub fn client() -> Client {
    Client::new(std::env::var("WEIR_URL")).unwrap()
}

async fn text_of(read: Read) -> weir::Result<String> {
    read.await?.map_ok(|event| event.text().unwrap().to_owned()).try_collect().await
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn single_events_and_batches_keep_their_bytes_and_merge_attributes() -> Outcome {
    let client = client();
    let new = NewEvent::from(b"\xff\0").attribute("own", b"\xfe").attribute("own", "2").ttl(HOUR);
    let moved = new.clone().namespace("/bytes/é");
    for produce in [client.produce("/bytes/é", new), client.produce("/elsewhere", moved)] {
        let id = produce.attribute("own", "lost").attribute("all", "1").replicas(1).await?.id;
        let event = client.read(["/bytes/*"]).start(Start::Id(id)).await?.next().await.unwrap()?;
        assert_eq!((&*event.namespace, &*event.data), ("/bytes/é", &b"\xff\0"[..]));
        assert!(event.attributes.get_all("own").eq([b"\xfe", b"2"]));
        assert_eq!(event.attributes.get("all"), Some("1"));
    }
    let error = client.produce("/large", vec![0; 30 << 20]).await.unwrap_err();
    assert_eq!(*error.kind(), ErrorKind::BadRequest, "{error}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn the_options_of_a_read_select_events() -> Outcome {
    let client = client();
    let read = || client.read(["/read"]);
    let a = client.produce("/read", "a").ttl(HOUR).await?;
    let mut tail = read().start(Start::End).follow().await?;
    let b = client.produce("/read", "b").parent(&a.id).await?;
    let c = client.produce("/read", "c").attribute("k", "v").await?;
    assert_eq!(tail.try_next().await?.unwrap().id, b.id);
    for (read, expected) in [
        (read().before(&b.id), "a"),
        (read().until(&b.id), "ab"),
        (read().parent(&a.id), "b"),
        (read().attribute("k", "v"), "c"),
        (read().limit(0), ""),
        (read().start(Start::Time(UNIX_EPOCH + HOUR)), "abc"),
        (read().stable_order().wait_for(&c.cursor).follow().limit(3), "abc"),
    ] {
        assert_eq!(text_of(read).await?, expected);
    }
    let mut all = read().await?;
    assert!(!all.is_caught_up());
    assert_eq!(all.by_ref().count().await, 3);
    assert!(all.is_caught_up());
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn an_update_passes_a_trim_only_if_asked_to() -> Outcome {
    let client = client();
    client.produce_batch("/trim", ["a", "b", "c"]).expect_version(Expect::None).await?;
    client.transact([Part::trim_before("/trim", 3)]).await?;
    let count = |all: &[weir::Event]| weir::Result::Ok(vec![all.len().to_string().into()]);
    let error: weir::Error = client.update("/trim").decide(count).await.unwrap_err();
    assert!(matches!(error.kind(), ErrorKind::Gone(gap) if gap.first_number == Some(1)));
    client.update("/trim").from_number(3).decide(count).await?;
    tokio::spawn(client.update("/trim").on_gone(drop).decide(count)).await??;
    assert_eq!(text_of(client.read(["/trim"]).from_number(3)).await?, "c12");
    Ok(())
}

#[tokio::test]
#[ignore = "needs an empty node at WEIR_URL"]
async fn only_a_drop_or_a_nack_counts_as_an_attempt() -> Outcome {
    let client = client();
    let settings =
        Settings { ack_wait: Some(HOUR), retry_delay: Some(Duration::ZERO), ..Settings::default() };
    let subscribe = client.subscribe("jobs", ["/jobs/*"]).group_key("none").start(Start::End);
    assert_eq!(subscribe.settings(settings).await?.settings.ack_wait, Some(HOUR));
    client.produce("/jobs/1", "x").await?;
    for turns in 0..40 {
        let mut jobs = client.work("jobs").jobs();
        assert!(jobs.next().now_or_never().is_none());
        for _ in 0..turns * turns {
            tokio::task::yield_now().await;
        }
        jobs.stop().await;
    }
    let mut jobs = client.work("jobs").idle(Duration::from_secs(30)).jobs();
    let mut next = async || jobs.next().await.unwrap();
    next().await?.release().await?;
    assert_eq!(next().await?.attempt(), 1);
    next().await?.nack("\0é".repeat(200)).await?;
    let job = next().await?;
    assert_eq!(job.attempt(), 3);
    assert!(!job.reply("first").await?.repeated);
    assert!(job.reply("second").await?.repeated);
    assert!(!job.reply("third").without_key().await?.repeated);
    let own = job.reply(NewEvent::from("loop").namespace("/jobs/2")).without_key().await;
    assert!(own.unwrap_err().to_string().contains("own reply"));
    Ok(job.ack().await?)
}
