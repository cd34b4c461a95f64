//! Command-line options of the harness.

use std::path::PathBuf;
use std::time::Duration;

use crate::io_threads::IoThreads;
use crate::resume::PassedTests;
use crate::server::{PeerBroker, ServerPorts};
use crate::tier::Tier;
use crate::{hostile, random, stall};

/// What to run, and against which server.
pub struct ConformanceOptions {
    /// The `troika` binary; default: the newest of the release and debug builds.
    pub troika: Option<PathBuf>,
    /// A running original broker to use instead of Troika.
    pub peer: Option<PeerBroker>,
    /// Only scenarios whose name contains this. A whole name also selects a scenario above the tier.
    pub filter: Option<String>,
    pub tier: Tier,
    /// The mode of all servers, instead of the modes that the tier assigns.
    pub io_threads: Option<IoThreads>,
    /// The most scenarios that run in parallel; fewer do on a busy machine.
    pub jobs: usize,
    /// Kill rounds on an ordinary disk.
    pub rounds: u32,
    /// Kill rounds on a disk that loses unsynced data.
    pub rounds_forgetful: u32,
    /// Rounds in which the disk or the memory becomes full.
    pub rounds_full: u32,
    /// Rounds of random faults in a cluster, which only `--long` runs; default: that of each scenario.
    pub rounds_cluster: Option<u32>,
    /// Ends them earlier.
    pub duration_cluster: Duration,
    /// Chooses those faults; default: the time.
    pub seed: u64,
    /// The options of the hostile clients.
    pub hostile: &'static [&'static str],
    /// Only print the list of scenarios.
    pub list: bool,
    /// Print the packages of the servers that the scenarios start, instead of running them.
    pub servers: bool,
    /// Only install the clients.
    pub install: bool,
    /// These are not run again.
    pub passed: PassedTests,
}

/// Many scenarios wait most of their time.
const JOBS_PER_CORE: usize = 4;

/// Kill rounds up to CI. The second kill hits a server that has recovered from the first.
const ROUNDS: u32 = 2;
/// Kill rounds with `--all`.
const ROUNDS_ALL: u32 = 5;
/// Kill rounds without `--long` on a disk that loses unsynced data.
const ROUNDS_FORGETFUL: u32 = 2;
/// Rounds without `--long` in which the disk or the memory becomes full.
const ROUNDS_FULL: u32 = 1;

/// Rounds of each kind with `--long`.
const ROUNDS_LONG: u32 = 100;
const ROUNDS_FULL_LONG: u32 = 10;

pub const USAGE: &str =
    "usage: conformance [--troika PATH] [--filter TEXT] [--jobs N] [--rounds N] [--list] [--resume FILE]
                   [--short | --ci | --all | --long] [--io-threads 0|2|8|auto] [--install] [--servers]
                   [--peer amqp=PORT,openwire=PORT,nameserver=PORT] [--peer-restart COMMAND]";

impl ConformanceOptions {
    pub fn parse(words: impl Iterator<Item = String>) -> Result<ConformanceOptions, String> {
        let mut options = ConformanceOptions {
            troika: std::env::var_os("TROIKA").map(PathBuf::from),
            peer: None,
            filter: None,
            tier: Tier::All,
            io_threads: None,
            jobs: JOBS_PER_CORE * stall::cores(),
            rounds: ROUNDS,
            rounds_forgetful: ROUNDS_FORGETFUL,
            rounds_full: ROUNDS_FULL,
            rounds_cluster: None,
            duration_cluster: variable("TROIKA_CLUSTER_MINUTES")?
                .map_or(Duration::MAX, |minutes: u64| {
                    Duration::from_secs(minutes.saturating_mul(60))
                }),
            seed: variable("TROIKA_CLUSTER_SEED")?.unwrap_or_else(random::new_seed),
            hostile: hostile::SHORT,
            list: false,
            servers: false,
            install: false,
            passed: PassedTests::default(),
        };
        let (mut restart, mut rounds) = (None, None);
        let mut words = words;
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or(format!("{word} needs a value\n{USAGE}"));
            match word.as_str() {
                "--troika" => options.troika = Some(value()?.into()),
                "--filter" => options.filter = Some(value()?),
                "--jobs" => options.jobs = number::<usize>(&word, &value()?)?.max(1),
                "--rounds" => rounds = Some(number(&word, &value()?)?),
                "--io-threads" => options.io_threads = Some(IoThreads::parse(&value()?)?),
                "--resume" => options.passed = PassedTests(Some(value()?.into())),
                "--list" => options.list = true,
                "--servers" => options.servers = true,
                "--install" => options.install = true,
                "--peer" => options.peer = Some(PeerBroker::new(peer_ports(&value()?)?)),
                "--peer-restart" => restart = Some(value()?),
                other => {
                    options.tier = Tier::from_flag(other)
                        .ok_or(format!("unknown argument \"{other}\"\n{USAGE}"))?
                }
            }
        }
        match options.tier {
            Tier::Short | Tier::Ci => {}
            Tier::All => options.rounds = ROUNDS_ALL,
            Tier::Long => {
                options.rounds = ROUNDS_LONG;
                options.rounds_forgetful = ROUNDS_LONG;
                options.rounds_full = ROUNDS_FULL_LONG;
                options.hostile = hostile::LONG;
            }
        }
        if let Some(rounds) = rounds {
            options.rounds = rounds;
            options.rounds_forgetful = rounds;
            options.rounds_full = rounds;
            options.rounds_cluster = Some(rounds);
        }
        if let Some(rounds) = variable("TROIKA_CLUSTER_ROUNDS")? {
            options.rounds_cluster = Some(rounds);
        }
        if let (Some(peer), Some(command)) = (&mut options.peer, restart) {
            peer.restart = Some(command);
        }
        Ok(options)
    }
}

fn variable<N: std::str::FromStr>(name: &str) -> Result<Option<N>, String> {
    let text = std::env::var(name).ok();
    text.map(|text| number(name, &text)).transpose()
}

fn number<N: std::str::FromStr>(word: &str, text: &str) -> Result<N, String> {
    text.parse()
        .map_err(|_| format!("{word}: \"{text}\" is not a number"))
}

/// Parses `amqp=5672,openwire=61616,nameserver=9876`; a missing front end keeps its default port.
fn peer_ports(text: &str) -> Result<ServerPorts, String> {
    let mut ports = ServerPorts::WELL_KNOWN;
    for pair in text.split(',') {
        let (frontend, port) = pair
            .split_once('=')
            .ok_or(format!("--peer: \"{pair}\" is not protocol=port"))?;
        let port = number("--peer", port)?;
        match frontend {
            "amqp" => ports.amqp = port,
            "openwire" => ports.openwire = port,
            "nameserver" => ports.nameserver = port,
            "stomp" => ports.stomp = port,
            "mqtt" => ports.mqtt = port,
            "stream" => ports.stream = port,
            "stomp_ws" => ports.stomp_ws = port,
            other => return Err(format!("--peer: there is no protocol \"{other}\"")),
        }
    }
    Ok(ports)
}
