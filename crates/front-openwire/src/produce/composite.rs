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
use gateway::guard::SendPermit;
use jms::is_marked;
use openwire::Message;

use super::composite_routes::{CompositeRecord, CompositeRoutes};
use super::prepared::PreparedMessage;
use super::send::producer_of_part;
use super::sessions::OpenwireSessions;
use crate::consume::consumers::OpenwireConsumers;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;

fn too_many_copies() -> OpenwireError {
    OpenwireError::of(&MessageCopies::refusal(), RefusedOperation::Other)
}

impl OpenwireSessions {
    pub fn send_composite(
        &mut self,
        message: &mut Message<'_>,
        targets: Vec<(DestinationName, SendPermit)>,
        transactions: &mut OpenwireTransactions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let copies = self.prepare_parts(message, targets, scope)?;
        if let Some(id) = &message.transaction_id {
            transactions.enlist(id, copies, scope)?;
            scope.respond(message.base);
            return Ok(());
        }
        let routes = match &copies[..] {
            [shared] if !shared.further_parts.is_empty() => {
                Some(CompositeRoutes::of(shared, scope).ok_or_else(too_many_copies)?)
            }
            _ => None,
        };
        scope.cx.commands.begin(scope.session);
        match routes {
            Some(routes) => copies[0].publish_routed(&routes, consumers, scope),
            None => {
                let bytes = MessageCopies::bytes(copies.len() - 1, copies[0].record.len());
                scope.cx.commands.count_copies(scope.session, bytes);
                for copy in &copies {
                    copy.publish(None, consumers, scope);
                }
            }
        }
        let token = match message.base.response_required {
            true => OpenwireToken::response(message.base),
            false => OpenwireToken::Nothing.token(0),
        };
        scope.cx.commands.commit(scope.session, token);
        scope.await_copies();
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
        let mut places = targets.iter().map(|(place, _)| place);
        let topic = places.find(|place| place.kind.is_topic());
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
}

impl PreparedMessage {
    /// Routes and stores a message with further parts, in the open transaction of the command batch. Returns false
    /// if that is refused for it.
    pub fn publish_composite(
        &self,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let Some(routes) = CompositeRoutes::of(self, scope) else {
            let too_many = MessageCopies::BYTES_MAX + 1;
            return scope.cx.commands.count_copies(scope.session, too_many);
        };
        self.publish_routed(&routes, consumers, scope);
        true
    }

    fn publish_routed(
        &self,
        routes: &CompositeRoutes<'_>,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if !(scope.cx.commands).count_copies(scope.session, routes.copied_bytes) {
            return;
        }
        for record in routes.records() {
            self.publish_record(&record, scope);
        }
        for part in &routes.parts {
            self.count_sent(part.place, false, scope);
            match part.is_stored() {
                true => self.count_routed(part.place, part.destinations.len(), scope),
                false => scope.count(|it| it.dropped += 1),
            }
            if part.has_address {
                let is_routed = !part.destinations.is_empty();
                self.apply_policy_to_sent(part.place, is_routed, consumers, scope);
            }
        }
    }

    fn publish_record(&self, record: &CompositeRecord<'_>, scope: &mut OpenwireScope<'_, '_>) {
        let first = record.first;
        let producer = self.producer.clone();
        let producer =
            producer.map(|(name, at)| (producer_of_part(name, record.producer_part), at));
        let publish = PublishCommand {
            token: None,
            envelope: &Envelope {
                parts: Some(&record.parts),
                ..self.envelope(first.object.route(), scope.cx)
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
        let (commands, native) = (&mut scope.cx.commands, &[&self.record[..]]);
        match first.is_alone {
            true => commands.publish_and_hold(
                scope.session,
                first.permit,
                publish,
                first.others.holds(),
                native,
            ),
            false => commands.publish_parts(scope.session, &record.permits, publish, native),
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
