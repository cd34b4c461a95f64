//! `cargo xtask differential files`: starts an original broker and Troika with the same files, and compares their
//! ports and logins over several starts. The cases are in `conformance/python/differential/files`.

use std::path::Path;
use std::process::Command;

use conformance::toolchain::{ScenarioNeed, rights, system};

use crate::peers::brokers::rocketmq_compared::apache_jars;
use crate::peers::brokers::troika_binary;
use crate::peers::{install, paths};

/// The versions that the cases name.
const ROCKETMQ: [&str; 2] = ["4.9.7", "5.3.3"];

/// `arguments` are those of `compare_files.py`.
pub fn run(arguments: &[String], troika: Option<&Path>) -> Result<(), String> {
    rights::acquire()?;
    ScenarioNeed::Namespaces.installed()?;
    system::install(&[system::PYTHON, system::OPENSSL_COMMAND])?;
    install::activemq_distribution()?;
    let activemq = paths::activemq_home(install::ACTIVEMQ_DISTRIBUTION);
    let mut installed = vec![
        ("rabbitmq".to_owned(), install::conda_rabbitmq()?),
        ("activemq".to_owned(), activemq),
        ("troika".to_owned(), troika_binary(troika)?),
    ];
    for version in ROCKETMQ {
        installed.push((format!("rocketmq-{version}"), apache_jars(version)?));
    }
    let installed = installed.iter();
    let status = Command::new("python3")
        .arg(conformance::paths::crate_dir().join("python/differential/compare_files.py"))
        .args(installed.map(|(name, path)| format!("{name}={}", path.display())))
        .args(arguments)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("failed: Troika differs, see above".into()),
        Err(error) => Err(format!("python3: {error}")),
    }
}
