//! Further ports for relays. The system has about 28,000 source ports for each port that it dials, so a follower
//! that dials several in turn relays as many times that number.
//!
//! They are the ports behind the first one, and accept what that does. A leader may lack them, so a port that has
//! failed is skipped for a time.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use mio::Token;

use super::Links;
use crate::error::{LinkError, LinkErrorKind};
use crate::port::LinkPort;

const SKIPPED_FOR: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct RelayPorts {
    /// For each further port, when it may be dialled again.
    usable_at: Vec<Duration>,
    last_offset: u8,
}

impl RelayPorts {
    /// The offset of the port to dial. The first port is never skipped.
    pub fn next(&mut self, now: Duration) -> u8 {
        let mut later = (1..).zip(&self.usable_at).skip(self.last_offset.into());
        let usable = later.find(|(_, at)| **at <= now);
        self.last_offset = usable.map_or(0, |(offset, _)| offset);
        self.last_offset
    }

    pub fn failed(&mut self, offset: u8, why: &LinkError, now: Duration) {
        if offset > 0 && why.kind != LinkErrorKind::Busy {
            self.usable_at[usize::from(offset - 1)] = now + SKIPPED_FOR;
        }
    }
}

impl Links {
    /// Also listens at the `count` ports behind the first one, and dials those of the leader for relays. Must be
    /// called before the first [`Links::work`].
    pub fn open_relay_ports(&mut self, count: u8) -> io::Result<()> {
        assert!(self.connections.is_empty(), "their tokens would change");
        for first in &self.addresses {
            for offset in 1..=count {
                let at = SocketAddr::new(first.ip(), first.port().saturating_add(offset.into()));
                let token = Token(self.tokens.start + self.ports.len());
                let port = LinkPort::open(at, &self.addresses, &self.registry, token);
                self.ports.push(port.map_err(|error| {
                    let text = format!("cannot listen on {at} for cluster.relay_ports: {error}");
                    io::Error::new(error.kind(), text)
                })?);
            }
        }
        self.relay_ports.usable_at = vec![Duration::ZERO; count.into()];
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_take_turns_and_one_that_has_failed_is_skipped() {
        let mut ports = RelayPorts {
            usable_at: vec![Duration::ZERO; 2],
            last_offset: 0,
        };
        let dial = |ports: &mut RelayPorts, now| [0; 6].map(|_| ports.next(now));
        assert_eq!(dial(&mut ports, Duration::ZERO), [1, 2, 0, 1, 2, 0]);
        for (offset, kind) in [
            (0, LinkErrorKind::Unreachable),
            (1, LinkErrorKind::Unreachable),
            (2, LinkErrorKind::Busy),
        ] {
            ports.failed(offset, &kind.because("no"), Duration::ZERO);
        }
        assert_eq!(dial(&mut ports, SKIPPED_FOR / 2), [2, 0, 2, 0, 2, 0]);
        assert_eq!(dial(&mut ports, SKIPPED_FOR), [1, 2, 0, 1, 2, 0]);
    }
}
