//! Tells the [recorder](crate::timeline) what happens to messages.
//!
//! - [`arrivals`]: a message gets a record, from a client or from the broker.
//! - [`deliveries`]: consumers get it and settle it, or its queue removes it.
//! - [`applied`]: a log entry stores it, or ends it.
//!
//! The other modules of the node call the `record_…` methods while the recorder is on, and the `note_…` methods
//! while it has a subject. None is inlined there.

mod applied;
mod arrivals;
mod deliveries;

use std::sync::Arc;

use super::Node;
use crate::event::Records;
use crate::id::{MessageRef, SessionId};
use crate::record::{Language, Record};
use crate::timeline::{
    Choice, LateStart, MessageIdentity, PlaceStore, RecordedMessage, StepPlace, TimelineId,
    TimelineRecorder,
};
use crate::topology::BindingTarget;

impl PlaceStore {
    /// The object to which policies apply.
    fn owner(self) -> BindingTarget {
        match self {
            PlaceStore::Queue(id) => BindingTarget::Queue(id),
            PlaceStore::Partition(id) => BindingTarget::Address(id.address),
        }
    }
}

impl Node {
    pub fn recorder(&self) -> &TimelineRecorder {
        &self.recorder
    }

    pub fn recorder_mut(&mut self) -> &mut TimelineRecorder {
        &mut self.recorder
    }

    /// Why a stored message has no timeline, although it would get one now. `None` if it would not.
    pub fn why_unrecorded(
        &self,
        (message, record): (MessageRef, &Record<'_>),
        store: PlaceStore,
        records: &dyn Records,
    ) -> Option<LateStart> {
        let (recorder, envelope) = (&self.recorder, &record.envelope);
        let names = self.planned.scope(envelope.namespace);
        let address = names.address(envelope.address);
        let address = address.map(|address| BindingTarget::Address(address.id));
        let mut owners = address.into_iter().chain([store.owner()]);
        let is_chosen = owners.any(|owner| recorder.choice.look_up(&self.planned, owner))
            || recorder.records_sampled() && records.sampled_trace(record).is_some();
        let late = || recorder.late_start(message).unwrap_or(LateStart::NotChosen);
        (is_chosen && recorder.is_on()).then(late)
    }

    fn is_named(&mut self, store: PlaceStore) -> bool {
        self.recorder.choice.names(&self.planned, store.owner())
    }

    /// `is_named` tells whether a policy names one of its queues.
    fn choose(
        &mut self,
        record: &Record<'_>,
        (is_named, client): (bool, Option<SessionId>),
        records: &dyn Records,
    ) -> Option<Choice> {
        let (recorder, envelope) = (&mut self.recorder, &record.envelope);
        if envelope.language == Language::NOTE {
            return None;
        }
        let is_named = is_named || recorder.choice.names_address(&self.planned, envelope);
        let sampled = (recorder.records_sampled()).then(|| records.sampled_trace(record));
        recorder.choose((is_named, sampled.flatten()), client)
    }

    fn begin_timeline(
        &mut self,
        choice: Choice,
        record: &Record<'_>,
        late: Option<LateStart>,
        records: &dyn Records,
    ) -> TimelineId {
        let envelope = &record.envelope;
        let namespace = self.visible.namespace_by_id(envelope.namespace);
        let message = RecordedMessage {
            namespace: envelope.namespace,
            namespace_name: namespace.map_or_else(Arc::default, |it| Arc::clone(&it.spec.name)),
            language: envelope.language,
            address: MessageIdentity::cut(envelope.address).into(),
            key: MessageIdentity::cut(envelope.key).into(),
            received: envelope.received,
            body_bytes: envelope.body.end - envelope.body.start,
            identity: records.identity(record),
        };
        self.recorder.begin(choice, message, late)
    }

    /// `None` if it was deleted, and for the queues without a name, which belong to an address.
    fn place_of(&self, store: PlaceStore) -> Option<StepPlace> {
        let mut topologies = [&self.planned, &self.visible].into_iter();
        let (name, owner) = topologies.find_map(|topology| match store {
            PlaceStore::Queue(id) => {
                (topology.queue_by_id(id)).map(|it| (&it.spec.name, it.spec.owner))
            }
            PlaceStore::Partition(id) => {
                (topology.address_by_id(id.address)).map(|it| (&it.spec.name, None))
            }
        })?;
        (!name.is_empty()).then(|| StepPlace {
            name: Arc::clone(name),
            store,
            position: None,
            is_temporary: owner.is_some(),
        })
    }
}
