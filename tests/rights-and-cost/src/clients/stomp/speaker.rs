//! Both dialects of STOMP in the conversations of [`crate::ways`].

use super::StompActor;
use crate::clients::RandomClient;
use crate::ways::{Identity, Speaker};

const SUBSCRIPTION: (&str, &str) = ("id", "all");

impl Speaker for StompActor {
    fn begin(&mut self, me: &Identity) -> bool {
        let (queue, own) = (format!("/queue/{}", me.name), format!("{}.own", me.name));
        let exclusive = [
            ("id", "own"),
            ("destination", "/topic/silent"),
            ("x-queue-name", &own),
            ("exclusive", "true"),
        ];
        let all = [
            SUBSCRIPTION,
            ("destination", &queue),
            ("ack", "client-individual"),
        ];
        self.unsettled.clear();
        (!self.is_rabbitmq || self.ask("SUBSCRIBE", &exclusive, ""))
            && self.ask("SUBSCRIBE", &all, "")
    }

    fn post(&mut self, me: &Identity, body: &str) {
        let queue = format!("/queue/{}", me.name);
        let headers = [("destination", &*queue), ("persistent", "true")];
        self.tell("SEND", &headers, body);
    }

    fn deliveries(&self) -> usize {
        self.unsettled.len()
    }

    fn acknowledge(&mut self, _me: &Identity) {
        for id in std::mem::take(&mut self.unsettled) {
            self.tell("ACK", &[("id", &id)], "");
        }
    }

    fn end_channel(&mut self) {
        self.answer = None;
        self.tell("UNSUBSCRIBE", &[SUBSCRIPTION, ("receipt", "r")], "");
    }

    fn has_ended_channel(&mut self) -> bool {
        self.wait(|actor| actor.answer.is_some()) && self.answer == Some(true)
    }

    fn take_leave(&mut self) {
        self.tell("DISCONNECT", &[("receipt", "r")], "");
    }
}
