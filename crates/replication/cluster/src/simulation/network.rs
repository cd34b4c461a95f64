//! The connections between machines. Each direction and lane has its own, which delivers in order.
//! While it is cut, frames wait; after 2T it ends, and they are lost.

use std::collections::VecDeque;
use std::time::Duration;

use super::T;
use super::node::{LinkInput, RECORD_BYTES_MAX, WINDOW_BYTES};
use super::world::{ClusterEvent, ReplicaWorld};
use crate::{Lane, MemberNumber, Outgoing};

pub struct SimWire {
    pub from: usize,
    pub to: usize,
    lane: Lane,
    /// The members at its ends, while it is up.
    ends: Option<(MemberNumber, MemberNumber)>,
    pub is_cut: bool,
    /// Frames, with the time of their arrival.
    frames: VecDeque<(Duration, Vec<u8>)>,
    /// Of the entries among them.
    bytes: usize,
    pub sent_frames: u64,
    pub sent_bytes: u64,
}

impl SimWire {
    pub fn all(machines: usize) -> Vec<SimWire> {
        let wire = |at: usize| SimWire {
            from: at / 2 / machines,
            to: at / 2 % machines,
            lane: [Lane::Entries, Lane::Control][at % 2],
            ends: None,
            is_cut: false,
            frames: VecDeque::new(),
            bytes: 0,
            sent_frames: 0,
            sent_bytes: 0,
        };
        (0..machines * machines * 2).map(wire).collect()
    }
}

impl ReplicaWorld {
    pub fn wire(&self, from: usize, to: usize, lane: Lane) -> usize {
        (from * self.machines.len() + to) * 2 + lane as usize
    }

    pub fn transmit(&mut self, from: usize, message: Outgoing) {
        let wires = (0..self.machines.len()).map(|to| self.wire(from, to, message.lane));
        let mut wires = wires.filter(|at| self.wires[*at].ends.is_some_and(|e| e.1 == message.to));
        // Otherwise the sender has yet to learn that the connection has ended.
        let Some(at) = wires.next() else {
            return;
        };
        let mut frame = message.head;
        if let Some(entry) = message.entry {
            frame.extend(entry.wire_header());
            entry
                .sections()
                .iter()
                .for_each(|s| frame.extend_from_slice(s));
        }
        let delay =
            Duration::from_micros(100 + self.random.below(self.delay_max.as_micros() as u64));
        let wire = &mut self.wires[at];
        let arrival = wire
            .frames
            .back()
            .map_or(self.now, |last| last.0)
            .max(self.now + delay);
        wire.sent_frames += 1;
        wire.sent_bytes += frame.len() as u64;
        wire.bytes += entry_bytes(wire.lane, &frame);
        let bytes_max = 3 * (WINDOW_BYTES + RECORD_BYTES_MAX as usize);
        assert!(
            wire.bytes <= bytes_max,
            "{} bytes are in flight",
            wire.bytes
        );
        wire.frames.push_back((arrival, frame));
        self.schedule(arrival, ClusterEvent::Arrival(at));
    }

    pub fn deliver(&mut self, at: usize) {
        let (now, wire) = (self.now, &mut self.wires[at]);
        let (to, machine) = (wire.to, &mut self.machines[wire.to]);
        let is_open = !wire.is_cut && !machine.is_paused;
        let (Some((from, _)), Some(process), true) = (wire.ends, &mut machine.process, is_open)
        else {
            return;
        };
        let before = process.inputs.len();
        while let Some((_, frame)) = wire.frames.pop_front_if(|frame| frame.0 <= now) {
            wire.bytes -= entry_bytes(wire.lane, &frame);
            process.inputs.push_back(LinkInput::Frame(from, frame));
        }
        if process.inputs.len() > before {
            self.turn(to);
        }
    }

    /// Ends a connection. Some of its frames still arrive, late, twice and out of order.
    pub fn reset(&mut self, at: usize) {
        let wire = &mut self.wires[at];
        let Some(ends) = wire.ends.take() else {
            return;
        };
        let (from, to, lane) = (wire.from, wire.to, wire.lane);
        wire.bytes = 0;
        for (_, frame) in std::mem::take(&mut wire.frames) {
            for _ in 0..self.random.below(8).saturating_sub(5) * u64::from(self.has_strays) {
                let arrival = self.now + self.up_to(T * 2);
                self.schedule(arrival, ClusterEvent::Stray(to, ends, frame.clone()));
            }
        }
        self.input(from, LinkInput::Changed(ends.1, lane, false));
        self.input(from, LinkInput::Ended(ends.1));
        if !self.wires[at].is_cut {
            self.input(to, LinkInput::Ended(ends.0));
        }
    }

    /// Ends the connections without progress, and makes the missing ones.
    pub fn dial(&mut self) {
        for at in 0..self.wires.len() {
            let wire = &self.wires[at];
            let (from, to, lane) = (wire.from, wire.to, wire.lane);
            if let Some((arrival, _)) = wire.frames.front() {
                match *arrival + T * 2 < self.now {
                    true => self.reset(at),
                    false => self.deliver(at),
                }
            } else if wire.ends.is_none() && from != to && !wire.is_cut {
                let awake = |place: usize| {
                    let machine = &self.machines[place];
                    machine.process.as_ref().filter(|_| !machine.is_paused)
                };
                let (Some(one), Some(other)) = (awake(from), awake(to)) else {
                    continue;
                };
                let (one, other) = (&one.replica, &other.replica);
                let ends = (one.number(), other.number());
                let is_known = one.peers().iter().any(|peer| peer.number == ends.1)
                    || other.peers().iter().any(|peer| peer.number == ends.0);
                if is_known && one.cluster() == other.cluster() {
                    self.wires[at].ends = Some(ends);
                    self.input(from, LinkInput::Changed(ends.1, lane, true));
                }
            }
        }
    }

    /// Cuts one direction.
    pub fn cut(&mut self, from: usize, to: usize) {
        for lane in [Lane::Entries, Lane::Control] {
            let at = self.wire(from, to, lane);
            self.wires[at].is_cut = true;
        }
    }

    pub fn isolate(&mut self, place: usize) {
        for other in 0..self.machines.len() {
            self.cut(place, other);
            self.cut(other, place);
        }
    }

    pub fn heal(&mut self) {
        self.wires.iter_mut().for_each(|wire| wire.is_cut = false);
    }
}

/// Probes and answers do not count.
fn entry_bytes(lane: Lane, frame: &[u8]) -> usize {
    frame.len().saturating_sub(64) * usize::from(lane == Lane::Entries)
}
