//! The verbs of scripts, and the names that scripts use.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{
    BranchCommand, Command, ConsumerOptions, Credit, DeleteCondition, Exclusivity, LeaseCommand,
    LeaseReceipt, OffsetBoundary, StreamStart, TakeOver,
};
use broker::event::CommandAnswer;
use broker::id::{
    ConsumerGroupId, ConsumerId, Durability, NamespaceId, PartitionId, Position, ReactorId,
    SessionId, Token,
};
use broker::message_group::GroupBy;
use broker::node::Retention;
use broker::offsets::{OffsetJump, OffsetOwner};
use broker::timeline::TimelineSettings;
use broker::topology::{
    AddressSpec, BindingTargetName, ConsumerGroupSpec, DeadLetter, DeadLetterStrategy,
    DeduplicationSpec, DelayedReturns, DispatchStart, HistorySpec, KeyRetention, KeyWindowSpec,
    NamespaceSpec, Overflow, PauseTarget, PolicyLayer, PolicyOptions, PolicySpec, PolicyTargets,
    QueueOptions, QueueSpec, QueueType, RemovalOptions, RetryDelay, ReturnOptions, Router,
    TopologyAnswer, TopologyChange, UnusedCondition,
};

use super::script_words::{ScriptWords, duration, equals, mode, number};
use super::test_node::{HeldMessage, START, SyncMode, TestNode, address, partitioned};
use super::{render, timelines};

/// The state of one script.
pub struct ScriptWorld {
    pub world: TestNode,
    sessions: Vec<String>,
    pub consumers: Vec<String>,
    pub queues: BTreeMap<u64, String>,
    pub groups: BTreeMap<String, ConsumerGroupId>,
    pub held: BTreeMap<(String, String), HeldMessage>,
    /// The receipts of each leased message, oldest first.
    pub receipts: BTreeMap<String, Vec<LeaseReceipt>>,
    pub pending_commands: BTreeMap<Token, String>,
    in_transaction: bool,
    /// The next verbs go into one command batch.
    is_one_batch: bool,
    /// Results of verbs that have no event.
    pub reports: Vec<String>,
}

impl ScriptWorld {
    pub fn new() -> ScriptWorld {
        ScriptWorld {
            world: TestNode::new(),
            sessions: Vec::new(),
            consumers: Vec::new(),
            queues: BTreeMap::new(),
            groups: BTreeMap::new(),
            held: BTreeMap::new(),
            receipts: BTreeMap::new(),
            pending_commands: BTreeMap::new(),
            in_transaction: false,
            is_one_batch: false,
            reports: Vec::new(),
        }
    }

    fn session(&mut self, words: &ScriptWords<'_>) -> SessionId {
        let name = words.value("session").unwrap_or("s1");
        // Reads count for timelines only if they come from a protocol.
        let protocol = u8::from(name == "client");
        SessionId::new(
            protocol,
            ReactorId::SINGLE,
            number(&mut self.sessions, name),
        )
    }

    fn consumer(&mut self, name: &str) -> ConsumerId {
        ConsumerId(number(&mut self.consumers, name))
    }

    pub fn partition(&self, text: &str) -> PartitionId {
        let (name, number) = text.split_once('/').expect("topic/number");
        let address = self
            .world
            .node
            .topology()
            .scope(self.world.namespace)
            .address(name)
            .map_or_else(Default::default, |a| a.id);
        PartitionId {
            address,
            number: number.parse().expect("a number"),
        }
    }

    pub fn ask(&mut self, session: SessionId, what: &str, command: impl FnOnce(Token) -> Command) {
        let token = self.world.ask(session, command);
        self.pending_commands.insert(token, what.into());
    }

    fn change(&mut self, session: SessionId, what: &str, change: TopologyChange) {
        let namespace = self.world.namespace;
        self.ask(session, what, |token| {
            Command::change(token, namespace, change)
        });
    }

    /// The names in the following lines are those of this namespace.
    fn enter_namespace(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        let name = words.plain[1];
        let spec = NamespaceSpec {
            queues_max: words.number("max-queues"),
            protected: words.has("protected"),
            ..NamespaceSpec::new(name)
        };
        let known = |world: &TestNode| world.node.topology().namespace(name).map(|found| found.id);
        if known(&self.world).is_none() || !words.named.is_empty() {
            self.world.done(session, |token| {
                Command::change(
                    token,
                    NamespaceId::DEFAULT,
                    TopologyChange::SetNamespace(spec),
                )
            });
        }
        self.world.namespace = known(&self.world).expect("just declared");
    }

    pub fn perform(&mut self, line: &str) {
        let words = ScriptWords::of(line);
        let session = self.session(&words);
        let plain = words.plain.clone();
        match plain[0] {
            "queue" => self.declare_queue(&words, session),
            "address" => {
                let router = match plain[2] {
                    "direct" => Router::Direct,
                    "fanout" => Router::Fanout,
                    "pattern" => Router::Pattern,
                    "headers" => Router::Headers,
                    "consistent-hash" => Router::ConsistentHash,
                    "modulus-hash" => Router::ModulusHash,
                    "random" => Router::Random,
                    "recent-history" => Router::RecentHistory,
                    "deduplicating" => Router::Deduplicating,
                    other => panic!("no router {other}"),
                };
                let change = TopologyChange::DeclareAddress(AddressSpec {
                    delay_property: words.value("delayed-by").map(Into::into),
                    history: words.number("keeps").map(|messages_max| HistorySpec {
                        messages_max,
                        skip_property: "skip".into(),
                    }),
                    deduplication: deduplication(&words),
                    ..address(plain[1], router)
                });
                self.change(session, line, change);
            }
            "topic" => {
                let count = words.number("partitions").expect("partitions=") as u32;
                let change = TopologyChange::SetPartitions(partitioned(plain[1], count));
                self.change(session, line, change);
            }
            "namespace" => self.enter_namespace(&words, session),
            "delete-namespace" => {
                let name = plain[1].into();
                self.change(session, line, TopologyChange::DeleteNamespace { name });
            }
            "delete-address" => {
                let (name, condition) = (plain[1].into(), UnusedCondition::NotRequired);
                let change = TopologyChange::DeleteAddress { name, condition };
                self.change(session, line, change);
            }
            "delete-if-empty" => {
                let target = match plain[1] {
                    "queue" => BindingTargetName::Queue(plain[2].into()),
                    _ => BindingTargetName::Address(plain[2].into()),
                };
                self.change(session, line, TopologyChange::DeleteIfEmpty(target));
            }
            "delete-queue" => {
                let (if_unused, if_empty) = (words.has("if-unused"), words.has("if-empty"));
                let condition = DeleteCondition {
                    if_unused,
                    if_empty,
                };
                let (namespace, name) = (self.world.namespace, plain[1].into());
                self.ask(session, line, |token| Command::DeleteQueue {
                    token,
                    namespace,
                    name,
                    condition,
                });
            }
            "bind" => {
                let target = match plain[2] {
                    "queue" => BindingTargetName::Queue(plain[3].into()),
                    _ => BindingTargetName::Address(plain[3].into()),
                };
                let change = TopologyChange::Bind {
                    source: plain[1].into(),
                    target,
                    key: words.value("key").unwrap_or("").into(),
                    filter: words.value("filter").map(equals),
                    arguments: [].into(),
                };
                self.change(session, line, change);
            }
            "rule" => self.world.add_rule(&words),
            "policy" => self.set_policy(&words, session, line),
            "delete-policy" => {
                let (name, layer) = (plain[1].into(), layer(&words));
                let change = TopologyChange::DeletePolicy { layer, name };
                self.change(session, line, change);
            }
            "group" => {
                let spec = ConsumerGroupSpec::new(plain[1], []);
                let change = TopologyChange::SetGroup(spec);
                let namespace = self.world.namespace;
                let result = self
                    .world
                    .done(session, |token| Command::change(token, namespace, change));
                if let Some(Ok(CommandAnswer::Topology(TopologyAnswer::GroupSet { id, .. }))) =
                    result
                {
                    self.groups.insert(plain[1].into(), id);
                }
            }
            "delete-group" => {
                let name = plain[1].into();
                let change = match words.has("keep-cursors") {
                    true => TopologyChange::RetireGroup { name },
                    false => TopologyChange::DeleteGroup { name },
                };
                self.change(session, line, change);
            }
            verb @ ("pause" | "unpause") => {
                let target = match words.has("group") {
                    true => PauseTarget::Group(plain[1].into()),
                    false => PauseTarget::Queue(plain[1].into()),
                };
                let is_paused = verb == "pause";
                self.change(
                    session,
                    line,
                    TopologyChange::SetPaused { target, is_paused },
                );
            }
            "publish" | "send" | "append" => self.publish(&words, session),
            "fill" => self.fill(&words, session),
            "consume" => self.consume(&words, session, line),
            "cancel" => {
                let consumer = self.consumer(plain[1]);
                self.ask(session, line, |token| Command::Detach { token, consumer });
            }
            "credit" => {
                let consumer = self.consumer(plain[1]);
                let credit = match (words.number("add"), words.number("set")) {
                    (Some(add), _) => Credit::Add(add as u32),
                    (None, Some(set)) => Credit::Set(set as u32),
                    (None, None) if words.has("none") => Credit::None,
                    (None, None) => Credit::Unlimited,
                };
                self.world
                    .commands
                    .push(session, Command::Credit { consumer, credit });
            }
            "fetch" => {
                let consumer = self.consumer(plain[1]);
                let count = plain[2].parse().expect("a number");
                self.world
                    .commands
                    .push(session, Command::Fetch { consumer, count });
            }
            "drain" => {
                let consumer = self.consumer(plain[1]);
                self.ask(session, line, |token| Command::Drain { token, consumer });
            }
            "watch-active" => {
                let consumer = self.consumer(plain[1]);
                self.world
                    .commands
                    .push(session, Command::WatchActive { consumer });
            }
            "get" => {
                let (queue, mode) = (self.world.queue(plain[1]), mode(&words));
                let holder = self.consumer("get");
                let ack_timeout_ms = words.time("ack-timeout");
                self.ask(session, line, |token| Command::Get {
                    token,
                    queue,
                    holder,
                    ack_mode: mode,
                    ack_timeout_ms,
                });
            }
            "settle" => self.settle(&words),
            "purge" => {
                let queue = self.world.queue(plain[1]);
                self.ask(session, line, |token| Command::Purge { token, queue });
            }
            "status" => {
                let queue = self.world.queue(plain[1]);
                self.ask(session, line, |token| Command::Status { token, queue });
            }
            verb @ ("await-demand" | "await-no-demand") => {
                let queue = self.world.queue(plain[1]);
                self.ask(session, line, |token| Command::AwaitDemand {
                    token,
                    queue,
                    has_demand: verb == "await-demand",
                });
            }
            "counters" => {
                let queue = self.world.queue(plain[1]);
                let report = self.world.node.queue_report(queue);
                self.reports.push(render::counters(report));
            }
            "timeline" => self
                .reports
                .extend(timelines::render(&self.world, plain[1])),
            "timelines" => self.world.record(TimelineSettings {
                records_sampled: words.has("sampled"),
                ..TimelineSettings::default()
            }),
            "drops" => self.reports.push(render::drops(&self.world.node)),
            "skip" => {
                let ms = duration(plain[1]);
                self.world.now = self.world.now.plus(ms);
                self.world.node.time_skipped(ms);
            }
            "trouble" => {
                let report = self.world.node.queue_report(self.world.queue(plain[1]));
                self.reports.push(render::trouble(report, self.world.now));
            }
            "deletions" => {
                let changes = std::mem::take(&mut self.world.changes);
                let deletions = changes.iter().filter(|change| change.messages > 0);
                self.reports.extend(deletions.map(render::deletion));
            }
            "list-delayed" => self.ask(session, line, |token| Command::ListDelayed {
                token,
                from: None,
                messages_max: 10,
            }),
            "guard-jobs" => self.guard_jobs(&words, session),
            "jobs-of" => self
                .reports
                .push(format!("jobs {}", self.world.node.jobs_of(plain[1]))),
            "job" => self.job(&words, session),
            "cancel-delayed" | "list-jobs" => self.scan_delayed(&words, session, line),
            "history" | "replay" | "replays" | "cancel-replay" | "shortage" => {
                self.history_verb(&words, session, line);
            }
            "recall" => self.recall(&words, session, line),
            "table" => {
                let reports = self.world.node.table_reports();
                let report = reports.iter().find(|table| table.name == plain[1]);
                let holders = report.expect("a table").usage.holders.iter();
                let holders = holders.map(|one| format!(" {}={}", one.name, one.held));
                self.reports
                    .push(format!("{line}:{}", String::from_iter(holders)));
            }
            "free-table" => {
                for mut command in self.world.node.table_freeing(plain[1], plain[2]) {
                    self.ask(session, line, |new| {
                        if let Command::Branch(branch) = &mut command
                            && let BranchCommand::Decide { token, .. } = &mut **branch
                        {
                            *token = new;
                        } else if let Command::Lease(lease) = &mut command
                            && let LeaseCommand::ForgetIdle { token, .. } = &mut **lease
                        {
                            *token = new;
                        }
                        command
                    });
                }
            }
            "recalls" => self
                .reports
                .push(format!("recalls {}", self.world.node.recall_marks())),
            "sizes" => {
                let queue = self.world.queue(plain[1]);
                let sizes = self.world.node.queue_sizes(queue);
                self.reports.push(render::sizes(sizes));
            }
            "held" => {
                let scope = self.world.node.topology().scope(self.world.namespace);
                let address = scope.address(plain[1]).expect("an address").id;
                let count = self.world.node.held_by(address);
                self.reports.push(format!("held {count}"));
            }
            "barrier" => self.ask(session, line, |token| Command::Barrier { token }),
            "begin" => {
                self.world.commands.begin(session);
                self.in_transaction = true;
            }
            "branch" => {
                self.begin_branch(&words, session);
                self.in_transaction = true;
            }
            "acknowledge" => self.acknowledge(&words, line),
            "decide" => self.decide(&words, session, line),
            "branches" => self.ask(session, line, |token| BranchCommand::List { token }.into()),
            "machine-version" => {
                let version = plain[1].parse().expect("a number");
                self.world.node.set_machine_version(version);
            }
            "commit" | "prepare" => {
                let token = self.world.token();
                self.pending_commands.insert(token, line.into());
                self.world.commands.commit(session, token);
                self.in_transaction = false;
            }
            "one-batch" => self.is_one_batch = true,
            "end-batch" => self.is_one_batch = false,
            "read" => self.read(&words, session),
            "take" | "peek" | "watch" | "ack" | "extend" | "progress" | "lease-limits" => {
                self.lease_verb(&words, session, line);
            }
            "went-back" => {
                let jump = OffsetJump::between(self.world.node.log_state().time(), self.world.now);
                if let Err(refusal) = self.world.node.jump_offsets(jump) {
                    self.reports.push(format!("refused {line}: {refusal}"));
                }
            }
            "skip-offsets" => {
                let owner = if plain[1].contains('/') {
                    OffsetOwner::Partition(self.partition(plain[1]))
                } else {
                    OffsetOwner::Stream(self.world.queue(plain[1]))
                };
                let to = Position(words.number("to").expect("to="));
                self.ask(session, line, |token| Command::SkipOffsets {
                    token,
                    owner,
                    to,
                });
            }
            "bounds" => {
                let partition = self.partition(plain[1]);
                self.ask(session, line, |token| Command::Bounds { token, partition });
            }
            "offset-at" => {
                let partition = self.partition(plain[1]);
                let time = START.plus(words.time("time").expect("time="));
                let side = if words.has("upper") {
                    OffsetBoundary::Upper
                } else {
                    OffsetBoundary::Lower
                };
                let command = |token| Command::OffsetAt {
                    token,
                    partition,
                    time,
                    boundary: side,
                };
                self.ask(session, line, command);
            }
            "cursor" => {
                let (group, partition) = (self.groups[plain[1]], self.partition(plain[2]));
                match words.number("offset").map(Position) {
                    Some(offset) => {
                        let command = Command::SetCursor {
                            group,
                            partition,
                            offset,
                        };
                        self.world.commands.push(session, command);
                    }
                    None => self.ask(session, line, |token| Command::Cursor {
                        token,
                        group,
                        partition,
                    }),
                }
            }
            "find" => {
                let held = self.world.records.volatile.len() as u64;
                let raw = words.number("raw").unwrap_or(held);
                let message = broker::id::MessageRef::from_u64(raw).expect("a name");
                self.ask(session, line, |token| Command::Find { token, message });
            }
            "search" => self.search(&words, session, line),
            "locate" => self.locate(&words, session, line),
            "watch-removals" => {
                let (namespace, is_on) = (NamespaceId::DEFAULT, !words.has("off"));
                self.world
                    .commands
                    .push(session, Command::WatchRemovals { namespace, is_on });
            }
            "hold" => self.world.commands.push(session, Command::Pause),
            "resume" => self.world.commands.push(session, Command::Resume),
            "end" => self
                .world
                .commands
                .push(session, Command::End { token: None }),
            "tick" => self.world.tick(duration(plain[1])),
            "alarm" => self.world.node.set_alarm(plain[1] == "on"),
            "disk" => self.world.node.disk_full(plain[1] == "full"),
            "sync" => self.world.sync(),
            "hold-sync" => self.world.durability = SyncMode::OnRequest,
            "auto-sync" => {
                self.world.durability = SyncMode::Immediate;
                self.world.sync();
            }
            "sync-some" => self.world.sync_some(plain[1].parse().expect("a number")),
            "checkpoint" => self.world.checkpoint(),
            "hold-loads" => self.world.held_loads = Some(Vec::new()),
            "load" => self.world.load_held(),
            "cold" => self.world.records.resident = Some(Default::default()),
            "retain" => self.world.retain(Retention {
                age_ms: words.time("age"),
                bytes_max: words.number("bytes"),
                keeps_unread: false,
            }),
            "crash" => {
                self.world.crash();
                self.consumers.clear();
            }
            "change-lead" => {
                self.world.change_lead();
                self.consumers.clear();
            }
            "stop" => {
                self.world.node.settle_marks();
                self.world.run();
                self.world.sync();
                self.world.crash();
                self.consumers.clear();
            }
            other => panic!("no verb {other}"),
        }
        if !self.in_transaction && !self.is_one_batch {
            self.world.run();
        }
    }

    fn declare_queue(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        let dead_letter = words.value("dead-letter").map(|target| DeadLetter {
            address: if target == "default" {
                "".into()
            } else {
                target.into()
            },
            key: words.value("dead-letter-key").map(Arc::from),
            persistent_only: words.has("persistent-only"),
            create_queue: words.has("create-queue"),
        });
        let options = QueueOptions {
            message_ttl_ms: words.time("ttl"),
            priority_max: words.number("max-priority").map(|max| max as u8),
            priority_default: words.number("default-priority").unwrap_or(0) as u8,
            returns: ReturnOptions {
                first: words.has("returned-first"),
                attempts_max: words.number("max-attempts").map(|max| max as i64),
                delay: retry_delay(words),
                ..ReturnOptions::default()
            }
            .into(),
            priority_min: 0,
            ack_timeout_is_error: false,
            idle_ms: words.time("idle"),
            dead_letter,
            single_active_consumer: words.has("single-active"),
            group_by: None,
            messages_max: words.number("max-length"),
            body_bytes_max: words.number("max-bytes"),
            pending_max: words.number("max-pending"),
            pending_keeps_persistent: false,
            overflow: overflow(words),
            age_ms_max: words.time("age"),
            deduplication: deduplication(words),
            dead_letter_strategy: dead_letter_strategy(words),
            history_ms: words.time("history"),
            history_bytes_max: words.number("history-bytes"),
            delivery_rate: None,
            dispatch_start: words.time("start-wait").map(|ms| DispatchStart {
                consumers: words.number("start-consumers").unwrap_or(0) as u32,
                wait_ms: ms as u32,
            }),
            ack_timeout_ms: None,
            removal: RemovalOptions {
                ignores_fallback: words.has("no-fallback"),
                drops_expired: words.has("drop-expired"),
                dead_letter_ttl_ms: words.time("dead-letter-ttl"),
                reports_overflow: words.has("report-overflow"),
                is_idle_only_if_empty: words.has("idle-if-empty"),
                ..RemovalOptions::default()
            }
            .unless_default(),
        };
        let durability = if words.has("volatile") || words.has("exclusive") {
            Durability::Volatile
        } else {
            Durability::Durable
        };
        let spec = QueueSpec {
            queue_type: match (words.has("stream"), words.has("quorum")) {
                (true, _) => QueueType::Stream,
                (false, true) => QueueType::Quorum,
                (false, false) => QueueType::Classic,
            },
            auto_delete: words.has("auto-delete"),
            owner: words.has("exclusive").then_some(session),
            options,
            ..QueueSpec::new(words.plain[1], durability)
        };
        let change = TopologyChange::DeclareQueue(spec);
        self.change(session, "queue", change);
    }

    fn set_policy(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let name = |word| words.value(word).map(Arc::from);
        let spec = PolicySpec {
            targets: PolicyTargets {
                queues: !words.has("addresses"),
                addresses: words.has("addresses"),
            },
            priority: words.number("priority").unwrap_or(0) as i64,
            options: PolicyOptions {
                message_ttl_ms: words.time("ttl"),
                idle_ms: words.time("idle"),
                messages_max: words.number("max-length"),
                body_bytes_max: words.number("max-bytes"),
                age_ms_max: words.time("age"),
                overflow: overflow(words),
                history_ms: words.time("history"),
                deduplication: deduplication(words),
                dead_letter_address: name("dead-letter"),
                dead_letter_key: name("dead-letter-key"),
                dead_letter_strategy: dead_letter_strategy(words),
                alternate: name("alternate"),
                delivery_rate: words.number("rate"),
                timeline: words.has("timeline"),
                group_by: words
                    .value("group-by")
                    .and_then(GroupBy::parse)
                    .map(Arc::new),
                attempts_max: words.number("max-attempts").map(|max| max as i64),
                ..PolicyOptions::default()
            },
            ..PolicySpec::new(words.plain[1], layer(words), words.plain[2])
        };
        self.change(session, line, TopologyChange::SetPolicy(spec));
    }

    fn consume(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let queue = self.world.queue(words.plain[1]);
        let consumer = self.consumer(words.plain[2]);
        let credit = match words.value("credit") {
            None | Some("unlimited") => Credit::Unlimited,
            Some("none") => Credit::None,
            Some(count) => Credit::Set(count.parse().expect("a number")),
        };
        let sharing = match words.value("sharing") {
            None => Exclusivity::Shared,
            Some("sole") => Exclusivity::Exclusive,
            Some("active") => Exclusivity::SingleActive(TakeOver::Never),
            Some("active-above") => Exclusivity::SingleActive(TakeOver::FromLowerPriority),
            Some("active-anyway") => Exclusivity::SingleActive(TakeOver::Always),
            Some(other) => panic!("no sharing {other}"),
        };
        let options = ConsumerOptions {
            ack_mode: mode(words),
            exclusivity: sharing,
            priority: words
                .value("priority")
                .map_or(0, |p| p.parse().expect("a number")),
            filter: words.value("filter").map(equals),
            credit,
            start: words.value("start").map_or(StreamStart::Next, start),
            ack_timeout_ms: words.time("ack-timeout"),
        };
        self.ask(session, line, |token| Command::Attach {
            token,
            consumer,
            queue,
            options,
        });
    }
}

/// Parses an offset, a time such as `10s` after the start, or a name.
fn start(text: &str) -> StreamStart {
    match text {
        "first" => StreamStart::First,
        "last" => StreamStart::Last,
        _ => match text.parse() {
            Ok(offset) => StreamStart::Offset(Position(offset)),
            Err(_) => StreamStart::Time(START.plus(duration(text))),
        },
    }
}

fn retry_delay(words: &ScriptWords<'_>) -> RetryDelay {
    RetryDelay {
        returns: words.value("delay-returns").map(|value| match value {
            "all" => DelayedReturns::All,
            "failed" => DelayedReturns::Failed,
            "not-failed" => DelayedReturns::NotFailed,
            other => panic!("no returns {other}"),
        }),
        min_ms: words.time("min-delay"),
        max_ms: words.time("max-delay"),
    }
}

fn dead_letter_strategy(words: &ScriptWords<'_>) -> Option<DeadLetterStrategy> {
    let keeps = words.has("keep-dead-letters");
    keeps.then_some(DeadLetterStrategy::AtLeastOnce)
}

fn overflow(words: &ScriptWords<'_>) -> Option<Overflow> {
    words.value("overflow").map(|value| match value {
        "drop" => Overflow::DropHead,
        "refuse" => Overflow::Refuse,
        "dead-letter" => Overflow::RefuseAndDeadLetter,
        other => panic!("no overflow {other}"),
    })
}

/// `unique-by` names the property. With `keys-max` or `key-ttl`, the keys outlive their messages.
fn deduplication(words: &ScriptWords<'_>) -> Option<Arc<DeduplicationSpec>> {
    let property = words.value("unique-by")?.into();
    let (keys_max, ttl_ms) = (words.number("keys-max"), words.time("key-ttl"));
    let retention = match (keys_max, ttl_ms) {
        (None, None) => KeyRetention::WhileQueued,
        _ => KeyRetention::Window(KeyWindowSpec {
            keys_max: keys_max.unwrap_or(DeduplicationSpec::KEYS_MAX),
            ttl_ms,
            ttl_property: Some("key-ttl".into()),
        }),
    };
    Some(Arc::new(DeduplicationSpec {
        property,
        retention,
    }))
}

fn layer(words: &ScriptWords<'_>) -> PolicyLayer {
    match words.has("operator") {
        true => PolicyLayer::Operator,
        false => PolicyLayer::User,
    }
}
