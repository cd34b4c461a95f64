//! The verbs of scripts for the history of a queue, and histories that are larger than memory.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::Arc;

use broker::command_batch::AckMode;
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, Durability, Millis, Position, QueueId, SessionId};
use broker::queue_history::{
    HistoryPage, HistoryRead, QueueHistoryCommand, REPLAYS_MAX, ReplayEnd, ReplayOrder,
    SettledMessage, USER_REPLAYS_MAX,
};
use broker::topology::QueueSpec;

use super::script_words::{ScriptWords, equals};
use super::script_world::ScriptWorld;
use super::test_node::{START, TestNode, queue};

const SESSION: SessionId = SessionId(98);
const ALWAYS: Range<Millis> = Millis(0)..Millis(u64::MAX);

impl TestNode {
    fn history_page(&mut self, read: HistoryRead) -> HistoryPage {
        let read = QueueHistoryCommand::Read(read);
        match self.done(SESSION, |token| read.with_token(token)) {
            Some(Ok(CommandAnswer::History(page))) => *page,
            other => panic!("{other:?}"),
        }
    }

    pub fn history_positions(&mut self, queue: QueueId, settled: Range<Millis>) -> Range<Position> {
        let read = HistoryRead {
            queue,
            settled,
            from: Position(0),
            messages_max: 0,
        };
        self.history_page(read).positions
    }

    pub fn whole_history(&mut self, queue: QueueId) -> Vec<SettledMessage> {
        let mut messages: Vec<SettledMessage> = Vec::new();
        loop {
            let page = self.history_page(HistoryRead {
                queue,
                settled: ALWAYS,
                from: messages.last().map_or(Position(0), |it| it.position.next()),
                messages_max: 100,
            });
            if page.messages.is_empty() {
                return messages;
            }
            messages.extend(page.messages);
        }
    }

    fn start_replay(&mut self, order: ReplayOrder) -> bool {
        let start = QueueHistoryCommand::StartReplay(Arc::new(order));
        let answer = self.done(SESSION, |token| start.with_token(token));
        answer.expect("an answer").is_ok()
    }
}

pub fn replay_order(source: QueueId, positions: Range<Position>, target: QueueId) -> ReplayOrder {
    ReplayOrder {
        source,
        positions,
        filter: None,
        target,
        rate: 0,
        user: Arc::default(),
        description: Arc::default(),
    }
}

/// Times are counted from the start of the script.
fn settled_between(words: &ScriptWords<'_>) -> Range<Millis> {
    let time = |name| words.time(name).map(|ms| START.plus(ms));
    time("since").unwrap_or(ALWAYS.start)..time("until").unwrap_or(ALWAYS.end)
}

impl ScriptWorld {
    pub fn history_verb(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let command = match words.plain[..] {
            ["history", name] => QueueHistoryCommand::Read(HistoryRead {
                queue: self.world.queue(name),
                settled: settled_between(words),
                from: Position(0),
                messages_max: 100,
            }),
            ["replay", name] => {
                let source = self.world.queue(name);
                let target = self.world.queue(words.value("to").unwrap_or(name));
                let positions = self.world.history_positions(source, settled_between(words));
                QueueHistoryCommand::StartReplay(Arc::new(ReplayOrder {
                    filter: words.value("filter").map(equals),
                    rate: words.number("rate").unwrap_or(0) as u32,
                    ..replay_order(source, positions, target)
                }))
            }
            ["cancel-replay", number] => {
                QueueHistoryCommand::CancelReplay(number.parse().expect("a number"))
            }
            ["shortage", bytes] => {
                return (self.world.node).set_space_demand(broker::node::SpaceDemand {
                    history_bytes: bytes.parse().expect("a number"),
                    ..Default::default()
                });
            }
            ["replays"] => return self.report_replays(),
            _ => panic!("no verb {line}"),
        };
        self.ask(session, line, |token| command.with_token(token));
    }

    fn report_replays(&mut self) {
        for (replay, wait) in self.world.node.queue_replays() {
            let (number, progress) = (replay.number, replay.progress);
            let (sent, missed) = (progress.sent, progress.missed);
            let state = match (replay.end, wait) {
                (Some((end, _)), _) => format!("{end:?}"),
                (None, Some(wait)) => format!("{wait:?}"),
                (None, None) => "running".to_owned(),
            };
            (self.reports).push(format!(
                "replay {number} sent={sent} missed={missed} {state}"
            ));
        }
    }

    pub fn render_history(&self, page: &HistoryPage) -> String {
        let mut line = String::from("history");
        for settled in &page.messages {
            let name = self.world.message_name(settled.message);
            let how = if settled.is_rejected { ":rejected" } else { "" };
            write!(line, " {name}@{}ms{how}", settled.settled.since(START)).expect("a string");
        }
        line
    }
}

fn keeping(name: &str, history_ms: u64) -> QueueSpec {
    let mut spec = QueueSpec::new(name, Durability::Durable);
    spec.options.history_ms = Some(history_ms);
    spec
}

/// A queue whose consumer has acknowledged 1,000 messages in each second.
fn consumed(world: &mut TestNode, seconds: u64, history_ms: u64) -> QueueId {
    let source = world.fill_queue(SESSION, keeping("orders", history_ms), 0, "");
    world.attach(SESSION, ConsumerId(1), source, AckMode::Auto);
    for _ in 0..seconds {
        world.publish_many(SESSION, source, 1000, "m");
        world.tick(1000);
        world.events.clear();
        world.checkpoint();
    }
    source
}

#[test]
fn a_long_history_stays_on_disk_while_it_is_replayed() {
    let mut world = TestNode::new();
    let source = consumed(&mut world, 30, 3_600_000);
    let target = world.fill_queue(SESSION, queue("copies"), 0, "");
    world.restart_cold();
    world.node.set_cached_pages_max(4);
    world.resident_max = Some(0);
    let positions = world.history_positions(source, START.plus(5000)..START.plus(25_000));
    assert_eq!(positions, Position(5000)..Position(25_000));
    world.attach(SESSION, ConsumerId(2), target, AckMode::Auto);
    assert!(world.start_replay(replay_order(source, positions, target)));
    let is_delivery = |event: &&Event| matches!(event, Event::Deliver(_));
    assert_eq!(world.events.iter().filter(is_delivery).count(), 20_000);
    assert!(world.resident_max < Some(24), "{:?}", world.resident_max);
    world.compare_with_replay();
}

#[test]
fn retention_frees_the_records_of_pages_on_disk() {
    let mut world = TestNode::new();
    let source = consumed(&mut world, 12, 5000);
    world.restart_cold();
    world.tick(2000);
    let kept = world.whole_history(source);
    assert!(kept.iter().all(|it| world.now.since(it.settled) <= 6000));
    assert!(kept.len() >= 3000, "{}", kept.len());
    world.tick(10_000);
    world.checkpoint();
    assert_eq!(world.whole_history(source), []);
    assert!(world.records.log.is_empty());
    world.compare_with_replay();
}

#[test]
fn replays_are_bounded_for_each_user_and_for_all() {
    let mut world = TestNode::new();
    let source = consumed(&mut world, 1, 3_600_000);
    let mut start = |user: &str| {
        world.start_replay(ReplayOrder {
            rate: 1,
            user: user.into(),
            ..replay_order(source, Position(0)..Position(1000), source)
        })
    };
    assert_eq!((0..100).filter(|_| start("eve")).count(), USER_REPLAYS_MAX);
    let left = REPLAYS_MAX - USER_REPLAYS_MAX;
    assert_eq!((0..100).filter(|_| start("")).count(), left);
    let cancel = QueueHistoryCommand::CancelReplay(1);
    world.done(SESSION, |token| cancel.with_token(token));
    let (first, _) = world.node.queue_replays().next().expect("it is listed");
    assert_eq!(first.end.map(|(end, _)| end), Some(ReplayEnd::Cancelled));
    assert!(world.start_replay(replay_order(source, Position(0)..Position(1), source)));
    assert!(!world.start_replay(replay_order(source, Position(0)..Position(1001), source)));
}
