//! RocketMQ's remoting in the conversations of [`crate::ways`]. A client acknowledges by storing its group's offset.

use remoting::RequestCode as Code;
use remoting::message::RemotingRecords;

use super::{RemotingActor, fields_about};
use crate::ways::{Identity, Speaker};

impl RemotingActor {
    fn tell(&mut self, code: Code, me: &Identity, more: &[(&str, &str)]) {
        let (mut out, fields) = (Vec::new(), fields_about((&me.name, &me.name), more));
        self.client.oneway(code, &fields, &[], &mut out);
        self.wire.send(&out);
    }
}

impl Speaker for RemotingActor {
    fn begin(&mut self, me: &Identity) -> bool {
        let is_registered = self.heartbeat(&me.name, std::slice::from_ref(&me.name));
        // A new group has no offset.
        self.ask_about(Code::QueryConsumerOffset, (&me.name, &me.name), &[], "");
        let offset = self.field("offset").parse().unwrap_or(0);
        self.pulled = offset..offset;
        is_registered
    }

    fn post(&mut self, me: &Identity, body: &str) {
        self.send(&me.name, "0", "", body);
    }

    fn fetch(&mut self, me: &Identity) {
        let offset = self.pulled.end.to_string();
        let fields = [("queueOffset", &*offset)];
        if !self.ask_about(Code::PullMessage, (&me.name, &me.name), &fields, "") {
            self.wire.close();
        }
        self.pulled.end += RemotingRecords::new(&self.answer.body).count();
    }

    fn deliveries(&self) -> usize {
        self.pulled.len()
    }

    fn acknowledge(&mut self, me: &Identity) {
        let offset = self.pulled.end.to_string();
        self.tell(Code::UpdateConsumerOffset, me, &[("commitOffset", &offset)]);
    }

    fn take_leave(&mut self) {
        let id = self.id.clone();
        let fields = [("clientID", &*id), ("consumerGroup", &id)];
        self.ask(Code::UnregisterClient, &fields, "");
    }
}
