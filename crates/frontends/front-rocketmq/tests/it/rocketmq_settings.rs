//! Tests of the settings that `broker.conf` can change.

use front_rocketmq::{RocketmqFrontend, RocketmqSettings};
use gateway::frontend::{Frontend, Protocol};
use remoting::body::{TopicRouteData, from_slice};
use remoting::{RequestCode as Code, ResponseCode};
use settings::RocketmqConfig;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, harness, send_fields};

/// Starts the server again with these settings.
fn restart(world: &mut GatewayHarness, settings: RocketmqSettings) -> RocketmqTestClient {
    let frontend: Box<dyn Frontend> = Box::new(RocketmqFrontend::new(settings));
    world.crash(vec![(Protocol::Rocketmq, frontend)]);
    world.advance_time(1);
    RocketmqTestClient::new(world)
}

fn queues(world: &mut GatewayHarness, client: &mut RocketmqTestClient, topic: &str) -> Option<i32> {
    let found = client.request(world, Code::GetRouteInfoByTopic, &[("topic", topic)], &[]);
    let route: TopicRouteData = from_slice(&found.body).unwrap_or_default();
    route.queue_datas.first().map(|data| data.write_queue_nums)
}

#[test]
fn the_template_has_the_configured_queues_and_is_absent_without_automatic_creation() {
    let world = &mut harness();
    for (template_queues, topic, created) in [(2, "Few", 2), (32, "Many", 20)] {
        let settings = RocketmqSettings {
            rocketmq: RocketmqConfig {
                default_queues: template_queues,
                ..RocketmqConfig::default()
            },
            ..RocketmqSettings::default()
        };
        let client = &mut restart(world, settings);
        assert_eq!(
            queues(world, client, "TBW102"),
            Some(template_queues as i32)
        );
        let mut fields = send_fields(topic, "1", "");
        fields.retain(|(name, _)| *name != "d");
        fields.push(("d", "20"));
        assert_eq!(
            client
                .request(world, Code::SendMessageV2, &fields, b"m")
                .code,
            0
        );
        assert_eq!(queues(world, client, topic), Some(created));
    }
    let settings = RocketmqSettings {
        rocketmq: RocketmqConfig {
            auto_create_topics: false,
            auto_create_groups: false,
            ..RocketmqConfig::default()
        },
        ..RocketmqSettings::default()
    };
    let client = &mut restart(world, settings);
    let code = |code| ResponseCode::from_wire(code).unwrap();
    assert_eq!(queues(world, client, "TBW102"), None);
    assert_eq!(
        code(client.send(world, "New", 0, "", "m").code),
        ResponseCode::TopicNotExist
    );
    assert_eq!(client.send(world, "Few", 0, "", "m").code, 0);
    assert_eq!(
        code(client.pull(world, "Few", 0, "*").code),
        ResponseCode::SubscriptionGroupNotExist
    );
}

#[test]
fn lower_limits_refuse_new_messages_and_no_stored_one() {
    let world = &mut harness();
    let mut client = RocketmqTestClient::new(world);
    for (properties, body) in [
        ("", "stored"),
        ("TIMER_DELAY_SEC\u{1}60", "timed"),
        ("DELAY\u{1}5", "delayed"),
    ] {
        assert_eq!(client.send(world, "T", 0, properties, body).code, 0);
    }
    let settings = RocketmqSettings {
        rocketmq: RocketmqConfig {
            max_message_size: 4,
            timer_max_delay_ms: 5_000,
            delay_levels: "2s".parse().unwrap(),
            ..RocketmqConfig::default()
        },
        ..RocketmqSettings::default()
    };
    let client = &mut restart(world, settings.clone());
    let refusal = client.send(world, "T", 0, "", "large").remark;
    assert!(refusal.contains("limit 4B"), "{refusal}");
    let refusal = client
        .send(world, "T", 0, "TIMER_DELAY_SEC\u{1}6", "m")
        .remark;
    assert!(refusal.contains("delay 5000ms"), "{refusal}");
    assert_eq!(client.send(world, "T", 0, "DELAY\u{1}5", "soon").code, 0);
    world.advance_time(3_000);
    assert_eq!(client.pull(world, "T", 0, "*").bodies(), ["stored", "soon"]);
    world.advance_time(60_000);
    let client = &mut restart(world, settings);
    assert_eq!(
        client.pull(world, "T", 2, "*").bodies(),
        ["timed", "delayed"]
    );
}
