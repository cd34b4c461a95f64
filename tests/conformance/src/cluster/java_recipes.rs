//! The recipes for RocketMQ and ActiveMQ in `docs/switch`, run as typed, and then the death of each node with
//! data under Apache's clients.
//!
//! A recipe has one `troika.toml`, whose comments say what differs between the nodes. Its block without `$` makes the
//! secret, and `troika serve` runs on each node. Lines after `$ mqadmin …` must appear in the output, in their order;
//! `…` stands for any text. A block of plain text has the addresses for clients.

use std::fs;
use std::process::Command;
use std::time::Instant;

use super::load::LoadClient;
use super::machine::ELECTION_TIMEOUT;
use super::nodes::{NODES, TestCluster, expect};
use super::{ClusterCase, ClusterTrial, at_path, shown_times};
use crate::program::{self, ProgramEvent, RunningProgram};
use crate::{paths, process};

const ROCKETMQ_5: LoadClient = LoadClient::driven("cluster.BrokerGroups", "rocketmq-5.3");
const ROCKETMQ_4: LoadClient = LoadClient::driven("cluster.BrokerGroups", "rocketmq-4.9");
const JMS: LoadClient = LoadClient::driven("cluster.Failover", "openwire-5.18");

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        clients: &[ROCKETMQ_5],
        ..ClusterCase::new("cluster recipe of RocketMQ", |trial| {
            let (recipe, java) = rocketmq_recipe(&mut trial.cluster, &ROCKETMQ_5)?;
            hand_over_under_a_consumer(&mut trial.cluster, &recipe, java)
        })
    },
    ClusterCase {
        clients: &[ROCKETMQ_5],
        is_long: true,
        ..ClusterCase::new("cluster loses masters under RocketMQ 5.3", |trial| {
            rocketmq(trial, &ROCKETMQ_5)
        })
    },
    ClusterCase {
        clients: &[ROCKETMQ_4],
        is_long: true,
        ..ClusterCase::new("cluster loses masters under RocketMQ 4.9", |trial| {
            rocketmq(trial, &ROCKETMQ_4)
        })
    },
    ClusterCase {
        clients: &[JMS],
        ..ClusterCase::new("cluster recipe of ActiveMQ", activemq)
    },
    ClusterCase {
        clients: &[JMS],
        is_long: true,
        ..ClusterCase::new(
            "cluster rebalances JMS clients with TLS",
            rebalance_with_tls,
        )
    },
];

/// The nodes with data.
const PAIR: [usize; 2] = [0, 1];

/// Commands that came with version 5.
const CONTROLLER_COMMANDS: [&str; 3] = ["haStatus", "getSyncStateSet", "electMaster"];

/// More commands of `mqadmin`, with parts of their output, while the clients run.
const INSPECTIONS: &[(&str, &[&str])] = &[
    ("topicRoute -t Created", &["…broker-a…", "…broker-b…"]),
    (
        "topicStatus -t Orders",
        &["broker-a 3 0 …", "broker-b 3 0 …"],
    ),
    (
        "consumerProgress -g shop",
        &["Orders broker-a 3 …", "Orders broker-b 3 …"],
    ),
    ("queryMsgByKey -t Orders -k 7-0", &["… 3 …"]),
    (
        "updateTopic -b node2:10931 -t OnlyB -r 2 -w 3",
        &["create topic to node2:10931 success."],
    ),
    ("topicStatus -t OnlyB", &["broker-b 2 0 0"]),
    ("getBrokerConfig -b node1:10931", &["brokerName = broker-b"]),
    ("getBrokerConfig -b node1:10931", &["brokerRole = SLAVE"]),
    (
        "deleteTopic -c DefaultCluster -t Created",
        &["…success.", "…success."],
    ),
    ("topicRoute -t Created", &["…No topic route info…"]),
];

/// The section "Cluster" of a page.
struct JavaRecipe {
    /// The language and the text of each block.
    blocks: Vec<(String, String)>,
}

/// A Java program that executes one line at a time.
pub(super) struct DrivenProgram(RunningProgram);

impl JavaRecipe {
    fn read(page: &str) -> Result<JavaRecipe, String> {
        let path = paths::root().join(page);
        let page = fs::read_to_string(&path).map_err(at_path(&path))?;
        let section = page
            .split("\n## ")
            .find(|section| section.starts_with("Cluster\n"));
        let fenced = section
            .ok_or("the page has no recipe")?
            .split("```")
            .skip(1)
            .step_by(2);
        let blocks = fenced.filter_map(|block| block.split_once('\n'));
        Ok(JavaRecipe {
            blocks: blocks
                .map(|(kind, text)| (kind.into(), text.into()))
                .collect(),
        })
    }

    fn block(&self, kind: &str, part: &str) -> Result<&str, String> {
        let mut blocks = self.blocks.iter();
        let found = blocks.find(|(language, text)| language == kind && text.contains(part));
        Ok(&found
            .ok_or(format!("the recipe has no block with {part}"))?
            .1)
    }

    /// Each command with `$`, and the lines after it.
    fn transcripts(&self) -> impl Iterator<Item = (&str, Vec<&str>)> {
        let commands = self
            .blocks
            .iter()
            .flat_map(|(_, text)| text.split("$ ").skip(1));
        commands.filter_map(|text| {
            let (command, output) = text.split_once('\n')?;
            Some((command, output.lines().collect()))
        })
    }

    /// Gives each node its files, and waits until both nodes with data take clients.
    fn set_up(&self, cluster: &mut TestCluster) -> Result<(), String> {
        run_on(cluster, 0, self.block("sh nodes", "cluster-secret")?)?;
        let secret = run_on(cluster, 0, "cat cluster-secret")?;
        for node in NODES {
            let own = format!("advertise = \"{}\"", cluster.nodes[node].host);
            let mut file = self
                .block("toml nodes", "[cluster]")?
                .replace("advertise = \"node1\"", &own);
            if !PAIR.contains(&node) {
                if !file.contains("witness") {
                    continue;
                }
                file = file.replacen("role = \"voter\"", "role = \"witness\"", 1);
            }
            let script = r#"umask 077; printf %s "$SECRET" > cluster-secret; printf %s "$FILE" > troika.toml"#;
            let mut copy = cluster.nodes[node].inside(&shell_command(cluster, node, script));
            process::output(copy.env("SECRET", &secret).env("FILE", file))?;
            self.serve(cluster, node)?;
        }
        PAIR.into_iter()
            .try_for_each(|node| wait_until_ready(cluster, node))
    }

    fn serve(&self, cluster: &mut TestCluster, node: usize) -> Result<(), String> {
        cluster.tell(&format!("start {}", cluster.nodes[node].host));
        let script = format!("exec {}", self.block("sh nodes", "troika serve")?);
        let command = shell_command(cluster, node, &script);
        cluster.nodes[node].launch(&command)
    }
}

/// A script in the directory of a node's disk.
fn shell_command(cluster: &TestCluster, node: usize, script: &str) -> Command {
    let machine = &cluster.nodes[node];
    let programs = machine.binary.parent().unwrap_or(&machine.dir);
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("cd \"$0\"; PATH=\"$1:$PATH\"\n{script}")]);
    shell.arg(machine.dir.join("disk")).arg(programs);
    // The disk is small.
    shell.env("TROIKA__LIMITS__DISK_FREE_BYTES", "4000000");
    shell
}

fn run_on(cluster: &TestCluster, node: usize, script: &str) -> Result<String, String> {
    process::output(&mut cluster.nodes[node].inside(&shell_command(cluster, node, script)))
}

fn wait_until_ready(cluster: &mut TestCluster, node: usize) -> Result<(), String> {
    cluster.wait("the node takes clients, and any node can fail", |cluster| {
        expect(cluster.passes(node, "ready"), "it is not ready")?;
        if run_on(cluster, node, "troika cluster status --json")?.contains("\"in-step\"") {
            return Ok(());
        }
        let status = run_on(cluster, cluster.leader()?, "troika cluster status")?;
        expect(status.to_lowercase().contains("any one node"), status)
    })
}

fn make_leader(cluster: &TestCluster, node: usize) -> Result<(), String> {
    let command = format!("troika cluster lead {}", cluster.nodes[node].host);
    run_on(cluster, cluster.leader()?, &command)?;
    // The command ends with the election, and the new leader then waits for the workers of all nodes.
    let elected = Instant::now();
    while !cluster.passes(node, "leader") {
        expect(
            elected.elapsed() < 20 * ELECTION_TIMEOUT,
            "it does not serve yet",
        )?;
        std::thread::sleep(ELECTION_TIMEOUT / 50);
    }
    Ok(())
}

/// Whether each pattern matches a line, in this order. Runs of blanks count as one.
pub(super) fn shows(output: &str, patterns: &[&str]) -> bool {
    let squeezed = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut lines = output.lines().map(squeezed);
    let mut patterns = patterns.iter().map(|pattern| squeezed(pattern));
    patterns.all(|pattern| pattern == "…" || lines.any(|line| matches_line(&line, &pattern)))
}

fn matches_line(line: &str, pattern: &str) -> bool {
    let Some((first, more)) = pattern.split_once('…') else {
        return line == pattern;
    };
    line.strip_prefix(first).is_some_and(|rest| {
        let mut starts = (0..=rest.len()).filter_map(|at| rest.get(at..));
        starts.any(|tail| matches_line(tail, more))
    })
}

impl DrivenProgram {
    pub fn start(cluster: &TestCluster, client: &LoadClient) -> Result<DrivenProgram, String> {
        let command = program::command(client.language, client.program, client.set, &cluster.dir)?;
        RunningProgram::start(cluster.at_clients(&command), program::ends_a_step).map(DrivenProgram)
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Returns what the step has printed.
    pub fn step(&mut self, cluster: &TestCluster, line: &str) -> Result<String, String> {
        cluster.tell(line);
        self.0.send_line(line);
        let mut output = String::new();
        loop {
            match self.0.next_event() {
                ProgramEvent::Line(line) if line == "READY" => return Ok(output),
                ProgramEvent::Line(line) => output += &format!("{line}\n"),
                ProgramEvent::Ended { .. } => return Err(format!("{line}: {}", self.0.tail())),
            }
        }
    }

    pub fn expect_output(
        &mut self,
        cluster: &TestCluster,
        command: &str,
        patterns: &[&str],
    ) -> Result<(), String> {
        let output = self.step(cluster, command)?;
        cluster.tell(&output);
        expect(
            shows(&output, patterns),
            format!("not {patterns:?}, but:\n{output}"),
        )
    }
}

fn rocketmq_recipe(
    cluster: &mut TestCluster,
    client: &LoadClient,
) -> Result<(JavaRecipe, DrivenProgram), String> {
    let recipe = JavaRecipe::read("docs/switch/rocketmq.md")?;
    let mut java = DrivenProgram::start(cluster, client)?;
    recipe.set_up(cluster)?;
    for (command, output) in recipe.transcripts() {
        let needs_version_5 = CONTROLLER_COMMANDS
            .iter()
            .any(|name| command.contains(name));
        if needs_version_5 && client.set == ROCKETMQ_4.set {
            continue;
        }
        cluster.wait(command, |cluster| {
            // The page shows the output with this leader.
            if needs_version_5 {
                make_leader(cluster, PAIR[0])?;
            }
            java.expect_output(cluster, command, &output)
        })?;
        if command.contains("electMaster") {
            cluster.wait("the lead has moved", |cluster| {
                expect(cluster.passes(PAIR[1], "leader"), "not yet")
            })?;
        }
    }
    Ok((recipe, java))
}

/// The consumer has one connection to the old leader, and one that is relayed to it.
fn hand_over_under_a_consumer(
    cluster: &mut TestCluster,
    recipe: &JavaRecipe,
    mut java: DrivenProgram,
) -> Result<String, String> {
    let nameservers = recipe.block("text", ":9876")?.trim();
    for step in [&format!("wait {nameservers}"), "wake"] {
        java.step(cluster, step)?;
    }
    let began = Instant::now();
    cluster.wait("node1 leads", |cluster| make_leader(cluster, PAIR[0]))?;
    java.step(cluster, "wake")?;
    let time = shown_times(&[began.elapsed()]);
    Ok(format!(", a consumer went on {time} after a handover"))
}

/// After the recipe, each master is killed under the clients.
fn rocketmq(trial: &mut ClusterTrial, client: &LoadClient) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    let (recipe, mut java) = rocketmq_recipe(cluster, client)?;
    cluster.wait("node2 leads", |cluster| make_leader(cluster, PAIR[1]))?;
    PAIR.into_iter()
        .try_for_each(|node| wait_until_ready(cluster, node))?;
    let nameservers = recipe.block("text", ":9876")?.trim();
    for step in [&format!("start {nameservers}"), "sends", "ordered"] {
        java.step(cluster, step)?;
    }
    for (command, output) in INSPECTIONS {
        let command = format!("mqadmin {command} -n node1:9876");
        cluster.wait(&command, |cluster| {
            java.expect_output(cluster, &command, output)
        })?;
    }
    let mut notes = Vec::new();
    for (node, role) in PAIR.into_iter().zip(["a follower", "the leader"]) {
        java.step(cluster, "sends")?;
        cluster.kill(node);
        let began = Instant::now();
        let failed = java.step(cluster, "sends")?;
        let sending = shown_times(&[began.elapsed()]);
        java.step(cluster, "ordered")?;
        notes.push(format!(
            ", without {role}: {} sends failed, 16 in a row after {sending}, all queues consumed after {}",
            failed.trim(),
            shown_times(&[began.elapsed()])
        ));
        if node == PAIR[0] {
            recipe.serve(cluster, node)?;
            wait_until_ready(cluster, node)?;
        }
    }
    java.step(cluster, "check")?;
    Ok(notes.concat())
}

fn activemq(trial: &mut ClusterTrial) -> Result<String, String> {
    let (cluster, recipe) = (
        &mut trial.cluster,
        JavaRecipe::read("docs/switch/activemq.md")?,
    );
    let mut java = DrivenProgram::start(cluster, &JMS)?;
    recipe.set_up(cluster)?;
    cluster.wait("node1 leads", |cluster| make_leader(cluster, PAIR[0]))?;
    PAIR.into_iter()
        .try_for_each(|node| wait_until_ready(cluster, node))?;
    let urls = recipe
        .blocks
        .iter()
        .filter(|(_, text)| text.starts_with("failover:"));
    for (_, url) in urls.clone() {
        java.step(cluster, &format!("start {}", url.trim()))?;
    }
    java.step(cluster, "flows")?;
    // A handover tells a plain client why, and the others fail over without an error.
    let watch = format!("watch tcp://{}:61616", cluster.nodes[PAIR[1]].address);
    cluster.wait("a JMS client is told of a handover", |cluster| {
        make_leader(cluster, PAIR[0])?;
        expect(cluster.passes(PAIR[1], "ready"), "node2 is not ready")?;
        java.step(cluster, &watch)?;
        make_leader(cluster, PAIR[1])?;
        java.expect_output(cluster, "told", &["…an operator asked for it"])
    })?;
    java.step(cluster, "flows")?;
    cluster.wait("node1 leads", |cluster| make_leader(cluster, PAIR[0]))?;
    PAIR.into_iter()
        .try_for_each(|node| wait_until_ready(cluster, node))?;
    let mut times = Vec::new();
    for (node, other) in [(PAIR[0], PAIR[1]), (PAIR[1], PAIR[0])] {
        cluster.kill(node);
        let began = Instant::now();
        let used = java.step(cluster, "flows")?;
        times.push(began.elapsed());
        let survivor = format!("{}:", cluster.nodes[other].address);
        expect(
            used.matches(&survivor).count() == urls.clone().count(),
            used,
        )?;
        if node == PAIR[0] {
            recipe.serve(cluster, node)?;
            wait_until_ready(cluster, node)?;
        }
    }
    Ok(format!(
        ", the clients went on at the other node after {}",
        shown_times(&times)
    ))
}

/// The certificate has only the nodes' host names, and the clients know only the first node.
fn rebalance_with_tls(trial: &mut ClusterTrial) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    let mut java = DrivenProgram::start(cluster, &JMS)?;
    let tls = cluster
        .dir
        .canonicalize()
        .map_err(at_path(&cluster.dir))?
        .join("tls");
    let mut issue = Command::new(&cluster.nodes[0].binary);
    issue.arg("certificates").arg(&tls);
    for node in &mut cluster.nodes {
        issue.args(["--host", &node.host]);
        node.name = format!("{}:25672", node.host);
    }
    process::output(&mut issue)?;
    let tls = tls.display();
    cluster.configure_all(&format!(
        "[tls]\ncertificate = \"{tls}/server.pem\"\nkey = \"{tls}/server-key.pem\"\n\
         [openwire]\nupdate_cluster_clients = true\nrebalance_cluster_clients = true\n"
    ))?;
    cluster.start_all()?;
    cluster.wait_until_whole()?;
    java.step(cluster, &format!("trust {tls}/ca.pem"))?;
    let addresses = NODES.map(|node| format!("{}:", cluster.nodes[node].address));
    cluster.wait("the clients have spread over all nodes", |cluster| {
        java.step(
            cluster,
            "start failover:(ssl://node1:61617)?randomize=false",
        )?;
        let used = java.step(cluster, "flows")?;
        expect(addresses.iter().all(|address| used.contains(address)), used)
    })?;
    cluster.kill(0);
    let used = java.step(cluster, "flows")?;
    let is_moved =
        |line: &str| line.is_empty() || line.ends_with(":61617") && !line.contains(&addresses[0]);
    expect(used.lines().all(is_moved), &used).map(|()| String::new())
}
