//! `troika serve`, and `cargo run` without arguments: combines flags, environment and file
//! into the configuration and runs the server.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, Command};
use config::{ConfigOverride, ServerConfig};
use server::parts::ServerParts;
use server::{AnnounceReady, ServerLog};
use store::FileDisk;
use toml::Value;

use crate::port_options::PortOptions;
use crate::{activemq, awaited_lines, container, logging, memory, service_user};

/// A flag overrides its environment variable (TROIKA__SECTION__KEY), which overrides the file.
#[derive(Args, Default)]
pub struct ServeOptions {
    /// Configuration file, or a rabbitmq.conf, activemq.xml or broker.conf [default: troika.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Data directory; created if it does not exist [default: troika-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Wait with closed ports while another server uses the data directory, then take over
    #[arg(long)]
    standby: bool,
    #[command(flatten)]
    pub forget: ForgetOption,
    /// The nodes of the cluster, separated by commas: HOST or HOST:PORT [default port: 25672]
    #[arg(long, value_name = "NAMES")]
    cluster_nodes: Option<String>,
    /// The name under which the other nodes reach this one
    #[arg(long, value_name = "NAME")]
    cluster_advertise: Option<String>,
    /// A file with the same random text on all nodes
    #[arg(long, value_name = "FILE")]
    cluster_secret_file: Option<String>,
    /// Where the other nodes connect [default: all addresses, at the advertised port]
    #[arg(long, value_name = "ADDRESS")]
    cluster_listen: Option<String>,
    /// Addresses or host names to listen on, separated by commas [default: localhost, which is
    /// 127.0.0.1 and ::1]
    #[arg(long, value_name = "ADDRESS")]
    bind: Option<String>,
    #[command(flatten)]
    trust: TrustOption,
    #[command(flatten)]
    ports: PortOptions,
    /// off, error, warn, info, debug or trace [default: info]
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
}

#[derive(Args, Default)]
pub struct TrustOption {
    /// Open the ports, and admit these networks as the original broker would: 10.0.0.0/8, a list with commas, or
    /// private [default: TROIKA_TRUST]
    #[arg(long = "trust", value_name = "NETWORKS")]
    pub networks: Option<String>,
}

#[derive(Args, Default, Clone, Copy)]
pub struct ForgetOption {
    /// Start although settings of the last start are missing; their users are deleted, and the defaults apply
    #[arg(long)]
    pub forget_settings: bool,
}

impl ServeOptions {
    pub fn of_file(config: PathBuf) -> ServeOptions {
        ServeOptions {
            config: Some(config),
            ..ServeOptions::default()
        }
    }

    pub fn overrides(&self) -> Result<Vec<ConfigOverride>, String> {
        let data_dir = match &self.data_dir {
            None => None,
            Some(path) => match path.to_str() {
                Some(path) => Some(path.to_owned()),
                None => return Err("--data-dir is not valid UTF-8".into()),
            },
        };
        let texts = [
            ("data_dir", data_dir),
            ("cluster.nodes", self.cluster_nodes.clone()),
            ("cluster.advertise", self.cluster_advertise.clone()),
            ("cluster.secret_file", self.cluster_secret_file.clone()),
            ("cluster.listen", self.cluster_listen.clone()),
            ("listeners.bind", self.bind.clone()),
            (config::trust::TRUST_KEY, self.trust.networks.clone()),
            ("log.level", self.log_level.clone()),
        ];
        let ports = self.ports.0.iter().cloned();
        let texts = texts.into_iter().filter_map(|(key, text)| {
            Some(ConfigOverride {
                key,
                value: Value::String(text?),
            })
        });
        // Without the flag, the environment and the file decide.
        let standby = self.standby.then_some(ConfigOverride {
            key: "standby",
            value: Value::Boolean(true),
        });
        Ok(ports.chain(texts).chain(standby).collect())
    }
}

/// Inserts `serve` if there is no command, but an option that only `serve` has: `troika --amqp-port
/// 5673` starts a server.
pub fn with_implied_command(mut words: Vec<OsString>) -> Vec<OsString> {
    // Most calls begin with a command, and need not build the options.
    let is_option = |word: &OsString| word.as_encoded_bytes().starts_with(b"--");
    if !words.get(1).is_some_and(is_option) {
        return words;
    }
    let serve = ServeOptions::augment_args(Command::new("serve"));
    let asking = cli::ServerOptions::augment_args(Command::new("troika"));
    let mut is_implied = false;
    let mut rest = words.iter().skip(1);
    while let Some(word) = rest.next() {
        let word = word.to_string_lossy();
        let (name, value) = word
            .split_once('=')
            .map_or((&*word, None), |(a, b)| (a, Some(b)));
        let is_named = |option: &&clap::Arg| option.get_long() == name.strip_prefix("--");
        let Some(option) = serve.get_arguments().find(is_named) else {
            // Unless a server is meant already, this is a command or an option that is not ours.
            break;
        };
        is_implied |= !asking.get_arguments().any(|option| is_named(&option));
        if value.is_none() && option.get_action().takes_values() {
            rest.next();
        }
    }
    if is_implied {
        words.insert(1, "serve".into());
    }
    words
}

/// Runs the server until it is stopped.
pub fn serve(flags: &ServeOptions) -> Result<(), String> {
    let mut config = ServerConfig::load(
        flags.config.as_deref(),
        cli::local_config::environment(),
        flags.overrides()?,
    )
    .map_err(|error| error.to_string())?;
    config.forgets_settings = flags.forget.forget_settings;
    serve_configured(&config)
}

pub fn serve_configured(config: &ServerConfig) -> Result<(), String> {
    serve_and_announce(config, troika::server_parts(), &|addresses, _| {
        awaited_lines::announce(config, addresses)
    })
}

pub fn serve_and_announce(
    config: &ServerConfig,
    parts: ServerParts,
    announce: AnnounceReady<'_>,
) -> Result<(), String> {
    serve_with_log(config, parts, Arc::default(), announce)
}

pub fn serve_with_log(
    config: &ServerConfig,
    parts: ServerParts,
    log: Arc<ServerLog>,
    announce: AnnounceReady<'_>,
) -> Result<(), String> {
    config.check_other_data().map_err(|it| it.to_string())?;
    let _mark = activemq::mark_in_image(config);
    logging::start(&config.log, &log);
    let config = &mut config.clone();
    let warning = match config.image {
        Some(_) => container::prepare(config)?,
        None => service_user::assume(config)?,
    };
    let config = &*config;
    memory::limit();
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    if platform::current().is_portable() {
        tracing::warn!("on other systems than Linux, the server is for development only");
    }
    let disk = Arc::new(FileDisk::new(config.data_dir.0.as_path()));
    server::serve_and_announce(disk, config, parts, log, &|addresses, server| {
        crate::start_summary::announce(config, addresses);
        announce(addresses, server);
    })
    .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_that_only_serve_has_implies_it() {
        for (typed, is_implied) in [
            ("--amqp-port 5673", true),
            ("--data-dir d --config c --log-level=debug", true),
            ("--standby --data-dir d", true),
            ("--bind", true),
            ("--data-dir d", false),
            ("--data-dir --bind", false),
            ("--config=c --json", false),
            ("--data-dir d send q --body --bind", false),
            ("serve --bind ::1", false),
            ("", false),
        ] {
            let words = |text: String| text.split_whitespace().map(OsString::from).collect();
            let command = if is_implied { "serve" } else { "" };
            let meant: Vec<_> = words(format!("troika {command} {typed}"));
            assert_eq!(
                with_implied_command(words(format!("troika {typed}"))),
                meant
            );
        }
    }
}
