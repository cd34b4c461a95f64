//! Sends a message to the parts of a composite destination; to all or to none.
//!
//! The message is encoded once, and the parts [share a record](super::composite_routes). It is encoded for each part
//! if it is scheduled or retained, because each part then has its own job or properties, and while a cluster lacks
//! machine version 4. These copies have the limit of [`MessageCopies`].

use broker::command_batch::{IfDeleted, MessageCopies, ProducerSequence, PublishCommand};
use broker::node::MACHINE_VERSION_FOURTH;
use broker::record::Envelope;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use gateway::guard::{SendPermit, SessionCommand};
use openwire::Message;

use super::composite_routes::{CompositeRecord, CompositeRoutes};
use super::send::{PreparedMessage, producer_of_part};
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::destination::retained_messages::is_marked;
use crate::wire::token::OpenwireToken;

fn too_many_copies() -> OpenwireError {
    OpenwireError::of(&MessageCopies::refusal(), RefusedOperation::Other)
}

impl OpenwireConnection {
    pub fn send_composite(
        &mut self,
        message: &mut Message<'_>,
        targets: Vec<(DestinationName, SendPermit)>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let copies = self.prepare_parts(message, targets, scope)?;
        if let Some(id) = &message.transaction_id {
            self.enlist(id, copies, scope)?;
            self.respond(message.base, scope);
            return Ok(());
        }
        let routes = match &copies[..] {
            [shared] if !shared.further_parts.is_empty() => {
                Some(CompositeRoutes::of(shared, scope).ok_or_else(too_many_copies)?)
            }
            _ => None,
        };
        scope.cx.commands.begin(self.session);
        match routes {
            Some(routes) => self.publish_routed(&copies[0], &routes, scope),
            None => {
                let bytes = MessageCopies::bytes(copies.len() - 1, copies[0].record.len());
                scope.cx.commands.count_copies(self.session, bytes);
                for copy in &copies {
                    self.publish(copy, None, scope);
                }
            }
        }
        let token = match message.base.response_required {
            true => OpenwireToken::response(message.base),
            false => OpenwireToken::Nothing.token(0),
        };
        scope.cx.commands.commit(self.session, token);
        self.await_copies(scope);
        Ok(())
    }

    /// Encodes the message once for all parts, or else for each.
    fn prepare_parts(
        &mut self,
        message: &mut Message<'_>,
        targets: Vec<(DestinationName, SendPermit)>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Vec<PreparedMessage>, OpenwireError> {
        if targets.len() > 1 {
            message.original_destination = message.destination.clone();
        }
        let topic = targets
            .iter()
            .map(|(place, _)| place)
            .find(|place| place.kind.is_topic());
        let version =
            (scope.cx.topology).require_version(MACHINE_VERSION_FOURTH, "a shared record");
        let may_share = version.is_ok() && !topic.is_some_and(|topic| is_marked(message, topic));
        let (mut copies, mut targets) = (Vec::new(), targets.into_iter());
        while let Some((place, permit)) = targets.next() {
            message.destination = Some(place.destination());
            // Encoding a copy may remove properties; restore them for the next copy.
            let properties = message.marshalled_properties.clone();
            let mut copy = self.prepare_message(message, (place, permit), copies.len(), scope)?;
            message.marshalled_properties = properties;
            if may_share && copy.job.is_none() {
                copy.further_parts.extend(&mut targets);
            } else if MessageCopies::bytes(targets.len(), copy.record.len())
                > MessageCopies::BYTES_MAX
            {
                return Err(too_many_copies());
            }
            copies.push(copy);
        }
        Ok(copies)
    }

    /// Routes and stores a message with further parts, in the open transaction of the command batch. Returns false
    /// if that is refused for it.
    pub fn publish_composite(
        &mut self,
        outgoing: &PreparedMessage,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let Some(routes) = CompositeRoutes::of(outgoing, scope) else {
            let too_many = MessageCopies::BYTES_MAX + 1;
            return scope.cx.commands.count_copies(self.session, too_many);
        };
        self.publish_routed(outgoing, &routes, scope);
        true
    }

    fn publish_routed(
        &mut self,
        outgoing: &PreparedMessage,
        routes: &CompositeRoutes<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if !scope
            .cx
            .commands
            .count_copies(self.session, routes.copied_bytes)
        {
            return;
        }
        for record in routes.records() {
            self.publish_record(outgoing, &record, scope);
        }
        for part in &routes.parts {
            self.count_sent(outgoing, part.place, false, scope);
            match part.is_stored() {
                true => scope.count_routed(outgoing, part.place, part.destinations.len()),
                false => self.count_dropped(scope),
            }
            if part.has_address {
                let is_routed = !part.destinations.is_empty();
                self.apply_policy_to_sent(outgoing, part.place, is_routed, scope);
            }
        }
    }

    fn publish_record(
        &mut self,
        outgoing: &PreparedMessage,
        record: &CompositeRecord<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let first = record.first;
        let producer = outgoing.producer.clone();
        let producer =
            producer.map(|(name, at)| (producer_of_part(name, record.producer_part), at));
        let publish = PublishCommand {
            token: None,
            envelope: &Envelope {
                parts: Some(&record.parts),
                ..outgoing.envelope(first.object.route(), scope.cx)
            },
            destinations: &record.destinations,
            tag_hash: first.tag_hash,
            producer: producer.as_ref().map(|(name, sequence)| ProducerSequence {
                name,
                sequence: *sequence,
            }),
            if_deleted: match first.is_alone {
                true => first.place.if_deleted(),
                false => IfDeleted::CreateQueuesOfParts,
            },
        };
        let (commands, native) = (&mut scope.cx.commands, &[&outgoing.record[..]]);
        match first.is_alone {
            true => commands.publish_and_hold(
                self.session,
                first.permit,
                publish,
                first.others.holds(),
                native,
            ),
            false => commands.publish_parts(self.session, &record.permits, publish, native),
        }
    }

    /// A few bytes of input can cause many copies. So the next command waits until they are stored.
    pub fn await_copies(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if scope.cx.commands.has_many_copies() {
            let token = self.barrier(OpenwireToken::Continue, 0);
            scope
                .cx
                .commands
                .push(self.session, SessionCommand::Barrier { token });
        }
    }
}

pub(crate) fn label_of(place: &DestinationName) -> Vec<u8> {
    [
        &[place.kind.code()],
        place.destination().physical_name.as_bytes(),
    ]
    .concat()
}
