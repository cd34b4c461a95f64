//! Resolves the sources and the filter of a consumer.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::command_batch::{Exclusivity, TakeOver};
use broker::filter::{Literal, Predicate};
use broker::id::{QueueId, SessionId};
use broker::topology::Pattern;
use broker::work::WorkAccount;
use declarations::activemq::destination::{DestinationName, DestinationOptions, pattern};
use declarations::activemq::error::OpenwireError;
use formats::openwire::view::SENDER;
use formats::selector;
use gateway::frontend::Context;
use gateway::guard::Rights;
use openwire::{ConsumerInfo, DestinationKind, ExceptionClass};

use crate::advisory::is_followed;
use crate::limits::ATTACHMENTS_MAX;
use crate::rehearsal::undecided;
use crate::rights::JmsRights;
use crate::state::JmsState;
use crate::temporaries::check_own_temporary;

/// The sources of a consumer, by kind.
pub struct ConsumerSources {
    pub queues: Vec<DestinationName>,
    pub topics: Vec<DestinationName>,
    pub advisories: Vec<DestinationName>,
}

impl ConsumerSources {
    pub fn by_kind(places: Vec<DestinationName>) -> ConsumerSources {
        let (advisories, others): (Vec<_>, Vec<_>) =
            places.into_iter().partition(DestinationName::is_advisory);
        let (topics, queues) = others.into_iter().partition(|place| place.kind.is_topic());
        ConsumerSources {
            queues,
            topics,
            advisories,
        }
    }

    /// Whether several queues may share the window of the consumer.
    pub fn shares_window(&self) -> bool {
        let sources = self.queues.len() + usize::from(!self.topics.is_empty());
        sources > 1 || self.queues.iter().any(DestinationName::is_wildcard)
    }

    /// The queues that match, each once. It stops at one more than a consumer may have.
    pub fn matching_queues(
        &self,
        rights: &Rights,
        cx: &Context<'_>,
    ) -> Vec<(QueueId, DestinationName)> {
        let mut seen = BTreeSet::new();
        let places = self.queues.iter();
        let queues = places.flat_map(|place| queues_matching(place, rights, cx));
        let queues = queues.filter(|(queue, _)| seen.insert(*queue));
        queues.take(ATTACHMENTS_MAX + 1).collect()
    }
}

/// The queues that match a destination. Wildcards match only those that the user may read, and none of a
/// subscription.
pub fn queues_matching(
    place: &DestinationName,
    rights: &Rights,
    cx: &Context<'_>,
) -> impl Iterator<Item = (QueueId, DestinationName)> {
    let pattern = place
        .is_wildcard()
        .then(|| Pattern::new(pattern(&place.name)));
    let named = cx.names.queue(&place.name).filter(|_| pattern.is_none());
    let matched = pattern.map(|pattern| {
        let followed = cx.names.queues().filter(|queue| is_followed(&queue.spec));
        let place = |name: &str| DestinationName::new(DestinationKind::Queue, name);
        followed
            .filter(move |it| pattern.matches(&it.spec.name) && rights.may_read_queue(it.id, cx))
            .map(move |queue| (queue.id, place(&queue.spec.name)))
    });
    let named = named.map(|queue| (queue.id, place.clone()));
    named.into_iter().chain(matched.into_iter().flatten())
}

/// Applies options from the destination name. Java clients do this themselves; others may not.
pub fn apply_options(options: &DestinationOptions, info: &mut ConsumerInfo) {
    let number = |name: &str| options.consumer(name).and_then(|text| text.parse().ok());
    let flag = |name: &str| options.consumer(name).map(|text| text == "true");
    info.prefetch_size = number("prefetchSize").unwrap_or(info.prefetch_size);
    info.priority = number("priority")
        .and_then(|priority| i8::try_from(priority).ok())
        .unwrap_or(info.priority);
    info.maximum_pending_message_limit =
        number("maximumPendingMessageLimit").unwrap_or(info.maximum_pending_message_limit);
    info.exclusive = flag("exclusive").unwrap_or(info.exclusive);
    info.retroactive = flag("retroactive").unwrap_or(info.retroactive);
    info.no_local = flag("noLocal").unwrap_or(info.no_local);
    if let Some(selector) = options.consumer("selector") {
        info.selector = Some(selector.into());
    }
}

/// Combines selector and noLocal. `connection` is the id of the consumer's own.
pub fn consumer_filter(
    connection: &str,
    info: &ConsumerInfo,
    work: &WorkAccount,
) -> Result<Option<Arc<Predicate>>, OpenwireError> {
    let mut found = None;
    if let Some(text) = &info.selector {
        let text = text.to_str();
        found = selector::parse(&text, work).map_err(|why| {
            let error = OpenwireError::new(ExceptionClass::InvalidSelector, text.as_ref());
            why.explain(error, OpenwireError::at)
        })?;
    }
    if info.no_local {
        let own = Literal::Text(connection.into());
        let foreign = Predicate::differs(SENDER, own);
        found = Some(match found {
            Some(selected) => selected.and(foreign),
            None => foreign,
        });
    }
    Ok(found.map(Arc::new))
}

/// How an exclusive consumer with this priority shares a queue.
pub fn single_active(priority: i8) -> Exclusivity {
    Exclusivity::SingleActive(match priority {
        i8::MAX => TakeOver::Always,
        _ => TakeOver::FromLowerPriority,
    })
}

impl JmsState {
    /// # Errors
    /// The client may not consume from one of the places, or may not create it.
    pub fn authorize_consumer(
        &self,
        places: &[DestinationName],
        rights: &Rights,
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        JmsRights(rights).authorize_reading(places, cx)?;
        if let Some(place) = places
            .iter()
            .find(|it| it.is_wildcard() && !it.kind.is_topic())
            && rights.lacks_answers(cx)
        {
            return Err(undecided(&place.name));
        }
        let mut named = places
            .iter()
            .filter(|it| !it.is_advisory() && !it.is_wildcard());
        named.try_for_each(|place| self.authorize_first_use(place, rights, cx))
    }

    /// The queue that must be created before a session consumes from a place.
    pub fn queue_to_create(
        &self,
        place: &DestinationName,
        session: SessionId,
        rights: &Rights,
        cx: &Context<'_>,
    ) -> Result<Option<Arc<str>>, OpenwireError> {
        if place.kind == DestinationKind::TempQueue {
            return check_own_temporary(place, session, cx).map(|()| None);
        }
        match place.missing_queue(cx.names) {
            // A wildcard below a virtual topic also names a queue, which gets the messages of
            // all matching topics.
            Some(name) if !place.is_wildcard() || cx.topology.subscribes_by_name(&name) => {
                self.authorize_first_use(place, rights, cx)?;
                Ok(Some(name))
            }
            Some(_) | None => Ok(None),
        }
    }
}
