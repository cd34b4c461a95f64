//! `cargo xtask differential networks`: Troika and ActiveMQ form networks of brokers, each in both roles. The program
//! is that of the scenario between Troikas, and starts the servers itself.

use std::fs;
use std::path::Path;

use conformance::case::ProgramLanguage;
use conformance::network::NamespacePair;
use conformance::program::ProgramLaunch;
use conformance::server::ServerPorts;
use conformance::{paths, toolchain};

use super::several_brokers::play;
use crate::peers::brokers::troika_binary;

const SET: &str = "openwire-5.18";

const VERSIONS: [&str; 2] = ["5.18.3", "6.3.1"];
const SHAPES: [&str; 12] = [
    "one-way",
    "duplex",
    "guide",
    "multicast",
    "failover",
    "attributes",
    "encrypted",
    "election",
    "chain",
    "ring",
    "faults",
    ROUNDS,
];
const PRODUCTS: [(&str, &str); 2] = [("TA", "Troika dials"), ("AT", "ActiveMQ dials")];

/// This shape takes long, and runs only if `only` names it.
const ROUNDS: &str = "rounds";

/// `only` chooses the networks that have it in their name.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let troika = std::path::absolute(troika_binary(troika)?).map_err(|error| error.to_string())?;
    for need in ProgramLanguage::Java.prerequisites(SET) {
        need.installed()?;
    }
    let pom = paths::crate_dir().join("activemq/pom.xml");
    let mut has_played = false;
    for version in VERSIONS {
        for (shape, (products, roles)) in SHAPES
            .iter()
            .flat_map(|shape| PRODUCTS.map(|it| (*shape, it)))
        {
            let name = format!("ActiveMQ {version}, {shape}, {roles}");
            if !name.contains(only) || (shape == ROUNDS && !only.contains(ROUNDS)) {
                continue;
            }
            println!("{name}");
            let jars = toolchain::jars(&pom, &format!("activemq-{version}"))?;
            play_network(vec![
                format!("troika={}", troika.display()),
                format!("activemq={}", jars.display()),
                format!("products={products}"),
                format!("shapes={shape}"),
            ])?;
            has_played = true;
        }
    }
    has_played
        .then_some(())
        .ok_or_else(|| format!("no network has \"{only}\" in its name"))
}

fn play_network(arguments: Vec<String>) -> Result<(), String> {
    let network = NamespacePair::new()?;
    let dir = std::env::temp_dir().join(format!("troika-network-{}", std::process::id()));
    fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let result = play(ProgramLaunch {
        language: ProgramLanguage::Java,
        program: "networks.Networks",
        set: SET,
        arguments,
        ports: ServerPorts::free(),
        standby: None,
        network: Some(&network),
        run: "",
        dir: &dir,
    });
    let removed = fs::remove_dir_all(&dir);
    result.and(removed.map_err(|error| format!("{}: {error}", dir.display())))
}
