//! All that is done without a user's right, each with its reason.

use broker::command_batch::{AckMode, BranchCommand, Command};
use broker::retained::{RetainedCommand, RetainedSet};
use broker::topology::TopologyChange;
use declarations::forbidden::Forbidden;
use declarations::mqtt_queues::MqttQueue;

use super::{ChangePermit, PermittedCommand, Rights, SendPermit};
use crate::frontend::Context;

/// Why a front end gives a command for which it shows no right.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exception {
    /// A session settles deliveries that it holds, or asks for one more for a consumer that it has. The right was
    /// checked when the consumer was attached, and in each review. A client names only its own tags, never a position.
    HeldDelivery,
    /// The objects are known only from the answer. The front end shows nothing of it before
    /// [`Rights::check_message`] or [`Rights::check`].
    CheckedAnswer,
    /// RocketMQ's statistics count the delayed messages of all topics. The answers have only numbers.
    DelayCounts,
    /// The broker measures queues, applies its policies and removes its outdated parameters. No client chooses the
    /// objects.
    Housekeeping,
    /// The broker publishes events and traces to its own exchanges. Binding to these needs the right to read them.
    Observation,
    /// A retroactive subscriber gets retained messages and copies from other subscriptions, but only of the topics that
    /// it may read.
    Recovery,
    /// RocketMQ's transactions wait in the broker's own topics. The right for the real topic was checked at the send,
    /// and again at the decision.
    HalfMessages,
    /// A network bridge records which messages it has received, under a name that the broker chooses.
    NetworkState,
    /// The bridge of a migration, which only an administrator defines, gives the source's durable subscriptions their
    /// queues here.
    MigratedSubscriptions,
    /// A shovel or an upstream has no user: an operator on the machine or an import has defined it. Only
    /// [`LinkRights`](super::LinkRights) may use it.
    OperatorBridge,
    /// Bridges record their progress, remove a shovel that is complete, await the demand of federated queues, and name
    /// the cluster. No definition chooses the objects.
    BridgeState,
    /// The MQTT front end removes shared subscriptions without members, and sessions that end with their connection.
    /// The right for that was checked when their expiry was set. It also applies the settings to stored sessions, and
    /// removes the bookmarks that it has set for the copying of retained messages. It names only its own queues.
    SessionUpkeep,
    /// A will outlasts its connection. The right to send it was checked when it was stored, and the front end checks it
    /// again when the will is due.
    Wills,
}

/// Why a user needs no permission for the name of a queue or address. [`Rights`] finds these itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Waiver {
    /// Replies go to a JMS temporary destination, so whoever knows its name may send to it. Only its connection may
    /// read or remove it.
    TemporaryDestination { is_own: bool },
    /// The broker has named the queue for this connection: for direct replies, or for a subscriber of topics. Each of
    /// its bindings needs a right.
    OwnQueue,
    /// The broker has named the queue for a durable subscription. The rights for its topics count, and its owner.
    DurableSubscription,
    /// The broker has named the queue for a shared subscription of MQTT. The right for its filter counts.
    SharedSubscription,
}

impl Exception {
    /// # Panics
    /// If the reason does not hold for such a command.
    #[inline]
    pub fn permit(self, command: Command) -> PermittedCommand {
        assert!(self.covers(&command), "{self:?} is no reason for a command");
        PermittedCommand(command)
    }

    /// # Panics
    /// If the reason does not hold for sends.
    pub fn permit_send(self) -> SendPermit {
        match self {
            Exception::Observation
            | Exception::Recovery
            | Exception::HalfMessages
            | Exception::Wills
            | Exception::OperatorBridge => SendPermit::ANYWHERE,
            Exception::BridgeState
            | Exception::HeldDelivery
            | Exception::CheckedAnswer
            | Exception::DelayCounts
            | Exception::Housekeeping
            | Exception::SessionUpkeep
            | Exception::MigratedSubscriptions
            | Exception::NetworkState => panic!("{self:?} is no reason for a send"),
        }
    }

    /// For a change that waits for its turn.
    pub fn permit_later(self) -> ChangePermit {
        ChangePermit::of_exception(self)
    }

    #[inline]
    fn covers(self, command: &Command) -> bool {
        use TopologyChange as Change;
        let change = match command {
            Command::Change { change, .. } => Some(&**change),
            _ => None,
        };
        match self {
            Exception::HeldDelivery => match command {
                Command::Branch(command) => matches!(**command, BranchCommand::Acknowledge { .. }),
                other => matches!(other, Command::Settle { .. } | Command::Get { .. }),
            },
            Exception::DelayCounts => matches!(
                command,
                Command::OffsetAt { .. } | Command::Bounds { .. } | Command::Figures { .. }
            ),
            Exception::CheckedAnswer => matches!(
                command,
                Command::Find { .. } | Command::Locate { .. } | Command::ListCursors { .. }
            ),
            Exception::Housekeeping => {
                matches!(
                    command,
                    Command::Status { .. }
                        | Command::Measure { .. }
                        | Command::WatchRemovals { .. }
                        | Command::WatchJobs { .. }
                        | Command::GuardJobs(_)
                ) || matches!(
                    change,
                    Some(
                        Change::DeclareQueue(_)
                            | Change::ConfigureQueue(_)
                            | Change::SetParameter { .. }
                            | Change::DeleteParameter { .. }
                    )
                )
            }
            Exception::Observation => false,
            Exception::SessionUpkeep => match (command, change) {
                (Command::DeleteQueue { name, .. }, _)
                | (_, Some(Change::DeleteQueue { name })) => MqttQueue::of(name).is_some(),
                (_, Some(Change::ConfigureQueue(spec))) => MqttQueue::of(&spec.name).is_some(),
                (
                    Command::SetQueueBookmarks {
                        change, accepted, ..
                    },
                    _,
                ) => accepted.is_empty() && change.values.iter().all(|(_, value)| value.is_none()),
                _ => false,
            },
            Exception::Recovery => match command {
                Command::Attach { options, .. } => options.ack_mode == AckMode::Browse,
                Command::Retained(command) => {
                    matches!(
                        **command,
                        RetainedCommand::Read {
                            set: RetainedSet::Address(_),
                            ..
                        }
                    )
                }
                _ => false,
            },
            Exception::HalfMessages => {
                matches!(
                    command,
                    Command::Find { .. }
                        | Command::Read { .. }
                        | Command::Bounds { .. }
                        | Command::Cursor { .. }
                        | Command::SetCursor { .. }
                ) || matches!(change, Some(Change::SetGroup(_)))
            }
            Exception::NetworkState => {
                matches!(command, Command::Bookmark(_) | Command::ReadBookmark { .. })
                    || matches!(change, Some(Change::Component(_)))
            }
            Exception::MigratedSubscriptions => matches!(command, Command::ChangeAll { .. }),
            Exception::OperatorBridge => true,
            Exception::Wills => matches!(command, Command::Retained(command) if matches!(
                **command,
                RetainedCommand::Read { set: RetainedSet::Wills(_), .. }
                    | RetainedCommand::Remove { set: RetainedSet::Wills(_), .. }
            )),
            Exception::BridgeState => {
                matches!(
                    command,
                    Command::Bookmark(_)
                        | Command::ReadBookmark { .. }
                        | Command::AwaitDemand { .. }
                ) || matches!(
                    change,
                    Some(Change::Component(_) | Change::SetParameter { .. })
                )
            }
        }
    }
}

/// Either source of proofs, for code that serves both.
#[derive(Clone, Copy)]
pub enum PermitSource<'a> {
    User(&'a Rights),
    Exception(Exception),
}

impl PermitSource<'_> {
    pub fn permit(self, command: Command, cx: &Context<'_>) -> Result<PermittedCommand, Forbidden> {
        match self {
            PermitSource::User(rights) => rights.permit(command, cx),
            PermitSource::Exception(exception) => Ok(exception.permit(command)),
        }
    }
}

impl<'a> From<&'a Rights> for PermitSource<'a> {
    fn from(rights: &'a Rights) -> PermitSource<'a> {
        PermitSource::User(rights)
    }
}

impl From<Exception> for PermitSource<'_> {
    fn from(exception: Exception) -> Self {
        PermitSource::Exception(exception)
    }
}
