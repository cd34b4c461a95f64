//! The encoding of topology facts: `version 1 | kind | parts`. Every version that was ever written
//! stays readable. A new field of a spec is an [option](super::options).

use std::sync::Arc;

use super::component::{ComponentParameter, ParameterText};
use super::namespace::NamespaceSpec;
use super::options::UnknownOption;
use super::permission::{PermissionSpec, TopicPermissionSpec};
use super::policy::{PolicyLayer, PolicySpec};
use super::spec::*;
use super::user::UserSpec;
use super::{Binding, Queue};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{AddressId, BindingId, ConsumerGroupId, Durability, NamespaceId, QueueId};

const VERSION: u8 = 1;

impl TopologyFact {
    /// Durable facts are logged. A lead that admits workers also logs volatile ones, which end with it.
    pub fn durability(&self) -> Durability {
        match self {
            TopologyFact::AddressSet { spec, .. } => spec.durability,
            TopologyFact::QueueSet { id, .. } | TopologyFact::QueueRemoved { id } => {
                id.durability()
            }
            TopologyFact::AddressRemoved { durability, .. }
            | TopologyFact::Bound { durability, .. }
            | TopologyFact::Unbound { durability, .. } => *durability,
            TopologyFact::GroupSet { .. }
            | TopologyFact::GroupRemoved { .. }
            | TopologyFact::UserSet(_)
            | TopologyFact::UserRemoved { .. }
            | TopologyFact::NamespaceSet { .. }
            | TopologyFact::NamespaceClosed { .. }
            | TopologyFact::NamespaceRemoved { .. }
            | TopologyFact::PolicySet(_)
            | TopologyFact::PolicyRemoved { .. }
            | TopologyFact::PermissionSet(_)
            | TopologyFact::PermissionRemoved { .. }
            | TopologyFact::TopicPermissionSet(_)
            | TopologyFact::TopicPermissionRemoved { .. }
            | TopologyFact::SharedSettingsSet(_)
            | TopologyFact::ComponentParameterSet { .. }
            | TopologyFact::ComponentParameterRemoved { .. }
            | TopologyFact::ParameterSet { .. }
            | TopologyFact::ParameterRemoved { .. } => Durability::Durable,
        }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(VERSION);
        match self {
            TopologyFact::AddressSet { id, spec } => {
                out.put_u8(1);
                out.put_number(id.0);
                put_address(out, spec);
            }
            TopologyFact::AddressRemoved { id, durability } => {
                out.put_u8(2);
                out.put_number(id.0);
                put_durability(out, *durability);
            }
            TopologyFact::QueueSet { id, spec } => put_queue_set(out, *id, spec),
            TopologyFact::QueueRemoved { id } => {
                out.put_u8(4);
                out.put_number(id.0);
            }
            TopologyFact::Bound {
                id,
                binding,
                durability,
            } => put_bound(out, *id, binding, *durability),
            TopologyFact::Unbound { id, durability } => {
                out.put_u8(6);
                out.put_number(id.0);
                put_durability(out, *durability);
            }
            TopologyFact::GroupSet { id, spec } => {
                out.put_u8(7);
                out.put_number(id.0);
                out.put_str(&spec.name);
                spec.put_options(out);
            }
            TopologyFact::GroupRemoved { id } => {
                out.put_u8(8);
                out.put_number(id.0);
            }
            TopologyFact::UserSet(spec) => {
                out.put_u8(9);
                out.put_str(&spec.name);
                spec.put_options(out);
            }
            TopologyFact::UserRemoved { name } => {
                out.put_u8(10);
                out.put_str(name);
            }
            TopologyFact::NamespaceSet { id, spec } => {
                out.put_u8(11);
                out.put_number(id.0);
                out.put_str(&spec.name);
                spec.put_options(out);
            }
            TopologyFact::NamespaceClosed { id } => {
                out.put_u8(12);
                out.put_number(id.0);
            }
            TopologyFact::NamespaceRemoved { id } => {
                out.put_u8(13);
                out.put_number(id.0);
            }
            TopologyFact::PolicySet(spec) => {
                out.put_u8(20);
                out.put_str(&spec.name);
                put_layer(out, spec.layer);
                out.put_str(&spec.pattern);
                spec.put_options(out);
            }
            TopologyFact::PolicyRemoved {
                namespace,
                layer,
                name,
            } => {
                out.put_u8(21);
                out.put_number(namespace.0);
                put_layer(out, *layer);
                out.put_str(name);
            }
            TopologyFact::PermissionSet(spec) => {
                out.put_u8(30);
                out.put_str(&spec.user);
                spec.put_options(out);
            }
            TopologyFact::PermissionRemoved { namespace, user } => {
                out.put_u8(31);
                out.put_number(namespace.0);
                out.put_str(user);
            }
            TopologyFact::TopicPermissionSet(spec) => {
                out.put_u8(32);
                out.put_str(&spec.user);
                out.put_str(&spec.address);
                spec.put_options(out);
            }
            TopologyFact::TopicPermissionRemoved {
                namespace,
                user,
                address,
            } => {
                out.put_u8(33);
                out.put_number(namespace.0);
                out.put_str(user);
                out.put_str(address);
            }
            TopologyFact::ParameterSet { name, value } => {
                out.put_u8(40);
                out.put_str(name);
                out.put_str(value);
            }
            TopologyFact::ParameterRemoved { name } => {
                out.put_u8(41);
                out.put_str(name);
            }
            TopologyFact::ComponentParameterSet {
                namespace,
                parameter,
            } => {
                out.put_u8(match (&parameter.intake, parameter.creator_digest) {
                    (None, None) => 42,
                    (Some(_), None) => 44,
                    (None, Some(_)) => 200,
                    (Some(_), Some(_)) => 201,
                });
                out.put_number(namespace.0);
                out.put_str(&parameter.component);
                out.put_str(&parameter.name);
                out.put_str(parameter.value.expose());
                out.put_flag(parameter.paused);
                out.put_flag(parameter.creator.is_some());
                if let Some(creator) = &parameter.creator {
                    out.put_str(creator);
                }
                if let Some(digest) = parameter.creator_digest {
                    out.put_number(digest);
                }
                if let Some(target) = &parameter.intake {
                    let (BindingTargetName::Queue(name) | BindingTargetName::Address(name)) =
                        target;
                    out.put_flag(matches!(target, BindingTargetName::Queue(_)));
                    out.put_str(name);
                }
            }
            TopologyFact::ComponentParameterRemoved {
                namespace,
                component,
                name,
            } => {
                out.put_u8(43);
                out.put_number(namespace.0);
                out.put_str(component);
                out.put_str(name);
            }
            TopologyFact::SharedSettingsSet(text) => {
                out.put_u8(50);
                out.put_str(text);
            }
        }
    }

    /// Decodes a fact and rejects extra bytes.
    pub fn decode(bytes: &[u8]) -> Result<TopologyFact, Undecodable> {
        let mut reader = ByteReader::new(bytes);
        if reader.u8()? != VERSION {
            return Err(Undecodable("topology fact version"));
        }
        let fact = fact(&mut reader)?;
        if reader.is_empty() {
            Ok(fact)
        } else {
            Err(Undecodable("topology fact end"))
        }
    }
}

impl Queue {
    /// Encodes the fact that creates it, without a copy of its declaration.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(VERSION);
        put_queue_set(out, self.id, &self.spec);
    }
}

impl Binding {
    /// Encodes the fact that creates it, without a copy of its declaration.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(VERSION);
        put_bound(out, self.id, &self.spec, self.durability);
    }
}

fn fact(reader: &mut ByteReader<'_>) -> Result<TopologyFact, Undecodable> {
    Ok(match reader.u8()? {
        1 => TopologyFact::AddressSet {
            id: AddressId(reader.number()?),
            spec: address(reader)?,
        },
        2 => TopologyFact::AddressRemoved {
            id: AddressId(reader.number()?),
            durability: durability(reader)?,
        },
        3 => TopologyFact::QueueSet {
            id: QueueId::decode(reader)?,
            spec: queue(reader)?,
        },
        4 => TopologyFact::QueueRemoved {
            id: QueueId::decode(reader)?,
        },
        5 => TopologyFact::Bound {
            id: BindingId(reader.number()?),
            binding: binding(reader)?,
            durability: durability(reader)?,
        },
        6 => TopologyFact::Unbound {
            id: BindingId(reader.number()?),
            durability: durability(reader)?,
        },
        7 => TopologyFact::GroupSet {
            id: ConsumerGroupId(reader.number()?),
            spec: group(reader)?,
        },
        8 => TopologyFact::GroupRemoved {
            id: ConsumerGroupId(reader.number()?),
        },
        9 => TopologyFact::UserSet(user(reader)?),
        10 => TopologyFact::UserRemoved {
            name: text(reader)?,
        },
        11 => TopologyFact::NamespaceSet {
            id: NamespaceId(reader.number()?),
            spec: namespace(reader)?,
        },
        12 => TopologyFact::NamespaceClosed {
            id: NamespaceId(reader.number()?),
        },
        13 => TopologyFact::NamespaceRemoved {
            id: NamespaceId(reader.number()?),
        },
        20 => TopologyFact::PolicySet(policy(reader)?),
        21 => TopologyFact::PolicyRemoved {
            namespace: NamespaceId(reader.number()?),
            layer: layer(reader)?,
            name: text(reader)?,
        },
        30 => TopologyFact::PermissionSet(permission(reader)?),
        31 => TopologyFact::PermissionRemoved {
            namespace: NamespaceId(reader.number()?),
            user: text(reader)?,
        },
        32 => TopologyFact::TopicPermissionSet(topic_permission(reader)?),
        33 => TopologyFact::TopicPermissionRemoved {
            namespace: NamespaceId(reader.number()?),
            user: text(reader)?,
            address: text(reader)?,
        },
        40 => TopologyFact::ParameterSet {
            name: text(reader)?,
            value: text(reader)?,
        },
        41 => TopologyFact::ParameterRemoved {
            name: text(reader)?,
        },
        tag @ (42 | 44 | 200 | 201) => TopologyFact::ComponentParameterSet {
            namespace: NamespaceId(reader.number()?),
            parameter: ComponentParameter {
                component: text(reader)?,
                name: text(reader)?,
                value: ParameterText::new(text(reader)?),
                paused: reader.flag()?,
                creator: reader.flag()?.then(|| text(reader)).transpose()?,
                creator_digest: (tag >= 200).then(|| reader.number()).transpose()?,
                intake: match tag {
                    42 | 200 => None,
                    _ if reader.flag()? => Some(BindingTargetName::Queue(text(reader)?)),
                    _ => Some(BindingTargetName::Address(text(reader)?)),
                },
            },
        },
        43 => TopologyFact::ComponentParameterRemoved {
            namespace: NamespaceId(reader.number()?),
            component: text(reader)?,
            name: text(reader)?,
        },
        50 => TopologyFact::SharedSettingsSet(text(reader)?),
        _ => return Err(Undecodable("topology fact")),
    })
}

pub(super) fn text(reader: &mut ByteReader<'_>) -> Result<Arc<str>, Undecodable> {
    Ok(reader.str()?.into())
}

fn put_durability(out: &mut Vec<u8>, durability: Durability) {
    out.put_u8(match durability {
        Durability::Durable => 1,
        Durability::Volatile => 2,
    });
}

fn durability(reader: &mut ByteReader<'_>) -> Result<Durability, Undecodable> {
    match reader.u8()? {
        1 => Ok(Durability::Durable),
        2 => Ok(Durability::Volatile),
        _ => Err(Undecodable("durability")),
    }
}

/// The option for a router that the first version did not have. The address is stored as a fanout
/// address with this option, so that a version that does not know the router names the address when
/// it refuses to start, and can still start after the address was deleted.
const ROUTER: u64 = 18;

fn router_code(router: Router) -> u8 {
    match router {
        Router::Direct => 1,
        Router::Fanout => 2,
        Router::Pattern => 3,
        Router::Headers => 4,
        Router::Partitioned => 5,
        Router::Selector => 6,
        Router::ConsistentHash => 7,
        Router::ModulusHash => 8,
        Router::Random => 9,
        Router::LocalRandom => 10,
        Router::RecentHistory => 11,
        Router::Deduplicating => 12,
        Router::HopLimited => 13,
    }
}

fn put_address(out: &mut Vec<u8>, spec: &AddressSpec) {
    out.put_str(&spec.name);
    let code = router_code(spec.router);
    let is_optional = code > router_code(Router::Partitioned);
    out.put_u8(if is_optional {
        router_code(Router::Fanout)
    } else {
        code
    });
    put_durability(out, spec.durability);
    if is_optional {
        out.put_number(ROUTER);
        out.put_bytes(&[code]);
    }
    spec.put_options(out);
}

/// The router of an option; `None` if a newer version wrote it.
fn optional_router(option: &UnknownOption) -> Option<Router> {
    match (option.tag, &*option.value) {
        (ROUTER, [6]) => Some(Router::Selector),
        (ROUTER, [7]) => Some(Router::ConsistentHash),
        (ROUTER, [8]) => Some(Router::ModulusHash),
        (ROUTER, [9]) => Some(Router::Random),
        (ROUTER, [10]) => Some(Router::LocalRandom),
        (ROUTER, [11]) => Some(Router::RecentHistory),
        (ROUTER, [12]) => Some(Router::Deduplicating),
        (ROUTER, [13]) => Some(Router::HopLimited),
        (_, _) => None,
    }
}

fn address(reader: &mut ByteReader<'_>) -> Result<AddressSpec, Undecodable> {
    let name = text(reader)?;
    let router = match reader.u8()? {
        1 => Router::Direct,
        2 => Router::Fanout,
        3 => Router::Pattern,
        4 => Router::Headers,
        5 => Router::Partitioned,
        _ => return Err(Undecodable("router")),
    };
    let mut spec = AddressSpec::new(name, router, durability(reader)?);
    spec.read_options(reader)?;
    if let Some(router) = spec.unknown_options.iter().find_map(optional_router) {
        spec.router = router;
        let others = spec.unknown_options.into_iter();
        spec.unknown_options = others.filter(|option| option.tag != ROUTER).collect();
    }
    Ok(spec)
}

fn put_queue_set(out: &mut Vec<u8>, id: QueueId, spec: &QueueSpec) {
    out.put_u8(3);
    out.put_number(id.0);
    out.put_str(&spec.name);
    put_durability(out, spec.durability);
    spec.put_options(out);
}

fn queue(reader: &mut ByteReader<'_>) -> Result<QueueSpec, Undecodable> {
    let mut spec = QueueSpec::new(text(reader)?, durability(reader)?);
    spec.read_options(reader)?;
    Ok(spec)
}

fn put_bound(out: &mut Vec<u8>, id: BindingId, binding: &BindingSpec, durability: Durability) {
    out.put_u8(5);
    out.put_number(id.0);
    out.put_number(binding.source.0);
    match binding.target {
        BindingTarget::Queue(id) => {
            out.put_u8(1);
            out.put_number(id.0);
        }
        BindingTarget::Address(id) => {
            out.put_u8(2);
            out.put_number(id.0);
        }
    }
    out.put_str(&binding.key);
    binding.put_options(out);
    put_durability(out, durability);
}

fn binding(reader: &mut ByteReader<'_>) -> Result<BindingSpec, Undecodable> {
    let source = AddressId(reader.number()?);
    let target = match reader.u8()? {
        1 => BindingTarget::Queue(QueueId::decode(reader)?),
        2 => BindingTarget::Address(AddressId(reader.number()?)),
        _ => return Err(Undecodable("target")),
    };
    let mut spec = BindingSpec::new(source, target, text(reader)?);
    spec.read_options(reader)?;
    Ok(spec)
}

fn group(reader: &mut ByteReader<'_>) -> Result<ConsumerGroupSpec, Undecodable> {
    let mut spec = ConsumerGroupSpec::new(text(reader)?, []);
    spec.read_options(reader)?;
    Ok(spec)
}

fn user(reader: &mut ByteReader<'_>) -> Result<UserSpec, Undecodable> {
    let mut spec = UserSpec::configured(reader.str()?, "");
    spec.read_options(reader)?;
    Ok(spec)
}

fn namespace(reader: &mut ByteReader<'_>) -> Result<NamespaceSpec, Undecodable> {
    let mut spec = NamespaceSpec::new(text(reader)?);
    spec.read_options(reader)?;
    Ok(spec)
}

fn put_layer(out: &mut Vec<u8>, layer: PolicyLayer) {
    out.put_u8(match layer {
        PolicyLayer::User => 1,
        PolicyLayer::Operator => 2,
    });
}

fn layer(reader: &mut ByteReader<'_>) -> Result<PolicyLayer, Undecodable> {
    match reader.u8()? {
        1 => Ok(PolicyLayer::User),
        2 => Ok(PolicyLayer::Operator),
        _ => Err(Undecodable("layer of a policy")),
    }
}

fn policy(reader: &mut ByteReader<'_>) -> Result<PolicySpec, Undecodable> {
    let mut spec = PolicySpec::new(text(reader)?, layer(reader)?, reader.str()?);
    spec.read_options(reader)?;
    Ok(spec)
}

fn permission(reader: &mut ByteReader<'_>) -> Result<PermissionSpec, Undecodable> {
    let mut spec = PermissionSpec::new(text(reader)?);
    spec.read_options(reader)?;
    Ok(spec)
}

fn topic_permission(reader: &mut ByteReader<'_>) -> Result<TopicPermissionSpec, Undecodable> {
    let mut spec = TopicPermissionSpec::new(text(reader)?, text(reader)?);
    spec.read_options(reader)?;
    Ok(spec)
}
