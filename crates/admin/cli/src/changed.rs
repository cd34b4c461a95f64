//! What a change did, for scripts: `--json` prints the object as lists show it afterwards, with the
//! numbers that the change returned.

use api::answer::{
    BindingRow, BindingTargetKind, ConnectionRow, ExchangeRow, GroupRow, QueueRow, TopicRow,
    TransactionRow, UserRow, VhostRow,
};
use api::bridge::{BridgeAction, BridgeChange, BridgeRow};
use api::field;
use api::json::to_json;
use api::mqtt::{DeletedMqttObject, MqttDeletion, MqttSessionRow, MqttSubscriptionRow};
use api::object_request::{BindingChange, GroupReset, NewExchange, TopicDeclaration};
use api::question::ListedRow;
use api::rabbitmq::{RabbitParameter, RabbitPermission, RabbitPolicy, RabbitTopicPermission};
use api::request::{
    ChangeRequest, ControlRequest, ListRequest, ListedObjects, PermissionChange,
    TopicPermissionChange, UserChange, VhostChange,
};
use serde_json::{Map, Value};

use super::ServerOptions;
use crate::failure::CommandFailure;

/// How the object of a change is found.
pub(super) struct ChangedObject {
    /// `None` if the change deletes it.
    list: Option<ListedObjects>,
    /// The text by which its list is filtered.
    name: String,
    /// The fields that its row has, and those of its place.
    identity: Map<String, Value>,
}

/// The object whose row has the type `$row`. Each variable has the name of its field; the first one
/// filters the list.
macro_rules! changed {
    ($list:expr => $row:ty: $first:ident $(, $field:ident)*) => {
        ChangedObject {
            list: $list,
            name: String::clone($first),
            identity: Map::from_iter([
                (field!($row, $first).to_owned(), to_json($first)),
                $((field!($row, $field).to_owned(), to_json($field)),)*
            ]),
        }
    };
}

/// The same for an object that exists after the change.
macro_rules! kept {
    ($row:ty: $($field:ident),+) => {
        changed!(Some(<$row as ListedRow>::OBJECTS) => $row: $($field),+)
    };
}

/// Rows that have a virtual host have it in this field.
const VHOST: &str = field!(RabbitPolicy, vhost);

impl ChangedObject {
    /// `None` if the change concerns more than one object, or the whole server.
    pub fn of(change: &ChangeRequest) -> Option<ChangedObject> {
        Some(match change {
            ChangeRequest::DeclareQueue { vhost, name, .. }
            | ChangeRequest::PurgeQueue { vhost, name } => kept!(QueueRow: name).in_vhost(vhost),
            ChangeRequest::DeleteQueue { vhost, name, .. } => {
                changed!(None => QueueRow: name).in_vhost(vhost)
            }
            ChangeRequest::DeclareTopic(TopicDeclaration { vhost, name, .. }) => {
                kept!(TopicRow: name, vhost)
            }
            ChangeRequest::DeleteTopic { vhost, name, .. } => {
                changed!(None => TopicRow: name, vhost)
            }
            ChangeRequest::DeclareExchange(NewExchange { vhost, name, .. }) => {
                kept!(ExchangeRow: name).in_vhost(vhost)
            }
            ChangeRequest::DeleteExchange { vhost, name, .. } => {
                changed!(None => ExchangeRow: name).in_vhost(vhost)
            }
            ChangeRequest::SetPolicy {
                vhost,
                operator,
                policy,
            } => {
                let list = match operator {
                    true => ListedObjects::OperatorPolicies,
                    false => ListedObjects::Policies,
                };
                let name = &policy.name;
                changed!(Some(list) => RabbitPolicy: name, vhost)
            }
            ChangeRequest::DeletePolicy { vhost, name, .. } => {
                changed!(None => RabbitPolicy: name, vhost)
            }
            ChangeRequest::DeclareGroup { vhost, name, .. }
            | ChangeRequest::ResetGroup(GroupReset {
                vhost, group: name, ..
            }) => kept!(GroupRow: name, vhost),
            ChangeRequest::DeleteGroup { vhost, name, .. } => {
                changed!(None => GroupRow: name, vhost)
            }
            ChangeRequest::SetVhost(VhostChange { name, .. }) => kept!(VhostRow: name),
            ChangeRequest::DeleteVhost { name } => changed!(None => VhostRow: name),
            ChangeRequest::AddUser(UserChange { name, .. })
            | ChangeRequest::ChangeUser(UserChange { name, .. }) => kept!(UserRow: name),
            ChangeRequest::DeleteUser { name } => changed!(None => UserRow: name),
            ChangeRequest::SetParameter { name, .. } => kept!(RabbitParameter: name),
            ChangeRequest::DeleteParameter { name } => {
                changed!(None => RabbitParameter: name)
            }
            ChangeRequest::Bridge(BridgeChange {
                vhost,
                kind,
                name,
                action,
            }) => {
                let is_deleted = matches!(action, BridgeAction::Delete | BridgeAction::ForceDelete);
                let list = (!is_deleted).then_some(BridgeRow::OBJECTS);
                match kind {
                    Some(kind) => changed!(list => BridgeRow: name, vhost, kind),
                    None => changed!(list => BridgeRow: name, vhost),
                }
            }
            ChangeRequest::Bind(binding) => of_binding(Some(BindingRow::OBJECTS), binding),
            ChangeRequest::Unbind(binding) => of_binding(None, binding),
            ChangeRequest::SetPermission(PermissionChange { vhost, user, .. }) => {
                kept!(RabbitPermission: user, vhost)
            }
            ChangeRequest::DeletePermission { vhost, user } => {
                changed!(None => RabbitPermission: user, vhost)
            }
            ChangeRequest::SetTopicPermission(TopicPermissionChange {
                vhost,
                user,
                exchange,
                ..
            }) => kept!(RabbitTopicPermission: user, vhost, exchange),
            ChangeRequest::DeleteTopicPermission {
                vhost,
                user,
                exchange,
            } => changed!(None => RabbitTopicPermission: user, vhost, exchange),
            ChangeRequest::CommitTransaction { xid }
            | ChangeRequest::RollBackTransaction { xid } => {
                changed!(None => TransactionRow: xid)
            }
            ChangeRequest::CloseConnection { id, .. } => changed!(None => ConnectionRow: id),
            ChangeRequest::DeleteMqtt(MqttDeletion { vhost, object }) => match object {
                DeletedMqttObject::Session { client_id } => {
                    changed!(None => MqttSessionRow: client_id, vhost)
                }
                DeletedMqttObject::Subscription { client_id, filter } => {
                    changed!(None => MqttSubscriptionRow: client_id, vhost, filter)
                }
                DeletedMqttObject::Retained { .. } => return None,
            },
            ChangeRequest::SetVhostLimits { .. }
            | ChangeRequest::ChangeVhostLimits { .. }
            | ChangeRequest::SetUsers(_)
            | ChangeRequest::SetUserLimits { .. }
            | ChangeRequest::Send(_)
            | ChangeRequest::MoveMessages { .. }
            | ChangeRequest::RetryMessages(_)
            | ChangeRequest::DeleteMessages(_)
            | ChangeRequest::CancelScheduled(_)
            | ChangeRequest::Replay(_)
            | ChangeRequest::FreeTable { .. }
            | ChangeRequest::AcknowledgeDamage
            | ChangeRequest::SetAlarmLimit { .. }
            | ChangeRequest::ForceAlarm { .. }
            | ChangeRequest::Stream(_)
            | ChangeRequest::ReleaseHold
            | ChangeRequest::ApplyPlugins
            | ChangeRequest::SuspendListeners
            | ChangeRequest::ResumeListeners
            | ChangeRequest::CloseClients { .. }
            | ChangeRequest::SetChannelMax { .. }
            | ChangeRequest::SetLogLevel { .. }
            | ChangeRequest::Trace { .. } => return None,
        })
    }

    /// For a row that does not repeat its virtual host.
    fn in_vhost(mut self, vhost: &str) -> ChangedObject {
        self.identity.insert(VHOST.to_owned(), vhost.into());
        self
    }

    /// The object after the change, with the `result` of the change.
    pub fn describe(self, server: &ServerOptions, result: Value) -> Result<Value, CommandFailure> {
        let mut described = match self.list {
            None => Map::from_iter([("deleted".to_owned(), true.into())]),
            Some(list) => self.find(server, list)?,
        };
        described.extend(self.identity);
        described.extend(result.as_object().cloned().unwrap_or_default());
        Ok(Value::Object(described))
    }

    /// Empty if another client has deleted it meanwhile.
    fn find(
        &self,
        server: &ServerOptions,
        list: ListedObjects,
    ) -> Result<Map<String, Value>, CommandFailure> {
        let vhost = self.identity.get(VHOST).and_then(Value::as_str);
        let (rows, _) = server.call(&ControlRequest::List(ListRequest {
            vhost: vhost.map(str::to_owned),
            name: Some(self.name.clone()),
            ..ListRequest::all(list)
        }))?;
        // Lists of one virtual host do not repeat its name.
        let is_same = |(field, value): (&String, &Value), row: &Value| {
            row.get(field).is_none_or(|found| found == value)
        };
        let is_wanted = |row: &Value| self.identity.iter().all(|field| is_same(field, row));
        let found = rows.into_iter().find(is_wanted);
        Ok(match found {
            Some(Value::Object(row)) => row,
            _ => Map::new(),
        })
    }
}

fn of_binding(list: Option<ListedObjects>, binding: &BindingChange) -> ChangedObject {
    let (source, target, key) = (&binding.source, &binding.target, &binding.key);
    let target_type = &match binding.to_exchange {
        true => BindingTargetKind::Exchange,
        false => BindingTargetKind::Queue,
    };
    changed!(list => BindingRow: target, source, target_type, key).in_vhost(&binding.vhost)
}
