use std::time::Duration;

use broker::bytes::Undecodable;
use broker::id::SessionId;
use broker::node::{Node, NodeConfig};
use reattach::CoreTrunks;
use reattach::frame::{CoreNews, Frame, ToCore, ToWorker, VERSION};

use crate::samples::*;

#[test]
fn a_trunk_that_breaks_the_rules_is_ended() {
    let node = Node::new(NodeConfig {
        addresses: Vec::new(),
        implicit_binding: |_| None,
        limits: Default::default(),
        tag_hash: |_| 0,
        implicit_options: |_| Default::default(),
        partition_age_ms: |_| None,
        default_age_ms: |_, age| age,
    });
    let hello = |version, registration| {
        ToCore::Hello {
            version,
            member: 1,
            registration,
        }
        .encode()
    };
    let cases = [
        (hello(VERSION, Some(REGISTRATION)), None),
        (hello(VERSION + 1, None), Some("version of the trunk")),
        (ToCore::Drained.encode(), Some("order of frames")),
        (vec![99], Some("ToCore")),
    ];
    let mut trunks = CoreTrunks::new(&node, SessionId(1), (T, T), Duration::ZERO);
    for (id, (frame, damage)) in (0..).zip(cases) {
        trunks.receive(id, frame.into());
        while trunks.next_batch(&node, Duration::ZERO).is_some() {}
        let frames = Vec::from_iter(trunks.take_frames(id).into_iter().map(Frame::into_bytes));
        let news = Vec::from_iter(frames.iter().map(|it| ToWorker::decode(it).unwrap().news));
        assert_eq!(
            (news, trunks.damage(id)),
            (vec![CoreNews::Ended], damage.map(Undecodable))
        );
    }
}
