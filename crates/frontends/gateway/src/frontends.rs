//! The front ends of an event loop, one for each protocol at most, and one for bridges.

use std::cell::Cell;

use broker::counters::ClientCounters;
use broker::id::{Millis, NamespaceId, SessionId};

use crate::clock::Clocks;
use crate::frontend::{Context, Frontend, FrontendKind, Protocol};
use crate::frontend_call::{BatchSenders, FrontendCall};
use crate::report::TrafficReport;

/// MQTT comes last, because its wills precede the messages that the others have added to the batch.
const FINISH_ORDER: [FrontendKind; FrontendKind::ALL.len()] = [
    FrontendKind::Amqp,
    FrontendKind::Openwire,
    FrontendKind::Rocketmq,
    FrontendKind::Amqp10,
    FrontendKind::Stream,
    FrontendKind::Bridges,
    FrontendKind::Mqtt,
];

/// Servers have all front ends. Tests may have fewer.
#[derive(Default)]
pub struct Frontends {
    /// In the order of [`FrontendKind`].
    frontends: [Option<Box<dyn Frontend>>; FrontendKind::ALL.len()],
    namespaces: [NamespaceId; FrontendKind::ALL.len()],
    call: Cell<Option<FrontendCall>>,
    /// A front end that is handed out counts as called: see `EventLoop::lend_frontends`.
    pub(crate) is_lending: bool,
    pub(crate) senders: BatchSenders,
    /// The call ends the batch of `senders`.
    is_finishing: bool,
}

fn number(protocol: Protocol) -> usize {
    FrontendKind::of_protocol(protocol) as usize
}

impl Frontends {
    /// Adds a front end. It is called with the names of `namespace`, unless it chooses its own.
    pub fn insert(
        &mut self,
        kind: FrontendKind,
        frontend: Box<dyn Frontend>,
        namespace: NamespaceId,
    ) {
        self.frontends[kind as usize] = Some(frontend);
        self.namespaces[kind as usize] = namespace;
    }

    pub fn bridges(&mut self) -> Option<&mut dyn Frontend> {
        self.lend(FrontendKind::Bridges, None)
    }

    /// The front end must have no connection.
    pub fn remove(&mut self, frontend: FrontendKind) {
        self.frontends[frontend as usize] = None;
    }

    /// Sets the namespace in which a front end works. An AMQP client chooses its own.
    pub fn set_namespace(&mut self, protocol: Protocol, namespace: NamespaceId) {
        self.namespaces[number(protocol)] = namespace;
    }

    pub fn namespace(&self, protocol: Protocol) -> NamespaceId {
        self.namespaces[number(protocol)]
    }

    /// After a panic: the call that it has interrupted. `None`: it has not come from a front end.
    pub fn unfinished_call(&self) -> Option<FrontendCall> {
        let mut call = self.call.get()?;
        if self.is_finishing {
            call.session = self.senders.only_of(call.frontend);
        }
        Some(call)
    }

    /// Must follow [`Frontends::enter`] and [`Frontends::for_each`].
    #[inline]
    pub(crate) fn end_call(&self) {
        self.call.set(None);
    }

    /// The front end of a session, and in `cx` the names of its namespace. `None` if the session
    /// belongs to the server itself.
    pub(crate) fn enter(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
    ) -> Option<&mut dyn Frontend> {
        let Some(frontend) = FrontendKind::of_session(session) else {
            self.end_call();
            return None;
        };
        cx.names = cx.topology.scope(self.namespaces[frontend as usize]);
        let session = Some(session);
        self.call.set(Some(FrontendCall { frontend, session }));
        self.of_kind(frontend)
    }

    /// Calls each front end with the names of its namespace.
    pub(crate) fn for_each(
        &mut self,
        cx: &mut Context<'_>,
        act: impl FnMut(&mut dyn Frontend, &mut Context<'_>),
    ) {
        self.for_each_of(FrontendKind::ALL, cx, act);
    }

    #[inline]
    fn for_each_of(
        &mut self,
        kinds: [FrontendKind; FrontendKind::ALL.len()],
        cx: &mut Context<'_>,
        mut act: impl FnMut(&mut dyn Frontend, &mut Context<'_>),
    ) {
        for kind in kinds {
            if let Some(frontend) = &mut self.frontends[kind as usize] {
                cx.names = cx.topology.scope(self.namespaces[kind as usize]);
                self.call.set(for_all_sessions(kind));
                act(&mut **frontend, cx);
            }
        }
    }

    /// Ends a command batch.
    pub(crate) fn finish(&mut self, cx: &mut Context<'_>) {
        self.is_finishing = true;
        self.for_each_of(FINISH_ORDER, cx, |frontend, cx| frontend.finish(cx));
        (self.is_finishing, self.senders) = (false, BatchSenders::Nobody);
    }

    /// The front end of a session. `None` if the session belongs to the server itself.
    pub fn of(&mut self, session: SessionId) -> Option<&mut dyn Frontend> {
        self.lend(FrontendKind::of_session(session)?, Some(session))
    }

    /// For a question that cannot panic.
    #[inline]
    pub(crate) fn serving(&self, session: SessionId) -> Option<&dyn Frontend> {
        self.frontends[FrontendKind::of_session(session)? as usize].as_deref()
    }

    pub fn at(&mut self, protocol: Protocol) -> Option<&mut dyn Frontend> {
        self.lend(FrontendKind::of_protocol(protocol), None)
    }

    fn lend(
        &mut self,
        frontend: FrontendKind,
        session: Option<SessionId>,
    ) -> Option<&mut dyn Frontend> {
        if self.is_lending && self.frontends[frontend as usize].is_some() {
            self.call.set(Some(FrontendCall { frontend, session }));
        }
        self.of_kind(frontend)
    }

    fn of_kind(&mut self, frontend: FrontendKind) -> Option<&mut dyn Frontend> {
        match &mut self.frontends[frontend as usize] {
            Some(frontend) => Some(&mut **frontend),
            None => None,
        }
    }

    /// The messages of a protocol's clients since the start.
    pub fn counters(&mut self, protocol: Protocol) -> (ClientCounters, TrafficReport) {
        let counters = self.at(protocol).map(|it| it.counters(protocol));
        let (mut clients, mut traffic) = counters.unwrap_or_default();
        // Each dialect has a front end.
        if protocol == Protocol::Stomp
            && let Some(other) = self.at(Protocol::Amqp)
        {
            let (more_clients, more_traffic) = other.counters(protocol);
            clients.add(&more_clients);
            traffic.add_producers(&more_traffic.producers);
        }
        (clients, traffic)
    }

    pub fn each(&mut self) -> impl Iterator<Item = &mut Box<dyn Frontend>> {
        let call = self.is_lending.then_some(&self.call);
        let all = self.frontends.iter_mut().zip(FrontendKind::ALL);
        all.filter_map(move |(frontend, kind)| {
            let frontend = frontend.as_mut()?;
            call.inspect(|call| call.set(for_all_sessions(kind)));
            Some(frontend)
        })
    }

    pub fn deadline(&self, clocks: Clocks) -> Option<Millis> {
        let all = self.frontends.iter().zip(FrontendKind::ALL);
        let deadlines = all.filter_map(|(frontend, kind)| {
            self.call.set(for_all_sessions(kind));
            frontend.as_ref()?.deadline(clocks)
        });
        let deadline = deadlines.min();
        self.end_call();
        deadline
    }
}

#[inline]
fn for_all_sessions(frontend: FrontendKind) -> Option<FrontendCall> {
    let session = None;
    Some(FrontendCall { frontend, session })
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
