//! Handles heartbeats and unregistration (34, 35), lists of clients (38, 203, 204, 328), change
//! notices (40), queue locks of orderly consumers (41, 42), and checks of subscriptions (46).

use broker::id::SessionId;
use broker::limits_met::Limit;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::group;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use gateway::frontend::Context;
use remoting::body::{
    CheckClientBody, Connection, ConsumerConnection, ConsumerIdList, HeartbeatData, LockBatchBody,
    LockBatchResponse, ProducerConnection, ProducerInfo, ProducerTable, to_vec,
};
use remoting::header::Header;
use remoting::header::client::{ConsumerGroup, HeartbeatResponse, ProducerGroup, UnregisterClient};
use remoting::json::JsonError;
use remoting::{RequestCode, ResponseCode};

use super::charges::member_bytes;
use super::{RocketmqClient, once_each};
use crate::connection::{Request, RocketmqCaller, RocketmqScope};
use crate::consume::locks::LockClient;
use crate::consume::selection::Selection;
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::{Prerequisite, RequestError};

/// Request 34: heartbeat. Answered when the groups and their retry topics exist.
pub fn heartbeat(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let responder = request.responder;
    let mut heartbeat: HeartbeatData = request.body()?;
    // ACL 1.0 refuses the whole heartbeat, so that no member gets queues that it may not read.
    if scope.caller.rights().is_account(scope.cx) {
        for data in &heartbeat.consumer_data_set {
            scope.authorize(Action::Read, Resource::Group(&data.group_name))?;
            for subscription in &data.subscription_data_set {
                scope.authorize(Action::Read, Resource::Address(&subscription.topic))?;
            }
        }
    }
    let consumed = heartbeat
        .consumer_data_set
        .iter_mut()
        .map(|it| &mut it.group_name);
    let produced = heartbeat
        .producer_data_set
        .iter_mut()
        .map(|it| &mut it.group_name);
    for name in consumed.chain(produced) {
        let key = scope.key(name).to_string();
        *name = key;
    }
    let keys = scope.shared.vhosts;
    let clients = &scope.shared.clients;
    clients
        .check_room(responder.session, &heartbeat)
        .map_err(RocketmqError::busy)?;
    if let growth @ 1.. = clients.growth_bytes(responder.session, &heartbeat) {
        let admitted = scope.cx.admit_memory(responder.session, growth);
        admitted.map_err(|it| RocketmqError::retry_later(&it.to_string()))?;
    }
    let mut accepted = Vec::with_capacity(heartbeat.consumer_data_set.len());
    for data in &heartbeat.consumer_data_set {
        if prepare_group(request, keys.split(&data.group_name).1, scope)? {
            accepted.push(data);
        }
    }
    scope
        .caller
        .identity
        .log_client(scope.caller.session, &heartbeat.client_id, scope.cx);
    let client = RocketmqClient {
        id: heartbeat.client_id.as_str().into(),
        user: scope.caller.identity.user().cloned(),
        address: scope.caller.identity.peer().remote,
        broker: scope.caller.identity.peer().local,
        is_grpc: scope.caller.identity.is_grpc,
        language: responder.language,
        version: responder.version,
        last_heartbeat: scope.cx.steady_now(),
        charge: None,
    };
    let holder = scope.cx.memory_holder(responder.session);
    // A heartbeat without a fingerprint always has the full subscriptions; Apache answers true.
    let mut must_resend = heartbeat.heartbeat_fingerprint == 0;
    for data in accepted {
        must_resend |= scope.shared.clients.register_consumer(
            responder.session,
            client.clone(),
            data,
            heartbeat.heartbeat_fingerprint,
            heartbeat.without_sub,
        );
        (scope.shared.clients).compile_filters(&data.group_name, scope.cx);
        (scope.shared.clients).charge_consumer((responder.session, holder), &heartbeat, data);
    }
    for data in &heartbeat.producer_data_set {
        let (_, name) = keys.split(&data.group_name);
        if group::is_too_long(name) {
            scope.cx.topology.limit_met(responder.session, Limit::NAME);
        }
        if !group::is_legal(name) {
            continue;
        }
        let id = scope.key(&heartbeat.client_id);
        let clients = &mut scope.shared.clients;
        let member = client.charged(holder, member_bytes(&heartbeat));
        clients.register_producer(&data.group_name, responder.session, member);
        clients.set_producer(responder.session, &id, scope.caller.identity.user_name());
    }
    // Members that must release queues are notified before the new member may lock them, as in
    // Apache.
    scope.shared.notify_changed_groups(scope.cx);
    let header = HeartbeatResponse {
        is_support_heart_beat_v2: Some(true),
        is_sub_change: Some(must_resend),
    };
    responder.fields(&header, scope.cx);
    Ok(())
}

/// Creates a consumer group and its retry topic if needed; returns whether the client can join.
/// A group that cannot be created is skipped, as in Apache.
fn prepare_group(
    request: &Request<'_>,
    name: &str,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<bool, RequestError> {
    let resource = Resource::Group(name);
    if scope.authorize(Action::Read, resource).is_err() {
        return Ok(false);
    }
    if request.refusal_of(&format!("group {name}")).is_some() {
        return Ok(false);
    }
    let group = match scope.group(name) {
        Ok(group) => group,
        Err(RequestError::Refused(_)) => return Ok(false),
        Err(needs) => return Err(needs),
    };
    let config = scope.shared.configs.of(group);
    let retry = format!("{}{name}", topic::RETRY_PREFIX);
    let queues = u32::try_from(config.retry_queue_nums).unwrap_or(0);
    if queues > 0
        && let TopicLookup::Absent = scope.topic(&retry)
    {
        let (group, groups) = (scope.caller.broker_group, &scope.shared.groups);
        let prerequisite =
            Prerequisite::topic(&retry, group, groups, queues, topic::READ | topic::WRITE);
        if request.refusal_of(&prerequisite.key).is_none() {
            return Err(RequestError::Missing(Box::new(prerequisite)));
        }
    }
    Ok(true)
}

/// Request 35: unregister a client.
pub fn unregister(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = UnregisterClient::parse(&request.command.ext)?;
    let [producer, consumer] = [&header.producer_group, &header.consumer_group]
        .map(|name| name.as_deref().map(|name| scope.key(name)));
    scope.shared.clients.unregister(
        request.responder.session,
        producer.as_deref(),
        consumer.as_deref(),
    );
    request.done(scope)
}

/// Request 46: check a subscription.
pub fn check_client(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let body: CheckClientBody = request.body()?;
    if let Some(data) = body.subscription_data {
        Selection::parse(
            data.expression_type.as_deref(),
            &data.sub_string,
            scope.cx.topology.work(),
        )?;
    }
    request.done(scope)
}

/// Request 38: the client ids of a group, sorted so that every member gets the same order.
pub fn consumer_list(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ConsumerGroup::parse(&request.command.ext)?;
    scope.authorize(Action::Read, Resource::Group(&header.consumer_group))?;
    let clients = &scope.shared.clients;
    let consumer_id_list = clients
        .member_ids(&scope.key(&header.consumer_group))
        .ok_or_else(|| {
            let remark = format!("no consumer for this group, {}", header.consumer_group);
            RocketmqError::new(ResponseCode::SystemError, remark)
        })?;
    request.answer(&ConsumerIdList { consumer_id_list }, scope)
}

/// Request 203: the members of a consumer group.
pub fn consumer_connections(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ConsumerGroup::parse(&request.command.ext)?;
    scope.authorize(Action::Read, Resource::Group(&header.consumer_group))?;
    let clients = &scope.shared.clients;
    let group = clients
        .consumer_group(&scope.key(&header.consumer_group))
        .ok_or_else(|| {
            let remark = format!("the consumer group[{}] not online", header.consumer_group);
            RocketmqError::new(ResponseCode::ConsumerNotOnline, remark)
        })?;
    let subscriptions = group.subscriptions.iter();
    let body = ConsumerConnection {
        connection_set: once_each(&group.members).map(shown).collect(),
        consume_from_where: group.from_where,
        consume_type: group.consume_type,
        message_model: group.model,
        subscription_table: subscriptions
            .map(|(topic, known)| (topic.to_string(), known.data.clone()))
            .collect(),
    };
    request.answer(&body, scope)
}

/// No right names a producer group.
fn sees_client(caller: &RocketmqCaller, client: &RocketmqClient, cx: &Context<'_>) -> bool {
    let user = client.user.as_ref().map_or("", |user| user.id());
    caller.rights().may_see_clients_of(user, cx)
}

/// Request 204: the members of a producer group.
pub fn producer_connections(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ProducerGroup::parse(&request.command.ext)?;
    let clients = &scope.shared.clients;
    let members = clients
        .producer_group(&scope.key(&header.producer_group))
        .filter(|members| {
            members
                .values()
                .any(|it| sees_client(scope.caller, it, scope.cx))
        })
        .ok_or_else(|| {
            let remark = format!("the producer group[{}] not exist", header.producer_group);
            RocketmqError::new(ResponseCode::SystemError, remark)
        })?;
    let body = ProducerConnection {
        connection_set: once_each(members)
            .filter(|(_, it)| sees_client(scope.caller, it, scope.cx))
            .map(shown)
            .collect(),
    };
    request.answer(&body, scope)
}

/// Request 328: all producers by group.
pub fn all_producers(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let info = |client: &RocketmqClient| ProducerInfo {
        client_id: client.id.to_string(),
        language: client.language.name().to_owned(),
        last_update_timestamp: scope.cx.clocks.to_broker(client.last_heartbeat).0 as i64,
        remote_ip: client.address.to_string(),
        version: client.version.0,
    };
    let groups = scope.shared.clients.producer_groups();
    let groups = scope.shared.vhosts.only(scope.cx.names.namespace(), groups);
    let groups = groups.filter_map(|(name, members)| {
        let members = once_each(members).filter(|(_, it)| sees_client(scope.caller, it, scope.cx));
        let members = Vec::from_iter(members.map(|(_, client)| info(client)));
        (!members.is_empty()).then(|| (name.to_owned(), members))
    });
    let table = ProducerTable {
        data: groups.collect(),
    };
    request.answer(&table, scope)
}

fn permitted_locks(
    request: &Request<'_>,
    scope: &RocketmqScope<'_, '_>,
) -> Result<LockBatchBody, RocketmqError> {
    let body: LockBatchBody = request.body()?;
    scope.authorize(Action::Read, Resource::Group(&body.consumer_group))?;
    for queues in body.mq_set.chunk_by(|one, next| one.topic == next.topic) {
        scope.authorize(Action::Read, Resource::Address(&queues[0].topic))?;
    }
    Ok(body)
}

/// Request 41: lock queues.
pub fn lock_queues(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let body = permitted_locks(request, scope)?;
    let LockBatchBody {
        client_id,
        consumer_group,
        mq_set,
        ..
    } = body;
    let group = scope.key(&consumer_group);
    let client = LockClient {
        id: &client_id,
        user: &scope.caller.identity.user_name(),
    };
    let held = mq_set
        .into_iter()
        .filter(|mq| {
            scope.shared.locks.lock(
                &group,
                &mq.topic,
                (scope.caller.broker_group, mq.queue_id),
                client,
                scope.cx.steady_now(),
            )
        })
        .collect();
    let body = LockBatchResponse {
        lock_ok_mq_set: held,
    };
    let responder = request.responder;
    if std::mem::take(&mut scope.shared.locks.has_met_limit) {
        scope
            .cx
            .topology
            .limit_met(responder.session, Limit::fixed("queue locks of one user"));
    }
    (scope.shared).answer_when_locked(&group, responder, to_vec(&body), scope.cx);
    Ok(())
}

/// Request 42: unlock queues.
pub fn unlock_queues(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let body = permitted_locks(request, scope)?;
    let group = scope.key(&body.consumer_group);
    for mq in &body.mq_set {
        scope.shared.locks.unlock(
            &group,
            &mq.topic,
            (scope.caller.broker_group, mq.queue_id),
            &body.client_id,
        );
    }
    request.done(scope)
}

impl RocketmqCoordinator {
    /// Sends request 40 once for each group that changed in this batch.
    pub fn notify_changed_groups(&mut self, cx: &mut Context<'_>) {
        for key in self.clients.take_changed() {
            let (namespace, name) = self.vhosts.split(&key);
            let wants = cx
                .topology
                .scope(namespace)
                .group(name)
                .is_none_or(|group| self.configs.of(group).notify_consumer_ids_changed_enable);
            let Some(group) = self.clients.consumers.get(&key) else {
                continue;
            };
            if !wants || group.is_broadcasting() {
                continue;
            }
            let header = ConsumerGroup {
                consumer_group: name.into(),
            };
            for session in group.members.keys() {
                let code = RequestCode::NotifyConsumerIdsChanged;
                self.connections
                    .send_oneway(*session, code, &header, &[], cx);
            }
        }
    }
}

fn shown((_, client): (&SessionId, &RocketmqClient)) -> Connection {
    Connection {
        client_addr: client.address.to_string(),
        client_id: client.id.to_string(),
        language: client.language.name().to_owned(),
        version: client.version.0,
    }
}

pub fn unreadable(error: JsonError) -> RocketmqError {
    let remark = format!("invalid request body: {error}");
    let limit = Limit::fixed("values or depth of a JSON body");
    RocketmqError::new(ResponseCode::SystemError, remark).at_if(error.is_too_large(), limit)
}
