//! `troika import`: prints the `troika.toml` for the configuration of another broker.

use std::path::{Path, PathBuf};

use clap::Args;
use config::ServerConfig;
use config::foreign::rocketmq::{self, ImportedCluster};
use config::foreign::{TranslatedSettings, activemq};
use terminal::say::{complain_plainly, print};

/// Print the troika.toml that is equivalent to a rabbitmq.conf, an activemq.xml or a broker.conf
///
/// Standard error says for each key whether it is taken, without effect, or refused. The command fails
/// if a server would not start because of a refused one. For the files of RocketMQ's masters and slaves, it prints
/// the troika.toml of each node of a cluster.
#[derive(Args)]
pub struct ImportOptions {
    /// A rabbitmq.conf, a directory like /etc/rabbitmq, an activemq.xml, ActiveMQ's directory, a broker.conf, or
    /// the files of RocketMQ's masters and slaves or their directory
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The names of the three nodes of that cluster [default: each brokerIP1, else node1,node2,node3]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Print only the file of this node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
}

pub fn import(options: &ImportOptions) -> Result<(), String> {
    let files = match options.files.as_slice() {
        [folder] if folder.is_dir() && activemq::find(folder).is_none() => {
            Some(rocketmq::find(folder)).filter(|found| !found.is_empty())
        }
        _ => None,
    };
    match files.as_deref().unwrap_or(&options.files) {
        [file] if options.nodes.is_empty() && options.node.is_none() => {
            let translation =
                TranslatedSettings::of_file(file).map_err(|error| error.to_string())?;
            let translation = translation.with_plugins_of(file);
            report(&translation);
            let text = translation.to_toml();
            print(format_args!("{text}"));
            check(&translation, &text)
        }
        files => import_cluster(files, options),
    }
}

fn import_cluster(files: &[PathBuf], options: &ImportOptions) -> Result<(), String> {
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
    let mut texts = cluster.nodes.iter().map(|(_, text)| text);
    texts.try_for_each(|text| check(&cluster.shared, text))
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

/// `text` is what was printed for the translation.
fn check(translation: &TranslatedSettings, text: &str) -> Result<(), String> {
    let refused =
        |_| "some keys are refused: the printed configuration does not have them".to_owned();
    translation.check().map_err(refused)?;
    // The nodes have their own names; this machine need not be one of them.
    let is_for_pods = text.contains("discovery = \"ordinal\"");
    let name = is_for_pods.then(|| ("RABBITMQ_NODENAME".into(), "rabbit@pod-0".into()));
    match ServerConfig::parse(Path::new("troika.toml"), text, name, []) {
        Ok(_) => Ok(()),
        Err(error) => Err(format!(
            "a server would refuse the printed configuration: {error}"
        )),
    }
}
