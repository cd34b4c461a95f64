//! The events that changes of the topology cause, with the keys and headers of RabbitMQ's event
//! exchange.
//!
//! Caveat: except for new queues, they do not tell which user made the change.

use std::sync::Arc;

use amqp::{AmqpValue, Table, TableRef};
use broker::topology::{
    Address, Binding, BindingTarget, ComponentParameter, NamespaceSpec, PolicyLayer, PolicySpec,
    PublishRate, Queue, Topology, TopologyFact, UserSpec,
};
use declarations::rabbitmq::equivalence::erlang;
use declarations::rabbitmq::queue_type::{self, QUEUE_TYPE};
use declarations::rabbitmq::{exchange_kind, parameter};
use gateway::access::shown_topic_pattern;

/// The maximum number of events about the bindings of one deleted object.
const DELETED_BINDINGS_MAX: usize = 1024;

/// A routing key and headers.
type TopologyEvent = (&'static str, Table);

/// The events of a change. `before` has the deleted objects, if they were observed.
pub(crate) fn of(
    fact: &TopologyFact,
    topology: &Topology,
    before: Option<&Topology>,
    node: &str,
) -> Vec<TopologyEvent> {
    match fact {
        TopologyFact::QueueSet { id, spec: _ } => {
            let queue = topology.queue_by_id(*id);
            let queue = queue.filter(|queue| !queue.spec.name.is_empty());
            let event =
                queue.and_then(
                    |queue| match before.and_then(|before| before.queue_by_id(*id)) {
                        None => Some(("queue.created", queue_headers(queue, topology, node))),
                        Some(known) => queue_policy_event(queue, known, topology),
                    },
                );
            event.into_iter().collect()
        }
        TopologyFact::QueueRemoved { id } => {
            let queue = before.and_then(|before| before.queue_by_id(*id));
            let queue = queue.filter(|queue| !queue.spec.name.is_empty());
            let deleted = queue.map(|queue| ("queue.deleted", queue_identity(queue, topology)));
            let mut events = removed_bindings(BindingTarget::Queue(*id), before);
            events.extend(deleted);
            events
        }
        TopologyFact::AddressSet { id, spec: _ } => {
            let is_new = before.is_none_or(|before| before.address_by_id(*id).is_none());
            let address = topology.address_by_id(*id).filter(|_| is_new);
            let event =
                address.map(|address| ("exchange.created", exchange_headers(address, topology)));
            event.into_iter().collect()
        }
        TopologyFact::AddressRemoved { id, durability: _ } => {
            let address = before.and_then(|before| before.address_by_id(*id));
            let deleted = address.map(|address| {
                let headers = Table::new().with("name", &*address.spec.name);
                let vhost = topology.namespace_name(address.spec.namespace);
                ("exchange.deleted", headers.with("vhost", vhost))
            });
            let mut events: Vec<_> = deleted.into_iter().collect();
            events.extend(removed_bindings(BindingTarget::Address(*id), before));
            events
        }
        TopologyFact::Bound { id, .. } => {
            let binding = topology.binding(*id);
            let headers = binding.and_then(|binding| binding_headers(binding, topology));
            let event = headers.map(|headers| ("binding.created", headers));
            event.into_iter().collect()
        }
        TopologyFact::Unbound { id, durability: _ } => {
            let binding = before.and_then(|before| Some((before.binding(*id)?, before)));
            let headers = binding.and_then(|(binding, before)| binding_headers(binding, before));
            let event = headers.map(|headers| ("binding.deleted", headers));
            event.into_iter().collect()
        }
        TopologyFact::UserSet(user) => user_events(user, before),
        TopologyFact::UserRemoved { name } => {
            vec![("user.deleted", Table::new().with("name", &**name))]
        }
        TopologyFact::NamespaceSet { id, spec } => {
            let known = before.and_then(|before| before.namespace_by_id(*id));
            vhost_events(spec, known.map(|known| &*known.spec))
        }
        TopologyFact::NamespaceClosed { id } => {
            let name = before.unwrap_or(topology).namespace_name(*id);
            vec![("vhost.deleted", Table::new().with("name", name))]
        }
        TopologyFact::PolicySet(policy) => {
            let headers = Table::new()
                .with("name", &*policy.name)
                .with("vhost", topology.namespace_name(policy.namespace));
            vec![("policy.set", with_policy(headers, policy))]
        }
        TopologyFact::PolicyRemoved {
            namespace,
            layer,
            name,
        } => {
            let key = match layer {
                PolicyLayer::User => "policy.cleared",
                PolicyLayer::Operator => "operator.policy.cleared",
            };
            let headers = Table::new().with("name", &**name);
            vec![(
                key,
                headers.with("vhost", topology.namespace_name(*namespace)),
            )]
        }
        TopologyFact::PermissionSet(permission) => {
            let headers = Table::new()
                .with("user", &*permission.user)
                .with("vhost", topology.namespace_name(permission.namespace));
            if permission.revoked {
                return vec![("permission.deleted", headers)];
            }
            let headers = headers
                .with("configure", &*permission.configure)
                .with("write", &*permission.write)
                .with("read", &*permission.read);
            vec![("permission.created", headers)]
        }
        TopologyFact::PermissionRemoved { namespace, user } => {
            let headers = Table::new().with("user", &**user);
            let headers = headers.with("vhost", topology.namespace_name(*namespace));
            vec![("permission.deleted", headers)]
        }
        TopologyFact::TopicPermissionSet(permission) => {
            let headers = Table::new()
                .with("user", &*permission.user)
                .with("vhost", topology.namespace_name(permission.namespace))
                .with("exchange", &*permission.address)
                .with("write", shown_topic_pattern(&permission.write))
                .with("read", shown_topic_pattern(&permission.read));
            vec![("topic.permission.created", headers)]
        }
        TopologyFact::TopicPermissionRemoved {
            namespace,
            user,
            address,
        } => {
            let headers = Table::new()
                .with("user", &**user)
                .with("vhost", topology.namespace_name(*namespace))
                .with("exchange", &**address);
            vec![("topic.permission.deleted", headers)]
        }
        TopologyFact::ParameterSet { name, .. } | TopologyFact::ParameterRemoved { name }
            if Topology::is_reserved_parameter(name) =>
        {
            Vec::new()
        }
        TopologyFact::ParameterSet { name, .. } => {
            vec![("parameter.set", global_parameter(name))]
        }
        TopologyFact::ParameterRemoved { name } => {
            vec![("parameter.cleared", global_parameter(name))]
        }
        TopologyFact::ComponentParameterSet {
            namespace,
            parameter: ComponentParameter {
                component, name, ..
            },
        }
        | TopologyFact::ComponentParameterRemoved {
            namespace,
            component,
            name,
        } => {
            if Topology::is_reserved_parameter(component) {
                return Vec::new();
            }
            // Without the value, which may contain passwords.
            let headers = Table::new()
                .with("vhost", topology.namespace_name(*namespace))
                .with("component", &**component)
                .with("name", &**name);
            match fact {
                TopologyFact::ComponentParameterSet { .. } => vec![("parameter.set", headers)],
                _ => vec![("parameter.cleared", headers)],
            }
        }
        TopologyFact::GroupSet { .. }
        | TopologyFact::GroupRemoved { .. }
        | TopologyFact::SharedSettingsSet(_)
        | TopologyFact::NamespaceRemoved { .. } => Vec::new(),
    }
}

/// The names and values of limits.
type LimitList<const N: usize> = [(&'static str, Option<u64>); N];

fn vhost_limits(spec: &NamespaceSpec) -> LimitList<5> {
    [
        ("max-connections", spec.connections_max),
        ("max-queues", spec.queues_max),
        ("max-stored-bytes", spec.stored_bytes_max),
        (PublishRate::MESSAGES, spec.publish_rate.messages),
        (PublishRate::BYTES, spec.publish_rate.bytes),
    ]
}

fn user_limits(user: &UserSpec) -> LimitList<4> {
    [
        ("max-connections", user.connections_max),
        ("max-channels", user.channels_max),
        (PublishRate::MESSAGES, user.publish_rate.messages),
        (PublishRate::BYTES, user.publish_rate.bytes),
    ]
}

/// `keys` are those of events for limits that were set and cleared.
fn limits_event<const N: usize>(
    keys: [&'static str; 2],
    owner: Table,
    limits: LimitList<N>,
    before: LimitList<N>,
) -> Option<TopologyEvent> {
    if limits == before {
        return None;
    }
    let [set, cleared] = keys;
    let (mut key, mut headers) = (cleared, owner.with("name", "limits"));
    for (name, limit) in limits {
        if let Some(limit) = limit {
            (key, headers) = (set, headers.with(name, limit as i64));
        }
    }
    Some((key, headers))
}

/// A virtual host was created or changed.
fn vhost_events(spec: &NamespaceSpec, known: Option<&NamespaceSpec>) -> Vec<TopologyEvent> {
    let shown = |spec: &NamespaceSpec| {
        Table::new()
            .with("name", &*spec.name)
            .with("description", &*spec.description)
            .with("tags", texts(&spec.tags))
            .with("default_queue_type", spec.queue_type.name())
            .with("protected_from_deletion", spec.protected)
    };
    let Some(known) = known else {
        return vec![("vhost.created", shown(spec))];
    };
    let is_changed = shown(spec) != shown(known);
    let mut events: Vec<_> = is_changed
        .then(|| ("vhost.updated", shown(spec)))
        .into_iter()
        .collect();
    events.extend(limits_event(
        ["vhost.limits.set", "vhost.limits.cleared"],
        Table::new().with("vhost", &*spec.name),
        vhost_limits(spec),
        vhost_limits(known),
    ));
    events
}

fn texts(texts: &[Arc<str>]) -> Vec<AmqpValue> {
    texts.iter().map(|text| AmqpValue::from(&**text)).collect()
}

/// Another policy applies to the queue, or its policy has changed.
fn queue_policy_event(queue: &Queue, known: &Queue, topology: &Topology) -> Option<TopologyEvent> {
    let spec = &queue.spec;
    if spec.policies == known.spec.policies {
        return None;
    }
    let headers = queue_identity(queue, topology);
    let applied = spec.policies.as_ref().map(|policies| &policies.applied);
    let names = applied.map(|applied| {
        [
            (PolicyLayer::User, applied.user.as_deref()),
            (PolicyLayer::Operator, applied.operator.as_deref()),
        ]
    });
    let scope = topology.scope(spec.namespace);
    let mut policies = names.into_iter().flatten();
    let policy = policies.find_map(|(layer, name)| scope.policy(layer, name?));
    Some(match policy {
        None => ("queue.policy.cleared", headers),
        Some(policy) => ("queue.policy.updated", with_policy(headers, &policy.spec)),
    })
}

/// Adds what a policy contains. Its arguments are its definition and targets as JSON.
fn with_policy(headers: Table, policy: &PolicySpec) -> Table {
    let mut headers = headers
        .with("pattern", &*policy.pattern)
        .with("priority", policy.priority);
    let arguments = str::from_utf8(&policy.arguments).unwrap_or_default();
    if let AmqpValue::Table(shown) = parameter::field(arguments) {
        headers.0.extend(shown.0);
    }
    headers
}

fn global_parameter(name: &str) -> Table {
    Table::new().with("component", "global").with("name", name)
}

fn user_events(user: &UserSpec, before: Option<&Topology>) -> Vec<TopologyEvent> {
    let headers = || Table::new().with("name", &*user.name);
    let tagged = || ("user.tags.set", headers().with("tags", texts(&user.tags)));
    let Some(known) = before.and_then(|before| before.user(&user.name)) else {
        let mut events = vec![("user.created", headers())];
        events.extend((!user.tags.is_empty()).then(tagged));
        return events;
    };
    let mut events = Vec::new();
    if known.password_hash != user.password_hash {
        let key = match user.password_hash.is_empty() {
            true => "user.password.cleared",
            false => "user.password.changed",
        };
        events.push((key, headers()));
    }
    events.extend((known.tags != user.tags).then(tagged));
    events.extend(limits_event(
        ["user.limits.set", "user.limits.cleared"],
        Table::new().with("username", &*user.name),
        user_limits(user),
        user_limits(known),
    ));
    events
}

/// The bindings that disappeared with their target.
fn removed_bindings(target: BindingTarget, before: Option<&Topology>) -> Vec<TopologyEvent> {
    let Some(before) = before else {
        return Vec::new();
    };
    let bindings = before.bindings_to(target).into_iter();
    let headers = bindings.filter_map(|binding| binding_headers(&binding, before));
    let events = headers.map(|headers| ("binding.deleted", headers));
    events.take(DELETED_BINDINGS_MAX).collect()
}

fn queue_identity(queue: &Queue, topology: &Topology) -> Table {
    let spec = &queue.spec;
    Table::new()
        .with("name", &*spec.name)
        .with("vhost", topology.namespace_name(spec.namespace))
        .with("type", queue_type::module_name(spec.queue_type))
}

fn queue_headers(queue: &Queue, topology: &Topology, node: &str) -> Table {
    let spec = &queue.spec;
    let mut headers = queue_identity(queue, topology);
    let mut shown = arguments(&spec.arguments);
    // As in the lists of queues.
    if TableRef::parse(&spec.arguments).is_ok_and(|table| table.find(QUEUE_TYPE).is_none()) {
        let name = spec.queue_type.name();
        shown.push(format!("{{<<\"{QUEUE_TYPE}\">>,longstr,<<\"{name}\">>}}").into());
    }
    if let Some(user) = &spec.declared_by {
        headers = headers.with(
            "user_who_performed_action",
            gateway::access::name_of_user(user),
        );
    }
    headers
        .with("durable", spec.is_declared_durable())
        .with("auto_delete", spec.auto_delete)
        .with("exclusive", spec.owner.is_some())
        .with("arguments", shown)
        .with("leader", node)
        .with("members", vec![AmqpValue::from(node)])
}

fn exchange_headers(address: &Address, topology: &Topology) -> Table {
    let spec = &address.spec;
    let policies = spec.policies.as_ref();
    let policy = policies.and_then(|policies| policies.applied.user.as_deref());
    Table::new()
        .with("name", &*spec.name)
        .with("vhost", topology.namespace_name(spec.namespace))
        .with("type", exchange_kind::exchange_type(spec))
        .with("durable", spec.is_declared_durable())
        .with("auto_delete", spec.auto_delete)
        .with("internal", spec.internal)
        .with("arguments", arguments(&spec.arguments))
        .with("policy", policy.unwrap_or_default())
}

/// `None` if one end does not exist.
fn binding_headers(binding: &Binding, topology: &Topology) -> Option<Table> {
    let address = |id| Some(&*topology.address_by_id(id)?.spec.name);
    let source = topology.address_by_id(binding.spec.source)?;
    let (kind, target) = match binding.spec.target {
        BindingTarget::Queue(id) => ("queue", &*topology.queue_by_id(id)?.spec.name),
        BindingTarget::Address(id) => ("exchange", address(id)?),
    };
    let headers = Table::new()
        .with("source_name", &*source.spec.name)
        .with("source_kind", "exchange")
        .with("destination_name", target)
        .with("destination_kind", kind)
        .with("routing_key", &*binding.spec.key)
        .with("arguments", arguments(&binding.spec.arguments))
        .with("vhost", topology.namespace_name(source.spec.namespace));
    Some(headers)
}

/// Arguments as Erlang terms, such as `{<<"x-max-length">>,signedint,5}`.
fn arguments(bytes: &[u8]) -> Vec<AmqpValue> {
    let table = TableRef::parse(bytes).unwrap_or_default();
    let term = |(key, value): (&[u8], amqp::AmqpValueRef<'_>)| {
        let (key, kind) = (String::from_utf8_lossy(key), value.type_name());
        let shown = match value.as_long_string() {
            Some(_) => format!("<<\"{}\">>", erlang(value)),
            None => erlang(value),
        };
        AmqpValue::from(format!("{{<<\"{key}\">>,{kind},{shown}}}"))
    };
    table.entries().map(term).collect()
}
