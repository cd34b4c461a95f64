//! What a lead does for the hosts of all members that reattach: it waits for them, executes their batches, takes the
//! entries of their clients, and lets them finish before a handover.

use std::time::Duration;

use broker::id::{ReactorId, SessionId};
use broker::memory::MemoryKind;
use broker::topology::name_of_user;
use cluster::{MemberNumber, Replica};
use engine::EngineError;
use engine::clock::{instant, since_boot};
use reattach::clients::ClientEntry;
use reattach::{CoreTrunks, TrunkId};
use store::LogIndex;

use super::{HostHome, HostReadiness, HostReports, Moving};
use crate::logs::client_log::KnownClient;
use crate::net::owner::TableOwner;
use crate::nodes::relay::header::RelayHeader;

/// It gives the commands about workers.
const OWN_SESSION: SessionId = SessionId::new(0, ReactorId::SINGLE, SessionId::NUMBER_MAX);
/// The memory for a client of another member.
const ENTRY_BYTES: u64 = 1 << 10;

impl<O: TableOwner> Gathering for O {}

pub(crate) trait Gathering: TableOwner {
    /// When a lead is set up, before its first client. Only the leader's topology has routing rules.
    fn begin_gathering(&mut self) {
        let Some((timeouts, relays)) = self.standing().timeouts.zip(self.parts().relays) else {
            return;
        };
        relays.differing.clear();
        let (engine, table) = self.engine_and_table();
        let node = engine.node();
        let times = (timeouts.election, timeouts.absence);
        let mut core = (node.admits_workers())
            .then(|| CoreTrunks::new(node, OWN_SESSION, times, since_boot()));
        let admits = core.is_some() && !node.topology().has_rules();
        if let Some(core) = core.as_mut().filter(|_| !admits) {
            tracing::info!(
                "AMQP connections end with this lead, because [activemq] has rules that route messages"
            );
            (core.awaited_members().into_iter()).for_each(|it| core.lose_member(it));
        }
        let outbox_bytes = table.limits().outbox_bytes;
        table.hosts.prepare(node.topology(), outbox_bytes);
        table.hosts.begin(core, admits);
        if admits {
            (self.engine()).with_replica(|replica, _| replica.defer_handovers());
        }
    }

    /// Once per turn, in every role.
    fn keep_hosts(&mut self) {
        if let Some(mut core) = self.table().hosts.core.take() {
            let own = self.engine().replica().map(|it| it.number().0);
            for member in core.awaited_members() {
                if Some(member) != own && self.is_absent(member) {
                    core.lose_member(member);
                }
            }
            let (engine, now) = (self.engine(), since_boot());
            if !engine.replica().is_some_and(Replica::is_handing_over) {
                core.end_drain();
            } else {
                core.drain(now);
                if !core.is_open() || core.is_drained(now) {
                    engine.with_replica(|replica, _| replica.allow_handover());
                }
            }
            self.table().hosts.core = Some(core);
        }
        self.end_lost_hosts();
    }

    /// The frames of a host wait while a step would drop them, and like sockets while the disk is behind.
    fn takes_batches(&mut self) -> bool {
        let is_open = self.table().hosts.core.as_ref().map(|it| it.is_open());
        is_open.is_some_and(|it| !it || !self.disk_is_behind()) && self.engine().may_decide()
    }

    fn hosts_timeout(&mut self) -> Option<Duration> {
        let takes_batches = self.takes_batches();
        let (engine, table) = self.engine_and_table();
        let (core, may_decide) = (table.hosts.core.as_ref()?, engine.may_decide());
        let is_drained = may_decide && core.is_drained(since_boot());
        if is_drained || takes_batches && core.has_work(engine.node()) {
            return Some(Duration::ZERO);
        }
        let deadline = core.deadline().filter(|_| may_decide);
        let left = deadline.map(|at| at.saturating_sub(since_boot()));
        left.into_iter().chain(self.move_timeout()).min()
    }

    /// Executes at least one batch, and more while the turn has budget. Returns the number of stored messages.
    fn submit_reattaching(&mut self) -> Result<usize, EngineError> {
        let mut messages = 0;
        while self.takes_batches() {
            let (engine, table) = self.engine_and_table();
            let (reports, batch) = table.hosts.next_batch(engine.node(), since_boot());
            for (host, report) in reports {
                self.take_client_report(host, report);
            }
            let Some(batch) = batch else { break };
            messages += self.event_loop().submit_served(batch)?;
            messages += self.submit()?;
            if self.event_loop().is_turn_used() {
                break;
            }
        }
        Ok(messages)
    }

    /// Must follow the last step of a turn. The hosts of followers get its changes of the topology, and the warnings
    /// of those that it has decided. Their nodes apply the changes at once.
    fn announce_changes(&mut self) {
        let (engine, table) = self.engine_and_table();
        if let Some((core, own)) = table.hosts.core.as_mut().zip(engine.replica()) {
            let site_of = |number| own.membership().site_of(number);
            let is_distant = |member| site_of(MemberNumber(member)) != site_of(own.number());
            let is_holding =
                core.keep_topology(engine.node(), own.number().0, is_distant, since_boot());
            self.engine().hold_changes(is_holding);
        }
        if self.table().hosts.has_members() {
            let engine = self.engine();
            let changed = LogIndex::new(engine.node().last_change().0);
            engine.with_replica(|replica, _| replica.announce_commit(changed));
        }
    }

    fn take_readiness(&mut self, host: TrunkId, settings: u64, last_number: u64) {
        let (is_same, parts) = (self.standing().settings == Some(settings), self.parts());
        let hosts = &mut parts.event_loop.connections.hosts;
        if let (Some(HostHome::Member(from)), Some(relays)) = (hosts.home(host), parts.relays) {
            if is_same {
                relays.differing.remove(&from.number);
            } else {
                relays.differing.insert(from.number);
                tracing::warn!(
                    "new AMQP connections at {} end with this lead, because that node has other settings in [amqp] \
                     or [interceptors]",
                    from.name
                );
            }
        }
        let readiness = match is_same {
            true => HostReadiness::Ready(last_number),
            false => HostReadiness::Differs,
        };
        hosts.set_readiness(host, readiness);
    }

    /// Takes the entry of a client from an earlier lead.
    fn add_entry(&mut self, host: TrunkId, entry: &ClientEntry, unsent_bytes: usize) {
        let (now, parts) = (instant(), self.parts());
        let opened_at = now.checked_sub(Duration::from_millis(entry.age_ms));
        let (user, opened_at) = (name_of_user(&entry.user), opened_at.unwrap_or(now));
        let backend = RelayHeader::backend_in_entry(&entry.origin);
        let client = Box::new(KnownClient::reattached(
            user,
            backend,
            &entry.name,
            opened_at,
        ));
        let connections = &mut parts.event_loop.connections;
        let member = match (connections.hosts.home(host), parts.relays) {
            (Some(HostHome::Member(from)), Some(relays)) => Some(relays.member(from)),
            _ => None,
        };
        if (connections.insert_entry(host, entry, member, (opened_at, client))).is_some() {
            connections.expect_output(entry.session, unsent_bytes);
            self.tie_to_host(host, entry);
        }
    }

    fn tie_to_host(&mut self, host: TrunkId, entry: &ClientEntry) {
        let (engine, table) = self.engine_and_table();
        let account = engine.node().topology().memory();
        let holder = || account.open_session(entry.session, &entry.user, entry.namespace);
        let charge = matches!(table.hosts.home(host), Some(HostHome::Member(_)))
            .then(|| holder().charge(MemoryKind::Connections, ENTRY_BYTES));
        table.hosts.add_client(host, entry.session, charge);
    }
}
