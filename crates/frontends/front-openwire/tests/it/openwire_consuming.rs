//! Tests of dead letters, composite destinations and limits of a connection.

use gateway::frontend::Protocol;
use openwire::primitive::{OpenwireValueRef, PrimitiveLimits};
use openwire::*;

use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, harness, queue};

fn filled(world: &mut GatewayHarness, texts: &[&str]) -> OpenwireTestClient {
    let mut client = OpenwireTestClient::open(world, "ID:1");
    for text in texts {
        assert_eq!(client.send(world, queue("q"), text).len(), 1);
    }
    client
}

fn dispatched(received: &[String]) -> Vec<&str> {
    received
        .iter()
        .filter_map(|line| line.strip_prefix("Dispatch "))
        .map(|line| line.splitn(3, ' ').nth(2).unwrap_or(line))
        .collect()
}

fn text_property(message: &Message<'_>, key: &str) -> Option<String> {
    let bytes = message.marshalled_properties.as_deref()?;
    let properties = primitive::PrimitiveMap::parse(bytes, PrimitiveLimits::default()).ok()?;
    Some(match properties.lookup(key).ok()?? {
        OpenwireValueRef::String(text) => text.to_string(),
        other => format!("{other:?}"),
    })
}

#[test]
fn a_browser_acknowledges_nothing() {
    let mut world = harness();
    let mut client = filled(&mut world, &["a", "b"]);
    let mut browser = client.consumer(1, queue("q"), 10);
    browser.browser = true;
    client.send_commands(&mut world, [OpenwireCommand::ConsumerInfo(browser)]);
    client.consume(&mut world, 2, queue("q"), 10);
    assert_eq!(client.dispatched.len(), 4);
    for (first, acknowledged) in [(0, 0), (2, 2)] {
        let ack = client.ack(AckType::Standard, first, first + 1);
        client.send_commands(&mut world, [OpenwireCommand::MessageAck(ack)]);
        let counters = world.counters(Protocol::Openwire).deliveries;
        assert_eq!(
            (counters.delivered, counters.acknowledged),
            (4, acknowledged)
        );
    }
}

#[test]
fn a_poison_message_of_the_dead_letter_queue_is_kept_where_no_wildcard_finds_it() {
    let mut world = harness();
    let mut client = filled(&mut world, &["bad"]);
    for (at, name) in ["q", "ActiveMQ.DLQ"].into_iter().enumerate() {
        client.consume(&mut world, at as i64 + 1, queue(name), 10);
        client.receive(&mut world);
        let poison = client.ack(AckType::Poison, at, at);
        client.send_commands(&mut world, [OpenwireCommand::MessageAck(poison)]);
    }
    client.consume(&mut world, 3, queue(">"), 10);
    client.receive(&mut world);
    assert_eq!(client.dispatched.len(), 2);
    let kept = ["ActiveMQ.DLQ", "amq.dead-letters"].map(|name| world.queue_status(name));
    assert_eq!(
        kept.map(|it| it.map(|it| it.messages())),
        [Some(0), Some(1)]
    );
}

#[test]
fn poison_messages_are_dead_lettered_with_their_cause() {
    let mut world = harness();
    let mut client = filled(&mut world, &["bad"]);
    let mut volatile = client.text(queue("q"), "volatile");
    volatile.persistent = false;
    client.send_commands(&mut world, [OpenwireCommand::Message(volatile)]);
    client.consume(&mut world, 1, queue("q"), 10);
    assert_eq!(client.dispatched.len(), 2);
    let mut poison = client.ack(AckType::Poison, 0, 1);
    poison.poison_cause = Some(Box::new(Throwable {
        class: Some("java.lang.Throwable".into()),
        message: Some("Exceeded redelivery policy max redelivery limit of 6".into()),
        ..Throwable::default()
    }));
    client.send_commands(&mut world, [OpenwireCommand::MessageAck(poison)]);
    let mut received = client.consume(&mut world, 2, queue("ActiveMQ.DLQ"), 10);
    received.extend(client.receive(&mut world));
    assert_eq!(
        dispatched(&received),
        ["bad"],
        "what need not survive is dropped"
    );
    let dead = &client.dispatched[2].message;
    assert_eq!(dead.original_destination, Some(queue("q")));
    assert_eq!(dead.destination, Some(queue("ActiveMQ.DLQ")));
    assert_eq!(
        text_property(dead, "dlqDeliveryFailureCause").as_deref(),
        Some("java.lang.Throwable: Exceeded redelivery policy max redelivery limit of 6")
    );
    assert_eq!(
        text_property(dead, "originalExpiration").as_deref(),
        Some("Long(0)")
    );
    assert_eq!(
        dead.message_id.as_ref().unwrap().producer_sequence_id,
        client.dispatched[0]
            .message
            .message_id
            .as_ref()
            .unwrap()
            .producer_sequence_id
    );
}

#[test]
fn expired_messages_go_to_the_dead_letters() {
    let mut world = harness();
    let mut client = filled(&mut world, &[]);
    let now = world.now().0 as i64;
    for (text, expiration) in [("late", now - 1), ("soon", now + 50), ("seen", now + 500)] {
        let mut message = client.text(queue("q"), text);
        message.expiration = expiration;
        assert_eq!(
            client
                .request(&mut world, OpenwireCommand::Message(message))
                .len(),
            1
        );
    }
    world.advance_time(100);
    let received = client.consume(&mut world, 1, queue("q"), 10);
    assert_eq!(dispatched(&received), ["seen"]);
    let expired = client.ack(AckType::Expired, 0, 0);
    client.send_commands(&mut world, [OpenwireCommand::MessageAck(expired)]);
    let mut received = client.consume(&mut world, 2, queue("ActiveMQ.DLQ"), 10);
    received.extend(client.receive(&mut world));
    let mut dead = dispatched(&received);
    dead.sort_unstable();
    assert_eq!(dead, ["late", "seen", "soon"]);
    for given in &client.dispatched[1..] {
        assert_eq!(given.message.expiration, 0);
        let cause = text_property(&given.message, "dlqDeliveryFailureCause").unwrap();
        assert!(
            cause.starts_with("java.lang.Throwable: Message Expired. Expiration:"),
            "{cause}"
        );
        assert!(text_property(&given.message, "originalExpiration").is_some());
    }
}

#[test]
fn composites_send_and_consume() {
    let mut world = harness();
    let mut client = filled(&mut world, &[]);
    assert_eq!(
        client.consume(&mut world, 1, queue("a,b,topic://c"), 2),
        ["Response 3"]
    );
    let mut received = client.send(&mut world, queue("a,b,topic://c,a"), "m");
    assert_eq!(
        received.len(),
        3,
        "the window is shared by the three: {received:?}"
    );
    received.extend(client.receive(&mut world));
    // The copies have the same id, so each is acknowledged separately.
    let ack = client.ack(AckType::Standard, 0, 0);
    client.send_commands(&mut world, [OpenwireCommand::MessageAck(ack)]);
    assert_eq!(client.receive(&mut world).len(), 1);
    let mut from: Vec<_> = client
        .dispatched
        .iter()
        .map(|one| one.destination.to_string())
        .collect();
    from.sort();
    assert_eq!(from, ["queue://a", "queue://b", "topic://c"]);
    let composite = Some(queue("a,b,topic://c,a"));
    assert!(
        client
            .dispatched
            .iter()
            .all(|one| one.message.original_destination == composite)
    );
}

#[test]
fn connection_limits_are_enforced() {
    let mut world = harness();
    let mut client = filled(&mut world, &[]);
    for value in 0..1024 {
        client.send_commands(&mut world, [client.step(value, TransactionStep::Begin)]);
    }
    assert!(client.receive(&mut world).is_empty());
    client.send_commands(&mut world, [client.step(1024, TransactionStep::Begin)]);
    assert_eq!(
        client.receive(&mut world),
        ["ConnectionError ResourceAllocationException: openwire-transactions has reached 1024"]
    );
    let body = vec![0; 15 << 20];
    for (number, fits) in [(1, true), (2, true), (3, true), (4, true), (5, false)] {
        let mut message = client.text(queue("q"), "");
        message.kind = MessageKind::Bytes;
        message.content = Some(body.clone().into());
        message.transaction_id = client.transaction(number);
        client.send_commands(&mut world, [OpenwireCommand::Message(message)]);
        assert_eq!(client.receive(&mut world).is_empty(), fits, "{number}");
    }
    // A rollback frees the transaction's buffer.
    client.send_commands(&mut world, [client.step(1, TransactionStep::Rollback)]);
    let mut message = client.text(queue("q"), "");
    message.content = Some(body.into());
    message.transaction_id = client.transaction(6);
    client.send_commands(&mut world, [OpenwireCommand::Message(message)]);
    assert!(client.receive(&mut world).is_empty());
}
