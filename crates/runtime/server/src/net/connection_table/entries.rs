//! The table's entries of the [served](crate::net::served) connections.

use std::sync::Arc;
use std::time::Instant;

use broker::event::{Event, Records};
use broker::id::{NamespaceId, SessionId};
use engine::clock::instant;
use gateway::output_budget::FREE_OUTPUT_BYTES;
use gateway::served::{CoreView, WorkerReach};
use reattach::TrunkId;
use reattach::clients::{ClientEntry, ClientOrder};

use super::{ConnectionSlot, ConnectionTable};
use crate::logs::client_log::KnownClient;
use crate::net::connection::{Connection, LeftSocket, ServedEntry};
use crate::net::served::core::HostHome;
use crate::net::served::host::HostOrder;
use crate::net::served::unnoticed_bytes;
use crate::net::workers::WorkerOrder;
use crate::nodes::relay::header::RelayHeader;
use crate::nodes::relay::{RelayOrigin, RelayingMember};

impl ConnectionTable {
    #[cold]
    pub(super) fn find_reattaching(&self, session: SessionId) -> Option<ConnectionSlot> {
        self.reattaching_slots.get(&session).copied()
    }

    /// Whether its front end runs on a worker.
    pub fn is_served(&self, session: SessionId) -> bool {
        self.get(session).is_some_and(Connection::is_served)
    }

    /// The number of this node's worker that serves it.
    pub fn serving_worker(&self, session: SessionId) -> Option<usize> {
        match self.hosts.home(self.get(session)?.entry()?.host)? {
            HostHome::Own(worker) => Some(*worker),
            HostHome::Member(_) => None,
        }
    }

    /// Runs a function in place of a worker's front end, so that a test can plant a panic.
    pub fn call_at_host(&self, worker: usize, call: fn()) {
        (self.workers.trunk_end(worker).state()).order(WorkerOrder::Host(HostOrder::Call(call)));
    }

    /// Stops reading a connection until the reactor has moved it or kept it. `false`: it cannot move.
    pub(super) fn begin_move(&mut self, session: SessionId) -> bool {
        let is_admitted = self.hosts.admits_hosts();
        let has_queues = self.workers.has_threads() && self.hosts.core.is_none();
        let Some(connection) = self.of(session).filter(|it| it.may_move()) else {
            return false;
        };
        connection.is_moving = is_admitted || has_queues && !connection.is_remote();
        if !connection.is_moving {
            return false;
        }
        self.moving.push((session, instant()));
        true
    }

    /// Makes an entry of a connection, which goes on as `session`.
    pub(crate) fn make_entry(
        &mut self,
        slot: ConnectionSlot,
        session: SessionId,
        host: TrunkId,
    ) -> LeftSocket {
        let has_descriptor = self.hosts.reach(host) == WorkerReach::ThisLead;
        let connection = self.slots[slot.0 as usize].connection.as_mut();
        let connection = connection.expect("the slot has a connection");
        self.remote_count += usize::from(!has_descriptor && !connection.is_remote());
        self.served_count += 1;
        if let Some(origin) = connection.origin() {
            self.predecessors.moved(origin, session);
        }
        if std::mem::replace(&mut connection.session, session) != session {
            self.reattaching_slots.insert(session, slot);
        }
        let entry = ServedEntry::new(host, has_descriptor, connection.client_tls());
        connection.become_entry(entry)
    }

    /// Adds the entry of a client from an earlier lead. It counts for the limits of its user and its virtual host, and
    /// none of them refuses it. `None`: the entry is damaged, or is there already.
    pub(crate) fn insert_entry(
        &mut self,
        host: TrunkId,
        entry: &ClientEntry,
        member: Option<Arc<RelayingMember>>,
        (opened_at, client): (Instant, Box<KnownClient>),
    ) -> Option<ConnectionSlot> {
        let Ok(RelayHeader::Client { peer, tls, .. }) = RelayHeader::decode(&entry.origin) else {
            return None;
        };
        if self.find(entry.session).is_some() || self.hosts.home(host).is_none() {
            return None;
        }
        let (slot, _) = self.reserve();
        let served = ServedEntry::new(host, false, tls.clone());
        let mut connection = Connection::of_host(entry.session, peer, served);
        connection.relayed = member.map(|member| {
            Box::new(RelayOrigin {
                member,
                tls,
                advertised: None,
            })
        });
        self.in_namespaces.enter(&entry.namespace, u64::MAX);
        self.of_users.enter(&entry.user, u64::MAX);
        (connection.namespace, connection.user) = (Some(entry.namespace), Some(entry.user.clone()));
        (connection.opened_at, connection.client) = (opened_at, Some(client));
        self.predecessors.entered(connection.origin_as(&entry.user));
        self.slots[slot.0 as usize].connection = Some(connection);
        self.reattaching_slots.insert(entry.session, slot);
        self.count += 1;
        self.opened += 1;
        self.remote_count += 1;
        self.served_count += 1;
        Some(slot)
    }

    /// Tells the hosts what a step has changed. Then takes the events of their connections out of the list.
    pub(super) fn pass_to_hosts(
        &mut self,
        view: CoreView<'_>,
        events: &mut Vec<Event>,
        records: &dyn Records,
    ) {
        let node = view.node.expect("a core has its node");
        if let Some(facts) = self.workers.news_of_lead(node, view.alarms, events) {
            self.hosts.seal_events(false);
            self.workers.share_node(node, facts);
        }
        self.hosts.follow_lead(view, node, events);
        for (session, bytes) in self.hosts.pass(node, events, records) {
            self.expect_output(session, bytes);
        }
        if self.hosts.has_queues() {
            self.pass_to_queues(events, records);
        }
    }

    fn pass_to_queues(&mut self, events: &mut Vec<Event>, records: &dyn Records) {
        let (mut others, unnoticed) = (Vec::new(), unnoticed_bytes(&self.limits));
        for event in events.drain(..) {
            let found = event.session().and_then(|session| {
                let slot = self.find(session)?;
                let connection = self.slots[slot.0 as usize].connection.as_mut()?;
                let entry = connection.entry_mut()?;
                Some((session, slot, self.hosts.queue_mut(entry.host)?, entry))
            });
            let Some((session, slot, queue, entry)) = found else {
                others.push(event);
                continue;
            };
            let bytes = queue.push(session, event, records);
            if bytes > 0 && entry.expect_output(bytes) > unnoticed {
                queue.is_awaited = true;
                self.mark_dirty(slot);
            }
        }
        events.append(&mut others);
    }

    /// What is on its way to a host counts as unsent.
    pub(crate) fn expect_output(&mut self, session: SessionId, bytes: usize) {
        self.change_output(session, |entry| entry.expect_output(bytes));
    }

    /// `change` returns the unsent bytes by which the next flush may have to pause or resume it.
    pub(crate) fn change_output(
        &mut self,
        session: SessionId,
        change: impl FnOnce(&mut ServedEntry) -> usize,
    ) {
        let unnoticed = unnoticed_bytes(&self.limits);
        if let Some(slot) = self.find(session)
            && let Some(entry) = self.at(slot).and_then(Connection::entry_mut)
            && change(entry) > unnoticed
        {
            self.mark_dirty(slot);
        }
    }

    /// A host does not report little output by itself, even if it is written. With `is_stuck`, it is asked in any case,
    /// and tries to write.
    pub(super) fn ask_for_progress(&mut self, session: SessionId, is_stuck: bool) {
        if let Some(connection) = self.of(session)
            && (is_stuck || connection.unsent() <= FREE_OUTPUT_BYTES)
            && let Some(entry) = connection.entry_mut()
            && entry.ask(is_stuck)
        {
            let host = entry.host;
            self.hosts.order(host, ClientOrder::Flush(session));
        }
    }

    /// Tells the hosts, now and when they come.
    pub fn set_tracing(&mut self, namespace: NamespaceId, is_on: bool) {
        self.hosts.set_tracing(namespace, is_on);
    }
}
