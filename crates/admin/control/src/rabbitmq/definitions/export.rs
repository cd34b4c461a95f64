//! Exports definitions. Exclusive queues and the broker's own objects are left out, as in RabbitMQ.

use api::answer::BindingTargetKind;
use api::rabbitmq::{
    ExportedBinding, ExportedExchange, ExportedPolicy, ExportedQueue, ExportedVhost,
    RabbitDefinitions, VhostMetadata,
};
use broker::topology::{
    Address, Binding, BindingTarget, Namespace, PolicyLayer, Queue, Topology, TopologyScope,
};
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::exchange_kind::exchange_type;

use crate::kinds::is_exchange;
use crate::rabbitmq::policy::PolicyDefinition;
use crate::rabbitmq::{arguments, limits, objects, parameters, users};

/// The definitions of everything. `version` is the one that clients see.
pub fn all(topology: &Topology, version: &str) -> RabbitDefinitions {
    let cluster = parameters::cluster_name(topology);
    RabbitDefinitions {
        explanation: format!("Definitions of cluster '{cluster}'"),
        original_cluster_name: Some(cluster),
        ..with_all_objects(topology, document("cluster", version))
    }
}

/// Adds the objects of all categories and all virtual hosts.
pub(super) fn with_all_objects(
    topology: &Topology,
    mut document: RabbitDefinitions,
) -> RabbitDefinitions {
    let scopes = || topology.namespaces().map(|one| topology.scope(one.id));
    let permissions = scopes().flat_map(|scope| {
        let users = scope.admitted_users();
        users.filter_map(move |user| users::permission(scope, user))
    });
    let topics = scopes().flat_map(TopologyScope::topic_permissions);
    let topics = topics.map(|permission| users::topic_permission(topology, &permission.spec));
    let parameters = parameters::rows(topology).filter(|row| row.name != parameters::CLUSTER_ID);
    let users = topology.users().map(|user| users::definition(user));
    document.users = Some(users.collect());
    document.vhosts = Some(topology.namespaces().map(vhost).collect());
    document.permissions = Some(permissions.collect());
    document.topic_permissions = Some(topics.collect());
    document.global_parameters = Some(parameters.collect());
    for namespace in topology.namespaces() {
        add_objects(
            topology,
            namespace,
            Some(&namespace.spec.name),
            &mut document,
        );
    }
    document
}

/// The definitions of a virtual host. They can be imported into another one.
pub fn of_vhost(topology: &Topology, namespace: &Namespace, version: &str) -> RabbitDefinitions {
    let ExportedVhost {
        name,
        limits,
        metadata,
    } = vhost(namespace);
    let mut document = RabbitDefinitions {
        explanation: format!("Definitions of virtual host '{name}'"),
        original_vhost_name: Some(name),
        description: Some(metadata.description.clone()),
        limits: Some(limits),
        metadata: Some(metadata),
        ..document("single_virtual_host", version)
    };
    add_objects(topology, namespace, None, &mut document);
    document
}

fn document(format: &'static str, version: &str) -> RabbitDefinitions {
    RabbitDefinitions {
        rabbit_version: version.to_owned(),
        rabbitmq_version: version.to_owned(),
        product_name: "Troika",
        product_version: env!("CARGO_PKG_VERSION"),
        rabbitmq_definition_format: format,
        ..RabbitDefinitions::default()
    }
}

fn vhost(namespace: &Namespace) -> ExportedVhost {
    let spec = &namespace.spec;
    ExportedVhost {
        name: spec.name.to_string(),
        limits: limits::of(spec),
        metadata: VhostMetadata {
            protected_from_deletion: Some(spec.protected),
            ..objects::vhost_metadata(spec)
        },
    }
}

/// `vhost` is the name of the virtual host that the objects have.
fn add_objects(
    topology: &Topology,
    namespace: &Namespace,
    vhost: Option<&str>,
    document: &mut RabbitDefinitions,
) {
    let scope = topology.scope(namespace.id);
    let policies = scope.policies();
    for policy in policies.filter(|policy| policy.spec.layer == PolicyLayer::User) {
        document.policies.push(ExportedPolicy {
            vhost: vhost.map(str::to_owned),
            name: policy.spec.name.to_string(),
            rule: PolicyDefinition::of_spec(&policy.spec).into(),
        });
    }
    let parameters = parameters::of_vhost(topology, namespace, vhost);
    document.parameters.extend(parameters);
    for queue in scope.queues().filter(|queue| queue.spec.owner.is_none()) {
        document.queues.push(self::queue(queue, vhost));
    }
    for address in scope.addresses().filter(|address| is_exported(address)) {
        document.exchanges.push(exchange(address, vhost));
    }
    let bindings = scope.bindings();
    let bindings = bindings.filter_map(|one| binding(topology, one, vhost));
    document.bindings.extend(bindings);
    super::rocketmq::export(scope, vhost, document);
}

pub(super) fn queue(queue: &Queue, vhost: Option<&str>) -> ExportedQueue {
    let spec = &queue.spec;
    ExportedQueue {
        vhost: vhost.map(str::to_owned),
        name: spec.name.to_string(),
        r#type: spec.queue_type.name(),
        durable: spec.is_declared_durable(),
        auto_delete: spec.auto_delete,
        arguments: arguments::to_json(&objects::queue_arguments(spec)),
    }
}

fn is_exported(address: &Address) -> bool {
    let spec = &address.spec;
    let is_predeclared = is_reserved_name(&spec.name);
    !is_predeclared && !spec.reserved && spec.owner.is_none() && is_exchange(address)
}

pub(super) fn exchange(address: &Address, vhost: Option<&str>) -> ExportedExchange {
    let spec = &address.spec;
    ExportedExchange {
        vhost: vhost.map(str::to_owned),
        name: spec.name.to_string(),
        r#type: exchange_type(spec).to_owned(),
        durable: spec.is_declared_durable(),
        auto_delete: spec.auto_delete,
        internal: spec.internal,
        arguments: arguments::to_json(&spec.arguments),
    }
}

/// `None` if an end of it is not exported.
fn binding(topology: &Topology, binding: &Binding, vhost: Option<&str>) -> Option<ExportedBinding> {
    let source = topology.address_by_id(binding.spec.source)?;
    if source.spec.partitions.is_some() {
        return None;
    }
    let (kind, destination) = match binding.spec.target {
        BindingTarget::Queue(id) => {
            let queue = topology.queue_by_id(id)?;
            let is_exported = queue.spec.owner.is_none();
            is_exported.then_some((BindingTargetKind::Queue, &queue.spec.name))?
        }
        BindingTarget::Address(id) => (
            BindingTargetKind::Exchange,
            &topology.address_by_id(id)?.spec.name,
        ),
    };
    Some(ExportedBinding {
        vhost: vhost.map(str::to_owned),
        source: source.spec.name.to_string(),
        destination: destination.to_string(),
        destination_type: kind,
        routing_key: binding.spec.key.to_string(),
        arguments: arguments::to_json(&binding.spec.arguments),
    })
}
