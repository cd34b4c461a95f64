//! The links between simulated members. Like a TCP connection, a link delivers its frames in order or ends.
//! Frames on different links overtake each other.

use std::collections::VecDeque;
use std::time::Duration;

use cluster::{Lane, MemberNumber, Outgoing};
use store::Rng;

use super::{MEMBERS, T};

pub(super) const LANES: [Lane; 2] = [Lane::Entries, Lane::Control];
/// A link without progress for this long ends.
const STALL_MAX: Duration = T.saturating_mul(2);
/// The longest time before a link is dialled again.
const REDIAL_MS_MAX: u64 = 20;

/// One lane from one machine to another.
#[derive(Default)]
pub(super) struct SimLink {
    /// The member at its end, while the sender knows it as up.
    pub peer: Option<MemberNumber>,
    /// The sender has yet to learn that it has ended.
    pub is_broken: bool,
    stalled_since: Option<Duration>,
    redial_at: Duration,
    /// With the time of arrival, and the sender.
    frames: VecDeque<(Duration, MemberNumber, Vec<u8>)>,
}

/// The way from one machine to another.
#[derive(Default)]
pub(super) struct SimPath {
    pub links: [SimLink; 2],
    /// Nothing passes before this time.
    pub cut_until: Duration,
    /// No log entries arrive before this time.
    pub entries_wait_until: Duration,
    /// Frames take up to T/2 before this time.
    pub slow_until: Duration,
    /// The sender's process has ended, and its system has closed the links.
    pub departed: Option<MemberNumber>,
}

/// By sender and receiver.
#[derive(Default)]
pub(super) struct SimNetwork(pub [[SimPath; MEMBERS]; MEMBERS]);

impl SimLink {
    /// `reachable` is the member that would take bytes now. Returns the change that the sender sees: the
    /// peer, and whether the link is up.
    pub fn watch(
        &mut self,
        reachable: Option<MemberNumber>,
        time: Duration,
        rng: &mut Rng,
    ) -> Option<(MemberNumber, bool)> {
        let Some(peer) = self.peer else {
            let peer = reachable.filter(|_| time >= self.redial_at)?;
            *self = SimLink {
                peer: Some(peer),
                ..SimLink::default()
            };
            return Some((peer, true));
        };
        self.stalled_since = match reachable {
            Some(_) => None,
            None => self.stalled_since.or(Some(time)),
        };
        let has_stalled = self.stalled_since.is_some_and(|at| time >= at + STALL_MAX);
        let is_known_broken = self.is_broken && reachable.is_some();
        if !has_stalled && !is_known_broken {
            return None;
        }
        self.end();
        self.redial_at = time + Duration::from_millis(rng.below(REDIAL_MS_MAX));
        Some((peer, false))
    }

    /// Ends it on the sender's side. Half of the frames under way still arrive.
    pub fn end(&mut self) {
        self.peer = None;
        self.frames.truncate(self.frames.len() / 2);
    }

    /// Ends it on the receiver's side.
    pub fn reset(&mut self) {
        self.is_broken = true;
        self.frames.clear();
    }

    pub fn is_sound(&self) -> bool {
        self.peer.is_some() && !self.is_broken && self.stalled_since.is_none()
    }
}

impl SimPath {
    pub fn send(&mut self, from: MemberNumber, message: Outgoing, time: Duration, rng: &mut Rng) {
        let link = &mut self.links[usize::from(message.lane == Lane::Control)];
        if link.peer != Some(message.to) || link.is_broken {
            return;
        }
        let mut frame = message.head;
        if let Some(entry) = message.entry {
            frame.extend_from_slice(&entry.wire_header());
            for section in entry.sections() {
                frame.extend_from_slice(section);
            }
        }
        let delay = match time < self.slow_until {
            true => T / 2 * rng.below(16) as u32 / 16,
            false => Duration::from_millis(rng.below(8).saturating_sub(5)),
        };
        link.frames.push_back((time + delay, from, frame));
    }

    /// The next frame that has arrived on a lane, with its sender.
    pub fn receive(&mut self, lane: usize, time: Duration) -> Option<(MemberNumber, Vec<u8>)> {
        let waits = LANES[lane] == Lane::Entries && time < self.entries_wait_until;
        let is_open = time >= self.cut_until && !waits;
        let frames = &mut self.links[lane].frames;
        let (_, from, frame) = frames.pop_front_if(|(at, ..)| is_open && *at <= time)?;
        Some((from, frame))
    }

    /// The member that has departed, once all its frames have arrived.
    pub fn take_departed(&mut self, time: Duration) -> Option<MemberNumber> {
        let is_drained = self.links.iter().all(|link| link.frames.is_empty());
        self.departed
            .take_if(|_| is_drained && time >= self.cut_until)
    }

    pub fn is_sound(&self, time: Duration) -> bool {
        time >= self.cut_until.max(self.slow_until) && self.links.iter().all(SimLink::is_sound)
    }
}
