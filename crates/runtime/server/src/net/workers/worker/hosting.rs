//! Joins the [host](crate::net::served::host) of a worker with its poll, its trunk and its carried clients.

use std::sync::atomic::Ordering;

use broker::id::Millis;
use reattach::clients::ClientMove;

use super::{Worker, WorkerClient};
use crate::net::served::host::{ArrivingSocket, Host, HostOrder};
use crate::net::trunk::frame::{DamagedTrunkFrame, TrunkFrame};
use crate::net::trunk::parts::Attempt;

impl Worker {
    /// Must follow each poll.
    pub(super) fn begin_host_pass(&mut self) {
        if let Some(host) = &mut self.host {
            host.begin_pass(Millis(self.shared.now.load(Ordering::Relaxed)), self.lease);
        }
    }

    pub(super) fn execute_for_host(&mut self, order: HostOrder) {
        match (order, &mut self.host) {
            (HostOrder::Begin(all), host) => {
                let (start, node, logins) = *all;
                *host = Some(Box::new(Host::new(start, node, logins, self.last_consumer)));
                self.begin_host_pass();
            }
            (HostOrder::End, _) => self.end_host(),
            (order, Some(host)) => {
                host.execute(order);
                if host.has_queue() {
                    self.take_notices();
                }
            }
            // After a panic, the reactor ends the connections of the orders that were on their way.
            (_, None) => {}
        }
    }

    pub(super) fn take_host(&mut self) -> Option<Box<Host>> {
        let host = self.host.take()?;
        self.last_consumer = host.last_consumer().unwrap_or(self.last_consumer);
        self.lingering_share.set([0, 0]);
        Some(host)
    }

    pub(super) fn end_host(&mut self) {
        if let Some(host) = self.take_host() {
            host.end(&mut self.scratch);
        }
    }

    pub(super) fn take_part(
        &mut self,
        attempt: Attempt,
        part: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        (self.host.as_mut()).map_or(Ok(()), |it| it.receive_part(attempt, part))
    }

    /// The part of a pass that follows the orders and the trunk's input.
    pub(super) fn run_host(&mut self) {
        self.take_notices();
        let trunk = self.trunk.is_some().then_some(self.trunks);
        if (self.host.as_mut()).is_some_and(|it| it.follow_way(trunk)) {
            self.take_notices();
        }
        let Some(host) = &mut self.host else {
            return;
        };
        host.read(&mut self.scratch, || self.orders.has_news());
        if host.has_queue() && self.orders.has_news() {
            self.take_orders();
        }
        if (self.host.as_mut()).is_some_and(|it| it.submit()) {
            // The reactor begins while this thread writes.
            self.reports.is_urgent = true;
            self.post_reports();
        }
        if let Some(host) = &mut self.host {
            let trunk = self.trunk.as_mut().map(|it| &mut it.batch);
            host.end_pass(&mut self.scratch, &mut self.reports, trunk);
            self.reports.is_urgent |= self.lingering_share.set(host.lingering());
        }
    }

    fn take_notices(&mut self) {
        while let Some(moved) = self.host.as_mut().and_then(|it| it.next_move()) {
            let socket = self.take_socket(&moved);
            if let Some(host) = &mut self.host {
                host.add_client(*moved, socket);
            }
        }
    }

    /// With the input that follows what the core has read. `None` if the client has gone.
    fn take_socket(&mut self, moved: &ClientMove) -> Option<(ArrivingSocket, Vec<u8>)> {
        let id = moved.socket;
        if let Some(mut socket) = self.host.as_mut()?.take_arrived(id) {
            return (self.watch(id, &mut socket.connection)).then(|| (socket, Vec::new()));
        }
        let WorkerClient { client, _place, .. } = self.take(id)?;
        match client.into_served(moved.uncredited_bytes) {
            Ok((connection, input, account)) => {
                let socket = ArrivingSocket {
                    connection,
                    place: _place,
                    account: Some(account),
                };
                Some((socket, input))
            }
            Err(client) => {
                client.close(&mut self.scratch, true);
                None
            }
        }
    }
}
