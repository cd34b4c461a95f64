//! Checkpoints of a node: a state that can be restored must be written as bytes that restore to the
//! same state.

use broker::event::PageSlot;
use broker::id::{Durability, Millis};
use broker::node::{Node, NodeConfig};
use broker::topology::{AddressSpec, QueueOptions, Router, TopologyLimits};

pub fn config() -> NodeConfig {
    let address = |name: &str, router| AddressSpec::new(name, router, Durability::Durable);
    NodeConfig {
        addresses: vec![
            address("", Router::Direct),
            address("heads", Router::Headers),
        ],
        implicit_binding: |_| None,
        limits: TopologyLimits::default(),
        tag_hash: |text| text.len() as u32,
        implicit_options: |_| QueueOptions::default(),
        partition_age_ms: |_| None,
        default_age_ms: |_, configured| configured,
    }
}

fn written(node: &mut Node) -> Vec<u8> {
    let mut next = 1 << 20;
    let checkpoint = node.checkpoint(&mut |_| {
        next += 1;
        PageSlot(next)
    });
    checkpoint.state
}

pub fn run(data: &[u8]) {
    let Ok(mut node) = Node::restore(config(), data) else {
        return;
    };
    let state = written(&mut node);
    let mut again = Node::restore(config(), &state).expect("what was written can be restored");
    assert_eq!(written(&mut again), state);
    again.begin_lead(Millis(1_700_000_000_000));
    let _ = (again.deadline(), again.has_work());
}
