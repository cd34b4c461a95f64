//! Sends a client's bytes to the stream protocol's front end of a whole node: before the login, or on a connection with
//! a publisher and subscriptions. A second connection sends them again, also after a crash.

use super::frontends::converse;
use testbed::stream_client::{StreamPeer, frontends, harness};

const SETUP: &str = "create s; create-super x p0/0 p1/1; publisher 0 s p; subscribe 0 s first 9; \
    subscribe 1 p1 first 9 single-active-consumer=true name=g super-stream=x";

pub fn run(data: &[u8]) {
    let Some(([plan, pieces], bytes)) = data.split_first_chunk::<2>() else {
        return;
    };
    let world = &mut harness();
    for _ in 0..2 {
        let peer = match plan & 1 {
            0 => StreamPeer::dial(world),
            _ => {
                let mut peer = StreamPeer::open(world);
                peer.say(world, SETUP);
                peer
            }
        };
        converse(world, peer.session, *pieces, bytes);
        if plan & 2 != 0 {
            world.crash(frontends());
        }
    }
    let mut other = StreamPeer::open(world);
    other.say(world, "delete other; create other; publisher 0 other");
    assert_eq!(other.say(world, "publish 0 1=gzip[a]"), "confirm 0: 1");
    assert_eq!(
        other.say(world, "subscribe 0 other first 1"),
        "subscribe ok; deliver 0 @0 a"
    );
}
