//! The methods that wait for answers of the broker, at most one per channel.

use std::collections::BTreeMap;
use std::sync::Arc;

use amqp::Method;
use broker::command_batch::{AckMode, Command};
use broker::id::{ConsumerId, Token};
use broker::topology::QueueType;
use declarations::rabbitmq::exchange::ExchangeDeclaration;
use declarations::rabbitmq::queue::QueueDeclaration;

use crate::connection::MethodRef;
use crate::declaring::SeriesFrame;
use crate::revocation::Revocations;
use crate::token::AmqpToken;
use crate::transaction::HeldSettlement;

/// A method that waits for answers. Until all of them have arrived, the channel's input waits.
pub(crate) struct PendingMethod {
    /// Tokens of the channel from this one on belong to the method; answers to earlier ones are
    /// ignored.
    pub first: Token,
    pub unanswered: u32,
    pub method: MethodRef,
    pub continuation: AmqpContinuation,
}

/// What to do with the answer.
pub(crate) enum AmqpContinuation {
    /// Earlier publishes are stored; now send the command itself.
    AfterPublishes {
        /// See [`UnstoredPublishes::mark_stored`].
        published: u64,
        continuation: Box<AmqpContinuation>,
        command: Box<dyn FnOnce(Token) -> Command + Send>,
    },
    DeclareExchange {
        declaration: ExchangeDeclaration,
        nowait: bool,
    },
    DeleteExchange {
        nowait: bool,
    },
    /// Send this answer, which has no fields.
    Answer {
        answer: Method<'static>,
        nowait: bool,
    },
    DeclareQueue {
        declaration: Box<QueueDeclaration>,
        nowait: bool,
    },
    /// The parked frames of a [series](crate::declaring).
    Series(Vec<SeriesFrame>),
    /// Message and consumer counts for declare-ok.
    CountQueue {
        name: Arc<str>,
        nowait: bool,
    },
    DeleteQueue {
        nowait: bool,
        /// Tags of the channel's own consumers that the deletion cancelled. The client is notified
        /// after delete-ok.
        cancelled: Vec<Box<str>>,
    },
    Purge {
        name: Arc<str>,
        nowait: bool,
    },
    /// The queue for direct replies was created; now consume from it.
    DeclareReplyQueue {
        name: Arc<str>,
        tag: Box<str>,
        nowait: bool,
    },
    Consume {
        consumer: ConsumerId,
        nowait: bool,
    },
    Cancel {
        consumer: ConsumerId,
        tag: Box<str>,
        nowait: bool,
    },
    Get {
        mode: AckMode,
        queue_type: QueueType,
    },
    Commit {
        settlements: Vec<HeldSettlement>,
        has_messages: bool,
    },
    /// Nothing: the channel only waits.
    Barrier,
    /// Only a refusal has an effect.
    Checked,
    /// No more deliveries are on their way to a closed channel; now detach its consumers.
    EndChannel,
    /// The client closed a channel; send close-ok.
    CloseChannel,
    /// The front end closed a channel.
    DetachChannel,
    /// The client closed the connection.
    CloseConnection,
}

impl AmqpContinuation {
    /// The queue that declare-ok will name.
    pub fn declared_queue(&self) -> Option<&Arc<str>> {
        match self {
            AmqpContinuation::DeclareQueue { declaration, .. } => Some(&declaration.name),
            AmqpContinuation::CountQueue { name, .. } => Some(name),
            _ => None,
        }
    }
}

/// The pending methods of a connection, by channel; 0 is the connection itself.
#[derive(Default)]
pub(crate) struct PendingMethods {
    methods: BTreeMap<u16, PendingMethod>,
    /// No channel waits for these.
    pub revocations: Revocations,
    last_number: u64,
}

impl PendingMethods {
    /// A token for a command of this channel.
    pub fn new_token(&mut self, channel: u16) -> Token {
        self.last_number += 1;
        AmqpToken::command(channel, self.last_number)
    }

    /// The method's channel must not have another one.
    pub fn insert(&mut self, pending: PendingMethod) {
        let before = self.methods.insert(pending.method.channel, pending);
        debug_assert!(before.is_none(), "a waiting channel handles no method");
    }

    pub fn contains(&self, channel: u16) -> bool {
        self.methods.contains_key(&channel)
    }

    /// Counts an answer. Returns the method if it was the last one.
    pub fn answered(&mut self, channel: u16, token: Token) -> Option<PendingMethod> {
        let pending = self.methods.get_mut(&channel)?;
        if token < pending.first {
            return None;
        }
        pending.unanswered -= 1;
        if pending.unanswered > 0 {
            return None;
        }
        self.methods.remove(&channel)
    }

    /// Whether the channel waits for the commit of published messages.
    pub fn is_committing_messages(&self, channel: u16) -> bool {
        let pending = self.methods.get(&channel);
        pending.is_some_and(|pending| {
            let commit = &pending.continuation;
            matches!(
                commit,
                AmqpContinuation::Commit {
                    has_messages: true,
                    ..
                }
            )
        })
    }

    /// The tags to extend while this channel deletes a queue.
    pub fn cancelled_by_deletion(&mut self, channel: u16) -> Option<&mut Vec<Box<str>>> {
        match &mut self.methods.get_mut(&channel)?.continuation {
            AmqpContinuation::DeleteQueue { cancelled, .. } => Some(cancelled),
            _ => None,
        }
    }

    /// Ignores all further answers.
    pub fn clear(&mut self) {
        self.methods.clear();
        self.revocations.clear();
    }
}

/// Counts publishes, so that a barrier is sent only if some may not be stored yet.
#[derive(Default)]
pub(crate) struct UnstoredPublishes {
    published: u64,
    stored: u64,
}

impl UnstoredPublishes {
    pub fn add(&mut self) {
        self.published += 1;
    }

    /// The number to pass to [`UnstoredPublishes::mark_stored`] after a barrier; `None` if none is
    /// needed.
    pub fn needs_barrier(&self) -> Option<u64> {
        (self.published > self.stored).then_some(self.published)
    }

    /// A barrier was answered that was sent after this many publishes.
    pub fn mark_stored(&mut self, published: u64) {
        self.stored = self.stored.max(published);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(first: Token, channel: u16, unanswered: u32) -> PendingMethod {
        PendingMethod {
            first,
            unanswered,
            method: MethodRef {
                channel,
                ids: (0, 0),
            },
            continuation: AmqpContinuation::DetachChannel,
        }
    }

    #[test]
    fn answers_count_for_their_channel() {
        let mut methods = PendingMethods::default();
        let ignored = methods.new_token(1);
        let [first, second] = [(); 2].map(|()| methods.new_token(1));
        let other = methods.new_token(2);
        methods.insert(pending(first, 1, 2));
        methods.insert(pending(other, 2, 1));
        assert!(methods.answered(1, ignored).is_none());
        assert!(methods.answered(1, second).is_none());
        assert!(methods.answered(2, other).is_some());
        assert!(methods.contains(1) && !methods.contains(2));
        assert!(methods.answered(1, first).is_some());
        assert!(methods.answered(1, first).is_none() && !methods.contains(1));
    }

    #[test]
    fn a_barrier_covers_earlier_publishes_only() {
        let mut publishes = UnstoredPublishes::default();
        assert_eq!(publishes.needs_barrier(), None);
        publishes.add();
        let first = publishes.needs_barrier().unwrap();
        publishes.add();
        publishes.mark_stored(first);
        let second = publishes.needs_barrier().unwrap();
        publishes.mark_stored(second);
        publishes.mark_stored(first);
        assert_eq!(publishes.needs_barrier(), None);
    }
}
