//! `cargo xtask differential rocketmq-migration`: `troika migrate` takes over two masters of Apache's. The program
//! starts the servers itself.

use std::path::Path;

use super::several_brokers::play_alone;
use crate::peers::brokers::troika_binary;

/// Apache's version, and the program's arguments.
const ROUNDS: [(&str, [&str; 2]); 2] = [
    ("4.9.7", ["acl=true", "timers=false"]),
    ("5.5.0", ["acl=false", "timers=true"]),
];

/// `only` chooses the versions that contain it.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let troika = troika_binary(troika)?;
    for (version, arguments) in ROUNDS.into_iter().filter(|(it, _)| it.contains(only)) {
        println!("RocketMQ {version}");
        let arguments = arguments.map(str::to_owned).into();
        play_alone("rocketmq.Migration", arguments, version, &troika)?;
    }
    Ok(())
}
