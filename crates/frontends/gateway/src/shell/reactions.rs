//! The one [`Frontend`] of all protocols: which connections each call of the event loop concerns.

use std::sync::Arc;

use broker::command_batch::Command;
use broker::event::Event;
use broker::id::{Millis, NamespaceId, SessionId};
use broker::shared_table::{SharedTable, TableReport};
use broker::topology::{Topology, TopologyFact};
use broker::work::{TURN, cost};

use super::evictions::{Eviction, close_if_evicted, close_some};
use super::{CloseReason, Connection, Input, Service, Signal};
use crate::access::{ANONYMOUS, Denied, User, locked_out, user_with_changed_rights};
use crate::client_memory::BufferedBytes;
use crate::clock::Clocks;
use crate::frontend::{Alarms, Context, Frontend, Peer};
use crate::report::ConsumerReport;

const LOGIN_NEEDED: &str = "clients need credentials now";

impl<S: Service> Frontend for S {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        self.accept(session, peer, cx);
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        close_if_evicted(self, session, cx);
        let consumed = self.read(session, Input(bytes), cx);
        self.follow_up(cx);
        consumed.unwrap_or(bytes.len())
    }

    fn user_of(&self, session: SessionId) -> Option<&Arc<str>> {
        self.shell().get(session)?.user()
    }

    fn event(&mut self, event: Event, cx: &mut Context<'_>) {
        if let Some(session) = event.session() {
            close_if_evicted(self, session, cx);
            self.on_event(session, event, cx);
            self.follow_up(cx);
        }
    }

    fn take_run(&mut self, session: SessionId, events: &[Event], cx: &mut Context<'_>) -> usize {
        close_if_evicted(self, session, cx);
        let taken = self.on_run(session, events, cx);
        self.follow_up(cx);
        taken
    }

    fn showed_life(&mut self, session: SessionId, cx: &mut Context<'_>) {
        send(self, session, Signal::ShowedLife, cx);
    }

    fn login_finished(&mut self, id: SessionId, user: Result<User, Denied>, cx: &mut Context<'_>) {
        send(self, id, Signal::LoginFinished(user), cx);
    }

    fn rights_decided(&mut self, session: SessionId, cx: &mut Context<'_>) {
        send(self, session, Signal::RightsDecided, cx);
    }

    fn rate_granted(&mut self, session: SessionId, cx: &mut Context<'_>) {
        send(self, session, Signal::Unblocked, cx);
    }

    fn decisions_expired(&mut self, session: SessionId) {
        self.shell_mut().indexes.unreviewed.add_connection(session);
    }

    fn admission_changed(&mut self) {
        for session in self.shell().sessions(|_| true) {
            self.shell_mut().indexes.unreviewed.add_connection(session);
        }
    }

    fn grants_expired(&mut self, session: SessionId, cx: &mut Context<'_>) {
        Eviction::Expired.begin(self, &[session], cx);
    }

    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.close_all(&[session], CloseReason::Operator(reason), cx);
    }

    fn dismiss(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.close_all(&[session], CloseReason::Dismissed(reason), cx);
    }

    fn buffered_bytes(&self, session: SessionId) -> BufferedBytes {
        let own = self.shell().get(session).map(Connection::buffered_bytes);
        let mut bytes = own.unwrap_or_default();
        bytes.kept += self.shared_bytes(session);
        bytes
    }

    fn state_bytes(&self, session: SessionId) -> usize {
        self.shell()
            .get(session)
            .map_or(0, |it| size_of_val(it) + it.state_bytes())
    }

    fn has_waiting_sends(&self, session: SessionId) -> bool {
        let connection = self.shell().get(session);
        connection.is_some_and(Connection::has_waiting_sends)
    }

    fn begin_charging(&mut self, topology: &Topology) {
        self.charge_tables(topology);
    }

    fn evict(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.close_all(&[session], CloseReason::Memory(reason), cx);
    }

    fn stopping(&mut self, cx: &mut Context<'_>) {
        self.shell_mut().state.is_stopping = true;
        self.on_stop(cx);
        self.close_all(&self.shell().sessions(|_| true), CloseReason::Stopping, cx);
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        close_if_evicted(self, session, cx);
        self.shell_mut().socket_closed(session);
        send(self, session, Signal::Closed, cx);
    }

    fn topology_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        self.on_topology(fact, cx);
        self.follow_up(cx);
        if let TopologyFact::NamespaceClosed { id } = fact {
            let sessions = self.sessions_in(*id, cx);
            Eviction::VhostDeleted.begin(self, &sessions, cx);
        } else if let Some((user, state)) = locked_out(fact) {
            let sessions = self.sessions_of(user);
            Eviction::LockedOut(user.into(), state).begin(self, &sessions, cx);
        } else if let Some(user) = user_with_changed_rights(fact) {
            let indexes = &mut self.shell_mut().indexes;
            indexes.unreviewed.add_user(user, &indexes.users);
            // The first user who can sign ends the trust in the clients of a proxy.
            if matches!(fact, TopologyFact::UserSet(it) if it.signing_secret.is_some()) {
                (indexes.unreviewed).add_user(&ANONYMOUS.into(), &indexes.users);
            }
        }
    }

    fn alarms_changed(&mut self, alarms: Alarms, cx: &mut Context<'_>) {
        let before = std::mem::replace(&mut self.shell_mut().state.alarms, alarms);
        let (full, own) = (cx.topology.full_namespaces(), cx.names.namespace());
        let state = &mut self.shell_mut().state;
        state.has_blocked_publishers = !cx.topology.blocked_publishers().is_empty();
        state.full = (!full.is_empty() || state.has_blocked_publishers).then(|| Arc::clone(full));
        self.on_alarms(before, cx);
        if alarms.any() {
            return;
        }
        for session in std::mem::take(&mut self.shell_mut().indexes.blocked) {
            let namespace = self.shell().get(session).and_then(Connection::namespace);
            if full.contains(&namespace.unwrap_or(own)) || cx.is_blocked_publisher(session) {
                self.shell_mut().indexes.blocked.insert(session);
            } else {
                send(self, session, Signal::Unblocked, cx);
            }
        }
    }

    fn tick(&mut self, cx: &mut Context<'_>) {
        close_some(self, cx);
        self.on_tick(cx);
        self.follow_up(cx);
        let work = cx.topology.work();
        let share = work.share_of(TURN);
        while !work.has_used(share) {
            let indexes = &mut self.shell_mut().indexes;
            if let Some(&(at, session)) = indexes.timers.first()
                && at <= cx.steady_now()
            {
                send(self, session, Signal::Timer, cx);
                let is_moved = || !self.shell().indexes.timers.contains(&(at, session));
                debug_assert!(at == cx.steady_now() || is_moved(), "a timer stays due");
            } else if let Some(session) = indexes.unreviewed.take_next(&indexes.users) {
                let connection = self.shell_mut().get_mut(session);
                let signal = match connection.is_none_or(|it| it.keeps_login(cx)) {
                    true => Signal::RightsChanged,
                    false => Signal::Close(CloseReason::Operator(LOGIN_NEEDED)),
                };
                send(self, session, signal, cx);
            } else {
                break;
            }
            work.charge(cost::WRITE);
        }
    }

    fn deadline(&self, clocks: Clocks) -> Option<Millis> {
        let indexes = &self.shell().indexes;
        if !indexes.unreviewed.is_empty() || !indexes.evicted.is_empty() {
            return Some(Millis(0));
        }
        let timer = indexes.timers.first().map(|(at, _)| *at);
        clocks.earliest(timer, self.next_tick(clocks))
    }

    fn finish(&mut self, cx: &mut Context<'_>) {
        self.before_batch_end(cx);
        self.finish_connections(cx);
        self.after_batch_end(cx);
    }

    fn take_log_lines(&mut self) -> Vec<String> {
        let mut lines = std::mem::take(&mut self.shell_mut().state.log_lines);
        self.drain_log(&mut lines);
        lines
    }

    fn set_tracing(&mut self, namespace: NamespaceId, is_on: bool) {
        let traced = &mut self.shell_mut().state.traced;
        if is_on {
            traced.insert(namespace);
        } else {
            traced.remove(&namespace);
        }
    }

    fn is_tracing(&self, namespace: NamespaceId) -> bool {
        self.shell().state.traced.contains(&namespace)
    }

    fn table_reports(&self, topology: &Topology) -> Vec<TableReport> {
        let tables = S::TABLES.iter();
        Vec::from_iter(tables.map(|table| table.report((table.usage)(self, topology))))
    }

    fn free_table(&mut self, table: &str, user: &str, cx: &mut Context<'_>) -> Vec<Command> {
        SharedTable::freeing(S::TABLES, table).map_or_else(Vec::new, |free| free(self, user, cx))
    }

    fn consumer_reports(&self, id: SessionId, skipped: usize, max: usize) -> Vec<ConsumerReport> {
        let reports = self.shell().get(id).map(Connection::consumer_reports);
        reports.map_or_else(Vec::new, |all| all.skip(skipped).take(max).collect())
    }
}

fn send(service: &mut impl Service, session: SessionId, signal: Signal<'_>, cx: &mut Context<'_>) {
    close_if_evicted(service, session, cx);
    service.on_signal(session, signal, cx);
    service.follow_up(cx);
}
