//! A [`LineFrontend`] with logins and planted bugs.
//!
//! ```text
//! LOGIN name     → OK, DENIED
//! PANIC place    panic in `received`, or in the next call of that method
//! ```
//!
//! The planted bug of `tick` returns in every lead if the queue `haunted` exists.

use std::sync::Arc;

use broker::counters::ClientCounters;
use broker::event::Event;
use broker::id::{Millis, SessionId};
use broker::topology::TopologyFact;
use gateway::access::Credentials;
use gateway::clock::Clocks;
use gateway::frontend::{Context, Frontend, FrontendHooks, Peer, Protocol};
use gateway::operated::OperatedFrontend;
use gateway::report::TrafficReport;

use crate::line_frontend::{FrontendProbe, LineFrontend};

pub struct PlantedFrontend {
    lines: LineFrontend,
    /// Of the last connection.
    peer: Option<Peer>,
    armed: String,
}

/// Only that of AMQP has bugs.
pub fn planted(probe: &FrontendProbe) -> [Box<dyn Frontend>; 3] {
    let mut frontends = crate::frontends(probe);
    frontends[0] = Box::new(PlantedFrontend {
        lines: LineFrontend::new(probe.clone()),
        peer: None,
        armed: String::new(),
    });
    frontends
}

impl PlantedFrontend {
    fn reach(&self, place: &str) {
        assert!(self.armed != place, "the planted bug in {place}");
    }

    fn log_in(&self, session: SessionId, name: &str, cx: &mut Context<'_>) -> &'static [u8] {
        let credentials = Credentials::Verified { name };
        match cx.access.authenticate(&self.peer.unwrap(), credentials) {
            Ok(_)
                if cx
                    .connections
                    .core_mut()
                    .set_user(session, &Arc::from(name), u64::MAX) =>
            {
                b"OK\n"
            }
            Ok(_) | Err(_) => b"DENIED\n",
        }
    }
}

impl OperatedFrontend for PlantedFrontend {
    fn counters(&self, _protocol: Protocol) -> (ClientCounters, TrafficReport) {
        self.reach("counters");
        Default::default()
    }
}

impl FrontendHooks for PlantedFrontend {}

impl Frontend for PlantedFrontend {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        self.peer = Some(peer);
        self.lines.opened(session, peer, cx);
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let mut consumed = 0;
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            match str::from_utf8(line)
                .unwrap()
                .strip_suffix('\n')
                .and_then(|it| it.split_once(' '))
            {
                Some(("LOGIN", name)) => {
                    let answer = self.log_in(session, name, cx);
                    cx.connections.out(session).extend_from_slice(answer);
                }
                Some(("PANIC", place)) => {
                    self.armed = place.into();
                    cx.connections.out(session).extend_from_slice(b"ARMED\n");
                    self.reach("received");
                }
                _ if self.lines.received(session, line, cx) == 0 => break,
                _ => {}
            }
            consumed += line.len();
        }
        consumed
    }

    fn event(&mut self, event: Event, cx: &mut Context<'_>) {
        self.reach("event");
        self.lines.event(event, cx);
    }

    fn topology_changed(&mut self, _fact: &TopologyFact, _cx: &mut Context<'_>) {
        self.reach("topology_changed");
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.reach("closed");
        self.lines.closed(session, cx);
    }

    fn tick(&mut self, _cx: &mut Context<'_>) {
        self.reach("tick");
    }

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        self.reach("deadline");
        (self.armed == "tick").then_some(Millis(0))
    }

    fn finish(&mut self, cx: &mut Context<'_>) {
        self.reach("finish");
        if cx.names.queue("haunted").is_some() {
            self.armed = "tick".into();
        }
    }

    fn stopping(&mut self, _cx: &mut Context<'_>) {
        self.reach("stopping");
    }
}
