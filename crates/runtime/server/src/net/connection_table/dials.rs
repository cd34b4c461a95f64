//! The table's part of dialling: a dial has a slot and a session before it has a socket.

use broker::id::SessionId;
use config::BridgesConfig;
use config::trust::TrustedNetwork;
use gateway::dial::{Dialler, Endpoint};
use gateway::frontend::{CloseMode, Connections};
use gateway::serving::ServingNodes;

use super::{ConnectionTable, session_number, slot_of};
use crate::net::connection::{Connection, ConnectionStage, DialOrigin};
use crate::net::dialling::{DialRequest, DialledSocket};
use crate::net::tls::stream::TlsStream;

/// What the reactor must do for the front ends.
pub(crate) enum DialOrder {
    Begin(DialRequest),
    Cancel(SessionId),
}

impl Connection {
    /// See [`Endpoint::is_internal`].
    pub(crate) fn is_internal(&self) -> bool {
        self.dialled
            .as_ref()
            .is_some_and(|it| it.endpoint.is_internal)
    }
}

impl ConnectionTable {
    pub(crate) fn has_internal(&self) -> bool {
        self.internal_count > 0
    }

    pub(super) fn order_dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId {
        let (slot, generation) = self.reserve();
        let session = dialler.session(session_number(slot, generation));
        self.slots[slot.0 as usize].dial = Some(session);
        self.dial_orders.push(DialOrder::Begin(DialRequest {
            session,
            slot,
            endpoint: endpoint.clone(),
        }));
        session
    }

    /// Does nothing unless the session is being dialled.
    pub(super) fn cancel_dial(&mut self, session: SessionId) {
        if self.end_dial(session) {
            self.dial_orders.push(DialOrder::Cancel(session));
        }
    }

    /// `false` if the dial was cancelled. Its slot stays reserved.
    pub(crate) fn end_dial(&mut self, session: SessionId) -> bool {
        let slot = self.slots.get_mut(slot_of(session).0 as usize);
        slot.is_some_and(|slot| slot.dial.take_if(|it| *it == session).is_some())
    }

    /// Puts the connection of an ended dial into its slot.
    pub(crate) fn insert_dialled(&mut self, request: DialRequest, dialled: DialledSocket) {
        let mut connection = Connection::new(request.session, dialled.peer, dialled.socket);
        connection.tls = dialled.tls.map(|it| Box::new(TlsStream::of_client(*it)));
        connection.dialled = Some(Box::new(DialOrigin {
            endpoint: request.endpoint,
            loss_reason: None,
        }));
        (connection.authenticated, connection.is_duplex) = (true, true);
        connection.stage = ConnectionStage::Open {
            may_begin_tls: false,
        };
        // The attempt may have read the peer's first bytes.
        connection.readable = true;
        if connection.is_internal() {
            self.internal_count += 1;
        } else {
            self.count += 1;
            self.opened += 1;
        }
        self.slots[request.slot.0 as usize].connection = Some(connection);
        self.queue_read(request.slot);
        self.mark_dirty(request.slot);
    }

    /// Frees the slots of all dials. No connection may be left, nor linger.
    pub(crate) fn drop_dials(&mut self) {
        debug_assert_eq!(self.count, 0);
        self.dial_orders.clear();
        self.slots.iter_mut().for_each(|slot| slot.dial = None);
        self.free = self.slots().collect();
    }

    /// Closes the dialled connections that the new settings forbid.
    pub(crate) fn set_bridges_config(
        &mut self,
        config: &BridgesConfig,
        trusted: &[TrustedNetwork],
    ) {
        if self.dial_rules.config == *config && self.dial_rules.trust.networks == trusted {
            return;
        }
        self.dial_rules.config = config.clone();
        self.dial_rules.trust.networks = trusted.to_vec();
        self.close_forbidden_dials();
    }

    /// Closes the dialled connections whose login is forbidden at a node of the cluster.
    pub(crate) fn set_node_addresses(&mut self, nodes: &ServingNodes) {
        let addresses = nodes.nodes.iter().map(|node| &node.addresses);
        let ips = addresses.flat_map(|it| [it.ip, it.advertised_ip]).flatten();
        let mut ips = Vec::from_iter(ips.map(|ip| ip.to_canonical()));
        ips.sort_unstable();
        if self.dial_rules.nodes != ips {
            self.dial_rules.nodes = ips;
            self.close_forbidden_dials();
        }
    }

    fn close_forbidden_dials(&mut self) {
        for slot in self.slots() {
            if let Some(connection) = &mut self.slots[slot.0 as usize].connection
                && let Some(origin) = &mut connection.dialled
                && let Err(refusal) = self
                    .dial_rules
                    .check(&origin.endpoint, connection.peer.remote)
            {
                origin.loss_reason = Some(refusal.reason);
                let session = connection.session;
                self.close(session, CloseMode::Now);
            }
        }
    }
}
