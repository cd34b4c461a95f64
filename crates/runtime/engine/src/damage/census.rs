//! Counts the live messages among damaged records, for each queue. It works in slices, as a listing does.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use broker::bytes::Undecodable;
use broker::id::{Index, MessageRef};
use broker::node::Node;
use broker::shard_state::{LiveWalk, LiveWalkStep, PageOwner};
use broker::topology::Topology;
use store::{LogHole, RecordId};

use super::record_ranges::RecordRanges;

/// Records that cannot be read.
#[derive(Clone, Debug)]
pub(super) struct UnreadableRecords {
    pub ids: RangeInclusive<RecordId>,
    /// `None`: the log does not have them. That is damage only if they are live.
    pub hole: Option<LogHole>,
    /// No other member of the cluster has them.
    pub is_last_copy: bool,
    pub is_live: bool,
}

pub(super) struct DamageCensus {
    walk: LiveWalk,
    /// The tag of the page that it waits for.
    pub page_tag: Option<u64>,
    pub tally: DamageTally,
}

pub(super) struct DamageTally {
    /// Ascending, and without overlaps.
    pub records: Vec<UnreadableRecords>,
    /// The messages that no earlier census has counted, by virtual host and name.
    pub messages: BTreeMap<(String, String), u64>,
}

impl DamageCensus {
    /// Takes records from `waiting`, which must not be empty. It leaves those that overlap others.
    pub fn begin(waiting: &mut Vec<UnreadableRecords>) -> DamageCensus {
        waiting.sort_by_key(|it| *it.ids.start());
        let mut end = None;
        let is_apart = |it: &mut UnreadableRecords| {
            let is_apart = end < Some(*it.ids.start());
            if is_apart {
                end = Some(*it.ids.end());
            }
            is_apart
        };
        let records = Vec::from_iter(waiting.extract_if(.., is_apart));
        let index = |id: &RecordId| Index(id.index().number());
        let (first, last) = (records[0].ids.start(), records[records.len() - 1].ids.end());
        DamageCensus {
            walk: LiveWalk::new(index(first)..=index(last)),
            page_tag: None,
            tally: DamageTally {
                records,
                messages: BTreeMap::new(),
            },
        }
    }

    pub fn step(&mut self, node: &Node, counted: &RecordRanges) -> LiveWalkStep {
        node.held_messages(&mut self.walk, &mut |holder, message, _| {
            self.tally.add(holder, message, node.topology(), counted);
        })
    }

    /// Takes the page that the last step has asked for. Without bytes, its messages are not counted.
    pub fn page_loaded(
        &mut self,
        node: &Node,
        page: Option<&[u8]>,
        counted: &RecordRanges,
    ) -> Result<(), Undecodable> {
        node.held_page(&mut self.walk, page, &mut |holder, message, _| {
            self.tally.add(holder, message, node.topology(), counted);
        })
    }
}

impl DamageTally {
    fn add(
        &mut self,
        holder: Option<PageOwner>,
        message: MessageRef,
        topology: &Topology,
        counted: &RecordRanges,
    ) {
        let Some(id) = RecordId::from_number(message.as_u64()) else {
            return;
        };
        let at = self.records.partition_point(|it| *it.ids.end() < id);
        if let Some(records) = self.records.get_mut(at).filter(|it| it.ids.contains(&id)) {
            records.is_live = true;
            if records.is_last_copy && !counted.contains(id) {
                *self.messages.entry(name_of(holder, topology)).or_default() += 1;
            }
        }
    }
}

/// The virtual host and the name under which the report counts the messages of a holder.
pub(super) fn name_of(holder: Option<PageOwner>, topology: &Topology) -> (String, String) {
    let vhost = |namespace| topology.namespace_name(namespace).to_owned();
    let queue = |id, suffix: &str| {
        let spec = &topology.queue_by_id(id)?.spec;
        Some((vhost(spec.namespace), format!("{}{suffix}", spec.name)))
    };
    let named = match holder {
        Some(PageOwner::Queue(id, _)) => queue(id, ""),
        Some(PageOwner::History(id)) => queue(id, " (history)"),
        Some(PageOwner::Partition(partition)) => topology
            .address_by_id(partition.address)
            .map(|topic| (vhost(topic.spec.namespace), topic.spec.name.to_string())),
        Some(PageOwner::Timer(_)) => Some((String::new(), "(delayed)".to_owned())),
        None => Some((String::new(), "(retained or uncommitted)".to_owned())),
    };
    named.unwrap_or_default()
}
