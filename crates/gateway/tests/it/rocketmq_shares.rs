//! Tests that a user who fills a shared table leaves room for others.

use remoting::RequestCode as Code;

use crate::harness::GatewayHarness;
use crate::harness_access::SIGNING_SECRET;
use crate::rocketmq_client::{RocketmqTestClient, harness, pull_fields};

fn connect(world: &mut GatewayHarness, user: &'static str) -> RocketmqTestClient {
    world.enable_signing();
    RocketmqTestClient::new(world).signing(user, SIGNING_SECRET)
}

fn codes(world: &mut GatewayHarness, client: &mut RocketmqTestClient) -> Vec<i32> {
    let answers = client.take(world);
    answers.iter().map(|answer| answer.code).collect()
}

#[test]
fn a_backlog_of_changes_neither_refuses_nor_delays_another_user() {
    let mut world = harness();
    let [mut busy, mut other] = ["guest", "admin"].map(|user| connect(&mut world, user));
    world.stop_log();
    let create = Code::UpdateAndCreateSubscriptionGroup;
    for number in 0..4097 {
        let group = format!(r#"{{"groupName":"G{number}"}}"#);
        busy.send_request(&mut world, create, &[], group.as_bytes());
    }
    assert_eq!(codes(&mut world, &mut busy), [2]);
    other.send_request(&mut world, create, &[], br#"{"groupName":"Other"}"#);
    for _ in 0..3 {
        world.sync();
        world.run();
    }
    assert_eq!(codes(&mut world, &mut other), [0]);
    assert_eq!(codes(&mut world, &mut busy), [0, 0]);
}

#[test]
fn searches_of_one_user_leave_room_for_another() {
    let mut world = harness();
    let [mut busy, mut other] = ["guest", "admin"].map(|user| connect(&mut world, user));
    assert_eq!(
        other.send(&mut world, "T", 0, "KEYS\u{1}k\u{2}", "x").code,
        0
    );
    let query = [
        ("topic", "T"),
        ("key", "k"),
        ("maxNum", "1"),
        ("beginTimestamp", "0"),
        ("endTimestamp", "9000000000000"),
    ];
    // The second round finds the share released.
    for _ in 0..2 {
        let mut requests = |client: &mut RocketmqTestClient, times| {
            let bytes = client.encode_requests(times, Code::QueryMessage, &query);
            world.send_later(client.session, &bytes);
        };
        requests(&mut busy, 1030);
        requests(&mut other, 1);
        world.run();
        assert_eq!(codes(&mut world, &mut other), [0]);
        let codes = codes(&mut world, &mut busy);
        let count = |code| codes.iter().filter(|found| **found == code).count();
        assert_eq!((count(0), count(2)), (1024, 6));
    }
}

#[test]
fn waiting_pulls_of_one_user_leave_room_for_another() {
    let mut world = harness();
    let mut other = connect(&mut world, "admin");
    other.send(&mut world, "T", 0, "", "x");
    other.pull(&mut world, "T", 0, "*");
    let pull = pull_fields("T", "1", "*", "6", "20000");
    let wait = |world: &mut GatewayHarness, times| {
        // Unsigned requests are faster to test.
        let mut client = RocketmqTestClient::new(world);
        client.send_requests(world, times, Code::PullMessage, &pull);
        (client.take(world).len(), client.session)
    };
    let held = [(); 4].map(|()| wait(&mut world, 16_384));
    assert_eq!(held.map(|(answered, _)| answered), [0; 4]);
    assert!(wait(&mut world, 2000).0 >= 2000 - 1024);
    other.send_request(&mut world, Code::PullMessage, &pull, &[]);
    assert_eq!(other.take(&mut world), []);
    world.disconnect(held[0].1);
    assert_eq!(wait(&mut world, 2000).0, 0, "closing releases the share");
    world.advance_time(20_000);
    assert_eq!(codes(&mut world, &mut other), [19]);
    assert_eq!(wait(&mut world, 16_384).0, 0, "answers release the share");
}
