//! RocketMQ's client and `mqadmin` with a server that has started with a `broker.conf`.

use crate::case::{Case, java};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/rocketmq/broker.conf");

pub fn case() -> Case {
    Case {
        environment: &[("TROIKA__ROCKETMQ__FILE", FILE)],
        ..java("rocketmq.BrokerConf", "rocketmq-5.3")
    }
}
