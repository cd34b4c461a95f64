//! Retained messages, wills, the bookmarks of a queue and combined changes, across crashes and changes of the lead, on
//! one node and on three.
//!
//! The model applies each command as a whole. The rules:
//! - After a restart, the node has the state of the model after some command, and not before the last one that was
//!   answered as durable.
//! - A subscriber never gets a message of a key after a newer one.
//! - When all is quiet, it has the retained message of each key, or a newer one.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, Destination, Exclusivity, IfDeleted, PublishCommand,
    PublishExtras, RetainChange, StreamStart, WillChange,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, Durability, NamespaceId, QueueId, SessionId, Token};
use broker::queue_bookmarks::{BookmarkQuery, BookmarkReply, QueueBookmarkChange};
use broker::record::{Envelope, Language, Record};
use broker::refusal::Refusal;
use broker::retained::{RetainedCommand, RetainedCopy, RetainedKeys, RetainedSet};
use broker::topology::{
    BindingTarget, BindingTargetName, Pattern, QueueSpec, Route, TopologyAnswer, TopologyChange,
};
use gateway::frontends::Frontends;
use gateway::internal_event::InternalEvent;

use super::cluster::ALL_DATA;
use super::counters::SimCounters;
use super::failure::{SimFailure, SimResult, ensure};
use super::node::{InjectedBug, SimNode, SimSetup};
use super::{assert_detected, run_all};

const STEPS: u64 = 160;
const RESTARTS_MAX: usize = 12;
/// The model must try each of them as refused and as executed.
const UNANSWERED_MAX: usize = 6;
const SESSION: SessionId = SessionId(1);
const NAMESPACE: NamespaceId = NamespaceId::DEFAULT;
const TOPICS: &str = "amq.topic";
/// It has the bookmarks, and gets each message that sets one.
const INBOX: &str = "inbox";
const PATTERNS: [&str; 3] = ["#", "k.*.1", "k.0.#"];

/// Each value is the number of a command.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct SimRetainedState {
    retained: BTreeMap<String, u64>,
    wills: BTreeMap<String, u64>,
    bookmarks: BTreeMap<String, u64>,
    inbox_messages: u64,
    /// The keys of the bindings to the inbox.
    bindings: BTreeSet<String>,
}

/// A command, as its changes of the state.
#[derive(Debug, Default)]
struct SimRetainedStep {
    retained: Option<(String, Option<u64>)>,
    will: Option<(String, Option<u64>)>,
    bookmark: Option<(String, Option<u64>)>,
    inbox_messages: u64,
    bindings: Vec<(String, bool)>,
    is_answered_when_durable: bool,
    /// Whether it was executed.
    answer: Option<bool>,
}

struct SimSubscriber {
    pattern: Pattern,
    /// That of its changes.
    token: Token,
    /// The last number of each key.
    received: BTreeMap<String, u64>,
}

struct RetainedScenario {
    node: SimNode,
    counters: SimCounters,
    /// What the last restart has found.
    base: SimRetainedState,
    steps: BTreeMap<Token, SimRetainedStep>,
    subscribers: BTreeMap<SessionId, SimSubscriber>,
    inbox: QueueId,
}

impl SimRetainedState {
    fn after(&self, step: &SimRetainedStep) -> SimRetainedState {
        let mut next = self.clone();
        let changes = [
            (&mut next.retained, &step.retained),
            (&mut next.wills, &step.will),
            (&mut next.bookmarks, &step.bookmark),
        ];
        for (values, change) in changes {
            match change.clone() {
                Some((key, Some(number))) => _ = values.insert(key, number),
                Some((key, None)) => _ = values.remove(&key),
                None => {}
            }
        }
        for (key, is_bound) in &step.bindings {
            match is_bound {
                true => next.bindings.insert(key.clone()),
                false => next.bindings.remove(key),
            };
        }
        next.inbox_messages += step.inbox_messages;
        next
    }
}

impl RetainedScenario {
    fn run(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimCounters> {
        let mut scenario = RetainedScenario {
            node: SimNode::new(setup, seed, bug, |_| Frontends::default())?,
            counters: SimCounters::default(),
            base: SimRetainedState::default(),
            steps: BTreeMap::new(),
            subscribers: BTreeMap::new(),
            inbox: QueueId(0),
        };
        let declare = TopologyChange::DeclareQueue(QueueSpec::new(INBOX, Durability::Durable));
        let declared = scenario.ask(|token| Command::change(token, NAMESPACE, declare))?;
        if let (CommandAnswer::Topology(TopologyAnswer::QueueDeclared { id, .. }), _) = declared {
            scenario.inbox = id;
        }
        for _ in 0..STEPS {
            if let Err(failure) = scenario.step() {
                scenario.restart_after(failure)?;
            }
        }
        scenario.node.disable_faults();
        scenario.restart_after(SimFailure::LeadEnded)?;
        if scenario.node.has_compacted() {
            scenario.counters.count("compacted");
        }
        scenario.node.report(&mut scenario.counters);
        Ok(scenario.counters)
    }

    fn step(&mut self) -> SimResult {
        self.node.disturb();
        for _ in 0..=self.node.rng.below(3) {
            match self.node.rng.below(16) {
                _ if self.steps.values().filter(|it| it.answer.is_none()).count()
                    >= UNANSWERED_MAX => {}
                0 => self.rebind(),
                1 => self.set_bookmark(),
                2 => self.remove_will(),
                3 if self.subscribers.len() < 4 => self.subscribe(),
                _ => self.publish(),
            }
        }
        self.node.now = self.node.now.plus(self.node.rng.below(50));
        for _ in 0..2 {
            self.node.turn()?;
            self.check_events()?;
            if self.node.once_in(2) {
                self.node.disk_works();
            }
        }
        self.node.checkpoint_if_due();
        match self.node.rng.below(100) {
            0..5 => self.node.checkpoint(),
            5..8 => return Err(SimFailure::LeadEnded),
            8..10 => self.node.cut_power_soon(),
            10 => self.node.fail_sync_soon(),
            11 => self.node.fill_disk(),
            12..20 => self.node.free_disk(),
            20..23 if !self.node.may_fail() => {
                self.counters.count("change of the lead");
                self.node.change_lead()?;
                self.check_recovery()?;
            }
            23..35 => self.check_subscribers()?,
            _ => {}
        }
        Ok(())
    }

    fn restart_after(&mut self, mut failure: SimFailure) -> SimResult {
        for _ in 0..RESTARTS_MAX {
            self.node.excuse(failure)?;
            self.check_events()?;
            self.counters.count("crash");
            self.node.free_disk();
            match self.node.crash().and_then(|()| self.check_recovery()) {
                Ok(()) => return Ok(()),
                Err(next) => failure = next,
            }
        }
        Err(SimFailure::Violation("it never starts again".into()))
    }

    /// A name, and mostly this number for it.
    fn draw(&mut self, prefix: &str, number: u64) -> (String, Option<u64>) {
        let (first, second) = (self.node.rng.below(4), self.node.rng.below(4));
        let value = (!self.node.once_in(4)).then_some(number);
        (format!("{prefix}.{first}.{second}"), value)
    }

    fn bookmark_change(&self, (name, value): &(String, Option<u64>)) -> QueueBookmarkChange {
        let (queue, values) = (self.inbox, vec![(name.as_str().into(), *value)]);
        QueueBookmarkChange { queue, values }
    }

    fn publish(&mut self) {
        let token = self.node.token();
        let (key, value) = self.draw("k", token.0);
        let retained = (!self.node.once_in(4)).then(|| (key.clone(), value));
        let will = self.node.once_in(4).then(|| self.draw("w", token.0));
        let bookmark = self.node.once_in(8).then(|| self.draw("b", token.0));
        let extras = PublishExtras {
            retain: retained
                .as_ref()
                .map(|_| value.map_or(RetainChange::Clear, |_| RetainChange::Keep)),
            will: will.as_ref().map(|(client, value)| match value {
                Some(_) => WillChange::Store(client.as_str().into()),
                None => WillChange::Remove(client.as_str().into()),
            }),
            bookmarks: bookmark.as_ref().map(|it| self.bookmark_change(it)),
            user: "ann".into(),
            ..PublishExtras::default()
        };
        let (topology, mut route) = (self.node.engine().topology(), Route::default());
        let address = topology
            .scope(NAMESPACE)
            .address(TOPICS)
            .expect("predeclared");
        topology.route(address, &[&key], &(), &mut route);
        route.queues.extend(bookmark.as_ref().map(|_| self.inbox));
        let persistent = self.node.once_in(2);
        let publish = PublishCommand {
            token: Some(token),
            envelope: &Envelope {
                persistent,
                ..Envelope::new(Language(0), TOPICS, &key, self.node.now)
            },
            destinations: &Vec::from_iter(route.queues.into_iter().map(Destination::Queue)),
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let padding = vec![0; self.node.rng.below(3000) as usize];
        let native: [&[u8]; 2] = [&token.0.to_be_bytes(), &padding];
        (self.node.batch()).publish_with_extras(SESSION, publish, &[], extras, &native);
        let step = SimRetainedStep {
            inbox_messages: bookmark.is_some().into(),
            retained,
            will,
            bookmark,
            is_answered_when_durable: persistent,
            ..SimRetainedStep::default()
        };
        self.steps.insert(token, step);
    }

    /// Sends a command that is answered when it is durable.
    fn push(&mut self, token: Token, command: Command, mut step: SimRetainedStep) {
        self.node.batch().push(SESSION, command);
        step.is_answered_when_durable = true;
        self.steps.insert(token, step);
    }

    fn set_bookmark(&mut self) {
        let token = self.node.token();
        let bookmark = self.draw("b", token.0);
        let command = Command::SetQueueBookmarks {
            token,
            reply: BookmarkReply::WhenDurable,
            change: Box::new(self.bookmark_change(&bookmark)),
            accepted: Vec::new(),
        };
        let bookmark = Some(bookmark);
        self.push(
            token,
            command,
            SimRetainedStep {
                bookmark,
                ..SimRetainedStep::default()
            },
        );
    }

    fn remove_will(&mut self) {
        let (token, (client, _)) = (self.node.token(), self.draw("w", 0));
        let command = RetainedCommand::Remove {
            token: Some(token),
            set: RetainedSet::Wills(NAMESPACE),
            keys: RetainedKeys::One(client.as_str().into()),
        };
        let will = Some((client, None));
        self.push(
            token,
            command.into(),
            SimRetainedStep {
                will,
                ..SimRetainedStep::default()
            },
        );
    }

    /// Removes a binding and adds two. Sometimes the last change is refused, and so all are.
    fn rebind(&mut self) {
        let (token, is_refused) = (self.node.token(), self.node.once_in(3));
        let (old, shared) = (self.draw("d", 0).0, self.draw("d", 0).0);
        let unbind = TopologyChange::Unbind {
            source: "amq.direct".into(),
            target: BindingTargetName::Queue(INBOX.into()),
            key: old.as_str().into(),
            arguments: [].into(),
        };
        let (own, last) = (
            token.to_string(),
            if is_refused { "missing" } else { INBOX },
        );
        let changes = vec![
            unbind,
            bind("amq.direct", INBOX, &own),
            bind("amq.direct", last, &shared),
        ];
        let mut step = SimRetainedStep::default();
        if !is_refused {
            step.bindings = vec![(old, false), (own, true), (shared, true)];
        }
        self.push(token, Command::change_all(token, NAMESPACE, changes), step);
    }

    /// Its queue has the name of its token.
    fn subscribe(&mut self) {
        let token = self.node.token();
        let (session, name) = (SessionId(1 + token.0), token.to_string());
        let key = PATTERNS[self.node.rng.below(3) as usize];
        let spec = QueueSpec {
            owner: Some(session),
            ..QueueSpec::new(&*name, Durability::Volatile)
        };
        let changes = vec![TopologyChange::DeclareQueue(spec), bind(TOPICS, &name, key)];
        let copy = RetainedCopy {
            token: None,
            namespace: NAMESPACE,
            source: TOPICS.into(),
            queue: name.into(),
            key: key.into(),
            label: 0,
        };
        self.node
            .batch()
            .push(session, Command::change_all(token, NAMESPACE, changes));
        self.node
            .batch()
            .push(session, RetainedCommand::Copy(copy).into());
        let (pattern, received) = (Pattern::new(key), BTreeMap::new());
        self.subscribers.insert(
            session,
            SimSubscriber {
                pattern,
                token,
                received,
            },
        );
    }

    fn attach(&mut self, session: SessionId, queue: QueueId) {
        let attach = Command::Attach {
            token: self.node.token(),
            consumer: ConsumerId(session.0),
            queue,
            options: ConsumerOptions {
                ack_mode: AckMode::Auto,
                exclusivity: Exclusivity::Shared,
                priority: 0,
                filter: None,
                credit: Credit::Unlimited,
                start: StreamStart::Next,
                ack_timeout_ms: None,
            },
        };
        self.node.batch().push(session, attach);
    }

    fn check_events(&mut self) -> SimResult {
        for InternalEvent { event, records, .. } in std::mem::take(&mut self.node.events) {
            let (token, is_executed) = match event {
                Event::Stored { token, .. } => (token, true),
                Event::Done {
                    session,
                    token,
                    result,
                } if session != SESSION => {
                    if let Ok(CommandAnswer::Changes(answers)) = result
                        && let TopologyAnswer::QueueDeclared { id, .. } = answers[0]
                        && self
                            .subscribers
                            .get(&session)
                            .is_some_and(|it| it.token == token)
                    {
                        self.attach(session, id);
                    }
                    continue;
                }
                Event::Done {
                    token,
                    result: Ok(_),
                    ..
                } => (token, true),
                Event::Done {
                    token,
                    result: Err(Refusal::DiskFull | Refusal::NotFound { .. }),
                    ..
                } => (token, false),
                Event::Deliver(delivery) => {
                    self.check_delivery(delivery.session, &records[0])?;
                    continue;
                }
                other => return Err(format!("nobody expects {other:?}").into()),
            };
            if let Some(step) = self.steps.get_mut(&token) {
                step.answer = Some(is_executed);
            }
        }
        Ok(())
    }

    fn check_delivery(&mut self, session: SessionId, record: &[u8]) -> SimResult {
        let (envelope, number) = (
            Record::decode(record).expect("a record").envelope,
            number_in(record)?,
        );
        if envelope.copy_label.is_some() {
            self.counters.count("copied");
        }
        let subscriber = self.subscribers.get_mut(&session).expect("attached");
        let before = subscriber.received.insert(envelope.key.into(), number);
        ensure(
            before < Some(number) && subscriber.pattern.matches(envelope.key),
            || format!("{} has {number} after {before:?}", envelope.key),
        )
    }

    fn check_subscribers(&mut self) -> SimResult {
        // The second time, the consumers of new queues are attached.
        for _ in 0..2 {
            self.node.run_until_idle()?;
            self.check_events()?;
        }
        let is_quiet = self.steps.values().all(|step| step.answer.is_some());
        if !is_quiet || self.node.may_fail() || self.node.is_cluster() && !self.is_read_quietly()? {
            return Ok(());
        }
        let executed = self.steps.values().filter(|step| step.answer == Some(true));
        let state = executed.fold(self.base.clone(), |state, step| state.after(step));
        for subscriber in self.subscribers.values() {
            for (key, number) in state
                .retained
                .iter()
                .filter(|(key, _)| subscriber.pattern.matches(key))
            {
                let received = subscriber.received.get(key);
                ensure(received >= Some(number), || {
                    format!("{key} retains {number}, and {received:?} came")
                })?;
                self.counters.count("subscriber is current");
            }
        }
        Ok(())
    }

    /// A lead is idle while it waits for a record from its disk. Returns whether it waits for none in the end.
    fn is_read_quietly(&mut self) -> SimResult<bool> {
        self.node.run_until_idle()?;
        self.check_events()?;
        Ok(self.node.engine().node().awaited_records().is_empty())
    }

    /// Sends a command, and returns its answer with the records.
    fn ask(
        &mut self,
        command: impl FnOnce(Token) -> Command,
    ) -> SimResult<(CommandAnswer, Vec<Vec<u8>>)> {
        let asked = self.node.token();
        self.node.batch().push(SESSION, command(asked));
        for _ in 0..1000 {
            self.node.run_until_idle()?;
            let first = std::mem::take(&mut self.node.events).into_iter().next();
            if let Some(InternalEvent { event, records, .. }) = first {
                match event {
                    Event::Done {
                        token,
                        result: Ok(answer),
                        ..
                    } if token == asked => return Ok((answer, records)),
                    other => return Err(format!("a question is answered with {other:?}").into()),
                }
            }
        }
        Err(SimFailure::Violation("a question has no answer".into()))
    }

    fn list(&mut self, set: RetainedSet) -> SimResult<BTreeMap<String, u64>> {
        let (mut found, mut after) = (BTreeMap::new(), None);
        loop {
            let (keys, messages_max) = (RetainedKeys::All, 5);
            let read = |token| {
                RetainedCommand::Read {
                    token,
                    set,
                    keys,
                    after,
                    messages_max,
                }
                .into()
            };
            let (CommandAnswer::Retained(page), records) = self.ask(read)? else {
                return Err(SimFailure::Violation("a read has no page".into()));
            };
            for (item, record) in page.messages.iter().zip(&records) {
                found.insert(item.key.to_string(), number_in(record)?);
            }
            after = page.next;
            if after.is_none() {
                return Ok(found);
            }
        }
    }

    fn read_state(&mut self) -> SimResult<SimRetainedState> {
        let (queue, query) = (self.inbox, BookmarkQuery::After(None));
        let read = |token| Command::ReadQueueBookmarks {
            token,
            queue,
            query,
        };
        let (CommandAnswer::QueueBookmarks(bookmarks), _) = self.ask(read)? else {
            return Err(SimFailure::Violation("a read has no bookmarks".into()));
        };
        let node = self.node.engine().node();
        let topics = node
            .topology()
            .scope(NAMESPACE)
            .address(TOPICS)
            .expect("predeclared")
            .id;
        let bindings = node.topology().bindings_to(BindingTarget::Queue(queue));
        Ok(SimRetainedState {
            inbox_messages: node
                .queue_report(queue)
                .map_or(0, |it| it.status.messages()),
            bindings: bindings.iter().map(|it| it.spec.key.to_string()).collect(),
            bookmarks: bookmarks
                .iter()
                .map(|(name, value)| (name.to_string(), *value))
                .collect(),
            retained: self.list(RetainedSet::Address(topics))?,
            wills: self.list(RetainedSet::Wills(NAMESPACE))?,
        })
    }

    fn check_recovery(&mut self) -> SimResult {
        self.subscribers.clear();
        let found = self.read_state()?;
        let mut latest = BTreeSet::from([self.base.clone()]);
        let mut allowed = latest.clone();
        for step in self
            .steps
            .values()
            .filter(|step| step.answer != Some(false))
        {
            let executed = latest.iter().map(|state| state.after(step));
            let refused = latest.iter().filter(|_| step.answer.is_none()).cloned();
            latest = executed.chain(refused).collect();
            if step.is_answered_when_durable && step.answer.is_some() {
                allowed.clear();
            }
            allowed.extend(latest.iter().cloned());
        }
        ensure(allowed.contains(&found), || {
            format!(
                "{found:?} follows neither from {:?} nor from {:?}",
                self.base, self.steps
            )
        })?;
        if !latest.contains(&found) {
            self.counters.count("unsynced command lost");
        }
        (self.base, self.steps) = (found, BTreeMap::new());
        Ok(())
    }
}

fn bind(source: &str, queue: &str, key: &str) -> TopologyChange {
    TopologyChange::Bind {
        source: source.into(),
        target: BindingTargetName::Queue(queue.into()),
        key: key.into(),
        filter: None,
        arguments: [].into(),
    }
}

fn number_in(record: &[u8]) -> SimResult<u64> {
    let number = Record::decode(record)
        .ok()
        .and_then(|record| record.native.first_chunk());
    Ok(u64::from_be_bytes(
        *number.ok_or_else(|| "a record cannot be read".to_owned())?,
    ))
}

/// Every third seed has a cluster.
fn run(seed: u64, bug: InjectedBug) -> Result<SimCounters, String> {
    let setup = match seed % 3 {
        0 if bug == InjectedBug::NoBug => SimSetup::Cluster(ALL_DATA),
        _ => SimSetup::Single,
    };
    RetainedScenario::run(setup, seed, bug).map_err(|failure| format!("seed {seed}: {failure}"))
}

#[test]
fn random_scenarios() {
    let expected = [
        "change of the lead",
        "compacted",
        "copied",
        "crash",
        "lead",
        "subscriber is current",
        "unsynced command lost",
    ];
    run_all(0..12, &expected, "retained", |seed| {
        run(seed, InjectedBug::NoBug)
    });
}

#[test]
fn a_retained_message_that_is_confirmed_too_early_is_detected() {
    assert_detected(InjectedBug::EarlyConfirms, 2, 0..8, run);
}
