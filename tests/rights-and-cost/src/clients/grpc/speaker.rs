//! RocketMQ's gRPC in the conversations of [`crate::ways`]. It waits for the answer to each call.

use grpc::proto::{self, message_type};

use super::{GrpcActor, named};
use crate::ways::{Identity, Speaker};

impl Speaker for GrpcActor {
    /// A new group begins at the end of its topic.
    fn begin(&mut self, me: &Identity) -> bool {
        self.fetch(me);
        !self.0.stream.is_closed
    }

    fn post(&mut self, me: &Identity, body: &str) {
        let sent = self.send(std::slice::from_ref(&me.name), message_type::NORMAL, body);
        sent.expect("the message is stored");
    }

    fn fetch(&mut self, me: &Identity) {
        match self.receive(&me.name, &me.name) {
            Some(receipts) => self.1.extend(receipts),
            None => self.0.stream.close(),
        }
    }

    fn deliveries(&self) -> usize {
        self.1.len()
    }

    fn acknowledge(&mut self, me: &Identity) {
        let entry = |receipt_handle| proto::AckMessageEntry {
            message_id: "id".into(),
            receipt_handle,
        };
        let request = proto::AckMessageRequest {
            group: named(&me.name),
            topic: named(&me.name),
            entries: self.1.drain(..).map(entry).collect(),
        };
        assert!(self.ask("AckMessage", &request), "its receipts are valid");
    }
}
