//! What a source and a target share: the dialled connection with its heartbeats, and the life of its link.

use amqp10::client::{Amqp10Client, Amqp10ClientError, Amqp10ClientEvent, Amqp10LinkId};
use amqp10::{Attach, Error, Outcome, Rejected};
use broker::id::SessionId;
use gateway::clock::SteadyTime;

use super::Amqp10Remote;
use crate::end::{EndResult, LinkFault};
use crate::end_context::EndContext;
use crate::ends::lost_at;
use crate::limits;
use crate::transport::Transport;

/// The sections of a message may exceed the largest body by this much.
const SECTION_BYTES_MAX: usize = 1 << 20;
/// A peer that leaves this much unread, besides the messages of the window, is at fault.
const UNREAD_BYTES_MAX: usize = 32 << 20;

impl From<Amqp10ClientError> for LinkFault {
    fn from(error: Amqp10ClientError) -> LinkFault {
        LinkFault::new(error.to_string())
    }
}

/// What happens to the link of an end.
pub(super) enum Amqp10EndEvent<'a> {
    Delivery {
        id: u32,
        is_settled: bool,
        payload: &'a [u8],
    },
    Accepted(u32),
    Released(u32),
    /// With the reason.
    Refused(u32, String),
    /// The peer has ended the link or its session for this reason. A fault follows.
    Detached(&'a str),
}

pub(super) struct Amqp10Dialled {
    peer: Amqp10Remote,
    pub session: SessionId,
    /// `None` until the socket is connected.
    client: Option<Amqp10Client>,
    /// Set while it is attached.
    link: Option<Amqp10LinkId>,
    /// The end has closed the link, and the peer has yet to answer.
    pub is_detaching: bool,
    /// It attaches no link, which could create the queue.
    pub only_logs_in: bool,
    /// The peer has accepted the connection, and has begun a session.
    pub has_session: bool,
    next_tick: Option<SteadyTime>,
}

impl Amqp10Dialled {
    pub fn new(peer: Amqp10Remote) -> Amqp10Dialled {
        Amqp10Dialled {
            peer,
            session: SessionId(0),
            client: None,
            link: None,
            is_detaching: false,
            only_logs_in: false,
            has_session: false,
            next_tick: None,
        }
    }

    /// A larger payload is incomplete.
    pub fn payload_bytes_max(&self) -> usize {
        self.peer.options.message_bytes_max
    }

    pub fn link(&self) -> Option<(&Amqp10Client, Amqp10LinkId)> {
        self.client.as_ref().zip(self.link)
    }

    pub fn link_mut(&mut self) -> Option<(&mut Amqp10Client, Amqp10LinkId)> {
        self.client.as_mut().zip(self.link)
    }

    /// Sends `attach` when the connection is open, and gives it a name.
    pub fn received(
        &mut self,
        bytes: &[u8],
        attach: &Attach<'_>,
        cx: &mut EndContext<'_, '_>,
        mut handle: impl FnMut(Amqp10EndEvent<'_>, &mut EndContext<'_, '_>),
    ) -> EndResult {
        let Some(mut client) = self.client.take() else {
            return Ok(());
        };
        let mut answers = Vec::new();
        let result = client.receive(bytes, &mut answers, |client, event, out| {
            if let Amqp10ClientEvent::Opened(_) = event {
                let name = &format!("troika-shovel-{:016x}", (cx.cx.entropy)());
                let session = client.begin(out)?;
                if !self.only_logs_in {
                    client.attach(session, &Attach { name, ..*attach }, out)?;
                }
                self.next_tick = Some(cx.cx.steady_now());
            }
            self.translate(event, |event| handle(event, cx))
        });
        self.client = Some(client);
        if !answers.is_empty() {
            cx.cx.connections.out(self.session).extend(answers);
        }
        result.map_err(|fault| self.fault(fault))?;
        match cx.cx.connections.unsent(self.session) > UNREAD_BYTES_MAX + cx.link.window.bytes() {
            true => Err(self.fault(LinkFault::new("the peer does not read").at(limits::UNREAD))),
            false => Ok(()),
        }
    }

    fn translate(
        &mut self,
        event: Amqp10ClientEvent<'_>,
        mut handle: impl FnMut(Amqp10EndEvent<'_>),
    ) -> EndResult {
        match event {
            Amqp10ClientEvent::Attached { link, .. } => self.link = Some(link),
            Amqp10ClientEvent::Delivery {
                delivery_id: id,
                settled: is_settled,
                payload,
                ..
            } => handle(Amqp10EndEvent::Delivery {
                id,
                is_settled,
                payload,
            }),
            Amqp10ClientEvent::Settled {
                delivery_id: id,
                state,
                ..
            } => handle(match state.and_then(|state| state.outcome()) {
                Some(Outcome::Accepted) => Amqp10EndEvent::Accepted(id),
                Some(Outcome::Released) => Amqp10EndEvent::Released(id),
                Some(Outcome::Rejected(Rejected { error })) => {
                    Amqp10EndEvent::Refused(id, self.reason("rejected a message", error))
                }
                Some(Outcome::Modified(_) | Outcome::Declared(_)) | None => {
                    Amqp10EndEvent::Refused(id, self.reason("not accepted a message", None))
                }
            }),
            Amqp10ClientEvent::Detached { .. } if self.is_detaching => self.is_detaching = false,
            Amqp10ClientEvent::Detached { error, .. } | Amqp10ClientEvent::Ended { error, .. } => {
                let reason = match self.link.take() {
                    Some(_) => self.reason("ended the link", error),
                    None => self.reason("refused the link", error),
                };
                handle(Amqp10EndEvent::Detached(&reason));
                return Err(LinkFault::new(reason));
            }
            Amqp10ClientEvent::Closed { error } => {
                return Err(LinkFault::new(self.reason("closed the connection", error)));
            }
            Amqp10ClientEvent::Begun { .. } => self.has_session = true,
            Amqp10ClientEvent::Opened(_)
            | Amqp10ClientEvent::Flow { .. }
            | Amqp10ClientEvent::Drained { .. }
            | Amqp10ClientEvent::SenderDisposition { .. } => {}
        }
        Ok(())
    }

    fn reason(&self, what: &str, error: Option<Error<'_>>) -> String {
        let texts = error.map(|error| [Some(error.condition.0), error.description]);
        let texts = texts.into_iter().flatten().flatten();
        texts.fold(format!("the peer has {what}"), |all, text| {
            format!("{all}: {}", self.peer.shown(text))
        })
    }

    /// The peer's answer shows that it has handled all earlier settlements.
    pub fn detach(&mut self, cx: &mut EndContext<'_, '_>) {
        if let Some((client, link)) = self.client.as_mut().zip(self.link.take()) {
            let out = cx.cx.connections.out(self.session);
            self.is_detaching = client.close_link(link, out).is_ok();
        }
    }

    fn fault(&self, fault: LinkFault) -> LinkFault {
        lost_at(&self.peer.endpoint, fault)
    }
}

impl Transport for Amqp10Dialled {
    fn dial(&mut self, cx: &mut EndContext<'_, '_>) {
        self.session = cx.dial(&self.peer.endpoint);
    }

    fn opened(&mut self, _: SessionId, cx: &mut EndContext<'_, '_>) -> EndResult {
        let options = &mut self.peer.options;
        if options.container_id.is_empty() {
            options.container_id = format!("troika-bridge-{:016x}", (cx.cx.entropy)());
        }
        let body_bytes_max = usize::try_from(cx.message_bytes_max()).unwrap_or(usize::MAX);
        options.message_bytes_max = body_bytes_max.saturating_add(SECTION_BYTES_MAX);
        let out = cx.cx.connections.out(self.session);
        self.client = Some(Amqp10Client::connect(options.clone(), out));
        Ok(())
    }

    fn lost(&mut self, _: SessionId, fault: LinkFault, _: &mut EndContext<'_, '_>) -> EndResult {
        Err(self.fault(fault))
    }

    fn deadline(&self) -> Option<SteadyTime> {
        self.next_tick
    }

    fn tick(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        let now = cx.cx.steady_now();
        let Some(client) = &mut self.client else {
            return Ok(());
        };
        if cx.is_paused() {
            client.excuse_silence();
        }
        let own_ms = Some(u64::from(self.peer.options.idle_timeout_ms) / 2).filter(|ms| *ms > 0);
        let period_ms = own_ms
            .into_iter()
            .chain(client.heartbeat_interval_ms())
            .min();
        self.next_tick = period_ms.map(|ms| now.plus(ms));
        let ticked = client.tick(now.0, cx.cx.connections.out(self.session));
        ticked.map_err(|error| self.fault(error.into()))
    }

    fn stop(&mut self, cx: &mut EndContext<'_, '_>) {
        if let Some(client) = &mut self.client {
            client.close(cx.cx.connections.out(self.session));
        }
    }
}
