//! A node with the front end of the stream protocol, and a client that does nothing by itself.
//!
//! [`StreamPeer::say`] takes the [words of a transcript](crate::transcript_stream). Each call returns the frames that
//! have arrived since the last one, joined by `; `:
//!
//! ```text
//! subscribe ok; deliver 1 @0 a b; confirm 0: 1 2; update 1 active; closed
//! ```

use std::collections::VecDeque;

use broker::id::SessionId;
use front_stream::{StreamFrontend, StreamSettings};
use gateway::frontend::{Frontend, Protocol};
use stream::{StreamFrame, StreamRequest};

use crate::amqp_client;
use crate::harness::GatewayHarness;
use crate::transcript::TranscriptClient;
use crate::transcript_stream::describe;

/// It also serves AMQP 0-9-1.
pub fn harness() -> GatewayHarness {
    harness_with(StreamSettings::default())
}

pub fn harness_with(settings: StreamSettings) -> GatewayHarness {
    let mut frontends = amqp_client::frontends();
    frontends.push(frontend(settings));
    let mut world = GatewayHarness::new(frontends);
    world.run();
    world
}

pub fn frontends() -> Vec<(Protocol, Box<dyn Frontend>)> {
    let mut frontends = amqp_client::frontends();
    frontends.push(frontend(StreamSettings::default()));
    frontends
}

pub fn frontend(settings: StreamSettings) -> (Protocol, Box<dyn Frontend>) {
    (Protocol::Stream, Box::new(StreamFrontend::new(settings)))
}

pub struct StreamPeer {
    pub session: SessionId,
    /// The correlation ids of the ConsumerUpdates that it has not answered.
    pub updates: VecDeque<u32>,
    has_seen_close: bool,
}

impl StreamPeer {
    /// A connection that has sent nothing.
    pub fn dial(world: &mut GatewayHarness) -> StreamPeer {
        StreamPeer {
            session: world.connect(Protocol::Stream),
            updates: VecDeque::new(),
            has_seen_close: false,
        }
    }

    /// The user `guest` in the virtual host `/`, without heartbeats.
    #[track_caller]
    pub fn open(world: &mut GatewayHarness) -> StreamPeer {
        StreamPeer::open_as(world, "guest", "/")
    }

    #[track_caller]
    pub fn open_as(world: &mut GatewayHarness, user: &str, vhost: &str) -> StreamPeer {
        let mut peer = StreamPeer::dial(world);
        let answer = peer.say(
            world,
            &format!("login {user} {user}; tune 0 0; open {vhost}"),
        );
        assert!(answer.contains("open ok"), "{answer}");
        peer
    }

    pub fn say(&mut self, world: &mut GatewayHarness, commands: &str) -> String {
        self.perform(world, commands);
        self.read(world)
    }

    pub fn send(&mut self, world: &mut GatewayHarness, bytes: &[u8]) -> String {
        world.send(self.session, bytes);
        world.run_due();
        self.read(world)
    }

    pub fn read(&mut self, world: &mut GatewayHarness) -> String {
        let mut lines = self.frames(world);
        if world.closing(self.session).is_some()
            && !std::mem::replace(&mut self.has_seen_close, true)
        {
            lines.push("closed".to_owned());
        }
        lines.join("; ")
    }

    pub fn frames(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        let bytes = world.take(self.session);
        let (mut rest, mut lines) = (&bytes[..], Vec::new());
        while !rest.is_empty() {
            let (frame, size) = StreamFrame::decode(rest, 0)
                .expect("a valid frame")
                .expect("a whole frame");
            if let StreamFrame::Request(correlation, StreamRequest::ConsumerUpdate { .. }) = frame {
                self.updates.push_back(correlation);
            }
            lines.push(describe(&frame));
            rest = &rest[size..];
        }
        lines
    }
}
