//! Scenarios with a cluster of three real servers.
//!
//! Each node is a [`machine`] with its own network namespace, small disk and clock; [`nodes`] joins them on a bridge.
//! Real clients ([`load`]) dial one node, a list of addresses or HAProxy ([`proxy`]), and an operator adds
//! users, policies and messages ([`kept`]). At the end of each scenario, all that was confirmed must be there.
//!
//! [`rounds`] runs all [`faults`] and [`member_changes`] against one cluster with all clients. [`requirements`] has one
//! scenario for each promise about failures, and [`operations`] those for an operator's tasks and mistakes.
//! [`pair_rounds`] and [`masters_rounds`] have the rounds for two machines. [`soak`] simulates months.
//!
//! Invariants:
//! - Times are reported, and never asserted. A machine that starves a node causes an election at any moment, so no
//!   scenario relies on who leads, or on the success of one attempt.
//! - A fault begins only in a whole cluster, unless the scenario is about two faults.
//! - A node that ends by itself fails the scenario.
//!
//! A failed scenario leaves the file `story` with its steps, each node's `log` and `data`, and the clients' `records`.

mod activemq;
mod activemq_pair;
mod disk_space;
mod elected_brokers;
mod faults;
mod formation;
mod java_recipes;
mod kept;
mod kubernetes;
mod load;
mod machine;
mod masters;
mod masters_applications;
mod masters_recipe;
mod masters_rounds;
mod member_changes;
mod nodes;
mod operations;
mod pair_recipe;
mod pair_rounds;
mod pop;
mod proxy;
mod rabbitmq_recipe;
mod reattaching;
mod recalls;
mod relays;
mod replays;
mod requirements;
mod rounds;
mod second_site;
mod several_clusters;
pub mod soak;
mod status;
mod streams;
pub mod teams;
mod two_machines;
mod upgrade;
mod watching;
mod xa;

use std::path::Path;
use std::time::{Duration, Instant};

use crate::case::ServerSetup;
use crate::io_threads::IoThreads;
use crate::options::ConformanceOptions;
use crate::toolchain::{ScenarioNeed, system};
use kept::KeptObjects;
use load::{ClientWay, ClusterLoad};
use nodes::TestCluster;

pub use load::{ALL_CLIENTS, LoadClient};
#[cfg(test)]
pub use rabbitmq_recipe::RECIPE_CLIENT;
pub use watching::WATCHERS;

pub struct ClusterCase {
    pub name: &'static str,
    /// [`ServerSetup::Forgetful`] if it needs that server, too.
    pub setup: ServerSetup,
    /// Runs only with `--long`.
    pub is_long: bool,
    pub clients: &'static [LoadClient],
    ways: &'static [ClientWay],
    /// What it needs besides these.
    needs: &'static [ScenarioNeed],
    /// Begins with three machines on which nothing runs. Returns what it has measured.
    body: fn(&mut ClusterTrial) -> Result<String, String>,
}

pub fn scenarios() -> impl Iterator<Item = &'static ClusterCase> {
    let all = [
        rounds::SCENARIOS,
        requirements::SCENARIOS,
        disk_space::SCENARIOS,
        operations::SCENARIOS,
        activemq::SCENARIOS,
        activemq_pair::SCENARIOS,
        relays::SCENARIOS,
        reattaching::SCENARIOS,
        two_machines::SCENARIOS,
        second_site::SCENARIOS,
        upgrade::SCENARIOS,
        kubernetes::SCENARIOS,
        watching::SCENARIOS,
        java_recipes::SCENARIOS,
        rabbitmq_recipe::SCENARIOS,
        pair_recipe::SCENARIOS,
        recalls::SCENARIOS,
        replays::SCENARIOS,
        xa::SCENARIOS,
        pop::SCENARIOS,
        streams::SCENARIOS,
        teams::SCENARIOS,
        masters_applications::SCENARIOS,
        masters_recipe::SCENARIOS,
        masters_rounds::SCENARIOS,
        pair_rounds::SCENARIOS,
        elected_brokers::SCENARIOS,
        several_clusters::SCENARIOS,
        formation::SCENARIOS,
        soak::SCENARIOS,
    ];
    all.into_iter().flatten()
}

impl ClusterCase {
    /// A scenario with the cheapest client, which has a list of addresses.
    const fn new(
        name: &'static str,
        body: fn(&mut ClusterTrial) -> Result<String, String>,
    ) -> ClusterCase {
        ClusterCase {
            name,
            setup: ServerSetup::Ordinary,
            is_long: false,
            clients: &[load::GO],
            ways: &[ClientWay::List],
            needs: &[],
            body,
        }
    }

    pub fn prerequisites(&self) -> Vec<ScenarioNeed> {
        let mut all = Vec::from([system::HOSTNAME, system::CURL].map(ScenarioNeed::Tool));
        all.extend([ScenarioNeed::Namespaces, ScenarioNeed::Faketime]);
        all.extend(self.needs);
        if self.ways.contains(&ClientWay::Proxy) {
            all.push(ScenarioNeed::Haproxy);
        }
        let clients = self.clients.iter();
        all.extend(clients.flat_map(|client| client.language.prerequisites(client.set)));
        all
    }

    pub fn run(
        &'static self,
        binary: &Path,
        dir: &Path,
        options: &ConformanceOptions,
        io_threads: IoThreads,
    ) -> Result<String, String> {
        let mut trial = ClusterTrial {
            load: ClusterLoad::new(dir, self.clients, self.ways, options.tier),
            cluster: TestCluster::new(binary, dir, io_threads)?,
            kept: KeptObjects::default(),
            rounds: options.rounds_cluster,
            duration: options.duration_cluster,
            seed: options.seed,
        };
        let verdict = (self.body)(&mut trial).and_then(|note| Ok(note + &trial.finish()?));
        verdict.map_err(|reason| format!("{reason}\n{}", trial.cluster.post_mortem()))
    }
}

/// One run of a scenario.
struct ClusterTrial {
    load: ClusterLoad,
    cluster: TestCluster,
    kept: KeptObjects,
    /// The limits of the random rounds, and what chooses them.
    rounds: Option<u32>,
    duration: Duration,
    seed: u64,
}

impl ClusterTrial {
    /// Founds the cluster, and gives it something to lose.
    fn found(&mut self) -> Result<(), String> {
        self.cluster.start_all()?;
        self.cluster.wait_until_whole()?;
        self.keep_more().map(drop)
    }

    fn found_with_load(&mut self) -> Result<(), String> {
        self.found()?;
        self.start_load()
    }

    fn start_load(&mut self) -> Result<(), String> {
        self.load.start(&self.cluster)?;
        self.wait_for_clients().map(drop)
    }

    /// Returns the body of the new message.
    fn keep_more(&mut self) -> Result<String, String> {
        self.kept.add(&mut self.cluster)
    }

    fn check_kept(&mut self) -> Result<(), String> {
        self.kept.check(&mut self.cluster)
    }

    /// Waits until each publisher has a new confirm, and each consumer a new settlement. Returns how long it took.
    fn wait_for_clients(&mut self) -> Result<Duration, String> {
        let began = Instant::now();
        // The first answers may have been on their way.
        for _ in 0..2 {
            self.load.wait_for_answers(&mut self.cluster)?;
        }
        Ok(began.elapsed())
    }

    /// Waits until a fault has left no trace.
    fn wait_for_recovery(&mut self) -> Result<(), String> {
        self.cluster.wait_until_whole()?;
        self.check_kept()?;
        self.load.wait_for_all_nodes(&mut self.cluster)
    }

    fn finish(&mut self) -> Result<String, String> {
        let summary = self.load.finish(&mut self.cluster)?;
        self.check_kept()?;
        self.cluster.check_alive()?;
        Ok(summary)
    }
}

/// The median and the longest of some times, for a report.
fn shown_times(times: &[Duration]) -> String {
    let mut seconds: Vec<f32> = times.iter().map(Duration::as_secs_f32).collect();
    seconds.sort_by(f32::total_cmp);
    match seconds[..] {
        [] => "no time".into(),
        [only] => format!("{only:.1} s"),
        [.., longest] => {
            let (count, median) = (seconds.len(), seconds[seconds.len() / 2]);
            format!("{median:.1} s (median of {count}; longest {longest:.1} s)")
        }
    }
}

fn at_path(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
