//! Shows timelines to scripts, and tests their bounds and their sink.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use broker::command_batch::{AckMode, Command, DeliveryOutcome, Destination, Positions};
use broker::id::{ConsumerId, Millis, Position, SessionId};
use broker::record::{Envelope, Language};
use broker::timeline::{
    ExportCounts, GroupOutcome, LateStart, PLACES_MAX, RecordedMessage, STEPS_MAX, StepKind,
    StepPlace, StepSink, Timeline, TimelineCursor, TimelineEnd, TimelineSettings, TimelineStep,
};

use super::test_node::{START, TestNode, queue};

const S: SessionId = SessionId(1);

/// All timelines of a message, the oldest first.
pub fn timelines_of(test: &TestNode, name: &str) -> Vec<Timeline> {
    let (mut cursor, mut found) = (TimelineCursor::NEWEST, Vec::new());
    while !cursor.is_at_end() {
        let slice = test.node.recorder().scan(&mut cursor);
        found.extend(
            slice
                .filter(|it| it.message.identity.id.as_deref() == Some(name))
                .cloned(),
        );
    }
    found.reverse();
    found
}

/// The lines of the verb `timeline`.
pub fn render(test: &TestNode, name: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for timeline in timelines_of(test, name) {
        let late = timeline.late.map(|late| match late {
            LateStart::LeadBegan(at) => format!(" late: lead began at {}ms", at.since(START)),
            LateStart::Evicted | LateStart::NotChosen => format!(" late: {late:?}"),
        });
        lines.push(format!("timeline {name}{}", late.unwrap_or_default()));
        lines.extend(timeline.steps.iter().map(render_step));
        lines.extend(timeline.end.map(|end| match end {
            TimelineEnd::LeadEnded(at) => format!("  lead ended at {}ms", at.since(START)),
            TimelineEnd::Stopped(at) => format!("  stopped at {}ms", at.since(START)),
        }));
    }
    if lines.is_empty() {
        lines.push(format!("no timeline {name}"));
    }
    lines
}

fn render_step(step: &TimelineStep) -> String {
    let what = match &step.kind {
        StepKind::Published { in_transaction } => match in_transaction {
            true => "published in a transaction".to_owned(),
            false => "published".to_owned(),
        },
        StepKind::Republished {
            cause,
            address,
            key,
            ..
        } => format!("{cause:?} to {address}/{key}"),
        StepKind::Routed { .. } => "routed".to_owned(),
        StepKind::Unroutable(why) => format!("unroutable: {why:?}"),
        StepKind::Refused { reason, .. } => format!("refused: {reason}"),
        StepKind::Delayed { until } => format!("delayed until {}ms", until.since(START)),
        StepKind::Due => "due".to_owned(),
        StepKind::AwaitsRoom { .. } => "awaits room".to_owned(),
        StepKind::Prepared => "prepared".to_owned(),
        StepKind::RolledBack => "rolled back".to_owned(),
        StepKind::Stored { .. } => "stored".to_owned(),
        StepKind::Delivered { redelivered, .. } => match redelivered {
            true => "redelivered".to_owned(),
            false => "delivered".to_owned(),
        },
        StepKind::Settled { outcome, .. } => format!("{outcome:?}"),
        StepKind::Consumed { group, outcome, .. } => match outcome {
            GroupOutcome::Consumed => format!("consumed by {group}"),
            other => format!("{} by {group}", other.name()),
        },
        StepKind::Removed { reason, .. } => format!("removed: {reason:?}"),
        StepKind::DeadLetterWaits { .. } => "dead letter waits".to_owned(),
        StepKind::Dropped { reason, .. } => format!("dropped: {}", reason.name()),
    };
    let mut line = format!("  {}ms {what}", step.at.since(START));
    for StepPlace { name, position, .. } in step.kind.places() {
        let position = position.map(|it| format!("@{:x}", it.0));
        write!(line, " {name}{}", position.unwrap_or_default()).expect("a string");
    }
    if let Some(client) = &step.client {
        write!(line, " by s{}", client.session.number()).expect("a string");
    }
    if step.since < step.at {
        write!(line, " after {}ms", step.at.since(step.since)).expect("a string");
    }
    line
}

fn recording(bytes_max: usize) -> TestNode {
    let mut test = TestNode::new();
    test.record(TimelineSettings {
        bytes_max,
        records_sampled: true,
    });
    test
}

#[test]
fn a_wide_message_is_followed_in_a_few_queues() {
    let mut test = recording(1 << 20);
    let queues =
        Vec::from_iter((0..500).map(|n| test.fill_queue(S, queue(&format!("q{n}")), 0, "")));
    for (number, queue) in (1..).zip(&queues) {
        test.attach(S, ConsumerId(number), *queue, AckMode::Auto);
    }
    let destinations = Vec::from_iter(queues.into_iter().map(Destination::Queue));
    let envelope = Envelope::new(Language(1), "", "", test.now);
    test.publish(S, None, &envelope, &destinations, "wide trace=1");
    test.run();
    let [timeline] = &timelines_of(&test, "wide")[..] else {
        panic!("one timeline");
    };
    assert_eq!(timeline.omitted_places, 500 - PLACES_MAX as u64);
    assert_eq!(timeline.steps.len(), 3 + 2 * PLACES_MAX);
    assert!(matches!(
        timeline.steps[1].kind,
        StepKind::Routed { total: 500, .. }
    ));
}

#[test]
fn a_poison_message_keeps_its_first_and_its_last_steps() {
    let mut test = recording(1 << 20);
    let queue = test.fill_queue(S, queue("q"), 1, "poison trace=1");
    test.attach(S, ConsumerId(1), queue, AckMode::Manual);
    test.run();
    let settle = |test: &mut TestNode, outcome| {
        let positions = Positions::One(Position(0));
        let command = Command::Settle {
            queue,
            positions,
            outcome,
        };
        test.commands.push(S, command);
        test.run();
        test.node.recorder().report().bytes
    };
    let sizes = Vec::from_iter((0..1000).map(|_| settle(&mut test, DeliveryOutcome::Release)));
    assert_eq!(sizes[STEPS_MAX], sizes[999]);
    settle(&mut test, DeliveryOutcome::Accept);
    let timeline = timelines_of(&test, "poison").remove(0);
    assert_eq!(timeline.steps.len(), STEPS_MAX);
    assert_eq!(timeline.omitted_steps, 2005 - STEPS_MAX as u64);
    let [first, last] = [0, STEPS_MAX - 1].map(|at| render_step(&timeline.steps[at]));
    assert_eq!(
        [first, last],
        ["  0ms published by s1", "  0ms Acknowledged q@0 by s1"]
    );
}

#[test]
fn the_oldest_timelines_are_evicted_and_begin_again_with_a_delivery() {
    const BYTES_MAX: usize = 100_000;
    let mut test = recording(BYTES_MAX);
    let queue = test.fill_queue(S, queue("q"), 1, "first trace=1");
    test.publish_many(S, queue, 5000, "later trace=2");
    let report = test.node.recorder().report();
    assert!(
        (BYTES_MAX * 9 / 10..=BYTES_MAX).contains(&report.bytes),
        "{report:?}"
    );
    assert_eq!(report.evicted_until, Some(START));
    assert_eq!(timelines_of(&test, "later").len(), report.timelines);
    test.done(S, |token| Command::Get {
        token,
        queue,
        holder: ConsumerId(1),
        ack_mode: AckMode::Auto,
        ack_timeout_ms: None,
    });
    let expected = [
        "timeline first late: Evicted",
        "  0ms delivered q@0 by s1",
        "  0ms Acknowledged q@0 by s1",
    ];
    assert_eq!(render(&test, "first"), expected);
}

/// Admits every second message.
#[derive(Clone, Default)]
struct ListingSink(Arc<Mutex<(u64, Vec<String>)>>);

impl StepSink for ListingSink {
    fn admits(&mut self, client: Option<SessionId>, _: &[u8; 16], _: Millis) -> bool {
        assert_eq!(client, Some(S));
        let asked = &mut self.0.lock().unwrap().0;
        *asked += 1;
        *asked % 2 == 1
    }

    fn step(&mut self, message: &Arc<RecordedMessage>, step: TimelineStep) {
        let name = message.identity.id.as_deref().unwrap();
        let line = format!("{name}{}", render_step(&step));
        self.0.lock().unwrap().1.push(line);
    }

    fn missed(&mut self, steps: u64) {
        panic!("{steps} steps are missed");
    }

    fn counts(&self) -> ExportCounts {
        ExportCounts::default()
    }
}

#[test]
fn a_sink_gets_the_steps_of_the_sampled_messages_that_it_admits() {
    let (mut test, sink) = (TestNode::new(), ListingSink::default());
    test.node.recorder_mut().export_to(Box::new(sink.clone()));
    let queue = test.fill_queue(S, queue("q"), 1, "unsampled");
    test.publish_many(S, queue, 1, "admitted trace=1");
    test.publish_many(S, queue, 1, "refused trace=2");
    test.node.recorder_mut().finish_step(&mut |_| None);
    let expected = [
        "admitted  0ms published by s1",
        "admitted  0ms routed q",
        "admitted  0ms stored q@1 by s1",
    ];
    assert_eq!(
        *sink.0.lock().unwrap(),
        (2, expected.map(String::from).into())
    );
    assert_eq!(test.node.recorder().report().timelines, 1);
}
