//! RocketMQ's files for DLedger, and then those for a controller, on three machines. Apache's client sends before and
//! after a kill of the elected master, and a consumer gets every message that was stored.
//!
//! The first machine also has the name server, which no kill touches. Troika's only setting is `TROIKA_TRUST`.

use std::fs;
use std::process::{Command, Stdio};

use super::java_recipes::DrivenProgram;
use super::load::LoadClient;
use super::machine::NodeMachine;
use super::nodes::{NODES, TestCluster, expect};
use super::status::SeenCluster;
use super::{ClusterCase, ClusterTrial, at_path};
use crate::process::ChildProcess;

const CLIENTS: LoadClient = LoadClient::driven("cluster.MastersAndSlaves", "rocketmq-4.4");

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: &[CLIENTS],
    ..ClusterCase::new("cluster of DLedger's and a controller's files", both_modes)
}];

/// The files of one way to elect a master. `#` stands for the number of the machine.
struct ElectionFiles {
    /// Of the store and the topic.
    name: &'static str,
    name_server: &'static str,
    broker: &'static str,
}

const MODES: [ElectionFiles; 2] = [
    ElectionFiles {
        name: "dledger",
        name_server: "",
        broker: "enableDLegerCommitLog=true
dLegerGroup=RaftNode00
dLegerPeers=n0-node1:40911;n1-node2:40911;n2-node3:40911
dLegerSelfId=n#
sendMessageThreadPoolNums=16",
    },
    ElectionFiles {
        name: "controller",
        name_server: "enableControllerInNamesrv = true
controllerDLegerGroup = group1
controllerDLegerPeers = n0-node1:9878
controllerDLegerSelfId = n0",
        broker: "brokerId = -1
brokerRole = SLAVE
enableControllerMode = true
controllerAddr = node1:9878
allAckInSyncStateSet = true",
    },
];

const NAME_SERVER: &str = "node1:9876";
const COMMON_KEYS: &str = "brokerClusterName=RaftCluster\nbrokerName=RaftNode00\nlistenPort=30911";
/// What the step `spread` prints if all its sends succeed.
const CONFIRMED: [&str; 8] = ["RaftNode00 SEND_OK"; 8];

fn both_modes(trial: &mut ClusterTrial) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    let mut clients = DrivenProgram::start(cluster, &CLIENTS)?;
    for files in &MODES {
        let _name_server = start(cluster, files)?;
        let master = cluster.wait("any broker can fail", master_of_three)?;
        clients.step(cluster, &format!("start {NAME_SERVER} {}", files.name))?;
        wait_for_step(cluster, &mut clients, "spread", &CONFIRMED)?;
        cluster.kill(master);
        wait_for_step(cluster, &mut clients, "spread", &CONFIRMED)?;
        clients.step(cluster, &format!("consume {}", files.name))?;
        wait_for_step(
            cluster,
            &mut clients,
            &format!("missing {}", files.name),
            &["[]"],
        )?;
        clients.step(cluster, &format!("stop {}", files.name))?;
        clients.step(cluster, "end")?;
        NODES.into_iter().for_each(|node| cluster.kill(node));
    }
    Ok(String::new())
}

/// Returns the name server. Each broker is the server of its machine.
fn start(cluster: &mut TestCluster, files: &ElectionFiles) -> Result<ChildProcess, String> {
    let first = &cluster.nodes[0];
    let mut name_server = first.inside(&script(first, "mqnamesrv", files.name_server)?);
    let log = first.dir.join("namesrv.log");
    let name_server = ChildProcess::spawn_with_log(name_server.stdin(Stdio::null()), &log)?;
    for (number, machine) in cluster.nodes.iter_mut().enumerate() {
        let store = machine.dir.join("disk").join(files.name);
        // For the harness's own questions. The broker does not read it.
        let told = machine.dir.join("troika.toml");
        fs::write(&told, format!("data_dir = {:?}\n", store.join("troika")))
            .map_err(at_path(&told))?;
        let own = files.broker.replace('#', &number.to_string());
        let file = format!(
            "{COMMON_KEYS}\nnamesrvAddr={NAME_SERVER}\nstorePathRootDir={}\n{own}\n",
            store.display()
        );
        machine.launch(&script(machine, "mqbroker", &file)?)?;
    }
    Ok(name_server)
}

/// One of RocketMQ's scripts, with a file of this text.
fn script(machine: &NodeMachine, name: &str, text: &str) -> Result<Command, String> {
    let (disk, file) = (machine.dir.join("disk"), format!("{name}.conf"));
    let path = machine.on_disk(&file);
    fs::write(&path, text).map_err(at_path(&path))?;
    let mut command = Command::new(&machine.binary);
    command.args([name, "-c"]).arg(disk.join(file));
    command
        .env("HOME", disk)
        .env("TROIKA_TRUST", "10.77.0.0/24");
    Ok(command)
}

fn master_of_three(cluster: &TestCluster) -> Result<usize, String> {
    let mut said = String::new();
    for node in NODES {
        let seen = SeenCluster::by(&cluster.nodes[node])?;
        if seen.role() == "leader" {
            let is_whole = seen.0["next_failure"] == "any one node can fail";
            return expect(is_whole, &seen.0).map(|()| node);
        }
        said += &seen.complaints();
    }
    Err(said)
}

fn wait_for_step(
    cluster: &mut TestCluster,
    clients: &mut DrivenProgram,
    line: &str,
    output: &[&str],
) -> Result<(), String> {
    cluster.wait(line, |cluster| clients.expect_output(cluster, line, output))
}
