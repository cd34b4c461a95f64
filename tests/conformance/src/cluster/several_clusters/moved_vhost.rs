//! `troika migrate --vhost` moves a virtual host with a backlog, while its publisher sends.

use std::process::Command;

use serde_json::Value;

use super::{NEW, NodeGroup, OLD, add_machines};
use crate::cluster::java_recipes::DrivenProgram;
use crate::cluster::load::{LoadClient, PIKA};
use crate::cluster::nodes::{TestCluster, expect};
use crate::cluster::{ClusterCase, ClusterTrial};
use crate::process;

const CLIENTS: LoadClient = PIKA.with_program("moved_vhost");

pub const SCENARIO: ClusterCase = ClusterCase {
    clients: &[CLIENTS],
    ..ClusterCase::new("hands a virtual host to another under load", run)
};

const TENANTS: [&str; 11] = [
    "vhost add shop",
    "vhost add billing",
    "user add shop --password secret",
    "permission set shop .* .* .* --vhost shop",
    "exchange declare sales --type fanout --vhost shop",
    "queue declare orders --vhost shop",
    "queue declare invoices --argument x-queue-type=quorum --vhost shop",
    "binding add sales orders --vhost shop",
    "binding add sales invoices --vhost shop",
    "queue declare orders --vhost billing",
    "send queue://orders --body stays --vhost billing",
];
/// So many further messages show that a client works.
const PROGRESS: u64 = 40;

struct MovedVhost<'a> {
    cluster: &'a mut TestCluster,
    clients: DrivenProgram,
}

fn run(trial: &mut ClusterTrial) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    add_machines(cluster)?;
    OLD.found(cluster, "")?;
    NEW.found(cluster, "")?;
    for line in TENANTS {
        OLD.operate(cluster, line)?;
    }
    let clients = DrivenProgram::start(cluster, &CLIENTS)?;
    let mut vhost = MovedVhost { cluster, clients };
    vhost.point("publish", OLD)?;
    vhost.wait_for_more("confirmed")?;

    let source = &vhost.cluster.nodes[OLD.nodes[0]].host;
    vhost.migrate(&format!("start http://ann@{source}:15672 --vhost shop"))?;
    vhost.point("consume", NEW)?;
    for group in [NEW, OLD] {
        vhost.wait_for_more("consumed")?;
        let killed = group.kill_leader(vhost.cluster)?;
        vhost.cluster.start(killed)?;
        group.wait_until_whole(vhost.cluster)?;
        vhost.wait_for_more("confirmed")?;
    }
    vhost.wait_for_more("consumed")?;
    vhost.point("publish", NEW)?;
    // The old cluster's counters began anew with its election.
    let report = vhost.migrate("cutover --unverified --idle 1 --timeout 100")?;
    expect(report.contains("nothing is left at the source"), &report)?;
    vhost.check_other_tenant()?;

    OLD.nodes
        .into_iter()
        .for_each(|node| vhost.cluster.kill(node));
    vhost.wait_for_more("confirmed")?;
    let MovedVhost {
        cluster,
        mut clients,
    } = vhost;
    clients.step(cluster, "publish")?;
    cluster.wait("all has arrived", |it| {
        clients.expect_output(it, "missing", &["[]"])
    })?;
    Ok(format!(
        "; {} messages",
        clients.step(cluster, "consumed")?.trim()
    ))
}

impl MovedVhost<'_> {
    fn point(&mut self, client: &str, group: NodeGroup) -> Result<(), String> {
        let line = format!("{client} {}", group.addresses(self.cluster));
        self.clients.step(self.cluster, &line).map(drop)
    }

    fn wait_for_more(&mut self, count: &str) -> Result<(), String> {
        let mut first = None;
        self.cluster.wait(&format!("more are {count}"), |cluster| {
            let said = self.clients.step(cluster, count)?;
            let now: u64 = said.trim().parse().map_err(|_| said)?;
            expect(now >= *first.get_or_insert(now) + PROGRESS, now)
        })
    }

    /// Runs on the first node of the new cluster, which need not be the leader.
    fn migrate(&mut self, words: &str) -> Result<String, String> {
        let machine = &self.cluster.nodes[NEW.nodes[0]];
        let mut command = Command::new(&machine.binary);
        command
            .arg("migrate")
            .args(words.split(' '))
            .arg("--config");
        command.arg(machine.dir.join("troika.toml"));
        command.env("TROIKA_SOURCE_PASSWORD", "sesame");
        self.cluster.tell(&format!("migrate {words}"));
        let said = process::output(&mut machine.inside(&command))?;
        self.cluster.tell(&said);
        Ok(said)
    }

    fn check_other_tenant(&mut self) -> Result<(), String> {
        let (kept, vhosts) = self.cluster.wait("the lists", |cluster| {
            let kept = OLD.rows(cluster, "list queues --vhost billing")?;
            Ok((Value::from(kept), NEW.rows(cluster, "list vhosts")?))
        })?;
        expect(kept[0]["ready"] == 1, format!("billing has {kept}"))?;
        expect(
            vhosts.iter().all(|it| it["name"] != "billing"),
            "billing was imported",
        )
    }
}
