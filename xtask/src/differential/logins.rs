//! `cargo xtask differential logins`: starts RabbitMQ or ActiveMQ and Troika with the same settings for outside logins,
//! and compares whom they allow what. The tables are in `conformance/python/logins_tables.py`.

use std::path::Path;

use conformance::toolchain::{self, ScenarioNeed};

use crate::peers::brokers::troika_binary;
use crate::peers::{install, paths};

/// `only` chooses the tables that have it in their name.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    install::activemq_distribution()?;
    let paths = [
        ("rabbitmq", install::conda_rabbitmq()?),
        (
            "activemq",
            paths::activemq_home(install::ACTIVEMQ_DISTRIBUTION),
        ),
        ("slapd", ScenarioNeed::Slapd.installed()?),
        ("troika", troika_binary(troika)?),
    ];
    let status = toolchain::python(&ScenarioNeed::PythonPackages.installed()?)?
        .arg(conformance::paths::crate_dir().join("python/logins_tables.py"))
        .args(paths.map(|(name, path)| format!("{name}={}", path.display())))
        .arg(format!("filter={only}"))
        .status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("failed: an answer is not that of its table, see above".into()),
        Err(error) => Err(format!("python3: {error}")),
    }
}
