//! Three teams on one cluster, with the clients of RabbitMQ, ActiveMQ and RocketMQ, the same names, and one file each.
//!
//! Each team in turn floods at ten times its publish rate. The scenario also pauses another team and kills the leader.
//! [`measure`] times the same programs for `cargo xtask bench teams`.
//!
//! Caveat: a confirmed message may arrive twice, since acknowledgements are lost with a leader.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, setpriority_process};
use serde_json::json;

use super::java_recipes::DrivenProgram;
use super::load::LoadClient;
use super::nodes::{NODES, TestCluster, expect, others};
use super::{ClusterCase, ClusterTrial, at_path};
use crate::io_threads::IoThreads;
use crate::toolchain;

/// Each team's virtual host, and the kind of object that holds back its deliveries.
const TEAMS: [(&str, &str); 3] = [
    ("rabbitmq", "queue"),
    ("activemq", "queue"),
    ("rocketmq", "group"),
];
const CLIENTS: [LoadClient; 3] = [
    LoadClient::driven("cluster.AmqpTeam", "amqp-5"),
    LoadClient::driven("cluster.JmsTeam", "openwire-5.18"),
    LoadClient::driven("cluster.RocketTeam", "rocketmq-5.3"),
];

const SCENARIO: ClusterCase = ClusterCase {
    clients: &CLIENTS,
    ..ClusterCase::new("keeps three teams apart", run)
};
pub(super) const SCENARIOS: &[ClusterCase] = &[SCENARIO];

/// Each team's `max-publish-rate`.
const LIMIT: u64 = 200;
const QUIET_RATE: u64 = LIMIT / 2;
const FLOOD_RATE: u64 = 10 * LIMIT;
/// The messages that pass at once after an idle time: those of 100 ms, and the one that exceeds them.
const BURST: u64 = LIMIT / 10 + 1;
/// So many further messages show that a team works.
const PROGRESS: u64 = 50;

const MEASURED_TIME: Duration = Duration::from_secs(10);
/// Connections open and a flood builds up in this time, which is not measured.
const RAMP_TIME: Duration = Duration::from_secs(2);

/// What a team's program has seen since its last mark.
struct TeamReport {
    elapsed: Duration,
    sent: u64,
    /// How many of the `sent` messages are confirmed.
    confirmed: u64,
    /// How many of the `sent` messages are received.
    received: u64,
    /// All confirms, also those of earlier messages.
    confirms: u64,
    /// From send to receipt.
    p99: Duration,
    /// The confirmed messages of the whole run that are not received.
    missing: u64,
}

struct TeamProgram(DrivenProgram);

impl TeamProgram {
    /// Waits for the answers to its earlier sends, and sets the mark.
    fn send(&mut self, cluster: &TestCluster, rate: u64) -> Result<(), String> {
        self.0.step(cluster, &format!("send {rate}")).map(drop)
    }

    fn mark(&mut self, cluster: &TestCluster) -> Result<(), String> {
        self.0.step(cluster, "mark").map(drop)
    }

    /// Linux has a nice value for each thread. Only root may lower it again.
    fn set_nice(&self, nice: i32) -> Result<(), String> {
        let threads = format!("/proc/{}/task", self.0.id());
        let entries = fs::read_dir(&threads).map_err(at_path(Path::new(&threads)))?;
        let ids = entries.filter_map(|it| it.ok()?.file_name().to_str()?.parse().ok());
        for id in ids {
            match setpriority_process(Pid::from_raw(id), nice) {
                Ok(()) | Err(Errno::SRCH) => {}
                Err(error) => return Err(format!("a change of priority needs root: {error}")),
            }
        }
        Ok(())
    }

    /// Fails if the team has ever received a foreign or a refused message.
    fn report(&mut self, cluster: &TestCluster) -> Result<TeamReport, String> {
        let said = self.0.step(cluster, "report")?;
        cluster.tell(said.trim());
        let line = said.lines().find_map(|line| line.strip_prefix("report "));
        let words = line.unwrap_or_default().split(' ');
        let numbers: Vec<u64> = words.map_while(|word| word.parse().ok()).collect();
        let [elapsed, sent, confirmed, received, confirms, p99, missing] = numbers[..] else {
            return Err(said);
        };
        Ok(TeamReport {
            elapsed: Duration::from_nanos(elapsed),
            sent,
            confirmed,
            received,
            confirms,
            p99: Duration::from_nanos(p99),
            missing,
        })
    }

    /// Returns the first report of which something holds.
    fn wait(
        &mut self,
        cluster: &mut TestCluster,
        what: &str,
        holds: impl Fn(&TeamReport) -> bool,
    ) -> Result<TeamReport, String> {
        cluster.wait(what, |cluster| match self.report(cluster) {
            Ok(report) if !holds(&report) => Err("the story has its reports".into()),
            // A failed program is not asked again.
            outcome => Ok(outcome),
        })?
    }
}

struct ThreeTeams<'a> {
    cluster: &'a mut TestCluster,
    programs: Vec<TeamProgram>,
}

/// The user may also enter a second virtual host, so that only its home leads to the first.
fn definitions(team: &str) -> String {
    let (user, secret) = (format!("{team}-app"), format!("the secret of {team}"));
    let staging = format!("{team}-staging");
    let permissions = [team, &staging].map(
        |vhost| json!({"vhost": vhost, "user": user, "configure": ".*", "write": ".*", "read": ".*"}),
    );
    let orders = json!([{"vhost": team, "name": "orders"}]);
    let file = json!({
        "vhosts": [{"name": team, "limits": {"max-publish-rate": LIMIT}}, {"name": staging}],
        "users": [{"name": user, "password": secret, "secret_key": secret, "home": team}],
        "permissions": permissions,
        "queues": orders,
        "topics": orders,
        "groups": orders,
    });
    file.to_string()
}

impl<'a> ThreeTeams<'a> {
    /// Applies the files, and returns when all teams receive what they send at the quiet rate.
    fn start(cluster: &'a mut TestCluster) -> Result<ThreeTeams<'a>, String> {
        let hosts = NODES.map(|node| cluster.nodes[node].address.clone());
        let mut teams = ThreeTeams {
            cluster,
            programs: Vec::new(),
        };
        for ((name, _), client) in TEAMS.into_iter().zip(&CLIENTS) {
            let file = teams.file(name);
            fs::write(&file, definitions(name)).map_err(at_path(Path::new(&file)))?;
            teams.cluster.operate(&["definitions", "apply", &file])?;
            let mut program = DrivenProgram::start(teams.cluster, client)?;
            program.step(teams.cluster, &format!("start {name} {}", hosts.join(" ")))?;
            teams.programs.push(TeamProgram(program));
        }
        teams.send_all(QUIET_RATE)?;
        (0..TEAMS.len()).try_for_each(|team| teams.wait_for_progress(team))?;
        Ok(teams)
    }

    fn file(&self, name: &str) -> String {
        format!("{}/{name}.json", self.cluster.dir.display())
    }

    fn send_all(&mut self, rate: u64) -> Result<(), String> {
        let mut programs = self.programs.iter_mut();
        programs.try_for_each(|program| program.send(self.cluster, rate))
    }

    fn wait_for_progress(&mut self, team: usize) -> Result<(), String> {
        let what = format!("{} receives new messages", TEAMS[team].0);
        let program = &mut self.programs[team];
        program.mark(self.cluster)?;
        program.wait(self.cluster, &what, |it| it.received >= PROGRESS)?;
        Ok(())
    }

    /// Starts a flood, which goes on afterwards. A slow machine only lowers the rate that is checked.
    fn flood(&mut self, team: usize) -> Result<(), String> {
        let (name, program) = (TEAMS[team].0, &mut self.programs[team]);
        let allowed = |it: &TeamReport| BURST + (it.elapsed.as_secs_f64() * LIMIT as f64) as u64;
        program.send(self.cluster, FLOOD_RATE)?;
        let report = program.wait(self.cluster, &format!("{name} floods"), |it| {
            it.confirmed > allowed(it) || it.confirmed >= 3 * LIMIT
        })?;
        let (confirmed, elapsed) = (report.confirmed, report.elapsed);
        expect(
            confirmed <= allowed(&report),
            format!("{name} exceeds its limit: {confirmed} confirms in {elapsed:?}"),
        )
    }

    /// The team has been paused since its mark. Its producer goes on, and its consumer gets nothing of that.
    fn check_paused(&mut self, team: usize) -> Result<(), String> {
        let (name, program) = (TEAMS[team].0, &mut self.programs[team]);
        let goal = program.report(self.cluster)?.confirmed + PROGRESS;
        let what = format!("{name} sends during its pause");
        let report = program.wait(self.cluster, &what, |it| it.confirmed >= goal)?;
        expect(report.received == 0, format!("{name} receives in a pause"))
    }

    /// One team floods, one is paused, and the third must not notice: before and after the leader is killed.
    fn play_round(&mut self, flooder: usize) -> Result<(), String> {
        let [paused, third] = others(flooder);
        let (vhost, kind) = TEAMS[paused];
        let brake = |verb| [kind, verb, "orders", "--vhost", vhost];
        self.cluster.operate(&brake("pause"))?;
        self.programs[paused].mark(self.cluster)?;
        self.flood(flooder)?;
        self.wait_for_progress(third)?;
        self.check_paused(paused)?;

        let leader = self.cluster.wait_for_leader()?;
        self.cluster.kill(leader);
        self.cluster.wait_for_leader()?;
        self.flood(flooder)?;
        let what = format!("{} receives its flood", TEAMS[flooder].0);
        self.programs[flooder].wait(self.cluster, &what, |it| it.received >= PROGRESS)?;
        self.wait_for_progress(third)?;
        self.check_paused(paused)?;

        self.cluster.start(leader)?;
        self.cluster.operate(&brake("resume"))?;
        self.programs[flooder].send(self.cluster, QUIET_RATE)?;
        self.wait_for_progress(paused)?;
        self.cluster.wait_until_whole().map(drop)
    }

    /// Every team has received all its confirmed messages, and the cluster still matches its file.
    fn finish(mut self) -> Result<(), String> {
        self.send_all(0)?;
        for (team, (name, _)) in TEAMS.into_iter().enumerate() {
            let what = format!("{name} has received all that was confirmed");
            self.programs[team].wait(self.cluster, &what, |it| it.missing == 0)?;
            let file = self.file(name);
            let check = ["definitions", "apply", &file, "--prune", "--check"];
            self.cluster.operate(&check)?;
        }
        Ok(())
    }

    fn observe(&mut self) -> Result<Vec<TeamReport>, String> {
        thread::sleep(RAMP_TIME);
        for program in &mut self.programs {
            program.mark(self.cluster)?;
        }
        thread::sleep(MEASURED_TIME);
        let programs = self.programs.iter_mut();
        programs.map(|it| it.report(self.cluster)).collect()
    }

    /// Returns a row for each of the two other teams.
    fn measure_round(&mut self, flooder: usize) -> Result<String, String> {
        let quiet = self.observe()?;
        self.programs[flooder].send(self.cluster, FLOOD_RATE)?;
        let shared = self.observe()?;
        // As on a machine of its own, the flooder's client now takes no time from the nodes and the other clients.
        self.programs[flooder].set_nice(19)?;
        let loud = self.observe()?;
        self.programs[flooder].set_nice(0)?;
        self.programs[flooder].send(self.cluster, QUIET_RATE)?;

        let per_second = |count: u64| count as f64 / loud[flooder].elapsed.as_secs_f64();
        let (sent, rate) = (
            per_second(loud[flooder].sent),
            per_second(loud[flooder].confirms),
        );
        let percent = 100.0 * (rate / LIMIT as f64 - 1.0);
        let flood = format!(
            "{} | {sent:.0} | {rate:.1} | {percent:+.1} %",
            TEAMS[flooder].0
        );
        let mut rows = String::new();
        for team in others(flooder) {
            let name = TEAMS[team].0;
            let [before, during, beside] =
                [&quiet, &loud, &shared].map(|it| 1e3 * it[team].p99.as_secs_f64());
            expect(
                before * during * beside > 0.0,
                format!("{name} has received nothing"),
            )?;
            let [ratio, shared] = [during, beside].map(|ms| ms / before);
            rows += &format!(
                "| {flood} | {name} | {before:.2} | {during:.2} | {ratio:.2} | {shared:.2} |\n"
            );
        }
        Ok(rows)
    }
}

fn run(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found()?;
    let mut teams = ThreeTeams::start(&mut trial.cluster)?;
    (0..TEAMS.len()).try_for_each(|flooder| teams.play_round(flooder))?;
    teams.finish().map(|()| String::new())
}

/// Returns a table with each team as the flooder. `dir` is an empty directory with an absolute path.
pub fn measure(binary: &Path, dir: &Path) -> Result<String, String> {
    toolchain::prepare(&SCENARIO.prerequisites())?;
    let mut cluster = TestCluster::new(binary, dir, IoThreads::Auto)?;
    cluster.start_all()?;
    cluster.wait_until_whole()?;
    let mut teams = ThreeTeams::start(&mut cluster)?;
    // The warm-up.
    teams.send_all(FLOOD_RATE)?;
    thread::sleep(MEASURED_TIME);
    teams.send_all(QUIET_RATE)?;
    let mut table = format!(
        "Each team may publish {LIMIT} messages a second. It offers {QUIET_RATE}, or {FLOOD_RATE} as the flooder, \
         whose sends slow down at {FLOOD_RATE} unanswered ones.\n\
         The flooder's client has the lowest priority, except in the last column.\n\
         Each figure covers {MEASURED_TIME:?}. Goals: within 5 % of the limit, and a ratio of at most 2.\n\n\
         | flooder | sent/s | confirmed/s | beside the limit | other team \
         | quiet p99, ms | p99 in the flood, ms | ratio | with equal priorities |\n\
         |---|---:|---:|---:|---|---:|---:|---:|---:|\n"
    );
    for flooder in 0..TEAMS.len() {
        table += &teams.measure_round(flooder)?;
    }
    teams.finish().map(|()| table)
}
