//! An operator's changes of the members, between two rounds of faults. They need a fourth machine.

use std::process::Command;
use std::thread;
use std::time::Duration;

use super::ClusterTrial;
use super::machine::{ELECTION_TIMEOUT, MachineRole, ServerProgram};
use super::nodes::{TestCluster, expect};
use crate::process;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberChange {
    /// An empty node takes the place of the member with its name.
    SameName,
    /// The spare machine joins, and another member is forgotten.
    NewName,
    /// A member leaves with `reset`, and comes back with `join`.
    ResetAndJoin,
    AddLearner,
    ForgetLearner,
    /// A witness replaces a voter, so two nodes have the data.
    AddWitness,
    /// A voter replaces the witness.
    ForgetWitness,
}

use MemberChange::*;
use support::Rng;

/// What can happen to three voters.
const OF_VOTERS: &[MemberChange] = &[
    SameName,
    NewName,
    NewName,
    ResetAndJoin,
    AddLearner,
    AddWitness,
];

#[derive(Debug)]
pub struct ChangePlan {
    pub change: MemberChange,
    /// Chooses the member that goes. It may be the leader.
    pub choice: usize,
    /// Whether it is killed before it is forgotten.
    pub is_old_node_dead: bool,
    /// The time from the start of the new node until the leader is killed and started again.
    pub kills_leader_after: Option<Duration>,
}

impl ChangePlan {
    pub fn random(cluster: &TestCluster, random: &mut Rng) -> ChangePlan {
        let time = ELECTION_TIMEOUT * random.between(0, 300) as u32 / 100;
        ChangePlan {
            change: match cluster.special_member() {
                Some((_, MachineRole::Learner)) => ForgetLearner,
                Some((_, MachineRole::Witness)) => ForgetWitness,
                Some((_, MachineRole::Voter)) | None => random.choose(OF_VOTERS),
            },
            choice: random.between(0, 3) as usize,
            is_old_node_dead: random.choose(&[false, true]),
            kills_leader_after: random.choose(&[None, Some(time)]),
        }
    }

    /// The cluster is whole before and after. `settings` are those that all its nodes have.
    pub fn run(&self, trial: &mut ClusterTrial, settings: &str) -> Result<(), String> {
        let cluster = &mut trial.cluster;
        cluster.tell(&format!("{self:?}"));
        let special = cluster.special_member().map(|(node, _)| node);
        let old = special.unwrap_or(cluster.members[self.choice]);
        match self.change {
            SameName => {
                cluster.kill(old);
                cluster.nodes[old].wipe()?;
                self.start_new(cluster, old)?;
            }
            ResetAndJoin => reset_and_join(cluster, old)?,
            AddLearner => self.add(cluster, MachineRole::Learner, settings)?,
            ForgetLearner => self.forget(cluster, old)?,
            NewName | ForgetWitness => {
                self.add(cluster, MachineRole::Voter, settings)?;
                self.forget(cluster, old)?;
            }
            AddWitness => {
                self.add(cluster, MachineRole::Witness, settings)?;
                self.forget(cluster, old)?;
            }
        }
        cluster.configure_all(settings)?;
        trial.wait_for_recovery()
    }

    fn add(
        &self,
        cluster: &mut TestCluster,
        role: MachineRole,
        settings: &str,
    ) -> Result<(), String> {
        let spare = (0..cluster.nodes.len()).find(|node| !cluster.members.contains(node));
        let spare = spare.ok_or("no machine is spare")?;
        cluster.nodes[spare].role = role;
        cluster.nodes[spare].configure(&cluster.member_names(), settings)?;
        cluster.members.push(spare);
        self.start_new(cluster, spare)?;
        cluster.wait_until_whole().map(drop)
    }

    fn start_new(&self, cluster: &mut TestCluster, node: usize) -> Result<(), String> {
        cluster.start(node)?;
        if let Some(time) = self.kills_leader_after {
            thread::sleep(time);
            let leader = cluster.wait_for_leader()?;
            cluster.kill(leader);
            cluster.nodes[leader].start(ServerProgram::Forgetful)?;
        }
        Ok(())
    }

    fn forget(&self, cluster: &mut TestCluster, node: usize) -> Result<(), String> {
        if self.is_old_node_dead {
            cluster.kill(node);
        }
        let name = cluster.nodes[node].name.clone();
        cluster.members.retain(|member| *member != node);
        cluster.wait(&format!("{name} is forgotten"), |cluster| {
            let answer = cluster.at_leader(&["cluster", "forget", "--force", &name]);
            let view = cluster.leader_view()?;
            expect(
                view.member(&name).is_null(),
                format!("{answer:?}, {}", view.0),
            )
        })?;
        cluster.wait_until_whole()?;
        cluster.kill(node);
        cluster.nodes[node].role = MachineRole::Voter;
        cluster.nodes[node].wipe()
    }
}

/// As RabbitMQ's guides have it. The node stays stopped until it is a member, or it would serve clients alone.
fn reset_and_join(cluster: &mut TestCluster, node: usize) -> Result<(), String> {
    let name = cluster.nodes[node].name.clone();
    let control = |cluster: &TestCluster, verb: &str| {
        let machine = &cluster.nodes[node];
        let mut command = Command::new(&machine.binary);
        command.args(["rabbitmqctl", "--data-dir"]);
        command.arg(machine.dir.join("disk/data")).arg(verb);
        process::output(&mut machine.inside(&command))
    };
    cluster.wait("stop_app", |cluster| control(cluster, "stop_app"))?;
    cluster.wait("reset", |cluster| control(cluster, "reset"))?;
    cluster.wait(&format!("{name} is no member"), |cluster| {
        let view = cluster.leader_view()?;
        expect(view.member(&name).is_null(), &view.0)
    })?;
    let through = cluster.members.iter().find(|other| **other != node);
    let through = through.map(|other| cluster.nodes[*other].name.clone());
    let through = through.ok_or("no other member")?;
    cluster.wait("join", |cluster| {
        cluster.nodes[node].operate(&["cluster", "join", &through])
    })?;
    cluster.wait("start_app", |cluster| {
        control(cluster, "start_app").map(drop)
    })
}
