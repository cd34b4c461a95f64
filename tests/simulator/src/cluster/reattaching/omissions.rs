//! Takes one rule away from the workers and the leader, mostly by changing the frames between them.

use std::collections::BTreeMap;

use broker::command_batch::{Command, Credit, PortableCommand, StreamStart};
use broker::id::{ConsumerId, Index, ReactorId, SessionId};
use broker::topology::TopologyChange;
use broker::workers::HeldDeliveries;
use reattach::frame::{CoreNews, KnownConsumer, Step, ToCore, ToWorker};
use reattach::topology::{TopologyNews, TopologyRequest, UrgentNews};

use super::super::T;

/// The rule that is missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Omission {
    ExecutedPublishesAreNoted,
    RefusedPublishesAreNoted,
    OtherPublishesAreSentAgain,
    DeliveriesStayHeld,
    AcksAreRepeated,
    RequeuesAreNotClaimed,
    ConsumersAreAttached,
    CreditRemains,
    ActiveConsumerStays,
    StreamsContinue,
    TemporaryQueuesKeepMessages,
    AbandonedQueuesAreDeleted,
    NotedHandOffsAreRepeated,
    ReceivedHandOffsAreKnown,
    HandOffsStayHeld,
    RequestsAreRepeated,
    LeadWaits,
    LeasesLapse,
    LeaseHoldersAreWarned,
}

impl Omission {
    pub const ALL: [Omission; 19] = [
        Omission::ExecutedPublishesAreNoted,
        Omission::RefusedPublishesAreNoted,
        Omission::OtherPublishesAreSentAgain,
        Omission::DeliveriesStayHeld,
        Omission::AcksAreRepeated,
        Omission::RequeuesAreNotClaimed,
        Omission::ConsumersAreAttached,
        Omission::CreditRemains,
        Omission::ActiveConsumerStays,
        Omission::StreamsContinue,
        Omission::TemporaryQueuesKeepMessages,
        Omission::AbandonedQueuesAreDeleted,
        Omission::NotedHandOffsAreRepeated,
        Omission::ReceivedHandOffsAreKnown,
        Omission::HandOffsStayHeld,
        Omission::RequestsAreRepeated,
        Omission::LeadWaits,
        Omission::LeasesLapse,
        Omission::LeaseHoldersAreWarned,
    ];

    /// The first violation must have one of these texts.
    pub fn symptoms(self) -> &'static [&'static str] {
        match self {
            Omission::ExecutedPublishesAreNoted => &["is delivered again", "refus"],
            Omission::RefusedPublishesAreNoted => &["of limited is lost"],
            Omission::OtherPublishesAreSentAgain | Omission::TemporaryQueuesKeepMessages => {
                &["is lost"]
            }
            Omission::DeliveriesStayHeld => &["is delivered again"],
            Omission::AcksAreRepeated => &["messages are left"],
            Omission::RequeuesAreNotClaimed => &["messages are left", "is lost"],
            Omission::ConsumersAreAttached => {
                &["is lost", "messages are left", "is returned", "NOT_FOUND"]
            }
            Omission::CreditRemains => &["more than its prefetch"],
            Omission::ActiveConsumerStays => &["second active consumer"],
            Omission::StreamsContinue => &["of stream is lost"],
            Omission::AbandonedQueuesAreDeleted => &["is left"],
            Omission::ReceivedHandOffsAreKnown => &["is delivered again"],
            Omission::NotedHandOffsAreRepeated | Omission::HandOffsStayHeld => &["is lost"],
            Omission::RequestsAreRepeated => &["waits for"],
            Omission::LeadWaits => &["closed without need"],
            Omission::LeasesLapse | Omission::LeaseHoldersAreWarned => {
                &["is returned", "NOT_FOUND", "of fan-out is lost"]
            }
        }
    }
}

/// The last requeue of each worker. It outlasts the trunk that has carried it.
pub(super) type LastRequeues = BTreeMap<Option<ReactorId>, (SessionId, HeldDeliveries)>;

/// Of one worker.
#[derive(Default)]
pub(super) struct Tampering {
    /// Its next commands are those that it repeats.
    is_repeating: bool,
    registered: Option<ReactorId>,
    /// The last one that it has not got.
    warning: u64,
}

impl Tampering {
    pub fn toward_worker(&mut self, bytes: Vec<u8>, omitted: Option<Omission>) -> Vec<u8> {
        let Some(omitted) = omitted else { return bytes };
        let mut frame = ToWorker::decode(&bytes).expect("the core has written it");
        if let CoreNews::Open { notes, .. } = &mut frame.news {
            match omitted {
                Omission::ExecutedPublishesAreNoted => *notes = Default::default(),
                Omission::RefusedPublishesAreNoted => notes.unstored.clear(),
                Omission::OtherPublishesAreSentAgain => notes.through += 1_000,
                _ => {}
            }
        }
        if let (CoreNews::Repeat(numbers), Omission::NotedHandOffsAreRepeated) =
            (&mut frame.news, omitted)
        {
            numbers.clear();
        }
        if let (CoreNews::Topology(TopologyNews::Lease { until, .. }), Omission::LeasesLapse) =
            (&mut frame.news, omitted)
        {
            *until += 100 * T;
        }
        if omitted == Omission::LeaseHoldersAreWarned {
            self.hide_warning(&mut frame.news);
        }
        frame.encode()
    }

    /// The worker keeps its lease, and its next request passes for the answer to the warning.
    fn hide_warning(&mut self, news: &mut CoreNews<'_>) {
        match news {
            CoreNews::Urgent(UrgentNews::Warning(number)) => {
                self.warning = *number;
                let (through, changes) = (Index(0), Vec::new());
                *news = CoreNews::Urgent(UrgentNews::Missed { through, changes });
            }
            CoreNews::Topology(TopologyNews::Lease { warning, .. }) => *warning = 0,
            _ => {}
        }
    }

    pub fn toward_core(
        &mut self,
        bytes: Vec<u8>,
        omitted: Option<Omission>,
        requeues: &mut LastRequeues,
    ) -> Vec<u8> {
        let Some(omitted) = omitted else { return bytes };
        let mut frame = ToCore::decode(&bytes).expect("the worker has written it");
        match &mut frame {
            ToCore::Sessions {
                consumers, held, ..
            } => {
                self.is_repeating = true;
                consumers
                    .iter_mut()
                    .for_each(|it| change_consumer(it, omitted));
                match omitted {
                    Omission::DeliveriesStayHeld => held.clear(),
                    Omission::RequeuesAreNotClaimed => {
                        held.extend(requeues.remove(&self.registered))
                    }
                    Omission::ConsumersAreAttached => consumers.clear(),
                    _ => {}
                }
            }
            ToCore::Commands { commands, .. } => {
                let is_repeating = std::mem::take(&mut self.is_repeating);
                commands.retain_mut(|(session, command)| match command {
                    PortableCommand::Publish { .. } => true,
                    PortableCommand::Other(command) => {
                        change_command(*session, command, omitted, requeues);
                        !is_repeating || is_repeated(command, omitted)
                    }
                });
            }
            ToCore::Topology(TopologyRequest::Renew { warning, .. }) => {
                *warning = self.warning.max(*warning);
            }
            ToCore::HandOffs(table) => match omitted {
                Omission::ReceivedHandOffsAreKnown => table.received.clear(),
                Omission::HandOffsStayHeld => table.copies.clear(),
                _ => {}
            },
            ToCore::Hello { registration, .. } => {
                self.registered = registration.map(|it| it.worker)
            }
            ToCore::Repeated { .. }
            | ToCore::Drained
            | ToCore::Reports(_)
            | ToCore::Topology(_) => {}
        }
        frame.encode()
    }
}

fn change_command(
    session: SessionId,
    command: &mut Command,
    omitted: Omission,
    requeues: &mut LastRequeues,
) {
    match command {
        Command::Settle {
            queue,
            positions,
            outcome,
        } if outcome.requeues() => {
            let held = HeldDeliveries {
                queue: *queue,
                consumer: ConsumerId(0),
                ack_timeout_ms: None,
                positions: positions.as_slice().into(),
            };
            requeues.insert(session.worker(), (session, held));
        }
        Command::Change { change, .. } if omitted == Omission::AbandonedQueuesAreDeleted => {
            // Then the log does not know it as a temporary queue. Its last consumer still deletes it.
            // Only the queue of a subscriber, whose name ends with its number, is left by its last consumer.
            if let TopologyChange::DeclareQueue(spec) = &mut **change
                && spec.name.matches('-').count() == 1
            {
                spec.durability = broker::id::Durability::Durable;
            }
        }
        _ => {}
    }
}

fn is_repeated(command: &Command, omitted: Omission) -> bool {
    match command {
        Command::Settle { outcome, .. } => {
            omitted != Omission::AcksAreRepeated || outcome.requeues()
        }
        Command::Change { .. } | Command::Attach { .. } | Command::Detach { .. } => {
            omitted != Omission::RequestsAreRepeated
        }
        _ => true,
    }
}

fn change_consumer(known: &mut KnownConsumer, omitted: Omission) {
    match omitted {
        Omission::CreditRemains if matches!(known.options.credit, Credit::Set(_)) => {
            known.options.credit = Credit::Set(6);
        }
        Omission::ActiveConsumerStays => {
            let Step { lead, number } = known.attached;
            let (lead, number) = (Index(u64::MAX - lead.0), u64::MAX - number);
            (known.attached, known.activated) = (Step { lead, number }, None);
        }
        Omission::StreamsContinue => known.options.start = StreamStart::Next,
        _ => {}
    }
}
