//! The soak: months in the life of a server with usual settings, alone or as three nodes, on small disks.
//!
//! Each day, the harness moves the wall clocks, lets real [`clients`] send the messages of all [`flows`], and waits
//! until the [`ledger`] of each is settled. The [`calendar`] adds kills, a wiped member, and bursts that fill the disk.
//! [`days`] has that course, and [`watch`] the waits, which sample the nodes' [`usage`] for the [`chart`].
//!
//! A soak fails if:
//! - a confirmed message does not come, or comes damaged or before it is due;
//! - a disk fills without a burst, or an alarm stays after the burst is gone;
//! - a disk stays above its promised size, or a message outlives its retention;
//! - disk, memory or descriptors grow.
//!
//! Invariant: the harness never helps. While it waits for space, no client gets new work, the clock takes no step, and
//! no node is restarted.
//!
//! Caveats:
//! - Only the wall clock is fast. Work that the monotonic clock drives sees minutes.
//! - Publishers repeat unconfirmed messages, so duplicates and order are not judged. [`super::rounds`] does that.
//! - The disks are in memory, and a kill loses nothing that was written.

mod calendar;
mod chart;
mod clients;
mod days;
mod flows;
mod ledger;
mod usage;
mod watch;

use std::fs;
use std::path::Path;

use super::nodes::TestCluster;
use super::{ClusterCase, ClusterTrial, at_path};
use crate::io_threads::IoThreads;
use crate::toolchain;
use days::SoakCourse;
use watch::SoakWatch;

pub use usage::promised_bytes;

/// The drawing, in the directory of a soak.
pub const CHART_FILE: &str = "soak.svg";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SoakLayout {
    Single,
    Cluster,
}

#[derive(Clone, Copy, Debug)]
pub struct SoakPlan {
    pub layout: SoakLayout,
    /// The days with traffic. There are more if the incidents need them.
    pub days: u32,
    /// Chooses the days of the incidents, and their nodes.
    pub seed: u64,
    pub disk_megabytes: u64,
}

pub(super) const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        clients: flows::PROGRAMS,
        ..ClusterCase::new("soak of one node", |trial| short(trial, SoakLayout::Single))
    },
    ClusterCase {
        clients: flows::PROGRAMS,
        is_long: true,
        ..ClusterCase::new("soak of three nodes", |trial| {
            short(trial, SoakLayout::Cluster)
        })
    },
];

fn short(trial: &mut ClusterTrial, layout: SoakLayout) -> Result<String, String> {
    let plan = SoakPlan {
        layout,
        days: 30,
        seed: 1,
        disk_megabytes: 240,
    };
    Ok(format!("; {}", plan.run_on(&mut trial.cluster)?))
}

impl SoakPlan {
    /// Installs the clients, and runs the soak with its files in the empty directory `dir`. Returns a summary.
    pub fn run(&self, binary: &Path, dir: &Path, io_threads: IoThreads) -> Result<String, String> {
        toolchain::prepare(&SCENARIOS[0].prerequisites())?;
        let mut cluster = TestCluster::new(binary, dir, io_threads)?;
        let verdict = self.run_on(&mut cluster);
        verdict.map_err(|reason| format!("{reason}\n{}", cluster.post_mortem()))
    }

    fn run_on(&self, cluster: &mut TestCluster) -> Result<String, String> {
        self.set_up(cluster)?;
        let file = cluster.dir.join(CHART_FILE);
        let mut watch = SoakWatch::start(cluster, self)?;
        let verdict = SoakCourse::new(&mut watch, self).run();
        let outcome = if verdict.is_ok() { "passed" } else { "failed" };
        let title = format!(
            "{:?}, {} days, seed {}: {outcome}",
            self.layout, self.days, self.seed
        );
        fs::write(&file, chart::draw(&title, &watch.samples, &watch.marks))
            .map_err(at_path(&file))?;
        verdict.map_err(|reason| format!("on day {}: {reason}", watch.today))
    }

    fn set_up(&self, cluster: &mut TestCluster) -> Result<(), String> {
        if self.layout == SoakLayout::Single {
            cluster.nodes.truncate(1);
            cluster.members.truncate(1);
        }
        for node in &mut cluster.nodes {
            node.replace_disk(self.disk_megabytes)?;
            node.has_default_settings = true;
            node.has_prompt_clock = true;
        }
        // Without this order, the topics that nobody reads would keep their messages until the disk is short.
        let retention = format!("[retention]\nhours = {}\n", flows::TOPIC_DAYS * 24);
        match self.layout {
            SoakLayout::Single => cluster.nodes[0].configure(&[], &retention)?,
            SoakLayout::Cluster => cluster.configure_all(&retention)?,
        }
        cluster.start_all()?;
        for topic in flows::FLOWS
            .iter()
            .filter(|it| it.program == flows::ROCKETMQ)
        {
            cluster.operate(&["topic", "declare", topic.name, "--queues", "1"])?;
        }
        // Only the leader is known to be ready.
        let leader = cluster.wait_for_leader()?;
        cluster.nodes[leader].check_clock()
    }
}
