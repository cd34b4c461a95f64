//! The front ends of an event loop, one for each protocol at most, and one for bridges.

use broker::counters::ClientCounters;
use broker::id::{Millis, NamespaceId, SessionId};

use crate::dial::is_bridge_session;
use crate::frontend::{Context, Frontend, Protocol};
use crate::report::TrafficReport;

/// The place of the bridges' front end, after those of the protocols.
const BRIDGES: usize = 3;

/// Servers have all front ends. Tests may have fewer.
#[derive(Default)]
pub struct Frontends {
    frontends: [Option<Box<dyn Frontend>>; 4],
    namespaces: [NamespaceId; 4],
}

fn number(protocol: Protocol) -> usize {
    match protocol {
        Protocol::Amqp => 0,
        Protocol::Openwire | Protocol::Stomp => 1,
        Protocol::Rocketmq => 2,
    }
}

fn number_of_session(session: SessionId) -> Option<usize> {
    let of_client = Protocol::of(session).map(number);
    of_client.or_else(|| is_bridge_session(session).then_some(BRIDGES))
}

impl Frontends {
    /// Sets the front end of the sessions for which [`is_bridge_session`] holds. It is called with
    /// the names of the default namespace, and chooses its own.
    pub fn set_bridges(&mut self, frontend: Box<dyn Frontend>) {
        self.frontends[BRIDGES] = Some(frontend);
    }

    pub fn bridges(&mut self) -> Option<&mut dyn Frontend> {
        self.numbered(BRIDGES)
    }

    /// Sets the namespace in which a front end works. An AMQP client chooses its own.
    pub fn set_namespace(&mut self, protocol: Protocol, namespace: NamespaceId) {
        self.namespaces[number(protocol)] = namespace;
    }

    pub fn namespace(&self, protocol: Protocol) -> NamespaceId {
        self.namespaces[number(protocol)]
    }

    /// The front end of a session, and in `cx` the names of its namespace. `None` if the session
    /// belongs to the server itself.
    pub fn enter(&mut self, session: SessionId, cx: &mut Context<'_>) -> Option<&mut dyn Frontend> {
        let number = number_of_session(session)?;
        cx.names = cx.topology.scope(self.namespaces[number]);
        self.numbered(number)
    }

    /// Calls each front end with the names of its namespace.
    pub fn for_each(
        &mut self,
        cx: &mut Context<'_>,
        mut act: impl FnMut(&mut dyn Frontend, &mut Context<'_>),
    ) {
        for (frontend, namespace) in self.frontends.iter_mut().zip(self.namespaces) {
            if let Some(frontend) = frontend {
                cx.names = cx.topology.scope(namespace);
                act(&mut **frontend, cx);
            }
        }
    }

    /// The front end of a session. `None` if the session belongs to the server itself.
    pub fn of(&mut self, session: SessionId) -> Option<&mut dyn Frontend> {
        self.numbered(number_of_session(session)?)
    }

    pub fn at(&mut self, protocol: Protocol) -> Option<&mut dyn Frontend> {
        self.numbered(number(protocol))
    }

    fn numbered(&mut self, number: usize) -> Option<&mut dyn Frontend> {
        match &mut self.frontends[number] {
            Some(frontend) => Some(&mut **frontend),
            None => None,
        }
    }

    /// The messages of a protocol's clients since the start.
    pub fn counters(&mut self, protocol: Protocol) -> (ClientCounters, TrafficReport) {
        let Some(frontend) = self.at(protocol) else {
            return Default::default();
        };
        if protocol != Protocol::Stomp {
            return (frontend.counters(), frontend.traffic_report());
        }
        let ((clients, producers), deliveries) = (frontend.stomp_counters(), Vec::new());
        (
            clients,
            TrafficReport {
                producers,
                deliveries,
            },
        )
    }

    pub fn each(&mut self) -> impl Iterator<Item = &mut Box<dyn Frontend>> {
        self.frontends.iter_mut().flatten()
    }

    pub fn deadline(&self) -> Option<Millis> {
        let frontends = self.frontends.iter().flatten();
        frontends.filter_map(|frontend| frontend.deadline()).min()
    }
}

/// Those of all protocols, in the order of [`Protocol`].
impl From<[Box<dyn Frontend>; 3]> for Frontends {
    fn from(frontends: [Box<dyn Frontend>; 3]) -> Frontends {
        let [amqp, openwire, rocketmq] = frontends.map(Some);
        Frontends {
            frontends: [amqp, openwire, rocketmq, None],
            ..Frontends::default()
        }
    }
}

impl FromIterator<(Protocol, Box<dyn Frontend>)> for Frontends {
    fn from_iter<I: IntoIterator<Item = (Protocol, Box<dyn Frontend>)>>(pairs: I) -> Frontends {
        let mut frontends = Frontends::default();
        for (protocol, frontend) in pairs {
            frontends.frontends[number(protocol)] = Some(frontend);
        }
        frontends
    }
}
