//! Sends a client's bytes to the MQTT front end of a whole node: before CONNECT, or after it in each version. A second
//! connection resumes the session, also after a crash, and sends them again.

use mqtt::{MqttConnect, MqttVersion};

use super::frontends::converse;
use testbed::mqtt_client::{MqttPeer, clean, frontends, harness, lasting};

pub fn run(data: &[u8]) {
    let Some(([plan, pieces], bytes)) = data.split_first_chunk::<2>() else {
        return;
    };
    let world = &mut harness();
    let version = MqttVersion::ALL.get(usize::from(plan % 4));
    let terms = if plan & 4 == 0 {
        clean("a")
    } else {
        lasting("a")
    };
    for _ in 0..2 {
        let peer = match version {
            Some(&version) => MqttPeer::connect(world, MqttConnect { version, ..terms }).0,
            None => MqttPeer::dial(world, MqttVersion::V5),
        };
        converse(world, peer.session, *pieces, bytes);
        if plan & 8 != 0 {
            world.crash(frontends());
        }
    }
    let (mut other, _) = MqttPeer::connect(world, clean("other"));
    assert_eq!(other.subscribe(world, "other", 0x20), "suback 0");
    assert_eq!(other.publish(world, "other", "x", 0), "publish other=x");
}
