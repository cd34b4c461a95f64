//! The name server's key-value entries (100, 101, 102, 219), and its lists of unit topics (311 to 313).

use broker::topology::TopologyChange;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::stored_entries::key_values::{
    self, FOLDER, ORDER_NAMESPACE, parameter_name,
};
use declarations::rocketmq::stored_entries::owned_value;
use declarations::rocketmq::topic::{self, TopicExtras};
use gateway::guard::ChangePermit;
use remoting::body::{KvTable, TopicList};
use remoting::header::Header;
use remoting::header::directory::{KvKey, KvNamespace, KvValue, PutKvConfig};
use remoting::{RequestCode, ResponseCode};

use crate::connection::{Request, RocketmqScope};
use crate::coordinator::creation::{PermittedChange, RequestError};

/// The bits of a topic's system flag.
const UNIT: i32 = 1;
const HAS_UNIT_SUBSCRIBER: i32 = 2;

/// `orderTopicConf` of a route.
pub fn order_of(topic: &str, scope: &RocketmqScope<'_, '_>) -> Option<String> {
    let is_on = scope.shared.settings.rocketmq.order_messages;
    let name = is_on.then(|| entry_name(scope, ORDER_NAMESPACE, topic))?;
    let order = scope.cx.topology.parameter(&name)?;
    Some(owned_value(order).to_owned())
}

/// Each virtual host has its own entries.
fn entry_name(scope: &RocketmqScope<'_, '_>, namespace: &str, key: &str) -> String {
    let name = parameter_name(namespace, key);
    if !scope.is_of_team() {
        return name;
    }
    name.replacen(
        FOLDER,
        &key_values::team_folder(scope.cx.names.namespace()),
        1,
    )
}

fn no_entry(remark: String) -> RequestError {
    RocketmqError::new(ResponseCode::QueryNotFound, remark).into()
}

/// The order of a topic belongs to its configuration: `updateTopic` sets it, and `deleteTopic` deletes it.
fn authorize_entry(
    namespace: &str,
    key: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Result<ChangePermit, RocketmqError> {
    match namespace {
        ORDER_NAMESPACE => Ok(scope.permit_changes(Resource::Address(key))?),
        _ => scope.require_team_administrator(),
    }
}

/// Request 100.
pub fn put_entry(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let PutKvConfig {
        namespace,
        key,
        value,
    } = PutKvConfig::parse(&request.command.ext)?;
    let permit = authorize_entry(&namespace, &key, scope)?;
    if let Err((remark, limit)) = key_values::check(&namespace, &key, &value) {
        let error = RocketmqError::invalid(request.responder.version, remark);
        return Err(limit.into_iter().fold(error, RocketmqError::at).into());
    }
    let name = entry_name(scope, &namespace, &key);
    let (key, name) = (name.as_str().into(), name.into());
    let change = scope
        .owned_parameter(scope.caller.session, FOLDER, name, &value)?
        .into();
    scope.request_change(PermittedChange::new(key, change, permit), request.responder);
    Ok(())
}

/// Request 102.
pub fn delete_entry(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = KvKey::parse(&request.command.ext)?;
    let name = entry_name(scope, &header.namespace, &header.key);
    if scope.cx.topology.parameter(&name).is_none() {
        return request.done(scope);
    }
    let permit = authorize_entry(&header.namespace, &header.key, scope)?;
    let (key, name) = (name.as_str().into(), name.into());
    let change = TopologyChange::DeleteParameter { name }.into();
    scope.request_change(PermittedChange::new(key, change, permit), request.responder);
    Ok(())
}

/// Request 101.
pub fn entry(request: &Request<'_>, scope: &mut RocketmqScope<'_, '_>) -> Result<(), RequestError> {
    let KvKey { namespace, key } = KvKey::parse(&request.command.ext)?;
    let value = scope
        .cx
        .topology
        .parameter(&entry_name(scope, &namespace, &key));
    let value = value
        .ok_or_else(|| no_entry(format!("No config item, Namespace: {namespace} Key: {key}")))?;
    let value = Some(owned_value(value).into());
    request.responder.fields(&KvValue { value }, scope.cx);
    Ok(())
}

/// Request 219.
pub fn entries(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let KvNamespace { namespace } = KvNamespace::parse(&request.command.ext)?;
    let prefix = entry_name(scope, &namespace, "");
    let found = scope.cx.topology.parameters_under(&prefix);
    let is_shown =
        |key: &str| *namespace != *ORDER_NAMESPACE || scope.caller.sees_topic(key, scope.cx);
    let found = found.filter(|(name, _)| is_shown(&name[prefix.len()..]));
    let found = found.map(|(name, value)| {
        (
            name[prefix.len()..].to_owned(),
            owned_value(value).to_owned(),
        )
    });
    let body = KvTable {
        table: found.collect(),
    };
    if body.table.is_empty() {
        return Err(no_entry(format!("No config item, Namespace: {namespace}")));
    }
    request.answer(&body, scope)
}

/// Requests 311, 312 and 313: the topics with some bits in their system flag.
pub fn unit_topics(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let (mask, bits) = match request.code {
        RequestCode::GetUnitTopicList => (UNIT, UNIT),
        RequestCode::GetHasUnitSubTopicList => (HAS_UNIT_SUBSCRIBER, HAS_UNIT_SUBSCRIBER),
        _ => (UNIT | HAS_UNIT_SUBSCRIBER, HAS_UNIT_SUBSCRIBER),
    };
    let topic_list = topic::all(scope.cx.names)
        .filter(|(_, partitions)| TopicExtras::of(partitions).sys_flag & mask == bits)
        .filter(|(address, _)| scope.caller.sees_topic(&address.spec.name, scope.cx))
        .map(|(address, _)| address.spec.name.to_string())
        .collect();
    let body = TopicList {
        broker_addr: None,
        topic_list,
    };
    request.answer(&body, scope)
}

#[cfg(test)]
mod tests {
    use declarations::rocketmq::stored_entries::key_values::{ORDER_NAMESPACE, check};

    #[test]
    fn an_order_has_a_limit_for_all_its_queues() {
        let orders = ["a:4;b:0;", "a:16384", "a:16384;a:1", "a:-1", "a"];
        let is_order = |value| check(ORDER_NAMESPACE, "topic", value).is_ok();
        assert_eq!(orders.map(is_order), [true, true, false, false, false]);
    }
}
