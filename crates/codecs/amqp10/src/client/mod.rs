//! The client's side of a connection to a peer that is not trusted, without I/O.
//!
//! The caller passes received bytes to [`Amqp10Client::receive`], and sends what the methods append to `out`. The
//! client logs in, keeps windows and credit, splits and joins transfers, and answers echo, drain, detach, end and
//! close. From [`Amqp10ClientEvent::Opened`] on, the caller may begin, attach and grant credit without waiting.
//!
//! The peer cannot create sessions or links, or send beyond its credit. The client keeps at most one incomplete
//! frame, and one incomplete message for each link. A disposition costs time for the unsettled deliveries in its
//! range, not for the range.
//!
//! Caveats: links are not resumed, and no SASL mechanism has challenges. The id of a link or session is used again
//! after the event that ends it.

mod error;
mod event;
mod handshake;
mod link;
mod options;
mod receiver;
mod sender;
mod session;

use std::collections::BTreeMap;

pub use error::Amqp10ClientError;
pub use event::{Amqp10ClientEvent, Amqp10LinkId, Amqp10SessionId};
pub use options::{Amqp10ClientOptions, Amqp10Credentials};
pub use sender::Amqp10Send;

use self::Amqp10ClientError::Unexpected;
use self::handshake::Amqp10ClientPhase;
use self::session::Amqp10ClientSession;
use crate::{Close, Frame, FrameType, HEARTBEAT, MIN_MAX_FRAME_SIZE, Performative, Role};

/// A peer cannot demand more frequent heartbeats.
const HEARTBEAT_INTERVAL_MS_MIN: u64 = 100;

/// The caller's handler of events.
trait Amqp10EventSink<E>:
    FnMut(&mut Amqp10Client, Amqp10ClientEvent<'_>, &mut Vec<u8>) -> Result<(), E>
{
}

impl<E, F> Amqp10EventSink<E> for F where
    F: FnMut(&mut Amqp10Client, Amqp10ClientEvent<'_>, &mut Vec<u8>) -> Result<(), E>
{
}

/// One connection. See the module documentation.
pub struct Amqp10Client {
    options: Amqp10ClientOptions,
    phase: Amqp10ClientPhase,
    /// Bytes of an incomplete frame.
    unread: Vec<u8>,
    /// The lower of both sides' limits.
    sent_frame_bytes_max: u32,
    channel_max: u16,
    peer_idle_timeout_ms: u32,
    sessions: BTreeMap<Amqp10SessionId, Amqp10ClientSession>,
    by_peer_channel: BTreeMap<u16, Amqp10SessionId>,
    /// The first tick after the last input.
    heard_at_ms: Option<u64>,
    heartbeat_due_ms: u64,
}

impl Amqp10Client {
    /// Begins the handshake.
    #[must_use]
    pub fn connect(mut options: Amqp10ClientOptions, out: &mut Vec<u8>) -> Self {
        options.frame_bytes_max = options.frame_bytes_max.max(MIN_MAX_FRAME_SIZE);
        options.session_window = options.session_window.max(1);
        let mut client = Amqp10Client {
            options,
            phase: Amqp10ClientPhase::SaslHeader,
            unread: Vec::new(),
            sent_frame_bytes_max: MIN_MAX_FRAME_SIZE,
            channel_max: 0,
            peer_idle_timeout_ms: 0,
            sessions: BTreeMap::new(),
            by_peer_channel: BTreeMap::new(),
            heard_at_ms: None,
            heartbeat_due_ms: 0,
        };
        client.greet(out);
        client
    }

    /// Whether the handshake is complete, and neither side has closed the connection.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.phase == Amqp10ClientPhase::Open
    }

    /// Reports the events in `bytes`, and keeps an incomplete frame for the next call. `handle` may call every other
    /// method. After an error the connection is unusable.
    pub fn receive<E: From<Amqp10ClientError>>(
        &mut self,
        bytes: &[u8],
        out: &mut Vec<u8>,
        mut handle: impl FnMut(&mut Amqp10Client, Amqp10ClientEvent<'_>, &mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        if !bytes.is_empty() {
            self.heard_at_ms = None;
        }
        let mut unread = std::mem::take(&mut self.unread);
        let result = if unread.is_empty() {
            self.read(bytes, out, &mut handle)
                .map(|rest| unread.extend_from_slice(rest))
        } else {
            unread.extend_from_slice(bytes);
            let left = self.read(&unread, out, &mut handle).map(<[u8]>::len);
            left.map(|left| drop(unread.drain(..unread.len() - left)))
        };
        match result {
            Ok(()) => self.unread = unread,
            Err(_) => self.phase = Amqp10ClientPhase::Closed,
        }
        result
    }

    /// How often the peer wants a frame. Call [`Amqp10Client::tick`] at least that often.
    #[must_use]
    pub fn heartbeat_interval_ms(&self) -> Option<u64> {
        let timeout_ms = u64::from(self.peer_idle_timeout_ms);
        (timeout_ms > 0).then_some((timeout_ms / 3).max(HEARTBEAT_INTERVAL_MS_MIN))
    }

    /// Writes a heartbeat if one is due. It fails if the peer was silent for twice the announced idle timeout.
    pub fn tick(&mut self, now_ms: u64, out: &mut Vec<u8>) -> Result<(), Amqp10ClientError> {
        let silent_ms = now_ms.saturating_sub(*self.heard_at_ms.get_or_insert(now_ms));
        let timeout_ms = u64::from(self.options.idle_timeout_ms);
        if timeout_ms > 0 && silent_ms > 2 * timeout_ms {
            return Err(Amqp10ClientError::Silent);
        }
        if let Some(interval_ms) = self.heartbeat_interval_ms()
            && self.is_open()
            && now_ms >= self.heartbeat_due_ms
        {
            out.extend_from_slice(&HEARTBEAT);
            self.heartbeat_due_ms = now_ms.saturating_add(interval_ms);
        }
        Ok(())
    }

    /// The peer's silence so far does not count: the caller has not read, or its clock has skipped.
    pub fn excuse_silence(&mut self) {
        self.heard_at_ms = None;
    }

    /// The only further event is [`Amqp10ClientEvent::Closed`].
    pub fn close(&mut self, out: &mut Vec<u8>) {
        if matches!(
            self.phase,
            Amqp10ClientPhase::Header | Amqp10ClientPhase::Opening | Amqp10ClientPhase::Open
        ) {
            Close::default().write_frame(0, out);
        }
        self.phase = match self.phase {
            Amqp10ClientPhase::Opening | Amqp10ClientPhase::Open | Amqp10ClientPhase::Closing => {
                Amqp10ClientPhase::Closing
            }
            _ => Amqp10ClientPhase::Closed,
        };
    }

    /// Returns the incomplete rest.
    fn read<'a, E: From<Amqp10ClientError>>(
        &mut self,
        mut input: &'a [u8],
        out: &mut Vec<u8>,
        handle: &mut impl Amqp10EventSink<E>,
    ) -> Result<&'a [u8], E> {
        while self.phase != Amqp10ClientPhase::Closed {
            if matches!(
                self.phase,
                Amqp10ClientPhase::SaslHeader | Amqp10ClientPhase::Header
            ) {
                let Some((header, rest)) = input.split_first_chunk() else {
                    return Ok(input);
                };
                self.on_header(header)?;
                input = rest;
                continue;
            }
            let Some(frame) = Frame::split(input, self.options.frame_bytes_max)
                .map_err(Amqp10ClientError::from)?
            else {
                return Ok(input);
            };
            input = input.get(frame.size..).unwrap_or_default();
            match frame.frame_type {
                _ if frame.body.is_empty() => {}
                FrameType::Sasl => self.on_sasl(frame.body, out)?,
                FrameType::Amqp => self.on_frame(frame, out, handle)?,
            }
        }
        Ok(&[])
    }

    fn on_frame<E: From<Amqp10ClientError>>(
        &mut self,
        frame: Frame<'_>,
        out: &mut Vec<u8>,
        handle: &mut impl Amqp10EventSink<E>,
    ) -> Result<(), E> {
        let (performative, payload) =
            Performative::decode(frame.body).map_err(Amqp10ClientError::from)?;
        let event = match (self.phase, performative) {
            (Amqp10ClientPhase::Opening, Performative::Open(open)) => self.on_open(open)?,
            (
                Amqp10ClientPhase::Opening | Amqp10ClientPhase::Open | Amqp10ClientPhase::Closing,
                Performative::Close(close),
            ) => {
                self.close(out);
                self.phase = Amqp10ClientPhase::Closed;
                Amqp10ClientEvent::Closed { error: close.error }
            }
            (Amqp10ClientPhase::Closing, _) => return Ok(()),
            (Amqp10ClientPhase::Open, Performative::Begin(begin)) => {
                self.on_begin(frame.channel, &begin)?
            }
            (Amqp10ClientPhase::Open, Performative::End(end)) => {
                self.on_end(frame.channel, end, out)?
            }
            (Amqp10ClientPhase::Open, _) => {
                return self.on_session_frame(frame.channel, &performative, payload, out, handle);
            }
            _ => return Err(Unexpected(performative.name()).into()),
        };
        handle(self, event, out)
    }

    fn on_session_frame<E: From<Amqp10ClientError>>(
        &mut self,
        channel: u16,
        performative: &Performative<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
        handle: &mut impl Amqp10EventSink<E>,
    ) -> Result<(), E> {
        let session = self
            .by_peer_channel
            .get(&channel)
            .and_then(|id| self.sessions.get_mut(id));
        let session = session.ok_or(Unexpected("frame on a channel without a session"))?;
        if session.is_ending {
            return Ok(());
        }
        let id = session.id;
        match *performative {
            Performative::Attach(attach) => match session.on_attach(&attach, out)? {
                Some(link) => handle(self, Amqp10ClientEvent::Attached { link, attach }, out),
                None => Ok(()),
            },
            Performative::Detach(detach) => {
                let event = session.on_detach(detach, out)?;
                handle(self, event, out)
            }
            Performative::Flow(flow) => {
                let link = session.on_flow(&flow, out)?;
                handle(
                    self,
                    Amqp10ClientEvent::Flow {
                        session: id,
                        link,
                        flow,
                    },
                    out,
                )?;
                link.map_or(Ok(()), |link| self.finish_drain(link, out, handle))
            }
            Performative::Transfer(transfer) => {
                let Some((link, delivery)) = session.on_transfer(&transfer, payload, out)? else {
                    return Ok(());
                };
                if !transfer.aborted {
                    let event = Amqp10ClientEvent::Delivery {
                        link,
                        delivery_id: delivery.id,
                        settled: delivery.settled,
                        state: transfer.state,
                        payload: if delivery.bytes.is_empty() {
                            payload
                        } else {
                            &delivery.bytes
                        },
                    };
                    handle(self, event, out)?;
                }
                self.finish_drain(link, out, handle)
            }
            Performative::Disposition(disposition) if disposition.role == Role::Sender => handle(
                self,
                Amqp10ClientEvent::SenderDisposition {
                    session: id,
                    disposition,
                },
                out,
            ),
            Performative::Disposition(disposition) => {
                let state = disposition.state;
                for (delivery_id, link) in session.on_disposition(&disposition, out)? {
                    handle(
                        self,
                        Amqp10ClientEvent::Settled {
                            link,
                            delivery_id,
                            state,
                        },
                        out,
                    )?;
                }
                Ok(())
            }
            Performative::Open(_)
            | Performative::Begin(_)
            | Performative::End(_)
            | Performative::Close(_) => Err(Unexpected(performative.name()).into()),
        }
    }

    /// Runs after the handler, which may have used the credit or detached the link.
    fn finish_drain<E>(
        &mut self,
        link: Amqp10LinkId,
        out: &mut Vec<u8>,
        handle: &mut impl Amqp10EventSink<E>,
    ) -> Result<(), E> {
        if self
            .session_mut(link.session)
            .is_ok_and(|session| session.finish_drain(link.handle, out))
        {
            handle(self, Amqp10ClientEvent::Drained { link }, out)?;
        }
        Ok(())
    }

    fn session(&self, id: Amqp10SessionId) -> Option<&Amqp10ClientSession> {
        self.sessions
            .get(&id)
            .filter(|session| self.is_open() && !session.is_ending)
    }

    fn session_mut(
        &mut self,
        id: Amqp10SessionId,
    ) -> Result<&mut Amqp10ClientSession, Amqp10ClientError> {
        let is_open = self.is_open();
        let session = self
            .sessions
            .get_mut(&id)
            .filter(|session| is_open && !session.is_ending);
        session.ok_or(Amqp10ClientError::NotOpen)
    }
}
