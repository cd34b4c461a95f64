//! A front end for tests that dials. The client that has connected last gives the orders, and is told
//! what happens. It names each dial.
//!
//! ```text
//! DIAL n host port option…   → OPENED n, or FAILED n kind: reason
//! CHECK host port option…    → ALLOWED, or the reason
//! SEND n text                sends a line → GOT n line, for each line of the peer
//! FILL n bytes               sends a line of this length → FILLED
//! CLOSE n                    → CLOSED n, with the reason if the server has ended it
//! PING                       → PONG
//! ```
//!
//! The options are `listed` (needs the allow-list), `tls`, and with TLS `unverified`, `ca=FILE`,
//! `certificate=FILE`, `key=FILE` and `name=NAME`.

use std::collections::HashMap;

use broker::event::Event;
use broker::id::{Millis, SessionId};
use broker::topology::TopologyFact;
use gateway::clock::Clocks;
use gateway::dial::{DialFailure, Dialler, Endpoint};
use gateway::frontend::{Alarms, CloseMode, Context, Frontend, FrontendHooks, Peer, Protocol};
use gateway::operated::OperatedFrontend;

/// It must be the AMQP front end.
#[derive(Default)]
pub struct DialFrontend {
    client: Option<SessionId>,
    names: HashMap<SessionId, String>,
}

fn endpoint(words: &[&str]) -> Endpoint {
    let mut endpoint = Endpoint::new(Protocol::Amqp, words[0], words[1].parse().unwrap());
    for option in &words[2..] {
        if *option == "listed" {
            endpoint.needs_allow_list = true;
            continue;
        }
        let tls = endpoint.tls.get_or_insert_default();
        match option.split_once('=').unwrap_or((option, "")) {
            ("tls", _) => {}
            ("unverified", _) => tls.skips_verification = true,
            ("ca", file) => tls.ca_file = Some(file.into()),
            ("certificate", file) => tls.certificate_file = Some(file.into()),
            ("key", file) => tls.key_file = Some(file.into()),
            ("name", name) => tls.server_name = Some(name.into()),
            _ => panic!("unknown option {option}"),
        }
    }
    endpoint
}

fn send(session: SessionId, line: &str, cx: &mut Context<'_>) {
    let out = cx.connections.out(session);
    out.extend_from_slice(line.as_bytes());
    out.push(b'\n');
}

impl DialFrontend {
    fn tell(&self, line: &str, cx: &mut Context<'_>) {
        send(self.client.expect("a client"), line.trim_end(), cx);
    }

    fn session(&self, name: &str) -> SessionId {
        let mut names = self.names.iter();
        *names.find(|(_, it)| *it == name).expect("a dial").0
    }

    fn obey(&mut self, line: &str, cx: &mut Context<'_>) {
        match Vec::from_iter(line.split(' '))[..] {
            ["DIAL", name, ref rest @ ..] => {
                let dialler = Dialler::Frontend(Protocol::Amqp);
                let session = cx.connections.core_mut().dial(dialler, &endpoint(rest));
                assert!(self.names.insert(session, name.into()).is_none());
            }
            ["CHECK", ref rest @ ..] => match cx.connections.core().check_dial(&endpoint(rest)) {
                Ok(()) => self.tell("ALLOWED", cx),
                Err(failure) => self.tell(&failure.reason, cx),
            },
            ["SEND", name, ref text @ ..] => send(self.session(name), &text.join(" "), cx),
            ["FILL", name, bytes] => {
                send(self.session(name), &"x".repeat(bytes.parse().unwrap()), cx);
                self.tell("FILLED", cx);
            }
            ["CLOSE", name] => cx.connections.close(self.session(name), CloseMode::Now),
            ["PING"] => self.tell("PONG", cx),
            _ => panic!("unknown order {line}"),
        }
    }
}

impl OperatedFrontend for DialFrontend {}

impl FrontendHooks for DialFrontend {
    fn dial_failed(&mut self, session: SessionId, failure: DialFailure, cx: &mut Context<'_>) {
        let name = self.names.remove(&session).expect("a dial ends once");
        self.tell(&format!("FAILED {name} {:?}: {failure}", failure.kind), cx);
    }
}

impl Frontend for DialFrontend {
    fn opened(&mut self, session: SessionId, _peer: Peer, cx: &mut Context<'_>) {
        match self.names.get(&session) {
            Some(name) => self.tell(&format!("OPENED {name}"), cx),
            None => {
                cx.connections.core_mut().set_authenticated(session);
                self.client = Some(session);
            }
        }
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        // Unlike `rposition`, this search is fast in an unoptimized build.
        if !bytes.contains(&b'\n') {
            return 0;
        }
        let end = bytes.iter().rposition(|byte| *byte == b'\n');
        let whole = &bytes[..end.map_or(0, |end| end + 1)];
        for line in str::from_utf8(whole).unwrap().lines() {
            match self.names.get(&session) {
                Some(name) => self.tell(&format!("GOT {name} {line}"), cx),
                None => self.obey(line, cx),
            }
        }
        whole.len()
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        if let Some(name) = self.names.remove(&session) {
            let reason = cx
                .connections
                .core()
                .loss_reason(session)
                .unwrap_or_default();
            self.tell(&format!("CLOSED {name} {reason}"), cx);
        }
    }

    fn event(&mut self, event: Event, _cx: &mut Context<'_>) {
        panic!("unexpected {event:?}");
    }

    fn topology_changed(&mut self, _fact: &TopologyFact, _cx: &mut Context<'_>) {}

    fn tick(&mut self, _cx: &mut Context<'_>) {}

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        None
    }

    fn finish(&mut self, _cx: &mut Context<'_>) {}

    fn alarms_changed(&mut self, _alarms: Alarms, _cx: &mut Context<'_>) {}

    fn stopping(&mut self, _cx: &mut Context<'_>) {}
}
