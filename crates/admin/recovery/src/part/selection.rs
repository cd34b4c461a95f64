//! Finds the definitions and the messages that belong to a queue, a topic or a virtual host of a backup.

use std::collections::BTreeSet;

use amqp::TableRef;
use api::restore::{RestoreTarget, RestoreTransfer, RestoredDefinition};
use base64::prelude::{BASE64_STANDARD, Engine};
use broker::command_batch::Destination;
use broker::id::{AddressId, ConsumerGroupId, Durability, PartitionId, ShardId};
use broker::index_entry::IndexEntry;
use broker::offsets::{restore_mark, stream_restore_mark};
use broker::queue_bookmarks::{DELAYED_BYTES, DELAYED_MESSAGES, PURGED_UNTIL};
use broker::record::Record;
use broker::retained::RetainedSet;
use broker::streams::StreamTracking;
use broker::topology::{
    Address, Binding, BindingTarget, Queue, QueueSpec, QueueType, TopologyFact, TopologyScope,
};
use declarations::rocketmq::decision::DecisionEntry;
use declarations::rocketmq::topic::{self, HALF, OP_HALF, READ, SCHEDULE, WRITE, name_error};
use engine::backup_reader::{BackupReader, MessageIndex};
use gateway::bridges::{SHOVEL, UPSTREAM};

use super::PartObject;
use super::source::{MessageSource, SourceIndex};
use super::target::{map_permissions, origin_of_mark};

/// What is restored in one virtual host, in the order of the steps.
#[derive(Default)]
pub struct VhostPart {
    /// In the running server.
    pub name: String,
    /// Its definition, if the server must have it already.
    pub needed: Vec<PartDefinition>,
    /// Its definition, if all of it is restored.
    pub namespace: Vec<PartDefinition>,
    pub permissions: Vec<PartDefinition>,
    /// They precede the queues, because one that matches an existing queue is withheld.
    pub policies: Vec<PartDefinition>,
    pub first: Vec<PartDefinition>,
    pub sources: Vec<MessageSource>,
    pub openings: Vec<PartDefinition>,
    /// The bindings to streams and topics. A message that came by them earlier would take an offset of the backup.
    pub last: Vec<PartDefinition>,
    pub delayed: Option<MessageSource>,
    /// The exchanges that route the delayed messages of a kept folder. Created without bindings, they would drop them.
    pub routers: Vec<PartDefinition>,
    /// What is not restored.
    pub notes: BTreeSet<String>,
    /// The messages that are not restored, although no consumer has got them yet.
    pub unrestorable: BTreeSet<String>,
    /// RocketMQ's half messages that are among them.
    pub undecided: Option<MessageSource>,
    /// The labels of the topics and streams that were still being restored when the backup was made.
    pub half_restored: BTreeSet<String>,
}

#[derive(Clone)]
pub struct PartDefinition {
    pub label: String,
    pub definition: RestoredDefinition,
}

struct PartSelection<'r> {
    reader: &'r BackupReader,
    scope: TopologyScope<'r>,
    part: VhostPart,
    addresses: BTreeSet<AddressId>,
    groups: BTreeSet<ConsumerGroupId>,
}

impl VhostPart {
    pub fn select(
        reader: &BackupReader,
        vhost: &str,
        object: &PartObject,
        new_name: Option<&str>,
    ) -> Result<VhostPart, String> {
        let missing = |kind: &str, name: &str| {
            format!("the backup has no {kind} \"{name}\"; `troika inspect` lists its contents")
        };
        let topology = reader.node().topology();
        let namespace = topology.namespace(vhost);
        let scope = topology.scope(namespace.ok_or_else(|| missing("virtual host", vhost))?.id);
        let mut selection = PartSelection {
            reader,
            scope,
            part: VhostPart::default(),
            addresses: BTreeSet::new(),
            groups: BTreeSet::new(),
        };
        vhost.clone_into(&mut selection.part.name);
        match object {
            PartObject::Queue(name) => {
                let queue = scope.queue(name).ok_or_else(|| missing("queue", name))?;
                selection.only_queue(queue, new_name);
            }
            PartObject::Topic(name) => {
                let topic = scope.address(name).filter(|it| is_own_topic(it));
                let topic = topic.ok_or_else(|| missing("RocketMQ topic", name))?;
                if let Some(fault) = new_name.and_then(name_error) {
                    return Err(format!("--as: {fault}"));
                }
                selection.only_topic(topic, new_name);
            }
            PartObject::All => selection.namespace(new_name.unwrap_or(vhost)),
        }
        if reader.is_narrowed() {
            selection.part.keep_only_messages(reader);
        }
        Ok(selection.part)
    }

    pub fn all_sources(&self) -> impl Iterator<Item = &MessageSource> {
        self.sources.iter().chain(&self.delayed)
    }

    /// For a restore of several virtual hosts.
    pub fn name_in_labels(&mut self) {
        if self.name == "/" {
            return;
        }
        let place = format!(" in virtual host \"{}\"", self.name);
        let definitions = [
            &mut self.permissions,
            &mut self.first,
            &mut self.openings,
            &mut self.routers,
        ];
        definitions
            .into_iter()
            .flatten()
            .for_each(|it| it.label += &place);
        for source in self.sources.iter_mut().chain(&mut self.delayed) {
            source.label += &place;
            source.owner += &place;
        }
        self.unrestorable = self
            .unrestorable
            .iter()
            .map(|it| it.clone() + &place)
            .collect();
    }

    /// The cluster has gone on since a folder was kept. It has its own offsets, and may have deleted any definition.
    fn keep_only_messages(&mut self, reader: &BackupReader) {
        let filled = self.all_sources().filter(|source| source.messages > 0);
        let mut needed = BTreeSet::from_iter(filled.map(|source| source.owner.clone()));
        let mut routing = BTreeSet::new();
        if let Some(delayed) = &self.delayed {
            delayed.index.read_all(reader, &mut |read| {
                if let Ok((_, Record { envelope, .. })) = read {
                    if envelope.due_queues.is_some() {
                        let names = envelope.due_queue_names().filter(|name| !name.is_empty());
                        needed.extend(names.map(|name| label("queue", name)));
                    } else if envelope.address.is_empty() {
                        needed.extend(["queue", "stream"].map(|kind| label(kind, envelope.key)));
                    } else {
                        needed.insert(label("topic", envelope.address));
                        routing.insert(label("exchange", envelope.address));
                    }
                }
            });
        }
        self.sources.retain(|source| needed.contains(&source.owner));
        self.sources.iter_mut().for_each(|it| it.offsets.clear());
        let routers = self.first.iter().filter(|it| routing.contains(&it.label));
        self.routers = routers.cloned().collect();
        self.first.retain(|it| needed.contains(&it.label));
        self.openings.retain(|it| needed.contains(&it.label));
        (self.policies, self.last, self.notes) = Default::default();
        if needed.is_empty() {
            (self.needed, self.namespace) = Default::default();
        }
    }
}

impl<'r> PartSelection<'r> {
    fn only_queue(&mut self, queue: &Queue, new_name: Option<&str>) {
        self.queue(queue, new_name);
        let name = &*queue.spec.name;
        self.routes_to(
            BindingTarget::Queue(queue.id),
            ("", Some(name)),
            new_name.is_some(),
        );
    }

    fn only_topic(&mut self, topic: &Address, new_name: Option<&str>) {
        self.topic(topic, new_name);
        let name = &*topic.spec.name;
        if let Some(halves) = self.scope.address(HALF).map(|it| it.id) {
            self.undecided(halves, Some(name));
        }
        self.routes_to(
            BindingTarget::Address(topic.id),
            (name, None),
            new_name.is_some(),
        );
        let topology = self.scope.topology();
        if new_name.is_none() {
            topology.bindings_from(topic).for_each(|binding| {
                let target = self.target_name(binding).unwrap_or_default();
                self.note(format!(
                    "the binding of \"{name}\" to \"{target}\": restore that, too"
                ));
            });
        }
    }

    /// The bindings to a target, and its delayed messages. A copy gets neither, and so no further messages.
    fn routes_to(
        &mut self,
        target: BindingTarget,
        (address, key): (&str, Option<&str>),
        is_copy: bool,
    ) {
        let bindings = self.scope.topology().bindings_to(target);
        let delayed = self.delayed(Some(address), key);
        self.part.needed.push(self.namespace_definition());
        if !is_copy {
            bindings.iter().for_each(|binding| self.binding(binding));
            self.part.delayed = delayed;
            return;
        }
        if !bindings.is_empty() {
            self.note("bindings: a copy under another name gets no new messages");
        }
        if let Some(delayed) = delayed {
            let messages = delayed.messages;
            self.note(format!(
                "delayed messages ({messages}): they are for the old name"
            ));
        }
    }

    fn namespace(&mut self, name: &str) {
        let (scope, id) = (self.scope, self.scope.namespace());
        name.clone_into(&mut self.part.name);
        self.part.namespace.push(self.namespace_definition());
        for permission in scope.permissions() {
            let label = format!("the permissions of user \"{}\"", permission.spec.user);
            let fact = TopologyFact::PermissionSet(permission.spec.clone());
            self.part.permissions.push(object(label, &fact));
        }
        for permission in scope.topic_permissions() {
            let (user, address) = (&permission.spec.user, &permission.spec.address);
            let label = format!("the topic permissions of user \"{user}\" for \"{address}\"");
            let fact = TopologyFact::TopicPermissionSet(permission.spec.clone());
            self.part.permissions.push(object(label, &fact));
        }
        for policy in scope.policies() {
            let label = format!("policy \"{}\"", policy.spec.name);
            let fact = TopologyFact::PolicySet(policy.spec.clone());
            self.part.policies.push(object(label, &fact));
        }
        for address in scope.addresses() {
            if is_own_topic(address) {
                self.topic(address, None);
            } else {
                self.exchange(address);
            }
            self.messages_of_exchange(address);
        }
        scope.groups().for_each(|group| self.group(group.id));
        for queue in scope.queues().filter(|queue| is_lasting(queue)) {
            self.queue(queue, None);
        }
        scope.bindings().for_each(|binding| self.binding(binding));
        self.parameters();
        self.part.delayed = self.delayed(None, None);
        if !self
            .reader
            .node()
            .retained(RetainedSet::Wills(id))
            .is_empty()
        {
            self.note("the wills of MQTT clients");
        }
    }

    fn namespace_definition(&self) -> PartDefinition {
        let (id, name) = (self.scope.namespace(), &self.part.name);
        let namespace = self.scope.topology().namespace_by_id(id);
        let mut spec = (*namespace.expect("it has a scope").spec).clone();
        spec.name = name.as_str().into();
        object(
            format!("virtual host \"{name}\""),
            &TopologyFact::NamespaceSet { id, spec },
        )
    }

    /// A bridge would connect and take messages, so it comes back paused.
    fn parameters(&mut self) {
        let namespace = self.scope.namespace();
        for parameter in self
            .scope
            .component_parameters()
            .filter(|it| !it.is_reserved())
        {
            let mut parameter = (**parameter).clone();
            let mut label = format!("{} \"{}\"", parameter.component, parameter.name);
            if parameter.intake.is_some() {
                self.note(format!("{label}: it belongs to a migration"));
                continue;
            }
            if [SHOVEL, UPSTREAM].contains(&&*parameter.component) {
                parameter.paused = true;
                label += ", paused until `troika bridge resume`";
            }
            let fact = TopologyFact::ComponentParameterSet {
                namespace,
                parameter,
            };
            self.part.last.push(object(label, &fact));
        }
    }

    fn queue(&mut self, queue: &Queue, new_name: Option<&str>) {
        let (id, mut spec, node) = (queue.id, queue.spec.clone(), self.reader.node());
        if let Some(name) = new_name {
            // A look at the copy must not delete it.
            (spec.name, spec.durability) = (name.into(), Durability::Durable);
            (spec.granted_durable, spec.auto_delete) = (false, false);
            if spec.queue_type != QueueType::Stream && keep_messages(&mut spec) {
                self.note("the queue's expiry, message TTL and dead-letter target: a copy keeps its messages");
            }
        }
        let is_stream = spec.queue_type == QueueType::Stream;
        let (kind, name) = (
            if is_stream { "stream" } else { "queue" },
            spec.name.to_string(),
        );
        let (label, fact) = (label(kind, &name), TopologyFact::QueueSet { id, spec });
        if is_stream {
            let closed_for = origin_of_mark(self.scope, &stream_restore_mark(&queue.spec.name));
            self.define_closed(label.clone(), &fact, id.0, closed_for);
        } else {
            self.define(label.clone(), &fact);
        }
        let (tracked, others): (Vec<_>, Vec<_>) = (node.queue_bookmarks(id, None))
            .map(|(name, value)| (name.to_string(), value))
            .partition(|(name, _)| StreamTracking::of(name).is_some());
        let own = [PURGED_UNTIL, DELAYED_MESSAGES, DELAYED_BYTES];
        if others.iter().any(|(name, _)| !own.contains(&name.as_str())) {
            self.note("the packet identifiers of MQTT's unfinished QoS 2 exchanges");
        }
        let log = node.log_state().queue(id).map(|it| it.log().next().0);
        let end = is_stream.then(|| log.unwrap_or(0));
        let source = self.source(
            label,
            RestoreTarget::Queue(name),
            SourceIndex::Queue(id),
            end,
        );
        if source.messages > 0 {
            self.note_losses(queue, &source);
        }
        if source.messages > 0 || is_stream {
            self.part.sources.push(MessageSource {
                offsets: tracked,
                ..source
            });
        }
        let mut waiting = node.log_state().timers().waiting();
        if let Some((_, pages)) = waiting.find(|(queue, _)| *queue == id)
            && let (messages @ 1.., name) =
                (self.count(MessageIndex::Pages(pages)), &queue.spec.name)
        {
            let note = format!("delayed messages ({messages}) that waited for room in \"{name}\"");
            self.part.unrestorable.insert(note);
        }
        if queue.spec.keeps_history() {
            self.note("the history of settled messages");
        }
        self.note_prepared(|destination| destination == Destination::Queue(id));
    }

    fn note_losses(&mut self, queue: &Queue, source: &MessageSource) {
        let options = queue.spec.effective_options();
        if queue.spec.queue_type == QueueType::Stream {
            self.note(
                "the age of a stream's messages: retention and searches by time count from now",
            );
            return;
        }
        self.note("delivery counts, the redelivered flag, and the delays of returned messages");
        if options.message_ttl_ms.is_some() && source.transfer.target.name() == &*queue.spec.name {
            self.note("the time that messages have waited: a queue's message TTL begins again");
        }
        if options.deduplication.is_some() {
            self.note("the keys by which a queue recognises duplicates");
        }
    }

    fn note_prepared(&mut self, is_own: impl Fn(Destination) -> bool) {
        let state = self.reader.node().log_state();
        let mut sends = state
            .branches()
            .flat_map(|(number, _)| state.prepared_messages(number));
        if sends.any(|head| head.destinations.as_slice().iter().any(|it| is_own(*it))) {
            self.part.unrestorable.insert(
                "the messages of XA transactions that were prepared and not committed".into(),
            );
        }
    }

    fn topic(&mut self, topic: &Address, new_name: Option<&str>) {
        let (id, mut spec, node) = (topic.id, (*topic.spec).clone(), self.reader.node());
        if let Some(name) = new_name {
            spec.name = name.into();
        }
        let closed_for = origin_of_mark(self.scope, &restore_mark(&topic.spec.name));
        if closed_for.is_some() {
            spec.internal = false;
            map_permissions(&mut spec, |_, closed| closed | READ | WRITE);
        }
        let name = spec.name.to_string();
        let (owner, fact) = (label("topic", &name), TopologyFact::AddressSet { id, spec });
        self.addresses.insert(id);
        self.define_closed(owner.clone(), &fact, id.0, closed_for);
        let mut has_messages = false;
        for partition in partitions_of(topic) {
            let (report, number) = (node.partition_report(partition), partition.number);
            let offsets = self.cursors(partition);
            let label = format!("queue {} of topic \"{name}\"", partition.within_group());
            let target = RestoreTarget::Partition {
                topic: name.clone(),
                number,
            };
            let source = self.source(
                label,
                target,
                SourceIndex::Partition(partition),
                Some(report.next.0),
            );
            if source.messages > 0 {
                has_messages = true;
                self.note(
                    "the age of a topic's messages: retention and searches by time count from now",
                );
            }
            let owner = owner.clone();
            self.part.sources.push(MessageSource {
                owner,
                offsets,
                ..source
            });
        }
        if has_messages && node.log_state().named_count(id) > 0 {
            let lacking = format!(
                "the lite topics of \"{name}\": only the queues of that topic get their messages"
            );
            self.part.unrestorable.insert(lacking);
        }
        self.note_prepared(|it| matches!(it, Destination::Partition(it) if it.address == id));
    }

    /// Also defines their groups.
    fn cursors(&mut self, partition: PartitionId) -> Vec<(String, u64)> {
        let before = partition.number.checked_sub(1).map(|number| PartitionId {
            number,
            ..partition
        });
        let before = before.unwrap_or(PartitionId {
            address: AddressId(partition.address.0.saturating_sub(1)),
            number: u32::MAX,
        });
        let state = self.reader.node().log_state();
        let cursors = state.cursors_after(Some((before, ConsumerGroupId(u64::MAX))));
        let mut offsets = Vec::new();
        for cursor in cursors.take_while(|it| it.partition == partition) {
            let group = self.scope.topology().group_by_id(cursor.group);
            if let Some(group) = group.filter(|it| !it.spec.is_retired()) {
                self.group(group.id);
                offsets.push((group.spec.name.to_string(), cursor.offset.0));
            }
            if cursor.leased > 0 {
                self.note(
                    "POP's acknowledgements behind a group's offset: these messages come again",
                );
            }
        }
        offsets
    }

    fn group(&mut self, id: ConsumerGroupId) {
        let group = self.scope.topology().group_by_id(id);
        if let Some(group) = group.filter(|_| self.groups.insert(id)) {
            let (label, spec) = (format!("group \"{}\"", group.spec.name), group.spec.clone());
            self.define(label, &TopologyFact::GroupSet { id, spec });
        }
    }

    /// Defines no topic. Returns `false` if the address has ended with a connection.
    fn exchange(&mut self, address: &Address) -> bool {
        let (id, spec) = (address.id, &address.spec);
        if spec.owner.is_some() || spec.durability == Durability::Volatile {
            return false;
        }
        if !spec.reserved
            && spec.partitions.is_none()
            && !address.is_default()
            && self.addresses.insert(id)
        {
            let (label, spec) = (label("exchange", &spec.name), (**spec).clone());
            self.define(label, &TopologyFact::AddressSet { id, spec });
        }
        true
    }

    fn messages_of_exchange(&mut self, address: &Address) {
        let (name, node) = (&address.spec.name, self.reader.node());
        let (owner, label) = (
            label("exchange", name),
            format!("the retained messages of \"{name}\""),
        );
        let target = RestoreTarget::Retained(name.to_string());
        let source = self.source(label, target, SourceIndex::Retained(address.id), None);
        if source.messages > 0 {
            self.part.sources.push(MessageSource { owner, ..source });
        }
        if address.spec.history.is_some() || address.spec.deduplication.is_some() {
            self.note(format!(
                "what exchange \"{name}\" remembers of earlier messages"
            ));
        }
        if !is_own_topic(address) && node.log_state().first_index(address.id).is_some() {
            match &**name {
                HALF => self.undecided(address.id, None),
                _ if !self.reader.is_narrowed() => {
                    self.note(format!("the messages of RocketMQ's own topic \"{name}\""));
                }
                // They only tell of half messages and of delayed ones.
                OP_HALF | SCHEDULE => {}
                _ => self.topic(address, None),
            }
        }
    }

    /// The message of a committed transaction is in its topic, too.
    fn undecided(&mut self, address: AddressId, only_topic: Option<&str>) {
        let mut decided = BTreeSet::new();
        if let Some(decisions) = topic::partition(self.scope, OP_HALF, 0) {
            SourceIndex::Partition(decisions).read_all(self.reader, &mut |read| {
                let entry = read.map(|(_, record)| DecisionEntry::decode(record.native));
                if let Ok(Ok(DecisionEntry::Decided(offset))) = entry {
                    decided.insert(offset.0);
                }
            });
        }
        let halves = PartitionId { address, number: 0 };
        let index = SourceIndex::Undecided(halves, decided, only_topic.map(str::to_owned));
        let target = RestoreTarget::Partition {
            topic: HALF.to_owned(),
            number: 0,
        };
        let source = self.source(
            "undecided RocketMQ transactions".into(),
            target,
            index,
            None,
        );
        if let messages @ 1.. = source.messages {
            let lacking = format!("the messages ({messages}) of {}", source.label);
            self.part.unrestorable.insert(lacking);
            self.part.undecided = Some(source);
        }
    }

    fn binding(&mut self, binding: &Binding) {
        let topology = self.scope.topology();
        let source = topology.address_by_id(binding.spec.source);
        let (Some(source), Some(target)) = (source, self.target_name(binding)) else {
            return;
        };
        if !self.exchange(source) {
            return;
        }
        let has_offsets = match binding.spec.target {
            BindingTarget::Queue(id) => {
                (topology.queue_by_id(id)).is_some_and(|it| it.spec.queue_type == QueueType::Stream)
            }
            BindingTarget::Address(id) => topology
                .address_by_id(id)
                .is_some_and(|it| is_own_topic(it)),
        };
        let (source, key) = (source.spec.name.to_string(), &binding.spec.key);
        let label = format!("the binding of \"{source}\" to \"{target}\" with the key \"{key}\"");
        let fact = encode_fact(&TopologyFact::Bound {
            id: binding.id,
            binding: binding.spec.clone(),
            durability: binding.durability,
        });
        let definition = RestoredDefinition::Binding {
            fact,
            source,
            target,
        };
        let step = if has_offsets {
            &mut self.part.last
        } else {
            &mut self.part.first
        };
        step.push(PartDefinition { label, definition });
    }

    /// `None` if the target has ended with a connection.
    fn target_name(&self, binding: &Binding) -> Option<String> {
        let topology = self.scope.topology();
        match binding.spec.target {
            BindingTarget::Queue(id) => {
                let queue = topology.queue_by_id(id).filter(|it| is_lasting(it));
                queue.map(|it| it.spec.name.to_string())
            }
            BindingTarget::Address(id) => {
                let address = topology
                    .address_by_id(id)
                    .filter(|it| it.spec.owner.is_none());
                address.map(|it| it.spec.name.to_string())
            }
        }
    }

    fn delayed(&mut self, address: Option<&str>, key: Option<&str>) -> Option<MessageSource> {
        let index = SourceIndex::Delayed {
            namespace: self.scope.namespace(),
            address: address.map(str::to_owned),
            key: key.map(str::to_owned),
        };
        let name = match (key, address) {
            (Some(queue), _) => format!("queue {queue}"),
            (None, Some(topic)) => format!("topic {topic}"),
            (None, None) => "the virtual host".to_owned(),
        };
        let label = format!("the delayed messages of {name}");
        let source = self.source(label, RestoreTarget::Delayed(name), index, None);
        (source.messages > 0).then_some(source)
    }

    /// `end` is the next offset of a stream or partition.
    fn source(
        &mut self,
        label: String,
        target: RestoreTarget,
        index: SourceIndex,
        end: Option<u64>,
    ) -> MessageSource {
        if let messages @ 1.. = index.count_doubted(self.reader) {
            self.part.unrestorable.insert(format!(
                "any of the older messages ({messages}) that a transaction has committed after the sites parted, \
                 which the log no longer tells, in {label}"
            ));
        }
        let (messages, bytes, source) = index.measure(self.reader);
        let transfer = RestoreTransfer {
            vhost: self.part.name.clone(),
            target,
            source,
            end: end.unwrap_or(0),
            ended_ms: self.reader.node().applied_time().0,
            // Consumers have read on at the successor, and would pass over the offsets of a kept folder.
            keeps_offsets: end.is_some() && !self.reader.is_narrowed(),
        };
        MessageSource {
            owner: label.clone(),
            label,
            transfer,
            index,
            messages,
            bytes,
            offsets: Vec::new(),
        }
    }

    /// The messages of an index that are the source's to restore, with those that cannot be read.
    fn count(&self, index: MessageIndex<'r>) -> usize {
        let is_other = |it: IndexEntry| !self.reader.includes(it.message(ShardId::LOG));
        let entries = self.reader.walk(index).map(|(_, entry)| entry);
        entries
            .filter(|it| !it.as_ref().is_ok_and(|it| is_other(*it)))
            .count()
    }

    /// Defines a topic or stream, and its opening. `closed_for` is the origin of a restore that was filling it.
    fn define_closed(
        &mut self,
        label: String,
        fact: &TopologyFact,
        id: u64,
        closed_for: Option<String>,
    ) {
        // A salvaged copy has other messages and may have another identity, but its log ends at the same time.
        let (ended, is_kept) = (self.reader.node().applied_time(), self.reader.is_narrowed());
        let mut origin = format!("{id} {} {is_kept}", ended.0);
        // A kept folder stands only for its own messages.
        if let Some(first) = closed_for.filter(|_| !is_kept) {
            origin = first;
            self.part.unrestorable.insert(format!(
                "the rest of {label}, whose restore was not complete when this backup was made; \
                 restore the backup from which it came"
            ));
            self.part.half_restored.insert(label.clone());
        }
        self.part.first.push(PartDefinition {
            label: label.clone(),
            definition: RestoredDefinition::Object {
                fact: encode_fact(fact),
                origin,
            },
        });
        let definition = RestoredDefinition::Open {
            fact: encode_fact(fact),
        };
        self.part
            .openings
            .push(PartDefinition { label, definition });
    }

    fn define(&mut self, label: String, fact: &TopologyFact) {
        self.part.first.push(object(label, fact));
    }

    fn note(&mut self, note: impl Into<String>) {
        self.part.notes.insert(note.into());
    }
}

fn label(kind: &str, name: &str) -> String {
    format!("{kind} \"{name}\"")
}

/// In all broker groups.
pub fn partitions_of(topic: &Address) -> impl Iterator<Item = PartitionId> {
    let groups = topic.spec.partition_groups();
    groups.flat_map(move |(group, partitions)| {
        (0..partitions.count()).map(move |within| PartitionId::new(topic.id, group, within))
    })
}

/// Removes the options by which a copy would vanish, or send its messages to live queues. Returns whether it had one.
fn keep_messages(spec: &mut QueueSpec) -> bool {
    let before = spec.options.clone();
    let options = &mut spec.options;
    (options.message_ttl_ms, options.idle_ms) = (None, None);
    (options.dead_letter, options.dead_letter_strategy) = (None, None);
    if *options == before {
        return false;
    }
    if let Ok(arguments) = TableRef::parse(&spec.arguments) {
        let mut arguments = arguments.to_table();
        for name in [
            "x-message-ttl",
            "x-expires",
            "x-dead-letter-exchange",
            "x-dead-letter-routing-key",
            "x-dead-letter-strategy",
        ] {
            arguments.remove(name);
        }
        spec.arguments = arguments.to_bytes().into();
    }
    true
}

/// A topic of clients, not one of the broker.
fn is_own_topic(address: &Address) -> bool {
    let partitions = address.spec.partitions.as_ref();
    !address.spec.reserved && partitions.is_some_and(|it| !it.system)
}

/// The others have ended with their connection, or with the server.
pub fn is_lasting(queue: &Queue) -> bool {
    let spec = &queue.spec;
    let is_temporary = spec.owner.is_some() || spec.auto_delete && !spec.is_declared_durable();
    spec.durability == Durability::Durable && !is_temporary && !spec.name.is_empty()
}

fn object(label: String, fact: &TopologyFact) -> PartDefinition {
    let (fact, origin) = (encode_fact(fact), String::new());
    let definition = RestoredDefinition::Object { fact, origin };
    PartDefinition { label, definition }
}

/// As a [`RestoredDefinition`] has it.
pub fn encode_fact(fact: &TopologyFact) -> String {
    let mut bytes = Vec::new();
    fact.encode(&mut bytes);
    BASE64_STANDARD.encode(bytes)
}
