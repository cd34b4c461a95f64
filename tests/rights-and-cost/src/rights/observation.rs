//! What the server holds between two requests, as plain data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::answer::{MessageRow, TransactionRow};
use api::message_request::{FindRequest, ScheduledRequest};
use api::question;
use api::request::{ControlRequest, ListRequest, ListedObjects};
use broker::id::{BrokerGroup, PartitionId};
use broker::topology::{BindingTarget, QueueType};
use server::mailbox::LoopView;

use super::marks::body_marks;
use crate::attempt::Named;
use crate::tested_server::TestedServer;

const MESSAGES_MAX: usize = 100_000;

/// A queue or an exchange. Ids are never reused.
pub type ObservedId = BindingTarget;

/// A queue, an exchange, or a topic of RocketMQ.
#[derive(Clone, PartialEq, Debug)]
pub struct ObservedHolder {
    pub vhost: String,
    pub named: Named,
    /// It belongs to a connection.
    pub is_exclusive: bool,
    pub is_auto_deleted: bool,
    /// The queues of a topic.
    pub partitions: Option<(u32, u32)>,
    /// The broker keeps its own records in it. They are not counted.
    pub is_system: bool,
    pub dead_letter_exchange: Option<Arc<str>>,
    /// All messages that it has ever got.
    pub stored: u64,
    pub held: u64,
}

#[derive(Default)]
pub struct Observation {
    pub holders: BTreeMap<ObservedId, ObservedHolder>,
    /// Source, target and key.
    pub bindings: BTreeSet<(ObservedId, ObservedId, Arc<str>)>,
    /// The settings, by virtual host and name.
    pub groups: BTreeMap<(String, String), Arc<[u8]>>,
    /// By topic, queue and group.
    pub offsets: BTreeMap<(ObservedId, PartitionId, String), u64>,
    /// The offsets and sequences of streams, by stream and bookmark.
    pub tracked: BTreeMap<(ObservedId, Arc<str>), u64>,
    /// Changes with every user and permission.
    pub access_version: u64,
    pub delayed_messages: u64,
}

impl Observation {
    pub fn take(server: &TestedServer) -> Observation {
        server.inspect(observe)
    }

    pub fn find(&self, vhost: &str, named: &Named) -> Option<ObservedId> {
        let mut holders = self.holders.iter();
        let found = holders.find(|(_, holder)| holder.named == *named && holder.vhost == vhost);
        found.map(|(id, _)| *id)
    }

    /// Whether bindings lead from one to the other, whatever their keys are.
    pub fn connects(&self, source: ObservedId, target: ObservedId) -> bool {
        let (mut reached, mut open) = (BTreeSet::from([source]), vec![source]);
        while let Some(next) = open.pop() {
            let outgoing = self.bindings.iter().filter(|binding| binding.0 == next);
            open.extend(
                outgoing
                    .map(|binding| binding.1)
                    .filter(|it| reached.insert(*it)),
            );
        }
        reached.contains(&target)
    }
}

fn observe(view: &mut LoopView<'_>) -> Observation {
    let node = view.event_loop.engine.node();
    let topology = node.topology();
    let mut seen = Observation {
        access_version: topology.access_version(),
        delayed_messages: node.delayed_messages(),
        ..Observation::default()
    };
    for namespace in topology.namespaces() {
        let (scope, vhost) = (topology.scope(namespace.id), &*namespace.spec.name);
        for queue in scope.queues() {
            let (spec, report) = (&queue.spec, node.queue_report(queue.id).expect("it exists"));
            let dead_letter = spec.effective_options().dead_letter.as_ref();
            let holder = ObservedHolder {
                vhost: vhost.to_owned(),
                named: Named::Queue(spec.name.to_string()),
                is_exclusive: spec.owner.is_some(),
                is_auto_deleted: spec.auto_delete,
                partitions: None,
                is_system: false,
                dead_letter_exchange: dead_letter.map(|it| Arc::clone(&it.address)),
                stored: report.counters.stored.messages,
                held: report.status.messages(),
            };
            let id = ObservedId::Queue(queue.id);
            seen.holders.insert(id, holder);
            if spec.queue_type == QueueType::Stream {
                let bookmarks = node.queue_bookmarks(queue.id, None);
                (seen.tracked).extend(bookmarks.map(|(name, it)| ((id, Arc::clone(name)), it)));
            }
        }
        for address in scope.addresses() {
            let partitions = address.spec.partitions.as_ref();
            let of_clients = partitions.filter(|it| !it.system);
            let numbers = 0..of_clients.map_or(0, |it| it.read.max(it.write));
            let partition = |number| PartitionId::new(address.id, BrokerGroup(0), number);
            let reports = Vec::from_iter(numbers.map(|it| node.partition_report(partition(it))));
            let holder = ObservedHolder {
                vhost: vhost.to_owned(),
                named: Named::exchange(&address.spec.name),
                is_exclusive: address.spec.owner.is_some(),
                is_auto_deleted: address.spec.auto_delete,
                partitions: partitions.map(|it| (it.read, it.write)),
                is_system: partitions.is_some_and(|it| it.system),
                dead_letter_exchange: None,
                stored: reports.iter().map(|it| it.next.0).sum(),
                held: reports.iter().map(|it| it.next.0 - it.first.0).sum(),
            };
            seen.holders.insert(ObservedId::Address(address.id), holder);
        }
        for spec in scope.bindings().map(|binding| &binding.spec) {
            let source = ObservedId::Address(spec.source);
            seen.bindings
                .insert((source, spec.target, Arc::clone(&spec.key)));
        }
        for spec in scope.groups().map(|group| &group.spec) {
            let key = (vhost.to_owned(), spec.name.to_string());
            seen.groups.insert(key, Arc::clone(&spec.config));
        }
    }
    for cursor in node.cursors_after(None) {
        let group = topology.group_by_id(cursor.group);
        let group = group.filter(|group| group.spec.retirement == 0);
        let topic = ObservedId::Address(cursor.partition.address);
        let key = group.map(|group| (topic, cursor.partition, group.spec.name.to_string()));
        seen.offsets.extend(key.map(|key| (key, cursor.offset.0)));
    }
    seen
}

/// The marks in the bodies of all jobs and delayed messages, as often as they are scheduled.
pub fn jobs(server: &TestedServer) -> Vec<String> {
    let request = ScheduledRequest {
        selection: Default::default(),
        limit: MESSAGES_MAX,
        body_bytes_max: 64,
    };
    let rows = server
        .control
        .ask(&question::scheduled(request))
        .unwrap()
        .rows;
    Vec::from_iter(
        rows.iter()
            .flat_map(|row| body_marks(&row.payload))
            .map(str::to_owned),
    )
}

pub fn prepared_branches(server: &TestedServer) -> Vec<TransactionRow> {
    let (request, mut rows) = (ListRequest::all(ListedObjects::Transactions), Vec::new());
    let mut keep = |row| rows.push(serde_json::from_value(row).unwrap());
    server
        .control
        .answer(&ControlRequest::List(request), &mut keep)
        .unwrap();
    rows
}

pub fn stored_messages(server: &TestedServer) -> Vec<MessageRow> {
    let request = FindRequest {
        vhost: None,
        queue: None,
        selection: Default::default(),
        limit: MESSAGES_MAX,
        body_bytes_max: 64,
    };
    server.control.ask(&question::find(request)).unwrap().rows
}
