//! RocketMQ's recalls across changes of the leader. The random rounds have the same load.

use super::load::RECALLS;
use super::{ClusterCase, activemq};

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: &[RECALLS],
    is_long: true,
    ..ClusterCase::new("elects under recalls", activemq::elections)
}];
