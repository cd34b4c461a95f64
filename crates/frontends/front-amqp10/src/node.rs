//! The nodes at which links end. A dialect answers an attach with one, and the protocol calls it.

use std::rc::Rc;

use amqp10::{Attach, Outcome, Source, TargetOrCoordinator};
use broker::command_batch::{ConsumerOptions, DeliveryOutcome};
use broker::event::Delivery;
use broker::id::{QueueId, Token};
use broker::record::Record;
use formats::amqp10::delivery::Amqp10Delivery;
use gateway::guard::{Rehearsal, RightsReview};
use gateway::report::LinkFilterReport;

use crate::activemq::queue_set::LinkQueues;
use crate::answers::BrokerAnswer;
use crate::error::Amqp10Error;
use crate::incoming::{ArrivedMessage, TransferVerdict};
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

/// Takes the messages of an incoming link.
pub(crate) trait TargetNode {
    /// An error rejects the message and ends the link.
    fn receive(
        &self,
        message: &ArrivedMessage<'_>,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferVerdict, Amqp10Error>;

    /// Makes the checks of [`TargetNode::receive`] for a message with these sections.
    fn rehearse(&self, payload: &[u8], scope: &Amqp10Scope<'_, '_>, rehearsal: &Rehearsal<'_, '_>);

    /// The link ends when this queue is deleted.
    fn queue(&self) -> Option<QueueId> {
        None
    }

    /// Whether the sender gets more credit. After a `false`, [`Amqp10Session::review_credit`] asks again.
    fn takes_more(&self, scope: &Amqp10Scope<'_, '_>) -> bool {
        !self.publishes() || !scope.shell.alarms(scope.cx).any()
    }

    /// Whether its messages are publishes, which alarms and rates hold back.
    fn publishes(&self) -> bool {
        true
    }

    fn detached(&self, _end: LinkEnding, _scope: &mut Amqp10Scope<'_, '_>) {}
}

/// Decides what the deliveries of an outgoing link look like, and what their outcomes mean.
pub(crate) trait SourceNode {
    /// The link adds the annotations of `modified`.
    fn describe(&self, delivery: &Delivery, record: &Record<'_>) -> Amqp10Delivery<'_>;

    fn outcome(
        &self,
        outcome: &Outcome<'_>,
        queue: QueueId,
        scope: &Amqp10Scope<'_, '_>,
    ) -> DeliveryOutcome;

    /// For a link that names none.
    fn default_outcome(&self) -> Outcome<'static> {
        Outcome::Released
    }

    /// What replaces the outcome `Reject` for messages that were redelivered so often.
    fn instead_of_rejection(
        &self,
        _queue: QueueId,
        _redeliveries: u32,
        _scope: &mut Amqp10Scope<'_, '_>,
    ) -> Option<DeliveryOutcome> {
        None
    }

    /// Whether the user may not read a message. It is then dropped, or ends the link.
    fn hides(
        &self,
        _delivery: &Delivery,
        _record: &Record<'_>,
        _scope: &Amqp10Scope<'_, '_>,
    ) -> bool {
        false
    }

    /// Repeats the checks of the attach, except that of the link's queue. An error ends the link.
    fn check_again(&self, _review: &RightsReview<'_, '_>) -> Result<(), Amqp10Error> {
        Ok(())
    }

    /// For a link with several consumers. It has none of its own.
    fn queues(&self) -> Option<&Rc<LinkQueues>> {
        None
    }

    /// The client has got the attach that answers.
    fn attached(&self, _scope: &mut Amqp10Scope<'_, '_>) {}

    /// Called after the link's consumer is detached and its deliveries are settled, also if the attach has failed.
    fn detached(&self, _end: LinkEnding, _scope: &mut Amqp10Scope<'_, '_>) {}
}

/// How a link has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LinkEnding {
    /// The client has sent a detach with `closed`.
    Closed,
    /// By another detach, by an error, or with its session.
    Detached,
}

type AttachContinuation = Box<
    dyn FnOnce(
        &Attach<'_>,
        BrokerAnswer,
        &mut Amqp10Scope<'_, '_>,
    ) -> Result<AttachStep, Amqp10Error>,
>;

/// What a dialect makes of an attach.
pub(crate) enum AttachStep {
    Target(Rc<dyn TargetNode>, AttachAnswer),
    Source(Box<LinkSource>, AttachAnswer),
    /// See [`AttachStep::after`].
    Wait(Token, AttachContinuation),
}

impl AttachStep {
    /// Continues when the command with this token is answered. The connection's input waits meanwhile.
    pub fn after(
        token: Token,
        then: impl FnOnce(
            &Attach<'_>,
            BrokerAnswer,
            &mut Amqp10Scope<'_, '_>,
        ) -> Result<AttachStep, Amqp10Error>
        + 'static,
    ) -> AttachStep {
        AttachStep::Wait(token, Box::new(then))
    }
}

pub(crate) struct LinkSource {
    pub node: Rc<dyn SourceNode>,
    /// `None` for a node inside the connection. The link sets the credit.
    pub consumer: Option<(QueueId, ConsumerOptions)>,
    /// Those in effect, for operators.
    pub filters: Vec<LinkFilterReport>,
    pub selector: Option<Box<str>>,
}

/// The dialect's part of the attach that answers.
#[derive(Default)]
pub(crate) struct AttachAnswer {
    /// The server's terminus, encoded.
    pub terminus: Vec<u8>,
    pub offered_capabilities: &'static [&'static str],
    /// An encoded map, or empty.
    pub properties: Vec<u8>,
}

impl AttachAnswer {
    pub fn of_source(source: &Source<'_>) -> AttachAnswer {
        let mut answer = AttachAnswer::default();
        source.encode(&mut answer.terminus);
        answer
    }

    pub fn of_target(target: &TargetOrCoordinator<'_>) -> AttachAnswer {
        let mut answer = AttachAnswer::default();
        match target {
            TargetOrCoordinator::Target(target) => target.encode(&mut answer.terminus),
            TargetOrCoordinator::Coordinator(coordinator) => {
                coordinator.encode(&mut answer.terminus)
            }
        }
        answer
    }
}
