//! Scenarios in which a program watches the cluster: a browser with the console, and Prometheus.
//!
//! The program runs on the clients' machine. It asks for a fault with a line `OPERATE VERB MACHINE`.

use std::fs;
use std::process::Command;

use super::machine::{MachineRole, SECRET};
use super::nodes::{PROXY, TestCluster};
use super::{ClusterCase, ClusterTrial, at_path, proxy};
use crate::case::ProgramLanguage;
use crate::network::BridgedNetwork;
use crate::process;
use crate::program::{self, ProgramEvent, RunningProgram};
use crate::toolchain::{ScenarioNeed, system};

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        needs: BROWSER,
        ..ClusterCase::new("console", console)
    },
    ClusterCase {
        needs: &[
            ScenarioNeed::NodePackages,
            ScenarioNeed::Tool(system::CHROMIUM),
            ScenarioNeed::Haproxy,
        ],
        ..ClusterCase::new("console advises during failures", advice)
    },
    ClusterCase {
        needs: BROWSER,
        ..ClusterCase::new("console explains alarms", alarms)
    },
    ClusterCase {
        needs: BROWSER,
        ..ClusterCase::new("move and retry in the console across a failover", transfers)
    },
    ClusterCase {
        needs: &[ScenarioNeed::PythonPackages, ScenarioNeed::Prometheus],
        ..ClusterCase::new("prometheus", prometheus)
    },
];

const BROWSER: &[ScenarioNeed] = &[
    ScenarioNeed::NodePackages,
    ScenarioNeed::Tool(system::CHROMIUM),
];
const TRANSFERS: &str = "failover_console";
const CONSOLE: &str = "cluster_console";
const ADVICE: &str = "cluster_advice";
const ALARMS: &str = "console_alarms";
const METRICS: &str = "cluster_metrics";
/// The programs of these scenarios.
pub const WATCHERS: [&str; 5] = [CONSOLE, TRANSFERS, ADVICE, ALARMS, METRICS];

/// At this rate, the copy of the ballast does not end before the browser has seen it.
const SLOW_COPY: (&str, &str) = ("TROIKA__CLUSTER__COPY_BYTES_PER_SECOND", "10000");
const BALLAST_MEGABYTES: u64 = 8;
/// Nothing is spilled before the memory alarm.
const ALARM_LIMITS: &str = "[limits]
memory_bytes = 100000000
volatile_bytes = 500000000
disk_free_bytes = 100000000
";

fn console(trial: &mut ClusterTrial) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    cluster.configure_all(
        "[[users]]\nname = \"mona\"\npassword = \"looks\"\ntags = [\"monitoring\"]\n",
    )?;
    let added = cluster.add_machine()?;
    trial.found()?;
    let cluster = &mut trial.cluster;
    cluster.add_ballast(BALLAST_MEGABYTES)?;
    let secret = format!("secret={SECRET}");
    watch(cluster, ProgramLanguage::Node, CONSOLE, &secret)?;
    cluster.members = vec![0, 1, added];
    cluster.wait_until_whole()?;
    Ok(String::new())
}

/// Three voters behind HAProxy, and two learners.
fn advice(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    let _proxy = proxy::start(cluster)?;
    for _ in 0..2 {
        let learner = cluster.add_machine()?;
        cluster.nodes[learner].role = MachineRole::Learner;
        cluster.members.push(learner);
    }
    cluster.configure_all("")?;
    cluster.start_all()?;
    cluster.wait_until_whole()?;
    let proxy = format!("proxy={}", BridgedNetwork::address(PROXY));
    watch(cluster, ProgramLanguage::Node, ADVICE, &proxy)?;
    Ok(String::new())
}

/// A single node with little memory and a small disk.
fn alarms(trial: &mut ClusterTrial) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    let node = &mut cluster.nodes[0];
    node.has_default_settings = true;
    node.replace_disk(300)?;
    node.configure(&[], ALARM_LIMITS)?;
    let disk = format!("disk={}", node.on_disk("").display());
    cluster.start(0)?;
    watch(cluster, ProgramLanguage::Node, ALARMS, &disk)?;
    Ok(String::new())
}

fn transfers(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    watch(cluster, ProgramLanguage::Node, TRANSFERS, "messages=200")?;
    Ok(String::new())
}

fn prometheus(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let files = format!(
        "prometheus={}",
        ScenarioNeed::Prometheus.installed()?.display()
    );
    let cluster = &mut trial.cluster;
    watch(cluster, ProgramLanguage::Python, METRICS, &files)?;
    cluster.start_all()?;
    trial.wait_for_recovery()?;
    Ok(String::new())
}

fn watch(
    cluster: &mut TestCluster,
    language: ProgramLanguage,
    name: &str,
    argument: &str,
) -> Result<(), String> {
    let addresses: Vec<&str> = cluster.nodes.iter().map(|node| &*node.address).collect();
    let mut command = program::command(language, name, "", &cluster.dir)?;
    command.args([&format!("nodes={}", addresses.join(",")), argument]);
    let mut running = RunningProgram::start(cluster.at_clients(&command), program::ends_a_step)?;
    loop {
        match running.next_event() {
            ProgramEvent::Line(line) => {
                cluster.tell(&line);
                if let Some(words) = line.strip_prefix("OPERATE ") {
                    operate(cluster, words)?;
                    running.send_line("DONE");
                }
            }
            ProgramEvent::Ended { passed: true } => return Ok(()),
            ProgramEvent::Ended { passed: false } => return Err(running.tail()),
        }
    }
}

fn operate(cluster: &mut TestCluster, line: &str) -> Result<(), String> {
    let unknown = || format!("unknown request: {line}");
    let words: Vec<&str> = line.splitn(3, ' ').collect();
    match words[..] {
        ["await-whole"] => return cluster.wait_until_whole().map(drop),
        ["publish", queue] => {
            return cluster
                .operate(&["send", queue, "--body", "text"])
                .map(drop);
        }
        _ => {}
    }
    let node = words.get(1).and_then(|word| word.parse::<usize>().ok());
    let node = node.ok_or_else(unknown)?;
    match words[..] {
        ["kill", _] => cluster.kill(node),
        ["start", _] => cluster.start(node)?,
        ["stop", _] => cluster.nodes[node].stop()?,
        ["pause", _] => cluster.nodes[node].pause(),
        ["resume", _] => cluster.nodes[node].resume(),
        ["await-all", _] => drop(cluster.wait_until_whole()?),
        ["start-slowly", _] => {
            let machine = &mut cluster.nodes[node];
            let mut server = Command::new(&machine.binary);
            server.arg("serve").env(SLOW_COPY.0, SLOW_COPY.1);
            machine.launch(server.arg("--config").arg(machine.dir.join("troika.toml")))?;
        }
        ["configure", _, json] => {
            let text: String = serde_json::from_str(json).map_err(|_| unknown())?;
            configure_as_shown(cluster, node, &text)?;
        }
        _ => return Err(unknown()),
    }
    Ok(())
}

/// Follows the console of the first node: saves its text, and adds the `[[users]]` of that node's file.
fn configure_as_shown(cluster: &TestCluster, node: usize, shown: &str) -> Result<(), String> {
    let (model, machine) = (&cluster.nodes[0], &cluster.nodes[node]);
    let source = model.dir.join("troika.toml");
    let original = fs::read_to_string(&source).map_err(at_path(&source))?;
    let users = original.find("[[users]]").zip(original.find("[cluster]"));
    let (start, end) = users.ok_or("the first node has no users")?;
    let file = machine.dir.join("troika.toml");
    fs::write(&file, format!("{shown}\n{}", &original[start..end])).map_err(at_path(&file))?;
    // Real machines have their disks at the same path.
    let mut mount = Command::new("mount");
    mount.arg("--bind");
    mount.args([machine.dir.join("disk"), model.dir.join("disk")]);
    process::output(&mut machine.inside(&mount)).map(drop)
}
