//! Routes the parts of a composite destination, and decides which records the message needs.
//!
//! Usually one record serves all parts. There are two reasons for more:
//!
//! - A queue that several parts reach gets the message once for each, as in ActiveMQ. Its first one is in the first
//!   record, its second one in the second, and so on.
//! - A part has a record of its own if the broker routes it later, or needs its address for it.
//!
//! A resent message is recognized by a producer name for each record. The n-th shared record uses that of the n-th
//! part that can share one. So the name for a durable queue does not depend on the subscribers that a failover ends.

use std::collections::BTreeMap;

use broker::command_batch::{
    Destination, IfDeleted, MessageCopies, ProducerSequence, PublishCommand,
};
use broker::id::{Durability, QueueId, SessionId};
use broker::properties::Properties;
use broker::record::Envelope;
use broker::record_parts::RecordPart;
use broker::topology::{OtherTargets, RouteCache};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::object::JmsObject;
use formats::partition::{Order, PartitionChooser, tag_hash};
use gateway::frontend::Context;
use gateway::guard::SendPermit;

pub struct CompositeRoutes<'a> {
    pub parts: Vec<RoutedPart<'a>>,
    /// For each shared record, the queues of each part, by its number.
    shared: Vec<BTreeMap<usize, Vec<QueueId>>>,
    /// What the records beyond the first count toward the limit of [`MessageCopies`].
    pub copied_bytes: usize,
}

pub struct RoutedPart<'a> {
    pub place: &'a DestinationName,
    pub object: JmsObject<'a>,
    pub permit: SendPermit,
    /// A temporary topic may be deleted before the commit.
    pub has_address: bool,
    pub destinations: Vec<Destination>,
    pub others: OtherTargets,
    tag_hash: u32,
    /// The part has a record of its own.
    is_alone: bool,
}

/// A record to store.
pub struct CompositeRecord<'r> {
    /// The envelope has its address and key.
    pub first: &'r RoutedPart<'r>,
    /// For [`Envelope::parts`].
    parts: Vec<u8>,
    /// The permits of the parts that share the record.
    permits: Vec<SendPermit>,
    destinations: Vec<Destination>,
    /// The number of the part whose producer name it has.
    pub producer_part: usize,
}

impl<'a> RoutedPart<'a> {
    pub fn of(
        (place, permit): (&'a DestinationName, SendPermit),
        (view, order): (&dyn Properties, Order<'_>),
        (cache, chooser): (&mut RouteCache, &mut PartitionChooser),
        cx: &Context<'_>,
    ) -> RoutedPart<'a> {
        let object = place.object();
        let (address, key) = object.route();
        let (mut destinations, mut others) = (Vec::new(), OtherTargets::default());
        let source = cx.names.address(address);
        if let Some(source) = source {
            let route = cache.route(cx.topology, source, key, view);
            chooser.add_destinations(route, cx.topology, None, order, &mut destinations);
            others = route.others.clone();
        }
        let has_partition = matches!(destinations.first(), Some(Destination::Partition(_)));
        let is_volatile = |to: &Destination| to.shard().durability() == Durability::Volatile;
        let is_routed_after_commit =
            cx.commands.is_preparing() && destinations.iter().any(is_volatile);
        RoutedPart {
            place,
            has_address: source.is_some(),
            tag_hash: if has_partition { tag_hash(key) } else { 0 },
            is_alone: has_partition
                || is_routed_after_commit
                || !others.holds().is_empty()
                || !others.histories().is_empty(),
            object,
            permit,
            destinations,
            others,
        }
    }

    pub fn is_stored(&self) -> bool {
        !self.destinations.is_empty() || !self.others.holds().is_empty()
    }

    fn queues(&self) -> impl Iterator<Item = QueueId> + '_ {
        self.destinations.iter().filter_map(|to| match to {
            Destination::Queue(queue) => Some(*queue),
            Destination::Partition(_) | Destination::Timer(_) => None,
        })
    }

    fn listed<'p>(&'p self, label: &'p [u8], creates_queue: bool) -> RecordPart<'p> {
        let (address, key) = self.object.route();
        RecordPart {
            label,
            address,
            key,
            creates_queue,
        }
    }
}

impl<'a> CompositeRoutes<'a> {
    /// `None` if the message would exceed the limit of [`MessageCopies`].
    pub fn of(
        routed: impl Iterator<Item = RoutedPart<'a>>,
        message_bytes: usize,
    ) -> Option<CompositeRoutes<'a>> {
        let (mut parts, mut shared) = (Vec::new(), Vec::<BTreeMap<_, Vec<_>>>::new());
        let mut reached = BTreeMap::<QueueId, usize>::new();
        let (mut own_records, mut further_holds, mut destination_bytes) = (0, 0, 0);
        for (number, part) in routed.enumerate() {
            destination_bytes += part.destinations.len() * MessageCopies::DESTINATION_BYTES;
            if destination_bytes > MessageCopies::BYTES_MAX {
                return None;
            }
            if part.is_alone {
                own_records += 1;
                further_holds +=
                    part.others.holds().len() - usize::from(part.destinations.is_empty());
            }
            for queue in part.queues().filter(|_| !part.is_alone) {
                let times = reached.entry(queue).or_default();
                if *times == shared.len() {
                    shared.push(BTreeMap::new());
                }
                shared[*times].entry(number).or_default().push(queue);
                *times += 1;
            }
            parts.push(part);
        }
        let copies = (shared.len() + own_records).saturating_sub(1);
        let bytes = |copies| MessageCopies::bytes(copies, message_bytes);
        let fits = bytes(copies + further_holds) + destination_bytes <= MessageCopies::BYTES_MAX;
        fits.then(|| CompositeRoutes {
            parts,
            shared,
            copied_bytes: bytes(copies),
        })
    }

    pub fn records(&self) -> impl Iterator<Item = CompositeRecord<'_>> {
        let numbered = || self.parts.iter().enumerate();
        let sharing = numbered().filter(|(_, part)| !part.is_alone);
        let shared = self.shared.iter().zip(sharing);
        let shared = shared.filter_map(|(queues, (number, _))| self.shared_record(queues, number));
        let alone = numbered().filter(|(_, part)| part.is_alone);
        shared.chain(alone.map(|(number, part)| CompositeRecord {
            first: part,
            parts: part.listed(&label_of(part.place), false).encode_alone(),
            permits: Vec::new(),
            destinations: part.destinations.clone(),
            producer_part: number,
        }))
    }

    fn shared_record(
        &self,
        queues: &BTreeMap<usize, Vec<QueueId>>,
        producer_part: usize,
    ) -> Option<CompositeRecord<'_>> {
        let mut parts = Vec::new();
        for (number, queues) in queues {
            let part = &self.parts[*number];
            let is_whole = queues.len() == part.destinations.len();
            let label = label_of(part.place);
            let listed = part.listed(&label, is_whole && part.place.is_created_on_use());
            listed.encode(&mut queues.clone(), &mut parts);
        }
        Some(CompositeRecord {
            first: &self.parts[*queues.keys().next()?],
            parts,
            permits: queues
                .keys()
                .map(|number| self.parts[*number].permit)
                .collect(),
            destinations: queues
                .values()
                .flatten()
                .copied()
                .map(Destination::Queue)
                .collect(),
            producer_part,
        })
    }
}

impl CompositeRecord<'_> {
    /// Stores the record, in the open transaction of the command batch. `envelope` is that of its first part.
    pub fn publish(
        &self,
        (envelope, native): (Envelope<'_>, &[&[u8]]),
        producer: Option<ProducerSequence<'_>>,
        session: SessionId,
        cx: &mut Context<'_>,
    ) {
        let first = self.first;
        let publish = PublishCommand {
            token: None,
            envelope: &Envelope {
                parts: Some(&self.parts),
                ..envelope
            },
            destinations: &self.destinations,
            tag_hash: first.tag_hash,
            producer,
            if_deleted: match first.is_alone {
                true => first.place.if_deleted(),
                false => IfDeleted::CreateQueuesOfParts,
            },
        };
        let (commands, holds) = (&mut cx.commands, first.others.holds());
        match first.is_alone {
            true => commands.publish_and_hold(session, first.permit, publish, holds, native),
            false => commands.publish_parts(session, &self.permits, publish, native),
        }
    }
}

fn label_of(place: &DestinationName) -> Vec<u8> {
    [
        &[place.kind.code()],
        place.destination().physical_name.as_bytes(),
    ]
    .concat()
}
