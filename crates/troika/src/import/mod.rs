//! `troika import`: prints the `troika.toml` for the configuration of another broker, and a verdict.

mod machine;
mod rabbitmq;
mod verdict;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use config::foreign::rocketmq::{self, ImportedCluster, ProxyFile};
use config::foreign::{KeyOutcome, TranslatedSettings, activemq};
use config::{ConfigError, ConfigOverride, ServerConfig};
use terminal::say::{complain, complain_plainly, print};

use verdict::ImportVerdict;

/// So begins the error for a slave without name servers.
const NO_MASTER: &str = "a slave cannot find its master";

/// Print the troika.toml that is equivalent to a rabbitmq.conf, an activemq.xml or a broker.conf
///
/// Standard error says for each key whether it is taken, without effect, or refused, and ends with a
/// verdict: the files work as they are, work with differences, or do not work. The exit code is 0, 4 or 1. It is also 4
/// if this machine cannot check everything. For the files of RocketMQ's masters and slaves, it prints
/// the troika.toml of each node of a cluster.
#[derive(Args)]
pub struct ImportOptions {
    /// A rabbitmq.conf, a directory like /etc/rabbitmq, an activemq.xml, ActiveMQ's directory, a broker.conf,
    /// an rmq-proxy.json, or the files of RocketMQ's masters and slaves or their directory
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The names of the three nodes of that cluster [default: each brokerIP1, else node1,node2,node3]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Print only the file of this node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Exit with 0 only if the files work as they are, which is the default
    #[arg(long)]
    strict: bool,
    /// Exit with 0 also if the files work with differences, or were not checked whole
    #[arg(long, conflicts_with = "strict")]
    partial: bool,
}

pub fn import(options: &ImportOptions) -> Result<ExitCode, String> {
    config::private_file::restrict_output();
    let files = match options.files.as_slice() {
        [folder] if folder.is_dir() && activemq::find(folder).is_none() => {
            Some(rocketmq::find(folder)).filter(|found| !found.is_empty())
        }
        _ => None,
    };
    let is_single = options.nodes.is_empty() && options.node.is_none();
    let verdict = match files.as_deref().unwrap_or(&options.files) {
        [file] if is_single && is_of_proxy(file) => import_proxy(file)?,
        [file] if is_single => import_file(file)?,
        files => import_cluster(files, options)?,
    };
    complain_plainly(&verdict.to_string());
    Ok(if options.partial {
        verdict.partial_exit_code()
    } else {
        verdict.exit_code()
    })
}

/// Whether it has a name like RocketMQ's `rmq-proxy.json`.
fn is_of_proxy(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name.ends_with(".json") && name.to_ascii_lowercase().contains("proxy")
}

/// It prints no settings, because a `troika.toml` cannot replace this file.
fn import_proxy(file: &Path) -> Result<ImportVerdict, String> {
    let proxy = match ProxyFile::read(file) {
        Ok(proxy) => proxy,
        Err(error) => return verdict_of_error(&error),
    };
    let certificate = proxy.options.certificate;
    let mut translation = certificate.map(|it| it.settings()).unwrap_or_default();
    translation.keys = proxy.keys;
    report(&translation);
    complain_plainly("note: keep this file, and give it to mqproxy or mqbroker with -pc");
    let mut verdict = ImportVerdict::of(&translation);
    if let Some(config) = parse_printed(&translation.to_toml(), &mut verdict) {
        machine::check(&config, &mut verdict);
    }
    Ok(verdict)
}

/// A file that cannot be opened gets no verdict.
fn verdict_of_error(error: &ConfigError) -> Result<ImportVerdict, String> {
    if let ConfigError::Unreadable { .. } = error {
        return Err(error.to_string());
    }
    let mut verdict = ImportVerdict::default();
    complain(format_args!("{error}"));
    verdict.add_obstacle(error.to_string());
    Ok(verdict)
}

fn import_file(file: &Path) -> Result<ImportVerdict, String> {
    let variables = rabbitmq::variables(file);
    let translation = match TranslatedSettings::with_variables(file, &variables) {
        Ok(translation) => translation.with_plugins_of(file),
        Err(error) => return verdict_of_error(&error),
    };
    // The verdict is about a server that starts from the files, which can say more than the printed text.
    let mut verdict = ImportVerdict::of(&translation);
    let unused = KeyOutcome::Changed(activemq::STORE_UNUSED.into());
    let needs_cluster = translation.keys.iter().any(|it| it.outcome == unused);
    if let Some(xml) = activemq::find(file).filter(|_| verdict.starts()) {
        match crate::activemq::load(&xml, None) {
            Ok(config) => {
                if needs_cluster {
                    machine::check_secret(&config, &mut verdict);
                }
                if let Err(refusal) = config.check_other_data() {
                    verdict.add_condition(&format!("the first start is refused: {refusal}"));
                }
            }
            Err(reason) if needs_cluster => verdict.add_failed_start(reason),
            // The printed configuration is checked below.
            Err(_) => {}
        }
    }
    let translation = translation.without_store();
    report(&translation);
    let text = translation.to_toml();
    // The printed text does not have the values of variables, which may be passwords.
    if variables.is_empty() {
        print(format_args!("{text}"));
    } else if let Ok(of_files) = TranslatedSettings::of_file(file) {
        print(format_args!("{}", of_files.with_plugins_of(file).to_toml()));
    }
    if translation.keys.is_empty() && file.is_dir() && !TranslatedSettings::is_of_rabbitmq(file) {
        verdict.add_unchecked("the folder, which has no file that a broker reads".into());
    }
    if let Some(config) = parse_printed(&text, &mut verdict) {
        machine::check(&config, &mut verdict);
        rabbitmq::check(file, &translation, &config, &mut verdict);
    } else if !verdict.has_obstacles() && TranslatedSettings::is_of_rabbitmq(file) {
        // Only values that this machine lacks are missing.
        match parse(&text) {
            Ok(config) => rabbitmq::check(file, &translation, &config, &mut verdict),
            Err(_) => verdict.add_unchecked("all that depends on these values".into()),
        }
    }
    Ok(verdict)
}

fn import_cluster(files: &[PathBuf], options: &ImportOptions) -> Result<ImportVerdict, String> {
    let cluster =
        ImportedCluster::of_files(files, &options.nodes).map_err(|error| error.to_string())?;
    let is_chosen = |name: &String| options.node.as_ref().is_none_or(|node| node == name);
    let chosen = Vec::from_iter(cluster.nodes.iter().filter(|(name, _)| is_chosen(name)));
    if chosen.is_empty() {
        let names = Vec::from_iter(cluster.nodes.iter().map(|(name, _)| name.as_str()));
        return Err(format!("--node must be one of {}", names.join(", ")));
    }
    report(&cluster.shared);
    for (name, text) in chosen {
        print(format_args!("# troika.toml of {name}\n{text}"));
    }
    let mut verdict = ImportVerdict::of(&cluster.shared);
    for (_, text) in &cluster.nodes {
        if parse_printed(text, &mut verdict).is_none() {
            break;
        }
    }
    Ok(verdict)
}

fn report(translation: &TranslatedSettings) {
    for key in &translation.keys {
        complain_plainly(&key.to_string());
    }
    for difference in &translation.differences {
        complain_plainly(&format!("note: {difference}"));
    }
    for warning in &translation.warnings {
        complain_plainly(&format!("warning: {warning}"));
    }
}

/// The configuration of a server with the printed `text`, or `None` after an error message.
fn parse_printed(text: &str, verdict: &mut ImportVerdict) -> Option<ServerConfig> {
    if !verdict.starts() {
        complain(format_args!(
            "some keys are refused: the printed configuration does not have them"
        ));
        return None;
    }
    // Set-ups name the name servers on the command line, so a slave's file need not.
    let with_name_servers = |error: ConfigError| {
        if !error.to_string().contains(NO_MASTER) {
            return Err(error);
        }
        verdict
            .add_condition("this slave finds its master only if mqbroker has -n or NAMESRV_ADDR");
        let (key, value) = ("rocketmq.name_servers", vec!["127.0.0.1:9876"].into());
        ServerConfig::parse(
            Path::new("troika.toml"),
            text,
            [],
            [ConfigOverride { key, value }],
        )
    };
    parse(text)
        .or_else(with_name_servers)
        .inspect_err(|error| {
            complain(format_args!(
                "a server would refuse the printed configuration: {error}"
            ));
            verdict.add_refusal(error.to_string());
        })
        .ok()
}

fn parse(text: &str) -> Result<ServerConfig, ConfigError> {
    // The nodes have their own names; this machine need not be one of them.
    let is_for_pods = text.contains("discovery = \"ordinal\"");
    let name = is_for_pods.then(|| ("RABBITMQ_NODENAME".into(), "rabbit@pod-0".into()));
    ServerConfig::parse(Path::new("troika.toml"), text, name, [])
}
