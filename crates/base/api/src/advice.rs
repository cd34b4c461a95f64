//! What an operator can do next, and what an action will do.
//!
//! The server chooses the values that fit its state. The command line prints their English text, and the console has
//! its own words for each of them, in both languages.

use serde::{Deserialize, Serialize};

/// Something that works in the present state. In a list, the safest is the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum NextStep {
    AwaitElection,
    StartMembers,
    /// Only a cluster that commits entries admits a new node.
    ReplaceMember,
    /// On the node that answers.
    TakeOver,
    TakeOverOnLearner,
    ForceRecover,
    /// On the members that store no entries.
    RepairMembers,
    /// On the members that have an alarm.
    FreeMembers,
    ConsumeQueues,
    RaiseMemoryLimit,
    /// The disk has more free space than its limit again.
    AwaitAlarmEnd,
    /// An operator has raised the alarm.
    ClearAlarm,
    /// A step of a newer server.
    #[serde(other)]
    Other,
}

/// What some clients see when another member becomes the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClientEffect {
    AmqpStays,
    /// Some members have other settings for AMQP 0-9-1 than the leader.
    AmqpClosesAtSome,
    RemotingStays,
    OthersReconnect,
    /// An effect of a newer server.
    #[serde(other)]
    Other,
}

impl NextStep {
    /// In English.
    pub fn text(self) -> &'static str {
        match self {
            NextStep::AwaitElection => "wait for the election, which takes seconds",
            NextStep::StartMembers => {
                "start the missing nodes with their data, or repair the network"
            }
            NextStep::ReplaceMember => {
                "if the data of a node is lost, replace it: start it with an empty data directory"
            }
            NextStep::TakeOver => {
                "if they stay stopped, run `troika cluster take-over` on this node; it can lose confirmed messages"
            }
            NextStep::TakeOverOnLearner => {
                "if they stay stopped, run `troika cluster take-over` on a learner; it can lose confirmed messages"
            }
            NextStep::ForceRecover => {
                "if they are lost for good, see `troika cluster force-recover`; it can lose confirmed messages"
            }
            NextStep::RepairMembers => {
                "free or repair the disks of the members that lag, and check their network"
            }
            NextStep::FreeMembers => "free memory or disk space on the members that have an alarm",
            NextStep::ConsumeQueues => "consume or purge the largest non-durable queues",
            NextStep::RaiseMemoryLimit => {
                "raise limits.memory_bytes, if the machine has the memory"
            }
            NextStep::AwaitAlarmEnd => "there is enough room again, so the alarm ends within 30 s",
            NextStep::ClearAlarm => {
                "an operator has raised this alarm; end it with rabbit_alarm:clear_alarm in `rabbitmqctl eval`, or \
                 restart the node"
            }
            NextStep::Other => "the server has advice that only a newer `troika` can show",
        }
    }
}

impl ClientEffect {
    /// In English.
    pub fn text(self) -> &'static str {
        match self {
            ClientEffect::AmqpStays => {
                "clients of AMQP 0-9-1 notice a pause and stay connected, with few exceptions"
            }
            ClientEffect::AmqpClosesAtSome => {
                "those at a node whose [amqp] or [interceptors] differ must connect again"
            }
            ClientEffect::RemotingStays => "clients of RocketMQ's remoting stay connected",
            ClientEffect::OthersReconnect => {
                "clients of JMS, AMQP 1.0, STOMP, MQTT, streams and gRPC must connect again, and lose their \
                 exclusive and temporary queues"
            }
            ClientEffect::Other => "there is an effect that only a newer `troika` can show",
        }
    }
}
