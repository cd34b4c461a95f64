//! Who may use, purge and delete a queue, and the commands that do so. Clients and operators share
//! these rules. The caller checks permissions, and words the refusal.
//!
//! | | client | operator |
//! |---|---|---|
//! | use or purge of another connection's exclusive queue | refused | allowed |
//! | deletion of such a queue | refused | refused, by the broker |
//! | conditions of a deletion, quorum queue | refused, as by RabbitMQ | checked |
//! | conditions of a deletion, stream | ignored, as by RabbitMQ | checked |
//! | purge of a stream | refused | refused |

use std::sync::Arc;

use broker::command_batch::{Command, DeleteCondition};
use broker::id::{SessionId, Token};
use broker::topology::{Queue, QueueType, TopologyScope};

use super::error::{self, AmqpError};
use super::stream;

/// Who asks for a change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeRequester {
    Operator,
    /// An AMQP connection, from the network or of the HTTP API.
    Client(SessionId),
}

/// Why a queue cannot be used, purged or deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QueueRefusal {
    Missing,
    /// The queue is exclusive to another connection.
    Locked,
    /// The messages of a stream cannot be removed.
    Stream,
    /// A deletion of a quorum queue has this flag.
    Conditional(&'static str),
}

impl ChangeRequester {
    /// Finds a queue that the requester may use.
    pub fn queue<'t>(
        self,
        names: TopologyScope<'t>,
        name: &str,
    ) -> Result<&'t Arc<Queue>, QueueRefusal> {
        let queue = names.queue(name).ok_or(QueueRefusal::Missing)?;
        match (self, queue.spec.owner) {
            (ChangeRequester::Client(session), Some(owner)) if owner != session => {
                Err(QueueRefusal::Locked)
            }
            (ChangeRequester::Client(_) | ChangeRequester::Operator, _) => Ok(queue),
        }
    }

    /// Finds a queue whose messages the requester may remove.
    pub fn emptiable_queue<'t>(
        self,
        names: TopologyScope<'t>,
        name: &str,
    ) -> Result<&'t Arc<Queue>, QueueRefusal> {
        let queue = self.queue(names, name)?;
        match queue.spec.queue_type {
            QueueType::Classic | QueueType::Quorum => Ok(queue),
            QueueType::Stream => Err(QueueRefusal::Stream),
        }
    }

    /// The command that purges a queue.
    pub fn purge(
        self,
        names: TopologyScope<'_>,
        name: &str,
    ) -> Result<impl FnOnce(Token) -> Command + Send + use<>, QueueRefusal> {
        let queue = self.emptiable_queue(names, name)?.id;
        Ok(move |token| Command::Purge { token, queue })
    }

    /// The command that deletes a queue.
    pub fn deletion(
        self,
        names: TopologyScope<'_>,
        name: &str,
        asked: DeleteCondition,
    ) -> Result<impl FnOnce(Token) -> Command + Send + use<>, QueueRefusal> {
        let spec = &self.queue(names, name)?.spec;
        let condition = self.condition(spec.queue_type, asked)?;
        let (namespace, name) = (names.namespace(), Arc::clone(&spec.name));
        Ok(move |token| Command::DeleteQueue {
            token,
            namespace,
            name,
            condition,
        })
    }

    /// The condition that the broker checks.
    fn condition(
        self,
        queue_type: QueueType,
        asked: DeleteCondition,
    ) -> Result<DeleteCondition, QueueRefusal> {
        if self == ChangeRequester::Operator {
            return Ok(asked);
        }
        match queue_type {
            QueueType::Quorum if asked.if_unused => Err(QueueRefusal::Conditional("if-unused")),
            QueueType::Quorum if asked.if_empty => Err(QueueRefusal::Conditional("if-empty")),
            QueueType::Classic | QueueType::Quorum => Ok(asked),
            QueueType::Stream => Ok(DeleteCondition::default()),
        }
    }
}

impl QueueRefusal {
    /// In RabbitMQ's words.
    pub fn to_error(self, name: &str) -> AmqpError {
        match self {
            QueueRefusal::Missing => AmqpError::no_queue(name),
            QueueRefusal::Locked => AmqpError::locked(name),
            QueueRefusal::Stream => stream::unsupported("queue.purge", name),
            QueueRefusal::Conditional(flag) => AmqpError::not_implemented(format!(
                "cannot delete {}. queue.delete operations with {flag} flag set are not supported \
                 by quorum queues",
                error::queue(name)
            )),
        }
    }
}
