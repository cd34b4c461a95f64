//! One session: its links, and the state that they share (section 2.5).

pub(crate) mod attach;
mod detach;
mod flow;
pub(crate) mod window;

use std::collections::{BTreeMap, BTreeSet};

use amqp10::{Begin, End, Performative, Role, condition};
use gateway::client_memory::ENTRY_BYTES;
use gateway::report::AmqpSessionReport;

use crate::error::Amqp10Error;
use crate::incoming::IncomingLink;
use crate::incoming::confirms::AcceptedTransfers;
use crate::outgoing::OutgoingLink;
use crate::outgoing::backlog::SessionBacklog;
use crate::outgoing::unsettled::SentDeliveries;
use crate::scope::Amqp10Scope;
use crate::settings::Amqp10Settings;
use window::{OWN_WINDOW, SessionWindows};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SessionPhase {
    Running,
    /// The server has sent `end`, and discards all frames but the answer.
    EndSent,
    Ended,
}

pub(crate) struct Amqp10Session {
    pub channel: u16,
    pub phase: SessionPhase,
    pub windows: SessionWindows,
    /// Links by handle.
    pub incoming: BTreeMap<u32, Box<IncomingLink>>,
    pub outgoing: BTreeMap<u32, Box<OutgoingLink>>,
    /// Handles of links that the server has detached. Their frames are discarded until the client's detach.
    half_detached: BTreeSet<u32>,
    pub confirms: AcceptedTransfers,
    pub unsettled: SentDeliveries,
    /// Unsettled deliveries that their queues have taken back.
    pub overdue: SentDeliveries,
    pub backlog: SessionBacklog,
    /// Dispositions for a receiver that settles second. They are sent when its outcomes are durable.
    pub settlements: Vec<u8>,
    /// Handles of links whose credit must be looked at when the batch ends.
    pub stale_credit: Vec<u32>,
    /// A sender has asked for credit in vain.
    pub withholds_credit: bool,
    /// The backlogs of the connection are too large.
    pub is_congested: bool,
    /// The broker has no credit for the links, because their deliveries could not be sent.
    is_stalled: bool,
    /// The connection will call [`Amqp10Session::finish`].
    pub is_listed: bool,
}

impl Amqp10Session {
    /// Answers the client's `begin`.
    pub fn begin(
        channel: u16,
        begin: &Begin<'_>,
        is_congested: bool,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Self {
        let answer = Begin {
            remote_channel: Some(channel),
            next_outgoing_id: 0,
            incoming_window: OWN_WINDOW,
            outgoing_window: OWN_WINDOW,
            handle_max: scope.shared.settings.highest_handle(),
            ..Begin::default()
        };
        scope.send(channel, &Performative::Begin(answer));
        Amqp10Session {
            channel,
            phase: SessionPhase::Running,
            windows: SessionWindows::new(begin),
            incoming: BTreeMap::new(),
            outgoing: BTreeMap::new(),
            half_detached: BTreeSet::new(),
            confirms: AcceptedTransfers::default(),
            unsettled: SentDeliveries::default(),
            overdue: SentDeliveries::default(),
            backlog: SessionBacklog::default(),
            settlements: Vec::new(),
            stale_credit: Vec::new(),
            withholds_credit: false,
            is_congested,
            is_stalled: false,
            is_listed: false,
        }
    }

    pub fn frame(
        &mut self,
        performative: &Performative<'_>,
        payload: &[u8],
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        if self.phase == SessionPhase::EndSent {
            if let Performative::End(_) = performative {
                self.phase = SessionPhase::Ended;
            }
            return;
        }
        let done = match performative {
            Performative::Transfer(transfer) => self.transfer(transfer, payload, scope),
            // The server forgets a transfer with its outcome, also if it settles second: no link is recovered.
            Performative::Disposition(disposition) if disposition.role == Role::Sender => Ok(()),
            Performative::Disposition(disposition) => self.disposition(disposition, scope),
            Performative::Flow(flow) => self.flow(flow, scope),
            Performative::Attach(attach) => self.attach(attach, scope),
            Performative::Detach(detach) => self.detach(detach, scope),
            Performative::End(_) => return self.end(scope),
            Performative::Open(_) | Performative::Begin(_) | Performative::Close(_) => {
                unreachable!("the connection handles them")
            }
        };
        if let Err(error) = done {
            self.fail(&error, scope);
        }
    }

    /// For a frame whose handle names no link of the right role.
    pub fn discard_frame_of(&self, handle: u32) -> Result<(), Amqp10Error> {
        match self.half_detached.contains(&handle) {
            true => Ok(()),
            false => {
                let text = format!("handle {handle} names no link for this frame");
                Err(Amqp10Error::new(condition::UNATTACHED_HANDLE, text))
            }
        }
    }

    /// Ends a batch.
    pub fn finish(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.confirms.send(self.channel, scope);
        self.send_settlements_when_durable(scope);
        self.send_credit(scope);
    }

    /// Sends what must precede the end of a link or of the session.
    pub fn send_dispositions(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.confirms.send(self.channel, scope);
    }

    /// The answer follows when the client's messages have their outcomes, and its outcomes are durable.
    fn end(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.send_settlements_when_durable(scope);
        self.close_outgoing_links(scope);
        let token = scope.barrier();
        scope
            .client
            .answers
            .wait(token, self.channel, |session, _, scope| {
                session.send_dispositions(scope);
                session.end_links(scope);
                scope.send(session.channel, &Performative::End(End::default()));
                session.phase = SessionPhase::Ended;
            });
    }

    /// Ends the session with an error.
    pub fn fail(&mut self, error: &Amqp10Error, scope: &mut Amqp10Scope<'_, '_>) {
        self.send_dispositions(scope);
        self.end_links(scope);
        scope.send_error(self.channel, error, |error| {
            Performative::End(End { error: Some(error) })
        });
        self.phase = SessionPhase::EndSent;
    }

    pub fn report(&self, settings: &Amqp10Settings) -> AmqpSessionReport {
        let incoming = self
            .incoming
            .iter()
            .map(|(handle, link)| link.report(*handle, settings));
        let outgoing = self
            .outgoing
            .iter()
            .map(|(handle, link)| link.report(*handle));
        AmqpSessionReport {
            channel: self.channel,
            handle_max: settings.highest_handle(),
            unsettled: self.unsettled.len(),
            incoming_links: incoming.collect(),
            outgoing_links: outgoing.collect(),
            ..self.windows.report()
        }
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let incoming = self.incoming.values().map(|it| it.identity.state_bytes());
        let outgoing = self.outgoing.values().map(|it| it.state_bytes());
        size_of_val(self)
            + (1 + self.half_detached.len()) * ENTRY_BYTES
            + incoming.chain(outgoing).sum::<usize>()
    }
}
