//! `cargo xtask differential rocketmq-migration`: `troika migrate` takes over two masters of Apache's. The program
//! starts the servers itself.

use std::path::Path;

use super::several_brokers::play_alone;
use crate::peers::brokers::troika_binary;

/// Apache's version, and whether it checks signatures.
const ROUNDS: [(&str, bool); 2] = [("4.9.7", true), ("5.5.0", false)];

/// `only` chooses the versions that contain it.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let troika = troika_binary(troika)?;
    for (version, has_acl) in ROUNDS.into_iter().filter(|(it, _)| it.contains(only)) {
        println!("RocketMQ {version}");
        let arguments = vec![format!("version={version}"), format!("acl={has_acl}")];
        play_alone("rocketmq.Migration", arguments, version, &troika)?;
    }
    Ok(())
}
