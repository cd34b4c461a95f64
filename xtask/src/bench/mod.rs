//! `cargo xtask bench`: measures the cost per message, compared with the original brokers, and the
//! memory for waiting messages.
//!
//! A comparison starts the original broker and Troika in turn, each with an empty data directory,
//! warms it up until its cost is steady, and reads the kernel's accounting for the broker's process tree.
//! Starts alternate, since the speed of a shared machine changes over time; the report has the
//! median of each value. It is written between markers in `docs/reference/benchmarks.md` or
//! `docs/reference/measurements.md`, with charts in `docs/images`.
//!
//! Slow results are no errors. Only what does not depend on the machine's speed can fail: `memory` and
//! `lite-topics` above their limits, and `instructions` if a count differs by more than a tenth from the committed one.
//! `elections` is the exception: it fails if a load causes an election. A comparison also fails if a broker never gets
//! steady.
//!
//! Caveats:
//! - The generators run on the same cores as the broker. So messages per second are comparable only
//!   if the generator is not the bottleneck; the broker's CPU time per message is more reliable.
//! - Flushes and written bytes are counted for the whole disk, with the writes of other processes.
//! - Context switches of threads that end during the measurement are missing.

mod backup;
mod bystander;
mod cloud;
mod cluster_layout;
mod compare;
mod failover;
mod foreign;
mod instructions;
mod latency;
mod lite_topics;
mod load;
mod machines;
mod memory;
mod migration;
mod mqtt;
mod peer;
mod picture;
mod proxy;
mod published;
mod replication;
mod report;
mod scale;
mod scenarios;
mod space;
mod steady;
mod stream;
mod teams;
mod traces;
mod training;
mod warmup;
mod widths;

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::peers::brokers::{ComparedBroker, troika_binary};
pub use instructions::line as instructions_line;
pub use published::commands as published_commands;
pub use training::{ProfiledLoad, USUAL_LOADS, run_load, train};

pub const USAGE: &str =
    "       cargo xtask bench [amqp] [openwire] [rocketmq] [mqtt] [stream] [memory] [scale] [traces] [latency]
                         [cloud] [replication] [failover] [machines] [machines-clusters] [machines-quorum]
                         [backup] [instructions] [proxy] [lite-topics] [space] [bystander] [elections]
                         [migration] [teams] [widths] [peer --address IP:PORT --pid N]
                         [--seconds N] [--warmup N] [--jvm-warmup N] [--rounds N] [--only TEXT] [--quick] [--long]
                         [--warmup-max N] [--starts N] [--troika FILE] [--baseline FILE] [--packaged FILE] [--scale X]";

pub const HELP: &str =
    "bench   beside the real brokers, as a cluster beside NATS (replication), with more machines, cores (scale),
        memory, at fixed rates (latency), on a simulated cloud volume (cloud): all of these if none is named;
        writes their tables and charts in docs. machines includes machines-clusters (four clusters beside one)
        and machines-quorum (one beside RabbitMQ's quorum queues).
        Only by name: backup, which needs 16 GB of disk; and, only printed, peer (beside a running AMQP broker),
        instructions, proxy, space, lite-topics (the memory of 100,000 idle ones, beside RocketMQ),
        migration (a backlog of RabbitMQ, beside its own shovel), teams (two teams beside one that floods),
        widths (the CPU time of many features; --only takes the names of rows, with commas),
        bystander (a small client beside a big one) and elections (the same loads on three nodes)
        --scale X    for these two: 1 is a million messages, 50,000 queues and 10,000 clients (1)
        --address A  where the peer takes the user guest, and --pid N its process on this machine
        --seconds N  of each measured run (20), after --warmup N (15) of the same load
        --warmup-max N  beside another broker, the warm-up goes on until the CPU time per message is steady;
                     a broker that needs more than N seconds gets no result (600)
        --starts N   of each of these brokers, in turn; all rounds follow each warm-up (2)
        --jvm-warmup N  for machines and proxy: the warm-up of programs in Java, if it is to be longer
        --rounds N   measured runs of each broker; medians are reported (3)
        --only X     only comparisons whose name contains X; prints, leaves the documents alone
        --quick      5 s, 1 round, not steady: shows that it works; prints, leaves the documents alone
        --long       memory with 10 million messages, too
        --troika F   an existing release build instead of a new one
        --baseline F for scale, cloud and widths: also this earlier build
        --packaged F for amqp, openwire and rocketmq: also this binary of `cargo xtask dist`";

/// What is to be measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BenchSubject {
    Amqp,
    Mqtt,
    /// RabbitMQ's stream protocol.
    Stream,
    Openwire,
    Rocketmq,
    /// The memory of RocketMQ's lite topics.
    LiteTopics,
    /// `mqproxy` beside Apache's proxy.
    Proxy,
    /// From the planned time of a message to its receipt, at fixed rates.
    Latency,
    /// Everyday loads on a simulated cloud volume.
    Cloud,
    /// Three nodes beside one, and beside NATS.
    Replication,
    /// From the end of a leader to the next confirm.
    Failover,
    /// Brokers that share a load.
    Machines,
    /// Four clusters beside one, for one topic. The word `machines` includes it.
    MachinesClusters,
    /// A cluster beside RabbitMQ's quorum queues. The word `machines` includes it.
    MachinesQuorum,
    /// What more cores and more nodes take from the deciding thread.
    Scale,
    /// The export of spans, on and off.
    Traces,
    Memory,
    /// How disk and memory follow the messages.
    Space,
    /// Backup and restore beside `cp`.
    Backup,
    /// What a small client notices of a big one.
    Bystander,
    /// Whether a big client causes an election.
    Elections,
    /// The move of a backlog from RabbitMQ, beside its own shovel.
    Migration,
    /// What two teams notice of a third that floods.
    Teams,
    /// Many features at two sizes, with I/O threads and at a follower.
    Widths,
    Instructions,
    /// Any running AMQP broker.
    Peer,
}

impl BenchSubject {
    const ALL: [BenchSubject; 26] = [
        BenchSubject::Amqp,
        BenchSubject::Mqtt,
        BenchSubject::Stream,
        BenchSubject::Openwire,
        BenchSubject::Rocketmq,
        BenchSubject::LiteTopics,
        BenchSubject::Proxy,
        BenchSubject::Latency,
        BenchSubject::Cloud,
        BenchSubject::Replication,
        BenchSubject::Failover,
        BenchSubject::Machines,
        BenchSubject::MachinesClusters,
        BenchSubject::MachinesQuorum,
        BenchSubject::Scale,
        BenchSubject::Traces,
        BenchSubject::Memory,
        BenchSubject::Space,
        BenchSubject::Backup,
        BenchSubject::Bystander,
        BenchSubject::Elections,
        BenchSubject::Migration,
        BenchSubject::Teams,
        BenchSubject::Widths,
        BenchSubject::Instructions,
        BenchSubject::Peer,
    ];

    /// Whether a document has a section for it. The others are for developers, and are printed.
    pub fn is_documented(self) -> bool {
        !matches!(
            self,
            BenchSubject::Instructions
                | BenchSubject::Migration
                | BenchSubject::Teams
                | BenchSubject::Widths
                | BenchSubject::Peer
                | BenchSubject::LiteTopics
                | BenchSubject::Proxy
                | BenchSubject::Space
                | BenchSubject::Bystander
                | BenchSubject::Elections
        )
    }

    pub fn name(self) -> &'static str {
        match self {
            BenchSubject::Amqp => "amqp",
            BenchSubject::Mqtt => "mqtt",
            BenchSubject::Stream => "stream",
            BenchSubject::Openwire => "openwire",
            BenchSubject::Rocketmq => "rocketmq",
            BenchSubject::LiteTopics => "lite-topics",
            BenchSubject::Proxy => "proxy",
            BenchSubject::Latency => "latency",
            BenchSubject::Cloud => "cloud",
            BenchSubject::Replication => "replication",
            BenchSubject::Failover => "failover",
            BenchSubject::Machines => "machines",
            BenchSubject::MachinesClusters => "machines-clusters",
            BenchSubject::MachinesQuorum => "machines-quorum",
            BenchSubject::Scale => "scale",
            BenchSubject::Traces => "traces",
            BenchSubject::Memory => "memory",
            BenchSubject::Space => "space",
            BenchSubject::Backup => "backup",
            BenchSubject::Bystander => "bystander",
            BenchSubject::Elections => "elections",
            BenchSubject::Instructions => "instructions",
            BenchSubject::Migration => "migration",
            BenchSubject::Teams => "teams",
            BenchSubject::Widths => "widths",
            BenchSubject::Peer => "peer",
        }
    }
}

/// Duration and repetitions of the measurements, and where the results are written.
#[derive(Clone, PartialEq, Debug)]
pub struct BenchPlan {
    pub subjects: Vec<BenchSubject>,
    pub seconds: u64,
    pub warmup_s: u64,
    /// Replaces `warmup_s` for a broker in a Java VM.
    pub jvm_warmup_s: Option<u64>,
    /// How long a comparison waits for a steady cost. With `None`, it warms up only for `warmup_s`.
    pub warmup_max_s: Option<u64>,
    /// How often a comparison starts each broker. Each start has all rounds.
    pub starts: usize,
    pub rounds: usize,
    pub only: Option<String>,
    pub target: ReportTarget,
    pub amount: BenchAmount,
    /// The factor for the amounts in the bystander's scenes.
    pub scale: Option<f64>,
    pub troika: Option<PathBuf>,
    /// The earlier build to compare with.
    pub baseline: Option<PathBuf>,
    /// A second build, for the manual's tables.
    pub packaged: Option<PathBuf>,
    /// The address and the process id of [`BenchSubject::Peer`].
    pub peer: Option<(SocketAddr, u32)>,
}

/// Whether the report replaces the one in the documents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReportTarget {
    Documents,
    Printed,
}

/// The number of messages for the memory measurements.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BenchAmount {
    /// A tenth, for a quick check.
    Quick,
    Million,
    /// With ten million messages, too.
    Long,
}

impl BenchPlan {
    fn parse(words: &[&str]) -> Result<BenchPlan, String> {
        let mut plan = BenchPlan {
            subjects: Vec::new(),
            seconds: 20,
            warmup_s: 15,
            jvm_warmup_s: None,
            warmup_max_s: Some(600),
            starts: 2,
            rounds: 3,
            only: None,
            target: ReportTarget::Documents,
            amount: BenchAmount::Million,
            scale: None,
            troika: None,
            baseline: None,
            packaged: None,
            peer: None,
        };
        let (mut address, mut pid) = (None, None);
        let mut rest = words.iter();
        while let Some(&word) = rest.next() {
            let mut value = || {
                rest.next()
                    .copied()
                    .ok_or(format!("{word} needs a value\n{USAGE}"))
            };
            match word {
                "--seconds" => plan.seconds = number(word, value()?)?,
                "--warmup" => plan.warmup_s = number(word, value()?)?,
                "--jvm-warmup" => plan.jvm_warmup_s = Some(number(word, value()?)?),
                "--warmup-max" => plan.warmup_max_s = Some(number(word, value()?)?),
                "--starts" => plan.starts = number(word, value()?)? as usize,
                "--rounds" => plan.rounds = number(word, value()?)? as usize,
                "--only" => {
                    plan.only = Some(value()?.into());
                    plan.target = ReportTarget::Printed;
                }
                "--quick" => {
                    plan.seconds = 5;
                    plan.warmup_s = 5;
                    plan.warmup_max_s = None;
                    plan.starts = 1;
                    plan.rounds = 1;
                    plan.target = ReportTarget::Printed;
                    plan.amount = BenchAmount::Quick;
                }
                "--long" => plan.amount = BenchAmount::Long,
                "--scale" => {
                    let scale = value()?
                        .parse()
                        .ok()
                        .filter(|it| (0.001..=100.0).contains(it));
                    plan.scale = Some(scale.ok_or("--scale needs a number from 0.001 to 100")?);
                }
                "--troika" => plan.troika = Some(value()?.into()),
                "--baseline" => plan.baseline = Some(value()?.into()),
                "threads" => plan.subjects.push(BenchSubject::Scale),
                "machines" => plan.subjects.extend([
                    BenchSubject::Machines,
                    BenchSubject::MachinesClusters,
                    BenchSubject::MachinesQuorum,
                ]),
                "--packaged" => plan.packaged = Some(value()?.into()),
                "--address" => {
                    let wrong = |error| format!("--address needs IP:PORT: {error}");
                    address = Some(value()?.parse::<SocketAddr>().map_err(wrong)?);
                }
                "--pid" => pid = u32::try_from(number(word, value()?)?).ok(),
                other => {
                    let named = BenchSubject::ALL.iter().find(|one| one.name() == other);
                    let unknown = || format!("unknown argument \"{other}\"\n{USAGE}");
                    plan.subjects.push(*named.ok_or_else(unknown)?);
                }
            }
        }
        let has_peer = plan.subjects.contains(&BenchSubject::Peer);
        if [address.is_some(), pid.is_some()] != [has_peer; 2] {
            return Err(format!("peer, --address and --pid go together\n{USAGE}"));
        }
        let warms_java = matches!(
            plan.subjects[..],
            [BenchSubject::MachinesClusters | BenchSubject::Proxy] | [BenchSubject::Machines, _, _]
        );
        if plan.jvm_warmup_s.is_some() && !warms_java {
            return Err(format!(
                "--jvm-warmup is only for machines or proxy\n{USAGE}"
            ));
        }
        if plan.scale.is_some() && !plan.has_scenes() {
            return Err(format!(
                "--scale is only for bystander and elections\n{USAGE}"
            ));
        }
        let is_other_option = |word: &&str| word.starts_with("--") && *word != "--troika";
        if plan.subjects == [BenchSubject::Teams] && words.iter().any(is_other_option) {
            return Err(format!("teams has only the option --troika\n{USAGE}"));
        }
        plan.peer = address.zip(pid);
        if plan.subjects.is_empty() {
            plan.subjects = BenchSubject::ALL.to_vec();
            plan.subjects
                .retain(|subject| subject.is_documented() && *subject != BenchSubject::Backup);
        }
        let compares = plan.subjects.iter().copied().any(warmup::is_used_by);
        for flag in ["--starts", "--warmup-max"] {
            if words.contains(&flag) && !compares {
                return Err(format!("{flag} is not for these subjects\n{USAGE}"));
            }
        }
        let has_baseline = |it: &_| {
            matches!(
                it,
                BenchSubject::Scale | BenchSubject::Cloud | BenchSubject::Widths
            )
        };
        if plan.baseline.is_some() && !plan.subjects.iter().any(has_baseline) {
            return Err(format!(
                "--baseline is only for scale, cloud and widths\n{USAGE}"
            ));
        }
        let is_in_manual = |subject: &BenchSubject| report::is_in_manual(subject.name());
        if plan.packaged.is_some() && !plan.subjects.iter().any(is_in_manual) {
            return Err(format!(
                "--packaged is only for amqp, openwire and rocketmq\n{USAGE}"
            ));
        }
        Ok(plan)
    }

    fn has_scenes(&self) -> bool {
        let subjects = [BenchSubject::Bystander, BenchSubject::Elections];
        subjects.iter().any(|it| self.subjects.contains(it))
    }

    /// The same plan with the warm-up of this broker.
    fn for_broker(&self, broker: ComparedBroker) -> BenchPlan {
        match broker.is_java() {
            true => self.for_java(),
            false => self.clone(),
        }
    }

    fn for_java(&self) -> BenchPlan {
        BenchPlan {
            warmup_s: self.jvm_warmup_s.unwrap_or(self.warmup_s),
            ..self.clone()
        }
    }
}

fn number(word: &str, value: &str) -> Result<u64, String> {
    match value.parse() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(format!("{word} needs a positive number, not \"{value}\"")),
    }
}

pub fn run(words: &[&str]) -> Result<(), String> {
    let plan = BenchPlan::parse(words)?;
    let in_namespaces = [
        BenchSubject::Space,
        BenchSubject::Backup,
        BenchSubject::Teams,
        BenchSubject::Widths,
    ];
    if in_namespaces.iter().any(|it| plan.subjects.contains(it)) || plan.has_scenes() {
        // It may start this program again, so it precedes all measurements.
        conformance::toolchain::rights::acquire()?;
    }
    for subject in plan.subjects.clone() {
        println!("bench {}", subject.name());
        let mut plan = plan.clone();
        if !subject.is_documented() {
            plan.target = ReportTarget::Printed;
        }
        match subject {
            BenchSubject::Amqp | BenchSubject::Openwire | BenchSubject::Rocketmq => {
                compare::run(subject, &plan)?
            }
            BenchSubject::Mqtt => mqtt::run(&plan)?,
            BenchSubject::Stream => stream::run(&plan)?,
            BenchSubject::LiteTopics => lite_topics::run(&plan)?,
            BenchSubject::Latency => latency::run(&plan)?,
            BenchSubject::Cloud => cloud::run(&plan)?,
            BenchSubject::Replication => replication::run(&plan)?,
            BenchSubject::Failover => failover::run(&plan)?,
            BenchSubject::Machines => machines::run(&plan)?,
            BenchSubject::MachinesClusters => machines::clusters::run_topic(&plan)?,
            BenchSubject::MachinesQuorum => machines::clusters::run_quorum(&plan)?,
            BenchSubject::Scale => scale::run(&plan)?,
            BenchSubject::Traces => traces::run(&plan)?,
            BenchSubject::Memory => memory::run(&plan)?,
            BenchSubject::Space => space::run(&plan)?,
            BenchSubject::Backup => backup::run(&plan)?,
            BenchSubject::Bystander | BenchSubject::Elections => bystander::run(subject, &plan)?,
            BenchSubject::Instructions => println!("{}", instructions::line()?),
            BenchSubject::Proxy => proxy::run(&plan, &troika_binary(plan.troika.as_deref())?)?,
            BenchSubject::Migration => migration::run(&plan)?,
            BenchSubject::Teams => teams::run(&plan)?,
            BenchSubject::Widths => widths::run(&plan)?,
            BenchSubject::Peer => peer::run(&plan)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_read_from_words() {
        let plan = BenchPlan::parse(&["amqp", "--seconds", "7", "--long"]).unwrap();
        assert_eq!(plan.subjects, [BenchSubject::Amqp]);
        assert_eq!(
            (plan.seconds, plan.rounds, plan.amount),
            (7, 3, BenchAmount::Long)
        );
        assert_eq!(plan.target, ReportTarget::Documents);
        let names: Vec<_> = (BenchPlan::parse(&[]).unwrap().subjects.into_iter())
            .map(BenchSubject::name)
            .collect();
        assert_eq!(
            names,
            [
                "amqp",
                "mqtt",
                "stream",
                "openwire",
                "rocketmq",
                "latency",
                "cloud",
                "replication",
                "failover",
                "machines",
                "machines-clusters",
                "machines-quorum",
                "scale",
                "traces",
                "memory",
            ]
        );
        assert_eq!(
            BenchPlan::parse(&["--only", "x"]).unwrap().target,
            ReportTarget::Printed
        );
        let warm = BenchPlan::parse(&["proxy", "--warmup", "2", "--jvm-warmup", "30"]).unwrap();
        let brokers = [ComparedBroker::RocketMq, ComparedBroker::Troika];
        assert_eq!(brokers.map(|it| warm.for_broker(it).warmup_s), [30, 2]);
        let earlier_name = BenchPlan::parse(&["threads", "--baseline", "troika"]).unwrap();
        assert_eq!(earlier_name.subjects, [BenchSubject::Scale]);
        let peer = BenchPlan::parse(&["peer", "--address", "[::1]:5672", "--pid", "7"]).unwrap();
        assert_eq!(peer.peer, Some(("[::1]:5672".parse().unwrap(), 7)));
        for wrong in [
            &["stomp"][..],
            &["peer", "--pid", "7"],
            &["--pid", "7"],
            &["replication", "--jvm-warmup", "30"],
            &["replication", "--baseline", "troika"],
            &["replication", "--packaged", "troika"],
            &["replication", "--scale", "1"],
            &["bystander", "--scale", "0"],
            &["am"],
            &["--rounds", "0"],
            &["--seconds"],
        ] {
            assert!(BenchPlan::parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
