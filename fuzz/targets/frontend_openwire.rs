//! Sends a client's bytes to the OpenWire front end of a whole node: before the negotiation, or in
//! an open session, either loose or tight with cache.

use openwire::WireFormatOptions;

use super::frontends::converse;
use testbed::openwire_client::{self, OpenwireTestClient};

pub fn run(data: &[u8]) {
    let Some(([plan, pieces], bytes)) = data.split_first_chunk::<2>() else {
        return;
    };
    let mut world = openwire_client::harness();
    let tight = WireFormatOptions::broker("5.18.3", "fuzz", 1 << 20);
    let session = match plan % 4 {
        0 => world.connect(gateway::frontend::Protocol::Openwire),
        1 => OpenwireTestClient::negotiate(&mut world, "c", &tight).session,
        2 => OpenwireTestClient::negotiate(&mut world, "c", &OpenwireTestClient::plain()).session,
        _ => OpenwireTestClient::open(&mut world, "c").session,
    };
    converse(&mut world, session, *pieces, bytes);
}
