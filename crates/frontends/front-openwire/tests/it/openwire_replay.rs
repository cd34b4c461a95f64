//! Local transactions of failover clients.

use openwire::{OpenwireCommand, TransactionStep};

use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, frontends, harness, queue};

use crate::openwire_xa::{assert_stored, failover_client};

fn begin_and_send(client: &mut OpenwireTestClient, world: &mut GatewayHarness, number: i64) {
    let mut message = client.text(queue("q"), &format!("m{number}"));
    message.transaction_id = client.transaction(number);
    let begin = client.step(number, TransactionStep::Begin);
    client.send_commands(world, [begin, OpenwireCommand::Message(message)]);
}

/// The client reports a rollback for a commit whose answer it has not seen, and tells the server nothing.
#[test]
fn a_commit_in_doubt_is_stored_if_it_has_arrived() {
    for (has_arrived, stored) in [(true, &["m1"][..]), (false, &[])] {
        let world = &mut harness();
        let client = &mut failover_client(world, false);
        begin_and_send(client, world, 1);
        if has_arrived {
            client.send_commands(world, [client.step(1, TransactionStep::CommitOnePhase)]);
        }
        world.crash(frontends());
        failover_client(world, true);
        assert_stored(world, stored);
    }
}
