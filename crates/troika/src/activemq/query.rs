//! The tasks of ActiveMQ's script that read MBeans, with its output. They ask the control socket instead of JMX.
//!
//! Caveat: several `-Q` select all that they name. ActiveMQ merges them into one pattern with wildcards.

use std::path::Path;

use api::client::ControlClient;
use api::mbeans::{self, MbeanQuery, MbeanRow};
use clap::{Args, Subcommand, ValueEnum};
use terminal::say::{complain_plainly, printable, say};

const BROKER: &str = "type=Broker,brokerName=*";
const BSTAT_VIEW: &str = "BrokerName Name destinationName destinationType EnqueueCount DequeueCount TotalEnqueueCount \
    TotalDequeueCount TotalMessageCount ConsumerCount TotalConsumerCount DispatchCount Uptime";
/// The heading and the attribute of each column after the name. Only the table of queues has the last one.
const DSTAT_COLUMNS: [(&str, &str); 8] = [
    ("Queue Size", "QueueSize"),
    ("Producer #", "ProducerCount"),
    ("Consumer #", "ConsumerCount"),
    ("Enqueue #", "EnqueueCount"),
    ("Dequeue #", "DequeueCount"),
    ("Forward #", "ForwardCount"),
    ("Memory %", "MemoryPercentUsage"),
    ("Inflight #", "InFlightCount"),
];

#[derive(Subcommand)]
pub(super) enum QueryTask {
    /// Print the attributes of MBeans: `query -QQueue=orders --view QueueSize`
    Query(QueryOptions),
    /// Print the main counters of the broker and its destinations
    Bstat {
        /// The broker's name
        #[arg(default_value = "*")]
        broker: String,
        #[command(flatten)]
        jmx: JmxOptions,
    },
    /// Print a table of the destinations and their counters
    Dstat {
        /// Only these destinations
        kind: Option<DestinationKind>,
        #[command(flatten)]
        jmx: JmxOptions,
    },
    /// Print the broker's name
    List(JmxOptions),
}

#[derive(Args)]
pub(super) struct QueryOptions {
    /// Select a Broker, Queue, Topic, Connector or Connection; the name may have wildcards
    #[arg(short = 'Q', value_name = "KIND=NAME", value_parser = predefined)]
    selected: Vec<String>,
    /// Leave these out; also written -xQQueue=NAME
    #[arg(long = "xQ", value_name = "KIND=NAME", value_parser = predefined)]
    excluded: Vec<String>,
    /// Select by a pattern of object names: type=Broker,brokerName=*,service=Health
    #[arg(long, value_name = "PATTERN")]
    objname: Vec<String>,
    /// Leave out what matches this pattern
    #[arg(long, value_name = "PATTERN")]
    xobjname: Vec<String>,
    /// Print only these attributes, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    view: Vec<String>,
    /// Without effect, as in ActiveMQ. Health checks without a shell pass `| grep Good` as arguments.
    #[arg(hide = true, trailing_var_arg = true)]
    rest: Vec<String>,
    #[command(flatten)]
    jmx: JmxOptions,
}

/// How ActiveMQ's script reaches JMX. The control socket needs no login.
#[derive(Args)]
#[group(skip)]
pub(super) struct JmxOptions {
    /// It must name this machine
    #[arg(long, value_name = "URL", value_parser = local_url)]
    jmxurl: Option<String>,
    #[arg(long, hide = true)]
    jmxuser: Option<String>,
    #[arg(long, hide = true)]
    jmxpassword: Option<String>,
    #[arg(long, hide = true)]
    jmxlocal: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum DestinationKind {
    Queues,
    Topics,
}

impl QueryTask {
    pub fn run(&self, data_dir: &Path) -> Result<(), String> {
        let mut client = ControlClient::connect(data_dir).map_err(|error| error.to_string())?;
        let answer = client.ask(&mbeans::read(self.query()));
        let rows = answer.map_err(|error| error.to_string())?.rows;
        match self {
            QueryTask::Dstat { kind, .. } => print_table(&rows, *kind),
            QueryTask::Query(_) | QueryTask::Bstat { .. } | QueryTask::List(_) => {
                print_values(&rows)
            }
        }
        if let QueryTask::Query(QueryOptions { rest, .. }) = self
            && !rest.is_empty()
        {
            complain_plainly(
                "the words after the options are without effect, as in ActiveMQ; a pipe needs a shell",
            );
        }
        Ok(())
    }

    fn query(&self) -> MbeanQuery {
        let of = |patterns: Vec<String>, view: Vec<&str>| MbeanQuery {
            patterns,
            excluded: Vec::new(),
            view: view.into_iter().map(String::from).collect(),
        };
        match self {
            QueryTask::Query(options) => {
                let mut patterns = [&*options.selected, &*options.objname].concat();
                if patterns.is_empty() {
                    patterns.push("*".into());
                }
                MbeanQuery {
                    patterns,
                    excluded: [&*options.excluded, &*options.xobjname].concat(),
                    view: options.view.clone(),
                }
            }
            QueryTask::Bstat { broker, .. } => MbeanQuery {
                excluded: vec![destinations("Topic", "ActiveMQ.Advisory.*")],
                ..of(
                    vec![format!("type=*,brokerName={broker},*")],
                    BSTAT_VIEW.split(' ').collect(),
                )
            },
            QueryTask::Dstat { kind, .. } => {
                let kind = match kind {
                    Some(DestinationKind::Queues) => "Queue",
                    Some(DestinationKind::Topics) => "Topic",
                    None => "*",
                };
                let view = DSTAT_COLUMNS.iter().map(|(_, name)| *name).chain(["Name"]);
                of(vec![destinations(kind, "*")], view.collect())
            }
            QueryTask::List(_) => of(vec![BROKER.into()], vec!["brokerName"]),
        }
    }
}

fn destinations(kind: &str, name: &str) -> String {
    format!("{BROKER},destinationType={kind},destinationName={name}")
}

/// The pattern for a value of `-Q`.
fn predefined(text: &str) -> Result<String, String> {
    match text.split_once('=').unwrap_or((text, "*")) {
        ("Broker", name) => Ok(format!("type=Broker,brokerName={name}")),
        (kind @ ("Queue" | "Topic"), name) => Ok(destinations(kind, name)),
        ("Connector", name) => Ok(format!(
            "{BROKER},connector=clientConnectors,connectorName={name}"
        )),
        ("Connection", name) => Ok(format!(
            "{BROKER},connector=clientConnectors,connectionName={name},*"
        )),
        _ => Err("it must begin with Broker, Queue, Topic, Connector or Connection".into()),
    }
}

/// A check of another machine must not pass because this one is healthy.
fn local_url(url: &str) -> Result<String, String> {
    let place = url.rsplit("//").next().unwrap_or(url);
    let place = place.split('/').next().unwrap_or(place);
    let host = place.rsplit_once(':').map_or(place, |(host, _port)| host);
    if ["", "127.0.0.1", "[::1]"].contains(&host) || cli::local_config::is_local_host(host) {
        return Ok(url.to_owned());
    }
    Err(
        "Troika has no JMX; run the command on the broker's machine, or ask Jolokia at port 8161"
            .into(),
    )
}

fn print_values(rows: &[MbeanRow]) {
    for row in rows.iter().filter(|row| !row.values.is_empty()) {
        for (name, value) in &row.values {
            say!("{name} = {}", printable(value, &[]));
        }
        say!();
    }
}

fn print_table(rows: &[MbeanRow], kind: Option<DestinationKind>) {
    let count = DSTAT_COLUMNS.len() - usize::from(kind != Some(DestinationKind::Queues));
    let columns = &DSTAT_COLUMNS[..count];
    let print = |name: &str, cells: Vec<&str>| {
        let cells = String::from_iter(cells.iter().map(|cell| format!("  {cell:>10}")));
        say!("{:50}{cells}", printable(name, &[]));
    };
    print(
        "Name",
        columns.iter().map(|(heading, _)| *heading).collect(),
    );
    for row in rows {
        // A topic has no ForwardCount.
        let value = |name: &str| {
            row.values
                .iter()
                .find(|it| it.0 == name)
                .map_or("-", |it| &*it.1)
        };
        print(
            value("Name"),
            columns.iter().map(|(_, name)| value(name)).collect(),
        );
    }
}
