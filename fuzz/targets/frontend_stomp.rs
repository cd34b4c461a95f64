//! Sends a STOMP client's bytes to a whole node: before the login, or after it, in each version and
//! dialect.

use gateway::frontend::StompDialect;

use super::frontends::converse;
use testbed::{amqp_client, openwire_client};

pub fn run(data: &[u8]) {
    let Some(([plan, pieces], bytes)) = data.split_first_chunk::<2>() else {
        return;
    };
    let (mut world, dialect) = match plan & 4 {
        0 => (openwire_client::harness(), StompDialect::Activemq),
        _ => (amqp_client::harness(), StompDialect::Rabbitmq),
    };
    let session = world.connect_stomp(dialect);
    if let Some(minor) = (plan % 4).checked_sub(1) {
        let connect =
            format!("CONNECT\naccept-version:1.{minor}\nlogin:guest\npasscode:guest\n\n\0");
        world.send(session, connect.as_bytes());
    }
    converse(&mut world, session, *pieces, bytes);
}
