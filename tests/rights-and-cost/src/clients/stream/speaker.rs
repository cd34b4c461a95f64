//! The stream protocol in the conversations of [`crate::ways`]. A client acknowledges by storing its offset, and must
//! find the sequence of its last message.

use stream::{OffsetSpec, StreamCode, StreamList, StreamRequest};

use super::StreamActor;
use crate::attempt::MAIN_VHOST;
use crate::clients::RandomClient;
use crate::tested_server::TestedServer;
use crate::ways::{Identity, Speaker};

pub fn open(server: &TestedServer, me: &Identity) -> StreamActor {
    StreamActor::open(server, me.user, MAIN_VHOST)
}

impl Speaker for StreamActor {
    fn begin(&mut self, me: &Identity) -> bool {
        let (name, stream) = (&*me.name, &*me.name);
        self.answer = None;
        let is_declared = (me.sent > 0 || self.create(stream))
            && self.declare(0, name, stream)
            && self.ask(StreamRequest::QueryPublisherSequence { name, stream })
            && self.number == me.sent as u64
            && self.ask(StreamRequest::QueryOffset { name, stream });
        self.delivered = 0;
        is_declared
            && self.ask(StreamRequest::Subscribe {
                subscription: 0,
                stream,
                start: OffsetSpec::Offset(self.number),
                credit: u16::MAX,
                properties: StreamList::EMPTY,
            })
    }

    fn post(&mut self, me: &Identity, body: &str) {
        self.client.publish(0, me.sent as u64, [body.as_bytes()]);
        self.flush();
    }

    fn deliveries(&self) -> usize {
        self.delivered
    }

    fn acknowledge(&mut self, me: &Identity) {
        self.write_offset(&me.name, &me.name, me.sent as u64);
        self.flush();
    }

    fn end_channel(&mut self) {
        (self.client).request(StreamRequest::DeletePublisher { publisher: 0 });
        self.awaited = (self.client).request(StreamRequest::Unsubscribe { subscription: 0 });
        self.flush();
    }

    fn has_ended_channel(&mut self) -> bool {
        self.wait(|actor| actor.answered == actor.awaited)
    }

    fn take_leave(&mut self) {
        let (code, reason) = (StreamCode::OK, "");
        self.client.request(StreamRequest::Close { code, reason });
        self.flush();
    }
}
