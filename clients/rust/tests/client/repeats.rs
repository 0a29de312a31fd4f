//! The repeats of plain produces, with mock nodes. The shared scenarios have most of their tests.

use tokio::spawn;
use weir::Client;

use crate::Outcome;
use crate::mock::{Exchange, Mock};

const PRODUCED: &str = r#"{"id":"1","cursor":"c1","repeated":true,"nodes":2}"#;

fn lane_of(exchange: &Exchange) -> String {
    exchange.request.split_once("Weir-Tag: ").unwrap().1[..32].into()
}

#[tokio::test]
async fn a_repeat_does_not_lead_other_calls_back_to_a_lost_node() -> Outcome {
    let ((lost, _), (other, _)) = (Mock::start().await, Mock::start().await);
    let client = Client::builder([lost.url(), other.url()]).max_connections(1).build()?;
    let first = spawn(client.produce("/a", "in doubt").into_future());
    lost.introduce("lost").await;
    drop(lost.expect(&["in doubt"]).await);
    drop(lost.expect(&["repeat=", ".lost ", ".1.2"]).await);
    other.introduce("other").await;
    let out_of_reach = r#"{"type":"urn:weir:out_of_reach","detail":"no"}"#;
    other.expect(&["repeat=", ".lost "]).await.answer(520, out_of_reach).await;
    let repeat = lost.expect(&["repeat=", ".lost ", ".1.4"]).await;

    let later = spawn(client.produce("/a", "later").into_future());
    other.expect(&["later"]).await.answer(201, PRODUCED).await;
    later.await??;
    let lane = lane_of(&repeat);
    repeat.answer(201, PRODUCED).await;
    let produced = first.await??;
    assert_eq!((produced.repeated, produced.nodes), (true, Some(2)));

    spawn(client.produce("/a", "last").into_future());
    other.expect(&["last", &format!("{lane}.5.5")]).await;
    Ok(())
}

#[tokio::test]
async fn the_lane_of_a_dropped_call_is_not_used_again() -> Outcome {
    let (node, builder) = Mock::start().await;
    let client = builder.build()?;
    let dropped = spawn(client.produce("/a", "first").into_future());
    node.introduce("node").await;
    let first = node.expect(&["first"]).await;
    dropped.abort();
    assert!(dropped.await.is_err());
    spawn(client.produce("/a", "second").into_future());
    assert_ne!(lane_of(&node.expect(&["second"]).await), lane_of(&first));
    Ok(())
}
