//! The waits of a soak. Each one listens to the clients, and samples the nodes.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::clients::SoakClients;
use super::flows::SoakFlow;
use super::usage::{self, ALARM_FREE_BYTES, MB, NodeFootprint, SoakSample};
use super::{SoakLayout, SoakPlan};
use crate::cluster::nodes::TestCluster;
use crate::stall::{STALL_LIMIT, StallClock};

/// Space must be free after this time of an idle machine.
const QUIET_MINUTE: Duration = Duration::from_secs(60);
const SAMPLE_INTERVAL_S: f64 = 0.25;
const CLIENTS_POLL: Duration = Duration::from_millis(10);
/// Each poll of a server starts a process.
const SERVERS_POLL: Duration = Duration::from_millis(400);

pub struct SoakWatch<'a> {
    pub cluster: &'a mut TestCluster,
    pub clients: SoakClients,
    pub today: u32,
    pub disk_bytes: u64,
    /// Whether a burst explains a full disk.
    pub may_be_full: bool,
    pub samples: Vec<SoakSample>,
    /// The seconds and the names of the incidents.
    pub marks: Vec<(f64, String)>,
    layout: SoakLayout,
    began: Instant,
}

impl<'a> SoakWatch<'a> {
    pub fn start(cluster: &'a mut TestCluster, plan: &SoakPlan) -> Result<SoakWatch<'a>, String> {
        Ok(SoakWatch {
            clients: SoakClients::start(cluster)?,
            cluster,
            today: 0,
            disk_bytes: plan.disk_megabytes * MB,
            may_be_full: false,
            samples: Vec::new(),
            marks: Vec::new(),
            layout: plan.layout,
            began: Instant::now(),
        })
    }

    pub fn mark(&mut self, name: String) {
        self.cluster.tell(&name);
        self.marks.push((self.began.elapsed().as_secs_f64(), name));
    }

    pub fn move_clocks(&mut self, days: u32) -> Result<(), String> {
        self.observe()?;
        self.today += days;
        self.cluster.tell(&format!("day {}", self.today));
        let mut nodes = self.cluster.nodes.iter();
        nodes.try_for_each(|node| node.move_clock(self.today as i32))
    }

    pub fn sample(&self) -> Result<SoakSample, String> {
        let live_bytes = self.clients.live_bytes(self.today);
        let has_absent_member = self.cluster.nodes.iter().any(|node| !node.is_awake());
        let kept_bytes = if has_absent_member {
            self.disk_bytes / 10
        } else {
            0
        };
        let nodes = self.cluster.nodes.iter().map(NodeFootprint::of);
        Ok(SoakSample {
            seconds: self.began.elapsed().as_secs_f64(),
            day: self.today,
            live_bytes,
            promised_bytes: usage::promised_bytes(live_bytes, self.disk_bytes) + kept_bytes,
            nodes: nodes.collect::<Result<_, _>>()?,
        })
    }

    fn observe(&mut self) -> Result<(), String> {
        self.cluster.check_alive()?;
        self.clients.listen(self.cluster, self.today)?;
        let due = self
            .samples
            .last()
            .map_or(0.0, |last| last.seconds + SAMPLE_INTERVAL_S);
        if self.began.elapsed().as_secs_f64() < due {
            return Ok(());
        }
        let sample = self.sample()?;
        let is_full = sample.fullest_disk_bytes() + ALARM_FREE_BYTES > self.disk_bytes;
        let live = sample.live_bytes / MB;
        self.samples.push(sample);
        if is_full && !self.may_be_full {
            return Err(format!("a disk is full with {live} MB of messages"));
        }
        Ok(())
    }

    /// Polls until nothing is awaited. The limit begins again when the awaited thing changes.
    pub fn wait(
        &mut self,
        limit: Duration,
        pause: Duration,
        mut awaited: impl FnMut(&mut Self) -> Option<String>,
    ) -> Result<(), String> {
        let (mut clock, mut before) = (StallClock::new(limit), String::new());
        loop {
            self.observe()?;
            match awaited(self) {
                None => return Ok(()),
                Some(what) if what != before => {
                    before = what;
                    clock.note_progress();
                }
                Some(what) if clock.has_expired() => return Err(self.explain(&what, &clock)),
                Some(_) => {}
            }
            thread::sleep(pause);
        }
    }

    fn explain(&self, what: &str, clock: &StallClock) -> String {
        let mut text = format!("{what} ({})", clock.complaint());
        if let Some(last) = self.samples.last() {
            let [live, used, promised] = [
                last.live_bytes,
                last.fullest_disk_bytes(),
                last.promised_bytes,
            ]
            .map(|bytes| bytes / MB);
            text += &format!("; {live} MB of messages take {used} MB, and may take {promised}");
        }
        for ledger in &self.clients.ledgers {
            if let Some(awaited) = ledger.awaited(self.today) {
                text += &format!("\n{awaited}; last failure: {}", ledger.last_failure());
            }
        }
        text
    }

    /// Waits until the chosen flows have all confirms, and their present consumers all messages that are due.
    pub fn wait_for_flows(&mut self, is_chosen: impl Fn(&SoakFlow) -> bool) -> Result<(), String> {
        self.wait(STALL_LIMIT, CLIENTS_POLL, |watch| {
            let chosen = watch.clients.ledgers.iter().filter(|it| is_chosen(it.flow));
            chosen.filter_map(|it| it.awaited(watch.today)).next()
        })
    }

    /// Waits for something that the servers must reach by themselves.
    pub fn wait_quietly(
        &mut self,
        otherwise: &str,
        holds: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        self.wait(QUIET_MINUTE, SERVERS_POLL, |watch| {
            (!holds(watch)).then(|| otherwise.into())
        })
    }

    pub fn keeps_promise(&self) -> bool {
        self.sample()
            .is_ok_and(|it| it.fullest_disk_bytes() <= it.promised_bytes)
    }

    pub fn wait_for_space(&mut self) -> Result<(), String> {
        self.wait_quietly("a disk stays above its promised size", Self::keeps_promise)
    }

    pub fn wait_until_whole(&mut self) -> Result<(), String> {
        match self.layout {
            SoakLayout::Single => self.cluster.wait_for_leader().map(drop),
            SoakLayout::Cluster => self.cluster.wait_until_whole().map(drop),
        }
    }

    /// Whether each node has a disk alarm; `None` for a node that does not answer.
    pub fn alarms(&self) -> impl Iterator<Item = Option<bool>> {
        self.cluster.nodes.iter().map(|node| {
            let text = node.operate(&["status", "--json"]).ok()?;
            serde_json::from_str::<Value>(&text).ok()?["disk_alarm"].as_bool()
        })
    }

    /// The messages that the soak's topics retain; `None` without an answer.
    pub fn retained_messages(&self) -> Option<u64> {
        let text = self
            .cluster
            .at_leader(&["topic", "list", "--json", "--name=topic-"])
            .ok()?;
        let topics: Vec<Value> = serde_json::from_str(&text).ok()?;
        topics.iter().map(|topic| topic["messages"].as_u64()).sum()
    }
}
