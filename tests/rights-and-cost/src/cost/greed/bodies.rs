//! Scenes in which one stored message becomes many large answers.

use gateway::event_loop::ConnectionBuffers;
use serde_json::json;

use super::stage::{Stage, TOPIC};
use super::{DEMAND_BYTES, GREEDY};
use crate::attempt::TOPICS;
use crate::clients::RandomClient;
use crate::clients::management::ManagementActor;
use crate::clients::remoting::RemotingActor;
use crate::interface::Interface;
use crate::tested_server::OPERATOR;

/// RocketMQ's clients send up to 4 MB.
const BODY_BYTES: usize = 3_900_000;

pub fn leave_pulls(stage: &mut Stage) -> Result<(), String> {
    let groups = (0..DEMAND_BYTES / BODY_BYTES).map(|number| format!("group{number}"));
    let mut operator = ManagementActor::open(&stage.server, OPERATOR);
    for group in groups {
        operator.must("PUT", &format!("/troika/groups/%2F/{group}"), &json!({}));
        let client = stage.connect().ok_or("a login is refused")?;
        client.await_unread(&group);
    }
    operator.wire().close();
    let mut sender = RemotingActor::open(&stage.server, GREEDY, "sender");
    // The kernel takes about 4 MB for each connection, and only pulls can get a message twice.
    let messages = 1 + usize::from(stage.interface == Interface::Grpc);
    if !(0..messages).all(|_| sender.send(TOPIC, "0", "", &"x".repeat(BODY_BYTES))) {
        return Err("the message is refused".into());
    }
    await_full_output(stage)
}

/// A message of RocketMQ has 6 KB, and the subscribers of another protocol get it inflated.
pub fn leave_inflated(stage: &mut Stage) -> Result<(), String> {
    const INFLATED_BYTES: usize = 6_000_000;
    let mut operator = ManagementActor::open(&stage.server, OPERATOR);
    let binding = format!("/bindings/%2F/e/{TOPIC}/e/{TOPICS}");
    operator.must("POST", &binding, &json!({"routing_key": "#"}));
    operator.wire().close();
    let subscribers = DEMAND_BYTES / INFLATED_BYTES;
    if !(0..subscribers).all(|_| stage.connect().is_some_and(|it| it.subscribe(None))) {
        return Err("a subscription is refused".into());
    }
    let body = remoting::message::deflate(&vec![0; INFLATED_BYTES]);
    let mut sender = RemotingActor::open(&stage.server, GREEDY, "sender");
    if !(0..2).all(|_| sender.send_deflated(TOPIC, TOPIC, &body)) {
        return Err("the message is refused".into());
    }
    await_full_output(stage)
}

fn await_full_output(stage: &mut Stage) -> Result<(), String> {
    let is_full = stage.until(|stage| {
        stage.server.inspect(|view| {
            let budget = view.event_loop.connections.output_budget();
            budget.is_some_and(|it| it.is_full())
        })
    });
    is_full
        .then_some(())
        .ok_or("the output does not reach its bound".into())
}
