//! `troika import`: prints the `troika.toml` for the configuration of another broker.

use std::path::{Path, PathBuf};

use clap::Args;
use config::ServerConfig;
use config::foreign::TranslatedSettings;
use terminal::say::{complain_plainly, print};

/// Print the troika.toml that is equivalent to a rabbitmq.conf or an activemq.xml
///
/// Standard error says for each key whether it is taken, without effect, or refused. The command fails
/// if a server would not start because of a refused one.
#[derive(Args)]
pub struct ImportOptions {
    /// A rabbitmq.conf, a directory like /etc/rabbitmq, an activemq.xml, or ActiveMQ's directory
    file: PathBuf,
}

pub fn import(options: &ImportOptions) -> Result<(), String> {
    let translation =
        TranslatedSettings::of_file(&options.file).map_err(|error| error.to_string())?;
    for key in &translation.keys {
        complain_plainly(&key.to_string());
    }
    let text = translation.to_toml();
    print(format_args!("{text}"));
    let refused =
        |_| "some keys are refused: the printed configuration does not have them".to_owned();
    translation.check().map_err(refused)?;
    match ServerConfig::parse(Path::new("troika.toml"), &text, [], []) {
        Ok(_) => Ok(()),
        Err(error) => Err(format!(
            "a server would refuse the printed configuration: {error}"
        )),
    }
}
