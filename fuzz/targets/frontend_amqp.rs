//! Sends a client's octets to the AMQP front end of a whole node: before the login, or on an open
//! channel with a queue.

use amqp::{Method, TableRef};

use super::frontends::converse;
use testbed::amqp_client::{self, AmqpTestClient};

pub fn run(data: &[u8]) {
    let Some(([plan, pieces], octets)) = data.split_first_chunk::<2>() else {
        return;
    };
    let mut world = amqp_client::harness();
    let session = match plan % 2 {
        0 => AmqpTestClient::connect(&mut world).session,
        _ => {
            let mut client = AmqpTestClient::open(&mut world);
            let queue = Method::QueueDeclare {
                queue: "q",
                passive: false,
                durable: true,
                exclusive: false,
                auto_delete: false,
                nowait: false,
                arguments: TableRef::EMPTY,
            };
            client.call(&mut world, 1, &[queue]);
            client.session
        }
    };
    converse(&mut world, session, *pieces, octets);
}
