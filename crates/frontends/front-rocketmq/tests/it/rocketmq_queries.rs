//! Tests of message queries by key, unique key, tag and id.

use amqp::{BasicProperties, Table, TableRef};
use remoting::RequestCode as Code;

use testbed::amqp_client::{AmqpTestClient as Amqp, PLAIN, frontends};
use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{
    ReceivedCommand, RocketmqTestClient, frontends as rocketmq_frontends, harness,
};

/// Bodies with queue and offset, in the order of the answer.
fn places(answer: &ReceivedCommand) -> Vec<(String, i32, i64)> {
    let records = answer.records();
    let place = |record: &remoting::message::RemotingRecord<'_>| {
        let body = String::from_utf8(record.body.to_vec()).unwrap();
        (body, record.queue_id, record.queue_offset)
    };
    records.iter().map(place).collect()
}

fn query(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    topic: &str,
    more: &[(&str, &str)],
) -> ReceivedCommand {
    let mut fields = vec![
        ("topic", topic),
        ("maxNum", "64"),
        ("beginTimestamp", "0"),
        ("endTimestamp", "9223372036854775807"),
    ];
    fields.retain(|(key, _)| more.iter().all(|(other, _)| other != key));
    fields.extend(more);
    client.request(world, Code::QueryMessage, &fields, &[])
}

fn place(body: &str, queue: i32, offset: i64) -> (String, i32, i64) {
    (body.to_owned(), queue, offset)
}

#[test]
fn messages_are_found_by_their_keys() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let began = world.now().0.to_string();
    for (queue, keys, body) in [(0, "k1 k2", "a"), (1, "k2", "b"), (1, "k2  k2 k3", "c")] {
        let properties = format!("KEYS\u{1}{keys}\u{2}UNIQ_KEY\u{1}U{body}\u{2}TAGS\u{1}t{queue}");
        client.send(&mut world, "T", queue, &properties, body);
    }
    world.advance_time(1_000);
    let properties = "KEYS\u{1}k2\u{2}UNIQ_KEY\u{1}Ud\u{2}";
    client.send(&mut world, "T", 0, properties, "d");
    client.send(&mut world, "S", 0, properties, "elsewhere");

    let found = query(&mut world, &mut client, "T", &[("key", "k2")]);
    assert_eq!((found.code, &*found.remark), (0, ""));
    let all = [
        place("a", 0, 0),
        place("b", 1, 0),
        place("c", 1, 1),
        place("d", 0, 1),
    ];
    assert_eq!(places(&found), all);
    assert_ne!(found.field("indexLastUpdateTimestamp"), "0");
    assert!(found.records().iter().all(|record| record.topic == "T"));

    let mut ask = |more: &[(&str, &str)]| {
        let found = query(&mut world, &mut client, "T", more);
        if found.code != 0 {
            assert_eq!(found.code, 22);
            assert_eq!(
                found.remark,
                "can not find message, maybe time range not correct"
            );
            assert_eq!(found.field("indexLastUpdatePhyoffset"), "0");
        }
        places(&found)
            .into_iter()
            .map(|(body, ..)| body)
            .collect::<Vec<_>>()
    };
    assert_eq!(ask(&[("key", "k3")]), ["c"]);
    assert_eq!(ask(&[("key", "k2 k3")]), [""; 0]);
    assert_eq!(ask(&[("key", "k2"), ("maxNum", "2")]), ["c", "d"]);
    assert_eq!(ask(&[("key", "k2"), ("maxNum", "-1")]), [""; 0]);
    assert_eq!(
        ask(&[("key", "k2"), ("endTimestamp", &began)]),
        ["a", "b", "c"]
    );
    assert_eq!(ask(&[("key", "k2"), ("endTimestamp", "5")]), [""; 0]);
    // For a unique key, a client expects one message, whatever number it sends.
    assert_eq!(
        ask(&[
            ("key", "Ub"),
            ("_UNIQUE_KEY_QUERY", "true"),
            ("maxNum", "0")
        ]),
        ["b"]
    );
    // Clients since 5.4 send the kind of key.
    assert_eq!(ask(&[("key", "t1"), ("indexType", "T")]), ["b", "c"]);
    assert_eq!(ask(&[("key", "t1"), ("indexType", "K")]), [""; 0]);
    assert_eq!(ask(&[("key", "Uc"), ("indexType", "U")]), ["c"]);

    let absent = query(&mut world, &mut client, "Absent", &[("key", "k2")]);
    assert_eq!(absent.code, 22);
    let forbidden = query(&mut world, &mut client, "forbidden", &[("key", "k2")]);
    assert_eq!(forbidden.code, 16);
}

#[test]
fn a_delayed_message_is_found_when_it_has_come() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let sent = client.send(&mut world, "T", 1, "DELAY\u{1}1\u{2}KEYS\u{1}k\u{2}", "x");
    let found = query(&mut world, &mut client, "T", &[("key", "k")]);
    assert_eq!(found.code, 22);
    // It can be found by its id at any time.
    let offset = u64::from_str_radix(&sent.field("msgId")[16..], 16).unwrap();
    let offset = offset.to_string();
    let seen = client.request(
        &mut world,
        Code::ViewMessageById,
        &[("offset", &offset)],
        &[],
    );
    assert_eq!(places(&seen), [place("x", 1, 0)]);
    world.advance_time(1_001);
    let found = query(&mut world, &mut client, "T", &[("key", "k")]);
    assert_eq!(places(&found), [place("x", 1, 0)]);
}

#[test]
fn many_ask_at_once() {
    let mut world = harness();
    let mut clients: Vec<_> = (0..3)
        .map(|_| RocketmqTestClient::new(&mut world))
        .collect();
    for n in 0..100 {
        clients[0].send(&mut world, "T", 0, "KEYS\u{1}k\u{2}", &format!("m{n}"));
    }
    let fields = [
        ("topic", "T"),
        ("key", "k"),
        ("maxNum", "100"),
        ("beginTimestamp", "0"),
        ("endTimestamp", "9223372036854775807"),
    ];
    for client in &mut clients {
        client.send_requests(&mut world, 20, Code::QueryMessage, &fields);
    }
    for client in &mut clients {
        let answers = client.take(&mut world);
        assert_eq!(answers.len(), 20);
        for answer in answers {
            let bodies = answer.bodies();
            assert_eq!((bodies.len(), bodies[0], bodies[63]), (64, "m36", "m99"));
        }
    }
}

#[test]
fn pending_queries_are_limited() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.send(&mut world, "T", 0, "KEYS\u{1}k\u{2}", "x");
    let fields = [
        ("topic", "T"),
        ("key", "k"),
        ("maxNum", "1"),
        ("beginTimestamp", "0"),
        ("endTimestamp", "9223372036854775807"),
    ];
    client.send_requests(&mut world, 1030, Code::QueryMessage, &fields);
    let answers = client.take(&mut world);
    let count = |code| answers.iter().filter(|answer| answer.code == code).count();
    assert_eq!((count(0), count(2)), (1024, 6));
}

#[test]
fn foreign_messages_are_found_by_what_a_consumer_sees() {
    let both = frontends()
        .into_iter()
        .chain(rocketmq_frontends())
        .collect();
    let mut world = GatewayHarness::new(both);
    world.advance_time(1);
    let mut rocket = RocketmqTestClient::new(&mut world);
    let mut rabbit = Amqp::open(&mut world);
    rocket.send(&mut world, "T", 0, "", "before");
    let headers = Table::new().with("KEYS", "k1 k2").to_bytes();
    let properties = BasicProperties {
        headers: TableRef::parse(&headers).ok(),
        ..PLAIN
    };
    rabbit.publish(&mut world, "T", "TagA", &properties, b"foreign");
    let pulled = query(
        &mut world,
        &mut rocket,
        "T",
        &[("key", "TagA"), ("indexType", "T")],
    );
    let unique = pulled.records()[0]
        .properties()
        .unique_key()
        .unwrap()
        .to_owned();
    let found = query(&mut world, &mut rocket, "T", &[("key", &unique)]);
    assert_eq!(found.body, pulled.body);
    assert_eq!(found.bodies(), ["foreign"]);
    let found = query(&mut world, &mut rocket, "T", &[("key", "k2")]);
    assert_eq!(found.body, pulled.body);
    let elsewhere = query(&mut world, &mut rocket, "TBW102", &[("key", &unique)]);
    assert_eq!(elsewhere.code, 22);
}

#[test]
fn an_incomplete_index_answers_with_what_it_has_and_says_so() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.send(&mut world, "T", 0, "KEYS\u{1}k", "a");
    world.lose_key_index();
    for (key, code, expected) in [("k", 0, vec![place("a", 0, 0)]), ("other", 22, vec![])] {
        let found = query(&mut world, &mut client, "T", &[("key", key)]);
        assert_eq!((found.code, places(&found)), (code, expected));
        assert!(found.remark.starts_with("the key index is incomplete"));
        assert_eq!(found.field("indexLastUpdateTimestamp"), "0");
    }
}
