//! Rate limit for log lines that a peer can trigger. Suppressed lines are counted.
//!
//! Caveats: the count is written with the next line, which may come much later. If a source is
//! evicted, its count is lost.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::hash::Hash;
use std::net::{IpAddr, Ipv6Addr};

use broker::id::Millis;
use gateway::frontend::{Peer, Protocol};

/// Default number of lines in one window.
const LINES_MAX: u32 = 10;
const WINDOW_MS: u64 = 10_000;

/// Rate limit for one kind of log line.
pub struct LogThrottle {
    lines_max: u32,
    /// Start of the current window.
    window_start: Cell<Millis>,
    written: Cell<u32>,
    suppressed: Cell<u64>,
}

impl Default for LogThrottle {
    fn default() -> LogThrottle {
        LogThrottle::new(LINES_MAX)
    }
}

impl LogThrottle {
    /// Allows `lines_max` lines in ten seconds.
    pub fn new(lines_max: u32) -> LogThrottle {
        LogThrottle {
            lines_max,
            window_start: Cell::default(),
            written: Cell::default(),
            suppressed: Cell::default(),
        }
    }

    fn is_over(&self, now: Millis) -> bool {
        now.since(self.window_start.get()) >= WINDOW_MS
    }

    /// The number of lines suppressed before this one. `None`: this one is suppressed, too.
    pub fn next_line(&self, now: Millis) -> Option<u64> {
        if self.is_over(now) {
            self.window_start.set(now);
            self.written.set(0);
        }
        if self.written.get() == self.lines_max {
            self.suppressed.set(self.suppressed.get() + 1);
            return None;
        }
        self.written.set(self.written.get() + 1);
        Some(self.suppressed.take())
    }
}

/// One limit per key, so that a frequent line does not hide the others.
pub(crate) struct KeyedThrottle<K> {
    lines_max: u32,
    keys: RefCell<HashMap<K, LogThrottle>>,
    /// For all keys beyond [`KEYS_MAX`].
    others: LogThrottle,
}

/// Keys with their own limit.
const KEYS_MAX: usize = 100;

/// One limit per source, so that a client that fails repeatedly does not hide the others.
pub(crate) type SourceThrottle = KeyedThrottle<(IpAddr, Protocol)>;

impl<K: Eq + Hash> Default for KeyedThrottle<K> {
    fn default() -> KeyedThrottle<K> {
        KeyedThrottle::new(LINES_MAX)
    }
}

impl<K: Eq + Hash> KeyedThrottle<K> {
    /// Allows `lines_max` lines of each key in ten seconds.
    pub fn new(lines_max: u32) -> KeyedThrottle<K> {
        KeyedThrottle {
            lines_max,
            keys: RefCell::default(),
            others: LogThrottle::new(lines_max),
        }
    }

    /// Like [`LogThrottle::next_line`], for this key.
    pub fn next_line_of(&self, now: Millis, key: K) -> Option<u64> {
        let mut keys = self.keys.borrow_mut();
        if !keys.contains_key(&key) && keys.len() >= KEYS_MAX {
            keys.retain(|_, throttle| !throttle.is_over(now));
            if keys.len() >= KEYS_MAX {
                return self.others.next_line(now);
            }
        }
        let throttle = keys.entry(key);
        throttle
            .or_insert_with(|| LogThrottle::new(self.lines_max))
            .next_line(now)
    }
}

impl SourceThrottle {
    /// Like [`LogThrottle::next_line`], for the address and the protocol of a peer.
    pub fn next_line(&self, now: Millis, peer: &Peer) -> Option<u64> {
        self.next_line_of(now, (network(peer.remote.ip()), peer.protocol))
    }
}

/// A machine can choose the lower half of its IPv6 address freely, so only the upper half counts.
pub fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_hides_no_other_until_there_are_too_many() {
        let throttle = SourceThrottle::new(2);
        let lines = |at, remote: &str, protocol| {
            let peer = Peer {
                protocol,
                remote: format!("{remote}:1").parse().unwrap(),
                local: "10.0.0.1:1".parse().unwrap(),
            };
            let lines = (0..5).filter_map(|_| throttle.next_line(Millis(at), &peer));
            lines.collect::<Vec<_>>()
        };
        assert_eq!(lines(50_000, "10.0.0.7", Protocol::Amqp), [0, 0]);
        assert_eq!(lines(50_000, "10.0.0.7", Protocol::Openwire), [0, 0]);
        assert_eq!(lines(50_000, "10.0.0.8", Protocol::Amqp), [0, 0]);
        assert_eq!(lines(50_000, "[2001:db8::1]", Protocol::Amqp), [0, 0]);
        assert_eq!(lines(50_000, "[2001:db8::2]", Protocol::Amqp), [0; 0]);
        let many = (0..200).map(|n| lines(50_000, &format!("10.0.1.{n}"), Protocol::Amqp).len());
        assert_eq!(many.sum::<usize>(), 2 * (KEYS_MAX - 4 + 1));
        assert_eq!(lines(60_000, "10.0.2.1", Protocol::Amqp), [0, 0]);
    }

    #[test]
    fn a_window_writes_ten_lines_and_the_next_reports_the_suppressed() {
        let throttle = LogThrottle::default();
        let lines = |at, count: usize| -> Vec<u64> {
            let at = Millis(at);
            (0..count).filter_map(|_| throttle.next_line(at)).collect()
        };
        assert_eq!(lines(50_000, 3), [0; 3]);
        assert_eq!(lines(55_000, 500), [0; 7]);
        assert_eq!(lines(59_999, 1), [0; 0]);
        assert_eq!(lines(60_000, 2), [494, 0]);
    }
}
