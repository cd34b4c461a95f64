//! Declares and reads partitions, and checks the results of reads.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{Command, PartitionRead};
use broker::event::{CommandAnswer, Event, ReadOutcome, ReadResult};
use broker::id::{AddressId, ConsumerGroupId, Durability, NamespaceId, PartitionId, Position};
use broker::topology::{
    AddressSpec, ConsumerGroupSpec, PartitionsSpec as Spec, Router, TopologyChange,
};

use super::deliveries::number_in;
use super::failure::{SimFailure, SimResult, ensure};
use super::judge::{PartitionJudge, PartitionListing};
use super::node::SimNode;
use super::scenario::{SCENARIO_SESSION, SimScenario};
use super::streams::STREAM;

pub(super) const PARTITIONS: u32 = 2;
const GROUPS: [&str; 2] = ["readers", "others"];
const TOPIC: &str = "diary";
const TAGS: [&str; 2] = ["work", "home"];

pub(super) fn tag(number: u64) -> &'static str {
    TAGS[usize::from(number.is_multiple_of(3))]
}

#[derive(Default)]
pub(super) struct SimPartitions {
    pub address: Option<AddressId>,
    pub groups: Vec<ConsumerGroupId>,
    pub judge: PartitionJudge,
}

impl SimPartitions {
    pub fn id(&self, partition: u32) -> PartitionId {
        PartitionId {
            address: self.address.expect("it is declared first"),
            number: partition,
        }
    }

    /// Checks the result of a read.
    pub fn read(
        &mut self,
        partition: u32,
        offset: u64,
        wanted: Option<&str>,
        result: &ReadResult,
        records: &[Vec<u8>],
    ) -> SimResult {
        let known = self.judge.end(partition);
        let words = || format!("partition {partition} from {offset}: {result:?}");
        let ends = result.bounds.next.0 >= known && result.bounds.first == Position(0);
        ensure(ends || result.outcome == ReadOutcome::Empty, words)?;
        let has_found = result.outcome == ReadOutcome::Found;
        ensure(has_found != result.messages.is_empty(), words)?;
        let expected = match result.outcome {
            ReadOutcome::Found | ReadOutcome::NoneMatched => offset < result.bounds.next.0,
            ReadOutcome::AtEnd => offset == result.bounds.next.0,
            ReadOutcome::PastEnd => offset > result.bounds.next.0,
            ReadOutcome::Empty => known == 0,
            ReadOutcome::BeforeFirst => false,
        };
        ensure(expected, words)?;
        let mut next = offset;
        for ((at, _), record) in result.messages.iter().zip(records) {
            let (number, _) = number_in(record)?;
            self.judge.check_offset(partition, at.0, number)?;
            ensure(wanted.is_none_or(|wanted| wanted == tag(number)), words)?;
            // The filter excludes all messages in between.
            let skipped = (next..at.0).all(|between| {
                let number = self.judge.number(partition, between);
                wanted.is_some() && number.is_none_or(|n| Some(tag(n)) != wanted)
            });
            ensure(at.0 >= next && skipped, words)?;
            next = at.0 + 1;
        }
        Ok(())
    }

    /// Which messages have survived a crash, by number.
    pub fn surviving(&self, listings: &[PartitionListing]) -> Vec<(u64, bool)> {
        let there: BTreeSet<u64> = listings
            .iter()
            .flat_map(BTreeMap::values)
            .copied()
            .collect();
        let sent = self.judge.possible();
        sent.map(|number| (number, there.contains(&number)))
            .collect()
    }
}

impl SimScenario {
    /// Declares the topic and the groups, unless they exist.
    pub fn declare_partitions(&mut self) -> SimResult {
        let partitions = Spec {
            read: PARTITIONS,
            write: PARTITIONS,
            permissions: 6,
            ordered: false,
            system: false,
            attributes: [].into(),
        };
        let spec = AddressSpec {
            partitions: Some(partitions),
            ..AddressSpec::new(TOPIC, Router::Partitioned, Durability::Durable)
        };
        let mut changes = vec![];
        let topology = self.node.engine().topology();
        if topology
            .scope(NamespaceId::DEFAULT)
            .address(TOPIC)
            .is_none()
        {
            changes.push(TopologyChange::SetPartitions(spec));
        }
        for name in GROUPS {
            if topology.scope(NamespaceId::DEFAULT).group(name).is_none() {
                changes.push(TopologyChange::SetGroup(ConsumerGroupSpec::new(name, [])));
            }
        }
        for change in changes {
            let answer =
                self.request(|token| Command::change(token, NamespaceId::DEFAULT, change))?;
            ensure(answer.is_ok(), || format!("{answer:?}"))?;
        }
        let topology = self.node.engine().topology();
        let address = topology
            .scope(NamespaceId::DEFAULT)
            .address(TOPIC)
            .map(|address| address.id);
        let group = |name| {
            topology
                .scope(NamespaceId::DEFAULT)
                .group(name)
                .expect("just declared")
                .id
        };
        let groups: Vec<_> = GROUPS.into_iter().map(group).collect();
        let known = self.partitions.address;
        ensure(known.is_none() || known == address, || {
            format!("{TOPIC} was {known:?} and is {address:?}")
        })?;
        self.partitions.address = address;
        self.partitions.groups = groups;
        Ok(())
    }

    /// Reads all partitions and the stream.
    pub fn list_partitions(&mut self) -> SimResult<Vec<PartitionListing>> {
        if self.partitions.address.is_none() {
            return Ok(vec![PartitionListing::new(); STREAM as usize + 1]);
        }
        let mut listings = Vec::new();
        for partition in 0..PARTITIONS {
            let id = self.partitions.id(partition);
            let mut listing = PartitionListing::new();
            let mut offset = Position(0);
            loop {
                let (result, records) = read_all(&mut self.node, id, offset)?;
                for ((at, _), record) in result.messages.iter().zip(&records) {
                    let (number, _) = number_in(record)?;
                    listing.insert(at.0, number);
                }
                match result.outcome {
                    ReadOutcome::Found => offset = result.next,
                    ReadOutcome::Empty | ReadOutcome::AtEnd => break,
                    ReadOutcome::NoneMatched | ReadOutcome::PastEnd | ReadOutcome::BeforeFirst => {
                        return Err(SimFailure::Violation(format!(
                            "{partition} {offset}: {result:?}"
                        )));
                    }
                }
            }
            listings.push(listing);
        }
        listings.push(self.list_stream()?);
        Ok(listings)
    }

    /// Checks at the end that all messages are there.
    pub fn read_everything(&mut self) -> SimResult {
        let listings = self.list_partitions()?;
        self.partitions.judge.listed(&listings)
    }

    /// Checks the offsets of the groups after a crash.
    pub fn check_cursors(&mut self) -> SimResult {
        for group in 0..GROUPS.len() {
            for partition in 0..PARTITIONS {
                let (id, of) = (self.partitions.groups[group], self.partitions.id(partition));
                let answer = self.request(|token| Command::Cursor {
                    token,
                    group: id,
                    partition: of,
                })?;
                let Ok(CommandAnswer::Offset(found)) = answer else {
                    return Err(SimFailure::Violation(format!("a cursor: {answer:?}")));
                };
                let found = found.map(|position| position.0);
                if found.is_some() {
                    self.counters.count("cursor kept");
                }
                let judge = &mut self.partitions.judge;
                let since = judge.offset_requested(group as u64, partition);
                let places = since..=usize::MAX;
                judge.check_group_offset(group as u64, partition, places, found)?;
            }
        }
        Ok(())
    }
}

fn read_all(
    node: &mut SimNode,
    partition: PartitionId,
    offset: Position,
) -> SimResult<(ReadResult, Vec<Vec<u8>>)> {
    let token = node.token();
    let read = PartitionRead {
        group: None,
        partition,
        offset,
        messages_max: 50,
        bytes_max: 1 << 20,
        tags: None,
        filter: None,
        wait_until: None,
    };
    node.batch()
        .push(SCENARIO_SESSION, Command::Read { token, read });
    node.run_until_idle()?;
    let seen = std::mem::take(&mut node.events);
    let answer = seen.into_iter().find_map(|seen| match seen.event {
        Event::Read {
            token: of, result, ..
        } if of == token => Some((result, seen.records)),
        _ => None,
    });
    answer.ok_or_else(|| SimFailure::Violation("a read has no answer".into()))
}
