//! The TCP connections of trunks between two machines.

use std::collections::VecDeque;
use std::time::Duration;

use server::testing::{MemorySocket, SocketPeer, TrunkTap};
use store::Rng;

use super::ServedScenario;

pub(super) struct SimWire {
    to_core: WireWay,
    to_worker: WireWay,
    /// Nothing arrives before, while newer wires work.
    stalled_until: Duration,
}

struct WireWay {
    from: usize,
    to: usize,
    source: SocketPeer,
    sink: SocketPeer,
    tap: TrunkTap,
    /// Otherwise, the tap only looks.
    is_tampered: bool,
    /// With their times of arrival.
    bytes: VecDeque<(Duration, Vec<u8>)>,
    /// No further bytes of the source will arrive.
    is_broken: bool,
    is_over: bool,
}

impl SimWire {
    /// Returns it with the sockets of the worker and of the core.
    pub fn new(
        (worker, core): (usize, usize),
        buffer_bytes: usize,
        is_tampered: bool,
    ) -> (SimWire, [MemorySocket; 2]) {
        let [(at_worker, one), (at_core, other)] = [buffer_bytes; 2].map(MemorySocket::new);
        let way = |from, to, source: &SocketPeer, sink: &SocketPeer| WireWay {
            from,
            to,
            source: source.clone(),
            sink: sink.clone(),
            tap: TrunkTap::default(),
            is_tampered,
            bytes: VecDeque::new(),
            is_broken: false,
            is_over: false,
        };
        let wire = SimWire {
            to_core: way(worker, core, &one, &other),
            to_worker: way(core, worker, &other, &one),
            stalled_until: Duration::ZERO,
        };
        (wire, [at_worker, at_core])
    }
}

impl WireWay {
    /// A machine that fails loses a part of what it has written.
    fn tear(&mut self, rng: &mut Rng) {
        let kept = rng.below(self.bytes.len() as u64 + 1) * rng.below(2);
        self.bytes.truncate(kept as usize);
        self.is_broken = true;
    }

    /// Takes nothing while the receiver's buffer is full.
    fn take(&mut self, time: Duration, arrival: Duration, change: impl FnMut(Vec<u8>) -> Vec<u8>) {
        if !self.is_broken && self.bytes.front().is_none_or(|(at, _)| *at >= time) {
            let sent = self.source.receive(usize::MAX);
            let changed = self.tap.pass(&sent, change);
            let bytes = if self.is_tampered { changed } else { sent };
            self.bytes
                .extend((!bytes.is_empty()).then_some((arrival, bytes)));
            self.is_broken = self.source.is_ended();
        }
    }

    fn deliver(&mut self, time: Duration) {
        while let Some((_, bytes)) = self.bytes.front_mut().filter(|(at, _)| *at <= time) {
            bytes.drain(..self.sink.send(bytes));
            if self.bytes.pop_front_if(|(_, it)| it.is_empty()).is_none() {
                break;
            }
        }
        let has_no_receiver = self.sink.is_ended();
        if self.is_broken && (self.bytes.is_empty() || has_no_receiver) && !self.is_over {
            self.is_over = true;
            self.sink.close(true);
        }
    }
}

impl ServedScenario {
    pub(super) fn is_passable(&self, from: usize, to: usize) -> bool {
        self.cluster.time >= self.cluster.network.0[from][to].cut_until
    }

    /// Breaks the trunks of a machine's workers, and with `as_leader` also those that others have dialled.
    pub(super) fn break_trunks(&mut self, at: usize, as_leader: bool) {
        for SimWire {
            to_core, to_worker, ..
        } in &mut self.wires
        {
            if to_core.from == at || as_leader && to_core.to == at {
                to_core.tear(&mut self.rng);
                to_worker.tear(&mut self.rng);
            }
        }
    }

    /// The present links of a machine's workers lose all packets for this long.
    pub(super) fn stall_trunks(&mut self, at: usize, length: Duration) {
        for wire in self.wires.iter_mut().filter(|it| it.to_core.from == at) {
            wire.stalled_until = self.cluster.time + length;
        }
    }

    pub(super) fn run_wires(&mut self) {
        let (time, omitted) = (self.cluster.time, self.omitted);
        let mut wires = std::mem::take(&mut self.wires);
        for wire in &mut wires {
            let at = wire.to_core.from;
            let (tampering, sent) = (&mut self.members[at].tampering, &mut self.sent[at]);
            let delay = Duration::from_millis(self.rng.below(4));
            wire.to_core.take(time, time + delay, |frame| {
                sent.count(&frame);
                tampering.toward_core(frame, omitted, &mut self.requeues)
            });
            let delay = self.delay_max * self.rng.below(17) as u32 / 16;
            (wire.to_worker).take(time, time + delay, |it| {
                tampering.toward_worker(it, omitted)
            });
            for way in [&mut wire.to_core, &mut wire.to_worker] {
                if self.is_passable(way.from, way.to) && time >= wire.stalled_until {
                    way.deliver(time);
                }
            }
        }
        wires.retain(|it| !it.to_core.is_over || !it.to_worker.is_over);
        self.wires = wires;
    }
}
