//! Queues, exchanges, bindings, virtual hosts and policies with the field names of RabbitMQ: for
//! `rabbitmqctl` and the HTTP API.

use std::net::SocketAddr;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use amqp::TableRef;
use api::answer::BindingTargetKind;
use api::node::NodeIdentity;
use api::rabbitmq::{
    ExchangeStats, FreeFields, RabbitBinding, RabbitExchange, RabbitPolicy, RabbitQueue,
    RabbitVhost, VhostMetadata,
};
use broker::counters::{AddressCounters, QueueReport, QueueSizes};
use broker::id::NamespaceId;
use broker::topology::{
    Address, AppliedPolicies, Binding, BindingTarget, DelayedReturns, Namespace, NamespaceSpec,
    PolicyLayer, PolicySpec, Queue, QueueSpec, QueueType, Topology,
};
use declarations::rabbitmq::exchange_kind::exchange_type;
use gateway::frontend::Peer;
use serde_json::Value;

use super::binding_key::properties_key;
use super::policy::PolicyDefinition;
use super::{arguments, limits, pid, stats};

/// Since 1970.
pub fn milliseconds(past: Instant) -> u64 {
    let time = SystemTime::now().checked_sub(past.elapsed());
    let time = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    time.map_or(0, |since| since.as_millis() as u64)
}

pub fn queue(
    queue: &Queue,
    report: &QueueReport,
    sizes: &QueueSizes,
    topology: &Topology,
    node: &NodeIdentity,
) -> RabbitQueue {
    let (spec, status) = (&queue.spec, &report.status);
    let applied = spec.policies.as_ref().map(|policies| &policies.applied);
    let arguments = queue_arguments(spec);
    let is_replicated = spec.queue_type != QueueType::Classic;
    let is_quorum = spec.queue_type == QueueType::Quorum;
    let is_stream = spec.queue_type == QueueType::Stream;
    let unless_stream = |number: u64| (!is_stream).then_some(number);
    let capacity = (!is_stream).then_some(f64::from(u8::from(report.has_waiting_consumer)));
    let members = is_replicated.then(|| vec![node.name.clone()]);
    // In other queues, RabbitMQ writes no message to disk for its sender.
    let (persistent, persistent_bytes) = match spec.is_declared_durable() {
        true => (sizes.persistent, sizes.persistent_bytes),
        false => (0, 0),
    };
    RabbitQueue {
        name: spec.name.to_string(),
        vhost: topology.namespace_name(spec.namespace).to_owned(),
        r#type: spec.queue_type.name().to_owned(),
        durable: spec.is_declared_durable(),
        auto_delete: spec.auto_delete,
        exclusive: spec.owner.is_some(),
        arguments: arguments::to_shown_json(&arguments),
        node: node.leader().to_owned(),
        state: "running".to_owned(),
        user_who_performed_action: (spec.declared_by.as_deref())
            .map(|id| gateway::access::name_of_user(id).to_owned()),
        internal: false,
        internal_owner: false,
        policy: applied.and_then(|applied| applied.user.as_deref().map(str::to_owned)),
        operator_policy: applied.and_then(|applied| applied.operator.as_deref().map(str::to_owned)),
        effective_policy_definition: effective_definition(applied, spec.namespace, topology),
        consumers: status.consumers,
        messages: status.messages(),
        messages_details: None,
        messages_ready: status.ready,
        messages_ready_details: None,
        messages_unacknowledged: status.unsettled,
        messages_unacknowledged_details: None,
        memory: sizes.memory_bytes,
        message_stats: stats::of_queue(&report.counters),
        leader: is_replicated.then(|| node.leader().to_owned()),
        online: members.clone(),
        members,
        slave_nodes: None,
        synchronised_slave_nodes: None,
        readers: is_stream.then(|| [(node.name.clone(), status.consumers)].into()),
        messages_delayed: is_quorum.then_some(status.delayed),
        messages_dlx: is_quorum.then_some(status.undelivered),
        message_bytes_dlx: is_quorum.then_some(sizes.undelivered_bytes),
        delivery_limit: is_quorum.then(|| {
            spec.effective_options()
                .returns
                .effective_attempts_max()
                .into()
        }),
        messages_ready_returned: is_quorum.then_some(report.returned),
        delayed_retry: is_quorum.then(|| delayed_retry(spec)),
        oldest_age_seconds: None,
        head_message_timestamp: None,
        first_timestamp: None,
        consumer_capacity: capacity,
        consumer_utilisation: capacity,
        message_bytes: unless_stream(sizes.body_bytes),
        message_bytes_ready: (!is_stream)
            .then(|| sizes.body_bytes - sizes.unsettled_bytes - sizes.undelivered_bytes),
        message_bytes_unacknowledged: unless_stream(sizes.unsettled_bytes),
        messages_persistent: unless_stream(persistent),
        message_bytes_persistent: unless_stream(persistent_bytes),
        pid: None,
        slave_pids: None,
        synchronised_slave_pids: None,
        owner_pid: None,
        typed_arguments: None,
    }
}

/// Adds the fields that only `rabbitmqctl` shows.
pub(super) fn add_command_fields(queue: &Queue, node: &NodeIdentity, row: &mut RabbitQueue) {
    row.pid = Some(pid::queue(&node.name, queue.id));
    row.owner_pid = Some(queue.spec.owner.map(|owner| pid::connection(node, owner)));
    row.typed_arguments = Some(arguments::to_typed_json(&queue_arguments(&queue.spec)));
}

fn delayed_retry(spec: &QueueSpec) -> String {
    let delay = spec.effective_options().returns.delay;
    let (returns, min_ms) = match (delay.returns, delay.min_ms) {
        (None | Some(DelayedReturns::Never), _) | (_, None) => return "disabled".to_owned(),
        (Some(DelayedReturns::All), Some(ms)) => ("all", ms),
        (Some(DelayedReturns::Failed), Some(ms)) => ("failed", ms),
        (Some(DelayedReturns::NotFailed), Some(ms)) => ("returned", ms),
    };
    let max_ms = delay.max_ms.unwrap_or(min_ms);
    format!("{returns} (min: {min_ms}ms, max: {max_ms}ms)")
}

/// RabbitMQ adds the type of a queue that names none.
pub(super) fn queue_arguments(spec: &QueueSpec) -> Vec<u8> {
    const TYPE: &str = "x-queue-type";
    let declared = TableRef::parse(&spec.arguments).unwrap_or_default();
    match declared.find(TYPE) {
        Some(_) => declared.as_bytes().to_vec(),
        None => declared
            .to_table()
            .with(TYPE, spec.queue_type.name())
            .to_bytes(),
    }
}

/// The definitions of both policies of an object. The lower one of two limits holds, else that of
/// the operator.
fn effective_definition(
    applied: Option<&AppliedPolicies>,
    namespace: NamespaceId,
    topology: &Topology,
) -> FreeFields {
    let definition = |layer, name: Option<&str>| {
        let policy = name.and_then(|name| topology.scope(namespace).policy(layer, name));
        policy.map(|policy| PolicyDefinition::of_spec(&policy.spec).definition)
    };
    let Some(applied) = applied else {
        return FreeFields::new();
    };
    let user = definition(PolicyLayer::User, applied.user.as_deref());
    let operator = definition(PolicyLayer::Operator, applied.operator.as_deref());
    let mut merged = user.unwrap_or_default();
    for (key, value) in operator.unwrap_or_default() {
        let lower = merged.get(&key).and_then(Value::as_u64);
        if lower.is_none_or(|lower| value.as_u64().is_none_or(|value| value < lower)) {
            merged.insert(key, value);
        }
    }
    merged
}

pub fn exchange(
    address: &Address,
    counters: &AddressCounters,
    topology: &Topology,
) -> RabbitExchange {
    let spec = &address.spec;
    let policies = spec.policies.as_ref();
    let policy = policies.and_then(|policies| policies.applied.user.as_deref());
    RabbitExchange {
        name: spec.name.to_string(),
        vhost: topology.namespace_name(spec.namespace).to_owned(),
        r#type: exchange_type(spec).to_owned(),
        durable: spec.is_declared_durable(),
        auto_delete: spec.auto_delete,
        internal: spec.internal,
        arguments: arguments::to_shown_json(&spec.arguments),
        policy: policy.map(str::to_owned),
        user_who_performed_action: spec
            .payer
            .as_deref()
            .map(|id| gateway::access::name_of_user(id).to_owned()),
        message_stats: ExchangeStats {
            publish_in: counters.published,
            publish_in_details: None,
        },
        messages_delayed: spec.delay_property.is_some().then_some(counters.held),
        typed_arguments: Some(arguments::to_typed_json(&spec.arguments)),
    }
}

/// `ends` are the name of the source, the kind of the destination, and its name.
pub fn binding(binding: &Binding, ends: (&str, &str, &str), vhost: &str) -> RabbitBinding {
    let (source, _, destination) = ends;
    let spec = &binding.spec;
    RabbitBinding {
        source: source.to_owned(),
        vhost: vhost.to_owned(),
        destination: destination.to_owned(),
        destination_type: match spec.target {
            BindingTarget::Queue(_) => BindingTargetKind::Queue,
            BindingTarget::Address(_) => BindingTargetKind::Exchange,
        },
        properties_key: properties_key(&spec.key, &spec.arguments),
        routing_key: spec.key.to_string(),
        arguments: arguments::to_shown_json(&spec.arguments),
        typed_arguments: Some(arguments::to_typed_json(&spec.arguments)),
    }
}

/// Every queue is bound to the default exchange with its name.
pub fn default_binding(queue: &Queue, vhost: &str) -> RabbitBinding {
    RabbitBinding {
        source: String::new(),
        vhost: vhost.to_owned(),
        destination: queue.spec.name.to_string(),
        destination_type: BindingTargetKind::Queue,
        properties_key: properties_key(&queue.spec.name, &[]),
        routing_key: queue.spec.name.to_string(),
        arguments: FreeFields::new(),
        typed_arguments: Some(Vec::new()),
    }
}

/// Both addresses are part of the name.
pub fn connection_name(peer: &Peer) -> String {
    name_of_addresses(peer.remote, peer.local)
}

pub(crate) fn name_of_addresses(remote: SocketAddr, local: SocketAddr) -> String {
    let shown = |at: SocketAddr| SocketAddr::new(at.ip().to_canonical(), at.port());
    format!("{} -> {}", shown(remote), shown(local))
}

pub fn vhost(namespace: &Namespace, tracing: bool, node: &NodeIdentity) -> RabbitVhost {
    let spec = &namespace.spec;
    let metadata = vhost_metadata(spec);
    RabbitVhost {
        name: spec.name.to_string(),
        description: metadata.description.clone(),
        tags: metadata.tags.clone(),
        default_queue_type: metadata.default_queue_type.clone(),
        protected_from_deletion: spec.protected,
        metadata,
        cluster_state: [(node.name.clone(), "running".to_owned())].into(),
        limits: limits::of(spec),
        tracing,
    }
}

pub(super) fn vhost_metadata(spec: &NamespaceSpec) -> VhostMetadata {
    VhostMetadata {
        description: spec.description.to_string(),
        tags: spec.tags.iter().map(|tag| tag.to_string()).collect(),
        default_queue_type: spec.queue_type.name().to_owned(),
        protected_from_deletion: None,
    }
}

pub fn policy(spec: &PolicySpec, topology: &Topology) -> RabbitPolicy {
    let policy = PolicyDefinition::of_spec(spec);
    RabbitPolicy {
        name: policy.name,
        vhost: topology.namespace_name(spec.namespace).to_owned(),
        pattern: policy.pattern,
        apply_to: policy.apply_to,
        definition: policy.definition,
        priority: policy.priority,
    }
}
