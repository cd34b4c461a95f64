//! Declares and deletes exchanges and RocketMQ topics for an operator. They share their names.

use std::sync::Arc;

use api::missing::ObjectKind;
use api::object_request::{NewExchange, TopicDeclaration};
use broker::topology::{Address, TopologyChange, TopologyScope, UnusedCondition};
use declarations::rabbitmq::definition::DefinedExchange;
use declarations::rocketmq::topic;
use server::mailbox::{ControlHandle, LoopEnded};

use super::changes::{change_in, refuse_reserved};
use super::lists::{self, scope};
use crate::error::ControlError;
use crate::kinds::find_exchange;
use crate::messages::delayed::{self, DelayedCount};
use crate::object_change::ObjectChange;
use crate::queries;
use crate::rabbitmq::arguments;

pub(super) fn declare_exchange(
    handle: &ControlHandle,
    declaration: &NewExchange,
) -> Result<(), ControlError> {
    refuse_reserved(&declaration.name)?;
    let topology = handle.topology()?;
    let vhost = &declaration.vhost;
    let scope = scope(&topology, vhost)?;
    let arguments = arguments::to_table(&declaration.arguments).map_err(ControlError::Invalid)?;
    let exchange = DefinedExchange {
        name: &declaration.name,
        kind: &declaration.kind,
        durable: true,
        auto_delete: declaration.auto_delete,
        internal: declaration.internal,
        arguments: &arguments.to_bytes(),
    };
    let change = ObjectChange::DeclareExchange(exchange);
    change.by_operator(handle, scope, vhost).map(drop)
}

/// What happens to the messages that an exchange holds until they are due, if it is deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DelayedMessageFate {
    /// The exchange is not deleted.
    Keep,
    Discard,
}

/// Returns the number of discarded messages.
pub(super) fn delete_exchange(
    handle: &ControlHandle,
    vhost: &str,
    name: &str,
    condition: UnusedCondition,
    delayed: DelayedMessageFate,
) -> Result<u64, ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let missing = || ControlError::missing(ObjectKind::Exchange, "exchange", name);
    let exchange = find_exchange(scope, name).ok_or_else(missing)?;
    let counters = queries::address_counters(handle, vec![exchange.id])?;
    let held: u64 = counters.iter().map(|counters| counters.held).sum();
    if held > 0 && delayed == DelayedMessageFate::Keep {
        return Err(ControlError::Refused(format!(
            "exchange \"{name}\" holds {held} delayed messages, which would be lost; \
             --discard-delayed deletes it with them"
        )));
    }
    ObjectChange::DeleteExchange { name, condition }.by_operator(handle, scope, vhost)?;
    Ok(held)
}

/// Returns the number of messages that consumers no longer find, because their queues are removed.
pub(super) fn declare_topic(
    handle: &ControlHandle,
    declaration: &TopicDeclaration,
) -> Result<u64, ControlError> {
    let TopicDeclaration {
        vhost,
        name,
        queues,
        hide_messages,
    } = declaration;
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let declared = topic::declare_topic(scope, name, *queues, queries::broker_group_count(handle)?);
    let change = declared.map_err(ControlError::Refused)?;
    let mut hidden = 0;
    if let (Some(topic), Some(queues)) = (scope.address(name), *queues) {
        hidden = messages_from(handle, topic, queues)?;
        if hidden > 0 && !hide_messages {
            return Err(ControlError::Refused(format!(
                "topic \"{name}\" has {hidden} messages in the queues from number {queues} on, which \
                 consumers would no longer find; --hide-messages removes these queues with them"
            )));
        }
    }
    change_in(handle, scope.namespace(), change)?;
    Ok(hidden)
}

/// The number of messages in the queues of a topic that have this number or a higher one, as far as
/// consumers find them.
fn messages_from(handle: &ControlHandle, topic: &Address, first: u32) -> Result<u64, LoopEnded> {
    let mut queues = lists::partitions(topic);
    queues.retain(|queue| {
        let partitions = topic.spec.partitions_in(queue.broker_group());
        partitions.is_some_and(|found| (first..found.read).contains(&queue.within_group()))
    });
    let reports = lists::partition_reports(handle, &queues)?;
    Ok(reports.iter().map(|one| one.messages).sum())
}

/// Returns a warning if delayed messages are lost.
pub(super) fn delete_topic(
    handle: &ControlHandle,
    vhost: &str,
    name: &str,
    condition: UnusedCondition,
) -> Result<Option<String>, ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let topic = find_topic(handle, scope, name)?;
    if condition == UnusedCondition::Required {
        let groups = lists::connected_groups(handle, scope.namespace())?;
        if let Some(group) = groups.iter().find(|group| group.topics().contains(&name)) {
            let text = format!("topic \"{name}\" is in use by group \"{}\"", group.name);
            return Err(ControlError::Refused(text));
        }
    }
    // A topic can be deleted even if its delayed messages cannot be read.
    let count = delayed::count_for(handle, topic).unwrap_or(DelayedCount {
        messages: 0,
        is_complete: false,
    });
    let amount = match (count.messages, count.is_complete) {
        (0, true) => None,
        (0, false) => Some("an unknown number of".to_owned()),
        (messages, true) => Some(messages.to_string()),
        (messages, false) => Some(format!("at least {messages}")),
    };
    let warning = amount.map(|amount| {
        format!(
            "topic \"{name}\" was deleted with {amount} delayed messages: they are lost, unless it is \
             declared again before they are due"
        )
    });
    let name = Arc::clone(&topic.spec.name);
    let change = TopologyChange::DeleteAddress { name, condition };
    change_in(handle, scope.namespace(), change)?;
    Ok(warning)
}

/// Finds a topic that the list of topics has.
fn find_topic<'t>(
    handle: &ControlHandle,
    scope: TopologyScope<'t>,
    name: &str,
) -> Result<&'t Address, ControlError> {
    let address = scope.address(name);
    if let Some(topic) = address.filter(|address| lists::is_topic(address)) {
        return Ok(topic);
    }
    let jms = lists::jms_topics(handle, scope.namespace())?;
    Err(match jms.iter().any(|topic| *topic.name == *name) {
        true => ControlError::Refused(format!(
            "topic \"{name}\" belongs to JMS clients and stores nothing to delete"
        )),
        false => ControlError::missing(ObjectKind::Topic, "topic", name),
    })
}
