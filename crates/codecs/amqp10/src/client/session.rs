//! Sessions and their windows (part 2, section 2.5).

use std::collections::BTreeMap;

use super::Amqp10ClientError::{self, Limit, NotOpen, Unexpected};
use super::link::{Amqp10ClientLink, Amqp10LinkPhase};
use super::sender::UnsentTransfers;
use super::{Amqp10Client, Amqp10ClientEvent, Amqp10LinkId, Amqp10SessionId};
use crate::{Begin, End, Flow, Performative, Role};

/// The client never limits itself. Some peers read the window as a signed number.
const OUTGOING_WINDOW: u32 = i32::MAX as u32;

pub(super) struct Amqp10ClientSession {
    pub id: Amqp10SessionId,
    is_begun: bool,
    pub is_ending: bool,
    pub frame_bytes_max: u32,
    pub message_bytes_max: usize,
    pub truncates_messages: bool,
    pub handle_max: u32,
    pub links: BTreeMap<u32, Amqp10ClientLink>,
    /// Handles by link name, of senders and of receivers.
    pub by_name: [BTreeMap<String, u32>; 2],
    pub by_peer_handle: BTreeMap<u32, u32>,
    incoming_window: u32,
    frames_since_flow: u32,
    next_incoming_id: u32,
    pub next_outgoing_id: u32,
    /// Frames that the peer still accepts.
    pub peer_window: u32,
    pub next_delivery_id: u32,
    /// The handles of sent deliveries, by id.
    pub unsettled: BTreeMap<u32, u32>,
    pub unsent: Option<UnsentTransfers>,
}

impl Amqp10Client {
    pub fn begin(&mut self, out: &mut Vec<u8>) -> Result<Amqp10SessionId, Amqp10ClientError> {
        if !self.is_open() {
            return Err(NotOpen);
        }
        let free = (0..=self.channel_max)
            .map(Amqp10SessionId)
            .find(|id| !self.sessions.contains_key(id));
        let id = free.ok_or(Limit("the number of sessions"))?;
        let session = Amqp10ClientSession {
            id,
            is_begun: false,
            is_ending: false,
            frame_bytes_max: self.sent_frame_bytes_max,
            message_bytes_max: self.options.message_bytes_max,
            truncates_messages: self.options.truncates_messages,
            handle_max: u32::MAX,
            links: BTreeMap::new(),
            by_name: Default::default(),
            by_peer_handle: BTreeMap::new(),
            incoming_window: self.options.session_window,
            frames_since_flow: 0,
            next_incoming_id: 0,
            next_outgoing_id: 0,
            peer_window: 0,
            next_delivery_id: 0,
            unsettled: BTreeMap::new(),
            unsent: None,
        };
        let begin = Begin {
            incoming_window: session.incoming_window,
            outgoing_window: OUTGOING_WINDOW,
            ..Begin::default()
        };
        begin.write_frame(id.0, out);
        self.sessions.insert(id, session);
        Ok(id)
    }

    /// Frames for the session are discarded until [`Amqp10ClientEvent::Ended`].
    pub fn end(
        &mut self,
        session: Amqp10SessionId,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        self.session_mut(session)?.is_ending = true;
        End::default().write_frame(session.0, out);
        Ok(())
    }

    pub(super) fn on_begin(
        &mut self,
        channel: u16,
        begin: &Begin<'_>,
    ) -> Result<Amqp10ClientEvent<'static>, Amqp10ClientError> {
        let is_free = !self.by_peer_channel.contains_key(&channel);
        let session = begin
            .remote_channel
            .and_then(|ours| self.sessions.get_mut(&Amqp10SessionId(ours)));
        let session = session
            .filter(|session| is_free && !session.is_begun)
            .ok_or(Unexpected("begin"))?;
        session.is_begun = true;
        session.handle_max = begin.handle_max;
        session.next_incoming_id = begin.next_outgoing_id;
        session.peer_window = begin.incoming_window;
        self.by_peer_channel.insert(channel, session.id);
        Ok(Amqp10ClientEvent::Begun {
            session: session.id,
        })
    }

    pub(super) fn on_end<'a>(
        &mut self,
        channel: u16,
        end: End<'a>,
        out: &mut Vec<u8>,
    ) -> Result<Amqp10ClientEvent<'a>, Amqp10ClientError> {
        let session = self
            .by_peer_channel
            .remove(&channel)
            .and_then(|id| self.sessions.remove(&id));
        let session = session.ok_or(Unexpected("end"))?;
        if !session.is_ending {
            End::default().write_frame(session.id.0, out);
        }
        Ok(Amqp10ClientEvent::Ended {
            session: session.id,
            error: end.error,
        })
    }
}

impl Amqp10ClientSession {
    pub fn link_id(&self, handle: u32) -> Amqp10LinkId {
        Amqp10LinkId {
            session: self.id,
            handle,
        }
    }

    /// Writes a frame whose size depends on the caller.
    pub fn write_checked(
        &self,
        performative: &Performative<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        let start = out.len();
        performative.write_frame(self.id.0, out);
        if out.len() - start > self.frame_bytes_max as usize {
            out.truncate(start);
            return Err(Limit("the size of a frame"));
        }
        Ok(())
    }

    /// Every flow renews the incoming window.
    pub fn write_flow(&mut self, handle: Option<u32>, out: &mut Vec<u8>) {
        let link = handle.and_then(|handle| self.links.get(&handle));
        let flow = Flow {
            next_incoming_id: Some(self.next_incoming_id),
            incoming_window: self.incoming_window,
            next_outgoing_id: self.next_outgoing_id,
            outgoing_window: OUTGOING_WINDOW,
            handle,
            delivery_count: link.map(|link| link.delivery_count),
            link_credit: link.map(|link| link.credit),
            drain: link.is_some_and(|link| link.is_draining),
            ..Flow::default()
        };
        flow.write_frame(self.id.0, out);
        self.frames_since_flow = 0;
    }

    pub fn count_incoming_frame(&mut self, out: &mut Vec<u8>) {
        self.next_incoming_id = self.next_incoming_id.wrapping_add(1);
        self.frames_since_flow += 1;
        if self.frames_since_flow >= self.incoming_window / 2 {
            self.write_flow(None, out);
        }
    }

    /// Returns the flow's link, if that is attached.
    pub fn on_flow(
        &mut self,
        flow: &Flow<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Amqp10LinkId>, Amqp10ClientError> {
        let in_flight = self
            .next_outgoing_id
            .wrapping_sub(flow.next_incoming_id.unwrap_or(0));
        self.peer_window = flow.incoming_window.saturating_sub(in_flight);
        self.continue_unsent(out);
        let mut attached = None;
        if let Some(peer_handle) = flow.handle {
            let (handle, link) = self.peer_link(peer_handle)?;
            if link.phase == Amqp10LinkPhase::Attached {
                match link.role {
                    Role::Sender => link.on_receiver_flow(flow),
                    Role::Receiver => link.on_sender_flow(flow),
                }
                attached = Some(handle);
            }
        }
        if flow.echo {
            self.write_flow(attached, out);
        }
        Ok(attached.map(|handle| self.link_id(handle)))
    }
}
