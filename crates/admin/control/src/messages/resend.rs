//! Gives dead letters of RocketMQ's groups back to their group: a copy of each goes to its retry
//! topic. The dead letter stays, like all messages of topics.

use std::sync::Arc;

use api::answer::TransferOutcome;
use api::message_request::SelectedMessages;
use broker::event::Event;
use broker::id::{Millis, PartitionId, Token};
use broker::record::Record;
use broker::topology::{Action, Address, TopologyScope};
use declarations::resource::Resource;
use declarations::rocketmq::resend::ResentMessage;
use declarations::rocketmq::topic::{dead_letter_group, retry_topic};
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopEnded};

use super::browse::{MessageBrowser, MessageStore};
use super::selection::{MessageFilter, MessagePlace};
use super::transferred::StayReason;
use crate::author::AuthorRights;
use crate::error::ControlError;
use crate::lists;
use crate::queries;

/// Copies that are stored at once.
const BATCH_MAX: usize = 64;

pub(super) struct GroupDeadLetters<'t> {
    topic: &'t Arc<Address>,
    group: &'t str,
}

impl<'t> GroupDeadLetters<'t> {
    /// `None` if this is not the name of a topic with dead letters.
    pub fn find(scope: TopologyScope<'t>, name: &str) -> Option<GroupDeadLetters<'t>> {
        let topic = scope.address(name).filter(|topic| lists::is_topic(topic))?;
        let group = dead_letter_group(&topic.spec.name)?;
        Some(GroupDeadLetters { topic, group })
    }

    /// The result has the place of the last message, behind which another request goes on.
    pub fn resend(
        &self,
        handle: &ControlHandle,
        scope: TopologyScope<'_>,
        messages: &SelectedMessages,
    ) -> Result<TransferOutcome, ControlError> {
        let rights = AuthorRights::of(handle, scope);
        rights.check(Action::Read, Resource::Address(&self.topic.spec.name))?;
        // As for a consumer that sends a message back.
        rights.check(Action::Read, Resource::Group(self.group))?;
        let name = retry_topic(self.group);
        let missing = || {
            let text = format!("group \"{}\" has never consumed", self.group);
            ControlError::Refused(text)
        };
        let retries = scope.address(&name).ok_or_else(missing)?;
        let filter = MessageFilter::new(handle, &messages.selection)?;
        filter.check_owner(self.topic.id.0)?;
        let now = handle.ask(queries::now)?;
        let mut resending = Resending {
            handle,
            session: ControlSession::open(handle)?,
            retries,
            batch: Vec::new(),
            sent: 0,
            last: filter.after(),
        };
        let limit = messages.limit.unwrap_or(u64::MAX);
        let resent = resending.resend(lists::partitions(self.topic), &filter, limit, now);
        resent.map_err(|error| resending.explain(error))?;
        Ok(TransferOutcome {
            messages: resending.sent,
            skipped: Some(0),
            until_ms: messages.selection.until_ms.unwrap_or(now.0),
            after: resending.last.map(|place| place.to_string()),
            originals_stay: Some(true),
            ..TransferOutcome::default()
        })
    }
}

struct Resending<'h> {
    handle: &'h ControlHandle,
    session: ControlSession,
    retries: &'h Arc<Address>,
    batch: Vec<(MessagePlace, ResentMessage)>,
    sent: u64,
    /// The last message that was sent. All before it were sent, too.
    last: Option<MessagePlace>,
}

impl Resending<'_> {
    fn resend(
        &mut self,
        partitions: Vec<PartitionId>,
        filter: &MessageFilter,
        limit: u64,
        now: Millis,
    ) -> Result<(), ControlError> {
        let retries = Arc::clone(self.retries);
        for partition in partitions {
            let store = MessageStore::Partition(partition);
            let mut browser = MessageBrowser::open(self.handle, store, filter.after())?;
            while self.sent + (self.batch.len() as u64) < limit
                && let Some(message) = browser.next()?
            {
                let Ok(record) = Record::decode(&message.record) else {
                    continue;
                };
                let place = store.place(message.position);
                if filter.matches(Some(place), &record)
                    && let Some(resent) = ResentMessage::new(record.native, &retries.spec.name, now)
                {
                    self.batch.push((place, resent));
                }
                if self.batch.len() == BATCH_MAX {
                    self.publish()?;
                }
            }
            self.publish()?;
        }
        Ok(())
    }

    /// Stores the batch, and waits until it is durable.
    fn publish(&mut self) -> Result<(), ControlError> {
        if self.batch.is_empty() {
            return Ok(());
        }
        if let Some(alarm) = StayReason::alarm(self.handle)? {
            return Err(ControlError::Refused(alarm.text));
        }
        let (places, messages): (Vec<_>, Vec<_>) = self.batch.drain(..).unzip();
        let (session, retries) = (self.session.id(), Arc::clone(self.retries));
        self.handle.tell(move |view| {
            let (now, commands) = (view.event_loop.now, &mut view.event_loop.commands);
            for (token, message) in (0..).zip(messages) {
                message.publish(&retries, session, Token(token), now, commands);
            }
        })?;
        let answers = places.iter().map(|_| Ok(self.session.next_event()?.event));
        let answers = answers.collect::<Result<Vec<_>, LoopEnded>>()?;
        let refused = first_refusal(answers, &self.retries.spec.name);
        let stored = refused.as_ref().map_or(places.len(), |(at, _)| *at);
        self.sent += stored as u64;
        self.last = places[..stored].last().copied().or(self.last);
        refused.map_or(Ok(()), |(_, error)| Err(error))
    }

    /// The same request would send the first messages twice.
    fn explain(&self, error: ControlError) -> ControlError {
        let Some(last) = self.last else {
            return error;
        };
        let text = error.into_text();
        ControlError::Refused(format!(
            "{text}; the dead letters up to {last} were sent: go on after this one"
        ))
    }
}

/// Which message of a batch was refused first, and why.
fn first_refusal(answers: Vec<Event>, topic: &str) -> Option<(usize, ControlError)> {
    let refusals = answers.into_iter().filter_map(|answer| match answer {
        Event::Done {
            token,
            result: Err(refusal),
            ..
        } => Some((token.0 as usize, refusal.into())),
        Event::Unroutable { token, .. } => {
            let text = format!("topic \"{topic}\" was deleted");
            Some((token.0 as usize, ControlError::Refused(text)))
        }
        _ => None,
    });
    refusals.min_by_key(|(number, _)| *number)
}

#[cfg(test)]
mod tests {
    use broker::event::CommandAnswer;
    use broker::id::{Index, MessageRef, SessionId, ShardId};
    use broker::refusal::Refusal;

    use super::*;

    #[test]
    fn messages_before_the_first_refused_one_were_sent() {
        let session = SessionId(1);
        let done = |token, result| Event::Done {
            session,
            token: Token(token),
            result,
        };
        let stored = || done(0, Ok(CommandAnswer::Done));
        let refused = || done(2, Err(Refusal::NoMessage));
        let unroutable = || Event::Unroutable {
            session,
            token: Token(1),
            message: MessageRef::new(ShardId::LOG, Index(1), 0),
        };
        let first = |answers| first_refusal(answers, "%RETRY%g").map(|(number, _)| number);
        assert_eq!(first(vec![stored()]), None);
        assert_eq!(first(vec![stored(), refused()]), Some(2));
        assert_eq!(first(vec![refused(), unroutable(), stored()]), Some(1));
    }
}
