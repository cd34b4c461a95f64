//! Routes a message and gives it to the broker, for both dialects.

use broker::command_batch::{Destination, IfDeleted, PublishCommand};
use broker::counters::ClientCounters;
use broker::partition_body;
use broker::record::Envelope;
use broker::topology::{Address, OtherTargets};
use declarations::rabbitmq::error::AmqpError;
use formats::amqp10::received::ReceivedAmqp10;
use formats::partition::{Order, tag_hash};
use gateway::guard::SendPermit;
use gateway::sender::MessageSender;

use super::{TransferReceipt, TransferVerdict};
use crate::answers::Amqp10Token;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

/// A message whose destinations are in [`gateway::routing::Routing::destinations`].
pub(crate) struct RoutedTransfer<'a> {
    pub message: &'a ReceivedAmqp10<'a>,
    pub envelope: &'a Envelope<'a>,
    pub permit: SendPermit,
    pub tag_hash: u32,
    pub others: OtherTargets,
    /// Whether a client can get it. The history of an exchange does not count.
    pub has_route: bool,
    pub if_deleted: IfDeleted,
}

impl<'a> RoutedTransfer<'a> {
    /// Checks what the message claims, and finds its destinations.
    pub fn route(
        address: &Address,
        message: &'a ReceivedAmqp10<'a>,
        envelope: &'a Envelope<'a>,
        permit: SendPermit,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<RoutedTransfer<'a>, Amqp10Error> {
        if let Some(claimed) = message.user_id() {
            check_user_id(claimed, scope)?;
        }
        let (topology, routing) = (scope.cx.topology, &mut scope.shared.routing);
        let view = message.view(envelope);
        let route = match envelope.copy_keys.is_empty() {
            true => routing.cache.route(topology, address, envelope.key, &view),
            false => routing
                .cache
                .route_keys(topology, address, &envelope.keys(), &view),
        };
        let (tag_hash, order) = match route.partitioned.is_empty() {
            true => (0, Order::Free),
            false => (
                tag_hash(envelope.key),
                message.group_id().map_or(Order::Free, Order::Key),
            ),
        };
        routing.destinations.clear();
        routing
            .chooser
            .add_destinations(route, topology, None, order, &mut routing.destinations);
        let others = route.others.clone();
        let has_route = has_route(&routing.destinations, &others);
        let if_deleted = IfDeleted::Notify;
        Ok(RoutedTransfer {
            message,
            envelope,
            permit,
            tag_hash,
            others,
            has_route,
            if_deleted,
        })
    }

    /// Stores the message. The verdict of one without a route is `Released`.
    pub fn store(
        &self,
        receipt: TransferReceipt,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> TransferVerdict {
        self.observe(receipt, scope);
        let native = self.message.native();
        let token = receipt.token().filter(|_| self.has_route);
        if self.has_route || !scope.shared.routing.destinations.is_empty() {
            if !scope.client.accepted.is_empty()
                && (scope.shared.routing).depends_on_settlements(scope.cx.topology)
            {
                scope.flush_accepted();
            }
            // A topic refuses a body that is too large. Only the end of its link can tell that to this sender.
            let ends_link = receipt.is_settled
                && partition_body::has_partition(&scope.shared.routing.destinations);
            let publish = PublishCommand {
                token: token.or(ends_link.then(|| Amqp10Token::Link(receipt.link).into())),
                envelope: self.envelope,
                destinations: &scope.shared.routing.destinations,
                tag_hash: self.tag_hash,
                producer: None,
                if_deleted: self.if_deleted,
            };
            let session = scope.client.session;
            scope.cx.commands.publish_and_hold(
                session,
                self.permit,
                publish,
                self.others.holds(),
                &native,
            );
            if ends_link {
                scope.cx.commands.omit_confirm();
            }
        } else {
            (scope.cx.commands).note_unrouted(scope.client.session, self.envelope, &native);
        }
        match (self.has_route, token) {
            (false, _) => {
                if receipt.is_settled {
                    let session = scope.client.session;
                    gateway::unroutable::note_dropped(session, self.envelope, scope.cx);
                }
                TransferVerdict::Released
            }
            (true, None) => TransferVerdict::Accepted,
            (true, Some(_)) => TransferVerdict::Pending,
        }
    }

    /// Traces and counts the message.
    pub fn observe(&self, receipt: TransferReceipt, scope: &mut Amqp10Scope<'_, '_>) {
        if scope.shell.is_traced(scope.cx) {
            scope.trace_publish(receipt.link, self);
        }
        let native = self.message.native();
        let bytes = native[0].len() + native[1].len();
        let shared = &mut *scope.shared;
        shared
            .traffic
            .producers
            .publish(self.message.body_bytes(), !receipt.is_settled);
        shared.traffic.producers.destinations += shared.routing.destinations.len() as u64;
        for counters in [&mut shared.traffic.published, &mut scope.client.counters] {
            match self.has_route {
                true => counters.publish(bytes),
                false => counters.add(&ClientCounters::unroutable(bytes, !receipt.is_settled)),
            }
        }
    }
}

/// See [`RoutedTransfer::has_route`].
pub(crate) fn has_route(destinations: &[Destination], others: &OtherTargets) -> bool {
    destinations.len() > others.histories().len() || !others.holds().is_empty()
}

pub(crate) fn check_user_id(
    claimed: &[u8],
    scope: &Amqp10Scope<'_, '_>,
) -> Result<(), Amqp10Error> {
    let sender = scope.client.rights.user().map(MessageSender);
    // Proton sends an empty one for none.
    if claimed.is_empty() || sender.is_some_and(|it| it.may_claim(claimed, scope.cx.topology)) {
        return Ok(());
    }
    let refusal = sender.map(|it| it.refusal(claimed));
    Err(AmqpError::refused(refusal.unwrap_or_default()).into())
}
