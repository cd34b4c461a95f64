//! Links on which the client sends. A message in one frame is passed on without a copy or an allocation.

pub(crate) mod confirms;
mod credit;
pub(crate) mod publish;
mod transfer;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use amqp10::{Attach, ReceiverSettleMode, SenderSettleMode};
use broker::id::Token;
use broker::padded_bytes::PaddedBytes;
use gateway::report::IncomingLinkReport;

use crate::answers::Amqp10Token;
use crate::client::LinkNumber;
use crate::error::Amqp10Error;
use crate::node::TargetNode;
use crate::scope::Amqp10Scope;
use crate::session::attach::AttachedLink;
use crate::settings::Amqp10Settings;
use credit::SenderCredit;

pub(crate) struct IncomingLink {
    pub identity: AttachedLink,
    pub node: Rc<dyn TargetNode>,
    pub credit: SenderCredit,
    settle_mode: SenderSettleMode,
    /// `Some` if the server settles second: the deliveries whose outcomes are to be sent unsettled.
    settled_second: Option<BTreeSet<u32>>,
    unfinished: Option<UnfinishedMessage>,
}

/// A message whose last frame is missing.
pub(crate) struct UnfinishedMessage {
    receipt: TransferReceipt,
    /// The payload counts toward the share of this user.
    user: Arc<str>,
    transaction: Option<Box<[u8]>>,
    payload: PaddedBytes,
}

/// A complete message of a client.
pub(crate) struct ArrivedMessage<'a> {
    pub receipt: TransferReceipt,
    /// The id of its transaction.
    pub transaction: Option<&'a [u8]>,
    /// All sections.
    pub payload: &'a [u8],
}

/// Names a message until it has its verdict.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TransferReceipt {
    pub link: LinkNumber,
    pub delivery_id: u32,
    /// The sender wants no outcome.
    pub is_settled: bool,
}

/// What becomes of a message.
#[derive(Debug)]
pub(crate) enum TransferVerdict {
    Accepted,
    /// It has no route.
    Released,
    /// Ends the link if the sender wants no outcome, because it could not learn of the loss otherwise.
    Rejected(Amqp10Error),
    /// The broker answers [`TransferReceipt::token`], or the node calls
    /// [`Amqp10Session::conclude`](crate::session::Amqp10Session::conclude).
    Pending,
}

impl TransferReceipt {
    /// With this token, the answer to a publish becomes the outcome of the message.
    pub fn token(self) -> Option<Token> {
        let TransferReceipt {
            link,
            delivery_id,
            is_settled,
        } = self;
        (!is_settled).then(|| Amqp10Token::Publish { link, delivery_id }.into())
    }
}

impl IncomingLink {
    pub fn new(
        identity: AttachedLink,
        attach: &Attach<'_>,
        node: Rc<dyn TargetNode>,
        credit_max: u32,
    ) -> Self {
        IncomingLink {
            identity,
            node,
            credit: SenderCredit::new(attach.initial_delivery_count.unwrap_or(0), credit_max),
            settle_mode: attach.snd_settle_mode,
            settled_second: (attach.rcv_settle_mode == ReceiverSettleMode::Second)
                .then(BTreeSet::new),
            unfinished: None,
        }
    }

    pub fn take_unfinished(
        &mut self,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Option<UnfinishedMessage> {
        let unfinished = self.unfinished.take()?;
        let bytes = unfinished.payload.len();
        scope.client.unfinished_bytes -= bytes;
        scope.shared.unfinished.release(&unfinished.user, bytes);
        Some(unfinished)
    }

    pub fn report(&self, handle: u32, settings: &Amqp10Settings) -> IncomingLinkReport {
        IncomingLinkReport {
            handle,
            name: self.identity.name.clone(),
            target: self.identity.address.clone(),
            settle_mode: match self.settle_mode {
                SenderSettleMode::Unsettled => "unsettled",
                SenderSettleMode::Settled => "settled",
                SenderSettleMode::Mixed => "mixed",
            },
            message_size_max: settings.amqp.max_message_size,
            ..self.credit.report()
        }
    }
}
