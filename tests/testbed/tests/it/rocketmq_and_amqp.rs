//! Tests of AMQP publishes to a RocketMQ topic.

use amqp::{BasicProperties, TableRef};
use remoting::RequestCode as Code;

use testbed::amqp_client::{AmqpTestClient as Amqp, PLAIN};
use testbed::rocketmq_client::{RocketmqTestClient, pull_fields};
use testbed::transcript::harness;

#[test]
fn exchange_publishes_reach_the_topic() {
    let mut world = harness();
    let mut rocket = RocketmqTestClient::new(&mut world);
    let mut rabbit = Amqp::open(&mut world);
    rocket.send(&mut world, "T", 0, "", "before");
    for n in 0..4 {
        rabbit.publish(&mut world, "T", "TagA", &PLAIN, format!("r{n}").as_bytes());
    }
    let mut bodies = Vec::new();
    for queue in 0..4 {
        let queue = queue.to_string();
        let fields = pull_fields("T", "0", "TagA", "4", "0");
        let fields: Vec<_> = fields
            .into_iter()
            .map(|(key, value)| {
                (
                    key,
                    if key == "queueId" {
                        queue.as_str()
                    } else {
                        value
                    },
                )
            })
            .collect();
        let found = rocket.request(&mut world, Code::PullMessage, &fields, &[]);
        assert_eq!(found.code, 0, "queues take turns: {}", found.remark);
        let record = found.records()[0];
        assert_eq!(record.properties().tags(), Some("TagA"));
        assert_eq!(record.properties().get("UNIQ_KEY").map(str::len), Some(32));
        assert_eq!(record.topic, "T");
        let again = rocket.request(&mut world, Code::PullMessage, &fields, &[]);
        assert_eq!(found.body, again.body, "the same at every delivery");
        bodies.extend(found.bodies().into_iter().map(str::to_owned));
    }
    bodies.sort();
    assert_eq!(bodies, ["r0", "r1", "r2", "r3"]);
}

/// RocketMQ clients get every property as a text, so filters compare texts.
#[test]
fn a_filter_sees_headers_as_texts() {
    let mut world = harness();
    let mut rocket = RocketmqTestClient::new(&mut world);
    let mut rabbit = Amqp::open(&mut world);
    rocket.send(&mut world, "T", 0, "", "before");
    for number in 0..8 {
        let headers = [b"\x01aI\0\0\0".as_slice(), &[number]].concat();
        let properties = BasicProperties {
            headers: TableRef::parse(&headers).ok(),
            ..PLAIN
        };
        rabbit.publish(&mut world, "T", "TagA", &properties, &[b'0' + number]);
    }
    let mut bodies = Vec::new();
    for queue in ["0", "1", "2", "3"] {
        let filter = "a = '3' OR a > 5 AND a CONTAINS '7' AND TAGS = 'TagA'";
        let mut fields = pull_fields("T", "0", filter, "4", "0");
        fields.retain(|(key, _)| *key != "queueId");
        fields.extend([("queueId", queue), ("expressionType", "SQL92")]);
        let found = rocket.request(&mut world, Code::PullMessage, &fields, &[]);
        if found.code == 0 {
            bodies.extend(found.bodies().into_iter().map(str::to_owned));
        }
    }
    bodies.sort();
    assert_eq!(bodies, ["3", "7"]);
}
