//! What a change did, for people: one line.

use api::bridge::{BridgeAction, BridgeChange};
use api::mqtt::{DeletedMqttObject, MqttDeletion};
use api::object_request::{BindingChange, GroupReset, NewExchange, TopicDeclaration};
use api::request::{ChangeRequest, PermissionChange, TopicPermissionChange};
use api::streams::{StreamAction, StreamChange};

use super::output::shown_text;

/// An object as a sentence names it: `the queue "orders"`. The default virtual host is left out.
pub(crate) fn named(kind: &str, name: &str, vhost: &str) -> String {
    let object = format!("the {kind} \"{}\"", shown_text(name));
    match vhost {
        "/" => object,
        _ => format!("{object} in {}", named("virtual host", vhost, "/")),
    }
}

/// `None` if the command reports the result in its own words.
pub(crate) fn sentence(change: &ChangeRequest) -> Option<String> {
    let of = |done: &str, kind: &str, name: &str, vhost: &str| {
        format!("{done} {}", named(kind, name, vhost))
    };
    let policy = |is_operators: bool| match is_operators {
        true => "operator policy",
        false => "policy",
    };
    Some(match change {
        ChangeRequest::SetVhost(it) => of("set", "virtual host", &it.name, "/"),
        ChangeRequest::DeleteVhost { name } => of("deleted", "virtual host", name, "/"),
        ChangeRequest::SetVhostLimits { vhost, .. }
        | ChangeRequest::ChangeVhostLimits { vhost, .. } => {
            of("set the limits of", "virtual host", vhost, "/")
        }
        ChangeRequest::SetPolicy {
            vhost,
            operator,
            policy: it,
        } => of("set", policy(*operator), &it.name, vhost),
        ChangeRequest::DeletePolicy {
            vhost,
            operator,
            name,
        } => of("deleted", policy(*operator), name, vhost),
        ChangeRequest::AddUser(it) => of("added", "user", &it.name, "/"),
        ChangeRequest::ChangeUser(it) => of("changed", "user", &it.name, "/"),
        ChangeRequest::SetUsers(_) => return None,
        ChangeRequest::SetUserLimits { user, .. } => of("set the limits of", "user", user, "/"),
        ChangeRequest::DeleteUser { name } => of("deleted", "user", name, "/"),
        ChangeRequest::SetPermission(PermissionChange { vhost, user, .. }) => {
            of("set the permission of", "user", user, vhost)
        }
        ChangeRequest::DeletePermission { vhost, user } => {
            of("deleted the permission of", "user", user, vhost)
        }
        ChangeRequest::SetTopicPermission(TopicPermissionChange { vhost, user, .. }) => {
            of("set a topic permission of", "user", user, vhost)
        }
        ChangeRequest::DeleteTopicPermission { vhost, user, .. } => {
            of("deleted topic permissions of", "user", user, vhost)
        }
        ChangeRequest::DeclareQueue { vhost, name, .. } => of("declared", "queue", name, vhost),
        ChangeRequest::DeleteQueue { vhost, name, .. } => of("deleted", "queue", name, vhost),
        ChangeRequest::PurgeQueue { vhost, name } => of("purged", "queue", name, vhost),
        ChangeRequest::DeclareExchange(NewExchange { vhost, name, .. }) => {
            of("declared", "exchange", name, vhost)
        }
        ChangeRequest::DeleteExchange { vhost, name, .. } => of("deleted", "exchange", name, vhost),
        ChangeRequest::Bind(binding) => of_binding("bound", "to", binding),
        ChangeRequest::Unbind(binding) => of_binding("unbound", "from", binding),
        ChangeRequest::DeclareTopic(TopicDeclaration { vhost, name, .. }) => {
            of("declared", "topic", name, vhost)
        }
        ChangeRequest::DeleteTopic { vhost, name, .. } => of("deleted", "topic", name, vhost),
        ChangeRequest::DeclareGroup { vhost, name, .. } => of("declared", "group", name, vhost),
        ChangeRequest::DeleteGroup { vhost, name, .. } => of("deleted", "group", name, vhost),
        ChangeRequest::ResetGroup(GroupReset { vhost, group, .. }) => {
            of("reset the offsets of", "group", group, vhost)
        }
        ChangeRequest::SetParameter { name, .. } => of("set", "parameter", name, "/"),
        ChangeRequest::DeleteParameter { name } => of("deleted", "parameter", name, "/"),
        ChangeRequest::Bridge(BridgeChange {
            vhost,
            name,
            action,
            ..
        }) => of(of_bridge(action), "bridge", name, vhost),
        ChangeRequest::CommitTransaction { xid } => of("committed", "transaction", xid, "/"),
        ChangeRequest::RollBackTransaction { xid } => of("rolled back", "transaction", xid, "/"),
        ChangeRequest::CloseConnection { id, .. } => of("closed", "connection", id, "/"),
        ChangeRequest::DeleteMqtt(MqttDeletion { vhost, object }) => match object {
            DeletedMqttObject::Session { client_id } => of("deleted", "session", client_id, vhost),
            DeletedMqttObject::Subscription { filter, .. } => {
                of("deleted", "subscription", filter, vhost)
            }
            DeletedMqttObject::Retained { .. } => return None,
        },
        ChangeRequest::Stream(StreamChange {
            vhost,
            name,
            action,
        }) => match action {
            StreamAction::AddSuperStream { .. } => of("added", "super stream", name, vhost),
            StreamAction::DeleteSuperStream => of("deleted", "super stream", name, vhost),
            StreamAction::Track(_) => of("changed what is stored for", "stream", name, vhost),
        },
        ChangeRequest::Trace { vhost, is_on } => match is_on {
            true => of("turned on the firehose of", "virtual host", vhost, "/"),
            false => of("turned off the firehose of", "virtual host", vhost, "/"),
        },
        ChangeRequest::Send(_)
        | ChangeRequest::MoveMessages { .. }
        | ChangeRequest::RetryMessages(_)
        | ChangeRequest::DeleteMessages(_)
        | ChangeRequest::CancelScheduled(_)
        | ChangeRequest::Replay(_)
        | ChangeRequest::FreeTable { .. }
        | ChangeRequest::AcknowledgeDamage
        | ChangeRequest::ReleaseHold
        | ChangeRequest::SetAlarmLimit { .. }
        | ChangeRequest::ForceAlarm { .. }
        | ChangeRequest::ApplyPlugins
        | ChangeRequest::SuspendListeners
        | ChangeRequest::ResumeListeners
        | ChangeRequest::CloseClients { .. }
        | ChangeRequest::SetChannelMax { .. }
        | ChangeRequest::SetLogLevel { .. } => return None,
    })
}

fn of_binding(done: &str, preposition: &str, binding: &BindingChange) -> String {
    let kind = match binding.to_exchange {
        true => "exchange",
        false => "queue",
    };
    let target = named(kind, &binding.target, &binding.vhost);
    let source = shown_text(&binding.source);
    format!("{done} {target} {preposition} \"{source}\"")
}

fn of_bridge(action: &BridgeAction) -> &'static str {
    match action {
        BridgeAction::Set(_) => "set",
        BridgeAction::Delete | BridgeAction::ForceDelete => "deleted",
        BridgeAction::Pause => "paused",
        BridgeAction::Resume => "resumed",
        BridgeAction::Restart(_) => "restarted",
        BridgeAction::Skip => "skipped the refused message of",
    }
}
