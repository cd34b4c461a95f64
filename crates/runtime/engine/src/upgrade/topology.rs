//! The topology of f290469: facts with fixed fields, and its numbering of addresses.
//!
//! Queues keep their ids. f290469 doubled their numbers, so the counter is doubled here.

use std::sync::Arc;

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use broker::command_batch::{Destination, MessageHead};
use broker::filter::{FilterLimits, Predicate};
use broker::id::{AddressId, BindingId, ConsumerGroupId, Durability, QueueId, SessionId};
use broker::topology::{
    AddressSpec, BindingSpec, BindingTarget, ConsumerGroupSpec, DeadLetter, PartitionsSpec,
    QueueSpec, Router, TopologyFact, UserOrigin, UserSpec,
};
use declarations::rocketmq::reserved_topics::configured_topics;

use crate::EngineSettings;

/// The first id of declared addresses, in both formats.
const FIRST_DECLARED: u64 = 1024;
/// Declared addresses move up by this many ids. The topics that are named after cluster and broker
/// take their place: they were predeclared, and are logged today.
const CONFIGURED_TOPICS: u64 = 3;
/// Has the undecided messages of RocketMQ's transactions.
const HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// The users that f290469 created in a new directory, for connections from the same machine.
const DEFAULT_USERS: [&str; 2] = ["guest", "admin"];

/// Translates the ids of addresses.
pub(super) struct AddressIds {
    /// By old id, from 1.
    predeclared: Vec<AddressId>,
    half_topic: AddressId,
    /// The facts that create the topics of cluster and broker.
    pub configured: Vec<TopologyFact>,
}

impl AddressIds {
    pub fn new(settings: &EngineSettings) -> AddressIds {
        let (cluster, broker) = (&*settings.cluster_name, &*settings.broker_name);
        let current = declarations::predeclared::predeclared();
        let mut topics = configured_topics(cluster, [broker]);
        topics.retain(|topic| current.iter().all(|known| known.name != topic.name));
        let numbered = (1..).zip(&current).chain((FIRST_DECLARED..).zip(&topics));
        let id_of = |name: &str| {
            let found = numbered.clone().find(|(_, spec)| *spec.name == *name);
            AddressId(found.expect("no predeclared address is ever removed").0)
        };
        let half_topic = id_of(HALF_TOPIC);
        let mut predeclared = Vec::new();
        for name in [
            "",
            "amq.direct",
            "amq.fanout",
            "amq.topic",
            "amq.headers",
            "amq.match",
            "TBW102",
            "SELF_TEST_TOPIC",
            "BenchmarkTest",
            cluster,
            broker,
            "OFFSET_MOVED_EVENT",
            "SCHEDULE_TOPIC_XXXX",
            HALF_TOPIC,
            "RMQ_SYS_TRANS_OP_HALF_TOPIC",
            "TRANS_CHECK_MAX_TIME_TOPIC",
            &format!("{cluster}_REPLY_TOPIC"),
        ] {
            let id = id_of(name);
            // A name that came twice had one id.
            if !predeclared.contains(&id) {
                predeclared.push(id);
            }
        }
        let set = |(id, spec)| TopologyFact::AddressSet {
            id: AddressId(id),
            spec,
        };
        AddressIds {
            predeclared,
            half_topic,
            configured: (FIRST_DECLARED..).zip(topics).map(set).collect(),
        }
    }

    /// Whether a message to this address has arrived where it should. Half messages show wrong names:
    /// they would be lost in another topic.
    pub fn fit(&self, address: &str, head: &MessageHead) -> bool {
        match head.destinations.as_slice() {
            [Destination::Partition(id)] if address == HALF_TOPIC => id.address == self.half_topic,
            _ => true,
        }
    }

    /// Reads an old id and returns the new one.
    pub fn read(&self, reader: &mut ByteReader<'_>) -> Result<AddressId, Undecodable> {
        let id = match reader.number()? {
            0 => None,
            old @ 1..FIRST_DECLARED => self.predeclared.get(old as usize - 1).copied(),
            old => old.checked_add(CONFIGURED_TOPICS).map(AddressId),
        };
        id.ok_or(Undecodable("id of an address"))
    }
}

pub(super) fn encoded(fact: &TopologyFact) -> Vec<u8> {
    let mut bytes = Vec::new();
    fact.encode(&mut bytes);
    bytes
}

/// Translates the topology of a checkpoint: `version 1 | counters | count | facts`.
pub(super) fn checkpoint(old: &[u8], ids: &AddressIds) -> Result<Vec<u8>, Undecodable> {
    let reader = &mut ByteReader::new(old);
    if reader.u8()? != 1 {
        return Err(Undecodable("topology version"));
    }
    let mut new = vec![1];
    new.put_number(ids.read(reader)?.0);
    new.put_number(reader.number()?.saturating_mul(2));
    new.put_number(reader.number()?);
    new.put_number(reader.number()?);
    let count = reader.count()?;
    new.put_number((ids.configured.len() + count) as u64);
    for fact in &ids.configured {
        new.put_bytes(&encoded(fact));
    }
    for _ in 0..count {
        new.put_bytes(&encoded(&fact(reader.bytes()?, ids)?));
    }
    match reader.is_empty() {
        true => Ok(new),
        false => Err(Undecodable("topology end")),
    }
}

/// Whether this can be the first fact of a log of f290469, which began with its users. Where their
/// hash was, later versions have the tag of an option.
pub(super) fn is_first_old_fact(bytes: &[u8]) -> bool {
    match fact(bytes, &AddressIds::new(&EngineSettings::default())) {
        Ok(TopologyFact::UserSet(user)) => user.password_hash.starts_with("sha256$"),
        Ok(TopologyFact::GroupSet { spec, .. }) => spec.config.starts_with(b"{"),
        Ok(_) | Err(_) => false,
    }
}

/// Decodes a fact: `version 1 | kind | parts`.
pub(super) fn fact(bytes: &[u8], ids: &AddressIds) -> Result<TopologyFact, Undecodable> {
    let reader = &mut ByteReader::new(bytes);
    if reader.u8()? != 1 {
        return Err(Undecodable("topology fact version"));
    }
    let fact = match reader.u8()? {
        1 => TopologyFact::AddressSet {
            id: ids.read(reader)?,
            spec: address(reader)?,
        },
        2 => TopologyFact::AddressRemoved {
            id: ids.read(reader)?,
            durability: durability(reader)?,
        },
        3 => TopologyFact::QueueSet {
            id: QueueId(reader.number()?),
            spec: queue(reader)?,
        },
        4 => TopologyFact::QueueRemoved {
            id: QueueId(reader.number()?),
        },
        5 => TopologyFact::Bound {
            id: BindingId(reader.number()?),
            binding: binding(reader, ids)?,
            durability: durability(reader)?,
        },
        6 => TopologyFact::Unbound {
            id: BindingId(reader.number()?),
            durability: durability(reader)?,
        },
        7 => TopologyFact::GroupSet {
            id: ConsumerGroupId(reader.number()?),
            spec: ConsumerGroupSpec::new(text(reader)?, reader.bytes()?),
        },
        8 => TopologyFact::GroupRemoved {
            id: ConsumerGroupId(reader.number()?),
        },
        9 => TopologyFact::UserSet(user(reader)?),
        10 => TopologyFact::UserRemoved {
            name: text(reader)?,
        },
        _ => return Err(Undecodable("topology fact")),
    };
    match reader.is_empty() {
        true => Ok(fact),
        false => Err(Undecodable("topology fact end")),
    }
}

fn text(reader: &mut ByteReader<'_>) -> Result<Arc<str>, Undecodable> {
    Ok(reader.str()?.into())
}

fn owner(reader: &mut ByteReader<'_>) -> Result<Option<SessionId>, Undecodable> {
    reader.option(|reader| reader.number().map(SessionId))
}

fn durability(reader: &mut ByteReader<'_>) -> Result<Durability, Undecodable> {
    match reader.u8()? {
        1 => Ok(Durability::Durable),
        2 => Ok(Durability::Volatile),
        _ => Err(Undecodable("durability")),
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
    spec.auto_delete = reader.flag()?;
    spec.internal = reader.flag()?;
    spec.reserved = reader.flag()?;
    spec.alternate = reader.option(text)?;
    spec.partitions = reader.option(|reader| {
        Ok(PartitionsSpec {
            read: reader.u32()?,
            write: reader.u32()?,
            permissions: reader.u32()?,
            ordered: reader.flag()?,
            system: reader.flag()?,
            attributes: reader.bytes()?.into(),
        })
    })?;
    spec.owner = owner(reader)?;
    spec.arguments = reader.bytes()?.into();
    Ok(spec)
}

fn queue(reader: &mut ByteReader<'_>) -> Result<QueueSpec, Undecodable> {
    let mut spec = QueueSpec::new(text(reader)?, durability(reader)?);
    spec.auto_delete = reader.flag()?;
    spec.owner = owner(reader)?;
    spec.implicit = reader.flag()?;
    spec.options.message_ttl_ms = reader.option(ByteReader::number)?;
    spec.options.idle_ms = reader.option(ByteReader::number)?;
    spec.options.dead_letter = reader.option(|reader| {
        Ok(DeadLetter {
            address: text(reader)?,
            key: reader.option(text)?,
            persistent_only: reader.flag()?,
            create_queue: reader.flag()?,
        })
    })?;
    spec.arguments = reader.bytes()?.into();
    // f290469 looked this up in the arguments for each consumer.
    spec.options.single_active_consumer =
        declarations::rabbitmq::arguments::is_single_active(&spec.arguments);
    Ok(spec)
}

fn binding(reader: &mut ByteReader<'_>, ids: &AddressIds) -> Result<BindingSpec, Undecodable> {
    let source = ids.read(reader)?;
    let target = match reader.u8()? {
        1 => BindingTarget::Queue(QueueId(reader.number()?)),
        2 => BindingTarget::Address(ids.read(reader)?),
        _ => return Err(Undecodable("target")),
    };
    let mut spec = BindingSpec::new(source, target, text(reader)?);
    // Later versions have only added codes to the encoding of predicates.
    let filter =
        reader.option(|reader| Predicate::decode(reader.bytes()?, FilterLimits::STORED))?;
    spec.filter = filter.map(Arc::new);
    spec.arguments = reader.bytes()?.into();
    Ok(spec)
}

fn user(reader: &mut ByteReader<'_>) -> Result<UserSpec, Undecodable> {
    let mut spec = UserSpec::configured(reader.str()?, reader.str()?);
    for _ in 0..reader.count()? {
        spec.tags.push(text(reader)?);
    }
    spec.loopback_only = reader.flag()?;
    // f290469 kept a user that the configuration did not name any more. One that it still names
    // becomes a user of the configuration when the server starts.
    if !(spec.loopback_only && DEFAULT_USERS.contains(&&*spec.name)) {
        spec.origin = UserOrigin::Runtime;
    }
    Ok(spec)
}
