//! AMQP 0-9-1 in the conversations of [`crate::ways`].

use amqp::client::{self, PERSISTENT};
use amqp::{ChannelNumber, Method, TableRef, encode};

use super::{AmqpActor, CONSUMERS, REQUESTS};
use crate::attempt::MAIN_VHOST;
use crate::clients::RandomClient;
use crate::tested_server::TestedServer;
use crate::ways::{Claim, Identity, Speaker};

pub fn open(server: &TestedServer, me: &Identity) -> AmqpActor {
    AmqpActor::open(server, me.user, MAIN_VHOST)
}

fn own_queue(me: &Identity) -> String {
    format!("{}.own", me.name)
}

impl AmqpActor {
    fn tell(&mut self, channel: u16, method: &Method<'_>) {
        let mut out = Vec::new();
        encode::method(&mut out, ChannelNumber(channel), method);
        self.wire.send(&out);
    }
}

impl Speaker for AmqpActor {
    fn begin(&mut self, me: &Identity) -> bool {
        let own = own_queue(me);
        let auto_delete = Method::QueueDeclare {
            queue: &own,
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: true,
            nowait: false,
            arguments: TableRef::EMPTY,
        };
        let mut methods = match me.claim {
            Claim::ExclusiveQueue => vec![client::exclusive(&own)],
            Claim::AutoDeleteQueue => vec![auto_delete, client::consume(&own, "own")],
            _ => Vec::new(),
        };
        let confirms = Method::ConfirmSelect { nowait: false };
        methods.extend(me.sent.is_multiple_of(2).then_some(confirms));
        methods.push(client::declare(&me.name));
        methods.push(Method::BasicConsume {
            queue: &me.name,
            consumer_tag: "all",
            no_local: false,
            no_ack: false,
            exclusive: me.claim == Claim::ExclusiveConsumer,
            nowait: false,
            arguments: TableRef::EMPTY,
        });
        methods.into_iter().all(|it| self.ask(CONSUMERS, it))
    }

    fn post(&mut self, me: &Identity, body: &str) {
        let (mut out, method) = (Vec::new(), client::publish("", &me.name));
        let channel = ChannelNumber(CONSUMERS);
        (self.client).content(channel, &method, &PERSISTENT, body.as_bytes(), &mut out);
        self.wire.send(&out);
    }

    fn deliveries(&self) -> usize {
        self.unsettled.len()
    }

    fn has_claim(&mut self, me: &Identity) -> bool {
        me.claim == Claim::ExclusiveConsumer || self.ask(REQUESTS, client::passive(&own_queue(me)))
    }

    fn acknowledge(&mut self, _me: &Identity) {
        for (channel, tag) in std::mem::take(&mut self.unsettled) {
            self.tell(channel, &client::ack(tag.0));
        }
    }

    fn end_channel(&mut self) {
        let close = Method::ChannelClose {
            reply_code: 200,
            reply_text: "",
            class_id: 0,
            method_id: 0,
        };
        self.tell(CONSUMERS, &close);
    }

    fn has_ended_channel(&mut self) -> bool {
        self.wait(|actor| !actor.open_channels.contains(&CONSUMERS))
    }

    fn take_leave(&mut self) {
        self.tell(0, &client::close(""));
    }
}
