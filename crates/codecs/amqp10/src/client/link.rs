//! Attaching and detaching links (part 2, section 2.6).

use super::Amqp10ClientError::{self, Limit, NotOpen, Unexpected};
use super::receiver::JoinedTransfers;
use super::session::Amqp10ClientSession;
use super::{Amqp10Client, Amqp10ClientEvent, Amqp10LinkId, Amqp10SessionId};
use crate::{
    Attach, Coordinator, Detach, LOCAL_TRANSACTIONS, Performative, Role, SenderSettleMode, Source,
    Symbols, Target, TargetOrCoordinator,
};

const OUTCOMES: &[&str] = &[
    "amqp:accepted:list",
    "amqp:rejected:list",
    "amqp:released:list",
    "amqp:modified:list",
];

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Amqp10LinkPhase {
    /// Also after a refusal, until the peer's detach.
    #[default]
    Attaching,
    Attached,
    Detaching,
}

#[derive(Default)]
pub(super) struct Amqp10ClientLink {
    name: String,
    pub role: Role,
    pub phase: Amqp10LinkPhase,
    is_answered: bool,
    pub delivery_count: u32,
    pub credit: u32,
    /// Above `credit` after that was lowered, because deliveries may be in flight.
    pub tolerated: u32,
    pub is_draining: bool,
    /// 0 means no limit.
    pub peer_message_bytes_max: u64,
    pub incomplete: Option<JoinedTransfers>,
}

impl Amqp10Client {
    /// The client sets the handle and the initial delivery count.
    pub fn attach(
        &mut self,
        session: Amqp10SessionId,
        attach: &Attach<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Amqp10LinkId, Amqp10ClientError> {
        let session = self.session_mut(session)?;
        let (name, role) = (attach.name, attach.role);
        if session.by_name[role as usize].contains_key(name) {
            return Err(Amqp10ClientError::LinkNameInUse);
        }
        let handle = session.free_handle().ok_or(Limit("the number of links"))?;
        let initial_delivery_count = (role == Role::Sender).then_some(0);
        session.write_checked(
            &Performative::Attach(Attach {
                handle,
                initial_delivery_count,
                ..*attach
            }),
            out,
        )?;
        session.by_name[role as usize].insert(name.into(), handle);
        session.links.insert(
            handle,
            Amqp10ClientLink {
                name: name.into(),
                role,
                ..Amqp10ClientLink::default()
            },
        );
        Ok(session.link_id(handle))
    }

    /// A sender of settled and unsettled messages.
    pub fn attach_sender(
        &mut self,
        session: Amqp10SessionId,
        name: &str,
        address: &str,
        out: &mut Vec<u8>,
    ) -> Result<Amqp10LinkId, Amqp10ClientError> {
        let target = Target {
            address: Some(address),
            ..Target::default()
        };
        self.attach(session, &sender(name, target.into()), out)
    }

    /// A receiver of unsettled messages, without credit.
    pub fn attach_receiver(
        &mut self,
        session: Amqp10SessionId,
        name: &str,
        address: &str,
        out: &mut Vec<u8>,
    ) -> Result<Amqp10LinkId, Amqp10ClientError> {
        let attach = Attach {
            name,
            role: Role::Receiver,
            snd_settle_mode: SenderSettleMode::Unsettled,
            source: Some(Source {
                address: Some(address),
                outcomes: Symbols::of(OUTCOMES),
                ..Source::default()
            }),
            target: Some(Target::default().into()),
            ..Attach::default()
        };
        self.attach(session, &attach, out)
    }

    /// The link for [`Amqp10Client::declare`].
    pub fn attach_coordinator(
        &mut self,
        session: Amqp10SessionId,
        name: &str,
        out: &mut Vec<u8>,
    ) -> Result<Amqp10LinkId, Amqp10ClientError> {
        let coordinator = Coordinator {
            capabilities: Symbols::of(&[LOCAL_TRANSACTIONS]),
        };
        self.attach(
            session,
            &sender(name, TargetOrCoordinator::Coordinator(coordinator)),
            out,
        )
    }

    /// Keeps a durable subscription.
    pub fn detach(
        &mut self,
        link: Amqp10LinkId,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        self.session_mut(link.session)?.detach(
            Detach {
                handle: link.handle,
                closed: false,
                error: None,
            },
            out,
        )
    }

    /// Deletes a durable subscription.
    pub fn close_link(
        &mut self,
        link: Amqp10LinkId,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        self.session_mut(link.session)?.detach(
            Detach {
                handle: link.handle,
                closed: true,
                error: None,
            },
            out,
        )
    }

    /// How many more messages the link's sender may send.
    #[must_use]
    pub fn credit(&self, link: Amqp10LinkId) -> u32 {
        let link = self
            .session(link.session)
            .and_then(|session| session.links.get(&link.handle));
        link.map_or(0, |link| link.credit)
    }
}

fn sender<'a>(name: &'a str, target: TargetOrCoordinator<'a>) -> Attach<'a> {
    Attach {
        name,
        role: Role::Sender,
        source: Some(Source {
            outcomes: Symbols::of(OUTCOMES),
            ..Source::default()
        }),
        target: Some(target),
        ..Attach::default()
    }
}

impl Amqp10ClientSession {
    /// With the client's handle.
    pub fn peer_link(
        &mut self,
        peer_handle: u32,
    ) -> Result<(u32, &mut Amqp10ClientLink), Amqp10ClientError> {
        let handle = self.by_peer_handle.get(&peer_handle);
        let link = handle.and_then(|handle| Some((*handle, self.links.get_mut(handle)?)));
        link.ok_or(Unexpected("handle without a link"))
    }

    /// Returns the link, if it is usable.
    pub fn on_attach(
        &mut self,
        attach: &Attach<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Amqp10LinkId>, Amqp10ClientError> {
        let role = attach.role.opposite();
        let handle = *self.by_name[role as usize]
            .get(attach.name)
            .ok_or(Unexpected("attach"))?;
        let is_free = !self.by_peer_handle.contains_key(&attach.handle);
        let link = self
            .links
            .get_mut(&handle)
            .filter(|link| is_free && !link.is_answered);
        let link = link.ok_or(Unexpected("attach"))?;
        link.is_answered = true;
        self.by_peer_handle.insert(attach.handle, handle);
        let is_refused = match role {
            Role::Sender => attach.target.is_none(),
            Role::Receiver => attach.source.is_none(),
        };
        if is_refused || link.phase == Amqp10LinkPhase::Detaching {
            return Ok(None);
        }
        link.phase = Amqp10LinkPhase::Attached;
        link.peer_message_bytes_max = attach.max_message_size;
        if role == Role::Receiver {
            link.delivery_count = attach.initial_delivery_count.unwrap_or(0);
            if link.credit > 0 || link.is_draining {
                self.write_flow(Some(handle), out);
            }
        }
        Ok(Some(self.link_id(handle)))
    }

    pub fn on_detach<'a>(
        &mut self,
        detach: Detach<'a>,
        out: &mut Vec<u8>,
    ) -> Result<Amqp10ClientEvent<'a>, Amqp10ClientError> {
        let Detach { closed, error, .. } = detach;
        let (handle, link) = self.peer_link(detach.handle)?;
        if link.phase != Amqp10LinkPhase::Detaching {
            self.detach(
                Detach {
                    handle,
                    closed,
                    error: None,
                },
                out,
            )?;
        }
        self.by_peer_handle.remove(&detach.handle);
        if let Some(link) = self.links.remove(&handle) {
            self.by_name[link.role as usize].remove(&link.name);
        }
        self.unsettled.retain(|_, sender| *sender != handle);
        Ok(Amqp10ClientEvent::Detached {
            link: self.link_id(handle),
            closed,
            error,
        })
    }

    /// Returns the credit that a sender has not used. The result says whether a receiver's drain has ended.
    pub fn finish_drain(&mut self, handle: u32, out: &mut Vec<u8>) -> bool {
        let Some(link) = self.links.get_mut(&handle).filter(|link| link.is_draining) else {
            return false;
        };
        match link.role {
            Role::Sender if link.credit > 0 => {
                link.delivery_count = link.delivery_count.wrapping_add(link.credit);
                link.credit = 0;
                self.write_flow(Some(handle), out);
                false
            }
            Role::Receiver if link.credit == 0 && link.incomplete.is_none() => {
                link.is_draining = false;
                true
            }
            Role::Sender | Role::Receiver => false,
        }
    }

    fn detach(&mut self, detach: Detach<'_>, out: &mut Vec<u8>) -> Result<(), Amqp10ClientError> {
        let link = self
            .links
            .get_mut(&detach.handle)
            .filter(|link| link.phase != Amqp10LinkPhase::Detaching);
        let link = link.ok_or(NotOpen)?;
        link.phase = Amqp10LinkPhase::Detaching;
        (link.credit, link.is_draining, link.incomplete) = (0, false, None);
        self.unsent.take_if(|unsent| unsent.handle == detach.handle);
        detach.write_frame(self.id.0, out);
        Ok(())
    }

    /// Handles stay low, because a peer's limit is unknown until its begin.
    fn free_handle(&self) -> Option<u32> {
        let count = u32::try_from(self.links.len()).ok()?;
        (0..=count.min(self.handle_max))
            .rev()
            .find(|handle| !self.links.contains_key(handle))
    }
}
