//! Takes messages out of a queue, and deletes them or sends them to a topic. Each batch is a
//! transaction: a message is never in both places, or in none.
//!
//! Caveat: with a selector, messages stay if the next one is found after [`SEARCH_MAX`] only.

use std::time::Duration;

use openwire::{BaseCommand, Destination, Message, TransactionId};

use crate::activemq::ActivemqUser;
use crate::activemq::session::{OpenwireFailure, OpenwireSession, check_texts};

/// Messages of one transaction.
const BATCH_MAX: u64 = 256;
/// The server holds them in memory until the commit.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// How long the broker may search for the next message that a selector selects. It says nothing when
/// there is none.
const SEARCH_MAX: Duration = Duration::from_secs(1);

/// Which messages to take: the oldest ones first.
pub(super) struct OldestMessages {
    pub selector: Option<String>,
    pub count_max: u64,
}

impl OldestMessages {
    pub fn first(count_max: u64) -> OldestMessages {
        OldestMessages {
            selector: None,
            count_max,
        }
    }

    pub fn matching(selector: &str, count_max: u64) -> OldestMessages {
        let selector = Some(selector).filter(|text| !text.trim().is_empty());
        OldestMessages {
            selector: selector.map(str::to_owned),
            count_max,
        }
    }

    pub fn id(id: &str) -> OldestMessages {
        OldestMessages::matching(&selector_of_id(id), 1)
    }

    /// New messages must not make the work endless.
    pub fn at_most(self, count: u64) -> OldestMessages {
        OldestMessages {
            count_max: self.count_max.min(count),
            ..self
        }
    }
}

pub(super) fn selector_of_id(id: &str) -> String {
    format!("JMSMessageID = '{}'", id.replace('\'', "''"))
}

/// Moves messages to a topic, or deletes them. Returns their number. `delay` is set if the queue limits its deliveries,
/// and says how long it lets a first consumer wait.
pub(super) async fn take(
    user: &ActivemqUser,
    queue: &Destination,
    selection: OldestMessages,
    topic: Option<&Destination>,
    delay: Option<Duration>,
) -> Result<u64, OpenwireFailure> {
    check_texts([topic.map(|topic| &topic.physical_name)])?;
    let mut session = OpenwireSession::open(user).await?;
    let consumer = session
        .consume(queue, selection.selector.as_deref())
        .await?;
    let wait = match (delay, selection.selector.is_some()) {
        // The lowest rate is one message a second.
        (Some(delay), _) => delay + Duration::from_secs(1) + SEARCH_MAX,
        (None, true) => SEARCH_MAX,
        (None, false) => Duration::ZERO,
    };
    let (mut taken, mut is_empty) = (0, false);
    while taken < selection.count_max && !is_empty {
        let transaction = session.begin().await?;
        let (end, mut bytes) = (selection.count_max.min(taken + BATCH_MAX), 0);
        while taken < end && bytes < BATCH_BYTES_MAX {
            let pulled = session.pull(&consumer, queue, wait, |message, outgoing| {
                bytes += message.window_bytes();
                if let Some(topic) = topic {
                    outgoing.send(moved(message, topic, &transaction));
                }
            });
            let Some((id, ())) = pulled.await? else {
                is_empty = true;
                break;
            };
            taken += 1;
            session.acknowledge_in(&transaction, &consumer, queue, id);
        }
        session.commit(&transaction).await?;
    }
    Ok(taken)
}

/// The copy for another destination.
fn moved<'m>(
    message: &Message<'m>,
    target: &Destination,
    transaction: &TransactionId,
) -> Message<'m> {
    Message {
        base: BaseCommand::default(),
        original_destination: message.destination.clone(),
        destination: Some(target.clone()),
        transaction_id: Some(transaction.clone()),
        redelivery_counter: 0,
        ..message.clone()
    }
}
