//! Tells the audit log what operators have done. Changes of the topology, and purges, are reported
//! by the broker, whoever requests them, unless they fail before.

use std::sync::Arc;
use std::time::Instant;

use api::bridge::{BridgeAction, BridgeChange};
use api::message_request::SelectedMessages;
use api::mqtt::DeletedMqttObject;
use api::object_request::BindingChange;
use api::replay::ReplayChange;
use api::request::{AlarmResource, ChangeRequest, UserChange, VhostChange};
use api::streams::StreamAction;
use gateway::refused_change::{ChangeKind, binding_name};
use serde_json::{Value, json};
use server::logs::audit::description::DELETE_ADDRESS;
use server::logs::audit::{AuditedAction, ChangeOrigin, shorten};
use server::mailbox::{ControlAuthor, ControlHandle, LoopQuery, LoopView};

use crate::error::ControlError;

/// Writes a request and its result to the server's log, without passwords and contents of messages.
pub(super) fn log(request: &ChangeRequest, outcome: Result<&Value, &ControlError>) {
    let (action, name, vhost) = match (request, describe(request)) {
        (ChangeRequest::Send(send), _) => (
            "send to",
            send.destination.clone(),
            Some(send.vhost.clone()),
        ),
        (_, Some((done, _))) => (done.action, done.name, done.vhost),
        (_, None) => return,
    };
    let mut text = action.to_owned();
    if !name.is_empty() {
        text += &format!(" \"{name}\"");
    }
    if let Some(vhost) = vhost {
        text += &format!(" in \"{vhost}\"");
    }
    text += &match outcome {
        Ok(result) => format!(": {result}"),
        Err(error) => format!(" refused: {}", error.clone().into_text()),
    };
    shorten(&mut text);
    tracing::info!("control request: {text}");
}

/// `outcome` has the number of messages that were deleted or moved. `begun` is when the request
/// arrived.
pub(super) fn record(
    handle: &ControlHandle,
    request: &ChangeRequest,
    outcome: Result<u64, &ControlError>,
    begun: Instant,
) {
    let Some((done, reporter)) = describe(request) else {
        return;
    };
    let (messages, refused) = match outcome {
        Ok(messages) => (messages, None),
        Err(error) => (0, Some(error.clone().into_text())),
    };
    let done = AuditedAction {
        messages,
        refused,
        ..done
    };
    match reporter {
        ChangeReporter::Broker if done.refused.is_some() => record_refused(handle, done, begun),
        ChangeReporter::Broker => {}
        // The last request for a part finds nothing.
        ChangeReporter::Server if done.is_part && messages == 0 && done.refused.is_none() => {}
        ChangeReporter::Server => send(handle, done, None),
    }
}

/// Records a refused change, unless the broker has refused it: then it has reported it.
pub fn record_refused(handle: &ControlHandle, refused: AuditedAction, begun: Instant) {
    send(handle, refused, Some(begun));
}

/// Records what the broker does not report.
pub(super) fn record_action(handle: &ControlHandle, done: AuditedAction) {
    send(handle, done, None);
}

fn send(handle: &ControlHandle, done: AuditedAction, unless_refused_since: Option<Instant>) {
    // Fails only if the server is stopping.
    let _ = handle.ask(RecordOperation {
        done,
        by: handle.author(),
        unless_refused_since,
    });
}

struct RecordOperation {
    done: AuditedAction,
    by: Option<Arc<ControlAuthor>>,
    unless_refused_since: Option<Instant>,
}

impl LoopQuery for RecordOperation {
    type Answer = ();
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) {
        let by = self.by.as_deref();
        let by = by.map_or(ChangeOrigin::Operator, ChangeOrigin::HttpApi);
        let since = self.unless_refused_since;
        if !since.is_some_and(|since| view.audit.has_refused(&self.done, &by, since)) {
            view.audit.write(self.done, by);
        }
    }
}

/// Who reports a change to the audit log.
enum ChangeReporter {
    /// It reports what it has executed or refused. Requests can fail before.
    Broker,
    Server,
}

/// `None` if nothing is changed.
fn describe(request: &ChangeRequest) -> Option<(AuditedAction, ChangeReporter)> {
    let done = |action, name: &str| AuditedAction {
        action,
        name: name.to_owned(),
        ..AuditedAction::default()
    };
    let selected = |action, messages: &SelectedMessages, to: Option<&str>| AuditedAction {
        vhost: Some(messages.vhost.clone()),
        is_part: true,
        ..done(
            action,
            &match to {
                Some(to) => format!("{} to {to}", messages.queue),
                None => messages.queue.clone(),
            },
        )
    };
    let alarm = |resource: &AlarmResource| match resource {
        AlarmResource::Memory => "memory",
        AlarmResource::Disk => "disk",
    };
    let done = match request {
        ChangeRequest::MoveMessages { messages, to } => {
            selected("move messages", messages, Some(to.as_str()))
        }
        ChangeRequest::RetryMessages(messages) => selected("retry dead letters", messages, None),
        ChangeRequest::DeleteMessages(messages) => selected("delete messages", messages, None),
        ChangeRequest::CancelScheduled(wanted) => {
            let name = wanted.id.as_deref().or(wanted.to.as_deref());
            AuditedAction {
                vhost: wanted.vhost.clone(),
                ..done("cancel scheduled messages", name.unwrap_or_default())
            }
        }
        ChangeRequest::DeleteMqtt(deletion) => AuditedAction {
            vhost: Some(deletion.vhost.clone()),
            ..match &deletion.object {
                DeletedMqttObject::Session { client_id } => done("delete MQTT session", client_id),
                DeletedMqttObject::Subscription { client_id, filter } => done(
                    "delete MQTT subscription",
                    &format!("{filter} of {client_id}"),
                ),
                DeletedMqttObject::Retained { filter } => done("delete retained messages", filter),
            }
        },
        ChangeRequest::Stream(change) => AuditedAction {
            vhost: Some(change.vhost.clone()),
            ..match &change.action {
                StreamAction::AddSuperStream { .. } => done("add super stream", &change.name),
                StreamAction::DeleteSuperStream => done("delete super stream", &change.name),
                StreamAction::Track(values) => AuditedAction {
                    value: json!({ "changes": values.len(), "first": values.first() }),
                    ..done("change tracking of stream", &change.name)
                },
            }
        },
        ChangeRequest::Replay(ReplayChange::Start(replay)) => AuditedAction {
            vhost: Some(replay.vhost.clone()),
            value: json!({
                "to": replay.to.as_ref().unwrap_or(&replay.queue),
                "since_ms": replay.since_ms,
                "until_ms": replay.until_ms,
                "selector": replay.selector,
                "rate": replay.rate,
            }),
            ..done("replay queue", &replay.queue)
        },
        ChangeRequest::Replay(ReplayChange::Cancel { vhost, number }) => AuditedAction {
            vhost: vhost.clone(),
            ..done("cancel replay", &number.to_string())
        },
        ChangeRequest::ResetGroup(reset) => AuditedAction {
            vhost: Some(reset.vhost.clone()),
            value: json!({ "topic": reset.topic, "start": reset.start }),
            ..done(ChangeKind::ResetGroup.name(), &reset.group)
        },
        ChangeRequest::SetAlarmLimit { resource, bytes } => AuditedAction {
            value: json!({ "bytes": bytes }),
            ..done("set alarm limit", alarm(resource))
        },
        ChangeRequest::ForceAlarm {
            resource,
            is_raised: true,
        } => done("raise alarm", alarm(resource)),
        ChangeRequest::ForceAlarm {
            resource,
            is_raised: false,
        } => done("end raised alarm", alarm(resource)),
        ChangeRequest::CommitTransaction { xid } => done("commit prepared transaction", xid),
        ChangeRequest::RollBackTransaction { xid } => done("roll back prepared transaction", xid),
        ChangeRequest::FreeTable { table, user } => {
            done("free table", &format!("{table} of user {user}"))
        }
        ChangeRequest::AcknowledgeDamage => done("acknowledge damage", ""),
        ChangeRequest::ApplyPlugins => done("apply plugins", ""),
        ChangeRequest::SuspendListeners => done("suspend listeners", ""),
        ChangeRequest::ResumeListeners => done("resume listeners", ""),
        ChangeRequest::CloseClients { reason: _ } => done("close all connections of the node", ""),
        ChangeRequest::SetLogLevel { level } => done("set log level", level),
        ChangeRequest::SetChannelMax { channels } => {
            done("set channel limit", &channels.to_string())
        }
        ChangeRequest::Trace { vhost, is_on } => AuditedAction {
            vhost: Some(vhost.clone()),
            ..match is_on {
                true => done("start tracing", ""),
                false => done("stop tracing", ""),
            }
        },
        ChangeRequest::CloseConnection { id, reason: _ } => done("close connection", id),
        ChangeRequest::Bridge(change) => return Some(describe_bridge(change)),
        others => {
            let done = describe_for_broker(others)?;
            return Some((done, ChangeReporter::Broker));
        }
    };
    Some((done, ChangeReporter::Server))
}

/// What the broker reports, in its words. `None` for the rest, and if nothing is changed.
fn describe_for_broker(request: &ChangeRequest) -> Option<AuditedAction> {
    let global = |action, name: &str| AuditedAction {
        action,
        name: name.to_owned(),
        ..AuditedAction::default()
    };
    let within = |vhost: &String, action, name: &str| AuditedAction {
        vhost: Some(vhost.clone()),
        ..global(action, name)
    };
    Some(match request {
        ChangeRequest::SetVhost(VhostChange { name, .. })
        | ChangeRequest::SetVhostLimits { vhost: name, .. }
        | ChangeRequest::ChangeVhostLimits { vhost: name, .. } => global("set virtual host", name),
        ChangeRequest::DeleteVhost { name } => global("delete virtual host", name),
        ChangeRequest::SetPolicy { vhost, policy, .. } => within(vhost, "set policy", &policy.name),
        ChangeRequest::DeletePolicy { vhost, name, .. } => within(vhost, "delete policy", name),
        ChangeRequest::AddUser(UserChange { name, .. })
        | ChangeRequest::ChangeUser(UserChange { name, .. })
        | ChangeRequest::SetUserLimits { user: name, .. } => global("set user", name),
        ChangeRequest::SetUsers(list) => global(
            "set user",
            &format!("a list of {}", list.password_hashes.len()),
        ),
        ChangeRequest::DeleteUser { name } => global("delete user", name),
        ChangeRequest::SetPermission(change) => {
            within(&change.vhost, "set permission", &change.user)
        }
        ChangeRequest::DeletePermission { vhost, user } => within(vhost, "delete permission", user),
        ChangeRequest::SetTopicPermission(change) => {
            within(&change.vhost, "set topic permission", &change.user)
        }
        ChangeRequest::DeleteTopicPermission { vhost, user, .. } => {
            within(vhost, "delete topic permission", user)
        }
        ChangeRequest::DeclareQueue { vhost, name, .. } => {
            within(vhost, ChangeKind::DeclareQueue.name(), name)
        }
        ChangeRequest::DeleteQueue { vhost, name, .. } => {
            within(vhost, ChangeKind::DeleteQueue.name(), name)
        }
        ChangeRequest::PurgeQueue { vhost, name } => {
            within(vhost, ChangeKind::PurgeQueue.name(), name)
        }
        ChangeRequest::DeclareExchange(new) => {
            within(&new.vhost, ChangeKind::DeclareExchange.name(), &new.name)
        }
        ChangeRequest::DeleteExchange { vhost, name, .. }
        | ChangeRequest::DeleteTopic { vhost, name, .. } => within(vhost, DELETE_ADDRESS, name),
        ChangeRequest::Bind(change) => {
            within(&change.vhost, ChangeKind::Bind.name(), &binding(change))
        }
        ChangeRequest::Unbind(change) => {
            within(&change.vhost, ChangeKind::Unbind.name(), &binding(change))
        }
        ChangeRequest::DeclareTopic(new) => {
            within(&new.vhost, ChangeKind::DeclareTopic.name(), &new.name)
        }
        ChangeRequest::DeclareGroup { vhost, name, .. } => {
            within(vhost, ChangeKind::SetGroup.name(), name)
        }
        ChangeRequest::DeleteGroup { vhost, name, .. } => {
            within(vhost, ChangeKind::DeleteGroup.name(), name)
        }
        ChangeRequest::SetParameter { name, .. } => global("set parameter", name),
        ChangeRequest::DeleteParameter { name } => global("delete parameter", name),
        ChangeRequest::ReleaseHold => global("release hold", ""),
        ChangeRequest::Send(_)
        | ChangeRequest::MoveMessages { .. }
        | ChangeRequest::RetryMessages(_)
        | ChangeRequest::DeleteMessages(_)
        | ChangeRequest::CancelScheduled(_)
        | ChangeRequest::DeleteMqtt(_)
        | ChangeRequest::Stream(_)
        | ChangeRequest::Replay(_)
        | ChangeRequest::ResetGroup(_)
        | ChangeRequest::SetAlarmLimit { .. }
        | ChangeRequest::ForceAlarm { .. }
        | ChangeRequest::CommitTransaction { .. }
        | ChangeRequest::RollBackTransaction { .. }
        | ChangeRequest::FreeTable { .. }
        | ChangeRequest::AcknowledgeDamage
        | ChangeRequest::ApplyPlugins
        | ChangeRequest::SuspendListeners
        | ChangeRequest::ResumeListeners
        | ChangeRequest::CloseClients { .. }
        | ChangeRequest::SetLogLevel { .. }
        | ChangeRequest::SetChannelMax { .. }
        | ChangeRequest::Trace { .. }
        | ChangeRequest::Bridge(_)
        | ChangeRequest::CloseConnection { .. } => return None,
    })
}

fn describe_bridge(change: &BridgeChange) -> (AuditedAction, ChangeReporter) {
    let (action, reporter) = match change.action {
        BridgeAction::Set(_) => (ChangeKind::SetParameter.name(), ChangeReporter::Broker),
        BridgeAction::Delete | BridgeAction::ForceDelete => {
            (ChangeKind::DeleteParameter.name(), ChangeReporter::Broker)
        }
        BridgeAction::Pause => ("pause bridge", ChangeReporter::Broker),
        BridgeAction::Resume => ("resume bridge", ChangeReporter::Broker),
        BridgeAction::Restart(_) => ("restart bridge", ChangeReporter::Server),
        BridgeAction::Skip => ("skip message of bridge", ChangeReporter::Server),
    };
    let done = AuditedAction {
        action,
        vhost: Some(change.vhost.clone()),
        name: match change.kind {
            Some(kind) => format!("{} {}", kind.name(), change.name),
            None => change.name.clone(),
        },
        ..AuditedAction::default()
    };
    (done, reporter)
}

fn binding(change: &BindingChange) -> String {
    binding_name(&change.source, &change.target, &change.key)
}
