//! OpenWire in the conversations of [`crate::ways`]. A client takes over as the failover transport does: with the
//! same connection id.

use openwire::{AckType, ConsumerInfo, MessageAck, OpenwireCommand, OpenwireIdentity, RemoveInfo};

use super::{OpenwireActor, destination};
use crate::attempt::Named;
use crate::tested_server::TestedServer;
use crate::ways::{Identity, Speaker};

/// The broker drops a message whose id it has seen, so each connection has its own numbers.
const NUMBERS_PER_CONNECTION: i64 = 1000;

pub fn open(server: &TestedServer, me: &Identity) -> OpenwireActor {
    let id = format!("ID:{}-{}", me.name, me.sessions);
    let mut actor = OpenwireActor::open(server, me.user, &id, &me.name);
    actor.last_number = me.connections as i64 * NUMBERS_PER_CONNECTION;
    actor
}

impl OpenwireActor {
    fn tell(&mut self, command: OpenwireCommand<'_>) {
        let mut out = Vec::new();
        self.client.sender.notify(command, &mut out);
        self.wire.send(&out);
    }
}

impl Speaker for OpenwireActor {
    fn begin(&mut self, me: &Identity) -> bool {
        let queue = destination(&[Named::Queue(me.name.clone())]);
        self.unsettled.clear();
        self.consume(queue, ConsumerInfo::default())
    }

    fn post(&mut self, me: &Identity, body: &str) {
        let message = self.message(&[Named::Queue(me.name.clone())], body, &[]);
        self.tell(OpenwireCommand::Message(message));
    }

    fn deliveries(&self) -> usize {
        self.unsettled.len()
    }

    fn acknowledge(&mut self, _me: &Identity) {
        let ack_type = AckType::Individual.to_wire();
        for ack in std::mem::take(&mut self.unsettled) {
            self.tell(OpenwireCommand::MessageAck(MessageAck { ack_type, ..ack }));
        }
    }

    fn end_channel(&mut self) {
        let session = self.client.sender.session_id();
        self.tell(OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id: Some(OpenwireIdentity::Session(session)),
            ..RemoveInfo::default()
        }));
    }

    fn has_ended_channel(&mut self) -> bool {
        self.ask(self.client.sender.session_info())
    }

    fn take_leave(&mut self) {
        let mut out = Vec::new();
        self.client.sender.close(-1, &mut out).unwrap();
        self.wire.send(&out);
    }
}
