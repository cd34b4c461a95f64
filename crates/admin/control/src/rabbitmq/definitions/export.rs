//! Exports definitions. Exclusive queues and the broker's own objects are left out, as in RabbitMQ.
//!
//! The objects can fill the memory, so an [`Export`] encodes one at a time.

use api::answer::BindingTargetKind;
use api::definitions::AUTHORIZATION_FIELD;
use api::field;
use api::json::to_json;
use api::rabbitmq::{
    ComponentValue, ExportedBinding, ExportedExchange, ExportedPolicy, ExportedQueue,
    ExportedVhost, RabbitDefinitions, RabbitPermission, RabbitUser, VhostMetadata,
};
use broker::topology::{
    Address, Binding, BindingTarget, MIGRATION_QUEUE_PREFIX, Namespace, PolicyLayer, Queue,
    Topology, TopologyScope,
};
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::exchange_kind::exchange_type;
use serde_json::{Map, Value};

use super::rocketmq_entries::{self, unless_empty};
use crate::kinds::is_exchange;
use crate::rabbitmq::policy::PolicyDefinition;
use crate::rabbitmq::{arguments, limits, objects, parameters, users};

/// The definitions of the cluster, or of one virtual host.
pub struct Export<'t> {
    objects: NumerousObjects<'t>,
    /// The arrays of the numerous objects are empty.
    head: Map<String, Value>,
}

/// The categories that can have hundreds of thousands of objects, or large arguments.
#[derive(Clone, Copy)]
struct NumerousObjects<'t> {
    topology: &'t Topology,
    /// `None` for all virtual hosts.
    only: Option<&'t Namespace>,
}

impl<'t> Export<'t> {
    /// `version` is the one that clients see.
    pub fn new(topology: &'t Topology, only: Option<&'t Namespace>, version: &str) -> Export<'t> {
        let objects = NumerousObjects { topology, only };
        let mut document = match only {
            None => head_of_all(topology, version),
            Some(namespace) => head_of_vhost(topology, namespace, version),
        };
        objects.add_of_rocketmq(&mut document);
        let Value::Object(head) = to_json(&document) else {
            unreachable!("a struct becomes an object");
        };
        Export { objects, head }
    }

    /// Names the [entries that narrow the users](super::authorization). The export of one virtual host has no users.
    pub fn with_authorization(mut self, entries: Value) -> Export<'t> {
        if self.objects.only.is_none() && !entries.is_null() {
            self.head.insert(AUTHORIZATION_FIELD.to_owned(), entries);
        }
        self
    }

    /// The fields of the document. An array is empty, and comes with its objects.
    pub fn fields(self) -> impl Iterator<Item = (String, Value, impl Iterator<Item = Value>)> {
        let numerous = self.objects;
        self.head.into_iter().map(move |(name, mut value)| {
            let few = value.as_array_mut().map(std::mem::take).unwrap_or_default();
            let objects = few.into_iter().chain(numerous.encoded(&name));
            (name, value, objects)
        })
    }

    /// The objects of the wanted categories, each with its category.
    pub(super) fn objects(
        self,
        is_wanted: fn(&str) -> bool,
    ) -> impl Iterator<Item = (String, Value)> {
        let fields = self.fields().filter(move |(name, ..)| is_wanted(name));
        fields.flat_map(|(name, _, objects)| objects.map(move |it| (name.clone(), it)))
    }
}

impl<'t> NumerousObjects<'t> {
    fn encoded(self, category: &str) -> Box<dyn Iterator<Item = Value> + 't> {
        if category == field!(RabbitDefinitions, queues) {
            Box::new(self.queues().map(|it| to_json(&it)))
        } else if category == field!(RabbitDefinitions, exchanges) {
            Box::new(self.exchanges().map(|it| to_json(&it)))
        } else if category == field!(RabbitDefinitions, bindings) {
            Box::new(self.bindings(|it| !is_topic(it)).map(|it| to_json(&it)))
        } else if category == field!(RabbitDefinitions, users) {
            Box::new(self.users().map(|it| to_json(&it)))
        } else if category == field!(RabbitDefinitions, permissions) {
            Box::new(self.permissions().map(|it| to_json(&it)))
        } else {
            Box::new(std::iter::empty())
        }
    }

    /// Each with the name of the virtual host that its objects have.
    fn scopes(self) -> impl Iterator<Item = (TopologyScope<'t>, Option<&'t str>)> {
        let NumerousObjects { topology, only } = self;
        let wanted =
            (topology.namespaces()).filter(move |it| only.is_none_or(|only| only.id == it.id));
        wanted.map(move |it| {
            (
                topology.scope(it.id),
                only.is_none().then_some(&*it.spec.name),
            )
        })
    }

    fn queues(self) -> impl Iterator<Item = ExportedQueue> {
        self.scopes().flat_map(|(scope, vhost)| {
            let shared = scope.client_queues().filter(|it| it.spec.owner.is_none());
            shared.map(move |it| queue(it, vhost))
        })
    }

    fn exchanges(self) -> impl Iterator<Item = ExportedExchange> {
        self.scopes().flat_map(|(scope, vhost)| {
            let exported = scope.addresses().filter(|it| is_exported(it));
            exported.map(move |it| exchange(it, vhost))
        })
    }

    /// Those whose source is wanted.
    fn bindings(self, is_wanted: fn(&Address) -> bool) -> impl Iterator<Item = ExportedBinding> {
        self.scopes().flat_map(move |(scope, vhost)| {
            let bindings = scope.bindings();
            bindings.filter_map(move |it| binding(scope.topology(), it, vhost, is_wanted))
        })
    }

    /// Adds the categories that a document has only if they have objects.
    fn add_of_rocketmq(self, document: &mut RabbitDefinitions) {
        document.topic_bindings = unless_empty(self.bindings(is_topic));
        rocketmq_entries::export(self.topology, self.only, document);
    }

    fn users(self) -> impl Iterator<Item = RabbitUser> {
        self.topology.users().map(|user| users::definition(user))
    }

    fn permissions(self) -> impl Iterator<Item = RabbitPermission> {
        self.scopes().flat_map(|(scope, _)| {
            (scope.admitted_users()).filter_map(move |user| users::permission(scope, user))
        })
    }
}

/// The whole document, for tests and the fuzzer.
pub fn whole(topology: &Topology, only: Option<&Namespace>) -> Value {
    let fields = Export::new(topology, only, "4.3").fields();
    let fields = fields.map(|(name, value, objects)| match value {
        Value::Array(_) => (name, objects.collect()),
        other => (name, other),
    });
    Value::Object(fields.collect())
}

fn head_of_all(topology: &Topology, version: &str) -> RabbitDefinitions {
    let cluster = parameters::cluster_name(topology);
    RabbitDefinitions {
        explanation: format!("Definitions of cluster '{cluster}'"),
        original_cluster_name: Some(cluster),
        ..with_few_objects(topology, document("cluster", version))
    }
}

/// Adds the objects of all virtual hosts, except the numerous ones.
fn with_few_objects(topology: &Topology, mut document: RabbitDefinitions) -> RabbitDefinitions {
    let scopes = || topology.namespaces().map(|one| topology.scope(one.id));
    let topics = scopes().flat_map(TopologyScope::topic_permissions);
    let topics = topics.map(|permission| users::topic_permission(topology, &permission.spec));
    let parameters = parameters::rows(topology).filter(|row| row.name != parameters::CLUSTER_ID);
    document.users = Some(Vec::new());
    document.vhosts = Some(topology.namespaces().map(vhost).collect());
    document.permissions = Some(Vec::new());
    document.topic_permissions = Some(topics.collect());
    document.global_parameters = Some(parameters.collect());
    for namespace in topology.namespaces() {
        add_few_objects(
            topology,
            namespace,
            Some(&namespace.spec.name),
            &mut document,
        );
    }
    document
}

/// The definitions of a virtual host can be imported into another one.
fn head_of_vhost(topology: &Topology, namespace: &Namespace, version: &str) -> RabbitDefinitions {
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
    add_few_objects(topology, namespace, None, &mut document);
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

pub(super) fn vhost(namespace: &Namespace) -> ExportedVhost {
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
fn add_few_objects(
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
    // An import of it would take the messages that have no route, for a migration that does not exist there.
    let parameters = parameters.into_iter().filter(|it| {
        !matches!(&it.value, ComponentValue::Bridge(value) if bridge::replies::is_definition(value))
    });
    document.parameters.extend(parameters);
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

pub(crate) fn is_exported(address: &Address) -> bool {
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

fn is_topic(address: &Address) -> bool {
    address.spec.partitions.is_some()
}

/// `None` if its source is not wanted, or if its queue is not exported.
pub(super) fn binding(
    topology: &Topology,
    binding: &Binding,
    vhost: Option<&str>,
    is_wanted: fn(&Address) -> bool,
) -> Option<ExportedBinding> {
    let source = topology.address_by_id(binding.spec.source)?;
    if !is_wanted(source) {
        return None;
    }
    let (kind, destination) = match binding.spec.target {
        BindingTarget::Queue(id) => {
            let queue = topology.queue_by_id(id)?;
            let is_exported =
                queue.spec.owner.is_none() && !queue.spec.name.starts_with(MIGRATION_QUEUE_PREFIX);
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
