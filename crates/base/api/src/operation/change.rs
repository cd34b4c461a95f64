//! The table of changes: the place, the object and the verb of each.

use serde_json::{Value, json};

use super::RequestPlace;
use super::object::*;
use crate::bridge::{BridgeAction, BridgeChange};
use crate::mqtt::{DeletedMqttObject, MqttDeletion};
use crate::replay::ReplayChange;
use crate::request::ChangeRequest;
use crate::streams::{StreamAction, StreamChange};

/// All that is known of a change without executing it. It has no password, and no content of a message.
pub struct Operation {
    pub place: RequestPlace,
    pub reporter: ChangeReporter,
    /// What the server's log and the audit log call it.
    pub action: &'static str,
    pub object: OperationObject,
    /// What was set, for the audit log.
    pub value: Value,
    /// What the command says afterwards, with the names unescaped. `None` if the command has its own words.
    pub sentence: Option<String>,
    /// What the command prints with `--json`, besides the result.
    pub changed: Option<ChangedRow>,
}

/// Who reports a change to the audit log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeReporter {
    /// The broker reports what it has executed or refused. The server reports only a request that fails before.
    Broker,
    Server,
    /// The server, which joins consecutive requests into one line.
    ServerInParts,
    /// Only the server's log has the request.
    Nobody,
}

/// What a change does to the row of its object.
pub enum ChangedRow {
    Kept(ObjectRow),
    Removed(ObjectRow),
}

impl ChangeRequest {
    pub fn operation(&self) -> Operation {
        match self {
            Self::SetVhost(new) => {
                by_broker("set virtual host", virtual_host(&new.name)).keeps("set")
            }
            Self::DeleteVhost { name } => {
                by_broker("delete virtual host", virtual_host(name)).removes("deleted")
            }
            Self::SetVhostLimits { vhost, .. } | Self::ChangeVhostLimits { vhost, .. } => {
                by_broker("set virtual host", virtual_host(vhost)).says("set the limits of")
            }
            Self::SetPolicy {
                vhost,
                operator,
                policy: new,
            } => by_broker("set policy", policy(vhost, &new.name, *operator)).keeps("set"),
            Self::DeletePolicy {
                vhost,
                operator,
                name,
            } => by_broker("delete policy", policy(vhost, name, *operator)).removes("deleted"),
            Self::AddUser(new) => by_broker("set user", user(&new.name)).keeps("added"),
            Self::ChangeUser(new) => by_broker("set user", user(&new.name)).keeps("changed"),
            Self::SetUsers(list) => {
                let name = format!("a list of {}", list.password_hashes.len());
                by_broker("set user", unlisted(None, &name))
            }
            Self::SetUserLimits { user: name, .. } => {
                by_broker("set user", user(name)).says("set the limits of")
            }
            Self::DeleteUser { name } => by_broker("delete user", user(name)).removes("deleted"),
            Self::SetPermission(new) => {
                let object = permission(&new.vhost, &new.user);
                by_broker("set permission", object).keeps("set the permission of")
            }
            Self::DeletePermission { vhost, user } => {
                let object = permission(vhost, user);
                by_broker("delete permission", object).removes("deleted the permission of")
            }
            Self::SetTopicPermission(new) => {
                let object = topic_permission(&new.vhost, &new.user, Some(&new.exchange));
                by_broker("set topic permission", object).keeps("set a topic permission of")
            }
            Self::DeleteTopicPermission {
                vhost,
                user,
                exchange,
            } => {
                let object = topic_permission(vhost, user, exchange.as_deref());
                by_broker("delete topic permission", object).removes("deleted topic permissions of")
            }
            Self::DeclareQueue { vhost, name, .. } => {
                by_broker("declare queue", queue(vhost, name)).keeps("declared")
            }
            Self::DeleteQueue { vhost, name, .. } => {
                by_broker("delete queue", queue(vhost, name)).removes("deleted")
            }
            Self::PurgeQueue { vhost, name } => {
                by_broker("purge queue", queue(vhost, name)).keeps("purged")
            }
            Self::PauseQueue {
                vhost,
                name,
                paused: true,
            } => by_broker("pause queue", queue(vhost, name)).keeps("paused"),
            Self::PauseQueue { vhost, name, .. } => {
                by_broker("resume queue", queue(vhost, name)).keeps("resumed")
            }
            Self::PauseGroup {
                vhost,
                name,
                paused: true,
            } => by_broker("pause group", group(vhost, name)).keeps("paused"),
            Self::PauseGroup { vhost, name, .. } => {
                by_broker("resume group", group(vhost, name)).keeps("resumed")
            }
            Self::Send(send) => Operation {
                reporter: ChangeReporter::Nobody,
                ..by_server("send to", unlisted(Some(&send.vhost), &send.destination))
            },
            Self::SendAgain(it) => by_server("send message again", queue(&it.vhost, &it.queue))
                .with_value(json!({ "row": it.row })),
            Self::MoveMessages { messages, to } => {
                let name = format!("{} to {to}", messages.queue);
                in_parts("move messages", unlisted(Some(&messages.vhost), &name))
            }
            Self::RetryMessages(it) => in_parts("retry dead letters", queue(&it.vhost, &it.queue)),
            Self::DeleteMessages(it) => in_parts("delete messages", queue(&it.vhost, &it.queue)),
            Self::CancelScheduled(wanted) => {
                let name = wanted.id.as_deref().or(wanted.to.as_deref());
                let object = unlisted(wanted.vhost.as_deref(), name.unwrap_or_default());
                by_server("cancel scheduled messages", object)
            }
            Self::DeleteMqtt(deletion) => of_mqtt(deletion),
            Self::Stream(change) => of_stream(change),
            Self::Replay(ReplayChange::Start(replay)) => {
                let object = queue(&replay.vhost, &replay.queue);
                by_server("replay queue", object).with_value(json!({
                    "to": replay.to.as_ref().unwrap_or(&replay.queue),
                    "since_ms": replay.since_ms,
                    "until_ms": replay.until_ms,
                    "selector": replay.selector,
                    "rate": replay.rate,
                }))
            }
            Self::Replay(ReplayChange::Cancel { vhost, number }) => {
                let object = unlisted(vhost.as_deref(), &number.to_string());
                by_server("cancel replay", object)
            }
            Self::DeclareExchange(new) => {
                by_broker("declare exchange", exchange(&new.vhost, &new.name)).keeps("declared")
            }
            Self::DeleteExchange { vhost, name, .. } => {
                by_broker("delete exchange or topic", exchange(vhost, name)).removes("deleted")
            }
            Self::Bind(change) => by_broker("bind", binding(change, "to")).keeps("bound"),
            Self::Unbind(change) => by_broker("unbind", binding(change, "from")).removes("unbound"),
            Self::DeclareTopic(new) => {
                by_broker("declare topic", topic(&new.vhost, &new.name)).keeps("declared")
            }
            Self::DeleteTopic { vhost, name, .. } => {
                by_broker("delete exchange or topic", topic(vhost, name)).removes("deleted")
            }
            Self::DeclareGroup { vhost, name, .. } => {
                by_broker("set group", group(vhost, name)).keeps("declared")
            }
            Self::DeleteGroup { vhost, name, .. } => {
                by_broker("delete group", group(vhost, name)).removes("deleted")
            }
            Self::ResetGroup(reset) => by_server("reset group", group(&reset.vhost, &reset.group))
                .with_value(json!({ "topic": reset.topic, "start": reset.start }))
                .keeps("reset the offsets of"),
            Self::SetParameter { name, .. } => {
                by_broker("set parameter", parameter(name)).keeps("set")
            }
            Self::DeleteParameter { name } => {
                by_broker("delete parameter", parameter(name)).removes("deleted")
            }
            Self::SetDrain(_) => by_broker("set parameter", whole_server()),
            Self::ReleaseHold => by_broker("release hold", whole_server()),
            Self::Bridge(change) => of_bridge(change),
            Self::CommitTransaction { xid } => {
                by_server("commit prepared transaction", transaction(xid)).removes("committed")
            }
            Self::RollBackTransaction { xid } => {
                by_server("roll back prepared transaction", transaction(xid)).removes("rolled back")
            }
            Self::FreeTable { table, user } => {
                let name = format!("{table} of user {user}");
                by_server("free table", unlisted(None, &name))
            }
            Self::AcknowledgeDamage => on_node("acknowledge damage", whole_server()),
            Self::SetAlarmLimit { resource, bytes } => {
                on_node("set alarm limit", unlisted(None, resource.name()))
                    .with_value(json!({ "bytes": bytes }))
            }
            Self::ForceAlarm {
                resource,
                is_raised,
            } => {
                let alarm = unlisted(None, resource.name());
                if *is_raised {
                    on_node("raise alarm", alarm)
                } else {
                    on_node("end raised alarm", alarm)
                }
            }
            Self::SuspendListeners => on_node("suspend listeners", whole_server()),
            Self::ResumeListeners => on_node("resume listeners", whole_server()),
            Self::ApplyPlugins => on_node("apply plugins", whole_server()),
            Self::CloseClients { .. } => {
                on_node("close all connections of the node", whole_server())
            }
            // The leader negotiates with the clients of all nodes.
            Self::SetChannelMax { channels } => {
                by_server("set channel limit", unlisted(None, &channels.to_string()))
            }
            Self::SetLogLevel { level } => on_node("set log level", unlisted(None, level)),
            Self::Trace { vhost, is_on: true } => {
                by_server("start tracing", whole_vhost(vhost)).says("turned on the firehose of")
            }
            Self::Trace { vhost, .. } => {
                by_server("stop tracing", whole_vhost(vhost)).says("turned off the firehose of")
            }
            Self::CloseConnection { id, .. } => {
                by_server("close connection", connection(id)).removes("closed")
            }
        }
    }
}

fn of_mqtt(MqttDeletion { vhost, object }: &MqttDeletion) -> Operation {
    match object {
        DeletedMqttObject::Session { client_id } => {
            by_server("delete MQTT session", mqtt_session(vhost, client_id)).removes("deleted")
        }
        DeletedMqttObject::Subscription { client_id, filter } => {
            let object = mqtt_subscription(vhost, client_id, filter);
            by_server("delete MQTT subscription", object).removes("deleted")
        }
        DeletedMqttObject::Retained { filter } => {
            by_server("delete retained messages", unlisted(Some(vhost), filter))
        }
    }
}

fn of_stream(change: &StreamChange) -> Operation {
    let object = |kind| stream(kind, &change.vhost, &change.name);
    match &change.action {
        StreamAction::AddSuperStream { .. } => {
            by_server("add super stream", object("super stream")).says("added")
        }
        StreamAction::DeleteSuperStream => {
            by_server("delete super stream", object("super stream")).says("deleted")
        }
        StreamAction::Track(values) => by_server("change tracking of stream", object("stream"))
            .with_value(json!({ "changes": values.len(), "first": values.first() }))
            .says("changed what is stored for"),
    }
}

fn of_bridge(change: &BridgeChange) -> Operation {
    let object = bridge(&change.vhost, change.kind, &change.name);
    match change.action {
        BridgeAction::Set(_) => by_broker("set parameter", object).keeps("set"),
        BridgeAction::Delete | BridgeAction::ForceDelete => {
            by_broker("delete parameter", object).removes("deleted")
        }
        BridgeAction::Pause => by_broker("pause bridge", object).keeps("paused"),
        BridgeAction::Resume => by_broker("resume bridge", object).keeps("resumed"),
        BridgeAction::Restart(_) => by_server("restart bridge", object).keeps("restarted"),
        BridgeAction::Skip => {
            by_server("skip message of bridge", object).keeps("skipped the refused message of")
        }
    }
}

/// A change at the leader, which the server reports.
fn by_server(action: &'static str, object: OperationObject) -> Operation {
    Operation {
        place: RequestPlace::Leader,
        reporter: ChangeReporter::Server,
        action,
        object,
        value: Value::Null,
        sentence: None,
        changed: None,
    }
}

/// A change at the leader, which the broker reports. The action and the name must be the broker's, or the audit log
/// shows a refusal twice.
fn by_broker(action: &'static str, object: OperationObject) -> Operation {
    Operation {
        reporter: ChangeReporter::Broker,
        ..by_server(action, object)
    }
}

/// A change at the leader, which a command repeats until all messages are done.
fn in_parts(action: &'static str, object: OperationObject) -> Operation {
    Operation {
        reporter: ChangeReporter::ServerInParts,
        ..by_server(action, object)
    }
}

/// A change of the node that is asked, which the server reports.
fn on_node(action: &'static str, object: OperationObject) -> Operation {
    Operation {
        place: RequestPlace::Node,
        ..by_server(action, object)
    }
}

impl Operation {
    fn with_value(self, value: Value) -> Operation {
        Operation { value, ..self }
    }

    /// The command prints `verb`, which is in the past tense, and the object.
    fn says(mut self, verb: &str) -> Operation {
        self.sentence = Some(format!("{verb} {}", self.object.phrase));
        self
    }

    /// Like [`Operation::says`]. Scripts get the object's row after the change.
    fn keeps(mut self, verb: &str) -> Operation {
        self.changed = self.object.row.take().map(ChangedRow::Kept);
        self.says(verb)
    }

    /// Like [`Operation::says`]. Scripts get the fields that identified the object.
    fn removes(mut self, verb: &str) -> Operation {
        self.changed = self.object.row.take().map(ChangedRow::Removed);
        self.says(verb)
    }
}
