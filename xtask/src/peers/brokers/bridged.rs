//! Two brokers of one kind, between which a bridge can run.

use std::fs;
use std::path::Path;
use std::process::{Child, Command};

use super::{BrokerPorts, ComparedBroker, RunningBroker, cluster};
use crate::peers::usage::ProcessTree;

/// What the pair is prepared for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PairSetup {
    /// The target can run the bridges of this plugin of RabbitMQ.
    Plugin(&'static str),
    /// The source has a network connector to the target.
    Network,
}

/// On drop, the processes are killed and their data deleted.
pub struct BridgedPair {
    pub source: RunningBroker,
    pub target: RunningBroker,
    /// The processes of both.
    pub tree: ProcessTree,
}

impl BridgedPair {
    /// `broker` is Troika, or the original that has such bridges.
    pub fn start(
        broker: ComparedBroker,
        setup: PairSetup,
        troika: &Path,
    ) -> Result<BridgedPair, String> {
        let mut source = RunningBroker::new(broker, BrokerPorts::free())?;
        let mut target = RunningBroker::new(broker, BrokerPorts::free())?;
        let uri = format!("static:(tcp://127.0.0.1:{})", target.ports.openwire());
        match setup {
            PairSetup::Plugin(_) if broker == ComparedBroker::Troika => {
                target.troika(troika)?;
                source.troika(troika)?;
            }
            PairSetup::Network if broker == ComparedBroker::Troika => {
                let settings = format!(
                    "[activemq]\nbroker_name = \"source\"\n[[activemq.network_connectors]]\n\
                     uri = \"{uri}\"\nuser_name = \"admin\"\npassword = \"admin\"\n"
                );
                let file = source.dir.join("troika.toml");
                fs::write(&file, settings)
                    .map_err(|error| format!("{}: {error}", file.display()))?;
                target.troika(troika)?;
                source.troika(troika)?;
            }
            PairSetup::Plugin(plugin) => {
                target.rabbitmq(&[plugin])?;
                source.rabbitmq(&[])?;
            }
            PairSetup::Network => {
                target.activemq(&["write"])?;
                source.activemq(&["write", &uri])?;
            }
        }
        let children = source.children.iter().chain(&target.children);
        let tree = ProcessTree::new(children.map(Child::id).collect(), &source.dir);
        Ok(BridgedPair {
            source,
            target,
            tree,
        })
    }

    /// The source, as the target dials it.
    pub fn source_uri(&self) -> String {
        format!("amqp://guest:guest@127.0.0.1:{}", self.source.ports.amqp())
    }

    /// Runs `rabbitmqctl` for the target, and returns its output.
    pub fn control(&self, words: &[&str]) -> Result<Vec<u8>, String> {
        cluster::output(Command::new(self.target.rabbitmqctl()).args(words))
    }
}
