//! Bridges from and to the original RabbitMQ. The programs start both brokers themselves.

use std::path::Path;

use conformance::case::ProgramLanguage;
use conformance::program::ProgramLaunch;
use conformance::server::ServerPorts;

use crate::differential::several_brokers::play;
use crate::peers::brokers::RunningBroker;
use crate::peers::install;

/// A name, its program in `conformance/python`, and the plugins that it needs besides the HTTP API.
const SUBJECTS: &[(&str, &str, &[&str])] = &[
    ("shovels", "amqp_shovels", &["rabbitmq_shovel"]),
    ("migration", "amqp_migration", &["rabbitmq_shovel"]),
    ("dialling", "bridge_dialling", &[]),
    (
        "federation",
        "amqp_federation",
        &["rabbitmq_federation", "rabbitmq_sharding"],
    ),
];

/// It is long, so it runs only if it is named.
const ROUNDS: (&str, &str, &[&str]) = ("rounds", "amqp_shovel_rounds", &["rabbitmq_shovel"]);

/// `only` is a subject, or `SUBJECT:PART` for the parts of its program that have this in their name.
pub fn run(only: &str, troika: &Path) -> Result<(), String> {
    let (only, part) = only.split_once(':').unwrap_or((only, ""));
    let chosen = SUBJECTS.iter().filter(|it| it.0.contains(only));
    for (name, program, plugins) in chosen.chain((only == ROUNDS.0).then_some(&ROUNDS)) {
        install::rabbitmq()?;
        let plugins = [&["rabbitmq_management"], *plugins].concat();
        let (original, dir) = RunningBroker::prepared_rabbitmq(&plugins)?;
        println!("{name}: {} and Troika", original.broker.name());
        play(ProgramLaunch {
            language: ProgramLanguage::Python,
            program,
            set: "",
            arguments: vec![
                format!("troika={}", troika.display()),
                format!("rabbitmq={}", dir.display()),
                format!("rabbitmq_amqp={}", original.ports.amqp()),
                format!("rabbitmq_management={}", original.ports.management()),
                format!("only={part}"),
            ],
            ports: ServerPorts::free(),
            standby: None,
            network: None,
            run: "",
            dir: &dir,
        })?;
    }
    Ok(())
}
