//! The datagrams of these tests go to a port on the loopback address, not to a group.

use std::net::SocketAddrV4;
use std::path::Path;

use mio::{Events, Poll};

use super::*;

/// A broker that listens, and the group whose datagrams reach it.
struct TestGroup {
    poll: Poll,
    rules: DialRules,
    group: MulticastGroup,
    own: Discovery,
    now: Instant,
}

fn broker_at(port: u16) -> Discovery {
    let (ip, tls) = (Ipv4Addr::UNSPECIFIED.into(), None);
    Discovery {
        own_port: Some(OwnPort { ip, port, tls }),
        ..Discovery::new(&ServerConfig::default(), &[])
    }
}

impl TestGroup {
    /// The broker has the port 1, and announces it.
    fn new(settings: &str) -> TestGroup {
        let poll = Poll::new().unwrap();
        let mut socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let registered = poll
            .registry()
            .register(&mut socket, Token(0), Interest::READABLE);
        registered.unwrap();
        let port = socket.local_addr().unwrap().port();
        let group = MulticastGroup {
            address: SocketAddrV4::new(Ipv4Addr::LOCALHOST, port),
            name: "g".into(),
        };
        let mut own = broker_at(1);
        let roles = [DiscoveryRole::Announces, DiscoveryRole::Listens];
        own.set_groups(&roles.map(|role| (group.clone(), role)));
        own.listeners[0].socket = Ok(socket);
        let config = ServerConfig::parse(Path::new("troika.toml"), settings, [], []).unwrap();
        let mut rules = DialRules::default();
        rules.config = config.bridges;
        let now = Instant::now();
        TestGroup {
            poll,
            rules,
            group,
            own,
            now,
        }
    }

    /// Another broker, after its first announcement.
    fn announce(&self, mut other: Discovery) -> Discovery {
        other.set_groups(&[(self.group.clone(), DiscoveryRole::Announces)]);
        let poll = (self.poll.registry(), Token(0));
        assert!(other.advance(Instant::now(), poll, &self.rules).is_empty());
        other
    }

    fn send(&self, datagram: &str) {
        let socket = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        socket
            .send_to(datagram.as_bytes(), self.group.address)
            .unwrap();
    }

    fn advance(&mut self) -> Option<Vec<String>> {
        let poll = (self.poll.registry(), Token(0));
        let (_, peers) = self.own.advance(self.now, poll, &self.rules).pop()?;
        assert!(peers.iter().all(|peer| peer.needs_allow_list));
        Some(peers.iter().map(Endpoint::to_string).collect())
    }

    /// Reads as the reactor does, until the list of brokers changes.
    fn next_change(&mut self) -> Vec<String> {
        let mut events = Events::with_capacity(1);
        loop {
            if !self.own.is_ready {
                let limit = Some(Duration::from_secs(120));
                self.poll.poll(&mut events, limit).unwrap();
                assert!(!events.is_empty(), "a datagram arrives");
                self.own.is_ready = true;
            }
            if let Some(peers) = self.advance() {
                return peers;
            }
        }
    }
}

#[test]
fn other_brokers_are_listed_until_they_stop_or_fall_silent() {
    let mut group = TestGroup::new("bridges.allow = '127.0.0.1'");
    // Its own announcement is not listed.
    assert_eq!(group.advance(), None);
    assert_eq!(group.own.deadline(), Some(group.now + ANNOUNCE_INTERVAL));
    let second = group.announce(broker_at(2));
    assert_eq!(group.next_change(), ["127.0.0.1:2"]);
    let _third = group.announce(broker_at(3));
    assert_eq!(group.next_change(), ["127.0.0.1:2", "127.0.0.1:3"]);
    drop(second);
    assert_eq!(group.next_change(), ["127.0.0.1:3"]);
    group.now += Duration::from_secs(5);
    assert_eq!(group.advance(), Some(Vec::new()));
    assert_eq!(group.own.complaints, [""; 0]);
}

#[test]
fn brokers_outside_the_allow_list_are_ignored_and_named() {
    let mut group = TestGroup::new("bridges.allow = '127.0.0.1:2'");
    let alive = |uri: &str| format!("g.ActiveMQ-4.alive.%localhost%{uri}");
    group.send(&alive("tcp://127.0.0.1:3"));
    let padding = "x".repeat(DATAGRAM_BYTES_MAX);
    group.send(&alive(&format!("tcp://localhost:2?{padding}")));
    // More than one turn reads.
    (0..DATAGRAMS_MAX).for_each(|_| group.send("noise"));
    group.send(&alive("tcp://127.0.0.1:2?wireFormat.maxFrameSize=1"));
    assert_eq!(group.next_change(), ["127.0.0.1:2"]);
    let [complaint] = &group.own.complaints[..] else {
        panic!("{:?}", group.own.complaints);
    };
    assert!(complaint.ends_with("127.0.0.1:3: bridges.allow does not list it"));
}

#[test]
fn a_broker_without_a_port_says_why_it_is_not_announced() {
    let group = TestGroup::new("");
    let closed = group.announce(Discovery::new(&ServerConfig::default(), &[]));
    let complaints = closed.complaints.concat();
    assert!(complaints.contains("no OpenWire port"), "{complaints}");
}
