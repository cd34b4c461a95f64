//! Handles messages from producers: resolves their destinations and encodes them for the log.

use std::sync::Arc;

use broker::command_batch::ProducerSequence as Numbered;
use broker::id::Millis;
use declarations::activemq::destination::{DestinationName, is_plain, split_composite};
use declarations::activemq::error::OpenwireError;
use formats::openwire::message_group::message_group;
use gateway::guard::SendPermit;
use jms::{is_management, missing_target, take_retain_change};
use openwire::{Message, OpenwireCommand, ProducerAck};

use super::prepared::PreparedMessage;
use super::record::PreparedRecord;
use super::sessions::OpenwireSessions;
use crate::connection::client::OpenwireClientInfo;
use crate::connection::commands::no_destination;
use crate::consume::consumers::OpenwireConsumers;
use crate::network::body_bytes;
use crate::scheduler::job_of;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

impl OpenwireSessions {
    pub fn send_message(
        &mut self,
        message: &mut Message<'_>,
        transactions: &mut OpenwireTransactions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        if let Some(peer) = &mut scope.wire.network
            && peer.is_repeat(message, scope.session, &mut scope.vhost.networks, scope.cx)
        {
            return scope.complete(message.base);
        }
        let is_broker = scope.wire.network.is_some();
        scope.client.correct_claims(message, is_broker, scope.cx);
        if scope.shared.settings.openwire.populate_user_id && !is_broker {
            scope.client.populate_user_id(message, scope.cx);
        }
        let plugins = &scope.jms.settings.plugins;
        if (plugins.statistics || plugins.forces_persistence || plugins.time_stamping.is_some())
            && let Some(progress) = self.apply_plugins(message, transactions, consumers, scope)?
        {
            return Ok(progress);
        }
        let destination = message.destination.clone().ok_or_else(no_destination)?;
        let known = self.recent.find(&destination).cloned();
        let is_known = known.is_some();
        let plain = known.or_else(|| {
            let name = destination.physical_name.as_str();
            let name = name.filter(|name| is_plain(name))?;
            Some(DestinationName::new(destination.kind, name))
        });
        match plain {
            Some(place) if is_management(&place) && scope.jms.settings.scheduler.is_on => {
                return self.manage_jobs(message, scope);
            }
            Some(place) => {
                let permit = scope.client.jms_rights().check_send(&place, scope.cx)?;
                if prepare(std::slice::from_ref(&place), consumers, scope)?
                    == CommandProgress::Retry
                {
                    return Ok(CommandProgress::Retry);
                }
                if !is_known {
                    self.recent.replace(destination, place.clone());
                }
                let outgoing = self.prepare_message(message, (place, permit), 0, scope)?;
                outgoing.store_or_enlist(message, transactions, consumers, scope)?;
            }
            None => {
                let (targets, _) = split_composite(&destination)?;
                let permits = targets
                    .iter()
                    .map(|place| scope.client.jms_rights().check_send(place, scope.cx));
                let permits = permits.collect::<Result<Vec<_>, _>>()?;
                if prepare(&targets, consumers, scope)? == CommandProgress::Retry {
                    return Ok(CommandProgress::Retry);
                }
                self.send_composite(
                    message,
                    targets.into_iter().zip(permits).collect(),
                    transactions,
                    consumers,
                    scope,
                )?;
            }
        }
        self.acknowledge_window(message, scope);
        // A message of a bridge is otherwise counted with its response.
        if is_broker && !message.base.response_required {
            (scope.vhost.networks).count_forwarded(scope.session, body_bytes(message));
        }
        Ok(CommandProgress::Done)
    }

    /// Encodes a message for one destination. Copy 0 is the message itself.
    pub fn prepare_message(
        &self,
        message: &mut Message<'_>,
        (place, permit): (DestinationName, SendPermit),
        copy: usize,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<PreparedMessage, OpenwireError> {
        let mut record = std::mem::take(&mut scope.shared.record_buffer);
        record.clear();
        // Selectors may refer to this field.
        message.broker_in_time = scope.cx.now.0.cast_signed();

        let job = job_of(message, &place, copy, scope)?;
        let retain = match job {
            Some(_) => None,
            None => take_retain_change(message, &place),
        };
        let (record, body) = PreparedRecord::encode(message, record, &scope.cx.commands)?;
        let resendable = message.persistent && scope.client.info().fault_tolerant;
        let producer = resendable
            .then(|| self.numbered(message, copy, scope.client))
            .flatten();
        Ok(PreparedMessage {
            destination: place,
            permit,
            further_parts: Vec::new(),
            record,
            body,
            persistent: message.persistent,
            priority: message.priority.clamp(0, 9) as u8,
            expires: u64::try_from(message.expiration)
                .ok()
                .filter(|at| *at > 0)
                .map(|at| Millis(at).plus(scope.cx.ahead_ms)),
            producer,
            group: message.group_id.as_ref().map(|group| group.to_str().into()),
            message_group: message_group(message),
            retain,
            job,
        })
    }

    /// Sends a ProducerAck, which restores the producer's window. The window counts only messages
    /// without a response.
    pub fn acknowledge_window(&mut self, message: &Message<'_>, scope: &mut OpenwireScope<'_, '_>) {
        if message.base.response_required {
            return;
        }
        let Some(id) = &message.producer_id else {
            return;
        };
        let windowed = self
            .producer(id)
            .is_some_and(|producer| producer.info.window_size > 0);
        if windowed {
            let size = i32::try_from(message.window_bytes()).unwrap_or(i32::MAX);
            let ack = ProducerAck {
                producer_id: Some(id.clone()),
                size,
                ..ProducerAck::default()
            };
            scope.send(&OpenwireCommand::ProducerAck(ack));
        }
    }

    /// The producer name and number by which a resent message is detected. Copies have the same number,
    /// but their own producer name.
    fn numbered(
        &self,
        message: &Message<'_>,
        copy: usize,
        client: &OpenwireClientInfo,
    ) -> Option<(Arc<str>, u64)> {
        let id = message.message_id.as_ref()?;
        let producer = id.producer_id.as_ref()?;
        let sequence = u64::try_from(id.producer_sequence_id).ok()?;
        let known = self.producer(producer);
        let unknown = || Numbered::name_of(client.user_id().map_or("", |user| user), producer);
        let name = known.map_or_else(|| unknown().into(), |known| known.name.clone());
        Some((producer_of_part(name, copy), sequence))
    }
}

/// The name is stored in the log, so its form must not change.
pub(crate) fn producer_of_part(name: Arc<str>, part: usize) -> Arc<str> {
    match part {
        0 => name,
        part => format!("{name}#{part}").into(),
    }
}

/// Creates missing queues. Returns `Retry` if the message must wait.
fn prepare(
    targets: &[DestinationName],
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) -> CommandResult {
    for place in targets {
        scope.authorize_first_use(place)?;
        consumers.register_topic(place, scope);
    }
    for place in targets {
        let missing = place.missing_queue(scope.cx.names);
        if let Some(name) = missing.or_else(|| missing_target(place, scope.cx)) {
            return scope.create_queue(&name);
        }
    }
    Ok(CommandProgress::Done)
}
