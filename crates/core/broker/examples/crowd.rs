//! Counts the instructions of a node for one subscriber among few and among ten times as many. Fails if an action
//! costs more than [`GROWTH_MAX`] times as much. Needs Valgrind.
//!
//! `cargo run --release -p broker --example crowd [FEW]`
//!
//! Each subscriber has a session, a queue, a consumer and a pattern. A snapshot of the topology outlasts each action,
//! as it does while another thread reads it.

use std::hint::black_box;
use std::path::Path;
use std::process::{Command as Program, ExitCode};

use broker::command_batch::{
    AckMode, Command, CommandBatch, ConsumerOptions, Credit, Destination, Exclusivity, IfDeleted,
    PublishCommand, StreamStart,
};
use broker::event::{Effects, Event, Records};
use broker::id::{
    ConsumerId, Durability, MessageRef, Millis, NamespaceId, SessionId, ShardId, Token,
};
use broker::node::{Node, NodeConfig};
use broker::properties::Properties;
use broker::record::{Envelope, Language, Record};
use broker::topology::{
    AddressSpec, BindingTargetName, QueueOptions, QueueSpec, Route, Router, TopologyChange,
    TopologyLimits,
};

const FEW: u64 = 10_000;
const GROWTH_MAX: f64 = 1.5;
/// Each for another subscriber.
const REPETITIONS: u64 = 50;
const NOW: Millis = Millis(1_800_000_000_000);
const ADDRESS: &str = "devices";
const BODY: &[u8] = b"body";
/// Tells the process in Valgrind the number of subscribers.
const SUBSCRIBERS: &str = "CROWD_SUBSCRIBERS";

type CrowdAction = (&'static str, fn(&mut Crowd, u64));

const ACTIONS: [CrowdAction; 9] = [
    ("declare a queue", Crowd::declare),
    ("bind", |crowd, number| crowd.bind(number, true)),
    ("attach a consumer", Crowd::attach),
    ("route and deliver", Crowd::publish),
    ("unbind", |crowd, number| crowd.bind(number, false)),
    ("end a session", |crowd, number| {
        crowd.push(number, Command::End { token: None });
    }),
    ("delete a queue", |crowd, number| {
        let name = queue_name(number).into();
        crowd.change(number, TopologyChange::DeleteQueue { name });
    }),
    ("take a snapshot", |crowd, _| {
        black_box(crowd.node.topology().clone());
    }),
    ("an idle turn", |_, _| {}),
];

/// All messages are equal.
struct OneRecord(Vec<u8>);

impl Records for OneRecord {
    fn record(&self, _: MessageRef) -> Option<&[u8]> {
        Some(&self.0)
    }

    fn with_properties(&self, _: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
        look(&());
    }
}

/// A node with a log that is durable at once.
struct Crowd {
    node: Node,
    commands: CommandBatch,
    record: OneRecord,
    deliveries: u64,
}

fn queue_name(number: u64) -> String {
    format!("subscriber.{number}")
}

fn envelope() -> Envelope<'static> {
    Envelope::new(Language(1), ADDRESS, "key", NOW)
}

impl Crowd {
    fn of(subscribers: u64) -> Crowd {
        let mut node = Node::new(NodeConfig {
            addresses: vec![AddressSpec::new(
                ADDRESS,
                Router::Pattern,
                Durability::Durable,
            )],
            implicit_binding: |_| None,
            limits: TopologyLimits::default(),
            tag_hash: |_| 0,
            implicit_options: |_| QueueOptions::default(),
            partition_age_ms: |_| None,
            default_age_ms: |_, configured| configured,
        });
        node.begin_lead(NOW);
        let mut record = Vec::new();
        envelope().encode(&mut record);
        record.extend(BODY);
        let mut crowd = Crowd {
            node,
            commands: CommandBatch::default(),
            record: OneRecord(record),
            deliveries: 0,
        };
        for (_, action) in &ACTIONS[..3] {
            for number in 1..=subscribers {
                action(&mut crowd, number);
                if number % 500 == 0 || number == subscribers {
                    crowd.run();
                }
            }
        }
        crowd
    }

    fn push(&mut self, number: u64, command: Command) {
        self.commands.push(SessionId(number), command);
    }

    fn change(&mut self, number: u64, change: TopologyChange) {
        self.push(
            number,
            Command::change(Token(1), NamespaceId::DEFAULT, change),
        );
    }

    fn declare(&mut self, number: u64) {
        let spec = QueueSpec::new(queue_name(number), Durability::Durable);
        self.change(number, TopologyChange::DeclareQueue(spec));
    }

    fn bind(&mut self, number: u64, is_bound: bool) {
        let (source, key) = (ADDRESS.into(), format!("site.{number}.*.#").into());
        let (target, arguments) = (
            BindingTargetName::Queue(queue_name(number).into()),
            [].into(),
        );
        let change = match is_bound {
            true => TopologyChange::Bind {
                source,
                target,
                key,
                filter: None,
                arguments,
            },
            false => TopologyChange::Unbind {
                source,
                target,
                key,
                arguments,
            },
        };
        self.change(number, change);
    }

    fn attach(&mut self, number: u64) {
        let names = self.node.topology().scope(NamespaceId::DEFAULT);
        let attach = Command::Attach {
            token: Token(1),
            consumer: ConsumerId(number),
            queue: names.queue(&queue_name(number)).expect("it is declared").id,
            options: ConsumerOptions {
                ack_mode: AckMode::Auto,
                exclusivity: Exclusivity::Shared,
                priority: 0,
                filter: None,
                credit: Credit::Unlimited,
                start: StreamStart::First,
                ack_timeout_ms: None,
            },
        };
        self.push(number, attach);
    }

    fn publish(&mut self, number: u64) {
        let (topology, mut route) = (self.node.topology(), Route::default());
        let address = topology.scope(NamespaceId::DEFAULT).address(ADDRESS);
        let key = format!("site.{number}.door.open");
        topology.route(address.expect("it is built in"), &[&key], &(), &mut route);
        let publish = PublishCommand {
            token: Some(Token(1)),
            envelope: &envelope(),
            destinations: &Vec::from_iter(route.queues.into_iter().map(Destination::Queue)),
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        self.commands.publish(SessionId(number), publish, &[BODY]);
    }

    /// Runs steps until the node has no work.
    fn run(&mut self) {
        loop {
            let (node, mut effects) = (&mut self.node, Effects::default());
            node.handle(
                std::mem::take(&mut self.commands),
                NOW,
                &self.record,
                &mut effects,
            );
            if let Some(last) = effects.entries.iter().rfind(|it| it.shard == ShardId::LOG) {
                node.synced(last.index);
            }
            node.advance(NOW, &self.record, &mut effects);
            for event in effects.events {
                assert!(
                    !matches!(event, Event::Done { result: Err(_), .. }),
                    "{event:?}"
                );
                self.deliveries += u64::from(matches!(event, Event::Deliver(_)));
            }
            if !node.has_work() && !node.has_deferred_work() {
                return;
            }
        }
    }
}

/// Valgrind counts within this function, and writes a file at each return.
#[inline(never)]
fn counted(crowd: &mut Crowd, action: fn(&mut Crowd, u64), first: u64) {
    for number in first..first + REPETITIONS {
        let _snapshot = black_box(crowd.node.topology().clone());
        action(crowd, number);
        crowd.run();
    }
}

fn run_actions(subscribers: u64) {
    let mut crowd = Crowd::of(subscribers);
    // Filling is much faster while Valgrind does not count.
    let mut control = Program::new("callgrind_control");
    let control = control.args(["--instr=on", &std::process::id().to_string()]);
    assert!(control.output().is_ok_and(|it| it.status.success()));
    for (_, action) in ACTIONS {
        counted(&mut crowd, action, subscribers + 1);
    }
    assert_eq!(crowd.deliveries, REPETITIONS);
    assert_eq!(crowd.node.topology().queue_count() as u64, subscribers);
    std::mem::forget(crowd);
}

/// The instructions of each action.
fn count(subscribers: u64, directory: &Path) -> Vec<u64> {
    let file = directory.join(subscribers.to_string());
    let status = Program::new("valgrind")
        .args(["--quiet", "--tool=callgrind", "--instr-atstart=no"])
        .args([
            "--toggle-collect=crowd::counted",
            "--dump-after=crowd::counted",
        ])
        .arg(format!("--callgrind-out-file={}", file.display()))
        .arg(std::env::current_exe().expect("Linux has it"))
        .env(SUBSCRIBERS, subscribers.to_string())
        .status();
    assert!(status.expect("Valgrind is installed").success());
    let of_action = |number: usize| {
        let text = std::fs::read_to_string(file.with_extension(number.to_string())).ok()?;
        let total = text
            .lines()
            .find_map(|line| line.strip_prefix("totals: "))?;
        Some(total.parse::<u64>().ok()? / REPETITIONS)
    };
    let totals = (1..=ACTIONS.len()).map(of_action);
    Option::from_iter(totals).expect("a total for each action")
}

fn main() -> ExitCode {
    let number = |text: String| text.parse::<u64>().expect("a number of subscribers");
    if let Ok(subscribers) = std::env::var(SUBSCRIBERS) {
        run_actions(number(subscribers));
        return ExitCode::SUCCESS;
    }
    let few = std::env::args().nth(1).map_or(FEW, number);
    let directory = std::env::temp_dir().join(format!("troika-crowd-{}", std::process::id()));
    std::fs::create_dir(&directory).expect("a new directory");
    let [among_few, among_many] = [few, 10 * few].map(|it| count(it, &directory));
    std::fs::remove_dir_all(directory).expect("our own directory");
    println!("{:20}{few:>10}{:>10}", "subscribers", 10 * few);
    let mut code = ExitCode::SUCCESS;
    for (((name, _), few), many) in ACTIONS.iter().zip(among_few).zip(among_many) {
        let growth = many as f64 / few as f64;
        println!("{name:20}{few:10}{many:10}{growth:7.2}");
        if growth > GROWTH_MAX || few == 0 {
            code = ExitCode::FAILURE;
        }
    }
    code
}
