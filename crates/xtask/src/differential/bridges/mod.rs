//! `cargo xtask differential bridges`: the scenarios of bridges between two Troikas, with an original as the peer.

mod rabbitmq;

use std::path::Path;

use crate::peers::brokers::troika_binary;

/// `only` chooses the subjects that have it in their name.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let troika = troika_binary(troika)?;
    rabbitmq::run(only, &troika)
}
