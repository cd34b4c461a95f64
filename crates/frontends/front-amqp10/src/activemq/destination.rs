//! Reads addresses as JMS destinations, and creates and deletes their queues.

use std::rc::Rc;
use std::sync::Arc;

use amqp10::Symbols;
use broker::command_batch::{Command, DeleteCondition};
use broker::id::Token;
use broker::limits_met::Limit;
use broker::refusal::Refusal;
use broker::topology::TopologyChange;
use declarations::activemq::destination::{DestinationName, split_composite};
use gateway::refused_change::ChangeKind;
use openwire::{Destination, DestinationKind};

use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;
use crate::settings::NAME_BYTES_MAX;

/// The parts of a composite destination, or a single one.
pub(super) type JmsPlaces = Rc<[DestinationName]>;

const KINDS: [(&str, DestinationKind); 4] = [
    ("temporary-topic", DestinationKind::TempTopic),
    ("temporary-queue", DestinationKind::TempQueue),
    ("topic", DestinationKind::Topic),
    ("queue", DestinationKind::Queue),
];

/// The kind that the capabilities of a terminus name.
pub(crate) fn named_kind(capabilities: Symbols<'_>) -> Option<DestinationKind> {
    let named = KINDS
        .into_iter()
        .find(|(name, _)| capabilities.contains(name));
    named.map(|(_, kind)| kind)
}

/// The same; a queue without any.
pub(super) fn kind_of(capabilities: Symbols<'_>) -> DestinationKind {
    named_kind(capabilities).unwrap_or(DestinationKind::Queue)
}

/// A prefix of the address outranks `kind`. It also applies to the later parts of a composite.
pub(super) fn destination_of(address: &str, kind: DestinationKind) -> Destination {
    let prefixed =
        |(_, kind): (_, DestinationKind)| Some((kind, address.strip_prefix(kind.prefix())?));
    let (kind, name) = KINDS
        .into_iter()
        .find_map(prefixed)
        .unwrap_or((kind, address));
    Destination::new(kind, name)
}

/// The last `to` of the anonymous relay, already parsed: the next message usually has the same one.
#[derive(Default)]
pub(super) struct RecentAddress(Option<(Box<str>, DestinationKind, JmsPlaces)>);

impl RecentAddress {
    pub fn places(
        &mut self,
        address: &str,
        kind: DestinationKind,
    ) -> Result<JmsPlaces, Amqp10Error> {
        if let Some((.., places)) = self
            .0
            .as_ref()
            .filter(|it| *it.0 == *address && it.1 == kind)
        {
            return Ok(Rc::clone(places));
        }
        if address.len() > NAME_BYTES_MAX {
            let text = format!("an address must not be longer than {NAME_BYTES_MAX} bytes");
            return Err(Amqp10Error::invalid_field(text).at(Limit::NAME));
        }
        let places = JmsPlaces::from(split_composite(&destination_of(address, kind))?.0);
        self.0 = Some((address.into(), kind, Rc::clone(&places)));
        Ok(places)
    }
}

/// These return the token of the answer. `refusal` answers the caller's last change: it counts only if another change
/// is still needed, because another client may have made the same one.
impl Amqp10Scope<'_, '_> {
    pub(super) fn create_queue(
        &mut self,
        name: &str,
        refusal: Option<Refusal>,
    ) -> Result<Token, Amqp10Error> {
        let spec = self.shared.jms.settings.policies.implicit_queue(name);
        let change = TopologyChange::DeclareQueue(spec);
        self.change_topology(change, (ChangeKind::DeclareQueue, name), refusal)
    }

    /// The audit log shows a refused change as `kind` and `name`.
    pub(super) fn change_topology(
        &mut self,
        mut change: TopologyChange,
        (kind, name): (ChangeKind, &str),
        refusal: Option<Refusal>,
    ) -> Result<Token, Amqp10Error> {
        refusal.map_or(Ok(()), Err)?;
        if let TopologyChange::DeclareQueue(spec) = &mut change {
            spec.declared_by = Some(self.client.user_id());
        }
        let command = self.cx.change(change);
        self.request(command)
            .inspect_err(|error| self.audit_refusal(kind, name, error))
    }

    pub(super) fn delete_queue(
        &mut self,
        name: Arc<str>,
        condition: DeleteCondition,
    ) -> Result<Token, Amqp10Error> {
        let namespace = self.client.namespace;
        self.request(|token| Command::DeleteQueue {
            token,
            namespace,
            name: Arc::clone(&name),
            condition,
        })
        .inspect_err(|error| self.audit_refusal(ChangeKind::DeleteQueue, &name, error))
    }
}
