//! Changes that an operator requests. They are executed as commands of a session, so that they are
//! refused like those of clients.

use std::sync::Arc;

use api::missing::ObjectKind;
use api::request::VhostChange;
use broker::command_batch::{Command, DeleteCondition};
use broker::event::{CommandAnswer, QueueStatus};
use broker::id::{NamespaceId, SessionId};
use broker::limits_met::{Limit, LimitedParty};
use broker::shard_state::TransactionDecision;
use broker::topology::{NamespaceSpec, Queue, QueueType, TopologyChange, TopologyScope};
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::definition::DefinedQueue;
use declarations::rabbitmq::requester::ChangeRequester;
use gateway::frontend::Protocol;
use serde_json::{Map, Value};
use server::mailbox::ControlHandle;

use super::lists::scope;
use crate::author::AuthorRights;
use crate::error::ControlError;
use crate::execute::execute;
use crate::object_change::{ObjectChange, refused_queue};
use crate::rabbitmq::{arguments, pid};
use crate::{queries, transactions};

/// One query of the event loop counts for at most this many addresses.
const COUNTED_ADDRESSES_MAX: usize = 256;

pub(super) fn declare_queue(
    handle: &ControlHandle,
    vhost: &str,
    name: &str,
    arguments: &Map<String, Value>,
) -> Result<(), ControlError> {
    refuse_reserved(name)?;
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let arguments = arguments::to_table(arguments).map_err(ControlError::Invalid)?;
    let queue = DefinedQueue {
        name,
        durable: true,
        auto_delete: false,
        arguments: &arguments.to_bytes(),
    };
    let change = ObjectChange::DeclareQueue(queue);
    change.by_operator(handle, scope, vhost).map(drop)
}

pub(super) fn refuse_reserved(name: &str) -> Result<(), ControlError> {
    if is_reserved_name(name) {
        let text = format!("the name \"{name}\" is reserved for the broker");
        return Err(ControlError::Refused(text));
    }
    Ok(())
}

/// Returns what the queue had.
pub(super) fn delete_queue(
    handle: &ControlHandle,
    vhost: &str,
    name: &str,
    condition: DeleteCondition,
) -> Result<QueueStatus, ControlError> {
    let topology = handle.topology()?;
    let change = ObjectChange::DeleteQueue { name, condition };
    match change.by_operator(handle, scope(&topology, vhost)?, vhost)? {
        CommandAnswer::Deleted(status) => Ok(status),
        other => unreachable!("{other:?} answers no deletion"),
    }
}

/// Returns the number of removed messages.
pub(super) fn purge_queue(
    handle: &ControlHandle,
    vhost: &str,
    name: &str,
) -> Result<u64, ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    crate::author::AuthorRights::of(handle, scope).check_reading(find(scope, name)?)?;
    let change = ObjectChange::PurgeQueue { name };
    match change.by_operator(handle, scope, vhost)? {
        CommandAnswer::Purged { messages } => Ok(messages),
        other => unreachable!("{other:?} answers no purge"),
    }
}

pub(super) fn find<'t>(
    scope: TopologyScope<'t>,
    name: &str,
) -> Result<&'t Arc<Queue>, ControlError> {
    let found = ChangeRequester::Operator.queue(scope, name);
    found.map_err(|refusal| refused_queue(refusal, name))
}

/// Finds a queue whose messages can be removed.
pub(super) fn find_emptiable<'t>(
    scope: TopologyScope<'t>,
    name: &str,
) -> Result<&'t Arc<Queue>, ControlError> {
    let found = ChangeRequester::Operator.emptiable_queue(scope, name);
    found.map_err(|refusal| refused_queue(refusal, name))
}

/// A user who is no administrator pays for the memory of what the change creates.
pub(super) fn change_in(
    handle: &ControlHandle,
    namespace: NamespaceId,
    change: TopologyChange,
) -> Result<CommandAnswer, ControlError> {
    let mut creator: Option<Arc<str>> = None;
    if handle.author().is_some() {
        let topology = handle.topology()?;
        let rights = AuthorRights::of(handle, topology.scope(namespace));
        creator = rights.restricted().map(|it| Arc::clone(it.user().id()));
    }
    execute(handle, |token| {
        Command::change(token, namespace, change).created_by(creator)
    })
}

/// Creates a virtual host, or changes the fields that are given.
pub(super) fn set_vhost(handle: &ControlHandle, change: &VhostChange) -> Result<(), ControlError> {
    let _alone = handle.lock_rewriting();
    let topology = handle.topology()?;
    let known = topology.namespace(&change.name);
    let known = known.map(|known| NamespaceSpec::clone(&known.spec));
    let max = topology.limits().namespaces;
    if known.is_none() && topology.namespace_count() >= max {
        let party = LimitedParty::named(&change.name);
        topology
            .limits_met()
            .note(Limit::fixed("virtual hosts"), party);
        // RabbitMQ's text.
        return Err(ControlError::Refused(format!(
            "cannot create vhost '{}': vhost limit of {max} is reached",
            change.name
        )));
    }
    let mut spec = match known {
        Some(known) => known,
        None => NamespaceSpec {
            queue_type: server::setup::vhosts::new_queue_type(handle)?,
            ..NamespaceSpec::new(&*change.name)
        },
    };
    if let Some(description) = &change.description {
        spec.description = description.as_str().into();
    }
    if let Some(tags) = &change.tags {
        spec.tags = tags.iter().map(|tag| Arc::from(&**tag)).collect();
    }
    if let Some(protected) = change.protected {
        spec.protected = protected;
    }
    if let Some(max) = change.max_connections {
        spec.connections_max = u64::try_from(max).ok();
    }
    crate::rabbitmq::limits::check_stored_bytes(change.max_stored_bytes)
        .map_err(ControlError::Invalid)?;
    if let Some(max) = change.max_stored_bytes {
        spec.stored_bytes_max = u64::try_from(max).ok();
    }
    let (messages, bytes) = (change.max_publish_rate, change.max_publish_bytes_rate);
    crate::rabbitmq::limits::change_rate(&mut spec.publish_rate, messages, bytes);
    if let Some(max) = change.max_queues {
        spec.queues_max = u64::try_from(max).ok();
    }
    if let Some(name) = &change.default_queue_type {
        let unknown = || ControlError::Invalid(format!("there is no queue type \"{name}\""));
        spec.queue_type = QueueType::from_name(name).ok_or_else(unknown)?;
    }
    let change = TopologyChange::SetNamespace(spec);
    change_in(handle, NamespaceId::DEFAULT, change).map(drop)
}

/// `rewrite` says what is wrong with the new limits.
pub(super) fn rewrite_vhost_limits(
    handle: &ControlHandle,
    vhost: &str,
    rewrite: impl FnOnce(&mut NamespaceSpec) -> Result<(), String>,
) -> Result<(), ControlError> {
    let _alone = handle.lock_rewriting();
    let topology = handle.topology()?;
    let namespace = scope(&topology, vhost)?.namespace();
    let namespace = topology.namespace_by_id(namespace).expect("found by name");
    let mut spec = NamespaceSpec::clone(&namespace.spec);
    rewrite(&mut spec).map_err(ControlError::Invalid)?;
    let change = TopologyChange::SetNamespace(spec);
    change_in(handle, NamespaceId::DEFAULT, change).map(drop)
}

/// Deletes a virtual host. Its connections are closed at once; its objects are removed afterwards.
/// Returns a warning if delayed messages are lost.
pub(super) fn delete_vhost(
    handle: &ControlHandle,
    name: &str,
) -> Result<Option<String>, ControlError> {
    let _alone = handle.lock_rewriting();
    let topology = handle.topology()?;
    let namespace = scope(&topology, name)?.namespace();
    if namespace == NamespaceId::DEFAULT {
        let text = "the default virtual host cannot be deleted";
        return Err(ControlError::Refused(text.to_owned()));
    }
    for protocol in [Protocol::Openwire, Protocol::Rocketmq] {
        if queries::namespace_of(handle, protocol)? == namespace {
            let protocol = protocol.name();
            return Err(ControlError::Refused(format!(
                "virtual host \"{name}\" is in use: {protocol} clients work there, as configured"
            )));
        }
    }
    crate::bridges::check_vhost_deletion(handle, topology.scope(namespace), name)?;
    let addresses = topology.scope(namespace).addresses();
    let delaying = addresses.filter(|address| address.spec.delay_property.is_some());
    let delaying: Vec<_> = delaying.map(|address| address.id).collect();
    let mut held = 0;
    for some in delaying.chunks(COUNTED_ADDRESSES_MAX) {
        let counters = queries::address_counters(handle, some.to_vec())?;
        held += counters.iter().map(|counters| counters.held).sum::<u64>();
    }
    let change = TopologyChange::DeleteNamespace { name: name.into() };
    change_in(handle, NamespaceId::DEFAULT, change)?;
    // No client could decide them any more.
    for branch in transactions::prepared_in(handle, namespace)? {
        transactions::decide(handle, &branch.name, TransactionDecision::Abort)?;
    }
    let homeless = topology
        .users()
        .filter(|it| it.home.as_deref() == Some(name))
        .count();
    let notes = [
        (held > 0).then(|| format!("virtual host \"{name}\" was deleted with {held} delayed messages: they are lost")),
        (homeless > 0).then(|| format!(
            "virtual host \"{name}\" is still the home of users, whose clients are refused unless they name another: \
             see `troika user list`"
        )),
    ];
    Ok(notes
        .into_iter()
        .flatten()
        .reduce(|all, note| format!("{all}; {note}")))
}

/// Starts or stops to trace the messages of a virtual host.
pub(super) fn trace(handle: &ControlHandle, vhost: &str, is_on: bool) -> Result<(), ControlError> {
    let topology = handle.topology()?;
    let namespace = scope(&topology, vhost)?.namespace();
    queries::set_tracing(handle, namespace, is_on)?;
    Ok(())
}

/// `id` is the one in the list of connections, or RabbitMQ's.
pub(super) fn close_connection(
    handle: &ControlHandle,
    id: &str,
    reason: &str,
) -> Result<(), ControlError> {
    let unknown = || ControlError::missing(ObjectKind::Connection, "connection", id);
    let own_id = || Some(SessionId(u64::from_str_radix(id, 16).ok()?));
    let session = pid::parse_connection(id).or_else(own_id);
    let session = session.ok_or_else(unknown)?;
    let reason = reason.to_owned();
    match queries::close_connection(handle, session, reason)? {
        true => Ok(()),
        false => Err(unknown()),
    }
}
