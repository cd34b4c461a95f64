//! An AMQP 1.0 client in RabbitMQ's dialect. Each connection chooses the size of its frames and of its window.
//!
//! Caveat: JMS links and transactions are left to the transcripts.

mod actions;
mod annotations;
mod events;

use std::collections::BTreeMap;

use amqp10::client::{Amqp10Client, Amqp10ClientError, Amqp10ClientOptions, Amqp10LinkId};
use gateway::frontend::Protocol;

use super::super::failure::{SimFailure, SimResult};
use super::super::judge::{HolderId, ReceiverId, SenderId};
use super::client::{SimClient, SimContext, unexpected};
use super::harness::VHOST;
use super::message::{MessageKey, QUEUES, ScenarioQueue, ScenarioTarget};
use annotations::SimAnnotations;

const CLIENT: &str = "an AMQP 1.0 client";
const RECEIVERS_MAX: usize = 3;
const UNCONFIRMED_MAX: usize = 30;
/// More than the messages of a scenario.
const CREDIT_FOR_ALL: u32 = 100_000;

/// Whether the scenario has this client. Those of the regression seeds do not.
pub(super) fn is_chosen(seed: u64) -> bool {
    matches!(seed % 7, 0 | 2)
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum SimAmqp10Phase {
    #[default]
    Disconnected,
    Opening,
    Open,
    Closing,
    Closed,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SimLinkPhase {
    Attaching,
    Attached,
    Draining,
    Detaching,
}

struct SimReceivingLink {
    queue: ScenarioQueue,
    receiver: ReceiverId,
    phase: SimLinkPhase,
    /// The server answers each `accepted` when it is durable.
    settles_second: bool,
    /// By delivery id.
    unsettled: BTreeMap<u32, MessageKey>,
    /// They are durably settled when the detach is answered.
    settled: Vec<MessageKey>,
}

/// The link without an address, and the names that the judge has for the connection.
#[derive(Clone, Copy)]
struct SimRelayLink {
    id: Amqp10LinkId,
    sender: SenderId,
    holder: HolderId,
}

#[derive(Default)]
struct SimAmqp10Session {
    phase: SimAmqp10Phase,
    relay: Option<SimRelayLink>,
    links: BTreeMap<Amqp10LinkId, SimReceivingLink>,
    link_count: u64,
    /// By delivery id.
    unconfirmed: BTreeMap<u32, (u64, ScenarioTarget)>,
    /// Accepted on a link that settles second, by delivery id.
    accepting: BTreeMap<u32, MessageKey>,
    /// It outlasts the connection.
    annotations: SimAnnotations,
}

pub(super) struct SimAmqp10Client {
    client: Amqp10Client,
    session: SimAmqp10Session,
}

impl SimAmqp10Client {
    pub fn new() -> SimAmqp10Client {
        SimAmqp10Client {
            client: Amqp10Client::connect(Amqp10ClientOptions::default(), &mut Vec::new()),
            session: SimAmqp10Session::default(),
        }
    }
}

impl SimAmqp10Session {
    fn relay(&self) -> SimRelayLink {
        self.relay.expect("the connection is open")
    }

    fn link(&mut self, id: Amqp10LinkId) -> &mut SimReceivingLink {
        self.links.get_mut(&id).expect("it is known")
    }
}

impl From<Amqp10ClientError> for SimFailure {
    fn from(error: Amqp10ClientError) -> SimFailure {
        unexpected(CLIENT, error)
    }
}

impl SimClient for SimAmqp10Client {
    fn wire(&self) -> Protocol {
        Protocol::Amqp10
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        let options = Amqp10ClientOptions {
            hostname: Some(format!("vhost:{VHOST}")),
            frame_bytes_max: context.pick(&[512, 4096, 1 << 17]).expect("there are some"),
            session_window: context.pick(&[2, 20, 1 << 16]).expect("there are some"),
            ..Amqp10ClientOptions::default()
        };
        self.client = Amqp10Client::connect(options, context.out);
        self.session.phase = SimAmqp10Phase::Opening;
    }

    fn is_open(&self) -> bool {
        self.session.phase == SimAmqp10Phase::Open
    }

    fn act(&mut self, context: &mut SimContext<'_>) {
        match context.rng.below(100) {
            0 => self.finish(context),
            1..30 => (0..=context.rng.below(4)).for_each(|_| self.send(context)),
            30..60 => (0..=context.rng.below(8)).for_each(|_| self.settle_randomly(context)),
            60..72 if self.session.links.len() < RECEIVERS_MAX => {
                let queue = context.pick(&QUEUES).expect("there are queues");
                let id = self.attach(queue, context);
                self.grant(id, context);
            }
            72..76 => self.detach(context),
            action => match self.pick(context, |link| link.phase == SimLinkPhase::Attached) {
                Some(id) if action < 88 => self.grant(id, context),
                Some(id) => self.drain(id, 1 + context.rng.below(20) as u32, context),
                None => {}
            },
        }
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        let (session, mut answers) = (&mut self.session, Vec::new());
        (self.client).receive(bytes, &mut answers, |client, event, out| {
            session.event(client, event, out, context)
        })?;
        context.out.extend(answers);
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.session.phase == SimAmqp10Phase::Closed
    }

    fn disconnected(&mut self, context: &mut SimContext<'_>) {
        let session = std::mem::take(&mut self.session);
        if let Some(relay) = session.relay {
            context.queues.holder_closed(relay.holder);
        }
        for link in session.links.values() {
            context.queues.detached(link.receiver, &[link.queue]);
        }
        self.session.annotations = session.annotations;
        self.session.annotations.disconnected();
    }

    fn unanswered(&self) -> Option<String> {
        let SimAmqp10Session {
            phase,
            unconfirmed,
            accepting,
            links,
            ..
        } = &self.session;
        let phases = links.values().map(|link| link.phase);
        let waiting = Vec::from_iter(phases.filter(|phase| *phase != SimLinkPhase::Attached));
        let is_changing = matches!(phase, SimAmqp10Phase::Opening | SimAmqp10Phase::Closing);
        let lacks_credit = self.is_open() && !self.client.can_send(self.session.relay().id);
        (is_changing || lacks_credit || waiting.len() + unconfirmed.len() + accepting.len() > 0)
            .then(|| format!("{CLIENT}, {phase:?}: {waiting:?} {unconfirmed:?} {accepting:?}"))
    }

    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        let links = self.session.links.iter();
        let with_credit = links.filter(|(id, _)| self.client.credit(**id) > 0);
        with_credit.map(|(_, link)| link.queue).collect()
    }

    /// One drain for each queue. If that ends too early, the judge finds the other messages lost.
    fn drain_queues(&mut self, context: &mut SimContext<'_>) {
        for queue in QUEUES {
            let id = self.attach(queue, context);
            self.drain(id, CREDIT_FOR_ALL, context);
        }
    }

    fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool {
        let links = self.session.links.iter();
        let all =
            links.flat_map(|(id, link)| link.unsettled.keys().map(|delivery| (*id, *delivery)));
        let all = Vec::from_iter(all);
        for (id, delivery) in &all {
            self.accept(*id, *delivery, context);
        }
        !all.is_empty()
    }

    fn finish(&mut self, context: &mut SimContext<'_>) {
        self.session.phase = SimAmqp10Phase::Closing;
        for link in self.session.links.values_mut() {
            link.release(context);
        }
        self.client.close(context.out);
    }
}
