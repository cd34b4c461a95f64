//! The queues that a consumer is attached to, and how its window is divided among them.
//!
//! With one queue, the broker has the whole window as credit. Several queues share the window: each
//! reports when it has messages, and these are fetched as far as there is room. A browser gets them one
//! queue after the other.

use broker::command_batch::{AckMode, Credit};
use broker::id::{ConsumerId as Attached, QueueId};
use broker::topology::Pattern;
use broker::user_shares::ShareClaim;
use gateway::guard::SessionCommand;
use openwire::{Destination, DestinationRef};

pub(crate) struct QueueAttachments {
    parts: Vec<QueueAttachment>,
    /// Names and patterns of queues to attach to, including queues created later.
    followed: Vec<Pattern>,
    /// The queues that it has left, because the user may no longer read them.
    pub left: Vec<QueueId>,
    /// Whether several queues share the window.
    is_shared: bool,
    /// A browser of several queues that is not told of their end yet.
    is_browsing: bool,
}

/// A consumer's attachment to one queue.
pub(crate) struct QueueAttachment {
    pub attached: Attached,
    pub queue: QueueId,
    pub source: AttachmentSource,
    pub ack_mode: AckMode,
    /// How many more messages the broker may deliver.
    credit: u32,
    /// The queue has messages to fetch.
    is_ready: bool,
    /// A browser has got all its messages.
    is_browsed: bool,
    /// Set if several queues share the window.
    _claim: Option<ShareClaim>,
}

/// The destination that the client sees for an attachment.
pub(crate) enum AttachmentSource {
    Queue(Destination),
    /// A subscription: the destination is the message's topic. The last one is cached, as it
    /// usually repeats.
    Topic {
        last: Option<Destination>,
    },
}

impl AttachmentSource {
    /// The destination of a message from this attachment.
    pub fn destination(&mut self, of_message: Option<DestinationRef<'_>>) -> Option<Destination> {
        match self {
            AttachmentSource::Queue(destination) => Some(destination.clone()),
            AttachmentSource::Topic { last } => {
                let named = of_message?;
                let same = |known: &&Destination| {
                    known.kind == named.kind
                        && known.physical_name.as_bytes() == named.physical_name.as_bytes()
                };
                if let Some(known) = last.as_ref().filter(same) {
                    return Some(known.clone());
                }
                *last = Some(named.to_owned());
                last.clone()
            }
        }
    }
}

impl QueueAttachment {
    pub fn new(
        attached: Attached,
        queue: QueueId,
        source: AttachmentSource,
        ack_mode: AckMode,
        claim: Option<ShareClaim>,
    ) -> QueueAttachment {
        QueueAttachment {
            attached,
            queue,
            source,
            ack_mode,
            credit: 0,
            is_ready: false,
            is_browsed: false,
            _claim: claim,
        }
    }

    /// The queue has delivered a message.
    pub fn delivered(&mut self) {
        self.credit = self.credit.saturating_sub(1);
    }

    /// A topic has nothing to browse.
    fn awaits_browser(&self) -> bool {
        !self.is_browsed && matches!(self.source, AttachmentSource::Queue(_))
    }

    fn grant(&mut self, room: u32, mut send: impl FnMut(SessionCommand)) {
        let credit = match room >= self.credit {
            true => Credit::Add(room - self.credit),
            false => Credit::Set(room),
        };
        if credit != Credit::Add(0) {
            self.credit = room;
            let consumer = self.attached;
            send(SessionCommand::Credit { consumer, credit });
        }
    }
}

impl QueueAttachments {
    pub fn new(followed: Vec<Pattern>, is_shared: bool) -> QueueAttachments {
        QueueAttachments {
            parts: Vec::new(),
            followed,
            left: Vec::new(),
            is_shared,
            is_browsing: false,
        }
    }

    /// For a browser of a wildcard or a composite. It gets no queue that is created later.
    pub fn browsed_in_turn() -> QueueAttachments {
        QueueAttachments {
            is_browsing: true,
            ..QueueAttachments::new(Vec::new(), true)
        }
    }

    /// The browser has got all messages of this queue.
    pub fn browsed(&mut self, attached: Attached) {
        if let Some(part) = self.get_mut(attached) {
            part.is_browsed = true;
        }
    }

    /// Whether a browser of several queues has reached the end of the last. It says so once.
    pub fn take_browse_end(&mut self) -> bool {
        let has_ended = self.is_browsing && !self.parts.iter().any(QueueAttachment::awaits_browser);
        self.is_browsing &= !has_ended;
        has_ended
    }

    pub fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Whether the consumer attaches to this queue when it is created.
    pub fn follows(&self, name: &str) -> bool {
        self.followed.iter().any(|pattern| pattern.matches(name))
    }

    /// The same without a wildcard.
    pub fn names(&self, name: &str) -> bool {
        self.followed.iter().any(|pattern| pattern.as_str() == name)
    }

    pub fn follows_any(&self) -> bool {
        !self.followed.is_empty()
    }

    pub fn len(&self) -> usize {
        self.parts.len()
    }

    /// Whether the queue is not attached yet.
    pub fn accepts(&self, queue: QueueId) -> bool {
        self.parts.iter().all(|part| part.queue != queue)
    }

    /// Adds a queue and returns its first credit.
    pub fn add(&mut self, mut part: QueueAttachment, room: u32) -> Credit {
        let credit = match self.is_shared {
            true if self.is_browsing => Credit::Set(0),
            true => Credit::None,
            false => {
                part.credit = room;
                Credit::Set(room)
            }
        };
        self.parts.push(part);
        credit
    }

    pub fn remove(&mut self, attached: Attached) -> Option<QueueAttachment> {
        let mut parts = self.parts.iter();
        let at = parts.position(|part| part.attached == attached)?;
        Some(self.parts.remove(at))
    }

    pub fn get_mut(&mut self, attached: Attached) -> Option<&mut QueueAttachment> {
        let mut parts = self.parts.iter_mut();
        parts.find(|part| part.attached == attached)
    }

    pub fn iter(&self) -> impl Iterator<Item = &QueueAttachment> + Clone {
        self.parts.iter()
    }

    /// The only queue, if no other one can share its window.
    pub fn single(&self) -> Option<&QueueAttachment> {
        match &self.parts[..] {
            [part] if !self.is_shared => Some(part),
            _ => None,
        }
    }

    /// A queue has messages to fetch. Returns whether it is attached.
    pub fn ready(&mut self, attached: Attached) -> bool {
        let part = self.get_mut(attached);
        part.map(|part| part.is_ready = true).is_some()
    }

    /// Grants the broker credit for the free part of the window.
    pub fn grant(&mut self, room: u32, mut send: impl FnMut(SessionCommand)) {
        if !self.is_shared {
            (self.parts.iter_mut()).for_each(|part| part.grant(room, &mut send));
        } else if !self.is_browsing {
            self.fetch(room, send);
        } else if let Some(part) = self.parts.iter_mut().find(|part| part.awaits_browser()) {
            part.grant(room, send);
        }
    }

    /// Fetches messages from the queues that have some, in equal parts.
    fn fetch(&mut self, room: u32, mut send: impl FnMut(SessionCommand)) {
        let ready = self.parts.iter().filter(|part| part.is_ready);
        let ready = ready.count() as u32;
        if room == 0 || ready == 0 {
            return;
        }
        let each = (room / ready).max(1);
        let mut left = room;
        for part in self.parts.iter_mut().filter(|part| part.is_ready) {
            let count = each.min(left);
            if count == 0 {
                break;
            }
            left -= count;
            part.is_ready = false;
            let consumer = part.attached;
            send(SessionCommand::Fetch { consumer, count });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attach(to: &mut QueueAttachments, number: u64, room: u32) -> (Attached, Credit) {
        let attached = broker::id::ConsumerId(number);
        let source = AttachmentSource::Topic { last: None };
        let part = QueueAttachment::new(attached, QueueId(number), source, AckMode::Manual, None);
        (attached, to.add(part, room))
    }

    fn grant(attachments: &mut QueueAttachments, room: u32) -> Vec<SessionCommand> {
        let mut sent = Vec::new();
        attachments.grant(room, |command| sent.push(command));
        sent
    }

    #[test]
    fn one_queue_has_the_whole_window() {
        let mut attachments = QueueAttachments::new(Vec::new(), false);
        let (consumer, credit) = attach(&mut attachments, 1, 10);
        assert_eq!(credit, Credit::Set(10));
        assert!(grant(&mut attachments, 10).is_empty());
        attachments.get_mut(consumer).unwrap().delivered();
        for (room, credit) in [(10, Credit::Add(1)), (4, Credit::Set(4))] {
            let expected = SessionCommand::Credit { consumer, credit };
            assert_eq!(grant(&mut attachments, room), [expected]);
        }
    }

    #[test]
    fn several_queues_share_the_window() {
        let mut attachments = QueueAttachments::new(Vec::new(), true);
        let (first, credit) = attach(&mut attachments, 1, 5);
        assert_eq!(credit, Credit::None);
        let (second, _) = attach(&mut attachments, 2, 5);
        assert!(grant(&mut attachments, 5).is_empty());
        assert!(attachments.ready(first) && attachments.ready(second));
        let fetch = |consumer, count| SessionCommand::Fetch { consumer, count };
        assert_eq!(grant(&mut attachments, 1), [fetch(first, 1)]);
        assert!(attachments.ready(first));
        let expected = [fetch(first, 2), fetch(second, 2)];
        assert_eq!(grant(&mut attachments, 5), expected);
        assert!(grant(&mut attachments, 5).is_empty());
        assert!(!attachments.accepts(QueueId(1)) && attachments.accepts(QueueId(3)));
    }
}
